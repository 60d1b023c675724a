#include "actors/backup/manifest/item.h"

#include "backends/place/place.h"
#include "base/hex.h"
#include "base/memory.h"
#include "base/outcome.h"

#include <stdlib.h>
#include <sys/param.h>

enum { COPY_NONE, COPY_OF_ROW, COPY_OTHER }; /* the field `copy` */

bool
row_is_live(const struct message_item *row)
{
    return row->kind == PUT || row->kind == MKDIR;
}

bool
copy_has(const struct copy *copy, struct view hash)
{
    return copy->exists && hash.length > 0 && view_equal(content_hash_view(copy->hash), hash);
}

bool
copy_is_known(const struct copy *copy)
{
    return copy->exists && content_hash_view(copy->hash).length > 0;
}

bool
copy_is_plain(const struct copy *copy)
{
    return copy_has(copy, content_hash_view(copy->stored.hash));
}

bool
copy_lacks_append(const struct copy *copy, const struct message_item *row)
{
    return copy->chain > 0 && copy->stored.size < row->size;
}

bool
copy_has_same_bytes(const struct copy *one, const struct copy *other)
{
    return memcmp(one->stored.hash, other->stored.hash, CONTENT_HASH_BYTES) == 0;
}

bool
copy_matches_object(const struct copy *copy, const struct entry *object)
{
    return copy->exists && copy->etag != 0 && copy->etag == object->version &&
        copy->stored.size == object->size;
}

struct copy
item_copy(const struct item *self, struct fingerprint stored)
{
    struct copy copy = { .exists = true,
        .seq = self->row.seq,
        .mtime_ns = self->row.mtime_ns,
        .label = self->row.label,
        .stored = stored,
        .chain = self->row.chain };

    content_hash_from(copy.hash, self->row.hash);
    return copy;
}

static void
read_copy(struct item *self)
{
    const struct message_item *m = &self->row;
    struct copy *copy = &self->copy;

    *copy = item_copy(self, (struct fingerprint){ .size = m->stored_size });
    if (m->copy == COPY_OTHER) {
        copy->seq = m->copy_seq;
        copy->mtime_ns = m->copy_mtime_ns;
        copy->label = m->copy_label;
        content_hash_from(copy->hash, m->copy_hash);
    }
    content_hash_from(copy->stored.hash,
        m->stored_hash.length > 0 ? m->stored_hash : content_hash_view(copy->hash));
    copy->etag = m->etag;
    copy->version_id = version_id_parse(m->version_id);
    copy->chain = m->copy_chain;
    copy->exists = fingerprint_is_known(&copy->stored);
}

/*
 * Check the fields of an item. A manifest may come from a hostile place, and a PULL from a hostile
 * worker.
 */
static bool
is_valid(const struct message_item *m)
{
    const bool has_valid_paths = !path_flaw(m->path) &&
        (m->origin.length == 0 || !path_flaw(m->origin)) &&
        (m->content_path.length == 0 || !path_flaw(m->content_path));
    const bool has_valid_lengths = m->attributes.length <= ATTRIBUTES_STORED_BYTES &&
        m->reason.length < REPORT_TEXT_BYTES &&
        (m->hash.length == 0 || m->hash.length == CONTENT_HASH_BYTES);

    return has_valid_paths && has_valid_lengths && m->kind <= NO_ROW && m->state <= ITEM_FAILED &&
        m->content_id <= INT64_MAX;
}

bool
item_next(struct view *packed, struct item *self)
{
    const char *const begin = packed->at;
    struct message message;
    struct view own;
    size_t path_bytes;

    item_fini(self);
    if (packed->length == 0 || !message_next(packed, &message) || message.tag != ITEM ||
        !is_valid(&message.item))
        return false;
    path_bytes = message.item.path.length;
    own.length = (size_t) (packed->at - begin);
    self->path = memory_new(path_bytes + 1 + own.length);
    memcpy(self->path, message.item.path.at, path_bytes);
    own.at = memcpy(self->path + path_bytes + 1, begin, own.length);
    message_next(&own, &message);
    self->row = message.item;
    if (self->row.copy != COPY_NONE)
        read_copy(self);
    return true;
}

void
item_pack(const struct item *self, struct bytes *packed)
{
    const struct copy *copy = &self->copy;
    struct message message = { .tag = ITEM, .item = self->row };
    struct message_item *m = &message.item;
    const bool is_other = copy->exists &&
        (!copy_has(copy, m->hash) || copy->seq != m->seq || copy->mtime_ns != m->mtime_ns ||
            copy->label != m->label);
    const struct copy other = is_other ? *copy : (struct copy){ .exists = false };
    const struct view stored = content_hash_view(copy->stored.hash);

    m->copy = is_other ? COPY_OTHER : copy->exists ? COPY_OF_ROW : COPY_NONE;
    m->stored_size = copy->exists ? copy->stored.size : 0;
    m->stored_hash = copy->exists && !copy_has(copy, stored) ? stored : view_of("");
    m->etag = copy->exists ? copy->etag : 0;
    m->version_id = view_of(copy->exists ? copy->version_id.text : "");
    m->copy_chain = copy->exists ? copy->chain : 0;
    m->copy_seq = other.seq;
    m->copy_hash = content_hash_view(other.hash);
    m->copy_mtime_ns = other.mtime_ns;
    m->copy_label = other.label;
    message_append(&message, packed);
}

void
item_fini(struct item *self)
{
    free(self->path);
    *self = (struct item){ .row = { .kind = NO_ROW, .state = ITEM_APPLIED } };
}

char *
item_replaced_version(const struct item *self)
{
    if (!self->copy.exists || self->row.state == ITEM_APPLIED)
        return NULL;
    return object_version_path(&self->copy.version_id, self->path);
}

/* ---- redirected content -------------------------------------------------------------------- */

uint64_t
item_content_id(const struct item *self)
{
    if (!self->path || item_is_history(self))
        return 0;
    if (self->row.kind == NO_ROW)
        return redirected_id(self->row.path);
    return self->row.holds ? self->row.content_id : 0;
}

bool
row_holds_in_place(const struct message_item *row)
{
    return row->kind == PUT && row->holds && view_equal(row->content_path, row->path);
}

/* ---- recovery points ----------------------------------------------------------------------- */

bool
item_is_history(const struct item *self)
{
    return self->row.end_use_ns > 0;
}

bool
item_has_plain_hash(const struct item *self)
{
    const bool got_new_form = self->row.excluded && self->row.until == self->row.seq;

    if (self->copy.exists)
        return copy_is_plain(&self->copy);
    return self->row.hash.length > 0 && (self->row.mac == 0 || got_new_form) &&
        item_is_history(self);
}

struct view
item_origin(const struct item *self)
{
    return self->row.origin.length > 0 && self->row.kind != NO_ROW ? self->row.origin
                                                                   : self->row.path;
}

/*
 * Return true for the series of the recovery point, the present one, and those between them. A
 * backup may begin several series before it reaches its next point, and each of them confirms some
 * rows of the old point.
 */
static bool
is_since_recovery_point(uint64_t series, const struct message_segment *head)
{
    const uint64_t passes = (series - head->recovery_series) % (1 << PASS_BITS);

    return series == head->series || series == head->recovery_series ||
        (head->recovery_ns > 0 &&
            passes < (head->series - head->recovery_series) % (1 << PASS_BITS));
}

bool
item_is_valid_row(const struct item *self, const struct message_segment *head)
{
    const struct message_item *row = &self->row;
    const bool is_only_history = item_is_history(self) && row->until <= row->seq;
    const bool is_under_way = row->state == ITEM_ANNOUNCED && row->series == 0;

    return row->kind != NO_ROW && !is_only_history &&
        (is_under_way || head->series == 0 || is_since_recovery_point(row->series, head));
}

bool
item_is_in_recovery_point(const struct item *self, const struct message_segment *head)
{
    const struct message_item *row = &self->row;
    const bool was_current =
        row->seq <= head->recovery_seq && (row->until == 0 || head->recovery_seq < row->until);

    return head->recovery_ns > 0 && item_is_valid_row(self, head) && row->kind != REMOVE &&
        was_current;
}

bool
item_ended_before_point(const struct item *self, const struct message_segment *head)
{
    const struct message_item *row = &self->row;
    const bool has_ended = row->end_arrival > 0 && row->end_arrival <= head->point_arrival;

    return row->kind != NO_ROW && has_ended && !item_is_in_recovery_point(self, head);
}

/*
 * A file that an earlier comparison has held stays unexplained, whatever a later recovery knows.
 * The rows from a scan of the primary have the seq 0, and count as the first change.
 */
bool
item_is_explained(const struct item *self, const struct message_segment *head)
{
    const struct message_item *row = &self->row;
    const bool is_unconfirmed =
        row->state != ITEM_APPLIED || (row_is_live(row) && row->series != head->series);
    const uint64_t copy_seq = self->copy.exists ? self->copy.seq : 0;

    return is_unconfirmed && MAX(MAX(row->seq, copy_seq), 1) < head->explained_until;
}

/*
 * A name that the place can never take does not count, or it would block every recovery point.
 * ALREADY_EXISTS means that the place cannot tell the name from another one.
 */
bool
item_is_lacking(const struct item *self)
{
    const struct message_item *row = &self->row;

    return row->state != ITEM_APPLIED && row->kind == PUT && !row->excluded &&
        !view_is(row->cause, cause_name(CAUSE_INVALID_PATH)) &&
        !view_is(row->cause, cause_name(CAUSE_ALREADY_EXISTS));
}

const char *
prior_path(const uint8_t hash[CONTENT_HASH_BYTES], char path[PRIOR_PATH_BYTES])
{
    memcpy(path, PRIOR_DIRECTORY "/", sizeof PRIOR_DIRECTORY);
    hex_write(path + sizeof PRIOR_DIRECTORY, hash, CONTENT_HASH_BYTES);
    return path;
}

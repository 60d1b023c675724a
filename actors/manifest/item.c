#include "actors/manifest/item.h"

#include "backends/place/place.h"
#include "base/hex.h"
#include "base/memory.h"
#include "base/outcome.h"
#include "transport/flat.h"

#include <stdlib.h>
#include <sys/param.h>

enum { COPY_NONE, COPY_OF_ROW, COPY_OTHER }; /* the field `copy` */

bool
row_is_live(const struct message_item *row)
{
    return row->kind == PUT || row->kind == MKDIR;
}

bool
row_is_deferred(const struct message_item *row)
{
    return row->state == ITEM_FAILED && view_is(row->cause, cause_name(CAUSE_NONE));
}

uint64_t
row_since_ns(const struct message_item *row)
{
    return row->since_ns > 0 ? row->since_ns : row->changed_ns;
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
    const size_t length = flat_size(*packed, SIZE_MAX);
    struct view own = *packed;
    struct message message;

    item_fini(self);
    if (length == 0 || !flat_begin(&own, &(size_t){}))
        return false;
    flat_next(&own); /* the tag */
    const struct view path = flat_next(&own).text;
    char *memory = memory_new(path.length + 1 + length);

    own = (struct view){ memcpy(memory + path.length + 1, packed->at, length), length };
    const bool is_message = message_next(&own, &message);

    if (is_message)
        *packed = view_after(*packed, length);
    if (!is_message || message.tag != ITEM || !is_valid(&message.item)) {
        free(memory);
        return false;
    }
    self->path = memcpy(memory, path.at, path.length);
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

void
item_move(struct item *target, struct item *take_source)
{
    item_fini(target);
    *target = *take_source;
    take_source->path = NULL;
    item_fini(take_source);
}

bool
item_repeats(const struct item *self, const struct item *earlier)
{
    struct bytes packed = { NULL, 0, 0 }, repeated = { NULL, 0, 0 };
    struct item again = *earlier;
    bool is_equal;

    again.row.failures = self->row.failures;
    again.row.reason = self->row.reason;
    item_pack(&again, &repeated);
    item_pack(self, &packed);
    is_equal = view_equal(bytes_view(&packed), bytes_view(&repeated));
    bytes_free(&packed);
    bytes_free(&repeated);
    return is_equal;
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
 * rows of the old point. Before the first point, they count from the first series: see point_begin().
 */
static bool
is_since_recovery_point(uint64_t series, const struct message_segment *head)
{
    const uint64_t passes = (series - head->recovery_series) % (1 << PASS_BITS);

    return series == head->series || series == head->recovery_series ||
        (head->recovery_series != 0 &&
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

/* ---- transitions of a present row ------------------------------------------------------------ */

void
item_announce(struct item *self, uint64_t previous_seq, uint64_t arrival, uint64_t since_ns)
{
    const struct message_item offer = self->row;
    const bool can_hold =
        offer.kind == PUT && offer.content_id != 0 && !path_is_internal(offer.path);

    self->copy = (struct copy){ .exists = false };
    self->row = (struct message_item){ .path = offer.path,
        .position = offer.position,
        .seq = offer.seq,
        .changed_ns = offer.changed_ns,
        .kind = offer.kind,
        .size = offer.size,
        .mode = offer.mode,
        .mtime_ns = offer.mtime_ns,
        .hash = offer.hash,
        .attributes = offer.attributes,
        .label = offer.label,
        .excluded = offer.excluded,
        .content_id = offer.content_id,
        .holds = offer.holds && can_hold,
        .mac = offer.mac,
        .state = ITEM_ANNOUNCED,
        .previous_seq = previous_seq,
        .arrival = arrival,
        .since_ns = since_ns };
}

void
row_follow(struct message_item *row, uint64_t previous_seq, uint64_t chain)
{
    row->previous_seq = previous_seq;
    row->chain = chain;
}

void
row_repeat(struct message_item *row, const struct message_item *old)
{
    row->arrival = old->arrival;
    row->since_ns = row_since_ns(old);
    row->previous_seq = old->previous_seq;
}

void
row_keep_claim(struct message_item *row, const struct message_item *old)
{
    row->content_id = old->content_id;
    row->holds = true;
}

void
row_place_content(struct message_item *row, struct view content_path)
{
    row->content_path = content_path;
}

void
row_replay(struct message_item *row, const struct message_segment *segment)
{
    if (row->state == ITEM_ANNOUNCED && row->series == 0)
        row->series = segment->series;
}

void
row_apply(struct message_item *row, uint64_t series)
{
    row->state = ITEM_APPLIED;
    row->series = series;
}

void
row_fail(struct message_item *row, uint64_t series, uint64_t failures, enum outcome outcome,
    const struct report *report)
{
    row->state = ITEM_FAILED;
    row->series = series;
    row->failures = failures;
    row->refused = outcome == REFUSED;
    row->cause = view_of(cause_name(report->cause));
    row->reason = view_of(report->text);
}

void
row_drop(struct message_item *row, bool asks_again)
{
    row->kind = NO_ROW;
    if (asks_again)
        row->state = ITEM_FAILED;
}

/* ---- transitions of a copy ------------------------------------------------------------------- */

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

struct copy
copy_found(struct fingerprint stored, uint64_t mtime_ns)
{
    struct copy copy = { .exists = true, .mtime_ns = mtime_ns, .stored = stored };

    memcpy(copy.hash, stored.hash, sizeof copy.hash);
    return copy;
}

struct copy
copy_unread(const char *path)
{
    struct copy copy = { .exists = true };

    content_hash_of(view_of(path), copy.stored.hash);
    return copy;
}

void
copy_identify(struct copy *copy, struct view hash)
{
    content_hash_from(copy->hash, hash);
}

void
copy_join_chain(struct copy *copy, uint64_t chain)
{
    copy->chain = chain;
}

void
copy_relabel(struct copy *copy, uint64_t label)
{
    copy->label = label;
}

void
copy_reuse(struct copy *copy, const struct message_item *row)
{
    copy->seq = row->seq;
}

void
copy_rewrite(struct copy *copy, struct fingerprint stored)
{
    copy->stored = stored;
}

void
copy_bind_object(struct copy *copy, uint64_t etag, const struct version_id *version_id)
{
    copy->etag = etag;
    copy->version_id = version_id ? *version_id : (struct version_id){ "" };
}

void
copy_forget(struct copy *copy)
{
    copy->exists = false;
}

/* ---- transitions into the history ------------------------------------------------------------ */

static void
set_end(struct message_item *row, struct item_end end)
{
    row->until = end.until;
    row->end_arrival = end.arrival;
    row->end_ns = end.time_ns;
    row->end_use_ns = end.use_ns;
}

struct item
item_old_row(const struct message_item *row, char *path, uint64_t successor_chain,
    struct item_end end)
{
    struct item old = { .row = *row };

    item_relocate(&old, path);
    old.row.origin = row->path;
    old.row.reason = view_of("");
    if (successor_chain > 0)
        old.row.chain = successor_chain;
    row_apply(&old.row, row->series != 0 ? row->series : end.series);
    set_end(&old.row, end);
    return old;
}

struct item
item_prior(const struct copy *copy, char *path, struct view origin, bool is_moved,
    struct item_end end)
{
    struct item prior = { row_of_file(view_of(path), origin, end.series), *copy, path };

    copy_bind_object(&prior.copy, copy->etag, NULL);
    prior.row.moved = is_moved;
    set_end(&prior.row, end);
    return prior;
}

void
item_merge_prior(struct item *prior, const struct item *earlier)
{
    prior->copy.chain = MAX(prior->copy.chain, earlier->copy.chain);
    prior->row.moved = prior->row.moved || earlier->row.moved;
    if (earlier->row.series == prior->row.series)
        prior->row.until = MAX(prior->row.until, earlier->row.until);
}

struct item
item_retire(const struct item *file, struct item_end end)
{
    struct item prior = { row_of_file(view_of(file->path), file->row.origin, file->row.series),
        file->copy, file->path };

    prior.row.moved = file->row.series != end.series;
    set_end(&prior.row, end);
    return prior;
}

struct item
item_kept_point(const struct message_segment *head, char *path, uint64_t use_ns, uint64_t period_ns)
{
    return (struct item){ .path = path,
        .row = { .path = view_of(path),
            .kind = NO_ROW,
            .state = ITEM_APPLIED,
            .seq = head->point_seq,
            .arrival = head->point_arrival,
            .since_ns = head->point_ns,
            .end_ns = head->point_end_ns,
            .end_use_ns = use_ns,
            .period_ns = period_ns,
            .is_first_copy = head->is_first_copy } };
}

struct message_item
row_of_file(struct view path, struct view origin, uint64_t series)
{
    return (struct message_item){ .path = path,
        .kind = NO_ROW,
        .state = ITEM_APPLIED,
        .series = series,
        .origin = origin };
}

/* ---- transitions between the forms of a change ----------------------------------------------- */

void
row_sign(struct message_item *row, uint64_t mac)
{
    row->mac = mac;
}

void
row_take_form(struct message_item *row, const struct message_item *other)
{
    row->hash = other->hash;
    row->attributes = other->attributes;
    row->label = other->label;
    row->mac = other->mac;
}

void
row_take_proof(struct message_item *row, const struct message_item *other)
{
    row_take_form(row, other);
    row->changed_ns = other->changed_ns;
    row->excluded = other->excluded;
    row->content_id = other->content_id;
}

void
row_rehash(struct message_item *row, struct view hash)
{
    row->hash = hash;
}

void
row_take_content(struct message_item *row, const struct message_item *other)
{
    row->hash = other->hash;
    row->size = other->size;
}

void
row_take_attributes(struct message_item *row, struct view attributes)
{
    row->attributes = attributes;
}

void
row_exclude(struct message_item *row)
{
    row->excluded = true;
}

/* ---- transitions for readers ----------------------------------------------------------------- */

void
row_end_with_series(struct message_item *row, const struct message_segment *head)
{
    row->end_arrival = head->series_arrival;
    row->end_ns = head->series_ns;
}

void
row_to_answer(struct message_item *row)
{
    if (row->origin.length > 0)
        row->path = row->origin;
    row->origin = view_of("");
    row->reason = view_of("");
    if (row->kind == REMOVE) {
        row->end_arrival = 0;
        row->end_ns = 0;
    }
}

void
old_row_to_answer(struct message_item *row)
{
    row->arrival = MAX(row->arrival, 1);
    row_to_answer(row);
}

void
row_report_content(struct message_item *row, bool is_available)
{
    row->state = is_available ? ITEM_APPLIED : ITEM_FAILED;
}

void
row_to_source(struct message_item *row, struct view hash)
{
    row->hash = hash;
    row->attributes = view_of("");
    row->reason = view_of("");
}

void
row_from_answer(struct message_item *row)
{
    row->origin = view_of("");
}

/* Merge two predecessors of one change. A backup that got it after a recovery may know of none. */
static uint64_t
later_predecessor(uint64_t one, uint64_t other)
{
    const uint64_t lower = MIN(one, other), higher = MAX(one, other);

    return higher == UNKNOWN_SEQ && lower > 0 ? lower : higher;
}

void
row_merge_answer(struct message_item *row, const struct message_item *other)
{
    row->since_ns = MAX(row_since_ns(row), row_since_ns(other));
    row->previous_seq = later_predecessor(row->previous_seq, other->previous_seq);
}

static void
clear_failure(struct message_item *row)
{
    row->cause = view_of("");
    row->reason = view_of("");
}

void
row_to_listing(struct message_item *row, bool is_verified)
{
    row->attributes = view_of("");
    clear_failure(row);
    if (!is_verified)
        row->mac = 0;
}

void
row_to_inventory(struct message_item *row)
{
    row->path = view_of("");
    row->origin = view_of("");
    row->stored_hash = view_of("");
    row->copy_hash = view_of("");
    clear_failure(row);
}

void
row_relocate(struct message_item *row, struct view path)
{
    row->path = path;
}

void
item_relocate(struct item *self, char *path)
{
    self->path = path;
    row_relocate(&self->row, view_of(path));
}

void
row_make_private(struct message_item *row)
{
    row->mode = 0600;
}

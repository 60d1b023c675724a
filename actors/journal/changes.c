/*
 * changes - from a COMMIT to the journal record, and the primary's answer.
 *
 *     COMMIT     becomes an op and a PROMISE record, in the order of arrival;
 *                a directory rename waits until all earlier changes are durable
 *                on the primary, and all later changes wait for the rename
 *     applied    the change gets its rows; the client gets the answer or waits
 *     refused    an ABORT record; the client gets the answer when the record is durable
 */

#include "actors/journal/journal_internal.h"

#include "actors/policy/plan.h"
#include "actors/store/store.h"
#include "base/clock.h"
#include "base/disk.h"
#include "base/memory.h"

#include <string.h>
#include <utlist.h>

enum { ROOM_LEFT_BYTES = 1 << 20 }; /* on the disk of the workspace */

/* ---- ops ---------------------------------------------------------------------- */

void
op_free(struct op **op)
{
    if (!*op)
        return;
    free((*op)->path);
    free((*op)->to);
    free((*op)->stage);
    free((*op)->attributes);
    body_clear(&(*op)->body);
    free(*op);
    *op = NULL;
}

static char *
dup_or_null(struct view text)
{
    return text.length > 0 ? view_dup(text) : NULL;
}

void
op_set_attributes(struct op *op, struct view attributes)
{
    op->attributes = dup_or_null(attributes);
    op->attribute_bytes = attributes.length;
}

struct view
op_attributes(const struct op *op)
{
    return (struct view){ op->attributes, op->attribute_bytes };
}

static struct op *
op_of(const struct message_commit *m, struct body *take_body)
{
    struct op *op = memory_new(sizeof *op);

    op->request = m->request;
    op->kind = (enum change_kind)(m->kind & ~KIND_FLAGS);
    op->is_tail = m->kind & IS_TAIL;
    op->is_encrypted = m->kind & BODY_IS_ENCRYPTED;
    op->path = view_dup(m->path);
    op->to = dup_or_null(m->to);
    op->stage = dup_or_null(m->stage);
    op->size = m->size;
    op->mode = (uint32_t) m->mode;
    op->mtime_ns = m->mtime_ns;
    op->inode = m->inode;
    op->targets = m->targets;
    op->acks = m->acks;
    op->timeout_ms = m->timeout_ms;
    op->content_id = m->content_id;
    op->was_ns = m->was_ns;
    op_set_attributes(op, m->attributes);
    content_hash_from(op->hash, m->hash);
    body_move(&op->body, take_body);
    return op;
}

static void
send_committed(struct journal *self, uint64_t request, const struct message_committed *m,
    struct body *take_body)
{
    struct message message = { .tag = COMMITTED, .committed = *m };

    message.committed.request = request;
    host_post(self->host, "router", &message, take_body);
}

void
send_refused(struct journal *self, const struct op *op, enum outcome outcome,
    const struct report *report)
{
    send_committed(self, op->request,
        &(struct message_committed){ .outcome = outcome,
            .cause = report->cause,
            .reason = view_of(report->text),
            .is_final = true },
        NULL);
}

/* ---- records ------------------------------------------------------------------ */

size_t
journal_ids(const struct journal *self, uint64_t targets, char *ids)
{
    size_t length = 0;

    for (unsigned b = 0; b < self->backup_count; b++)
        if (targets & (UINT64_C(1) << b)) {
            for (unsigned byte = 0; byte < 4; byte++)
                ids[length++] = (char) (self->ids[b] >> (8 * byte));
        }
    return length;
}

uint64_t
journal_targets(const struct journal *self, struct view ids)
{
    uint64_t targets = 0;

    for (size_t i = 0; i + 4 <= ids.length; i += 4) {
        const uint8_t *at = (const uint8_t *) ids.at + i;
        uint32_t id =
            at[0] | (uint32_t) at[1] << 8 | (uint32_t) at[2] << 16 | (uint32_t) at[3] << 24;

        for (unsigned b = 0; b < self->backup_count; b++)
            if (self->ids[b] == id)
                targets |= UINT64_C(1) << b;
    }
    return targets;
}

static enum outcome
append_promise(struct journal *self, const struct op *op, struct report *report)
{
    char header[RECORD_HEADER_ROOM];
    struct message message = {
        .tag = PROMISE,
        .promise = {
            .kind = journal_kind(op),
            .path = view_of(op->path),
            .to = view_of(op->to ? op->to : ""),
            .stage = view_of(op->stage ? op->stage : ""),
            .size = op->size,
            .mode = op->mode,
            .mtime_ns = op->mtime_ns,
            .inode = op->inode,
            .content_id = op->content_id,
            .attributes = op_attributes(op),
            .was_ns = op->was_ns,
        },
    };
    struct attributes hash;
    size_t length;

    catalog_encrypt(self->catalog, content_hash_view(op->hash), &hash);
    message.promise.hash = attributes_view(&hash);
    length = message_pack(&message, header, sizeof header);
    return wal_append(self->wal, RECORD_PROMISE, op->seq, (struct view){ header, length },
        body_view(&op->body), report);
}

/* ---- committing --------------------------------------------------------------- */

void
journal_keep_stage(struct journal *self, uint64_t seq, const char *path)
{
    size_t length = strlen(path);
    struct stage_left *left = memory_new(sizeof *left + length + 1);

    left->seq = seq;
    memcpy(left->path, path, length);
    LL_APPEND(self->stages, left);
}

static bool
renames_directory(const struct op *op)
{
    return op->kind == RENAME && op->inode != 0;
}

static void
log_change(struct journal *self, struct op *op)
{
    struct report report;

    op->seq = self->next_seq++;
    if (append_promise(self, op, &report) != DONE) {
        send_refused(self, op, REFUSED, &report);
        op_free(&op);
        return;
    }
    if (op->stage)
        journal_keep_stage(self, op->seq, op->stage);
    HASH_ADD(hh, self->ops, seq, sizeof op->seq, op);
    DL_APPEND(self->group, op);
    journal_touch(self);
}

static void
admit(struct journal *self, struct op *op)
{
    if (self->renaming) {
        DL_APPEND(self->deferred, op);
    } else if (renames_directory(op)) {
        self->renaming = op;
        self->rename_asks = true;
    } else {
        log_change(self, op);
    }
}

/* A file that vanished from the primary may have its last copy on a backup. */
static enum outcome
check_base(struct journal *self, const struct op *op, struct report *report)
{
    struct catalog_row version;
    unsigned backup;

    if (op->targets == 0 || !catalog_row_get(self->catalog, op->path, &version) ||
        version.kind == MKDIR)
        return DONE;
    backup = (unsigned) __builtin_ctzll(op->targets);
    feed_suspect(self, backup, op->path); /* the backup reports the file as missing */
    if (op->stage)
        journal_keep_stage(self, journal_done_seq(self), op->stage);
    return report_set(report, REFUSED, CAUSE_INVALID_OPERATION,
        "The file is missing on the primary, though no client removed it. Get it back with knarr "
        "restore %s --missing, or write the whole file: %s",
        self->backups[backup].name, op->path);
}

/* The hash of the new version would make damage in the old bytes right. A rename keeps the hash. */
static enum outcome
check_base_hash(struct journal *self, const struct op *op, struct fingerprint base,
    struct report *report)
{
    const struct fingerprint wanted = rows_wanted(self, op->path);
    const bool is_edited = !fingerprint_covers(&wanted, base.size, base.mtime_ns);
    const bool is_right = fingerprint_is_known(&base)
        ? memcmp(base.hash, wanted.hash, sizeof base.hash) == 0
        : !is_edited;

    if (!fingerprint_is_known(&wanted) || is_right || (is_edited && op->kind == RENAME))
        return DONE;
    if (op->stage)
        journal_own_change(self, REMOVE, op->stage);
    if (is_edited)
        return report_set(report, REFUSED, CAUSE_INVALID_OPERATION,
            "Another program has changed the file on the primary. Write the whole file, or see "
            "knarr verify: %.400s",
            op->path);
    journal_mend_primary(self, op->path);
    return report_set(report, REFUSED, CAUSE_DAMAGED,
        "primary: %.400s is damaged. Try again after knarr verify --repair", op->path);
}

/* No request and no backup could reach such a path. */
static bool
makes_long_path(struct journal *self, const struct op *op)
{
    size_t longest;

    return renames_directory(op) && strlen(op->to) > strlen(op->path) &&
        catalog_tree_size(self->catalog, op->path, &longest) > 0 &&
        longest + strlen(op->to) - strlen(op->path) > PATH_BYTES_MAX;
}

static bool
has_less_room(const struct journal *self, uint64_t bytes)
{
    struct statvfs space;

    return disk->space(self->directory_fd, &space) == 0 && space.f_blocks > 0 &&
        (uint64_t) space.f_bavail * space.f_frsize < bytes;
}

/*
 * New content must leave room for the catalog to grow. The first change of a group asks for the
 * whole group. The rename of a directory may double the rows.
 */
static bool
lacks_room(struct journal *self, const struct op *op)
{
    const uint64_t row_bytes = renames_directory(op) ? catalog_size_bytes(self->catalog) : 0;

    if (!self->group)
        self->lacks_room = has_less_room(self, ROOM_LEFT_BYTES);
    if (row_bytes > ROOM_LEFT_BYTES)
        return has_less_room(self, row_bytes);
    return self->lacks_room && (op->kind == PUT || op->kind == MKDIR);
}

static enum outcome
refuse_content(struct journal *self, const struct op *op, struct report *report)
{
    if (op->stage)
        journal_own_change(self, REMOVE, op->stage);
    return report_set(report, RETRY, CAUSE_NO_SPACE,
        "no space left on the disk of the workspace. Remove files, or enlarge the disk");
}

void
on_commit(void *arg, struct envelope *envelope)
{
    struct journal *self = arg;
    const struct message_commit *m = &envelope_message(envelope)->commit;
    struct op *op = op_of(m, envelope_body(envelope));
    enum outcome outcome = DONE;
    struct report report;

    if (self->reload.is_router_behind)
        reload_replan(self, op);
    if (self->is_broken)
        outcome =
            report_set(&report, RETRY, CAUSE_IO, "the journal cannot be written; see the log");
    else if (lacks_room(self, op))
        outcome = refuse_content(self, op, &report);
    else if (makes_long_path(self, op))
        outcome = report_set(&report, REFUSED, CAUSE_INVALID_PATH,
            "a path in the directory would be longer than %d bytes; choose a shorter name",
            PATH_BYTES_MAX);
    else if (op->kind == STUB)
        outcome = redirected_check(self, op, &report);
    else if (op->kind == REMOVE_TREE && op->inode != 0 && map_is_frozen(self, op->path))
        outcome =
            report_set(&report, REFUSED, CAUSE_DIRECTORY_NOT_EMPTY, "it has redirected files");
    else if (m->repairs)
        outcome = records_check(self, op, m->lacks_base, &report);
    else if (m->lacks_base)
        outcome = check_base(self, op, &report);
    else if (m->base.length > 0)
        outcome = check_base_hash(self, op, fingerprint_from(m->base), &report);
    if (outcome == DONE) {
        admit(self, op);
        return;
    }
    send_refused(self, op, outcome, &report);
    op_free(&op);
}

/* A FLUSH makes the earlier changes durable only if it follows all their APPLYs. */
void
ask_rename(struct journal *self)
{
    if (!self->rename_asks)
        return;
    self->rename_asks = false;
    journal_flush(self, TICKET_RENAME);
}

/* All changes before the directory rename are durable. The rename can be logged now. */
void
rename_flushed(struct journal *self, const struct message_flushed *m)
{
    struct op *op = self->renaming, *waiting = self->deferred, *next;
    struct report report = { .cause = m->cause };

    if (!op)
        return;
    self->renaming = NULL;
    self->deferred = NULL;
    snprintf(report.text, sizeof report.text, "%.*s", VIEW(m->reason));
    if (m->outcome == DONE) {
        log_change(self, op);
    } else {
        send_refused(self, op, RETRY, &report);
        op_free(&op);
    }
    DL_FOREACH_SAFE(waiting, op, next)
    {
        DL_DELETE(waiting, op);
        admit(self, op);
    }
}

/* ---- the primary's answers ------------------------------------------------------ */

static void
primary_done(struct journal *self, struct op *op)
{
    const uint64_t position = catalog_head(self->catalog);

    rows_note(self, op);
    redirected_note(self, op);
    waits_begin(self, op, position);
}

bool
primary_is_atomic(const struct journal *self)
{
    return (self->primary.wraps ? self->primary.wraps : self->primary_kind)->traits & RENAMES_WHOLE;
}

/* The primary has refused. Answer the client only when recovery can no longer redo the change. */
static void
primary_refused(struct journal *self, struct op *op, const struct message_applied *m)
{
    rows_doubt(self, op);
    redirected_doubt(self, op->to ? op->to : op->path);
    op->outcome = m->outcome;
    op->report.cause = m->cause;
    snprintf(op->report.text, sizeof op->report.text, "%.*s", VIEW(m->reason));
    if (op->is_tail && m->cause == CAUSE_DAMAGED) { /* half done: the next start completes it */
        journal_break(self, &op->report);
        send_refused(self, op, RETRY, &op->report);
        op_free(&op);
        return;
    }
    journal_append_abort(self, op);
    DL_APPEND(self->aborted, op);
}

void
primary_applied(struct journal *self, const struct message_applied *m)
{
    struct op *op;

    HASH_FIND(hh, self->ops, &m->attempt, sizeof m->attempt, op);
    if (!op)
        return; /* an internal change of the journal */
    HASH_DEL(self->ops, op);
    if (m->outcome != DONE) {
        primary_refused(self, op, m);
        return;
    }
    primary_done(self, op);
    op_free(&op);
}

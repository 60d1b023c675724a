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

#include "actors/encryption/form.h"
#include "actors/policy/rules.h"
#include "base/clock.h"
#include "base/disk.h"
#include "base/log.h"
#include "base/memory.h"

#include <string.h>
#include <unistd.h>
#include <utlist.h>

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

void
op_decrypt_attributes(const struct journal *self, const struct op *op, struct attributes *plain)
{
    const struct form form = form_plain(self->primary.args.encrypted.keys);

    form_attributes(&form, op->path, op_attributes(op), plain);
}

static struct op *
op_of(const struct message_commit *m, struct body *take_body)
{
    struct op *op = memory_new(sizeof *op);

    op->request = m->request;
    op->kind = (enum change_kind) m->kind;
    op->is_tail = m->is_tail;
    op->is_encrypted = m->is_encrypted;
    op->path = view_dup(m->path);
    op->to = dup_or_null(m->to);
    op->stage = dup_or_null(m->stage);
    op->size = m->size;
    op->mode = (uint32_t) m->mode;
    op->mtime_ns = m->mtime_ns;
    op->is_directory = m->is_directory;
    op->only_if_empty = m->only_if_empty;
    op->targets = m->targets;
    op->acks = m->acks;
    op->waits = m->waits;
    op->timeout_ms = m->timeout_ms;
    op->content_id = m->content_id;
    op->was_ns = m->was_ns;
    op->lacks_base = m->lacks_base;
    op->creates = m->creates;
    op->has_base = m->base.length > 0 || m->is_verified; /* a proof passes over an edit */
    op->base = fingerprint_from(m->base);
    op_set_attributes(op, m->attributes);
    content_hash_from(op->hash, m->hash);
    body_move(&op->body, take_body);
    return op;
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

/* Return `directory_version` for the PROMISE. Recovery derives both flags from that field. */
static uint64_t
recorded_directory_version(const struct op *op)
{
    enum { NOT_READ = 1 };

    if (!op->is_directory && !op->only_if_empty)
        return 0;
    return op->directory_version != 0 ? op->directory_version : NOT_READ;
}

static enum outcome
append_promise(struct journal *self, const struct op *op, struct report *report)
{
    char header[RECORD_HEADER_ROOM];
    struct message message = {
        .tag = PROMISE,
        .promise = {
            .kind = op->kind | (op->is_encrypted ? BODY_IS_ENCRYPTED : 0) | (op->is_tail ? IS_TAIL : 0),
            .path = view_of(op->path),
            .to = view_of(op->to ? op->to : ""),
            .stage = view_of(op->stage ? op->stage : ""),
            .size = op->size,
            .mode = op->mode,
            .mtime_ns = op->mtime_ns,
            .directory_version = recorded_directory_version(op),
            .content_id = op->content_id,
            .attributes = op_attributes(op),
            .was_ns = op->was_ns,
            .position = op->stamp.position,
            .row_seq = op->stamp.seq,
            .changed_ns = op->stamp.changed_ns,
            .row_kind = op->stamp.kind,
            .awaited = op->stamp.is_awaited,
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
    DL_APPEND(self->stages, left);
}

static bool
renames_directory(const struct op *op)
{
    return op->kind == RENAME && op->is_directory;
}

static void
log_change(struct journal *self, struct op *op)
{
    struct report report;

    op->seq = self->next_seq++;
    if (append_promise(self, op, &report) != DONE) {
        journal_answer(self, op->request, REFUSED, &report);
        op_free(&op);
        return;
    }
    if (op->stage)
        journal_keep_stage(self, op->seq, op->stage);
    HASH_ADD(hh, self->ops, seq, sizeof op->seq, op);
    DL_APPEND(self->group, op);
    journal_touch(self);
}

/* A standby that catches up may lower a position. See rows_have(). */
static bool
must_defer(const struct journal *self, const struct op *op)
{
    return self->renaming || checkpoint_is_overdue(self) || leader_defers(self) ||
        (self->is_checkpointing && op->stamp.position > 0 && !op->stamp.is_awaited);
}

static void
admit(struct journal *self, struct op *op)
{
    if (must_defer(self, op)) {
        DL_APPEND(self->deferred, op);
    } else if (renames_directory(op)) {
        self->renaming = op;
        self->rename_asks = true;
    } else {
        log_change(self, op);
    }
}

/* A file that a restore has lost may have its last copy on a backup. */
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
    return report_set(report, REFUSED, CAUSE_INVALID_OPERATION,
        "The file is missing on the primary, though no client removed it. Get it back with knarr "
        "restore, or write the whole file: %s",
        op->path);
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

bool
journal_has_less_room(const struct journal *self, uint64_t bytes)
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
        self->lacks_room = journal_has_less_room(self, ROOM_LEFT_BYTES);
    if (row_bytes > ROOM_LEFT_BYTES)
        return journal_has_less_room(self, row_bytes);
    return self->lacks_room && (op->kind == PUT || op->kind == MKDIR);
}

/* A standby must be able to fetch every file from the leader. */
static bool
hides_from_standbys(const struct journal *self, const struct op *op)
{
    const uint32_t needed = op->kind == MKDIR || op->is_directory ? 0500 : 0400;

    return self->node.leader && (op->kind == PUT || op->kind == MKDIR || op->kind == CHMOD) &&
        (op->mode & needed) != needed && geteuid() != 0;
}

static enum outcome
check(struct journal *self, struct op *op, struct report *report)
{
    if (self->is_broken)
        return report_set(report, RETRY, CAUSE_IO, "the journal cannot be written; see the log");
    if (feeds_check_promoted(self, report) != DONE)
        return REFUSED;
    if (lacks_room(self, op))
        return report_set(report, RETRY, CAUSE_NO_SPACE,
            "no space left on the disk of the workspace. Remove files, or enlarge the disk");
    if (makes_long_path(self, op))
        return report_set(report, REFUSED, CAUSE_INVALID_PATH,
            "a path in the directory would be longer than %d bytes; choose a shorter name",
            PATH_BYTES_MAX);
    if (hides_from_standbys(self, op))
        return report_set(report, REFUSED, CAUSE_INVALID_ARGUMENT,
            "in a cluster, a mode must let the owner read: 400 for a file, 500 for a directory");
    if (op->kind == RENAME && crossing_check(self, op, report) != DONE)
        return RETRY;
    if (op->kind == RELEASE)
        return redirected_check(self, op, report);
    if (op->only_if_empty && map_is_frozen(self, op->path))
        return report_set(report, REFUSED, CAUSE_DIRECTORY_NOT_EMPTY, "it has redirected files");
    return op->lacks_base ? check_base(self, op, report) : DONE;
}

static void
refuse(struct journal *self, struct op *op, enum outcome outcome, const struct report *report)
{
    if (op->stage)
        primary_remove(self, op->stage);
    journal_answer(self, op->request, outcome, report);
    op_free(&op);
}

static void
on_examined(struct journal *self, struct step *step)
{
    struct op *op = step->op;
    const enum outcome outcome =
        step->outcome == DONE ? check(self, op, &step->report) : step->outcome;

    DL_DELETE(self->examined, op);
    if (step->outcome == RETRY || step->report.cause == CAUSE_PERMISSION_DENIED)
        writable_note_failure(self, op->path, &step->report);
    if (outcome == DONE)
        admit(self, op);
    else
        refuse(self, op, outcome, &step->report);
}

void
changes_submit(struct journal *self, struct op *op)
{
    DL_APPEND(self->examined, op);
    primary_start(self,
        (struct step){ .run = op_needs_examination(self, op) ? op_examine : NULL,
            .ended = on_examined,
            .path = op->path,
            .to = op->to,
            .op = op });
}

void
on_commit(void *arg, struct envelope *envelope)
{
    struct op *op = op_of(&envelope_message(envelope)->commit, envelope_body(envelope));
    struct journal *self = arg;

    if (self->reload.is_router_behind)
        reload_replan(self, op);
    changes_submit(self, op);
}

void
changes_refuse_deferred(struct journal *self, const struct report *report)
{
    while (self->deferred) {
        struct op *op = self->deferred;

        DL_DELETE(self->deferred, op);
        refuse(self, op, RETRY, report);
    }
}

void
changes_resume(struct journal *self)
{
    struct op *waiting = self->deferred, *op, *next;

    self->deferred = NULL;
    DL_FOREACH_SAFE(waiting, op, next)
    {
        DL_DELETE(waiting, op);
        admit(self, op);
    }
}

/* All changes before the directory rename are durable. The rename can be logged now. */
static void
rename_flushed(struct journal *self, struct step *flush)
{
    struct op *op = self->renaming;

    self->renaming = NULL;
    if (flush->outcome == DONE) {
        log_change(self, op);
    } else {
        journal_answer(self, op->request, RETRY, &flush->report);
        op_free(&op);
    }
    changes_resume(self);
}

/* The flush must follow the steps of all earlier changes. */
void
ask_rename(struct journal *self)
{
    if (!self->rename_asks)
        return;
    self->rename_asks = false;
    primary_flush(self, rename_flushed);
}

/* ---- the primary's answers ------------------------------------------------------ */

static void
primary_done(struct journal *self, struct op *op)
{
    const uint64_t position = catalog_head(self->catalog);

    catalog_change_begin(self->catalog, op->path, op->to);
    rows_note(self, op);
    redirected_note(self, op);
    catalog_change_end(self->catalog);
    if (self->node.standby)
        standby_end_row(self, op->request, DONE, NULL);
    else
        waits_begin(self, op, position);
}

/* The primary has refused. Answer the client only when recovery can no longer redo the change. */
static void
primary_refused(struct journal *self, struct op *op, const struct step *step)
{
    writable_note_failure(self, op->to ? op->to : op->path, &step->report);
    rows_doubt(self, op);
    redirected_doubt(self, op->to ? op->to : op->path);
    op->outcome = step->outcome;
    op->report = step->report;
    if (op->report.cause == CAUSE_IO || op->report.cause == CAUSE_NO_SPACE)
        self->node.failed_ms = clock_ms();
    if (op->is_tail &&
        op->report.cause == CAUSE_DAMAGED) { /* half done: the next start completes it */
        journal_break(self, &op->report);
        journal_answer(self, op->request, RETRY, &op->report);
        op_free(&op);
        return;
    }
    journal_append_abort(self, op);
    DL_APPEND(self->aborted, op);
}

static void
on_applied(struct journal *self, struct step *step)
{
    struct op *op = step->op;

    HASH_DEL(self->ops, op);
    if (step->outcome != DONE) {
        primary_refused(self, op, step);
        return;
    }
    primary_done(self, op);
    op_free(&op);
}

void
change_apply(struct journal *self, struct op *op)
{
    if (!self->node.standby)
        rows_expect(self, op);
    primary_start(self,
        (struct step){ .run = op_apply,
            .ended = on_applied,
            .path = op->path,
            .to = op->to,
            .op = op });
}

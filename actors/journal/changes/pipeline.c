/*
 * pipeline - from a COMMIT to the journal record, and the primary's answer.
 *
 *     COMMIT     becomes an op and a PROMISE record, in the order of arrival;
 *                a directory rename waits until all earlier changes are durable
 *                on the primary, and all later changes wait for the rename
 *     applied    the change gets its rows; the client gets the answer or waits
 *     refused    an ABORT record; the client gets the answer when the record is durable
 */

#include "actors/journal/changes/changes_internal.h"

#include "actors/journal/changes/assemblies.h"
#include "actors/journal/core/upward.h"
#include "actors/journal/feed/feed.h"
#include "actors/journal/feed/leader.h"
#include "actors/journal/feed/retained.h"
#include "actors/journal/feed/waits.h"
#include "actors/journal/redirect/redirect.h"
#include "actors/journal/rows/rows.h"
#include "base/clock.h"
#include "base/health/remedy.h"
#include "base/names/object.h"
#include "base/system/reserve.h"
#include "conf/gateway/key_list.h"

#include <assert.h>
#include <string.h>
#include <unistd.h>
#include <utlist.h>

enum { OVERDUE_SEGMENTS = 8 }; /* of records during one checkpoint */

/* ---- committing --------------------------------------------------------------- */

void
change_answer(struct journal *self, const struct op *op, enum outcome outcome,
    const struct report *report)
{
    if (self->standby)
        standby_end_row(self, op->request, outcome, report);
    else
        journal_answer(self, op->request, outcome, report);
}

/* Give the change its seq, and append its PROMISE. */
static void
log_change(struct journal *self, struct op *op)
{
    struct report report;

    assert(op->seq == 0 && !self->changes->renaming);
    assert(op->kind != RELEASE || self->standby || body_view(&op->body).length > 0); /* a holder */
    op->seq = self->next_seq++;
    if (op_append_promise(self, op, &report) != DONE) {
        change_answer(self, op, REFUSED, &report);
        op_free(&op);
        return;
    }
    if (op->stage)
        changes_keep_stage(self, op);
    HASH_ADD(hh, self->ops, seq, sizeof op->seq, op);
    DL_APPEND(self->changes->group, op);
    journal_touch(self);
}

/*
 * Return true if the log has grown too much during the checkpoint, so new changes must wait. A
 * flush also waits for other programs' data, and a replay keeps all later records in memory.
 */
static bool
checkpoint_is_overdue(const struct journal *self)
{
    return self->is_checkpointing &&
        wal_segment(self->wal) >= self->pending_segment + OVERDUE_SEGMENTS;
}

/* Return true if the change may not get its record now. */
static bool
must_defer(struct journal *self, const struct op *op)
{
    /* A standby that catches up may lower a position. See rows_have(). */
    const bool catches_up = op->leader_row.is_from_leader && !op->leader_row.is_awaited;
    const bool awaits_checkpoint =
        checkpoint_is_overdue(self) || (self->is_checkpointing && catches_up);

    return self->changes->renaming || awaits_checkpoint || leader_defers(self) ||
        space_defers(self, op);
}

/* Log a checked change, or let the change wait. */
static void
admit(struct journal *self, struct op *op)
{
    if (must_defer(self, op)) {
        DL_APPEND(self->changes->deferred, op);
    } else if (op_renames_directory(op)) {
        self->changes->renaming = op;
        self->changes->rename_needs_flush = true;
    } else {
        log_change(self, op);
    }
}

/*
 * Refuse a change that builds on a file which a recovery has lost. A backup may have the last copy.
 */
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
        "The file is missing on the primary, though no client removed it. Get it back with `" CMD
        "knarr verify --repair --on primary" CMD_END "`, or write the whole file: %s",
        op->path);
}

/*
 * Return true if a rename would make a path in the directory too long. No request and no backup
 * could reach such a path.
 */
static bool
makes_long_path(struct journal *self, const struct op *op)
{
    size_t longest;

    return op_renames_directory(op) && strlen(op->to) > strlen(op->path) &&
        catalog_tree_size(self->catalog, op->path, &longest) > 0 &&
        longest + strlen(op->to) - strlen(op->path) > PATH_BYTES_MAX;
}

/* Return true for the changes with which an operator stops a client that has filled the disk. */
static bool
may_use_reserve(const struct op *op)
{
    if (op->kind == REMOVE_TREE) /* which begins with a rename */
        return path_is_in_uploads(view_of(op->path));
    return op->kind == PUT && strcmp(op->path, KEY_LIST_PATH) == 0;
}

/*
 * Return true if the change would leave the catalog no space to grow. The first change of a group
 * asks for the whole group. The rename of a directory may double the rows.
 */
static bool
lacks_space(struct journal *self, const struct op *op)
{
    const uint64_t row_bytes = op_renames_directory(op) ? catalog_size_bytes(self->catalog) : 0;

    if (!self->changes->group || row_bytes > 0)
        retained_make_room(self, row_bytes);
    if (!self->changes->group)
        self->changes->lacks_space = journal_has_less_space(self, RESERVED_BYTES);
    if (row_bytes > RESERVED_BYTES)
        return journal_has_less_space(self, row_bytes);
    return self->changes->lacks_space && (op->kind == PUT || op->kind == MKDIR) &&
        !may_use_reserve(op);
}

/*
 * Return true if the change makes a path unreadable for the leader. A standby must be able to fetch
 * every file from the leader.
 */
static bool
hides_from_standbys(const struct journal *self, const struct op *op)
{
    const uint32_t needed = op->kind == MKDIR || op->is_directory ? 0500 : 0400;
    const bool sets_mode = op->kind == PUT || op->kind == MKDIR || op->kind == CHMOD;

    return self->leader && sets_mode && (op->mode & needed) != needed && geteuid() != 0;
}

/* Check an examined change against the state of the journal. */
static enum outcome
check(struct journal *self, struct op *op, struct report *report)
{
    if (self->is_broken)
        return report_set(report, RETRY, CAUSE_IO, "the journal cannot be written; see the log");
    if (feeds_check_promoted(self, report) != DONE)
        return REFUSED;
    if (lacks_space(self, op))
        return report_set(report, RETRY, CAUSE_NO_SPACE,
            "no space left on the disk of the workspace. Remove files, or enlarge the disk");
    if (makes_long_path(self, op))
        return report_set(report, REFUSED, CAUSE_INVALID_PATH,
            "a path in the directory would be longer than %d bytes; choose a shorter name",
            PATH_BYTES_MAX);
    if (hides_from_standbys(self, op))
        return report_set(report, REFUSED, CAUSE_INVALID_ARGUMENT,
            "in a cluster, a mode must let the owner read: 400 for a file, 500 for a directory");
    if (self->standby) /* the leader has made the other checks */
        return DONE;
    if (op->kind == RENAME && renames_check(self, op, report) != DONE)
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
    change_answer(self, op, outcome, report);
    op_free(&op);
}

static void
on_examined(struct journal *self, struct step *step)
{
    struct op *op = step->op;
    const enum outcome outcome =
        step->outcome == DONE ? check(self, op, &step->report) : step->outcome;

    DL_DELETE(self->changes->examined, op);
    if (step->outcome == RETRY || step->report.cause == CAUSE_PERMISSION_DENIED)
        primary_note_failure(self, op->path, &step->report);
    if (outcome == DONE)
        admit(self, op);
    else
        refuse(self, op, outcome, &step->report);
}

/*
 * Return true if later changes may overtake this one on a disk, because its time grows with a whole
 * tree. The router keeps them out of that tree. A cluster relies on changes that end in order.
 *
 * Test: a_write_overtakes_the_removal_of_a_large_tree, in removal_test.c.
 */
static bool
may_pause(const struct journal *self, const struct op *op)
{
    return op->kind == REMOVE_TREE && (self->primary_kind->traits & HAS_NO_NETWORK) &&
        !self->leader && !self->standby;
}

void
changes_submit(struct journal *self, struct op *op)
{
    DL_APPEND(self->changes->examined, op);
    primary_start(self,
        (struct step){ .run = op_needs_examination(self, op) ? op_examine : NULL,
            .ended = on_examined,
            .path = op->path,
            .to = op->to,
            .may_pause = may_pause(self, op),
            .op = op });
}

void
changes_refuse_deferred(struct journal *self, const struct report *report)
{
    while (self->changes->deferred) {
        struct op *op = self->changes->deferred;

        DL_DELETE(self->changes->deferred, op);
        refuse(self, op, RETRY, report);
    }
}

void
changes_resume(struct journal *self)
{
    struct op *waiting = self->changes->deferred, *op, *next;

    self->changes->deferred = NULL;
    DL_FOREACH_SAFE(waiting, op, next)
    {
        DL_DELETE(waiting, op);
        admit(self, op);
    }
}

/* Log the directory rename, now that all earlier changes are durable. */
static void
rename_flushed(struct journal *self, struct step *flush)
{
    struct op *op = self->changes->renaming;

    assert(op && (!self->ops || self->is_broken));
    self->changes->renaming = NULL;
    if (flush->outcome == DONE) {
        log_change(self, op);
    } else {
        change_answer(self, op, RETRY, &flush->report);
        op_free(&op);
    }
    changes_resume(self);
}

/*
 * Start the flush that a directory rename waits for. The flush must follow the steps of all earlier
 * changes.
 */
void
changes_flush_for_rename(struct journal *self)
{
    if (!self->changes->rename_needs_flush)
        return;
    self->changes->rename_needs_flush = false;
    primary_flush(self, rename_flushed);
}

/* ---- the primary's answers ------------------------------------------------------ */

/* Give an applied change its rows, and answer its client or begin the wait. */
static void
primary_done(struct journal *self, struct op *op)
{
    const uint64_t position = catalog_head(self->catalog), digest = catalog_digest(self->catalog);
    uint64_t held_until_ms;

    catalog_change_begin(self->catalog, op->path, op->to);
    rows_note(self, op);
    redirected_note(self, op);
    catalog_change_end(self->catalog);
    retained_date(self, op);
    macs_note_change(self, op->seq, digest);
    held_until_ms = assemblies_note(self, op);
    if (self->standby)
        standby_end_row(self, op->request, DONE, NULL);
    else
        waits_begin(self, op, position, held_until_ms);
}

/*
 * Abort a change that the primary has refused. The client gets its answer only when a replay can no
 * longer repeat the change.
 */
static void
primary_refused(struct journal *self, struct op *op, const struct step *step)
{
    primary_note_failure(self, op->to ? op->to : op->path, &step->report);
    retained_note_refused(self, op);
    rows_note_refused(self, op);
    stray_file_note_refused(self, op->to ? op->to : op->path);
    op->outcome = step->outcome;
    op->report = step->report;
    if (self->refused_seq == 0 || op->seq < self->refused_seq)
        self->refused_seq = op->seq;
    if (op->report.cause == CAUSE_IO || op->report.cause == CAUSE_NO_SPACE)
        self->changes->disk_failed_ms = clock_ms();
    if (op->is_tail &&
        op->report.cause == CAUSE_DAMAGED) { /* half done: the next start completes it */
        journal_break(self, &op->report);
        change_answer(self, op, RETRY, &op->report);
        op_free(&op);
        return;
    }
    op_append_abort(self, op);
    DL_APPEND(self->changes->aborted, op);
}

static void
on_applied(struct journal *self, struct step *step)
{
    struct op *op = step->op;

    assert(op->seq > journal_done_seq(self) && op->seq <= self->durable_seq);
    HASH_DEL(self->ops, op);
    if (step->outcome != DONE) {
        primary_refused(self, op, step);
        return;
    }
    primary_done(self, op);
    op_free(&op);
}

/* Apply a change. A second attempt runs without a fiber, so no other client can take the reserve. */
static enum outcome
step_apply(struct journal *self, struct step *step)
{
    enum outcome outcome = op_apply(self, step);

    if (outcome == DONE || step->report.cause != CAUSE_NO_SPACE || !self->primary_directory ||
        !may_use_reserve(step->op))
        return outcome;
    step->place.fiber = NULL;
    reserve_free(self->conf->workspace, *self->primary_directory);
    outcome = op_apply(self, step);
    reserve_take(self->conf->workspace, *self->primary_directory);
    return outcome;
}

void
change_apply(struct journal *self, struct op *op)
{
    assert(op->seq > 0 && op->seq <= self->durable_seq);
    if (!self->standby)
        rows_expect(self, op);
    primary_start(self,
        (struct step){ .run = op->lacks_source ? op_apply_as_put : step_apply,
            .ended = on_applied,
            .path = op->path,
            .to = op->to,
            .may_pause = may_pause(self, op),
            .op = op });
}

/*
 * replay - at a start, repeat the changes that are recorded in the journal.
 *
 * A PROMISE is the record of a change. A stage is a temporary file with the content of a large
 * change.
 *
 *     record                                 on the primary
 *     -----------------------------------    ---------------------------------------------------
 *     PROMISE up to the checkpoint           nothing
 *     PROMISE with an ABORT                  nothing; its rows are uncertain
 *     PROMISE before the last RENAME of a    nothing: flushed before the RENAME was recorded
 *       directory
 *     that RENAME                            repeat if the directory still has its old name
 *     PUT                                    write its bytes or its stage again
 *     PUT of a tail                          write the tail again, unless a later record takes the
 *                                              file from the path
 *     RENAME of a file                       write its bytes or its stage to the new name, and
 *                                              remove the old name
 *     any other PROMISE                      repeat
 *
 * Before that, edits.c sets aside what another program has written to those paths.
 *
 * Each change after the checkpoint gets its rows again, at new positions. So every backup looks at
 * these paths again, and the log needs no record about a backup.
 *
 * The replay ends with a flush of all repeated changes and a checkpoint. After a crash during
 * the replay, the next start simply begins again.
 */

#include "actors/journal/replay/replay_internal.h"

#include "actors/backup/transfer/partials.h"
#include "actors/encryption/form.h"
#include "actors/journal/changes/changes.h"
#include "actors/journal/checkpoint.h"
#include "actors/journal/cluster/node.h"
#include "actors/journal/core/numbers.h"
#include "actors/journal/core/terms.h"
#include "actors/journal/feed/feed.h"
#include "actors/journal/feed/retained.h"
#include "actors/journal/health/health.h"
#include "actors/journal/primary/primary.h"
#include "actors/journal/redirect/redirect.h"
#include "actors/journal/rows/findings.h"
#include "actors/journal/rows/rows.h"
#include "actors/journal/sessions.h"
#include "backends/shorthand.h"
#include "base/clock.h"
#include "base/disk.h"
#include "base/memory.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

/* ---- reading -------------------------------------------------------------------- */

static struct logged_change *
find(struct replay *replay, uint64_t seq)
{
    struct logged_change *logged;

    HASH_FIND(hh, replay->found, &seq, sizeof seq, logged);
    return logged;
}

static void
logged_free(struct logged_change *logged)
{
    op_free(&logged->op);
    free(logged);
}

static void
forget(struct replay *replay, struct logged_change *logged)
{
    HASH_DEL(replay->found, logged);
    logged_free(logged);
}

static enum outcome
read_promise(struct journal *self, const struct wal_record *record, const struct message *m,
    struct view body, struct report *report)
{
    struct replay *replay = self->replay;
    struct logged_change *logged;

    if (m->promise.kind > RELEASE || path_flaw(m->promise.path) ||
        (m->promise.to.length > 0 && path_flaw(m->promise.to)))
        return report_set(report, REFUSED, CAUSE_DAMAGED,
            "journal: record %" PRIu64 " in segment %" PRIx64 " is invalid", record->seq,
            record->segment);
    if (record->seq <= self->checkpoint_seq)
        return DONE;
    logged = memory_new(sizeof *logged);
    logged->op = op_of_promise(self, &m->promise, record->seq, body);
    logged->seq = record->seq;
    HASH_ADD(hh, replay->found, seq, sizeof logged->seq, logged);
    if (logged->op->kind == RELEASE)
        redirects_mark_used(self);
    return DONE;
}

enum outcome
replay_read(void *context, const struct wal_record *record, struct report *report)
{
    struct journal *self = context;
    struct view data = record->data;
    struct message message;
    struct logged_change *logged;

    if (!message_next(&data, &message))
        return report_set(report, REFUSED, CAUSE_DAMAGED,
            "journal: record %" PRIu64 " in segment %" PRIx64
            " is of a kind this version does not know",
            record->seq, record->segment);
    switch ((enum record_type) record->type) {
    case RECORD_PROMISE: return read_promise(self, record, &message, data, report);
    case RECORD_ABORT:
        logged = find(self->replay, message.abort.seq);
        if (logged)
            logged->is_aborted = true;
        return DONE;
    case RECORD_ACKNOWLEDGED: terms_note_acknowledged(self->catalog, message.acknowledged); break;
    }
    return DONE;
}

/* ---- the rows ---------------------------------------------------------------------- */

/* Give an uncertain row the newest seq. The row keeps its position. */
static bool
renumber_if_uncertain(void *journal, const struct catalog_row *replayed)
{
    struct journal *self = journal;
    struct catalog_row row = *replayed;

    if (row.is_uncertain) {
        row.seq = journal_done_seq(self);
        row.changed_ns = clock_wall_ns();
        row.is_append = false;
        catalog_row_put(self->catalog, &row);
    }
    return true;
}

/*
 * Make the uncertain rows after the position newer than every row of the last run. An inspection
 * gives a row a new seq without a record, and a backup may have that row. The replay brings an older
 * state of the path back, and the backup must not take that state for a recovery.
 */
static void
renumber_uncertain_rows(struct journal *self, uint64_t position)
{
    self->next_seq++;
    catalog_rows_after(self->catalog, position, renumber_if_uncertain, self);
}

/* Return true if a crash may have undone an inspection. A standby's rows are the leader's. */
static bool
may_lack_inspections(struct journal *self)
{
    const bool has_crashed = catalog_number(self->catalog, STOPPED) + 1 != self->epoch;

    return has_crashed && !self->standby && catalog_has_uncertain(self->catalog);
}

/* Give an uncertain row of the last run a new seq and position. A lost row must stay hidden. */
static void
renew_if_uncertain(void *journal, const struct catalog_row *old)
{
    struct journal *self = journal;
    struct catalog_row row = *old;

    if (row.seq >= journal_done_seq(self) || row.position <= self->lost_position)
        return;
    row.position = 0;
    renumber_if_uncertain(self, &row);
}

/*
 * Have all uncertain rows offered again. A refusal leaves a row at its position, which the backups
 * have passed. So a backup would keep the row of an undone inspection, and its next recovery point
 * would have other files than those that the MAC covers.
 */
static void
renew_uncertain_rows(struct journal *self, uint64_t position)
{
    renumber_uncertain_rows(self, position);
    catalog_rows_incomplete(self->catalog, "", INT64_MAX, renew_if_uncertain, self);
    self->next_seq++; /* another version that an inspection finds needs another seq */
}

/*
 * Bring the rows up to the end of the log, and mark the maps of released files as outdated. A
 * repeated removal of a directory also removes a map that the checkpoint has written. On the way,
 * look for edits while the rows still describe the files that the last flush has left.
 */
static enum outcome
note_all_again(struct journal *self, struct report *report)
{
    const uint64_t position = catalog_head(self->catalog);
    bool has_refusals = false, has_looked = false;

    for (struct logged_change *logged = self->replay->found; logged; logged = logged->hh.next) {
        const struct op *op = logged->op;

        if (!has_looked && logged->seq >= self->replay->begin_seq) {
            const enum outcome outcome = edits_set_aside(self, logged, report);

            if (outcome != DONE)
                return outcome;
            has_looked = true;
        }
        if (logged->is_aborted) {
            rows_note_refused(self, op);
            has_refusals |=
                !op->leader_row.is_from_leader; /* a standby's rows have the leader's seqs */
        } else if (!rows_have(self, op)) {
            retained_note_again(self, op);
            rows_note(self, op);
            redirected_note(self, op);
        }
        if (op->content_id != 0)
            map_changes(self, op->to ? op->to : op->path);
    }
    if (may_lack_inspections(self))
        renew_uncertain_rows(self, position);
    else if (has_refusals)
        renumber_uncertain_rows(self, position);
    return DONE;
}

/* ---- the primary -------------------------------------------------------------------- */

static enum outcome
lookup_on_primary(struct journal *self, const char *path, struct entry *entry,
    struct report *report)
{
    return backend_lookup(self->primary_kind, primary_place(self, NULL).backend, path, entry,
        report);
}

/* A missing file is no error if a later record may have removed the file. */
static enum outcome
judge_repeated(struct journal *self, const struct step *step, struct report *report)
{
    const struct op *op = step->op;
    const bool may_find_nothing = op && (op->kind == CHMOD || op->kind == RENAME || op->is_tail);

    self->replay->redone++;
    if (step->outcome == DONE || (may_find_nothing && step->report.cause == CAUSE_NOT_FOUND))
        return DONE;
    return report_set(report, step->outcome, step->report.cause,
        "cannot apply change %" PRIu64 " to the primary again, so nothing is served (nothing is "
        "lost: fix this and start again): %s",
        op ? op->seq : self->replay->begin_seq - 1, step->report.text);
}

static void
on_repeated(struct journal *self, struct step *step)
{
    struct report report;

    if (judge_repeated(self, step, &report) != DONE)
        journal_break(self, &report);
}

/* Repeat the RENAME of a directory on a disk at once, so that edits.c finds each file at its path. */
static enum outcome
rename_now(struct journal *self, struct op *op, struct report *report)
{
    struct step step = { .path = op->path,
        .to = op->to,
        .op = op,
        .place = primary_place(self, NULL),
        .journal = self };

    step.outcome = op_apply(self, &step);
    self->replay->begin_seq = op->seq + 1;
    return judge_repeated(self, &step, report);
}

/*
 * Find the first change to repeat. A replay begins with the last RENAME of a directory: all earlier
 * changes were flushed.
 */
static enum outcome
find_begin(struct journal *self, struct report *report)
{
    struct replay *replay = self->replay;
    struct logged_change *rename = NULL;
    enum outcome outcome;
    struct entry old;
    bool is_unmoved;

    for (struct logged_change *logged = replay->found; logged; logged = logged->hh.next)
        if (op_renames_directory(logged->op) && !logged->is_aborted)
            rename = logged;
    if (!rename)
        return DONE;
    outcome = lookup_on_primary(self, rename->op->path, &old, report);
    is_unmoved =
        outcome == DONE && old.is_directory && old.version == rename->op->directory_version;
    replay->begin_seq = is_unmoved ? rename->seq : rename->seq + 1;
    if (is_unmoved && primary_is_atomic(self))
        return rename_now(self, rename->op, report);
    /* In a bucket, the last object with the old name may remain and would appear in listings. */
    if (outcome == REFUSED && report->cause == CAUSE_NOT_FOUND)
        primary_start(self,
            (struct step){ .run = step_remove, .ended = on_repeated, .path = rename->op->path });
    return outcome == RETRY ? outcome : DONE;
}

static void
apply_again(struct journal *self, struct op *op)
{
    const bool renames_file = op->kind == RENAME && !op->is_directory && op->content_id == 0;

    if (op->stage)
        changes_keep_stage(self, op);
    if (op->kind == REMOVE)
        op->kind = REMOVE_TREE; /* may be a directory now; later records restore its files */
    primary_start(self,
        (struct step){ .run = renames_file ? op_apply_as_put : op_apply,
            .ended = on_repeated,
            .path = op->path,
            .to = op->to,
            .op = op });
}

/* The paths that later records have replaced, moved or removed. */
struct taken {
    UT_hash_handle hh;
};

static void
take(struct taken **all, const char *path)
{
    struct taken *taken = memory_new(sizeof *taken);

    HASH_ADD_KEYPTR(hh, *all, path, strlen(path), taken);
}

static bool
is_taken(struct taken *all, struct view path)
{
    struct taken *taken = NULL;

    for (; path.length > 1 && !taken; path = path_parent(path))
        HASH_FIND(hh, all, path.at, path.length, taken);
    return taken != NULL;
}

/*
 * Mark each append whose file a later record takes from its path. The path may have the later file
 * already, and that file may be a stage, too. A RENAME loses no append: the record or its durable
 * stage has the whole content.
 */
static void
find_void_appends(struct replay *replay)
{
    struct logged_change *logged = replay->found, *last = NULL;
    struct taken *all = NULL, *taken, *next;

    for (; logged; logged = logged->hh.next)
        last = logged;
    for (logged = last; logged; logged = logged->hh.prev) {
        const struct op *op = logged->op;

        if (op->is_tail)
            logged->is_void = is_taken(all, view_of(op->path));
        if (op->is_tail || logged->is_aborted || op->kind == CHMOD || op->kind == MKDIR)
            continue;
        if (!is_taken(all, view_of(op->path)))
            take(&all, op->path);
        if (op->to && !is_taken(all, view_of(op->to)))
            take(&all, op->to);
    }
    HASH_ITER(hh, all, taken, next)
    {
        HASH_DEL(all, taken);
        free(taken);
    }
}

static void
send_serving(struct journal *self, struct step *step)
{
    uint64_t pending = 0;

    (void) step;

    for (unsigned b = 0; b < self->backup_count; b++) {
        pending += self->conf->backups[b].is_standby ? 0 : feed_backlog(self, b)->rows;
        session_restart(self, b);
    }
    assert(self->checkpoint_seq == self->pending_seq);
    metrics_note_replayed(self);
    host_post(self->host, "supervisor",
        &(struct message){
            .tag = SERVING,
            .serving = { .seq = self->next_seq - 1,
                .redone = self->replay->redone,
                .pending = pending },
        },
        NULL);
    replay_close(self);
}

/*
 * Remove all stages before the first client comes. A stage without a record was never committed, or
 * is published and durable. Only a node of a cluster keeps partial files.
 */
static void
on_checkpointed(struct journal *self)
{
    partials_sweep(&(struct partials){ .in_use = NULL }, primary_place(self, NULL),
        (struct sweep_facts){ .has_caught_up = !self->standby && !self->leader });
    primary_start(self,
        (struct step){ .run = step_remove, .ended = send_serving, .path = STAGE_DIRECTORY });
}

/* Scan the primary if necessary, load the backups, and begin the checkpoint. */
static void
end_replay(struct journal *self, struct step *step)
{
    struct report report;
    enum outcome outcome;

    (void) step;
    if (self->is_broken)
        return;
    outcome = rebuild_rows(self, &report);
    retained_reconcile(self);
    macs_follow_settings(self);
    node_replayed(self);
    for (unsigned b = 0; b < self->backup_count && outcome == DONE; b++)
        outcome = feed_load(self, b, &report);
    if (outcome == DONE && feeds_retire_others(self, &report) == DONE)
        checkpoint_begin(self, on_checkpointed);
    else
        journal_break(self, &report);
}

static void
apply_all_again(struct journal *self)
{
    struct replay *replay = self->replay;
    struct logged_change *logged;

    find_void_appends(replay);
    for (logged = replay->found; logged; logged = logged->hh.next)
        if (logged->seq >= replay->begin_seq && !logged->is_aborted && !logged->is_void)
            apply_again(self, logged->op);
    primary_start(self, (struct step){ .ended = end_replay });
}

enum outcome
replay_begin(struct journal *self, struct report *report)
{
    enum outcome outcome = find_begin(self, report);

    if (outcome == DONE)
        outcome = note_all_again(self, report);
    if (outcome == DONE)
        apply_all_again(self);
    return outcome;
}

void
replay_close(struct journal *self)
{
    struct logged_change *logged, *next;

    if (!self->replay)
        return;
    HASH_ITER(hh, self->replay->found, logged, next)
    {
        forget(self->replay, logged);
    }
    free(self->replay);
    self->replay = NULL;
}

/* ---- for a recovery ------------------------------------------------------------------- */

/* The record of a released file's rename has neither the content nor its hash. */
static bool
has_content(const struct op *op)
{
    return op->kind == PUT || (op->kind == RENAME && !op->is_directory && op->content_id == 0);
}

static void
salvage_content(const struct journal *self, const struct op *op, journal_content *each,
    void *context)
{
    struct catalog_row row = { .path = op->to ? op->to : op->path,
        .seq = op->seq,
        .kind = PUT,
        .size = op->size,
        .mtime_ns = op->mtime_ns,
        .mode = op->mode };
    const struct form form = form_plain(self->conf->keys);
    struct attributes attributes;
    struct body plain;

    op_decrypt_attributes(self, op, &attributes);
    row.attributes = attributes_view(&attributes);
    memcpy(row.hash, op->hash, sizeof row.hash);
    form_content(&form, row.path, &op->body, op->is_encrypted, &plain);
    each(context, &row, op->stage, body_view(&plain));
    body_clear(&plain);
}

enum outcome
journal_salvage(const struct conf *conf, const char *directory, struct catalog *catalog,
    journal_content *each, void *context, struct report *report)
{
    struct journal *self = memory_new(sizeof *self);
    char *path = memory_print("%s/journal", directory);
    const int log = disk->openat(AT_FDCWD, path, O_RDONLY | O_DIRECTORY | O_CLOEXEC, 0);
    enum outcome outcome = DONE;

    if (log < 0 && errno != ENOENT)
        outcome = report_errno(report, errno, "cannot open %s", path);
    self->conf = conf;
    self->catalog = catalog;
    self->primary_args.encrypted.keys = conf->keys;
    self->checkpoint_seq = catalog_checkpoint_seq(catalog);
    findings_open(self);
    inspection_open(self);
    redirects_open(self);
    redirects_mark_used(self);
    self->replay = memory_new(sizeof *self->replay);
    rows_load(self);
    if (log >= 0) {
        outcome = wal_read(log, replay_read, self, &(struct wal_found){ 0 }, report);
        disk->close(log);
    }
    for (struct logged_change *logged = self->replay->found; logged; logged = logged->hh.next) {
        const struct op *op = logged->op;

        if (!logged->is_aborted && !rows_have(self, op)) {
            rows_note(self, op);
            redirected_note(self, op);
        }
        if (!logged->is_aborted && has_content(op))
            salvage_content(self, op, each, context);
    }
    maps_save(self);
    redirects_close(self);
    inspection_close(self);
    findings_close(self);
    replay_close(self);
    free(self);
    free(path);
    return outcome;
}

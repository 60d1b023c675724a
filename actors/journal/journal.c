/*
 * The journal - log changes in batches, and apply them when they are durable.
 *
 * Handlers append records. journal_after_batch() makes the new records durable together and applies
 * the changes to the primary. Then each backup gets its next rows.
 */

#include "actors/journal/journal_internal.h"

#include "actors/policy/rules.h"
#include "backends/place/marker.h"
#include "base/clock.h"
#include "base/disk.h"
#include "base/log.h"

#include <inttypes.h>
#include <string.h>
#include <utlist.h>

void
journal_break(struct journal *self, const struct report *report)
{
    if (self->is_broken)
        return;
    self->is_broken = true;
    LOG(ERROR, "journal_broken", "reason=%s", log_quote(report->text));
    host_post(self->host, "supervisor",
        &(struct message){ .tag = FATAL, .fatal = { .reason = view_of(report->text) } }, NULL);
}

void
journal_touch(struct journal *self)
{
    if (self->dirty_ms == 0)
        self->dirty_ms = clock_ms();
}

void
journal_commit_soon(struct journal *self)
{
    self->awaits_commit = true;
    journal_touch(self);
}

void
journal_repair_primary(struct journal *self, const char *path)
{
    host_post(self->host, "router",
        &(struct message){ .tag = REPAIR_FILE, .repair_file.path = view_of(path) }, NULL);
}

void
journal_answer(struct journal *self, uint64_t request, enum outcome outcome,
    const struct report *report)
{
    if (self->node.standby) {
        standby_end_row(self, request, outcome, report);
        return;
    }
    host_post(self->host, "router",
        &(struct message){
            .tag = COMMITTED,
            .committed = { .request = request,
                .outcome = outcome,
                .cause = report->cause,
                .reason = view_of(report->text),
                .is_final = true },
        },
        NULL);
}

uint64_t
journal_done_seq(const struct journal *self)
{
    return self->ops ? self->ops->seq - 1 : self->next_seq - 1;
}

static uint64_t
earlier(uint64_t one, uint64_t other)
{
    return one < other ? one : other;
}

/* A standby changes no row by its own decision. Returns the next due time. */
static uint64_t
own_work(struct journal *self)
{
    uint64_t due = earlier(waits_answer(self), limits_answer(self));

    due = earlier(due, offload_work(self));
    due = earlier(due, migrate_work(self));
    due = earlier(due, settle_work(self));
    return earlier(due, scans_work(self));
}

static void
journal_after_batch(void *arg)
{
    struct journal *self = arg;
    uint64_t due, dirty_ms;

    if (self->node.standby)
        standby_start_rows(self);
    primary_work(self);
    group_commit(self);
    ask_rename(self);
    primary_work(self);
    locates_answer(self);
    due = node_work(self);
    due = earlier(due, assessments_answer(self));
    if (!self->node.standby)
        due = earlier(due, own_work(self));
    feeds_work(self);
    checkpoint_consider(self);
    due = earlier(due, group_due_ms(self));
    dirty_ms = self->dirty_ms; /* a job may ask for a checkpoint */
    if (primary_resume(self) || self->rename_asks || self->dirty_ms != dirty_ms)
        due = 0;
    if (due != UINT64_MAX)
        host_wake_at(self->host, due);
}

/* ---- the actor -------------------------------------------------------------------- */

static void
free_ops(struct op **list)
{
    struct op *op, *next;

    DL_FOREACH_SAFE(*list, op, next)
    {
        DL_DELETE(*list, op);
        op_free(&op);
    }
}

static void
journal_close(void *arg)
{
    struct journal *self = arg;
    struct op *op, *next_op;
    struct report report;

    node_close(self);
    primary_close(self);
    locates_free(self);
    free_ops(&self->examined);
    HASH_ITER(hh, self->ops, op, next_op)
    {
        HASH_DEL(self->ops, op);
        op_free(&op);
    }
    free_ops(&self->aborted);
    free_ops(&self->deferred);
    free_ops(&self->offload.later);
    op_free(&self->renaming);
    waits_free(self);
    for (unsigned b = 0; b < self->backup_count; b++)
        feed_fini(&self->feeds[b]);
    while (self->stages) {
        struct stage_left *left = self->stages;

        self->stages = left->next;
        free(left);
    }
    recovery_close(self);
    offload_free(self);
    migrate_close(self);
    limits_close(self);
    remedies_close(self);
    folders_close(self);
    assessments_free(self);
    maps_free(self);
    if (self->wal && !self->is_broken)
        wal_commit(self->wal, &report);
    wal_close(&self->wal);
    if (self->directory_fd >= 0)
        disk->close(self->directory_fd);
}

static enum outcome
journal_open(void *arg, struct host *host, const void *args, struct report *report)
{
    const struct journal_args *a = args;
    struct journal *self = arg;

    self->host = host;
    self->conf = a->conf;
    self->marker = a->marker;
    self->health.primary_directory = a->primary_directory;
    self->primary.kind = a->primary_kind;
    self->primary.args = a->primary;
    self->catalog = a->catalog;
    /* With skips_syncs, a power cut may shorten the journal. */
    self->rollback.is_on = a->marker && a->marker->id[0] && !a->primary.skips_syncs;
    self->backup_count = a->backup_count;
    memcpy(self->backups, a->backups, sizeof self->backups);
    self->reload = (struct reload){ .describe = a->describe, .context = a->context };
    if (primary_open(self, report) != DONE)
        return REFUSED;
    host_wake_at(host, 0); /* for the steps of the recovery */
    if (recovery_open(self, a, report) == DONE)
        return DONE;
    journal_close(self);
    return REFUSED;
}

static const struct handler handlers[] = {
    { COMMIT, on_commit },
    { STAGE, on_stage },
    { DATA, on_stage_data },
    { UNSTAGE, on_unstage },
    { READ_RESPONSE, on_fetched },
    { INSPECTED, on_inspected },
    { PROGRESS, on_progress },
    { FOLLOW, on_follow },
    { RESEND, on_resend },
    { AWAIT, on_await },
    { CANCEL, on_give_up },
    { FINISH, on_finish },
    { RECONFIGURE, on_reconfigure },
    { RECONFIGURED, on_reconfigured },
    { RETRY_PATHS, on_retry_paths },
    { PRUNE_FILES, on_prune_files },
    { WORKER_CONNECTED, on_worker_connected },
    { ARRANGE, on_migrate },
    { STATUS_REQUEST, on_status_request },
    { ASSESS, on_assess },
    { ETCD_STATE, on_etcd_state },
    { MEASURE, on_gather },
    { ROUTE, on_route },
    { LOCATE, on_locate },
    { RECALL, on_recall },
    { BAD_COPY, on_bad_copy },
    { LIMIT, on_set_limit },
    { FOLDER, on_folder_news },
    { FINDINGS, on_list_findings },
    { VERIFY, on_verify_places },
    { SCANNED, on_scanned },
    { MEMBERS, on_members },
    { ASSIGN, on_leader_message },
    { FEED, on_leader_message },
    { SHARED, on_leader_message },
    { OFFER, on_leader_message },
    { OFFERED, on_leader_message },
    { PIECE, on_leader_message },
    { TASK, on_leader_message },
    { SCAN, on_leader_message },
};

const struct actor_kind journal_actor = {
    .name = "journal",
    .size = sizeof(struct journal),
    .open = journal_open,
    .close = journal_close,
    .after_batch = journal_after_batch,
    HANDLERS(handlers),
};

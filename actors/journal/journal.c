/*
 * journal - the actor: its messages, and the order of the work after each batch of messages.
 *
 * Handlers only queue changes. journal_after_batch() logs them, makes their records durable
 * together, and applies the changes to the primary. Then the next rows go to the backups.
 */

#include "actors/journal/journal.h"

#include "actors/journal/alarm/alarm.h"
#include "actors/journal/changes/changes.h"
#include "actors/journal/checkpoint.h"
#include "actors/journal/cluster/node.h"
#include "actors/journal/feed/feed.h"
#include "actors/journal/feed/polls.h"
#include "actors/journal/feed/regions.h"
#include "actors/journal/feed/retained.h"
#include "actors/journal/feed/waits.h"
#include "actors/journal/health/health.h"
#include "actors/journal/primary/primary.h"
#include "actors/journal/promotion.h"
#include "actors/journal/redirect/redirect.h"
#include "actors/journal/reload.h"
#include "actors/journal/replay/replay.h"
#include "actors/journal/rows/ages.h"
#include "actors/journal/rows/findings.h"
#include "actors/journal/rows/rows.h"
#include "actors/journal/scans/scans.h"
#include "actors/journal/sessions.h"
#include "base/disk.h"

#include <string.h>

static uint64_t
earlier(uint64_t one, uint64_t other)
{
    return one < other ? one : other;
}

/* Do the work that a standby leaves to its leader. Return the next due time. */
static uint64_t
own_work(struct journal *self)
{
    uint64_t due = earlier(waits_answer(self), limits_answer(self));

    due = earlier(due, space_work(self));
    due = earlier(due, stagings_work(self));
    due = earlier(due, ages_work(self));
    due = earlier(due, retained_work(self));
    due = earlier(due, config_apply_work(self));
    due = earlier(due, inspection_work(self));
    due = earlier(due, polls_answer(self));
    due = earlier(due, folder_refills_work(self));
    due = earlier(due, folder_alarms_work(self));
    due = earlier(due, primary_watch_lifecycle(self));
    return earlier(due, scans_work(self));
}

/* Give each part its turn, after a batch of messages. */
static void
journal_after_batch(void *arg)
{
    struct journal *self = arg;
    uint64_t due, dirty_ms;

    journal_begin_turn(self);
    if (self->standby)
        standby_start_rows(self);
    primary_work(self);
    group_commit(self);
    changes_flush_for_rename(self);
    primary_work(self);
    locates_answer(self);
    due = assemblies_work(self);
    due = earlier(due, node_work(self));
    due = earlier(due, assessments_answer(self));
    due = earlier(due, folders_answer(self));
    if (!self->standby)
        due = earlier(due, own_work(self));
    due = earlier(due, offload_work(self));
    feeds_work(self, changes_lack_space(self), folders_lag_ns(self), folders_first_copy_ns(self));
    checkpoint_consider(self);
    due = earlier(due, group_due_ms(self));
    dirty_ms = self->dirty_ms; /* a job may ask for a checkpoint */
    if (primary_resume(self) || changes_rename_is_due(self) || self->dirty_ms != dirty_ms)
        due = 0;
    if (due != UINT64_MAX)
        host_wake_at(self->host, due);
    journal_end_turn(self);
}

/* ---- messages for more than one part --------------------------------------------------------- */

static void
on_commit(void *arg, struct envelope *envelope)
{
    struct op *op = op_of_commit(&envelope_message(envelope)->commit, envelope_body(envelope));

    reload_translate(arg, op);
    changes_submit(arg, op);
}

static bool
extend_waits(void *journal, const struct catalog_row *renewed)
{
    waits_extend(journal, renewed->path);
    return true;
}

/* Complete the rows, and wake the parts that have waited for these rows. */
static void
on_inspected(void *arg, struct envelope *envelope)
{
    struct journal *self = arg;
    const uint64_t position = catalog_head(self->catalog);

    inspection_take_answer(self, &envelope_message(envelope)->inspected,
        body_view(envelope_body(envelope)));
    catalog_rows_after(self->catalog, position, extend_waits, self);
    for (unsigned b = 0; b < self->backup_count; b++)
        waits_review(self, b);
    offload_soon(self);
}

static void
on_read_response(void *self, struct envelope *envelope)
{
    if (!regions_take_key_list(self, envelope))
        on_fetched(self, envelope);
}

static void
on_scanned(void *arg, struct envelope *envelope)
{
    struct journal *self = arg;

    if (self->standby) /* the leader has ordered the scan */
        standby_post(self, *envelope_message(envelope), envelope_body(envelope));
    scans_take_report(self, &envelope_message(envelope)->scanned,
        body_view(envelope_body(envelope)));
}

/* ---- the actor -------------------------------------------------------------------- */

static void
journal_close(void *arg)
{
    struct journal *self = arg;
    struct report report;

    /* The jobs of these parts use the other parts until the jobs are cancelled. */
    node_close(self);
    stagings_cancel(self);
    assemblies_cancel(self);
    retained_cancel(self);
    primary_close(self);

    replay_close(self);
    checkpoint_close(self);
    reload_close(self);
    journal_health_close(self);
    scans_close(self);
    changes_close(self);
    config_apply_close(self);
    redirects_close(self);
    retained_close(self);
    feeds_close(self);
    inspection_close(self);
    findings_close(self);
    ages_close(self);
    bytes_free(&self->privacy_marks);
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
    self->primary_kind = a->primary_kind;
    self->primary_args = a->primary;
    self->catalog = a->catalog;
    self->backup_count = a->backup_count;
    memcpy(self->backups, a->backups, sizeof self->backups);
    if (primary_open(self, report) != DONE)
        return REFUSED;
    ages_open(self);
    findings_open(self);
    inspection_open(self);
    feeds_open(self);
    retained_open(self);
    redirects_open(self);
    changes_open(self);
    scans_open(self);
    self->primary_directory = a->primary_directory;
    journal_health_open(self);
    reload_open(self, a->describe, a->context);
    checkpoint_open(self);
    folders_follow_conf(self);
    if (a->is_restart)
        folders_resume(self);
    host_wake_at(host, 0); /* for the steps of the replay */
    if (replay_open(self, a, report) == DONE)
        return DONE;
    journal_close(self);
    return REFUSED;
}

static const struct handler handlers[] = {
    { COMMIT, on_commit },
    { STAGE, on_stage },
    { DATA, on_stage_data },
    { UNSTAGE, on_unstage },
    { READ_RESPONSE, on_read_response },
    { INSPECTED, on_inspected },
    { PROGRESS, on_progress },
    { FOLLOW, on_follow },
    { STORED_FOLDERS, on_stored_folders },
    { RESEND, on_resend },
    { AWAIT, on_await },
    { CHANGES, on_poll },
    { QUESTION, on_question },
    { CANCEL, on_cancel_wait },
    { FINISH, on_finish },
    { RECONFIGURE, on_reconfigure },
    { RECONFIGURED, on_reconfigured },
    { RETRY_PATHS, on_retry_paths },
    { PRUNE_FILES, on_prune_files },
    { RESCUED, on_file_rescued },
    { PRUNE_VERSIONS, on_prune_history },
    { WORKER_CONNECTED, on_worker_connected },
    { CONFIG_APPLY, on_config_apply_request },
    { AGED, on_aged_request },
    { STATUS_REQUEST, on_status_request },
    { ASSESS, on_assess },
    { ETCD_STATE, on_etcd_state },
    { SERVICE_STATE, on_service_state },
    { MEASURE, on_measure_journal },
    { LIST_PAST, on_past_listing },
    { PAGE_RESPONSE, on_refill_page },
    { READ_PAST, on_past_read },
    { SET_ASIDE, on_aside_request },
    { ROUTE, on_route },
    { LOCATE, on_locate },
    { RECALL, on_recall_request },
    { BAD_COPY, on_bad_copy },
    { LIMIT, on_set_limit },
    { FOLDERS, on_folders_request },
    { FOLDER_REPORT, on_folder_report },
    { ASK_PLACEHOLDER, on_ask_placeholder },
    { PROGRAM_REFUSED, on_program_refused },
    { SNAPSHOT_REPORT, on_snapshot_report },
    { LIST_CATALOG, on_list_rows },
    { FINDINGS, on_list_findings },
    { VERIFY, on_verify_places },
    { SCANNED, on_scanned },
    { DRILL, on_drill_passing },
    { PROMOTE, on_promote },
    { CATCH_UP, on_catch_up },
    { MEMBERS, on_members },
    { NODE_REPORT, on_node_report },
    { SHARE_KEYS, on_share_keys },
    { ASSIGN, on_leader_message },
    { FEED, on_leader_message },
    { SHARED, on_leader_message },
    { OFFER, on_leader_message },
    { OFFERED, on_leader_message },
    { COPY_STAGE, on_leader_message },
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

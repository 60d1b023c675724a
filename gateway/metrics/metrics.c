/*
 * metrics - GET /metrics, for Prometheus: the state of the backups, and of the gateway.
 *
 * While the server does not answer, its metrics are left out, and openviking_service_readiness is
 * 0.
 */

#include "gateway/metrics/metrics.h"
#include "base/health/assess.h"
#include "client/backups/lag.h"
#include "client/backups/numbers.h"
#include "gateway/core/context.h"
#include "gateway/metrics/exposition.h"
#include "gateway/metrics/process.h"
#include "gateway/metrics/s3_requests.h"
#include "gateway/metrics/traffic.h"
#include "gateway/monitor/monitor.h"
#include "gateway/monitor/verdict.h"
#include "gateway/request/answer.h"

#include <math.h>
#include <stdio.h>
#include <string.h>

#define OF(member) offsetof(struct knarr_backup_status, member)

/* A metric of each backup, from a number in struct knarr_backup_status. */
struct backup_metric {
    const char *name, *type;
    size_t at;
    double unit;
    const char *label; /* "backup", or OpenViking's "queue" */
    const char *help;
};

/* Those that client/backups/numbers.h does not list: the durations, and OpenViking's names. */
static const struct backup_metric further_metrics[] = {
    { "knarr_backup_lag_seconds", "gauge", OF(lag_ms), 1e-3, "backup",
        "Age of the oldest change that the backup lacks; 0: none." },
    { "knarr_backup_recovery_point_age_seconds", "gauge", OF(recovery_point_ms), 1e-3, "backup",
        "Age of the last state for which the backup has every file; +Inf: no such state." },
    { "openviking_queue_pending", "gauge", OF(pending), 1, "queue",
        "Changes that a backup lacks." },
    { "openviking_queue_processed_total", "counter", OF(applied), 1, "queue",
        "Changes that a backup has." },
    { "openviking_queue_errors_total", "counter", OF(failures), 1, "queue",
        "Attempts that have failed." },
};

static const struct {
    const char *result;
    size_t at;
} reads[] = {
    { "hit", OF(read_hits) },
    { "miss", OF(read_misses) },
    { "failure", OF(read_failures) },
    { "stale", OF(read_stale) },
    { "rested", OF(read_rested) },
};

/* Metrics from the counters of the server.  The samples of a histogram are in adjacent rows. */
static const struct {
    const char *counter, *name, *suffix, *type;
    double unit;
    const char *label; /* for the counter's subject, or NULL */
    const char *help;  /* NULL: the row continues the previous metric */
} counted[] = {
    { "requests", "knarr_requests_total", "", "counter", 1, "operation",
        "Answered requests of all clients." },
    { "quorum_missed", "knarr_quorum_missed_total", "", "counter", 1, NULL,
        "Changes that too few backups have acknowledged in time." },
    { "clients", "knarr_clients", "", "gauge", 1, NULL, "Sessions of clients." },
    { "sent_bytes", "knarr_backup_sent_bytes_total", "", "counter", 1, "backup",
        "Bytes of the changes that the backup has." },
    { "rate_limit", "knarr_backup_rate_limit_bytes", "", "gauge", 1, "backup",
        "Bytes a second that the backup may get now; 0: no limit." },
    { "uploads", "knarr_uploads_inflight", "", "gauge", 1, NULL,
        "Writes whose content is still arriving at the server." },
    { "configured_ns", "knarr_config_reload_success_timestamp_seconds", "", "gauge", 1e-9, NULL,
        "When the server read the configuration in use, since the epoch." },
    { "replay_ns", "knarr_replay_seconds", "", "gauge", 1e-9, NULL,
        "Time that the journal needed for its last start." },
    { "answers_within", "knarr_request_seconds", "_bucket", "histogram", 1, "operation",
        "From the arrival of a request at the server to its answer." },
    { "answer_ns", "knarr_request_seconds", "_sum", "histogram", 1e-9, "operation", NULL },
    { "answers", "knarr_request_seconds", "_count", "histogram", 1, "operation", NULL },
    { "journal_syncs_within", "knarr_journal_fsync_seconds", "_bucket", "histogram", 1, NULL,
        "Time to write and sync a group of changes." },
    { "journal_sync_ns", "knarr_journal_fsync_seconds", "_sum", "histogram", 1e-9, NULL, NULL },
    { "journal_syncs", "knarr_journal_fsync_seconds", "_count", "histogram", 1, NULL, NULL },
    { "checkpoints_within", "knarr_checkpoint_seconds", "_bucket", "histogram", 1, NULL,
        "Duration of a checkpoint." },
    { "checkpoint_ns", "knarr_checkpoint_seconds", "_sum", "histogram", 1e-9, NULL, NULL },
    { "checkpoints", "knarr_checkpoint_seconds", "_count", "histogram", 1, NULL, NULL },
    { "journal_bytes", "knarr_journal_bytes", "", "gauge", 1, NULL,
        "Size of the journal's files." },
    { "retained_bytes", "knarr_retained_bytes", "", "gauge", 1, NULL,
        "Size of the versions that only the primary keeps." },
    { "journal_seq", "knarr_journal_seq", "", "gauge", 1, NULL, "Number of the newest change." },
};

static double
number_at(const struct knarr_backup_status *status, size_t at)
{
    const uint64_t number = status_number_at(status, at);

    return number == UINT64_MAX ? INFINITY : (double) number;
}

static void
print_for_each_backup(struct bytes *out, const struct monitor_view *view,
    struct backup_metric metric)
{
    exposition_metric(out, metric.name, metric.type, metric.help);
    for (size_t b = 0; b < view->count; b++)
        exposition_sample(out, metric.name,
            number_at(&view->backups[b]->status, metric.at) * metric.unit, metric.label,
            view->backups[b]->status.backup, NULL);
}

static void
print_numbers(struct bytes *out, const struct monitor_view *view)
{
    for (const struct status_number *number = status_numbers; number->key; number++) {
        const char *type = number->type == NUMBER_COUNTER ? "counter" : "gauge";

        if (number->metric)
            print_for_each_backup(out, view,
                (struct backup_metric){ number->metric, type, number->offset, 1, "backup",
                    number->help });
    }
    for (size_t m = 0; m < sizeof further_metrics / sizeof *further_metrics; m++)
        print_for_each_backup(out, view, further_metrics[m]);
}

static void
print_counters(struct bytes *out, const struct counters *counters)
{
    char name[64];

    for (size_t n = 0; n < sizeof counted / sizeof *counted; n++) {
        const char *outcome = strcmp(counted[n].suffix, "_bucket") == 0 ? "le" : "outcome";

        if (counted[n].help)
            exposition_metric(out, counted[n].name, counted[n].type, counted[n].help);
        snprintf(name, sizeof name, "%s%s", counted[n].name, counted[n].suffix);
        for (size_t i = 0; i < counters->count; i++) {
            const struct knarr_counter *counter = &counters->at[i];
            const double value = (double) counter->value * counted[n].unit;
            const char *second = *counter->label ? outcome : NULL; /* a NULL ends the labels */

            if (strcmp(counter->name, counted[n].counter) != 0)
                continue;
            if (counted[n].label)
                exposition_sample(out, name, value, counted[n].label, counter->subject, second,
                    counter->label, NULL);
            else
                exposition_sample(out, name, value, second, counter->label, NULL);
        }
    }
}

static void
print_states(struct bytes *out, const struct monitor_view *view)
{
    static const char name[] = "knarr_backup_state";

    exposition_metric(out, name, "gauge", "1 for the present state of the backup.");
    for (size_t b = 0; b < view->count; b++)
        for (enum backup_state s = 0; s < BACKUP_STATES; s++) {
            const struct knarr_backup_status *status = &view->backups[b]->status;

            exposition_sample(out, name, strcmp(status->state, backup_state_name(s)) == 0, "backup",
                status->backup, "kind", status->kind, "state", backup_state_name(s), NULL);
        }
}

/* Print the problems or the notes.  A sentence has changing numbers, and so is no label. */
static void
print_items(struct bytes *out, const struct health *health, bool of_problems)
{
    const char *name = of_problems ? "knarr_problem" : "knarr_note";

    exposition_metric(out, name, "gauge",
        of_problems ? "1 for each problem that knarr status prints."
                    : "1 for each note that knarr status prints.");
    for (size_t i = 0; i < health->count; i++) {
        const struct health_item *item = &health->items[i];

        if (item->is_problem == of_problems)
            exposition_sample(out, name, 1, "code", item->code, "subject", item->subject, "remedy",
                item->remedy, NULL);
    }
}

static void
print_health(struct bytes *out, const struct health *health)
{
    exposition_metric(out, "knarr_ok", "gauge", "1: knarr status --check says OK.");
    exposition_sample(out, "knarr_ok", health_is_ok(health), NULL);
    print_items(out, health, true);
    print_items(out, health, false);
}

static void
print_findings(struct bytes *out, const struct monitor_view *view)
{
    static const char *const metrics[][2] = {
        { "knarr_storage_healthy", "0 if the primary or this backup has a problem." },
        { "knarr_storage_findings", "Missing, damaged or unknown files: knarr verify lists them." },
        { "knarr_storage_scan_timestamp_seconds",
            "End of the last full scan, since the epoch; 0: none." },
    };
    const uint64_t primary[] = { health_is_ok_for(&view->health, "primary"),
        view->primary_status.faults, view->primary_status.scanned_s };

    for (size_t m = 0; m < sizeof metrics / sizeof *metrics; m++) {
        exposition_metric(out, metrics[m][0], "gauge", metrics[m][1]);
        exposition_sample(out, metrics[m][0], (double) primary[m], "storage", "primary", NULL);
        for (size_t b = 0; b < view->count; b++) {
            const struct knarr_backup_status *status = &view->backups[b]->status;
            const uint64_t backup[] = { health_is_ok_for(&view->health, status->backup),
                status->faults, status->scanned_s };

            exposition_sample(out, metrics[m][0], (double) backup[m], "storage", status->backup,
                NULL);
        }
    }
}

static void
print_reads(struct bytes *out, const struct monitor_view *view)
{
    static const char by_backup[] = "knarr_backup_reads_total", by_source[] = "knarr_reads_total";
    const struct knarr_primary_status *primary_status = &view->primary_status;

    exposition_metric(out, by_backup, "counter", "Reads that the backup was asked for.");
    for (size_t b = 0; b < view->count; b++)
        for (size_t r = 0; r < sizeof reads / sizeof *reads; r++)
            exposition_sample(out, by_backup, number_at(&view->backups[b]->status, reads[r].at),
                "backup", view->backups[b]->status.backup, "result", reads[r].result, NULL);
    exposition_metric(out, by_source, "counter", "Reads, by the kind of storage that answered.");
    exposition_sample(out, by_source, (double) primary_status->cache, "source", "cache", NULL);
    exposition_sample(out, by_source, (double) primary_status->backup, "source", "backup", NULL);
    exposition_sample(out, by_source, (double) primary_status->primary, "source", "primary", NULL);
    exposition_sample(out, by_source, (double) primary_status->redirect, "source", "redirect",
        NULL);
    exposition_sample(out, by_source, (double) primary_status->misses, "source", "none", NULL);
}

static void
print_regions(struct bytes *out, const struct monitor_view *view)
{
    static const char answers[] = "knarr_region_reads_total", served[] = "knarr_region_bucket";

    exposition_metric(out, answers, "counter", "S3 reads at a region, by who has answered them.");
    for (size_t b = 0; b < view->count; b++) {
        const struct knarr_backup_status *status = &view->backups[b]->status;

        if (!*status->served)
            continue;
        exposition_sample(out, answers, (double) status->local_reads, "backup", status->backup,
            "result", "local", NULL);
        exposition_sample(out, answers, (double) status->passed_reads, "backup", status->backup,
            "result", "passed", NULL);
    }
    exposition_metric(out, served, "gauge", "1 for each bucket that a region serves.");
    for (size_t b = 0; b < view->count; b++) {
        char **buckets = lag_served(&view->backups[b]->status);

        for (char **name = buckets; *name; name++)
            exposition_sample(out, served, 1, "backup", view->backups[b]->status.backup, "bucket",
                *name, NULL);
        free(buckets);
    }
}

static void
print_space(struct bytes *out, const char *name, const char *place, const struct space *space,
    double bytes)
{
    if (space->total_bytes > 0)
        exposition_sample(out, name, bytes, "storage", place, NULL);
}

static void
print_spaces(struct bytes *out, const struct monitor_view *view)
{
    static const char left[] = "knarr_storage_free_bytes", size[] = "knarr_storage_size_bytes";

    exposition_metric(out, left, "gauge", "Space that is left on a local disk.");
    print_space(out, left, "primary", view->primary, (double) view->primary->free_bytes);
    for (size_t b = 0; b < view->count; b++)
        print_space(out, left, view->backups[b]->status.backup, view->backups[b]->space,
            (double) view->backups[b]->space->free_bytes);
    exposition_metric(out, size, "gauge", "Size of the file system of a local directory.");
    print_space(out, size, "primary", view->primary, (double) view->primary->total_bytes);
    for (size_t b = 0; b < view->count; b++)
        print_space(out, size, view->backups[b]->status.backup, view->backups[b]->space,
            (double) view->backups[b]->space->total_bytes);
}

static void
print_gateway(struct bytes *out, bool is_up)
{
    static const char build[] = "knarr_build_info", ready[] = "openviking_service_readiness",
                      storage[] = "openviking_storage_readiness";

    exposition_metric(out, build, "gauge", "1, with the version of the gateway.");
    exposition_sample(out, build, 1, "version", KNARR_VERSION, NULL);
    exposition_metric(out, ready, "gauge", "1: the server answers.");
    exposition_sample(out, ready, is_up, NULL);
    exposition_metric(out, storage, "gauge", "1: the server answers.");
    exposition_sample(out, storage, is_up, "probe", "agfs", NULL);
    traffic_print(out);
    s3_requests_print(out);
    process_print(out);
}

void
metrics(struct request *request)
{
    const struct monitor_view *view = monitor_lock(request->gateway->monitor);
    struct bytes out = { NULL, 0, 0 };
    const bool is_up = view->is_up;

    if (is_up) {
        [[gnu::cleanup(health_fini)]] struct health verdict = verdict_for(request, view);

        print_states(&out, view);
        print_health(&out, &verdict);
        print_findings(&out, view);
        print_numbers(&out, view);
        print_reads(&out, view);
        print_regions(&out, view);
        print_counters(&out, &view->counters);
        print_spaces(&out, view);
    }
    monitor_unlock(request->gateway->monitor);
    print_gateway(&out, is_up);
    answer_bytes(request, 200, "text/plain; version=0.0.4; charset=utf-8", &out);
}

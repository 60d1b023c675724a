/*
 * buckets - finds a bucket that a standby could not use after a failover.
 *
 * Each node reaches a bucket with its own endpoint and keys, but only the leader uses them. So a
 * standby reads each bucket's marker now and then, and reports the failures.
 *
 * A bucket that is down for everybody is no fault of a standby. The leader's backup cannot tell,
 * because it may be idle or paused. So while a report stands, the leader reads that marker, too. It
 * blames the standby only if it still succeeds a while after the report, and has not failed lately
 * itself: after an outage, the standby may need some time to notice the end.
 */
#include "actors/journal/cluster/node_internal.h"

#include "backends/place/marker.h"
#include "base/clock.h"
#include "base/memory.h"

#include <stdlib.h>
#include <string.h>

extern const struct backend_kind backend_s3;

enum {
    PROBE_MS = 15000,  /* between two reads of a standby that has no failure */
    DOUBT_MS = 1000,   /* between all other reads */
    ANSWER_MS = 10000, /* the backend itself would try for minutes */
    CONFIRM_MS = 4000,
    OUTAGE_MS = 30000,
};

struct probe {
    struct fibers job;
    bool is_reading;
    uint64_t due_ms;       /* of the next read, or of the answer */
    uint64_t good_ms;      /* the start of the last read that has succeeded */
    uint64_t failed_ms;    /* the end of the last read that has failed; or 0 */
    struct report failure; /* the first in a row; or "" */
};

struct bucket_probes {
    uint64_t epoch; /* of the configuration, whose backups have the same order */
    struct probe at[BACKUPS_MAX];
};

/* ---- reading a marker ---------------------------------------------------------------------- */

static enum outcome
read_marker(struct journal *self, struct fiber *fiber, const struct conf_backend *backup,
    struct marker *marker, struct report *report)
{
    const struct backend_args args = { .name = backup->name,
        .place = backup->place,
        .pool = host_pool(self->host),
        .is_reader = true,
        .bucket = backup->bucket };
    char text[MARKER_TEXT_BYTES];
    struct reading reading = { .path = PLACE_MARKER, .into = text, .length = sizeof text };
    struct blocking place = { &backend_s3, NULL, fiber };
    enum outcome outcome = place.kind->open(&place.backend, &args, report);

    if (outcome == DONE)
        outcome = blocking_read(place, &reading, report);
    place.kind->close(&place.backend);
    marker_parse(marker, (struct view){ text, outcome == DONE ? reading.got : 0 });
    if (outcome == DONE)
        return marker_check_format(marker, backup->place, report);
    return report->cause == CAUSE_NOT_FOUND ? DONE : outcome;
}

/* A wrong endpoint may answer, too. So compare the marker with the one that the leader knows. */
static enum outcome
check_bucket(struct journal *self, struct fiber *fiber, const struct conf_backend *backup,
    struct report *report)
{
    struct catalog_backup row;
    struct marker marker;

    if (read_marker(self, fiber, backup, &marker, report) != DONE)
        return RETRY;
    if (!catalog_backup_find(self->catalog, backup->name, &row) || !row.place_id[0] ||
        strcmp(row.place_id, marker.id) == 0)
        return DONE;
    return report_set(report, REFUSED, CAUSE_CONFIG,
        "%.300s does not have this backup's .knarr-place file", backup->place);
}

static enum outcome
run_probe(struct fiber *fiber, void *journal, void *arg, struct report *report)
{
    struct journal *self = journal;
    struct probe *probe = arg;
    struct conf *conf = conf_hold(self->conf); /* a reload may come meanwhile */
    const uint64_t began_ms = clock_ms();

    if (check_bucket(self, fiber, &conf->backups[probe - self->node->probes->at], report) == DONE) {
        probe->good_ms = began_ms;
        probe->failure.text[0] = '\0';
    } else {
        probe->failed_ms = clock_ms();
        probe->failure = probe->failure.text[0] ? probe->failure : *report;
    }
    probe->is_reading = false;
    probe->due_ms = clock_ms() + (self->leader || probe->failure.text[0] ? DOUBT_MS : PROBE_MS);
    conf_free(&conf);
    return DONE;
}

/* ---- the reports --------------------------------------------------------------------------- */

/* Return the probes; NULL until they follow the present configuration. */
static const struct bucket_probes *
current_probes(const struct journal *self)
{
    const struct bucket_probes *probes = self->node->probes;

    return probes && probes->epoch == self->epoch ? probes : NULL;
}

void
buckets_pack_failures(const struct journal *self, struct bytes *packed)
{
    const struct bucket_probes *probes = current_probes(self);

    for (size_t b = 0; probes && b < conf_all_backups(self->conf); b++)
        if (probes->at[b].failure.text[0])
            message_append(&(struct message){ .tag = BUCKET_FAILURE,
                               .bucket_failure = { view_of(self->conf->backups[b].name),
                                   view_of(probes->at[b].failure.text) } },
                packed);
}

static struct message_bucket_failure
failure_of(const struct node_report *report, const char *backup)
{
    struct view rest = bytes_view(&report->buckets);

    for (struct message m; message_next(&rest, &m) && m.tag == BUCKET_FAILURE;)
        if (view_is(m.bucket_failure.name, backup))
            return m.bucket_failure;
    return (struct message_bucket_failure){ .name.length = 0 };
}

static bool
has_worked_since(const struct probe *probe, uint64_t reported_ms)
{
    return probe->good_ms >= reported_ms + CONFIRM_MS &&
        (probe->failed_ms == 0 || probe->good_ms >= probe->failed_ms + OUTAGE_MS);
}

struct message_bucket_failure
buckets_find_failure(const struct journal *self, const struct node_report *report)
{
    const struct bucket_probes *probes = current_probes(self);
    struct message_bucket_failure found = { .name.length = 0 };

    for (unsigned b = 0; probes && b < self->backup_count && found.name.length == 0; b++)
        if (has_worked_since(&probes->at[b], report->buckets_ms))
            found = failure_of(report, self->conf->backups[b].name);
    return found;
}

/* ---- each heartbeat ------------------------------------------------------------------------ */

static bool
needs_probe(const struct journal *self, const struct conf_backend *backup)
{
    bool is_doubted = false;

    for (unsigned node = 0; self->leader && node < self->conf->cluster.node_count; node++)
        is_doubted |= failure_of(node_current_report(self, node), backup->name).name.length > 0;
    return backup->bucket && (self->standby || is_doubted);
}

static void
probe_work(struct journal *self, struct probe *probe, const struct conf_backend *backup)
{
    fibers_resume(&probe->job);
    if (clock_ms() < probe->due_ms)
        return;
    if (probe->is_reading) {
        if (!probe->failure.text[0])
            report_set(&probe->failure, RETRY, CAUSE_TIMEOUT, "%.300s does not answer",
                backup->bucket->server);
        fibers_cancel(&probe->job);
    } else if (needs_probe(self, backup)) {
        probe->is_reading = true;
        probe->due_ms = clock_ms() + ANSWER_MS;
        fiber_start(&probe->job, run_probe, NULL, probe);
    }
}

void
buckets_close(struct journal *self)
{
    for (size_t b = 0; self->node->probes && b < BACKUPS_MAX; b++)
        fibers_cancel(&self->node->probes->at[b].job);
    free(self->node->probes);
    self->node->probes = NULL;
}

void
buckets_work(struct journal *self)
{
    struct node *node = self->node;

    if (!current_probes(self)) {
        buckets_close(self);
        node->probes = memory_new(sizeof *node->probes);
        node->probes->epoch = self->epoch;
        for (size_t b = 0; b < BACKUPS_MAX; b++)
            node->probes->at[b].job = (struct fibers){ .owner = self, .limit = 1 };
    }
    for (size_t b = 0; b < conf_all_backups(self->conf); b++)
        probe_work(self, &node->probes->at[b], &self->conf->backups[b]);
}

/*
 * status - the status for operators.
 */

#include "actors/journal/health/health_internal.h"

#include "actors/journal/changes/changes.h"
#include "actors/journal/feed/feed.h"
#include "actors/journal/feed/retained.h"
#include "actors/journal/feed/state.h"
#include "actors/journal/rows/findings.h"
#include "actors/journal/scans/scans.h"
#include "actors/policy/rules.h"
#include "base/health/remedy.h"
#include "base/memory.h"
#include "conf/changes.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

enum {
    PACKED_MAX = 512 << 10,
    TARGETS_MAX = 1000,
};

/* A sequence of packed messages. */
struct packing {
    struct journal *journal;
    char *at;
    size_t used, capacity;
    uint64_t count;
    struct view reads; /* the STATUS_REQUEST's body */
    char last[PATH_BYTES_MAX + 1];
};

static bool
pack(struct packing *p, const struct message *message)
{
    size_t length = message_pack(message, p->at + p->used, p->capacity - p->used);

    p->used += length;
    if (length > 0)
        p->count++;
    return length > 0;
}

static struct message_reads
reads_of(struct view reads, uint64_t serial)
{
    struct message message;

    while (message_next(&reads, &message))
        if (message.tag == READS && message.reads.backup == serial)
            return message.reads;
    return (struct message_reads){ 0 };
}

/* Append the VERSION_SUMs. The LAGs of all backups must fit one page, so long names stay out. */
static void
pack_largest(const struct version_usage *usage, struct bytes *packed)
{
    enum { NAMES_BYTES = 2048 };
    char uri[URI_BYTES_MAX + 1];

    for (size_t i = 0; i < LARGEST_PATHS && usage->largest[i].bytes > 0; i++) {
        const struct view name = view_of(path_to_uri_or_path(usage->largest[i].path, uri));

        if (packed->length + name.length <= NAMES_BYTES)
            message_append(&(struct message){ .tag = VERSION_SUM,
                               .version_sum = { name, usage->largest[i].bytes } },
                packed);
    }
}

static void
pack_lag(struct packing *p, unsigned b)
{
    struct journal *self = p->journal;
    const struct message_reads reads = reads_of(p->reads, self->conf->backups[b].serial);
    const struct backlog *backlog = feed_backlog(self, b);
    struct report reason;
    const enum backup_state state = status_state(self, b, backlog, &reason);
    char uri[URI_BYTES_MAX + 1] = "";
    struct message message = { .tag = LAG,
        .lag = { .backup = view_of(self->backups[b].name),
            .kind = view_of(
                self->conf->backups[b].is_standby ? "standby" : self->backups[b].kind->name),
            .state = view_of(backup_state_name(state)),
            .pending = backlog->rows,
            .pending_bytes = backlog->bytes,
            .lag_ms = status_lag_ms(self, b, backlog),
            .oldest_uri =
                view_of(backlog->oldest[0] ? path_to_uri_or_path(backlog->oldest, uri) : ""),
            .reason = view_of(reason.text),
            .quarantined = backlog->quarantined,
            .refused = backlog->refused,
            .read_hits = reads.hits,
            .read_misses = reads.misses,
            .read_failures = reads.failures,
            .read_stale = reads.stale,
            .read_rested = reads.skipped,
            .gap = view_of(away_gap(self, b)),
            .is_paused = limits_is_paused(self, b) } };
    struct bytes largest = { NULL, 0, 0 };
    char *served = list_text(self->conf->backups[b].served);

    message.lag.served = view_of(served);
    pack_largest(&feed_of(self, b)->versions, &largest);
    message.lag.largest = bytes_view(&largest);
    feed_add_counts(self, b, &message.lag);
    message.lag.scanned_s = scan_ended_s(self, 1 + b);
    message.lag.faults = findings_count_faults(self, 1 + b);
    pack(p, &message);
    bytes_free(&largest);
    free(served);
}

static void
pack_primary_status(struct packing *p)
{
    struct view reads = p->reads;
    struct message message;

    while (message_next(&reads, &message))
        if (message.tag == PRIMARY_STATUS) {
            message.primary_status.set_aside =
                catalog_finding_count(p->journal->catalog, 0, FINDING_ASIDE);
            message.primary_status.faults = findings_count_faults(p->journal, 0);
            message.primary_status.scanned_s = scan_ended_s(p->journal, 0);
            pack(p, &message);
        }
}

/* Return the rule that excludes a path from a backup, or "". */
static const char *
rule_of(const struct journal *self, unsigned b, const struct catalog_row *row)
{
    const char *rule = rules_exclusion(self->conf, b, row->path, row->size);

    if (row->kind == MKDIR || row->kind == REMOVE)
        return "";
    return rule ? rule
        : !self->backups[b].is_fresh && row->seq < feed_of(self, b)->record.older_seq
        ? "\"history\": false"
        : "";
}

/* Pack one path of one backup. False: the page is full. */
static bool
pack_target(struct packing *p, unsigned b, const struct catalog_row *row)
{
    struct journal *self = p->journal;
    const bool is_wrong =
        finding_is_wrong_copy(catalog_finding_at(self->catalog, self->ids[b], row->path));
    const bool lacks =
        is_wrong || (row->seq >= feed_of(self, b)->record.older_seq && feed_lacks(self, b, row));
    struct catalog_failed failed = { .reason = is_wrong ? "the copy is missing or wrong; see " CMD
                                                          "knarr verify" CMD_END
            : lacks ? feed_of(self, b)->down.text
                    : "" };
    char uri[URI_BYTES_MAX + 1] = "";
    struct report reason;

    if (lacks)
        catalog_failed_get(self->catalog, self->ids[b], row->path, &failed);
    report_set(&reason, RETRY, failed.cause, "%s", failed.reason);
    limits_withhold_prune(self, &reason);
    return pack(p,
        &(struct message){ .tag = TARGET,
            .target = { .uri = view_of(path_to_uri_or_path(row->path, uri)),
                .path = view_of(row->path),
                .latest_seq = row->seq,
                .op = view_of(lacks && row->seq == 0 ? "compare" : change_name(row->kind)),
                .size = row->size,
                .backup = view_of(self->backups[b].name),
                .acked_seq = lacks ? 0 : row->seq,
                .failures = failed.failures,
                .quarantined = failed.is_quarantined || failed.is_refused,
                .in_sync = !lacks,
                .reason = view_of(reason.text),
                .excluded = view_of(rule_of(self, b, row)) } });
}

/*
 * Return true if the status names the row for this backup. A removal appears while it is pending. As
 * in OpenViking, a directory appears only if a client's request has named that directory.
 */
static bool
is_listed(struct journal *self, unsigned b, const struct catalog_row *row)
{
    if (!self->backups[b].receives)
        return false;
    if (row->kind == REMOVE)
        return row->seq > 0 && feed_lacks(self, b, row);
    return row->kind != MKDIR || row->mtime_ns != 0;
}

/* Pack the state of one of the primary's paths on every backup. False: the page is full. */
static bool
pack_path(struct packing *p, const struct catalog_row *version)
{
    struct journal *self = p->journal;
    size_t used = p->used;
    uint64_t count = p->count;

    for (unsigned b = 0; b < self->backup_count; b++) {
        if (!is_listed(self, b, version) || pack_target(p, b, version))
            continue;
        p->used = used; /* all backups of a path, or none */
        p->count = count;
        return false;
    }
    return true;
}

/* A copy of a row, because other lookups run while the rows are used. */
struct version_row {
    struct version_row *prev, *next;
    struct catalog_row version;
    char path[];
};

struct version_rows {
    struct version_row *first;
    size_t count;
};

static void
keep_version(void *context, const struct catalog_row *version)
{
    struct version_rows *rows = context;
    size_t length = strlen(version->path);
    struct version_row *row = memory_new(sizeof *row + length + 1);

    memcpy(row->path, version->path, length);
    row->version = *version;
    row->version.path = row->path;
    DL_APPEND(rows->first, row);
    rows->count++;
}

/*
 * Pack the paths after `after`, in path order. True: there are more paths. Rows that are not listed
 * count against the limit, too, so that no page keeps the writes waiting.
 */
static bool
pack_paths(struct packing *p, const char *path, const char *after, size_t limit)
{
    struct version_rows rows = { NULL, 0 };
    bool fits = true;

    catalog_rows_with_tombstones(p->journal->catalog, path, after, limit, keep_version, &rows);
    while (rows.first) {
        struct version_row *row = rows.first;

        fits = fits && pack_path(p, &row->version);
        if (fits)
            snprintf(p->last, sizeof p->last, "%s", row->path);
        rows.first = row->next;
        free(row);
    }
    return !fits || rows.count == limit;
}

static bool
pack_targets(struct packing *p, const struct message_status_request *m)
{
    size_t limit = m->limit < TARGETS_MAX ? (size_t) m->limit : TARGETS_MAX;
    char *path = view_dup(m->path), *after = view_dup(m->after);
    bool has_more;

    has_more = limit > 0 && pack_paths(p, path, after, limit);
    free(path);
    free(after);
    return has_more && p->last[0];
}

static void
pack_counter(struct packing *p, const char *name, const char *subject, uint64_t value)
{
    pack(p,
        &(struct message){
            .tag = COUNTER,
            .counter = { view_of(name), view_of(subject), view_of(""), value },
        });
}

void
on_measure_journal(void *arg, struct envelope *envelope)
{
    struct journal *self = arg;
    struct packing p = { .journal = self, .at = memory_new(PACKED_MAX), .capacity = PACKED_MAX };
    struct bytes packed = { NULL, 0, 0 };
    struct message counter;
    struct body body;

    bytes_add(&packed, body_view(envelope_body(envelope)));
    durations_pack(changes_sync_times(self), "journal_sync", "", &packed);
    durations_pack(&self->health->checkpoint_times, "checkpoint", "", &packed);
    for (struct view rest = { packed.at, packed.length }; message_next(&rest, &counter);)
        pack(&p, &counter);
    bytes_free(&packed);
    pack_counter(&p, "replay_ns", "", self->health->replay_ns);
    pack_counter(&p, "files", "", catalog_totals(self->catalog).files);
    pack_counter(&p, "file_bytes", "", catalog_totals(self->catalog).bytes);
    pack_counter(&p, "retained_bytes", "", retained_bytes(self));
    pack_counter(&p, "journal_bytes", "", wal_disk_bytes(self->wal));
    pack_counter(&p, "journal_seq", "", self->next_seq - 1);
    for (unsigned b = 0; b < self->backup_count; b++) {
        pack_counter(&p, "sent_bytes", self->backups[b].name, feed_of(self, b)->counts.bytes);
        pack_counter(&p, "rate_limit", self->backups[b].name, feed_of(self, b)->rate);
    }
    body_copy(&body, (struct view){ p.at, p.used });
    free(p.at);
    host_post(self->host, "router",
        &(struct message){
            .tag = PAGE_RESPONSE,
            .page_response = { .request = envelope_message(envelope)->measure.id,
                .count = p.count },
        },
        &body);
}

void
on_status_request(void *arg, struct envelope *envelope)
{
    const struct message_status_request *m = &envelope_message(envelope)->status_request;
    struct journal *self = arg;
    struct packing p = { .journal = self,
        .at = memory_new(PACKED_MAX),
        .capacity = PACKED_MAX,
        .reads = body_view(envelope_body(envelope)) };
    bool has_more = false;
    struct body body;

    if (m->after.length == 0) {
        pack_primary_status(&p);
        for (unsigned b = 0; b < self->backup_count; b++)
            pack_lag(&p, b);
    }
    if (m->path.length > 0)
        has_more = pack_targets(&p, m);
    body_copy(&body, (struct view){ p.at, p.used });
    free(p.at);
    host_post(self->host, "router",
        &(struct message){
            .tag = PAGE_RESPONSE,
            .page_response = { .request = m->request,
                .count = p.count,
                .more = has_more,
                .next = view_of(has_more ? p.last : "") },
        },
        &body);
}

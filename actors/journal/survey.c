/*
 * survey - the status for operators.
 */

#include "actors/journal/journal_internal.h"

#include "actors/place/place.h"
#include "actors/policy/plan.h"
#include "base/clock.h"
#include "base/memory.h"
#include "base/names/uri.h"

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
    size_t used, room;
    uint64_t count;
    const char *backup; /* the backup for the TARGETs */
    struct view reads;  /* the SURVEY's body */
    char last[PATH_BYTES_MAX + 1];
};

static bool
pack(struct packing *p, const struct message *message)
{
    size_t length = message_pack(message, p->at + p->used, p->room - p->used);

    p->used += length;
    p->count += length > 0;
    return length > 0;
}

/* ---- retries ------------------------------------------------------------------- */

void
on_retry_paths(void *arg, struct envelope *envelope)
{
    const struct message_retry_paths *m = &envelope_message(envelope)->retry_paths;
    struct journal *self = arg;
    uint64_t revived = m->holder.length > 0 ? extras_prune(self, m->holder) : 0;
    char *path = view_dup(m->path);

    for (unsigned b = 0; b < self->backup_count && m->holder.length == 0; b++)
        revived += queue_retry(self->queues, b, path);
    free(path);
    host_post(self->host, "router",
        &(struct message){
            .tag = COMMITTED,
            .committed = { .request = m->request, .is_final = true, .acked = revived },
        },
        NULL);
}

void
on_returned(void *arg, struct envelope *envelope)
{
    const struct view name = envelope_message(envelope)->returned.backup;
    struct journal *self = arg;

    for (unsigned b = 0; b < self->backup_count; b++)
        if (view_is(name, self->backups[b].name))
            queue_retry(self->queues, b, "");
}

void
on_reached(void *arg, struct envelope *envelope)
{
    const struct message_reached *m = &envelope_message(envelope)->reached;
    struct journal *self = arg;
    const unsigned backup = journal_backup_of(self, m->store);

    if (backup == self->backup_count)
        return;
    silence_broken(self, backup);
    queue_reached(self->queues, backup, m->reason);
    if (m->reason.length == 0)
        rollback_check_backup(self, backup, m->seq);
}

/* ---- status ----------------------------------------------------------------------- */

static const char *
uri_or_path(const char *path, char uri[URI_BYTES_MAX + 1])
{
    return path_to_uri(view_of(path), uri) ? uri : path;
}

static struct message_reads
reads_of(struct view reads, const char *backup)
{
    struct message message;

    while (message_next(&reads, &message))
        if (message.tag == READS && view_is(message.reads.backup, backup))
            return message.reads;
    return (struct message_reads){ 0 };
}

/* A worker's memory is known only by the id of its place. */
static bool
is_in_memory(struct journal *self, unsigned b)
{
    struct catalog_backup row;

    return self->backups[b].is_fresh ||
        (catalog_backup_find(self->catalog, self->backups[b].name, &row) &&
            place_is_fleeting(row.place_id));
}

/* An empty queue does not prove that a backup has every file. */
static const char *
gap_of(struct journal *self, unsigned b, const struct queue_state *state)
{
    if (!self->backups[b].receives)
        return "receives no writes";
    if (is_in_memory(self, b))
        return "is only in memory";
    if (self->spared >> b & 1)
        return "is not compared until a start reaches the targets of all redirected files";
    if (state->is_comparing)
        return "is not filled yet";
    if (self->older[b].is_counting || self->older[b].files > 0)
        return "lacks older files (\"history\": false)";
    return "";
}

static void
pack_lag(struct packing *p, unsigned b)
{
    const struct message_reads reads = reads_of(p->reads, p->journal->backups[b].name);
    struct journal *self = p->journal;
    char uri[URI_BYTES_MAX + 1] = "";
    struct queue_state state;
    struct report limited, both;

    queue_state(self->queues, b, &state);
    if (gate_is_paused(self, b) && strcmp(state.state, "down") == 0) {
        report_set(&both, RETRY, CAUSE_NONE, "also paused (%s); %s", gate_reason(self, b, &limited),
            state.reason);
        state.reason = both.text;
    } else if (gate_is_paused(self, b)) {
        state.state = "paused";
        state.reason = gate_reason(self, b, &limited);
    } else if (state.pending > 0 && !*state.reason) {
        state.reason = gate_reason(self, b, &limited);
    }
    pack(p,
        &(struct message){
            .tag = LAG,
            .lag = {
                .backup = view_of(self->backups[b].name),
                .kind = view_of(self->backups[b].kind->name),
                .state = view_of(state.state),
                .pending = state.pending,
                .pending_bytes = state.pending_bytes,
                .lag_ms = state.lag_ms,
                .oldest_uri =
                    view_of(state.oldest_path ? uri_or_path(state.oldest_path, uri) : ""),
                .reason = view_of(state.reason),
                .quarantined = state.quarantined,
                .dead = state.dead,
                .applied = state.applied,
                .superseded = state.superseded,
                .failures = state.failures,
                .excluded = self->excluded[b],
                .probe_ms = state.probe_ms,
                .promised = state.promised + self->excluded[b],
                .read_hits = reads.hits,
                .read_misses = reads.misses,
                .read_failures = reads.failures,
                .read_stale = reads.stale,
                .read_rested = reads.rested,
                .older = state.older,
                .held = state.held,
                .set_aside = catalog_aside_count(self->catalog, self->ids[b]),
                .missing = state.missing,
                .left_out = self->older[b].files,
                .gap = view_of(gap_of(self, b, &state)),
            },
        });
}

static void
pack_tally(struct packing *p)
{
    struct view reads = p->reads;
    struct message message;

    while (message_next(&reads, &message))
        if (message.tag == TALLY) {
            message.tally.set_aside = catalog_aside_count(p->journal->catalog, 0);
            pack(p, &message);
        }
}

static const char *
kind_name(unsigned kind)
{
    switch (kind) {
    case SYNC_TREE: return "tree";
    case SYNC_PRUNE: return "prune";
    case SYNC_PATH: return "path";
    default: return change_name((enum change_kind) kind);
    }
}

/* Pack one path of one backup, with the excluding rule or "". false: no room. */
static bool
pack_target(struct packing *p, const char *backup, const struct target *t, bool is_in_sync,
    const char *rule)
{
    char uri[URI_BYTES_MAX + 1] = "";

    return pack(p,
        &(struct message){
            .tag = TARGET,
            .target = {
                .uri = view_of(uri_or_path(t->path, uri)),
                .path = view_of(t->path),
                .latest_seq = t->seq,
                .op = view_of(t->compares ? "compare" : kind_name(t->kind)),
                .size = t->size,
                .backup = view_of(backup),
                .acked_seq = is_in_sync ? t->seq : 0,
                .failures = t->failures,
                .quarantined = t->is_quarantined,
                .in_sync = is_in_sync,
                .reason = view_of(t->reason),
                .excluded = view_of(rule),
            },
        });
}

/* The rule that excludes a path from a backup, or "". */
static const char *
rule_of(const struct journal *self, unsigned backup, const struct catalog_row *version, bool lacks)
{
    const char *rule =
        version->kind == MKDIR ? NULL : plan_rule(self->conf, backup, version->path, version->size);

    if (!rule && !lacks && version->kind != MKDIR && older_has(self, backup, version))
        rule = "\"history\": false";
    return rule ? rule : "";
}

/* Like OpenViking, the status names a directory only if a client's request has named it. */
static bool
is_listed(const struct catalog_row *row)
{
    return row->kind != MKDIR || row->mtime_ns != 0;
}

/* Pack the state of one of the primary's paths on every backup. false: no room. */
static bool
pack_path(struct packing *p, const struct catalog_row *version)
{
    struct journal *self = p->journal;
    size_t used = p->used;
    uint64_t count = p->count;

    for (unsigned b = 0; b < self->backup_count; b++) {
        struct target lacking,
            is = {
                .path = version->path,
                .seq = version->seq,
                .kind = version->kind,
                .size = version->size,
                .reason = "",
            };
        struct staleness stale; /* the path may be pending as part of a parent directory */
        const bool lacks = queue_target(self->queues, b, version->path, &lacking);
        const bool is_in_sync = !lacks && !queue_is_pending(self->queues, b, version->path, &stale);

        /* A comparison may stand for the recorded change, unless a scan has made the row. */
        lacking.compares = is.compares = version->seq == 0 && !is_in_sync;
        if (!self->backups[b].receives ||
            pack_target(p, self->backups[b].name, lacks ? &lacking : &is, is_in_sync,
                rule_of(self, b, version, lacks)))
            continue;
        p->used = used; /* all backups of a path, or none */
        p->count = count;
        return false;
    }
    return true;
}

/* Rows are copied, because other lookups run while the rows are used. */
struct version_row {
    struct version_row *next;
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
    LL_APPEND(rows->first, row);
    rows->count++;
}

/* Pack the paths after `after`, in path order. true: there are more paths. */
static bool
pack_paths(struct packing *p, const char *path, const char *after, size_t limit)
{
    struct version_rows rows = { NULL, 0 };
    bool has_room = true;

    catalog_rows(p->journal->catalog, path, after, limit, keep_version, &rows);
    while (rows.first) {
        struct version_row *row = rows.first;

        has_room = has_room && (!is_listed(&row->version) || pack_path(p, &row->version));
        if (has_room)
            snprintf(p->last, sizeof p->last, "%s", row->path);
        rows.first = row->next;
        free(row);
    }
    return !has_room || rows.count == limit;
}

/*
 * Pack a pending path that the primary no longer has, or has only as part of a tree. Half of the
 * page stays free for other paths.
 */
static void
pack_gone(void *context, const struct target *target)
{
    struct catalog_row version;
    struct packing *p = context;

    if (p->used < p->room / 2 &&
        !(catalog_row_get(p->journal->catalog, target->path, &version) && is_listed(&version)))
        pack_target(p, p->backup, target, false, "");
}

static bool
pack_targets(struct packing *p, const struct message_survey *m)
{
    size_t limit = m->limit < TARGETS_MAX ? (size_t) m->limit : TARGETS_MAX;
    char *path = view_dup(m->path), *after = view_dup(m->after);
    bool has_more;

    for (unsigned b = 0; b < p->journal->backup_count && m->after.length == 0; b++) {
        p->backup = p->journal->backups[b].name;
        queue_targets(p->journal->queues, b, path, "", limit, pack_gone, p);
    }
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
on_gather(void *arg, struct envelope *envelope)
{
    struct journal *self = arg;
    struct packing p = { .journal = self, .at = memory_new(PACKED_MAX), .room = PACKED_MAX };
    struct bytes packed = { NULL, 0, 0 };
    struct queue_state state;
    struct message counter;
    struct body body;

    bytes_add(&packed, body_view(envelope_body(envelope)));
    durations_pack(&self->sync_times, "journal_sync", "", &packed);
    durations_pack(&self->checkpoint_times, "checkpoint", "", &packed);
    for (struct view rest = { packed.at, packed.length }; message_next(&rest, &counter);)
        pack(&p, &counter);
    bytes_free(&packed);
    pack_counter(&p, "recovery_ns", "", self->recovery_ns);
    pack_counter(&p, "journal_bytes", "", wal_disk_bytes(self->wal));
    pack_counter(&p, "journal_seq", "", self->next_seq - 1);
    for (unsigned b = 0; b < self->backup_count; b++) {
        queue_state(self->queues, b, &state);
        pack_counter(&p, "sent_bytes", self->backups[b].name, state.applied_bytes);
        pack_counter(&p, "rate_limit", self->backups[b].name, self->gates[b].rate.bytes_per_s);
    }
    body_copy(&body, (struct view){ p.at, p.used });
    free(p.at);
    host_post(self->host, "router",
        &(struct message){
            .tag = SURVEYED,
            .surveyed = { .request = envelope_message(envelope)->gather.request, .count = p.count },
        },
        &body);
}

void
on_survey(void *arg, struct envelope *envelope)
{
    const struct message_survey *m = &envelope_message(envelope)->survey;
    struct journal *self = arg;
    struct packing p = { .journal = self,
        .at = memory_new(PACKED_MAX),
        .room = PACKED_MAX,
        .reads = body_view(envelope_body(envelope)) };
    bool has_more = false;
    struct body body;

    if (m->holder.length > 0) {
        free(p.at);
        extras_survey(self, m);
        return;
    }
    if (m->after.length == 0) {
        pack_tally(&p);
        for (unsigned b = 0; b < self->backup_count; b++)
            pack_lag(&p, b);
    }
    if (m->path.length > 0)
        has_more = pack_targets(&p, m);
    body_copy(&body, (struct view){ p.at, p.used });
    free(p.at);
    host_post(self->host, "router",
        &(struct message){
            .tag = SURVEYED,
            .surveyed = { .request = m->request,
                .count = p.count,
                .more = has_more,
                .next = view_of(has_more ? p.last : "") },
        },
        &body);
}

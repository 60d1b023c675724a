/*
 * backup_reads - backups that serve reads. Such a backup is called a "source" here.
 *
 *     ROUTE ──▶ ROUTED: the sources that may answer ─▶ READ_BACKUP the first by priority
 *                                  ▲                       │
 *                                  └─ the file is missing or has another version,
 *                                     or the source fails or is too slow
 *
 * Each source in turn increments exactly one counter: hit, miss, failure, stale (may not answer) or
 * skipped. So the counters of a source add up to the reads that no earlier source answered.
 *
 * A failed source is skipped, with exponential backoff. A slow source is skipped until it
 * answers. The primary is asked last, and only the primary can say that a file does not exist. But
 * if a backup with files of its own does not answer, the result is an error, not "not found".
 */

#include "actors/router/router_internal.h"

#include "actors/verifier/proxy.h"
#include "backends/backend.h"
#include "backends/place/verified_read.h"
#include "base/clock.h"

#include <inttypes.h>
#include <utlist.h>

enum {
    BACKOFF_MIN_MS = 250,
    BACKOFF_MAX_MS = 30000,
    NAMED_MS = 30000, /* for a backup that the client names; longer than any store's retries */
};

static int
by_priority(const struct conf *conf, const struct read_source *a, const struct read_source *b)
{
    unsigned one = conf->backups[a->backup].read_priority;
    unsigned other = conf->backups[b->backup].read_priority;

    return one < other ? -1 : one > other;
}

/* Insert a backup by its priority. Equal priorities keep the order of the configuration. */
static void
add_source(struct router *self, unsigned backup)
{
    const struct conf_backend *conf = &self->conf->backups[backup];
    struct read_source source = {
        .backup = backup,
        .serial = conf->serial,
        .name = conf->name,
        .is_external = !conf->receives,
        .is_cache = !(place_kind(conf->kind)->traits & IS_PERSISTENT),
    };
    size_t at = self->source_count++;

    for (; at > 0 && by_priority(self->conf, &self->sources[at - 1], &source) > 0; at--)
        self->sources[at] = self->sources[at - 1];
    self->sources[at] = source;
}

void
backup_reads_open(struct router *self)
{
    for (unsigned b = 0; b < self->conf->backup_count; b++)
        if (self->conf->backups[b].serves_reads)
            add_source(self, b);
}

/* ---- asking the sources in turn ----------------------------------------------------- */

static void
note_failure(struct request *r, struct read_source *source)
{
    uint64_t longer = source->backoff_ms ? 2 * source->backoff_ms : BACKOFF_MIN_MS;

    source->failures++;
    source->backoff_ms = longer < BACKOFF_MAX_MS ? longer : BACKOFF_MAX_MS;
    source->backoff_until_ms = clock_ms() + source->backoff_ms;
    if (source->is_external)
        r->unreachable = source;
}

/* Give the request a new number, so that a late answer from a source finds no request. */
static void
renumber(struct request *r)
{
    struct router *self = r->router;

    HASH_DELETE(hh, self->requests, r);
    r->number = self->next_number++;
    HASH_ADD(hh, self->requests, number, sizeof r->number, r);
}

/*
 * Return true if the source has every change of the path. The recorded hash says nothing about a
 * copy that may lack changes.
 */
static bool
is_current(const struct request *r, const struct read_source *source)
{
    struct view stales = body_view(&r->body);
    struct message message;

    while (message_next(&stales, &message))
        if (message.stale.backup == source->backup)
            return false;
    return true;
}

static void
read_backup(struct request *r, struct read_source *source)
{
    struct router *self = r->router;

    renumber(r);
    source->unanswered++;
    r->asked = source;
    r->due_ms = clock_ms() + self->conf->settings.read_patience_ms;
    DL_APPEND2(self->at_backups, r, at_backup_prev, at_backup_next);
    host_wake_at(self->host, self->at_backups->due_ms);
    host_post(self->host, "verifier",
        &(struct message){
            .tag = READ_BACKUP,
            .read_backup = { .backup = source->serial,
                .request = r->number,
                .path = view_of(r->path),
                .offset = r->offset,
                .length = r->length,
                .wanted = is_current(r, source) ? fingerprint_view(&r->wanted) : view_of("") },
        },
        NULL);
}

/* Return true if the source may be asked now. Otherwise count the reason. */
static bool
is_ready(struct request *r, struct read_source *source)
{
    if (r->refused >> source->backup & 1) {
        source->stale++;
        return false;
    }
    if (!source->is_stuck && clock_ms() >= source->backoff_until_ms)
        return true;
    source->skipped++;
    if (source->is_external)
        r->unreachable = source;
    return false;
}

static void
ask_next(struct request *r)
{
    struct router *self = r->router;

    while (r->turn < self->source_count) {
        struct read_source *source = &self->sources[r->turn++];

        if (is_ready(r, source)) {
            read_backup(r, source);
            return;
        }
    }
    read_primary(r);
}

void
backup_reads_route(struct request *r)
{
    send_journal(r->router,
        &(struct message){
            .tag = ROUTE,
            .route = { .request = r->number,
                .path = view_of(r->path),
                .stale_ms = r->stale_ms,
                .min_seq = r->min_seq },
        },
        NULL);
}

void
on_routed(void *arg, struct envelope *envelope)
{
    const struct message_routed *m = &envelope_message(envelope)->routed;
    struct router *self = arg;
    struct request *r = request_find(self, m->request);
    struct report report;

    if (!r)
        return;
    if (m->read_ns != 0 && m->read_ns != self->conf->read_ns) { /* a reload is on its way */
        backup_reads_route(r);
        return;
    }
    if (r->tag == EXPLAIN) {
        explain_routed(r, m->copies);
        return;
    }
    if (m->ahead) {
        report_set(&report, REFUSED, CAUSE_INVALID_ARGUMENT,
            "there is no change %" PRIu64 " yet: min_seq is a seq from a receipt", r->min_seq);
        request_answer(r, REFUSED, &report);
        return;
    }
    r->turn = r->is_for_primary ? self->source_count : 0;
    r->refused = m->refused;
    r->seq = m->seq;
    r->wanted = fingerprint_from(m->wanted);
    body_clear(&r->body);
    body_move(&r->body, envelope_body(envelope));
    ask_next(r);
}

/* ---- a backup that the client names --------------------------------------------------- */

static void
ask_named(struct request *r, struct view backup, struct message *request)
{
    const struct conf *conf = r->router->conf;
    struct report report;
    unsigned b = 0;

    while (b < conf->backup_count && !view_is(backup, conf->backups[b].name))
        b++;
    if (b == conf->backup_count) {
        report_set(&report, REFUSED, CAUSE_NOT_FOUND, "there is no backup '%.*s'", VIEW(backup));
        request_answer(r, REFUSED, &report);
        return;
    }
    r->named = &conf->backups[b];
    r->due_ms = clock_ms() + NAMED_MS;
    DL_APPEND2(r->router->named_reads, r, at_backup_prev, at_backup_next);
    host_wake_at(r->router->host, r->router->named_reads->due_ms);
    request->browse.backup = r->named->serial; /* the same field as in READ_BACKUP */
    host_post(r->router->host, "verifier", request, NULL);
}

void
backup_reads_read(struct request *r, const struct message_read_copy *m)
{
    r->version = m->version;
    ask_named(r, m->backup,
        &(struct message){
            .tag = READ_BACKUP,
            .read_backup = { .request = r->number,
                .path = view_of(r->path),
                .offset = m->offset,
                .length = m->length },
        });
}

void
backup_reads_list(struct request *r, const struct message_list_copy *m)
{
    ask_named(r, m->backup,
        &(struct message){
            .tag = BROWSE,
            .browse = { .request = r->number,
                .path = view_of(r->path),
                .after = m->after,
                .limit = m->limit,
                .detailed = m->detailed },
        });
}

static void
answer_named(struct request *r, const struct message_backup_response *m, struct read_result *found,
    struct body *take_body)
{
    const struct conf *conf = r->router->conf;
    const unsigned b = conf_index_of(conf, m->backup);
    struct report report = { .cause = m->cause };

    snprintf(report.text, sizeof report.text, "%.*s", VIEW(m->reason));
    found->source = b < conf->backup_count ? conf->backups[b].name : "";
    if (m->outcome != DONE) {
        request_failed(r, m->outcome, &report);
    } else if (r->version != 0 && r->version != found->version) {
        report_set(&report, RETRY, CAUSE_CONFLICT, "replaced");
        request_failed(r, RETRY, &report);
    } else {
        read_answer(r, found, take_body);
    }
}

/* ---- answers ------------------------------------------------------------------------ */

void
backup_reads_forget(struct request *r)
{
    if (r->named)
        DL_DELETE2(r->router->named_reads, r, at_backup_prev, at_backup_next);
    r->named = NULL;
    if (!r->asked)
        return;
    DL_DELETE2(r->router->at_backups, r, at_backup_prev, at_backup_next);
    r->asked = NULL;
}

static struct read_source *
find_source(struct router *self, uint64_t serial)
{
    for (size_t i = 0; i < self->source_count; i++)
        if (self->sources[i].serial == serial)
            return &self->sources[i];
    return NULL;
}

static bool
is_missing(enum cause cause)
{
    return cause_is_absent(cause) || cause == CAUSE_IS_A_DIRECTORY;
}

/* Count an answer of the source, which is NULL if a reload has removed the backup. */
static void
note_answer(struct read_source *source)
{
    if (source && source->unanswered > 0 && --source->unanswered == 0)
        source->is_stuck = false;
}

static void
answer_from_backup(struct request *r, struct read_source *source, struct read_result *found,
    struct body *take_body)
{
    struct view stales = body_view(&r->body);
    struct message message;

    source->hits++;
    source->backoff_ms = 0;
    if (source->is_cache)
        r->router->primary_status.cache++;
    else
        r->router->primary_status.backup++;
    found->source = source->name;
    found->seq = r->seq;
    while (message_next(&stales, &message))
        if (message.stale.backup == source->backup) {
            found->stale_ms = message.stale.stale_ms;
            found->seq = message.stale.seq;
        }
    read_answer(r, found, take_body);
}

void
on_backup_response(void *arg, struct envelope *envelope)
{
    const struct message_backup_response *m = &envelope_message(envelope)->backup_response;
    struct router *self = arg;
    struct request *r = request_find(self, m->request);
    struct read_source *source = find_source(self, m->backup);
    struct read_result found = {
        .offset = m->offset,
        .size = m->size,
        .version = read_version(m->size, m->mtime_ns),
        .mode = m->mode,
        .mtime_ns = m->mtime_ns,
    };
    struct report report = { .cause = m->cause };

    note_answer(source);
    if (!r)
        return; /* another source was asked meanwhile */
    if (r->tag == READ_COPY || r->tag == READ_PAST) {
        answer_named(r, m, &found, envelope_body(envelope));
        return;
    }
    backup_reads_forget(r);
    if (m->outcome == DONE && (r->version == 0 || r->version == found.version)) {
        answer_from_backup(r, source, &found, envelope_body(envelope));
        return;
    }
    if (m->cause == CAUSE_DAMAGED || m->cause == CAUSE_CONFLICT)
        send_journal(self,
            &(struct message){ .tag = BAD_COPY,
                .bad_copy = { m->backup, view_of(r->path), false } },
            NULL);
    if (m->cause == CAUSE_CONFLICT) { /* earlier pieces may be bad, too: fail the read */
        snprintf(report.text, sizeof report.text, "%.*s", VIEW(m->reason));
        note_failure(r, source);
        request_failed(r, RETRY, &report);
        return;
    }
    if (m->outcome == DONE || is_missing(m->cause))
        source->misses++;
    else
        note_failure(r, source);
    ask_next(r);
}

/* Fail the overdue requests to named backups. A place can hang, as on a dead file server. */
static void
give_up_named(struct router *self)
{
    struct report report;

    while (self->named_reads && self->named_reads->due_ms <= clock_ms()) {
        report_set(&report, RETRY, CAUSE_TIMEOUT, "backup '%s' does not answer",
            self->named_reads->named->name);
        request_failed(self->named_reads, RETRY, &report);
    }
    if (self->named_reads)
        host_wake_at(self->host, self->named_reads->due_ms);
}

void
backup_reads_expire(struct router *self)
{
    give_up_named(self);
    while (self->at_backups && self->at_backups->due_ms <= clock_ms()) {
        struct request *r = self->at_backups;
        struct read_source *source = r->asked;

        source->is_stuck = true;
        backup_reads_forget(r);
        if (r->wanted.size > VERIFIED_FIRST_BYTES && is_current(r, source))
            source->misses++; /* the verification goes on, and serves later reads */
        else
            note_failure(r, source);
        renumber(r);
        ask_next(r);
    }
    if (self->at_backups)
        host_wake_at(self->host, self->at_backups->due_ms);
}

/* Find the request's backup in the new configuration, or fail the request. */
static void
renew_named(struct request *r)
{
    const struct conf *conf = r->router->conf;
    const unsigned b = conf_index_of(conf, r->named->serial);
    struct report report;

    if (b < conf->backup_count) {
        r->named = &conf->backups[b];
        return;
    }
    report_set(&report, RETRY, CAUSE_BUSY, "the configuration changed meanwhile");
    request_failed(r, RETRY, &report);
}

void
backup_reads_reconfigure(struct router *self)
{
    struct request *r, *next;

    self->source_count = 0;
    backup_reads_open(self);
    for (r = self->requests; r; r = r->hh.next)
        r->unreachable = NULL;
    while (self->at_backups) {
        r = self->at_backups;
        backup_reads_forget(r);
        renumber(r);
        backup_reads_route(r);
    }
    DL_FOREACH_SAFE2(self->named_reads, r, next, at_backup_next)
    {
        renew_named(r);
    }
}

void
backup_reads_pack(const struct router *self, struct body *body)
{
    struct message primary_status = { .tag = PRIMARY_STATUS,
        .primary_status = self->primary_status };
    char packed[64 + BACKUPS_MAX * 192]; /* a name has at most 128 bytes */
    size_t used = message_pack(&primary_status, packed, sizeof packed);

    for (size_t i = 0; i < self->source_count; i++) {
        const struct read_source *source = &self->sources[i];

        used += message_pack(
            &(struct message){
                .tag = READS,
                .reads = { .backup = view_of(source->name),
                    .hits = source->hits,
                    .misses = source->misses,
                    .failures = source->failures,
                    .stale = source->stale,
                    .skipped = source->skipped },
            },
            packed + used, sizeof packed - used);
    }
    body_copy(body, (struct view){ packed, used });
}

/*
 * backup_reads - backups that serve reads. Such a backup is called a "copy" here.
 *
 *     ROUTE ──▶ ROUTED: the copies that may answer ──▶ READ_BACKUP the first by priority
 *                                  ▲                       │
 *                                  └─ the file is missing or has another version,
 *                                     or the copy fails or is too slow
 *
 * Each copy in turn increments exactly one counter: hit, miss, failure, stale (may not answer) or
 * rested. So the sum of a copy's counters is the number of reads that no earlier copy answered.
 *
 * A failed copy is skipped for a time that grows with each failure. A slow copy is skipped until it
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
by_priority(const struct conf *conf, const struct copy *a, const struct copy *b)
{
    unsigned one = conf->backups[a->backup].read_priority;
    unsigned other = conf->backups[b->backup].read_priority;

    return one < other ? -1 : one > other;
}

/* Equal priorities keep the order of the configuration. */
static void
add_copy(struct router *self, unsigned backup)
{
    const struct conf_backend *conf = &self->conf->backups[backup];
    struct copy copy = {
        .backup = backup,
        .serial = conf->serial,
        .name = conf->name,
        .is_own = !conf->receives,
        .is_cache = !(place_kind(conf->kind)->traits & IS_PERSISTENT),
    };
    size_t at = self->copy_count++;

    for (; at > 0 && by_priority(self->conf, &self->copies[at - 1], &copy) > 0; at--)
        self->copies[at] = self->copies[at - 1];
    self->copies[at] = copy;
}

void
copies_open(struct router *self)
{
    for (unsigned b = 0; b < self->conf->backup_count; b++)
        if (self->conf->backups[b].serves_reads)
            add_copy(self, b);
}

/* ---- asking the copies in turn ------------------------------------------------------ */

static void
note_failure(struct request *r, struct copy *copy)
{
    uint64_t longer = copy->backoff_ms ? 2 * copy->backoff_ms : BACKOFF_MIN_MS;

    copy->failures++;
    copy->backoff_ms = longer < BACKOFF_MAX_MS ? longer : BACKOFF_MAX_MS;
    copy->backoff_until_ms = clock_ms() + copy->backoff_ms;
    if (copy->is_own)
        r->doubted = copy;
}

/* Give the request a new number, so that a late answer from a copy finds no request. */
static void
renumber(struct request *r)
{
    struct router *self = r->router;

    HASH_DELETE(hh, self->requests, r);
    r->number = self->next_number++;
    HASH_ADD(hh, self->requests, number, sizeof r->number, r);
}

/* The recorded hash says nothing about a copy that may lack changes. */
static bool
is_current(const struct request *r, const struct copy *copy)
{
    struct view lacks = body_view(&r->body);
    struct message message;

    while (message_next(&lacks, &message))
        if (message.stale.backup == copy->backup)
            return false;
    return true;
}

static void
read_backup(struct request *r, struct copy *copy)
{
    struct router *self = r->router;

    renumber(r);
    copy->unanswered++;
    r->asked = copy;
    r->due_ms = clock_ms() + self->conf->settings.read_patience_ms;
    DL_APPEND2(self->at_backups, r, at_backup_prev, at_backup_next);
    host_wake_at(self->host, self->at_backups->due_ms);
    host_post(self->host, "verifier",
        &(struct message){
            .tag = READ_BACKUP,
            .read_backup = { .backup = copy->serial,
                .request = r->number,
                .path = view_of(r->path),
                .offset = r->offset,
                .length = r->length,
                .wanted = is_current(r, copy) ? fingerprint_view(&r->wanted) : view_of("") },
        },
        NULL);
}

/* May this copy be asked now? If not, count the reason. */
static bool
is_ready(struct request *r, struct copy *copy)
{
    if (r->refused >> copy->backup & 1) {
        copy->stale++;
        return false;
    }
    if (!copy->is_stuck && clock_ms() >= copy->backoff_until_ms)
        return true;
    copy->rested++;
    if (copy->is_own)
        r->doubted = copy;
    return false;
}

static void
ask_next(struct request *r)
{
    struct router *self = r->router;

    while (r->turn < self->copy_count) {
        struct copy *copy = &self->copies[r->turn++];

        if (is_ready(r, copy)) {
            read_backup(r, copy);
            return;
        }
    }
    read_primary(r);
}

void
copies_ask(struct request *r)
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
        copies_ask(r);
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
    r->turn = r->is_for_primary ? self->copy_count : 0;
    r->refused = m->refused;
    r->seq = m->seq;
    r->wanted = fingerprint_from(m->wanted);
    body_clear(&r->body);
    body_move(&r->body, envelope_body(envelope));
    ask_next(r);
}

/* ---- a backup that the client names --------------------------------------------------- */

static void
ask_named(struct request *r, struct view backup, struct message *question)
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
    DL_APPEND2(r->router->naming, r, at_backup_prev, at_backup_next);
    host_wake_at(r->router->host, r->router->naming->due_ms);
    question->browse.backup = r->named->serial; /* the same field as in READ_BACKUP */
    host_post(r->router->host, "verifier", question, NULL);
}

void
copies_read(struct request *r, const struct message_read_copy *m)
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
copies_list(struct request *r, const struct message_list_copy *m)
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
answer_named(struct request *r, const struct message_backup_response *m, struct found *found,
    struct body *take_body)
{
    struct report report = { .cause = m->cause };

    snprintf(report.text, sizeof report.text, "%.*s", VIEW(m->reason));
    found->source = r->named->name;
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
copies_forget(struct request *r)
{
    if (r->named)
        DL_DELETE2(r->router->naming, r, at_backup_prev, at_backup_next);
    r->named = NULL;
    if (!r->asked)
        return;
    DL_DELETE2(r->router->at_backups, r, at_backup_prev, at_backup_next);
    r->asked = NULL;
}

static struct copy *
copy_of(struct router *self, uint64_t serial)
{
    for (size_t i = 0; i < self->copy_count; i++)
        if (self->copies[i].serial == serial)
            return &self->copies[i];
    return NULL;
}

static bool
is_missing(enum cause cause)
{
    return cause_is_absent(cause) || cause == CAUSE_IS_A_DIRECTORY;
}

/* After a reload, the copy may be gone. */
static void
note_answer(struct copy *copy)
{
    if (copy && copy->unanswered > 0 && --copy->unanswered == 0)
        copy->is_stuck = false;
}

static void
answer_from_copy(struct request *r, struct copy *copy, struct found *found, struct body *take_body)
{
    struct view lacks = body_view(&r->body);
    struct message message;

    copy->hits++;
    copy->backoff_ms = 0;
    if (copy->is_cache)
        r->router->primary_status.cache++;
    else
        r->router->primary_status.backup++;
    found->source = copy->name;
    found->seq = r->seq;
    while (message_next(&lacks, &message))
        if (message.stale.backup == copy->backup) {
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
    struct copy *copy = copy_of(self, m->backup);
    struct found found = {
        .offset = m->offset,
        .size = m->size,
        .version = read_version(m->size, m->mtime_ns),
        .mode = m->mode,
        .mtime_ns = m->mtime_ns,
    };
    struct report report = { .cause = m->cause };

    note_answer(copy);
    if (!r)
        return; /* another copy was asked meanwhile */
    if (r->tag == READ_COPY) {
        answer_named(r, m, &found, envelope_body(envelope));
        return;
    }
    copies_forget(r);
    if (m->outcome == DONE && (r->version == 0 || r->version == found.version)) {
        answer_from_copy(r, copy, &found, envelope_body(envelope));
        return;
    }
    if (m->cause == CAUSE_DAMAGED || m->cause == CAUSE_CONFLICT)
        send_journal(self,
            &(struct message){ .tag = BAD_COPY,
                .bad_copy = { m->backup, view_of(r->path), false } },
            NULL);
    if (m->cause == CAUSE_CONFLICT) { /* earlier pieces may be bad, too: fail the read */
        snprintf(report.text, sizeof report.text, "%.*s", VIEW(m->reason));
        note_failure(r, copy);
        request_failed(r, RETRY, &report);
        return;
    }
    if (m->outcome == DONE || is_missing(m->cause))
        copy->misses++;
    else
        note_failure(r, copy);
    ask_next(r);
}

/* The place hangs, for example on a dead file server. */
static void
give_up_named(struct router *self)
{
    struct report report;

    while (self->naming && self->naming->due_ms <= clock_ms()) {
        report_set(&report, RETRY, CAUSE_TIMEOUT, "backup '%s' does not answer",
            self->naming->named->name);
        request_failed(self->naming, RETRY, &report);
    }
    if (self->naming)
        host_wake_at(self->host, self->naming->due_ms);
}

void
copies_woken(struct router *self)
{
    give_up_named(self);
    while (self->at_backups && self->at_backups->due_ms <= clock_ms()) {
        struct request *r = self->at_backups;
        struct copy *copy = r->asked;

        copy->is_stuck = true;
        copies_forget(r);
        if (r->wanted.size > VERIFIED_FIRST_BYTES && is_current(r, copy))
            copy->misses++; /* the proof goes on, and serves later reads */
        else
            note_failure(r, copy);
        renumber(r);
        ask_next(r);
    }
    if (self->at_backups)
        host_wake_at(self->host, self->at_backups->due_ms);
}

/* A request that names a backup goes on if the backup's actor does. */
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
copies_renew(struct router *self)
{
    struct request *r, *next;

    self->copy_count = 0;
    copies_open(self);
    for (r = self->requests; r; r = r->hh.next)
        r->doubted = NULL;
    while (self->at_backups) {
        r = self->at_backups;
        copies_forget(r);
        renumber(r);
        copies_ask(r);
    }
    DL_FOREACH_SAFE2(self->naming, r, next, at_backup_next)
    {
        renew_named(r);
    }
}

void
copies_pack(const struct router *self, struct body *body)
{
    struct message primary_status = { .tag = PRIMARY_STATUS,
        .primary_status = self->primary_status };
    char packed[64 + BACKUPS_MAX * 192]; /* a name has at most 128 bytes */
    size_t used = message_pack(&primary_status, packed, sizeof packed);

    for (size_t i = 0; i < self->copy_count; i++) {
        const struct copy *copy = &self->copies[i];

        used += message_pack(
            &(struct message){
                .tag = READS,
                .reads = { .backup = view_of(copy->name),
                    .hits = copy->hits,
                    .misses = copy->misses,
                    .failures = copy->failures,
                    .stale = copy->stale,
                    .rested = copy->rested },
            },
            packed + used, sizeof packed - used);
    }
    body_copy(body, (struct view){ packed, used });
}

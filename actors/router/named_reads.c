/*
 * named_reads - reads and listings of a backup that the client names. No other place answers.
 */

#include "actors/router/router_internal.h"

#include "base/clock.h"

#include <utlist.h>

enum { SILENCE_MS = 30000 };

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
    r->named.backup = &conf->backups[b];
    r->named.due_ms = clock_ms() + SILENCE_MS;
    DL_APPEND2(r->router->named_reads, r, named.prev, named.next);
    host_wake_at(r->router->host, r->named.due_ms);
    request->browse.backup = r->named.backup->serial; /* the same field as in READ_BACKUP */
    host_post(r->router->host, "verifier", request, NULL);
}

void
named_reads_read(struct request *r, const struct message_read_copy *m)
{
    r->named.version = m->version;
    ask_named(r, m->backup,
        &(struct message){
            .tag = READ_BACKUP,
            .read_backup = { .request = r->number,
                .path = view_of(r->path),
                .offset = m->offset,
                .length = m->length,
                .as_stored = m->as_stored },
        });
}

void
named_reads_list(struct request *r, const struct message_list_copy *m)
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

void
on_backup_response(void *arg, struct envelope *envelope)
{
    const struct message_backup_response *m = &envelope_message(envelope)->backup_response;
    const uint64_t version = read_version(m->size, m->mtime_ns);
    const struct conf *conf = ((struct router *) arg)->conf;
    const unsigned b = conf_index_of(conf, m->backup); /* the past may come from the primary, too */
    struct request *r = request_find(arg, m->request);
    struct report report = { .cause = m->cause };

    if (!r)
        return;
    snprintf(report.text, sizeof report.text, "%.*s", VIEW(m->reason));
    if (m->outcome != DONE) {
        request_failed(r, m->outcome, &report);
    } else if (r->named.version != 0 && r->named.version != version) {
        report_set(&report, RETRY, CAUSE_CONFLICT, "replaced");
        request_failed(r, RETRY, &report);
    } else {
        request_end(r,
            &(struct message){ .tag = CONTENT,
                .content = { .id = r->id,
                    .offset = m->offset,
                    .size = m->size,
                    .version = version,
                    .mode = m->mode,
                    .mtime_ns = m->mtime_ns,
                    .source = view_of(b < conf->backup_count ? conf->backups[b].name : "") } },
            envelope_body(envelope));
    }
}

void
on_backup_advances(void *arg, struct envelope *envelope)
{
    const struct router *self = arg;

    for (struct request *r = self->named_reads; r; r = r->named.next)
        if (r->named.backup->serial == envelope_message(envelope)->backup_advances.backup)
            r->named.due_ms = clock_ms() + SILENCE_MS;
}

void
named_reads_forget(struct request *r)
{
    if (r->named.backup)
        DL_DELETE2(r->router->named_reads, r, named.prev, named.next);
    r->named.backup = NULL;
}

/* Return the request with the earliest deadline, or NULL. */
static struct request *
first_due(const struct router *self)
{
    struct request *first = self->named_reads;

    for (struct request *r = first; r; r = r->named.next)
        if (r->named.due_ms < first->named.due_ms)
            first = r;
    return first;
}

/* Fail the overdue requests to named backups. A place can hang, as on a dead file server. */
void
named_reads_expire(struct router *self)
{
    struct report report;
    struct request *r;

    for (r = first_due(self); r && r->named.due_ms <= clock_ms(); r = first_due(self)) {
        report_set(&report, RETRY, CAUSE_TIMEOUT, "backup '%s' does not answer",
            r->named.backup->name);
        request_failed(r, RETRY, &report);
    }
    if (r)
        host_wake_at(self->host, r->named.due_ms);
}

/* Find the request's backup in the new configuration, or fail the request. */
static void
renew_named(struct request *r)
{
    const struct conf *conf = r->router->conf;
    const unsigned b = conf_index_of(conf, r->named.backup->serial);
    struct report report;

    if (b < conf->backup_count) {
        r->named.backup = &conf->backups[b];
        return;
    }
    report_set(&report, RETRY, CAUSE_BUSY, "the configuration changed meanwhile");
    request_failed(r, RETRY, &report);
}

void
named_reads_reconfigure(struct router *self)
{
    struct request *r, *next;

    DL_FOREACH_SAFE2(self->named_reads, r, next, named.next)
    {
        renew_named(r);
    }
}

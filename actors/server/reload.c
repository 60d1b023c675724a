/*
 * reload - uses a changed configuration without a restart.
 *
 *     read the file ──mistakes, or a restart is necessary──▶ end, without a change
 *        │
 *     RECONFIGURE: the journal and the other actors change over (actors/journal/reload.c)
 *        │
 *     RECONFIGURED ──refused──▶ end, without a change
 *        │
 *     stop the actors of backups that have ended, and start the actors of new backups
 *
 * Clients are served all the time, and the supervisor waits for no answer.  Reloads run one after
 * the other.  conf/changes.h marks the settings that need a restart.
 *
 * If one change needs a restart, the reload applies no change.  Otherwise the server would run with
 * settings from two files, and would compare new backups with the wrong primary.
 */

#include "actors/encryption/worker_keys.h"
#include "actors/server/server.h"
#include "base/log.h"
#include "base/memory.h"
#include "conf/changes.h"

#include <stdio.h>
#include <string.h>

static void
end(struct server *s, const struct report *refused)
{
    reload_report_send(&s->reload_report, s->inbox, s->request, refused);
    reload_report_fini(&s->reload_report);
    s->reload_report = (struct reload_report){ 0 };
    s->accepted.name[0] = '\0';
    s->request = 0;
    s->keeps_coverage = s->may_restart = false;
}

/*
 * A reload may add a first endpoint for workers, but only a restart changes or removes one. So
 * workers_open() has no port to open again, and cannot fail: it only takes back what prepare() added.
 */
static void
refuse(struct server *s, const struct report *refused)
{
    struct report ignored;

    conf_free(&s->conf->next);
    if (!workers_are_expected(s->conf))
        workers_close(&s->workers); /* the next reload may name another endpoint */
    workers_open(&s->workers, s->conf, false, &ignored);
    end(s, refused);
}

/* Check the certificate and its key. A half-done renewal must not replace a working gateway. */
static enum outcome
check_tls(const struct conf_listener *listener, struct report *report)
{
    struct tls tls;
    const enum outcome outcome = tls_init(&tls, listener, report);

    tls_fini(&tls);
    return outcome;
}

/* Check what the next configuration needs, open its hub, and mark an accepted place. */
static enum outcome
prepare(struct server *s, const struct conf *next, struct report *report)
{
    const bool accepts_place = s->accepted.name[0] && !s->accepted.is_removal;
    enum outcome outcome = server_check_descriptors(next, report);

    if (outcome == DONE && next->http.is_on)
        outcome = check_tls(&next->http.listener, report);
    if (outcome == DONE)
        outcome = check_tls(&next->s3.listener, report);
    if (outcome == DONE && !worker_keys_directory(s->conf))
        outcome = worker_keys_prepare(next, report);
    if (outcome == DONE)
        outcome = workers_open(&s->workers, next, false, report);
    if (outcome == DONE && accepts_place)
        outcome = acceptance_mark(&s->accepted, next, &s->places, report);
    return outcome;
}

/* End a reload that needs a restart. The next process reads the configuration again. */
static void
end_for_restart(struct server *s, struct conf *take_next)
{
    struct report report;
    const bool is_refused = s->may_restart && restart_check(s, take_next, &report) != DONE;

    s->is_restarting = s->is_stopping = s->may_restart && !is_refused;
    conf_free(&take_next);
    end(s, is_refused ? &report : NULL);
}

static void
begin(struct server *s)
{
    struct conf *next = reload_report_read(&s->reload_report, s->conf, s->options.named);
    struct report report;

    if (s->reload_report.needs_restart) {
        end_for_restart(s, next);
        return;
    }
    s->conf->next = next;
    s->accepted.is_removal = next && s->accepted.is_forced &&
        conf_find_backup(s->conf, s->accepted.name) && !conf_find_backup(next, s->accepted.name);
    if (!next) {
        end(s, NULL);
    } else if (prepare(s, next, &report) != DONE) {
        refuse(s, &report);
    } else {
        s->router_args.connections_max = server_connections_max(next);
        inbox_post(s->inbox, "journal",
            &(struct message){ .tag = RECONFIGURE, .reconfigure = { next->read_ns } }, NULL);
    }
}

static void
take_request(struct server *s)
{
    const struct message *m = envelope_message(s->requests[0]);

    s->request = m->tag == RELOAD ? m->reload.id : m->accept.id;
    s->keeps_coverage = m->tag == RELOAD && m->reload.keeps_coverage;
    s->may_restart = m->tag == RELOAD && m->reload.restarts;
    if (m->tag == ACCEPT) {
        s->accepted = (struct acceptance){ .is_forced = m->accept.forced, .is_served = true };
        snprintf(s->accepted.name, sizeof s->accepted.name, "%.*s", VIEW(m->accept.backup));
    }
    envelope_close(&s->requests[0]);
    memmove(s->requests, s->requests + 1, --s->request_count * sizeof(struct envelope *));
}

void
reload_work(struct server *s)
{
    while (!s->conf->next && !s->is_stopping && (s->wants_reload || s->request_count > 0)) {
        s->wants_reload = false;
        if (s->request_count > 0)
            take_request(s);
        begin(s);
    }
}

static enum outcome
on_reconfigured(struct server *s, const struct message_reconfigured *m, struct report *report)
{
    struct report refused = { .cause = m->cause };

    if (m->outcome != DONE) {
        snprintf(refused.text, sizeof refused.text, "%.*s", VIEW(m->reason));
        refuse(s, &refused);
        return DONE;
    }
    if (replication_follow(s, report) != DONE)
        return REFUSED;
    if (!s->options.is_private)
        gateways_replace(s->gateways, s->conf);
    server_supervise(s); /* before the answer */
    end(s, NULL);
    log_setup((enum log_level) s->conf->log_level, s->conf->log_json);
    return DONE;
}

enum outcome
reload_receive(struct server *s, struct envelope **envelope, struct report *report)
{
    const struct message *m = envelope_message(*envelope);

    if (m->tag == RECONFIGURED)
        return on_reconfigured(s, &m->reconfigured, report);
    if (m->tag == RELOAD || m->tag == ACCEPT) {
        s->requests =
            memory_resize(s->requests, (s->request_count + 1) * sizeof(struct envelope *));
        s->requests[s->request_count++] = *envelope;
        *envelope = NULL;
    }
    return DONE;
}

void
reload_fini(struct server *s)
{
    while (s->request_count > 0)
        envelope_close(&s->requests[--s->request_count]);
    free(s->requests);
    reload_report_fini(&s->reload_report);
}

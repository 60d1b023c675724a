/*
 * reload - uses a changed configuration without a restart.
 *
 *     read the file ──mistakes, or a restart is necessary──▶ end, without a change
 *        │
 *     SETTLE: a checkpoint while clients are served, so the last checkpoint is small
 *        │
 *     PAUSE: the router still answers reads, and sends nothing to the journal;
 *        │             a last checkpoint ──▶ FINISHED
 *     stop replication: the journal, and the backups' stores and replicas
 *     start replication with the new configuration: a recovery without old changes
 *        │             └──refused──▶ start with the old configuration
 *     RESUME: the router uses the new configuration
 *
 * A reload is a start of all parts that concern backups.  A start already handles new, removed and
 * returning backups, and changed policies.  So no setting needs code of its own here.
 * conf/changes.h marks the settings that need a restart.
 *
 * If one change needs a restart, the reload applies no change.  Otherwise the server would run with
 * settings from two files, and would compare new backups with the wrong primary.
 *
 * A killed reload leaves the same state as any other crash.  A hanging backup costs a pause of
 * HANG_MS.  If the journal or the primary does not answer in time, the old configuration stays in
 * use.
 */

#include "base/clock.h"
#include "base/log.h"
#include "base/memory.h"
#include "cli/knarrd/server/findings.h"
#include "cli/knarrd/server/server.h"

#include <inttypes.h>
#include <stdio.h>

enum {
    SETTLE_MS = 60000, /* for pending work, while clients are served */
    FINISH_MS = 5000,  /* for the last checkpoint; then the old configuration stays */
    HANG_MS = 1500,    /* for the stop of all backups together */
    LOOK_MS = 1000,    /* between two looks at the clock */
};

/* ---- messages during a reload ---------------------------------------------------------- */

static void
keep_told(struct server *s, struct envelope **envelope)
{
    s->told = memory_resize(s->told, (s->told_count + 1) * sizeof *s->told);
    s->told[s->told_count++] = *envelope;
    *envelope = NULL;
}

/* Another client asks for a reload, perhaps after another change of the file. */
static void
keep_asked(struct server *s, uint64_t request)
{
    s->asked = memory_resize(s->asked, (s->asked_count + 1) * sizeof *s->asked);
    s->asked[s->asked_count++] = request;
}

/* Clients may repeat other requests after the reload. */
static void
refuse_take(struct server *s, const struct message_take_place *m)
{
    inbox_post(s->inbox, "router",
        &(struct message){
            .tag = CONFIGURED,
            .configured = { .request = m->request,
                .outcome = RETRY,
                .cause = CAUSE_BUSY,
                .reason = view_of("the server reads its configuration just now; say it again") },
        },
        NULL);
}

static void
hear_wish(struct server *s, const struct message *m)
{
    if (m->tag == CONFIGURE)
        keep_asked(s, m->configure.request);
    else if (m->tag == TAKE_PLACE)
        refuse_take(s, &m->take_place);
}

static bool
ends_pause(const struct server *s, const struct message *m, enum message_tag tag)
{
    return m->tag == tag &&
        (tag == FINISHED ? m->finished.pause == s->pause : m->resumed.pause == s->pause);
}

/* Waits for the message `tag` about the current pause, until `until_ms`. */
static enum outcome
await(struct server *s, enum message_tag tag, uint64_t until_ms, bool *came, struct report *report)
{
    enum outcome outcome = DONE;
    uint64_t now;

    for (*came = false, now = clock_ms();
         outcome == DONE && !*came && !s->is_stopping && now < until_ms; now = clock_ms()) {
        struct envelope *envelope;

        outcome = server_hear(s, until_ms - now < LOOK_MS ? (int) (until_ms - now) : LOOK_MS,
            &envelope, report);
        if (!envelope)
            continue;
        *came = ends_pause(s, envelope_message(envelope), tag);
        hear_wish(s, envelope_message(envelope));
        envelope_close(&envelope);
    }
    return outcome;
}

/*
 * Collects the last messages of the journal.  The journal has ended, so no message is still under
 * way.
 */
static enum outcome
hear_heirs(struct server *s, struct report *report)
{
    struct envelope *envelope = NULL;
    enum outcome outcome;

    do {
        outcome = server_hear(s, 0, &envelope, report);
        if (!envelope)
            return outcome;
        if (envelope_message(envelope)->tag == WAITING || envelope_message(envelope)->tag == HELD)
            keep_told(s, &envelope);
        else
            hear_wish(s, envelope_message(envelope));
        envelope_close(&envelope);
    } while (outcome == DONE);
    return outcome;
}

static void
forget_told(struct server *s)
{
    while (s->told_count > 0)
        envelope_close(&s->told[--s->told_count]);
    free(s->told);
    s->told = NULL;
}

/* ---- the change ------------------------------------------------------------------------ */

static enum outcome
start_as(struct server *s, struct conf *conf, struct report *report)
{
    enum outcome outcome = workers_reach(&s->workers, conf, false, report);

    s->conf = conf;
    if (outcome == DONE && s->accepted.name[0])
        outcome = acceptance_note(&s->accepted, s->workspace.directory, report);
    s->accepted.name[0] = '\0';
    if (outcome == DONE)
        outcome = places_know(conf, s->workspace.directory, &s->places, report);
    return outcome == DONE ? replication_start(s, report) : outcome;
}

/* Afterwards, s->conf is `next`, or still the old configuration if the start failed. */
static enum outcome
replace(struct server *s, struct conf *next, struct report *refused, struct report *report)
{
    struct conf *old = s->conf;
    enum outcome outcome;

    caches_hold(&s->caches, old, next);
    replication_stop(s, clock_ms() + HANG_MS);
    outcome = hear_heirs(s, report);
    if (outcome == DONE && start_as(s, next, refused) != DONE && !s->is_stopping) {
        replication_stop(s, clock_ms() + HANG_MS);
        if (!old->worker_endpoint)
            workers_leave(&s->workers); /* the next reload may name another endpoint */
        outcome = start_as(s, old, report);
    }
    caches_release(&s->caches);
    forget_told(s);
    return outcome;
}

static enum outcome
resume(struct server *s, struct report *report)
{
    bool came;

    server_set_router_args(s);
    inbox_post(s->inbox, "router",
        &(struct message){ .tag = RESUME, .resume = { .pause = s->pause } }, NULL);
    inbox_post(s->inbox, "reader",
        &(struct message){ .tag = REPLACED, .replaced = { .pause = s->pause } }, NULL);
    return await(s, RESUMED, UINT64_MAX, &came, report);
}

static void
give_up(struct server *s, struct report *refused)
{
    inbox_post(s->inbox, "journal", &(struct message){ .tag = SETTLE }, NULL);
    report_set(refused, RETRY, CAUSE_TIMEOUT,
        "the primary and the journal did not come to rest in %d s; nothing was changed",
        FINISH_MS / 1000);
}

/* Not DONE: the server must end.  `refused` has the reason if the old configuration stays. */
static enum outcome
follow(struct server *s, struct conf *next, struct report *refused, struct report *report)
{
    uint64_t began_ms;
    bool came;
    enum outcome outcome;

    inbox_post(s->inbox, "journal",
        &(struct message){ .tag = SETTLE, .settle = { .pause = ++s->pause } }, NULL);
    outcome = await(s, FINISHED, clock_ms() + SETTLE_MS, &came, report);
    if (outcome != DONE || s->is_stopping)
        return outcome;
    began_ms = clock_ms();
    inbox_post(s->inbox, "router",
        &(struct message){ .tag = PAUSE, .pause = { .pause = ++s->pause } }, NULL);
    inbox_post(s->inbox, "reader",
        &(struct message){ .tag = REPLACING, .replacing = { .pause = s->pause } }, NULL);
    outcome = await(s, FINISHED, began_ms + FINISH_MS, &came, report);
    if (outcome == DONE && came)
        outcome = replace(s, next, refused, report);
    else if (outcome == DONE)
        give_up(s, refused);
    if (outcome == DONE && !s->is_stopping)
        outcome = resume(s, report);
    LOG(INFO, "paused", "ms=%" PRIu64, clock_ms() - began_ms);
    return outcome;
}

/* ---- the whole reload ------------------------------------------------------------------- */

/* A store that was left behind may still read its configuration. */
static void
free_unused(struct server *s, struct conf *conf)
{
    if (replication_await_late(s, 0))
        conf_free(&conf);
}

/* Writes the marker before the pause.  Only the catalog has to wait for the pause. */
static enum outcome
mark_accepted(struct server *s, const struct conf *next, struct report *report)
{
    return s->accepted.name[0] ? acceptance_mark(&s->accepted, next, &s->places, report) : DONE;
}

enum outcome
reload(struct server *s, uint64_t request, struct report *report)
{
    struct findings findings = { 0 };
    struct report refused = { CAUSE_NONE, "" };
    struct conf *old = s->conf, *next = findings_read(&findings, old, s->named);
    enum outcome outcome = DONE;

    if (next && server_check_descriptors(next, &refused) == DONE &&
        mark_accepted(s, next, &refused) == DONE)
        outcome = follow(s, next, &refused, report);
    s->accepted.name[0] = '\0';
    findings_tell(&findings, s->inbox, request, next && s->conf != next ? &refused : NULL);
    findings_fini(&findings);
    if (s->conf == next) {
        log_setup((enum log_level) next->log_level, next->log_json);
        http_replace(s->http);
    }
    if (next && !s->is_stopping) /* otherwise the router still uses the old configuration */
        free_unused(s, s->conf == next ? old : next);
    return outcome;
}

enum outcome
reload_accepting(struct server *s, const struct message_take_place *m, struct report *report)
{
    s->accepted = (struct acceptance){ .is_forced = m->forced, .is_served = true };
    snprintf(s->accepted.name, sizeof s->accepted.name, "%.*s", VIEW(m->backup));
    return reload(s, m->request, report);
}

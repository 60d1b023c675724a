#include "tests/sim/runtime/host.h"

#include "actors/runtime/actor.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/memory.h"
#include "tests/sim/checks/trace.h"
#include "tests/sim/runtime/clock.h"
#include "tests/sim/runtime/mail.h"
#include "tests/sim/runtime/threads.h"
#include "tests/sim/runtime/waits.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>
#include <utlist.h>

#define NEVER UINT64_MAX

enum { TURN_NS = 3000, LAST_TURNS = 256, SPIN_TURNS = 100, FOREVER_MS = 3600000 };

struct host {
    const struct actor_kind *kind;
    char name[SIM_NAME_BYTES];
    void *self;
    struct sim_mailbox *mailbox, *clients; /* or NULL */
    uint64_t wake_ms;
    uint64_t turns_ms, turns_in_ms; /* the number of turns in that millisecond */
    uint64_t busy_until_ns;         /* the actor waits for its disk */
    bool is_stopping, has_ended;
    struct pool *pool;
    struct sim_wait pool_wait; /* for the next turn of the pool */
    struct sim_thread *thread; /* lets a turn wait in the middle */
    bool is_in_turn;
    unsigned machine; /* 0: the server */
};

struct actor {
    struct actor *next;
    struct host host;
};

static const struct sim_host_args *args;
static struct actor *actors;
static struct host *whose_turn;      /* NULL: the supervisor's */
static struct sim_mailbox *listener; /* the mailbox for clients */
static bool is_acting;
static uint64_t turns, stop_by_ms = NEVER;

void
sim_host_use(const struct sim_host_args *given)
{
    args = given;
    sim_mail_use(args->random, (struct sim_delay){ args->late_per_mille, args->late_ms });
}

uint64_t
sim_turns(void)
{
    return turns;
}

/* ---- the interface for actors -------------------------------------------------------------- */

void
host_post(struct host *host, const char *to, const struct message *message, struct body *take_body)
{
    if (!sim_post(sim_mailbox(to), view_of(host->name), false, message, take_body) &&
        errno != EAGAIN)
        LOG(ERROR, "post_failed", "from=%s to=%s message=%s", host->name, to,
            message_name(message->tag));
}

enum reply
host_reply(struct host *host, struct view peer, const struct message *message,
    struct body *take_body)
{
    char header[HEADER_BYTES_MAX];
    const size_t length = message_pack(message, header, sizeof header);
    struct envelope *envelope =
        length > 0 ? envelope_open((struct view){ header, length }, view_of(""), take_body) : NULL;

    (void) host;
    if (take_body)
        body_clear(take_body);
    if (!envelope)
        return REPLY_NEVER;
    sim_sum_add((struct view){ header, length });
    args->on_reply(peer, envelope);
    return REPLY_SENT;
}

void
host_wake_at(struct host *host, uint64_t ms)
{
    if (ms < host->wake_ms)
        host->wake_ms = ms;
}

struct pool *
host_pool(struct host *host)
{
    return host->pool;
}

bool
host_is_stopping(const struct host *host)
{
    return host->is_stopping;
}

enum outcome
host_listen(struct host *host, const char *endpoint, const char *curve_dir, size_t connections_max,
    struct report *report)
{
    (void) endpoint, (void) curve_dir, (void) connections_max, (void) report;
    host->clients = listener = sim_mailbox("clients");
    sim_mailbox_open(listener);
    return DONE;
}

enum outcome
host_listen_as_node(struct host *host, const struct conf_cluster *cluster, struct report *report)
{
    (void) host, (void) cluster;
    return report_set(report, REFUSED, CAUSE_UNSUPPORTED, "a simulated world has one server");
}

void
host_welcome(struct host *host, const struct envelope *envelope)
{
    (void) host, (void) envelope;
}

void
host_allow(struct host *host, size_t connections_max)
{
    (void) host, (void) connections_max;
}

bool
sim_is_served(void)
{
    return listener;
}

bool
sim_send(struct view peer, const struct message *message, struct body *take_body)
{
    return listener && sim_post(listener, peer, true, message, take_body);
}

/* ---- a turn --------------------------------------------------------------------------------- */

static const struct handler *
find_handler(const struct actor_kind *kind, enum message_tag tag)
{
    for (size_t i = 0; i < kind->handler_count; i++)
        if (kind->handlers[i].tag == tag)
            return &kind->handlers[i];
    return NULL;
}

static void
dispatch(struct host *host, struct envelope *envelope, bool is_client)
{
    const enum message_tag tag = envelope_message(envelope)->tag;
    const bool for_clients = strcmp(message_sender(tag), "CLIENT") == 0;
    const struct handler *handler = find_handler(host->kind, tag);

    if (handler && (for_clients == is_client || !host->clients))
        handler->handle(host->self, envelope);
    else
        LOG(WARN, "not_for_me", "actor=%s message=%s", host->name, message_name(tag));
}

static uint64_t
drain(struct host *host, struct sim_mailbox *mailbox, uint64_t limit)
{
    struct envelope *envelope;
    uint64_t count = 0;

    while (count < limit && (envelope = sim_mail_take(mailbox))) {
        dispatch(host, envelope, mailbox == host->clients);
        envelope_close(&envelope);
        count++;
    }
    return count;
}

static void
finish(struct host *host)
{
    for (int i = 0; i < LAST_TURNS && drain(host, host->mailbox, UINT64_MAX) > 0; i++)
        if (host->kind->after_batch)
            host->kind->after_batch(host->self);
    host->kind->close(host->self);
    pool_free(&host->pool);
    if (host->clients) {
        sim_mailbox_close(host->clients);
        listener = NULL;
    }
    sim_mailbox_close(host->mailbox);
    sim_mail_arrive(host->name);
    host->has_ended = true;
}

/*
 * Count a turn without work.  An actor that wakes up repeatedly and never waits wastes a processor.
 */
static void
spin_check(struct host *host)
{
    const uint64_t now_ms = clock_ms();

    if (now_ms != host->turns_ms)
        host->turns_in_ms = 0;
    host->turns_ms = now_ms;
    if (++host->turns_in_ms == SPIN_TURNS)
        args->spins(host->name);
}

static void
work(struct host *host)
{
    uint64_t handled = 0;
    bool was_woken = false;

    handled += drain(host, host->mailbox, random_between(args->random, 1, args->batch_max));
    if (host->clients)
        handled += drain(host, host->clients, random_between(args->random, 1, args->batch_max));
    if (sim_wait_due_ns(&host->pool_wait) <= sim_now_ns())
        handled += pool_turn(host->pool);
    if (host->wake_ms <= clock_ms()) {
        host->wake_ms = NEVER;
        was_woken = true;
        if (host->kind->woken)
            host->kind->woken(host->self);
        handled++;
    }
    if (handled > 0 && host->kind->after_batch)
        host->kind->after_batch(host->self);
    if (handled == 1 && was_woken)
        spin_check(host);
}

static void
turn(struct host *host)
{
    if (host->is_stopping)
        finish(host);
    else
        work(host);
    host->is_in_turn = false;
}

static void
take_turns(void *host)
{
    for (;;) {
        turn(host);
        sim_thread_yield();
    }
}

/* Run the turn until its end, or until the actor waits for an outside event. */
static void
begin_turn(struct host *host)
{
    host->is_in_turn = true;
    if (!args->may_wait && !host->is_stopping) { /* the last turn waits for the pool */
        turn(host);
        return;
    }
    if (!host->thread)
        host->thread = sim_thread_own(take_turns, host, host->machine);
    sim_thread_go(host->thread);
}

static void
watch_pool(struct host *host)
{
    const uint64_t due_ms = pool_due_ms(host->pool);

    host->pool_wait.times[0] = sim_wakeup_time(pool_fd(host->pool));
    host->pool_wait.time_count = host->pool_wait.times[0] != NULL;
    host->pool_wait.until_ns = due_ms == NO_DEADLINE ? NEVER : due_ms * 1000000;
}

static void
take_turn(struct host *host)
{
    struct sim_clock *clock = sim_clock();

    turns++;
    whose_turn = host;
    begin_turn(host);
    whose_turn = NULL;
    host->busy_until_ns = clock->now_ns + clock->ahead_ns;
    clock->ahead_ns = 0;
    clock->now_ns += TURN_NS;
    if (!host->is_in_turn && !host->has_ended)
        watch_pool(host);
}

/* ---- scheduling ------------------------------------------------------------------------------ */

static uint64_t
earliest(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static uint64_t
wanted_ns(const struct host *host)
{
    uint64_t at_ns = earliest(sim_mail_due_ns(host->mailbox), sim_wait_due_ns(&host->pool_wait));

    if (host->has_ended)
        return NEVER;
    if (sim_machine_thaws_ns(host->machine) > sim_clock()->now_ns)
        return sim_machine_thaws_ns(host->machine);
    if (host->is_in_turn) {
        at_ns = sim_thread_due_ns(host->thread);
        return at_ns > host->busy_until_ns ? at_ns : host->busy_until_ns;
    }
    if (host->clients)
        at_ns = earliest(at_ns, sim_mail_due_ns(host->clients));
    if (host->wake_ms != NEVER)
        at_ns = earliest(at_ns, host->wake_ms * 1000000);
    if (host->is_stopping)
        at_ns = 0;
    return at_ns > host->busy_until_ns ? at_ns : host->busy_until_ns;
}

/* Pick a random ready actor. If none is ready, return NULL and set the next time. */
static struct host *
pick(uint64_t *next_ns)
{
    const uint64_t now_ns = sim_clock()->now_ns;
    struct host *picked = NULL;
    struct actor *actor;
    uint64_t count = 0;

    LL_FOREACH(actors, actor)
    {
        const uint64_t at_ns = wanted_ns(&actor->host);

        if (at_ns <= now_ns && random_below(args->random, ++count) == 0)
            picked = &actor->host;
        *next_ns = earliest(*next_ns, at_ns);
    }
    return picked;
}

/* Run one event.  False: no event is due before `until_ns`, and the clock has advanced. */
static bool
pass_time(uint64_t until_ns)
{
    struct sim_clock *clock = sim_clock();
    uint64_t next_ns = is_acting ? NEVER : args->next_ns();
    const uint64_t threads_ns = sim_threads_due_ns();
    struct host *host;

    clock->now_ns += clock->ahead_ns; /* the supervisor's own work */
    clock->ahead_ns = 0;
    if (next_ns <= clock->now_ns) {
        is_acting = true;
        args->act();
        is_acting = false;
        return true;
    }
    host = pick(&next_ns);
    if (threads_ns <= clock->now_ns && (!host || random_chance(args->random, 500))) {
        sim_threads_turn();
        return true;
    }
    next_ns = earliest(next_ns, threads_ns);
    if (host) {
        take_turn(host);
        return true;
    }
    if (clock->now_ns >= until_ns)
        return false;
    clock->now_ns = earliest(next_ns, until_ns);
    assert(clock->now_ns != NEVER);
    return clock->now_ns < until_ns;
}

bool
sim_pass(uint64_t until_ns)
{
    return pass_time(until_ns);
}

/* ---- the interface for the supervisor -------------------------------------------------------- */

struct actor *
actor_start(const struct actor_kind *kind, const char *name, const void *given,
    struct report *report)
{
    struct actor *actor = memory_new(sizeof *actor);
    struct host *host = &actor->host;
    struct report why = { CAUSE_INTERNAL, "its mailbox is taken" };
    enum outcome outcome = REFUSED;

    host->kind = kind;
    host->pool = pool_new();
    host->machine = sim_machine();
    snprintf(host->name, sizeof host->name, "%s", name);
    host->self = memory_new(kind->size);
    host->wake_ms = NEVER;
    host->mailbox = sim_mailbox(name);
    whose_turn = host;
    if (sim_mailbox_open(host->mailbox))
        outcome = kind->open(host->self, host, given, &why);
    whose_turn = NULL;
    if (outcome != DONE) {
        report_set(report, REFUSED, CAUSE_CONFIG, "%s: %s", name, why.text);
        sim_mailbox_close(host->mailbox);
        pool_free(&host->pool);
        free(host->self);
        free(actor);
        return NULL;
    }
    watch_pool(host);
    LL_APPEND(actors, actor);
    return actor;
}

bool
actor_stop_by(struct actor **actor, uint64_t ms)
{
    if (!*actor)
        return true;
    (*actor)->host.is_stopping = true;
    while (!(*actor)->host.has_ended && clock_ms() < ms)
        if (sim_machine() > 0)
            poll(NULL, 0, 1);
        else
            pass_time(ms * 1000000);
    if (!(*actor)->host.has_ended)
        return false;
    LL_DELETE(actors, *actor);
    free((*actor)->host.self);
    free(*actor);
    *actor = NULL;
    return true;
}

void
actor_stop(struct actor **actor)
{
    const uint64_t by_ms = sim_machine() > 0 ? NEVER : stop_by_ms;

    while (!actor_stop_by(actor, by_ms == NEVER ? clock_ms() + FOREVER_MS : by_ms)) {
        if (by_ms == NEVER)
            continue;
        LOG(ERROR, "stop_late", "actor=%s", (*actor)->host.name);
        _exit(EXIT_FAILURE);
    }
}

void
sim_hosts_end(unsigned machine)
{
    for (struct actor *actor = actors; actor; actor = actor->next)
        actor->host.has_ended |= actor->host.machine == machine;
}

void
actors_stop_by(uint64_t ms)
{
    stop_by_ms = ms;
}

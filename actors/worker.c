#include "actors/worker.h"

#include "actors/place.h"
#include "actors/worker_internal.h"
#include "base/clock.h"
#include "base/fault.h"
#include "base/log.h"
#include "base/memory.h"

#include <assert.h>
#include <inttypes.h>
#include <openssl/rand.h>

enum { TURN_MS = 50, IDLE_MS = 250, WATCHED_MAX = 64, LEAVE_MS = 5000, END_MS = 3000 };

void
worker_say(struct worker *self, uint64_t channel, const struct message *message,
    struct body *take_body)
{
    const struct passage passage = { self->session, channel };

    message_send(zsock_resolve(self->line),
        (struct view){ (const char *) &passage, sizeof passage }, message, take_body);
}

/* ---- what it may do now ----------------------------------------------------------------------- */

/*
 * A lease that has run out is about to be renewed or ended: who was frozen wakes up with two threads, and
 * this may be the first of them.
 */
static bool
is_leased(struct worker *self, uint64_t session)
{
    while (session && atomic_load(&self->lease.session) == session &&
        clock_awake_ms() >= atomic_load(&self->lease.until_ms))
        poll(NULL, 0, 1);
    return session && atomic_load(&self->lease.session) == session;
}

bool
worker_may_work(struct worker *self)
{
    return is_leased(self, self->session);
}

uint64_t
worker_settles_ms(const struct worker *self)
{
    const struct backend_kind *kind = self->args->kind;

    return kind->settles_ms ? kind->settles_ms(&self->args->backend, &self->landlord) : 0;
}

static bool
still_lets(struct landlord *landlord)
{
    return worker_may_work(
        (struct worker *) (void *) ((char *) landlord - offsetof(struct worker, landlord)));
}

/* Nothing of another session is done any more. */
static void
follow_session(struct worker *self, uint64_t session)
{
    if (session == self->session)
        return;
    mounts_leave(self);
    self->session = session;
}

/* ---- the loop --------------------------------------------------------------------------------- */

static void
on_released(struct worker *self, const struct message_released *m)
{
    char *reason = view_dup(m->reason);

    self->is_released = true;
    LOG(INFO, "released", "backup=%s reason=%s", self->args->backup, log_quote(reason));
    free(reason);
}

static void
follow_order(struct worker *self, struct envelope **envelope)
{
    struct passage passage;

    memcpy(&passage, envelope_peer(*envelope).at, sizeof passage);
    if (!is_leased(self, passage.session))
        return;
    follow_session(self, passage.session);
    fault_point("order");
    if (!is_leased(self, passage.session)) /* to drop the last one may have taken its time */
        return;
    if (envelope_message(*envelope)->tag == RELEASED)
        on_released(self, &envelope_message(*envelope)->released);
    else
        mounts_hear(self, passage.channel, envelope);
}

/* False if there is more. */
static bool
follow_orders(struct worker *self)
{
    const uint64_t end_ms = clock_ms() + TURN_MS;
    struct envelope *envelope;

    while (clock_ms() < end_ms) {
        const int got = message_receive(zsock_resolve(self->line), true, &envelope);

        if (got == 0)
            return true;
        assert(got > 0);
        follow_order(self, &envelope);
        envelope_close(&envelope);
    }
    return false;
}

/* One that is not alone has others take over first. */
static uint64_t
leave(struct worker *self)
{
    if (!self->args->kind->seen || !self->session)
        return 0;
    worker_say(self, 0,
        &(struct message){ .tag = LEAVE, .leave = { view_of("it was told to end") } }, NULL);
    return clock_ms() + LEAVE_MS;
}

static void
run(struct worker *self)
{
    struct pollfd fds[2 + WATCHED_MAX] = { { self->args->stop, POLLIN, 0 } };
    uint64_t until_ms = UINT64_MAX;

    while (clock_ms() < until_ms && !self->is_released) {
        int timeout_ms = IDLE_MS, count;

        if (!is_leased(self, self->session)) {
            follow_session(self, 0);
            if (until_ms < UINT64_MAX) /* nobody is left who would release it */
                return;
        }
        mounts_turn(self);
        if (!follow_orders(self))
            timeout_ms = 0;
        fds[1] = (struct pollfd){ (int) zsock_fd(self->line), POLLIN, 0 };
        count = mounts_watch(self, fds + 2, WATCHED_MAX, &timeout_ms);
        poll(fds, (nfds_t) (2 + count), timeout_ms);
        if (fds[0].revents) {
            until_ms = leave(self);
            fds[0].fd = -1;
        }
    }
}

/* What has begun, lest a successor waits until nothing of it can come any more. */
static void
end_changes(struct worker *self)
{
    const uint64_t until_ms = clock_ms() + END_MS;

    while (mounts_change(self) && worker_may_work(self) && clock_ms() < until_ms) {
        struct pollfd fds[WATCHED_MAX];
        int timeout_ms = IDLE_MS;
        const int count = mounts_watch(self, fds, WATCHED_MAX, &timeout_ms);

        poll(fds, (nfds_t) count, timeout_ms);
        mounts_turn(self);
    }
}

/* ---- beginning and end ------------------------------------------------------------------------- */

/* What may be under way is bounded by the server. */
static zsock_t *
end_new(void)
{
    zsock_t *end = zsock_new(ZMQ_PAIR);

    assert(end);
    zsock_set_sndhwm(end, 0);
    zsock_set_rcvhwm(end, 0);
    return end;
}

/* The name is free again at once, and not when libzmq has closed the socket. */
static void
connect_ends(zsock_t *one, zsock_t *other, uint64_t instance)
{
    char name[48];
    int failed;

    snprintf(name, sizeof name, "inproc://knarr-line-%" PRIx64, instance);
    failed = zsock_bind(one, "%s", name);

    assert(!failed);
    failed = zsock_connect(other, "%s", name);
    assert(!failed);
    (void) failed;
    zsock_unbind(one, "%s", name);
}

/* What is kept in memory only is there as long as somebody has it open. */
static enum outcome
hold_place(const struct worker_args *args, struct backend **held, struct report *report)
{
    enum outcome outcome;

    if (args->kind->traits & KEEPS_OVER_RESTART)
        return DONE;
    outcome = args->kind->open(held, &args->backend, report);
    return outcome == DONE ? place_mark_fleeting(args->kind, *held, report) : outcome;
}

static void
serve(struct worker *self, struct line_args *line)
{
    zactor_t *thread = zactor_new(line_main, line);

    assert(thread);
    run(self);
    end_changes(self);
    mounts_drop(self);
    line->settles_ms = worker_settles_ms(self);
    zactor_destroy(&thread);
}

enum outcome
worker_run(const struct worker_args *args, struct report *report)
{
    struct worker worker = { .args = args, .landlord = { still_lets } };
    struct line_args line = { .worker = args, .lease = &worker.lease };
    struct backend *held = NULL;
    enum outcome outcome = share_look(args, &line.has_locks, report);

    if (outcome == DONE)
        outcome = hold_place(args, &held, report);
    if (outcome != DONE) {
        args->kind->close(&held);
        return outcome;
    }
    if (RAND_bytes((unsigned char *) &line.instance, sizeof line.instance) != 1)
        memory_exhausted();
    worker.changes = line.instance >> 8; /* it names temporary files, beside those of others */
    worker.line = end_new();
    line.place = end_new();
    connect_ends(worker.line, line.place, line.instance);
    serve(&worker, &line);
    zsock_destroy(&worker.line);
    zsock_destroy(&line.place);
    args->kind->close(&held);
    return DONE;
}

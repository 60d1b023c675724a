#include "actors/worker/worker.h"

#include "actors/place/place.h"
#include "actors/worker/worker_internal.h"
#include "base/clock.h"
#include "base/fault/fault.h"
#include "base/log.h"
#include "base/memory.h"

#include <assert.h>
#include <inttypes.h>
#include <openssl/rand.h>

enum { TURN_MS = 50, IDLE_MS = 250, LOCK_AGAIN_MS = 2 };

void
worker_send(struct worker *self, uint64_t channel, const struct message *message,
    struct body *take_body)
{
    const struct passage passage = { self->session, channel };

    message_send(zsock_resolve(self->line),
        (struct view){ (const char *) &passage, sizeof passage }, message, take_body);
}

/* ---- the lease ------------------------------------------------------------------------------ */

/*
 * If the lease has expired, wait until the line thread renews or ends the lease.  After a freeze,
 * the main thread may wake up before the line thread.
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

/* Drop the requests of the previous session. */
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
follow_order(struct worker *self, struct envelope **envelope)
{
    struct passage passage;

    memcpy(&passage, envelope_peer(*envelope).at, sizeof passage);
    if (!is_leased(self, passage.session))
        return;
    follow_session(self, passage.session);
    fault_point("order");
    if (!is_leased(self, passage.session)) /* follow_session() may have taken long */
        return;
    mounts_receive(self, passage.channel, envelope);
}

/* False if orders remain. */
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

static void
run(struct worker *self)
{
    struct pollfd fds[] = { { self->args->stop, POLLIN, 0 },
        { (int) zsock_fd(self->line), POLLIN, 0 } };

    while (!fds[0].revents) {
        if (!is_leased(self, self->session))
            follow_session(self, 0);
        mounts_turn(self);
        if (follow_orders(self))
            poll(fds, 2, mounts_wait(self) ? LOCK_AGAIN_MS : IDLE_MS);
        else
            poll(fds, 2, 0);
    }
}

/* ---- start and stop ------------------------------------------------------------------------- */

/* No high-water marks: the server limits the data under way. */
static zsock_t *
end_new(void)
{
    zsock_t *end = zsock_new(ZMQ_PAIR);

    assert(end);
    zsock_set_sndhwm(end, 0);
    zsock_set_rcvhwm(end, 0);
    return end;
}

/* Unbind at once: libzmq would free the name only some time after the close. */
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

/* A place in memory exists only while a handle is open. */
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
    mounts_drop(self);
    zactor_destroy(&thread);
}

enum outcome
worker_run(const struct worker_args *args, struct report *report)
{
    struct worker worker = { .args = args };
    struct line_args line = { .worker = args, .lease = &worker.lease };
    struct backend *held = NULL;
    enum outcome outcome = lock_check(args, report);

    assert(args->kind->traits & ENDS_AT_ONCE);
    if (outcome == DONE)
        outcome = hold_place(args, &held, report);
    if (outcome != DONE) {
        args->kind->close(&held);
        return outcome;
    }
    if (RAND_bytes((unsigned char *) &line.instance, sizeof line.instance) != 1)
        memory_exhausted();
    worker.changes = line.instance >> 8; /* temporary names differ between workers */
    worker.line = end_new();
    line.place = end_new();
    connect_ends(worker.line, line.place, line.instance);
    serve(&worker, &line);
    zsock_destroy(&worker.line);
    zsock_destroy(&line.place);
    args->kind->close(&held);
    return DONE;
}

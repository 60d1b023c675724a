/*
 * leaving - ends the open requests when the server stops.
 *
 *     a stop ──▶ take no new request, ──▶ send LEAVING, ──▶ deliver the ──▶ close
 *                answer the open ones     drop the rest     last answers
 *
 * LEAVING tells a client which of its unanswered requests it can safely send to the next server.
 * After an ordinary stop there may be no next server for a long time, so these are only the requests
 * that came too late, and the others fail at once.
 *
 * A restart should fail no request, and each open one is in one of three states:
 *
 *     not sent to the journal    It has had no effect, so the client repeats it. This includes reads,
 *                                WAIT_SYNC, and uploads at any point.
 *     sent, but not applied      It gets more time. If the primary hangs even then, LEAVING forbids
 *                                the client to repeat it, because it might be applied twice.
 *     applied, awaits backups    The client gets the number of the change, and waits for that.
 */

#include "actors/router/router_internal.h"

#include "base/clock.h"

#include <sys/param.h>

enum {
    ANSWER_MS = 1000, /* for open requests */
    CHANGE_MS = 2500, /* for changes that wait only for the disk. All that a stop can spare */
    APPLY_MS = 8000,  /* in a restart, for the changes that the journal has got */
    DELIVER_MS = 500, /* for clients that read slowly */
};

/* Return how long after the start of the stop we still wait for the answer to a request. */
static uint64_t
grace_ms(const struct request *r)
{
    const bool is_restarting = r->router->args->is_restarting;

    if (!r->session || r->tag == WAIT_SYNC || r->tag == SERVE ||
        (r->change.waits && !is_restarting))
        return 0;
    if (is_restarting)
        return r->commit.is_sent && r->commit.seq == 0 ? APPLY_MS : ANSWER_MS;
    return r->locked.has_lock && !r->upload.expects_data && r->commit.seq == 0 ? CHANGE_MS
                                                                               : ANSWER_MS;
}

static void
send_leaving(struct router *self, struct session *session)
{
    uint64_t last_id = self->args->is_restarting ? 0 : session->last_id;
    struct request *r, *next;

    HASH_ITER(hh_client, session->requests, r, next)
    {
        if (r->commit.seq > 0 && self->args->is_restarting)
            change_hand_over_wait(r);
        else if (r->commit.is_sent)
            last_id = MAX(last_id, r->id);
    }
    session_send(self, session, &(struct message){ .tag = LEAVING, .leaving = { last_id } }, NULL);
}

static void
leave(struct router *self)
{
    self->left_ms = clock_ms();
    for (struct session *session = self->by_age; session; session = session->next)
        send_leaving(self, session);
    while (self->requests)
        request_free(self->requests);
}

/* A poll that waits for changes gets an empty page, and its client asks the next server. */
static void
begin_stop(struct router *self)
{
    self->stopped_ms = clock_ms();
    for (struct request *r = self->requests; r; r = r->hh.next)
        if (r->tag == CHANGES)
            request_abandon(r);
}

/* Return true if the time has not come yet, and wake the router then. */
static bool
waits_until(struct router *self, uint64_t until_ms)
{
    if (clock_ms() >= until_ms)
        return false;
    host_wake_at(self->host, until_ms);
    return true;
}

bool
leaving_advance(void *router)
{
    struct router *self = router;
    uint64_t longest_ms = 0;

    if (self->stopped_ms == 0)
        begin_stop(self);
    for (const struct request *r = self->requests; r; r = r->hh.next)
        longest_ms = MAX(longest_ms, grace_ms(r));
    if (waits_until(self, self->stopped_ms + longest_ms))
        return true;
    if (self->left_ms == 0)
        leave(self);
    return self->blocked && waits_until(self, self->left_ms + DELIVER_MS);
}

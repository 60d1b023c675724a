/*
 * The connection to the server.  A separate thread sends heartbeats, also while the disk is slow.
 *
 *     server ══ link ══ line ──orders──▶ place (worker.c)
 *                            ◀─answers──
 *
 * Every message from the server renews the lease.  After LEASE_MS of silence the session ends: the
 * server may have evicted the worker, and a successor may have the backup.
 */
#include "actors/worker/lease.h"
#include "actors/worker/worker_internal.h"

#include "base/clock.h"
#include "base/fault/fault.h"
#include "base/log.h"

#include <assert.h>
#include <inttypes.h>
#include <openssl/crypto.h>

enum {
    BEAT_MS = 1000,
    AGAIN_MS = 500,
    COMPLAIN_MS = 60000,
    LINGER_MS = 500,
    FRAME_MAX = (1 << 20) + HEADER_BYTES_MAX,
};

struct line {
    const struct worker_args *args;
    struct lease *lease;
    uint64_t instance;
    zsock_t *server; /* or NULL */
    zsock_t *place;
    struct link link;  /* without a session until the server answers the HAIL */
    uint64_t heard_ms; /* the connect, or the last message from the server; clock_awake_ms() */
    uint64_t beat_ms, dial_ms;
    uint64_t complain_ms; /* earliest time to log the next refusal */
};

/* ---- the session --------------------------------------------------------------------------- */

/* Stop executing the requests of the session. */
static void
forget_session(struct line *self)
{
    atomic_store(&self->lease->session, 0);
    link_end(&self->link);
}

static void
hang_up(struct line *self)
{
    forget_session(self);
    zsock_destroy(&self->server);
    self->dial_ms = clock_ms() + AGAIN_MS;
}

/*
 * False if the lease has expired; keep_alive() then ends the session.  After a freeze, a received
 * message may be older than the eviction.
 */
static bool
renew_lease(struct line *self)
{
    const uint64_t now_ms = clock_awake_ms();

    if (now_ms >= self->heard_ms + LEASE_MS)
        return false;
    self->heard_ms = now_ms;
    atomic_store(&self->lease->until_ms, now_ms + LEASE_MS);
    return true;
}

static void
hail(struct line *self)
{
    link_hail(zsock_resolve(self->server), NULL,
        &(struct message){
            .tag = HAIL,
            .hail = { .protocol = LINK_PROTOCOL,
                .program = view_of("knarr-worker " KNARR_VERSION),
                .backup = view_of(self->args->backup),
                .instance = self->instance,
                .packs = self->args->packs,
                .rate = self->args->rate },
        });
}

static void
set_keys(struct line *self)
{
    zcert_t *own = self->args->key ? zcert_load(self->args->key) : NULL;
    zcert_t *theirs = self->args->server_key ? zcert_load(self->args->server_key) : NULL;

    if (own && theirs) {
        zcert_apply(own, self->server);
        zsock_set_curve_serverkey(self->server, zcert_public_txt(theirs));
    }
    zcert_destroy(&own);
    zcert_destroy(&theirs);
}

static void
dial(struct line *self)
{
    self->server = zsock_new(ZMQ_DEALER);
    assert(self->server);
    zsock_set_linger(self->server, 0);
    zsock_set_sndhwm(self->server, 0);
    zsock_set_maxmsgsize(self->server, FRAME_MAX);
    zsock_set_handshake_ivl(self->server, LEASE_MS); /* six round trips */
    zsock_set_ipv6(self->server, 1);
    set_keys(self);
    self->heard_ms = clock_awake_ms();
    if (zsock_connect(self->server, "%s", self->args->server) == 0)
        hail(self);
    else
        hang_up(self);
}

/* ---- messages from the server --------------------------------------------------------------- */

static void
on_admit(struct line *self, const struct message_admit *m)
{
    if (m->session == 0 && clock_ms() >= self->complain_ms) {
        LOG(WARN, "not_admitted", "server=%s reason=%.*s", self->args->server, VIEW(m->reason));
        self->complain_ms = clock_ms() + COMPLAIN_MS;
    }
    if (m->session == 0) {
        hang_up(self);
        return;
    }
    self->complain_ms = 0;
    link_begin(&self->link, m->session, self->args->packs, self->args->rate);
    atomic_store(&self->lease->session, m->session);
    LOG(INFO, "admitted", "server=%s backup=%s", self->args->server, self->args->backup);
}

/* ASTRAY: libzmq has connected again, or the server has ended the session, perhaps long ago. */
static void
on_control(struct line *self, struct parcel *parcel)
{
    struct envelope *envelope = parcel_open(parcel);
    const struct message *message = envelope ? envelope_message(envelope) : NULL;
    const uint64_t session = self->link.session;

    if (message && message->tag == ADMIT && !session && renew_lease(self)) {
        on_admit(self, &message->admit);
    } else if (message && message->tag == ASTRAY && session && message->astray.session == session) {
        forget_session(self);
        hail(self);
    }
    envelope_close(&envelope);
}

static void
pass_order(struct line *self, struct parcel *parcel)
{
    const struct passage passage = { self->link.session, parcel->channel };
    struct envelope *envelope = parcel_open(parcel);

    if (envelope)
        message_send(zsock_resolve(self->place),
            (struct view){ (const char *) &passage, sizeof passage }, envelope_message(envelope),
            envelope_body(envelope));
    envelope_close(&envelope);
}

static void
receive(struct line *self, struct parcel *parcel)
{
    fault_point("heard");
    if (parcel->session == 0) {
        on_control(self, parcel);
        return;
    }
    if (parcel->session != self->link.session || !renew_lease(self))
        return;
    if (link_receive(&self->link, parcel))
        pass_order(self, parcel);
    else
        hang_up(self);
}

/* ---- the loop --------------------------------------------------------------------------------- */

static void
receive_server(struct line *self)
{
    const uint64_t end_ms = clock_ms() + BEAT_MS / 4;
    struct parcel parcel;
    int got = 1;

    while (self->server && clock_ms() < end_ms &&
        (got = parcel_receive(zsock_resolve(self->server), false, &parcel))) {
        if (got < 0)
            continue;
        receive(self, &parcel);
        parcel_clear(&parcel);
    }
}

static void
pass_answers(struct line *self)
{
    struct envelope *envelope;
    struct passage passage;
    int got;

    while ((got = message_receive(zsock_resolve(self->place), true, &envelope)) != 0) {
        assert(got > 0);
        memcpy(&passage, envelope_peer(envelope).at, sizeof passage);
        if (self->link.session && passage.session == self->link.session)
            link_send(&self->link, zsock_resolve(self->server), NULL, passage.channel,
                envelope_message(envelope), envelope_body(envelope));
        envelope_close(&envelope);
    }
}

static void
keep_alive(struct line *self)
{
    const uint64_t now = clock_ms(), silent_ms = clock_awake_ms() - self->heard_ms;

    if (self->server && silent_ms >= LEASE_MS) {
        if (self->link.session)
            LOG(WARN, "server_lost", "silent_ms=%" PRIu64, silent_ms);
        hang_up(self);
    }
    if (!self->server && now >= self->dial_ms)
        dial(self);
    if (self->link.session && now >= self->beat_ms + BEAT_MS) {
        self->beat_ms = now;
        link_beat(&self->link, zsock_resolve(self->server), NULL);
    }
}

/* Send data that waited for bandwidth.  Returns the time until the next call. */
static int
send_more(struct line *self)
{
    const int wait_ms =
        self->link.session ? link_pump(&self->link, zsock_resolve(self->server), NULL) : -1;

    return wait_ms >= 0 && wait_ms < BEAT_MS / 4 ? wait_ms : BEAT_MS / 4;
}

static void
send_farewell(struct line *self)
{
    if (!self->link.session)
        return;
    link_hail(zsock_resolve(self->server), NULL,
        &(struct message){ .tag = FAREWELL, .farewell = { .session = self->link.session } });
    zsock_set_linger(self->server, LINGER_MS);
}

void
line_main(zsock_t *pipe, void *arg)
{
    const struct line_args *args = arg;
    struct line self = { .args = args->worker,
        .lease = args->lease,
        .instance = args->instance,
        .place = args->place };
    zmq_pollitem_t items[] = { { zsock_resolve(pipe), -1, ZMQ_POLLIN, 0 },
        { zsock_resolve(self.place), -1, ZMQ_POLLIN, 0 }, { NULL, -1, ZMQ_POLLIN, 0 } };

    zsock_signal(pipe, 0);
    while (!(items[0].revents & ZMQ_POLLIN)) {
        keep_alive(&self); /* first: after a freeze, received requests are stale */
        receive_server(&self);
        pass_answers(&self);
        items[2].socket = self.server ? zsock_resolve(self.server) : NULL;
        zmq_poll(items, self.server ? 3 : 2, send_more(&self));
    }
    pass_answers(&self);
    send_farewell(&self);
    link_end(&self.link);
    zsock_destroy(&self.server);
    OPENSSL_thread_stop(); /* czmq does not wait for the end of the thread */
}

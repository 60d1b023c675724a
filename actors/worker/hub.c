#include "actors/worker/hub.h"

#include "actors/runtime/binding.h"
#include "actors/runtime/curve.h"
#include "actors/runtime/sender.h"
#include "actors/worker/hub_internal.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/memory.h"
#include "base/system/socket_file.h"
#include "transport/peer.h"

#include <assert.h>
#include <errno.h>
#include <openssl/crypto.h>
#include <sys/param.h>
#include <sys/prctl.h>
#include <sys/stat.h>

enum {
    LINGER_MS = 250,
    AT_ONCE = 1000, /* messages */
    WORKERS_MAX = 256,
    FRAME_MAX = (1 << 20) + HEADER_BYTES_MAX,
    HANDSHAKE_MS = 5000,
};

/* Handle a limited number of messages, so a busy peer cannot starve the remaining peers. */
static void
receive_some(struct hub *self)
{
    struct envelope *envelope;
    struct link_message incoming;
    int got;

    for (unsigned i = 0; i < AT_ONCE; i++) {
        got = message_receive(zsock_resolve(self->proxies), true, &envelope);
        if (got == 0)
            break;
        if (got > 0 && envelope_message(envelope)->tag == FIND_WORKER)
            hub_history_answer(self, envelope);
        else if (got > 0 && envelope_message(envelope)->tag == SHARE_KEYS)
            key_changes_add(self, envelope);
        else if (got > 0 && envelope_message(envelope)->tag == ACCESS &&
            !sender_may_be_gateway(envelope))
            relay_to_worker(self, &envelope);
        envelope_close(&envelope);
    }
    for (unsigned i = 0;
         i < AT_ONCE && message_receive(zsock_resolve(self->mailbox), false, &envelope) > 0; i++) {
        if (envelope_message(envelope)->tag == KEYS_SHARED)
            key_changes_end(self, &envelope_message(envelope)->keys_shared);
        else
            relay_to_worker(self, &envelope);
        envelope_close(&envelope);
    }
    for (unsigned i = 0; i < AT_ONCE; i++) {
        got = link_message_receive(zsock_resolve(self->workers), true, &incoming);
        if (got == 0)
            break;
        if (got < 0)
            continue;
        session_receive(self, &incoming);
        link_message_clear(&incoming);
    }
}

/* A call of hub_listen(), for the thread that owns the socket. */
struct listen_order {
    const char *endpoint, *curve_dir;
    struct report *report;
    enum outcome outcome;
};

/* Bind the socket for workers. The endpoint of the standbys keeps its own key. */
static enum outcome
bind_for_workers(struct hub *self, const char *endpoint, const char *curve_dir,
    struct report *report)
{
    zactor_t *zap = NULL;

    if (curve_dir && curve_authenticate(self->workers, curve_dir, true, &zap, report) != DONE)
        return REFUSED;
    if (self->zap)
        zactor_destroy(&zap);
    else
        self->zap = zap;
    if (!binding_open(self->workers, endpoint))
        return report_set(report, REFUSED, CAUSE_CONFIG, "cannot listen for workers at %s: %s",
            endpoint, zmq_strerror(errno));
    self->endpoint = zsock_last_endpoint(self->workers);
    keys_use(self, curve_dir);
    return DONE;
}

/* Take an order from the pipe. False: the hub must stop. */
static bool
take_order(struct hub *self, zsock_t *pipe)
{
    struct listen_order *order = NULL;
    char *word = NULL;

    zsock_recv(pipe, "sp", &word, &order);
    free(word);
    if (!order)
        return false;
    if (order->endpoint && !self->endpoint) {
        order->outcome = bind_for_workers(self, order->endpoint, order->curve_dir, order->report);
    } else if (!order->endpoint && self->endpoint) {
        zsock_unbind(self->workers, "%s", self->endpoint);
        zstr_free(&self->endpoint);
    }
    zsock_signal(pipe, 0);
    return true;
}

enum outcome
hub_listen(struct hub *self, const char *endpoint, const char *curve_dir, struct report *report)
{
    struct listen_order order = { endpoint, curve_dir, report, DONE };

    zsock_send(self->thread, "sp", "listen", &order);
    zsock_wait(self->thread);
    return order.outcome;
}

/* Send data that waited for bandwidth.  Returns the time that the loop may sleep; -1: no limit. */
static long
send_more(struct hub *self)
{
    const uint64_t sessions_ms = sessions_pump(self), relay_ms = relay_due_ms(self);
    const uint64_t due_ms = MIN(sessions_ms, relay_ms), now_ms = clock_ms();

    return due_ms == UINT64_MAX ? -1 : (long) (MAX(due_ms, now_ms) - now_ms);
}

static void
thread_main(zsock_t *pipe, void *arg)
{
    struct hub *self = arg;
    zmq_pollitem_t items[] = {
        { zsock_resolve(pipe), -1, ZMQ_POLLIN, 0 },
        { zsock_resolve(self->proxies), -1, ZMQ_POLLIN, 0 },
        { zsock_resolve(self->workers), -1, ZMQ_POLLIN, 0 },
        { zsock_resolve(self->mailbox), -1, ZMQ_POLLIN, 0 },
    };

    prctl(PR_SET_NAME, "hub"); /* for top and perf */
    outlet_open(&self->journal, "journal");
    outlet_open(&self->reader, "reader");
    outlet_open(&self->verifier, "verifier");
    outlet_open(&self->recovery, "recovery");
    zsock_signal(pipe, 0);
    while (!(items[0].revents & ZMQ_POLLIN) || take_order(self, pipe)) {
        zmq_poll(items, 4, send_more(self));
        sessions_follow_reload(self);
        receive_some(self);
        sessions_tick(self);
        relay_tick(self);
    }
    sessions_free(self);
    key_changes_free(self);
    hub_history_free(self);
    relay_free(self);
    outlet_close(&self->journal);
    outlet_close(&self->reader);
    outlet_close(&self->verifier);
    outlet_close(&self->recovery);
    OPENSSL_thread_stop(); /* czmq does not wait for the end of the thread */
}

/* ---- start and stop ------------------------------------------------------------------------- */

static enum outcome
listen_at(struct hub *self, const struct hub_args *args, struct report *report)
{
    zsock_t *socket = self->workers;

    zsock_set_maxmsgsize(socket, FRAME_MAX);
    zsock_set_handshake_ivl(socket, HANDSHAKE_MS);
    zsock_set_sndhwm(socket, 0); /* windows limit the data under way */
    zsock_set_router_mandatory(socket, 1);
    zsock_set_ipv6(socket, 1);
    zsock_set_linger(socket, LINGER_MS);
    self->limit = connection_limit_open(zsock_resolve(socket), WORKERS_MAX);
    if (args->endpoint && bind_for_workers(self, args->endpoint, args->curve_dir, report) != DONE)
        return REFUSED;
    if (!self->leader)
        return DONE;
    self->invitations = conf_node_invitations(self->leader);
    return curve_bind_node(socket, &self->leader->cluster, 0, self->invitations, &self->zap,
        report);
}

/*
 * Bind the socket for commands on this machine. Only the owner may connect: the socket gives full
 * access to the backups.
 */
static void
listen_for_commands(struct hub *self, const char *endpoint)
{
    const char *path = strstr(endpoint, "://") + 3;

    if (!socket_file_may_bind(endpoint) || zsock_bind(self->proxies, "%s", endpoint) < 0 ||
        chmod(path, 0600) != 0)
        LOG(WARN, "hub_not_shared", "endpoint=%s reason=%s", endpoint,
            log_quote(zmq_strerror(errno)));
}

struct hub *
hub_open(const struct hub_args *args, struct report *report)
{
    struct hub *self = memory_new(sizeof *self);
    int failed;

    keys_begin(self);
    self->leader = conf_hold(args->leader);
    self->ticket = clock_wall_ns(); /* a worker may still answer the last server */
    self->expects_all_until_ms = clock_ms() + WORKER_WAIT_MS;
    self->proxies = zsock_new(ZMQ_ROUTER);
    self->workers = zsock_new(ZMQ_ROUTER);
    self->mailbox = mailbox_open("hub");
    assert(self->proxies && self->workers && self->mailbox);
    peer_require_handshake(zsock_resolve(self->proxies));
    peer_require_handshake(zsock_resolve(self->workers));
    zsock_set_sndhwm(self->proxies, 0);
    zsock_set_rcvhwm(self->proxies, 0);
    zsock_set_router_mandatory(self->proxies, 1);
    if (args->own_endpoint)
        listen_for_commands(self, args->own_endpoint);
    /* Last, because our own threads have no address: see peer_is_known(). */
    failed = zsock_bind(self->proxies, HUB_ENDPOINT);
    assert(!failed);
    (void) failed;
    if (listen_at(self, args, report) == DONE) {
        self->thread = zactor_new(thread_main, self);
        assert(self->thread);
    } else {
        hub_close(&self);
    }
    return self;
}

void
hub_close(struct hub **hub)
{
    struct hub *self = *hub;

    *hub = NULL;
    if (!self)
        return;
    zactor_destroy(&self->thread);
    connection_limit_close(&self->limit);
    zsock_destroy(&self->workers);
    zsock_unbind(self->proxies, HUB_ENDPOINT); /* libzmq closes sockets asynchronously */
    zsock_destroy(&self->proxies);
    mailbox_close(&self->mailbox);
    zactor_destroy(&self->zap);
    keys_end(self);
    conf_free(&self->leader);
    free(self->endpoint);
    free(self->invitations);
    free(self);
}

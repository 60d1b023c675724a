/*
 * actor - the thread of every actor: its loop, its start and its end.
 *
 * The socket for clients is a ROUTER with every available limit set.
 */

#include "actors/runtime/actor.h"

#include "actors/runtime/binding.h"
#include "actors/runtime/connection_limit.h"
#include "actors/runtime/curve.h"
#include "actors/runtime/mailbox.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/memory.h"
#include "base/system/pool.h"
#include "base/system/thread.h"
#include "transport/peer.h"

#include <assert.h>
#include <czmq.h>
#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <stdatomic.h>
#include <string.h>
#include <sys/param.h>
#include <sys/prctl.h>
#include <unistd.h>

enum {
    TURN_MESSAGES = 512, /* received before after_batch() is called */
    /*
     * Bytes of a frame. libzmq allocates a frame as soon as a peer announces it, and disconnects a
     * peer that announces more. A body that is slightly too long still arrives, and gets an error
     * message.
     */
    CLIENT_FRAME_MAX = (1 << 20) + HEADER_BYTES_MAX,
    CLIENT_BACKLOG = 48, /* unread messages per peer: 48 MiB in chunks */
    CLIENT_HANDSHAKE_MS = 5000,
    OUTLETS_MAX = 128,
    LAST_TURNS = 256, /* after the request to stop */
    WARN_MS = 1000,
    POLL_MAX_MS = 3600000,
};

static _Atomic uint64_t stop_by_ms = NO_DEADLINE; /* until the supervisor stops all actors */

/*
 * A socket that the loop reads. Its descriptor signals only messages that arrive after a read found
 * the socket empty. Until that read, the socket may have more messages.
 */
struct input {
    zsock_t *socket; /* or NULL */
    bool may_have_more;
};

struct host {
    const struct actor_kind *kind;
    char name[MAILBOX_NAME_BYTES];
    void *self;
    struct wakeup *stop; /* set by the owner */
    struct input mailbox, clients;
    struct connection_limit *limit; /* limits the connections of clients */
    zactor_t *curve;                /* checks the keys of clients; or NULL */
    struct outlet outlets[OUTLETS_MAX];
    size_t outlet_count;
    struct pool *pool;
    uint64_t wake_ms;
    uint64_t unlogged, quiet_until_ms; /* wrong messages not logged yet; time of the next line */
    atomic_bool is_stopping;           /* set by the owner */
};

struct actor {
    struct host host;
    struct thread *thread;
    struct mutex mutex;
    struct condition *ended;
    bool has_ended;
};

/* Find or open an outlet. "backup/1@7" replaces "backup/1"; see mailbox.h. */
static struct outlet *
outlet_to(struct host *host, const char *name)
{
    const size_t slot = strcspn(name, "@");
    struct outlet *outlet = host->outlets, *end = outlet + host->outlet_count;

    while (outlet < end &&
        (strncmp(outlet->name, name, slot) != 0 || strcspn(outlet->name, "@") != slot))
        outlet++;
    if (outlet < end && strcmp(outlet->name, name) == 0)
        return outlet;
    if (outlet == end)
        host->outlet_count++;
    assert(host->outlet_count <= OUTLETS_MAX);
    outlet_close(outlet);
    outlet_open(outlet, name);
    return outlet;
}

/*
 * Send a message to an actor. Log only the first failed post to an ended actor. During shutdown
 * such failures are normal, because actors stop one by one.
 */
void
host_post(struct host *host, const char *to, const struct message *message, struct body *take_body)
{
    struct outlet *outlet = outlet_to(host, to);
    void *socket = zsock_resolve(outlet->socket);
    bool was_gone = outlet->is_gone || strchr(to, '/'); /* a reload may stop numbered actors */
    bool sent = message_send(socket, view_of(""), message, take_body);

    outlet->is_gone = !sent && errno == EAGAIN;
    if (!sent && !(outlet->is_gone && (was_gone || stop_by_ms != NO_DEADLINE)))
        LOG(ERROR, "post_failed", "from=%s to=%s message=%s reason=%s", host->name, to,
            message_name(message->tag),
            log_quote(outlet->is_gone ? "it has ended" : strerror(errno)));
}

enum reply
host_reply(struct host *host, struct view peer, const struct message *message,
    struct body *take_body)
{
    host->clients.may_have_more = true; /* a send can consume the signal of new input */
    if (message_send(zsock_resolve(host->clients.socket), peer, message, take_body))
        return REPLY_SENT;
    return errno == EAGAIN ? REPLY_LATER : REPLY_NEVER;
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
    zsock_t *socket = zsock_new(ZMQ_ROUTER);

    assert(socket);
    /* A client on this machine first learns why we drop it: see refuse(). */
    if (!view_begins(view_of(endpoint), "ipc://"))
        peer_require_handshake(zsock_resolve(socket));
    peer_size_buffer(zsock_resolve(socket), endpoint);
    if (curve_dir && curve_authenticate(socket, curve_dir, false, &host->curve, report) != DONE) {
        zsock_destroy(&socket);
        return REFUSED;
    }
    peer_choose_family(zsock_resolve(socket), endpoint);
    zsock_set_maxmsgsize(socket, CLIENT_FRAME_MAX);
    zsock_set_handshake_ivl(socket, CLIENT_HANDSHAKE_MS);
    zsock_set_sndhwm(socket, CLIENT_BACKLOG);
    zsock_set_rcvhwm(socket, CLIENT_BACKLOG);
    zsock_set_router_mandatory(socket, 1);
    zsock_set_linger(socket, 1000);
    host->limit = connection_limit_open(zsock_resolve(socket), connections_max);
    if (!binding_open(socket, endpoint) || !connection_limit_restrict(endpoint)) {
        report_set(report, REFUSED, CAUSE_CONFIG, "cannot listen at %s: %s", endpoint,
            zmq_strerror(errno));
        connection_limit_close(&host->limit);
        zsock_destroy(&socket);
        zactor_destroy(&host->curve);
        return REFUSED;
    }
    host->clients = (struct input){ socket, true };
    return DONE;
}

enum outcome
host_listen_as_node(struct host *host, const struct conf_cluster *cluster, struct report *report)
{
    return curve_bind_node(host->clients.socket, cluster, COMMAND_PORT_OFFSET, NULL, &host->curve,
        report);
}

void
host_welcome(struct host *host, const struct envelope *envelope)
{
    connection_limit_welcome(host->limit, envelope_connection(envelope));
}

void
host_allow(struct host *host, size_t connections_max)
{
    connection_limit_allow(host->limit, connections_max);
}

static const struct handler *
find_handler(const struct actor_kind *kind, enum message_tag tag)
{
    for (size_t i = 0; i < kind->handler_count; i++)
        if (kind->handlers[i].tag == tag)
            return &kind->handlers[i];
    return NULL;
}

/* Log at most one line per second, even for thousands of wrong messages. */
static void
warn(struct host *host, const char *event, const char *message, bool is_client)
{
    const uint64_t now = clock_ms();

    host->unlogged++;
    if (now < host->quiet_until_ms)
        return;
    LOG(WARN, event, "actor=%s message=%s from_client=%d times=%" PRIu64, host->name, message,
        is_client, host->unlogged);
    host->unlogged = 0;
    host->quiet_until_ms = now + WARN_MS;
}

/*
 * Call the handler of a message. Clients may send only CLIENT messages, and only the router passes
 * such a message on.
 */
static void
dispatch(struct host *host, struct envelope *envelope, bool is_client)
{
    enum message_tag tag = envelope_message(envelope)->tag;
    bool for_clients = strcmp(message_sender(tag), "CLIENT") == 0;
    const struct handler *handler = find_handler(host->kind, tag);

    LOG(DEBUG, "received", "actor=%s message=%s", host->name, message_name(tag));
    if (handler && (for_clients == is_client || !host->clients.socket))
        handler->handle(host->self, envelope);
    else
        warn(host, "not_for_me", message_name(tag), is_client);
}

/* Answer a request that is malformed, or has no sender. In that case, also end the connection. */
static void
refuse(struct host *host, const struct envelope *answer)
{
    host_reply(host, envelope_peer(answer), envelope_message(answer), NULL);
    if (envelope_message(answer)->answer.cause == CAUSE_PERMISSION_DENIED)
        connection_limit_hurry(host->limit);
}

static bool
is_revoked(const struct host *host, const struct envelope *envelope)
{
    return host->curve && envelope && curve_is_revoked(envelope_property(envelope, "User-Id"));
}

/* Handle the waiting messages. Returns the number of messages read. */
static int
drain(struct host *host, struct input *input)
{
    bool is_client = input == &host->clients;
    int count;

    for (count = 0; count < TURN_MESSAGES; count++) {
        struct envelope *envelope;
        void *socket = zsock_resolve(input->socket);
        const int got = is_client ? request_receive(socket, &envelope)
                                  : message_receive(socket, false, &envelope);

        if (got == 0) {
            input->may_have_more = false;
            break;
        }
        if (is_client && is_revoked(host, envelope)) {
            envelope_close(&envelope);
            continue;
        }
        if (got < 0 && envelope)
            refuse(host, envelope);
        if (got < 0)
            warn(host, "malformed", "none", is_client);
        else
            dispatch(host, envelope, is_client);
        envelope_close(&envelope);
    }
    return count;
}

static void
end_batch(struct host *host, int handled)
{
    if (handled > 0 && host->kind->after_batch)
        host->kind->after_batch(host->self);
}

static void
run_turn(struct host *host)
{
    int handled = 0;

    if (host->mailbox.may_have_more)
        handled += drain(host, &host->mailbox);
    if (host->clients.may_have_more)
        handled += drain(host, &host->clients);
    handled += pool_turn(host->pool);
    if (host->wake_ms <= clock_ms() && (!host->is_stopping || host->kind->is_busy)) {
        host->wake_ms = NO_DEADLINE;
        if (host->kind->woken)
            host->kind->woken(host->self);
        handled++;
    }
    end_batch(host, handled);
}

static void
close_sockets(struct host *host)
{
    connection_limit_close(&host->limit);
    zsock_destroy(&host->clients.socket);
    zactor_destroy(&host->curve);
    mailbox_close(&host->mailbox.socket);
    while (host->outlet_count > 0)
        outlet_close(&host->outlets[--host->outlet_count]);
}

/*
 * Handle the messages that were posted before the request to stop. Stopped actors post no more, so
 * LAST_TURNS only limits the messages from actors that still run.
 */
static void
finish(struct host *host)
{
    int turns = 0, handled;

    do {
        handled = drain(host, &host->mailbox);
        end_batch(host, handled);
    } while (handled > 0 && ++turns < LAST_TURNS);
    host->kind->close(host->self);
    close_sockets(host);
}

/* Return true if a stopping actor may close now. */
static bool
may_finish(const struct host *host)
{
    return !host->kind->is_busy || !host->kind->is_busy(host->self);
}

static int
poll_timeout_ms(const struct host *host)
{
    const uint64_t due_ms = MIN(pool_due_ms(host->pool), host->wake_ms);
    const uint64_t now_ms = clock_ms();

    if (host->mailbox.may_have_more || host->clients.may_have_more || due_ms <= now_ms)
        return 0;
    if (due_ms == NO_DEADLINE)
        return -1;
    return due_ms - now_ms < POLL_MAX_MS ? (int) (due_ms - now_ms) : POLL_MAX_MS;
}

/*
 * Sleep until a message, a job or a timer is due. Checking a ZeroMQ socket costs several system
 * calls. So the descriptors select the sockets, and a turn reads a selected socket until the socket
 * is empty.
 */
static void
await_work(struct host *host)
{
    enum { MAILBOX, CLIENTS, STOP, POOL, WATCHED };
    struct pollfd fds[WATCHED] = {
        [MAILBOX] = { (int) zsock_fd(host->mailbox.socket), POLLIN, 0 },
        [CLIENTS] = { host->clients.socket ? (int) zsock_fd(host->clients.socket) : -1, POLLIN, 0 },
        [STOP] = { wakeup_fd(host->stop), POLLIN, 0 },
        [POOL] = { pool_fd(host->pool), POLLIN, 0 },
    };

    poll(fds, WATCHED, poll_timeout_ms(host));
    host->mailbox.may_have_more |= fds[MAILBOX].revents != 0;
    host->clients.may_have_more |= fds[CLIENTS].revents != 0;
    if (fds[STOP].revents)
        wakeup_clear(host->stop);
}

static void
run(void *arg)
{
    struct actor *actor = arg;
    struct host *host = &actor->host;

    prctl(PR_SET_NAME, host->name); /* for top and perf */
    do {
        await_work(host);
        run_turn(host);
    } while (!host_is_stopping(host) || !may_finish(host));
    finish(host);
    mutex_lock(&actor->mutex);
    actor->has_ended = true;
    condition_wake(actor->ended);
    mutex_unlock(&actor->mutex);
}

/* Return true if the protocol allows every handler. The router may pass a client's request on. */
static bool
handles_only_its_own(const struct actor_kind *kind)
{
    for (size_t i = 0; i < kind->handler_count; i++) {
        const enum message_tag tag = kind->handlers[i].tag;
        const bool is_request = streq(message_sender(tag), "CLIENT");
        const bool is_for_standby = streq(kind->name, "journal") && message_is_for(tag, "standby");

        if (!message_is_for(tag, kind->name) && !is_request && !is_for_standby)
            return false;
    }
    return true;
}

/* Open the state in the owner's thread, and leave all turns to a new thread. */
static enum outcome
begin(struct actor *actor, const void *args, struct report *report)
{
    struct host *host = &actor->host;
    enum outcome outcome;

    host->stop = wakeup_new();
    if (!host->stop)
        return report_errno(report, errno, "cannot start");
    host->mailbox = (struct input){ mailbox_open(host->name), true };
    if (!host->mailbox.socket)
        return report_set(report, REFUSED, CAUSE_INTERNAL, "its mailbox is taken");
    outcome = host->kind->open(host->self, host, args, report);
    if (outcome != DONE)
        return outcome;
    actor->thread = thread_start(run, actor);
    if (actor->thread)
        return DONE;
    host->kind->close(host->self);
    return report_set(report, REFUSED, CAUSE_CONFIG, "the system refuses another thread");
}

static void
actor_free(struct actor **actor)
{
    wakeup_free(&(*actor)->host.stop);
    pool_free(&(*actor)->host.pool);
    condition_free(&(*actor)->ended);
    free((*actor)->host.self);
    free(*actor);
    *actor = NULL;
}

struct actor *
actor_start(const struct actor_kind *kind, const char *name, const void *args,
    struct report *report)
{
    struct actor *actor = memory_new(sizeof *actor);
    struct host *host = &actor->host;
    struct report why = { CAUSE_NONE, "" };

    assert(handles_only_its_own(kind));
    mutex_init(&actor->mutex);
    actor->ended = condition_new();
    host->kind = kind;
    host->pool = pool_new();
    snprintf(host->name, sizeof host->name, "%s", name);
    host->self = memory_new(kind->size);
    host->wake_ms = NO_DEADLINE;
    if (begin(actor, args, &why) != DONE) {
        report_set(report, REFUSED, CAUSE_CONFIG, "%s: %s", name, why.text);
        close_sockets(host);
        actor_free(&actor);
    }
    return actor;
}

void
actors_stop_by(uint64_t ms)
{
    stop_by_ms = ms;
}

static bool
await_end(struct actor *actor, uint64_t until_ms)
{
    bool has_ended;

    mutex_lock(&actor->mutex);
    while (!actor->has_ended && clock_ms() < until_ms)
        condition_wait(actor->ended, &actor->mutex, until_ms);
    has_ended = actor->has_ended;
    mutex_unlock(&actor->mutex);
    return has_ended;
}

bool
actor_stop_by(struct actor **actor, uint64_t ms)
{
    struct host *host = *actor ? &(*actor)->host : NULL;

    if (!host)
        return true;
    if (!host_is_stopping(host)) {
        host->is_stopping = true;
        wakeup_set(host->stop);
    }
    if (!await_end(*actor, ms))
        return false;
    thread_join(&(*actor)->thread);
    actor_free(actor);
    return true;
}

void
actor_stop(struct actor **actor)
{
    if (actor_stop_by(actor, stop_by_ms))
        return;
    LOG(ERROR, "stop_late", "actor=%s", (*actor)->host.name);
    _exit(EXIT_FAILURE);
}

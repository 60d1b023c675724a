/*
 * actor - the turn of every actor, its start and its end. The threads are in team.c.
 *
 * The socket for clients is a ROUTER with every available limit set.
 */

#include "actors/runtime/actor.h"

#include "actors/runtime/connection_limit.h"
#include "actors/runtime/curve.h"
#include "actors/runtime/mailbox.h"
#include "actors/runtime/team.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/memory.h"
#include "base/system/thread.h"

#include <assert.h>
#include <czmq.h>
#include <errno.h>
#include <inttypes.h>
#include <stdatomic.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

enum {
    TURN_MESSAGES = 512, /* received before settled() is called */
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
    LAST_MS = 1000,   /* to finish work in progress */
    WATCHED_MAX = 16,
    WARN_MS = 1000,
};

static _Atomic uint64_t stop_by_ms = NO_DEADLINE; /* until the supervisor stops all actors */

/*
 * A socket that the loop reads. Its descriptor signals only messages that arrive after a read found
 * the socket empty. Until that read, the socket may have more messages.
 */
struct ear {
    zsock_t *socket; /* or NULL */
    bool may_have;
};

struct host {
    const struct actor_kind *kind;
    char name[MAILBOX_NAME_BYTES];
    void *self;
    struct team *team;
    struct member *member;
    struct ear mailbox, clients;
    struct connection_limit *limit; /* limits the connections of clients */
    zactor_t *curve;                /* checks the keys of clients; or NULL */
    struct outlet outlets[OUTLETS_MAX];
    size_t outlet_count;
    const struct backend_kind *driven_kind;
    struct backend *const *driven; /* or NULL */
    bool is_driving;               /* the backend has asked for a descriptor or a timeout */
    uint64_t wake_ms;
    uint64_t untold, quiet_until_ms; /* wrong messages not logged yet; time of the next line */
    _Atomic uint64_t leave_ms; /* set by the owner: the end of work in progress; or NO_DEADLINE */
};

struct actor {
    struct host host;
    struct team *own_team; /* or NULL */
};

/* The outlet to "backup/1@7" takes the place of the outlet to "backup/1"; see mailbox.h. */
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
    host->outlet_count += outlet == end;
    assert(host->outlet_count <= OUTLETS_MAX);
    outlet_close(outlet);
    outlet_open(outlet, name);
    return outlet;
}

/*
 * Log only the first failed post to an ended actor. During shutdown such failures are normal,
 * because actors stop one by one.
 */
static void
post_by_socket(struct host *host, const char *to, const struct message *message,
    struct body *take_body)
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

void
host_post(struct host *host, const char *to, const struct message *message, struct body *take_body)
{
    struct member *mate = team_member(host->team, to);
    struct envelope *envelope;

    if (!mate) {
        post_by_socket(host, to, message, take_body);
        return;
    }
    envelope = envelope_make(message, take_body);
    if (envelope)
        member_post(mate, envelope);
    else
        LOG(ERROR, "post_failed", "from=%s to=%s message=%s reason=%s", host->name, to,
            message_name(message->tag), log_quote(strerror(EMSGSIZE)));
}

enum reply
host_reply(struct host *host, struct view peer, const struct message *message,
    struct body *take_body)
{
    host->clients.may_have = true; /* a send can consume the signal of new input */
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

void
host_drive(struct host *host, const struct backend_kind *kind, struct backend *const *backend)
{
    host->driven_kind = kind;
    host->driven = backend;
}

bool
host_is_stopping(const struct host *host)
{
    return host->leave_ms != NO_DEADLINE;
}

enum outcome
host_listen(struct host *host, const char *endpoint, const char *curve_dir, size_t connections_max,
    struct report *report)
{
    zsock_t *socket = zsock_new(ZMQ_ROUTER);

    assert(socket);
    if (curve_dir && curve_guard(socket, curve_dir, false, &host->curve, report) != DONE) {
        zsock_destroy(&socket);
        return REFUSED;
    }
    zsock_set_maxmsgsize(socket, CLIENT_FRAME_MAX);
    zsock_set_handshake_ivl(socket, CLIENT_HANDSHAKE_MS);
    zsock_set_sndhwm(socket, CLIENT_BACKLOG);
    zsock_set_rcvhwm(socket, CLIENT_BACKLOG);
    zsock_set_router_mandatory(socket, 1);
    zsock_set_linger(socket, 1000);
    host->limit = connection_limit_open(zsock_resolve(socket), connections_max);
    if (zsock_bind(socket, "%s", endpoint) < 0 || !connection_limit_guard(endpoint)) {
        report_set(report, REFUSED, CAUSE_CONFIG, "cannot listen at %s: %s", endpoint,
            zmq_strerror(errno));
        connection_limit_close(&host->limit);
        zsock_destroy(&socket);
        zactor_destroy(&host->curve);
        return REFUSED;
    }
    host->clients = (struct ear){ socket, true };
    member_watch(host->member, (int) zsock_fd(socket), SIGNAL_CLIENTS);
    return DONE;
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

    host->untold++;
    if (now < host->quiet_until_ms)
        return;
    LOG(WARN, event, "actor=%s message=%s stranger=%d times=%" PRIu64, host->name, message,
        is_client, host->untold);
    host->untold = 0;
    host->quiet_until_ms = now + WARN_MS;
}

/* Clients may send only CLIENT messages, and actors may not send CLIENT messages. */
static void
dispatch(struct host *host, struct envelope *envelope, bool is_client)
{
    enum message_tag tag = envelope_message(envelope)->tag;
    bool for_clients = strcmp(message_sender(tag), "CLIENT") == 0;
    const struct handler *handler = find_handler(host->kind, tag);

    LOG(DEBUG, "received", "actor=%s message=%s", host->name, message_name(tag));
    if (handler && for_clients == is_client)
        handler->handle(host->self, envelope);
    else
        warn(host, "not_for_me", message_name(tag), is_client);
}

/* Handle the waiting messages. Returns the number of messages read. */
static int
drain(struct host *host, struct ear *ear)
{
    bool is_client = ear == &host->clients;
    int count;

    for (count = 0; count < TURN_MESSAGES; count++) {
        struct envelope *envelope;
        void *socket = zsock_resolve(ear->socket);
        const int got = is_client ? request_receive(socket, &envelope)
                                  : message_receive(socket, false, &envelope);

        if (got == 0) {
            ear->may_have = false;
            break;
        }
        if (got < 0 && envelope)
            host_reply(host, envelope_peer(envelope), envelope_message(envelope), NULL);
        if (got < 0)
            warn(host, "malformed", "none", is_client);
        else
            dispatch(host, envelope, is_client);
        envelope_close(&envelope);
    }
    return count;
}

/* The messages of other actors: from the team, and from the mailbox. */
static int
drain_actors(struct host *host)
{
    int count;

    for (count = 0; count < TURN_MESSAGES; count++) {
        struct envelope *envelope = member_take(host->member);

        if (!envelope)
            break;
        dispatch(host, envelope, false);
        envelope_close(&envelope);
    }
    return count + (host->mailbox.may_have ? drain(host, &host->mailbox) : 0);
}

/* After a single message the server is quiet, and this thread also takes the team's next turn. */
static void
settle(struct host *host, int heard)
{
    if (heard == 0 || !host->kind->settled)
        return;
    if (heard > 1)
        team_hand_over(host->team);
    host->kind->settled(host->self);
}

static void
work(struct host *host)
{
    int heard = 0;

    if (host->is_driving) {
        host->driven_kind->turn(*host->driven);
        heard++;
    }
    heard += drain_actors(host);
    if (host->clients.may_have)
        heard += drain(host, &host->clients);
    if (host->wake_ms <= clock_ms() && !host_is_stopping(host)) {
        host->wake_ms = NO_DEADLINE;
        if (host->kind->woken)
            host->kind->woken(host->self);
        heard++;
    }
    settle(host, heard);
}

/* Returns the time at which the backend wants a turn, or NO_DEADLINE. */
static uint64_t
watch_backend(struct host *host)
{
    struct pollfd fds[WATCHED_MAX];
    int count = 0, timeout_ms = -1;

    if (host->driven && *host->driven && host->driven_kind->watch)
        count = host->driven_kind->watch(*host->driven, fds, WATCHED_MAX, &timeout_ms);
    for (int i = 0; i < count; i++)
        member_watch_once(host->member, &fds[i], SIGNAL_BACKEND);
    host->is_driving = count > 0 || timeout_ms >= 0;
    return timeout_ms >= 0 ? clock_ms() + (uint64_t) timeout_ms : NO_DEADLINE;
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
    int turns = 0, heard;

    do {
        host->mailbox.may_have = true;
        heard = drain_actors(host);
        settle(host, heard);
    } while (heard > 0 && ++turns < LAST_TURNS);
    host->kind->close(host->self);
    close_sockets(host);
}

/* Client requests in progress get a short time to complete. */
static bool
may_finish(const struct host *host)
{
    return !host->kind->is_busy || !host->kind->is_busy(host->self) || host->leave_ms <= clock_ms();
}

/*
 * Checking a ZeroMQ socket costs several system calls. So the signals of the descriptors select the
 * sockets, and the turn reads a selected socket until the socket is empty.
 */
static uint64_t
turn(void *arg, unsigned signals)
{
    struct host *host = arg;
    uint64_t backend_ms, own_ms;

    host->mailbox.may_have |= (signals & SIGNAL_MAILBOX) != 0;
    host->clients.may_have |= (signals & SIGNAL_CLIENTS) && host->clients.socket;
    work(host);
    if (host_is_stopping(host) && may_finish(host)) {
        finish(host);
        return MEMBER_HAS_ENDED;
    }
    backend_ms = watch_backend(host);
    if (host->mailbox.may_have || host->clients.may_have)
        return 0;
    own_ms = host_is_stopping(host) ? host->leave_ms : host->wake_ms;
    return backend_ms < own_ms ? backend_ms : own_ms;
}

/* The handler table and the protocol must agree on the receiver of each message. */
static bool
handles_only_its_own(const struct actor_kind *kind)
{
    for (size_t i = 0; i < kind->handler_count; i++)
        if (strcasecmp(message_receiver(kind->handlers[i].tag), kind->name) != 0 &&
            strcmp(message_receiver(kind->handlers[i].tag), "ANY") != 0)
            return false;
    return true;
}

/* Open the state in the owner's thread, and leave all turns to the team. */
static enum outcome
begin(struct host *host, const void *args, struct report *report)
{
    enum outcome outcome;

    host->mailbox = (struct ear){ mailbox_open(host->name), true };
    if (!host->mailbox.socket)
        return report_set(report, REFUSED, CAUSE_INTERNAL, "its mailbox is taken");
    member_watch(host->member, (int) zsock_fd(host->mailbox.socket), SIGNAL_MAILBOX);
    outcome = host->kind->open(host->self, host, args, report);
    if (outcome != DONE || member_start(host->member, turn, host))
        return outcome;
    host->kind->close(host->self);
    return report_set(report, REFUSED, CAUSE_CONFIG, "the system refuses another thread");
}

static void
actor_free(struct actor **actor)
{
    team_free(&(*actor)->own_team);
    free((*actor)->host.self);
    free(*actor);
    *actor = NULL;
}

struct actor *
actor_start_in(struct team *team, const struct actor_kind *kind, const char *name, const void *args,
    struct report *report)
{
    struct actor *actor = memory_new(sizeof *actor);
    struct host *host = &actor->host;
    struct report why = { CAUSE_NONE, "" };

    assert(handles_only_its_own(kind));
    if (!team || !team_member(team, name))
        team = actor->own_team = team_new(&name, 1, report);
    if (!team) {
        actor_free(&actor);
        return NULL;
    }
    host->kind = kind;
    snprintf(host->name, sizeof host->name, "%s", name);
    host->self = memory_new(kind->size);
    host->team = team;
    host->member = team_member(team, name);
    host->wake_ms = NO_DEADLINE;
    host->leave_ms = NO_DEADLINE;
    if (begin(host, args, &why) != DONE) {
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

bool
actor_stop_by(struct actor **actor, uint64_t ms)
{
    struct host *host = *actor ? &(*actor)->host : NULL;

    if (!host)
        return true;
    if (!host_is_stopping(host)) {
        host->leave_ms = clock_ms() + LAST_MS;
        member_wake(host->member);
    }
    if (!member_await_end(host->member, ms))
        return false;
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

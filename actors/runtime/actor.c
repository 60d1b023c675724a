/*
 * actor - the event loop of every actor.
 *
 * zactor_new() waits for the thread's first signal but drops the status, so a failure to open the
 * state would look like success. The thread therefore sends a second answer on the pipe: READY, or
 * the reason for the failure.
 *
 * The socket for clients ("strangers") is a ROUTER with every available limit set.
 */

#include "actors/runtime/actor.h"

#include "actors/runtime/curve.h"
#include "actors/runtime/door.h"
#include "actors/runtime/mailbox.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/memory.h"

#include <assert.h>
#include <czmq.h>
#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <stdatomic.h>
#include <string.h>
#include <strings.h>
#include <sys/prctl.h>
#include <unistd.h>

enum {
    TURN_MESSAGES = 512, /* received before settled() is called */
    /*
     * Bytes of a frame. libzmq allocates a frame as soon as a peer announces it, and disconnects a
     * peer that announces more. A body that is slightly too long still arrives, and gets an error
     * message.
     */
    STRANGER_FRAME_MAX = (1 << 20) + HEADER_BYTES_MAX,
    STRANGER_BACKLOG = 48, /* unread messages per peer: 48 MiB in chunks */
    STRANGER_HANDSHAKE_MS = 5000,
    OUTLETS_MAX = 128,
    LAST_TURNS = 256, /* after the request to stop */
    LAST_MS = 1000,   /* to finish work in progress */
    LAST_NAP_MS = 5,
    NAP_MAX_MS = 3600000,
    EARS = 3,
    WATCHED_MAX = 16,
    WARN_MS = 1000,
};

#define NEVER UINT64_MAX

static _Atomic uint64_t stop_by_ms = NEVER; /* NEVER until the supervisor stops all actors */

struct actor {
    char name[MAILBOX_NAME_BYTES];
    atomic_bool is_stopping;
    zactor_t *thread;
};

struct boot { /* on the owner's stack until the thread has answered */
    const struct actor_kind *kind;
    const char *name;
    const void *args;
    const atomic_bool *is_stopping;
};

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
    zsock_t *pipe;
    struct ear mailbox, strangers;
    struct door *door; /* limits the connections of clients */
    zactor_t *curve;   /* checks the keys of clients; or NULL */
    struct outlet outlets[OUTLETS_MAX];
    size_t outlet_count;
    pthread_mutex_t *guard; /* or NULL */
    const struct backend_kind *driven_kind;
    struct backend *const *driven; /* or NULL */
    uint64_t wake_ms;
    uint64_t untold, quiet_until_ms; /* wrong messages not logged yet; time of the next line */
    const atomic_bool *is_stopping;  /* belongs to the owner */
};

static struct outlet *
outlet_to(struct host *host, const char *name)
{
    for (size_t i = 0; i < host->outlet_count; i++)
        if (strcmp(host->outlets[i].name, name) == 0)
            return &host->outlets[i];
    assert(host->outlet_count < OUTLETS_MAX);
    outlet_open(&host->outlets[host->outlet_count], name);
    return &host->outlets[host->outlet_count++];
}

/*
 * Log only the first failed post to an ended actor. During shutdown such failures are normal,
 * because actors stop one by one.
 */
void
host_post(struct host *host, const char *to, const struct message *message, struct body *take_body)
{
    struct outlet *outlet = outlet_to(host, to);
    void *socket = zsock_resolve(outlet_socket(outlet));
    bool was_gone = outlet->is_gone;
    bool sent = message_send(socket, view_of(""), message, take_body);

    outlet->is_gone = !sent && errno == EAGAIN;
    if (!sent && !(outlet->is_gone && (was_gone || stop_by_ms != NEVER)))
        LOG(ERROR, "post_failed", "from=%s to=%s message=%s reason=%s", host->name, to,
            message_name(message->tag),
            log_quote(outlet->is_gone ? "it has ended" : strerror(errno)));
}

enum reply
host_reply(struct host *host, struct view peer, const struct message *message,
    struct body *take_body)
{
    host->strangers.may_have = true; /* a send can consume the signal of new input */
    if (message_send(zsock_resolve(host->strangers.socket), peer, message, take_body))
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

void
host_guard(struct host *host, pthread_mutex_t *guard)
{
    host->guard = guard;
    pthread_mutex_lock(guard);
}

bool
host_is_stopping(const struct host *host)
{
    return atomic_load(host->is_stopping);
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
    zsock_set_maxmsgsize(socket, STRANGER_FRAME_MAX);
    zsock_set_handshake_ivl(socket, STRANGER_HANDSHAKE_MS);
    zsock_set_sndhwm(socket, STRANGER_BACKLOG);
    zsock_set_rcvhwm(socket, STRANGER_BACKLOG);
    zsock_set_router_mandatory(socket, 1);
    zsock_set_linger(socket, 1000);
    host->door = door_open(zsock_resolve(socket), connections_max);
    if (zsock_bind(socket, "%s", endpoint) < 0 || !door_guard(endpoint)) {
        report_set(report, REFUSED, CAUSE_CONFIG, "cannot listen at %s: %s", endpoint,
            zmq_strerror(errno));
        door_close(&host->door);
        zsock_destroy(&socket);
        zactor_destroy(&host->curve);
        return REFUSED;
    }
    host->strangers = (struct ear){ socket, true };
    return DONE;
}

void
host_welcome(struct host *host, const struct envelope *envelope)
{
    door_welcome(host->door, envelope_connection(envelope));
}

void
host_allow(struct host *host, size_t connections_max)
{
    door_allow(host->door, connections_max);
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
warn(struct host *host, const char *event, const char *message, bool is_stranger)
{
    const uint64_t now = clock_ms();

    host->untold++;
    if (now < host->quiet_until_ms)
        return;
    LOG(WARN, event, "actor=%s message=%s stranger=%d times=%" PRIu64, host->name, message,
        is_stranger, host->untold);
    host->untold = 0;
    host->quiet_until_ms = now + WARN_MS;
}

/* Clients may send only CLIENT messages, and actors may not send CLIENT messages. */
static void
hear(struct host *host, struct envelope *envelope, bool is_stranger)
{
    enum message_tag tag = envelope_message(envelope)->tag;
    bool for_strangers = strcmp(message_speaker(tag), "CLIENT") == 0;
    const struct handler *handler = find_handler(host->kind, tag);

    if (handler && for_strangers == is_stranger)
        handler->handle(host->self, envelope);
    else
        warn(host, "not_for_me", message_name(tag), is_stranger);
}

/* Handle the waiting messages. Returns the number of messages read. */
static int
drain(struct host *host, struct ear *ear)
{
    bool is_stranger = ear == &host->strangers;
    int count;

    for (count = 0; count < TURN_MESSAGES; count++) {
        struct envelope *envelope;
        int got = message_receive(zsock_resolve(ear->socket), is_stranger, &envelope);

        if (got == 0) {
            ear->may_have = false;
            break;
        }
        if (got < 0)
            warn(host, "malformed", "none", is_stranger);
        else
            hear(host, envelope, is_stranger);
        envelope_close(&envelope);
    }
    return count;
}

static void
turn(struct host *host, bool has_watched)
{
    int heard = 0;

    if (has_watched) {
        host->driven_kind->turn(*host->driven);
        heard++;
    }
    if (host->mailbox.may_have)
        heard += drain(host, &host->mailbox);
    if (host->strangers.may_have)
        heard += drain(host, &host->strangers);
    if (host->wake_ms <= clock_ms()) {
        host->wake_ms = NEVER;
        if (host->kind->woken)
            host->kind->woken(host->self);
        heard++;
    }
    if (heard > 0 && host->kind->settled)
        host->kind->settled(host->self);
}

static int
poll_timeout_ms(const struct host *host)
{
    uint64_t now = clock_ms();

    if (host->mailbox.may_have || host->strangers.may_have || host->wake_ms <= now)
        return 0;
    if (host->wake_ms == NEVER)
        return -1;
    return host->wake_ms - now < NAP_MAX_MS ? (int) (host->wake_ms - now) : NAP_MAX_MS;
}

static int
watch(const struct host *host, struct pollfd *fds, int *timeout_ms)
{
    if (!host->driven || !*host->driven || !host->driven_kind->watch)
        return 0;
    return host->driven_kind->watch(*host->driven, fds, WATCHED_MAX, timeout_ms);
}

static struct pollfd
descriptor(zsock_t *socket)
{
    return (struct pollfd){ socket ? (int) zsock_fd(socket) : -1, POLLIN, 0 };
}

static bool
is_told_to_stop(struct host *host)
{
    return zsock_events(host->pipe) & ZMQ_POLLIN; /* the owner sends only $TERM */
}

/*
 * Checking a ZeroMQ socket costs several system calls, and zmq_poll() checks each socket twice. So
 * a single poll() of the descriptors selects the sockets, and the loop reads a selected socket
 * until it is empty.
 */
static void
run(struct host *host)
{
    struct pollfd heard[EARS + WATCHED_MAX] = {
        descriptor(host->pipe),
        descriptor(host->mailbox.socket),
        descriptor(host->strangers.socket),
    };

    heard[0].revents = POLLIN; /* the pipe was written to, and not checked since */
    while (!heard[0].revents || !is_told_to_stop(host)) {
        int own_ms = -1, watched = watch(host, heard + EARS, &own_ms);
        const int other_ms = poll_timeout_ms(host);
        const bool is_sooner = own_ms >= 0 && (other_ms < 0 || own_ms < other_ms);

        if (host->guard)
            pthread_mutex_unlock(host->guard);
        poll(heard, (nfds_t) (EARS + watched), is_sooner ? own_ms : other_ms);
        if (host->guard)
            pthread_mutex_lock(host->guard);
        host->mailbox.may_have |= heard[1].revents != 0;
        host->strangers.may_have |= heard[2].revents != 0;
        turn(host, watched > 0 || own_ms >= 0);
    }
}

/* Give client requests in progress a short time to complete. */
static void
end_what_is_begun(struct host *host)
{
    const uint64_t until_ms = clock_ms() + LAST_MS;
    struct pollfd mailbox = descriptor(host->mailbox.socket);

    while (host->kind->is_busy && host->kind->is_busy(host->self) && clock_ms() < until_ms) {
        int heard = drain(host, &host->mailbox);

        if (host->driven && *host->driven && host->driven_kind->turn)
            host->driven_kind->turn(*host->driven);
        if (host->strangers.socket)
            heard += drain(host, &host->strangers);
        if (heard == 0)
            poll(&mailbox, 1, LAST_NAP_MS);
        else if (host->kind->settled)
            host->kind->settled(host->self);
    }
}

/*
 * Handle the messages that were posted before the request to stop. Timers no longer fire. Stopped
 * actors post no more, so LAST_TURNS only limits the messages from actors that still run.
 */
static void
finish(struct host *host)
{
    int turns = 0, heard;

    end_what_is_begun(host);
    do {
        heard = drain(host, &host->mailbox);
        if (heard > 0 && host->kind->settled)
            host->kind->settled(host->self);
    } while (heard > 0 && ++turns < LAST_TURNS);
    host->kind->close(host->self);
    if (host->guard)
        pthread_mutex_unlock(host->guard);
    door_close(&host->door);
    zsock_destroy(&host->strangers.socket);
    zactor_destroy(&host->curve);
    mailbox_close(&host->mailbox.socket);
}

static void
thread_main(zsock_t *pipe, void *arg)
{
    const struct boot *boot = arg;
    struct host *host = memory_new(sizeof *host);
    struct report report = { CAUSE_INTERNAL, "its mailbox is taken" };
    enum outcome outcome = REFUSED;

    zsock_signal(pipe, 0);
    prctl(PR_SET_NAME, boot->name); /* shown by top -H and perf */
    host->kind = boot->kind;
    snprintf(host->name, sizeof host->name, "%s", boot->name);
    host->self = memory_new(boot->kind->size);
    host->pipe = pipe;
    host->wake_ms = NEVER;
    host->is_stopping = boot->is_stopping;
    host->mailbox = (struct ear){ mailbox_open(boot->name), true };
    if (host->mailbox.socket)
        outcome = boot->kind->open(host->self, host, boot->args, &report);
    zstr_sendx(pipe, outcome == DONE ? "READY" : report.text, NULL);
    if (outcome == DONE) {
        run(host);
        finish(host);
        free(zstr_recv(pipe));
    }
    for (size_t i = 0; i < host->outlet_count; i++)
        outlet_close(&host->outlets[i]);
    mailbox_close(&host->mailbox.socket);
    free(host->self);
    free(host);
}

/* The handler table and the protocol must agree on the receiver of each message. */
static bool
hears_only_its_own(const struct actor_kind *kind)
{
    for (size_t i = 0; i < kind->handler_count; i++)
        if (strcasecmp(message_hearer(kind->handlers[i].tag), kind->name) != 0)
            return false;
    return true;
}

struct actor *
actor_start(const struct actor_kind *kind, const char *name, const void *args,
    struct report *report)
{
    struct actor *actor = memory_new(sizeof *actor);
    struct boot boot = { kind, name, args, &actor->is_stopping };
    char *answer;

    assert(hears_only_its_own(kind));
    snprintf(actor->name, sizeof actor->name, "%s", name);
    actor->thread = zactor_new(thread_main, &boot);
    assert(actor->thread);
    answer = zstr_recv(actor->thread);
    if (!answer || !streq(answer, "READY")) {
        report_set(report, REFUSED, CAUSE_CONFIG, "%s: %s", name, answer ? answer : "interrupted");
        actor_stop(&actor);
    }
    freen(answer);
    return actor;
}

void
actors_stop_by(uint64_t ms)
{
    stop_by_ms = ms;
}

/* zactor_destroy() would wait forever for an actor whose disk hangs. */
bool
actor_stop_by(struct actor **actor, uint64_t ms)
{
    zsock_t *pipe = *actor ? zactor_sock((*actor)->thread) : NULL;
    zmq_pollitem_t item = { pipe ? zsock_resolve(pipe) : NULL, -1, ZMQ_POLLIN, 0 };
    uint64_t now = clock_ms();

    if (!*actor)
        return true;
    zsock_set_sndtimeo(pipe, 0); /* the thread may have ended after a failed open */
    if (!atomic_exchange(&(*actor)->is_stopping, true))
        zstr_send(pipe, "$TERM");
    if (zmq_poll(&item, 1, ms > now ? (long) (ms - now) : 0) <= 0)
        return false;
    zactor_destroy(&(*actor)->thread);
    free(*actor);
    *actor = NULL;
    return true;
}

void
actor_stop(struct actor **actor)
{
    uint64_t by_ms = stop_by_ms, now = clock_ms();

    while (!actor_stop_by(actor, by_ms == NEVER ? now + NAP_MAX_MS : by_ms)) {
        if (by_ms == NEVER)
            continue;
        LOG(ERROR, "stop_late", "actor=%s", (*actor)->name);
        _exit(EXIT_FAILURE);
    }
}

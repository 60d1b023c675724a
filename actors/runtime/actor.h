#ifndef ACTORS_RUNTIME_ACTOR_H
#define ACTORS_RUNTIME_ACTOR_H

/*
 * actor - owns its state, and communicates only by messages.
 *
 *        mailbox ──▶ on_x(self, message)  ─┐
 *     many at once   on_y(self, message)   ├─▶ outbox ──▶ other mailboxes
 *        then once   after_batch(self)    ─┘
 *         or late    woken(self)
 *
 * Every actor runs on the same loop. A struct actor_kind defines the differences: how to open and
 * close the state, and the table of message handlers. Read an actor's handlers[] first: the table
 * lists every message that the actor accepts.
 *
 * A handler only changes the actor's state and posts messages. A handler never waits and never uses
 * a socket. The loop drains the mailbox (up to a limit), then calls after_batch() once. Use
 * after_batch() for work that serves many messages, such as one fsync.
 *
 * One batch is a *turn*. Each actor has its own thread, and calls its loop the *host*.
 *
 * A client is a peer that is connected to the actor's listening socket.
 */

#include "backends/backend.h"
#include "base/outcome.h"
#include "transport/message.h"

struct actor; /* the owner's handle of a running actor */
struct host;  /* the actor's handle of the loop */

struct handler {
    enum message_tag tag;
    void (*handle)(void *self, struct envelope *);
};

struct actor_kind {
    const char *name; /* as in messages.def, in lower case */
    size_t size;      /* of the state, zeroed before open */
    enum outcome (*open)(void *self, struct host *, const void *args, struct report *);
    void (*close)(void *self);
    void (*after_batch)(void *self); /* optional: called after each batch */
    void (*woken)(void *self);       /* optional: called at the time of host_wake_at() */
    bool (*is_busy)(void *self);     /* optional: after a stop, true delays close */
    const struct handler *handlers;
    size_t handler_count;
};

#define HANDLERS(table) .handlers = (table), .handler_count = sizeof(table) / sizeof *(table)

/* Post a message to the mailbox `to`. Takes the body, which may be NULL. */
void host_post(struct host *, const char *to, const struct message *, struct body *take_body);

/*
 * Answer a client; `peer` comes from the client's envelope. An unsent message is dropped. LATER:
 * the peer has 48 unread messages. NEVER: the peer is gone.
 */
enum reply { REPLY_SENT, REPLY_LATER, REPLY_NEVER };
enum reply host_reply(struct host *, struct view peer, const struct message *,
    struct body *take_body);

/* Call woken() at this clock_ms() at the latest. The loop keeps only the earliest time. */
void host_wake_at(struct host *, uint64_t ms);

/* Return the actor's pool. The loop calls after_batch() after a job has continued. */
struct pool *host_pool(struct host *);

/* True after the owner's request to stop. The actor may then drop its remaining messages. */
bool host_is_stopping(const struct host *);

/*
 * Bind a socket for clients now. Their messages go to the normal handlers. At most
 * `connections_max` clients are connected at once, including silent clients. Without
 * host_welcome(), a connection is closed after half a minute. With a key directory
 * (actors/runtime/curve.h), connections are encrypted and need a known key.
 */
enum outcome host_listen(struct host *, const char *endpoint, const char *curve_dir,
    size_t connections_max, struct report *);

/* After host_listen(): also accept the commands of other nodes, with the key of the cluster. */
struct conf_cluster;
enum outcome host_listen_as_node(struct host *, const struct conf_cluster *, struct report *);

/* Accept the sender of this envelope: the connection may stay open. */
void host_welcome(struct host *, const struct envelope *);
void host_allow(struct host *, size_t connections_max); /* change the limit */

/*
 * Open an actor with the mailbox `name`, and start its thread. On failure, returns NULL and a
 * report. `args` must stay valid only during the call.
 */
struct actor *actor_start(const struct actor_kind *, const char *name, const void *args,
    struct report *);

/*
 * Stop the actor, wait for its end, and clear the caller's pointer. The actor still handles the
 * messages in its mailbox, but woken() is no longer called. An actor with is_busy() runs as usual
 * until that returns false, so it must set itself a deadline.
 */
void actor_stop(struct actor **);
/*
 * Like actor_stop(), but wait only until this clock_ms(). False: the actor has not finished yet. To
 * stop many actors in parallel, first call this function with 0 for each actor.
 */
bool actor_stop_by(struct actor **, uint64_t ms);

/*
 * Set a deadline (clock_ms) for actor_stop(); the default is none. A late actor ends the program
 * like a power cut. The journal has every acknowledged change.
 */
void actors_stop_by(uint64_t ms);

/*
 * The supervisor is not an actor, but has a mailbox. inbox_wait() waits for one message, and
 * returns NULL if no message arrived.
 */
struct inbox;
struct inbox *inbox_open(const char *name);
struct envelope *inbox_wait(struct inbox *, int also_readable_fd, int timeout_ms);
void inbox_post(struct inbox *, const char *to, const struct message *, struct body *take_body);
void inbox_close(struct inbox **);

#endif

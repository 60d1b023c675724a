#ifndef ACTORS_WORKER_REMOTE_INTERNAL_H
#define ACTORS_WORKER_REMOTE_INTERNAL_H

/*
 * remote_internal - shared declarations of the remote backend.
 *
 *     remote.c          the handle, and the start of calls
 *     remote_change.c   changes and their content
 *     remote_receive.c  the end of calls
 */

#include "actors/worker/remote.h"
#include "transport/credit.h"
#include "transport/link.h"

#include <czmq.h>
#include <uthash.h>

enum {
    PIECE_BYTES = 1 << 20, /* largest read in a single request */
    LINGER_MS = 1000,
};

enum call_kind { ASKS_CHANGE, ASKS_FLUSH, ASKS_LOOKUP, ASKS_READING, ASKS_LISTING, ASKS_SPACE };

/* Unsent bytes in the caller's memory. */
struct given {
    struct given *next;
    const char *at;
    size_t left;
};

struct call {
    UT_hash_handle hh; /* by ticket */
    uint64_t ticket;
    enum call_kind kind;
    union {
        struct change *change;
        struct flush *flush;
        struct lookup *lookup;
        struct reading *reading;
        struct listing *listing;
        struct room {
            struct space *space;
            enum outcome outcome;
            struct report *report;
        } * room;
    };
    bool is_sent;   /* a PUT goes out with its first bytes */
    bool awaits;    /* waits for FAR_HAS before sending content */
    uint64_t there; /* bytes at the worker, not yet compared */
    uint8_t their_hash[CONTENT_HASH_BYTES];
    struct content_hash *hash;
    bool is_over;   /* the caller has finished the content */
    uint64_t given; /* bytes from the caller */
    struct given *given_bytes;
    struct call *prev, *next; /* in the list of senders */
    uint64_t written;         /* bytes sent, but not yet written by the worker */
    size_t asked;             /* of a reading: end of the requested bytes */
};

struct backend {
    char *name;
    struct message_mount mount;
    char *hub;        /* endpoint of the hub */
    zsock_t *channel; /* to the worker, through the hub */
    bool may_have;    /* the channel may have a message: see actor.c */
    bool is_mounted;  /* MOUNT was sent on this channel */
    bool is_unsure;   /* a worker was lost: unflushed changes may be lost too */
    uint64_t next_ticket;
    struct call *calls;
    struct call *senders; /* calls with unsent bytes, served in turn */
    bool is_sending;
    struct credit credit; /* limits the bytes not yet written by the worker */
    uint64_t unasked;     /* unexpected answers; cancelled calls cause a few */
    uint64_t unasked_since_ms;
    uint64_t blamed_ms; /* time of the last "worker_lies"; 0: never */
};

/* Send a message to the worker, through the hub. */
void remote_send(struct backend *, const struct message *, struct body *take_body);
/* Request the next bytes of a read. */
void remote_read_on(struct backend *, struct call *);

/* Replace the channel, so that no answer of a lost worker arrives. */
void remote_reconnect(struct backend *);

void remote_turn(struct backend *);
bool remote_is_sound(struct backend *, struct report *);
struct call *call_new(struct backend *, enum call_kind, void *asked);
void call_free(struct backend *, struct call *);
void call_end(struct backend *, struct call *, enum outcome, const struct report *);

/* remote_change.c */
void remote_begin(struct backend *, struct change *);
void remote_write(struct backend *, struct change *, const void *bytes, size_t length);
void remote_finish(struct backend *, struct change *);
void remote_cancel(struct backend *, struct change *);
/* Send content while credit lasts. */
void remote_send_content(struct backend *);
/* Continue a PUT after FAR_HAS. */
void call_go_on(struct backend *, struct call *, const struct message_far_has *);
/* Drop the unsent bytes of a call, and return its credit. */
void call_forget_bytes(struct backend *, struct call *);

#endif

#ifndef ACTORS_REMOTE_INTERNAL_H
#define ACTORS_REMOTE_INTERNAL_H

/*
 * remote_internal - what the files of the remote kind share.
 *
 *     remote.c        the handle; how calls begin
 *     remote_change.c changes, and their bytes
 *     remote_hear.c   how calls end
 */

#include "actors/remote.h"
#include "transport/credit.h"
#include "transport/link.h"

#include <czmq.h>
#include <uthash.h>

enum {
    PIECE_BYTES = 1 << 20, /* that are asked for at once */
    LINGER_MS = 1000,
};

enum call_kind { ASKS_CHANGE, ASKS_FLUSH, ASKS_LOOKUP, ASKS_READING, ASKS_LISTING, ASKS_SPACE };

/* Bytes that the caller keeps until they are sent. */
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
    bool awaits;    /* what the worker has of it; until then nothing is sent */
    uint64_t there; /* bytes that it has, and that were not compared yet */
    uint8_t their_hash[CONTENT_HASH_BYTES];
    struct XXH3_state_s *hash;
    bool is_over;   /* no more is given */
    uint64_t given; /* bytes that the caller gave */
    struct given *given_bytes;
    struct call *prev, *next; /* among those that have some */
    uint64_t written;         /* bytes that the worker was sent, and has not written yet */
    size_t asked;             /* of a reading: how far its bytes are on their way */
};

struct backend {
    char *name;
    struct message_mount mount;
    char *hub;        /* its endpoint */
    zsock_t *channel; /* to the worker, through the hub */
    bool may_have;    /* the channel may have a message: see actor.c */
    bool is_mounted;  /* MOUNT was sent on this channel */
    bool is_unsure; /* a worker was lost: what it did may be, too, and another place may be there */
    uint64_t next_ticket;
    struct call *calls;
    struct call *senders; /* in turn */
    bool is_sending;
    struct credit credit; /* for what the workers have not written yet */
    uint64_t unasked;     /* answers since then; those to what was cancelled are few */
    uint64_t unasked_since_ms;
    uint64_t blamed_ms; /* when a worker was last said to lie; 0: never */
};

/* To the worker, by way of the hub. */
void remote_say(struct backend *, const struct message *, struct body *take_body);
/* The next bytes of a read. */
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
/* As much as there is credit for. */
void remote_send(struct backend *);
/* The worker says what it has. */
void call_go_on(struct backend *, struct call *, const struct message_far_has *);
/* It ends: nobody sends the rest, nor says that it was written. */
void call_forget_bytes(struct backend *, struct call *);

#endif

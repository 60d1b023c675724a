#ifndef ACTORS_WORKER_WORKER_INTERNAL_H
#define ACTORS_WORKER_WORKER_INTERNAL_H

/*
 * worker_internal - shared declarations of the worker.
 *
 *     worker.c          the main loop
 *     worker_line.c     the connection, in a separate thread
 *     worker_mount.c    the server's handles
 *     worker_lock.c     the lock between an evicted worker and its successor
 *     worker_change.c   changes
 *     worker_resume.c   large files that continue in a new session
 *     worker_ask.c      queries
 */

#include "actors/runtime/held.h"
#include "actors/store/append/growth.h"
#include "actors/worker/worker.h"
#include "base/bytes.h"
#include "transport/link.h"

#include <czmq.h>
#include <stdatomic.h>
#include <uthash.h>

/* The permission to work.  The line thread writes, the main thread reads. */
struct lease {
    atomic_uint_fast64_t session;  /* the only valid session; 0: none */
    atomic_uint_fast64_t until_ms; /* end of the lease, by clock_awake_ms() */
};

/* Precedes each message between the two threads. */
struct passage {
    uint64_t session, channel;
};

struct worker {
    const struct worker_args *args;
    struct lease lease;
    zsock_t *line;
    uint64_t session; /* of the mounts */
    uint64_t changes; /* number of the last change; unique across sessions */
    struct mount *mounts;
};

/* ---- worker_line.c ---- */

struct line_args {
    const struct worker_args *worker;
    struct lease *lease;
    zsock_t *place;
    uint64_t instance;
};

void line_main(zsock_t *pipe, void *line_args);

/* ---- worker.c ---- */

/* Send a message to the handle of the channel. */
void worker_send(struct worker *, uint64_t channel, const struct message *, struct body *take_body);

/* True if the session is still valid.  A frozen worker may have been evicted. */
bool worker_may_work(struct worker *);

/* A request that waits for the lock. */
struct order {
    struct order *next;
    struct envelope *envelope;
};

struct job {
    union {
        struct change change; /* first: callbacks cast their argument to the job */
        struct flush flush;
        struct lookup lookup;
        struct reading reading;
        struct listing listing;
    };
    struct mount *mount;
    UT_hash_handle hh; /* by ticket */
    uint64_t ticket;
    enum message_tag tag;             /* of the request */
    char *path, *to;                  /* `to` of a listing: start after this name */
    uint8_t hash[CONTENT_HASH_BYTES]; /* of a PUT */
    void *into;                       /* of a read */
    struct attributes *attributes;    /* of the change, or for the answer; or NULL */
    struct held *held;                /* bytes not yet written */
    uint64_t came; /* bytes received of a large PUT; no came_hash: the PUT is small */
    struct content_hash *came_hash;
    struct growth *proof; /* of a PUT with only a tail; else NULL */
    struct bytes early;   /* bytes of the tail that came while the proof read the head */
    bool *has_ended;      /* job_free() sets the flag; NULL outside of a backend call */
    bool tells_taken;
    struct bytes names;
};

struct mount {
    struct worker *worker;
    struct mount *prev, *next;
    uint64_t channel;
    struct backend_args args;
    struct backend *backend; /* the open place */
    bool is_beside;          /* belongs to a program beside the server */
    uint64_t patient_ms;     /* orders wait for the lock until this time */
    struct order *orders;    /* waiting for the lock */
    bool is_up;              /* may use the place; else `down` has the reason */
    struct report down;
    struct job *jobs;
    struct prefixes prefixes;
    bool is_unsure;   /* a flush failed */
    uint64_t left_ms; /* end of the session that left large PUTs; 0: none left */
};

static inline const struct backend_kind *
kind_of(const struct mount *mount)
{
    return mount->worker->args->kind;
}

/* Create the job for a request. */
struct job *job_new(struct mount *, enum message_tag, uint64_t ticket, struct view path,
    struct view to);
void job_free(struct job *);
void job_send_ended(struct job *, enum outcome, const struct report *); /* frees the job */

/* worker_resume.c */
/* The session is lost.  False: the mount has no large PUT to continue. */
bool mount_leave(struct mount *);
struct mount *mount_return(struct worker *, uint64_t channel, const struct message_mount *);
void mounts_forget_left(struct worker *);
/* Find the same PUT from the last session, and assign the new ticket; or NULL. */
struct job *put_resume(struct mount *, const struct message_far_change *);
void put_send_has(struct job *);
void put_note(struct job *, struct view bytes); /* count and hash received bytes */

/* worker_lock.c */
void lock_begin(struct mount *, const struct message_mount *);
/* Try to get the lock.  True: the mount is not up yet, and its orders should wait. */
bool lock_waits(struct mount *);
void lock_release(struct mount *);
/* At the start: check that the place opens, and that no other program has an exclusive lock. */
enum outcome lock_check(const struct worker_args *, struct report *);

/* worker_change.c */
void change_receive(struct mount *, const struct message *, struct body *);
void change_cancel(struct job *);
bool change_reads_head(const struct job *);
void change_read_head(struct job *); /* the next slice; may end the job */

/* worker_ask.c */
void ask_receive(struct mount *, const struct message *);

/* worker_mount.c */
void mounts_receive(struct worker *, uint64_t channel,
    struct envelope **); /* may take the envelope */
void mount_forget_orders(struct mount *);
void mount_close(struct worker *, struct mount *);
/* Drop all requests. */
void mounts_leave(struct worker *); /* but keep large PUTs for the next session */
void mounts_drop(struct worker *);
bool mounts_wait(const struct worker *); /* true: mounts_turn() has work */
void mounts_turn(struct worker *);

#endif

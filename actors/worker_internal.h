#ifndef ACTORS_WORKER_INTERNAL_H
#define ACTORS_WORKER_INTERNAL_H

/*
 * worker_internal - what the files of the worker share.
 *
 *     worker.c          the loop of the place
 *     worker_line.c     the connection, in a thread of its own
 *     worker_mount.c    handles that the server has here
 *     worker_lock.c     the lock that keeps a successor waiting for an evicted worker
 *     worker_change.c   what they are to change
 *     worker_resume.c   what came of large files before the server was lost
 *     worker_ask.c      what they are asked
 */

#include "actors/held.h"
#include "actors/worker.h"
#include "base/bytes.h"
#include "transport/link.h"

#include <czmq.h>
#include <stdatomic.h>
#include <uthash.h>

/* What the place may do, as the line says. */
struct lease {
    atomic_uint_fast64_t session;  /* only what was asked in this one; 0: nothing */
    atomic_uint_fast64_t until_ms; /* and until then, clock_awake_ms() */
};

/* In front of each message between the two threads. */
struct passage {
    uint64_t session, channel;
};

struct worker {
    const struct worker_args *args;
    struct lease lease;
    zsock_t *line;
    uint64_t session; /* that the mounts are of */
    uint64_t changes; /* that were begun: each has a number of its own, over all sessions */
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

/* To the handle at the other end of this channel. */
void worker_say(struct worker *, uint64_t channel, const struct message *, struct body *take_body);

/* Still, or again: whoever was frozen may have been given up. */
bool worker_may_work(struct worker *);

/* What a handle is to do when it is up. */
struct order {
    struct order *next;
    struct envelope *envelope;
};

struct job {
    union {
        struct change change; /* first, as are the others */
        struct flush flush;
        struct lookup lookup;
        struct reading reading;
        struct listing listing;
    };
    struct mount *mount;
    UT_hash_handle hh; /* by ticket */
    uint64_t ticket;
    enum message_tag tag;             /* what was asked */
    char *path, *to;                  /* `to`: also the name that a listing begins after */
    uint8_t hash[CONTENT_HASH_BYTES]; /* a PUT's */
    void *into;                       /* a read's */
    struct held *held;                /* that the place has not written yet */
    uint64_t came; /* bytes of a large PUT, and their hash; NULL: it is not large */
    struct XXH3_state_s *came_hash;
    bool *has_ended; /* set by its end while a call runs; else NULL */
    bool tells_taken;
    struct bytes names;
};

struct mount {
    struct worker *worker;
    struct mount *prev, *next;
    uint64_t channel;
    struct backend_args args;
    struct backend *backend; /* or NULL */
    bool is_beside;          /* others that change something there */
    uint64_t patient_ms;     /* until then it waits for those before it */
    struct order *orders;    /* that wait, too */
    bool is_up;              /* it may work there; if not, why */
    struct report down;
    struct job *jobs;
    bool is_unsure;   /* a flush failed */
    uint64_t left_ms; /* when the session ended that large PUTs are of; 0: there are none */
};

static inline const struct backend_kind *
kind_of(const struct mount *mount)
{
    return mount->worker->args->kind;
}

/* What is being done for the message that had this ticket. */
struct job *job_new(struct mount *, enum message_tag, uint64_t ticket, struct view path,
    struct view to);
void job_free(struct job *);
void job_tell_ended(struct job *, enum outcome, const struct report *); /* and free it */

/* worker_resume.c */
/* The session is lost; false: there is nothing to go on with in the next one. */
bool mount_leave(struct mount *);
struct mount *mount_return(struct worker *, uint64_t channel, const struct message_mount *);
void mounts_forget_left(struct worker *);
/* The same one from the last session, now with this ticket; or NULL. */
struct job *put_resume(struct mount *, const struct message_far_change *);
void put_tell_has(struct job *);
void put_note(struct job *, struct view bytes); /* that came */

/* worker_lock.c */
void lock_begin(struct mount *, const struct message_mount *);
/* Try to get the lock.  True: the mount is not up yet, and its orders should wait. */
bool lock_waits(struct mount *);
void lock_release(struct mount *);
/* At the start: check that the place opens, and that no other program has an exclusive lock. */
enum outcome lock_check(const struct worker_args *, struct report *);

/* worker_change.c */
void change_hear(struct mount *, const struct message *, struct body *);
void change_cancel(struct job *);

/* worker_ask.c */
void ask_hear(struct mount *, const struct message *);

/* worker_mount.c */
void mounts_hear(struct worker *, uint64_t channel, struct envelope **); /* and may take it */
void mount_forget_orders(struct mount *);
void mount_close(struct worker *, struct mount *);
/* Nothing that was asked is done any more. */
void mounts_leave(struct worker *); /* but may be asked again */
void mounts_drop(struct worker *);
bool mounts_wait(const struct worker *); /* true: orders wait for the lock */
void mounts_turn(struct worker *);

#endif

#ifndef ACTORS_ROUTER_REQUEST_H
#define ACTORS_ROUTER_REQUEST_H

/*
 * request - the state of a request that has no answer yet.
 *
 * A request passes through several files of the router, and each of them keeps its state in a
 * member struct. Every file may read these structs, but only the owner writes. A struct stays zero
 * if the request never reaches its file. So a READ, for example, has no lock and is not committed.
 */

#include "actors/catalog/files.h"
#include "actors/router/router.h"
#include "base/path_locks.h"

#include <uthash.h>

enum { STAGE_PATH_BYTES = 64 };

struct request;

/* changes.c: the change that the client asks for. */
struct change_args {
    uint64_t how, offset, size, holes; /* as in WRITE */
    uint64_t mtime_ns;                 /* 0: the client gave none */
    uint64_t acks, timeout_ms;
    bool waits, recursive;
    bool is_served, repeats, keeps_age; /* as in WRITE */
    uint64_t bucket_id;                 /* as in MODE */
    char *from;                         /* of an ASSEMBLE, whose PARTs are in the request's body */

    /* The one exception: if the client gave no mode, locked.c fills it in from the file. */
    uint32_t mode;
    bool keeps_mode; /* the client gave no mode, so the stage has that of the existing file */
};

/* conditions.c: the version that a change expects, and the attributes that it sets. */
struct conditions {
    uint64_t version;              /* or 0 */
    uint64_t stored_by;            /* as in DELETE */
    struct attributes *attributes; /* of the file after the change; or NULL */
    bool sets_metadata;            /* the client decides about the metadata lines */
    bool needs_readable_file;      /* to store ordinary attributes */
};

/* locked.c: the lock of a change, and what was found and decided under it. */
struct lock_state {
    struct path_lock lock;
    bool has_lock;    /* also while the lock waits for its grant */
    struct entry old; /* the entry at the path; zeros: no entry */
    bool is_tail;     /* the stage has only the new bytes of an append */
};

/* uploads.c: a body that goes into a stage, which is a temporary file on the primary. */
struct upload_state {
    bool expects_data; /* the client has more pieces to send */
    bool is_staging;   /* the journal was sent a STAGE */
    bool takes_pieces; /* the journal has written the bytes before the pieces */
    bool is_staged;
    uint64_t received_bytes, staged_bytes; /* of the body */
    uint64_t active_ms;
    uint64_t credit_owed; /* bytes not yet granted in a GO */
    struct piece *pieces; /* until takes_pieces */
    unsigned piece_count;
    char stage[STAGE_PATH_BYTES];
    uint64_t base_bytes; /* that the stage takes from the old file's start; or SIZE_UNKNOWN */
    uint64_t mtime_ns;   /* of the stage; 0 before the first one */
    uint64_t clone;      /* as in STAGE, until that is sent */
};

/* recalls.c: content that leaves the primary, or is fetched or verified for a change. */
struct recall_state {
    uint64_t content_id; /* as in RELEASE_FILE */
    bool is_damaged;     /* as in RECALL */
    bool was_recalled;
    bool is_base_verified; /* by verify_first() */
};

/* commits.c: what the COMMIT says about the content, and what the journal has answered. */
struct commit_state {
    bool is_sent;
    bool has_content, sets_attributes, is_placeholder; /* as in COMMIT */
    struct fingerprint base; /* of the first bytes of the old file, if we have read them */
    uint64_t result_size;
    uint8_t hash[CONTENT_HASH_BYTES];
    bool has_hash;
    uint64_t seq, required; /* as in COMMITTED, while the change waits for backups */
};

/* lookups.c: a read or a query, and its place in the queues of the session. */
struct lookup_state {
    bool is_waiting, is_working;
    bool is_cancelled; /* still working, but the answer is not wanted */
    char *queued;      /* the message, while the request waits */
    size_t queued_length;
    struct request *prev, *next;

    bool needs_whole_tree; /* a LIST_PAST for the state of a tree */
    bool is_detailed;      /* of a STAT */
    bool reads;            /* likewise */
    uint64_t size;         /* of an EXPLAIN */
    uint64_t readers;      /* of an EXPLAIN: the backups that may answer a READ */
};

/* reads.c: a READ. */
struct read_args {
    uint64_t offset, length, min_seq;
    uint64_t version;                /* that the client expects; or 0 */
    uint64_t stale_ms;               /* as in ROUTE */
    bool asks_backups, shows_damage; /* as in READ_REQUEST */
    bool verifies, may_restart;
};

/* named_reads.c: a question to the backup that the client names. */
struct named_read {
    const struct conf_backend *backup; /* NULL: no backup is being asked */
    uint64_t version;                  /* that the client expects; or 0 */
    uint64_t due_ms;
    struct request *prev, *next;
};

/* validate.c: the part of the work that runs as a job, because it may wait. */
struct step_state {
    void (*run)(struct request *);
    struct fiber *fiber;
    bool is_suspended; /* the step waits for a fiber, for the catalog, or for the primary */
    struct file file;  /* the row at the path, from the last lookup */
};

struct request {
    UT_hash_handle hh;        /* by number */
    UT_hash_handle hh_client; /* by id, in the session */
    struct router *router;
    struct session *session; /* NULL: the client is gone */
    uint64_t number, id, began_ns;
    enum message_tag tag;
    bool is_internal; /* from another actor, not from a client */
    bool has_ended;   /* freed while suspended: the step fails, and frees the memory */

    char *uri, *to_uri; /* as the client wrote them, for error messages */
    char *path, *to;
    struct body body; /* of a change, until a STAGE, a DATA or the COMMIT takes it */

    struct change_args change;
    struct conditions conditions;
    struct lock_state locked;
    struct upload_state upload;
    struct recall_state recall;
    struct commit_state commit;
    struct lookup_state lookup;
    struct read_args read;
    struct named_read named;
    struct step_state step;
};

#endif

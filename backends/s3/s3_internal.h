#ifndef BACKENDS_S3_S3_INTERNAL_H
#define BACKENDS_S3_S3_INTERNAL_H

/*
 * s3_internal - what the files of the S3 backend share. That backend implements backends/backend.h
 * for a bucket, and stores each file as one object.
 *
 * The backend is a library of blocking functions, whose first argument is a job or a task.
 *
 *     the calls     s3.c             the struct backend_kind
 *                   s3_job.c         waits, helper threads and background work
 *                   s3_task.c        the lock and the end of a change
 *                   s3_put.c         gathers the content of a PUT, and starts a job for each part
 *     operations    s3_change.c      all changes
 *                   s3_write.c       creates the object of a PUT
 *                   s3_upload.c      multipart uploads
 *                   s3_copy.c        copies one object
 *                   s3_read.c        lookup and read
 *                   s3_gather.c      one request for the lookups or deletions of many jobs
 *                   s3_examine.c     tests the features of the service
 *                   s3_cleanup.c     removes garbage
 *                   directory/       markers, listings, old versions, and changes of whole trees
 *                   request/         one request: limits, signature, retries, fallbacks, HTTP
 *     objects       s3_key.c         maps paths to object keys
 *                   s3_describe.c    object metadata
 *                   s3_attributes.c  the attributes of a file, as headers
 *                   s3_tag.c         the expected ETag of each key, for conditional requests
 *                   s3_uncertain.c   keys that a request without a response may still change
 *                   s3_blocks.c      verifies a piece of an object with block hashes
 *                   s3_sidecar.c     stores the block hashes of a large object
 *                   s3_whole.c       verifies all bytes of an object
 *                   s3_etag.c        the parts of an upload, and their usual ETag
 *
 * Names in the code:
 *
 *     job      one call of backend.h, or some background work (s3_job.h)
 *     task     a job that makes a change
 *     marker   the object "a/", which represents the directory "a"
 *     tag      an ETag
 *     label    a metadata header of an object
 *     record   an object that describes a multipart upload
 *     window   the number of requests that may run at once (request/s3_window.c)
 *     fence    the time until which we may change the bucket (struct fence in backend.h)
 *     look     a read of the place's ID file, which renews the fence (request/s3_fence.c)
 */

#include "backends/backend.h"
#include "backends/read_ahead.h"
#include "backends/s3/s3_job.h"
#include "backends/s3/s3_object.h"
#include "base/bucket/bucket.h"
#include "base/bucket/escaping.h"
#include "base/path_locks.h"

enum {
    KEY_MAX = 1024,  /* bytes; limit of S3 */
    LIST_MAX = 1000, /* keys per listing response or delete request */
};

/* The credentials for signing requests, if the bucket's configuration has none. */
struct identity {
    char *access_key, *secret_key, *session_token;
    uint64_t until_s; /* expiry, since the epoch; 0: never */
};

/*
 * Small requests and bulk transfers are counted apart, each in a lane, so that neither blocks the
 * other.
 */
struct lane {
    struct ticket *tickets; /* of the jobs that wait for a slot */
    size_t running_count;
};

/* The looks that renew the fence. */
struct looks {
    struct fibers fibers;
    struct waiter waiter;
    struct http *http;     /* their own connection; or NULL */
    size_t change_count;   /* requests under way that change the bucket */
    bool is_awaited;       /* a change cannot begin without the next look */
    uint64_t ended;        /* the number of looks that have ended */
    uint64_t again_ms;     /* the earliest time for the next one */
    struct report failure; /* of the last one; or an empty text */
};

struct backend {
    char *name;
    struct bucket *bucket;
    uint64_t opened_ns; /* since the epoch */
    bool is_primary, renews_lease;
    bool is_encrypted;            /* all files are encrypted, by a higher layer */
    struct pool *pool, *own_pool; /* own_pool: the caller has none; else NULL */
    struct job *jobs;
    struct fibers background;

    /* s3_identity.c */
    struct identity identity;
    unsigned identity_number;   /* counts changes of the credentials */
    bool is_identity_refused;   /* by the service; new credentials are needed */
    bool is_identity_sought;    /* a job searches for credentials now */
    uint64_t identity_next_ms;  /* earliest time of the next search */
    struct report role_failure; /* why the container's role gave no keys */
    struct report file_failure; /* why the files of the AWS tools gave none; or no text */
    struct job renewal;

    /* s3_request.c */
    int64_t skew_s;     /* how far the server's clock is ahead */
    struct http **idle; /* connections without a request */
    size_t idle_count;
    uint64_t last_number; /* of the last started request */
    uint64_t random;
    uint64_t losses;   /* requests without a response, which may still take effect */
    struct pace *pace; /* or NULL */

    /* s3_window.c */
    double window;        /* limit for the running requests of each lane */
    uint64_t narrowed_at; /* last_number when the window last shrank; or 0 */
    struct lane small, bulk;
    size_t paced_download_bytes; /* that the running requests ask for */

    /* s3_fence.c */
    struct fence *fence; /* or NULL */
    struct looks looks;

    struct path_locks *locks; /* locks on the paths of changes */
    struct task *tasks;
    struct cached_directory *directories;
    struct tag *tags;                        /* s3_tag.c */
    bool is_unconditional;                   /* the service's ETags are of no use in a condition */
    unsigned condition_refusals[CONDITIONS]; /* in a row; s3_fallback.c */
    /* The service wants each body's SHA-256; s3_fallback.c. */
    bool refuses_unsigned;
    bool may_hide_keys;                    /* see directory/s3_hidden.c */
    struct bytes hiding;                   /* the directories with hidden keys, each with a NUL */
    bool refuses_batches;                  /* of deletions; s3_sweep.c */
    struct gathering *lookups, *deletions; /* that further jobs may join; s3_gather.c */
    bool lists_singly, deletes_singly;     /* their shared requests are of no use here */
    bool is_unversioned;                   /* and not just suspended; s3_examine.c */
    struct recent *recents;
    struct prefix_count *prefix_counts;   /* s3_recent.c */
    struct running_check *running_checks; /* s3_whole.c */
    struct sidecar *sidecars;
    struct job cleanup;
    uint64_t cleaned_ns; /* start of the last cleanup; since the epoch */
    struct read_ahead ahead;
    unsigned ranges_due; /* so many more reads from offset 0 name a range; s3_read.c */
};

/*
 * Return the fiber on which a call waits. If the handle has a pool of its own, nobody else serves
 * that pool, so the whole thread must wait: NULL.
 */
static inline struct fiber *
waiting_fiber(const struct backend *self, struct fiber *caller)
{
    return self->own_pool ? NULL : caller;
}

/* ---- s3_key.c ---- */

/*
 * "/a?b" has the key "PREFIX/a!3Fb", or "PREFIX/a!3Fb/" as a directory. The caller frees the key.
 * NULL, with a report, if S3 cannot store the key.
 */
char *key_of(const struct backend *, const char *path, bool is_directory, struct report *);
/* The key of the parent directory: "a/" for "a/b" and "a/b/", and "" for "a". */
struct view key_parent(const char *key);
char *key_below(const char *key); /* the prefix of a directory's content; also the marker */
/* Unescape control characters in place, as in OpenViking's keys. False if the key has none. */
bool key_to_openviking(const struct backend *, char *key);
void key_decode(char *key); /* from a listing */
/* Encode "NAME=VALUE" pairs in the given order. A NULL name ends the list. Free the result. */
char *query_of(const char *name, ...);

/* ---- s3_dircache.c ---- */

/* An object that stays in a moved directory until the rest is deleted: see s3_move.c. */
#define MOVED ".knarr-moved"

/*
 * Create a directory and all parents, and remove a file in the way. The key ends with a slash.
 * `is_new`: the marker was just created, with the default mode.
 */
enum outcome dircache_make(struct job *, const char *key, bool *is_new);
enum outcome dircache_make_parent(struct job *, const char *key); /* of any key */
bool dircache_has(const struct backend *, const char *key);
/* May objects exist below this file key? False only if the parent directory is known. */
bool dircache_may_be_directory(const struct backend *, const char *key);
/* Forget a directory and all directories below. The key has no final slash. */
void dircache_forget(struct backend *, const char *key);
void dircache_add(struct backend *, const char *key); /* a directory now exists */
/* Another process may have created the directory or, with `is_gone`, changed the whole tree. */
void dircache_suspect(struct backend *, const char *key, bool is_gone);
void dircache_forget_above(struct backend *, const char *key); /* the ancestors */
void dircache_free(struct backend *);

/* Markers. */

enum { DIRECTORY_MODE = 0755 };

/*
 * Prepare the PUT of a marker. `mode` 0: the default mode. `id` identifies the directory, also
 * after a RENAME; 0: a new directory.
 */
void directory_describe(const struct backend *, struct s3_request *, uint32_t mode, uint64_t id);
uint64_t directory_id(const struct s3_request *);   /* from a HEAD of the marker; 0: no id */
uint32_t directory_mode(const struct s3_request *); /* from a HEAD of the marker */
void directory_default_entry(const char *key,
    struct entry *); /* for a directory without a marker */

/* ---- s3_sweep.c ---- */

/* Deletes or copies all objects below a key, page by page. */
struct sweep {
    const char *from, *to;            /* without a final slash; `to` NULL: delete */
    bool spares_marker, spares_moved; /* skip the marker; skip the MOVED object */
    /*
     * Hashes of the copied keys. A deleting sweep sorts the hashes and deletes only these keys,
     * because a service may list some objects late. NULL: no tracking.
     */
    struct bytes *copied;
    size_t left; /* result: objects that were not copied, and so not deleted */
};

enum sweep_choice {
    SWEEP_INCLUDE,  /* copy or delete the object */
    SWEEP_SPARE,    /* the caller deletes the object later */
    SWEEP_UNCOPIED, /* the object stays, because the target lacks it */
};

/* Decide about one object. `below` is its key below `from`. The function is pure. */
enum sweep_choice sweep_choose(const struct sweep *, const char *key, const char *below);

enum outcome sweep_run(struct job *, struct sweep *);
enum outcome sweep_clear(struct job *, const char *key); /* delete all objects below the key */
/* Add a key to the body of a batch delete. `tag`: the object's expected ETag; or NULL. */
void batch_delete_add(struct bytes *body, const char *key, const char *tag);
/* Send the batch, whose keys lie at or below `tree`. DONE: all objects are gone. */
enum outcome batch_delete_send(struct job *, const char *tree, struct bytes *body, size_t count);
bool batch_delete_is_refused(const struct s3_request *); /* by a service that has none like it */

/* ---- s3_gather.c ---- */

/* What a shared listing says about a key. */
struct sighting {
    enum { NOT_LISTED_FOR, SEEN_ABSENT, SEEN_PRESENT } state; /* the first: send a HEAD */
    uint64_t size;
    char tag[S3_TAG_BYTES];
};

struct sighting gather_lookup(struct job *, const char *key);
/* Return true if a shared request has deleted the object. Otherwise send your own. */
bool gather_deletion(struct job *, const char *key);

/* ---- s3_copy.c ---- */

/* A server-side copy of one object of any size. */
struct copy {
    const char *from, *to;
    const char *version_id; /* of the source, not encoded; NULL: the current version */
    const char *tag; /* unquoted ETag of the source, to avoid copying a newer version; or NULL */
    uint64_t size;
    /*
     * For new metadata: a CHMOD or a LINK, and the source's HEAD from s3_take_response(). Else
     * NULL. Without the HEAD, the change must have the hash, and the source no blocks or parts.
     */
    const struct change *change;
    const struct s3_request *source;
    uint64_t *etag; /* a result, as in a change; or NULL */
};

enum outcome object_copy(struct job *, const struct copy *);

/* ---- s3_uncertain.c ---- */

enum { UNCERTAIN_MS = 5000 }; /* longest time to execute a received request, plus work_ms */

/*
 * Record how an attempt ended. Without a response, the service may still execute the attempt later.
 * uncertain_after_failure: no further attempt follows.
 */
void uncertain_after_attempt(struct backend *, struct s3_request *, enum outcome);
void uncertain_after_failure(struct backend *, const struct s3_request *);
void uncertain_add(struct backend *, const char *key); /* a late request may still hit the key */
/* The same for a key in the body of a request that has ended, if an attempt was lost. */
void uncertain_add_if_lost(struct backend *, const struct s3_request *, const char *key);
/* Return the time until which the key, a key above or a key below is uncertain; or 0. */
uint64_t uncertain_until_ms(struct backend *, const char *key);

/* ---- changes ---- */

/* A change in progress. */
struct task {
    struct job job; /* must be first */
    struct path_lock lock;
    const struct change *change;
    struct task *prev, *next;
    char *key, *to;  /* without a final slash */
    uint64_t losses; /* backend's losses at the start */

    /* For a PUT. */
    struct view body;         /* the content, without an upload */
    struct multipart *upload; /* or NULL; has all parts when the change runs */
    bool is_stored;           /* the object exists */
    bool is_verified;         /* the service has confirmed the checksum of `body` */
};

/* Apply the change. The task has the lock on its paths. */
enum outcome change_run(struct task *);
enum outcome object_write(struct task *); /* s3_write.c */
enum outcome tree_move(struct task *);    /* s3_move.c */
/* Return the time until which a key of the task is uncertain; or 0. */
uint64_t task_uncertain_until_ms(const struct task *);

/* s3_task.c. After DONE from task_init(), call task_fini(). */
enum outcome task_init(struct task *, struct backend *, struct fiber *, const struct change *,
    struct report *);
/* Run the change when no other change works at, above or below the task's paths. */
enum outcome task_commit(struct task *);
void task_fini(struct task *);
/* Create the parent of the key, unless the caller does. */
enum outcome task_prepare_parent(struct task *, const char *key);
bool task_may_meet_directory(const struct task *, const char *key); /* at this key of a file */
enum outcome task_refuse_existing(struct task *);                   /* for change.only_creates */
/*
 * Return true if the change passes the new object's ETag to its caller. It does not with a service
 * that loses metadata, because that also forgets the ETags which it has answered with.
 */
bool task_reports_etag(const struct task *);

enum outcome s3_change(struct backend *, struct fiber *, const struct change *, struct report *);
enum outcome s3_begin(struct backend *, struct upload *, struct report *);
enum outcome s3_write(struct backend *, struct upload *, struct view, struct report *);
enum outcome s3_finish(struct backend *, struct upload *, struct report *);
void s3_drop(struct backend *, struct draft *);

/* s3_examine.c */
enum outcome s3_lifecycle(struct backend *, struct fiber *, struct lifecycle *, struct report *);

/* ---- s3_read.c, s3_list.c, s3_cleanup.c ---- */

/* The query that asks for a version; NULL for NULL. The caller frees it. */
char *version_query(const struct backend *, const char *version_id);

/* A lookup is a reading of length 0 that also accepts a directory. */
enum outcome object_lookup(struct job *, struct reading *);
enum outcome object_read(struct backend *, struct fiber *, struct reading *, struct report *);

enum outcome directory_list(struct job *, const struct listing *, struct names *);

void cleanup_if_due(struct backend *);
/* Abort an upload in the background, unless the upload is complete. */
void cleanup_upload(struct backend *, const char *key, const char *id);

#endif

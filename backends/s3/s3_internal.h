#ifndef BACKENDS_S3_S3_INTERNAL_H
#define BACKENDS_S3_S3_INTERNAL_H

/*
 * s3_internal - declarations shared by the files of the S3 backend.
 *
 *     s3.c          the table; the state of a handle
 *     s3_key.c      maps paths to object keys
 *     s3_identity.c credentials
 *     s3_ask.c      one request, with retries
 *     s3_answer.c   interprets error responses
 *     s3_aside.c    background requests
 *     s3_right.c    names the permission that a refused request needs
 *     s3_folder.c   emulates directories
 *     s3_marker.c   directory markers
 *     s3_task.c     the waits and the end of a change
 *     s3_doubt.c    keys that a request without a response may still change
 *     s3_failed.c   failed changes that may still take effect
 *     s3_put.c      PUT, as a single request or a multipart upload
 *     s3_upload.c   multipart uploads
 *     s3_describe.c object metadata
 *     s3_attributes.c the attributes of a file, as headers
 *     s3_tidy.c     removes garbage
 *     s3_stale.c    aborts abandoned uploads
 *     s3_examine.c  tests the features of the service
 *     s3_change.c   all changes except PUT
 *     s3_move.c     RENAME of a directory
 *     s3_copy.c     copies one object
 *     s3_sweep.c    deletes or copies the objects of a tree
 *     s3_recent.c   new objects that a listing may still omit
 *     s3_tag.c      the expected ETag of each key, for conditional requests
 *     s3_blocks.c   verifies a piece of an object with block hashes
 *     s3_beside.c   stores the block hashes of a large object
 *     s3_trail.c    verifies a sequence of pieces with the ETag
 *     s3_etag.c     computes the ETag of local bytes
 *     s3_read.c     lookup and read
 *     s3_list.c     list
 *     s3_past.c     finds the objects of an earlier time
 *
 * Names in the code:
 *
 *     ask      a request, including the retries
 *     task     a change in progress
 *     claim    a lock on the paths of a change
 *     folder   the cached state of a directory
 *     marker   the object "a/", which represents the directory "a"
 *     doubt    a period in which a request without a response may still change a key
 *     tag      an ETag
 *     label    a metadata header of an object
 *     note     an object that records a multipart upload
 *
 * An operation with several requests is a chain: each request names the next function. All these
 * functions run in turn(), and independent requests run concurrently.
 */

#include "backends/backend.h"
#include "backends/s3/request/http.h"
#include "backends/s3/request/s3_sign.h"
#include "backends/s3/s3_object.h"
#include "base/bucket/bucket.h"
#include "base/claims.h"

enum {
    KEY_MAX = 1024,  /* bytes; limit of S3 */
    LIST_MAX = 1000, /* keys per listing response or delete request */
    CODE_BYTES = 64,
};

struct aside;
struct folder;
struct look;
struct machine;
struct task;

/* The credentials for signing requests, if the bucket's configuration has none. */
struct identity {
    char *access_key, *secret_key, *session_token;
    uint64_t until_s; /* expiry, since the epoch; 0: never */
};

struct backend {
    char *name;
    struct bucket *bucket;
    struct identity identity;
    unsigned identity_number;  /* counts changes of the credentials */
    bool is_identity_refused;  /* by the service; new credentials are needed */
    uint64_t identity_next_ms; /* earliest time of the next search */
    struct machine *machine;
    char *host; /* for the Host header */
    struct http *http;
    uint64_t opened_ns; /* since the epoch */

    /* s3_ask.c */
    int64_t skew_s; /* how far the server's clock is ahead */
    struct ask *waiting, *running, *resting;
    size_t running_count;
    double window;        /* limit for running requests */
    uint64_t last_number; /* of the last started request */
    uint64_t narrowed_at; /* last_number when the window last shrank; or 0 */
    uint64_t random;
    uint64_t losses; /* requests without a response, which may still take effect */

    struct aside *asides;

    struct folder *folders;
    struct claims *claims; /* locks on the paths of changes */
    struct task *tasks;
    bool is_primary;
    uint64_t keep_days;
    struct failed *failed; /* s3_failed.c */
    struct tag *tags;      /* s3_tag.c */
    struct recent *recents;
    struct above *aboves; /* s3_recent.c */
    bool is_unconditional, deletes_unconditionally;
    struct trail *trails; /* s3_trail.c */
    struct beside *besides;
    struct tidy *tidy;
    struct stale *stales; /* s3_stale.c */
    uint64_t tidied_ns;   /* start of the last cleanup; since the epoch */
    struct look *looks;
    bool is_sealed;        /* all files are encrypted, by a higher layer */
    unsigned ranges_due;   /* s3_read.c */
    struct shelf *shelves; /* directories that are listed in pages */
    uint64_t changes;      /* count of begun changes */
};

/* ---- s3_key.c ---- */

/*
 * "/a?b" has the key "PREFIX/a!3Fb", or "PREFIX/a!3Fb/" as a directory. The caller frees the key.
 * NULL, with a report, if S3 cannot store the key.
 */
char *key_of(const struct backend *, const char *path, bool is_directory, struct report *);
/* Decode a part of a key to a name. False if the name is illegal in a path. */
bool key_name(const struct backend *, struct view part, char name[NAME_BYTES_MAX + 1]);
/* The key of the parent directory: "a/" for "a/b" and "a/b/", and "" for "a". */
struct view key_parent(const char *key);
char *key_below(const char *key); /* the prefix of a directory's content; also the marker */
/* Unescape control characters in place, as in OpenViking's keys. False if the key has none. */
bool key_to_theirs(const struct backend *, char *key);
bool key_fits_xml(const char *key);                                 /* true for knarr's keys */
void key_encode(struct bytes *out, struct view key, bool is_value); /* for a URL */
void key_decode(char *key);                                         /* from a listing */
/* Encode "NAME=VALUE" pairs in the given order. A NULL name ends the list. Free the result. */
char *query_of(const char *name, ...);

/* ---- s3_identity.c ---- */

struct ask;
struct refusal;
bool identity_is_known(const struct backend *);
bool identity_is_sought(const struct backend *); /* a search is in progress */
/* The report for credentials that are neither known nor sought: RETRY. */
enum outcome identity_missing(const struct backend *, struct report *);
/* Handle a refusal of the credentials. True: the next attempt may have new credentials. */
bool identity_refused(struct backend *, const struct ask *, const struct refusal *);
int identity_watch(const struct backend *, struct pollfd *, int limit, int *timeout_ms);
void identity_turn(struct backend *);
void identity_free(struct backend *);

/* ---- s3_ask.c ---- */

/*
 * A request. The owner zeroes the struct and fills in the fields. The request is repeated while a
 * retry may help. Then `heard` is called, with DONE for a 2xx response. The owner calls ask_end(),
 * in `heard` or when the result is no longer needed.
 */
struct ask {
    struct http_call http; /* must be first */
    struct backend *place;
    struct ask *prev, *next;

    enum http_method method;
    char *key;   /* owned by the ask; NULL: a request for the bucket */
    char *query; /* owned by the ask; or NULL */
    struct view body;
    void *into; /* as in struct http_call; or NULL */
    size_t room;
    bool takes_start;
    /* The XML element that proves success in a 2xx response. NULL: a PUT needs an ETag header. */
    const char *proof;
    uint64_t due_ms, work_ms; /* earliest start; the service's work time, see ask_patiently() */
    void (*heard)(struct ask *, enum outcome, const struct report *);

    struct s3_header *headers; /* the owner's headers, plus the headers of this attempt */
    size_t header_count;
    char **lines; /* header lines of this attempt, NULL-terminated */
    char *url;
    char hash[S3_HASH_BYTES];
    unsigned identity_number; /* used to sign this attempt */
    int64_t skew_s;           /* used to sign this attempt */
    uint64_t number;          /* of this attempt */
    unsigned tries, lost_tries;
    unsigned blanks;   /* empty pages of a listing; see listed_goes_on() */
    bool is_of_folder; /* sent by s3_folder.c; possibly no change waits for the result */
    enum { ASK_IDLE, ASK_WAITING, ASK_RUNNING, ASK_RESTING } state;
};

/* The first header with a name wins: the service would refuse a signature over duplicates. */
void ask_header(struct ask *, const char *name, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
void ask_header_md5(struct ask *); /* of the body */
void ask_begin(struct backend *, struct ask *);
void ask_end(struct ask *);
struct view ask_answer(const struct ask *); /* the response body, unless `into` is set */
/* Extend the timeout by the time that the service needs to copy or join `bytes` bytes. */
void ask_patiently(const struct backend *, struct ask *, uint64_t bytes);

/* s3_aside.c: background requests, whose result is ignored. */
void ask_aside(struct backend *, enum http_method, const char *key, char *take_query);
void put_aside(struct backend *, const char *key, struct bytes *take);
void asides_free(struct backend *);

/* s3_answer.c: the meaning of an error response. */
enum { AGAIN = 1, TOO_MUCH = 2, SKEWED = 4, SAYS_REGION = 8, EXPIRED = 16 };
struct refusal {
    char code[CODE_BYTES], message[160], region[CODE_BYTES]; /* from the service, or "" */
    unsigned how;                                            /* flags: possible remedies */
};
/*
 * False if the response is a success. A long response may start as a success and then end with an
 * error, or be cut off. A response may also come from a proxy in front of the service.
 */
bool refusal_read(const struct ask *, struct refusal *);
enum outcome refusal_tell(const struct backend *, const struct ask *, const struct refusal *,
    struct report *);
/* s3_right.c: append the missing permission, if any, to the report. */
void right_tell(const struct ask *, const struct refusal *, struct report *);
/* Adopt the service's clock, whichever clock is wrong. False if the clocks already agree. */
bool refusal_sets_clock(struct backend *, const struct ask *);

int asks_watch(struct backend *, struct pollfd *, int limit, int *timeout_ms);
void asks_turn(struct backend *);

/* ---- s3_folder.c ---- */

struct folder_wait {
    struct folder_wait *next;
    bool is_new; /* the marker was just created, with the default mode */
    void (*ready)(struct folder_wait *, enum outcome, const struct report *);
};

/* An object that stays in a moved directory until the rest is deleted: see s3_move.c. */
#define MOVED ".knarr-moved"

/* Create a directory and all parents, and remove a file in the way. The key ends with a slash. */
void folder_want(struct backend *, const char *key, struct folder_wait *);
void folder_unwant(struct backend *, const struct folder_wait *);
bool folder_is_known(const struct backend *, const char *key);
/* May objects exist below this file key? False only if the parent directory is known. */
bool folder_may_have(const struct backend *, const char *key);
/* Forget a directory and all directories below. The key has no final slash. */
void folder_forget(struct backend *, const char *key);
void folder_note(struct backend *, const char *key); /* a directory now exists */
/* Another process may have created the directory or, with `is_gone`, changed the whole tree. */
void folder_doubt(struct backend *, const char *key, bool is_gone);
void folder_forget_below(struct backend *, const char *key); /* keeps the directory */
void folder_forget_above(struct backend *, const char *key); /* the ancestors */
void folders_free(struct backend *);

/* ---- s3_marker.c ---- */

enum { DIRECTORY_MODE = 0755 };

/*
 * Prepare the PUT of a marker. `mode` 0: the default mode. `id` identifies the directory, also
 * after a RENAME; 0: a new directory.
 */
void folder_describe(const struct backend *, struct ask *, uint32_t mode, uint64_t id);
uint64_t folder_id(const struct ask *);             /* from a HEAD of the marker; 0: no id */
uint32_t folder_mode(const struct ask *);           /* from a HEAD of the marker */
void folder_entry(const char *key, struct entry *); /* for a directory without a marker */

/* ---- s3_sweep.c ---- */

/* Deletes or copies all objects with a key prefix, page by page. */
struct sweep {
    struct ask list; /* must be first */
    struct backend *place;
    char *prefix, *to;                /* `to`: the target prefix of the copies; NULL: delete */
    bool spares_marker, spares_moved; /* skip the marker; skip the MOVED object */
    /*
     * Hashes of the copied keys. A deleting sweep sorts the hashes and deletes only these keys,
     * because a service may list some objects late. NULL: no tracking.
     */
    struct bytes *copied;
    size_t left; /* objects that were not copied, and so not deleted */
    void (*ended)(struct sweep *, enum outcome, const struct report *);

    struct sweep_page *page;
    char *after, *token; /* start of the next page; `token` after an empty page */
    unsigned empty_pages;
    bool has_more;
};

void sweep_begin(struct backend *, struct sweep *);
void sweep_end(struct sweep *);

/* ---- s3_copy.c ---- */

/* A server-side copy of one object of any size. */
struct copy {
    struct ask ask; /* must be first */
    struct backend *place;
    char *from, *to;
    char *tag;         /* ETag of the source, to avoid copying a newer version; or NULL */
    bool is_looked_at; /* a HEAD confirmed the ETag; the service need not compare */
    uint64_t size;
    bool has_label; /* else the copy inherits the source's metadata */
    char *label[LABELS];
    struct attributes *attributes; /* with has_label */
    void (*ended)(struct copy *, enum outcome, const struct report *);

    char *upload, *note_key, *note; /* for a multipart copy */
    bool is_complete;               /* or possibly complete */
    char made[S3_TAG_BYTES];        /* ETag of the copy; "" if not reported */
    uint64_t part_bytes, copied;
    struct bytes parts;
    unsigned part_count;
};

void copy_label(struct copy *, const struct ask *source); /* from a HEAD of the source */
void copy_relabel(struct copy *, enum label, char *take_value);
void copy_begin(struct backend *, struct copy *);
void copy_end(struct copy *);

/* ---- s3_upload.c ---- */

enum { S3_PARTS_MAX = 10000, S3_VERSION_BYTES = 128 };

/*
 * A multipart upload. `told` is called when the upload accepts parts, after each part, and at the
 * end.
 */
struct multipart {
    struct ask ask; /* must be first */
    struct backend *place;
    void (*told)(struct multipart *, enum outcome, const struct report *);
    void (*describe)(struct multipart *, struct ask *); /* adds the metadata headers */
    /* Does the object already exist? `has_tag`: the object's ETag matches the sent parts. */
    bool (*is_made)(const struct multipart *, const struct ask *head, bool has_tag);
    bool may_be_made; /* by an earlier process, whose note is gone */
    bool is_sealed;   /* the content is encrypted, even if the place has no keys */
    enum { UPLOAD_NONE, UPLOAD_PREPARING, UPLOAD_TAKING, UPLOAD_COMPLETE } state;
    char *key, *id, *note_key, *note;
    char version_text[S3_VERSION_BYTES];
    struct part *parts; /* being sent */
    struct bytes spare; /* buffer of a sent part; allocating costs more than filling */
    unsigned sending, part_count;
    uint64_t size;              /* of the parts so far */
    char (*tags)[S3_TAG_BYTES]; /* by number - 1; "" for a missing part */
    unsigned tag_count;
    struct bytes completion;
    struct blocks *blocks;
    bool is_there;          /* the whole object exists: send no more parts */
    bool is_refused;        /* the completion failed, and the upload still exists */
    bool is_gone;           /* the completion failed, and the upload is gone */
    unsigned tries;         /* attempts to complete */
    char tag[S3_TAG_BYTES]; /* of the object */
};

/* Begin or resume an upload. `version` identifies the version of the file. */
void multipart_begin(struct backend *, struct multipart *, const char *key, const char *version);
bool multipart_takes(const struct multipart *); /* accepts another part now */
void multipart_add(struct multipart *, struct bytes *take);
void multipart_complete(struct multipart *); /* after all parts are uploaded */
void multipart_drop(struct multipart *);     /* abort; the upload will not be resumed */
void multipart_end(struct multipart *);

#define NOTES ".knarr-uploads"
/*
 * The key of the note for an object's upload. The suffix `what` distinguishes the notes of one
 * object.
 */
char *note_key(const struct backend *, const char *key, const char *what);
/* Parse a note: returns the upload id and the object's key, or NULL if invalid. Free both. */
char *note_read(struct view note, char **key);

/* s3_tidy.c */
void tidy_now_and_then(struct backend *);
void tidy_free(struct backend *);

/* ---- s3_doubt.c ---- */

enum { DOUBT_MS = 5000 }; /* longest time to execute a received request, plus work_ms */

/*
 * Record how an attempt ended. Without a response, the service may still execute the attempt later.
 * doubt_given_up: no further attempt follows.
 */
void doubt_lost(struct backend *, struct ask *, enum outcome);
void doubt_given_up(struct backend *, const struct ask *);
void doubt_begin(struct backend *, const char *key); /* a late request may still hit the key */
/* When the doubt about the key, the keys above and the keys below ends; 0: no doubt. */
uint64_t doubt_of(struct backend *, const char *key);

/* ---- s3_failed.c ---- */

/* Report a failed change only at `due_ms`, when no late request of the change can take effect. */
void failed_tell_later(struct backend *, struct change *, uint64_t due_ms, enum outcome,
    const struct report *);
void failed_cancel(struct backend *, const struct change *);
void failed_watch(const struct backend *, int *timeout_ms);
void failed_turn(struct backend *);
void failed_free(struct backend *);

/* ---- s3_task.c ---- */

/* State that few changes need: a sweep of a tree, or a copy of an object. */
struct haul {
    struct task *task;
    struct sweep sweep;
    struct bytes copied; /* of a directory, see struct sweep */
    struct copy copy;
};

/* A change in progress. */
struct task {
    struct ask ask; /* must be first */
    struct claim claim;
    struct folder_wait folder;
    struct haul *haul; /* or NULL: see task_haul() */
    struct backend *place;
    struct change *change;
    struct task *prev, *next;
    char *key, *to; /* without a final slash */
    void (*step)(struct task *), (*then)(struct task *), (*onward)(struct task *);
    bool may_miss, is_missing;  /* NOT_FOUND is acceptable; NOT_FOUND happened */
    bool may_differ, is_other;  /* a failed condition is acceptable; the condition failed */
    uint64_t losses, onward_ms; /* backend's losses at the start; deadline for `onward` */
    uint64_t version;           /* of the object that a PUT created */
    bool has_removed_theirs;    /* the object under OpenViking's key was removed */
    struct entry entry;         /* s3_change.c: of the file that is changed */
    struct put *put;            /* s3_put.c */
};

struct task *task_new(struct backend *, struct change *); /* NULL: refused; the change has ended */
struct task *task_of(struct backend *, const struct change *);
void task_end(struct task *, enum outcome, const struct report *);
void task_finish(struct task *); /* DONE */
void task_free(struct task *);
/* Call `step` when no other change works at, above or below the task's paths. */
void task_claim(struct task *, void (*step)(struct task *));
/* Make sure that the parent directory of the key exists, then call `step`. */
void task_enter(struct task *, const char *key, void (*step)(struct task *));
/* The task's next request, to be filled in. Discards the previous response. */
struct ask *task_next(struct task *);
void task_ask(struct task *, enum http_method, const char *key, void (*step)(struct task *));
void task_delete(struct task *, const char *key, void (*step)(struct task *)); /* may be absent */
/* Delete the task's file, whatever the version. A late attempt leaves a newer version alone. */
void task_delete_file(struct task *, void (*then)(struct task *));
/* End a PUT: DONE if the object still has the version that the PUT created. */
void task_put_done(struct task *);
/* On the primary, a failed request no longer ends the change: `step` runs after a pause. */
void task_go_onward(struct task *, void (*step)(struct task *));
/* Call `step` when no older request can still affect the task's keys. */
void task_when_sure(struct task *, void (*step)(struct task *));
/* List the first keys below `key`; task_count_below() reads the response. */
void task_look_below(struct task *, const char *key, void (*step)(struct task *));
/* Like listed_count(). False: the listing is invalid, and the task has ended. */
bool task_count_below(struct task *, const char *key, size_t *count, bool *is_marked);
struct haul *task_haul(struct task *); /* owned by the task; created on first use */
struct task *task_of_copy(struct copy *);
/* Delete all objects below the key, then call `step`. */
void task_clear(struct task *, const char *key, void (*step)(struct task *));
void tasks_free(struct backend *);

void object_begin(struct task *);
void object_write(struct task *, const void *bytes, size_t length);
void object_finish(struct task *);
void object_cancel(struct task *);
void object_free(struct task *);
void change_begin(struct task *);
void tree_move(struct task *); /* s3_move.c */

/* s3_examine.c: RETRY unless the bucket keeps versions. Waits for the response. */
enum outcome versioning_demand(struct backend *, struct report *);

/* ---- s3_read.c, s3_list.c ---- */

void looks_free(struct backend *);
/* Resume the reads that waited for the hashes of this version. NULL: no hashes are available. */
void looks_go_on(struct backend *, const char *key, uint64_t version, const char *hashes);
void s3_lookup(struct backend *, struct lookup *);
void s3_read(struct backend *, struct reading *);
void s3_list(struct backend *, struct listing *);
void shelves_free(struct backend *);

#endif

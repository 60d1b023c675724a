#ifndef KNARR_H
#define KNARR_H

/*
 * libknarr - the client library of knarr.
 *
 *     struct knarr_result result;
 *     struct knarr *knarr = knarr_open("ipc:///srv/data/.knarr/knarr.sock", NULL, &result);
 *
 *     if (knarr)
 *         knarr_write(knarr, "viking://resources/a.txt", "hello", 5, NULL, &result);
 *     if (result.outcome != KNARR_DONE)
 *         fprintf(stderr, "%s\n", result.reason);
 *     knarr_result_clear(&result);
 *     knarr_close(&knarr);
 *
 * Threads.   A single thread at a time may use a connection. Every call waits for its answer.
 * Results.   A call overwrites the result, and frees nothing. Clear the result after each call.
 * Callbacks. A callback gets the caller's `context`, and returns false to stop the call. Its
 *            arguments, and all their texts, are valid only until the callback returns.
 * Failures.  After a lost connection, the next call connects again. A change that was in progress
 *            may or may not have happened: read the file, or repeat the change. After a clean stop
 *            of the server, a call that has not arrived waits for the next server. If the server
 *            restarts itself, all calls go on, except a knarr_put that has read part of its stream.
 * Names.     A `uri` is "viking://resources/a.txt". A `path` is the name of the same file in the
 *            storage, with the account: "/default/resources/a.txt".
 * Times.     Points in time count from 1970. An earlier `mtime_ns` is the two's complement: a
 *            number from 15,280,000,000 * 10^9 on.
 */

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#ifdef __cplusplus
extern "C" {
#endif

/* ---- results -------------------------------------------------------------------------------- */

enum knarr_outcome {
    KNARR_DONE,
    KNARR_RETRY,  /* the same call may succeed later */
    KNARR_REFUSED /* the same call fails until a person removes the cause */
};

/* The state of a change on a backup. */
struct knarr_copy {
    char *backup;
    char *state;  /* acked, cached, pending, paused, failed, quarantined or excluded */
    char *cause;  /* of the last failure */
    char *reason; /* of the last failure; for "excluded", the rule */
};

#define KNARR_STALE_UNKNOWN UINT64_MAX

/* Fields that do not apply to a call are 0 or empty. */
struct knarr_result {
    enum knarr_outcome outcome;
    char cause[32];   /* for programs: "not_found" */
    char code[32];    /* the cause in OpenViking's API: "NOT_FOUND" */
    char reason[512]; /* for people */

    /*
     * The number of the change that the call has made, or that a read includes. After a failed
     * change, a number other than 0 means that the primary has the change, but too few backups do.
     */
    uint64_t seq;
    uint64_t size; /* bytes of the whole file */

    /* After a change. */
    char hash[65];     /* SHA-256 of the file in hexadecimal; "": not computed */
    uint64_t required; /* backups that the change has waited for */
    uint64_t acked;    /* durable backups that had the change at the time of the answer */
    struct knarr_copy *copies;
    size_t copy_count;

    /* After a read. */
    char source[132];  /* "primary", or the name of a backup */
    uint64_t stale_ms; /* age of the oldest change that may be lacking; or KNARR_STALE_UNKNOWN */
    uint64_t version;  /* identifies the content, for the options of a later call */
    uint64_t mtime_ns; /* modification time */

    /* After a maintenance call. */
    uint64_t count; /* each function names its unit */
    bool is_busy;   /* the server goes on with the work */
};

/* Free the copies. All other fields stay valid. */
void knarr_result_clear(struct knarr_result *);

/* ---- connections ---------------------------------------------------------------------------- */

struct knarr;

/* NULL or 0 in a field means the default. */
struct knarr_identity {
    const char *account; /* owns the files */
    const char *user;    /* the meaning of "viking://~" */
    const char *client;  /* the program's name, for the log of the server */
    uint64_t timeout_ms; /* silence until the server counts as lost; default: 30,000 */

    /* An encrypted connection needs all three keys (CURVE, 40 characters of Z85). */
    const char *server_key; /* the public key of the server */
    const char *public_key; /* of the client; the server must know this key */
    const char *secret_key;
};

/*
 * Connect to a server. Return NULL after a failure. The identity is copied, and may be NULL.
 *
 * For a cluster, `endpoint` lists all nodes: "tcp://a:1934,tcp://b:1934". The connection then finds
 * the leader, also after a failover. A change that a failover interrupts ends with KNARR_RETRY.
 * knarr_get goes on at the next leader.
 */
struct knarr *knarr_open(const char *endpoint, const struct knarr_identity *,
    struct knarr_result *);

/* Close the connection, and set the pointer to NULL. The pointer may be NULL already. */
void knarr_close(struct knarr **);

/* Return the program and the version of the server. The connection owns the text. */
const char *knarr_server(const struct knarr *);

/* Check that the server answers. */
enum knarr_outcome knarr_ping(struct knarr *, struct knarr_result *);

/* ---- changes -------------------------------------------------------------------------------- */

enum knarr_write_mode {
    KNARR_REPLACE,
    KNARR_APPEND,
    KNARR_CREATE,   /* refused if the file exists */
    KNARR_AT_OFFSET /* overwrite a part, and keep the other bytes */
};

#define KNARR_ACKS_CONFIGURED 0
#define KNARR_ACKS_NONE UINT64_MAX /* wait for no backup, even in sync mode */
#define KNARR_SIZE_UNKNOWN UINT64_MAX

/*
 * The attributes of a file are a text of lines "name: value\n", with names in lower case and
 * without CR. They are set with the content, stay through knarr_move and knarr_chmod, and end with
 * any other change of the content. Every backup gets them. "" or NULL: no attributes.
 */
enum { KNARR_ATTRIBUTES_BYTES = 3072 }; /* the longest text */

/* Zero is the default of every field, so a zeroed struct means the same as NULL. */
struct knarr_write_options {
    enum knarr_write_mode how;
    uint64_t offset;     /* for KNARR_AT_OFFSET */
    uint32_t mode;       /* permission bits; 0: unchanged, or 0644 and 0755 for new paths */
    uint64_t acks;       /* backups to wait for, or KNARR_ACKS_NONE; 0: as configured */
    bool wait;           /* wait for every backup that gets the file; see knarr_sync_wait */
    uint64_t timeout_ms; /* of the wait for backups; 0: as configured, or no limit with `wait` */

    /*
     * The modification time for KNARR_REPLACE and KNARR_CREATE; 0: now. Also for knarr_chmod of a
     * directory on a local primary; 0: unchanged.
     */
    uint64_t mtime_ns;

    /*
     * For KNARR_REPLACE and KNARR_CREATE. knarr_put reads this field and the text only after the
     * last call of `more`, so `more` may still add a hash of the content.
     */
    const char *attributes;

    /*
     * Not 0: knarr_write, knarr_put, knarr_remove and knarr_set_attributes succeed only if the file
     * has this version at the moment of the change. Else the calls end with KNARR_REFUSED and the
     * cause "conflict", or "not_found" if there is no file.
     */
    uint64_t version;
};

/* Write a file from memory, and create its missing parents. */
enum knarr_outcome knarr_write(struct knarr *, const char *uri, const void *bytes, size_t length,
    const struct knarr_write_options *, struct knarr_result *);

/*
 * Like knarr_write, from a stream. `more` stores up to `capacity` bytes, and returns their number,
 * 0 at the end, or -1 to cancel. After -1, the file is unchanged. `size` may be KNARR_SIZE_UNKNOWN.
 */
enum knarr_outcome knarr_put(struct knarr *, const char *uri, uint64_t size,
    ssize_t (*more)(void *context, void *into, size_t capacity), void *context,
    const struct knarr_write_options *, struct knarr_result *);

/* Cut a file, or extend the file with zeros. */
enum knarr_outcome knarr_truncate(struct knarr *, const char *uri, uint64_t size,
    const struct knarr_write_options *, struct knarr_result *);

/* Remove a file; with `recursive`, also a directory and its content. A missing path is no error. */
enum knarr_outcome knarr_remove(struct knarr *, const char *uri, bool recursive,
    const struct knarr_write_options *, struct knarr_result *);

/*
 * Remove a directory only if it is empty. The check and the removal are atomic. KNARR_REFUSED
 * with the cause "directory_not_empty" or "not_a_directory". A missing directory is no error. A
 * backup that has files in the directory keeps these files.
 */
enum knarr_outcome knarr_remove_empty(struct knarr *, const char *uri,
    const struct knarr_write_options *, struct knarr_result *);

/* Create a directory and its parents. Refused if the path exists. */
enum knarr_outcome knarr_mkdir(struct knarr *, const char *uri, const struct knarr_write_options *,
    struct knarr_result *);

/* Rename a file or a directory. A file replaces a file at `to`. A directory at `to` is an error. */
enum knarr_outcome knarr_move(struct knarr *, const char *uri, const char *to,
    const struct knarr_write_options *, struct knarr_result *);

/* Set the permission bits. */
enum knarr_outcome knarr_chmod(struct knarr *, const char *uri, uint32_t mode,
    const struct knarr_write_options *, struct knarr_result *);

/*
 * Replace the attributes of a file, and set its time to `mtime_ns` or to the present. The content
 * of a large file is not copied, unless the file is redirected, has hard links, or a backup lags.
 */
enum knarr_outcome knarr_set_attributes(struct knarr *, const char *uri, const char *attributes,
    const struct knarr_write_options *, struct knarr_result *);

/*
 * Wait until backups have a change. `seq` 0: the latest change at or below `uri`, or for NULL all
 * changes so far. `backup` NULL: all backups. `timeout_ms` 0: no limit.
 *
 * A wait for all backups does without a disk that is within its away_days, if other durable backups
 * get the files. That disk has the state "away" in the result, and is not among the `acked`.
 */
enum knarr_outcome knarr_sync_wait(struct knarr *, uint64_t seq, const char *uri,
    const char *backup, uint64_t timeout_ms, struct knarr_result *);

/* ---- reads ---------------------------------------------------------------------------------- */

/* The sources that may answer a read. */
enum knarr_consistency {
    KNARR_CONFIGURED, /* according to the server's read_consistency */
    KNARR_FRESH,      /* no source with a pending change of the file */
    KNARR_ANY,        /* any backup that serves reads, however old */
    KNARR_NO_OLDER,   /* no source that lacks a change older than stale_ms */
    KNARR_PRIMARY,    /* only the primary */
    KNARR_UNCHECKED,  /* like KNARR_PRIMARY, and damaged bytes are delivered, too */
    KNARR_AS_STORED   /* only with `backup`: the bytes of a damaged copy, not even decrypted */
};

/* NULL is the same as a zeroed struct. */
struct knarr_read_options {
    enum knarr_consistency consistency;
    uint64_t stale_ms;  /* for KNARR_NO_OLDER */
    uint64_t min_seq;   /* the answer must include this change: `seq` of any client's result */
    const char *backup; /* read from this backup, not from the primary; `uri` is then a path */
    bool verifies;      /* compare the primary's file with its hash, not only its block checksums */
    uint64_t version;   /* read only this version; 0: any version */
};

/*
 * Download up to `length` bytes from `offset` on. `take` receives the bytes in order, with the
 * `size` of the whole file.
 *
 * Bytes of two versions are never mixed: if the file is replaced during the call, the outcome is
 * KNARR_RETRY with the cause "conflict". To read a file with several calls, pass the version of the
 * first result to the later calls.
 *
 * The result describes the source of the first bytes. Later bytes may come from other sources with
 * the same version. As `min_seq` of the next read, result->seq prevents an older answer.
 */
enum knarr_outcome knarr_get(struct knarr *, const char *uri, uint64_t offset, uint64_t length,
    bool (*take)(void *context, const void *bytes, size_t length, uint64_t size), void *context,
    const struct knarr_read_options *, struct knarr_result *);

/* ---- batches of small files ----------------------------------------------------------------- */

enum { KNARR_BATCH_FILES = 256, KNARR_BATCH_FILE_BYTES = 64 << 10 }; /* the limits */

struct knarr_file {
    const char *uri;
    void *bytes;       /* the caller's buffer for the content */
    size_t length;     /* of the buffer */
    uint32_t mode;     /* for a write, as in knarr_write_options */
    uint64_t mtime_ns; /* likewise */
    struct knarr_result result;
};

/*
 * Write many files with overlapping requests, in an undefined order. Each file gets its own result.
 * After a lost connection or a stop of the server, files without an answer get KNARR_RETRY.
 * The options `mode`, `mtime_ns`, `attributes` and `version` are ignored.
 */
void knarr_write_batch(struct knarr *, struct knarr_file *, size_t count,
    const struct knarr_write_options *);

/*
 * Read the first `length` bytes of many files in the same way. result.size is the size of the whole
 * file. The options `backup` and `version` are ignored.
 */
void knarr_read_batch(struct knarr *, struct knarr_file *, size_t count,
    const struct knarr_read_options *);

/* ---- listings and searches ------------------------------------------------------------------ */

/* A file or a directory. */
struct knarr_entry {
    const char *uri;
    bool is_directory;
    uint32_t mode;
    uint64_t size;
    uint64_t mtime_ns;

    /* The details: only from knarr_describe, knarr_describe_copy and knarr_list_names. */
    const char *name;         /* the last part of the path, without escapes */
    uint64_t version;         /* new after each write, unless the client repeats size and time */
    const char *attributes;   /* see KNARR_ATTRIBUTES_BYTES */
    char hash[65];            /* as in knarr_result */
    uint64_t since_ns;        /* only from knarr_describe: unchanged since then; 0: not known */
    bool is_placeholder;      /* only its watched folder and the backups have the content */
    uint64_t stored_position; /* higher for a path that was stored later; 0: not known */
};

/* Receives an entry, and may make other calls on the connection. */
typedef bool knarr_found(void *context, const struct knarr_entry *);

/* Describe a file or a directory. */
enum knarr_outcome knarr_stat(struct knarr *, const char *uri, knarr_found *, void *context,
    struct knarr_result *);

/* Like knarr_stat, with the details. */
enum knarr_outcome knarr_describe(struct knarr *, const char *uri, knarr_found *, void *context,
    struct knarr_result *);

/* List `depth` levels of a tree; 0: all levels. `hidden` includes names that begin with a dot. */
enum knarr_outcome knarr_list(struct knarr *, const char *uri, uint64_t depth, bool hidden,
    knarr_found *, void *context, struct knarr_result *);

/*
 * List a directory with details and hidden names, in byte order. Begin after `after_name`, which
 * need not exist; "": at the start. `limit` 0: all entries.
 */
enum knarr_outcome knarr_list_names(struct knarr *, const char *uri, const char *after_name,
    uint64_t limit, knarr_found *, void *context, struct knarr_result *);

/* Like knarr_describe, for the copy on a backup. The `uri` of the entry is a path. */
enum knarr_outcome knarr_describe_copy(struct knarr *, const char *backup, const char *path,
    knarr_found *, void *context, struct knarr_result *);

/*
 * List a directory on a backup; with `is_itself`, only the entry of the path. The `uri` of each
 * entry is a path. "/" lists the accounts.
 */
enum knarr_outcome knarr_list_copy(struct knarr *, const char *backup, const char *path,
    bool is_itself, knarr_found *, void *context, struct knarr_result *);

/* Find names below `uri` by a pattern: * and ? within a name, ** across names, [sets], {a,b}. */
enum knarr_outcome knarr_glob(struct knarr *, const char *uri, const char *pattern, knarr_found *,
    void *context, struct knarr_result *);

/*
 * Find the lines that match a Perl-compatible regular expression, in a file or a tree. Lines count
 * from 1. `limit` 0: all matches. `depth` is as in knarr_list.
 */
enum knarr_outcome knarr_grep(struct knarr *, const char *uri, const char *pattern,
    bool ignore_case, uint64_t limit, uint64_t depth,
    bool (*found)(void *context, const char *uri, uint64_t line, const char *text), void *context,
    struct knarr_result *);

/* ---- the change feed ------------------------------------------------------------------------ */

enum knarr_change_kind { KNARR_FILE, KNARR_DIRECTORY, KNARR_REMOVED };

/* The newest state of a path. In a bucket, it is that of an object, and never a directory. */
struct knarr_change {
    enum knarr_change_kind kind;
    const char *name; /* the path below the directory, without escapes; in a bucket, the key */
    const char *uri;

    /* Only of a file. */
    uint64_t size, mtime_ns;
    char hash[65]; /* as in knarr_result */
};

/* How far a client has followed. To go on after a restart of your program, save the text. */
struct knarr_cursor {
    char text[128]; /* at first "", to begin with all files; or "now", to begin with none */
    bool has_more;  /* set by each call: the client has not caught up yet */
};

/*
 * Pass on one page of the changes below the directory `uri`, and then move the cursor. If there is
 * no change, wait up to `wait_ms` for one. After a failure, or if the callback stops the call, the
 * cursor stays where it was. A change may come twice.
 *
 * The cause "cursor_expired" means that the server cannot tell what has changed since the cursor.
 * Forget what you know of the files, and begin again with "".
 */
enum knarr_outcome knarr_changes(struct knarr *, const char *uri, struct knarr_cursor *,
    uint64_t wait_ms, bool (*changed)(void *context, const struct knarr_change *), void *context,
    struct knarr_result *);

/* ---- health and status ---------------------------------------------------------------------- */

/* A problem or a note. */
struct knarr_health_item {
    bool is_problem;
    const char *code;    /* see docs/reference/problems.md */
    const char *subject; /* "primary", a backup, a node, a folder, a member of etcd; or "" */
    const char *text;    /* a sentence */
    const char *example; /* the URI of an affected file; or "" */
    const char *remedy;  /* the next step for the operator */
};

/*
 * List the problems, the most urgent first, and then the notes. Everything is healthy if the
 * outcome is KNARR_DONE and no item is a problem. `max_lag_ms` 0: the lag that the server's
 * settings allow.
 */
enum knarr_outcome knarr_health(struct knarr *, uint64_t max_lag_ms,
    bool (*found)(void *context, const struct knarr_health_item *), void *context,
    struct knarr_result *);

struct knarr_primary_status {
    /* The reads since the start of the server, by their source. Each read counts once. */
    uint64_t cache;    /* backups in memory */
    uint64_t backup;   /* other backups */
    uint64_t primary;  /* the primary itself */
    uint64_t redirect; /* backups that hold redirected content */
    uint64_t misses;   /* reads without content */

    /* As in knarr_backup_status. */
    uint64_t set_aside, faults, scanned_s;
};

struct knarr_backup_status {
    const char *backup;     /* the name */
    const char *kind;       /* "local", "memory", ... */
    const char *state;      /* idle, filling, syncing, behind, stalled, down, paused or away */
    const char *oldest_uri; /* of the oldest pending change */
    const char *reason;     /* of the last failure, while the failure matters; or "" */
    uint64_t pending;       /* changes that the backup lacks */
    uint64_t pending_bytes; /* their content */
    uint64_t lag_ms;        /* age of the oldest pending change */
    uint64_t quarantined;   /* paths that wait for a retry after repeated failures */
    uint64_t refused;       /* paths that need an operator before a retry can succeed */

    /* Changes since the start of the server. */
    uint64_t promised;   /* applied + superseded + excluded + pending */
    uint64_t applied;    /* by the backup */
    uint64_t superseded; /* made unnecessary by a later change */
    uint64_t excluded;   /* by a rule */
    uint64_t failures;   /* failed attempts */

    /* Reads since the start of the server. */
    uint64_t read_hits;     /* answered by the backup */
    uint64_t read_misses;   /* the backup lacked the file */
    uint64_t read_failures; /* failed, or took too long */
    uint64_t read_stale;    /* went elsewhere, because a change was pending */
    uint64_t read_rested;   /* went elsewhere, during the backoff after a failure */

    /* Numbers of files. */
    uint64_t older;     /* while "filling": existed before the backup; `pending` is the remainder */
    uint64_t unknown;   /* never on the primary; neither served nor removed */
    uint64_t missing;   /* disappeared from the primary without a client's request */
    uint64_t set_aside; /* replaced by a repair, and kept until a prune */
    uint64_t left_out;  /* older than the backup, and excluded by "history": false */
    uint64_t faults;    /* open findings, without the files that are set aside */

    uint64_t probe_ms;          /* while "down": time until the next attempt */
    uint64_t recovery_point_ms; /* its age; 0: it is the present state; UINT64_MAX: none */
    const char *gap;            /* why the backup lacks older files: "is not filled yet"; or "" */
    bool is_paused;             /* also in the states "down" and "away" */
    uint64_t scanned_s;         /* the end of the last full scan; or 0 */
    uint64_t keep_days;         /* of old versions; 0: none are kept, or not counted yet */
    uint64_t versions_bytes;    /* of these versions */
    uint64_t set_keep_days;     /* the setting; only a prune lowers keep_days to this value */
    struct knarr_version_sum {
        const char *uri;
        uint64_t bytes;
    } largest[3]; /* the files with the most bytes of versions */
    size_t largest_count;
    bool has_excludes;        /* rules keep some files from the backup */
    const char *address;      /* of the last connection of its worker; or "" */
    uint64_t keep_months;     /* beyond keep_days, the state at the end of so many months is kept */
    uint64_t set_keep_months; /* like set_keep_days */
    bool is_retention_known;  /* the backup has reported its days and months since the start */

    /* A region is a worker that answers S3 reads. */
    const char *served;         /* its buckets, as "photos, videos"; "": no region */
    const char *region_trouble; /* why it says that it cannot serve; or "" */
    uint64_t local_reads;       /* that it has answered, since the start of the worker */
    uint64_t passed_reads;      /* that it has passed on to the server */
    uint64_t region_seq;        /* it obeys every change up to this number; 0: not known */
    uint64_t serves_until_s;    /* if cut off, it may serve until then; 0: it has nothing */
    bool may_serve_others;      /* it has not confirmed the list in `served` */
};

/* The state of a path on a backup. */
struct knarr_path_status {
    const char *uri, *path;
    const char *op;       /* put, mkdir, remove, remove_tree, rename, chmod or compare */
    const char *backup;   /* the name */
    const char *reason;   /* of the last failure; or "" */
    const char *excluded; /* the rule that excludes the file from the backup; or "" */
    uint64_t latest_seq;  /* the newest change on the primary */
    uint64_t size;        /* bytes, for "put" */
    uint64_t acked_seq;   /* `latest_seq` if the backup is in sync; 0: unknown */
    uint64_t failures;    /* failed attempts */
    bool quarantined, in_sync;
};

/*
 * Report the primary, then each backup, then the paths at and below `uri`. `uri` NULL: no paths.
 * Each callback may be NULL.
 */
enum knarr_outcome knarr_status(struct knarr *, const char *uri,
    bool (*primary_status)(void *context, const struct knarr_primary_status *),
    bool (*backup_status)(void *context, const struct knarr_backup_status *),
    bool (*path_status)(void *context, const struct knarr_path_status *), void *context,
    struct knarr_result *);

/* A file that is not as the catalog says. */
struct knarr_finding {
    const char *kind; /* "missing", "damaged", "unknown", ... */
    const char *path, *uri;
    uint64_t size;
    uint64_t since_ns; /* when the server first met the fault */
    bool is_fault;     /* false: the file is only set aside */
    const char *code;  /* as in knarr_health_item */
};

/* List the open findings of a backup, or of "primary". */
enum knarr_outcome knarr_findings(struct knarr *, const char *storage,
    bool (*found)(void *context, const struct knarr_finding *), void *context,
    struct knarr_result *);

/* A number for monitoring. docs/reference/protocol.md lists the names under COUNTER. */
struct knarr_counter {
    const char *name, *subject, *label;
    uint64_t value;
};

/* List the counters of the server. */
enum knarr_outcome knarr_counters(struct knarr *,
    bool (*found)(void *context, const struct knarr_counter *), void *context,
    struct knarr_result *);

/* The effect of the rules on a path. */
struct knarr_explained {
    const char *uri, *path;
    const char *read;     /* the sources of a read at this moment, in order */
    const char *redirect; /* the rule that redirects the file to backups; or "" */
    bool exists, is_directory;
    uint64_t size;       /* the size to which the rules were applied */
    uint64_t required;   /* backups that a write waits for */
    uint64_t timeout_ms; /* of that wait; 0: no limit */
};

struct knarr_explained_backup {
    const char *backup;
    const char *rule; /* that excludes the file; "" without `gets`: the backup gets no writes */
    bool gets;
};

/*
 * Apply the rules to a file, which need not exist. KNARR_SIZE_UNKNOWN means its present size.
 * `explained` is called once, and then `explained_backup` for each backup.
 */
enum knarr_outcome knarr_explain(struct knarr *, const char *uri, uint64_t size,
    bool (*explained)(void *context, const struct knarr_explained *),
    bool (*explained_backup)(void *context, const struct knarr_explained_backup *), void *context,
    struct knarr_result *);

/* ---- maintenance ---------------------------------------------------------------------------- */

/* Retry the failed paths at and below `uri` now; NULL: all. result->count: the paths. */
enum knarr_outcome knarr_sync_retry(struct knarr *, const char *uri, struct knarr_result *);

/*
 * Destroy the held files and the files that are set aside, on a backup or on "primary".
 * result->count: the files.
 */
enum knarr_outcome knarr_prune(struct knarr *, const char *backup, struct knarr_result *);

/*
 * Destroy the versions that ended up to a time, unless `is_dry`. `uri` names a file or a tree; NULL:
 * all files. result->count: their bytes.
 */
enum knarr_outcome knarr_prune_versions(struct knarr *, const char *backup, const char *uri,
    uint64_t before_ns, bool is_dry, struct knarr_result *);

/*
 * Test a recovery of a sample, or of `all` files, and write nothing. `backup` is the only one to
 * read; or NULL for all. `key_id` is the id of the operator's copy of the root key, as `knarr key
 * audit` prints it; or 0. `show` gets JSON: the progress several times, and then the result of
 * `knarr drill --json`, with "ok".
 */
enum knarr_outcome knarr_drill(struct knarr *, const char *backup, bool all, uint64_t key_id,
    bool (*show)(void *context, const char *json), void *context, struct knarr_result *);

struct knarr_reload_item {
    const char *what;      /* changed, warning, restart or problem */
    const char *path;      /* of the setting: "storage.agfs.backups.sync_type" */
    const char *from, *to; /* the old and the new value; "": missing */
    const char *text;      /* of a problem or a warning; else "" */
};

/*
 * Have the server read its configuration again. If an item says "restart" or "problem", no setting
 * has changed. `found` may be NULL.
 */
enum knarr_outcome knarr_reload(struct knarr *,
    bool (*found)(void *context, const struct knarr_reload_item *), void *context,
    struct knarr_result *);

/*
 * Let a backup use the current content of its directory or bucket, even with another disk or with files of
 * another server. No file is deleted. `forced`: accept even if redirected files on the old disk
 * are lost, or if the backup moves to the primary's disk. The server also reloads the configuration.
 */
enum knarr_outcome knarr_accept(struct knarr *, const char *backup, bool forced,
    struct knarr_result *);

/*
 * Begin to move existing files to where the current rules put them, and return at once.
 * Without `begin`, only report the progress. result->is_busy is true during the work, and
 * result->count is the number of misplaced files. The cause "permission_denied" means that the work
 * has ended, but some directories could not be listed.
 */
enum knarr_outcome knarr_config_apply(struct knarr *, bool begin, struct knarr_result *);

#ifdef __cplusplus
}
#endif

#endif

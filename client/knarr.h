#ifndef KNARR_H
#define KNARR_H

/*
 * libknarr - the client library of knarr, over ZeroMQ.
 *
 *     struct knarr_result result;
 *     struct knarr *knarr = knarr_open("ipc:///srv/data/.knarr/knarr.sock", NULL, &result);
 *     knarr_write(knarr, "viking://resources/a.txt", "hello", 5, NULL, &result);
 *     knarr_close(&knarr);
 *
 * A struct knarr is a connection for a single thread. Calls wait for the answer, and fail after
 * `timeout_ms` without a sign of life from the server. After a lost connection, the next call
 * connects again. If a change was in progress, its result is then unknown: read the file, or repeat
 * the change. A clean stop of the server causes no such doubt: the call waits for the next server.
 *
 * Every call returns KNARR_DONE, or advice for the next step. After a failure, result->code and
 * result->reason explain the cause. result->copies has the state of a change on each backup. A call
 * overwrites the result without reading its old content: clear the result after use.
 */

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#ifdef __cplusplus
extern "C" {
#endif

enum knarr_outcome { KNARR_DONE, KNARR_RETRY, KNARR_REFUSED };

enum knarr_write_mode { KNARR_REPLACE, KNARR_APPEND, KNARR_CREATE, KNARR_AT_OFFSET };

enum knarr_consistency {
    KNARR_CONFIGURED, /* according to the server's read_consistency */
    KNARR_FRESH,      /* no source with a pending change of the file */
    KNARR_ANY,        /* any backup that serves reads, however old */
    KNARR_NO_OLDER,   /* no source that lacks a change older than stale_ms */
    KNARR_PRIMARY,    /* only the primary */
    KNARR_UNCHECKED   /* like KNARR_PRIMARY, and damaged bytes are delivered, too */
};

#define KNARR_ACKS_CONFIGURED UINT64_MAX
#define KNARR_SIZE_UNKNOWN UINT64_MAX
#define KNARR_STALE_UNKNOWN UINT64_MAX

/*
 * The attributes of a file are a text of lines "name: value\n", with names in lower case and
 * without CR. They are set with the content, stay through knarr_move and knarr_chmod, and end with
 * any other change of the content. Every backup gets them. "" or NULL: no attributes.
 */
enum { KNARR_ATTRIBUTES_BYTES = 3072 }; /* the longest text */

struct knarr; /* a connection */

struct knarr_identity { /* NULL, here or in a field: the default */
    const char *account;
    const char *user;
    const char *client;  /* for the log of the server */
    uint64_t timeout_ms; /* silence until the server counts as lost; 0: 30,000 */
    /* All three keys are necessary for an encrypted connection (CURVE, 40 characters of Z85): */
    const char *server_key; /* the public key of the server */
    /* the keys of the client; the server knows the public key */
    const char *public_key, *secret_key;
};

struct knarr_copy { /* the state of a change on a backup */
    char *backup;
    char *state;          /* acked, cached, pending, paused, failed, quarantined or excluded */
    char *cause, *reason; /* of the last failure; for `excluded`, the reason is the rule */
};

struct knarr_result {
    enum knarr_outcome outcome;
    char cause[32];   /* "not_found" */
    char code[32];    /* "NOT_FOUND" */
    char reason[512]; /* for people */
    /* number of the change; 0: the primary does not have the change. After knarr_get: see there */
    uint64_t seq;
    uint64_t size;
    char hash[65]; /* SHA-256 of the file in hexadecimal; may be empty */
    uint64_t required, acked;
    struct knarr_copy *copies;
    size_t copy_count;
    char source[132]; /* of a read: "primary", or the name of a backup */
    /* of a read: greatest age of a change that the source may lack; or KNARR_STALE_UNKNOWN */
    uint64_t stale_ms;
    uint64_t version;  /* of a read: identifies the content for the next knarr_get */
    uint64_t mtime_ns; /* of a read: the modification time of the file */
    uint64_t count;    /* of an operator's request: see the function */
    bool is_busy;      /* the work goes on */
};

struct knarr_write_options { /* options of a change; NULL: all defaults */
    enum knarr_write_mode how;
    uint64_t offset;     /* for KNARR_AT_OFFSET */
    uint32_t mode;       /* 0: the default, or the present mode */
    uint64_t acks;       /* number of backups to wait for, or KNARR_ACKS_CONFIGURED */
    bool wait;           /* wait for every backup that receives the file by its policies */
    uint64_t timeout_ms; /* for acks and wait; 0: as configured */
    /*
     * The modification time, since the epoch. For knarr_put and knarr_write with KNARR_REPLACE or
     * KNARR_CREATE; 0: the present time. For knarr_chmod of a directory on a local primary; 0:
     * unchanged. Here and in entries, a time before 1970 is the two's complement: numbers from
     * 15,280,000,000 * 10^9 on.
     */
    uint64_t mtime_ns;
    /*
     * For a write with KNARR_REPLACE or KNARR_CREATE. knarr_put reads this field and
     * the text only after the last call of `more`, so `more` may still set a hash of the content.
     */
    const char *attributes;
    /*
     * Not 0: knarr_write, knarr_put, knarr_remove and knarr_set_attributes succeed only if the file
     * has this version at the moment of the change. Otherwise they end with KNARR_REFUSED and the
     * cause "conflict", or "not_found" if there is no file.
     */
    uint64_t version;
};

struct knarr_read_options { /* options of a read; NULL: all defaults */
    enum knarr_consistency consistency;
    uint64_t stale_ms; /* for KNARR_NO_OLDER */
    /* the answer must contain this change, from any client: `seq` of a result; or 0 */
    uint64_t min_seq;
    /*
     * Read from this backup, even if the primary does not have the file. The `uri` argument is then
     * a path as in knarr_path_status. Or NULL.
     */
    const char *backup;
    /* Have the primary's file compared with its hash, not only with its block checksums. Slower. */
    bool verifies;
    uint64_t version; /* read only this version: `version` of a result; 0: any */
};

struct knarr_entry {
    const char *uri;
    bool is_directory;
    uint32_t mode;
    uint64_t size;
    uint64_t mtime_ns;
    /* Only from knarr_describe, knarr_list_names and knarr_describe_copy; else "", 0 and "". */
    const char *name; /* the last part of the path, without escapes */
    /*
     * For knarr_read_options and knarr_write_options. Every write gives a new version, unless the client sets the
     * same size and mtime_ns again.
     */
    uint64_t version;
    const char *attributes;
    char hash[65]; /* as in knarr_result; only with the three fields above */
    /* Of a kept version: the time of its change; whether the backup has missed the next change. */
    uint64_t since_ns;
    bool has_gap;
};

/*
 * For a cluster, `endpoint` lists all nodes: "tcp://a:1934,tcp://b:1934". The connection then finds
 * the leader, also after a failover. A change that was under way at a failover ends with KNARR_RETRY.
 * knarr_get goes on at the next leader.
 */
struct knarr *knarr_open(const char *endpoint, const struct knarr_identity *,
    struct knarr_result *);
void knarr_close(struct knarr **);
/* The program and the version of the server. */
const char *knarr_server(const struct knarr *);
void knarr_result_clear(struct knarr_result *); /* frees the copies */

enum knarr_outcome knarr_ping(struct knarr *, struct knarr_result *);

enum knarr_outcome knarr_write(struct knarr *, const char *uri, const void *bytes, size_t length,
    const struct knarr_write_options *, struct knarr_result *);

/*
 * Upload a stream. `more` writes up to `room` bytes and returns their number, 0 at the end, or -1
 * to cancel. After -1, the file is unchanged. `size` may be KNARR_SIZE_UNKNOWN.
 */
enum knarr_outcome knarr_put(struct knarr *, const char *uri, uint64_t size,
    ssize_t (*more)(void *context, void *into, size_t capacity), void *context,
    const struct knarr_write_options *, struct knarr_result *);

/*
 * Download the bytes [offset, offset + length). `take` receives the bytes in order, and returns
 * false to cancel. If the file is replaced during the call, the outcome is KNARR_RETRY with the
 * cause "conflict": bytes of two versions are never mixed. To read a file with several calls, use
 * the version of the first result for the later calls.
 *
 * The result describes the source of the first bytes, at the start of the read. Later bytes may
 * come from other sources with the same version. result->seq, if not 0, is the last change that the
 * content certainly includes. As min_seq of the next read, the number prevents an older answer.
 */
enum knarr_outcome knarr_get(struct knarr *, const char *uri, uint64_t offset, uint64_t length,
    bool (*take)(void *context, const void *bytes, size_t length, uint64_t size), void *context,
    const struct knarr_read_options *, struct knarr_result *);

enum { KNARR_BATCH_FILES = 256, KNARR_BATCH_FILE_BYTES = 64 << 10 }; /* limits of a batch */

struct knarr_file { /* a small file in a batch */
    const char *uri;
    void *bytes;   /* of a write: the content; of a read: room for the content */
    size_t length; /* of `bytes` */
    uint32_t mode; /* of a write; 0: the default, or the present mode */
    /* of a write: as in knarr_write_options */
    uint64_t mtime_ns;
    struct knarr_result result;
};

/*
 * Write or read many small files. The requests overlap, so a batch is several times as fast as
 * single calls. The order of the writes is undefined. Each file gets its own result. After a lost
 * connection or a stop of the server, files without an answer get KNARR_RETRY.
 *
 * A read gives the first `length` bytes; result.size is the size of the whole file. A batch ignores
 * `mode`, `mtime_ns`, `attributes` and `version` of the wish, and `backup` and `version` of the need.
 */
void knarr_write_batch(struct knarr *, struct knarr_file *, size_t count,
    const struct knarr_write_options *);
void knarr_read_batch(struct knarr *, struct knarr_file *, size_t count,
    const struct knarr_read_options *);

enum knarr_outcome knarr_truncate(struct knarr *, const char *uri, uint64_t size,
    const struct knarr_write_options *, struct knarr_result *);
enum knarr_outcome knarr_remove(struct knarr *, const char *uri, bool recursive,
    const struct knarr_write_options *, struct knarr_result *);
/*
 * Remove a directory only if it is empty; the check and the removal are one step. KNARR_REFUSED
 * with the cause "directory_not_empty" or "not_a_directory". A missing directory is no error. A
 * backup that has files in the directory keeps these files.
 */
enum knarr_outcome knarr_remove_empty(struct knarr *, const char *uri,
    const struct knarr_write_options *, struct knarr_result *);
enum knarr_outcome knarr_mkdir(struct knarr *, const char *uri, const struct knarr_write_options *,
    struct knarr_result *);
enum knarr_outcome knarr_move(struct knarr *, const char *uri, const char *to,
    const struct knarr_write_options *, struct knarr_result *);
enum knarr_outcome knarr_chmod(struct knarr *, const char *uri, uint32_t mode,
    const struct knarr_write_options *, struct knarr_result *);

/*
 * Replace the attributes of a file, and set its time to the wish's time or the present. The content
 * of a large file is not copied, unless the file is redirected, has hard links, or a backup lags.
 */
enum knarr_outcome knarr_set_attributes(struct knarr *, const char *uri, const char *attributes,
    const struct knarr_write_options *, struct knarr_result *);

/*
 * Call `found` for each entry. `found` returns false to stop, and may make other calls on the
 * connection. depth 1: only direct entries, like ls; 0: unlimited.
 */
typedef bool knarr_found(void *context, const struct knarr_entry *);
enum knarr_outcome knarr_stat(struct knarr *, const char *uri, knarr_found *, void *context,
    struct knarr_result *);
enum knarr_outcome knarr_list(struct knarr *, const char *uri, uint64_t depth, bool hidden,
    knarr_found *, void *context, struct knarr_result *);
/* Like knarr_stat, with name, version and attributes. */
enum knarr_outcome knarr_describe(struct knarr *, const char *uri, knarr_found *, void *context,
    struct knarr_result *);
/*
 * Describe the direct entries of a directory, also hidden ones, in byte order of the names. Begin
 * after the name `after_name`, which need not exist; "": at the start. `limit` 0: all entries.
 */
enum knarr_outcome knarr_list_names(struct knarr *, const char *uri, const char *after_name,
    uint64_t limit, knarr_found *, void *context, struct knarr_result *);
/* Like knarr_describe, for the copy on a backup. `path` is as in knarr_list_copy. */
enum knarr_outcome knarr_describe_copy(struct knarr *, const char *backup, const char *path,
    knarr_found *, void *context, struct knarr_result *);
/*
 * List a directory on a backup; with `is_itself`, only the entry of the path. `path` and the `uri`
 * of the entries are paths as in knarr_path_status. "/" lists the accounts.
 */
enum knarr_outcome knarr_list_copy(struct knarr *, const char *backup, const char *path,
    bool is_itself, knarr_found *, void *context, struct knarr_result *);
enum knarr_outcome knarr_glob(struct knarr *, const char *uri, const char *pattern, knarr_found *,
    void *context, struct knarr_result *);
enum knarr_outcome knarr_grep(struct knarr *, const char *uri, const char *pattern,
    bool ignore_case, uint64_t limit, uint64_t depth,
    bool (*found)(void *context, const char *uri, uint64_t line, const char *text), void *context,
    struct knarr_result *);

struct knarr_backup_status {
    const char *backup, *kind, *state, *oldest_uri, *reason;
    uint64_t pending, pending_bytes, lag_ms, quarantined, dead;
    uint64_t promised; /* = applied + superseded + excluded + pending; since the start */
    uint64_t applied, superseded, failures, probe_ms, excluded;
    uint64_t read_hits, read_misses, read_failures, read_stale, read_rested;
    uint64_t older; /* "filling": files that existed before; `pending` counts the remaining files */
    uint64_t held;  /* files that the primary never had; neither served nor removed */
    uint64_t missing; /* files that disappeared from the primary without a request from a client */
    uint64_t set_aside; /* files that a repair has replaced, and keeps until a prune */
    uint64_t left_out;  /* files older than the backup, excluded by "history": false */
    uint64_t whole_ms;  /* age of the last whole point; 0: the present state; UINT64_MAX: none */
    const char *gap;    /* why the backup lacks older files, such as "is not filled yet"; or "" */
    bool is_paused;     /* also in the states "down" and "away" */
    uint64_t faults;    /* open findings, without the files that are set aside */
    uint64_t scanned_s; /* the end of the last full scan, since the epoch; or 0 */
    uint64_t keep_days, versions_bytes; /* 0 days: no versions are kept, or not counted yet */
    bool has_excludes;                  /* rules keep some files from the backup */
    const char *address;                /* of the last connection of its worker; or "" */
};

/* The number of reads since the start, by source. The sum includes every read. */
struct knarr_primary_status {
    uint64_t cache, backup, primary, redirect, misses;
    uint64_t set_aside, faults,
        scanned_s; /* no reads: as in knarr_backup_status, for the primary */
};

struct knarr_path_status {
    const char *uri, *path, *op, *backup, *reason;
    const char *excluded; /* the rule that excludes the file from the backup, or "" */
    uint64_t latest_seq, size, acked_seq, failures;
    bool quarantined, in_sync;
};

/* See FINDING in docs/reference/protocol.md. */
struct knarr_finding {
    const char *kind, *path, *uri;
    uint64_t size, since_ns;
    bool is_fault;
    const char *code; /* as in knarr_health_item */
};

/* List the open findings of a backup, or of "primary". */
enum knarr_outcome knarr_findings(struct knarr *, const char *place,
    bool (*found)(void *context, const struct knarr_finding *), void *context,
    struct knarr_result *);
/* Remove the held files from the backup. result->count is the number of files. */
enum knarr_outcome knarr_prune(struct knarr *, const char *backup, struct knarr_result *);
/* Remove the versions that ended up to a time, unless `is_dry`. result->count is their size. */
enum knarr_outcome knarr_prune_versions(struct knarr *, const char *backup, uint64_t before_ns,
    bool is_dry, struct knarr_result *);

/* The callbacks are called in this order, and may be NULL. `uri` NULL: no calls of `target`. */
enum knarr_outcome knarr_status(struct knarr *, const char *uri,
    bool (*primary_status)(void *context, const struct knarr_primary_status *),
    bool (*lag)(void *context, const struct knarr_backup_status *),
    bool (*target)(void *context, const struct knarr_path_status *), void *context,
    struct knarr_result *);

/* A problem or a note. docs/reference/problems.md explains each code. */
struct knarr_health_item {
    bool is_problem;
    const char *code, *subject, *text; /* all texts are valid until the callback returns */
    const char *example;               /* the URI of an affected file; or "" */
    const char *remedy;
};

/*
 * List the problems, the most urgent first, and then the notes. All is well if the outcome is
 * KNARR_DONE and no item is a problem. `max_lag_ms` 0: the lag that the server's settings allow.
 */
enum knarr_outcome knarr_health(struct knarr *, uint64_t max_lag_ms,
    bool (*found)(void *context, const struct knarr_health_item *), void *context,
    struct knarr_result *);

/* A number for monitoring. docs/reference/protocol.md lists the names under COUNTER. */
struct knarr_counter {
    const char *name, *subject, *label; /* valid until the callback returns */
    uint64_t value;
};

enum knarr_outcome knarr_counters(struct knarr *,
    bool (*found)(void *context, const struct knarr_counter *), void *context,
    struct knarr_result *);

/* The policies for a path. Texts are valid until the callback returns. */
struct knarr_explained {
    const char *uri, *path;
    const char *read;     /* the sources of a read at this moment, in order */
    const char *redirect; /* the rule that redirects the file to backups, or "" */
    bool exists, is_directory;
    uint64_t size, required, timeout_ms;
};

struct knarr_explained_backup {
    /* `rule` excludes the file; "" and !gets: the backup receives no writes */
    const char *backup, *rule;
    bool gets;
};

/* `size` UINT64_MAX: the present size. `explained` is called once, then `fate` for each backup. */
enum knarr_outcome knarr_explain(struct knarr *, const char *uri, uint64_t size,
    bool (*explained)(void *context, const struct knarr_explained *),
    bool (*explained_backup)(void *context, const struct knarr_explained_backup *), void *context,
    struct knarr_result *);

/*
 * Restore a sample or all files of the backups into nothing. `backup` is preferred; or NULL. `show`
 * gets JSON: the progress several times, and then the result of `knarr drill --json`, with "ok".
 */
enum knarr_outcome knarr_drill(struct knarr *, const char *backup, bool all,
    bool (*show)(void *context, const char *json), void *context, struct knarr_result *);

/* A result of a reload. Texts are valid until the callback returns. */
struct knarr_reload_item {
    /* changed, restart, problem or warning; after restart or problem, no setting has changed */
    const char *what;
    const char *path;      /* "storage.agfs.backups.sync_type" */
    const char *from, *to; /* old and new value; "": missing */
    const char *text;      /* of a problem or a warning; else "" */
};

/* The server reads the configuration again, and applies all changes or no change. */
enum knarr_outcome knarr_reload(struct knarr *,
    bool (*found)(void *context, const struct knarr_reload_item *), void *context,
    struct knarr_result *);

/*
 * Let a backup use the current content of its place, even with another disk or with files of
 * another server. No file is deleted. `forced`: accept even if redirected files in the old place
 * are lost. The server also reloads the configuration.
 */
enum knarr_outcome knarr_accept(struct knarr *, const char *backup, bool forced,
    struct knarr_result *);

/*
 * Move existing files to the places that the current policies name. Without `begin`, only report
 * the progress. result->is_busy is 1 during the work. result->count is the number of misplaced
 * files. KNARR_REFUSED with permission_denied: the work has ended, but some directories could not
 * be listed.
 */
enum knarr_outcome knarr_arrange(struct knarr *, bool begin, struct knarr_result *);

/* Retry failed paths now. result->count is the number of paths. */
enum knarr_outcome knarr_sync_retry(struct knarr *, const char *uri, struct knarr_result *);
/*
 * Wait until backups have a change. seq 0: the latest change of `uri`; uri NULL: all changes so
 * far; backup NULL: all backups.
 */
enum knarr_outcome knarr_sync_wait(struct knarr *, uint64_t seq, const char *uri,
    const char *backup, uint64_t timeout_ms, struct knarr_result *);

#ifdef __cplusplus
}
#endif

#endif

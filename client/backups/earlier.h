#ifndef CLIENT_BACKUPS_EARLIER_H
#define CLIENT_BACKUPS_EARLIER_H

/*
 * earlier - lists and reads the files as they were at an earlier time. `restore`, `versions`, the
 * option --at and the web page use it.
 *
 * The server merges the histories that the backups keep of their versions. A backup *covers* a time
 * if its history begins before that time and reaches it. If none does, the answer may be incomplete
 * or outdated, and the listing says so. Times are nanoseconds since 1970, and the texts that a
 * callback gets are valid only until it returns.
 *
 * A path begins with the account, as it does in a place: /default/resources/a.txt.
 */

#include "base/bytes.h"
#include "base/names/history_scope.h"
#include "client/knarr.h"

struct earlier_time {
    uint64_t at_ns;
    /*
     * Go back to the newest recovery point up to `at_ns`, which is a state that the primary really
     * had. A backup then counts as covering `at_ns` only if its point has exactly that time.
     */
    bool is_consistent;
    const char *backup; /* the only backup to ask; or NULL */
};

/* A backup that the server has asked. */
struct earlier_backup {
    const char *name, *failure; /* `failure` says why it has not answered; or "" */
    /*
     * How long it keeps versions, and the times of its recovery points on both sides of the
     * requested time: the last one up to it, and the first one after it. 0: there is no such point.
     */
    uint64_t keep_days, point_ns, next_ns;
    bool covers;
    uint64_t month_ns; /* as `before_ns` in struct earlier_months; the same wherever it is not 0 */
    uint64_t first_ns; /* its history begins at this time; 0: it has none */
};

/* Return true for a promoted primary, whose history ends at its promotion. */
bool earlier_is_frozen(const struct earlier_backup *);

/* One version of a path, or its absence if `exists` is false. */
struct earlier_entry {
    struct knarr_entry entry;   /* `uri` is "" for a path without a URI */
    const char *path, *backups; /* in a list of versions, `backups` names those with the content */
    struct view row;            /* opaque: tells the server which version earlier_get() wants */
    uint64_t since_ns;          /* when this version, or the absence, began */
    /*
     * `has_gap`: this version may have been followed by one that no backup has.
     * `has_hash`: the content has the listing's `hash`.
     * `is_excluded`: rules keep the file from all backups that were asked.
     * `is_unvouched`: a worker or a bucket may have forged this version.
     * `is_awaited`: an alarm still waits for a content of this path.
     */
    bool exists, has_gap, has_hash, is_excluded, is_unvouched, is_awaited;
    /* The entry may be wrong: it has a gap, or the backups that know it do not reach the time. */
    bool is_unsure;
};

/* Copy an entry with its texts, into one block that the caller frees. */
struct earlier_entry *earlier_copy(const struct earlier_entry *);

/* Return true if the primary's entry, from knarr_describe(), has this content, mode and attributes. */
bool earlier_is_same(const struct earlier_entry *, const struct knarr_entry *present);

/*
 * Return true for a directory whose version at the time the backups have missed or thinned out. It may
 * have been closed by then, and have hidden newer files. An older file is harmless with its own mode.
 */
bool earlier_lacks_mode(const struct earlier_entry *);

/* A request for a listing. Fill in everything but `is_uncertain`. */
struct earlier_listing {
    struct earlier_time time;
    const char *path;
    enum history_scope scope; /* the path itself, its children, or all below it */
    bool (*on_entry)(void *context, const struct earlier_entry *);   /* false stops the listing */
    void (*on_backup)(void *context, const struct earlier_backup *); /* for each page; or NULL */
    void *context;
    struct view hash;       /* a SHA-256 to compare each file with; or empty */
    enum history_rows rows; /* which versions of each path; by default, the one at the time */
    const char *after;      /* begin after this path; or NULL. Not with ROWS_ALL */

    bool is_uncertain; /* set by the call if no backup covers the time */
};

/* Pass each entry to `on_entry`. The callbacks may use the connection. */
enum knarr_outcome earlier_list(struct knarr *, struct earlier_listing *, struct knarr_result *);

/* Beyond keep_days, the backups keep only the recovery points from the ends of the months. */
struct earlier_months {
    uint64_t before_ns,
        after_ns; /* of the two points around a time; 0: it lies between no such two */
};

/* Find these points. There are none if `file`, which may be NULL, and its SQLite logs are certain then. */
struct earlier_months earlier_find_months(struct knarr *, struct earlier_time, const char *file,
    struct knarr_result *);

/*
 * List the last version of each path that the primary lacks now, even if no backup has heard of the
 * removal yet. `time` must be the present, and `rows` is ignored. Paths without a URI are left out.
 */
enum knarr_outcome earlier_list_deleted(struct knarr *, struct earlier_listing *,
    struct knarr_result *);

/*
 * Return the time from which to restore an entry of earlier_list_deleted(). For a directory, that
 * is a time when its files were still in it.
 */
uint64_t earlier_time_of_deleted(struct knarr *, struct earlier_time, const struct earlier_entry *);

struct earlier_deletion {
    uint64_t at_ns;
    uint64_t left_out; /* paths below it that had been removed earlier, and never came back */
};

/*
 * Return the time at which a deleted directory was last complete: just before the first removal
 * that followed its last write. Watchers and WebDAV clients delete entry by entry, at any pace, so
 * at a later time the directory may be half empty. `time` must be the present.
 */
struct earlier_deletion earlier_before_deletion(struct knarr *, struct earlier_time,
    const char *path, struct knarr_result *);
/*
 * The same for a directory that the primary still has, because its watcher has not copied the whole
 * removal. Go back only over the removals that came, without a long pause, around `intact_ns`, when
 * the directory was last seen. `is_certain`: the backups know of all removals. 0: they know nothing.
 */
uint64_t earlier_before_accident(struct knarr *, struct earlier_time, const char *path,
    uint64_t intact_ns, bool *is_certain, struct knarr_result *);

/* What the caller of earlier_get() does with the bytes. */
enum earlier_use {
    EARLIER_STREAM, /* passes them on, so the server verifies the whole copy first */
    EARLIER_DRAFT,  /* discards them after KNARR_RETRY with the cause "damaged", and begins again */
};

/*
 * Read a version like knarr_get(), from the named backup or, with NULL, from any. If `offset` is
 * the file's size, the server only verifies the copy, and sends no bytes.
 */
enum knarr_outcome earlier_get(struct knarr *, const struct earlier_entry *, const char *backup,
    enum earlier_use, uint64_t offset, uint64_t length,
    bool (*take)(void *context, const void *bytes, size_t length, uint64_t size), void *context,
    struct knarr_result *);
/* Read the present version. With EARLIER_STREAM, this is knarr_get(). */
enum knarr_outcome earlier_get_present(struct knarr *, const char *uri, enum earlier_use,
    uint64_t offset, uint64_t length,
    bool (*take)(void *context, const void *bytes, size_t length, uint64_t size), void *context,
    const struct knarr_read_options *, struct knarr_result *);

#endif

#ifndef CLIENT_MIRROR_COPY_PLAN_H
#define CLIENT_MIRROR_COPY_PLAN_H

/*
 * copy_plan - compares a local tree with a tree on the server, and lists what must be copied. It
 * changes nothing: tree_copy.h carries the plan out, for `put -r`, `get -r` and the watcher of a
 * folder. The *tops* are the roots of the two trees.
 *
 * A file with equal size, time and hash is already there, so a second run continues an
 * interrupted copy without any saved state.  The plan lists both trees one directory at a time, and
 * keeps only the directories and the files with work.  A directory comes before its entries.
 * Below the two tops, no symbolic link is followed.
 *
 * An upload leaves out what `excludes` matches (base/names/patterns.h), knarr's own directories,
 * and its secrets (own_secrets.h).
 */

#include "client/mirror/frontend.h"
#include "client/mirror/hash_cache.h"
#include "client/mirror/own_secrets.h"
#include "client/put.h"
#include "client/tree/metadata/access.h"
#include "client/tree/metadata/metadata.h"

#include <stdatomic.h>

/* One file or directory of the source, and how the target differs from it. */
struct copy_item {
    char *path;    /* below the top; "" for the top */
    size_t parent; /* index of the directory */
    uint64_t size, mtime_ns;
    uint64_t stamp;   /* local_stamp() of a local file */
    char *hash;       /* of a file on the server, during the comparison */
    char *attributes; /* for a watcher: those of the row, or those to send; or NULL */
    uint32_t mode;    /* permission bits */
    struct {
        uint32_t mode, owner, group;
    } local;                     /* as in struct stat */
    struct stored_access access; /* in a download */
    struct put_terms terms;      /* of a watcher's upload */
    bool is_directory;
    bool is_link;        /* symbolic; counts as a file */
    bool replaces_link;  /* the target has a link */
    bool is_placeholder; /* the server's file is one; also set in a local item that is compared */
    bool is_special;     /* a device, a pipe or a socket */
    bool is_secret;      /* a local entry that no upload may send */
    bool needs_copy;     /* create the directory, or copy the file */
    bool is_new;         /* the listing of the target lacks the name */
    bool is_blocked;     /* the target has a file instead of the directory, or the reverse */
    bool destroys;  /* the copy would replace other content, or is blocked. See `is_protected` */
    bool has_grown; /* the target has a shorter file */
    bool has_other_mode;   /* or other metadata lines */
    bool has_omissions;    /* the lines lack an ACL or an attribute */
    bool has_other_time;   /* a directory: now, or after the work on its entries */
    bool keeps_attributes; /* leave mode and time alone, as for a top that exists already */
    bool is_exposed;       /* see access_is_exposed() */
    bool is_failed;        /* cannot be examined; or a directory that cannot be created */
};

struct copy_items {
    struct copy_item *at;
    size_t count, capacity;
};

struct copy_plan {
    /* Set by the caller. */
    struct knarr *knarr;
    const struct frontend *frontend;
    const char *directory, *uri; /* the two tops */
    bool is_upload;
    const atomic_bool *is_cancelled; /* ends an upload; or NULL */
    char *const *excludes;           /* ends with NULL; or NULL */
    /* Or NULL. Such a path counts as excluded, so it is not even examined. */
    bool (*is_left_out)(const void *context, const char *path);
    const void *context;

    int top_fd; /* of `directory`, for all local access; or -1. A watcher sets the field itself */
    struct copy_items items;
    struct hash_cache hashes;
    struct own_secrets secrets; /* a watcher fills this in itself */
    /*
     * The source's files, those that the target has already, and the bytes still to copy. Excluded
     * files do not count.
     */
    uint64_t files, files_there, bytes_missing;
    uint64_t skipped; /* entries that cannot be copied, such as pipes */
    uint64_t copied;  /* files, by tree_copy.h */
    bool has_failed;
    bool keeps_errors;   /* for a watcher: the frontend hears of no error */
    struct report error; /* the newest one, if `keeps_errors` */
    bool reads_no_files; /* a file that the cache lacks is not read, and counts as different */
    bool is_protected;   /* for a watcher: skip a copy that would destroy other content */
    bool resends;        /* for a watcher: send all of a file, even if the server has its hash */
    uint64_t
        known_stamp; /* for a watcher: a file with this stamp has had the server's hash; or 0 */
    uint64_t altered_stamp; /* of a file that has failed because it no longer has that hash; or 0 */
    bool is_absent;         /* for a watcher: it knows that the server lacks the path */
    bool ignores_existing;  /* a file is copied only if the target lacks its name */
    uint64_t free_bytes;    /* for a watcher: the server takes no more content than this */
    bool keeps_holes;       /* for a watcher: holes take no space on the primary */
    bool serves;            /* for a watcher: the primary needs only placeholders of large files */
    bool is_busy;           /* for a watcher: but of this file a real copy, if that fits */
    struct usual_owners usual; /* for a watcher: if they are known, we send metadata lines */
    bool is_aborted;           /* the server is gone, or a top cannot be used */
    /* A watcher's unsent removals and moves, which a question about their paths waits for; or NULL. */
    struct batch *changes;
};

/* Compare the two trees, and fill `items`.  Report every problem, and set `has_failed`. */
void copy_plan_make(struct copy_plan *);
void copy_plan_close_top(struct copy_plan *);
void copy_plan_fini(struct copy_plan *);

/* ---- for a watcher, which uploads with many small plans ---- */

/* Leave only the top in the plan, and clear the errors. */
void copy_plan_clear(struct copy_plan *);
/* Check the two tops, and create a new plan with the top. */
void copy_plan_tops(struct copy_plan *);
/* Fill in an item from its path. False: nothing is there, or an error has set `has_failed`. */
bool copy_stat_local(struct copy_plan *, struct copy_item *);
bool copy_stat_remote(struct copy_plan *, struct copy_item *); /* the caller frees `hash` */
bool copy_stat_row(struct copy_plan *, struct copy_item *);    /* also fills in `attributes` */
void copy_item_fini(struct copy_item *);                       /* frees these two */
/* Return true if the item is a special file, is excluded, or belongs to knarr. */
bool copy_ignores(struct copy_plan *, const struct copy_item *);
/* Return true if the primary may keep only a placeholder of a local file. */
bool copy_is_served(const struct copy_plan *, const struct copy_item *);
/* Fail a file that has other bytes under the same stamp. The hash cache remembers that. */
void copy_fail_as_altered(struct copy_plan *, const struct copy_item *);
bool copy_was_altered(struct copy_plan *, const struct copy_item *); /* before this comparison */
/* Return the bytes that the copy of a local file takes on the primary. */
uint64_t copy_space_for(const struct copy_plan *, const struct copy_item *);
/* Take that from `free_bytes`. False: it does not fit, which is an error of the plan. */
bool copy_reserve_space(struct copy_plan *, const struct copy_item *);
/*
 * Compare a local item without its entries, and add the work. An item with `is_blocked` gets no
 * work, and neither does a directory that the server has.
 */
void copy_plan_item(struct copy_plan *, struct copy_item *);
/*
 * List a directory on both sides without reading any file. The callback gets all subdirectories,
 * and the entries that need a full comparison or have omissions. It also gets the files for which
 * `is_placeholder` and copy_is_served() differ. With `is_extra`, the item is on the server and does
 * not belong there, because it is gone locally or is excluded.
 */
typedef void copy_differs(void *context, const struct copy_item *, bool is_extra);
void copy_list_differences(struct copy_plan *, const struct copy_item *directory, copy_differs *,
    void *context);
/*
 * Visit the local or the server's entries of a directory, except the excluded ones. False: an
 * error.
 */
typedef void copy_visit(void *context, const struct copy_item *);
bool copy_list_local(struct copy_plan *, char *directory, copy_visit *, void *context);
bool copy_list_stored(struct copy_plan *, char *directory, copy_visit *, void *context);

/* Return the local path and the URI of an item.  The caller frees the result. */
char *copy_path(const struct copy_plan *, const struct copy_item *);
char *copy_uri(const struct copy_plan *, const struct copy_item *);
/* Return the entry at a result of copy_path(). Borrows `path`. */
struct tree_file copy_tree_file(const struct copy_plan *, const char *path);

/* Report an error, and set `has_failed`. */
void copy_fail(struct copy_plan *, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Report the error of a request, if it has failed, and clear the result.  True: no error. */
bool copy_check_result(struct copy_plan *, struct knarr_result *);
/* Report "PATH cannot be ACT: " and the text of errno. */
void copy_report_errno(struct copy_plan *, const char *path, const char *act);
/* Make a failed request the newest `error`, without failing the plan. */
void copy_keep_refusal(struct copy_plan *, const struct knarr_result *);

bool copy_is_same_time(uint64_t source_ns, uint64_t target_ns);
/* Return true if the directory on the server has the time of the item. */
bool copy_has_time(struct copy_plan *, const struct copy_item *);

#endif

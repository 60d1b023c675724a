#ifndef CLIENT_BACKUPS_EARLIER_H
#define CLIENT_BACKUPS_EARLIER_H

/*
 * earlier - the files of an earlier time, from all backups together. For the command and the page.
 *
 * Paths are the paths in the places: /default/resources/a.txt.
 */

#include "base/bytes.h"
#include "base/names/history_scope.h"
#include "client/knarr.h"

struct earlier_time {
    uint64_t at_ns;
    /* Show the newest recovery point up to `at_ns`, without the changes that came after it. */
    bool is_consistent;
    const char *backup; /* the only backup to ask; or NULL */
};

/* The fields of both structs are as in PAST_BACKUP and PAST_ENTRY. */
struct earlier_backup {
    const char *name, *failure;
    uint64_t keep_days, point_ns, next_ns;
    bool covers;
};

struct earlier_entry {
    struct knarr_entry entry; /* `uri` is "" for a path without a URI */
    const char *path, *backups;
    struct view row;
    uint64_t since_ns;
    bool exists, has_gap, has_hash, is_excluded;
    bool is_unsure; /* it has a gap, or the backups that know it are behind the time */
};

struct earlier_listing {
    struct earlier_time time;
    const char *path;
    enum history_scope scope;
    bool (*on_entry)(void *context, const struct earlier_entry *);
    void (*on_backup)(void *context, const struct earlier_backup *); /* for each page; or NULL */
    void *context;
    struct view hash; /* for `has_hash` */
    enum history_rows rows;

    bool
        is_uncertain; /* a result: no history covers the time, so paths may be missing or outdated */
};

/* The callbacks may use the connection. */
enum knarr_outcome earlier_list(struct knarr *, struct earlier_listing *, struct knarr_result *);

/*
 * List the last version of each path that the primary does not have now, even if no backup has heard
 * of the removal yet. `time` must be the present; `rows` is ignored. Skips paths without a URI.
 */
enum knarr_outcome earlier_list_deleted(struct knarr *, struct earlier_listing *,
    struct knarr_result *);

/* Return a time at which the history gives an entry of that listing, with all that was in it. */
uint64_t earlier_time_of_deleted(struct knarr *, struct earlier_time, const struct earlier_entry *);

struct earlier_deletion {
    uint64_t at_ns;
    uint64_t left_out; /* paths below the directory that were gone for good at that time */
};

/*
 * Return the time at which a deleted directory was last complete: just before the first removal that
 * followed its last write. Watchers and WebDAV clients delete entry by entry, at any pace, so at a
 * later time the directory may be half empty. `time` must be the present.
 */
struct earlier_deletion earlier_before_deletion(struct knarr *, struct earlier_time,
    const char *path, struct knarr_result *);

/* Like knarr_get, from any backup or from the named backup. An offset at the end only verifies. */
enum knarr_outcome earlier_get(struct knarr *, const struct earlier_entry *, const char *backup,
    uint64_t offset, uint64_t length,
    bool (*take)(void *context, const void *bytes, size_t length, uint64_t size), void *context,
    struct knarr_result *);

#endif

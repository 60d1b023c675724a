#ifndef CLIENT_BACKUPS_ROLLBACK_H
#define CLIENT_BACKUPS_ROLLBACK_H

/*
 * rollback - writes an earlier version of a file (earlier.h) back to the primary, without
 * destroying the only copy of any content. `knarr restore` and the web page use it.
 *
 *     the primary has      without `overwrites`   with `overwrites`
 *     no such file         restored               restored
 *     the same content     nothing                nothing
 *     other content        stays                  replaced, if a backup keeps that content
 *                                                 as a version, or the primary sets it aside
 *
 * Fill in a struct rollback, call rollback_directory() or rollback_file() for each entry, parents
 * first, and always end with rollback_finish().
 */

#include "base/content_hash.h"
#include "client/backups/earlier.h"

/* ---- the decision --------------------------------------------------------------------------- */

enum content_match { CONTENT_NOT_COMPARED, CONTENT_SAME, CONTENT_DIFFERENT };

/*
 * What we know about the entry that the primary has now at the path of the earlier file. Content
 * that cannot be read counts as different.
 */
struct rollback_facts {
    bool may_overwrite, may_set_aside;
    bool is_directory;
    bool has_same_size;         /* as the earlier file */
    enum content_match earlier; /* with the earlier file */
    enum content_match backup;  /* with a verified copy on a backup that keeps versions */
};

enum rollback_action {
    ROLLBACK_COMPARE_EARLIER, /* set `earlier`, and ask again */
    ROLLBACK_COMPARE_BACKUP,  /* set `backup`, and ask again */
    ROLLBACK_UNCHANGED,       /* the primary has the earlier content already */
    ROLLBACK_KEEP_DIRECTORY,  /* a directory is in the way */
    ROLLBACK_KEEP_CHANGED,    /* the file differs, and we may not overwrite it */
    ROLLBACK_KEEP_ONLY_COPY,  /* it differs, no backup keeps it, and we may not set it aside */
    ROLLBACK_CREATE,
    ROLLBACK_REPLACE,
    ROLLBACK_SET_ASIDE, /* and replace */
};

/* A pure function. Comparisons are costly, so it asks for each one only when it needs it. */
enum rollback_action rollback_decide(struct rollback_facts);

/* ---- the work ------------------------------------------------------------------------------- */

struct rollback {
    struct knarr *reader, *writer; /* two connections, because reads and writes overlap */
    struct earlier_time time;      /* to go back to */
    uint64_t began_ns;             /* the start of the restore, which counts as the present */
    bool overwrites, sets_aside, is_dry;
    void (*on_bytes)(void *context, uint64_t count); /* reports the progress; or NULL */
    void *context;

    struct knarr_result aside; /* after ROLLBACK_SET_ASIDE: `reason` is the file's new path */
    struct bytes modes;        /* private: the modes that rollback_finish() will set */
};

/*
 * Return true if the primary's entry, from knarr_describe(), has not changed since the chosen time,
 * so that there is nothing to restore. A backup that lags cannot know that. `earlier` is what the
 * backups answer, or NULL. If that is newer, the primary was set back, and the backups are right.
 */
bool rollback_is_answer(const struct rollback *, const struct knarr_entry *present,
    const struct earlier_entry *earlier);

/* Return true if a version of the chosen time has the content with this SHA-256. */
bool rollback_has_hash(struct rollback *, const struct earlier_entry *, struct view hash);
/*
 * Return true if a backup that keeps versions has this content at the path, and has just verified
 * it.
 */
bool rollback_keeps_content(struct rollback *, const char *path, struct view hash);

/* A path of the primary, while we examine and replace its file. */
struct rollback_path {
    struct rollback *rollback;
    const char *path, *uri;
    struct knarr_entry present;       /* without its texts; `uri` is NULL if there is none */
    uint8_t hash[CONTENT_HASH_BYTES]; /* of the present bytes; zeros: not read yet */
    bool is_unreadable;               /* the earlier file, at the last attempt */
};

bool rollback_is_intact(struct rollback_path *); /* its bytes have the hash of its row */
bool rollback_has_earlier(struct rollback_path *, const struct earlier_entry *);
/* Write the earlier file, or with NULL remove the present one, by the last row of the table above. */
enum rollback_action rollback_replace(struct rollback_path *, const struct earlier_entry *,
    struct knarr_result *);

/* Restore a file in all these steps. The action counts only if the result is KNARR_DONE. */
enum rollback_action rollback_file(struct rollback *, const struct earlier_entry *,
    struct knarr_result *);
/* Create a missing directory. Until rollback_finish(), its owner may write. */
enum knarr_outcome rollback_directory(struct rollback *, const struct earlier_entry *,
    struct knarr_result *);
/* Create the missing parents of a path with their earlier modes, as far as possible. */
void rollback_parents(struct rollback *, const char *path);
/* Take over what another rollback, which had connections of its own, has left to finish. */
void rollback_take_modes(struct rollback *, struct rollback *other);
/* Give the directories their earlier modes, and free `modes`. */
enum knarr_outcome rollback_finish(struct rollback *, struct knarr_result *);

#endif

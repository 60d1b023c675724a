#ifndef CLIENT_BACKUPS_ROLLBACK_H
#define CLIENT_BACKUPS_ROLLBACK_H

/*
 * rollback - writes an earlier file to the primary. For `restore` and for the page.
 *
 *     the primary has      without `overwrites`   with `overwrites`
 *     no such file         restored               restored
 *     the same content     nothing                gets the earlier mode
 *     other content        stays                  replaced, if a backup keeps that content
 *                                                 as a version, or the primary sets it aside
 */

#include "client/backups/earlier.h"

/* ---- the decision --------------------------------------------------------------------------- */

enum content_match { CONTENT_NOT_COMPARED, CONTENT_SAME, CONTENT_DIFFERENT };

/* The primary's present entry, at the path of an earlier file. A failed read counts as different. */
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
    ROLLBACK_UNCHANGED,
    ROLLBACK_KEEP_DIRECTORY,
    ROLLBACK_KEEP_CHANGED,
    ROLLBACK_KEEP_ONLY_COPY,
    ROLLBACK_CREATE,
    ROLLBACK_REPLACE,
    ROLLBACK_SET_ASIDE, /* and replace */
};

enum rollback_action rollback_decide(struct rollback_facts);

/* ---- the work ------------------------------------------------------------------------------- */

struct rollback {
    struct knarr *reader, *writer; /* reads and writes overlap */
    struct earlier_time time;
    uint64_t began_ns; /* a backup is asked for the present version as of this time */
    bool overwrites, sets_aside, is_dry;
    void (*on_bytes)(void *context, uint64_t count); /* or NULL */
    void *context;

    struct knarr_result aside; /* after ROLLBACK_SET_ASIDE: `reason` is the file's new path */
    struct bytes modes;        /* for rollback_finish() */
};

/*
 * Return true if the primary's entry, from knarr_describe(), is itself the answer for the time,
 * because nothing has changed it since. Backups that lag cannot know that. `earlier` is what they
 * answer, or NULL. If that is newer, the primary was set back, and the backups are right.
 */
bool rollback_is_answer(const struct rollback *, const struct knarr_entry *present,
    const struct earlier_entry *earlier);
/* The same by URI, but a file's bytes must also be intact. */
bool rollback_is_needless(struct rollback *, const char *uri, const struct earlier_entry *earlier);

/* Return true if the path had this content at the time. */
bool rollback_had_content(struct rollback *, const char *path, struct view hash);
/* Return true if a backup that keeps versions has this content at the path, and has just verified it. */
bool rollback_keeps_content(struct rollback *, const char *path, struct view hash);

/* Restore a file. The action counts only if the result is KNARR_DONE. */
enum rollback_action rollback_file(struct rollback *, const struct earlier_entry *,
    struct knarr_result *);
/* Create a missing directory. Until rollback_finish(), its owner may write. */
enum knarr_outcome rollback_directory(struct rollback *, const struct earlier_entry *,
    struct knarr_result *);
/* Create the missing parents of a path with their earlier modes, as far as possible. */
void rollback_parents(struct rollback *, const char *path);
/* Give the directories their modes. */
enum knarr_outcome rollback_finish(struct rollback *, struct knarr_result *);

#endif

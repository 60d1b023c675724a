#ifndef GATEWAY_FILES_STAGING_H
#define GATEWAY_FILES_STAGING_H

/*
 * staging - replaces a directory on the server completely, or not at all. The server cannot rename
 * onto an existing directory, so a copy, a move or an import over one takes these steps:
 *
 *     staging_begin    /in/.partial-4f1c  grows: a copy, an import
 *     staging_commit   /in/proj           ──▶ /in/.replaced-4f1c, if the target exists
 *                      /in/.partial-4f1c  ──▶ /in/proj
 *     staging_end      removes /in/.replaced-4f1c and, after a failure, /in/.partial-4f1c
 *
 * During the work, an intent file in {workspace}/.knarr/gateway/ has the names, and the process
 * locks that file.  After a crash, the next gateway finds the intent without a lock and finishes
 * the work.  The target is then the old tree or the complete new tree.
 *
 * In a cluster, the next gateway may run on another node.  So the server stores the intent, too.
 *
 * An intent has no number of its own, so another layout must raise the catalog's format.
 */

#include "gateway/request/request.h"
#include "gateway/server/presence.h"

struct staging {
    const char *target;
    char *source;    /* the tree that gets the target's name */
    char *replaced;  /* temporary name of the old target */
    bool is_partial; /* remove the source if it does not become the target */
    char intent[32]; /* name of the intent file */
    int fd;          /* of the intent file */
};

/*
 * Choose the names, and write the intent.  `source` NULL: a new, free name beside the target.  Call
 * staging_end() only after a success.
 */
enum knarr_outcome staging_begin(struct request *, struct staging *, const char *target,
    const char *source, struct knarr_result *);
/*
 * Rename the source to the target.  `replaces`: an existing target is replaced.  Otherwise an
 * existing directory is an error.
 */
enum knarr_outcome staging_commit(struct request *, struct staging *, bool replaces,
    const struct knarr_write_options *, struct knarr_result *);
void staging_end(struct request *, struct staging *);

/* Do all three steps: rename a file or a directory, and replace an existing target. */
enum knarr_outcome staging_move(struct request *, const char *from, const char *to,
    struct knarr_result *);

/* Start a job that finishes the work of killed gateways. */
void staging_replay(struct gateway *);

enum staging_cleanup {
    CLEANUP_LATER,    /* a lookup has failed */
    CLEANUP_NOTHING,  /* no tree has the temporary name */
    CLEANUP_PUT_BACK, /* the old target gets its name back */
    CLEANUP_REMOVE,   /* the replacement is complete */
    CLEANUP_KEEP, /* a client has taken the target's name, and the old tree may be the only copy */
};

/* Decide what happens to the old target, from the presence of the three names. */
enum staging_cleanup staging_decide_cleanup(enum presence source, enum presence replaced,
    enum presence target);

#endif

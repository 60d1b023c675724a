#ifndef GATEWAY_SERVER_STAGING_H
#define GATEWAY_SERVER_STAGING_H

/*
 * staging - replaces a directory completely, or not at all.
 *
 *     staging_begin    /in/.partial-4f1c  grows: a copy, an import
 *     staging_place    /in/proj           ──▶ /in/.replaced-4f1c, if the target exists
 *                      /in/.partial-4f1c  ──▶ /in/proj
 *     staging_end      removes /in/.replaced-4f1c and, after a failure, /in/.partial-4f1c
 *
 * During the work, a note in {workspace}/.knarr/gateway/ has the names, and the process holds a
 * lock on the note.  After a crash, the next gateway finds the note without a lock and finishes the
 * work.  The target is then the old tree or the complete new tree.
 *
 * In a cluster, the next gateway may run on another node. So the note is also a file on the server.
 */

#include "gateway/request.h"

struct staging {
    const char *target;
    char *source;    /* the tree that gets the target's name */
    char *replaced;  /* temporary name of the old target */
    bool is_partial; /* remove the source if it does not become the target */
    char intent[32]; /* name of the note */
    int fd;          /* of the note */
};

/* `source` NULL: a new, free name beside the target.  Call staging_end() only after a success. */
enum knarr_outcome staging_begin(struct request *, struct staging *, const char *target,
    const char *source, struct knarr_result *);
/* `replaces`: an existing target is replaced.  Otherwise an existing directory is an error. */
enum knarr_outcome staging_commit(struct request *, struct staging *, bool replaces,
    const struct knarr_write_options *, struct knarr_result *);
void staging_end(struct request *, struct staging *);

/* All three steps: renames a file or a directory, and replaces an existing target. */
enum knarr_outcome staging_move(struct request *, const char *from, const char *to,
    struct knarr_result *);

/* Starts a job that finishes the work of killed gateways. */
void staging_recover(struct gateway *);

#endif

#ifndef ACTORS_BACKUP_REQUESTS_REQUESTS_H
#define ACTORS_BACKUP_REQUESTS_REQUESTS_H
/*
 * requests - lets other actors look at a backup's place, while the backup goes on with its rows.
 *
 * Only the backup's actor opens its place, which may be on another machine. So whoever wants to
 * read a file, list a directory or ask about earlier versions sends an ACCESS
 * (actors/verifier/proxy.h), and the journal sends a SCAN. A backup that is paused or down opens
 * its place just for the request.
 *
 *     scan.c      compares the place with the manifest
 *     access.c    reads and lists files
 *     answers.c   answers questions about the history
 *     frozen.c    what differs if the place has become the primary
 */
#include "actors/backup/core/core.h"

/* scan.c */
void on_scan(void *, struct envelope *);

/* access.c */
void on_access(void *, struct envelope *);
void accesses_work(struct backup *);                /* call in each turn */
bool accesses_delay_opening(const struct backup *); /* a request must end before the next session */
void accesses_drop(struct backup *);
void bookmarks_drop(struct backup *); /* forget where unfinished listings would continue */

/* answers.c */
bool answers_must_wait(const struct backup *); /* the index is being opened or saved */
enum outcome answers_give(struct backup *, struct fiber *, struct view question, struct bytes *body,
    struct report *);
void answers_work(struct backup *); /* closes the manifest of a closed place after a while */

/* frozen.c */
/* REFUSED: a prune has removed the manifest, and we have dropped its index. */
enum outcome frozen_check_pruned(struct backup *, struct fiber *, struct report *);
void frozen_save_index(struct manifest *); /* so that the next opening reads only one segment */
/* Turn the sources at clients' paths into guesses, so that other bytes there are no damage. */
void frozen_doubt_sources(struct bytes *items);
/* Correct the rows of a list of changes whose content the primary has replaced or removed. */
void frozen_check_changes(struct backup *, struct fiber *, struct bytes *rows);

#endif

#ifndef ACTORS_BACKUP_REQUESTS_REQUESTS_H
#define ACTORS_BACKUP_REQUESTS_REQUESTS_H
/*
 * requests - looks at the place for other actors, beside the rows.
 *
 *     scan.c      compares the place with the manifest
 *     access.c    reads and lists files
 *     answers.c   answers questions about the history
 */
#include "actors/backup/core/core.h"

/* scan.c */
void on_scan(void *, struct envelope *);

/* access.c */
void on_access(void *, struct envelope *);
void accesses_work(struct backup *);
bool accesses_delay_opening(const struct backup *);
void accesses_drop(struct backup *);
void bookmarks_drop(struct backup *);

/* answers.c */
bool answers_must_wait(const struct backup *);
enum outcome answers_give(struct backup *, struct fiber *, struct view question, struct bytes *body,
    struct report *);
void answers_work(struct backup *);

#endif

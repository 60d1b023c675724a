#ifndef ACTORS_BACKUP_APPLY_APPLY_H
#define ACTORS_BACKUP_APPLY_APPLY_H
/*
 * apply - makes one path of a backup equal to its row: writes, replaces or removes the file there.
 * It also carries out the journal's tasks, such as removing a file that has no row.
 *
 * Each function runs in the fiber of a job (core/state.h), and may wait. The job has the new row in
 * `item`, and in `old` what the manifest knew of the path before. core/decide.h has the rules for
 * what may be destroyed.
 *
 *     apply.c     chooses what to do, by the row and by what lies at its path
 *     tasks.c     removes files without a row
 *     inspect.c   learns what lies at the path
 *     moved.c     keeps content that a renamed file still needs
 */
#include "actors/backup/core/core.h"

/* apply.c */
enum outcome apply_row(struct job *, struct report *);
/* True if one change applies the row, so that the intake log can take it. */
bool apply_is_simple(struct job *);
enum outcome apply_simply(struct job *, struct report *);

/* tasks.c */
enum outcome task_run(struct job *, struct report *);
void task_remove_empty_parents(struct job *); /* unless they have a row */

/* inspect.c */
/* What a job has learned about its path. */
struct inspection {
    struct existing_entry existing;
    struct attributes attributes;
    struct verification verification;
};

/* Learn as much about the path as the row's decisions need. */
enum outcome inspect_path(struct job *, struct inspection *, struct report *);
/* Only look the path up. Reads the attributes, too, if the file may stay. */
enum outcome inspect_look_up(struct job *, struct inspection *, struct report *);
/* Hash the file at the path, and record the result in job->item and job->old. */
enum outcome inspect_hash_file(struct job *, const struct entry *, struct report *);
bool job_has_items_below(const struct job *, enum item_query); /* in the manifest */
bool job_awaits_children(const struct job *); /* later rows may still empty its directory */
/* Return true if a later job has yet to remove something from it, so we need not ask a bucket. */
bool job_precedes_children(const struct job *);
bool job_may_have_directory(const struct job *); /* the index knows one, or cannot tell */

/* moved.c */
/*
 * Call if the row cannot write its file. Breaks the deadlock of two swapped, archived objects (see
 * moved.c). Returns the given outcome, or a new failure.
 */
enum outcome moved_unblock(struct job *, enum outcome, struct report *);
/* Call before you destroy the old copy. Keeps it if a renamed file or the history needs it. */
enum outcome moved_protect(struct job *, struct report *);
/* Link the copy of a renamed file to the row's path, without reading it. False: it cannot serve. */
bool moved_link(struct job *);

#endif

#ifndef ACTORS_JOURNAL_REDIRECT_REDIRECT_H
#define ACTORS_JOURNAL_REDIRECT_REDIRECT_H

/*
 * redirect - files whose content is on backups instead of the primary.
 *
 * A client writes such a file to the primary like any other. The backups that a rule in ov.conf
 * names for it are its *targets*. They store the content under a number, the *content id*, and a
 * backup that has confirmed its copy is a *holder*. The primary then removes its own copy, and the
 * file is *released*. A *recall* brings the content back when a change needs it. The catalog's
 * table `redirected` lists these files, and calls one *open* while some step remains to be done.
 *
 * A file of which the primary has only a placeholder is never redirected: its watcher sends it first.
 *
 * There are five invariants, and each numbered example in this folder names the one that it serves:
 *
 *     1. The primary drops only bytes that a target has. The target has hashed its durable copy for
 *        the file's present row, and we have hashed the primary's.
 *     2. A release is in the log before the primary removes anything, and its record alone is
 *        enough to find the content: it has the content id and the holders.
 *     3. A holder keeps the content as long as any start could count on it. It does so while the
 *        file's row names it. Unless a logged change replaces the file, we take that name out only
 *        in a checkpoint, once another copy is durable.
 *     4. Work that has begun is finished, even across a crash, and we report it as done only once
 *        it is durable.
 *     5. This work runs beside the clients' changes, and neither undoes, misjudges nor blocks one.
 *
 * A crash takes the catalog back to its last checkpoint, and the start replays the log from there.
 * Only the clients' changes and the releases are logged. A crash forgets all other steps since the
 * checkpoint, but those have only added copies. So wherever it strikes, the start looks for the
 * content in a place that has it:
 *
 *     the crash follows              the start finds the file     and goes on to
 *     ---------------------------    -------------------------    -----------------------------
 *     the client's write             on the primary               send it to the targets
 *     a target's confirmation        on the primary               ask the target again
 *     the record of the release      on its holders (1, 2)        remove the primary's copy
 *     a recall                       on its holders (3)           remove the recalled copy (4)
 *     a recall and its checkpoint    on the primary               release it, if a rule wants
 *     a new target's confirmation    on its former holders (3)    ask the new target again
 *     the checkpoint that drops a    on the new targets, or on    tell the former holder, which
 *       former holder                  the primary                  then frees its copy
 *
 * actors/backup/redirect/target.h tells how a holder keeps its side of this. The files here are:
 *
 *     redirected.c    keeps the table of these files in step with each change
 *     renames.c       a renamed directory brings its files under other rules
 *     offload.c       content leaves the primary
 *     recall.c        content returns; a damaged file is repaired in the same way
 *     holders.c       backups confirm their copies, and former targets give theirs up
 *     stray_files.c   removes files that are left at released paths
 *     config_apply.c  existing files move to match new rules
 *     locate.c        tells the reader where to find content
 *     maps.c          writes the same table in OpenViking's format
 *     tasks.c         requests that still wait for an answer
 *     table.c         reads and writes single rows of the table
 *
 * In a cluster, only the leader moves content. A standby learns the result from the rows that it
 * receives (cluster/mirror.c).
 */

#include "actors/backup/backup.h"
#include "actors/journal/primary/primary.h"
#include "base/names/uri.h"

/* redirect.c */
void redirects_open(struct journal *);
void redirects_close(struct journal *);
void redirects_configure(struct journal *);      /* at a start, and after a reload */
bool redirects_are_used(const struct journal *); /* now or in the past */
void redirects_mark_used(struct journal *);

/* table.c */
void offload_soon(struct journal *); /* check the open files in this turn */
/* Generate an id for content that no change has written. It is new, and higher than any seq. */
uint64_t content_id_generate(struct journal *);

/* redirected.c and renames.c */
enum outcome redirected_check(struct journal *, struct op *, struct report *);    /* of a RELEASE */
enum outcome renames_check(struct journal *, const struct op *, struct report *); /* of a RENAME */
void redirected_note(struct journal *, const struct op *); /* the primary has applied the change */

/* offload.c and tasks.c */
uint64_t offload_work(struct journal *); /* returns the next due time */
/*
 * Count the bytes that will soon leave the primary's disk for their targets, and stop at about
 * `enough_bytes`. If other content is stuck, the report says why; otherwise its text is empty.
 */
uint64_t offload_leaving_bytes(struct journal *, uint64_t enough_bytes, struct report *);
/* Handle the result of a task. Returns false if the place has no task with that number. */
bool offload_answered(struct journal *, uint64_t place, const struct message_result *);
void offload_lose_backup(struct journal *, unsigned backup); /* its tasks fail */
void offload_forget_backups(struct journal *);               /* after a reload */
/* Remove a file that is held or set aside. Its finding is cleared once the place has answered. */
void offload_prune_backup(struct journal *, unsigned backup, enum task_kind order,
    const struct catalog_row *);
void offload_prune_primary(struct journal *, struct step);

/* recall.c */
void on_recall(void *, struct envelope *);
void recalls_resume(struct journal *); /* after a checkpoint */
bool recalls_are_running(const struct journal *);

/* holders.c */
/* Handle a backup's RESULT for a row with a content id. */
void holders_take_result(struct journal *, unsigned backup, const char *path,
    const struct message_result *);
void holders_change_disk(struct journal *, unsigned backup);
void holders_save(struct journal *); /* right before a checkpoint commits: drop former holders */

/* stray_files.c */
/* Remove the primary's file at a released path, and retry until it is gone. */
void stray_file_remove(struct journal *, const char *path, uint64_t content_id);
/* Do the same after a failed change, if the path is released. */
void stray_file_note_refused(struct journal *, const char *path);

/* config_apply.c */
void config_apply_open(struct journal *); /* at a start, and after a reload */
void config_apply_close(struct journal *);
bool config_apply_is_requested(struct catalog *); /* and not complete yet */
/* Return true if files may still lie where an earlier redirect rule put them. */
bool config_apply_may_undo_redirects(struct catalog *);
void config_apply_count_moved(struct journal *); /* a backup has changed a copy */
bool config_apply_awaits_checkpoint(const struct journal *);
void config_apply_save(struct journal *); /* before a checkpoint commits */
void config_apply_committed(struct journal *);
uint64_t config_apply_work(struct journal *); /* returns the next due time */
void on_config_apply_request(void *, struct envelope *);

/* locate.c */
/* A released file whose content is only on backups that are not configured. */
struct unreachable {
    char uri[URI_BYTES_MAX + 1], backups[REPORT_TEXT_BYTES / 2];
};
bool redirected_find_unreachable(struct journal *, struct unreachable *found);
void on_locate(void *, struct envelope *);
void locates_answer(struct journal *); /* at the end of each turn */

/* maps.c */
void maps_open(struct journal *);
void map_changes(struct journal *, const char *path); /* a released file came or went */
void map_write_later(struct journal *, const char *directory);
void map_freeze(struct journal *, const char *directory); /* keep the map unchanged in this run */
bool map_is_frozen(const struct journal *, const char *directory);
/* Return true if the last checkpoint had a frozen map in this directory, or above it. */
bool map_was_frozen(struct journal *, const char *directory);
bool maps_are_current(struct catalog *);
bool maps_write(struct journal *); /* before a checkpoint's last flush; false if none was due */
void maps_save(struct journal *);  /* before the commit: record the outdated maps */

#endif

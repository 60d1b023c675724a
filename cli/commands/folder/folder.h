#ifndef CLI_COMMANDS_FOLDER_FOLDER_H
#define CLI_COMMANDS_FOLDER_FOLDER_H

/*
 * folder - the commands for watched folders, and the parts of other commands that concern folders.
 *
 *     folder.c         folder list, watch and accept; the wait for the watchers
 *     setup.c          folder add
 *     remove.c         folder remove
 *     owner.c          whom a folder's private copy belongs to
 *     space.c          what a folder needs of the primary's disk
 *     new_excludes.c   asks for --yes before new excludes remove files from a copy
 *     start.c          starts the watcher of a restored folder
 *     unmounted.c      notices that the disk of a folder is missing
 *     unit.c           the systemd unit of a watcher that the server does not start itself
 *
 * A watcher is the process that keeps a folder's copy on the primary up to date
 * (client/mirror/watch/watcher.h). A revision is one edit of ov.conf (cli/setup/revision.h).
 */

#include "cli/line/call.h"
#include "client/folder.h"

#include <stdio.h>
#include <sys/types.h>

/* Return true if the word is the folder's directory, its URI, or a short form of that URI. */
bool watch_is_named(const char *word, const char *directory, const char *uri);

/*
 * Make the watchers of the folders that overlap the URI send all changes, and wait. NULL: all
 * folders. `timeout_ms` 0: no limit. Prints each folder that is away, or is not complete on the
 * primary.
 */
enum exit_code watch_flush(struct knarr *, const char *uri, uint64_t timeout_ms);
/* Wait while the server takes the folder's watcher for stopped, at most FOLDER_SILENCE_MS. */
void watch_await_watcher(struct knarr *, const char *uri);

#define KEY_FOLDERS KEY_KNARR ".folders"

/* setup.c */
/* Find the folder with this directory. The configuration may be NULL. */
const struct conf_folder *watch_find_configured(const struct conf *, const char *directory);
/* Find the folder with the same directory and URI. */
const struct conf_folder *watch_find_same(const struct conf *, const struct conf_folder *);
bool watch_has_loss(struct knarr *, const struct conf_folder *); /* that nobody has answered */
/* Describe a folder's directory as its watcher will open it. False: an error is printed. */
struct stat;
bool watch_stat_top(const char *directory, struct stat *);
/* Check the primary's space for the files that a checked revision adds to the folders of `old`. */
struct revision;
enum exit_code watch_check_new_folders(const struct revision *, const struct conf *old);

/* owner.c */
char *folder_find_owner(const char *directory); /* her name; or NULL. The caller frees it */
/* Refuse a new folder if its watcher could not reach the copy, or if that was another user's. */
enum exit_code folder_check_privacy(const struct conf *, const char *uri, const char *owner,
    bool is_shared, bool is_confirmed);
bool folder_has_other_owner(const struct conf *, const struct conf_folder *, const char *owner);

/*
 * new_excludes.c: like revision_apply(), but needs --yes if new excludes take files out of a copy.
 * All excludes of the folder with the directory `named` count as new; it may be NULL.
 */
bool watch_apply(struct revision *, const struct conf *old, const char *named);

/*
 * start.c: call this once a whole folder is back. If it has had no watcher since a recovery, start one,
 * or print the command that does. False: the start has failed, and an error is printed.
 */
bool folder_start_watcher(struct call *, const struct folder *);

/* unmounted.c: return the empty or missing mount point of the folder's disk, or NULL. Free it. */
char *folder_find_unmounted(const struct folder *);

/* unit.c */
bool unit_is_available(const struct conf *); /* root, systemd, and the package's configuration */
bool unit_exists(const char *directory);
enum exit_code unit_enable(const char *directory, uid_t user);
enum exit_code unit_disable(const char *directory);

#endif

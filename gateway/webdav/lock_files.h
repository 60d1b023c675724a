#ifndef GATEWAY_WEBDAV_LOCK_FILES_H
#define GATEWAY_WEBDAV_LOCK_FILES_H

/*
 * lock_files - lets locks outlive a restart of the gateway. Otherwise an editor could not save
 * afterwards, and davfs2 would move the user's text to its lost+found.
 *
 * Each lock has a file in the gateway's directory, with these texts, each followed by a NUL:
 *
 *     token, end in milliseconds since 1970, flags, path, user, owner
 *
 * Nothing is synced, and a failure is only logged: the lock still holds as long as this gateway runs.
 */

#include "base/bytes.h"
#include "gateway/webdav/lock_table.h"

/* Append the content of a lock's file. Never blocks. */
void lock_file_pack(const struct lock *, struct bytes *content);
void lock_file_save(const char *directory, struct view content);

/* Remove the locks that have ended from the table, and their files from the directory. */
void lock_files_sweep(const char *directory, struct lock_table *);
/* Fill a new table, and remove the files that are outdated or incomplete. */
void lock_files_load(const char *directory, struct lock_table *);

#endif

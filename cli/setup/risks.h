#ifndef CLI_SETUP_RISKS_H
#define CLI_SETUP_RISKS_H

/*
 * risks - finds what a new configuration leaves to a single accident:
 *
 *     a backup on the primary's disk
 *     a folder without a second copy, on the same disk as all its backups
 *     a plain backup that other users can read, whatever mode knarr gives its directory
 *
 * The usual cause is a disk that is not mounted. So commands refuse these without --yes, and afterwards
 * the status has a note. A risk that the old configuration had, too, stops no command.
 */

#include "conf/conf.h"

#include <sys/types.h>

/* Print a refusal with all new risks, and return true if there are any. `old` may be NULL. */
bool risks_refuse(const struct conf *old, const struct conf *next);
/* Like revision_check(), but also refuse the edit's risks, unless the user has confirmed them. */
struct revision;
bool risks_check_revision(struct revision *);
/* Print the new risks as part of a preview, for a command that needs --yes in any case. */
void risks_preview(const struct conf *old, const struct conf *next);

/*
 * Return true if others could read a backup that this user keeps in the directory, which need not exist
 * yet. False also if its disk does not answer.
 */
bool risks_is_exposed(const char *directory, uid_t user);

#endif

#ifndef CLI_KNARRD_EXPORT_H
#define CLI_KNARRD_EXPORT_H

/*
 * export - prepares the workspace for OpenViking of any version.  Works only without a server.
 *
 * OpenViking up to 0.5.0 needs only the files of a clean stop (actors/openviking/handover.h).  Later versions
 * have no redirects, and keep the state of their backups in other files on the primary:
 *
 *     /_system/.multiwrite.json      "stable": the partitions list every pending change
 *     /ACCOUNT/_system/partitions    the changes, and the progress of each backup
 *
 * These files do not list the changes of knarr, so the export removes them.  OpenViking then begins
 * with the files of the primary.  The export removes no other file, and never opens a backup.
 *
 * The server moves redirected files (`knarr plan --apply`).  While a redirected file exists, the
 * export changes nothing and prints the necessary commands.
 */

#include "conf/conf.h"

enum outcome export_workspace(const struct conf *, struct report *);

#endif

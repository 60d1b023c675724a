#ifndef CLI_KNARR_REPAIR_REPAIR_H
#define CLI_KNARR_REPAIR_REPAIR_H

/*
 * repair - `verify --repair`, a client of the running server.
 *
 *     1. Suspects: paths that `knarrd verify --content` names, files on the primary that differ
 *        from their recorded hash, and all redirected files.
 *     2. For each suspect, hash every copy (inspect.c), and decide which copies are right (judge.c).
 *     3. If the primary is wrong, the server mends the file from a right copy.  Then the server
 *        copies the file to the wrong backups.  Wrong bytes are set aside.
 *     4. Wait for the backups, and judge the path again.
 *
 * Clients may write meanwhile.  A path that changes during step 2 is skipped.  In step 3, a backup
 * gets the primary's newest file, and a mend leaves a right file alone.
 */

#include "cli/knarr/call.h"

/* Without --repair, the server's program does the work. */
enum exit_code run_verify(struct call *);

#endif

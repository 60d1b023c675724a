#ifndef CLI_KNARR_REPAIR_REPAIR_H
#define CLI_KNARR_REPAIR_REPAIR_H

/*
 * repair - `verify --repair`, a client of the running server.
 *
 *     1. Suspects: paths that `knarrd verify --content` names, files on the primary that differ
 *        from their recorded hash, and all redirected files.
 *     2. For each suspect, hash every copy (inspect.c), and decide which copies are right (judge.c).
 *     3. If the primary is right, the server copies the file to the wrong backups.  Else the client
 *        writes the file again from a right copy, and every backup gets that write.
 *     4. Wait for the backups, and judge the path again.
 *
 * Clients may write meanwhile.  A path that changes during step 2 is skipped.  In step 3, a backup
 * gets the primary's newest file, and the server refuses the write if the file has changed.
 */

#include "cli/knarr/call.h"

/* Without --repair, the server's program does the work. */
enum exit_code run_verify(struct call *);

#endif

#ifndef TESTS_SIM_CHECKS_LAST_COPY_H
#define TESTS_SIM_CHECKS_LAST_COPY_H

/*
 * last_copy - a backup never destroys its last copy of a file that the primary has (I13).
 *
 * Each write has other bytes, so equal bytes under another name show a rename. The check covers
 * plain backups on disks, of a plain primary on a disk, while no rule keeps a file away.
 */

/* Check a change of a disk, before the change.  The next call reports a violation. */
void last_copy_check(const char *call, const char *path);

#endif

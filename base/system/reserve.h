#ifndef BASE_SYSTEM_RESERVE_H
#define BASE_SYSTEM_RESERVE_H

/*
 * reserve - spare files that hold some blocks and inodes, so that the server can free them for what
 * must work on a full disk: a start, a promotion, the revocation of a key, and the removal of
 * unfinished uploads. reserve_free() removes the files before such work, and reserve_take() creates
 * them again.
 *
 *     WORKSPACE/.knarr/reserve.N
 *     PRIMARY/.knarr-reserve.N      only if the primary is on another file system
 *
 * `primary` is the primary's open directory, or -1.
 */

void reserve_free(const char *workspace, int primary);
void reserve_take(const char *workspace, int primary); /* as far as the disks allow */

#endif

#ifndef ACTORS_RECOVERY_KIT_SEARCH_H
#define ACTORS_RECOVERY_KIT_SEARCH_H

/*
 * kit_search - finds out whose recovery kit a new machine must take, if it can reach several
 * backups. This is a run of the recovery actor (recovery.h) that brings no file back.
 *
 * The disk that survives a fire is the one that was away, so its settings may be old. We want those
 * of the backup whose changes a recovery would follow. No clock can tell which one that is. But
 * settings also change while no file does, so the kits' dates decide among backups that have
 * verified the same changes.
 *
 * `recover --to` reads only one backup, and uses the same run to learn whether that one is behind.
 */

#include "backends/place/place.h"

/* The results have no pointers, so that another process can fill them in. */
struct kit_search {
    const char *path;             /* also compare the changes at and below this path; or NULL */
    const char *redone_directory; /* as in struct recovery_destination */

    uint64_t compared, ahead; /* with `path`: the backups that we could compare; those with more */
    uint64_t seen;            /* the backups that have answered */
    bool has_newer;           /* another backup has a newer kit than the named one */
    unsigned backup;          /* the index of the backup that has it */
    struct report failure;    /* why we cannot read it; or an empty text */
    size_t sealed_bytes;      /* of that kit, which is still encrypted */
    char sealed[KIT_BYTES_MAX];
};

#endif

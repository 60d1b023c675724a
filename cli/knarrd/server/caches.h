#ifndef CLI_KNARRD_SERVER_CACHES_H
#define CLI_KNARRD_SERVER_CACHES_H

/*
 * caches - keeps backups in memory alive during a reload.
 *
 * Content in memory exists as long as a handle is open (backends/memory/memory.c).  So a second handle
 * stays open while the reload replaces the store, and the journal learns that the backup is not
 * empty.  Two kinds of backups begin empty: backups that fill lazily, because their content is
 * unknown, and backups with a changed name or place.
 */

#include "backends/backend.h"
#include "conf/conf.h"

struct caches {
    struct cache {
        const struct conf_backend *of; /* of the old configuration */
        struct backend *backend;
    } at[BACKUPS_MAX];
    size_t count;
};

void caches_hold(struct caches *, const struct conf *, const struct conf *next);
bool caches_has(const struct caches *, const struct conf_backend *);
void caches_release(struct caches *);

#endif

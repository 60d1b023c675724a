#ifndef ACTORS_STORE_ABSENCE_H
#define ACTORS_STORE_ABSENCE_H

/*
 * absence - make a backup match a path that the primary does not have.
 *
 * If a recorded change removed the path, the backup removes the path, too. Otherwise the path stays
 * and is reported as an extra file. The removed file may have created parent directories on the
 * primary. The backup creates these directories, too.
 *
 *     the backup has the parent    remove the path; a directory only if empty
 *     the parent is missing,       ask the primary for each parent, upwards; create
 *       or is a file               the first existing directory, with its parents
 *
 * If no other change runs meanwhile (`is_alone`), the backup also removes parents that become empty
 * and that the primary does not have.
 */

#include "actors/store/prune.h"
#include "backends/backend.h"

struct absence;

struct absence *absence_new(const struct backend_kind *, struct backend *, const char *path,
    uint64_t seq, bool removes, bool is_alone, const struct prune_caller *);
void absence_free(struct absence **);

void absence_begin(struct absence *);
/* The primary's answer for the requested path. DONE: a file. Otherwise, see the cause. */
void absence_heard(struct absence *, enum outcome, const struct report *, uint32_t mode);

#endif

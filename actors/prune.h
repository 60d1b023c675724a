#ifndef ACTORS_PRUNE_H
#define ACTORS_PRUNE_H

/*
 * prune - find in a tree what the primary does not have there, and remove it if a
 * recorded change removed it.
 *
 *     a path ──ask──▶ primary has a file        it stays; a change behind brings its content;
 *                                               a directory of ours is removed
 *                     primary has a directory   every name in ours is asked for in turn;
 *                                               a file of ours is removed
 *                     primary has nothing       it is removed here, with all below it
 *                     nobody may look there     it is passed over
 *
 * Without a recorded change no file is removed: each is told as an extra one.  With
 * one, files that are held stay (catalog.h).  Empty directories go in both cases.
 * Nothing that the primary has is ever removed, however often this is done:
 * so a backup that acknowledged a file keeps it while trees are compared.
 */

#include "backends/backend.h"

struct prune;

struct prune_caller {
    void *context;
    /* What has the primary at path?  Answered by prune_heard(), later. */
    void (*ask)(void *context, const char *path);
    /* Nobody may look there: it stays as it is, with all below it. */
    void (*passed)(void *context, const char *path, bool is_directory, const struct report *);
    /* The primary does not have it, and it stays.  May be NULL where `removes` is set. */
    void (*extra)(void *context, const char *path, const struct entry *);
    /* Over; prune_free() may be called from here. */
    void (*ended)(void *context, enum outcome, const struct report *);
};

/*
 * `seq` names the removals to the backend, as in struct change.  `removes`: a recorded change did.
 * `held`: paths below that stay all the same, each with its NUL; the caller's until the end.
 */
struct prune *prune_new(const struct backend_kind *, struct backend *, const char *path,
    uint64_t seq, bool removes, struct view held, const struct prune_caller *);
void prune_free(struct prune **);

void prune_begin(struct prune *);
const char *prune_asked(const struct prune *);  /* the path that was asked for last */
bool prune_found_nothing(const struct prune *); /* the primary has nothing at the path itself */
/* The answer: DONE a file, else the cause says; other failures end the prune. */
void prune_heard(struct prune *, enum outcome, const struct report *);

#endif

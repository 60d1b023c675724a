#ifndef TESTS_ACTORS_SUPPORT_MODEL_PLACE_H
#define TESTS_ACTORS_SUPPORT_MODEL_PLACE_H

/*
 * model_place - the places of a model, in memory. Changes and lookups are synchronous. A backup can
 * be compared with its primary, or made equal to the primary.
 */

#include "actors/backup/queue.h"
#include "backends/backend.h"
#include "conf/policy.h"
#include "tests/actors/support/model_change.h"

enum { MODEL_BYTES = 16 }; /* the maximum file size */

/* Every path of a tree. A directory comes before its content. */
struct model_paths {
    char *at[4096];
    size_t count;
    char *prefix;
};

struct backend *model_open(const char *name);
void model_close(struct backend **);

/* `cause` may be NULL. */
enum outcome model_apply(struct backend *, struct change, const void *bytes, enum cause *cause);
bool model_look(struct backend *, const char *path, struct entry *);
size_t model_content(struct backend *, const char *path, char into[MODEL_BYTES]);
/* Add the paths below `path`. */
void model_collect(struct backend *, const char *path, struct model_paths *);
void model_paths_free(struct model_paths *);
/* A backup should have all the primary's files, except for files that match `model_excludes`. */
extern const struct policies *model_excludes;        /* or NULL */
void model_exclude_some(struct policies **excludes); /* by name, and by size */
bool model_wants(struct backend *primary, const char *path, struct entry *);
void model_keep_wanted(struct backend *primary, struct model_paths *);
/* No parent of the path is a file. */
bool model_parents_fit(struct backend *, const char *path);

/* The path is a file with equal bytes in both places. */
bool model_is_same(struct backend *primary, struct backend *backup, const char *path);
void model_check_same(struct backend *primary, struct backend *backup, const struct model_paths *);

/* Files that are not pending in the queue must equal the primary's files. */
void model_check_fresh(struct queues *, struct backend *primary, struct backend *backup);

/* Copy the current state of the path from the primary, including a removal. */
enum outcome model_path_by_state(struct backend *primary, struct backend *backup, const char *path,
    uint64_t seq, bool removes, enum cause *cause);
/* Prune the paths that the primary lacks, at and below `path`. */
enum outcome model_prune(struct backend *primary, struct backend *backup, const char *path,
    uint64_t seq, bool removes, enum cause *cause,
    void (*passed)(void *context, uint64_t seq, const char *path, bool is_directory),
    void *context);

/* A path on the primary that is unreadable, including its content. Empty: no path is closed. */
extern char model_closed[MODEL_PATH_BYTES];
bool model_is_closed(struct view path);
void model_close_something(struct backend *primary); /* has no effect half of the time */

/* Deliver a page of the walk, if the queue wants a page. */
void model_walk(struct queues *, struct backend *primary);

#endif

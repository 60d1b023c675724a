#ifndef TESTS_ACTORS_SUPPORT_MODEL_GONE_H
#define TESTS_ACTORS_SUPPORT_MODEL_GONE_H

/*
 * model_gone - the files that a backup must no longer show, and the files that it must not lose.
 */

#include "tests/actors/support/model_place.h"

struct model_gone;

/*
 * Record the files at and below a removed path. No two changes of a model write the same bytes, so
 * a removed file never reappears at its path.
 */
struct model_gone *model_gone_note(struct backend *primary, const char *path);
void model_gone_check(const struct model_gone *, struct backend *backup);
void model_gone_free(struct model_gone **);

/* Record the files with equal bytes in both places. These files must stay unless excluded. */
struct model_paths *model_note_same(struct backend *primary, struct backend *backup);
void model_check_kept(struct backend *primary, struct backend *backup, const struct model_paths *);

/* The backup has exactly the primary's files, except for excluded files. */
void model_check_equal(struct backend *primary, struct backend *backup);

/* The backup has all the primary's files at and below the path. */
void model_check_all_there(struct backend *primary, struct backend *backup, const char *path);

#endif

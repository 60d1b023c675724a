#ifndef TESTS_ACTORS_SUPPORT_MODEL_CHANGE_H
#define TESTS_ACTORS_SUPPORT_MODEL_CHANGE_H

/*
 * model_change - random client changes for a model, made from a seed.
 */

#include "backends/backend.h"

enum { MODEL_PATH_BYTES = 32 };

void model_seed(uint64_t seed);
unsigned model_draw(unsigned bound); /* 0 to bound - 1 */

/*
 * Make a change that the router would accept for the current primary, or return false. Both files
 * and directories may have names that end in ".z".
 */
bool model_random_change(struct backend *primary, struct change *, char path[MODEL_PATH_BYTES],
    char to[MODEL_PATH_BYTES]);

/* Do the paths of two changes overlap (equal, above or below)? `to` may be NULL. */
bool model_touch(const char *path, const char *to, const char *other, const char *other_to);

#endif

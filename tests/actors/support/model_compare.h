#ifndef TESTS_ACTORS_SUPPORT_MODEL_COMPARE_H
#define TESTS_ACTORS_SUPPORT_MODEL_COMPARE_H

/*
 * model_compare - what a comparison sees of a copy: its size, time and mode.
 *
 * A power cut can leave a torn copy, where only the bytes are wrong.
 */

#include "backends/backend.h"

/* DONE: equal, or made so.  RETRY and CONFLICT: the file is to be copied. */
enum outcome model_compare(struct backend *primary, struct backend *backup, const char *path,
    uint64_t seq, enum cause *cause);

/* Replace the bytes of a file, and nothing else. */
void model_tear(struct backend *backup, const char *path, uint64_t seq);

#endif

#ifndef TESTS_ACTORS_SUPPORT_MODEL_COMPARE_H
#define TESTS_ACTORS_SUPPORT_MODEL_COMPARE_H

/*
 * model_compare - compare a copy by size, time and mode.
 *
 * A power cut can leave a torn copy, where only the bytes are wrong.
 */

#include "backends/backend.h"

/* DONE: the files are equal now. RETRY and CONFLICT: the file must be copied. */
enum outcome model_compare(struct backend *primary, struct backend *backup, const char *path,
    uint64_t seq, enum cause *cause);

/* Replace only the bytes of a file. */
void model_tear(struct backend *backup, const char *path, uint64_t seq);

#endif

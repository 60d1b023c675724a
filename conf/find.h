#ifndef CONF_FIND_H
#define CONF_FIND_H

/*
 * find - the path and the content of the configuration file.
 */

#include "conf/text/problems.h"

/* The path on the heap, or NULL after a complaint. `named` may be NULL. */
char *find_file(struct reader *, const char *named);

/* The content on the heap, at most 1 MiB, or NULL after a complaint. */
char *read_file(struct reader *, const char *file, size_t *length);

#endif

#ifndef TESTS_ACTORS_SUPPORT_SCANNED_H
#define TESTS_ACTORS_SUPPORT_SCANNED_H

/*
 * scanned - a catalog for the files of a directory, for tests without a journal.
 */

#include "actors/catalog/catalog.h"

/* Make the rows equal to the files, without hashes. A catalog that is NULL is opened in memory. */
void scan_into(struct catalog **, const char *kind, const char *place);

#endif

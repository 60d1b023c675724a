#ifndef TESTS_ACTORS_SUPPORT_CATALOG_FIXTURE_H
#define TESTS_ACTORS_SUPPORT_CATALOG_FIXTURE_H

/*
 * catalog_fixture - a catalog in its own directory, for one test at a time.
 */

#include "actors/catalog/catalog.h"

extern char catalog_directory[64], catalog_file[80]; /* the catalog's paths */
extern struct catalog *catalog;
extern struct report catalog_report;

void begin_catalog(void);
void reopen_catalog(void);
void end_catalog(void);
/* Return the instructions of SQLite, in all statements, since the last call. */
int catalog_steps(struct catalog *);

void put_failed(uint32_t backup, const char *path, uint64_t position, uint64_t size);
bool lacks(uint32_t backup, const char *path);
uint64_t count_failed(uint32_t backup);

#endif

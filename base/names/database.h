#ifndef BASE_NAMES_DATABASE_H
#define BASE_NAMES_DATABASE_H

/*
 * database - the names of the files that make up a SQLite database: NAME, NAME-wal, NAME-journal and
 * NAME-shm. We call them its *parts*. A name alone does not show that the file is a database.
 */

#include <stdint.h>

enum database_part { PART_WAL, PART_JOURNAL, PART_SHM, PART_MAIN, DATABASE_PARTS };

constexpr char DATABASE_MAGIC[] = "SQLite format 3"; /* NAME begins with this, and with its NUL */

enum { DATABASE_PAGE_BYTES_MIN = 512 };

/* Return true if NAME could have this size: it consists of whole pages. */
bool database_may_have_size(uint64_t bytes);
/* Return the path of a part, on the heap. */
char *database_path(const char *name, enum database_part);
/* Return the path without the suffix of a part, on the heap; nullptr if it has none. */
char *database_of_log(const char *path);
/* Return true if the path is `name`, or another part of that database. */
bool database_has_path(const char *name, const char *path);

#endif

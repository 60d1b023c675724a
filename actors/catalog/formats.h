#ifndef ACTORS_CATALOG_FORMATS_H
#define ACTORS_CATALOG_FORMATS_H

/*
 * formats - the schemas of the catalog and of a backup's index, each as a list of migrations.
 *
 * A database has format N if the first N migrations have run on it, and says so in its
 * `user_version`. An empty file has format 0. So a new database takes the same steps as one that
 * users have had for years, and both end with the same schema.
 *
 * All pending migrations and the new number go into one transaction. After a kill, a power cut or a
 * full disk, the file therefore has either its old format, which the old program still opens, or
 * the newest one. Tests: formats_test.c, and migration_story.py.
 *
 * To store something new, append a migration, and never edit one that was released. It is plain
 * SQL, so it can copy no content. Remember that a row may have been encrypted.
 */

#include "base/outcome.h"

#include <sqlite3.h>

struct formats {
    const char *const *migrations; /* [N] leads from format N to N + 1 */
    unsigned newest;
};

extern const struct formats catalog_formats, index_formats;

struct database_header {
    bool is_foreign; /* the database of another program */
    unsigned format;
};

/* Returns SQLite's result code. */
[[nodiscard]] int formats_read_header(sqlite3 *, struct database_header *);

/* Refuse a foreign database, or one of a later format, with the cause CONFIG. */
[[nodiscard]] enum outcome formats_check(const struct formats *, const struct database_header *,
    const char *file, struct report *);

/*
 * Begin a transaction, and run the migrations from `format` on. The caller commits it, or closes the
 * database. Returns SQLite's result code.
 */
[[nodiscard]] int formats_begin_migration(const struct formats *, sqlite3 *, unsigned format);

#endif

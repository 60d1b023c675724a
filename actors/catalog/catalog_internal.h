#ifndef ACTORS_CATALOG_CATALOG_INTERNAL_H
#define ACTORS_CATALOG_CATALOG_INTERNAL_H

/*
 * Shared by the files of the catalog: the SQL statements, each compiled once, and the conversion of
 * SQLite failures into reports.
 *
 * A path is bound as a BLOB, which SQLite orders like memcmp. Unsigned 64-bit numbers are stored as
 * signed integers and come back unchanged.
 */

#include "actors/catalog/catalog.h"

#include "base/memory.h"
#include "base/names/path.h"

#include <sqlite3.h>
#define uthash_malloc(bytes) memory_new(bytes)
#include <uthash.h>

#define STATEMENTS(STATEMENT)                                                                      \
    STATEMENT(BEGIN, "BEGIN IMMEDIATE")                                                            \
    STATEMENT(COMMIT, "COMMIT")                                                                    \
    STATEMENT(NUMBER_GET, "SELECT value FROM number WHERE name = ?1")                              \
    STATEMENT(NUMBER_PUT, "INSERT OR REPLACE INTO number VALUES (?1, ?2)")                         \
    STATEMENT(NUMBER_ALL,                                                                          \
        "SELECT name FROM number WHERE substr(name, 1, length(?1)) = ?1 AND value <> 0")           \
    STATEMENT(BACKUP_ADD, "INSERT INTO backup (name, place_id, retired) VALUES (?1, ?2, ?3)")      \
    STATEMENT(BACKUP_SET,                                                                          \
        "UPDATE backup SET name = ?1, place_id = ?2, retired = ?3"                                 \
        " WHERE id = ?4")                                                                          \
    STATEMENT(BACKUP_BY_NAME,                                                                      \
        "SELECT id, name, place_id, retired FROM backup"                                           \
        " WHERE name = ?1 ORDER BY retired, id DESC LIMIT 1")                                      \
    STATEMENT(BACKUP_BY_PLACE,                                                                     \
        "SELECT id, name, place_id, retired FROM backup"                                           \
        " WHERE place_id = ?1 AND place_id <> ''"                                                  \
        " ORDER BY retired, id DESC LIMIT 1")                                                      \
    STATEMENT(BACKUP_ALL, "SELECT id, name, place_id, retired FROM backup ORDER BY id")            \
    STATEMENT(VERSION_PUT, "INSERT OR REPLACE INTO version VALUES (?1, ?2, ?3, ?4, ?5)")           \
    STATEMENT(VERSION_GET, "SELECT path, seq, kind, size, hash FROM version WHERE path = ?1")      \
    STATEMENT(VERSION_RANGE,                                                                       \
        "SELECT path, seq, kind, size, hash FROM version"                                          \
        " WHERE path > ?1 AND path < ?2 ORDER BY path LIMIT ?3")                                   \
    STATEMENT(VERSION_FORGET, "DELETE FROM version WHERE path = ?1")                               \
    STATEMENT(VERSION_FORGET_BELOW, "DELETE FROM version WHERE path > ?1 AND path < ?2")           \
    STATEMENT(VERSION_MOVE,                                                                        \
        "UPDATE OR REPLACE version"                                                                \
        " SET path = CAST(?3 || substr(path, ?4) AS BLOB), seq = ?5"                               \
        " WHERE path > ?1 AND path < ?2")                                                          \
    STATEMENT(PENDING_SUMS, "SELECT backup, COUNT(*), SUM(size) FROM pending GROUP BY backup")     \
    STATEMENT(PENDING_SIZE, "SELECT size FROM pending WHERE backup = ?1 AND path = ?2")            \
    STATEMENT(PENDING_PUT,                                                                         \
        "INSERT OR REPLACE INTO pending"                                                           \
        " VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9, ?10, ?11)")                                  \
    STATEMENT(PENDING_GET, "SELECT * FROM pending WHERE backup = ?1 AND path = ?2")                \
    STATEMENT(PENDING_BY_SEQ,                                                                      \
        "SELECT * FROM pending WHERE backup = ?1 AND (seq, path) > (?2, ?3) ORDER BY seq, path")   \
    STATEMENT(PENDING_BY_PATH,                                                                     \
        "SELECT * FROM pending"                                                                    \
        " WHERE backup = ?1 AND path > ?2 AND path < ?3"                                           \
        " ORDER BY path LIMIT ?4")                                                                 \
    STATEMENT(PENDING_DELETE,                                                                      \
        "DELETE FROM pending WHERE backup = ?1 AND path = ?2 RETURNING size")                      \
    STATEMENT(PENDING_SUM_BELOW,                                                                   \
        "SELECT COUNT(*), SUM(size) FROM pending"                                                  \
        " WHERE backup = ?1 AND path > ?2 AND path < ?3")                                          \
    STATEMENT(PENDING_DELETE_BELOW,                                                                \
        "DELETE FROM pending"                                                                      \
        " WHERE backup = ?1 AND path > ?2 AND path < ?3")                                          \
    STATEMENT(PENDING_DELETE_ALL, "DELETE FROM pending WHERE backup = ?1")                         \
    STATEMENT(HELD_SUMS,                                                                           \
        "SELECT backup, is_missing, COUNT(*) FROM held GROUP BY backup, is_missing")               \
    STATEMENT(HELD_PUT, "INSERT OR REPLACE INTO held VALUES (?1, ?2, ?3, ?4)")                     \
    STATEMENT(HELD_GET, "SELECT 1 FROM held WHERE backup = ?1 AND path = ?2")                      \
    STATEMENT(HELD_DELETE,                                                                         \
        "DELETE FROM held WHERE backup = ?1 AND path = ?2 RETURNING is_missing")                   \
    STATEMENT(HELD_DELETE_BELOW,                                                                   \
        "DELETE FROM held WHERE backup = ?1 AND path > ?2 AND path < ?3 RETURNING is_missing")     \
    STATEMENT(HELD_BELOW,                                                                          \
        "SELECT path, size, is_missing FROM held"                                                  \
        " WHERE backup = ?1 AND path > ?2 AND path < ?3 ORDER BY path LIMIT ?4")                   \
    STATEMENT(REDIRECTED_PUT,                                                                      \
        "INSERT OR REPLACE INTO redirected VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8)")               \
    STATEMENT(REDIRECTED_GET, "SELECT * FROM redirected WHERE path = ?1")                          \
    STATEMENT(REDIRECTED_FIND, "SELECT * FROM redirected WHERE kept = ?1")                         \
    STATEMENT(REDIRECTED_ALL, "SELECT * FROM redirected WHERE kept > ?1 ORDER BY kept LIMIT ?2")   \
    STATEMENT(REDIRECTED_OPEN,                                                                     \
        "SELECT * FROM redirected WHERE is_open AND kept > ?1 ORDER BY kept LIMIT ?2")             \
    STATEMENT(REDIRECTED_IN,                                                                       \
        "SELECT * FROM redirected WHERE path > ?1 AND path < ?2 AND is_stub"                       \
        " AND instr(substr(path, ?3), x'2f') = 0 ORDER BY path")                                   \
    STATEMENT(REDIRECTED_FORGET, "DELETE FROM redirected WHERE path = ?1")                         \
    STATEMENT(REDIRECTED_FORGET_BELOW, "DELETE FROM redirected WHERE path > ?1 AND path < ?2")     \
    STATEMENT(REDIRECTED_MOVE, "UPDATE redirected SET path = ?2 WHERE path = ?1")                  \
    STATEMENT(REDIRECTED_MOVE_BELOW,                                                               \
        "UPDATE redirected SET path = CAST(?3 || substr(path, ?4) AS BLOB)"                        \
        " WHERE path > ?1 AND path < ?2")                                                          \
    STATEMENT(ATTRIBUTES_PUT, "INSERT OR REPLACE INTO attributes VALUES (?1, ?2)")                 \
    STATEMENT(ATTRIBUTES_GET, "SELECT text FROM attributes WHERE kept = ?1")                       \
    STATEMENT(ATTRIBUTES_DELETE, "DELETE FROM attributes WHERE kept = ?1")                         \
    STATEMENT(GARBAGE_OF,                                                                          \
        "INSERT OR REPLACE INTO garbage"                                                           \
        " SELECT kept, keepers, ?2 FROM redirected WHERE path = ?1 AND keepers <> x''")            \
    STATEMENT(GARBAGE_BELOW,                                                                       \
        "INSERT OR REPLACE INTO garbage"                                                           \
        " SELECT kept, keepers, ?3 FROM redirected"                                                \
        " WHERE path > ?1 AND path < ?2 AND keepers <> x''")                                       \
    STATEMENT(GARBAGE_PUT, "INSERT OR REPLACE INTO garbage VALUES (?1, ?2, 0)")                    \
    STATEMENT(GARBAGE_DELETE, "DELETE FROM garbage WHERE kept = ?1")                               \
    STATEMENT(GARBAGE_SETTLED,                                                                     \
        "SELECT kept, keepers FROM garbage"                                                        \
        " WHERE commits < ?1 AND kept > ?2 ORDER BY kept LIMIT ?3")                                \
    STATEMENT(KEPT_ALL,                                                                            \
        "SELECT * FROM redirected UNION ALL SELECT x'', kept, keepers, 0, 0, 0, 0, 0 FROM garbage" \
        " ORDER BY kept")                                                                          \
    STATEMENT(GARBAGE_REOPEN, "UPDATE garbage SET commits = 0")

enum statement {
#define STATEMENT(NAME, sql) NAME,
    STATEMENTS(STATEMENT)
#undef STATEMENT
        STATEMENT_COUNT
};

/* Totals of one backup: pending rows and bytes, held and missing files. */
struct pending_sum {
    uint32_t backup;
    uint64_t rows, bytes;
    uint64_t held, missing;
    UT_hash_handle hh;
};

enum { CATALOG_APPLICATION_ID = 0x6b6e7272 /* "knrr" */, CATALOG_FORMAT = 5 };

/* The program and the format of a database. */
struct catalog_stamp {
    bool is_empty;
    int application, format;
};

int catalog_stamp_read(sqlite3 *, struct catalog_stamp *); /* returns SQLite's result code */
enum outcome catalog_stamp_judge(const struct catalog_stamp *, const char *file, struct report *);

struct catalog {
    char *file; /* for error messages */
    sqlite3 *db;
    sqlite3_stmt *statements[STATEMENT_COUNT];
    uint64_t checkpoint_seq;
    uint64_t commits; /* since catalog_open; the first commit is number 1 */
    struct pending_sum *sums;
    char reason[PATH_BYTES_MAX + 1]; /* returned by the last catalog_pending_get */
    char *keepers;                   /* returned by the last lookup in `redirected` */

    /*
     * A change failed without a report, or SQLite abandoned the transaction. The transaction must
     * never be committed.
     */
    bool is_broken;
    enum outcome broken_outcome;
    struct report broken_report;
};

/* Returns the statement, ready for binding. End every use with catalog_end or catalog_run. */
sqlite3_stmt *catalog_begin(struct catalog *, enum statement);
/* Step to the next row. False at the end or on a failure, which catalog_end reports. */
bool catalog_row(sqlite3_stmt *);
enum outcome catalog_end(struct catalog *, sqlite3_stmt *, struct report *);
/* Run and end a statement, ignoring its rows. */
enum outcome catalog_run(struct catalog *, sqlite3_stmt *, struct report *);
/* Variants for callers without a report: a failure breaks the catalog. */
bool catalog_end_untold(struct catalog *, sqlite3_stmt *);
bool catalog_run_untold(struct catalog *, sqlite3_stmt *);

/* Commit the transaction and open the next transaction. */
enum outcome catalog_commit(struct catalog *, struct report *);

void catalog_bind_number(sqlite3_stmt *, int index, uint64_t);
void catalog_bind_text(sqlite3_stmt *, int index, const char *);
void catalog_bind_path(sqlite3_stmt *, int index, const char *); /* not copied */
uint64_t catalog_column_number(sqlite3_stmt *, int index);
const char *catalog_column_path(sqlite3_stmt *, int index, char *into); /* PATH_BYTES_MAX + 1 */

/*
 * Bind `index` and `index + 1` to the exclusive bounds of the paths below `path` and after `after`.
 * The bounds stay bound until the statement ends.
 */
struct catalog_range {
    char least[PATH_BYTES_MAX + 2], most[PATH_BYTES_MAX + 2];
};
void catalog_bind_below(sqlite3_stmt *, int index, struct catalog_range *, const char *path,
    const char *after);

struct view catalog_column_bytes(sqlite3_stmt *, int index); /* valid until the next step */

/* Fill the sums from the table, at open. */
enum outcome catalog_load_sums(struct catalog *, struct report *);
struct pending_sum *catalog_sum_of(struct catalog *, uint32_t backup);

/* catalog_held.c */
enum outcome catalog_load_held(struct catalog *, struct report *);
void catalog_free_sums(struct catalog *);

#endif

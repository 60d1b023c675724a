#ifndef ACTORS_CATALOG_CATALOG_INTERNAL_H
#define ACTORS_CATALOG_CATALOG_INTERNAL_H

/*
 * catalog_internal - what the files behind catalog.h share: the SQL statements, each compiled once,
 * and the conversion of SQLite failures into reports.
 *
 * A path is bound as a BLOB, which SQLite orders like memcmp. Unsigned 64-bit numbers are stored as
 * signed integers and come back unchanged.
 */

#define SQLITE_ENABLE_PREUPDATE_HOOK

#include "actors/catalog/catalog.h"

#include "actors/catalog/formats.h"
#include "actors/encryption/secrets.h"
#include "base/memory.h"
#include "base/names/path.h"
#include "base/system/thread.h"

#include <sqlite3.h>
#define uthash_malloc(bytes) memory_new(bytes)
#include <assert.h>
#include <uthash.h>

/* SQL for the table `file`. A partial index serves only a query that repeats its condition. */
static_assert(MKDIR == 1 && REMOVE == 2, "the kinds of a directory and of a tombstone");
#define IS_TOMBSTONE "kind = 2"
#define IS_INCOMPLETE "(is_uncertain OR (hash IS NULL AND kind <> 1 AND kind <> 2))"
#define MAY_EXIST "(kind <> 2 OR is_uncertain)"
#define MAY_BE_SHOWN "((kind <> 2 AND position > ?7) OR is_uncertain)"
#define STORED "ifnull(stored_position, position)"
#define SHOWN                                                                             \
    "SELECT path, kind, position, size, mtime_ns, changed_ns, mode, is_uncertain, hash, " \
    "attributes, is_placeholder, " STORED
/* The index of the positions has all of this but the flag, which only a large file can have. */
#define BRIEF                                                                       \
    "SELECT path, position, seq, kind, size, mtime_ns, CASE WHEN size > 65536 THEN" \
    " (SELECT is_placeholder FROM file whole WHERE whole.path = file.path) END FROM file"
static_assert(PLACEHOLDER_ABOVE_BYTES == 65536, "as in BRIEF");
#define IS_RELEASED "EXISTS (SELECT 1 FROM redirected r WHERE r.path = file.path AND is_released)"
#define IN_BATCH " WHERE path > ?1 AND path <= ?2"
#define MOVED_PATH "CAST(?5 || substr(file.path, ?6) AS BLOB)"
#define TOMBSTONES_BETWEEN \
    " file INDEXED BY file_tombstones WHERE " IS_TOMBSTONE " AND position > ?1 AND position <= ?2"
/* Renames have no index by position, but their positions rise with their seqs. */
#define END_OF_PASSED                                                    \
    "ifnull((SELECT seq FROM renamed WHERE position > ?2 ORDER BY seq)," \
    " (SELECT max(seq) FROM renamed))"

#define REKEYED \
    " SET content = content_key(hash), hash = rekey(hash), attributes = rekey(attributes)"
#define RETAINED_FILES \
    "SELECT * FROM retained INDEXED BY retained_files WHERE row_kind <> 1 ORDER BY id"
#define OF_ORIGIN "SELECT packed FROM item WHERE origin = ?1"
#define OF_VERSION "SELECT packed FROM item WHERE version <> 0 AND version = ?1"
#define OF_CHAIN "SELECT packed FROM item WHERE chain <> 0 AND chain = ?1"
#define OF_PLACE "SELECT kind, size, since_ns, scan, path FROM finding WHERE place = ?1"

#define STATEMENTS(STATEMENT)                                                                      \
    STATEMENT(BEGIN, "BEGIN IMMEDIATE")                                                            \
    STATEMENT(COMMIT, "COMMIT")                                                                    \
    STATEMENT(NUMBER_GET, "SELECT value FROM number WHERE name = ?1")                              \
    STATEMENT(NUMBER_PUT, "INSERT OR REPLACE INTO number VALUES (?1, ?2)")                         \
    STATEMENT(NUMBER_FORGET, "DELETE FROM number WHERE name >= ?1 AND name < ?1 || x'ff'")         \
    STATEMENT(NUMBER_ALL,                                                                          \
        "SELECT name FROM number WHERE name >= ?1 AND name < ?1 || x'ff' AND value <> 0")          \
    STATEMENT(BYTES_GET, "SELECT value FROM bytes WHERE name = ?1")                                \
    STATEMENT(BYTES_PUT, "INSERT OR REPLACE INTO bytes VALUES (?1, ?2)")                           \
    STATEMENT(BACKUP_ADD, "INSERT INTO backup (name, place_id, retired) VALUES (?1, ?2, ?3)")      \
    STATEMENT(BACKUP_PUT, "INSERT OR REPLACE INTO backup VALUES (?4, ?1, ?2, ?3)")                 \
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
    STATEMENT(FILE_PUT,                                                                            \
        "INSERT OR REPLACE INTO file VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9, ?10, ?11, ?12,"   \
        " (SELECT iif(seq = ?2, previous_seq, seq) FROM file WHERE path = ?1), NULL, NULL, ?13,"   \
        " (SELECT nullif(min(" STORED ", ?11), ?11) FROM file"                                     \
        " WHERE path = ?1 AND seq = ?2 AND changed_ns = ?3 AND kind = ?4))")                       \
    STATEMENT(FILE_NOTE_STORED,                                                                    \
        "UPDATE file SET stored_position = ?2 WHERE path = ?1 AND position > ?2")                  \
    STATEMENT(FILE_NOTE_ETAG, "UPDATE file SET etag = ?2, checked_s = ?3 WHERE path = ?1")         \
    STATEMENT(FILE_FORGET_PLACEHOLDERS, "UPDATE file SET is_placeholder = 0 WHERE is_placeholder") \
    STATEMENT(FILE_NOTE_PREVIOUS,                                                                  \
        "UPDATE file SET previous_seq = ?2 WHERE path = ?1"                                        \
        " AND (ifnull(previous_seq, 0) = 0 OR previous_seq < ?2)")                                 \
    STATEMENT(FILE_DELETE, "DELETE FROM file WHERE path = ?1")                                     \
    STATEMENT(FILE_GET, "SELECT * FROM file WHERE path = ?1")                                      \
    STATEMENT(FILE_RANGE,                                                                          \
        "SELECT * FROM file WHERE path > ?1 AND path < ?2 AND NOT " IS_TOMBSTONE " ORDER BY path") \
    STATEMENT(FILE_RANGE_ALL, "SELECT * FROM file WHERE path > ?1 AND path < ?2 ORDER BY path")    \
    STATEMENT(FILE_INCOMPLETE,                                                                     \
        "SELECT * FROM file INDEXED BY file_incomplete"                                            \
        " WHERE path > ?1 AND " IS_INCOMPLETE " ORDER BY path")                                    \
    STATEMENT(FILE_CLEAR, "DELETE FROM file WHERE NOT " IS_RELEASED)                               \
    STATEMENT(FILE_UNHASH,                                                                         \
        "UPDATE file SET seq = 0, hash = NULL"                                                     \
        " WHERE position <= ?1 AND path NOT IN (SELECT path FROM failed)")                         \
    STATEMENT(FILE_CERTAIN,                                                                        \
        "SELECT 1 FROM file WHERE path > ?1 AND path < ?2 AND NOT " IS_TOMBSTONE                   \
        " AND (NOT is_uncertain OR " IS_RELEASED ")")                                              \
    STATEMENT(SHOWN_GET,                                                                           \
        SHOWN ", (SELECT content_id * is_released FROM redirected WHERE path = ?1),"               \
              " etag, checked_s FROM file WHERE path = ?1")                                        \
    STATEMENT(SHOWN_RANGE, SHOWN " FROM file WHERE path >= ?1 AND path < ?2 ORDER BY path")        \
    STATEMENT(BATCH_END,                                                                           \
        "SELECT max(path) FROM"                                                                    \
        " (SELECT path FROM file WHERE path > ?1 AND path < ?2 ORDER BY path LIMIT 256)")          \
    STATEMENT(BATCH_COPY,                                                                          \
        "INSERT OR REPLACE INTO file SELECT " MOVED_PATH ", ?3, ?4, kind, size, mtime_ns, mode,"   \
        " is_uncertain, hash, attributes, step(1), 0,"                                             \
        " (SELECT iif(seq = ?3, previous_seq, seq) FROM file AS target"                            \
        " WHERE target.path = " MOVED_PATH                                                         \
        "), NULL, NULL, is_placeholder, NULL FROM file" IN_BATCH " AND " MAY_BE_SHOWN)             \
    STATEMENT(BATCH_REMOVE,                                                                        \
        "UPDATE file SET seq = ?3, changed_ns = ?4, " IS_TOMBSTONE ", size = 0, mtime_ns = 0,"     \
        " mode = 0, is_uncertain = 0, hash = NULL, attributes = NULL, is_append = 0,"              \
        " is_placeholder = 0, previous_seq = seq, position = step(-1)" IN_BATCH                    \
        " AND " MAY_BE_SHOWN)                                                                      \
    STATEMENT(BATCH_UNCERTAIN, "UPDATE file SET is_uncertain = 1" IN_BATCH)                        \
    STATEMENT(BATCH_UNCERTAIN_MOVED,                                                               \
        "INSERT INTO file SELECT " MOVED_PATH ", 0, 0, 2, 0, 0, 0, 1, NULL, NULL, step(1), 0, 0,"  \
        " NULL, NULL, 0, NULL FROM file" IN_BATCH " ON CONFLICT DO UPDATE SET is_uncertain = 1")   \
    STATEMENT(BATCH_REKEY,                                                                         \
        "UPDATE file SET hash = rekey(hash), attributes = rekey(attributes)" IN_BATCH)             \
    STATEMENT(SECRETS_REKEY, "UPDATE bytes SET value = rekey(value) WHERE name GLOB 'secret:*'")   \
    STATEMENT(TOMBSTONES_END,                                                                      \
        "SELECT position FROM" TOMBSTONES_BETWEEN " ORDER BY position LIMIT 1 OFFSET 255")         \
    STATEMENT(TOMBSTONES_DROP,                                                                     \
        "DELETE FROM" TOMBSTONES_BETWEEN " AND NOT is_uncertain"                                   \
        " AND path NOT IN (SELECT path FROM failed) RETURNING position, changed_ns")               \
    STATEMENT(RENAME_PUT, "INSERT OR REPLACE INTO renamed VALUES (?1, ?2, ?3, ?4)")                \
    STATEMENT(RENAME_FIND,                                                                         \
        "SELECT seq, source FROM renamed WHERE target = ?1 AND seq < ?2 ORDER BY seq DESC")        \
    STATEMENT(RENAMES_DROP,                                                                        \
        "DELETE FROM renamed WHERE position > ?1 AND position <= ?2 AND seq <= " END_OF_PASSED     \
        " AND target NOT IN (SELECT path FROM failed)"                                             \
        " AND source NOT IN (SELECT path FROM failed)")                                            \
    STATEMENT(RENAME_FROM, "SELECT 1 FROM renamed WHERE source = ?1 AND seq > ?2")                 \
    STATEMENT(RENAME_LAST, "SELECT max(seq) FROM renamed")                                         \
    STATEMENT(FILE_AFTER, "SELECT * FROM file WHERE position > ?1 ORDER BY position")              \
    STATEMENT(FILE_UNCERTAIN,                                                                      \
        "SELECT 1 FROM file INDEXED BY file_incomplete WHERE " IS_INCOMPLETE " AND is_uncertain")  \
    STATEMENT(FILE_UNCERTAIN_BELOW,                                                                \
        "SELECT 1 FROM file INDEXED BY file_incomplete"                                            \
        " WHERE path > ?1 AND path < ?2 AND " IS_INCOMPLETE " AND is_uncertain")                   \
    STATEMENT(FILE_SIZE,                                                                           \
        "SELECT count(*), max(length(path)) FROM file"                                             \
        " WHERE path > ?1 AND path < ?2 AND " MAY_EXIST)                                           \
    STATEMENT(BRIEF_TOMBSTONES,                                                                    \
        BRIEF " INDEXED BY file_tombstones WHERE " IS_TOMBSTONE                                    \
              " AND position > ?1 AND path > ?2 AND path < ?3")                                    \
    STATEMENT(BRIEF_AFTER, BRIEF " WHERE position > ?1 ORDER BY position")                         \
    STATEMENT(FILE_OUTSIDE,                                                                        \
        "SELECT 1 FROM file WHERE path > ?1 AND path < ?2 AND kind <> 1 AND kind <> 2"             \
        " AND (changed_ns < ?3 OR changed_ns > ?4) LIMIT 1")                                       \
    STATEMENT(BRIEF_SINCE,                                                                         \
        BRIEF " WHERE changed_ns > ?1 AND path > ?2 AND path < ?3 AND kind <> 1 AND kind <> 2 "    \
              "ORDER BY path")                                                                     \
    STATEMENT(BRIEF_BELOW,                                                                         \
        BRIEF " WHERE +position > ?1 AND path > ?2 AND path < ?3 ORDER BY path")                   \
    STATEMENT(FAILED_PUT,                                                                          \
        "INSERT OR REPLACE INTO failed VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9, ?10, ?11, "     \
        "?12)")                                                                                    \
    STATEMENT(FAILED_GET, "SELECT * FROM failed WHERE path = ?1 AND backup = ?2")                  \
    STATEMENT(FAILED_DELETE, "DELETE FROM failed WHERE path = ?1 AND backup = ?2")                 \
    STATEMENT(FAILED_KEEP, "DELETE FROM failed WHERE backup = ?1 AND session <> ?2")               \
    STATEMENT(FAILED_COUNT, "SELECT count(*) FROM failed WHERE backup = ?1")                       \
    STATEMENT(FAILED_BELOW,                                                                        \
        "SELECT * FROM failed WHERE path > ?1 AND path < ?2 AND backup = ?3 ORDER BY path")        \
    STATEMENT(ITEM_PUT,                                                                            \
        "INSERT OR REPLACE INTO item"                                                              \
        " VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9, ?10, ?11, ?12, ?13, ?14, ?15)")              \
    STATEMENT(ITEM_REDIRECTED,                                                                     \
        "SELECT packed FROM item WHERE content_id <> 0 AND content_id = ?1 ORDER BY path DESC")    \
    STATEMENT(ITEM_GET, "SELECT packed FROM item WHERE path = ?1")                                 \
    STATEMENT(ITEM_BELOW, "SELECT packed FROM item WHERE path > ?1 AND path < ?2 ORDER BY path")   \
    STATEMENT(ITEM_FAILED,                                                                         \
        "SELECT packed FROM item INDEXED BY item_failed"                                           \
        " WHERE due > 0 AND path > ?1 AND path < ?2 ORDER BY path")                                \
    STATEMENT(ITEM_DUE,                                                                            \
        "SELECT packed FROM item WHERE due > 0 AND due <= ?1 ORDER BY due, position")              \
    STATEMENT(ITEM_WITH,                                                                           \
        "SELECT packed FROM item WHERE content <> 0 AND content = ?1 AND seq >= ?2 ORDER BY seq")  \
    STATEMENT(ITEM_WANTING,                                                                        \
        "SELECT packed FROM item INDEXED BY item_wanted WHERE due > 0 AND wanted = ?1")            \
    STATEMENT(ITEM_LACKING, "SELECT packed FROM item WHERE lack > 0 AND lack >= ?1 ORDER BY lack") \
    STATEMENT(ITEM_OLD_BELOW,                                                                      \
        "SELECT packed FROM item INDEXED BY item_origin"                                           \
        " WHERE origin > ?1 AND origin < ?2 ORDER BY origin")                                      \
    STATEMENT(ITEM_LATER, OF_ORIGIN " AND arrival > ?2 ORDER BY arrival")                          \
    STATEMENT(ITEM_EARLIER, OF_ORIGIN " AND arrival < ?2 ORDER BY arrival DESC")                   \
    STATEMENT(ITEM_ROWS_WITH, OF_VERSION " AND arrival > ?2 ORDER BY arrival")                     \
    STATEMENT(ITEM_PRIORS_WITH, OF_VERSION " AND arrival = 0")                                     \
    STATEMENT(ITEM_CHAIN_ROWS, OF_CHAIN " AND arrival > ?2 ORDER BY arrival")                      \
    STATEMENT(ITEM_CHAIN_COPIES, OF_CHAIN " AND arrival = 0")                                      \
    STATEMENT(ITEM_TO_REVIEW,                                                                      \
        "SELECT * FROM (SELECT packed FROM item WHERE review > 1 AND review > 0"                   \
        " AND review <= ?1 ORDER BY review LIMIT 1)"                                               \
        " UNION ALL SELECT packed FROM item WHERE review > 0 AND review = 1")                      \
    STATEMENT(ITEM_POSTPONE,                                                                       \
        "UPDATE item SET review = ?2 WHERE path = ?1 AND review > 0 RETURNING version, arrival")   \
    STATEMENT(ITEM_REVIEW_VERSION,                                                                 \
        "UPDATE item INDEXED BY item_version SET review = 1"                                       \
        " WHERE version <> 0 AND version = ?1 AND arrival = 0")                                    \
    STATEMENT(ITEM_REVIEW_CHAIN,                                                                   \
        "UPDATE item INDEXED BY item_chain SET review = 1"                                         \
        " WHERE chain <> 0 AND chain = ?1 AND arrival = 0 AND review > 0")                         \
    STATEMENT(ITEM_REVIEW_ALL, "UPDATE item SET review = 2 WHERE review > 0")                      \
    STATEMENT(ITEM_VERSIONS,                                                                       \
        "SELECT packed FROM version_file v CROSS JOIN item USING (path)"                           \
        " WHERE v.path > ?1 AND v.path < ?2 ORDER BY v.path")                                      \
    STATEMENT(VERSION_ADD, "INSERT INTO version_file VALUES (?1, ?2, ?3)")                         \
    STATEMENT(VERSION_DELETE, "DELETE FROM version_file WHERE path = ?1")                          \
    STATEMENT(VERSION_CLEAR, "DELETE FROM version_file")                                           \
    STATEMENT(VERSION_SUMS, "SELECT origin, bytes FROM version_sum ORDER BY bytes DESC, origin")   \
    STATEMENT(ITEM_DELETE, "DELETE FROM item WHERE path = ?1")                                     \
    STATEMENT(ITEM_DELAY, "UPDATE item SET due = ?2 WHERE path = ?1 AND due > 0")                  \
    STATEMENT(ITEM_MAKE_DUE,                                                                       \
        "UPDATE item INDEXED BY item_due SET due = 1 WHERE due > 0 AND due > 1"                    \
        " AND (path = ?3 OR (path > ?1 AND path < ?2)) AND cause = coalesce(?4, cause)")           \
    STATEMENT(ITEM_NEXT_DUE, "SELECT due FROM item WHERE due > 0 ORDER BY due")                    \
    STATEMENT(ITEM_CLEAR, "DELETE FROM item")                                                      \
    STATEMENT(LOSS_PUT,                                                                            \
        "INSERT OR REPLACE INTO loss"                                                              \
        " VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9, ?10, ?11, ?12, ?13, ?14, ?15, ?16, ?17)")    \
    STATEMENT(LOSS_DELETE, "DELETE FROM loss WHERE path = ?1 AND seq = ?2")                        \
    STATEMENT(LOSS_DROP, "DELETE FROM loss WHERE path > ?1 AND path < ?2 AND lost_ns < ?3")        \
    STATEMENT(LOSS_GET, "SELECT * FROM loss WHERE path = ?1 AND seq = ?2")                         \
    STATEMENT(LOSS_AT, "SELECT * FROM loss WHERE path = ?1 AND seq >= ?2 ORDER BY seq")            \
    STATEMENT(LOSS_BELOW, "SELECT * FROM loss WHERE path > ?1 AND path < ?2 ORDER BY path, seq")   \
    STATEMENT(LOSS_WITH,                                                                           \
        "SELECT * FROM loss INDEXED BY loss_content"                                               \
        " WHERE NOT is_back AND content = ?3 AND kind = ?4 AND path > ?1 AND path < ?2")           \
    STATEMENT(LOSS_REKEY, "UPDATE OR ROLLBACK loss" REKEYED)                                       \
    STATEMENT(RETAINED_PUT,                                                                        \
        "INSERT OR REPLACE INTO retained"                                                          \
        " VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9, ?10, ?11, ?12, ?13, ?14, ?15, ?16, NULL)")   \
    STATEMENT(RETAINED_DELETE, "DELETE FROM retained WHERE name = ?1 RETURNING id")                \
    STATEMENT(RETAINED_HAS, "SELECT 1 FROM retained WHERE name = ?1")                              \
    STATEMENT(RETAINED_DATE, "UPDATE retained SET lost_ns = ?2 WHERE lost_seq = ?1")               \
    STATEMENT(RETAINED_EXTEND, "UPDATE retained SET lost_ns = ?2 WHERE id = ?1")                   \
    STATEMENT(RETAINED_AT, "SELECT * FROM retained WHERE path = ?1 ORDER BY seq")                  \
    STATEMENT(RETAINED_BELOW,                                                                      \
        "SELECT * FROM retained WHERE path > ?1 AND path < ?2 ORDER BY path")                      \
    STATEMENT(RETAINED_WITH, "SELECT * FROM retained WHERE content = ?1 ORDER BY id")              \
    STATEMENT(RETAINED_BY, "SELECT * FROM retained WHERE lost_seq = ?1")                           \
    STATEMENT(RETAINED_AFTER, "SELECT * FROM retained WHERE id > ?1 ORDER BY id")                  \
    STATEMENT(RETAINED_OLDEST, RETAINED_FILES)                                                     \
    STATEMENT(RETAINED_NEWEST, RETAINED_FILES " DESC")                                             \
    STATEMENT(RETAINED_REKEY, "UPDATE OR ROLLBACK retained" REKEYED)                               \
    STATEMENT(FINDING_ALL, "SELECT kind, place FROM finding")                                      \
    STATEMENT(FINDING_PUT, "INSERT INTO finding VALUES (?1, ?2, ?3, ?4, ?5, ?6)")                  \
    STATEMENT(FINDING_GET, OF_PLACE " AND path = ?2")                                              \
    STATEMENT(FINDING_NEXT, OF_PLACE " AND path > ?2 ORDER BY path")                               \
    STATEMENT(FINDING_DELETE, "DELETE FROM finding WHERE place = ?1 AND path = ?2 RETURNING kind") \
    STATEMENT(SCAN_GET, "SELECT path, since_s, has_ended FROM scan WHERE place = ?1")              \
    STATEMENT(SCAN_PUT, "INSERT OR REPLACE INTO scan VALUES (?1, ?2, ?3, ?4)")                     \
    STATEMENT(REDIRECTED_PUT,                                                                      \
        "INSERT OR REPLACE INTO redirected VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9)")           \
    STATEMENT(REDIRECTED_GET, "SELECT * FROM redirected WHERE path = ?1")                          \
    STATEMENT(REDIRECTED_FIND, "SELECT * FROM redirected WHERE content_id = ?1")                   \
    STATEMENT(REDIRECTED_ALL,                                                                      \
        "SELECT * FROM redirected WHERE content_id > ?1 ORDER BY content_id LIMIT ?2")             \
    STATEMENT(REDIRECTED_OPEN,                                                                     \
        "SELECT * FROM redirected WHERE is_open AND content_id > ?1 ORDER BY content_id LIMIT ?2") \
    STATEMENT(REDIRECTED_IN,                                                                       \
        "SELECT * FROM redirected WHERE path > ?1 AND path < ?2 AND is_released"                   \
        " AND instr(substr(path, ?3), x'2f') = 0 ORDER BY path")                                   \
    STATEMENT(REDIRECTED_FORGET, "DELETE FROM redirected WHERE path = ?1")                         \
    STATEMENT(REDIRECTED_FORGET_BELOW, "DELETE FROM redirected WHERE path > ?1 AND path < ?2")     \
    STATEMENT(REDIRECTED_MOVE, "UPDATE redirected SET path = ?2 WHERE path = ?1")                  \
    STATEMENT(REDIRECTED_MOVE_BELOW,                                                               \
        "UPDATE redirected SET path = CAST(?3 || substr(path, ?4) AS BLOB)"                        \
        " WHERE path > ?1 AND path < ?2")

enum statement {
#define STATEMENT(NAME, sql) NAME,
    STATEMENTS(STATEMENT)
#undef STATEMENT
        STATEMENT_COUNT
};

struct finding_sum {
    uint32_t place;
    uint64_t counts[FINDING_KINDS + 1]; /* by kind, and the total */
    UT_hash_handle hh;
};

/* catalog_check.c: open a database for queries that change no byte. Returns SQLite's result code. */
int catalog_open_unchanged(const char *file, sqlite3 **);
/* Let such a connection, or its replacement, make changes, which it must never commit. */
int catalog_allow_trial(sqlite3 **);

enum { DUE_VERSION_SLOTS = 256 };

struct catalog {
    char *file; /* for error messages */
    sqlite3 *db;
    sqlite3_stmt *statements[STATEMENT_COUNT];
    uint64_t checkpoint_seq;
    bool may_have_redirected; /* false saves each offer a query */
    struct finding_sum *sums;
    uint64_t head,
        counter;          /* the highest position of a row; the last position that was handed out */
    uint64_t renamed_seq; /* of the newest rename */
    uint64_t swept;       /* catalog_forget_some() continues after this position */
    uint64_t due_versions[DUE_VERSION_SLOTS]; /* see catalog_priors_make_due() */
    struct catalog_totals totals;
    uint64_t digest, digest_key; /* the id of its root key; 0: the digest is unknown */
    bool is_index, is_read_only;
    bool is_cache;                  /* can be built again, so a commit needs no sync */
    char reason[REPORT_TEXT_BYTES]; /* of the last failed path that was read */
    char *holders;                  /* returned by the last lookup in `redirected` */
    struct attributes attributes;   /* of the last row that was read */
    struct secrets *secrets;        /* or NULL */

    /* For the threads of files.h. */
    struct sharing {
        struct mutex lock;      /* for `db` and the following fields */
        struct mutex turnstile; /* held while waiting for `lock`, so that threads take turns */
        struct condition *changed;
        const char *path, *to; /* of the change in progress; or NULL */
        uint64_t lost_position, recovered_ns;
        bool is_unverified;
        bool is_exclusive; /* the owner uses `db` without the lock */
    } sharing;
    unsigned locks; /* nested locks of the owner */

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
bool catalog_step(sqlite3_stmt *);
enum outcome catalog_end(struct catalog *, sqlite3_stmt *, struct report *);
/* Run and end a statement, ignoring its rows. */
enum outcome catalog_run(struct catalog *, sqlite3_stmt *, struct report *);
/* Variants for callers without a report: a failure breaks the catalog. */
bool catalog_end_or_break(struct catalog *, sqlite3_stmt *);
bool catalog_run_or_break(struct catalog *, sqlite3_stmt *);

/* Commit the transaction and open the next transaction. */
enum outcome catalog_commit(struct catalog *, struct report *);

void catalog_bind_number(sqlite3_stmt *, int index, uint64_t);
void catalog_bind_text(sqlite3_stmt *, int index, const char *);
void catalog_bind_path(sqlite3_stmt *, int index, const char *); /* not copied */
/* Bind the encrypted form, or NULL for an empty secret. `stored` holds it until the statement ends. */
void catalog_bind_secret(const struct catalog *, sqlite3_stmt *, int index, struct view plain,
    struct attributes *stored);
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

/* catalog_rows.c: the SQL function step(), which moves the counter of positions. */
void catalog_step_counter(sqlite3_context *, int count, sqlite3_value **);
void catalog_renew_digest(struct catalog *); /* from all rows, with the current key */
void catalog_load_positions(struct catalog *);
void catalog_save_positions(struct catalog *);

/* catalog_rows.c: run a BATCH statement on all rows below the path. */
void catalog_run_batches(struct catalog *, enum statement, const struct catalog_tree *);

/* catalog.c: write the database anew, between two transactions. A failure changes nothing. */
enum outcome catalog_vacuum(struct catalog *, struct report *);

/* catalog_secrets.c: the SQL function rekey(). Its user data is the catalog. */
void catalog_rekey(sqlite3_context *, int count, sqlite3_value **);

/* losses.c: the SQL function content_key(), of a stored hash. Its user data is the catalog. */
void catalog_content_key(sqlite3_context *, int count, sqlite3_value **);

/* losses.c: the first columns of the tables `loss` and `retained`, which hold a path's former row. */
enum { LOST_ROW_COLUMNS = 11 };
struct lost_row_secrets {
    struct attributes hash, attributes; /* stay bound until the statement ends */
};
void catalog_bind_lost_row(const struct catalog *, sqlite3_stmt *, const struct catalog_row *,
    struct lost_row_secrets *);
struct catalog_row catalog_read_lost_row(const struct catalog *, sqlite3_stmt *, const char *path,
    struct attributes *);
uint64_t catalog_key_of_content(const struct catalog *,
    const uint8_t hash[static CONTENT_HASH_BYTES]);

/* files.c: for the owner. Calls may nest. */
void catalog_lock(struct catalog *);
void catalog_unlock(struct catalog *);
/* Keep the other threads from the connection, without making them wait for the lock. */
void catalog_exclude_readers(struct catalog *);
void catalog_admit_readers(struct catalog *);

/* catalog_findings.c */
enum outcome catalog_load_sums(struct catalog *, struct report *);
void catalog_free_sums(struct catalog *);

#endif

#include "actors/catalog/formats.h"

#include <stdio.h>

constexpr int APPLICATION_ID = 0x6b6e7272; /* "knrr" */

#define NUMBERS "CREATE TABLE number (name TEXT PRIMARY KEY, value INTEGER NOT NULL) WITHOUT ROWID;"

/* ---- the catalog ----------------------------------------------------------------------------- */

/* The partial indexes have the conditions IS_TOMBSTONE and IS_INCOMPLETE of catalog_internal.h. */
static constexpr char first_catalog[] = NUMBERS
    "CREATE TABLE bytes (name TEXT PRIMARY KEY, value BLOB) WITHOUT ROWID;"
    "CREATE TABLE backup (id INTEGER PRIMARY KEY AUTOINCREMENT, name TEXT NOT NULL,"
    " place_id TEXT NOT NULL, retired INTEGER NOT NULL);"
    "CREATE UNIQUE INDEX backup_name ON backup (name) WHERE NOT retired;"
    "CREATE TABLE file (path BLOB PRIMARY KEY, seq INTEGER NOT NULL, changed_ns INTEGER NOT NULL,"
    " kind INTEGER NOT NULL, size INTEGER NOT NULL, mtime_ns INTEGER NOT NULL,"
    " mode INTEGER NOT NULL, is_uncertain INTEGER NOT NULL, hash BLOB, attributes BLOB,"
    " position INTEGER NOT NULL, is_append INTEGER NOT NULL, previous_seq INTEGER,"
    " etag INTEGER, checked_s INTEGER) WITHOUT ROWID;"
    "CREATE INDEX file_positions ON file (position, seq, kind, size, mtime_ns);"
    "CREATE INDEX file_tombstones ON file (position) WHERE kind = 2;"
    "CREATE INDEX file_incomplete ON file (path) WHERE"
    " (is_uncertain OR (hash IS NULL AND kind <> 1 AND kind <> 2));"
    "CREATE TABLE renamed (seq INTEGER PRIMARY KEY, source BLOB NOT NULL, target BLOB NOT NULL,"
    " position INTEGER NOT NULL);"
    "CREATE INDEX renamed_by_source ON renamed (source);"
    "CREATE INDEX renamed_by_target ON renamed (target);"
    "CREATE TABLE failed (path BLOB NOT NULL, backup INTEGER NOT NULL, session, position, size,"
    " since_ns, since_seq, failures, is_quarantined, is_refused, cause, reason,"
    " PRIMARY KEY (path, backup)) WITHOUT ROWID;"
    "CREATE TABLE finding (place INTEGER NOT NULL, path BLOB NOT NULL, kind, size, since_ns, scan,"
    "    PRIMARY KEY (place, path)) WITHOUT ROWID;"
    "CREATE TABLE scan (place INTEGER PRIMARY KEY, path BLOB NOT NULL, since_s, has_ended);"
    "CREATE TABLE redirected (path BLOB PRIMARY KEY, content_id INTEGER NOT NULL,"
    " holders BLOB NOT NULL, size INTEGER NOT NULL, mtime_ns INTEGER NOT NULL,"
    " mode INTEGER NOT NULL, is_released INTEGER NOT NULL, is_open INTEGER NOT NULL,"
    " is_moved INTEGER NOT NULL) WITHOUT ROWID;"
    "CREATE INDEX redirected_by_content ON redirected (content_id);"
    "CREATE INDEX redirected_open ON redirected (content_id) WHERE is_open;";

/*
 * Format 1 marks a placeholder with the value 2 in `is_append`. SQLite adds a column without touching
 * the rows, and stores 0 and 1 in a single byte, but 2 in two. So only the rows of placeholders are
 * written, and none of them grows. Without OR ROLLBACK, SQLite would keep a copy of each changed page
 * in memory, to be able to undo this statement alone.
 */
static constexpr char placeholder_column[] =
    "ALTER TABLE file ADD COLUMN is_placeholder INTEGER NOT NULL DEFAULT 0;"
    "UPDATE OR ROLLBACK file SET is_placeholder = 1, is_append = is_append & 1 WHERE is_append & "
    "2;";

/* Format 3 adds the ledger of losses.h. */
static constexpr char loss_table[] =
    "CREATE TABLE loss (path BLOB, seq INTEGER, changed_ns, row_kind, size, mtime_ns, mode, hash,"
    " attributes, is_placeholder, content, lost_ns, kind, is_young, is_back, undo_ns,"
    " is_refilled, PRIMARY KEY (path, seq)) WITHOUT ROWID;"
    "CREATE INDEX loss_content ON loss (content, kind) WHERE NOT is_back;";

/* Format 4 adds the versions of retained.h. */
static constexpr char retained_table[] =
    "CREATE TABLE retained (path BLOB, seq INTEGER, changed_ns, row_kind, size, mtime_ns, mode, "
    "hash,"
    " attributes, is_placeholder, content, is_first, lost_ns, lost_seq, head, name TEXT UNIQUE,"
    " id INTEGER PRIMARY KEY AUTOINCREMENT);"
    "CREATE INDEX retained_path ON retained (path, seq);"
    "CREATE INDEX retained_files ON retained (id) WHERE row_kind <> 1;"
    "CREATE INDEX retained_content ON retained (content);"
    "CREATE INDEX retained_change ON retained (lost_seq);";

/* Format 5 adds `stored_position` of catalog.h, which is NULL while it equals `position`. */
static constexpr char stored_column[] = "ALTER TABLE file ADD COLUMN stored_position INTEGER;";

static const char *const catalog_migrations[] = { first_catalog, placeholder_column, loss_table,
    retained_table, stored_column };

const struct formats catalog_formats = { catalog_migrations,
    sizeof catalog_migrations / sizeof *catalog_migrations };

/* ---- the index ------------------------------------------------------------------------------- */

static constexpr char first_index[] = NUMBERS
    "CREATE TABLE item (path BLOB PRIMARY KEY, content INTEGER, seq INTEGER, wanted INTEGER,"
    " due INTEGER, position INTEGER, cause INTEGER, packed BLOB, lack INTEGER,"
    " origin BLOB, arrival INTEGER, version INTEGER, chain INTEGER, review INTEGER,"
    " content_id INTEGER) WITHOUT ROWID;"
    /* The content of versions, and its sum for each path. The empty path has the total. */
    "CREATE TABLE version_file (path BLOB PRIMARY KEY, origin BLOB, bytes INTEGER) WITHOUT ROWID;"
    "CREATE TABLE version_sum (origin BLOB PRIMARY KEY, bytes INTEGER) WITHOUT ROWID;"
    "CREATE INDEX version_largest ON version_sum (bytes DESC, origin);"
    "CREATE TRIGGER version_added AFTER INSERT ON version_file WHEN new.bytes > 0 BEGIN"
    " INSERT INTO version_sum VALUES (x'', new.bytes), (new.origin, new.bytes)"
    " ON CONFLICT (origin) DO UPDATE SET bytes = bytes + new.bytes; END;"
    "CREATE TRIGGER version_removed AFTER DELETE ON version_file BEGIN"
    " UPDATE version_sum SET bytes = bytes - old.bytes WHERE origin IN (x'', old.origin);"
    " DELETE FROM version_sum WHERE bytes = 0; END;"
    "CREATE INDEX item_redirected ON item (content_id) WHERE content_id <> 0;"
    "CREATE INDEX item_origin ON item (origin, arrival) WHERE origin IS NOT NULL;"
    "CREATE INDEX item_version ON item (version, arrival) WHERE version <> 0;"
    "CREATE INDEX item_chain ON item (chain, arrival) WHERE chain <> 0;"
    "CREATE INDEX item_review ON item (review) WHERE review > 0;"
    "CREATE INDEX item_content ON item (content, seq) WHERE content <> 0;"
    "CREATE INDEX item_failed ON item (path) WHERE due > 0;"
    "CREATE INDEX item_due ON item (due, position) WHERE due > 0;"
    "CREATE INDEX item_lack ON item (lack) WHERE lack > 0;"
    "CREATE INDEX item_wanted ON item (wanted) WHERE due > 0;";

static const char *const index_migrations[] = { first_index };

const struct formats index_formats = { index_migrations,
    sizeof index_migrations / sizeof *index_migrations };

/* ---- any database ---------------------------------------------------------------------------- */

int
formats_read_header(sqlite3 *db, struct database_header *header)
{
    static constexpr char sql[] = "SELECT * FROM pragma_application_id, pragma_user_version"
                                  " WHERE EXISTS (SELECT 1 FROM sqlite_schema)";
    sqlite3_stmt *statement;
    const int error = sqlite3_prepare_v2(db, sql, -1, &statement, nullptr);

    *header = (struct database_header){};
    if (error != SQLITE_OK)
        return error;
    if (sqlite3_step(statement) == SQLITE_ROW) {
        header->format = (unsigned) sqlite3_column_int(statement, 1);
        header->is_foreign =
            sqlite3_column_int(statement, 0) != APPLICATION_ID || header->format == 0;
    }
    return sqlite3_finalize(statement);
}

enum outcome
formats_check(const struct formats *self, const struct database_header *header, const char *file,
    struct report *report)
{
    if (header->is_foreign)
        return report_set(report, REFUSED, CAUSE_CONFIG,
            "%s is some other program's database, not a catalog", file);
    if (header->format > self->newest)
        return report_set(report, REFUSED, CAUSE_CONFIG,
            "%s has format %u, and this program knows formats up to %u: use the version of knarr "
            "that wrote the file",
            file, header->format, self->newest);
    return DONE;
}

int
formats_begin_migration(const struct formats *self, sqlite3 *db, unsigned format)
{
    char begin[128];
    int error;

    snprintf(begin, sizeof begin,
        "BEGIN IMMEDIATE; PRAGMA application_id = %d; PRAGMA user_version = %u", APPLICATION_ID,
        self->newest);
    error = sqlite3_exec(db, begin, nullptr, nullptr, nullptr);
    for (; error == SQLITE_OK && format < self->newest; format++)
        error = sqlite3_exec(db, self->migrations[format], nullptr, nullptr, nullptr);
    return error;
}

/*
 * inventory - the rows and copies of all sources, by path, in a temporary SQLite file.
 *
 * The file has no name, and lies in $TMPDIR or /var/tmp. Nearly all content is found at its own
 * path, so we build the indexes for a search by hash or time only when we first need them.
 */
#include "actors/recovery/recovery_internal.h"

#include "actors/policy/rules.h"

#include <sqlite3.h>
#include <sys/param.h>

static const char schema[] =
    "PRAGMA journal_mode = OFF; PRAGMA temp_store = FILE; PRAGMA cache_size = -16384; BEGIN;"
    "CREATE TABLE version (path BLOB, number, source, seq, role, presence, kind, size, hash, time,"
    " at, packed, PRIMARY KEY (path, number)) WITHOUT ROWID;"
    "CREATE TABLE suspect (path BLOB, seq, PRIMARY KEY (path, seq)) WITHOUT ROWID;"
    "CREATE TABLE listed (path BLOB PRIMARY KEY, entry) WITHOUT ROWID;"
    "CREATE TABLE later (path BLOB PRIMARY KEY) WITHOUT ROWID;";

_Static_assert(RANK_BASE == 3 && ROLE_LISTED == 2 && ROLE_EARLIER == 5 && ROLE_UNDONE == 6 &&
        COPY_RECORDED == 2 && REMOVE == 2,
    "as in the SQL");

#define RANK "rank_of(source, seq, role, path)"
/* A file or directory whose rank is neither RANK_NONE nor RANK_OLDER. */
#define IS_WANTED "(kind < 2 AND " RANK " NOT IN (0, 2))"
/* '0' is the character after '/'. */
#define BELOW "path > CAST(?1 || '/' AS BLOB) AND path < CAST(?1 || '0' AS BLOB)"
/* Of many appended versions, only the last has a file of its own, which the manifest lists. */
#define HAS_FILE "iif(v.at IS NULL, 1, EXISTS (SELECT 1 FROM version WHERE path = v.at))"
/*
 * Look for content under other paths. For each row that meets the condition, try its copy, then the
 * file at its path, then the priors of that path.
 */
#define ELSEWHERE(condition)                                                                   \
    "WITH alike AS (SELECT path, source, at FROM version WHERE " condition " AND presence > 0" \
    " AND path <> ?1 ORDER BY presence DESC LIMIT 16) SELECT source, at, 0 FROM ("             \
    "SELECT source, ifnull(at, path) AS at, 0 AS step, 0 AS seq FROM alike"                    \
    " UNION SELECT source, path, 1, 0 FROM alike"                                              \
    " UNION SELECT source, v.at, 3 - " HAS_FILE ", v.seq"                                      \
    " FROM alike CROSS JOIN version v USING (path, source)"                                    \
    " WHERE v.at NOT NULL) GROUP BY 1, 2 ORDER BY min(step), 1, min(seq)"

/* NEXT and LOCATE_COPY begin groups of three, in the order of enum path_list and search_scope. */
enum query {
    NEXT,
    LOCATE_COPY = NEXT + 3,
    ADD = LOCATE_COPY + 3,
    LISTS,
    CANDIDATES,
    WANTS,
    WANTS_BELOW,
    IS_AHEAD,
    DROP,
    DROP_VERSION,
    WANT_VERSION,
    DROP_BELOW,
    ADD_LATER,
    ADD_SUSPECT,
    HAS_SUSPECT,
    ADD_ENTRY,
    GET_ENTRY,
    SIZES,
    QUERIES
};

static const char *const queries[QUERIES] = {
    [NEXT + (int) PATHS_ALL] = "SELECT path FROM version WHERE path > ?1 ORDER BY path",
    [NEXT + (int) PATHS_SUSPECT] = "SELECT path FROM suspect WHERE path > ?1 ORDER BY path",
    [NEXT + (int) PATHS_LATER] = "SELECT path FROM later WHERE path < ?1 ORDER BY path DESC",
    [LOCATE_COPY + (int) AT_PATH] =
        "SELECT source, ifnull(at, path), max(presence * (hash = ?2)) FROM version v"
        " WHERE path = ?1 AND presence > 0"
        " GROUP BY 1, 2 ORDER BY 3 DESC, max(hash = ?2 OR " HAS_FILE ") DESC, 1, min(seq)",
    [LOCATE_COPY + (int) BY_HASH] = ELSEWHERE("hash = ?2"),
    [LOCATE_COPY + (int) BY_TIME] = ELSEWHERE("time = ?2"),
    [ADD] = "INSERT INTO version VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9, ?10, ?11, ?12)",
    [LISTS] = "SELECT 1 FROM version WHERE path = ?1 AND role >= 2",
    /* Among rows of one change, prefer the catalog, then a non-tombstone, then a recorded copy. */
    [CANDIDATES] = "SELECT packed, source, " RANK
                   " AS r FROM version WHERE path = ?1 AND r > 0 ORDER BY r DESC, seq DESC, source "
                   "> 0, kind = 2, presence DESC, source LIMIT 16384",
    [WANTS] = "SELECT 1 FROM version WHERE path = ?1 AND " IS_WANTED,
    [WANTS_BELOW] = "SELECT 1 FROM version WHERE " BELOW " AND seq >= ?2 AND " IS_WANTED,
    [IS_AHEAD] = "SELECT 1 FROM version v WHERE (path = ?1 OR " BELOW ") AND seq > ?2"
                 " AND source = ?3 AND kind < 2 AND role >= 2 AND NOT EXISTS"
                 " (SELECT 1 FROM version WHERE path = v.path AND source = ?4 AND seq >= v.seq)",
    [DROP] = "UPDATE version SET role = 0 WHERE path = ?1",
    [DROP_VERSION] = "UPDATE version SET role = 6 WHERE path = ?1 AND seq = ?2 AND role > 0",
    [WANT_VERSION] =
        "UPDATE version SET role = 5 WHERE path = ?1 AND seq = ?2 AND kind = 0 AND " RANK " > 0",
    [DROP_BELOW] = "UPDATE version SET role = 0 WHERE " BELOW,
    [ADD_LATER] = "INSERT OR IGNORE INTO later VALUES (?1)",
    [ADD_SUSPECT] = "INSERT OR IGNORE INTO suspect VALUES (?1, ?2)",
    [HAS_SUSPECT] = "SELECT 1 FROM suspect WHERE path = ?1 AND seq = ?2",
    [ADD_ENTRY] = "INSERT OR REPLACE INTO listed VALUES (?1, ?2)",
    [GET_ENTRY] = "SELECT entry FROM listed WHERE path = ?1",
    [SIZES] = "SELECT path, min(max(size, 0)) FILTER (WHERE kind = 0 AND " IS_WANTED
              ") AS bytes, max(presence) FROM version GROUP BY path HAVING bytes NOT NULL",
};

struct inventory {
    struct recovery_run *run;
    sqlite3 *db;
    sqlite3_stmt *statements[QUERIES];
    uint64_t count; /* of rows */
    bool is_indexed;
};

/* ---- statements ---------------------------------------------------------------------------- */

static void
check(struct inventory *self, int error)
{
    struct report report;

    if (error != SQLITE_OK)
        run_check(self->run,
            report_set(&report, RETRY, CAUSE_IO,
                "cannot keep the list of files in $TMPDIR or /var/tmp: %s",
                sqlite3_errmsg(self->db)),
            &report);
}

static sqlite3_stmt *
begin(struct inventory *self, unsigned query, struct view path, uint64_t number)
{
    sqlite3_stmt *statement = self->statements[query];

    sqlite3_bind_blob(statement, 1, path.at, (int) path.length, SQLITE_TRANSIENT);
    if (sqlite3_bind_parameter_count(statement) > 1)
        sqlite3_bind_int64(statement, 2, (sqlite3_int64) number);
    return statement;
}

static bool
step(sqlite3_stmt *statement)
{
    return sqlite3_step(statement) == SQLITE_ROW;
}

/* Run a statement, and return true if it yields a row. */
static bool
execute(struct inventory *self, sqlite3_stmt *statement)
{
    const bool has_row = step(statement);

    check(self, sqlite3_reset(statement));
    return has_row;
}

static const char *
column_text(sqlite3_stmt *statement, int column)
{
    return (const char *) sqlite3_column_text(statement, column);
}

static void
rank_of(sqlite3_context *context, int count, sqlite3_value **values)
{
    const struct view path = { sqlite3_value_blob(values[3]),
        (size_t) sqlite3_value_bytes(values[3]) };

    (void) count;
    sqlite3_result_int(context,
        (int) history_rank(sqlite3_user_data(context), (unsigned) sqlite3_value_int(values[0]),
            (uint64_t) sqlite3_value_int64(values[1]), (enum row_role) sqlite3_value_int(values[2]),
            path));
}

struct inventory *
inventory_new(struct recovery_run *run)
{
    struct inventory *self = memory_new(sizeof *self);

    self->run = run;
    if (sqlite3_open_v2("", &self->db, SQLITE_OPEN_READWRITE | SQLITE_OPEN_NOMUTEX, NULL) !=
        SQLITE_OK)
        memory_exhausted(); /* the file is made later */
    sqlite3_create_function(self->db, "rank_of", 4, SQLITE_UTF8, run, rank_of, NULL, NULL);
    check(self, sqlite3_exec(self->db, schema, NULL, NULL, NULL));
    for (size_t i = 0; i < QUERIES; i++)
        check(self, sqlite3_prepare_v2(self->db, queries[i], -1, &self->statements[i], NULL));
    return self;
}

void
inventory_free(struct inventory **self)
{
    for (size_t i = 0; i < QUERIES; i++)
        sqlite3_finalize((*self)->statements[i]);
    sqlite3_close((*self)->db);
    free(*self);
    *self = NULL;
}

/* ---- rows ---------------------------------------------------------------------------------- */

static uint64_t
hash_key(struct view hash)
{
    uint64_t key = 0;

    if (hash.length >= sizeof key)
        memcpy(&key, hash.at, sizeof key);
    return key;
}

void
inventory_forget_rows(struct inventory *self)
{
    check(self, sqlite3_exec(self->db, "DELETE FROM version", NULL, NULL, NULL));
}

void
inventory_add_row(struct inventory *self, unsigned source, struct message_item row,
    enum row_role role, enum presence presence, const char *at)
{
    const uint64_t numbers[] = { source, row.seq, role, presence, row.kind, row.size,
        hash_key(row.hash), row.mtime_ns };
    sqlite3_stmt *statement = begin(self, ADD, row.path, ++self->count);
    struct bytes packed = { NULL, 0, 0 };

    for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++)
        sqlite3_bind_int64(statement, (int) i + 3, (sqlite3_int64) numbers[i]);
    at = at && !view_is(row.path, at) ? at : NULL;
    sqlite3_bind_blob(statement, 11, at, at ? (int) strlen(at) : 0, SQLITE_STATIC);
    row_to_inventory(&row);
    message_append(&(struct message){ .tag = ITEM, .item = row }, &packed);
    sqlite3_bind_blob(statement, 12, packed.at, (int) packed.length, free);
    execute(self, statement);
}

bool
inventory_lists(struct inventory *self, const char *path)
{
    return execute(self, begin(self, LISTS, view_of(path), 0));
}

/* The descending list begins at "0", which sorts after every path. */
bool
inventory_next_path(struct inventory *self, enum path_list list, char path[PATH_BYTES_MAX + 1])
{
    sqlite3_stmt *statement =
        begin(self, NEXT + (unsigned) list, view_of(list == PATHS_LATER && !*path ? "0" : path), 0);
    const bool is_found = step(statement);

    if (is_found)
        strcpy(path, column_text(statement, 0));
    check(self, sqlite3_reset(statement));
    return is_found;
}

void
inventory_candidates(struct inventory *self, const char *path, struct bytes *candidates)
{
    sqlite3_stmt *statement = begin(self, CANDIDATES, view_of(path), 0);

    while (step(statement)) {
        const size_t length = (size_t) sqlite3_column_bytes(statement, 0);
        struct candidate candidate = { .packed =
                                           memory_copy(sqlite3_column_blob(statement, 0), length),
            .source = (unsigned) sqlite3_column_int(statement, 1),
            .rank = (enum rank) sqlite3_column_int(statement, 2) };
        struct message message = { .tag = ITEM };

        message_next(&(struct view){ candidate.packed, length }, &message);
        candidate.row = message.item;
        bytes_add(candidates, (struct view){ (const char *) &candidate, sizeof candidate });
    }
    check(self, sqlite3_reset(statement));
}

size_t
inventory_copies(struct inventory *self, enum search_scope scope, const struct attempt *attempt,
    struct copy_address found[COPIES_MAX])
{
    sqlite3_stmt *statement;
    size_t count = 0;

    if (scope != AT_PATH && !self->is_indexed)
        check(self,
            sqlite3_exec(self->db,
                "CREATE INDEX hashes ON version (hash, presence) WHERE presence > 0;"
                "CREATE INDEX times ON version (time, presence) WHERE presence > 0",
                NULL, NULL, NULL));
    self->is_indexed |= scope != AT_PATH;
    statement = begin(self, LOCATE_COPY + (unsigned) scope, view_of(attempt->path),
        scope == BY_TIME ? attempt->version->mtime_ns : hash_key(attempt->version->hash));
    while (count < COPIES_MAX && step(statement))
        found[count++] = (struct copy_address){ (unsigned) sqlite3_column_int(statement, 0),
            view_dup(view_of(column_text(statement, 1))),
            sqlite3_column_int(statement, 2) == COPY_RECORDED };
    check(self, sqlite3_reset(statement));
    return count;
}

bool
inventory_wants(struct inventory *self, const char *path)
{
    return execute(self, begin(self, WANTS, view_of(path), 0));
}

bool
inventory_wants_below(struct inventory *self, const char *path, uint64_t least_seq)
{
    return execute(self, begin(self, WANTS_BELOW, view_of(path), least_seq));
}

bool
inventory_is_ahead(struct inventory *self, const struct recovery_source *source, const char *path)
{
    const struct recovery_run *run = self->run;
    sqlite3_stmt *statement = begin(self, IS_AHEAD, view_of(path[1] ? path : ""),
        MIN(run->named->recovery_seq, source->limit));

    sqlite3_bind_int64(statement, 3, source - run->sources);
    sqlite3_bind_int64(statement, 4, run->named - run->sources);
    return execute(self, statement);
}

void
inventory_drop(struct inventory *self, const char *path)
{
    execute(self, begin(self, DROP, view_of(path), 0));
}

void
inventory_drop_version(struct inventory *self, const char *path, uint64_t seq)
{
    execute(self, begin(self, DROP_VERSION, view_of(path), seq));
}

void
inventory_want_version(struct inventory *self, const char *path, uint64_t seq)
{
    execute(self, begin(self, WANT_VERSION, view_of(path), seq));
}

void
inventory_drop_below(struct inventory *self, const char *path)
{
    execute(self, begin(self, DROP_BELOW, view_of(path), 0));
}

void
inventory_add_later(struct inventory *self, const char *path)
{
    execute(self, begin(self, ADD_LATER, view_of(path), 0));
}

void
inventory_add_suspect(struct inventory *self, const char *path, uint64_t seq)
{
    execute(self, begin(self, ADD_SUSPECT, view_of(path), seq));
}

bool
inventory_has_suspect(struct inventory *self, const char *path, uint64_t seq)
{
    return execute(self, begin(self, HAS_SUSPECT, view_of(path), seq));
}

void
inventory_add_entry(struct inventory *self, const char *path, const struct entry *entry)
{
    sqlite3_stmt *statement = begin(self, ADD_ENTRY, view_of(path), 0);

    sqlite3_bind_blob(statement, 2, entry, sizeof *entry, SQLITE_STATIC);
    execute(self, statement);
}

bool
inventory_get_entry(struct inventory *self, const char *path, struct entry *entry)
{
    sqlite3_stmt *statement = begin(self, GET_ENTRY, view_of(path), 0);
    const bool is_found = step(statement);

    if (is_found)
        memcpy(entry, sqlite3_column_blob(statement, 0), sizeof *entry);
    check(self, sqlite3_reset(statement));
    return is_found;
}

/* Return true if the file in this row of SIZES has a copy, and goes to the primary. */
static bool
needs_space(const struct inventory *self, sqlite3_stmt *row, uint64_t size)
{
    const char *path = column_text(row, 0);

    return sqlite3_column_int(row, 2) == COPY_RECORDED &&
        !rules_redirect_targets(self->run->conf, path, size) &&
        !placeholder_is_wanted(self->run, path, size);
}

uint64_t
inventory_least_bytes(struct inventory *self, uint64_t room_bytes)
{
    sqlite3_stmt *statement = self->statements[SIZES];
    uint64_t bytes = 0;

    while (bytes <= room_bytes && step(statement) && self->run->outcome == DONE) {
        const uint64_t size = (uint64_t) sqlite3_column_int64(statement, 1);
        const char *path = column_text(statement, 0);

        if (run_covers(self->run, path) && needs_space(self, statement, size))
            bytes += limits_least_bytes(self->run, path, size);
    }
    check(self, sqlite3_reset(statement));
    return bytes;
}

struct amount
inventory_measure(struct inventory *self, uint64_t *needed_bytes)
{
    sqlite3_stmt *statement = self->statements[SIZES];
    struct amount all = { 0, 0 };

    for (*needed_bytes = 0; step(statement) && self->run->outcome == DONE;) {
        const uint64_t size = (uint64_t) sqlite3_column_int64(statement, 1);

        if (!run_covers(self->run, column_text(statement, 0)))
            continue;
        all.files++;
        all.bytes += size;
        if (needs_space(self, statement, size))
            *needed_bytes += size;
    }
    check(self, sqlite3_reset(statement));
    return all;
}

/*
 * formats_test - a catalog of format 1 survives its migration, wherever that is interrupted.
 *
 * We record each write and sync that SQLite makes while it opens and closes such a catalog. From
 * this trace we then build the files that a kill or a power cut could leave at each step.
 */

#include "actors/catalog/formats.h"

#include "base/cleanup.h"
#include "base/log.h"
#include "base/memory.h"
#include "tests/actors/support/catalog_fixture.h"
#include "tests/check.h"

#include <fcntl.h>
#include <limits.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

constexpr size_t SECTOR_BYTES = 512;
constexpr size_t STEPS_MAX = 20000;
constexpr unsigned FEW_ROWS = 400;
constexpr unsigned MANY_ROWS = 40000; /* more than SQLite's cache holds */

enum file { DATABASE, WRITE_AHEAD, FILES };

static struct bytes originals[FILES];
static unsigned rows;

static const char *
path_of(enum file file)
{
    static char path[sizeof catalog_file + sizeof "-wal"];

    snprintf(path, sizeof path, "%s%s", catalog_file, file == WRITE_AHEAD ? "-wal" : "");
    return path;
}

static void
write_at(enum file file, struct view bytes, size_t offset, int flags)
{
    const int fd = open(path_of(file), O_WRONLY | O_CREAT | flags, 0600);

    check(fd >= 0 && pwrite(fd, bytes.at, bytes.length, (off_t) offset) == (ssize_t) bytes.length);
    close(fd);
}

static struct bytes
content_of(enum file file)
{
    const int fd = open(path_of(file), O_RDONLY);
    struct bytes content = {};
    char block[1 << 16];

    for (ssize_t got; fd >= 0 && (got = read(fd, block, sizeof block)) > 0;)
        bytes_add(&content, (struct view){ block, (size_t) got });
    if (fd >= 0)
        close(fd);
    return content;
}

/* ---- a disk that records, and fills up ------------------------------------------------------- */

static struct step {
    enum file file;
    struct bytes bytes; /* empty: a sync */
    size_t offset;
} steps[STEPS_MAX];

static size_t step_count, writes_left = SIZE_MAX;
static bool is_recording, refuses_growth;
static sqlite3_vfs *system_vfs;
static sqlite3_io_methods methods[FILES];
static const sqlite3_io_methods *system_methods[FILES];

static enum file
file_of(const sqlite3_file *handle)
{
    return handle->pMethods == &methods[WRITE_AHEAD] ? WRITE_AHEAD : DATABASE;
}

static void
record(enum file file, struct view bytes, size_t offset)
{
    if (!is_recording)
        return;
    check(step_count < STEPS_MAX);
    steps[step_count] = (struct step){ file, .offset = offset };
    bytes_add(&steps[step_count++].bytes, bytes);
}

static int
traced_write(sqlite3_file *handle, const void *from, int length, sqlite3_int64 offset)
{
    const enum file file = file_of(handle);
    sqlite3_int64 size = 0;

    system_methods[file]->xFileSize(handle, &size);
    if (writes_left == 0 || (refuses_growth && offset + length > size))
        return SQLITE_FULL;
    writes_left--;
    record(file, (struct view){ from, (size_t) length }, (size_t) offset);
    return system_methods[file]->xWrite(handle, from, length, offset);
}

static int
traced_sync(sqlite3_file *handle, int)
{
    record(file_of(handle), view_of(""), 0);
    return SQLITE_OK;
}

static int
traced_open(sqlite3_vfs *, const char *path, sqlite3_file *handle, int flags, int *out_flags)
{
    const enum file file = flags & SQLITE_OPEN_WAL ? WRITE_AHEAD : DATABASE;
    const int error = system_vfs->xOpen(system_vfs, path, handle, flags, out_flags);

    if (error != SQLITE_OK || !(flags & (SQLITE_OPEN_WAL | SQLITE_OPEN_MAIN_DB)))
        return error;
    system_methods[file] = handle->pMethods;
    methods[file] = *handle->pMethods;
    methods[file].xWrite = traced_write;
    methods[file].xSync = traced_sync;
    handle->pMethods = &methods[file];
    return SQLITE_OK;
}

static void
use_traced_disk(void)
{
    static sqlite3_vfs traced;

    if (system_vfs)
        return;
    log_setup(LEVEL_WARN, false);
    system_vfs = sqlite3_vfs_find(nullptr);
    traced = *system_vfs;
    traced.zName = "traced";
    traced.xOpen = traced_open;
    check(sqlite3_vfs_register(&traced, true) == SQLITE_OK);
}

/* ---- a catalog of format 1 ------------------------------------------------------------------- */

/* Row N has the flags N % 4. The last rows are only in the write-ahead file, as after a crash. */
static void
begin_old_catalog(unsigned count, bool has_crashed)
{
    const struct formats first = { catalog_formats.migrations, 1 };
    AUTO_FREE char *sql = memory_print(
        "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < %u)"
        " INSERT INTO file SELECT CAST(format('/%%060d', i) AS BLOB), i, 1, 0, 100000, 1, 420, 0,"
        " randomblob(32), NULL, i, i %% 4, 0, NULL, NULL FROM n;"
        "COMMIT; PRAGMA wal_checkpoint(TRUNCATE);"
        "INSERT INTO number VALUES ('checkpoint', 7)",
        count);
    sqlite3 *db;

    use_traced_disk();
    begin_catalog();
    catalog_close(&catalog);
    check(unlink(path_of(DATABASE)) == 0 && unlink(path_of(WRITE_AHEAD)) == 0);
    check(sqlite3_open(catalog_file, &db) == SQLITE_OK);
    check(sqlite3_exec(db, "PRAGMA locking_mode = EXCLUSIVE; PRAGMA journal_mode = WAL", nullptr,
              nullptr, nullptr) == SQLITE_OK);
    check(formats_begin_migration(&first, db, 0) == SQLITE_OK);
    check(sqlite3_exec(db, sql, nullptr, nullptr, nullptr) == SQLITE_OK);
    sqlite3_db_config(db, SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, (int) has_crashed, nullptr);
    sqlite3_close(db);
    rows = count;
    for (enum file file = DATABASE; file < FILES; file++)
        originals[file] = content_of(file);
}

static void
end_old_catalog(void)
{
    for (enum file file = DATABASE; file < FILES; file++)
        bytes_free(&originals[file]);
    while (step_count > 0)
        bytes_free(&steps[--step_count].bytes);
    end_catalog();
}

static void
put_originals_back(void)
{
    for (enum file file = DATABASE; file < FILES; file++)
        write_at(file, bytes_view(&originals[file]), 0, O_TRUNC);
}

static void
check_row(void *count, const struct catalog_row *row)
{
    check(row->seq == ++*(unsigned *) count && row->position == row->seq);
    check(row->is_append == (row->seq % 2 == 1) && row->is_placeholder == (row->seq % 4 >= 2));
}

static void
check_rows_and_close(void)
{
    unsigned count = 0;

    catalog_rows(catalog, "/", "", SIZE_MAX, check_row, &count);
    check(count == rows && catalog_checkpoint_seq(catalog) == 7);
    check(!catalog_is_broken(catalog, &catalog_report));
    catalog_close(&catalog);
}

static int
ask_number(sqlite3 *db, const char *sql)
{
    sqlite3_stmt *statement;
    int number;

    check(sqlite3_prepare_v2(db, sql, -1, &statement, nullptr) == SQLITE_OK);
    check(sqlite3_step(statement) == SQLITE_ROW);
    number = sqlite3_column_int(statement, 0);
    sqlite3_finalize(statement);
    return number;
}

/* Check that the files are wholly of one format, and that they open. Returns that format. */
static int
check_survivor(void)
{
    sqlite3 *db;
    int format;

    check(sqlite3_open(catalog_file, &db) == SQLITE_OK);
    sqlite3_db_config(db, SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, 1, nullptr);
    ask_number(db, "PRAGMA locking_mode = EXCLUSIVE");
    format = ask_number(db, "PRAGMA user_version");
    check(ask_number(db, "SELECT * FROM (SELECT quick_check = 'ok' FROM pragma_quick_check)"));
    check(ask_number(db,
              "SELECT count(*) FROM pragma_table_info('file') WHERE name = 'is_placeholder'") ==
        (format > 1));
    check(ask_number(db, "SELECT count(*) FROM file WHERE is_append > 1") ==
        (format > 1 ? 0 : (int) rows / 2));
    sqlite3_close(db);
    check(catalog_open(&catalog, catalog_directory, &catalog_report) == DONE);
    check_rows_and_close();
    return format;
}

/* ---- interruptions --------------------------------------------------------------------------- */

/* Returns the number of steps until catalog_open() had returned. */
static size_t
record_migration(void)
{
    size_t opened;

    is_recording = true;
    check(catalog_open(&catalog, catalog_directory, &catalog_report) == DONE);
    opened = step_count;
    check_rows_and_close();
    is_recording = false;
    return opened;
}

static bool
is_synced(size_t step, size_t end)
{
    for (size_t later = step + 1; later < end; later++)
        if (steps[later].file == steps[step].file && steps[later].bytes.length == 0)
            return true;
    return false;
}

/* Of the sectors that were not synced before the step `end`, so many in a hundred survive. */
static void
interrupt_before(size_t end, long percent)
{
    put_originals_back();
    for (size_t i = 0; i < end; i++) {
        const struct view bytes = bytes_view(&steps[i].bytes);
        const bool is_whole = percent == 100 || is_synced(i, end);

        for (size_t at = 0, length; at < bytes.length; at += length) {
            const size_t offset = steps[i].offset + at;

            length =
                MIN(bytes.length - at, is_whole ? SIZE_MAX : SECTOR_BYTES - offset % SECTOR_BYTES);
            if (is_whole || lrand48() % 100 < percent)
                write_at(steps[i].file, (struct view){ bytes.at + at, length }, offset, 0);
        }
    }
}

static bool
is_near_sync(size_t end)
{
    return end == step_count || steps[end].bytes.length == 0 ||
        (end > 0 && steps[end - 1].bytes.length == 0);
}

static void
sweep(unsigned count, size_t stride, long percent)
{
    unsigned seen[3] = {};
    size_t opened;

    srand48(count);
    begin_old_catalog(count, true);
    opened = record_migration();
    for (size_t end = 0; end <= step_count; end++) {
        int format;

        if (end % stride != 0 && !is_near_sync(end))
            continue;
        interrupt_before(end, percent);
        format = check_survivor();
        check(format == (int) catalog_formats.newest || (format == 1 && end < opened));
        seen[MIN(format, 2)]++;
    }
    check(seen[1] > 0 && seen[2] > 0);
    end_old_catalog();
}

static void
a_kill_at_any_step_leaves_one_whole_format(void)
{
    sweep(FEW_ROWS, 1, 100);
}

static void
so_does_a_power_cut(void)
{
    sweep(FEW_ROWS, 1, 0);
    sweep(FEW_ROWS, 1, 50);
    sweep(FEW_ROWS, 1, 98);
}

static void
so_does_a_migration_that_outgrows_the_cache(void)
{
    sweep(MANY_ROWS, 500, 100);
    sweep(MANY_ROWS, 1000, 0);
}

static void
a_full_disk_at_any_write_keeps_the_old_format_and_says_what_to_do(void)
{
    unsigned refusals = 0;
    enum outcome outcome = RETRY;

    begin_old_catalog(FEW_ROWS, true);
    for (size_t writes = 0; outcome != DONE; writes++) {
        put_originals_back();
        writes_left = writes;
        outcome = catalog_open(&catalog, catalog_directory, &catalog_report);
        check(outcome == DONE || catalog_report.cause == CAUSE_NO_SPACE);
        check(outcome == DONE || strstr(catalog_report.text, "is unchanged. Free "));
        refusals += outcome != DONE;
        catalog_close(&catalog);
        writes_left = SIZE_MAX;
        check(check_survivor() == (outcome == DONE ? (int) catalog_formats.newest : 1));
    }
    check(refusals > 10);
    end_old_catalog();
}

/* A server keeps the write-ahead file larger than the database; see catalog.c. */
static void
the_migration_fits_into_the_space_that_a_server_has_reserved(void)
{
    begin_old_catalog(MANY_ROWS, true);
    check(truncate(path_of(WRITE_AHEAD), (off_t) originals[DATABASE].length) == 0);
    refuses_growth = true;
    check(catalog_open(&catalog, catalog_directory, &catalog_report) == DONE);
    check_rows_and_close();
    refuses_growth = false;
    check(check_survivor() == (int) catalog_formats.newest);
    end_old_catalog();
}

/* ---- readers and writers --------------------------------------------------------------------- */

static void
a_reader_sees_the_new_format_and_changes_no_byte(void)
{
    for (int has_crashed = 0; has_crashed <= 1; has_crashed++) {
        begin_old_catalog(MANY_ROWS, has_crashed);
        check(catalog_open_read_only(&catalog, catalog_directory, &catalog_report) == DONE);
        check_rows_and_close();
        check((access(path_of(WRITE_AHEAD), F_OK) == 0) == has_crashed);
        for (enum file file = DATABASE; file < FILES; file++) {
            [[gnu::cleanup(bytes_free)]] struct bytes content = content_of(file);

            check(view_equal(bytes_view(&content), bytes_view(&originals[file])));
        }
        end_old_catalog();
    }
}

static void
a_placeholder_moves_with_its_tree_and_ends_with_its_file(void)
{
    const struct catalog_tree move = { "/a", "/b", .seq = 9 };
    struct catalog_row row = { "/a/x", .seq = 8, .is_append = true, .is_placeholder = true };

    begin_catalog();
    catalog_row_put(catalog, &row);
    check(catalog_row_get(catalog, "/a/x", &row) && row.is_append && row.is_placeholder);
    catalog_tree_remove(catalog, &move);
    check(!catalog_row_get(catalog, "/a/x", &row) && !row.is_placeholder);
    check(catalog_row_get(catalog, "/b/x", &row) && !row.is_append && row.is_placeholder);
    catalog_forget_placeholders(catalog);
    check(catalog_row_get(catalog, "/b/x", &row) && !row.is_placeholder);
    end_catalog();
}

static const struct test tests[] = {
    { "a kill at any step leaves one whole format", a_kill_at_any_step_leaves_one_whole_format },
    { "so does a power cut", so_does_a_power_cut },
    { "so does a migration that outgrows the cache", so_does_a_migration_that_outgrows_the_cache },
    { "a full disk at any write keeps the old format, and says what to do",
        a_full_disk_at_any_write_keeps_the_old_format_and_says_what_to_do },
    { "the migration fits into the space that a server has reserved",
        the_migration_fits_into_the_space_that_a_server_has_reserved },
    { "a reader sees the new format, and changes no byte",
        a_reader_sees_the_new_format_and_changes_no_byte },
    { "a placeholder moves with its tree, and ends with its file",
        a_placeholder_moves_with_its_tree_and_ends_with_its_file },
};

TEST_MAIN(tests)

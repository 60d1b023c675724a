/*
 * catalog_check - inspects a catalog that no process has open, without changing it.
 *
 * A database in WAL mode needs a write-ahead file even for reading. A clean stop leaves no such
 * file, so the database is opened as immutable. After a crash, the pages in the write-ahead file
 * must be read, which needs a writable connection. That connection is set to query only, and does
 * not move the pages into the database when it closes.
 */

#include "actors/catalog/catalog_internal.h"

#include "base/disk.h"
#include "base/memory.h"

#include <fcntl.h>
#include <stdio.h>

/* Build a URI, and escape '?', '#' and '%' in the path. */
static char *
file_uri(const char *file, const char *parameters)
{
    char *uri = memory_new(3 * strlen(file) + strlen(parameters) + sizeof "file:");
    size_t length = (size_t) sprintf(uri, "file:");

    for (const char *at = file; *at; at++)
        if (strchr("?#%", *at))
            length += (size_t) sprintf(uri + length, "%%%02x", (unsigned) *at);
        else
            uri[length++] = *at;
    strcpy(uri + length, parameters);
    return uri;
}

/* Return the size in bytes. -1: the file does not exist. */
static off_t
size_of(const char *file)
{
    struct stat found;

    return disk->statat(AT_FDCWD, file, &found) == 0 ? found.st_size : -1;
}

int
catalog_open_unchanged(const char *file, sqlite3 **db)
{
    char *companion = memory_print("%s-wal", file);
    const bool is_clean = size_of(companion) <= 0;
    char *uri = file_uri(file, is_clean ? "?immutable=1" : "");
    const int flags = SQLITE_OPEN_URI | SQLITE_OPEN_EXRESCODE |
        (is_clean ? SQLITE_OPEN_READONLY : SQLITE_OPEN_READWRITE);
    int error = sqlite3_open_v2(uri, db, flags, NULL);

    if (error == SQLITE_OK && !is_clean)
        error = sqlite3_db_config(*db, SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, 1, NULL);
    if (error == SQLITE_OK && !is_clean)
        error = sqlite3_exec(*db, "PRAGMA locking_mode = EXCLUSIVE; PRAGMA query_only = ON", NULL,
            NULL, NULL);
    free(companion);
    free(uri);
    return error;
}

/* Replace the connection by one to a copy of its database. */
static int
copy_to_memory(sqlite3 **db)
{
    sqlite3 *copy;
    sqlite3_backup *backup;
    int error;

    if (sqlite3_open(":memory:", &copy) != SQLITE_OK)
        memory_exhausted();
    backup = sqlite3_backup_init(copy, "main", *db, "main");
    if (!backup)
        memory_exhausted();
    error = sqlite3_backup_step(backup, -1);
    sqlite3_backup_finish(backup);
    sqlite3_close(*db);
    *db = copy;
    return error == SQLITE_DONE ? SQLITE_OK : error;
}

/* Without a spill, SQLite writes the pages of a transaction only at its commit. */
int
catalog_allow_trial(sqlite3 **db)
{
    const int error = sqlite3_db_readonly(*db, "main") ? copy_to_memory(db) : SQLITE_OK;

    if (error != SQLITE_OK)
        return error;
    return sqlite3_exec(*db,
        "PRAGMA query_only = OFF; PRAGMA cache_spill = OFF; PRAGMA temp_store = MEMORY", nullptr,
        nullptr, nullptr);
}

static enum outcome
damaged(const char *file, const char *what, struct report *report)
{
    return report_set(report, REFUSED, CAUSE_DAMAGED, "%.200s is damaged: %.200s", file, what);
}

static enum outcome
failed(const char *file, sqlite3 *db, struct report *report)
{
    const int error = sqlite3_errcode(db) & 0xff;

    if (error == SQLITE_CORRUPT || error == SQLITE_NOTADB)
        return damaged(file, sqlite3_errmsg(db), report);
    return report_set(report, RETRY, error == SQLITE_BUSY ? CAUSE_BUSY : CAUSE_IO,
        "%.200s cannot be read: %.200s", file, sqlite3_errmsg(db));
}

enum outcome
catalog_check_format(const char *directory, struct report *report)
{
    char *file = memory_print("%s/catalog.db", directory);
    struct database_header header;
    sqlite3 *db = NULL;
    enum outcome outcome = DONE;

    if (size_of(file) > 0 && catalog_open_unchanged(file, &db) == SQLITE_OK &&
        formats_read_header(db, &header) == SQLITE_OK)
        outcome = formats_check(&catalog_formats, &header, file, report);
    sqlite3_close(db);
    free(file);
    return outcome;
}

static enum outcome
check_pages(const char *file, sqlite3 *db, struct report *report)
{
    sqlite3_stmt *statement;
    enum outcome outcome = DONE;

    if (sqlite3_prepare_v2(db, "PRAGMA quick_check(1)", -1, &statement, NULL) != SQLITE_OK)
        return failed(file, db, report);
    if (sqlite3_step(statement) != SQLITE_ROW)
        outcome = failed(file, db, report);
    else if (strcmp((const char *) sqlite3_column_text(statement, 0), "ok") != 0)
        outcome = damaged(file, (const char *) sqlite3_column_text(statement, 0), report);
    sqlite3_finalize(statement);
    return outcome;
}

static enum outcome
read_backups(const char *file, sqlite3 *db,
    void (*each)(void *context, const struct catalog_backup *), void *context,
    struct report *report)
{
    sqlite3_stmt *statement;
    int step;

    if (sqlite3_prepare_v2(db, "SELECT id, name, place_id, retired FROM backup ORDER BY id", -1,
            &statement, NULL) != SQLITE_OK)
        return failed(file, db, report);
    while ((step = sqlite3_step(statement)) == SQLITE_ROW) {
        struct catalog_backup backup = {
            .id = (uint32_t) sqlite3_column_int64(statement, 0),
            .retired = sqlite3_column_int(statement, 3) != 0,
        };

        snprintf(backup.name, sizeof backup.name, "%s", sqlite3_column_text(statement, 1));
        snprintf(backup.place_id, sizeof backup.place_id, "%s", sqlite3_column_text(statement, 2));
        each(context, &backup);
    }
    sqlite3_finalize(statement);
    return step == SQLITE_DONE ? DONE : failed(file, db, report);
}

enum outcome
catalog_check(const char *directory, bool *exists,
    void (*each)(void *context, const struct catalog_backup *), void *context,
    struct report *report)
{
    char *file = memory_print("%s/catalog.db", directory);
    sqlite3 *db = NULL;
    enum outcome outcome = catalog_check_format(directory, report);

    *exists = size_of(file) > 0;
    if (*exists && outcome == DONE) {
        outcome = catalog_open_unchanged(file, &db) == SQLITE_OK ? DONE : failed(file, db, report);
        if (outcome == DONE)
            outcome = check_pages(file, db, report);
        if (outcome == DONE)
            outcome = read_backups(file, db, each, context, report);
        sqlite3_close(db);
    }
    free(file);
    return outcome;
}

/*
 * catalog - one SQLite file behind a narrow interface.
 *
 * The file is in WAL mode, so a commit is one append and one fsync of the catalog's own write-ahead
 * file. Pages move into the database when that file reaches a few megabytes. The file is opened
 * exclusively: one connection serves all threads (files.c), and needs no shared-memory file.
 *
 * A full disk must not fail a commit. So the write-ahead file keeps its blocks, also after a close,
 * and has space for a transaction that changes every page. If the database itself cannot grow, the
 * pages stay in the write-ahead file.
 *
 * One transaction is always open. Only a checkpoint or a change of the backups commits it. So if
 * SQLite rolls the transaction back after a failure, the handle is broken for good: the earlier
 * changes are lost, and a later commit would record a false checkpoint. Every further call then
 * fails with the first report. Reopening returns to the last checkpoint, and the journal redoes the
 * rest.
 *
 * A file of an earlier format is migrated when it is opened, and one of a later format is refused
 * (formats.h).
 */

#include "actors/catalog/catalog_internal.h"

#include "base/clock.h"
#include "base/disk.h"
#include "base/health/remedy.h"
#include "base/log.h"
#include "base/memory.h"
#include "base/names/path.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

enum {
    FILE_MODE = 0600,
    RESERVE_BYTES = 8 << 20, /* in the write-ahead file, in addition to the size of the database */
    RESERVE_STEP_BYTES = 1 << 20,
    LOG_HEADER_BYTES = 32,
    UNUSED_PARTS = 4,       /* we copy the database only to free one of so many parts */
    SPARE_BYTES = 16 << 20, /* of the disk must remain for other writers meanwhile */
};

#define IN_MEMORY ":memory:"
#define CHECKPOINT "checkpoint" /* name of the number: the catalog is complete up to this seq */

static const char settings[] = "PRAGMA locking_mode = EXCLUSIVE;"
                               "PRAGMA journal_mode = WAL;"
                               "PRAGMA synchronous = FULL;"
                               "PRAGMA cache_size = -4096;" /* KiB */
                               "PRAGMA temp_store = MEMORY;"
                               "PRAGMA cell_size_check = ON;"
                               "PRAGMA secure_delete = ON;"
                               "PRAGMA trusted_schema = OFF;";

/* ---- failures ----------------------------------------------------------------- */

static enum outcome
damaged(const struct catalog *self, struct report *report)
{
    return report_set(report, REFUSED, CAUSE_DAMAGED,
        "%s is damaged (%s). " ADVICE "Rebuild it from the backups: " CMD "knarr recover" CMD_END
        ". Without a backup, give the file another name, and start again",
        self->file, sqlite3_errmsg(self->db));
}

static enum outcome
describe(const struct catalog *self, int error, struct report *report)
{
    switch (error & 0xff) {
    case SQLITE_CORRUPT:
    case SQLITE_NOTADB: return damaged(self, report);
    case SQLITE_FULL:
        return report_set(report, RETRY, CAUSE_NO_SPACE, "%s: no space left", self->file);
    case SQLITE_BUSY:
    case SQLITE_LOCKED:
        return report_set(report, RETRY, CAUSE_BUSY, "%s is in use by another process", self->file);
    case SQLITE_READONLY:
    case SQLITE_PERM:
    case SQLITE_AUTH:
        return report_set(report, REFUSED, CAUSE_PERMISSION_DENIED, "%s cannot be written: %s",
            self->file, sqlite3_errmsg(self->db));
    default:
        return report_set(report, RETRY, CAUSE_IO, "%s: %s (%d)", self->file,
            sqlite3_errmsg(self->db), error);
    }
}

static void
mark_broken(struct catalog *self, enum outcome outcome, const struct report *report)
{
    if (self->is_broken)
        return;
    catalog_lock(self);
    self->is_broken = true;
    self->broken_outcome = outcome;
    self->broken_report = *report;
    catalog_unlock(self);
}

static enum outcome
failed(struct catalog *self, int error, struct report *report)
{
    enum outcome outcome = describe(self, error, report);

    if (sqlite3_get_autocommit(self->db)) /* SQLite has ended the transaction */
        mark_broken(self, outcome, report);
    return outcome;
}

/* ---- statements --------------------------------------------------------------- */

sqlite3_stmt *
catalog_begin(struct catalog *self, enum statement statement)
{
    sqlite3_stmt *prepared = self->statements[statement];

    catalog_lock(self);
    assert(!sqlite3_stmt_busy(prepared)); /* `each` must not run the same query again */
    return prepared;
}

bool
catalog_step(sqlite3_stmt *statement)
{
    return sqlite3_step(statement) == SQLITE_ROW;
}

enum outcome
catalog_end(struct catalog *self, sqlite3_stmt *statement, struct report *report)
{
    int error = sqlite3_reset(statement); /* repeats the failure of the last step */
    enum outcome outcome = error == SQLITE_OK ? DONE : failed(self, error, report);

    sqlite3_clear_bindings(statement);
    catalog_unlock(self);
    if (self->is_broken) {
        *report = self->broken_report;
        return self->broken_outcome;
    }
    return outcome;
}

enum outcome
catalog_run(struct catalog *self, sqlite3_stmt *statement, struct report *report)
{
    while (!self->is_broken && catalog_step(statement))
        ;
    return catalog_end(self, statement, report);
}

bool
catalog_end_or_break(struct catalog *self, sqlite3_stmt *statement)
{
    struct report report;
    enum outcome outcome = catalog_end(self, statement, &report);

    if (outcome != DONE)
        mark_broken(self, outcome, &report);
    return outcome == DONE;
}

bool
catalog_run_or_break(struct catalog *self, sqlite3_stmt *statement)
{
    while (!self->is_broken && catalog_step(statement))
        ;
    return catalog_end_or_break(self, statement);
}

void
catalog_bind_number(sqlite3_stmt *statement, int index, uint64_t number)
{
    sqlite3_bind_int64(statement, index, (sqlite3_int64) number);
}

void
catalog_bind_text(sqlite3_stmt *statement, int index, const char *text)
{
    sqlite3_bind_text(statement, index, text, -1, SQLITE_STATIC);
}

void
catalog_bind_path(sqlite3_stmt *statement, int index, const char *path)
{
    sqlite3_bind_blob(statement, index, path, (int) strlen(path), SQLITE_STATIC);
}

uint64_t
catalog_column_number(sqlite3_stmt *statement, int index)
{
    return (uint64_t) sqlite3_column_int64(statement, index);
}

struct view
catalog_column_bytes(sqlite3_stmt *statement, int index)
{
    const char *bytes = sqlite3_column_blob(statement, index);

    return (struct view){ bytes, bytes ? (size_t) sqlite3_column_bytes(statement, index) : 0 };
}

const char *
catalog_column_path(sqlite3_stmt *statement, int index, char *into)
{
    const void *bytes = sqlite3_column_blob(statement, index);
    int length = sqlite3_column_bytes(statement, index);
    size_t copied = length < PATH_BYTES_MAX ? (size_t) length : PATH_BYTES_MAX;

    if (bytes)
        memcpy(into, bytes, copied);
    into[bytes ? copied : 0] = '\0';
    return into;
}

/*
 * Bind the bounds of a tree. Below "/a" are the paths between "/a/" and "/a0", because '0' follows
 * '/'.
 */
void
catalog_bind_below(sqlite3_stmt *statement, int index, struct catalog_range *range,
    const char *path, const char *after)
{
    size_t length = strcmp(path, "/") == 0 ? 0 : strlen(path);

    assert(length <= PATH_BYTES_MAX && strlen(after) < sizeof range->least);
    memcpy(range->least, path, length);
    memcpy(range->most, path, length);
    strcpy(range->least + length, "/");
    strcpy(range->most + length, "0");
    if (strcmp(after, range->least) > 0)
        strcpy(range->least, after);
    catalog_bind_path(statement, index, range->least);
    catalog_bind_path(statement, index + 1, range->most);
}

/* ---- space on the disk ---------------------------------------------------------- */

/* Return SQLite's handle of the database or of its write-ahead file; NULL if not open. */
static sqlite3_file *
file_of(struct catalog *self, int which)
{
    sqlite3_file *file = NULL;

    catalog_lock(self);
    sqlite3_file_control(self->db, "main", which, &file);
    catalog_unlock(self);
    return file && file->pMethods ? file : NULL;
}

uint64_t
catalog_size_bytes(struct catalog *self)
{
    sqlite3_file *database = file_of(self, SQLITE_FCNTL_FILE_POINTER);
    sqlite3_int64 bytes;

    return database->pMethods->xFileSize(database, &bytes) == SQLITE_OK ? (uint64_t) bytes : 0;
}

/* Enlarge the write-ahead file for the next transaction. A failure leaves the size unchanged. */
static void
reserve_space(struct catalog *self)
{
    sqlite3_file *log = file_of(self, SQLITE_FCNTL_JOURNAL_POINTER);
    sqlite3_int64 bytes;

    if (!log || self->is_cache)
        return;
    bytes = (sqlite3_int64) catalog_size_bytes(self) + RESERVE_BYTES;
    log->pMethods->xFileControl(log, SQLITE_FCNTL_CHUNK_SIZE, &(int){ RESERVE_STEP_BYTES });
    log->pMethods->xFileControl(log, SQLITE_FCNTL_SIZE_HINT, &bytes);
}

/*
 * Move all pages into the database, and clear the header of the write-ahead file. Without its
 * header the write-ahead file counts as empty, so the database stands alone.
 */
static void
empty_log(struct catalog *self)
{
    static const char zeros[LOG_HEADER_BYTES];
    sqlite3_file *log = file_of(self, SQLITE_FCNTL_JOURNAL_POINTER);
    int pages = -1, moved = -1;

    sqlite3_exec(self->db, "ROLLBACK", NULL, NULL, NULL);
    if (log &&
        sqlite3_wal_checkpoint_v2(self->db, "main", SQLITE_CHECKPOINT_FULL, &pages, &moved) ==
            SQLITE_OK &&
        pages > 0 && moved == pages)
        log->pMethods->xWrite(log, zeros, sizeof zeros, 0);
}

/* The temporary copy may be too large for the memory, so it goes to a file without a name. */
enum outcome
catalog_vacuum(struct catalog *self, struct report *report)
{
    const int error = sqlite3_exec(self->db, "PRAGMA temp_store = FILE; VACUUM", NULL, NULL, NULL);
    const enum outcome outcome = error == SQLITE_OK ? DONE : describe(self, error, report);

    sqlite3_exec(self->db, "PRAGMA temp_store = MEMORY", NULL, NULL, NULL);
    return outcome;
}

/* Return the number that a PRAGMA tells, or 0. */
static uint64_t
ask_number(struct catalog *self, const char *pragma)
{
    sqlite3_stmt *statement = NULL;
    uint64_t number = 0;

    if (sqlite3_prepare_v2(self->db, pragma, -1, &statement, NULL) == SQLITE_OK &&
        catalog_step(statement))
        number = catalog_column_number(statement, 0);
    sqlite3_finalize(statement);
    return number;
}

/* Return the free space of the database's disk; 0 if it is unknown. */
static uint64_t
free_bytes(const struct catalog *self)
{
    char *directory = view_dup(path_parent(view_of(self->file)));
    const int fd = disk->openat(AT_FDCWD, directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC, 0);
    struct statvfs found;
    const bool is_known = fd >= 0 && disk->space(fd, &found) == 0;

    if (fd >= 0)
        disk->close(fd);
    free(directory);
    return is_known ? (uint64_t) found.f_bavail * found.f_frsize : 0;
}

/*
 * A VACUUM needs space for the used pages twice: in its temporary file, which may be on the same disk,
 * and in the write-ahead file. Just trying it could fill the disk that the journal writes to.
 */
bool
catalog_should_shrink(struct catalog *self)
{
    const uint64_t pages = ask_number(self, "PRAGMA page_count");
    const uint64_t unused = ask_number(self, "PRAGMA freelist_count");
    const uint64_t used_bytes = (pages - unused) * ask_number(self, "PRAGMA page_size");
    const bool has_file = strchr(self->file, '/');

    return has_file && unused > pages / UNUSED_PARTS &&
        free_bytes(self) >= 2 * used_bytes + SPARE_BYTES;
}

/* The new database passes through the write-ahead file, which would keep that size. */
void
catalog_shrink(struct catalog *self)
{
    struct report report;

    catalog_lock(self);
    if (catalog_run_or_break(self, catalog_begin(self, COMMIT))) {
        if (catalog_vacuum(self, &report) != DONE)
            LOG(WARN, "index_not_shrunk", "reason=%s", log_quote(report.text));
        sqlite3_wal_checkpoint_v2(self->db, "main", SQLITE_CHECKPOINT_TRUNCATE, NULL, NULL);
        catalog_run_or_break(self, catalog_begin(self, BEGIN));
    }
    catalog_unlock(self);
}

/* ---- opening -------------------------------------------------------------------- */

static enum outcome
execute(struct catalog *self, const char *sql, struct report *report)
{
    int error = sqlite3_exec(self->db, sql, NULL, NULL, NULL);

    return error == SQLITE_OK ? DONE : describe(self, error, report);
}

static const struct formats *
formats_of(const struct catalog *self)
{
    return self->is_index ? &index_formats : &catalog_formats;
}

/* Read the file's format, and refuse one that we do not know. */
static enum outcome
identify(struct catalog *self, struct database_header *header, struct report *report)
{
    const int error = formats_read_header(self->db, header);

    return error == SQLITE_OK ? formats_check(formats_of(self), header, self->file, report)
                              : describe(self, error, report);
}

/* Bring the file to our format. An empty file becomes a catalog. */
static enum outcome
migrate(struct catalog *self, struct report *report)
{
    const unsigned newest = formats_of(self)->newest;
    const uint64_t began_ms = clock_ms();
    struct database_header header;
    enum outcome outcome = identify(self, &header, report);
    int error;

    if (outcome != DONE || header.format == newest)
        return outcome;
    error = formats_begin_migration(formats_of(self), self->db, header.format);
    outcome = error == SQLITE_OK ? execute(self, "COMMIT", report) : describe(self, error, report);
    if (header.format > 0 && outcome == DONE)
        LOG(INFO, "format_migrated", "file=%s from=%u to=%u ms=%" PRIu64, log_quote(self->file),
            header.format, newest, clock_ms() - began_ms);
    if (header.format > 0 && outcome != DONE && report->cause == CAUSE_NO_SPACE)
        report_set(report, outcome, CAUSE_NO_SPACE,
            "%s has no space for its migration to format %u, and is unchanged. Free %" PRIu64
            " MiB on its disk, and start again",
            self->file, newest, (catalog_size_bytes(self) + RESERVE_BYTES + SPARE_BYTES) >> 20);
    return outcome;
}

/* Let a reader see the file in our format. The changed pages stay in memory. */
static enum outcome
migrate_in_memory(struct catalog *self, unsigned format, struct report *report)
{
    int error = catalog_allow_trial(&self->db);

    if (error == SQLITE_OK)
        error = formats_begin_migration(formats_of(self), self->db, format);
    return error == SQLITE_OK ? execute(self, "PRAGMA query_only = ON", report)
                              : describe(self, error, report);
}

static enum outcome
prepare(struct catalog *self, struct report *report)
{
    static const char *const texts[] = {
#define STATEMENT(NAME, sql) [NAME] = sql,
        STATEMENTS(STATEMENT)
#undef STATEMENT
    };

    sqlite3_create_function(self->db, "rekey", 1, SQLITE_UTF8, self, catalog_rekey, NULL, NULL);
    sqlite3_create_function(self->db, "content_key", 1, SQLITE_UTF8, self, catalog_content_key,
        NULL, NULL);
    sqlite3_create_function(self->db, "step", 1, SQLITE_UTF8, self, catalog_step_counter, NULL,
        NULL);
    for (size_t i = 0; i < STATEMENT_COUNT; i++) {
        const bool is_used =
            i <= NUMBER_ALL || self->is_index == (i >= ITEM_PUT && i <= ITEM_CLEAR);
        const int error = sqlite3_prepare_v3(self->db, is_used ? texts[i] : "", -1,
            SQLITE_PREPARE_PERSISTENT, &self->statements[i], NULL);

        if (error != SQLITE_OK)
            return describe(self, error, report);
    }
    return DONE;
}

static int
copy_path(sqlite3_vfs *vfs, const char *path, int capacity, char *into)
{
    (void) vfs;
    return snprintf(into, (size_t) capacity, "%s", path) < capacity ? SQLITE_OK : SQLITE_CANTOPEN;
}

void
catalog_use_paths_as_given(void)
{
    static sqlite3_vfs vfs;

    vfs = *sqlite3_vfs_find(NULL);
    vfs.zName = "paths-as-given";
    vfs.xFullPathname = copy_path;
    sqlite3_vfs_register(&vfs, true);
}

/* Create the file for its owner only. SQLite's companion files inherit this mode. */
static enum outcome
make_file(const struct catalog *self, struct report *report)
{
    int fd = disk->openat(AT_FDCWD, self->file, O_RDWR | O_CREAT | O_CLOEXEC, FILE_MODE);

    if (fd < 0)
        return report_errno_at(report, errno, self->file, "cannot open %s", self->file);
    disk->close(fd);
    return DONE;
}

static enum outcome
load(struct catalog *self, struct report *report)
{
    const enum outcome outcome = catalog_load_sums(self, report);

    catalog_load_positions(self);
    self->may_have_redirected = catalog_has_redirected(self);
    return outcome;
}

static enum outcome
open_all(struct catalog *self, struct report *report)
{
    enum outcome outcome =
        !*self->file || strcmp(self->file, IN_MEMORY) == 0 ? DONE : make_file(self, report);
    int error;

    if (outcome != DONE)
        return outcome;
    error = sqlite3_open_v2(self->file, &self->db,
        SQLITE_OPEN_READWRITE | SQLITE_OPEN_NOMUTEX | SQLITE_OPEN_EXRESCODE, NULL);
    outcome = error == SQLITE_OK ? execute(self, settings, report) : describe(self, error, report);
    if (outcome == DONE && self->is_cache)
        outcome = execute(self, "PRAGMA synchronous = NORMAL;", report);
    if (outcome == DONE)
        sqlite3_file_control(self->db, "main", SQLITE_FCNTL_PERSIST_WAL, &(int){ 1 });
    if (outcome == DONE)
        outcome = migrate(self, report);
    if (outcome == DONE)
        outcome = prepare(self, report);
    if (outcome == DONE)
        outcome = catalog_run(self, catalog_begin(self, BEGIN), report);
    if (outcome == DONE && !self->is_index)
        outcome = load(self, report);
    if (outcome == DONE)
        self->checkpoint_seq = catalog_number(self, CHECKPOINT);
    if (outcome == DONE && self->is_broken) {
        *report = self->broken_report;
        outcome = self->broken_outcome;
    }
    return outcome;
}

static struct catalog *
catalog_new(const char *directory, bool is_index)
{
    struct catalog *self = memory_new(sizeof *self);

    self->file = directory ? memory_print("%s%s", directory, *directory ? "/catalog.db" : "")
                           : memory_print(IN_MEMORY);
    self->is_index = self->is_cache = is_index;
    mutex_init(&self->sharing.lock);
    mutex_init(&self->sharing.turnstile);
    self->sharing.changed = condition_new();
    return self;
}

static enum outcome
open_new(struct catalog **catalog, struct catalog *self, struct report *report)
{
    const enum outcome outcome = open_all(self, report);

    if (outcome != DONE)
        catalog_close(&self);
    *catalog = self;
    return outcome;
}

enum outcome
catalog_open(struct catalog **catalog, const char *directory, struct report *report)
{
    return open_new(catalog, catalog_new(directory, false), report);
}

enum outcome
catalog_open_read_only(struct catalog **catalog, const char *directory, struct report *report)
{
    struct catalog *self = catalog_new(directory, false);
    struct database_header header = { .format = 0 };
    const int error = catalog_open_unchanged(self->file, &self->db);
    enum outcome outcome =
        error == SQLITE_OK ? identify(self, &header, report) : describe(self, error, report);

    self->is_read_only = self->may_have_redirected = true;
    if (outcome == DONE && header.format > 0 && header.format < catalog_formats.newest)
        outcome = migrate_in_memory(self, header.format, report);
    if (outcome == DONE && header.format > 0)
        outcome = prepare(self, report);
    if (outcome == DONE && header.format > 0)
        self->checkpoint_seq = catalog_number(self, CHECKPOINT);
    else
        catalog_close(&self);
    *catalog = self;
    return outcome;
}

enum outcome
catalog_open_index(struct catalog **catalog, const char *directory, struct report *report)
{
    return open_new(catalog, catalog_new(directory, true), report);
}

enum outcome
catalog_open_cache(struct catalog **catalog, const char *directory, struct report *report)
{
    struct catalog *self = catalog_new(directory, false);

    self->is_cache = true;
    return open_new(catalog, self, report);
}

bool
catalog_is_broken(const struct catalog *self, struct report *report)
{
    if (self->is_broken)
        *report = self->broken_report;
    return self->is_broken;
}

void
catalog_close(struct catalog **catalog)
{
    struct catalog *self = *catalog;

    if (!self)
        return;
    for (size_t i = 0; i < STATEMENT_COUNT; i++)
        sqlite3_finalize(self->statements[i]);
    if (self->db && !self->is_index && !self->is_read_only)
        empty_log(self);
    sqlite3_close(self->db);
    catalog_free_sums(self);
    condition_free(&self->sharing.changed);
    secrets_free(&self->secrets);
    free(self->holders);
    free(self->file);
    free(self);
    *catalog = NULL;
}

/* ---- checkpoints, numbers --------------------------------------------------------- */

enum outcome
catalog_commit(struct catalog *self, struct report *report)
{
    enum outcome outcome;

    catalog_save_positions(self);
    catalog_exclude_readers(self); /* a lock would stop the router for the whole sync */
    outcome = catalog_run(self, catalog_begin(self, COMMIT), report);
    if (outcome == DONE) {
        reserve_space(self);
        outcome = catalog_run(self, catalog_begin(self, BEGIN), report);
    }
    catalog_admit_readers(self);
    return outcome;
}

uint64_t
catalog_checkpoint_seq(const struct catalog *self)
{
    return self->checkpoint_seq;
}

enum outcome
catalog_checkpoint(struct catalog *self, uint64_t seq, struct report *report)
{
    enum outcome outcome = catalog_set_number(self, CHECKPOINT, seq, report);

    if (outcome == DONE)
        outcome = catalog_commit(self, report);
    if (outcome == DONE)
        self->checkpoint_seq = seq;
    return outcome;
}

uint64_t
catalog_number(struct catalog *self, const char *name)
{
    sqlite3_stmt *statement = catalog_begin(self, NUMBER_GET);
    uint64_t number;

    catalog_bind_text(statement, 1, name);
    number = catalog_step(statement) ? catalog_column_number(statement, 0) : 0;
    catalog_end_or_break(self, statement);
    return number;
}

enum outcome
catalog_set_number(struct catalog *self, const char *name, uint64_t number, struct report *report)
{
    sqlite3_stmt *statement = catalog_begin(self, NUMBER_PUT);

    catalog_bind_text(statement, 1, name);
    catalog_bind_number(statement, 2, number);
    return catalog_run(self, statement, report);
}

void
catalog_note_number(struct catalog *self, const char *name, uint64_t number)
{
    struct report report;
    const enum outcome outcome = catalog_set_number(self, name, number, &report);

    if (outcome != DONE)
        mark_broken(self, outcome, &report);
}

char *
catalog_text(struct catalog *self, const char *name)
{
    sqlite3_stmt *statement = catalog_begin(self, BYTES_GET);
    char *text;

    catalog_bind_text(statement, 1, name);
    text = view_dup(catalog_step(statement) ? catalog_column_bytes(statement, 0) : view_of(""));
    catalog_end_or_break(self, statement);
    return text;
}

struct bytes
catalog_bytes(struct catalog *self, const char *name)
{
    sqlite3_stmt *statement = catalog_begin(self, BYTES_GET);
    struct bytes bytes = {};

    catalog_bind_text(statement, 1, name);
    if (catalog_step(statement))
        bytes_add(&bytes, catalog_column_bytes(statement, 0));
    catalog_end_or_break(self, statement);
    return bytes;
}

void
catalog_note_bytes(struct catalog *self, const char *name, struct view bytes)
{
    sqlite3_stmt *statement = catalog_begin(self, BYTES_PUT);

    catalog_bind_text(statement, 1, name);
    sqlite3_bind_blob(statement, 2, bytes.at, (int) bytes.length, SQLITE_STATIC);
    catalog_run_or_break(self, statement);
}

void
catalog_forget_numbers(struct catalog *self, const char *beginning)
{
    sqlite3_stmt *statement = catalog_begin(self, NUMBER_FORGET);

    catalog_bind_text(statement, 1, beginning);
    catalog_run_or_break(self, statement);
}

bool
catalog_has_numbers(struct catalog *self, const char *beginning)
{
    sqlite3_stmt *statement = catalog_begin(self, NUMBER_ALL);
    bool has_number;

    catalog_bind_text(statement, 1, beginning);
    has_number = catalog_step(statement);
    catalog_end_or_break(self, statement);
    return has_number;
}

void
catalog_numbers(struct catalog *self, const char *beginning,
    void (*each)(void *context, const char *rest), void *context)
{
    sqlite3_stmt *statement = catalog_begin(self, NUMBER_ALL);

    catalog_bind_text(statement, 1, beginning);
    while (catalog_step(statement))
        each(context, (const char *) sqlite3_column_text(statement, 0) + strlen(beginning));
    catalog_end_or_break(self, statement);
}

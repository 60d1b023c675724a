/* catalog_redirected - the table `redirected`. */

#include "actors/catalog/catalog_internal.h"

#include "base/names/path.h"

#include <string.h>

static void
bind_view(sqlite3_stmt *statement, int index, struct view bytes)
{
    sqlite3_bind_blob(statement, index, bytes.length ? bytes.at : "", (int) bytes.length,
        SQLITE_STATIC);
}

static void
get_redirected(sqlite3_stmt *statement, struct catalog_redirected *redirected, char *path)
{
    redirected->path = catalog_column_path(statement, 0, path);
    redirected->content_id = catalog_column_number(statement, 1);
    redirected->holders = catalog_column_bytes(statement, 2);
    redirected->size = catalog_column_number(statement, 3);
    redirected->mtime_ns = catalog_column_number(statement, 4);
    redirected->mode = (uint32_t) catalog_column_number(statement, 5);
    redirected->is_released = catalog_column_number(statement, 6);
    redirected->is_open = catalog_column_number(statement, 7);
    redirected->is_moved = catalog_column_number(statement, 8);
}

/* Fetch one row. The catalog keeps a copy of the holders; the path is written to `path`. */
static bool
take_one(struct catalog *self, sqlite3_stmt *statement, struct catalog_redirected *redirected,
    char *path)
{
    bool found = catalog_step(statement);

    if (found) {
        get_redirected(statement, redirected, path);
        free(self->holders);
        self->holders = memory_copy(redirected->holders.at, redirected->holders.length);
        redirected->holders.at = self->holders;
    }
    return catalog_end_or_break(self, statement) && found;
}

bool
catalog_is_holder(struct view holders, uint32_t id)
{
    for (size_t i = 0; i + 4 <= holders.length; i += 4) {
        const uint8_t *at = (const uint8_t *) holders.at + i;

        if ((at[0] | (uint32_t) at[1] << 8 | (uint32_t) at[2] << 16 | (uint32_t) at[3] << 24) == id)
            return true;
    }
    return false;
}

bool
catalog_redirected_get(struct catalog *self, const char *path,
    struct catalog_redirected *redirected)
{
    char stored[PATH_BYTES_MAX + 1];
    sqlite3_stmt *statement;
    bool found;

    redirected->path = path;
    if (!self->may_have_redirected)
        return false;
    statement = catalog_begin(self, REDIRECTED_GET);
    catalog_bind_path(statement, 1, path);
    found = take_one(self, statement, redirected, stored);
    redirected->path = path;
    return found;
}

/* Find a file by its content id. The path of the result is NULL. */
bool
catalog_redirected_find(struct catalog *self, uint64_t content_id,
    struct catalog_redirected *redirected)
{
    sqlite3_stmt *statement = catalog_begin(self, REDIRECTED_FIND);
    char stored[PATH_BYTES_MAX + 1];
    bool found;

    catalog_bind_number(statement, 1, content_id);
    found = take_one(self, statement, redirected, stored);
    redirected->path = NULL;
    return found;
}

size_t
catalog_redirected_files(struct catalog *self, enum redirected_scope scope, uint64_t after,
    size_t limit, void (*each)(void *context, const struct catalog_redirected *), void *context)
{
    sqlite3_stmt *statement =
        catalog_begin(self, scope == OPEN_REDIRECTED ? REDIRECTED_OPEN : REDIRECTED_ALL);
    char stored[PATH_BYTES_MAX + 1];
    struct catalog_redirected redirected;
    size_t count = 0;

    catalog_bind_number(statement, 1, after);
    catalog_bind_number(statement, 2, limit);
    for (; catalog_step(statement); count++) {
        get_redirected(statement, &redirected, stored);
        each(context, &redirected);
    }
    catalog_end_or_break(self, statement);
    return count;
}

static void
ignore_file(void *context, const struct catalog_redirected *redirected)
{
    (void) context;
    (void) redirected;
}

bool
catalog_has_redirected(struct catalog *self)
{
    return catalog_redirected_files(self, ALL_REDIRECTED, 0, 1, ignore_file, NULL) > 0;
}

void
catalog_redirected_in(struct catalog *self, const char *directory,
    void (*each)(void *context, const struct catalog_redirected *), void *context)
{
    sqlite3_stmt *statement = catalog_begin(self, REDIRECTED_IN);
    char stored[PATH_BYTES_MAX + 1];
    struct catalog_range range;
    struct catalog_redirected redirected;

    catalog_bind_below(statement, 1, &range, directory, "");
    catalog_bind_number(statement, 3, directory[1] ? strlen(directory) + 2 : 2);
    while (catalog_step(statement)) {
        get_redirected(statement, &redirected, stored);
        each(context, &redirected);
    }
    catalog_end_or_break(self, statement);
}

/* ---- changes ---------------------------------------------------------------------- */

/*
 * Store the row. redirected->holders may point into the result of the last get, so do not call a
 * get here.
 */
enum outcome
catalog_redirected_put(struct catalog *self, const struct catalog_redirected *redirected,
    struct report *report)
{
    sqlite3_stmt *statement = catalog_begin(self, REDIRECTED_PUT);

    self->may_have_redirected = true;
    catalog_bind_path(statement, 1, redirected->path);
    catalog_bind_number(statement, 2, redirected->content_id);
    bind_view(statement, 3, redirected->holders);
    catalog_bind_number(statement, 4, redirected->size);
    catalog_bind_number(statement, 5, redirected->mtime_ns);
    catalog_bind_number(statement, 6, redirected->mode);
    catalog_bind_number(statement, 7, redirected->is_released);
    catalog_bind_number(statement, 8, redirected->is_open);
    catalog_bind_number(statement, 9, redirected->is_moved);
    catalog_run_or_break(self, statement); /* no checkpoint may go on without this row */
    return catalog_is_broken(self, report) ? self->broken_outcome : DONE;
}

static void
forget_below(struct catalog *self, const char *path)
{
    struct catalog_range range;
    sqlite3_stmt *statement = catalog_begin(self, REDIRECTED_FORGET_BELOW);

    catalog_bind_below(statement, 1, &range, path, "");
    catalog_run_or_break(self, statement);
}

void
catalog_redirected_forget(struct catalog *self, const char *path)
{
    sqlite3_stmt *statement = catalog_begin(self, REDIRECTED_FORGET);

    catalog_bind_path(statement, 1, path);
    if (catalog_run_or_break(self, statement))
        forget_below(self, path);
}

void
catalog_redirected_move(struct catalog *self, const char *path, const char *to)
{
    struct catalog_range range;
    sqlite3_stmt *statement = catalog_begin(self, REDIRECTED_MOVE);

    catalog_bind_path(statement, 1, path);
    catalog_bind_path(statement, 2, to);
    if (!catalog_run_or_break(self, statement))
        return;
    statement = catalog_begin(self, REDIRECTED_MOVE_BELOW);
    catalog_bind_below(statement, 1, &range, path, "");
    catalog_bind_path(statement, 3, to);
    catalog_bind_number(statement, 4, strlen(path) + 1); /* 1-based position of the slash */
    catalog_run_or_break(self, statement);
}

/*
 * The table of held files. A backup has these files and the primary does not, but no recorded
 * change removed them. Held files are neither served nor removed.
 */

#include "actors/catalog/catalog_internal.h"

#include "base/names/path.h"

#include <string.h>

static struct held_sum *
sum_of(struct catalog *self, uint32_t backup)
{
    struct held_sum *sum;

    HASH_FIND(hh, self->sums, &backup, sizeof backup, sum);
    if (sum)
        return sum;
    sum = memory_new(sizeof *sum);
    sum->backup = backup;
    HASH_ADD(hh, self->sums, backup, sizeof sum->backup, sum);
    return sum;
}

void
catalog_free_sums(struct catalog *self)
{
    struct held_sum *sum, *next;

    HASH_ITER(hh, self->sums, sum, next)
    {
        HASH_DEL(self->sums, sum);
        free(sum);
    }
}

static void
add_sum(struct catalog *self, uint32_t backup, bool is_missing, int64_t rows)
{
    struct held_sum *sum = sum_of(self, backup);
    uint64_t *count = is_missing ? &sum->missing : &sum->held;

    *count = (uint64_t) ((int64_t) *count + rows);
}

enum outcome
catalog_load_held(struct catalog *self, struct report *report)
{
    sqlite3_stmt *statement = catalog_begin(self, HELD_SUMS);

    while (catalog_step(statement))
        add_sum(self, (uint32_t) catalog_column_number(statement, 0),
            catalog_column_number(statement, 1), (int64_t) catalog_column_number(statement, 2));
    return catalog_end(self, statement, report);
}

void
catalog_held_count(struct catalog *self, uint32_t backup, uint64_t *held, uint64_t *missing)
{
    const struct held_sum *sum = sum_of(self, backup);

    *held = sum->held;
    *missing = sum->missing;
}

static bool
has_none(struct catalog *self, uint32_t backup)
{
    const struct held_sum *sum = sum_of(self, backup);

    return sum->held + sum->missing == 0;
}

void
catalog_held_put(struct catalog *self, const struct catalog_held *held)
{
    sqlite3_stmt *statement;

    catalog_held_delete(self, held->backup, held->path);
    statement = catalog_begin(self, HELD_PUT);
    catalog_bind_number(statement, 1, held->backup);
    catalog_bind_path(statement, 2, held->path);
    catalog_bind_number(statement, 3, held->size);
    catalog_bind_number(statement, 4, held->is_missing);
    if (catalog_run_untold(self, statement))
        add_sum(self, held->backup, held->is_missing, 1);
}

static void
delete_all_of(struct catalog *self, uint32_t backup, sqlite3_stmt *statement)
{
    while (!self->is_broken && catalog_step(statement))
        add_sum(self, backup, catalog_column_number(statement, 0), -1);
    catalog_end_untold(self, statement);
}

void
catalog_held_delete(struct catalog *self, uint32_t backup, const char *path)
{
    sqlite3_stmt *statement;

    if (has_none(self, backup))
        return;
    statement = catalog_begin(self, HELD_DELETE);
    catalog_bind_number(statement, 1, backup);
    catalog_bind_path(statement, 2, path);
    delete_all_of(self, backup, statement);
}

void
catalog_held_delete_below(struct catalog *self, uint32_t backup, const char *path)
{
    struct catalog_range range;
    sqlite3_stmt *statement;

    if (has_none(self, backup))
        return;
    statement = catalog_begin(self, HELD_DELETE_BELOW);
    catalog_bind_number(statement, 1, backup);
    catalog_bind_below(statement, 2, &range, path, "");
    delete_all_of(self, backup, statement);
}

static size_t
visit_files(struct catalog *self, sqlite3_stmt *statement, uint32_t backup,
    void (*each)(void *context, const struct catalog_held *), void *context)
{
    char stored[PATH_BYTES_MAX + 1];
    size_t count;

    for (count = 0; catalog_step(statement); count++) {
        const struct catalog_held held = {
            .backup = backup,
            .path = catalog_column_path(statement, 0, stored),
            .size = catalog_column_number(statement, 1),
            .is_missing = catalog_column_number(statement, 2),
        };

        each(context, &held);
    }
    catalog_end_untold(self, statement);
    return count;
}

size_t
catalog_held_below(struct catalog *self, uint32_t backup, const char *path, const char *after,
    size_t limit, void (*each)(void *context, const struct catalog_held *), void *context)
{
    struct catalog_range range;
    sqlite3_stmt *statement;

    if (has_none(self, backup))
        return 0;
    statement = catalog_begin(self, HELD_BELOW);
    catalog_bind_number(statement, 1, backup);
    catalog_bind_below(statement, 2, &range, path, after);
    catalog_bind_number(statement, 4, limit);
    return visit_files(self, statement, backup, each, context);
}

bool
catalog_is_held(struct catalog *self, uint32_t backup, const char *path)
{
    sqlite3_stmt *statement;
    bool found;

    if (has_none(self, backup))
        return false;
    statement = catalog_begin(self, HELD_GET);
    catalog_bind_number(statement, 1, backup);
    catalog_bind_path(statement, 2, path);
    found = catalog_step(statement);
    return catalog_end_untold(self, statement) && found;
}

/* ---- files that a repair has set aside ---------------------------------------------------- */

static sqlite3_stmt *
begin_aside(struct catalog *self, enum statement which, uint32_t place, const char *path)
{
    sqlite3_stmt *statement = catalog_begin(self, which);

    catalog_bind_number(statement, 1, place);
    if (path)
        catalog_bind_path(statement, 2, path);
    return statement;
}

void
catalog_aside_put(struct catalog *self, uint32_t place, const char *path, uint64_t size)
{
    sqlite3_stmt *statement = begin_aside(self, ASIDE_PUT, place, path);

    catalog_bind_number(statement, 3, size);
    catalog_run_untold(self, statement);
}

void
catalog_aside_delete(struct catalog *self, uint32_t place, const char *path)
{
    catalog_run_untold(self, begin_aside(self, ASIDE_DELETE, place, path));
}

uint64_t
catalog_aside_count(struct catalog *self, uint32_t place)
{
    sqlite3_stmt *statement = begin_aside(self, ASIDE_COUNT, place, NULL);
    const uint64_t count = catalog_step(statement) ? catalog_column_number(statement, 0) : 0;

    catalog_end_untold(self, statement);
    return count;
}

size_t
catalog_asides(struct catalog *self, uint32_t place, const char *after, size_t limit,
    void (*each)(void *context, const struct catalog_held *), void *context)
{
    sqlite3_stmt *statement = begin_aside(self, ASIDE_RANGE, place, after);

    catalog_bind_number(statement, 3, limit);
    return visit_files(self, statement, place, each, context);
}

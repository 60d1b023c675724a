/* The table `pending`: the pending paths of each backup, and their totals. */

#include "actors/catalog/catalog_internal.h"

#include "base/memory.h"
#include "base/names/path.h"

#include <stdio.h>
#include <string.h>

/* ---- sums ----------------------------------------------------------------------- */

struct pending_sum *
catalog_sum_of(struct catalog *self, uint32_t backup)
{
    struct pending_sum *sum;

    HASH_FIND(hh, self->sums, &backup, sizeof backup, sum);
    if (sum)
        return sum;
    sum = memory_new(sizeof *sum);
    sum->backup = backup;
    HASH_ADD(hh, self->sums, backup, sizeof sum->backup, sum);
    return sum;
}

enum outcome
catalog_load_sums(struct catalog *self, struct report *report)
{
    sqlite3_stmt *statement = catalog_begin(self, PENDING_SUMS);

    while (catalog_step(statement)) {
        struct pending_sum *sum =
            catalog_sum_of(self, (uint32_t) catalog_column_number(statement, 0));

        sum->rows = catalog_column_number(statement, 1);
        sum->bytes = catalog_column_number(statement, 2);
    }
    return catalog_end(self, statement, report);
}

void
catalog_free_sums(struct catalog *self)
{
    struct pending_sum *sum, *next;

    HASH_ITER(hh, self->sums, sum, next)
    {
        HASH_DEL(self->sums, sum);
        free(sum);
    }
}

void
catalog_pending_sum(struct catalog *self, uint32_t backup, uint64_t *rows, uint64_t *bytes)
{
    const struct pending_sum *sum = catalog_sum_of(self, backup);

    *rows = sum->rows;
    *bytes = sum->bytes;
}

/* ---- rows ----------------------------------------------------------------------- */

/* The columns in the order of the table. */
enum { BACKUP, PATH, SEQ, KIND, MODE, SIZE, SINCE, FAILURES, BACKOFF, DEAD, REASON };

/* Flags in the column `kind`. */
enum { REMOVES = 256, COMPARES = 512, KIND_MASK = 255 };

static void
get_pending(sqlite3_stmt *statement, struct catalog_pending *pending_row, char *path)
{
    const unsigned char *reason = sqlite3_column_text(statement, REASON);

    pending_row->backup = (uint32_t) catalog_column_number(statement, BACKUP);
    pending_row->path = catalog_column_path(statement, PATH, path);
    pending_row->seq = catalog_column_number(statement, SEQ);
    pending_row->kind = (unsigned) catalog_column_number(statement, KIND) & KIND_MASK;
    pending_row->removes = catalog_column_number(statement, KIND) & REMOVES;
    pending_row->compares = catalog_column_number(statement, KIND) & COMPARES;
    pending_row->mode = (uint32_t) catalog_column_number(statement, MODE);
    pending_row->size = catalog_column_number(statement, SIZE);
    pending_row->since_ms = catalog_column_number(statement, SINCE);
    pending_row->failures = (unsigned) catalog_column_number(statement, FAILURES);
    pending_row->backoff_until_ms = catalog_column_number(statement, BACKOFF);
    pending_row->is_dead = catalog_column_number(statement, DEAD) != 0;
    pending_row->reason = reason ? (const char *) reason : "";
}

static void
bind_pending(sqlite3_stmt *statement, const struct catalog_pending *pending_row)
{
    catalog_bind_number(statement, 1 + BACKUP, pending_row->backup);
    catalog_bind_path(statement, 1 + PATH, pending_row->path);
    catalog_bind_number(statement, 1 + SEQ, pending_row->seq);
    catalog_bind_number(statement, 1 + KIND,
        pending_row->kind | (pending_row->removes ? REMOVES : 0) |
            (pending_row->compares ? COMPARES : 0));
    catalog_bind_number(statement, 1 + MODE, pending_row->mode);
    catalog_bind_number(statement, 1 + SIZE, pending_row->size);
    catalog_bind_number(statement, 1 + SINCE, pending_row->since_ms);
    catalog_bind_number(statement, 1 + FAILURES, pending_row->failures);
    catalog_bind_number(statement, 1 + BACKOFF, pending_row->backoff_until_ms);
    catalog_bind_number(statement, 1 + DEAD, pending_row->is_dead);
    if (pending_row->reason && *pending_row->reason)
        catalog_bind_text(statement, 1 + REASON, pending_row->reason);
}

enum outcome
catalog_pending_put(struct catalog *self, const struct catalog_pending *pending_row,
    struct report *report)
{
    sqlite3_stmt *statement = catalog_begin(self, PENDING_SIZE);
    struct pending_sum *sum = catalog_sum_of(self, pending_row->backup);
    uint64_t old_size = 0;
    bool was_there;
    enum outcome outcome;

    catalog_bind_number(statement, 1, pending_row->backup);
    catalog_bind_path(statement, 2, pending_row->path);
    was_there = catalog_step(statement);
    if (was_there)
        old_size = catalog_column_number(statement, 0);
    outcome = catalog_end(self, statement, report);
    if (outcome != DONE)
        return outcome;
    statement = catalog_begin(self, PENDING_PUT);
    bind_pending(statement, pending_row);
    outcome = catalog_run(self, statement, report);
    if (outcome != DONE)
        return outcome;
    sum->rows += !was_there;
    sum->bytes += pending_row->size - old_size;
    return DONE;
}

bool
catalog_pending_get(struct catalog *self, uint32_t backup, const char *path,
    struct catalog_pending *pending_row)
{
    char stored[PATH_BYTES_MAX + 1];
    sqlite3_stmt *statement = catalog_begin(self, PENDING_GET);
    bool found;

    catalog_bind_number(statement, 1, backup);
    catalog_bind_path(statement, 2, path);
    found = catalog_step(statement);
    if (found) {
        get_pending(statement, pending_row, stored);
        pending_row->path = path;
        snprintf(self->reason, sizeof self->reason, "%s", pending_row->reason);
        pending_row->reason = self->reason;
    }
    return catalog_end_untold(self, statement) && found;
}

void
catalog_pending_delete(struct catalog *self, uint32_t backup, const char *path)
{
    sqlite3_stmt *statement = catalog_begin(self, PENDING_DELETE);
    struct pending_sum *sum = catalog_sum_of(self, backup);
    uint64_t size = 0;
    bool was_there;

    catalog_bind_number(statement, 1, backup);
    catalog_bind_path(statement, 2, path);
    was_there = catalog_step(statement);
    if (was_there)
        size = catalog_column_number(statement, 0);
    if (!catalog_run_untold(self, statement) || !was_there)
        return;
    sum->rows--;
    sum->bytes -= size;
}

void
catalog_pending_delete_below(struct catalog *self, uint32_t backup, const char *path)
{
    sqlite3_stmt *statement = catalog_begin(self, PENDING_SUM_BELOW);
    struct pending_sum *sum = catalog_sum_of(self, backup);
    struct catalog_range range;
    uint64_t rows = 0, bytes = 0;

    catalog_bind_number(statement, 1, backup);
    catalog_bind_below(statement, 2, &range, path, "");
    if (catalog_step(statement)) {
        rows = catalog_column_number(statement, 0);
        bytes = catalog_column_number(statement, 1);
    }
    if (!catalog_end_untold(self, statement) || rows == 0)
        return;
    statement = catalog_begin(self, PENDING_DELETE_BELOW);
    catalog_bind_number(statement, 1, backup);
    catalog_bind_below(statement, 2, &range, path, "");
    if (!catalog_run_untold(self, statement))
        return;
    sum->rows -= rows;
    sum->bytes -= bytes;
}

void
catalog_pending_delete_all(struct catalog *self, uint32_t backup)
{
    sqlite3_stmt *statement = catalog_begin(self, PENDING_DELETE_ALL);
    struct pending_sum *sum = catalog_sum_of(self, backup);

    catalog_bind_number(statement, 1, backup);
    if (!catalog_run_untold(self, statement) || sum->rows == 0)
        return;
    sum->rows = sum->bytes = 0;
}

/* ---- many rows -------------------------------------------------------------------- */

size_t
catalog_pending_by_seq(struct catalog *self, uint32_t backup, uint64_t after,
    const char *after_path, size_t limit,
    void (*each)(void *context, const struct catalog_pending *), void *context)
{
    char stored[PATH_BYTES_MAX + 1];
    sqlite3_stmt *statement = catalog_begin(self, PENDING_BY_SEQ);
    struct catalog_pending pending_row;
    size_t count;

    catalog_bind_number(statement, 1, backup);
    catalog_bind_number(statement, 2, after);
    catalog_bind_path(statement, 3, after_path);
    for (count = 0; count < limit && catalog_step(statement); count++) {
        get_pending(statement, &pending_row, stored);
        each(context, &pending_row);
    }
    catalog_end_untold(self, statement);
    return count;
}

size_t
catalog_pending_by_path(struct catalog *self, uint32_t backup, const char *path, const char *after,
    size_t limit, void (*each)(void *context, const struct catalog_pending *), void *context)
{
    char stored[PATH_BYTES_MAX + 1];
    struct catalog_range range;
    struct catalog_pending pending_row;
    sqlite3_stmt *statement;
    size_t count = 0;

    if (limit > 0 && strcmp(path, after) > 0 &&
        catalog_pending_get(self, backup, path, &pending_row)) {
        each(context, &pending_row);
        count++;
    }
    statement = catalog_begin(self, PENDING_BY_PATH);
    catalog_bind_number(statement, 1, backup);
    catalog_bind_below(statement, 2, &range, path, after);
    catalog_bind_number(statement, 4, limit - count);
    for (; catalog_step(statement); count++) {
        get_pending(statement, &pending_row, stored);
        each(context, &pending_row);
    }
    catalog_end_untold(self, statement);
    return count;
}

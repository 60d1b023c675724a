/*
 * catalog_findings - the tables of findings and of scans.
 *
 * The totals are in memory, so a healthy place costs no query.
 */
#include "actors/catalog/catalog_internal.h"

#include <string.h>

static uint64_t *
counts_of(struct catalog *self, uint32_t place)
{
    struct finding_sum *sum;

    HASH_FIND(hh, self->sums, &place, sizeof place, sum);
    if (!sum) {
        sum = memory_new(sizeof *sum);
        sum->place = place;
        HASH_ADD(hh, self->sums, place, sizeof sum->place, sum);
    }
    return sum->counts;
}

void
catalog_free_sums(struct catalog *self)
{
    struct finding_sum *sum, *next;

    HASH_ITER(hh, self->sums, sum, next)
    {
        HASH_DEL(self->sums, sum);
        free(sum);
    }
}

static enum finding_kind
column_kind(sqlite3_stmt *statement)
{
    return (enum finding_kind)(catalog_column_number(statement, 0) % FINDING_KINDS);
}

static void
add_count(struct catalog *self, uint32_t place, enum finding_kind kind, int64_t rows)
{
    uint64_t *counts = counts_of(self, place);

    counts[kind] += (uint64_t) rows;
    counts[FINDING_KINDS] += (uint64_t) rows;
}

enum outcome
catalog_load_sums(struct catalog *self, struct report *report)
{
    sqlite3_stmt *statement = catalog_begin(self, FINDING_ALL);

    while (catalog_step(statement))
        add_count(self, (uint32_t) catalog_column_number(statement, 1), column_kind(statement), 1);
    return catalog_end(self, statement, report);
}

uint64_t
catalog_finding_count(struct catalog *self, uint32_t place, enum finding_kind kind)
{
    return counts_of(self, place)[kind];
}

static sqlite3_stmt *
begin_path(struct catalog *self, enum statement which, uint32_t place, const char *path)
{
    sqlite3_stmt *statement = catalog_begin(self, which);

    catalog_bind_number(statement, 1, place);
    sqlite3_bind_blob(statement, 2, path, (int) strlen(path), SQLITE_TRANSIENT);
    return statement;
}

void
catalog_finding_delete(struct catalog *self, uint32_t place, const char *path)
{
    sqlite3_stmt *statement;

    if (catalog_finding_count(self, place, FINDING_KINDS) == 0)
        return;
    statement = begin_path(self, FINDING_DELETE, place, path);
    while (!self->is_broken && catalog_step(statement))
        add_count(self, place, column_kind(statement), -1);
    catalog_end_or_break(self, statement);
}

void
catalog_finding_put(struct catalog *self, uint32_t place, const struct catalog_finding *finding)
{
    sqlite3_stmt *statement;

    catalog_finding_delete(self, place, finding->path);
    statement = begin_path(self, FINDING_PUT, place, finding->path);
    catalog_bind_number(statement, 3, finding->kind);
    catalog_bind_number(statement, 4, finding->size);
    catalog_bind_number(statement, 5, finding->since_ns);
    catalog_bind_number(statement, 6, finding->scan);
    if (catalog_run_or_break(self, statement))
        add_count(self, place, finding->kind, 1);
}

static bool
find(struct catalog *self, enum statement which, uint32_t place, const char *path,
    struct catalog_finding *finding)
{
    sqlite3_stmt *statement;
    bool is_found;

    if (catalog_finding_count(self, place, FINDING_KINDS) == 0)
        return false;
    statement = begin_path(self, which, place, path);
    is_found = catalog_step(statement);
    if (is_found) {
        finding->kind = column_kind(statement);
        finding->size = catalog_column_number(statement, 1);
        finding->since_ns = catalog_column_number(statement, 2);
        finding->scan = catalog_column_number(statement, 3);
        catalog_column_path(statement, 4, finding->path);
    }
    return catalog_end_or_break(self, statement) && is_found;
}

bool
catalog_finding_get(struct catalog *self, uint32_t place, const char *path,
    struct catalog_finding *finding)
{
    return find(self, FINDING_GET, place, path, finding);
}

bool
catalog_finding_next(struct catalog *self, uint32_t place, struct catalog_finding *finding)
{
    return find(self, FINDING_NEXT, place, finding->path, finding);
}

enum finding_kind
catalog_finding_at(struct catalog *self, uint32_t place, const char *path)
{
    struct catalog_finding finding;

    return catalog_finding_get(self, place, path, &finding) ? finding.kind : FINDING_KINDS;
}

/* ---- scans --------------------------------------------------------------------------------- */

void
catalog_scan_get(struct catalog *self, uint32_t place, struct catalog_scan *scan)
{
    sqlite3_stmt *statement = begin_path(self, SCAN_GET, place, "");

    *scan = (struct catalog_scan){ .since_s = 0 };
    if (catalog_step(statement)) {
        catalog_column_path(statement, 0, scan->after);
        scan->since_s = catalog_column_number(statement, 1);
        scan->has_ended = catalog_column_number(statement, 2);
    }
    catalog_end_or_break(self, statement);
}

void
catalog_scan_put(struct catalog *self, uint32_t place, const struct catalog_scan *scan)
{
    sqlite3_stmt *statement = begin_path(self, SCAN_PUT, place, scan->after);

    catalog_bind_number(statement, 3, scan->since_s);
    catalog_bind_number(statement, 4, scan->has_ended);
    catalog_run_or_break(self, statement);
}

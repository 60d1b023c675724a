/* catalog_failed - the journal's copy of the backups' lists of failed paths. */
#include "actors/catalog/catalog_internal.h"

#include <stdio.h>

static sqlite3_stmt *
begin_path(struct catalog *self, enum statement which, uint32_t backup, const char *path)
{
    sqlite3_stmt *statement = catalog_begin(self, which);

    catalog_bind_path(statement, 1, path);
    catalog_bind_number(statement, 2, backup);
    return statement;
}

void
catalog_failed_put(struct catalog *self, const struct catalog_failed *failed)
{
    sqlite3_stmt *statement = begin_path(self, FAILED_PUT, failed->backup, failed->path);
    const uint64_t numbers[] = { failed->session, failed->position, failed->size, failed->since_ns,
        failed->since_seq, failed->failures, failed->is_quarantined, failed->is_refused,
        failed->cause };
    int index = 3;

    for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++)
        catalog_bind_number(statement, index++, numbers[i]);
    catalog_bind_text(statement, index, failed->reason);
    catalog_run_or_break(self, statement);
}

static struct catalog_failed
read_failed(struct catalog *self, sqlite3_stmt *statement, const char *path)
{
    const unsigned char *reason = sqlite3_column_text(statement, 11);

    snprintf(self->reason, sizeof self->reason, "%s", reason ? (const char *) reason : "");
    return (struct catalog_failed){ .path = path,
        .backup = (uint32_t) catalog_column_number(statement, 1),
        .session = catalog_column_number(statement, 2),
        .position = catalog_column_number(statement, 3),
        .size = catalog_column_number(statement, 4),
        .since_ns = catalog_column_number(statement, 5),
        .since_seq = catalog_column_number(statement, 6),
        .failures = catalog_column_number(statement, 7),
        .is_quarantined = catalog_column_number(statement, 8),
        .is_refused = catalog_column_number(statement, 9),
        .cause = (enum cause)(catalog_column_number(statement, 10) % CAUSES),
        .reason = self->reason };
}

bool
catalog_failed_get(struct catalog *self, uint32_t backup, const char *path,
    struct catalog_failed *failed)
{
    sqlite3_stmt *statement = begin_path(self, FAILED_GET, backup, path);
    const bool is_found = catalog_step(statement);

    if (is_found)
        *failed = read_failed(self, statement, path);
    return catalog_end_or_break(self, statement) && is_found;
}

bool
catalog_failed_delete(struct catalog *self, uint32_t backup, const char *path)
{
    return catalog_run_or_break(self, begin_path(self, FAILED_DELETE, backup, path)) &&
        sqlite3_changes(self->db) > 0;
}

uint64_t
catalog_failed_keep(struct catalog *self, uint32_t backup, uint64_t session)
{
    sqlite3_stmt *statement = catalog_begin(self, FAILED_KEEP);
    uint64_t count;

    catalog_bind_number(statement, 1, backup);
    if (session != EVERY_SESSION) /* no session differs from NULL */
        catalog_bind_number(statement, 2, session);
    catalog_run_or_break(self, statement);
    statement = catalog_begin(self, FAILED_COUNT);
    catalog_bind_number(statement, 1, backup);
    count = catalog_step(statement) ? catalog_column_number(statement, 0) : 0;
    catalog_end_or_break(self, statement);
    return count;
}

void
catalog_failed_each(struct catalog *self, uint32_t backup, const char *path,
    bool (*each)(void *context, const struct catalog_failed *), void *context)
{
    char below[PATH_BYTES_MAX + 1];
    struct catalog_failed failed;
    struct catalog_range range;
    bool goes_on = !catalog_failed_get(self, backup, path, &failed) || each(context, &failed);
    sqlite3_stmt *statement = catalog_begin(self, FAILED_BELOW);

    catalog_bind_below(statement, 1, &range, path, "");
    catalog_bind_number(statement, 3, backup);
    for (; goes_on && catalog_step(statement); goes_on = each(context, &failed))
        failed = read_failed(self, statement, catalog_column_path(statement, 0, below));
    catalog_end_or_break(self, statement);
}

/* The table of directories that may have a log for OpenViking (handover.h). */

#include "actors/catalog/catalog_internal.h"

enum outcome
catalog_sync_log_put(struct catalog *self, const char *directory, struct report *report)
{
    sqlite3_stmt *statement = catalog_begin(self, SYNC_LOG_PUT);

    catalog_bind_path(statement, 1, directory);
    return catalog_run(self, statement, report);
}

void
catalog_sync_log_delete(struct catalog *self, const char *directory)
{
    sqlite3_stmt *statement = catalog_begin(self, SYNC_LOG_DELETE);

    catalog_bind_path(statement, 1, directory);
    catalog_run_untold(self, statement);
}

void
catalog_sync_logs(struct catalog *self, void (*each)(void *context, const char *directory),
    void *context)
{
    char directory[PATH_BYTES_MAX + 1];
    sqlite3_stmt *statement = catalog_begin(self, SYNC_LOG_ALL);

    while (catalog_row(statement))
        each(context, catalog_column_path(statement, 0, directory));
    catalog_end_untold(self, statement);
}

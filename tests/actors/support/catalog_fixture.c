#include "tests/actors/support/catalog_fixture.h"

#include "actors/catalog/catalog_internal.h"
#include "tests/check.h"

#include <unistd.h>

char catalog_directory[64], catalog_file[80];
struct catalog *catalog;
struct report catalog_report;

void
begin_catalog(void)
{
    strcpy(catalog_directory, "/tmp/knarr-catalog-XXXXXX");
    check(mkdtemp(catalog_directory));
    snprintf(catalog_file, sizeof catalog_file, "%s/catalog.db", catalog_directory);
    check(catalog_open(&catalog, catalog_directory, &catalog_report) == DONE);
}

void
reopen_catalog(void)
{
    catalog_close(&catalog);
    check(catalog_open(&catalog, catalog_directory, &catalog_report) == DONE);
}

void
end_catalog(void)
{
    char command[128];

    catalog_close(&catalog);
    snprintf(command, sizeof command, "rm -rf '%s'", catalog_directory);
    check(system(command) == 0);
}

int
catalog_steps(struct catalog *self)
{
    int steps = 0;

    for (sqlite3_stmt *each = NULL; (each = sqlite3_next_stmt(self->db, each));)
        steps += sqlite3_stmt_status(each, SQLITE_STMTSTATUS_VM_STEP, true);
    return steps;
}

void
put_failed(uint32_t backup, const char *path, uint64_t position, uint64_t size)
{
    struct catalog_failed failed = { .backup = backup,
        .path = path,
        .position = position,
        .reason = "",
        .size = size };

    catalog_failed_put(catalog, &failed);
}

bool
lacks(uint32_t backup, const char *path)
{
    struct catalog_failed failed;

    return catalog_failed_get(catalog, backup, path, &failed);
}

uint64_t
count_failed(uint32_t backup)
{
    return catalog_failed_keep(catalog, backup, EVERY_SESSION);
}

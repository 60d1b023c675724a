#include "tests/actors/support/scanned.h"

#include "backends/place/walk.h"
#include "tests/check.h"

void
scan_into(struct catalog **catalog, const char *kind_name, const char *place)
{
    const struct backend_kind *kind = backend_kind_find(kind_name);
    struct backend *backend;
    struct report report;
    struct walk walk;

    check(*catalog || catalog_open(catalog, NULL, &report) == DONE);
    check(kind->open(&backend,
              &(struct backend_args){ .name = "primary", .place = place, .is_reader = true },
              &report) == DONE);
    catalog_rows_clear(*catalog, INT64_MAX);
    walk_init(&walk, kind, backend, "/");
    while (walk_next(&walk) == WALK_ENTRY)
        catalog_row_put(*catalog,
            &(struct catalog_row){ .path = walk.path,
                .kind = walk.entry.is_directory ? MKDIR : PUT,
                .size = walk.entry.size,
                .mtime_ns = walk.entry.mtime_ns,
                .mode = walk.entry.mode });
    walk_fini(&walk);
    kind->close(&backend);
}

#include "tests/sim/checks/rows.h"

#include "actors/catalog/catalog.h"
#include "actors/journal/notes.h"
#include "base/disk.h"
#include "tests/sim/checks/inspect.h"
#include "tests/sim/disk/disk.h"
#include "tests/sim/disk/vfs.h"
#include "tests/sim/world.h"

#include <string.h>

/* Check that a row's path exists.  A directory of a bucket may vanish with its last file. */
static void
check_row(void *primary, const struct catalog_row *row)
{
    if (!row->is_uncertain && !snapshot_find(primary, row->path) &&
        (row->kind != MKDIR || !settings_is_in_bucket(&world->settings, 0)))
        world_fail("rows", "%s has a row, but does not exist", row->path);
}

static void
check_path(struct catalog *catalog, struct keys *keys, const struct snapshot_entry *found)
{
    struct bytes content = { 0 };
    uint8_t hash[CONTENT_HASH_BYTES];
    struct catalog_row row;
    const bool has_row = catalog_row_get(catalog, found->path, &row);

    if (row.is_uncertain)
        return;
    if (!has_row || found->is_directory != (row.kind == MKDIR))
        world_fail("rows", "%s has no row of its kind", found->path);
    if (found->is_directory || content_hash_view(row.hash).length == 0)
        return;
    if (row.size != found->size || row.mode != found->mode)
        world_fail("rows", "%s has another size or mode than its row", found->path);
    if (inspect_read(keys, 0, found->path, &content) &&
        !settings_is_ruled(&world->settings, found->path)) {
        content_hash_of(bytes_view(&content), hash);
        if (memcmp(hash, row.hash, sizeof hash) != 0)
            world_fail("rows", "%s has another hash than its row", found->path);
    }
    bytes_free(&content);
}

void
rows_check(const struct snapshot *primary)
{
    struct keys *keys = settings_encrypts(&world->settings, 0) ? inspect_keys() : NULL;
    const struct disk *const was = disk;
    struct snapshot paths = *primary;
    struct catalog *catalog;
    struct report report;

    disk = &sim_disk;
    sim_vfs_use(&world->random);
    if (catalog_open(&catalog, SIM_STATE, &report) != DONE ||
        catalog_use_keys(catalog, keys, keys != NULL, &report) != DONE) {
        world_fail("rows", "%s", report.text);
    } else if (journal_has_stopped_cleanly(catalog)) { /* else only a replay completes the rows */
        catalog_rows(catalog, "/", "", SIZE_MAX, check_row, &paths);
        for (size_t i = 0; i < paths.count; i++)
            check_path(catalog, keys, &paths.at[i]);
    }
    catalog_close(&catalog);
    keys_free(&keys);
    disk = was;
}

#include "tests/sim/checks/macs.h"

#include "actors/encryption/mac.h"
#include "actors/manifest/manifest.h"
#include "tests/sim/checks/inspect.h"
#include "tests/sim/disk/vfs.h"
#include "tests/sim/runtime/process.h"
#include "tests/sim/world.h"

#include <inttypes.h>
#include <unistd.h>

static bool needs_macs;

static void
check_point(struct keys *keys, unsigned place, struct manifest *manifest,
    const struct message_segment *head)
{
    struct item_pages pages = { ITEMS_BELOW, .directory = "/" };
    const struct item *item = &pages.item;
    struct point_files files = { { NULL, 0, 0 } };

    while (manifest_next_page(manifest, &pages))
        while (item_pages_next(&pages)) {
            if (item_is_in_recovery_point(item, head) && !mac_fits_row(keys, &item->row))
                world_fail("forged", "b%u has a wrong MAC for %s at seq %" PRIu64, place,
                    item->path, item->row.seq);
            if (item_is_in_recovery_point(item, head) && item->row.kind == PUT)
                point_files_add(&files, item_origin(item), item->row.seq);
        }
    if (!mac_fits_point(keys, head, &files))
        world_fail("forged",
            "the recovery point %" PRIu64 " of b%u does not fit its MAC after run %u",
            head->recovery_seq, place, world->runs);
    item_pages_fini(&pages);
    point_files_fini(&files);
}

static void
check_place(struct keys *keys, unsigned place)
{
    struct manifest manifest = { .index = NULL };
    struct message_segment head;

    inspect_manifest(place, &manifest);
    head = manifest.head;
    if (head.recovery_ns > 0 && head.recovery_mac != 0)
        check_point(keys, place, &manifest, &head);
    else if (head.recovery_ns > 0 && needs_macs)
        world_fail("forged", "the recovery point of b%u has no MAC at rest", place);
    manifest_close(&manifest);
}

static void
check_all(void)
{
    struct keys *keys = inspect_keys();

    sim_vfs_use(&world->random);
    for (unsigned b = 1; keys && b <= world->settings.known_backups; b++)
        if (!settings_is_in_memory(&world->settings, b) && settings_has(&world->settings, b) &&
            !(world->unplugged >> b & 1))
            check_place(keys, b);
    _exit(0);
}

/* The reader is a process of its own, so SQLite's state stays the same for the next run. */
void
macs_check(bool is_at_rest)
{
    needs_macs = is_at_rest;
    if (world->settings.encrypts && process_run(check_all) != 0)
        world_fail("crashed", "the reader of the MACs has crashed");
}

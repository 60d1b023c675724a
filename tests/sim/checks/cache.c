#include "tests/sim/checks/cache.h"

#include "backends/backend.h"
#include "backends/shorthand.h"
#include "tests/sim/world.h"

#include <string.h>

static const struct backend_kind *
open_store(unsigned backup, struct backend **opened)
{
    const struct backend_kind *kind = backend_kind_find("memory");
    const struct backup_name name = settings_name(&world->settings, backup);
    const struct backend_args args = {
        .name = name.text,
        .place = name.text,
        .max_bytes = world->settings.cache_bytes,
        .is_reader = true,
    };
    struct report report;

    kind->open(opened, &args, &report);
    return kind;
}

bool
cache_read(unsigned backup, const char *path, struct bytes *content)
{
    struct backend *opened;
    const struct backend_kind *kind = open_store(backup, &opened);
    struct report report;
    struct entry entry;
    bool is_there =
        backend_lookup(kind, opened, path, &entry, &report) == DONE && !entry.is_directory;

    if (is_there) {
        struct reading reading = { .path = path,
            .into = bytes_more(content, entry.size),
            .length = entry.size };

        is_there = backend_read(kind, opened, &reading, &report) == DONE;
        content->length += reading.got;
    }
    kind->close(&opened);
    return is_there;
}

/* ---- snapshots ------------------------------------------------------------------------------ */

struct walk {
    const struct backend_kind *kind;
    struct backend *opened;
    struct snapshot *snapshot;
    unsigned backup;
    const char *above;
};

static void walk_below(const struct walk *, const char *path);

static bool
found(void *context, const char *name, const struct entry *entry)
{
    const struct walk *walk = context;
    struct snapshot_entry found = {
        .is_directory = entry->is_directory,
        .mode = entry->mode,
        .hash = "-",
    };
    struct bytes content = { 0 };

    if (snapshot_skips(name))
        return true;
    found.path = memory_print("%s/%s", walk->above, name);
    if (!found.is_directory) {
        cache_read(walk->backup, found.path, &content);
        found.size = content.length;
        hash_print(content.at ? content.at : "", content.length, found.hash);
        bytes_free(&content);
    }
    snapshot_add(walk->snapshot, &found);
    if (found.is_directory)
        walk_below(walk, found.path);
    return true;
}

static void
walk_below(const struct walk *walk, const char *path)
{
    struct walk below = *walk;
    struct report report;

    below.above = path;
    backend_each(walk->kind, walk->opened, *path ? path : "/", found, &below, &report);
}

void
cache_snapshot(struct snapshot *snapshot, unsigned backup)
{
    struct walk walk = { .snapshot = snapshot, .backup = backup };

    walk.kind = open_store(backup, &walk.opened);
    walk_below(&walk, "");
    walk.kind->close(&walk.opened);
    snapshot_sort(snapshot);
}

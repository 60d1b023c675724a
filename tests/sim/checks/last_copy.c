#include "tests/sim/checks/last_copy.h"

#include "backends/place/aside.h"
#include "tests/sim/checks/inspect.h"
#include "tests/sim/disk/disk.h"
#include "tests/sim/world.h"

#include <string.h>

enum { UNIQUE_BYTES = 8 };

/* The file that the last change has removed or replaced. */
static struct {
    unsigned backup; /* 0: no such file, or the primary has no such content */
    char hash[33], name[256];
} taken;

/* Return a file with that content; or NULL. */
static const char *
find_taken(const struct snapshot *place)
{
    for (size_t i = 0; i < place->count; i++)
        if (strcmp(place->at[i].hash, taken.hash) == 0)
            return place->at[i].path;
    return NULL;
}

static void
check_taken(void)
{
    struct snapshot copies = { 0 };

    inspect_snapshot(taken.backup, &copies);
    if (!find_taken(&copies) && !world->rotten)
        world_fail("I13 destroyed", "b%u has given up its last copy of %s", taken.backup,
            taken.name);
    snapshot_free(&copies);
    taken.backup = 0;
}

static void
note_taken(unsigned backup, const char *path, struct view content)
{
    struct snapshot primary = { 0 };
    const char *name;

    hash_print(content.at, content.length, taken.hash);
    inspect_snapshot(0, &primary);
    name = find_taken(&primary);
    if (name && strcmp(name, path) != 0) {
        taken.backup = backup;
        snprintf(taken.name, sizeof taken.name, "%s, at %s", name, path);
    }
    snapshot_free(&primary);
}

static bool
is_checked_world(void)
{
    const struct settings *settings = &world->settings;
    const bool has_plain_disk =
        !settings_encrypts(settings, 0) && !settings_is_in_bucket(settings, 0);
    const bool has_rules = settings->excludes || settings->has_redirected;

    return has_plain_disk && !has_rules && !world->needs_config_apply;
}

/* Return true for the backup's own files, except complete priors. */
static bool
is_internal(const char *path)
{
    return (strstr(path, "/.knarr") && !snapshot_is_prior(path)) || strstr(path, "/.knarr~");
}

void
last_copy_check(const char *call, const char *path)
{
    static const char zeros[UNIQUE_BYTES];
    static unsigned
        has_set_aside; /* a bit for each backup, in this run; no snapshot has such files */
    struct bytes content = { NULL, 0, 0 };
    const unsigned backup = settings_place_of(&world->settings, path);
    const char *root = settings_root(&world->settings, backup);

    if (taken.backup > 0)
        check_taken();
    if (backup == 0 || !view_begins(view_of(path), root))
        return;
    if (strcmp(call, "link") == 0 || strcmp(call, "rename") == 0)
        has_set_aside |= (unsigned) view_begins(view_of(path + strlen(root)), ASIDE_DIRECTORY "/")
            << backup;
    if (strcmp(call, "remove") != 0 && strcmp(call, "rename") != 0)
        return;
    if (!is_checked_world() || is_internal(path + strlen(root)) || has_set_aside >> backup & 1)
        return;
    if (sim_disk_read(path, &content) && content.length >= UNIQUE_BYTES &&
        memcmp(content.at, zeros, UNIQUE_BYTES) != 0)
        note_taken(backup, path + strlen(root), bytes_view(&content));
    bytes_free(&content);
}

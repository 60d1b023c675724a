#include "tests/sim/checks/last_copy.h"

#include "tests/sim/checks/look.h"
#include "tests/sim/disk/disk.h"
#include "tests/sim/world.h"

#include <string.h>

enum { UNIQUE_BYTES = 8 };

/* A file with this hash at another path; or NULL. */
static const char *
find_other(const struct snapshot *place, const char *hash, const char *path)
{
    for (size_t i = 0; i < place->count; i++)
        if (strcmp(place->at[i].hash, hash) == 0 && strcmp(place->at[i].path, path) != 0)
            return place->at[i].path;
    return NULL;
}

static void
check_content(unsigned backup, const char *path, const char *hash)
{
    struct snapshot primary = { 0 }, copies = { 0 };
    const char *name;

    look_at(0, &primary);
    name = find_other(&primary, hash, path);
    if (name && !strstr(name, SCRIPT_EXCLUDED) && !strstr(path, SCRIPT_EXCLUDED)) {
        look_at(backup, &copies);
        if (!find_other(&copies, hash, path))
            world_complain("I13 destroyed", "b%u gives up %s, its last copy of %s", backup, path,
                name);
    }
    snapshot_free(&primary);
    snapshot_free(&copies);
}

void
last_copy_check(const char *path)
{
    static const char zeros[UNIQUE_BYTES];
    struct bytes content = { NULL, 0, 0 };
    unsigned backup = 0;
    int root = 0;
    char hash[33];

    sscanf(path, "/d%u/copy%n", &backup, &root);
    if (root == 0 || settings_encrypts(&world->settings, 0) ||
        settings_is_in_bucket(&world->settings, 0) ||
        (strstr(path, "/.knarr") && !snapshot_is_moved(path + root)) || strstr(path, "/.knarr~") ||
        world->rotten)
        return;
    if (sim_disk_read(path, &content) && content.length >= UNIQUE_BYTES &&
        memcmp(content.at, zeros, UNIQUE_BYTES) != 0) {
        hash_print(content.at, content.length, hash);
        check_content(backup, path + root, hash);
    }
    bytes_free(&content);
}

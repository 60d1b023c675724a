#include "tests/sim/disk/rot.h"

#include "base/memory.h"
#include "tests/sim/checks/trace.h"
#include "tests/sim/disk/disk.h"
#include "tests/sim/world.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#define CLIENTS "/default/resources/" SIM_TOP "/"

/*
 * Return true if rot may strike the file.  Policies may keep some files only on backups.  A lost
 * name is no copy.
 */
static bool
may_rot(const struct snapshot_entry *found)
{
    const bool is_client_file =
        !found->is_directory && strncmp(found->path, CLIENTS, strlen(CLIENTS)) == 0;
    const bool may_be_only_copy =
        world->settings.has_redirected && settings_is_ruled(&world->settings, found->path);

    return is_client_file && !strstr(found->path, "-lost") && !may_be_only_copy;
}

static char *
pick_file(unsigned backup, uint64_t chance)
{
    struct snapshot there = { 0 };
    char *place = memory_print("/d%u/copy", backup), *picked = NULL;
    size_t count = 0;

    sim_disk_snapshot(&there, place);
    for (size_t i = 0; i < there.count; i++)
        count += may_rot(&there.at[i]);
    for (size_t i = 0, left = count > 0 ? chance % count : 0; i < there.count && count > 0; i++)
        if (may_rot(&there.at[i]) && left-- == 0) {
            picked = memory_print("%s%s", place, there.at[i].path);
            break;
        }
    snapshot_free(&there);
    free(place);
    return picked;
}

/*
 * Return true if the file may be redirected content, although no rule has its path. After a rename,
 * the primary needs a while to fetch that content.
 */
static bool
may_be_renamed_content(const char *path)
{
    struct stat found;

    return world->settings.has_redirected && sim_disk.statat(AT_FDCWD, path, &found) == 0 &&
        found.st_nlink > 1;
}

/* Flip a bit, or cut the file in half.  Keep the file's time. */
static void
change_bytes(const char *path, bool is_cut)
{
    const int fd = sim_disk.openat(AT_FDCWD, path, O_RDWR, 0);
    struct stat found;
    char byte;

    if (fd < 0)
        return;
    if (sim_disk.stat(fd, &found) == 0 && found.st_size > 0) {
        const off_t middle = found.st_size / 2;

        if (is_cut) {
            sim_disk.truncate(fd, middle);
        } else if (sim_disk.pread(fd, &byte, 1, middle) == 1) {
            byte ^= 1;
            sim_disk.pwrite(fd, &byte, 1, middle);
        }
        sim_disk.utimens(fd, (struct timespec[]){ found.st_atim, found.st_mtim });
        sim_disk.sync(fd);
    }
    sim_disk.close(fd);
}

static void
move_away(const char *path)
{
    char *other = memory_print("%s-lost", path);

    sim_disk.renameat(AT_FDCWD, path, AT_FDCWD, other);
    free(other);
}

void
rot_strike(unsigned backup, uint64_t chance)
{
    void (*const at_change)(const char *, const char *) = sim_disk_at_change;
    char *path = pick_file(backup, chance / 4);

    if (!path || may_be_renamed_content(path)) {
        free(path);
        return;
    }
    sim_trace("%s rots", path);
    world->rotten |= 1U << backup;
    world->needs_config_apply = world->is_damaged = true;
    sim_disk_at_change = NULL;
    switch (chance % 4) {
    case 0: change_bytes(path, false); break;
    case 1: change_bytes(path, true); break;
    case 2: move_away(path); break;
    default: sim_disk.unlinkat(AT_FDCWD, path, 0);
    }
    sim_disk_at_change = at_change;
    free(path);
}

#include "tests/sim/disk/rot.h"

#include "base/memory.h"
#include "cli/knarrd/verify.h"
#include "tests/sim/checks/trace.h"
#include "tests/sim/command.h"
#include "tests/sim/disk/disk.h"
#include "tests/sim/world.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#define CLIENTS "/default/resources/" SIM_TOP "/"

/* ---- damage ---------------------------------------------------------------------------- */

/* Policies may keep files that end in SCRIPT_EXCLUDED only on backups. */
static bool
may_rot(const struct found *found)
{
    return !found->is_directory && strncmp(found->path, CLIENTS, strlen(CLIENTS)) == 0 &&
        !(world->settings.has_redirected && strstr(found->path, SCRIPT_EXCLUDED));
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

/* The file's time does not change. */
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

    if (!path)
        return;
    sim_trace("%s rots", path);
    world->rotten |= 1U << backup;
    world->is_disarranged = world->is_damaged = true;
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

/* ---- detection and repair ------------------------------------------------------------------ */

/*
 * `plan --apply` repairs differences in a listing, but misses changed bytes and broken encryption.
 */
static bool
is_to_go(const json_t *path)
{
    static const char *const listed[] = { "size", "time", "mode" };
    const char *problem = json_string_value(json_object_get(path, "problem"));
    const char *how = json_string_value(json_object_get(path, "how"));

    for (size_t i = 0; i < sizeof listed / sizeof *listed; i++)
        if (strcmp(how, listed[i]) == 0)
            return false;
    return strcmp(problem, "missing") != 0;
}

static enum outcome
verify_content(const struct conf *conf, struct report *report)
{
    return verify(conf, &(struct verify_options){ .reads_content = true, .wants_json = true },
        report);
}

/* A crash may have left temporary files, which `verify` does not name. */
static void
remove_directory(const char *path)
{
    const int directory = sim_disk.openat(AT_FDCWD, path, O_RDONLY | O_DIRECTORY, 0);
    void *stream = NULL;
    unsigned char type;
    const char *name;

    if (directory < 0)
        return;
    while (sim_disk.list(directory, &stream, &name, &type) > 0)
        if (snapshot_skips(name))
            sim_disk.unlinkat(directory, name, 0);
    sim_disk.list_end(&stream);
    sim_disk.close(directory);
    sim_disk.unlinkat(AT_FDCWD, path, AT_REMOVEDIR);
}

static void
remove_path(const char *backup, const char *path)
{
    char *there = memory_print("/d%s/copy%s", backup + 1, path);

    sim_trace("the operator removes %s", there);
    if (sim_disk.unlinkat(AT_FDCWD, there, 0) != 0)
        remove_directory(there);
    free(there);
}

/* Only the server knows the content of a backup that forgets. */
static bool
forgets(const json_t *backup)
{
    const char *name = json_string_value(json_object_get(backup, "name"));

    return settings_forget(&world->settings, (unsigned) (name[1] - '0'));
}

/* False: a backup was not compared. */
static bool
remove_findings(void)
{
    json_t *all = command_run(verify_content), *backup;
    bool is_complete = true;
    size_t i;

    json_array_foreach(all, i, backup)
    {
        const char *name = json_string_value(json_object_get(backup, "name"));
        const json_t *paths = json_object_get(backup, "paths");

        for (size_t j = json_array_size(paths); j > 0; j--) { /* children follow their parent */
            const json_t *path = json_array_get(paths, j - 1);

            if (is_to_go(path))
                remove_path(name, json_string_value(json_object_get(path, "path")));
        }
        is_complete &= forgets(backup) || !json_is_string(json_object_get(backup, "not_compared"));
    }
    json_decref(all);
    return is_complete;
}

/* The first request to a worker may only discover that the connection broke earlier. */
void
rot_remove(void)
{
    if (!remove_findings())
        remove_findings();
}

void
rot_check(void)
{
    json_t *all = command_run(verify_content), *backup;
    size_t i;

    json_array_foreach(all, i, backup)
    {
        if (forgets(backup))
            continue;
        if (json_array_size(json_object_get(backup, "paths")) > 0 ||
            json_is_string(json_object_get(backup, "not_compared"))) {
            char *text = json_dumps(backup, 0);

            world_complain("verify", "%s", text);
            free(text);
        }
    }
    json_decref(all);
}

/* A change with `whole` appends to a file. The disk copies one byte at a time. */

#include "base/disk.h"
#include "base/memory.h"
#include "tests/backends/support/folder.h"
#include "tests/backends/support/scene.h"

#include <errno.h>
#include <fcntl.h>

static const struct subject subject = { .kind = "local",
    .place_new = folder_new,
    .place_remove = folder_remove };

static struct scene scene;
static uint64_t old_version;
static unsigned copies, copies_max;

static bool
is_old(void)
{
    return is_file(&scene, "/log", "head") && lookup(&scene, "/log") == DONE &&
        scene.entry.version == old_version;
}

static bool
is_marked(void)
{
    char *path = memory_print("%s/log", scene.place);
    const int fd = disk->openat(AT_FDCWD, path, O_RDONLY, 0);
    const bool is_so = disk_is_marked(fd);

    disk->close(fd);
    free(path);
    return is_so;
}

static ssize_t
copy_watched(int from, off_t *from_offset, int to, off_t *to_offset, size_t bytes)
{
    (void) bytes;
    check(is_old() && is_marked());
    errno = ENOSPC;
    return ++copies > copies_max ? -1 : disk_real.copy(from, from_offset, to, to_offset, 1);
}

static void
begin(void)
{
    scene_begin(&scene, &subject);
    check(put(&scene, "/log", "head") == DONE && put(&scene, "/tail", "tail") == DONE);
    check(lookup(&scene, "/log") == DONE);
    old_version = scene.entry.version;
}

static enum outcome
append(uint64_t whole)
{
    check(lookup(&scene, "/log") == DONE);
    return change(&scene,
        (struct change){ .kind = LINK,
            .path = "/tail",
            .to = "/log",
            .mode = scene.entry.mode,
            .mtime_ns = 1000000000,
            .whole = whole });
}

static enum outcome
append_watched(unsigned free_bytes)
{
    const struct disk *before = disk;
    struct disk watched = *disk;
    enum outcome outcome;

    copies = 0;
    copies_max = free_bytes;
    watched.copy = copy_watched;
    disk = &watched;
    outcome = append(8);
    disk = before;
    return outcome;
}

static void
readers_see_the_old_file_until_the_end(void)
{
    begin();
    check(append_watched(4) == DONE && copies == 4);
    check(is_file(&scene, "/log", "headtail") && !is_marked());
    scene_end(&scene);
}

static void
a_full_disk_leaves_the_old_file(void)
{
    begin();
    check(append_watched(2) != DONE && is_old());
    scene_end(&scene);
}

static void
a_repeated_append_gives_the_same_file(void)
{
    begin();
    check(append(8) == DONE && append(12) == DONE && is_file(&scene, "/log", "headtailtail"));
    check(append(8) == DONE && is_file(&scene, "/log", "headtail"));
    check(append(13) == REFUSED && is_file(&scene, "/log", "headtail"));
    scene_end(&scene);
}

static void
only_a_stage_shares_the_new_bytes(void)
{
    begin();
    check(link_file(&scene, "/log", STAGE_DIRECTORY "/1") == DONE && append(8) == DONE);
    check(is_file(&scene, STAGE_DIRECTORY "/1", "headtail"));
    check(link_file(&scene, "/log", "/snapshot") == DONE && append(12) == DONE);
    check(is_file(&scene, "/snapshot", "headtail") && is_file(&scene, "/log", "headtailtail"));
    scene_end(&scene);
}

static const struct test tests[] = {
    { "readers see the old file until the end", readers_see_the_old_file_until_the_end },
    { "a full disk leaves the old file", a_full_disk_leaves_the_old_file },
    { "a repeated append gives the same file", a_repeated_append_gives_the_same_file },
    { "only a stage shares the new bytes", only_a_stage_shares_the_new_bytes },
};

TEST_MAIN(tests)

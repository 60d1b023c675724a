/* The local backend keeps the checksums of a file valid through every change. */

#include "backends/shorthand.h"
#include "base/disk.h"
#include "base/fault/fault.h"
#include "base/memory.h"
#include "base/sums/sums.h"
#include "tests/backends/support/folder.h"
#include "tests/backends/support/scene.h"

#include <fcntl.h>
#include <unistd.h>

enum { NOBODY = 65534 };

static const struct subject subject = { .kind = "local",
    .place_new = folder_new,
    .place_remove = folder_remove };

static struct scene scene;

/* The time stays. */
static void
overwrite(const char *path, const char *text)
{
    char *name = memory_print("%s%s", scene.place, path);
    struct stat before;
    int fd;

    check(stat(name, &before) == 0 && chmod(name, 0600) == 0);
    fd = open(name, O_WRONLY | O_TRUNC);
    check(fd >= 0 && disk_write_all(fd, text, strlen(text), 0) == 0);
    check(futimens(fd, (struct timespec[]){ before.st_atim, before.st_mtim }) == 0);
    check(fchmod(fd, before.st_mode & ALLPERMS) == 0 && close(fd) == 0);
    free(name);
}

static bool
is_damaged(const char *path)
{
    char byte;

    return read_at(&scene, path, 0, &byte, 1, 0) == REFUSED && scene.report.cause == CAUSE_DAMAGED;
}

/* The file has this text, and a change of the text is noticed. */
static bool
is_checked(const char *path, const char *text)
{
    char *other = view_dup(view_of(text));
    bool is_so = is_file(&scene, path, text);

    other[0] ^= 1;
    overwrite(path, other);
    is_so = is_so && is_damaged(path);
    overwrite(path, text);
    free(other);
    return is_so;
}

static enum outcome
redate(const char *path, uint32_t mode)
{
    return change(&scene,
        (struct change){ .kind = CHMOD,
            .path = path,
            .mode = mode,
            .mtime_ns = 2000000000,
            .sets_attributes = true,
            .attributes = view_of("a: b\n") });
}

static enum outcome
append(const char *path, uint64_t whole)
{
    return change(&scene,
        (struct change){ .kind = LINK,
            .path = "/tail",
            .to = path,
            .mode = 0644,
            .mtime_ns = 1000000000,
            .whole = whole });
}

static void
damage_is_refused_unless_wanted(void)
{
    char bytes[4];
    struct reading reading = { .path = "/a", .into = bytes, .length = 4, .shows_damage = true };

    scene_begin(&scene, &subject);
    check(put(&scene, "/a", "good") == DONE);
    overwrite("/a", "evil");
    check(is_damaged("/a"));
    check(backend_read(scene.kind, scene.backend, &reading, &scene.report) == DONE);
    check(memcmp(bytes, "evil", 4) == 0);
    overwrite("/a", "");
    check(is_damaged("/a"));
    overwrite("/a", "longer");
    check(is_file(&scene, "/a", "longer"));
    scene_end(&scene);
}

static void
changes_keep_the_check(void)
{
    scene_begin(&scene, &subject);
    check(put(&scene, STAGE_DIRECTORY "/1", "head") == DONE && put(&scene, "/tail", "+") == DONE);
    check(link_file(&scene, STAGE_DIRECTORY "/1", "/a") == DONE && is_checked("/a", "head"));
    check(append("/a", 5) == DONE && is_checked("/a", "head+"));
    check(link_file(&scene, "/a", "/b") == DONE && append("/b", 6) == DONE); /* by a copy */
    check(is_checked("/a", "head+") && is_checked("/b", "head++"));
    check(set_mode(&scene, "/a", 0600) == DONE && is_checked("/a", "head+")); /* by a copy */
    check(redate("/b", 0644) == DONE && move(&scene, "/b", "/c") == DONE);
    check(is_checked("/c", "head++"));
    scene_end(&scene);
}

static void
changes_keep_damage(void)
{
    scene_begin(&scene, &subject);
    check(put(&scene, "/a", "good") == DONE && put(&scene, "/tail", "+") == DONE);
    overwrite("/a", "evil");
    check(append("/a", 5) == DONE && is_damaged("/a"));
    check(link_file(&scene, "/a", "/b") == DONE && redate("/b", 0600) == DONE && is_damaged("/b"));
    scene_end(&scene);
}

static void
a_read_only_file_is_checked(void)
{
    const bool is_root = geteuid() == 0;

    check(!is_root || seteuid(NOBODY) == 0);
    scene_begin(&scene, &subject);
    check(put_bytes(&scene, "/a", "good", 4, 0444) == DONE && is_checked("/a", "good"));
    check(redate("/a", 0400) == DONE && is_checked("/a", "good"));
    check(lookup(&scene, "/a") == DONE && scene.entry.mode == 0400);
    scene_end(&scene);
    check(!is_root || seteuid(0) == 0);
}

static void
a_write_needs_no_space_for_checksums(void)
{
    scene_begin(&scene, &subject);
    check(put(&scene, "/a", "head") == DONE);
    fault_plan("call=setxattr do=ENOSPC");
    check(put(&scene, "/tail", "+") == DONE && append("/a", 5) == DONE);
    check(fault_count("fired") == 2);
    fault_plan(NULL);
    check(is_file(&scene, "/tail", "+") && is_file(&scene, "/a", "head+"));
    fault_plan("call=setxattr when=1 do=ENOSPC");
    check(redate("/a", 0644) == DONE);
    fault_plan(NULL);
    scene_end(&scene);
}

static void
a_patch_is_no_damage(void)
{
    scene_begin(&scene, &subject);
    check(put(&scene, "/a", "good") == DONE && lookup(&scene, "/a") == DONE);
    check(
        scene.kind->patch(scene.backend, "/a", scene.entry.version, "w", 1, &scene.report) == DONE);
    check(is_file(&scene, "/a", "wood"));
    scene_end(&scene);
}

static void
a_marker_is_not_checked(void)
{
    scene_begin(&scene, &subject);
    check(put(&scene, "/" INTERNAL_PREFIX "-place", "whole") == DONE);
    overwrite("/" INTERNAL_PREFIX "-place", "torn");
    check(is_file(&scene, "/" INTERNAL_PREFIX "-place", "torn"));
    scene_end(&scene);
}

static const struct test tests[] = {
    { "damage is refused unless wanted", damage_is_refused_unless_wanted },
    { "changes keep the check", changes_keep_the_check },
    { "changes keep damage", changes_keep_damage },
    { "a read-only file is checked", a_read_only_file_is_checked },
    { "a write needs no space for checksums", a_write_needs_no_space_for_checksums },
    { "a patch is no damage", a_patch_is_no_damage },
    { "a marker is not checked", a_marker_is_not_checked },
};

TEST_MAIN(tests)

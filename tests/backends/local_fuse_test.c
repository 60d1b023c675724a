/* Flushes on FUSE and SMB. A directory plays the mount, and we record which paths are synced. */
#include "base/disk.h"
#include "base/system/thread.h"
#include "tests/backends/support/folder.h"
#include "tests/backends/support/scene.h"
#include "tests/check.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <unistd.h>

static struct pool *pool;
static struct fibers jobs = { .limit = 1 };
static struct scene scene;
static struct disk mount;

static struct mutex mutex = { PTHREAD_MUTEX_INITIALIZER };
static struct bytes synced; /* a line for each path */
static int sync_error;

static const unsigned long fuse = 0x65735546, cifs = 0xff534d42, smb2 = 0xfe534d42;
static unsigned long type;

static unsigned long
type_of(int fd)
{
    return fd >= 0 ? type : 0;
}

static int
record_sync(int fd)
{
    char link[32], path[PATH_MAX];
    ssize_t length;

    if (type != fuse && (fcntl(fd, F_GETFL) & O_ACCMODE) == O_RDONLY)
        return 0;
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    length = readlink(link, path, sizeof path - 1);
    check(length > 0);
    path[length] = '\n';
    mutex_lock(&mutex);
    bytes_add(&synced, (struct view){ path, (size_t) length + 1 });
    mutex_unlock(&mutex);
    errno = sync_error;
    return sync_error ? -1 : 0;
}

static int
ignore_syncfs(int fd)
{
    return fd >= 0 ? 0 : -1;
}

/* Like openat, but modes also hold for root, and no name has a colon. */
static int
open_strictly(int dir, const char *path, int flags, mode_t mode)
{
    const mode_t needed = (flags & O_ACCMODE) == O_WRONLY ? S_IRUSR | S_IWUSR : S_IRUSR;
    struct stat found;

    errno = strchr(path, ':') ? EINVAL : EACCES;
    if (errno == EINVAL ||
        (!(flags & O_PATH) && fstatat(dir, path, &found, 0) == 0 && (~found.st_mode & needed)))
        return -1;
    return disk_real.openat(dir, path, flags, mode);
}

static ssize_t
refuse_xattr(int fd, const char *name, void *into, size_t capacity)
{
    (void) fd, (void) name, (void) into, (void) capacity;
    errno = ENOTSUP;
    return -1;
}

static void
add_pool(struct backend_args *args)
{
    args->pool = pool;
    args->never_tears |= type != fuse;
}

static void
begin_on(unsigned long file_system)
{
    static const struct subject subject = { .kind = "local",
        .place_new = folder_new_quick,
        .place_remove = folder_remove,
        .complete = add_pool };

    mount = disk_real;
    type = file_system;
    mount.type = type_of;
    mount.has_unnamed = type == fuse ? mount.has_unnamed : nullptr;
    mount.sync = record_sync;
    mount.syncfs = ignore_syncfs;
    mount.openat = open_strictly;
    mount.getxattr = refuse_xattr;
    disk = &mount;
    sync_error = 0;
    pool = pool_new();
    scene_begin(&scene, &subject);
    check(flush(&scene) == DONE);
    bytes_free(&synced);
}

static void
begin(void)
{
    begin_on(fuse);
}

static void
end(void)
{
    scene_end(&scene);
    pool_free(&pool);
    bytes_free(&synced);
    disk = &disk_real;
}

/* Return true if a synced path contains the text. A newline stands for the end of the path. */
static bool
was_synced(const char *text)
{
    bool is_found;

    mutex_lock(&mutex);
    is_found = synced.length > 0 && memmem(synced.at, synced.length, text, strlen(text));
    mutex_unlock(&mutex);
    return is_found;
}

static enum outcome
put_empty(struct change what)
{
    return blocking_change(scene_place(&scene), &what, "", &scene.report);
}

static enum outcome
flush_job(struct fiber *fiber, void *owner, void *outcome, struct report *report)
{
    (void) owner;
    *(enum outcome *) outcome =
        blocking_flush((struct blocking){ scene.kind, scene.backend, fiber }, report);
    return DONE;
}

static void
a_flush_syncs_each_changed_file_and_directory(void)
{
    begin();
    check(put(&scene, "/old", "x") == DONE && flush(&scene) == DONE);
    bytes_free(&synced);
    check(put_empty((struct change){ PUT, "/a/b/f", .mode = 0644,
              .attributes = view_of("etag: 1\n") }) == DONE);
    check(synced.length == 0 && flush(&scene) == DONE);
    check(was_synced("/a/b/f\n") && was_synced("/a/b\n") && was_synced("/a\n"));
    check(was_synced("/a/b/.knarr-attributes-") && !was_synced("/old\n"));
    bytes_free(&synced);
    check(flush(&scene) == DONE && synced.length == 0);
    end();
}

static void
a_flush_after_a_removal_syncs_a_new_file(void)
{
    begin();
    check(put(&scene, "/d/f", "x") == DONE && drop_tree(&scene, "/d") == DONE);
    check(flush(&scene) == DONE && was_synced(BACKEND_TEMPORARY));
    end();
}

static void
a_rename_hides_no_file_from_its_sync(void)
{
    begin();
    check(put(&scene, "/d/deep/f", "x") == DONE && move(&scene, "/d", "/e") == DONE);
    check(put(&scene, "/g", "x") == DONE && move(&scene, "/g", "/h") == DONE);
    check(flush(&scene) == DONE && was_synced("/deep/f\n") && was_synced("/h\n"));
    end();
}

static void
a_rename_during_a_flush_hides_no_file_from_it(void)
{
    enum outcome outcome = RETRY;
    char path[16];

    begin();
    for (int i = 0; i < 500; i++) {
        snprintf(path, sizeof path, "/%d", i);
        check(put(&scene, path, "x") == DONE);
    }
    check(put(&scene, "/d/last", "x") == DONE);
    fiber_start(&jobs, flush_job, NULL, &outcome);
    check(move(&scene, "/d", "/e") == DONE && was_synced("/d/last\n"));
    while (jobs.running)
        pool_serve(pool);
    check(outcome == DONE);
    end();
}

static void
a_file_is_synced_before_its_mode_forbids_opening_it(void)
{
    begin();
    check(put_empty((struct change){ PUT, "/d/f", .mode = 0200 }) == DONE);
    check(was_synced("/d/" BACKEND_TEMPORARY));
    check(put(&scene, "/g", "x") == DONE &&
        change(&scene, (struct change){ CHMOD, "/g", .mode = 0 }) == DONE);
    check(flush(&scene) == DONE && was_synced("/g\n"));
    end();
}

static void
many_changes_are_synced_ahead_of_the_flush(void)
{
    char path[16];

    begin();
    for (int i = 0; i < 1100; i++) {
        snprintf(path, sizeof path, "/f%d", i);
        check(put(&scene, path, "x") == DONE);
    }
    check(was_synced("/f0\n") && flush(&scene) == DONE);
    for (int i = 0; i < 1100; i++) {
        snprintf(path, sizeof path, "/f%d\n", i);
        check(was_synced(path));
    }
    end();
}

static void
a_file_that_an_earlier_handle_left_is_synced_once_it_is_found(void)
{
    begin();
    check(put(&scene, "/f", "x") == DONE);
    scene.kind->close(&scene.backend);
    scene.backend = scene_open(&scene, false);
    check(flush(&scene) == DONE && lookup(&scene, "/f") == DONE);
    check(flush(&scene) == DONE && was_synced("/f\n"));
    end();
}

static void
a_failed_sync_fails_every_later_flush_but_a_bad_name_does_not(void)
{
    begin();
    check(put(&scene, "/a:b/f", "x") != DONE && flush(&scene) == DONE);
    check(put(&scene, "/f", "x") == DONE);
    sync_error = EIO;
    check(flush(&scene) == RETRY);
    sync_error = 0;
    check(flush(&scene) == RETRY);
    end();
}

static void
a_flush_on_smb_syncs_through_descriptors_that_may_write(void)
{
    const unsigned long types[] = { cifs, smb2 };

    for (size_t i = 0; i < sizeof types / sizeof *types; i++) {
        begin_on(types[i]);
        check(put(&scene, "/d/f", "x") == DONE && put(&scene, "/g", "x") == DONE);
        check(change(&scene, (struct change){ CHMOD, "/g", .mode = 0555 }) == DONE);
        check(flush(&scene) == DONE && was_synced("/d/f\n") && was_synced("/g\n"));
        bytes_free(&synced);
        check(put(&scene, "/new", "x") == DONE && move(&scene, "/new", "/d/f") == DONE);
        check(was_synced("/new\n")); /* before it replaces a file */
        check(drop_tree(&scene, "/d") == DONE && flush(&scene) == DONE);
        check(was_synced(BACKEND_TEMPORARY));
        check(put_empty((struct change){ PUT, "/e/read-only", .mode = 0444 }) == DONE);
        check(was_synced("/e/" BACKEND_TEMPORARY));
        end();
    }
}

static ssize_t
lack_xattr(int fd, const char *name, void *into, size_t capacity)
{
    (void) fd, (void) name, (void) into, (void) capacity;
    errno = ENODATA;
    return -1;
}

static void
a_durable_file_on_smb_needs_no_flush(void)
{
    begin_on(smb2);
    scene.kind->close(&scene.backend);
    mount.getxattr = lack_xattr; /* without extended attributes, any place flushes */
    scene.backend = scene_open(&scene, false);
    check(put_empty((struct change){ PUT, "/f", .mode = 0644, .is_durable = true }) == DONE);
    check(was_synced("/f\n"));
    end();
}

static const struct test tests[] = {
    { "a flush on SMB syncs through descriptors that may write",
        a_flush_on_smb_syncs_through_descriptors_that_may_write },
    { "a durable file on SMB needs no flush", a_durable_file_on_smb_needs_no_flush },
    { "a flush syncs each changed file and directory",
        a_flush_syncs_each_changed_file_and_directory },
    { "a flush after a removal syncs a new file", a_flush_after_a_removal_syncs_a_new_file },
    { "a rename hides no file from its sync", a_rename_hides_no_file_from_its_sync },
    { "a rename during a flush hides no file from it",
        a_rename_during_a_flush_hides_no_file_from_it },
    { "a file is synced before its mode forbids opening it",
        a_file_is_synced_before_its_mode_forbids_opening_it },
    { "many changes are synced ahead of the flush", many_changes_are_synced_ahead_of_the_flush },
    { "a file that an earlier handle left is synced once it is found",
        a_file_that_an_earlier_handle_left_is_synced_once_it_is_found },
    { "a failed sync fails every later flush, but a bad name does not",
        a_failed_sync_fails_every_later_flush_but_a_bad_name_does_not },
};

TEST_MAIN(tests)

/* The server is not root, and the directories have no write permission for their owner. */

#include "backends/local/local_internal.h"
#include "base/memory.h"
#include "tests/backends/support/folder.h"
#include "tests/backends/support/scene.h"

#include <sys/stat.h>
#include <unistd.h>

enum { NOBODY = 65534 };

static char *
place_of_nobody(void)
{
    char *place = folder_new();

    if (geteuid() == 0)
        check(chown(place, NOBODY, NOBODY) == 0 && seteuid(NOBODY) == 0);
    return place;
}

static void
remove_as_before(const char *place)
{
    check(seteuid(getuid()) == 0);
    folder_remove(place);
}

static const struct subject subject = { .kind = "local",
    .place_new = place_of_nobody,
    .place_remove = remove_as_before };

static mode_t
mode_on_disk(const struct scene *scene, const char *path)
{
    char *full = memory_print("%s%s", scene->place, path);
    struct stat found;

    check(stat(full, &found) == 0);
    free(full);
    return found.st_mode & 07777;
}

static bool
has_mode(struct scene *scene, const char *path, uint32_t mode)
{
    return lookup(scene, path) == DONE && scene->entry.mode == mode;
}

static void
begin_closed(struct scene *scene)
{
    scene_begin(scene, &subject);
    check(change(scene, (struct change){ .kind = MKDIR, .path = "/mod", .mode = 0555 }) == DONE);
}

static void
read_only_directories_take_writes_and_keep_their_mode(void)
{
    struct scene scene;

    begin_closed(&scene);
    check(put(&scene, "/mod/f", "x") == DONE && put(&scene, "/mod/sub/f", "x") == DONE);
    check(set_mode(&scene, "/mod/sub", 0500) == DONE && put(&scene, "/mod/sub/g", "x") == DONE);
    check(has_mode(&scene, "/mod", 0555) && has_mode(&scene, "/mod/sub", 0500));
    check(drop(&scene, "/mod/sub/f") == DONE && move(&scene, "/mod/f", "/mod/sub/h") == DONE);
    check(names_are(&scene, "/mod/sub", "g|h|"));
    check(flush(&scene) == DONE);
    check(mode_on_disk(&scene, "/mod") == 0555 && mode_on_disk(&scene, "/mod/sub") == 0500);
    scene_end(&scene);
}

static void
read_only_directories_can_be_moved(void)
{
    struct scene scene;

    begin_closed(&scene);
    check(put(&scene, "/mod/f", "x") == DONE && move(&scene, "/mod", "/a/b") == DONE);
    check(is_file(&scene, "/a/b/f", "x") && is_nothing(&scene, "/mod"));
    check(flush(&scene) == DONE && mode_on_disk(&scene, "/a/b") == 0555);
    scene_end(&scene);
}

static void
read_only_directories_are_removed_completely(void)
{
    struct scene scene;

    begin_closed(&scene);
    check(put(&scene, "/mod/sub/secret", "x") == DONE);
    check(set_mode(&scene, "/mod/sub", 0) == DONE);
    check(put(&scene, "/p/closed/secret", "x") == DONE);
    check(set_mode(&scene, "/p/closed", 0500) == DONE && set_mode(&scene, "/p", 0555) == DONE);
    check(drop_tree(&scene, "/mod") == DONE && put(&scene, "/p", "a file now") == DONE);
    check(drop(&scene, "/p") == DONE && folder_count(scene.place) == 0);
    scene_end(&scene);
}

/* The cache holds the directory twice, and evicts the expired entry while the other is in use. */
static void
a_directory_that_was_opened_again_stays_writable(void)
{
    struct scene scene;

    begin_closed(&scene);
    check(put(&scene, "/mod/f", "x") == DONE);
    usleep(2 * PARENT_TRUST_MS * 1000);
    for (int i = 0; i < 2 * PARENTS_MAX; i++) {
        char *path = memory_print("/mod/%d/f", i);

        check(put(&scene, path, "x") == DONE);
        free(path);
    }
    check(flush(&scene) == DONE && mode_on_disk(&scene, "/mod") == 0555);
    scene_end(&scene);
}

static void
the_end_of_one_upload_leaves_the_directory_writable_for_the_others(void)
{
    struct change file = { .kind = PUT, .path = "/mod/f", .mode = 0644, .size = 1 };
    struct scene scene;
    struct act first, second;

    begin_closed(&scene);
    check(put(&scene, "/mod/f", "x") == DONE && put(&scene, "/mod/g", "x") == DONE);
    act_begin(&first, &scene, file);
    check(flush(&scene) == DONE); /* empties the cache */
    file.path = "/mod/g";
    act_begin(&second, &scene, file);
    act_write(&first, "1", 1);
    check(act_wait(&first) == DONE);
    act_write(&second, "2", 1);
    check(act_wait(&second) == DONE && put(&scene, "/mod/h", "3") == DONE);
    check(is_file(&scene, "/mod/f", "1") && is_file(&scene, "/mod/g", "2"));
    check(flush(&scene) == DONE && mode_on_disk(&scene, "/mod") == 0555);
    scene_end(&scene);
}

/* The state after a crash between lending the write permission and restoring the mode. */
static void
a_lent_write_permission_is_not_reported(void)
{
    struct scene scene;
    char *mod;

    begin_closed(&scene);
    mod = memory_print("%s/mod", scene.place);
    check(chmod(mod, 04755) == 0 && has_mode(&scene, "/mod", 0555));
    check(put(&scene, "/mod/f", "x") == DONE && flush(&scene) == DONE);
    check(mode_on_disk(&scene, "/mod") == 0555);
    check(set_mode(&scene, "/mod", 0755) == DONE && has_mode(&scene, "/mod", 0755));
    free(mod);
    scene_end(&scene);
}

static void
an_unreadable_file_can_get_a_new_mode(void)
{
    struct scene scene;

    begin_closed(&scene);
    check(put(&scene, "/f", "x") == DONE && set_mode(&scene, "/f", 0) == DONE);
    check(set_mode(&scene, "/f", 0600) == DONE && is_file(&scene, "/f", "x"));
    scene_end(&scene);
}

static const struct test tests[] = {
    { "read-only directories take writes, and keep their mode",
        read_only_directories_take_writes_and_keep_their_mode },
    { "read-only directories can be moved", read_only_directories_can_be_moved },
    { "read-only directories are removed completely",
        read_only_directories_are_removed_completely },
    { "a directory that was opened again stays writable",
        a_directory_that_was_opened_again_stays_writable },
    { "the end of one upload leaves the directory writable for the others",
        the_end_of_one_upload_leaves_the_directory_writable_for_the_others },
    { "a lent write permission is not reported", a_lent_write_permission_is_not_reported },
    { "an unreadable file can get a new mode", an_unreadable_file_can_get_a_new_mode },
};

TEST_MAIN(tests)

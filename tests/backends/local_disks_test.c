/* The contract on a disk that stores fewer file attributes. tests/services/disk mounts the disk. */

#include "tests/backends/support/contract.h"
#include "tests/backends/support/folder.h"

static const struct subject subject = { .kind = "local",
    .place_new = folder_new,
    .place_remove = folder_remove };

/*
 * Skipped tests. The disk does not support their names. FUSE keeps a removed open file under
 * another name. The deepest tree takes minutes.
 */
static const char *const beyond_it[] = { "names_are_bytes", "list_in_byte_order",
    "put_survives_removed_parent", "remove_tree_goes_deep" };

static void
run(const char *name, void (*sentence)(const struct subject *))
{
    for (size_t i = 0; i < sizeof beyond_it / sizeof *beyond_it; i++)
        if (strcmp(name, beyond_it[i]) == 0)
            return;
    sentence(&subject);
}

#define SENTENCE(name, sentence)     \
    static void name(void)           \
    {                                \
        run(#name, contract_##name); \
    }
#include "tests/backends/support/contract.def"

/* exFAT treats the two names as equal. NTFS keeps two files, like most file systems. */
static void
a_colliding_name_is_refused_and_the_existing_file_stays(void)
{
    struct scene scene;

    scene_begin(&scene, &subject);
    check(put(&scene, "/d/notes", "lower") == DONE);
    if (put(&scene, "/d/NOTES", "UPPER") == DONE) {
        check(is_file(&scene, "/d/notes", "lower") && is_file(&scene, "/d/NOTES", "UPPER"));
        scene_end(&scene);
        return;
    }
    check(strstr(scene.report.text, "/d/notes") && strstr(scene.report.text, "/d/NOTES"));
    check(put(&scene, "/D/new", "x") == REFUSED && make(&scene, "/D") == REFUSED);
    check(put(&scene, "/f", "x") == DONE && move(&scene, "/f", "/d/Notes") == REFUSED);
    check(link_file(&scene, "/f", "/d/Notes") == REFUSED && is_file(&scene, "/f", "x"));
    check(is_nothing(&scene, "/d/NOTES") && is_nothing(&scene, "/D/notes"));
    check(drop(&scene, "/d/NOTES") == DONE && drop_tree(&scene, "/D") == DONE);
    check(is_file(&scene, "/d/notes", "lower"));
    check(move(&scene, "/d/notes", "/d/Notes") == DONE); /* the file's own name */
    check(is_file(&scene, "/d/Notes", "lower") && is_nothing(&scene, "/d/notes"));
    scene_end(&scene);
}

static void
an_impossible_name_is_refused_also_in_a_rename(void)
{
    struct scene scene;

    scene_begin(&scene, &subject);
    check(put(&scene, "/report", "precious") == DONE);
    if (move(&scene, "/report", "/report 10:30") != DONE) {
        check(scene.report.cause == CAUSE_INVALID_PATH);
        check(strstr(scene.report.text, "/report 10:30"));
        check(put(&scene, "/a:b", "x") == REFUSED && scene.report.cause == CAUSE_INVALID_PATH);
        check(put(&scene, "/a:b/c", "x") == REFUSED && scene.report.cause == CAUSE_INVALID_PATH);
        check(is_file(&scene, "/report", "precious"));
        check(names_are(&scene, "/", "report|"));
    }
    scene_end(&scene);
}

static const struct test tests[] = {
    { "a colliding name is refused, and the existing file stays",
        a_colliding_name_is_refused_and_the_existing_file_stays },
    { "an impossible name is refused, also in a rename",
        an_impossible_name_is_refused_also_in_a_rename },
#define SENTENCE(name, sentence) { sentence, name },
#include "tests/backends/support/contract.def"
};

TEST_MAIN(tests)

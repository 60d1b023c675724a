/* Paths for the versions of objects. The ids come from a service, or from a hostile manifest. */

#include "base/bucket/object_version.h"

#include "tests/check.h"

#include <stdlib.h>

static void
a_path_names_the_object_and_its_version(void)
{
    struct version_id id = version_id_encode("a/b+c"), found;
    char *path = object_version_path(&id, "/default/a b");

    check(strcmp(path, "/.knarr-prior/versions/a%2Fb%2Bc/default/a b") == 0);
    check(strcmp(object_version_split(path, &found), "/default/a b") == 0);
    check(strcmp(found.text, id.text) == 0);
    free(path);
}

static void
other_paths_name_no_version(void)
{
    static const char *const paths[] = { "/", "/default/a", OBJECT_VERSIONS, OBJECT_VERSIONS "/id",
        OBJECT_VERSIONS "x/id/a" };
    struct version_id id;

    for (size_t i = 0; i < sizeof paths / sizeof *paths; i++)
        check(object_version_split(paths[i], &id) == paths[i] && !id.text[0]);
}

static void
an_unusable_id_is_no_id(void)
{
    char too_long[VERSION_ID_BYTES + 1] = "";
    const char *const headers[] = { NULL, "", "null", ".", "..",
        memset(too_long, 'a', VERSION_ID_BYTES) };

    for (size_t i = 0; i < sizeof headers / sizeof *headers; i++) {
        const struct version_id id = version_id_encode(headers[i]);

        check(!object_version_path(&id, "/default/a"));
    }
    check(!version_id_parse(view_of("../a")).text[0]);
}

static const struct test tests[] = {
    { "a path names the object and its version", a_path_names_the_object_and_its_version },
    { "other paths name no version", other_paths_name_no_version },
    { "an unusable id is no id", an_unusable_id_is_no_id },
};

TEST_MAIN(tests)

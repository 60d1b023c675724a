#include "base/fault/fault.h"
#include "base/memory.h"
#include "tests/backends/support/folder.h"
#include "tests/backends/support/scene.h"

#include <fcntl.h>
#include <unistd.h>

enum { FILES = 20000, PAGE = 1000 };

static const struct subject subject = { .kind = "local",
    .place_new = folder_new_quick,
    .place_remove = folder_remove };

/* Create files directly, like an external program. */
static void
begin_with(struct scene *scene, int files, int name_bytes)
{
    scene_begin(scene, &subject);
    for (int i = 0; i < files; i++) {
        char *path = memory_print("%s/%0*x", scene->place, name_bytes, (unsigned) i * 2654435761u);
        const int fd = open(path, O_CREAT | O_EXCL | O_WRONLY, 0644);

        check(fd >= 0);
        close(fd);
        free(path);
    }
    fault_plan("");
}

static void
end(struct scene *scene)
{
    fault_plan(NULL);
    scene_end(scene);
}

static void
two_listings_of_a_changing_directory_read_it_once_each(void)
{
    const struct listing listing = { .path = "/", .limit = PAGE };
    struct names names[2] = { { .has_more = true }, { .has_more = true } };
    struct scene scene;
    size_t total = 0;

    begin_with(&scene, FILES, 8);
    for (int i = 0; names[i].has_more; i = !i) {
        check(blocking_list(scene_place(&scene), &listing, &names[i], &scene.report) == DONE);
        total += names[i].count;
        check(put(&scene, "/new", "x") == DONE && drop(&scene, "/new") == DONE);
    }
    check(total == 2 * FILES && fault_count("list") < 2 * FILES + 10);
    names_free(&names[0]);
    names_free(&names[1]);
    end(&scene);
}

static void
a_name_that_vanishes_while_it_is_listed_is_skipped(void)
{
    const struct listing listing = { .path = "/", .limit = 1 };
    struct names names = { 0 };
    struct scene scene;

    begin_with(&scene, 1, 8);
    check(put(&scene, "/b", "") == DONE && put(&scene, "/c", "") == DONE);
    check(blocking_list(scene_place(&scene), &listing, &names, &scene.report) == DONE);
    check(drop(&scene, "/b") == DONE);
    check(blocking_list(scene_place(&scene), &listing, &names, &scene.report) == DONE);
    check(names.count == 1 && strcmp(names.at->name, "c") == 0 && !names.has_more);
    names_free(&names);
    end(&scene);
}

static void
an_unfinished_listing_leaves_nothing_open(void)
{
    struct scene scene;
    char last[NAME_BYTES_MAX + 1];
    size_t count;
    bool has_more;
    const int open_files = folder_open_files();

    begin_with(&scene, 3 * PAGE, 8);
    check(make(&scene, "/other") == DONE);
    check(list_page(&scene, "/", "", PAGE, &count, &has_more, last) == DONE && has_more);
    check(list_page(&scene, "/other", "", PAGE, &count, &has_more, last) == DONE && !has_more);
    check(list_page(&scene, "/", last, PAGE, &count, &has_more, last) == DONE && has_more);
    end(&scene);
    check(folder_open_files() == open_files);
}

static const struct test tests[] = {
    { "two listings of a changing directory read it once each",
        two_listings_of_a_changing_directory_read_it_once_each },
    { "a name that vanishes while it is listed is skipped",
        a_name_that_vanishes_while_it_is_listed_is_skipped },
    { "an unfinished listing leaves nothing open", an_unfinished_listing_leaves_nothing_open },
};

TEST_MAIN(tests)

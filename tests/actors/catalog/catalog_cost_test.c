/*
 * catalog_cost_test - the work that stops all writes stays small, however long the backlog is.
 */

#include "tests/actors/support/catalog_fixture.h"
#include "tests/check.h"

#include <stdio.h>
#include <sys/param.h>

enum { MANY = 9000 }; /* more than one catalog_forget_some() looks at */

static const char *
path_of(const char *directory, int number)
{
    static char path[64];

    snprintf(path, sizeof path, "%s/%05d", directory, number);
    return path;
}

static void
put_many(const char *directory, int count, enum change_kind kind)
{
    for (int i = 0; i < count; i++)
        catalog_row_put(catalog,
            &(struct catalog_row){ .path = path_of(directory, i), .seq = 1, .kind = kind });
}

static bool
count_row(void *count, const struct catalog_row *row)
{
    (void) row;
    ++*(int *) count;
    return true;
}

static int
tombstones_below(const char *directory)
{
    int count = 0;

    catalog_tombstones(catalog, directory, count_row, &count);
    return count;
}

/*
 * A backup has missed two renames of a directory, and has now seen all rows. It holds the first
 * rename's tombstones back as failed paths, so only the second one's can go.
 */
static void
begin_with_two_renames(int files)
{
    begin_catalog();
    put_many("/a", files, PUT);
    catalog_tree_remove(catalog, &(struct catalog_tree){ "/a", "/b", 2, 0 });
    catalog_tree_remove(catalog, &(struct catalog_tree){ "/b", "/c", 3, 0 });
    for (int i = 0; i < files; i++)
        put_failed(1, path_of("/a", i), 1, 0);
    catalog_steps(catalog);
}

static int
steps_to_forget_all(int files)
{
    int steps;

    begin_with_two_renames(files);
    catalog_forget_passed(catalog, catalog_head(catalog));
    steps = catalog_steps(catalog);
    check(tombstones_below("/a") == files && tombstones_below("/b") == 0);
    end_catalog();
    return steps;
}

static void
tombstones_behind_failed_paths_go_in_linear_time(void)
{
    check(steps_to_forget_all(4000) < 5 * steps_to_forget_all(1000));
}

/* Forget in parts until nothing else can go, and return the steps of the longest part. */
static int
steps_of_longest_part(int files)
{
    int longest = 0;

    begin_with_two_renames(files);
    for (int parts = 0; parts < 10; parts++) {
        int steps;

        catalog_forget_some(catalog, catalog_head(catalog));
        steps = catalog_steps(catalog);
        longest = MAX(longest, steps);
    }
    check(tombstones_below("/a") == files && tombstones_below("/b") == 0);
    end_catalog();
    return longest;
}

static void
a_part_does_not_grow_with_the_tombstones(void)
{
    const int steps = steps_of_longest_part(2 * MANY);

    check(steps_of_longest_part(4 * MANY) < steps + steps / 10);
}

static void
the_parts_return_to_a_path_that_no_longer_fails(void)
{
    begin_catalog();
    put_many("/a", MANY, REMOVE);
    put_failed(1, path_of("/a", 0), 1, 0);
    check(catalog_forget_some(catalog, catalog_head(catalog)));
    check(catalog_failed_delete(catalog, 1, path_of("/a", 0)));
    while (catalog_forget_some(catalog, catalog_head(catalog)))
        ;
    check(tombstones_below("/") == 0 && catalog_forgotten(catalog) == catalog_head(catalog));
    end_catalog();
}

static void
a_rename_stays_until_the_part_with_its_last_tombstone(void)
{
    begin_catalog();
    put_many("/a", MANY, PUT);
    catalog_tree_remove(catalog, &(struct catalog_tree){ "/a", "/b", 2, 0 });
    catalog_rename_put(catalog, "/a", "/b", 2);
    check(catalog_forget_some(catalog, catalog_head(catalog)));
    check(tombstones_below("/a") > 0 && catalog_was_moved(catalog, "/a/x", 1));
    catalog_forget_some(catalog, catalog_head(catalog));
    check(tombstones_below("/a") == 0 && !catalog_was_moved(catalog, "/a/x", 1));
    end_catalog();
}

static int
steps_beside_pending_renames(int count)
{
    uint64_t passed;
    int steps;

    begin_catalog();
    put_many("/passed", 1, REMOVE);
    passed = catalog_head(catalog);
    put_many("/pending", 1, PUT);
    for (int i = 0; i < count; i++)
        catalog_rename_put(catalog, path_of("/a", i), "/b", 2 + (uint64_t) i);
    catalog_steps(catalog);
    catalog_forget_some(catalog, passed);
    steps = catalog_steps(catalog);
    end_catalog();
    return steps;
}

static void
pending_renames_cost_nothing(void)
{
    check(steps_beside_pending_renames(1000) == steps_beside_pending_renames(2));
}

static const struct test tests[] = {
    { "tombstones behind failed paths go in linear time",
        tombstones_behind_failed_paths_go_in_linear_time },
    { "a part does not grow with the tombstones", a_part_does_not_grow_with_the_tombstones },
    { "the parts return to a path that no longer fails",
        the_parts_return_to_a_path_that_no_longer_fails },
    { "a rename stays until the part with its last tombstone",
        a_rename_stays_until_the_part_with_its_last_tombstone },
    { "pending renames cost nothing", pending_renames_cost_nothing },
};

TEST_MAIN(tests)

/*
 * catalog_secrets_test - what the catalog's files show of rows that were replaced.
 */

#include "tests/actors/support/catalog_fixture.h"
#include "tests/check.h"

#include <stdlib.h>

enum { ROWS = 5000 };

/* Write rows of many sizes in a scattered order, which makes SQLite move them between its pages. */
static void
put_rows(int stride, const char *text)
{
    char path[32], attributes[512];

    for (int i = 0; i < ROWS; i++) {
        const int number = i * stride % ROWS;

        snprintf(path, sizeof path, "/%d", number);
        snprintf(attributes, sizeof attributes, "%-*s", 20 + number * 7 % 400, text);
        catalog_row_put(catalog,
            &(struct catalog_row){ .path = path,
                .seq = 1,
                .kind = PUT,
                .size = 1,
                .attributes = view_of(attributes) });
    }
    check(catalog_checkpoint(catalog, 1, &catalog_report) == DONE);
}

static bool
files_show(const char *text)
{
    char command[160];

    snprintf(command, sizeof command, "grep -rq %s %s", text, catalog_directory);
    return system(command) == 0;
}

static void
nothing_is_left_of_replaced_rows_and_the_totals_stay(void)
{
    begin_catalog();
    put_rows(1237, "plain-attribute");
    put_rows(101, "encrypted");
    check(files_show("plain-attribute"));
    catalog_erase_remnants(catalog);
    check(!files_show("plain-attribute") && files_show("encrypted"));
    check(catalog_totals(catalog).files == ROWS && catalog_totals(catalog).bytes == ROWS);
    end_catalog();
}

static const struct test tests[] = {
    { "nothing is left of replaced rows, and the totals stay",
        nothing_is_left_of_replaced_rows_and_the_totals_stay },
};

TEST_MAIN(tests)

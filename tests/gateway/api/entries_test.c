#include "gateway/api/entries.h"
#include "tests/check.h"

#include <stdio.h>

static const char base[] = "viking://resources/";

/* Check the order. "b/" is a directory. `wanted` has a space after each name. */
static void
expect(struct entries entries, const char *const *names, const char *wanted)
{
    char found[400] = "";

    entries.base = strlen(base);
    for (size_t i = 0; names[i]; i++) {
        char uri[100];
        const size_t length = strlen(names[i]);
        const bool is_directory = names[i][length - 1] == '/';

        snprintf(uri, sizeof uri, "%s%.*s", base, (int) (length - is_directory), names[i]);
        entries_add(&entries,
            &(struct knarr_entry){ .uri = uri, .is_directory = is_directory, .mtime_ns = 100 - i });
    }
    entries_finish(&entries);
    for (size_t i = 0; i < entries.count; i++) {
        strcat(found, entries.at[i].uri + strlen(base));
        strcat(found, " ");
    }
    entries_fini(&entries);
    if (strcmp(found, wanted) != 0)
        fprintf(stderr, "found  %s\nwanted %s\n", found, wanted);
    check(strcmp(found, wanted) == 0);
}

static void
directories_come_first_and_case_does_not_count(void)
{
    const char *const names[] = { "B", "a", "C/", "b/", "c", NULL };

    expect((struct entries){ .limit = 10 }, names, "b C a B c ");
    expect((struct entries){ .limit = 10, .is_descending = true }, names, "C b c B a ");
    expect((struct entries){ .limit = 10, .by_mtime = true }, names, "b C c a B ");
    expect((struct entries){ .limit = 10, .directories_only = true }, names, "b C ");
}

static void
a_directory_is_followed_by_its_content(void)
{
    const char *const names[] = { "x-y", "x/", "x/b", "x/a/", "x/a/z", "a", "x.y/", "x.y/q", NULL };

    expect((struct entries){ .limit = 10 }, names, "x x/a x/a/z x/b x.y x.y/q a x-y ");
}

static void
a_page_is_cut_from_the_whole_order(void)
{
    struct entries entries = { .base = strlen(base), .offset = 2, .limit = 3 };

    for (unsigned i = 0; i < 50000; i++) {
        char uri[100];

        snprintf(uri, sizeof uri, "%s%05u", base, i * 7919 % 50000);
        entries_add(&entries, &(struct knarr_entry){ .uri = uri });
    }
    entries_finish(&entries);
    check(entries.count == 3 && entries.has_more);
    check(strcmp(entries.at[0].uri + strlen(base), "00002") == 0);
    check(strcmp(entries.at[2].uri + strlen(base), "00004") == 0);
    entries_fini(&entries);
}

static const struct test tests[] = {
    { "directories come first, and case does not count",
        directories_come_first_and_case_does_not_count },
    { "a directory is followed by its content", a_directory_is_followed_by_its_content },
    { "a page is cut from the whole order", a_page_is_cut_from_the_whole_order },
};

TEST_MAIN(tests)

/*
 * roster_test - the directory with the keys of workers.
 */
#include "conf/roster.h"

#include "base/fault/fault.h"
#include "tests/check.h"
#include "tests/conf/support/parsed.h"

#include <czmq.h>

/* Save a new worker key to `file` in the working directory. */
static void
put(const char *file, char text[41])
{
    zcert_t *made = zcert_new();

    check(made && zcert_save_public(made, file) == 0);
    snprintf(text, 41, "%s", zcert_public_txt(made));
    zcert_destroy(&made);
}

static void
a_backup_has_the_keys_in_its_files_and_no_others(void)
{
    static const char *const others[] = { "server", "server..2", "farther", "fa", "far.2", ".far",
        "..far", "far..2_secret" };
    struct roster roster;
    char first[41], second[41], other[41];

    enter_new_directory();
    put("far..old laptop", second);
    put("far", first);
    for (size_t i = 0; i < sizeof others / sizeof *others; i++) {
        put(others[i], other);
        roster_read(&roster, ".", "far");
        check(roster.count == 2 && !roster_has(&roster, other));
        check(strcmp(roster.keys[0].text, first) == 0 && roster_has(&roster, second));
        check(strcmp(roster.keys[1].backup, "far") == 0);
        roster_clear(&roster);
    }
    check(remove("far") == 0);
    roster_read(&roster, ".", "far");
    check(roster.count == 1 && !roster_has(&roster, first) && roster_has(&roster, second));
    roster_clear(&roster);
    leave_directory();
}

static void
files_without_a_key_are_skipped(void)
{
    struct roster roster;
    char key[41];
    FILE *file;

    enter_new_directory();
    roster_read(&roster, "not there", NULL);
    check(roster.count == 0 && !roster_has(&roster, ""));
    check(mkdir("near", 0700) == 0 && symlink("/nowhere", "near..2") == 0);
    file = fopen("near..3", "w");
    check(file && fputs("curve\n    public-key = \"abc\"\n", file) > 0 && fclose(file) == 0);
    put("far", key);
    put("server", key);
    roster_read(&roster, ".", NULL);
    check(roster.count == 1 && strcmp(roster.keys[0].backup, "far") == 0);
    roster_clear(&roster);
    leave_directory();
}

static void
a_duplicate_is_found_by_its_key(void)
{
    struct roster roster = { 0 };
    char first[41], second[41];

    enter_new_directory();
    put("far", first);
    put("server", second);
    check(system("cp far far~ && cp server near") == 0);
    roster_refresh(&roster, ".");
    check(roster.count == 4 && roster_has(&roster, first) && roster_has(&roster, second));
    check(!roster_find_duplicate(&roster, 0) &&
        strcmp(roster_find_duplicate(&roster, 1)->file, "./far") == 0);
    check(!roster_find_duplicate(&roster, 2) &&
        strcmp(roster_find_duplicate(&roster, 3)->file, "./near") == 0);
    roster_clear(&roster);
    leave_directory();
}

static void
a_refresh_marks_new_keys(void)
{
    struct roster roster = { 0 };
    char key[41];

    enter_new_directory();
    put("far", key);
    put("near", key);
    roster_refresh(&roster, ".");
    check(roster.count == 2 && roster.keys[0].is_new && roster.keys[1].is_new);
    check(remove("near") == 0);
    put("near", key);
    roster_refresh(&roster, ".");
    check(roster.count == 2 && !roster.keys[0].is_new && roster.keys[1].is_new);
    check(roster_has(&roster, key));
    check(remove("near") == 0);
    roster_refresh(&roster, ".");
    check(roster.count == 1 && !roster_has(&roster, key));
    roster_clear(&roster);
    leave_directory();
}

static void
a_listing_that_breaks_off_is_an_error(void)
{
    struct roster roster;
    struct report report;
    char key[41];

    enter_new_directory();
    put("far", key);
    put("near", key);
    roster_read(&roster, "missing", NULL);
    check(roster.count == 0 && roster_check(&roster, "missing", &report) == DONE);
    fault_plan("call=list when=2 do=EIO");
    roster_read(&roster, ".", NULL);
    fault_plan(NULL);
    check(roster.count == 1 && roster_check(&roster, ".", &report) == RETRY);
    roster_clear(&roster);
    leave_directory();
}

static const struct test tests[] = {
    { "a backup has the keys in its files, and no others",
        a_backup_has_the_keys_in_its_files_and_no_others },
    { "a duplicate is found by its key", a_duplicate_is_found_by_its_key },
    { "a refresh marks new keys", a_refresh_marks_new_keys },
    { "files without a key are skipped", files_without_a_key_are_skipped },
    { "a listing that breaks off is an error", a_listing_that_breaks_off_is_an_error },
};

TEST_MAIN(tests)

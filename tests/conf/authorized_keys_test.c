/*
 * authorized_keys_test - the directory with the keys of workers.
 */
#include "conf/authorized_keys.h"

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
    struct authorized_keys authorized;
    char first[41], second[41], other[41];

    enter_new_directory();
    put("far..old laptop", second);
    put("far", first);
    for (size_t i = 0; i < sizeof others / sizeof *others; i++) {
        put(others[i], other);
        authorized_keys_read(&authorized, ".", "far");
        check(authorized.count == 2 && !authorized_keys_has(&authorized, other));
        check(strcmp(authorized.keys[0].text, first) == 0 &&
            authorized_keys_has(&authorized, second));
        check(strcmp(authorized.keys[1].backup, "far") == 0);
        authorized_keys_clear(&authorized);
    }
    check(remove("far") == 0);
    authorized_keys_read(&authorized, ".", "far");
    check(authorized.count == 1 && !authorized_keys_has(&authorized, first) &&
        authorized_keys_has(&authorized, second));
    authorized_keys_clear(&authorized);
    leave_directory();
}

static void
files_without_a_key_are_skipped(void)
{
    struct authorized_keys authorized;
    char key[41];
    FILE *file;

    enter_new_directory();
    authorized_keys_read(&authorized, "not there", NULL);
    check(authorized.count == 0 && !authorized_keys_has(&authorized, ""));
    check(mkdir("near", 0700) == 0 && symlink("/nowhere", "near..2") == 0);
    file = fopen("near..3", "w");
    check(file && fputs("curve\n    public-key = \"abc\"\n", file) > 0 && fclose(file) == 0);
    put("far", key);
    put("server", key);
    authorized_keys_read(&authorized, ".", NULL);
    check(authorized.count == 1 && strcmp(authorized.keys[0].backup, "far") == 0);
    authorized_keys_clear(&authorized);
    leave_directory();
}

static void
a_duplicate_is_found_by_its_key(void)
{
    struct authorized_keys authorized = { 0 };
    char first[41], second[41];

    enter_new_directory();
    put("far", first);
    put("server", second);
    check(system("cp far far~ && cp server near") == 0);
    authorized_keys_refresh(&authorized, ".");
    check(authorized.count == 4 && authorized_keys_has(&authorized, first) &&
        authorized_keys_has(&authorized, second));
    check(!authorized_keys_find_duplicate(&authorized, 0) &&
        strcmp(authorized_keys_find_duplicate(&authorized, 1)->file, "./far") == 0);
    check(!authorized_keys_find_duplicate(&authorized, 2) &&
        strcmp(authorized_keys_find_duplicate(&authorized, 3)->file, "./near") == 0);
    authorized_keys_clear(&authorized);
    leave_directory();
}

static void
a_refresh_marks_new_keys(void)
{
    struct authorized_keys authorized = { 0 };
    char key[41];

    enter_new_directory();
    put("far", key);
    put("near", key);
    authorized_keys_refresh(&authorized, ".");
    check(authorized.count == 2 && authorized.keys[0].is_new && authorized.keys[1].is_new);
    check(remove("near") == 0);
    put("near", key);
    authorized_keys_refresh(&authorized, ".");
    check(authorized.count == 2 && !authorized.keys[0].is_new && authorized.keys[1].is_new);
    check(authorized_keys_has(&authorized, key));
    check(remove("near") == 0);
    authorized_keys_refresh(&authorized, ".");
    check(authorized.count == 1 && !authorized_keys_has(&authorized, key));
    authorized_keys_clear(&authorized);
    leave_directory();
}

static void
a_listing_that_breaks_off_is_an_error(void)
{
    struct authorized_keys authorized;
    struct report report;
    char key[41];

    enter_new_directory();
    put("far", key);
    put("near", key);
    authorized_keys_read(&authorized, "missing", NULL);
    check(authorized.count == 0 && authorized_keys_check(&authorized, "missing", &report) == DONE);
    fault_plan("call=list when=2 do=EIO");
    authorized_keys_read(&authorized, ".", NULL);
    fault_plan(NULL);
    check(authorized.count == 1 && authorized_keys_check(&authorized, ".", &report) == RETRY);
    authorized_keys_clear(&authorized);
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

/*
 * catalog_damage_test - the state of a catalog after failures and damage.
 */

#include "tests/actors/support/catalog_fixture.h"
#include "tests/check.h"

#include <fcntl.h>
#include <signal.h>
#include <sqlite3.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

static void
numbers_are_saved_with_the_checkpoint(void)
{
    begin_catalog();
    check(catalog_checkpoint_seq(catalog) == 0 && catalog_number(catalog, "epoch") == 0);
    check(catalog_set_number(catalog, "epoch", UINT64_MAX, &catalog_report) == DONE);
    check(catalog_number(catalog, "epoch") == UINT64_MAX);
    reopen_catalog();
    check(catalog_number(catalog, "epoch") == 0);
    check(catalog_set_number(catalog, "epoch", 4, &catalog_report) == DONE);
    check(catalog_checkpoint(catalog, 77, &catalog_report) == DONE);
    check(catalog_set_number(catalog, "epoch", 5, &catalog_report) == DONE);
    reopen_catalog();
    check(catalog_number(catalog, "epoch") == 4 && catalog_checkpoint_seq(catalog) == 77);
    end_catalog();
}

static void
a_crash_goes_back_to_the_checkpoint(void)
{
    int status;
    pid_t child;

    begin_catalog();
    catalog_close(&catalog);
    child = fork();
    if (child == 0) {
        check(catalog_open(&catalog, catalog_directory, &catalog_report) == DONE);
        put_failed(1, "/before", 1, 8);
        check(catalog_checkpoint(catalog, 1, &catalog_report) == DONE);
        for (int i = 0; i < 50000; i++) { /* more than the cache holds */
            char path[64];

            snprintf(path, sizeof path, "/after/%d", i);
            put_failed(1, path, 2, 8);
        }
        catalog_failed_delete(catalog, 1, "/before");
        _exit(0);
    }
    check(waitpid(child, &status, 0) == child && status == 0);
    check(catalog_open(&catalog, catalog_directory, &catalog_report) == DONE);
    check(catalog_checkpoint_seq(catalog) == 1);
    check(lacks(1, "/before") && !lacks(1, "/after/0") && count_failed(1) == 1);
    end_catalog();
}

static void
overwrite(const char *bytes, size_t length, off_t offset)
{
    int fd = open(catalog_file, O_RDWR | O_CREAT, 0600);

    check(fd >= 0 && pwrite(fd, bytes, length, offset) == (ssize_t) length);
    close(fd);
}

static void
a_file_that_is_no_database_is_refused(void)
{
    char junk[8192];

    memset(junk, 'j', sizeof junk);
    begin_catalog();
    catalog_close(&catalog);
    overwrite(junk, sizeof junk, 0);
    check(catalog_open(&catalog, catalog_directory, &catalog_report) == REFUSED);
    check(!catalog && catalog_report.cause == CAUSE_DAMAGED);
    check(
        strstr(catalog_report.text, catalog_file) && strstr(catalog_report.text, "knarr recover"));
    end_catalog();
}

static void
a_page_that_is_damaged_is_never_taken_for_no_rows(void)
{
    char junk[4096];
    struct catalog_failed failed;

    memset(junk, 0xff, sizeof junk);
    begin_catalog();
    for (int i = 0; i < 5000; i++) {
        char path[64];

        snprintf(path, sizeof path, "/some/directory/or/other/%d", i);
        put_failed(1, path, (uint64_t) i + 1, 1);
        check(i % 1000 || catalog_checkpoint(catalog, (uint64_t) i, &catalog_report) == DONE);
    }
    check(catalog_checkpoint(catalog, 5000, &catalog_report) == DONE);
    catalog_close(&catalog);
    for (off_t page = 8; page < 60; page++) /* earlier pages hold the schema */
        overwrite(junk, sizeof junk, page * 4096);
    if (catalog_open(&catalog, catalog_directory, &catalog_report) == DONE) {
        for (int i = 0; i < 5000; i++) {
            char path[64];

            snprintf(path, sizeof path, "/some/directory/or/other/%d", i);
            catalog_failed_get(catalog, 1, path, &failed);
        }
        check(catalog_checkpoint(catalog, 9999, &catalog_report) == REFUSED);
    }
    check(catalog_report.cause == CAUSE_DAMAGED);
    end_catalog();
}

static void
execute(const char *sql)
{
    sqlite3 *db;

    check(sqlite3_open(catalog_file, &db) == SQLITE_OK);
    check(sqlite3_exec(db, sql, NULL, NULL, NULL) == SQLITE_OK);
    sqlite3_close(db);
}

static void
another_format_is_refused(void)
{
    begin_catalog();
    catalog_close(&catalog);
    execute("PRAGMA user_version = 1000");
    check(catalog_open(&catalog, catalog_directory, &catalog_report) == REFUSED);
    check(catalog_report.cause == CAUSE_CONFIG && strstr(catalog_report.text, "format 1000"));
    check(strstr(catalog_report.text, "use the version of knarr that wrote"));
    end_catalog();
}

static void
another_programs_database_is_refused(void)
{
    begin_catalog();
    catalog_close(&catalog);
    check(unlink(catalog_file) == 0);
    execute("CREATE TABLE addresses (name TEXT)");
    check(catalog_open(&catalog, catalog_directory, &catalog_report) == REFUSED);
    check(catalog_report.cause == CAUSE_CONFIG &&
        strstr(catalog_report.text, "some other program's"));
    end_catalog();
}

static void
the_catalog_is_exclusive_and_private_to_its_owner(void)
{
    struct catalog *second;
    struct stat status;

    begin_catalog();
    check(catalog_open(&second, catalog_directory, &catalog_report) == RETRY);
    check(!second && catalog_report.cause == CAUSE_BUSY);
    check(stat(catalog_file, &status) == 0 && (status.st_mode & 0777) == 0600);
    end_catalog();
}

static void
a_missing_directory_is_reported(void)
{
    check(catalog_open(&catalog, "/tmp/knarr-no-such-directory", &catalog_report) == REFUSED);
    check(!catalog && catalog_report.cause == CAUSE_NOT_FOUND &&
        strstr(catalog_report.text, "catalog.db"));
}

/* The file system refuses a write. The open transaction must not be committed. */
static void
a_failure_that_ends_the_transaction_is_final(void)
{
    int status;
    pid_t child;

    begin_catalog();
    put_failed(1, "/kept", 1, 1);
    check(catalog_checkpoint(catalog, 1, &catalog_report) == DONE);
    catalog_close(&catalog);
    child = fork();
    if (child == 0) {
        const struct rlimit little = { 100000, 100000 };

        check(catalog_open(&catalog, catalog_directory, &catalog_report) == DONE);
        signal(SIGXFSZ, SIG_IGN);
        check(setrlimit(RLIMIT_FSIZE, &little) == 0);
        for (int i = 0; i < 200000 && !catalog_is_broken(catalog, &catalog_report); i++) {
            char path[64];

            snprintf(path, sizeof path, "/refused/%d", i);
            put_failed(1, path, 2, 0);
        }
        check(catalog_is_broken(catalog, &catalog_report));
        check(catalog_checkpoint(catalog, 2, &catalog_report) == RETRY);
        check(catalog_checkpoint_seq(catalog) == 1);
        _exit(0);
    }
    check(waitpid(child, &status, 0) == child && status == 0);
    check(catalog_open(&catalog, catalog_directory, &catalog_report) == DONE);
    check(catalog_checkpoint_seq(catalog) == 1 && count_failed(1) == 1 && lacks(1, "/kept"));
    end_catalog();
}

static const struct test tests[] = {
    { "numbers are saved with the checkpoint", numbers_are_saved_with_the_checkpoint },
    { "a crash goes back to the checkpoint", a_crash_goes_back_to_the_checkpoint },
    { "a file that is no database is refused", a_file_that_is_no_database_is_refused },
    { "a page that is damaged is never taken for no rows",
        a_page_that_is_damaged_is_never_taken_for_no_rows },
    { "another format is refused", another_format_is_refused },
    { "another program's database is refused", another_programs_database_is_refused },
    { "the catalog is exclusive and private to its owner",
        the_catalog_is_exclusive_and_private_to_its_owner },
    { "a missing directory is reported", a_missing_directory_is_reported },
    { "a failure that ends the transaction is final",
        a_failure_that_ends_the_transaction_is_final },
};

TEST_MAIN(tests)

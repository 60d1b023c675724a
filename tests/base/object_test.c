#include "base/names/object.h"

#include "base/names/uri.h"
#include "tests/check.h"

static char path[PATH_BYTES_MAX + 1], uri[URI_BYTES_MAX + 1];
static struct report report;

static enum outcome
resolve(const char *text)
{
    return uri_to_path(view_of(text), view_of("a"), view_of("ada"), path, &report);
}

static void
buckets_have_the_names_of_s3(void)
{
    static const char *const good[] = { "abc", "a-b.c9", "1.2.3", "1.2.3.a" };
    static const struct {
        const char *name, *flaw;
    } bad[] = {
        { "ab", "3 to 63" },
        { "a123456789b123456789c123456789d123456789e123456789f123456789g123", "3 to 63" },
        { "Abc", "small letters" },
        { "a_c", "small letters" },
        { "-bc", "begin and end" },
        { "ab.", "begin and end" },
        { UPLOADS_BUCKET, "begin and end" },
        { "a..b", "both sides" },
        { "a-.b", "both sides" },
        { "10.0.0.1", "IP address" },
    };

    for (size_t i = 0; i < sizeof good / sizeof *good; i++)
        check(!bucket_name_flaw(view_of(good[i])));
    for (size_t i = 0; i < sizeof bad / sizeof *bad; i++) {
        const char *flaw = bucket_name_flaw(view_of(bad[i].name));

        check(flaw && strstr(flaw, bad[i].flaw));
    }
}

static void
a_uri_and_its_path_lead_to_each_other(void)
{
    static const struct {
        const char *uri, *path, *shown; /* NULL: as the URI */
    } rows[] = {
        { "s3://", "", NULL },
        { "s3://pics/", "/pics", "s3://pics" },
        { "s3://pics/2024/a b#?.jpg", "/pics/2024/a b#?.jpg", NULL },
        { "s3://pics/d/%", "/pics/d/%", NULL },
        { "s3://pics/%=a", "/pics/%=a", NULL },
        { "s3://pics/%a", "/pics/%%25a", NULL },
        { "s3://pics/%!%a", "/pics/%a", NULL },
        { "s3://pics/%%2E.", "/pics/%%2E.", NULL },
        { "s3://pics/.Sync_Log.json", "/pics/%%2ESync_Log.json", NULL },
        { "s3://pics/.knarr-place", "/pics/%%2Eknarr-place", NULL },
        { "s3://pics/a%20b%23", "/pics/a%20b#", "s3://pics/a%20b#" },
        { "s3://pics/{calendar:day}", "/pics/{calendar:day}", "s3://pics/%7Bcalendar:day}" },
        { "s3://pics/C:\\a", "/pics/C:\\a", "s3://pics/C%3A%5Ca" },
        { "s3://.uploads/1", "/.uploads/1", NULL },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        check(resolve(rows[i].uri) == DONE && path_is_in_buckets(view_of(path)));
        check(strcmp(path + strlen("/a/buckets"), rows[i].path) == 0);
        check(path_to_uri(view_of(path), uri));
        check(strcmp(uri, rows[i].shown ? rows[i].shown : rows[i].uri) == 0);
    }
}

static void
bad_uris_are_refused(void)
{
    static const struct {
        const char *uri, *reason;
    } rows[] = {
        { "s3://Pics/a", "small letters" },
        { "s3://../resources", "name of a bucket" },
        { "s3://pics/../../resources", "not followed" },
        { "s3://pics/a//b", "empty" },
        { "s3:/pics", "must begin with" },
        { "viking://buckets/pics", "Invalid scope" },
    };
    char longest[300] = "s3://pics/";

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        check(resolve(rows[i].uri) == REFUSED && strstr(report.text, rows[i].reason));
    memset(longest + strlen(longest), 'x', NAME_BYTES_MAX);
    check(resolve(longest) == DONE);
    strcat(longest, "x");
    check(resolve(longest) == REFUSED && strstr(report.text, "longer than 255"));
    check(!path_to_uri(view_of("/a/buckets/Pics/a"), uri));
    check(!path_to_uri(view_of("/a/buckets/pics/.redirect.json"), uri));
    check(resolve("s3://pics") == DONE);
    check(uri_permits(URI_FILE, view_of("s3://pics"), view_of(path), &report) == REFUSED);
    check(uri_permits(URI_REMOVAL, view_of("s3://pics"), view_of(path), &report) == DONE);
}

static void
check_name(const char *name)
{
    char *expected = memory_print("/a/buckets/pics/%s", name);

    check(!path_flaw(view_of(expected)) && path_to_uri(view_of(expected), uri));
    check(resolve(uri) == DONE && strcmp(path, expected) == 0);
    check(uri_permits(URI_FILE, view_of(uri), view_of(path), &report) == DONE);
    free(expected);
}

static void
check_part(struct view part, const char *prefix)
{
    struct bytes name = { NULL, 0, 0 }, back = { NULL, 0, 0 };

    bytes_add_text(&name, prefix);
    object_add_name(&name, part);
    check(object_add_part(&back, bytes_view(&name)) && view_equal(bytes_view(&back), part));
    check_name(bytes_text(&name));
    bytes_free(&name);
    bytes_free(&back);
}

/* All texts of up to five pieces. */
static void
every_part_and_every_name_comes_back(void)
{
    static const char *const pieces[] = { "%", ".", "=", "!", "25", "2E", "a", "\\", ".knarr" };
    enum { PIECES = sizeof pieces / sizeof *pieces, TEXTS = 66430 };

    for (unsigned number = 0; number < TEXTS; number++) {
        char text[64] = "";

        for (unsigned rest = number; rest > 0; rest = (rest - 1) / PIECES)
            strcat(text, pieces[(rest - 1) % PIECES]);
        check_part(view_of(text), "");
        check_part(view_of(text), OBJECT_SHADOWED);
        if (*text && *text != '.')
            check_name(text);
    }
}

static void
only_one_directory_has_the_uploads(void)
{
    check(path_is_in_uploads(view_of("/a/buckets/.uploads")));
    check(path_is_in_uploads(view_of("/a/buckets/.uploads/u/1")));
    check(!path_is_in_uploads(view_of("/a/buckets/pics/.uploads")));
    check(!path_is_in_uploads(view_of("/a/resources/buckets/.uploads")));
    check(!path_is_in_uploads(view_of("/")) && !path_is_in_buckets(view_of("/buckets")));
}

static void
only_one_bucket_has_the_snapshot(void)
{
    check(path_is_in_snapshot(view_of(SNAPSHOT_DIRECTORY)) &&
        path_is_in_snapshot(view_of(SNAPSHOT_LIST)));
    check(!path_is_in_snapshot(view_of(SNAPSHOT_DIRECTORY "s/list")));
    check(!path_is_in_snapshot(view_of("/default/resources/" SNAPSHOT_BUCKET)));
    check(!path_is_in_snapshot(view_of("/default/buckets")) && !path_is_in_snapshot(view_of("")));
}

static const struct test tests[] = {
    { "buckets have the names of s3", buckets_have_the_names_of_s3 },
    { "a uri and its path lead to each other", a_uri_and_its_path_lead_to_each_other },
    { "bad uris are refused", bad_uris_are_refused },
    { "every part and every name comes back", every_part_and_every_name_comes_back },
    { "only one directory has the uploads", only_one_directory_has_the_uploads },
    { "only one bucket has the snapshot", only_one_bucket_has_the_snapshot },
};

TEST_MAIN(tests)

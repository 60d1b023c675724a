/*
 * served_test - which paths and keys a region gets, and the settings that name them.
 */
#include "base/cleanup.h"
#include "base/memory.h"
#include "conf/gateway/key_list.h"
#include "conf/served.h"
#include "tests/check.h"
#include "tests/conf/support/parsed.h"

/* The texts have ' in place of ". */
#define S3_API                                                                             \
    "'s3_api': {'domains': ['s3.example.com'], 'buckets': {'docs': 'viking://resources'}," \
    " 'keys': [{'access_key': 'root', 'secret_key': 'hush', 'buckets': ['*']}]}, "
#define REGION "'backend': 'remote', 'serve': ['photos', 'more']"

static char *
with_quotes(char *text)
{
    for (char *at = strchr(text, '\''); at; at = strchr(at, '\''))
        *at = '"';
    return text;
}

static struct parsed
parse(const char *top, const char *item)
{
    AUTO_FREE char *json = with_quotes(memory_print(
        "{%s'storage': {'agfs': {'backups': {'items': [{'name': 'eu', %s}]}}}}", top, item));

    return parse_text(json);
}

static void
only_the_buckets_and_their_settings_are_served(void)
{
    static const char *const served[] = { "/default/buckets/photos", "/default/buckets/photos/a/b",
        "/default/buckets/more/%", "/knarr.gateway/buckets/settings/photos" };
    static const char *const others[] = { "/", "/default", "/default/buckets",
        "/default/buckets/photos2", "/default/buckets/photo/a", "/default/buckets/.uploads/photos",
        "/default2/buckets/photos", "/other/buckets/photos", "/default/resources/photos",
        "/knarr.gateway/buckets/settings/other", "/knarr.gateway/buckets/settings/photos/a",
        (KEY_LIST_PATH) };
    struct parsed parsed = parse(S3_API, REGION);
    const struct served region = served_by(parsed.conf, parsed.conf->backups);

    for (size_t i = 0; i < sizeof served / sizeof *served; i++)
        check(served_has_path(region, view_of(served[i])) &&
            !served_has_path((struct served){}, view_of(served[i])));
    for (size_t i = 0; i < sizeof others / sizeof *others; i++)
        check(!served_has_path(region, view_of(others[i])));
    parsed_free(&parsed);
}

static void
a_narrow_backup_sees_only_the_directories_above_its_buckets(void)
{
    static const struct {
        const char *path;
        bool is_left_out, is_hidden;
    } rows[] = {
        { "/default/buckets/photos/a", false, false },
        { "/knarr.gateway/buckets/settings/more", false, false },
        { "/", true, false },
        { "/default", true, false },
        { "/default/buckets", true, false },
        { "/knarr.gateway", true, false },
        { "/knarr.gateway/buckets/settings", true, false },
        { "/def", true, true },
        { "/default2", true, true },
        { "/default/bucket", true, true },
        { "/default/resources", true, true },
        { "/default/buckets/photos2", true, true },
        { "/other/buckets", true, true },
        { "/knarr.gateway/buckets/settings/other", true, true },
        { KEY_LIST_PATH, true, true },
    };
    struct parsed narrow = parse(S3_API, REGION ", 'only_served': true");
    struct parsed whole = parse(S3_API, REGION);

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        const struct view path = view_of(rows[i].path);

        check(narrow_leaves_out(narrow.conf, narrow.conf->backups, path) == rows[i].is_left_out);
        check(narrow_hides(narrow.conf, narrow.conf->backups, path) == rows[i].is_hidden);
        check(!narrow_leaves_out(whole.conf, whole.conf->backups, path));
    }
    check(narrow_digest(narrow.conf, narrow.conf->backups) != 0);
    check(narrow_digest(whole.conf, whole.conf->backups) == 0);
    parsed_free(&narrow);
    parsed_free(&whole);
}

#define KEY(name, more) "'" name "': {'role': 'read-only', 'salt': 'pepper', " more "}"
#define OF_ROOT "'account': 'default', 'parent': 'root', "

static void
a_grant_has_only_keys_that_open_nothing_else(void)
{
    AUTO_FREE char *list_text =
        with_quotes(memory_print("{%s, %s, %s, %s, %s, %s, %s, 'a/b': 'revoked'}",
            KEY("local", OF_ROOT "'buckets': ['more', 'photos']"),
            KEY("wider", OF_ROOT "'buckets': ['photos', 'other']"),
            KEY("all", OF_ROOT "'buckets': ['*']"),
            KEY("later", OF_ROOT "'buckets': ['photos'], 'prefix': 'a/'"),
            KEY("orphan", "'account': 'default', 'parent': 'gone', 'buckets': ['photos']"),
            KEY("foreign", "'account': 'other', 'parent': 'root', 'buckets': ['photos']"),
            KEY("http", "'account': 'default', 'user': 'ann'")));
    json_t *list = json_loads(list_text, 0, nullptr);
    struct parsed parsed = parse(S3_API, REGION);
    AUTO_FREE char *text =
        grant_print(parsed.conf, served_by(parsed.conf, parsed.conf->backups), list);
    char secret[KEY_SECRET_DIGITS + 1];
    struct listed_key at_home, in_region;
    struct grant grant;

    grant_init(&grant, view_of(text));
    json_t *keys = json_object_get(grant.json, "keys");

    check(json_object_size(keys) == 1 && !strstr(text, "hush") && !strstr(text, "root"));
    check(listed_key_read(&at_home, "local", json_object_get(list, "local")));
    check(listed_key_read(&in_region, "local", json_object_get(keys, "local")));
    listed_key_secret(&at_home, "hush", secret);
    check(listed_key_is_known(&in_region) && in_region.s3.is_read_only);
    check(strcmp(in_region.secret, secret) == 0 && strstr(text, "s3.example.com"));
    check(served_has_path(grant.served, view_of("/default/buckets/more/a")));
    grant_fini(&grant);
    json_decref(list);
    parsed_free(&parsed);
}

static void
a_grant_that_makes_no_sense_serves_nothing(void)
{
    static const char *const texts[] = { "", "[]", "{\"account\": 1}",
        "{\"account\": \"default\", \"buckets\": 7, \"domains\": [], \"keys\": {}}",
        "{\"account\": \"default\", \"buckets\": [7], \"domains\": [], \"keys\": {}}" };
    struct grant grant;

    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++) {
        grant_init(&grant, view_of(texts[i]));
        check(!grant.served.buckets);
        grant_fini(&grant);
    }
}

static void
a_backup_that_cannot_serve_is_refused(void)
{
    static const struct {
        const char *top, *item, *problem;
    } rows[] = {
        { "", REGION, "without the section s3_api" },
        { S3_API, "'backend': 'local', 'serve': ['photos']", "only a 'remote' backup" },
        { S3_API, "'backend': 'remote', 'serve': ['docs']", "maps 'docs' to a directory" },
        { S3_API, "'backend': 'remote', 'serve': ['*']", "is not the name of a bucket" },
        { S3_API "'encryption': {'enabled': true}, ", REGION, "no root key" },
        { S3_API, "'backend': 'remote', 'only_served': true", "names no bucket" },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct parsed parsed = parse(rows[i].top, rows[i].item);

        check(parsed.problems.count == 1 && strstr(parsed.problems.at->text, rows[i].problem));
        parsed_free(&parsed);
    }
}

static const struct test tests[] = {
    { "only the buckets and their settings are served",
        only_the_buckets_and_their_settings_are_served },
    { "a narrow backup sees only the directories above its buckets",
        a_narrow_backup_sees_only_the_directories_above_its_buckets },
    { "a grant has only keys that open nothing else",
        a_grant_has_only_keys_that_open_nothing_else },
    { "a grant that makes no sense serves nothing", a_grant_that_makes_no_sense_serves_nothing },
    { "a backup that cannot serve is refused", a_backup_that_cannot_serve_is_refused },
};

TEST_MAIN(tests)

/* The defaults of keep_days and keep_months, and how commands write both settings. */

#include "base/cleanup.h"
#include "base/memory.h"
#include "conf/changes.h"
#include "conf/retention.h"
#include "tests/check.h"
#include "tests/conf/support/parsed.h"

#include <string.h>

#define DISK "\"backend\": \"local\", \"local\": {\"local_dir\": \"/nowhere/b\"}"
#define BUCKET "\"backend\": \"s3\", \"s3\": {\"bucket\": \"knarr\", \"region\": \"r\"}"
#define MEMORY "\"backend\": \"memory\""
#define REMOTE "\"backend\": \"remote\""
#define ONLY_READS DISK ", \"operations\": [{\"operation\": \"read\", \"priority\": 1}]"
#define DAYS(n) ", \"keep_days\": " #n
#define MONTHS(n) ", \"keep_months\": " #n

static struct parsed
parse_item(const char *settings)
{
    AUTO_FREE char *text = memory_print("{\"storage\": {\"workspace\": \"/nowhere/w\", \"agfs\": "
                                        "{\"backups\": {\"items\": [{\"name\": \"b\", %s}]}}}}",
        settings);

    return parse_text(text);
}

static void
expect_retention(const char *settings, struct keep_settings wanted)
{
    struct parsed parsed = parse_item(settings);

    check(parsed.outcome == DONE);
    check(parsed.conf->backups->keep_days == wanted.days);
    check(parsed.conf->backups->keep_months == wanted.months);
    parsed_free(&parsed);
}

static void
a_backup_keeps_versions_wherever_it_can(void)
{
    static const struct {
        const char *settings;
        struct keep_settings wanted;
    } rows[] = {
        { DISK, { 30, 12 } },
        { BUCKET, { 30, 12 } },
        { DISK DAYS(29), { 29, 0 } },
        { DISK DAYS(30), { 30, 12 } },
        { DISK DAYS(7) MONTHS(3), { 7, 3 } },
        { DISK MONTHS(0), { 30, 0 } },
        { DISK DAYS(0), { 0, 0 } },
        { DISK DAYS(0) MONTHS(12), { 0, 0 } },
        { MEMORY, { 0, 0 } },
        { MEMORY DAYS(0) MONTHS(12), { 0, 0 } },
        { REMOTE, { 0, 0 } },
        { REMOTE MONTHS(0), { 0, 0 } },
        { ONLY_READS, { 0, 0 } },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        expect_retention(rows[i].settings, rows[i].wanted);
}

static void
a_retention_that_cannot_hold_is_refused(void)
{
    static const struct {
        const char *settings, *key, *reason;
    } rows[] = {
        { REMOTE DAYS(30), ".keep_days", "set keep_days in the worker's" },
        { REMOTE MONTHS(12), ".keep_months", "set keep_months in the worker's" },
        { MEMORY MONTHS(1), ".keep_months", "cannot keep versions" },
        { ONLY_READS MONTHS(1), ".keep_months", "'write'" },
        { DISK MONTHS(1201), ".keep_months", "1200" },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct parsed parsed = parse_item(rows[i].settings);

        check(parsed.outcome == REFUSED && parsed.problems.count == 1);
        check(strstr(parsed.problems.at->path, rows[i].key) != nullptr);
        check(strstr(parsed.problems.at->text, rows[i].reason) != nullptr);
        parsed_free(&parsed);
    }
}

static void
written_settings_are_read_back(void)
{
    for (uint64_t days = 28; days <= 32; days++)
        for (uint64_t months = 0; months <= 13; months++) {
            json_t *json = retention_json((struct keep_settings){ days, months });
            AUTO_FREE char *members = json_dumps(json, JSON_EMBED);
            AUTO_FREE char *settings = memory_print(DISK "%s%s", *members ? ", " : "", members);

            check((*members == '\0') == (days == 30 && months == 12));
            expect_retention(settings, (struct keep_settings){ days, months });
            json_decref(json);
        }
}

static void
a_reload_opens_the_place_again_for_other_months(void)
{
    struct parsed was = parse_item(DISK), is = parse_item(DISK MONTHS(24));
    struct conf_changes changes;

    conf_compare(was.conf, is.conf, &changes);
    check(changes.count == 1 && strcmp(changes.at->from, "12") == 0);
    check(!conf_same_place(was.conf->backups, is.conf->backups));
    conf_changes_free(&changes);
    parsed_free(&was);
    parsed_free(&is);
}

static const struct test tests[] = {
    { "a backup keeps versions wherever it can", a_backup_keeps_versions_wherever_it_can },
    { "a retention that cannot hold is refused", a_retention_that_cannot_hold_is_refused },
    { "written settings are read back", written_settings_are_read_back },
    { "a reload opens the place again for other months",
        a_reload_opens_the_place_again_for_other_months },
};

TEST_MAIN(tests)

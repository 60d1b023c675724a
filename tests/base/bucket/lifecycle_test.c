#include "base/bucket/lifecycle.h"
#include "base/memory.h"
#include "tests/check.h"

#include <stdio.h>

#define XML(name, text) "<" #name ">" text "</" #name ">"
#define RULE(text) XML(Rule, text XML(Status, "Enabled") XML(ID, "r"))
#define EXPIRES XML(Expiration, XML(Days, "30"))
#define FILTERED(text) RULE(EXPIRES XML(Filter, text))
#define TAG(key, value) XML(Tag, XML(Value, value) XML(Key, key))
#define MOVES(class) XML(Transition, XML(Days, "0") XML(StorageClass, class))
#define VERSIONS(days) XML(NoncurrentVersionExpiration, XML(NoncurrentDays, days))
#define GOOGLE(action, conditions) XML(Rule, XML(Action, action) XML(Condition, conditions))
#define DELETES(conditions) GOOGLE("<Delete/>", conditions)
#define AGE XML(Age, "30")

static char prefix[] = "my/place", tagging[] = "x-amz-tagging", tags[] = "team=red";
static char *headers[] = { tagging, tags, NULL };
static const struct bucket bucket = { .prefix = prefix, .headers = headers };

static bool
says(const char *text, const char *wanted)
{
    return wanted ? strstr(text, wanted) != NULL : !*text;
}

struct row {
    const char *why, *rules, *expiry, *archiving, *unknown;
    uint64_t version_days;
};

static void
check_rows(const struct row *rows, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        char *document = memory_print(XML(LifecycleConfiguration, "%s"), rows[i].rules);
        struct lifecycle found;
        const bool is_right = lifecycle_parse(view_of(document), &bucket, &found) &&
            says(found.expiry, rows[i].expiry) && says(found.archiving, rows[i].archiving) &&
            says(found.unknown, rows[i].unknown) && found.version_days == rows[i].version_days;

        if (!is_right)
            fprintf(stderr, "wrong: %s\n", rows[i].why);
        check(is_right);
        free(document);
    }
}

static void
only_rules_that_reach_the_place_count(void)
{
    static const struct row rows[] = {
        { "no rule", .rules = "" },
        { "no filter", RULE(EXPIRES), .expiry = "'r' expires current objects after 30 days" },
        { "an empty prefix", FILTERED("<Prefix/>"), .expiry = "30" },
        { "a prefix that ends in a name", FILTERED(XML(Prefix, "my/pl")), .expiry = "30" },
        { "a part of the place", FILTERED(XML(Prefix, "my/place/a")), .expiry = "30" },
        { "a neighbour", .rules = FILTERED(XML(Prefix, "my/place2")) },
        { "an old rule for a neighbour", .rules = RULE(XML(Prefix, "logs/") EXPIRES) },
        { "an old rule", RULE(XML(Prefix, "my/") EXPIRES), .expiry = "30" },
        { "disabled", .rules = XML(Rule, XML(Status, "Disabled") EXPIRES) },
        { "indented", XML(Rule, XML(Status, "\n Enabled\n") EXPIRES), .expiry = "30" },
        { "after another rule", FILTERED(XML(Prefix, "x")) RULE(EXPIRES), .expiry = "30" },
        { "no action carries over", .rules = FILTERED(XML(Prefix, "x")) RULE("") },
        { "large files", FILTERED(XML(ObjectSizeGreaterThan, "999999")), .expiry = "30" },
        { "a foreign tag", .rules = FILTERED(TAG("team", "blue")) },
        { "the configured tag", FILTERED(TAG("team", "red")), .expiry = "30" },
        { "an empty tag", FILTERED(TAG("", "")), .expiry = "30" },
        { "two tags", .rules = FILTERED(XML(And, TAG("old", "1") TAG("team", "red"))) },
        { "tag and prefix", .rules = FILTERED(XML(And, XML(Prefix, "x") TAG("team", "red"))) },
        { "a date", RULE(XML(Expiration, XML(Date, "2040-01-01T00:00:00Z"))),
            .expiry = "from 2040-01-01 on" },
        { "delete markers",
            .rules = RULE(XML(Expiration, XML(Days, "0") XML(ExpiredObjectDeleteMarker, "true"))) },
        { "old versions", RULE(VERSIONS("9")) RULE(VERSIONS("7")) RULE(""), .version_days = 7 },
        { "instant reads", .rules = RULE(MOVES("GLACIER_IR")) },
        { "an archive", RULE(MOVES("GLACIER") MOVES("STANDARD_IA")),
            .archiving = "objects in the class GLACIER" },
        { "archived versions", RULE(XML(NoncurrentVersionTransition, XML(StorageClass, "TAPE"))),
            .archiving = "old versions" },
        { "a line end in a name", RULE(MOVES("A\nB")), .archiving = "A?B" },
    };

    check_rows(rows, sizeof rows / sizeof *rows);
}

static void
googles_rules_are_read(void)
{
    static const struct row rows[] = {
        { "an age", DELETES(AGE), .expiry = "rule number 1 expires current objects after 30 days" },
        { "a date", DELETES(XML(CreatedBefore, "2040-01-01")), .expiry = "its conditions" },
        { "an unknown condition", DELETES(AGE XML(Moon, "full")), .expiry = "30" },
        { "live objects", DELETES(AGE XML(IsLive, "true")), .expiry = "30" },
        { "no newer version", DELETES(XML(NumberOfNewerVersions, "0")), .expiry = "conditions" },
        { "another prefix", .rules = DELETES(AGE XML(MatchesPrefix, "logs/")) },
        { "one of two prefixes", DELETES(XML(MatchesPrefix, "my/") XML(MatchesPrefix, "x") AGE),
            .expiry = "30" },
        { "a list of prefixes", DELETES(XML(MatchesPrefix, XML(Prefix, "my/")) AGE),
            .expiry = "30" },
        { "a custom time", .rules = DELETES(XML(DaysSinceCustomTime, "3")) },
        { "old versions", DELETES(XML(DaysSinceNoncurrentTime, "40")), .version_days = 40 },
        { "old versions by their age", DELETES(AGE XML(IsLive, "false")), .version_days = 1 },
        { "old versions by number", DELETES(XML(NumberOfNewerVersions, "2")), .version_days = 1 },
        { "a class",
            .rules = GOOGLE(XML(SetStorageClass, "ARCHIVE"), XML(DaysSinceNoncurrentTime, "4")) },
        { "uploads", .rules = GOOGLE("<AbortIncompleteMultipartUpload/>", AGE) },
    };

    check_rows(rows, sizeof rows / sizeof *rows);
}

static void
what_we_do_not_know_is_unknown(void)
{
    static const struct row rows[] = {
        { "an action", RULE(XML(Purge, XML(Days, "3"))), .unknown = "'r' has the unknown element" },
        { "an action of Google", GOOGLE("<Shred/>", AGE), .unknown = "Action/Shred" },
        { "a unit", RULE(XML(Expiration, XML(Hours, "3"))), .unknown = "Expiration/Hours" },
        { "no number", RULE(XML(Expiration, XML(Days, "P30D"))), .unknown = "Expiration/Days" },
        { "beside the rules", XML(Policy, "delete"), .unknown = "Policy" },
        { "no status", XML(Rule, EXPIRES), .expiry = "30" },
        { "another status", XML(Rule, XML(Status, "On") EXPIRES), .expiry = "30" },
        { "for a neighbour", .rules = RULE("<Purge/>" XML(Prefix, "logs/")) },
        { "disabled", .rules = XML(Rule, "<Purge/>" XML(Status, "Disabled")) },
        { "a condition of Ceph", RULE(XML(Filter, "<ArchiveZone/>") VERSIONS("9")),
            .version_days = 9 },
        { "uploads",
            .rules = RULE(XML(AbortIncompleteMultipartUpload, XML(DaysAfterInitiation, "7"))) },
        { "MinIO's time", .rules = RULE("") XML(ExpiryUpdatedAt, "2040-01-01T00:00:00Z") },
        { "MinIO's removed objects", RULE(XML(DelMarkerExpiration, XML(Days, "50"))),
            .version_days = 50 },
        { "a number of versions",
            RULE(XML(NoncurrentVersionExpiration, XML(NewerNoncurrentVersions, "3"))),
            .version_days = 1 },
        { "a number of versions, and days",
            RULE(XML(NoncurrentVersionExpiration,
                XML(NewerNoncurrentVersions, "3") XML(NoncurrentDays, "60"))),
            .version_days = 60 },
    };

    check_rows(rows, sizeof rows / sizeof *rows);
}

static void
a_broken_answer_is_no_empty_list_of_rules(void)
{
    static const char *const answers[] = { "", XML(html, "Back soon"),
        "<LifecycleConfiguration>" RULE(""),
        "<!DOCTYPE a [<!ENTITY b 'c'>]>" XML(LifecycleConfiguration, "&b;") };
    struct lifecycle found;

    for (size_t i = 0; i < sizeof answers / sizeof *answers; i++)
        check(!lifecycle_parse(view_of(answers[i]), &bucket, &found));
    check(lifecycle_parse(view_of(XML(ListBucketResult, "")), &bucket, &found));
}

static const struct test tests[] = {
    { "only rules that reach the place count", only_rules_that_reach_the_place_count },
    { "Google's rules are read", googles_rules_are_read },
    { "what we do not know is unknown", what_we_do_not_know_is_unknown },
    { "a broken answer is no empty list of rules", a_broken_answer_is_no_empty_list_of_rules },
};

TEST_MAIN(tests)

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

static char prefix[] = "my/place", tagging[] = "x-amz-tagging", tags[] = "team=red";
static char *headers[] = { tagging, tags, NULL };
static const struct bucket bucket = { .prefix = prefix, .headers = headers };

static bool
says(const char *text, const char *wanted)
{
    return wanted ? strstr(text, wanted) != NULL : !*text;
}

static void
only_rules_that_reach_the_place_count(void)
{
    static const struct {
        const char *why, *rules, *expiry, *archiving;
        uint64_t version_days;
    } rows[] = {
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

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        char *document = memory_print(XML(LifecycleConfiguration, "%s"), rows[i].rules);
        struct lifecycle found;
        const bool is_right = lifecycle_parse(view_of(document), &bucket, &found) &&
            says(found.expiry, rows[i].expiry) && says(found.archiving, rows[i].archiving) &&
            found.version_days == rows[i].version_days;

        if (!is_right)
            fprintf(stderr, "wrong: %s\n", rows[i].why);
        check(is_right);
        free(document);
    }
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
    { "a broken answer is no empty list of rules", a_broken_answer_is_no_empty_list_of_rules },
};

TEST_MAIN(tests)

/* Which lifecycle rules knarr takes, and what they mean. */

#include "gateway/s3/wire/lifecycle.h"

#include "tests/check.h"

#define ALL(rules) "<LifecycleConfiguration>" rules "</LifecycleConfiguration>"
#define RULE(parts) "<Rule><Status>Enabled</Status>" parts "</Rule>"
#define DAYS(days) "<Expiration><Days>" days "</Days></Expiration>"
#define ABORT(days)                                              \
    "<AbortIncompleteMultipartUpload><DaysAfterInitiation>" days \
    "</DaysAfterInitiation></AbortIncompleteMultipartUpload>"
#define FILTER(parts) "<Filter>" parts "</Filter>"
#define PREFIX(text) "<Prefix>" text "</Prefix>"
#define WEEK(parts) ALL(RULE(parts DAYS("7")))

static void
the_forms_of_real_clients_are_read(void)
{
    static const struct {
        const char *text, *prefix;
    } cases[] = {
        { WEEK(FILTER(PREFIX("logs/"))), "logs/" },
        { WEEK(PREFIX("logs/")), "logs/" },
        { WEEK(FILTER("<And>" PREFIX("logs/") "</And>")), "logs/" },
        { WEEK(PREFIX("") FILTER("<And></And>" PREFIX("logs/"))), "logs/" },
        { WEEK(PREFIX("logs/") "<Filter/>"), "logs/" },
        { WEEK(FILTER(PREFIX(" a &amp; b "))), " a & b " },
        { WEEK("<ID>x</ID><Filter>\n</Filter>"), "" },
        { WEEK(FILTER(PREFIX(""))), "" },
        { WEEK("<Transition/><NoncurrentVersionExpiration/><AbortIncompleteMultipartUpload/>"),
            "" },
        { ALL(RULE("<Expiration><Days>7</Days>"
                   "<ExpiredObjectDeleteMarker>false</ExpiredObjectDeleteMarker></Expiration>")),
            "" },
        { ALL("<Rule><Status>Disabled</Status>" DAYS("1") "</Rule>" RULE(PREFIX("a") DAYS("7"))),
            "a" },
    };

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        [[gnu::cleanup(lifecycle_fini)]] struct lifecycle read = {};

        check(lifecycle_read(&read, cases[i].text, &(struct refusal){}));
        check(read.count == 1 && read.rules[0].days == 7 && read.rules[0].upload_days == 0);
        check(strcmp(read.rules[0].prefix, cases[i].prefix) == 0);
    }
}

static void
everything_else_is_refused_by_name(void)
{
    static const struct {
        const char *text;
        enum s3_error error;
        const char *named;
    } cases[] = {
        { WEEK(FILTER("<Tag><Key>a</Key></Tag>")), S3_NOT_IMPLEMENTED, "Tag" },
        { WEEK(FILTER("<Tag/>")), S3_NOT_IMPLEMENTED, "Tag" },
        { WEEK(FILTER("<And>" PREFIX("a") "<Tag><Key>a</Key></Tag></And>")), S3_NOT_IMPLEMENTED,
            "Tag" },
        { WEEK(FILTER("<ObjectSizeGreaterThan>9</ObjectSizeGreaterThan>")), S3_NOT_IMPLEMENTED,
            "ObjectSizeGreaterThan" },
        { WEEK(FILTER("<ObjectSizeLessThan>0</ObjectSizeLessThan>")), S3_NOT_IMPLEMENTED,
            "ObjectSizeLessThan" },
        { WEEK(FILTER("<prefix>a</prefix>")), S3_NOT_IMPLEMENTED, "prefix" },
        { WEEK("<Transition><Days>1</Days></Transition>"), S3_NOT_IMPLEMENTED, "Transition" },
        { WEEK("<NoncurrentVersionExpiration><NoncurrentDays>1</NoncurrentDays>"
               "</NoncurrentVersionExpiration>"),
            S3_NOT_IMPLEMENTED, "NoncurrentVersionExpiration" },
        { ALL(RULE("<Expiration><Date>2030-01-01T00:00:00Z</Date></Expiration>")),
            S3_NOT_IMPLEMENTED, "Date" },
        { ALL(RULE("<Expiration><ExpiredObjectDeleteMarker>true</ExpiredObjectDeleteMarker>"
                   "</Expiration>")),
            S3_NOT_IMPLEMENTED, "ExpiredObjectDeleteMarker" },
        { ALL(RULE(DAYS("7")) "<Rule><Status>Disabled</Status><New/></Rule>"), S3_NOT_IMPLEMENTED,
            "New" },
        { ALL(PREFIX("a") RULE(DAYS("7"))), S3_NOT_IMPLEMENTED, "Prefix" },
        { WEEK(FILTER("logs/")), S3_MALFORMED_XML, "Filter" },
        { WEEK(PREFIX("a") FILTER(PREFIX("b"))), S3_INVALID_ARGUMENT, "Prefix" },
        { WEEK(DAYS("1")), S3_MALFORMED_XML, "Days twice" },
        { ALL(RULE(DAYS("0"))), S3_INVALID_ARGUMENT, "Days" },
        { ALL(RULE(DAYS(""))), S3_INVALID_ARGUMENT, "Days" },
        { ALL(RULE(DAYS("-1"))), S3_INVALID_ARGUMENT, "Days" },
        { ALL(RULE(DAYS("1.5"))), S3_INVALID_ARGUMENT, "Days" },
        { ALL(RULE(DAYS("18446744073709551617"))), S3_INVALID_ARGUMENT, "Days" },
        { ALL(RULE(ABORT("0"))), S3_INVALID_ARGUMENT, "DaysAfterInitiation" },
        { ALL(RULE("<Expiration/>")), S3_INVALID_REQUEST, "Expiration" },
        { ALL(RULE("<ID>x</ID>" DAYS("1")) RULE("<ID>x</ID>" DAYS("2"))), S3_INVALID_ARGUMENT,
            "ID" },
        { ALL("<Rule>" DAYS("7") "</Rule>"), S3_MALFORMED_XML, "Status" },
        { ALL("<Rule><Status>enabled</Status>" DAYS("7") "</Rule>"), S3_MALFORMED_XML, "Status" },
        { "<LifecycleConfiguration>" RULE(DAYS("7")), S3_MALFORMED_XML, "XML" },
        { "<Other>" RULE(DAYS("7")) "</Other>", S3_MALFORMED_XML, "LifecycleConfiguration" },
        { ALL(""), S3_MALFORMED_XML, "Rule" },
        { "", S3_MALFORMED_XML, "XML" },
    };

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct lifecycle read;
        struct refusal refusal = {};
        const bool is_right = !lifecycle_read(&read, cases[i].text, &refusal) && read.count == 0 &&
            refusal.error == cases[i].error && strstr(refusal.message, cases[i].named);

        if (!is_right)
            fprintf(stderr, "%s: %s\n", cases[i].text, refusal.message);
        check(is_right);
    }
}

static void
a_rule_covers_only_its_keys_and_its_action(void)
{
    static constexpr char text[] = ALL(RULE(PREFIX("logs/") DAYS("7") ABORT("20")) //
        RULE(PREFIX("logs/a") ABORT("2"))                                          //
        RULE(FILTER("<And><ObjectSizeGreaterThan>0</ObjectSizeGreaterThan></And>") DAYS("9")));
    [[gnu::cleanup(lifecycle_fini)]] struct lifecycle read = {};

    check(lifecycle_read(&read, text, &(struct refusal){}) && read.count == 3);
    check(lifecycle_covers(&read.rules[0], "logs/a", 0));
    check(!lifecycle_covers(&read.rules[0], "logs", 1));
    check(!lifecycle_covers(&read.rules[0], "Logs/a", 1));
    check(!lifecycle_covers(&read.rules[1], "logs/a", 1));
    check(lifecycle_covers(&read.rules[2], "x", 1) && !lifecycle_covers(&read.rules[2], "x", 0));
    check(lifecycle_upload_days(&read, "logs/a1") == 2);
    check(lifecycle_upload_days(&read, "logs/b") == 20);
    check(lifecycle_upload_days(&read, "x") == 0);
}

static const struct test tests[] = {
    { "the forms of real clients are read", the_forms_of_real_clients_are_read },
    { "everything else is refused by name", everything_else_is_refused_by_name },
    { "a rule covers only its keys and its action", a_rule_covers_only_its_keys_and_its_action },
};

TEST_MAIN(tests)

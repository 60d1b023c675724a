/*
 * s3_api_test - the section s3_api.
 */
#include "base/memory.h"
#include "base/names/host.h"
#include "conf/changes.h"
#include "tests/check.h"
#include "tests/conf/support/parsed.h"

/* The texts have ' in place of ". */
#define KEY "{'access_key': 'k', 'secret_key': 'hush', 'buckets': ['*']}"
#define KEYS "'keys': [" KEY "]"

static struct parsed
parse(const char *members)
{
    char *json = memory_print("{'s3_api': {%s}}", members);
    struct parsed parsed;

    for (char *at = strchr(json, '\''); at; at = strchr(at, '\''))
        *at = '"';
    parsed = parse_text(json);
    free(json);
    return parsed;
}

static void
keys_and_buckets_are_read(void)
{
    struct parsed parsed = parse("'buckets': {'docs': '/resources/d/'}, 'keys': [" KEY ", "
                                 "{'access_key': 'r', 'secret_key_file': 'f', 'account': 'b', "
                                 "'buckets': ['docs'], 'read_only': true}]");
    const struct conf_s3 *s3;

    expect_problems(&parsed, (const char *const[]){ NULL });
    s3 = &parsed.conf->s3;
    check(s3->is_on && s3->port == 9000 && host_is_loopback(s3->host) && s3->key_count == 2);
    check(strcmp(s3->keys[0].account, "default") == 0 && !s3->keys[0].is_read_only);
    check(strcmp(s3->keys[1].account, "b") == 0 && s3->keys[1].is_read_only);
    check(s3->keys[1].secret_file[0] == '/');
    check(conf_s3_key_allows(&s3->keys[0], "any") && conf_s3_key_allows(&s3->keys[1], "docs"));
    check(!conf_s3_key_allows(&s3->keys[1], "docs2"));
    check(strcmp(conf_s3_mapping(s3, "docs"), "viking://resources/d") == 0);
    check(!conf_s3_mapping(s3, "pics"));
    parsed_free(&parsed);
    parsed = parse_text("{}");
    check(!parsed.conf->s3.is_on);
    parsed_free(&parsed);
}

static void
clients_get_an_address(void)
{
    static const struct {
        const char *members, *url;
    } rows[] = {
        { KEYS, "http://127.0.0.1:9000" },
        { KEYS ", 'listen': '[::1]:1', 'tls_key_file': 'k', 'tls_certificate_file': 'c'",
            "https://[::1]:1" },
        { KEYS ", 'public_url': 'https://example.com/'", "https://example.com" },
        { KEYS ", 'listen': 'localhost:0'", NULL },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct parsed parsed = parse(rows[i].members);
        char *url = conf_s3_url(&parsed.conf->s3);

        check(rows[i].url ? url && strcmp(url, rows[i].url) == 0 : !url);
        free(url);
        parsed_free(&parsed);
    }
}

static const struct {
    const char *members, *problem;
} mistakes[] = {
    { "", "keys: a key is needed" },
    { KEYS ", 'listen': '9000'", "listen: '9000' is not an address" },
    { KEYS ", 'listen': 'a:65536'", "listen: 'a:65536' is not an address" },
    { KEYS ", 'listen': 'http://a:1'", "listen: 'http://a:1' is not an address" },
    { KEYS ", 'public_url': 'a.b'", "public_url: 'a.b' is not a URL" },
    { KEYS ", 'tls_key_file': 'k'", "TLS needs both" },
    { KEYS ", 'listne': 'a:1'", "listen" },
    { KEYS ", 'buckets': ['docs']", "buckets: an object is needed" },
    { KEYS ", 'buckets': {'Docs': '/resources'}", "'Docs' is not the name of a bucket" },
    { KEYS ", 'buckets': {'docs': 'viking://'}", "is not a directory such as" },
    { KEYS ", 'buckets': {'docs': 's3://pics'}", "is not a directory such as" },
    { KEYS ", 'buckets': {'docs': 3}", "is not a directory such as" },
    { "'keys': [" KEY ", " KEY "]", "keys[1].access_key: 'k' is the name of an earlier key" },
    { "'keys': [{'secret_key': 'hush', 'buckets': []}]", "access_key: missing" },
    { "'keys': [{'access_key': 'a b', 'secret_key': 'hush', 'buckets': []}]", "no space" },
    { "'keys': [{'access_key': 'k', 'buckets': []}]", "either secret_key or secret_key_file" },
    { "'keys': [{'access_key': 'k', 'secret_key': ['hush'], 'buckets': []}]", "not a string" },
    { "'keys': [{'access_key': 'k', 'secret_key': 'hush'}]", "buckets: missing" },
    { "'keys': [{'access_key': 'k', 'secret_key': 'hush', 'buckets': ['a*']}]", "'a*' is not" },
    { "'keys': [{'access_key': 'k', 'secret_key': 'hush', 'buckets': [], 'account': '_x'}]",
        "'_x' is not an account" },
    { "'keys': [3, " KEY "]", "keys[0]" },
};

static void
a_mistake_has_a_reason_without_the_secret(void)
{
    for (size_t i = 0; i < sizeof mistakes / sizeof *mistakes; i++) {
        struct parsed parsed = parse(mistakes[i].members);
        char *line;

        check(!parsed.conf && parsed.problems.count == 1);
        line = conf_problem_line(&parsed.problems.at[0], "ov.conf");
        if (!strstr(line, mistakes[i].problem))
            fprintf(stderr, "row %zu: %s\n", i, line);
        check(strstr(line, mistakes[i].problem) && !strstr(line, "hush"));
        free(line);
        parsed_free(&parsed);
    }
}

static bool
has_secret(char *secret_key, char *file, const char *expected)
{
    char name[] = "k";
    const struct conf_s3_key key = { .access_key = name,
        .secret_key = secret_key,
        .secret_file = file };
    struct report report;
    char *secret = conf_s3_secret(&key, &report);
    const bool matches =
        secret ? strcmp(secret, expected) == 0 : strstr(report.text, expected) != NULL;

    free(secret);
    return matches;
}

static void
a_secret_is_usable_or_has_a_reason(void)
{
    char name[] = "secret", unset[] = "${NOT_SET}", plain[] = "$a+b";
    FILE *file;

    enter_new_directory();
    check(has_secret(plain, NULL, "$a+b") && has_secret(unset, NULL, "is not set"));
    check(has_secret(NULL, name, "cannot read"));
    file = fopen(name, "w");
    check(file && has_secret(NULL, name, "empty first line"));
    check(fputs("hush\r\nmore\n", file) >= 0 && fclose(file) == 0);
    check(has_secret(NULL, name, "hush"));
    file = fopen(name, "w");
    check(file && fputs("\xef\xbb\xbfhush hush \t\n", file) >= 0 && fclose(file) == 0);
    check(has_secret(NULL, name, "hush hush"));
    file = fopen(name, "w");
    check(file && fwrite(u"hush", 2, 4, file) == 4 && fclose(file) == 0);
    check(has_secret(NULL, name, "save it as UTF-8"));
    leave_directory();
}

static void
a_reload_notices_changes_and_shows_no_secret(void)
{
    static const char *const others[] = {
        "'keys': [{'access_key': 'k', 'secret_key': 'hush2', 'buckets': ['*']}]",
        "'keys': [{'access_key': 'k', 'secret_key_file': 'f', 'buckets': ['*']}]",
        "'keys': [{'access_key': 'k', 'secret_key': 'hush', 'buckets': ['abc']}]",
        "'keys': [{'access_key': 'k', 'secret_key': 'hush', 'buckets': ['*'], 'read_only': true}]",
        "'keys': [{'access_key': 'k', 'secret_key': 'hush', 'buckets': ['*'], 'add_only': true}]",
        "'keys': [{'access_key': 'j', 'secret_key': 'hush', 'buckets': ['*']}, " KEY "]",
        KEYS ", 'listen': 'a:1'",
        KEYS ", 'domains': ['a.b']",
        KEYS ", 'buckets': {'docs': '/resources'}",
    };
    struct parsed was = parse(KEYS);

    for (size_t i = 0; i < sizeof others / sizeof *others; i++) {
        struct parsed is = parse(others[i]);
        struct conf_changes changes;

        conf_compare(was.conf, is.conf, &changes);
        check(changes.count > 0 && !conf_changes_need_restart(&changes));
        for (size_t c = 0; c < changes.count; c++)
            check(!strstr(changes.at[c].from, "hush") && !strstr(changes.at[c].to, "hush"));
        conf_changes_free(&changes);
        parsed_free(&is);
    }
    parsed_free(&was);
}

static const struct test tests[] = {
    { "keys and buckets are read", keys_and_buckets_are_read },
    { "clients get an address", clients_get_an_address },
    { "a mistake has a reason without the secret", a_mistake_has_a_reason_without_the_secret },
    { "a secret is usable or has a reason", a_secret_is_usable_or_has_a_reason },
    { "a reload notices changes and shows no secret",
        a_reload_notices_changes_and_shows_no_secret },
};

TEST_MAIN(tests)

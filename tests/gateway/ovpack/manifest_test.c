#include "gateway/ovpack/manifest.h"
#include "tests/check.h"

#define HASH "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"
#define ROOT "{'path':'','kind':'directory'}"
#define FILE_ENTRY(path) "{'path':'" path "','kind':'file','size':0,'sha256':'" HASH "'}"
#define HEAD "{'kind':'openviking.ovpack','format_version':3,'root':"
#define PROJECT "{'name':'p','uri':'viking://resources/p'}"

/* Parse a manifest. In `text`, ' stands for ". */
static enum outcome
parse(struct ovpack_manifest *manifest, const char *text, struct report *report)
{
    char *quoted = memory_copy(text, strlen(text));
    enum outcome outcome;

    for (char *at = quoted; *at; at++)
        *at = *at == '\'' ? '"' : *at;
    outcome = ovpack_manifest_parse(manifest, view_of(quoted), report);
    free(quoted);
    return outcome;
}

static void
content_is_hashed_as_openviking_does(void)
{
    static const struct ovpack_entry files[] = { { .path = "a \"b\"\n\x01/\xc3\xbc",
                                                     .sha256 = HASH },
        { .path = "b", .size = 12, .sha256 = HASH } };
    char found[SHA256_TEXT];
    EVP_MD_CTX *content = sha256_new();

    ovpack_content_finish(content, true, found); /* of "[]" */
    check(strcmp(found, "4f53cda18c2baa0c0354bb5f9a3ecbe5ed12ab4d8e11ba873c2f11161202b945") == 0);
    content = sha256_new();
    ovpack_content_add(content, &files[0], true);
    ovpack_content_add(content, &files[1], false);
    ovpack_content_finish(content, false, found);
    check(strcmp(found, "27218d08f96ea2436b1fe42c17c0960861097a1b4759ec1d42d3a86bb2ea8a38") == 0);
}

static void
entries_are_sorted(void)
{
    struct ovpack_manifest manifest;
    struct report report;

    check(parse(&manifest,
              HEAD PROJECT ",'entries':[{'path':'d','kind':'directory'}," FILE_ENTRY(
                  "d/a") "," ROOT "," FILE_ENTRY("d-a") "],'content_sha256':'"
                                                        "4be72c6412be3117603c021da7b702e1da33ba7c99"
                                                        "f0131b684f025ee257ba15','more':1}",
              &report) == DONE);
    check(manifest.count == 4 && !manifest.is_backup && !*manifest.records_sha256);
    check(strcmp(manifest.entries[0].path, "") == 0 && manifest.entries[0].is_directory);
    check(strcmp(manifest.entries[2].path, "d-a") == 0 && manifest.entries[2].mode == 0644);
    check(strcmp(manifest.name, "p") == 0 && strcmp(manifest.uri, "viking://resources/p") == 0);
    ovpack_manifest_fini(&manifest);
}

static void
a_hostile_manifest_is_refused(void)
{
    static const struct {
        const char *text, *reason;
    } rows[] = {
        { "", "not JSON" },
        { "[]", "not a package" },
        { "{'kind':'x'}", "not a package" },
        { "{'kind':'openviking.ovpack'}", "version 0" },
        { "{'kind':'openviking.ovpack','format_version':4}", "version 4" },
        { HEAD "{}}", "root" },
        { HEAD "{'name':'..','uri':'viking://resources/..'}}", "root" },
        { HEAD "{'name':'q','uri':'viking://resources/p'}}", "root" },
        { HEAD "{'name':'a/b','uri':'viking://resources/a/b'}}", "root" },
        { HEAD "{'name':'p','uri':'file:///p'}}", "root" },
        { HEAD PROJECT "}", "no entries" },
        { HEAD PROJECT ",'entries':{}}", "no entries" },
        { HEAD PROJECT ",'entries':[1]}", "no path" },
        { HEAD PROJECT ",'entries':[{'path':'a'}]}", "no kind" },
        { HEAD PROJECT ",'entries':[{'path':'a','kind':'link'}]}", "neither" },
        { HEAD PROJECT ",'entries':[{'path':'a','kind':'file'}]}", "missing" },
        { HEAD PROJECT ",'entries':[{'path':'a','kind':'file','size':-1,'sha256':'" HASH "'}]}",
            "missing" },
        { HEAD PROJECT ",'entries':[{'path':'a','kind':'file','size':1,'sha256':'../" HASH "'}]}",
            "missing" },
        { HEAD PROJECT ",'entries':[" ROOT "," FILE_ENTRY("../a") "]}", "'../a'" },
        { HEAD PROJECT ",'entries':[" ROOT "," FILE_ENTRY("/a") "]}", "'/a'" },
        { HEAD PROJECT ",'entries':[" ROOT "," FILE_ENTRY("a//b") "]}", "'a//b'" },
        { HEAD PROJECT ",'entries':[" ROOT "," FILE_ENTRY("a/./b") "]}", "'a/./b'" },
        { HEAD PROJECT ",'entries':[" ROOT "," FILE_ENTRY("a\\\\b") "]}", "backslash" },
        { HEAD PROJECT ",'entries':[" ROOT "," FILE_ENTRY("C:a") "]}", "drive" },
        { HEAD PROJECT ",'entries':[" ROOT "," FILE_ENTRY(".knarr-place") "]}", "itself" },
        { HEAD PROJECT ",'entries':[" ROOT "," FILE_ENTRY("a\\u0000b") "]}", "not JSON" },
        { HEAD PROJECT ",'entries':[" ROOT "," FILE_ENTRY("a/b") "]}", "directory of 'a/b'" },
        { HEAD PROJECT ",'entries':[" ROOT "," FILE_ENTRY("a") "," FILE_ENTRY("a/b") "]}",
            "directory of 'a/b'" },
        { HEAD PROJECT ",'entries':[" ROOT "," FILE_ENTRY("a") "," FILE_ENTRY("a") "]}", "twice" },
        { HEAD PROJECT ",'entries':[" FILE_ENTRY("") "]}", "directory of ''" },
        { HEAD PROJECT ",'entries':[" ROOT "," FILE_ENTRY("a") "],'content_sha256':'" HASH "'}",
            "content_sha256" },
        { HEAD PROJECT ",'index':{'records':{'path':'x'}},'entries':[" ROOT "]}", "index.records" },
        { HEAD "{'name':'openviking-backup','uri':'viking://"
               "','package_type':'backup'},'entries':[" ROOT
               ",{'path':'agent','kind':'directory'}]}",
            "no 'agent'" },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct ovpack_manifest manifest;
        struct report report = { CAUSE_NONE, "accepted" };
        const enum outcome outcome = parse(&manifest, rows[i].text, &report);

        if (outcome == DONE || !strstr(report.text, rows[i].reason))
            fprintf(stderr, "%s: %s\n", rows[i].text, report.text);
        check(outcome == REFUSED && strstr(report.text, rows[i].reason));
        check(report.cause == CAUSE_INVALID_ARGUMENT);
        ovpack_manifest_fini(&manifest);
    }
}

static const struct test tests[] = {
    { "content is hashed as OpenViking does", content_is_hashed_as_openviking_does },
    { "entries are sorted", entries_are_sorted },
    { "a hostile manifest is refused", a_hostile_manifest_is_refused },
};
TEST_MAIN(tests)

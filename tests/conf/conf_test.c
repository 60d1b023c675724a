/*
 * conf_test - valid configurations, defaults, variables, and the search for the file.
 */
#include "conf/conf.h"

#include "base/log.h"
#include "base/memory.h"
#include "tests/check.h"
#include "tests/conf/support/parsed.h"

#include <sys/stat.h>
#include <unistd.h>

static void
each_setting_reaches_its_field(void)
{
    char *text = read_data("full.json");
    struct parsed parsed;
    const struct conf *conf;

    enter_new_directory();
    parsed = parse_text(text);
    expect_problems(&parsed, (const char *const[]){ NULL });
    conf = parsed.conf;
    check(strcmp(conf->file, "ov.conf") == 0);
    check(strcmp(conf->default_account, "acme") == 0 && strcmp(conf->default_user, "ada") == 0);
    check(conf->sync_type == SYNC_SYNC && conf->write_ack_count == 2);
    check(conf->write_ack_timeout_ms == 5000 && conf->write_concurrency == 0);
    check(conf->retry_interval_ms == 250 && conf->retry_backoff_base_ms == 1000);
    check(conf->backup_count == 3);
    check(strstr(conf->backups[0].place, "/far/az2") && conf->backups[0].place[0] == '/');
    check(strcmp(conf->backups[1].kind, "memory") == 0);
    check(strcmp(conf->backups[1].place, "cache") == 0);
    check(conf->backups[1].max_bytes == 1048576 && conf->backups[1].refill == REFILL_LAZY);
    check(conf->backups[1].receives && conf->backups[1].serves_reads);
    check(conf->backups[1].read_priority == 10);
    check(strcmp(conf->backups[2].kind, "local") == 0);
    check(strstr(conf->backups[2].place, "/data/_backups/plain"));
    check(strcmp(conf->endpoint, "tcp://127.0.0.1:1934") == 0);
    check(conf->log_level == LEVEL_DEBUG && conf->log_json);
    check(conf->settings.clients_max == 16 && conf->settings.quarantine_ms == 600000);
    parsed_free(&parsed);
    free(text);
    leave_directory();
}

static void
the_settings_of_a_newer_openviking_are_understood(void)
{
    static const char *const places[] = { "/mnt/usb", "https://s3.example.com/one/",
        "http://s3.example.com/two/", "/mnt/other", "/mnt/third" };
    char *text = read_data("openviking-0.5.2.json");
    struct parsed parsed = parse_text(text);

    expect_problems(&parsed, (const char *const[]){ NULL });
    for (size_t b = 0; b < sizeof places / sizeof *places; b++) {
        check(strcmp(parsed.conf->backups[b].place, places[b]) == 0);
        check(parsed.conf->backups[b].has_former_place == (b == 0 || b == 3));
    }
    check(strcmp(parsed.conf->backups[2].bucket->secret_key, "s") == 0);
    parsed_free(&parsed);
    free(text);
}

static void
an_address_must_be_valid_unless_it_has_an_unset_variable(void)
{
    static const struct {
        const char *url;
        size_t refusals;
    } rows[] = {
        { "https://${NOT_SET}", 0 },
        { "https://host:$NOT_SET", 0 },
        { "https://host:90o0", 3 },
        { "https://host ", 3 },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        char *text = memory_print(
            "{\"server\": {\"public_base_url\": \"%s\"}, \"s3_api\": {\"public_url\": \"%s\", "
            "\"keys\": [{\"access_key\": \"a\", \"secret_key\": \"s\", \"buckets\": []}]}, "
            "\"storage\": {\"agfs\": {\"backend\": \"s3\", \"s3\": {\"bucket\": \"b\", "
            "\"endpoint\": \"%s\"}, \"backups\": {\"items\": [{\"name\": \"b\", \"backend\": "
            "\"s3\", \"s3\": {\"bucket\": \"b\", \"endpoint\": \"https://${OTHER_NOT_SET}\"}}]}}}}",
            rows[i].url, rows[i].url, rows[i].url);
        struct parsed parsed = parse_text(text);
        size_t refusals = 0;

        for (size_t p = 0; p < parsed.problems.count; p++)
            refusals += !view_begins(view_of(parsed.problems.at[p].text), "warning");
        check(refusals == rows[i].refusals);
        parsed_free(&parsed);
        free(text);
    }
}

static void
a_nas_of_openviking_is_a_local_directory(void)
{
    struct parsed parsed = parse_text(
        "{\"storage\": {\"agfs\": {\"backend\": \"local_to_nas\", \"backups\": {"
        "\"provider\": \"cache\", \"instance\": \"default\", \"items\": [{\"name\": \"nas\", "
        "\"backend\": \"local_to_nas\", \"local_to_nas\": {\"workspace\": \"/mnt/nas\"}}]}}}}");

    expect_problems(&parsed, (const char *const[]){ NULL });
    check(strcmp(parsed.conf->primary.kind, "local") == 0);
    check(strcmp(parsed.conf->backups->kind, "local") == 0);
    check(strcmp(parsed.conf->backups->place, "/mnt/nas") == 0);
    parsed_free(&parsed);
}

static void
an_ignored_key_never_puts_a_backup_into_the_workspace(void)
{
    static const struct {
        const char *given, *message;
        enum outcome outcome;
    } rows[] = {
        { "\"params\": {}, \"local\": {\"workspace\": \"/a\"}", "local: has no effect, and",
            REFUSED },
        { "\"params\": {}, \"backend_params\": {\"workspace\": \"/a\"}",
            "backend_params: has no effect, and", REFUSED },
        { "\"s3\": {\"bucket\": \"b\"}", "s3: has no effect, and", REFUSED },
        { "\"params\": {\"path\": \"/a\"}", "params.path: 'path' is not a key", REFUSED },
        { "\"params\": {\"workspace\": \"/b\"}, \"local\": {\"workspace\": \"/a\"}",
            "local: warning: has no effect", DONE },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        char *text = memory_print("{\"storage\": {\"agfs\": {\"backups\": {\"items\": ["
                                  "{\"name\": \"b\", \"backend\": \"local\", %s}]}}}}",
            rows[i].given);
        char *message = memory_print("1: storage.agfs.backups.items[0].%s", rows[i].message);
        struct parsed parsed = parse_text(text);

        check(parsed.outcome == rows[i].outcome);
        expect_problems(&parsed, (const char *const[]){ message, NULL });
        check(!parsed.conf || strcmp(parsed.conf->backups[0].place, "/b") == 0);
        parsed_free(&parsed);
        free(message);
        free(text);
    }
}

static void
an_empty_object_is_all_defaults(void)
{
    struct parsed parsed = parse_text("\xef\xbb\xbf{}");
    const struct conf *conf = parsed.conf;

    expect_problems(&parsed, (const char *const[]){ NULL });
    check(strcmp(conf->primary.kind, "local") == 0 && strcmp(conf->primary.name, "primary") == 0);
    check(conf->primary.receives && conf->primary.serves_reads);
    check(conf->backup_count == 0 && conf->sync_type == SYNC_ASYNC);
    check(conf->write_ack_count == UINT64_MAX && conf->write_ack_timeout_ms == 0);
    check(conf->retry_interval_ms == 30000 && conf->retry_max_retries_per_round == 3);
    check(conf->retry_quarantine_after_failures == 9 && conf->retry_backoff_base_ms == 1000);
    check(strcmp(conf->default_account, "default") == 0);
    check(conf->log_level == LEVEL_INFO && !conf->log_json);
    check(conf->settings.journal_segment_bytes == 67108864);
    check(strstr(conf->endpoint, "/data/.knarr/knarr.sock"));
    parsed_free(&parsed);
}

static void
reads_are_fresh_by_default(void)
{
    static const struct {
        const char *given;
        uint64_t stale_ms;
    } rows[] = {
        { "", 0 },
        { "\"read_consistency\": \"fresh\"", 0 },
        { "\"read_consistency\": \"any\"", UINT64_MAX },
        { "\"read_consistency\": {\"max_staleness_ms\": 0}", 0 },
        { "\"read_consistency\": {\"max_staleness_ms\": 250}", 250 },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        char *text = memory_print("{\"storage\":{\"agfs\":{\"knarr\":{%s}}}}", rows[i].given);
        struct parsed parsed = parse_text(text);

        expect_problems(&parsed, (const char *const[]){ NULL });
        check(parsed.conf->read_stale_ms == rows[i].stale_ms);
        parsed_free(&parsed);
        free(text);
    }
}

static void
a_memory_primary_has_no_directory(void)
{
    struct parsed parsed = parse_text("{\"storage\":{\"agfs\":{\"backend\":\"memory\",\"backups\":"
                                      "{\"items\":[{\"name\":\"a\",\"backend\":\"local\","
                                      "\"backend_params\":{\"local_dir\":\"data/viking\"},"
                                      "\"local\":{\"local_dir\":\"b\"}}]}}}}");

    check(parsed.outcome == DONE && strcmp(parsed.conf->primary.place, "primary") == 0);
    check(strstr(parsed.conf->backups[0].place, "/data/viking"));
    expect_problems(&parsed,
        (const char *const[]){ "1: storage.agfs.backups.items[0].local: warning: has no effect",
            NULL });
    parsed_free(&parsed);
}

static void
every_problem_is_listed_at_once(void)
{
    struct parsed parsed = parse_text("{\n"
                                      "\"storge\": {},\n"
                                      "\"storage\": {\n"
                                      "  \"workspce\": \"x\",\n"
                                      "  \"agfs\": {\n"
                                      "    \"backend\": \"locl\", \"port\": 1833,\n"
                                      "    \"backups\": {\n"
                                      "      \"sync_type\": \"snyc\",\n"
                                      "      \"items\": [\n"
                                      "        { \"name\": \"a\", \"backend\": \"s3\" },\n"
                                      "        { \"name\": \"a\", \"backend\": \"lcoal\" }\n"
                                      "      ] } } },\n"
                                      "\"server\": { \"port\": 70000, \"new_in_openviking\": 1 }\n"
                                      "}");

    check(parsed.outcome == REFUSED);
    expect_problems(&parsed,
        (const char *const[]){
            "2: storge: 'storge' is not a key of ov.conf; did you mean 'storage'?",
            "4: storage.workspce: 'workspce' is not a key of storage; did you mean 'workspace'?",
            "6: storage.agfs.backend: Invalid RAGFS backend: 'locl'. Must be one of: 'local', "
            "'s3', 'memory'; did you mean 'local'?",
            "8: storage.agfs.backups.sync_type: 'snyc' is not 'async' or 'sync'; did you mean "
            "'sync'?",
            "10: storage.agfs.backups.items[0].s3.bucket: missing: the name of the bucket",
            "11: storage.agfs.backups.items[1].name: duplicate backup name 'a': items[0] has it",
            "11: storage.agfs.backups.items[1].backend: 'lcoal' is not a backend; 'local', "
            "'s3', 'memory' and 'remote' are; did you mean 'local'?",
            "13: server.port: 70000 is not between 0 and 65535", NULL });
    parsed_free(&parsed);
}

static void
a_problem_is_one_line(void)
{
    char path[] = "storage.agfs.backend", nothing[] = "", text[] = "no";
    char *line = conf_problem_line(&(struct conf_problem){ 12, path, text }, "ov.conf");

    check(strcmp(line, "ov.conf:12: storage.agfs.backend: no") == 0);
    free(line);
    line = conf_problem_line(&(struct conf_problem){ 0, nothing, text }, "ov.conf");
    check(strcmp(line, "ov.conf: no") == 0);
    free(line);
    line = conf_problem_line(&(struct conf_problem){ 3, nothing, text }, "ov.conf");
    check(strcmp(line, "ov.conf:3: no") == 0);
    free(line);
}

/* ---- variables -------------------------------------------------------------------- */

static void
variables_are_expanded_everywhere(void)
{
    struct parsed parsed;

    setenv("T_ACCOUNT", "acme", 1);
    setenv("T_COUNT", "7", 1);
    setenv("T_SERVER", "{ \"port\":\n 1 }", 1);
    parsed = parse_text("{ \"default_account\": \"$T_ACCOUNT\", \"default_user\": \"u${T_COUNT}x\","
                        " \"server\": $T_SERVER,\n"
                        "\"storage\": {\"agfs\": {\"knarr\": {\"clients_max\": ${T_COUNT}}}},\n"
                        "\"grep\": [\"(a|b)$\", \"$ x\", \"${\", \"\\\\$T_COUNT\"],\n"
                        "\"serve\": 1}");
    expect_problems(&parsed, (const char *const[]){ "4: serve: 'serve' is not a key", NULL });
    parsed_free(&parsed);
    parsed = parse_text("{ \"default_account\": \"$T_ACCOUNT\", \"default_user\": \"u${T_COUNT}x\","
                        "\"storage\": {\"agfs\": {\"knarr\": {\"clients_max\": ${T_COUNT}}}}}");
    check(parsed.outcome == DONE && strcmp(parsed.conf->default_account, "acme") == 0);
    check(strcmp(parsed.conf->default_user, "u7x") == 0);
    check(parsed.conf->settings.clients_max == 7);
    parsed_free(&parsed);
}

static void
an_unset_variable_stays_with_a_warning(void)
{
    struct parsed parsed;

    unsetenv("T_UNSET");
    parsed = parse_text("{\n\"grep\": \"$T_UNSET ${T_UNSET}\",\n\"log\": \"\\$T_UNSET\"}");
    expect_problems(&parsed,
        (const char *const[]){ "2: : warning: $T_UNSET is not set in the environment",
            "2: : warning: ${T_UNSET} is not set in the environment", "3: : not valid JSON",
            NULL });
    parsed_free(&parsed);
}

static void
an_unset_variable_matters_only_in_a_setting_that_knarr_uses(void)
{
    struct parsed parsed = parse_text("{\"vlm\": {\"api_key\": \"$T_UNSET_FOR_VLM\"},\n"
                                      "\"server\": {\"root_api_key\": \"${T_UNSET}\"}}");

    expect_problems(&parsed, (const char *const[]){ "2: : warning: ${T_UNSET} is not set", NULL });
    parsed_free(&parsed);
}

static void
a_variable_cannot_change_the_structure(void)
{
    static const struct {
        const char *why, *value, *text;
    } rows[] = {
        { "ends the string", "x\", \"y\": \"", "{\"grep\":\n\"$T_X\"}" },
        { "escapes its end", "x\\", "{\"grep\":\n\"$T_X\"}" },
        { "breaks the line", "x\ny", "{\"grep\":\n\"$T_X\"}" },
        { "adds a key", "1, \"encryption\": {}", "{\"grep\":\n$T_X}" },
        { "closes the object", "1}, {", "{\"grep\":\n$T_X}" },
        { "is no value", "abc", "{\"grep\":\n$T_X}" },
        { "is empty", "", "{\"grep\":\n$T_X}" },
        { "has a key twice", "{\"a\":1,\"a\":2}", "{\"grep\":\n$T_X}" },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct parsed parsed;

        setenv("T_X", rows[i].value, 1);
        parsed = parse_text(rows[i].text);
        check(parsed.outcome == REFUSED);
        expect_problems(&parsed, (const char *const[]){ "2: : the value of $T_X ", NULL });
        parsed_free(&parsed);
    }
}

/* ---- files ------------------------------------------------------------------------ */

static void
put_file(const char *name, const char *text)
{
    FILE *stream = fopen(name, "w");

    check(stream && fputs(text, stream) >= 0 && fclose(stream) == 0);
}

static void
loads(const char *named, const char *account)
{
    struct conf_problems problems;
    struct conf *conf;

    check((conf_load(&conf, named, &problems) == DONE) == (account != NULL));
    check(!account || strcmp(conf->default_account, account) == 0);
    check(account || (problems.count == 1 && problems.at[0].line == 0));
    check(!account || strcmp(problems.file, conf->file) == 0);
    conf_free(&conf);
    conf_problems_free(&problems);
}

static void
the_option_precedes_the_variable_and_the_home_directory(void)
{
    enter_new_directory();
    check(mkdir(".openviking", 0755) == 0);
    put_file("flag.conf", "{\"default_account\":\"flag\"}");
    put_file("env.conf", "{\"default_account\":\"env\"}");
    put_file(".openviking/ov.conf", "{\"default_account\":\"home\"}");
    {
        char here[256];

        check(getcwd(here, sizeof here));
        setenv("HOME", here, 1);
    }
    setenv("OPENVIKING_CONFIG_FILE", "env.conf", 1);
    loads("flag.conf", "flag");
    loads("~/flag.conf", "flag");
    loads(NULL, "env");
    loads("missing.conf", NULL);
    setenv("OPENVIKING_CONFIG_FILE", "missing.conf", 1);
    loads(NULL, NULL);
    unsetenv("OPENVIKING_CONFIG_FILE");
    loads(NULL, "home");
    check(unlink(".openviking/ov.conf") == 0);
    if (access("/etc/openviking/ov.conf", F_OK) != 0)
        loads(NULL, NULL);
    leave_directory();
}

static void
only_a_small_regular_file_is_read(void)
{
    enter_new_directory();
    check(mkdir("directory", 0755) == 0 && mkfifo("pipe", 0600) == 0);
    put_file("huge", "");
    check(truncate("huge", 100 << 20) == 0);
    put_file("largest", "{}");
    check(truncate("largest", (1 << 20) + 1) == 0);
    loads("directory", NULL);
    loads("pipe", NULL);
    loads("huge", NULL);
    loads("largest", NULL);
    loads("/dev/zero", NULL);
    leave_directory();
}

static const struct test tests[] = {
    { "each setting reaches its field", each_setting_reaches_its_field },
    { "the settings of a newer OpenViking are understood",
        the_settings_of_a_newer_openviking_are_understood },
    { "an address must be valid, unless it has an unset variable",
        an_address_must_be_valid_unless_it_has_an_unset_variable },
    { "a NAS of OpenViking is a local directory", a_nas_of_openviking_is_a_local_directory },
    { "an ignored key never puts a backup into the workspace",
        an_ignored_key_never_puts_a_backup_into_the_workspace },
    { "an empty object is all defaults", an_empty_object_is_all_defaults },
    { "a memory primary has no directory", a_memory_primary_has_no_directory },
    { "reads are fresh by default", reads_are_fresh_by_default },
    { "every problem is listed at once", every_problem_is_listed_at_once },
    { "a problem is one line", a_problem_is_one_line },
    { "variables are expanded everywhere", variables_are_expanded_everywhere },
    { "an unset variable stays with a warning", an_unset_variable_stays_with_a_warning },
    { "an unset variable matters only in a setting that knarr uses",
        an_unset_variable_matters_only_in_a_setting_that_knarr_uses },
    { "a variable cannot change the structure", a_variable_cannot_change_the_structure },
    { "the option precedes the variable and the home directory",
        the_option_precedes_the_variable_and_the_home_directory },
    { "only a small regular file is read", only_a_small_regular_file_is_read },
};

TEST_MAIN(tests)

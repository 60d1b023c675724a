/*
 * unknown_keys_test - knarr ignores OpenViking's settings, but still catches your mistakes.
 */
#include "base/cleanup.h"
#include "base/memory.h"
#include "tests/check.h"
#include "tests/conf/support/parsed.h"

struct row {
    const char *path;
    const char *before, *after; /* the text around a key */
    const char *keys;           /* separated by spaces */
};

#define TOP "", "{", "}"
#define SERVER "server.", "{\"server\": {", "}}"
#define ENCRYPTION "encryption.", "{\"encryption\": {", "}}"
#define VAULT "encryption.vault.", "{\"encryption\": {\"vault\": {", "}}}"
#define STORAGE "storage.", "{\"storage\": {", "}}"
#define IN_AGFS(path, before, after) \
    "storage.agfs." path, "{\"storage\": {\"agfs\": {" before, after "}}}"
#define BUCKET IN_AGFS("s3.", "\"backend\": \"s3\", \"s3\": {\"bucket\": \"b\", ", "}")

/* Parse a file for each key of the row.  The key must be ignored, or else be the only problem. */
static void
try_keys(const struct row *row, bool is_ignored)
{
    for (const char *key = row->keys; *key; key += strspn(key, " ")) {
        const int length = (int) strcspn(key, " ");
        char *text = memory_print("%s\"%.*s\": {}%s", row->before, length, key, row->after);
        char *path = memory_print("%s%.*s", row->path, length, key);
        char *problem = memory_print("1: %s: '%.*s' is not a key of", path, length, key);
        struct parsed parsed = parse_text(text);

        expect_problems(&parsed, (const char *const[]){ is_ignored ? NULL : problem, NULL });
        check(is_ignored ? strcmp(parsed.conf->ignored.at, path) == 0 : !parsed.conf);
        parsed_free(&parsed);
        free(problem);
        free(path);
        free(text);
        key += length;
    }
}

static void
no_setting_of_openviking_is_taken_for_a_mistake(void)
{
    static const struct row rows[] = {
        { TOP,
            "agent_evolution allow_private_networks anydoc audio auto_generate_l0 "
            "auto_generate_l1 bot cache code compile_api connector default_agent "
            "default_search_limit default_search_mode directory embedding enable_watch_scheduler "
            "expiry feishu gateway git glob grep html image ingest language_fallback log markdown "
            "memory oauth output_language_override parser parser_api parsers pdf prompts "
            "query_planner queue_workers reindex rerank retrieval runtime_config semantic "
            "service_name telemetry text video vlm webfeed enable_default_resources rules "
            "reconcile_system_assets_on_startup watch_leader_provider" },
        { SERVER,
            "workers timeout_keep_alive observability profile_enabled temp_upload "
            "upload_signed_ttl_seconds user_config_defaults with_bot bot_api_url account_store "
            "agent_evolution api_key_hashing_enabled api_key_watch_enabled "
            "api_key_watch_interval_seconds encryption_enabled executor_threads ldap oidc "
            "tool_output_externalization trusted_identity_flush_interval_seconds "
            "trusted_identity_pending_max_size usage_reporter gc_freeze_on_startup roles pack "
            "enable_task_history_cleanup" },
        { STORAGE,
            "vectordb params transaction task_tracker task_store parse_output meta_store "
            "watch_store compile_store" },
        { IN_AGFS("", "", ""),
            "timeout queuefs queue_db_path cache cachefs pathlock port url mode impl retry_times "
            "use_ssl lib_path grep_respect_ignore_files content_cache coordination" },
        { BUCKET, "in_a_later_version" },
        { ENCRYPTION, "api_key_hashing params volcengine_kms in_a_later_version" },
        { VAULT, "in_a_later_version" },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        try_keys(&rows[i], true);
}

static void
a_misspelt_or_misplaced_key_is_an_error(void)
{
    static const struct row rows[] = {
        { TOP, "encrypton Encryption encrypt storge SERVER s3api default_acount" },
        { TOP, "backups backup redirects agfs workspace knarr sync_type root_api_key enabled" },
        { SERVER, "root_api_kye rootApiKey prot hosts encryption s3_api" },
        { STORAGE, "workspce agsf backups redirects knarr encryption backend s3" },
        { IN_AGFS("", "", ""),
            "bakups bakup redirect knar items write_ack_count excludes keep_days folders "
            "workspace encryption" },
        { ENCRYPTION, "enable Enabled enabeld provder key_file keyfile root_key token storage" },
        { VAULT, "adress tokn enabled" },
        { BUCKET, "prefx secretkey backups" },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        try_keys(&rows[i], false);
}

static void
knarrs_own_sections_take_no_unknown_key(void)
{
    static const struct row rows[] = {
        { "s3_api.",
            "{\"s3_api\": {\"keys\": [{\"access_key\": \"a\", \"secret_key\": \"s\", \"buckets\": "
            "[]}], ",
            "}}", "novel" },
        { IN_AGFS("knarr.", "\"knarr\": {", "}"), "novel" },
        { IN_AGFS("backups.", "\"backups\": {\"items\": [], ", "}"), "novel" },
        { IN_AGFS("backups.items[0].s3.",
              "\"backups\": {\"items\": [{\"name\": \"b\", \"backend\": \"s3\", "
              "\"s3\": {\"bucket\": \"b\", ",
              "}}]}"),
            "novel" },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        try_keys(&rows[i], false);
}

#define ON "\"enabled\": true, "
#define IN_FILE "\"key_file\": \"/nowhere/key\""
#define IN_VAULT(more) \
    "\"provider\": \"vault\", \"vault\": {\"address\": \"https://v\", \"token\": \"t\"" more "}"

static void
the_provider_in_use_ignores_no_setting(void)
{
    static const struct {
        const char *section, *problem;
    } rows[] = {
        { ON "\"local\": {" IN_FILE ", \"novel\": 1}", "local.novel: 'novel' is not a key" },
        { "\"local\": {" IN_FILE ", \"novel\": 1}, \"enabled\": true", "local.novel: 'novel' is" },
        { ON IN_VAULT(", \"namespace\": \"n\""), "vault.namespace: 'namespace' is not a key" },
        { ON "\"local\": {" IN_FILE ", \"root_key\": \"s3cret\"}", "local.root_key: knarr reads" },
        { ON "\"local\": {" IN_FILE ", \"root_key\": 1234}", "local.root_key: knarr reads" },
        { ON IN_VAULT(", \"key_name\": \"mine\""), "vault.key_name: rename this setting" },
        { "\"local\": {" IN_FILE ", \"root_key\": \"s3cret\"}", "local.root_key: warning: has no" },
        { ON IN_VAULT("") ", \"local\": {\"root_key\": \"s3cret\"}", "local.root_key: warning:" },
        { ON IN_VAULT(", \"key_name\": \"openviking-root\""), NULL },
        { ON IN_VAULT(", \"key_name\": \"mine\", \"root_key_name\": \"ours\""), NULL },
        { ON IN_VAULT("") ", \"local\": {\"novel\": 1, \"key_file\": null}", NULL },
        { ON "\"local\": {" IN_FILE ", \"root_key\": null}, \"vault\": {\"novel\": 1}", NULL },
        { "\"local\": {" IN_FILE ", \"novel\": 1}", NULL },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        AUTO_FREE char *text = memory_print("{\"encryption\": {%s}}", rows[i].section);
        AUTO_FREE char *problem =
            rows[i].problem ? memory_print("1: encryption.%s", rows[i].problem) : NULL;
        struct parsed parsed = parse_text(text);

        expect_problems(&parsed, (const char *const[]){ problem, NULL });
        check(!problem || !strstr(parsed.problems.at[0].text, "s3cret"));
        parsed_free(&parsed);
    }
}

static const struct test tests[] = {
    { "no setting of OpenViking is taken for a mistake",
        no_setting_of_openviking_is_taken_for_a_mistake },
    { "a misspelt or misplaced key is an error", a_misspelt_or_misplaced_key_is_an_error },
    { "knarr's own sections take no unknown key", knarrs_own_sections_take_no_unknown_key },
    { "the provider in use ignores no setting", the_provider_in_use_ignores_no_setting },
};

TEST_MAIN(tests)

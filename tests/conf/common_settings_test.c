/*
 * common_settings_test - which differences between two nodes count.
 */
#include "conf/cluster.h"

#include "base/bytes.h"
#include "conf/text/edit.h"
#include "tests/check.h"
#include "tests/conf/support/parsed.h"

#include <jansson.h>

#define OWN "storage.agfs.knarr."
#define STORE "storage.agfs.backups.items[0]"

static const char node[] =
    "{\"storage\":{\"workspace\":\"/tmp/knarr-common\",\"agfs\":{\"backups\":{\"items\":["
    "{\"name\":\"s\",\"backend\":\"s3\",\"s3\":{\"bucket\":\"b\",\"endpoint\":\"http://h\","
    "\"region\":\"r\",\"access_key\":\"k\",\"secret_key\":\"x\"}}]},"
    "\"knarr\":{\"worker_endpoint\":\"tcp://*:1935\",\"worker_curve_dir\":\"/tmp/w\","
    "\"cluster\":{\"etcd\":[\"http://a\"],\"nodes\":[\"a\",\"b\"],\"key_file\":\"/tmp/k\"}}}},"
    "\"encryption\":{\"local\":{\"key_file\":\"/tmp/knarr-common/none.key\"}},"
    "\"s3_api\":{\"keys\":[{\"access_key\":\"ann\",\"secret_key\":\"a secret of enough letters\","
    "\"buckets\":[\"*\"]}]}}";

static const struct row {
    const char *key, *value;
    const char *changed; /* the settings with a new digest */
} rows[] = {
    { STORE ".s3.prefix", "\"other\"", "backup.s.s3.prefix;" },
    { STORE ".s3.bucket", "\"other\"", "backup.s.s3.bucket;" },
    { STORE ".keep_days", "70", "backup.s.keep_days;" },
    { STORE ".keep_months", "7", "backup.s.keep_months;" },
    { STORE ".history", "false", "backup.s.history;" },
    { STORE ".operations", "[{\"operation\":\"read\",\"priority\":1}]",
        "backup.s.operations;backup.s.keep_days;backup.s.keep_months;" },
    { STORE ".excludes", "[{\"type\":\"FileOverSizePolicy\",\"max_size_mb\":5}]",
        "backup.s.excludes;" },
    { "storage.agfs.redirects",
        "[{\"type\":\"FileOverSizePolicy\",\"max_size_mb\":5,\"target\":[\"s\"]}]", "redirects;" },
    { "encryption.enabled", "true", "backup.s.encryption;encryption.enabled;" },
    { OWN "cluster.nodes", "[\"b\",\"a\",\"c\"]", "the node 'c';" },
    { OWN "worker_endpoint", "\"tcp://*:1999\"", "the port of worker_endpoint;" },
    { OWN "notify_url", "\"http://h/topic\"", "notify_url;" },
    { "s3_api.keys[0].read_only", "true", "the rights of the S3 key 'ann';" },
    { "s3_api.keys[0].secret_key", "\"another secret of enough letters\"",
        "the secret of the S3 key 'ann';" },

    { STORE ".s3.endpoint", "\"http://near\"", "" },
    { STORE ".s3.secret_key", "\"y\"", "" },
    { "storage.workspace", "\"/tmp/knarr-common-2\"", "" },
    { "server.port", "80", "" },
    { OWN "worker_endpoint", "\"tcp://10.0.0.2:1935\"", "" },
    { OWN "worker_curve_dir", "\"/tmp/other\"", "" },
    { OWN "cluster.key_file", "\"/tmp/other\"", "" },
};

struct comparison {
    json_t *before;
    struct bytes changed;
};

static void
remember(void *before, const char *name, uint64_t digest)
{
    json_object_set_new(before, name, json_integer((json_int_t) digest));
}

static void
compare(void *context, const char *name, uint64_t digest)
{
    struct comparison *self = context;

    if (json_integer_value(json_object_get(self->before, name)) == (json_int_t) digest)
        return;
    bytes_add_text(&self->changed, name);
    bytes_add_text(&self->changed, ";");
}

static void
visit(const char *text, enum node_role role, common_setting_visitor *each, void *context)
{
    struct parsed parsed = parse_text(text);

    expect_problems(&parsed, (const char *[]){ NULL });
    conf_take_role(parsed.conf, role, 0);
    conf_common_settings(parsed.conf, each, context);
    parsed_free(&parsed);
}

static void
a_standby_differs_from_its_leader_only_in_common_settings(void)
{
    for (const struct row *row = rows; row < rows + sizeof rows / sizeof *rows; row++) {
        struct comparison comparison = { json_object(), { NULL, 0, 0 } };
        char *text = memory_print("%s", node);
        struct report report;

        check(edit_text(&text, row->key, row->value, &report) == DONE);
        visit(node, AS_LEADER, remember, comparison.before);
        visit(text, AS_STANDBY, compare, &comparison);
        if (strcmp(bytes_text(&comparison.changed), row->changed) != 0)
            fprintf(stderr, "%s: %s\n", row->key, bytes_text(&comparison.changed));
        check(strcmp(bytes_text(&comparison.changed), row->changed) == 0);
        bytes_free(&comparison.changed);
        json_decref(comparison.before);
        free(text);
    }
}

static void
a_bucket_without_credentials_differs(void)
{
    struct comparison comparison = { json_object(), { NULL, 0, 0 } };
    char *text = memory_print("%s", node);
    struct report report;

    unsetenv("AWS_ACCESS_KEY_ID");
    setenv("AWS_SHARED_CREDENTIALS_FILE", "/nowhere/credentials", true);
    check(edit_text(&text, STORE ".s3",
              "{\"bucket\":\"b\",\"endpoint\":\"http://h\",\"region\":\"r\"}", &report) == DONE);
    visit(text, AS_STANDBY, remember, comparison.before);
    visit(node, AS_LEADER, compare, &comparison);
    check(strcmp(bytes_text(&comparison.changed), "the S3 credentials for 's';") == 0);
    bytes_free(&comparison.changed);
    json_decref(comparison.before);
    free(text);
}

static const struct test tests[] = {
    { "a bucket without credentials differs", a_bucket_without_credentials_differs },
    { "a standby differs from its leader only in common settings",
        a_standby_differs_from_its_leader_only_in_common_settings },
};

TEST_MAIN(tests)

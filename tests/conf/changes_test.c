/*
 * changes_test - the differences between two configurations.
 */
#include "conf/changes.h"
#include "conf/sections/stores.h"

#include "tests/check.h"
#include "tests/conf/support/parsed.h"

#include <jansson.h>
#include <string.h>

#define FILE_OF(workspace, backups, items, knarr)                \
    "{\"storage\":{\"workspace\":\"/tmp/knarr-changes" workspace \
    "\",\"agfs\":{\"backups\":{" backups "\"items\":[" items "]},\"knarr\":{" knarr "}}}}"

#define PLACE(name) "\"local\":{\"local_dir\":\"/tmp/knarr-changes-" name "\"}"
#define LOCAL(name, more) "{\"name\":\"" name "\",\"backend\":\"local\"," PLACE(name) more "}"
#define ITEMS "storage.agfs.backups.items"

struct row {
    const char *was, *is;
    const char *changes; /* "PATH: FROM -> TO", with '!' in front if a restart is needed */
};

/* Backups a and b, and a redirect to `target`. */
#define REDIRECTING(target)                                                                        \
    "{\"storage\":{\"workspace\":\"/tmp/knarr-changes\",\"agfs\":{\"backups\":{\"items\":[" LOCAL( \
        "a", "") "," LOCAL("b", "") "]},\"redirects\":[{\"type\":\"FileOverSizePolicy\","          \
                                    "\"max_size_mb\":5,\"target\":[" target "]}]}}}"

#define BUCKET(secret)                                                                   \
    "{\"name\":\"s\",\"backend\":\"s3\",\"s3\":{\"bucket\":\"b\",\"endpoint\":\"http://" \
    "h\",\"region\":\"r\",\"access_key\":\"k\",\"secret_key\":\"" secret "\"}}"

static const struct row rows[] = {
    { FILE_OF("", "", BUCKET("old"), ""), FILE_OF("", "", BUCKET("new"), ""),
        ITEMS "['s'].s3: (not shown) -> (other keys or settings); " },
    { "{\"server\":{\"root_api_key\":\"a\"}}",
        "{\"server\":{\"root_api_key\":\"b\",\"port\":80,\"cors_origins\":[\"x\",\"y\"]}}",
        "server.port: 1933 -> 80; server.root_api_key: (not shown) -> (another); "
        "server.cors_origins:  -> x, y; " },
    { "{}", "{\"server\":{\"root_api_key\":\"a\"}}",
        "server.auth_mode: dev -> api_key; server.root_api_key:  -> (not shown); " },
    { REDIRECTING("\"a\""), REDIRECTING("\"b\",\"a\""),
        "storage.agfs.redirects: redirects[0]: FileOverSizePolicy 5 MiB to a -> "
        "redirects[0]: FileOverSizePolicy 5 MiB to b and a; " },
    { FILE_OF("", "", LOCAL("a", "") "," LOCAL("b", ""), ""),
        FILE_OF("", "", LOCAL("b", "") "," LOCAL("a", ""), ""), "" },
    { FILE_OF("", "", LOCAL("a", ""), ""), FILE_OF("", "", LOCAL("b", ""), ""),
        ITEMS "['a']: local /tmp/knarr-changes-a -> ; " ITEMS
              "['b']:  -> local /tmp/knarr-changes-b; " },
    { FILE_OF("", "", LOCAL("a", ""), ""),
        FILE_OF("", "\"sync_type\":\"sync\",\"write_ack_count\":1,", LOCAL("a", ""),
            "\"clients_max\":7,\"read_consistency\":{\"max_staleness_ms\":9}"),
        "storage.agfs.backups.sync_type: async -> sync; "
        "storage.agfs.backups.write_ack_count: null -> 1; "
        "storage.agfs.knarr.read_consistency.max_staleness_ms: 0 -> 9; "
        "storage.agfs.knarr.clients_max: 1024 -> 7; " },
    { FILE_OF("", "", LOCAL("a", ""), ""),
        FILE_OF("", "",
            LOCAL("a",
                ",\"operations\":[{\"operation\":\"read\",\"priority\":3}],\"excludes\":["
                "{\"type\":\"FileOverSizePolicy\",\"max_size_mb\":5}]"),
            ""),
        ITEMS "['a'].keep_days: 30 -> 0; " ITEMS "['a'].keep_months: 12 -> 0; " ITEMS
              "['a'].operations: write -> read (priority 3); " ITEMS
              "['a'].excludes:  -> excludes[0]: FileOverSizePolicy 5 MiB; " },
    { FILE_OF("", "", "", ""), FILE_OF("-2", "", "", "\"envelope\":\"v1\""),
        "!storage.workspace: /tmp/knarr-changes -> /tmp/knarr-changes-2; "
        "!storage.agfs.knarr.endpoint: ipc:///tmp/knarr-changes/.knarr/knarr.sock -> "
        "ipc:///tmp/knarr-changes-2/.knarr/knarr.sock; "
        "!storage.agfs.knarr.envelope: auto -> v1; " },
};

static void
each_change_is_listed_with_its_need_for_a_restart(void)
{
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct parsed was = parse_text(rows[i].was), is = parse_text(rows[i].is);
        struct conf_changes changes;
        char found[4096] = "";
        bool needs_restart = false;

        check(was.conf && is.conf);
        conf_compare(was.conf, is.conf, &changes);
        for (size_t c = 0; c < changes.count; c++) {
            const struct conf_change *change = &changes.at[c];
            size_t used = strlen(found);

            needs_restart |= change->needs_restart;
            snprintf(found + used, sizeof found - used, "%s%s: %s -> %s; ",
                change->needs_restart ? "!" : "", change->path, change->from, change->to);
        }
        if (strcmp(found, rows[i].changes) != 0)
            fprintf(stderr, "row %zu: %s\n", i, found);
        check(strcmp(found, rows[i].changes) == 0);
        check(conf_changes_need_restart(&changes) == needs_restart);
        conf_changes_free(&changes);
        parsed_free(&was);
        parsed_free(&is);
    }
}

/* Messages truncate such a long pattern, so the two messages are equal. */
static void
long_patterns_are_compared_to_the_end(void)
{
#define LONG                                                                                    \
    "(aaaaaaaaaa|bbbbbbbbbb|cccccccccc|dddddddddd|eeeeeeeeee|ffffffffff|gggggggggg|hhhhhhhhhh|" \
    "iiiii|"
#define EXCLUDING(end)                                                                     \
    FILE_OF("", "",                                                                        \
        LOCAL("a",                                                                         \
            ",\"excludes\":[{\"type\":\"FileExtensionPolicy\",\"extensions\":[\"" LONG end \
            ")\"]}]"),                                                                     \
        "")
    struct parsed was = parse_text(EXCLUDING("pdf")), is = parse_text(EXCLUDING("zip"));
    struct conf_changes changes;

    conf_compare(was.conf, is.conf, &changes);
    check(changes.count == 1 && strcmp(changes.at[0].path, ITEMS "['a'].excludes") == 0);
    check(strstr(changes.at[0].to, "(with other patterns)"));
    conf_changes_free(&changes);
    parsed_free(&was);
    parsed_free(&is);
}

/* ---- the primary's bucket ------------------------------------------------------------------ */

/* Parse with a different value for `key`. NULL: no change. */
static struct parsed
parse_store(const char *key, json_t *take_value)
{
    json_t *store = json_pack("{s:s, s:s, s:s, s:s, s:{s:s}}", "bucket", "b", "access_key", "a",
        "secret_key", "hush-1", "session_token", "hush-2", "headers", "x-a", "hush-3");
    json_t *whole;
    struct parsed parsed;
    char *text;

    if (key)
        json_object_set_new(store, key, take_value);
    whole = json_pack("{s:{s:{s:s, s:o}}}", "storage", "agfs", "backend", "s3", "s3", store);
    text = json_dumps(whole, 0);
    parsed = parse_text(text);
    free(text);
    json_decref(whole);
    return parsed;
}

/* Return a valid value that differs from the value in parse_store. */
static json_t *
other_value(const struct key *key)
{
    switch (key->type) {
    case KEY_FLAG: return json_boolean(!key->initial);
    case KEY_NUMBER: return json_integer((json_int_t) key->initial + 1);
    case KEY_WORD: return json_string("nonempty");
    default:
        return strcmp(key->name, "headers") == 0 ? json_pack("{s:s}", "x-a", "hush-4")
            : strcmp(key->name, "endpoint") == 0 ? json_string("http://h:1")
                                                 : json_string("hush-4");
    }
}

/* The bucket stays open with its old settings during a reload. No message shows a secret. */
static void
each_change_of_the_primary_bucket_needs_a_restart(void)
{
    struct parsed was = parse_store(NULL, NULL);

    check(was.outcome == DONE);
    for (size_t i = 0; i < store_object.count; i++) {
        const struct key *key = &store_object.keys[i];
        const bool is_secret = key->type == KEY_READ,
                   is_used = is_secret || key->into != NOT_STORED;
        struct parsed is =
            is_used ? parse_store(key->name, other_value(key)) : parse_store(NULL, NULL);
        struct conf_changes changes;

        check(is.outcome == DONE);
        conf_compare(was.conf, is.conf, &changes);
        if (conf_changes_need_restart(&changes) != is_used)
            fprintf(stderr, "%s\n", key->name);
        check(conf_changes_need_restart(&changes) == is_used && changes.count >= is_used);
        check(!is_secret ||
            (strcmp(changes.at[0].from, "(not shown)") == 0 &&
                strcmp(changes.at[0].to, "(another)") == 0));
        check(
            conf_same_place(&was.conf->primary, &is.conf->primary) == !is_used); /* as a backup's */
        conf_changes_free(&changes);
        parsed_free(&is);
    }
    parsed_free(&was);
}

static const struct test tests[] = {
    { "each change is listed with its need for a restart",
        each_change_is_listed_with_its_need_for_a_restart },
    { "long patterns are compared to the end", long_patterns_are_compared_to_the_end },
    { "each change of the primary bucket needs a restart",
        each_change_of_the_primary_bucket_needs_a_restart },
};

TEST_MAIN(tests)

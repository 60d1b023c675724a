/*
 * settings_conf - writes the ov.conf of a world.
 */

#include "base/memory.h"
#include "tests/sim/bucket/objects.h"
#include "tests/sim/plan/settings.h"
#include "tests/sim/workers.h"

#include <inttypes.h>
#include <stdlib.h>

#define PATHS(list) "\"type\": \"FilePathPolicy\", \"paths\": [\"viking://" list "\"]"
#define BY_PATH PATHS(RULED_FIRST "\", \"viking://" RULED_SECOND)
#define BY_EXTENSION "\"type\": \"FileExtensionPolicy\", \"extensions\": [\"(x)\"]"

static char *
redirects_conf(const struct settings *s)
{
    char *targets = memory_copy("", 0), *text;

    if (!s->redirects)
        return targets;
    for (unsigned i = 1; i <= s->backups; i++)
        if (s->redirects >> i & 1) {
            char *more =
                memory_print("%s%s\"%s\"", targets, *targets ? ", " : "", settings_name(s, i).text);

            free(targets);
            targets = more;
        }
    text = memory_print("\"redirects\": [{%s, \"target\": [%s]}%s], ",
        s->rules_paths ? BY_PATH : BY_EXTENSION, targets,
        settings_third_targets(s) ? ", {" PATHS(RULED_THIRD) ", \"target\": [\"b1\"]}" : "");
    free(targets);
    return text;
}

char *
settings_bucket_conf(const struct settings *s, unsigned backup)
{
    return memory_print("\"backend\": \"s3\", \"s3\": {\"endpoint\": \"http://store0\", "
                        "\"bucket\": \"b%u\", \"prefix\": \"" OBJECTS_PREFIX "\", "
                        "\"access_key\": \"key\", \"secret_key\": \"secret\", "
                        "\"stall_ms\": %" PRIu64 ", \"connections\": %" PRIu64
                        ", \"disable_batch_delete\": %s, \"directory_marker_mode\": \"%s\"}",
        s->devices[backup], s->stall_ms, s->connections, s->deletes_singly ? "true" : "false",
        s->fills_markers ? "nonempty" : "empty");
}

static char *
place_conf(const struct settings *s, unsigned backup)
{
    if (settings_is_in_memory(s, backup))
        return memory_print("\"backend\": \"memory\", \"memory\": {\"refill\": \"%s\", "
                            "\"max_bytes\": %" PRIu64 "}",
            s->fills_lazily ? "lazy" : "background", s->cache_bytes);
    if (settings_is_remote(s, backup))
        return memory_print("\"backend\": \"remote\"");
    if (settings_is_in_bucket(s, backup))
        return settings_bucket_conf(s, backup);
    return memory_print("\"backend\": \"local\", \"local\": {\"local_dir\": \"%s\"}",
        settings_root(s, backup));
}

/* A worker has its own settings. */
static char *
retention_conf(const struct settings *s, unsigned backup)
{
    const unsigned days = settings_is_remote(s, backup) ? 0 : settings_keep_days(s, backup);

    if (days == 0 || s->keep_months == 0)
        return memory_print("\"keep_days\": %u", days);
    return memory_print("\"keep_days\": %u, \"keep_months\": %u", days, s->keep_months);
}

static char *
backup_conf(const struct settings *s, unsigned backup)
{
    char *place = place_conf(s, backup), *retention = retention_conf(s, backup);
    char *text = memory_print("{\"name\": \"%s\", %s, %s%s%s%s}", settings_name(s, backup).text,
        place, retention,
        s->encrypts && !settings_encrypts(s, backup) ? ", \"encryption\": {\"enabled\": false}"
                                                     : "",
        !(s->excludes >> backup & 1) ? ""
            : s->rules_paths         ? ", \"excludes\": [{" BY_PATH "}]"
                                     : ", \"excludes\": [{" BY_EXTENSION "}]",
        s->serves_reads ? ", \"operations\": [{\"operation\": \"read\", \"priority\": 1}, "
                          "{\"operation\": \"write\", \"priority\": 1}]"
                        : "");

    free(place);
    free(retention);
    return text;
}

static char *
backups_conf(const struct settings *s)
{
    char *items = memory_copy("", 0);

    for (unsigned i = 1; i <= s->backups; i++) {
        char *item, *more;

        if (!settings_has(s, i))
            continue;
        item = backup_conf(s, i);
        more = memory_print("%s%s%s", items, *items ? ", " : "", item);
        free(item);
        free(items);
        items = more;
    }
    return items;
}

/*
 * Return the settings for large files.  A client may send a large file without waiting for credit.
 */
static char *
sizes_conf(const struct settings *s)
{
    if (!s->large_per_mille)
        return memory_copy("", 0);
    return memory_print("\"credit_bytes\": 33554432, \"envelope_segments_from_bytes\": %" PRIu64
                        ", ",
        s->segments_from);
}

static char *
primary_dir_conf(const struct settings *s)
{
    if (s->devices[0] == 0 || settings_is_in_bucket(s, 0))
        return memory_copy("", 0);
    return memory_print("\"primary_dir\": \"%s\", ", settings_root(s, 0));
}

char *
settings_conf(const struct settings *s)
{
    char *items = backups_conf(s), *redirects = redirects_conf(s), *sizes = sizes_conf(s);
    char *directory = primary_dir_conf(s), *text, *acks;
    char *primary = settings_is_in_bucket(s, 0) ? settings_bucket_conf(s, 0)
                                                : memory_print("\"backend\": \"local\"");

    acks = s->is_sync
        ? memory_print("\"write_ack_count\": %u, \"write_ack_timeout_ms\": 3000, ", s->acks)
        : memory_copy("", 0);
    text = memory_print("{%s\"storage\": {\"workspace\": \"/d0/data\", \"agfs\": {%s, %s"
                        "\"backups\": {\"sync_type\": \"%s\", %s\"retry_interval_ms\": 50, "
                        "\"retry_backoff_base_ms\": 10, \"retry_max_retries_per_round\": 1, "
                        "\"retry_quarantine_after_failures\": %" PRIu64
                        ", \"write_concurrency\": %" PRIu64 ", \"items\": [%s]}, "
                        "\"knarr\": {\"http\": false, \"endpoint\": \"ipc:///d0/socket\", "
                        "%s%s%s\"journal_segment_bytes\": 262144, "
                        "\"journal_body_bytes\": %" PRIu64 ", \"checkpoint_interval_ms\": %" PRIu64
                        ", \"transfer_window_bytes\": %" PRIu64 ", \"backup_in_flight\": %" PRIu64
                        ", \"backup_flush_delay_ms\": %" PRIu64 ", \"backup_flush_items\": %" PRIu64
                        ", \"breaker_max_ms\": %" PRIu64 ", \"quarantine_ms\": %" PRIu64 "}}}}\n",
        s->encrypts
            ? "\"encryption\": {\"enabled\": true, \"local\": {\"key_file\": \"" SETTINGS_KEY_FILE
              "\"}}, "
            : "",
        primary, redirects, s->is_sync ? "sync" : "async", acks, s->quarantine_after,
        s->concurrency, items, s->remote ? "\"worker_endpoint\": \"" WORKERS_ENDPOINT "\", " : "",
        directory, sizes, s->body_bytes, s->checkpoint_ms, s->window_bytes, s->in_flight,
        s->flush_delay_ms, s->flush_items, s->breaker_ms, s->quarantine_ms);
    free(items);
    free(primary);
    free(redirects);
    free(acks);
    free(sizes);
    free(directory);
    return text;
}

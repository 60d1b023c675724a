/* backups - storage.agfs.backups: the backups, and when a write counts as successful. */

#include "conf/sections/sections.h"

#include <inttypes.h>

enum { WEEK_MS = 604800000 };

static const char *const sync_words[] = { "async", "sync", NULL };

static const struct key backups_keys[] = {
    { ROW_WORD("sync_type", conf, sync_type, sync_words) },
    { ROW_NUMBER("write_ack_count", conf, write_ack_count, UINT64_MAX, 0, INT64_MAX, "backups"),
        .may_be_null = true },
    { ROW_NUMBER("write_ack_timeout_ms", conf, write_ack_timeout_ms, 0, 0, WEEK_MS, "ms"),
        .may_be_null = true },
    { ROW_NUMBER("write_concurrency", conf, write_concurrency, 0, 0, 65536, "writes"),
        .may_be_null = true },
    { ROW_NUMBER("retry_interval_ms", conf, retry_interval_ms, 30000, 1, WEEK_MS, "ms"),
        .may_be_null = true },
    { ROW_NUMBER("retry_backoff_base_ms", conf, retry_backoff_base_ms, 1000, 1, WEEK_MS, "ms"),
        .may_be_null = true },
    { ROW_NUMBER("retry_max_retries_per_round", conf, retry_max_retries_per_round, 3, 1, 1000,
          "retries"),
        .may_be_null = true },
    { ROW_NUMBER("retry_quarantine_after_failures", conf, retry_quarantine_after_failures, 9, 1,
          UINT32_MAX, "failures"),
        .may_be_null = true },
    { ROW_UNUSED("read_probe_cache_ttl_ms", "nothing is probed before a read"),
        .may_be_null = true },
    { ROW_ALLOWED("items", KEY_LIST) },
    /* How OpenViking 0.5.1 and later record pending changes.  knarr has its journal. */
    { ROW_ALLOWED("provider", KEY_TEXT) },
    { ROW_ALLOWED("instance", KEY_TEXT) },
    { ROW_ALLOWED("initial_partitions", KEY_NUMBER), .least = 1, .most = 1024 },
    { ROW_ALLOWED("checkpoint_interval_secs", KEY_NUMBER), .least = 60, .most = INT64_MAX,
        .unit = "seconds" },
    { ROW_ALLOWED("reconcile_existing_data", KEY_FLAG) },
};
const struct object backups_object = OBJECT("storage.agfs.backups", backups_keys);

/* Refuse a count that can never be reached, because every write would fail. */
static void
check_ack_count(struct conf_reader *self, const struct json_path *above)
{
    struct json_path where = { above, "write_ack_count", 0 };
    const struct conf *conf = self->conf;
    size_t receivers = 0;

    for (size_t i = 0; i < conf->backup_count; i++)
        receivers += conf->backups[i].receives;
    if (conf->write_ack_count != UINT64_MAX && conf->write_ack_count > receivers)
        complain(self, &where,
            "%" PRIu64 " is more than the number of backups that receive writes: %zu",
            conf->write_ack_count, receivers);
}

void
read_backups(struct conf_reader *self, json_t *json, const struct json_path *where)
{
    struct json_path at_items = { where, "items", 0 };
    json_t *items;

    set_defaults(&backups_object, self->conf);
    if (!json)
        return;
    read_object(self, json, where, &backups_object, self->conf);
    items = json_object_get(json, "items");
    if (!items)
        warn_about(self, &at_items, "missing: without the list, there is no backup");
    if (!json_is_array(items))
        return;
    read_items(self, items, &at_items);
    check_ack_count(self, where);
}

void
compare_backups(struct conf_changes *changes, const struct conf *was, const struct conf *is)
{
    compare_object(changes, "storage.agfs.backups", &backups_object, was, is);
}

/*
 * own_settings - storage.agfs.knarr: settings that OpenViking does not have. conf/settings.def has
 * the numbers. This file has the words, the endpoints and read_consistency.
 */

#include "base/bucket/credentials.h"
#include "base/memory.h"
#include "conf/endpoint.h"
#include "conf/places.h"
#include "conf/sections/sections.h"
#include "conf/text/expand.h"

#include <string.h>

static const char *const level_words[] = { "debug", "info", "warn", "error", NULL };
static const char *const format_words[] = { "text", "json", NULL };
static const char *const plaintext_words[] = { "refuse", "allow", NULL };
static const char *const service_words[] = { "auto", "ntfy", "healthchecks", NULL };
static const char *const envelope_words[] = { "auto", "v1", NULL };

/* ---- "fresh", "any", or {"max_staleness_ms": N} --------------------------------- */

enum { WEEK_MS = 604800000 };
struct consistency {
    uint64_t max_staleness_ms;
};

static const struct key consistency_keys[] = {
    { ROW_NUMBER("max_staleness_ms", consistency, max_staleness_ms, 0, 0, WEEK_MS, "ms") },
};
static const struct object consistency_object = OBJECT("read_consistency", consistency_keys);

static void
read_consistency(struct conf_reader *self, json_t *value, const struct json_path *where,
    void *target)
{
    struct consistency consistency = { 0 };
    struct conf *conf = target;
    struct shown shown;

    if (json_is_object(value)) {
        read_object(self, value, where, &consistency_object, &consistency);
        if (!json_object_get(value, "max_staleness_ms"))
            complain(self, &(struct json_path){ where, "max_staleness_ms", 0 }, "missing");
        conf->read_stale_ms = consistency.max_staleness_ms;
        return;
    }
    if (json_is_string(value) && strcmp(json_string_value(value), "any") == 0)
        conf->read_stale_ms = UINT64_MAX;
    else if (!json_is_string(value) || strcmp(json_string_value(value), "fresh") != 0)
        complain(self, where, "%s is none of 'fresh', 'any' and {\"max_staleness_ms\": N}",
            show_value(value, &shown));
}

/* ---- settings ----------------------------------------------------------------------- */

/* Read the URL.  The URL is a secret, so a complaint does not show the value. */
static void
read_notify_url(struct conf_reader *self, json_t *value, const struct json_path *where, void *conf)
{
    char *url = expand_secret(self, where, json_is_string(value) ? json_string_value(value) : "");

    ((struct conf *) conf)->notify_url = url;
    if (!secret_is_unset(url) && !view_begins(view_of(url), "https://") &&
        !view_begins(view_of(url), "http://"))
        complain(self, where,
            "the value is not a URL such as 'https://ntfy.sh/TOPIC' or 'https://hc-ping.com/UUID'");
}

static const struct key own_keys[] = {
    { ROW_TEXT("endpoint", conf, listen_endpoint, NULL), .needs_restart = true },
    { ROW_TEXT("curve_dir", conf, curve_dir, NULL), .needs_restart = true },
    { ROW_TEXT("worker_endpoint", conf, worker_endpoint, NULL), .needs_restart = true },
    { ROW_TEXT("worker_curve_dir", conf, worker_curve_dir, NULL), .needs_restart = true },
    { ROW_TEXT("openviking_workspace", conf, openviking_workspace, NULL), .needs_restart = true },
    { ROW_TEXT("openviking_config", conf, openviking_config, NULL) },
    { ROW_ALLOWED("primary_dir", KEY_TEXT) }, /* read with the primary */
    { ROW_ALLOWED("cluster", KEY_OBJECT) },
    { ROW_FLAG("http", conf, http.is_on, true) },
    { ROW_READ("read_consistency", read_consistency) },
    { ROW_READ("folders", read_folders) },
    { ROW_READ("notify_url", read_notify_url), .may_be_null = true },
    { ROW_WORD("notify_service", conf, notify_service, service_words) },
    { ROW_WORD("log_level", conf, log_level, level_words), .initial = 1 },
    { ROW_WORD("log_format", conf, log_json, format_words) },
    { ROW_WORD("legacy_plaintext", conf, allows_plain, plaintext_words), .needs_restart = true },
    { ROW_WORD("envelope", conf, encrypts_whole, envelope_words), .needs_restart = true },
    { ROW_NUMBER("envelope_segments_from_bytes", conf, segments_from, 8 << 20, 1 << 20, 64 << 20,
          "bytes"),
        .needs_restart = true },
#define SETTING(type, name, initial, least, most, unit, doc) \
    { ROW_NUMBER(#name, conf, settings.name, initial, least, most, unit) },
#include "conf/settings.def"
};
const struct object own_object = OBJECT("storage.agfs.knarr", own_keys);

/* Check an endpoint and its directory of keys. */
static void
resolve_listener(struct conf_reader *self, const struct json_path *parent, const char *endpoint_key,
    char **endpoint, char **keys, const struct endpoint_options *options)
{
    const struct json_path where = { parent, options->keys_key, 0 };
    char *given = *endpoint, *directory = *keys;
    struct shown shown;

    *endpoint =
        endpoint_resolve(self, &(struct json_path){ parent, endpoint_key, 0 }, given, options);
    free(given);
    if (!directory)
        return;
    *keys = places_given(self->conf->file, directory);
    if (!*keys)
        complain(self, &where, "%s: that user has no home directory", show_text(directory, &shown));
    else if (*endpoint && strncmp(*endpoint, "tcp://", 6) != 0)
        complain(self, &where,
            "only tcp is encrypted; set an endpoint, for instance 'tcp://*:%s', or leave this out",
            options->port);
    free(directory);
}

static bool
has_workers(const struct conf *conf)
{
    for (size_t i = 0; i < conf->backup_count; i++)
        if (conf->backups[i].kind && strcmp(conf->backups[i].kind, "remote") == 0)
            return true;
    return false;
}

void
read_own_settings(struct conf_reader *self, json_t *json, const struct json_path *where)
{
    struct conf *conf = self->conf;

    set_defaults(&own_object, conf);
    if (json)
        read_object(self, json, where, &own_object, conf);
    conf->http.is_requested |= json_object_get(json, "http") != NULL;
    if (json_object_get(json, PRIMARY_DIR) && strcmp(conf->primary.kind, "local") != 0)
        warn_about(self, &(struct json_path){ where, PRIMARY_DIR, 0 },
            "has no effect: the primary's backend is '%s'", conf->primary.kind);
    if (conf->openviking_config && conf->openviking_config[0] != '/')
        complain(self, &(struct json_path){ where, "openviking_config", 0 },
            "the value is not an absolute path");
    resolve_listener(self, where, "endpoint", &conf->listen_endpoint, &conf->curve_dir,
        &(struct endpoint_options){ ".knarr/knarr.sock", "curve_dir", conf->curve_dir, "1934" });
    if (conf->listen_endpoint)
        conf->endpoint = endpoint_to_reach(conf->listen_endpoint);
    if (json_is_object(json_object_get(json, "cluster")))
        read_cluster(self, json_object_get(json, "cluster"),
            &(struct json_path){ where, "cluster", 0 });
    if (conf->worker_endpoint || has_workers(conf))
        resolve_listener(self, where, "worker_endpoint", &conf->worker_endpoint,
            &conf->worker_curve_dir,
            &(struct endpoint_options){ ".knarr/workers.sock", "worker_curve_dir",
                conf->worker_curve_dir, "1935" });
}

/* read_consistency has its own function and no typed row, so the comparison needs this row. */
static const struct key staleness_keys[] = {
    { ROW_NUMBER("read_consistency.max_staleness_ms", conf, read_stale_ms, 0, 0, UINT64_MAX,
        "ms") },
};
static const struct object staleness = OBJECT("read_consistency", staleness_keys);

void
compare_own_settings(struct conf_changes *changes, const struct conf *was, const struct conf *is)
{
    /* A first endpoint for workers needs no restart. A leader's socket takes only one with keys. */
    const bool may_listen = !was->worker_endpoint && (!was->cluster.name || is->worker_curve_dir);

    compare_object(changes, "storage.agfs.knarr", &staleness, was, is);
    compare_object(changes, "storage.agfs.knarr", &own_object, was, is);
    for (size_t i = 0; i < changes->count && may_listen; i++)
        if (strstr(changes->at[i].path, "storage.agfs.knarr.worker_") == changes->at[i].path)
            changes->at[i].needs_restart = false;
}

/*
 * worker - the configuration of a worker: the address of the server, and a backup as in the
 * configuration of the server. Policies are only in the configuration of the server.
 */

#include "base/memory.h"
#include "conf/places.h"
#include "conf/sections/sections.h"

static const char *const level_words[] = { "debug", "info", "warn", "error", NULL };
static const char *const format_words[] = { "text", "json", NULL };

static void
read_region(struct conf_reader *self, json_t *json, const struct json_path *where, void *)
{
    read_region_api(self, json, where);
}

static const struct key worker_keys[] = {
    { ROW_TEXT("server", conf, worker.server, NULL) },
    { ROW_TEXT("key", conf, worker.key, NULL) },
    { ROW_TEXT("server_key", conf, worker.server_key, NULL) },
    { ROW_NUMBER("bandwidth_mbit", conf, worker.bandwidth_mbit, 0, 0, 1000000, "Mbit/s") },
    { ROW_WORD("log_level", conf, log_level, level_words), .initial = 1 },
    { ROW_WORD("log_format", conf, log_json, format_words) },
    { ROW_READ("s3_api", read_region) },
    { ROW_ALLOWED("backup", KEY_OBJECT) },
};
static const struct object worker = OBJECT("a worker's configuration", worker_keys);

static void
resolve_file(struct conf_reader *self, const char *key, char **path)
{
    char *given = *path;
    struct shown shown;

    if (!given)
        return;
    *path = places_absolute(given);
    if (!*path)
        complain(self, &(struct json_path){ NULL, key, 0 }, "%s: that user has no home directory",
            show_text(given, &shown));
    free(given);
}

static void
check_server(struct conf_reader *self)
{
    const struct conf_worker *given = &self->conf->worker;
    const struct json_path where = { NULL, "server", 0 };
    struct shown shown;

    if (!given->server)
        complain(self, &where,
            "missing: the address of the server, for instance 'tcp://example.com:1935'");
    else if (strncmp(given->server, "tcp://", 6) != 0 && strncmp(given->server, "ipc://", 6) != 0)
        complain(self, &where,
            "%s is not an address of a server; for instance 'tcp://example.com:1935'",
            show_text(given->server, &shown));
    if (!given->key != !given->server_key)
        complain(self, &(struct json_path){ NULL, given->key ? "server_key" : "key", 0 },
            "missing: 'key' and 'server_key' belong together");
}

void
read_worker(struct conf_reader *self, json_t *json)
{
    const struct json_path where = { NULL, "backup", 0 };
    struct conf *conf = self->conf;
    json_t *backup = json_object_get(json, "backup");

    set_defaults(&worker, conf);
    read_object(self, json, NULL, &worker, conf);
    conf->workspace = places_absolute(".");
    conf->primary = (struct conf_backend){ .name = memory_print("primary"),
        .kind = memory_print("memory"),
        .place = memory_print("primary") };
    check_server(self);
    resolve_file(self, "key", &conf->worker.key);
    resolve_file(self, "server_key", &conf->worker.server_key);
    if (!json_is_object(backup))
        complain(self, &where, "missing: the backup that this worker stores");
    else
        read_item(self, backup, &where, NULL);
    if (conf->backup_count > 0 && conf->backups[0].kind &&
        (strcmp(conf->backups[0].kind, "remote") == 0 || conf->backups[0].is_volatile))
        complain(self, &(struct json_path){ &where, "backend", 0 },
            "a worker keeps its files in a directory: 'local'");
    if (conf->backup_count > 0 && conf->backups[0].kind && strcmp(conf->backups[0].kind, "s3") == 0)
        complain(self, &(struct json_path){ &where, "backend", 0 },
            "a worker cannot have a bucket: configure the bucket at the server, as an 's3' backup "
            "with the same name");
}

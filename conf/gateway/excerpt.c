#include "conf/gateway/excerpt.h"

#include "base/clock.h"
#include "base/memory.h"
#include "conf/sections/sections.h"

#include <fnmatch.h>
#include <stdio.h>
#include <sys/mman.h>
#include <unistd.h>

/* ---- writing --------------------------------------------------------------------------------- */

/*
 * Copy the section s3_api.  The secrets come from `conf`, which marks a secret with an unset
 * variable.
 */
static json_t *
s3_section(const struct conf *conf, bool with_keys)
{
    json_t *section = json_deep_copy(json_object_get(conf->json, "s3_api"));

    for (size_t i = 0; i < conf->s3.key_count; i++)
        if (conf->s3.keys[i].secret_key)
            json_object_set_new(json_array_get(json_object_get(section, "keys"), i), "secret_key",
                json_string(conf->s3.keys[i].secret_key));
    if (!with_keys)
        json_object_del(section, "keys");
    return section;
}

static char *
small_conf(const struct conf *conf, bool is_s3)
{
    const json_t *storage = json_object_get(conf->json, "storage");
    json_t *own = json_deep_copy(json_object_get(json_object_get(storage, "agfs"), "knarr"));
    json_t *json;
    char *text;

    json_object_del(own, "cluster");
    json_object_del(own, "folders");
    json_object_del(own, "notify_url");
    json = json_pack("{s:s, s:s, s:O*, s:o*, s:{s:O*, s:{s:o*}}}", "default_account",
        conf->default_account, "default_user", conf->default_user, "server",
        is_s3 ? NULL : json_object_get(conf->json, "server"), "s3_api", s3_section(conf, is_s3),
        "storage", "workspace", json_object_get(storage, "workspace"), "agfs", "knarr", own);
    text = json_dumps(json, JSON_COMPACT);
    json_decref(json);
    return text;
}

/* A region's gateway takes the worker's place for the workspace and the primary. */
static char *
region_conf(const struct conf *conf)
{
    json_t *section = s3_section(conf, false), *domains = json_array(), *json;
    char *text;

    for (char *const *domain = conf->s3.domains; domain && *domain; domain++)
        json_array_append_new(domains, json_string(*domain));
    json_object_set_new(section, "domains", domains);
    json = json_pack("{s:o, s:{s:s, s:{s:{s:O*, s:O*}}}}", "s3_api", section, "storage",
        "workspace", conf->backups[0].place, "agfs", "knarr", "log_level",
        json_object_get(conf->json, "log_level"), "log_format",
        json_object_get(conf->json, "log_format"));
    text = json_dumps(json, JSON_COMPACT);
    json_decref(json);
    return text;
}

static bool
put(int fd, const char *text)
{
    return dprintf(fd, "%s%c", text, '\0') > 0;
}

static bool
put_flag(int fd, bool is_set)
{
    return put(fd, is_set ? "yes" : "");
}

static bool
put_backend(int fd, const struct conf_backend *backend)
{
    return put(fd, backend->name) && put(fd, backend->kind) &&
        put(fd, backend->place ? backend->place : "") && put_flag(fd, backend->receives);
}

/* Write the facts from the omitted sections, up to the primary. */
static bool
put_facts(int fd, const struct conf *conf)
{
    const struct conf_worker *worker = &conf->worker;
    const bool has_region = put(fd, worker->server_url ? worker->server_url : "") &&
        put(fd, worker->server_ca_file ? worker->server_ca_file : "") &&
        put(fd, worker->server_url ? conf->endpoint : "");

    return has_region && put(fd, conf->cluster.name ? conf->cluster.name : "") &&
        put_flag(fd, conf->encrypts) && put_flag(fd, conf->has_redirects) &&
        put_flag(fd, conf->has_excludes) && put_flag(fd, conf->has_read_backups) &&
        put_backend(fd, worker->server_url ? &conf->backups[0] : &conf->primary);
}

int
excerpt_write(const struct conf *conf, bool is_s3, const struct client_key *key)
{
    const int fd = memfd_create("excerpt", MFD_CLOEXEC);
    char *json = conf->worker.server_url ? region_conf(conf) : small_conf(conf, is_s3);
    bool is_written = fd >= 0 && put(fd, json) && write(fd, key, sizeof *key) == sizeof *key &&
        put_facts(fd, conf);

    for (size_t b = 0; b < conf->backup_count && !is_s3; b++)
        is_written = is_written && put_backend(fd, &conf->backups[b]);
    free(json);
    if (is_written && lseek(fd, 0, SEEK_SET) == 0)
        return fd;
    if (fd >= 0)
        close(fd);
    return -1;
}

/* ---- reading --------------------------------------------------------------------------------- */

/* Read the next text to the heap.  NULL: an empty text, or the end. */
static char *
take(FILE *excerpt)
{
    char *text = NULL;
    size_t capacity = 0;

    if (getdelim(&text, &capacity, '\0', excerpt) > 1)
        return text;
    free(text);
    return NULL;
}

static bool
take_flag(FILE *excerpt)
{
    char *text = take(excerpt);
    const bool is_set = text;

    free(text);
    return is_set;
}

static bool
take_backend(FILE *excerpt, struct conf_backend *backend)
{
    char **texts[] = { &backend->name, &backend->kind, &backend->place };

    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++) {
        free(*texts[i]);
        *texts[i] = take(excerpt);
    }
    backend->receives = take_flag(excerpt);
    return backend->name;
}

static void
take_facts(FILE *excerpt, struct conf *conf)
{
    char *endpoint;

    conf->worker.server_url = take(excerpt);
    conf->worker.server_ca_file = take(excerpt);
    endpoint = take(excerpt);
    if (endpoint) {
        free(conf->endpoint);
        conf->endpoint = endpoint;
    }
    conf->cluster.name = take(excerpt);
    conf->encrypts = conf->primary.is_encrypted = take_flag(excerpt);
    conf->has_redirects = take_flag(excerpt);
    conf->has_excludes = take_flag(excerpt);
    conf->has_read_backups = take_flag(excerpt);
    take_backend(excerpt, &conf->primary);
    conf->backups = memory_new(BACKUPS_MAX * sizeof *conf->backups);
    while (conf->backup_count < BACKUPS_MAX &&
        take_backend(excerpt, &conf->backups[conf->backup_count]))
        conf->backup_count++;
}

/*
 * Parse the excerpt, and ignore its problems.  The server has checked the whole file.  Problems
 * come only from the omitted parts.
 */
struct conf *
excerpt_read(int fd, const char *file, struct client_key *key)
{
    FILE *excerpt = fdopen(dup(fd), "r");
    char *text = excerpt ? take(excerpt) : NULL;
    json_t *json = text ? json_loads(text, 0, NULL) : NULL;
    struct conf_problems ignored = { 0 };
    struct conf_reader reader = { .problems = &ignored };

    if (json && fread(key, sizeof *key, 1, excerpt) == 1) {
        reader.text = view_of(text);
        reader.conf = memory_new(sizeof *reader.conf);
        reader.conf->file = memory_print("%s", file);
        reader.conf->read_ns = clock_wall_ns();
        read_top(&reader, json);
        take_facts(excerpt, reader.conf);
    }
    conf_problems_free(&ignored);
    json_decref(json);
    free(text);
    if (excerpt)
        fclose(excerpt);
    return reader.conf;
}

/* ---- the environment ------------------------------------------------------------------------- */

static const char *const harmless[] = { "OPENVIKING_CONFIG_FILE=*", "HOME=*", "TZ=*",
    "JOURNAL_STREAM=*", "LD_*", "GLIBC_*", "MALLOC_*", "OPENSSL_CONF=*", "*SAN_OPTIONS=*",
    "KNARR_FAULT*" };

char **
excerpt_environment(void)
{
    size_t count = 0;
    char **allowed;

    while (environ[count])
        count++;
    allowed = memory_new((count + 1) * sizeof *allowed);
    count = 0;
    for (char **at = environ; *at; at++) {
        for (size_t i = 0; i < sizeof harmless / sizeof *harmless; i++)
            if (fnmatch(harmless[i], *at, 0) == 0)
                allowed[count] = *at;
        count += allowed[count] != NULL;
    }
    return allowed;
}

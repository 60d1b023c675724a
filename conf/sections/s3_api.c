/*
 * s3_api - the address of the S3 API, its keys, and the buckets that stand for other directories.
 */

#include "base/memory.h"
#include "base/names/host.h"
#include "base/names/object.h"
#include "base/names/uri.h"
#include "base/names/url.h"
#include "conf/gateway/key_list.h"
#include "conf/sections/sections.h"
#include "conf/text/expand.h"

#include <stdlib.h>

enum { PORT_MAX = 65535, ACCESS_KEY_BYTES_MAX = 128 };

void
check_bucket_name(struct conf_reader *self, const char *name, const struct json_path *where)
{
    const char *flaw = bucket_name_flaw(view_of(name));
    struct shown shown;

    if (flaw)
        complain(self, where, "%s is not the name of a bucket: a name %s", show_text(name, &shown),
            flaw);
}

static void
resolve_file(struct conf_reader *self, char **file, const struct json_path *where)
{
    char *given = *file;
    struct shown shown;

    if (!given)
        return;
    *file = places_given(self->conf->file, given);
    if (!*file)
        complain(self, where, "%s: that user has no home directory", show_text(given, &shown));
    free(given);
}

void
read_listener(struct conf_reader *self, struct conf_listener *listener,
    const struct json_path *where)
{
    if (!listener->certificate_file != !listener->key_file)
        complain(self, where, "TLS needs both tls_certificate_file and tls_key_file");
    resolve_file(self, &listener->certificate_file,
        &(struct json_path){ where, "tls_certificate_file", 0 });
    resolve_file(self, &listener->key_file, &(struct json_path){ where, "tls_key_file", 0 });
}

/* ---- keys ------------------------------------------------------------------------------- */

/* Read the secret outside the table, which would show the secret in messages. */
static void
read_secret(struct conf_reader *self, json_t *value, const struct json_path *where, void *target)
{
    struct conf_s3_key *key = target;

    if (json_string_length(value) == 0)
        complain(self, where, "the secret is empty, or not a string in quotes");
    key->secret_key =
        expand_secret(self, where, json_is_string(value) ? json_string_value(value) : "");
}

static void
read_key_buckets(struct conf_reader *self, json_t *value, const struct json_path *where,
    void *target)
{
    struct conf_s3_key *key = target;

    key->buckets = read_text_list(self, value, where);
    for (size_t i = 0; key->buckets[i]; i++)
        if (strcmp(key->buckets[i], "*") != 0)
            check_bucket_name(self, key->buckets[i], &(struct json_path){ where, NULL, i });
}

static const struct key key_keys[] = {
    { ROW_TEXT("access_key", conf_s3_key, access_key, "") },
    { ROW_READ("secret_key", read_secret) },
    { ROW_TEXT("secret_key_file", conf_s3_key, secret_file, NULL) },
    { ROW_TEXT("account", conf_s3_key, account, NULL) },
    { ROW_READ("buckets", read_key_buckets) },
    { ROW_FLAG("read_only", conf_s3_key, is_read_only, false) },
    { ROW_FLAG("add_only", conf_s3_key, is_add_only, false) },
};
static const struct object key_object = OBJECT("a key of s3_api", key_keys);

static void
check_access_key(struct conf_reader *self, const struct conf_s3_key *key,
    const struct json_path *where)
{
    const struct conf_s3 *s3 = &self->conf->s3;
    const char *name = key->access_key;
    struct shown shown;

    if (!*name)
        complain(self, where, "missing; clients name the key with this text");
    else if (strlen(name) > ACCESS_KEY_BYTES_MAX || strpbrk(name, " ,") || !is_printable(name))
        complain(self, where, "%s must have at most 128 characters, and no space or comma",
            show_text(name, &shown));
    for (const struct conf_s3_key *other = s3->keys; *name && other < key; other++)
        if (strcmp(other->access_key, name) == 0)
            complain(self, where, "%s is the name of an earlier key, too", show_text(name, &shown));
}

static void
read_s3_key(struct conf_reader *self, json_t *value, const struct json_path *where, void *target)
{
    struct conf_s3 *s3 = target;
    struct conf_s3_key *key;
    char path[PATH_BYTES_MAX + 1];
    struct report report;

    s3->keys = memory_resize(s3->keys, (s3->key_count + 1) * sizeof *s3->keys);
    key = &s3->keys[s3->key_count++];
    *key = (struct conf_s3_key){};
    set_defaults(&key_object, key);
    read_object(self, value, where, &key_object, key);
    if (!json_is_object(value))
        return;
    check_access_key(self, key, &(struct json_path){ where, "access_key", 0 });
    if (!key->secret_key == !key->secret_file)
        complain(self, where, "a key needs either secret_key or secret_key_file");
    resolve_file(self, &key->secret_file, &(struct json_path){ where, "secret_key_file", 0 });
    if (!key->buckets)
        complain(self, &(struct json_path){ where, "buckets", 0 },
            "missing; name the buckets of the key, or [\"*\"] for all");
    if (!key->account)
        key->account = memory_print("%s", self->conf->default_account);
    else if (uri_to_path(view_of("s3://"), view_of(key->account), view_of(""), path, &report) !=
        DONE)
        complain(self, &(struct json_path){ where, "account", 0 }, "%s", report.text);
    if (strcasecmp(key->account, GATEWAY_ACCOUNT) == 0)
        complain(self, &(struct json_path){ where, "account", 0 }, "this account is knarr's own");
}

static void
read_s3_keys(struct conf_reader *self, json_t *value, const struct json_path *where, void *target)
{
    read_list(self, value, where, read_s3_key, target);
}

/* ---- buckets ---------------------------------------------------------------------------- */

static void
read_mapping(struct conf_reader *self, const char *name, const json_t *value,
    const struct json_path *where)
{
    const char *given = json_is_string(value) ? json_string_value(value) : "";
    char path[PATH_BYTES_MAX + 1], uri[URI_BYTES_MAX + 1];
    struct conf_s3 *s3 = &self->conf->s3;
    struct report report;
    struct shown shown;

    check_bucket_name(self, name, where);
    if (uri_to_path(view_of(given), view_of("account"), view_of(self->conf->default_user), path,
            &report) != DONE ||
        path_is_in_buckets(view_of(path)) || !strchr(path + 1, '/') ||
        !path_to_uri(view_of(path), uri)) {
        complain(self, where, "%s is not a directory such as 'viking://resources'",
            show_value(value, &shown));
        return;
    }
    s3->buckets = memory_resize(s3->buckets, (s3->bucket_count + 1) * sizeof *s3->buckets);
    s3->buckets[s3->bucket_count++] =
        (struct conf_s3_bucket){ memory_print("%s", name), memory_print("%s", uri) };
}

static void
read_mappings(struct conf_reader *self, json_t *json, const struct json_path *where, void *unused)
{
    const char *name;
    json_t *value;

    (void) unused;
    if (!json_is_object(json))
        complain(self, where, "an object is needed: {\"docs\": \"viking://resources\"}");
    json_object_foreach(json, name, value)
    {
        read_mapping(self, name, value, &(struct json_path){ where, name, 0 });
    }
}

/* ---- s3_api ----------------------------------------------------------------------------- */

static void
read_domains(struct conf_reader *self, json_t *value, const struct json_path *where, void *target)
{
    struct conf_s3 *s3 = target;

    s3->domains = read_text_list(self, value, where);
}

static const struct key s3_keys[] = {
    { ROW_TEXT("listen", conf_s3, listen, "127.0.0.1:9000") },
    { ROW_TEXT("public_url", conf_s3, public_url, NULL) },
    { ROW_TEXT("tls_certificate_file", conf_s3, listener.certificate_file, NULL) },
    { ROW_TEXT("tls_key_file", conf_s3, listener.key_file, NULL) },
    { ROW_FLAG("access_log", conf_s3, listener.has_access_log, false) },
    { ROW_READ("domains", read_domains) },
    { ROW_READ("keys", read_s3_keys) },
    { ROW_READ("buckets", read_mappings) },
};
static const struct object s3_object = OBJECT("s3_api", s3_keys);

static void
resolve_address(struct conf_reader *self, struct conf_s3 *s3, const struct json_path *where)
{
    const char *colon = strrchr(s3->listen, ':');
    const struct view host = { s3->listen, colon ? (size_t) (colon - s3->listen) : 0 };
    char *end = NULL;
    struct shown shown;
    bool has_port;

    if (colon && colon[1] >= '0' && colon[1] <= '9')
        s3->port = strtoull(colon + 1, &end, 10);
    has_port = end && !*end && s3->port <= PORT_MAX;
    if (!has_port || host.length == 0 || strchr(s3->listen, '/'))
        complain(self, where, "%s is not an address such as '127.0.0.1:9000' or '*:9000'",
            show_text(s3->listen, &shown));
    s3->host = host_bare(host);
}

void
read_s3_api(struct conf_reader *self, json_t *json, const struct json_path *where)
{
    struct conf_s3 *s3 = &self->conf->s3;
    struct shown shown;

    s3->is_on = json;
    if (!json)
        return;
    set_defaults(&s3_object, s3);
    read_object(self, json, where, &s3_object, s3);
    resolve_address(self, s3, &(struct json_path){ where, "listen", 0 });
    if (s3->key_count == 0)
        complain(self, &(struct json_path){ where, "keys", 0 },
            "a key is needed: [{\"access_key\": ..., \"secret_key\": ..., \"buckets\": [\"*\"]}]");
    if (s3->public_url && !strchr(s3->public_url, '$') && !url_is_http(s3->public_url))
        complain(self, &(struct json_path){ where, "public_url", 0 },
            "%s is not a URL such as 'https://s3.example.com'", show_text(s3->public_url, &shown));
    read_listener(self, &s3->listener, where);
}

/* ---- s3_api of a worker ------------------------------------------------------------------ */

/* Keys, domains and buckets come from the server. */
static const struct key region_keys[] = {
    { ROW_TEXT("listen", conf, s3.listen, "127.0.0.1:9000") },
    { ROW_TEXT("server_url", conf, worker.server_url, NULL) },
    { ROW_TEXT("server_ca_file", conf, worker.server_ca_file, NULL) },
    { ROW_TEXT("tls_certificate_file", conf, s3.listener.certificate_file, NULL) },
    { ROW_TEXT("tls_key_file", conf, s3.listener.key_file, NULL) },
    { ROW_FLAG("access_log", conf, s3.listener.has_access_log, false) },
};
static const struct object region_object = OBJECT("s3_api of a worker", region_keys);

void
read_region_api(struct conf_reader *self, json_t *json, const struct json_path *where)
{
    const struct json_path at_url = { where, "server_url", 0 };
    struct conf *conf = self->conf;
    struct shown shown;
    struct url url;

    conf->s3.is_on = true;
    set_defaults(&region_object, conf);
    read_object(self, json, where, &region_object, conf);
    resolve_address(self, &conf->s3, &(struct json_path){ where, "listen", 0 });
    read_listener(self, &conf->s3.listener, where);
    resolve_file(self, &conf->worker.server_ca_file,
        &(struct json_path){ where, "server_ca_file", 0 });
    if (!conf->worker.server_url)
        complain(self, &at_url, "missing: the server's S3 API, such as 'https://s3.example.com'");
    else if (!url_is_http(conf->worker.server_url) || !url_parse(conf->worker.server_url, &url) ||
        url.login.length > 0 || url.rest[strspn(url.rest, "/")])
        complain(self, &at_url, "%s is not a URL without a path, such as 'https://s3.example.com'",
            show_text(url_public(conf->worker.server_url).text, &shown));
}

void
compare_s3_api(struct conf_changes *changes, const struct conf *was, const struct conf *is)
{
    compare_object(changes, "s3_api", &s3_object, &was->s3, &is->s3);
}

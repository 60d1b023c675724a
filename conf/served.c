#include "conf/served.h"

#include "base/cleanup.h"
#include "base/names/object.h"
#include "base/names/path.h"
#include "conf/gateway/key_list.h"

#include <xxhash.h>

#define SETTINGS_DIRECTORY "/" GATEWAY_ACCOUNT "/" BUCKETS_SCOPE "/" SETTINGS_BUCKET "/"

/* Beside its name and its record, a key takes at most this much of the grant. */
enum { KEY_EXTRA_BYTES = 128, KEYS_BYTES_MAX = GRANT_BYTES_MAX / 2 };

struct served
served_by(const struct conf *conf, const struct conf_backend *backup)
{
    return (struct served){ conf->default_account, backup->served };
}

bool
served_has_bucket(struct served self, struct view name)
{
    for (char *const *bucket = self.buckets; bucket && *bucket; bucket++)
        if (view_is(name, *bucket))
            return true;
    return false;
}

/* Remove a beginning from the text. False: the text has another beginning. */
static bool
skip(struct view *text, const char *beginning)
{
    if (!view_begins(*text, beginning))
        return false;
    *text = view_after(*text, strlen(beginning));
    return true;
}

bool
served_has_settings(struct served self, struct view path)
{
    return skip(&path, SETTINGS_DIRECTORY) && served_has_bucket(self, path);
}

bool
served_has_path(struct served self, struct view path)
{
    const char *slash;

    if (served_has_settings(self, path))
        return true;
    if (!self.buckets || !skip(&path, "/") || !skip(&path, self.account) ||
        !skip(&path, "/" BUCKETS_SCOPE "/"))
        return false;
    slash = memchr(path.at, '/', path.length);
    return served_has_bucket(self,
        (struct view){ path.at, slash ? (size_t) (slash - path.at) : path.length });
}

bool
served_confines(struct served self, const struct conf_s3_key *key)
{
    for (char *const *bucket = key->buckets; *bucket; bucket++)
        if (!served_has_bucket(self, view_of(*bucket)))
            return false;
    return self.buckets && strcmp(key->account, self.account) == 0;
}

/* ---- a backup with nothing else -------------------------------------------------------------- */

static bool
is_above_served(struct served self, struct view path)
{
    if (view_is(path, "/") || path_is_under(view_of(SETTINGS_DIRECTORY "*"), path))
        return true;
    return skip(&path, "/") && skip(&path, self.account) &&
        (path.length == 0 || view_is(path, "/" BUCKETS_SCOPE));
}

bool
narrow_leaves_out(const struct conf *conf, const struct conf_backend *backup, struct view path)
{
    return backup->is_narrow && !served_has_path(served_by(conf, backup), path);
}

bool
narrow_hides(const struct conf *conf, const struct conf_backend *backup, struct view path)
{
    return narrow_leaves_out(conf, backup, path) && !is_above_served(served_by(conf, backup), path);
}

uint64_t
narrow_digest(const struct conf *conf, const struct conf_backend *backup)
{
    const char *account = conf->default_account;
    uint64_t digest = 0;

    for (char *const *bucket = backup->served; backup->is_narrow && *bucket; bucket++)
        digest +=
            XXH3_64bits_withSeed(*bucket, strlen(*bucket), XXH3_64bits(account, strlen(account)));
    return digest;
}

/* ---- the server's side ----------------------------------------------------------------------- */

static json_t *
list_of(char *const *texts)
{
    json_t *list = json_array();

    for (; texts && *texts; texts++)
        json_array_append_new(list, json_string(*texts));
    return list;
}

/* Return the region's record of a listed key; or NULL, if its requests must go to the server. */
static json_t *
record_for_region(const struct conf *conf, struct served served, const char *name, json_t *record)
{
    const struct conf_s3_key *parent = nullptr;
    char secret[KEY_SECRET_DIGITS + 1];
    struct listed_key key;
    struct report ignored;
    json_t *copy;

    if (listed_key_read(&key, name, record) && listed_key_is_known(&key) &&
        served_confines(served, &key.s3))
        parent = listed_key_parent(&key, &conf->s3);
    AUTO_FREE char *parent_secret = parent ? conf_s3_secret(parent, &ignored) : nullptr;

    if (!parent_secret)
        return nullptr;
    listed_key_secret(&key, parent_secret, secret);
    copy = json_deep_copy(record);
    json_object_del(copy, "salt");
    json_object_set_new(copy, "parent", json_string(""));
    json_object_set_new(copy, "secret", json_string(secret));
    return copy;
}

/* A key that no longer fits is left out, so its requests are passed on. */
char *
grant_print(const struct conf *conf, struct served served, json_t *key_list)
{
    json_t *keys = json_object(), *grant, *record;
    size_t bytes = 0;
    const char *name;
    char *text;

    json_object_foreach(key_list, name, record)
    {
        json_t *copy = record_for_region(conf, served, name, record);

        if (copy)
            bytes += strlen(name) + json_dumpb(copy, nullptr, 0, JSON_COMPACT) + KEY_EXTRA_BYTES;
        if (copy && bytes <= KEYS_BYTES_MAX)
            json_object_set(keys, name, copy);
        json_decref(copy);
    }
    grant = json_pack("{s:s, s:o, s:o, s:o}", "account", served.account, "buckets",
        list_of(served.buckets), "domains", list_of(conf->s3.domains), "keys", keys);
    text = json_dumps(grant, JSON_COMPACT | JSON_SORT_KEYS);
    json_decref(grant);
    return text;
}

/* ---- the region's side ----------------------------------------------------------------------- */

void
grant_init(struct grant *self, struct view text)
{
    json_t *buckets = nullptr;

    *self = (struct grant){ .json = json_loadb(text.at, text.length, 0, nullptr) };
    if (json_unpack(self->json, "{s:s, s:o, s:[], s:{}}", "account", &self->served.account,
            "buckets", &buckets, "domains", "keys") != 0) {
        grant_fini(self);
        return;
    }
    for (size_t i = 0; i < json_array_size(buckets) && i < SERVED_BUCKETS_MAX; i++)
        self->buckets[i] = (char *) (uintptr_t) json_string_value(json_array_get(buckets, i));
    self->served.buckets = self->buckets[0] ? self->buckets : nullptr;
}

void
grant_fini(struct grant *self)
{
    json_decref(self->json);
    *self = (struct grant){};
}

bool
grant_has_same_buckets(const struct grant *one, const struct grant *other)
{
    return json_equal(json_object_get(one->json, "account"),
               json_object_get(other->json, "account")) &&
        json_equal(json_object_get(one->json, "buckets"), json_object_get(other->json, "buckets"));
}

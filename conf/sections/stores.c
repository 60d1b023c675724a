#include "conf/sections/stores.h"

#include "base/memory.h"
#include "base/names/url.h"
#include "conf/places.h"
#include "conf/text/expand.h"

#include <ctype.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#define HEADER_BYTES "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_"

enum { MIB = 1 << 20, GIB = 1 << 30, HEADERS_MAX = 8 };

static const char *const marker_words[] = { "none", "empty", "nonempty", NULL };

/* Read the secret outside the table, which would show the secret in messages. */
static void
read_secret(struct conf_reader *self, json_t *json, const struct json_path *where, char **into)
{
    if (!json_is_string(json)) {
        complain(self, where, "the value is not a string");
        return;
    }
    free(*into); /* the secret key has two names */
    *into = expand_secret(self, where, json_string_value(json));
}

static void
read_secret_key(struct conf_reader *self, json_t *json, const struct json_path *where, void *target)
{
    read_secret(self, json, where, &((struct store_parameters *) target)->secret_key);
}

static void
read_session_token(struct conf_reader *self, json_t *json, const struct json_path *where,
    void *target)
{
    read_secret(self, json, where, &((struct store_parameters *) target)->session_token);
}

/* Return true for a header that knarr sets itself, and that a configuration cannot change. */
static bool
is_reserved_header(const char *name)
{
    static const char *const ours[] = { "authorization", "content-length", "content-md5", "expect",
        "host", "range", "x-amz-content-sha256", "x-amz-copy-source", "x-amz-date",
        "x-amz-meta-mode", "x-amz-meta-mtime", "x-amz-security-token" };

    for (size_t i = 0; i < sizeof ours / sizeof *ours; i++)
        if (strcasecmp(name, ours[i]) == 0)
            return true;
    return false;
}

/* Among S3's own headers, only a customer's key is a secret. A proxy's header may be one, too. */
static bool
is_harmless_header(const char *name)
{
    return view_begins(view_of(name), "x-amz-") && fnmatch("*-customer-key", name, 0) != 0;
}

static void
read_headers(struct conf_reader *self, json_t *json, const struct json_path *where, void *target)
{
    struct store_parameters *into = target;
    const char *name;
    json_t *value;
    size_t count = 0;

    if (!json_is_object(json) || json_object_size(json) > HEADERS_MAX) {
        complain(self, where, "the value is not an object of at most %d headers", HEADERS_MAX);
        return;
    }
    into->headers = memory_new((2 * json_object_size(json) + 1) * sizeof *into->headers);
    json_object_foreach(json, name, value)
    {
        const struct json_path header = { where, name, 0 };

        if (!json_is_string(value) || strpbrk(json_string_value(value), "\r\n") ||
            strspn(name, HEADER_BYTES) != strlen(name) || !*name)
            complain(self, &header, "that is not a header");
        else if (is_reserved_header(name))
            complain(self, &header, "knarr sets this header itself");
        else {
            into->headers[count] = memory_print("%s", name);
            for (char *at = into->headers[count]; *at; at++)
                *at = (char) tolower((unsigned char) *at);
            into->headers[count + 1] =
                expand_secret(self, is_harmless_header(into->headers[count]) ? NULL : &header,
                    json_string_value(value));
            count += 2;
        }
    }
}

static const struct key store_keys[] = {
    { ROW_TEXT("bucket", store_parameters, bucket, NULL), .may_be_null = true },
    { ROW_TEXT("region", store_parameters, region, "us-east-1"), .may_be_null = true },
    { ROW_TEXT("endpoint", store_parameters, endpoint, NULL), .may_be_null = true },
    { ROW_TEXT("prefix", store_parameters, prefix, ""), .may_be_null = true },
    { ROW_TEXT("access_key", store_parameters, access_key, NULL), .may_be_null = true },
    { ROW_READ("secret_key", read_secret_key), .may_be_null = true },
    { ROW_FLAG("use_ssl", store_parameters, use_ssl, true) },
    { ROW_FLAG("use_path_style", store_parameters, use_path_style, true) },
    { ROW_WORD("directory_marker_mode", store_parameters, directory_marker_mode, marker_words),
        .initial = MARKER_EMPTY },
    { ROW_FLAG("disable_batch_delete", store_parameters, disable_batch_delete, false) },
    { ROW_TEXT("normalize_encoding_chars", store_parameters, normalize_encoding_chars, "?#%+@") },
    { ROW_FLAG("auto_detect_content_type", store_parameters, auto_detect_content_type, false) },
    /* The names in OpenViking's backend "s3fs". */
    { ROW_TEXT("access_key_id", store_parameters, access_key, NULL) },
    { ROW_READ("secret_access_key", read_secret_key) },
    { ROW_FLAG("disable_ssl", store_parameters, disable_ssl, false) },
    /* Caches of OpenViking, without effect here. */
    { ROW_ALLOWED("cache_enabled", KEY_FLAG) },
    { ROW_ALLOWED("cache_max_size", KEY_NUMBER), .most = UINT32_MAX },
    { ROW_ALLOWED("cache_ttl", KEY_NUMBER), .most = UINT32_MAX },
    { ROW_ALLOWED("stat_cache_ttl", KEY_NUMBER), .most = UINT32_MAX },
    /* Settings that OpenViking does not have. */
    { ROW_READ("session_token", read_session_token) },
    { ROW_TEXT("ca_file", store_parameters, ca_file, NULL) },
    { ROW_TEXT("storage_class", store_parameters, storage_class, NULL) },
    { ROW_READ("headers", read_headers) },
    { ROW_NUMBER("part_bytes", store_parameters, part_bytes, 8 * MIB, 5 * MIB, 1 * GIB, "bytes") },
    { ROW_NUMBER("connections", store_parameters, connections, 32, 1, 200, NULL) },
    { ROW_NUMBER("connect_ms", store_parameters, connect_ms, 10000, 100, 3600000, "ms") },
    { ROW_NUMBER("stall_ms", store_parameters, stall_ms, 30000, 1000, 3600000, "ms") },
    { ROW_FLAG("loses_metadata", store_parameters, loses_metadata, false) },
};
const struct object store_object = OBJECT("an S3-compatible store", store_keys);

/* The primary stays open during a reload, so changes need a restart. */
static const struct key bucket_keys[] = {
    { ROW_TEXT("bucket", bucket, name, NULL), .needs_restart = true },
    { ROW_TEXT("region", bucket, region, NULL), .needs_restart = true },
    { ROW_TEXT("endpoint", bucket, server, NULL), .needs_restart = true },
    { ROW_TEXT("prefix", bucket, prefix, NULL), .needs_restart = true },
    { ROW_TEXT("access_key", bucket, access_key, NULL), .needs_restart = true },
    { ROW_FLAG("use_path_style", bucket, is_path_style, false), .needs_restart = true },
    { ROW_WORD("directory_marker_mode", bucket, marker, marker_words), .needs_restart = true },
    { ROW_FLAG("disable_batch_delete", bucket, deletes_singly, false), .needs_restart = true },
    { ROW_TEXT("normalize_encoding_chars", bucket, escaped, NULL), .needs_restart = true },
    { ROW_FLAG("auto_detect_content_type", bucket, guesses_type, false), .needs_restart = true },
    { ROW_TEXT("ca_file", bucket, ca_file, NULL), .needs_restart = true },
    { ROW_TEXT("storage_class", bucket, storage_class, NULL), .needs_restart = true },
    { ROW_NUMBER("part_bytes", bucket, part_bytes, 0, 0, 0, "bytes"), .needs_restart = true },
    { ROW_NUMBER("connections", bucket, connections, 0, 0, 0, NULL), .needs_restart = true },
    { ROW_NUMBER("connect_ms", bucket, connect_ms, 0, 0, 0, "ms"), .needs_restart = true },
    { ROW_NUMBER("stall_ms", bucket, stall_ms, 0, 0, 0, "ms"), .needs_restart = true },
    { ROW_FLAG("loses_metadata", bucket, loses_metadata, false), .needs_restart = true },
};
const struct object bucket_object = OBJECT("a bucket", bucket_keys);

/* ---- checks and results --------------------------------------------------------------------- */

/*
 * A login in the endpoint has no use, because the signature occupies the header Authorization. We
 * drop it here, so that no message can show it.
 */
static char *
server_of(const struct store_parameters *given)
{
    const char *scheme = given->use_ssl && !given->disable_ssl ? "https" : "http",
               *endpoint = given->endpoint;
    char *server;

    if (!endpoint || !*endpoint)
        return memory_print("%s://s3.%s.amazonaws.com", scheme, given->region);
    server = strstr(endpoint, "://") ? memory_print("%s", endpoint)
                                     : memory_print("%s://%s", scheme, endpoint);
    while (server[strlen(server) - 1] == '/')
        server[strlen(server) - 1] = '\0';
    return url_drop_login(server);
}

/* Clients lack the server's variables, so they cannot judge an address that has one. */
static void
check_server(struct conf_reader *self, const struct json_path *above, const char *server)
{
    const struct json_path where = { above, "endpoint", 0 };
    struct shown shown;
    struct url url;

    if (strncmp(server, "https://", 8) != 0 && strncmp(server, "http://", 7) != 0)
        complain(self, &where, "%s begins with neither https:// nor http://",
            show_text(server, &shown));
    else if (!strchr(server, '$') && (!url_parse(server, &url) || *url.rest))
        complain(self, &where,
            "%s is not the address of a server, like https://s3.example.com:9000",
            show_text(server, &shown));
}

static void
check_escaped(struct conf_reader *self, const struct json_path *above, const char *escaped)
{
    const struct json_path where = { above, "normalize_encoding_chars", 0 };

    for (const char *at = escaped; *at; at++)
        if (!isprint((unsigned char) *at) || *at == '/') {
            complain(self, &where, "only ASCII characters can be escaped, and '/' cannot");
            return;
        }
}

static void
trim_slashes(char *prefix)
{
    const size_t before = strspn(prefix, "/");
    size_t length = strlen(prefix) - before;

    memmove(prefix, prefix + before, length + 1);
    while (length > 0 && prefix[length - 1] == '/')
        prefix[--length] = '\0';
}

static void
check_given(struct conf_reader *self, const struct json_path *where, struct store_parameters *given)
{
    if (!given->bucket || !*given->bucket)
        complain(self, &(struct json_path){ where, "bucket", 0 },
            "missing: the name of the bucket");
    else if (strpbrk(given->bucket, "/?#% "))
        complain(self, &(struct json_path){ where, "bucket", 0 }, "that is not a name of a bucket");
    if (!given->access_key && !given->secret_key)
        /* from the environment, or later from a file or a role */
        credentials_find(given);
    if (!given->access_key != !given->secret_key)
        complain(self,
            &(struct json_path){ where, given->access_key ? "secret_key" : "access_key", 0 },
            "missing: both keys are needed, or none to use those of the AWS tools");
    check_escaped(self, where, given->normalize_encoding_chars);
}

/* ---- overlaps -------------------------------------------------------------------------------- */

/* Return the server without the scheme and without a standard port. */
static struct view
host_of(const char *server)
{
    const struct view authority = url_authority(server);
    struct view found = authority.length > 0 ? authority : view_of(server);
    const char *colon = strrchr(found.at, ':');

    if (colon && (strcmp(colon, ":443") == 0 || strcmp(colon, ":80") == 0))
        found.length = (size_t) (colon - found.at);
    return found;
}

static bool
is_same_bucket(const struct bucket *a, const struct bucket *b)
{
    const struct view one = host_of(a->server), other = host_of(b->server);

    return one.length == other.length && strncasecmp(one.at, other.at, one.length) == 0 &&
        strcmp(a->name, b->name) == 0;
}

static bool
is_within(const char *prefix, const char *other)
{
    const size_t length = strlen(other);

    return length == 0 ||
        (strncmp(prefix, other, length) == 0 && (!prefix[length] || prefix[length] == '/'));
}

/*
 * Return true if two places do not overlap in a bucket; else complain.  With nested places, the
 * outer backend would treat the inner files as leftovers.
 */
static bool
is_apart(struct conf_reader *self, const struct json_path *above,
    const struct conf_backend *backend, const struct conf_backend *other, const char *whose)
{
    const struct json_path where = { above, "prefix", 0 };
    struct shown place, other_place;
    bool into, out_of;

    if (!other->bucket || !is_same_bucket(backend->bucket, other->bucket))
        return true;
    into = is_within(backend->bucket->prefix, other->bucket->prefix);
    out_of = is_within(other->bucket->prefix, backend->bucket->prefix);
    if (into || out_of)
        complain(self, &where, "%s %s %s, which belongs to %s", show_text(backend->place, &place),
            into && out_of ? "is the same as"
                : into     ? "is inside"
                           : "contains",
            show_text(other->place, &other_place), whose);
    return !into && !out_of;
}

/*
 * Refuse an overlap with the primary or an earlier backup. The primary is read first. The current
 * backup is always the last in the list.
 */
static void
check_apart(struct conf_reader *self, const struct json_path *where,
    const struct conf_backend *backend)
{
    const struct conf *conf = self->conf;
    bool go_on =
        backend != &conf->primary && is_apart(self, where, backend, &conf->primary, "the primary");

    for (size_t i = 0; go_on && i + 1 < conf->backup_count; i++) {
        struct shown shown;
        char *whose = memory_print("backup %s", show_text(conf->backups[i].name, &shown));

        go_on = is_apart(self, where, backend, &conf->backups[i], whose);
        free(whose);
    }
}

/* Take the class from its setting, or else from the headers. A primary must serve reads. */
static void
resolve_storage_class(struct conf_reader *self, const struct json_path *above,
    const struct conf_backend *backend)
{
    const struct json_path where = { above, "storage_class", 0 };
    const char *header = bucket_header(backend->bucket, STORAGE_CLASS_HEADER), *name;

    if (header && !backend->bucket->storage_class)
        backend->bucket->storage_class = memory_print("%s", header);
    name = backend->bucket->storage_class;
    if (!name)
        return;
    if (!*name || name[strspn(name, HEADER_BYTES "_")])
        complain(self, &where, "that is not the name of a storage class, such as STANDARD_IA");
    else if (backend == &self->conf->primary &&
        (strcmp(name, "GLACIER") == 0 || strcmp(name, "DEEP_ARCHIVE") == 0))
        complain(self, &where, "the class %s cannot be read at once, so it suits only a backup",
            name);
}

void
resolve_store(struct conf_reader *self, const struct json_path *where,
    struct store_parameters *given, struct conf_backend *backend)
{
    struct bucket *bucket = bucket_new();

    check_given(self, where, given);
    trim_slashes(given->prefix);
    *bucket = (struct bucket){
        .name = given->bucket ? given->bucket : memory_print("%s", ""),
        .region = given->region,
        .server = server_of(given),
        .prefix = given->prefix,
        .access_key = given->access_key,
        .secret_key = given->secret_key,
        .session_token = given->session_token,
        .keys_file = given->keys_file,
        .config_file = given->config_file,
        .keys_profile = given->keys_profile,
        .ca_file = given->ca_file,
        .escaped = given->normalize_encoding_chars,
        .headers = given->headers,
        .storage_class = given->storage_class,
        .marker = (enum bucket_marker) given->directory_marker_mode,
        .is_path_style = given->use_path_style,
        .deletes_singly = given->disable_batch_delete,
        .guesses_type = given->auto_detect_content_type,
        .loses_metadata = given->loses_metadata,
        .part_bytes = given->part_bytes,
        .copy_bytes = UINT64_C(5) * GIB,
        .connections = given->connections,
        .connect_ms = given->connect_ms,
        .stall_ms = given->stall_ms,
        .holders = 1,
    };
    check_server(self, where, bucket->server);
    free(given->endpoint);
    backend->bucket = bucket;
    resolve_storage_class(self, where, backend);
    backend->place = memory_print("%s/%s/%s", bucket->server, bucket->name, bucket->prefix);
    check_apart(self, where, backend);
}

/* ---- credentials ----------------------------------------------------------------------------- */

/*
 * Credentials as in the AWS tools: $AWS_ACCESS_KEY_ID and related variables, or the profile
 * $AWS_PROFILE in ~/.aws/credentials or ~/.aws/config. For the files, only the paths are stored.
 * The keys are read before their use, because other programs renew the keys.
 */

static const char *
setting(const char *name, const char *otherwise)
{
    const char *text = getenv(name);

    return text && *text ? text : otherwise;
}

static char *
copy_of(const char *text)
{
    return text ? memory_print("%s", text) : NULL;
}

void
credentials_find(struct store_parameters *into)
{
    const char *key = setting("AWS_ACCESS_KEY_ID", NULL);
    const char *secret = setting("AWS_SECRET_ACCESS_KEY", NULL);

    if (key && secret) {
        into->access_key = copy_of(key);
        into->secret_key = copy_of(secret);
        into->session_token = copy_of(setting("AWS_SESSION_TOKEN", NULL));
    } else {
        into->keys_file =
            places_absolute(setting("AWS_SHARED_CREDENTIALS_FILE", "~/.aws/credentials"));
        into->config_file = places_absolute(setting("AWS_CONFIG_FILE", "~/.aws/config"));
        into->keys_profile =
            copy_of(setting("AWS_PROFILE", setting("AWS_DEFAULT_PROFILE", "default")));
    }
}

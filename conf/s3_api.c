#include "conf/s3_api.h"
#include "conf/text/secrets.h"

#include "base/bucket/credentials.h"
#include "base/disk.h"
#include "base/memory.h"
#include "base/names/host.h"
#include "base/names/uri.h"
#include "conf/text/schema.h"

#include <errno.h>
#include <openssl/crypto.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { SECRET_BYTES_MAX = 1024 };

void
conf_s3_fini(struct conf_s3 *self)
{
    for (struct conf_s3_key *key = self->keys; key && key < self->keys + self->key_count; key++) {
        if (key->secret_key)
            OPENSSL_cleanse(key->secret_key, strlen(key->secret_key));
        free(key->access_key);
        free(key->secret_key);
        free(key->secret_file);
        free(key->account);
        text_list_free(key->buckets);
    }
    for (size_t i = 0; i < self->bucket_count; i++) {
        free(self->buckets[i].name);
        free(self->buckets[i].uri);
    }
    free(self->keys);
    free(self->buckets);
    text_list_free(self->domains);
    free(self->listen);
    free(self->host);
    free(self->public_url);
    free(self->listener.certificate_file);
    free(self->listener.key_file);
}

/* Read the first line of the file. */
static char *
read_secret(const struct conf_s3_key *key, struct report *report)
{
    size_t length;
    char *text = disk_read_file(key->secret_file, SECRET_BYTES_MAX, &length), *secret = NULL;
    struct view line;

    if (!text) {
        report_errno_at(report, errno, key->secret_file, "cannot read %s, the secret of '%s'",
            key->secret_file, key->access_key);
        return NULL;
    }
    line = secret_trim(text, text + strcspn(text, "\r\n"));
    if (strlen(text) < length &&
        !strpbrk(text, "\r\n")) /* UTF-16 would give a secret of one letter */
        report_set(report, REFUSED, CAUSE_CONFIG,
            "%s, the secret of '%s', has a NUL byte; save it as UTF-8 text", key->secret_file,
            key->access_key);
    else if (line.length == 0)
        report_set(report, REFUSED, CAUSE_CONFIG, "%s, the secret of '%s', has an empty first line",
            key->secret_file, key->access_key);
    else
        secret = view_dup(line);
    secret_free(text);
    return secret;
}

char *
conf_s3_secret(const struct conf_s3_key *key, struct report *report)
{
    if (key->secret_file)
        return read_secret(key, report);
    if (!secret_is_unset(key->secret_key))
        return memory_print("%s", key->secret_key);
    report_set(report, REFUSED, CAUSE_CONFIG,
        "the secret of '%s' names a variable that is not set" SECRETS_HINT, key->access_key);
    return NULL;
}

const struct conf_s3_key *
conf_s3_key_find(const struct conf_s3 *self, struct view name)
{
    for (size_t i = 0; i < self->key_count; i++)
        if (view_is(name, self->keys[i].access_key))
            return &self->keys[i];
    return NULL;
}

bool
conf_s3_key_allows(const struct conf_s3_key *key, const char *bucket)
{
    for (char *const *at = key->buckets; *at; at++)
        if (strcmp(*at, "*") == 0 || strcmp(*at, bucket) == 0)
            return true;
    return false;
}

bool
conf_s3_key_covers(const struct conf_s3_key *key, const struct conf_s3_key *other)
{
    const bool covers_writes = !key->is_read_only && (other->is_add_only || !key->is_add_only);

    for (char *const *at = other->buckets; *at; at++)
        if (!conf_s3_key_allows(key, *at))
            return false;
    return strcmp(key->account, other->account) == 0 && (other->is_read_only || covers_writes);
}

const char *
conf_s3_mapping(const struct conf_s3 *self, const char *bucket)
{
    for (size_t i = 0; i < self->bucket_count; i++)
        if (strcmp(self->buckets[i].name, bucket) == 0)
            return self->buckets[i].uri;
    return NULL;
}

char *
conf_s3_expand_uri(const struct conf_s3 *self, const char *word)
{
    const char *name = view_begins(view_of(word), URI_S3) ? word + strlen(URI_S3) : "";
    char *bucket = memory_copy(name, strcspn(name, "/"));
    const char *mapping = self && *bucket ? conf_s3_mapping(self, bucket) : NULL;

    free(bucket);
    if (mapping)
        return memory_print("%s%s", mapping, name + strcspn(name, "/"));
    if (!*word || *word == '/' || strstr(word, ":/"))
        return memory_print("%s", word);
    if (strncmp(word, "./", 2) == 0)
        word += 2;
    return memory_print("viking://resources/%s", strcmp(word, ".") == 0 ? "" : word);
}

char *
conf_s3_url(const struct conf_s3 *self)
{
    const char *scheme = conf_listener_scheme(&self->listener);
    char machine[256] = "", *address, *url;

    if (self->public_url) {
        const size_t length = strlen(self->public_url);

        return memory_copy(self->public_url, length - (self->public_url[length - 1] == '/'));
    }
    if (self->port == 0)
        return NULL;
    if (host_is_any(self->host) && gethostname(machine, sizeof machine - 1) == 0)
        return memory_print("%s://%s:%u", scheme, machine, (unsigned) self->port);
    address = host_with_port(view_of(self->host), (unsigned) self->port);
    url = memory_print("%s://%s", scheme, address);
    free(address);
    return url;
}

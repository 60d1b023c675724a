#include "conf/gateway/key_list.h"

#include "base/bytes.h"
#include "base/clock.h"
#include "base/health/remedy.h"
#include "base/hex.h"
#include "base/memory.h"
#include "base/names/base64.h"

#include <openssl/hmac.h>

bool
key_list_collect(void *text, const void *bytes, size_t length, uint64_t size)
{
    (void) size;
    bytes_add(text, (struct view){ bytes, length });
    return true;
}

json_t *
key_list_parse(struct view text, struct report *report)
{
    json_t *list = json_loadb(text.at, text.length, 0, NULL);

    if (json_is_object(list))
        return list;
    json_decref(list);
    report_set(report, REFUSED, CAUSE_DAMAGED,
        "the list of keys is damaged; to begin a new list: " CMD "knarr --account " GATEWAY_ACCOUNT
        " rm keys" CMD_END);
    return NULL;
}

bool
listed_key_read(struct listed_key *self, const char *name, json_t *record)
{
    json_t *buckets = NULL;

    *self = (struct listed_key){ .name = name, .record = record };
    if (json_unpack(record, "{s:s, s:s, s?s, s?s, s?o, s?I, s?s}", "role", &self->role, "account",
            &self->account, "user", &self->user, "parent", &self->parent, "buckets", &buckets,
            "end", &self->end_s, "secret", &self->secret) != 0)
        return false;
    for (size_t i = 0; i < json_array_size(buckets) && i < KEY_BUCKETS_MAX; i++)
        self->buckets[i] = (char *) (uintptr_t) json_string_value(json_array_get(buckets, i));
    self->s3 = (struct conf_s3_key){ .access_key = (char *) (uintptr_t) name,
        .account = (char *) (uintptr_t) self->account,
        .buckets = self->buckets,
        .is_read_only = strcmp(self->role, "read-only") == 0,
        .is_add_only = strcmp(self->role, "add-only") == 0 };
    return !self->user != !self->parent;
}

bool
listed_key_is_known(const struct listed_key *self)
{
    static const char *const roles[] = { "admin", "user", "read-write", "read-only", "add-only" };
    static const char *const fields[] = { "role", "account", "user", "parent", "buckets", "end",
        "salt", "secret" };
    size_t known_fields = 0;
    bool has_known_role = false;

    for (size_t i = 0; i < sizeof roles / sizeof *roles; i++)
        has_known_role |= strcmp(self->role, roles[i]) == 0;
    for (size_t i = 0; i < sizeof fields / sizeof *fields; i++)
        known_fields += json_object_get(self->record, fields[i]) != NULL;
    return has_known_role && known_fields == json_object_size(self->record);
}

bool
listed_key_has_ended(const struct listed_key *self)
{
    return self->end_s != 0 && self->end_s <= (json_int_t) (clock_wall_ns() / 1000000000);
}

void
listed_key_secret(const struct listed_key *self, const char *parent_secret,
    char secret[KEY_SECRET_DIGITS + 1])
{
    char *record = json_dumps(self->record, JSON_COMPACT | JSON_SORT_KEYS);
    char *text = memory_print("knarr listed key 1\n%s\n%s", record, self->name);
    unsigned char digest[EVP_MAX_MD_SIZE];

    if (!record ||
        !HMAC(EVP_sha256(), parent_secret, (int) strlen(parent_secret),
            (const unsigned char *) text, strlen(text), digest, NULL))
        memory_exhausted();
    hex_write(secret, digest, KEY_SECRET_DIGITS / 2);
    free(text);
    free(record);
}

const struct conf_s3_key *
listed_key_parent(const struct listed_key *self, const struct conf_s3 *s3)
{
    const struct conf_s3_key *parent =
        self->parent ? conf_s3_key_find(s3, view_of(self->parent)) : NULL;

    return parent && conf_s3_key_covers(parent, &self->s3) ? parent : NULL;
}

char *
listed_key_for_http(const struct listed_key *self, const char *root_key)
{
    char secret[KEY_SECRET_DIGITS + 1], named[256];

    listed_key_secret(self, root_key, secret);
    snprintf(named, sizeof named, "%s:%s", secret, self->name);
    return http_key_join(self->account, self->user, named);
}

/* Encode the text as base64url without padding. */
static char *
encode(const char *text)
{
    char *encoded = base64_text(view_of(text));

    encoded[strcspn(encoded, "=")] = '\0';
    for (char *at = encoded; *at; at++)
        *at = *at == '+' ? '-' : *at == '/' ? '_' : *at;
    return encoded;
}

char *
http_key_join(const char *account, const char *user, const char *secret)
{
    char *parts[] = { encode(account), encode(user), encode(secret) };
    char *key = memory_print("%s.%s.%s", parts[0], parts[1], parts[2]);

    for (size_t i = 0; i < 3; i++)
        free(parts[i]);
    return key;
}

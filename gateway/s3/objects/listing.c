#include "gateway/s3/objects/listing.h"

#include "base/names/percent.h"

enum { KEYS_MAX = 1000 };

/* Make the key, or its common prefix, the last entry. */
static void
advance_to(struct listing *self, const char *key)
{
    const char *found = *self->delimiter && view_begins(view_of(key), self->prefix)
        ? strstr(key + strlen(self->prefix), self->delimiter)
        : NULL;

    self->last_is_common = found;
    self->last.length = 0;
    bytes_add(&self->last,
        (struct view){ key,
            found ? (size_t) (found - key) + strlen(self->delimiter) : strlen(key) });
    bytes_text(&self->last);
}

bool
listing_init(struct listing *self, struct call *call, const char *limit_name, const char *marker)
{
    const char *encoding = call_query(call, "encoding-type");

    *self = (struct listing){ .call = call,
        .prefix = call_query(call, "prefix"),
        .delimiter = call_query(call, "delimiter"),
        .max = KEYS_MAX,
        .encodes = *encoding };
    advance_to(self, marker);
    if (*encoding && strcmp(encoding, "url") != 0)
        return refuse(&call->refusal, S3_INVALID_ARGUMENT, "The only encoding-type is 'url'.");
    return call_number(call, limit_name, KEYS_MAX, &self->max);
}

void
listing_fini(struct listing *self)
{
    bytes_free(&self->last);
    bytes_free(&self->keys);
    bytes_free(&self->commons);
}

bool
listing_takes(struct listing *self, const char *key)
{
    const int order = strcmp(key, self->last.at);
    const bool is_done = order < 0 || (order == 0 && !self->repeats_keys);
    const bool is_in_last_prefix = self->last_is_common && view_begins(view_of(key), self->last.at);

    if (!view_begins(view_of(key), self->prefix) || is_done || is_in_last_prefix)
        return false;
    if (self->count == self->max) {
        self->is_truncated = self->max > 0;
        return false;
    }
    self->count++;
    advance_to(self, key);
    if (!self->last_is_common)
        return true;
    document_open(&self->commons, "CommonPrefixes");
    listing_add_key(self, &self->commons, "Prefix", self->last.at);
    document_close(&self->commons, "CommonPrefixes");
    return false;
}

void
listing_add_key(const struct listing *self, struct bytes *into, const char *name, const char *key)
{
    if (!self->encodes) {
        document_text(into, name, key);
        return;
    }
    document_open(into, name);
    percent_encode(into, view_of(key), "/");
    document_close(into, name);
}

void
listing_add_page(const struct listing *self, struct bytes *into, const char *limit_element)
{
    listing_add_key(self, into, "Prefix", self->prefix);
    if (*self->delimiter)
        listing_add_key(self, into, "Delimiter", self->delimiter);
    document_number(into, limit_element, self->max);
    if (self->encodes)
        document_text(into, "EncodingType", "url");
    document_flag(into, "IsTruncated", self->is_truncated);
    bytes_add(into, bytes_view(&self->keys));
    bytes_add(into, bytes_view(&self->commons));
}

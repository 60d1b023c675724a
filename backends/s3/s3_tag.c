/*
 * The expected ETag of each key. Every PUT, and every DELETE of a file, names the expected object:
 *
 *     If-None-Match: *        no object; a DELETE has no condition in this case
 *     If-Match: TAG           the last object that this handle uploaded
 *
 * So a late attempt that arrives after a newer request finds a different object, and the service
 * refuses the attempt, however late. After a wrong guess, the caller looks up the object and tries
 * again.
 *
 * The table never grows: an evicted key is assumed to have no object. A service without conditional
 * requests either refuses or ignores the conditions. The protection of s3_doubt.c against late
 * requests also works with such a service.
 */
#include "backends/s3/s3_internal.h"

#include <stdio.h>
#include <xxhash.h>

enum { TAGS = 1 << 16 };

struct tag {
    uint64_t key;     /* hash of the key */
    char text[40];    /* the usual form: an MD5 and the number of parts */
    bool was_refused; /* the service refused a condition with this ETag */
    bool is_doubtful; /* an unknown object may exist */
};

static struct tag *
slot_of(const struct backend *self, const char *key, uint64_t *hash)
{
    *hash = XXH3_64bits(key, strlen(key));
    return &self->tags[*hash % TAGS];
}

char *
tag_copy(const char *etag)
{
    const char *begin = etag ? etag + strspn(etag, "\"") : NULL;

    return begin ? memory_copy(begin, strcspn(begin, "\"")) : NULL;
}

void
tag_note(struct backend *self, const char *key, const char *etag)
{
    const char *begin = etag ? etag + strspn(etag, "\"") : "";
    const size_t length = strcspn(begin, "\"");
    struct tag *tag;
    uint64_t hash;

    if (length == 0)
        recent_forget(self, key);
    if (!self->tags)
        self->tags = memory_new(TAGS * sizeof *self->tags);
    tag = slot_of(self, key, &hash);
    if (length == 0 && tag->key != hash)
        return;
    /* For a multipart object, Swift compares with a different ETag than the reported ETag. */
    if (tag->key == hash && tag->was_refused && length == strlen(tag->text) &&
        strncmp(tag->text, begin, length) == 0)
        self->is_unconditional = true;
    tag->key = hash;
    tag->was_refused = tag->is_doubtful = false;
    snprintf(tag->text, sizeof tag->text, "%.*s", (int) length, begin);
    if (length >= sizeof tag->text)
        self->is_unconditional = true;
}

void
tag_doubt(struct backend *self, const char *key)
{
    struct tag *tag;
    uint64_t hash;

    tag_note(self, key, NULL);
    tag = slot_of(self, key, &hash);
    *tag = (struct tag){ .key = hash, .is_doubtful = true };
}

bool
tag_may_be(const struct backend *self, const char *key)
{
    uint64_t hash;
    const struct tag *tag = self->tags ? slot_of(self, key, &hash) : NULL;

    return tag && tag->key == hash && (*tag->text || tag->is_doubtful);
}

void
tag_demand(const struct backend *self, const char *key, struct ask *ask)
{
    const struct tag *tag;
    uint64_t hash;

    if (self->is_unconditional)
        return;
    tag = self->tags ? slot_of(self, key, &hash) : NULL;
    if (tag && tag->key == hash && *tag->text)
        ask_header(ask, "if-match", "%s", tag->text);
    else
        ask_header(ask, "if-none-match", "*");
}

static bool
has_demand(const struct ask *ask)
{
    for (size_t i = 0; i < ask->header_count; i++)
        if (strncmp(ask->headers[i].name, "if-", 3) == 0)
            return true;
    return false;
}

void
tag_demand_same(const struct backend *self, const char *key, struct ask *ask)
{
    uint64_t hash;
    const struct tag *tag = self->tags ? slot_of(self, key, &hash) : NULL;

    if (!self->deletes_unconditionally && tag && tag->key == hash && *tag->text)
        ask_header(ask, "if-match", "%s", tag->text);
}

static void
note_refused(const struct backend *self, const char *key)
{
    uint64_t hash;
    struct tag *tag = self->tags ? slot_of(self, key, &hash) : NULL;

    if (tag && tag->key == hash && *tag->text)
        tag->was_refused = true;
}

bool
tag_was_other(struct backend *self, const struct ask *ask, enum outcome outcome,
    const struct report *report)
{
    const int status = ask->http.status;
    bool *is_unconditional =
        ask->method == HTTP_DELETE ? &self->deletes_unconditionally : &self->is_unconditional;

    if (outcome == DONE || !has_demand(ask) ||
        (status != 412 && status != 501 && report->cause != CAUSE_NOT_FOUND))
        return false;
    *is_unconditional = *is_unconditional || status == 501;
    if (status == 412 && ask->method != HTTP_DELETE)
        note_refused(self, ask->key);
    return true;
}

void
tags_free(struct backend *self)
{
    free(self->tags);
}

/*
 * s3_tag - the expected ETag of each key. Every PUT, and every DELETE of a file, names the expected
 * object:
 *
 *     If-None-Match: *        no object; a DELETE has no condition in this case
 *     If-Match: TAG           the last object that this handle uploaded
 *
 * So a late attempt that arrives after a newer request finds a different object, and the service
 * refuses the attempt, however late. After a wrong guess, the caller looks up the object and tries
 * again.
 *
 * The table never grows: an evicted key is assumed to have no object. A service without conditional
 * requests either refuses (s3_fallback.c) or ignores them. The protection of s3_uncertain.c against late
 * requests also works with such a service.
 */
#include "backends/s3/s3_internal.h"

#include <stdio.h>
#include <xxhash.h>

enum { TAGS = 1 << 16 };

struct tag {
    uint64_t key;      /* hash of the key */
    char text[40];     /* the usual form: an MD5 and the number of parts */
    bool was_refused;  /* the service refused a condition with this ETag */
    bool is_uncertain; /* an unknown object may exist */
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
tag_remember(struct backend *self, const char *key, const char *etag)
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
    tag->was_refused = tag->is_uncertain = false;
    snprintf(tag->text, sizeof tag->text, "%.*s", (int) length, begin);
    if (length >= sizeof tag->text)
        self->is_unconditional = true;
}

void
tag_suspect(struct backend *self, const char *key)
{
    struct tag *tag;
    uint64_t hash;

    tag_remember(self, key, NULL);
    tag = slot_of(self, key, &hash);
    *tag = (struct tag){ .key = hash, .is_uncertain = true };
}

bool
tag_may_exist(const struct backend *self, const char *key)
{
    uint64_t hash;
    const struct tag *tag = self->tags ? slot_of(self, key, &hash) : NULL;

    return tag && tag->key == hash && (*tag->text || tag->is_uncertain);
}

void
tag_add_condition(const struct backend *self, const char *key, struct s3_request *request)
{
    const struct tag *tag;
    uint64_t hash;

    if (self->is_unconditional)
        return;
    tag = self->tags ? slot_of(self, key, &hash) : NULL;
    if (tag && tag->key == hash && *tag->text)
        s3_request_condition(request, IF_SAME, tag->text);
    else
        s3_request_condition(request, IF_ABSENT, "*");
}

const char *
tag_expected(const struct backend *self, const char *key)
{
    uint64_t hash;
    const struct tag *tag = self->tags ? slot_of(self, key, &hash) : NULL;

    return tag && tag->key == hash && *tag->text ? tag->text : nullptr;
}

void
tag_add_delete_condition(const struct backend *self, const char *key, struct s3_request *request)
{
    const char *tag = tag_expected(self, key);

    if (tag)
        s3_request_condition(request, IF_SAME_DELETE, tag);
}

static void
remember_refusal(const struct backend *self, const char *key)
{
    uint64_t hash;
    struct tag *tag = self->tags ? slot_of(self, key, &hash) : NULL;

    if (tag && tag->key == hash && *tag->text)
        tag->was_refused = true;
}

bool
tag_condition_failed(struct backend *self, const struct s3_request *request, enum outcome outcome,
    const struct report *report)
{
    const int status = request->http.status;

    if (outcome == DONE || request->condition == NO_CONDITION)
        return false;
    if (status != 412 && report->cause != CAUSE_NOT_FOUND)
        return false;
    if (status == 412 && request->method != HTTP_DELETE)
        remember_refusal(self, request->key);
    return true;
}

void
tags_free(struct backend *self)
{
    free(self->tags);
}

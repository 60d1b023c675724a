/*
 * The block hashes of a large object (s3_blocks.c) are in a separate object "beside" the large
 * object:
 *
 *     .knarr-uploads/HASH OF THE KEY-blocks      "blocks", ETag, key: a line each; then all digits
 *
 * The hash object is uploaded after the large object, whose ETag identifies the content. knarr may
 * be killed in between. So hashes for another version are ignored, and missing hashes are no error.
 * A copied object gets a copy of the hashes. s3_tidy.c removes the hashes of deleted objects.
 *
 * The first read of an object waits for the hashes, which then stay cached for a while. Written
 * hashes are cached, too: a staged file is soon renamed, and has no hash object until then.
 */
#include "backends/s3/s3_internal.h"

#include "base/clock.h"
#include "base/names/path.h"

#include <utlist.h>

enum {
    KEPT_MAX = 64,
    KEPT_BYTES_MAX = 4 << 20,
    AGAIN_MS = 60000 /* retry for missing hashes: the upload may have been in progress */
};

struct beside {
    struct ask ask; /* must be first */
    struct beside *prev, *next;
    char *key; /* of the large object */
    uint64_t version;
    char *start;  /* first lines of the hash object */
    char *hashes; /* NULL: not available */
    size_t length;
    bool is_coming;
    uint64_t until_ms; /* if the hashes were missing: when to retry; else 0 */
    /* Used during the download. */
    char *content, *wanted; /* `content` must begin with `wanted` */
    bool is_copy;           /* the hashes belong to a copy's source; store them for the copy, too */
};

static void
forget(struct backend *self, struct beside *beside)
{
    DL_DELETE(self->besides, beside);
    ask_end(&beside->ask);
    free(beside->key);
    free(beside->start);
    free(beside->hashes);
    free(beside->content);
    free(beside->wanted);
    free(beside);
}

void
besides_free(struct backend *self)
{
    while (self->besides)
        forget(self, self->besides);
}

/* The most recently used entry is last. */
static void
make_room(struct backend *self, size_t length)
{
    struct beside *beside, *next;
    size_t count = 0;

    DL_FOREACH(self->besides, beside)
    {
        length += beside->length;
        count++;
    }
    DL_FOREACH_SAFE(self->besides, beside, next)
    {
        if (count < KEPT_MAX && length <= KEPT_BYTES_MAX)
            return;
        if (beside->is_coming)
            continue;
        length -= beside->length;
        count--;
        forget(self, beside);
    }
}

/* NULL: not cached, and the caller may fetch the hashes. */
static struct beside *
find(struct backend *self, const char *key, const char *tag)
{
    struct beside *beside;

    DL_FOREACH(self->besides, beside)
    {
        if (beside->version == version_of(tag) && strcmp(beside->key, key) == 0)
            break;
    }
    if (!beside || beside->until_ms == 0 || beside->until_ms > clock_ms())
        return beside;
    forget(self, beside);
    return NULL;
}

static char *
start_of(const char *key, const char *etag)
{
    char *tag = tag_copy(etag), *start = memory_print("blocks\n%s\n%s\n", tag, key);

    free(tag);
    return start;
}

static struct beside *
add(struct backend *self, const char *key, const char *tag, size_t length)
{
    struct beside *beside = memory_new(sizeof *beside);

    make_room(self, length);
    beside->key = memory_copy(key, strlen(key));
    beside->version = version_of(tag);
    beside->start = start_of(key, tag);
    beside->length = length;
    DL_APPEND(self->besides, beside);
    return beside;
}

/* ---- writing -------------------------------------------------------------------------------- */

static void
put(struct backend *self, const struct beside *beside)
{
    char *name = note_key(self, beside->key, BESIDE);
    struct bytes content = { NULL, 0, 0 };

    bytes_add(&content, view_of(beside->start));
    bytes_add(&content, view_of(beside->hashes));
    put_aside(self, name, &content);
    free(name);
}

static bool
is_stage(const struct backend *self, const char *key)
{
    const size_t above = strlen(self->bucket->prefix);
    char *path = memory_print("/%s", key + above + (above > 0));
    const bool is_internal = path_is_internal(view_of(path));

    free(path);
    return is_internal;
}

/* Cache the hashes. Also upload the hashes, unless the object is a stage. */
static void
keep(struct backend *self, const char *key, const char *tag, struct view hashes)
{
    struct beside *beside = find(self, key, tag);
    char *kept;

    if (beside && beside->is_coming)
        return;                                   /* a reader was faster, and will retry */
    kept = memory_copy(hashes.at, hashes.length); /* the owner may be evicted below */
    if (beside)
        forget(self, beside);
    beside = add(self, key, tag, hashes.length);
    beside->hashes = kept;
    if (!is_stage(self, key))
        put(self, beside);
}

void
beside_write(struct backend *self, const char *key, const char *tag, struct blocks **take)
{
    const struct view hashes = *take ? blocks_end(*take) : view_of("");

    if (hashes.length > 0)
        keep(self, key, tag, hashes);
    blocks_free(take);
}

/* ---- reading -------------------------------------------------------------------------------- */

static bool
is_known(const struct beside *beside)
{
    const size_t got = beside->ask.http.got;

    return got == beside->ask.room &&
        memcmp(beside->content, beside->wanted, strlen(beside->wanted)) == 0 &&
        object_is_intact(&beside->ask, (struct view){ beside->content, got });
}

static void
on_read(struct ask *ask, enum outcome outcome, const struct report *report)
{
    struct beside *beside = (struct beside *) ask;

    (void) report;
    beside->is_coming = false;
    if (outcome == DONE && is_known(beside)) {
        beside->hashes = memory_copy(beside->content + strlen(beside->wanted), beside->length);
    } else {
        beside->length = 0;
        beside->until_ms = clock_ms() + AGAIN_MS;
    }
    free(beside->content);
    beside->content = NULL;
    if (beside->hashes && beside->is_copy)
        put(ask->place, beside);
    looks_go_on(ask->place, beside->key, beside->version, beside->hashes);
}

static size_t
length_of(uint64_t size)
{
    const uint64_t blocks = size > 0 ? (size - 1) / S3_BLOCK_BYTES + 1 : 0;

    return blocks <= S3_BLOCKS_MAX ? (size_t) blocks * S3_BLOCK_DIGITS : 0;
}

/* Fetch the hashes of `from`: the object itself, or the source of a copy. */
static void
read_from(struct beside *beside, struct backend *self, const char *from, const char *tag)
{
    beside->wanted = start_of(from, tag);
    beside->ask.room = strlen(beside->wanted) + beside->length;
    beside->ask.into = beside->content = memory_new(beside->ask.room);
    beside->is_coming = true;
    beside->ask.method = HTTP_GET;
    beside->ask.key = note_key(self, from, BESIDE);
    beside->ask.heard = on_read;
    ask_begin(self, &beside->ask);
}

const char *
beside_read(const struct ask *ask, uint64_t size, bool *is_coming)
{
    const char *tag = http_header(&ask->http, "ETag");
    struct backend *self = ask->place;
    struct beside *beside = find(self, ask->key, tag);

    if (!beside && length_of(size) > 0) {
        beside = add(self, ask->key, tag, length_of(size));
        read_from(beside, self, ask->key, tag);
    }
    *is_coming = beside && beside->is_coming;
    if (!beside || beside->is_coming)
        return NULL;
    DL_DELETE(self->besides, beside);
    DL_APPEND(self->besides, beside);
    return beside->hashes;
}

void
beside_copy(const struct copy *copy, const char *tag)
{
    struct backend *self = copy->place;
    const struct beside *source = find(self, copy->from, copy->tag);
    const bool is_same =
        strcmp(copy->from, copy->to) == 0 && version_of(copy->tag) == version_of(tag);
    struct beside *made = is_same ? NULL : find(self, copy->to, tag);

    if (is_same || made || length_of(copy->size) == 0)
        return;
    if (source && source->hashes) {
        keep(self, copy->to, tag, view_of(source->hashes));
    } else if (!source) {
        made = add(self, copy->to, tag, length_of(copy->size));
        made->is_copy = true;
        read_from(made, self, copy->from, copy->tag);
    }
}

/*
 * The block hashes of a large object (s3_blocks.c) are in a separate object, the sidecar:
 *
 *     .knarr-uploads/HASH OF THE KEY-blocks      "blocks", ETag, key: a line each; then all digits
 *
 * The sidecar is uploaded after the large object, whose ETag identifies the content. knarr may
 * be killed in between. So hashes for another version are ignored, and missing hashes are no error.
 * A copied object gets a copy of the hashes. s3_tidy.c removes the hashes of deleted objects.
 *
 * The first read of an object waits for the hashes, which then stay cached for a while. Written
 * hashes are cached, too: a staged file is soon renamed, and has no sidecar until then.
 */
#include "backends/s3/s3_upload.h"

#include "base/clock.h"
#include "base/names/path.h"

#include <utlist.h>

enum {
    KEPT_MAX = 64,
    KEPT_BYTES_MAX = 4 << 20,
    AGAIN_MS = 60000 /* retry for missing hashes: the upload may have been in progress */
};

struct beside {
    struct beside *prev, *next;
    char *key; /* of the large object */
    uint64_t version;
    char *hashes; /* NULL: not available */
    size_t length;
    bool is_coming;
    uint64_t until_ms; /* if the hashes were missing: when to retry; else 0 */
};

static void
forget(struct backend *self, struct beside *beside)
{
    DL_DELETE(self->besides, beside);
    free(beside->key);
    free(beside->hashes);
    free(beside);
}

void
besides_free(struct backend *self)
{
    while (self->besides)
        forget(self, self->besides);
}

/* Evict the least recently used entries until `length` more bytes fit. */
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

/* Find an entry. NULL: not cached, and the caller may fetch the hashes. */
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
    beside->length = length;
    DL_APPEND(self->besides, beside);
    return beside;
}

/* ---- writing -------------------------------------------------------------------------------- */

static void
put(struct backend *self, const char *key, const char *tag, const char *hashes)
{
    char *name = note_key(self, key, BESIDE), *start = start_of(key, tag);

    put_aside(self, name, memory_print("%s%s", start, hashes));
    free(start);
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
        put(self, key, tag, kept);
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

static size_t
length_of(uint64_t size)
{
    const uint64_t blocks = size > 0 ? (size - 1) / S3_BLOCK_BYTES + 1 : 0;

    return blocks <= S3_BLOCKS_MAX ? (size_t) blocks * S3_BLOCK_DIGITS : 0;
}

/* Download the hashes into a new entry, which no other job evicts meanwhile. */
static struct beside *
fetch(struct job *job, const char *key, const char *tag, size_t length)
{
    struct beside *beside = add(job->place, key, tag, length);
    char *start = start_of(key, tag), *name = note_key(job->place, key, BESIDE);
    const size_t room = strlen(start) + length;
    char *content = memory_new(room);
    struct ask *ask = ask_next(job);

    ask->http.into = content;
    ask->http.room = room;
    beside->is_coming = true;
    if (ask_send(job, HTTP_GET, name) == DONE && ask->http.got == room &&
        memcmp(content, start, strlen(start)) == 0 &&
        object_is_intact(ask, (struct view){ content, room })) {
        beside->hashes = memory_copy(content + strlen(start), length);
    } else {
        beside->length = 0;
        beside->until_ms = clock_ms() + AGAIN_MS;
    }
    beside->is_coming = false;
    jobs_wake_all(job->place);
    free(content);
    free(name);
    free(start);
    return beside;
}

const char *
beside_read(struct job *job, const char *key, const char *tag, uint64_t size)
{
    struct backend *self = job->place;
    struct beside *beside;

    while ((beside = find(self, key, tag)) && beside->is_coming)
        if (job_wait(job, NO_DEADLINE) != DONE)
            return NULL;
    if (!beside && length_of(size) == 0)
        return NULL;
    if (!beside)
        beside = fetch(job, key, tag, length_of(size));
    DL_DELETE(self->besides, beside);
    DL_APPEND(self->besides, beside);
    return beside->hashes;
}

void
beside_copy(struct job *job, const struct copy *copy, const char *tag)
{
    const char *hashes;

    if (find(job->place, copy->to, tag) ||
        (strcmp(copy->from, copy->to) == 0 && version_of(copy->tag) == version_of(tag)))
        return;
    hashes = beside_read(job, copy->from, copy->tag, copy->size);
    if (hashes)
        keep(job->place, copy->to, tag, view_of(hashes));
}

/*
 * s3_sidecar - the block hashes of a large object (s3_blocks.c) are in a separate object, the
 * sidecar:
 *
 *     .knarr-uploads/HASH OF THE KEY-blocks      "blocks", ETag, key: a line each; then all digits
 *
 * The sidecar is uploaded after the large object, whose ETag identifies the content. knarr may
 * be killed in between. So hashes for another version are ignored, and missing hashes are no error.
 * A copied object gets a copy of the hashes. s3_cleanup.c removes the hashes of deleted objects.
 *
 * The first read of an object waits for the hashes, which then stay cached for a while. Written
 * hashes are cached, too: a staged file is soon renamed, and has no sidecar until then.
 */
#include "backends/s3/s3_upload.h"

#include "backends/place/place.h"
#include "base/clock.h"
#include "base/names/path.h"

#include <utlist.h>

enum {
    CACHED_MAX = 64,
    CACHED_BYTES_MAX = 4 << 20,
    RETRY_MS = 60000 /* retry for missing hashes: the upload may have been in progress */
};

struct sidecar {
    struct sidecar *prev, *next;
    char *key; /* of the large object */
    uint64_t version;
    char *hashes; /* NULL: not available */
    size_t length;
    bool is_loading;
    uint64_t until_ms; /* if the hashes were missing: when to retry; else 0 */
};

static void
forget(struct backend *self, struct sidecar *sidecar)
{
    DL_DELETE(self->sidecars, sidecar);
    free(sidecar->key);
    free(sidecar->hashes);
    free(sidecar);
}

void
sidecars_free(struct backend *self)
{
    while (self->sidecars)
        forget(self, self->sidecars);
}

/* Evict the least recently used entries until `length` more bytes fit. */
static void
evict(struct backend *self, size_t length)
{
    struct sidecar *sidecar, *next;
    size_t count = 0;

    DL_FOREACH(self->sidecars, sidecar)
    {
        length += sidecar->length;
        count++;
    }
    DL_FOREACH_SAFE(self->sidecars, sidecar, next)
    {
        if (count < CACHED_MAX && length <= CACHED_BYTES_MAX)
            return;
        if (sidecar->is_loading)
            continue;
        length -= sidecar->length;
        count--;
        forget(self, sidecar);
    }
}

/* Find an entry. NULL: not cached, and the caller may fetch the hashes. */
static struct sidecar *
find(struct backend *self, const char *key, const char *tag)
{
    struct sidecar *sidecar;

    DL_FOREACH(self->sidecars, sidecar)
    {
        if (sidecar->version == version_of(tag) && strcmp(sidecar->key, key) == 0)
            break;
    }
    if (!sidecar || sidecar->until_ms == 0 || sidecar->until_ms > clock_ms())
        return sidecar;
    forget(self, sidecar);
    return NULL;
}

static char *
start_of(const char *key, const char *etag)
{
    char *tag = tag_copy(etag), *start = memory_print("blocks\n%s\n%s\n", tag, key);

    free(tag);
    return start;
}

static struct sidecar *
add(struct backend *self, const char *key, const char *tag, size_t length)
{
    struct sidecar *sidecar = memory_new(sizeof *sidecar);

    evict(self, length);
    sidecar->key = memory_copy(key, strlen(key));
    sidecar->version = version_of(tag);
    sidecar->length = length;
    DL_APPEND(self->sidecars, sidecar);
    return sidecar;
}

/* ---- writing -------------------------------------------------------------------------------- */

static void
put(struct backend *self, const char *key, const char *tag, const char *hashes)
{
    char *name = record_key(self, key, SIDECAR_SUFFIX), *start = start_of(key, tag);

    s3_put_in_background(self, name, memory_print("%s%s", start, hashes));
    free(start);
    free(name);
}

/* Return true for knarr's own objects. Clients read redirected content in parts, too. */
static bool
is_own_object(const struct backend *self, const char *key)
{
    const size_t above = strlen(self->bucket->prefix);
    char *path = memory_print("/%s", key + above + (above > 0));
    const bool is_own = path_is_internal(view_of(path)) &&
        !path_is_under(view_of(path), view_of(REDIRECTED_DIRECTORY));

    free(path);
    return is_own;
}

/* Cache the hashes. Also upload the hashes, unless the object is knarr's own, such as a stage. */
static void
store(struct backend *self, const char *key, const char *tag, struct view hashes)
{
    struct sidecar *sidecar = find(self, key, tag);
    char *copy;

    if (sidecar && sidecar->is_loading)
        return;                                   /* a reader was faster, and will retry */
    copy = memory_copy(hashes.at, hashes.length); /* the owner may be evicted below */
    if (sidecar)
        forget(self, sidecar);
    sidecar = add(self, key, tag, hashes.length);
    sidecar->hashes = copy;
    if (!is_own_object(self, key))
        put(self, key, tag, copy);
}

void
sidecar_write(struct backend *self, const char *key, const char *tag, struct blocks **take)
{
    const struct view hashes = *take ? blocks_end(*take) : view_of("");

    if (hashes.length > 0)
        store(self, key, tag, hashes);
    blocks_free(take);
}

/* ---- reading -------------------------------------------------------------------------------- */

static size_t
length_of(uint64_t size)
{
    const uint64_t blocks = size > 0 ? (size - 1) / S3_BLOCK_BYTES + 1 : 0;

    return blocks <= S3_BLOCKS_MAX ? (size_t) blocks * S3_BLOCK_DIGITS : 0;
}

/* Return true unless there is a sign of damage. Wrong hashes would keep a right object from us. */
static bool
is_usable(struct job *job, struct view content)
{
    const enum piece_check check = object_verify_whole(job, &job->request, content, true);

    return check == PIECE_INTACT || (check == PIECE_UNCHECKED && !object_tag_is_md5(&job->request));
}

/* Download the hashes into a new entry, which no other job evicts meanwhile. */
static struct sidecar *
fetch(struct job *job, const char *key, const char *tag, size_t length)
{
    struct sidecar *sidecar = add(job->place, key, tag, length);
    char *start = start_of(key, tag), *name = record_key(job->place, key, SIDECAR_SUFFIX);
    const size_t capacity = strlen(start) + length;
    char *content = memory_new(capacity);
    struct s3_request *request = s3_next_request(job);

    request->http.into = content;
    request->http.capacity = capacity;
    sidecar->is_loading = true;
    if (s3_send(job, HTTP_GET, name) == DONE && request->http.got == capacity &&
        memcmp(content, start, strlen(start)) == 0 &&
        is_usable(job, (struct view){ content, capacity })) {
        sidecar->hashes = memory_copy(content + strlen(start), length);
    } else {
        sidecar->length = 0;
        sidecar->until_ms = clock_ms() + RETRY_MS;
    }
    sidecar->is_loading = false;
    jobs_wake_all(job->place);
    free(content);
    free(name);
    free(start);
    return sidecar;
}

const char *
sidecar_read(struct job *job, const char *key, const char *tag, uint64_t size)
{
    struct backend *self = job->place;
    struct sidecar *sidecar;

    while ((sidecar = find(self, key, tag)) && sidecar->is_loading)
        if (job_wait(job, NO_DEADLINE) != DONE)
            return NULL;
    if (!sidecar && length_of(size) == 0)
        return NULL;
    if (!sidecar)
        sidecar = fetch(job, key, tag, length_of(size));
    DL_DELETE(self->sidecars, sidecar);
    DL_APPEND(self->sidecars, sidecar);
    return sidecar->hashes;
}

void
sidecar_copy(struct job *job, const struct copy *copy, const char *tag)
{
    const char *hashes;

    if (find(job->place, copy->to, tag) ||
        (strcmp(copy->from, copy->to) == 0 && version_of(copy->tag) == version_of(tag)))
        return;
    hashes = sidecar_read(job, copy->from, copy->tag, copy->size);
    if (hashes)
        store(job->place, copy->to, tag, view_of(hashes));
}

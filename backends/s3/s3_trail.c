/*
 * Verifies an object that is read in pieces. An ETag is
 *
 *     the MD5 of all bytes                       for an object from a single PUT
 *     the MD5 of the MD5s of the parts, "-N"     for N parts; the metadata has the part size
 *
 * unless the service encrypted the object with a key. Such an object cannot be verified.
 *
 * A "trail" is the running MD5 of a reader that reads the whole object in order. The last piece
 * completes the check. After a mismatch, the last piece fails as if the file had been replaced, and
 * the reader starts again. Concurrent reads of pieces end in order (s3_read.c).
 */
#include "backends/s3/s3_internal.h"

#include "base/hex.h"

#include <inttypes.h>
#include <openssl/evp.h>
#include <stdio.h>
#include <utlist.h>

enum { TRAILS_MAX = 64 };

struct trail {
    struct trail *prev, *next;
    uint64_t version, size, part_bytes;
    uint64_t at;        /* offset of the next piece */
    EVP_MD_CTX *part;   /* MD5 of the current part so far */
    EVP_MD_CTX *digest; /* MD5 of the MD5s of earlier parts; NULL: not multipart */
    char tag[S3_TAG_BYTES];
    char key[];
};

static void
trail_free(struct backend *self, struct trail *trail)
{
    DL_DELETE(self->trails, trail);
    EVP_MD_CTX_free(trail->part);
    EVP_MD_CTX_free(trail->digest);
    free(trail);
}

void
trails_free(struct backend *self)
{
    while (self->trails)
        trail_free(self, self->trails);
}

EVP_MD_CTX *
md5_new(void)
{
    EVP_MD_CTX *md5 = EVP_MD_CTX_new();

    if (!md5 || EVP_DigestInit_ex(md5, EVP_md5(), NULL) != 1)
        memory_exhausted();
    return md5;
}

void
md5_add(EVP_MD_CTX *md5, const void *bytes, size_t length)
{
    if (EVP_DigestUpdate(md5, bytes, length) != 1)
        memory_exhausted();
}

void
md5_take(EVP_MD_CTX *md5, uint8_t hash[MD5_BYTES])
{
    if (EVP_DigestFinal_ex(md5, hash, NULL) != 1 || EVP_DigestInit_ex(md5, EVP_md5(), NULL) != 1)
        memory_exhausted();
}

/* Creates no trail if the ETag cannot be verified. */
static void
trail_new(struct backend *self, const char *key, const struct ask *ask, const struct entry *entry)
{
    const char *tag = http_header(&ask->http, "ETag");
    const char *parts = tag ? strchr(tag, '-') : NULL;
    const uint64_t part_bytes = object_part_bytes(ask);
    struct trail *trail;

    if (object_is_encrypted(ask) ||
        (parts ? part_bytes == 0 ||
                    strtoull(parts + 1, NULL, 10) != (entry->size - 1) / part_bytes + 1
               : !object_tag_is_md5(ask)))
        return;
    trail = memory_new(sizeof *trail + strlen(key) + 1);
    memcpy(trail->key, key, strlen(key));
    snprintf(trail->tag, sizeof trail->tag, "%s", tag);
    trail->version = entry->version;
    trail->size = entry->size;
    trail->part_bytes = parts ? part_bytes : entry->size;
    trail->part = md5_new();
    trail->digest = parts ? md5_new() : NULL;
    DL_APPEND(self->trails, trail);
}

static struct trail *
find(const struct backend *self, const char *key, const struct reading *reading)
{
    struct trail *trail;

    DL_FOREACH(self->trails, trail)
    {
        if (trail->at == reading->offset && trail->version == reading->entry.version &&
            strcmp(trail->key, key) == 0)
            break;
    }
    return trail;
}

/* The most recently used trail is last. */
static void
make_room(struct backend *self)
{
    struct trail *trail;
    size_t count;

    DL_COUNT(self->trails, trail, count);
    if (count == TRAILS_MAX)
        trail_free(self, self->trails);
}

static void
add(struct trail *trail, const uint8_t *bytes, size_t length)
{
    uint8_t hash[MD5_BYTES];

    while (length > 0) {
        const uint64_t left = trail->part_bytes - trail->at % trail->part_bytes;
        const size_t taken = left < length ? (size_t) left : length;

        md5_add(trail->part, bytes, taken);
        bytes += taken;
        length -= taken;
        trail->at += taken;
        if (trail->digest && (taken == left || trail->at == trail->size)) {
            md5_take(trail->part, hash);
            md5_add(trail->digest, hash, sizeof hash);
        }
    }
}

static bool
is_good(struct trail *trail)
{
    uint8_t hash[MD5_BYTES];
    char text[S3_MD5_BYTES];

    md5_take(trail->digest ? trail->digest : trail->part, hash);
    hex_write(text, hash, sizeof hash);
    return strncmp(trail->tag + strspn(trail->tag, "\""), text, strlen(text)) == 0;
}

void
trail_begin(struct backend *self, const char *key, const struct ask *ask, const struct entry *entry)
{
    if (entry->size == 0)
        return;
    make_room(self);
    trail_new(self, key, ask, entry);
}

enum outcome
trail_follow(struct backend *self, const char *key, const struct reading *reading,
    struct report *report)
{
    struct trail *trail = find(self, key, reading);
    bool is_damaged;

    if (!trail)
        return DONE;
    DL_DELETE(self->trails, trail);
    DL_APPEND(self->trails, trail);
    add(trail, reading->into, reading->got);
    if (trail->at < trail->size)
        return DONE;
    is_damaged = !is_good(trail);
    trail_free(self, trail);
    if (!is_damaged)
        return DONE;
    return report_set(report, RETRY, CAUSE_CONFLICT,
        "%s: what came of %.200s is not what was put there; read it again", self->name, key);
}

/*
 * s3_etag - computes the ETag of bytes. An ETag is
 *
 *     the MD5 of all bytes                       for an object from a single PUT
 *     the MD5 of the MD5s of the parts, "-N"     for N parts; the metadata has the part size
 *
 * unless the service encrypted the object with a key. Such an object cannot be verified.
 */
#include "backends/s3/s3.h"

#include "backends/s3/s3_internal.h"
#include "base/hex.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <stdio.h>
#include <utlist.h>

enum { MIB = 1 << 20, PARTS_EXPECTED = 9000, CHECKS_MAX = 64 };

struct s3_etag {
    uint64_t part_bytes;
    uint64_t at;      /* offset in the current part */
    EVP_MD_CTX *part; /* MD5 of the current part so far */
    EVP_MD_CTX *digest;
    unsigned parts; /* parts in `digest`; 0: a single part */
    bool is_in_parts;
};

uint64_t
s3_part_bytes(const struct bucket *bucket, uint64_t size)
{
    const uint64_t whole = size / PARTS_EXPECTED / MIB;
    const uint64_t needed = whole > 0 ? (whole + 1) * MIB : 0;

    return needed > bucket->part_bytes ? needed : bucket->part_bytes;
}

uint64_t
object_part_bytes(const struct s3_request *request)
{
    const char *bytes = http_header(&request->http, "x-amz-meta-knarr-part-bytes");

    return bytes ? strtoull(bytes, NULL, 10) : 0;
}

bool
s3_whole_tag(char (*tags)[S3_TAG_BYTES], unsigned count, char tag[S3_TAG_BYTES])
{
    struct bytes hashes = { NULL, 0, 0 };
    char text[S3_MD5_BYTES];
    bool is_known = true;

    for (unsigned i = 0; i < count && is_known; i++) {
        char *part = tag_copy(tags[i]);
        size_t length = 0;

        is_known = OPENSSL_hexstr2buf_ex((unsigned char *) bytes_more(&hashes, MD5_BYTES),
                       MD5_BYTES, &length, part, '\0') == 1 &&
            length == MD5_BYTES;
        hashes.length += length;
        free(part);
    }
    s3_md5((struct view){ hashes.at, hashes.length }, text);
    snprintf(tag, S3_TAG_BYTES, "%s-%u", text, count);
    bytes_free(&hashes);
    return is_known;
}

/* ---- the ETag of a stream of bytes ---------------------------------------------------------- */

static EVP_MD_CTX *
md5_new(void)
{
    EVP_MD_CTX *md5 = EVP_MD_CTX_new();

    if (!md5 || EVP_DigestInit_ex(md5, EVP_md5(), NULL) != 1)
        memory_exhausted();
    return md5;
}

static void
md5_add(EVP_MD_CTX *md5, const void *bytes, size_t length)
{
    if (EVP_DigestUpdate(md5, bytes, length) != 1)
        memory_exhausted();
}

/* Write the hash, and reset the context. */
static void
md5_take(EVP_MD_CTX *md5, uint8_t hash[MD5_BYTES])
{
    if (EVP_DigestFinal_ex(md5, hash, NULL) != 1 || EVP_DigestInit_ex(md5, EVP_md5(), NULL) != 1)
        memory_exhausted();
}

static struct s3_etag *
etag_new(uint64_t part_bytes, bool is_in_parts)
{
    struct s3_etag *self = memory_new(sizeof *self);

    self->part_bytes = part_bytes;
    self->is_in_parts = is_in_parts;
    self->part = md5_new();
    self->digest = md5_new();
    return self;
}

static void
etag_free(struct s3_etag **self)
{
    EVP_MD_CTX_free((*self)->part);
    EVP_MD_CTX_free((*self)->digest);
    free(*self);
    *self = NULL;
}

static void
end_part(struct s3_etag *self)
{
    uint8_t hash[MD5_BYTES];

    md5_take(self->part, hash);
    md5_add(self->digest, hash, sizeof hash);
    self->parts++;
    self->at = 0;
}

static void
etag_add(struct s3_etag *self, const char *bytes, size_t length)
{
    while (length > 0) {
        const uint64_t left = self->is_in_parts ? self->part_bytes - self->at : length;
        const size_t taken = left < length ? (size_t) left : length;

        md5_add(self->part, bytes, taken);
        self->at += taken;
        bytes += taken;
        length -= taken;
        if (self->is_in_parts && taken == left)
            end_part(self);
    }
}

/* The ETag without the number of parts. */
static void
etag_digits(struct s3_etag *self, char text[S3_MD5_BYTES])
{
    uint8_t hash[MD5_BYTES];

    if (self->is_in_parts && self->at > 0)
        end_part(self);
    md5_take(self->is_in_parts ? self->digest : self->part, hash);
    hex_write(text, hash, sizeof hash);
}

/* ---- verifying an object that is read in pieces --------------------------------------------- */

/*
 * The running ETag of a reader that reads the whole object in order. The last piece completes the
 * check. After a mismatch, the last piece fails as if the file had been replaced, and the reader
 * starts again. Concurrent reads of pieces end in order (s3_read.c).
 */
struct etag_check {
    struct etag_check *prev, *next; /* the most recently used entry is last */
    uint64_t version, size;
    uint64_t at; /* offset of the next piece */
    struct s3_etag *etag;
    char tag[S3_TAG_BYTES];
    char key[];
};

static void
etag_check_free(struct backend *self, struct etag_check *check)
{
    DL_DELETE(self->etag_checks, check);
    etag_free(&check->etag);
    free(check);
}

void
etag_checks_free(struct backend *self)
{
    while (self->etag_checks)
        etag_check_free(self, self->etag_checks);
}

/* Start the check of an object, unless its ETag cannot be computed. */
void
etag_check_begin(struct backend *self, const char *key, const struct s3_request *request,
    const struct entry *entry)
{
    const char *tag = http_header(&request->http, "ETag");
    const char *parts = tag ? strchr(tag, '-') : NULL;
    const uint64_t part_bytes = parts ? object_part_bytes(request) : entry->size;
    struct etag_check *check;
    size_t count;

    if (entry->size == 0 || part_bytes == 0 || object_is_encrypted(request) ||
        (parts ? strtoull(parts + 1, NULL, 10) != (entry->size - 1) / part_bytes + 1
               : !object_tag_is_md5(request)))
        return;
    DL_COUNT(self->etag_checks, check, count);
    if (count == CHECKS_MAX)
        etag_check_free(self, self->etag_checks);
    check = memory_new(sizeof *check + strlen(key) + 1);
    memcpy(check->key, key, strlen(key));
    snprintf(check->tag, sizeof check->tag, "%s", tag + strspn(tag, "\""));
    check->version = entry->version;
    check->size = entry->size;
    check->etag = etag_new(part_bytes, parts != NULL);
    DL_APPEND(self->etag_checks, check);
}

static struct etag_check *
find(const struct backend *self, const char *key, const struct reading *reading)
{
    struct etag_check *check;

    DL_FOREACH(self->etag_checks, check)
    {
        if (check->at == reading->offset && check->version == reading->entry.version &&
            strcmp(check->key, key) == 0)
            break;
    }
    return check;
}

enum outcome
etag_check_add(struct backend *self, const char *key, const struct reading *reading,
    struct report *report)
{
    struct etag_check *check = find(self, key, reading);
    char digits[S3_MD5_BYTES];
    bool is_damaged;

    if (!check)
        return DONE;
    DL_DELETE(self->etag_checks, check);
    DL_APPEND(self->etag_checks, check);
    etag_add(check->etag, reading->into, reading->got);
    check->at += reading->got;
    if (check->at < check->size)
        return DONE;
    etag_digits(check->etag, digits);
    is_damaged = strncmp(check->tag, digits, strlen(digits)) != 0;
    etag_check_free(self, check);
    if (!is_damaged)
        return DONE;
    return report_set(report, RETRY, CAUSE_CONFLICT,
        "%s: the bytes received for %.200s differ from those that were stored; read it again",
        self->name, key);
}

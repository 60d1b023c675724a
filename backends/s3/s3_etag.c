/*
 * Computes the ETag of local bytes, as s3_trail.c does for downloaded bytes.
 */
#include "backends/s3/s3.h"

#include "backends/s3/s3_internal.h"
#include "base/hex.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <stdio.h>

enum { MIB = 1 << 20, PARTS_EXPECTED = 9000 };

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
object_part_bytes(const struct ask *ask)
{
    const char *bytes = http_header(&ask->http, "x-amz-meta-knarr-part-bytes");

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

struct s3_etag *
s3_etag_new(const struct bucket *bucket, uint64_t size)
{
    struct s3_etag *self = memory_new(sizeof *self);

    self->part_bytes = s3_part_bytes(bucket, size);
    self->is_in_parts = size > self->part_bytes;
    self->part = md5_new();
    self->digest = md5_new();
    return self;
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

void
s3_etag_add(struct s3_etag *self, const char *bytes, size_t length)
{
    while (length > 0) {
        const uint64_t left = self->part_bytes - self->at;
        const size_t taken = left < length ? (size_t) left : length;

        md5_add(self->part, bytes, taken);
        self->at += taken;
        bytes += taken;
        length -= taken;
        if (self->is_in_parts && taken == left)
            end_part(self);
    }
}

uint64_t
s3_etag_end(struct s3_etag **etag)
{
    struct s3_etag *self = *etag;
    uint8_t hash[MD5_BYTES];
    char text[S3_MD5_BYTES], tag[S3_TAG_BYTES];

    if (self->is_in_parts && self->at > 0)
        end_part(self);
    md5_take(self->is_in_parts ? self->digest : self->part, hash);
    hex_write(text, hash, sizeof hash);
    if (self->is_in_parts)
        snprintf(tag, sizeof tag, "%s-%u", text, self->parts);
    else
        snprintf(tag, sizeof tag, "%s", text);
    EVP_MD_CTX_free(self->part);
    EVP_MD_CTX_free(self->digest);
    free(self);
    *etag = NULL;
    return version_of(tag);
}

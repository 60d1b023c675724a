/*
 * s3_etag - the size of an upload's parts, and the ETag that Amazon gives to such an upload: the MD5
 * of the MD5s of its N parts, and "-N". Other services have other formulas, so another ETag proves
 * nothing.
 */
#include "backends/s3/s3_internal.h"

#include <openssl/crypto.h>
#include <stdio.h>

enum { MIB = 1 << 20, PARTS_EXPECTED = 9000 };

uint64_t
s3_part_bytes(const struct bucket *bucket, uint64_t size)
{
    const uint64_t whole = size / PARTS_EXPECTED / MIB;
    const uint64_t needed = whole > 0 ? (whole + 1) * MIB : 0;

    return needed > bucket->part_bytes ? needed : bucket->part_bytes;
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

#ifndef GATEWAY_S3_WIRE_PAYLOAD_H
#define GATEWAY_S3_WIRE_PAYLOAD_H

/*
 * payload - checks the body of an S3 request while it arrives, and removes S3's own framing.
 *
 *     x-amz-content-sha256                          body
 *     -------------------------------------------   ---------------------------------------
 *     64 hexadecimal digits                         the content, with this SHA-256
 *     UNSIGNED-PAYLOAD                              the content
 *     STREAMING-AWS4-HMAC-SHA256-PAYLOAD            signed chunks
 *     STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER    signed chunks, then a signed checksum
 *     STREAMING-UNSIGNED-PAYLOAD-TRAILER            chunks, then a checksum
 *
 * A chunk is `SIZE[;chunk-signature=HEX]`, CR LF, SIZE bytes, CR LF.  The last chunk has the size
 * 0 and no bytes.  Trailers and an empty line follow.  Nothing is verified before payload_end().
 */

#include "gateway/s3/wire/checksum.h"
#include "gateway/s3/wire/signature.h"

enum { PAYLOAD_LINE_BYTES = 200 };

enum payload_state { IN_PLAIN, AT_SIZE, IN_CHUNK, AFTER_CHUNK, IN_TRAILERS };

struct payload {
    struct signature *signature;
    enum payload_state state;
    bool has_signed_chunks;
    uint64_t size;     /* of the content so far */
    uint64_t expected; /* size of the content; UINT64_MAX: unknown */
    uint64_t max;      /* limit of the size */

    struct checksum md5; /* always computed for an object */
    struct checksum sum; /* the x-amz-checksum-... of the client, if any */
    struct checksum sha256;
    bool has_md5, has_sum; /* the client's value has arrived */
    uint8_t given_md5[CHECKSUM_BYTES_MAX], given_sum[CHECKSUM_BYTES_MAX];

    uint64_t left; /* of the chunk */
    char chunk_signature[SIGV4_HEX_BYTES];
    char line[PAYLOAD_LINE_BYTES + 1];
    size_t line_length;
    unsigned trailer_lines;
    bool needs_trailer_signature;
};

enum payload_use {
    FOR_OBJECT,   /* any size, but the client must say where the body ends */
    FOR_NOTHING,  /* the operation ignores the body */
    FOR_DOCUMENT, /* XML, or no body */
    FOR_PARTS     /* the same, but x-amz-checksum-... describes the object, not the body */
};

enum { DOCUMENT_BYTES_MAX = 8 << 20 };

/*
 * Read the headers that describe the body.  The signature must be verified.  The functions return
 * false with a refusal.
 */
bool payload_init(struct payload *, const struct head *, struct signature *, enum payload_use,
    struct refusal *);
/* Take the next bytes of the body, and leave only the content in the buffer. */
bool payload_take(struct payload *, struct bytes *buffer, struct refusal *);
/* Verify the whole body.  Afterwards `md5` and `sum` have their values. */
bool payload_end(struct payload *, struct refusal *);
void payload_fini(struct payload *); /* also for a zeroed payload */

#endif

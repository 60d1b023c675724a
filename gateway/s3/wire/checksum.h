#ifndef GATEWAY_S3_WIRE_CHECKSUM_H
#define GATEWAY_S3_WIRE_CHECKSUM_H

/*
 * checksum - computes and parses the checksums that S3 clients send with content, such as CRC32.
 *
 * A value is big-endian, and travels in base64.  Source: "Checking object integrity", Amazon S3
 * User Guide.
 */

#include "base/view.h"
#include "gateway/s3/wire/document.h"

#include <openssl/types.h>
#include <stdint.h>

#define CHECKSUM_HEADER "x-amz-checksum-"

enum { CHECKSUM_BYTES_MAX = 32, CHECKSUM_TEXT_BYTES = 72 };

struct checksum_kind {
    const char *name;    /* "CRC32" */
    const char *header;  /* "x-amz-checksum-crc32": also the name of the attribute */
    const char *element; /* "ChecksumCRC32" */
    size_t bytes;
    uint64_t polynomial; /* of a CRC, reflected; else 0 */
    uint64_t (*update)(uint64_t crc, struct view);
    const EVP_MD *(*digest)(void);
};

/* The kinds of x-amz-checksum-...; the last row has no name. */
extern const struct checksum_kind checksum_kinds[];
extern const struct checksum_kind *const checksum_sha256;
extern const struct checksum_kind checksum_md5;

/* Find a kind by name or by header, in any case; or NULL. */
const struct checksum_kind *checksum_find(const char *name);
/* Return true if it finds one.  Otherwise the refusal names the algorithm. */
bool checksum_is_known(const char *name, struct refusal *);

struct checksum { /* zeroed: unused, and checksum_add() does nothing */
    const struct checksum_kind *kind;
    EVP_MD_CTX *context;
    uint64_t crc;
    uint8_t value[CHECKSUM_BYTES_MAX]; /* after checksum_end() */
};

void checksum_begin(struct checksum *, const struct checksum_kind *); /* also to begin again */
void checksum_add(struct checksum *, struct view);
/* Continue a CRC as if `length` bytes with this value were added. */
void checksum_add_value(struct checksum *, const uint8_t *value, uint64_t length);
void checksum_end(struct checksum *);
void checksum_fini(struct checksum *);

void checksum_hex(const struct checksum *, char text[CHECKSUM_TEXT_BYTES]);
void checksum_base64(const struct checksum *, char text[CHECKSUM_TEXT_BYTES]);
/* Decode a value.  False: the text is not a value of this kind. */
bool checksum_parse(const struct checksum_kind *, struct view base64,
    uint8_t value[CHECKSUM_BYTES_MAX]);

#endif

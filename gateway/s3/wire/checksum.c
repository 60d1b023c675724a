#include "gateway/s3/wire/checksum.h"

#include "base/cleanup.h"
#include "base/crc32c.h"
#include "base/hex.h"
#include "base/memory.h"
#include "base/names/base64.h"

#include <ctype.h>
#include <endian.h>
#include <openssl/evp.h>
#include <pthread.h>
#include <strings.h>
#include <zlib.h>

#define NVME_POLYNOMIAL UINT64_C(0x9a6c9329ac4bc9b5)

/* No library of Debian 12 has CRC-64/NVME.  The method is "slicing by 8". */
static uint64_t nvme_table[8][256];

static void
make_nvme_table(void)
{
    for (unsigned byte = 0; byte < 256; byte++) {
        uint64_t crc = byte;

        for (int slice = 0; slice < 8; slice++) {
            for (int bit = 0; bit < 8; bit++)
                crc = crc >> 1 ^ (crc & 1 ? NVME_POLYNOMIAL : 0);
            nvme_table[slice][byte] = crc;
        }
    }
}

static uint64_t
update_nvme(uint64_t crc, struct view bytes)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;

    pthread_once(&once, make_nvme_table);
    crc = ~crc;
    for (uint64_t word; bytes.length >= sizeof word; bytes = view_after(bytes, sizeof word)) {
        memcpy(&word, bytes.at, sizeof word);
        word = le64toh(word) ^ crc;
        crc = 0;
#pragma GCC unroll 8
        for (int i = 0; i < 8; i++)
            crc ^= nvme_table[7 - i][word >> 8 * i & 0xff];
    }
    for (size_t i = 0; i < bytes.length; i++)
        crc = crc >> 8 ^ nvme_table[0][(crc ^ (uint8_t) bytes.at[i]) & 0xff];
    return ~crc;
}

static uint64_t
update_crc32(uint64_t crc, struct view bytes)
{
    return crc32_z((uLong) crc, (const Bytef *) bytes.at, bytes.length);
}

static uint64_t
update_crc32c(uint64_t crc, struct view bytes)
{
    return crc32c((uint32_t) crc, bytes.at, bytes.length);
}

const struct checksum_kind checksum_kinds[] = {
    { "SHA256", "x-amz-checksum-sha256", "ChecksumSHA256", 32, 0, NULL, EVP_sha256 },
    { "SHA1", "x-amz-checksum-sha1", "ChecksumSHA1", 20, 0, NULL, EVP_sha1 },
    { "CRC32", "x-amz-checksum-crc32", "ChecksumCRC32", 4, 0xedb88320, update_crc32, NULL },
    { "CRC32C", "x-amz-checksum-crc32c", "ChecksumCRC32C", 4, 0x82f63b78, update_crc32c, NULL },
    { "CRC64NVME", "x-amz-checksum-crc64nvme", "ChecksumCRC64NVME", 8, NVME_POLYNOMIAL, update_nvme,
        NULL },
    { NULL, NULL, NULL, 0, 0, NULL, NULL },
};
const struct checksum_kind *const checksum_sha256 = &checksum_kinds[0];
const struct checksum_kind checksum_md5 = { "MD5", "content-md5", NULL, 16, 0, NULL, EVP_md5 };

const struct checksum_kind *
checksum_find(const char *name)
{
    for (const struct checksum_kind *kind = checksum_kinds; kind->name; kind++)
        if (strcasecmp(name, kind->name) == 0 || strcasecmp(name, kind->header) == 0)
            return kind;
    return NULL;
}

bool
checksum_is_known(const char *name, struct refusal *refusal)
{
    const bool is_header = strncasecmp(name, CHECKSUM_HEADER, strlen(CHECKSUM_HEADER)) == 0;

    if (checksum_find(name))
        return true;
    AUTO_FREE char *algorithm = view_dup(view_of(name + (is_header ? strlen(CHECKSUM_HEADER) : 0)));

    for (char *at = algorithm; *at; at++)
        *at = (char) toupper((unsigned char) *at);
    return refuse(refusal, S3_INVALID_REQUEST,
        "knarr does not know the checksum algorithm '%.60s', and has changed nothing. Use CRC32, "
        "CRC32C, CRC64NVME, SHA1 or SHA256.",
        algorithm);
}

void
checksum_begin(struct checksum *self, const struct checksum_kind *kind)
{
    self->kind = kind;
    self->crc = 0;
    if (!kind->digest)
        return;
    if (!self->context)
        self->context = EVP_MD_CTX_new();
    if (!self->context || EVP_DigestInit_ex(self->context, kind->digest(), NULL) != 1)
        memory_exhausted();
}

void
checksum_add(struct checksum *self, struct view bytes)
{
    if (!self->kind || bytes.length == 0)
        return;
    if (self->kind->digest)
        EVP_DigestUpdate(self->context, bytes.at, bytes.length);
    else
        self->crc = self->kind->update(self->crc, bytes);
}

/*
 * Return the product of two polynomials modulo the CRC's polynomial.  The highest bit stands for
 * x^0.
 */
static uint64_t
multiply(const struct checksum_kind *kind, uint64_t a, uint64_t b)
{
    uint64_t product = 0;

    for (uint64_t bit = UINT64_C(1) << (8 * kind->bytes - 1); bit; bit >>= 1) {
        product ^= a & bit ? b : 0;
        b = b >> 1 ^ (b & 1 ? kind->polynomial : 0);
    }
    return product;
}

/* Combine two CRCs: crc(A B) = crc(A) * x^(8 * length of B) + crc(B) */
void
checksum_add_value(struct checksum *self, const uint8_t *value, uint64_t length)
{
    const struct checksum_kind *kind = self->kind;
    uint64_t power = UINT64_C(1) << (8 * kind->bytes - 1 - 8); /* x^8 */

    for (; length > 0; length >>= 1, power = multiply(kind, power, power))
        if (length & 1)
            self->crc = multiply(kind, power, self->crc);
    for (size_t i = 0; i < kind->bytes; i++)
        self->crc ^= (uint64_t) value[i] << 8 * (kind->bytes - 1 - i);
}

void
checksum_end(struct checksum *self)
{
    if (self->kind->digest) {
        EVP_DigestFinal_ex(self->context, self->value, NULL);
        return;
    }
    for (size_t i = 0; i < self->kind->bytes; i++)
        self->value[i] = (uint8_t) (self->crc >> 8 * (self->kind->bytes - 1 - i));
}

void
checksum_fini(struct checksum *self)
{
    EVP_MD_CTX_free(self->context);
    self->context = NULL;
}

void
checksum_hex(const struct checksum *self, char text[CHECKSUM_TEXT_BYTES])
{
    hex_write(text, self->value, self->kind->bytes);
}

void
checksum_base64(const struct checksum *self, char text[CHECKSUM_TEXT_BYTES])
{
    base64_encode(text, self->value, self->kind->bytes);
}

bool
checksum_parse(const struct checksum_kind *kind, struct view base64,
    uint8_t value[CHECKSUM_BYTES_MAX])
{
    uint8_t decoded[CHECKSUM_TEXT_BYTES] = { 0 };
    char again[CHECKSUM_TEXT_BYTES];

    if (base64.length != (kind->bytes + 2) / 3 * 4 || base64_decode(decoded, base64) < 0)
        return false;
    memcpy(value, decoded, kind->bytes);
    base64_encode(again, decoded, kind->bytes);
    return view_is(base64, again);
}

#ifndef BASE_CRYPTO_SEAL_INTERNAL_H
#define BASE_CRYPTO_SEAL_INTERNAL_H

/*
 * seal_internal - shared functions of
 *
 *     seal.c        headers, sizes, keys
 *     seal_make.c   encryption
 *     seal_open.c   decryption
 */

#include "base/crypto/seal.h"

#include <openssl/evp.h>

enum {
    NONCE_BYTES = 12,
    WRAPPED_BYTES = KEY_BYTES + SEAL_TAG,
    SEALED_SEGMENT = SEGMENT_BYTES + SEAL_TAG,
};

/* Create a random file key, and write the header with the wrapped key. */
void seal_begin(struct keys *, const char *path, enum seal_layout, struct seal_key *,
    struct bytes *out);
/* Write only the header. `random` is the nonce for the wrapped key. */
void seal_header(struct keys *, const char *path, const struct seal_key *,
    const uint8_t random[NONCE_BYTES], struct bytes *out);

/* AES-256-GCM for a whole file or for segment `number`. Segments also authenticate `key->bound`. */
EVP_CIPHER_CTX *seal_cipher(const struct seal_key *, uint64_t number, bool is_last, bool seals);

#endif

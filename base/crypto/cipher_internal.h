#ifndef BASE_CRYPTO_CIPHER_INTERNAL_H
#define BASE_CRYPTO_CIPHER_INTERNAL_H

/*
 * cipher_internal - what the three files behind cipher.h share:
 *
 *     cipher.c          headers, sizes, keys
 *     cipher_encrypt.c  encryption
 *     cipher_decrypt.c  decryption
 */

#include "base/crypto/cipher.h"

#include <openssl/evp.h>

enum {
    NONCE_BYTES = 12,
    WRAPPED_BYTES = KEY_BYTES + CIPHER_TAG,
    ENCRYPTED_SEGMENT = SEGMENT_BYTES + CIPHER_TAG,
};

/* Create a random file key, and write the header with the wrapped key. */
void cipher_begin(struct keys *, const char *path, enum cipher_layout, struct file_key *,
    struct bytes *out);
/* The same with a key that follows from the content. */
void cipher_begin_derived(struct keys *, const char *path, enum cipher_layout,
    const uint8_t plain_hash[CONTENT_HASH_BYTES], struct file_key *, struct bytes *out);
/* Write only the header. `random` is the nonce for the wrapped key. */
void cipher_header(struct keys *, const char *path, const struct file_key *,
    const uint8_t random[NONCE_BYTES], struct bytes *out);

/* Start AES-256-GCM for a whole file, or for a segment with its associated data. */
EVP_CIPHER_CTX *cipher_algorithm(const struct file_key *, uint64_t number, bool is_last,
    bool encrypts);

#endif

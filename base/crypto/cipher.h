#ifndef BASE_CRYPTO_CIPHER_H
#define BASE_CRYPTO_CIPHER_H

/*
 * cipher - encrypts and decrypts the content of files with AES-256-GCM. There are two layouts,
 * which docs/reference/envelope.md specifies.
 *
 *     LAYOUT_WHOLE      the layout of OpenViking: a single authentication tag
 *     LAYOUT_SEGMENTS   a tag for each 64 KiB, so that parts can be read separately
 *
 *     encryptor_new ──▶ encryptor_add* ──▶ encryptor_end   encrypt a stream
 *     decryptor_new ──▶ decryptor_add* ──▶ decryptor_end   decrypt a stream
 *     file_key_unwrap ──▶ cipher_decrypt_part*             decrypt some segments
 *
 * Every file has a random key and random nonces, except after encryptor_new_repeatable(). The key
 * of the file's account wraps the file key (base/crypto/keys.h).
 *
 * The fifth byte names the layout. A read refuses an unknown one, but damage can change that byte,
 * too, so a new layout must also raise the format in the place's marker.
 */

#include "base/bytes.h"
#include "base/content_hash.h"
#include "base/crypto/keys.h"

enum cipher_layout { LAYOUT_WHOLE = 1, LAYOUT_SEGMENTS = 2 };

enum {
    CIPHER_HEADER = 84,
    CIPHER_TAG = 16,
    CIPHER_OVERHEAD = CIPHER_HEADER + CIPHER_TAG, /* of LAYOUT_WHOLE */
    SEGMENT_BYTES = 64 << 10,                     /* plain bytes in a new segment */
};

/* the limit of AES-GCM for plain bytes with one tag */
#define LAYOUT_WHOLE_MAX ((UINT64_C(1) << 36) - 32)

/* The key and the layout of a file. Erase the struct with file_key_erase(). */
struct file_key {
    enum cipher_layout layout;
    uint64_t segment; /* plain bytes in each segment except the last; 0 for LAYOUT_WHOLE */
    uint8_t key[KEY_BYTES];
    uint8_t nonce[12];
    uint8_t associated[8]; /* header bytes that each segment authenticates */
    unsigned root;         /* the number of the root key */
};

/* True for the start of an encrypted file. Four bytes are enough. */
bool cipher_is_encrypted(struct view bytes);
/* True if the header of an encrypted file has LAYOUT_SEGMENTS. */
bool cipher_has_segments(const char header[CIPHER_HEADER]);

/* Return the size of an encrypted file with `plain_bytes` of content. */
uint64_t cipher_encrypted_size(enum cipher_layout, uint64_t plain_bytes);
/*
 * Get the content size of an encrypted file with `bytes` bytes. `header` has at least the first 8
 * bytes. REFUSED: not encrypted, damaged, or an unknown layout.
 */
enum outcome cipher_plain_size(struct view header, uint64_t bytes, uint64_t *plain_bytes,
    struct report *);

/*
 * Unwrap the file key in the first CIPHER_HEADER bytes. REFUSED: wrong key or account, or damaged.
 */
enum outcome file_key_unwrap(struct keys *, const char *path, const void *header, struct file_key *,
    struct report *);
void file_key_erase(struct file_key *);
/* Write a new header that wraps the file key with the current root key. */
void file_key_rewrap(struct keys *, const char *path, const struct file_key *,
    struct bytes *header);

/*
 * Decrypt a segment, or the whole content of a LAYOUT_WHOLE file. The tag is at the end. `into`
 * gets the plain bytes, and may be equal to `bytes`. After a failure, they are erased.
 */
enum outcome cipher_decrypt_part(const struct file_key *, uint64_t number, bool is_last,
    void *bytes, size_t length, void *into, struct report *);

/*
 * Decrypt a part of a LAYOUT_WHOLE file in place, from `offset` of the content. There is no
 * authentication: the caller must have decrypted the whole file successfully before.
 */
void cipher_decrypt_some(const struct file_key *, uint64_t offset, void *bytes, size_t length);

struct encryptor;
struct encryptor *encryptor_new(struct keys *, const char *path, enum cipher_layout,
    struct bytes *out);
/*
 * Like encryptor_new(), but equal content gives equal bytes. The caller must add only the content
 * with this SHA-256, and must know that before each call: other bytes would reuse a nonce.
 */
struct encryptor *encryptor_new_repeatable(struct keys *, const char *path, enum cipher_layout,
    const uint8_t plain_hash[CONTENT_HASH_BYTES], struct bytes *out);
void encryptor_add(struct encryptor *, struct view plain, struct bytes *out);
void encryptor_end(struct encryptor **, struct bytes *out);
void encryptor_drop(struct encryptor **);

/* Encrypt in a single call, as LAYOUT_WHOLE. */
void cipher_encrypt(struct keys *, const char *path, struct view plain, struct bytes *out);
/* Decrypt any layout in a single call. After a failure, `out` is unchanged. */
enum outcome cipher_decrypt(struct keys *, const char *path, struct view encrypted,
    struct bytes *out, struct report *);

/*
 * Content of a LAYOUT_WHOLE file is untrusted until decryptor_end() returns DONE. Segments are
 * authenticated before their content is added to `out`.
 */
struct decryptor;
struct decryptor *decryptor_new(struct keys *, const char *path);
enum outcome decryptor_add(struct decryptor *, struct view encrypted, struct bytes *out,
    struct report *);
enum outcome decryptor_end(struct decryptor *, struct bytes *out, struct report *);
void decryptor_free(struct decryptor **);

#endif

#ifndef BASE_CRYPTO_SEAL_H
#define BASE_CRYPTO_SEAL_H

/*
 * seal - encrypted files in two layouts. docs/ENVELOPE.md specifies the format.
 *
 *     SEAL_WHOLE      the layout of OpenViking: a single authentication tag
 *     SEAL_SEGMENTS   a tag for each 64 KiB, so that parts can be read separately
 *
 *     sealing_new ──▶ sealing_add* ──▶ sealing_end      encrypt a stream
 *     opening_new ──▶ opening_add* ──▶ opening_end      decrypt a stream
 *     seal_open_key ──▶ seal_open_part*                 decrypt some segments
 *
 * Every file has a random key and random nonces. The key of the file's account wraps the file key
 * (base/crypto/keys.h).
 */

#include "base/bytes.h"
#include "base/crypto/keys.h"

enum seal_layout { SEAL_WHOLE = 1, SEAL_SEGMENTS = 2 };

enum {
    SEAL_HEADER = 84,
    SEAL_TAG = 16,
    SEAL_OVERHEAD = SEAL_HEADER + SEAL_TAG, /* of SEAL_WHOLE */
    SEGMENT_BYTES = 64 << 10,               /* plain bytes in a new segment */
};

/* the limit of AES-GCM for plain bytes with one tag */
#define SEAL_WHOLE_MAX ((UINT64_C(1) << 36) - 32)

/* The key and the layout of a file. Erase the struct with seal_forget(). */
struct seal_key {
    enum seal_layout layout;
    uint64_t segment; /* plain bytes in each segment except the last; 0 for SEAL_WHOLE */
    uint8_t key[KEY_BYTES];
    uint8_t nonce[12];
    uint8_t bound[8]; /* header bytes that each segment authenticates */
    unsigned root;    /* the number of the root key */
};

/* True for the start of an encrypted file. Four bytes are enough. */
bool seal_is(struct view bytes);

/* The size of an encrypted file with `plain_bytes` of content. */
uint64_t seal_size(enum seal_layout, uint64_t plain_bytes);
/*
 * The content size of an encrypted file with `bytes` bytes. `header` has at least the first 8
 * bytes. REFUSED: not encrypted, damaged, or an unknown layout.
 */
enum outcome seal_plain_size(struct view header, uint64_t bytes, uint64_t *plain_bytes,
    struct report *);

/* Unwrap the file key in the first SEAL_HEADER bytes. REFUSED: wrong key or account, or damaged. */
enum outcome seal_open_key(struct keys *, const char *path, const void *header, struct seal_key *,
    struct report *);
void seal_forget(struct seal_key *);
/* Write a new header that wraps the file key with the current root key. */
void seal_rewrap(struct keys *, const char *path, const struct seal_key *, struct bytes *header);

/*
 * Decrypt a segment, or the whole content of a SEAL_WHOLE file, in place. The tag is at the end.
 * After a failure, the bytes are erased.
 */
enum outcome seal_open_part(const struct seal_key *, uint64_t number, bool is_last, void *bytes,
    size_t length, struct report *);

/*
 * Decrypt a part of a SEAL_WHOLE file in place, from `offset` of the content. There is no
 * authentication: the caller must have decrypted the whole file successfully before.
 */
void seal_open_some(const struct seal_key *, uint64_t offset, void *bytes, size_t length);

struct sealing;
struct sealing *sealing_new(struct keys *, const char *path, enum seal_layout, struct bytes *out);
void sealing_add(struct sealing *, struct view plain, struct bytes *out);
void sealing_end(struct sealing **, struct bytes *out);
void sealing_drop(struct sealing **);

/* Encrypt in a single call, as SEAL_WHOLE. */
void seal_whole(struct keys *, const char *path, struct view plain, struct bytes *out);
/* Decrypt any layout in a single call. After a failure, `out` is unchanged. */
enum outcome seal_open(struct keys *, const char *path, struct view sealed, struct bytes *out,
    struct report *);

/*
 * Content of a SEAL_WHOLE file is untrusted until opening_end() returns DONE. Segments are
 * authenticated before their content is added to `out`.
 */
struct opening;
struct opening *opening_new(struct keys *, const char *path);
enum outcome opening_add(struct opening *, struct view sealed, struct bytes *out, struct report *);
enum outcome opening_end(struct opening *, struct bytes *out, struct report *);
void opening_free(struct opening **);

#endif

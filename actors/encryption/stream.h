#ifndef ACTORS_ENCRYPTION_STREAM_H
#define ACTORS_ENCRYPTION_STREAM_H

/*
 * stream - converts the content of one file piece by piece, and hashes the plain bytes on the way.
 *
 *     input       output      the work
 *     ---------   ---------   ------------------------------------------------
 *     plain       plain       hash
 *     plain       encrypted   hash, encrypt, hash the output
 *     encrypted   plain       decrypt, hash
 *     encrypted   encrypted   decrypt, hash, hash the output; the bytes stay
 *
 * A large piece runs in the encryption pool (base/crypto/cipher_pool.h), even if it is only hashed,
 * and the job waits. No thread has the stream or the piece after a call, also in a cancelled job.
 * The stream holds its keys, so a reload may free the configuration at any time.
 *
 * The output is untrusted until the last piece is DONE, or until the caller has compared the hash.
 */

#include "actors/encryption/form.h"

struct stream;

struct stream_args {
    struct pool *pool; /* of the job's actor */
    struct fiber *fiber;
    const char *path; /* the client's path of the file */
    uint64_t size; /* of the plain content. Plain output ends there, even if the file is longer */
    bool is_encrypted; /* the input */
    struct form form;  /* of the output */
};

struct stream *stream_new(const struct stream_args *);
void stream_free(struct stream **);

/*
 * Replace the next piece of the input by the next piece of the output, which may be empty. After a
 * failure, the piece is empty. REFUSED: no key decrypts the input. RETRY: the job is cancelled.
 * No call may follow a failure or the last piece.
 */
enum outcome stream_convert(struct stream *, struct bytes *piece, bool is_last, struct report *);

/*
 * Make the encryption of plain input repeatable, so that a transfer can resume:
 *
 *     stream_preview for each piece ──▶ stream_rewind ──▶ stream_convert for the same pieces
 *
 * The key follows from the hash of the preview. A piece that differs from its preview is REFUSED
 * before the cipher sees the piece. So no nonce ever meets two contents, even if the file changes.
 * The preview erases the piece, and keeps 32 bytes for each piece.
 */
void stream_preview(struct stream *, struct bytes *piece);
void stream_rewind(struct stream *, const char *path);

/* Get the SHA-256 of the plain content so far. */
void stream_plain_hash(const struct stream *, uint8_t hash[CONTENT_HASH_BYTES]);
/* Get the SHA-256 of the output so far. */
void stream_output_hash(const struct stream *, uint8_t hash[CONTENT_HASH_BYTES]);
/* Return the size of the whole output, given the size of the whole input. */
uint64_t stream_output_size(const struct stream *, uint64_t input_bytes);

#endif

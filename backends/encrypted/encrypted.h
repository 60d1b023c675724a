#ifndef BACKENDS_ENCRYPTED_ENCRYPTED_H
#define BACKENDS_ENCRYPTED_ENCRYPTED_H

/*
 * encrypted - a backend (backends/backend.h) that wraps another one. The wrapped place stores
 * encrypted files (base/crypto/cipher.h), and the caller sees them as plain. The options that are
 * named below are in encrypted_args.h.
 *
 *     lookup, list    the size is the size of the plain content
 *     read            plain bytes, or the stored bytes if the caller accepts them
 *     PUT             encrypts plain bytes; stores encrypted bytes unchanged
 *
 * A file is thus encrypted once, by the first component that has the file, and all places get the
 * same bytes. A place without encryption (`is_plain`) is wrapped, too. There, encrypted bytes are
 * decrypted on arrival, and a file that fails authentication does not appear.
 *
 * Large pieces run in the encryption pool (base/crypto/cipher_pool.h), so other jobs may run during
 * a write or a read, also on a disk. But a handle that also changes a disk decrypts in its own
 * thread, unless the read `may_yield`: its owner decides about a file from what a read has found.
 *
 * With `allows_other`, a place may contain both encrypted and plain files. The first bytes usually
 * show the form, but a client may have stored an encrypted file as plain content. The keys cannot
 * decide that: they may open such a file, and they fail on one of ours with a damaged header. The
 * size can, because encryption always adds bytes. So a file is plain if it has the size of its
 * content, which we learn from a reading's `plain_size`, or from `is_recorded`.
 *
 * The attributes of a file are encrypted like a small file, and are always presented as plain. A
 * change may bring attributes in either form.
 *
 * The files that identify a place (backends/place/place.h) are never encrypted.
 */

#include "backends/backend.h"

/*
 * Smaller files are always encrypted as a whole, so their plain size needs no read of the header.
 */
enum { SEGMENTS_MIN = 1 << 20 };

/* Return the wrapper for a kind, with the same name and traits. */
const struct backend_kind *encrypted_kind(const struct backend_kind *);

/* Return the place that has the stored bytes: the wrapped place, or else the place itself. */
struct blocking encrypted_unwrap(struct blocking);
/*
 * Read the stored bytes of a damaged file in any place, without checking or decrypting them. Refuse
 * a file whose header no key opens, because that file may be intact, and merely lack its root key.
 */
enum outcome encrypted_read_damaged(struct blocking, struct reading *, struct report *);
/*
 * Like blocking_lookup(), for a wrapped or an unwrapped place. Also sets `is_outdated` if a new
 * file would be stored differently: with or without encryption, in another layout, or with another
 * key.
 */
enum outcome encrypted_examine(struct blocking, struct lookup *, bool *is_outdated,
    struct report *);
/* Give an outdated file the current key. REFUSED if more than the header must change. */
enum outcome encrypted_renew(struct blocking, const char *path, struct report *);
/* Return true if content with these first bytes may be taken for an encrypted file. */
bool encrypted_may_begin_with(struct view first);

/*
 * Encrypt or decrypt attributes in place, unless they already have that form. `owner` is the path
 * of the file. Attributes that cannot be decrypted become empty, with a warning in the log.
 */
void attributes_encrypt(struct keys *, const char *owner, struct attributes *);
void attributes_decrypt(struct keys *, const char *owner, struct attributes *);
bool attributes_are_encrypted(struct view);

/* Return true if a file of that many plain bytes has this size in one of the layouts. Needs no key. */
bool encrypted_size_fits(uint64_t stored_bytes, uint64_t plain_bytes);

#endif

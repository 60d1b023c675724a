#ifndef ACTORS_ENCRYPTION_FILE_HEADER_H
#define ACTORS_ENCRYPTION_FILE_HEADER_H

/*
 * file_header - what the first stored bytes tell about a file.
 *
 * The header of an encrypted file has the wrapped file key, and no content. So a backup, which has
 * no key, can send the header to the server, and the server finds the root key that the file needs.
 */

#include "actors/encryption/root_keys.h"
#include "backends/backend.h"
#include "base/crypto/cipher.h"

struct file_header {
    char bytes[CIPHER_HEADER];
    struct view view; /* of `bytes`; empty unless the file is encrypted */
};

/*
 * Read the header of a file, also of a damaged file. The view never shows plain content. A file that
 * is stored with `plain_size` bytes is plain, however it begins; 0: that size is unknown.
 */
enum outcome file_header_read(struct file_header *, struct blocking, const char *path,
    uint64_t plain_size, struct report *);

/*
 * Return the number of the root key that decrypts the file, or KEY_UNKNOWN. Without a header,
 * return KEY_NONE. `owner` is the client's path of the content.
 */
unsigned file_header_root(struct keys *, const char *owner, struct view header);
/* Like file_header_root(), with the reason for a backup. REFUSED: no key decrypts the file. */
enum outcome file_header_check(struct keys *, const char *owner, struct view header,
    bool *is_retired, struct report *);

#endif

#ifndef BASE_PLACEHOLDER_H
#define BASE_PLACEHOLDER_H

/*
 * placeholder - the small file that the primary keeps instead of a large file of a watched folder
 * without a second copy. It has the file's name, mode and time, so renames, the replay and the scans
 * need not know of it. The content is in the folder and on the backups.
 *
 * Invariants:
 *
 *     H1  A placeholder has no byte of the content, and says what it is in its own bytes. So it stays
 *         one in every copy that somebody makes by hand.
 *     H2  No place returns a placeholder's bytes as content. The primary shows the size of the file that
 *         it stands for, with `is_placeholder`, and fails every read of it as DAMAGED. Any other place,
 *         such as a former primary, has no file at that path.
 *     H3  No content is ever stored that would pass for a placeholder.
 *
 * The layout, with little-endian numbers:
 *
 *     0     a sentence for whoever opens the file, padded with spaces, and a newline
 *     128   the size of the content, 8 bytes
 *     136   the length of the hash, 1 byte
 *     137   the SHA-256 of the content, on an encrypted primary encrypted like attributes; then zeros
 *     307   the CRC-32C of all bytes before it
 *
 * A file is a placeholder if and only if it has this length and this sentence. With a wrong checksum,
 * it is one whose size and hash are lost. The odd length lets a listing open hardly any other file.
 * Another layout would be taken for damage, so it must raise the format in the place's marker.
 *
 * A file of the right size that is one large hole would need no such care in listings. But `cp` and
 * `rsync` turn it into zeros, and exFAT has no holes.
 */

#include "base/outcome.h"
#include "base/view.h"

#include <stdint.h>

enum {
    PLACEHOLDER_BYTES = 311,
    PLACEHOLDER_SPACE_BYTES = 8 << 10, /* about what one takes on the disk, with its row */
    PLACEHOLDER_HASH_BYTES = 170,
    PLACEHOLDER_ABOVE_BYTES = 64 << 10, /* a file up to this size is always stored itself */
};

struct placeholder {
    uint64_t size; /* 0: lost */
    size_t hash_length;
    char hash[PLACEHOLDER_HASH_BYTES];
};

static inline struct view
placeholder_hash(const struct placeholder *self)
{
    return (struct view){ self->hash, self->hash_length };
}

/* A hash that is too long counts as none. */
struct placeholder placeholder_of(uint64_t size, struct view hash);

void placeholder_pack(const struct placeholder *, char file[PLACEHOLDER_BYTES]);
/* Return true if the whole content of a file is a placeholder. The result may be NULL. */
bool placeholder_unpack(struct placeholder *, struct view file);
/* Return REFUSED if a file with this content would pass for a placeholder; else DONE. */
enum outcome placeholder_refuse_as_content(struct view content, struct report *);

#endif

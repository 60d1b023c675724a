#ifndef BASE_SUMS_PACKED_H
#define BASE_SUMS_PACKED_H

/*
 * packed - a short encoding that fits both the attributes (base/attributes.h) and the checksum of a
 * small file on a disk into one extended attribute.
 *
 * An inode of ext4 has space for a single value of 64 bytes. More data takes a block of its own,
 * which doubles the space and the cold reads of a small file. So a new file of a single block
 * (base/sums/sums.h) has this value in ATTRIBUTES_XATTR if the value fits, and no SUMS_XATTR:
 *
 *     0    format: 1. No text and no encrypted text begins so
 *     1    size of the file, 3 bytes, little-endian like the next numbers; 0: no checksum
 *     4    modification time in ns, 8 bytes
 *     12   the sum, 4 bytes
 *     16   the text of the attributes, in the codes of docs/reference/layout.md
 *
 * A later change writes the two usual values. SUMS_XATTR overrules the packed checksum, even if
 * SUMS_XATTR is empty.
 *
 * A value of another format is not expanded, so a new format or code must raise the format in the
 * place's marker, too.
 */

#include "base/view.h"

#include <stdint.h>
#include <sys/types.h>

enum { PACKED_BYTES = 64 };

struct packed_sum {
    uint64_t size, mtime_ns;
    uint32_t sum;
};

/* Return the length of the value; 0: the text does not fit. */
size_t packed_encode(char value[PACKED_BYTES], const struct packed_sum *, struct view text);

/* Get the packed checksum of a file. False: the file has no such checksum. */
bool packed_read_sum(int fd, struct packed_sum *);

/*
 * Replace a packed value by its text, and return the new length. Invalid codes give an empty text.
 * Any other value stays, and so does a negative length.
 */
ssize_t packed_expand(char *value, ssize_t length, size_t capacity);

#endif

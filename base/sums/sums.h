#ifndef BASE_SUMS_H
#define BASE_SUMS_H

/*
 * sums - checksums by which a read of any part of a file on a disk notices damage. The local
 * backend writes them into an extended attribute of the file.
 *
 * A file consists of blocks of 64 KiB. The hash of a block is the low half of XXH3-64, seeded with
 * the offset of the block. The blocks form at most SUMS_MAX ranges of equal size, and the sum of a
 * range is the sum of its hashes, modulo 2^32. So two ranges merge without a read, and an append
 * reads only the last block. The record, with little-endian numbers:
 *
 *     0    format: 1
 *     1    shift: a range has 2^shift bytes
 *     2    zero, 2 bytes
 *     4    size of the file, 8 bytes
 *     12   modification time in ns, as the file system has stored the time, 8 bytes
 *     20   the sums, 4 bytes each; 0: the range has no sum
 *
 * A false alarm is worse than a miss. A record is valid if and only if the file has the recorded
 * time and is not longer. Any other file was changed by another program, or a crash has interrupted
 * a change; such a file is not checked. A shorter file with the recorded time is damaged.
 *
 * The largest record and the largest attributes (base/attributes.h) fit into a block of ext4
 * together. That limits the number of ranges. A large file therefore also has the hash of each block
 * in a table (base/sums/blocks.h). Without it, a check reads a whole range, so the size of a range
 * is limited, too. A file of more than 25 GiB has no record.
 *
 * A small file may have its record inside of its attributes: base/sums/packed.h.
 *
 * A record of another format counts as absent, so a new one must raise the format in the place's
 * marker, too.
 */

#include "base/bytes.h"
#include "base/sums/packed.h"

#include <stdbool.h>
#include <stdint.h>
#include <sys/stat.h>
#include <sys/types.h>
#include <xxhash.h>

#define SUMS_XATTR "user.knarr.sums"

enum { SUMS_MAX = 200, SUMS_BLOCK_BYTES = 64 << 10 };

struct sums {
    unsigned shift; /* 0: no record */
    uint64_t size;
    uint64_t identity, inode; /* of the file, after sums_load() */
    uint32_t of[SUMS_MAX];
};

/* ---- the record ---- */

/* Get the record of the file, whose state is `found`. False: the file has no valid record. */
bool sums_load(struct sums *, int fd, const struct stat *found);
/*
 * Return true if the record is valid and every range has a sum. Otherwise only a hash checks the
 * file.
 */
bool sums_are_complete(const struct sums *);
/*
 * Write the record. Call after the last change of the file's content and time. A failure leaves the
 * file without a valid record, and is no error. Returns 0, or -1 with errno if the file has lost
 * its mode.
 */
int sums_store(const struct sums *, int fd);
/*
 * Pack the record and the attributes of a new file, instead of sums_store(). Returns the length of
 * the value for ATTRIBUTES_XATTR; 0: the file needs the usual values.
 */
size_t sums_pack(const struct sums *, int fd, struct view attributes, char value[PACKED_BYTES]);
/* Save a packed record, before a change of the attributes. Returns like sums_store(). */
int sums_unpack(int fd);
/* Remove the record. Returns 1, 0 if the file has no record, or -1 with errno. */
int sums_drop(int fd);

/* ---- reading ---- */

struct sums_source {
    int fd;
    ssize_t (*read)(int fd, void *into, size_t bytes, off_t offset); /* like disk_read_all */
    bool is_bounded;  /* fail with EAGAIN instead of reading a large range for a small part */
    uint64_t start;   /* the offset in `fd` of the file's first byte */
    const int *root;  /* of the place, for the table; or NULL */
    bool mends_table; /* store the hashes that the table lacks */
};

/*
 * Like disk_read_all, for bytes below the size of the file. Every call checks every byte. Fails
 * with EBADMSG after a difference; `into` then has undefined bytes.
 */
ssize_t sums_read(const struct sums *, const struct sums_source *, void *into, size_t bytes,
    uint64_t offset);

/* ---- writing ---- */

/* Computes the sums while the bytes of a file pass. A zeroed struct ignores all bytes. */
struct summing {
    struct sums sums;
    bool is_unknown[SUMS_MAX];
    XXH3_state_t *block;  /* has seen the bytes of the incomplete block; or NULL */
    struct bytes *hashes; /* set by the owner, to collect the hashes of the next blocks; or NULL */
};

void summing_init(struct summing *);
/* Continue after the first `head` bytes of a file. Earlier damage stays detectable. */
void summing_init_after(struct summing *, int fd, const struct stat *found, uint64_t head);
void summing_add(struct summing *, const void *bytes, size_t length);
/* Add the first `length` bytes of a file. After a read error, there is no record. */
void summing_add_file(struct summing *, int fd, uint64_t length);
/* Complete `sums`, which stays valid. May be repeated. */
void summing_fini(struct summing *);
/* Write the collected hashes into the table of the file, if it is large, and has got its record. */
void summing_store_table(const struct summing *, int root, int fd);

#endif

#ifndef GATEWAY_OVPACK_ZIP_WRITER_H
#define GATEWAY_OVPACK_ZIP_WRITER_H

/*
 * zip_writer - writes a ZIP archive of any size in one pass (ZIP64), so that an export can be sent
 * while it is made.
 *
 *     zip_add_directory    "a/"
 *     zip_begin_file       "a/b"
 *     zip_add_bytes        ...           the archive grows in writer->out,
 *     zip_end_file                       where the caller takes the bytes
 *     zip_finish           until false
 *
 * The sizes and the checksum of a file follow after its bytes.  The directory of the archive is in
 * a spool, a buffer that overflows into a file (gateway/core/upload.h), so memory does not depend
 * on the number of files.  Format: PKWARE's APPNOTE 6.3.
 */

#include "gateway/core/upload.h"

#include <time.h>
#include <zlib.h>

struct zip_writer {
    struct bytes out;
    const char *spools; /* directory for large spools */
    struct upload directory;
    uint64_t offset; /* position of the end of `out` in the archive */
    uint64_t count;
    size_t taken;         /* of `out`, by zip_take() */
    struct report report; /* of the first failure */
    bool has_failed;

    z_stream deflate;
    char *name; /* of the open file */
    uint32_t crc, mode;
    uint64_t begin, size, packed;
    bool is_large;
    bool has_time;
    time_t mtime_s;
    uint64_t directory_begin;
};

void zip_writer_init(struct zip_writer *, const char *spools);
void zip_writer_fini(struct zip_writer *);

/* These two count for the members that follow.  Without a time, a member dates from 1980. */
void zip_stop_compressing(struct zip_writer *);
void zip_set_time(struct zip_writer *, uint64_t mtime_ns);

void zip_add_directory(struct zip_writer *, const char *name, uint32_t mode);
/*
 * Begin a member.  `size` is an estimate: below 3 GiB, the real size must not reach 4 GiB.  With
 * S_IFLNK in the mode, the bytes are the target of a link.
 */
void zip_begin_file(struct zip_writer *, const char *name, uint32_t mode, uint64_t size);
void zip_add_bytes(struct zip_writer *, const void *bytes, size_t length);
void zip_end_file(struct zip_writer *);
/* Write the next part of the archive's directory.  False: the archive is complete. */
bool zip_finish(struct zip_writer *);
/* Move bytes out of `out`, and return their number. */
size_t zip_take(struct zip_writer *, char *into, size_t capacity);

#endif

#ifndef GATEWAY_SERVER_READER_H
#define GATEWAY_SERVER_READER_H

/*
 * reader - reads a file from the server piece by piece, for downloads and copies.
 *
 * All pieces belong to one version of the file.  If the file is replaced in the meantime, the next
 * piece fails.
 */

#include "client/knarr.h"

struct reader {
    struct knarr *knarr; /* may change between two pieces */
    const char *uri;
    uint64_t offset, length; /* the remaining part; UINT64_MAX: to the end of the file */
    uint64_t size;           /* expected size of the whole file; 0: any size */
    uint64_t version;        /* 0 before the first piece */
    enum knarr_consistency consistency;
    uint64_t min_seq;
    char source[sizeof((struct knarr_result *) 0)->source]; /* of the last piece */
    struct knarr_result result;
};

/*
 * Read the next piece.  Fits `more` of knarr_put(), with a struct reader as the context. -1: see
 * the reader's `result`.
 */
ssize_t reader_more(void *reader, void *into, size_t capacity);

/* The same from `fd`, a result of direct_open() for this request.  -1: ask the server. */
struct request;
ssize_t reader_more_direct(struct reader *, const struct request *, int fd, void *into,
    size_t capacity);

#endif

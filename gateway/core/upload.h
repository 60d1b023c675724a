#ifndef GATEWAY_CORE_UPLOAD_H
#define GATEWAY_CORE_UPLOAD_H

/*
 * upload - holds the body of an HTTP request until its handler runs: in memory up to 1 MiB, and
 * beyond that in a file without a name.
 *
 *     client ──▶ buffer of 1 MiB ──full: by a job──▶ {workspace}/.knarr/gateway/
 *
 * The content of a PUT usually needs no such file: see gateway/server/relay.h.
 *
 * A file without a name disappears with the process, even after a crash.  But its blocks stay on
 * the disk.  So with encryption, each file has a random key, which exists only in memory.
 */

#include "base/bytes.h"
#include "base/outcome.h"

#include <stdint.h>
#include <sys/types.h>

struct upload {
    struct bytes buffer; /* the end of the body, after the part in the file */
    int fd;              /* -1: the whole body is in the buffer */
    uint64_t stored;     /* bytes in the file */
    uint64_t read;       /* position of upload_more() */
    uint64_t expected;   /* the client's Content-Length, or 0 */
    uint8_t key[32];
};

void upload_encrypt_all(void); /* call before the first upload */
void upload_init(struct upload *);
void upload_fini(struct upload *);

static inline uint64_t
upload_size(const struct upload *upload)
{
    return upload->stored + upload->buffer.length;
}

/*
 * Read any part, at any time.  Return the number of bytes, or -1.  The number is lower only at the
 * end.
 */
ssize_t upload_read(const struct upload *, uint64_t offset, void *into, size_t capacity);

/* Read the next part.  Fits `more` of knarr_put(), with a struct upload as the context. */
ssize_t upload_more(void *upload, void *into, size_t capacity);

/*
 * Move a long buffer of a spool to the file.  Call this after each addition.  A spool is an upload
 * that the gateway itself writes.
 */
enum outcome upload_spool(struct upload *, const char *directory, struct report *);

/* ---- for gateway/http/steps.c -------------------------------------------------------------- */

/*
 * Move a full buffer to the file; may block.  Some space stays free, because the server's journal
 * may be on the same disk.
 */
enum outcome upload_store(struct upload *, const char *directory, struct report *);

#endif

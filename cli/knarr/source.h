#ifndef CLI_KNARR_SOURCE_H
#define CLI_KNARR_SOURCE_H

/*
 * source - the user's content on the way to the server: an argument, a file, or standard input.
 *
 * The user's own files may be pipes and are not part of the storage, so plain system calls read
 * them, not base/disk.
 */

#include "base/content_hash.h"
#include "cli/knarr/output/progress.h"
#include "client/knarr.h"

struct source {
    const char *name;
    int fd;
    int error; /* errno of the failed read, or 0 */
    /* KNARR_SIZE_UNKNOWN unless a large regular file: files in /proc and /sys have wrong sizes */
    uint64_t size;
    uint32_t mode;          /* permission bits of a regular file, else 0 */
    uint64_t mtime_ns;      /* of a regular file before the first read, else 0 */
    struct progress *whole; /* the progress of many files, set by the caller; or NULL */
    struct progress progress;
    struct content_hash *hash; /* of the bytes so far, during source_put_grown(); else NULL */
};

/* "-" is standard input.  False: see errno; a directory is EISDIR. */
bool source_open(struct source *, const char *name);
void source_close(struct source *);

/*
 * Reads the content to its end.  The caller frees the result.  NULL: an error, or more than
 * KNARR_BATCH_FILE_BYTES.
 */
void *source_read_small(struct source *, size_t *length);

/* Sends the whole content.  An error of the local file becomes the result's reason. */
enum knarr_outcome source_put(struct source *, struct knarr *, const char *uri,
    const struct knarr_wish *, struct knarr_result *);

/*
 * Like source_put, but sends only the new bytes if the server's file is the start of this file, by
 * its recorded hash.
 */
enum knarr_outcome source_put_grown(struct source *, struct knarr *, const char *uri,
    const struct knarr_wish *, struct knarr_result *);

#endif

#ifndef CLI_KNARR_SOURCE_H
#define CLI_KNARR_SOURCE_H

/*
 * source - the user's content on the way to the server: an argument, a file, or standard input.
 *
 * The user's own files may be pipes and are not part of the storage, so plain system calls read
 * them, not base/disk.
 */

#include "cli/knarr/output/progress.h"
#include "client/knarr.h"

struct source {
    const char *name;
    int fd;
    int error;     /* errno of the failed read, or 0 */
    uint64_t size; /* KNARR_SIZE_UNKNOWN unless a regular file */
    uint32_t mode; /* permission bits of a regular file, else 0 */
    struct progress progress;
};

/* "-" is standard input.  False: see errno; a directory is EISDIR. */
bool source_open(struct source *, const char *name);
void source_close(struct source *);

/* Reads the whole content of a regular file: `size` bytes.  False: an error, or fewer bytes. */
bool source_read(struct source *, void *into);

/* Sends the whole content.  An error of the local file becomes the result's reason. */
enum knarr_outcome source_put(struct source *, struct knarr *, const char *uri,
    const struct knarr_wish *, struct knarr_result *);

#endif

#ifndef CLIENT_MIRROR_LOCAL_TARGET_H
#define CLIENT_MIRROR_LOCAL_TARGET_H

/*
 * local_target - downloads a file from the server into a local file, the target. The commands and
 * the copy of a tree use it.
 *
 * The writer (client/tree/writer.h) stores it as a copy, so the target is always the complete old or
 * the complete new file.  An error of the local file becomes the result's reason.
 *
 * The file gets the modification time of the entry, unless a backup may have answered with an older
 * version.  Long runs of zeros become holes.  The server verifies a whole file.
 */

#include "client/knarr.h"
#include "client/mirror/frontend.h"
#include "client/tree/writer.h"

struct target_file {
    const char *uri;
    uint32_t mode;
    uint64_t mtime_ns;
    struct stored_access access;
    bool is_link; /* it replaces a file or a link, but never a directory */
    bool is_new;  /* it may replace nothing */
    struct tree_file target;

    const struct knarr_read_options *read_options;
    const struct frontend *frontend;
    /* For a file of a batch; otherwise nullptr. After a failure there, try the file alone. */
    struct tasks *tasks;
    const struct knarr_file *read; /* the content, if the batch has read it already */
};

/* Ask the server for a file's access, in the present or the past. If it does not answer, all is unstated. */
struct stored_access target_ask_access(struct knarr *, const struct frontend *, const char *uri);

/* Fetch a file of a tree: the umask does not apply, and a link is never followed. */
enum knarr_outcome target_copy(struct knarr *, const struct target_file *, struct knarr_result *);
/*
 * Fetch a file that the user has named; the umask applies. A link to a device or to a standard stream,
 * such as /dev/stdout, is followed.
 */
enum knarr_outcome target_get(struct knarr *, const struct target_file *, struct knarr_result *);

/* A descriptor that takes the bytes [offset, offset + length) of a file as they arrive. */
struct stream_target {
    int fd;
    const char *name; /* for errors */
    uint64_t offset, length;
    uint64_t *file_size; /* is set as soon as the server tells it; or NULL */
    char last_byte;      /* is set with each write */
};

/* Download that range of a file into the descriptor. */
enum knarr_outcome target_stream(struct knarr *, const char *uri, struct stream_target *,
    const struct knarr_read_options *, const struct frontend *, struct knarr_result *);

/* Return the options, with verification by the server switched on.  The argument may be NULL. */
struct knarr_read_options target_verified_options(const struct knarr_read_options *);

#endif

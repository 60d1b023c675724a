#ifndef CLIENT_MIRROR_LOCAL_TARGET_H
#define CLIENT_MIRROR_LOCAL_TARGET_H

/*
 * local_target - downloads a file from the server into a local file, the target. The commands and
 * the copy of a tree use it.
 *
 * The content goes to a temporary file beside the target.  That is synced and renamed, so the
 * target is always the complete old or the complete new file, and then the directory is synced.  An
 * interrupt removes the temporary file.  No symbolic link on the way from the root of the local tree is followed
 * (struct tree_file, in local.h).
 *
 * The file gets the modification time of the entry, unless a backup may have answered with an older
 * version.  Long runs of zeros become holes.  The server verifies a whole file.
 */

#include "client/knarr.h"
#include "client/mirror/frontend.h"
#include "client/tree/local.h"
#include "client/tree/metadata/access.h"

/*
 * Fetch a file; the umask applies. A link to a device or to a standard stream, such as /dev/stdout,
 * is followed.  An error of the local file becomes the result's reason.
 */
enum knarr_outcome target_get(struct knarr *, const struct knarr_entry *,
    const struct stored_access *, struct tree_file, const struct knarr_read_options *,
    const struct frontend *, struct knarr_result *);

/* Fetch a file of a tree: the umask does not apply, and a link is never followed. */
enum knarr_outcome target_copy(struct knarr *, const struct knarr_entry *,
    const struct stored_access *, struct tree_file, const struct knarr_read_options *,
    const struct frontend *, struct knarr_result *);

struct target_file {
    struct tree_file target;
    bool is_link; /* the content is the link's target, and has a NUL behind it */
    bool is_new;  /* it may replace nothing */
    struct stored_access access;
    bool is_stored; /* the result */
};

/*
 * Store the files and links that a batch has read.  They share one sync for their content, and one
 * for their names.  After any problem, target_copy() can try a file again and name the reason.
 */
void target_store_batch(struct target_file[], const struct knarr_file reads[], size_t count);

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

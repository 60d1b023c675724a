#ifndef CLIENT_MIRROR_SYMLINK_H
#define CLIENT_MIRROR_SYMLINK_H

/*
 * symlink - uploads and downloads the user's symbolic links, which knarr stores as small files.
 *
 * The content is the link's target, and the attribute `symlink` marks the file.  So the server
 * treats the link like any other file, and a place never has a link that a program could follow.
 */

#include "client/knarr.h"
#include "client/mirror/frontend.h"
#include "client/tree/local.h"

#include <limits.h>

#define SYMLINK_MARK "symlink"

/* With a link's own mode, every user could change the stored file. */
enum { SYMLINK_STORED_MODE = 0644 };

/* Return true if the entry stands for a link.  The entry must come with its attributes. */
bool symlink_is_marked(const struct knarr_entry *);

/* Read the target and the status of a local link, like readlink() and lstat(). */
ssize_t symlink_read(struct tree_file, char target[PATH_MAX], struct stat *);

/* Return true if the target of the local link has the hash, which is in hexadecimal. */
bool symlink_has_hash(struct tree_file, const char *hash);

/*
 * Download a link from the named backup, or with NULL like any other file. It replaces a file or a
 * link in one step, but never a directory.
 */
enum knarr_outcome symlink_get(struct knarr *, const char *backup, const struct knarr_entry *,
    struct tree_file, const struct frontend *, struct knarr_result *);

#endif

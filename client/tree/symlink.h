#ifndef CLIENT_TREE_SYMLINK_H
#define CLIENT_TREE_SYMLINK_H

/*
 * symlink - knarr stores the user's symbolic links as small files.
 *
 * The content is the link's target, and the attribute `symlink` marks the file.  So the server
 * treats the link like any other file, and a place never has a link that a program could follow.
 */

#include "client/knarr.h"
#include "client/symlink_mark.h"
#include "client/tree/local.h"

/* With a link's own mode, every user could change the stored file. */
enum { SYMLINK_STORED_MODE = 0644 };

/* Return true if the entry stands for a link.  The entry must come with its attributes. */
bool symlink_is_marked(const struct knarr_entry *);

/* Return true if the target of the local link has the hash, which is in hexadecimal. */
bool symlink_has_hash(struct tree_file, const char *hash);

#endif

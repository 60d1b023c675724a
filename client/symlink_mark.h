#ifndef CLIENT_SYMLINK_MARK_H
#define CLIENT_SYMLINK_MARK_H

/* symlink_mark - the attribute of a file that stands for a symbolic link (client/tree/symlink.h). */

#define SYMLINK_MARK "symlink"

#endif

#ifndef CLI_LINE_WATCHED_PATH_H
#define CLI_LINE_WATCHED_PATH_H

/*
 * watched_path - lets the commands that read files take a local path in a watched folder.
 *
 *     the word              in a watched folder                    elsewhere
 *     ------------------    -----------------------------------    ----------------------------
 *     /home/ann/a  ../a     the copy of that file                  an error; but /resources/a
 *     ./a  .                the copy of that file                  a short path
 *     a                     a short path if knarr has ever had     a short path
 *                           that file; else the copy
 *
 * A short path is one below viking://resources (arguments.h). The local file need not exist any
 * more.
 */

#include "cli/line/call.h"
#include "client/folder.h"

/* Return the URI for a word of the user, on the heap. NULL: the mistake is printed. */
char *watched_path_uri(struct call *, const char *word);

bool watched_path_is_in_folder(struct knarr *, const char *local_path);
/*
 * Return true if we need not rely on the server for where this folder is. That holds if the user
 * has typed a local path in it, or if it is in an ov.conf that belongs to this user or to root.
 */
bool watched_path_is_trusted(const struct folder *);

#endif

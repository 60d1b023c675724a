#ifndef CLI_LINE_WATCHED_PATH_H
#define CLI_LINE_WATCHED_PATH_H

/*
 * watched_path - lets every command that takes a path on the server take a local path in a watched
 * folder.
 *
 *                          in a watched folder, for a command that
 *     the word             reads             changes         creates         elsewhere
 *     -----------------    --------------    ------------    ------------    ------------------
 *     /home/ann/a  ../a    the copy          an error        an error        an error
 *     ./a  .               the copy          an error        a short path    a short path
 *     a                    either of them    a short path    a short path    a short path
 *
 * A short path is one below viking://resources (arguments.h), and /resources/a is a URI. "Either"
 * is the short path if knarr has ever had that file, or if the folder has not. The local file need
 * not exist any more.
 *
 * Only the watcher may change a copy, so the error says to change the folder instead. A write never
 * guesses, and `knarr put a.jpg .` works in every directory. But `knarr rm ./a` must not remove
 * another file than the one that `knarr ls ./a` has shown.
 */

#include "cli/line/call.h"
#include "client/folder.h"

enum path_use { PATH_IS_READ, PATH_IS_CHANGED, PATH_IS_CREATED };

/*
 * Return the URI for a word of the user, on the heap. This may connect. NULL: the mistake is printed.
 */
char *watched_path_uri(struct call *, const char *word, enum path_use);

struct path_name {
    char text[2 * PATH_BYTES_MAX];
};

/*
 * Return the name of a file for a message: its local path if the user has typed one in that folder,
 * and otherwise the URI itself.
 */
struct path_name watched_path_name(const char *uri);

bool watched_path_is_in_folder(struct knarr *, const char *local_path);
/*
 * Return true if we need not rely on the server for where this folder is. That holds if the user
 * has typed a local path in it, or if it is in an ov.conf that belongs to this user or to root.
 */
bool watched_path_is_trusted(const struct folder *);
bool watched_path_was_typed(const struct folder *); /* the first of these two */

#endif

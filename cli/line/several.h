#ifndef CLI_LINE_SEVERAL_H
#define CLI_LINE_SEVERAL_H

/*
 * several - runs a command once for each of several sources, on a single connection.
 *
 *     rm URI...         rm a b        is   rm a, rm b
 *     put FILE... URI   put a b dir   is   put a dir/a, put b dir/b
 *
 * So the function of a command handles only a single source.  After a failed source, the next
 * source follows.  A mistake that concerns all sources is printed once, and ends the command: a
 * wrong option, a wrong target, or a missing server.  The sources share their waits (pending.h).
 */

#include "cli/line/usage.h"

enum exit_code several_run(struct call *, const struct usage *);

/* Return "DIRECTORY/NAME" on the heap, with the last name in the path or URI `source`. */
char *several_join(const char *directory, const char *source);

/*
 * Return true if the server has a directory at the URI.  Needs a connection, and prints no errors.
 */
bool several_is_directory(struct call *, const char *uri);

/* Return true if the URI names a bucket that does not exist, or something in that bucket. */
bool several_lacks_bucket(struct call *, const char *uri);
enum exit_code several_refuse_bucket(const char *uri);
void several_announce_bucket(struct call *, const char *uri); /* if the bucket does not exist */

#endif

#ifndef GATEWAY_SERVER_DIRECT_H
#define GATEWAY_SERVER_DIRECT_H

/*
 * direct - lets the gateway read files straight from the primary's disk, which is faster than
 * asking the server.
 *
 * The primary has every change before the client gets the answer.  So a file of a local primary is
 * equal to the server's answer, unless the file is encrypted, redirected or damaged. In a cluster,
 * only the server knows whether this node still leads. If backups serve reads, the server chooses
 * the source. And only the server decides who may read a private folder.
 *
 * In a region, the worker's place stands for the primary, and each file needs a permit
 * (conf/gateway/board.h).
 *
 * A request "without a session" has no connection to the server, because it runs in an HTTP thread,
 * which must not block. "Cached" means in the kernel's cache.
 */

#include "conf/conf.h"
#include "gateway/request/request.h"
#include "gateway/server/presence.h"

#include <sys/stat.h>

/* Return the directory of the primary, or -1: all files come from the server. */
int direct_root(const struct conf *);

/*
 * Open a regular file. -1: ask the server, which also knows the reason.  Without a session in the
 * request, the function never blocks and finds only cached files.  Fill request->direct.  A file
 * that has lost its end gets the size that was written.
 */
int direct_open(struct request *, const char *uri, struct stat *);

/* Return the attributes of an open file, on the heap.  NULL: ask the server. */
char *direct_attributes(int fd);
/* Return true if the file is known to have no attributes. */
bool direct_lacks_attributes(struct request *, const char *uri);

/*
 * Return true if the URI still names the file of an earlier direct_open(), without a change.  Wait
 * for the disk if the system has forgotten the name since then.
 */
bool direct_is_unchanged(const struct request *, const char *uri, const struct stat *then);

/*
 * Return the kind of an existing file or directory.  IS_UNKNOWN: ask the server.  Without a
 * session, the function finds only cached names.
 */
enum presence direct_lookup(const struct request *, const char *uri);

/* Read and check bytes of the last file of direct_open().  Return the number of bytes, or -1. */
ssize_t direct_read(const struct request *, int fd, void *into, size_t bytes, uint64_t offset);

#endif

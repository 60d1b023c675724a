#ifndef GATEWAY_SERVER_CACHE_H
#define GATEWAY_SERVER_CACHE_H

/*
 * cache - keeps small files that an HTTP thread has read from the primary (direct.h) in memory,
 * with their attributes, so that a repeated download is cheap.
 *
 * Every hit looks at the primary's file, so the cache is never stale: any change gives the name
 * another inode, or gives the inode another ctime.  A hit takes one system call instead of
 * eight.  Each thread has its own cache of at most 5 MiB.
 */

#include "client/peek.h"
#include "gateway/request/request.h"

#include <sys/stat.h>

struct opened_file {
    struct stat stat;
    int fd;                           /* of direct_open(); -1 if the file is in memory */
    const char *attributes, *content; /* in memory, valid until the next call; or NULL */
};

/* Like direct_open(). Only a GET in an HTTP thread uses the cache. False: ask the server. */
bool cache_open(struct request *, const char *uri, struct opened_file *);
/*
 * The same for a handler, whose GET may also take a quick_peek() (gateway/http/quick.h). That fills
 * only the size and the time of `stat`.
 */
bool cache_open_or_peek(struct request *, const char *uri, enum peek_depth, struct opened_file *);

#endif

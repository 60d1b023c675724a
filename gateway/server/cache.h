#ifndef GATEWAY_SERVER_CACHE_H
#define GATEWAY_SERVER_CACHE_H

/*
 * cache - small files that an HTTP thread has read and checked, with their attributes.
 *
 * Every hit looks at the primary's file, so the cache is never stale: any change gives the name
 * another inode, or gives the inode another ctime.  A hit takes one system call instead of
 * eight.  Each thread has its own cache of at most 5 MiB.
 */

#include "gateway/request.h"

#include <sys/stat.h>

struct cached_file {
    struct stat stat;
    char *attributes;
    char *content;
};

/*
 * Only for a request without a session.  The file is valid until the next call.  NULL: use
 * plain_open().
 */
const struct cached_file *cache_read(struct request *, const char *uri);

#endif

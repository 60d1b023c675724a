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

#include "gateway/request/request.h"

#include <sys/stat.h>

struct opened_file {
    struct stat stat;
    int fd;                           /* of direct_open(); -1 if the file is in the cache */
    const char *attributes, *content; /* from the cache, valid until the next call; or NULL */
};

/* Like direct_open(). Only a GET in an HTTP thread uses the cache. False: ask the server. */
bool cache_open(struct request *, const char *uri, struct opened_file *);

#endif

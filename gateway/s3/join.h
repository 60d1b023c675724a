#ifndef GATEWAY_S3_JOIN_H
#define GATEWAY_S3_JOIN_H

/*
 * join - pieces of files on the server as the content of a new file: for copies, and for the end of
 * an upload in parts.  The bytes come straight from a local primary (gateway/server/direct.h).
 * Otherwise a second session reads while the session of the call writes.
 */

#include "gateway/request.h"
#include "gateway/s3/objects.h"

struct piece {
    char *uri;
    uint64_t version, offset, length;
};

struct join {
    const struct piece *pieces;
    size_t count;
    bool hashes;                          /* add the ETag and the checksum to the attributes */
    const struct checksum_kind *sum_kind; /* or NULL */
    const char *etag;                     /* the MD5 that the content must have, or NULL */

    struct call *call;
    struct reader reader;
    struct request own_request; /* for direct.h: another job may use the request of the call */
    int fd;                     /* of the present piece, or -1 */
    size_t next;
    uint64_t left; /* bytes of all pieces */
    size_t given;  /* length of the attributes without the sums */
    struct checksum md5, sum;
};

/* Make `source` deliver the pieces, and keep its attributes.  Call join_end() in any case. */
bool join_begin(struct join *, struct call *, struct object_source *);
void join_end(struct join *);

#endif

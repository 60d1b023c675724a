#ifndef GATEWAY_S3_OBJECTS_COPIER_H
#define GATEWAY_S3_OBJECTS_COPIER_H

/*
 * copier - supplies a range of an existing object as the content of a new file, for CopyObject and
 * UploadPartCopy. It computes the new ETag and checksum on the way.
 *
 * The bytes come straight from a local primary (gateway/server/direct.h).  Otherwise a second
 * connection to the server reads while that of the call writes. If the object's ETag and checksum
 * also fit the new file, the server makes the copy by itself.
 */

#include "gateway/request/request.h"
#include "gateway/s3/objects/objects.h"

struct copier {
    const struct object *object;
    uint64_t offset, length;
    const struct checksum_kind *sum_kind; /* or NULL */
    const char *etag;                     /* the MD5 that the content must have, or NULL */

    struct call *call;
    struct reader reader;
    struct request own_request; /* for direct.h: another job may use the request of the call */
    int fd;                     /* of the object, or -1 */
    size_t given;               /* length of the attributes without the sums */
    struct checksum md5, sum;
};

/* Make `source` deliver the range, and keep its attributes.  Call copier_end() in any case. */
bool copier_begin(struct copier *, struct call *, struct object_source *);
void copier_end(struct copier *);

#endif

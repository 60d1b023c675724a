#ifndef ACTORS_READER_CONTENT_H
#define ACTORS_READER_CONTENT_H

/*
 * content - turns the bytes that were read from the primary or a backup into the body of a message,
 * without copying large ones.
 */

#include "backends/backend.h"
#include "transport/body.h"

enum { CHUNK_BYTES = 1 << 20 }; /* largest body frame of file content */

/*
 * Make a body of the bytes that a read has got. Its `into` must be a heap buffer of CHUNK_BYTES.
 * Small content is copied, so the caller can use the buffer again. Otherwise the body takes the
 * buffer, and `into` becomes NULL.
 */
void content_body(struct reading *, struct body *);

#endif

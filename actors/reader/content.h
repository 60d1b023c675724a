#ifndef ACTORS_READER_CONTENT_H
#define ACTORS_READER_CONTENT_H

/*
 * content - turn bytes read from a place into the body of a message.
 */

#include "backends/backend.h"
#include "transport/body.h"

enum { CHUNK_BYTES = 1 << 20 }; /* largest body frame of file content */

/* Move the reading's buffer of CHUNK_BYTES into a body, or copy small content. */
void content_body(struct reading *, struct body *);

#endif

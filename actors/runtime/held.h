#ifndef ACTORS_RUNTIME_HELD_H
#define ACTORS_RUNTIME_HELD_H

/*
 * held - keep the bytes given to a backend until the backend has consumed them.
 */

#include "transport/body.h"

struct held; /* a list, oldest first; NULL: empty */

/* Take the body. Returns the bytes for the backend, valid until they are consumed. */
struct view held_add(struct held **, struct body *take);
/* Call from consumed() of backend.h. Returns the bytes freed; only whole bodies are freed. */
size_t held_consume(struct held **, size_t bytes);
void held_drop(struct held **);

#endif

#ifndef CLIENT_PEEK_H
#define CLIENT_PEEK_H

/*
 * peek - describes a path, and fetches a small file with the same request, without blocking. It is
 * for an event loop, and has the steps of a small write (client/put.h). Not part of the installed
 * library.
 *
 * A peek is only a shortcut, so it has no errors. If it finds nothing, make the usual calls.
 */

#include "client/put.h"

struct peek;

enum peek_depth { PEEK_ENTRY, PEEK_CONTENT, PEEK_CONTENT_AND_ATTRIBUTES };

struct peeked {
    uint64_t size, mtime_ns;
    uint32_t mode;
    const char *attributes; /* empty unless they were asked for */
    const char *content;    /* `size` bytes; NULL after PEEK_ENTRY */
};

/* Send the request. Never waits. NULL: nothing was sent. `uri` must be valid until peek_end. */
struct peek *peek_begin(struct knarr *, const char *uri, enum peek_depth);
enum put_state peek_poll(struct peek *);
/* Receive the answer, and so free the connection for other calls. */
void peek_end(struct peek *);

/* Return what the ended peek has found. NULL: no file, or the wanted content has not come. */
const struct peeked *peek_file(const struct peek *);
void peek_free(struct peek **);

#endif

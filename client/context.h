#ifndef CLIENT_CONTEXT_H
#define CLIENT_CONTEXT_H

/*
 * context - the ZeroMQ context, shared by all connections of a process.
 *
 * Each context has an I/O thread. With a context for each connection, 32 busy connections would
 * wake 32 threads, although a single thread is enough.
 */

struct context;

/* Take a reference to the context, which is created if necessary. NULL: see errno. */
struct context *context_take(void);
void *context_zmq(const struct context *);
/* Give the reference back. The last one frees the context. */
void context_return(struct context **);

#endif

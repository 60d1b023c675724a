#ifndef CLIENT_CONTEXT_H
#define CLIENT_CONTEXT_H

/*
 * context - the ZeroMQ context, shared by all connections of a process.
 *
 * Each context has an I/O thread. With a context for each connection, 32 busy connections would
 * wake 32 threads, although a single thread is enough.
 */

struct context;

struct context *context_take(void); /* NULL: errno has the reason */
void *context_zmq(const struct context *);
void context_return(struct context **); /* the last call frees the context */

#endif

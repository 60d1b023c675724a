/*
 * connection_limit - replaces the thread that counts connections
 * (actors/runtime/connection_limit.c).  A world has few connections.
 */
#include "actors/runtime/connection_limit.h"

struct connection_limit *
connection_limit_open(void *socket, size_t connections_max)
{
    (void) socket, (void) connections_max;
    return NULL;
}

void
connection_limit_welcome(struct connection_limit *limit, int descriptor)
{
    (void) limit, (void) descriptor;
}

void
connection_limit_allow(struct connection_limit *limit, size_t connections_max)
{
    (void) limit, (void) connections_max;
}

void
connection_limit_close(struct connection_limit **limit)
{
    *limit = NULL;
}

#ifndef GATEWAY_ROUTES_ROUTES_H
#define GATEWAY_ROUTES_ROUTES_H

/*
 * routes - finds the handler for the method and the path of a request, in the table
 * gateway/routes/routes.def.
 */

#include "gateway/request/protocol.h"
#include "gateway/request/route.h"

extern const struct route routes[];
extern const size_t route_count;

/*
 * Return the first row that fits, or NULL.  Then `methods` lists the methods of the path, as in
 * "GET, PUT", or is empty.  `rest` is the text for the `*`, on the heap, or NULL.
 */
const struct route *route_find(const char *method, const char *path, char **rest,
    char methods[128]);

/* protocol.c: OpenViking's API, WebDAV and the page. */
extern const struct protocol api_protocol;

#endif

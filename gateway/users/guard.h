#ifndef GATEWAY_USERS_GUARD_H
#define GATEWAY_USERS_GUARD_H

/*
 * guard - protects a server without keys from foreign web pages.
 *
 * A browser on this machine can reach 127.0.0.1, and every page in the browser can send requests
 * there.  Two headers reveal such requests, and a page cannot change them:
 *
 *     Origin: https://elsewhere.example     the page comes from another server
 *     Host: elsewhere.example:1933          the page's name leads to this machine (DNS rebinding)
 *
 * A server with keys needs no guard, because a foreign page has no key.
 */

#include "gateway/request.h"

/* False: the request is refused, and the error is answered. */
bool guard_allows(struct request *);

/* The value for Access-Control-Allow-Origin: "*", the origin, or NULL. */
const char *guard_origin(const struct request *);

#endif

#ifndef GATEWAY_USERS_ORIGIN_H
#define GATEWAY_USERS_ORIGIN_H

/*
 * origin - protects a server without keys from foreign web pages.
 *
 * A browser on this machine can reach 127.0.0.1, and every page in the browser can send requests
 * there.  Two headers reveal such requests, and a page cannot change them:
 *
 *     Origin: https://elsewhere.example     the page comes from another server
 *     Host: elsewhere.example:1933          the page's name leads to this machine (DNS rebinding)
 *
 * A server with keys needs no such check, because a foreign page has no key.
 */

#include "gateway/request.h"

/* Check Host and Origin.  False: the request is refused, and the error is answered. */
bool origin_is_allowed(struct request *);

/* Return the value for Access-Control-Allow-Origin: "*", the origin, or NULL. */
const char *origin_for_cors(const struct request *);

#endif

#ifndef GATEWAY_USERS_ORIGIN_H
#define GATEWAY_USERS_ORIGIN_H

/*
 * origin - protects a server without keys from foreign web pages, and from the clients of a proxy.
 *
 * A browser on this machine can reach 127.0.0.1, and every page in the browser can send requests
 * there.  Two headers reveal such requests, and a page cannot change them:
 *
 *     Origin: https://elsewhere.example     the page comes from another server
 *     Host: elsewhere.example:1933          the page's name leads to this machine (DNS rebinding)
 *
 * A proxy or a tunnel on this machine connects as a local user, often as root, on behalf of
 * anybody. So we refuse what it has marked as forwarded, unless auth_mode is `trusted`. We cannot
 * see a proxy that marks nothing and sends our own address as the Host.
 *
 * A server with keys needs no such checks, because a stranger has no key.
 */

#include "gateway/request/request.h"

/*
 * Check the marks of a proxy, Host and Origin.  False: the request is refused, and the error is
 * answered.
 */
bool origin_is_allowed(struct request *);

/* Return the name of a header by which a proxy or a tunnel has marked the request, or NULL. */
const char *origin_mark_of_proxy(const struct request *);

/* Return the value for Access-Control-Allow-Origin: "*", the origin, or NULL. */
const char *origin_for_cors(const struct request *);

#endif

#ifndef GATEWAY_HTTP_QUICK_H
#define GATEWAY_HTTP_QUICK_H

/*
 * quick - lets an HTTP thread write or fetch a small file itself, instead of passing the request to a
 * job thread. The handlers of routes with the flag QUICK (gateway/request/route.h) use it.
 *
 * The HTTP thread sends the request, serves other connections, and receives the server's answer.
 * This saves the wake-ups of a job thread.  After a long silence, a job takes over the wait.
 */

#include "client/peek.h"
#include "gateway/request/request.h"

/*
 * Handle and clear the result.  Must not block.  If the function gives no answer, a job calls the
 * route's handler again.
 */
typedef void quick_end(struct request *, const char *uri, struct knarr_result *);

/*
 * Begin a write.  The handler returns without an answer after this call.  If the write cannot begin
 * at once, `end` is not called, and a job calls the handler again.
 */
void quick_write(struct request *, const char *uri, struct view content,
    const struct knarr_write_options *, quick_end *end);

/*
 * Ask the server for a file that the gateway cannot read directly. The first call sends the request
 * and returns NULL, so the handler returns without an answer. The HTTP thread later calls the handler
 * again, and this call then returns the file, which is valid until the handler returns. If that is
 * NULL too, a job takes over. A request may ask for only one URI.
 */
const struct peeked *quick_peek(struct request *, const char *uri, enum peek_depth);

#endif

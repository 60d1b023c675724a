#ifndef GATEWAY_HTTP_QUICK_H
#define GATEWAY_HTTP_QUICK_H

/*
 * quick - lets an HTTP thread write a small file itself, instead of passing the request to a job
 * thread. The handlers of routes with the flag QUICK (gateway/request/route.h) use it.
 *
 * The HTTP thread sends the request, serves other connections, and receives the server's answer.
 * This saves the wake-ups of a job thread.  After a long silence, a job takes over the wait.
 */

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

#endif

#ifndef GATEWAY_REQUEST_PROTOCOL_H
#define GATEWAY_REQUEST_PROTOCOL_H

/*
 * protocol - the steps of a request that differ between OpenViking's API and S3. Each of the two
 * fills in this table, as does a region, and gateway/http/steps.c calls it:
 *
 *     parse ─▶ admit ─▶ take* ─▶ the route's handler ─▶ finish ─▶ end
 *               ▲ └─ lookup
 *
 * A gateway process speaks one protocol.  `lookup`, `take` and the handler run in job threads, and
 * may block. The other steps must not.
 */

#include "gateway/request/request.h"
#include "gateway/wire/target.h"

struct protocol {
    const char *(*parse)(struct target *, const char *raw); /* as target_parse() */
    /*
     * Set the route and the identity from the headers, or answer.  False: call `lookup`, which may
     * block, and then call `admit` again.
     */
    bool (*admit)(struct request *);
    /*
     * Do the blocking part of `admit`.  If `admit` has set the exchange's `has_key_in_body`,
     * `lookup` also gets the start of the body, before any byte is stored.
     */
    void (*lookup)(struct request *);
    /* Take a full buffer of the body, or answer.  The remaining bytes go to the file. */
    void (*take)(struct request *);
    /* Continue a download that has failed with `left` bytes to go, like `more` of a stream; or NULL. */
    ssize_t (*resume)(struct request *, uint64_t left, char *into, size_t capacity);
    /* Answer with an error in the protocol's form.  NULL: OpenViking's JSON. */
    void (*fail)(struct request *, enum cause, const char *message);
    /* Add the headers of every answer. */
    void (*finish)(struct request *);
    /* Free request->state, after the last job. */
    void (*end)(struct request *);
    /* Count a request for the metrics: after `admit`, and when it has ended. May be NULL. */
    void (*count_begin)(struct request *);
    void (*count_end)(struct request *);
};

#endif

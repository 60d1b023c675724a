#ifndef GATEWAY_S3_WIRE_RULES_H
#define GATEWAY_S3_WIRE_RULES_H

/*
 * rules - checks and applies the policy and the CORS rules of an S3 bucket.
 *
 * One function both checks and applies a document, so knarr accepts only the rules that it
 * enforces. Source: "Bucket policies" and "Elements of a CORS configuration", Amazon S3 User Guide.
 */

#include "gateway/s3/wire/document.h"
#include "gateway/s3/wire/head.h"

enum { MAY_READ = 1, MAY_LIST = 2, MAY_LOCATE = 4 };

struct policy {
    struct view bucket;
    const char *key; /* of an object, or the prefix of a listing */
    int rights;      /* the result: the rights of a client without a key; 0 after a refusal */
};

/* Check a policy's JSON, and set `rights` for the bucket and the key. False: see the refusal. */
bool policy_read(struct policy *, const char *text, struct refusal *);

/*
 * Check the CORS rules.  With a request, also fill `headers` ("Name\0value\0...") from the first
 * rule that allows the request.
 */
bool cors_read(const char *text, const struct head *request, struct bytes *headers,
    struct refusal *);

#endif

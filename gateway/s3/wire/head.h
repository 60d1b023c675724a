#ifndef GATEWAY_S3_WIRE_HEAD_H
#define GATEWAY_S3_WIRE_HEAD_H

/*
 * head - the request line and the headers of an S3 request.
 *
 * The head is a copy, because a long operation may outlive the connection of its client.
 */

#include "base/bytes.h"
#include "gateway/wire/target.h"

#include <stdint.h>

struct head {
    char method[8];              /* "" for a longer method */
    const struct target *target; /* belongs to the caller */
    struct view host_bucket;     /* the bucket in the name of the host, or empty */
    struct view public_host;     /* of s3_api.public_url, with the port; or empty */
    struct bytes headers;        /* "name\0value\0...": names in lower case, values trimmed */
    uint64_t name_lengths;       /* bit N % 64 for a name of N bytes: most searches end here */
};

void head_init(struct head *, const char *method, const struct target *);
void head_add(struct head *, const char *name, const char *value);
/*
 * Add the x-amz- parameters of a link as headers, because SDKs move such headers into the query.
 * Skip checksums: some SDKs put the sum of an empty body there.  Call after head_add().
 */
void head_add_linked(struct head *);
void head_fini(struct head *);

/* Move to the next header; begin with name == NULL.  Return false at the end. */
bool head_next(const struct head *, struct parameter *header);
/* Return the first header with this name in lower case, or NULL. */
const char *head_header(const struct head *, const char *name);
/* Return the first parameter of the query with this name, or NULL. */
const char *head_query(const struct head *, const char *name);

/* Read a decimal number without a sign, of at most 18 digits. */
bool text_to_number(const char *text, uint64_t *number);
/* Read a time in the form of HTTP, of ISO 8601 or of signatures, in seconds since the epoch. */
bool text_to_time(const char *text, int64_t *time_s);

#endif

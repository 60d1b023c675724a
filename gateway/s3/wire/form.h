#ifndef GATEWAY_S3_WIRE_FORM_H
#define GATEWAY_S3_WIRE_FORM_H

/*
 * form - parses S3's PostObject, an upload from an HTML form: fields with a signed policy, and then
 * the field "file".
 *
 *     form_read ──▶ the caller verifies the signature ──▶ form_obeys ──▶ form_take* ──▶ form_end
 *
 * The fields replace the headers of the request, which have no signature.  From then on, the upload
 * is a PutObject.  The functions return false with an S3 error in the refusal.
 * Source: "Browser-based uploads using POST", Amazon S3 API Reference.
 */

#include "gateway/s3/wire/document.h"
#include "gateway/s3/wire/head.h"
#include "gateway/wire/multipart.h"

#include <jansson.h>

struct form {             /* begins zeroed */
    struct head replaced; /* the request's own headers */
    struct bytes key;
    json_t *policy;
    int64_t expires_s;
    uint64_t min, max; /* bytes of the file */
    char delimiter[DELIMITER_BYTES];
    struct bytes tail; /* may be the start of the delimiter */
    bool has_ended;
};

/* Move the fields into the head.  `buffer` is the start of the body, and must have all fields. */
bool form_read(struct form *, struct head *, struct bytes *buffer, struct refusal *);
/* Check the policy.  Every condition must hold, and every field needs a condition. */
bool form_obeys(struct form *, const struct head *, const char *bucket, struct refusal *);
/* Take the next bytes of the body, and leave only bytes of the file in the buffer. */
void form_take(struct form *, struct bytes *buffer);
bool form_end(const struct form *, uint64_t size, struct refusal *);
void form_free(struct form **);

#endif

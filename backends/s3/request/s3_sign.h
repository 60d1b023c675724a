#ifndef BACKENDS_S3_REQUEST_S3_SIGN_H
#define BACKENDS_S3_REQUEST_S3_SIGN_H

/*
 * s3_sign - computes the Authorization header (AWS Signature Version 4) and the MD5 of a request
 * that the S3 backend sends.
 *
 * Source: "Authenticating Requests: Using the Authorization Header", Amazon S3 API Reference.
 */

#include "base/bucket/sigv4.h"
#include "base/view.h"

#include <stdint.h>

/* A header. Names are in lower case, and headers are sorted by name. */
struct s3_header {
    const char *name;
    char *value;
};

struct s3_signing {
    const char *method;
    const char *path;                /* as sent: "/bucket/a%20b" */
    const char *query;               /* as sent, sorted: "list-type=2&prefix=a%2F"; or "" */
    const struct s3_header *headers; /* all are signed; must include host */
    size_t header_count;
    const char *region, *access_key, *secret_key;
    uint64_t time_s; /* since the epoch */
};

enum { S3_MD5_BYTES = 33, S3_MD5_BASE64_BYTES = 25 };

void s3_md5(struct view bytes, char text[S3_MD5_BYTES]); /* the usual ETag */
void s3_md5_base64(const char md5[S3_MD5_BYTES],
    char text[S3_MD5_BASE64_BYTES]); /* for "content-md5" */
/* The value of "authorization"; `headers` must include x-amz-content-sha256. Free the result. */
char *s3_authorization(const struct s3_signing *);

#endif

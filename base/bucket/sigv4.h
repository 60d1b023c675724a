#ifndef BASE_BUCKET_SIGV4_H
#define BASE_BUCKET_SIGV4_H

/*
 * sigv4 - the steps of AWS Signature Version 4. The S3 backend signs its requests with them, `knarr
 * share` signs links, and knarr's own S3 API verifies the signatures of its clients.
 *
 * Source: "Authenticating Requests (AWS Signature Version 4)", Amazon S3 API Reference.
 */

#include "base/bytes.h"

#include <stdint.h>

#define SIGV4_ALGORITHM "AWS4-HMAC-SHA256"
#define SIGV4_UNSIGNED "UNSIGNED-PAYLOAD"

enum {
    SIGV4_KEY_BYTES = 32,
    SIGV4_HEX_BYTES = 65,  /* a hash or a signature, with the NUL */
    SIGV4_TIME_BYTES = 17, /* "20130524T000000Z", with the NUL */
    SIGV4_DATE_BYTES = 8,
    SIGV4_LINK_SECONDS_MAX = 7 * 24 * 3600,
};

/* Print a time, given in seconds since 1970. "" if the year has more than four digits. */
void sigv4_time(uint64_t time_s, char text[SIGV4_TIME_BYTES]);

void sigv4_hash(struct view bytes, char hash[SIGV4_HEX_BYTES]); /* SHA-256 */

/* The key for one day, one region and the service "s3". `time` begins with the date. */
void sigv4_key(const char *secret, const char *time, struct view region,
    uint8_t key[SIGV4_KEY_BYTES]);

void sigv4_sign(const uint8_t key[SIGV4_KEY_BYTES], struct view text,
    char signature[SIGV4_HEX_BYTES]);

/* Append the string to sign for a canonical request. */
void sigv4_add_string(struct bytes *, const char *time, struct view region, struct view canonical);

/* A presigned GET in path style, for the region us-east-1. */
struct sigv4_link {
    const char *access_key, *secret;
    struct view host;   /* as in the Host header */
    struct view object; /* "/BUCKET/KEY", not encoded */
    uint64_t time_s, seconds;
};

/* Append the path and the query of the link. */
void sigv4_add_link(struct bytes *, const struct sigv4_link *);

#endif

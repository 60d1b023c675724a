#ifndef GATEWAY_S3_WIRE_SIGNATURE_H
#define GATEWAY_S3_WIRE_SIGNATURE_H

/*
 * signature - verifies AWS Signature Version 4 in a header or in a link.  Links of version 2 are
 * accepted, too, because boto3 and s3cmd make such links by default.
 *
 *     signature_parse ──▶ the caller finds the secret of `access_key` ──▶ signature_verify
 *
 * Any region is accepted.  Source: "Authenticating Requests", Amazon S3 API Reference.
 */

#include "base/bucket/sigv4.h"
#include "gateway/s3/wire/document.h"
#include "gateway/s3/wire/head.h"

#define EMPTY_HASH "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"

enum signature_kind { IN_HEADER, IN_LINK, IN_V2_LINK, IN_FORM, IN_V2_FORM };

struct signature { /* the views point into the head */
    enum signature_kind kind;
    struct view access_key, region, signed_headers, given;
    const char *payload; /* the hash of the body as the client signed it, or a keyword */
    char time[SIGV4_TIME_BYTES];
    int64_t time_s, expires_s; /* since the epoch */
    uint8_t key[SIGV4_KEY_BYTES];
    char last[SIGV4_HEX_BYTES]; /* the newest signature in the chain of request and chunks */
    bool has_changed_header;    /* refused, although the key is right */
};

bool signature_is_absent(const struct head *);

/* Parse the signature of a header or a link.  The functions return false with a refusal. */
bool signature_parse(struct signature *, const struct head *, struct refusal *);
/* Parse the fields of a form with the field "policy", which ends at `expires_s`. */
bool signature_parse_form(struct signature *, const struct head *, int64_t expires_s,
    struct refusal *);
bool signature_verify(struct signature *, const struct head *, const char *secret, int64_t now_s,
    struct refusal *);
/* Verify the next link of the chain: a chunk, or the trailers.  `hash` is their SHA-256. */
bool signature_continues(struct signature *, bool is_trailer, const char hash[SIGV4_HEX_BYTES],
    const char *given, struct refusal *);

#endif

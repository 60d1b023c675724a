#ifndef GATEWAY_S3_S3_H
#define GATEWAY_S3_S3_H

/*
 * s3 - the S3 API.  docs/reference/s3.md describes the behaviour.
 *
 * Each part calls only the parts below it:
 *
 *     s3.c          the start
 *     expiry.c      removes expired objects and uploads, in the background
 *     protocol.c    address, signature and rights: the steps of an exchange
 *     public.c      admits clients without a key
 *     dispatch.c    finds the operation for a request
 *     operations/   what each operation does; operations.def lists them
 *     objects/      the file of a key, its metadata, listings, and the settings of a bucket
 *     call/         one request as an operation sees it, its reply, and the shared state
 *     wire/         signatures, bodies, checksums, forms, policies and XML; no server
 */

#include "gateway/request/protocol.h"
#include "gateway/s3/call/service.h"

extern const struct protocol s3_protocol;

/* Run the operation of an admitted request, and answer. Without a session, it may give no answer. */
void s3_handle(struct request *);

/* Set gateway->s3.  Starts no thread: the caller adds the job `sweeper`. */
void s3_start(struct gateway *);

#endif

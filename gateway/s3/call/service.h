#ifndef GATEWAY_S3_CALL_SERVICE_H
#define GATEWAY_S3_CALL_SERVICE_H

/*
 * service - the S3 API: the state that its requests share. docs/reference/s3.md describes the
 * behaviour.
 *
 *     protocol.c     address, signature, rights, the answer
 *     dispatch/      the table of operations, and the row for a request
 *     wire/          signatures, bodies, checksums and XML; no server
 *     web/           readers without a key, CORS, forms and tags
 *     objects.c      finds, stores and removes the file of a key
 *     listing.c      walks directories in the order of keys
 *     other files    the operations
 */

#include "gateway/core/context.h"

#include <pthread.h>

struct key_lock {
    char *name;
    struct key_lock *next;
};

struct s3_service {
    struct gateway *gateway;
    char **secrets; /* for each key of the configuration; NULL: the key is not usable */
    struct job sweeper;
    atomic_size_t helpers;              /* of DeleteObjects */
    _Atomic uint64_t directory_made_ms; /* see service_run() */
    pthread_mutex_t mutex;
    pthread_cond_t unlocked;
    struct key_lock *locks;
};

/* Make the gateway speak S3. */
void s3_start(struct gateway *);

/*
 * Lock a key.  Allow one change of a key at a time, because the file of a key has two possible
 * names.  The holder of a lock may only take the lock of a shorter key.  Conditions do not depend
 * on these locks: the server compares versions.
 */
void key_lock(struct s3_service *, struct key_lock *, char *take_name);
void key_unlock(struct s3_service *, struct key_lock *);

/*
 * Runs the call's operation.  For an OpenViking on top of knarr, the lookups of a directory keep a
 * distance in time from the PUT of that directory.
 *
 * The S3 client of OpenViking 0.5.2 caches "absent", and drops that entry when its PUT has the answer.
 * If "absent" arrives after that answer, or "present" before, then a second writer can neither make
 * nor find the directory.  The answers use separate connections, so only time can order them.
 */
struct call;
bool service_run(struct call *);

extern const struct protocol s3_protocol;

#endif

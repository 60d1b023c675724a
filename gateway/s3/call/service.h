#ifndef GATEWAY_S3_CALL_SERVICE_H
#define GATEWAY_S3_CALL_SERVICE_H

/*
 * service - the state that all S3 requests share, and the locks of keys.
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

#endif

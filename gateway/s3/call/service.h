#ifndef GATEWAY_S3_CALL_SERVICE_H
#define GATEWAY_S3_CALL_SERVICE_H

/*
 * service - the state that all S3 requests share, and the locks that let only one request at a time
 * change an object. A "key" here is an object's name, except in `secrets`.
 */

#include "gateway/core/context.h"

#include <pthread.h>

struct key_lock {
    char *name;
    struct key_lock *next;
};

struct s3_service {
    struct gateway *gateway;
    char **secrets;     /* for each access key in ov.conf; NULL: that key is not usable */
    struct job sweeper; /* gateway/s3/expiry.h */
    int new_rules;      /* an eventfd that wakes the sweeper */
    _Atomic uint64_t directory_made_ms; /* see service_run() */
    pthread_mutex_t mutex;
    pthread_cond_t unlocked;
    struct key_lock *locks;
};

/*
 * Lock a key.  We allow one change of a key at a time, because its file has two possible names
 * (gateway/s3/objects/objects.h).  The holder of a lock may only take the lock of a shorter key.
 * Conditions do not depend on these locks: the server compares versions.
 */
void key_lock(struct s3_service *, struct key_lock *, char *take_name);
/* Return false instead of waiting.  So you may hold any other locks. */
bool key_try_lock(struct s3_service *, struct key_lock *, char *take_name);
void key_unlock(struct s3_service *, struct key_lock *);

/*
 * Run the call's operation. For an OpenViking on top of knarr, we delay answers so that the lookup
 * of a directory and the PUT of that directory never end at nearly the same time.
 *
 * The S3 client of OpenViking 0.5.2 caches "absent", and drops that entry when its PUT has the
 * answer. If "absent" arrives after that answer, or "present" before, then a second writer can
 * neither make nor find the directory.  The answers use separate connections, so only time can
 * order them.
 */
struct call;
bool service_run(struct call *);

#endif

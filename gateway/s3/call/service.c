#include "gateway/s3/call/service.h"

#include "base/clock.h"
#include "gateway/s3/call/call.h"

#include <unistd.h>
#include <utlist.h>

/* ---- locks of keys ------------------------------------------------------------------------ */

static bool
is_locked(const struct s3_service *self, const char *name)
{
    for (const struct key_lock *lock = self->locks; lock; lock = lock->next)
        if (strcmp(lock->name, name) == 0)
            return true;
    return false;
}

void
key_lock(struct s3_service *self, struct key_lock *lock, char *take_name)
{
    lock->name = take_name;
    pthread_mutex_lock(&self->mutex);
    while (is_locked(self, lock->name))
        pthread_cond_wait(&self->unlocked, &self->mutex);
    LL_PREPEND(self->locks, lock);
    pthread_mutex_unlock(&self->mutex);
}

bool
key_try_lock(struct s3_service *self, struct key_lock *lock, char *take_name)
{
    pthread_mutex_lock(&self->mutex);
    const bool is_free = !is_locked(self, take_name);

    lock->name = is_free ? take_name : nullptr;
    if (is_free)
        LL_PREPEND(self->locks, lock);
    pthread_mutex_unlock(&self->mutex);
    if (!is_free)
        free(take_name);
    return is_free;
}

void
key_unlock(struct s3_service *self, struct key_lock *lock)
{
    pthread_mutex_lock(&self->mutex);
    LL_DELETE(self->locks, lock);
    pthread_cond_broadcast(&self->unlocked);
    pthread_mutex_unlock(&self->mutex);
    free(lock->name);
}

/* ---- directories of OpenViking ------------------------------------------------------------- */

enum { DELAY_MS = 25 };

/* Return the directory that the call makes or looks up; or NULL. */
static const char *
directory_of(const struct call *call)
{
    const bool is_lookup = call->bucket.name && strcmp(call_query(call, "max-keys"), "1") == 0;
    const char *key = is_lookup ? call_query(call, "prefix") : call->key;

    return *key && key[strlen(key) - 1] == '/' ? key : NULL;
}

bool
service_run(struct call *call)
{
    struct s3_service *self = call->service;
    const bool may_wait = call->knarr && self->gateway->conf->openviking_workspace;
    const char *directory = may_wait ? directory_of(call) : NULL;
    const bool is_put = strcmp(call->head.method, "PUT") == 0;
    struct key_lock held;
    bool is_done;

    if (!directory)
        return call->operation->run(call);
    key_lock(self, &held, memory_print("/%s/%s", call->bucket.name, directory));
    if (is_put || clock_ms() < self->directory_made_ms + DELAY_MS)
        usleep(DELAY_MS * 1000);
    is_done = call->operation->run(call);
    if (is_put)
        self->directory_made_ms = clock_ms();
    key_unlock(self, &held);
    return is_done;
}

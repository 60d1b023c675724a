#include "gateway/s3/call/service.h"

#include "base/clock.h"
#include "base/log.h"
#include "gateway/request/protocol.h"
#include "gateway/s3/operations/uploads.h"
#include "gateway/server/sessions.h"

#include <unistd.h>
#include <utlist.h>

enum { SWEEP_SECONDS = 3600 };

static void
sweep_account(struct gateway *gateway, const char *account)
{
    const char *user = gateway->conf->default_user;
    struct knarr_result result;
    struct knarr *knarr = session_take(gateway->sessions, account, user, &result);

    if (!knarr) {
        knarr_result_clear(&result);
        return;
    }
    uploads_remove_old(knarr);
    session_return(gateway->sessions, &knarr, account, user);
}

/* Remove expired uploads every hour, as long as the process runs. */
static void
sweep(struct job *job)
{
    struct s3_service *self =
        (struct s3_service *) ((char *) job - offsetof(struct s3_service, sweeper));
    const struct conf_s3 *conf = &self->gateway->conf->s3;

    for (;; sleep(SWEEP_SECONDS))
        for (size_t i = 0; i < conf->key_count; i++)
            if (!conf->keys[i].is_read_only)
                sweep_account(self->gateway, conf->keys[i].account);
}

void
s3_start(struct gateway *gateway)
{
    const struct conf_s3 *conf = &gateway->conf->s3;
    struct s3_service *self = memory_new(sizeof *self);
    struct report report;

    gateway->protocol = &s3_protocol;
    gateway->s3 = self;
    self->gateway = gateway;
    pthread_mutex_init(&self->mutex, NULL);
    pthread_cond_init(&self->unlocked, NULL);
    self->secrets = memory_new((conf->key_count + 1) * sizeof *self->secrets);
    for (size_t i = 0; i < conf->key_count; i++) {
        self->secrets[i] = conf_s3_secret(&conf->keys[i], &report);
        if (!self->secrets[i])
            LOG(WARN, "s3_key_off", "reason=%s", log_quote(report.text));
    }
    self->sweeper.run = sweep;
}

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

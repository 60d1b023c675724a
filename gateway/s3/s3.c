#include "gateway/s3/s3.h"

#include "base/log.h"
#include "gateway/s3/operations/uploads.h"
#include "gateway/server/sessions.h"

#include <unistd.h>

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

#include "gateway/s3/s3.h"

#include "base/log.h"
#include "gateway/s3/expiry.h"

#include <sys/eventfd.h>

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
    self->new_rules = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    self->sweeper.run = expiry_run;
}

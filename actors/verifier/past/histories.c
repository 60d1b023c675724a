#include "actors/verifier/past/histories.h"

#include "actors/backup/backup.h"
#include "backends/encrypted/encrypted.h"
#include "base/clock.h"
#include "base/memory.h"

enum { JOBS_MAX = 32, SILENCE_MS = 30000, SLOW_MS = 500, REST_FACTOR = 4 };

#define FIRST_TICKET (UINT64_C(1) << 63) /* above the tickets of the verifier's other handles */

static void
add_backup(struct histories *self, unsigned b)
{
    const bool is_frozen = b == self->conf->backup_count;
    const struct conf_backend *conf = is_frozen ? &self->conf->primary : &self->conf->backups[b];
    struct histories_backup *backup = &self->backups[self->count++];
    const struct form form = form_of(self->conf, b);
    const struct backend_args args = {
        .name = conf->name,
        .is_reader = true,
        .route = &backup->route,
        .pool = host_pool(self->host),
        .encrypted = { .kind = &proxy_kind, .keys = form.keys, .segments_from = form.segments_from }
    };
    char name[MAILBOX_NAME_BYTES];
    struct report ignored;

    backup->conf = conf;
    backup->index = b;
    backup->is_encrypted = form.encrypts;
    backup->keys = form.keys;
    backup->route = (struct proxy_route){ .host = self->host,
        .backup = is_frozen ? FROZEN_SERIAL : conf->serial,
        .is_unassigned = is_frozen,
        .is_far = histories_distance(conf) != ON_DISK,
        .silence_ms = SILENCE_MS,
        .first_ticket = FIRST_TICKET + clock_ns(),
        .conf = &self->conf };
    strcpy(backup->route.mailbox, is_frozen ? FROZEN_MAILBOX : backup_mailbox(conf, name));
    backup->kind = form.keys ? encrypted_kind(&proxy_kind) : &proxy_kind;
    backup->kind->open(&backup->backend, &args, &ignored);
}

enum distance
histories_distance(const struct conf_backend *backup)
{
    if (backup_has_worker(backup))
        return AT_WORKER;
    return place_kind(backup->kind)->traits & HAS_NO_NETWORK ? ON_DISK : IN_BUCKET;
}

struct histories *
histories_new(struct host *host, const struct conf *conf, bool has_frozen)
{
    struct histories *self = memory_new(sizeof *self);

    self->host = host;
    self->conf = conf_hold(conf);
    self->listings = self->reads = (struct fibers){ .owner = self, .limit = JOBS_MAX };
    for (enum distance distance = ON_DISK; distance <= IN_BUCKET; distance++) {
        for (unsigned b = 0; b < conf->backup_count; b++) {
            const struct conf_backend *backup = &conf->backups[b];

            if (backup->receives && !backup->is_standby &&
                (place_kind(backup->kind)->traits & IS_PERSISTENT) &&
                histories_distance(backup) == distance)
                add_backup(self, b);
        }
        if (has_frozen && histories_distance(&conf->primary) == distance &&
            conf->backup_count < BACKUPS_MAX) /* or no bit may be left for it */
            add_backup(self, (unsigned) conf->backup_count);
    }
    return self;
}

void
histories_free(struct histories **histories)
{
    struct histories *self = *histories;

    if (!self)
        return;
    fibers_cancel(&self->listings);
    fibers_cancel(&self->reads);
    downloads_drop(self);
    for (size_t i = 0; i < self->count; i++)
        self->backups[i].kind->close(&self->backups[i].backend);
    conf_free(&self->conf);
    free(self);
    *histories = NULL;
}

bool
histories_fits(const struct histories *self, const struct conf *conf)
{
    bool fits = conf->backup_count == self->conf->backup_count;

    for (unsigned b = 0; fits && b < conf->backup_count; b++)
        fits = conf->backups[b].serial == self->conf->backups[b].serial &&
            strcmp(conf->backups[b].name, self->conf->backups[b].name) == 0;
    return fits;
}

void
histories_receive(struct histories *self, struct envelope *envelope)
{
    const struct message *message = envelope_message(envelope);

    if (message->tag == LIST_PAST)
        fiber_start(&self->listings, listing_job, NULL,
            envelope_make(message, envelope_body(envelope)));
    else if (message->tag == READ_PAST || message->tag == READ_VERSION)
        fiber_start(&self->reads, download_job, NULL,
            envelope_make(message, envelope_body(envelope)));
    for (size_t i = 0; message->tag == ACCESSED && i < self->count; i++)
        if (self->backups[i].route.backup == message->accessed.backup)
            proxy_receive(self->backups[i].route.handle, envelope);
}

void
histories_work(struct histories *self)
{
    if (fibers_resume(&self->reads))
        host_wake_at(self->host, 0);
    host_wake_at(self->host, downloads_close_idle(self));
}

bool
histories_selects(const struct histories_backup *backup, struct view name)
{
    return !backup->is_pruned && (name.length == 0 || view_is(name, backup->conf->name));
}

/* A place that hangs must not delay each file of a recovery. So a slow failure starts a backoff. */
enum outcome
histories_ask(struct histories_backup *self, struct fiber *fiber, struct view question,
    struct bytes *answer, struct report *report)
{
    const uint64_t began_ms = clock_ms();
    enum outcome outcome;

    if (began_ms < self->retry_ms || self->is_pruned) {
        *report = self->failure;
        return RETRY;
    }
    outcome = proxy_ask_history(self->route.handle, fiber, question, answer, report);
    self->is_pruned |= self->route.backup == FROZEN_SERIAL && outcome == REFUSED &&
        report->cause == CAUSE_UNSUPPORTED;
    if (outcome != DONE && (clock_ms() - began_ms >= SLOW_MS || self->is_pruned)) {
        self->failure = *report;
        self->retry_ms = clock_ms() + REST_FACTOR * (clock_ms() - began_ms);
    }
    return outcome;
}

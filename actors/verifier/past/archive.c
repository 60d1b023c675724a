#include "actors/verifier/past/archive.h"

#include "backends/encrypted/encrypted.h"
#include "base/clock.h"
#include "base/memory.h"

enum { JOBS_MAX = 32, SILENCE_MS = 30000, SLOW_MS = 500, REST_FACTOR = 4 };

#define FIRST_TICKET (UINT64_C(1) << 63) /* above the tickets of the verifier's other handles */

static void
add_backup(struct archive *self, unsigned b)
{
    const struct conf_backend *conf = &self->conf->backups[b];
    struct archive_backup *backup = &self->backups[self->count++];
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
    backup->is_encrypted = form.encrypts;
    backup->keys = form.keys;
    backup->route = (struct proxy_route){ .host = self->host,
        .backup = conf->serial,
        .is_far = archive_distance(conf) != ON_DISK,
        .silence_ms = SILENCE_MS,
        .first_ticket = FIRST_TICKET + clock_ns() };
    strcpy(backup->route.mailbox, backup_mailbox(conf, name));
    backup->kind = form.keys ? encrypted_kind(&proxy_kind) : &proxy_kind;
    backup->kind->open(&backup->backend, &args, &ignored);
}

enum distance
archive_distance(const struct conf_backend *backup)
{
    if (backup_has_worker(backup))
        return AT_WORKER;
    return place_kind(backup->kind)->traits & HAS_NO_NETWORK ? ON_DISK : IN_BUCKET;
}

struct archive *
archive_new(struct host *host, const struct conf *conf)
{
    struct archive *self = memory_new(sizeof *self);

    self->host = host;
    self->conf = conf_hold(conf);
    self->listings = self->reads = (struct fibers){ .owner = self, .limit = JOBS_MAX };
    for (enum distance distance = ON_DISK; distance <= IN_BUCKET; distance++)
        for (unsigned b = 0; b < conf->backup_count; b++) {
            const struct conf_backend *backup = &conf->backups[b];

            if (backup->receives && !backup->is_standby &&
                (place_kind(backup->kind)->traits & IS_PERSISTENT) &&
                archive_distance(backup) == distance)
                add_backup(self, b);
        }
    return self;
}

void
archive_free(struct archive **archive)
{
    struct archive *self = *archive;

    if (!self)
        return;
    fibers_cancel(&self->listings);
    fibers_cancel(&self->reads);
    downloads_drop(self);
    for (size_t i = 0; i < self->count; i++)
        self->backups[i].kind->close(&self->backups[i].backend);
    conf_free(&self->conf);
    free(self);
    *archive = NULL;
}

bool
archive_fits(const struct archive *self, const struct conf *conf)
{
    bool fits = conf->backup_count == self->conf->backup_count;

    for (unsigned b = 0; fits && b < conf->backup_count; b++)
        fits = conf->backups[b].serial == self->conf->backups[b].serial &&
            strcmp(conf->backups[b].name, self->conf->backups[b].name) == 0;
    return fits;
}

/* Answer a PULL_PRIOR. An encrypted place must get no plain bytes, so only equal forms serve. */
static enum outcome
prior_job(struct fiber *fiber, void *owner, void *take_envelope, struct report *report)
{
    struct archive *self = owner;
    struct envelope *envelope = take_envelope;
    const struct message_pull_prior *m = &envelope_message(envelope)->pull_prior;
    const struct archive_backup *asker = NULL,
                                *source =
                                    m->source < self->count ? &self->backups[m->source] : NULL;
    char path[PRIOR_PATH_BYTES];
    struct reading reading = { .path = prior_path((const uint8_t *) m->hash.at, path),
        .offset = m->offset,
        .into = memory_new((size_t) m->length + 1),
        .length = (size_t) m->length };
    bool is_read = false;
    struct body body;

    for (size_t i = 0; i < self->count; i++)
        if (self->backups[i].route.backup == m->backup)
            asker = &self->backups[i];
    if (asker && source && source != asker && source->is_encrypted == asker->is_encrypted)
        is_read = blocking_read((struct blocking){ &proxy_kind, source->route.handle, fiber },
                      &reading, report) == DONE &&
            reading.got == m->length;
    body_take(&body, &(struct bytes){ reading.into, is_read ? reading.got : 0, 0 });
    if (asker)
        host_post(self->host, asker->route.mailbox,
            &(struct message){ .tag = PIECE,
                .piece = { .backup = m->backup,
                    .ticket = m->ticket,
                    .outcome = is_read ? DONE : REFUSED,
                    .cause = is_read ? CAUSE_NONE : CAUSE_NOT_FOUND } },
            &body);
    else
        body_clear(&body);
    envelope_close(&envelope);
    return DONE;
}

void
archive_receive(struct archive *self, struct envelope *envelope)
{
    const struct message *message = envelope_message(envelope);

    if (message->tag == LIST_PAST)
        fiber_start(&self->listings, listing_job, NULL,
            envelope_make(message, envelope_body(envelope)));
    else if (message->tag == READ_PAST)
        fiber_start(&self->reads, download_job, NULL,
            envelope_make(message, envelope_body(envelope)));
    else if (message->tag == PULL_PRIOR)
        fiber_start(&self->reads, prior_job, NULL, envelope_make(message, envelope_body(envelope)));
    for (size_t i = 0; message->tag == ACCESSED && i < self->count; i++)
        if (self->backups[i].route.backup == message->accessed.backup)
            proxy_receive(self->backups[i].route.handle, envelope);
}

void
archive_work(struct archive *self)
{
    if (fibers_resume(&self->reads))
        host_wake_at(self->host, 0);
}

bool
archive_selects(const struct archive_backup *backup, struct view name)
{
    return name.length == 0 || view_is(name, backup->conf->name);
}

/* A place that hangs must not delay each file of a restore. So a slow failure starts a backoff. */
enum outcome
archive_ask(struct archive_backup *self, struct fiber *fiber, struct view question,
    struct bytes *answer, struct report *report)
{
    const uint64_t began_ms = clock_ms();
    enum outcome outcome;

    if (began_ms < self->retry_ms) {
        *report = self->failure;
        return RETRY;
    }
    outcome = proxy_ask_history(self->route.handle, fiber, question, answer, report);
    if (outcome != DONE && clock_ms() - began_ms >= SLOW_MS) {
        self->failure = *report;
        self->retry_ms = clock_ms() + REST_FACTOR * (clock_ms() - began_ms);
    }
    return outcome;
}

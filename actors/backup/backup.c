/*
 * A session lasts from the opening of the place to a pause or a fault.
 *
 *     CLOSED ──▶ OPENING ──FEED──▶ FOLLOWING ──▶ CLOSING ──▶ CLOSED
 *               marker, log, manifest, FOLLOW
 *
 * When a session ends, we drop all rows under way. The next one begins at the cursor in the
 * manifest, so a fault needs no other remedy. This is also the circuit breaker: a failed flush or
 * segment ends the session, and the next opening is the probe. Any other failure concerns only its
 * own path.
 */
#include "actors/backup/backup_internal.h"

#include "actors/backup/intake/intake.h"
#include "actors/scan/scan.h"
#include "backends/backend.h"
#include "backends/request.h"
#include "backends/shorthand.h"
#include "base/clock.h"
#include "base/disk.h"
#include "base/health/remedy.h"
#include "base/hex.h"
#include "base/log.h"
#include "conf/conf.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>

enum {
    FIBERS_MAX = 1024,
    READERS_MAX = 256,
    DOUBLINGS_MAX = 20,
    JITTER_PARTS = 8,
    RETRY_MIN_MS = 20,
    LOOK_MS = 1000,       /* between two looks for a paused disk */
    INDEX_FAULTS_MAX = 2, /* then the index is kept in memory */
};

const char *
backup_mailbox(const struct conf_backend *backup, char name[MAILBOX_NAME_BYTES])
{
    const uint64_t serial = backup->serial;

    snprintf(name, MAILBOX_NAME_BYTES, "backup/%" PRIu64 "%s%.0" PRIu64, serial % BACKUPS_MAX,
        serial >= BACKUPS_MAX ? "@" : "", serial / BACKUPS_MAX);
    return backup_has_worker(backup) ? "hub" : name;
}

/* Build the name from the path's hash, so that a hostile worker cannot name another file's pin. */
const char *
pin_path(uint64_t backup, const char *path, uint64_t position, char pin[PIN_PATH_BYTES])
{
    uint8_t hash[CONTENT_HASH_BYTES];

    content_hash_of(view_of(path), hash);
    hex_write(pin + sprintf(pin, STAGE_DIRECTORY "/%" PRIx64 "-%" PRIx64 "-", backup, position),
        hash, sizeof hash);
    return pin;
}

enum outcome
report_wrong_content(struct report *report, const char *place, const char *path)
{
    return report_set(report, REFUSED, CAUSE_DAMAGED,
        "%s: %s is damaged, or another program has changed the file. " ADVICE "Run " CMD
        "knarr verify --repair" CMD_END,
        place, path_excerpt(path).text);
}

/* Send a message to the server. Each such message begins with the field `backup`. */
void
backup_post(struct backup *self, const char *to, struct message message, struct body *take)
{
    message.progress.backup = self->assigned.backup;
    host_post(self->host, self->args.relay ? self->args.relay : to, &message, take);
}

static void
post_pull(void *self, struct message message)
{
    backup_post(self, message.tag == PULL ? "reader" : "verifier", message, NULL);
}

uint64_t
backup_backoff_ms(const struct backup *self, uint64_t doublings, uint64_t most_ms)
{
    const uint64_t doubled = self->tune.backoff_ms
        << (doublings < DOUBLINGS_MAX ? doublings : DOUBLINGS_MAX);
    const uint64_t ms = doubled < most_ms ? doubled : most_ms;

    return RETRY_MIN_MS + ms + clock_ns() / 1000 % (1 + ms / JITTER_PARTS);
}

/* ---- the end of a session ------------------------------------------------------------------ */

void
backup_fail(struct backup *self, const struct report *report)
{
    const uint64_t most_ms =
        self->tune.probe_max_ms < REPORT_MS ? self->tune.probe_max_ms : REPORT_MS;

    if (self->phase == CLOSING)
        return;
    self->phase = CLOSING;
    self->down = *report;
    prune_advise(self, &self->down);
    self->open_ms = clock_ms() +
        (self->outages > 0 ? backup_backoff_ms(self, self->outages - 1, most_ms) : RETRY_MIN_MS);
    self->outages++;
}

/* Close the backend. Unanswered reads begin again with the next handle. */
static void
close_handle(struct backup *self)
{
    fibers_cancel(&self->accesses.fibers);
    scanner_stop(&self->scanner);
    bookmarks_drop(self);
    manifest_close(&self->accesses.answers.manifest);
    file_watch_stop(&self->marker_watch);
    self->args.kind->close(&self->trial);
    self->args.kind->close(&self->backend);
}

static void
end_session(struct backup *self)
{
    struct report ignored;

    self->phase = CLOSING;
    intake_free(&self->intake);
    fibers_cancel(&self->rounds.fibers);
    jobs_drop(self);
    self->pulls.window = (struct window){ .bytes = 0 }; /* the next link may differ */
    prune_drop(self);
    close_handle(self);
    prefixes_forget(&self->prefixes, NULL);
    bytes_free(&self->rounds.results);
    self->rounds = (struct rounds){ .fibers = self->rounds.fibers };
    bytes_free(&self->point.moments);
    self->point = (struct recovery_point){ .newest_seq = 0 };
    free(self->retries.probed);
    self->retries = (struct retries){ .probed = NULL };
    if (self->manifest.index && catalog_is_broken(self->manifest.index, &ignored))
        self->index_faults++;
    if (!backup_is_volatile(self))
        manifest_close(&self->manifest);
    self->phase = CLOSED;
}

/*
 * End the session, and save the manifest first if the place is a disk. A bucket could keep us
 * waiting, so its next session repeats the last rows instead.
 */
static void
end_session_cleanly(struct backup *self)
{
    if (self->phase == FOLLOWING && backup_has(self, HAS_NO_NETWORK))
        rounds_finish(NULL, self, NULL, &(struct report){ CAUSE_NONE, "" });
    end_session(self);
}

/* ---- the start of a session ---------------------------------------------------------------- */

static enum outcome
open_writer(struct backup *self, struct backend **backend, struct report *report)
{
    const struct backend_kind *kind = self->args.kind;
    struct backend_args args = self->args.backend;
    enum outcome outcome;

    args.pool = backup_pool(self);
    args.must_exist = true;
    args.fence = self->claim ? &self->claim->fence : NULL;
    outcome = kind->open(backend, &args, report);
    if (outcome != DONE)
        *backend = NULL;
    if (outcome == DONE)
        outcome = place_lock(kind, *backend, &self->args.backend, report);
    return outcome == DONE ? intake_redo(kind, *backend, &self->args.backend, report) : outcome;
}

void
backup_redo_intake(struct backup *self)
{
    struct backend *backend = NULL;
    struct report ignored;
    struct marker marker;
    struct entry log;

    if (self->args.kind->directory && !self->args.is_read_only &&
        backend_lookup(self->args.kind, self->backend, "/" INTAKE_NAME, &log, &ignored) == DONE &&
        marker_read(self->args.kind, self->backend, self->args.backend.place, &marker, &ignored) ==
            DONE)
        open_writer(self, &backend, &ignored);
    self->args.kind->close(&backend);
}

static void
remove_index(const char *path)
{
    const int directory = disk->openat(AT_FDCWD, path, O_RDONLY | O_DIRECTORY | O_CLOEXEC, 0);

    if (directory < 0)
        return;
    disk->unlinkat(directory, "catalog.db-wal", 0);
    disk->unlinkat(directory, "catalog.db", 0);
    disk->close(directory);
}

/*
 * Open the manifest with its index. We remove an index that has failed, and build it again. If the
 * new one fails, too, its disk may be full, so we keep the index in memory.
 */
static enum outcome
open_manifest(struct backup *self, struct fiber *fiber, struct report *report)
{
    char *path = memory_print("%s/%s", self->args.indexes, self->claim->marker.id);
    enum outcome outcome = DONE;

    while (!self->manifest.index) {
        const bool is_on_disk = !backup_is_volatile(self) && self->args.indexes[0] &&
            self->index_faults < INDEX_FAULTS_MAX;

        if (is_on_disk) {
            disk->mkdirat(AT_FDCWD, self->args.indexes, 0700);
            disk->mkdirat(AT_FDCWD, path, 0700);
        }
        if (self->index_faults > 0 && self->args.indexes[0])
            remove_index(path);
        outcome = manifest_open(&self->manifest, backup_place(self, fiber),
            is_on_disk ? path : NULL, report);
        if (!self->manifest.index)
            self->index_faults++;
        if (!is_on_disk) /* memory is the last resort */
            break;
    }
    self->manifest.has_secrets =
        self->manifest.had_plain && is_encrypting(&self->args.backend.encrypted);
    free(path);
    return outcome;
}

/*
 * Remove the index that the place had while it was plain, or at a worker. Nobody updates it any
 * more, so its plain hashes would stay for ever.
 */
static void
remove_former_index(struct backup *self, struct fiber *fiber)
{
    const struct backend_args *args = &self->args.backend;
    const struct blocking place = backup_place(self, fiber);
    struct change removal = { .kind = REMOVE_TREE, .path = INDEX_DIRECTORY };
    const bool is_in_use = strstr(self->args.indexes, INDEX_DIRECTORY) != NULL;
    struct report report;

    if (is_in_use || args->bucket || !is_encrypting(&args->encrypted) ||
        blocking_lookup(place, &(struct lookup){ .path = INDEX_DIRECTORY }, &report) != DONE)
        return;
    removal.seq = ++self->number;
    if (blocking_change(place, &removal, NULL, &report) != DONE)
        LOG(WARN, "old_hashes_not_erased", "in=%s reason=%s", log_quote(args->place),
            log_quote(report.text));
}

static enum outcome
open_job(struct fiber *fiber, void *owner, void *arg, struct report *report)
{
    struct backup *self = owner;
    const struct message_segment *head = &self->manifest.head;
    enum outcome outcome = claim_check(self, fiber, report);

    (void) arg;
    if (outcome == DONE)
        outcome = open_writer(self, &self->backend, report);
    if (outcome == DONE)
        outcome = claim_check_writer(self, report);
    if (outcome == DONE)
        outcome = open_manifest(self, fiber, report);
    if (outcome == DONE)
        outcome =
            manifest_renew_head(&self->manifest, backup_place(self, fiber), ++self->number, report);
    if (outcome == DONE)
        remove_former_index(self, fiber);
    if (outcome == DONE)
        outcome = target_open(self, fiber, report);
    if (outcome == DONE)
        outcome = kit_store(fiber, self, NULL, report);
    if (outcome != DONE) {
        backup_fail(self, report);
        return outcome;
    }
    self->intake = intake_new(self->args.kind, self->backend, &self->args.backend);
    backup_post(self, "journal",
        (struct message){ .tag = FOLLOW,
            .follow = { .session = self->session,
                .place = view_of(self->claim->marker.id),
                .series = head->series,
                .since = head->since,
                .cursor = head->cursor,
                .recovery_seq = head->recovery_seq } },
        NULL);
    return DONE;
}

/*
 * Check that the place opens. A backup that receives no changes has no session, but the status
 * still shows its state. We keep a directory open, so that the next checks do not wake its disk.
 */
static void
try_reader(struct backup *self)
{
    struct backend_args args = self->args.backend;
    struct backend *backend;

    args.is_trial = true;
    self->open_ms = clock_ms() + REPORT_MS;
    rounds_report_now(self);
    if (claim_is_at_path(self, self->trial))
        return;
    self->args.kind->close(&self->trial);
    if (self->args.kind->open(&backend, &args, &self->down) != DONE)
        return;
    self->trial = backend;
    self->down.text[0] = '\0';
}

/* Look for the paused disk, and report any news at once. */
static void
look_for_disk(struct backup *self)
{
    const uint64_t before = self->presence.sighting;

    if (clock_ms() >= self->open_ms) {
        presence_look(&self->presence, self->args.backend.place);
        self->open_ms = clock_ms() + (self->presence.sighting == before ? LOOK_MS : RETRY_MIN_MS);
    }
    if (self->presence.sighting != before)
        rounds_report_now(self);
    host_wake_at(self->host, self->open_ms);
}

static void
begin_session(struct backup *self)
{
    assert(self->phase == CLOSED && !self->jobs.all && !self->intake);
    close_handle(self);
    self->phase = OPENING;
    self->session++;
    fiber_start(&self->rounds.fibers, open_job, NULL, NULL);
}

/* ---- messages ------------------------------------------------------------------------------ */

static void
on_assign(void *arg, struct envelope *envelope)
{
    const struct message_assign *m = &envelope_message(envelope)->assign;
    struct backup *self = arg;

    end_session_cleanly(self);
    claim_free(&self->claim);
    self->assigned = *m;
    self->session = m->session;
    self->tune.paused = true;
    self->tune.travels = false;
    presence_forget(&self->presence);
    self->open_ms = self->outages = 0;
    self->down.text[0] = '\0';
    self->rounds.reported_ms = clock_ms();
    self->args.backend.encrypted = (struct encrypted_args){ .allows_other = m->mixed };
    if (m->session > 0)
        self->claim = claim_new(self, m, body_view(envelope_body(envelope)));
    else
        accesses_drop(self);
}

static void
on_tune(void *arg, struct envelope *envelope)
{
    const struct message_tune *m = &envelope_message(envelope)->tune;
    struct backup *self = arg;

    if (self->tune.paused || m->paused)
        self->open_ms = 0;
    presence_forget(&self->presence);
    self->tune = *m;
    self->pulls.window_bytes = m->window_bytes;
    if (self->args.window_bytes > 0 && self->args.window_bytes < m->window_bytes)
        self->pulls.window_bytes = self->args.window_bytes;
    /* A bucket sends whole parts, so slower pulls would only space its bursts. */
    if (backup_is_bucket(self))
        pace_set(self->args.backend.pace, m->rate);
    else
        rate_set(&self->pulls.rate, m->rate);
    if (!m->paused)
        return;
    end_session_cleanly(self);
    self->down.text[0] = '\0';
}

static void
on_piece(void *arg, struct envelope *envelope)
{
    pulls_receive(&((struct backup *) arg)->pulls, envelope);
}

static void
on_feed(void *arg, struct envelope *envelope)
{
    const struct message_feed *m = &envelope_message(envelope)->feed;
    struct backup *self = arg;
    struct message_segment *head = &self->manifest.head;

    if (self->phase != OPENING || m->session != self->session || m->series == 0)
        return;
    record_begin(self, m);
    point_begin(self, m);
    expiry_begin(self);
    if (head->series != m->series)
        head->compares = !self->claim->was_empty || head->series != 0;
    head->series = m->series;
    head->since = m->since;
    head->cursor = m->cursor;
    self->phase = FOLLOWING;
    retries_begin(self);
    rounds_begin(self);
}

/* ---- the actor ----------------------------------------------------------------------------- */

/* Read a bucket's lifecycle rules, and check whether the service has taken segments. */
static enum outcome
lifecycle_job(struct fiber *fiber, void *owner, void *arg, struct report *report)
{
    struct backup *self = owner;
    const bool has_segments = self->manifest.head.number > 0;

    (void) arg, (void) report;
    lifecycle_watch_read(&self->claim->lifecycle, backup_place(self, fiber));
    if (has_segments && !self->claim->lifecycle.rules.expiry[0]) /* else this job runs too often */
        manifest_check_missing(&self->manifest, backup_place(self, fiber));
    rounds_report_now(self);
    return DONE;
}

static void
sweep_partials(struct backup *self)
{
    partials_sweep(&self->jobs.partials, backup_place(self, NULL),
        (struct sweep_facts){ .is_place_full = self->point.lacks_room || self->rounds.is_full,
            .has_caught_up = self->rounds.cursor.complete.position > 0,
            .has_failed_paths = self->retries.due_ms != UINT64_MAX });
}

static void
follow(struct backup *self)
{
    bool has_more = fibers_resume(&self->jobs.fibers);

    if (self->jobs.unannounced && file_watch_state(&self->marker_watch) == FILE_CHANGED)
        claim_want_read(self);
    scanner_work(self->scanner);
    prune_watch(self);
    if (lifecycle_watch_begin(&self->claim->lifecycle, self->args.kind))
        fiber_start(&self->jobs.fibers, lifecycle_job, NULL, NULL);
    host_wake_at(self->host, kit_work(self));
    has_more |= jobs_start(self);
    host_wake_at(self->host, rounds_work(self));
    if (self->phase != FOLLOWING)
        return;
    host_wake_at(self->host, retries_work(self));
    host_wake_at(self->host, pulls_work(&self->pulls));
    sweep_partials(self);
    if (has_more || self->jobs.fibers.paused || self->jobs.fibers.woken)
        host_wake_at(self->host, 0);
}

/* Send a PROGRESS now and then, because the journal takes a long silence for a place that hangs. */
static void
report_state(struct backup *self)
{
    const bool is_open = self->phase == FOLLOWING && self->rounds.flushed > 0;

    if (self->rounds.reported_ms == 0 || clock_ms() >= self->rounds.reported_ms + REPORT_MS)
        send_progress(self,
            is_open                     ? PLACE_OPEN
                : self->phase == CLOSED ? PLACE_CLOSED
                                        : PLACE_OPENING,
            &(struct bytes){ NULL, 0, 0 });
    host_wake_at(self->host, self->rounds.reported_ms + REPORT_MS);
}

static void
backup_after_batch(void *arg)
{
    struct backup *self = arg;
    const bool may_open = self->claim && !self->tune.paused && !self->accesses.answers.is_opening;

    if (host_is_stopping(self->host))
        return;
    if (may_open && self->phase == CLOSED && clock_ms() >= self->open_ms) {
        if (self->assigned.receives)
            begin_session(self);
        else
            try_reader(self);
    }
    if (fibers_resume(&self->rounds.fibers))
        host_wake_at(self->host, 0);
    accesses_work(self);
    if (self->phase == FOLLOWING)
        follow(self);
    if (self->phase == CLOSING) {
        end_session(self);
        accesses_work(self);
    }
    if (may_open && self->phase == CLOSED)
        host_wake_at(self->host, self->open_ms);
    if (self->tune.paused && self->tune.travels && self->args.kind->directory)
        look_for_disk(self);
    if (self->claim)
        report_state(self);
}

/*
 * Prepare the actor. A disk or a bucket may hang, so the actor's own thread opens the place later.
 */
static enum outcome
backup_open(void *arg, struct host *host, const void *backup_args, struct report *report)
{
    const struct backup_args *args = backup_args;
    struct backup *self = arg;

    if (!(args->kind->traits & IS_PERSISTENT) &&
        args->kind->open(&self->memory_handle, &args->backend, report) != DONE)
        return REFUSED;
    self->host = host;
    self->args = *args;
    self->args.indexes = view_dup(view_of(args->indexes));
    backend_args_copy(&self->args.backend, &args->backend);
    self->args.backend.never_tears = true;
    self->args.backend.pace = pace_new();
    self->number = clock_wall_ns() >> 2;
    self->pulls = (struct pulls){ .owner = self,
        .post = post_pull,
        .ticket = self->number,
        .fits_link = self->args.relay != NULL };
    self->jobs.locks = path_locks_new();
    self->jobs.fibers = (struct fibers){ .owner = self, .limit = FIBERS_MAX };
    self->rounds.fibers = (struct fibers){ .owner = self, .limit = 1 };
    self->accesses.fibers = (struct fibers){ .owner = self, .limit = READERS_MAX };
    return DONE;
}

static void
backup_close(void *arg)
{
    struct backup *self = arg;

    end_session_cleanly(self);
    accesses_drop(self);
    manifest_close(&self->manifest);
    claim_free(&self->claim);
    presence_forget(&self->presence);
    path_locks_free(&self->jobs.locks);
    self->args.kind->close(&self->memory_handle);
    pace_free(&self->args.backend.pace);
    backend_args_fini(&self->args.backend);
    free((char *) (uintptr_t) self->args.indexes);
}

static const struct handler handlers[] = {
    { OFFER, on_offer },
    { OFFERED, on_offered },
    { PIECE, on_piece },
    { ACCESS, on_access },
    { TASK, on_task },
    { SCAN, on_scan },
    { FEED, on_feed },
    { RETRY_NOW, on_retry_now },
    { TUNE, on_tune },
    { KIT, on_kit },
    { ASSIGN, on_assign },
};

const struct actor_kind backup_actor = {
    .name = "backup",
    .size = sizeof(struct backup),
    .open = backup_open,
    .close = backup_close,
    .after_batch = backup_after_batch,
    HANDLERS(handlers),
};

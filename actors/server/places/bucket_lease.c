#include "actors/server/places/bucket_lease.h"

#include "actors/server/places/identity.h"
#include "actors/server/places/primary.h"
#include "actors/verifier/proxy.h"
#include "backends/shorthand.h"
#include "base/cleanup.h"
#include "base/clock.h"
#include "base/disk.h"
#include "base/health/remedy.h"
#include "base/log.h"
#include "base/memory.h"
#include "base/system/lease.h"

#include <fcntl.h>
#include <inttypes.h>
#include <openssl/rand.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#define LEASE "/" INTERNAL_PREFIX "-lease"
#define QUESTION "\nasks " /* followed by a run, and its BOOT INODE */
#define TAKE_OVER ". To take over, make sure that the other server has stopped, and run: "

enum {
    RENEW_MS = 5000,
    RETRY_MS = 1000, /* after a failed renewal */
    VALID_MS = 12000,
    SILENT_MS = 15000,
    TRIES = 3,
    BOOT_BYTES = 37,
    HOME_BYTES = BOOT_BYTES + 21,
    TEXT_BYTES = MARKER_USER_BYTES + 256,
};

struct bucket_lease {
    const struct backend_kind *kind;
    struct backend *backend;
    char *place;
    uint64_t id;                /* RUN */
    char home[HOME_BYTES];      /* BOOT INODE */
    char workspace[TEXT_BYTES]; /* the beginning of every lease of this workspace */
    char run[TEXT_BYTES];       /* the beginning of every lease of this run */
    char user[MARKER_USER_BYTES];
    uint64_t count, valid_until_ms;
    bool is_held;

    char asked[TEXT_BYTES]; /* the lease of another workspace, with our question */
    uint64_t asked_ms;
};

/* ---- the object -------------------------------------------------------------------------- */

static bool
begins(const char *text, const char *with)
{
    return strncmp(text, with, strlen(with)) == 0;
}

/* Read the lease. A missing object gives an empty text. */
static enum outcome
read_lease(struct bucket_lease *self, char text[TEXT_BYTES], struct report *report)
{
    struct reading reading = { .path = LEASE, .into = text, .length = TEXT_BYTES - 1 };
    const enum outcome outcome = backend_read(self->kind, self->backend, &reading, report);

    text[outcome == DONE ? reading.got : 0] = '\0';
    return outcome != DONE && report->cause == CAUSE_NOT_FOUND ? DONE : outcome;
}

/* The first attempt to replace another server's text only learns its version. Read again after it. */
static enum outcome
write_text(struct bucket_lease *self, const char *text, struct report *report)
{
    const struct change change = { .kind = PUT,
        .path = LEASE,
        .seq = 1,
        .size = strlen(text),
        .mode = 0600,
        .is_conditional = true };

    return backend_change(self->kind, self->backend, &change, text, report);
}

/* Write our lease, as the answer to the question in the present one, if that has any. */
static enum outcome
write_lease(struct bucket_lease *self, const char *present, struct report *report)
{
    const char *question = strstr(present, QUESTION);
    const char *asker = question ? strchrnul(question + strlen(QUESTION), ' ') : "\n";
    AUTO_FREE char *text = memory_print("%s%" PRIu64 "%s", self->run, ++self->count, asker);

    return write_text(self, text, report);
}

static enum outcome
remove_lease(struct bucket_lease *self, struct report *report)
{
    return backend_change(self->kind, self->backend,
        &(struct change){ .kind = REMOVE, .path = LEASE, .seq = 1 }, NULL, report);
}

static enum outcome
report_other_server(const struct bucket_lease *self, const char *text, enum outcome outcome,
    const char *more, struct report *report)
{
    return report_set(report, outcome, CAUSE_CONFLICT, "another server (%.*s) uses %.200s%s",
        (int) strcspn(text, "\n"), text, self->place, more);
}

/* ---- a start ----------------------------------------------------------------------------- */

static enum outcome
lease_new(struct bucket_lease **lease, const struct conf *conf, struct report *report)
{
    struct bucket_lease *self = memory_new(sizeof *self);
    char boot[BOOT_BYTES];
    struct stat workspace = { .st_ino = 0 };
    struct backend_args args;

    if (RAND_bytes((unsigned char *) &self->id, sizeof self->id) != 1)
        memory_exhausted();
    primary_print_user(conf, self->user);
    workspace_read_text("/proc/sys/kernel/random", "boot_id", boot, sizeof boot);
    disk->statat(AT_FDCWD, conf->workspace, &workspace);
    snprintf(self->home, sizeof self->home, "%s %" PRIu64, boot, (uint64_t) workspace.st_ino);
    snprintf(self->workspace, sizeof self->workspace, "%s\n%s\n", self->user, self->home);
    snprintf(self->run, sizeof self->run, "%.*s%016" PRIx64 "\n", TEXT_BYTES - 32, self->workspace,
        self->id);
    self->place = memory_copy(conf->primary.place, strlen(conf->primary.place));
    self->kind = place_kind(conf->primary.kind);
    backend_args_of(conf, &conf->primary, &args);
    args.is_primary = false; /* do not wait for late requests: the next renewal comes soon */
    args.renews_lease = true;
    *lease = self;
    return self->kind->open(&self->backend, &args, report);
}

static enum outcome
refuse_take_over(const struct bucket_lease *self, const struct conf *conf, const char *user,
    struct report *report)
{
    return report_other_server(self, user, REFUSED,
        conf && conf_keeps_manifests(conf) ? TAKE_OVER CMD "knarr recover" CMD_END
                                           : TAKE_OVER CMD "knarr backup accept primary" CMD_END,
        report);
}

/* Return true if the lease is the answer to a question from this workspace. */
static bool
has_answered(const struct bucket_lease *self, const char *text)
{
    AUTO_FREE char *end = memory_print(" %s\n", self->home);

    return !strstr(text, QUESTION) && strstr(text, end);
}

/*
 * Add our question to another server's lease, in place of an older one. Its holder can renew only
 * with a read that has begun before our write has ended, so the time counts from there.
 */
static enum outcome
ask(struct bucket_lease *self, const char *text, struct report *report)
{
    const char *older = strstr(text, QUESTION);
    const size_t length = older ? (size_t) (older - text) : strlen(text) - 1;
    AUTO_FREE char *asked = memory_print("%.*s" QUESTION "%016" PRIx64 " %s\n",
        (int) MIN(length, TEXT_BYTES - HOME_BYTES - 32), text, self->id, self->home);
    const enum outcome outcome = write_text(self, asked, report);

    if (outcome == DONE) {
        snprintf(self->asked, sizeof self->asked, "%s", asked);
        self->asked_ms = clock_ms();
    }
    return outcome;
}

/* Read the lease, and ask its holder, unless we have done so. `conf` is NULL for an operator. */
static enum outcome
read_and_ask(struct bucket_lease *self, const struct conf *conf, char text[TEXT_BYTES],
    struct report *report)
{
    enum outcome outcome = RETRY;

    for (int tries = 0; outcome == RETRY && tries < TRIES; tries++) {
        outcome = read_lease(self, text, report);
        if (outcome != DONE || !text[0] || begins(text, self->workspace) || self->asked[0])
            return outcome;
        if (conf && has_answered(self, text))
            return refuse_take_over(self, conf, text, report);
        outcome = ask(self, text, report);
    }
    return outcome == DONE ? read_lease(self, text, report) : outcome;
}

/* Look for the answer to our question. DONE: the other server is dead. REFUSED: it runs. */
static enum outcome
watch_other_server(struct bucket_lease *self, const char *text, uint64_t read_ms,
    struct report *report)
{
    if (strcmp(self->asked, text) != 0)
        return report_other_server(self, text, REFUSED, "", report);
    if (read_ms < self->asked_ms + SILENT_MS)
        return report_other_server(self, text, RETRY, ", or has crashed; it has 15 s to answer",
            report);
    return DONE;
}

/*
 * Refuse a primary whose last run belongs to another server. A container may return with another
 * host name, but its catalog knows the last run.
 */
static enum outcome
check_last_user(struct bucket_lease *self, const struct conf *conf, struct workspace *workspace,
    struct report *report)
{
    struct known_primary known = { .run_id = 0 };
    struct marker marker;
    const enum outcome outcome =
        marker_read(self->kind, self->backend, self->place, &marker, report);
    const struct server_run *last = marker_last_run(&marker);

    if (outcome != DONE || !last || strcmp(marker.used_by, self->user) == 0)
        return outcome;
    if (workspace && primary_load_known(conf, workspace, &known, report) != DONE)
        return REFUSED;
    if (last->until == 0 && (last->id == known.run_id || last->id == known.next_run_id))
        return DONE;
    return refuse_take_over(self, conf, marker.used_by, report);
}

/* Even an operator cannot take the lease of a primary in an unknown format. */
static enum outcome
check_format(struct bucket_lease *self, struct report *report)
{
    struct marker marker;

    return marker_read(self->kind, self->backend, self->place, &marker, report);
}

enum outcome
bucket_lease_check(const struct conf *conf, struct workspace *workspace, struct report *report)
{
    struct bucket_lease *self;
    enum outcome outcome;

    if (strcmp(conf->primary.kind, "s3") != 0)
        return DONE;
    outcome = lease_new(&self, conf, report);
    if (outcome == DONE)
        outcome = check_last_user(self, conf, workspace, report);
    bucket_lease_free(&self);
    return outcome;
}

enum outcome
bucket_lease_take(struct bucket_lease **lease, const struct conf *conf, struct workspace *workspace,
    struct report *report)
{
    const uint64_t began_ms = clock_boot_ms(), read_ms = clock_ms();
    char text[TEXT_BYTES];
    struct bucket_lease *self;
    enum outcome outcome = DONE;

    if (strcmp(conf->primary.kind, "s3") != 0)
        return DONE;
    if (!*lease)
        outcome = lease_new(lease, conf, report);
    self = *lease;
    if (outcome == DONE)
        outcome =
            workspace ? check_last_user(self, conf, workspace, report) : check_format(self, report);
    if (outcome == DONE)
        outcome = read_and_ask(self, workspace ? conf : NULL, text, report);
    if (outcome == DONE && text[0] && !begins(text, self->workspace))
        outcome = watch_other_server(self, text, read_ms, report);
    if (outcome == DONE && text[0])
        outcome = remove_lease(self, report);
    if (outcome == DONE)
        outcome = write_lease(self, "", report);
    self->is_held = outcome == DONE;
    self->valid_until_ms = began_ms + VALID_MS;
    return outcome;
}

enum outcome
bucket_lease_force(struct bucket_lease **lease, const struct conf *conf, struct report *report)
{
    enum outcome outcome = bucket_lease_take(lease, conf, NULL, report);

    for (int ms = 0; outcome == RETRY && ms <= SILENT_MS + RENEW_MS; ms += RENEW_MS) {
        poll(NULL, 0, RENEW_MS);
        outcome = bucket_lease_take(lease, conf, NULL, report);
    }
    return outcome;
}

static void
release(struct bucket_lease *self)
{
    struct report ignored;

    if (self->is_held && clock_boot_ms() < self->valid_until_ms)
        remove_lease(self, &ignored);
    self->is_held = false;
}

void
bucket_lease_free(struct bucket_lease **lease)
{
    struct bucket_lease *self = *lease;

    *lease = NULL;
    if (!self)
        return;
    release(self);
    self->kind->close(&self->backend);
    free(self->place);
    free(self);
}

/* ---- while the server runs --------------------------------------------------------------- */

/*
 * Read the lease, and answer a question. REFUSED: another server has the lease, or has come and gone
 * since the last renewal.
 */
static enum outcome
renew_once(struct bucket_lease *self, struct report *report)
{
    const uint64_t began_ms = clock_boot_ms();
    char text[TEXT_BYTES];

    if (read_lease(self, text, report) != DONE)
        return RETRY;
    if (text[0] && !begins(text, self->run))
        return report_other_server(self, text, REFUSED, "", report);
    if (!text[0] && clock_boot_ms() >= self->valid_until_ms) {
        const enum outcome outcome = check_last_user(self, NULL, NULL, report);

        if (outcome != DONE)
            return report->cause == CAUSE_CONFLICT ? outcome : RETRY;
    }
    if ((!text[0] || strstr(text, QUESTION)) && write_lease(self, text, report) != DONE)
        return RETRY;
    self->valid_until_ms = began_ms + VALID_MS;
    return DONE;
}

static enum outcome
renew(struct bucket_lease *self, struct report *report)
{
    enum outcome outcome = RETRY;
    struct report why;

    for (int tries = 0; outcome == RETRY && tries < TRIES; tries++)
        outcome = renew_once(self, report);
    report_set(&why, RETRY, CAUSE_NETWORK, "the lease of the primary is not renewed: %s",
        outcome == DONE ? "the bucket has not answered yet" : report->text);
    lease_explain(why.text);
    lease_hold_until(self->valid_until_ms);
    return outcome;
}

struct renewer {
    struct host *host;
    struct bucket_lease *lease;
};

/* Renew the lease at once: of two servers that wrote at the same time, the second server wins. */
static enum outcome
renewer_open(void *arg, struct host *host, const void *lease, struct report *report)
{
    struct renewer *self = arg;

    self->host = host;
    self->lease = (struct bucket_lease *) (uintptr_t) lease;
    if (renew(self->lease, report) == REFUSED) {
        self->lease->is_held = false;
        return REFUSED;
    }
    host_wake_at(host, clock_ms() + RENEW_MS);
    return DONE;
}

/*
 * Renew the lease. After the loss of the lease, the server ends without another write, as in a
 * power cut. The journal has every acknowledged change.
 */
static void
renewer_woken(void *arg)
{
    const uint64_t now_ms = clock_ms();
    struct renewer *self = arg;
    struct report report;
    const enum outcome outcome = renew(self->lease, &report);

    if (outcome == REFUSED) {
        LOG(ERROR, "lease_lost", "reason=%s", log_quote(report.text));
        fprintf(stderr, "%sknarrd: %s\n", log_priority(LEVEL_ERROR), remedy_plain(report.text));
        fflush(NULL);
        _exit(EXIT_FAILURE);
    }
    if (outcome != DONE)
        LOG(WARN, "lease_not_renewed", "reason=%s", log_quote(report.text));
    host_wake_at(self->host, now_ms + (outcome == DONE ? RENEW_MS : RETRY_MS));
}

static void
renewer_close(void *arg)
{
    const struct renewer *self = arg;

    if (self->lease)
        release(self->lease);
}

const struct actor_kind bucket_lease_actor = {
    .name = "lease",
    .size = sizeof(struct renewer),
    .open = renewer_open,
    .close = renewer_close,
    .woken = renewer_woken,
};

#include "gateway/monitor/monitor.h"

#include "base/clock.h"
#include "base/health/assess.h"
#include "base/memory.h"
#include "client/backups/health.h"
#include "gateway/monitor/scan.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { ANSWER_MS = 5000, ROOM_POINTS = 5 };

struct watch {
    const struct conf *conf;
    struct knarr_identity identity;
    struct jobs *jobs;
    pthread_mutex_t mutex; /* protects the members below */
    struct watch_view view;
    char server[64];
    struct health ready_health; /* the verdict with ready_max_lag_s */
    struct watched *backups[BACKUPS_MAX];
    struct room primary, rooms[BACKUPS_MAX]; /* in the order of the configuration */
};

/* ---- the server's answer ----------------------------------------------------------------- */

struct answer { /* to one request */
    struct knarr_primary_status tally;
    struct health health, ready_health;
    struct counters counters;
    struct knarr_backup_status lags[BACKUPS_MAX];
    size_t count;
};

static const char *
own(const char *text)
{
    return memory_copy(text, strlen(text));
}

static bool
on_primary_status(void *context, const struct knarr_primary_status *tally)
{
    struct answer *answer = context;

    answer->tally = *tally;
    return true;
}

static void
lag_fini(struct knarr_backup_status *lag)
{
    free((char *) lag->backup);
    free((char *) lag->kind);
    free((char *) lag->address);
    free((char *) lag->state);
    free((char *) lag->oldest_uri);
    free((char *) lag->reason);
    free((char *) lag->gap);
}

static bool
on_lag(void *context, const struct knarr_backup_status *lag)
{
    struct answer *answer = context;
    struct knarr_backup_status *kept = &answer->lags[answer->count];

    *kept = *lag;
    kept->backup = own(lag->backup);
    kept->kind = own(lag->kind);
    kept->address = own(lag->address);
    kept->state = own(lag->state);
    kept->oldest_uri = own(lag->oldest_uri);
    kept->gap = own(lag->gap);
    kept->reason = own(lag->reason);
    return ++answer->count < BACKUPS_MAX;
}

static bool
on_counter(void *context, const struct knarr_counter *counter)
{
    struct counters *self = context;

    self->at = memory_resize(self->at, (self->count + 1) * sizeof *self->at);
    self->at[self->count++] = (struct knarr_counter){ own(counter->name), own(counter->subject),
        own(counter->outcome), counter->value };
    return true;
}

static void
counters_fini(struct counters *self)
{
    for (size_t i = 0; i < self->count; i++) {
        free((char *) self->at[i].name);
        free((char *) self->at[i].subject);
        free((char *) self->at[i].outcome);
    }
    free(self->at);
}

static struct counters
ask_counters(struct knarr *knarr)
{
    struct counters counters = { NULL, 0 };
    struct knarr_result result;

    knarr_counters(knarr, on_counter, &counters, &result);
    knarr_result_clear(&result);
    return counters;
}

/* ---- the state for requests -------------------------------------------------------------- */

static const struct room *
find_room(const struct watch *self, const char *backup)
{
    static const struct room unknown;

    for (size_t i = 0; i < self->conf->backup_count; i++)
        if (strcmp(self->conf->backups[i].name, backup) == 0)
            return &self->rooms[i];
    return &unknown;
}

static struct watched *
find(struct watch *self, const char *backup)
{
    for (size_t i = 0; i < self->view.count; i++)
        if (strcmp(self->backups[i]->lag.backup, backup) == 0)
            return self->backups[i];
    if (self->view.count == BACKUPS_MAX)
        return NULL;
    self->backups[self->view.count] = memory_new(sizeof(struct watched));
    self->backups[self->view.count]->room = find_room(self, backup);
    return self->backups[self->view.count++];
}

/* A new backup lacks only old files, which counts as no lag. */
static void
keep(struct watch *self, struct knarr_backup_status *take_lag)
{
    struct watched *backup = find(self, take_lag->backup);
    const bool is_new = strcmp(take_lag->state, "filling") == 0;
    const struct point point = { clock_ms(), is_new ? 0 : take_lag->lag_ms, take_lag->pending,
        take_lag->pending_bytes, take_lag->applied };

    if (!backup) {
        lag_fini(take_lag);
        return;
    }
    lag_fini(&backup->lag);
    backup->lag = *take_lag;
    points_add(&backup->points, &point);
}

/* Asks the server for all parts of the answer. The result tells of the first failure. */
static void
ask_server(const struct watch *self, struct knarr *knarr, struct answer *answer,
    struct knarr_result *result)
{
    const uint64_t ready_lag_ms = self->conf->settings.ready_max_lag_s * 1000;

    if (knarr_status(knarr, NULL, on_primary_status, on_lag, NULL, answer, result) != KNARR_DONE)
        return;
    if (ready_lag_ms > 0 &&
        health_fetch(knarr, ready_lag_ms, &answer->ready_health, result) != KNARR_DONE)
        return;
    if (health_fetch(knarr, 0, &answer->health, result) == KNARR_DONE)
        answer->counters = ask_counters(knarr);
}

static void
look(struct watch *self, struct knarr **knarr)
{
    struct answer answer = { .count = 0 };
    struct knarr_result result = { .outcome = KNARR_RETRY };

    if (!*knarr)
        *knarr = knarr_open(self->conf->endpoint, &self->identity, &result);
    if (*knarr)
        ask_server(self, *knarr, &answer, &result);
    if (result.outcome != KNARR_DONE)
        answer.health = health_of_failure(self->conf->endpoint, &result);
    pthread_mutex_lock(&self->mutex);
    counters_fini(&self->view.counters);
    health_fini(&self->view.health);
    health_fini(&self->view.redacted);
    health_fini(&self->ready_health);
    self->view.counters = answer.counters;
    self->view.health = answer.health;
    self->view.redacted = health_redact(&answer.health);
    self->ready_health = answer.ready_health;
    self->view.is_up = *knarr && result.outcome == KNARR_DONE;
    if (self->view.is_up) {
        snprintf(self->server, sizeof self->server, "%s", knarr_server(*knarr));
        self->view.tally = answer.tally;
    }
    for (size_t i = 0; i < answer.count; i++)
        keep(self, &answer.lags[i]);
    pthread_mutex_unlock(&self->mutex);
    knarr_result_clear(&result);
}

static void
ask_rooms(struct watch *self)
{
    room_ask(&self->primary, self->jobs);
    for (size_t i = 0; i < self->conf->backup_count; i++)
        room_ask(&self->rooms[i], self->jobs);
}

/* ---- the thread -------------------------------------------------------------------------- */

static void
sleep_until(uint64_t due_ms)
{
    const uint64_t now_ms = clock_ms(), left_ms = due_ms > now_ms ? due_ms - now_ms : 0;
    const struct timespec pause = { (time_t) (left_ms / 1000), (long) (left_ms % 1000) * 1000000 };

    nanosleep(&pause, NULL);
}

static void *
work(void *context)
{
    struct watch *self = context;
    struct knarr *knarr = NULL;

    for (size_t turn = 0;; turn++) {
        const uint64_t due_ms = clock_ms() + POINT_MS;

        if (turn % ROOM_POINTS == 0)
            ask_rooms(self);
        if (knarr)
            scan_follow(knarr);
        look(self, &knarr);
        sleep_until(due_ms);
    }
    return NULL;
}

struct watch *
watch_start(const struct conf *conf, const struct knarr_identity *identity, struct jobs *jobs)
{
    struct watch *self = memory_new(sizeof *self);
    pthread_t thread;

    self->conf = conf;
    self->identity = *identity;
    self->identity.timeout_ms = ANSWER_MS;
    self->jobs = jobs;
    self->view = (struct watch_view){ .health = health_assess(&(struct health_facts){
                                          .no_answer = "no request has ended yet" }),
        .server = self->server,
        .primary = &self->primary,
        .backups = self->backups };
    self->view.redacted = health_redact(&self->view.health);
    room_init(&self->primary, &conf->primary);
    for (size_t i = 0; i < conf->backup_count; i++)
        room_init(&self->rooms[i], &conf->backups[i]);
    pthread_mutex_init(&self->mutex, NULL);
    if (pthread_create(&thread, NULL, work, self) != 0)
        memory_exhausted();
    pthread_detach(thread);
    return self;
}

/* ---- access ------------------------------------------------------------------------------ */

const struct watch_view *
watch_open(struct watch *self)
{
    pthread_mutex_lock(&self->mutex);
    return &self->view;
}

void
watch_close(struct watch *self)
{
    pthread_mutex_unlock(&self->mutex);
}

const struct health *
watch_health(const struct watch_view *view, bool is_operator)
{
    return is_operator ? &view->health : &view->redacted;
}

bool
watch_is_late(struct watch *self, char reason[REPORT_TEXT_BYTES])
{
    const uint64_t max_lag_ms = self->conf->settings.ready_max_lag_s * 1000;
    const struct watch_view *view = watch_open(self);
    bool is_late = false;

    for (size_t i = 0; i < view->count && max_lag_ms > 0 && !is_late; i++) {
        const struct knarr_backup_status *lag = &view->backups[i]->lag;

        is_late = lag->lag_ms > max_lag_ms && strcmp(lag->state, "filling") != 0 &&
            !health_is_well(&self->ready_health, lag->backup);
        if (is_late)
            snprintf(reason, REPORT_TEXT_BYTES,
                "backup '%s' has lacked changes for %" PRIu64 " s%s%s", lag->backup,
                lag->lag_ms / 1000, *lag->reason ? ": " : "", lag->reason);
    }
    watch_close(self);
    return is_late;
}

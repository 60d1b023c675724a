#include "gateway/monitor/monitor.h"

#include "base/clock.h"
#include "base/health/assess.h"
#include "base/health/remedy.h"
#include "base/memory.h"
#include "base/system/thread.h"
#include "client/backups/health.h"
#include "client/folder.h"
#include "client/news.h"
#include "gateway/monitor/page_scan.h"
#include "gateway/monitor/verdict.h"

#include <dirent.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

enum {
    ANSWER_MS = 5000,
    AWAIT_MS = 1000,  /* for the first answer after a rest */
    SPACE_MS = 10000, /* between two measurements of the places */
};

struct monitor {
    const struct conf *conf;
    struct knarr_identity identity;
    struct jobs *jobs;
    struct wakeup *wakeup;
    struct condition *answered;
    struct mutex mutex;      /* protects the members below */
    uint64_t await_until_ms; /* requests wait for the next answer until then; NO_DEADLINE: a rest */
    struct monitor_view view;
    char server[64];
    struct folders folders;
    struct health ready_health; /* the verdict with ready_max_lag_s */
    struct monitored_backup *backups[BACKUPS_MAX];
    struct space primary, spaces[BACKUPS_MAX]; /* in the order of the configuration */
};

/* ---- the server's answer ----------------------------------------------------------------- */

struct server_state { /* to one request */
    struct knarr_primary_status primary_status;
    struct health health, ready_health;
    struct counters counters;
    struct folders folders;
    struct knarr_backup_status statuses[BACKUPS_MAX];
    size_t count;
    size_t accounts;
    char account[NAME_BYTES_MAX + 1]; /* the last one */
};

static const char *
copy_text(const char *text)
{
    return memory_copy(text, strlen(text));
}

static bool
on_primary_status(void *context, const struct knarr_primary_status *primary_status)
{
    struct server_state *answer = context;

    answer->primary_status = *primary_status;
    return true;
}

static void
backup_status_fini(struct knarr_backup_status *status)
{
    free((char *) status->backup);
    free((char *) status->kind);
    free((char *) status->address);
    free((char *) status->state);
    free((char *) status->oldest_uri);
    free((char *) status->reason);
    free((char *) status->gap);
    free((char *) status->served);
}

static bool
on_backup_status(void *context, const struct knarr_backup_status *status)
{
    struct server_state *answer = context;
    struct knarr_backup_status *copy = &answer->statuses[answer->count];

    *copy = *status;
    copy->backup = copy_text(status->backup);
    copy->kind = copy_text(status->kind);
    copy->address = copy_text(status->address);
    copy->state = copy_text(status->state);
    copy->oldest_uri = copy_text(status->oldest_uri);
    copy->gap = remedy_plain(memory_print("%s", status->gap));
    copy->reason = remedy_plain(memory_print("%s", status->reason));
    copy->served = copy_text(status->served);
    copy->region_trouble = ""; /* the verdict has it */
    copy->largest_count = 0;   /* the page does not show them */
    return ++answer->count < BACKUPS_MAX;
}

static bool
on_counter(void *context, const struct knarr_counter *counter)
{
    struct counters *self = context;

    self->at = memory_resize(self->at, (self->count + 1) * sizeof *self->at);
    self->at[self->count++] = (struct knarr_counter){ copy_text(counter->name),
        copy_text(counter->subject), copy_text(counter->label), counter->value };
    return true;
}

static void
counters_fini(struct counters *self)
{
    for (size_t i = 0; i < self->count; i++) {
        free((char *) self->at[i].name);
        free((char *) self->at[i].subject);
        free((char *) self->at[i].label);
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

/* Count the accounts if verdict.h needs them; else the disk may sleep. In a bucket, we find none. */
static void
count_accounts(const struct conf *conf, struct server_state *answer)
{
    bool is_needed = false;
    DIR *top;

    for (size_t i = 0; i < answer->health.count; i++)
        is_needed |= verdict_may_name_file(&answer->health.items[i]);
    top = is_needed && conf->primary.place ? opendir(conf->primary.place) : nullptr;
    if (!top)
        return;
    for (const struct dirent *entry; (entry = readdir(top));) {
        if (entry->d_name[0] == '.' || entry->d_type == DT_REG ||
            strcmp(entry->d_name, GATEWAY_ACCOUNT) == 0 ||
            name_is_internal(view_of(entry->d_name), true) ||
            name_belongs_to_system(view_of(entry->d_name)))
            continue;
        snprintf(answer->account, sizeof answer->account, "%s", entry->d_name);
        answer->accounts++;
    }
    closedir(top);
}

/* ---- the state for requests -------------------------------------------------------------- */

static const struct space *
find_space(const struct monitor *self, const char *backup)
{
    static const struct space unknown;

    for (size_t i = 0; i < self->conf->backup_count; i++)
        if (strcmp(self->conf->backups[i].name, backup) == 0)
            return &self->spaces[i];
    return &unknown;
}

static struct monitored_backup *
find_or_add_backup(struct monitor *self, const char *backup)
{
    for (size_t i = 0; i < self->view.count; i++)
        if (strcmp(self->backups[i]->status.backup, backup) == 0)
            return self->backups[i];
    if (self->view.count == BACKUPS_MAX)
        return NULL;
    self->backups[self->view.count] = memory_new(sizeof(struct monitored_backup));
    self->backups[self->view.count]->space = find_space(self, backup);
    return self->backups[self->view.count++];
}

/*
 * Store a backup's status, and add a sample.  A new backup lacks only old files, which counts as no
 * lag.
 */
static void
record_status(struct monitor *self, struct knarr_backup_status *take_status)
{
    struct monitored_backup *backup = find_or_add_backup(self, take_status->backup);
    const bool is_new = strcmp(take_status->state, "filling") == 0;
    const struct sample sample = { clock_ms(), is_new ? 0 : take_status->lag_ms,
        take_status->pending, take_status->pending_bytes, take_status->applied };

    if (!backup) {
        backup_status_fini(take_status);
        return;
    }
    backup_status_fini(&backup->status);
    backup->status = *take_status;
    samples_add(&backup->samples, &sample);
}

/* Ask the server for all parts of the answer.  The result tells of the first failure. */
static void
ask_server(const struct monitor *self, struct knarr *knarr, struct server_state *answer,
    struct knarr_result *result)
{
    const uint64_t ready_lag_ms = self->conf->settings.ready_max_lag_s * 1000;

    if (knarr_status(knarr, NULL, on_primary_status, on_backup_status, NULL, answer, result) !=
        KNARR_DONE)
        return;
    if (folders_ask(knarr, NULL, FOLDER_LIST, &answer->folders, result) != KNARR_DONE)
        return;
    if (ready_lag_ms > 0 &&
        health_fetch(knarr, ready_lag_ms, &answer->ready_health, result) != KNARR_DONE)
        return;
    if (health_fetch(knarr, 0, &answer->health, result) != KNARR_DONE)
        return;
    answer->counters = ask_counters(knarr);
    count_accounts(self->conf, answer);
}

static void
refresh(struct monitor *self, struct knarr **knarr)
{
    struct server_state answer = { .count = 0 };
    struct knarr_result result = { .outcome = KNARR_RETRY };

    if (!*knarr) {
        *knarr = knarr_open(self->conf->endpoint, &self->identity, &result);
        if (*knarr)
            news_become_monitor(*knarr);
    }
    if (*knarr)
        ask_server(self, *knarr, &answer, &result);
    if (result.outcome != KNARR_DONE)
        answer.health = health_of_failure(self->conf->endpoint, &result);
    mutex_lock(&self->mutex);
    counters_fini(&self->view.counters);
    folders_fini(&self->folders);
    health_fini(&self->view.health);
    health_fini(&self->ready_health);
    self->view.counters = answer.counters;
    self->folders = answer.folders;
    self->view.health = health_adapt(&answer.health);
    strcpy(self->view.only_account, answer.accounts == 1 ? answer.account : "");
    health_fini(&answer.health);
    self->ready_health = answer.ready_health;
    self->view.is_up = *knarr && result.outcome == KNARR_DONE;
    if (self->view.is_up) {
        snprintf(self->server, sizeof self->server, "%s", knarr_server(*knarr));
        self->view.primary_status = answer.primary_status;
    }
    for (size_t i = 0; i < answer.count; i++)
        record_status(self, &answer.statuses[i]);
    self->await_until_ms = 0;
    condition_wake(self->answered);
    mutex_unlock(&self->mutex);
    knarr_result_clear(&result);
}

static bool
is_paused(const struct monitor *self, const struct space *space)
{
    for (size_t i = 0; i < self->view.count; i++)
        if (self->backups[i]->space == space)
            return self->backups[i]->status.is_paused;
    return false;
}

/*
 * Measure the places that get changes. Only their markers stay in the kernel's cache, so a
 * measurement of another place could wake its disk.
 */
static void
refresh_spaces(struct monitor *self)
{
    space_refresh(&self->primary, self->jobs);
    for (size_t i = 0; i < self->conf->backup_count; i++)
        if (self->conf->backups[i].receives && !is_paused(self, &self->spaces[i]))
            space_refresh(&self->spaces[i], self->jobs);
}

/* ---- the thread -------------------------------------------------------------------------- */

static void
sleep_until(uint64_t due_ms)
{
    const uint64_t now_ms = clock_ms(), left_ms = due_ms > now_ms ? due_ms - now_ms : 0;
    const struct timespec pause = { (time_t) (left_ms / 1000), (long) (left_ms % 1000) * 1000000 };

    nanosleep(&pause, NULL);
}

/* Return true if the samples stay equal until the next change of a file. */
static bool
may_rest(const struct monitor *self)
{
    for (size_t i = 0; i < self->view.count; i++)
        if (self->backups[i]->status.pending > 0)
            return false;
    return self->view.is_up;
}

/* Sleep until a file changes or a request comes.  Then add the samples of that time. */
static void
rest(struct monitor *self, struct knarr *knarr)
{
    struct pollfd wakeup = { wakeup_fd(self->wakeup), POLLIN, 0 };

    if (news_await(knarr, &wakeup, 1, 0))
        return;
    mutex_lock(&self->mutex);
    self->await_until_ms = NO_DEADLINE;
    mutex_unlock(&self->mutex);
    news_await(knarr, &wakeup, 1, -1);
    mutex_lock(&self->mutex);
    self->await_until_ms = clock_ms() + AWAIT_MS;
    wakeup_clear(self->wakeup);
    for (size_t i = 0; i < self->view.count; i++)
        samples_repeat(&self->backups[i]->samples, clock_ms() - SAMPLE_MS / 2);
    mutex_unlock(&self->mutex);
}

static void *
run_thread(void *context)
{
    struct monitor *self = context;
    struct knarr *knarr = NULL;

    for (uint64_t spaces_due_ms = 0;;) {
        const uint64_t now_ms = clock_ms();
        const bool is_scanning = knarr && page_scan_poll(knarr);

        if (now_ms >= spaces_due_ms) {
            refresh_spaces(self);
            spaces_due_ms = now_ms + SPACE_MS;
        }
        refresh(self, &knarr);
        sleep_until(now_ms + SAMPLE_MS);
        if (!is_scanning && may_rest(self))
            rest(self, knarr);
    }
    return NULL;
}

struct monitor *
monitor_start(const struct conf *conf, const struct knarr_identity *identity, struct jobs *jobs)
{
    struct monitor *self = memory_new(sizeof *self);
    struct health silence =
        health_assess(&(struct health_facts){ .no_answer = "no request has ended yet" });
    pthread_t thread;

    self->conf = conf;
    self->identity = *identity;
    self->identity.timeout_ms = ANSWER_MS;
    self->jobs = jobs;
    self->view = (struct monitor_view){ .health = health_adapt(&silence),
        .server = self->server,
        .primary = &self->primary,
        .backups = self->backups };
    health_fini(&silence);
    self->view.folders = &self->folders;
    space_init(&self->primary, &conf->primary);
    for (size_t i = 0; i < conf->backup_count; i++)
        space_init(&self->spaces[i], &conf->backups[i]);
    mutex_init(&self->mutex);
    self->answered = condition_new();
    self->wakeup = wakeup_new();
    if (!self->wakeup || pthread_create(&thread, NULL, run_thread, self) != 0)
        memory_exhausted();
    pthread_detach(thread);
    return self;
}

/* ---- access ------------------------------------------------------------------------------ */

void
monitor_wake(struct monitor *self)
{
    wakeup_set(self->wakeup);
}

bool
monitor_await(struct monitor *self, bool may_wait)
{
    const uint64_t until_ms = clock_ms() + AWAIT_MS;
    bool must_wait;

    mutex_lock(&self->mutex);
    if (self->await_until_ms == NO_DEADLINE)
        monitor_wake(self);
    while (may_wait && clock_ms() < MIN(until_ms, self->await_until_ms))
        condition_wait(self->answered, &self->mutex, until_ms);
    must_wait = !may_wait && clock_ms() < self->await_until_ms;
    mutex_unlock(&self->mutex);
    return !must_wait;
}

const struct monitor_view *
monitor_lock(struct monitor *self)
{
    mutex_lock(&self->mutex);
    return &self->view;
}

void
monitor_unlock(struct monitor *self)
{
    mutex_unlock(&self->mutex);
}

bool
monitor_has_dead_api(struct monitor *self, char reason[REPORT_TEXT_BYTES])
{
    const struct health *health;

    monitor_await(self, true);
    health = &monitor_lock(self)->health;
    reason[0] = '\0';
    for (size_t i = 0; i < health->count; i++)
        if (health_code_find(view_of(health->items[i].code)) == HEALTH_API_DOWN)
            snprintf(reason, REPORT_TEXT_BYTES, "%s", health->items[i].text);
    monitor_unlock(self);
    return reason[0] != '\0';
}

bool
monitor_is_late(struct monitor *self, char reason[REPORT_TEXT_BYTES])
{
    const uint64_t max_lag_ms = self->conf->settings.ready_max_lag_s * 1000;
    const struct monitor_view *view;
    bool is_late = false;

    if (max_lag_ms == 0)
        return false;
    monitor_await(self, true);
    view = monitor_lock(self);
    for (size_t i = 0; i < view->count && !is_late; i++) {
        const struct knarr_backup_status *status = &view->backups[i]->status;

        is_late = status->lag_ms > max_lag_ms && strcmp(status->state, "filling") != 0 &&
            !health_is_ok_for(&self->ready_health, status->backup);
        if (is_late)
            snprintf(reason, REPORT_TEXT_BYTES,
                "backup '%s' has lacked changes for %" PRIu64 " s%s%s", status->backup,
                status->lag_ms / 1000, *status->reason ? ": " : "", status->reason);
    }
    monitor_unlock(self);
    return is_late;
}

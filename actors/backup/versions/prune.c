#include "actors/backup/versions/prune.h"

#include "actors/backup/versions/versions.h"

#include "actors/backup/core/alarms.h"
#include "actors/backup/progress/progress.h"
#include "actors/manifest/query.h"
#include "backends/request.h"
#include "base/cleanup.h"
#include "base/clock.h"
#include "base/disk.h"
#include "base/health/remedy.h"
#include "base/log.h"
#include "conf/retention.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>
#include <unistd.h>

enum { WATCH_MS = 1000, FIRST_POINT_MS = 10000, COMMAND_DELAY_S = 60, COARSE_TIME_S = 4 };

struct prune {
    struct prune_scope scope;
    bool removes, overrules_alarms;
    uint64_t ticket; /* of the router's request */
    uint64_t began_ms;
    uint64_t bytes;
    char path[];
};

/* ---- what goes ------------------------------------------------------------------------------ */

bool
prune_applies_settings(const struct prune_scope *scope, uint64_t keep_days, uint64_t keep_months,
    uint64_t now_ns)
{
    const uint64_t reach_ns =
        retention_reach_days((struct keep_settings){ keep_days, keep_months }) * DAY_NS;

    return !scope->path[0] && scope->before_ns + reach_ns + COMMAND_DELAY_S * SECOND_NS >= now_ns;
}

static enum outcome
measure_versions(struct job *job, struct prune *prune, struct report *report)
{
    struct manifest *manifest = &job->backup->manifest;
    const struct backend_args *set = &job->backup->args.backend;
    struct prune_scope scope = prune->scope;

    if (prune_applies_settings(&scope, set->keep_days, set->keep_months, clock_wall_ns()))
        prune_add_expiry(manifest, &scope,
            (struct keep_settings){ set->keep_days, set->keep_months });
    prune->bytes = prune_measure(manifest, &scope, ARRIVAL_MAX, job->fiber);
    prune_describe_losses(manifest, &scope, job->fiber, report->text);
    bytes_free(&scope.spared);
    return DONE;
}

static bool
is_held(const struct backup *self, const struct prune *prune, struct message_alarm *alarm)
{
    return !prune->overrules_alarms &&
        alarms_hold(bytes_view(&self->prune.alarms), prune->path, alarm);
}

/* ---- the removal ---------------------------------------------------------------------------- */

/* Return false if some content of the scope remains. An alarm may begin while we work. */
static bool
free_content(struct job *job, struct prune *prune, bool is_last_resort)
{
    struct manifest *manifest = &job->backup->manifest;
    struct item_pages pages = { ITEMS_VERSIONS, .directory = "/" };
    struct prune_cache cache = { manifest, &prune->scope, .known = NULL };
    const struct item *prior = &job->old;
    struct message_alarm alarm;
    bool is_complete = true;

    while (job_await_index(job) && manifest_next_page(manifest, &pages)) {
        while (item_pages_next(&pages)) {
            if (!expiry_await_item(job, pages.item.path) || !item_is_history(prior) ||
                !prune_cache_covers(&cache, prior))
                continue;
            if (!is_held(job->backup, prune, &alarm) &&
                expiry_free_content(job, prior,
                    is_last_resort && view_begins(prior->row.path, PRIOR_DIRECTORY)))
                prune->bytes += prior->copy.stored.size;
            else
                is_complete = false;
        }
        fiber_pause(job->fiber);
    }
    item_pages_fini(&pages);
    prune_cache_fini(&cache);
    return is_complete;
}

/* Forget the points or the old rows that have ended before the new first point. */
static void
forget_before(struct job *job, const char *directory, const struct prune_scope *scope,
    const struct history_point *first)
{
    struct manifest *manifest = &job->backup->manifest;
    struct item_pages pages = { ITEMS_BELOW, .directory = directory };
    const struct message_item *row = &pages.item.row;

    while (job_await_index(job) && manifest_next_page(manifest, &pages)) {
        while (item_pages_next(&pages)) {
            const bool has_ended = row->end_arrival > 0 && row->end_arrival <= first->arrival &&
                prune_covers(scope, row) && !expiry_was_never_replaced(manifest, row);

            if (row->kind == NO_ROW ? row->arrival < first->arrival : has_ended) {
                expiry_note_removal(job->backup, &pages.item);
                manifest_forget(manifest, pages.item.path);
            }
        }
        fiber_pause(job->fiber);
    }
    item_pages_fini(&pages);
}

/* Let the history begin at this point. False: the job is cancelled. */
static bool
begin_history_at(struct job *job, const struct prune_scope *scope,
    const struct history_point *first)
{
    forget_before(job, KEPT_POINTS, scope, first);
    forget_before(job, OLD_ROWS, scope, first);
    if (!job_await_index(job))
        return false;
    catalog_priors_make_all_due(job->backup->manifest.index);
    return true;
}

/* Let the history begin at the newest point of the scope. It is no whole month if its state had ended. */
static void
shorten_history(struct job *job, const struct prune_scope *scope, bool applies_settings)
{
    struct backup *self = job->backup;
    struct message_segment *head = &self->manifest.head;
    const struct history_point first = history_last_point(&self->manifest, scope->before_ns);
    const bool has_lasted =
        first.end_ns > 0 ? scope->before_ns < first.end_ns : first.arrival == head->point_arrival;

    head->complete_ns = MAX(head->complete_ns, first.since_ns);
    if (first.arrival > 0) {
        head->months_ns = MAX(head->months_ns, first.since_ns + !has_lasted);
        head->shortened_ns = 0;
    }
    /* A shorter retention period would end the held versions, too. */
    if (begin_history_at(job, scope, &first) && applies_settings &&
        self->prune.alarms.length == 0) {
        head->keep_days = MIN(head->keep_days, self->args.backend.keep_days);
        head->keep_months = MIN(head->keep_months, self->args.backend.keep_months);
    }
}

/* Have a segment record what has gone, and let the waiting rows use the space. */
static enum outcome
record_removal(struct job *job, enum note note, const char *path, uint64_t time_ns,
    struct report *report)
{
    struct backup *self = job->backup;

    manifest_want_segment(&self->manifest);
    retries_note_solved(self, CAUSE_NO_SPACE);
    if (job_await_manifest(job, report) != DONE || !job_await_index(job))
        return RETRY;
    if (self->rounds.is_full) /* the note may fit only now */
        freed_note(job, note, path, time_ns);
    else
        freed_remove_note(job, note, path, time_ns);
    return DONE;
}

/*
 * Content that a pending row could use goes only as the last resort of a full place. The server then
 * sends it again, which it could not do for redirected content. Without that resort:
 *
 *     1. Ransomware fills the place, and the user restores her files.
 *     2. Their rows want the content of the versions, but not even a segment fits any more.
 *     3. The rows wait for a prune, and the prune waits for the rows.
 *
 * Invariant V5 in versions.h: a full place is no dead end.
 * Test: a_prune_of_a_full_place_frees_content_that_a_waiting_row_wants, in
 * backup_full_place_test.c.
 */
static enum outcome
remove_versions(struct job *job, struct prune *prune, struct report *report)
{
    struct backup *self = job->backup;
    const bool applies_settings = prune_applies_settings(&prune->scope,
        self->args.backend.keep_days, self->args.backend.keep_months, clock_wall_ns());
    bool is_complete;

    if (job_await_manifest(job, report) != DONE) /* for the newest point */
        return RETRY;
    freed_note(job, NOTE_PRUNE, prune->path, prune->scope.before_ns);
    is_complete = free_content(job, prune, false);
    if (!is_complete && prune->bytes == 0)
        is_complete = free_content(job, prune, true);
    if (is_complete && !prune->path[0])
        shorten_history(job, &prune->scope, applies_settings);
    LOG(WARN, "versions_freed", "backup=%s before_ns=%" PRIu64 " bytes=%" PRIu64 " complete=%s",
        log_quote(self->args.backend.name), prune->scope.before_ns, prune->bytes,
        is_complete && !fiber_is_cancelled(job->fiber) ? "yes" : "no");
    self->manifest.wants_shrink = catalog_should_shrink(self->manifest.index);
    if (record_removal(job, NOTE_PRUNE, prune->path, prune->scope.before_ns, report) != DONE)
        return RETRY;
    if (is_complete || prune->bytes > 0)
        return DONE;
    return report_set(report, REFUSED, CAUSE_BUSY,
        "'%s' cannot free these versions now: pending changes may need them. See " CMD
        "knarr status" CMD_END,
        self->args.backend.name);
}

/*
 * Return the time of use by which the old rows of the scope have ended. A date would not do for the
 * note of a month:
 *
 *     1. The clock is years ahead while a version ends, and is then corrected.
 *     2. We give up the month of that version, and crash before a segment fits.
 *     3. The version has ended after the month's date, so a scan reports it as damaged.
 *
 * Test: a_scan_does_not_miss_a_given_up_month_after_the_clock_has_gone_back, in
 * backup_months_test.c.
 */
static uint64_t
last_end_ns(struct job *job, const struct prune_scope *scope)
{
    struct item_pages pages = { ITEMS_BELOW, .directory = OLD_ROWS };
    uint64_t end_ns = 1; /* a file's time of 0 would mean "now" */

    while (job_await_index(job) && manifest_next_page(&job->backup->manifest, &pages)) {
        while (item_pages_next(&pages))
            if (prune_covers(scope, &pages.item.row))
                end_ns = MAX(end_ns, pages.item.row.end_use_ns);
        fiber_pause(job->fiber);
    }
    item_pages_fini(&pages);
    return end_ns;
}

/* Content that cannot go yet loses its rows all the same, and so expires later. */
void
prune_oldest_month(struct job *job)
{
    struct backup *self = job->backup;
    struct message_segment *head = &self->manifest.head;
    const struct retention r = expiry_retention(self);
    struct history_point first;
    struct report ignored;

    if (!self->expiry.wants_room || !months_can_help(job) || !months_find_spare(self, &r, &first))
        return;
    AUTO_FREE struct prune *prune = memory_new(sizeof *prune + 1);

    prune->scope = (struct prune_scope){ prune->path, MIN(first.since_ns, head->clock_ns),
        .last_arrival = first.arrival, .last_use_ns = r.now_ns - r.keep_ns };
    head->given_up_ns = r.now_ns;
    head->shortened_ns = prune->scope.before_ns;
    head->complete_ns = MAX(head->complete_ns, MIN(head->shortened_ns, head->clock_ns - r.keep_ns));
    const uint64_t end_ns = last_end_ns(job, &prune->scope);

    freed_note(job, NOTE_MONTH, "", end_ns);
    free_content(job, prune, false);
    LOG(WARN, "month_given_up", "backup=%s history_ns=%" PRIu64 " bytes=%" PRIu64,
        log_quote(self->args.backend.name), head->shortened_ns, prune->bytes);
    if (begin_history_at(job, &prune->scope, &first))
        record_removal(job, NOTE_MONTH, "", end_ns, &ignored);
}

/*
 * Let the old rows of the point in force expire. A crash may bring the point back as a month's end, so
 * a note must describe them. No earlier month is left whose damage it could hide.
 *
 * Test: the scene unsaved_end_of_the_last_month.
 */
void
prune_point_in_force(struct job *job)
{
    struct backup *self = job->backup;
    struct report ignored;

    if (self->manifest.head.keep_months == 0 || !self->point.lacks_room || !job_await_index(job))
        return;
    const struct retention r = expiry_retention(self);
    const uint64_t end_ns = r.now_ns - MIN(r.keep_ns, r.now_ns - 1);

    if (!months_spare_point_in_force(self, &r) || !expiry_has_reviews(self, &r) ||
        !months_can_help(job))
        return;
    freed_note(job, NOTE_MONTH, "", end_ns);
    self->expiry.may_end_point = true;
    expiry_review_all(job);
    self->expiry.may_end_point = false;
    record_removal(job, NOTE_MONTH, "", end_ns, &ignored);
}

/* ---- orders --------------------------------------------------------------------------------- */

static void
answer(struct backup *self, const struct prune *prune, enum outcome outcome,
    const struct report *report)
{
    if (!self->args.relay)
        host_post(self->host, "router",
            &(struct message){ .tag = ADMIN_RESPONSE,
                .admin_response = { .request = prune->ticket,
                    .outcome = outcome,
                    .cause = report->cause,
                    .reason = view_of(report->text),
                    .count = prune->bytes } },
            NULL);
}

static void
begin(struct backup *self, const struct message_access *m, bool overrules_alarms)
{
    struct prune *prune = memory_new(sizeof *prune + m->path.length + 1);

    *prune = (struct prune){ { prune->path, .before_ns = m->before_ns }, m->removes,
        overrules_alarms, .ticket = m->ticket, .began_ms = clock_ms() };
    snprintf(prune->path, m->path.length + 1, "%.*s", VIEW(m->path));
    self->prune.running = prune;
    rounds_want(self, ROUND_NOW); /* empties the intake log */
}

static void
end(struct backup *self, enum outcome outcome, const struct report *report)
{
    if (self->prune.running)
        answer(self, self->prune.running, outcome, report);
    free(self->prune.running);
    self->prune = (struct pruning){ .alarms = self->prune.alarms };
}

void
prune_ask(struct backup *self, const struct message_access *m)
{
    struct report report;

    if (!self->args.relay && !self->prune.running &&
        (self->phase == OPENING || self->phase == FOLLOWING)) {
        begin(self, m, false);
        return;
    }
    report_set(&report, REFUSED, CAUSE_BUSY, "'%s' %s", self->args.backend.name,
        self->prune.running ? "is busy with another prune"
                            : "is paused or down, so nothing was removed. See " CMD
                              "knarr status" CMD_END);
    answer(self, &(struct prune){ .ticket = m->ticket }, REFUSED, &report);
}

static const char *
order_path(bool overrules_alarms)
{
    return overrules_alarms ? "/" PRUNE_OVERRULING_ORDER : "/" PRUNE_ORDER;
}

/* Begin the prune of an order, if root or the owner of the place has written that file. */
static void
read_order(struct backup *self, int directory, uid_t owner, bool overrules_alarms)
{
    const int file = disk->openat(directory, order_path(overrules_alarms) + 1,
        O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC, 0);
    char path[PATH_BYTES_MAX];
    struct reading order = { .path = order_path(overrules_alarms),
        .into = path,
        .length = sizeof path };
    struct report ignored;
    struct stat found;

    if (file < 0)
        return;
    if (disk->stat(file, &found) == 0 &&
        (found.st_uid == 0 || found.st_uid == owner || found.st_uid == geteuid()) &&
        blocking_read(backup_place(self, NULL), &order, &ignored) == DONE)
        begin(self,
            &(struct message_access){ .path = { path, order.got },
                .before_ns = order.entry.mtime_ns,
                .removes = true },
            overrules_alarms);
    disk->close(file);
}

/*
 * Look for an order. The kernel caches the time of an open directory, so the disk can sleep.
 *
 * An order may come too soon to change that time, so we trust it only after a few seconds. Our clock
 * cannot tell whether it is old enough, because a NAS stamps the directory by its own. See "the
 * clock of its disk is behind" in tests/stories/versions/versions_story.py.
 */
void
prune_watch(struct backup *self)
{
    struct pruning *watch = &self->prune;
    struct stat place;
    int directory;

    if (!self->args.relay || !self->args.kind->directory || watch->running ||
        clock_ms() < watch->next_ms)
        return;
    watch->next_ms = clock_ms() + WATCH_MS;
    directory = self->args.kind->directory(self->backend);
    if (disk->stat(directory, &place) != 0)
        return;
    if ((uint64_t) place.st_mtime != watch->mtime_s)
        watch->doubts_until_ms = clock_ms() + COARSE_TIME_S * 1000;
    watch->mtime_s = (uint64_t) place.st_mtime;
    if (watch->doubts_until_ms == 0)
        return;
    if (clock_ms() > watch->doubts_until_ms)
        watch->doubts_until_ms = 0;
    read_order(self, directory, place.st_uid, false);
    if (!watch->running)
        read_order(self, directory, place.st_uid, true);
}

/* Tell a worker's operator of the alarm. If that fails, the command still sees that nothing is freed. */
static void
write_refusal(int directory)
{
    const int file =
        disk->openat(directory, PRUNE_REFUSAL, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0644);

    if (file >= 0)
        disk->close(file);
}

static void
answer_order(struct backup *self, const struct prune *prune)
{
    const int directory = self->args.kind->directory(self->backend);
    struct message_alarm alarm;

    if (is_held(self, prune, &alarm))
        write_refusal(directory);
    disk->unlinkat(directory, order_path(prune->overrules_alarms) + 1, 0);
}

/*
 * Return true if the prune should wait. A session frees nothing before its first recovery point,
 * and the prune that `knarr key encrypt` prints comes right after a restart. We wait only briefly,
 * because a backup that is full or far behind may not reach that point soon.
 */
static bool
awaits_first_point(const struct backup *self, const struct prune *prune)
{
    return prune->removes && !self->point.is_saved && !self->point.lacks_room &&
        clock_ms() < prune->began_ms + FIRST_POINT_MS;
}

bool
prune_is_preview(const struct backup *self)
{
    return self->prune.running && !self->prune.running->removes;
}

void
prune_run(struct job *job)
{
    struct backup *self = job->backup;
    struct prune *prune = self->prune.running;
    struct report report = { CAUSE_NONE, "" };
    struct message_alarm alarm;
    enum outcome outcome = DONE;

    if (!is_held(self, prune, &alarm)) {
        if (awaits_first_point(self, prune))
            return;
        outcome = prune->removes ? remove_versions(job, prune, &report)
                                 : measure_versions(job, prune, &report);
    }
    if (fiber_is_cancelled(job->fiber))
        return;
    if (is_held(self, prune, &alarm)) /* perhaps only by now */
        outcome = alarm_refuse(&alarm, &report);
    if (self->args.relay)
        answer_order(self, prune);
    end(self, outcome, &report);
}

void
prune_drop(struct backup *self)
{
    end(self, RETRY, &(struct report){ CAUSE_BUSY, "the backup was closed during the prune" });
}

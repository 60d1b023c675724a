#include "actors/backup/versions/prune.h"

#include "actors/backup/versions/versions.h"

#include "actors/backup/manifest/query.h"
#include "actors/backup/progress/progress.h"
#include "backends/request.h"
#include "base/clock.h"
#include "base/disk.h"
#include "base/health/remedy.h"
#include "base/log.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>
#include <unistd.h>

enum { WATCH_MS = 1000, FIRST_POINT_MS = 10000, COMMAND_DELAY_S = 60, COARSE_TIME_S = 4 };

struct prune {
    struct prune_scope scope;
    bool removes;
    uint64_t ticket; /* of the router's request */
    uint64_t began_ms;
    uint64_t bytes;
    char path[];
};

/* ---- what goes ------------------------------------------------------------------------------ */

bool
prune_covers(const struct prune_scope *scope, const struct message_item *old)
{
    const bool has_path = !scope->path[0] || view_is(old->origin, scope->path) ||
        (old->origin.length > 0 && path_is_under(old->origin, view_of(scope->path)));

    return has_path && old->end_ns <= scope->before_ns;
}

uint64_t
prune_keep_days(const struct prune_scope *scope, uint64_t recorded_days, uint64_t set_days,
    uint64_t now_ns)
{
    const bool reaches_setting =
        scope->before_ns + set_days * DAY_NS + COMMAND_DELAY_S * SECOND_NS >= now_ns;

    return !scope->path[0] && reaches_setting ? MIN(recorded_days, set_days) : recorded_days;
}

/*
 * Return the time at which the content has ended. After a crash, a row may still name a redirected
 * file's content by its path, so we go by how long we have kept it. Other content without a row serves
 * no version, and we may have found it long after its end, so any prune frees it.
 */
static uint64_t
content_end_ns(const struct message_segment *head, const struct message_item *prior)
{
    const uint64_t kept_ns = head->use_ns - MIN(prior->end_use_ns, head->use_ns);

    if (prior->end_ns != UNKNOWN_NS || view_begins(prior->path, PRIOR_DIRECTORY))
        return prior->end_ns;
    return head->clock_ns - MIN(kept_ns, head->clock_ns);
}

/* Return true if the scope covers all old rows of the content, or, without any, its own end. */
static bool
covers_content(struct manifest *manifest, const struct prune_scope *scope, const struct item *prior)
{
    struct item_search searches[] = {
        { ITEMS_ROWS_WITH, .number = manifest_key(content_hash_view(prior->copy.hash)) },
        { ITEMS_CHAIN_ROWS, .number = prior->copy.chain },
    };
    struct item old = { .path = NULL };
    struct message_item own = prior->row;
    bool is_covered = true, has_row = false;

    for (size_t i = 0; i < sizeof searches / sizeof *searches; i++)
        while (is_covered && manifest_first(manifest, searches[i], &old)) {
            is_covered = prune_covers(scope, &old.row);
            has_row = true;
            searches[i].arrival = MAX(old.row.arrival, 1);
        }
    item_fini(&old);
    own.end_ns = content_end_ns(&manifest->head, &own);
    return has_row ? is_covered : prune_covers(scope, &own);
}

uint64_t
prune_measure(struct manifest *manifest, const struct prune_scope *scope, uint64_t last_arrival,
    struct fiber *fiber)
{
    struct item_pages pages = { ITEMS_VERSIONS, .directory = "/" };
    uint64_t bytes = 0;

    while (!fiber_is_cancelled(fiber) && manifest_next_page(manifest, &pages)) {
        while (item_pages_next(&pages))
            if (pages.item.row.end_arrival <= last_arrival &&
                covers_content(manifest, scope, &pages.item))
                bytes += pages.item.copy.stored.size;
        fiber_pause(fiber);
    }
    item_pages_fini(&pages);
    return bytes;
}

/* ---- the removal ---------------------------------------------------------------------------- */

/* Return false if some content of the scope remains. */
static bool
free_content(struct job *job, struct prune *prune)
{
    struct manifest *manifest = &job->backup->manifest;
    struct item_pages pages = { ITEMS_VERSIONS, .directory = "/" };
    const struct item *prior = &job->old;
    bool is_complete = true;

    while (job_await_index(job) && manifest_next_page(manifest, &pages)) {
        while (item_pages_next(&pages)) {
            if (!expiry_await_item(job, pages.item.path) || !item_is_history(prior) ||
                !covers_content(manifest, &prune->scope, prior))
                continue;
            if (expiry_free_content(job, prior))
                prune->bytes += prior->copy.stored.size;
            else
                is_complete = false;
        }
        fiber_pause(job->fiber);
    }
    item_pages_fini(&pages);
    return is_complete;
}

/* Forget the points or the old rows that have ended before the new first point. */
static void
forget_before(struct job *job, const char *directory, const struct history_point *first)
{
    struct manifest *manifest = &job->backup->manifest;
    struct item_pages pages = { ITEMS_BELOW, .directory = directory };
    const struct message_item *row = &pages.item.row;

    while (job_await_index(job) && manifest_next_page(manifest, &pages)) {
        while (item_pages_next(&pages)) {
            const bool has_ended = row->end_arrival > 0 && row->end_arrival <= first->arrival &&
                prune_covers(&job->backup->prune.running->scope, row);

            if (row->kind == NO_ROW ? row->arrival < first->arrival : has_ended) {
                expiry_note_removal(job->backup, &pages.item);
                manifest_forget(manifest, pages.item.path);
            }
        }
        fiber_pause(job->fiber);
    }
    item_pages_fini(&pages);
}

/* Let the history begin at the newest point of the scope. */
static void
shorten_history(struct job *job, const struct prune_scope *scope, uint64_t keep_days)
{
    struct manifest *manifest = &job->backup->manifest;
    struct message_segment *head = &manifest->head;
    struct history_page page = { .end = NULL };

    history_page(&(struct history){ .manifest = manifest },
        &(struct history_query){ "/", .scope = SCOPE_PATH, .at_ns = scope->before_ns }, &page);
    head->complete_ns = MAX(head->complete_ns, page.span.point.since_ns);
    forget_before(job, KEPT_POINTS, &page.span.point);
    forget_before(job, OLD_ROWS, &page.span.point);
    history_page_fini(&page);
    if (!job_await_index(job))
        return;
    head->keep_days = keep_days;
    catalog_priors_make_all_due(manifest->index);
}

static enum outcome
remove_versions(struct job *job, struct prune *prune, struct report *report)
{
    struct backup *self = job->backup;
    const uint64_t keep_days = prune_keep_days(&prune->scope, self->manifest.head.keep_days,
        self->args.backend.keep_days, clock_wall_ns());
    bool is_complete;

    if (job_await_manifest(job, report) != DONE) /* for the newest point */
        return RETRY;
    is_complete = free_content(job, prune);
    if (is_complete && !prune->path[0])
        shorten_history(job, &prune->scope, keep_days);
    LOG(WARN, "versions_freed", "backup=%s before_ns=%" PRIu64 " bytes=%" PRIu64 " complete=%s",
        log_quote(self->args.backend.name), prune->scope.before_ns, prune->bytes,
        is_complete && !fiber_is_cancelled(job->fiber) ? "yes" : "no");
    manifest_want_segment(&self->manifest);
    retries_note_solved(self, CAUSE_NO_SPACE);
    if (job_await_manifest(job, report) != DONE)
        return RETRY;
    if (is_complete || prune->bytes > 0)
        return DONE;
    return report_set(report, REFUSED, CAUSE_BUSY,
        "'%s' cannot free these versions now: pending changes may need them. See " CMD
        "knarr status" CMD_END,
        self->args.backend.name);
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
begin(struct backup *self, const struct message_access *m)
{
    struct prune *prune = memory_new(sizeof *prune + m->path.length + 1);

    *prune = (struct prune){ { prune->path, m->before_ns }, m->removes, .ticket = m->ticket,
        .began_ms = clock_ms() };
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
    self->prune = (struct pruning){ .running = NULL };
}

void
prune_ask(struct backup *self, const struct message_access *m)
{
    struct report report;

    if (!self->args.relay && !self->prune.running &&
        (self->phase == OPENING || self->phase == FOLLOWING)) {
        begin(self, m);
        return;
    }
    report_set(&report, REFUSED, CAUSE_BUSY, "'%s' %s", self->args.backend.name,
        self->prune.running ? "is busy with another prune"
                            : "is paused or down, so nothing was removed. See " CMD
                              "knarr status" CMD_END);
    answer(self, &(struct prune){ .ticket = m->ticket }, REFUSED, &report);
}

/* Begin the prune of a PRUNE_ORDER, if root or the owner of the place has written that file. */
static void
read_order(struct backup *self, int directory, uid_t owner)
{
    const int file =
        disk->openat(directory, PRUNE_ORDER, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC, 0);
    char path[PATH_BYTES_MAX];
    struct reading order = { .path = "/" PRUNE_ORDER, .into = path, .length = sizeof path };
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
                .removes = true });
    disk->close(file);
}

/* Look for an order. The kernel caches the time of an open directory, so the disk can sleep. */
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
    if (disk->stat(directory, &place) != 0 || (uint64_t) place.st_mtime == watch->checked_s)
        return;
    if ((uint64_t) place.st_mtime + COARSE_TIME_S < clock_wall_ns() / SECOND_NS)
        watch->checked_s = (uint64_t) place.st_mtime;
    read_order(self, directory, place.st_uid);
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

void
prune_run(struct job *job)
{
    struct backup *self = job->backup;
    struct prune *prune = self->prune.running;
    struct report report = { CAUSE_NONE, "" };
    enum outcome outcome = DONE;

    if (awaits_first_point(self, prune))
        return;
    if (prune->removes)
        outcome = remove_versions(job, prune, &report);
    else
        prune->bytes = prune_measure(&self->manifest, &prune->scope, ARRIVAL_MAX, job->fiber);
    if (fiber_is_cancelled(job->fiber))
        return;
    if (self->args.relay)
        disk->unlinkat(self->args.kind->directory(self->backend), PRUNE_ORDER, 0);
    end(self, outcome, &report);
}

void
prune_drop(struct backup *self)
{
    end(self, RETRY, &(struct report){ CAUSE_BUSY, "the backup was closed during the prune" });
}

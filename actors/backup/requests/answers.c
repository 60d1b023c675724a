/*
 * answers - the backup's answers to the server's questions about its history.
 *
 * A backup that is paused or down has no open manifest. We then open it only for the questions, and
 * close it a second after the last one, so that the disk can be unmounted.
 */
#include "actors/backup/requests/requests.h"

#include "actors/backup/claim/claim.h"
#include "actors/backup/progress/progress.h"
#include "actors/manifest/query.h"
#include "base/clock.h"
#include "base/fault/fault.h"

#include <sys/param.h>

enum { LINGER_MS = 1000, POLL_MS = 20 };

/* ---- the manifest of a closed place --------------------------------------------------------- */

bool
answers_must_wait(const struct backup *self)
{
    return self->phase == OPENING || self->rounds.is_saving;
}

static const struct marker *
marker_of(const struct backup *self)
{
    return self->args.frozen ? self->args.frozen : &self->claim->marker;
}

/* Use the index of the last session, if its disk is writable. A backup never saves it here. */
static enum outcome
open_closed_manifest(struct backup *self, struct fiber *fiber, struct report *report)
{
    const struct claim *claim = self->claim;
    const char *id =
        marker_of(self)->id[0] ? marker_of(self)->id : claim->places.backups[claim->index].id;
    struct manifest *manifest = &self->accesses.answers.manifest;
    char *path = self->args.frozen && self->args.indexes[0]
        ? claim_make_index(self, id)
        : memory_print("%s/%s", self->args.indexes, id);
    enum outcome outcome = DONE;

    self->accesses.answers.is_opening = true;
    if (self->args.indexes[0] && id[0])
        outcome = manifest_open(manifest, backup_place(self, fiber), path, report);
    if (outcome == DONE && manifest->index && self->args.frozen)
        frozen_save_index(manifest);
    if (!manifest->index ||
        catalog_is_broken(manifest->index, &(struct report){ CAUSE_NONE, "" })) {
        manifest_close(manifest);
        outcome = manifest_open(manifest, backup_place(self, fiber), NULL, report);
    }
    if (outcome != DONE)
        manifest_close(manifest);
    self->accesses.answers.is_opening = false;
    host_wake_at(self->host, 0);
    free(path);
    return outcome;
}

void
answers_work(struct backup *self)
{
    if (!self->accesses.answers.manifest.index || self->accesses.answers.is_opening)
        return;
    if (clock_ms() >= self->accesses.answers.close_ms)
        manifest_close(&self->accesses.answers.manifest);
    else
        host_wake_at(self->host, self->accesses.answers.close_ms);
}

/* ---- the three questions -------------------------------------------------------------------- */

static int
compare_paths(const void *one, const void *other)
{
    return strcmp((*(const struct item *const *) one)->path,
        (*(const struct item *const *) other)->path);
}

static void
add_pending(const struct backup *self, struct view top, struct history *history)
{
    history->pending = memory_new((1 + HASH_COUNT(self->jobs.by_path)) * sizeof(struct item *));
    for (const struct job *job = self->jobs.by_path; job; job = job->hh.next)
        if (path_overlaps(job->item.row.path, top))
            history->pending[history->pending_count++] = &job->item;
    qsort(history->pending, history->pending_count, sizeof(struct item *), compare_paths);
}

/* Append a SPAN, and the rows of the page. */
static void
pack_page(const struct backup *self, const struct message_segment *head,
    const struct history_page *page, struct bytes *body)
{
    const struct history_span *span = &page->span;
    const bool has_announced_all = !self->jobs.unannounced;
    const struct point_candidate *last =
        has_announced_all ? &self->point.offered : &self->point.announced;

    message_append(&(struct message){ .tag = SPAN,
                       .span = { .point_arrival = span->point.arrival,
                           .point_seq = span->point.seq,
                           .point_ns = span->point.since_ns,
                           .point_end_ns = span->point.end_ns,
                           .next_arrival = span->next_point.arrival,
                           .next_seq = span->next_point.seq,
                           .next_ns = span->next_point.since_ns,
                           .reached_ns = MAX(span->reached_ns, last->since_ns),
                           .reached_seq = last->since_ns > 0 ? last->seq : head->recovery_seq,
                           .keep_days = head->keep_days,
                           .month_ns = span->month_ns,
                           .first_ns = span->first_ns,
                           .is_following = self->phase == FOLLOWING,
                           .end = view_of(page->end ? page->end : "") } },
        body);
    bytes_add(body, bytes_view(&page->rows));
}

static void
answer_listing(struct backup *self, struct fiber *fiber, const struct history *history,
    const struct message_list_past *m, struct bytes *body)
{
    char *path = view_dup(m->path), *after = view_dup(m->after);
    const struct history_query query = history_query_of(m, path, after);
    const struct message_segment head = history->manifest->head;
    struct history_page page = { .end = NULL };

    history_page(history, &query, &page);
    if (m->is_consistent && page.span.point.arrival > 0)
        point_note_read(self, page.span.point.arrival);
    if (self->args.frozen && query.rows == ROWS_ALL)
        frozen_check_changes(self, fiber, &page.rows);
    pack_page(self, &head, &page, body);
    history_page_fini(&page);
    free(path);
    free(after);
}

static enum outcome
check_manifest(struct backup *self, struct fiber *fiber, struct report *report)
{
    if (!self->args.frozen &&
        (!self->claim || !self->assigned.receives || backup_is_volatile(self)))
        return report_set(report, REFUSED, CAUSE_UNSUPPORTED, "%s has no manifest",
            self->args.backend.name);
    if (self->phase == CLOSED && folder_file_show(self, fiber, report) != DONE)
        return RETRY;
    return self->args.frozen ? frozen_check_pruned(self, fiber, report) : DONE;
}

enum outcome
answers_give(struct backup *self, struct fiber *fiber, struct view question, struct bytes *body,
    struct report *report)
{
    struct history history = { .manifest = self->phase == CLOSED ? &self->accesses.answers.manifest
                                                                 : &self->manifest };
    struct item row = { .path = NULL };
    struct message message;
    const enum outcome outcome = check_manifest(self, fiber, report);

    if (outcome != DONE)
        return outcome;
    while (self->accesses.answers.is_opening && !fiber_is_cancelled(fiber))
        pool_wait(&(struct waiter){ host_pool(self->host), .fiber = fiber }, clock_ms() + POLL_MS);
    if (fiber_is_cancelled(fiber) ||
        (!history.manifest->index && open_closed_manifest(self, fiber, report) != DONE))
        return RETRY;
    self->accesses.answers.close_ms = clock_ms() + LINGER_MS;
    item_next(&(struct view){ question.at, question.length }, &row);
    if (row.row.hash.length > 0) {
        fault_point("copies_asked");
        history_copies(&history, question, body);
    } else if (row.path) {
        add_pending(self, row.row.path, &history);
        history_sources(&history, &row.row, body);
    } else if (message_next(&question, &message) && message.tag == LIST_PAST &&
        !path_flaw(message.list_past.path)) {
        add_pending(self, message.list_past.path, &history);
        history.marker = marker_of(self);
        answer_listing(self, fiber, &history, &message.list_past, body);
    }
    if (self->args.frozen && row.path)
        frozen_doubt_sources(body);
    item_fini(&row);
    free(history.pending);
    return history.manifest->index && catalog_is_broken(history.manifest->index, report) ? RETRY
                                                                                         : DONE;
}

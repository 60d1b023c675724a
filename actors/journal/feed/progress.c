/*
 * progress - takes a backup's report: results of rows, failed paths, and the cursor.
 *
 * A worker may be hostile. Its report concerns only its own place, and every path is checked. The
 * exception is `promoted`, which stops all changes, but costs no file.
 */
#include "actors/journal/journal_internal.h"

#include "backends/place/ownership.h"
#include "base/clock.h"
#include "base/log.h"

#include <inttypes.h>

enum { FAILURE_LOG_MS = 1000, FAILURE_LOG_MAX_MS = 64000 }; /* between lines about a backup */

/* ---- the log ------------------------------------------------------------------------------- */

/* A backup in trouble fails thousands of times, and for days. So the lines become rare. */
void
feed_log_failure(struct journal *self, unsigned b, enum outcome outcome, struct view why)
{
    struct feed *feed = &self->feeds[b];
    const uint64_t now = clock_ms();
    char *reason;

    feed->log.untold++;
    if (now < feed->log.quiet_until_ms)
        return;
    reason = view_dup(why);
    LOG(WARN, "apply_failed", "backup=%s outcome=%s times=%" PRIu64 " reason=%s",
        self->backups[b].name, outcome_name(outcome), feed->log.untold, log_quote(reason));
    free(reason);
    feed->log.untold = 0;
    if (now > feed->log.quiet_until_ms + FAILURE_LOG_MAX_MS)
        feed->log.quiet_ms = FAILURE_LOG_MS;
    else if (feed->log.quiet_ms < FAILURE_LOG_MAX_MS)
        feed->log.quiet_ms = feed->log.quiet_ms ? 2 * feed->log.quiet_ms : FAILURE_LOG_MS;
    feed->log.quiet_until_ms = now + feed->log.quiet_ms;
}

/* An outage has two lines: at its start, and when the backup has caught up. */
void
feed_log_state(struct journal *self, unsigned b)
{
    struct feed *feed = &self->feeds[b];

    if (feed->down.text[0] && feed->log.down_ms == 0) {
        LOG(WARN, "backup_down", "backup=%s reason=%s", self->backups[b].name,
            log_quote(feed->down.text));
        feed->log.down_ms = clock_ms();
        feed->log.applied = feed->counts.applied;
    }
    if (feed->down.text[0] || !feed->session.is_open) {
        feed->log.up_position = catalog_head(self->catalog);
    } else if (feed->log.down_ms > 0 && feed->standing.complete >= feed->log.up_position) {
        LOG(INFO, "backup_up", "backup=%s after=%" PRIu64 "s caught_up=%" PRIu64,
            self->backups[b].name, (clock_ms() - feed->log.down_ms) / 1000,
            feed->counts.applied - feed->log.applied);
        feed->log.down_ms = 0;
    }
}

/* ---- results ------------------------------------------------------------------------------- */

static void
forget_offer(struct feed *feed, struct offer *offer)
{
    HASH_DEL(feed->session.offers, offer);
    free(offer);
}

/* False: the row was not offered. */
static bool
end_offer(struct feed *feed, const char *path, const struct message_result *m)
{
    struct feed_session *session = &feed->session;
    struct offer *offer = feed_offer_at(feed, m->position);
    struct suspect *suspect;

    if (!offer || offer->unanswered == 0)
        return false;
    --*(offer->is_in_turn ? &session->in_turn : &session->out_of_turn);
    session->bytes -= offer->bytes;
    offer->bytes = 0;
    offer->is_in_turn = false;
    offer->unanswered--;
    if (m->kind == RESULT_ROW && m->outcome == DONE && !offer->is_applied) {
        feed->counts.applied += offer->counts;
        offer->is_applied = true;
    }
    HASH_FIND_STR(feed->suspects, path, suspect);
    if (suspect && suspect->is_offered && (offer->unanswered == 0 || m->position == 0)) {
        session->checks--;
        HASH_DEL(feed->suspects, suspect);
        free(suspect);
    }
    if (offer->unanswered == 0 &&
        (m->position <= feed->standing.cursor || HASH_COUNT(session->offers) > AHEAD_MAX))
        forget_offer(feed, offer);
    return true;
}

/* False: a client has changed the path since, so the primary's file could not fit the row. */
static bool
is_current(struct journal *self, const char *path, uint64_t position, struct catalog_row *row)
{
    catalog_row_get(self->catalog, path, row);
    return row->position == position && !row->is_doubted && !journal_is_changing(self, path);
}

static void
note_failed(struct journal *self, unsigned b, const char *path, const struct message_result *m)
{
    struct feed *feed = &self->feeds[b];
    struct catalog_row row;
    const bool is_fault = is_current(self, path, m->position, &row) && m->failures > 0;
    struct catalog_failed failed = { .path = path,
        .backup = self->ids[b],
        .since_ns = row.changed_ns };
    struct report why;

    if (m->kind == RESULT_ROW && feed->behind_ms > 0) {
        failed.since_ns = clock_wall_ns() - (clock_ms() - feed->behind_ms) * 1000000;
        failed.since_seq = feed->standing.complete_seq + 1;
    }
    feed->failed += !catalog_failed_get(self->catalog, self->ids[b], path, &failed);
    report_set(&why, RETRY, m->cause, "%.*s", VIEW(m->reason));
    failed.session = feed->session.number;
    failed.position = m->position;
    failed.size = row.size;
    failed.failures = is_fault ? m->failures : 0;
    failed.is_quarantined = is_fault && m->quarantined;
    failed.is_refused = is_fault && m->outcome == REFUSED;
    failed.cause = is_fault ? m->cause : CAUSE_NONE;
    failed.reason = is_fault || m->failures == 0 ? why.text : "";
    catalog_failed_put(self->catalog, &failed);
    if (!is_fault || m->kind != RESULT_ROW)
        return;
    feed->counts.failures++;
    feed_log_failure(self, b, m->outcome, m->reason);
    if (m->cause == CAUSE_DAMAGED && row.kind != REMOVE && row.kind != MKDIR)
        journal_repair_primary(self, path);
}

static void
note_applied(struct journal *self, unsigned b, const char *path, const struct message_result *m)
{
    struct feed *feed = &self->feeds[b];

    if (feed->failed > 0 && catalog_failed_delete(self->catalog, self->ids[b], path)) {
        feed->failed--;
        if (catalog_was_moved(self->catalog, path, 0))
            waits_note_moved(self, path);
    }
    finding_clear(self, 1 + b, path);
    feed->counts.bytes += m->orphaned ? 0 : m->size;
    self->migration.moved += m->rearranged && self->migration.is_on;
    waits_note_applied(self, b, path, m->position);
}

void
feed_note_filled(struct journal *self, unsigned b)
{
    struct feed *feed = &self->feeds[b];

    feed->standing.listed = feed->standing.series;
    LOG(INFO, "backup_filled",
        "backup=%s sent_bytes=%" PRIu64 " failed=%" PRIu64 " held=%" PRIu64 " missing=%" PRIu64,
        self->backups[b].name, feed->counts.bytes, feed->failed,
        catalog_finding_count(self->catalog, self->ids[b], FINDING_HELD),
        catalog_finding_count(self->catalog, self->ids[b], FINDING_LOST));
    journal_touch(self);
    waits_review(self, b);
}

static void
take_result(struct journal *self, unsigned b, const char *path, const struct message_result *m)
{
    struct feed *feed = &self->feeds[b];
    struct catalog_row row;

    if (m->kind == RESULT_TASK)
        offload_answered(self, 1 + b, m);
    else if (m->kind == RESULT_EXTRA_FILE)
        extras_found(self, b, path, m->size, false);
    else if (m->kind == RESULT_FAILED)
        note_failed(self, b, path, m);
    else if (end_offer(feed, path, m) && m->kind == RESULT_ROW)
        (m->outcome == DONE ? note_applied : note_failed)(self, b, path, m);
    if (m->orphaned && is_current(self, path, m->position, &row))
        extras_hold(self, b, path, row.kind == REMOVE ? m->size : row.size);
}

/* ---- the cursor ---------------------------------------------------------------------------- */

static void
take_whole_point(struct journal *self, unsigned b, const struct message_progress *m)
{
    struct feed *feed = &self->feeds[b];
    struct standing *standing = &feed->standing;

    if (m->whole_seq != standing->whole_seq || m->whole_ns == 0 || m->whole_ns > standing->whole_ns)
        standing->whole_ns = m->whole_ns;
    standing->whole_seq = m->whole_seq;
    if (m->whole_ns > 0 || standing->older_files > 0)
        finding_clear(self, 1 + b, "/");
    else if (m->was_full && !self->backups[b].is_fresh)
        finding_note(self, 1 + b, "/", FINDING_NOT_WHOLE, 0);
    feed->session.has_newer = m->has_newer;
}

static void
take_cursor(struct journal *self, unsigned b, const struct message_progress *m)
{
    struct feed *feed = &self->feeds[b];
    struct standing *standing = &feed->standing;
    struct offer *offer, *next;

    if (m->cursor > feed->session.offered || m->saved > m->cursor || m->complete > m->cursor)
        return;
    if (!feed->session.is_open)
        feed->failed = catalog_failed_keep(self->catalog, self->ids[b], feed->session.number);
    feed->session.is_open = true;
    if (m->cursor != standing->cursor)
        HASH_ITER(hh, feed->session.offers, offer, next)
        {
            if (offer->unanswered == 0 && offer->position <= m->cursor)
                forget_offer(feed, offer);
        }
    if (m->saved > standing->saved) {
        standing->saved = m->saved;
        if (!self->is_finishing)
            journal_touch(self);
    }
    standing->cursor = m->cursor;
    take_whole_point(self, b, m);
    if (self->conf->backups[b].is_standby)
        leader_hear_progress(self, b, m);
    if (m->complete_ms == 0)
        return;
    standing->complete = m->complete;
    standing->complete_seq = m->complete_seq;
    if (m->complete_ms > feed->behind_ms && m->complete_ms <= clock_ms())
        feed->behind_ms = m->complete_ms;
}

static void
take_results(struct journal *self, unsigned b, struct view results)
{
    struct message message;

    if (results.length > 0 && !self->is_finishing)
        journal_touch(self);
    while (message_next(&results, &message) && message.tag == RESULT &&
        !path_flaw(message.result.path)) {
        char *path = view_dup(message.result.path);

        take_result(self, b, path, &message.result);
        if (message.result.kind == RESULT_ROW && self->offload.are_used)
            offload_soon(self);
        free(path);
    }
}

bool
feed_is_promoted(const struct journal *self, unsigned b)
{
    return self->marker && self->feeds[b].standing.promoted_s > self->marker->promoted_s;
}

enum outcome
feeds_check_promoted(struct journal *self, struct report *report)
{
    for (unsigned b = 0; b < self->backup_count; b++)
        if (feed_is_promoted(self, b))
            return ownership_refuse_replaced(self->backups[b].name, report);
    return DONE;
}

/* The catalog remembers, because the backup may not answer after the next start. */
static void
note_promoted(struct journal *self, unsigned b)
{
    if (!self->marker || feed_is_promoted(self, b))
        return;
    self->feeds[b].standing.promoted_s = self->marker->promoted_s + 1;
    journal_commit_soon(self);
    LOG(ERROR, "server_replaced", "reason=%s", log_quote(self->feeds[b].down.text));
}

void
on_progress(void *arg, struct envelope *envelope)
{
    const struct message_progress *m = &envelope_message(envelope)->progress;
    struct journal *self = arg;
    struct feed *feed;
    unsigned b;

    if (!feed_find(self, m->backup, m->session, &b))
        return;
    feed = &self->feeds[b];
    feed->heard_ms = clock_ms();
    feed->probe_ms = feed->heard_ms + m->probe_ms;
    feed->keep_days = m->keep_days;
    feed->versions_bytes = m->versions_bytes;
    report_set(&feed->down, RETRY, m->state == PLACE_ABSENT ? CAUSE_NOT_FOUND : CAUSE_IO, "%.*s",
        VIEW(m->reason));
    if (m->promoted)
        note_promoted(self, b);
    away_note_seen(self, b, m->state != PLACE_OPEN);
    if (m->state == PLACE_CLOSED || m->state == PLACE_ABSENT) {
        feed->counts.failures +=
            m->reason.length > 0 && (feed->session.number > 0 || m->probe_ms > 0);
        feed_end_session(self, b);
    } else if (m->session == feed->session.number) {
        if (!feed->session.is_open && self->offload.are_used)
            offload_soon(self);
        take_results(self, b, body_view(envelope_body(envelope)));
        if (m->state == PLACE_OPEN)
            take_cursor(self, b, m);
    }
    feed->is_unheard &= !feed->session.is_open && m->reason.length == 0;
    waits_review(self, b);
    feed_log_state(self, b);
    limits_follow_clock(self, b);
}

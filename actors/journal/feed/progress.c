/*
 * progress - takes a backup's report: results of rows, failed paths, and the cursor.
 *
 * A worker may be hostile. Its report concerns only its own place, and every path is checked. The
 * exception is `promoted`, which stops all changes, but costs no file.
 */
#include "actors/journal/feed/feed_internal.h"

#include "actors/journal/feed/waits.h"
#include "actors/journal/notes.h"
#include "actors/journal/rows/findings.h"
#include "actors/journal/rows/rows.h"
#include "backends/place/marker.h"
#include "backends/request.h"
#include "base/clock.h"
#include "base/log.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* ---- results ------------------------------------------------------------------------------- */

static void
forget_offer(struct feed *feed, struct offer *offer)
{
    HASH_DEL(feed->session.offers, offer);
    free(offer);
}

/* Count the result of an offer, and free its part of the window. False: the row was not offered. */
static bool
end_offer(struct feed *feed, const char *path, const struct message_result *m)
{
    struct feed_session *session = &feed->session;
    struct offer *offer = feed_offer_at(feed, m->position);
    struct suspect *suspect;

    if (!offer || offer->unanswered == 0)
        return false;
    assert((offer->is_in_turn ? session->in_turn : session->out_of_turn) > 0);
    assert(session->bytes >= offer->bytes);
    if (offer->is_in_turn)
        session->in_turn--;
    else
        session->out_of_turn--;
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
        assert(session->checks > 0);
        session->checks--;
        HASH_DEL(feed->suspects, suspect);
        free(suspect);
    }
    if (offer->unanswered == 0 &&
        (m->position <= feed->record.cursor || HASH_COUNT(session->offers) > AHEAD_MAX))
        forget_offer(feed, offer);
    return true;
}

/* Record a failed path. The failure is a fault only if the row is still current. */
static void
note_failed(struct journal *self, unsigned b, const char *path, const struct message_result *m)
{
    struct feed *feed = &self->feeds->at[b];
    struct catalog_row row;
    const bool is_current = feed_hides(self, b, path)
        ? !feed_row_get(self, b, path, &row) && m->position == 0
        : rows_is_current(self, path, m->position, &row);
    const bool is_lost = /* the folder's own problem names it: see reader/placeholders.c */
        is_current && row.is_placeholder && m->outcome == RETRY && m->cause == CAUSE_ALREADY_EXISTS;
    const bool is_fault = is_current && !is_lost && m->failures > 0;
    struct catalog_failed failed = { .path = path,
        .backup = self->ids[b],
        .since_ns = row.changed_ns };
    struct report why;

    if (m->kind == RESULT_ROW && feed->behind_ms > 0) {
        failed.since_ns = clock_wall_ns() - (clock_ms() - feed->behind_ms) * 1000000;
        failed.since_seq = feed->record.complete_seq + 1;
    }
    feed->has_failed_placeholders =
        row.is_placeholder || (feed->has_failed_placeholders && feed->failed > 0);
    feed->failed += !catalog_failed_get(self->catalog, self->ids[b], path, &failed);
    report_set(&why, RETRY, m->cause, "%.*s", VIEW(m->reason));
    if (row.is_placeholder && m->cause == CAUSE_DAMAGED) /* the backup would blame the primary */
        report_set(&why, RETRY, m->cause,
            "the watched folder has given other bytes for %s than knarr has recorded, so its "
            "watcher checks the file",
            path_excerpt(path).text);
    failed.session = feed->session.number;
    failed.position = m->position;
    failed.size = row.size;
    failed.failures = is_fault ? m->failures : 0;
    failed.is_quarantined = is_fault && m->quarantined;
    failed.is_refused = is_fault && m->outcome == REFUSED;
    failed.cause = is_fault ? m->cause : CAUSE_NONE;
    failed.reason = is_fault || is_lost || m->failures == 0 ? why.text : "";
    catalog_failed_put(self->catalog, &failed);
    if (!is_fault || m->kind != RESULT_ROW)
        return;
    feed->counts.failures++;
    feed_log_failure(self, b, m->outcome, view_of(why.text));
    if (m->cause == CAUSE_DAMAGED && row.kind != REMOVE && row.kind != MKDIR && !row.is_placeholder)
        journal_repair_primary(self, path);
}

static bool
has_failed_somewhere(struct journal *self, const char *path)
{
    struct catalog_failed failed;

    for (unsigned b = 0; b < self->backup_count; b++)
        if (self->feeds->at[b].failed > 0 &&
            catalog_failed_get(self->catalog, self->ids[b], path, &failed))
            return true;
    return false;
}

static void
note_applied(struct journal *self, unsigned b, const char *path, const struct message_result *m)
{
    struct feed *feed = &self->feeds->at[b];

    if (feed->failed > 0 && catalog_failed_delete(self->catalog, self->ids[b], path)) {
        feed->failed--;
        if (catalog_was_moved(self->catalog, path, 0))
            waits_extend(self, path);
    }
    if (has_failed_somewhere(self, path))
        feeds_retry_placeholders(self, path);
    finding_clear(self, 1 + b, path);
    feed->counts.bytes += m->orphaned ? 0 : m->size;
    waits_note_applied(self, b, path, m->position);
}

void
feed_note_filled(struct journal *self, unsigned b)
{
    struct feed *feed = &self->feeds->at[b];

    feed->record.listed = feed->record.series;
    feed->record.inherited = 0;
    journal_note_awaits_comparison(self->catalog, self->backups[b].name, false);
    LOG(INFO, "backup_filled",
        "backup=%s sent_bytes=%" PRIu64 " failed=%" PRIu64 " unknown=%" PRIu64 " missing=%" PRIu64,
        self->backups[b].name, feed->counts.bytes, feed->failed,
        catalog_finding_count(self->catalog, self->ids[b], FINDING_UNKNOWN),
        catalog_finding_count(self->catalog, self->ids[b], FINDING_LOST));
    journal_touch(self);
    waits_review(self, b);
}

bool
feed_take_result(struct journal *self, unsigned b, const char *path, const struct message_result *m)
{
    if (m->kind == RESULT_FAILED) {
        note_failed(self, b, path, m);
        return false;
    }
    if (!end_offer(&self->feeds->at[b], path, m) || m->kind != RESULT_ROW)
        return false;
    (m->outcome == DONE ? note_applied : note_failed)(self, b, path, m);
    return m->outcome == DONE;
}

/* ---- the cursor ---------------------------------------------------------------------------- */

static void
take_recovery_point(struct journal *self, unsigned b, const struct message_progress *m)
{
    struct feed *feed = &self->feeds->at[b];
    struct place_record *record = &feed->record;

    if (m->recovery_seq != record->recovery_seq || m->recovery_ns == 0 ||
        m->recovery_ns > record->recovery_ns)
        record->recovery_ns = m->recovery_ns;
    record->recovery_seq = m->recovery_seq;
    if (m->recovery_ns > 0 || !feed_may_have_point(self, b))
        finding_clear(self, 1 + b, "/");
    else if (m->was_full && !self->backups[b].is_fresh)
        finding_note(self, 1 + b, "/", FINDING_NO_RECOVERY_POINT, 0);
    feed->session.has_newer = m->has_newer;
}

void
feed_take_cursor(struct journal *self, unsigned b, const struct message_progress *m)
{
    struct feed *feed = &self->feeds->at[b];
    struct place_record *record = &feed->record;
    struct offer *offer, *next;

    feed_note_kit(self, b, m->kit_key);
    if (m->cursor > feed->session.offered || m->saved > m->cursor || m->complete > m->cursor)
        return;
    if (!feed->session.is_open) {
        feed->failed = catalog_failed_keep(self->catalog, self->ids[b], feed->session.number);
        feeds_retry_placeholders(self, "/");
    }
    /* Search a lost primary again: a new leader has no findings, and a crash leaves old ones. */
    if (!feed->session.is_open &&
        (m->lost_primary ||
            catalog_finding_count(self->catalog, self->ids[b], FINDING_UNREPLICATED) > 0))
        record->listed = 0;
    feed->session.is_open = true;
    if (m->cursor != record->cursor)
        HASH_ITER(hh, feed->session.offers, offer, next)
        {
            if (offer->unanswered == 0 && offer->position <= m->cursor)
                forget_offer(feed, offer);
        }
    if (m->saved > record->saved) {
        record->saved = m->saved;
        if (!self->is_finishing)
            journal_touch(self);
    }
    record->cursor = m->cursor;
    take_recovery_point(self, b, m);
    if (self->conf->backups[b].is_standby)
        leader_take_progress(self, b, m);
    if (m->complete_ms == 0)
        return;
    record->complete = m->complete;
    record->complete_seq = m->complete_seq;
    if (m->complete_ms > feed->behind_ms && m->complete_ms <= clock_ms())
        feed->behind_ms = m->complete_ms;
}

/*
 * Record that another server has promoted the backup. The catalog remembers, because the backup may
 * not answer after the next start.
 */
static void
note_promoted(struct journal *self, unsigned b)
{
    if (!self->marker || feed_is_promoted(self, b))
        return;
    self->feeds->at[b].record.promoted_s = self->marker->promoted_s + 1;
    journal_commit_soon(self);
    LOG(ERROR, "server_replaced", "reason=%s", log_quote(self->feeds->at[b].down.text));
}

static void
note_versions(struct version_usage *usage, const struct message_progress *m)
{
    struct view rest = m->largest;
    struct message sum;

    usage->is_known = true;
    usage->keep_days = m->keep_days;
    usage->set_keep_days = m->set_keep_days;
    usage->keep_months = m->keep_months;
    usage->set_keep_months = m->set_keep_months;
    usage->shortened_ns = m->shortened_ns;
    usage->bytes = m->versions_bytes;
    for (size_t i = 0; i < LARGEST_PATHS; i++) {
        const bool is_valid = rest.length > 0 && message_next(&rest, &sum) &&
            sum.tag == VERSION_SUM && !path_flaw(sum.version_sum.name);

        usage->largest[i].bytes = is_valid ? sum.version_sum.bytes : 0;
        if (is_valid)
            snprintf(usage->largest[i].path, PATH_BYTES_MAX + 1, "%.*s",
                VIEW(sum.version_sum.name));
    }
}

void
feed_begin_report(struct journal *self, unsigned b, const struct message_progress *m)
{
    struct feed *feed = &self->feeds->at[b];

    feed->received_ms = journal_listening_ms(self);
    feed->probe_ms = clock_ms() + m->probe_ms;
    feed->is_lost_primary = m->lost_primary;
    if (m->state == PLACE_OPEN)
        note_versions(&feed->versions, m);
    snprintf(feed->lifecycle.expiry, LIFECYCLE_TEXT_BYTES, "%.*s", VIEW(m->expiry));
    snprintf(feed->lifecycle.archiving, LIFECYCLE_TEXT_BYTES, "%.*s", VIEW(m->archiving));
    snprintf(feed->lifecycle.unknown, LIFECYCLE_TEXT_BYTES, "%.*s", VIEW(m->unknown_rule));
    report_set(&feed->refusal, REFUSED, CAUSE_NONE, "%.*s", VIEW(m->refusal));
    report_set(&feed->down, RETRY, m->state == PLACE_ABSENT ? CAUSE_NOT_FOUND : CAUSE_IO, "%.*s",
        VIEW(m->reason));
    if (m->promoted)
        note_promoted(self, b);
    away_note_seen(self, b, m->state != PLACE_OPEN);
    if (m->state == PLACE_CLOSED || m->state == PLACE_ABSENT)
        feed->counts.failures +=
            m->reason.length > 0 && (feed->session.number > 0 || m->probe_ms > 0);
}

void
feed_end_report(struct journal *self, unsigned b, const struct message_progress *m)
{
    struct feed *feed = &self->feeds->at[b];

    limits_take_disk_state(self, b, m->sighting);
    feed->awaits_report &= !feed->session.is_open && m->reason.length == 0;
    waits_review(self, b);
    feed_log_state(self, b);
    limits_follow_clock(self, b);
    kits_watch(self);
}

/* ---- `knarr backup retry` ---------------------------------------------------------------------- */

static bool
add_path(void *paths, const struct catalog_failed *failed)
{
    bytes_add(paths, (struct view){ failed->path, strlen(failed->path) + 1 });
    return true;
}

/*
 * Clear the causes of refusals in a tree, and return the number of failed paths. An old cause would
 * end a wait before the new attempt.
 */
static uint64_t
forget_refusals(struct journal *self, unsigned b, const char *path)
{
    struct bytes paths = { NULL, 0, 0 };
    struct catalog_failed failed;
    uint64_t count = 0;

    catalog_failed_each(self->catalog, self->ids[b], path, add_path, &paths);
    for (size_t at = 0; at < paths.length; at += strlen(paths.at + at) + 1, count++)
        if (catalog_failed_get(self->catalog, self->ids[b], paths.at + at, &failed) &&
            failed.is_refused) {
            failed.cause = CAUSE_NONE;
            catalog_failed_put(self->catalog, &failed);
        }
    bytes_free(&paths);
    return count;
}

uint64_t
feed_retry(struct journal *self, unsigned b, const char *path)
{
    const uint64_t count =
        feed_down_reason(self, b) ? feed_backlog(self, b)->rows : forget_refusals(self, b, path);

    feed_post(self, b, (struct message){ .tag = RETRY_NOW, .retry_now.path = view_of(path) }, NULL);
    return count;
}

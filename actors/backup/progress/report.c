/* report - sends the PROGRESS: the state of the place, its cursor, and the results of the jobs. */
#include "actors/backup/progress/progress.h"

#include "actors/backup/claim/claim.h"
#include "actors/backup/versions/versions.h"
#include "base/clock.h"

enum { RESULTS_BYTES = 64 << 10 }; /* in one PROGRESS */

static void
pack_sum(void *packed, struct view path, uint64_t bytes)
{
    message_append(&(struct message){ .tag = VERSION_SUM, .version_sum = { path, bytes } }, packed);
}

static void
send_part(struct backup *self, enum place_state state, struct view results)
{
    const struct read_position *cursor = &self->rounds.cursor;
    const uint64_t now_ms = clock_ms();
    struct bytes largest = { NULL, 0, 0 };
    const uint64_t versions_bytes = state == PLACE_OPEN && backup_keeps_versions(self)
        ? catalog_version_sums(self->manifest.index, LARGEST_PATHS, pack_sum, &largest)
        : 0;
    struct body body;

    if (state == PLACE_CLOSED && self->claim->is_absent && self->down.cause == CAUSE_CONFIG)
        state = PLACE_ABSENT;
    body_copy(&body, results);
    self->rounds.reported_ms = now_ms;
    backup_post(self, "journal",
        (struct message){ .tag = PROGRESS,
            .progress = { .session = self->session,
                .state = state,
                .reason = view_of(self->down.text),
                .probe_ms = self->open_ms > now_ms ? self->open_ms - now_ms : 0,
                .keep_days = self->manifest.head.keep_days,
                .set_keep_days = self->args.backend.keep_days,
                .keep_months = months_in_effect(self),
                .shortened_ns = months_shortened_ns(&self->manifest.head),
                .set_keep_months = self->args.backend.keep_months,
                .versions_bytes = versions_bytes,
                .largest = bytes_view(&largest),
                .sighting = self->presence.disk_state,
                .kit_key = self->claim->kit.stored_key,
                .promoted = self->claim->is_promoted,
                .lost_primary = self->claim->marker.lost_seq > 0 && !self->claim->is_rescued,
                .expiry = view_of(self->claim->lifecycle.rules.expiry),
                .archiving = view_of(self->claim->lifecycle.rules.archiving),
                .unknown_rule = view_of(self->claim->lifecycle.rules.unknown),
                .refusal = view_of(self->phase == FOLLOWING ? claim_refusal(self) : ""),
                .cursor = cursor->position,
                .saved = self->rounds.saved,
                .complete = cursor->complete.position,
                .complete_seq = cursor->complete.seq,
                .complete_ms = cursor->complete.at_ms,
                .recovery_seq = self->point.saved.recovery_seq,
                .recovery_ns = self->point.saved.recovery_ns,
                .has_newer = backup_has_logged_changes(self) ||
                    (!self->rounds.is_full && point_has_news(self)),
                .was_full = self->point.lacks_room } },
        &body);
    bytes_free(&largest);
}

/*
 * Send the results, in parts if necessary. Only the last part has a valid cursor, because the
 * cursor must not pass an unreported failure.
 */
void
send_progress(struct backup *self, enum place_state state, struct bytes *take_results)
{
    struct view rest = bytes_view(take_results);
    struct message skipped;

    assert(self->claim); /* only an assigned backup reports */
    while (rest.length > RESULTS_BYTES) {
        const char *const begin = rest.at;

        while (rest.at - begin < RESULTS_BYTES && message_next(&rest, &skipped))
            ;
        send_part(self, PLACE_OPENING, (struct view){ begin, (size_t) (rest.at - begin) });
    }
    send_part(self, state, rest);
    bytes_free(take_results);
}

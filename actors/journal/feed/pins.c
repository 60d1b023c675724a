/*
 * pins - keep the content of a candidate point on the primary, until a backup has fetched the
 * content.
 *
 * A recovery point needs every file of one moment (actors/backup/progress/recovery_point.c). If
 * clients replace files faster than a backup fetches them, no candidate is ever complete. So when
 * the last recovery point gets old, the journal pins the rows that are offered so far. Before a
 * change takes such a file from its path, the file gets a second name among the stages. The reader
 * looks there (supply.h).
 *
 * A backup has one pinned candidate at a time. So pins hold at most one old version of each pending
 * file. A pin is no promise: pins end with the session, and when the disk is full. A primary in a
 * bucket has no second names, so its pins only hold content that has come with the rows.
 */
#include "actors/journal/feed/feed_internal.h"

#include "actors/journal/core/numbers.h"
#include "actors/journal/primary/primary.h"
#include "actors/journal/rows/rows.h"
#include "backends/place/marker.h"
#include "base/clock.h"
#include "base/names/history_scope.h"

#include <string.h>

enum { PIN_AFTER_MS = 3000 };

/* ---- the age of the recovery point --------------------------------------------------------- */

/*
 * Return true if the backup's recovery point is the present state. A start skips numbers, but
 * leaves the rows as they are.
 */
static bool
is_present(struct journal *self, unsigned b)
{
    const struct place_record *record = &self->feeds->at[b].record;

    return record->recovery_ns > 0 &&
        (record->recovery_seq >= journal_done_seq(self) ||
            (record->recovery_seq >= record->complete_seq &&
                record->complete >= catalog_head(self->catalog)));
}

uint64_t
feed_point_until_ns(struct journal *self, unsigned b)
{
    return is_present(self, b) ? clock_wall_ns() : self->feeds->at[b].record.recovery_ns;
}

uint64_t
feed_point_age_ms(struct journal *self, unsigned b)
{
    const uint64_t recovery_ns = self->feeds->at[b].record.recovery_ns, now_ns = clock_wall_ns();

    if (recovery_ns == 0)
        return UINT64_MAX;
    if (is_present(self, b))
        return 0;
    return 1 + (now_ns > recovery_ns ? (now_ns - recovery_ns) / 1000000 : 0);
}

/* ---- a pinned candidate -------------------------------------------------------------------- */

/*
 * Pin the offered rows and return true, if the recovery point is old. After the clock has gone
 * back, the recovery point counts as old, too.
 */
bool
pins_begin(struct journal *self, unsigned b)
{
    struct feed *feed = &self->feeds->at[b];

    if (feed->session.pinned > 0 || self->backups[b].is_fresh ||
        self->conf->backups[b].is_standby ||
        (clock_wall_ns() - feed->record.recovery_ns) / 1000000 < PIN_AFTER_MS)
        return false;
    feed->session.pinned = feed->session.offered;
    return true;
}

void
pins_end(struct journal *self, unsigned b)
{
    struct feed_session *session = &self->feeds->at[b].session;

    for (size_t at = 0; at < session->pins.length; at += strlen(session->pins.at + at) + 1) {
        primary_remove(self, session->pins.at + at);
        host_wake_at(self->host, 0);
    }
    session->pins.length = session->pinned = 0;
}

/* End the pins when the backup has passed their rows, or when the disk is full. */
void
pins_review(struct journal *self, unsigned b, bool is_disk_full)
{
    const struct feed *feed = &self->feeds->at[b];

    if (feed->session.pinned > 0 && (feed->record.cursor >= feed->session.pinned || is_disk_full))
        pins_end(self, b);
}

/* ---- pinned files -------------------------------------------------------------------------- */

struct pinning {
    struct step *step;
    unsigned backup;
};

static bool
pin_file(void *context, const struct catalog_row *row)
{
    const struct pinning *pinning = context;
    struct journal *self = pinning->step->journal;
    struct feed *feed = &self->feeds->at[pinning->backup];
    const struct offer *offer = feed_offer_at(feed, row->position);
    const bool will_be_pulled =
        offer && offer->unanswered > 0 && offer->counts && offer->bytes == 0;
    char pin[PIN_PATH_BYTES];

    if (!row_is_file(row) || row->is_placeholder || row->position > feed->session.pinned ||
        !will_be_pulled)
        return true;
    pin_path(self->conf->backups[pinning->backup].serial, row->path, row->position, pin);
    if (blocking_change(pinning->step->place,
            &(struct change){ .kind = LINK,
                .path = row->path,
                .to = pin,
                .seq = primary_number(self) },
            NULL, &(struct report){ CAUSE_NONE, "" }) == DONE)
        bytes_add(&feed->session.pins, (struct view){ pin, strlen(pin) + 1 });
    return true;
}

static void
pin_tree(struct journal *self, struct pinning pinning, const char *path)
{
    const enum change_kind kind = pinning.step->op->kind;
    struct catalog_row row;

    if (!path || !catalog_row_get(self->catalog, path, &row))
        return;
    pin_file(&pinning, &row);
    if (row.kind == MKDIR && (kind == RENAME || kind == REMOVE_TREE))
        catalog_brief_rows_below(self->catalog, path, self->feeds->at[pinning.backup].record.cursor,
            pin_file, &pinning);
}

/*
 * Give a second name to each pinned file that the change would take away. A recovery point begins
 * to age with the next change.
 */
void
pins_keep(struct journal *self, struct step *step)
{
    for (unsigned b = 0; b < self->backup_count && !self->replay; b++) {
        if (is_present(self, b))
            self->feeds->at[b].record.recovery_ns = clock_wall_ns();
        if (self->feeds->at[b].session.pinned == 0 ||
            !(self->primary_kind->traits & HAS_NO_NETWORK))
            continue;
        pin_tree(self, (struct pinning){ step, b }, step->path);
        pin_tree(self, (struct pinning){ step, b }, step->to);
    }
}

/* Append the REACH of a promoted primary. No change reaches its history, so it is never the newest. */
static void
add_frozen_reach(struct journal *self, struct message_reach reach, struct bytes *reaches)
{
    struct catalog_backup row;

    if (self->marker && self->marker->id[0] &&
        catalog_backup_by_place(self->catalog, self->marker->id, &row)) {
        const struct place_record record = place_record_load(self->catalog, row.id);

        reach.recovery_seq = record.recovery_seq;
        reach.recovery_ns = record.recovery_ns;
    }
    message_append(&(struct message){ .tag = REACH, .reach = reach }, reaches);
}

/* Pass a LIST_PAST on to the verifier, with a REACH for each backup and a client's LOST_ROWs. */
static void
pass_listing(struct journal *self, const struct message_list_past *m, bool is_own)
{
    struct message passed = { .tag = LIST_PAST, .list_past = *m };
    struct bytes reaches = { NULL, 0, 0 };
    struct body body;

    if (m->rows == ROWS_ENDED &&
        self->lost_position > 0) /* the rows of lost files have not ended */
        passed.list_past.rows = ROWS_LAST;
    for (unsigned b = 0; b < self->backup_count; b++) {
        const struct place_record *record = &self->feeds->at[b].record;

        message_append(&(struct message){ .tag = REACH,
                           .reach = { self->conf->backups[b].serial, journal_done_seq(self),
                               record->recovery_seq, feed_point_until_ns(self, b),
                               catalog_number(self->catalog, PLAIN_UNTIL), is_own } },
            &reaches);
    }
    add_frozen_reach(self,
        (struct message_reach){ FROZEN_SERIAL, .newest_seq = UINT64_MAX,
            .plain_ns = catalog_number(self->catalog, PLAIN_UNTIL), .is_for_journal = is_own },
        &reaches);
    if (!is_own)
        lost_rows_pack(self, m, &reaches);
    body_take(&body, &reaches);
    host_post(self->host, "verifier", &passed, &body);
}

void
on_past_listing(void *arg, struct envelope *envelope)
{
    pass_listing(arg, &envelope_message(envelope)->list_past, false);
}

void
pins_ask_past(struct journal *self, const struct message_list_past *m)
{
    pass_listing(self, m, true);
}

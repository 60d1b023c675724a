/*
 * folder_refill - gives an alarm that lacks its ledger the losses back, from the backups' history.
 *
 * A recovery, a promotion, a failover and an upgrade all keep only an alarm's times. Without the ledger
 * (actors/journal/alarm/alarm.h), it could not tell when its files are back. So we list all changes of
 * the folder as `knarr versions -r` does, a page at a time, and add each version that has ended during
 * the loss.
 *
 * Only a backup whose history includes the time of the undo knows those versions. While none answers, the
 * ledger stays incomplete, and the alarm raised. Otherwise:
 *
 *     1. The server starts after a recovery, and its disk is unplugged.
 *     2. No backup names a lost file, so the alarm would have nothing to wait for, and end.
 *     3. The disk returns, and the good versions expire.
 *
 * Test: the_alarm_outlasts_the_absence_of_its_backup, in alarm_recovery_story.py.
 */
#include "actors/journal/health/watched_folder.h"

#include "actors/journal/alarm/alarm.h"
#include "actors/journal/feed/feed.h"
#include "actors/journal/rows/findings.h"
#include "actors/manifest/folder_record.h"
#include "base/clock.h"
#include "base/names/history_scope.h"

#include <sys/param.h>

constexpr uint64_t MINUTE_NS = UINT64_C(60'000'000'000);
constexpr uint64_t ANSWER_MS = 120'000; /* a reload drops the question */
constexpr uint64_t RETRY_MS = 250;
constexpr uint64_t RETRY_MAX_MS = 5000;

/* A version of the present path, and what has ended it. */
struct ended_version {
    struct catalog_loss loss; /* without its views */
    struct bytes attributes;
};

/* The listing of one folder. It names each path's newest change first. */
struct ledger_refill {
    struct undo undo; /* of the alarm that we work for */
    uint64_t request; /* 0: no question is open */
    uint64_t due_ms, delay_ms;
    uint64_t point_ns;       /* a backup had every change up to this time before the first undo */
    char *after;             /* as in LIST_PAST; or NULL */
    char *path;              /* of the last change; or NULL */
    struct catalog_row next; /* that change, without its views */
    uint64_t next_chain;
    struct bytes versions; /* of the path, the newest first */
};

static uint64_t
first_undo_ns(const struct ledger_refill *self)
{
    return self->undo.earlier_ns > 0 ? self->undo.earlier_ns : self->undo.at_ns;
}

/* ---- the changes of one path --------------------------------------------------------------- */

/* Hand the path's versions to the alarm, the oldest first. With NULL, only drop them. */
static void
end_path(struct journal *journal, struct ledger_refill *self, struct alarm *alarm)
{
    struct ended_version *versions = (void *) self->versions.at;

    for (size_t i = self->versions.length / sizeof *versions; i-- > 0;) {
        versions[i].loss.row.path = self->path;
        versions[i].loss.row.attributes = bytes_view(&versions[i].attributes);
        if (alarm)
            alarm_add_loss(journal, alarm, &versions[i].loss);
        bytes_free(&versions[i].attributes);
    }
    bytes_free(&self->versions);
    free(self->path);
    self->path = nullptr;
}

/*
 * The backups may lag, so the catalog tells what has followed their newest version. If it has
 * forgotten a removal, we assume that this was part of the loss.
 */
static void
begin_path(struct journal *journal, struct ledger_refill *self, const struct message_item *newest)
{
    self->path = view_dup(newest->path);
    self->next_chain = 0;
    if (!catalog_row_get(journal->catalog, self->path, &self->next) && self->next.seq == 0)
        self->next = (struct catalog_row){ .kind = REMOVE, .changed_ns = self->undo.ended_ns };
}

/* A file that only grows, or gets another mode, loses nothing. */
static bool
was_lost(const struct ledger_refill *self, const struct message_item *version)
{
    const struct catalog_row *next = &self->next;
    const bool has_grown =
        version->chain != 0 && version->chain == self->next_chain && version->size < next->size;
    /* An undo that goes back to a point is no guess, so the minute before it does not count. */
    const uint64_t margin_ns = first_undo_ns(self) == self->point_ns ? 0 : MINUTE_NS;
    const bool is_in_time = next->changed_ns + margin_ns > first_undo_ns(self) &&
        next->changed_ns <= self->undo.ended_ns && row_since_ns(version) <= self->undo.ended_ns;

    return version->kind == PUT && version->hash.length == CONTENT_HASH_BYTES && is_in_time &&
        !has_grown &&
        !(next->kind == PUT && view_equal(version->hash, content_hash_view(next->hash)));
}

static void
take_change(struct journal *journal, struct ledger_refill *self, struct alarm *alarm,
    const struct message_past_entry *entry, const struct message_item *row)
{
    struct ended_version version = { .loss.row = { .seq = row->seq,
                                         .changed_ns = entry->since_ns,
                                         .kind = (enum change_kind) row->kind,
                                         .size = row->size,
                                         .mtime_ns = row->mtime_ns,
                                         .mode = (uint32_t) row->mode } };

    if (self->path && !view_is(row->path, self->path))
        end_path(journal, self, alarm);
    if (!self->path)
        begin_path(journal, self, row);
    content_hash_from(version.loss.row.hash, row->hash);
    if (was_lost(self, row)) {
        version.loss.lost_ns = self->next.changed_ns;
        version.loss.kind = self->next.kind == PUT ? LOSS_OVERWRITTEN : LOSS_REMOVED;
        bytes_add(&version.attributes, entry->attributes);
        bytes_add(&self->versions, (struct view){ (const char *) &version, sizeof version });
    }
    self->next = version.loss.row;
    self->next_chain = row->chain;
}

/* ---- the listing --------------------------------------------------------------------------- */

void
folder_refill_drop(struct watched_folder *folder)
{
    if (!folder->refill)
        return;
    end_path(nullptr, folder->refill, nullptr);
    free(folder->refill->after);
    free(folder->refill);
    folder->refill = nullptr;
}

/* Return true if a backup's history includes the time of the first undo. */
static bool
take_points(struct ledger_refill *self, struct view page)
{
    struct message next;
    bool is_covered = false;

    while (page.length > 0 && message_next(&page, &next) && next.tag == PAST_BACKUP) {
        is_covered |= next.past_backup.covers;
        self->point_ns = MAX(self->point_ns, next.past_backup.point_ns);
    }
    return is_covered;
}

static void
take_page(struct journal *journal, struct watched_folder *folder, struct view page)
{
    struct message next, row;

    while (page.length > 0 && message_next(&page, &next)) {
        struct view packed = next.past_entry.row;

        if (next.tag == PAST_ENTRY && message_next(&packed, &row) && row.tag == ITEM &&
            path_is_under(row.item.path, view_of(folder->path)))
            take_change(journal, folder->refill, folder->alarm, &next.past_entry, &row.item);
    }
}

/* Return true if the alarm is still the one that the listing was begun for. */
static bool
is_wanted(const struct watched_folder *folder)
{
    const struct undo undo = alarm_undo(folder->alarm);

    return alarm_lacks_ledger(folder->alarm) && undo.at_ns == folder->refill->undo.at_ns;
}

static void
take_answer(struct journal *journal, struct watched_folder *folder,
    const struct message_page_response *m, struct view page)
{
    struct ledger_refill *self = folder->refill;

    self->request = 0;
    if (m->outcome != DONE || !take_points(self, page)) {
        self->delay_ms = MIN(RETRY_MS + (2 * self->delay_ms), RETRY_MAX_MS);
        self->due_ms = clock_ms() + self->delay_ms;
        return;
    }
    take_page(journal, folder, page);
    free(self->after);
    self->after = view_dup(m->next);
    self->due_ms = self->delay_ms = 0;
    if (m->more)
        return;
    end_path(journal, self, folder->alarm);
    alarm_complete_ledger(journal, folder->alarm, self->point_ns);
    folder_refill_drop(folder);
    folder_review_alarm(journal, folder);
}

void
on_refill_page(void *arg, struct envelope *envelope)
{
    const struct message_page_response *m = &envelope_message(envelope)->page_response;
    struct journal *self = arg;

    for (struct watched_folder *folder = self->health->folders; folder; folder = folder->next)
        if (folder->refill && folder->refill->request == m->request && is_wanted(folder))
            take_answer(self, folder, m, body_view(envelope_body(envelope)));
}

static void
ask(struct journal *journal, const struct watched_folder *folder)
{
    struct ledger_refill *self = folder->refill;

    self->request = clock_ns();
    self->due_ms = clock_ms() + ANSWER_MS;
    pins_ask_past(journal,
        &(struct message_list_past){ .id = self->request,
            .path = view_of(folder->path),
            .after = view_of(self->after ? self->after : ""),
            .scope = SCOPE_TREE,
            .rows = ROWS_ALL,
            .at_ns = first_undo_ns(self) });
}

/* ---- after a recovery ---------------------------------------------------------------------- */

static void
claim_alarm(struct journal *self, struct watched_folder *folder, const struct message_alarm *alarm)
{
    const struct undo undo = { .at_ns = alarm->undo_ns,
        .ended_ns = alarm->end_ns,
        .earlier_ns = alarm->earlier_ns,
        .overwrites = alarm->overwrites };

    alarm_raise(self, folder->alarm, undo, MAX(alarm->lost, 1));
    folder_records_note_settled(self, folder->path, alarm);
    folder_records_drop_unclaimed(self, folder->path);
    findings_mark_unsaved(self);
}

/* Raise the alarms that a recovery has left for the watched folders. Its record ends all others. */
static void
claim_alarms(struct journal *self)
{
    const bool is_recovered = folder_records_take_recovered(self);
    struct message_alarm alarm;

    for (struct watched_folder *folder = self->health->folders; folder; folder = folder->next)
        if (packed_alarms_find(folder_records_unclaimed(self), folder->path, &alarm))
            claim_alarm(self, folder, &alarm);
        else if (is_recovered && alarm_lost_files(self, folder->alarm) > 0)
            alarm_forget(self, folder->alarm);
    if (is_recovered)
        limits_follow_alarms(self);
}

uint64_t
folder_refills_work(struct journal *self)
{
    uint64_t due_ms = UINT64_MAX;

    claim_alarms(self);
    for (struct watched_folder *folder = self->health->folders; folder; folder = folder->next) {
        folder_records_drop_unwatched(self, view_of(folder->path));
        if (folder->refill && !is_wanted(folder))
            folder_refill_drop(folder);
        if (!alarm_lacks_ledger(folder->alarm))
            continue;
        if (!folder->refill) {
            folder->refill = memory_new(sizeof *folder->refill);
            folder->refill->undo = alarm_undo(folder->alarm);
        }
        if (clock_ms() >= folder->refill->due_ms)
            ask(self, folder);
        due_ms = MIN(due_ms, folder->refill->due_ms);
    }
    return due_ms;
}

/*
 * extra_files - files that a backup has and the primary does not, though no recorded change removed
 * them.
 *
 *     recorded as written    lost: the removal from the primary bypassed the server
 *     not recorded           held: the origin of the file is unknown
 *
 * After a recovery, the records are incomplete. A backup retires the files that the recovery explains
 * by itself (actors/backup/core/decide.h). Every other extra file then counts as lost, until the
 * operator accepts the backup.
 *
 * If the place was the primary before a loss, its extra files are *unreplicated*: they may be answered
 * writes that no backup got. PRUNE leaves them alone. Once a client has copied such a file, it says
 * RESCUED, and the place sets the file aside. Any place, also the primary, may have files whose names
 * say that they are unreplicated (backends/place/aside.h).
 *
 * Extra files are neither served nor removed. An operator can remove the held files with PRUNE.
 * Files in the root belong to no account, and are never held.
 *
 * PRUNE also removes links, special files, and the files that a repair has set aside
 * (backends/place/aside.h), on the primary, too. And PRUNE gives up the damaged versions that have
 * no other copy, but not during an alarm: a photo with one bad block beats ransomware's file.
 */

#include "actors/journal/core/decide.h"
#include "actors/journal/core/numbers.h"
#include "actors/journal/feed/feed.h"
#include "actors/journal/feed/state.h"
#include "actors/journal/primary/primary.h"
#include "actors/journal/redirect/redirect.h"
#include "actors/journal/rows/findings.h"
#include "actors/journal/scans/scans_internal.h"
#include "backends/place/aside.h"
#include "backends/place/marker.h"
#include "base/health/remedy.h"
#include "base/memory.h"

#include <string.h>

enum { HIDDEN_PAGE_BYTES = 1 << 20 };

static enum finding_kind
classify(struct journal *self, unsigned backup, const char *path, bool has_row, bool is_explained)
{
    const struct place_record *record = &feed_of(self, backup)->record;

    return decide_extra_file((struct extra_file_facts){
        .earlier = catalog_finding_at(self->catalog, self->ids[backup], path),
        .has_row = has_row,
        .is_explained = is_explained,
        .has_aside_name = strstr(strrchr(path, '/'), ASIDE_INFIX),
        .is_on_lost_primary = feed_of(self, backup)->is_lost_primary,
        .is_accepted = journal_is_accepted(self, backup),
        .is_known_to_recovery = journal_was_seen(self, backup),
        .is_first_comparison = record->listed != record->series,
    });
}

static bool
is_aside(struct view path)
{
    return path.length > 0 && path_is_under(path, view_of(ASIDE_DIRECTORY));
}

/*
 * Record a backup's file that the primary lacks. The row of a file that a recovery has missed is
 * hidden from the clients, and protects the copy until the operator accepts the backup.
 */
static void
hold(struct journal *self, unsigned backup, const char *path, uint64_t size, bool is_explained)
{
    struct catalog_row row;
    const bool has_row = feed_row_get(self, backup, path, &row) && row.kind != MKDIR;
    const bool is_hidden = row.position <= self->lost_position;
    const bool is_wanted = has_row && !(is_hidden && journal_is_accepted(self, backup));

    if (!strchr(path + 1, '/') || path_is_internal(view_of(path)))
        return;
    finding_note(self, 1 + backup, path, classify(self, backup, path, is_wanted, is_explained),
        size);
    if (has_row && !is_hidden)
        finding_note(self, 0, path, FINDING_MISSING, size);
}

void
extras_hold(struct journal *self, unsigned backup, const char *path, uint64_t size)
{
    hold(self, backup, path, size, false);
}

/*
 * Take a path for which the backup has no row. A path with a row is no extra: the row is on its
 * way. An empty directory holds no bytes.
 */
void
extras_found(struct journal *self, unsigned backup, const char *path, uint64_t size,
    enum extra_kind kind)
{
    struct catalog_row row;

    if (path_is_unreplicated(path) &&
        catalog_finding_at(self->catalog, self->ids[backup], path_origin(path)) ==
            FINDING_UNREPLICATED)
        finding_clear(self, 1 + backup, path_origin(path)); /* the backup has moved the file */
    if (is_aside(view_of(path)))
        finding_note(self, 1 + backup, path, FINDING_ASIDE, size);
    else if (feed_row_get(self, backup, path, &row) || feed_lacks(self, backup, &row) ||
        journal_has_unlisted_directories(self->catalog))
        return;
    else if (kind == EXTRA_DIRECTORY)
        offload_prune_backup(self, backup, TASK_REMOVE_EMPTY, &row);
    else
        hold(self, backup, path, size, kind == EXTRA_EXPLAINED_FILE);
}

/* ---- the end of the search ------------------------------------------------------------------ */

struct hidden_rows {
    uint64_t after, until; /* positions */
    struct bytes paths;    /* each with a NUL */
};

static bool
add_hidden_row(void *context, const struct catalog_row *row)
{
    struct hidden_rows *hidden = context;

    if (row->position > hidden->until)
        return false;
    if (row->kind != REMOVE)
        bytes_add(&hidden->paths, (struct view){ row->path, strlen(row->path) + 1 });
    hidden->after = row->position;
    return hidden->paths.length < HIDDEN_PAGE_BYTES;
}

static bool
is_compared(struct journal *self, unsigned backup)
{
    const struct place_record *record = &feed_of(self, backup)->record;

    return record->listed == record->series && record->cursor >= record->since;
}

static bool
may_have_lost_file(struct journal *self, unsigned backup)
{
    return !self->backups[backup].is_fresh &&
        (!is_compared(self, backup) ||
            catalog_finding_count(self->catalog, self->ids[backup], FINDING_LOST) > 0);
}

/*
 * A hidden row cannot be sent again, because a new position would show it. So it must not stay for
 * ever: it would keep the MAC of a retired key, and look forged once that key is gone.
 *
 * No backup may see the tombstone before it is durable. A crash would bring the hidden row back, but
 * not to that backup, whose recovery points would then no longer fit their MACs.
 */
void
extras_give_up_missing(struct journal *self)
{
    struct hidden_rows hidden = { .until = self->lost_position };

    if (!self->scans->may_give_up)
        return;
    self->scans->may_give_up = false;
    for (unsigned b = 0; b < self->backup_count; b++)
        if (may_have_lost_file(self, b))
            return;
    journal_note_refusals(self->catalog, false);
    catalog_forget_numbers(self->catalog, LACKING_FROM);
    do {
        hidden.paths.length = 0;
        catalog_brief_rows_after(self->catalog, hidden.after, add_hidden_row, &hidden);
        for (size_t at = 0; at < hidden.paths.length; at += strlen(hidden.paths.at + at) + 1) {
            catalog_redirected_forget(self->catalog, hidden.paths.at + at);
            catalog_row_put(self->catalog,
                &(struct catalog_row){ .path = hidden.paths.at + at, .kind = REMOVE });
        }
    } while (hidden.paths.length >= HIDDEN_PAGE_BYTES);
    bytes_free(&hidden.paths);
}

/* ---- prune ---------------------------------------------------------------------------------- */

/* Remove a file that is set aside, with its own directory. */
static enum outcome
remove_aside(struct journal *self, struct step *step)
{
    (void) self;
    step->text = memory_copy(step->path,
        sizeof ASIDE_DIRECTORY + strcspn(step->path + sizeof ASIDE_DIRECTORY, "/"));
    return step_change(step, (struct change){ .kind = REMOVE_TREE, .path = step->text }, NULL);
}

/* Remove a link or a special file, unless a file has taken its place since the scan. */
static enum outcome
remove_special(struct journal *self, struct step *step)
{
    const enum outcome outcome = step_lookup(step, step->path);

    (void) self;
    if (has_met_special(outcome, &step->report))
        return step_change(step, (struct change){ .kind = REMOVE, .path = step->path }, NULL);
    return is_absent(outcome, &step->report) ? DONE : outcome;
}

static enum task_kind
task_for(enum finding_kind kind)
{
    switch (kind) {
    case FINDING_BAD_VERSION: return TASK_GIVE_UP_VERSION;
    case FINDING_SPECIAL: return TASK_REMOVE_SPECIAL;
    default: return TASK_REMOVE;
    }
}

static enum outcome
refuse_closed(struct journal *self, unsigned backup, struct report *report)
{
    const char *reason = feed_down_reason(self, backup);

    return report_set(report, RETRY, CAUSE_NETWORK,
        "'%s' is not open now, so nothing was removed: %s", self->backups[backup].name,
        reason ? reason : "see " CMD "knarr status" CMD_END);
}

/*
 * Order the removal of a place's files that are held or set aside. A finding goes when the place
 * has answered.
 */
static enum outcome
extras_prune(struct journal *self, struct view name, uint64_t *count, struct report *report)
{
    struct catalog_finding file = { .path = "" };
    struct catalog_row row;
    unsigned place;

    if (!place_find(self, name, &place))
        return DONE;
    if (catalog_finding_count(self->catalog, place_id(self, place), FINDING_BAD_VERSION) > 0 &&
        limits_check_prune(self, "", report) != DONE)
        return REFUSED;
    while (catalog_finding_next(self->catalog, place_id(self, place), &file)) {
        if (!decide_may_prune(file.kind))
            continue;
        if (place_row_get(self, place, file.path, &row) && file.kind != FINDING_SPECIAL &&
            row.position > self->lost_position) { /* no extra file any more */
            finding_clear(self, place, file.path);
            continue;
        }
        if (place > 0 && !feed_of(self, place - 1)->session.is_open)
            return refuse_closed(self, place - 1, report);
        ++*count;
        if (place > 0)
            offload_prune_backup(self, place - 1, task_for(file.kind), &row);
        else
            offload_prune_primary(self,
                (struct step){ .run = file.kind == FINDING_SPECIAL ? remove_special : remove_aside,
                    .path = file.path });
    }
    return DONE;
}

static void
answer(struct journal *self, uint64_t request, enum outcome outcome, const struct report *report,
    uint64_t count)
{
    host_post(self->host, "router",
        &(struct message){ .tag = ADMIN_RESPONSE,
            .admin_response = { .request = request,
                .outcome = outcome,
                .cause = report->cause,
                .reason = view_of(report->text),
                .count = count } },
        NULL);
}

void
on_prune_files(void *arg, struct envelope *envelope)
{
    const struct message_prune_files *m = &envelope_message(envelope)->prune_files;
    struct report report = { .cause = CAUSE_NONE };
    uint64_t count = 0;
    const enum outcome outcome = extras_prune(arg, m->place, &count, &report);

    answer(arg, m->request, outcome, &report, count);
}

/* ---- rescue --------------------------------------------------------------------------------- */

/* Give a rescued file on the primary the name of an ordinary file that is set aside. */
static enum outcome
rename_rescued(struct journal *self, struct step *step)
{
    enum outcome outcome = step_lookup(step, step->path);
    const struct entry entry = step->entry;
    char *name = aside_name(step->path, entry.version);

    if (outcome == DONE)
        outcome = aside_link(step->place, "primary", primary_number(self),
            &(struct verification){ .path = step->path, .entry = entry }, name, &step->report);
    if (outcome == DONE)
        finding_note(self, 0, name, FINDING_ASIDE, entry.size);
    free(name);
    if (outcome == DONE || is_absent(outcome, &step->report))
        outcome = remove_aside(self, step);
    return outcome == DONE ? step_flush(self, step) : outcome;
}

void
extras_set_own_aside(struct journal *self, const char *path)
{
    offload_prune_primary(self, (struct step){ .run = rename_rescued, .path = path });
}

static enum outcome
set_rescued_aside(struct journal *self, struct view name, const char *path, struct report *report)
{
    struct catalog_row row;
    unsigned place;

    if (!place_find(self, name, &place) ||
        catalog_finding_at(self->catalog, place_id(self, place), path) != FINDING_UNREPLICATED)
        return DONE;
    if (place == 0) {
        extras_set_own_aside(self, path);
        return DONE;
    }
    if (!feed_of(self, place - 1)->session.is_open)
        return refuse_closed(self, place - 1, report);
    feed_row_get(self, place - 1, path, &row);
    offload_prune_backup(self, place - 1, TASK_SET_ASIDE, &row);
    return DONE;
}

void
on_file_rescued(void *arg, struct envelope *envelope)
{
    const struct message_rescued *m = &envelope_message(envelope)->rescued;
    struct report report = { .cause = CAUSE_NONE };
    char *path = view_dup(m->path);

    answer(arg, m->id, set_rescued_aside(arg, m->backup, path, &report), &report, 0);
    free(path);
}

/* Any failed path or other fault, such as an unreadable directory, may hide an unreplicated file. */
void
extras_end_rescue(struct journal *self, unsigned backup)
{
    const struct feed *feed = feed_of(self, backup);

    if (!feed->is_lost_primary || !feed->session.is_open || !is_compared(self, backup) ||
        journal_has_unlisted_directories(self->catalog))
        return;
    if (feed->failed == 0 && feed_count_prunes(self, backup) == 0 &&
        findings_count_faults(self, 1 + backup) == 0)
        offload_prune_backup(self, backup, TASK_END_RESCUE,
            &(struct catalog_row){ .path = PLACE_MARKER, .kind = REMOVE });
}

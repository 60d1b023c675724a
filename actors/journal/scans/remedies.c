/*
 * remedies - one pass over the findings of a place. The primary comes first: backups copy from
 * there.
 *
 *     a finding                  the remedy
 *     ------------------------   ----------------------------------------------------------------
 *     on the primary             a repair from any right copy; an edit stays (primary/repair.c)
 *     at a former target         the same: the content returns, and leaves for the new targets
 *     of another copy            the backup compares the path; a failure joins its failed paths
 *     of a kept version          the backup replaces the content (backup/versions/repair.c)
 *     added or changed: adopt    the row takes the primary's state (rows/inspection.c)
 *
 * The pass only orders the work. A finding goes when the work has succeeded.
 */
#include "actors/journal/scans/scans_internal.h"

#include "actors/journal/changes/changes.h"
#include "actors/journal/core/decide.h"
#include "actors/journal/feed/feed.h"
#include "actors/journal/feed/state.h"
#include "actors/journal/primary/primary.h"
#include "actors/journal/redirect/redirect.h"
#include "actors/journal/rows/findings.h"
#include "actors/journal/rows/rows.h"
#include "base/clock.h"
#include "base/log.h"

#include <string.h>

enum { TURN_FINDINGS = 256 };

/* ---- adoption ------------------------------------------------------------------------------ */

/*
 * Let the row take the state of a readable file. An unreadable file would stay uncertain for ever.
 */
static enum outcome
step_adopt(struct journal *self, struct step *step)
{
    struct reading reading = { .path = step->path, .into = &(char){ 0 }, .length = 1 };
    enum outcome outcome = blocking_read(step->place, &reading, &step->report);

    if (reading.entry.is_placeholder && reading.entry.size > 0)
        outcome = DONE; /* it tells its hash */
    if (outcome != DONE) {
        LOG(WARN, "not_adopted", "path=%s reason=%s", log_quote(step->path),
            log_quote(step->report.text));
    } else if (decide_may_adopt(catalog_finding_at(self->catalog, 0, step->path))) {
        rows_mark_uncertain(self, step->path);
        journal_commit_soon(self); /* no backup may get a row that a crash would undo */
    }
    findings_end_remedy(self, step->path);
    return outcome;
}

/* Begin a pass that adopts files. The new rows need a seq that no older version has. */
enum outcome
remedies_adopt(struct journal *self, struct report *report)
{
    if (remedies_are_busy(self) || changes_log_is_full(self))
        return report_set(report, RETRY, changes_log_is_full(self) ? CAUSE_NO_SPACE : CAUSE_BUSY,
            "the server is repairing files, or its disk is full");
    if (group_reserve_seq(self, report) != DONE)
        return RETRY;
    self->scans->remedies = (struct remedies){ .is_on = true, .is_asked = true, .adopts = true };
    return DONE;
}

/* ---- the pass ------------------------------------------------------------------------------ */

static void
remedy(struct journal *self, const struct catalog_finding *finding)
{
    struct remedies *pass = &self->scans->remedies;
    char path[PATH_BYTES_MAX + 1];
    enum remedy_action action;
    struct catalog_row row;

    if (finding->kind == FINDING_BAD_VERSION && pass->place > 0) {
        if (pass->is_asked && self->scans->verifying.tree[1])
            return;
        feed_row_get(self, pass->place - 1, finding->path, &row);
        offload_prune_backup(self, pass->place - 1, TASK_REPAIR_VERSION, &row);
        return;
    }
    if (!finding_owner(self, pass->place, finding->path, path) || path_is_internal(view_of(path)) ||
        (pass->is_asked && !path_overlaps(view_of(path), view_of(self->scans->verifying.tree))))
        return;
    action = decide_remedy((struct remedy_facts){
        .kind = finding->kind,
        .is_copy = pass->place > 0,
        .is_requested = pass->is_asked,
        .adopts = pass->adopts,
    });
    if (action == REMEDY_CHECK_COPY)
        feed_check(self, pass->place - 1, path);
    if (action == REMEDY_CHECK_COPY && strcmp(path, finding->path) != 0 &&
        catalog_row_get(self->catalog, path, &row) && feed_excludes(self, pass->place - 1, &row))
        action = REMEDY_REPAIR_PRIMARY;
    if (action == REMEDY_ADOPT && findings_begin_remedy(self, path))
        primary_start(self, (struct step){ .run = step_adopt, .path = path, .is_long = true });
    else if (action == REMEDY_REPAIR_PRIMARY && findings_begin_remedy(self, path))
        journal_repair_primary(self, path);
}

void
remedies_request(struct journal *self, unsigned place)
{
    if (scanning_of(self, place)->wanted == NO_REMEDIES)
        scanning_of(self, place)->wanted = OWN_REMEDIES;
}

static void
begin_pass(struct journal *self)
{
    for (unsigned place = 0; place <= self->backup_count && !self->scans->remedies.is_on; place++)
        if (scanning_of(self, place)->wanted) {
            self->scans->remedies = (struct remedies){ .is_on = true,
                .place = place,
                .is_asked = scanning_of(self, place)->wanted == ASKED_REMEDIES };
            scanning_of(self, place)->wanted = NO_REMEDIES;
        }
}

static bool
is_usable(struct journal *self, unsigned place)
{
    return place == 0 ||
        (place <= self->backup_count && feed_of(self, place - 1)->session.is_open &&
            !feed_down_reason(self, place - 1));
}

/* Begin the next requested pass if possible. Return true if a pass or a remedy is in progress. */
bool
remedies_are_busy(struct journal *self)
{
    if (findings_count_remedies(self) == 0)
        begin_pass(self);
    return self->scans->remedies.is_on || findings_count_remedies(self) > 0;
}

void
remedies_work(struct journal *self)
{
    struct remedies *pass = &self->scans->remedies;

    for (int i = 0; i < TURN_FINDINGS; i++) {
        if (!remedies_are_busy(self) || !pass->is_on ||
            findings_count_remedies(self) == REMEDIES_MAX)
            return;
        if (pass->place > 0 && is_usable(self, pass->place) &&
            HASH_COUNT(feed_of(self, pass->place - 1)->suspects) +
                    feed_count_prunes(self, pass->place - 1) >=
                SUSPECTS_MAX)
            return;
        pass->is_on = is_usable(self, pass->place) &&
            catalog_finding_next(self->catalog, place_id(self, pass->place), &pass->last);
        if (pass->is_on)
            remedy(self, &pass->last);
    }
    host_wake_at(self->host, clock_ms());
}

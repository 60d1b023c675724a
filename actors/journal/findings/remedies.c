/*
 * remedies - one pass over the findings of a place.  The primary comes first: backups copy from there.
 *
 *     a finding                  the remedy
 *     ------------------------   ----------------------------------------------------------------
 *     on the primary             a mend from any right copy; an edit stays (primary/mend.c)
 *     of kept content            the same: the content returns to the primary, and leaves again
 *     of another copy            the backup compares the path; a failure joins its failed paths
 *     added or changed: adopt    the row is doubted, and so takes the primary's state (settle.c)
 *
 * The pass only orders the work.  A finding goes when the work has succeeded.
 */
#include "actors/journal/journal_internal.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/memory.h"

#include <inttypes.h>
#include <stdio.h>

enum { TURN_FINDINGS = 256 };

/* False: the path is already under way. */
static bool
add_path(struct remedies *self, const char *path)
{
    for (size_t i = 0; i < self->count; i++)
        if (strcmp(self->paths[i], path) == 0)
            return false;
    self->paths[self->count++] = view_dup(view_of(path));
    return true;
}

void
remedies_ended(struct journal *journal, const char *path)
{
    struct remedies *self = &journal->remedies;

    for (size_t i = 0; i < self->count; i++)
        if (strcmp(self->paths[i], path) == 0) {
            free(self->paths[i]);
            self->paths[i] = self->paths[--self->count];
            return;
        }
}

void
remedies_close(struct journal *self)
{
    while (self->remedies.count > 0)
        free(self->remedies.paths[--self->remedies.count]);
}

/* ---- adoption ------------------------------------------------------------------------------ */

static bool
is_foreign(enum finding_kind kind)
{
    return kind == FINDING_ADDED || kind == FINDING_CHANGED;
}

/* A file that cannot be read would stay doubted for ever. */
static enum outcome
step_adopt(struct journal *self, struct step *step)
{
    struct reading reading = { .path = step->path, .into = &(char){ 0 }, .length = 1 };
    const enum outcome outcome = blocking_read(step->place, &reading, &step->report);

    if (outcome != DONE) {
        LOG(WARN, "not_adopted", "path=%s reason=%s", log_quote(step->path),
            log_quote(step->report.text));
    } else if (is_foreign(catalog_finding_at(self->catalog, 0, step->path))) {
        rows_doubt_path(self, step->path);
        journal_commit_soon(self); /* no backup may get a row that a crash would undo */
    }
    remedies_ended(self, step->path);
    return outcome;
}

/* The new rows need a seq that no older version has.  An ABORT makes a seq durable, and does no more. */
enum outcome
remedies_adopt(struct journal *self, struct report *report)
{
    if (remedies_are_busy(self) || self->full_until_ms > 0)
        return report_set(report, RETRY, self->full_until_ms > 0 ? CAUSE_NO_SPACE : CAUSE_BUSY,
            "the server is repairing files, or its disk is full");
    group_commit(self);
    journal_append_abort(self, &(struct op){ .seq = self->next_seq++ });
    if (wal_commit(self->wal, report) != DONE) {
        if (!journal_is_full(self, report))
            journal_break(self, report);
        return RETRY;
    }
    self->durable_seq = self->next_seq - 1;
    self->remedies = (struct remedies){ .is_on = true, .is_asked = true, .adopts = true };
    return DONE;
}

/* ---- the pass ------------------------------------------------------------------------------ */

static void
remedy(struct journal *self, const struct catalog_finding *finding)
{
    struct remedies *pass = &self->remedies;
    char path[PATH_BYTES_MAX + 1];

    if (!finding_owner(self, pass->place, finding->path, path) || path_is_internal(view_of(path)) ||
        (pass->is_asked && !path_overlaps(view_of(path), view_of(self->verifying.tree))))
        return;
    if (pass->adopts) {
        if (is_foreign(finding->kind) && add_path(pass, path))
            primary_start(self, (struct step){ .run = step_adopt, .path = path, .is_long = true });
    } else if (finding->kind ==
        FINDING_LOST) { /* a restore may have left the file out on purpose */
        if (pass->is_asked && add_path(pass, path))
            journal_repair_primary(self, path);
    } else if (finding->kind == FINDING_ADDED || finding->kind == FINDING_BLOCKED ||
        finding->kind == FINDING_UNREAD || !finding_is_wrong_copy(finding->kind)) {
        return; /* only the operator can help */
    } else if (pass->place > 0 && strcmp(path, finding->path) == 0) {
        feed_check(self, pass->place - 1, path);
    } else if (add_path(pass, path)) {
        journal_repair_primary(self, path);
    }
}

static void
begin_pass(struct journal *self)
{
    for (unsigned place = 0; place <= self->backup_count && !self->remedies.is_on; place++)
        if (scanning_of(self, place)->wanted) {
            self->remedies = (struct remedies){ .is_on = true,
                .place = place,
                .is_asked = scanning_of(self, place)->wanted == ASKED_REMEDIES };
            scanning_of(self, place)->wanted = NO_REMEDIES;
        }
}

static bool
is_usable(struct journal *self, unsigned place)
{
    return place == 0 ||
        (place <= self->backup_count && self->feeds[place - 1].session.is_open &&
            !feed_down_by(self, place - 1));
}

bool
remedies_are_busy(struct journal *self)
{
    if (self->remedies.count == 0)
        begin_pass(self);
    return self->remedies.is_on || self->remedies.count > 0;
}

void
remedies_work(struct journal *self)
{
    struct remedies *pass = &self->remedies;

    for (int i = 0; i < TURN_FINDINGS; i++) {
        if (!remedies_are_busy(self) || !pass->is_on || pass->count == MENDS_MAX)
            return;
        if (pass->place > 0 && is_usable(self, pass->place) &&
            HASH_COUNT(self->feeds[pass->place - 1].suspects) >= SUSPECTS_MAX)
            return;
        pass->is_on = is_usable(self, pass->place) &&
            catalog_finding_next(self->catalog, place_id(self, pass->place), &pass->last);
        if (pass->is_on)
            remedy(self, &pass->last);
    }
    host_wake_at(self->host, clock_ms());
}

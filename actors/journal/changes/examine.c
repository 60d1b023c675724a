/*
 * examine - checks a change against the primary's files, before the change gets its record.
 *
 * The router has checked the change against the rows. But another program may have touched the
 * primary, and a backend removes whatever is in the way of a change. So the change is examined
 * before its record, because a replay repeats every record without a check.
 *
 *     the primary has                                      result
 *     ---------------------------------------------------  -----------------------------------
 *     no file that the change builds on                    refused; the file is repaired
 *     an edit of that file                                 refused, except for a large rename
 *     an unknown file or directory that would be removed   refused, except for a whole write
 *     no directory that the change names                   only the rows change
 */

#include "actors/journal/changes/changes_internal.h"

#include "actors/journal/core/decide.h"
#include "actors/journal/rows/findings.h"
#include "actors/journal/rows/rows.h"
#include "backends/place/walk.h"
#include "base/health/remedy.h"
#include "base/mtime.h"

#include <string.h>

enum { PROBED_NAMES = 16, TURN_ENTRIES = 256 };

static enum outcome
refuse_unknown(struct step *step, const char *path)
{
    return report_set(&step->report, REFUSED, CAUSE_INVALID_OPERATION,
        "Another program has put a file or directory in the way. Move it away on the primary: "
        "%.400s",
        path);
}

static bool
has_row(struct journal *self, const char *path)
{
    struct catalog_row row;

    return catalog_row_get(self->catalog, path, &row) || row.is_uncertain;
}

/*
 * Refuse a change that would remove an unknown file at its destination. A write of the whole file
 * may replace any file: so a client adopts an unknown file.
 */
static enum outcome
examine_target(struct step *step, const struct op *op)
{
    const char *path = op->to ? op->to : op->path;
    struct destination_facts facts = { .kind = op->kind,
        .must_be_new = op->is_directory || op->creates || op->lacks_base,
        .has_row = op->kind == RENAME && has_row(step->journal, path) };
    const enum outcome outcome = step_lookup(step, path);

    if (is_absent(outcome, &step->report))
        return primary_is_atomic(step->journal) ? step_check_parents(step, path) : DONE;
    if (outcome != DONE)
        return outcome;
    facts.is_directory = step->entry.is_directory;
    return decide_is_in_the_way(facts) ? refuse_unknown(step, path) : DONE;
}

/* Refuse to remove an empty directory that has files of another program. */
static enum outcome
examine_empty(struct step *step)
{
    const struct listing listing = { .path = step->path, .limit = PROBED_NAMES, .is_raw = true };
    struct names names = { 0 };
    const enum outcome outcome = blocking_list(step->place, &listing, &names, &step->report);
    bool has_names = names.has_more;

    for (size_t i = 0; i < names.count; i++)
        has_names |= !name_is_internal(view_of(names.at[i].name), false);
    names_free(&names);
    if (has_names)
        return report_set(&step->report, REFUSED, CAUSE_DIRECTORY_NOT_EMPTY,
            "it has files of another program");
    return outcome != DONE && step->report.cause == CAUSE_NOT_FOUND ? DONE : outcome;
}

/*
 * Refuse if the directory is a file on the primary. For a rename, record the directory's version.
 */
static enum outcome
examine_directory(struct step *step, struct op *op)
{
    const enum outcome outcome = step_lookup(step, op->path);

    if (outcome != DONE)
        return is_absent(outcome, &step->report) ? DONE : outcome;
    if (!step->entry.is_directory)
        return refuse_unknown(step, op->path);
    if (op->kind == RENAME)
        op->directory_version = step->entry.version;
    return DONE;
}

/*
 * Refuse to remove a tree that has a file without a row. The client has not seen that file, and no
 * backup has a copy.
 */
static enum outcome
examine_tree(struct journal *self, struct step *step)
{
    enum outcome outcome = examine_directory(step, step->op);
    struct walk walk;
    size_t count = 0;

    if (outcome != DONE || !primary_is_atomic(self))
        return outcome;
    walk_init(&walk, step->place.kind, step->place.backend, step->path);
    walk.reports_denied = true;
    for (enum walk_step found = walk_next(&walk); outcome == DONE && found <= WALK_DENIED;
         found = walk_next(&walk)) {
        if (found == WALK_ENTRY && !walk.entry.is_directory && !has_row(self, walk.path))
            outcome = refuse_unknown(step, walk.path);
        if (++count % TURN_ENTRIES == 0)
            fiber_pause(step->place.fiber);
    }
    /* The part that we could not list may have such a file. */
    if (outcome == DONE && walk.outcome != DONE && !is_absent(walk.outcome, &walk.report)) {
        outcome = walk.outcome;
        step->report = walk.report;
    }
    walk_fini(&walk);
    return outcome;
}

/*
 * Refuse if another program's file is at the path of a released file. A crash may have left the
 * file's own content at its path.
 */
static enum outcome
examine_released(struct journal *self, struct step *step, const struct op *op)
{
    bool is_own_content;

    if (op->kind == CHMOD || !primary_is_atomic(self) || step_lookup(step, op->path) != DONE)
        return DONE;
    is_own_content = !step->entry.is_directory && step->entry.size == op->size &&
        mtime_is_near(step->entry.mtime_ns, op->mtime_ns);
    return is_own_content ? DONE : refuse_unknown(step, op->path);
}

static enum outcome
refuse_damaged(struct journal *self, struct step *step, const char *how)
{
    journal_repair_primary(self, step->path);
    return report_set(&step->report, REFUSED, CAUSE_DAMAGED,
        "primary: %.400s is %s. Run " CMD "knarr verify --repair --on primary" CMD_END
        ", and try again",
        step->path, how);
}

/*
 * Refuse a change that builds on a missing, damaged or edited file. The hash of the new version
 * would make damage in the old bytes right. A rename keeps the hash.
 */
static enum outcome
examine_base(struct journal *self, struct step *step, const struct op *op)
{
    const enum outcome outcome = step_lookup(step, op->path);
    const struct fingerprint wanted = rows_fingerprint(self, op->path);
    const enum base_state base = decide_base((struct base_facts){
        .is_used = op->has_base,
        .row_has_hash = fingerprint_is_known(&wanted),
        .has_same_size = step->entry.size == wanted.size,
        .was_hashed = fingerprint_is_known(&op->base),
        .has_same_hash = memcmp(op->base.hash, wanted.hash, sizeof wanted.hash) == 0,
        .is_edited = !fingerprint_covers(&wanted, step->entry.size, step->entry.mtime_ns),
    });

    if (outcome != DONE)
        return is_absent(outcome, &step->report) ? refuse_damaged(self, step, "missing") : outcome;
    if (step->entry.is_directory)
        return refuse_unknown(step, op->path);
    if (base == BASE_IS_USABLE)
        return DONE;
    if (base == BASE_IS_DAMAGED)
        return refuse_damaged(self, step, "damaged");
    finding_note(self, 0, op->path, FINDING_CHANGED, step->entry.size);
    return report_set(&step->report, REFUSED, CAUSE_INVALID_OPERATION,
        "Another program has changed the file on the primary. Write the whole file, or run `" CMD
        "knarr verify --adopt" CMD_END "`: %.400s",
        op->path);
}

/*
 * Read the file's size and time for redirected_check(). A file that has vanished may be released.
 */
static enum outcome
examine_release(struct step *step, struct op *op)
{
    const enum outcome outcome = step_lookup(step, op->path);

    if (outcome != DONE)
        return step->report.cause == CAUSE_NOT_FOUND ? DONE : outcome;
    op->size = step->entry.is_directory ? SIZE_UNKNOWN : step->entry.size;
    op->mtime_ns = step->entry.mtime_ns;
    return DONE;
}

/*
 * Return true if the change could harm an unknown file. In a bucket, a lookup is a request, and a
 * plain write or removal touches only its own object.
 */
bool
op_needs_examination(const struct journal *self, const struct op *op)
{
    if (primary_is_atomic(self))
        return true;
    return op->kind == PUT ? op->has_base || op->lacks_base || op->creates : op->kind != REMOVE;
}

enum outcome
op_examine(struct journal *self, struct step *step)
{
    struct op *op = step->op;
    enum outcome outcome;

    if (op->leader_row.is_from_leader &&
        op->kind != RENAME) /* mirror.c has set an unknown file aside */
        return op->kind != MKDIR && step_lookup(step, op->path) == DONE && step->entry.is_directory
            ? examine_tree(self, step)
            : DONE;
    if (op->kind == RELEASE)
        return op->size == SIZE_UNKNOWN ? DONE : examine_release(step, op);
    if (op->kind == REMOVE_TREE)
        return op->only_if_empty ? examine_empty(step) : examine_tree(self, step);
    if (op->kind != RENAME && op->kind != CHMOD)
        return op->has_base ? examine_base(self, step, op) : examine_target(step, op);
    if (op->lacks_source)
        return examine_target(step, op);
    if (op->content_id != 0)
        outcome = examine_released(self, step, op);
    else
        outcome = op->is_directory ? examine_directory(step, op) : examine_base(self, step, op);
    return outcome == DONE && op->to ? examine_target(step, op) : outcome;
}

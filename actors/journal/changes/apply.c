/*
 * apply - makes a change on the primary, after its record is durable.
 *
 * A released file has nothing on the primary but its directory, which holds the map
 * (redirect/maps.c).
 */

#include "actors/journal/changes/changes.h"
#include "actors/journal/feed/feed.h"
#include "actors/journal/feed/retained.h"
#include "actors/journal/primary/primary.h"
#include "actors/journal/redirect/redirect.h"
#include "actors/journal/rows/rows.h"
#include "base/fault/fault.h"

#include <stdlib.h>

static enum outcome
make_parent(struct step *step, const char *path)
{
    char *parent = view_dup(path_parent(view_of(path)));
    enum outcome outcome = step_lookup(step, parent);

    if (outcome == DONE ? !step->entry.is_directory : is_absent(outcome, &step->report))
        outcome = step_change(step,
            (struct change){ .kind = MKDIR, .path = parent, .mode = PARENT_MODE }, NULL);
    free(parent);
    return outcome;
}

/*
 * Clear the path of a released file, and make its directory. No client reads a file that remains at
 * a released path, so its removal may come later.
 */
static enum outcome
apply_to_released(struct journal *self, struct step *step, const struct op *op)
{
    const char *path = op->to ? op->to : op->path;
    enum outcome outcome = op->to ? step_remove(self, step) : DONE;

    if (outcome == DONE)
        outcome = make_parent(step, path);
    if (outcome == DONE &&
        step_change(step, (struct change){ .kind = REMOVE_TREE, .path = path }, NULL) != DONE)
        stray_file_remove(self, path, op->content_id);
    if (op->kind == RELEASE)
        fault_point("released");
    return outcome;
}

/*
 * Return true if the directory of a failed change is gone. A bucket may have moved every object
 * before the failure. Released files must then move, too.
 */
static bool
has_moved(struct step *step)
{
    const struct report failure = step->report;
    const bool is_gone =
        step_lookup(step, step->path) != DONE && step->report.cause == CAUSE_NOT_FOUND;

    step->report = failure;
    return is_gone;
}

/*
 * Return true for a new file in a directory that has a row. A bucket then needs no lookup of the
 * directory. In a replay, the primary is ahead of the rows.
 */
static bool
is_new_in_known_directory(struct journal *self, const struct op *op)
{
    struct catalog_row row;
    char *parent;
    bool is_known;

    if (op->kind != PUT || self->replay || primary_is_atomic(self))
        return false;
    if (catalog_row_get(self->catalog, op->path, &row) || row.is_uncertain)
        return false;
    parent = view_dup(path_parent(view_of(op->path)));
    is_known =
        catalog_row_get(self->catalog, parent, &row) && row.kind == MKDIR && !row.is_uncertain;
    free(parent);
    return is_known;
}

/*
 * Return true if the change concerns only the row. A CHMOD would make a bucket copy the object. A
 * directory on a disk may also get a time, and in a replay, the primary may differ from the row.
 */
static bool
changes_only_metadata(struct journal *self, const struct op *op)
{
    struct attributes changed;
    struct catalog_row row;

    if (op->kind != CHMOD || op->sets_attributes || self->replay ||
        (op->is_directory && primary_is_atomic(self)))
        return false;
    if (!catalog_row_get(self->catalog, op->path, &row) || row.is_uncertain || row.mode != op->mode)
        return false;
    op_decrypt_attributes(self, op, &changed);
    attributes_combine(&changed, row.attributes, attributes_view(&changed));
    return !view_equal(attributes_view(&changed), row.attributes);
}

/*
 * Pass the change to the primary's backend. A stage is published by a link, which a replay can
 * repeat.
 */
static enum outcome
apply_to_stored(struct journal *self, struct step *step, struct op *op)
{
    const bool publishes = op->kind == PUT && op->stage;
    const bool is_path_known = !publishes && is_new_in_known_directory(self, op);
    struct attributes plain;

    op_decrypt_attributes(self, op, &plain);
    return step_change(step,
        (struct change){ .kind = publishes ? LINK : op->kind,
            .path = publishes ? op->stage : op->path,
            .to = publishes ? op->path : op->to,
            .size = op->is_encrypted ? body_view(&op->body).length : op->size,
            .is_encrypted = op->is_encrypted,
            .mode = op->mode,
            .mtime_ns = op->mtime_ns,
            .whole = op->is_tail ? op->size : 0,
            .as_of = op->seq,
            .has_parents = is_path_known,
            .is_path_clear = is_path_known,
            .attributes = attributes_ordinary(attributes_view(&plain)),
            .sets_attributes = op->kind == CHMOD && op->sets_attributes,
            .etag = &op->etag },
        body_view(&op->body).at);
}

enum outcome
op_apply(struct journal *self, struct step *step)
{
    struct op *op = step->op;
    enum outcome outcome;

    pins_keep(self, step);
    retained_keep(self, step);
    if (op->content_id != 0)
        return op->kind == CHMOD ? DONE : apply_to_released(self, step, op);
    outcome = changes_only_metadata(self, op) ? DONE : apply_to_stored(self, step, op);
    fault_point("ack");
    if (outcome == DONE || (!op->is_directory && !op->only_if_empty))
        return outcome;
    if (step->report.cause == CAUSE_NOT_FOUND ||
        (outcome == RETRY && op->kind == RENAME && redirects_are_used(self)))
        return has_moved(step) ? DONE : outcome;
    return outcome;
}

enum outcome
op_apply_as_put(struct journal *self, struct step *step)
{
    struct op *rename = step->op, put = *rename;
    enum outcome outcome = step_remove(self, step);

    put.kind = PUT;
    put.path = put.to;
    put.to = NULL;
    step->op = &put;
    if (outcome == DONE)
        outcome = op_apply(self, step);
    step->op = rename;
    return outcome;
}

/*
 * leader_rows - the rows of a standby, which get the leader's positions and numbers.
 */

#include "actors/journal/rows/findings.h"
#include "actors/journal/rows/rows.h"

#include <string.h>

/*
 * Move or remove the rows of a tree, and turn `row` into the tombstone of its top. The leader's row
 * has the last position of the change. With equal rows, the earlier positions come out as at the
 * leader. The leader offers all these rows afterwards, which repairs any difference.
 */
static void
note_tree(struct catalog *catalog, const struct op *op, struct catalog_row *row)
{
    const uint64_t counter = catalog_counter(catalog);
    const uint64_t count = catalog_tree_size(catalog, op->path, &(size_t){ 0 });

    row->path = op->to;
    row->position -= 1 + (op->to ? 2 : 1) * count;
    if (op->to) {
        catalog_row_put(catalog, row);
        catalog_rename_put(catalog, op->path, op->to, row->seq);
    }
    catalog_set_counter(catalog, row->position);
    if (count > 0)
        catalog_tree_remove(catalog,
            &(struct catalog_tree){ op->path, op->to, row->seq, row->changed_ns });
    catalog_set_counter(catalog, counter);
    *row = (struct catalog_row){ op->path, op->leader_row.position, row->seq, row->changed_ns,
        .kind = REMOVE };
}

void
rows_note_from_leader(struct journal *self, const struct op *op)
{
    const struct leader_row *leader_row = &op->leader_row;
    struct catalog_row row = { op->path, leader_row->position, leader_row->seq,
        leader_row->changed_ns, .kind = leader_row->kind, .size = op->size,
        .mtime_ns = op->mtime_ns, .mode = op->mode, .is_append = op->is_tail };
    struct attributes attributes;

    if (leader_row->position == 0) {
        catalog_row_delete(self->catalog, op->path);
        return;
    }
    op_decrypt_attributes(self, op, &attributes);
    row.attributes = attributes_view(&attributes);
    memcpy(row.hash, op->hash, sizeof row.hash);
    catalog_reach(self->catalog, leader_row->position);
    if (leader_row->is_awaited && (op->kind == RENAME || op->kind == REMOVE_TREE))
        note_tree(self->catalog, op, &row);
    catalog_row_put(self->catalog, &row);
    catalog_row_note_stored(self->catalog, op->to ? op->to : op->path, op->stored_position);
    if (leader_row->kind == PUT && op->kind == REMOVE_TREE)
        finding_note(self, 0, op->path, FINDING_MISSING, op->size);
}

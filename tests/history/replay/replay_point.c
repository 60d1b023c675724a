/*
 * replay_point - checks that a backup's recovery point is a state that the primary had, and that
 * the backup has its files (I14).
 */
#include "tests/history/replay/replay_internal.h"

#include "base/memory.h"
#include "tests/history/recovery_point.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

/* Return true if the copy may be on its way to this value. A backup appends a truncate's zeros, too. */
static bool
is_growing(const struct snapshot_entry *copy, const struct value *longer)
{
    if (longer->by->kind != OP_TRUNCATE)
        return value_is_partial_append(longer, copy, true);
    return longer->base->size > 0 && longer->base->size < copy->size && copy->size <= longer->size;
}

/*
 * Return true if the backup has the file's first `head` bytes: under any name, or in a later version
 * whose changes have all come behind them.
 */
static bool
has_content(const struct snapshot *copy, const struct value *file, uint64_t head)
{
    for (size_t i = 0; i < copy->count; i++)
        if (strcmp(copy->at[i].hash, "-") != 0 && value_is(file, &copy->at[i]))
            return true;
    for (const struct value *longer = file->derived; longer; longer = longer->next) {
        const bool writes_behind = longer->by->kind == OP_WRITE_AT && longer->by->offset >= head;
        const bool extends = longer->by->kind == OP_TRUNCATE && longer->size >= head;

        if (longer->by->kind != OP_APPEND && !writes_behind && !extends)
            continue;
        for (size_t i = 0; i < copy->count; i++)
            if (strcmp(copy->at[i].hash, "-") != 0 && is_growing(&copy->at[i], longer))
                return true;
        if (has_content(copy, longer, head))
            return true;
    }
    return head == 0;
}

/*
 * Return the problem with a path's row, or NULL.  Unanswered operations leave several versions
 * possible.
 */
static const char *
flaw_of(const struct node *node, uint64_t seq, const struct snapshot_entry *row,
    const struct snapshot *copy)
{
    const char *flaw = row ? "the primary had no such file then" : "the primary had a file then";

    if ((!row || row->mode == 0) && node->was_missing)
        return NULL;
    for (size_t first = node_version_at(node, seq), i = first; i < node->version_count; i++) {
        const struct value *value = node->versions[i].value;

        if (i > first && node->versions[i].seq > seq)
            break;
        if (value->kind == VALUE_ANYTHING || (!row && value->kind != VALUE_FILE))
            return NULL;
        if (!row || value->kind != VALUE_FILE || value->size != row->size)
            continue;
        if (row->mode == 0 || has_content(copy, value, value->size))
            return NULL;
        flaw = "the content is gone";
    }
    return flaw;
}

void
replay_check_point(struct replay *self, const char *backup, const struct snapshot *copy)
{
    const struct snapshot_entry *point = snapshot_find(copy, POINT_ROOT);

    for (const struct node *node = self->tree.first; node && point; node = node->next_in_tree) {
        char *path = memory_print(POINT_ROOT "%s", node->path);
        const struct snapshot_entry *row = snapshot_find(copy, path);
        const char *flaw = *node->path ? flaw_of(node, point->size, row, copy) : NULL;
        const bool equals_previous = row && row > copy->at && strcmp(row[-1].path, path) == 0;
        const bool equals_next =
            row && row + 1 < copy->at + copy->count && strcmp(row[1].path, path) == 0;

        if (equals_previous || equals_next)
            flaw = "two rows claim the path";
        if (flaw)
            violations_add(self->violations, RULE_INCONSISTENT, "%s on %s at seq %" PRIu64 ": %s",
                node->path, backup, point->size, flaw);
        free(path);
    }
}

#include "tests/history/replay/loss.h"

#include "tests/history/replay/replay_internal.h"

#include <string.h>
#include <sys/param.h>

/* Return true if the operation has written this very path, and not a tree around it. */
static bool
is_write_of(const struct op *op, const struct node *node)
{
    return op && op->kind <= OP_TRUNCATE && strcmp(op->path, node->path) == 0;
}

/* Return the newest version that a backup among the seen ones must have acknowledged. */
static uint32_t
acknowledged_version(const struct node *node, const struct loss *loss)
{
    const enum coverage coverage = loss->coverage(loss, node->path);
    uint32_t newest = 0;

    for (size_t k = loss->unseen + 1; k <= BACKUPS_MAX && coverage != COVERED_BY_NONE; k++)
        if (coverage == COVERED_BY_ALL || is_write_of(node->acked_by[k], node))
            newest = MAX(newest, node_acked_version(node, k));
    return newest;
}

static bool
is_around_returned(const struct node *top, const struct loss *loss)
{
    for (const struct node *node = top; node; node = node_next(top, node))
        if (snapshot_find(&loss->returned, node->path))
            return true;
    return false;
}

/* Return the oldest version that a plain recovery may bring back. */
static size_t
oldest_version(const struct replay *self, const struct node *node, const struct loss *loss,
    size_t at_point)
{
    const uint32_t acknowledged = acknowledged_version(node, loss);
    bool may_be_older = is_around_returned(node, loss) || node_may_have_moved(node, acknowledged);

    for (size_t k = 1; k <= BACKUPS_MAX; k++)
        may_be_older |= node_is_for_moved(&self->tree, node, node->acked_by[k]);
    return may_be_older ? at_point : MAX(at_point, acknowledged);
}

static void
allow(struct possibilities *set, const struct value *value)
{
    if (value->kind == VALUE_ANYTHING)
        set->is_anything = true;
    else
        possibilities_add(set, &(struct possibility){ .value = value });
}

/* If the path last had no file for certain, any earlier one may stand in for a lost write. */
static bool
has_stand_in(const struct node *node, const struct loss *loss, size_t oldest)
{
    return snapshot_find(&loss->older, node->path) &&
        node->versions[oldest].value->kind != VALUE_FILE;
}

/* Allow the versions that the backups may give. A removed directory returns without a word. */
static void
allow_recovered(const struct replay *self, const struct node *node, const struct loss *loss,
    struct possibilities *set)
{
    const bool is_covered = loss->coverage(loss, node->path) == COVERED_BY_ALL;
    const size_t at_point = is_covered ? node_version_at(node, loss->point_seq) : 0;
    const size_t oldest =
        loss->is_consistent ? at_point : oldest_version(self, node, loss, at_point);

    for (size_t i = 0; i < oldest && has_stand_in(node, loss, oldest); i++)
        allow(set, node->versions[i].value);
    for (size_t i = at_point; i < node->version_count; i++) {
        const struct version *version = &node->versions[i];

        if (loss->is_consistent && i > at_point && version->seq > loss->point_seq)
            break;
        if (i >= oldest || version->value->kind == VALUE_DIRECTORY)
            allow(set, version->value);
    }
}

/*
 * Return true if the primary's file must survive the loss of the catalog. A recovery knows a write
 * that no backup has by its time. A renamed file keeps its old time, and is then only set aside.
 */
static bool
is_kept(const struct node *node, const struct loss *loss, const struct value *value)
{
    return loss->keeps_files && loss->trusts_times && !loss->is_consistent &&
        value->kind == VALUE_FILE && is_write_of(value->by, node) &&
        loss->coverage(loss, node->path) == COVERED_BY_ALL;
}

static void
recover_path(struct replay *self, struct node *node, const struct loss *loss)
{
    struct possibilities set = { .is_anything = node->now.is_anything };
    const size_t first_new = node->version_count;

    for (size_t i = 0; i < node->now.count; i++)
        if (is_kept(node, loss, node->now.at[i].value))
            allow(&set, node->now.at[i].value);
        else
            allow_recovered(self, node, loss, &set);
    node->was_missing |= snapshot_find(&loss->missing, node->path) != NULL;
    node->now.count = 0; /* each possible value becomes a new version */
    node->now.is_anything = false;
    node_become(node, &set, NULL);
    for (size_t i = first_new; i < node->version_count; i++)
        node->versions[i].seq = loss->next_seq;
    floors_add(&node->made, (struct floor){ loss->at_ns, loss->next_seq, (uint32_t) first_new });
    memset(node->acked, 0, sizeof node->acked);
    memset(node->acked_by, 0, sizeof node->acked_by);
}

/* A rename may be half done on the backups, but an acknowledged file must be back under some name. */
static void
check_renamed(struct replay *self, const struct node *node, const struct loss *loss)
{
    const uint32_t version = acknowledged_version(node, loss);
    const struct value *file = node->versions[version].value;
    const char *path = version > 0 ? path_tree_path_of(&self->tree, file) : NULL;

    if (!path || loss->is_consistent || loss->coverage(loss, path) != COVERED_BY_ALL ||
        loss->coverage(loss, node->path) != COVERED_BY_ALL)
        return;
    for (size_t i = 0; i < loss->recovered.count; i++)
        if (value_is(file, &loss->recovered.at[i]))
            return;
    violations_add(self->violations, RULE_LOST,
        "%s: acknowledged as %s, but the recovery has brought it under no name", path, node->path);
}

void
replay_lose(struct replay *self, const struct loss *loss)
{
    replay_run_until(self, loss->at_ns);
    for (const struct node *node = self->tree.first; node; node = node->next_in_tree)
        if (*node->path)
            check_renamed(self, node, loss);
    for (struct node *node = self->tree.first; node; node = node->next_in_tree)
        if (*node->path)
            recover_path(self, node, loss);
}

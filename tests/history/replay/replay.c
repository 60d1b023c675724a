#include "tests/history/replay/replay_internal.h"

#include "base/memory.h"
#include "base/names/path.h"
#include "tests/history/effect.h"
#include "tests/history/replay/noop_removals.h"

#include <stdlib.h>
#include <string.h>

static int
by_slot(const void *a, const void *b)
{
    const struct op *x = *(struct op *const *) a, *y = *(struct op *const *) b;

    return (x->begin_ns > y->begin_ns) - (x->begin_ns < y->begin_ns);
}

void
replay_start(struct replay *self, const struct op_history *history, struct violations *violations)
{
    *self = (struct replay){ .violations = violations };
    self->first_ns = history->count ? history->ops[0]->begin_ns : UINT64_MAX;
    path_tree_init(&self->tree);
    order_init(&self->order, history, violations);
    noop_removals_check(history, violations);
    self->unknown = memory_new((history->count + 1) * sizeof *self->unknown);
    self->active = memory_new((history->count + 1) * sizeof *self->active);
    self->unknown_slots = memory_new((history->count + 1) * sizeof *self->unknown_slots);
    for (size_t i = 0; i < history->count; i++)
        if (history->ops[i]->result == OP_RESULT_UNKNOWN)
            self->unknown[self->unknown_count++] = history->ops[i];
    if (self->unknown_count)
        qsort(self->unknown, self->unknown_count, sizeof *self->unknown, by_slot);
    for (size_t i = 0; i < self->unknown_count; i++)
        self->unknown_slots[i] = order_slot_after(&self->order, self->unknown[i]->begin_ns);
}

void
replay_finish(struct replay *self)
{
    free(self->unknown);
    free(self->unknown_slots);
    free(self->active);
    order_fini(&self->order);
    path_tree_fini(&self->tree);
    for (size_t i = 0; i < self->backup_count; i++)
        free(self->backups[i]);
}

static bool
is_dependent(const struct replay *self, size_t count, const struct op *op, const struct op *after)
{
    bool conflicts = effect_conflicts(op, after);

    for (size_t i = 0; i < count && !conflicts; i++)
        conflicts = effect_conflicts(op, self->active[i]);
    return conflicts;
}

/*
 * Move to the front the operations that may act on the result of `op`, directly or in a chain.
 * Return their number.
 */
static size_t
gather_dependent(struct replay *self, const struct op *op)
{
    size_t count = 0;

    for (size_t i = 0; i < self->active_count; i++) {
        struct op *one = self->active[i];
        if (!is_dependent(self, count, one, op))
            continue;
        self->active[i] = self->active[count];
        self->active[count] = one;
        i = count++; /* skipped operations may follow this operation */
    }
    return count;
}

/* Apply the first `count` operations in up to `count` rounds, to cover every order. */
static void
apply_in_all_orders(struct replay *self, size_t count)
{
    bool is_more = true;

    for (size_t round = 0; round < count && is_more; round++) {
        is_more = false;
        for (size_t i = 0; i < count; i++)
            is_more |= effect_possible(&self->tree, self->active[i], false);
    }
}

/* Let every operation that is still possible act on the result of `op`. */
static void
apply_dependent(struct replay *self, const struct op *op)
{
    apply_in_all_orders(self, gather_dependent(self, op));
}

/* Activate the operations that become possible before slot `slot` and before `ns`. */
static void
activate(struct replay *self, size_t slot, uint64_t ns)
{
    while (self->next_unknown < self->unknown_count &&
        self->unknown_slots[self->next_unknown] <= slot &&
        self->unknown[self->next_unknown]->begin_ns < ns) {
        struct op *op = self->unknown[self->next_unknown++];
        self->active[self->active_count++] = op;
        effect_possible(&self->tree, op, true);
        apply_dependent(self, op);
    }
}

static void
retire(struct replay *self, uint64_t ns)
{
    size_t kept = 0;

    for (size_t i = 0; i < self->active_count; i++)
        if (self->active[i]->deadline_ns >= ns)
            self->active[kept++] = self->active[i];
    self->active_count = kept;
}

void
replay_run_until(struct replay *self, uint64_t ns)
{
    const size_t end = order_slot_after(&self->order, ns);

    for (; self->slot < end; self->slot++) {
        struct op *op = self->order.ops[self->slot];
        activate(self, self->slot, UINT64_MAX);
        retire(self, op->begin_ns);
        effect_applied(&self->tree, op, self->violations);
        apply_dependent(self, op);
    }
    activate(self, self->slot, ns);
    retire(self, ns);
}

/*
 * Return true if `path` is a parent of a failed operation's path.  An operation that was answered
 * with an error may still have created parent directories.
 */
static bool
is_parent_only(const struct op *op, const char *path)
{
    const struct view above = view_of(path);

    return op->end_ns != UINT64_MAX &&
        (path_is_under(view_of(op->path), above) ||
            (op->to && path_is_under(view_of(op->to), above)));
}

static void
record_evidence(struct replay *self, struct op *op, enum evidence evidence, const char *path)
{
    const bool is_applied = evidence == EVIDENCE_APPLIED;

    if (op->evidence != EVIDENCE_NONE && op->evidence != evidence) {
        const char *applied = is_applied ? path : op->evidence_path;
        const char *missing = is_applied ? op->evidence_path : path;

        if (self->may_be_half || is_parent_only(op, applied)) {
            op->evidence = EVIDENCE_NOT_APPLIED;
            op->evidence_path = missing;
            return;
        }
        violations_add(self->violations, RULE_HALF, "%s %s (id %llu): applied on %s, and not on %s",
            op_names[op->kind], op->path, (unsigned long long) op->id, applied, missing);
    }
    op->evidence = evidence;
    op->evidence_path = path;
}

/* Record the assumptions that all possibilities for `found` share. */
static void
conclude(struct replay *self, const struct node *node, const struct snapshot_entry *found)
{
    const struct possibility *first = NULL;

    if (node->now.is_anything) /* values outside the set may have different assumptions */
        return;
    for (size_t i = 0; i < node->now.count && !first; i++)
        if (value_is(node->now.at[i].value, found))
            first = &node->now.at[i];
    for (unsigned a = 0; first && a < first->assumption_count; a++) {
        struct op *op = first->about[a];
        const bool wanted = first->applied >> a & 1;
        const enum evidence evidence = wanted ? EVIDENCE_APPLIED : EVIDENCE_NOT_APPLIED;
        bool is_sure = true, is_applied = false;
        for (size_t i = 0; i < node->now.count && is_sure; i++)
            if (value_is(node->now.at[i].value, found))
                is_sure =
                    possibility_assumes(&node->now.at[i], op, &is_applied) && is_applied == wanted;
        if (is_sure)
            record_evidence(self, op, evidence, node->path);
    }
}

static void
report_mismatch(struct replay *self, const struct node *node, const struct snapshot_entry *found)
{
    const size_t last = node->version_count - 1;
    const struct op *by = node->versions[last].by;
    const char *what = by ? op_names[by->kind] : "what was seen";
    const unsigned long long seq = by ? by->seq : 0, id = by ? by->id : 0;
    const int64_t older = version_find(node, found, (int64_t) last, 0);
    const bool was_gone = node->now.count == 1 && node->now.at[0].value->kind == VALUE_ABSENT;
    enum rule rule = RULE_MIXED;

    if (!found || older >= 0)
        rule = was_gone ? RULE_RESURRECTED : RULE_LOST;
    violations_add(self->violations, rule,
        "%s: there is %s (%llu bytes), after %s (seq %llu, id %llu)%s", node->path,
        found_kind(found), (unsigned long long) (found ? found->size : 0), what, seq, id,
        older >= 0 ? ", as it was before" : "");
}

/*
 * Move a version to the end of the order.  The primary's last value is a version that the checker
 * had placed earlier.  If only one operation made the value, and no operation brought the value
 * back, the earlier position is wrong.  A backup that showed the value has then reached the last
 * version.
 */
static void
move_to_end(struct node *node, const struct value *value)
{
    const uint32_t last = (uint32_t) node->version_count - 1;

    for (uint32_t i = 0; i < last; i++)
        if (node->versions[i].value == value && node->versions[i].by != value->by)
            return;
    for (uint32_t i = 0; i < last && value->by; i++) {
        if (node->versions[i].value != value)
            continue;
        node->versions[i].is_misplaced = true;
        for (size_t backup = 0; backup < BACKUPS_MAX; backup++)
            if (node->seen[backup] == i)
                node->seen[backup] = last;
    }
}

/* Make the primary's value the last version, regardless of the assumed order of operations. */
static void
adopt_value(struct node *node, const struct value *value, const struct snapshot_entry *found)
{
    const int64_t last = (int64_t) node->version_count - 1;
    const bool is_last = version_find(node, found, last, last) >= 0;

    if (!is_last)
        node->now.count = 0;
    node_become_value(node, value, NULL);
    if (!is_last)
        move_to_end(node, value);
}

static void
check_path(struct replay *self, struct node *node, const struct snapshot_entry *found)
{
    const struct possibilities *now = &node->now;

    for (size_t i = 0; i < now->count; i++)
        if (value_is(now->at[i].value, found)) {
            adopt_value(node, now->at[i].value, found);
            return;
        }
    if (!now->is_anything && self->has_baseline)
        report_mismatch(self, node, found);
    node_become_value(node,
        !found                    ? &value_absent
            : found->is_directory ? &value_directory
                                  : value_seen(&self->tree.values, found),
        NULL);
}

static void
check_foreign(struct replay *self, const struct snapshot *snapshot)
{
    for (size_t i = 0; i < snapshot->count; i++) {
        const struct snapshot_entry *found = &snapshot->at[i];
        if (path_tree_find(&self->tree, found->path))
            continue;
        if (self->has_baseline)
            violations_add(self->violations, RULE_FOREIGN, "%s: there is %s", found->path,
                found_kind(found));
        check_path(self, path_tree_node(&self->tree, found->path), found);
    }
}

/* Keep the unfinished operations active, unless a snapshot has shown their effect. */
static void
stay_active(struct replay *self)
{
    size_t kept = 0;

    for (size_t i = 0; i < self->active_count; i++) {
        struct op *op = self->active[i];
        if (op->evidence == EVIDENCE_APPLIED)
            continue;
        op->evidence = EVIDENCE_NONE;
        self->active[kept++] = op;
    }
    self->active_count = kept;
    apply_in_all_orders(self, kept);
}

void
replay_check_primary(struct replay *self, uint64_t at_ns, const struct snapshot *snapshot)
{
    replay_run_until(self, at_ns);
    if (at_ns >= self->first_ns)
        self->has_baseline = true; /* otherwise the snapshot is the initial state */
    for (struct node *node = self->tree.first; node; node = node->next_in_tree)
        if (*node->path)
            conclude(self, node, snapshot_find(snapshot, node->path));
    for (struct node *node = self->tree.first; node; node = node->next_in_tree)
        if (*node->path) {
            check_path(self, node, snapshot_find(snapshot, node->path));
            node_add_floor(node, at_ns, 0);
            node->ordered_count = node->version_count;
        }
    check_foreign(self, snapshot);
    self->has_baseline = true;
    stay_active(self);
}

size_t
replay_undecided(const struct replay *self)
{
    size_t count = 0;

    for (size_t i = 0; i < self->unknown_count; i++)
        count += self->unknown[i]->evidence == EVIDENCE_NONE;
    return count;
}

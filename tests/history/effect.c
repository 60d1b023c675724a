/*
 * An operation is a list of (path, new value). The list has the path itself, the parent
 * directories, which are created, and for tree operations every path below. All new values are
 * computed from the state before the operation.
 *
 * If the result of an operation is unknown, a path gets two values: without and with the operation.
 * If the operation cannot have happened earlier, the first value assumes "not applied". After a
 * later change of the path, the value makes no assumption, because the later change may have
 * overwritten the effect.
 */

#include "tests/history/effect.h"

#include "base/memory.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

enum role { SELF, PARENT, BELOW, DESTINATION };

struct touch {
    struct node *node;
    struct node *source; /* of a DESTINATION; NULL: the node becomes empty */
    enum role role;
    struct possibilities after;
};

struct touches {
    struct touch *at;
    size_t count, capacity;
};

static void
touch(struct touches *self, struct node *node, enum role role, struct node *source)
{
    if (self->count == self->capacity) {
        self->capacity = self->capacity ? self->capacity * 2 : 8;
        self->at = memory_resize(self->at, self->capacity * sizeof *self->at);
    }
    self->at[self->count++] = (struct touch){ .node = node, .source = source, .role = role };
}

static bool
is_at_or_below(const char *path, const char *top)
{
    const size_t length = strlen(top);

    return strncmp(path, top, length) == 0 && (path[length] == '\0' || path[length] == '/');
}

static bool
are_related(const char *a, const char *b)
{
    return a && b && (is_at_or_below(a, b) || is_at_or_below(b, a));
}

bool
effect_conflicts(const struct op *a, const struct op *b)
{
    return are_related(a->path, b->path) || are_related(a->path, b->to) ||
        are_related(a->to, b->path) || are_related(a->to, b->to);
}

static void
touch_parents(struct touches *self, const struct node *node)
{
    for (struct node *parent = node->parent; parent; parent = parent->parent)
        touch(self, parent, PARENT, NULL);
}

static struct node *
counterpart(struct path_tree *tree, const char *path, const char *from, const char *to)
{
    char *name = memory_print("%s%s", to, path + strlen(from));
    struct node *node = path_tree_node(tree, name);

    free(name);
    return node;
}

static void
touch_rename(struct touches *self, struct path_tree *tree, const struct op *op)
{
    struct node *from = path_tree_node(tree, op->path), *to = path_tree_node(tree, op->to);

    if (are_related(op->path, op->to))
        return;
    for (struct node *node = from; node; node = node_next(from, node))
        counterpart(tree, node->path, op->path, op->to);
    for (struct node *node = to; node; node = node_next(to, node)) {
        char *name = memory_print("%s%s", op->path, node->path + strlen(op->to));
        touch(self, node, DESTINATION, path_tree_find(tree, name));
        free(name);
    }
    for (struct node *node = from; node; node = node_next(from, node))
        touch(self, node, node == from ? SELF : BELOW, NULL);
    touch_parents(self, to);
}

static void
touch_all(struct touches *self, struct path_tree *tree, const struct op *op)
{
    struct node *top = path_tree_node(tree, op->path);

    if (op->kind == OP_RENAME) {
        touch_rename(self, tree, op);
        return;
    }
    touch(self, top, SELF, NULL);
    if (op->kind == OP_REMOVE_TREE)
        for (struct node *node = node_next(top, top); node; node = node_next(top, node))
            touch(self, node, BELOW, NULL);
    if (op->kind == OP_PUT || op->kind == OP_APPEND || op->kind == OP_WRITE_AT ||
        op->kind == OP_MKDIR)
        touch_parents(self, top);
}

/* Return the new value of the operation's own path; NULL if the operation would be refused. */
static const struct value *
after_self(struct path_tree *tree, const struct value *value, struct op *op)
{
    switch (op->kind) {
    case OP_PUT:
    case OP_APPEND:
    case OP_WRITE_AT:
    case OP_TRUNCATE: return value_after(&tree->values, value, op);
    case OP_MKDIR: return value->kind == VALUE_FILE ? NULL : &value_directory;
    case OP_RENAME: return value->kind == VALUE_ABSENT ? NULL : &value_absent;
    default: return &value_absent;
    }
}

static const struct value *
after_one(struct path_tree *tree, const struct touch *touched, const struct value *value,
    struct op *op)
{
    switch (touched->role) {
    case SELF: return after_self(tree, value, op);
    case PARENT: return value->kind == VALUE_FILE ? NULL : &value_directory;
    default: return &value_absent;
    }
}

/*
 * Return the values that a rename brings from the source path.  The renamed path itself must exist.
 */
static const struct possibilities *
brought(const struct touch *touched)
{
    static struct possibility nothing = { .value = &value_absent };
    static const struct possibilities empty = { .at = &nothing, .count = 1 };

    return touched->source ? &touched->source->now : &empty;
}

static bool
may_bring(const struct op *op, const struct touch *touched, const struct possibility *one)
{
    return one->value->kind != VALUE_ABSENT || strcmp(touched->node->path, op->to) != 0;
}

static void
compute_applied(struct path_tree *tree, struct touch *touched, struct op *op)
{
    const bool is_destination = touched->role == DESTINATION;
    const struct possibilities *from = is_destination ? brought(touched) : &touched->node->now;

    touched->after.is_anything = from->is_anything && touched->role != PARENT;
    for (size_t i = 0; i < from->count; i++) {
        struct possibility one = from->at[i];
        if (is_destination && !may_bring(op, touched, &one))
            continue;
        if (is_destination)
            possibility_forget(&one, op->begin_ns);
        else
            one.value = after_one(tree, touched, one.value, op);
        if (!one.value)
            continue;
        if (!is_destination && !one.value->base) /* no earlier content is visible */
            one = (struct possibility){ .value = one.value };
        possibilities_add(&touched->after, &one);
    }
    if (!is_destination && op->kind != OP_APPEND && op->kind != OP_WRITE_AT &&
        op->kind != OP_TRUNCATE)
        touched->after.is_anything = false;
}

/* Add two possibilities: the operation happens here, or does not happen. */
static void
add_both(struct touch *touched, const struct possibility *without, const struct value *value,
    struct op *op, bool is_first)
{
    struct possibility now = *without, then = *without;
    bool is_applied = false;

    if (value == without->value || !value ||
        (possibility_assumes(without, op, &is_applied) && is_applied)) {
        possibilities_add(&touched->after, without);
        return;
    }
    if (is_first)
        possibility_assume(&now, op, false);
    then.value = value;
    possibility_assume(&then, op, true);
    possibilities_add(&touched->after, &now);
    possibilities_add(&touched->after, &then);
}

static void
compute_destination(struct touch *touched, struct op *op, bool is_first)
{
    const struct possibilities *from = brought(touched), *now = &touched->node->now;
    const bool is_same = from->count == 1 && now->count == 1 && !from->is_anything &&
        from->at[0].value == now->at[0].value;

    for (size_t i = 0; i < now->count; i++) {
        struct possibility one = now->at[i];
        if (is_first && !is_same)
            possibility_assume(&one, op, false);
        possibilities_add(&touched->after, &one);
    }
    for (size_t i = 0; i < from->count && !is_same; i++) {
        struct possibility one = from->at[i];
        bool is_applied = false;
        if (!may_bring(op, touched, &one) ||
            (possibility_assumes(&one, op, &is_applied) && is_applied))
            continue;
        possibility_forget(&one, op->begin_ns);
        possibility_assume(&one, op, true);
        possibilities_add(&touched->after, &one);
    }
    touched->after.is_anything |= from->is_anything;
}

static void
compute_possible(struct path_tree *tree, struct touch *touched, struct op *op, bool is_first)
{
    const struct possibilities *now = &touched->node->now;

    touched->after.is_anything = now->is_anything;
    if (touched->role == DESTINATION) {
        compute_destination(touched, op, is_first);
        return;
    }
    for (size_t i = 0; i < now->count; i++)
        add_both(touched, &now->at[i], after_one(tree, touched, now->at[i].value, op), op,
            is_first);
}

static bool
may_be(const struct node *node, int kind)
{
    for (size_t i = 0; i < node->now.count; i++)
        if ((int) node->now.at[i].value->kind == kind)
            return true;
    return node->now.is_anything;
}

/*
 * Return true if the operation can have an effect.  A refused operation does not even create
 * parents.
 */
static bool
can_succeed(struct path_tree *tree, const struct op *op)
{
    const struct node *node = path_tree_node(tree, op->path);
    const bool is_there = may_be(node, VALUE_FILE) || may_be(node, VALUE_DIRECTORY);

    switch (op->kind) {
    case OP_PUT:
    case OP_APPEND:
    case OP_WRITE_AT: return may_be(node, VALUE_FILE) || may_be(node, VALUE_ABSENT);
    case OP_TRUNCATE: return may_be(node, VALUE_FILE);
    case OP_MKDIR: return may_be(node, VALUE_ABSENT) || may_be(node, VALUE_DIRECTORY);
    case OP_RENAME: return is_there;
    default: return true;
    }
}

static void
note_acks(struct touches *touches, const struct op *op)
{
    const uint64_t acks = op->acked < BACKUPS_MAX ? op->acked : BACKUPS_MAX;

    for (size_t i = 0; i < touches->count; i++) {
        struct node *node = touches->at[i].node;
        const uint32_t version = node_version(node);
        if (version == UINT32_MAX || node->acked[acks] >= version)
            continue;
        node->acked[acks] = version;
        node->acked_by[acks] = op;
    }
}

void
effect_applied(struct path_tree *tree, struct op *op, struct violations *violations)
{
    struct touches touches = { 0 };

    if (!can_succeed(tree, op)) {
        violations_add(violations, RULE_IMPOSSIBLE, "%s %s (seq %" PRIu64 ") succeeded",
            op_names[op->kind], op->path, op->seq);
        return;
    }
    touch_all(&touches, tree, op);
    for (size_t i = 0; i < touches.count; i++)
        compute_applied(tree, &touches.at[i], op);
    for (size_t i = 0; i < touches.count; i++) {
        struct touch *touched = &touches.at[i];
        if (touched->after.count)
            node_become(touched->node, &touched->after, op);
        possibilities_fini(&touched->after);
        node_add_floor(touched->node, op->end_ns, op->seq);
    }
    if (op->acked)
        note_acks(&touches, op);
    free(touches.at);
}

bool
effect_possible(struct path_tree *tree, struct op *op, bool is_first)
{
    struct touches touches = { 0 };
    bool is_more = false;

    if (!can_succeed(tree, op))
        return false;
    touch_all(&touches, tree, op);
    for (size_t i = 0; i < touches.count; i++)
        compute_possible(tree, &touches.at[i], op, is_first);
    for (size_t i = 0; i < touches.count; i++) {
        struct touch *touched = &touches.at[i];
        is_more |= touched->after.count > touched->node->now.count;
        node_become(touched->node, &touched->after, op);
    }
    free(touches.at);
    return is_more;
}

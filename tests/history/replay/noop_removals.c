#include "tests/history/replay/noop_removals.h"

#include "base/memory.h"
#include "base/names/path.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <uthash.h>

/* The operations on one path. */
struct path_ops {
    UT_hash_handle hh;
    const char *path;
    const struct op **writes, **removals;
    size_t write_count, removal_count;
};

static bool
found_nothing(const struct op *op)
{
    return (op->kind == OP_REMOVE || op->kind == OP_REMOVE_TREE) && op->acknowledged &&
        op->seq == 0;
}

static void
add(const struct op ***list, size_t *count, const struct op *op)
{
    if ((*count & (*count - 1)) == 0) /* grow to the next power of two */
        *list = memory_resize(*list, (*count ? 2 * *count : 1) * sizeof **list);
    (*list)[(*count)++] = op;
}

static struct path_ops *
ops_at(struct path_ops **all, const char *path)
{
    struct path_ops *ops;

    HASH_FIND_STR(*all, path, ops);
    if (ops)
        return ops;
    ops = memory_new(sizeof *ops);
    ops->path = path;
    HASH_ADD_KEYPTR(hh, *all, ops->path, strlen(path), ops);
    return ops;
}

static void
index_op(struct path_ops **all, const struct op *op)
{
    struct path_ops *at = ops_at(all, op->path);

    if (op->kind == OP_REMOVE || op->kind == OP_REMOVE_TREE || op->kind == OP_RENAME)
        add(&at->removals, &at->removal_count, op);
    else if (op->result == OP_RESULT_APPLIED)
        add(&at->writes, &at->write_count, op);
    if (op->to) { /* the target's old content is gone */
        at = ops_at(all, op->to);
        add(&at->removals, &at->removal_count, op);
    }
}

/* Return the write that began last, among the writes that ended before `before_ns`. */
static const struct op *
last_write(const struct path_ops *at, uint64_t before_ns)
{
    const struct op *last = NULL;

    for (size_t i = 0; i < at->write_count; i++)
        if (at->writes[i]->end_ns < before_ns &&
            (!last || at->writes[i]->begin_ns > last->begin_ns))
            last = at->writes[i];
    return last;
}

static bool
may_come_between(const struct op *other, const struct op *write, const struct op *removal)
{
    const bool is_earlier = other->end_ns < write->begin_ns ||
        other->deadline_ns < write->begin_ns || (other->seq > 0 && other->seq < write->seq);

    return !is_earlier && other->begin_ns <= removal->end_ns;
}

static bool
may_be_gone(struct path_ops *all, const struct op *write, const struct op *removal)
{
    struct view at = view_of(write->path);

    while (at.length > 0) {
        const struct path_ops *ops;

        HASH_FIND(hh, all, at.at, at.length, ops);
        for (size_t i = 0; ops && i < ops->removal_count; i++)
            if (may_come_between(ops->removals[i], write, removal))
                return true;
        if (at.length == 1)
            break;
        at = path_parent(at);
    }
    return false;
}

static void
check_removal(struct path_ops *all, const struct op *removal, struct violations *violations)
{
    const struct path_ops *at;
    const struct op *write;

    HASH_FIND_STR(all, removal->path, at);
    write = at ? last_write(at, removal->begin_ns) : NULL;
    if (write && write->losses == removal->losses && !may_be_gone(all, write, removal))
        violations_add(violations, RULE_IMPOSSIBLE,
            "%s %s (id %" PRIu64 ") found nothing, after %s (seq %" PRIu64 ", id %" PRIu64 ")",
            op_names[removal->kind], removal->path, removal->id, op_names[write->kind], write->seq,
            write->id);
}

void
noop_removals_check(const struct op_history *history, struct violations *violations)
{
    struct path_ops *all = NULL, *ops, *next;

    for (size_t i = 0; i < history->count; i++)
        if (!found_nothing(history->ops[i]) && history->ops[i]->result != OP_RESULT_NOT_APPLIED)
            index_op(&all, history->ops[i]);
    for (size_t i = 0; i < history->count; i++)
        if (found_nothing(history->ops[i]))
            check_removal(all, history->ops[i], violations);
    HASH_ITER(hh, all, ops, next)
    {
        HASH_DEL(all, ops);
        free(ops->writes);
        free(ops->removals);
        free(ops);
    }
}

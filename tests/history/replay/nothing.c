#include "tests/history/replay/nothing.h"

#include "base/memory.h"
#include "base/names/path.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <uthash.h>

/* The operations on one path. */
struct deeds {
    UT_hash_handle hh;
    const char *path;
    const struct op **writes, **takings;
    size_t write_count, taking_count;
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

static struct deeds *
deeds_at(struct deeds **all, const char *path)
{
    struct deeds *deeds;

    HASH_FIND_STR(*all, path, deeds);
    if (deeds)
        return deeds;
    deeds = memory_new(sizeof *deeds);
    deeds->path = path;
    HASH_ADD_KEYPTR(hh, *all, deeds->path, strlen(path), deeds);
    return deeds;
}

static void
note(struct deeds **all, const struct op *op)
{
    struct deeds *at = deeds_at(all, op->path);

    if (op->kind == OP_REMOVE || op->kind == OP_REMOVE_TREE || op->kind == OP_RENAME)
        add(&at->takings, &at->taking_count, op);
    else if (op->fate == FATE_APPLIED)
        add(&at->writes, &at->write_count, op);
    if (op->to) { /* the target's old content is gone */
        at = deeds_at(all, op->to);
        add(&at->takings, &at->taking_count, op);
    }
}

/* Return the write that began last, among the writes that ended before `before_ns`. */
static const struct op *
last_write(const struct deeds *at, uint64_t before_ns)
{
    const struct op *last = NULL;

    for (size_t i = 0; i < at->write_count; i++)
        if (at->writes[i]->end_ns < before_ns &&
            (!last || at->writes[i]->begin_ns > last->begin_ns))
            last = at->writes[i];
    return last;
}

static bool
may_come_between(const struct op *taking, const struct op *write, const struct op *removal)
{
    const bool is_earlier = taking->end_ns < write->begin_ns ||
        taking->deadline_ns < write->begin_ns || (taking->seq > 0 && taking->seq < write->seq);

    return !is_earlier && taking->begin_ns <= removal->end_ns;
}

static bool
may_be_gone(struct deeds *all, const struct op *write, const struct op *removal)
{
    struct view at = view_of(write->path);

    while (at.length > 0) {
        const struct deeds *deeds;

        HASH_FIND(hh, all, at.at, at.length, deeds);
        for (size_t i = 0; deeds && i < deeds->taking_count; i++)
            if (may_come_between(deeds->takings[i], write, removal))
                return true;
        if (at.length == 1)
            break;
        at = path_parent(at);
    }
    return false;
}

static void
judge(struct deeds *all, const struct op *removal, struct verdict *verdict)
{
    const struct deeds *at;
    const struct op *write;

    HASH_FIND_STR(all, removal->path, at);
    write = at ? last_write(at, removal->begin_ns) : NULL;
    if (write && !may_be_gone(all, write, removal))
        verdict_add(verdict, RULE_IMPOSSIBLE,
            "%s %s (id %" PRIu64 ") found nothing, after %s (seq %" PRIu64 ", id %" PRIu64 ")",
            op_names[removal->kind], removal->path, removal->id, op_names[write->kind], write->seq,
            write->id);
}

void
nothing_check(const struct history *history, struct verdict *verdict)
{
    struct deeds *all = NULL, *deeds, *next;

    for (size_t i = 0; i < history->count; i++)
        if (!found_nothing(history->ops[i]) && history->ops[i]->fate != FATE_NOT_APPLIED)
            note(&all, history->ops[i]);
    for (size_t i = 0; i < history->count; i++)
        if (found_nothing(history->ops[i]))
            judge(all, history->ops[i], verdict);
    HASH_ITER(hh, all, deeds, next)
    {
        HASH_DEL(all, deeds);
        free(deeds->writes);
        free(deeds->takings);
        free(deeds);
    }
}

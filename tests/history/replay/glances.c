#include "tests/history/replay/glances.h"

#include <inttypes.h>

/*
 * Return true if the floor applies to the read.  With a min_seq, a backup may lag, but must have
 * the changes up to min_seq.
 */
static bool
is_bound_by(const struct glance *glance, const struct floor *floor)
{
    return floor->ns < glance->begin_ns &&
        (glance->min_seq == 0 || (floor->seq > 0 && floor->seq <= glance->min_seq));
}

static uint32_t
highest(const struct floors *floors, const struct glance *glance)
{
    for (size_t i = floors->count; i > 0; i--)
        if (is_bound_by(glance, &floors->at[i - 1]))
            return floors->at[i - 1].version;
    return 0;
}

static uint32_t
floor_of(const struct node *node, const struct glance *glance)
{
    const uint32_t made = highest(&node->made, glance), read = highest(&node->read, glance);

    return made > read ? made : read;
}

/*
 * Return true if the read may have returned this version.  If a path had too many possibilities to
 * track, an operation before `by` may have made the version.
 */
static bool
may_show(const struct version *version, const struct glance *glance)
{
    const bool is_anyones = version->value->kind == VALUE_ANYTHING;

    return (is_anyones || !version->by || version->by->begin_ns < glance->end_ns) &&
        value_is(version->value, glance->source ? &glance->found : NULL);
}

/* Return the first matching version from `begin` on, or `end`. */
static uint32_t
shown(const struct node *node, const struct glance *glance, uint32_t begin, uint32_t end)
{
    while (begin < end && !may_show(&node->versions[begin], glance))
        begin++;
    return begin;
}

static void
accuse(const struct node *node, const struct glance *glance, uint32_t least,
    struct verdict *verdict)
{
    const struct op *by = node->versions[least].by;
    const bool is_older = shown(node, glance, 0, least) < least;

    verdict_add(verdict, RULE_STALE,
        "%s: a read at %" PRIu64 " (min_seq %" PRIu64 ") was shown %s (%" PRIu64
        " bytes) by %s, %s %s (seq %" PRIu64 ", id %" PRIu64 ")",
        node->path, glance->begin_ns, glance->min_seq, glance->source ? "a file" : "nothing",
        glance->found.size, glance->source ? glance->source : "the primary",
        is_older ? "as before" : "which never was there; after",
        by ? op_names[by->kind] : "what was seen", by ? by->seq : 0, by ? by->id : 0);
}

/*
 * Make the result of a read a floor.  The position of an unanswered operation is unknown.  So only
 * a version from an answered operation is a floor for later reads.
 */
static void
remember(struct node *node, const struct glance *glance, uint32_t version)
{
    const struct op *by = node->versions[version].by;

    if (glance->min_seq == 0 && by && by->fate == FATE_APPLIED)
        floors_add(&node->read, (struct floor){ glance->end_ns, 0, version });
}

void
glances_check(struct world *world, const struct history *history, struct verdict *verdict)
{
    for (size_t i = 0; i < history->glance_count; i++) {
        const struct glance *glance = &history->glances[i];
        struct node *node = world_node(world, glance->found.path);
        const uint32_t count = (uint32_t) node->version_count;
        const uint32_t least = floor_of(node, glance);
        const uint32_t version = shown(node, glance, least, count);

        if (version == count)
            accuse(node, glance, least, verdict);
        else
            remember(node, glance, version);
    }
}

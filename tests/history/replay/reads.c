#include "tests/history/replay/reads.h"

#include <inttypes.h>

/*
 * Return true if the floor applies to the read.  With a min_seq, a backup may lag, but must have
 * the changes up to min_seq.
 */
static bool
is_bound_by(const struct recorded_read *read, const struct floor *floor)
{
    return floor->ns < read->begin_ns &&
        (read->min_seq == 0 || (floor->seq > 0 && floor->seq <= read->min_seq));
}

static uint32_t
highest(const struct floors *floors, const struct recorded_read *read)
{
    for (size_t i = floors->count; i > 0; i--)
        if (is_bound_by(read, &floors->at[i - 1]))
            return floors->at[i - 1].version;
    return 0;
}

static uint32_t
floor_of(const struct node *node, const struct recorded_read *read)
{
    const uint32_t made = highest(&node->made, read), by_reads = highest(&node->read, read);

    return made > by_reads ? made : by_reads;
}

/*
 * Return true if the read may have returned this version.  If a path had too many possibilities to
 * track, an operation before `by` may have made the version.
 */
static bool
may_show(const struct version *version, const struct recorded_read *read)
{
    const bool is_untracked = version->value->kind == VALUE_ANYTHING;

    return (is_untracked || !version->by || version->by->begin_ns < read->end_ns) &&
        value_is(version->value, read->source ? &read->found : NULL);
}

/* Return the first matching version from `begin` on, or `end`. */
static uint32_t
find_match(const struct node *node, const struct recorded_read *read, uint32_t begin, uint32_t end)
{
    while (begin < end && !may_show(&node->versions[begin], read))
        begin++;
    return begin;
}

static void
report_mismatch(const struct node *node, const struct recorded_read *read, uint32_t lowest,
    struct violations *violations)
{
    const struct op *by = node->versions[lowest].by;
    const bool is_older = find_match(node, read, 0, lowest) < lowest;

    violations_add(violations, RULE_STALE,
        "%s: a read at %" PRIu64 " (min_seq %" PRIu64 ") was shown %s (%" PRIu64
        " bytes) by %s, %s %s (seq %" PRIu64 ", id %" PRIu64 ")",
        node->path, read->begin_ns, read->min_seq, read->source ? "a file" : "nothing",
        read->found.size, read->source ? read->source : "the primary",
        is_older ? "as before" : "which never was there; after",
        by ? op_names[by->kind] : "what was seen", by ? by->seq : 0, by ? by->id : 0);
}

/*
 * Make the result of a read a floor.  The position of an unanswered operation is unknown.  So only
 * a version from an answered operation is a floor for later reads.
 */
static void
raise_floor(struct node *node, const struct recorded_read *read, uint32_t version)
{
    const struct op *by = node->versions[version].by;

    if (read->min_seq == 0 && by && by->result == OP_RESULT_APPLIED)
        floors_add(&node->read, (struct floor){ read->end_ns, 0, version });
}

void
reads_check(struct path_tree *tree, const struct op_history *history, struct violations *violations)
{
    for (size_t i = 0; i < history->read_count; i++) {
        const struct recorded_read *read = &history->reads[i];
        struct node *node = path_tree_node(tree, read->found.path);
        const uint32_t count = (uint32_t) node->version_count;
        const uint32_t lowest = floor_of(node, read);
        const uint32_t version = find_match(node, read, lowest, count);

        if (version == count)
            report_mismatch(node, read, lowest, violations);
        else
            raise_floor(node, read, version);
    }
}

#include "tests/sim/past/claims.h"

#include "tests/history/replay/replay.h"
#include "tests/sim/runtime/arena.h"
#include "tests/sim/world.h"

#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

struct seqs {
    uint64_t least, most;
};

void
claims_add(struct state_claim *claim)
{
    struct state_claim *kept = arena_new(sizeof *kept);

    *kept = *claim;
    world_keep(&kept->entries, &claim->entries);
    kept->next = world->claims;
    world->claims = kept;
}

/* Return the changes that may have been the newest change. */
static struct seqs
seqs_of(const struct order *order, const struct state_claim *claim)
{
    struct seqs seqs = { claim->seq, MAX(claim->seq, claim->overtaking_seq) };

    for (size_t i = 0; i < order->count && claim->at_ns > 0; i++) {
        const struct op *op = order->ops[i];

        if (op->end_ns < claim->at_ns && op->seq > seqs.least)
            seqs.least = op->seq;
        if (op->begin_ns <= MAX(claim->at_ns, claim->until_ns) && op->seq > seqs.most)
            seqs.most = op->seq;
    }
    return seqs;
}

/* Return the problem with the claim, if the path had this value; or NULL. */
static const char *
flaw_with(const struct state_claim *claim, const char *path, const struct value *value)
{
    const char *flaw = claim->is_complete && value->kind != VALUE_ABSENT ? "is missing" : NULL;

    for (size_t i = 0; i < claim->entries.count; i++) {
        const struct snapshot_entry *entry = &claim->entries.at[i];
        const bool has_size =
            value->kind == VALUE_FILE && !entry->is_directory && value->size == entry->size;

        if (strcmp(entry->path, path) != 0)
            continue;
        if (entry->mode == CLAIM_DOUBTED || (has_size && entry->mode == CLAIM_ROW) ||
            value_is(value, entry))
            return NULL;
        flaw = has_size ? "lacks its content" : "has a wrong row";
    }
    return value->kind == VALUE_ANYTHING ? NULL : flaw;
}

/* Unanswered operations leave several versions possible. */
static void
check_path(const struct state_claim *claim, const struct node *node, struct seqs seqs)
{
    const size_t first = node_version_at(node, seqs.least);

    for (size_t i = first; i < node->version_count; i++) {
        if (i > first && node->versions[i].seq > seqs.most)
            break;
        if (!flaw_with(claim, node->path, node->versions[i].value))
            return;
    }
    world_fail(claim->rule, "%s, seq %" PRIu64 " to %" PRIu64 ": %s %s", claim->source, seqs.least,
        seqs.most, node->path, flaw_with(claim, node->path, node->versions[first].value));
}

void
claims_check(const struct replay *replay)
{
    for (const struct state_claim *claim = world->claims; claim; claim = claim->next) {
        const struct seqs seqs = seqs_of(&replay->order, claim);

        for (const struct node *node = replay->tree.first; node; node = node->next_in_tree)
            if (strstr(node->path, "/" SIM_TOP "/"))
                check_path(claim, node, seqs);
    }
}

/*
 * role - which role a node takes now.
 */
#include "actors/cluster/cluster.h"
#include "base/health/remedy.h"

#include <stdio.h>
#include <string.h>

enum {
    CAMPAIGN_DELAY_MS = 1000, /* a better candidate may campaign first */
    START_DELAY_MS = 3000,    /* the same after a start, while other members may be starting */
};

bool
cluster_is_complete(const struct cluster *self, unsigned node)
{
    return self->nodes[node].is_running && self->record.members[node] == self->nodes[node].token;
}

bool
cluster_is_foreign(const struct cluster *self, unsigned node)
{
    return self->record.id != 0 && self->nodes[node].has_files &&
        self->nodes[node].cluster != self->record.id && !cluster_is_complete(self, node);
}

bool
cluster_has_other_key(const struct cluster *self, unsigned node)
{
    const uint64_t own = self->nodes[node].key_id;
    const uint64_t leader = self->leader == NO_NODE ? 0 : self->nodes[self->leader].key_id;

    return own != 0 && leader != 0 && own != leader;
}

bool
cluster_is_set_back(const struct cluster *self)
{
    for (const struct node_facts *node = self->nodes; node < self->nodes + self->count; node++)
        if (self->record.id == 0
                ? node->cluster != 0
                : node->cluster == self->record.id && node->version > self->record.version)
            return true;
    return false;
}

static bool
is_healthy(const struct cluster *self, unsigned node)
{
    return node != NO_NODE && cluster_is_complete(self, node) && !self->nodes[node].fault[0];
}

unsigned
cluster_successor(const struct cluster *self)
{
    if (self->record.successor != self->leader && is_healthy(self, self->record.successor))
        return self->record.successor;
    for (unsigned node = 0; node < self->count; node++)
        if (node != self->leader && is_healthy(self, node) &&
            (self->nodes[self->leader].fault[0] || self->nodes[node].served_alone))
            return node;
    return NO_NODE;
}

/*
 * Return the first leader of a new cluster: the only node with files, or node 0 if all nodes are
 * empty. Otherwise return NO_NODE: a missing node may be the node with the files. An empty node
 * need not wait for the other nodes if `knarr cluster init` has named the node as the successor.
 */
static unsigned
first_leader(const struct cluster *self)
{
    unsigned running = 0, filled = 0, found = 0;

    for (unsigned node = 0; node < self->count; node++) {
        running += self->nodes[node].is_running;
        filled += self->nodes[node].has_files;
        found = self->nodes[node].has_files ? node : found;
    }
    if (filled == 0 && self->record.successor != NO_NODE &&
        self->nodes[self->record.successor].is_running)
        return self->record.successor;
    return filled == 1 || (filled == 0 && running == self->count) ? found : NO_NODE;
}

void
cluster_keep_only(struct cluster *self, unsigned node)
{
    const struct node_facts *facts = &self->nodes[node];
    struct record *record = &self->record;

    if (record->id == 0)
        record->id = facts->cluster != 0 ? facts->cluster : facts->token;
    memset(record->members, 0, sizeof record->members);
    record->members[node] = facts->token;
    record->version++;
    record->is_first = facts->served_alone || (facts->has_files && facts->cluster == 0);
}

/* Return true if another member has more changes, or has not yet said how many. */
static bool
has_better_candidate(const struct cluster *self, unsigned own)
{
    for (unsigned node = 0; node < self->count; node++)
        if (node != own && is_healthy(self, node) &&
            (self->nodes[node].rank == 0 || self->nodes[node].rank > self->nodes[own].rank))
            return true;
    return false;
}

static bool
lacks_member(const struct cluster *self)
{
    for (unsigned node = 0; node < self->count; node++)
        if (self->record.members[node] != 0 && !self->nodes[node].is_running)
            return true;
    return false;
}

static bool
may_campaign(const struct cluster *self, const struct local_state *own)
{
    const unsigned successor = self->record.successor;

    if (!own->has_seen_leader && own->leaderless_ms < START_DELAY_MS && lacks_member(self) &&
        !self->nodes[own->node].served_alone)
        return false;
    if (own->leaderless_ms >= CAMPAIGN_DELAY_MS)
        return cluster_is_complete(self, own->node);
    if (is_healthy(self, successor))
        return successor == own->node;
    return is_healthy(self, own->node) && !has_better_candidate(self, own->node);
}

enum move
cluster_move(const struct cluster *self, const struct local_state *own)
{
    const bool has_key = self->leader == own->node && self->leader_lease == own->lease;
    const bool is_deposed = has_key ? self->record.members[own->node] == 0 : own->leads;

    if (cluster_is_set_back(self) || is_deposed)
        return own->leads || has_key ? MOVE_STEP_DOWN : MOVE_WAIT;
    if (has_key)
        return own->leads && cluster_successor(self) != NO_NODE ? MOVE_HAND_OVER : MOVE_LEAD;
    if (!self->nodes[own->node].is_running || cluster_is_foreign(self, own->node))
        return MOVE_WAIT;
    if (self->leader_lease != 0)
        return self->leader == own->node || self->leader == NO_NODE ? MOVE_WAIT : MOVE_FOLLOW;
    if (self->record.id == 0)
        return first_leader(self) == own->node ? MOVE_BOOTSTRAP : MOVE_WAIT;
    return may_campaign(self, own) ? MOVE_CAMPAIGN : MOVE_WAIT;
}

/* ---- for people ---------------------------------------------------------------------------- */

#define NOT_LEADER(...) report_set(report, RETRY, CAUSE_NOT_LEADER, __VA_ARGS__)

/* Return the name of the only node that runs, or a placeholder if the operator has a choice. */
static const char *
only_running(const struct cluster *self, const struct conf_cluster *conf)
{
    const char *name = NULL;

    for (unsigned node = 0; node < self->count; node++)
        if (self->nodes[node].is_running)
            name = name ? "NODE" : conf->nodes[node].name;
    return name ? name : "NODE";
}

static void
explain_missing_leader(const struct cluster *self, const struct conf_cluster *conf,
    struct report *report)
{
    char missing[NODES_MAX * (NODE_NAME_BYTES + 4)] = "";
    bool has_candidate = self->record.id == 0 && first_leader(self) != NO_NODE;
    int length = 0;

    for (unsigned node = 0; node < self->count; node++) {
        has_candidate |= cluster_is_complete(self, node);
        if (self->record.id == 0 ? !self->nodes[node].is_running : self->record.members[node] != 0)
            length +=
                sprintf(missing + length, "%s'%s'", length ? ", " : "", conf->nodes[node].name);
    }
    if (has_candidate)
        NOT_LEADER("the cluster is choosing a leader");
    else if (self->record.id == 0 && missing[0])
        NOT_LEADER("the new cluster waits for %s", missing);
    else if (self->record.id == 0)
        NOT_LEADER("several nodes have files. " ADVICE "Choose the first leader: " CMD
                   "knarr cluster switch NODE" CMD_END);
    else
        NOT_LEADER(
            "no node with all changes is running. Start %s with the same disk as before. " ADVICE
            "If those disks are lost: " CMD "knarr cluster switch %s --accept-loss" CMD_END,
            missing, only_running(self, conf));
}

void
cluster_explain(const struct cluster *self, const struct conf_cluster *conf, unsigned node,
    struct report *report)
{
    if (cluster_is_set_back(self))
        NOT_LEADER("etcd has lost its data, or was set back. " ADVICE
                   "To go on from the newest node: " CMD "knarr cluster switch" CMD_END);
    else if (node != NO_NODE && cluster_is_foreign(self, node))
        NOT_LEADER("'%s' has files that are not from this cluster. Check the mount, or give the "
                   "node an empty workspace",
            conf->nodes[node].name);
    else if (node != NO_NODE && self->nodes[node].is_ahead && self->leader != NO_NODE)
        NOT_LEADER("'%s' is the leader, and '%s' is ahead. " ADVICE "See " CMD
                   "knarr status" CMD_END,
            conf->nodes[self->leader].name, conf->nodes[node].name);
    else if (node != NO_NODE && cluster_has_other_key(self, node))
        NOT_LEADER("'%s' does not have the same cluster key as the leader '%s'. Copy the leader's "
                   "cluster.key_file, and restart the node",
            conf->nodes[node].name, conf->nodes[self->leader].name);
    else if (self->leader != NO_NODE && self->leader != node)
        NOT_LEADER("'%s' is the leader", conf->nodes[self->leader].name);
    else if (self->leader == NO_NODE && self->leader_lease != 0)
        NOT_LEADER("the leader is not among the nodes in this ov.conf");
    else
        explain_missing_leader(self, conf, report);
}

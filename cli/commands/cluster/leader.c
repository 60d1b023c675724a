#include "cli/commands/cluster/leader.h"

#include "actors/cluster/cluster.h"
#include "actors/cluster/etcd.h"
#include "base/clock.h"
#include "base/health/remedy.h"
#include "base/names/url.h"
#include "cli/output/text.h"
#include "cli/setup/safeguards.h"

#include <inttypes.h>
#include <poll.h>
#include <time.h>

enum { ETCD_MS = 4000, CHANGE_MS = 30000, POLL_MS = 50 };

#define REFUSE(...) report_set(report, REFUSED, CAUSE_INVALID_OPERATION, __VA_ARGS__)

struct run {
    const struct conf_cluster *conf;
    struct etcd *etcd;
    struct cluster cluster;
    unsigned node; /* that should lead */
    bool is_named; /* by the operator */
    bool accepts_loss;
    bool hands_over; /* a running leader passes the lead on */
};

/* A node that has served alone may not have asked the leader yet. */
static bool
is_ahead(const struct cluster *self, unsigned node)
{
    return node != NO_NODE && node != self->leader &&
        (self->nodes[node].is_ahead ||
            (self->nodes[node].served_alone && !cluster_is_complete(self, node)));
}

/* Return a node that waits for the operator's choice; or NO_NODE. */
static unsigned
find_ahead(const struct cluster *self)
{
    for (unsigned node = 0; node < self->count; node++)
        if (is_ahead(self, node))
            return node;
    return NO_NODE;
}

static bool
is_leading(const struct run *self)
{
    return self->node != NO_NODE && self->cluster.leader == self->node;
}

/* Return true if the command needs no write. A node that is ahead may not have said so yet. */
static bool
has_result(const struct run *self)
{
    return is_leading(self) && !self->accepts_loss && find_ahead(&self->cluster) == NO_NODE;
}

/* Read, let `change` edit the record, and write. Without `change`, only read. */
static enum outcome
ask_etcd(struct run *self, enum outcome (*change)(struct run *, struct report *),
    struct report *report)
{
    for (const uint64_t end_ms = clock_ms() + ETCD_MS;; poll(NULL, 0, POLL_MS)) {
        enum outcome outcome = cluster_read(self->etcd, self->conf, &self->cluster, report);

        if (outcome == DONE && change && !has_result(self))
            outcome = change(self, report) == DONE
                ? cluster_write(self->etcd, self->conf, &self->cluster, 0, report)
                : REFUSED;
        if (outcome != RETRY || clock_ms() >= end_ms)
            return outcome;
    }
}

/* ---- the table ----------------------------------------------------------------------------- */

static json_t *
describe_state(const struct cluster *self, unsigned node)
{
    const time_t since = (time_t) self->record.since_s;
    char text[32];

    if (node == self->leader && strftime(text, sizeof text, "since %F %T", localtime(&since)))
        return json_string(text);
    if (!self->nodes[node].is_running)
        return json_string(self->record.members[node] ? "missing; has every change" : "missing");
    if (cluster_is_foreign(self, node))
        return json_sprintf("has files that are not from this cluster; needs an empty workspace%s",
            self->leader == NO_NODE ? ", or switch to it with --accept-loss to keep these files"
                                    : "");
    if (is_ahead(self, node) && self->leader != NO_NODE)
        return json_string("ahead: has acknowledged changes that the leader lacks");
    if (cluster_has_other_key(self, node))
        return json_string("its cluster key differs from the leader's");
    if (cluster_is_complete(self, node))
        return json_string("complete");
    if (is_ahead(self, node) && self->nodes[node].served_alone)
        return json_string("ahead: has accepted changes as a single server");
    if (self->leader == NO_NODE)
        return json_string("incomplete; cannot lead");
    return self->nodes[node].left == 0
        ? json_string("catching up; cannot lead yet")
        : json_sprintf("catching up, %" PRIu64 " changes left; cannot lead yet",
              self->nodes[node].left);
}

/* Return the URLs of the members of etcd that do not answer. */
static json_t *
find_silent_members(const struct run *self)
{
    json_t *silent = json_array();
    struct report ignored;

    for (size_t member = 0; self->conf->etcd[member]; member++)
        if (!etcd_member_answers(self->etcd, member, &ignored))
            json_array_append_new(silent, json_string(url_public(self->conf->etcd[member]).text));
    return silent;
}

static void
print_nodes(const struct run *self, bool wants_json)
{
    const struct cluster *cluster = &self->cluster;
    json_t *nodes = json_array(), *silent = find_silent_members(self);
    json_t *all = json_pack("{ss sI so so}", "name", self->conf->name, "term",
        (json_int_t) cluster->record.term, "nodes", nodes, "silent_etcd", silent);
    int width = 4;

    for (unsigned node = 0; node < cluster->count; node++)
        if ((int) strlen(self->conf->nodes[node].name) > width)
            width = (int) strlen(self->conf->nodes[node].name);
    if (!wants_json)
        printf("%-*s  ROLE     STATE\n", width, "NODE");
    for (unsigned node = 0; node < cluster->count; node++) {
        const char *name = self->conf->nodes[node].name, *fault = cluster->nodes[node].fault;
        const char *role = node == cluster->leader ? "leader"
            : cluster->nodes[node].is_running      ? "standby"
                                                   : "-";
        json_t *state = describe_state(cluster, node);

        if (!wants_json)
            printf("%-*s  %-7s  %s%s%s\n", width, name, role, json_string_value(state),
                *fault ? "; " : "", fault);
        json_array_append_new(nodes,
            json_pack("{ss ss so sb ss}", "name", name, "role", role, "state", state, "complete",
                cluster_is_complete(cluster, node), "fault", fault));
    }
    for (size_t i = 0; i < json_array_size(silent) && !wants_json; i++)
        printf("The etcd member %s does not answer.\n",
            json_string_value(json_array_get(silent, i)));
    if (wants_json && json_dumpf(all, stdout, 0) == 0)
        putchar('\n');
    fflush(stdout);
    json_decref(all);
}

enum outcome
cluster_check(const struct conf_cluster *conf, struct report *report)
{
    struct run self = { conf, .etcd = etcd_new(conf) };
    struct cluster_key key;
    enum outcome outcome =
        conf_read_cluster_key(conf, &key, report) == DONE ? ask_etcd(&self, NULL, report) : REFUSED;
    json_t *silent = outcome == DONE ? find_silent_members(&self) : NULL;

    if (json_array_size(silent) > 0)
        outcome = REFUSE("the etcd member %.200s does not answer",
            json_string_value(json_array_get(silent, 0)));
    json_decref(silent);
    etcd_free(&self.etcd);
    if (outcome == DONE)
        cluster_explain(&self.cluster, conf, NO_NODE, report);
    return outcome;
}

/* ---- another leader ------------------------------------------------------------------------ */

static enum outcome
name_successor(struct run *self, struct report *report)
{
    const char *fault = self->cluster.nodes[self->node].fault;

    if (!cluster_is_complete(&self->cluster, self->node) || *fault)
        return REFUSE("'%s' cannot lead now: %s. See " CMD "knarr cluster status" CMD_END,
            self->conf->nodes[self->node].name,
            *fault ? fault : "the node is missing or incomplete");
    self->cluster.record.successor = self->node;
    return DONE;
}

static enum outcome
forget_successor(struct run *self, struct report *report)
{
    (void) report;
    self->cluster.record.successor = NO_NODE;
    return DONE;
}

static uint64_t
newest_version(const struct cluster *self)
{
    uint64_t version = self->record.version;

    for (unsigned node = 0; node < self->count; node++)
        version = self->nodes[node].version > version ? self->nodes[node].version : version;
    return version;
}

/*
 * Return true if the chosen node has every acknowledged change.  Without etcd's record, only all
 * nodes together know the last members.
 */
static bool
loses_nothing(const struct cluster *self, unsigned chosen)
{
    if (!cluster_is_set_back(self))
        return self->record.id == 0 || cluster_is_complete(self, chosen);
    for (unsigned node = 0; node < self->count; node++)
        if (!self->nodes[node].is_running)
            return false;
    return self->nodes[chosen].was_member && self->nodes[chosen].version == newest_version(self);
}

static enum outcome
check_promotion(const struct run *self, struct report *report)
{
    const struct cluster *cluster = &self->cluster;
    const char *name = self->conf->nodes[self->node].name;
    const struct node_facts *chosen = &cluster->nodes[self->node];
    struct promotion_facts promotion = {
        .is_running = chosen->is_running,
        .has_files = chosen->has_files,
        .was_member = chosen->was_member,
        .has_every_change = loses_nothing(cluster, self->node),
        .has_record = cluster->record.id != 0,
        .accepts_loss = self->accepts_loss,
    };
    enum promotion_action action;

    for (unsigned node = 0; node < cluster->count; node++)
        promotion.any_node_has_files |= cluster->nodes[node].has_files;
    action = safeguard_promotion(promotion);
    if (action == PROMOTION_NOT_RUNNING)
        return REFUSE("'%s' is not running; start it first", name);
    if (action == PROMOTION_EMPTY)
        return REFUSE(
            "'%s' is empty. Choose a node with files, or stop the node and run there: " CMD
            "knarr recover" CMD_END,
            name);
    if (action == PROMOTION_ALLOWED)
        return DONE;
    if (is_ahead(cluster, self->node))
        return REFUSE("'%s' may lack acknowledged changes: the cluster has gone on without this "
                      "node. The other nodes and the backups would set such changes aside. To keep "
                      "the files of '%s', add --accept-loss",
            name, name);
    return REFUSE("'%s' may lack acknowledged changes: all changes since it was last up to date. "
                  "The other nodes and the backups would set these changes aside. Start the "
                  "missing nodes, or add --accept-loss",
        name);
}

/* Let the nodes that are ahead set their changes aside. The leader stays. */
static enum outcome
overrule(struct run *self, struct report *report)
{
    struct record *record = &self->cluster.record;

    if (!self->accepts_loss) {
        const char *ahead = self->conf->nodes[find_ahead(&self->cluster)].name;

        return REFUSE("'%s' has acknowledged changes that the leader lacks, and would set these "
                      "changes aside. Add --accept-loss, or switch to '%s'",
            ahead, ahead);
    }
    for (unsigned node = 0; node < self->cluster.count; node++)
        if (is_ahead(&self->cluster, node))
            fprintf(stderr, "'%s' sets its own changes aside.\n", self->conf->nodes[node].name);
    record->promotion = ++record->version;
    record->successor = self->node == self->cluster.leader ? NO_NODE : self->node;
    return DONE;
}

/* Make the node the only member, so that it leads without a handover. */
static enum outcome
impose_leader(struct run *self, struct report *report)
{
    struct cluster *cluster = &self->cluster;

    for (unsigned node = 0; node < cluster->count && !self->is_named; node++)
        if (cluster_is_set_back(cluster) && loses_nothing(cluster, node) &&
            (self->node == NO_NODE || cluster->nodes[node].served_alone))
            self->node = node;
    if (self->node == NO_NODE)
        return REFUSE("no node is known to have every change. Start all nodes, or name a node: " CMD
                      "knarr cluster switch NODE" CMD_END);
    if (check_promotion(self, report) != DONE)
        return REFUSED;
    if (!loses_nothing(cluster, self->node))
        text_advice(stderr,
            "Changes since this node was last up to date may be lost. Other nodes and backups set "
            "such files aside. A worker that was revoked since then has access again: see " CMD
            "knarr backup list --workers" CMD_END);
    cluster->record.version = newest_version(cluster);
    cluster_keep_only(cluster, self->node);
    cluster->record.successor = self->node;
    cluster->record.is_forced = true;
    if (self->accepts_loss)
        cluster->record.promotion = cluster->record.version;
    return DONE;
}

/* Choose the gentlest way to make the node the leader. */
static enum outcome
change_leader(struct run *self, struct report *report)
{
    const struct cluster *cluster = &self->cluster;
    const unsigned ahead = find_ahead(cluster);

    self->hands_over = false;
    if (cluster->leader_lease == 0 || is_ahead(cluster, self->node))
        return impose_leader(self, report);
    if (!self->is_named && ahead == NO_NODE)
        return REFUSE("the cluster has a leader. For another leader: " CMD
                      "knarr cluster switch NODE" CMD_END);
    if (!self->is_named)
        return REFUSE(
            "name the leader or the node that is ahead. To keep the changes of that node: " CMD
            "knarr cluster switch %s --accept-loss" CMD_END,
            self->conf->nodes[ahead].name);
    if (is_leading(self) && !cluster_is_complete(cluster, self->node))
        return REFUSE(
            "'%s' has stopped leading, but etcd has not noticed yet. Try again in a few seconds",
            self->conf->nodes[self->node].name);
    if (is_leading(self) ||
        (self->accepts_loss && ahead != NO_NODE && cluster_is_complete(cluster, self->node)))
        return overrule(self, report);
    self->hands_over = true;
    return name_successor(self, report);
}

/*
 * Wait until the chosen node leads. After a handover, the operator may want to stop the old leader,
 * so we also wait until another node is complete.
 */
static enum outcome
await_leader(struct run *self, struct report *report)
{
    const struct record before = self->cluster.record;
    const struct cluster *now = &self->cluster;

    for (const uint64_t end_ms = clock_ms() + CHANGE_MS; clock_ms() < end_ms;
         poll(NULL, 0, POLL_MS)) {
        if (ask_etcd(self, NULL, report) != DONE)
            return RETRY;
        if (self->accepts_loss && find_ahead(now) != NO_NODE)
            continue;
        if (now->record.term > before.term + 1 && now->leader != NO_NODE && !is_leading(self))
            return REFUSE("'%s' could not lead, and '%s' leads now. See " CMD
                          "knarr status" CMD_END,
                self->conf->nodes[self->node].name, self->conf->nodes[now->leader].name);
        for (unsigned node = 0; node < now->count && is_leading(self); node++)
            if (!self->hands_over || now->record.term == before.term ||
                (cluster_is_complete(now, node) &&
                    now->record.members[node] != before.members[node]))
                return DONE;
    }
    ask_etcd(self, forget_successor, report);
    return REFUSE("'%s' is still not serving after %d s; see its log",
        self->conf->nodes[self->node].name, CHANGE_MS / 1000);
}

static enum outcome
run_and_print(const struct conf *conf, struct run self, bool switches, bool wants_json,
    struct report *report)
{
    enum outcome outcome;

    if (!conf->cluster.name)
        return REFUSE(
            "%.200s is for a single server: the section storage.agfs.knarr.cluster is missing",
            conf->file);
    self.etcd = etcd_new(self.conf);
    outcome = ask_etcd(&self, switches ? change_leader : NULL, report);
    if (outcome == DONE && switches)
        outcome = await_leader(&self, report);
    if (outcome == DONE)
        print_nodes(&self, wants_json);
    etcd_free(&self.etcd);
    if (outcome != DONE)
        return outcome;
    cluster_explain(&self.cluster, self.conf, NO_NODE, report);
    return self.cluster.leader == NO_NODE || cluster_is_set_back(&self.cluster) ? RETRY : DONE;
}

enum outcome
cluster_print_status(const struct conf *conf, bool wants_json, struct report *report)
{
    return run_and_print(conf, (struct run){ .conf = &conf->cluster, .node = NO_NODE }, false,
        wants_json, report);
}

enum outcome
cluster_switch(const struct conf *conf, const char *name, bool accepts_loss, bool wants_json,
    struct report *report)
{
    const struct run self = { &conf->cluster,
        .node = conf_find_node(&conf->cluster, name ? name : ""), .is_named = name != NULL,
        .accepts_loss = accepts_loss };

    if (conf->cluster.name && name && self.node == NO_NODE)
        return REFUSE("'%.100s' is not among the nodes in %.200s", name, conf->file);
    return run_and_print(conf, self, true, wants_json, report);
}

/*
 * election - the actor that speaks to etcd for its node.
 *
 *     receives  NODE      from the journal
 *     sends     MEMBERS   to the journal
 *               LEADER    to the link of a standby
 *               ROLE      to the supervisor
 *
 *     renew the lease ──▶ read the keys ──▶ publish the facts ──▶ cluster_move() ──▶ at most one write
 *
 * A round asks etcd only if the lease is due, or the last read is stale:
 *
 *     after                           because
 *     -----------------------------   ---------------------------------------------------------
 *     news of the watch, or no watch  a key may have changed
 *     a write, or a failed call       a write with an unknown result then needs no remedy
 *     a renewal by the leader         a member without a majority may renew; only a read makes
 *                                     the renewal count
 *     a renewal with a new revision   the watch may hang
 *
 * So the watch only saves time and requests, and no promise depends on the watch. The actor touches
 * no disk, and can thus give the lead away while the journal hangs.
 */
#include "actors/cluster/cluster.h"

#include "actors/cluster/etcd.h"
#include "actors/runtime/actor.h"
#include "base/clock.h"
#include "base/health/remedy.h"
#include "base/log.h"
#include "base/system/lease.h"
#include "conf/conf.h"

#include <assert.h>
#include <inttypes.h>

enum {
    LEASE_S = 2,           /* the least that etcd grants with its default settings */
    VALID_MS = 1900,       /* of a lease by this node's clock, which may be slow */
    LEADER_RENEW_MS = 500, /* leaves time for two members that hang */
    STANDBY_RENEW_MS = 1000,
    ROUND_MS = 100,
    BUSY_MS = 1500,        /* a standby whose journal is silent for this time is no successor */
    HUNG_MS = 3000,        /* the same for a leader whose journal also uses no processor time */
    START_MS = 30000,      /* the same before the first NODE */
    FAULT_GRACE_MS = 1000, /* a fault must last this long, while a standby has no fault */
};

struct election {
    struct host *host;
    struct conf *held;
    const struct conf_cluster *conf;
    struct etcd *etcd;
    struct cluster known; /* the last read */
    bool is_stale;
    struct local_state own;
    uint64_t renewed_ms; /* clock_boot_ms() before the last renewal */
    bool is_published;   /* with this lease */
    bool is_elected, has_resigned;
    uint64_t round_ms, led_ms,
        unchallenged_ms;  /* the next round; the last leader; the last MOVE_LEAD */
    struct report logged; /* in the log */

    /* From the journal. */
    struct node_facts facts;
    uint64_t rank;              /* for the facts, while no node leads */
    uint64_t wanted[NODES_MAX]; /* the members; zeros: no request */
    uint64_t silent_ms;         /* from this time on */
    uint64_t thread_clock, thread_ns;
};

static void
post(struct election *self, const char *to, struct message message)
{
    host_post(self->host, to, &message, NULL);
}

/*
 * Publish the node's state, and log a new state. The router refuses clients with this reason,
 * unless the lease is valid.
 */
static void
explain(struct election *self, const struct report *report)
{
    lease_explain(report->text);
    if (report->cause != self->logged.cause ||
        (report->cause != CAUSE_NETWORK && strcmp(report->text, self->logged.text) != 0))
        LOG(INFO, "cluster", "state=%s", log_quote(report->text));
    self->logged = *report;
}

/* ---- the lease ----------------------------------------------------------------------------- */

static json_t *
pack_lease(const struct election *self)
{
    return json_pack("{so}", "ID", etcd_pack_number(self->own.lease));
}

static enum outcome
renew(struct election *self, struct report *report)
{
    const uint64_t now_ms = clock_boot_ms();
    json_t *answer;

    self->is_published &= self->own.lease != 0;
    answer = self->own.lease != 0
        ? etcd_call(self->etcd, "lease/keepalive", pack_lease(self), report)
        : etcd_call(self->etcd, "lease/grant", json_pack("{si}", "TTL", LEASE_S), report);
    self->is_stale |= !answer || self->own.leads || etcd_revision(answer) != self->known.revision;
    if (!answer)
        return RETRY;
    self->own.lease = etcd_number(answer, "TTL") > 0 ? etcd_number(answer, "ID") : 0;
    self->renewed_ms = now_ms;
    json_decref(answer);
    return DONE;
}

static bool
is_renewal_due(const struct election *self)
{
    const uint64_t period_ms = self->own.leads ? LEADER_RENEW_MS : STANDBY_RENEW_MS;

    return self->own.lease == 0 || clock_boot_ms() >= self->renewed_ms + period_ms;
}

/* Revoke the lease. After a failure, the lease ends by itself. */
static void
give_up_lease(struct election *self)
{
    struct report ignored;

    lease_hold_until(0);
    if (self->own.lease != 0)
        json_decref(etcd_call(self->etcd, "lease/revoke", pack_lease(self), &ignored));
    self->own.lease = 0;
}

/* ---- the facts ----------------------------------------------------------------------------- */

static void
on_node(void *arg, struct envelope *envelope)
{
    const struct message_node *m = &envelope_message(envelope)->node;
    struct election *self = arg;

    if (!self->facts.is_running || memcmp(self->wanted, m->members.at, sizeof self->wanted) != 0)
        self->round_ms = 0;
    self->facts = (struct node_facts){ true, m->cluster, m->version, m->was_member, m->token,
        m->has_files, m->left, .served_alone = m->served_alone, .is_ahead = m->is_ahead,
        .key_id = self->facts.key_id };
    self->rank = m->served_alone ? UINT64_MAX : 1 + m->head;
    snprintf(self->facts.fault, sizeof self->facts.fault, "%.*s", VIEW(m->fault));
    remedy_plain(self->facts.fault); /* it goes to etcd */
    memcpy(self->wanted, m->members.at, sizeof self->wanted);
    self->thread_clock = m->thread_clock;
    self->silent_ms = clock_ms() + (self->own.leads ? HUNG_MS : BUSY_MS);
}

/*
 * Note a fault if the journal hangs. The move of a large directory keeps the journal silent, too,
 * but busy.
 */
static void
watch_journal(struct election *self)
{
    const uint64_t thread_ns =
        self->facts.is_running ? clock_other_thread_ns(self->thread_clock) : 0;

    if (self->own.leads && thread_ns != self->thread_ns)
        self->silent_ms = clock_ms() + HUNG_MS;
    self->thread_ns = thread_ns;
    if (clock_ms() >= self->silent_ms)
        strcpy(self->facts.fault, "the disk does not answer");
}

static bool
are_equal(const struct node_facts *one, const struct node_facts *other)
{
    return one->cluster == other->cluster && one->version == other->version &&
        one->token == other->token && one->was_member == other->was_member &&
        one->has_files == other->has_files && one->left == other->left &&
        one->served_alone == other->served_alone && one->is_ahead == other->is_ahead &&
        one->rank == other->rank && strcmp(one->fault, other->fault) == 0;
}

static void
publish(struct election *self, struct cluster *cluster)
{
    struct node_facts *known = &cluster->nodes[self->own.node];
    struct report ignored;

    self->facts.rank = cluster->leader_lease == 0 ? self->rank : 0;
    if (self->facts.is_running && self->own.lease != 0 &&
        !(self->is_published && are_equal(known, &self->facts))) {
        self->is_stale = true;
        self->is_published = cluster_publish(self->etcd, self->conf, &self->facts, self->own.lease,
                                 &ignored) == DONE;
    }
    *known = self->facts;
}

/* ---- moves --------------------------------------------------------------------------------- */

static void
write_record(struct election *self, const struct cluster *cluster, uint64_t lease)
{
    struct report report;

    self->is_stale = true;
    if (cluster_write(self->etcd, self->conf, cluster, lease, &report) == DONE)
        self->round_ms = 0;
    else if (report.cause != CAUSE_CONFLICT)
        explain(self, &report);
}

/* Try to become the leader. The lease is renewed first, because it must outlast the next start. */
static void
campaign(struct election *self, struct cluster *cluster)
{
    struct record *record = &cluster->record;
    struct report ignored;

    assert(!self->own.leads);
    if (record->id == 0 || self->facts.served_alone)
        cluster_keep_only(cluster, self->own.node);
    assert(cluster_is_complete(cluster, self->own.node));
    record->term++;
    record->since_s = clock_wall_ns() / 1000000000;
    record->successor = NO_NODE;
    if (renew(self, &ignored) == DONE && self->own.lease != 0)
        write_record(self, cluster, self->own.lease);
}

static void
lead(struct election *self, struct cluster *cluster)
{
    struct record *record = &cluster->record;

    assert(cluster->leader == self->own.node && cluster->leader_lease == self->own.lease);
    assert(record->members[self->own.node] != 0);
    lease_hold_until(self->renewed_ms + VALID_MS);
    if (self->wanted[self->own.node] == 0 ||
        memcmp(record->members, self->wanted, sizeof self->wanted) == 0)
        return;
    memcpy(record->members, self->wanted, sizeof self->wanted);
    record->version++;
    record->is_forced = record->is_first = false;
    write_record(self, cluster, 0);
}

static void
become_leader(struct election *self, const struct record *record)
{
    if (self->is_elected)
        return;
    LOG(INFO, "elected", "term=%" PRIu64, record->term);
    self->is_elected = true;
    post(self, "supervisor",
        (struct message){ .tag = ROLE, .role = { self->own.lease, record->is_forced } });
}

/*
 * Give up the lead. A planned change lets the requests under way end first. The supervisor then
 * closes this actor.
 */
static void
resign(struct election *self, const char *reason, bool is_planned)
{
    LOG(WARN, "resigned", "reason=%s", log_quote(reason));
    self->has_resigned = true;
    lease_explain("this node has given up the lead");
    if (!is_planned)
        give_up_lease(self);
    post(self, "supervisor", (struct message){ .tag = ROLE });
}

static void
make_move(struct election *self, struct cluster *cluster, enum move move)
{
    const bool is_asked =
        move == MOVE_HAND_OVER && cluster_successor(cluster) == cluster->record.successor;

    assert(!self->has_resigned);
    if (move != MOVE_HAND_OVER)
        self->unchallenged_ms = clock_ms();
    if (move == MOVE_STEP_DOWN)
        resign(self, "etcd no longer names this node as the leader", false);
    else if (is_asked)
        resign(self, "the operator has asked for another leader", true);
    else if (clock_ms() >= self->unchallenged_ms + FAULT_GRACE_MS)
        resign(self, self->facts.fault[0] ? self->facts.fault : "a member has served alone", false);
    else if (self->own.leads)
        lead(self, cluster);
    else if (move == MOVE_LEAD)
        become_leader(self, &cluster->record);
    else if (move == MOVE_BOOTSTRAP || move == MOVE_CAMPAIGN)
        campaign(self, cluster);
}

/* ---- the actor ----------------------------------------------------------------------------- */

static void
inform(struct election *self, const struct cluster *cluster, enum move move)
{
    const struct record *record = &cluster->record;
    struct report report = { CAUSE_NONE, "this node is the leader" };
    uint64_t other_keys = 0;

    for (unsigned node = 0; node < cluster->count; node++)
        other_keys |= (uint64_t) cluster_has_other_key(cluster, node) << node;
    if (self->facts.is_running && move != MOVE_STEP_DOWN)
        post(self, "journal",
            (struct message){ .tag = MEMBERS,
                .members = { record->id, record->version,
                    { (const char *) record->members, sizeof record->members }, record->promotion,
                    record->is_first, other_keys } });
    if (!self->own.leads)
        post(self, "leader",
            (struct message){ .tag = LEADER,
                .leader = { view_of(
                    move == MOVE_FOLLOW ? self->conf->nodes[cluster->leader].endpoint : "") } });
    if (!self->own.leads || move == MOVE_STEP_DOWN)
        cluster_explain(cluster, self->conf, self->own.node, &report);
    explain(self, &report);
}

/* Renew the lease and read the keys, as far as necessary. */
static enum outcome
refresh(struct election *self, struct report *report)
{
    if (is_renewal_due(self) && renew(self, report) != DONE)
        return RETRY;
    self->is_stale |= !etcd_is_quiet(self->etcd);
    if (self->is_stale && cluster_read(self->etcd, self->conf, &self->known, report) != DONE)
        return RETRY;
    self->is_stale = false;
    return DONE;
}

static void
run_round(struct election *self)
{
    struct cluster cluster;
    struct report report;
    enum move move;

    watch_journal(self);
    if (refresh(self, &report) != DONE) {
        explain(self, &report);
        self->unchallenged_ms = clock_ms();
        return;
    }
    cluster = self->known;
    if (cluster.leader_lease != 0)
        self->led_ms = clock_ms();
    self->own.has_seen_leader |= cluster.leader_lease != 0;
    self->own.leaderless_ms = clock_ms() - self->led_ms;
    publish(self, &cluster);
    move = cluster_move(&cluster, &self->own);
    inform(self, &cluster, move);
    make_move(self, &cluster, move);
}

static void
election_after_batch(void *arg)
{
    struct election *self = arg;

    if (self->has_resigned || host_is_stopping(self->host))
        return;
    if (clock_ms() >= self->round_ms) {
        self->round_ms = clock_ms() + ROUND_MS;
        run_round(self);
    }
    host_wake_at(self->host, self->round_ms);
}

static enum outcome
election_open(void *arg, struct host *host, const void *election_args, struct report *report)
{
    const struct election_args *args = election_args;
    const struct conf_cluster *conf = &args->conf->cluster;
    struct election *self = arg;

    (void) report;
    *self = (struct election){ host, conf_hold(args->conf), conf, etcd_new(conf),
        .own = { conf->own, args->lease, .leads = conf->role == AS_LEADER }, .led_ms = clock_ms(),
        .facts.key_id = args->key_id, .unchallenged_ms = clock_ms(),
        .silent_ms = clock_ms() + START_MS };
    cluster_watch(self->etcd, conf);
    host_wake_at(host, 0);
    return DONE;
}

/* Revoke the lease, unless the node is elected and takes the lease to its next process. */
static void
election_close(void *arg)
{
    struct election *self = arg;

    if (!self->is_elected)
        give_up_lease(self);
    etcd_free(&self->etcd);
    conf_free(&self->held);
}

static const struct handler handlers[] = {
    { NODE, on_node },
};

const struct actor_kind election_actor = {
    .name = "election",
    .size = sizeof(struct election),
    .open = election_open,
    .close = election_close,
    .after_batch = election_after_batch,
    HANDLERS(handlers),
};

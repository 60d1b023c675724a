#include "actors/journal/cluster/node_internal.h"

#include "actors/journal/changes/changes.h"
#include "actors/journal/core/numbers.h"
#include "actors/journal/core/terms.h"
#include "actors/journal/feed/feed.h"
#include "actors/journal/feed/leader.h"
#include "actors/journal/scans/scans.h"
#include "actors/journal/sessions.h"
#include "base/clock.h"
#include "base/memory.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

enum { FAILED_MS = 5000, LEADER_FREE_BYTES = 1 << 20, SUCCESSOR_FREE_BYTES = 16 << 20 };
/* Between two ACKNOWLEDGEDs. With two heartbeats, that is still less than a second. */
enum { LOG_MS = 500 };

#define NO_PROMOTION_SEEN INT64_MAX /* since the node has served alone */

/* End the node's membership. */
static void
renew_token(struct catalog *catalog)
{
    catalog_note_number(catalog, NODE_TOKEN, leader_draw_token());
    catalog_note_number(catalog, NODE_BASE, 0);
    catalog_note_number(catalog, NODE_WAS_MEMBER, 0);
}

bool
journal_was_node(struct catalog *catalog)
{
    return catalog_number(catalog, NODE_TOKEN) != 0;
}

bool
journal_has_served_cluster(struct catalog *catalog)
{
    return journal_was_node(catalog) && catalog_number(catalog, NODE_ALONE) == 0;
}

static bool
leaves_cluster(struct journal *self)
{
    return self->conf->cluster.role == AS_SINGLE && journal_has_served_cluster(self->catalog);
}

/*
 * Take the node's role. A recovered node has another past than its cluster. A node that serves
 * without an election may lack changes that the backups have, as after a recovery.
 */
enum outcome
node_open(struct journal *self, bool is_forced, struct report *report)
{
    const enum node_role role = self->conf->cluster.role;
    const bool has_token = journal_was_node(self->catalog);

    if (has_token ? journal_passed_seq(self->catalog) > 0 : role != AS_SINGLE)
        renew_token(self->catalog);
    self->newest_seq = catalog_number(self->catalog, NEWEST_SEQ);
    self->node = memory_new(sizeof *self->node);
    self->leader = role == AS_LEADER ? leader_new() : NULL;
    self->standby = role == AS_STANDBY ? standby_new(self) : NULL;
    if (self->leader) { /* the last leader may have had the same epoch */
        const uint64_t first = leader_draw_token() >> 33;

        feeds_number_from(self, first);
        scans_number_from(self, first);
    }
    if (node_keys_open(self, report) != DONE)
        return REFUSED;
    if (leaves_cluster(self)) {
        limits_leave_cluster(self);
        node_keys_leave_cluster(self);
    } else if (!is_forced) {
        return DONE;
    }
    journal_note_recovery(self->catalog);
    return journal_expect_scan(self->catalog, SCAN_REPLACES, report);
}

bool
node_join_term(struct journal *self)
{
    const struct message_acknowledged none = { 0, 0 };
    struct report ignored;

    catalog_note_number(self->catalog, NODE_ALONE, 0);
    self->node->acknowledged_seq = 0;
    self->node->is_ahead = false;
    if (!terms_lack(self, terms_acknowledged(self->catalog)))
        return false;
    terms_note_acknowledged(self->catalog, none);
    group_log_acknowledged(self, none, &ignored);
    return true;
}

/*
 * Return to the cluster. A node with changes of files or of workers' keys keeps its token. If that
 * token is still a member, the cluster has acknowledged nothing meanwhile, and the node may lead.
 */
static void
return_to_cluster(struct journal *self)
{
    if (terms_has_changes(self) || node_keys_have_changed(self)) {
        terms_note_acknowledged(self->catalog,
            (struct message_acknowledged){ catalog_number(self->catalog, TERM), self->newest_seq });
        return;
    }
    renew_token(self->catalog);
    catalog_note_number(self->catalog, NODE_ALONE, 0);
}

void
node_replayed(struct journal *self)
{
    const bool was_alone = catalog_number(self->catalog, NODE_ALONE) != 0;

    if (self->leader || leaves_cluster(self))
        terms_begin(self, leader_draw_token());
    if (self->leader) {
        node_join_term(self);
    } else if (self->standby && was_alone) {
        return_to_cluster(self);
    } else if (!self->standby && journal_was_node(self->catalog)) {
        catalog_note_number(self->catalog, NODE_ALONE, 1);
        catalog_note_number(self->catalog, NODE_BASE, 0);
        catalog_note_number(self->catalog, PROMOTION, NO_PROMOTION_SEEN);
    }
}

void
node_close(struct journal *self)
{
    leader_free(&self->leader);
    standby_free(&self->standby);
    if (!self->node)
        return;
    node_keys_close(self);
    buckets_close(self);
    bytes_free(&self->node->settings);
    bytes_free(&self->node->services);
    for (unsigned node = 0; node < NODES_MAX; node++) {
        bytes_free(&self->node->reports[node].settings);
        bytes_free(&self->node->reports[node].services);
        bytes_free(&self->node->reports[node].buckets);
    }
    free(self->node);
}

/* ---- the election -------------------------------------------------------------------------- */

/* Return why this node should not lead, or "". */
static const char *
fault_of(const struct journal *self)
{
    const uint64_t failed_ms = changes_disk_failed_ms(self);

    if (changes_log_is_full(self) ||
        journal_has_less_space(self, self->leader ? LEADER_FREE_BYTES : SUCCESSOR_FREE_BYTES))
        return "the disk is full";
    if (failed_ms > 0 && clock_ms() < failed_ms + FAILED_MS)
        return "the disk refuses changes";
    if (self->standby && self->node->keys.failure.text[0])
        return "worker_curve_dir refuses changes";
    return self->leader && leader_is_cut_off(self) ? "no standby with all changes answers" : "";
}

static void
send_facts(struct journal *self)
{
    static const uint64_t no_members[NODES_MAX];
    const uint64_t *members = self->leader ? leader_wanted_members(self->leader) : no_members;

    host_post(self->host, "election",
        &(struct message){ .tag = NODE,
            .node = { .cluster = catalog_number(self->catalog, CLUSTER_ID),
                .version = catalog_number(self->catalog, NODE_VERSION),
                .was_member = catalog_number(self->catalog, NODE_WAS_MEMBER),
                .token = catalog_number(self->catalog, NODE_TOKEN),
                .has_files = catalog_head(self->catalog) > 0,
                .served_alone = catalog_number(self->catalog, NODE_ALONE) != 0,
                .is_ahead = self->node->is_ahead,
                .head = catalog_head(self->catalog),
                .left = self->node->left,
                .fault = view_of(fault_of(self)),
                .thread_clock = clock_of_thread(),
                .members = { (const char *) members, sizeof no_members } } },
        NULL);
}

/*
 * Record a promotion. No earlier promotion has given up the changes of a node that has served
 * alone.
 */
static void
take_promotion(struct journal *self, uint64_t promotion)
{
    const uint64_t known = catalog_number(self->catalog, PROMOTION);

    if (known != promotion && (self->leader || known == NO_PROMOTION_SEEN)) {
        catalog_note_number(self->catalog, PROMOTION, promotion);
        journal_commit_soon(self);
    }
}

/*
 * Record the members that etcd has. A standby gets the id of the cluster from the leader, before
 * its first row.
 */
void
on_members(void *arg, struct envelope *envelope)
{
    const struct message_members *m = &envelope_message(envelope)->members;
    struct journal *self = arg;
    const bool is_known = catalog_number(self->catalog, CLUSTER_ID) == m->cluster;
    uint64_t tokens[NODES_MAX];

    memcpy(tokens, m->tokens.at, sizeof tokens);
    self->node->other_keys = m->other_keys;
    if (self->leader)
        leader_take_members(self, tokens, m->is_first);
    take_promotion(self, m->promotion);
    if (is_known ? m->version <= catalog_number(self->catalog, NODE_VERSION) : !self->leader)
        return;
    catalog_note_number(self->catalog, CLUSTER_ID, m->cluster);
    catalog_note_number(self->catalog, NODE_VERSION, m->version);
    catalog_note_number(self->catalog, NODE_WAS_MEMBER,
        tokens[self->conf->cluster.own] == catalog_number(self->catalog, NODE_TOKEN));
    journal_commit_soon(self);
}

/* ---- the gateways and the notifier --------------------------------------------------------- */

void
on_service_state(void *arg, struct envelope *envelope)
{
    struct journal *self = arg;

    self->node->services.length = 0;
    message_append(envelope_message(envelope), &self->node->services);
}

static struct service_facts
unpack_services(struct view packed)
{
    struct message message;
    const struct message_service_state *m = &message.service_state;

    if (!message_next(&packed, &message) || message.tag != SERVICE_STATE)
        return (struct service_facts){ .http.length = 0 };
    return (struct service_facts){ m->http, m->s3, m->notifier, m->certificate };
}

struct service_facts
node_own_services(const struct journal *self)
{
    return unpack_services(bytes_view(&self->node->services));
}

/* ---- differences between the nodes --------------------------------------------------------- */

/* Return a hash of a report, its body and the session. */
static uint64_t
hash_report(const struct message *report, struct view settings, uint64_t session)
{
    struct bytes packed = { NULL, 0, 0 };
    uint64_t hash;

    message_append(report, &packed);
    bytes_add(&packed, settings);
    hash = XXH3_64bits_withSeed(packed.at, packed.length, session);
    bytes_free(&packed);
    return hash;
}

/* Send a NODE_REPORT. In an open session no message gets lost, so only a new state is sent. */
static void
send_report(struct journal *self)
{
    struct node *node = self->node;
    const uint64_t session = standby_open_session(self->standby), reported = node->reported;
    struct bytes buckets = { NULL, 0, 0 };
    struct message report = { .tag = NODE_REPORT };
    struct body settings;

    buckets_pack_failures(self, &buckets);
    report.node_report = (struct message_node_report){ .services = bytes_view(&node->services),
        .buckets = bytes_view(&buckets) };
    node_keys_report(self, &report.node_report);
    node->reported = hash_report(&report, bytes_view(&node->settings), session);
    if (session == 0 || node->reported != reported) {
        body_copy(&settings, bytes_view(&node->settings));
        standby_post(self, report, &settings);
    }
    bytes_free(&buckets);
}

/* A report needs no session, because a standby may refuse the session over a setting. */
void
on_node_report(void *arg, struct envelope *envelope)
{
    const struct message_node_report *m = &envelope_message(envelope)->node_report;
    const struct view settings = body_view(envelope_body(envelope));
    struct journal *self = arg;
    const unsigned b = conf_index_of(self->conf, m->backup);
    struct node_report *known;
    unsigned node;

    if (b == self->backup_count || !self->conf->backups[b].is_standby || !journal_is_serving(self))
        return;
    node = conf_find_node(&self->conf->cluster, self->conf->backups[b].name);
    known = &self->node->reports[node];
    known->worker_keys = m->worker_keys;
    known->knows_acknowledged = m->knows_acknowledged;
    snprintf(known->keys_failure.text, REPORT_TEXT_BYTES, "%.*s", VIEW(m->keys_failure));
    known->services.length = 0;
    bytes_add(&known->services, m->services);
    if (!view_equal(m->buckets, bytes_view(&known->buckets)))
        known->buckets_ms = clock_ms();
    known->buckets.length = 0;
    bytes_add(&known->buckets, m->buckets);
    if (view_equal(settings, bytes_view(&known->settings)))
        return;
    known->settings.length = 0;
    bytes_add(&known->settings, settings);
    settings_record(self, node, settings);
}

const struct node_report *
node_current_report(const struct journal *self, unsigned node)
{
    static const struct node_report none;
    const struct conf_cluster *cluster = &self->conf->cluster;
    const bool follows = node != cluster->own &&
        leader_has_admitted(self, leader_first_standby(self) + node - (node > cluster->own));

    return follows ? &self->node->reports[node] : &none;
}

struct node_health
node_assess(struct journal *self, unsigned node, struct report *differences)
{
    const struct conf_cluster *cluster = &self->conf->cluster;
    const struct node_report *report = node_current_report(self, node);
    const struct message_bucket_failure bucket = buckets_find_failure(self, report);

    settings_compare(self, node, differences);
    return (struct node_health){ .name = cluster->nodes[node].name,
        .differences = differences->text,
        .keys_failure = node == cluster->own ? self->node->keys.failure.text
                                             : self->node->reports[node].keys_failure.text,
        .has_other_key = self->node->other_keys >> node & 1,
        .services = unpack_services(bytes_view(&report->services)),
        .bucket = bucket.name,
        .bucket_failure = bucket.reason };
}

/* ---- the leader's work ----------------------------------------------------------------------- */

/* Let deferred changes go on, or refuse them if the leader has been alone for too long. */
static void
steer_changes(struct journal *self)
{
    const bool has_deferred = leader_defers(self);
    struct report report;

    leader_review_writable(self);
    if (leader_is_alone(self)) {
        leader_refuse_alone(&report);
        changes_refuse_deferred(self, &report);
    } else if (has_deferred && !leader_defers(self)) {
        changes_resume(self);
    }
}

/* Answer the FOLLOW of each standby that may begin to catch up, or is ahead. */
static void
admit_standbys(struct journal *self)
{
    struct message message = { .tag = FEED };

    for (unsigned b = leader_first_standby(self); b < self->backup_count; b++)
        if (leader_admit(self, b, &message.feed)) {
            feed_post(self, b, message, NULL);
            if (!message.feed.is_ahead)
                shared_send(self, b);
        }
}

static void
leader_work(struct journal *self, bool is_heartbeat)
{
    const uint64_t silent = leader_find_silent(self);

    for (unsigned b = 0; b < self->backup_count; b++)
        if (silent >> b & 1)
            session_restart(self, b);
    if (leader_choose_members(self))
        self->node->heartbeat_ms = 0;
    leader_advance_stable(self);
    admit_standbys(self);
    if (is_heartbeat)
        leader_announce_stable(self);
    steer_changes(self);
    leader_send_stable(self);
    self->node->acknowledged_seq = leader_acknowledged_seq(self);
}

struct message_acknowledged
node_acknowledged(struct journal *self)
{
    if (self->node->acknowledged_seq == 0)
        return terms_acknowledged(self->catalog);
    return (struct message_acknowledged){ catalog_number(self->catalog, TERM),
        self->node->acknowledged_seq };
}

void
node_save(struct journal *self)
{
    catalog_note_number(self->catalog, NEWEST_SEQ, self->newest_seq);
    terms_note_acknowledged(self->catalog, node_acknowledged(self));
    if (!self->leader)
        return;
    catalog_note_number(self->catalog, NODE_COMPLETE_SEQ, journal_done_seq(self));
    leader_save_stable(self);
    shared_send_to_all(self);
}

/* ---- each turn ------------------------------------------------------------------------------- */

/* Make the newest acknowledged change known to the next start. */
static void
log_acknowledged(struct journal *self)
{
    const struct message_acknowledged known = terms_acknowledged(self->catalog);
    const struct message_acknowledged newest = node_acknowledged(self);
    struct report ignored;

    if ((known.term == newest.term && known.seq == newest.seq) ||
        clock_ms() < self->node->logged_ms + LOG_MS || self->is_finishing)
        return;
    if (group_log_acknowledged(self, newest, &ignored) != DONE)
        return;
    self->node->logged_ms = clock_ms();
    terms_note_acknowledged(self->catalog, newest);
    journal_touch(self);
}

/* Unfinished and staged content stays for a day, because a client may repeat its upload. */
static void
sweep_partials(struct journal *self)
{
    partials_sweep(&self->node->partials, primary_place(self, NULL),
        (struct sweep_facts){ .is_place_full = self->leader && changes_lack_space(self),
            .has_caught_up = true,
            .has_failed_paths = true });
}

/*
 * Decide only once whether this turn has a heartbeat. A busy standby spends nearly all its time in
 * standby_work(), so a second look at the clock would keep postponing a heartbeat that it never sent.
 */
uint64_t
node_work(struct journal *self)
{
    struct node *node = self->node;
    bool is_heartbeat;

    if ((!self->leader && !self->standby) || self->replay || self->is_broken)
        return UINT64_MAX;
    settings_work(self);
    is_heartbeat = clock_ms() >= node->heartbeat_ms;
    (self->leader ? leader_work : standby_work)(self, is_heartbeat);
    node_keys_work(self);
    if (is_heartbeat) {
        node->heartbeat_ms = clock_ms() + HEARTBEAT_MS;
        send_facts(self);
        log_acknowledged(self);
        sweep_partials(self);
        buckets_work(self);
        if (self->standby)
            send_report(self);
    }
    return node->heartbeat_ms;
}

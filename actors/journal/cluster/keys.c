/*
 * keys - gives all nodes the keys of the workers (actors/encryption/worker_keys.h).
 *
 *     hub ──SHARE_KEYS──▶ the leader collects and saves ──SHARED──▶ a standby saves and applies
 *         ◀─KEYS_SHARED──                               ◀─NODE_REPORT──
 *
 * Each session of a standby begins with a SHARED, so a node that was away has the keys before the
 * node is a member again. A request also waits for the standbys that catch up, because these may
 * become members at any moment. The leader notices changes by hand, too, but nobody waits for
 * those.
 *
 * A change of the keys has no row, but it takes a seq, and is acknowledged like a write. Otherwise
 * a leader whose disk was set back would lack no change, and would hand out a revoked key again.
 * Now its standbys are ahead (core/terms.h). The order is:
 *
 *     1. Every node saves the keys, and commits the seq as its newest. So any next leader has it.
 *     2. The leader acknowledges the seq, and the standbys record that.
 *     3. The request gets its answer.
 *
 * Test: a_revoked_worker_stays_revoked_if_the_leaders_disk_is_set_back, in
 * cluster_workers_story.py.
 */
#include "actors/journal/cluster/node_internal.h"

#include "actors/encryption/worker_keys.h"
#include "actors/journal/changes/changes.h"
#include "actors/journal/core/terms.h"
#include "actors/journal/feed/leader.h"
#include "base/clock.h"
#include "base/health/remedy.h"

#include <sys/param.h>
#include <utlist.h>

#define KEYS_AT_LEAVING "node/keys_at_leaving" /* a digest; 0: workers needed no keys */

enum { WATCH_MS = 2000, REQUEST_MS = 10000 };

struct keys_request {
    struct keys_request *next;
    uint64_t ticket, deadline_ms;
};

enum outcome
node_keys_open(struct journal *self, struct report *report)
{
    return self->conf->cluster.name ? worker_keys_load(self->conf, &self->node->keys.set, report)
                                    : DONE;
}

static void
drop_request(struct node *node)
{
    struct keys_request *oldest = node->keys.requests;

    node->keys.requests = oldest->next;
    free(oldest);
}

void
node_keys_close(struct journal *self)
{
    while (self->node->keys.requests)
        drop_request(self->node);
    bytes_free(&self->node->keys.set);
}

static bool
is_saved(const struct node *node, struct view set)
{
    return view_equal(set, bytes_view(&node->keys.set));
}

static enum outcome
save(struct journal *self, struct view set, struct report *report)
{
    if (worker_keys_save(self->conf, set, report) != DONE)
        return REFUSED;
    self->node->keys.set.length = 0;
    bytes_add(&self->node->keys.set, set);
    return DONE;
}

void
node_keys_note_change(struct journal *self, uint64_t seq)
{
    self->node->keys.seq = seq;
    if (seq <= self->newest_seq && seq <= catalog_number(self->catalog, NEWEST_SEQ))
        return;
    self->newest_seq = MAX(self->newest_seq, seq);
    journal_commit_soon(self);
}

static bool
is_committed(struct journal *self)
{
    return self->node->keys.seq <= catalog_number(self->catalog, NEWEST_SEQ);
}

/* ---- a node that serves alone -------------------------------------------------------------- */

static uint64_t
digest_directory(const struct journal *self)
{
    const char *directory = worker_keys_directory(self->conf);

    return directory ? conf_digest_keys(directory) : 0;
}

void
node_keys_leave_cluster(struct journal *self)
{
    catalog_note_number(self->catalog, KEYS_AT_LEAVING, digest_directory(self));
}

bool
node_keys_have_changed(struct journal *self)
{
    const uint64_t before = catalog_number(self->catalog, KEYS_AT_LEAVING);

    return before != 0 && before != digest_directory(self);
}

/* ---- a standby ----------------------------------------------------------------------------- */

/* Return the SHARED_KEYs, which are the last facts. */
static struct view
keys_in(struct view facts)
{
    struct view rest = facts;

    for (struct message message; message_next(&rest, &message) && message.tag != SHARED_KEY;)
        facts = rest;
    return facts;
}

enum outcome
node_keys_take(struct journal *self, struct view facts, struct report *report)
{
    const struct view set = keys_in(facts);

    if (is_saved(self->node, set))
        return DONE;
    self->node->keys.due_ms = 0;
    return save(self, set, report);
}

void
node_keys_report(struct journal *self, struct message_node_report *m)
{
    const struct message_acknowledged known = terms_acknowledged(self->catalog);
    const uint64_t seq = self->node->keys.seq;

    m->worker_keys = is_committed(self) ? seq : 0;
    m->knows_acknowledged = known.term == catalog_number(self->catalog, TERM) && known.seq >= seq;
    m->keys_failure = view_of(self->node->keys.failure.text);
}

/* Apply the copy. A failure ends no session, because the next start applies the copy, too. */
static void
write_directory(struct journal *self)
{
    struct node *node = self->node;

    if (worker_keys_apply(self->conf, bytes_view(&node->keys.set), &node->keys.failure) != DONE)
        return;
    node->keys.failure = (struct report){ CAUSE_NONE, "" };
    node->keys.due_ms = UINT64_MAX;
}

/* ---- the leader ---------------------------------------------------------------------------- */

static enum outcome
share(struct journal *self, struct view set, struct report *report)
{
    if (changes_log_is_full(self))
        return report_set(report, RETRY, CAUSE_NO_SPACE, "the disk of the workspace is full");
    if (group_reserve_seq(self, report) != DONE || save(self, set, report) != DONE)
        return REFUSED;
    self->node->keys.is_asked = false;
    node_keys_note_change(self, self->next_seq - 1);
    shared_send_to_all(self);
    return DONE;
}

static void
read_directory(struct journal *self)
{
    struct node *node = self->node;
    struct bytes set = { NULL, 0, 0 };
    enum outcome outcome = worker_keys_collect(self->conf, &set, &node->keys.failure);

    if (outcome == DONE && (node->keys.is_asked || !is_saved(node, bytes_view(&set))))
        outcome = share(self, bytes_view(&set), &node->keys.failure);
    if (outcome == DONE)
        node->keys.failure = (struct report){ CAUSE_NONE, "" };
    bytes_free(&set);
}

void
on_share_keys(void *arg, struct envelope *envelope)
{
    struct journal *self = arg;
    struct keys_request *request;

    if (!self->leader)
        return;
    request = memory_new(sizeof *request);
    request->ticket = envelope_message(envelope)->share_keys.ticket;
    request->deadline_ms = clock_ms() + REQUEST_MS;
    LL_APPEND(self->node->keys.requests, request);
    self->node->keys.due_ms = 0;
    self->node->keys.is_asked = true;
}

static bool
has_keys(const struct journal *self, unsigned b, const struct node_report *known)
{
    return !leader_has_admitted(self, b) || known->worker_keys == self->node->keys.seq;
}

static bool
knows_acknowledged(const struct journal *self, unsigned b, const struct node_report *known)
{
    return has_keys(self, b, known) && (!leader_awaits(self, b) || known->knows_acknowledged);
}

/* Check that every node that may lead has taken a step of the change. RETRY: wait. */
static enum outcome
confirm(struct journal *self,
    bool (*has_step)(const struct journal *, unsigned, const struct node_report *),
    struct report *report)
{
    const struct node *node = self->node;
    enum outcome outcome;

    if (!worker_keys_directory(self->conf))
        return report_set(report, REFUSED, CAUSE_CONFIG,
            "the running leader has no worker_curve_dir; run " CMD "knarr config reload" CMD_END);
    if (node->keys.failure.text[0]) {
        *report = node->keys.failure;
        return REFUSED;
    }
    if (!is_committed(self))
        return report_set(report, RETRY, CAUSE_BUSY, "the leader has not saved the change yet");
    outcome = leader_confirm(self, 0, false, report);
    for (unsigned b = leader_first_standby(self); b < self->backup_count && outcome == DONE; b++) {
        const char *name = self->conf->backups[b].name;
        const struct node_report *known =
            &node->reports[conf_find_node(&self->conf->cluster, name)];

        if (!has_step(self, b, known))
            outcome = report_set(report, RETRY, CAUSE_QUORUM,
                "the node '%s' has not confirmed the change, so a failover may undo it. See " CMD
                "knarr cluster status" CMD_END,
                name);
    }
    return outcome;
}

static void
acknowledge(struct journal *self)
{
    struct report ignored;

    if (self->node->keys.seq <= leader_acknowledged_seq(self) ||
        confirm(self, has_keys, &ignored) != DONE)
        return;
    leader_note_acknowledged(self, self->node->keys.seq);
    self->node->heartbeat_ms = 0;
}

static void
answer_requests(struct journal *self)
{
    for (struct node *node = self->node; node->keys.requests; drop_request(node)) {
        struct report report = { CAUSE_NONE, "" };
        const enum outcome outcome = confirm(self, knows_acknowledged, &report);

        if (outcome == RETRY && clock_ms() < node->keys.requests->deadline_ms)
            return;
        host_post(self->host, "hub",
            &(struct message){ .tag = KEYS_SHARED,
                .keys_shared = { node->keys.requests->ticket, outcome, view_of(report.text) } },
            NULL);
    }
}

void
node_keys_work(struct journal *self)
{
    struct node *node = self->node;

    if (worker_keys_directory(self->conf) && clock_ms() >= node->keys.due_ms) {
        node->keys.due_ms = clock_ms() + WATCH_MS;
        (self->leader ? read_directory : write_directory)(self);
    }
    if (self->leader)
        acknowledge(self);
    answer_requests(self);
}

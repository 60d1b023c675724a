#include "actors/journal/cluster/node_internal.h"

#include "actors/journal/changes/changes.h"
#include "actors/journal/core/numbers.h"
#include "actors/journal/feed/feed.h"
#include "actors/journal/feed/leader.h"
#include "actors/journal/scans/scans.h"
#include "actors/journal/sessions.h"
#include "base/clock.h"
#include "base/memory.h"

#include <stdlib.h>
#include <string.h>

enum { FAILED_MS = 5000, LEADER_FREE_BYTES = 1 << 20, SUCCESSOR_FREE_BYTES = 16 << 20 };

/*
 * Take the node's role. A node that has served alone, or was restored, has another past than its
 * cluster. A node that serves without an election may lack changes that the backups have, as after
 * a restore.
 */
enum outcome
node_open(struct journal *self, bool is_forced, struct report *report)
{
    const enum node_role role = self->conf->cluster.role;
    const bool has_token = catalog_number(self->catalog, NODE_TOKEN) != 0;
    const bool leaves = role == AS_SINGLE && has_token;

    if (leaves || (role != AS_SINGLE && (!has_token || journal_passed_seq(self->catalog) > 0))) {
        catalog_note_number(self->catalog, NODE_TOKEN, leaves ? 0 : leader_draw_token());
        catalog_note_number(self->catalog, NODE_BASE, 0);
        catalog_note_number(self->catalog, NODE_WAS_MEMBER, 0);
    }
    self->node = memory_new(sizeof *self->node);
    self->leader = role == AS_LEADER ? leader_new() : NULL;
    self->standby = role == AS_STANDBY ? standby_new(self) : NULL;
    if (self->leader) { /* the last leader may have had the same epoch */
        const uint64_t first = leader_draw_token() >> 33;

        feeds_number_from(self, first);
        scans_number_from(self, first);
    }
    if (!leaves && !is_forced)
        return DONE;
    journal_note_restore(self->catalog);
    return journal_expect_scan(self->catalog, SCAN_REPLACES, report);
}

void
node_close(struct journal *self)
{
    leader_free(&self->leader);
    standby_free(&self->standby);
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
    return self->leader && leader_is_cut_off(self->leader) ? "no complete standby answers" : "";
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
                .left = self->node->left,
                .fault = view_of(fault_of(self)),
                .thread_clock = clock_of_thread(),
                .members = { (const char *) members, sizeof no_members } } },
        NULL);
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
    if (self->leader)
        leader_take_members(self, tokens);
    if (is_known ? m->version <= catalog_number(self->catalog, NODE_VERSION) : !self->leader)
        return;
    catalog_note_number(self->catalog, CLUSTER_ID, m->cluster);
    catalog_note_number(self->catalog, NODE_VERSION, m->version);
    catalog_note_number(self->catalog, NODE_WAS_MEMBER,
        tokens[self->conf->cluster.own] == catalog_number(self->catalog, NODE_TOKEN));
    journal_commit_soon(self);
}

/* ---- the leader's work ----------------------------------------------------------------------- */

/* Let deferred changes go on, or refuse them if the leader has been alone for too long. */
static void
steer_changes(struct journal *self)
{
    const bool has_deferred = leader_defers(self);
    struct report report;

    leader_review_writable(self);
    if (leader_is_alone(self->leader)) {
        leader_refuse_alone(&report);
        changes_refuse_deferred(self, &report);
    } else if (has_deferred && !leader_defers(self)) {
        changes_resume(self);
    }
}

/* Answer the FOLLOW of each standby that may begin to catch up. */
static void
admit_standbys(struct journal *self)
{
    struct message message = { .tag = FEED };

    for (unsigned b = leader_first_standby(self); b < self->backup_count; b++)
        if (leader_admit(self, b, &message.feed)) {
            feed_post(self, b, message, NULL);
            shared_send(self, b);
        }
}

static void
leader_work(struct journal *self, bool is_beat)
{
    const uint64_t silent = leader_find_silent(self);

    for (unsigned b = 0; b < self->backup_count; b++)
        if (silent >> b & 1)
            session_restart(self, b);
    if (leader_choose_members(self))
        self->node->beat_ms = 0;
    leader_advance_stable(self);
    admit_standbys(self);
    if (is_beat)
        leader_announce_stable(self);
    steer_changes(self);
    leader_send_stable(self);
}

void
node_save(struct journal *self)
{
    if (!self->leader)
        return;
    leader_save_stable(self);
    for (unsigned b = leader_first_standby(self); b < self->backup_count; b++)
        if (leader_has_admitted(self, b))
            shared_send(self, b);
}

/* ---- each turn ------------------------------------------------------------------------------- */

/* Unfinished and staged content stays for a day, because a client may repeat its upload. */
static void
sweep_partials(struct journal *self)
{
    partials_sweep(&self->node->partials, primary_place(self, NULL),
        (struct sweep_facts){ .has_caught_up = true, .has_failed_paths = true });
}

uint64_t
node_work(struct journal *self)
{
    struct node *node = self->node;

    if ((!self->leader && !self->standby) || self->recovery || self->is_broken)
        return UINT64_MAX;
    (self->leader ? leader_work : standby_work)(self, clock_ms() >= node->beat_ms);
    if (clock_ms() >= node->beat_ms) {
        node->beat_ms = clock_ms() + BEAT_MS;
        send_facts(self);
        sweep_partials(self);
    }
    return node->beat_ms;
}

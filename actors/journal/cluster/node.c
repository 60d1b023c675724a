#include "actors/journal/journal_internal.h"

#include "base/clock.h"

#include <openssl/rand.h>

/* Numbers in the catalog, as in struct facts. */
#define VERSION "node/version"
#define WAS_MEMBER "node/was_member"

enum { FAILED_MS = 5000, LEADER_ROOM_BYTES = 1 << 20, SUCCESSOR_ROOM_BYTES = 16 << 20 };

uint64_t
node_draw_token(void)
{
    uint64_t token;

    if (RAND_bytes((unsigned char *) &token, sizeof token) != 1)
        memory_exhausted();
    return token >> 1 | 1;
}

/*
 * A node that has served alone, or was restored, has another past than its cluster. A node that
 * serves without an election may lack changes that the backups have, as after a restore.
 */
enum outcome
node_open(struct journal *self, bool is_forced, struct report *report)
{
    const enum node_role role = self->conf->cluster.role;
    const bool has_token = catalog_number(self->catalog, NODE_TOKEN) != 0;
    const bool leaves = role == AS_SINGLE && has_token;

    if (role != AS_SINGLE && catalog_has_redirected(self->catalog))
        return report_set(report, REFUSED, CAUSE_CONFIG,
            "a cluster cannot have redirected files. First bring them back with knarr plan "
            "--apply, on a single server");
    if (leaves || (role != AS_SINGLE && (!has_token || journal_passed_seq(self->catalog) > 0))) {
        catalog_note_number(self->catalog, NODE_TOKEN, leaves ? 0 : node_draw_token());
        catalog_note_number(self->catalog, NODE_BASE, 0);
        catalog_note_number(self->catalog, WAS_MEMBER, 0);
    }
    self->node.leader = role == AS_LEADER ? leader_new() : NULL;
    self->node.standby = role == AS_STANDBY ? standby_new(self) : NULL;
    if (self->node.leader) /* the last leader may have had the same epoch */
        self->assignments = self->scans = node_draw_token() >> 33;
    if (!leaves && !is_forced)
        return DONE;
    journal_note_restore(self->catalog);
    return journal_expect_scan(self->catalog, SCAN_REPLACES, report);
}

void
node_close(struct journal *self)
{
    leader_free(&self->node.leader);
    standby_free(&self->node.standby);
}

/* ---- the election -------------------------------------------------------------------------- */

static const char *
fault_of(const struct journal *self)
{
    const struct node *node = &self->node;

    if (self->full_until_ms > 0 ||
        journal_has_less_room(self, node->leader ? LEADER_ROOM_BYTES : SUCCESSOR_ROOM_BYTES))
        return "the disk is full";
    if (node->failed_ms > 0 && clock_ms() < node->failed_ms + FAILED_MS)
        return "the disk refuses changes";
    return node->leader && leader_is_cut_off(node->leader) ? "no complete standby answers" : "";
}

static void
send_facts(struct journal *self)
{
    static const uint64_t no_wish[NODES_MAX];
    const uint64_t *members =
        self->node.leader ? leader_wanted_members(self->node.leader) : no_wish;

    host_post(self->host, "election",
        &(struct message){ .tag = NODE,
            .node = { .cluster = catalog_number(self->catalog, CLUSTER_ID),
                .version = catalog_number(self->catalog, VERSION),
                .was_member = catalog_number(self->catalog, WAS_MEMBER),
                .token = catalog_number(self->catalog, NODE_TOKEN),
                .has_files = catalog_head(self->catalog) > 0,
                .left = self->node.left,
                .fault = view_of(fault_of(self)),
                .thread_clock = clock_of_thread(),
                .members = { (const char *) members, sizeof no_wish } } },
        NULL);
}

/* A standby gets the id of the cluster from the leader, before its first row. */
void
on_members(void *arg, struct envelope *envelope)
{
    const struct message_members *m = &envelope_message(envelope)->members;
    struct journal *self = arg;
    const bool is_known = catalog_number(self->catalog, CLUSTER_ID) == m->cluster;
    uint64_t tokens[NODES_MAX];

    memcpy(tokens, m->tokens.at, sizeof tokens);
    if (self->node.leader)
        leader_take_members(self, tokens);
    if (is_known ? m->version <= catalog_number(self->catalog, VERSION) : !self->node.leader)
        return;
    catalog_note_number(self->catalog, CLUSTER_ID, m->cluster);
    catalog_note_number(self->catalog, VERSION, m->version);
    catalog_note_number(self->catalog, WAS_MEMBER,
        tokens[self->conf->cluster.own] == catalog_number(self->catalog, NODE_TOKEN));
    journal_commit_soon(self);
}

uint64_t
node_work(struct journal *self)
{
    struct node *node = &self->node;

    if ((!node->leader && !node->standby) || self->redo || self->is_broken)
        return UINT64_MAX;
    (node->leader ? leader_work : standby_work)(self, clock_ms() >= node->beat_ms);
    if (clock_ms() >= node->beat_ms) {
        node->beat_ms = clock_ms() + BEAT_MS;
        send_facts(self);
    }
    return node->beat_ms;
}

/* ---- the state that the next leader needs -------------------------------------------------- */

/* The numbers whose names begin so describe the backups and the rows, not one node. */
static const char *const shared_names[] = { CLUSTER_ID, LINEAGE, "place/", "limit/", "accepted/",
    "unplaced/", "restores", "lost", "forgotten", "arrange", "folder:", NULL };

struct sharing_numbers {
    struct catalog *catalog;
    const char *const *beginning;
    struct bytes *facts; /* NULL: clear the numbers */
};

static void
visit_number(void *context, const char *rest)
{
    const struct sharing_numbers *self = context;
    char *name = memory_print("%s%s", *self->beginning, rest);

    if (self->facts)
        message_append(
            &(struct message){ .tag = SHARED_NUMBER,
                .shared_number = { view_of(name), catalog_number(self->catalog, name) } },
            self->facts);
    else
        catalog_note_number(self->catalog, name, 0);
    free(name);
}

static void
visit_numbers(struct catalog *catalog, struct bytes *facts)
{
    for (struct sharing_numbers self = { catalog, shared_names, facts }; *self.beginning;
         self.beginning++)
        catalog_numbers(catalog, *self.beginning, visit_number, &self);
}

static void
pack_backup(void *facts, const struct catalog_backup *row)
{
    message_append(&(struct message){ .tag = SHARED_BACKUP,
                       .shared_backup = { view_of(row->name), row->id, view_of(row->place_id),
                           row->retired } },
        facts);
}

static bool
stop_before(void *position, const struct catalog_row *tombstone)
{
    if (tombstone->position <= *(uint64_t *) position)
        *(uint64_t *) position = tombstone->position - 1;
    return false;
}

/* A standby does not know the failed paths, which keep their tombstones. */
void
node_share(struct journal *self, unsigned b)
{
    struct message_shared m = { .session = self->feeds[b].session.number,
        .counter = catalog_counter(self->catalog),
        .key = self->conf->key_id,
        .passed = catalog_forgotten(self->catalog),
        .left = leader_awaits(self, b) || !self->feeds[b].session.is_open
            ? 0
            : feed_backlog(self, b)->rows };
    struct bytes facts = { NULL, 0, 0 };
    struct body body;

    catalog_tombstones(self->catalog, "/", stop_before, &m.passed);
    visit_numbers(self->catalog, &facts);
    catalog_backups(self->catalog, pack_backup, &facts);
    body_take(&body, &facts);
    feed_post(self, b, (struct message){ .tag = SHARED, .shared = m }, &body);
}

static void
take_shared_number(struct catalog *catalog, const struct message_shared_number *m)
{
    char *name = view_dup(m->name);

    catalog_note_number(catalog, name, m->value);
    free(name);
}

static void
take_shared_backup(struct catalog *catalog, const struct message_shared_backup *m)
{
    struct catalog_backup row = { .id = (uint32_t) m->id, .retired = m->retired };

    snprintf(row.name, sizeof row.name, "%.*s", VIEW(m->name));
    snprintf(row.place_id, sizeof row.place_id, "%.*s", VIEW(m->place));
    catalog_backup_put(catalog, &row);
    catalog_failed_keep(catalog, row.id, 0); /* from a time as the leader */
}

void
node_take_shared(struct journal *self, const struct message_shared *m, struct view facts)
{
    const uint64_t cluster = catalog_number(self->catalog, CLUSTER_ID);
    struct message message;

    self->node.left = m->left;
    visit_numbers(self->catalog, NULL);
    while (message_next(&facts, &message)) {
        if (message.tag == SHARED_NUMBER)
            take_shared_number(self->catalog, &message.shared_number);
        else if (message.tag == SHARED_BACKUP)
            take_shared_backup(self->catalog, &message.shared_backup);
    }
    if (catalog_number(self->catalog, CLUSTER_ID) != cluster)
        catalog_note_number(self->catalog, VERSION, 0);
    if (m->counter > catalog_counter(self->catalog))
        catalog_set_counter(self->catalog, m->counter);
    if (m->passed <= catalog_number(self->catalog, NODE_BASE))
        catalog_forget_passed(self->catalog, m->passed);
    scan_open(self);
    journal_touch(self);
}

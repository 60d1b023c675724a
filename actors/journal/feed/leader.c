#include "actors/journal/feed/feed_internal.h"

#include "actors/journal/core/numbers.h"
#include "actors/journal/core/terms.h"
#include "actors/journal/feed/leader.h"
#include "actors/journal/feed/throttle.h"
#include "base/clock.h"
#include "base/health/remedy.h"
#include "base/log.h"
#include "base/memory.h"

#include <openssl/rand.h>
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

enum {
    SILENT_MS = 2000,         /* then a standby is absent, if another standby answers */
    LAST_SILENT_MS = 60000,   /* the same for the last standby, which may be in a large move */
    MEMBER_TIMEOUT_MS = 4000, /* changes wait this long for a member, and are then refused */
    RELEASE_MS = 2000,        /* between two members that leave to catch up */
};

struct peer {
    enum { ABSENT, ASKING, CATCHING_UP, IN_STEP } state;
    uint64_t session, token, base;
    bool has_other_changes, is_told; /* which this leader lacks; the standby has got that answer */
    uint64_t promotion;              /* as in FOLLOW */
    uint64_t received_ms;            /* by journal_listening_ms() */
    struct throttle throttle;        /* while it catches up */
};

/* A message for a backup, until its position is stable. */
struct queued {
    struct queued *prev, *next;
    uint64_t position;
    struct envelope *envelope;
    char mailbox[MAILBOX_NAME_BYTES];
};

struct leader {
    struct peer peers[NODES_MAX];
    /* The tokens in etcd, and the next tokens. While the two differ, etcd may have either. */
    uint64_t members[NODES_MAX], wanted[NODES_MAX];
    bool has_members, has_stable;
    bool is_first; /* as in MEMBERS */
    bool is_writable, is_throttled;
    uint64_t stable, announced_stable;
    uint64_t acknowledged_seq, announced_seq;
    uint64_t writable_ms, received_ms; /* the last times, by journal_listening_ms() */
    uint64_t released_ms;              /* the last time */
    struct queued *queued;
};

uint64_t
leader_draw_token(void)
{
    uint64_t token;

    if (RAND_bytes((unsigned char *) &token, sizeof token) != 1)
        memory_exhausted();
    return token >> 1 | 1;
}

struct leader *
leader_new(void)
{
    return memory_new(sizeof(struct leader));
}

static void
drop_queued(struct leader *self)
{
    struct queued *queued = self->queued;

    DL_DELETE(self->queued, queued);
    envelope_close(&queued->envelope);
    free(queued);
}

void
leader_free(struct leader **self)
{
    while (*self && (*self)->queued)
        drop_queued(*self);
    free(*self);
    *self = NULL;
}

/* ---- standbys ------------------------------------------------------------------------------ */

/* Return the index of the first standby. The standbys are the last backups. */
unsigned
leader_first_standby(const struct journal *self)
{
    return self->backup_count + 1 - self->conf->cluster.node_count;
}

static unsigned
node_of(const struct journal *self, unsigned b)
{
    const unsigned index = b - leader_first_standby(self);

    return index + (index >= self->conf->cluster.own);
}

/* Return the state of a standby. The standby becomes ABSENT if its session has ended. */
static struct peer *
peer_of(const struct journal *self, unsigned b)
{
    struct peer *peer = &self->leader->peers[node_of(self, b)];

    if (peer->session != self->feeds->at[b].session.number)
        peer->state = ABSENT;
    return peer;
}

static bool
may_be_member(const struct journal *self, unsigned b)
{
    const struct leader *leader = self->leader;

    return !leader->has_members || leader->members[node_of(self, b)] ||
        leader->wanted[node_of(self, b)];
}

bool
leader_awaits(const struct journal *self, unsigned b)
{
    return self->conf->backups[b].is_standby && peer_of(self, b)->state == IN_STEP;
}

bool
leader_lacks(const struct journal *self, unsigned b)
{
    return self->conf->backups[b].is_standby &&
        !(leader_awaits(self, b) && self->leader->members[node_of(self, b)] != 0);
}

/* Return true if the standby has acknowledged changes that the operator has not given up. */
bool
leader_is_behind(const struct journal *self, unsigned b)
{
    const struct peer *peer = self->conf->backups[b].is_standby ? peer_of(self, b) : NULL;

    return peer && peer->state == ASKING && peer->has_other_changes &&
        peer->promotion >= catalog_number(self->catalog, PROMOTION);
}

void
leader_take_follow(struct journal *self, unsigned b, const struct message_follow *m)
{
    struct peer *peer = peer_of(self, b);
    struct place_record *record = &self->feeds->at[b].record;
    const bool is_valid = m->series == catalog_number(self->catalog, LINEAGE) &&
        m->cursor >= catalog_forgotten(self->catalog);

    *peer =
        (struct peer){ ASKING, m->session, leader_draw_token(), .base = is_valid ? m->cursor : 0,
            .has_other_changes = terms_lack(self, (struct message_acknowledged){ m->term, m->seq }),
            .promotion = m->promotion };
    *record = (struct place_record){ .series = record->series,
        .listed = record->series,
        .cursor = peer->base };
    self->feeds->at[b].session =
        (struct feed_session){ .number = m->session, .offered = peer->base, .has_batch = true };
}

bool
leader_admit(struct journal *self, unsigned b, struct message_feed *feed)
{
    struct peer *peer = peer_of(self, b);

    if (leader_is_behind(self, b) && self->leader->has_members && !peer->is_told) {
        peer->is_told = true;
        *feed = (struct message_feed){ .session = peer->session, .is_ahead = true };
        return true;
    }
    if (peer->state != ASKING || may_be_member(self, b) || leader_is_behind(self, b))
        return false;
    peer->state = CATCHING_UP;
    throttle_init(&peer->throttle, clock_ms());
    *feed = (struct message_feed){ .session = peer->session,
        .series = peer->token,
        .since = catalog_head(self->catalog),
        .cursor = peer->base,
        .newest_seq = self->newest_seq };
    return true;
}

bool
leader_has_admitted(const struct journal *self, unsigned b)
{
    return peer_of(self, b)->state >= CATCHING_UP;
}

void
leader_take_progress(struct journal *self, unsigned b, const struct message_progress *m)
{
    struct peer *peer = peer_of(self, b);

    peer->received_ms = journal_listening_ms(self);
    if (peer->state != CATCHING_UP)
        return;
    if (m->complete_ms > 0 && m->complete >= catalog_head(self->catalog) && !self->ops)
        peer->state = IN_STEP;
    else
        throttle_note_fetched(&peer->throttle, m->fetched, clock_ms());
}

uint64_t
leader_find_silent(struct journal *self)
{
    struct leader *leader = self->leader;
    uint64_t silent = 0;

    if (leader->received_ms == 0) /* the first call */
        leader->received_ms = leader->writable_ms = journal_listening_ms(self);
    for (unsigned b = leader_first_standby(self); b < self->backup_count; b++) {
        const uint64_t received_ms = peer_of(self, b)->received_ms;

        if (!leader_awaits(self, b))
            continue;
        leader->received_ms = received_ms > leader->received_ms ? received_ms : leader->received_ms;
        if (leader->received_ms >= received_ms + SILENT_MS ||
            leader->writable_ms >= received_ms + LAST_SILENT_MS)
            silent |= UINT64_C(1) << b;
    }
    return silent;
}

bool
leader_is_cut_off(const struct journal *self)
{
    return journal_listening_ms(self) >= self->leader->received_ms + SILENT_MS;
}

/* ---- the members --------------------------------------------------------------------------- */

void
leader_take_members(struct journal *self, const uint64_t tokens[NODES_MAX], bool is_first)
{
    struct leader *leader = self->leader;

    if (!leader->has_members)
        memcpy(leader->wanted, tokens, sizeof leader->wanted);
    for (unsigned node = 0; node < NODES_MAX && leader->has_members; node++)
        if (tokens[node] != leader->members[node])
            LOG(INFO, tokens[node] ? "node_complete" : "node_incomplete", "node=%s",
                self->conf->cluster.nodes[node].name);
    memcpy(leader->members, tokens, sizeof leader->members);
    leader->has_members = true;
    leader->is_first = is_first;
}

const uint64_t *
leader_wanted_members(const struct leader *self)
{
    return self->wanted;
}

/* Choose the next members. etcd must confirm each choice before the next choice. */
bool
leader_choose_members(struct journal *self)
{
    struct leader *leader = self->leader;
    bool has_standby = false, has_changed = false;

    if (!leader->has_members || memcmp(leader->members, leader->wanted, sizeof leader->wanted) != 0)
        return false;
    for (unsigned b = leader_first_standby(self); b < self->backup_count; b++)
        has_standby |= leader_awaits(self, b);
    for (unsigned b = leader_first_standby(self); b < self->backup_count; b++) {
        const struct peer *peer = peer_of(self, b);
        uint64_t *token = &leader->wanted[node_of(self, b)];

        if (has_standby) {
            *token = peer->state == IN_STEP ? peer->token : 0;
        } else if (peer->state == ASKING && *token && !leader_is_behind(self, b) &&
            clock_ms() >= leader->released_ms + RELEASE_MS) {
            *token = 0;
            leader->released_ms = clock_ms();
        }
        has_changed |= *token != leader->members[node_of(self, b)];
    }
    return has_changed;
}

/* ---- changes ------------------------------------------------------------------------------- */

bool
leader_is_first(const struct leader *self)
{
    return self->is_first;
}

/*
 * Return true if some standby is a member or the leader is the first node, and every possible
 * member is in step.
 */
static bool
is_writable(const struct journal *self)
{
    bool has_member = self->leader->is_first;

    for (unsigned b = leader_first_standby(self); b < self->backup_count; b++) {
        if (may_be_member(self, b) && !leader_awaits(self, b))
            return false;
        has_member |= !leader_lacks(self, b);
    }
    return has_member;
}

bool
leader_is_alone(const struct journal *self)
{
    return journal_listening_ms(self) >= self->leader->writable_ms + MEMBER_TIMEOUT_MS;
}

enum outcome
leader_refuse_alone(struct report *report)
{
    return report_set(report, REFUSED, CAUSE_QUORUM,
        "a change must reach two nodes, but only the leader is up to date. Nothing was changed. "
        "See " CMD "knarr cluster status" CMD_END);
}

bool
leader_defers(const struct journal *self)
{
    return self->leader && (!self->leader->is_writable || self->leader->is_throttled);
}

void
leader_charge(struct journal *self, uint64_t rows, uint64_t bytes)
{
    for (unsigned b = leader_first_standby(self); b < self->backup_count; b++)
        if (peer_of(self, b)->state == CATCHING_UP)
            throttle_charge(&peer_of(self, b)->throttle, rows, bytes);
}

bool
leader_prepay(struct journal *self, unsigned b, uint64_t bytes, uint64_t *paid_bytes)
{
    struct peer *peer = peer_of(self, b);

    return peer->state != CATCHING_UP ||
        throttle_prepay(&peer->throttle, bytes, paid_bytes, clock_ms());
}

/*
 * Check that every member has the change with this last row. RETRY: wait. REFUSED: the wait is
 * over. A standby that has come into step after the change has the change, and no open offer.
 */
enum outcome
leader_confirm(struct journal *self, uint64_t position, bool with_all_earlier,
    struct report *report)
{
    if (!is_writable(self))
        return report_set(report, leader_is_alone(self) ? REFUSED : RETRY, CAUSE_QUORUM,
            "no second node has confirmed the change, so a failover may undo it. See " CMD
            "knarr cluster status" CMD_END);
    if (with_all_earlier && self->leader->stable < position)
        return RETRY;
    for (unsigned b = leader_first_standby(self); b < self->backup_count; b++) {
        const struct offer *offer = feed_offer_at(&self->feeds->at[b], position);

        if (leader_awaits(self, b) && offer && !offer->is_applied)
            return RETRY;
    }
    return DONE;
}

void
leader_note_acknowledged(struct journal *self, uint64_t seq)
{
    if (seq > self->leader->acknowledged_seq)
        self->leader->acknowledged_seq = seq;
}

uint64_t
leader_acknowledged_seq(const struct journal *self)
{
    return self->leader ? self->leader->acknowledged_seq : 0;
}

void
leader_review_writable(struct journal *self)
{
    struct leader *leader = self->leader;

    leader->is_writable = is_writable(self);
    leader->is_throttled = false;
    for (unsigned b = leader_first_standby(self); b < self->backup_count; b++)
        if (peer_of(self, b)->state == CATCHING_UP)
            leader->is_throttled |= throttle_review(&peer_of(self, b)->throttle, clock_ms());
    if (leader->is_writable)
        leader->writable_ms = journal_listening_ms(self);
}

/* ---- backups ------------------------------------------------------------------------------- */

uint64_t
leader_stable(const struct journal *self)
{
    return self->leader ? self->leader->stable : 0;
}

/*
 * Queue a message for a backup until its rows are stable. False: the caller sends the message now.
 * An ASSIGN waits, too: the next leader must know the run in the backup's marker.
 */
bool
leader_holds_back(struct journal *self, unsigned b, const struct message *message,
    struct body *take)
{
    char name[MAILBOX_NAME_BYTES];
    struct queued *queued;

    if (!self->leader || self->conf->backups[b].is_standby)
        return false;
    queued = memory_new(sizeof *queued);
    queued->position = catalog_head(self->catalog);
    queued->envelope = envelope_make(message, take);
    strcpy(queued->mailbox, backup_mailbox(&self->conf->backups[b], name));
    DL_APPEND(self->leader->queued, queued);
    if (self->leader->has_stable && queued->position <= self->leader->stable)
        host_wake_at(self->host, 0);
    return true;
}

void
leader_advance_stable(struct journal *self)
{
    uint64_t stable = catalog_head(self->catalog);

    for (unsigned b = leader_first_standby(self); b < self->backup_count; b++) {
        if (!leader_awaits(self, b) && may_be_member(self, b))
            return;
        if (leader_awaits(self, b) && self->feeds->at[b].record.complete < stable)
            stable = self->feeds->at[b].record.complete;
    }
    self->leader->stable = stable;
    self->leader->has_stable = true;
}

void
leader_announce_stable(struct journal *self)
{
    struct leader *leader = self->leader;
    const bool has_news = leader->announced_stable != leader->stable ||
        leader->announced_seq != leader->acknowledged_seq;

    for (unsigned b = leader_first_standby(self); b < self->backup_count; b++)
        self->feeds->at[b].session.has_batch |= has_news;
    leader->announced_stable = leader->stable;
    leader->announced_seq = leader->acknowledged_seq;
}

void
leader_save_stable(struct journal *self)
{
    if (self->leader->has_stable)
        catalog_note_number(self->catalog, NODE_BASE, self->leader->stable);
}

void
leader_send_stable(struct journal *self)
{
    struct leader *leader = self->leader;

    for (; leader->has_stable && leader->queued && leader->queued->position <= leader->stable;
         drop_queued(leader))
        host_post(self->host, leader->queued->mailbox, envelope_message(leader->queued->envelope),
            envelope_body(leader->queued->envelope));
}

/*
 * reload - the journal changes to the next configuration, while changes continue.
 *
 *     RECONFIGURE ──▶ a checkpoint ──▶ the change ──RECONFIGURE──▶ verifier ▶ reader ▶ router
 *                  the supervisor ◀── the journal ◀──RECONFIGURED──────────────────────┘
 *
 * The catalog must know of a new or removed backup before the first record that relies on this. The
 * catalog may only commit with a checkpoint, so the change happens directly after a checkpoint.
 *
 *     a backup                                 its actor    its waiting clients
 *     -------------------------------------    ---------    -------------------
 *     same place, with any index and policy    continues    stay
 *     other settings of the place, or down     is new       stay
 *     new, or begins empty                     is new       none
 *     removed                                  ends         end
 *
 * A new actor gets a new serial number, so the journal ignores late messages of the old actor. The
 * supervisor starts the new actor later; until then, messages wait in its mailbox.
 */

#include "actors/journal/recovery/recovery_internal.h"

#include "actors/encryption/root_keys.h"
#include "actors/policy/rules.h"
#include "base/clock.h"
#include "base/memory.h"
#include "conf/changes.h"
#include "conf/policy.h"

#include <string.h>
#include <utlist.h>

static void
send_supervisor(struct journal *self, enum outcome outcome, const struct report *report)
{
    host_post(self->host, "supervisor",
        &(struct message){
            .tag = RECONFIGURED,
            .reconfigured = { outcome, report->cause, view_of(report->text) },
        },
        NULL);
}

void
on_reconfigure(void *arg, struct envelope *envelope)
{
    struct journal *self = arg;
    struct report report;

    (void) envelope;
    group_commit(self);
    if (wal_resize(self->wal, self->conf->next->settings.journal_segment_bytes, &report) != DONE) {
        send_supervisor(self, REFUSED, &report);
        return;
    }
    self->reload.is_asked = true;
    journal_touch(self);
}

void
on_reconfigured(void *arg, struct envelope *envelope)
{
    struct journal *self = arg;

    (void) envelope;
    self->reload.is_router_behind = false;
    for (unsigned b = 0; b < self->backup_count; b++)
        (self->feeds[b].assignment > 0 ? limits_send : feed_assign)(self, b);
    send_supervisor(self, DONE, &(struct report){ CAUSE_NONE, "" });
}

/* ---- what continues ----------------------------------------------------------------------- */

/*
 * Finds the old index of the actor and of the feed.  A backup that is down gets a new actor, which
 * reads certificates again and knows the other places.  A retired backup was just accepted.
 */
static void
match(struct journal *self, const struct conf_backend *is, const struct journal_backup *backup,
    unsigned *actor, unsigned *feed)
{
    const struct conf *old = self->conf;
    const struct conf_backend *was = conf_find_backup(old, is->name);
    const unsigned b = was ? (unsigned) (was - old->backups) : 0;
    struct catalog_backup row;

    *actor = *feed = BACKUPS_MAX;
    if (!was || !catalog_backup_find(self->catalog, is->name, &row) || row.id != self->ids[b])
        return;
    if (conf_same_place(was, is) && !row.retired && !feed_down_by(self, b) &&
        was->has_history == is->has_history &&
        (backup->is_fresh || !was->excludes ||
            policies_digest(was->excludes) == policies_digest(is->excludes)) &&
        (is->has_history || was->serves_reads == is->serves_reads) &&
        !root_keys_have_changed(old->keys, old->next->keys))
        *actor = *feed = b;
    else if (was->receives && is->receives && !backup->is_fresh && !self->backups[b].is_fresh)
        *feed = b;
}

static void
give_serials(const struct journal *self, const unsigned actors[])
{
    struct conf *next = self->conf->next;
    uint64_t taken = 0; /* slots */

    for (size_t b = 0; b < next->backup_count; b++) {
        if (actors[b] == BACKUPS_MAX)
            continue;
        next->backups[b].serial = self->conf->backups[actors[b]].serial;
        taken |= UINT64_C(1) << next->backups[b].serial % BACKUPS_MAX;
    }
    for (size_t b = 0; b < next->backup_count; b++) {
        if (actors[b] < BACKUPS_MAX)
            continue;
        next->backups[b].serial = self->epoch * BACKUPS_MAX + (uint64_t) __builtin_ctzll(~taken);
        taken |= taken + 1;
    }
}

uint64_t
reload_renumber(const struct journal *self, uint64_t set)
{
    uint64_t renumbered = 0;

    for (unsigned b = 0; b < self->backup_count; b++)
        if (self->reload.was[b] < BACKUPS_MAX)
            renumbered |= (set >> self->reload.was[b] & 1) << b;
    return renumbered;
}

/* A worker learns that its actor has ended. */
static void
move_feeds(struct journal *self, const struct conf *next)
{
    struct feed *old;

    for (unsigned b = 0; b < self->backup_count; b++) {
        if (conf_index_of(next, self->conf->backups[b].serial) < next->backup_count)
            continue;
        if (backup_has_worker(&self->conf->backups[b]))
            feed_post(self, b, (struct message){ .tag = ASSIGN }, NULL);
        pins_end(self, b);
        feed_fini(&self->feeds[b]);
        self->feeds[b].down.text[0] = '\0';
    }
    old = memory_copy(self->feeds, sizeof self->feeds);
    for (size_t b = 0; b < next->backup_count; b++)
        self->feeds[b] = self->reload.was[b] < BACKUPS_MAX ? old[self->reload.was[b]]
                                                           : (struct feed){ .failed = 0 };
    free(old);
}

/* ---- changes and clients that are under way ------------------------------------------------- */

/* The client waits only for old targets. */
void
reload_replan(struct journal *self, struct op *op)
{
    const struct subject subject = { .kind = op->kind,
        .path = op->path,
        .to = op->to,
        .size = op->size,
        .is_directory = op->is_directory };

    op->targets = rules_targets(self->conf, reload_renumber(self, op->targets), &subject);
}

static void
replan_all(struct journal *self)
{

    for (struct op *op = self->ops; op; op = op->hh.next)
        reload_replan(self, op);
    for (struct op *op = self->examined; op; op = op->next)
        reload_replan(self, op);
    for (struct op *op = self->deferred; op; op = op->next)
        reload_replan(self, op);
    if (self->renaming)
        reload_replan(self, self->renaming);
    waits_renumber(self);
}

/* ---- the change ------------------------------------------------------------------------------ */

/* As at a start, except for the actors that continue. */
static enum outcome
open_backups(struct journal *self, const unsigned actors[], struct report *report)
{
    enum outcome outcome = DONE;

    for (unsigned b = 0; b < self->backup_count && outcome == DONE; b++)
        outcome = feed_name(self, b, report);
    for (unsigned b = 0; b < self->backup_count && outcome == DONE; b++)
        if (actors[b] == BACKUPS_MAX)
            outcome = feed_load(self, b, report);
        else
            self->feeds[b].standing.excludes = policies_digest(self->conf->backups[b].excludes);
    if (outcome == DONE)
        outcome = feeds_retire_others(self, report);
    feeds_save(self);
    catalog_note_number(self->catalog, "epoch", self->epoch);
    return outcome == DONE ? catalog_checkpoint(self->catalog, self->checkpoint_seq, report)
                           : outcome;
}

static void
change(struct journal *self, const struct journal_backup *backups, unsigned actors[])
{
    const struct conf *next = self->conf->next;
    struct report report;

    for (size_t b = 0; b < next->backup_count; b++)
        match(self, &next->backups[b], &backups[b], &actors[b], &self->reload.was[b]);
    self->epoch++;
    give_serials(self, actors);
    move_feeds(self, next);
    self->conf = next;
    self->backup_count = (unsigned) next->backup_count;
    memcpy(self->backups, backups, sizeof self->backups);
    replan_all(self);
    if (open_backups(self, actors, &report) != DONE)
        journal_break(self, &report);
    offload_forget_backups(self);
    redirected_open(self);
    migrate_close(self);
    migrate_open(self);
}

static void
send_to_all(struct journal *self, const unsigned actors[])
{
    const struct message message = { .tag = RECONFIGURE, .reconfigure = { self->conf->read_ns } };

    host_post(self->host, "verifier", &message, NULL);
    for (unsigned b = 0; b < self->backup_count; b++)
        if (actors[b] == BACKUPS_MAX)
            self->feeds[b].assignment = self->feeds[b].heard_ms = 0;
    self->reload.is_router_behind = true;
}

static uint64_t
absent_backups(struct journal *self)
{
    uint64_t absent = 0;

    for (unsigned b = 0; b < self->backup_count; b++)
        if (feed_down_by(self, b) || limits_is_paused(self, b))
            absent |= UINT64_C(1) << b;
    return absent;
}

void
reload_committed(struct journal *self)
{
    struct journal_backup *backups;
    unsigned actors[BACKUPS_MAX]; /* the old index of each backup's actor, like reload.was */
    struct report report;

    if (!self->reload.is_asked)
        return;
    self->reload.is_asked = false;
    backups = memory_new(sizeof self->backups);
    if (self->reload.describe(self->reload.context, self->catalog, absent_backups(self), backups,
            &report) == DONE) {
        change(self, backups, actors);
        send_to_all(self, actors);
    } else {
        send_supervisor(self, REFUSED, &report);
    }
    free(backups);
}

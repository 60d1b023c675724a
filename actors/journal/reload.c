/*
 * reload - the journal changes to the next configuration, while changes continue.
 *
 *     RECONFIGURE ──▶ a checkpoint ──▶ the change ──RECONFIGURE──▶ stores, reader, router
 *                  the supervisor ◀── the journal ◀──RECONFIGURED──────────────────────┘
 *
 * The catalog must know of a new or removed backup before the first record that relies on this. The
 * catalog may only commit with a checkpoint, so the change happens directly after a checkpoint.
 *
 *     a backup                                 its store    its queue and waiting clients
 *     -------------------------------------    ---------    -----------------------------
 *     same place, with any index and policy    continues    stay
 *     other settings of the place, or down     is new       stay; attempts are repeated
 *     new, or begins empty                     is new       as at a start
 *     removed                                  ends         end
 *
 * A new store gets a new serial number, so the journal ignores late messages of the old store. The
 * supervisor starts the new store later; until then, messages wait in its mailbox.
 */

#include "actors/journal/recovery_internal.h"

#include "actors/policy/plan.h"
#include "base/clock.h"
#include "base/memory.h"
#include "conf/changes.h"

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
    if (self->dirty_ms == 0)
        self->dirty_ms = clock_ms();
}

void
on_reconfigured(void *arg, struct envelope *envelope)
{
    struct journal *self = arg;

    (void) envelope;
    self->reload.is_router_behind = false;
    send_supervisor(self, DONE, &(struct report){ CAUSE_NONE, "" });
}

/* ---- what continues ----------------------------------------------------------------------- */

/*
 * Finds the old index of the store and of the queue.  A backup that is down gets a new store, which
 * reads certificates again and knows the other places.  A retired backup was just accepted.
 */
static void
match(struct journal *self, const struct conf_backend *is, const struct journal_backup *backup,
    unsigned *store, unsigned *queue)
{
    const struct conf *old = self->conf;
    const struct conf_backend *was = conf_find_backup(old, is->name);
    const unsigned b = was ? (unsigned) (was - old->backups) : 0;
    struct catalog_backup row;

    *store = *queue = BACKUPS_MAX;
    if (!was || !catalog_backup_find(self->catalog, is->name, &row) || row.id != self->ids[b])
        return;
    if (conf_same_place(was, is) && !row.retired && !queue_down_by(self->queues, b) &&
        (!old->keys || keys_count(old->keys) == keys_count(old->next->keys)))
        *store = *queue = b;
    else if (was->receives && is->receives && !backup->is_fresh && !self->backups[b].is_fresh)
        *queue = b;
}

static void
give_serials(const struct journal *self, const unsigned stores[])
{
    struct conf *next = self->conf->next;
    uint64_t taken = 0; /* slots */

    for (size_t b = 0; b < next->backup_count; b++) {
        if (stores[b] == BACKUPS_MAX)
            continue;
        next->backups[b].serial = self->conf->backups[stores[b]].serial;
        taken |= UINT64_C(1) << next->backups[b].serial % BACKUPS_MAX;
    }
    for (size_t b = 0; b < next->backup_count; b++) {
        if (stores[b] < BACKUPS_MAX)
            continue;
        next->backups[b].serial = self->epoch * BACKUPS_MAX + (uint64_t) __builtin_ctzll(~taken);
        taken |= taken + 1;
    }
}

/* Moves the rows of an array with BACKUPS_MAX rows to their new indexes.  New rows are zeros. */
static void
renumber(const struct journal *self, void *rows, size_t bytes, const unsigned was[])
{
    const size_t row = bytes / BACKUPS_MAX;
    char *old = memory_copy(rows, bytes);

    memset(rows, 0, bytes);
    for (unsigned b = 0; b < self->backup_count; b++)
        if (was[b] < BACKUPS_MAX)
            memcpy((char *) rows + b * row, old + was[b] * row, row);
    free(old);
}

/* ---- changes and clients that are under way ------------------------------------------------- */

/* The client waits only for old targets.  Every other backup that needs the change compares. */
void
reload_replan(struct journal *self, struct op *op)
{
    const uint64_t receivers = conf_receivers(self->conf);
    const struct subject subject = { .kind = op->kind,
        .path = op->path,
        .to = op->to,
        .size = op->size,
        .is_directory = op->inode != 0 };
    const struct plan plan = plan_change(self->conf, receivers, &subject);

    if (op->kind == STUB)
        return;
    op->targets = set_renumber(op->targets, self->reload.was, self->backup_count) & plan.targets;
    op->compared = set_renumber(op->compared, self->reload.was, self->backup_count) |
        plan.compared | (plan.targets & ~op->targets);
}

/*
 * New policies may exclude the file from an awaited backup, even if the backup already has the
 * file.  The file may then be removed from the backup, and a removal is no acknowledgement.
 * Without any remaining backup, the wait fails, as for a change that no backup gets.
 */
static struct wait *
replan_wait(const struct journal *self, struct wait *old)
{
    struct wait *wait = wait_renumber(old, self->reload.was, self->backup_count);

    for (unsigned b = 0; b < self->backup_count; b++) {
        const uint64_t backup = (wait->targets | wait->excluded) & UINT64_C(1) << b;
        const char *rule = wait->path ? plan_rule(self->conf, b, wait->path, wait->size) : NULL;

        if (!backup || !(rule || (wait->excluded & backup)))
            continue;
        wait->targets &= ~backup;
        wait->excluded |= backup;
        wait->backup[b].rule = rule ? rule : "a rule before the last reload";
    }
    wait->required = wait_required(wait->required, wait->targets);
    if (wait->targets == 0)
        wait->deadline_ms = 0;
    return wait;
}

static void
replan_all(struct journal *self)
{
    struct wait *waits = self->waits, *wait, *next;

    for (struct op *op = self->ops; op; op = op->hh.next)
        reload_replan(self, op);
    for (struct op *op = self->deferred; op; op = op->next)
        reload_replan(self, op);
    if (self->renaming)
        reload_replan(self, self->renaming);
    self->waits = NULL;
    DL_FOREACH_SAFE(waits, wait, next)
    {
        wait = replan_wait(self, wait);
        DL_APPEND(self->waits, wait);
    }
}

/* ---- the change ------------------------------------------------------------------------------ */

/* Afterwards, all queues, changes and waits have the new indexes. */
static void
move_queues(struct journal *self)
{
    struct queues *old = self->queues;

    recovery_open_queues(self);
    for (unsigned b = 0; b < self->backup_count; b++)
        if (self->reload.was[b] < BACKUPS_MAX)
            queues_take(self->queues, old, self->reload.was[b]);
        else
            recovery_open_queue(self, b);
    queues_free(&old);
    replan_all(self);
}

/*
 * As at a start, except for the queues that continue.  A failure breaks the journal.  Naming and
 * retiring commit the catalog, so they must not happen while items are unsaved.
 */
static void
open_backups(struct journal *self, const unsigned stores[])
{
    struct report report;

    for (unsigned b = 0; b < self->backup_count; b++)
        if (recovery_name_backup(self, b, &report) != DONE)
            journal_break(self, &report);
    move_queues(self);
    self->spared = self->returned = 0;
    for (unsigned b = 0; b < self->backup_count; b++) {
        if (recovery_know_backup(self, b, &report) != DONE)
            journal_break(self, &report);
        if (self->reload.was[b] != stores[b])
            queue_restart(self->queues, b);
        if (stores[b] == BACKUPS_MAX || !self->backups[b].is_fresh)
            recovery_compare(self, b);
    }
    if (self->is_broken || queues_save(self->queues, SIZE_MAX, &report) != DONE ||
        recovery_retire_others(self, &report) != DONE ||
        catalog_set_number(self->catalog, "epoch", self->epoch, &report) != DONE ||
        catalog_checkpoint(self->catalog, self->checkpoint_seq, &report) != DONE)
        journal_break(self, &report);
}

static void
change(struct journal *self, const struct journal_backup *backups, unsigned stores[])
{
    const struct conf *next = self->conf->next;

    for (size_t b = 0; b < next->backup_count; b++)
        match(self, &next->backups[b], &backups[b], &stores[b], &self->reload.was[b]);
    self->epoch++;
    give_serials(self, stores);
    older_close(self);
    memset(self->older, 0, sizeof self->older);
    self->conf = next;
    self->backup_count = (unsigned) next->backup_count;
    memcpy(self->backups, backups, sizeof self->backups);
    renumber(self, self->gates, sizeof self->gates, stores);
    renumber(self, self->silences, sizeof self->silences, stores);
    renumber(self, self->failures, sizeof self->failures, stores);
    renumber(self, self->outages, sizeof self->outages, stores);
    renumber(self, self->excluded, sizeof self->excluded, self->reload.was);
    open_backups(self, stores);
    gates_open(self);
    offload_forget_backups(self);
    redirected_open(self);
    migrate_close(self);
    migrate_open(self);
}

static void
send_to_all(struct journal *self, const unsigned stores[])
{
    const struct message message = { .tag = RECONFIGURE, .reconfigure = { self->conf->read_ns } };

    for (unsigned b = 0; b < self->backup_count; b++)
        if (stores[b] < BACKUPS_MAX)
            journal_post(self, 1 + b, &message, NULL);
    host_post(self->host, "reader", &message, NULL);
    host_post(self->host, "router", &message, NULL);
    self->reload.is_router_behind = true;
}

void
reload_committed(struct journal *self)
{
    struct journal_backup *backups;
    unsigned stores[BACKUPS_MAX]; /* the old index of each backup's store, like reload.was */
    struct report report;

    if (!self->reload.is_asked)
        return;
    self->reload.is_asked = false;
    backups = memory_new(sizeof self->backups);
    if (self->reload.describe(self->reload.context, self->catalog, backups, &report) == DONE) {
        change(self, backups, stores);
        send_to_all(self, stores);
    } else {
        send_supervisor(self, REFUSED, &report);
    }
    free(backups);
}

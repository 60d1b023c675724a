#include "actors/journal/reload.h"

#include "actors/encryption/root_keys.h"
#include "actors/journal/alarm/alarm.h"
#include "actors/journal/changes/changes.h"
#include "actors/journal/core/numbers.h"
#include "actors/journal/feed/feed.h"
#include "actors/journal/feed/waits.h"
#include "actors/journal/health/health.h"
#include "actors/journal/redirect/redirect.h"
#include "actors/journal/rows/folder_owners.h"
#include "actors/journal/scans/scans.h"
#include "actors/journal/sessions.h"
#include "actors/policy/rules.h"
#include "base/memory.h"
#include "conf/changes.h"
#include "conf/policy.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

struct reload {
    journal_describe *describe;
    void *context;
    bool is_asked;                   /* waits for the end of a checkpoint */
    bool is_router_behind;           /* COMMITs still follow the old configuration */
    unsigned old_index[BACKUPS_MAX]; /* of each backup; BACKUPS_MAX: a new backup */
};

void
reload_open(struct journal *self, journal_describe *describe, void *context)
{
    self->reload = memory_new(sizeof *self->reload);
    *self->reload = (struct reload){ .describe = describe, .context = context };
}

void
reload_close(struct journal *self)
{
    free(self->reload);
}

bool
reload_awaits_checkpoint(const struct journal *self)
{
    return self->reload->is_asked;
}

void
reload_translate(struct journal *self, struct op *op)
{
    if (self->reload->is_router_behind)
        change_replan(self, self->reload->old_index, op);
}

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
    if (wal_resize(self->wal, journal_choose_segment_bytes(self, self->conf->next), &report) !=
        DONE) {
        send_supervisor(self, REFUSED, &report);
        return;
    }
    self->reload->is_asked = true;
    journal_touch(self);
}

void
on_reconfigured(void *arg, struct envelope *envelope)
{
    struct journal *self = arg;

    (void) envelope;
    self->reload->is_router_behind = false;
    kits_renew(self);
    for (unsigned b = 0; b < self->backup_count; b++)
        (feed_of(self, b)->assignment > 0 ? limits_send : session_restart)(self, b);
    send_supervisor(self, DONE, &(struct report){ CAUSE_NONE, "" });
}

/* ---- what continues ----------------------------------------------------------------------- */

/* Return true if the new settings need no new pass over the existing files. */
static bool
gets_same_files(const struct conf *old, const struct conf_backend *was,
    const struct conf_backend *is, const struct journal_backup *backup)
{
    const bool keeps_history = was->has_history == is->has_history &&
        (is->has_history || was->serves_reads == is->serves_reads);
    const bool may_lack_excluded = !backup->is_fresh && (was->excludes || was->is_narrow) &&
        rules_excludes_digest(old, was) != rules_excludes_digest(old->next, is);

    return keeps_history && !may_lack_excluded;
}

/* Return true if the next redirects may give the backup files that the old ones kept from it. */
static bool
may_lack_redirected(const struct conf *old, unsigned b, const struct conf_backend *is)
{
    const uint64_t withheld = rules_withheld_digest(old, b);

    return is->receives && !is->is_volatile && withheld != NOTHING_WITHHELD &&
        withheld != rules_withheld_digest(old->next, (unsigned) (is - old->next->backups));
}

/*
 * Find the old index of a backup's actor and of its feed; BACKUPS_MAX if that begins anew. A backup
 * that is down gets a new actor, which reads certificates again and knows the other places. A
 * retired backup was just accepted.
 */
static void
match(struct journal *self, const struct conf_backend *is, const struct journal_backup *backup,
    unsigned *actor, unsigned *feed)
{
    const struct conf *old = self->conf;
    const struct conf_backend *was = conf_find_backup(old, is->name);
    const unsigned b = was ? (unsigned) (was - old->backups) : 0;
    struct catalog_backup row;
    bool keeps_place;

    *actor = *feed = BACKUPS_MAX;
    if (!was || !catalog_backup_find(self->catalog, is->name, &row) || row.id != self->ids[b])
        return;
    keeps_place = conf_same_place(was, is) && !row.retired && !feed_down_reason(self, b);
    if (keeps_place && gets_same_files(old, was, is, backup) && !may_lack_redirected(old, b, is) &&
        !root_keys_have_changed(old->keys, old->next->keys))
        *actor = *feed = b;
    else if (was->receives && is->receives && !backup->is_fresh && !self->backups[b].is_fresh)
        *feed = b;
}

/* Keep the serial number of each actor that continues, and give each new actor a free slot. */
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

/* ---- the change ------------------------------------------------------------------------------ */

/* Load the backups as at a start, except for the actors that continue. Then commit the catalog. */
static enum outcome
open_backups(struct journal *self, const unsigned actors[], struct report *report)
{
    enum outcome outcome = DONE;

    for (unsigned b = 0; b < self->backup_count && outcome == DONE; b++)
        outcome = feed_register(self, b, report);
    for (unsigned b = 0; b < self->backup_count && outcome == DONE; b++)
        if (actors[b] == BACKUPS_MAX)
            outcome = feed_load(self, b, report);
        else
            feed_note_rules(self, b);
    if (outcome == DONE)
        outcome = feeds_retire_others(self, report);
    feeds_save(self);
    catalog_note_number(self->catalog, EPOCH, self->epoch);
    return outcome == DONE ? catalog_checkpoint(self->catalog, self->checkpoint_seq, report)
                           : outcome;
}

/* Switch all parts to the next configuration. */
static void
change(struct journal *self, const struct journal_backup *backups, unsigned actors[])
{
    const struct conf *next = self->conf->next;
    unsigned *old_index = self->reload->old_index;
    struct report report;

    for (size_t b = 0; b < next->backup_count; b++)
        match(self, &next->backups[b], &backups[b], &actors[b], &old_index[b]);
    self->epoch++;
    give_serials(self, actors);
    feeds_renumber(self, next, old_index);
    self->conf = next;
    self->backup_count = (unsigned) next->backup_count;
    memcpy(self->backups, backups, sizeof self->backups);
    scans_renumber(self, old_index);
    folders_follow_conf(self);
    folder_alarms_load(self);
    folder_owners_follow_conf(self);
    changes_replan(self, old_index);
    waits_renumber(self, old_index);
    if (open_backups(self, actors, &report) != DONE)
        journal_break(self, &report);
    offload_forget_backups(self);
    redirects_configure(self);
    config_apply_open(self);
}

/* Pass the reload on to the other actors. */
static void
send_to_all(struct journal *self, const unsigned actors[])
{
    const struct message message = { .tag = RECONFIGURE, .reconfigure = { self->conf->read_ns } };

    host_post(self->host, "verifier", &message, NULL);
    for (unsigned b = 0; b < self->backup_count; b++)
        if (actors[b] == BACKUPS_MAX)
            feed_unassign(self, b);
    self->reload->is_router_behind = true;
}

static struct journal_sources
find_sources(struct journal *self)
{
    struct journal_sources sources = { 0, 0 };

    for (unsigned b = 0; b < self->backup_count; b++)
        if (feed_down_reason(self, b) || limits_is_paused(self, b))
            sources.absent |= UINT64_C(1) << b;
    for (size_t i = 0; i < self->conf->folder_count; i++)
        if (folder_has_all_files(self, self->conf->folders[i].target))
            sources.intact_folders |= UINT64_C(1) << i;
    return sources;
}

void
reload_committed(struct journal *self)
{
    struct journal_backup *backups;
    unsigned actors[BACKUPS_MAX]; /* the old index of each backup's actor, like old_index */
    struct report report;

    if (!self->reload->is_asked)
        return;
    assert(!self->is_checkpointing && self->checkpoint_seq == self->pending_seq);
    self->reload->is_asked = false;
    backups = memory_new(sizeof self->backups);
    if (self->reload->describe(self->reload->context, self->catalog, find_sources(self), backups,
            &report) == DONE) {
        change(self, backups, actors);
        send_to_all(self, actors);
    } else {
        send_supervisor(self, REFUSED, &report);
    }
    free(backups);
}

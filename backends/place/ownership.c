#include "backends/place/ownership.h"

#include "base/clock.h"
#include "base/health/remedy.h"
#include "base/names/shell.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

enum { TIME_BYTES = 32, COUNT_BYTES = 32 };

static const char *
print_time(uint64_t seconds, char text[TIME_BYTES])
{
    const time_t time = (time_t) seconds;
    struct tm parts;

    if (seconds == 0 || !clock_local(time, &parts) ||
        strftime(text, TIME_BYTES, "%Y-%m-%d %H:%M", &parts) == 0)
        return "at an unknown time";
    return text;
}

static enum ownership
unusable(struct report *report)
{
    report->cause = CAUSE_CONFIG;
    return PLACE_UNUSABLE;
}

#define UNUSABLE(...) (report_set(report, RETRY, CAUSE_CONFIG, __VA_ARGS__), unusable(report))

/* ---- two markers of one workspace ----------------------------------------------------- */

enum history { SAME_HISTORY, BACKUP_IS_AHEAD, FORKED };

/* Return the last earlier run in which the primary changed. */
static const struct server_run *
last_changed(const struct marker *primary)
{
    size_t i = primary->run_count > 1 ? primary->run_count - 2 : 0;

    while (i > 0 && primary->runs[i].since == primary->runs[i + 1].since)
        i--;
    return primary->run_count > 0 ? &primary->runs[i] : NULL;
}

/* Compare the histories in two markers of one workspace. */
static enum history
compare(const struct marker *primary, const struct marker *backup)
{
    const struct server_run *last = last_changed(primary);

    if (marker_includes(primary, backup))
        return SAME_HISTORY;
    if (marker_find_run(primary, marker_last_run(backup)->id)) /* no other server ran there */
        return BACKUP_IS_AHEAD;
    return last && marker_find_run(backup, last->id) ? BACKUP_IS_AHEAD : FORKED;
}

/* ---- a backup -------------------------------------------------------------------------- */

struct candidate {
    const struct known_places *known;
    const struct known_place *backup; /* the backup that wants the place */
    const char *where;
    const struct marker *found;
};

static const struct known_place *
find_by_name(const struct known_places *known, const char *name)
{
    for (unsigned b = 0; b < known->count; b++)
        if (strcmp(known->backups[b].name, name) == 0)
            return &known->backups[b];
    return NULL;
}

static const struct known_place *
find_by_id(const struct known_places *known, const char *id)
{
    for (unsigned b = 0; b < known->count; b++)
        if (strcmp(known->backups[b].id, id) == 0)
            return &known->backups[b];
    return NULL;
}

static enum ownership
classify_unmarked(const struct candidate *self, bool has_others, struct report *report)
{
    const char *name = self->backup->name;

    if (self->backup->id[0] || self->backup->may_be_marked)
        return UNUSABLE("backup '%s' is not found at %.200s. " ADVICE
                        "Is the disk mounted? For a new disk: " CMD
                        "knarr backup accept %s" CMD_END,
            name, self->where, name);
    if (has_others)
        return UNUSABLE("there are files at %.200s that knarr did not write. " ADVICE
                        "Choose an empty directory, or run " CMD "knarr backup accept %s" CMD_END
                        ". They then stay, and backup '%s' is stored beside them",
            self->where, name, name);
    return PLACE_NEW;
}

/* A marker that knows where its last run has ended was written by that recovery, or after it. */
bool
ownership_is_from_before_recovery(const struct marker *primary, const struct marker *found)
{
    const struct server_run *last = marker_last_run(found);
    const struct server_run *known = last ? marker_find_run(primary, last->id) : NULL;

    return known && known->until > 0 && last->until == 0;
}

/* Return true if a recovery has cut off the last run that both markers have, but not in `found`. */
static bool
has_missed_recovery(const struct marker *primary, const struct marker *found)
{
    for (size_t i = found->run_count; i-- > 0;) {
        const struct server_run *known = marker_find_run(primary, found->runs[i].id);

        if (known)
            return known->until > 0 && found->runs[i].until == 0;
    }
    return false;
}

/*
 * A recovery hands the id on to the new disk. The old disk may have further runs since, because
 * `backup accept` starts its server for a moment, to replay its journal.
 */
bool
ownership_is_primary(const struct marker *primary, const struct marker *found)
{
    return found->id[0] && strcmp(found->id, primary->id) == 0 &&
        !has_missed_recovery(primary, found);
}

/* The primary's history leaves out a narrow backup's last changes, even if it has taken them. */
static bool
was_recovered(const struct candidate *self)
{
    return self->found->is_narrow && self->found->seq <= self->backup->recovered_seq &&
        ownership_is_from_before_recovery(&self->known->primary, self->found);
}

/*
 * Return `if_same` if the primary has all changes of the backup. Otherwise explain the difference.
 */
static enum ownership
classify_history(const struct candidate *self, enum ownership if_same, struct report *report)
{
    const struct marker *found = self->found;
    const char *name = self->backup->name;
    const struct server_run *run = marker_last_run(&self->known->primary);
    const uint64_t since = run ? run->since : 0;
    char time[TIME_BYTES], ours[2 * COUNT_BYTES] = "has fewer";

    switch (was_recovered(self) ? SAME_HISTORY : compare(&self->known->primary, found)) {
    case SAME_HISTORY:
        if (!self->backup->may_have_missing ||
            !ownership_is_from_before_recovery(&self->known->primary, found))
            return if_same;
        UNUSABLE("'%s' may have the files that the last recovery reported as missing. " ADVICE
                 "To get them, stop the server" HOW_TO_STOP ", run " CMD "knarr recover" CMD_END
                 ", and start the server" HOW_TO_START ". To give them up: " CMD
                 "knarr backup accept %s" CMD_END,
            name, name);
        return PLACE_AHEAD;
    case BACKUP_IS_AHEAD:
        if (since < found->seq) /* without the journal, the number is unknown */
            snprintf(ours, sizeof ours, "has them only up to %" PRIu64, since);
        UNUSABLE("'%s' has changes up to %" PRIu64
                 " (%s), but this primary %s, so it was set back. " ADVICE
                 "To get them, stop the server" HOW_TO_STOP ", run " CMD
                 "knarr recover --from %s" CMD_END ", and start the server" HOW_TO_START
                 ". To give them up: " CMD "knarr backup accept %s" CMD_END,
            name, found->seq, print_time(found->used_s, time), ours, name, name);
        return PLACE_AHEAD;
    case FORKED: break;
    }
    return UNUSABLE(
        "another server wrote to '%s' since %s. " ADVICE
        "Stop that one if it still runs. To get its changes, stop the server" HOW_TO_STOP
        ", run " CMD "knarr recover --from %s" CMD_END ", and start the server" HOW_TO_START
        ". To give them up: " CMD "knarr backup accept %s" CMD_END,
        name, print_time(found->used_s, time), name, name);
}

enum outcome
ownership_refuse_replaced(const char *backup, struct report *report)
{
    return report_set(report, REFUSED, CAUSE_INVALID_OPERATION,
        "this server takes no changes: a new server has taken over '%.64s'. "
        "Use that server. " ADVICE
        "If '%.64s' is still a backup there, you can return to this machine: stop both servers, "
        "and run: " CMD "knarr recover --from %.100s" CMD_END
        ". To give up the new server's changes: " CMD "knarr backup accept %.100s" CMD_END,
        backup, backup, backup, backup);
}

/* Its earlier points would pass for complete ones, or else its old secrets would stay there. */
static enum ownership
refuse_other_extent(const struct candidate *self, struct report *report)
{
    return UNUSABLE("%.200s was filled %s \"only_served\", which cannot change later. " ADVICE
                    "Set it back, or give '%s' an empty directory, and run: " CMD
                    "knarr backup accept %s" CMD_END,
        self->where, self->found->is_narrow ? "with" : "without", self->backup->name,
        self->backup->name);
}

/* Classify a place whose marker is from this workspace. */
static enum ownership
classify_marked(const struct candidate *self, struct report *report)
{
    const struct marker *found = self->found;
    const struct known_place *backup = self->backup, *owner;

    if (found->promoted_s > self->known->primary.promoted_s) { /* it may be a primary by now */
        ownership_refuse_replaced(backup->name, report);
        return PLACE_PROMOTED;
    }
    if (ownership_is_primary(&self->known->primary, found))
        return UNUSABLE("%.200s belongs to the primary", self->where);
    if (!found->name[0])
        return UNUSABLE(
            "%.200s is a primary, last used by the server at %.200s. " ADVICE
            "If no server uses it any more, accept it; files that only it has are kept: " CMD
            "knarr backup accept %s" CMD_END,
            self->where, found->used_by, backup->name);
    if (found->is_narrow != backup->is_narrow)
        return refuse_other_extent(self, report);
    owner = find_by_id(self->known, found->id);
    if (owner && owner != backup)
        return UNUSABLE("%.200s belongs to backup '%s'", self->where, owner->name);
    if (owner)
        return classify_history(self, PLACE_OURS, report);
    owner = find_by_name(self->known, found->name);
    if (owner && owner != backup)
        return UNUSABLE("%.200s belongs to backup '%s'", self->where, owner->name);
    /* Disks may take turns. Only the markers show that for sure, because a catalog may be new. */
    if (backup->id[0] && owner != backup)
        return UNUSABLE("%.200s is a backup disk of this server, but not the expected disk. " ADVICE
                        "To use it as '%s': " CMD "knarr backup accept %s" CMD_END,
            self->where, backup->name, backup->name);
    return classify_history(self, PLACE_NEW, report);
}

/*
 * Return true if the marker is from another workspace. A primary in memory has no workspace id.
 * Then only the catalog knows the places.
 */
static bool
is_of_another_workspace(const struct candidate *self)
{
    const struct marker *found = self->found;

    if (found->workspace[0])
        return strcmp(found->workspace, self->known->primary.workspace) != 0;
    return strcmp(found->id, self->known->primary.id) != 0 && !find_by_id(self->known, found->id);
}

enum ownership
ownership_of_backup(const struct known_places *known, unsigned backup, const char *where,
    const struct place *place, bool has_others, struct report *report)
{
    const struct candidate candidate = { known, &known->backups[backup], where, &place->marker };
    const char *name = candidate.backup->name;
    char time[TIME_BYTES];

    if (!place->marker.id[0])
        return classify_unmarked(&candidate, has_others, report);
    if (is_of_another_workspace(&candidate))
        return UNUSABLE("%.200s belongs to the workspace at %s (last used %s). " ADVICE
                        "To take it over: " CMD "knarr backup accept %s" CMD_END,
            where, place->marker.used_by[0] ? place->marker.used_by : "another server",
            print_time(place->marker.used_s, time), name);
    return classify_marked(&candidate, report);
}

/* ---- the primary ------------------------------------------------------------------------ */

#define REFUSE_START(...) (report_set(report, REFUSED, CAUSE_CONFIG, __VA_ARGS__), START_REFUSE)

static bool
is_known_run(const struct known_primary *known, const struct server_run *last)
{
    return !last || last->id == known->run_id || last->id == known->next_run_id;
}

/*
 * Decide for a workspace whose journal has never run. If its catalog has announced a run, it is not
 * a lost catalog: the first start was interrupted, or the operator has accepted the primary.
 */
static enum start_action
decide_for_new_workspace(const struct known_primary *known, const struct place *place)
{
    const bool has_marked = known->next_run_id != 0 &&
        (known->run_id == 0 || is_known_run(known, marker_last_run(&place->marker)));

    if (place->marker.id[0])
        return has_marked ? START_CONTINUE : START_UNRECORDED;
    return place->is_empty ? START_EMPTY : START_IMPORT;
}

/* Compare the ages of the files and of the workspace: by the run, and then by the highest seq. */
static enum start_action
decide_by_age(const struct known_primary *known, const struct place *place)
{
    const bool are_files_newer = place->has_seq && place->seq > known->last_seq;
    const bool are_files_older = place->has_seq && place->seq < known->least_seq;

    if (known->run_id == 0)
        return START_CONTINUE;
    if (!is_known_run(known, marker_last_run(&place->marker)))
        return marker_find_run(&place->marker, known->run_id) ? START_UNRECORDED : START_REFUSE;
    if (are_files_newer)
        return START_UNRECORDED;
    return are_files_older ? START_REFUSE : START_CONTINUE;
}

/*
 * A recovery without the catalog gives the new primary a new id, so only the workspace identifies the
 * old disk. Without that:
 *
 *     1. The old disk returns at its old path, with a write that no backup got.
 *     2. We take it for a stranger's, and the operator accepts it, as we advise.
 *     3. The new catalog knows nothing of that write, so `recover --from` replaces it.
 *
 * Test: the_old_disk_is_recognized_after_the_loss_of_the_catalog, in unreplicated_story.py.
 */
bool
ownership_is_of_workspace(const struct known_primary *known, const struct marker *found)
{
    return known->workspace[0] && strcmp(known->workspace, found->workspace) == 0;
}

enum start_action
ownership_decide_start(const struct known_primary *known, const char *where,
    const struct place *place, struct report *report)
{
    const struct marker *found = &place->marker;
    const bool is_other_place = known->id[0] ? strcmp(known->id, found->id) != 0 : !found->id[0];
    enum start_action by_age;

    if (found->name[0])
        return REFUSE_START(
            "%.200s: these are the files of backup '%s', so ov.conf may be out of date. " ADVICE
            "After a loss, give the primary an empty directory, and run: " CMD
            "knarr recover" CMD_END,
            where, found->name);
    if (!known->is_known)
        return decide_for_new_workspace(known, place);
    if (!found->id[0] && place->is_empty)
        return REFUSE_START("there is nothing at %.200s, where the primary's files were. " ADVICE
                            "Is the disk mounted? If they are lost: " CMD "knarr recover" CMD_END,
            where);
    if (is_other_place && marker_find_run(found, known->run_id) &&
        !is_known_run(known, marker_last_run(found)))
        return REFUSE_START(
            "the catalog is from before %.200s became the primary: has the old disk "
            "returned? " ADVICE "Mount that disk elsewhere. If the newer catalog "
            "is lost: " CMD "knarr recover" CMD_END,
            where);
    if (is_other_place && !ownership_is_of_workspace(known, found))
        return REFUSE_START("%.200s holds different files than before. " ADVICE
                            "Correct the path, or accept these files: " CMD
                            "knarr backup accept primary" CMD_END,
            where);
    by_age = is_other_place ? START_REFUSE : decide_by_age(known, place);
    if (by_age != START_REFUSE)
        return by_age;
    return REFUSE_START("the files at %.200s are older than the journal: was a snapshot restored, "
                        "or has an old disk returned? " ADVICE
                        "To get the newer files from the backups: " CMD "knarr recover" CMD_END
                        ". Without a backup: " CMD "knarr backup accept primary" CMD_END,
        where);
}

enum outcome
ownership_refuse_unrecorded(const struct known_primary *known, const char *where, bool is_node,
    struct report *report)
{
    const char *state = known->is_known ? "older than the files" : "lost";

    if (is_node)
        return report_set(report, REFUSED, CAUSE_CONFIG,
            "this node's catalog is %s. " ADVICE "To get the files from the leader again, run: " CMD
            "mv %s %s.old" CMD_END " && " CMD "knarr backup accept primary" CMD_END
            ". If no other node has its catalog, rebuild it from the backups: " CMD
            "knarr recover" CMD_END,
            state, shell_word(where).text, shell_word(where).text);
    return report_set(report, REFUSED, CAUSE_CONFIG,
        "the catalog of %.200s is %s, so knarr cannot tell good files from damaged ones. " ADVICE
        "Rebuild it from the backups, which also keeps the writes that they lack: " CMD
        "knarr recover" CMD_END,
        where, state);
}

enum outcome
ownership_refuse_empty_start(const char *where, const char *backup, const struct marker *marker,
    struct report *report)
{
    char time[TIME_BYTES];

    return report_set(report, REFUSED, CAUSE_CONFIG,
        "%.150s is new and empty, but backup '%s' has files of a workspace (last used %s). " ADVICE
        "Is a disk not mounted? To get the files back: " CMD "knarr recover" CMD_END
        ". To begin anew: " CMD "knarr backup accept primary" CMD_END,
        where, backup, print_time(marker->used_s, time));
}

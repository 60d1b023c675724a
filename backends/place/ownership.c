#include "backends/place/ownership.h"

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

    if (seconds == 0 || !localtime_r(&time, &parts) ||
        strftime(text, TIME_BYTES, "%e %b %Y %H:%M", &parts) == 0)
        return "at an unknown time";
    return text + (*text == ' ');
}

static enum ownership
is_away(struct report *report)
{
    report->cause = CAUSE_CONFIG;
    return PLACE_UNUSABLE;
}

#define AWAY(...) (report_set(report, RETRY, CAUSE_CONFIG, __VA_ARGS__), is_away(report))

/* ---- two markers of one workspace ----------------------------------------------------- */

enum line { SAME_LINE, BACKUP_IS_AHEAD, FORKED };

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
static enum line
compare(const struct marker *primary, const struct marker *backup)
{
    const struct server_run *last = last_changed(primary);

    if (marker_includes(primary, backup))
        return SAME_LINE;
    if (marker_find_run(primary, marker_last_run(backup)->id)) /* no other server ran there */
        return BACKUP_IS_AHEAD;
    return last && marker_find_run(backup, last->id) ? BACKUP_IS_AHEAD : FORKED;
}

/* ---- a backup -------------------------------------------------------------------------- */

struct question {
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
judge_unmarked(const struct question *q, bool has_others, struct report *report)
{
    const char *name = q->backup->name;

    if (q->backup->id[0] || q->backup->may_be_marked)
        return AWAY("backup '%s' is not found at %.200s. Is the disk mounted? For a new disk: "
                    "knarr accept %s",
            name, q->where, name);
    if (has_others)
        return AWAY(
            "there are files at %.200s that are not knarr's, such as photos. Choose an empty "
            "directory, or run knarr accept %s: they stay, and %s is kept beside them",
            q->where, name, name);
    return PLACE_NEW;
}

/*
 * Return `verdict` if the primary has all changes of the backup. Otherwise explain the difference.
 */
static enum ownership
judge_line(const struct question *q, enum ownership verdict, struct report *report)
{
    const struct marker *found = q->found;
    const char *name = q->backup->name;
    const struct server_run *run = marker_last_run(&q->known->primary);
    const uint64_t since = run ? run->since : 0;
    char time[TIME_BYTES], ours[2 * COUNT_BYTES] = "has fewer";

    switch (compare(&q->known->primary, found)) {
    case SAME_LINE: return verdict;
    case BACKUP_IS_AHEAD:
        if (since < found->seq) /* without the journal, the number is unknown */
            snprintf(ours, sizeof ours, "only up to %" PRIu64, since);
        AWAY("'%s' has changes up to %" PRIu64
             " (%s), this primary %s: it was set back. To get them, stop the server and run: knarr "
             "restore %s. Give them up: knarr accept %s",
            name, found->seq, print_time(found->used_s, time), ours, name, name);
        return PLACE_AHEAD;
    case FORKED: break;
    }
    return AWAY("another server wrote to '%s' since %s. Stop it, then run knarr accept %s. If this "
                "primary was set back instead, first stop this server and run knarr restore %s",
        name, print_time(found->used_s, time), name, name);
}

static bool
is_other_disk(const struct known_places *known, const char *id)
{
    for (size_t i = 0; i < OTHER_DISKS_MAX; i++)
        if (strcmp(known->other_disks[i], id) == 0)
            return true;
    return false;
}

enum outcome
ownership_refuse_replaced(const char *backup, struct report *report)
{
    return report_set(report, REFUSED, CAUSE_INVALID_OPERATION,
        "this server takes no changes: knarr promote has given '%.100s' to a new server. Use that "
        "server. To return to this machine, stop both servers, and run: knarr restore %.100s. To "
        "give up the new server's changes: knarr accept %.100s",
        backup, backup, backup);
}

/* Classify a place whose marker is from this workspace. */
static enum ownership
judge_marked(const struct question *q, struct report *report)
{
    const struct marker *found = q->found;
    const struct known_place *backup = q->backup, *owner;

    if (strcmp(found->id, q->known->primary.id) == 0 || !found->name[0])
        return AWAY("%.200s is the location of the primary", q->where);
    if (found->promoted_s > q->known->primary.promoted_s) {
        ownership_refuse_replaced(backup->name, report);
        return PLACE_PROMOTED;
    }
    owner = find_by_id(q->known, found->id);
    if (owner && owner != backup)
        return AWAY("%.200s is the location of '%s'", q->where, owner->name);
    if (owner)
        return judge_line(q, PLACE_OURS, report);
    owner = find_by_name(q->known, found->name);
    if (owner && owner != backup)
        return AWAY("%.200s is the location of '%s'", q->where, owner->name);
    if (backup->id[0] && !is_other_disk(q->known, found->id))
        return AWAY("%.200s is a backup disk of this server, but not the expected disk. To use it "
                    "as '%s': knarr accept %s",
            q->where, backup->name, backup->name);
    return judge_line(q, PLACE_NEW, report);
}

/*
 * Return true if the marker is from another workspace. A primary in memory has no workspace id.
 * Then only the catalog knows the places.
 */
static bool
is_of_another_workspace(const struct question *q)
{
    const struct marker *found = q->found;

    if (found->workspace[0])
        return strcmp(found->workspace, q->known->primary.workspace) != 0;
    return strcmp(found->id, q->known->primary.id) != 0 && !find_by_id(q->known, found->id);
}

enum ownership
ownership_of_backup(const struct known_places *known, unsigned backup, const char *where,
    const struct place *place, bool has_others, struct report *report)
{
    const struct question question = { known, &known->backups[backup], where, &place->marker };
    const char *name = question.backup->name;
    char time[TIME_BYTES];

    if (!place->marker.id[0])
        return judge_unmarked(&question, has_others, report);
    if (is_of_another_workspace(&question))
        return AWAY("%.200s belongs to the workspace at %s (last used %s). To take it over: knarr "
                    "accept %s",
            where, place->marker.used_by[0] ? place->marker.used_by : "another server",
            print_time(place->marker.used_s, time), name);
    return judge_marked(&question, report);
}

/* ---- the primary ------------------------------------------------------------------------ */

#define STOPPED(...) (report_set(report, REFUSED, CAUSE_CONFIG, __VA_ARGS__), START_REFUSE)

static enum start_action
judge_new(const struct place *place)
{
    if (place->marker.id[0])
        return START_REBUILD;
    return place->is_empty ? START_EMPTY : START_IMPORT;
}

static bool
is_last(const struct known_primary *known, const struct server_run *last)
{
    return !last || last->id == known->run_id || last->id == known->next_run_id;
}

/* Compare the ages of the files and of the workspace: by the run, and then by the highest seq. */
static enum start_action
judge_age(const struct known_primary *known, const struct place *place)
{
    if (known->run_id == 0)
        return START_CONTINUE;
    if (!is_last(known, marker_last_run(&place->marker)))
        return marker_find_run(&place->marker, known->run_id) ? START_SET_ASIDE : START_REFUSE;
    if (place->has_seq && place->seq > known->last_seq)
        return START_SET_ASIDE;
    return place->has_seq && place->seq < known->least_seq ? START_REFUSE : START_CONTINUE;
}

enum start_action
ownership_decide_start(const struct known_primary *known, const char *where,
    const struct place *place, struct report *report)
{
    const struct marker *found = &place->marker;
    enum start_action by_age;

    if (found->name[0])
        return STOPPED("%.200s: these are the files of backup '%s'. Give the primary an empty "
                       "directory, and run: knarr restore",
            where, found->name);
    if (!known->is_known)
        return judge_new(place);
    if (!found->id[0] && place->is_empty)
        return STOPPED("there is nothing at %.200s, where files were. Is the disk mounted? If they "
                       "are lost: knarr restore",
            where);
    if (known->id[0] ? strcmp(known->id, found->id) != 0 : !found->id[0])
        return STOPPED(
            "at %.200s are other files than before. Correct the path, or take them: knarr "
            "accept primary",
            where);
    by_age = judge_age(known, place);
    if (by_age != START_REFUSE)
        return by_age;
    return STOPPED("the files at %.200s are older than the journal: was a snapshot restored? Add "
                   "what backups have since: knarr restore. Go on as it is: knarr "
                   "accept primary",
        where);
}

enum outcome
ownership_refuse_empty_start(const char *where, const char *backup, const struct marker *marker,
    struct report *report)
{
    char time[TIME_BYTES];

    return report_set(report, REFUSED, CAUSE_CONFIG,
        "%.150s is new and empty, but backup '%s' has files of a workspace (last used %s). Is a "
        "disk not mounted? To get the files back: knarr restore. To begin anew: knarr accept "
        "primary",
        where, backup, print_time(marker->used_s, time));
}

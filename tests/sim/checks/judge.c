/*
 * judge - checks whether the server kept its promises.
 *
 * The checker of histories (tests/history/) compares the answers to clients with the final content
 * of the disks.
 */

#include "base/memory.h"
#include "tests/history/replay/glances.h"
#include "tests/history/replay/replay.h"
#include "tests/history/whole.h"
#include "tests/sim/checks/attributes.h"
#include "tests/sim/checks/look.h"
#include "tests/sim/checks/rows.h"
#include "tests/sim/checks/trace.h"
#include "tests/sim/world.h"

#include <stdlib.h>
#include <string.h>

enum { AROUND_BYTES = 1000 }; /* the maximum overhead of a file in memory */

#define ABOVE "/default/resources/" SIM_TOP

/* Read the history line by line, as from a file. */
static struct history *
read_history(void)
{
    struct history *history = history_new();
    char *line = world->history, *end;

    while ((end = strchr(line, '\n'))) {
        *end = '\0';
        if (!history_line(history, line)) {
            fprintf(stderr, "no line of a history: %s\n", line);
            abort();
        }
        *end = '\n';
        line = end + 1;
    }
    history_seal(history);
    return history;
}

/*
 * Return true if a file does not fit into a memory backup.  If a file is too large for the memory,
 * the backup keeps the last version that fit.
 */
static bool
is_too_large(const struct found *found)
{
    const uint64_t room = world->settings.cache_bytes;

    return room > 0 && found->size + AROUND_BYTES > room;
}

/*
 * Expect the files that policies want at a place. If files may be missing, expect only present
 * files.
 */
static void
expect(struct snapshot *expected, unsigned place, const struct snapshot *everything,
    const struct snapshot *there)
{
    const bool may_lack = settings_may_lack(&world->settings, place);

    for (size_t i = 0; i < everything->count; i++) {
        struct found found = everything->at[i];
        const struct found *copy = snapshot_find(there, found.path);

        if (!settings_want(&world->settings, place, found.path) || (may_lack && !copy))
            continue;
        if (may_lack && is_too_large(&found))
            found = *copy;
        found.path = memory_copy(found.path, strlen(found.path));
        snapshot_add(expected, &found);
    }
    snapshot_sort(expected);
}

/* Check that the last state is the whole point, as the status has said (operator.c). */
static void
check_last_point(struct replay *replay, unsigned place, const char *name, struct snapshot *seen)
{
    const struct order *order = &replay->order;
    const struct found *point;

    look_at_whole(place, seen);
    point = snapshot_find(seen, WHOLE);
    if (!replay->may_be_half)
        replay_see_whole(replay, name, seen);
    if (order->count > 0 && (!point || point->size < order->ops[order->count - 1]->seq))
        verdict_add(replay->verdict, RULE_NOT_WHOLE, "%s is idle, but its whole point is old",
            name);
}

static void
compare(struct replay *replay, unsigned place, const struct snapshot *everything)
{
    struct snapshot expected = { 0 }, seen = { 0 };
    const struct snapshot *there = &seen;
    char name[16];

    snprintf(name, sizeof name, "b%u", place);
    if (settings_forget(&world->settings, place))
        there = &world->cached[place];
    else
        look_at(place, &seen);
    expect(&expected, place, everything, there);
    replay_compare(replay, &expected, place == 0 ? "the primary" : name, there);
    if (place > 0 && there == &seen && !world->is_damaged)
        check_last_point(replay, place, name, &seen);
    snapshot_free(&expected);
    snapshot_free(&seen);
}

/*
 * Compare each place with the files that its rules want.  Redirected files leave the primary last,
 * but before the migration is reported as complete.  A file that the disk fails to remove stays,
 * but is invisible.
 */
static void
compare_all(struct replay *replay, const struct snapshot *everything)
{
    if (world->settings.has_redirected && world->is_disarranged && !world->may_end_itself)
        compare(replay, 0, everything);
    for (unsigned i = 1; i <= world->settings.backups; i++)
        if (settings_has(&world->settings, i))
            compare(replay, i, everything);
}

/*
 * Replace the clients' files in a snapshot with the files that a client has read.  The directories
 * above the clients' files come from the disk.
 */
static void
see_all(struct snapshot *primary)
{
    size_t above = 0;

    while (above < primary->count && strlen(primary->at[above].path) <= strlen(ABOVE))
        above++;
    while (primary->count > above)
        free(primary->at[--primary->count].path);
    for (size_t i = 0; i < world->visited.count; i++) {
        struct found found = world->visited.at[i];

        found.path = memory_copy(found.path, strlen(found.path));
        snapshot_add(primary, &found);
    }
    snapshot_sort(primary);
}

static char names[SCRIPT_BACKUPS_MAX][4] = { "b1", "b2", "b3", "b4" };

static void
see(struct replay *replay, const struct sight *sight)
{
    struct sighting sightings[SCRIPT_BACKUPS_MAX];

    for (unsigned i = 0; i < sight->backups; i++)
        sightings[i] = (struct sighting){ .at_ns = sight->at_ns, .who = names[i] };
    if (sight->backups > 0)
        replay_see_backups(replay, sightings, sight->backups, sight->seen);
    else
        replay_see_primary(replay, sight->at_ns, &sight->seen[0]);
}

static void
see_busy(struct replay *replay)
{
    for (const struct sight *sight = world->sights; sight; sight = sight->next)
        for (unsigned i = 0; i < sight->backups && sight->is_busy; i++)
            replay_see_busy(replay, names[i], &sight->seen[i]);
}

void
judge(void)
{
    char *said = NULL;
    size_t length;
    FILE *out = open_memstream(&said, &length);
    struct verdict verdict = { .out = out };
    struct history *history = read_history();
    struct snapshot primary = { 0 };
    struct replay replay;

    if (sim_traces)
        fputs(world->history, stderr);
    replay_start(&replay, history, &verdict);
    replay.may_be_half = settings_is_in_bucket(&world->settings, 0);
    for (const struct sight *sight = world->sights; sight; sight = sight->next)
        if (!sight->is_busy)
            see(&replay, sight);
    look_at(0, &primary);
    if (world->settings.has_redirected)
        see_all(&primary);
    replay_see_primary(&replay, UINT64_MAX, &primary);
    if (!replay.may_be_half) /* backups may have had a half-done change */
        see_busy(&replay);
    compare_all(&replay, &primary);
    glances_check(&replay.world, history, &verdict);
    replay_finish(&replay);
    history_free(&history);
    if (verdict.total == 0)
        rows_check(&primary);
    snapshot_free(&primary);
    fclose(out);
    if (verdict.total > 0) {
        char *colon = strchr(said, ':');

        *colon = '\0';
        world_complain(said, "%s", colon + 2);
    }
    free(said);
    if (world->script.settings.has_attributes)
        attributes_check_places();
}

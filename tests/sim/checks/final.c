/*
 * final - checks whether the server kept its promises.
 *
 * The checker of histories (tests/history/) compares the answers to clients with the final content
 * of the disks.
 */

#include "base/memory.h"
#include "tests/history/recovery_point.h"
#include "tests/history/replay/loss.h"
#include "tests/history/replay/reads.h"
#include "tests/history/replay/replay.h"
#include "tests/sim/checks/attributes.h"
#include "tests/sim/checks/inspect.h"
#include "tests/sim/checks/redirects.h"
#include "tests/sim/checks/rows.h"
#include "tests/sim/checks/trace.h"
#include "tests/sim/past/claims.h"
#include "tests/sim/world.h"

#include <stdlib.h>
#include <string.h>

enum { AROUND_BYTES = 1000 }; /* the maximum overhead of a file in memory */

#define ABOVE "/default/resources/" SIM_TOP

/* Read the history line by line, as from a file. */
static struct op_history *
read_history(void)
{
    struct op_history *history = history_new();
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
is_too_large(const struct snapshot_entry *found)
{
    const uint64_t capacity = world->settings.cache_bytes;

    return capacity > 0 && found->size + AROUND_BYTES > capacity;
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
        struct snapshot_entry found = everything->at[i];
        const struct snapshot_entry *copy = snapshot_find(there, found.path);

        if (!settings_want(&world->settings, place, found.path) || (may_lack && !copy))
            continue;
        if (may_lack && is_too_large(&found))
            found = *copy;
        found.path = memory_copy(found.path, strlen(found.path));
        snapshot_add(expected, &found);
    }
    snapshot_sort(expected);
}

/* Check that the last state is the recovery point, as the status has said (operator.c). */
static void
check_last_point(struct replay *replay, unsigned place, const char *name, struct snapshot *seen)
{
    const struct order *order = &replay->order;
    const struct snapshot_entry *point;

    inspect_recovery_point(place, seen);
    point = snapshot_find(seen, POINT_ROOT);
    if (!replay->may_be_half)
        replay_check_point(replay, name, seen);
    if (order->count > 0 && (!point || point->size < order->ops[order->count - 1]->seq))
        violations_add(replay->violations, RULE_INCONSISTENT,
            "%s is idle, but its recovery point is old", name);
}

static void
compare(struct replay *replay, unsigned place, const struct snapshot *everything)
{
    struct snapshot expected = { 0 }, seen = { 0 };
    const struct snapshot *there = &seen;
    char name[16];

    snprintf(name, sizeof name, "b%u", place);
    if (settings_is_in_memory(&world->settings, place))
        there = &world->cached[place];
    else
        inspect_snapshot(place, &seen);
    if (place > 0 && there == &seen && world->settings.has_redirected)
        redirects_check_at_rest(place, &seen);
    expect(&expected, place, everything, there);
    replay_compare(replay, &expected, place == 0 ? "the primary" : name, there);
    if (place > 0 && there == &seen && !world->is_damaged)
        check_last_point(replay, place, name, &seen);
    snapshot_free(&expected);
    snapshot_free(&seen);
}

/*
 * Compare each place with the files that its rules want.  Redirected files leave the primary last,
 * but before `config apply` is reported as complete.  A file that the disk fails to remove stays,
 * but is invisible.
 */
static void
compare_all(struct replay *replay, const struct snapshot *everything)
{
    if (world->settings.has_redirected && world->needs_config_apply && !world->may_end_itself)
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
use_readback(struct snapshot *primary)
{
    size_t above = 0;

    while (above < primary->count && strlen(primary->at[above].path) <= strlen(ABOVE))
        above++;
    while (primary->count > above)
        free(primary->at[--primary->count].path);
    for (size_t i = 0; i < world->readback.count; i++) {
        struct snapshot_entry found = world->readback.at[i];

        found.path = memory_copy(found.path, strlen(found.path));
        snapshot_add(primary, &found);
    }
    snapshot_sort(primary);
}

static char names[SCRIPT_BACKUPS_MAX][4] = { "b1", "b2", "b3", "b4" };

static void
check_capture(struct replay *replay, const struct capture *capture)
{
    struct observation observations[SCRIPT_BACKUPS_MAX];

    for (unsigned i = 0; i < capture->backups; i++)
        observations[i] = (struct observation){ .at_ns = capture->at_ns,
            .who = names[i],
            .away_until_ns = capture->away_until_ns[i] };
    if (capture->backups > 0)
        replay_check_backups(replay, observations, capture->backups, capture->seen);
    else
        replay_check_primary(replay, capture->at_ns, &capture->seen[0]);
}

static void
check_busy_captures(struct replay *replay)
{
    for (const struct capture *capture = world->captures; capture; capture = capture->next)
        for (unsigned i = 0; i < capture->backups; i++) {
            const size_t before = replay->violations->total;

            if (capture->kind == CAPTURE_BUSY)
                replay_check_busy(replay, names[i], &capture->seen[i]);
            else if (capture->kind == CAPTURE_POINTS)
                replay_check_point(replay, names[i], &capture->seen[i]);
            if (replay->violations->total > before)
                sim_trace("the snapshot of %s at %.6f is wrong", names[i],
                    (double) capture->at_ns / 1e9);
        }
}

void
final_check(void)
{
    char *output = NULL;
    size_t length;
    FILE *out = open_memstream(&output, &length);
    struct violations violations = { .out = out };
    struct op_history *history = read_history();
    struct snapshot primary = { 0 };
    struct replay replay;

    if (sim_traces)
        fputs(world->history, stderr);
    replay_start(&replay, history, &violations);
    replay.may_be_half = world->had_bucket_primary;
    for (const struct capture *capture = world->captures; capture; capture = capture->next)
        if (capture->kind == CAPTURE_STILL)
            check_capture(&replay, capture);
        else if (capture->kind == CAPTURE_LOSS)
            replay_lose(&replay, capture->loss);
    inspect_snapshot(0, &primary);
    if (world->settings.has_redirected)
        use_readback(&primary);
    replay_check_primary(&replay, UINT64_MAX, &primary);
    if (!replay.may_be_half) /* backups may have had a half-done change */
        check_busy_captures(&replay);
    compare_all(&replay, &primary);
    reads_check(&replay.tree, history, &violations);
    if (violations.total == 0)
        claims_check(&replay);
    replay_finish(&replay);
    history_free(&history);
    if (violations.total == 0)
        rows_check(&primary);
    snapshot_free(&primary);
    fclose(out);
    if (violations.total > 0) {
        char *colon = strchr(output, ':');

        *colon = '\0';
        world_fail(output, "%s", colon + 2);
    }
    free(output);
    if (world->script.settings.has_attributes)
        attributes_check_places();
}

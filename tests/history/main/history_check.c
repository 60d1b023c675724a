/*
 * history_check - checks that the server kept its guarantees.
 *
 *     history_check [--counters FILE] HISTORY [PRIMARY [BACKUP...]]
 *
 * Replays a history (tests/history/history.h) in seq order, and compares the state with every
 * snapshot that the history names. The final state is compared with PRIMARY and the BACKUPs, which
 * are snapshots or directories and must be idle and equal. Prints one line per violation
 * (tests/history/violations.h) and one line with the counts. Exits with 1 after a violation, and with
 * 2 if an input is unreadable.
 *
 * Scope and limits of the check:
 *  - Every operation that was answered with a seq happened, in seq order. The order agrees with
 *    real time. The result is exact, byte by byte.
 *  - An unanswered operation may have happened at any time between its begin and the end of its
 *    server. Each path then has a set of possible values, and the observed value must be in the
 *    set. A value records its assumptions about unanswered operations. So the checker finds a
 *    half-applied operation (a rename with both names or neither, a half-removed tree) if the
 *    observations of two paths are unambiguous. The checker can miss contradictions that need more
 *    than two paths at once, or more than ASSUMPTIONS_MAX unanswered operations on one path since
 *    the last snapshot. These limits cause no false alarms.
 *  - The checker may apply an unanswered operation twice to a path if a different operation wrote
 *    the path in between. This can hide an error, but cannot cause a false alarm.
 *  - Refusals are not checked, except that "not found" must be correct for a read.
 *  - A read returns the state of the path at the begin of the read, or a later state. The result
 *    contains every change that was answered earlier, or that an earlier read returned. An
 *    unanswered change may be present or absent.
 *  - A backup that is not idle is checked path by path. The backup must show a version that the
 *    primary had, and never an older version than before. The checker may confuse two versions with
 *    the same content.
 *  - Content that a backup has shown or acknowledged stays on that backup through a rename, under
 *    any name, until a client replaces or removes the file.
 *  - File modes are compared only between primary and backup. File times are not compared.
 *  - A snapshot must be taken while no client has an operation in progress.
 */

#include "base/memory.h"
#include "tests/history/counters.h"
#include "tests/history/replay/reads.h"
#include "tests/history/replay/replay.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

static bool
load(struct snapshot *into, const char *from, const char *beside)
{
    const char *slash = strrchr(beside, '/');
    char *path = *from == '/' || !slash
        ? memory_copy(from, strlen(from))
        : memory_print("%.*s/%s", (int) (slash - beside), beside, from);
    struct stat status;
    const bool is_directory = stat(path, &status) == 0 && S_ISDIR(status.st_mode);
    const bool is_ok = is_directory ? snapshot_take(into, path) : snapshot_read(into, path);

    free(path);
    return is_ok;
}

/* Count the snapshots of backups that have the same time, and so are checked together. */
static size_t
count_simultaneous(const struct op_history *history, size_t from)
{
    size_t count = 0;

    while (from + count < history->observation_count && count < BACKUPS_MAX &&
        strcmp(history->observations[from + count].who, "primary") != 0 &&
        history->observations[from + count].at_ns == history->observations[from].at_ns)
        count++;
    return count;
}

static bool
check_observation(struct replay *replay, const struct op_history *history, const char *file,
    size_t *next)
{
    const struct observation *observation = &history->observations[*next];
    const size_t count = count_simultaneous(history, *next);
    struct snapshot snapshots[BACKUPS_MAX] = { { 0 } };
    bool is_ok = true;

    *next += count > 0 ? count : 1;
    for (size_t i = 0; i < (count > 0 ? count : 1) && is_ok; i++)
        is_ok = load(&snapshots[i], observation[i].file, file);
    if (is_ok && count == 0)
        replay_check_primary(replay, observation->at_ns, &snapshots[0]);
    if (is_ok && count > 0)
        replay_check_backups(replay, observation, count, snapshots);
    for (size_t i = 0; i < BACKUPS_MAX; i++)
        snapshot_free(&snapshots[i]);
    return is_ok;
}

static bool
check_final_state(struct replay *replay, char **places, int count)
{
    struct snapshot primary = { 0 };
    bool is_ok = true;

    if (count == 0)
        return true;
    is_ok = load(&primary, places[0], "");
    if (is_ok)
        replay_check_primary(replay, UINT64_MAX, &primary);
    for (int i = 1; i < count && is_ok; i++) {
        struct snapshot copy = { 0 };
        is_ok = load(&copy, places[i], "");
        if (is_ok)
            replay_compare(replay, &primary, places[i], &copy);
        snapshot_free(&copy);
    }
    snapshot_free(&primary);
    return is_ok;
}

static bool
check_counters(const char *path, struct violations *violations)
{
    FILE *file = fopen(path, "re");
    char line[1024];
    bool is_ok = file;

    while (is_ok && fgets(line, sizeof line, file))
        is_ok = counters_check(line, violations);
    if (file)
        fclose(file);
    if (!is_ok)
        fprintf(stderr, "%s: cannot be read as counters\n", path);
    return is_ok;
}

static bool
check(const char *file, char **places, int count, struct violations *violations)
{
    struct op_history *history = history_new();
    struct replay replay;
    bool is_ok = history_read(history, file);

    history_seal(history);
    replay_start(&replay, history, violations);
    for (size_t next = 0; is_ok && next < history->observation_count;)
        is_ok = check_observation(&replay, history, file, &next);
    is_ok = is_ok && check_final_state(&replay, places, count);
    reads_check(&replay.tree, history, violations);
    printf("operations %zu applied %zu unknown %zu undecided %zu deaths %zu snapshots %zu "
           "reads %zu violations %zu lost %zu\n",
        history->count, replay.order.count, replay.unknown_count, replay_undecided(&replay),
        history->server_end_count, history->observation_count, history->read_count,
        violations->total, violations->counts[RULE_LOST]);
    replay_finish(&replay);
    history_free(&history);
    return is_ok;
}

int
main(int argc, char **argv)
{
    struct violations violations = { .out = stdout };
    int first = 1;

    if (argc > 3 && strcmp(argv[1], "--counters") == 0) {
        if (!check_counters(argv[2], &violations))
            return 2;
        first = 3;
    }
    if (argc <= first) {
        fprintf(stderr, "usage: history_check [--counters FILE] HISTORY [PRIMARY [BACKUP...]]\n");
        return 2;
    }
    if (!check(argv[first], argv + first + 1, argc - first - 1, &violations))
        return 2;
    return violations.total > 0;
}

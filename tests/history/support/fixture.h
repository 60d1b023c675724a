#ifndef TESTS_HISTORY_SUPPORT_FIXTURE_H
#define TESTS_HISTORY_SUPPORT_FIXTURE_H

/*
 * fixture - a handwritten history, handwritten snapshots, and the violations in them.
 *
 *     fixture_begin ──▶ add_line* ──▶ add_payload* ──▶ fixture_count or fixture_is_valid
 *
 * Times are small numbers. All tests of a program share one fixture.
 */

#include "tests/history/replay/replay.h"

#include "base/memory.h"
#include "tests/history/payload.h"

static struct {
    struct op_history *history;
    struct replay replay;
    struct violations violations;
    struct snapshot primary, copies[BACKUPS_MAX];
} fixture;

static inline void
fixture_begin(void)
{
    fixture.history = history_new();
    fixture.violations = (struct violations){ 0 };
}

/* Add a line to the history, in the format of history.h. */
static inline void
add_line(const char *line)
{
    if (!history_line(fixture.history, line)) {
        fprintf(stderr, "not a line: %s\n", line);
        abort();
    }
}

static inline void
add_file(struct snapshot *snapshot, const char *path, const void *bytes, size_t length)
{
    struct snapshot_entry found = { .mode = 0644, .size = length };

    found.path = memory_copy(path, strlen(path));
    hash_print(bytes, length, found.hash);
    snapshot_add(snapshot, &found);
    snapshot_sort(snapshot);
}

static inline void
add_directory(struct snapshot *snapshot, const char *path)
{
    const struct snapshot_entry found = { .path = memory_copy(path, strlen(path)),
        .is_directory = true,
        .mode = 0755,
        .hash = "-" };

    snapshot_add(snapshot, &found);
    snapshot_sort(snapshot);
}

/* Add a file with the payload of operation `id`. */
static inline void
add_payload(struct snapshot *snapshot, const char *path, uint64_t id, size_t length)
{
    char bytes[256];

    payload_fill(id, 0, bytes, length);
    add_file(snapshot, path, bytes, length);
}

static inline void
fixture_replay(void)
{
    history_seal(fixture.history);
    replay_start(&fixture.replay, fixture.history, &fixture.violations);
}

static inline void
fixture_check_primary(uint64_t at_ns)
{
    replay_check_primary(&fixture.replay, at_ns, &fixture.primary);
    snapshot_free(&fixture.primary);
}

static inline void
fixture_check_copies(uint64_t at_ns, size_t count, bool is_after_cut)
{
    const struct observation seen[] = {
        { .at_ns = at_ns, .who = (char *) "one", .is_after_cut = is_after_cut },
        { .at_ns = at_ns, .who = (char *) "two", .is_after_cut = is_after_cut },
        { .at_ns = at_ns, .who = (char *) "three", .is_after_cut = is_after_cut },
    };

    replay_check_backups(&fixture.replay, seen, count, fixture.copies);
    for (size_t i = 0; i < count; i++)
        snapshot_free(&fixture.copies[i]);
}

static inline void
fixture_check_backups(uint64_t at_ns, size_t count)
{
    fixture_check_copies(at_ns, count, false);
}

static inline void
fixture_end(void)
{
    replay_finish(&fixture.replay);
    history_free(&fixture.history);
}

/* Check a history and the final primary.  Return the number of violations of `rule`. */
static inline size_t
fixture_count(enum rule rule)
{
    fixture_replay();
    fixture_check_primary(UINT64_MAX);
    fixture_end();
    return fixture.violations.counts[rule];
}

/* Return true if no rule is violated. */
static inline bool
fixture_is_valid(void)
{
    fixture_replay();
    fixture_check_primary(UINT64_MAX);
    fixture_end();
    return fixture.violations.total == 0;
}

#endif

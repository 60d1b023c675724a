#include "tests/sim/guest.h"

#include "actors/openviking/global.h"
#include "base/clock.h"
#include "base/memory.h"
#include "cli/knarrd/places/identity.h"
#include "tests/history/payload.h"
#include "tests/sim/checks/trace.h"
#include "tests/sim/disk/disk.h"
#include "tests/sim/runtime/clock.h"
#include "tests/sim/world.h"

#include <inttypes.h>
#include <string.h>

#define PLACE "/default/resources/" SIM_TOP "/guest"

enum { FILE_BYTES = 3000, FIRST_ID = 1000000, CLIENT = 99 };

/* Write OpenViking's own log of pending changes. The change is pending for every backup. */
static enum outcome
write_log(const struct metafile_home *primary, uint64_t seq, bool is_committed,
    struct report *report)
{
    const struct metafile log = { primary, PLACE, SYNC_LOG };
    char *text =
        memory_print("{\"entries\":{\"a\":{\"latest_seq\":%" PRIu64
                     ",\"primary_committed\":%s,\"op\":{\"type\":\"SyncFile\",\"size\":%d},"
                     "\"backends\":{}}}}",
            seq, is_committed ? "true" : "false", FILE_BYTES);
    const enum outcome outcome = metafile_put(&log, view_of(text), report);

    free(text);
    return outcome;
}

static void
on_flushed(struct flush *flush, enum outcome outcome, const struct report *report)
{
    (void) flush;
    (void) outcome;
    (void) report;
}

static enum outcome
write_file(const struct conf *conf, uint64_t id, struct report *report)
{
    const struct backend_kind *kind = backend_kind_of(conf, &conf->primary);
    struct change directory = { .kind = MKDIR, .path = PLACE, .mode = 0755, .seq = id };
    struct change file = { .kind = PUT,
        .path = PLACE "/a",
        .size = FILE_BYTES,
        .mode = 0644,
        .mtime_ns = clock_wall_ns(),
        .seq = id };
    struct flush flush = { .ended = on_flushed };
    struct backend *backend = NULL;
    struct backend_args args;
    char bytes[FILE_BYTES];
    enum outcome outcome;

    payload_fill(id, 0, bytes, sizeof bytes);
    backend_args_of(conf, &conf->primary, &args);
    outcome = kind->open(&backend, &args, report);
    if (outcome == DONE)
        outcome = backend_do(kind, backend, &directory, NULL, report);
    if (outcome == DONE)
        outcome = backend_do(kind, backend, &file, bytes, report);
    if (outcome == DONE)
        kind->flush(backend, &flush);
    kind->close(&backend);
    return outcome;
}

/* In OpenViking's order: the sequence number, the intent, the file, the commit. */
static enum outcome
change(const struct conf *conf, const struct metafile_home *primary, uint64_t seq,
    struct report *report)
{
    const uint64_t id = FIRST_ID + world->lives;
    enum outcome outcome = global_write(primary, seq + 1, report);

    if (outcome != DONE)
        return outcome;
    world_tell("b %" PRIu64 " %" PRIu64 " %d put %d " PLACE "/a -\n", sim_now_ns(), id, CLIENT,
        FILE_BYTES);
    write_log(primary, seq, false, report); /* the first time, the directory is missing */
    outcome = write_file(conf, id, report);
    if (outcome == DONE)
        outcome = write_log(primary, seq, true, report);
    if (outcome == DONE)
        world_tell("e %" PRIu64 " %" PRIu64 " done %" PRIu64 " 0 0 none\n", sim_now_ns(), id, seq);
    return outcome;
}

/*
 * The disk and its power do not fail during the run, because OpenViking's behavior after a failure
 * is unknown. If the disk was too full for our sequence number, OpenViking could not have written
 * either.
 */
void
guest_run(const struct conf *conf)
{
    void (*const at_change)(const char *, const char *) = sim_disk_at_change;
    const uint64_t bad_until_ns = sim_device(0)->bad_until_ns;
    struct metafile_home primary;
    struct backend_args args;
    struct global global = { .is_there = false };
    struct report report = { CAUSE_NONE, "it finds no number" };
    enum outcome outcome;

    sim_disk_at_change = NULL;
    sim_device(0)->bad_until_ns = 0;
    backend_args_of(conf, &conf->primary, &args);
    outcome = metafile_open(&primary, backend_kind_of(conf, &conf->primary), &args, &report);
    if (outcome == DONE)
        outcome = global_read(&primary, &global, &report);
    if (outcome == DONE && global.next_seq > world->last_seq)
        outcome = change(conf, &primary, global.next_seq, &report);
    sim_trace("OpenViking ran, and took number %" PRIu64 ": %s", global.next_seq,
        outcome == DONE ? "done" : report.text);
    metafile_close(&primary);
    sim_disk_at_change = at_change;
    sim_device(0)->bad_until_ns = bad_until_ns;
}

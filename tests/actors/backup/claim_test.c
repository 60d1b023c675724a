/* A backup opens its place, and keeps the place's marker up to date. */

#include "actors/scan/scan.h"
#include "backends/place/marker.h"
#include "base/clock.h"
#include "base/fault/fault.h"
#include "tests/actors/support/history_fixture.h"
#include "tests/check.h"

#include <poll.h>

static const struct backend_kind *local;

/* From its next start on, the backup uses a copy of the kind "local", which the caller changes. */
static struct backend_kind *
use_own_kind(void)
{
    static struct backend_kind kind;

    local = backend_kind_find("local");
    kind = *local;
    backup_kind = &kind;
    return &kind;
}

/* ---- opening -------------------------------------------------------------------------------- */

/* Unmount the disk just before it is opened for changes. Only that handle has a fence. */
static enum outcome
open_mount_point(struct backend **backend, const struct backend_args *args, struct report *report)
{
    if (args->fence)
        check(
            in_place("test -e stray || { mv $PWD $PWD.disk && mkdir $PWD && touch $PWD/stray; }"));
    return local->open(backend, args, report);
}

static void
a_disk_that_goes_after_its_check_is_not_replaced_by_its_mount_point(void)
{
    begin();
    stop_backup();
    use_own_kind()->open = open_mount_point;
    start_backup();
    check(in_place("rm -r $PWD.disk && test ! -e .knarr-manifest") && reported.is_down);
    end_backup();
}

/* /cached is the newest segment as a failed sync leaves it. The power cut later empties its inode. */
static void
a_segment_that_may_not_be_durable_leaves_no_gap(void)
{
    begin();
    stop_backup();
    check(in_place("ln $(ls .knarr-manifest/* | tail -n 1) cached"));
    start_backup();
    change("/b", "new");
    stop_backup();
    check(in_place(": >cached"));
    start_backup();
    check(reported.series == offered_series);
    end_backup();
}

/* The small version goes through the intake log, and the next one does not. Then the server dies. */
static void
the_redo_of_the_log_brings_no_older_version_back(void)
{
    begin();
    tick();
    frozen_ns = monotonic_ns();
    offer_file(++position, "/a", "small",
        (struct message_offer){ .inlined = true, .awaited = true });
    check(result_of(position) == DONE && in_place("grep -rq small .knarr-intake"));
    check(offer_pulls(++position, "/a", "large"));
    supply_content("large");
    check(result_of(position) == DONE && in_place("cp -a .knarr-intake crashed"));
    crash();
    frozen_ns = 0;
    check(in_place("rm -rf .knarr-intake && mv crashed .knarr-intake"));
    start_backup();
    check(reported.is_open && in_place("grep -qx large a"));
    end_backup();
}

/* ---- the marker and the segments ------------------------------------------------------------ */

/* The server restarts while the disk is full. Segments fit again before the marker does. */
static void
no_segment_has_changes_of_a_run_that_the_marker_lacks(void)
{
    begin();
    stop_backup();
    has_second_run = true;
    fault_plan("call=rename path=.knarr-place do=ENOSPC");
    start_backup();
    offer_file(++position, "/b", "new", (struct message_offer){ .inlined = true, .checks = true });
    check(result_of(position) == RETRY);
    check(!manifest_says("/b", position, ITEM_ANNOUNCED));
    fault_plan(NULL);
    change("/b", "new");
    check(in_place("grep -qx '" SECOND_RUN "' .knarr-place"));
    end_backup();
}

static const struct marker *
stored_marker(void)
{
    static struct marker marker;
    struct backend *reader;
    struct report report;

    local = backend_kind_find("local");
    check(local->open(&reader,
              &(struct backend_args){ .name = "b1", .place = backup_directory, .is_reader = true },
              &report) == DONE);
    check(marker_read(local, reader, backup_directory, &marker, &report) == DONE);
    local->close(&reader);
    return &marker;
}

/* A directory that fails keeps the comparison from ending, but delays no recovery point. */
static void
the_first_point_of_a_former_primary_counts_while_a_path_fails(void)
{
    begin();
    stop_backup();
    check(in_place("echo demoted 9223372036854775807 >>.knarr-place"));
    start_backup();
    offer_row(row_at(2, "/a/blocked", MKDIR), NULL, plain);
    check(result_of(2) == RETRY);
    while (reported.recovery_seq < 2)
        receive_report();
    check(stored_marker()->demoted_seq > 0 && !marker_was_primary_after(stored_marker(), 2));
    end_backup();
}

/* ---- renewals ------------------------------------------------------------------------------- */

static _Atomic enum { PASSING, HOLD_NEXT, ON_ITS_WAY, RELEASED, UNANSWERED } held_write;

/* A bucket may be slow to execute a write, and slow again to answer it. */
static enum outcome
finish_slowly(struct backend *backend, struct upload *upload, struct report *report)
{
    struct fiber *fiber = upload->place.fiber;
    enum outcome outcome;

    if (held_write != HOLD_NEXT || strcmp(upload->change.path, PLACE_MARKER) != 0)
        return local->finish(backend, upload, report);
    for (held_write = ON_ITS_WAY; held_write == ON_ITS_WAY && !fiber_is_cancelled(fiber);)
        fiber_pause(fiber);
    outcome = local->finish(backend, upload, report);
    for (held_write = UNANSWERED; held_write == UNANSWERED && !fiber_is_cancelled(fiber);)
        fiber_pause(fiber);
    return outcome;
}

static void
await_held_write(unsigned state)
{
    while (held_write != state) {
        check(clock_ms() < deadline_ms);
        poll(NULL, 0, 1);
    }
}

/* Begin a scan, which asks for a renewal. Then see with a row that the place stays open. */
static void
ask_for_renewal(void)
{
    send_to_backup(
        (struct message){ .tag = SCAN,
            .scan = { .session = reported.session, .ticket = position, .depth = SCAN_ENTRIES } },
        view_of(""));
    offer_file(++position, "/b", "new", (struct message_offer){ .inlined = true, .checks = true });
    while (!reported.rows[position].has_ended) {
        receive_report();
        check(!reported.is_down);
    }
}

static void
a_slow_write_of_the_marker_is_not_taken_for_a_restored_snapshot(void)
{
    use_own_kind()->finish = finish_slowly;
    begin();
    held_write = HOLD_NEXT;
    change("/a", "new");
    ask_for_renewal();
    await_held_write(ON_ITS_WAY);
    ask_for_renewal();
    held_write = RELEASED;
    await_held_write(UNANSWERED);
    ask_for_renewal();
    held_write = PASSING;
    ask_for_renewal();
    end_backup();
}

static const struct test tests[] = {
    { "a disk that goes after its check is not replaced by its mount point",
        a_disk_that_goes_after_its_check_is_not_replaced_by_its_mount_point },
    { "a segment that may not be durable leaves no gap",
        a_segment_that_may_not_be_durable_leaves_no_gap },
    { "the redo of the log brings no older version back",
        the_redo_of_the_log_brings_no_older_version_back },
    { "no segment has changes of a run that the marker lacks",
        no_segment_has_changes_of_a_run_that_the_marker_lacks },
    { "the first point of a former primary counts while a path fails",
        the_first_point_of_a_former_primary_counts_while_a_path_fails },
    { "a slow write of the marker is not taken for a restored snapshot",
        a_slow_write_of_the_marker_is_not_taken_for_a_restored_snapshot },
};

TEST_MAIN(tests)

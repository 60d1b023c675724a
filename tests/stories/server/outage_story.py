#!/usr/bin/python3
"""What operators, monitors and waiting clients hear of a backup that fails."""

import re
import signal

import paths  # noqa: F401
from health_support import expect
from support import backup, flaky, has, main, same, until

A = "viking://resources/a"


def one_flaky(place, line=""):
    """A backup b1 that fails as the file "control" says, once it is open."""
    place.configure([flaky("b1", place.path("b1"), place.say("control", ""))])
    place.start()
    place.write(A, "first", "--wait")
    place.say("control", line)


def fails_for_a_while(place, deed):
    one_flaky(place, deed)
    for i in range(5):
        place.write(A + str(i), "x")
    until(lambda: "backup_down" in place.said(), "the log says so")


# ---- the log ------------------------------------------------------------------------------------


def in_the_log(place):
    """One line when it goes down, one when it has caught up, however often it was tried."""
    fails_for_a_while(place, "change fail retry io")
    has(place.said(), "backup_down backup=b1 reason=", "was told to fail")
    until(lambda: place.status()["failures"] > 5, "more failures")
    place.say("control", "")
    until(lambda: "backup_up" in place.said(), "the log says that it is up")
    caught_up = re.search(r"backup_up backup=b1 after=\d+s caught_up=(\d+)\n", place.said())
    assert int(caught_up[1]) >= 5, place.said()
    same(place.status()["pending"], 0)
    same(place.said().count("backup_down"), 1)


# ---- waits --------------------------------------------------------------------------------------


def waiting_for_rights(place):
    one_flaky(place, "change fail refused permission_denied")
    place.write(A, "x")
    until(lambda: place.status()["state"] == "down", "the backup is down")
    heard = place.refused("sync", "wait", "--timeout", "3")
    # If the first write is still in the backup's log, the reason names the log first.
    same(len(re.findall("still waiting for b1: .*(?:put|mkdir) was told to fail", heard)), 1, heard)
    has(heard, "b1: failed")
    waiting = place.begin("sync", "wait")
    place.say("control", "")
    same(waiting.wait(60), 0)


def waiting_for_a_dead_backup(place):
    fails_for_a_while(place, "change down")
    has(place.refused("write", A, "--content", "x", "--wait", "--timeout", "3"),
        "still waiting for b1: ", "was told to fail")


def waiting_for_nothing(place):
    """No other rights and no other disk make room for that name."""
    one_flaky(place, "change fail refused invalid_path path=long")
    place.write(A + "long", "x")
    has(place.refused("sync", "wait"), "b1: failed", "was told to fail")
    has(place.refused("write", A + "long", "--content", "y", "--wait"), "was told to fail")
    place.write(A, "x", "--wait")
    place.knarr("sync", "retry")
    has(place.refused("sync", "wait"), "b1: failed", "was told to fail")
    place.say("control", "put slow 1000 path=long")
    place.write(A, "y", "--wait")  # no earlier refusal is on its way any more
    place.knarr("sync", "retry")
    place.in_sync()


# ---- monitors -----------------------------------------------------------------------------------


def check(place, code, *more):
    line = place.knarr("sync", "status", "--check", *more, code=code)
    same(line.count("\n"), 1)
    return line


def monitored(place):
    one_flaky(place)
    place.write(A, "x", "--wait")
    same(check(place, 0, "--max-lag", "60s"), "OK: 1 backup, 0 pending\n")
    for action in "pause", "resume":  # saves the cursor; else the first file may be pending again
        place.knarr("sync", action, "b1")
    place.in_sync()
    place.say("control", "change fail retry io")
    for i in range(5):
        place.write(A + str(i), "x")
    until(lambda: place.status()["state"] == "down", "down")
    has(check(place, 1), "NOT WELL: b1 is down, 5 pending", "was told to fail")
    place.say("control", "change slow 600000")
    until(lambda: place.status()["state"] != "down" or place.status()["lag_ms"] > 1000, "slow")
    has(check(place, 1, "--max-lag", "0.1"), "b1 is ")
    place.say("control", "")
    place.in_sync()
    check(place, 0)
    same(place.stop(), 0)
    has(check(place, 2), "NO ANSWER")


def not_complete_yet(place):
    """The first copy counts in every state, and also after a restart."""
    place.configure([])
    place.start()
    place.write(A, "x")
    place.configure([flaky("b1", place.path("b1"), place.say("control", "put slow 600000"))])
    place.knarr("reload")
    expect(place, "first_copy_pending", "b1")
    place.knarr("sync", "pause", "b1")
    check(place, 1, "--max-lag", "1h")
    place.stop(signal.SIGKILL)
    place.say("control", "")
    place.start()
    check(place, 1)
    place.knarr("sync", "resume", "b1")
    place.in_sync()
    check(place, 0)
    place.knarr("sync", "pause", "b1")
    place.write(A, "y")
    expect(place, "pause_unsafe", "b1")
    check(place, 0, "--max-lag", "1h")


def restart_at_the_last_file(place):
    """The comparison has ended, but the copy has not."""
    place.configure([])
    place.start()
    place.write(A + "last", "x")
    place.configure([flaky("b1", place.path("b1"), place.say("control", "put fail refused invalid_path path=last"))])
    place.knarr("reload")
    until(lambda: place.status()["pending"] == 1 and place.status()["oldest_uri"] == A + "last", "only the file is left")
    same(place.stop(), 0)
    place.start()
    same(place.status()["pending"], 1)
    check(place, 1)
    place.say("control", "")
    place.knarr("sync", "retry")
    until(lambda: place.status()["state"] == "idle", "the file arrives")
    check(place, 0)


stories = [
    ("a restart does not end the first copy", restart_at_the_last_file),
    ("a check is not OK before the only backup is complete", not_complete_yet),
    ("a monitor hears by the exit status and one line", monitored),
    ("an outage has two lines in the log", in_the_log),
    ("who waits for a backup that is down hears why", waiting_for_a_dead_backup),
    ("who waits for a refused file hears why, and has it when the rights are mended",
     waiting_for_rights),
    ("a wait that cannot end does", waiting_for_nothing),
]

if __name__ == "__main__":
    main(stories)

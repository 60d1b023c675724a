"""Jumps of the wall clock do not disturb the server. libfaketime reads the server's wall clock from the file "clock".
The monotonic clock stays the kernel's."""

import json
import os
import time

import pytest

from support import LeftOut, content_of, flaky, has, seconds_of, tree, until
from support.clocks import LIBRARIES, JumpingClock, start

JUMPS_UNDER_LOAD = 200


@pytest.fixture(autouse=True)
def libfaketime():
    if not LIBRARIES and os.environ.get("KNARR_ALLOW_SKIP") == "1":
        raise LeftOut("needs libfaketime")
    assert LIBRARIES, "libfaketime is missing. Install it, or set KNARR_ALLOW_SKIP=1"


def one_flaky(site, line="", knarr=None, **backups):
    control = site.steer("control", line)
    site.configure([flaky("b1", site.path("b1"), control)], knarr=knarr, **backups)


def test_libfaketime_really_changes_the_servers_clock(site):
    """Otherwise the stories below would show nothing."""
    site.configure()
    start(site, "2001-01-01 00:00:00")
    site.write("viking://resources/a", "a", "--wait")
    has(site.logged(), "2001-01-01T00:00:00")
    assert "2001" in time.ctime(os.stat(site.path("data/viking/default/resources/a")).st_mtime)


def test_200_jumps_under_load_break_no_promise(site):
    site.configure(sync_type="sync", write_ack_count=1)
    start(site)
    with JumpingClock(site, JUMPS_UNDER_LOAD) as clock:
        clients = site.workload("--acks", "1")
        until(lambda: clock.left <= 0, "all jumps")
    site.check_history(clients)


def test_a_wait_ends_in_its_time_however_the_clock_jumps(site):
    """The timeout is never early, and is late only on a busy machine."""
    one_flaky(site, sync_type="sync", write_ack_timeout_ms=600)
    start(site)
    site.write("viking://resources/a", "a")
    site.steer("control", "change down")


    def write(i):
        done = site.run("write", "viking://resources/a", "--content", "a%d" % i, "--json")
        assert (done.returncode, json.loads(done.stdout)["acked"]) == (1, 0)

    def is_in_time(i):
        took = seconds_of(lambda: write(i))
        assert took > 0.55, took
        return took < 2

    with JumpingClock(site):
        for i in range(5):
            until(lambda: is_in_time(i), "a wait that ends in its time")
    site.steer("control", "")
    site.in_sync()
    assert tree(site.path("b1/default/resources")) == {b"a": b"a4"}


def failures_in(site, seconds):
    """Return the backup's failures during a sleep, and the seconds that really passed."""
    began = time.monotonic()
    before = site.status()["failures"]
    time.sleep(seconds)
    return site.status()["failures"] - before, time.monotonic() - began


def test_a_clock_that_jumps_makes_no_retry_storm(site):
    """Probes of a dead backup, and of a path in quarantine, keep their pace."""
    one_flaky(site, "", knarr={"breaker_max_ms": 400, "quarantine_ms": 600000},
              retry_quarantine_after_failures=1, retry_max_retries_per_round=1)
    start(site)
    site.write("viking://resources/a", "a", "--wait")
    site.steer("control", "change fail retry io path=bad")
    site.write("viking://resources/bad", "bad")
    until(lambda: site.status()["quarantined"] == 1, "one path in quarantine")
    has(site.knarr("status"), "LAG  QUARANTINED  RECOVERY POINT")
    time.sleep(1)  # until the waits have grown to 400 ms
    with JumpingClock(site):
        failures, seconds = failures_in(site, 2)
    assert 1 <= failures <= seconds / 0.4 + 1, (failures, seconds)
    site.steer("control", "change down")
    for i in range(5):
        site.write("viking://resources/f%d" % i, "b")
    until(lambda: site.status()["state"] == "down", "down")
    time.sleep(1)  # until the waits have grown to 400 ms
    with JumpingClock(site):
        failures, seconds = failures_in(site, 3)
    assert 2 <= failures <= seconds / 0.4 * 2 + 1, (failures, seconds)


def test_a_clock_that_is_set_back_during_a_restart_prolongs_no_quarantine(site):
    """A backoff does not get longer, and the lag counts from the start."""
    one_flaky(site, knarr={"quarantine_ms": 1500, "checkpoint_interval_ms": 50},
              retry_quarantine_after_failures=1, retry_max_retries_per_round=1)
    start(site, "+10y")
    site.write("viking://resources/good", "good", "--wait")
    site.steer("control", "change fail retry io path=bad")
    site.write("viking://resources/bad", "bad")
    until(lambda: site.status()["quarantined"] == 1, "one path in quarantine")
    until(lambda: b"was told to fail" in content_of(site.path("data/.knarr/catalog.db-wal")),
          "a checkpoint has the failure")
    assert site.stop() == 0
    start(site, "-10y")
    until(lambda: site.status()["lag_ms"] > 300, "the lag grows")
    until(lambda: site.status()["quarantined"] == 1, "still in quarantine, or again")
    site.steer("control", "")
    until(lambda: site.status()["state"] == "idle", "the probe comes in its time")
    assert tree(site.path("b1/default/resources"))[b"bad"] == b"bad"


def test_the_order_of_changes_does_not_depend_on_the_clock(site):
    """The last write wins, whether its clock was behind, equal or ahead."""
    site.configure()
    for i, at in enumerate(("+0", "-10y", "2001-01-01 00:00:00", "2001-01-01 00:00:00", "+10y",
                            "-1h", "+1h")):
        start(site, at)
        site.write("viking://resources/a", "version %d" % i)
        site.knarr("put", "-", "viking://resources/big", stdin=b"%d" % i * (300 << 10))
        site.stop(9)
    start(site)
    site.in_sync()
    assert site.knarr("read", "viking://resources/a") == "version 6"
    assert tree(site.path("b1/default/resources")) == {b"a": b"version 6", b"big": b"6" * (300 << 10)}
    assert tree(site.path("b1")) == tree(site.path("data/viking"))

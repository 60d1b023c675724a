"""Reads from backups: the order of the copies, freshness, and the fallback after a failure."""

import json
import os
import random
import signal
import time

import pytest

from support import AT_WORKERS, MIB, ROOT, TIMEOUT_SECONDS, backup, content_of, flaky, has, tree, until, without_checksums
from support.reads import reading


def memory(name, **more):
    return {"name": name, "backend": "memory", **more}


def reads(site, name="b1"):
    return site.status(name)["reads"]


def hits(site, name="b1"):
    return reads(site, name)["hits"]


def read(site, uri, *more):
    return site.knarr("read", ROOT + uri, *more)


def mark(site, name, uri, text):
    """Overwrite the start of a backup's copy, so that a read shows its source. The server cannot notice the change."""
    path = without_checksums(site.path(name, "default/resources", uri))
    times = os.stat(path)
    with open(path, "r+") as file:
        file.write(text)
    os.utime(path, ns=(times.st_atime_ns, times.st_mtime_ns))


def test_the_primary_answers_if_no_backup_serves_reads(site):
    site.configure([memory("b1"), backup("b2", site.path("b2"))])
    site.start()
    site.write(ROOT + "a", "x", "--wait")
    assert read(site, "a") == "x"
    assert [reads(site, name) for name in ("b1", "b2")] == [{"hits": 0, "misses": 0, "failures": 0, "stale": 0, "rested": 0}] * 2


def test_the_lowest_priority_is_asked_first_and_the_primary_last(site):
    site.configure([reading(backup("b1", site.path("b1")), 20),
                    reading(backup("b2", site.path("b2")), 10),
                    backup("b3", site.path("b3"))])
    site.start()
    site.in_sync()
    site.write(ROOT + "a", "first", "--wait")
    assert read(site, "a") == "first"
    assert (hits(site, "b2"), hits(site, "b1")) == (1, 0)
    assert json.loads(site.knarr("config", "explain", ROOT + "a", "--json"))["read"] == "b2, b1, primary"
    os.unlink(site.path("b2/default/resources/a"))
    assert read(site, "a") == "first"
    assert (hits(site, "b2"), reads(site, "b2")["misses"], hits(site, "b1")) == (1, 1, 1)
    os.unlink(site.path("b1/default/resources/a"))
    assert read(site, "a") == "first"
    assert [hits(site, name) for name in ("b1", "b2", "b3")] == [1, 1, 0]


def test_a_memory_backup_answers_also_large_files_and_again_after_a_restart(site):
    site.configure([reading(memory("b1"))])
    site.start()
    site.in_sync()
    site.write(ROOT + "a", "x" * 100, "--wait")
    site.knarr("write", ROOT + "large", "-", "--wait", stdin=b"y" * 5 * MIB)
    assert read(site, "a") == "x" * 100
    assert read(site, "large") == "y" * 5 * MIB
    assert hits(site) > 5
    assert read(site, "a", "--offset", "98") == "xx"
    site.stop(signal.SIGKILL)
    site.start()
    assert read(site, "a") == "x" * 100
    site.in_sync()
    before = hits(site)
    assert read(site, "a") == "x" * 100
    assert hits(site) == before + 1


def test_a_read_never_returns_a_deleted_replaced_or_renamed_file(site):
    """The backup applies no changes, but every read shows the acknowledged state."""
    control = site.steer("control", "")
    site.configure([reading(flaky("b1", site.path("b1"), control))])
    site.start()
    site.knarr("mkdir", ROOT + "d")
    site.write(ROOT + "d/a", "one", "--wait")
    site.write(ROOT + "d/b", "bee", "--wait")
    site.write(ROOT + "c", "sea", "--wait")
    assert (read(site, "d/a"), hits(site)) == ("one", 1)
    site.steer("control", "change fail retry io")
    site.write(ROOT + "d/a", "two")
    assert read(site, "d/a") == "two"
    site.knarr("rm", ROOT + "d/b")
    has(site.refused("read", ROOT + "d/b"), "NOT_FOUND")
    site.knarr("mv", ROOT + "d", ROOT + "e")
    has(site.refused("read", ROOT + "d/a"), "NOT_FOUND")
    assert read(site, "e/a") == "two"
    site.knarr("mkdir", ROOT + "d")
    site.write(ROOT + "d/a", "six")
    assert read(site, "d/a") == "six"
    site.knarr("rm", "-r", ROOT + "e")
    has(site.refused("read", ROOT + "e/a"), "NOT_FOUND")
    assert hits(site) == 1
    assert reads(site)["stale"] > 4
    site.stop(signal.SIGKILL)
    site.start()
    has(site.refused("read", ROOT + "d/b"), "NOT_FOUND")
    assert read(site, "d/a") == "six"
    assert (hits(site), content_of(site.path("b1/default/resources/d/a"))) == (0, b"one")
    site.steer("control", "")
    site.in_sync()
    assert (read(site, "d/a"), read(site, "c"), hits(site)) == ("six", "sea", 2)


def test_a_quarantined_path_is_read_from_another_copy(site):
    control = site.steer("control", "")
    site.configure([reading(flaky("b1", site.path("b1"), control))],
                   retry_quarantine_after_failures=1, retry_max_retries_per_round=1)
    site.start()
    site.write(ROOT + "bad", "one", "--wait")
    site.steer("control", "put fail refused permission_denied path=bad")
    site.write(ROOT + "bad", "two")
    until(lambda: site.status()["refused"] == 1, "the path is refused")
    site.write(ROOT + "good", "x", "--wait")
    assert (read(site, "bad"), read(site, "good"), hits(site)) == ("two", "x", 1)


def test_a_copy_that_fails_is_skipped_for_a_while(site):
    control = site.steer("control", "")
    site.configure([reading(flaky("b1", site.path("b1"), control), 1),
                    reading(backup("b2", site.path("b2")), 2)])
    site.start()
    site.in_sync()
    site.write(ROOT + "a", "x", "--wait")
    site.steer("control", "read fail retry network")
    for _ in range(20):
        assert read(site, "a") == "x"
    assert (hits(site, "b1"), hits(site, "b2")) == (0, 20)
    assert 1 <= reads(site)["failures"] < 10
    site.steer("control", "")
    until(lambda: read(site, "a") and hits(site, "b1") > 0, "the backup serves reads again")


def test_a_copy_that_hangs_delays_only_one_read(site):
    """The first read waits for the timeout. Later reads skip the copy."""
    control = site.steer("control", "")
    site.configure([reading(flaky("b1", site.path("b1"), control), 1)],
                   knarr={"read_patience_ms": 500})
    site.start()
    site.in_sync()
    site.write(ROOT + "a", "x", "--wait")
    site.steer("control", "read slow 3600000")
    assert read(site, "a") == "x"
    for _ in range(10):
        assert read(site, "a") == "x"
    assert (hits(site), reads(site)["failures"]) == (0, 1)
    site.steer("control", "")
    until(lambda: read(site, "a") and hits(site) > 0, "the backup serves reads again")


def test_a_read_only_backup_serves_its_operators_files(site):
    """Without the operation "write", the backup gets no changes and serves its own files, as the guide says."""
    control = site.steer("control", "")
    site.configure([reading(flaky("own", site.path("own"), control), write=False),
                    backup("b1", site.path("b1"))])
    os.makedirs(site.path("own/default/resources"))
    for name in ("both", "only"):
        with open(site.path("own/default/resources", name), "w") as file:
            file.write("the operator's")
    site.start()
    site.write(ROOT + "both", "ours", "--wait")
    site.write(ROOT + "new", "ours", "--wait")
    assert not os.path.exists(site.path("own/default/resources/new"))
    assert [read(site, name) for name in ("both", "only", "new")] == ["the operator's", "the operator's", "ours"]
    has(site.refused("read", ROOT + "none"), "NOT_FOUND")
    site.steer("control", "read fail retry network")
    has(site.refused("read", ROOT + "only"), "UNAVAILABLE", "'own'")
    assert read(site, "new") == "ours"


@pytest.mark.slow
def test_a_large_read_goes_on_with_the_next_copy(site):
    """The copy breaks in the middle of a large file: the next one goes on."""
    control = site.steer("control", "")
    site.configure([reading(flaky("b1", site.path("b1"), control))])
    site.start()
    site.in_sync()
    bytes = random.Random(1).randbytes(64 * MIB)
    site.knarr("write", ROOT + "large", "-", "--wait", stdin=bytes)
    site.steer("control", "read slow 200")  # the rest of the download must outlast a status
    client = site.start_client("get", ROOT + "large", site.path("got"))
    until(lambda: hits(site) > 8, "the download has begun")
    site.steer("control", "read fail retry io")
    assert client.wait(TIMEOUT_SECONDS) == 0, client.stderr.read()
    assert content_of(site.path("got")) == bytes
    # A worker's copy was downloaded once, before the first byte, so the rest does not need the worker.
    assert (reads(site)["failures"] > 0, hits(site) < 60) == (not AT_WORKERS, not AT_WORKERS)


def not_served(site, name):
    assert site.status("b1")["unknown"] == 1
    for consistency in ("fresh", "any", "600000"):
        has(site.refused("read", ROOT + name, "--consistency", consistency), "NOT_FOUND")


def test_a_new_backup_serves_none_of_its_old_files(site):
    """The place has old files. A file that the primary lacks is held: no read returns that file, at any consistency."""
    site.configure([])
    site.start()
    site.write(ROOT + "a", "ours")
    site.stop()
    os.makedirs(site.path("b1/default/resources"))
    for name in ("a", "gone"):
        with open(site.path("b1/default/resources", name), "w") as file:
            file.write("old")
    os.utime(site.path("b1/default/resources/a"), (1, 1))  # a newer version would be set aside
    for serves in (backup("b1", site.path("b1")), reading(backup("b1", site.path("b1"))),
                   reading(backup("b1", site.path("b1")), write=False),
                   reading(backup("b1", site.path("b1")))):
        site.configure([serves])
        site.start()
        if len(serves.get("operations", [1, 2])) == 2:
            assert read(site, "a") == "ours"
            has(site.refused("read", ROOT + "gone"), "NOT_FOUND")
            site.in_sync()
            not_served(site, "gone")
        else:
            site.write(ROOT + "a", "more")
            site.write(ROOT + "a", "ours")
            mark(site, "b1", "a", "mine")
            assert read(site, "a") == "ours"
            has(site.refused("read", ROOT + "gone"), "NOT_FOUND")
        assert site.stop() == 0
    site.start()
    site.in_sync()
    assert (read(site, "a"), hits(site)) == ("ours", 1)
    not_served(site, "gone")
    assert tree(site.path("b1/default/resources")) == {b"a": b"ours", b"gone": b"old"}


def save_cursor(site):
    """Restart with a complete backup. If a fault came before the manifest had the cursor, no copy would have a known age."""
    site.in_sync()
    assert site.stop() == 0
    site.start()
    site.in_sync()


def test_older_versions_are_read_if_the_configuration_asks_for_it(site):
    """"any" is OpenViking's behaviour. "max_staleness_ms" limits the age."""
    control = site.steer("control", "")
    items = [reading(flaky("b1", site.path("b1"), control))]
    # Allow only one failure before `backup retry`, because reads skip a backup that is down.
    once = {"retry_backoff_base_ms": 600000, "retry_interval_ms": 600000}
    site.configure(items, knarr={"read_consistency": "any"}, **once)
    site.start()
    site.write(ROOT + "a", "one", "--wait")
    site.steer("control", "change fail retry io")
    site.write(ROOT + "a", "two")
    assert read(site, "a") == "one"
    site.stop()
    site.configure(items, knarr={"read_consistency": {"max_staleness_ms": 600000}}, **once)
    site.steer("control", "")
    site.start()
    site.knarr("backup", "retry")
    save_cursor(site)
    site.steer("control", "change fail retry io")
    site.write(ROOT + "a", "six")
    assert read(site, "a") == "two"
    site.stop()
    site.configure(items, knarr={"read_consistency": {"max_staleness_ms": 1}})
    site.start()
    assert read(site, "a") == "six"


def receipt(site, *words):
    """Return the receipt that `knarr read --json` prints."""
    done = site.run("read", *words, "--json")
    return json.loads(done.stderr.decode().splitlines()[0])


def test_a_read_may_choose_its_consistency_and_the_receipt_names_the_source(site):
    control = site.steer("control", "")
    site.configure([reading(flaky("b1", site.path("b1"), control))])
    site.start()
    site.in_sync()
    first = json.loads(site.write(ROOT + "a", "old", "--wait", "--json"))["seq"]
    save_cursor(site)
    site.steer("control", "change fail retry io")
    second = json.loads(site.write(ROOT + "a", "new", "--json"))["seq"]
    for asked, text, source, seq in (
            ((), "new", "primary", second), (("--consistency", "fresh"), "new", "primary", second),
            (("--consistency", "any"), "old", "b1", first),
            (("--consistency", "600000"), "old", "b1", first),
            (("--consistency", "0"), "new", "primary", second),
            (("--consistency", "any", "--min-seq", str(first)), "old", "b1", first),
            (("--consistency", "any", "--min-seq", str(second)), "new", "primary", second),
            (("--consistency", "primary"), "new", "primary", 0)):
        assert read(site, "a", *asked) == text, asked
        answer = receipt(site, ROOT + "a", *asked)
        assert (answer["source"], answer["seq"], answer["size"]) == (source, seq, 3), asked
        assert (answer["stale_ms"] > 0, answer["stale_ms"] < 600000) == (source == "b1", True), asked
    for asked in ((), ("--consistency", "primary"), ("--consistency", "any")):
        has(site.refused("read", ROOT + "a", "--min-seq", str(second + 1), *asked),
            "no change %d yet" % (second + 1), "INVALID_ARGUMENT")
    assert site.run("read", ROOT + "a", "--consistency", "newest").returncode == 2
    site.knarr("get", ROOT + "a", site.path("got"), "--consistency", "any")
    assert content_of(site.path("got")) == b"old"
    has(site.knarr("get", ROOT + "a", site.path("got"), "--min-seq", str(second), "--receipt"),
        "source    primary", "seq       %d" % second)
    assert content_of(site.path("got")) == b"new"


def test_a_read_only_backups_copy_has_no_known_age(site):
    """So such a copy cannot serve a read with --min-seq."""
    site.configure([reading(backup("own", site.path("own")), write=False)])
    os.makedirs(site.path("own/default/resources"))
    with open(site.path("own/default/resources/a"), "w") as file:
        file.write("the operator's")
    site.start()
    seq = json.loads(site.write(ROOT + "a", "ours", "--json"))["seq"]
    answer = receipt(site, ROOT + "a")
    assert (answer["source"], answer["stale_ms"], answer["seq"]) == ("own", None, 0)
    assert read(site, "a", "--min-seq", str(seq)) == "ours"
    assert read(site, "a", "--consistency", "primary") == "ours"


@pytest.mark.slow
def test_the_counts_of_reads_add_up(site):
    """Each read is counted once, and each backup whose turn came."""
    control = site.steer("control", "")
    rules = {"excludes": [{"type": "FileExtensionPolicy", "extensions": ["zip"]}]}
    site.configure([dict(reading(memory("b1"), 1), **rules),
                    dict(reading(flaky("b2", site.path("b2"), control), 2), **rules),
                    dict(reading(backup("b3", site.path("b3")), 3), **rules)])
    site.start()
    site.in_sync()
    site.write(ROOT + "a", "x", "--wait")
    site.write(ROOT + "b.zip", "x", "--wait")
    site.knarr("mkdir", ROOT + "d")
    count = 0
    draw = random.Random(3)
    for step in range(150):
        if step % 10 == 0:
            site.steer("control", draw.choice(["", "read fail retry network", "change fail retry io"]))
            site.write(ROOT + "a", str(step))
        site.run("read", ROOT + draw.choice(["a", "b.zip", "b.zip", "none", "d"]))
        count += 1
    status = json.loads(site.knarr("status", "--json"))
    totals = status["read_route_metrics"]
    assert sum(totals.values()) == count
    turns = count
    for one in status["backups"]:
        assert sum(one["reads"].values()) == turns, one["reads"]
        turns -= one["reads"]["hits"]
    assert turns == totals["primary_hits"] + totals["redirect_hits"] + totals["misses"]
    assert status["backups"][0]["reads"]["hits"] == totals["cache_hits"]
    assert all(totals[name] for name in ("cache_hits", "primary_hits", "misses")), totals


def test_a_consistency_that_does_not_exist_is_refused(site):
    for given, message in (("newest", "'newest' is none of"), (1, "is none of"),
                           ({}, "max_staleness_ms: missing"),
                           ({"max_staleness_ms": -1}, "max_staleness_ms"),
                           ({"staleness": 1}, "staleness")):
        site.configure(knarr={"read_consistency": given})
        has(site.run(name="knarrd").stderr.decode(), "read_consistency", message)


FAULTS = ("", "change fail retry io", "change slow 5", "read fail retry io", "all down", "remove fail retry io",
          "remove_tree fail retry io", "rename fail retry io", "change fail retry io path=f1",
          "change fail retry io path=t2", "put lose retry io", "flush fail retry io")


def test_under_random_faults_no_read_is_older_than_the_last_acknowledged_change(site):
    """Many clients write and read a few files while a backup fails in every way. history_check checks each read. The
    read-only backup gets no change."""
    control = site.steer("control", "")
    site.configure([reading(backup("own", site.path("own")), 1, write=False),
                    reading(flaky("b1", site.path("b1"), control), 2),
                    reading(memory("b2"), 3)], knarr={"backup_in_flight": 16})
    os.makedirs(site.path("own/default/resources"))
    with open(site.path("own/default/resources/only"), "w") as file:
        file.write("the operator's")
    own = tree(site.path("own"))
    site.start()
    clients = site.workload("--reads", "60", "--threads", "6")
    draw = random.Random(7)
    faults = [fault for _ in range(2) for fault in draw.sample(FAULTS, len(FAULTS))]
    for i, fault in enumerate(faults):
        site.steer("control", fault)
        if i == len(FAULTS):
            site.kill_and_restart()
        time.sleep(0.2)
    site.steer("control", "")
    before = hits(site)
    until(lambda: hits(site) > before, "b1 answers again")
    assert (hits(site, "b2") > 0, hits(site, "own")) == (True, 0)
    assert (read(site, "only"), hits(site, "own")) == ("the operator's", 1)
    has(site.check_history(clients), " reads ", " violations 0 ")
    assert tree(site.path("own")) == own

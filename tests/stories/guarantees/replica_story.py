"""Replication to backups: acknowledgements, failures, and the status."""

import json
import os
import signal
import time

import pytest

from support import TIMEOUT_SECONDS, backup, flaky, has, seconds_of, tree, until

FOR_EVER = 3600000  # ms, or until the control file changes


def one_flaky(site, line="", knarr=None, **backups):
    control = site.steer("control", line)
    site.configure([flaky("b1", site.path("b1"), control)], knarr=knarr, **backups)


def mixed(site, count, line="", **backups):
    """`count` backups, the last of them as the file "control" says."""
    control = site.steer("control", line)
    items = [backup("b%d" % i, site.path("b%d" % i)) for i in range(1, count)]
    items.append(flaky("slow", site.path("slow"), control))
    site.configure(items, **backups)


def write_many(site, count, directory="many"):
    os.makedirs(site.path("source"), exist_ok=True)
    for i in range(count):
        with open(site.path("source", "f%d" % i), "w") as file:
            file.write("content %d" % i)
    site.knarr("put", "-r", site.path("source"), "viking://resources/" + directory)


def replica(site, name="b1"):
    return tree(site.path(name, "default/resources"))


# ---- async and sync -------------------------------------------------------------------------------


def test_async_answers_without_the_backup(site):
    one_flaky(site, sync_type="async")
    site.start()
    site.steer("control", "change slow %d" % FOR_EVER)
    site.write("viking://resources/a", "a")
    assert b"a" not in replica(site)
    site.steer("control", "")
    site.in_sync()
    assert replica(site) == {b"a": b"a"}


def test_sync_answers_at_the_k_th_acknowledgement_and_the_rest_goes_on(site):
    mixed(site, 3, sync_type="sync", write_ack_count=2)
    site.start()
    site.steer("control", "change slow %d" % FOR_EVER)
    site.write("viking://resources/a", "a")
    assert (replica(site, "b1"), replica(site, "b2")) == ({b"a": b"a"}, {b"a": b"a"})
    assert replica(site, "slow") == {}
    site.steer("control", "")
    site.in_sync()
    assert replica(site, "slow") == {b"a": b"a"}


def test_sync_without_a_count_waits_for_all(site):
    mixed(site, 2, sync_type="sync")
    site.start()
    site.steer("control", "change slow 1000")
    assert seconds_of(lambda: site.write("viking://resources/a", "a")) >= 1
    assert (replica(site, "b1"), replica(site, "slow")) == ({b"a": b"a"}, {b"a": b"a"})


def test_a_missed_quorum_is_reported_in_time_with_the_state_of_each_backup(site):
    mixed(site, 3, sync_type="sync", write_ack_count=3, write_ack_timeout_ms=600)
    site.start()
    site.steer("control", "change fail retry io")

    def write():
        """The timeout is never early. Return the result if it came in time, and after all three backups had answered,
        which a busy machine may miss."""
        began = time.monotonic()
        done = site.run("write", "viking://resources/a", "--content", "a", "--json")
        took = time.monotonic() - began
        assert done.returncode == 1
        assert took > 0.55, took
        return took < 2 and json.loads(done.stdout)["acked"] == 2 and b"was told to fail" in done.stdout and done

    done = until(write, "an answer in time, with both acknowledgements and the error of the third backup")
    answer = json.loads(done.stdout)
    assert (answer["required"], answer["acked"]) == (3, 2)
    states = {copy["name"]: copy["state"] for copy in answer["backups"]}
    assert (states["b1"], states["b2"]) == ("acked", "acked")
    assert states["slow"] in ("pending", "failed"), states
    has(done.stderr.decode(), "primary", "2", "3", "slow")
    # The primary has the change.
    assert site.knarr("read", "viking://resources/a") == "a"
    site.steer("control", "")
    site.in_sync()
    assert replica(site, "slow") == {b"a": b"a"}


def test_wait_waits_and_timeout_ends_it(site):
    one_flaky(site, sync_type="async")
    site.start()
    site.steer("control", "change slow 1000")
    assert seconds_of(lambda: site.write("viking://resources/a", "a", "--wait")) >= 1
    site.steer("control", "change down")
    has(site.refused("write", "viking://resources/b", "--content", "b", "--wait",
                     "--timeout", "0.3"), "b1")
    assert site.knarr("read", "viking://resources/b") == "b"


def test_a_receipt_has_number_size_hash_and_backups(site):
    site.configure()
    site.start()
    first = json.loads(site.write("viking://resources/a", "abc", "--wait", "--json"))
    second = json.loads(site.write("viking://resources/a", "abcd", "--wait", "--json"))
    assert second["seq"] > first["seq"] > 0
    assert (first["size"], second["size"]) == (3, 4)
    assert first["hash"] and first["hash"] != second["hash"]
    assert [(c["name"], c["state"]) for c in second["backups"]] == [("b1", "acked")]
    has(site.write("viking://resources/a", "x", "--wait", "--receipt"),
        "seq ", "size      1", "hash ", "b1  acked")


def test_a_receipt_names_the_pending_backups(site):
    one_flaky(site, sync_type="async")
    site.start()
    site.steer("control", "change down")
    done = json.loads(site.write("viking://resources/a", "a", "--json"))
    assert [(c["name"], c["state"]) for c in done["backups"]] == [("b1", "pending")]


def test_wait_takes_a_number_a_uri_a_backup(site):
    mixed(site, 2)
    site.start()
    site.steer("control", "change down")
    seq = str(json.loads(site.write("viking://resources/a", "a", "--json"))["seq"])
    site.knarr("wait", seq, "--on", "b1")
    site.knarr("wait", "viking://resources/a", "--on", "b1")
    site.refused("wait", seq, "--timeout", "0.3")
    site.refused("wait", "viking://resources/a", "--on", "slow", "--timeout", "0.3")
    site.refused("wait", "--timeout", "0.3")
    has(site.refused("wait", "--on", "nobody", "--timeout", "5"), "nobody")
    # A wait for a URI ignores pending changes elsewhere.
    site.knarr("wait", "viking://resources/elsewhere")
    site.steer("control", "")
    site.knarr("wait", seq)
    site.knarr("wait", "viking://resources", "--on", "slow")


def memory_of(server):
    """Return the resident memory in KiB."""
    with open("/proc/%d/status" % server.pid) as file:
        return int(next(line for line in file if line.startswith("VmRSS")).split()[1])


def die_waiting(site, count):
    """Kill clients during `wait`. The stage of a killed upload vanishes when the server has noticed."""
    stage = site.path("data/viking/.knarr-stage")
    clients = [site.start_client("wait") for _ in range(count)]
    clients.append(site.start_client("put", "-", "viking://resources/large"))
    clients[-1].stdin.write(os.urandom(5 << 20))
    clients[-1].stdin.flush()
    until(lambda: os.path.isdir(stage) and os.listdir(stage), "the upload has begun")
    for client in clients:
        client.kill()
    until(lambda: not os.listdir(stage), "the server notices the dead clients")


@pytest.mark.slow
def test_abandoned_waits_leak_no_memory(site):
    """The clients wait for thousands of pending files, and then die or time out."""
    one_flaky(site, knarr={"breaker_max_ms": 30000}, retry_backoff_base_ms=2000)
    server = site.start()
    site.steer("control", "change down")
    write_many(site, 4000)
    for _ in range(2):
        before = memory_of(server)
        die_waiting(site, 40)
        for _ in range(40):
            site.refused("wait", "--timeout", "0.01")
    # The second round reuses the memory of the first round.
    assert memory_of(server) - before < 4 << 10, (before, memory_of(server))


# ---- failures ---------------------------------------------------------------------------------------


def test_a_dead_backup_costs_a_probe_not_a_failure_for_each_file(site):
    """Two hundred files for a backup that is down: a few probes, not two hundred failures."""
    one_flaky(site, knarr={"breaker_max_ms": 30000}, retry_backoff_base_ms=2000)
    site.start()
    site.steer("control", "change down")
    write_many(site, 200)
    status = until(lambda: site.status()["state"] == "down" and site.status(), "the backup is down")
    assert (status["quarantined"], status["refused"]) == (0, 0)
    assert status["pending"] >= 200, status
    has(status["reason"], "was told to fail")
    before = status["failures"]
    write_many(site, 200, "more")
    time.sleep(0.5)
    # Only changes in flight and probes fail. Files that were written since cause no attempt.
    assert site.status()["failures"] - before <= 10, (before, site.status())


def test_a_backlog_drains_when_the_backup_is_back_and_the_status_is_idle(site):
    one_flaky(site, "change down")
    site.steer("control", "")
    site.start()
    site.steer("control", "change down")
    write_many(site, 300)
    until(lambda: site.status()["pending"] >= 300, "a backlog")
    site.steer("control", "")
    until(lambda: site.status()["state"] == "idle", "idle again")
    status = site.status()
    assert (status["pending"], status["pending_bytes"], status["lag_ms"], status["reason"]) == (0, 0, 0, "")
    assert replica(site) == tree(site.path("data/viking/default/resources"))


def test_a_backup_that_is_down_never_stops_the_server_from_starting(site):
    one_flaky(site, "open fail retry io")
    site.start()
    site.write("viking://resources/a", "a")
    until(lambda: site.status()["state"] in ("down", "stalled", "behind"), "unhealthy")
    site.steer("control", "")
    until(lambda: site.status()["state"] == "idle", "idle")
    assert replica(site) == {b"a": b"a"}


def test_a_place_that_cannot_be_opened_is_reported_also_without_pending_changes(site):
    one_flaky(site, "open fail retry io")
    site.start()
    has(until(lambda: site.status()["state"] == "down" and site.status(), "down")["reason"], "was told to fail")
    site.steer("control", "")
    until(lambda: site.status()["state"] == "idle", "idle, without any write")


def test_the_lag_grows_while_a_backup_is_down_and_returns_to_zero(site):
    one_flaky(site)
    site.start()
    until(lambda: site.status()["state"] == "idle", "idle")
    site.steer("control", "change down")
    site.write("viking://resources/a", "abc")
    first = until(lambda: site.status()["pending"] == 1 and site.status(), "one is pending")
    time.sleep(0.5)
    second = site.status()
    assert second["lag_ms"] >= first["lag_ms"] + 300, (first, second)
    assert (second["pending_bytes"], second["oldest_uri"]) == (3, "viking://resources/a")
    until(lambda: site.status()["state"] == "down", "down")
    assert site.entries("viking://resources/a")[0]["targets"][0]["in_sync"] is False
    site.steer("control", "")
    until(lambda: site.status()["state"] == "idle", "idle")
    assert site.status()["lag_ms"] == 0
    assert site.entries("viking://resources/a")[0]["all_synced"] is True


def test_an_old_file_is_not_in_sync_on_a_new_backup_that_is_down(site):
    """The backup is down, so no single file has been offered yet."""
    site.configure()
    site.start()
    site.write("viking://resources/d/a", "abc", "--wait")
    new = flaky("new", site.path("new"), site.steer("control", "all down"))
    new["operations"] = [{"operation": "read", "priority": 1}, {"operation": "write", "priority": 1}]
    site.configure([backup("b1", site.path("b1")), new])
    site.knarr("config", "reload")
    entry = site.entries("viking://resources/d/a")[0]
    assert (entry["all_synced"], [target["in_sync"] for target in entry["targets"]]) == (False, [True, False])
    site.steer("control", "")
    site.in_sync()
    assert site.entries("viking://resources/d/a")[0]["all_synced"] is True


def test_the_status_of_a_path_lists_all_its_pending_removals(site):
    """They fill more than one page, and each appears once, with the backups that lack it."""
    names = ["default/resources/d/%04d" % number for number in range(1100)]
    os.makedirs(site.path("data/viking/default/resources/d"))
    for name in names:
        os.mknod(site.path("data/viking", name))
    site.configure([backup(name, site.path(name)) for name in ("b1", "b2")])
    site.start()
    site.knarr("backup", "pause", "b2")
    site.knarr("rm", "-r", "d")
    site.knarr("wait", "--on", "b1")
    found = [(entry["path"], [target["name"] for target in entry["targets"]]) for entry in site.entries("d")]
    assert found == [("/" + name, ["b2"]) for name in ["default/resources/d", *names]]


def test_many_writes_to_one_path_are_one_pending_change(site):
    one_flaky(site)
    site.start()
    site.steer("control", "change down")
    for i in range(50):
        site.write("viking://resources/a", "version %d" % i)
    assert site.status()["pending"] == 1
    site.steer("control", "")
    site.in_sync()
    assert replica(site) == {b"a": b"version 49"}


def test_one_bad_path_is_quarantined_alone_until_an_operator_says_retry(site):
    """One path fails for ever: it is quarantined, with its reason, and costs the others nothing."""
    one_flaky(site, retry_quarantine_after_failures=2, retry_max_retries_per_round=1,
              knarr={"quarantine_ms": 600000, "breaker_max_ms": 600000},
              retry_backoff_base_ms=60000)
    site.start()
    site.steer("control", "change fail retry io path=bad")
    site.write("viking://resources/bad", "bad")
    for i in range(20):
        site.write("viking://resources/good%d" % i, "good")
    until(lambda: site.status()["quarantined"] == 1, "one path in quarantine")
    until(lambda: len(replica(site)) == 20, "the others are there")
    target = site.entries("viking://resources/bad")[0]["targets"][0]
    assert (target["quarantined"], target["in_sync"]) == (True, False)
    has(target["reason"], "was told to fail")
    has(site.knarr("status", "viking://resources/bad"), "b1: quarantined")
    site.steer("control", "")
    time.sleep(0.5)
    assert b"bad" not in replica(site)  # no retry comes before the quarantine ends
    has(site.knarr("backup", "retry", "viking://resources/bad"), "1 path will be tried again")
    site.in_sync()
    assert replica(site)[b"bad"] == b"bad"
    assert site.status()["quarantined"] == 0


def test_backup_retry_wait_waits_for_a_slow_backup(site):
    one_flaky(site)
    site.start()
    site.steer("control", "change slow 3600000")
    site.write("viking://resources/a", "1")
    retrying = site.start_client("backup", "retry", "--wait")
    time.sleep(1.5)  # the command polls twice a second
    assert retrying.poll() is None
    site.steer("control", "")
    assert retrying.wait(TIMEOUT_SECONDS) == 0
    assert replica(site) == {b"a": b"1"}


def test_a_quarantine_expires_into_a_probe(site):
    one_flaky(site, retry_quarantine_after_failures=1, retry_max_retries_per_round=1,
              knarr={"quarantine_ms": 700})
    site.start()
    site.steer("control", "change fail retry io path=bad")
    site.write("viking://resources/good", "good", "--wait")
    site.write("viking://resources/bad", "bad")
    until(lambda: site.status()["quarantined"] == 1, "one path in quarantine")
    site.steer("control", "")
    until(lambda: replica(site).get(b"bad") == b"bad", "the probe succeeds")
    until(lambda: site.status()["state"] == "idle", "idle")


def test_a_quarantine_survives_a_restart(site):
    one_flaky(site, retry_quarantine_after_failures=1, retry_max_retries_per_round=1,
              knarr={"quarantine_ms": 600000})
    site.start()
    site.steer("control", "change fail retry io path=bad")
    site.write("viking://resources/good", "good", "--wait")
    site.write("viking://resources/bad", "bad")
    until(lambda: site.status()["quarantined"] == 1, "one path in quarantine")
    assert site.stop() == 0
    site.start()
    status = site.status()
    assert (status["quarantined"], status["pending"]) == (1, 1)
    site.steer("control", "")
    site.knarr("backup", "retry", "--wait")
    assert replica(site)[b"bad"] == b"bad"


def test_a_backup_that_hangs_costs_the_others_nothing(site):
    """A backup that hangs costs neither the primary nor the other backup anything."""
    mixed(site, 2)
    site.start()
    site.steer("control", "all slow %d" % FOR_EVER)
    write_many(site, 100)
    until(lambda: len(replica(site, "b1")) > 100, "the other has all")
    assert replica(site, "slow") == {}
    site.stop(signal.SIGKILL)


# ---- memory ----------------------------------------------------------------------------------------


def test_a_memory_backup_is_filled_again_after_a_restart(site):
    site.configure([{"name": "cache", "backend": "memory", "memory": {"max_bytes": 1 << 20}}])
    site.start()
    for i in range(30):
        site.write("viking://resources/f%d" % i, "content")
    site.in_sync()
    assert site.stop() == 0
    site.start()
    until(lambda: site.status("cache")["applied"] >= 30, "the cache is filled again")
    until(lambda: site.status("cache")["state"] == "idle", "idle")


def counts_of(site, *more):
    """Writes a file, and returns the receipt's required and actual acknowledgements."""
    answer = json.loads(site.knarr("write", "counted", "--content", "x", "--json", *more))
    return answer["required"], answer["acked"]


def test_a_copy_in_memory_is_no_acknowledgement(site):
    site.configure([backup("b1", site.path("b1")), {"name": "cache", "backend": "memory"}],
                   sync_type="sync", write_ack_count=1)
    site.start()
    assert counts_of(site, "--wait") == (1, 1)
    has(site.knarr("write", "a", "--content", "x", "--wait", "--receipt"), "cached")
    has(site.refused("write", "a", "--content", "x", "--acks", "2"), "memory does not count")
    site.knarr("backup", "pause", "b1")
    for more in ((), ("--acks", "1")):
        has(site.refused("write", "a", "--content", "y", *more), "0 of 1 required")
    os.mkdir(site.path("source"))
    site.steer("source/file", "x")
    site.knarr("put", "-r", "source", "copy", "--acks", "0")
    until(lambda: site.status("cache")["pending"] == 0, "the cache has the file")
    has(site.refused("put", "-r", "source", "copy"), "0 of 1 required")  # for the file that was there


def test_a_count_that_needs_memory_waits_for_the_other_backups(site):
    cache = {"name": "cache", "backend": "memory"}
    for disks in ([], [backup("b1", site.path("b1"))]):
        site.configure([cache, *disks], sync_type="sync", write_ack_count=1 + len(disks))
        site.start()
        assert counts_of(site) == (len(disks), len(disks))
        assert site.stop() == 0


def test_a_lazy_memory_backup_stays_empty_after_a_restart(site):
    site.configure([{"name": "cache", "backend": "memory", "memory": {"refill": "lazy"}}])
    site.start()
    for i in range(10):
        site.write("viking://resources/f%d" % i, "content")
    site.in_sync()
    assert site.stop() == 0
    site.start()
    status = site.status("cache")
    assert (status["state"], status["pending"], status["applied"]) == ("idle", 0, 0)
    site.write("viking://resources/new", "content", "--wait")
    assert site.status("cache")["applied"] == 1


def test_a_full_memory_backup_fails_nothing(site):
    """Least recently used files leave; no write fails and nothing is quarantined for it."""
    site.configure([{"name": "cache", "backend": "memory", "memory": {"max_bytes": 65536}}])
    site.start()
    for i in range(40):
        site.write("viking://resources/f%d" % i, "x" * 5000, "--wait")
    status = site.status("cache")
    assert (status["state"], status["quarantined"], status["refused"]) == ("idle", 0, 0)


# ---- operations ------------------------------------------------------------------------------------


def test_the_files_in_a_renamed_directory_get_the_seq_of_the_rename(site):
    """The rename is the newest change of all that it moved."""
    site.configure()
    site.start()
    site.write("viking://resources/d/sub/a", "a")
    site.write("viking://resources/d/b", "b")
    seq = json.loads(site.knarr("mv", "viking://resources/d", "viking://resources/e", "--json"))["seq"]
    site.in_sync()
    found = {entry["path"]: entry["latest_seq"] for entry in site.entries("viking://resources/e")}
    assert found == {"/default/resources/" + path: seq for path in ("e", "e/sub/a", "e/b")}
    assert site.entries("viking://resources/d") == []


def test_every_operation_arrives(site):
    """The backup is down during the second half."""
    one_flaky(site)
    site.start()
    for half in ("", "change down"):
        site.steer("control", half)
        root = "viking://resources/" + (half or "up").replace(" ", "-")
        site.knarr("mkdir", root + "/d/e")
        site.write(root + "/d/a", "one")
        site.write(root + "/d/a", " two", "--mode", "append")
        site.write(root + "/d/a", "O", "--offset", "0")
        site.write(root + "/d/b", "gone soon")
        site.knarr("truncate", root + "/d/a", "5")
        site.knarr("rm", root + "/d/b")
        site.knarr("mv", root + "/d/a", root + "/d/e/c")
        site.knarr("mv", root + "/d", root + "/f")
        site.write(root + "/d/new", "after the move")
        site.knarr("chmod", "600", root + "/f/e/c")
        site.knarr("mkdir", root + "/x/y")
        site.knarr("rm", "-r", root + "/x")
        assert site.knarr("read", root + "/f/e/c") == "One t"
    has(site.refused("write", root + "/f/e/c", "--content", "x", "--mode", "create"), "exist")
    site.steer("control", "")
    site.in_sync()
    assert replica(site) == tree(site.path("data/viking/default/resources"))
    mode = os.stat(site.path("b1/default/resources/up/f/e/c")).st_mode
    assert mode & 0o777 == 0o600


def test_pending_changes_survive_kill_9(site):
    one_flaky(site)
    site.start()
    site.steer("control", "change down")
    write_many(site, 50)
    site.knarr("rm", "viking://resources/many/f0")
    pending = site.status()["pending"]
    site.stop(signal.SIGKILL)
    site.start()
    assert site.status()["pending"] >= pending
    site.steer("control", "")
    site.in_sync()
    assert replica(site) == tree(site.path("data/viking/default/resources"))

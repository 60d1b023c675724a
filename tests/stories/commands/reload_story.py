"""The server follows a changed configuration, and its clients do not notice."""

import json
import os
import random
import signal
import tempfile
import time

import pytest

from support import ROOT, SAMPLE_STEP, TIMEOUT_SECONDS, backup, content_of, flaky, has, needs_no_worker, tree, until
from support.crash import Lane

RELOADS = 20
KILLS = 40
HANG_SECONDS = 10  # for a reload beside a backup that hangs; it takes less than 2

SMALL_ONLY = {"excludes": [{"type": "FileOverSizePolicy", "max_size_mb": 1}]}
WITH_READS = {"operations": [{"operation": "read", "priority": 1}, {"operation": "write", "priority": 1}]}


def local(site, name, **more):
    return backup(name, site.path(name), **more)


def reload(site, *items, code=0, **more):
    """Write a configuration, reload, and return the command's result."""
    site.configure(list(items), **more)
    return json.loads(site.knarr("config", "reload", "--json", code=code))


def names(site, name):
    return sorted(path.decode() for path in tree(site.path(name, "default/resources")))


# ---- under load -----------------------------------------------------------------------------------


@pytest.mark.slow
def test_clients_notice_nothing_of_many_reloads(site):
    """Backups come and go, serve reads or not, and get large files or not. The journal's segments change their size."""
    sync = {"sync_type": "sync", "write_ack_count": 1}
    choices = [[local(site, "b1")],
               [local(site, "b2", **SMALL_ONLY), local(site, "b1", keep_days=1)],
               [local(site, "b1", **WITH_READS), local(site, "b2")]]
    site.configure(choices[0], **sync)
    site.start()
    clients = site.workload("--acks", "1", "--threads", "8")
    for number in range(RELOADS):
        time.sleep(0.1)
        settings = {"journal_segment_bytes": (1 + number % 2) << 20}
        assert reload(site, *choices[(number + 1) % 3], knarr=settings, **sync)["status"] == "done"
    site.check_history(clients)


@pytest.mark.slow
def test_uploads_and_downloads_continue_across_a_reload(site):
    """Each reload switches reads from the backup on or off. Both transfers are in progress: the clients wait for their
    pipes."""
    site.configure([local(site, "b1")])
    site.start()
    pieces = [os.urandom(12 << 20) for _ in range(8)]
    site.knarr("put", "-", ROOT + "there", "--wait", stdin=b"".join(pieces))
    upload = site.start_client("put", "-", ROOT + "new")
    download = site.start_client("get", ROOT + "there", "-")
    for number, piece in enumerate(pieces):
        upload.stdin.write(piece)
        upload.stdin.flush()
        assert download.stdout.read(len(piece)) == piece, "piece %d" % number
        if piece is not pieces[-1]:
            assert [client.poll() for client in (upload, download)] == [None, None]
            reload(site, local(site, "b1", **({} if number % 2 else WITH_READS)))
    for client in (upload, download):
        assert (client.communicate(timeout=TIMEOUT_SECONDS), client.returncode) == ((b"", b""), 0)
    assert content_of(site.path("data/viking/default/resources/new")) == b"".join(pieces), "the upload"


def test_waits_for_backups_continue_across_a_reload(site):
    control = site.steer("control", "all down")
    slow = flaky("slow", site.path("slow"), control)
    site.configure([local(site, "b1"), slow])
    site.start()
    clients = [site.start_client("write", ROOT + "a", "--content", "a", "--wait", "--json"),
               site.start_client("write", ROOT + "b", "--content", "b", "--acks", "2")]
    until(lambda: names(site, "b1") == ["a", "b"], "both are written")
    clients.append(site.start_client("wait", "--on", "slow"))
    for _ in range(3):
        reload(site, slow, local(site, "b1"), knarr={"clients_max": random.randrange(100, 200)})
        time.sleep(0.1)
    assert [client.poll() for client in clients] == [None] * 3
    site.steer("control", "")
    out, _ = clients[0].communicate(timeout=TIMEOUT_SECONDS)
    assert [client.wait(TIMEOUT_SECONDS) for client in clients] == [0, 0, 0]
    assert json.loads(out)["acked"] == 2
    assert names(site, "slow") == ["a", "b"]


def test_a_wait_ends_when_its_backup_is_removed(site):
    gone = flaky("gone", site.path("gone"), site.steer("control", "all down"))
    site.configure([local(site, "b1"), gone])
    site.start()
    client = site.start_client("write", ROOT + "a", "--content", "a", "--wait")
    until(lambda: names(site, "b1") == ["a"], "the file is written")
    reload(site, local(site, "b1"))
    assert client.wait(TIMEOUT_SECONDS) == 0


def test_a_wait_ends_when_a_new_rule_excludes_the_file(site):
    """Neither the removal of the copy nor the earlier copy counts as an acknowledgement."""
    slow = flaky("slow", site.path("slow"), site.steer("control", "all down"))
    backups = [local(site, "b1"), local(site, "b2"), slow]
    site.configure(backups)
    site.start()
    client = site.start_client("write", ROOT + "a.tmp", "--content", "a", "--wait", "--json")
    until(lambda: names(site, "b1") == names(site, "b2") == ["a.tmp"], "the file is written")
    reload(site, backups[0],
           *[dict(one, excludes=[{"type": "FileExtensionPolicy", "extensions": ["tmp"]}]) for one in backups[1:]])
    out, _ = client.communicate(timeout=TIMEOUT_SECONDS)
    assert (client.returncode, json.loads(out)["acked"]) == (0, 1)


# ---- backups and policies -------------------------------------------------------------------------


def test_a_reload_adds_and_removes_backups(site):
    site.configure([local(site, "b1")])
    site.start()
    site.write(ROOT + "first", "x", "--wait")
    found = reload(site, local(site, "b1"), local(site, "b2"))["findings"]
    assert [(f["what"], f["path"], f["from"]) for f in found] == [("changed", "storage.agfs.backups.items['b2']", "")]
    site.write(ROOT + "second", "x", "--wait")
    reload(site, local(site, "b2"))
    site.write(ROOT + "third", "x", "--wait")
    assert names(site, "b1") == ["first", "second"]
    until(lambda: names(site, "b2") == ["first", "second", "third"], "b2 has the older files, too")
    reload(site, local(site, "b1"), local(site, "b2"))  # the returning backup gets all files
    site.in_sync()
    assert names(site, "b1") == ["first", "second", "third"]


def test_a_backup_with_the_same_place_stays_open(site):
    """The place could not be opened again."""
    kept = flaky("kept", site.path("kept"), site.steer("control", ""))
    site.configure([kept])
    site.start()
    site.write(ROOT + "a", "x", "--wait")
    site.steer("control", "open fail retry io")
    reload(site, local(site, "b2"), dict(kept, **SMALL_ONLY), sync_type="sync")
    site.write(ROOT + "b", "x", "--wait")
    assert names(site, "kept") == ["a", "b"]


def test_the_first_backup_gets_the_imported_files(site):
    """The journal has no change yet."""
    os.makedirs(site.path("data/viking/default/resources"))
    site.steer("data/viking/default/resources/old", "x")
    site.configure([])
    site.start()
    reload(site, local(site, "b1"))
    site.in_sync()
    assert names(site, "b1") == ["old"]


def test_a_backup_that_was_read_only_for_a_while_catches_up(site):
    """The backup lacks files from before and during its read-only time."""
    one = flaky("one", site.path("one"), site.steer("control", "all down"))
    site.configure([local(site, "b1"), one])
    site.start()
    site.write(ROOT + "before", "x", "--acks", "1")
    only_reads = dict(one, operations=[{"operation": "read", "priority": 1}])
    for items in ([local(site, "b1"), only_reads], [local(site, "b1"), only_reads, local(site, "b2")]):
        assert reload(site, *items)["status"] == "done"
        site.write(ROOT + "meanwhile%d" % len(items), "x", "--acks", "1")
    site.steer("control", "")
    reload(site, local(site, "b1"), one)
    site.in_sync()
    assert names(site, "one") == ["before", "meanwhile2", "meanwhile3"]


def test_a_cache_keeps_its_content_across_a_reload(site):
    """The cache is not refilled, and answers the next read."""
    cache = {"name": "cache", "backend": "memory", **WITH_READS}
    site.configure([local(site, "b1"), cache])
    site.start()
    site.write(ROOT + "a", "x", "--wait")
    site.in_sync()
    promised = site.status("cache")["promised"]
    assert reload(site, cache, local(site, "b1"), local(site, "b2"))["status"] == "done"
    assert site.knarr("read", ROOT + "a") == "x"
    status = site.status("cache")
    assert (status["reads"]["hits"], status["promised"]) == (1, promised)


def test_a_cache_that_becomes_lazy_starts_empty(site):
    """The old content is no longer kept up to date, so it may be stale."""
    cache = {"name": "cache", "backend": "memory", **WITH_READS}
    site.configure([cache])
    site.start()
    site.write(ROOT + "a", "x", "--wait")
    site.in_sync()
    assert site.knarr("read", ROOT + "a") == "x"
    assert site.status("cache")["reads"]["hits"] == 1
    assert reload(site, {**cache, "memory": {"refill": "lazy"}})["status"] == "done"
    assert site.knarr("read", ROOT + "a") == "x"
    assert site.status("cache")["reads"]["hits"] == 0


def test_a_backup_that_hangs_holds_up_no_reload_and_can_be_removed(site):
    stuck = flaky("stuck", site.path("stuck"), site.steer("control", ""))
    site.configure([local(site, "b1"), stuck])
    site.start()
    site.write(ROOT + "a", "x", "--wait")
    site.steer("control", "all slow 60000")
    site.write(ROOT + "b", "x", "--acks", "1")
    for items in ([local(site, "b1"), local(site, "b2"), stuck], [dict(stuck, keep_days=1), local(site, "b1")],
                  [local(site, "b1")]):
        began = time.monotonic()
        reload(site, *items)
        site.write(ROOT + "c%d" % len(items), "x", "--acks", "1")
        assert time.monotonic() - began < HANG_SECONDS
    site.write(ROOT + "d", "x", "--wait")
    assert names(site, "b1") == ["a", "b", "c1", "c2", "c3", "d"]
    assert site.stop() == 0


def test_a_new_exclude_is_followed_from_then_on(site):
    site.configure([local(site, "b1")])
    site.start()
    large = b"x" * (1 << 20) + b"x"
    site.knarr("write", ROOT + "before", "-", "--wait", stdin=large)
    found = reload(site, local(site, "b1", **SMALL_ONLY))["findings"]
    assert [f["to"] for f in found] == ["excludes[0]: FileOverSizePolicy 1 MiB"]
    site.knarr("write", ROOT + "after", "-", "--wait", stdin=large)
    site.in_sync()
    assert names(site, "b1") == ["before"]  # the old copy stays until the file changes
    site.knarr("write", ROOT + "before", "-", "--mode", "append", stdin=b"x")
    site.in_sync()
    assert names(site, "b1") == []


def test_a_removed_file_does_not_return_when_the_rules_change_back(site):
    """The tree is removed and created again while the backup is down and excludes the new file."""
    slow = flaky("slow", site.path("slow"), site.steer("control", ""))
    site.configure([slow])
    site.start()
    site.write(ROOT + "tree/a.tmp", "old", "--wait")
    site.steer("control", "all down")
    reload(site, dict(slow, excludes=[{"type": "FileExtensionPolicy", "extensions": ["tmp"]}]))
    site.knarr("rm", "-r", ROOT + "tree")
    site.write(ROOT + "tree/b", "x")
    site.write(ROOT + "tree/a.tmp", "new")
    until(lambda: site.status("slow")["state"] == "down", "the backup has dropped the excluded row")
    reload(site, slow)
    site.steer("control", "")
    site.in_sync()
    assert content_of(site.path("slow/default/resources/tree/a.tmp")) == b"new"


# ---- what is not followed ---------------------------------------------------------------------------


def test_an_invalid_configuration_changes_nothing_and_all_errors_are_printed(site):
    site.configure([local(site, "b1")])
    server = site.start()
    site.write_conf('{"storage": {"workspace": "%s", "agfs": {"backups": {"sync_type": "asynch", '
                    '"items": [{"name": "b1"}]}}}}' % site.path("data"))
    done = site.run("--endpoint", site.endpoint(), "config", "reload")
    assert done.returncode == 2
    has(done.stdout.decode(), "'asynch' is not", "items[0].backend: missing")
    has(done.stderr.decode(), "nothing was changed")
    site.write_conf("{")
    server.send_signal(signal.SIGHUP)
    until(lambda: "not valid JSON" in site.logged(), "the log has the error")
    site.knarr("--endpoint", site.endpoint(), "write", ROOT + "a", "--content", "x", "--wait")
    assert names(site, "b1") == ["a"]


def test_a_setting_that_needs_a_restart_is_named_and_nothing_changes(site):
    needs_no_worker("the server does not know the directories")
    site.configure([local(site, "b1")])
    site.start()
    old = site.endpoint()
    site.configure([local(site, "b2")], knarr={"endpoint": "ipc://" + site.path("other")})
    done = site.run("--endpoint", old, "config", "reload")
    assert done.returncode == 1
    has(done.stdout.decode(), "restart   storage.agfs.knarr.endpoint: %s -> ipc://%s" % (
        old, site.path("other")))
    site.knarr("--endpoint", old, "write", ROOT + "a", "--content", "x", "--wait")
    assert names(site, "b1") == ["a"]  # and so nothing was changed
    site.stop()
    site.start()
    site.write(ROOT + "b", "x", "--wait")
    until(lambda: names(site, "b2") == ["a", "b"], "b2 has both files")


def test_a_renamed_backup_keeps_its_place(site):
    """The marker identifies the place."""
    site.configure([local(site, "b1")])
    site.start()
    site.write(ROOT + "a", "x", "--wait")
    assert reload(site, backup("new", site.path("b1")))["status"] == "done"
    site.write(ROOT + "b", "x", "--wait")
    assert names(site, "b1") == ["a", "b"]


def test_a_backup_that_is_renamed_while_it_is_down_keeps_its_files(site):
    """The marker cannot be read, and the backup is the only holder of a redirected file."""
    needs_no_worker("the server cannot tell a renamed worker from a new worker, and refuses to remove the only holder")
    def named(name, then=""):
        rule = {"type": "FileExtensionPolicy", "extensions": ["zip"], "target": [name]}
        return [flaky(name, site.path("b1"), site.steer("control", then))], {"redirects": [rule]}

    items, agfs = named("old")
    site.configure(items, agfs=agfs)
    site.start()
    site.write(ROOT + "a.zip", "x", "--wait")
    until(lambda: "a.zip" not in site.on_primary(), "the file has left the primary")
    items, agfs = named("new", "open fail retry io")
    assert reload(site, *items, agfs=agfs)["status"] == "done"
    site.steer("control", "")
    until(lambda: site.run("read", ROOT + "a.zip").stdout == b"x", "the file can be read again")
    site.in_sync()
    assert site.knarr("read", ROOT + "a.zip") == "x"


# ---- a plan ---------------------------------------------------------------------------------------------


def test_plan_lists_the_effects_of_a_configuration_and_changes_nothing(site):
    """The result is the same with and without a server."""
    needs_no_worker("the server does not know the directories")
    pdf = {"excludes": [{"type": "FileExtensionPolicy", "extensions": ["pdf"]}]}
    site.configure([local(site, "a"), local(site, "b", **pdf), local(site, "c"), local(site, "d"),
                    local(site, "e")])
    running, new = content_of(site.conf), site.path("new.conf")
    site.configure([local(site, "a", **pdf), local(site, "b"), backup("c", site.path("c2")),
                    backup("other", site.path("d")), local(site, "n")], knarr={"clients_max": 7})
    os.rename(site.conf, new)
    site.write_conf(running.decode())
    assert json.loads(site.knarr("config", "plan", new, "--json"))["files"] == 0
    assert not os.path.exists(site.path("data"))
    site.start()
    site.write(ROOT + "a.pdf", "12345", "--wait")
    site.write(ROOT + "d/b.txt", "123", "--wait")
    before = tree(site.directory)
    found = json.loads(site.knarr("config", "plan", new, "--json"))
    assert site.stop() == 0
    assert json.loads(site.knarr("config", "plan", new, "--json")) == found
    assert {name for name in tree(site.directory) if b"/.knarr" not in name} - set(before) == set()
    some = {(b["name"], what): (b[what]["files"], b[what]["bytes"]) for b in found["backups"]
            for what in ("copy", "drop", "move") if b[what]["files"]}
    assert some == {("a", "drop"): (1, 5), ("b", "copy"): (1, 5), ("c", "move"): (2, 8), ("n", "copy"): (2, 8)}
    assert [(b["name"], b["was"], b["change"]) for b in found["backups"]] == \
        [("a", "a", "kept"), ("b", "b", "kept"), ("c", "c", "moved"), ("other", "d", "renamed"),
         ("n", None, "added"), ("e", "e", "removed")]
    has(site.knarr("config", "plan", new), "storage.agfs.knarr.clients_max: 1024 -> 7",
        "knarr backup rename d other", "copy 2 files, 8 bytes")
    site.write_conf("{}")
    assert site.run("config", "plan", site.path("none.conf")).returncode == 2


# ---- a crash ------------------------------------------------------------------------------------------


def test_a_server_that_is_killed_in_a_reload_loses_nothing(site):
    """Each kill comes a little later in the reload."""
    lane = Lane(site.programs, tempfile.mkdtemp(dir=site.directory), acks=1)
    try:
        for number in range(0, KILLS, SAMPLE_STEP):
            assert lane.start(), lane.log_tail()
            lane.snapshot_primary()
            lane.begin_workload(seed=number, threads=3)
            time.sleep(0.05)
            lane.server.send_signal(signal.SIGHUP)
            time.sleep(0.004 * number)
            lane.kill()
        lane.restart_and_sync()
        lane.kill(signal.SIGTERM, "stop")
        assert lane.check()[1] == []
    finally:
        lane.close(remove=False)

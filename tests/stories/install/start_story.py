"""How the server starts, refuses to start, and stops; and the guide, word by word."""

import json
import os
import re
import signal
import time

import pytest

from support import (TIMEOUT_SECONDS, backup, content_if_there, content_of, failed_operations, flaky, has, project_path, tree,
                     until)

GUIDE = """{
"storage": {
"workspace": "./data",
"agfs": {
"backend": "local",
"backups": {
"sync_type": "async",
"items": [
{
"name": "local-backup",
"backend": "local",
"local": {
"local_dir": "./data/backup"
}
}
]
}
}
}
}"""


def fails(site, code, *parts):
    """Assert that the server ends by itself with this status and these words on standard error."""
    server = site.spawn()
    assert server.wait(TIMEOUT_SECONDS) == code, site.log_tail()
    has(site.log_tail(), *parts)


# ---- the guide ------------------------------------------------------------------------------


def test_the_guides_text_works_word_by_word(site):
    site.write_conf(GUIDE)
    output = site.knarr("doctor", name="openviking-server")
    is_port_taken = "Address already in use" in output  # other programs may use the default port
    has(output, "is on the primary's disk", "%d warning(s)" % (1 + is_port_taken))
    site.start("openviking-server")
    site.knarr("write", "viking://resources/multiwrite-check.txt", "--content",
               "multi-write check", "--wait", name="openviking")
    assert site.knarr("read", "viking://resources/multiwrite-check.txt", name="openviking") == "multi-write check"
    # "If you use a local backup, you can also inspect the backup directory directly."
    assert content_of(site.path("data/backup/default/resources/multiwrite-check.txt")) == b"multi-write check"
    # "... are internal files and are hidden from ordinary directory listings."
    assert site.knarr("ls", "-a", "viking://resources").split() == ["multiwrite-check.txt"]
    assert site.status("local-backup")["state"] == "idle"
    site.stop(signal.SIGKILL)
    site.start("openviking-server")
    assert site.knarr("read", "viking://resources/multiwrite-check.txt", name="openviking") == "multi-write check"


def test_files_from_before_the_backup_are_replicated_too(site):
    """Unlike in the guide, a new backup gets the older files, too."""
    site.configure([])
    site.start()
    site.write("viking://resources/old", "old")
    assert site.stop() == 0
    site.configure()
    site.start()
    site.write("viking://resources/new", "new", "--wait")
    site.in_sync()
    assert tree(site.path("b1/default/resources")) == {b"old": b"old", b"new": b"new"}


def test_the_guides_other_examples_load(site):
    """The configuration examples of the guide for sync mode and for a cache load as printed."""
    conf = json.loads(GUIDE)
    backups = conf["storage"]["agfs"]["backups"]
    backups.update(sync_type="sync", write_ack_count=1, write_ack_timeout_ms=5000)
    backups["items"].append({"name": "cache-backend", "backend": "memfs",
                             "operations": [{"operation": "write", "priority": 1}]})
    site.write_conf(json.dumps(conf))
    site.start()
    site.write("viking://resources/a", "a")
    site.in_sync()


# ---- refusing to start ------------------------------------------------------------------------


def test_a_broken_configuration_is_status_2_with_every_problem_and_creates_no_directory(site):
    site.write_conf("""{
 "storage": {
  "workspace": "./data",
  "agfs": {
   "backnd": "local",
   "knarr": { "log_level": "debg", "journal_segment_bytes": 7 },
   "backups": {
    "sync_type": "asynch",
    "write_ack_count": 3,
    "items": [
     { "name": "b1", "backend": "local", "local": { "local_dir": "./b1" } },
     { "name": "b1", "backend": "local", "local": { "local_dir": "./b2" } },
     { "name": "b3", "backend": "local", "local": { "local_dir": "./data/viking/inside" } }
    ]
   }
  }
 },
 "encrypton": {}
}
""")
    fails(site, 2, ":5: storage.agfs.backnd", "'backend'", ":6: storage.agfs.knarr.log_level",
          "'debug'", "journal_segment_bytes", ":8: storage.agfs.backups.sync_type", "'async'",
          ":12: storage.agfs.backups.items[1]", ":13: storage.agfs.backups.items[2]",
          "encrypton", "'encryption'")
    assert not os.path.exists(site.path("data"))


def test_a_missing_configuration_is_status_2(site):
    fails(site, 2, "ov.conf")


def test_a_problem_names_the_file_that_it_is_in(site):
    site.conf = site.path("other.conf")
    site.write_conf('{\n"encrypton": {}\n}')
    for name in ("knarr", "knarrd"):
        has(site.run("doctor", name=name).stdout.decode(), " " + site.conf + ":2: encrypton")
    for name in ("knarrd", "openviking-server"):
        done = site.run(name=name)
        assert (done.returncode, done.stderr.decode().startswith(site.conf + ":2: encrypton")) == (2, True), done.stderr
    has(site.refused("ls", code=2), "knarr: " + site.conf + ":2: encrypton")


def test_a_second_server_on_a_workspace_is_refused(site):
    site.configure()
    server = site.start()
    second = site.spawn()
    assert second.wait(TIMEOUT_SECONDS) == 1
    has(site.logged(), "another process (pid %d) is using" % server.pid)
    site.servers.remove(second)
    second.stdout.close()
    site.write("viking://resources/a", "still served")


# ---- identity ---------------------------------------------------------------------------------


def with_one_write(site, items):
    site.configure(items)
    site.start()
    site.write("viking://resources/a", "one", "--wait")
    assert site.stop() == 0


def test_backup_rename_gives_a_backup_a_new_name(site):
    with_one_write(site, [backup("old", site.path("b"))])
    site.configure([backup("new", site.path("b"))])
    assert site.run("backup", "rename", "old", "new").returncode == 0
    site.start()
    site.write("viking://resources/b", "two", "--wait")
    assert tree(site.path("b/default/resources")) == {b"a": b"one", b"b": b"two"}


def test_a_backup_that_was_renamed_while_it_was_down_catches_up(site):
    """The first start cannot read the marker. The second start identifies the place, and sends the pending changes."""
    def configure(name, then):
        site.configure([flaky(name, site.path("b"), site.steer("control", then))])
        site.start()

    configure("old", "")
    site.steer("control", "change down")
    site.write("viking://resources/a", "one")
    assert site.stop() == 0
    configure("new", "open fail retry io")
    assert site.stop() == 0
    configure("new", "")
    until(lambda: tree(site.path("b/default/resources")) == {b"a": b"one"}, "the backup has the file")


def test_a_catalog_that_was_moved_away_is_rebuilt(site):
    """Doctor gives this advice for a damaged catalog. A comparison finds the changes that backups lack."""
    control = site.steer("control", "")
    site.configure([flaky("b1", site.path("b1"), control)])
    site.start()
    site.write("viking://resources/a", "one", "--wait")
    site.steer("control", "change down")
    site.write("viking://resources/a", "two")
    site.write("viking://resources/b", "new")
    assert site.stop() == 0
    site.steer("control", "")
    for name in ("catalog.db", "catalog.db-wal"):
        if os.path.exists(site.path("data/.knarr", name)):
            os.rename(site.path("data/.knarr", name), site.path(name + ".damaged"))
    site.knarr("recover")
    site.start()
    assert site.knarr("read", "viking://resources/a") == "two"
    until(lambda: tree(site.path("b1/default/resources")) == {b"a": b"two", b"b": b"new"},
          "the backup is made equal")


def test_a_backup_that_returns_to_the_configuration_catches_up(site):
    both = [backup("b1", site.path("b1")), backup("b2", site.path("b2"))]
    with_one_write(site, both)
    site.configure(both[:1])
    site.start()
    site.write("viking://resources/a", "two")
    site.write("viking://resources/b", "new", "--wait")
    assert site.stop() == 0
    site.configure(both)
    site.start()
    until(lambda: tree(site.path("b2/default/resources")) == {b"a": b"two", b"b": b"new"},
          "the backup catches up")


def test_mistakes_in_backup_commands_are_explained(site):
    with_one_write(site, [backup("b", site.path("b"))])
    for words, why in ((("nobody", "b"), b"no backup was ever called 'nobody'"),
                       (("b", "c"), b"the configuration has no backup 'c'"),
                       (("b", "primary"), b"the configuration has no backup 'primary'"),
                       (("b", "b"), b"there is a backup 'b' already")):
        done = site.run("backup", "rename", *words)
        assert (done.returncode, why in done.stderr) == (1, True), done.stderr
    assert site.run("backup", "rename", "b").returncode == 2
    assert site.run("backup", "accept").returncode == 2
    assert site.run("backup", "accept", "nobody").returncode == 1
    site.start()
    has(site.refused("backup", "rename", "b", "c"), "another process (pid")


# ---- running, stopping --------------------------------------------------------------------------


@pytest.mark.slow
def test_sigterm_stops_within_ten_seconds_and_loses_nothing(site):
    """The signal comes during many writes."""
    site.configure()
    site.start()
    clients = [site.start_client("write", "viking://resources/f%d" % i, "--content", "c%d" % i)
               for i in range(40)]
    assert site.stop() == 0
    site.start()  # some clients wait for the next server
    answered = [i for i, client in enumerate(clients) if client.wait(TIMEOUT_SECONDS) == 0]
    for i in answered:
        assert site.knarr("read", "viking://resources/f%d" % i) == "c%d" % i
    site.in_sync()
    for i in answered:
        assert content_of(site.path("b1/default/resources/f%d" % i)) == b"c%d" % i


@pytest.mark.slow
def test_a_stop_waits_for_a_change_on_a_slow_disk(site):
    """The disk takes longer than the second that other requests get. A busy machine may use up the change's time, too."""
    site.configure()
    site.wrapper = ["strace", "-Dfo", site.path("calls"), "-P", site.path("data/viking/default/resources/slow"),
                    "-etrace=mkdirat", "-einject=mkdirat:delay_enter=1500ms"]
    server = site.start()
    site.knarr("mkdir", "slow")
    client = site.start_client("mkdir", "slow/below")
    until(lambda: b"below" in content_of(site.path("calls")), "the change has reached the disk")
    began = time.monotonic()
    server.terminate()
    assert client.wait(TIMEOUT_SECONDS) == 0 or time.monotonic() - began > 2.4


@pytest.mark.slow
def test_a_start_after_sigterm_redoes_nothing(site):
    def starts():
        return [dict(word.split("=", 1) for word in line.split() if "=" in word)
                for line in content_of(site.log.name).decode().splitlines()
                if " replayed " in line]

    site.configure(knarr={"checkpoint_interval_ms": 3600000})
    for how, redone in ((signal.SIGKILL, "0"), (signal.SIGTERM, "21"), (None, "0")):
        site.start()
        assert starts()[-1]["redone"] == redone, how
        site.in_sync()  # the first contact with a backup causes a checkpoint
        for i in range(20):
            site.write("viking://resources/f%d" % i, "content", "--wait")
        site.write("viking://resources/large", "x" * 100000)
        if how:
            site.stop(how)


def test_a_directory_that_replaced_a_file_survives_a_crash(site):
    """The start replays the journal over the newer state."""
    site.configure(knarr={"checkpoint_interval_ms": 3600000})
    site.start()
    for way in ("rm", "mv"):
        site.write("viking://resources/%s" % way, "a file")
    assert site.stop() == 0  # a checkpoint: only the later changes are replayed
    site.start()
    for way in ("rm", "mv"):
        site.knarr(way, "viking://resources/%s" % way, *(["viking://resources/moved"] if way == "mv" else []))
        site.write("viking://resources/%s/below" % way, "a directory by now")
    site.stop(signal.SIGKILL)
    site.start()
    site.in_sync()
    assert tree(site.path("data/viking/default/resources")) == \
        {b"rm": None, b"rm/below": b"a directory by now", b"moved": b"a file",
         b"mv": None, b"mv/below": b"a directory by now"}
    assert tree(site.path("b1/default/resources")) == tree(site.path("data/viking/default/resources"))


def test_a_refused_write_stays_refused_after_a_crash(site):
    """The primary fails after the journal has the change. The replay must skip that change."""
    site.configure()
    site.server_environment = {"KNARR_FAULT": "call=rename path=bad do=ENOSPC"}
    site.start()
    site.write("viking://resources/good", "good")
    has(site.refused("write", "viking://resources/bad", "--content", "bad"), "space")
    site.stop(signal.SIGKILL)
    site.server_environment = {}
    site.start()
    site.in_sync()
    for where in ("data/viking", "b1"):
        assert tree(site.path(where, "default/resources")) == {b"good": b"good"}


def test_a_rename_that_a_crash_cut_short_is_finished(site):
    """The journal has the rename of a directory. The server dies just before or after the primary executes the
    rename."""
    old, new = "viking://resources/old", "viking://resources/new"
    site.configure()
    for how in ("kill", "kill-after"):
        site.start()
        site.write(old + "/f", how, "--wait")
        assert site.stop() == 0
        site.server_environment = {"KNARR_FAULT": "call=rename path=/new do=" + how}
        site.start()
        site.refused("mv", old, new)
        assert site.stop(signal.SIGKILL) == -signal.SIGKILL
        site.server_environment = {}
        site.start()
        site.in_sync()
        for where in ("data/viking", "b1"):
            assert tree(site.path(where, "default/resources")) == {b"new": None, b"new/f": how.encode()}, where
        site.knarr("rm", "-r", new)
        assert site.stop() == 0


def test_a_rename_that_was_done_is_not_done_again(site):
    """A new directory with the old name stays."""
    site.configure()
    site.start()
    site.write("viking://resources/old/f", "first")
    site.knarr("mv", "viking://resources/old", "viking://resources/new")
    site.write("viking://resources/old/g", "second")
    site.stop(signal.SIGKILL)
    site.start()
    site.in_sync()
    for where in ("data/viking", "b1"):
        assert tree(site.path(where, "default/resources")) == \
            {b"new": None, b"new/f": b"first", b"old": None, b"old/g": b"second"}, where


def test_sigterm_keeps_the_backlog(site):
    control = site.steer("control", "change down")
    site.configure([flaky("b1", site.path("b1"), control)])
    site.start()
    for i in range(50):
        site.write("viking://resources/f%d" % i, "c%d" % i)
    assert site.stop() == 0
    site.steer("control", "")
    site.start()
    site.in_sync()
    assert len(tree(site.path("b1/default/resources"))) == 50


def test_sigterm_does_not_wait_for_a_slow_backup(site):
    """The stop takes at most ten seconds."""
    control = site.steer("control", "")
    site.configure([flaky("b1", site.path("b1"), control)])
    site.start()
    site.steer("control", "change slow 1000")
    for i in range(30):
        site.write("viking://resources/f%d" % i, "c")
    assert site.stop() == 0
    site.steer("control", "")
    site.start()
    site.in_sync()
    assert len(tree(site.path("b1/default/resources"))) == 30


def test_one_line_says_that_the_server_is_ready_and_only_its_user_can_reach_it(site):
    site.configure()
    server = site.spawn()
    line = server.stdout.readline().decode()
    assert re.match(r"knarrd \S+ is ready at ipc://", line), line
    assert site.stop() == 0
    for umask, others in ((0o077, 0), (0o022, 0), (0o002, 0), (0, 0), (0o007, 0o070)):  # the last: as the package's service
        site.as_user = {"umask": umask}
        site.start()
        assert os.stat(site.path("data/.knarr/knarr.sock")).st_mode & 0o077 == others, "umask %03o" % umask
        assert site.stop() == 0


def test_without_backups_the_server_is_a_plain_store(site):
    site.configure([])
    site.start()
    site.write("viking://resources/a", "alone", "--wait")
    assert site.knarr("read", "viking://resources/a") == "alone"
    has(site.knarr("status"), "there is no backup")
    assert json.loads(site.knarr("status", "--json"))["backups"] == []
    site.in_sync()
    site.stop(signal.SIGKILL)
    site.start()
    assert site.knarr("read", "viking://resources/a") == "alone"


def test_a_write_takes_the_documented_way(site):
    """Each actor gets the messages of docs/contributors/architecture.md, in that order. A timer may add messages to one attempt."""
    def by_actor(messages):
        return sorted(messages, key=lambda message: message[0])

    def traced():
        before = len(site.logged())
        site.write("viking://resources/a.txt", "x", "--wait")
        return by_actor(re.findall(r" received actor=(\S+) message=(\S+)", site.logged()[before:]))

    with open(project_path("docs/contributors/architecture.md")) as file:
        rows = re.findall(r"^\| (\S+) \| ([A-Z_, ]+) \| \d", file.read(), re.M)
    documented = by_actor((actor, tag) for actor, tags in rows for tag in tags.split(", "))
    site.configure(knarr={"log_level": "debug"})
    site.start()
    assert any(traced() == documented for _ in range(100)), traced()


def test_the_log_can_be_json_and_shows_no_content(site):
    site.configure(knarr={"log_format": "json", "log_level": "debug"})
    site.start()
    site.write("viking://resources/a", "a content that no log may show", "--wait")
    assert site.stop() == 0
    lines = site.logged().splitlines()
    assert lines and all(json.loads(line) for line in lines)
    assert "a content that no log may show" not in site.logged()


def test_a_restart_under_load_fails_no_client(site):
    """The server answers the requests that it has received, and clients repeat the rest. A client repeats only a single
    message, so an upload of several pieces can fail."""
    def answers():
        return (content_if_there(site.path("history")) or b"").count(b"\ne ")

    site.configure()
    site.start()
    clients = site.workload("--threads", "8", "--timeout", str(TIMEOUT_SECONDS * 1000))
    for i in range(10):
        goal = answers() + 30
        until(lambda: answers() >= goal, "the clients get answers")
        assert site.stop() == 0
        time.sleep(i % 3 * 2)  # longer than clients wait for a crashed server
        site.start()
    site.check_history(clients)
    count, failed = failed_operations(site.path("history"))
    assert [one for one in failed if int(one.split()[5]) <= 1 << 20] == []
    assert count > 100, count

#!/usr/bin/python3
"""How the server starts, refuses to start, and stops; and the guide, word by word."""

import json
import os
import re
import signal
import time

import paths  # noqa: F401
from support import TIMEOUT_SECONDS, backup, content_if_there, content_of, failed_operations, flaky, has, main, same, tree, until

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
    same(server.wait(TIMEOUT_SECONDS), code, site.log_tail())
    has(site.log_tail(), *parts)


# ---- the guide ------------------------------------------------------------------------------


def guide(site):
    site.write_conf(GUIDE)
    output = site.knarr("doctor", name="openviking-server")
    is_port_taken = "Address already in use" in output  # other programs may use the default port
    has(output, "is on the primary's disk", "%d warning(s)" % (1 + is_port_taken))
    site.start("openviking-server")
    site.knarr("write", "viking://resources/multiwrite-check.txt", "--content",
               "multi-write check", "--wait", name="openviking")
    same(site.knarr("read", "viking://resources/multiwrite-check.txt", name="openviking"),
         "multi-write check")
    # "If you use a local backup, you can also inspect the backup directory directly."
    same(content_of(site.path("data/backup/default/resources/multiwrite-check.txt")),
         b"multi-write check")
    # "... are internal files and are hidden from ordinary directory listings."
    same(site.knarr("ls", "-a", "viking://resources").split(), ["multiwrite-check.txt"])
    same(site.status("local-backup")["state"], "idle")
    site.stop(signal.SIGKILL)
    site.start("openviking-server")
    same(site.knarr("read", "viking://resources/multiwrite-check.txt", name="openviking"),
         "multi-write check")


def guide_history(site):
    """Unlike in the guide, a new backup gets the older files, too."""
    site.configure([])
    site.start()
    site.write("viking://resources/old", "old")
    same(site.stop(), 0)
    site.configure()
    site.start()
    site.write("viking://resources/new", "new", "--wait")
    site.in_sync()
    same(tree(site.path("b1/default/resources")), {b"old": b"old", b"new": b"new"})


def guide_other_examples(site):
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


def all_problems(site):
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


def no_file(site):
    fails(site, 2, "ov.conf")


def other_file(site):
    site.conf = site.path("other.conf")
    site.write_conf('{\n"encrypton": {}\n}')
    for name in ("knarr", "knarrd"):
        has(site.run("doctor", name=name).stdout.decode(), " " + site.conf + ":2: encrypton")
    for name in ("knarrd", "openviking-server"):
        done = site.run(name=name)
        same((done.returncode, done.stderr.decode().startswith(site.conf + ":2: encrypton")),
             (2, True), done.stderr)
    has(site.refused("ls", code=2), "knarr: " + site.conf + ":2: encrypton")


def second_instance(site):
    site.configure()
    server = site.start()
    second = site.spawn()
    same(second.wait(TIMEOUT_SECONDS), 1)
    has(site.logged(), "another process (pid %d) is using" % server.pid)
    site.servers.remove(second)
    second.stdout.close()
    site.write("viking://resources/a", "still served")


# ---- identity ---------------------------------------------------------------------------------


def with_one_write(site, items):
    site.configure(items)
    site.start()
    site.write("viking://resources/a", "one", "--wait")
    same(site.stop(), 0)


def renamed(site):
    with_one_write(site, [backup("old", site.path("b"))])
    site.configure([backup("new", site.path("b"))])
    same(site.run("backup", "rename", "old", "new").returncode, 0)
    site.start()
    site.write("viking://resources/b", "two", "--wait")
    same(tree(site.path("b/default/resources")), {b"a": b"one", b"b": b"two"})


def renamed_while_down(site):
    """The first start cannot read the marker. The second start identifies the place, and sends the pending changes."""
    def configure(name, then):
        site.configure([flaky(name, site.path("b"), site.steer("control", then))])
        site.start()

    configure("old", "")
    site.steer("control", "change down")
    site.write("viking://resources/a", "one")
    same(site.stop(), 0)
    configure("new", "open fail retry io")
    same(site.stop(), 0)
    configure("new", "")
    until(lambda: tree(site.path("b/default/resources")) == {b"a": b"one"}, "the backup has the file")


def catalog_moved_away(site):
    """Doctor gives this advice for a damaged catalog. A comparison finds the changes that backups lack."""
    control = site.steer("control", "")
    site.configure([flaky("b1", site.path("b1"), control)])
    site.start()
    site.write("viking://resources/a", "one", "--wait")
    site.steer("control", "change down")
    site.write("viking://resources/a", "two")
    site.write("viking://resources/b", "new")
    same(site.stop(), 0)
    site.steer("control", "")
    for name in ("catalog.db", "catalog.db-wal"):
        if os.path.exists(site.path("data/.knarr", name)):
            os.rename(site.path("data/.knarr", name), site.path(name + ".damaged"))
    site.knarr("recover")
    site.start()
    same(site.knarr("read", "viking://resources/a"), "two")
    until(lambda: tree(site.path("b1/default/resources")) == {b"a": b"two", b"b": b"new"},
          "the backup is made equal")


def left_out(site):
    both = [backup("b1", site.path("b1")), backup("b2", site.path("b2"))]
    with_one_write(site, both)
    site.configure(both[:1])
    site.start()
    site.write("viking://resources/a", "two")
    site.write("viking://resources/b", "new", "--wait")
    same(site.stop(), 0)
    site.configure(both)
    site.start()
    until(lambda: tree(site.path("b2/default/resources")) == {b"a": b"two", b"b": b"new"},
          "the backup catches up")


def rename_mistakes(site):
    with_one_write(site, [backup("b", site.path("b"))])
    for words, why in ((("nobody", "b"), b"no backup was ever called 'nobody'"),
                       (("b", "c"), b"the configuration has no backup 'c'"),
                       (("b", "primary"), b"the configuration has no backup 'primary'"),
                       (("b", "b"), b"there is a backup 'b' already")):
        done = site.run("backup", "rename", *words)
        same((done.returncode, why in done.stderr), (1, True), done.stderr)
    same(site.run("backup", "rename", "b").returncode, 2)
    same(site.run("backup", "accept").returncode, 2)
    same(site.run("backup", "accept", "nobody").returncode, 1)
    site.start()
    has(site.refused("backup", "rename", "b", "c"), "another process (pid")


# ---- running, stopping --------------------------------------------------------------------------


def stops(site):
    """The signal comes during many writes."""
    site.configure()
    site.start()
    clients = [site.start_client("write", "viking://resources/f%d" % i, "--content", "c%d" % i)
               for i in range(40)]
    same(site.stop(), 0)
    site.start()  # some clients wait for the next server
    answered = [i for i, client in enumerate(clients) if client.wait(TIMEOUT_SECONDS) == 0]
    for i in answered:
        same(site.knarr("read", "viking://resources/f%d" % i), "c%d" % i)
    site.in_sync()
    for i in answered:
        same(content_of(site.path("b1/default/resources/f%d" % i)), b"c%d" % i)


def clean_start(site):
    def starts():
        return [dict(word.split("=", 1) for word in line.split() if "=" in word)
                for line in content_of(site.log.name).decode().splitlines()
                if " replayed " in line]

    site.configure(knarr={"checkpoint_interval_ms": 3600000})
    for how, redone in ((signal.SIGKILL, "0"), (signal.SIGTERM, "21"), (None, "0")):
        site.start()
        same(starts()[-1]["redone"], redone, how)
        site.in_sync()  # the first contact with a backup causes a checkpoint
        for i in range(20):
            site.write("viking://resources/f%d" % i, "content", "--wait")
        site.write("viking://resources/large", "x" * 100000)
        if how:
            site.stop(how)


def a_name_of_two_kinds(site):
    """The start replays the journal over the newer state."""
    site.configure(knarr={"checkpoint_interval_ms": 3600000})
    site.start()
    for way in ("rm", "mv"):
        site.write("viking://resources/%s" % way, "a file")
    same(site.stop(), 0)  # a checkpoint: only the later changes are replayed
    site.start()
    for way in ("rm", "mv"):
        site.knarr(way, "viking://resources/%s" % way, *(["viking://resources/moved"] if way == "mv" else []))
        site.write("viking://resources/%s/below" % way, "a directory by now")
    site.stop(signal.SIGKILL)
    site.start()
    site.in_sync()
    same(tree(site.path("data/viking/default/resources")),
         {b"rm": None, b"rm/below": b"a directory by now", b"moved": b"a file",
          b"mv": None, b"mv/below": b"a directory by now"})
    same(tree(site.path("b1/default/resources")), tree(site.path("data/viking/default/resources")))


def refused_stays_refused(site):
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
        same(tree(site.path(where, "default/resources")), {b"good": b"good"})


def rename_is_finished(site):
    """The journal has the rename of a directory. The server dies just before or after the primary executes the
    rename."""
    old, new = "viking://resources/old", "viking://resources/new"
    site.configure()
    for how in ("kill", "kill-after"):
        site.start()
        site.write(old + "/f", how, "--wait")
        same(site.stop(), 0)
        site.server_environment = {"KNARR_FAULT": "call=rename path=/new do=" + how}
        site.start()
        site.refused("mv", old, new)
        same(site.stop(signal.SIGKILL), -signal.SIGKILL)
        site.server_environment = {}
        site.start()
        site.in_sync()
        for where in ("data/viking", "b1"):
            same(tree(site.path(where, "default/resources")),
                 {b"new": None, b"new/f": how.encode()}, where)
        site.knarr("rm", "-r", new)
        same(site.stop(), 0)


def rename_is_not_repeated(site):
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
        same(tree(site.path(where, "default/resources")),
             {b"new": None, b"new/f": b"first", b"old": None, b"old/g": b"second"}, where)


def stops_with_backlog(site):
    control = site.steer("control", "change down")
    site.configure([flaky("b1", site.path("b1"), control)])
    site.start()
    for i in range(50):
        site.write("viking://resources/f%d" % i, "c%d" % i)
    same(site.stop(), 0)
    site.steer("control", "")
    site.start()
    site.in_sync()
    same(len(tree(site.path("b1/default/resources"))), 50)


def stops_with_slow_backup(site):
    """The stop takes at most ten seconds."""
    control = site.steer("control", "")
    site.configure([flaky("b1", site.path("b1"), control)])
    site.start()
    site.steer("control", "change slow 1000")
    for i in range(30):
        site.write("viking://resources/f%d" % i, "c")
    same(site.stop(), 0)
    site.steer("control", "")
    site.start()
    site.in_sync()
    same(len(tree(site.path("b1/default/resources"))), 30)


def says_ready(site):
    site.configure()
    server = site.spawn()
    line = server.stdout.readline().decode()
    assert re.match(r"knarrd \S+ is ready at ipc://", line), line
    same(site.stop(), 0)
    for umask, others in ((0o077, 0), (0o022, 0), (0o002, 0), (0, 0), (0o007, 0o070)):  # the last: as the package's service
        site.as_user = {"umask": umask}
        site.start()
        same(os.stat(site.path("data/.knarr/knarr.sock")).st_mode & 0o077, others, "umask %03o" % umask)
        same(site.stop(), 0)


def without_backups(site):
    site.configure([])
    site.start()
    site.write("viking://resources/a", "alone", "--wait")
    same(site.knarr("read", "viking://resources/a"), "alone")
    has(site.knarr("status"), "there is no backup")
    same(json.loads(site.knarr("status", "--json"))["backups"], [])
    site.in_sync()
    site.stop(signal.SIGKILL)
    site.start()
    same(site.knarr("read", "viking://resources/a"), "alone")


def way_of_a_write(site):
    """Each actor gets the messages of docs/contributors/architecture.md, in that order. A timer may add messages to one attempt."""
    def by_actor(messages):
        return sorted(messages, key=lambda message: message[0])

    def traced():
        before = len(site.logged())
        site.write("viking://resources/a.txt", "x", "--wait")
        return by_actor(re.findall(r" received actor=(\S+) message=(\S+)", site.logged()[before:]))

    with open(os.path.join(os.path.dirname(__file__), "../../../docs/contributors/architecture.md")) as file:
        rows = re.findall(r"^\| (\S+) \| ([A-Z_, ]+) \| \d", file.read(), re.M)
    documented = by_actor((actor, tag) for actor, tags in rows for tag in tags.split(", "))
    site.configure(knarr={"log_level": "debug"})
    site.start()
    assert any(traced() == documented for _ in range(100)), traced()


def json_log(site):
    site.configure(knarr={"log_format": "json", "log_level": "debug"})
    site.start()
    site.write("viking://resources/a", "a content that no log may show", "--wait")
    same(site.stop(), 0)
    lines = site.logged().splitlines()
    assert lines and all(json.loads(line) for line in lines)
    assert "a content that no log may show" not in site.logged()


def restarts_unnoticed(site):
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
        same(site.stop(), 0)
        time.sleep(i % 3 * 2)  # longer than clients wait for a crashed server
        site.start()
    site.check_history(clients)
    count, failed = failed_operations(site.path("history"))
    same([one for one in failed if int(one.split()[5]) <= 1 << 20], [])
    assert count > 100, count


stories = [
    ("the guide's text works word by word", guide),
    ("files from before the backup are replicated, too", guide_history),
    ("the guide's other examples load", guide_other_examples),
    ("a broken configuration is status 2 with every problem, and creates no directory", all_problems),
    ("a missing configuration is status 2", no_file),
    ("a problem names the file that it is in", other_file),
    ("a second server on a workspace is refused", second_instance),
    ("backup rename gives a backup a new name", renamed),
    ("a backup that was renamed while it was down catches up", renamed_while_down),
    ("a catalog that was moved away is rebuilt", catalog_moved_away),
    ("a backup that returns to the configuration catches up", left_out),
    ("mistakes in backup commands are explained", rename_mistakes),
    ("SIGTERM stops within ten seconds and loses nothing", stops),
    ("a start after SIGTERM redoes nothing", clean_start),
    ("a directory that replaced a file survives a crash", a_name_of_two_kinds),
    ("a refused write stays refused after a crash", refused_stays_refused),
    ("a rename that a crash cut short is finished", rename_is_finished),
    ("a rename that was done is not done again", rename_is_not_repeated),
    ("a restart under load fails no client", restarts_unnoticed),
    ("SIGTERM keeps the backlog", stops_with_backlog),
    ("SIGTERM does not wait for a slow backup", stops_with_slow_backup),
    ("one line says that the server is ready, and only its user can reach it", says_ready),
    ("without backups the server is a plain store", without_backups),
    ("a write takes the documented way", way_of_a_write),
    ("the log can be JSON, and shows no content", json_log),
]

if __name__ == "__main__":
    main(stories)

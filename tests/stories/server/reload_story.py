#!/usr/bin/python3
"""The server follows a changed configuration, and its clients do not notice."""

import json
import os
import random
import signal
import tempfile
import time

import paths  # noqa: F401
from crash import Lane
from support import TIMEOUT_SECONDS, backup, content_of, flaky, has, main, needs_no_worker, same, tree, until

RELOADS = 20
KILLS = 40
HANG_SECONDS = 10  # for a reload beside a backup that hangs; it takes less than 2

ROOT = "viking://resources/"
SMALL_ONLY = {"excludes": [{"type": "FileOverSizePolicy", "max_size_mb": 1}]}
WITH_READS = {"operations": [{"operation": "read", "priority": 1}, {"operation": "write", "priority": 1}]}


def local(place, name, **more):
    return backup(name, place.path(name), **more)


def reload(place, *items, code=0, **more):
    """Write a configuration, and let the server follow it; what it found."""
    place.configure(list(items), **more)
    return json.loads(place.knarr("reload", "--json", code=code))


def names(place, name):
    return sorted(path.decode() for path in tree(place.path(name, "default/resources")))


# ---- under load -----------------------------------------------------------------------------------


def nobody_notices(place):
    """Backups come and go, serve reads or not, and get large files or not. The journal's segments change their size."""
    sync = {"sync_type": "sync", "write_ack_count": 1}
    choices = [[local(place, "b1")],
               [local(place, "b2", **SMALL_ONLY), local(place, "b1", keep_days=1)],
               [local(place, "b1", **WITH_READS), local(place, "b2")]]
    place.configure(choices[0], **sync)
    place.start()
    clients = place.workload("--acks", "1", "--threads", "8")
    for number in range(RELOADS):
        time.sleep(0.1)
        settings = {"journal_segment_bytes": (1 + number % 2) << 20}
        same(reload(place, *choices[(number + 1) % 3], knarr=settings, **sync)["status"], "done")
    place.judge(clients)


def transfers_go_on(place):
    """An upload and a download in pieces, while a backup begins to serve reads, and ends to. Each reload is in the middle of
    both: the clients wait for the rest of their pipes."""
    place.configure([local(place, "b1")])
    place.start()
    pieces = [os.urandom(12 << 20) for _ in range(8)]
    place.knarr("put", "-", ROOT + "there", "--wait", stdin=b"".join(pieces))
    upload = place.begin("put", "-", ROOT + "new")
    download = place.begin("get", ROOT + "there", "-")
    for number, piece in enumerate(pieces):
        upload.stdin.write(piece)
        upload.stdin.flush()
        same(download.stdout.read(len(piece)) == piece, True, "piece %d" % number)
        if piece is not pieces[-1]:
            same([client.poll() for client in (upload, download)], [None, None])
            reload(place, local(place, "b1", **({} if number % 2 else WITH_READS)))
    for client in (upload, download):
        same((client.communicate(timeout=TIMEOUT_SECONDS), client.returncode), ((b"", b""), 0))
    same(content_of(place.path("data/viking/default/resources/new")) == b"".join(pieces), True, "the upload")


def waits_go_on(place):
    """For a backup that is down; one of them ends when the other backup is removed."""
    control = place.say("control", "all down")
    slow = flaky("slow", place.path("slow"), control)
    place.configure([local(place, "b1"), slow])
    place.start()
    clients = [place.begin("write", ROOT + "a", "--content", "a", "--wait", "--json"),
               place.begin("write", ROOT + "b", "--content", "b", "--acks", "2")]
    until(lambda: names(place, "b1") == ["a", "b"], "both are written")
    clients.append(place.begin("sync", "wait", "--on", "slow"))
    for _ in range(3):
        reload(place, slow, local(place, "b1"), knarr={"clients_max": random.randrange(100, 200)})
        time.sleep(0.1)
    same([client.poll() for client in clients], [None] * 3)
    place.say("control", "")
    out, _ = clients[0].communicate(timeout=TIMEOUT_SECONDS)
    same([client.wait(TIMEOUT_SECONDS) for client in clients], [0, 0, 0])
    same(json.loads(out)["acked"], 2)
    same(names(place, "slow"), ["a", "b"])


def waits_end(place):
    """What is waited for on a backup that goes is not waited for any longer."""
    gone = flaky("gone", place.path("gone"), place.say("control", "all down"))
    place.configure([local(place, "b1"), gone])
    place.start()
    client = place.begin("write", ROOT + "a", "--content", "a", "--wait")
    until(lambda: names(place, "b1") == ["a"], "it is written")
    reload(place, local(place, "b1"))
    same(client.wait(TIMEOUT_SECONDS), 0)


def waits_for_no_removal(place):
    """What new policies keep from a backup is not waited for there, and its removal is no acknowledgement; nor does
    it count that a backup had it before."""
    slow = flaky("slow", place.path("slow"), place.say("control", "all down"))
    backups = [local(place, "b1"), local(place, "b2"), slow]
    place.configure(backups)
    place.start()
    client = place.begin("write", ROOT + "a.tmp", "--content", "a", "--wait", "--json")
    until(lambda: names(place, "b1") == names(place, "b2") == ["a.tmp"], "it is written")
    reload(place, backups[0],
           *[dict(one, excludes=[{"type": "FileExtensionPolicy", "extensions": ["tmp"]}]) for one in backups[1:]])
    out, _ = client.communicate(timeout=TIMEOUT_SECONDS)
    same((client.returncode, json.loads(out)["acked"]), (0, 1))


# ---- backups and policies -------------------------------------------------------------------------


def backups_come_and_go(place):
    place.configure([local(place, "b1")])
    place.start()
    place.write(ROOT + "first", "x", "--wait")
    found = reload(place, local(place, "b1"), local(place, "b2"))["findings"]
    same([(f["what"], f["path"], f["from"]) for f in found],
         [("changed", "storage.agfs.backups.items['b2']", "")])
    place.write(ROOT + "second", "x", "--wait")
    reload(place, local(place, "b2"))
    place.write(ROOT + "third", "x", "--wait")
    same(names(place, "b1"), ["first", "second"])
    until(lambda: names(place, "b2") == ["first", "second", "third"], "it has the older files, too")
    reload(place, local(place, "b1"), local(place, "b2"))  # back again: as a whole
    place.in_sync()
    same(names(place, "b1"), ["first", "second", "third"])


def others_are_not_disturbed(place):
    """The place could not be opened again."""
    kept = flaky("kept", place.path("kept"), place.say("control", ""))
    place.configure([kept])
    place.start()
    place.write(ROOT + "a", "x", "--wait")
    place.say("control", "open fail retry io")
    reload(place, local(place, "b2"), dict(kept, **SMALL_ONLY), sync_type="sync")
    place.write(ROOT + "b", "x", "--wait")
    same(names(place, "kept"), ["a", "b"])


def the_first_backup(place):
    """The journal has no change yet."""
    os.makedirs(place.path("data/viking/default/resources"))
    place.say("data/viking/default/resources/old", "x")
    place.configure([])
    place.start()
    reload(place, local(place, "b1"))
    place.in_sync()
    same(names(place, "b1"), ["old"])


def one_receives_again(place):
    """What it lacked before it only served reads was promised to it, and so is what was written meanwhile."""
    one = flaky("one", place.path("one"), place.say("control", "all down"))
    place.configure([local(place, "b1"), one])
    place.start()
    place.write(ROOT + "before", "x", "--acks", "1")
    only_reads = dict(one, operations=[{"operation": "read", "priority": 1}])
    for items in ([local(place, "b1"), only_reads], [local(place, "b1"), only_reads, local(place, "b2")]):
        same(reload(place, *items)["status"], "done")
        place.write(ROOT + "meanwhile%d" % len(items), "x", "--acks", "1")
    place.say("control", "")
    reload(place, local(place, "b1"), one)
    place.in_sync()
    same(names(place, "one"), ["before", "meanwhile2", "meanwhile3"])


def caches_keep_what_they_have(place):
    """One that is filled from the primary is not filled again; "stale" would tell that it was not asked."""
    cache = {"name": "cache", "backend": "memory", **WITH_READS}
    place.configure([local(place, "b1"), cache])
    place.start()
    place.write(ROOT + "a", "x", "--wait")
    place.in_sync()
    promised = place.status("cache")["promised"]
    same(reload(place, cache, local(place, "b1"), local(place, "b2"))["status"], "done")
    same(place.knarr("read", ROOT + "a"), "x")
    status = place.status("cache")
    same((status["reads"]["hits"], status["promised"]), (1, promised))


def lazy_caches_begin_anew(place):
    """What it had is owed to nobody any more, so it may be old."""
    cache = {"name": "cache", "backend": "memory", **WITH_READS}
    place.configure([cache])
    place.start()
    place.write(ROOT + "a", "x", "--wait")
    place.in_sync()
    same(place.knarr("read", ROOT + "a"), "x")
    same(place.status("cache")["reads"]["hits"], 1)
    same(reload(place, {**cache, "memory": {"refill": "lazy"}})["status"], "done")
    same(place.knarr("read", ROOT + "a"), "x")
    same(place.status("cache")["reads"]["hits"], 0)


def a_hanging_one_goes(place):
    """It is not asked; and it costs the others a moment only, also while it stays."""
    stuck = flaky("stuck", place.path("stuck"), place.say("control", ""))
    place.configure([local(place, "b1"), stuck])
    place.start()
    place.write(ROOT + "a", "x", "--wait")
    place.say("control", "all slow 60000")
    place.write(ROOT + "b", "x", "--acks", "1")
    for items in ([local(place, "b1"), local(place, "b2"), stuck], [dict(stuck, keep_days=1), local(place, "b1")],
                  [local(place, "b1")]):
        began = time.monotonic()
        reload(place, *items)
        place.write(ROOT + "c%d" % len(items), "x", "--acks", "1")
        assert time.monotonic() - began < HANG_SECONDS
    place.write(ROOT + "d", "x", "--wait")
    same(names(place, "b1"), ["a", "b", "c1", "c2", "c3", "d"])
    same(place.stop(), 0)


def excludes_are_followed(place):
    place.configure([local(place, "b1")])
    place.start()
    large = b"x" * (1 << 20) + b"x"
    place.knarr("write", ROOT + "before", "-", "--wait", stdin=large)
    found = reload(place, local(place, "b1", **SMALL_ONLY))["findings"]
    same([f["to"] for f in found], ["excludes[0]: FileOverSizePolicy 1 MiB"])
    place.knarr("write", ROOT + "after", "-", "--wait", stdin=large)
    place.in_sync()
    same(names(place, "b1"), ["before"])  # which keeps its place until it is written
    place.knarr("write", ROOT + "before", "-", "--mode", "append", stdin=b"x")
    place.in_sync()
    same(names(place, "b1"), [])


def removed_files_stay_removed(place):
    """Their tree went and was made again while the backup was down, and policies kept the new file from it then."""
    slow = flaky("slow", place.path("slow"), place.say("control", ""))
    place.configure([slow])
    place.start()
    place.write(ROOT + "tree/a.tmp", "old", "--wait")
    place.say("control", "all down")
    reload(place, dict(slow, excludes=[{"type": "FileExtensionPolicy", "extensions": ["tmp"]}]))
    place.knarr("rm", "-r", ROOT + "tree")
    place.write(ROOT + "tree/b", "x")
    place.write(ROOT + "tree/a.tmp", "new")
    until(lambda: place.status("slow")["state"] == "down", "the backup has dropped the excluded row")
    reload(place, slow)
    place.say("control", "")
    place.in_sync()
    same(content_of(place.path("slow/default/resources/tree/a.tmp")), b"new")


# ---- what is not followed ---------------------------------------------------------------------------


def wrong_files(place):
    place.configure([local(place, "b1")])
    server = place.start()
    place.write_conf('{"storage": {"workspace": "%s", "agfs": {"backups": {"sync_type": "asynch", '
                     '"items": [{"name": "b1"}]}}}}' % place.path("data"))
    done = place.run("--endpoint", place.endpoint(), "reload")
    same(done.returncode, 2)
    has(done.stdout.decode(), "'asynch' is not", "items[0].backend: missing")
    has(done.stderr.decode(), "nothing was changed")
    place.write_conf("{")
    server.send_signal(signal.SIGHUP)
    until(lambda: "not valid JSON" in place.said(), "the log tells it")
    place.knarr("--endpoint", place.endpoint(), "write", ROOT + "a", "--content", "x", "--wait")
    same(names(place, "b1"), ["a"])


def needs_a_restart(place):
    needs_no_worker("the server does not know the directories")
    place.configure([local(place, "b1")])
    place.start()
    old = place.endpoint()
    place.configure([local(place, "b2")], knarr={"endpoint": "ipc://" + place.path("other")})
    done = place.run("--endpoint", old, "reload")
    same(done.returncode, 1)
    has(done.stdout.decode(), "restart   storage.agfs.knarr.endpoint: %s -> ipc://%s" % (
        old, place.path("other")))
    place.knarr("--endpoint", old, "write", ROOT + "a", "--content", "x", "--wait")
    same(names(place, "b1"), ["a"])  # and so nothing was changed
    place.stop()
    place.start()
    place.write(ROOT + "b", "x", "--wait")
    until(lambda: names(place, "b2") == ["a", "b"], "it has both")


def another_name(place):
    """The marker tells that it is the same place."""
    place.configure([local(place, "b1")])
    place.start()
    place.write(ROOT + "a", "x", "--wait")
    same(reload(place, backup("new", place.path("b1")))["status"], "done")
    place.write(ROOT + "b", "x", "--wait")
    same(names(place, "b1"), ["a", "b"])


def another_name_while_down(place):
    """Nobody can tell whose place it is. It alone has a redirected file."""
    needs_no_worker("the server cannot tell a renamed worker from a new worker, and refuses to remove the only keeper")
    def named(name, then=""):
        rule = {"type": "FileExtensionPolicy", "extensions": ["zip"], "target": [name]}
        return [flaky(name, place.path("b1"), place.say("control", then))], {"redirects": [rule]}

    items, agfs = named("old")
    place.configure(items, agfs=agfs)
    place.start()
    place.write(ROOT + "a.zip", "x", "--wait")
    until(lambda: "a.zip" not in place.on_primary(), "it has left the primary")
    items, agfs = named("new", "open fail retry io")
    same(reload(place, *items, agfs=agfs)["status"], "done")
    place.say("control", "")
    until(lambda: place.run("read", ROOT + "a.zip").stdout == b"x", "it can be read again")
    place.in_sync()
    same(place.knarr("read", ROOT + "a.zip"), "x")


# ---- a plan ---------------------------------------------------------------------------------------------


def plans(place):
    """The same with a server and without one; and neither it nor any place is changed."""
    needs_no_worker("the server does not know the directories")
    pdf = {"excludes": [{"type": "FileExtensionPolicy", "extensions": ["pdf"]}]}
    place.configure([local(place, "a"), local(place, "b", **pdf), local(place, "c"), local(place, "d"),
                     local(place, "e")])
    running, new = content_of(place.conf), place.path("new.conf")
    place.configure([local(place, "a", **pdf), local(place, "b"), backup("c", place.path("c2")),
                     backup("other", place.path("d")), local(place, "n")], knarr={"clients_max": 7})
    os.rename(place.conf, new)
    place.write_conf(running.decode())
    same(json.loads(place.knarr("plan", new, "--json"))["files"], 0)
    assert not os.path.exists(place.path("data"))
    place.start()
    place.write(ROOT + "a.pdf", "12345", "--wait")
    place.write(ROOT + "d/b.txt", "123", "--wait")
    before = tree(place.directory)
    found = json.loads(place.knarr("plan", new, "--json"))
    same(place.stop(), 0)
    same(json.loads(place.knarr("plan", new, "--json")), found)
    same({name for name in tree(place.directory) if b"/.knarr" not in name} - set(before), set())
    some = {(b["name"], what): (b[what]["files"], b[what]["bytes"]) for b in found["backups"]
            for what in ("copy", "drop", "move") if b[what]["files"]}
    same(some, {("a", "drop"): (1, 5), ("b", "copy"): (1, 5), ("c", "move"): (2, 8), ("n", "copy"): (2, 8)})
    same([(b["name"], b["was"], b["change"]) for b in found["backups"]],
         [("a", "a", "kept"), ("b", "b", "kept"), ("c", "c", "moved"), ("other", "d", "renamed"),
          ("n", None, "added"), ("e", "e", "removed")])
    has(place.knarr("plan", new), "storage.agfs.knarr.clients_max: 1024 -> 7",
        "knarrd backup rename d other", "copy 2 files, 8 bytes")
    place.write_conf("{}")
    same(place.run("plan", place.path("none.conf")).returncode, 2)


# ---- a crash ------------------------------------------------------------------------------------------


def killed_in_a_reload(place):
    """A little later each time; at the end all that was promised is there."""
    lane = Lane(place.programs, tempfile.mkdtemp(dir=place.directory), acks=1)
    try:
        for number in range(KILLS):
            assert lane.start(), lane.last_words()
            lane.see_primary()
            lane.begin_workload(seed=number, threads=3)
            time.sleep(0.05)
            lane.server.send_signal(signal.SIGHUP)
            time.sleep(0.004 * number)
            lane.kill()
        lane.settle()
        lane.kill(signal.SIGTERM, "stop")
        same(lane.check()[1], [])
    finally:
        lane.close(remove=False)


stories = [
    ("clients notice nothing of %d reloads" % RELOADS, nobody_notices),
    ("uploads and downloads go on over a reload", transfers_go_on),
    ("who waits for backups waits on", waits_go_on),
    ("nobody waits for a backup that was removed", waits_end),
    ("nobody waits for a backup that gets it no more", waits_for_no_removal),
    ("backups come and go", backups_come_and_go),
    ("a backup with the same place stays open", others_are_not_disturbed),
    ("the first backup gets the files that were taken over", the_first_backup),
    ("a backup that did not receive for a while gets all that it lacks", one_receives_again),
    ("a cache keeps what it has over a reload", caches_keep_what_they_have),
    ("a cache that is to be filled lazily begins anew", lazy_caches_begin_anew),
    ("a backup that hangs holds up no reload, and can be removed", a_hanging_one_goes),
    ("a new exclude is followed from then on", excludes_are_followed),
    ("a file that went is not there again when policies change back", removed_files_stay_removed),
    ("a wrong file changes nothing, and all that is wrong is told", wrong_files),
    ("what needs a restart is named, and nothing else is changed", needs_a_restart),
    ("a backup with another name goes on where it was", another_name),
    ("a backup that gets another name while it is down keeps what it has", another_name_while_down),
    ("a plan tells what would change, and changes nothing", plans),
    ("a server that is killed in a reload loses nothing", killed_in_a_reload),
]

if __name__ == "__main__":
    main(stories)

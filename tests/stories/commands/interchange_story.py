#!/usr/bin/python3
"""knarr takes a workspace of OpenViking over.  real_openviking_story.py has the same with OpenViking itself."""

import glob
import json
import os
import shutil
import signal
import socket
import subprocess

import paths  # noqa: F401
from envelope import seal
from support import backup, content_of, flaky, has, main, same, tree, until

QUICK = {"checkpoint_interval_ms": 100}
ROOT = "viking://resources/"
ZIP = {"redirects": [{"type": "FileExtensionPolicy", "extensions": ["zip"], "target": ["b1"]}]}
STATE = {"0.5.0": ("_system/.multiwrite.global.json", "default/resources/.sync_log.json"),
         "0.5.2": ("_system/.multiwrite.json", "_system/_system/partitions", "default/_system/partitions")}


def in_primary(place, *parts):
    return place.path("data/viking", *parts)


def put(path, content):
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path, "wb") as file:
        file.write(content if isinstance(content, bytes) else content.encode())


def openviking_ran(place, version="0.5.0"):
    for name in STATE[version]:
        put(in_primary(place, name + ("" if name.endswith(".json") else "/0/manifest.json")), "{}")


def put_map(place, *names, target="b1"):
    put(in_primary(place, "default/resources/.redirect.json"),
        json.dumps({"version": 1, "entries": {name: {"targets": [target]} for name in names}}))


def restart(place):
    same(place.stop(), 0)
    place.start()


# ---- the comparison -----------------------------------------------------------------------------


def an_openviking_workspace(place):
    """b1 is behind."""
    for name in ("had", "lagging", "unheard"):
        put(in_primary(place, "default/resources", name + ".txt"), name)
    put(place.path("b1/default/resources/had.txt"), "had")
    put(place.path("b1/default/resources/lagging.txt"), "older")
    os.utime(place.path("b1/default/resources/lagging.txt"), (1, 1))
    put(in_primary(place, "backend_meta.json"), "")
    openviking_ran(place)


def it_starts_as_it_is(place):
    an_openviking_workspace(place)
    put(place.path("b1/default/resources/removed.txt"), "b1's")
    place.configure(knarr=QUICK)
    place.start()
    same(place.knarr("read", ROOT + "had.txt"), "had")
    place.in_sync()
    same(tree(place.path("b1/default/resources")),
         {b"had.txt": b"had", b"lagging.txt": b"lagging", b"unheard.txt": b"unheard", b"removed.txt": b"b1's"})
    same(place.status()["held"], 1)
    restart(place)
    same(place.said().count("adopted directories"), 1)


def the_comparison_outlives_a_crash(place):
    an_openviking_workspace(place)
    place.configure([flaky("b1", place.path("b1"), place.say("control", "change fail retry io"))], knarr=QUICK)
    for _ in range(2):
        place.start()
        place.stop(signal.SIGKILL)
    place.say("control", "")
    place.start()
    place.knarr("sync", "retry", "--wait")
    same(tree(place.path("b1/default")), tree(in_primary(place, "default")))


def what_openviking_did_meanwhile_is_taken_over(place):
    """Its record of pending changes is removed: knarr's changes would make that record wrong."""
    put(in_primary(place, "default/_system/users.json"), "{}")
    place.configure(knarr=QUICK)
    place.start()
    for version in STATE:
        place.write(ROOT + "a.txt", "knarr", "--wait")
        same(place.stop(), 0)
        put(in_primary(place, "default/resources/a.txt"), version)
        openviking_ran(place, version)
        place.start()
        done = place.run("read", ROOT + "a.txt")
        same((done.stdout, done.stderr), (version.encode(), b""))
        place.in_sync()
        same(content_of(place.path("b1/default/resources/a.txt")), version.encode())
        same([name for name in STATE[version] if os.path.exists(in_primary(place, name))], [])
        same(os.listdir(place.path("b1/default/_system")), ["users.json"])


def what_is_lacked_is_known_without_our_own_files(place):
    control = place.say("control", "")
    place.configure([flaky("b1", place.path("b1"), control)], knarr=QUICK)
    place.start()
    place.in_sync()  # without a catalog, only a backup with a marker is used
    same(place.stop(), 0)
    place.say("control", "change fail retry io")
    for how in (signal.SIGTERM, signal.SIGKILL):
        place.start()
        place.write(ROOT + "%d/a.txt" % how, "a")
        place.stop(how)
        shutil.rmtree(place.path("data/.knarr"))
    place.say("control", "")
    place.start()
    place.in_sync()
    same(tree(place.path("b1")), tree(in_primary(place)))


# ---- redirected files ---------------------------------------------------------------------------


def local_dir_was_ignored(place):
    """OpenViking's backup is in _backups.  knarr only reads there, and does not need the directory afterwards."""
    former = place.path("data/_backups/b1/default/resources")
    large = os.urandom(3 << 20)
    put(former + "/a.zip", large)
    put(former + "/b.zip", "grown")
    put(former + "/c.zip", "older")
    put(in_primary(place, "default/resources/b.zip"), "small")
    put(in_primary(place, "default/resources/c.zip"), "newer")
    for path in former + "/c.zip", in_primary(place, "default/resources/b.zip"):
        os.utime(path, (1, 1))
    put_map(place, "a.zip", "b.zip", "c.zip")
    openviking_ran(place)
    before = tree(place.path("data/_backups"))
    place.configure(agfs=ZIP, knarr=QUICK)
    place.start()
    place.in_sync()
    same(tree(place.path("data/_backups")), before)
    expected = {b"a.zip": large, b"b.zip": b"grown", b"c.zip": b"newer"}
    assert tree(place.path("b1/default/resources")) == expected
    place.knarr("rm", ROOT + "b.zip")
    place.write(ROOT + "d.zip", "knarr's", "--wait")
    until(lambda: "d.zip" not in place.on_primary(), "the file is redirected")
    same(place.stop(), 0)
    put(former + "/d.zip", "the second time")
    put_map(place, "d.zip")
    openviking_ran(place)
    place.start()
    shutil.rmtree(place.path("data/_backups"))
    place.knarr("get", "-r", ROOT, "got")
    assert tree(place.path("got")) == {b"a.zip": large, b"c.zip": b"newer", b"d.zip": b"the second time"}


def an_old_time_does_not_bring_the_former_file_back(place):
    """A lost file makes every start look again."""
    put(place.path("data/_backups/b1/default/resources/a.zip"), "OpenViking's")
    put(place.path("b1/backend_meta.json"), "")
    put_map(place, "a.zip", "lost.zip")
    place.configure(agfs=ZIP, knarr=QUICK)
    place.start()
    put(place.path("mine/a.zip"), "the client's")
    os.utime(place.path("mine/a.zip"), (1, 1))
    place.knarr("import", "mine", "viking://resources", "--wait")
    until(lambda: "a.zip" not in place.on_primary(), "the file is redirected")
    restart(place)
    same(place.knarr("read", ROOT + "a.zip"), "the client's")


def params_were_ignored(place):
    """By OpenViking 0.5.0.  The backup is plain, and the primary is encrypted."""
    root = os.urandom(32)
    put(place.path("master.key"), root.hex())
    os.chmod(place.path("master.key"), 0o600)
    put(place.path("data/_backups/b1/default/resources/a.zip"), "the only copy")
    put_map(place, "a.zip")
    path = in_primary(place, "default/resources/.redirect.json")
    put(path, seal(root, "/default/resources/.redirect.json", content_of(path)))
    place.configure([{"name": "b1", "backend": "local", "params": {"workspace": place.path("b1")},
                      "encryption": {"enabled": False}}], agfs=ZIP)
    place.write_conf(json.dumps({**json.loads(content_of(place.conf)),
                                 "encryption": {"enabled": True, "local": {"key_file": place.path("master.key")}}}))
    place.start()
    same(place.knarr("read", ROOT + "a.zip"), "the only copy")
    place.in_sync()
    same(content_of(place.path("b1/default/resources/a.zip")), b"the only copy")
    assert b"only copy" not in content_of(in_primary(place, "default/resources/a.zip"))


def a_redirect_without_content_is_reported(place):
    """At every start, until the content is back or the operator gives the file up."""
    put(in_primary(place, "default/resources/a.txt"), "a")
    put(place.path("b1/default/resources/here.zip"), "here")
    put_map(place, "here.zip", "late.zip", "never.zip")
    openviking_ran(place)
    place.configure(agfs=ZIP, knarr=QUICK)
    place.start()
    place.write(ROOT + "new.zip", "the map is written again")
    place.in_sync()
    same(content_of(place.path("b1/default/resources/a.txt")), b"a")
    restart(place)
    same([place.said().count('redirect_lost path="/default/resources/' + name) for name in ("here", "late", "never")], [0, 2, 2])
    has(place.knarr("doctor", name="knarrd", code=1), "redirected files whose content was not found")
    same(place.stop(), 0)
    has(place.refused("export"), "has not found the content of every redirected file", ".knarr-lost.redirect.json")
    put(place.path("b1/default/resources/late.zip"), "late")
    place.start()
    same(place.knarr("read", ROOT + "late.zip"), "late")
    os.remove(in_primary(place, "default/resources/.knarr-lost.redirect.json"))
    restart(place)
    same(place.said().count("redirect_lost"), 5)
    same([place.knarr("read", ROOT + name) for name in ("here.zip", "late.zip")], ["here", "late"])
    place.in_sync()
    place.knarr("doctor", name="knarrd")


def a_target_that_is_not_configured_is_reported(place):
    put(place.path("b2/default/resources/a.zip"), "the only copy")
    put_map(place, "a.zip", target="b2")
    place.configure(knarr=QUICK)
    place.start()
    has(place.said(), 'redirect_lost path="/default/resources/a.zip"', "b2")
    place.configure([backup("b1", place.path("b1")), backup("b2", place.path("b2"))], knarr=QUICK)
    restart(place)
    same(place.knarr("read", ROOT + "a.zip"), "the only copy")
    same(os.path.exists(in_primary(place, "default/resources/.knarr-lost.redirect.json")), False)


# ---- what cannot be read ---------------------------------------------------------------------------


def plant_hostile(place, where, name):
    """Directories, each with something of that name that nobody can read, and a file "a.txt"."""
    rows = {"torn": '{"entries":{"a.txt":{"latest_seq":7,"prim', "alien": "PK\3\4", "array": "[]",
            "deep": "[" * 100000, "number": '{"entries":{"a.txt":{"latest_seq":1e99}}}'}
    for directory, text in rows.items():
        put(in_primary(place, where, directory, name), text)
    put(in_primary(place, where, "directory", name, "inside"), "x")
    for directory in ("pipe", "link", "huge", "socket"):
        os.makedirs(in_primary(place, where, directory))
    os.mkfifo(in_primary(place, where, "pipe", name))
    os.symlink("/dev/zero", in_primary(place, where, "link", name))
    with open(in_primary(place, where, "huge", name), "wb") as file:
        file.truncate(1 << 40)
    with socket.socket(socket.AF_UNIX) as bound:
        bound.bind(in_primary(place, where, "socket", name))
    directories = [*rows, "directory", "pipe", "link", "huge", "socket"]
    for directory in directories:
        put(in_primary(place, where, directory, "a.txt"), directory)
    return directories


def hostile_logs_stop_nothing(place):
    directories = plant_hostile(place, "default/resources", ".sync_log.json")
    os.makedirs(in_primary(place, "_system/.multiwrite.global.json"))
    place.configure(knarr=QUICK)
    place.start()
    place.in_sync()
    same(tree(place.path("b1")), tree(in_primary(place)))
    same([os.listdir(in_primary(place, "default/resources", name)) for name in directories], [["a.txt"]] * len(directories))


def hostile_maps_stop_nothing(place):
    """Of redirects: what they say is not believed, and all that is there stays."""
    directories = plant_hostile(place, "default/resources", ".redirect.json")
    place.configure(knarr=QUICK, agfs={"redirects": [
        {"type": "FileExtensionPolicy", "extensions": ["zip"], "target": ["b1"]}]})
    place.start()
    same(place.said().count('reason=""'), 0)
    for name in directories:
        same(place.knarr("read", "viking://resources/%s/a.txt" % name), name)
        place.write("viking://resources/%s/b.zip" % name, "b")
    place.in_sync()
    until(lambda: not glob.glob(in_primary(place, "default/resources/*/b.zip")), "they leave", 60)
    same(place.stop(), 0)
    place.start()
    for name in directories:
        same(place.knarr("read", "viking://resources/%s/b.zip" % name), "b")
    has(place.run("doctor", name="knarrd").stdout.decode(), "nobody could read: 9")  # "number" is an empty map


# ---- names ---------------------------------------------------------------------------------------------


def nobody_sees_the_bookkeeping(place):
    control = place.say("control", "")
    place.configure([flaky("b1", place.path("b1"), control)], knarr=QUICK)
    place.start()
    place.write("viking://resources/d/a.txt", "latest_seq")
    place.in_sync()
    place.say("control", "change fail retry io")
    place.write("viking://resources/d/a.txt", "latest_seq")
    log = in_primary(place, "default/resources/d/.sync_log.json")
    put(log, "latest_seq")
    put(in_primary(place, "_system/.multiwrite.global.json"), "next_seq")
    before = content_of(log)
    for name in (".path.ovlock", ".exact.ovlock.a.txt.0123", ".redirect.json"):
        put(in_primary(place, "default/resources/d", name), "latest_seq")
    names = [".sync_log.json", ".SYNC_LOG.json", ".redirect.json", ".path.ovlock",
             ".exact.ovlock.a.txt.0123", ".knarr-lost.redirect.json"]
    inside = "viking://resources/d/"
    uris = [inside + name for name in names] + [
        inside + "/.sync_log.json", inside + "./.sync_log.json", inside + "../d/.sync_log.json",
        inside + "%2esync_log.json", inside + ".sync_log.json/", "viking://backend_meta.json",
        "viking://_system/.multiwrite.global.json", "viking://../_system/.multiwrite.global.json",
        "viking://resources/../../_system/.multiwrite.global.json",
        "viking:///_system/.multiwrite.global.json"]
    for uri in uris:
        for words in (["read", uri], ["stat", uri], ["rm", uri], ["rm", "-r", uri], ["ls", uri + "/x"],
                      ["write", uri, "--content", "x"], ["truncate", uri, "0"], ["chmod", "600", uri],
                      ["mv", uri, "viking://resources/stolen"], ["mv", inside + "a.txt", uri],
                      ["mkdir", uri], ["put", place.conf, uri], ["get", uri, place.path("stolen")]):
            done = place.run(*words)
            # Of what a name like %2e means no more is there than of any other.
            assert done.returncode != 0 or b"latest_seq" not in done.stdout, (words, done.stdout)
            assert b"next_seq" not in done.stdout + done.stderr, (words, done)
    for words in (["ls", "-a", inside], ["tree", "-a", "viking://"], ["glob", "**", "-u", "viking://"],
                  ["glob", ".*", "-u", inside], ["glob", "**/.sync_log.json", "-u", "viking://"],
                  ["grep", "latest_seq", "-u", "viking://"], ["grep", "next_seq", "-u", "viking://"]):
        said = place.run(*words).stdout.decode()
        for name in ("sync_log", "ovlock", "redirect", "_system", "backend_meta", "knarr-"):
            assert name not in said.replace("%2esync_log", ""), (words, said)
    same(content_of(log), before)


def nothing_internal_is_put_or_sent(place):
    place.configure(knarr=QUICK)
    place.start()
    for name in ("a.txt", ".sync_log.json", "d/.redirect.json", "d/b.txt"):
        put(place.path("mine", name), "mine")
    place.run("put", "-r", place.path("mine"), "viking://resources/theirs")
    place.write("viking://resources/theirs/c.txt", "c")
    place.in_sync()
    for root in (in_primary(place, "default"), place.path("b1/default")):
        found = subprocess.run(["find", root, "-name", ".*"], capture_output=True, text=True).stdout
        same(found, "")
    same("_system" in os.listdir(place.path("b1")), False)


main([
    ("a workspace of OpenViking starts as it is", it_starts_as_it_is),
    ("the comparison outlives a crash", the_comparison_outlives_a_crash),
    ("what OpenViking did meanwhile is taken over", what_openviking_did_meanwhile_is_taken_over),
    ("what is lacked is known without our own files", what_is_lacked_is_known_without_our_own_files),
    ("redirected files are found although OpenViking ignored local_dir", local_dir_was_ignored),
    ("a client's file with an old time stays", an_old_time_does_not_bring_the_former_file_back),
    ("redirected files are found although OpenViking ignored params", params_were_ignored),
    ("a redirect without content is reported", a_redirect_without_content_is_reported),
    ("a target that is not configured is reported", a_target_that_is_not_configured_is_reported),
    ("hostile logs stop nothing", hostile_logs_stop_nothing),
    ("nor do hostile maps of redirects", hostile_maps_stop_nothing),
    ("nobody sees the bookkeeping", nobody_sees_the_bookkeeping),
    ("nothing internal is put or sent", nothing_internal_is_put_or_sent),
])

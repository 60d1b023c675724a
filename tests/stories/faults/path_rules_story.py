#!/usr/bin/python3
"""Rules by path: a rename into or out of a ruled folder ends with the right copies, and loses no file."""

import glob
import json
import os
import shutil
import signal

import paths  # noqa: F401
from support import backup, content_if_there, has, main, needs_no_worker, same, until

ROOT = "viking://resources/"
FILES = {"small": b"small", "deep/large": b"large" * 40000}
PLACES = {"primary": "data/viking", "a": "a", "b": "b"}


def rule(*folders, **more):
    return {"type": "FilePathPolicy", "paths": [folder if "://" in folder else ROOT + folder for folder in folders], **more}


EXCLUDES = rule("once", "above/once", "s3://scratch"), rule("theirs", account="other")
REDIRECTS = rule("at-a", "above/at-a", target=["a"]), rule("at-b", target=["b"]), rule("at-both", target=["a", "b"])
WANTED = {"twice": "primary a b", "once": "primary a", "at-a": "a", "at-b": "b", "at-both": "a b"}


def configure(place, excludes=EXCLUDES, redirects=REDIRECTS, checkpoint_ms=50):
    place.configure([backup("a", place.path("a")), backup("b", place.path("b"), excludes=excludes)],
                    knarr={"checkpoint_interval_ms": checkpoint_ms}, agfs={"redirects": redirects})


def on(place, name, *path):
    return place.path(PLACES[name], "default/resources", *path)


def lies_on(place, folder, wanted):
    until(lambda: all(content_if_there(on(place, name, folder, file)) == content if name in wanted.split()
                      else not os.path.exists(on(place, name, folder, file)) for name in PLACES for file, content in FILES.items()),
          "%s is on '%s'" % (folder, wanted))


def settles(place, folder, wanted):
    keepers = [] if "primary" in wanted else wanted.split()
    until(lambda: all(len(glob.glob(place.path(name, ".knarr-kept/*"))) == len(FILES) * (name in keepers) for name in "ab"),
          "only %s keep %s" % (keepers, folder))
    lies_on(place, folder, wanted)
    is_readable(place, folder)


def is_readable(place, folder):
    for file, content in FILES.items():
        same(place.knarr("get", "%s%s/%s" % (ROOT, folder, file), "-").encode(), content)


def begin(place, folder, wanted=None, **more):
    configure(place, **more)
    place.start()
    for file, content in FILES.items():
        place.knarr("put", "-", "%s%s/%s" % (ROOT, folder, file), stdin=content)
    settles(place, folder, wanted or WANTED[folder])


def move(place, old, new):
    place.knarr("mv", ROOT + old, ROOT + new)


def lose_primary(place):
    same(place.stop(), 0)
    shutil.rmtree(place.path("data"))
    place.knarr("restore")


def tour(*names):
    def story(place):
        way = "twice once at-b at-a at-both at-b twice at-a once twice".split()
        begin(place, way[0])
        for old, new in zip(way, way[1:]):
            for name in names:
                move(place, old + name, new + name)
            is_readable(place, new)
            settles(place, new, WANTED[new])
            lies_on(place, old, "")
        place.in_sync()
        place.knarr("verify", "--content")
        place.knarr("sync", "status", "--check")
    return story


def parent(place):
    begin(place, "other/at-a", "primary a b")
    move(place, "other", "above")
    settles(place, "above/at-a", "a")
    move(place, "above", "other")
    settles(place, "other/at-a", "primary a b")


def crash(place):
    begin(place, "at-a", checkpoint_ms=600000)
    place.knarr("sync", "pause", "b")
    move(place, "at-a", "at-b")
    place.stop(signal.SIGKILL)
    configure(place)
    place.start()
    is_readable(place, "at-b")
    move(place, "at-b", "twice")
    lies_on(place, "twice", "primary a")
    place.knarr("sync", "resume", "b")
    settles(place, "twice", "primary a b")


def new_target_lags(place):
    begin(place, "at-a")
    place.knarr("sync", "pause", "b")
    move(place, "at-a", "at-b")
    place.knarr("sync", "wait", "--on", "a")
    lose_primary(place)
    place.start()
    lies_on(place, "at-b", "b")
    is_readable(place, "at-b")


def only_taker_is_paused(place):
    begin(place, "at-b")
    place.knarr("sync", "pause", "a")
    place.write(ROOT + "twice/x", "x")
    until(lambda: place.run("status", "--check").returncode == 0, "b has all files")
    move(place, "at-b", "once")
    has(place.knarr("status", "--check", code=1), "lacks 2 files that no other backup has", "(knarr sync resume a)")
    place.knarr("sync", "resume", "a")
    settles(place, "once", WANTED["once"])
    until(lambda: place.run("status", "--check").returncode == 0, "all is well")


def damaged(place):
    begin(place, "twice", "primary a b")
    place.knarr("sync", "pause", "a")
    for file, content in FILES.items():
        os.remove(on(place, "a", "twice", file))
        before = os.stat(on(place, "primary", "twice", file))
        with open(on(place, "primary", "twice", file), "r+b") as rotten:
            rotten.write(content.upper())
        os.utime(rotten.name, ns=(before.st_atime_ns, before.st_mtime_ns))
    move(place, "twice", "once")
    lies_on(place, "once", "primary")
    place.knarr("sync", "resume", "a")
    lies_on(place, "once", "primary a")


def unconfirmed(place):
    needs_no_worker("moves the backup's directory")
    begin(place, "at-a")
    place.in_sync()
    lose_primary(place)
    os.rename(place.path("a"), place.path("away"))
    place.start()
    has(place.run("mv", ROOT + "at-a", ROOT + "at-b").stderr.decode(), "no backup has confirmed")
    os.rename(place.path("away"), place.path("a"))
    until(lambda: place.run("mv", ROOT + "at-a", ROOT + "at-b").returncode == 0, "the rename")
    lies_on(place, "at-b", "b")
    is_readable(place, "at-b")


def explained(place):
    def getters(uri, *more):
        return "".join(fate["name"] for fate in json.loads(place.knarr(*more, "explain", uri, "--json"))["backups"] if fate["gets"])

    begin(place, "once")
    has(place.knarr("explain", ROOT + "once/deep"), "a directory", "excluded by excludes[0]: FilePathPolicy")
    has(place.knarr("explain", ROOT + "at-b/x"), "not on the primary, by redirects[1]: FilePathPolicy")
    same([getters(ROOT + name) for name in ("", "once/x", "once-more/x", "Once/x", "x/once/x", "theirs/x", "at-b")],
         ["ab", "a", "ab", "ab", "ab", "ab", "b"])
    same((getters("s3://scratch/x"), getters(ROOT + "theirs/x", "--account", "other")), ("a", "a"))
    place.in_sync()
    same(place.stop(), 0)
    has(place.knarr("export"), "Remove each FilePathPolicy")


def lifted(place):
    configure(place, excludes=[], redirects=[])
    place.start()
    for folder, apply in ("reloaded", lambda: place.knarr("reload")), ("restarted", lambda: (place.stop(signal.SIGKILL), place.start())):
        configure(place, excludes=[rule(folder)], redirects=[])
        place.knarr("reload")
        place.write(ROOT + folder + "/file", "x")
        place.in_sync()
        same(content_if_there(on(place, "b", folder, "file")), None)
        configure(place, excludes=[rule("reloaded/file")] if folder == "restarted" else [], redirects=[])
        apply()
        until(lambda: place.run("status", "--check").stdout.startswith(b"OK: 2 backups, 0 pending"), "all is well")
        same(content_if_there(on(place, "b", folder, "file")), b"x")
    same(content_if_there(on(place, "b", "reloaded/file")), b"x")  # only plan --apply takes a copy away


def planned(place):
    begin(place, "twice")
    for rules, wanted in ({"excludes": [rule("twice")]}, "primary a"), ({"redirects": [rule("twice", target=["b"])]}, "b"):
        shutil.copy(place.conf, place.path("old.conf"))
        configure(place, **rules)
        has(place.knarr("--config", "old.conf", "plan", place.conf, name="knarrd"), "drop 2 files")
        has(place.knarr("reload"), "FilePathPolicy 'viking://resources/twice'")
        place.knarr("plan", "--apply", "--wait")
        settles(place, "twice", wanted)


def contradictions(place):
    size, extension = {"type": "FileOverSizePolicy", "max_size_mb": 1}, {"type": "FileExtensionPolicy", "extensions": ["zip"]}
    configure(place)
    place.start()
    for other in rule("d"), rule("d/e"), size, extension:
        for exclude, redirect in (rule("d"), other), (other, rule("d")):
            configure(place, [exclude], [{**redirect, "target": ["b"]}])
            done = place.run("reload")
            has((done.stdout + done.stderr).decode(), "would be redirected to 'b', which excludes it")
    configure(place, [rule("d")], [rule("d", target=["a"]), {**size, "target": ["b"]}])
    place.knarr("reload")


if __name__ == "__main__":
    main([
        ("a directory moves from rule to rule", tour("")),
        ("single files move from rule to rule", tour("/small", "/deep/large")),
        ("the parent of a ruled folder is renamed", parent),
        ("the copies follow through a crash, a pause and a second rename", crash),
        ("while the new target lags, a restore finds the files on the old target", new_target_lags),
        ("the check fails while the only backup of a folder is paused", only_taker_is_paused),
        ("a rename into an exclude does not drop the last good copy", damaged),
        ("after a restore, a directory keeps its rule until a target confirms the files", unconfirmed),
        ("explain and export know rules by path", explained),
        ("after the end of an exclude, OK means that the backup has the older files", lifted),
        ("plan, reload and plan --apply know rules by path", planned),
        ("a target must not exclude its files", contradictions),
    ])

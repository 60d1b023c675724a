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


def configure(site, excludes=EXCLUDES, redirects=REDIRECTS, checkpoint_ms=50):
    site.configure([backup("a", site.path("a")), backup("b", site.path("b"), excludes=excludes)],
                   knarr={"checkpoint_interval_ms": checkpoint_ms}, agfs={"redirects": redirects})


def on(site, name, *path):
    return site.path(PLACES[name], "default/resources", *path)


def lies_on(site, folder, wanted):
    until(lambda: all(content_if_there(on(site, name, folder, file)) == content if name in wanted.split()
                      else not os.path.exists(on(site, name, folder, file)) for name in PLACES for file, content in FILES.items()),
          "%s is on '%s'" % (folder, wanted))


def await_placement(site, folder, wanted):
    holders = [] if "primary" in wanted else wanted.split()
    until(lambda: all(len(glob.glob(site.path(name, ".knarr-kept/*"))) == len(FILES) * (name in holders) for name in "ab"),
          "only %s keep %s" % (holders, folder))
    lies_on(site, folder, wanted)
    is_readable(site, folder)


def is_readable(site, folder):
    for file, content in FILES.items():
        same(site.knarr("get", "%s%s/%s" % (ROOT, folder, file), "-").encode(), content)


def begin(site, folder, wanted=None, **more):
    configure(site, **more)
    site.start()
    for file, content in FILES.items():
        site.knarr("put", "-", "%s%s/%s" % (ROOT, folder, file), stdin=content)
    await_placement(site, folder, wanted or WANTED[folder])


def move(site, old, new):
    site.knarr("mv", ROOT + old, ROOT + new)


def lose_primary(site):
    same(site.stop(), 0)
    shutil.rmtree(site.path("data"))
    site.knarr("recover")


def tour(*names):
    def story(site):
        way = "twice once at-b at-a at-both at-b twice at-a once twice".split()
        begin(site, way[0])
        for old, new in zip(way, way[1:]):
            for name in names:
                move(site, old + name, new + name)
            is_readable(site, new)
            await_placement(site, new, WANTED[new])
            lies_on(site, old, "")
        site.in_sync()
        site.knarr("verify", "--content")
        site.knarr("status", "--check")
    return story


def parent(site):
    begin(site, "other/at-a", "primary a b")
    move(site, "other", "above")
    await_placement(site, "above/at-a", "a")
    move(site, "above", "other")
    await_placement(site, "other/at-a", "primary a b")


def crash(site):
    begin(site, "at-a", checkpoint_ms=600000)
    site.knarr("backup", "pause", "b")
    move(site, "at-a", "at-b")
    site.stop(signal.SIGKILL)
    configure(site)
    site.start()
    is_readable(site, "at-b")
    move(site, "at-b", "twice")
    lies_on(site, "twice", "primary a")
    site.knarr("backup", "resume", "b")
    await_placement(site, "twice", "primary a b")


def new_target_lags(site):
    begin(site, "at-a")
    site.knarr("backup", "pause", "b")
    move(site, "at-a", "at-b")
    site.knarr("wait", "--on", "a")
    lose_primary(site)
    site.start()
    lies_on(site, "at-b", "b")
    is_readable(site, "at-b")


def only_taker_is_paused(site):
    begin(site, "at-b")
    site.knarr("backup", "pause", "a")
    site.write(ROOT + "twice/x", "x")
    until(lambda: site.run("status", "--check").returncode == 0, "b has all files")
    move(site, "at-b", "once")
    await_placement(site, "once", "primary")  # the check may pass while b keeps the content
    has(site.knarr("status", "--check", code=1), "lacks 2 files that no other backup has", "remedy: knarr backup resume a")
    site.knarr("backup", "resume", "a")
    await_placement(site, "once", WANTED["once"])
    until(lambda: site.run("status", "--check").returncode == 0, "everything is healthy")


def damaged(site):
    begin(site, "twice", "primary a b")
    site.knarr("backup", "pause", "a")
    for file, content in FILES.items():
        os.remove(on(site, "a", "twice", file))
        before = os.stat(on(site, "primary", "twice", file))
        with open(on(site, "primary", "twice", file), "r+b") as rotten:
            rotten.write(content.upper())
        os.utime(rotten.name, ns=(before.st_atime_ns, before.st_mtime_ns))
    move(site, "twice", "once")
    lies_on(site, "once", "primary")
    site.knarr("backup", "resume", "a")
    lies_on(site, "once", "primary a")


def unconfirmed(site):
    needs_no_worker("moves the backup's directory")
    begin(site, "at-a")
    site.in_sync()
    lose_primary(site)
    os.rename(site.path("a"), site.path("away"))
    site.start()
    site.knarr("mv", ROOT + "at-a", ROOT + "at-b")
    os.rename(site.path("away"), site.path("a"))
    lies_on(site, "at-b", "b")
    is_readable(site, "at-b")


def explained(site):
    def receivers(uri, *more):
        return "".join(entry["name"] for entry in json.loads(site.knarr(*more, "config", "explain", uri, "--json"))["backups"] if entry["gets"])

    begin(site, "once")
    has(site.knarr("config", "explain", ROOT + "once/deep"), "a directory", "excluded by excludes[0]: FilePathPolicy")
    has(site.knarr("config", "explain", ROOT + "at-b/x"), "not on the primary, because of redirects[1]: FilePathPolicy")
    same([receivers(ROOT + name) for name in ("", "once/x", "once-more/x", "Once/x", "x/once/x", "theirs/x", "at-b")],
         ["ab", "a", "ab", "ab", "ab", "ab", "b"])
    same((receivers("s3://scratch/x"), receivers(ROOT + "theirs/x", "--account", "other")), ("a", "a"))
    site.in_sync()
    same(site.stop(), 0)
    has(site.knarr("openviking", "export"), "Remove each FilePathPolicy")


def lifted(site):
    configure(site, excludes=[], redirects=[])
    site.start()
    for folder, apply in ("reloaded", lambda: site.knarr("config", "reload")), ("restarted", lambda: (site.stop(signal.SIGKILL), site.start())):
        configure(site, excludes=[rule(folder)], redirects=[])
        site.knarr("config", "reload")
        site.write(ROOT + folder + "/file", "x")
        site.in_sync()
        same(content_if_there(on(site, "b", folder, "file")), None)
        configure(site, excludes=[rule("reloaded/file")] if folder == "restarted" else [], redirects=[])
        apply()
        until(lambda: site.run("status", "--check").stdout.startswith(b"OK: 2 backups, 0 pending"), "everything is healthy")
        same(content_if_there(on(site, "b", folder, "file")), b"x")
    same(content_if_there(on(site, "b", "reloaded/file")), b"x")  # only config apply takes a copy away


def planned(site):
    begin(site, "twice")
    for rules, wanted in ({"excludes": [rule("twice")]}, "primary a"), ({"redirects": [rule("twice", target=["b"])]}, "b"):
        shutil.copy(site.conf, site.path("old.conf"))
        configure(site, **rules)
        has(site.knarr("--config", "old.conf", "config", "plan", site.conf), "drop 2 files")
        has(site.knarr("config", "reload"), "FilePathPolicy 'viking://resources/twice'")
        site.knarr("config", "apply", "--wait")
        await_placement(site, "twice", wanted)
    has(site.knarr("config", "plan", site.path("old.conf")), "backup 'a'  copy 2 files")  # only the catalog knows these files
    same(site.stop(), 0)
    has(site.knarr("config", "plan", site.path("old.conf")), "backup 'a'  copy 2 files")


def contradictions(site):
    size, extension = {"type": "FileOverSizePolicy", "max_size_mb": 1}, {"type": "FileExtensionPolicy", "extensions": ["zip"]}
    configure(site)
    site.start()
    for other in rule("d"), rule("d/e"), size, extension:
        for exclude, redirect in (rule("d"), other), (other, rule("d")):
            configure(site, [exclude], [{**redirect, "target": ["b"]}])
            done = site.run("config", "reload")
            has((done.stdout + done.stderr).decode(), "would be redirected to 'b', which excludes it")
    configure(site, [rule("d")], [rule("d", target=["a"]), {**size, "target": ["b"]}])
    site.knarr("config", "reload")


if __name__ == "__main__":
    main([
        ("a directory moves from rule to rule", tour("")),
        ("single files move from rule to rule", tour("/small", "/deep/large")),
        ("the parent of a ruled folder is renamed", parent),
        ("the copies follow through a crash, a pause and a second rename", crash),
        ("while the new target lags, a recovery finds the files on the old target", new_target_lags),
        ("the check fails while the only backup of a folder is paused", only_taker_is_paused),
        ("a rename into an exclude does not drop the last good copy", damaged),
        ("after a recovery, a directory leaves its rule while the only holder is away", unconfirmed),
        ("explain and export know rules by path", explained),
        ("after the end of an exclude, OK means that the backup has the older files", lifted),
        ("plan, reload and config apply know rules by path", planned),
        ("a target must not exclude its files", contradictions),
    ])

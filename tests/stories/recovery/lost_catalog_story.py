#!/usr/bin/python3
"""The primary still has its files, but their catalog is lost or outdated. There is one way back: `knarr recover`."""

import glob
import os
import shutil
import signal

import paths  # noqa: F401
from encryption_story import configure as encrypt
from places_story import put_back, start_is_refused
from redirect_story import ROOT, await_released, clients_see, extensions, rule
from remote_story import FAR, Worker
from support import backup, content_of, has, main, replace, same, tree, until

PRIMARY = "data/viking/default/resources"


def begin(site, *names, is_encrypted=False, **contents):
    encrypt(site, *(backup(name, site.path(name)) for name in names), on=is_encrypted)
    site.start()
    for name, content in contents.items():
        site.write(ROOT + name, content)
    site.in_sync()


def lose_catalog(site):
    same(site.stop(), 0)
    shutil.rmtree(site.path("data/.knarr"))


def ends_ok(site, **contents):
    site.start()
    site.in_sync()
    clients_see(site, **contents)
    site.knarr("verify", "--content")
    until(lambda: site.run("status", "--check").returncode == 0, "the status is OK")


def spoil(path):
    """Replace a file by junk that has its size and its time, and no checksums."""
    before = os.stat(path)
    replace(path, "#" * before.st_size)
    os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))


def junk(site):
    begin(site, "b", a="good")
    lose_catalog(site)
    spoil(site.path(PRIMARY, "a"))
    for _ in range(2):
        start_is_refused(site, "catalog", "is lost", "knarr recover")
        has(site.refused("backup", "accept", "primary"), "knarr recover")
    has(site.knarr("doctor", code=1), "knarr recover")
    same(tree(site.path("b/default/resources")), {b"a": b"good"})
    site.knarr("recover")
    ends_ok(site, a="good")
    same(glob.glob(site.path("b/.knarr-aside/*")), [])


def unreadable_junk(site):
    """Its time is new, as that of a later write would be."""
    begin(site, "b", is_encrypted=True, a="good")
    lose_catalog(site)
    replace(site.path(PRIMARY, "a"), "#" * 200)
    os.utime(site.path(PRIMARY, "a"), (2e9, 2e9))
    site.knarr("recover")
    ends_ok(site, a="good")


def write_only_to_the_primary(site):
    """The renamed file has an earlier time than the file that it replaces. Return the files."""
    site.knarr("backup", "pause", "b")
    site.write(ROOT + "a", "second")
    site.write(ROOT + "new", "new")
    site.knarr("mv", ROOT + "earlier", ROOT + "c")
    site.write(ROOT + "earlier", "again")
    return {"a": "second", "c": "backdated", "earlier": "again", "new": "new"}


def unreplicated(site, is_encrypted=False):
    begin(site, "b", is_encrypted=is_encrypted, earlier="backdated", a="first", c="first")
    contents = write_only_to_the_primary(site)
    lose_catalog(site)
    for _ in range(2):
        has(site.knarr("recover"), "unknown (4)")
    ends_ok(site, **contents)


def outdated(site):
    begin(site, "b", earlier="backdated", a="first", c="first", gone="gone")
    same(site.stop(), 0)
    shutil.copytree(site.path("data/.knarr"), site.path("older"), ignore=shutil.ignore_patterns("*.sock"))
    site.start()
    site.knarr("rm", ROOT + "gone")
    site.in_sync()
    contents = write_only_to_the_primary(site)
    same(site.stop(), 0)
    put_back(site, "older", "data/.knarr")
    start_is_refused(site, "is older than the files", "knarr recover")
    site.knarr("recover")
    ends_ok(site, **contents)


def redirected_to_a_worker(site):
    """Only catalog.db is gone, and the worker is not there at the start."""
    site.configure([FAR], agfs={"redirects": [rule(extensions("zip"), "far")]})
    site.start()
    worker = Worker(site)
    site.write(ROOT + "a.zip", "only", "--wait")
    await_released(site, "a.zip")
    worker.stop()
    same(site.stop(), 0)
    for path in glob.glob(site.path("data/.knarr/catalog.db*")):
        os.remove(path)
    start_is_refused(site, "knarr recover")
    worker.start()
    site.knarr("recover")
    same(site.on_primary(), [])
    ends_ok(site, **{"a.zip": "only"})


def renamed_in_the_journal(site):
    """The journal has survived, but only the catalog knew which content the renamed file has."""
    site.configure(agfs={"redirects": [rule(extensions("zip"), "b1")]}, knarr={"checkpoint_interval_ms": 3600000})
    site.start()
    site.write(ROOT + "a.zip", "only", "--wait")
    await_released(site, "a.zip")
    site.knarr("backup", "pause", "b1")
    site.knarr("mv", ROOT + "a.zip", ROOT + "b.zip")
    site.stop(signal.SIGKILL)
    for path in glob.glob(site.path("data/.knarr/catalog.db*")):
        os.remove(path)
    site.knarr("recover")
    ends_ok(site, **{"a.zip": "only"})


def without_history(site):
    """The backup is new only to the catalog, so it must not take all files for older ones."""
    site.configure([backup("b", site.path("b"), history=False)])
    site.start()
    for name, content in ("earlier", "backdated"), ("a", "first"), ("c", "first"):
        site.write(ROOT + name, content, "--wait")
    contents = write_only_to_the_primary(site)
    same(site.stop(), 0)
    site.rebuild_catalog()
    ends_ok(site, **contents)
    for name, content in contents.items():
        same(content_of(site.path("b/default/resources", name)).decode(), content)


def absent_backup(site):
    """An empty mount point may stand for a good backup. Only the operator knows that it does not."""
    begin(site, "b", a="good")
    lose_catalog(site)
    os.rename(site.path("b"), site.path("away"))
    os.mkdir(site.path("b"))
    start_is_refused(site, "knarr recover")
    has(site.refused("recover"), "Is its disk mounted?", "knarr backup remove b --force")
    same(os.listdir(site.path("b")), [])
    site.knarr("backup", "remove", "b", "--force")
    site.start()
    clients_see(site, a="good")


def new_disk(site):
    """The backup died with the catalog, so its new disk has no manifest yet."""
    begin(site, "b", a="good")
    lose_catalog(site)
    shutil.rmtree(site.path("b"))
    site.knarr("backup", "accept", "b")
    has(site.run("recover").stdout.decode(), "unknown (1)")
    ends_ok(site, a="good")


def nothing_to_protect(site):
    site.configure([{"name": "cache", "backend": "memory"}])
    site.start()
    site.write(ROOT + "a", "first")
    same(site.stop(), 0)
    shutil.copytree(site.path("data/.knarr"), site.path("older"), ignore=shutil.ignore_patterns("*.sock"))
    shutil.rmtree(site.path("data/.knarr"))
    site.start()
    has(site.logged(), "catalog_lost")
    site.write(ROOT + "a", "second")
    same(site.stop(), 0)
    put_back(site, "older", "data/.knarr")
    site.start()
    clients_see(site, a="second")
    assert os.path.exists(site.path("data/.knarr.old-1"))


def interrupted_first_start(site):
    """The primary has its marker, and the catalog knows next to nothing yet."""
    site.configure()
    site.server_environment = {"KNARR_FAULT": "call=rename path=viking/.knarr-place when=1 do=kill-after"}
    same(site.spawn().wait(), -signal.SIGKILL)
    site.server_environment = {}
    site.start()
    site.write(ROOT + "a", "good", "--wait")
    same(content_of(site.path("b1/default/resources/a")), b"good")


stories = [
    ("a start without a catalog refuses, so no junk reaches a backup", junk),
    ("the recovery replaces a newer file that cannot be decrypted", unreadable_junk),
    ("the recovery keeps writes that no backup has, also if it is repeated", unreplicated),
    ("the recovery keeps encrypted writes that no backup has", lambda site: unreplicated(site, is_encrypted=True)),
    ("an outdated catalog takes the same way back", outdated),
    ("the recovery finds a file that is redirected to a worker", redirected_to_a_worker),
    ("a redirected file gets its former name back if no backup has got the rename", renamed_in_the_journal),
    ("a backup without history gets the writes that it has missed", without_history),
    ("an absent backup counts until the operator gives it up", absent_backup),
    ("the recovery keeps all files if the only backup is new", new_disk),
    ("without a backup that keeps a manifest, the start imports the files", nothing_to_protect),
    ("an interrupted first start is no lost catalog", interrupted_first_start),
]

if __name__ == "__main__":
    main(stories)

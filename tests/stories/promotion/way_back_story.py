#!/usr/bin/python3
"""A former primary becomes a backup. It has no manifest, or one that its time as the primary has outdated."""

import contextlib
import json
import os
import shutil

import paths  # noqa: F401
import encryption_story
from promote_story import is_healthy, stored
from redirect_story import extensions, rule
from support import backup, content_of, has, main, same, until
from versions_story import moment

LOG = os.urandom(200000)
AS_BACKUP = {"same": b"same", "rewritten": b"equal", "changed": b"first", "log": LOG, "d/removed": b"precious", "renamed": b"moves",
             "busy": b"1", "doomed": b"1", "late": b"1"}
AS_PRIMARY = {"same": b"same", "rewritten": b"equal", "changed": b"second", "log": LOG + b"tail", "new-name": b"moves",
              "busy": b"22", "doomed": b"22", "late": b"1", "added": b"22"}
AT_LAST = {**{name: AS_PRIMARY[name] for name in AS_PRIMARY if name != "doomed"}, "busy": b"333", "late": b"333", "added": b"333"}


def put(site, files, *names):
    for name in names or files:
        site.knarr("put", "-", name, stdin=files[name])


def serves(site, files):
    site.knarr("get", "-r", "viking://resources", site.path("got"))
    found = {os.path.relpath(os.path.join(here, name), site.path("got")): content_of(os.path.join(here, name))
             for here, _, names in os.walk(site.path("got")) for name in names}
    shutil.rmtree(site.path("got"))
    same({name: found[name][-9:] for name in found}, {name: files[name][-9:] for name in files})


def is_clean(site):
    """Assert that nothing is damaged, and that no file was held or set aside."""
    is_healthy(site)
    for item in json.loads(site.knarr("status", "--json"))["backups"]:
        has(site.knarr("backup", "prune", item["name"]), "othing")


def promote_and_stop(site, name):
    """Promote a backup, and leave the former primary as it is before its first session."""
    same(site.stop(), 0)
    site.server_environment["KNARR_FAULT"] = "call=point:promotion_committed do=kill"
    site.start()
    site.server_environment.clear()
    site.knarr("promote", name, "--yes")
    site.stop()


@contextlib.contextmanager
def away(site, place):
    os.rename(site.path(place), site.path("drawer"))
    yield
    os.rename(site.path("drawer"), site.path(place))


def change_as_backup(site):
    """Return a time when the files were AS_BACKUP."""
    site.write("changed", "oldest")
    site.in_sync()
    put(site, AS_BACKUP)
    return moment(site)


def change_as_primary(site):
    """Return a time when a file existed that no later state has."""
    site.write("brief", "x")
    during = moment(site)
    site.knarr("rm", "brief")
    put(site, AS_PRIMARY, "rewritten", "changed", "busy", "doomed", "added")
    site.write("log", "tail", "--append")
    site.knarr("rm", "-r", "d")
    site.knarr("mv", "renamed", "new-name")
    return during


def overtake(site):
    """Change the files to AT_LAST. One of them gets an earlier time than it had."""
    put(site, AT_LAST, "busy", "late")
    with open(site.path("added"), "wb") as file:
        file.write(AT_LAST["added"])
    os.utime(site.path("added"), (1e9, 1e9))
    site.knarr("put", site.path("added"), "added")
    site.knarr("rm", "doomed")


def has_honest_history(site, before, during, name="former-primary"):
    def read(path, at):
        done = site.run("cat", path, "--at", at, "--from", name)
        return done.stdout if done.returncode == 0 else None

    for path in "same", "rewritten", "renamed", "late":
        same(read(path, before), AS_BACKUP[path], path)
    for path in "changed", "d/removed", "busy", "doomed":
        same(read(path, before), None, path)
    assert read("log", before) in (LOG, None)
    versions = json.loads(site.knarr("versions", "changed", "--from", name, "--json"))
    same([read("changed", version["since"]) for version in versions], [b"second", None, b"oldest"])
    said = site.run("restore", "--all", "--at", during, "--from", name, "--dry-run", "--overwrite")
    same(said.returncode, 1)
    has((said.stdout + said.stderr).decode(), "brief")


def outdate_manifest(site):
    """Promote 'new', change its files, and go back. Return the two times."""
    site.start()
    before = change_as_backup(site)
    site.knarr("promote", "new", "--yes")
    during = change_as_primary(site)
    promote_and_stop(site, "former-primary")
    return before, during


def keeping(site):
    return backup("new", site.path("new"), keep_days=7)


def way_back(site):
    before, during = outdate_manifest(site)
    quiet = [name for name in AT_LAST if AT_LAST[name] == AS_PRIMARY[name]]
    inodes = [os.stat(stored(site, "new", name)).st_ino for name in quiet]
    with away(site, "new"):
        site.start()
        overtake(site)
    is_clean(site)
    same([os.stat(stored(site, "new", name)).st_ino for name in quiet], inodes, "no file was copied")
    has_honest_history(site, before, during)
    until(lambda: b"demoted" not in content_of(site.path("new/.knarr-place")), "the comparison has ended")
    same(site.stop(), 0)
    shutil.rmtree(site.path("data"))
    site.knarr("recover")
    site.start()
    serves(site, AT_LAST)


def plain(site):
    site.configure([keeping(site)])
    way_back(site)


def encrypted(site):
    encryption_story.configure(site, keeping(site))
    way_back(site)


def first_time(site):
    site.configure([backup("new", site.path("new"))])
    site.start()
    put(site, AS_PRIMARY)
    promote_and_stop(site, "new")
    with away(site, "data/viking"):
        site.start()
        overtake(site)
    is_clean(site)


def new_key(site):
    """A new key changes the stored bytes, but neither size nor time."""
    encryption_story.begin(site, keeping(site))
    site.write("a", "first")
    before = moment(site)
    site.knarr("promote", "new", "--yes")
    site.knarr("key", "rotate")
    site.knarr("config", "apply", "--wait")
    promote_and_stop(site, "former-primary")
    with away(site, "new"):
        site.start()
        site.write("a", "second")
    is_clean(site)
    same(site.knarr("cat", "a", "--at", before), "first")


def early_loss(site):
    site.configure([keeping(site)])
    _, during = outdate_manifest(site)
    shutil.rmtree(site.path("data"))
    has(site.refused("promote", "former-primary", "--yes"), "has just been the primary", "knarr recover --unlisted")
    has(site.refused("recover"), "has just been the primary", "knarr recover --unlisted")
    same(site.run("recover", "--at", during, "--to", site.path("out")).returncode, 1)
    site.run("recover", "--unlisted")
    site.start()
    serves(site, AS_PRIMARY)
    is_clean(site)


def lost_tombstones(site):
    """The catalog is lost while 'new' is the primary, so nothing tells of a file that came and went."""
    site.configure([keeping(site)])
    site.start()
    site.write("a", "x", "--wait")
    site.knarr("promote", "new", "--yes")
    site.write("brief", "x")
    during = moment(site)
    site.knarr("rm", "brief")
    site.in_sync()
    same(site.stop(), 0)
    site.rebuild_catalog()
    site.start()
    site.knarr("promote", "former-primary", "--yes")
    is_clean(site)
    site.refused("restore", "--all", "--at", during, "--from", "former-primary", "--dry-run")


def unreleased(site):
    """The story puts the file back, as if the promotion had come just before its release."""
    site.configure([backup("new", site.path("new")), backup("cold", site.path("cold"))],
                   agfs={"redirects": [rule(extensions("zip"), "cold")]})
    site.start()
    site.write("a.zip", "one")
    until(lambda: not os.path.exists(stored(site, "data/viking", "a.zip")), "the file has left the primary")
    promote_and_stop(site, "new")
    shutil.copy2(stored(site, "cold", "a.zip"), stored(site, "data/viking", "a.zip"))
    site.start()
    is_clean(site)
    assert not os.path.exists(stored(site, "data/viking", "a.zip"))
    same(site.knarr("cat", "a.zip"), "one")


def old_map(site):
    site.configure([backup("new", site.path("new")), backup("cold", site.path("cold"))],
                   knarr={"checkpoint_interval_ms": 100}, agfs={"redirects": [rule(extensions("zip"), "cold")]})
    site.start()
    site.write("d/a.zip", "one")
    until(lambda: os.path.exists(stored(site, "data/viking", "d/.redirect.json")), "the directory has a map")
    site.knarr("promote", "new", "--yes")
    site.knarr("rm", "-r", "d")
    site.write("d", "a file")
    is_clean(site)


if __name__ == "__main__":
    main([("an outdated manifest causes no alarm, and its history returns with a gap", plain),
          ("the same with encryption", encrypted),
          ("clients may overtake the first comparison of a former primary", first_time),
          ("a file that has got a new key on the primary stays a version", new_key),
          ("a recovery does not believe an outdated manifest", early_loss),
          ("without the tombstones, the history does not claim the time as the primary", lost_tombstones),
          ("a redirected file that was not released yet leaves the former primary", unreleased),
          ("an old map of redirected files does not keep its directory alive", old_map)])

"""promotion - a server with two backups, and checks of its state after a promotion."""

import json
import os

from support import backup, same, until
from support.versions import moment

FILES = {"a": b"first", "dir/b": b"second", "dir/large": os.urandom(2 << 20), "empty": b""}


def two_backups(site, **more):
    return [backup("usb", site.path("usb")), backup("new", site.path("new"), keep_days=7, **more)]


def fill(site):
    for name, content in FILES.items():
        site.knarr("put", "-", name, stdin=content)
    site.knarr("mkdir", "hollow")
    site.in_sync()


def begin(site, **more):
    site.configure(two_backups(site), **more)
    site.start()
    fill(site)


def stored(site, place, name=""):
    return site.path(place, "default/resources", name)


def inodes(site, *places):
    return [os.stat(stored(site, place, name)).st_ino for place in places for name in FILES]


def backups(site):
    return [item["name"] for item in json.loads(site.knarr("status", "--json"))["backups"]]


def serves_files(site):
    for name, content in FILES.items():
        same(site.run("cat", name).stdout == content, True, name)


def is_healthy(site):
    site.in_sync()
    site.knarr("verify", "--content")
    until(lambda: site.run("status", "--check").returncode == 0, "the check passes")


PAST = {"letter": b"dear Bob", "edited": b"first", "dir/large": FILES["dir/large"], "same": b"same"}


def make_past(site):
    """Leave versions on the backups, and return the time at which the files were PAST."""
    for name, content in PAST.items():
        site.knarr("put", "-", name, stdin=content)
    before = moment(site)
    site.knarr("rm", "letter")
    site.knarr("rm", "-r", "dir")
    site.write("edited", "second")
    moment(site)
    return before


def holders(site, name):
    """Return who has each version, the newest first. Without a backup, the command doubts that the list is complete."""
    return [version["backup"] for version in json.loads(site.run("versions", name, "--json").stdout) if not version["removed"]]


def shows_past(site, before, holder="primary"):
    assert {"letter", "dir", "dir/large"} <= {entry["uri"].partition("resources/")[2] for entry in json.loads(site.run("ls", "--deleted", "-r", "--json", ".").stdout)}
    same(holders(site, "letter"), [holder])
    assert all(holder in names for names in holders(site, "edited")) and len(holders(site, "edited")) == 2
    for name, content in PAST.items():
        done = site.run("cat", name, "--at", before)
        same((done.returncode, done.stderr, done.stdout == content), (0, b"", True), name)


def restores_past(site, before):
    site.knarr("restore", "letter")
    site.knarr("restore", "dir")
    site.knarr("restore", "edited", "--at", before, "--overwrite", "--yes")
    for name, content in PAST.items():
        same(site.run("cat", name).stdout == content, True, name)

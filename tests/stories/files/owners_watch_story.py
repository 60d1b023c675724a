"""A watcher stores the owners, ACLs and user.* attributes of its folder, and `knarr stat` shows them."""

import json
import os
import struct

import pytest

from support import LeftOut, has, needs_root, until
from support.folders import MANY, await_finding, await_ok, folder, keeping, remove, rename, stopped, watching
from support.health import ends_ok, expect
from support.metadata import UNKNOWN
from support.trees import URI, make, on, serve
from support.versions import moment
from support import metadata

LARGE = os.urandom(1 << 20) + b"more"
OTHER = "knarr.owner: 54321\nknarr.group: 54322\n"
SHARED = "knarr.acl: u::rw-,u:54321:rw-,g::---,m::rw-,o::---\n"


def rows(site):
    """Return {name: (mode, attributes)} of the folder's copy. The top has the name ""."""
    _, *entries = metadata.Client(site, is_watcher=False).ask("LIST", "viking://resources", "", 1000, 10000, 1, 1)
    return {entry[6][len("copy/"):]: (entry[MODE], (entry + [b""] * 2)[8].decode()) for entry in entries if entry[6].startswith("copy")}


MODE = 3


def lines(site, name):
    return rows(site).get(name, (0, None))[1]


def give_away(site, *names):
    needs_root()
    for name in names:
        os.chown(site.path("source", name), 54321, 54322, follow_symlinks=False)


def set_xattr(site, name, key, value):
    try:
        os.setxattr(site.path("source", name), key, value)
    except OSError as error:
        raise LeftOut("needs a disk that stores %s: %s" % (key, error))


def share(site, name, rights=6, kind="access"):
    """Let the owner and the user 54321 in, and nobody else."""
    entries = (1, rights, -1), (2, rights, 54321), (4, 0, -1), (16, rights, -1), (32, 0, -1)
    set_xattr(site, name, "system.posix_acl_" + kind, struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *each) for each in entries))


def changes(site):
    """Return the number of changes that the backup has got."""
    site.knarr("wait")
    status = site.status()
    return status["applied"] + status["superseded"]


def inodes(site, *names):
    return [os.stat(on(site, place, name)).st_ino for place in ("primary", "b1") for name in names]


def test_the_first_copy_stores_what_is_unusual(site):
    make(site, {"mine": b"m", "theirs": b"t", "large": LARGE, "dir/shared": b"s", "drop/tagged": b"t", "closed": b"c"})
    os.symlink("mine", site.path("source/link"))
    give_away(site, "theirs", "large", "link", "dir")
    share(site, "dir/shared")
    set_xattr(site, "drop/tagged", "user.tags", b"red")
    os.chmod(site.path("source/drop"), 0o1777)
    os.chmod(site.path("source/closed"), 0)
    watching(site, {})
    site.knarr("wait")
    assert rows(site) == {
        "": (0o755, "knarr.usual-owner: 0(root)\nknarr.usual-group: 0(root)\n"),
        "mine": (0o644, ""),
        "theirs": (0o644, OTHER),
        "large": (0o644, OTHER),
        "link": (0o644, "symlink: true\n" + OTHER),
        "dir": (0o755, OTHER),
        "dir/shared": (0o600, SHARED),
        "drop": (0o755, "knarr.mode: 1777\n"),
        "drop/tagged": (0o644, "knarr.xattr: user.tags=cmVk\n"),
        "closed": (0o400, "knarr.mode: 0000\n")}
    before = changes(site)
    with stopped(site):
        pass
    assert changes(site) in (0, before)


def test_a_change_of_metadata_sends_no_content_and_an_append_keeps_it(site):
    make(site, {"small": b"s", "log": b"l" * 100000, "large": LARGE, "dir/inner": b"i"})
    os.symlink("small", site.path("source/link"))
    watching(site, {})
    site.knarr("wait")
    before = inodes(site, "small", "large", "link")
    names = "small", "log", "large", "link", "dir", ""
    give_away(site, *names)
    until(lambda: all(lines(site, name).endswith(OTHER) for name in names), "the events bring the owners")
    has(lines(site, ""), "knarr.usual-owner: 0(root)")
    site.knarr("wait")
    assert inodes(site, "small", "large", "link")[:3] == before[:3]
    for name in "log", "large":
        with open(site.path("source", name), "ab") as file:
            file.write(b"more")
    with stopped(site):
        os.chown(site.path("source/small"), 0, 0)
        os.chmod(site.path("source"), 0o700)
    site.knarr("wait")
    assert [lines(site, name) for name in ("small", "log", "large")] == ["", OTHER, OTHER]
    assert rows(site)[""][0] == 0o700
    ends_ok(site)

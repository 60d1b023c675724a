"""One backup of an encrypted primary was plain. Once it is encrypted, too, it keeps no hash that would confirm a guess."""

import contextlib
import hashlib
import pathlib

import pytest

from support import ROOT, backup, encryption, until
from support.redirects import extensions, rule
from support.workers import FAR, Worker


def leaks(site, contents):
    found = []
    for path in pathlib.Path(site.directory).rglob("*"):
        with contextlib.suppress(OSError):  # not a file, or no longer
            stored = path.read_bytes()
            found += [(str(path), text) for text in contents if hashlib.sha256(text.encode()).digest() in stored]
    return found


@pytest.mark.parametrize(("where", "keep_days", "name"), [
    ("disk", 30, "copied"), ("disk", 30, "excluded.tmp"), ("disk", 30, "redirected.zip"), ("disk", 0, "redirected.zip"),
    ("worker", 30, "copied"), ("worker", 0, "excluded.tmp"), ("worker", 30, "redirected.zip")])
def test_the_plain_hashes_go_with_the_last_plain_version(site, where, keep_days, name):
    """Each kind of file is alone, because the sweep for one would also erase the hashes of the others."""
    disk = backup("far", site.path("far"), keep_days=keep_days)
    item = {**(disk if where == "disk" else FAR), "encryption": {"enabled": False}, "excludes": [extensions("tmp")]}
    encryption.begin(site, item, agfs={"redirects": [rule(extensions("zip"), "far")]})
    if where == "worker":
        Worker(site, backup=disk)
    names = name, "removed.tmp"
    for each in names:
        site.write(ROOT + each, each)
    site.in_sync()
    site.knarr("rm", "removed.tmp")
    site.in_sync()
    assert leaks(site, names)
    site.knarr("config", "unset", "backup.far.encryption")
    output = site.knarr("key", "encrypt")
    site.write(ROOT + "later", "an idle backup lets nothing expire")
    site.in_sync()
    if where == "worker":
        encryption.follow_advice(site, output)
    elif keep_days > 0:
        site.knarr("backup", "prune", "far", "--versions-before", "0s", "--yes")
    until(lambda: not leaks(site, names), "the hashes go")
    assert site.knarr("cat", name) == name
    site.knarr("verify", "--content")

"""One backup of an encrypted primary was plain. Once it is encrypted, too, it keeps no hash that would confirm a guess."""

import contextlib
import hashlib
import os
import pathlib

import pytest

from support import ROOT, backup, encryption, until
from support.redirects import extensions, rule
from support.workers import FAR, Worker


def leaks(site, contents):
    found = []
    # Unlike rglob(), walk() goes on if a directory vanishes, as the intake log does.
    for path in (pathlib.Path(directory, name) for directory, _, names in os.walk(site.directory) for name in names):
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


@pytest.mark.parametrize(("where", "keep_days", "order"), [
    ("disk", 0, "removed before"), ("disk", 30, "removed before"), ("disk", 30, "removed after"), ("worker", 0, "removed after"),
    ("disk", 0, "stays"), ("disk", 30, "removed after, with a damaged index"),
    ("disk", 30, "removed after, with no room for an index")])
def test_the_plain_hash_of_an_excluded_file_goes_although_no_copy_was_plain(site, where, keep_days, order):
    disk = backup("far", site.path("far"), keep_days=keep_days)
    encryption.begin(site, {**(disk if where == "disk" else FAR), "encryption": {"enabled": False}, "excludes": [extensions("tmp")]})
    if where == "worker":
        Worker(site, backup=disk)

    def write(name):
        site.write(ROOT + name, name)
        site.in_sync()

    write("secret.tmp")
    assert leaks(site, ["secret.tmp"])
    if order == "removed before":
        site.knarr("rm", "secret.tmp")
        write("other.tmp")
        site.knarr("rm", "other.tmp")
        site.in_sync()
    if order.endswith("damaged index"):
        index = pathlib.Path(site.path("data/.knarr/index-keyed"), os.listdir(site.path("far/.knarr-index"))[0])
        index.mkdir(parents=True)
        (index / "catalog.db").write_text("damage" * 1000)
    obstacle = pathlib.Path(site.path("data/.knarr/index-keyed"))
    if order.endswith("no room for an index"):
        obstacle.touch()
    site.knarr("config", "unset", "backup.far.encryption")
    if obstacle.is_file():
        until(lambda: "index-keyed" in site.knarr("status"), "the status says why the backup waits")
    assert site.stop() == 0
    if obstacle.is_file():
        obstacle.unlink()
    site.start()
    write("encrypted from the start")
    if order.startswith("removed after"):
        site.knarr("rm", "secret.tmp")
    if order == "stays":  # no other order needs the conversion, whose sweep would hide a fault
        site.knarr("key", "encrypt")
    write("an idle backup lets nothing expire")
    if keep_days > 0:
        site.knarr("backup", "prune", "far", "--versions-before", "0s", "--yes")
    until(lambda: not leaks(site, ["secret.tmp"]), "the hash goes")

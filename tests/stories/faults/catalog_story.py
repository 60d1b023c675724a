#!/usr/bin/python3
"""The catalog knows every file, the hash decides, and only a client's change destroys bytes."""

import contextlib
import hashlib
import json
import os
import random
import shutil
import signal
import sqlite3
import sys

sys.dont_write_bytecode = True

import paths  # noqa: F401
import encryption_story
import rows
from read_story import reading
from repair_story import PRIMARY, ROOT, at, begin, edit, put, repair, rot, settle
from support import PATIENCE_SECONDS, backup, content_if_there, content_of, has, main, same, until, without_checksums

MIB = 1 << 20
LARGE = random.Random(1).randbytes(2 * MIB + 5)
HUGE = random.Random(2).randbytes(17 * MIB)  # not proved before the first byte


def pdf_to(*targets):
    return {"redirects": [{"type": "FileExtensionPolicy", "extensions": ["pdf"], "target": list(targets)}]}


def backups(place, *names):
    return [backup(name, place.path(name)) for name in names]


def create(path, content):
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path, "wb") as file:
        file.write(content)


def forge(path, content):
    """Other bytes with the old time, and without checksums."""
    before = os.stat(path)
    create(without_checksums(path), content)
    os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))


def recorded(place):
    return rows.recorded(place.endpoint(), lambda: place.servers[-1].poll() is None)


def rows_are_right(place, key=None):
    until(lambda: all(row.sha256 for row in recorded(place).values()), "every file has a hash")
    same(rows.differences(recorded(place), rows.on_disk(place.path(PRIMARY), key)), {})


def set_aside(place, name):
    """The content of the files that `prune` lists as set aside."""
    root = place.path(PRIMARY if name == "primary" else name)
    return sorted(content_if_there(root + one["path"]) or b"" for one in json.loads(place.knarr("prune", name, "--json"))
                  if one["state"] == "aside")


def read(place, name, *more):
    done = place.run("read", ROOT + name, *more)
    same(done.returncode, 0, done.stderr)
    return done.stdout


def await_content(place, where, name, content):
    until(lambda: content_if_there(at(place, where, name)) == content, "%s is right on %s" % (name, where))


# ---- rows ----------------------------------------------------------------------------------------


def large_rename(place):
    for number in range(4200):
        create(at(place, PRIMARY, "old/f%d" % number), b"%d" % number)
    place.configure()
    place.start()
    place.in_sync()
    place.knarr("mv", ROOT + "old", ROOT + "new", "--wait")
    place.stop(signal.SIGKILL)
    place.start()
    rows_are_right(place)
    place.in_sync()
    os.remove(at(place, PRIMARY, "new/f7"))
    place.refused("cat", ROOT + "new/f7")
    until(lambda: place.status()["missing"] == 1, "the loss is noticed")
    has(place.knarr("prune", "b1", "--yes"), "0 files")
    place.knarr("restore", "b1", "--missing")
    same(read(place, "new/f7"), b"7")
    place.knarr("rm", "-r", ROOT + "new")
    same(recorded(place), {})


def tombstones(place):
    def after_a_stop():
        same(place.stop(), 0)
        with contextlib.closing(sqlite3.connect("file:%s?immutable=1" % place.path("data/.knarr/catalog.db"), uri=True)) as db:
            found = [path for path, in db.execute("SELECT path FROM file WHERE kind = 2 ORDER BY path")]
        place.start()
        return [path.decode().removeprefix("/default/resources/") for path in found]

    begin(place)
    put(place, "d/a", b"a")
    put(place, "b", b"b")
    place.knarr("sync", "pause", "b2")
    place.knarr("mv", ROOT + "d", ROOT + "e")
    place.knarr("rm", ROOT + "b")
    same(after_a_stop(), ["b", "d", "d/a"])
    place.knarr("sync", "resume", "b2")
    place.in_sync()
    put(place, "later", b"")
    same(after_a_stop(), [])


def every_change(place, key=None):
    for name, content in ("small", b"one"), ("large", LARGE):
        put(place, name, content)
        place.write(ROOT + name, "more", "--append")
        place.knarr("cp", ROOT + name, ROOT + name + "-cut")
        place.knarr("truncate", ROOT + name + "-cut", str(len(content) - 1))
        place.knarr("chmod", "600", ROOT + name)
        place.knarr("mv", ROOT + name, ROOT + "d/" + name)
    rows_are_right(place, key)
    place.stop(signal.SIGKILL)
    place.start()
    rows_are_right(place, key)


def plain_hashes(place):
    begin(place)
    every_change(place)


def encrypted_hashes(place):
    """A new key must not make the server hash a file again: the file may be wrong by then."""
    encryption_story.begin(place)
    every_change(place, encryption_story.key_of(place))
    before = recorded(place)
    same(place.stop(), 0)
    place.knarr("key", "rotate")
    place.start()
    place.knarr("plan", "--apply", "--wait")
    same(place.stop(), 0)
    os.remove(place.path("keys/master.key.retired"))
    rot(at(place, PRIMARY, "d/small"), -1)
    place.start()
    same(recorded(place), before)
    same("hashed" in place.said(), False)


def no_plain_hash(place):
    def shows(content):
        return any(hashlib.sha256(content).digest() in content_of(os.path.join(directory, name))
                   for directory, _, names in os.walk(place.path("data")) for name in names
                   if os.path.isfile(os.path.join(directory, name)))

    place.configure([])
    place.start()
    place.write(ROOT + "old", "old")
    same(place.stop(), 0)
    same(shows(b"old"), True)
    encryption_story.begin(place, knarr={"legacy_plaintext": "allow"})
    put(place, "new", b"new")
    same(place.stop(), 0)
    same((shows(b"old"), shows(b"new")), (False, False))


def taken_over(place):
    for name in "read", "repaired":
        create(at(place, PRIMARY, name), b"pay 100")
    begin(place)
    rows_are_right(place)
    has(place.said(), "scanned paths=4")
    settle(place)
    same(place.said().count("scanned"), 1)
    for name in "read", "repaired":
        rot(at(place, PRIMARY, name), 4)
    same(read(place, "read"), b"pay 100")
    await_content(place, PRIMARY, "read", b"pay 100")
    same(repair(place), {("repaired", "primary"): ("damaged", "b1", "mended")})


# ---- the hash decides ----------------------------------------------------------------------------


def swapped(place):
    """Both files are authentic. Only the hash shows that the copy belongs to another path."""
    encryption_story.begin(place, reading(backup("b1", place.path("b1"))), *backups(place, "b2"),
                           knarr={"read_patience_ms": 1000 * PATIENCE_SECONDS})
    files = {"small": b"ann-public", "large": LARGE}
    for name, content in files.items():
        put(place, name, content)
        put(place, "secret-" + name, content[::-1])
    settle(place)
    for name, content in files.items():
        forge(at(place, "b1", name), content_of(at(place, "b1", "secret-" + name)))
        rot(at(place, PRIMARY, name), 90)
        same(read(place, name, "--offset", "1", "--limit", "5"), content[1:6])
    until(lambda: place.run("verify", "--repair").returncode == 0 and place.status()["state"] == "idle", "all is mended")
    place.knarr("verify", "--content")
    rows_are_right(place, encryption_story.key_of(place))


def pending_mode_and_name(place):
    place.configure()
    place.start()
    for name in "mode", "name", "d/deep", "log", "lost":
        put(place, name, LARGE + name.encode())
    place.knarr("sync", "pause", "b1")
    place.knarr("chmod", "600", ROOT + "mode")
    for old, new in ("name", "name2"), ("name2", "name3"), ("d", "e"), ("e/deep", "e/deep2"), ("log", "log.1"), ("lost", "lost2"):
        place.knarr("mv", ROOT + old, ROOT + new)
    place.write(ROOT + "log", "the next file")
    for name, was in ("mode", b"mode"), ("name3", b"name"), ("e/deep2", b"d/deep"), ("log.1", b"log"):
        rot(at(place, PRIMARY, name), -1)
        same(read(place, name, "--offset", str(len(LARGE))), was)
        await_content(place, PRIMARY, name, LARGE + was)
    same(os.stat(at(place, PRIMARY, "mode")).st_mode & 0o777, 0o600)
    os.remove(at(place, PRIMARY, "lost2"))
    place.run("verify", "--repair")
    same(content_of(at(place, PRIMARY, "lost2")) == LARGE + b"lost", True)


def damage_replaces_no_copy(place):
    """An encrypted file has no checksums, and goes to the backup as it is."""
    encryption_story.begin(place, *backups(place, "b1"))
    put(place, "a", b"pay 100")
    put(place, "b", b"pay 900")
    place.knarr("sync", "pause", "b1")
    place.knarr("chmod", "600", ROOT + "a")
    same(place.stop(), 0)
    forge(at(place, PRIMARY, "a"), content_of(at(place, PRIMARY, "b")))
    place.start()
    place.knarr("sync", "resume", "b1")
    until(lambda: place.status()["state"] == "idle", "the backup has the mode")
    same(read(place, "a"), b"pay 100")
    place.knarr("verify", "--content")


def no_change_builds_on_damage(place):
    begin(place)
    for name, content in ("small", b"pay 100"), ("large", LARGE):
        put(place, name, content)
        rot(without_checksums(at(place, PRIMARY, name)))
        has(place.refused("write", ROOT + name, "--append", "--content", "x"), "is damaged")
        await_content(place, PRIMARY, name, content)
        place.write(ROOT + name, "x", "--append", "--wait")
        same(content_of(at(place, "b1", name)) == content + b"x", True)


def huge_file(place):
    """The first download meets the damage at its last piece, and `get` begins again."""
    begin(place, agfs=pdf_to("b1", "b2"))
    for name in "a", "a.pdf":
        put(place, name, HUGE)
    place.knarr("plan", "--apply", "--wait")
    for where, name in (PRIMARY, "a"), ("b1", "a.pdf"):
        rot(without_checksums(at(place, where, name)), MIB)
        place.knarr("get", ROOT + name, name)
        same(content_of(place.path(name)) == HUGE, True, name)


def old_copy_at_a_new_target(place):
    place.configure(backups(place, "b1"), agfs=pdf_to("b1"))
    place.start()
    place.in_sync()
    place.knarr("sync", "pause", "b1")
    place.write(ROOT + "a.pdf", "pay 100")
    shutil.copytree(place.path(PRIMARY, "default"), place.path("b2/default"))
    forge(at(place, "b2", "a.pdf"), b"pay 900")
    place.configure(backups(place, "b1", "b2"), agfs=pdf_to("b2"))
    place.knarr("reload")
    await_content(place, PRIMARY, "a.pdf", None)
    same((read(place, "a.pdf"), set_aside(place, "b2")), (b"pay 100", [b"pay 900"]))


def release(place):
    """A right copy is not sent again, and an edit with a new time stays on the primary."""
    place.configure()
    place.start()
    for name in "right", "rotten", "tagged", "edited":
        put(place, name + ".pdf", b"pay 100")
    settle(place)
    inode = os.stat(at(place, "b1", "right.pdf")).st_ino
    forge(at(place, "b1", "rotten.pdf"), b"pay 900")
    forge(at(place, PRIMARY, "tagged.pdf"), b"pay 200")
    edit(at(place, PRIMARY, "edited.pdf"), b"pay 300")
    place.configure(agfs=pdf_to("b1"))
    place.knarr("reload")
    place.knarr("plan", "--apply", "--wait")
    same([name for name in os.listdir(at(place, PRIMARY)) if name.endswith("pdf")], ["edited.pdf"])
    same({read(place, name + ".pdf") for name in ("right", "rotten", "tagged")}, {b"pay 100"})
    same((set_aside(place, "primary"), set_aside(place, "b1")), ([b"pay 200"], [b"pay 900"]))
    same(os.stat(at(place, "b1", "right.pdf")).st_ino, inode)


def comparison(place):
    place.configure()
    place.start()
    for name in "emptied", "rotten":
        put(place, name, b"pay 100")
    same(place.stop(), 0)
    edit(at(place, PRIMARY, "emptied"), b"")
    forge(at(place, "b1", "rotten"), b"pay 900")
    place.knarr("accept", "b1")
    place.start()
    place.in_sync()
    same([content_of(at(place, "b1", name)) for name in ("emptied", "rotten")], [b"pay 100"] * 2)
    same(set_aside(place, "b1"), [b"pay 900"])


# ---- set aside -----------------------------------------------------------------------------------


def edits_are_kept(place):
    if os.geteuid() == 0:
        place.nobody()
    begin(place)
    put(place, "song", b"title: none")
    settle(place)
    forge(at(place, PRIMARY, "song"), b"title: MINE")
    forge(at(place, "b1", "song"), b"title: OURS")
    has(place.knarr("grep", "title"), "title: none")
    await_content(place, PRIMARY, "song", b"title: none")
    has(place.knarr("verify", "--repair"), "the old bytes are set aside")
    place.knarr("verify", "--content")
    same(place.stop(), 0)
    shutil.rmtree(place.path("data/.knarr"))
    place.start()
    place.in_sync()
    has(place.knarr("sync", "status"), "The primary has 1 file set aside", "1 file set aside by a repair: knarr prune b1")
    for name, root, content in ("primary", PRIMARY, b"title: MINE"), ("b1", "b1", b"title: OURS"):
        same(set_aside(place, name), [content])
        same(os.stat(place.path(root, ".knarr-aside")).st_mode & 0o777, 0o700)
        has(place.knarr("prune", name, "--yes"), "1 file is removed")
        until(lambda: not set_aside(place, name), "the list is empty")
        same(os.listdir(place.path(root, ".knarr-aside")), [])
    same(read(place, "song"), b"title: none")


stories = [
    ("a rename of any size keeps the rows, so no prune takes a last copy", large_rename),
    ("a tombstone stays until every backup has passed it", tombstones),
    ("every change leaves the SHA-256 of the file", plain_hashes),
    ("also with encryption, and after a new key", encrypted_hashes),
    ("an encrypted workspace shows no hash, not even an older one", no_plain_hash),
    ("existing files get rows and hashes, and can be mended", taken_over),
    ("an encrypted copy of another file is neither served nor used", swapped),
    ("a right copy is used while its mode or name is pending", pending_mode_and_name),
    ("damage on the primary replaces no right copy", damage_replaces_no_copy),
    ("no append builds on damage, also without checksums", no_change_builds_on_damage),
    ("a huge file without checksums is hashed on the way", huge_file),
    ("a wrong old copy at a new target does not become the only copy", old_copy_at_a_new_target),
    ("the primary releases a file only after a proof of both copies", release),
    ("a comparison keeps right copies, and sets wrong copies aside", comparison),
    ("bytes that a mend replaces are kept, counted, listed and pruned", edits_are_kept),
]

if __name__ == "__main__":
    main(stories)

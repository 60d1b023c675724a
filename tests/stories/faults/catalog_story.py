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
from support import (AT_WORKERS, TIMEOUT_SECONDS, backup, content_if_there, content_of, has, main, needs_root, same, until,
                     without_checksums)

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
    has(place.knarr("prune", "b1", "--yes"), "0 files")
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
    until(lambda: not after_a_stop(), "the manifests have passed the tombstones")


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


def files_with_hashes(place, contents):
    """The index of a backup also uses the first 8 bytes alone."""
    starts = [hashlib.sha256(content).digest()[:8] for content in contents]
    files = {os.path.join(directory, name) for top in ("data", "b1") for directory, _, names in os.walk(place.path(top))
             for name in names}
    stored = {path: (content_if_there(path) or b"").replace(bytes(4096), b"") for path in files if os.path.isfile(path)}
    return sorted(path for path, found in stored.items() if any(start in found for start in starts))


def no_plain_hash_of_a_backup(place):
    contents = [b"%d" % i for i in range(300)]
    item = backup("b1", place.path("b1"))
    for content in contents:
        create(at(place, PRIMARY, content.decode()), content)
    place.configure([item])
    place.start()
    place.in_sync()
    same(place.stop(), 0)
    has(" ".join(files_with_hashes(place, contents)), ".knarr-manifest")
    encryption_story.begin(place, item, knarr={"legacy_plaintext": "allow"})
    place.knarr("plan", "--apply", "--wait")
    same(place.stop(), 0)
    encryption_story.begin(place, item)
    with contextlib.suppress(AssertionError):
        until(lambda: not files_with_hashes(place, contents), "the hashes go")
    same(files_with_hashes(place, contents), [])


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
    same(repair(place), {("repaired", "primary"): "damaged"})


def scan_after_a_restore(place):
    begin(place)
    for name in "lost", "cut":
        put(place, name, b"pay 100")
    same(place.stop(), 0)
    os.remove(at(place, PRIMARY, "lost"))
    forge(at(place, PRIMARY, "cut"), b"pay 1")
    place.knarr("restore", "b1", "--missing")
    place.start()
    same([read(place, name) for name in ("lost", "cut")], [b"pay 100"] * 2)


# ---- the hash decides ----------------------------------------------------------------------------


def swapped(place):
    """Both files are authentic. Only the hash shows that the copy belongs to another path."""
    encryption_story.begin(place, reading(backup("b1", place.path("b1"))), *backups(place, "b2"),
                           knarr={"read_patience_ms": 1000 * TIMEOUT_SECONDS})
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
    forge(at(place, PRIMARY, "a"), content_of(at(place, PRIMARY, "b")))
    same(read(place, "a"), b"pay 100")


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
    """`a` has the bytes and checksums of another file. `get` meets that at the last piece, and begins again."""
    begin(place, agfs=pdf_to("b1", "b2"))
    for name, content in ("a", HUGE), ("other", HUGE[::-1]), ("a.pdf", HUGE):
        create(place.path("in", name), content)
        os.utime(place.path("in", name), (5, 5))
    place.knarr("import", "in", ROOT + "d")
    place.knarr("plan", "--apply", "--wait")
    place.in_sync()
    shutil.copy2(at(place, PRIMARY, "d/other"), at(place, PRIMARY, "d/a"))
    place.knarr("get", ROOT + "d/a", "a")
    same(content_of(place.path("a")) == HUGE, True)
    rot(without_checksums(at(place, "b1", "d/a.pdf")), MIB)
    if not AT_WORKERS:  # a part of a huge, far copy has only its checksums
        same(read(place, "d/a.pdf", "--offset", str(MIB), "--limit", "9"), HUGE[MIB:MIB + 9])


def parts_of_a_damaged_file(place):
    begin(place)
    for name, words, content in (("a", ("write", "--offset", "1", "--content", "x"), LARGE[:1] + b"x" + LARGE[2:]),
                                 ("b", ("truncate", "100"), LARGE[:100]), ("c", ("truncate", str(MIB)), LARGE[:MIB])):
        put(place, name, LARGE)
        rot(without_checksums(at(place, PRIMARY, name)), 50)
        place.knarr(words[0], ROOT + name, *words[1:], "--wait")
        same(content_of(at(place, "b1", name)) == content, True, name)


def former_keeper(place):
    begin(place, agfs=pdf_to("b1", "b2"))
    put(place, "a.pdf", b"pay 100")
    place.knarr("plan", "--apply", "--wait")
    settle(place)
    forge(at(place, "b2", "a.pdf"), b"pay 900")
    place.configure(backups(place, "b1", "b2"), agfs=pdf_to("b2"))
    place.knarr("reload")
    place.knarr("plan", "--apply", "--wait")
    await_content(place, "b1", "a.pdf", None)
    same((read(place, "a.pdf"), set_aside(place, "b2")), (b"pay 100", [b"pay 900"]))


def excluded(place):
    place.configure()
    place.start()
    for name in "a.tmp", "b", "sound.tmp":
        put(place, name, LARGE)
    for name in "a.tmp", "b":
        rot(at(place, PRIMARY, name), -1)
    place.configure([backup("b1", place.path("b1"), excludes=[{"type": "FileExtensionPolicy", "extensions": ["tmp"]}])])
    place.knarr("reload")
    place.knarr("mv", ROOT + "b", ROOT + "b.tmp")
    until(lambda: place.run("plan", "--apply", "--wait") and not os.listdir(at(place, "b1")), "the backup has no excluded file")
    same([content_of(at(place, PRIMARY, name)) == LARGE for name in ("a.tmp", "b.tmp")], [True, True])
    same(set_aside(place, "b1"), [])


def touched(place):
    begin(place)
    for name, words in ("a", ("verify", "--repair")), ("b", ("plan", "--apply", "--wait")):
        put(place, name, b"same")
        edit(at(place, PRIMARY, name), b"same")
        place.knarr(*words)
        place.in_sync()
        rows_are_right(place)
        place.knarr("verify")
    same((set_aside(place, "primary"), set_aside(place, "b1")), ([], []))


def refused_changes(place):
    """A refused rename must not record the loss of a file. A refused removal is half done."""
    needs_root()
    place.nobody()
    place.configure()
    place.start()
    for name in "p/d/lost", "p/d/a":
        put(place, name, b"x")
    before = recorded(place)
    os.remove(at(place, PRIMARY, "p/d/lost"))
    os.chown(at(place, PRIMARY, "p"), 0, 0)
    place.refused("mv", ROOT + "p/d", ROOT + "p/e")
    settle(place)
    same((recorded(place), content_of(at(place, "b1", "p/d/lost"))), (before, b"x"))
    place.refused("rm", "-r", ROOT + "p/d")
    rows_are_right(place)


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
    has(place.refused("plan", "--apply", "--wait"), "differ from their recorded versions")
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


def directory_in_the_way(place):
    create(at(place, PRIMARY, "a"), b"a file")
    create(at(place, "b1", "a/photo"), b"mine")
    place.configure()
    place.start()
    until(lambda: "is in the way" in place.knarr("sync", "status"), "the copy is refused")
    same(content_of(at(place, "b1", "a/photo")), b"mine")


def outdated_by_a_map(place):
    create(at(place, PRIMARY, "a.pdf"), b"older")
    os.utime(at(place, PRIMARY, "a.pdf"), (5, 5))
    create(at(place, PRIMARY, ".redirect.json"), b'{"version": 1, "entries": {"a.pdf": {"targets": ["b1"]}}}')
    create(at(place, "b1", "a.pdf"), b"newer")
    place.configure(agfs=pdf_to("b1"))
    place.start()
    same((read(place, "a.pdf"), set_aside(place, "primary")), (b"newer", [b"older"]))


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
    has(place.knarr("verify", "--repair"), "1 repaired")
    place.knarr("verify", "--content")
    same(place.stop(), 0)
    shutil.rmtree(place.path("data/.knarr"))
    place.start()
    place.in_sync()
    has(place.knarr("sync", "status"), "primary: 1 file set aside", "b1: 1 file set aside by a repair", "knarr prune b1")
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
    ("nor do the manifest and the index of a backup that was plain", no_plain_hash_of_a_backup),
    ("existing files get rows and hashes, and can be mended", taken_over),
    ("the scan after a restore does not record damage", scan_after_a_restore),
    ("an encrypted copy of another file is neither served nor used", swapped),
    ("a right copy is used while its mode or name is pending", pending_mode_and_name),
    ("damage on the primary replaces no right copy", damage_replaces_no_copy),
    ("no append builds on damage, also without checksums", no_change_builds_on_damage),
    ("a huge file is proved, too", huge_file),
    ("a change of a part first mends a damaged file", parts_of_a_damaged_file),
    ("a former target keeps the content until the remaining copy is proved", former_keeper),
    ("an exclude takes a copy away only after a proof of the primary's file", excluded),
    ("a new time alone is no damage, and is recorded", touched),
    ("a refused change leaves true rows", refused_changes),
    ("a wrong old copy at a new target does not become the only copy", old_copy_at_a_new_target),
    ("the primary releases a file only after a proof of both copies", release),
    ("a comparison keeps right copies, and sets wrong copies aside", comparison),
    ("a directory on a backup is not replaced by a comparison", directory_in_the_way),
    ("a file that a map of OpenViking outdates is set aside", outdated_by_a_map),
    ("bytes that a mend replaces are kept, counted, listed and pruned", edits_are_kept),
]

if __name__ == "__main__":
    main(stories)

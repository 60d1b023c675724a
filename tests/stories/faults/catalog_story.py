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
from repair_story import PRIMARY, ROOT, at, begin, edit, put, repair, rot, sync_and_restart
from support import (AT_WORKERS, TIMEOUT_SECONDS, backup, content_if_there, content_of, has, main, needs_root, same, until,
                     without_checksums)

MIB = 1 << 20
LARGE = random.Random(1).randbytes(2 * MIB + 5)
HUGE = random.Random(2).randbytes(17 * MIB)  # too large to be verified before the first byte is sent


def pdf_to(*targets):
    return {"redirects": [{"type": "FileExtensionPolicy", "extensions": ["pdf"], "target": list(targets)}]}


def backups(site, *names):
    return [backup(name, site.path(name)) for name in names]


def create(path, content):
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path, "wb") as file:
        file.write(content)


def forge(path, content):
    """Replace the file's bytes, keep its time, and remove its checksums."""
    before = os.stat(path)
    create(without_checksums(path), content)
    os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))


def recorded(site):
    return rows.recorded(site.endpoint(), lambda: site.servers[-1].poll() is None)


def rows_are_right(site, key=None):
    until(lambda: all(row.sha256 for row in recorded(site).values()), "every file has a hash")
    same(rows.differences(recorded(site), rows.on_disk(site.path(PRIMARY), key)), {})


def set_aside(site, name):
    """The content of the files that `prune` lists as set aside."""
    root = site.path(PRIMARY if name == "primary" else name)
    return sorted(content_if_there(root + one["path"]) or b"" for one in json.loads(site.knarr("backup", "prune", name, "--json"))
                  if one["state"] == "aside")


def read(site, name, *more):
    done = site.run("read", ROOT + name, *more)
    same(done.returncode, 0, done.stderr)
    return done.stdout


def await_content(site, where, name, content):
    until(lambda: content_if_there(at(site, where, name)) == content, "%s is right on %s" % (name, where))


# ---- rows ----------------------------------------------------------------------------------------


def large_rename(site):
    for number in range(4200):
        create(at(site, PRIMARY, "old/f%d" % number), b"%d" % number)
    site.configure()
    site.start()
    site.in_sync()
    site.knarr("mv", ROOT + "old", ROOT + "new", "--wait")
    site.stop(signal.SIGKILL)
    site.start()
    rows_are_right(site)
    site.in_sync()
    os.remove(at(site, PRIMARY, "new/f7"))
    has(site.knarr("backup", "prune", "b1", "--yes"), "0 files")
    same(read(site, "new/f7"), b"7")
    site.knarr("rm", "-r", ROOT + "new")
    same(recorded(site), {})


def tombstones(site):
    def after_a_stop():
        same(site.stop(), 0)
        with contextlib.closing(sqlite3.connect("file:%s?immutable=1" % site.path("data/.knarr/catalog.db"), uri=True)) as db:
            found = [path for path, in db.execute("SELECT path FROM file WHERE kind = 2 ORDER BY path")]
        site.start()
        return [path.decode().removeprefix("/default/resources/") for path in found]

    begin(site)
    put(site, "d/a", b"a")
    put(site, "b", b"b")
    site.knarr("backup", "pause", "b2")
    site.knarr("mv", ROOT + "d", ROOT + "e")
    site.knarr("rm", ROOT + "b")
    same(after_a_stop(), ["b", "d", "d/a"])
    site.knarr("backup", "resume", "b2")
    site.in_sync()
    put(site, "later", b"")

    def are_gone():
        site.in_sync()  # a worker must connect again
        return not after_a_stop()

    until(are_gone, "the manifests have passed the tombstones")


def every_change(site, key=None):
    for name, content in ("small", b"one"), ("large", LARGE):
        put(site, name, content)
        site.write(ROOT + name, "more", "--append")
        site.knarr("cp", ROOT + name, ROOT + name + "-cut")
        site.knarr("truncate", ROOT + name + "-cut", str(len(content) - 1))
        site.knarr("chmod", "600", ROOT + name)
        site.knarr("mv", ROOT + name, ROOT + "d/" + name)
    rows_are_right(site, key)
    site.stop(signal.SIGKILL)
    site.start()
    rows_are_right(site, key)


def plain_hashes(site):
    begin(site)
    every_change(site)


def encrypted_hashes(site):
    """A new key must not make the server hash a file again: the file may be wrong by then."""
    encryption_story.begin(site)
    every_change(site, encryption_story.key_of(site))
    before = recorded(site)
    same(site.stop(), 0)
    site.knarr("key", "rotate", "--key-only")
    site.start()
    site.knarr("config", "apply", "--wait")
    same(site.stop(), 0)
    os.remove(site.path("keys/master.key.retired"))
    rot(at(site, PRIMARY, "d/small"), -1)
    site.start()
    same(recorded(site), before)
    same("hashed" in site.logged(), False)


def no_plain_hash(site):
    def shows(content):
        return any(hashlib.sha256(content).digest() in content_of(os.path.join(directory, name))
                   for directory, _, names in os.walk(site.path("data")) for name in names
                   if os.path.isfile(os.path.join(directory, name)))

    site.configure([])
    site.start()
    site.write(ROOT + "old", "old")
    same(site.stop(), 0)
    same(shows(b"old"), True)
    encryption_story.begin(site, knarr={"legacy_plaintext": "allow"})
    put(site, "new", b"new")
    same(site.stop(), 0)
    same((shows(b"old"), shows(b"new")), (False, False))


def files_with_hashes(site, contents):
    """Return the stored files that show a hash of these contents. A backup's index uses only the first 8 bytes."""
    starts = [hashlib.sha256(content).digest()[:8] for content in contents]
    files = {os.path.join(directory, name) for top in ("data", "b1") for directory, _, names in os.walk(site.path(top))
             for name in names}
    stored = {path: (content_if_there(path) or b"").replace(bytes(4096), b"") for path in files if os.path.isfile(path)}
    return sorted(path for path, found in stored.items() if any(start in found for start in starts))


def no_plain_hash_of_a_backup(site):
    contents = [b"%d" % i for i in range(300)]
    item = backup("b1", site.path("b1"))
    for content in contents:
        create(at(site, PRIMARY, content.decode()), content)
    site.configure([item])
    site.start()
    site.in_sync()
    same(site.stop(), 0)
    has(" ".join(files_with_hashes(site, contents)), ".knarr-manifest")
    encryption_story.begin(site, item, knarr={"legacy_plaintext": "allow"})
    site.knarr("config", "apply", "--wait")
    same(site.stop(), 0)
    encryption_story.begin(site, item)
    with contextlib.suppress(AssertionError):
        until(lambda: not files_with_hashes(site, contents), "the hashes go")
    same(files_with_hashes(site, contents), [])


def imported(site):
    for name in "read", "repaired":
        create(at(site, PRIMARY, name), b"pay 100")
    begin(site)
    rows_are_right(site)
    has(site.logged(), "scanned paths=4")
    sync_and_restart(site)
    same(site.logged().count("scanned"), 1)
    for name in "read", "repaired":
        rot(at(site, PRIMARY, name), 4)
    same(read(site, "read"), b"pay 100")
    await_content(site, PRIMARY, "read", b"pay 100")
    same(repair(site), {("repaired", "primary"): "damaged"})


def scan_after_a_restore(site):
    begin(site)
    for name in "lost", "cut":
        put(site, name, b"pay 100")
    same(site.stop(), 0)
    os.remove(at(site, PRIMARY, "lost"))
    forge(at(site, PRIMARY, "cut"), b"pay 1")
    site.knarr("recover", "--from", "b1")
    site.start()
    same([read(site, name) for name in ("lost", "cut")], [b"pay 100"] * 2)


# ---- the hash decides ----------------------------------------------------------------------------


def swapped(site):
    """Both files are authentic. Only the hash shows that the copy belongs to another path."""
    encryption_story.begin(site, reading(backup("b1", site.path("b1"))), *backups(site, "b2"),
                           knarr={"read_patience_ms": 1000 * TIMEOUT_SECONDS})
    files = {"small": b"ann-public", "large": LARGE}
    for name, content in files.items():
        put(site, name, content)
        put(site, "secret-" + name, content[::-1])
    sync_and_restart(site)
    for name, content in files.items():
        forge(at(site, "b1", name), content_of(at(site, "b1", "secret-" + name)))
        rot(at(site, PRIMARY, name), 90)
        same(read(site, name, "--offset", "1", "--limit", "5"), content[1:6])
    until(lambda: site.run("verify", "--repair").returncode == 0 and site.status()["state"] == "idle", "all is repaired")
    site.knarr("verify", "--content")
    rows_are_right(site, encryption_story.key_of(site))


def pending_mode_and_name(site):
    site.configure()
    site.start()
    for name in "mode", "name", "d/deep", "log", "lost":
        put(site, name, LARGE + name.encode())
    site.knarr("backup", "pause", "b1")
    site.knarr("chmod", "600", ROOT + "mode")
    for old, new in ("name", "name2"), ("name2", "name3"), ("d", "e"), ("e/deep", "e/deep2"), ("log", "log.1"), ("lost", "lost2"):
        site.knarr("mv", ROOT + old, ROOT + new)
    site.write(ROOT + "log", "the next file")
    for name, was in ("mode", b"mode"), ("name3", b"name"), ("e/deep2", b"d/deep"), ("log.1", b"log"):
        rot(at(site, PRIMARY, name), -1)
        same(read(site, name, "--offset", str(len(LARGE))), was)
        await_content(site, PRIMARY, name, LARGE + was)
    same(os.stat(at(site, PRIMARY, "mode")).st_mode & 0o777, 0o600)
    os.remove(at(site, PRIMARY, "lost2"))
    site.run("verify", "--repair")
    same(content_of(at(site, PRIMARY, "lost2")) == LARGE + b"lost", True)


def damage_replaces_no_copy(site):
    """An encrypted file has no checksums, and goes to the backup as it is."""
    encryption_story.begin(site, *backups(site, "b1"))
    put(site, "a", b"pay 100")
    put(site, "b", b"pay 900")
    site.knarr("backup", "pause", "b1")
    site.knarr("chmod", "600", ROOT + "a")
    same(site.stop(), 0)
    forge(at(site, PRIMARY, "a"), content_of(at(site, PRIMARY, "b")))
    site.start()
    site.knarr("backup", "resume", "b1")
    until(lambda: site.status()["state"] == "idle", "the backup has the mode")
    same(read(site, "a"), b"pay 100")
    until(lambda: site.run("verify", "--content").returncode == 0, "the primary is repaired")
    forge(at(site, PRIMARY, "a"), content_of(at(site, PRIMARY, "b")))
    same(read(site, "a"), b"pay 100")


def no_change_builds_on_damage(site):
    begin(site)
    for name, content in ("small", b"pay 100"), ("large", LARGE):
        put(site, name, content)
        rot(without_checksums(at(site, PRIMARY, name)))
        has(site.refused("write", ROOT + name, "--append", "--content", "x"), "is damaged")
        await_content(site, PRIMARY, name, content)
        site.write(ROOT + name, "x", "--append", "--wait")
        same(content_of(at(site, "b1", name)) == content + b"x", True)


def huge_file(site):
    """`a` has the bytes and checksums of another file. `get` meets that at the last piece, and begins again."""
    begin(site, agfs=pdf_to("b1", "b2"))
    for name, content in ("a", HUGE), ("other", HUGE[::-1]), ("a.pdf", HUGE):
        create(site.path("in", name), content)
        os.utime(site.path("in", name), (5, 5))
    site.knarr("put", "-r", "in", ROOT + "d")
    site.knarr("config", "apply", "--wait")
    site.in_sync()
    shutil.copy2(at(site, PRIMARY, "d/other"), at(site, PRIMARY, "d/a"))
    site.knarr("get", ROOT + "d/a", "a")
    same(content_of(site.path("a")) == HUGE, True)
    same(site.stop(), 0)  # b2 may have fetched its copy from b1, and the server remembers that verification
    site.start()
    rot(without_checksums(at(site, "b1", "d/a.pdf")), MIB)
    if not AT_WORKERS:  # a part of a huge, far copy has only its checksums
        same(read(site, "d/a.pdf", "--offset", str(MIB), "--limit", "9"), HUGE[MIB:MIB + 9])


def parts_of_a_damaged_file(site):
    begin(site)
    for name, words, content in (("a", ("write", "--offset", "1", "--content", "x"), LARGE[:1] + b"x" + LARGE[2:]),
                                 ("b", ("truncate", "100"), LARGE[:100]), ("c", ("truncate", str(MIB)), LARGE[:MIB])):
        put(site, name, LARGE)
        rot(without_checksums(at(site, PRIMARY, name)), 50)
        site.knarr(words[0], ROOT + name, *words[1:], "--wait")
        same(content_of(at(site, "b1", name)) == content, True, name)


def former_holder(site):
    begin(site, agfs=pdf_to("b1", "b2"))
    put(site, "a.pdf", b"pay 100")
    site.knarr("config", "apply", "--wait")
    sync_and_restart(site)
    forge(at(site, "b2", "a.pdf"), b"pay 900")
    site.configure(backups(site, "b1", "b2"), agfs=pdf_to("b2"))
    site.knarr("config", "reload")
    site.knarr("config", "apply", "--wait")
    await_content(site, "b1", "a.pdf", None)
    same((read(site, "a.pdf"), set_aside(site, "b2")), (b"pay 100", [b"pay 900"]))


def excluded(site):
    site.configure()
    site.start()
    for name in "a.tmp", "b", "sound.tmp":
        put(site, name, LARGE)
    for name in "a.tmp", "b":
        rot(at(site, PRIMARY, name), -1)
    site.configure([backup("b1", site.path("b1"), excludes=[{"type": "FileExtensionPolicy", "extensions": ["tmp"]}])])
    site.knarr("config", "reload")
    site.knarr("mv", ROOT + "b", ROOT + "b.tmp")
    until(lambda: site.run("config", "apply", "--wait") and not os.listdir(at(site, "b1")), "the backup has no excluded file")
    same([content_of(at(site, PRIMARY, name)) == LARGE for name in ("a.tmp", "b.tmp")], [True, True])
    same(set_aside(site, "b1"), [])


def touched(site):
    begin(site)
    for name, words in ("a", ("verify", "--repair")), ("b", ("config", "apply", "--wait")):
        put(site, name, b"same")
        edit(at(site, PRIMARY, name), b"same")
        site.knarr(*words)
        site.in_sync()
        rows_are_right(site)
        site.knarr("verify")
    same((set_aside(site, "primary"), set_aside(site, "b1")), ([], []))


def refused_changes(site):
    """A refused rename must not record the loss of a file. A refused removal is half done."""
    needs_root()
    site.run_as_nobody()
    site.configure()
    site.start()
    for name in "p/d/lost", "p/d/a":
        put(site, name, b"x")
    before = recorded(site)
    os.remove(at(site, PRIMARY, "p/d/lost"))
    os.chown(at(site, PRIMARY, "p"), 0, 0)
    site.refused("mv", ROOT + "p/d", ROOT + "p/e")
    sync_and_restart(site)
    same((recorded(site), content_of(at(site, "b1", "p/d/lost"))), (before, b"x"))
    site.refused("rm", "-r", ROOT + "p/d")
    rows_are_right(site)


def old_copy_at_a_new_target(site):
    site.configure(backups(site, "b1"), agfs=pdf_to("b1"))
    site.start()
    site.in_sync()
    site.knarr("backup", "pause", "b1")
    site.write(ROOT + "a.pdf", "pay 100")
    shutil.copytree(site.path(PRIMARY, "default"), site.path("b2/default"))
    forge(at(site, "b2", "a.pdf"), b"pay 900")
    site.configure(backups(site, "b1", "b2"), agfs=pdf_to("b2"))
    site.knarr("config", "reload")
    await_content(site, PRIMARY, "a.pdf", None)
    same((read(site, "a.pdf"), set_aside(site, "b2")), (b"pay 100", [b"pay 900"]))


def release(site):
    """A right copy is not sent again, and an edit with a new time stays on the primary."""
    site.configure()
    site.start()
    for name in "right", "rotten", "tagged", "edited":
        put(site, name + ".pdf", b"pay 100")
    sync_and_restart(site)
    inode = os.stat(at(site, "b1", "right.pdf")).st_ino
    forge(at(site, "b1", "rotten.pdf"), b"pay 900")
    forge(at(site, PRIMARY, "tagged.pdf"), b"pay 200")
    edit(at(site, PRIMARY, "edited.pdf"), b"pay 300")
    site.configure(agfs=pdf_to("b1"))
    site.knarr("config", "reload")
    has(site.refused("config", "apply", "--wait"), "differ from their recorded versions")
    same([name for name in os.listdir(at(site, PRIMARY)) if name.endswith("pdf")], ["edited.pdf"])
    same({read(site, name + ".pdf") for name in ("right", "rotten", "tagged")}, {b"pay 100"})
    same((set_aside(site, "primary"), set_aside(site, "b1")), ([b"pay 200"], [b"pay 900"]))
    same(os.stat(at(site, "b1", "right.pdf")).st_ino, inode)


def comparison(site):
    site.configure()
    site.start()
    for name in "emptied", "rotten":
        put(site, name, b"pay 100")
    same(site.stop(), 0)
    edit(at(site, PRIMARY, "emptied"), b"")
    forge(at(site, "b1", "rotten"), b"pay 900")
    site.knarr("backup", "accept", "b1")
    site.start()
    site.in_sync()
    same([content_of(at(site, "b1", name)) for name in ("emptied", "rotten")], [b"pay 100"] * 2)
    same(set_aside(site, "b1"), [b"pay 900"])


def directory_in_the_way(site):
    create(at(site, PRIMARY, "a"), b"a file")
    create(at(site, "b1", "a/photo"), b"mine")
    site.configure()
    site.start()
    until(lambda: "is in the way" in site.knarr("status"), "the copy is refused")
    same(content_of(at(site, "b1", "a/photo")), b"mine")


def outdated_by_a_map(site):
    create(at(site, PRIMARY, "a.pdf"), b"older")
    os.utime(at(site, PRIMARY, "a.pdf"), (5, 5))
    create(at(site, PRIMARY, ".redirect.json"), b'{"version": 1, "entries": {"a.pdf": {"targets": ["b1"]}}}')
    create(at(site, "b1", "a.pdf"), b"newer")
    site.configure(agfs=pdf_to("b1"))
    site.start()
    same((read(site, "a.pdf"), set_aside(site, "primary")), (b"newer", [b"older"]))


# ---- set aside -----------------------------------------------------------------------------------


def edits_are_set_aside(site):
    if os.geteuid() == 0:
        site.run_as_nobody()
    begin(site)
    put(site, "song", b"title: none")
    sync_and_restart(site)
    forge(at(site, PRIMARY, "song"), b"title: MINE")
    forge(at(site, "b1", "song"), b"title: OURS")
    has(site.knarr("grep", "title"), "title: none")
    await_content(site, PRIMARY, "song", b"title: none")
    has(site.knarr("verify", "--repair"), "1 repaired")
    site.knarr("verify", "--content")
    same(site.stop(), 0)
    site.rebuild_catalog()
    site.start()
    site.in_sync()
    has(site.knarr("status"), "primary: 1 file set aside", "b1: 1 file set aside by a repair", "knarr backup prune b1")
    for name, root, content in ("primary", PRIMARY, b"title: MINE"), ("b1", "b1", b"title: OURS"):
        same(set_aside(site, name), [content])
        same(os.stat(site.path(root, ".knarr-aside")).st_mode & 0o777, 0o700)
        has(site.knarr("backup", "prune", name, "--yes"), "1 file was removed")
        until(lambda: not set_aside(site, name), "the list is empty")
        same(os.listdir(site.path(root, ".knarr-aside")), [])
    same(read(site, "song"), b"title: none")


stories = [
    ("a rename of any size keeps the rows, so no prune takes a last copy", large_rename),
    ("a tombstone stays until every backup has passed it", tombstones),
    ("every change leaves the SHA-256 of the file", plain_hashes),
    ("every change leaves the SHA-256 of an encrypted file, and a new key keeps the hash", encrypted_hashes),
    ("an encrypted workspace shows no hash, not even an older one", no_plain_hash),
    ("after encryption, a backup's manifest and index show no plain hash", no_plain_hash_of_a_backup),
    ("existing files get rows and hashes, and can be repaired", imported),
    ("the scan after a recovery does not record damage", scan_after_a_restore),
    ("an encrypted copy of another file is neither served nor used", swapped),
    ("a right copy is used while its mode or name is pending", pending_mode_and_name),
    ("damage on the primary replaces no right copy", damage_replaces_no_copy),
    ("no append builds on damage, also without checksums", no_change_builds_on_damage),
    ("a huge file is verified, too", huge_file),
    ("a change of a part first repairs a damaged file", parts_of_a_damaged_file),
    ("a former target keeps the content until the remaining copy is verified", former_holder),
    ("an exclude removes a copy only after the primary's file is verified", excluded),
    ("a new time alone is no damage, and is recorded", touched),
    ("a refused change leaves true rows", refused_changes),
    ("a wrong old copy at a new target does not become the only copy", old_copy_at_a_new_target),
    ("the primary releases a file only after both copies are verified", release),
    ("a comparison keeps right copies, and sets wrong copies aside", comparison),
    ("a directory on a backup is not replaced by a comparison", directory_in_the_way),
    ("a file that a map of OpenViking outdates is set aside", outdated_by_a_map),
    ("bytes that a repair replaces are set aside, counted, listed and pruned", edits_are_set_aside),
]

if __name__ == "__main__":
    main(stories)

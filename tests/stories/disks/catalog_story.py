"""The catalog knows every file, the hash decides, and only a client's change destroys bytes."""

import contextlib
import hashlib
import os
import random
import shutil
import signal
import sqlite3
import sys

import pytest

from support import (AT_WORKERS, MIB, ROOT, TIMEOUT_SECONDS, backup, content_if_there, content_of, encryption, has, needs_root,
                     rows, until, without_checksums)
from support.catalog import LARGE, create, pdf_to, set_aside
from support.damage import PRIMARY, at, begin, edit, put, repair, rot, sync_and_restart
from support.reads import reading

sys.dont_write_bytecode = True
HUGE = random.Random(2).randbytes(17 * MIB)  # too large to be verified before the first byte is sent


def backups(site, *names):
    return [backup(name, site.path(name)) for name in names]


def forge(path, content):
    """Replace the file's bytes, keep its time, and remove its checksums."""
    before = os.stat(path)
    create(without_checksums(path), content)
    os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))


def recorded(site):
    return rows.recorded(site.endpoint(), lambda: site.servers[-1].poll() is None)


def rows_are_right(site, key=None):
    until(lambda: all(row.sha256 for row in recorded(site).values()), "every file has a hash")
    assert rows.differences(recorded(site), rows.on_disk(site.path(PRIMARY), key)) == {}


def read(site, name, *more):
    done = site.run("read", ROOT + name, *more)
    assert done.returncode == 0, done.stderr
    return done.stdout


def await_content(site, where, name, content):
    until(lambda: content_if_there(at(site, where, name)) == content, "%s is right on %s" % (name, where))


# ---- rows ----------------------------------------------------------------------------------------


@pytest.mark.slow
def test_a_rename_of_any_size_keeps_the_rows_so_no_prune_takes_a_last_copy(site):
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
    assert read(site, "new/f7") == b"7"
    site.knarr("rm", "-r", ROOT + "new")
    assert recorded(site) == {}


def test_a_tombstone_stays_until_every_backup_has_passed_it(site):
    def after_a_stop():
        assert site.stop() == 0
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
    assert after_a_stop() == ["b", "d", "d/a"]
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


def test_many_tombstones_go_in_several_checkpoints(site):
    """No write goes on while a checkpoint drops tombstones, so it takes only some. The next one follows without a new change."""
    def tombstones():
        """Count in a copy, because the server locks its catalog. A commit may tear that copy."""
        for name in "catalog.db", "catalog.db-wal":
            shutil.copy(site.path("data/.knarr", name), site.path(name))
        with contextlib.closing(sqlite3.connect(site.path("catalog.db"))) as db, contextlib.suppress(sqlite3.DatabaseError):
            return db.execute("SELECT count(*) FROM file WHERE kind = 2").fetchone()[0]

    os.makedirs(site.path(PRIMARY, "default/resources/0"))
    for number in range(1000):
        os.mknod(site.path(PRIMARY, "default/resources/0/%d" % number))
    site.configure([], knarr={"checkpoint_interval_ms": 3600000})
    site.start()
    for number in range(40):
        site.knarr("mv", str(number), str(number + 1))
    assert site.stop() == 0
    assert tombstones() > 0
    site.start()
    until(lambda: tombstones() == 0, "all tombstones are gone")


def test_every_change_leaves_the_sha_256_of_the_file(site):
    begin(site)
    every_change(site)


@pytest.mark.slow
def test_every_change_leaves_the_sha_256_of_an_encrypted_file_and_a_new_key_keeps_the_hash(site):
    """A new key must not make the server hash a file again: the file may be wrong by then."""
    encryption.begin(site)
    every_change(site, encryption.key_of(site))
    before = recorded(site)
    assert site.stop() == 0
    site.knarr("key", "rotate", "--key-only")
    site.start()
    site.knarr("config", "apply", "--wait")
    assert site.stop() == 0
    os.remove(site.path("keys/master.key.retired"))
    rot(at(site, PRIMARY, "d/small"), -1)
    site.start()
    assert recorded(site) == before
    assert "hashed" not in site.logged()


def test_an_encrypted_workspace_shows_no_hash_not_even_an_older_one(site):
    def shows(content):
        return any(hashlib.sha256(content).digest() in content_of(os.path.join(directory, name))
                   for directory, _, names in os.walk(site.path("data")) for name in names
                   if os.path.isfile(os.path.join(directory, name)))

    site.configure([])
    site.start()
    site.write(ROOT + "old", "old")
    assert site.stop() == 0
    assert shows(b"old") is True
    encryption.begin(site, knarr={"legacy_plaintext": "allow"})
    put(site, "new", b"new")
    assert site.stop() == 0
    assert (shows(b"old"), shows(b"new")) == (False, False)


def files_with_hashes(site, contents):
    """Return the stored files that show a hash of these contents. A backup's index uses only the first 8 bytes."""
    starts = [hashlib.sha256(content).digest()[:8] for content in contents]
    files = {os.path.join(directory, name) for top in ("data", "b1") for directory, _, names in os.walk(site.path(top))
             for name in names}
    stored = {path: (content_if_there(path) or b"").replace(bytes(4096), b"") for path in files if os.path.isfile(path)}
    return sorted(path for path, found in stored.items() if any(start in found for start in starts))


@pytest.mark.slow
def test_after_encryption_a_backups_manifest_and_index_show_no_plain_hash(site):
    contents = [b"%d" % i for i in range(300)]
    item = backup("b1", site.path("b1"))
    for content in contents:
        create(at(site, PRIMARY, content.decode()), content)
    site.configure([item])
    site.start()
    site.in_sync()
    assert site.stop() == 0
    has(" ".join(files_with_hashes(site, contents)), ".knarr-manifest")
    encryption.begin(site, item, knarr={"legacy_plaintext": "allow"})
    site.knarr("config", "apply", "--wait")
    assert site.stop() == 0
    encryption.begin(site, item)
    with contextlib.suppress(AssertionError):
        until(lambda: not files_with_hashes(site, contents), "the hashes go")
    assert files_with_hashes(site, contents) == []


@pytest.mark.slow
@pytest.mark.parametrize("keep_days", [0] if AT_WORKERS else [0, 30])
def test_the_plain_hash_of_a_version_without_content_goes_with_its_row(site, keep_days):
    """The backup never had this file, so no plain copy tells it to rewrite the manifest."""
    item = backup("b1", site.path("b1"), keep_days=keep_days, excludes=[{"type": "FileExtensionPolicy", "extensions": ["tmp"]}])
    site.configure([item])
    site.start()
    site.write(ROOT + "a.tmp", "secret")
    site.in_sync()
    assert site.stop() == 0
    has(" ".join(files_with_hashes(site, [b"secret"])), ".knarr-manifest")
    encryption.begin(site, item, knarr={"legacy_plaintext": "allow"})
    site.knarr("config", "apply", "--wait")
    site.in_sync()
    if keep_days > 0:
        site.knarr("backup", "prune", "b1", "--versions-before", "0s", "--yes")
    else:
        site.write(ROOT + "b.tmp", "an idle backup lets nothing expire")
    until(lambda: not files_with_hashes(site, [b"secret"]), "the hash goes")


def test_existing_files_get_rows_and_hashes_and_can_be_repaired(site):
    for name in "read", "repaired":
        create(at(site, PRIMARY, name), b"pay 100")
    begin(site)
    rows_are_right(site)
    has(site.logged(), "scanned paths=4")
    sync_and_restart(site)
    assert site.logged().count("scanned") == 1
    for name in "read", "repaired":
        rot(at(site, PRIMARY, name), 4)
    assert read(site, "read") == b"pay 100"
    await_content(site, PRIMARY, "read", b"pay 100")
    assert repair(site) == {("repaired", "primary"): "damaged"}


def test_the_scan_after_a_recovery_does_not_record_damage(site):
    begin(site)
    for name in "lost", "cut":
        put(site, name, b"pay 100")
    assert site.stop() == 0
    os.remove(at(site, PRIMARY, "lost"))
    forge(at(site, PRIMARY, "cut"), b"pay 1")
    site.knarr("recover", "--from", "b1")
    site.start()
    assert [read(site, name) for name in ("lost", "cut")] == [b"pay 100"] * 2


# ---- the hash decides ----------------------------------------------------------------------------


def test_an_encrypted_copy_of_another_file_is_neither_served_nor_used(site):
    """Both files are authentic. Only the hash shows that the copy belongs to another path."""
    encryption.begin(site, reading(backup("b1", site.path("b1"))), *backups(site, "b2"),
                           knarr={"read_patience_ms": 1000 * TIMEOUT_SECONDS})
    files = {"small": b"ann-public", "large": LARGE}
    for name, content in files.items():
        put(site, name, content)
        put(site, "secret-" + name, content[::-1])
    sync_and_restart(site)
    for name, content in files.items():
        forge(at(site, "b1", name), content_of(at(site, "b1", "secret-" + name)))
        rot(at(site, PRIMARY, name), 90)
        assert read(site, name, "--offset", "1", "--limit", "5") == content[1:6]
    until(lambda: site.run("verify", "--repair").returncode == 0 and site.status()["state"] == "idle", "all is repaired")
    site.knarr("verify", "--content")
    rows_are_right(site, encryption.key_of(site))


def test_a_right_copy_is_used_while_its_mode_or_name_is_pending(site):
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
        assert read(site, name, "--offset", str(len(LARGE))) == was
        await_content(site, PRIMARY, name, LARGE + was)
    assert os.stat(at(site, PRIMARY, "mode")).st_mode & 0o777 == 0o600
    os.remove(at(site, PRIMARY, "lost2"))
    site.run("verify", "--repair")
    assert content_of(at(site, PRIMARY, "lost2")) == LARGE + b"lost"


def test_damage_on_the_primary_replaces_no_right_copy(site):
    """An encrypted file has no checksums, and goes to the backup as it is."""
    encryption.begin(site, *backups(site, "b1"))
    put(site, "a", b"pay 100")
    put(site, "b", b"pay 900")
    site.knarr("backup", "pause", "b1")
    site.knarr("chmod", "600", ROOT + "a")
    assert site.stop() == 0
    forge(at(site, PRIMARY, "a"), content_of(at(site, PRIMARY, "b")))
    site.start()
    site.knarr("backup", "resume", "b1")
    until(lambda: site.status()["state"] == "idle", "the backup has the mode")
    assert read(site, "a") == b"pay 100"
    until(lambda: site.run("verify", "--content").returncode == 0, "the primary is repaired")
    forge(at(site, PRIMARY, "a"), content_of(at(site, PRIMARY, "b")))
    assert read(site, "a") == b"pay 100"


def test_no_append_builds_on_damage_also_without_checksums(site):
    begin(site)
    for name, content in ("small", b"pay 100"), ("large", LARGE):
        put(site, name, content)
        rot(without_checksums(at(site, PRIMARY, name)))
        has(site.refused("write", ROOT + name, "--append", "--content", "x"), "is damaged")
        await_content(site, PRIMARY, name, content)
        site.write(ROOT + name, "x", "--append", "--wait")
        assert content_of(at(site, "b1", name)) == content + b"x"


@pytest.mark.slow
def test_a_huge_file_is_verified_too(site):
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
    assert content_of(site.path("a")) == HUGE
    assert site.stop() == 0  # b2 may have fetched its copy from b1, and the server remembers that verification
    site.start()
    rot(without_checksums(at(site, "b1", "d/a.pdf")), MIB)
    if not AT_WORKERS:  # a part of a huge, far copy has only its checksums
        assert read(site, "d/a.pdf", "--offset", str(MIB), "--limit", "9") == HUGE[MIB:MIB + 9]


def test_a_change_of_a_part_first_repairs_a_damaged_file(site):
    begin(site)
    for name, words, content in (("a", ("write", "--offset", "1", "--content", "x"), LARGE[:1] + b"x" + LARGE[2:]),
                                 ("b", ("truncate", "100"), LARGE[:100]), ("c", ("truncate", str(MIB)), LARGE[:MIB])):
        put(site, name, LARGE)
        rot(without_checksums(at(site, PRIMARY, name)), 50)
        site.knarr(words[0], ROOT + name, *words[1:], "--wait")
        assert content_of(at(site, "b1", name)) == content, name


def test_a_former_target_keeps_the_content_until_the_remaining_copy_is_verified(site):
    begin(site, agfs=pdf_to("b1", "b2"))
    put(site, "a.pdf", b"pay 100")
    site.knarr("config", "apply", "--wait")
    sync_and_restart(site)
    forge(at(site, "b2", "a.pdf"), b"pay 900")
    site.configure(backups(site, "b1", "b2"), agfs=pdf_to("b2"))
    site.knarr("config", "reload")
    site.knarr("config", "apply", "--wait")
    await_content(site, "b1", "a.pdf", None)
    assert (read(site, "a.pdf"), set_aside(site, "b2")) == (b"pay 100", [b"pay 900"])


def test_an_exclude_removes_a_copy_only_after_the_primarys_file_is_verified(site):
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
    assert [content_of(at(site, PRIMARY, name)) == LARGE for name in ("a.tmp", "b.tmp")] == [True, True]
    assert set_aside(site, "b1") == []


def test_a_new_time_alone_is_no_damage_and_is_recorded(site):
    begin(site)
    for name, words in ("a", ("verify", "--repair")), ("b", ("config", "apply", "--wait")):
        put(site, name, b"same")
        edit(at(site, PRIMARY, name), b"same")
        site.knarr(*words)
        site.in_sync()
        rows_are_right(site)
        site.knarr("verify")
    assert (set_aside(site, "primary"), set_aside(site, "b1")) == ([], [])


def test_a_refused_change_leaves_true_rows(site):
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
    assert (recorded(site), content_of(at(site, "b1", "p/d/lost"))) == (before, b"x")
    site.refused("rm", "-r", ROOT + "p/d")
    rows_are_right(site)


def test_a_wrong_old_copy_at_a_new_target_does_not_become_the_only_copy(site):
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
    assert (read(site, "a.pdf"), set_aside(site, "b2")) == (b"pay 100", [b"pay 900"])


def test_the_primary_releases_a_file_only_after_both_copies_are_verified(site):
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
    assert [name for name in os.listdir(at(site, PRIMARY)) if name.endswith("pdf")] == ["edited.pdf"]
    assert {read(site, name + ".pdf") for name in ("right", "rotten", "tagged")} == {b"pay 100"}
    assert (set_aside(site, "primary"), set_aside(site, "b1")) == ([b"pay 200"], [b"pay 900"])
    assert os.stat(at(site, "b1", "right.pdf")).st_ino == inode


def test_a_comparison_keeps_right_copies_and_sets_wrong_copies_aside(site):
    site.configure()
    site.start()
    for name in "emptied", "rotten":
        put(site, name, b"pay 100")
    assert site.stop() == 0
    edit(at(site, PRIMARY, "emptied"), b"")
    forge(at(site, "b1", "rotten"), b"pay 900")
    site.knarr("backup", "accept", "b1")
    site.start()
    site.in_sync()
    assert [content_of(at(site, "b1", name)) for name in ("emptied", "rotten")] == [b"pay 100"] * 2
    assert set_aside(site, "b1") == [b"pay 900"]


def test_a_directory_on_a_backup_is_not_replaced_by_a_comparison(site):
    create(at(site, PRIMARY, "a"), b"a file")
    create(at(site, "b1", "a/photo"), b"mine")
    site.configure()
    site.start()
    until(lambda: "is in the way" in site.knarr("status"), "the copy is refused")
    assert content_of(at(site, "b1", "a/photo")) == b"mine"


def test_a_file_that_a_map_of_openviking_outdates_is_set_aside(site):
    create(at(site, PRIMARY, "a.pdf"), b"older")
    os.utime(at(site, PRIMARY, "a.pdf"), (5, 5))
    create(at(site, PRIMARY, ".redirect.json"), b'{"version": 1, "entries": {"a.pdf": {"targets": ["b1"]}}}')
    create(at(site, "b1", "a.pdf"), b"newer")
    site.configure(agfs=pdf_to("b1"))
    site.start()
    site.in_sync()
    assert (read(site, "a.pdf"), set_aside(site, "primary")) == (b"newer", [b"older"])


# ---- set aside -----------------------------------------------------------------------------------


def test_bytes_that_a_repair_replaces_are_set_aside_counted_listed_and_pruned(site):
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
    assert site.stop() == 0
    site.rebuild_catalog()
    site.start()
    site.in_sync()
    has(site.knarr("status"), "primary: 1 file set aside", "b1: 1 file set aside by a repair", "knarr backup prune b1")
    for name, root, content in ("primary", PRIMARY, b"title: MINE"), ("b1", "b1", b"title: OURS"):
        assert set_aside(site, name) == [content]
        assert os.stat(site.path(root, ".knarr-aside")).st_mode & 0o777 == 0o700
        has(site.knarr("backup", "prune", name, "--yes"), "1 file was removed")
        until(lambda: not set_aside(site, name), "the list is empty")
        assert os.listdir(site.path(root, ".knarr-aside")) == []
    assert read(site, "song") == b"title: none"


@pytest.mark.slow
def test_a_prune_beside_a_scan_does_not_claim_that_its_files_remain(site):
    """The scan has seen the file before the prune, and reports it afterwards."""
    site.configure()
    site.start()
    site.write("slow", "content", "--wait")
    assert site.stop() == 0
    aside = site.path("data/viking/.knarr-aside/0123456789abcdef")
    os.makedirs(aside)
    os.mknod(aside + "/file")
    site.start()
    site.knarr("verify")
    assert site.stop() == 0
    site.wrapper = ["strace", "-Dfo", site.path("calls"), "-P", site.path("data/viking/default/resources/slow"),
                    "-etrace=pread64", "-einject=pread64:delay_enter=1500ms:when=1"]
    site.start()
    scan = site.start_client("verify", "--content")
    until(lambda: b"pread64" in content_of(site.path("calls")), "the scan reads the slow file")
    has(site.knarr("backup", "prune", "primary", "--yes"), "1 file was removed")
    scan.wait()
    has(site.knarr("backup", "prune", "primary"), "nothing to prune")

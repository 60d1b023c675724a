"""A backup follows the catalog with a cursor, carries its manifest, and loses no good copy."""

import glob
import hashlib
import json
import os
import shutil
import signal
import subprocess

import pytest

from support import (AT_WORKERS, ROOT, TIMEOUT_SECONDS, backup, content_of, encryption, files_in, has, manifest, needs_no_worker,
                     needs_root, tree, until)
from support.cursors import INSIDE, LARGE, is_open, on, pause, put, steered


def equal(site, directory="b1"):
    site.in_sync()
    assert tree(site.path(directory)) == tree(site.path("data/viking"))


def import_files(site, name, count):
    os.mkdir(site.path(name))
    for i in range(count):
        with open(site.path(name, str(i)), "w") as file:
            file.write("%s %d" % (name, i))
    site.knarr("put", "-r", site.path(name), ROOT + name)


# ---- content ------------------------------------------------------------------------------------


def test_renamed_and_copied_files_are_not_sent_again(site):
    """The primary's files are gone before the backup sees the rows. So only its own copies can help."""
    site.configure()
    site.start()
    files = {name: put(site, name, os.urandom(size)) for name, size in
             (("a", LARGE), ("b", LARGE), ("c", LARGE), ("d/small", 9), ("d/large", LARGE))}
    site.in_sync()
    pause(site)
    for source, target in ("a", "swap"), ("b", "a"), ("swap", "b"), ("d", "e"):
        site.knarr("mv", ROOT + source, ROOT + target)
    site.knarr("cp", ROOT + "c", ROOT + "copy")
    wanted = tree(site.path("data/viking"))
    for name in "a", "b", "copy", "e/small", "e/large":
        os.remove(on(site, "data/viking", name))
    site.knarr("backup", "resume", "b1")
    site.in_sync()
    assert tree(site.path("b1")) == wanted and content_of(on(site, "b1", "a")) == files["b"]
    until(lambda: not os.listdir(site.path("b1/.knarr-prior")), "the second names go")


def test_a_file_with_mode_000_is_renamed_on_the_backup(site):
    if os.geteuid() == 0:
        site.run_as_nobody()
    site.configure()
    site.start()
    content = put(site, "a", os.urandom(LARGE), "--wait")
    site.knarr("chmod", "000", ROOT + "a", "--wait")
    site.knarr("mv", ROOT + "a", ROOT + "b", "--wait")
    os.chmod(on(site, "b1", "b"), 0o600)
    assert content_of(on(site, "b1", "b")) == content
    put(site, "d/closed/a", content)
    site.in_sync()
    site.knarr("chmod", "000", ROOT + "d/closed", "--wait")
    site.knarr("mv", ROOT + "d", ROOT + "e", "--wait")
    assert content_of(on(site, "b1", "e/closed/a")) == content


@pytest.mark.slow
def test_junk_on_the_primarys_disk_replaces_no_good_copy(site):
    """Neither a comparison, nor a rename, nor a new mode, nor an unsent version brings the junk."""
    site.configure()
    site.start()
    harms = {"emptied": lambda path: os.truncate(path, 0), "removed": os.remove,
             "scrambled": lambda path: encryption.damage(path, 3)}
    names = [(directory + "/" + harm, harm) for directory in ("same", "moved", "newer") for harm in harms]
    good = [put(site, name, os.urandom(100)) for name, _ in names]
    site.in_sync()
    pause(site)
    for harm in harms:
        put(site, "newer/" + harm, os.urandom(100))
    for name, harm in names:
        harms[harm](on(site, "data/viking", name))
    site.knarr("mv", ROOT + "moved", ROOT + "elsewhere")
    site.knarr("chmod", "600", ROOT + "same/scrambled")
    for command in ("backup", "resume", "b1"), ("backup", "accept", "b1"):
        site.knarr(*command)
        until(lambda: [site.status()[key] for key in ("pending", "refused")] == [3, 3], "only the unsent versions fail")
        assert sorted(filter(None, tree(site.path("b1")).values())) == sorted(good)


def test_the_old_version_of_a_rotated_file_waits_for_the_new_version(site):
    """The renamed file has another hash than the copy, and is lost before the backup gets that version."""
    def waiting():
        return sorted(map(content_of, glob.glob(site.path("b1/.knarr-prior/*"))))

    site.configure()
    site.start()
    good = [put(site, name, os.urandom(LARGE), "--wait") for name in "ab"]
    pause(site)
    for name in "ab":
        site.write(ROOT + name, "x", "--append")
        site.knarr("mv", ROOT + name, ROOT + name + ".1")
        os.remove(on(site, "data/viking", name + ".1"))
    site.write(ROOT + "b", "the next log")
    site.knarr("backup", "resume", "b1")
    until(lambda: [site.status()[key] for key in ("pending", "refused")] == [2, 2], "only the lost files fail")
    assert site.stop() == 0
    site.start()  # looks for content to release
    site.write(ROOT + "c", "x", "--wait")
    assert waiting() == sorted(good)
    for name in "ab":
        site.write(ROOT + name + ".1", "given up")
    until(lambda: not os.listdir(site.path("b1/.knarr-prior")), "the old versions go")


def test_no_change_builds_on_junk(site):
    """The new version would make the junk right, and replace the good copy."""
    site.configure()
    site.start()
    for size, left in (100, 0), (100, 50), (LARGE, 0), (LARGE, LARGE // 2):
        good = put(site, "a", os.urandom(size), "--wait")
        os.truncate(on(site, "data/viking", "a"), left)
        os.utime(on(site, "data/viking", "a"), (5, 5))
        for command in ("write", ROOT + "a", "--append", "--content", "x"), ("truncate", ROOT + "a", "7"):
            has(site.refused(*command), "Another program has changed the file")
        assert content_of(on(site, "b1", "a")) == good


def test_a_recovery_finds_a_file_whose_rename_was_under_way(site):
    """After `mv a b; write a`, the only copy of b waits under an internal name."""
    encryption.configure(site, steered(site))
    site.start()
    put(site, "a", b"x" * LARGE, "--wait")
    put(site, "b", b"replaced", "--wait")
    site.steer("control", "link fail retry io path=/resources/b\nput fail retry io path=/resources/b")
    pause(site)
    site.knarr("mv", ROOT + "a", ROOT + "b")
    site.knarr("chmod", "600", ROOT + "b")
    site.knarr("backup", "resume", "b1")
    put(site, "a", b"new", "--wait")
    assert len(os.listdir(site.path("b1/.knarr-prior"))) == 1
    assert site.stop() == 0
    shutil.rmtree(site.path("data"))
    site.steer("control", "")
    site.knarr("recover", "--from", "b1")
    site.start()
    assert [site.knarr("read", ROOT + name) for name in "ab"] == ["new", "x" * LARGE]


def test_the_removal_of_a_tree_waits_for_earlier_removals_in_the_tree(site):
    """A later row makes the directory again. That row says nothing about the old file."""
    site.configure([steered(site)])
    site.start()
    put(site, "d/old", os.urandom(LARGE), "--wait")
    site.steer("control", "remove fail retry io path=/d/old")
    site.knarr("rm", ROOT + "d/old")
    removal = site.start_client("rm", "-r", ROOT + "d", "--wait", "--timeout", "3")
    until(lambda: not os.path.exists(on(site, "data/viking", "d")), "the primary has removed the tree")
    put(site, "d/new", os.urandom(LARGE), "--wait")
    assert removal.wait(60) != 0 and os.path.exists(on(site, "b1", "d/old"))


def test_unused_content_goes_after_the_last_redirect_was_removed(site):
    """The server may stop before it learns that a backup holds some redirected content."""
    site.configure(agfs={"redirects": [{"type": "FileExtensionPolicy", "extensions": ["zip"], "target": ["b1"]}]})
    site.start()
    site.write(ROOT + "a", "1", "--wait")
    assert site.stop() == 0
    os.makedirs(site.path("b1/.knarr-kept"), exist_ok=True)
    os.link(on(site, "b1", "a"), site.path("b1/.knarr-kept/%016x-%016x" % (1, 1)))
    site.configure()
    site.start()
    until(lambda: not os.listdir(site.path("b1/.knarr-kept")), "the unused content goes")


# ---- the manifest -------------------------------------------------------------------------------


def test_another_program_can_read_the_manifest(site):
    site.configure([backup("b1", site.path("b1"), excludes=[{"type": "FileExtensionPolicy", "extensions": ["tmp"]}])])
    site.start()
    import_files(site, "d", 300)
    for i in range(80):  # enough segments for a sweep
        put(site, "often", os.urandom(LARGE), "--wait")
    site.write(ROOT + "a.tmp", "excluded")
    site.knarr("mv", ROOT + "d", ROOT + "e")
    site.knarr("rm", ROOT + "e/7")
    site.in_sync()
    until(lambda: not os.path.exists(site.path("b1/.knarr-manifest/%016x" % 1)), "old segments go")
    pause(site)
    assert {path: (row["hash"], row["excluded"], row["state"]) for path, row in manifest.rows_of(site.path("b1")).items()} == \
        {"/" + path.decode(): (hashlib.sha256(content).digest() if content else b"", path.endswith(b".tmp"), manifest.APPLIED)
         for path, content in tree(site.path("data/viking")).items()}


def test_a_manifest_that_lacks_a_segment_is_written_again(site):
    site.configure()
    site.start()
    site.write(ROOT + "old", "1", "--wait")
    assert site.stop() == 0
    os.remove(manifest.segment_files(site.path("b1"))[0])
    before = manifest.segment_files(site.path("b1"))[-1]
    site.start()
    site.write(ROOT + "new", "2", "--wait")
    site.knarr("verify")
    until(lambda: not os.path.exists(before), "a sweep replaces the segments")
    pause(site)
    assert {INSIDE + "old", INSIDE + "new"} <= set(manifest.rows_of(site.path("b1")))


def test_a_start_lists_no_files_on_a_complete_backup(site):
    """A listing, or a lookup of an old file, would never end. Only segments, and partial and redirected content, may be listed."""
    site.configure([steered(site)])
    site.start()
    import_files(site, "old", 50)
    site.in_sync()
    assert site.stop() == 0  # the import may have left a prior, and a start then lists the priors
    site.start()
    site.write(ROOT + "first", "1", "--wait")
    site.in_sync()
    # A worker keeps the index of a flaky place in memory, and so reads the manifest.
    directories = ["/default"] + ([] if AT_WORKERS else ["/.knarr-prior", "/.knarr-aside"])
    listings = "".join("list slow 9000000 path=%s\n" % directory for directory in directories)
    for how in signal.SIGTERM, signal.SIGKILL:
        site.stop(how)
        site.steer("control", listings + "all slow 9000000 path=/old/")
        site.start()
        site.write(ROOT + "new", str(how), "--wait")
        equal(site)


# ---- disks come and go --------------------------------------------------------------------------


def test_a_new_backup_that_is_down_has_all_paths_pending(site):
    site.configure([])
    site.start()
    import_files(site, "d", 1000)
    site.configure([{"name": "b1", "backend": "remote"}])
    site.knarr("config", "reload")
    until(lambda: site.status()["state"] == "down", "the backup is down")
    assert site.status()["pending"] == len(tree(site.path("data/viking")))


def test_a_read_a_repair_and_a_recovery_open_a_paused_backup_for_a_moment(site):
    site.configure(agfs={"redirects": [{"type": "FileExtensionPolicy", "extensions": ["zip"], "target": ["b1"]}]})
    site.start()
    for name in "a.zip", "lost":
        site.write(ROOT + name, name, "--wait")
    until(lambda: site.on_primary() == ["lost"], "the redirected file leaves the primary")
    site.in_sync()
    pause(site)
    assert site.knarr("read", ROOT + "a.zip") == "a.zip"
    os.remove(on(site, "data/viking", "lost"))
    site.run("verify", "--repair")
    assert content_of(on(site, "data/viking", "lost")) == b"lost"
    until(lambda: not is_open(site.path("b1")), "the place is closed again")


def test_two_disks_take_turns_under_one_name(site):
    """Each disk gets the changes since its own last turn, and no others."""
    def turn(disk, is_new=False):
        subprocess.run(["mount", "--bind", site.path(disk), site.path("usb")], check=True)
        try:
            before = site.status()["applied"]
            site.knarr("backup", "resume", "b1")
            if is_new:
                site.knarr("backup", "accept", "b1")
            equal(site, "usb/knarr")
            site.knarr("backup", "pause", "b1")
            until(lambda: subprocess.run(["umount", site.path("usb")], capture_output=True).returncode == 0, "umount")
            return site.status()["applied"] - before
        finally:
            subprocess.run(["umount", "--lazy", site.path("usb")], capture_output=True)

    needs_root()
    for name in "usb", "second":
        os.mkdir(site.path(name))
    site.configure([backup("b1", site.path("usb/knarr"))])
    site.start()
    import_files(site, "d", 20)
    site.in_sync()
    site.knarr("backup", "pause", "b1")
    until(lambda: not is_open(site.path("usb")), "the place is closed")
    os.rename(site.path("usb"), site.path("first"))
    os.mkdir(site.path("usb"))
    site.knarr("rm", ROOT + "d/0")
    turn("second", is_new=True)
    for i, disk in enumerate(["first", "second", "first"], 1):
        site.knarr("rm", ROOT + "d/%d" % i)
        assert site.stop() == 0  # a checkpoint could drop the tombstones
        site.start()
        assert turn(disk) == 2, disk


def test_a_comparison_after_a_crash_knows_the_backups_own_last_copies(site):
    """The server dies before the manifest records a copy, and new excludes turn the next row into a comparison."""
    def crash_and_change(name, *change):
        assert site.stop() == 0
        site.server_environment = {"KNARR_FAULT": "call=rename path=/b1%s%s do=kill-after" % (INSIDE, name)}
        server = site.start()
        site.start_client("write", ROOT + name, "--content", os.urandom(50000).hex())
        assert server.wait(TIMEOUT_SECONDS) == -signal.SIGKILL
        site.server_environment = {}
        os.rename(site.path("b1"), site.path("unmounted"))
        site.start()
        site.knarr(*change)
        site.knarr("config", "set", "backup.b1.excludes", json.dumps([{"type": "FileExtensionPolicy", "extensions": [name]}]))
        os.rename(site.path("unmounted"), site.path("b1"))
        site.in_sync()
        assert "set aside" not in site.knarr("status", "--check")

    needs_no_worker("the story kills the server at a step of the backup")
    encryption.begin(site, backup("b1", site.path("b1"), excludes=[{"type": "FileExtensionPolicy", "extensions": ["tmp"]}]))
    put(site, "old", b"recorded", "--wait")
    crash_and_change("old", "mv", ROOT + "old", ROOT + "a")
    crash_and_change("new", "mv", ROOT + "new", ROOT + "b")
    crash_and_change("a", "write", ROOT + "a", "--content", "newest")
    assert sorted(files_in(on(site, "b1", ""))) == ["a", "b"]


def test_a_backup_that_is_down_can_be_paused(site):
    site.configure([steered(site)])
    site.start()
    site.write(ROOT + "a", "1", "--wait")
    site.steer("control", "all down")
    site.write(ROOT + "a", "2")
    until(lambda: site.status()["state"] == "down", "the backup is down")
    pause(site)
    until(lambda: site.status()["state"] == "paused", "the backup is paused")

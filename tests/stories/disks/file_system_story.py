"""File systems with less metadata, and read-only directories.

exFAT and NTFS keep coarser times and no modes, and exFAT takes `notes` and `NOTES` for one name.
"""

import os
import shutil

import pytest

from services import free_ports
from support import backup, content_of, has, needs_no_worker, tree, until
from support.damage import rot
from support.health import expect

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="only root can mount a disk, and be another user")

OLD_NS = 1  # as a Nix store has it; exFAT begins in 1980
PRECISE_NS = 1234567891987654321


def on_disk(site, file_system):
    site.disk(file_system, site.path("disk"))
    site.configure([backup("usb", site.path("disk/usb"))], knarr={"quarantine_ms": 500})


def older_files(site, directory):
    os.makedirs(directory)
    for name, mtime_ns in (("old", OLD_NS), ("odd", PRECISE_NS), ("1930", -PRECISE_NS)):
        path = os.path.join(directory, name)
        with open(path, "w") as file:
            file.write(name)
        os.chmod(path, 0o640)
        os.utime(path, ns=(mtime_ns, mtime_ns))


def has_all(site):
    """Assert that the backup equals the primary."""
    site.knarr("config", "apply", "--wait")
    site.in_sync()
    applied = site.status("usb")["applied"]
    site.knarr("config", "apply", "--wait")
    has(site.knarr("verify"), "no findings")
    return applied


def test_an_exfat_disk_of_root_gets_the_advice_to_mount_it_for_the_user(site):
    needs_no_worker("the server's user writes")
    on_disk(site, "exfat")
    site.run_as_nobody()
    site.start()
    site.write("a", "a")
    until(lambda: "mount that disk with -o uid=nobody" in site.status("usb")["reason"], "the advice")


def test_a_plain_backup_on_an_open_exfat_disk_needs_yes(site):
    needs_no_worker("the command looks at the disk")
    site.confirms_risks = False
    site.disk("exfat", site.path("disk"))
    site.configure([])
    site.start()
    line = site.knarr("backup", "add", "far", "--worker", "--host", "localhost", "--port", str(free_ports(1)[0])).strip()
    joined = site.run("join", line, "--dir", "disk/far", "--config", "far.conf", name="knarr-worker")
    has(joined.stderr.decode(), "umask=077", "--yes")
    has(site.refused("backup", "add", "usb", "disk/usb"), "may not be mounted", "other users", "umask=077")
    assert (joined.returncode, os.listdir(site.path("disk"))) == (1, [])
    site.knarr("backup", "add", "usb", "disk/usb", "--yes")
    has(expect(site, "backup_exposed", "usb"), "umask=077")
    site.knarr("backup", "remove", "usb", "--force")
    site.knarr("backup", "remove", "far", "--force")
    site.knarr("key", "encrypt")
    site.knarr("backup", "add", "sealed", "disk/sealed")
    site.in_sync()
    assert "backup_exposed" not in site.knarr("status")


def backup_on(site, file_system):
    on_disk(site, file_system)
    older_files(site, site.path("data/viking/default/resources"))
    site.start()
    site.write("viking://resources/new", "x", "--wait")
    has_all(site)
    assert site.stop() == 0
    site.start()
    has_all(site)


def test_a_backup_on_exfat_is_the_same_as_far_as_exfat_can_keep_it(site):
    backup_on(site, "exfat")


def test_a_backup_on_ntfs_is_the_same_as_far_as_ntfs_can_keep_it(site):
    backup_on(site, "ntfs")


def primary_on(site, file_system):
    site.disk(file_system, site.path("data/viking"))
    site.configure([backup("usb", site.path("usb"))])
    site.start()
    site.write("viking://resources/a", "1", "--wait")
    site.write("viking://resources/a", "2", "--wait")
    site.knarr("mv", "viking://resources/a", "viking://resources/b", "--wait")
    has_all(site)
    assert site.stop() == 0
    site.start()
    assert site.knarr("read", "viking://resources/b") == "2"
    has_all(site)


def test_a_primary_may_be_on_exfat(site):
    primary_on(site, "exfat")


def test_a_primary_may_be_on_ntfs(site):
    primary_on(site, "ntfs")


def test_a_copy_with_a_coarse_time_replaces_damaged_bytes(site):
    on_disk(site, "exfat")
    site.start()
    site.write("viking://resources/a", "good", "--wait")
    site.in_sync()
    rot(site.path("data/viking/default/resources/a"), 1)
    assert site.knarr("read", "viking://resources/a", "--offset", "1") == "ood"


def test_a_case_insensitive_backup_refuses_the_second_of_two_names_that_collide(site):
    on_disk(site, "exfat")
    site.start()
    site.write("viking://resources/notes", "lower", "--wait")
    why = site.refused("write", "viking://resources/NOTES", "--content", "UPPER", "--wait",
                       "--timeout", "5")
    has(why, "/default/resources/notes", "/default/resources/NOTES")
    site.write("viking://resources/other", "goes on", "--wait")
    assert tree(site.path("disk/usb/default/resources")) == {b"notes": b"lower", b"other": b"goes on"}
    site.knarr("rm", "viking://resources/NOTES")
    site.in_sync()
    assert content_of(site.path("disk/usb/default/resources/notes")) == b"lower"


def test_a_renamed_file_keeps_its_old_name_on_a_disk_that_refuses_the_new_name(site):
    on_disk(site, "exfat")
    site.start()
    site.write("viking://resources/report", "precious", "--wait")
    has(site.refused("mv", "viking://resources/report", "viking://resources/report 10:30",
                     "--wait", "--timeout", "5"), "report 10:30")
    assert site.stop() == 0
    site.start()
    site.write("viking://resources/other", "goes on", "--wait")
    assert content_of(site.path("disk/usb/default/resources/report")) == b"precious"
    site.knarr("mv", "viking://resources/report 10:30", "viking://resources/report 10.30")
    site.in_sync()
    assert tree(site.path("disk/usb/default/resources")) == {b"report 10.30": b"precious", b"other": b"goes on"}


def test_read_only_directories_are_copied_and_removed_completely(site):
    site.run_as_nobody()
    site.configure()
    os.makedirs(site.path("source/module/sub"))
    for name in ("a.go", "sub/b.go"):
        with open(site.path("source/module", name), "w") as file:
            file.write("private")
    for directory in ("source/module/sub", "source/module"):
        os.chmod(site.path(directory), 0o555)
    site.start()
    site.knarr("put", "-r", site.path("source"), "viking://resources/source", "--wait")
    site.write("viking://resources/source/module/sub/c.go", "private", "--wait")
    stored = site.path("b1/default/resources/source")
    assert tree(stored) == tree(site.path("data/viking/default/resources/source"))
    assert len(tree(stored)) == 5
    site.knarr("rm", "-r", "viking://resources/source", "--wait")
    assert site.stop() == 0  # a stop removes the intake logs
    for root in ("b1", "data/viking"):
        for here, _, files in os.walk(site.path(root)):
            for name in files:
                assert b"private" not in content_of(os.path.join(here, name)), (here, name)


def test_a_disk_that_comes_back_is_used_again(site):
    site.configure()
    site.start()
    site.write("viking://resources/a", "1", "--wait")
    with site.frozen():
        shutil.copytree(site.path("b1"), site.path("again"))
        shutil.rmtree(site.path("b1"))
    site.write("viking://resources/b", "2")
    until(lambda: site.status()["state"] != "idle", "the backup is missed")
    shutil.rmtree(site.path("b1"), ignore_errors=True)
    os.rename(site.path("again"), site.path("b1"))
    site.in_sync()
    assert tree(site.path("b1/default/resources")) == {b"a": b"1", b"b": b"2"}


def test_a_primary_whose_directory_is_gone_refuses_writes_and_the_server_goes_on(site):
    site.configure()
    site.start()
    site.write("viking://resources/a", "1", "--wait")
    os.rename(site.path("data/viking"), site.path("away"))
    shutil.copytree(site.path("away"), site.path("data/viking"))
    shutil.rmtree(site.path("away"))
    for _ in range(3):
        has(site.refused("write", "viking://resources/b", "--content", "2"), "its disk is gone")
    assert site.servers[0].poll() is None, "the server's status"

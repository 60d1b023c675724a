"""A backup on a disk follows a rename with hard links, and reads only the copies that it has reason to doubt."""

import os
import subprocess

import pytest

from support import MIB, backup, content_of, same, tree
from support.damage import at, edit, put, repair, rot, sync_and_restart, verify
from support.encryption import configure
from support.processes import bytes_moved
from support.trees import make

CONTENT = os.urandom(MIB)


def begin(site, is_encrypted=False):
    configure(site, backup("b", site.path("b"), keep_days=7), on=is_encrypted)
    site.start()


def inodes(directory):
    return {name: os.stat(os.path.join(os.fsencode(directory), name)).st_ino
            for name, content in tree(directory).items() if content is not None}


def resume(site):
    site.knarr("backup", "resume", "b")
    site.in_sync()


@pytest.mark.parametrize("is_encrypted", [False, True])
def test_the_rename_of_a_directory_reads_no_content(site, is_encrypted):
    """The large files are more than the backup works on at once, so their tombstones overtake them. The twins differ in time."""
    files = {"%d/photo" % number: os.urandom(17 * MIB) for number in range(6)}
    make(site, {**files, "twin": CONTENT, "other twin": CONTENT, **{"small/%d" % n: os.urandom(50000) for n in range(30)}})
    os.utime(site.path("source/twin"), (1, 1))
    begin(site, is_encrypted)
    site.knarr("put", "-r", "source", "first")
    sync_and_restart(site)
    copies = inodes(at(site, "b", "first"))
    before = bytes_moved(site, "read")

    site.knarr("mv", "first", "second")
    site.in_sync()
    same(inodes(at(site, "b", "second")), copies)
    site.knarr("backup", "pause", "b")
    site.knarr("mv", "second", "third")
    site.knarr("mv", "third", "fourth")
    resume(site)
    same(inodes(at(site, "b", "fourth")), copies)
    assert bytes_moved(site, "read") - before < MIB
    same(os.listdir(at(site, "b")), ["fourth"])
    same(verify(site, "--content"), {})


def test_a_scan_finds_rot_under_the_new_name(site):
    begin(site)
    put(site, "old/file", CONTENT)
    sync_and_restart(site)
    rot(at(site, "b", "old/file"))
    site.knarr("mv", "old", "new", "--wait")
    site.in_sync()
    same(verify(site, "--content"), {("new/file", "b"): "damaged"})
    repair(site)
    assert content_of(at(site, "b", "new/file")) == CONTENT


@pytest.mark.parametrize("content", [bytes(MIB), b"shorter"], ids=["same size", "shorter"])
def test_a_rename_replaces_a_copy_that_another_program_has_changed(site, content):
    begin(site)
    put(site, "old/file", CONTENT)
    sync_and_restart(site)
    edit(at(site, "b", "old/file"), content)
    site.knarr("mv", "old", "new", "--wait")
    assert content_of(at(site, "b", "new/file")) == CONTENT


def test_a_rename_repairs_a_copy_that_is_known_to_be_damaged(site):
    begin(site)
    put(site, "old/file", CONTENT)
    sync_and_restart(site)
    rot(at(site, "b", "old/file"))
    same(verify(site, "--content"), {("old/file", "b"): "damaged"})
    site.knarr("mv", "old", "new", "--wait")
    assert content_of(at(site, "b", "new/file")) == CONTENT


@pytest.mark.parametrize("rotten, renamed", ["ab", "ba"])
def test_a_rename_keeps_the_files_own_copy(site, rotten, renamed):
    begin(site)
    make(site, {"a": CONTENT, "b": CONTENT})
    for name in "ab":
        os.utime(site.path("source", name), (1, 1))
    site.knarr("put", "-r", "source", "twins")
    sync_and_restart(site)
    copy = at(site, "b", "twins/" + rotten)
    subprocess.run(["cp", "--preserve=all", copy, copy + ".new"], check=True)  # the twins may share one file
    os.rename(copy + ".new", copy)
    rot(copy)
    site.knarr("mv", "twins/" + renamed, "twins/c", "--wait")
    assert content_of(at(site, "b", "twins/c")) == CONTENT


def test_a_new_file_is_not_linked_to_a_rotten_copy(site):
    """Only a rename is taken on trust. Here the client has written the bytes, and is told that the backup has them."""
    begin(site)
    make(site, {"file": CONTENT})
    site.knarr("put", "-r", "source", "first")
    sync_and_restart(site)
    rot(at(site, "b", "first/file"))
    site.knarr("put", "-r", "source", "second", "--wait")
    assert content_of(at(site, "b", "second/file")) == CONTENT


def test_a_rename_does_not_take_a_truncated_encrypted_copy_for_the_file(site):
    """The backup cannot decrypt the copy, and its time is still right."""
    begin(site, is_encrypted=True)
    put(site, "a", b"a few bytes")
    site.in_sync()
    whole = os.stat(at(site, "b", "a"))
    os.truncate(at(site, "b", "a"), whole.st_size - 10)
    os.utime(at(site, "b", "a"), ns=(whole.st_atime_ns, whole.st_mtime_ns))
    site.knarr("backup", "pause", "b")
    site.knarr("mv", "a", "c")
    site.knarr("chmod", "600", "c")  # puts the new name behind the tombstone
    site.knarr("backup", "resume", "b")
    site.in_sync()
    same(os.path.getsize(at(site, "b", "c")), whole.st_size)
    site.knarr("drill", "--all")

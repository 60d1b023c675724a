"""A file system may limit the names in a directory, and then says ENOSPC although the disk is nearly empty."""

import re
import shlex
import subprocess

import pytest

from support import ROOT, backup, has, needs_root, same, tree
from support.health import expect, poll, problems
from support.trees import make
from support.workers import FAR, Worker


def limited_disk(site, name="disk"):
    """Mount a disk whose directories take about 300 versions."""
    needs_root()
    site.disk("ext4", site.path(name))
    subprocess.run(["mount", "-o", "remount,max_dir_size_kb=32", site.path(name)], check=True)


def long_names(count):
    return {"%0200d" % number: b"%d" % number for number in range(count)}


def blames_no_space(site):
    return re.search("no space|more space|is full", site.knarr("status"), re.IGNORECASE)


def fill_versions(site, is_at_worker=False):
    """Remove more files than the backup can keep, and return the remedy."""
    limited_disk(site)
    item = backup("far", site.path("disk/b"), keep_days=7)
    site.configure([FAR if is_at_worker else item])
    site.start()
    if is_at_worker:
        Worker(site, backup=item)
    make(site, {"%d/%d" % (number % 10, number): b"%d" % number for number in range(500)})
    site.knarr("put", "-r", "source", "old")
    site.write("stays", "stays")
    site.in_sync()
    site.knarr("rm", "-r", "old")
    remedy = expect(site, "copies_failing", "far", "/.knarr-prior can take no more names")
    assert not blames_no_space(site)
    return remedy


@pytest.mark.parametrize("is_at_worker", [False, True], ids=["in the server", "at a worker"])
def test_a_prune_makes_room_in_a_full_directory_of_versions(site, is_at_worker):
    program, *words = shlex.split(re.search("knarr[ -].* --versions-before 0s", fill_versions(site, is_at_worker))[0])
    site.knarr(*words, "--yes", name=program)
    site.in_sync()
    poll(site, lambda: not problems(site), "OK")
    same(tree(site.path("disk/b/default/resources")), {b"stays": b"stays"})


def test_a_backup_that_moves_to_another_disk_keeps_all_versions(site):
    has(fill_versions(site), "Move the backup")
    same(site.stop(), 0)
    subprocess.run(["cp", "-a", site.path("disk/b"), site.path("moved")], check=True)
    site.configure([backup("far", site.path("moved"), keep_days=7)])
    site.start()
    site.in_sync()
    poll(site, lambda: not problems(site), "OK")
    site.knarr("restore", ROOT + "old")
    site.knarr("get", "-r", "old", "back")
    same(tree(site.path("back")), tree(site.path("source")))


def test_a_backup_takes_the_files_of_a_full_directory_once_it_is_divided(site):
    limited_disk(site)
    site.configure([backup("b", site.path("disk/b"), keep_days=7)])
    site.start()
    make(site, long_names(140))
    site.knarr("put", "-r", "source", "many")
    expect(site, "copies_failing", "b", "/many can take no more names", "Move some of its files")
    assert not blames_no_space(site) and "prune" not in site.knarr("status")
    for number, name in enumerate(list(long_names(140))[:100]):
        site.knarr("mv", "many/" + name, "part%d/%s" % (number % 2, name))
    site.knarr("backup", "retry")
    site.in_sync()
    poll(site, lambda: not problems(site), "OK")


def test_a_full_directory_on_the_primary_is_no_full_disk(site):
    limited_disk(site, "data")
    site.configure()
    site.start()
    for name in long_names(200):
        if (done := site.run("write", "many/" + name, "--content", "x")).returncode != 0:
            break
    has(done.stderr.decode(), "/many can take no more names", "Move some of its files")
    assert "primary_full" not in problems(site)
    site.write("other/" + name, "x", "--wait")
    poll(site, lambda: not problems(site), "OK")

"""A prune also frees the space that the versions have taken in the backup's index."""

import glob
import os

import pytest

from support import MIB, backup, same
from support.disks import Mounted
from support.trees import make
from support.workers import FAR, Worker


def index_bytes(site):
    files = [path for top in ("data", "far") for path in glob.glob(site.path(top, ".knarr*/**/*/catalog.db*"), recursive=True)]
    assert files
    return sum(map(os.path.getsize, files))


def make_history(site):
    """Leave many old rows, and one file."""
    make(site, {"%s/%d" % ("long name " * 20, number): b"%d" % number for number in range(300)})
    site.knarr("put", "-r", "source", "0")
    for number in range(3):
        site.in_sync()
        site.knarr("mv", str(number), str(number + 1))
    site.in_sync()
    site.knarr("rm", "-r", "3")
    site.write("stays", "stays")
    site.in_sync()


def still_works(site):
    site.write("later", "later", "--wait")
    site.knarr("verify", "--content")
    site.knarr("drill")


@pytest.mark.parametrize("is_at_worker", [False, True], ids=["in the server", "at a worker"])
def test_a_prune_shrinks_the_index(site, is_at_worker):
    item = backup("far", site.path("far"), keep_days=7)
    site.configure([FAR if is_at_worker else item])
    site.start()
    prune = ("knarr-worker", "--config", Worker(site, backup=item).conf) if is_at_worker else ("knarr", "backup", "prune", "far")
    make_history(site)
    same(site.stop(), 0)  # saves the index
    site.start()
    site.in_sync()
    assert index_bytes(site) > 2 * MIB
    site.knarr(*prune[1:], "--versions-before", "0s", "--yes", name=prune[0])
    assert index_bytes(site) < MIB / 4
    still_works(site)


@pytest.mark.slow
def test_a_prune_leaves_the_last_space_of_the_workspace_to_the_clients(site):
    with Mounted(site, "data", 128 * MIB) as disk:
        site.configure([backup("b", site.path("b"), keep_days=7)])
        site.start()
        make_history(site)
        same(site.stop(), 0)  # saves the index and the catalog
        site.start()
        disk.fill()
        filler = os.path.join(disk.path, ".filler")
        os.truncate(filler, os.path.getsize(filler) - 12 * MIB)
        site.knarr("backup", "prune", "b", "--versions-before", "0s", "--yes")
        assert index_bytes(site) > MIB
        still_works(site)
        disk.empty()
        site.knarr("backup", "prune", "b", "--versions-before", "0s", "--yes")
        assert index_bytes(site) < MIB / 4

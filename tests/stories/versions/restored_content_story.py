"""If deleted files come back to a watched folder, a backup takes their content from its own versions."""

import glob
import os
import shutil

import pytest

from support import MIB, backup, same
from support.buckets import VERSIONING, set_up, store
from support.costs import Meter
from support.encryption import configure
from support.folders import folder
from support.trees import make
from support.versions import moment
from support.workers import FAR, Worker

LARGE = {"large": os.urandom(9 * MIB), "a b+c": os.urandom(300000)}
SMALL = {"small/%d" % number: os.urandom(20000) for number in range(3)}  # these travel with their rows
both_forms = pytest.mark.parametrize("is_encrypted", [False, True], ids=["plain", "encrypted"])


def begin(site, item, is_encrypted, files):
    make(site, {"stays": b"stays"})
    make(site, files, "source/tree")
    configure(site, item, on=is_encrypted, knarr=folder(site))
    site.start()


def remove_and_restore(site, measure):
    """Yield what has been measured while the tree came back, first at its own path and then at another one."""
    site.in_sync()
    shutil.copytree(site.path("source/tree"), site.path("kept"))
    before = moment(site)
    for old, new in ("tree", "tree"), ("tree", "elsewhere"):
        shutil.rmtree(site.path("source", old))
        site.in_sync()
        began = measure()
        if new == old:
            site.knarr("restore", site.path("source/tree"), "--at", before)
        else:
            os.rename(site.path("kept"), site.path("source", new))
        site.in_sync()
        yield measure() - began
    site.knarr("verify", "--content")


@both_forms
@pytest.mark.parametrize("is_at_worker", [False, True], ids=["in the server", "at a worker"])
def test_a_disk_links_restored_files_to_their_versions(site, is_encrypted, is_at_worker):
    item = backup("far", site.path("far"), keep_days=7)
    begin(site, FAR if is_at_worker else item, is_encrypted, LARGE)
    if is_at_worker:
        Worker(site, backup=item)
    for _ in remove_and_restore(site, lambda: 0):
        (copy,) = glob.glob(site.path("far/default/resources/copy/*/large"))
        same(os.stat(copy).st_nlink, 2)


@pytest.mark.slow
@both_forms
@pytest.mark.parametrize("is_versioned", [False, True], ids=["copies", "versioning"])
def test_a_bucket_copies_restored_files_from_their_versions(site, service, is_encrypted, is_versioned):
    def uploads():
        return sum("/resources/copy/" in request.path and not request.path.endswith("/") for request in meter.requests.of("PUT"))

    if is_versioned:
        set_up(service, service.bucket, "versioning", VERSIONING)
    with Meter(service) as meter:
        begin(site, store(meter, "b", keep_days=7), is_encrypted, {**LARGE, **SMALL})
        same(list(remove_and_restore(site, uploads)), [0, 0])

"""A backup with "only_served" gives its buckets back, and never passes for a complete one."""

import json
import os
import shutil

import pytest

from support import ROOT, content_of, files_in, has, same, tree, until
from support.narrow import PHOTOS, narrow_home
from support.recovery import lose_primary
from support.versions import moment

OTHER, CAT = "resources/other", "buckets/photos/cat"


def on_primary(site):
    top = site.path("data/viking/default")
    return sorted(files_in(top))


def begin(site, **more):
    """Both backups have all of their files."""
    eu = narrow_home(site, **more).region()
    site.write(ROOT + "other", "1")
    site.write(PHOTOS + "cat", "1")
    site.in_sync()
    return eu


def go_on_without_the_disk(site):
    site.knarr("backup", "pause", "usb")
    site.write(PHOTOS + "cat", "2")
    site.write(PHOTOS + "dog", "2")
    site.knarr("wait", "--on", "eu")


@pytest.mark.parametrize("encrypts", [False, True])
def test_its_newer_changes_are_added_to_the_state_of_a_complete_backup(site, encrypts):
    begin(site, encrypts=encrypts)
    go_on_without_the_disk(site)
    assert site.stop() == 0
    lose_primary(site, catalog=True)
    site.knarr("recover")
    same(on_primary(site), [CAT, "buckets/photos/dog", OTHER])
    site.start()
    site.in_sync()
    same([site.knarr("cat", uri) for uri in (PHOTOS + "cat", ROOT + "other")], ["2", "1"])
    site.knarr("verify")
    site.knarr("drill", "--all")


def test_a_consistent_recovery_takes_the_point_of_a_complete_backup(site):
    begin(site)
    go_on_without_the_disk(site)
    assert site.stop() == 0
    lose_primary(site, catalog=True)
    site.knarr("recover", "--consistent", "--from", "eu")
    same(on_primary(site), [CAT, OTHER])


def test_a_disk_that_returns_after_a_recovery_still_has_its_later_files(site):
    begin(site)
    site.stop()
    shutil.copytree(site.path("usb"), site.path("earlier"))
    site.start()
    site.write(ROOT + "other", "2")
    site.write(ROOT + "new", "2")
    site.write(PHOTOS + "cat", "2")
    site.in_sync()
    assert site.stop() == 0
    os.rename(site.path("usb"), site.path("drawer"))
    os.rename(site.path("earlier"), site.path("usb"))
    lose_primary(site, catalog=True)
    site.knarr("recover")
    site.start()
    site.in_sync()
    assert site.stop() == 0
    shutil.rmtree(site.path("usb"))
    os.rename(site.path("drawer"), site.path("usb"))
    site.start()
    until(lambda: "knarr recover --from usb" in site.status("usb")["reason"], "the disk is not taken for an older one")
    assert site.stop() == 0
    site.knarr("recover", "--from", "usb")
    same([content_of(site.path("data/viking/default", path)) for path in (OTHER, "resources/new", CAT)], [b"2"] * 3)


def test_alone_it_gives_its_buckets_and_says_that_the_rest_is_missing(site):
    eu = begin(site)
    site.write(PHOTOS + "gone", "1", "--wait")
    before = moment(site)
    site.knarr("rm", PHOTOS + "gone")
    site.write(PHOTOS + "cat", "2")
    site.in_sync()
    has(site.knarr("drill", "eu", "--all"), "only the buckets that they serve")
    assert site.stop() == 0
    os.rename(site.path("usb"), site.path("drawer"))
    whole = tree(site.path("data/viking"))
    has(site.refused("recover", "--at", before, "--overwrite"), "only the buckets that it serves")
    same(tree(site.path("data/viking")), whole)
    lose_primary(site, catalog=True)
    has(site.refused("recover", "--consistent"), "recovery point")
    has(site.knarr("recover", code=1), "all other files are missing")
    same(on_primary(site), [CAT])
    site.start()
    site.knarr("wait", "--on", "eu")
    same(site.run("cat", PHOTOS + "cat", "--at", before).stdout, b"1")
    assert site.stop() == 0
    os.rename(site.path("drawer"), site.path("usb"))
    site.knarr("recover", "--from", "usb")
    same(on_primary(site), [CAT, OTHER])

    eu.stop()
    has(site.knarr("recover", "--location", eu.place, "--to", site.path("all"), code=1), "all other files are missing")
    site.knarr("recover", "--location", eu.place, PHOTOS, "--to", site.path("now"))
    site.run("recover", "--location", eu.place, PHOTOS, "--to", site.path("then"), "--at", before)
    same([{os.path.basename(name): content_of(site.path(to, name)) for name in files_in(site.path(to))} for to in ("now", "then")],
         [{"cat": b"2"}, {"cat": b"1", "gone": b"1"}])


def test_on_a_new_machine_its_directory_is_recovered_but_not_promoted(site):
    eu = begin(site)
    assert site.stop() == 0
    eu.stop()
    shutil.rmtree(site.path("data"))
    os.remove(site.conf)
    has(site.refused("promote", "--location", eu.place, "--dir", site.path("new"), "--yes"), "only the buckets that it serves")
    has(site.knarr("recover", "--location", eu.place, "--dir", site.path("data"), code=1), "all other files are missing")
    same(on_primary(site), [CAT])


def test_the_past_keeps_the_files_that_it_lacks(site):
    begin(site)
    go_on_without_the_disk(site)
    site.knarr("backup", "resume", "usb")
    site.in_sync()
    site.knarr("backup", "pause", "usb")
    site.write(PHOTOS + "cat", "3")
    site.knarr("wait", "--on", "eu")
    for more in ([], ["--consistent"]):
        listed = site.run("ls", "-r", "viking://", "--at", "0s", "--json", *more).stdout
        assert ROOT + "other" in [entry["uri"] for entry in json.loads(listed)]
    same([site.run("cat", PHOTOS + "cat", "--at", "0s", *more).stdout for more in ([], ["--consistent"])], [b"3", b"2"])
    site.run("restore", "--all", "--at", "0s", "--from", "eu", "--overwrite", "--delete")
    site.run("restore", ROOT, "--at", "0s", "--from", "eu", "--overwrite", "--delete")
    same(on_primary(site), [CAT, "buckets/photos/dog", OTHER])

"""`knarr verify PATH` reads only that path, and says nothing about any other."""

import glob
import json
import os
import shutil

import pytest

from support import MIB, ROOT, backup, content_of, flaky, has, until
from support.buckets import store
from support.costs import Meter, make_files
from support.damage import PRIMARY, QUICK_MAPS, at, await_holders, begin, edit, put, repair, rot, sync_and_restart, verify
from support.processes import bytes_moved
from support.redirects import extensions, rule

# "notes-old" and "notes.txt" sort between "notes" and its children.
INSIDE = "notes/a", "notes/deep/b"
OUTSIDE = "album/c", "notes-old/d", "notes.txt", "notes0", "photos/e"


def fill(site, outside=b"outside", **more):
    begin(site, **more)
    for name in INSIDE:
        put(site, name, b"inside")
    for name in OUTSIDE:
        put(site, name, outside + name.encode())
    sync_and_restart(site)


def counts(site, *words):
    return {place["name"]: place["files"] for place in json.loads(site.knarr("verify", "--json", *words))["scanned"]}


def scanned_at(site):
    status = json.loads(site.knarr("status", "--json"))
    return [status["primary_scanned_s"]] + [one["scanned_s"] for one in status["backups"]]


def test_only_the_files_at_the_path_are_compared_and_read(site):
    fill(site, outside=bytes(MIB))
    for options in (), ("--content",), ("--repair",):
        before = bytes_moved(site, "read")
        assert counts(site, "notes", *options) == {"primary": 2, "b1": 2, "b2": 2}
        assert counts(site, "notes/deep/b", *options) == {"primary": 1, "b1": 1, "b2": 1}
        assert bytes_moved(site, "read") - before < MIB, options
    has(site.refused("verify", "notes/a/below"), "notes/a")
    has(site.refused("verify", "nowhere/a"), "nowhere")


def test_a_scan_of_a_path_counts_as_no_full_scan(site):
    fill(site)
    site.knarr("verify", "--content", "notes")
    site.knarr("verify", "--repair", "notes")
    assert scanned_at(site) == [0, 0, 0]
    site.knarr("verify", "--content")
    assert 0 not in scanned_at(site)


def test_every_kind_of_fault_at_the_path_is_found_and_repaired(site):
    fill(site)
    rot(at(site, PRIMARY, "notes/a"))
    shutil.rmtree(at(site, "b1", "notes"))
    edit(at(site, "b2", "notes/deep/b"), b"another program's")
    expected = {("notes/a", "primary"): "damaged", ("notes", "b1"): "missing", ("notes/a", "b1"): "missing",
                ("notes/deep", "b1"): "missing", ("notes/deep/b", "b1"): "missing", ("notes/deep/b", "b2"): "different"}
    assert verify(site, "--content", "notes/deep/b") == {key: kind for key, kind in expected.items() if key[0] != "notes/a"}
    assert verify(site, "--content", "notes") == expected
    site.knarr("verify", "--repair", "notes")
    assert verify(site, "--content") == {}


def test_findings_outside_the_path_neither_come_nor_go(site):
    fill(site)
    for name in *OUTSIDE, "notes/a":
        rot(at(site, "b1", name))
    assert verify(site, "--content", "notes") == {("notes/a", "b1"): "damaged"}
    has(site.knarr("status"), "1 file damaged")
    assert len(verify(site, "--content")) == 6
    site.knarr("verify", "--repair", "notes")
    has(site.knarr("status"), "5 files damaged")
    rot(at(site, "b1", "notes0"))  # which makes it right again
    assert verify(site, "--content", "notes0") == {}
    assert repair(site) == {(name, "b1"): "damaged" for name in OUTSIDE if name != "notes0"}


def test_a_backup_that_lags_elsewhere_is_checked_all_the_same(site):
    site.configure([flaky("b1", site.path("b1"), site.steer("control", "put fail refused permission_denied path=stuck"))])
    site.start()
    put(site, "notes/a", b"inside")
    site.write("other/stuck", "text")
    until(lambda: site.status()["failures"], "the backup refuses the file")
    assert counts(site, "notes") == {"primary": 1, "b1": 1}
    for path in "other", "other/stuck":
        has(site.knarr("verify", path, code=1), "b1: not seen: 1 pending")


def test_only_the_added_files_at_the_path_are_adopted(site):
    fill(site)
    os.makedirs(at(site, PRIMARY, "new/below"))
    for name in "new/below/f", "new/g":
        with open(at(site, PRIMARY, name), "w") as file:
            file.write(name)
    site.knarr("verify", "--adopt", "new/below")
    assert site.knarr("read", "new/below/f") == "new/below/f"
    assert verify(site) == {("new/g", "primary"): "added"}


def test_a_link_in_place_of_a_parent_is_not_followed(site):
    fill(site)
    os.rename(at(site, "b1", "notes"), site.path("elsewhere"))
    os.symlink(site.path("elsewhere"), at(site, "b1", "notes"))
    whole = verify(site, "--content")
    assert whole[("notes", "b1")] == "blocked"
    assert verify(site, "--content", "notes/a") == {key: whole[key] for key in (("notes", "b1"), ("notes/a", "b1"))}


def test_the_redirected_content_of_the_path_is_verified(site):
    begin(site, agfs={"redirects": [rule(extensions("pdf"), "b1", "b2")]}, knarr=QUICK_MAPS)
    for name in "notes/a.pdf", "other/b.pdf":
        put(site, name, name.encode())
        await_holders(site, name)
    sync_and_restart(site)
    files = {content_of(path): path for path in glob.glob(site.path("b1/.knarr-kept/*"))}
    for path in files.values():
        rot(path)
    assert verify(site, "--content", "notes") == {("notes/a.pdf", "b1"): "damaged"}
    assert len(verify(site, "--content")) == 2
    rot(files[b"notes/a.pdf"])  # which makes it right again
    assert verify(site, "--content", "notes") == {}
    assert verify(site) == {("other/b.pdf", "b1"): "damaged"}
    site.knarr("verify", "--repair", "other/b.pdf")
    until(lambda: verify(site, "--content") == {}, "the content is repaired")


@pytest.mark.slow
def test_a_bucket_is_asked_only_about_the_path(site, service):
    with Meter(service) as meter:
        site.configure([backup("b1", site.path("b1")), store(meter)])
        site.start()
        make_files(site.path("tree"), 30)
        site.knarr("put", "-r", site.path("tree"), "tree", "--wait")
        site.in_sync()
        for path, files in ("tree/d1", 10), ("tree/d1/f11", 1):
            bill = meter.bill(lambda: site.knarr("verify", "--content", ROOT + path), quiet_seconds=0)  # noqa: B023
            read = [request.path for request in bill.of("GET").about("file") if "/tree/" in request.path]
            assert len(read) == files and all("/" + path in one for one in read), read
        service.ask("DELETE", "/%s/openviking/default/resources/tree/d1/f11" % service.bucket)
        assert verify(site, "tree/d2") == {}
        assert verify(site, "tree/d1/f11") == {("tree/d1/f11", "store"): "missing"}
        site.knarr("verify", "--repair", "tree/d1")
        assert verify(site) == {}

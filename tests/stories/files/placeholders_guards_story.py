"""A folder without a second copy: no backup gives up a file for a placeholder, and an absent folder is no backup's fault."""

import contextlib
import datetime
import io
import os
import zipfile

import pytest

from support import ROOT, TIMEOUT_SECONDS, content_of, encryption, gateway, has, ovpack, s3_api, same, tree, until
from support.buckets import objects, store
from support.damage import rot
from support.folders import await_finding, folder, keeping, remove, rename, stopped
from support.health import codes, ends_ok, expect, follow, problems
from support.placeholders import photo, placeholders
from support.site import flaky
from support.trees import URI, make, on, serve
from support.workers import Worker

FILES = {"d/a.jpg": photo(1), "b.raw": photo(2) + b"\nneedle\n", "note": b"small"}
RAW = [{"type": "FileExtensionPolicy", "extensions": ["\\.raw$"]}]


def begin(site, *items, knarr=None, agfs=None, **more):
    make(site, FILES)
    serve(site, *(items or [keeping(site)]), agfs=agfs, knarr={**folder(site, copy=False, **more), **(knarr or {})})
    site.in_sync()


def steered(site, name, **more):
    """A backup that does as the file NAME.control says."""
    site.steer(name + ".control", "")
    return {**flaky(name, site.path(name), site.path(name + ".control")), "keep_days": 30, **more}


def unplug(site):
    os.renames(site.path("source"), site.path("drawer/disk"))
    until(lambda: {"folder_unreadable", "folder_away"} & set(codes(site)), "the folder is missed")


def plug(site):
    os.rename(site.path("drawer/disk"), site.path("source"))


def add(site, files):
    make(site, files)
    until(lambda: set(files) <= set(placeholders(site)), "the watcher has sent the files")


def reconfigure(site, *items, agfs=None):
    site.configure(list(items), agfs=agfs, knarr=folder(site, copy=False))
    site.knarr("config", "reload")


def has_all(site, name):
    same(tree(on(site, name)), tree(site.path("source")))


# ---- an absent folder ----

@pytest.mark.slow
def test_files_wait_for_an_absent_folder_and_only_the_folder_is_blamed(site):
    begin(site, knarr={"max_lag_s": 1})
    site.knarr("backup", "pause", "b1")
    add(site, {"new.jpg": photo(3)})
    unplug(site)
    site.knarr("backup", "resume", "b1")
    until(lambda: site.status()["state"] == "behind", "the backup has waited for some seconds")
    same(problems(site), ["folder_unreadable"])
    same(site.status()["failures"], 0)
    remedy = expect(site, "folder_only_copy", URI, "1 large file is", "new.jpg")
    has(site.refused("read", URI + "/new.jpg"), "no backup has a good one yet")
    plug(site)
    follow(site, remedy, "knarr wait")
    has_all(site, "b1")
    ends_ok(site)


@pytest.mark.slow
def test_a_file_that_waits_for_an_absent_folder_delays_no_other_path(site):
    other = "viking://resources/other"
    begin(site, away_days=3)
    site.knarr("backup", "pause", "b1")
    add(site, {"new.jpg": photo(3)})
    unplug(site)
    site.knarr("backup", "resume", "b1")
    site.write(other, "first")
    site.knarr("wait", other)
    between = datetime.datetime.now().astimezone().isoformat()
    site.write(other, "second")
    site.knarr("wait", other)
    same(site.knarr("read", other, "--at", between), "first")
    site.knarr("restore", other, "--at", between, "--overwrite")
    # The file is "pending" until the manifest has the backup's first attempt, and then "missing".
    until(lambda: site.run("drill").returncode == 1, "the drill fails")
    has(site.run("drill").stdout.decode(), "verified 4 files", "missing", "new.jpg")


@pytest.mark.slow
def test_a_later_backup_is_filled_from_another_one_while_the_folder_is_away(site):
    begin(site, away_days=3)
    unplug(site)
    site.knarr("backup", "pause", "b1")
    site.knarr("backup", "add", "b2", site.path("b2"))
    until(lambda: os.path.exists(on(site, "b2", "note")), "the small file arrives")
    site.knarr("backup", "resume", "b1")
    site.knarr("wait", "viking://resources/")
    same(tree(on(site, "b2")), tree(site.path("drawer/disk")))
    ends_ok(site, "folder_away")


def test_two_disks_that_never_meet_both_get_everything(site):
    begin(site, steered(site, "b1", away_days=7), steered(site, "b2", away_days=7))
    for number, (here, away) in enumerate([("b1", "b2"), ("b2", "b1"), ("b1", "b2")]):
        site.steer(away + ".control", "all down")
        site.steer(here + ".control", "")
        add(site, {"%d.jpg" % number: photo(10 + number)})
        site.knarr("wait", "--on", here)
        has_all(site, here)


# ---- giving up a copy ----

@pytest.mark.slow
def test_an_exclude_drops_the_last_copy_only_once_the_primary_has_the_file(site):
    begin(site)
    unplug(site)
    reconfigure(site, {**keeping(site), "excludes": RAW})
    has(site.refused("config", "apply", "--wait"), "real copy", "b.raw")
    site.knarr("wait", "viking://resources/other")
    until(lambda: site.status()["state"] == "idle", "the backup keeps its copy")
    same(content_of(on(site, "b1", "b.raw")), FILES["b.raw"])
    same(site.run("read", URI + "/b.raw").stdout, FILES["b.raw"])
    plug(site)
    site.in_sync()
    site.knarr("config", "apply", "--wait")
    site.in_sync()
    same(content_of(on(site, "primary", "b.raw")), FILES["b.raw"])
    assert not os.path.exists(on(site, "b1", "b.raw"))


@pytest.mark.parametrize("is_damaged", [False, pytest.param(True, marks=pytest.mark.slow)])
def test_an_exclude_drops_a_copy_if_another_backup_has_a_good_one(site, is_damaged):
    begin(site, keeping(site), keeping(site, "b2"))
    unplug(site)
    if is_damaged:
        rot(on(site, "b2", "b.raw"))
    reconfigure(site, {**keeping(site), "excludes": RAW}, keeping(site, "b2"))
    site.knarr("config", "apply", "--wait")
    until(lambda: site.status()["state"] == site.status("b2")["state"] == "idle", "both backups are done")
    same(content_of(on(site, "b2", "b.raw")), FILES["b.raw"])
    assert is_damaged or not os.path.exists(on(site, "b1", "b.raw"))


@pytest.mark.slow
def test_config_apply_says_that_an_excluded_copy_stays_if_the_other_backup_leaves(site):
    begin(site, keeping(site), steered(site, "b2"))
    site.knarr("backup", "pause", "b1")
    reconfigure(site, {**keeping(site), "excludes": RAW}, steered(site, "b2"))
    applying = site.start_client("config", "apply", "--wait")
    until(lambda: site.status()["pending"] > 0, "the work has begun")
    site.write("viking://resources/earlier", "lets the other backup save its position")
    site.knarr("wait", "--on", "b2")
    site.steer("b2.control", "all down")
    site.write("viking://resources/later", "text")
    until(lambda: site.status("b2")["state"] == "down", "the other backup has left")
    site.knarr("backup", "resume", "b1")
    has(applying.communicate(timeout=TIMEOUT_SECONDS)[1].decode(), "keeps what it excludes", "b.raw")
    same(applying.returncode, 1)
    same(content_of(on(site, "b1", "b.raw")), FILES["b.raw"])
    site.steer("b2.control", "")
    site.in_sync()
    site.knarr("config", "apply", "--wait")
    assert not os.path.exists(on(site, "b1", "b.raw"))


@pytest.mark.slow
def test_two_backups_that_exclude_a_file_do_not_count_on_each_other(site):
    begin(site, keeping(site), keeping(site, "b2"))
    unplug(site)
    reconfigure(site, *({**keeping(site, name), "excludes": RAW} for name in ("b1", "b2")))
    has(site.refused("config", "apply", "--wait"), "real copy", "b.raw")
    for name in "b1", "b2":
        same(content_of(on(site, name, "b.raw")), FILES["b.raw"])


@pytest.mark.slow
def test_a_new_redirect_takes_the_real_file(site):
    begin(site, keeping(site), keeping(site, "b2"))
    reconfigure(site, keeping(site), keeping(site, "b2"), agfs={"redirects": [{**RAW[0], "target": ["b2"]}]})
    site.knarr("config", "apply", "--wait")
    assert not os.path.exists(on(site, "primary", "b.raw"))
    reconfigure(site, keeping(site), keeping(site, "b2"))
    site.knarr("config", "apply", "--wait")
    site.in_sync()
    same(site.run("read", URI + "/b.raw").stdout, FILES["b.raw"])
    site.knarr("verify", "--content")


def test_a_rename_takes_no_file_from_its_last_backup(site):
    begin(site, {**keeping(site), "excludes": [{"type": "FilePathPolicy", "paths": [URI + "/private", ROOT + "private"]}]})
    rename(site, "d", "private")
    site.in_sync()
    same(content_of(on(site, "primary", "private/a.jpg")), FILES["d/a.jpg"])
    site.knarr("folder", "remove", "source")
    has(site.refused("mv", URI, ROOT + "private"), "keeps no copy", "b.raw")
    has(site.refused("mv", URI + "/b.raw", URI + "/private/b.raw"), "keeps no copy")


@pytest.mark.slow
def test_the_last_backup_goes_only_while_the_folder_has_its_files(site):
    begin(site)
    unplug(site)
    has(site.refused("backup", "remove", "b1"), "loses 2 files", "b.raw", "--lost --yes")
    has(site.refused("backup", "remove", "b1", "--force"), "loses 2 files")
    site.stop()
    has(site.refused("backup", "remove", "b1"), "loses 2 files")
    plug(site)
    site.start()
    site.in_sync()
    ends_ok(site)
    site.knarr("backup", "remove", "b1")
    expect(site, "folder_only_copy", URI, "2 large files are")


@pytest.mark.parametrize("is_watched", [False, pytest.param(True, marks=pytest.mark.slow)])
def test_the_last_backup_stays_while_removals_are_held_or_an_alarm_is_raised(site, is_watched):
    """After removals that the watcher has seen, the undo needs the backup's versions."""
    make(site, {"album/%d.jpg" % number: photo(number, 70_000) for number in range(30)})
    begin(site)
    with contextlib.nullcontext() if is_watched else stopped(site):
        remove(site, "album")
    await_finding(site, "knarr restore", "knarr folder accept")
    has(site.refused("backup", "remove", "b1", "--force"), "that the primary does not store")


def test_a_backup_that_has_begun_to_exclude_a_file_may_still_be_its_last_one(site):
    begin(site, keeping(site), {**keeping(site, "b2"), "excludes": RAW})
    site.knarr("folder", "remove", "source")
    site.knarr("backup", "pause", "b2")
    site.configure([{**keeping(site), "excludes": RAW}, keeping(site, "b2")])
    site.knarr("config", "reload")
    has(site.refused("backup", "remove", "b1"), "loses 2 files", "b.raw")
    site.knarr("backup", "resume", "b2")
    site.in_sync()
    site.knarr("backup", "remove", "b1")
    same(site.run("read", URI + "/b.raw").stdout, FILES["b.raw"])


def test_a_new_disk_is_accepted_only_while_the_folder_has_the_files(site):
    begin(site)
    site.stop()
    os.rename(site.path("b1"), site.path("old"))
    os.mkdir(site.path("b1"))
    site.start()
    unplug(site)
    has(site.refused("backup", "accept", "b1"), "only copy of 2 files", "--yes")
    same(os.listdir(site.path("b1")), [])
    plug(site)
    until(lambda: problems(site) == ["backup_down"], "the folder is compared")
    site.knarr("backup", "accept", "b1")
    site.in_sync()
    has_all(site, "b1")
    ends_ok(site)


def test_the_files_of_a_removed_folder_are_guarded(site):
    begin(site)
    has(site.knarr("folder", "remove", "source"), "only the backups have its large files")
    has(site.refused("backup", "remove", "b1"), "loses 2 files")
    for change in ("write", "--append", "--content", "more"), ("truncate", "10"):
        has(site.refused(change[0], URI + "/b.raw", *change[1:]), "keeps no copy of this file")
    site.knarr("mv", URI + "/b.raw", ROOT + "moved")
    site.knarr("chmod", "600", ROOT + "moved")
    site.knarr("cp", ROOT + "moved", ROOT + "twin")
    same(content_of(site.path("data/viking/default/resources/twin")), FILES["b.raw"])
    site.knarr("backup", "add", "b2", site.path("b2"))
    site.in_sync()
    site.knarr("backup", "remove", "b1")
    same(site.run("read", ROOT + "moved").stdout, FILES["b.raw"])
    site.knarr("verify", "--content")
    ends_ok(site)


@pytest.mark.parametrize("is_gone", [True, pytest.param(False, marks=pytest.mark.slow)])
def test_the_files_of_a_removed_folder_come_back(site, is_gone):
    begin(site)
    files = tree(site.path("source"))
    follow(site, site.knarr("folder", "remove", "source"), "knarr get -r %s DIRECTORY" % URI)
    assert tree(site.path("DIRECTORY")) == files
    has(site.refused("backup", "remove", "b1"), "add it again")
    if is_gone:
        os.rename(site.path("source"), site.path("gone"))
        os.mkdir(site.path("source"))
    site.knarr("folder", "add", "source", URI, "--copy")
    if is_gone:
        follow(site, expect(site, "folder_differs", URI), "knarr restore " + site.path("source"))
    site.in_sync()
    assert tree(site.path("source")) == tree(on(site, "primary")) == files
    ends_ok(site)


def test_files_that_the_watcher_must_read_first_get_their_copies_at_once(site):
    """As after a restore. The story cannot use `knarr wait`, because that would start a second comparison."""
    begin(site)
    site.knarr("folder", "remove", "source")
    os.chmod(site.path("source/b.raw"), 0o600)
    os.utime(site.path("source/d/a.jpg"))
    site.knarr("folder", "add", "source", URI, "--copy")
    until(lambda: tree(on(site, "primary")) == tree(site.path("source")), "the primary has real copies")


def test_an_exclude_drops_no_file_of_a_removed_folder(site):
    begin(site)
    site.knarr("folder", "remove", "source")
    site.configure([{**keeping(site), "excludes": RAW}])
    site.knarr("config", "reload")
    has(site.refused("config", "apply", "--wait"), "real copy", "b.raw")
    until(lambda: problems(site) == ["last_copy_excluded"], "the backup has tried the file again, and keeps its copy")
    has(site.refused("backup", "remove", "b1"), "b.raw")
    site.knarr("chmod", "600", URI + "/b.raw")
    has(expect(site, "copies_failing", "b1", "last copy"), "Change the excludes")
    same(site.run("read", URI + "/b.raw").stdout, FILES["b.raw"])
    site.configure([keeping(site)])
    site.knarr("config", "reload")
    ends_ok(site)


def test_the_status_misses_the_last_backup_of_a_removed_folder_that_was_taken_out_by_hand(site):
    other = {**keeping(site, "b2"), "excludes": RAW}
    begin(site, keeping(site), other)
    site.knarr("folder", "remove", "source")
    same(site.stop(), 0)
    serve(site, other)
    has(expect(site, "last_copy_excluded", "", "b.raw"), "add that backup again")
    site.knarr("backup", "add", "b1", site.path("b1"))
    site.in_sync()
    ends_ok(site)
    same(site.run("read", URI + "/b.raw").stdout, FILES["b.raw"])


@pytest.mark.slow
def test_a_file_that_a_removed_folder_never_delivered_is_a_problem(site):
    begin(site)
    site.knarr("backup", "pause", "b1")
    add(site, {"new.jpg": photo(3)})
    site.knarr("folder", "remove", "source")
    site.knarr("backup", "resume", "b1")
    follow(site, expect(site, "copies_failing", "b1", "neither the primary"), "knarr rm %s/new.jpg" % URI)
    ends_ok(site)


# ---- clients ----

def test_clients_read_from_a_backup_or_learn_why_not(site):
    make(site, FILES)
    gateway.serve(site, items=[steered(site, "b1")], knarr=folder(site, copy=False))
    site.in_sync()
    site.knarr("get", "-r", URI, "out")
    same(tree(site.path("out")), tree(site.path("source")))
    same(gateway.download(site, URI + "/b.raw", Range="bytes=5-9").body, FILES["b.raw"][5:10])
    same(gateway.dav(site, "COPY", "copy/b.raw", **gateway.destination(site, "twin")).status, 201)
    same(gateway.on_primary(site)[b"twin"], FILES["b.raw"])
    package = zipfile.ZipFile(io.BytesIO(ovpack.get(site, URI)))
    same([package.read(name) for name in package.namelist() if name.endswith("b.raw")], [FILES["b.raw"]])
    add(site, {"text": b"hay\n" * 30000 + b"needle\n"})
    site.in_sync()
    has(site.knarr("grep", "needle", "-u", URI), "text")
    has(site.knarr("config", "explain", URI + "/b.raw"), "the backups that keep the content")

    site.steer("b1.control", "all down")
    for command in ("read", URI + "/b.raw"), ("cp", URI + "/b.raw", "other"), ("get", "-r", URI, "again"), ("grep", "needle", "-u", URI):
        has(site.refused(*command), "keeps no copy", "'b1' is not connected")
    same(content_of(site.path("again/note")), b"small")
    same(gateway.download(site, URI + "/b.raw").status, 503)
    has(site.knarr("stat", URI + "/b.raw", "--json"), str(len(FILES["b.raw"])))


@pytest.mark.slow
def test_a_read_does_not_blame_a_backup_that_leaves_older_files_out(site):
    begin(site, steered(site, "b1"))
    reconfigure(site, steered(site, "b1"), {**keeping(site, "b2"), "history": False})
    site.in_sync()
    site.steer("b1.control", "all down")
    site.refused("read", URI + "/b.raw")
    assert "finding place=b2" not in site.logged()


def test_the_s3_gateway_reads_and_copies_from_a_backup(site):
    make(site, FILES)
    s3 = s3_api.serve(site, items=[steered(site, "b1")], knarr=folder(site, copy=False))
    site.in_sync()
    site.knarr("folder", "remove", "source")
    s3.do("PUT", "/photos")
    site.knarr("mv", URI + "/b.raw", "s3://photos/b.raw")
    s3.do("PUT", "/other")
    copy = {"x-amz-copy-source": "photos/b.raw"}
    same(s3.do("GET", "/photos/b.raw").body, FILES["b.raw"])
    s3.do("PUT", "/other/b", headers=copy)
    same(content_of(site.path("data/viking/default/buckets/other/b")), FILES["b.raw"])
    site.steer("b1.control", "all down")
    same([s3.ask("GET", "/photos/b.raw").status, s3.ask("PUT", "/other/c", headers=copy).status], [503, 503])


@pytest.mark.slow
def test_a_restore_goes_on_while_the_backup_is_away(site):
    begin(site, steered(site, "b1"))
    site.steer("b1.control", "all down")
    unplug(site)
    has(site.refused("restore", "source"), "b.raw is not restored", "a.jpg is not restored")
    same(content_of(site.path("source/note")), b"small")


@pytest.mark.slow
def test_a_read_that_meets_a_damaged_copy_has_it_repaired_from_the_folder(site):
    begin(site)
    rot(on(site, "b1", "b.raw"), 100_000)
    unplug(site)
    done = site.run("read", URI + "/b.raw")
    same((done.returncode, done.stdout), (1, b""))
    expect(site, "files_damaged", "b1")
    plug(site)
    until(lambda: site.run("read", URI + "/b.raw").stdout == FILES["b.raw"], "the copy is repaired")


@pytest.mark.slow
def test_an_encrypted_bucket_and_a_worker_fill_each_other_and_serve_clients(site, service):
    far = {"name": "far", "backend": "remote"}
    make(site, FILES)
    encryption.configure(site, store(service, keep_days=30), knarr=folder(site, copy=False, away_days=3))
    site.start()
    site.in_sync()
    ends_ok(site)
    unplug(site)
    same(site.run("read", URI + "/b.raw").stdout, FILES["b.raw"])
    encryption.configure(site, store(service, keep_days=30), far, knarr=folder(site, copy=False, away_days=3))
    site.knarr("config", "reload")
    Worker(site)
    site.knarr("wait", "--on", "far")
    encryption.configure(site, store(service, keep_days=30, excludes=RAW), far, knarr=folder(site, copy=False, away_days=3))
    site.knarr("config", "reload")
    site.knarr("config", "apply", "--wait")
    assert "copy/b.raw" not in objects(service)
    site.knarr("backup", "remove", "store")
    site.knarr("get", "-r", URI, "out")
    same(tree(site.path("out")), tree(site.path("drawer/disk")))

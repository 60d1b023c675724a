"""Choosing whether a watched folder has a second copy, and what the primary then needs."""

import json
import os
import re
import shlex
import shutil
import subprocess

import pytest

from support import MIB, LeftOut, buckets, content_of, encryption, has, same, tree
from support.disks import Mounted
from support.folders import await_ok, folder, keeping, mirrored, watching
from support.health import expect
from support.placeholders import PHOTOS, photo, placeholders
from support.trees import URI, make, on, serve
from support.workers import FAR, Worker

LARGE = ["2023/a.jpg", "2023/b.jpg", "film.mp4"]
DISK_BYTES = 24 * MIB
TOO_MANY = {"film.mp4": photo(1, DISK_BYTES + MIB), "note": b"small", **{"%d.jpg" % n: photo(n) for n in range(5)}}


def settings(site):
    return json.loads(content_of(site.conf))["storage"]["agfs"]["knarr"]["folders"][0]


def is_listed_with_copy(site):
    listed = json.loads(site.knarr("folder", "list", "--json"))[0]["copy"]
    same("no second copy" not in site.knarr("folder", "list"), listed)
    return listed


def has_copy(site):
    listed = is_listed_with_copy(site)
    same(settings(site).get("copy", True), listed)
    return listed


def test_only_the_two_options_change_whether_a_folder_has_a_copy(site):
    make(site, PHOTOS)
    serve(site, keeping(site))
    site.knarr("folder", "add", "source", "--copy", "--no-copy", code=2)
    has(site.knarr("folder", "add", "source", URI, "--no-copy", "--exclude", "*.tmp"),
        "no second copy", "only the folder has it", "4 files, 5.1 MiB", "needs 24.0 KiB")
    site.in_sync()
    same((has_copy(site), placeholders(site)), (False, LARGE))
    has(site.knarr("config", "explain", URI + "/film.mp4"), "the backups that keep the content")

    site.knarr("folder", "add", "source", "--exclude", "*.raw")
    assert not has_copy(site)
    has(site.knarr("folder", "add", "source", "--copy"), "gets its second copy")
    assert has_copy(site)
    same(settings(site), {"path": site.path("source"), "uri": URI, "exclude": ["*.raw"], "owner": settings(site)["owner"]})
    site.knarr("folder", "add", "source", "--copy")
    has(site.knarr("folder", "add", "source", "--no-copy"), "gives up its second copy", "only the folder has it")
    same((has_copy(site), settings(site)["exclude"]), (False, ["*.raw"]))

    os.rename(site.path("source"), site.path("moved"))
    site.knarr("folder", "add", "moved", URI)
    assert not has_copy(site)


@pytest.mark.parametrize("share", [0.45, 0.55, 1.5])
def test_a_new_folder_gets_no_copy_that_would_take_more_than_half_of_the_free_space(site, share):
    with Mounted(site, "data", DISK_BYTES):
        serve(site, keeping(site))
        site.write("first", "makes the journal take its space", "--wait")
        make(site, {"film.mp4": photo(1, int(share * shutil.disk_usage(site.path("data")).free))})
        said = site.knarr("folder", "add", "source", URI)
        site.in_sync()
        mirrored(site)
        same(("more than half" in said, not has_copy(site), bool(placeholders(site))), 3 * (share > 0.5,))


def test_a_copy_that_does_not_fit_is_refused_with_the_way_that_does(site):
    with Mounted(site, "data", DISK_BYTES):
        make(site, TOO_MANY)
        serve(site, keeping(site))
        has(site.refused("folder", "add", "source", URI, "--copy"), "second copy", "--no-copy instead")
        has(site.refused("config", "set", "knarr.folders", json.dumps(folder(site)["folders"])), '"copy" to false')
        site.knarr("config", "set", "knarr.folders", json.dumps(folder(site, copy=False)["folders"]))
        site.in_sync()
        mirrored(site)
        for words in ("folder", "add", "source", "--copy"), ("config", "unset", "knarr.folders[0].copy"):
            has(site.refused(*words), "needs 25.9 MiB")
        assert not has_copy(site)
        await_ok(site)


def test_the_space_is_known_before_the_first_start(site):
    with Mounted(site, "data", DISK_BYTES):
        make(site, TOO_MANY)
        site.configure([keeping(site)])
        has(site.refused("folder", "add", "source", URI, "--copy"), "needs 26.0 MiB")


def test_the_primary_must_have_room_for_the_files_that_no_backup_gets(site):
    with Mounted(site, "data", DISK_BYTES):
        make(site, TOO_MANY)
        site.configure([])
        site.start()
        has(site.refused("folder", "add", "source", URI), "So add a backup", "knarr backup add NAME DIRECTORY")
        site.knarr("backup", "add", "b1", site.path("b1"))
        site.knarr("config", "set", "backup.b1.excludes", json.dumps([{"type": "FileExtensionPolicy", "extensions": [r"\.mp4$"]}]))
        has(site.refused("folder", "add", "source", URI, "--no-copy"), "needs 25.0 MiB", "those that no backup gets")
        make(site, {"film.mp4": photo(1)})
        has(site.knarr("folder", "add", "source", URI, "--no-copy"), "no backup gets 1 of these files")
        site.in_sync()
        same(content_of(on(site, "primary", "film.mp4")), photo(1))


@pytest.mark.parametrize("above", ["", pytest.param(5 * (200 * "d" + "/"), id="a path that fills the message")])
def test_the_status_leads_a_folder_that_has_outgrown_the_primary_to_ok(site, above):
    with Mounted(site, "data", DISK_BYTES):
        watching(site, {"note": b"small"})
        make(site, {above + name: content for name, content in TOO_MANY.items()})
        remedy = expect(site, "folder_failing", URI, *([] if above else ["no space left"]))
        site.knarr(*shlex.split(re.search(r"knarr (folder add .* --no-copy)", remedy)[1]))
        site.in_sync()
        mirrored(site)
        await_ok(site)


@pytest.mark.slow
@pytest.mark.parametrize("is_encrypted", [False, True])
def test_a_disk_a_bucket_and_a_worker_get_a_file_that_is_larger_than_the_primarys_disk(site, service, is_encrypted):
    with Mounted(site, "data", DISK_BYTES):
        make(site, TOO_MANY)
        encryption.begin(site, keeping(site), buckets.store(service), FAR, on=is_encrypted)
        Worker(site)
        site.knarr("folder", "add", "source", URI, "--no-copy")
        site.in_sync()
        assert sum(map(len, tree(on(site, "primary")).values())) < 4096
        for name, content in TOO_MANY.items():
            for copy in content_of(on(site, "b1", name)), content_of(on(site, "far", name)), buckets.content(service, "copy/" + name):
                assert copy.startswith(b"OVE1") if is_encrypted else copy == content, name
        site.knarr("verify", "--content")
        for name in "b1", "store", "far":
            site.knarr("drill", name)
        site.knarr("get", "-r", URI, "back")
        assert tree(site.path("back")) == tree(site.path("source"))


@pytest.mark.slow
def test_a_primary_in_a_bucket_keeps_the_copy(site):
    with buckets.primary_in_bucket(site):
        make(site, PHOTOS)
        serve(site, keeping(site))
        has(site.refused("folder", "add", "source", URI, "--no-copy"), "a primary in a bucket always keeps")
        has(site.refused("config", "set", "knarr.folders", json.dumps(folder(site, copy=False)["folders"])), "always keeps")
        same(site.stop(), 0)
        serve(site, keeping(site), knarr=folder(site, copy=False))
        site.in_sync()
        site.knarr("backup", "pause", "b1")
        same(site.run("read", URI + "/film.mp4").stdout, PHOTOS["film.mp4"])
        assert is_listed_with_copy(site)
        assert "only the backups" not in site.knarr("folder", "remove", "source")


def test_a_cluster_keeps_the_copy(site):
    make(site, PHOTOS)
    site.configure([], {"cluster": {"etcd": ["http://127.0.0.1:1"], "nodes": ["a", "b"], "key_file": "cluster.key"}})
    before = content_of(site.conf)
    for words in (("folder", "add", "source", URI, "--external", "--no-copy"),
                  ("config", "set", "knarr.folders", json.dumps(folder(site, external=True, copy=False)["folders"]))):
        has(site.refused(*words), "a cluster always keeps a second copy")
    same(content_of(site.conf), before)


def test_a_watcher_on_another_machine_leaves_the_folder_its_copy(site):
    laptop = ["unshare", "--uts", "sh", "-c", 'hostname laptop && exec "$@"', "sh", os.path.join(site.programs, "knarr")]
    if subprocess.run([*laptop, "--version"], capture_output=True).returncode:
        raise LeftOut("needs a namespace for the host name")
    make(site, PHOTOS)
    serve(site, keeping(site), knarr=folder(site, external=True, copy=False))
    assert not is_listed_with_copy(site)
    site.clients.append(subprocess.Popen([*laptop, "folder", "watch", site.path("source")], env=site.environment(), stderr=site.log))
    site.in_sync()
    same((is_listed_with_copy(site), placeholders(site)), (True, []))

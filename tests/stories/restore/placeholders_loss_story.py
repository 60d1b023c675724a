"""A watched folder without a second copy, after the loss of its machine, its primary, or its own disk."""

import contextlib
import datetime
import json
import os
import re
import shlex
import shutil

import pytest

from proxy import Proxy
from support import MIB, content_of, encryption, has, manifest, new_machine, same, tree, until
from support.buckets import store
from support.disks import Mounted
from support.folders import await_finding, await_ok, check, folder, keeping, remove, stopped, watching
from support.placeholders import PHOTOS, photo, placeholders
from support.recovery import lose_primary
from support.trees import URI, make, on, serve

LARGE = ["2023/a.jpg", "2023/b.jpg", "film.mp4"]
FILMS = {"%d.mp4" % number: photo(number, 8 * MIB) for number in range(6)}  # more than a small disk holds
SMALL_DISK_BYTES = 40 * MIB
BOTH = [True, pytest.param(False, marks=pytest.mark.slow)]


def say(site, *words, code=0):
    done = site.run(*words)
    said = (done.stdout + done.stderr).decode()
    same(done.returncode, code, said)
    return said


def files(top):
    return {name.decode(): content for name, content in tree(top).items() if content is not None}


def printed(text, start):
    """Return the words of the first command in the text that begins like this."""
    return shlex.split(re.search(r"knarr (%s.*?)(?:\. [A-Z]| ;|$)" % start, text, re.MULTILINE)[1])


def now():
    return datetime.datetime.now(datetime.timezone.utc).strftime("%Y-%m-%dT%H:%M:%S.%fZ")


def has_set_nothing_aside(site):
    same([name for _, _, names in os.walk(site.path("data/viking/.knarr-aside")) for name in names], [])


def is_healthy(site):
    site.in_sync()
    await_ok(site)
    site.knarr("verify", "--content")


def edit_unseen(site, changes):
    """Change the folder so that the primary hears of it, but the backup b1 does not."""
    site.knarr("backup", "pause", "b1")
    make(site, changes)
    for name, content in changes.items():
        until(lambda: re.search(r"\b%d\b" % len(content), site.run("stat", URI + "/" + name, "--json").stdout.decode()), "it is sent")


def lose_folder(site, is_watched=False):
    with contextlib.nullcontext() if is_watched else stopped(site):
        os.mkdir(site.path("dead"))
        os.rename(site.path("source"), site.path("dead/source"))
    await_finding(site, "folder " + site.path("source"), "knarr restore")


# ---- recover ----------------------------------------------------------------------------------


def begin_machine(site, content, *items, encrypts=False):
    make(site, content)
    new_machine.configure(site, *items, encrypts=encrypts, knarr=folder(site, copy=False))
    site.start()
    site.in_sync()
    return ["--key", new_machine.copy_key(site)] if encrypts else []


def burn(site):
    site.stop()
    shutil.rmtree(site.path("source"))
    for name in os.listdir(site.path("machine")):
        (shutil.rmtree if os.path.isdir(site.path("machine", name)) else os.remove)(site.path("machine", name))


def test_a_fire_needs_no_larger_disk(site):
    with Mounted(site, "machine", SMALL_DISK_BYTES):
        key = begin_machine(site, FILMS, encrypts=True)
        burn(site)
        new_machine.recover(site, *key)
        site.start()
        say(site, "restore", site.path("source"))
        same(files(site.path("source")) == FILMS, True)
        is_healthy(site)


@pytest.mark.slow
def test_an_earlier_time_that_does_not_fit_names_the_way_that_does(site):
    with Mounted(site, "machine", SMALL_DISK_BYTES):
        key = begin_machine(site, FILMS, encrypts=True)
        before = now()
        make(site, {name: b"pay" + content for name, content in FILMS.items()})
        site.in_sync()
        burn(site)
        said = new_machine.recover(site, *key, "--at", before, "--dir", site.path("machine/data"), code=1)
        say(site, *printed(said, "recover --from"))
        site.start()
        say(site, *printed(said, "restore "))
        same(files(site.path("source")) == FILMS, True)


@pytest.mark.parametrize("how", ["--at", "--to"])
def test_content_that_is_no_present_copy_or_leaves_the_server_becomes_a_file(site, how):
    watching(site, PHOTOS, copy=False)
    before = now()
    make(site, {"2023/a.jpg": photo(4)})
    site.in_sync()
    site.stop()
    if how == "--to":
        say(site, "recover", "--to", site.path("out"))
        same(files(site.path("out", "default", URI.removeprefix("viking://"))) == files(site.path("source")), True)
        said = say(site, "recover", "--location", site.path("data/viking"), "--to", site.path("rest"), code=1)
        has(said, "unfilled (3)")
        same([os.path.basename(name) for name in files(site.path("rest"))], ["note"])
        return
    say(site, "recover", "--at", before, "--overwrite")
    same(placeholders(site), LARGE[1:])
    same(content_of(on(site, "primary", "2023/a.jpg")) == PHOTOS["2023/a.jpg"], True)
    has_set_nothing_aside(site)
    say(site, "recover", "--at", before, "--overwrite")
    same(placeholders(site), LARGE[1:])


@pytest.mark.parametrize("more", [[], ["--consistent"]])
def test_a_recovery_keeps_right_files(site, more):
    watching(site, PHOTOS)
    site.stop()
    site.configure([keeping(site)], knarr=folder(site, copy=False))
    os.remove(on(site, "primary", "film.mp4"))
    shutil.rmtree(site.path("data/.knarr"))
    say(site, "recover", *more)
    same(placeholders(site), ["film.mp4"])


@pytest.mark.parametrize("has_catalog", BOTH)
def test_a_recovery_names_the_placeholders_that_no_backup_can_fill(site, has_catalog):
    watching(site, PHOTOS, copy=False)
    edit_unseen(site, {"2023/a.jpg": photo(4, 200_001), "new.jpg": photo(5)})
    site.stop()
    if not has_catalog:
        shutil.rmtree(site.path("data/.knarr"))
    for _ in range(2):
        said = say(site, "recover", code=1)
        has(said, "unfilled (2)", "2023/a.jpg", "new.jpg")
    same(placeholders(site), LARGE + ["new.jpg"])
    has_set_nothing_aside(site)
    site.start()
    site.run("backup", "resume", "b1")
    is_healthy(site)
    same(files(on(site, "b1")) == files(site.path("source")), True)
    site.knarr("drill", "--all")


def test_a_damaged_copy_gives_no_placeholder(site):
    watching(site, PHOTOS, copy=False)
    site.stop()
    lose_primary(site, catalog=True)
    with open(on(site, "b1", "film.mp4"), "r+b") as file:
        file.write(b"rot")
    has(say(site, "recover", code=1), "missing (1)", "film.mp4")
    same(placeholders(site), LARGE[:2])


@pytest.mark.slow
@pytest.mark.parametrize("encrypts", BOTH)
def test_a_recovery_takes_the_word_of_an_etag(site, service, encrypts):
    with Proxy(service) as proxy:
        begin_machine(site, PHOTOS, store(proxy, keep_days=30), encrypts=encrypts)
        site.stop()
        shutil.rmtree(site.path("machine/data"))
        shutil.rmtree(site.path("source"))
        service.ask("PUT", "/%s/openviking/default/resources/copy/2023/a.jpg" % service.bucket, body=photo(9))
        downloads = []
        proxy.choose_fault = lambda method, path: downloads.append(path) if method == "GET" else None
        has(say(site, "recover", code=1), "missing (1)", "a.jpg")
        same([path for path in downloads if "/film.mp4" in path or "/b.jpg" in path], [])
        site.start()
        site.run("restore", site.path("source"))
        same(files(site.path("source")) == {name: PHOTOS[name] for name in PHOTOS if name != "2023/a.jpg"}, True)


@pytest.mark.slow
def test_a_recovery_leaves_the_files_at_a_worker(site):
    with new_machine.worker(site):
        make(site, PHOTOS)
        serve(site, new_machine.EU, knarr=folder(site, copy=False))
        site.in_sync()
        site.stop()
        lose_primary(site, catalog=True)
        shutil.rmtree(site.path("source"))
        say(site, "recover")
        same(placeholders(site), LARGE)
        site.start()
        until(lambda: site.status("eu")["state"] == "idle", "the worker is back")
        say(site, "restore", site.path("source"))
        same(files(site.path("source")) == PHOTOS, True)


# ---- promotions -------------------------------------------------------------------------------


def folders_of(site):
    return json.loads(content_of(site.conf))["storage"]["agfs"]["knarr"]["folders"]


def test_a_planned_promotion_fills_the_old_primary_with_files(site):
    watching(site, PHOTOS, copy=False)
    has(say(site, "promote", "b1", code=1), "gets a second copy", "becomes the backup 'former-primary'")
    say(site, "promote", "b1", "--yes")
    assert "copy" not in folders_of(site)[0]
    site.in_sync()
    remove(site, "2023")
    make(site, {"new.jpg": photo(5)})
    is_healthy(site)
    for place in ("b1", "primary"):
        same(files(on(site, place)) == files(site.path("source")), True, place)
    os.remove(on(site, "b1", "film.mp4"))
    site.run("verify", "--repair")
    until(lambda: files(on(site, "b1")) == files(site.path("source")), "the repair has written a file")


@pytest.mark.slow
def test_an_old_primary_that_is_too_small_does_not_become_a_backup(site):
    with Mounted(site, "data", SMALL_DISK_BYTES):
        make(site, FILMS)
        serve(site, keeping(site), keeping(site, "b2"), knarr=folder(site, copy=False))
        site.in_sync()
        has(say(site, "promote", "b1", code=1), "does not become a backup")
        has(say(site, "promote", "b1", "--old-name", "b2", "--yes", code=1), "there is a backup 'b2' already")
        has(say(site, "promote", "b1", "--yes"), "too small for a backup")
        same([item["name"] for item in json.loads(site.knarr("status", "--json"))["backups"]], ["b2"])
        with stopped(site):
            shutil.rmtree(site.path("data/viking"))
            make(site, {"new.jpg": photo(5)})
        is_healthy(site)
        for place in ("b1", "b2"):
            same(files(on(site, place)) == files(site.path("source")), True, place)


@pytest.mark.parametrize("is_killed, encrypts", [(False, False), pytest.param(True, True, marks=pytest.mark.slow)])
def test_an_old_primary_that_is_left_out_is_never_taken_for_the_primary(site, is_killed, encrypts):
    with Mounted(site, "data", SMALL_DISK_BYTES):
        make(site, FILMS)
        site.server_environment = {"KNARR_FAULT": "call=point:promotion_recorded do=kill"} if is_killed else {}
        encryption.begin(site, keeping(site), keeping(site, "b2"), knarr=folder(site, copy=False), on=encrypts)
        site.server_environment = {}
        site.in_sync()
        old_settings = content_of(site.conf).decode()
        has(say(site, "promote", "b1", "--yes"), "too small for a backup")
        if is_killed:
            site.start()
        site.in_sync()
        remove(site, *list(FILMS)[1:])
        site.in_sync()
        new_settings = content_of(site.conf).decode()
        with stopped(site):
            site.write_conf(old_settings)
            for said in site.run(name="knarrd").stderr.decode(), site.refused("recover"):
                has(said, "ov.conf may be out of date")
            site.write_conf(new_settings)

        # The files would fit now.
        site.knarr("backup", "add", "former-primary", site.path("data/viking"))
        is_healthy(site)
        same((placeholders(site), sorted(files(on(site, "primary")))), ([], ["0.mp4"]))


@pytest.mark.parametrize("has_catalog", BOTH)
def test_after_a_promotion_the_watcher_sends_what_the_new_primary_lacks(site, has_catalog):
    watching(site, PHOTOS, copy=False)
    edit_unseen(site, {"new.jpg": photo(5)})
    site.stop()
    lose_primary(site, catalog=not has_catalog)
    has(say(site, "promote", "b1", "--yes", code=int(has_catalog)), "gets a second copy")
    assert "copy" not in folders_of(site)[0]
    site.start()
    until(lambda: files(on(site, "b1")) == files(site.path("source")), "the new primary has all files")
    site.knarr("verify", "--content")


@pytest.mark.slow
def test_a_former_primary_that_returns_gets_files_in_place_of_its_placeholders(site):
    watching(site, {**PHOTOS, "gone/c.jpg": photo(6), "gone.jpg": photo(7)}, copy=False)
    site.stop()
    os.rename(site.path("data/viking"), site.path("old"))
    say(site, "promote", "b1", "--yes")
    site.start()
    site.run("wait")
    remove(site, "film.mp4", "gone", "gone.jpg")
    make(site, {"film.mp4/part.mp4": photo(8)})
    until(lambda: files(on(site, "b1")) == files(site.path("source")), "the new primary has the changes")
    say(site, *printed(say(site, "backup", "add", "old", site.path("old"), code=1), "backup accept"))
    until(lambda: site.status("old")["state"] == "idle", "the old primary is filled")
    same(tree(on(site, "old")) == tree(site.path("source")), True)
    is_healthy(site)


@pytest.mark.slow
def test_a_promotion_on_a_new_machine_gives_the_folder_its_copy(site):
    key = begin_machine(site, PHOTOS, encrypts=True)
    burn(site)
    has(say(site, "promote", "--location", site.path("a"), *key, "--yes"), "gets a second copy")
    assert '"copy"' not in content_of(site.conf).decode()
    site.start()
    site.run("restore", site.path("source"))  # which may warn that no backup is left
    same(files(site.path("source")) == PHOTOS, True)


@pytest.mark.slow
def test_a_bucket_becomes_the_primary_with_real_files(site, service):
    make(site, PHOTOS)
    serve(site, store(service, keep_days=30), knarr=folder(site, copy=False))
    site.in_sync()
    say(site, "promote", "store", "--yes")
    is_healthy(site)
    same(files(on(site, "primary")) == PHOTOS, True)


def test_a_cluster_refuses_placeholders(site):
    watching(site, PHOTOS, copy=False)
    words = ["cluster", "init", "--etcd", "http://127.0.0.1:1", "a=127.0.0.1", "b=127.0.0.2", "--node", "a"]
    has(site.refused(*words), "knarr folder add %s --copy" % site.path("source"))
    site.stop()
    site.configure([keeping(site)])
    has(site.refused(*words), "only a placeholder", "a.jpg")


# ---- the folder's disk dies -------------------------------------------------------------------


@pytest.mark.parametrize("is_watched", BOTH)
@pytest.mark.parametrize("is_heard", BOTH)
def test_a_lost_edit_brings_the_version_before(site, is_heard, is_watched):
    watching(site, PHOTOS, copy=False)
    edit_unseen(site, {"2023/a.jpg": photo(4, 200_001), "new.jpg": photo(5)})
    lose_folder(site, is_watched)
    if is_heard:
        site.knarr("backup", "resume", "b1")
        until(lambda: "new.jpg" in site.run("versions", "-r", URI).stdout.decode(), "the backup has heard of the changes")
    said = say(site, "restore", site.path("source"), code=1)
    has(said, "2023/a.jpg is the version of", "new.jpg had not reached any backup", "of 2 files")
    same(files(site.path("source")) == PHOTOS, True)
    site.run("backup", "resume", "b1")
    await_finding(site, "2 paths", ".jpg")
    say(site, *printed(said, "folder accept"), "--yes")
    is_healthy(site)
    same(files(on(site, "b1")) == PHOTOS, True)


@pytest.mark.parametrize("encrypts", BOTH)
@pytest.mark.parametrize("turns_up", BOTH)
def test_a_lost_file_delays_no_recovery_point(site, turns_up, encrypts):
    begin_machine(site, PHOTOS, keeping(site), encrypts=encrypts)
    edit_unseen(site, {"2023/a.jpg": photo(4, 200_001), "new.jpg": photo(5)})
    lose_folder(site)
    site.knarr("backup", "resume", "b1")
    say(site, "restore", site.path("source"), code=1)
    site.write("viking://resources/later", "text")
    seq = site.entries("viking://resources/later")[0]["latest_seq"]
    until(lambda: manifest.head_of(site.path("b1"))["recovery_seq"] >= seq, "the backup has a recovery point with the later write")
    await_finding(site, "2 paths")
    same(check(site).count("remedy:"), 1)
    if turns_up:
        shutil.copytree(site.path("dead/source"), site.path("source"), dirs_exist_ok=True)
        is_healthy(site)
        site.knarr("drill", "--all")
        return
    os.rename(site.path("source"), site.path("away"))  # the rows then fail for another cause, as in a shutdown
    until(lambda: site.run("backup", "retry") and "a.jpg waits for" in site.run("status", URI + "/2023/a.jpg", "--json").stdout.decode(), "another cause")
    site.stop()
    shutil.rmtree(site.path("machine/data"))
    has(say(site, "recover", code=1), "missing (1)", "older (1)")


@pytest.mark.parametrize("keep_days, encrypts", [(30, True), pytest.param(0, False, marks=pytest.mark.slow)])
def test_the_version_before_a_lost_edit_is_not_pruned_and_does_not_expire(site, keep_days, encrypts):
    album = {"album/%d.jpg" % number: photo(number, 70_000) for number in range(30)}
    begin_machine(site, {**album, "note": b"small"}, {**keeping(site), "keep_days": keep_days}, encrypts=encrypts)
    edit_unseen(site, {"album/1.jpg": photo(40, 70_001)})
    with stopped(site):
        remove(site, "album")
    await_finding(site, "folder accept")
    site.knarr("backup", "resume", "b1")
    for name in "later", "latest":  # the versions are reviewed after the first of these points
        site.write("viking://resources/" + name, "text")
        seq = site.entries("viking://resources/" + name)[0]["latest_seq"]
        until(lambda: manifest.head_of(site.path("b1"))["recovery_seq"] >= seq, "a recovery point has passed the lost edit")
    if keep_days > 0:
        site.knarr("backup", "prune", "b1", "--versions-before", now(), "--yes")
    has(say(site, "restore", site.path("source"), code=1), "album/1.jpg is the version of")
    same(content_of(site.path("source/album/1.jpg")) == album["album/1.jpg"], True)


def test_a_file_waits_for_the_backup_that_has_it(site):
    make(site, PHOTOS)
    serve(site, keeping(site), keeping(site, "b2"), knarr=folder(site, copy=False))
    site.in_sync()
    edit_unseen(site, {"2023/a.jpg": photo(4, 200_001)})
    until(lambda: site.status("b2")["pending"] == 0, "the other backup has the edit")
    wanted = files(site.path("source"))
    with stopped(site):
        shutil.rmtree(site.path("source"))
        os.rename(site.path("b2"), site.path("drawer"))
    said = say(site, "restore", site.path("source"), code=1)
    has(said, "the backup 'b2' has " + site.path("source/2023/a.jpg"))
    assert "--at" not in said
    same(sorted(files(site.path("source"))), sorted(set(PHOTOS) - {"2023/a.jpg"}))
    os.rename(site.path("drawer"), site.path("b2"))
    site.knarr("backup", "resume", "b1")
    until(lambda: site.status("b2")["state"] == "idle", "the backup is back")
    say(site, "restore", site.path("source"))
    same(files(site.path("source")) == wanted, True)
    is_healthy(site)


@pytest.mark.parametrize("is_paused", BOTH)
def test_the_printed_undo_brings_large_files_back(site, is_paused):
    album = {"album/%d.jpg" % number: photo(number, 70_000) for number in range(30)}
    watching(site, album, copy=False)
    if is_paused:
        site.knarr("backup", "pause", "b1")
    make(site, {name: photo(name, 70_001) for name in album})
    site.run("wait", "--timeout", "1" if is_paused else "60")
    await_finding(site, "knarr restore")
    say(site, *printed(check(site), "restore "), code=int(is_paused))  # a paused backup cannot vouch for the time
    same(files(site.path("source")) == album, True)
    site.run("backup", "resume", "b1")
    is_healthy(site)
    same(files(on(site, "b1")) == album, True)


def test_an_earlier_time_comes_back_although_the_last_edit_is_lost(site):
    watching(site, PHOTOS, copy=False)
    before = now()
    edit_unseen(site, {"2023/a.jpg": photo(4, 200_001)})
    lose_folder(site)
    site.knarr("backup", "resume", "b1")
    site.run("restore", site.path("source"), "--at", before)
    same(files(site.path("source")) == PHOTOS, True)

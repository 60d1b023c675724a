"""A disk with away_days needs one command before it is pulled, and none when it returns."""

import json
import os
import shutil
import signal
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pytest

import knarr
from support import TIMEOUT_SECONDS, LeftOut, backup, flaky, has, needs_no_worker, needs_private_mounts, tree, until
from support.folders import MANY, folder
from support.gateway import ask, serve, user_key
from support.health import ends_ok, expect
from support.image import Image, reason_against_images
from support.new_machine import burn, configure, copy_key, recover
from support.trees import URI, make

ZIP = [{"type": "FileExtensionPolicy", "extensions": ["zip"]}]


def usb(site, directory="usb", **more):
    return backup("usb", site.path(directory), away_days=7, **more)


def home(site, **more):
    return backup("home", site.path("home"), **more)


def begin(site, *items, has_http=False, **more):
    if has_http:
        serve(site, items=list(items), **more)
    else:
        site.configure(list(items), **more)
        site.start()
    site.write("old", "old")
    site.in_sync()


def pull(site):
    site.knarr("backup", "pause", "usb")
    os.rename(site.path("usb"), site.path("bag"))


def plug_in(site):
    os.rename(site.path("bag"), site.path("usb"))


def wait(site, *words, code=0):
    done = site.run("wait", *words)
    said = (done.stdout + done.stderr).decode()
    assert done.returncode == code, said
    return said


def stays_paused(site):
    """`wait` lets the backup look for its disk first."""
    has(wait(site, "--on", "usb", code=1), "usb: paused")


def catches_up(site, name, directory="usb"):
    until(lambda: b"default/resources/" + name.encode() in tree(site.path(directory)), "the disk gets " + name)
    site.knarr("wait", "--on", "usb")


def real_disk(site):
    needs_no_worker("mounts disks")
    reason = reason_against_images("ext4")
    if reason:
        raise LeftOut(reason)
    return Image("ext4", site.path("usb"), 64 << 20)


def eject(site):
    site.knarr("backup", "pause", "usb")
    subprocess.run(["umount", site.path("usb")], check=True)


def test_after_a_pause_the_disk_can_be_unmounted_and_its_return_ends_the_pause(site):
    """After a pause the disk can be unmounted, and its return ends the pause, also across restarts."""
    disk = real_disk(site)
    begin(site, usb(site, "usb/knarr"))
    eject(site)
    site.write("first", "x")
    disk.mount()
    catches_up(site, "first", "usb/knarr")

    eject(site)
    site.write("second", "x")
    stays_paused(site)
    site.stop(signal.SIGKILL)
    site.start()
    stays_paused(site)
    assert site.stop() == 0
    disk.mount()
    site.start()
    catches_up(site, "second", "usb/knarr")

    site.knarr("backup", "pause", "usb")
    site.write("third", "x")
    assert site.stop() == 0
    site.start()
    stays_paused(site)
    if os.path.exists("/sys/block/loop0/diskseq"):
        assert site.stop() == 0
        disk.remount()
        site.start()
        catches_up(site, "third", "usb/knarr")


def test_two_disks_take_turns_with_one_command(site):
    needs_no_worker("exchanges the disk")
    begin(site, usb(site))
    pull(site)
    os.mkdir(site.path("usb"))
    site.knarr("backup", "accept", "usb")
    catches_up(site, "old")
    for name, restarts in ("first", False), ("second", True):
        site.knarr("backup", "pause", "usb")
        site.write(name, "x")
        if restarts:
            assert site.stop() == 0
        os.rename(site.path("usb"), site.path("hand"))
        plug_in(site)
        os.rename(site.path("hand"), site.path("bag"))
        if restarts:
            site.start()
        catches_up(site, name)
    ends_ok(site)


def test_the_pause_also_ends_after_a_trip_while_the_machine_was_off(site):
    needs_no_worker("gives the server another boot id")
    needs_private_mounts()
    begin(site, usb(site))
    site.knarr("backup", "pause", "usb")
    site.write("new", "x")
    stays_paused(site)
    assert site.stop() == 0
    site.steer("boot_id", "another boot")
    site.wrapper = ["unshare", "--mount", "sh", "-c", 'mount --bind boot_id /proc/sys/kernel/random/boot_id && exec "$@"', "sh"]
    site.start()
    catches_up(site, "new")


def test_without_away_days_a_trip_ends_no_pause(site):
    begin(site, backup("usb", site.path("usb")))
    pull(site)
    site.write("new", "x")
    stays_paused(site)
    plug_in(site)
    site.knarr("config", "set", "backup.usb.away_days", "7")
    stays_paused(site)


def test_the_pause_of_a_recovery_never_ends_by_itself(site):
    needs_no_worker("recovers on a new machine")
    configure(site, backup("a", site.path("a")), usb(site))
    site.start()
    site.write("old", "old")
    site.in_sync()
    key = copy_key(site)
    burn(site)
    recover(site, "--key", key)
    site.start()
    site.write("new", "x")
    pull(site)
    stays_paused(site)
    plug_in(site)
    stays_paused(site)
    said = wait(site, "--on", "usb", code=1)
    assert "plug the disk in" not in said, said
    site.knarr("backup", "resume", "usb")
    catches_up(site, "new")


def test_a_disk_that_returns_during_a_folders_alarm_gets_nothing_until_the_alarm_ends(site):
    make(site, MANY)
    begin(site, usb(site, keep_days=30), knarr=folder(site))
    pull(site)
    before = tree(site.path("bag"))
    for name in "d0", "d1", "d2":
        shutil.rmtree(site.path("source", name))
    site.write("new", "x")
    expect(site, "folder_lost_files", URI)
    plug_in(site)
    has(expect(site, "backup_paused", "usb", "is back", "has lost files"), "knarr backup resume usb")
    assert site.stop() == 0
    site.start()
    stays_paused(site)
    assert tree(site.path("usb")) == before
    site.knarr("folder", "accept", URI, "--yes")
    catches_up(site, "new")


def test_wait_and_drill_name_the_disk_and_succeed_if_other_backups_have_every_file(site):
    begin(site, home(site), usb(site))
    pull(site)
    has(wait(site), "'usb' is away since")
    wait(site, "--on", "usb", code=1)
    site.write("new", "x")
    has(wait(site), "'usb' is away since")
    receipt = json.loads(site.knarr("wait", "new", "--json"))
    assert [(copy["name"], copy["state"]) for copy in receipt["backups"]] == [("home", "acked"), ("usb", "away")]
    has(site.knarr("drill"), "away (1)", "    usb\n")
    site.refused("drill", "usb")
    site.refused("write", "acks", "--content", "x", "--acks", "2")
    site.knarr("backup", "pause", "home")
    site.write("newer", "x")
    wait(site, code=1)
    site.refused("drill")
    assert site.stop() == 0
    has(site.knarr("drill", code=1), "away (1)", "newer (not copied before the server stopped)")
    site.start()
    site.knarr("backup", "resume", "home")
    plug_in(site)
    assert "away" not in wait(site)
    assert tree(site.path("usb")) == tree(site.path("home"))


def test_wait_and_drill_also_succeed_if_the_disk_has_left_without_a_pause(site):
    begin(site, home(site), usb(site))
    os.rename(site.path("usb"), site.path("bag"))
    site.write("new", "x")
    until(lambda: site.status("usb")["state"] == "away", "the disk is missed")
    has(wait(site), "'usb' is away since")
    wait(site, "--on", "usb", "--timeout", "0.1", code=1)
    plug_in(site)
    catches_up(site, "new")


def test_wait_and_drill_fail_if_the_disk_is_the_only_backup(site):
    begin(site, usb(site))
    pull(site)
    has(wait(site, code=1), "usb: away")
    site.write("new", "x")
    has(wait(site, code=1), "usb: away", "is set up to store viking://resources/old")
    has(site.refused("drill"), "'usb' is away")


def states(receipt):
    return receipt["required"], receipt["acked"], {copy["name"]: copy["state"] for copy in receipt["backups"]}


def write_over_http(site, name, timeout=TIMEOUT_SECONDS):
    return ask(site, "POST", "/api/v1/content/write",
               {"uri": "viking://resources/" + name, "content": "x", "mode": "create", "wait": True, "timeout": timeout}).status


def test_every_wait_for_all_backups_does_without_the_disk_but_a_number_stays(site):
    make(site, {"a": b"a", "d/b": b"b"})
    begin(site, home(site), usb(site), has_http=True)
    pull(site)
    assert states(json.loads(site.knarr("write", "new", "--content", "x", "--wait", "--json"))) == (1, 1, {"home": "acked", "usb": "away"})
    for _ in "sends", "finds the files there":
        site.knarr("put", "-r", "source", URI, "--wait")
        site.refused("put", "-r", "source", URI, "--acks", "2")
    for change in ("mv", "new", "moved"), ("cp", "moved", "copy"), ("mkdir", "dir"), ("rm", "moved"), ("backup", "retry"):
        site.knarr(*change, "--wait")
    with knarr.Client(site.endpoint()) as store:
        assert store.put(site.path("source/a"), "python", wait=True).acked == 1
    assert write_over_http(site, "http.txt") == 200
    has(list(tree(site.path("home/default/resources"))), b"copy", b"python", b"http.txt")
    site.knarr("config", "set", "storage.agfs.backups.sync_type", "sync")
    has(site.refused("write", "sync", "--content", "x"), "of 2 required")


@pytest.mark.slow
@pytest.mark.parametrize("reason", ["only a cache", "exclude", "redirect"])
def test_a_write_that_waits_fails_if_no_other_durable_backup_gets_the_file(site, reason):
    others = {"only a cache": [], "exclude": [home(site, excludes=ZIP)], "redirect": [home(site)]}[reason]
    begin(site, usb(site), {"name": "cache", "backend": "memory"}, *others, has_http=True,
          agfs={"redirects": [{**ZIP[0], "target": ["usb"]}]} if reason == "redirect" else {})
    pull(site)
    has(site.refused("write", "d/film.zip", "--content", "x", "--wait"), "is set up to store viking://resources/d/film.zip")
    site.refused("backup", "retry", "--wait")
    site.refused("mv", "d", "e", "--wait")
    assert write_over_http(site, "http.zip", timeout=0.2) == 504
    if others:
        site.knarr("write", "note", "--content", "x", "--wait")
        assert write_over_http(site, "note.txt") == 200
        site.refused("mv", "note", "note.zip", "--wait")
    site.refused("rm", "e/film.zip", "--wait")
    plug_in(site)
    until(lambda: site.status("usb")["state"] != "away", "the disk is back")
    site.knarr("write", "back.zip", "--content", "x", "--wait")


@pytest.mark.slow
def test_a_write_goes_on_waiting_for_the_others_when_the_disk_leaves_and_the_server_restarts(site):
    begin(site, flaky("home", site.path("home"), site.steer("control", "")), usb(site))
    site.steer("control", "all down")
    with ThreadPoolExecutor() as pool, knarr.Client(site.endpoint()) as store:
        make(site, {"a": b"x"})
        waits = [pool.submit(lambda: json.loads(site.knarr("put", "source/a", "command", "--wait", "--json"))["acked"]),
                 pool.submit(lambda: store.put(site.path("source/a"), "python", wait=True).acked)]
        until(lambda: all(os.path.exists(site.path("data/viking/default/resources", name)) for name in ("command", "python")), "the primary has both")
        pull(site)
        encrypting = site.start_client("key", "encrypt")
        until(lambda: site.logged().count("journal_read") > 1, "the server has restarted")
        assert not any(wait.done() for wait in waits)
        site.steer("control", "")
        assert [wait.result() for wait in waits] == [1, 1]
        encrypting.communicate()


def sole_copy(site, items, **more):
    begin(site, *items, **more)
    site.write("d/film.zip", "film")
    site.in_sync()
    pull(site)
    site.write("notes/new", "x")
    for words in (), ("notes/new",), ("notes",):
        has(wait(site, *words, code=0 if words else 1), "away", "" if words else "is set up to store viking://resources/d/film.zip")
    has(site.knarr("drill", code=1), "missing (1)", "film.zip")
    site.knarr("rm", "d/film.zip")
    wait(site)
    site.knarr("drill")


def test_wait_and_drill_fail_for_a_file_that_the_others_exclude(site):
    sole_copy(site, [home(site, excludes=ZIP), usb(site)])


def test_wait_and_drill_fail_for_a_file_that_is_redirected_to_the_disk(site):
    sole_copy(site, [home(site), usb(site)], agfs={"redirects": [{**ZIP[0], "target": ["usb"]}]})


def test_a_disk_that_is_removed_and_added_again_raises_no_alarm(site):
    needs_no_worker("adds a backup by its directory")
    begin(site, home(site), usb(site, keep_days=30))
    site.write("renamed", "x")
    site.in_sync()
    pull(site)
    site.knarr("backup", "remove", "usb", "--force")
    site.knarr("rm", "old")
    site.knarr("mv", "renamed", "new")
    plug_in(site)
    site.knarr("backup", "add", "usb", site.path("usb"))
    catches_up(site, "new")
    ends_ok(site)


@pytest.mark.slow
def test_the_status_says_when_the_pause_ends_and_every_user_of_the_page_sees_the_due_date(site):
    begin(site, home(site), usb(site), has_http=True, server={"root_api_key": "root-key-of-this-story"})
    pull(site)
    has(wait(site, "--on", "usb", code=1), "the pause ends the next time you plug the disk in")
    key = {"X-API-Key": user_key(site, "ann")}
    until(lambda: b"due back by 2" in ask(site, "GET", "/api/v1/observer/backups", headers=key).body, "the page has the date")

"""While no backup takes changes, the primary retains what a folder's second copy loses."""

import json
import os
import re
import shutil
import signal
import stat
import time

import msgpack
import pytest

from support import MIB, ROOT, LeftOut, clocks, content_of, has, same, tree, until
from support.damage import ask
from support.disks import Mounted
from support.encryption import SECRET, configure, damage, finds_nothing
from support.folders import await_finding, await_ok, check, folder, keeping, remove, rename
from support.gateway import serve
from support.manifest import ITEM
from support.metadata import Client
from support.page import get
from support.placeholders import photo
from support.trees import URI, make
from support.versions import history, now

OLD = {"2025/%d.jpg" % number: b"old %d" % number for number in range(100)}
NEW = {"a.jpg": photo(1), "b.jpg": photo(2, 2_500_000), "deep/c.txt": SECRET.encode(), "empty": b""}
STORE = "data/viking/.knarr-retained"
TOP = "/default/resources/copy"


def begin(site, encrypts=False, items=None, settings=None, **more):
    make(site, OLD)
    settings = {**folder(site, **more), **(settings or {})}
    if items == []:
        site.configure([], knarr=settings)
    else:
        configure(site, *(items or [keeping(site)]), on=encrypts, knarr=settings)
    site.start()
    seen(site)
    site.in_sync()


def files(top):
    return {name.decode(): content for name, content in tree(top).items() if content is not None and not name.startswith(b".knarr")}


def seen(site):
    """Wait until the primary has the folder's files and directories. Each of their versions must have another size."""
    def is_seen():
        listed = json.loads(site.run("ls", "-r", "--json", URI).stdout or "[]")
        return {entry["uri"][len(URI) + 1:]: None if entry["isDir"] else entry["size"] for entry in listed} == wanted

    wanted = {name.decode(): content if content is None else len(content)
              for name, content in tree(site.path("source")).items() if not name.startswith(b".knarr")}
    until(is_seen, "the primary has the folder's files")


def write(site, contents, below=""):
    """Let each file appear complete, so that the watcher sees only this version."""
    make(site, contents, "incoming")
    for name in contents:
        os.makedirs(os.path.dirname(site.path("source", below, name)), exist_ok=True)
        os.rename(site.path("incoming", name), site.path("source", below, name))
    seen(site)


def lose(site, *names):
    remove(site, *names)
    seen(site)


def pause(site):
    site.knarr("backup", "pause", "b1")


def unplug(site):
    pause(site)
    os.rename(site.path("b1"), site.path("travelling"))


def plug(site):
    if os.path.exists(site.path("travelling")):
        os.rename(site.path("travelling"), site.path("b1"))
    site.knarr("backup", "resume", "b1")
    site.in_sync()


def import_and_lose(site):
    write(site, NEW, "holiday")
    lose(site, "holiday")


def stored(site):
    return sorted(files(site.path(STORE)).values()) if os.path.exists(site.path(STORE)) else []


def comes_back(site, *more):
    site.knarr("restore", site.path("source/holiday"), *more)
    assert files(site.path("source/holiday")) == NEW


def retained(site, name):
    listed = json.loads(site.run("versions", URI + "/" + name, "--json").stdout or "[]")
    return [version["size"] for version in listed if not version["removed"] and "primary" in version["backup"].split(", ")]


# ---- getting files back --------------------------------------------------------------------------


@pytest.mark.parametrize("absence", ("paused", "unplugged", "back", "no backup"))
def test_photos_that_came_and_went_while_the_disk_travelled_come_back(site, absence):
    begin(site, items=[] if absence == "no backup" else None)
    if absence != "no backup":
        (pause if absence == "paused" else unplug)(site)
    write(site, NEW, "holiday")
    before = now()
    lose(site, "holiday")
    if absence == "back":
        plug(site)
    same(stat.S_IMODE(os.stat(site.path(STORE)).st_mode), 0o700)

    same(retained(site, "holiday/a.jpg"), [len(NEW["a.jpg"])])
    has(site.run("ls", "--deleted", "-r", URI).stdout.decode(), "holiday/deep/c.txt")
    same(site.knarr("ls", URI + "/holiday", "--at", before).split(), ["a.jpg", "b.jpg", "deep/", "empty"])
    comes_back(site)
    seen(site)
    lose(site, "holiday/b.jpg")
    comes_back(site, "--at", before)


def test_a_directory_comes_back_from_the_backup_and_the_primary_together(site):
    begin(site)
    pause(site)
    write(site, {"2025/1.jpg": b"retouched"})
    before = files(site.path("source/2025"))
    lose(site, "2025")
    site.knarr("restore", site.path("source/2025"))
    same(files(site.path("source/2025")), before)


@pytest.mark.parametrize("fault", ("down", "full"))
def test_a_backup_that_is_down_or_full_takes_no_changes(site, fault):
    with Mounted(site, "b1", 8 * MIB) as disk:
        begin(site)
        disk.fill() if fault == "full" else disk.remount("ro")
        write(site, {"b.jpg": NEW["b.jpg"]})
        until(lambda: site.status()["reason"], "the backup has failed")
        lose(site, "b.jpg")
        site.run("restore", site.path("source/b.jpg"))
        assert content_of(site.path("source/b.jpg")) == NEW["b.jpg"]


def test_nothing_is_retained_that_a_backup_has_or_is_about_to_get(site):
    begin(site)
    import_and_lose(site)
    site.in_sync()
    pause(site)
    lose(site, "2025/1.jpg")
    write(site, {"log": b"one"})
    with open(site.path("source/log"), "ab") as log:
        log.write(b" two")
    seen(site)
    site.write(ROOT + "outside", "of any folder")
    site.knarr("rm", ROOT + "outside")
    same(stored(site), [])


def test_a_folder_without_a_second_copy_retains_nothing(site):
    begin(site, copy=False)
    pause(site)
    import_and_lose(site)
    same(stored(site), [])


def test_the_first_and_the_last_version_of_a_day_stay(site):
    begin(site, alarm=False)
    pause(site)
    for version in b"1", b"22", b"333", b"4444":
        write(site, {"thesis": version})
    write(site, {"thesis.tmp": b"55555"})
    rename(site, "thesis.tmp", "thesis")
    seen(site)
    plug(site)
    same([content for content in stored(site) if content != b"55555"], [b"1", b"4444"])
    same(history(site, URI + "/thesis"), [b"55555", b"4444", b"1"])


def test_a_restore_says_so_if_a_file_of_that_time_has_given_way(site):
    begin(site, alarm=False)
    unplug(site)
    write(site, {"work/notes": b"same"})
    for version in b"1", b"22", b"333", b"4444":
        write(site, {"work/thesis": version})
        if version == b"22":
            between = now()
    lose(site, "work")
    site.knarr("restore", site.path("source/work"), "--at", between, code=1)
    same(files(site.path("source/work")), {"notes": b"same"})


@pytest.mark.parametrize("returns", (False, True))
def test_the_undo_of_an_alarm_finds_what_an_attack_renamed_and_overwrote_twice(site, returns):
    photos = {"%d.jpg" % number: b"photo %d" % number for number in range(30)}
    begin(site)
    unplug(site)
    write(site, photos, "holiday")
    for name in list(photos)[:10]:
        rename(site, "holiday/" + name, "holiday/" + name + ".locked")
    seen(site)
    write(site, {name: b"scrambled " + content for name, content in OLD.items()})
    for damaged in b"x" * 20, b"y" * 30, b"z" * 40:
        write(site, {name: damaged + name.encode() for name in os.listdir(site.path("source/holiday"))}, "holiday")
    until(lambda: "knarr restore" in check(site), "the alarm has its undo")
    if returns:
        plug(site)
    at = re.search(r"knarr restore \S+ (--at \S+)", check(site))[1].split()
    site.knarr("restore", site.path("source/holiday"), *at, "--overwrite")
    same(sorted(files(site.path("source/holiday")).values()), sorted(photos.values()))
    plug(site)
    site.knarr("restore", site.path("source/2025"), *at, "--overwrite")
    await_ok(site)


def test_the_page_shows_and_downloads_retained_versions(site):
    make(site, OLD)
    serve(site, items=[keeping(site)], knarr=folder(site, shared=True))
    seen(site)
    site.in_sync()
    unplug(site)
    import_and_lose(site)
    same([entry["uri"] for entry in get(site, "fs/deleted", uri=URI).result()["entries"]], [URI + "/holiday"])
    [version] = [entry for entry in get(site, "fs/versions", uri=URI + "/holiday/a.jpg").result()["entries"] if not entry["removed"]]
    assert get(site, "fs/version", uri=URI + "/holiday/a.jpg", since_ns=version["since_ns"]).body == NEW["a.jpg"]
    until(lambda: get(site, "observer/backups").result()["admin"]["retained_bytes"] == sum(map(len, NEW.values())), "the size")


def test_a_forged_row_and_a_damaged_file_give_no_bytes(site):
    def row_of(name):
        _, *entries = Client(site, is_watcher=False).ask("LIST_PAST", TOP + name, "", "", 0, 1, time.time_ns(), 0, b"")
        return msgpack.unpackb(entries[-1][8])

    def read(name, row):
        return ask(site, "READ_PAST", TOP + name, "", msgpack.packb(row), 0, MIB)[0][0]

    begin(site)
    pause(site)
    import_and_lose(site)
    text, forged = row_of("/holiday/deep/c.txt"), row_of("/holiday/deep/c.txt")
    same(read("/holiday/deep/c.txt", text), "CONTENT")
    forged[ITEM.index("path")] = TOP + "/holiday/a.jpg"
    same([read("/holiday/a.jpg", row) for row in (text, forged)], ["ANSWER"] * 2)
    [name] = [name for name, content in files(site.path(STORE)).items() if content == SECRET.encode()]
    damage(site.path(STORE, name), 3)
    same(read("/holiday/deep/c.txt", text), "ANSWER")


def test_a_damaged_version_comes_from_another_one_with_its_content(site):
    begin(site)
    pause(site)
    write(site, {"a.jpg": NEW["b.jpg"]}, "first")
    lose(site, "first")
    [first] = files(site.path(STORE))
    import_and_lose(site)
    damage(site.path(STORE, first), 3)
    comes_back(site)


# ---- time and space ------------------------------------------------------------------------------


@pytest.mark.slow
def test_a_version_goes_after_30_days_and_not_when_the_clock_jumps(site):
    def serve_at(hours):
        clocks.start(site, "+%dh" % hours)
        found = retained(site, "holiday/a.jpg")
        same(site.stop(), 0)
        return found

    if not clocks.LIBRARIES:
        raise LeftOut("needs libfaketime")
    begin(site)
    pause(site)
    import_and_lose(site)
    same(site.stop(), 0)
    for hours in 24 * 3650, 0, *range(47, 28 * 24, 47):
        same(serve_at(hours), [len(NEW["a.jpg"])], hours)
    serve_at(29 * 24)
    clocks.start(site, "+%dh" % (29 * 24 + 47))
    until(lambda: stored(site) == [], "the versions have expired")
    same(retained(site, "holiday/a.jpg"), [])


def test_nothing_is_retained_if_no_backup_may_keep_versions(site):
    begin(site, items=[{**keeping(site), "keep_days": 0}])
    pause(site)
    import_and_lose(site)
    assert not os.path.exists(site.path(STORE))


@pytest.mark.parametrize("has_alarm", (False, True))
def test_versions_give_way_to_a_write_and_leave_a_tenth_free(site, has_alarm):
    def free_share():
        space = os.statvfs(site.path("data"))
        return space.f_bavail / space.f_blocks

    def left():
        return [number for number in range(4) if retained(site, "film%d" % number)]

    with Mounted(site, "data", 100 * MIB):
        begin(site, settings={"checkpoint_interval_ms": 50})
        pause(site)
        for number in range(4):
            write(site, {"film%d" % number: bytes([1 + number]) * 15 * MIB})
            lose(site, "film%d" % number)
        if has_alarm:
            write(site, {name: b"scrambled " + content for name, content in OLD.items()})
            await_finding(site, "knarr restore")
        until(lambda: not os.listdir(site.path("data/viking/.knarr-stage")), "a checkpoint")
        same(left(), [0, 1, 2, 3])
        write(site, {"large": b"x" * 45 * MIB})
        same(left(), [0, 1] if has_alarm else [2, 3])
        assert free_share() >= 0.1
        with open(site.path("data/another program's"), "wb") as file:
            file.write(b"x" * int((free_share() - 0.05) * 100 * MIB))
        until(lambda: free_share() >= 0.1, "a tenth is free again")
        same(left(), [0] if has_alarm else [3])


# ---- crashes, scans and keys ---------------------------------------------------------------------


@pytest.mark.parametrize("step", ("when=1 do=kill", "when=3 do=kill", "when=4 do=kill-after", None))
def test_a_kill_at_any_step_loses_no_version_and_leaves_no_file_behind(site, step):
    begin(site, settings={"checkpoint_interval_ms": 600_000})
    pause(site)
    same(site.stop(), 0)
    site.server_environment = {"KNARR_FAULT": "call=link path=.knarr-retained " + step} if step else {}
    server = site.start()
    write(site, NEW, "holiday")
    remove(site, "holiday")
    if step:
        until(lambda: server.poll() is not None, "the kill")
    else:
        seen(site)
    site.stop(signal.SIGKILL)
    make(site, {"unknown": b"garbage"}, STORE)
    site.server_environment = {}
    site.start()
    seen(site)
    assert stored(site) == sorted(NEW.values())
    plug(site)
    comes_back(site)


def test_a_replay_retains_nothing_while_the_backup_was_taking_changes(site):
    begin(site, settings={"checkpoint_interval_ms": 600_000})
    site.knarr("backup", "limit", "b1", "1G")  # which waits for a checkpoint
    import_and_lose(site)
    site.stop(signal.SIGKILL)
    site.start()
    same(stored(site), [])


def test_a_removal_that_the_primary_refuses_leaves_no_version(site):
    begin(site)
    pause(site)
    write(site, {"stuck": b"stays"})
    same(site.stop(), 0)
    site.server_environment = {"KNARR_FAULT": "call=unlink,rename path=copy/stuck do=EIO"}
    site.start()
    site.knarr("rm", URI + "/stuck", code=1)
    same(stored(site), [])


def test_a_replay_mends_what_a_power_cut_has_torn_and_promises_no_lost_file(site):
    begin(site, settings={"checkpoint_interval_ms": 600_000})
    pause(site)
    write(site, {"earlier": b"saved"})
    lose(site, "earlier")
    same(site.stop(), 0)
    site.start()
    import_and_lose(site)
    site.stop(signal.SIGKILL)
    for name, content in files(site.path(STORE)).items():
        if content == SECRET.encode():
            damage(site.path(STORE, name), 3)
        else:
            os.remove(site.path(STORE, name))
    site.start()
    same(retained(site, "earlier"), [])
    plug(site)
    comes_back(site)


def test_scans_and_a_recovery_pass_over_the_store_and_a_promotion_leaves_none(site):
    begin(site, items=[keeping(site), keeping(site, "b2")])
    for command in "pause", "resume":
        for name in "b1", "b2":
            site.knarr("backup", command, name)
        if command == "pause":
            import_and_lose(site)
    site.in_sync()
    site.knarr("verify")
    await_ok(site)
    same(site.stop(), 0)
    shutil.rmtree(site.path("data/viking/default"))
    site.knarr("recover", "--from", "b1")
    site.start()
    site.in_sync()
    site.knarr("verify")
    comes_back(site)
    site.knarr("promote", "b2", "--yes")
    site.in_sync()
    until(lambda: not os.path.exists(site.path(STORE)), "the former primary has no store")


@pytest.mark.parametrize("command", ("encrypt", "rotate"))
def test_a_new_key_reaches_the_store(site, command):
    begin(site, encrypts=command == "rotate")
    pause(site)
    import_and_lose(site)
    plug(site)
    before = stored(site)
    site.knarr("key", command)
    finds_nothing(site, "data")
    assert len(stored(site)) == len(NEW) and not set(before) & set(stored(site))
    comes_back(site)


def test_a_new_key_costs_no_version_on_a_full_disk(site):
    film = photo(3, 30 * MIB)
    with Mounted(site, "data", 100 * MIB):
        begin(site, encrypts=True, settings={"checkpoint_interval_ms": 50})
        pause(site)
        write(site, {"film": film})
        lose(site, "film")
        plug(site)
        until(lambda: not os.listdir(site.path("data/viking/.knarr-stage")), "a checkpoint")
        before, space = stored(site), os.statvfs(site.path("data"))
        with open(site.path("data/filler"), "wb") as filler:
            os.posix_fallocate(filler.fileno(), 0, space.f_bavail * space.f_frsize - 20 * MIB)
        has(site.refused("key", "rotate"), "no space for a new copy", "film")
        assert stored(site) == before
        os.remove(site.path("data/filler"))
        site.knarr("config", "apply", "--wait")
        assert len(stored(site)) == 1 and stored(site) != before
        site.knarr("restore", site.path("source/film"))
        assert content_of(site.path("source/film")) == film

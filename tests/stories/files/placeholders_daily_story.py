"""A folder without a second copy, on the watcher's side: a change of the mode, busy files, and files with other bytes."""

import contextlib
import json
import os
import shlex
import shutil
import signal
import subprocess
import time

import pytest

from support import MIB, LeftOut, backup, content_of, encryption, has, needs_private_mounts, tree, until
from support.disks import Hanging, Mounted
from support.folders import await_ok, check, folder, keeping, mirrored, start_watcher, watching
from support.health import expect, problems, verdict
from support.placeholders import PHOTOS, photo, placeholders
from support.processes import children
from support.redirects import extensions, rule
from support.trees import URI, make, on, serve

LARGE = ["2023/a.jpg", "2023/b.jpg", "film.mp4"]


def set_copy(site, has_copy):
    site.knarr("config", "set", "knarr.folders[0].copy", json.dumps(has_copy))


def identities(site):
    """Return the inodes of the backup's large files, including those that it keeps as versions."""
    found = {os.path.join(here, name) for here, _, names in os.walk(site.path("b1")) for name in names}
    return {path: os.stat(path).st_ino for path in found if os.path.getsize(path) >= len(PHOTOS["2023/a.jpg"])}


def watcher_of(site):
    return next(pid for pid in children(site.servers[-1].pid) if b"watch" in content_of("/proc/%d/cmdline" % pid))


def bytes_read(site):
    return int(content_of("/proc/%d/io" % watcher_of(site)).split()[1])


def edit(site, name, content=None):
    with open(site.path("source", name), "r+b") as file:
        file.write(content or os.urandom(16))


# ---- the mode -----------------------------------------------------------------------------------


@pytest.mark.parametrize("is_encrypted", [False, pytest.param(True, marks=pytest.mark.slow)])
def test_a_folder_gives_up_its_copy_and_gets_it_back_and_the_backup_copies_nothing(site, is_encrypted):
    make(site, PHOTOS)
    (encryption.begin if is_encrypted else serve)(site, keeping(site), knarr=folder(site))
    site.in_sync()
    before = identities(site)
    for has_copy in False, True:
        set_copy(site, has_copy)
        site.in_sync()
        assert placeholders(site) == ([] if has_copy else LARGE)
        assert identities(site) == before
        assert site.run("read", URI + "/film.mp4").stdout == PHOTOS["film.mp4"]
        await_ok(site)
    site.knarr("verify", "--content")


@pytest.mark.slow
def test_a_real_copy_stays_and_is_not_read_again_until_a_backup_has_it(site):
    watching(site, {"note": b"n"})
    site.knarr("backup", "pause", "b1")
    make(site, PHOTOS)
    until(lambda: tree(on(site, "primary")) == tree(site.path("source")), "the primary has the files")
    site.run("wait", "--timeout", "1")
    set_copy(site, False)
    site.run("wait", "--timeout", "1")
    before = bytes_read(site)
    site.run("wait", "--timeout", "1")
    assert bytes_read(site) - before < len(PHOTOS["2023/a.jpg"])
    assert placeholders(site) == []
    site.knarr("backup", "resume", "b1")
    until(lambda: placeholders(site) == LARGE, "the primary has given up its copies, without a `wait`")
    mirrored(site)


@pytest.mark.slow
def test_a_file_that_the_rules_keep_from_being_a_placeholder_is_sent_once(site):
    make(site, {**PHOTOS, "c.iso": photo(5)})
    serve(site, backup("b1", site.path("b1"), keep_days=30, excludes=[extensions("iso")]), knarr=folder(site, copy=False),
          agfs={"redirects": [rule(extensions("mp4"), "b1")]})
    for _ in range(2):
        site.in_sync()
    before, inode = bytes_read(site), os.stat(on(site, "primary", "c.iso")).st_ino
    site.in_sync()
    assert bytes_read(site) - before < len(PHOTOS["2023/a.jpg"])
    assert os.stat(on(site, "primary", "c.iso")).st_ino == inode
    assert placeholders(site) == ["2023/a.jpg", "2023/b.jpg"]


@contextlib.contextmanager
def small_primary(site, mib):
    needs_private_mounts()
    with Mounted(site, "data", mib * MIB) as system:
        yield system


def leave_free(site, free_bytes):
    with open(site.path("data/filler"), "wb") as file:
        os.posix_fallocate(file.fileno(), 0, shutil.disk_usage(site.path("data")).free - free_bytes)


@pytest.mark.slow
def test_a_primary_that_is_down_to_its_reserve_gives_up_the_copy_and_frees_the_space(site):
    with small_primary(site, 400):
        watching(site, PHOTOS)
        leave_free(site, 19 * MIB)
        set_copy(site, False)
        site.in_sync()
        assert placeholders(site) == LARGE
        until(lambda: shutil.disk_usage(site.path("data")).free > 22 * MIB, "the space is free")


@pytest.mark.slow
def test_a_copy_that_does_not_fit_is_named_and_its_file_still_reaches_a_new_backup(site):
    with small_primary(site, 60):
        watching(site, {"film.mp4": photo(1, 70 * MIB)}, copy=False)
        assert site.stop() == 0
        shutil.move(site.path("b1"), site.path("old disk"))
        serve(site, keeping(site, "b2"), knarr=folder(site))
        expect(site, "folder_failing", URI, "film.mp4", "no space left")
        until(lambda: os.path.exists(on(site, "b2", "film.mp4")), "the new backup has the file")


def test_files_that_grow_are_sent_whole_and_raise_no_alarm(site):
    logs = {"%d.log" % number: photo(number, 70_000) for number in range(30)}
    watching(site, logs, copy=False)
    for name in logs:
        with open(site.path("source", name), "ab") as file:
            file.write(b"a line\n")
    site.in_sync()
    mirrored(site)
    has(check(site), "OK")


# ---- a busy file --------------------------------------------------------------------------------


def keep_editing(site, condition, what):
    def step():
        edit(site, "catalog")
        time.sleep(2)  # the time between two saves
        return condition()
    until(step, what)


@pytest.mark.slow
def test_a_busy_file_has_a_real_copy_until_it_has_rested_for_a_day(site):
    watching(site, {"catalog": photo(1, 24 * MIB)}, copy=False)
    first = content_of(on(site, "b1", "catalog"))
    site.knarr("backup", "limit", "b1", "2M")
    make(site, {"catalog": photo(2, 24 * MIB)})
    keep_editing(site, lambda: not placeholders(site), "the file has a real copy")
    keep_editing(site, lambda: content_of(on(site, "b1", "catalog")) != first, "a version has arrived")
    site.knarr("backup", "limit", "b1", "off")
    for _ in range(2):
        site.in_sync()
    assert placeholders(site) == []
    os.utime(site.path("source/catalog"), (time.time() - 90000,) * 2)
    for _ in range(2):
        site.in_sync()
    assert placeholders(site) == ["catalog"]
    mirrored(site)


@pytest.mark.slow
def test_a_busy_file_whose_copy_does_not_fit_is_named_until_the_backup_has_it(site):
    with small_primary(site, 30):
        watching(site, {"note": b"n"}, copy=False)
        site.knarr("backup", "limit", "b1", "1M")
        make(site, {"catalog": photo(1, 32 * MIB)})
        until(lambda: placeholders(site), "the file is sent")
        keep_editing(site, lambda: site.run("wait", "--timeout", "1") and "folder_file_busy" in problems(site), "the status names it")
        has(expect(site, "folder_file_busy", URI, "'catalog'"), "free space")
        site.knarr("backup", "limit", "b1", "off")
        site.in_sync()
        mirrored(site)
        await_ok(site)


def test_an_edit_without_an_event_is_sent_when_a_backup_misses_the_file(site):
    watching(site, {"note": b"n"}, copy=False)
    site.knarr("backup", "pause", "b1")
    make(site, {"a.jpg": photo(1)}, "elsewhere")
    os.link(site.path("elsewhere/a.jpg"), site.path("source/a.jpg"))
    until(lambda: placeholders(site), "the file is sent")
    make(site, {"a.jpg": photo(2)}, "elsewhere")
    site.knarr("backup", "resume", "b1")
    mirrored(site)
    assert placeholders(site) == ["a.jpg"]


# ---- other bytes under the old size and time ------------------------------------------------------


def overwrite_quietly(path):
    before = os.stat(path)
    with open(path, "r+b") as file:
        file.write(b"other bytes")
    os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))


@pytest.mark.slow
@pytest.mark.parametrize("name", ["2023/a.jpg", "film.mp4"])
def test_other_bytes_with_a_new_change_time_are_an_edit(site, name):
    watching(site, {"note": b"n"}, copy=False)
    site.knarr("backup", "pause", "b1")
    make(site, {"file": PHOTOS[name]}, "elsewhere")
    os.link(site.path("elsewhere/file"), site.path("source/file"))
    until(lambda: placeholders(site), "the file is sent")
    overwrite_quietly(site.path("elsewhere/file"))
    site.knarr("backup", "resume", "b1")
    mirrored(site)
    await_ok(site)
    assert "verify --repair" not in site.logged(), "a repair of the primary cannot help"


@contextlib.contextmanager
def on_fuse(site, *options):
    """The folder is "disk", which shows the directory "source"."""
    needs_private_mounts()
    if not shutil.which("bindfs"):
        raise LeftOut("needs bindfs")
    with Hanging(site, "-o", "attr_timeout=0", *options) as fuse:
        os.symlink("behind", site.path("source"))
        make(site, PHOTOS)
        for name in PHOTOS:
            os.utime(site.path("source", name), (1e9, 1e9))
        yield fuse


def on_disk(site, **more):
    return folder(site, path=site.path("disk"), **more)


def follow_way(site, name, way):
    expect(site, "folder_file_altered", URI, name)
    item = next(item for item in verdict(site)["items"] if item["code"] == "folder_file_altered")
    command = next(command for command in item["commands"] if way in command.split())
    subprocess.run(shlex.split(command), check=True, env=site.environment())


@pytest.mark.slow
@pytest.mark.parametrize("name, way, is_encrypted", [("2023/a.jpg", "restore", True), ("film.mp4", "restore", False), ("film.mp4", "touch", False)])
def test_a_file_that_its_disk_has_altered_is_named_and_a_new_backup_gets_the_recorded_bytes(site, name, way, is_encrypted):
    with on_fuse(site, "--ctime-from-mtime"):
        configure = encryption.configure if is_encrypted else lambda site, *items, **more: site.configure(list(items), **more)
        configure(site, keeping(site), knarr=on_disk(site, copy=False))
        site.start()
        site.in_sync()
        overwrite_quietly(site.path("source", name))
        configure(site, keeping(site), keeping(site, "b2"), knarr=on_disk(site, copy=False))
        site.knarr("config", "reload")
        until(lambda: os.path.exists(on(site, "b2", name)) and problems(site) == ["folder_file_altered"], "the new backup is filled")
        assert site.run("read", URI + "/" + name, "--at", "0s", "--from", "b2").stdout == PHOTOS[name]
        has(site.refused("wait"), name)
        assert site.stop() == 0
        site.start()
        has(site.refused("wait"), name)
        follow_way(site, name, way)
        site.in_sync()
        await_ok(site)
        assert (content_of(site.path("source", name)) == PHOTOS[name]) == (way == "restore")
        assert site.run("read", URI + "/" + name).stdout == content_of(site.path("source", name))
        assert site.stop() == 0


@pytest.mark.slow
def test_an_altered_file_that_no_backup_has_can_be_kept(site):
    with on_fuse(site, "--ctime-from-mtime"):
        serve(site, keeping(site), knarr=on_disk(site, copy=False))
        site.in_sync()
        site.knarr("backup", "pause", "b1")
        make(site, {"new.jpg": photo(7)}, "behind")
        os.utime(site.path("disk/new.jpg"), (1e9, 1e9))
        until(lambda: "new.jpg" in placeholders(site), "the file is sent")
        overwrite_quietly(site.path("source/new.jpg"))
        site.knarr("backup", "resume", "b1")
        follow_way(site, "new.jpg", "touch")
        site.in_sync()
        mirrored(site)
        await_ok(site)
        assert site.stop() == 0


@pytest.mark.slow
@pytest.mark.parametrize("name", ["2023/a.jpg", "film.mp4"])
def test_an_altered_file_does_not_cost_the_primary_its_right_copy(site, name):
    with on_fuse(site, "--ctime-from-mtime"):
        serve(site, keeping(site), knarr=on_disk(site))
        site.in_sync()
        overwrite_quietly(site.path("source", name))
        set_copy(site, False)
        expect(site, "folder_file_altered", URI, name)
        assert content_of(on(site, "primary", name)) == PHOTOS[name]
        follow_way(site, name, "restore")
        for _ in range(2):
            site.in_sync()
        assert placeholders(site) == LARGE
        mirrored(site)
        assert site.stop() == 0


@pytest.mark.slow
def test_an_altered_small_file_does_not_repair_the_primary(site):
    with on_fuse(site, "--ctime-from-mtime"):
        make(site, {"letter": b"the recorded bytes"}, "behind")
        os.utime(site.path("source/letter"), (1e9, 1e9))
        serve(site, keeping(site), knarr=on_disk(site))
        site.in_sync()
        overwrite_quietly(site.path("source/letter"))
        os.remove(on(site, "primary", "letter"))
        site.run("verify", "--on", "primary")
        follow_way(site, "letter", "restore")
        site.in_sync()
        assert content_of(on(site, "b1", "letter")) == content_of(site.path("source/letter")) == b"the recorded bytes"
        assert site.stop() == 0


# ---- serving --------------------------------------------------------------------------------------


def test_an_external_watcher_serves_in_sync_mode_and_after_a_restart_of_the_server(site):
    make(site, PHOTOS)
    serve(site, keeping(site), knarr=folder(site, copy=False, external=True), sync_type="sync", write_ack_count=1)
    watcher = start_watcher(site)
    mirrored(site)
    assert site.stop() == 0
    serve(site, keeping(site), keeping(site, "b2"), knarr=folder(site, copy=False, external=True), sync_type="sync", write_ack_count=2)
    site.in_sync()  # the watcher has met the new server
    make(site, {"new.jpg": photo(6)})
    mirrored(site)
    until(lambda: tree(on(site, "b2")) == tree(site.path("source")), "the second backup is filled")
    assert placeholders(site) == LARGE + ["new.jpg"]
    watcher.terminate()
    assert watcher.wait() == 0


def pending_photos(site, top="source"):
    """Returns when 200 photos wait for the paused backup."""
    site.knarr("backup", "pause", "b1")
    make(site, {"new/%d.jpg" % number: photo(number, 70_000) for number in range(200)}, top)
    until(lambda: len(placeholders(site)) >= 200 + len(LARGE), "the photos are sent")


@pytest.mark.slow
def test_a_stopped_watcher_delays_no_other_path(site):
    watching(site, PHOTOS, copy=False)
    pending_photos(site)
    watcher = watcher_of(site)
    os.kill(watcher, signal.SIGSTOP)
    try:
        site.knarr("backup", "resume", "b1")
        site.write("other", "text" * 30000)
        until(lambda: os.path.exists(site.path("b1/default/resources/other")), "the backup has another file")
        assert "watcher_failed" not in problems(site)  # which takes 15 s
    finally:
        os.kill(watcher, signal.SIGCONT)
    mirrored(site)
    await_ok(site)


@pytest.mark.slow
def test_a_watcher_stops_although_it_hangs_in_a_read_for_a_backup(site):
    needs_private_mounts()
    if not shutil.which("bindfs"):
        raise LeftOut("needs bindfs")
    make(site, PHOTOS)
    os.mkdir(site.path("source/new"))
    with Hanging(site, "-o", "attr_timeout=1000,entry_timeout=1000") as fuse:
        subprocess.run(["mount", "--bind", fuse.disk, site.path("source/new")], check=True)
        try:
            serve(site, keeping(site), knarr=folder(site, copy=False, external=True))
            watcher = start_watcher(site)
            site.in_sync()
            pending_photos(site)
            site.run("wait", "--timeout", "1")
            fuse.hang()
            site.knarr("backup", "resume", "b1")
            until(lambda: hangs(watcher), "a read hangs")
            site.write("other", "text", "--wait")
            watcher.terminate()
            assert watcher.wait() == 0
            assert site.stop() == 0
        finally:
            fuse.answer()
            subprocess.run(["umount", "--lazy", site.path("source/new")])


def hangs(process):
    tasks = "/proc/%d/task" % process.pid
    return any(b"request_wait" in content_of(os.path.join(tasks, task, "wchan")) for task in os.listdir(tasks))

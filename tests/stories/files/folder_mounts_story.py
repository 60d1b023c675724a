"""Other file systems in a watched folder: network mounts and snapshots are left out, FUSE is polled, and a locked directory waits."""

import contextlib
import fcntl
import os
import shlex
import shutil
import signal
import struct
import subprocess

import pytest

from support import LeftOut, clocks, files_in, has, needs_private_mounts, until
from support.folders import MANY, await_ok, folder, keeping, mirrored, remove, rename, stopped, watching
from support.health import ends_ok, expect, verdict
from support.image import Image, reason_against_images, run
from support.trees import URI, make, on, serve
from support.versions import moment

ADD_KEY, REMOVE_KEY, SET_POLICY = 0xc0506617, 0xc0406618, 0x800c6613  # of fscrypt
HOME = {"ann/.profile": b"profile", "ann/thesis/1": b"chapter 1", "ann/thesis/2": b"chapter 2"}
CLOUD = {"film": b"large", "music/song": b"s"}


@pytest.fixture(autouse=True)
def shares_its_mounts_with_the_server():
    needs_private_mounts()


@contextlib.contextmanager
def mounted(site, name, kind="rclone"):
    """Mount the directory "cloud" in the folder, with the type of that program. Yields the mount's process."""
    if not shutil.which("bindfs"):
        raise LeftOut("needs bindfs")
    drive, point = site.path("drive"), site.path("source", name)
    make(site, CLOUD, "cloud")
    for directory in drive, point:
        os.makedirs(directory, exist_ok=True)
    process = subprocess.Popen(["bindfs", "-f", "-o", "entry_timeout=0,attr_timeout=0,subtype=" + kind, site.path("cloud"), drive])
    try:
        until(lambda: os.path.ismount(drive), "the drive is mounted")
        run("mount", "--bind", drive, point)  # FUSE itself may refuse to hide files
        yield process
    finally:
        process.send_signal(signal.SIGCONT)
        subprocess.run(["umount", "--lazy", "--all-targets", drive])
        process.terminate()
        process.wait()


def copied(site):
    site.knarr("wait")
    return sorted(files_in(on(site, "b1")))


def include(site):
    note = next(item for item in verdict(site)["items"] if item["code"] == "folder_left_out")
    site.knarr(*shlex.split(note["commands"][0])[1:])


@pytest.mark.parametrize("name", ["Drive", "shares/Ann's [c$]"])
def test_a_cloud_drive_is_left_out_until_the_printed_command_includes_it(site, name):
    watching(site, {"letter": b"l"})
    with mounted(site, name):
        assert copied(site) == ["letter"]
        expect(site, "folder_left_out", URI, site.path("source", name))
        ends_ok(site, "folder_left_out")
    assert copied(site) == ["letter"]
    ends_ok(site)
    with mounted(site, name):
        site.knarr("wait")
        include(site)
        mirrored(site)
        ends_ok(site)


def test_restore_writes_nothing_into_a_mount_that_is_left_out(site):
    watching(site, {"letter": b"l", "Drive/private": b"p"})
    before = moment(site)
    with mounted(site, "Drive"):
        expect(site, "folder_left_out", URI)
        for more in (), ("--at", before, "--overwrite"):
            done = site.run("restore", site.path("source"), *more)
            assert done.returncode == 1 and b"a mount hides its place" in done.stderr and b"film" not in done.stdout, done
        assert sorted(files_in(site.path("cloud"))) == sorted(CLOUD)


def test_the_files_that_a_mount_hides_stay_in_the_copy(site):
    watching(site, {"Drive/local": b"l", "Drive/d/deep": b"d"})
    hidden = os.open(site.path("source/Drive"), os.O_RDONLY)
    with mounted(site, "Drive", "sshfs"):
        os.utime("local", dir_fd=hidden)  # an event for a name that the mount lacks
        assert copied(site) == ["Drive/d/deep", "Drive/local"]
        with stopped(site):
            os.close(hidden)
        assert copied(site) == ["Drive/d/deep", "Drive/local"]
        ends_ok(site, "folder_left_out")
    make(site, {"Drive/new": b"n"})
    assert copied(site) == ["Drive/d/deep", "Drive/local", "Drive/new"]
    ends_ok(site)


def test_a_mount_that_the_copy_has_stays_in_also_under_a_new_name(site):
    serve(site, keeping(site))
    with mounted(site, "old/nas"):
        site.knarr("put", "-r", "source", URI)
        site.knarr("folder", "add", "source", URI)
        site.knarr("wait")
        with stopped(site):
            shutil.rmtree(site.path("cloud/music"))
            os.rename(site.path("cloud/film"), site.path("cloud/moved"))
            make(site, {"new": b"n"}, "cloud")
        assert copied(site) == ["old/nas/moved", "old/nas/new"]
        rename(site, "old", "new")
        make(site, {"later": b"l"}, "cloud")
        assert copied(site) == ["new/nas/later", "new/nas/moved", "new/nas/new"]
        ends_ok(site)


def test_nothing_waits_for_a_drive_that_hangs_and_an_exclude_ends_the_note(site):
    make(site, {"letter": b"l"})
    serve(site, keeping(site))
    with mounted(site, "Drive") as drive:
        drive.send_signal(signal.SIGSTOP)
        has(site.knarr("folder", "add", "source", URI), "1 file,", "network mounts")
        assert copied(site) == ["letter"]
        ends_ok(site, "folder_left_out")
        site.knarr("folder", "add", "source", "--exclude", "/Drive")
        site.knarr("wait")
        ends_ok(site)


@pytest.mark.slow
def test_read_only_snapshots_are_left_out_and_other_subvolumes_are_not(site):
    def snapshot(name):
        run("btrfs", "subvolume", "snapshot", "-r", site.path("source"), site.path("source", name))

    reason = reason_against_images("btrfs")
    if reason:
        raise LeftOut(reason)
    with contextlib.closing(Image("btrfs", site.path("source"), 200 << 20)):
        make(site, {"letter": b"l"})
        run("btrfs", "subvolume", "create", site.path("source/.snapshots"))
        snapshot(".snapshots/1")
        serve(site, keeping(site))
        has(site.knarr("folder", "add", "source", URI), "1 file,")
        site.knarr("wait")
        for number in range(2, 6):
            snapshot(".snapshots/%d" % number)
        make(site, {".snapshots/info": b"i"})
        expect(site, "folder_left_out", URI, ".snapshots/1", "and 2 more")
        assert copied(site) == [".snapshots/info", "letter"]
        rename(site, ".snapshots", "past")
        run("btrfs", "subvolume", "delete", site.path("source/past/5"), site.path("source/past/4"))
        run("btrfs", "property", "set", site.path("source/past/3"), "ro", "false")
        assert copied(site) == ["letter", "past/3/letter", "past/info"]
        for _ in range(2):
            include(site)
            site.knarr("wait")
        mirrored(site)
        ends_ok(site)


@pytest.mark.slow
@pytest.mark.parametrize("point", ["", "share"])
def test_a_fuse_mount_is_polled(site, point):
    if not clocks.LIBRARIES:
        raise LeftOut("needs faketime")
    with mounted(site, point, kind="unknown"):
        serve(site, keeping(site), knarr=folder(site, external=True))
        site.start_client("folder", "watch", "source", LD_PRELOAD=clocks.LIBRARIES[0], FAKETIME="+0 x20", NO_FAKE_STAT="1")
        await_ok(site)
        make(site, {"new": b"from the other side"}, "cloud")
        until(lambda: os.path.exists(on(site, "b1", point, "new")), "a poll finds the file")


class Home:
    """source/ann, encrypted with fscrypt. The methods ask the kernel for what a login and a logout do."""

    def __init__(self, site, version):
        self.disk, self.key = site.path("source"), os.urandom(64)
        self.spec = struct.pack("II32s", version, 0, b"ann")
        self.unlock()
        os.mkdir(site.path("source/ann"))
        policy = struct.pack("BBBB8s", 0, 1, 4, 3, b"ann") if version == 1 else struct.pack("BBBB4x16s", 2, 1, 4, 3, self.spec[8:24])
        self.ask(SET_POLICY, policy, "ann")

    def ask(self, request, argument, name=""):
        fd, answer = os.open(os.path.join(self.disk, name), os.O_RDONLY), bytearray(argument)
        try:
            fcntl.ioctl(fd, request, answer)
        finally:
            os.close(fd)
        return bytes(answer)

    def unlock(self):
        self.spec = self.ask(ADD_KEY, self.spec + struct.pack("II32x", len(self.key), 0) + self.key)[:40]

    def lock(self):
        """Returns True if no file is still in use."""
        return self.ask(REMOVE_KEY, self.spec + bytes(24))[40] == 0


@contextlib.contextmanager
def encrypted_home(site, version=2):
    reason = reason_against_images("ext4")
    if reason:
        raise LeftOut(reason)
    with contextlib.closing(Image("ext4", site.path("source"), 32 << 20)) as image:
        run("umount", image.mount_point)
        run("tune2fs", "-O", "encrypt", image.file)
        image.mount()
        os.rmdir(site.path("source/lost+found"))
        try:
            home = Home(site, version)
        except OSError as error:
            raise LeftOut("needs fscrypt: %s" % error) from None
        yield home


@pytest.mark.parametrize("version", [1, 2])
def test_a_home_that_is_locked_at_a_boot_keeps_its_copy_and_is_followed_after_the_login(site, version):
    with encrypted_home(site, version) as home:
        watching(site, {**MANY, **HOME, "ann/.cache/old": b"c", "ann/thesis/1.tmp": b"t"}, exclude=[".cache", "*.tmp"])
        with stopped(site):
            make(site, {"ann/.cache/at/the/shutdown": b"c", "ann/thesis/1.tmp": b"rewritten"})
            assert home.lock()
        for _ in range(2):
            assert copied(site) == sorted({**MANY, **HOME})
            expect(site, "folder_locked", URI, site.path("source/ann"))
            ends_ok(site, "folder_locked")
            with stopped(site):
                pass
        site.knarr("wait")
        home.unlock()
        make(site, {"ann/thesis/3": b"chapter 3"})
        until(lambda: os.path.exists(on(site, "b1", "ann/thesis/3")), "the watcher notices the login")
        remove(site, "ann/thesis/1")
        until(lambda: not os.path.exists(on(site, "b1", "ann/thesis/1")), "the watcher gets events again")
        ends_ok(site)


@pytest.mark.parametrize("name", ["ann/thesis/1", "ann/thesis/new", "ann/new/file"])
def test_a_locked_home_with_unsent_changes_is_a_problem_until_the_login(site, name):
    with encrypted_home(site) as home:
        watching(site, {**MANY, **HOME}, exclude=[".cache"])
        with stopped(site):
            make(site, {name: b"chapter X"})
            assert home.lock()
        expect(site, "folder_failing", URI, site.path("source/ann") + " is locked", "cannot tell", "Unlock it")
        with stopped(site):
            pass
        has(site.refused("wait"), "is locked")
        assert sorted(files_in(on(site, "b1"))) == sorted({**MANY, **HOME})
        home.unlock()
        mirrored(site)
        ends_ok(site)


def overwrite_keeping_the_time(path):
    before = os.stat(path)
    with open(path, "r+b") as file:
        file.write(b"X")
    os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))


TWINS = {"ann/twins/a": b"same", "ann/twins/b": b"same"}
CHANGES = {
    "rename": lambda site: rename(site, "ann/thesis/1", "ann/thesis/one"),
    "move": lambda site: rename(site, "ann/thesis/1", "ann/twins/1"),
    "move_into_the_cache": lambda site: rename(site, "ann/thesis/1", "ann/.cache/1"),
    "rename_of_a_directory": lambda site: rename(site, "ann/thesis", "ann/book"),
    "chmod": lambda site: os.chmod(site.path("source/ann/thesis/1"), 0o400),
    "file_in_an_empty_directory": lambda site: make(site, {"ann/empty/new": b"n"}),
    "removal_of_a_twin": lambda site: remove(site, "ann/twins/b"),
    "write": lambda site: overwrite_keeping_the_time(site.path("source/ann/thesis/1")),
    "third_twin": lambda site: shutil.copy2(site.path("source/ann/twins/a"), site.path("source/ann/twins/c")),
}


@pytest.mark.parametrize("change", CHANGES)
def test_a_change_that_keeps_sizes_and_times_is_a_problem_in_a_locked_home(site, change):
    with encrypted_home(site) as home:
        make(site, TWINS)
        shutil.copystat(site.path("source/ann/twins/a"), site.path("source/ann/twins/b"))
        os.mkdir(site.path("source/ann/empty"))
        watching(site, {**HOME, "ann/.cache/old": b"c"}, exclude=[".cache"])
        with stopped(site):
            CHANGES[change](site)
            assert home.lock()
        expect(site, "folder_failing", URI, site.path("source/ann") + " is locked")


@pytest.mark.parametrize("name, code", [("ann/thesis/new", "folder_failing"), ("ann/.cache/new", "folder_locked")])
def test_after_a_crash_a_locked_home_is_a_problem_only_with_an_unsent_file(site, name, code):
    with encrypted_home(site) as home:
        watching(site, HOME, exclude=[".cache"])
        make(site, {"ann/.cache/old": b"c", "ann/thesis/3": b"chapter 3"})
        site.knarr("wait")
        site.stop(signal.SIGKILL)
        make(site, {name: b"new"})
        until(home.lock, "the watcher has ended")
        site.start()
        expect(site, code, URI, site.path("source/ann") + " is locked")


def watch_by_hand(site, **environment):
    watcher = site.start_client("folder", "watch", "source", **environment)
    await_ok(site)
    site.knarr("wait")
    return watcher


def end(watcher):
    watcher.terminate()
    watcher.wait()


@pytest.mark.parametrize("change", ["rename", "rename_of_a_directory", "chmod", "file_in_an_empty_directory", "write", None])
def test_a_clock_that_runs_backwards_hides_no_change_in_a_locked_home(site, change):
    """The watcher's clock is ahead of the kernel's, so a later change gets a time before the checkpoint."""
    if not clocks.LIBRARIES:
        raise LeftOut("needs faketime")
    ahead = {"LD_PRELOAD": clocks.LIBRARIES[0], "FAKETIME": "+1h", "NO_FAKE_STAT": "1"}
    with encrypted_home(site) as home:
        make(site, HOME)
        os.mkdir(site.path("source/ann/empty"))
        serve(site, keeping(site), knarr=folder(site, external=True))
        end(watch_by_hand(site, **ahead))
        if change:
            CHANGES[change](site)
        assert home.lock()
        site.start_client("folder", "watch", "source", **ahead)
        expect(site, "folder_failing" if change else "folder_locked", URI, site.path("source/ann") + " is locked")


THROUGH_A_LINK = {
    "chmod": lambda path: os.chmod(path, 0o400),
    "chown": lambda path: os.chown(path, 1501, 1501),
    "attribute": lambda path: os.setxattr(path, "user.tag", b"blue"),
    "nothing": lambda path: None,
}


@pytest.mark.parametrize("change", THROUGH_A_LINK)
def test_a_change_through_another_hard_link_is_a_problem_in_a_locked_home(site, change):
    with encrypted_home(site) as home:
        make(site, HOME)
        os.setxattr(site.path("source/ann/thesis/1"), "user.tag", b"red")
        os.chown(site.path("source/ann/thesis/2"), 1, 1)
        watching(site, {"ann/.cache/old": b"c"}, exclude=[".cache"])
        site.knarr("wait")
        link = site.path("source/ann/.cache/link")
        os.link(site.path("source/ann/thesis/1"), link)
        THROUGH_A_LINK[change](link)
        os.remove(link)
        for name in "outside/1", "outside/2":  # the checkpoint passes the change
            make(site, {name: b"later"})
            until(lambda: os.path.exists(on(site, "b1", name)), "the file is sent")  # noqa: B023
        with stopped(site):
            assert home.lock()
        expect(site, "folder_locked" if change == "nothing" else "folder_failing", URI, site.path("source/ann") + " is locked")


@pytest.mark.parametrize("stops_at_once", [False, True])  # as in a shutdown
def test_a_new_hard_link_raises_no_problem_after_the_logout_and_a_boot(site, stops_at_once):
    with encrypted_home(site) as home:
        watching(site, {**HOME, "ann/.cache/old": b"c"}, exclude=[".cache"])
        os.link(site.path("source/ann/thesis/1"), site.path("source/ann/.cache/link"))
        for name in "outside/1", "outside/2":  # the checkpoint passes the link
            make(site, {name: b"later"})
            until(lambda: os.path.exists(on(site, "b1", name)), "the file is sent")  # noqa: B023
        site.knarr("status")
        home.lock()
        if not stops_at_once:
            expect(site, "folder_locked", URI)
        with stopped(site):
            pass
        site.knarr("wait")
        ends_ok(site, "folder_locked")


def test_a_locked_home_is_only_a_note_after_a_day_of_work_on_its_directories(site):
    with encrypted_home(site) as home:
        watching(site, {**HOME, "ann/old/a/b": b"b", "ann/bin/x/y": b"y", "ann/thesis/.cache/c": b"c"}, exclude=[".cache", "*.tmp"])
        rename(site, "ann/thesis", "ann/book")
        shutil.rmtree(site.path("source/ann/old"))
        rename(site, "ann/bin", "ann/.cache")
        make(site, {"ann/book/new/deep/1": b"1", "ann/book/new/1.tmp": b"t"})
        os.chmod(site.path("source/ann/book/new"), 0o700)
        site.knarr("wait")
        with stopped(site):
            assert home.lock()
        expect(site, "folder_locked", URI)


@contextlib.contextmanager
def disk_in_home(site):
    """Yields a function that mounts the same disk again."""
    point = site.path("source/ann/disk")
    os.mkdir(point)
    make(site, {"photos/1": b"photo", ".cache/thumbnail": b"t"}, "disk")
    try:
        yield lambda: run("mount", "--bind", site.path("disk"), point)
    finally:
        subprocess.run(["umount", "--lazy", point], capture_output=True)


@pytest.mark.parametrize("leaves", ["never", "before_the_stop", "after_the_stop"])
def test_a_copied_mount_in_a_locked_home_is_a_problem_and_keeps_its_copy(site, leaves):
    with encrypted_home(site) as home, disk_in_home(site) as mount:
        mount()
        watching(site, HOME, exclude=[".cache"])
        before = copied(site)
        assert "ann/disk/photos/1" in before
        if leaves == "before_the_stop":
            run("umount", site.path("source/ann/disk"))
            expect(site, "folder_differs", URI)
        with stopped(site):
            if leaves == "after_the_stop":
                run("umount", site.path("source/ann/disk"))
            home.lock()
        expect(site, "folder_failing", URI, site.path("source/ann") + " is locked")
        make(site, {"photos/2": b"taken meanwhile"}, "disk")
        assert sorted(files_in(on(site, "b1"))) == before
        home.unlock()
        if leaves != "never":
            expect(site, "folder_differs", URI)
            mount()
        until(lambda: site.run("wait").returncode == 0, "the disk is followed")
        assert copied(site) == sorted([*before, "ann/disk/photos/2"])


def test_an_excluded_mount_in_a_locked_home_is_only_a_note(site):
    with encrypted_home(site) as home, disk_in_home(site) as mount:
        mount()
        watching(site, HOME, exclude=["/ann/disk"])
        with stopped(site):
            home.lock()
        site.knarr("wait")
        ends_ok(site, "folder_locked")


def test_a_change_right_before_the_logout_is_a_problem(site):
    with encrypted_home(site) as home:
        make(site, HOME)
        serve(site, keeping(site), knarr=folder(site, external=True))
        watcher = site.start_client("folder", "watch", "source")
        await_ok(site)
        watcher.send_signal(signal.SIGSTOP)
        make(site, {"ann/thesis/new": b"new"})
        home.lock()
        watcher.send_signal(signal.SIGCONT)
        expect(site, "folder_failing", URI, site.path("source/ann") + " is locked")


@pytest.mark.parametrize("top", ["source", "source/ann", "source/ann/work/thesis"])
def test_a_logout_locks_a_folder_or_a_part_of_it_and_the_watcher_lets_go(site, top):
    with encrypted_home(site) as home:
        make(site, {"ann/work/thesis/part/1": b"chapter 1"})
        serve(site, keeping(site))
        site.knarr("folder", "add", top, URI)
        before = copied(site)
        home.lock()
        expect(site, "folder_locked", URI)
        until(lambda: "work" not in os.listdir(site.path("source/ann")) or home.lock(), "all names are scrambled")
        assert copied(site) == before
        with stopped(site):
            pass
        assert copied(site) == before
        ends_ok(site, "folder_locked")
        home.unlock()
        make(site, {"ann/work/thesis/part/2": b"chapter 2"})
        assert len(copied(site)) == 2
        ends_ok(site)

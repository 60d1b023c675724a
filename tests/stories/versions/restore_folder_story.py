"""`restore` undoes a mistake, also in a watched folder, and destroys nothing on the way."""

import json
import os
import re
import shlex
import shutil
import subprocess

import pytest

from support import MIB, ROOT, LeftOut, backup, content_of, has, needs_no_worker, needs_root, same, tree, until
from support.calls import under_strace
from support.disks import Mounted
from support.encryption import configure as encrypt
from support.folders import MANY, await_finding, await_ok, check, folder, keeping, mirrored, remove, set_aside, start_watcher, stopped, watching, whole_list
from support.redirects import extensions, rule
from support.trees import URI, attributes, make, serve
from support.versions import moment, now

ANN = 12345


def source(site, *names):
    return site.path("source", *names)


def printed_commands(output):
    return [shlex.split(command)[1:] for command in re.findall(r"knarr restore .*", output)]


def on_primary(site, name, content):
    until(lambda: site.run("cat", URI + "/" + name).stdout == content, name + " is on the primary")


def off_primary(site, name):
    until(lambda: site.run("stat", URI + "/" + name).returncode == 1, name + " has left the primary")


# ---- without a time ----------------------------------------------------------------------------

def test_a_deleted_directory_comes_back_as_it_was(site):
    make(site, {"2023/rome/a": b"a", "2023/odd %41#?\\\n": b"o", "2023/empty": b"", "2023/large": os.urandom(2 * MIB), "note": b"1"})
    os.mkdir(source(site, "2023/nothing"))
    os.symlink("rome/a", source(site, "2023/link"))
    os.chmod(source(site, "2023/rome/a"), 0o600)
    os.chmod(source(site, "2023/rome"), 0o750)
    watching(site, {})
    before = tree(source(site, "2023")), attributes(source(site, "2023"), of_directories=False)
    remove(site, "2023")
    make(site, {"note": b"2"})
    site.in_sync()
    has(site.knarr("restore", source(site, "2023"), "--dry-run"), "would restore " + source(site, "2023/rome/a"))
    assert os.listdir(source(site)) == ["note"]
    has(site.knarr("restore", source(site, "2023")), "restored 5 files")
    same((tree(source(site, "2023")), attributes(source(site, "2023"), of_directories=False)), before)
    assert (os.readlink(source(site, "2023/link")), content_of(source(site, "note"))) == ("rome/a", b"2")
    site.in_sync()  # the watcher would hold a large removal that it finds while it compares the directory
    remove(site, "2023")
    site.in_sync()
    site.knarr("restore", URI + "/2023/rome/a")  # with its parents
    assert (content_of(source(site, "2023/rome/a")), os.stat(source(site, "2023/rome")).st_mode & 0o777) == (b"a", 0o750)
    has(site.refused("restore", source(site, "note")), "still exists", "knarr versions " + source(site, "note"))
    has(site.refused("restore", source(site, "never")), "no deleted file")
    has(site.refused("restore", source(site, "note"), "--overwrite", code=2), "--at TIME")


def test_outside_a_folder_a_deleted_path_needs_no_time_either(site):
    serve(site, keeping(site))
    for name in "d/a", "d/b", "file":
        site.write(name, name, "--wait")
    site.write("file", "newest", "--wait")
    for name in "d/a", "d/b", "d", "file":  # one by one, as over WebDAV
        site.knarr("rm", "-r", name, "--wait")
    has(site.knarr("restore", "d"), "restored 2 files")
    has(site.knarr("restore", "file"), "restored 1 file ")
    same([site.knarr("cat", name) for name in ("d/a", "d/b", "file")], ["d/a", "d/b", "newest"])


def test_a_directory_that_exists_gets_a_command_for_each_run_of_removals(site):
    watching(site, {"a/1": b"1", "a/2": b"2", "a/stays": b"s", "edited": b"old"})
    has(site.refused("restore", source(site)), "no deleted file")
    remove(site, "a/1", "a/2")
    site.in_sync()
    make(site, {"young": b"y", "edited": b"new"})
    site.in_sync()
    remove(site, "young")
    site.in_sync()
    listed = json.loads(site.knarr("restore", source(site), "--json", code=1))
    same([(run["uri"], run["files"]) for run in listed["removals"]], [(URI + "/young", 1), (URI + "/a", 2)])
    for words in printed_commands(site.knarr("restore", source(site), code=1)):
        site.knarr(*words)
    same(tree(source(site)), {b"a": None, b"a/1": b"1", b"a/2": b"2", b"a/stays": b"s", b"young": b"y", b"edited": b"new"})


def test_a_directory_that_was_made_again_and_deleted_again_points_to_its_earlier_files(site):
    watching(site, {"d/a": b"a", "stays": b"s"})
    for files, code in ({}, 1), ({"d/lock": b"l"}, 0):
        remove(site, "d")
        site.in_sync()
        os.mkdir(source(site, "d"))
        make(site, files)
        site.in_sync()
        remove(site, "d")
        site.in_sync()
        site.knarr(*printed_commands(site.knarr("restore", source(site, "d"), code=code))[0])
        same(tree(source(site, "d")), {b"a": b"a", **{b"lock": content for content in files.values()}})
        site.in_sync()


def test_a_write_during_the_deletion_does_not_make_a_few_files_count_as_all(site):
    files = {"d/%d" % number: b"%d" % number for number in range(4)}
    watching(site, {**files, "stays": b"s"})
    remove(site, *files)
    site.in_sync()
    make(site, {"d/.directory": b"thumbnails"})
    site.in_sync()
    remove(site, "d")
    site.in_sync()
    done = site.run("restore", source(site, "d"))
    same(done.returncode, 1)
    has(done.stderr.decode(), "4 files were deleted just before")
    site.knarr(*printed_commands(done.stdout.decode())[0])
    same({name: content_of(source(site, name)) for name in files}, files)


@pytest.mark.slow
def test_the_advice_for_a_lost_folder_also_brings_the_files_whose_removal_was_copied(site):
    watching(site, MANY)
    remove(site, "d0")
    site.in_sync()
    os.rename(source(site), site.path("trash"))
    shutil.rmtree(site.path("trash"))
    await_finding(site, "If the directory is lost")
    site.knarr(*shlex.split(re.search(r"is lost: knarr (.*?) ; ", check(site))[1]))
    same({name: content_of(source(site, name)) for name in MANY}, MANY)
    await_ok(site)


@pytest.mark.slow
def test_the_folder_first_gets_what_only_the_primary_has(site):
    make(site, MANY)
    serve(site, backup("b1", site.path("b1")), knarr=folder(site))  # it keeps no versions
    site.in_sync()
    with stopped(site):
        remove(site, "d0", "d1", "d2")
        make(site, {"d3/f3": b"edited"})
    await_finding(site, "the folder lacks")
    has(site.knarr("restore", source(site)), "restored 30 files from the primary")
    same({name: content_of(source(site, name)) for name in MANY}, {**MANY, "d3/f3": b"edited"})


@pytest.mark.slow
def test_the_whole_folder_comes_back_however_far_the_watcher_has_got(site):
    files = {"d%d/%d" % (number % 20, number): b"%d" % number for number in range(400)}
    watching(site, files)
    for name in "d3", "":
        shutil.rmtree(source(site, name))
        site.knarr("restore", source(site, name))  # at once
        same({name: content_of(source(site, name)) for name in files}, files)
        mirrored(site)
        site.in_sync()
        await_ok(site)


@pytest.mark.slow
def test_a_backup_that_has_not_heard_of_the_removal_gives_what_it_has_and_says_so(site):
    watching(site, {"d/a": b"old", "e/b": b"b", "stays": b"s"}, copy=False)
    site.knarr("backup", "pause", "b1")
    make(site, {"d/a": b"newer"})
    on_primary(site, "d/a", b"newer")
    remove(site, "d", "e/b")
    off_primary(site, "d")
    off_primary(site, "e/b")
    has(site.refused("restore", source(site, "d")), "no backup reaches that time")
    same(content_of(source(site, "d/a")), b"old")
    site.run(*printed_commands(site.knarr("restore", source(site, "e"), code=1))[0])
    same(content_of(source(site, "e/b")), b"b")


# ---- with a time -------------------------------------------------------------------------------

def undo_overwrites(site):
    """Every replaced file is named, and its content stays as a version."""
    before = moment(site)
    times = os.stat(source(site, "photo.jpg"))
    make(site, {"photo.jpg": b"RANSOM", "log": b"monday tuesday", "new": b"n"})
    os.utime(source(site, "photo.jpg"), ns=(times.st_atime_ns, times.st_mtime_ns))
    remove(site, "d")
    after = moment(site)
    words = ["restore", source(site), "--at", before]
    has(site.knarr(*words), source(site, "photo.jpg") + " has changed, and stays", source(site, "log") + " has changed", "restored 1 file ")
    has(site.knarr(*words, code=1), "add --overwrite")  # no file is missing now
    has(site.knarr(*words, "--overwrite"), "kept as a version: 2 files\n    " + source(site, "log"), "restored 2 files ")
    same(tree(source(site)), {b"photo.jpg": b"photo!", b"log": b"monday", b"new": b"n", b"d": None, b"d/a": b"a"})
    same(sorted(os.listdir(source(site))), [".knarr", "d", "log", "new", "photo.jpg"])
    site.in_sync()
    site.knarr("restore", source(site), "--at", after, "--overwrite")
    same([content_of(source(site, name)) for name in ("log", "photo.jpg")], [b"monday tuesday", b"RANSOM"])


def test_each_changed_file_gets_a_command_that_takes_back_no_other_work(site):
    watching(site, {"d/a": b"a", "letter": b"first", "thesis": b"first"})
    before = moment(site)
    remove(site, "d")
    make(site, {"letter": b"EVIL", "thesis": b"later"})
    site.in_sync()
    done = site.run("restore", source(site), "--at", before, check=True)
    has(done.stdout.decode(), "thesis has changed, and stays")
    site.knarr(*printed_commands(done.stdout.decode())[0])
    same(tree(source(site)), {b"d": None, b"d/a": b"a", b"letter": b"first", b"thesis": b"later"})


SOME = {"photo.jpg": b"photo!", "log": b"monday", "d/a": b"a"}


def test_overwritten_files_come_back_only_with_overwrite(site):
    watching(site, SOME)
    undo_overwrites(site)


@pytest.mark.slow
def test_clients_read_a_replaced_file_as_soon_as_the_restore_has_ended(site):
    film = os.urandom(4 * MIB)  # by itself, the watcher leaves four seconds between two copies
    watching(site, {"film": film})
    before = moment(site)
    make(site, {"film": film[::-1]})
    site.in_sync()
    site.knarr("restore", source(site), "--at", before, "--overwrite")
    same(site.run("cat", URI + "/film").stdout, film)


@pytest.mark.slow
def test_overwritten_files_come_back_with_encryption_and_a_redirect(site):
    make(site, SOME)
    encrypt(site, keeping(site), keeping(site, "far"), knarr=folder(site), agfs={"redirects": [rule(extensions(r"\.jpg$"), "far")]})
    site.start()
    undo_overwrites(site)


@pytest.mark.slow
def test_an_earlier_mode_is_named_and_a_directory_in_the_way_gets_a_command(site):
    watching(site, {"diary": b"d", "was a file": b"f"})
    before = moment(site)
    os.chmod(source(site, "diary"), 0o600)
    remove(site, "was a file")
    make(site, {"was a file/inner": b"i"})
    site.in_sync()
    said = site.knarr("restore", source(site), "--at", before, code=1)
    has(said, "Rename it")
    site.knarr(*printed_commands(said)[0])
    has(whole_list(site.knarr("restore", source(site), "--at", before, "--overwrite")), "diary its earlier mode, instead of 600")
    same((os.stat(source(site, "diary")).st_mode & 0o777, content_of(source(site, "was a file"))), (0o644, b"f"))


@pytest.mark.slow
def test_a_disk_that_refuses_modes_gets_its_files_back(site):
    watching(site, {"a": b"a", "b": b"b"})
    remove(site, "a")
    site.in_sync()
    restore = under_strace(site, "-e", "trace=fchmod", "-e", "inject=fchmod:error=EPERM", words=["restore", source(site, "a")])
    same((restore.wait(), content_of(source(site, "a"))), (0, b"a"), restore.stdout.read())


def test_work_that_no_backup_has_is_set_aside_and_earlier_work_stays(site):
    """The only backup is paused, as a travelling disk is. It has the first chapter of both texts."""
    watching(site, {"thesis": b"1", "letter": b"1", "taxes/a": b"a"}, copy=False)
    site.knarr("backup", "pause", "b1")
    make(site, {"letter": b"2", "young": b"y"})
    on_primary(site, "letter", b"2")
    on_primary(site, "young", b"y")
    before = now()
    remove(site, "taxes")
    make(site, {"thesis": b"2"})
    on_primary(site, "thesis", b"2")
    off_primary(site, "taxes")
    has(site.knarr("restore", source(site, "letter"), "--at", before, "--overwrite"), "1 unchanged")
    done = site.run("restore", source(site), "--at", before, "--overwrite")
    same(done.returncode, 1)
    has(done.stderr.decode(), "no backup reaches that time")
    assert b"letter" not in done.stdout + done.stderr
    same(tree(source(site)), {b"thesis": b"1", b"letter": b"2", b"young": b"y", b"taxes": None, b"taxes/a": b"a"})
    same(content_of(re.search("thesis; what it held is now in (.*)", done.stdout.decode())[1]), b"2")
    site.knarr("backup", "resume", "b1")
    mirrored(site)
    await_ok(site)
    same(set_aside(site), {"thesis": b"2"})


@pytest.mark.slow
@pytest.mark.parametrize("overwrites", [False, True])
def test_work_that_only_the_primary_has_is_not_overwritten_through_the_watcher(site, overwrites):
    watching(site, {**MANY, "d0/thesis": b"1"})
    before = moment(site)
    site.knarr("backup", "pause", "b1")
    make(site, {"d0/thesis": b"2"})
    on_primary(site, "d0/thesis", b"2")
    with stopped(site):
        remove(site, "d0", "d1", "d2")
    await_finding(site, "the folder lacks")
    words = ["restore", source(site), "--at", before, *["--overwrite"] * overwrites, "--json"]
    preview, done = [json.loads(site.knarr(*words, *more)) for more in (["--dry-run"], [])]
    for answer in preview, done:
        same((answer["restored"], answer["skipped"]), (31, 0) if overwrites else (30, 1))
    same(content_of(source(site, "d0/thesis")), b"1" if overwrites else b"2")
    if overwrites:
        same(set_aside(site), {"d0/thesis": b"2"})


def test_outside_a_folder_a_lagging_backup_takes_back_no_earlier_work(site):
    serve(site, keeping(site))
    site.write("d/letter", "1", "--wait")
    site.in_sync()
    site.knarr("backup", "pause", "b1")
    site.write("d/letter", "2")
    site.write("d/young", "y")
    before = now()
    for name in "d/letter", "d/young":
        has(site.knarr("restore", name, "--at", before, "--overwrite"), "restored 0 files", "1 unchanged")
    site.knarr("restore", "d", "--at", before, "--overwrite", code=1)  # a file may have come and gone
    same(site.knarr("cat", "d/letter"), "2")


@pytest.mark.slow
def test_a_row_that_a_recovery_has_put_back_is_no_answer(site):
    watching(site, {"letter": b"1"})
    first = moment(site)
    make(site, {"letter": b"2"})
    second = moment(site)
    with stopped(site):
        site.knarr("recover", "--at", first, "--overwrite")
    site.run("restore", source(site), "--at", second, "--overwrite")
    same(content_of(source(site, "letter")), b"2")


@pytest.mark.slow
def test_while_the_only_backup_is_away_the_primary_still_helps(site):
    needs_no_worker("moves the backup's directory")
    make(site, {"a": b"good", "b": b"good"})
    serve(site, keeping(site), knarr=folder(site, external=True))
    watcher = start_watcher(site)
    until(lambda: site.run("wait").returncode == 0, "the first copy")
    before = moment(site)
    with stopped(site):
        os.rename(site.path("b1"), site.path("in the bag"))
        watcher.terminate()
        watcher.wait()
        times = os.stat(source(site, "a"))
        make(site, {"a": b"EVIL"})
        os.utime(source(site, "a"), ns=(times.st_atime_ns, times.st_mtime_ns))
        remove(site, "b")
    site.knarr("restore", source(site), "--at", before, "--overwrite", code=1)
    same((tree(source(site)), set_aside(site)), ({b"a": b"good", b"b": b"good"}, {"a": b"EVIL"}))


def lose_retained_versions(site):
    with stopped(site):
        shutil.rmtree(site.path("data/viking/.knarr-retained"))


@pytest.mark.slow
def test_a_version_whose_content_never_arrived_gives_way_to_the_one_before(site):
    """The backup is full, so it has the row of the second version, but not its bytes."""
    with Mounted(site, "b1", 8 * MIB):
        watching(site, {"inside": b"first", "stays": b"s"})
        site.write("outside", "first", "--wait")
        large = os.urandom(9 * MIB)
        make(site, {"inside": large})
        site.knarr("put", "-", "outside", stdin=large)
        for path in source(site, "inside"), "outside":
            until(lambda: "no backup has the content" in site.run("versions", path).stdout.decode(), "the backup has the row")
        remove(site, "inside")
        site.knarr("rm", "outside")
        site.in_sync()
        lose_retained_versions(site)
        for path in source(site, "inside"), "outside":
            has(site.refused("restore", path), path + " may have had a version")
        same((content_of(source(site, "inside")), site.knarr("cat", "outside")), (b"first", "first"))


@pytest.mark.slow
def test_an_append_that_never_arrived_gives_way_to_the_shorter_log(site):
    """The full backup has the row of the append. Its copy of the log is neither that version, nor damaged."""
    with Mounted(site, "b1", 8 * MIB):
        log = os.urandom(140_000)  # ends within the first piece of a download
        watching(site, {"log": log[:70_000]})
        for more in log[70_000:], os.urandom(9 * MIB):
            site.in_sync()
            with open(source(site, "log"), "ab") as file:
                file.write(more)
        until(lambda: str(len(log) + 9 * MIB) in site.run("versions", source(site, "log")).stdout.decode(), "the backup has the row")
        before = now()
        make(site, {"log": b"RANSOM"})
        site.in_sync()
        lose_retained_versions(site)
        has(site.refused("restore", source(site), "--at", before, "--overwrite"), "log may have had a version")
        same(content_of(source(site, "log")), log)
        has(site.knarr("versions", source(site, "log")), "no backup has the content")
        assert "damaged" not in site.refused("cat", source(site, "log"), "--at", before)


@pytest.mark.slow
def test_a_damaged_copy_is_no_version(site):
    watching(site, {"a": b"first"})
    before = moment(site)
    make(site, {"a": b"second"})
    site.in_sync()
    copy = site.path("b1/default/resources/copy/a")
    times = os.stat(copy)
    with open(copy, "r+b") as file:
        file.write(b"X")
    os.utime(copy, ns=(times.st_atime_ns, times.st_mtime_ns))
    site.knarr("restore", source(site), "--at", before, "--overwrite")
    same(set_aside(site), {"a": b"second"})


def test_a_version_that_may_be_thinned_out_is_set_aside(site):
    watching(site, {"thesis": b"first"})
    before = moment(site)
    for number in range(3):
        make(site, {"thesis": b"chapter %d" % number})
        site.in_sync()
    site.knarr("restore", source(site), "--at", before, "--overwrite")
    same(set_aside(site), {"thesis": b"chapter 2"})


@pytest.mark.slow
@pytest.mark.parametrize("call", ["fsync", "renameat2"])
def test_an_edit_during_the_restore_is_kept(site, call):
    """The edit comes before the last look at the file, or between that look and the exchange."""
    watching(site, {"a": b"first"})
    before = moment(site)
    make(site, {"a": b"second"})
    site.in_sync()
    restore = under_strace(site, "-e", "trace=" + call, "-e", "inject=%s:delay_enter=2s:when=1" % call,
                           words=["restore", source(site), "--at", before, "--overwrite"])
    until(lambda: os.path.exists(site.path("calls")) and call.encode() in content_of(site.path("calls")), "the call")
    make(site, {"a": b"third!"})
    same(restore.wait(), 0, restore.stdout.read())
    same((tree(source(site)), set_aside(site)), ({b"a": b"first"}, {"a": b"third!"}))


@pytest.mark.slow
@pytest.mark.parametrize("fault", ["signal=KILL", "error=ENOSPC"])
def test_a_kill_or_an_error_at_any_step_loses_nothing(site, fault):
    make(site, {"d/a": b"good"})
    serve(site, keeping(site), knarr=folder(site, external=True))
    watcher = start_watcher(site)
    until(lambda: site.run("wait").returncode == 0, "the first copy")
    before = moment(site)
    watcher.terminate()
    words = ["restore", source(site), "--at", before, "--overwrite"]
    for call in "pwrite64", "fsync", "linkat", "mkdirat", "renameat2":
        for count in range(1, 20):
            work = b"%s %d" % (call.encode(), count)
            make(site, {"d/a": work})
            restore = under_strace(site, "-e", "trace=" + call, "-e", "inject=%s:%s:when=%d" % (call, fault, count), words=words)
            said = restore.communicate()[0]
            site.knarr(*words)
            same(content_of(source(site, "d/a")), b"good")
            kept = [content_of(os.path.join(here, name)) for here, _, names in os.walk(source(site)) for name in names]
            assert work in kept, (work, said)
            if restore.returncode == 0 and b"INJECTED" not in content_of(site.path("calls")):
                break
        assert count > 1, call + " was never called"


@pytest.mark.slow
def test_a_full_disk_leaves_the_file_and_a_mount_has_its_own_place_for_replaced_files(site):
    with Mounted(site, "source/disk", MIB) as disk:
        watching(site, {"disk/a": b"good"})
        before = moment(site)
        site.knarr("backup", "pause", "b1")
        make(site, {"disk/a": b"work"})
        with stopped(site):
            site.configure([keeping(site)], knarr=folder(site, external=True))  # so that the filler is not copied
        disk.fill()
        has(site.refused("restore", source(site), "--at", before, "--overwrite"), "No space left", "disk/a is not restored")
        disk.empty()
        same(tree(source(site)), {b"disk": None, b"disk/a": b"work"})
        site.run("restore", source(site), "--at", before, "--overwrite")
        same((content_of(source(site, "disk/a")), set_aside(site, "source/disk")), (b"good", {"a": b"work"}))


@pytest.mark.slow
def test_root_follows_no_link_and_keeps_the_owner(site):
    needs_root()
    make(site, {"d/a": b"a", "e/b": b"b", "f": b"f"})
    subprocess.run(["chown", "-R", "%d:%d" % (ANN, ANN), source(site)], check=True)
    watching(site, {})
    before = moment(site)
    make(site, {"secret": b"root's"}, "outside")
    remove(site, "d", "e", "f")
    for name, target in ("d", "outside"), ("f", "outside/secret"), (".knarr", "outside"):
        os.symlink(site.path(target), source(site, name))
        os.lchown(source(site, name), ANN, ANN)
    site.knarr("restore", source(site), "--at", before, code=1)
    site.run("restore", source(site), "--at", before, "--overwrite")  # fails unless the backup has the links by now
    os.remove(source(site, ".knarr"))
    site.knarr("restore", source(site), "--at", before, "--overwrite")
    same(tree(site.path("outside")), {b"secret": b"root's"})
    same(tree(source(site)), {b"d": None, b"d/a": b"a", b"e": None, b"e/b": b"b", b"f": b"f"})
    same({os.lstat(os.path.join(here, name)).st_uid for here, _, names in os.walk(source(site)) for name in [".", *names]
          if not os.path.islink(os.path.join(here, name))}, {ANN})


@pytest.mark.parametrize("name", ["a/x", "a/"])
def test_a_link_that_came_later_does_not_lead_the_restore_elsewhere(site, name):
    watching(site, {"a/x": b"a", "b/x": b"b"})
    before = moment(site)
    remove(site, "a")
    os.symlink("b", source(site, "a"))
    make(site, {"b/x": b"work"})
    site.in_sync()
    site.knarr(*printed_commands(site.knarr("restore", source(site, name), "--at", before, code=1))[0])
    same(tree(source(site)), {b"a": None, b"a/x": b"a", b"b": None, b"b/x": b"work"})


def test_a_named_file_that_was_saved_again_before_it_went_points_to_its_versions(site):
    watching(site, {"thesis": b"1", "stays": b"s"})
    before = moment(site)
    make(site, {"thesis": b"2"})
    site.in_sync()
    remove(site, "thesis")
    site.in_sync()
    has(site.knarr("restore", source(site, "thesis"), "--at", before), "overwritten before they were deleted")


def test_a_file_in_the_place_of_a_directory_fails_each_path_below_it_once(site):
    watching(site, {"d/e/a": b"a", "d/e/b": b"b"})
    before = moment(site)
    remove(site, "d")
    make(site, {"d": b"a file"})
    listed = json.loads(site.knarr("restore", source(site), "--at", before, "--json", code=1))["files"]
    same(sorted(file["uri"] for file in listed), [URI + name for name in ("/d", "/d/e", "/d/e/a", "/d/e/b")])


@pytest.mark.slow
def test_the_advice_for_a_read_only_directory_works(site):
    needs_root()
    make(site, {"d/a": b"good"})
    subprocess.run(["chown", "-R", "65534:65534", source(site)], check=True)
    os.chmod(source(site, "d"), 0o555)
    site.run_as_nobody()
    watching(site, {})
    words = ["restore", source(site), "--at", moment(site), "--overwrite"]
    make(site, {"d/a": b"evil"})
    said = site.run(*words, **site.as_user).stderr.decode()
    subprocess.run(re.search(r"chmod \S+ \S+", said)[0].split(), check=True, **site.as_user)
    same((site.run(*words, **site.as_user).returncode, content_of(source(site, "d/a"))), (0, b"good"))


@pytest.mark.slow
def test_a_long_name_comes_back_on_exfat(site):
    name = "x" + "\u00e4" * 120
    needs_root()
    site.disk("exfat", source(site))
    watching(site, {name: b"long", "stays": b"s"})
    remove(site, name)
    site.in_sync()
    site.knarr("restore", source(site, name))
    same(content_of(source(site, name)), b"long")


# ---- which folder, and where -------------------------------------------------------------------

def test_a_restore_of_a_parent_leaves_the_folder_and_prints_its_command(site):
    watching(site, {"doc": b"good"})
    site.write("beside", "good")
    site.write(URI + "/doc", "another account's", "--account", "other")
    before = moment(site)
    site.knarr("rm", URI + "/doc", "--account", "other")
    make(site, {"doc": b"scrambled"})
    site.write("beside", "scrambled")
    site.in_sync()
    for target in "--all", ROOT:
        said = site.refused("restore", target, "--at", before, "--overwrite")
        same((site.knarr("cat", "beside"), content_of(source(site, "doc"))), ("good", b"scrambled"))
    same(site.knarr("cat", URI + "/doc", "--account", "other"), "another account's")
    site.knarr(*printed_commands(said)[0])
    same(content_of(source(site, "doc")), b"good")


def test_a_restore_of_a_parent_does_not_deny_that_the_backups_have_the_folder(site):
    watching(site, {"a": b"a", "b": b"b"})
    before = moment(site)
    remove(site, "a")
    site.in_sync()
    for words in ["--all", "--at", before], [ROOT]:
        said = site.refused("restore", *words)
        assert source(site) + " is not restored, because it is a watched folder" in said and "no backup has" not in said and "no deleted file" not in said, said


@pytest.mark.slow
def test_a_folder_on_another_machine_is_not_written_here(site):
    """Both machines have a directory of that name, and the other one is switched off."""
    needs_root()
    make(site, {"a": b"a"})
    serve(site, keeping(site), knarr=folder(site, external=True))
    laptop = ["unshare", "--uts", "sh", "-c", 'hostname laptop && exec "$@"', "sh", os.path.join(site.programs, "knarr")]
    if subprocess.run([*laptop, "--version"], capture_output=True).returncode:
        raise LeftOut("needs a namespace for the host name")
    watcher = subprocess.Popen([*laptop, "folder", "watch", source(site)], env=site.environment(), stderr=site.log)
    site.clients.append(watcher)
    until(lambda: site.run("wait").returncode == 0, "the first copy")
    with stopped(site):
        watcher.kill()
        remove(site, "a")
    for path in URI, source(site, "a"):
        said = site.refused("restore", path)
        has(said, "is on another machine")
    same(os.listdir(source(site)), [])
    subprocess.run([*laptop, *printed_commands(said)[0]], env=site.environment(), check=True)
    same(content_of(source(site, "a")), b"a")


def test_a_server_alone_cannot_choose_where_the_command_writes(site):
    watching(site, {"a": b"a", "b": b"b"})
    remove(site, "a")
    site.in_sync()
    said = site.refused("--endpoint", site.endpoint(), "restore", URI + "/a")
    has(said, "give its local path", "restore " + source(site, "a"))
    same(os.listdir(source(site)), ["b"])
    site.knarr("--endpoint", site.endpoint(), "restore", source(site, "a"))
    same(content_of(source(site, "a")), b"a")


def test_get_replaces_no_file_of_a_folder_with_a_guess(site):
    watching(site, {"thesis": b"1", "gone": b"g"}, copy=False)
    site.knarr("backup", "pause", "b1")
    make(site, {"thesis": b"2"})
    make(site, {"thesis": b"2"}, "elsewhere")
    on_primary(site, "thesis", b"2")
    before = now()
    remove(site, "gone")
    has(site.refused("get", "-r", URI, source(site), "--at", before), source(site, "thesis") + " stays", "knarr restore")
    site.refused("get", URI + "/thesis", source(site, "thesis"), "--at", before)
    same(tree(source(site)), {b"thesis": b"2", b"gone": b"g"})
    site.refused("get", "-r", URI, "elsewhere", "--at", before)
    same(content_of(site.path("elsewhere/thesis")), b"1")

"""Every kind of change in a tree shares its wait for the disk with many others."""

import contextlib
import os
import re
import signal
import subprocess

import pytest

from support import content_of, needs_root, same, suspended, tree, until
from support import gateway
from support.calls import calls_of, server_calls, slow_down
from support.disks import Hanging
from support.folders import await_ok, check, entries, folder, keeping, mirrored, rename, start_watcher
from support.trees import URI, make, on, serve
from support.versions import moment

COUNT = 60
DOCUMENT = 70 << 10  # too large for the journal, so it gets a stage
COMMIT_MS = 50  # long enough for the next changes to arrive, even on a busy machine
NAMES = ["%02d" % number for number in range(COUNT)]


def source(site, *names):
    return site.path("source", *names)


def make_directories(site):
    for name in NAMES:
        os.makedirs(source(site, name), mode=0o750)


def make_links(site):
    os.makedirs(source(site), exist_ok=True)
    for name in NAMES:
        os.symlink("to " + name, source(site, name))


def make_documents(site):
    make(site, {name: os.urandom(DOCUMENT) for name in NAMES})


def append(site):
    for name in NAMES:
        with open(source(site, name), "ab") as file:
            file.write(b"one more line")


def rewrite(site):
    make(site, {name: os.urandom(DOCUMENT + 100) for name in NAMES})


def change_modes(site):
    for name in NAMES:
        os.chmod(source(site, name), 0o700)


def move(site):
    for name in NAMES:
        rename(site, name, name + " moved")


def remove(site):
    for name in os.listdir(source(site)):
        (os.rmdir if os.path.isdir(source(site, name)) else os.remove)(source(site, name))


@contextlib.contextmanager
def few_commits(site, what):
    """The changes in the block must reach the server, with far fewer syncs of the journal than there are changes."""
    before = server_calls(site, "data/.knarr/journal")
    yield
    commits = server_calls(site, "data/.knarr/journal") - before
    assert 0 < commits <= COUNT * 2 // 3, "%s: %d commits" % (what.__name__, commits)
    site.knarr("get", "-r", URI, site.path(what.__name__))
    same(entries(site.path(what.__name__)), entries(source(site)), what.__name__)


def watch_by_hand(site):
    os.makedirs(source(site), exist_ok=True)
    serve(site, keeping(site), knarr=folder(site, external=True))
    watcher = start_watcher(site)
    until(lambda: site.run("wait").returncode == 0, "the first copy")
    return watcher


def test_the_watcher_sends_each_kind_of_change_in_batches(site):
    slow_down(site, milliseconds=COMMIT_MS)
    watcher = watch_by_hand(site)
    for change in make_directories, change_modes, remove, make_links, remove, make_documents, append, rewrite, move:
        with few_commits(site, change):
            with suspended([watcher]):
                change(site)
            site.in_sync()
        subprocess.run(["rm", "-r", site.path(change.__name__)], check=True)


@pytest.mark.parametrize("changes", [(make_directories, change_modes), (make_links,), (make_documents, append, rewrite, change_modes)],
                         ids=["directories", "links", "documents"])
def test_put_sends_each_kind_of_change_in_batches(site, changes):
    slow_down(site, milliseconds=COMMIT_MS)
    serve(site)
    for change in changes:
        change(site)
        with few_commits(site, change):
            site.knarr("put", "-r", "source", URI)


PHOTOS = NAMES[:24]


@pytest.mark.parametrize("way", ["put", "watcher"])
def test_photos_share_the_syncs_of_their_stages(site, way):
    slow_down(site, "fsync,fdatasync", COMMIT_MS)
    watcher = watch_by_hand(site) if way == "watcher" else serve(site)
    with suspended([watcher] if way == "watcher" else []):
        make(site, {name: os.urandom(1100 << 10) for name in PHOTOS})
    if way == "put":
        site.knarr("put", "-r", "source", URI)
    site.in_sync()
    same(tree(on(site, "primary")), tree(source(site)))
    groups = len(re.findall(rb"fsync\(\d+<[^>]*/\.knarr-stage>", content_of(site.path("server-calls"))))
    assert 0 < groups <= len(PHOTOS) // 2, groups


def test_a_few_documents_among_small_files_need_no_stage_and_survive_a_crash(site):
    slow_down(site, "fsync", 0)
    make(site, {name: os.urandom(DOCUMENT * 4 if name < "03" else 100) for name in NAMES})
    serve(site, knarr={"checkpoint_interval_ms": 3600000})
    site.in_sync()
    site.kill_and_restart()  # the first pass of a backup ends with a checkpoint
    site.knarr("put", "-r", "source", URI)
    same(server_calls(site, "data/viking/.knarr-stage"), 0)
    with open(source(site, "00"), "ab") as file:
        file.write(b"one more line")
    site.knarr("put", "-r", "source", URI)
    site.stop(signal.SIGKILL)
    for name in NAMES[:3]:
        os.remove(on(site, "primary", name))  # as a power cut may
    site.wrapper = []
    site.start()
    site.in_sync()
    same(tree(on(site, "primary")), tree(source(site)))


def test_documents_that_have_grown_send_only_their_new_bytes(site):
    make_documents(site)
    serve(site)
    site.knarr("put", "-r", "source", URI)
    before = [os.stat(on(site, "primary", name)).st_ino for name in NAMES]
    append(site)
    site.knarr("put", "-r", "source", URI)
    same([os.stat(on(site, "primary", name)).st_ino for name in NAMES], before)
    same(tree(on(site, "primary")), tree(source(site)))


def test_the_syncs_of_a_flush_wait_at_the_same_time(site):
    slow_down(site, "fsync")
    make(site, dict.fromkeys(NAMES, b"x"))
    serve(site)
    site.in_sync()
    site.knarr("put", "-r", "source", URI)
    same(site.stop(), 0)  # with a checkpoint
    threads = set(re.findall(rb"(\d+) +fsync\(\d+<[^>]*/copy/", content_of(site.path("server-calls"))))
    assert len(threads) > 8, threads


def test_a_private_directory_keeps_its_mode_although_its_files_follow_at_once(site):
    """Were a file faster than its directory, the server would make that with the default mode."""
    make(site, {"/".join(["d"] * depth + ["file"]): os.urandom(DOCUMENT * (depth % 2)) for depth in range(1, 12)})
    subprocess.run(["chmod", "-R", "go=", source(site)], check=True)
    serve(site)
    site.knarr("put", "-r", "source", URI)
    same(entries(on(site, "primary")), entries(source(site)))


def test_a_directory_that_cannot_be_made_fails_alone_and_once(site):
    make(site, {"blocked/a": b"a", "blocked/b": b"b", "good/c": b"c"})
    serve(site)
    site.write(URI + "/blocked", "a file")
    same(len(site.refused("put", "-r", "source", URI).splitlines()), 1)
    same(site.knarr("cat", URI + "/good/c"), "c")


def test_changes_of_one_path_keep_their_order_in_a_batch(site):
    make(site, {name: name.encode() * (DOCUMENT if name in "ac" else 1) for name in ("a", "b", "c", "d/e", "f")})
    watcher = watch_by_hand(site)
    with suspended([watcher]):
        for old, new in ("a", "x"), ("b", "a"), ("x", "b"), ("c", "d/c"), ("d", "c"), ("c/e", "d"):
            rename(site, old, new)
        os.remove(source(site, "f"))
        make(site, {"f/inner": b"i"})
    mirrored(site)
    await_ok(site)


def test_the_watcher_does_not_ask_about_files_that_its_listing_has_shown_to_be_new(site):
    make(site, {"d/%d" % number: b"x" for number in range(300)})
    gateway.serve(site, items=[keeping(site)], knarr=folder(site))
    site.in_sync()
    name = 'knarr_requests_total{operation="%s",outcome="%s"}'
    found = gateway.metrics_with(site, lambda samples: samples.get(name % ("WRITE", "done"), 0) >= 300, "the metrics are up to date")
    assert found.get(name % ("STAT", "refused"), 0) < 30


@pytest.mark.slow
def test_a_watcher_that_renames_for_a_long_time_is_not_taken_for_dead(site):
    """The server renames directories one by one. Together they take longer than the 15 s that a watcher may be silent."""
    slow_down(site, milliseconds=300)
    make_directories(site)
    watcher = watch_by_hand(site)
    with suspended([watcher]):
        move(site)

    def is_done():
        assert "stopped or hangs" not in check(site)
        return os.path.isdir(on(site, "primary", NAMES[-1] + " moved"))

    until(is_done, "the last rename")
    site.in_sync()


# ---- get -r ------------------------------------------------------------------------------------

SYNCS = "fsync,fdatasync,syncfs,sync"


def put_mixed_tree(site):
    make(site, {"%s/%s" % (name[0], name): os.urandom(DOCUMENT if name < "30" else 10) for name in NAMES})
    for name in NAMES:
        os.symlink(name, source(site, name[0], name + ".link"))
    serve(site, keeping(site))
    site.knarr("put", "-r", "source", URI)


@pytest.mark.parametrize("is_past", [False, True])
def test_get_syncs_many_files_at_once_before_and_after_they_get_their_names(site, is_past):
    put_mixed_tree(site)
    time = ["--at", moment(site)] * is_past
    if is_past:
        site.knarr("rm", "-r", URI)
    calls = calls_of(site, SYNCS + ",renameat,renameat2", "get", "-r", URI, "got", *time)
    same(entries(site.path("got")), entries(source(site)))
    renames = [index for index, call in enumerate(calls) if call.startswith("rename")]
    assert calls[renames[0] - 1] == "syncfs" and renames[-1] < len(calls) - 1 and len(calls) - len(renames) < COUNT // 2, calls


def test_a_few_files_do_not_wait_for_the_data_of_other_programs(site):
    make(site, {"a": b"a", "d/b": b"b"})
    serve(site)
    site.knarr("put", "-r", "source", URI)
    same(set(calls_of(site, SYNCS, "get", "-r", URI, "got")), {"fsync"})


def test_a_failed_syncfs_fails_no_file_that_can_be_synced(site):
    put_mixed_tree(site)
    calls = calls_of(site, SYNCS, "get", "-r", URI, "got", options=["-einject=syncfs:error=EIO"])
    assert calls.count("fsync") >= COUNT
    same(entries(site.path("got")), entries(source(site)))


@pytest.mark.slow
def test_on_fuse_each_file_is_synced_and_many_at_a_time(site):
    needs_root()
    put_mixed_tree(site)
    with Hanging(site):
        calls = calls_of(site, SYNCS, "get", "-r", URI, "disk/got", options=["-einject=fsync:delay_enter=100ms"])
    assert set(calls) == {"fsync"} and len(calls) >= COUNT, calls
    assert content_of(site.path("calls")).count(b"<unfinished") >= COUNT // 2
    same(entries(site.path("behind/got")), entries(source(site)))

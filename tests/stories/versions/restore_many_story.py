"""`restore` works on many files at once, and is no less careful for that."""

import json
import os
import re
import resource
import signal
import subprocess
import threading
import time

import pytest

from proxy import Proxy
from support import MIB, content_if_there, content_of, files_in, needs_root, same, tree, until
from support.buckets import store
from support.calls import calls_of, needs_strace, server_calls, slow_down, under_strace
from support.disks import Hanging, Mounted
from support.folders import await_ok, entries, folder, keeping, remove, set_aside, watching, whole_list
from support.terminal import Terminal
from support.trees import URI, make, on, serve
from support.versions import moment
from support.workers import FAR, Worker

COUNT = 300  # more than one batch
FILES = {"d/%d/%03d" % (number // 50, number): b"good %d" % number for number in range(COUNT)}
DAMAGED = {name: b"EVIL " + content for name, content in FILES.items()}
SYNCS = "fsync,fdatasync,syncfs,sync"


def source(site, *names):
    return site.path("source", *names)


def contents(site):
    return {name: content_of(source(site, name)) for name in FILES}


def lose_directory(site):
    """Return its entries."""
    lost = entries(source(site, "d"))
    remove(site, "d")
    site.in_sync()
    return lost


def overwrite_files(site, is_backed_up):
    """Return the words that undo it."""
    watching(site, FILES)
    before = moment(site)
    if not is_backed_up:
        site.knarr("backup", "pause", "b1")
    make(site, DAMAGED)
    if is_backed_up:
        site.in_sync()
    return ["restore", source(site), "--at", before, "--overwrite"]


def temporaries(top):
    return [name for _, _, names in os.walk(top) for name in names if name.startswith(".knarr-tmp")]


def test_deleted_files_share_their_syncs_and_have_no_name_before_they_are_durable(site):
    watching(site, {**FILES, "d/document": os.urandom(MIB // 2), "d/film": os.urandom(3 * MIB)})
    os.symlink("film", source(site, "d/link"))
    site.in_sync()
    lost = lose_directory(site)
    calls = calls_of(site, SYNCS + ",fchmod,linkat", "restore", source(site, "d"))
    same(entries(source(site, "d")), lost)
    assert sum(call in SYNCS for call in calls) < COUNT // 5, calls
    steps = "".join({"fchmod": "w", "linkat": "n"}.get(call, "s") for call in calls)  # written, named, synced
    assert "wn" not in steps and steps.endswith("s"), steps


@pytest.mark.parametrize("is_backed_up", [True, False])
def test_replaced_files_share_their_syncs_and_their_lines_keep_their_order(site, is_backed_up):
    restore = under_strace(site, "-f", "--seccomp-bpf", "-etrace=" + SYNCS, words=overwrite_files(site, is_backed_up))
    said = restore.communicate()[0].decode()
    same(re.findall("replaced %s/(.*);" % source(site), whole_list(said)), sorted(FILES))
    same((contents(site), set_aside(site)), (FILES, {} if is_backed_up else DAMAGED))
    assert len(re.findall(rb"sync(fs)?\(", content_of(site.path("calls")))) < COUNT // 3


def test_outside_a_folder_the_writes_share_the_syncs_of_the_journal(site):
    slow_down(site)
    make(site, FILES)
    make(site, {"e/%02d/sub/file" % number: b"x" for number in range(80)})
    subprocess.run(["chmod", "-R", "a-w", source(site, "e")], check=True)
    os.chmod(source(site, "d/2"), 0o700)
    serve(site, keeping(site))
    site.knarr("put", "-r", "source", URI)
    site.in_sync()
    site.knarr("rm", "-r", URI, "--wait")
    before = server_calls(site, "data/.knarr/journal")
    listed = json.loads(site.knarr("restore", URI, "--json"))["files"]
    assert server_calls(site, "data/.knarr/journal") - before < COUNT  # singly, each file and each directory would need one
    same([file["uri"] for file in listed][:COUNT], [URI + "/" + name for name in sorted(FILES)])
    site.knarr("get", "-r", URI, "got")
    same(entries(site.path("got")), entries(source(site)))


def received(site, actor, message):
    return content_of(site.log.name).count(b" actor=%s message=%s\n" % (actor, message))


def test_a_deleted_directory_needs_one_listing_and_one_read_for_each_file(site):
    make(site, FILES)
    serve(site, keeping(site), knarr={**folder(site, external=True), "log_level": "debug"})
    watcher = site.start_client("folder", "watch", "source")
    await_ok(site)
    site.in_sync()
    lost = lose_directory(site)
    watcher.kill()
    counted = {(b"router", b"STAT"): 40, (b"verifier", b"ACCESSED"): COUNT + 40}
    before = {key: received(site, *key) for key in counted}
    site.knarr("restore", source(site, "d"))
    used = {key: received(site, *key) - before[key] for key in counted}
    same(entries(source(site, "d")), lost)
    assert all(0 < used[key] <= most for key, most in counted.items()), used


def test_the_backup_gives_restored_files_the_inodes_of_their_versions(site):
    watching(site, FILES)
    inodes = {name: os.stat(on(site, "b1", name)).st_ino for name in FILES}
    lose_directory(site)
    site.knarr("restore", source(site, "d"))
    site.knarr("wait")
    same([name for name in FILES if os.stat(on(site, "b1", name)).st_ino != inodes[name]], [])
    make(site, {"d/0/000": FILES["d/0/000"] + b", and more"})
    site.knarr("wait")
    site.knarr("verify", "--content")


@pytest.mark.slow
def test_the_watcher_collects_the_files_of_a_restore_for_a_few_seconds(site):
    watching(site, FILES)
    lose_directory(site)
    began = time.monotonic()
    restore = under_strace(site, "-etrace=linkat", "-einject=linkat:signal=STOP:when=%d" % COUNT, words=["restore", source(site, "d")])
    try:
        until(lambda: os.path.exists(on(site, "b1", "d/0/000")), "the watcher has stopped waiting")
        assert time.monotonic() - began >= 5 and restore.poll() is None
    finally:
        subprocess.run(["pkill", "-KILL", "-P", str(restore.pid)])
        restore.communicate()


def test_one_bad_file_fails_alone(site):
    watching(site, FILES)
    lose_directory(site)
    for here, _, names in os.walk(site.path("b1")):
        for path in (os.path.join(here, name) for name in names):
            if content_of(path) == b"good 77":
                os.remove(path)
    same(re.findall(r"(\S+) is not restored", site.refused("restore", source(site, "d"))), [source(site, "d/1/077")])
    same(sum(content is not None for content in tree(source(site)).values()), COUNT - 1)


@pytest.mark.parametrize("clients_max", [8, 1024])
def test_few_open_files_and_few_connections_are_enough(site, clients_max):
    def few_files():
        resource.setrlimit(resource.RLIMIT_NOFILE, (256, 256))

    make(site, {"d/%03d/file" % number: b"%d" % number for number in range(COUNT)})
    serve(site, keeping(site), knarr={**folder(site), "clients_max": clients_max})
    site.in_sync()
    done = site.run("get", "-r", URI + "/d", "got", preexec_fn=few_files)
    lost = lose_directory(site)
    same((done.returncode, entries(site.path("got"))), (0, lost), done.stderr)
    done = site.run("restore", source(site, "d"), preexec_fn=few_files)
    same((done.returncode, entries(source(site, "d"))), (0, lost), done.stderr)


def test_a_restore_takes_few_of_the_servers_places_for_clients(site):
    """A full server would end the sessions of others."""
    make(site, FILES)
    serve(site, keeping(site), knarr={**folder(site), "clients_max": 32})
    site.in_sync()
    lose_directory(site)
    assert len(calls_of(site, "connect", "restore", source(site, "d"))) <= 8


def test_a_directory_whose_name_cannot_be_synced_fails_the_restore(site):
    os.makedirs(source(site, "d"))
    watching(site, {"stays": b"s"})
    lose_directory(site)
    restore = under_strace(site, "-etrace=fsync", "-einject=fsync:error=EIO", words=["restore", source(site, "d")])
    assert b"Input/output error" in restore.communicate()[0] and restore.returncode == 1


def test_two_names_of_a_backed_up_file_are_not_set_aside(site):
    make(site, {"a": b"good"})
    os.link(source(site, "a"), source(site, "b"))
    watching(site, {})
    before = moment(site)
    make(site, {"a": b"EVIL!"})
    site.in_sync()
    site.knarr("restore", source(site), "--at", before, "--overwrite")
    same((tree(source(site)), set_aside(site)), ({b"a": b"good", b"b": b"good"}, {}))


def test_a_long_restore_shows_how_far_it_has_got(site):
    needs_strace()
    watching(site, FILES)
    lose_directory(site)
    terminal = Terminal(site, ["strace", "-o/dev/null", "-etrace=syncfs", "-einject=syncfs:delay_enter=400ms",
                               "knarr", "restore", source(site, "d")])
    code, screen = terminal.end()
    assert code == 0 and re.search(r"\r\d+ of 300 files .* files/s", screen), screen


@pytest.mark.slow
def test_downloads_from_a_bucket_overlap(site, service):
    lock, running, seen = threading.Lock(), set(), []

    def delay(ask):
        with lock:
            running.add(ask)
            seen.append(len(running))
        time.sleep(0.2)
        running.remove(ask)
        return ask()

    with Proxy(service) as proxy:
        make(site, FILES)
        serve(site, store(proxy, keep_days=7), knarr=folder(site))
        site.in_sync()
        lost = lose_directory(site)
        proxy.choose_fault = lambda method, path: delay if method == "GET" else None
        site.knarr("restore", source(site, "d"))
        same(entries(source(site, "d")), lost)
        assert sum(seen) / len(seen) >= 5, seen


@pytest.mark.slow
def test_many_files_come_back_from_a_worker(site):
    make(site, FILES)
    serve(site, FAR, knarr=folder(site))
    Worker(site, backup=keeping(site, "far"))
    until(lambda: site.run("wait").returncode == 0, "the first copy")
    lost = lose_directory(site)
    assert len(calls_of(site, SYNCS, "restore", source(site, "d"))) < COUNT // 5
    same(entries(source(site, "d")), lost)


@pytest.mark.slow
def test_a_server_that_dies_is_reported_once(site):
    watching(site, FILES)
    lose_directory(site)
    restore = under_strace(site, "-etrace=fchmod", "-einject=fchmod:delay_enter=3s:when=40", words=["restore", source(site, "d")])
    until(lambda: os.path.exists(site.path("calls")) and content_of(site.path("calls")).count(b"fchmod") >= 40, "the restore is under way")
    site.stop(signal.SIGKILL)
    said = restore.communicate()[0].decode()
    same((restore.returncode, said.count("is the server running")), (1, 1), said)
    same(temporaries(source(site)), [])


# ---- interruptions -----------------------------------------------------------------------------

def test_a_replaced_file_is_never_missing_and_an_interrupt_hides_none(site):
    words = overwrite_files(site, is_backed_up=False)
    for signal_name, count in ("KILL", 20), ("TERM", 100):
        before = contents(site)
        restore = under_strace(site, "-etrace=renameat2", "-einject=renameat2:signal=%s:when=%d" % (signal_name, count), words=words)
        said = restore.communicate()[0].decode()
        now, aside = contents(site), set(tree(source(site, ".knarr/replaced")).values())
        assert now != FILES and all(DAMAGED[name] == now[name] or DAMAGED[name] in aside for name in FILES)
    same(re.findall("replaced %s/(.*);" % source(site), whole_list(said)), [name for name in sorted(FILES) if now[name] != before[name]])


def test_without_an_exchange_only_one_file_is_missing_at_a_time(site):
    """As on exFAT and NFS. Each file takes a few renames, so the kill comes after some dozens."""
    words = overwrite_files(site, is_backed_up=False)
    under_strace(site, "-etrace=renameat,renameat2", "-einject=renameat2:error=EINVAL", "-einject=renameat:signal=KILL:when=100",
                 words=words).communicate()
    found = [content_if_there(source(site, name)) for name in FILES]
    assert found.count(None) <= 1 and 10 < sum(content == FILES[name] for name, content in zip(FILES, found)) < COUNT


@pytest.mark.slow
@pytest.mark.parametrize("how", ["KILL", "TERM"])
def test_the_temporary_files_of_an_interrupted_restore_are_not_backed_up_and_do_not_stay(site, how):
    """FUSE has no files without a name."""
    needs_root()
    with Hanging(site):
        os.symlink("disk", source(site))
        make(site, {**FILES, "stays": b"s"})
        serve(site, keeping(site), knarr={"folders": [{"path": site.path("disk"), "uri": URI}]})
        site.in_sync()
        lost = lose_directory(site)
        words = ["restore", site.path("disk/d")]
        under_strace(site, "-etrace=fchmod", "-einject=fchmod:signal=%s:when=100" % how, words=words).wait()
        same(len(temporaries(site.path("behind"))) > 0, how == "KILL")
        site.in_sync()
        same(files_in(on(site, "b1")), ["stays"])
        site.knarr(*words)
        same(entries(site.path("behind/d")), lost)
        site.stop()


@pytest.mark.slow
def test_on_a_nearly_full_disk_the_files_are_replaced_one_after_the_other(site):
    """There is room for a few more files, but not for a whole batch."""
    good, evil = ({"disk/%02d" % number: os.urandom(100_000) for number in range(30)} for _ in range(2))
    good["disk/removed"] = os.urandom(300_000)
    with Mounted(site, "source/disk", 4 * MIB):
        watching(site, good)
        before = moment(site)
        make(site, evil)
        remove(site, "disk/removed")
        site.in_sync()
        site.knarr("restore", source(site), "--at", before, "--overwrite")
        same({name: content_of(source(site, name)) for name in good}, good)

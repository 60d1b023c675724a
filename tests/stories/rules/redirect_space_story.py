"""With redirects, a small primary is a buffer. Uploads wait for space while content leaves, and fail otherwise."""

import concurrent.futures
import contextlib
import glob
import os
import shutil
import signal
import subprocess

import knarr
from support import MIB, TIMEOUT_SECONDS, backup, has, needs_private_mounts, scene, until

# The catalog, the journal and the reserve take about half of the disk. That leaves 15 MiB for files, or 14 MiB if
# a change arrives during a checkpoint, because the journal then needs a third segment.
DISK_MIB = 32


@scene
def on_small_disk(site):
    needs_private_mounts()
    os.mkdir(site.path("data"))
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=%dm" % DISK_MIB, "small", site.path("data")], check=True)
    try:
        site.configure([backup("store", site.path("store"))],
                       agfs={"redirects": [{"type": "FileExtensionPolicy", "extensions": ["mp4"], "target": ["store"]}]})
        site.start()
        yield site,
        assert site.stop() == 0
    finally:
        subprocess.run(["umount", "--lazy", site.path("data")], check=True)


def source(site, size):
    with open(site.path("source%d" % size), "wb") as file:
        file.write(b"x" * size)
    return file.name


def await_release(site):
    until(lambda: not glob.glob(site.path("data/viking/default/resources/*.mp4")), "the files are released")


def at_once(count, act, threads=4):
    with concurrent.futures.ThreadPoolExecutor(threads) as clients:
        list(clients.map(act, range(count)))


@on_small_disk()
def test_a_slow_target_fails_no_upload_and_a_paused_target_is_named_in_the_refusal(site):
    large, small = source(site, 5 * MIB), source(site, 60000)
    site.knarr("backup", "limit", "store", "40M")
    at_once(16, lambda number: site.knarr("put", large, "%d.mp4" % number))
    site.knarr("backup", "pause", "store")
    for number in range(DISK_MIB):
        done = site.run("put", large, "more%d.mp4" % number)
        if done.returncode:
            break
    has(done.stderr.decode(), "no space left", "wait for backup 'store': the backup is paused")
    site.knarr("put", small, "small.txt")
    site.knarr("backup", "resume", "store")
    site.knarr("put", large, "again.mp4")


@on_small_disk()
def test_small_redirected_files_wait_too(site):
    def write(number):
        with knarr.Client(site.endpoint(), timeout=60) as client:
            for part in range(200):
                with client.open("%d-%d.mp4" % (number, part), "wb") as file:
                    file.write(b"x" * 60000)

    site.knarr("backup", "limit", "store", "8M")
    at_once(4, write)


@on_small_disk()
def test_uploads_from_pipes_take_turns(site):
    """Together the files do not fit, and no size is known. The oldest upload can count on half of the space."""
    at_once(8, lambda number: site.knarr("put", "-", "%d.mp4" % number, stdin=b"x" * (6 * MIB)), threads=8)


@on_small_disk()
def test_uploads_of_unknown_size_that_begin_together_take_turns(site):
    """The server finds all first pieces at once, and gives them their space before it has written any of them."""
    def finish(number):
        with files[number] as file:
            file.write(b"x" * (4 * MIB))

    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(knarr.Client(site.endpoint(), timeout=TIMEOUT_SECONDS)) for _ in range(16)]
        files = [client.open("%d.mp4" % number, "wb") for number, client in enumerate(clients)]
        site.servers[0].send_signal(signal.SIGSTOP)
        for file in files:
            file.write(b"x" * (2 * MIB))
        site.servers[0].send_signal(signal.SIGCONT)
        at_once(len(files), finish, threads=len(files))


@on_small_disk()
def test_a_file_that_can_never_fit_is_refused_at_once(site):
    """Neither a slow client nor a file that can never fit delays other files."""
    with knarr.Client(site.endpoint()) as client, client.open("slow.txt", "wb") as slow:
        slow.write(b"x" * (3 * MIB))
        has(site.run("put", source(site, 2 * DISK_MIB * MIB), "huge.mp4").stderr.decode(), "no space left", "enlarge the disk")
        site.knarr("put", source(site, MIB), "other.txt")


@on_small_disk()
def test_a_recall_waits_for_space(site):
    """The stages of released files keep their space until a checkpoint, and leave too little for the recall."""
    site.knarr("put", source(site, 6 * MIB), "0.mp4")
    site.knarr("put", source(site, shutil.disk_usage(site.path("data")).free - 5 * MIB - MIB // 2), "1.mp4")
    await_release(site)
    site.knarr("write", "0.mp4", "--append", "--content", "x")


@on_small_disk()
def test_an_append_does_not_wait_for_the_release_of_its_own_file(site):
    """The disk takes the recalled file, but not its next version. The append has the lock that a release needs."""
    site.knarr("put", source(site, 10 * MIB), "0.mp4")
    await_release(site)
    has(site.run("write", "0.mp4", "--append", "--content", "x").stderr.decode(), "no space left")

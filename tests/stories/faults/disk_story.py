#!/usr/bin/python3
"""Disks that are full or read-only for a while: a clear error each time, nothing lost, and back."""

import contextlib
import io
import os
import re
import resource
import shutil
import signal
import subprocess
import sys
import tempfile

sys.dont_write_bytecode = True

import paths  # noqa: F401
import knarr
from support import TIMEOUT_SECONDS, backup, has, main, needs_no_worker, needs_root, replace, same, tree, until

MIB = 1 << 20
ROOT = "viking://resources/"


class Mounted:
    """A small file system at a directory of the place, as long as it is needed."""

    def __init__(self, place, name, size):
        needs_root()
        self.path = place.path(name)
        self.place = place
        os.makedirs(self.path)
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=%d" % size, "none", self.path],
                       check=True)

    def remount(self, options):
        subprocess.run(["mount", "-o", "remount," + options, self.path], check=True)

    def fill(self):
        """Until nothing more fits."""
        with open(os.path.join(self.path, ".filler"), "wb", buffering=0) as file:
            try:
                while True:
                    file.write(b"x" * 4096)
            except OSError:
                pass

    def empty(self):
        os.remove(os.path.join(self.path, ".filler"))

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for server in self.place.servers:
            server.kill()
            server.wait()
        self.place.workers.stop(signal.SIGKILL)
        subprocess.run(["umount", self.path], check=True)


def replica(place, name):
    return {path: content for path, content in tree(place.path(name, "default/resources")).items()}


def backup_full(place):
    with Mounted(place, "b1", MIB) as disk:
        place.configure([backup("b1", place.path("b1")), backup("b2", place.path("b2"))])
        place.start()
        place.write("viking://resources/before", "before", "--wait")
        disk.fill()
        for i in range(20):
            place.write("viking://resources/f%d" % i, "x" * 8000)
        place.knarr("sync", "wait", "--on", "b2")
        status = until(lambda: place.status("b1")["reason"] and place.status("b1"), "a reason")
        has(status["reason"], "No space left")
        same(status["dead"], 0)
        disk.empty()
        place.in_sync()
        same(replica(place, "b1"), replica(place, "b2"))
        same(place.stop(), 0)


def backup_full_at_start(place):
    with Mounted(place, "b1", MIB) as disk:
        disk.fill()
        place.configure([backup("b1", place.path("b1"))])
        place.start()
        place.write("viking://resources/a", "x" * 8000)
        disk.empty()
        place.in_sync()
        same(len(replica(place, "b1")), 1)
        same(place.stop(), 0)
        place.start()


def backup_read_only(place):
    needs_no_worker("the open index prevents a remount")
    with Mounted(place, "b1", MIB) as disk:
        place.configure([backup("b1", place.path("b1"))])
        place.start()
        place.write("viking://resources/before", "before", "--wait")
        disk.remount("ro")
        place.write("viking://resources/a", "written")
        until(lambda: "Read-only" in place.status("b1")["reason"], "the reason is told")
        disk.remount("rw")
        place.knarr("sync", "retry")
        place.in_sync()
        same(replica(place, "b1"), {b"before": b"before", b"a": b"written"})


def workspace_full(place):
    """Refused, then possible again; what was answered is there after a crash in between."""
    with Mounted(place, "data", 16 * MIB) as disk:
        place.configure([backup("b1", place.path("b1"))])
        place.start()
        place.write("viking://resources/before", "before", "--wait")
        disk.fill()
        answered, refused = [], 0
        for i in range(400):
            done = place.run("write", "viking://resources/f%d" % i, "--content", "x" * 60000)
            if done.returncode == 0:
                answered.append(i)
                continue
            assert b"space" in done.stderr, done.stderr
            refused += 1
            if refused == 3:
                break
        assert refused > 0, "nothing was refused"
        same(place.knarr("read", "viking://resources/before"), "before")
        disk.empty()
        place.write("viking://resources/after", "after")
        place.stop(signal.SIGKILL)
        place.start()
        for i in answered:
            same(len(place.knarr("read", "viking://resources/f%d" % i)), 60000, i)
        same(place.knarr("read", "viking://resources/after"), "after")
        place.in_sync()
        same(replica(place, "b1"), tree(place.path("data/viking/default/resources")))


def use_up(directory, what):
    """As root: also the blocks that ext4 withholds from other users."""
    os.makedirs(directory, exist_ok=True)
    for size in (MIB, 4096, 512) if what == "blocks" else (0,):
        with contextlib.suppress(OSError):
            while True:
                with tempfile.NamedTemporaryFile(dir=directory, delete=False, buffering=0) as file:
                    for _ in range(8):
                        file.write(b"x" * size)


@contextlib.contextmanager
def small_ext4(place, *options):
    needs_root()
    image, path = place.path("image"), place.path("data")
    os.mkdir(path)
    subprocess.run(["mkfs.ext4", "-q", "-b", "4096", "-N", "2000", *options, image, "32M"], check=True, capture_output=True)
    subprocess.run(["mount", "-o", "loop", image, path], check=True)
    try:
        place.nobody()
        os.chown(path, 65534, 65534)
        yield place.path("data/other")
    finally:
        for server in place.servers:
            server.kill()
            server.wait()
        subprocess.run(["umount", path], check=True)


def goes_on(place, name):
    """The reload waits for a checkpoint."""
    has(place.refused("write", ROOT + "new", "--content", "x" * 60000), "space")
    has(place.refused("put", place.path("large"), ROOT + "new"), "space")
    same(place.knarr("read", ROOT + name + "/a"), "kept")
    place.knarr("rm", ROOT + name + "/a", "--wait")
    place.knarr("rm", "-r", ROOT + name, "--wait")
    place.knarr("reload")


def filled_by_another_program(what, *options, survives_crash=True):
    def story(place):
        with small_ext4(place, *options) as other:
            place.configure(knarr={"checkpoint_interval_ms": 3600000})
            place.start()
            with open(place.path("large"), "wb") as file:
                file.write(os.urandom(MIB))
            for name in "running", "stopped", "killed":
                place.write(ROOT + name + "/a", "kept")
                place.write(ROOT + name + "/b/c", "kept", "--wait")
            use_up(other, what)
            goes_on(place, "running")
            use_up(other, what)
            same(place.stop(), 0)
            use_up(other, what)
            place.start()
            goes_on(place, "stopped")
            shutil.rmtree(other)
            place.write(ROOT + "last", "x" * 60000)
            if survives_crash:
                place.stop(signal.SIGKILL)
                use_up(other, what)
                place.start()
                use_up(other, what)
                goes_on(place, "killed")
            same(len(place.knarr("read", ROOT + "last")), 60000)
            place.in_sync()
            same(replica(place, "b1"), tree(place.path("data/viking/default/resources")))
    return story


def filled_by_clients(place):
    with small_ext4(place):
        place.configure()
        place.start()
        with knarr.Client(place.endpoint(), timeout=TIMEOUT_SECONDS) as client:
            for size in 4 * MIB, 30000:
                try:
                    for i in range(1000):
                        client.put(io.BytesIO(b"x" * size), "%s%d/%d" % (ROOT, size, i))
                except OSError as error:
                    has(str(error), "space")
        same(place.stop(), 0)
        place.start()
        writes = (place.run("write", ROOT + "new%d" % i, "--content", "x" * 60000) for i in range(200))
        has(next(done for done in writes if done.returncode != 0).stderr.decode(), "space")  # a stop may free some room
        place.knarr("rm", "-r", ROOT + str(4 * MIB))
        until(lambda: place.run("write", ROOT + "new", "--content", "x").returncode == 0, "there is room")
        same(len(place.knarr("read", ROOT + "30000/0")), 30000)


def full_before_the_first_change(place):
    with small_ext4(place) as other:
        place.configure(items=[])
        place.as_user = {}
        os.makedirs(place.path("data/viking/default/resources"))
        for name in "abc":
            replace(place.path("data/viking/default/resources", name), "")
        place.start()
        use_up(other, "blocks")
        for name in "abc":
            place.knarr("rm", ROOT + name)
            place.knarr("reload")


def large_file_on_full_disk(place):
    with Mounted(place, "data", 24 * MIB) as disk:
        place.configure([backup("b1", place.path("b1"))])
        place.start()
        place.write("viking://resources/big", "small before", "--wait")
        with open(place.path("source"), "wb") as file:
            file.write(os.urandom(30 * MIB))
        has(place.refused("put", place.path("source"), "viking://resources/big"), "space")
        same(place.knarr("read", "viking://resources/big"), "small before")
        place.write("viking://resources/big", "small after", "--wait")
        stage = os.path.join(disk.path, "viking/.knarr-stage")
        until(lambda: not os.path.isdir(stage) or not os.listdir(stage), "the stage is removed")


def few_descriptors(place):
    """A limit that is too low is refused and the right one named; that one is enough."""
    place.configure([backup("b%d" % i, place.path("b%d" % i)) for i in range(1, 9)])
    os.makedirs(place.path("bin"))

    def limited_to(descriptors):
        with open(place.path("bin/knarrd"), "w") as file:
            file.write("#!/bin/sh\nulimit -n %d\nexec %s/knarrd \"$@\"\n"
                       % (descriptors, place.programs))
        os.chmod(place.path("bin/knarrd"), 0o755)
        return place.path("bin/knarrd")

    refused = subprocess.run([limited_to(160), "--config", place.path("ov.conf")],
                             capture_output=True, timeout=TIMEOUT_SECONDS)
    same(refused.returncode, 1)
    needed = int(re.search(rb"need (\d+) file descriptors, and the limit is 160",
                           refused.stderr).group(1))
    place.start(limited_to(needed))
    os.makedirs(place.path("source"))
    for i in range(200):
        os.makedirs(place.path("source/d%d" % i))
        with open(place.path("source/d%d/f" % i), "w") as file:
            file.write("content %d" % i)
    place.knarr("put", "-r", place.path("source"), "viking://resources/many")
    place.in_sync()
    for i in range(1, 9):
        same(tree(place.path("b%d/default/resources/many" % i)), tree(place.path("source")))


def descriptors_of_buckets(place):
    """200 connections, and three descriptors for a connection."""
    place.configure([{"name": "store", "backend": "s3", "s3": {
        "endpoint": "http://127.0.0.1:1", "bucket": "bucket", "region": "here", "access_key": "key",
        "secret_key": "secret", "connections": 200}}])
    refused = place.run(name="knarrd", preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_NOFILE, (100, 100)))
    has(refused.stderr.decode(), "need %d file descriptors" % (128 + 200 * 3))


def every_descriptor_limit(place):
    """Served, or refused with a sentence; never an abort."""
    limits = [*range(8, 132), *range(132, 257, 8)]
    place.configure()
    served = refused = 0
    for limit in limits:
        server = subprocess.Popen(
            [os.path.join(place.programs, "knarrd"), "--config", place.conf],
            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True,
            preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_NOFILE, (limit, limit)))
        place.clients.append(server)
        if "ready" in server.stdout.readline():
            place.write("viking://resources/a", "limit %d" % limit)
            same(place.knarr("read", "viking://resources/a"), "limit %d" % limit)
            server.terminate()
            served += 1
        _, said = server.communicate(timeout=TIMEOUT_SECONDS)
        if server.returncode != 0:
            refused += 1
            same((server.returncode, bool(said)), (1, True), "limit %d: %s" % (limit, said))
    same((served + refused, served > 0, refused > 0), (len(limits), True, True))


def bad_sector(place):
    """What the primary's disk does not give back, a backup that only receives does."""
    sizes = {"lost": 9, "lost.large": 3 * MIB}
    place.configure()
    place.start()
    for name, size in sizes.items():
        place.knarr("put", "-", "viking://resources/" + name, "--wait", stdin=b"x" * size)
    same(place.stop(), 0)
    place.server_environment = {"KNARR_FAULT": "call=read path=viking/default/resources/lost do=EIO"}
    place.start()
    for name, size in sizes.items():
        place.knarr("get", "viking://resources/" + name, place.path("got"))
        same(os.path.getsize(place.path("got")), size)
    has(place.said(), "mending", "/default/resources/lost")


def older_copy(place):
    """A backup lacks nothing that was written before it was one, but what it has of it may be old."""
    lost, stored = "default/resources/lost", place.path("data/viking/default/resources/lost")
    place.configure([])
    place.start()
    place.write("viking://resources/lost", "new")
    same(place.stop(), 0)
    for name, content in (("b1", "old"), ("b2", "new")):
        os.makedirs(os.path.dirname(place.path(name, lost)))
        with open(place.path(name, lost), "w") as file:
            file.write(content)
    found = os.stat(stored)
    os.utime(place.path("b2", lost), ns=(found.st_atime_ns, found.st_mtime_ns))
    place.server_environment = {"KNARR_FAULT": "call=read path=viking/default/resources/lost do=EIO"}
    place.configure([backup("b1", place.path("b1"))])
    place.start()
    has(place.refused("read", "viking://resources/lost"), "Input/output error")
    same(place.stop(), 0)
    with open(stored) as file:
        same(file.read(), "new")
    place.configure([backup(name, place.path(name)) for name in ("b1", "b2")])
    place.start()
    same(place.knarr("read", "viking://resources/lost"), "new")


stories = [
    ("a file that the primary's disk cannot read is read from a backup", bad_sector),
    ("but never from an older copy that a backup had before", older_copy),
    ("a backup on a full disk falls behind, and catches up when there is space", backup_full),
    ("a backup that is full at the start is no reason not to start", backup_full_at_start),
    ("a backup that becomes read-only catches up when it is writable", backup_read_only),
    ("a full workspace refuses writes, and loses none that was answered", workspace_full),
    ("a disk that clients have filled still serves reads and removals", filled_by_clients),
    ("so does a disk that another program has filled, also after a start", filled_by_another_program("blocks", "-m0")),
    ("so does a disk whose last blocks only root could take", filled_by_another_program("blocks", "-m20", survives_crash=False)),
    ("so does a disk without inodes", filled_by_another_program("inodes")),
    ("so does a disk that was full before the first change", full_before_the_first_change),
    ("a large file that does not fit leaves the old one and no stage", large_file_on_full_disk),
    ("few file descriptors are survived", few_descriptors),
    ("the connections to a bucket count as file descriptors", descriptors_of_buckets),
    ("every limit of descriptors is enough or refused", every_descriptor_limit),
]

if __name__ == "__main__":
    if os.geteuid() != 0:
        print("left out: only root can mount a small disk")
        sys.exit(77)
    main(stories)

"""Root restores a watched folder, and names whatever a worker without encryption could have invented."""

import hashlib
import json
import os
import re
import threading

import zmq

from support import content_of, encryption, has, needs_no_worker, needs_root, same, until
from support.folders import MANY, folder, keeping, remove, start_watcher, whole_list
from support.trees import make
from support.versions import moment, now
from support.workers import FAR, Worker

NOTE, ATTACK = b"an old note of no interest\n", b"* * * * * root /bin/attack\n"
OTHER_CONTENT = [(NOTE, ATTACK), (hashlib.sha256(NOTE).digest(), hashlib.sha256(ATTACK).digest())]
OTHER_NAME = [(b"cron.d/zy", b"cron.d/zz")]


class Forger(threading.Thread):
    """A proxy that makes an honest worker lie. `lies` has pairs of true and false bytes."""

    def __init__(self, site):
        super().__init__(daemon=True)
        self.endpoint = "ipc://" + site.path("forger.sock")
        self.worker, self.server = (zmq.Context.instance().socket(kind) for kind in (zmq.ROUTER, zmq.DEALER))
        self.worker.linger = self.server.linger = 0
        self.worker.bind(self.endpoint)
        self.server.connect("ipc://" + site.path("data/.knarr/workers.sock"))
        self.lies = []
        self.start()

    @staticmethod
    def rewrite(frames, pairs):
        for old, new in pairs:
            frames = [frame.replace(old, new) for frame in frames]
        return frames

    def run(self):
        while True:
            ready = zmq.select([self.worker, self.server], [], [])[0]
            if self.worker in ready:
                peer, *frames = self.worker.recv_multipart()
                self.server.send_multipart(self.rewrite(frames, self.lies))
            if self.server in ready:
                self.worker.send_multipart([peer, *self.rewrite(self.server.recv_multipart(), [lie[::-1] for lie in self.lies])])


def source(site, *names):
    return site.path("source", *names)


def serve_with_a_worker(site, files, *disks, encrypts=False, **more):
    needs_root()
    needs_no_worker("the story has its own worker, and a disk in the server")
    make(site, files)
    if encrypts:
        encryption.configure(site, *disks, FAR, knarr=folder(site, **more))
    else:
        site.configure([*disks, FAR], knarr=folder(site, **more))
    site.start()
    forger = Forger(site)
    Worker(site, forger.endpoint, backup=keeping(site, "far"))
    return forger


def watched_at_a_worker(site, *arguments, **more):
    forger = serve_with_a_worker(site, *arguments, **more)
    site.in_sync()
    return forger


def restore(site, *words):
    done = site.run("restore", *words)
    same(done.returncode, 0)
    return (done.stdout + done.stderr).decode()


def counted(said):
    found = re.search(r"without encryption vouches for (\d+) file", said)
    return int(found[1]) if found else 0


def unvouched(site, *words):
    found = json.loads(site.knarr("restore", *words, "--dry-run", "--json"))["unvouched"]
    return sorted(os.path.relpath(path, source(site)) for path in found)


def test_a_planted_file_cannot_hide_behind_the_samples(site):
    decoys = ["a%d" % number for number in range(7)]
    forger = watched_at_a_worker(site, {**dict.fromkeys(decoys, b"a"), "cron.d/zy": NOTE, "stays": b"s"})
    words = [source(site), "--at", moment(site)]
    remove(site, *decoys)
    site.in_sync()
    forger.lies = OTHER_NAME + OTHER_CONTENT
    warning = source(site, "cron.d/zz") + " may be forged"
    same(unvouched(site, *words), [*decoys, "cron.d/zz"])
    has(restore(site, *words, "--dry-run"), warning, "8 files that root would create")
    said = restore(site, *words)
    same((content_of(source(site, "cron.d/zz")), counted(said)), (ATTACK, 8))
    has(said, "Perhaps forged by a worker or a bucket: 8 files")
    has(whole_list(said), warning)


def test_without_a_summary_a_few_files_are_named_and_many_are_listed(site):
    watched_at_a_worker(site, {**MANY, "few/x": b"x"})
    remove(site, "few", "d0")
    site.in_sync()
    said = restore(site, source(site, "few"))
    has(said, source(site, "few") + " may be forged", source(site, "few/x") + " may be forged")
    same((counted(said), os.path.exists(source(site, ".knarr"))), (2, False))
    said = restore(site, source(site, "d0"))
    same((counted(said), whole_list(said).count("may be forged")), (11, 11))


def test_content_and_modes_count_only_if_they_change(site):
    watched_at_a_worker(site, {"closed/same": b"s", "open/edited": b"old", "open/private": b"p", "open/touched": b"t"})
    words = [source(site), "--at", moment(site), "--overwrite"]
    make(site, {"open/edited": b"new"})
    os.chmod(source(site, "closed"), 0o700)
    os.chmod(source(site, "open/private"), 0o600)
    os.utime(source(site, "open/touched"), (1, 1))
    site.in_sync()
    same(unvouched(site, *words), ["closed", "open/edited", "open/private"])
    same(counted(restore(site, *words)), 3)


def test_a_disk_vouches_unless_only_the_worker_is_asked(site):
    forger = watched_at_a_worker(site, {"cron.d/zy": NOTE}, keeping(site))
    words = [source(site), "--at", moment(site)]
    remove(site, "cron.d")
    site.in_sync()
    same(unvouched(site, *words, "--from", "far"), ["cron.d", "cron.d/zy"])
    forger.lies = OTHER_CONTENT
    said = restore(site, *words)
    same((content_of(source(site, "cron.d/zy")), counted(said)), (NOTE, 0))


def test_a_disk_that_lags_vouches_for_what_it_has(site):
    watched_at_a_worker(site, {"cron.d/zy": NOTE}, keeping(site))
    site.knarr("backup", "pause", "b1")
    make(site, {"later": b"l"})
    site.knarr("wait", "--on", "far")
    words = [source(site), "--at", now()]
    remove(site, "cron.d", "later")
    site.knarr("wait", "--on", "far")
    same(unvouched(site, *words), ["later"])


def test_the_primary_vouches_for_what_it_still_has(site):
    forger = serve_with_a_worker(site, {"cron.d/zy": NOTE}, external=True)
    watcher = start_watcher(site)
    until(lambda: site.run("wait").returncode == 0, "the first copy")
    words = [source(site), "--at", moment(site), "--from", "far", "--overwrite"]
    watcher.terminate()
    watcher.wait()
    remove(site, "cron.d")
    same(unvouched(site, *words), [])
    forger.lies = OTHER_CONTENT
    same(unvouched(site, *words), ["cron.d/zy"])


def test_a_mac_vouches_for_files_and_directories(site):
    watched_at_a_worker(site, {"cron.d/zy": NOTE}, encrypts=True)
    words = [source(site), "--at", moment(site)]
    remove(site, "cron.d")
    site.in_sync()
    same((unvouched(site, *words, "--from", "far"), counted(restore(site, *words))), ([], 0))
    same(content_of(source(site, "cron.d/zy")), NOTE)


def test_with_encryption_a_disk_cannot_vouch_for_an_unsigned_file(site):
    """If the disk's copy is damaged, the worker may deliver any encrypted file of that size."""
    watched_at_a_worker(site, {"cron.d/zy": NOTE}, keeping(site))
    words = [source(site), "--at", moment(site)]
    remove(site, "cron.d")
    site.in_sync()
    same(unvouched(site, *words), [])
    site.run("key", "encrypt")
    site.in_sync()
    same((unvouched(site, *words), unvouched(site, *words, "--from", "b1")), (["cron.d/zy"], []))


def test_an_owner_counts_like_content(site):
    watched_at_a_worker(site, {"d/given away": b"g", "d/same": b"s"})
    words = [source(site), "--at", moment(site), "--overwrite"]
    for name in "d", "d/given away":
        os.chown(source(site, name), 12345, -1)
    site.in_sync()
    same(unvouched(site, *words), ["d", "d/given away"])
    same((counted(restore(site, *words)), os.stat(source(site, "d/given away")).st_uid), (2, 0))

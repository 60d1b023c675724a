#!/usr/bin/python3
"""The server's machine is lost, `knarr recover --location` fences it from another one, and the old machine returns."""

import contextlib
import json
import os
import shutil
import signal
import subprocess

import paths  # noqa: F401
from encryption_story import SECRET, configure, finds_nothing
from services import free_ports
from support import Site, backup, content_of, terminate_or_kill, has, main, needs_private_mounts, needs_root, replace, same, tree, until

EU = {"name": "eu", "backend": "remote"}


@contextlib.contextmanager
def worker(old):
    conf = old.path("eu.conf")
    replace(conf, json.dumps({"server": "ipc://" + old.path("data/.knarr/workers.sock"),
                              "backup": backup("eu", old.path("eu"), keep_days=3)}))
    process = subprocess.Popen([os.path.join(old.programs, "knarr-worker"), "--config", conf], stdout=old.log, stderr=old.log)
    try:
        yield
    finally:
        terminate_or_kill(process)


def other_machine(old):
    """Return a second site with a copy of ov.conf."""
    os.mkdir(old.path("new"))
    new = Site(old.programs, old.path("new"))
    new.write_conf('// "remote" is far\n' + content_of(old.conf).decode().replace(old.path("data"), "$HOME/data"))
    return contextlib.closing(new)


def take_over(new, directory):
    """Recover from the directory, with retries: the worker needs some seconds to notice the loss of its server."""
    def attempt():
        done = new.run("recover", "--location", directory)
        return b"still writes" not in done.stderr and done

    done = until(attempt, "the worker has closed its place")
    same(done.returncode, 0, done.stdout + done.stderr)
    has(done.stdout.decode(), "fences the old server")


def is_replaced(old):
    """Assert that the old server refuses changes. The new server marks all its backups, and the refusal may name any of
    them."""
    until(lambda: "server_replaced" in old.logged(), "the old server meets the backup")
    for words in ("write", "late", "--content", "x"), ("rm", "a"), ("mv", "a", "b"), ("mkdir", "d"):
        refusal = old.refused(*words)
        name = "nas" if "'nas'" in refusal else "eu"
        has(refusal, "this server takes no changes", "knarr recover --from " + name, "knarr backup accept " + name)


def at_a_worker(old):
    configure(old, EU, backup("nas", old.path("nas")),
              agfs={"redirects": [{"type": "FileExtensionPolicy", "extensions": ["zip"], "target": ["eu"]}]})
    with other_machine(old) as new:
        with worker(old):
            old.start()
            for name in "a", "b.zip":
                old.write(name, SECRET, "--wait")
            old.in_sync()
            copy = content_of(new.conf)
            has(new.refused("recover", "--location", old.path("eu")), "a server still writes to")
            has(new.refused("recover", "--from", "eu", "--fence"), "a worker keeps 'eu'", "--location")
            same(content_of(new.conf), copy)
            old.stop(signal.SIGKILL)
            take_over(new, old.path("eu"))
            take_over(new, old.path("eu"))
            has(content_of(new.conf).decode(), '// "remote" is far', "$HOME/data", '"keep_days": 3')
            new.start()
            new.knarr("backup", "resume", "nas")
            same([new.knarr("read", name) for name in ("a", "b.zip")], [SECRET] * 2)
            new.write("a", "new", "--wait")
            old.start()
            is_replaced(old)
            new.write("c", "new", "--wait")
            new.in_sync()
            new.knarr("verify", "--content")
            finds_nothing(old, "new/data", "eu", "nas")
    old.stop(signal.SIGKILL)
    os.rename(old.path("nas"), old.path("away"))
    old.start()
    is_replaced(old)
    same(old.knarr("read", "a"), SECRET)
    has(old.knarr("status"), "this server takes no changes")
    old.knarr("status", "--check", code=1)


def before_the_new_start(old):
    old.configure([EU])
    with other_machine(old) as new, worker(old):
        server = old.start()
        old.write("a", "old", "--wait")
        server.send_signal(signal.SIGSTOP)
        take_over(new, old.path("eu"))
        server.send_signal(signal.SIGCONT)
        is_replaced(old)
        old.knarr("backup", "accept", "eu")
        old.write("a", "mine", "--wait")


@contextlib.contextmanager
def lost_with_a_disk(old):
    old.configure([backup("eu", old.path("eu"))])
    old.start()
    old.write("a", "old", "--wait")
    old.in_sync()
    old.knarr("backup", "pause", "eu")
    old.write("unsent", "old")
    same(old.stop(), 0)
    with other_machine(old) as new:
        yield new
        new.start()
        new.write("a", "new", "--wait")
    old.start()
    old.knarr("backup", "resume", "eu")


def the_way_back(old):
    with lost_with_a_disk(old) as new:
        take_over(new, old.path("eu"))
    is_replaced(old)
    same(old.stop(), 0)
    old.knarr("recover", "--from", "eu")
    old.start()
    old.write("later", "old", "--wait")
    old.in_sync()
    same(tree(old.path("eu/default/resources")), {b"a": b"new", b"unsent": b"old", b"later": b"old"})


def without_that_backup(old):
    with lost_with_a_disk(old) as new:
        has(new.knarr("recover", "--from", "eu", "--fence"), "fences the old server")
    is_replaced(old)
    old.configure()
    old.knarr("config", "reload")
    old.write("a", "mine", "--wait")


def only_a_fence_counts(old):
    with lost_with_a_disk(old) as new:
        new.knarr("recover")
    until(lambda: "knarr backup accept eu" in old.knarr("status"), "the backup is refused")
    old.write("a", "mine")
    marker = old.path("eu/.knarr-place")
    replace(marker, content_of(marker).decode() + "workspace another\npromoted 99\n")
    until(lambda: "belongs to the workspace" in old.knarr("status"), "the backup is foreign")
    old.write("a", "still mine")


def without_a_configuration(old):
    with lost_with_a_disk(old) as new:
        os.remove(new.conf)
        new.knarr("recover", "--location", old.path("eu"), "--dir", new.path("data"), "--port", str(free_ports(1)[0]))
    is_replaced(old)


def read_only_disk(old):
    needs_private_mounts()
    with lost_with_a_disk(old) as new:
        subprocess.run(["mount", "--bind", "-o", "ro", old.path("eu"), old.path("eu")], check=True)
        try:
            done = new.run("recover", "--location", old.path("eu"))
        finally:
            subprocess.run(["umount", old.path("eu")], check=True)
        same(done.returncode, 0, done.stderr)
        has(done.stderr.decode(), "the old server is not fenced")


def foreign_workspace(old):
    """The other machine has a server of its own, whose worker happens to have the same name."""
    old.configure([EU])
    with other_machine(old) as new:
        with worker(old):
            old.start()
            old.write("a", "old", "--wait")
            same(old.stop(), 0)
        new.start()
        new.write("b", "mine")
        same(new.stop(), 0)
        before = content_of(new.conf)
        has(new.refused("recover", "--location", old.path("eu")), "has other files")
        same(content_of(new.conf), before)


def as_root(old):
    needs_root()
    old.configure([EU])
    with worker(old):
        old.start()
        old.write("a", "old", "--wait")
        same(old.stop(), 0)
    shutil.rmtree(old.path("data"))
    subprocess.run(["chown", "-R", "65534:65534", old.path("eu")], check=True)
    old.configure([EU], knarr={"worker_endpoint": "tcp://127.0.0.1:%d" % free_ports(1)[0], "worker_curve_dir": old.path("etc/workers")})
    os.mkdir(old.path("data"))
    os.chown(old.path("data"), 65534, 65534)
    os.chown(old.conf, 0, 65534)
    os.chmod(old.conf, 0o640)
    take_over(old, old.path("eu"))
    same(os.stat(old.conf).st_mode & 0o777, 0o640)
    old.run_as_nobody()
    old.start()
    old.write("a", " and new", "--append", "--wait")
    same(content_of(old.path("eu/default/resources/a")), b"old and new")


if __name__ == "__main__":
    main([("a worker's machine serves encrypted and redirected files, and the old server refuses changes, also after a restart", at_a_worker),
          ("a woken server refuses changes before the new server starts, until accept", before_the_new_start),
          ("a recovery on the old machine brings the changes of both servers", the_way_back),
          ("a server without the fenced backup takes changes again", without_that_backup),
          ("a recovery without a fence, or the fence of another workspace, stops no change", only_a_fence_counts),
          ("a disk fences the old server without its ov.conf, too", without_a_configuration),
          ("a read-only disk gives the files, and a warning that it fences nothing", read_only_disk),
          ("a worker's backup is not mixed into the files of another server", foreign_workspace),
          ("root recovers for the worker's user", as_root)])

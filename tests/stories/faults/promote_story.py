#!/usr/bin/python3
"""The server's machine is lost, `knarr promote` replaces the server at a worker, and the old machine returns."""

import contextlib
import json
import os
import shutil
import signal
import subprocess

import paths  # noqa: F401
from encryption_story import SECRET, configure, finds_nothing
from services import free_ports
from support import Site, backup, content_of, terminate_or_kill, has, main, needs_root, replace, same, tree, until

EU = {"name": "eu", "backend": "remote"}


@contextlib.contextmanager
def worker(old):
    conf = old.path("eu.conf")
    replace(conf, json.dumps({"server": "ipc://" + old.path("data/.knarr/workers.sock"),
                              "backup": backup("eu", old.path("eu"), keep_days=3)}))
    process = subprocess.Popen([os.path.join(old.programs, "knarr-worker"), "--config", conf], stdout=old.log, stderr=old.log)
    try:
        yield conf
    finally:
        terminate_or_kill(process)


def other_machine(old):
    """Return a second site with a copy of ov.conf."""
    os.mkdir(old.path("new"))
    new = Site(old.programs, old.path("new"))
    new.write_conf('// "remote" is far\n' + content_of(old.conf).decode().replace(old.path("data"), "$HOME/data"))
    return contextlib.closing(new)


def promote(new, *words):
    """Run `knarr promote`, with retries: the worker needs some seconds to notice the loss of its server."""
    def attempt():
        done = new.run("promote", *words)
        return b"still writes" not in done.stderr and done

    done = until(attempt, "the worker has closed its place")
    same(done.returncode, 0, done.stdout + done.stderr)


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
        with worker(old) as conf:
            old.start()
            for name in "a", "b.zip":
                old.write(name, SECRET, "--wait")
            old.in_sync()
            copy = content_of(new.conf)
            has(new.refused("promote", "eu", conf), "the old server still writes to 'eu'")
            has(new.refused("promote", "us"), "has no backup 'us'", "a copy of the old server's ov.conf")
            has(new.refused("promote", "eu", new.conf), "not a configuration of a worker for 'eu'")
            same(content_of(new.conf), copy)
            old.stop(signal.SIGKILL)
            promote(new, "eu", conf)
            promote(new, "eu")
            has(content_of(new.conf).decode(), '// "remote" is far', "$HOME/data", '"keep_days": 3')
            new.start()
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
    with other_machine(old) as new, worker(old) as conf:
        server = old.start()
        old.write("a", "old", "--wait")
        server.send_signal(signal.SIGSTOP)
        promote(new, "eu", conf)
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
        promote(new, "eu")
    is_replaced(old)
    same(old.stop(), 0)
    old.knarr("recover", "--from", "eu")
    old.start()
    old.write("later", "old", "--wait")
    old.in_sync()
    same(tree(old.path("eu/default/resources")), {b"a": b"new", b"unsent": b"old", b"later": b"old"})


def without_that_backup(old):
    with lost_with_a_disk(old) as new:
        promote(new, "eu")
    is_replaced(old)
    old.configure()
    old.knarr("config", "reload")
    old.write("a", "mine", "--wait")


def only_a_promotion_counts(old):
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
        promote(new, "eu")
    is_replaced(old)


def as_root(old):
    needs_root()
    old.configure([EU])
    with worker(old) as conf:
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
    promote(old, "eu", conf)
    same(os.stat(old.conf).st_mode & 0o777, 0o640)
    old.run_as_nobody()
    old.start()
    old.write("a", " and new", "--append", "--wait")
    same(content_of(old.path("eu/default/resources/a")), b"old and new")


if __name__ == "__main__":
    main([("a worker's machine serves encrypted and redirected files, and the old server refuses changes, also after a restart", at_a_worker),
          ("a woken server refuses changes before the new server starts, until accept", before_the_new_start),
          ("a restore on the old machine brings the changes of both servers", the_way_back),
          ("a server without the promoted backup takes changes again", without_that_backup),
          ("a restore elsewhere, or the promotion of another workspace, stops no change", only_a_promotion_counts),
          ("a new configuration with another name for the backup is enough", without_a_configuration),
          ("root promotes for the worker's user", as_root)])

#!/usr/bin/python3
"""The operator's side of a cluster (docs/users/cluster.md)."""

import glob
import io
import json
import os
import shutil
import signal
import socket
import subprocess
import threading

import msgpack

import paths  # noqa: F401
import knarr
from cluster_support import NAMES, in_cluster, with_encryption, with_worker
from greeting_story import refuses_old_peers
from repair_story import rot
from health_support import problems
from support import LINK_PROTOCOL, backup, content_of, has, main, replace, same, until

LARGE = 3 << 20


@in_cluster(starts=False)
def from_a_single_server(rig):
    for name in "ab":
        site = rig.start_alone(name)
        site.write("of-" + name, name)
        same(site.stop(), 0)
    inode = os.stat(rig.file("b", "of-b")).st_ino
    rig.configure()
    for name in NAMES:
        rig.start_etcd(name)
    for name in "cb":
        rig.start_node(name)
    same((rig.await_complete(), os.stat(rig.file("b", "of-b")).st_ino), ("b", inode))
    rig.start_node("a")
    until(lambda: "not from this cluster" in rig.knarr("cluster", "status"), "a node with other files stays out")
    has(rig.knarr("doctor", at="c", code=1), "the node 'a' does not have all changes")
    same(os.listdir(rig.file("a", "")), ["of-a"])
    rig.stop("a")
    rig.replace_disk("a")
    rig.start_node("a")
    rig.await_complete()
    for name in "ab":
        has(rig.knarr("doctor", at=name), "'b' is the leader")
        rig.knarr("config", "reload", at=name)
    same(problems(rig), ["no_backup"])
    rig.knarr("config", "explain", "of-b")
    has(rig.knarr("backup", "pause", "a", code=1), "no backup 'a'")
    rig.write("last", b"!")
    rig.close()
    same(rig.start_alone("a").knarr("cat", "of-b", "last"), "b!")
    rig.site.knarr("verify", "--content")


@in_cluster(with_worker)
def switch(rig):
    """A restart, node by node. Each append happens exactly once."""
    def append():
        while not ends:
            codes.append(rig.run("write", "log", "--append", "--content", "x"))

    rig.start_worker()
    rig.await_complete()
    rig.knarr("write", "pending", "--content", "x", "--wait")
    rig.knarr("backup", "pause", "far")
    rig.knarr("rm", "pending")
    library = knarr.Client(["ipc://" + rig.path(name, "data/.knarr/knarr.sock") for name in NAMES])
    codes, ends = [], []
    writer = threading.Thread(target=append, daemon=True)
    writer.start()
    for old, new in zip("abc", "bca"):
        has(rig.knarr("cluster", "switch", new), new + "     leader")
        library.put(io.BytesIO(b"x"), "library")
        rig.await_complete()
        same(rig.stop(old, how=signal.SIGTERM), 0)
        has(rig.knarr("cluster", "switch", old, code=1), "cannot lead now")
        rig.start_node(old)
        rig.await_complete()
        has(rig.knarr("status"), "paused")
    ends.append(True)
    writer.join()
    same([done.stderr for done in codes if done.returncode], [])
    same(rig.knarr("cat", "log"), "x" * len(codes))
    has(rig.knarr("cluster", "switch", code=1), "has a leader")
    rig.knarr("cluster", "switch", "b", "--accept-loss")  # allows a loss, but needs none
    rig.knarr("backup", "resume", "far")
    rig.knarr("wait")
    same(rig.files("far"), rig.files("b"))
    assert "backup_filled" not in rig.log("b"), "the backup was compared"


@in_cluster(with_worker)
def failed_path(rig):
    """Only the backup and the old leader know that the cursor has passed a failed path."""
    rig.start_worker()
    rig.await_complete()
    rig.knarr("wait")
    os.makedirs(rig.path("far/default/resources/file/in the way"))
    rig.write("file", b"x")
    until(lambda: "in the way" in rig.knarr("status"), "the path fails")
    rig.stop("out", "knarr-worker")
    rig.knarr("backup", "resume", "far")  # waits for a checkpoint
    rig.knarr("cluster", "switch", "b")
    rig.knarr("wait", "file", "--timeout", "1", code=1)
    shutil.rmtree(rig.path("far/default/resources/file"))
    rig.start_worker()
    rig.knarr("wait")
    same(content_of(rig.path("far/default/resources/file")), b"x")


@in_cluster(starts=False)
def catching_up(rig):
    """The nodes are not root."""
    rig.configure()
    subprocess.run(["chown", "-R", "65534:65534", rig.directory], check=True)
    rig.as_user = {"user": 65534, "group": 65534, "extra_groups": []}
    rig.start()
    rig.await_complete()
    for path in "tree/large", "file", "directory/below", "closed/old", "twin":
        rig.write(path, os.urandom(LARGE))
    inode = os.stat(rig.file("c", "tree/large")).st_ino
    rig.knarr("write", "tree/large", "--append", "--content", "tail")
    rig.knarr("chmod", "555", "closed")
    has(rig.knarr("chmod", "200", "file", code=1), "must let the owner read")
    rig.stop("c", how=signal.SIGTERM)
    for change in ("mv tree moved", "rm file", "write file/below --content 1", "chmod 700 file", "rm -r directory",
                   "write directory --content 2", "chmod 755 closed", "rm closed/old", "write closed/new --content 3",
                   "chmod 555 closed", "mv twin first", "cp first twin"):
        rig.knarr(*change.split())
    rig.start_node("c")
    rig.await_complete()
    rig.knarr("write", "twin", "--append", "--content", "only here")
    same(rig.files("c") == rig.files("a"), True)
    same(os.stat(rig.file("c", "moved/large")).st_ino, inode, "an append and a move need no new file")
    same(os.stat(rig.file("c", "closed")).st_mode & 0o777, 0o555)
    rig.knarr("verify", "--content")


@in_cluster()
def damage(rig):
    rig.await_complete()
    for path in "abc":
        rig.write(path, path.encode() * LARGE)
    rot(rig.file("a", "a"))
    rot(rig.file("b", "b"))
    os.remove(rig.file("c", "b"))
    has(rig.knarr("verify", "--content", code=1), "damaged", "missing")
    same(rig.read("a", "a") == b"a" * LARGE, True)
    rig.knarr("verify", "--content", "--repair")
    rig.stop("c")
    rig.replace_disk("c")
    for name in "ab":
        rot(rig.file(name, "c"))
    rig.start_node("c")
    rig.await_complete()  # although no node has a right copy of this file
    assert problems(rig) != ["no_backup"] and not os.path.exists(rig.file("c", "c"))
    rig.write("c", b"new")
    until(lambda: problems(rig) == ["no_backup"], "a write repairs the file")


@in_cluster(with_encryption)
def encrypted(rig):
    secret = b"a secret text. "
    rig.await_complete()
    rig.stop("c")
    for path, count in ("small", 1), ("large", 1 << 20):
        rig.write(path + "0", secret * count)
        rig.knarr("mv", path + "0", path)
    rig.knarr("key", "rotate")
    rig.start_node("c")
    rig.await_complete()
    rig.knarr("cluster", "switch", "c")
    until(lambda: "lacks the leader's root key" in rig.knarr("status"), "a node without the new key stays out")
    rig.stop("b")
    rig.start_node("b")
    rig.await_complete()
    has(rig.knarr("key", "audit"), "retired")
    rig.knarr("config", "apply")
    for path in glob.glob(rig.path("master.key?*")):
        shutil.rmtree(path) if os.path.isdir(path) else os.remove(path)
    same(subprocess.run(["grep", "-rl", secret, rig.directory], capture_output=True).stdout, b"")
    rig.knarr("cluster", "switch", "b")
    same(rig.read("b", "large") == secret * (1 << 20), True)


@in_cluster()
def wrong_key(rig):
    rig.await_complete()
    rig.stop("c", how=signal.SIGTERM)
    rig.write("secret", b"x")
    replace(rig.path("cluster.key"), "another key, which is long enough for a cluster")
    rig.start_node("c")
    has(rig.knarr("cat", "secret", at="c", code=1), "'c' does not have the same cluster key as the leader")
    has(rig.knarr("cluster", "status"), "its cluster key differs")
    assert not os.path.exists(rig.file("c", "secret"))


@in_cluster()
def empty_mount_point(rig):
    """The node has left the members, so etcd's record alone would take the node for a new node."""
    rig.await_complete()
    rig.stop("c", how=signal.SIGTERM)
    rig.write("file", b"x")
    os.rename(rig.path("c/data"), rig.path("c/disk"))
    os.mkdir(rig.path("c/data"))
    has(rig.knarr("--node", "c", name="knarrd", at="c", code=1), "Is the disk mounted?", "knarr backup accept primary")
    same(os.listdir(rig.path("c/data")), [])
    rig.knarr("backup", "accept", "primary", at="c")
    rig.start_node("c")
    rig.await_complete()
    same(content_of(rig.file("c", "file")), b"x")


@in_cluster()
def leftovers(rig):
    """A repair or a recall that a power cut has ended never uses its temporary name again."""
    leader = rig.await_complete()
    rig.write("d/file", b"x")
    left = [rig.file(name, "d/.knarr~8000000100000001") for name in NAMES]
    for path in left:
        replace(path, "half")
    for name in [*rig.others(leader), leader]:
        rig.stop(name)
        rig.start_node(name)
        rig.await_complete()
    rig.knarr("verify")
    same([path for path in left if os.path.exists(path)], [])


@in_cluster(with_worker)
def lost_catalog(rig):
    rig.await_complete()
    rig.write("file", b"good")
    rig.stop("c", how=signal.SIGTERM)
    shutil.rmtree(rig.path("c/data/.knarr"))
    replace(rig.file("c", "file"), "junk")
    files = rig.path("c/data/viking")
    has(rig.knarr("--node", "c", name="knarrd", at="c", code=1), "catalog is lost",
        "mv %s %s.old && knarr backup accept primary" % (files, files), "knarr recover")
    os.rename(files, files + ".old")
    rig.knarr("backup", "accept", "primary", at="c")
    rig.start_node("c")
    rig.await_complete()
    same(content_of(rig.file("c", "file")), b"good")


@in_cluster(with_worker)
def all_catalogs_lost(rig):
    rig.start_worker()
    rig.await_complete()
    rig.write("file", b"good")
    rig.knarr("wait")
    for name in NAMES:
        rig.stop(name)
    shutil.rmtree(rig.path("a/data/.knarr"))
    os.remove(rig.file("a", "file"))
    rig.knarr("recover", at="a")
    rig.start_node("a")
    until(lambda: rig.run("cluster", "status").returncode == 1, "the lease of the killed leader has ended")
    until(lambda: rig.run("cluster", "switch", "a", "--accept-loss").returncode == 0, "the restored node may lead")
    for name in "bc":
        rig.replace_disk(name)
        rig.start_node(name)
    same(rig.await_complete(), "a")
    same(content_of(rig.file("c", "file")), b"good")
    rig.knarr("wait")


@in_cluster(with_worker)
def false_node(rig):
    """Without keys, ZMTP lets a peer choose the properties of its connection."""
    def frame(flags, data):
        return bytes([flags, len(data)]) + data

    leader = rig.await_complete()
    absent = rig.others(leader)[0]
    rig.stop(absent, how=signal.SIGTERM)
    with socket.socket(socket.AF_UNIX) as peer:
        peer.connect(rig.path(leader, "workers.sock"))
        peer.sendall(b"\xff" + bytes(8) + b"\x7f\3\0" + b"NULL".ljust(52, b"\0"))
        peer.recv(65, socket.MSG_WAITALL)
        peer.sendall(frame(4, b"\5READY\x0bSocket-Type\0\0\0\6DEALER\7User-Id\0\0\0\4node"))
        peer.sendall(frame(1, bytes(32)) + frame(0, msgpack.packb(["HELLO", LINK_PROTOCOL, "intruder", absent, 1, 0])))
        until(lambda: "worker_refused" in rig.log(leader) or "intruder" in rig.log(leader), "the leader decides")
    assert "intruder" not in rig.log(leader)
    with rig.net.inside(leader):
        refuses_old_peers(*((rig.host(leader), rig.port(leader, "node") + offset) for offset in (0, 1)))


def refused_settings(site):
    cluster = {"etcd": ["http://a:2379"], "nodes": ["a", "b", "c"], "key_file": "cluster.key"}
    remote = [{"name": "far", "backend": "remote"}]
    for items, own, agfs, reason in (
            ([backup("b1", site.path("b1"))], {}, {}, "only one node can reach"),
            ([], {}, {"backend": "memory"}, "its own disk"),
            (remote, {}, {"redirects": [{"type": "FileExtensionPolicy", "extensions": ["a"], "target": ["far"]}]}, "must be a bucket"),
            (remote, {"cluster": {**cluster, "nodes": ["a", "far"]}}, {}, "'far' is taken"),
            ([], {"cluster": {**cluster, "nodes": ["a", "b:port", 3]}}, {}, "NAME=HOST:PORT"),
            ([], {"cluster": {**cluster, "nodes": list("abcdefghi")}}, {}, "at most 7"),
            ([], {"cluster": {**cluster, "etcd": ["a:2379"]}}, {}, "not a URL"),
            ([], {"cluster": {}}, {}, "at least two nodes"),
            ([], {}, {}, "--node")):
        site.configure(items, {"cluster": cluster, **own}, agfs)
        has(site.run(name="knarrd").stderr.decode(), reason)
    has(site.run("--node", "a", name="knarrd").stderr.decode(), "openssl rand")
    conf = content_of(site.conf)
    has(site.refused("key", "encrypt"), "cannot change a cluster", "before you form the cluster")
    same(content_of(site.conf), conf)
    assert not os.path.exists(site.path("data"))


@in_cluster()
def resuming(rig):
    """The file is the same inode before and after the kill, so the node has not begun again."""
    def partials():
        return [path for path in glob.glob(rig.path(standby, "data/viking/.knarr-partial/*")) if os.path.getsize(path) > 0]

    leader, content = rig.await_complete(), os.urandom(LARGE)
    standby = rig.others(leader)[0]
    rig.stop(standby)
    rig.write("large", content)
    rig.net.link(leader, standby, rate_mbit=4)
    rig.start_node(standby)
    with open(until(partials, "the transfer begins")[0], "rb") as partial:
        rig.stop(standby)
        rig.start_node(standby)
        rig.await_complete()
        assert partial.read() == content == content_of(rig.file(standby, "large"))
    same(partials(), [])


def with_notifications(rig, name, conf):
    conf["storage"]["agfs"]["knarr"].update(notify_url="http://127.0.0.1:1/closed", notify_after_s=1)


@in_cluster(with_notifications)
def notifications(rig):
    def attempts(names):
        return sum(rig.log(name).count("notify_failed") for name in names)

    for _ in range(2):
        leader = rig.await_complete()
        of_leader, of_standbys = attempts([leader]), attempts(rig.others(leader))
        until(lambda: attempts([leader]) >= of_leader + 2, "the leader tries to send")
        same(attempts(rig.others(leader)), of_standbys)
        has(rig.knarr("backup", "remove", rig.others(leader)[0], "--lost", at=leader, code=1), "has no backup")
        rig.knarr("cluster", "switch", rig.others(leader)[0])


if __name__ == "__main__":
    main([
        ("a server with files becomes the first leader, and each node can serve alone", from_a_single_server),
        ("a switch fails no client, and the backup goes on from its cursor", switch),
        ("a backup's failed path stays pending after a failover", failed_path),
        ("a node that returns catches up", catching_up),
        ("a node that was killed continues its transfer", resuming),
        ("the nodes repair each other, and a lost file stops no node", damage),
        ("only the leader sends notifications, and backup remove takes no node", notifications),
        ("each node encrypts its own disk", encrypted),
        ("a node with another key gets nothing", wrong_key),
        ("a node with an empty mount point refuses to start", empty_mount_point),
    ("verify removes the temporary files that a crash has left on any node", leftovers),
    ("without any catalog, a recovery on one node brings the cluster back", all_catalogs_lost),
    ("a node that has lost its catalog refuses to start, and then takes the leader's files", lost_catalog),
        ("a peer at an endpoint without keys cannot pose as a node", false_node),
        ("settings that a cluster cannot have are refused", refused_settings),
    ])

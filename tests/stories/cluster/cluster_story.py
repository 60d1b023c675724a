"""The operator's side of a cluster (docs/users/cluster.md)."""

import glob
import io
import os
import shutil
import signal
import socket
import subprocess
import threading

import msgpack
import pytest

import knarr
from support import REVISION, backup, content_of, has, replace, until
from support.cluster import NAMES, in_cluster, with_encryption, with_worker
from support.damage import rot
from support.health import problems
from support.zmtp import refuses_old_peers

LARGE = 3 << 20


@pytest.mark.slow
@in_cluster(starts=False)
def test_a_server_with_files_becomes_the_first_leader_and_each_node_can_serve_alone(rig):
    for name in "ab":
        site = rig.start_alone(name)
        site.write("of-" + name, name)
        assert site.stop() == 0
    inode = os.stat(rig.file("b", "of-b")).st_ino
    rig.configure()
    for name in NAMES:
        rig.start_etcd(name)
    for name in "cb":
        rig.start_node(name)
    assert (rig.await_complete(), os.stat(rig.file("b", "of-b")).st_ino) == ("b", inode)
    rig.start_node("a")
    until(lambda: "not from this cluster" in rig.knarr("cluster", "status"), "a node with other files stays out")
    has(rig.knarr("doctor", at="c", code=1), "the node 'a' does not have all changes")
    assert os.listdir(rig.file("a", "")) == ["of-a"]
    rig.stop("a")
    rig.replace_disk("a")
    rig.start_node("a")
    rig.await_complete()
    for name in "ab":
        has(rig.knarr("doctor", at=name), "'b' is the leader")
        rig.knarr("config", "reload", at=name)
    assert problems(rig) == ["no_backup"]
    rig.knarr("config", "explain", "of-b")
    has(rig.knarr("backup", "pause", "a", code=1), "no backup 'a'")
    rig.write("last", b"!")
    rig.close()
    assert rig.start_alone("a").knarr("cat", "of-b", "last") == "b!"
    rig.site.knarr("verify", "--content")


@in_cluster(with_worker)
def test_a_switch_fails_no_client_and_the_backup_goes_on_from_its_cursor(rig):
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
        assert rig.stop(old, how=signal.SIGTERM) == 0
        has(rig.knarr("cluster", "switch", old, code=1), "cannot lead now")
        rig.start_node(old)
        rig.await_complete()
        has(rig.knarr("status"), "paused")
    ends.append(True)
    writer.join()
    assert [done.stderr for done in codes if done.returncode] == []
    assert rig.knarr("cat", "log") == "x" * len(codes)
    has(rig.knarr("cluster", "switch", code=1), "has a leader")
    rig.knarr("cluster", "switch", "b", "--accept-loss")  # allows a loss, but needs none
    rig.knarr("backup", "resume", "far")
    rig.knarr("wait")
    assert rig.files("far") == rig.files("b")
    assert "backup_filled" not in rig.log("b"), "the backup was compared"


@pytest.mark.slow
@in_cluster(with_worker)
def test_a_backups_failed_path_stays_pending_after_a_failover(rig):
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
    assert content_of(rig.path("far/default/resources/file")) == b"x"


@in_cluster(starts=False)
def test_a_node_that_returns_catches_up(rig):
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
    assert rig.files("c") == rig.files("a")
    assert os.stat(rig.file("c", "moved/large")).st_ino == inode, "an append and a move need no new file"
    assert os.stat(rig.file("c", "closed")).st_mode & 0o777 == 0o555
    rig.knarr("verify", "--content")


@pytest.mark.slow
@in_cluster()
def test_the_nodes_repair_each_other_and_a_lost_file_stops_no_node(rig):
    rig.await_complete()
    for path in "abc":
        rig.write(path, path.encode() * LARGE)
    rot(rig.file("a", "a"))
    rot(rig.file("b", "b"))
    os.remove(rig.file("c", "b"))
    has(rig.knarr("verify", "--content", code=1), "damaged", "missing")
    assert rig.read("a", "a") == b"a" * LARGE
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


@pytest.mark.slow
@in_cluster(with_encryption)
def test_each_node_encrypts_its_own_disk(rig):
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
    assert subprocess.run(["grep", "-rl", secret, rig.directory], capture_output=True).stdout == b""
    rig.knarr("cluster", "switch", "b")
    assert rig.read("b", "large") == secret * (1 << 20)


@pytest.mark.slow
@in_cluster()
def test_a_node_with_another_key_gets_nothing(rig):
    rig.await_complete()
    rig.stop("c", how=signal.SIGTERM)
    rig.write("secret", b"x")
    replace(rig.path("cluster.key"), "another key, which is long enough for a cluster")
    rig.start_node("c")
    has(rig.knarr("cat", "secret", at="c", code=1), "'c' does not have the same cluster key as the leader")
    has(rig.knarr("cluster", "status"), "its cluster key differs")
    assert not os.path.exists(rig.file("c", "secret"))


@pytest.mark.slow
@in_cluster()
def test_a_node_with_an_empty_mount_point_refuses_to_start(rig):
    """The node has left the members, so etcd's record alone would take the node for a new node."""
    rig.await_complete()
    rig.stop("c", how=signal.SIGTERM)
    rig.write("file", b"x")
    os.rename(rig.path("c/data"), rig.path("c/disk"))
    os.mkdir(rig.path("c/data"))
    has(rig.knarr("--node", "c", name="knarrd", at="c", code=1), "Is the disk mounted?", "knarr backup accept primary")
    assert os.listdir(rig.path("c/data")) == []
    rig.knarr("backup", "accept", "primary", at="c")
    rig.start_node("c")
    rig.await_complete()
    assert content_of(rig.file("c", "file")) == b"x"


@pytest.mark.slow
@in_cluster()
def test_verify_removes_the_temporary_files_that_a_crash_has_left_on_any_node(rig):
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
    assert [path for path in left if os.path.exists(path)] == []


@pytest.mark.slow
@in_cluster(with_worker)
def test_a_node_that_has_lost_its_catalog_refuses_to_start_and_then_takes_the_leaders_files(rig):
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
    assert content_of(rig.file("c", "file")) == b"good"


@pytest.mark.slow
@in_cluster(with_worker)
def test_without_any_catalog_a_recovery_on_one_node_brings_the_cluster_back(rig):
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
    assert rig.await_complete() == "a"
    assert content_of(rig.file("c", "file")) == b"good"
    rig.knarr("wait")


@in_cluster(with_worker)
def test_a_peer_at_an_endpoint_without_keys_cannot_pose_as_a_node(rig):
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
        peer.sendall(frame(1, bytes(32)) + frame(0, msgpack.packb(["HELLO", REVISION, "intruder", absent, 1, 0])))
        until(lambda: "worker_refused" in rig.log(leader) or "intruder" in rig.log(leader), "the leader decides")
    assert "intruder" not in rig.log(leader)
    with rig.net.inside(leader):
        refuses_old_peers(*((rig.host(leader), rig.port(leader, "node") + offset) for offset in (0, 1)))


def test_settings_that_a_cluster_cannot_have_are_refused(site):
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
    assert content_of(site.conf) == conf
    assert not os.path.exists(site.path("data"))


@pytest.mark.slow
@in_cluster()
def test_a_node_that_was_killed_continues_its_transfer(rig):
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
    assert partials() == []


def with_notifications(rig, name, conf):
    conf["storage"]["agfs"]["knarr"].update(notify_url="http://127.0.0.1:1/closed", notify_after_s=1)


@pytest.mark.slow
@in_cluster(with_notifications)
def test_only_the_leader_sends_notifications_and_backup_remove_takes_no_node(rig):
    def attempts(names):
        return sum(rig.log(name).count("notify_failed") for name in names)

    for _ in range(2):
        leader = rig.await_complete()
        of_leader, of_standbys = attempts([leader]), attempts(rig.others(leader))
        until(lambda: attempts([leader]) >= of_leader + 2, "the leader tries to send")
        assert attempts(rig.others(leader)) == of_standbys
        has(rig.knarr("backup", "remove", rig.others(leader)[0], "--lost", at=leader, code=1), "has no backup")
        rig.knarr("cluster", "switch", rig.others(leader)[0])

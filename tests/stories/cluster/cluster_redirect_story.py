"""Names in the cluster, bytes in a bucket of Ceph.

KNARR_DISKS is the content of the story about capacity, in disks of one node.
"""

import concurrent.futures
import contextlib
import glob
import io
import os
import random
import threading
import time

from support import MIB, content_of, has, until
from support.cluster import NAMES, with_bucket, with_encryption
from support.health import expect, problems

DISK_MIB, FILE_BYTES = 96, 6 * MIB
DISKS = int(os.environ.get("KNARR_DISKS", 10))


def content(name, size=2 * MIB):
    return random.Random(name).randbytes(size)


def stored(service):
    """Return the sizes of the redirected content in the bucket."""
    return sorted(size for size in service.objects("openviking/.knarr-kept/").values() if size)


def content_requests(proxies):
    return [request for proxy in proxies.values() for request in proxy.count()
            if "/.knarr-kept/" in request.split("?")[0] and request.startswith(("GET", "PUT"))]


def replace_node(rig, name):
    rig.stop(name)
    rig.replace_disk(name)
    rig.start_node(name)
    rig.await_complete()


def changes(rig, service, proxies):
    """Each kind of change meets a released file. Then each node leads, and serves alone."""
    files = {name: content(name) for name in ("d/kept", "d/moved", "appended", "removed", "replaced", "mode")}
    rig.await_complete()
    for name, data in files.items():
        rig.write(name, data)
    rig.await_rest()
    rig.stop("c")
    for change in ("mv d/moved d/renamed", "mv d e", "write appended --append --content x", "rm removed",
                   "write replaced --content small", "chmod 600 mode"):
        rig.knarr(*change.split())
    files = {"e/kept": files["d/kept"], "e/renamed": files["d/moved"], "appended": files["appended"] + b"x",
             "replaced": b"small", "mode": files["mode"]}
    rig.await_rest()
    until(lambda: len(stored(service)) == 4, "the bucket has each content once")
    content_requests(proxies)
    rig.start_node("c")
    rig.await_complete()
    replace_node(rig, "b")
    for name in "bc":
        rig.stop(rig.leader())
        rig.await_complete()
        rig.knarr("wait")
        rig.start_node(next(name for name in NAMES if name not in rig.running()))
        rig.await_complete()
    assert content_requests(proxies) == []
    for leader in NAMES:
        rig.knarr("cluster", "switch", leader)
        rig.await_complete()
        assert [name for name, data in files.items() if rig.read(leader, name) != data] == [], leader
        assert (rig.large_files(leader), rig.run("cat", "removed").returncode) == ([], 1)
    rig.knarr("verify", "--content")
    rig.knarr("drill", "--all")
    assert problems(rig) == []
    rig.close()
    assert rig.start_alone("b").run("cat", "e/renamed").stdout == files["e/renamed"]


@with_bucket(redirects=True)
def test_redirected_files_follow_each_change(rig, service, proxies):
    """Redirected files follow each change, and neither a failover nor a new node fetches content."""
    changes(rig, service, proxies)


@with_bucket(with_encryption, redirects=True)
def test_encrypted_redirected_files_follow_each_change(rig, service, proxies):
    changes(rig, service, proxies)


@with_bucket(redirects=True)
def test_a_file_that_leaves_its_rule_returns_to_all_nodes(rig, service, proxies):
    """The bucket frees the content only after all nodes have the content again."""
    rig.await_complete()
    for name in "file", "d/below":
        rig.write(name, content(name))
    rig.await_rest()
    rig.amendments.append(lambda rig, name, conf: conf["storage"]["agfs"].pop("redirects"))
    rig.configure()
    for name in NAMES:
        rig.knarr("config", "reload", at=name)
    rig.knarr("cluster", "switch", "b")
    rig.await_complete()
    rig.knarr("mv", "file", "renamed")
    assert [content_of(rig.file(name, "renamed")) == content("file") for name in NAMES] == [True] * 3
    assert [len(rig.large_files(name)) for name in NAMES] == [1] * 3, "a failover recalls no file"
    rig.knarr("config", "apply")
    until(lambda: not stored(service), "the bucket frees the redirected content")
    assert [content_of(rig.file(name, "d/below")) == content("d/below") for name in NAMES] == [True] * 3


def with_extension_rule(rig, name, conf):
    conf["storage"]["agfs"]["redirects"] = [{"type": "FileExtensionPolicy", "extensions": ["mp4"], "target": ["store"]}]


@with_bucket(with_extension_rule)
def test_a_file_that_is_renamed_out_of_its_rule_returns_to_all_nodes(rig, service, proxies):
    """Only the leader recalls the file, so the standbys have no file to rename."""
    leader = rig.await_complete()
    files = {"%d" % number: content(number, 100 if number % 2 else 2 * MIB) for number in range(12)}
    for name, data in files.items():
        rig.write(name + ".mp4", data)
    until(lambda: not glob.glob(rig.file("*", "*.mp4")), "all nodes release the files")
    for name, data in files.items():
        rig.client(leader).mv(name + ".mp4", name)
        assert [content_of(rig.file(node, name)) == data for node in NAMES] == [True] * 3
    assert "node_incomplete" not in rig.log(leader)


@with_bucket(redirects=True)
def test_no_node_releases_content_that_the_bucket_has_not_returned(rig, service, proxies):
    """The bucket takes each object, but returns other bytes."""
    for proxy in proxies.values():
        proxy.choose_fault = lambda method, path: "corrupt" if method == "GET" and "/.knarr-kept/" in path else None
    old = rig.await_complete()
    rig.write("file", content("file"))
    until(lambda: proxies[old].failed["corrupt"] >= 2, "the leader tries again")
    assert [len(rig.large_files(name)) for name in NAMES] == [1] * 3
    rig.stop(old)
    assert rig.read(rig.await_complete(), "file") == content("file")
    for proxy in proxies.values():
        proxy.choose_fault = lambda *_: None
    rig.start_node(old)
    rig.await_complete()
    rig.await_rest()


@with_bucket(redirects=True)
def test_a_node_that_serves_alone_leaves_the_clusters_bucket_alone(rig, service, proxies):
    """A node that lacks a file serves alone, and removes another file. The cluster has no other copy of both."""
    rig.await_complete()
    rig.write("old", content("old"))
    rig.await_rest()
    rig.stop("c")
    rig.write("new", content("new"))
    rig.await_rest()
    site = rig.start_alone("c")
    assert site.run("cat", "old").stdout == content("old")
    site.knarr("rm", "old")
    has(expect(site, "left_cluster", "store", "has left its cluster"), "knarr backup resume store")
    has(site.refused("backup", "accept", "store"), "the other nodes may need 'store'")
    assert site.stop() == 0
    rig.start_node("c")
    until(lambda: "node_ahead" in problems(rig), "the node is ahead")
    rig.knarr("cluster", "switch", rig.leader(), "--accept-loss")
    rig.await_complete()
    rig.knarr("cluster", "switch", "c")
    rig.await_complete()
    rig.await_rest()
    assert [rig.read("c", name) == content(name) for name in ("old", "new")] == [True] * 2
    assert (problems(rig), len(stored(service))) == ([], 2)


@with_bucket(redirects=True)
def test_until_the_operator_resumes_that_backup(rig, service, proxies):
    rig.await_complete()
    rig.write("old", content("old"))
    rig.await_rest()
    rig.close()
    site = rig.start_alone("b")
    site.knarr("backup", "resume", "store")
    site.knarr("put", "-", "new", "--wait", stdin=content("new"))
    until(lambda: not rig.large_files("b"), "the single server releases the file")
    assert [site.run("cat", name).stdout == content(name) for name in ("old", "new")] == [True] * 2
    site.knarr("status", "--check")


@with_bucket(redirects=True)
def test_accept_keeps_the_buckets_redirected_files(rig, service, proxies):
    """The leader has learnt the bucket's id after its start, and the marker has a run that the leader does not know."""
    rig.await_complete()
    rig.write("file", content("file"))
    rig.await_rest()
    rig.stop("c")
    site = rig.start_alone("c")
    site.knarr("backup", "resume", "store")
    site.knarr("wait")
    site.stop()
    rig.knarr("backup", "accept", "store")
    rig.knarr("wait")
    assert rig.read(rig.leader(), "file") == content("file")


@with_bucket(redirects=True)
def test_an_old_leader_drops_the_content_that_it_has_recalled(rig, service, proxies):
    """The old leader has recalled the file for an append that never came."""
    old = rig.await_complete()
    rig.write("file", content("file"))
    rig.await_rest()
    append = rig.client(old).open("file", "ab")
    append.write(bytes(2 * MIB))
    until(lambda: rig.large_files(old), "the leader recalls the file")
    rig.knarr("backup", "resume", "store")  # waits for a checkpoint
    rig.stop(old)
    with contextlib.suppress(OSError):
        append.close()
    rig.await_complete()
    rig.start_node(old)
    rig.await_complete()
    rig.await_rest()


@with_bucket(redirects=True, disks="%dM" % DISK_MIB)
def test_three_nodes_store_ten_times_a_disk_a_slow_bucket_fails_no_client(rig, service, proxies):
    """Three nodes store ten times a disk; a slow bucket fails no client, and an absent bucket loses no file."""
    def put(name):
        rig.client(leader, 120).put(io.BytesIO(content(name, FILE_BYTES)), name)
        names.append(name)

    def slow_down(method, path):
        if method == "PUT" and "/.knarr-kept/" in path:
            with one_at_a_time:
                time.sleep(0.25)

    leader, names, one_at_a_time = rig.await_complete(), [], threading.Lock()
    count = DISKS * DISK_MIB * MIB // FILE_BYTES
    proxies[leader].choose_fault = slow_down
    with concurrent.futures.ThreadPoolExecutor(4) as clients:
        list(clients.map(put, ["files/%d" % number for number in range(count)]))
    rig.await_rest()
    ratio = sum(service.objects("").values()) / (count * FILE_BYTES)
    print("    %d MiB on disks of %d MiB; the bucket has %.4f times the bytes" % (count * FILE_BYTES // MIB, DISK_MIB, ratio))
    assert 1 <= ratio <= 1.05

    proxies[leader].choose_fault = lambda *_: "cut"
    try:
        for number in range(count):
            put("away/%d" % number)
        raise AssertionError("the disks take any amount")
    except OSError as error:
        has(str(error), "no space left", "wait for backup 'store'")
    rig.client(leader).put(io.BytesIO(b"1"), "small")
    assert (rig.state()["term"], rig.log(leader).count("node_incomplete")) == (1, 0)
    rig.stop(leader)
    leader = rig.await_complete()
    put("back")
    rig.await_rest()
    assert [name for name in names if rig.read(leader, name) != content(name, FILE_BYTES)] == []

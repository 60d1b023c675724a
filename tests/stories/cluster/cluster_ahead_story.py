"""No acknowledged change is given up unasked: the way out of a cluster and back, and disks that are set back."""

import contextlib
import glob
import os
import signal
import time

from support import content_of, has, replace, until
from support.cluster import NAMES, in_cluster, take_snapshots, with_worker
from support.health import expect, follow, problems


def serve_alone(rig, name, **files):
    site = rig.start_alone(name)
    for path, text in files.items():
        site.write(path, text)
    site.stop(signal.SIGKILL)


def set_aside(rig, name, path):
    return [content_of(found) for found in glob.glob(rig.path(name, "data/viking/.knarr-aside/*/default/resources", path))]


def await_ahead(rig, name):
    """Between two sessions of the node, the status has another problem."""
    def remedy():
        with contextlib.suppress(AssertionError):
            return expect(rig, "node_ahead", name, "the node '%s' is ahead" % name)

    until(lambda: "ahead: has acknowledged" in rig.run("cluster", "status").stdout.decode(), "the table names the node")
    has(until(remedy, "all commands name the node as ahead"), "cluster switch %s --accept-loss" % name)


@in_cluster(with_worker)
def test_a_node_serves_alone_and_returns_with_its_writes(rig):
    """The other nodes have acknowledged nothing meanwhile, so the node with the writes leads."""
    rig.start_worker()
    rig.await_complete()
    rig.write("doc", b"old")
    for name in NAMES:
        rig.stop(name)
    serve_alone(rig, "c", doc="new", alone="1")
    until(lambda: rig.leader() is None, "the last lease ends")
    for name in NAMES:
        rig.start_node(name)
    assert rig.write("first", b"2") == "c"
    rig.await_complete()
    rig.knarr("wait")
    assert (problems(rig), content_of(rig.path("far/default/resources/alone"))) == ([], b"1")
    rig.stop("c")
    rig.await_complete()
    assert rig.knarr("cat", "doc", "alone", "first") == "new12"


def diverge(rig):
    """The node 'c' and the cluster each acknowledge changes. Return the leader."""
    rig.start_worker()
    rig.await_complete()
    rig.write("doc", b"old")
    rig.stop("c")
    serve_alone(rig, "c", doc="of c", only_c="1")
    rig.write("doc", b"of the cluster")
    rig.knarr("wait")
    before = rig.files("c")
    for _ in range(2):
        rig.start_node("c")
        await_ahead(rig, "c")
        leader = rig.write("meanwhile", b"2")
        rig.stop("c")
    assert rig.files("c") == before
    rig.start_node("c")
    await_ahead(rig, "c")
    return leader


@in_cluster(with_worker)
def test_a_node_that_is_ahead_stays_untouched_until_the_operator_keeps_the_clusters_files(rig):
    leader = diverge(rig)
    has(rig.knarr("cluster", "switch", code=1), "name the leader or the node that is ahead")
    has(rig.knarr("cluster", "switch", leader, code=1), "'c' has acknowledged changes", "--accept-loss")
    has(rig.knarr("cluster", "switch", leader, "--accept-loss"), "'c' sets its own changes aside")
    assert rig.await_complete() == leader
    assert rig.files("c") == rig.files(leader)
    assert set_aside(rig, "c", "doc") + set_aside(rig, "c", "only_c") == [b"of c", b"1"]
    rig.stop("c")
    serve_alone(rig, "c", again="3")
    rig.write("doc", b"later")
    rig.start_node("c")
    await_ahead(rig, "c")  # the first choice does not cover these changes


@in_cluster(with_worker)
def test_or_until_the_operator_keeps_the_nodes_files(rig):
    leader = diverge(rig)
    has(rig.knarr("cluster", "switch", "c", code=1), "may lack acknowledged changes")
    rig.knarr("cluster", "switch", "c", "--accept-loss")
    assert rig.await_complete() == "c"
    assert rig.knarr("cat", "doc", "only_c") == "of c1"
    assert set_aside(rig, leader, "doc") + set_aside(rig, leader, "meanwhile") == [b"of the cluster", b"2"]
    rig.knarr("wait")
    assert content_of(rig.path("far/default/resources/only_c")) == b"1"
    rig.stop("c")
    rig.await_complete()
    assert "node_ahead" not in problems(rig)


@in_cluster()
def test_a_node_that_has_only_answered_reads_is_not_ahead(rig):
    rig.await_complete()
    rig.stop("c")
    serve_alone(rig, "c")
    rig.write("later", b"1")
    rig.start_node("c")
    rig.await_complete()


def write_and_kill_all(rig):
    rig.write("late", b"acknowledged")
    time.sleep(2)  # the promise is one second
    for name in NAMES:
        rig.signal(name, signal.SIGSTOP)
    for name in NAMES:
        rig.stop(name)


@in_cluster()
def test_a_node_that_was_set_back_to_a_snapshot_undoes_no_write(rig):
    """The node that was set back leads first. The other nodes do not follow, and so get the lead."""
    assert rig.await_complete() == "a"
    set_back = take_snapshots(rig, "b")
    write_and_kill_all(rig)
    set_back()
    rig.start_node("b")
    until(lambda: rig.leader() == "b", "the node leads")
    for name in "ac":
        rig.start_node(name)
    rig.await_complete()
    assert [content_of(rig.file(name, "late")) for name in NAMES] == [b"acknowledged"] * 3


@in_cluster()
def test_two_such_nodes_leave_the_third_node_ahead(rig):
    """The two nodes go on, and pass the third node's numbers."""
    assert rig.await_complete() == "a"
    set_back = take_snapshots(rig, "ab")
    write_and_kill_all(rig)
    set_back()
    for name in "ab":
        rig.start_node(name)
    for number in range(20):
        rig.write("other%d" % number, b"")
    rig.start_node("c")
    await_ahead(rig, "c")
    assert content_of(rig.file("c", "late")) == b"acknowledged"


@in_cluster(starts=False)
def test_the_first_node_acknowledges_alone_but_only_until_its_first_standby_is_complete(rig):
    """The standbys are out of reach, so their first copy takes as long as the story wants."""
    serve_alone(rig, "a", old="1")
    rig.configure()
    for name in NAMES:
        rig.start_etcd(name)
    for _ in range(2):
        rig.start_node("a")
        rig.write("large", bytes(1 << 20))
        has(expect(rig, "no_standby_yet"), "start the other nodes")
        rig.stop("a")
    for name in "ab":
        rig.start_node(name)
    rig.await_complete()
    assert "no_standby_yet" not in problems(rig)
    rig.stop("b")
    has(rig.knarr("write", "refused", "--content", "x", code=1), "See knarr cluster status")


@in_cluster()
def test_the_leader_reports_the_unreplicated_files_of_a_standby(rig):
    """A recovery keeps such files on its node, which may become a standby later."""
    assert rig.await_complete() == "a"
    rig.stop("c")
    path = rig.path("c", "data/viking/.knarr-aside/unreplicated-0000000000000001/default/resources/doc")
    os.makedirs(os.path.dirname(path))
    replace(path, "late")
    rig.start_node("c")
    rig.await_complete()
    remedy = expect(rig, "files_unreplicated", "c")
    follow(rig, remedy, "knarr backup rescue c", rig.path("rescued"))
    assert content_of(rig.path("rescued/default/resources/doc")) == b"late"
    until(lambda: not os.path.exists(path), "the standby has set the file aside")
    rig.stop("c")
    rig.start_node("c")
    expect(rig, "files_set_aside", "c")
    assert "files_unreplicated" not in problems(rig)
    assert set_aside(rig, "c", "doc") == [b"late"]

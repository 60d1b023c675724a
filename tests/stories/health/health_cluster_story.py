#!/usr/bin/python3
"""The verdict about a cluster: each problem, and its remedy."""

import paths  # noqa: F401
from cluster_support import in_cluster, with_worker
from health_support import ends_ok, expect, verdict
from receiver import Receiver
from support import has, main, same, until


@in_cluster()
def standbys(rig):
    rig.await_complete()
    expect(rig, "no_backup", "", "is a standby")


@in_cluster(with_worker)
def missing_nodes(rig):
    rig.start_worker()
    same(rig.await_complete(), "a")
    ends_ok(rig)
    same(verdict(rig)["backups"], 1)
    rig.stop("c", "etcd")
    has(expect(rig, "etcd_member_down", "http://" + rig.address("c", "etcd")), "start that member")
    rig.start_etcd("c")
    ends_ok(rig)
    rig.stop("c")
    has(expect(rig, "node_incomplete", "c"), "start the node c")
    rig.stop("b")
    has(expect(rig, "leader_alone"), "start the missing nodes")
    for name in "bc":
        rig.start_node(name)
    ends_ok(rig)


@in_cluster(with_worker)
def no_leader(rig):
    rig.start_worker()
    rig.await_complete()
    rig.knarr("cluster", "switch", "b")
    rig.await_complete()
    with rig.net.inside("a"):
        receiver = Receiver()
    with receiver:
        rig.knarr("config", "set", "knarr.notify_url", receiver.url, "knarr.notify_after_s", "1")
        for name in "bc":
            rig.stop(name, "etcd")
        has(expect(rig, "no_leader", "", "etcd"), "start the missing nodes and members of etcd")
        has(receiver.next().text, "NOT WELL: the cluster has no leader")
        for name in "bc":
            rig.start_etcd(name)
        ends_ok(rig)
        until(lambda: "well again" in receiver.next().title, "the recovery")


main([
    ("standbys are no backups", standbys),
    ("a dead member of etcd and missing nodes are problems", missing_nodes),
    ("a standby reports a cluster without a leader", no_leader),
])

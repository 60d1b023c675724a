"""The change feed in a cluster: a cursor goes on at the next leader, and expires if the cluster has lost its past."""

import contextlib
import io
import signal
import time
from concurrent.futures import ThreadPoolExecutor, wait

from support import content_if_there, until
from support.cluster import NAMES, in_cluster, lose_etcd, take_snapshots
from support.follower import Follower


def follower_of(rig):
    return Follower(lambda: rig.client(rig.leader()), "dir")


def change(rig, number):
    leader = rig.write("dir/%d" % number, b"x")
    rig.client(leader).mv("dir/%d" % number, "dir/moved")


@in_cluster()
def test_a_cursor_goes_on_after_a_failover_and_a_switch_but_not_after_a_loss_of_etcd(rig):
    follower = follower_of(rig)
    rig.write("dir/1", b"old")
    leader = rig.await_complete()
    follower.check()
    change(rig, 1)
    rig.stop(leader)
    change(rig, 2)
    rig.start_node(leader)
    rig.await_complete()
    rig.knarr("cluster", "switch", leader)  # each leader's first checkpoint could drop the tombstones
    change(rig, 3)
    follower.check()

    lose_etcd(rig)
    follower.check(expiries=1)


@in_cluster()
def test_a_follower_never_relies_on_a_change_that_only_the_leader_has(rig):
    def ignoring_errors(function, *arguments):
        with contextlib.suppress(OSError):
            function(*arguments)

    rig.write("dir/a", b"old")
    leader = rig.await_complete()
    follower = Follower(lambda: rig.client(leader), "dir")
    with ThreadPoolExecutor() as pool:
        for name in rig.others(leader):
            rig.signal(name, signal.SIGSTOP)
        pool.submit(ignoring_errors, rig.client(leader).put, io.BytesIO(b"never answered"), "dir/a")
        until(lambda: content_if_there(rig.file(leader, "dir/a")) != b"old", "the leader has the change")
        wait([pool.submit(ignoring_errors, follower.catch_up)], timeout=1)
        for name in NAMES:
            rig.stop(name)
    for name in rig.others(leader):
        rig.start_node(name)
    leader = rig.write("other", b"")
    assert rig.read(leader, "dir/a") == b"old"
    follower.check()


@in_cluster()
def test_a_cursor_expires_if_all_nodes_are_set_back_behind_it(rig):
    rig.write("dir/old", b"x")
    rig.await_complete()
    early, late = follower_of(rig), follower_of(rig)
    early.check()
    set_back = take_snapshots(rig, NAMES)
    rig.write("dir/lost", b"x")
    late.check()
    for name in NAMES:
        rig.stop(name)
    set_back()
    for name in NAMES:
        rig.start_node(name)
    rig.await_complete()
    early.check()
    late.check(expiries=1)


def with_rare_checkpoints(rig, name, conf):
    conf["storage"]["agfs"]["knarr"]["checkpoint_interval_ms"] = 3600_000


@in_cluster(with_rare_checkpoints)
def test_a_standby_remembers_through_a_crash_that_somebody_follows(rig):
    rig.write("dir/1", b"x")
    leader = rig.await_complete()
    follower = follower_of(rig)
    follower.check()
    change(rig, 1)
    time.sleep(1)  # nothing tells of a standby's checkpoint, and a crash before it may expire the cursor
    for name in NAMES:
        rig.signal(name, signal.SIGSTOP)
    for name in NAMES:
        rig.stop(name)
    for name in rig.others(leader):
        rig.start_node(name)
    rig.await_complete()
    rig.start_node(leader)
    for name in rig.others(rig.await_complete()):  # a leader drops the tombstones that both standbys have saved
        rig.knarr("cluster", "switch", name)
        rig.await_complete()
    follower.check()


@in_cluster()
def test_a_new_node_tells_of_an_object_that_became_a_directory_before_it_came(rig):
    rig.write("s3://photos/a", b"x")
    leader = rig.await_complete()
    follower = Follower(lambda: rig.client(rig.leader()), "s3://photos")
    follower.catch_up()
    new = rig.others(leader)[0]
    rig.stop(new)
    rig.replace_disk(new)
    rig.client(rig.await_complete()).rm("s3://photos/a")
    rig.write("s3://photos/a/b", b"x")
    rig.start_node(new)
    rig.await_complete()
    rig.knarr("cluster", "switch", new)
    follower.catch_up()
    assert (list(follower.files), follower.expiries) == (["a/b"], 0)

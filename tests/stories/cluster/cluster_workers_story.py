"""Workers and their keys survive a failover (docs/users/cluster.md#workers). No story copies a key by hand."""

import contextlib
import glob
import json
import os
import shutil
import signal
import socket
import subprocess

from support import Site, content_of, has, replace, until
from support.cluster import NAMES, in_cluster, take_snapshots, with_encryption
from support.health import ends_ok, expect, follow


def with_worker(rig, name, conf):
    agfs = conf["storage"]["agfs"]
    agfs["backups"] = {"items": [{"name": "far", "backend": "remote"}]}
    agfs["knarr"].update(worker_endpoint="tcp://*:1935", worker_curve_dir=rig.path(name, "workers"))


def line_of(done):
    assert done.returncode == 0, done.stderr
    return done.stdout.decode().strip()


def invite(rig, leader):
    return line_of(rig.run("backup", "invite", "far", at=leader))


def join(rig, line, code=0):
    with rig.net.inside("out"):
        done = subprocess.run([os.path.join(rig.programs, "knarr-worker"), "join", line, "--config", rig.path("out/worker.conf"),
                               "--dir", rig.path("far")], capture_output=True, text=True)
    assert done.returncode == code, done.stderr
    return done.stderr


def start_worker(rig):
    rig.spawn("out", [os.path.join(rig.programs, "knarr-worker"), "--config", rig.path("out/worker.conf")])


def reaches_worker(rig, path):
    rig.write(path, b"x")
    until(lambda: os.path.exists(rig.path("far/default/resources", path)), "the worker has " + path)


def keys_at(rig, name):
    return sorted(os.listdir(rig.path(name, "workers")))


def switch(rig, name):
    rig.await_complete()
    rig.knarr("cluster", "switch", name)
    assert rig.await_complete() == name


@in_cluster(starts=False)
def test_a_first_worker_takes_one_command_on_each_node_and_follows_the_leader(rig):
    """The nodes are not root, and the commands are. The order of the nodes does not matter."""
    rig.configure()
    subprocess.run(["chown", "-R", "65534:65534", rig.directory], check=True)
    rig.as_user = {"user": 65534, "group": 65534, "extra_groups": []}
    rig.start()
    assert rig.await_complete() == "a"
    output = rig.knarr("backup", "add", "far", "--worker", at="b")
    has(output, "Only the leader invites", "'a' is the leader", "once on each of the nodes a, b, c")
    assert "warning" not in output, output
    join(rig, line_of(rig.run("backup", "add", "far", "--worker")))
    rig.knarr("backup", "add", "far", "--worker", at="c")
    start_worker(rig)
    ends_ok(rig)
    for number in signal.SIGKILL, signal.SIGSTOP:
        rig.revive()
        rig.signal(rig.await_complete(), number)
        reaches_worker(rig, number.name)


@in_cluster()
def test_a_worker_on_only_one_node_is_a_problem_before_and_after_a_failover(rig):
    """The next leader names the backup that has ended. The same command there brings the worker back."""
    assert rig.await_complete() == "a"
    with rig.net.inside("a"), socket.create_server(("", 1935)):
        has(rig.knarr("backup", "add", "far", "--worker", code=1), "cannot listen for workers")
    join(rig, line_of(rig.run("backup", "add", "far", "--worker")))
    start_worker(rig)
    reaches_worker(rig, "first")
    expect(rig, "settings_differ", "b", "only 'a' has the backup 'far'")
    rig.stop("a")
    leader = rig.await_complete()
    has(rig.knarr("status", "--check", at=leader, code=1), "only 'a' has the backup 'far'")
    rig.knarr("backup", "add", "far", "--worker", at=leader)
    reaches_worker(rig, "second")


@in_cluster(with_worker)
def test_a_worker_finds_the_nodes_that_its_configuration_lacks(rig):
    """The worker's configuration names only the first leader, as if the other nodes had come later."""
    assert rig.await_complete() == "a"
    join(rig, invite(rig, "a"))
    conf = json.loads(content_of(rig.path("out/worker.conf")))
    replace(rig.path("out/worker.conf"), json.dumps({**conf, "server": "tcp://%s:1935" % rig.host("a")}))
    start_worker(rig)
    reaches_worker(rig, "first")
    until(lambda: os.path.exists(rig.path("far/.knarr-servers")), "the worker has stored the nodes", 60)
    rig.stop("out", "knarr-worker")
    rig.stop("a")
    start_worker(rig)
    reaches_worker(rig, "second")


@in_cluster(with_worker)
def test_an_invitation_outlives_its_leader_and_a_join_needs_two_nodes(rig):
    assert rig.await_complete() == "a"
    has(rig.knarr("backup", "invite", "far", at="b", code=1), "nothing was changed", "'a' is the leader")
    line = invite(rig, "a")
    rig.stop("a")
    leader = rig.await_complete()
    standby = next(name for name in "bc" if name != leader)
    rig.stop(standby)
    has(join(rig, line, code=1), "with the same line")
    rig.start_node(standby)
    rig.await_complete()
    join(rig, line)
    rig.stop(leader)
    rig.start_node("a")
    start_worker(rig)
    reaches_worker(rig, "file")
    assert keys_at(rig, "a") == ["far", "server", "server_secret"]


@in_cluster(with_worker)
def test_a_revoked_worker_stays_revoked_at_a_node_that_was_away(rig):
    """The node c is away during the revocation, and its directory is later set back."""
    assert rig.await_complete() == "a"
    join(rig, invite(rig, "a"))
    rig.stop("c")
    shutil.copytree(rig.path("c/workers"), rig.path("old"))
    assert keys_at(rig, "c") == ["far", "server", "server_secret"]
    has(rig.knarr("backup", "revoke", "far", at="c", code=1), "this node is not running")
    rig.await_complete()
    rig.signal("b", signal.SIGSTOP)
    has(rig.knarr("backup", "revoke", "far", code=1), "repeat the command")
    rig.signal("b", signal.SIGCONT)
    done = rig.run("backup", "revoke", "far", at=rig.await_complete())
    assert done.returncode == 0 or b"no such key" in done.stderr, done.stderr
    rig.start_node("c")
    rig.await_complete()
    for name in NAMES:
        until(lambda: keys_at(rig, name) == ["server", "server_secret"], name + " has no key of the worker")
    shutil.copytree(rig.path("old"), rig.path("c/workers"), dirs_exist_ok=True)
    switch(rig, "c")
    start_worker(rig)
    until(lambda: "unknown_key" in rig.log("c"), "the worker is refused")
    assert "worker_joined backup=far" not in rig.log("c")


def revoke_alone(rig):
    """Stop the cluster. The revocation is the only change of the node a, which serves alone."""
    assert rig.await_complete() == "a"
    join(rig, invite(rig, "a"))
    for name in "cba":
        rig.stop(name, how=signal.SIGTERM)
    original = content_of(rig.path("a/ov.conf"))
    conf = json.loads(original)
    del conf["storage"]["agfs"]["knarr"]["cluster"]
    replace(rig.path("a/ov.conf"), json.dumps(conf))
    rig.spawn("a", [rig.programs + "/knarrd", "--config", rig.path("a/ov.conf")])
    until(lambda: rig.run("ls").returncode == 0, "the node serves alone")
    rig.knarr("backup", "revoke", "far")
    rig.stop("a", how=signal.SIGTERM)
    replace(rig.path("a/ov.conf"), original.decode())


@in_cluster(with_worker)
def test_a_revocation_on_a_node_that_serves_alone_holds_after_the_return(rig):
    revoke_alone(rig)
    for name in NAMES:
        rig.start_node(name)
    assert rig.await_complete() == "a"
    assert [keys_at(rig, name) for name in NAMES] == [["server", "server_secret"]] * 3


@in_cluster(with_worker)
def test_a_node_that_has_revoked_a_key_alone_is_ahead_of_a_cluster_that_goes_on(rig):
    revoke_alone(rig)
    for name in "bc":
        rig.start_node(name)
    rig.await_complete()
    rig.start_node("a")
    until(lambda: "'a' is ahead" in rig.run("status", "--check", at="b").stdout.decode(), "the node is ahead")


@in_cluster(with_worker)
def test_a_revoked_worker_stays_revoked_if_the_leaders_disk_is_set_back(rig):
    """No file ever changes. The nodes die right after the revocation, and the node that was set back leads first."""
    assert rig.await_complete() == "a"
    join(rig, invite(rig, "a"))
    set_back = take_snapshots(rig, "a")
    rig.knarr("backup", "revoke", "far")
    for name in NAMES:
        rig.signal(name, signal.SIGSTOP)
    for name in NAMES:
        rig.stop(name)
    set_back()
    before = len(rig.log("a"))
    rig.start_node("a")
    until(lambda: "elected" in rig.log("a")[before:], "the node leads again, and not just by the lease of its last run")
    for name in "bc":
        rig.start_node(name)
    rig.await_complete()
    for name in NAMES:
        until(lambda: keys_at(rig, name) == ["server", "server_secret"], name + " has no key of the worker")


@in_cluster(with_worker, starts=False)
def test_a_directory_of_keys_that_refuses_changes_or_is_lost_is_a_problem(rig):
    rig.configure()
    subprocess.run(["chown", "-R", "65534:65534", rig.directory], check=True)
    rig.as_user = {"user": 65534, "group": 65534, "extra_groups": []}
    rig.start()
    assert rig.await_complete() == "a"
    os.chmod(rig.path("b/workers"), 0o500)
    join(rig, invite(rig, "a"))
    start_worker(rig)
    has(expect(rig, "worker_keys_unshared", "b", "b/workers"), "make the server's user the owner of worker_curve_dir")
    has(rig.knarr("cluster", "switch", "b", code=1), "worker_curve_dir")
    os.chmod(rig.path("b/workers"), 0o700)
    ends_ok(rig)
    shutil.rmtree(rig.path("a/workers"))
    has(expect(rig, "worker_keys_unshared", "a", "server_secret"), "Restarting the node")
    switch(rig, "b")
    reaches_worker(rig, "file")
    assert keys_at(rig, "a") == ["far", "server", "server_secret"]


@in_cluster(with_worker, with_encryption)
def test_the_next_leaders_recovery_kit_has_the_keys_of_the_workers(rig):
    """A key that only the second leader has allowed shows that the kit is new."""
    def kit():
        return content_of(glob.glob(rig.path("far/.knarr-kit-*"))[0])

    assert rig.await_complete() == "a"
    join(rig, invite(rig, "a"))
    start_worker(rig)
    reaches_worker(rig, "first")
    rig.knarr("access", "keygen", rig.path("spare"))
    switch(rig, "b")
    reaches_worker(rig, "second")
    before = kit()
    rig.knarr("backup", "allow", "far", rig.path("spare"), at="b")
    until(lambda: kit() != before, "the kit has changed")
    keys = {name: content_of(rig.path("b/workers", name)) for name in ("far", "far..2", "server", "server_secret")}
    rig.close()
    for name in NAMES:
        shutil.rmtree(rig.path(name))
    rig.knarr("recover", "--location", rig.path("far"), "--key", rig.path("master.key"), "--config", rig.path("new/ov.conf"),
              "--dir", rig.path("new/data"))
    directory = json.loads(content_of(rig.path("new/ov.conf")))["storage"]["agfs"]["knarr"]["worker_curve_dir"]
    assert {name: content_of(os.path.join(directory, name)) for name in os.listdir(directory)} == keys


@in_cluster(with_worker)
def test_a_new_leader_knows_of_the_unreplicated_files_of_a_former_primary(rig):
    os.mkdir(rig.path("old"))
    with contextlib.closing(Site(rig.programs, rig.path("old"))) as old:
        old.configure([])
        old.start()
        old.write("last", "only here")
        assert old.stop() == 0
    assert rig.await_complete() == "a"
    join(rig, invite(rig, "a"))
    shutil.copytree(old.path("data/viking"), rig.path("far"), dirs_exist_ok=True)
    start_worker(rig)
    rig.write("first", b"x")
    until(lambda: "knarr backup accept far" in rig.knarr("status"), "the advice")
    rig.knarr("backup", "accept", "far")
    expect(rig, "files_unreplicated", "far")
    switch(rig, "b")
    follow(rig, expect(rig, "files_unreplicated", "far"), "knarr backup rescue far", rig.path("rescued"))
    assert content_of(rig.path("rescued/default/resources/last")) == b"only here"


def with_missing_address(rig, name, conf):
    with_worker(rig, name, conf)
    conf["storage"]["agfs"]["knarr"]["worker_endpoint"] = "tcp://100.64.0.5:1935"


@in_cluster(with_missing_address)
def test_a_leader_without_its_address_for_workers_still_serves_its_standbys(rig):
    assert rig.await_complete() == "a"
    expect(rig, "backup_down", "far", "100.64.0.5 is not an address of this machine")
    switch(rig, "b")
    rig.write("after", b"x")

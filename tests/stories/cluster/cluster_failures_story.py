"""The table of failures in docs/reference/cluster.md, row by row."""

import base64
import contextlib
import glob
import http.client
import http.server
import io
import json
import os
import shutil
import signal
import subprocess
import threading
import time

from support import content_of, has, until
from support.cluster import NAMES, Load, cut_links, freeze, in_cluster, kill, partition, restart_etcd, with_worker
from support.processes import stopped_thread


def refusal(act):
    try:
        act()
    except OSError as error:
        return str(error)
    return ""


def put(rig, name, path, content=b"x", timeout=20):
    rig.client(name, timeout).put(io.BytesIO(content), path)


@contextlib.contextmanager
def full_disk(rig, name):
    subprocess.run(["cp", "--sparse=never", "/dev/zero", rig.path(name, "data/fill")], capture_output=True)
    yield
    os.remove(rig.path(name, "data/fill"))


@contextlib.contextmanager
def hung_disk(rig, name):
    subprocess.run(["fsfreeze", "--freeze", rig.path(name, "data")], check=True)
    try:
        yield
    finally:
        subprocess.run(["fsfreeze", "--unfreeze", rig.path(name, "data")], check=True)


@contextlib.contextmanager
def failed_disk(rig, name):
    rig.fail_disk(name)
    yield
    rig.cut_power(name)
    rig.start_node(name)


def survives(rig, faults, of_leader):
    for fault in faults:
        leader = rig.await_complete()
        victim = leader if of_leader else rig.others(leader)[0]
        load = Load(rig, fault.__name__)
        load.await_changes()
        with fault(rig, victim):
            until(lambda: not rig.is_complete(victim), "%s: the node leaves the members" % fault.__name__)
            load.await_changes()
            assert rig.leader() != victim
            if not of_leader:
                has(rig.knarr("status", "--check", code=1), "the node '%s'" % victim)
        rig.revive()
        load.check()


@in_cluster(disks=True)
def test_the_leader_dies_hangs_or_is_cut_off(rig):
    survives(rig, [kill, freeze, partition], True)


@in_cluster(disks=True)
def test_the_leaders_disk_is_full_fails_or_hangs(rig):
    survives(rig, [full_disk, failed_disk, hung_disk], True)


@in_cluster(disks=True)
def test_a_standby_dies_hangs_or_is_full(rig):
    survives(rig, [kill, freeze, hung_disk, full_disk], False)


@in_cluster(with_worker)
def test_the_old_leader_returns_and_sets_its_unacknowledged_changes_aside(rig):
    rig.start_worker()
    old = rig.await_complete()
    rig.write("kept", b"acknowledged")
    rig.write("tree/file", b"stays")
    rig.knarr("wait")
    with partition(rig, old):
        changes = [threading.Thread(target=lambda act=act: refusals.append(refusal(act))) for act in (
            lambda: put(rig, old, "kept", b"no answer"), lambda: put(rig, old, "new", b"no answer"),
            lambda: rig.client(old).mv("tree", "moved"))]
        refusals = []
        for change in changes:
            change.start()
        for change in changes:
            change.join()
        assert all(refusals) and os.path.exists(rig.file(old, "new")), refusals
        assert not os.path.exists(rig.path("far/default/resources/new")), "a backup has a change that the standbys lack"
        rig.write("later", b"")
    rig.await_complete()
    aside = rig.path(old, "data/viking/.knarr-aside/*/default/resources/[kn]*")
    assert [content_of(path) for path in glob.glob(aside)] == [b"no answer"] * 2
    rig.knarr("backup", "prune", old, "--yes")
    until(lambda: not glob.glob(aside), "prune removes these files")
    rig.knarr("cluster", "switch", old)
    assert rig.knarr("cat", "kept", "tree/file") == "acknowledgedstays"
    assert sorted(os.listdir(rig.file(old, ""))) == ["kept", "later", "probe", "tree"]


@in_cluster()
def test_a_woken_leader_answers_no_request(rig):
    """The requests wait in the sockets of the frozen leader."""
    for turn in range(int(os.environ.get("KNARR_ROUNDS", 3))):
        old = rig.await_complete()
        rig.write("file", b"old")
        clients = [rig.client(old) for _ in range(8)]
        for client in clients:
            client.stat("file")
        acts = [lambda client=client: client.open("file").read() for client in clients[:4]]
        acts += [lambda client=client: client.put(io.BytesIO(b"late"), "file") for client in clients[4:]]
        refusals = []
        threads = [threading.Thread(target=lambda act=act: refusals.append(refusal(act))) for act in acts]
        with freeze(rig, old):
            rig.write("file", b"new")
            for thread in threads:
                thread.start()
            time.sleep(0.1)
        for thread in threads:
            thread.join()
        assert all(refusals), (turn, refusals)
        assert rig.knarr("cat", "file") == "new"


@in_cluster()
def test_the_lease_ends_while_the_election_hangs(rig):
    """The leader is cut off, and its election actor cannot resign. So only the end of the lease prevents a stale read."""
    old = rig.await_complete()
    rig.write("file", b"old")
    with stopped_thread(rig.processes["knarrd", old], "election"), partition(rig, old):
        until(lambda: any(not refusal(lambda: put(rig, name, "file", b"new", 1)) for name in rig.others(old)), "a new leader")
        has(refusal(lambda: rig.read(old, "file")), "this server is not serving")


@in_cluster()
def test_only_one_node_is_left(rig):
    leader = rig.await_complete()
    rig.write("file", b"old")
    last, other = rig.others(leader)
    rig.stop(leader)
    rig.stop(other)
    until(lambda: not refusal(lambda: rig.read(last, "file")), "the last node answers reads")
    has(refusal(lambda: put(rig, last, "file")), "must reach two nodes")
    assert rig.read(last, "file") == b"old"
    rig.start_node(other)
    rig.write("file", b"new")


@in_cluster()
def test_a_repeated_removal_waits_for_a_second_node_too(rig):
    """The first attempt has removed the file, but only on the leader."""
    leader = rig.await_complete()
    for name in rig.others(leader):
        rig.stop(name)
    for _ in range(2):
        has(refusal(lambda: rig.client(leader, 20).rm("probe")), "no second node")
        assert not os.path.exists(rig.file(leader, "probe"))
    rig.knarr("wait", "--on", "primary", code=1)
    rig.start_node(name)
    until(lambda: not refusal(lambda: rig.client(leader).rm("probe")), "the removal holds")
    assert not os.path.exists(rig.file(name, "probe"))


@in_cluster()
def test_one_member_of_etcd_dies(rig):
    leader = rig.await_complete()
    load = Load(rig, 1)
    for name in NAMES:
        rig.stop(name, "etcd")
        load.await_changes(600)
        assert rig.leader() == leader
        rig.start_etcd(name)
        load.await_changes(400)
    assert (load.check(), rig.state()["term"]) == (leader, 1)


def etcd_requests(rig, name):
    with rig.net.inside(name):
        return rig.etcd_requests(name)


@in_cluster()
def test_an_idle_cluster_does_not_poll_etcd(rig):
    """A busy machine only lowers the number. Three nodes that poll make 40 requests in a second."""
    def is_quiet():
        started, before = time.monotonic(), sum(etcd_requests(rig, name) for name in NAMES)
        time.sleep(2)
        return sum(etcd_requests(rig, name) for name in NAMES) - before < 9 * (time.monotonic() - started)

    rig.await_complete()
    until(is_quiet, "the nodes only renew their leases")
    restart_etcd(rig, lambda directory: None)
    rig.await_complete()
    until(is_quiet, "the nodes watch again")


@contextlib.contextmanager
def hung_member(rig, name):
    rig.signal(name, signal.SIGSTOP, "etcd")
    yield
    rig.signal(name, signal.SIGCONT, "etcd")


@in_cluster()
def test_the_member_of_etcd_with_the_watches_hangs_or_is_cut_off(rig):
    """The standbys watch at the member that gets their calls. That member reports no change."""
    for fault in hung_member, partition:
        leader = rig.await_complete()
        before = {name: etcd_requests(rig, name) for name in NAMES}
        until(lambda: any(etcd_requests(rig, name) > before[name] + 8 for name in NAMES), "the nodes renew their leases")
        with fault(rig, max(NAMES, key=lambda name: etcd_requests(rig, name) - before[name])):
            rig.stop(leader)
            until(lambda: rig.leader() in rig.others(leader), "%s: a standby leads" % fault.__name__)
        rig.start_node(leader)


def through_proxy(rig, name, conf):
    conf["storage"]["agfs"]["knarr"]["cluster"]["etcd"] = ["http://%s:2379" % rig.net.address("out")]


def fail_over_with_broken_watch(rig, lines):
    """A proxy passes all calls on to etcd. But a watch gets only these lines, and stays open."""
    class Proxy(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            request = self.rfile.read(int(self.headers["Content-Length"]))
            with contextlib.suppress(OSError), contextlib.closing(http.client.HTTPConnection(rig.address("a", "etcd"))) as etcd:
                self.wfile.write(b"HTTP/1.0 200 OK\r\n\r\n")
                if self.path == "/v3/watch":
                    self.wfile.write(lines)
                    self.rfile.read()
                else:
                    etcd.request("POST", self.path, request)
                    self.wfile.write(etcd.getresponse().read())

    with rig.net.inside("out"), http.server.ThreadingHTTPServer(("", 2379), Proxy) as proxy:
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        try:
            rig.start()
            rig.stop(rig.await_complete())
            rig.write("file", b"x")
        finally:
            proxy.shutdown()


@in_cluster(through_proxy, starts=False)
def test_a_watch_misses_all_changes(rig):
    fail_over_with_broken_watch(rig, b'{"result":{"header":{},"created":true}}\n')


@in_cluster(through_proxy, starts=False)
def test_a_compaction_ends_each_watch(rig):
    fail_over_with_broken_watch(rig, b'{"result":{"header":{},"canceled":true,"compact_revision":"9"}}\n')


@in_cluster()
def test_etcd_has_no_majority(rig):
    leader = rig.await_complete()
    for name in "ab":
        rig.stop(name, "etcd")
    until(lambda: "no majority" in refusal(lambda: rig.read(leader, "probe")), "reads are refused")
    has(refusal(lambda: put(rig, leader, "file")), "no majority")
    rig.start_etcd("a")
    rig.write("file", b"x")


@in_cluster(disks=True)
def test_all_nodes_lose_power(rig):
    for seed in range(2):
        load = Load(rig, seed)
        load.await_changes(150)
        rig.cut_power(*NAMES)
        for name in NAMES:
            rig.stop(name, "etcd")
        rig.start()
        load.check()


@in_cluster(with_worker)
def test_only_incomplete_nodes_are_left(rig):
    rig.start_worker()
    assert rig.await_complete() == "a"
    rig.write("early", b"1")
    rig.stop("c")
    rig.write("late", b"2")
    rig.knarr("wait")
    rig.stop("a")
    rig.stop("b")
    rig.replace_disk("b")
    for name in "bc":
        rig.start_node(name)
    until(lambda: "Start 'a', 'b'" in refusal(lambda: rig.read("c", "early")), "the reason names the members")
    has(rig.knarr("cluster", "status", code=1), "missing; has every change", "incomplete")
    has(rig.knarr("cluster", "switch", "b", "--accept-loss", code=1), "is empty")
    has(rig.knarr("cluster", "switch", "c", code=1), "may lack acknowledged changes")
    has(rig.knarr("cluster", "switch", "c", "--accept-loss"), "may be lost")
    rig.start_node("a")
    assert rig.await_complete() == "c"
    assert rig.files("a") == rig.files("c")
    assert [content_of(path) for path in glob.glob(rig.path("a/data/viking/.knarr-aside/*/*/*/late"))] == [b"2"]
    rig.knarr("wait")
    assert content_of(rig.path("far/default/resources/late")) == b"2"


def etcd_forgets(rig, is_set_back):
    """The old record still has the member 'a', which lacks a change."""
    def forget(directory):
        shutil.rmtree(directory)
        if is_set_back:
            os.rename(directory + ".old", directory)

    rig.await_complete()
    restart_etcd(rig, lambda directory: subprocess.run(["cp", "-a", directory, directory + ".old"], check=True))
    rig.await_complete()
    rig.stop("a")
    rig.write("late", b"x")
    restart_etcd(rig, forget)
    rig.start_node("a")
    for name in NAMES:
        until(lambda: "etcd has lost its data" in refusal(lambda: rig.client(name).stat("late")), "no node serves")
    until(lambda: [node["role"] for node in rig.state()["nodes"]] == ["standby"] * 3, "all nodes are known")
    has(rig.knarr("cluster", "switch", "a", code=1), "may lack")
    rig.knarr("cluster", "switch")
    rig.await_complete()
    assert content_of(rig.file("a", "late")) == b"x"


@in_cluster()
def test_etcd_has_lost_its_data(rig):
    etcd_forgets(rig, False)


@in_cluster()
def test_etcd_was_set_back(rig):
    etcd_forgets(rig, True)


def ask_etcd(rig, method, **fields):
    connection = http.client.HTTPConnection(rig.address("a", "etcd"))
    with rig.net.inside("a"):
        connection.request("POST", "/v3/kv/" + method, json.dumps({name: base64.b64encode(value).decode() for name, value in fields.items()}))
    return json.load(connection.getresponse())


@in_cluster()
def test_a_record_in_an_unknown_format_is_refused_and_stays(rig):
    def record():
        return base64.b64decode(ask_etcd(rig, "range", key=key)["kvs"][0]["value"])

    key = b"/knarr/files/record"
    rig.await_complete()
    for name in NAMES:
        rig.stop(name)
    later = json.dumps({**json.loads(record()), "format": "2"}).encode()
    ask_etcd(rig, "put", key=key, value=later)
    rig.start_node("a")
    until(lambda: "has format 2" in rig.log("a"), "the node refuses the record")
    assert record() == later


@in_cluster()
def test_a_write_waits_for_the_slowest_member(rig):
    """If a write waited for any one standby, the slow standby would lead without the last writes."""
    leader = rig.await_complete()
    slow, quick = rig.others(leader)
    load, is_acknowledged = Load(rig, 1), False
    load.await_changes()
    load.stop()  # a pending rename would block the write for another reason
    client = rig.client(leader, 0.5)
    client.stat("probe")
    with cut_links(rig, [(leader, slow)]):
        with contextlib.suppress(OSError):
            client.put(io.BytesIO(b"last"), "last")
            is_acknowledged = True
        rig.stop(leader)
        rig.stop(quick)
        until(lambda: rig.leader() == slow, "the slow standby leads")
    rig.start_node(quick)
    load.check()
    assert not is_acknowledged or rig.read(slow, "last") == b"last"

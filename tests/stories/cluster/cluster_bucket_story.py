"""A cluster with a backup in a bucket. Each node reaches Ceph through a proxy of its own."""

import collections
import json
import os
import shutil
import signal
import threading
import time

from support import has, replace, same, until
from support.buckets import content, objects
from support.cluster import NAMES, Load, restart_etcd, with_bucket
from support.costs import set_time
from support.health import ends_ok, expect, poll, problems

FILES, REMOVALS, REQUESTS_MAX = 20000, 50, 500
READS = "GET", "HEAD"


def await_bucket(rig, seconds=240):
    until(lambda: rig.run("wait", "--timeout", "20").returncode == 0, "the bucket has all changes", seconds)
    return rig.await_complete()


@with_bucket()
def test_a_woken_leader_changes_no_bucket(rig, service, proxies):
    """The refusal reaches a frozen leader, which cannot ask etcd afterwards. A retry is due at once."""
    rig.write("a", b"old")
    old = await_bucket(rig)

    def freeze(method, path):
        if method == "DELETE" and path.endswith("/resources/a"):
            rig.signal(old, signal.SIGSTOP)
            proxies[old].choose_fault = lambda *_: None
            return "refuse"

    proxies[old].choose_fault = freeze
    rig.client(old).rm("a")
    until(lambda: proxies[old].failed and rig.leader() in rig.others(old), "another node leads")
    rig.write("a", b"new")
    until(lambda: service.ask("GET", "/knarr/openviking/default/resources/a")[2] == b"new", "the bucket has the new file")
    for name in rig.others(old):
        rig.net.cut(old, name)
    proxies[old].count()
    rig.signal(old, signal.SIGCONT)
    time.sleep(5)
    assert [request for request in proxies[old].count() if not request.startswith(READS)] == []
    assert content(service, "a") == b"new"


@with_bucket(takeover_scan_s=40)
def test_the_new_leader_repairs_a_late_removal_file_segment_and_marker(rig, service, proxies):
    """Ceph would refuse a late PUT for its condition. So the old leader meets a service without conditions."""
    for name in "removed", "replaced":
        rig.write(name, b"one")
    old = await_bucket(rig)
    late = {}

    def hold(method, path):
        def keep(ask):
            if "if-match" in ask.headers or "if-none-match" in ask.headers:
                return 501, [], b"<Error><Code>NotImplemented</Code></Error>"
            late.setdefault(name, ask)
            threading.Event().wait()

        name = "segment" if ".knarr-manifest/" in path else os.path.basename(path)
        if method not in READS and name in wanted:
            return keep

    proxies[old].choose_fault, wanted = hold, {"removed", "replaced"}
    late_marker = content(service, ".knarr-place", "openviking/")  # a leader writes it only at its start
    rig.client(old).rm("removed")
    until(lambda: "removed" in late, "a removal is in the network")
    rig.write("replaced", b"two")
    until(lambda: "replaced" in late, "a file is in the network")
    wanted.add("segment")
    rig.write("news", b"more")
    until(lambda: "segment" in late, "a segment is in the network")
    rig.stop(old)
    proxies[old].choose_fault = lambda *_: None
    rig.start_node(old)
    for name in "removed", "replaced":
        rig.write(name, b"new")
    await_bucket(rig)
    time.sleep(2)  # a listing has whole seconds
    assert [late[name]()[0] // 100 for name in ("removed", "replaced", "segment")] == [2] * 3
    assert ("removed" in objects(service), content(service, "replaced")) == (False, b"two")
    until(lambda: "removed" in objects(service) and content(service, "replaced") == b"new", "the leader repairs the files")
    assert content(service, "removed") == b"new"
    leader = await_bucket(rig)
    assert list(json.loads(rig.knarr("drill", "--all", "--json"))["notes"]) == ["recovery"]  # the rig has no root key
    # Only now, because a replaced marker also causes a check of the manifest.
    assert service.ask("PUT", "/%s/openviking/.knarr-place" % service.bucket, body=late_marker)[0] == 200
    until(lambda: rig.path(leader).encode() in content(service, ".knarr-place", "openviking/"), "the leader repairs the marker")
    rig.knarr("write", "last", "--content", "x", "--wait")


@with_bucket(takeover_scan_s=30)
def test_the_scan_after_a_failover_looks_up_only_the_objects_with_a_later_upload(rig, service, proxies):
    """A late request that changes only the time leaves the ETag as it is. But the listing shows a new upload."""
    def has_wrong_time():
        headers = service.ask("HEAD", "/%s/%s" % (service.bucket, key))[1]
        return any(name.lower() == "x-amz-meta-mtime" and value == "1" for name, value in headers.items())

    key = "openviking/default/resources/f0"
    for number in range(100):
        rig.write("f%d" % number, b"text")
    old = await_bucket(rig)
    time.sleep(5)  # the scan also looks up the uploads of the old leader's last seconds
    rig.stop(old)
    rig.start_node(old)
    leader = await_bucket(rig)
    proxies[leader].count()
    set_time(service, key, 1)
    until(lambda: not has_wrong_time(), "the leader repairs the time")
    lookups = [request for request in proxies[leader].count() if request.startswith("HEAD") and "/resources/f" in request]
    assert lookups == ["HEAD /%s/%s" % (service.bucket, key)]


def promote_after_loss_of_etcd(rig):
    restart_etcd(rig, shutil.rmtree)
    until(lambda: [node["role"] for node in rig.state()["nodes"]] == ["standby"] * 3, "all nodes are known")
    rig.knarr("cluster", "switch")


def raises_no_alarm(rig):
    leader = await_bucket(rig)
    rig.knarr("verify", at=leader)
    assert [name for name in NAMES if "kind=lost" in rig.log(name)] == []


@with_bucket()
def test_after_a_promotion_a_removed_file_that_the_manifest_only_announces_is_not_lost(rig, service, proxies):
    """The bucket has a file that its manifest only announces, and a client has removed that file since."""
    def cut_after_upload(method, path):
        uploaded.extend([path] * (method == "PUT" and path.endswith("/resources/gone")))
        return "cut" if uploaded and path != uploaded[0] and method not in READS else None

    rig.write("stays", b"x")
    uploaded, old = [], await_bucket(rig)
    proxies[old].choose_fault = cut_after_upload
    rig.write("gone", b"x")
    until(lambda: "gone" in objects(service), "the file has arrived")
    rig.client(old).rm("gone")
    for proxy in proxies.values():
        proxy.choose_fault = lambda *_: "cut"
    promote_after_loss_of_etcd(rig)
    rig.await_complete()
    for proxy in proxies.values():
        proxy.choose_fault = lambda *_: None
    raises_no_alarm(rig)
    assert "gone" not in objects(service)


@with_bucket()
def test_promotions_under_load_lose_no_file_in_the_bucket(rig, service, proxies):
    await_bucket(rig)
    load = Load(rig, 1, clients=2, pause=0.05)
    for _ in range(3):
        load.await_changes(60)
        promote_after_loss_of_etcd(rig)
        rig.await_complete()
    load.check()
    raises_no_alarm(rig)


@with_bucket()
def test_a_failover_with_20_000_files_and_50_pending_removals_needs_at_most_500_requests(rig, service, proxies):
    names = ["d%d/f%d" % (number % 20, number) for number in range(FILES)]
    for name in names:
        os.makedirs(os.path.dirname(rig.path("source", name)), exist_ok=True)
        replace(rig.path("source", name), name)
    rig.await_complete()
    until(lambda: rig.run("put", "-r", "source", "many").returncode == 0, "the files are imported")
    old = await_bucket(rig, 1800)
    proxies[old].choose_fault = lambda *_: "cut"
    rig.write("pending", b"x")  # so each removal needs a prior
    for name in names[:REMOVALS]:
        rig.client(old).rm("many/" + name)

    def stored():
        return {name for name, size in objects(service, "openviking/default/resources/many/").items() if size}

    assert len(stored()) == FILES
    for proxy in proxies.values():
        proxy.count()
    rig.stop(old)
    until(lambda: len(stored()) == FILES - REMOVALS, "the removals arrive")
    until(lambda: not any(objects(service, "openviking/.knarr-prior/").values()), "the priors are gone")
    assert stored() ^ set(names[REMOVALS:]) == set()
    requests = [request for name in rig.others(old) for request in proxies[name].count().elements()]
    kinds = collections.Counter(request.split()[0] + " segment" * (".knarr-manifest" in request) for request in requests)
    print("    %d requests: %s" % (len(requests), dict(kinds)))
    assert len(requests) <= REQUESTS_MAX


@with_bucket()
def test_each_node_adds_the_same_bucket_and_another_keep_days_is_a_problem(rig, service, proxies):
    """The leader has marked the new place before a standby checks that place."""
    assert rig.await_complete() == "a"
    for name in NAMES:
        rig.site.conf = rig.path(name, "ov.conf")
        with rig.net.inside(name):
            rig.site.knarr("backup", "add", "second", "s3://" + service.bucket + "/second", "--s3-endpoint", proxies[name].url,
                           "--access-key", service.key, stdin=service.secret.encode())
        await_bucket(rig)
    ends_ok(rig)
    rig.knarr("config", "set", "backup.second.keep_days", "1", at="c")
    has(poll(rig, lambda: problems(rig), "a problem"), "settings_differ")


@with_bucket()
def test_a_standby_with_a_wrong_secret_for_the_bucket_is_a_problem(rig, service, proxies):
    assert await_bucket(rig) == "a"
    rig.knarr("config", "set", "backup.store.s3.secret_key", "from before the rotation", at="b")
    has(expect(rig, "node_lacks_bucket", "b", "bucket of backup 'store'"), "knarr config reload")
    has(rig.knarr("doctor", at="b", code=1), "the node 'b' cannot use the bucket")
    rig.knarr("config", "set", "backup.store.s3.secret_key", service.secret, at="b")
    ends_ok(rig)


@with_bucket()
def test_a_standby_whose_endpoint_for_the_bucket_hangs_is_a_problem(rig, service, proxies):
    assert await_bucket(rig) == "a"
    proxies["c"].choose_fault = lambda *_: lambda _: threading.Event().wait()
    expect(rig, "node_lacks_bucket", "c", "does not answer")
    proxies["c"].choose_fault = lambda *_: None
    ends_ok(rig)


@with_bucket()
def test_a_bucket_that_is_down_for_all_nodes_is_no_fault_of_a_standby(rig, service, proxies):
    """The backup is paused, so it does not notice the outage. The node c gets the bucket back last."""
    def fails_again(name):
        known = proxies[name].failed.total()
        poll(rig, lambda: same(problems(rig), []) or proxies[name].failed.total() > known + 8, "more failures at " + name)

    assert await_bucket(rig) == "a"
    rig.knarr("backup", "pause", "store")
    for name in NAMES:
        proxies[name].choose_fault = lambda *_: "refuse"
    fails_again("a")
    for name in "ab":
        proxies[name].choose_fault = lambda *_: None
    fails_again("c")
    expect(rig, "node_lacks_bucket", "c")

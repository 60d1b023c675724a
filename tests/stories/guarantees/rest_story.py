"""At rest, nothing polls.

The stories count wakeups. A thread that polls exceeds its limit in every period, and a slow machine only needs more periods.
"""

import collections
import concurrent.futures
import contextlib
import glob
import os
import re
import shutil
import signal
import subprocess
import time

import msgpack
import zmq

from support import REVISION, MIB, TIMEOUT_SECONDS, backup, content_of, needs_private_mounts, until
from support.folders import folder
from support.gateway import addresses, ask, dav, gateway_of, serve
from support.s3_api import serve as serve_s3
from support.trees import URI, make
from support.workers import FAR, Worker

PERIOD_SECONDS = 6  # longer than the time between two reports of a backup or a watcher

# Wakeups in a period. ZeroMQ's threads carry the messages.
REPORTS = {"knarrd backup": 4, "knarrd journal": 4}
HEARTBEATS = {"knarrd hub": 18, "knarr-worker": 18, "knarr-worker backup": 4, "knarr-worker ZMQbg": 30}
WATCHER = {"knarr": 6, "knarr ZMQbg": 6, "knarrd router": 8, "knarrd journal": 8, "knarrd ZMQbg": 36}


def wakeups(pid):
    """Return how often the threads of a process and of its children have slept, by program and name."""
    found = collections.Counter()
    program = content_of("/proc/%d/comm" % pid).decode().strip()
    for task in glob.glob("/proc/%d/task/*" % pid):
        status = content_of(task + "/status").decode()
        name = re.match(r"Name:\t([^/\n]*)", status)[1]
        sleeps = int(re.search(r"\nvoluntary_ctxt_switches:\s*(\d+)", status)[1])
        found[program if name == program else program + " " + name] += sleeps
        for child in content_of(task + "/children").split():
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):  # a replaced gateway
                found += wakeups(int(child))
    return found


def rests(site, limits):
    """Wait for a period in which no thread exceeds its limit of wakeups. The default limit is 0."""
    def count():
        return sum((wakeups(process.pid) for process in site.servers), collections.Counter())

    def has_rested():
        before = count()
        time.sleep(PERIOD_SECONDS)
        busy = {name: more for name, more in (count() - before).items() if more > limits.get(name, 0)}
        if busy:
            print("    not at rest yet:", busy, flush=True)
        return not busy
    until(has_rested, "the threads rest")


def test_in_the_server_and_its_gateways_only_the_report_of_a_backup_wakes_threads(site):
    s3 = serve_s3(site, knarr={"http": True}, server={"port": 0})
    s3.do("PUT", "/photos")
    s3.do("PUT", "/photos/a", b"a")
    s3.connection.close()
    rests(site, REPORTS)


def own_mib(pid):
    """Return the memory of a process, without mapped files."""
    return int(re.search(rb"RssAnon:\s*(\d+)", content_of("/proc/%d/status" % pid))[1]) / 1024


def test_memory_returns_after_a_load(site):
    """Each of the gateway's two HTTP threads may keep 4 MiB more."""
    serve(site)
    limits = {pid: own_mib(pid) + more for pid, more in ((site.servers[0].pid, 5), (gateway_of(site), 5 + 2 * 4))}
    content = os.urandom(12 * MIB)
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        assert set(pool.map(lambda name: dav(site, "PUT", name, content).status, "abcdefgh")) == {201}
    site.in_sync()
    until(lambda: all(own_mib(pid) < mib for pid, mib in limits.items()), "the server and the gateway are small again")
    rests(site, REPORTS)


def test_a_worker_wakes_only_for_heartbeats_and_a_watcher_only_for_its_report(site):
    make(site, {"a": b"a"})
    site.configure([backup("b1", site.path("b1")), FAR], knarr=folder(site))
    site.start()
    Worker(site)
    site.in_sync()
    rests(site, {**REPORTS, **HEARTBEATS, **WATCHER})


def test_the_server_tells_a_watcher_of_orders_and_of_new_settings(site):
    make(site, {"a": b"a"})
    site.configure(knarr=folder(site, external=True))
    site.start()
    with zmq.Context() as context, context.socket(zmq.DEALER) as watcher:
        watcher.linger, watcher.rcvtimeo = 0, 1000 * TIMEOUT_SECONDS
        watcher.connect(site.endpoint())

        def next_tag(*request):
            if request:
                watcher.send(msgpack.packb(request))
            return msgpack.unpackb(watcher.recv_multipart()[0])[0]
        assert next_tag("GREET", 1, "story", "", "", 1, 0, 0, REVISION) == "WELCOME"
        for number, act in enumerate((lambda: site.start_client("wait"), lambda: site.knarr("config", "reload")), 1):
            assert next_tag("FOLDER_REPORT", number, URI, 1, 0, "", "", 0, "", 0, 1, 1, 1, 0, 0, 0, "") == "PAGE"
            act()
            assert next_tag() == "NEWS"


def test_a_request_or_a_change_ends_the_rest_of_the_gateways_monitor(site):
    def get(route):
        return ask(site, "GET", "/api/v1/observer/" + route).result()

    serve(site)
    rests(site, REPORTS)
    site.knarr("backup", "pause", "b1")
    until(lambda: get("backups")["backups"][0]["is_paused"], "the pause is shown")
    rests(site, REPORTS)
    site.write("a", "a")
    before = wakeups(gateway_of(site))["knarr-gateway"]
    until(lambda: wakeups(gateway_of(site))["knarr-gateway"] > before, "the change wakes the monitor")
    until(lambda: any(get("history")["backups"]["b1"]["lag_s"]), "the chart has the lag")
    assert get("history")["backups"]["b1"]["lag_s"][-1] == 0, "the rest is in the chart"


def test_the_metrics_show_a_server_that_begins_to_hang_at_rest(site):
    serve(site)
    rests(site, REPORTS)
    site.servers[-1].send_signal(signal.SIGSTOP)
    try:
        until(lambda: b"\nopenviking_service_readiness 0" in ask(site, "GET", "/metrics").body, "the metrics show the hang")
    finally:
        site.servers[-1].send_signal(signal.SIGCONT)
    until(lambda: b"\nopenviking_service_readiness 1" in ask(site, "GET", "/metrics").body, "the metrics show the return")


def test_a_get_writes_no_access_time(site):
    s3 = serve_s3(site)
    s3.do("PUT", "/photos")
    s3.do("PUT", "/photos/a", b"a")
    site.in_sync()
    path = site.path("data/viking/default/buckets/photos/a")
    os.utime(path, ns=(0, os.stat(path).st_mtime_ns))
    assert (s3.do("GET", "/photos/a").body, os.stat(path).st_atime_ns) == (b"a", 0)


def test_a_change_of_the_groups_replaces_the_gateway(site):
    needs_private_mounts()
    shutil.copy("/etc/group", site.path("group"))
    subprocess.run(["mount", "--bind", site.path("group"), "/etc/group"], check=True)
    try:
        serve(site)
        for count in 1, 2:
            rests(site, REPORTS)
            os.link(site.path("group"), site.path("group-%d" % count))  # the event of a replaced file
            until(lambda: len(addresses(site)) > count, "a new gateway")
    finally:
        subprocess.run(["umount", "/etc/group"], check=True)

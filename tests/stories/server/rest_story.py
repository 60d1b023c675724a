#!/usr/bin/python3
"""At rest, nothing polls.

The stories count wakeups. A thread that polls exceeds its limit in every period, and a slow machine only needs more periods.
"""

import collections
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

import paths  # noqa: F401
from folders_story import URI, folder, make
from http_support import addresses, ask, gateway_of, serve
from remote_story import FAR, Worker
from s3_api_support import serve as serve_s3
from support import TIMEOUT_SECONDS, backup, content_of, main, needs_private_mounts, same, until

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


def server_and_gateways(site):
    s3 = serve_s3(site, knarr={"http": True}, server={"port": 0})
    s3.do("PUT", "/photos")
    s3.do("PUT", "/photos/a", b"a")
    s3.connection.close()
    rests(site, REPORTS)


def worker_and_watcher(site):
    make(site, {"a": b"a"})
    site.configure([backup("b1", site.path("b1")), FAR], knarr=folder(site))
    site.start()
    Worker(site)
    site.in_sync()
    rests(site, {**REPORTS, **HEARTBEATS, **WATCHER})


def watcher_hears_orders(site):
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
        same(next_tag("GREET", 1, "story", "", "", 1), "WELCOME")
        for number, act in enumerate((lambda: site.start_client("wait"), lambda: site.knarr("config", "reload")), 1):
            same(next_tag("FOLDER_REPORT", number, URI, 1, 0, "", "", 0, "", 0, 1, 1, 1, 0, 0, 0, ""), "PAGE")
            act()
            same(next_tag(), "NEWS")


def monitor_wakes(site):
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
    same(get("history")["backups"]["b1"]["lag_s"][-1], 0, "the rest is in the chart")


def hung_server(site):
    serve(site)
    rests(site, REPORTS)
    site.servers[-1].send_signal(signal.SIGSTOP)
    try:
        until(lambda: b"\nopenviking_service_readiness 0" in ask(site, "GET", "/metrics").body, "the metrics show the hang")
    finally:
        site.servers[-1].send_signal(signal.SIGCONT)
    until(lambda: b"\nopenviking_service_readiness 1" in ask(site, "GET", "/metrics").body, "the metrics show the return")


def access_time(site):
    s3 = serve_s3(site)
    s3.do("PUT", "/photos")
    s3.do("PUT", "/photos/a", b"a")
    site.in_sync()
    path = site.path("data/viking/default/buckets/photos/a")
    os.utime(path, ns=(0, os.stat(path).st_mtime_ns))
    same((s3.do("GET", "/photos/a").body, os.stat(path).st_atime_ns), (b"a", 0))


def new_groups(site):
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


stories = [
    ("in the server and its gateways, only the report of a backup wakes threads", server_and_gateways),
    ("a worker wakes only for heartbeats, and a watcher only for its report", worker_and_watcher),
    ("the server tells a watcher of orders and of new settings", watcher_hears_orders),
    ("a request or a change ends the rest of the gateway's monitor", monitor_wakes),
    ("the metrics show a server that begins to hang at rest", hung_server),
    ("a GET writes no access time", access_time),
    ("a change of the groups replaces the gateway", new_groups),
]

if __name__ == "__main__":
    main(stories)

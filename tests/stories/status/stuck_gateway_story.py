"""A gateway whose HTTP threads are stuck does not count as serving, but a full one does."""

import contextlib
import os
import socket
import time
import urllib.parse

from support import has, s3_api, until
from support.gateway import ask, await_gateway, gateway_of, serve
from support.health import codes, ends_ok, expect, follow
from support.processes import children, held, threads_named
from support.receiver import Receiver
from support.region import Home

REST_SECONDS = 6  # after the last ping
STUCK_SECONDS = 30


def http_thread(pid, index):
    until(lambda: len(threads_named(pid, "http")) == 2, "both threads run")
    return threads_named(pid, "http")[index]


def connect(url):
    address = urllib.parse.urlsplit(url)
    return socket.create_connection((address.hostname, address.port))


def test_one_stuck_thread_is_a_problem_until_it_runs_again_or_a_reload_replaces_the_gateway(site):
    s3_api.serve(site, knarr={"http": True}, server={"port": 0})
    await_gateway(site)
    http, s3 = children(site.servers[-1].pid)
    time.sleep(REST_SECONDS)
    with held(http_thread(s3, 1)):
        with held(http_thread(http, 0)):
            expect(site, "api_down", "HTTP API", "is stuck")
            remedy = expect(site, "api_down", "S3 API", "is stuck")
        until(lambda: codes(site) == ["api_down"], "HTTP serves again")
        s3_api.after(site, lambda: follow(site, remedy, "knarr config reload")).do("PUT", "/photos")
    until(lambda: not os.path.exists("/proc/%d" % s3), "the stuck gateway has ended")
    ends_ok(site)


def test_a_stuck_gateway_of_a_region_is_replaced_by_a_restart_of_its_worker(site):
    eu = Home(site).region()
    time.sleep(REST_SECONDS)
    gateway, = (pid for thread in os.listdir("/proc/%d/task" % eu.process.pid) for pid in children(int(thread)))
    with held(http_thread(gateway, 1)):
        until(lambda: "is stuck" in site.status("eu")["region"]["trouble"], "the region reports it", STUCK_SECONDS + 15)
        has(site.status("eu")["region"]["trouble"], "restart the worker")
    eu.stop()
    eu.start()
    ends_ok(site)


def test_a_client_that_waits_in_vain_causes_a_notification(site):
    with Receiver() as receiver:
        serve(site, knarr={"notify_url": receiver.url, "notify_after_s": 1})
        has(receiver.next().text, "OK")
        time.sleep(2 * REST_SECONDS)
        with held(http_thread(gateway_of(site), 0)), held(http_thread(gateway_of(site), 1)), connect(site.url):
            has(receiver.next().text, "is stuck")


def test_a_gateway_without_a_free_connection_is_not_stuck(site):
    site.wrapper = ["prlimit", "--nofile=256"]
    serve(site)
    with contextlib.ExitStack() as stack:
        for _ in range(150):
            stack.enter_context(connect(site.url)).sendall(
                b"PUT /webdav/resources/a HTTP/1.1\r\nHost: localhost\r\nContent-Length: 9\r\n\r\n")
        time.sleep(STUCK_SECONDS)
        assert codes(site) == []
    assert ask(site, "GET", "/health").status == 200

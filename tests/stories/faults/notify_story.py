#!/usr/bin/python3
"""A message when the verdict changes, a ping while everything is healthy, and a disk that may be away."""

import json
import os
import re
import shutil
import signal
import subprocess
import time
import urllib.request

import paths  # noqa: F401
import clock_story
from receiver import Receiver
from services import free_ports
from support import LeftOut, backup, content_of, flaky, has, main, needs_no_worker, same, until

SECRET = "5bf66975-secret"


def start(site, url, **settings):
    site.configure(knarr={"notify_url": url, "notify_after_s": 1, **settings}, server={"port": 0})
    return site.start()


def fail(site):
    site.knarr("backup", "pause", "b1")
    site.write("viking://resources/a", "a")


def children(server):
    return content_of("/proc/%d/task/%d/children" % (server.pid, server.pid)).decode().split()


def with_receiver(story):
    def run(site):
        with Receiver() as receiver:
            story(site, receiver)
        assert SECRET not in site.logged()
    return run


@with_receiver
def ntfy(site, receiver):
    start(site, receiver.url + "/" + SECRET)
    has(receiver.next().text, "OK: 1 backup")
    fail(site)
    same(receiver.next().text, site.knarr("status", "--check", code=1).strip())
    site.knarr("config", "reload")
    until(lambda: "verdict=unhealthy" in site.logged(), "the notifier has the answer")
    site.knarr("backup", "resume", "b1")
    site.stop(signal.SIGKILL)
    site.start()
    has(receiver.next().title, "healthy again")
    same([(post.path, post.priority) for post in receiver.posts], [("/" + SECRET, level) for level in ("min", "high", "default")])


@with_receiver
def healthchecks(site, receiver):
    check = "/ping/" + SECRET
    start(site, receiver.url + check + "/?create=1", notify_repeat_s=1)
    same([receiver.next().path for _ in range(2)], [check + "?create=1"] * 2)
    fail(site)
    until(lambda: "UNHEALTHY" in receiver.next().text, "the fault")
    has(receiver.next().text, "UNHEALTHY")
    has(site.knarr("doctor", "--notify"), "Healthchecks")
    same({(post.path, post.text[:3]) for post in receiver.posts},
         {(check + "?create=1", "OK:"), (check + "/fail?create=1", "UNH"), (check + "/log?create=1", "Thi")})
    receiver.answer = 200, b"OK (not found)"
    has(site.refused("doctor", "--notify"), "did not take")


@with_receiver
def flickers(site, receiver):
    """A script replaces the check, so the story controls each result."""
    results = "+++++" "----" "+++++" "-+-+-+-+-" "++++-" "+++++"
    problem = {"is_problem": True, "code": "backup_down", "subject": "b1", "example": "", "remedy": "wait"}
    os.mkdir(site.path("bin"))
    for name in "knarrd", "knarr-worker":
        shutil.copy(os.path.join(site.programs, name), site.path("bin"))
    site.steer("results", "\n".join(json.dumps({"backups": 1, "pending": n, "items": [] if result == "+" else [{**problem, "text": str(n)}]})
                                  for n, result in enumerate(results, 1)))
    os.chmod(site.steer("bin/knarr", "#!/bin/sh\nhead -1 results; sed -i 1d results"), 0o755)
    site.programs = site.path("bin")
    start(site, receiver.url)
    same([receiver.next().text for _ in range(3)], ["OK: 1 backup, 5 pending", "UNHEALTHY: 23; remedy: wait", "OK: 1 backup, 33 pending"])


@with_receiver
def bad_receiver(site, receiver):
    receiver.answer = 503, b""
    start(site, receiver.url + "/" + SECRET)
    same(receiver.next(), receiver.next())
    has(site.logged(), "notify_failed", "503")
    receiver.answers.clear()
    receiver.next()
    site.write("viking://resources/a", "a", "--wait")
    site.knarr("config", "reload")
    same(site.stop(), 0)
    assert "Timeout" not in site.logged()


@with_receiver
def secret(site, receiver):
    server = start(site, receiver.url + "/first", http=True)
    receiver.next()
    site.write_conf(content_of(site.conf).decode().replace("/first", "/" + SECRET))
    has(site.knarr("config", "reload"), "notify_url", "(another)")
    same(receiver.next().path, "/" + SECRET)
    until(lambda: len(children(server)) == 2, "one gateway and one notifier")
    for child in children(server):
        assert SECRET.encode() not in content_of("/proc/%s/cmdline" % child)
        if b"--notify-for" in content_of("/proc/%s/cmdline" % child).split(b"\0"):
            os.kill(int(child), signal.SIGKILL)
        elif os.geteuid() == 0:
            excerpt = content_of("/proc/%s/fd/0" % child)
            assert b"notify_after_s" in excerpt and SECRET.encode() not in excerpt
    receiver.next()
    has(site.logged(), "notifier_ended")


def real_ntfy(site):
    def messages():
        try:
            return [json.loads(line) for line in urllib.request.urlopen(url + "/json?poll=1")]
        except OSError:
            return None

    if not shutil.which("ntfy"):
        raise LeftOut("needs the server ntfy, from conda-forge")
    address = "127.0.0.1:%d" % free_ports(1)[0]
    url = "http://%s/topic" % address
    site.clients.append(subprocess.Popen(["ntfy", "serve", "--listen-http", address, "--visitor-request-limit-burst", "100000"],
                                         stderr=subprocess.DEVNULL))
    until(lambda: messages() == [], "ntfy answers")
    for count, step in enumerate((lambda: start(site, url), lambda: fail(site), lambda: site.knarr("backup", "resume", "b1"),
                                  lambda: site.knarr("doctor", "--notify")), 1):
        step()
        until(lambda: len(messages()) == count, "message %d" % count)
    same([(message["title"].split(": ")[1], message.get("priority", 3)) for message in messages()],
         [("healthy", 1), ("unhealthy", 4), ("healthy again", 3), ("test", 3)])


# ---- a disk that travels ------------------------------------------------------------------------


def becomes(site, state):
    until(lambda: site.status()["state"] == state, state)
    return site.status()["reason"]


def travels(pauses):
    def story(site):
        needs_no_worker("turns the clock")
        if not clock_story.LIBRARIES:
            raise LeftOut("needs libfaketime")
        port = free_ports(1)[0]
        site.configure([backup("b1", site.path("usb/knarr"), away_days=7)], server={"port": port},
                       knarr={"http": True, "scan_interval_s": 0})
        os.mkdir(site.path("usb"))
        clock_story.start(site, "-30d")
        site.write("viking://resources/a", "a")
        becomes(site, "idle")
        clock_story.set_clock(site, "+0")
        if pauses:
            site.knarr("backup", "pause", "b1")
        os.rename(site.path("usb"), site.path("bag"))
        site.write("viking://resources/b", "b")
        since = re.match(r"away since ([^,]*)", becomes(site, "away"))[1]
        assert abs(time.mktime(time.strptime(since, "%Y-%m-%d %H:%M")) - time.time()) < 7200, since
        same(site.stop(), 0)
        clock_story.start(site, "+6d")
        becomes(site, "away")
        has(site.knarr("status", "--check", "--max-lag", "60"), "OK: ", "backup 'b1' is away since " + since)
        until(lambda: all(line in subprocess.getoutput("curl -s http://127.0.0.1:%d/metrics" % port) for line in (
            'state="away"} 1', 'state="down"} 0', "knarr_ok 1", 'knarr_storage_healthy{storage="b1"} 1')), "the metrics")
        clock_story.set_clock(site, "+8d")
        has(site.knarr("status", "--check", code=1), "backup 'b1' is down", "away since " + since, "was due back")
        site.refused("wait", "--timeout", "0.5")
        has(site.refused("drill"), "'b1' was not seen")
        os.rename(site.path("bag"), site.path("usb"))
        becomes(site, "idle")
    return story


def worker_travels(site):
    needs_no_worker("has its own worker")
    site.configure([{**item, "away_days": 7} for item in site.workers.take([backup("b1", site.path("b1"))])])
    site.start()
    becomes(site, "idle")
    site.workers.stop()
    becomes(site, "away")
    site.knarr("status", "--check")


def never_complete(site):
    site.configure([])
    site.start()
    site.write("viking://resources/a", "a")
    site.configure([backup("b1", site.path("b1"), away_days=7, history=False)])
    site.knarr("config", "reload")
    becomes(site, "idle")
    site.knarr("backup", "pause", "b1")
    has(becomes(site, "down"), "away_days does not apply, because the backup lacks older files")


def broken(site):
    site.configure([{**flaky("b1", site.path("b1"), site.steer("control", "")), "away_days": 7}])
    site.start()
    becomes(site, "idle")
    site.steer("control", "all down")
    site.write("viking://resources/a", "a")
    becomes(site, "down")
    site.knarr("status", "--check", code=1)


if __name__ == "__main__":
    main([
        ("ntfy gets a quiet ping, a loud fault, and the all-clear after a restart", ntfy),
        ("Healthchecks gets no success during a fault", healthchecks),
        ("a short fault sends nothing, and a flickering fault sends one message", flickers),
        ("a failed POST is repeated, and a hung URL holds up nothing", bad_receiver),
        ("a reload changes the URL, which stays secret; a killed notifier returns", secret),
        ("the real ntfy understands the messages", real_ntfy),
        ("an unplugged disk is away for its days, also after a restart", travels(False)),
        ("a paused disk is away for its days", travels(True)),
        ("a worker without a connection is away", worker_travels),
        ("a disk that was never complete is not away", never_complete),
        ("a disk that fails is not away", broken),
    ])

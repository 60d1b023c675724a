"""A message when the verdict changes, a ping while everything is healthy, and a disk that may be away."""

import json
import os
import re
import shutil
import signal
import subprocess
import time
import urllib.request

from services import free_ports
from support import LeftOut, backup, clocks, content_of, flaky, has, needs_no_worker, scene, until
from support.processes import children
from support.receiver import Receiver

SECRET = "5bf66975-secret"


def start(site, url, **settings):
    site.configure(knarr={"notify_url": url, "notify_after_s": 1, **settings}, server={"port": 0})
    return site.start()


def fail(site):
    site.knarr("backup", "pause", "b1")
    site.write("viking://resources/a", "a")


@scene
def with_receiver(site):
    with Receiver() as receiver:
        yield site, receiver
    assert SECRET not in site.logged()


@with_receiver()
def test_ntfy_gets_a_quiet_ping_a_loud_fault_and_the_all_clear_after_a_restart(site, receiver):
    start(site, receiver.url + "/" + SECRET)
    has(receiver.next().text, "OK: 1 backup")
    fail(site)
    assert receiver.next().text == site.knarr("status", "--check", code=1).strip()
    site.knarr("config", "reload")
    until(lambda: "verdict=unhealthy" in site.logged(), "the notifier has the answer")
    site.knarr("backup", "resume", "b1")
    site.stop(signal.SIGKILL)
    site.start()
    has(receiver.next().title, "healthy again")
    assert [(post.path, post.priority) for post in receiver.posts] == [("/" + SECRET, level) for level in ("min", "high", "default")]


@with_receiver()
def test_healthchecks_gets_no_success_during_a_fault(site, receiver):
    check = "/ping/" + SECRET
    start(site, receiver.url + check + "/?create=1", notify_repeat_s=1)
    assert [receiver.next().path for _ in range(2)] == [check + "?create=1"] * 2
    fail(site)
    until(lambda: "UNHEALTHY" in receiver.next().text, "the fault")
    has(receiver.next().text, "UNHEALTHY")
    has(site.knarr("doctor", "--notify"), "Healthchecks")
    assert {(post.path, post.text[:3]) for post in receiver.posts} == \
        {(check + "?create=1", "OK:"), (check + "/fail?create=1", "UNH"), (check + "/log?create=1", "Thi")}
    receiver.answer = 200, b"OK (not found)"
    has(site.refused("doctor", "--notify"), "did not take")


@with_receiver()
def test_a_short_fault_sends_nothing_and_a_flickering_fault_sends_one_message(site, receiver):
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
    assert [receiver.next().text for _ in range(3)] == ["OK: 1 backup, 5 pending", "UNHEALTHY: 23; remedy: wait", "OK: 1 backup, 33 pending"]


@with_receiver()
def test_a_failed_post_is_repeated_and_a_hung_url_holds_up_nothing(site, receiver):
    receiver.answer = 503, b""
    start(site, receiver.url + "/" + SECRET)
    assert receiver.next() == receiver.next()
    has(site.logged(), "notify_failed", "503")
    receiver.answers.clear()
    receiver.next()
    site.write("viking://resources/a", "a", "--wait")
    site.knarr("config", "reload")
    assert site.stop() == 0
    assert "Timeout" not in site.logged()


@with_receiver()
def test_a_reload_changes_the_url_which_stays_secret_a_killed_notifier_returns(site, receiver):
    server = start(site, receiver.url + "/first", http=True)
    receiver.next()
    site.write_conf(content_of(site.conf).decode().replace("/first", "/" + SECRET))
    has(site.knarr("config", "reload"), "notify_url", "(another)")
    assert receiver.next().path == "/" + SECRET
    until(lambda: len(children(server.pid)) == 2, "one gateway and one notifier")
    for child in children(server.pid):
        assert SECRET.encode() not in content_of("/proc/%s/cmdline" % child)
        if b"--notify-for" in content_of("/proc/%s/cmdline" % child).split(b"\0"):
            os.kill(int(child), signal.SIGKILL)
        elif os.geteuid() == 0:
            excerpt = content_of("/proc/%s/fd/0" % child)
            assert b"notify_after_s" in excerpt and SECRET.encode() not in excerpt
    receiver.next()
    has(site.logged(), "notifier_ended")


def test_the_real_ntfy_understands_the_messages(site):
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
    assert [(message["title"].split(": ")[1], message.get("priority", 3)) for message in messages()] == \
        [("healthy", 1), ("unhealthy", 4), ("healthy again", 3), ("test", 3)]


# ---- a disk that travels ------------------------------------------------------------------------


def becomes(site, state):
    until(lambda: site.status()["state"] == state, state)
    return site.status()["reason"]


def travels(site, pauses):
    needs_no_worker("turns the clock")
    if not clocks.LIBRARIES:
        raise LeftOut("needs libfaketime")
    port = free_ports(1)[0]
    site.configure([backup("b1", site.path("usb/knarr"), away_days=7)], server={"port": port},
                   knarr={"http": True, "scan_interval_s": 0})
    os.mkdir(site.path("usb"))
    clocks.start(site, "-30d")
    site.write("viking://resources/a", "a")
    becomes(site, "idle")
    clocks.set_clock(site, "+0")
    if pauses:
        site.knarr("backup", "pause", "b1")
    os.rename(site.path("usb"), site.path("bag"))
    site.write("viking://resources/b", "b")
    since = re.match(r"away since ([^,]*)", becomes(site, "away"))[1]
    assert abs(time.mktime(time.strptime(since, "%Y-%m-%d %H:%M")) - time.time()) < 7200, since
    assert site.stop() == 0
    clocks.start(site, "+6d")
    becomes(site, "away")
    has(site.knarr("status", "--check", "--max-lag", "60"), "OK: ", "backup 'b1' is away since " + since)
    until(lambda: all(line in subprocess.getoutput("curl -s http://127.0.0.1:%d/metrics" % port) for line in (
        'state="away"} 1', 'state="down"} 0', "knarr_ok 1", 'knarr_storage_healthy{storage="b1"} 1')), "the metrics")
    clocks.set_clock(site, "+8d")
    has(site.knarr("status", "--check", code=1), "backup 'b1' is down", "away since " + since, "was due back")
    site.refused("wait", "--timeout", "0.5")
    has(site.refused("drill"), "'b1' was not seen")
    os.rename(site.path("bag"), site.path("usb"))
    becomes(site, "idle")


def test_an_unplugged_disk_is_away_for_its_days_also_after_a_restart(site):
    travels(site, False)


def test_a_paused_disk_is_away_for_its_days(site):
    travels(site, True)


def test_a_worker_without_a_connection_is_away(site):
    needs_no_worker("has its own worker")
    site.configure([{**item, "away_days": 7} for item in site.workers.take([backup("b1", site.path("b1"))])])
    site.start()
    becomes(site, "idle")
    site.workers.stop()
    becomes(site, "away")
    site.knarr("status", "--check")


def test_a_disk_that_was_never_complete_is_not_away(site):
    site.configure([])
    site.start()
    site.write("viking://resources/a", "a")
    site.configure([backup("b1", site.path("b1"), away_days=7, history=False)])
    site.knarr("config", "reload")
    becomes(site, "idle")
    site.knarr("backup", "pause", "b1")
    has(becomes(site, "down"), "away_days does not apply, because the backup lacks older files")


def test_a_disk_that_fails_is_not_away(site):
    site.configure([{**flaky("b1", site.path("b1"), site.steer("control", "")), "away_days": 7}])
    site.start()
    becomes(site, "idle")
    site.steer("control", "all down")
    site.write("viking://resources/a", "a")
    becomes(site, "down")
    site.knarr("status", "--check", code=1)

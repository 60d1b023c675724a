#!/usr/bin/python3
"""`knarr backup pause`, `resume` and `limit`.  A busy machine only makes a transfer slower, so times are lower bounds."""

import os
import signal
import time

import paths  # noqa: F401
import encryption_story
from support import backup, content_of, has, main, same, seconds_of, tree, until

ROOT = "viking://resources/"
KIB = 1 << 10


def at(site, where, name=""):
    return site.path(where, "default/resources", name)


def begin(site, **more):
    site.configure([backup("b1", site.path("b1")), backup("b2", site.path("b2"))], **more)
    site.start()


def paused(site):
    begin(site)
    site.in_sync()
    same(site.knarr("backup", "pause", "b1"), "b1: paused; no limit\n")
    site.stop(signal.SIGKILL)
    site.start()
    site.write(ROOT + "a", "x", "--acks", "1")
    for words in (("write", ROOT + "b", "--content", "x", "--wait"), ("wait",), ("backup", "retry", "--wait")):
        has(site.refused(*words), "b1: paused", "knarr backup resume b1")
    site.configure([backup("b2", site.path("b2")), backup("b1", site.path("b1"))])
    site.knarr("config", "reload")
    site.knarr("wait", "--on", "b2")
    same((site.status("b1")["state"], tree(at(site, "b1"))), ("paused", {}))
    site.knarr("backup", "resume", "b1")
    site.in_sync()
    same((site.status("b1")["state"], tree(at(site, "b1"))), ("idle", {b"a": b"x", b"b": b"x"}))


def paused_and_down(site):
    begin(site)
    site.write(ROOT + "a", "x", "--wait")
    site.in_sync()
    site.knarr("backup", "pause", "b1")
    site.stop()
    os.rename(site.path("b1"), site.path("away"))
    site.start()
    same(site.status("b1")["state"], "paused")
    has(site.knarr("status"), "knarr backup resume b1")
    site.knarr("backup", "resume", "b1")
    until(lambda: site.status("b1")["state"] == "down", "the state is down")
    has(site.status("b1")["reason"], "Is the disk mounted?")
    os.rename(site.path("away"), site.path("b1"))
    until(lambda: site.status("b1")["state"] == "idle", "the disk is found again")


def rate_holds(site):
    """0.1 s of credit and the last piece are free."""
    begin(site)
    same(site.knarr("backup", "limit", "b1", "1M"), "b1: at most 1 MiB/s\n")
    content = os.urandom(900 * KIB)
    assert seconds_of(lambda: site.knarr("put", "-", ROOT + "large", "--wait", stdin=content)) > 0.6
    same(content_of(at(site, "b1", "large")) == content, True)
    os.mkdir(site.path("many"))
    for number in range(30):
        with open(site.path("many", str(number)), "wb") as file:
            file.write(content[:30 * KIB])
    assert seconds_of(lambda: (site.knarr("put", "-r", "many", ROOT + "many"), site.in_sync())) > 0.6


def during_a_file(site):
    """At the first rate, the file would need an hour."""
    encryption_story.begin(site)
    content = os.urandom(4096 * KIB)
    for name in ("sealed", "plain"):
        site.knarr("backup", "limit", name, "1K")
    site.knarr("put", "-", ROOT + "large", stdin=content)
    has(site.knarr("status"), "the rate is at most 1 KiB/s")
    site.knarr("backup", "pause", "plain")
    site.knarr("backup", "limit", "plain", "off")
    site.knarr("backup", "limit", "sealed", "9M")
    site.knarr("wait", "--on", "sealed")
    same(os.path.exists(at(site, "plain", "large")), False)
    same(site.knarr("backup", "resume", "plain"), "plain: resumed; no limit\n")
    site.in_sync()
    site.knarr("verify", "--content")


def by_time_of_day(site):
    def hours(begin, end):
        now = time.gmtime().tm_hour + 5
        return "%d:00-%d:00" % ((now + begin) % 24, (now + end) % 24)

    site.server_environment = {"TZ": "EAST-5"}
    begin(site)
    site.knarr("backup", "limit", "b1", "1K", "--between", hours(3, 22))
    site.knarr("put", "-", ROOT + "free", "--wait", stdin=bytes(4096 * KIB))
    has(site.knarr("backup", "limit", "b1", "1K", "--between", hours(22, 3)), "no limit; from ", "at most 1 KiB/s")
    site.knarr("put", "-", ROOT + "slow", stdin=os.urandom(4096 * KIB))
    has(site.status()["reason"], "at most 1 KiB/s")
    same(site.knarr("backup", "limit", "b1", "--between", "never"), "b1: no limit\n")
    site.in_sync()


def mistakes(site):
    begin(site)
    has(site.refused("backup", "pause", "b3"), "no backup 'b3'")
    for words in (("fast",), ("0",), ("nan",), ("1X",), ("1M", "--between", "8-18"), ("1M", "--between", "8:00-25:00"),
                  ("1M", "--between", "8:00-8:00"), ("--between", "8:00-9:00")):
        site.refused("backup", "limit", "b1", *words, code=2)
    same(site.knarr("backup", "limit", "b1"), "b1: no limit\n")


stories = [
    ("a paused backup needs no disk, and a resume reports a missing disk", paused_and_down),
    ("a pause survives kill -9 and a reload, and waiting clients get the reason", paused),
    ("a rate holds for one large file and for many small files", rate_holds),
    ("a pause and a new rate act within a file", during_a_file),
    ("another rate holds in some hours of the server's day", by_time_of_day),
    ("wrong names, rates and hours are refused", mistakes),
]

if __name__ == "__main__":
    main(stories)

#!/usr/bin/python3
"""`knarr sync pause`, `resume` and `limit`.  A busy machine only makes a transfer slower, so times are lower bounds."""

import os
import signal
import time

import paths  # noqa: F401
import encryption_story
from support import backup, content_of, has, main, same, seconds_of, tree, until

ROOT = "viking://resources/"
KIB = 1 << 10


def at(place, where, name=""):
    return place.path(where, "default/resources", name)


def begin(place, **more):
    place.configure([backup("b1", place.path("b1")), backup("b2", place.path("b2"))], **more)
    place.start()


def paused(place):
    begin(place)
    place.in_sync()
    same(place.knarr("sync", "pause", "b1"), "b1: paused; no limit\n")
    place.stop(signal.SIGKILL)
    place.start()
    place.write(ROOT + "a", "x", "--acks", "1")
    for words in (("write", ROOT + "b", "--content", "x", "--wait"), ("sync", "wait"), ("sync", "retry", "--wait")):
        has(place.refused(*words), "b1: paused", "knarr sync resume b1")
    place.configure([backup("b2", place.path("b2")), backup("b1", place.path("b1"))])
    place.knarr("reload")
    place.knarr("sync", "wait", "--on", "b2")
    same((place.status("b1")["state"], tree(at(place, "b1"))), ("paused", {}))
    place.knarr("sync", "resume", "b1")
    place.in_sync()
    same((place.status("b1")["state"], tree(at(place, "b1"))), ("idle", {b"a": b"x", b"b": b"x"}))


def paused_and_down(place):
    begin(place)
    place.write(ROOT + "a", "x", "--wait")
    place.in_sync()
    place.knarr("sync", "pause", "b1")
    place.stop()
    os.rename(place.path("b1"), place.path("away"))
    place.start()
    same(place.status("b1")["state"], "paused")
    has(place.knarr("sync", "status"), "knarr sync resume b1")
    place.knarr("sync", "resume", "b1")
    until(lambda: place.status("b1")["state"] == "down", "the state is down")
    has(place.status("b1")["reason"], "Is the disk mounted?")
    os.rename(place.path("away"), place.path("b1"))
    until(lambda: place.status("b1")["state"] == "idle", "the disk is found again")


def rate_holds(place):
    """0.1 s of credit and the last piece are free."""
    begin(place)
    same(place.knarr("sync", "limit", "b1", "1M"), "b1: not paused; at most 1 MiB/s\n")
    content = os.urandom(900 * KIB)
    assert seconds_of(lambda: place.knarr("put", "-", ROOT + "large", "--wait", stdin=content)) > 0.6
    same(content_of(at(place, "b1", "large")) == content, True)
    os.mkdir(place.path("many"))
    for number in range(30):
        with open(place.path("many", str(number)), "wb") as file:
            file.write(content[:30 * KIB])
    assert seconds_of(lambda: (place.knarr("put", "-r", "many", ROOT + "many"), place.in_sync())) > 0.6


def during_a_file(place):
    """At the first rate, the file would need an hour."""
    encryption_story.begin(place)
    content = os.urandom(4096 * KIB)
    for name in ("sealed", "plain"):
        place.knarr("sync", "limit", name, "1K")
    place.knarr("put", "-", ROOT + "large", stdin=content)
    has(place.knarr("sync", "status"), "the rate is at most 1 KiB/s")
    place.knarr("sync", "pause", "plain")
    place.knarr("sync", "limit", "plain", "off")
    place.knarr("sync", "limit", "sealed", "9M")
    place.knarr("sync", "wait", "--on", "sealed")
    same(os.path.exists(at(place, "plain", "large")), False)
    place.knarr("sync", "resume", "plain")
    place.in_sync()
    place.knarr("verify", "--content")


def by_time_of_day(place):
    def hours(begin, end):
        now = time.gmtime().tm_hour + 5
        return "%d:00-%d:00" % ((now + begin) % 24, (now + end) % 24)

    place.server_environment = {"TZ": "EAST-5"}
    begin(place)
    place.knarr("sync", "limit", "b1", "1K", "--between", hours(3, 22))
    place.knarr("put", "-", ROOT + "free", "--wait", stdin=bytes(4096 * KIB))
    has(place.knarr("sync", "limit", "b1", "1K", "--between", hours(22, 3)), "no limit; from ", "at most 1 KiB/s")
    place.knarr("put", "-", ROOT + "slow", stdin=os.urandom(4096 * KIB))
    has(place.status()["reason"], "at most 1 KiB/s")
    same(place.knarr("sync", "limit", "b1", "--between", "never"), "b1: not paused; no limit\n")
    place.in_sync()


def mistakes(place):
    begin(place)
    has(place.refused("sync", "pause", "b3"), "no backup 'b3'")
    for words in (("fast",), ("0",), ("nan",), ("1X",), ("1M", "--between", "8-18"), ("1M", "--between", "8:00-25:00"),
                  ("1M", "--between", "8:00-8:00"), ("--between", "8:00-9:00")):
        place.refused("sync", "limit", "b1", *words, code=2)
    same(place.knarr("sync", "limit", "b1"), "b1: not paused; no limit\n")


stories = [
    ("a paused backup needs no disk, and its end shows a missing disk", paused_and_down),
    ("a pause survives kill -9 and a reload, and waiting clients are told", paused),
    ("a rate holds for one large file and for many small files", rate_holds),
    ("a pause and a new rate act within a file", during_a_file),
    ("another rate holds in some hours of the server's day", by_time_of_day),
    ("wrong names, rates and hours are refused", mistakes),
]

if __name__ == "__main__":
    main(stories)

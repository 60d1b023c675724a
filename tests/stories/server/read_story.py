#!/usr/bin/python3
"""Reads from backups: who answers, what is never answered, and who stands in."""

import json
import os
import random
import signal
import time

import paths  # noqa: F401
from support import TIMEOUT_SECONDS, backup, content_of, flaky, has, main, same, tree, until, without_checksums

ROOT = "viking://resources/"
MIB = 1 << 20


def reading(one, priority=10, write=True):
    operations = [{"operation": "read", "priority": priority}]
    if write:
        operations.append({"operation": "write", "priority": 1})
    return dict(one, operations=operations)


def memory(name, **more):
    return {"name": name, "backend": "memory", **more}


def reads(place, name="b1"):
    return place.status(name)["reads"]


def hits(place, name="b1"):
    return reads(place, name)["hits"]


def read(place, uri, *more):
    return place.knarr("read", ROOT + uri, *more)


def mark(place, name, uri, text):
    """Make a copy tell itself apart, behind the server's back."""
    path = without_checksums(place.path(name, "default/resources", uri))
    times = os.stat(path)
    with open(path, "r+") as file:
        file.write(text)
    os.utime(path, ns=(times.st_atime_ns, times.st_mtime_ns))


def without_it(place):
    place.configure([memory("b1"), backup("b2", place.path("b2"))])
    place.start()
    place.write(ROOT + "a", "x", "--wait")
    same(read(place, "a"), "x")
    same([reads(place, name) for name in ("b1", "b2")],
         [{"hits": 0, "misses": 0, "failures": 0, "stale": 0, "rested": 0}] * 2)


def by_priority(place):
    place.configure([reading(backup("b1", place.path("b1")), 20),
                     reading(backup("b2", place.path("b2")), 10),
                     backup("b3", place.path("b3"))])
    place.start()
    place.in_sync()
    place.write(ROOT + "a", "first", "--wait")
    same(read(place, "a"), "first")
    same((hits(place, "b2"), hits(place, "b1")), (1, 0))
    same(json.loads(place.knarr("explain", ROOT + "a", "--json"))["read"], "b2, b1, primary")
    os.unlink(place.path("b2/default/resources/a"))
    same(read(place, "a"), "first")
    same((hits(place, "b2"), reads(place, "b2")["misses"], hits(place, "b1")), (1, 1, 1))
    os.unlink(place.path("b1/default/resources/a"))
    same(read(place, "a"), "first")
    same([hits(place, name) for name in ("b1", "b2", "b3")], [1, 1, 0])


def from_memory(place):
    place.configure([reading(memory("b1"))])
    place.start()
    place.in_sync()
    place.write(ROOT + "a", "x" * 100, "--wait")
    place.knarr("write", ROOT + "large", "-", "--wait", stdin=b"y" * 5 * MIB)
    same(read(place, "a"), "x" * 100)
    same(read(place, "large"), "y" * 5 * MIB)
    same(hits(place) > 5, True)
    same(read(place, "a", "--offset", "98"), "xx")
    place.stop(signal.SIGKILL)
    place.start()
    same(read(place, "a"), "x" * 100)
    place.in_sync()
    before = hits(place)
    same(read(place, "a"), "x" * 100)
    same(hits(place), before + 1)


def never_older(place):
    """A backup that takes nothing: what was acknowledged is read all the same, at once."""
    control = place.say("control", "")
    place.configure([reading(flaky("b1", place.path("b1"), control))])
    place.start()
    place.knarr("mkdir", ROOT + "d")
    place.write(ROOT + "d/a", "one", "--wait")
    place.write(ROOT + "d/b", "bee", "--wait")
    place.write(ROOT + "c", "sea", "--wait")
    same((read(place, "d/a"), hits(place)), ("one", 1))
    place.say("control", "change fail retry io")
    place.write(ROOT + "d/a", "two")
    same(read(place, "d/a"), "two")
    place.knarr("rm", ROOT + "d/b")
    has(place.refused("read", ROOT + "d/b"), "NOT_FOUND")
    place.knarr("mv", ROOT + "d", ROOT + "e")
    has(place.refused("read", ROOT + "d/a"), "NOT_FOUND")
    same(read(place, "e/a"), "two")
    place.knarr("mkdir", ROOT + "d")
    place.write(ROOT + "d/a", "six")
    same(read(place, "d/a"), "six")
    place.knarr("rm", "-r", ROOT + "e")
    has(place.refused("read", ROOT + "e/a"), "NOT_FOUND")
    same(hits(place), 1)
    same(reads(place)["stale"] > 4, True)
    place.stop(signal.SIGKILL)
    place.start()
    has(place.refused("read", ROOT + "d/b"), "NOT_FOUND")
    same(read(place, "d/a"), "six")
    same((hits(place), content_of(place.path("b1/default/resources/d/a"))), (0, b"one"))
    place.say("control", "")
    place.in_sync()
    same((read(place, "d/a"), read(place, "c"), hits(place)), ("six", "sea", 2))


def quarantined(place):
    control = place.say("control", "")
    place.configure([reading(flaky("b1", place.path("b1"), control))],
                    retry_quarantine_after_failures=1, retry_max_retries_per_round=1)
    place.start()
    place.write(ROOT + "bad", "one", "--wait")
    place.say("control", "put fail refused permission_denied path=bad")
    place.write(ROOT + "bad", "two")
    until(lambda: place.status()["dead"] == 1, "the path is dead")
    place.write(ROOT + "good", "x", "--wait")
    same((read(place, "bad"), read(place, "good"), hits(place)), ("two", "x", 1))


def unreachable(place):
    """A copy that fails is skipped, and left alone for a while."""
    control = place.say("control", "")
    place.configure([reading(flaky("b1", place.path("b1"), control), 1),
                     reading(backup("b2", place.path("b2")), 2)])
    place.start()
    place.in_sync()
    place.write(ROOT + "a", "x", "--wait")
    place.say("control", "read fail retry network")
    for _ in range(20):
        same(read(place, "a"), "x")
    same((hits(place, "b1"), hits(place, "b2")), (0, 20))
    same(1 <= reads(place)["failures"] < 10, True)
    place.say("control", "")
    until(lambda: read(place, "a") and hits(place, "b1") > 0, "it is asked again")


def slow(place):
    """One that hangs costs one read its patience, and nobody else anything."""
    control = place.say("control", "")
    place.configure([reading(flaky("b1", place.path("b1"), control), 1)],
                    knarr={"read_patience_ms": 500})
    place.start()
    place.in_sync()
    place.write(ROOT + "a", "x", "--wait")
    place.say("control", "read slow 3600000")
    same(read(place, "a"), "x")
    for _ in range(10):
        same(read(place, "a"), "x")
    same((hits(place), reads(place)["failures"]), (0, 1))
    place.say("control", "")
    until(lambda: read(place, "a") and hits(place) > 0, "it is asked again")


def own_copy(place):
    """Without "write" nothing is sent there, and what is there is served, as the guide says."""
    control = place.say("control", "")
    place.configure([reading(flaky("own", place.path("own"), control), write=False),
                     backup("b1", place.path("b1"))])
    os.makedirs(place.path("own/default/resources"))
    for name in ("both", "only"):
        with open(place.path("own/default/resources", name), "w") as file:
            file.write("the operator's")
    place.start()
    place.write(ROOT + "both", "ours", "--wait")
    place.write(ROOT + "new", "ours", "--wait")
    same(os.path.exists(place.path("own/default/resources/new")), False)
    same([read(place, name) for name in ("both", "only", "new")],
         ["the operator's", "the operator's", "ours"])
    has(place.refused("read", ROOT + "none"), "NOT_FOUND")
    place.say("control", "read fail retry network")
    has(place.refused("read", ROOT + "only"), "UNAVAILABLE", "'own'")
    same(read(place, "new"), "ours")


def half_way(place):
    """The copy breaks in the middle of a large file: the next one goes on."""
    control = place.say("control", "")
    place.configure([reading(flaky("b1", place.path("b1"), control))])
    place.start()
    place.in_sync()
    bytes = random.Random(1).randbytes(64 * MIB)
    place.knarr("write", ROOT + "large", "-", "--wait", stdin=bytes)
    place.say("control", "read slow 10")
    client = place.begin("get", ROOT + "large", place.path("got"))
    until(lambda: hits(place) > 8, "it has begun")
    place.say("control", "read fail retry io")
    same(client.wait(TIMEOUT_SECONDS), 0, client.stderr.read())
    same(content_of(place.path("got")) == bytes, True)
    same((reads(place)["failures"] > 0, hits(place) < 60), (True, True))


def not_served(place, name):
    same(place.status("b1")["held"], 1)
    for consistency in ("fresh", "any", "600000"):
        has(place.refused("read", ROOT + name, "--consistency", consistency), "NOT_FOUND")


def made_whole(place):
    """What a place had before it became a backup that serves reads is not served. What the primary does not have is held:
    it stays there, and no read gets it, however old an answer may be."""
    place.configure([])
    place.start()
    place.write(ROOT + "a", "ours")
    place.stop()
    os.makedirs(place.path("b1/default/resources"))
    for name in ("a", "gone"):
        with open(place.path("b1/default/resources", name), "w") as file:
            file.write("old")
    os.utime(place.path("b1/default/resources/a"), (1, 1))  # a newer version would be set aside
    for serves in (backup("b1", place.path("b1")), reading(backup("b1", place.path("b1"))),
                   reading(backup("b1", place.path("b1")), write=False),
                   reading(backup("b1", place.path("b1")))):
        place.configure([serves])
        place.start()
        if len(serves.get("operations", [1, 2])) == 2:
            same(read(place, "a"), "ours")
            has(place.refused("read", ROOT + "gone"), "NOT_FOUND")
            place.in_sync()
            not_served(place, "gone")
        else:
            place.write(ROOT + "a", "more")
            place.write(ROOT + "a", "ours")
            mark(place, "b1", "a", "mine")
            same(read(place, "a"), "mine")
        same(place.stop(), 0)
    place.start()
    place.in_sync()
    same((read(place, "a"), hits(place)), ("ours", 1))
    not_served(place, "gone")
    same(tree(place.path("b1/default/resources")), {b"a": b"ours", b"gone": b"old"})


def any_version(place):
    """As OpenViking does it, if the configuration asks for it; or up to some age."""
    control = place.say("control", "")
    items = [reading(flaky("b1", place.path("b1"), control))]
    # One failure, and no more until it is told to retry: nobody asks a backup that is down.
    once = {"retry_backoff_base_ms": 600000, "retry_interval_ms": 600000}
    place.configure(items, knarr={"read_consistency": "any"}, **once)
    place.start()
    place.write(ROOT + "a", "one", "--wait")
    place.say("control", "change fail retry io")
    place.write(ROOT + "a", "two")
    same(read(place, "a"), "one")
    place.stop()
    place.configure(items, knarr={"read_consistency": {"max_staleness_ms": 600000}}, **once)
    place.say("control", "")
    place.start()
    place.knarr("sync", "retry")
    place.in_sync()
    place.write(ROOT + "other", "the age of a copy counts from a report of this run", "--wait")
    place.say("control", "change fail retry io")
    place.write(ROOT + "a", "six")
    same(read(place, "a"), "two")
    place.stop()
    place.configure(items, knarr={"read_consistency": {"max_staleness_ms": 1}})
    place.start()
    same(read(place, "a"), "six")


def receipt(place, *words):
    """What `knarr read --json` says of the answer, beside the bytes."""
    done = place.run("read", *words, "--json")
    return json.loads(done.stderr.decode().splitlines()[0])


def asked_otherwise(place):
    """One read asks for what the configuration does not say, and hears what it got."""
    control = place.say("control", "")
    place.configure([reading(flaky("b1", place.path("b1"), control))])
    place.start()
    place.in_sync()
    first = json.loads(place.write(ROOT + "a", "old", "--wait", "--json"))["seq"]
    place.say("control", "change fail retry io")
    second = json.loads(place.write(ROOT + "a", "new", "--json"))["seq"]
    for asked, text, source, seq in (
            ((), "new", "primary", second), (("--consistency", "fresh"), "new", "primary", second),
            (("--consistency", "any"), "old", "b1", first),
            (("--consistency", "600000"), "old", "b1", first),
            (("--consistency", "0"), "new", "primary", second),
            (("--consistency", "any", "--min-seq", str(first)), "old", "b1", first),
            (("--consistency", "any", "--min-seq", str(second)), "new", "primary", second),
            (("--consistency", "primary"), "new", "primary", 0)):
        same(read(place, "a", *asked), text, asked)
        told = receipt(place, ROOT + "a", *asked)
        same((told["source"], told["seq"], told["size"]), (source, seq, 3), asked)
        same((told["stale_ms"] > 0, told["stale_ms"] < 600000), (source == "b1", True), asked)
    for asked in ((), ("--consistency", "primary"), ("--consistency", "any")):
        has(place.refused("read", ROOT + "a", "--min-seq", str(second + 1), *asked),
            "no change %d yet" % (second + 1), "INVALID_ARGUMENT")
    same(place.run("read", ROOT + "a", "--consistency", "newest").returncode, 2)
    place.knarr("get", ROOT + "a", place.path("got"), "--consistency", "any")
    same(content_of(place.path("got")), b"old")
    has(place.knarr("get", ROOT + "a", place.path("got"), "--min-seq", str(second), "--receipt"),
        "source    primary", "seq       %d" % second)
    same(content_of(place.path("got")), b"new")


def own_age(place):
    """Nobody knows how old an operator's own copy is, so it cannot prove that a change is in it."""
    place.configure([reading(backup("own", place.path("own")), write=False)])
    os.makedirs(place.path("own/default/resources"))
    with open(place.path("own/default/resources/a"), "w") as file:
        file.write("the operator's")
    place.start()
    seq = json.loads(place.write(ROOT + "a", "ours", "--json"))["seq"]
    told = receipt(place, ROOT + "a")
    same((told["source"], told["stale_ms"], told["seq"]), ("own", None, 0))
    same(read(place, "a", "--min-seq", str(seq)), "ours")
    same(read(place, "a", "--consistency", "primary"), "ours")


def counted(place):
    """Each read is counted once, and each backup whose turn came."""
    control = place.say("control", "")
    rules = {"excludes": [{"type": "FileExtensionPolicy", "extensions": ["zip"]}]}
    place.configure([dict(reading(memory("b1"), 1), **rules),
                     dict(reading(flaky("b2", place.path("b2"), control), 2), **rules),
                     dict(reading(backup("b3", place.path("b3")), 3), **rules)])
    place.start()
    place.in_sync()
    place.write(ROOT + "a", "x", "--wait")
    place.write(ROOT + "b.zip", "x", "--wait")
    place.knarr("mkdir", ROOT + "d")
    count = 0
    draw = random.Random(3)
    for step in range(150):
        if step % 10 == 0:
            place.say("control", draw.choice(["", "read fail retry network", "change fail retry io"]))
            place.write(ROOT + "a", str(step))
        place.run("read", ROOT + draw.choice(["a", "b.zip", "b.zip", "none", "d"]))
        count += 1
    status = json.loads(place.knarr("sync", "status", "--json"))
    tally = status["read_route_metrics"]
    same(sum(tally.values()), count)
    turns = count
    for one in status["backups"]:
        same(sum(one["reads"].values()), turns, one["reads"])
        turns -= one["reads"]["hits"]
    same(turns, tally["primary_hits"] + tally["redirect_hits"] + tally["misses"])
    same(status["backups"][0]["reads"]["hits"], tally["cache_hits"])
    same(all(tally[name] for name in ("cache_hits", "primary_hits", "misses")), True, tally)


def refused_settings(place):
    for given, said in (("newest", "'newest' is none of"), (1, "is none of"),
                        ({}, "max_staleness_ms: missing"),
                        ({"max_staleness_ms": -1}, "max_staleness_ms"),
                        ({"staleness": 1}, "staleness")):
        place.configure(knarr={"read_consistency": given})
        has(place.run(name="knarrd").stderr.decode(), "read_consistency", said)


DEEDS = ("", "change fail retry io", "change slow 5", "read fail retry io", "all down", "remove fail retry io",
         "remove_tree fail retry io", "rename fail retry io", "change fail retry io path=f1",
         "change fail retry io path=t2", "put lose retry io", "flush fail retry io")


def at_random(place):
    """Many clients write and read the same few files while a backup fails in every way: each read is
    shown what was there then (history_check), and nothing is sent to who only serves reads."""
    control = place.say("control", "")
    place.configure([reading(backup("own", place.path("own")), 1, write=False),
                     reading(flaky("b1", place.path("b1"), control), 2),
                     reading(memory("b2"), 3)], knarr={"backup_in_flight": 16})
    os.makedirs(place.path("own/default/resources"))
    with open(place.path("own/default/resources/only"), "w") as file:
        file.write("the operator's")
    own = tree(place.path("own"))
    place.start()
    clients = place.workload("--reads", "60", "--threads", "6")
    draw = random.Random(7)
    deeds = [deed for _ in range(2) for deed in draw.sample(DEEDS, len(DEEDS))]
    for i, deed in enumerate(deeds):
        place.say("control", deed)
        if i == len(DEEDS):
            place.killed()
        time.sleep(0.2)
    place.say("control", "")
    before = hits(place)
    until(lambda: hits(place) > before, "b1 answers again")
    same((hits(place, "b2") > 0, hits(place, "own")), (True, 0))
    same((read(place, "only"), hits(place, "own")), ("the operator's", 1))
    has(place.judge(clients), " reads ", " violations 0 ")
    same(tree(place.path("own")), own)


stories = [
    ("without a backup that serves reads the primary does", without_it),
    ("the lowest priority is asked first, and the primary last", by_priority),
    ("a memory backup answers, also large files, and again after a restart", from_memory),
    ("what is deleted, older or moved away is never read", never_older),
    ("a path that cannot be brought there is read elsewhere", quarantined),
    ("a copy that fails is skipped for a while", unreachable),
    ("a copy that hangs costs nobody anything", slow),
    ("a backup that only serves reads has what its operator put there", own_copy),
    ("a large read goes on with the next copy", half_way),
    ("a backup is made whole before it serves reads", made_whole),
    ("older versions are read if the configuration asks for it", any_version),
    ("a read may ask for something else, and hears who answered", asked_otherwise),
    ("nobody knows how old an operator's own copy is", own_age),
    ("the counts of reads add up", counted),
    ("a consistency that does not exist is refused", refused_settings),
    ("no read is older than what was acknowledged, whatever happens", at_random),
]

if __name__ == "__main__":
    main(stories)

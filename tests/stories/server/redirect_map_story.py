#!/usr/bin/python3
"""What OpenViking is told of redirected files, and what it says of them itself."""

import json
import os
import shutil
import signal
import time

import paths  # noqa: F401
from disk_story import MIB, Mounted
from read_story import reading
from redirect_story import ROOT, ZIP, away, extensions, files, has_only, put, read_from, redirecting, rule, seen
from support import content_of, flaky, main, replace, same, until

QUICK = {"checkpoint_interval_ms": 100}
MAP = "data/viking/default/resources/.redirect.json"


def entries_of(place, directory=""):
    with open(place.path("data/viking/default/resources", directory, ".redirect.json")) as file:
        return json.load(file)


def told_to_openviking(place):
    """In each directory, as it writes that down itself; and the map goes with the last of them."""
    redirecting(place, ZIP)
    for name in ("a.zip", "b.pdf", "c.txt", "d/e.zip"):
        put(place, name, 3)
    away(place, "a.zip", "b.pdf", "d/e.zip")
    for name in ("a.zip", "b.pdf", "d/e.zip"):
        read_from(place, name, "one, two")
    same(place.stop(), 0)
    found = entries_of(place)
    same((found["version"], sorted(found["entries"])), (1, ["a.zip", "b.pdf"]))
    same(sorted(found["entries"]["a.zip"]["targets"]), ["one", "two"])
    same(list(entries_of(place, "d")["entries"]), ["e.zip"])
    place.start()
    place.knarr("rm", ROOT + "a.zip")
    place.knarr("mv", ROOT + "b.pdf", ROOT + "d/b.pdf")
    place.knarr("mv", ROOT + "d", ROOT + "f")
    same(place.stop(), 0)
    same(os.path.exists(place.path("data/viking/default/resources/.redirect.json")), False)
    same(sorted(entries_of(place, "f")["entries"]), ["b.pdf", "e.zip"])


def without_the_catalog(place):
    """The maps on the primary say what was redirected when all else is lost."""
    redirecting(place, ZIP)
    for name in ("a.zip", "b.txt", "d/e.zip"):
        put(place, name, 3)
    away(place, "a.zip", "d/e.zip")
    for name in ("a.zip", "d/e.zip"):
        read_from(place, name, "one, two")
    same(place.stop(), 0)
    shutil.rmtree(place.path("data/.knarr"))
    place.say("two.control", "all down")
    place.start()
    until(lambda: place.run("read", ROOT + "a.zip").stdout == b"xxx", "it is read again")
    place.say("two.control", "")
    place.in_sync()
    seen(place, **{"a.zip": "xxx", "b.txt": "xxx", "d/e.zip": "xxx"})
    has_only(place, "one", "a.zip", "b.txt", "d/e.zip")
    has_only(place, "rest", "b.txt")
    put(place, "a.zip", 2, "y", "--mode", "append")
    seen(place, **{"a.zip": "xxxyy", "b.txt": "xxx", "d/e.zip": "xxx"})


def when_nobody_can_say(place):
    """A target that is down when the map is read: the map stays, and the next start asks again."""
    redirecting(place, rule(extensions("zip"), "one"))
    put(place, "a.zip", 3)
    put(place, "b.zip", 3)
    away(place, "a.zip", "b.zip")
    same(place.stop(), 0)
    shutil.rmtree(place.path("data/.knarr"))
    place.say("one.control", "all down")
    place.start()
    same(files(place), {})
    put(place, "c.zip", 1)
    place.say("one.control", "")
    away(place, "c.zip")
    place.knarr("reload")
    seen(place, **{"c.zip": "x"})
    same(place.stop(), 0)
    same(sorted(entries_of(place)["entries"]), ["a.zip", "b.zip"])
    place.start()
    until(lambda: files(place) == {"a.zip": 3, "b.zip": 3, "c.zip": 1}, "all are there again")


def away_when_all_was_lost(place):
    """The only one that has a file, and it serves reads: it is not compared with a primary that knows nothing of that."""
    one = reading(flaky("one", place.path("one"), place.say("one.control", "")))
    place.configure([one], agfs={"redirects": [rule(extensions("zip"), "one")]})
    place.start()
    put(place, "a.zip", 3)
    away(place, "a.zip")
    same(place.stop(), 0)
    shutil.rmtree(place.path("data/.knarr"))
    place.say("one.control", "all down")
    place.start()
    place.say("one.control", "")
    place.write(ROOT + "b.txt", "xxx", "--wait")
    place.knarr("reload")
    place.in_sync()
    same(place.stop(), 0)
    place.start()
    place.in_sync()
    seen(place, **{"a.zip": "xxx", "b.txt": "xxx"})


def from_openviking(place):
    """Its own maps, and files that only its backups have; one that it wrote to the primary later."""
    for name, content in (("one/default/resources/a.zip", "old"), ("two/default/resources/a.zip", "old"),
                          ("one/default/resources/b.zip", "older"), ("data/viking/default/resources/b.zip", "new")):
        os.makedirs(os.path.dirname(place.path(name)), exist_ok=True)
        with open(place.path(name), "w") as file:
            file.write(content)
    os.utime(place.path("one/default/resources/b.zip"), (1, 1))
    with open(place.path("data/viking/default/resources/.redirect.json"), "w") as file:
        file.write('{"version":1,"entries":{"a.zip":{"targets":["two","one"]},"b.zip":{"targets":["one"]},'
                   '"../c":{"targets":["one"]},"d.zip":{"targets":[7,"nobody"]},"e.zip":null}}')
    redirecting(place, ZIP)
    until(lambda: place.run("read", ROOT + "a.zip").stdout == b"old", "it can be read")
    seen(place, **{"a.zip": "old", "b.zip": "new"})


def openviking_runs(place):
    """It makes a change elsewhere."""
    os.makedirs(place.path("data/viking/_system"), exist_ok=True)
    replace(place.path("data/viking/_system/.multiwrite.global.json"), '{"version":1,"next_seq":2}')


def left_a_full_disk(place, disk):
    """A file has left the primary, and there was no room to say so in the map."""
    place.say("one.control", "all down")
    place.say("two.control", "all down")
    put(place, "a.zip", 3)
    place.write(ROOT + "b.txt", "xxx")
    same(place.stop(), 0)
    os.link(place.path("data/viking/default/resources/a.zip"), os.path.join(disk.path, ".held"))
    disk.fill()
    place.start()
    place.say("one.control", "")
    place.say("two.control", "")
    away(place, "a.zip")
    time.sleep(5 * QUICK["checkpoint_interval_ms"] / 1000)


def that_could_not_be_written(place):
    """And then OpenViking runs: what the map does not say is there all the same."""
    with Mounted(place, "data/viking", MIB) as disk:
        redirecting(place, ZIP, knarr=QUICK)
        left_a_full_disk(place, disk)
        place.stop()
        disk.empty()
        openviking_runs(place)
        place.start()
        seen(place, **{"a.zip": "xxx", "b.txt": "xxx"})
        same(place.stop(), 0)
        same(list(entries_of(place)["entries"]), ["a.zip"])


def behind_a_crash(place):
    """A start does not take the outdated map for OpenViking's work."""
    with Mounted(place, "data/viking", MIB) as disk:
        redirecting(place, ZIP, knarr=QUICK)
        left_a_full_disk(place, disk)
        place.stop(signal.SIGKILL)
        disk.empty()
        place.start()
        seen(place, **{"a.zip": "xxx", "b.txt": "xxx"})
        same(place.stop(), 0)
        same(list(entries_of(place)["entries"]), ["a.zip"])


def kept_elsewhere(place):
    """Both targets have the file, and the server has ended."""
    redirecting(place, ZIP)
    put(place, "a.zip", 3)
    away(place, "a.zip")
    read_from(place, "a.zip", "one, two")
    same(place.stop(), 0)


def that_makes_no_sense(place):
    """It is set aside and written anew."""
    kept_elsewhere(place)
    replace(place.path(MAP), "{")
    for _ in range(2):
        openviking_runs(place)
        place.start()
        seen(place, **{"a.zip": "xxx"})
        same(place.stop(), 0)


def under_another_name(place):
    """The place is the same, and OpenViking looks for its name."""
    kept_elsewhere(place)
    replace(place.conf, content_of(place.conf).decode().replace('"one"', '"uno"'))
    place.knarr("backup", "rename", "one", "uno", name="knarrd")
    place.start()
    seen(place, **{"a.zip": "xxx"})
    same(place.stop(), 0)
    same(entries_of(place)["entries"], {"a.zip": {"targets": ["uno", "two"]}})


def told_later(place):
    """A target keeps the file long after the other one, and no client changes anything since."""
    redirecting(place, ZIP, knarr=QUICK)
    place.say("one.control", "link fail retry io")
    put(place, "a.zip", 3)
    has_only(place, "primary")
    until(lambda: os.path.exists(place.path(MAP)), "the map is written")
    same(entries_of(place)["entries"], {"a.zip": {"targets": ["two"]}})
    place.say("one.control", "")
    until(lambda: entries_of(place)["entries"] == {"a.zip": {"targets": ["one", "two"]}}, "the map has both targets")


stories = [
    ("OpenViking is told what is redirected", told_to_openviking),
    ("what is redirected outlives the loss of all but the places", without_the_catalog),
    ("a map that nobody can explain stays until somebody can", when_nobody_can_say),
    ("a target that comes back keeps what it alone has", away_when_all_was_lost),
    ("files that OpenViking redirected are there", from_openviking),
    ("no file is lost with a map that could not be written", that_could_not_be_written),
    ("nor when the server was killed then", behind_a_crash),
    ("nor with one that makes no sense", that_makes_no_sense),
    ("maps have the new name of a backup", under_another_name),
    ("a map is written again when one more target keeps a file", told_later),
]

if __name__ == "__main__":
    main(stories)

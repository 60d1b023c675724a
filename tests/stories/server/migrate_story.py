#!/usr/bin/python3
"""plan --apply: files that are there go to where new policies have them."""

import ctypes
import json
import os
import signal

import paths  # noqa: F401
from read_story import reading
from redirect_story import ZIP, extensions, files, has_only, kept, kept_by_both, put, rule
from repair_story import rot
from support import backup, content_of, files_in, flaky, has, main, same, until

FILES = {"a.zip": 3, "d/b.zip": 4, "c.txt": 5, "e.tmp": 6}
NO_TMP = {"type": "FileExtensionPolicy", "extensions": ["tmp"]}


def configure(place, *redirects, excludes=()):
    """Backups "one" and "two" can be steered; the excludes are those of "rest"."""
    place.configure([flaky("one", place.path("one"), place.say("one.control", "")),
                     flaky("two", place.path("two"), place.say("two.control", "")),
                     backup("rest", place.path("rest"), excludes=list(excludes))],
                    agfs={"redirects": list(redirects)})


def begin(place, *redirects, **more):
    configure(place, *redirects, **more)
    place.start()
    for name, size in FILES.items():
        put(place, name, size)
    place.in_sync()


def follow(place, *redirects, **more):
    configure(place, *redirects, **more)
    same(json.loads(place.knarr("reload", "--json"))["status"], "done")


def apply(place, *more):
    return json.loads(place.knarr("plan", "--apply", "--json", *more))


def are(place, **names):
    """Each place has just these files; and clients see all of them."""
    for where, expected in names.items():
        has_only(place, where, *expected.split())
    same(files(place), FILES)
    for name, size in FILES.items():
        same(place.knarr("read", "viking://resources/" + name), "x" * size)


# ---- sentences -------------------------------------------------------------------------------


def there_and_back(place):
    """A reload moves nothing; then all of it moves, to other targets, and back."""
    everything = " ".join(FILES)
    begin(place)
    follow(place, ZIP, excludes=[NO_TMP])
    are(place, primary=everything, one=everything, two=everything, rest=everything)
    same(apply(place, "--wait")["status"], "done")
    are(place, primary="c.txt e.tmp", one=everything, two=everything, rest="c.txt")
    kept_by_both(place, 2)
    follow(place, rule(extensions("zip"), "two"))
    same(apply(place, "--wait")["status"], "done")
    are(place, primary="c.txt e.tmp", one="c.txt e.tmp", two=everything, rest="c.txt e.tmp")
    until(lambda: (kept(place, "one"), kept(place, "two")) == (0, 2), "the old target lets go")
    follow(place)
    same(apply(place, "--wait")["status"], "done")
    are(place, primary=everything, one=everything, two=everything, rest=everything)
    kept_by_both(place, 0)
    same(apply(place, "--wait"), {"status": "done", "moved": 0})


def killed(place):
    """Once begun, it goes on after a crash until all is done; and a target may be down for long."""
    begin(place)
    follow(place, ZIP)
    place.say("two.control", "all down")
    same(apply(place)["status"], "moving")
    place.stop(signal.SIGKILL)
    place.start()
    has_only(place, "primary", "c.txt", "e.tmp")
    place.say("two.control", "")
    until(lambda: b"arranged moved=" in content_of(place.path("log")), "it ends", 60)
    kept_by_both(place, 2)


def damaged_long_ago(place):
    """What a target has is of the right size and time, and rotten: the primary's content counts."""
    begin(place)
    rot(place.path("one/default/resources/a.zip"))
    follow(place, rule(extensions("zip"), "one"))
    same(apply(place, "--wait")["status"], "done")
    are(place, primary="c.txt e.tmp", one=" ".join(FILES), two="c.txt e.tmp", rest="c.txt e.tmp")


def damaged_on_the_next_target(place):
    """The backup "two" misses the first migration, and so still has its old copy for the second."""
    begin(place)
    rot(place.path("two/default/resources/a.zip"))
    place.knarr("sync", "pause", "two")
    follow(place, rule(extensions("zip"), "one"))
    apply(place)
    has_only(place, "primary", "c.txt", "e.tmp")
    follow(place, rule(extensions("zip"), "two"))
    place.knarr("sync", "resume", "two")
    same(apply(place, "--wait")["status"], "done")
    are(place, primary="c.txt e.tmp", one="c.txt e.tmp", two=" ".join(FILES), rest="c.txt e.tmp")
    until(lambda: kept(place, "one") == 0, "the first target has let go")
    same(place.knarr("read", "viking://resources/a.zip"), "xxx")


def old_copy_replaces_a_lost_target(place):
    """No fresh copy can come from a target that is gone."""
    begin(place)
    place.knarr("sync", "pause", "two")
    follow(place, rule(extensions("zip"), "one"))
    apply(place)
    has_only(place, "primary", "c.txt", "e.tmp")
    same(place.stop(), 0)
    place.configure([flaky("two", place.path("two"), place.say("two.control", ""))],
                    agfs={"redirects": [rule(extensions("zip"), "two")]})
    place.start()
    place.knarr("sync", "resume", "two")
    same(apply(place, "--wait")["status"], "done")
    are(place, primary="c.txt e.tmp", two=" ".join(FILES))


def new_backup(place):
    """Without a command: also a directory without a file."""
    old, new = backup("old", place.path("old")), backup("new", place.path("new"))
    place.configure([old])
    place.start()
    put(place, "a", 3)
    place.knarr("mkdir", "viking://resources/empty/below")
    place.in_sync()
    place.configure([old, new])
    same(json.loads(place.knarr("reload", "--json"))["status"], "done")
    place.in_sync()
    has(place.knarr("verify"), "new: 1 file, no findings")
    same(apply(place, "--wait"), {"status": "done", "moved": 0})


def heed_modes():
    """Servers that are started from now on may do no more than their files' modes say, also as root."""
    drop_bound, override, read_search = 24, 1, 2
    for capability in (override, read_search):
        ctypes.CDLL(None).prctl(drop_bound, capability, 0, 0, 0)


def closed(place):
    """All else is compared and arranged, and it is named; what backups have of it stays."""
    heed_modes()
    old, new = backup("old", place.path("old")), reading(backup("new", place.path("new")))
    place.configure([old])
    place.start()
    for name in ("a", "shut/b", "z/c"):
        put(place, name, 3)
    place.in_sync(30)
    shut = place.path("data/viking/default/resources/shut")
    os.chmod(shut, 0)
    place.configure([old, new])
    same(json.loads(place.knarr("reload", "--json"))["status"], "done")
    until(lambda: {"a", "z/c"} <= set(files_in(place.path("new/default/resources"))), "all else is copied", 30)
    has(place.refused("plan", "--apply", "--wait"), "may not look at 1 files", "viking://resources/shut")
    has(place.status("new")["reason"], "shut")
    same(place.status("old")["pending"], 0)
    same(set(files_in(place.path("old/default/resources"))), {"a", "shut/b", "z/c"})
    os.chmod(shut, 0o755)
    place.in_sync(60)
    same(set(files_in(place.path("new/default/resources"))), {"a", "shut/b", "z/c"})
    same(apply(place, "--wait"), {"status": "done", "moved": 0})


stories = [
    ("a directory that may not be listed holds up nothing else", closed),
    ("a new backup gets all that is there", new_backup),
    ("files go to where new policies have them, and back", there_and_back),
    ("a target gets a fresh copy before the primary lets go", damaged_long_ago),
    ("so does the next target, before the first one lets go", damaged_on_the_next_target),
    ("an old copy is used if the first target is gone", old_copy_replaces_a_lost_target),
    ("a kill does not end that, nor a target that is down", killed),
]

if __name__ == "__main__":
    main(stories)

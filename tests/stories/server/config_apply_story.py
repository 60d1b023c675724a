#!/usr/bin/python3
"""config apply moves existing files to the places that the new rules name."""

import ctypes
import json
import os
import signal

import paths  # noqa: F401
from read_story import reading
from redirect_story import ZIP, extensions, files, has_only, content_count, await_both_hold, put, rule
from repair_story import rot
from support import backup, content_of, files_in, flaky, has, main, same, until

FILES = {"a.zip": 3, "d/b.zip": 4, "c.txt": 5, "e.tmp": 6}
NO_TMP = {"type": "FileExtensionPolicy", "extensions": ["tmp"]}


def configure(site, *redirects, excludes=()):
    """Backups "one" and "two" can be steered; the excludes are those of "rest"."""
    site.configure([flaky("one", site.path("one"), site.steer("one.control", "")),
                    flaky("two", site.path("two"), site.steer("two.control", "")),
                    backup("rest", site.path("rest"), excludes=list(excludes))],
                   agfs={"redirects": list(redirects)})


def begin(site, *redirects, **more):
    configure(site, *redirects, **more)
    site.start()
    for name, size in FILES.items():
        put(site, name, size)
    site.in_sync()


def reload(site, *redirects, **more):
    configure(site, *redirects, **more)
    same(json.loads(site.knarr("config", "reload", "--json"))["status"], "done")


def apply(site, *more):
    return json.loads(site.knarr("config", "apply", "--json", *more))


def places_have(site, **names):
    """Assert that each place has exactly these files, and that clients can read all files."""
    for where, expected in names.items():
        has_only(site, where, *expected.split())
    same(files(site), FILES)
    for name, size in FILES.items():
        same(site.knarr("read", "viking://resources/" + name), "x" * size)


# ---- sentences -------------------------------------------------------------------------------


def there_and_back(site):
    """A reload moves nothing. `config apply` moves the files to targets, to other targets, and back."""
    everything = " ".join(FILES)
    begin(site)
    reload(site, ZIP, excludes=[NO_TMP])
    places_have(site, primary=everything, one=everything, two=everything, rest=everything)
    same(apply(site, "--wait")["status"], "done")
    places_have(site, primary="c.txt e.tmp", one=everything, two=everything, rest="c.txt")
    await_both_hold(site, 2)
    reload(site, rule(extensions("zip"), "two"))
    same(apply(site, "--wait")["status"], "done")
    places_have(site, primary="c.txt e.tmp", one="c.txt e.tmp", two=everything, rest="c.txt e.tmp")
    until(lambda: (content_count(site, "one"), content_count(site, "two")) == (0, 2), "the old target lets go")
    reload(site)
    same(apply(site, "--wait")["status"], "done")
    places_have(site, primary=everything, one=everything, two=everything, rest=everything)
    await_both_hold(site, 0)
    same(apply(site, "--wait"), {"status": "done", "moved": 0})


def killed(site):
    begin(site)
    reload(site, ZIP)
    site.steer("two.control", "all down")
    same(site.knarr("config", "apply").split(";")[0], "files and copies are moved in the background")
    same(apply(site)["status"], "moving")
    site.stop(signal.SIGKILL)
    site.start()
    has_only(site, "primary", "c.txt", "e.tmp")
    site.steer("two.control", "")
    until(lambda: b"config_applied moved=" in content_of(site.path("log")), "config apply ends", 60)
    await_both_hold(site, 2)


def damaged_long_ago(site):
    """The target's copy is damaged, but has the right size and time."""
    begin(site)
    rot(site.path("one/default/resources/a.zip"))
    reload(site, rule(extensions("zip"), "one"))
    same(apply(site, "--wait")["status"], "done")
    places_have(site, primary="c.txt e.tmp", one=" ".join(FILES), two="c.txt e.tmp", rest="c.txt e.tmp")


def damaged_on_the_next_target(site):
    """The backup "two" misses the first `config apply`, and so still has its old copy for the second."""
    begin(site)
    rot(site.path("two/default/resources/a.zip"))
    site.knarr("backup", "pause", "two")
    reload(site, rule(extensions("zip"), "one"))
    apply(site)
    has_only(site, "primary", "c.txt", "e.tmp")
    reload(site, rule(extensions("zip"), "two"))
    site.knarr("backup", "resume", "two")
    same(apply(site, "--wait")["status"], "done")
    places_have(site, primary="c.txt e.tmp", one="c.txt e.tmp", two=" ".join(FILES), rest="c.txt e.tmp")
    until(lambda: content_count(site, "one") == 0, "the first target has let go")
    same(site.knarr("read", "viking://resources/a.zip"), "xxx")


def old_copy_replaces_a_lost_target(site):
    """No fresh copy can come from a target that is gone."""
    begin(site)
    site.knarr("backup", "pause", "two")
    reload(site, rule(extensions("zip"), "one"))
    apply(site)
    has_only(site, "primary", "c.txt", "e.tmp")
    same(site.stop(), 0)
    site.configure([flaky("two", site.path("two"), site.steer("two.control", ""))],
                   agfs={"redirects": [rule(extensions("zip"), "two")]})
    site.start()
    site.knarr("backup", "resume", "two")
    same(apply(site, "--wait")["status"], "done")
    places_have(site, primary="c.txt e.tmp", two=" ".join(FILES))


def new_backup(site):
    """No command is needed. Empty directories are copied, too."""
    old, new = backup("old", site.path("old")), backup("new", site.path("new"))
    site.configure([old])
    site.start()
    put(site, "a", 3)
    site.knarr("mkdir", "viking://resources/empty/below")
    site.in_sync()
    site.configure([old, new])
    same(json.loads(site.knarr("config", "reload", "--json"))["status"], "done")
    site.in_sync()
    has(site.knarr("verify"), "new: 1 file, no findings")
    same(apply(site, "--wait"), {"status": "done", "moved": 0})


def drop_root_file_access():
    """Make servers that start from now on obey file modes, also as root."""
    drop_bound, override, read_search = 24, 1, 2
    for capability in (override, read_search):
        ctypes.CDLL(None).prctl(drop_bound, capability, 0, 0, 0)


def unreadable_directory(site):
    """`config apply` names the directory, and the backups keep their copies of its files."""
    drop_root_file_access()
    old, new = backup("old", site.path("old")), reading(backup("new", site.path("new")))
    site.configure([old])
    site.start()
    for name in ("a", "shut/b", "z/c"):
        put(site, name, 3)
    site.in_sync(30)
    shut = site.path("data/viking/default/resources/shut")
    os.chmod(shut, 0)
    site.configure([old, new])
    same(json.loads(site.knarr("config", "reload", "--json"))["status"], "done")
    until(lambda: {"a", "z/c"} <= set(files_in(site.path("new/default/resources"))), "all else is copied", 30)
    has(site.refused("config", "apply", "--wait"), "no permission to read 1 files", "viking://resources/shut")
    has(site.status("new")["reason"], "shut")
    same(site.status("old")["pending"], 0)
    same(set(files_in(site.path("old/default/resources"))), {"a", "shut/b", "z/c"})
    os.chmod(shut, 0o755)
    site.in_sync(60)
    same(set(files_in(site.path("new/default/resources"))), {"a", "shut/b", "z/c"})
    same(apply(site, "--wait"), {"status": "done", "moved": 0})


stories = [
    ("an unreadable directory does not delay other files", unreadable_directory),
    ("a new backup gets all existing files", new_backup),
    ("files move to the places that new rules name, and back", there_and_back),
    ("a target gets a fresh copy before the primary releases the content", damaged_long_ago),
    ("a new target gets a fresh copy before the old target removes the content", damaged_on_the_next_target),
    ("an old copy is used if the first target is gone", old_copy_replaces_a_lost_target),
    ("config apply survives a kill and a target that is down", killed),
]

if __name__ == "__main__":
    main(stories)

#!/usr/bin/python3
"""OpenViking's maps of redirected files (.redirect.json): knarr writes them, and reads only OpenViking's."""

import json
import os
import signal
import time

import paths  # noqa: F401
from disk_story import MIB, Mounted
from read_story import reading
from redirect_story import ROOT, ZIP, await_released, extensions, files, has_only, put, await_read_order, redirecting, rule, clients_see
from support import TIMEOUT_SECONDS, content_of, flaky, main, replace, same, until

QUICK = {"checkpoint_interval_ms": 100}
MAP = "data/viking/default/resources/.redirect.json"


def entries_of(site, directory=""):
    with open(site.path("data/viking/default/resources", directory, ".redirect.json")) as file:
        return json.load(file)


def maps_are_written(site):
    """Each directory has a map in OpenViking's format. The map is removed with its last entry."""
    redirecting(site, ZIP)
    for name in ("a.zip", "b.pdf", "c.txt", "d/e.zip"):
        put(site, name, 3)
    await_released(site, "a.zip", "b.pdf", "d/e.zip")
    for name in ("a.zip", "b.pdf", "d/e.zip"):
        await_read_order(site, name, "one, two")
    same(site.stop(), 0)
    found = entries_of(site)
    same((found["version"], sorted(found["entries"])), (1, ["a.zip", "b.pdf"]))
    same(sorted(found["entries"]["a.zip"]["targets"]), ["one", "two"])
    same(list(entries_of(site, "d")["entries"]), ["e.zip"])
    site.start()
    site.knarr("rm", ROOT + "a.zip")
    site.knarr("mv", ROOT + "b.pdf", ROOT + "d/b.pdf")
    site.knarr("mv", ROOT + "d", ROOT + "f")
    same(site.stop(), 0)
    same(os.path.exists(site.path("data/viking/default/resources/.redirect.json")), False)
    same(sorted(entries_of(site, "f")["entries"]), ["b.pdf", "e.zip"])


def without_the_catalog(site):
    redirecting(site, ZIP)
    for name in ("a.zip", "b.txt", "d/e.zip"):
        put(site, name, 3)
    await_released(site, "a.zip", "d/e.zip")
    for name in ("a.zip", "d/e.zip"):
        await_read_order(site, name, "one, two")
    same(site.stop(), 0)
    site.steer("two.control", "all down")
    site.rebuild_catalog(code=1)
    site.start()
    until(lambda: site.run("read", ROOT + "a.zip").stdout == b"xxx", "the file can be read again")
    site.steer("two.control", "")
    site.in_sync()
    clients_see(site, **{"a.zip": "xxx", "b.txt": "xxx", "d/e.zip": "xxx"})
    has_only(site, "one", "a.zip", "b.txt", "d/e.zip")
    has_only(site, "rest", "b.txt")
    put(site, "a.zip", 2, "y", "--mode", "append")
    clients_see(site, **{"a.zip": "xxxyy", "b.txt": "xxx", "d/e.zip": "xxx"})


def redirect_as_openviking(site, *names):
    """Leave files on the backup "one", and their map on the primary."""
    for directory in "one/default/resources", os.path.dirname(MAP):
        os.makedirs(site.path(directory))
    for name in names:
        replace(site.path("one/default/resources", name), "xxx")
    replace(site.path(MAP), json.dumps({"version": 1, "entries": {name: {"targets": ["one"]} for name in names}}))


def begin_with_one(site, fault):
    """The target serves reads, and has the only copies."""
    one = reading(flaky("one", site.path("one"), site.steer("one.control", fault)))
    site.configure([one], agfs={"redirects": [rule(extensions("zip"), "one")]})


def target_is_down(site):
    """A comparison with the incomplete catalog must not remove the only copies."""
    redirect_as_openviking(site, "a.zip", "b.zip")
    begin_with_one(site, "all down")
    site.start()
    same(files(site), {})
    put(site, "c.zip", 1)
    site.steer("one.control", "")
    site.knarr("config", "reload")
    await_released(site, "c.zip")
    same(site.stop(), 0)
    same(sorted(entries_of(site)["entries"]), ["a.zip", "b.zip"])
    site.start()
    await_released(site, "a.zip", "b.zip", "c.zip")
    clients_see(site, **{"a.zip": "xxx", "b.zip": "xxx", "c.zip": "x"})
    same(site.stop(), 0)
    same(sorted(entries_of(site)["entries"]), ["a.zip", "b.zip", "c.zip"])


def interrupted_import(site):
    """The start dies when it has marked the primary, and again when it has begun the import. No state file of OpenViking is left."""
    redirect_as_openviking(site, "a.zip")
    begin_with_one(site, "")
    for fault in "call=rename path=viking/.knarr-place do=kill-after", "call=open path=resources/.redirect.json do=kill":
        site.server_environment = {"KNARR_FAULT": fault + " when=1"}
        same(site.spawn().wait(TIMEOUT_SECONDS), -signal.SIGKILL, fault)
    site.server_environment = {}
    site.start()
    await_released(site, "a.zip")
    clients_see(site, **{"a.zip": "xxx"})


def own_maps_are_not_read(site):
    """One map names a file that lies on the target, and the other map is damaged."""
    redirect_and_stop(site)
    replace(site.path("one/default/resources/b.zip"), "stray")
    replace(site.path(MAP), '{"version":1,"entries":{"b.zip":{"targets":["one"]}}}')
    replace(site.path("data/viking/default/.redirect.json"), "{")
    site.rebuild_catalog()
    site.start()
    clients_see(site, **{"a.zip": "xxx"})
    same(site.stop(), 0)
    same(list(entries_of(site)["entries"]), ["a.zip"])
    same([name for name in os.listdir(site.path("data/viking/default")) if "redirect" in name], [])


def from_openviking(site):
    """Only OpenViking's backups have a.zip. OpenViking wrote b.zip to the primary later."""
    for name, content in (("one/default/resources/a.zip", "old"), ("two/default/resources/a.zip", "old"),
                          ("one/default/resources/b.zip", "older"), ("data/viking/default/resources/b.zip", "new")):
        os.makedirs(os.path.dirname(site.path(name)), exist_ok=True)
        with open(site.path(name), "w") as file:
            file.write(content)
    os.utime(site.path("one/default/resources/b.zip"), (1, 1))
    with open(site.path("data/viking/default/resources/.redirect.json"), "w") as file:
        file.write('{"version":1,"entries":{"a.zip":{"targets":["two","one"]},"b.zip":{"targets":["one"]},'
                   '"../c":{"targets":["one"]},"d.zip":{"targets":[7,"nobody"]},"e.zip":null}}')
    redirecting(site, ZIP)
    until(lambda: site.run("read", ROOT + "a.zip").stdout == b"old", "the file can be read")
    clients_see(site, **{"a.zip": "old", "b.zip": "new"})


def openviking_runs(site):
    """Leave the trace of a change by OpenViking."""
    os.makedirs(site.path("data/viking/_system"), exist_ok=True)
    replace(site.path("data/viking/_system/.multiwrite.global.json"), '{"version":1,"next_seq":2}')


def redirect_on_a_full_disk(site, disk):
    """Redirect a file while the primary has no space for the map."""
    site.steer("one.control", "all down")
    site.steer("two.control", "all down")
    put(site, "a.zip", 3)
    site.write(ROOT + "b.txt", "xxx")
    same(site.stop(), 0)
    os.link(site.path("data/viking/default/resources/a.zip"), os.path.join(disk.path, ".held"))
    disk.fill()
    site.start()
    site.steer("one.control", "")
    site.steer("two.control", "")
    await_released(site, "a.zip")
    time.sleep(5 * QUICK["checkpoint_interval_ms"] / 1000)


def unwritten_map(site):
    """OpenViking runs before the next start, and the map lacks the file."""
    with Mounted(site, "data/viking", MIB) as disk:
        redirecting(site, ZIP, knarr=QUICK)
        redirect_on_a_full_disk(site, disk)
        site.stop()
        disk.empty()
        openviking_runs(site)
        site.start()
        clients_see(site, **{"a.zip": "xxx", "b.txt": "xxx"})
        same(site.stop(), 0)
        same(list(entries_of(site)["entries"]), ["a.zip"])


def unwritten_map_and_crash(site):
    """A start does not take the outdated map for OpenViking's work."""
    with Mounted(site, "data/viking", MIB) as disk:
        redirecting(site, ZIP, knarr=QUICK)
        redirect_on_a_full_disk(site, disk)
        site.stop(signal.SIGKILL)
        disk.empty()
        site.start()
        clients_see(site, **{"a.zip": "xxx", "b.txt": "xxx"})
        same(site.stop(), 0)
        same(list(entries_of(site)["entries"]), ["a.zip"])


def redirect_and_stop(site):
    """Redirect a file to both targets, and stop the server."""
    redirecting(site, ZIP)
    put(site, "a.zip", 3)
    await_released(site, "a.zip")
    await_read_order(site, "a.zip", "one, two")
    same(site.stop(), 0)


def malformed_map(site):
    """The map is set aside and written again."""
    redirect_and_stop(site)
    replace(site.path(MAP), "{")
    for _ in range(2):
        openviking_runs(site)
        site.start()
        clients_see(site, **{"a.zip": "xxx"})
        same(site.stop(), 0)


def under_another_name(site):
    """The place is the same, and OpenViking looks for its name."""
    redirect_and_stop(site)
    replace(site.conf, content_of(site.conf).decode().replace('"one"', '"uno"'))
    site.knarr("backup", "rename", "one", "uno")
    site.start()
    clients_see(site, **{"a.zip": "xxx"})
    same(site.stop(), 0)
    same(entries_of(site)["entries"], {"a.zip": {"targets": ["uno", "two"]}})


def late_holder(site):
    """The second target gets the file much later, and no client changes anything meanwhile."""
    redirecting(site, ZIP, knarr=QUICK)
    site.steer("one.control", "link fail retry io")
    put(site, "a.zip", 3)
    has_only(site, "primary")
    until(lambda: os.path.exists(site.path(MAP)), "the map is written")
    same(entries_of(site)["entries"], {"a.zip": {"targets": ["two"]}})
    site.steer("one.control", "")
    until(lambda: entries_of(site)["entries"] == {"a.zip": {"targets": ["one", "two"]}}, "the map has both targets")


stories = [
    ("the maps list the redirected files for OpenViking", maps_are_written),
    ("redirected files survive the loss of .knarr", without_the_catalog),
    ("a map stays while its target is down, and the files return with the target", target_is_down),
    ("files that OpenViking redirected can be read", from_openviking),
    ("an interrupted import reads OpenViking's maps at the next start", interrupted_import),
    ("knarr's own maps are written again, and never read", own_maps_are_not_read),
    ("no file is lost with a map that could not be written", unwritten_map),
    ("no file is lost with an unwritten map and a kill", unwritten_map_and_crash),
    ("no file is lost with a malformed map", malformed_map),
    ("maps have the new name of a backup", under_another_name),
    ("a map is written again when a file gets another holder", late_holder),
]

if __name__ == "__main__":
    main(stories)

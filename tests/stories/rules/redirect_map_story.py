"""OpenViking's maps of redirected files (.redirect.json): knarr writes them, and reads only OpenViking's."""

import json
import os
import signal
import time

from support import MIB, ROOT, TIMEOUT_SECONDS, content_of, flaky, replace, until
from support.disks import Mounted
from support.marks import with_each_primary
from support.reads import reading
from support.redirects import (ZIP, await_read_order, await_released, clients_see, extensions, files, has_only, put, redirecting,
                               rule)

QUICK = {"checkpoint_interval_ms": 100}
MAP = "data/viking/default/resources/.redirect.json"


def entries_of(site, directory=""):
    with open(site.path("data/viking/default/resources", directory, ".redirect.json")) as file:
        return json.load(file)


def test_the_maps_list_the_redirected_files_for_openviking(site):
    """Each directory has a map in OpenViking's format. The map is removed with its last entry."""
    redirecting(site, ZIP)
    for name in ("a.zip", "b.pdf", "c.txt", "d/e.zip"):
        put(site, name, 3)
    await_released(site, "a.zip", "b.pdf", "d/e.zip")
    for name in ("a.zip", "b.pdf", "d/e.zip"):
        await_read_order(site, name, "one, two")
    assert site.stop() == 0
    found = entries_of(site)
    assert (found["version"], sorted(found["entries"])) == (1, ["a.zip", "b.pdf"])
    assert sorted(found["entries"]["a.zip"]["targets"]) == ["one", "two"]
    assert list(entries_of(site, "d")["entries"]) == ["e.zip"]
    site.start()
    site.knarr("rm", ROOT + "a.zip")
    site.knarr("mv", ROOT + "b.pdf", ROOT + "d/b.pdf")
    site.knarr("mv", ROOT + "d", ROOT + "f")
    assert site.stop() == 0
    assert not os.path.exists(site.path("data/viking/default/resources/.redirect.json"))
    assert sorted(entries_of(site, "f")["entries"]) == ["b.pdf", "e.zip"]


@with_each_primary
def test_redirected_files_survive_the_loss_of_knarr(site):
    redirecting(site, ZIP)
    for name in ("a.zip", "b.txt", "d/e.zip"):
        put(site, name, 3)
    await_released(site, "a.zip", "d/e.zip")
    for name in ("a.zip", "d/e.zip"):
        await_read_order(site, name, "one, two")
    assert site.stop() == 0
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


def test_a_map_stays_while_its_target_is_down_and_the_files_return_with_the_target(site):
    """A comparison with the incomplete catalog must not remove the only copies."""
    redirect_as_openviking(site, "a.zip", "b.zip")
    begin_with_one(site, "all down")
    site.start()
    assert files(site) == {}
    put(site, "c.zip", 1)
    site.steer("one.control", "")
    site.knarr("config", "reload")
    await_released(site, "c.zip")
    assert site.stop() == 0
    assert sorted(entries_of(site)["entries"]) == ["a.zip", "b.zip"]
    site.start()
    await_released(site, "a.zip", "b.zip", "c.zip")
    clients_see(site, **{"a.zip": "xxx", "b.zip": "xxx", "c.zip": "x"})
    assert site.stop() == 0
    assert sorted(entries_of(site)["entries"]) == ["a.zip", "b.zip", "c.zip"]


def test_an_interrupted_import_reads_openvikings_maps_at_the_next_start(site):
    """The start dies when it has marked the primary, and again when it has begun the import. No state file of OpenViking is left."""
    redirect_as_openviking(site, "a.zip")
    begin_with_one(site, "")
    for fault in "call=rename path=viking/.knarr-place do=kill-after", "call=open path=resources/.redirect.json do=kill":
        site.server_environment = {"KNARR_FAULT": fault + " when=1"}
        assert site.spawn().wait(TIMEOUT_SECONDS) == -signal.SIGKILL, fault
    site.server_environment = {}
    site.start()
    await_released(site, "a.zip")
    clients_see(site, **{"a.zip": "xxx"})


def test_knarrs_own_maps_are_written_again_and_never_read(site):
    """One map names a file that lies on the target, and the other map is damaged."""
    redirect_and_stop(site)
    replace(site.path("one/default/resources/b.zip"), "stray")
    replace(site.path(MAP), '{"version":1,"entries":{"b.zip":{"targets":["one"]}}}')
    replace(site.path("data/viking/default/.redirect.json"), "{")
    site.rebuild_catalog()
    site.start()
    clients_see(site, **{"a.zip": "xxx"})
    assert site.stop() == 0
    assert list(entries_of(site)["entries"]) == ["a.zip"]
    assert [name for name in os.listdir(site.path("data/viking/default")) if "redirect" in name] == []


def test_files_that_openviking_redirected_can_be_read(site):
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
    assert site.stop() == 0
    os.link(site.path("data/viking/default/resources/a.zip"), os.path.join(disk.path, ".held"))
    disk.fill()
    site.start()
    site.steer("one.control", "")
    site.steer("two.control", "")
    await_released(site, "a.zip")
    time.sleep(5 * QUICK["checkpoint_interval_ms"] / 1000)


def test_no_file_is_lost_with_a_map_that_could_not_be_written(site):
    """OpenViking runs before the next start, and the map lacks the file."""
    with Mounted(site, "data/viking", MIB) as disk:
        redirecting(site, ZIP, knarr=QUICK)
        redirect_on_a_full_disk(site, disk)
        site.stop()
        disk.empty()
        openviking_runs(site)
        site.start()
        clients_see(site, **{"a.zip": "xxx", "b.txt": "xxx"})
        assert site.stop() == 0
        assert list(entries_of(site)["entries"]) == ["a.zip"]


def test_no_file_is_lost_with_an_unwritten_map_and_a_kill(site):
    """A start does not take the outdated map for OpenViking's work."""
    with Mounted(site, "data/viking", MIB) as disk:
        redirecting(site, ZIP, knarr=QUICK)
        redirect_on_a_full_disk(site, disk)
        site.stop(signal.SIGKILL)
        disk.empty()
        site.start()
        clients_see(site, **{"a.zip": "xxx", "b.txt": "xxx"})
        assert site.stop() == 0
        assert list(entries_of(site)["entries"]) == ["a.zip"]


def redirect_and_stop(site):
    """Redirect a file to both targets, and stop the server."""
    redirecting(site, ZIP)
    put(site, "a.zip", 3)
    await_released(site, "a.zip")
    await_read_order(site, "a.zip", "one, two")
    assert site.stop() == 0


def test_no_file_is_lost_with_a_malformed_map(site):
    """The map is set aside and written again."""
    redirect_and_stop(site)
    replace(site.path(MAP), "{")
    for _ in range(2):
        openviking_runs(site)
        site.start()
        clients_see(site, **{"a.zip": "xxx"})
        assert site.stop() == 0


def test_maps_have_the_new_name_of_a_backup(site):
    """The place is the same, and OpenViking looks for its name."""
    redirect_and_stop(site)
    replace(site.conf, content_of(site.conf).decode().replace('"one"', '"uno"'))
    site.knarr("backup", "rename", "one", "uno")
    site.start()
    clients_see(site, **{"a.zip": "xxx"})
    assert site.stop() == 0
    assert entries_of(site)["entries"] == {"a.zip": {"targets": ["uno", "two"]}}


def test_a_map_is_written_again_when_a_file_gets_another_holder(site):
    """The second target gets the file much later, and no client changes anything meanwhile."""
    redirecting(site, ZIP, knarr=QUICK)
    site.steer("one.control", "link fail retry io")
    put(site, "a.zip", 3)
    has_only(site, "primary")
    until(lambda: os.path.exists(site.path(MAP)), "the map is written")
    assert entries_of(site)["entries"] == {"a.zip": {"targets": ["two"]}}
    site.steer("one.control", "")
    until(lambda: entries_of(site)["entries"] == {"a.zip": {"targets": ["one", "two"]}}, "the map has both targets")

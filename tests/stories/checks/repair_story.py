"""`knarr verify --repair` repairs wrong copies from a right copy, and reads avoid a damaged copy."""

import json
import os

import pytest

from support import ROOT, TIMEOUT_SECONDS, LeftOut, backup, clocks, content_of, encryption, has, tree, until, without_checksums
from support.damage import LARGE, PRIMARY, QUICK_MAPS, at, await_holders, begin, edit, put, repair, rot, sync_and_restart, verify
from support.health import ends_ok, expect, follow
from support.reads import reading


def test_damaged_and_missing_copies_are_repaired_and_unknown_files_stay(site):
    begin(site)
    for name, content in (("small", b"good"), ("large", LARGE), ("d/gone", b"x"), ("edited", b"ours")):
        put(site, name, content)
    sync_and_restart(site)
    rot(at(site, "b1", "small"))
    rot(at(site, "b2", "large"), -1)
    os.remove(at(site, "b1", "d/gone"))
    os.rmdir(at(site, "b1", "d"))
    edit(at(site, "b2", "edited"), b"theirs")
    with open(at(site, "b1", "extra"), "w") as file:
        file.write("unknown")
    assert repair(site, left={("extra", "b1"): "unknown"}) == \
        {("small", "b1"): "damaged", ("large", "b2"): "damaged", ("d", "b1"): "missing", ("d/gone", "b1"): "missing",
         ("edited", "b2"): "different"}
    wanted = tree(at(site, PRIMARY))
    assert tree(at(site, "b1")) == {**wanted, b"extra": b"unknown"}
    assert [content for name, content in tree(at(site, "b2")).items() if wanted.get(name) != content] == [b"theirs"]
    assert (site.status("b1")["unknown"], site.status("b2")["set_aside"]) == (1, 2)


def test_the_primary_is_repaired_from_the_backup_with_the_recorded_hash(site):
    """A rename reads the damaged bytes, and must not record their hash."""
    begin(site)
    for name, content in (("small", b"good"), ("large", LARGE), ("lost", b"x"), ("old", LARGE[:70000]), ("mode", b"m")):
        put(site, name, content)
    site.knarr("chmod", "600", ROOT + "mode")
    sync_and_restart(site)
    times = os.stat(at(site, PRIMARY, "large")).st_mtime_ns
    for where, name in ((PRIMARY, "small"), ("b1", "small"), (PRIMARY, "large"), (PRIMARY, "old"), (PRIMARY, "mode")):
        rot(at(site, where, name))
    os.remove(at(site, PRIMARY, "lost"))
    site.knarr("mv", ROOT + "old", ROOT + "new", "--wait")
    found = repair(site)
    assert (found["small", "primary"], found["small", "b1"]) == ("damaged",) * 2
    assert found["lost", "primary"] == "missing"
    assert found["new", "primary"] == "damaged"
    site.in_sync()
    site.knarr("verify", "--content")
    assert [content_of(at(site, PRIMARY, name)) for name in ("small", "large", "lost", "mode")] == [b"good", LARGE, b"x", b"m"]
    assert os.stat(at(site, PRIMARY, "large")).st_mtime_ns == times
    assert os.stat(at(site, PRIMARY, "mode")).st_mode & 0o777 == 0o600


def test_a_new_backup_that_misses_a_file_on_the_primary_gets_the_repair_as_its_remedy(site):
    begin(site)
    put(site, "lost", LARGE)
    sync_and_restart(site)
    os.remove(at(site, PRIMARY, "lost"))
    site.knarr("backup", "add", "new", site.path("new"))
    follow(site, expect(site, "copies_failing", "new", "missing on the primary"), "knarr verify --repair --on primary")
    ends_ok(site)
    assert content_of(at(site, "new", "lost")) == LARGE


def test_without_a_copy_that_is_known_to_be_right_nothing_changes(site):
    begin(site)
    for name in ("all", "edited", "blocked", "tagged"):
        put(site, name, b"good")
    sync_and_restart(site)
    for where in (PRIMARY, "b1", "b2"):
        rot(at(site, where, "all"))
    edit(at(site, PRIMARY, "edited"), b"mine")
    mtime_ns = os.stat(at(site, PRIMARY, "tagged")).st_mtime_ns
    edit(at(site, PRIMARY, "tagged"), b"good, with tags")
    os.utime(at(site, PRIMARY, "tagged"), ns=(mtime_ns, mtime_ns))
    os.remove(at(site, "b1", "blocked"))
    os.mkdir(at(site, "b1", "blocked"))
    site.steer("b1/default/resources/blocked/photo", "foreign")
    before = [tree(at(site, where)) for where in (PRIMARY, "b1", "b2")]
    left = {("all", "primary"): "damaged", ("all", "b1"): "damaged", ("all", "b2"): "damaged",
            ("edited", "primary"): "changed", ("tagged", "primary"): "changed", ("blocked", "b1"): "blocked",
            ("blocked/photo", "b1"): "unknown"}
    assert repair(site, left) == {}
    assert [tree(at(site, where)) for where in (PRIMARY, "b1", "b2")] == before
    assert site.stop() == 0
    has(site.refused("verify", "--repair"), "is the server running?")


def test_encrypted_files_are_repaired(site):
    encryption.begin(site)
    for name in ("a", "b", "c"):
        put(site, name, b"good")
    sync_and_restart(site)
    for where, name in ((PRIMARY, "a"), ("sealed", "b"), ("plain", "c")):
        rot(at(site, where, name), -1)
    assert repair(site) == {("a", "primary"): "damaged", ("b", "sealed"): "damaged",
                            ("c", "plain"): "damaged"}
    site.in_sync()
    site.knarr("verify", "--content")


def test_redirected_files_are_repaired(site):
    begin(site, agfs={"redirects": [{"type": "FileExtensionPolicy", "extensions": ["\\.big$"], "target": ["b1", "b2"]}]},
          knarr=QUICK_MAPS)
    put(site, "a.big", b"good")
    await_holders(site, "a.big")
    assert repair(site) == {}
    rot(at(site, "b1", "a.big"))
    assert site.knarr("read", ROOT + "a.big") == "good"
    assert repair(site) == {("a.big", "b1"): "damaged"}
    assert content_of(at(site, "b1", "a.big")) == b"good"
    assert site.knarr("read", ROOT + "a.big") == "good"


def test_a_damaged_copy_without_checksums_on_a_backup_is_not_served(site):
    site.configure([reading(backup("b1", site.path("b1")))], knarr={"read_patience_ms": 1000 * TIMEOUT_SECONDS})
    site.start()
    put(site, "small", b"pay 100")
    put(site, "large", LARGE)
    sync_and_restart(site)
    until(lambda: site.knarr("read", ROOT + "small") and site.status()["reads"]["hits"], "the backup answers")
    rot(without_checksums(at(site, "b1", "small")))
    rot(without_checksums(at(site, "b1", "large")))
    assert site.knarr("read", ROOT + "small") == "pay 100"
    assert site.run("read", ROOT + "large").stdout == LARGE


def test_a_repair_beside_writing_clients_finds_no_fault_and_breaks_no_promise(site):
    site.configure()
    site.start()
    clients = site.workload()
    until(lambda: site.status()["applied"] > 50, "the clients write")
    for _ in range(3):
        result = json.loads(site.run("verify", "--repair", "--json").stdout)
        assert result["found"] == []
    site.check_history(clients)


def test_without_checksums_a_download_takes_a_right_copy_instead_of_a_damaged_primary_or_fails(site):
    begin(site)
    files = {"d/small": b"good", "d/large": LARGE}
    for name, content in {**files, "edited": b"ours", "lost": b"lost"}.items():
        put(site, name, content)
    sync_and_restart(site)
    for where, name in [(where, name) for where in (PRIMARY, "b1") for name in [*files, "lost"]] + [("b2", "lost")]:
        rot(without_checksums(at(site, where, name)))
    edit(at(site, PRIMARY, "edited"), b"mine")
    done = site.run("cat", ROOT + "edited")
    assert (done.returncode, done.stdout) == (0, b"ours")
    has(site.logged(), "warn  edited")
    for words in ("cat", ROOT + "lost"), ("cp", ROOT + "lost", ROOT + "copy"):
        has(site.refused(*words), "is damaged")
    assert not os.path.exists(at(site, PRIMARY, "copy"))
    site.knarr("get", "-r", ROOT + "d", "d")
    assert {name: content_of(site.path(name)) for name in files} == files


def test_without_checksums_a_download_of_a_large_redirected_file_takes_the_right_copy(site):
    site.configure([backup("b1", site.path("b1")), backup("b2", site.path("b2"))],
                   agfs={"redirects": [{"type": "FileExtensionPolicy", "extensions": ["(pdf)"], "target": ["b1", "b2"]}]})
    site.start()
    put(site, "a.pdf", LARGE)
    until(lambda: not os.path.exists(at(site, PRIMARY, "a.pdf")), "the file leaves the primary")
    for damaged in "b1", "b2":
        rot(without_checksums(at(site, damaged, "a.pdf")))
        site.knarr("get", ROOT + "a.pdf", "a.pdf")
        assert content_of(site.path("a.pdf")) == LARGE
        rot(at(site, damaged, "a.pdf"))


@pytest.mark.parametrize("clock", [None, "+1h", "-1h"])
def test_a_scan_removes_the_temporary_files_from_before_the_start(site, clock):
    """A recall, a repair and a backup never repeat the name of a temporary file. A share has a clock of its own."""
    def leave(name):
        for place in PRIMARY, "b1":
            open(at(site, place, name), "w").close()

    if clock and not clocks.LIBRARIES:
        raise LeftOut("needs libfaketime")
    if clock:
        site.server_environment = clocks.fake_clock_environment(site, clock)
    begin(site)
    put(site, "a", b"x")
    leave(".knarr~8000000100000001")
    sync_and_restart(site)
    leave(".knarr~2a")  # as of a write in progress
    assert verify(site) == {}
    for place in PRIMARY, "b1":
        assert sorted(os.listdir(at(site, place, ""))) == [".knarr~2a", "a"]

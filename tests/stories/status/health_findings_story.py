"""The verdict about findings: each kind of finding, and its remedy."""

import glob
import os

from support import MIB, LeftOut, backup, clocks, encryption, flaky, has, needs_no_worker, needs_root, same
from support.damage import PRIMARY, at, edit, put, rot, sync_and_restart, verify
from support.disks import Mounted
from support.health import begin, disk, ends_ok, expect, follow, problems


def with_file(site, *items):
    begin(site, *items)
    put(site, "a", b"good")
    sync_and_restart(site)


def scan(site):
    site.knarr("verify", "--content", code=1)


def test_a_repair_ends_the_problems_of_missing_different_and_damaged_copies(site):
    with_file(site)
    copy = at(site, "b1", "a")
    os.remove(copy)
    scan(site)
    follow(site, expect(site, "files_missing", "b1"), "knarr verify --repair --on b1")
    ends_ok(site)
    os.chmod(copy, 0o601)
    scan(site)
    follow(site, expect(site, "files_different", "b1"), "knarr verify --repair --on b1")
    ends_ok(site)
    rot(copy)
    scan(site)
    follow(site, expect(site, "files_damaged", "b1"), "knarr verify --repair --on b1")
    ends_ok(site, "files_set_aside")
    follow(site, expect(site, "files_set_aside", "b1"), "knarr backup prune b1", "--yes")
    ends_ok(site)


def test_adopt_and_prune_end_the_problems_of_foreign_files(site):
    with_file(site)
    edit(at(site, PRIMARY, "a"), b"mine")
    scan(site)
    follow(site, expect(site, "files_changed", "primary"), "knarr verify --adopt")
    ends_ok(site)
    site.steer(at(site, PRIMARY, "added"), "x")
    scan(site)
    follow(site, expect(site, "files_added", "primary"), "knarr verify --adopt")
    ends_ok(site)
    site.steer(at(site, "b1", "unknown"), "x")
    scan(site)
    follow(site, expect(site, "files_unknown", "b1"), "knarr backup prune b1", "--yes")
    ends_ok(site)


def test_a_directory_in_the_way_of_a_file_is_a_problem(site):
    with_file(site)
    os.remove(at(site, PRIMARY, "a"))
    os.mkdir(at(site, PRIMARY, "a"))
    scan(site)
    remedy = expect(site, "files_blocked", "primary")
    os.rmdir(at(site, PRIMARY, "a"))
    follow(site, remedy, "knarr verify --repair --on primary")
    ends_ok(site)


def test_a_file_that_the_server_cannot_read_is_a_problem(site):
    needs_root()
    site.run_as_nobody()
    with_file(site)
    site.knarr("chmod", "600", "a", "--wait")
    os.chown(at(site, PRIMARY, "a"), 0, 0)
    scan(site)
    remedy = expect(site, "files_unreadable", "primary")
    os.chown(at(site, PRIMARY, "a"), 65534, 65534)
    follow(site, remedy, "knarr verify --content --on primary")
    ends_ok(site)


def test_versions_without_their_key_or_with_damage_are_a_problem(site):
    encryption.begin(site, disk(site, "b1", keep_days=7))
    for content in b"first", b"second":
        put(site, "a", content)
    assert site.stop() == 0
    site.knarr("key", "rotate", "--key-only")
    site.start()
    site.knarr("config", "apply", "--wait")
    assert site.stop() == 0
    os.rename(site.path("keys/master.key.retired"), site.path("safe"))
    site.start()
    site.knarr("key", "audit", code=1)
    remedy = expect(site, "key_missing", "b1")
    os.rename(site.path("safe"), site.path("keys/master.key.retired"))
    follow(site, remedy, "knarr config reload")
    follow(site, remedy, "knarr verify --repair --on b1")
    ends_ok(site)
    rot(min(filter(os.path.getsize, glob.glob(site.path("b1/.knarr-prior/*")))), -1)
    scan(site)
    remedy = expect(site, "versions_damaged", "b1")
    follow(site, remedy, "knarr backup prune b1", "--yes")
    ends_ok(site)


def test_a_recovery_ends_the_problem_of_lost_files(site):
    with_file(site)
    put(site, "lost", b"x")
    assert site.stop() == 0
    os.remove(at(site, PRIMARY, "lost"))
    site.import_without_backups()
    site.start()
    remedy = expect(site, "files_lost", "b1")
    assert site.stop() == 0
    follow(site, remedy, "knarr recover --unlisted")
    site.start()
    ends_ok(site)
    assert site.knarr("read", "lost") == "x"


def test_free_space_brings_the_recovery_point_back(site):
    """The late file fits only without the removed file, which the last recovery point needs."""
    with Mounted(site, "small", 28 * MIB):
        site.steer("small/filler", "x" * 16 * MIB)
        begin(site, backup("b1", site.path("small/b1")))
        put(site, "old", os.urandom(7 * MIB))
        site.in_sync()
        site.knarr("put", "-", "huge", stdin=os.urandom(13 * MIB))
        expect(site, "copies_failing", "b1", "space")
        site.knarr("rm", "old", "--wait")
        put(site, "late", os.urandom(7 * MIB))
        has(expect(site, "no_recovery_point", "b1"), "free some space")
        os.remove(site.path("small/filler"))
        ends_ok(site)


def test_an_overdue_scan_is_a_problem(site):
    """A pause keeps the scheduled scan away."""
    if not clocks.LIBRARIES:
        raise LeftOut("needs libfaketime")
    site.configure()
    clocks.start(site, "+0")
    ends_ok(site)
    site.knarr("backup", "pause", "b1")
    clocks.set_clock(site, "+15d")
    remedy = expect(site, "scan_overdue", "b1")
    follow(site, remedy, "knarr backup resume b1")
    follow(site, remedy, "knarr verify --repair --on b1")
    site.knarr("verify", "--repair", "--on", "primary")  # its own scan may be a minute away
    ends_ok(site)


def test_an_overdue_scan_is_a_note_while_it_catches_up_and_a_problem_once_it_fails(site):
    needs_no_worker("the place is slow on demand")
    if not clocks.LIBRARIES:
        raise LeftOut("needs libfaketime")
    with_file(site, flaky("b1", site.path("b1"), site.steer("control", "")))
    assert site.stop() == 0
    site.steer("control", "read slow 20000 path=/resources/a")
    clocks.start(site, "+21d")
    has(site.knarr("status", "--check"), "OK: ", "b1: the scan is late")
    site.steer("control", "")
    ends_ok(site)

    site.steer("control", "list fail retry io")
    clocks.set_clock(site, "+42d")
    remedy = expect(site, "scan_late", "b1")
    has(site.knarr("verify", "--on", "b1", code=1), "b1: not seen")
    expect(site, "scan_overdue", "b1")
    site.steer("control", "")
    follow(site, remedy, "knarr verify --repair --on b1")
    assert problems(site) == [] and "b1: the scan" not in site.knarr("status", "--check")


def test_a_check_of_one_place_leaves_the_others_alone(site):
    with_file(site, disk(site, "b1"), disk(site, "b2"))
    for place in PRIMARY, "b2":
        rot(at(site, place, "a"))
    same(site.knarr("verify", "--content", "--on", "b1"), "b1: 1 file, no findings\n")
    same(verify(site, "--content", "--on", "b2"), {("a", "b2"): "damaged"})
    same(problems(site), ["files_damaged"])
    same(verify(site, "--content", "--on", "primary"), {("a", "primary"): "damaged"})
    has(site.refused("verify", "--on", "b3"), "there is no backup 'b3'")
    for command in "verify", "wait":
        has(site.refused(command, "--on", "b1", "--on", "b2", code=2), "one backup")
    for place in "primary", "b2":
        follow(site, expect(site, "files_damaged", place), "knarr verify --repair --on " + place)
    ends_ok(site, "files_set_aside", "files_set_aside")

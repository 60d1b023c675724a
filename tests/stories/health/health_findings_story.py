#!/usr/bin/python3
"""The verdict about findings: each kind of finding, and its remedy."""

import glob
import os
import shutil

import paths  # noqa: F401
import clock_story
import encryption_story
from disk_story import Mounted
from health_story import MIB, begin, disk
from health_support import ends_ok, expect, follow
from repair_story import PRIMARY, at, edit, put, rot, settle
from support import LeftOut, backup, has, main, needs_root, same


def with_file(place, *items):
    begin(place, *items)
    put(place, "a", b"good")
    settle(place)


def scan(place):
    place.knarr("verify", "--content", code=1)


def wrong_copies(place):
    with_file(place)
    copy = at(place, "b1", "a")
    os.remove(copy)
    scan(place)
    follow(place, expect(place, "files_missing", "b1"), "knarr verify --repair")
    ends_ok(place)
    os.chmod(copy, 0o601)
    scan(place)
    follow(place, expect(place, "files_different", "b1"), "knarr verify --repair")
    ends_ok(place)
    rot(copy)
    scan(place)
    follow(place, expect(place, "files_damaged", "b1"), "knarr verify --repair")
    ends_ok(place, "files_set_aside")
    follow(place, expect(place, "files_set_aside", "b1"), "knarr prune b1", "--yes")
    ends_ok(place)


def foreign_files(place):
    with_file(place)
    edit(at(place, PRIMARY, "a"), b"mine")
    scan(place)
    follow(place, expect(place, "files_changed", "primary"), "knarr adopt")
    ends_ok(place)
    place.say(at(place, PRIMARY, "added"), "x")
    scan(place)
    follow(place, expect(place, "files_added", "primary"), "knarr adopt")
    ends_ok(place)
    place.say(at(place, "b1", "unknown"), "x")
    scan(place)
    follow(place, expect(place, "files_unknown", "b1"), "knarr prune b1", "--yes")
    ends_ok(place)


def blocked(place):
    with_file(place)
    os.remove(at(place, PRIMARY, "a"))
    os.mkdir(at(place, PRIMARY, "a"))
    scan(place)
    remedy = expect(place, "files_blocked", "primary")
    os.rmdir(at(place, PRIMARY, "a"))
    follow(place, remedy, "knarr verify --repair")
    ends_ok(place)


def unreadable(place):
    needs_root()
    place.nobody()
    with_file(place)
    place.knarr("chmod", "600", "a", "--wait")
    os.chown(at(place, PRIMARY, "a"), 0, 0)
    scan(place)
    remedy = expect(place, "files_unreadable", "primary")
    os.chown(at(place, PRIMARY, "a"), 65534, 65534)
    follow(place, remedy, "knarr verify --content")
    ends_ok(place)


def versions(place):
    encryption_story.begin(place, disk(place, "b1", keep_days=7))
    for content in b"first", b"second":
        put(place, "a", content)
    same(place.stop(), 0)
    place.knarr("key", "rotate")
    place.start()
    place.knarr("plan", "--apply", "--wait")
    same(place.stop(), 0)
    os.rename(place.path("keys/master.key.retired"), place.path("safe"))
    place.start()
    place.knarr("key", "audit", code=1)
    remedy = expect(place, "key_missing", "b1")
    os.rename(place.path("safe"), place.path("keys/master.key.retired"))
    follow(place, remedy, "knarr reload")
    follow(place, remedy, "knarr key audit")
    ends_ok(place)
    rot(min(filter(os.path.getsize, glob.glob(place.path("b1/.knarr-versions/*/default/resources/a/*")))), -1)
    scan(place)
    remedy = expect(place, "versions_damaged", "b1")
    follow(place, remedy, "knarr prune b1 --versions-before", "0s", "--yes")
    follow(place, remedy, "knarr verify --content")
    ends_ok(place)


def lost(place):
    with_file(place)
    put(place, "lost", b"x")
    same(place.stop(), 0)
    shutil.rmtree(place.path("data/.knarr"))
    os.remove(at(place, PRIMARY, "lost"))
    place.start()
    remedy = expect(place, "files_lost", "b1")
    same(place.stop(), 0)
    follow(place, remedy, "knarr restore --unlisted")
    place.start()
    ends_ok(place)
    same(place.knarr("read", "lost"), "x")


def no_whole_point(place):
    """The late file fits only without the removed file, which the last whole point needs."""
    with Mounted(place, "small", 28 * MIB):
        place.say("small/filler", "x" * 16 * MIB)
        begin(place, backup("b1", place.path("small/b1")))
        put(place, "old", os.urandom(7 * MIB))
        place.in_sync()
        place.knarr("put", "-", "huge", stdin=os.urandom(13 * MIB))
        expect(place, "copies_failing", "b1", "space")
        place.knarr("rm", "old", "--wait")
        put(place, "late", os.urandom(7 * MIB))
        has(expect(place, "no_whole_point", "b1"), "free space on b1")
        os.remove(place.path("small/filler"))
        ends_ok(place)


def overdue(place):
    """A pause keeps the scheduled scan away."""
    if not clock_story.LIBRARIES:
        raise LeftOut("needs libfaketime")
    place.configure()
    clock_story.start(place, "+0")
    ends_ok(place)
    place.knarr("sync", "pause", "b1")
    clock_story.turn(place, "+15d")
    remedy = expect(place, "scan_overdue", "b1")
    follow(place, expect(place, "backup_paused", "b1"), "knarr sync resume b1")
    follow(place, remedy, "knarr verify --content")
    ends_ok(place)


main([
    ("a repair ends the problems of missing, different and damaged copies", wrong_copies),
    ("adopt and prune end the problems of foreign files", foreign_files),
    ("a directory in the way of a file is a problem", blocked),
    ("a file that the server cannot read is a problem", unreadable),
    ("versions without their key, or with damage, are a problem", versions),
    ("a restore ends the problem of lost files", lost),
    ("free space brings the whole point back", no_whole_point),
    ("an overdue scan is a problem", overdue),
])

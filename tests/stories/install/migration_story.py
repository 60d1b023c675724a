"""A server migrates the catalog of 1.2 at its first start, and loses nothing if that is interrupted.

tests/actors/catalog/formats_test.c tries every write. Here the kills, the power cuts and the full disk are real.
"""

import contextlib
import glob
import itertools
import os
import shutil
import sqlite3
import subprocess

import pytest
from support import MIB, TIMEOUT_SECONDS, LeftOut, content_of, has, until
from support.calls import needs_strace
from support.disks import Mounted
from support.image import Image, cut, reason_against_images
from support.places import start_is_refused
from support.releases import assert_files, files_of, unpack

CATALOG = "data/.knarr/catalog.db"


def query(site, sql):
    """Ask a copy of the catalog, because SQLite would write to the original."""
    for ending in "", "-wal":
        shutil.copy(site.path(CATALOG + ending), site.path("copy.db" + ending))
    with contextlib.closing(sqlite3.connect(site.path("copy.db"))) as database:
        return list(database.execute(sql))


def format_of(site):
    return query(site, "PRAGMA user_version")[0][0]


def assert_whole(site):
    site.start()
    assert_files(site, files_of("1.2", "plain"))
    assert site.stop() == 0
    assert query(site, "SELECT path, is_append FROM file WHERE is_placeholder") == [(b"/default/resources/copy/photo", 0)]


def unpack_again(site):
    for name in "data/.knarr", "data/viking", "a", "b":
        shutil.rmtree(site.path(name), ignore_errors=True)
    unpack(site, "1.2", "plain")


def kill_at(site, call, number):
    """Kill a starting server before this call on the catalog. Return False if the migration had ended before."""
    needs_strace()
    logged = len(site.logged())
    site.wrapper = ["strace", "-Dfo/dev/null", "-P", site.path(CATALOG), "-P", site.path(CATALOG + "-wal"),
                    f"-etrace={call}", f"-einject={call}:signal=KILL:when={number}"]
    server = site.spawn()
    site.wrapper = []
    until(lambda: server.poll() is not None or "format_migrated" in site.logged()[logged:], "the kill, or the migration")
    server.kill()
    server.wait(TIMEOUT_SECONDS)
    return "format_migrated" not in site.logged()[logged:]


def interrupt_at_each_step(site, afterwards):
    formats = set()
    for call in "pwrite64", "fdatasync":
        for number in itertools.count(1):
            unpack_again(site)
            subprocess.run(["sync", "-f", site.path("data")], check=True)
            was_interrupted = kill_at(site, call, number)
            afterwards()
            formats.add((was_interrupted, format_of(site) > 1))
            assert_whole(site)
            if not was_interrupted:
                break
    assert (True, False) in formats and (False, True) in formats and (False, False) not in formats


def test_a_migrated_catalog_has_the_schema_of_a_new_one(site):
    def schema():
        return format_of(site), sorted(query(site, "SELECT name, sql FROM sqlite_schema WHERE sql IS NOT NULL"))

    site.configure([])
    site.start()
    assert site.stop() == 0
    new = schema()
    unpack_again(site)
    assert format_of(site) == 1
    assert_whole(site)
    assert schema() == new and site.logged().count("format_migrated") == 1


def test_commands_that_only_read_leave_the_old_format(site):
    unpack(site, "1.2", "plain")
    before = [content_of(site.path(CATALOG + ending)) for ending in ("", "-wal")]
    site.knarr("doctor")
    has(site.knarr("drill", "a"), "a recovery would bring 6 files")
    has(site.knarr("config", "plan", "ov.conf"), "of 6 files, 92130 bytes")
    site.knarr("recover", "--from", "a", "--to", "saved")
    assert content_of(site.path("saved/default/resources/kept.txt")) == b"second"
    assert [content_of(site.path(CATALOG + ending)) for ending in ("", "-wal")] == before


def test_a_kill_at_any_step_loses_nothing(site):
    interrupt_at_each_step(site, lambda: None)


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["ext4", "xfs"])
def test_a_power_cut_at_any_step_loses_nothing(site, kind):
    def cut_power():
        cut(image.mount_point)
        image.remount()

    if reason := reason_against_images(kind):
        raise LeftOut(reason)
    with contextlib.closing(Image(kind, site.path("data"))) as image:
        interrupt_at_each_step(site, cut_power)


def test_a_full_disk_has_the_space_that_the_old_server_reserved(site):
    with Mounted(site, "data", 64 * MIB) as disk:
        unpack(site, "1.2", "plain")
        disk.fill()
        site.spawn()
        until(lambda: "format_migrated" in site.logged(), "the migration")
        site.stop()
        disk.empty()
        assert_whole(site)


def test_without_that_space_the_server_says_how_much_it_needs(site):
    """A copy of the workspace may lack what a server keeps in reserve."""
    with Mounted(site, "data", 64 * MIB) as disk:
        unpack(site, "1.2", "plain")
        with contextlib.closing(sqlite3.connect(site.path(CATALOG))) as database:
            database.execute("PRAGMA wal_checkpoint(TRUNCATE)")
        for reserve in glob.glob(site.path("data/.knarr/reserve.*")):
            os.remove(reserve)
        disk.fill()
        start_is_refused(site, "has no space for its migration to format 5, and is unchanged. Free 24 MiB")
        assert format_of(site) == 1
        os.truncate(site.path("data/.filler"), os.path.getsize(site.path("data/.filler")) - 24 * MIB)
        assert_whole(site)

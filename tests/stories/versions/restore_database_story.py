"""`restore` takes a SQLite database and its logs for one file."""

import os
import shutil
import sqlite3
import subprocess
import sys

import pytest

from support import MIB, content_of, has, needs_private_mounts, same, tree
from support.disks import Mounted
from support.folders import keeping, remove, set_aside, watching
from support.restores import point, printed, restore, source
from support.trees import URI, make, serve
from support.versions import now

FILL = ("CREATE TABLE t(id INTEGER PRIMARY KEY, v); CREATE INDEX i ON t(v); WITH RECURSIVE n(i) AS "
        "(SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 300) INSERT INTO t SELECT i, hex(randomblob(50)) FROM n")
PROGRAM = """import os, sqlite3, sys
db = sqlite3.connect(sys.argv[1], isolation_level=None)
db.execute("PRAGMA journal_mode=wal")
db.executescript(sys.argv[2])
db.close() if sys.argv[3] == "closes" else os._exit(0)"""


def run_program(site, script, end="is killed"):
    os.makedirs(source(site, "app"), exist_ok=True)
    subprocess.run([sys.executable, "-c", PROGRAM, source(site, "app/db"), script, end], check=True)


def rows(site, top="source"):
    """Look at a copy, because SQLite changes what it opens."""
    shutil.rmtree(site.path("look"), ignore_errors=True)
    shutil.copytree(site.path(top, "app"), site.path("look"))
    db = sqlite3.connect(site.path("look/db"))
    try:
        same(db.execute("PRAGMA integrity_check").fetchone()[0], "ok")
        return db.execute("SELECT count(*) FROM t").fetchone()[0]
    finally:
        db.close()


@pytest.mark.parametrize("name, more", [("app", []), ("app", ["--consistent"]), ("app/db", []), ("app/db-wal", [])])
def test_a_log_that_has_grown_is_set_back_with_its_database(site, name, more):
    run_program(site, FILL)
    watching(site, {})
    before = point(site)
    run_program(site, "DELETE FROM t")
    site.in_sync()
    restore(site, source(site, name), "--at", before, "--overwrite", *more)
    same(rows(site), 300)


@pytest.mark.parametrize("name, exclude", [("app", []), ("app/db", []), ("app", ["*-wal", "*-shm"])])
def test_a_log_that_did_not_exist_is_taken_away(site, name, exclude):
    run_program(site, FILL, "closes")
    watching(site, {}, exclude=exclude)
    before = point(site)
    run_program(site, "DELETE FROM t WHERE id % 2; VACUUM", "closes")
    run_program(site, "INSERT INTO t(v) VALUES ('later')")
    site.in_sync()
    restore(site, source(site, name), "--at", before, "--overwrite")
    same((os.listdir(source(site, "app")), rows(site)), (["db"], 300))
    assert not exclude or "app/db-wal" in set_aside(site)


def test_an_old_log_is_not_missing_beside_a_newer_database(site):
    run_program(site, FILL)
    watching(site, {"gone": b"g"})
    before = point(site)
    run_program(site, "DELETE FROM t WHERE id > 100; VACUUM", "closes")
    remove(site, "gone")
    site.in_sync()
    has(restore(site, source(site), "--at", before), "db has changed, and stays", "restored 1 file ")
    restore(site, source(site, "app/db-wal"), code=1)
    same((os.listdir(source(site, "app")), rows(site)), (["db"], 100))


def test_a_deleted_database_does_not_come_back_beside_a_newer_log(site):
    run_program(site, FILL, "closes")
    watching(site, {})
    before = point(site)
    run_program(site, "DELETE FROM t WHERE id % 2; VACUUM")
    remove(site, "app/db")
    site.in_sync()
    said = restore(site, source(site, "app/db"), "--at", before, code=1)
    assert not os.path.exists(source(site, "app/db"))
    restore(site, *printed(said))
    same(rows(site), 300)


def test_a_deleted_database_comes_back_with_its_log(site):
    run_program(site, FILL)
    watching(site, {"stays": b"s"})
    remove(site, "app")
    site.in_sync()
    restore(site, source(site, "app"))
    same(rows(site), 300)


def test_if_one_part_cannot_be_restored_all_stay(site):
    run_program(site, FILL)
    watching(site, {})
    before, log = point(site), content_of(source(site, "app/db-wal"))
    run_program(site, "DELETE FROM t WHERE id > 100; VACUUM", "closes")
    site.in_sync()
    for here, _, names in os.walk(site.path("b1")):
        for path in (os.path.join(here, name) for name in names):
            if content_of(path) == log:
                os.remove(path)
    later = tree(source(site))
    has(restore(site, source(site), "--at", before, "--overwrite", code=1), "db-wal is not restored", "belong together")
    same(tree(source(site)), later)


def test_if_the_database_cannot_be_replaced_its_logs_stay(site):
    needs_private_mounts()
    run_program(site, FILL)
    watching(site, {})
    before = point(site)
    run_program(site, "DELETE FROM t WHERE id > 100; VACUUM", "closes")
    site.in_sync()
    later = tree(source(site))
    done = subprocess.run(["unshare", "--mount", "sh", "-c", 'mount --bind source/app/db source/app/db && exec "$@"', "sh",
                           os.path.join(site.programs, "knarr"), "restore", source(site), "--at", before, "--overwrite"],
                          cwd=site.directory, env=site.environment(), capture_output=True, check=False)
    same((done.returncode, tree(source(site))), (1, later), done)


@pytest.mark.slow
def test_a_database_that_does_not_fit_beside_itself_can_be_given_up(site):
    with Mounted(site, "source", 4 * MIB):
        run_program(site, FILL + "; CREATE TABLE large(v); INSERT INTO large VALUES (randomblob(1500000))", "closes")
        run_program(site, "UPDATE t SET v = 1")
        watching(site, {})
        before = point(site)
        run_program(site, "DELETE FROM t", "closes")
        make(site, {"filler": bytes(range(256)) * 5000})
        site.in_sync()
        restore(site, *printed(restore(site, source(site, "app"), "--at", before, "--overwrite", code=1)))
        same(rows(site), 300)


def test_a_database_that_a_program_has_open_stays_whole(site):
    run_program(site, FILL, "closes")
    watching(site, {})
    before = point(site)
    db = sqlite3.connect(source(site, "app/db"), isolation_level=None)
    db.execute("DELETE FROM t WHERE id > 100")
    said = restore(site, source(site), "--at", before, "--overwrite", code=1)
    same(sorted(os.listdir(source(site, "app"))), ["db", "db-shm", "db-wal"])
    db.close()
    same(rows(site), 100)
    restore(site, *printed(said))
    same(rows(site), 300)


def test_the_parts_come_from_one_recovery_point(site):
    """The backup misses one of two changes that belong together."""
    run_program(site, FILL)
    serve(site, keeping(site))
    site.knarr("put", "-r", "source", URI, "--wait")
    site.in_sync()
    site.knarr("backup", "pause", "b1")
    run_program(site, "DELETE FROM t WHERE id > 100; VACUUM; PRAGMA wal_checkpoint(TRUNCATE); INSERT INTO t(v) VALUES (1)")
    site.knarr("put", "-r", "source", URI)
    between = now()
    run_program(site, "INSERT INTO t(v) VALUES (2)")
    site.knarr("put", "-r", "source", URI)
    site.knarr("backup", "resume", "b1")
    site.in_sync()
    has(restore(site, URI, "--at", between, "--overwrite"), "from the recovery point")
    site.knarr("get", "-r", URI, "got")
    same(rows(site, "got"), 300)


def test_outside_a_folder_a_later_log_is_taken_away_too(site):
    run_program(site, FILL, "closes")
    serve(site, keeping(site))
    site.knarr("put", "-r", "source", URI, "--wait")
    before = point(site)
    run_program(site, "DELETE FROM t")
    site.knarr("put", "-r", "source", URI, "--wait")
    restore(site, URI + "/app/db", "--at", before, "--overwrite")
    same(site.knarr("ls", URI + "/app").split(), ["db"])


def test_other_files_with_such_names_are_ordinary_files(site):
    watching(site, {"notes": b"first", "notes-journal": b"diary", "dream-journal": b"dreams"})
    before = point(site)
    remove(site, "notes-journal", "dream-journal")
    make(site, {"notes": b"second", "notes-wal": b"later"})
    site.in_sync()
    restore(site, source(site), "--at", before)
    restore(site, source(site), "--at", before, "--overwrite")
    same(tree(source(site)), {b"notes": b"first", b"notes-journal": b"diary", b"dream-journal": b"dreams", b"notes-wal": b"later"})


def test_a_deleted_database_comes_back_with_its_last_log(site):
    site.configure([keeping(site)])
    site.start()
    for script, names in (FILL, ["db", "db-wal"]), ("DELETE FROM t WHERE id > 7", ["db-wal"]):
        run_program(site, script)
        for name in names:
            site.knarr("put", source(site, "app/" + name), "app/" + name, "--wait")
    for name in "db", "db-wal":
        site.knarr("rm", "app/" + name, "--wait")
    site.in_sync()
    site.knarr("restore", "app/db")
    same(rows(site, "data/viking/default/resources"), 7)

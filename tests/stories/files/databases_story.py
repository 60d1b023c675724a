"""The copy of a SQLite database in a watched folder is always a state that the database had."""

import contextlib
import itertools
import json
import os
import shutil
import signal
import sqlite3
import subprocess
import sys
import tempfile
import time

import pytest

from support import MIB, content_if_there, content_of, flaky, has, needs_private_mounts, same, tree, until
from support.calls import needs_strace, under_strace
from support.disks import Mounted
from support.folders import await_ok, check, folder, keeping, remove, start_watcher, stopped, watching
from support.placeholders import placeholders
from support.recovery import lose_primary
from support.restores import point, source
from support.trees import URI, make, on, serve
from support.versions import moment, now

ACCOUNTS = 300
SCHEMA = """PRAGMA journal_mode = %s; PRAGMA synchronous = OFF;
CREATE TABLE account(id INTEGER PRIMARY KEY, balance, note); CREATE INDEX notes ON account(note);
CREATE TABLE commits(count); INSERT INTO commits VALUES (0);
WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < %d)
INSERT INTO account SELECT i, 0, hex(randomblob(100)) FROM n;
PRAGMA wal_checkpoint(TRUNCATE)"""
# The sum of the balances is ten times the number of commits.
COMMIT = """BEGIN; UPDATE commits SET count = count + 1;
UPDATE account SET balance = balance + 1, note = hex(randomblob(100))
WHERE id IN (SELECT 1 + (count * 7 + id * 29) % 300 FROM commits, account WHERE id <= 10); COMMIT;"""
UNFINISHED = "PRAGMA cache_size = 5; BEGIN EXCLUSIVE; UPDATE account SET balance = -1, note = hex(randomblob(300))"
PROGRAM = """import sqlite3, sys, time
db = sqlite3.connect(sys.argv[1], isolation_level=None)
db.executescript("PRAGMA journal_mode = %s; PRAGMA synchronous = OFF; PRAGMA wal_autocheckpoint = 300" % sys.argv[2])
while True:
    db.executescript(sys.argv[3])
    time.sleep(float(sys.argv[4]))"""


def create(site, mode, name="app.db", accounts=ACCOUNTS, first=""):
    os.makedirs(source(site), exist_ok=True)
    db = sqlite3.connect(source(site, name), isolation_level=None)
    db.executescript(first + SCHEMA % (mode, accounts))
    return db


def commit(db, count=1):
    db.executescript(COMMIT * count)


def run_program(site, mode, pause=0.02, script=COMMIT):
    program = subprocess.Popen([sys.executable, "-c", PROGRAM, source(site, "app.db"), mode, script, str(pause)])
    site.clients.append(program)
    return program


def commits_in(site, directory, names=None):
    """Check a copy of the files, because SQLite changes what it opens. Return its number of commits."""
    with tempfile.TemporaryDirectory(dir=site.directory) as look:
        for name in names or [name for name in os.listdir(directory) if name.startswith("app.db")]:
            shutil.copyfile(os.path.join(directory, name), os.path.join(look, name))
        with contextlib.closing(sqlite3.connect(look + "/app.db")) as db:
            same(db.execute("PRAGMA integrity_check").fetchall(), [("ok",)])
            count, total = db.execute("SELECT (SELECT count FROM commits), sum(balance) FROM account").fetchone()
    same(total, 10 * count, "the sum of the balances")
    return count


def on_backup(site):
    site.in_sync()
    return commits_in(site, on(site, "b1"))


def at_point(site):
    """The backup's own files may change while we read them, but its recovery point does not."""
    shutil.rmtree(site.path("point"), ignore_errors=True)
    site.knarr("get", "-r", URI, "point", "--at", "now", "--consistent")
    return commits_in(site, site.path("point"))


def versions_of(site, name):
    return json.loads(site.knarr("versions", URI + "/" + name, "--json"))


def watching_externally(site, **variables):
    serve(site, keeping(site), knarr=folder(site, external=True))
    watcher = site.start_client("folder", "watch", "source", **variables)
    await_ok(site)
    return watcher


# ---- a database at rest --------------------------------------------------------------------------


@pytest.mark.parametrize("mode", ["wal", "delete", "truncate", "persist"])
def test_the_copy_follows_each_commit_and_ends_as_a_mirror(site, mode):
    with contextlib.closing(create(site, mode)) as db:
        watching(site, {})
        commit(db, 2)
        same(on_backup(site), 2)
        os.chmod(source(site, "app.db"), 0o640)
        site.in_sync()
        same(os.stat(on(site, "primary", "app.db")).st_mode & 0o777, 0o640)
        commit(db)
    same(on_backup(site), 3)
    same(tree(on(site, "b1")), tree(source(site)))


@pytest.mark.parametrize("first", ["", "PRAGMA locking_mode = EXCLUSIVE;"])
def test_a_change_of_the_log_sends_only_the_log(site, first):
    """Each commit has a page that the database has, too, as if a checkpoint had written it."""
    def commit_with_equal_page():
        db.executescript(COMMIT + "BEGIN; UPDATE other SET value = 1; UPDATE other SET value = 0; COMMIT")

    with contextlib.closing(create(site, "wal", first=first + "CREATE TABLE other AS SELECT 2 AS value;")) as db:
        db.executescript("UPDATE other SET value = 1; UPDATE other SET value = 0; PRAGMA wal_checkpoint(TRUNCATE)")
        commit_with_equal_page()
        watching(site, {})
        assert first or tree(on(site, "b1")) == tree(source(site))
        stored = os.stat(on(site, "primary", "app.db"))
        for count in 2, 3:
            commit_with_equal_page()
            same(on_backup(site), count)
        same(os.stat(on(site, "primary", "app.db")).st_ctime_ns, stored.st_ctime_ns)


@pytest.mark.parametrize("page_bytes", [512, 65536])
def test_half_a_checkpoint_is_completed_so_that_the_database_opens_without_its_log(site, page_bytes):
    """A reader stops the checkpoint. The copy gets all commits, so it is no older than any earlier set."""
    with (contextlib.closing(create(site, "wal", first="PRAGMA page_size = %d;" % page_bytes)) as db,
          contextlib.closing(sqlite3.connect(source(site, "app.db"), isolation_level=None)) as reader):
        commit(db, 5)
        reader.executescript("BEGIN; SELECT * FROM commits")
        db.executescript("BEGIN; UPDATE commits SET count = 6; UPDATE account SET balance = balance + 10 WHERE id = 1; "
                         "COMMIT; PRAGMA wal_checkpoint")
        with pytest.raises((AssertionError, sqlite3.DatabaseError)):
            commits_in(site, source(site), ["app.db"])
        watching(site, {})
        same((on_backup(site), commits_in(site, on(site, "b1"), ["app.db"])), (6, 6))
        commit(db)
        same((on_backup(site), len(versions_of(site, "app.db"))), (7, 1))


@pytest.mark.parametrize("mode, first", [("wal", ""), ("delete", ""), ("persist", "PRAGMA synchronous = FULL;"),
                                         ("wal", "PRAGMA locking_mode = EXCLUSIVE;")])
def test_a_locked_database_is_copied_without_its_unfinished_transaction(site, mode, first):
    with contextlib.closing(create(site, mode, first=first)) as db:
        commit(db, 2)
        watching(site, {})
        db.executescript(first + UNFINISHED)
        same(on_backup(site), 2)
        same(commits_in(site, on(site, "b1"), ["app.db"]), 0 if mode == "wal" else 2)
        await_ok(site)
        db.rollback()
        commit(db)
        same(on_backup(site), 3)


def test_a_watcher_that_may_only_read_copies_an_open_database(site):
    needs_private_mounts()
    with contextlib.closing(create(site, "wal")) as db:
        commit(db)
        os.mkdir(site.path("view"))
        subprocess.run(["mount", "--bind", "-o", "ro", source(site), site.path("view")], check=True)
        try:
            serve(site, keeping(site), knarr={"folders": [{"path": site.path("view"), "uri": URI}]})
            same(on_backup(site), 1)
            db.executescript(COMMIT + "PRAGMA wal_checkpoint;" + COMMIT)
            same(on_backup(site), 3)
            same(site.stop(), 0)
        finally:
            subprocess.run(["umount", "--lazy", site.path("view")], check=True)


@pytest.mark.parametrize("suffix, start", [("-wal", "377f0682002de218"), ("-journal", "d9d505f920a163d7")])
def test_a_damaged_log_is_copied_as_it_is(site, suffix, start):
    create(site, "delete").close()
    watching(site, {"app.db" + suffix: bytes.fromhex(start + "ff" * 12 + "00000200" + "00001000") + os.urandom(9000)})
    same(tree(on(site, "b1")), tree(source(site)))


def test_logs_that_have_gone_while_nobody_watched_are_no_lost_files(site):
    with contextlib.closing(create(site, "wal")) as db:
        commit(db)
    watching(site, {"app.db-wal": b"w", "app.db-shm": b"s"})
    site.in_sync()
    with stopped(site):
        remove(site, "app.db-wal", "app.db-shm")
    same((on_backup(site), list(tree(on(site, "b1")))), (1, [b"app.db"]))
    assert "lost many files" not in site.logged()


def test_an_excluded_log_stays_out_of_the_copy(site):
    with contextlib.closing(create(site, "wal")) as db:
        db.executescript(COMMIT + "PRAGMA wal_checkpoint;")
        watching(site, {}, exclude=["*-wal", "*-shm"])
        same((on_backup(site), list(tree(on(site, "b1")))), (1, [b"app.db"]))


# ---- the way of a set ----------------------------------------------------------------------------


def replace_with_next_set(db):
    db.executescript(COMMIT * 3 + "PRAGMA wal_checkpoint(TRUNCATE);" + COMMIT)


def test_a_set_that_does_not_fit_leaves_the_old_one_whole(site):
    with Mounted(site, "data", 30 * MIB), contextlib.closing(create(site, "wal")) as db:
        commit(db, 2)
        watching(site, {})
        db.executescript("PRAGMA wal_autocheckpoint = 0;" + COMMIT + "PRAGMA wal_checkpoint(TRUNCATE);"
                         "CREATE TABLE large AS SELECT zeroblob(%d)" % (30 * MIB))
        has(site.refused("wait"), "no space")
        same(commits_in(site, on(site, "primary")), 2)
        same(site.stop(), 0)


CHANGES = {
    "checkpoint": COMMIT * 3 + "PRAGMA wal_checkpoint(TRUNCATE);" + COMMIT,
    "growth": COMMIT + "CREATE TABLE more AS SELECT randomblob(2000000); PRAGMA wal_checkpoint(RESTART);" + COMMIT,
    "other_pages": COMMIT + "DROP TABLE spare; PRAGMA journal_mode = DELETE; PRAGMA page_size = 1024; VACUUM",
    "half_checkpoint": "PRAGMA wal_checkpoint",
}


@pytest.mark.parametrize("change, last, expected", [("checkpoint", "app.db-wal", 5), ("checkpoint", "app.db", 5), ("growth", "app.db-wal", 3),
                                                    ("other_pages", "app.db-wal", 3), ("half_checkpoint", "app.db", 2)])
def test_a_fire_between_the_files_of_a_set_loses_no_commit_that_the_backup_had(site, change, last, expected):
    """The watcher stops whenever it opens a file, and dies once the primary has a new `last`. Then the backup catches up."""
    def stops():
        return (content_if_there(site.path("calls")) or b"").count(b"--- SIGSTOP")

    needs_strace()
    with (contextlib.closing(create(site, "wal", first="CREATE TABLE spare AS SELECT randomblob(90000);")) as db,
          contextlib.closing(sqlite3.connect(source(site, "app.db"), isolation_level=None)) as reader):
        commit(db)
        if change == "half_checkpoint":
            reader.executescript("BEGIN; SELECT * FROM commits")
        commit(db)
        watcher = watching_externally(site)
        same(on_backup(site), 2)
        before = moment(site)
        watcher.terminate()
        watcher.wait()
        db.executescript(CHANGES[change])
        old = content_of(on(site, "primary", last))
        watcher = under_strace(site, "-Df", "-etrace=lseek", "-P/memfd:database", "-P" + source(site, "app.db"),
                               "-einject=lseek:signal=STOP", words=["folder", "watch", "source"])
        site.clients.append(watcher)
        for count in itertools.count(1):
            until(lambda: stops() >= count, "the watcher stops")
            if content_of(on(site, "primary", last)) != old:
                break
            watcher.send_signal(signal.SIGCONT)
        watcher.kill()
        assert tree(on(site, "primary")) != tree(source(site))
        same(commits_in(site, on(site, "primary")), expected)
        until(lambda: all(content_if_there(on(site, "b1", name)) == content_of(on(site, "primary", name))
                          for name in ("app.db", "app.db-wal")), "the backup has both files")
        site.run("ls", "--at", "now", "--consistent")  # waits for a recovery point
        site.stop(signal.SIGKILL)
    lose_primary(site)
    site.knarr("recover")
    same(commits_in(site, on(site, "primary")), expected)
    site.knarr("recover", "--at", before, "--to", site.path("earlier"))
    same(commits_in(site, site.path("earlier/default/resources/copy")), 2)


def test_a_log_that_has_lost_a_commit_does_not_meet_its_pages(site):
    """We put back the files from before the commit, as a power cut may leave them."""
    def open_without_checkpoints():
        db = sqlite3.connect(source(site, "app.db"), isolation_level=None)
        db.executescript("PRAGMA locking_mode = EXCLUSIVE; PRAGMA wal_autocheckpoint = 0")
        return contextlib.closing(db)

    create(site, "wal").close()
    with open_without_checkpoints() as db:
        db.executescript(COMMIT + "PRAGMA wal_checkpoint(TRUNCATE)")
        db.executescript("BEGIN; UPDATE commits SET count = 0; UPDATE commits SET count = 1; COMMIT;" + COMMIT)  # like half a checkpoint
        shutil.copytree(source(site), site.path("flushed"))
        commit(db)
        watching(site, {})
        same((on_backup(site), commits_in(site, on(site, "b1"), ["app.db"])), (3, 3))
        same(site.stop(), 0)
    shutil.copytree(site.path("flushed"), source(site), dirs_exist_ok=True)
    with open_without_checkpoints() as db:
        db.execute("CREATE TABLE other(value)")
        site.start()
        same(on_backup(site), 2)


@pytest.mark.parametrize("refused, closes, expected", [("app.db", False, {2, 5}), ("app.db-wal", False, {5}), ("other", True, {6})])
@pytest.mark.parametrize("way", ["recover", pytest.param("catalog", marks=pytest.mark.slow),
                                 pytest.param("at", marks=pytest.mark.slow), pytest.param("restore", marks=pytest.mark.slow)])
def test_a_lagging_backup_gives_no_log_that_does_not_fit(site, way, refused, closes, expected):
    """The backup refuses one file, and so reaches no further recovery point. Its last one may have the bridge."""
    def holds(name):
        return content_if_there(on(site, "b1", name)) == content_if_there(on(site, "primary", name))

    with contextlib.closing(create(site, "wal")) as db:
        commit(db, 2)
        serve(site, {**flaky("b1", site.path("b1"), site.steer("control", "")), "keep_days": 30}, knarr=folder(site))
        same(on_backup(site), 2)
        point(site)
        lines = ["put pass path=app.db-"] if refused == "app.db" else []
        site.steer("control", "\n".join([*lines, "put fail refused permission_denied path=" + refused]))
        make(site, {"other": b"o"})
        until(lambda: os.path.exists(on(site, "primary", "other")), "the other file is sent")
        replace_with_next_set(db)
        if closes:
            db.close()
        site.run("wait", "--timeout", "1")
        until(lambda: tree(on(site, "primary")) == tree(source(site)), "the new set is on the primary")
        until(lambda: all(holds(name) for name in ("app.db", "app.db-wal") if name != refused), "the backup has the rest")
        moment = now()
        if way == "restore":
            if not closes:
                replace_with_next_set(db)
            db.close()
            site.run("wait", "--timeout", "1")
            until(lambda: tree(on(site, "primary")) == tree(source(site)), "the closed database is on the primary")
            last = commits_in(site, source(site))
            done = site.run("restore", source(site, "app.db"), "--at", moment, "--overwrite")
            assert commits_in(site, source(site)) in ((2, 6) if done.returncode == 0 else (2, 6, last)), done
            return
        same(site.stop(), 0)
    site.steer("control", "")
    lose_primary(site, catalog=way != "catalog")
    site.run("recover", *(["--at", moment] if way == "at" else []))
    if way != "at":
        assert commits_in(site, on(site, "primary")) in expected
        if refused == "app.db":  # so an older log has come back
            site.start()
            until(lambda: holds("app.db") and holds("app.db-wal"), "the backup follows the recovered set")
    elif os.path.exists(on(site, "primary", "app.db")):
        assert commits_in(site, on(site, "primary")) in {2, 5} | expected


def test_a_renamed_database_does_not_meet_the_old_log(site):
    with contextlib.closing(create(site, "wal", "new")) as new:
        commit(new, 40)
    with contextlib.closing(create(site, "wal")) as db:
        commit(db, 2)
        watcher = watching_externally(site)
        watcher.send_signal(signal.SIGSTOP)
    inode = os.stat(on(site, "primary", "new")).st_ino
    os.rename(source(site, "new"), source(site, "app.db"))
    held = open(on(site, "primary", "new"), "rb")  # keeps its inode from a new file
    watcher.send_signal(signal.SIGCONT)
    with held:
        same(on_backup(site), 40)
        assert os.stat(on(site, "primary", "app.db")).st_ino != inode, "the server has repeated the rename"


def test_without_a_second_copy_only_a_database_in_use_gets_a_real_one(site):
    create(site, "delete", "closed.db").close()
    with contextlib.closing(create(site, "wal")) as db:
        commit(db, 5)
        watching(site, {}, copy=False)
        same((on_backup(site), placeholders(site)), (5, ["closed.db"]))
        replace_with_next_set(db)
        same((on_backup(site), commits_in(site, on(site, "primary"))), (9, 9))


@pytest.mark.slow
def test_a_large_database_in_use_needs_a_temporary_directory_and_little_memory(site):
    with contextlib.closing(create(site, "wal")) as db:
        watcher = watching_externally(site, TMPDIR=site.path("temporary"))
        db.executescript("CREATE TABLE large AS SELECT randomblob(400000) FROM account; PRAGMA wal_checkpoint(TRUNCATE);" + COMMIT)
        has(site.refused("wait"), "needs a temporary copy in " + site.path("temporary"))
        same(commits_in(site, on(site, "primary")), 0)
        os.mkdir(site.path("temporary"))
        same((on_backup(site), os.listdir(site.path("temporary"))), (1, []))
        with open("/proc/%d/status" % watcher.pid) as status:
            peak_bytes = next(int(line.split()[1]) << 10 for line in status if line.startswith("VmHWM"))
        assert peak_bytes < os.path.getsize(source(site, "app.db")) or "san" in site.programs


# ---- a busy database -----------------------------------------------------------------------------


@pytest.mark.slow
@pytest.mark.parametrize("mode", ["wal", "delete", "truncate", "persist"])
def test_a_database_with_fifty_commits_a_second_gets_fresh_copies(site, mode):
    create(site, mode, accounts=3000).close()
    program = run_program(site, mode)
    watching(site, {})
    counts = [at_point(site)]
    until(lambda: at_point(site) > counts[0], "a fresh copy without a wait")
    while len(set(counts)) < 8:
        site.in_sync()
        counts.append(at_point(site))
        has(check(site), "OK")
    assert "lost many files" not in site.logged() and "not sent" not in site.logged()
    program.kill()
    program.wait()
    same(on_backup(site), commits_in(site, source(site)))
    restored = set()
    for version in versions_of(site, "app.db"):  # each came between the files of its set; the backup may have missed some
        site.run("restore", source(site, "app.db"), "--at", version["since"], "--overwrite", "--yes")
        restored.add(commits_in(site, source(site)))
    assert min(restored) < counts[-1]


@pytest.mark.slow
def test_a_kill_between_the_files_of_a_set_leaves_a_state_that_the_database_had(site):
    """We kill when the primary's log or database has just changed."""
    def stamp(name):
        with contextlib.suppress(FileNotFoundError):
            return os.stat(on(site, "primary", name)).st_ctime_ns

    with contextlib.closing(create(site, "wal")) as db:
        commit(db, 2)
        watcher = watching_externally(site)
        for turn, name in enumerate(["app.db-wal", "app.db"] * 4):
            before = stamp(name)
            replace_with_next_set(db)
            waiting = site.start_client("wait")
            end = time.monotonic() + 20
            while stamp(name) == before:
                assert time.monotonic() < end, name + " does not change"
            for victim in (site.servers[-1], watcher) if turn % 4 >= 2 else (watcher,):
                victim.kill()
            waiting.kill()
            watcher.wait()
            site.stop(signal.SIGKILL)  # which also makes it accept another watcher at once
            site.start()
            assert commits_in(site, on(site, "primary")) >= 2 + 4 * turn
            watcher = start_watcher(site)
            until(lambda: site.run("wait").returncode == 0, "the new watcher has sent everything")
            same(on_backup(site), 6 + 4 * turn)


@pytest.mark.slow
def test_a_database_that_is_faster_than_any_reading_keeps_its_copy_and_fails_only_a_wait(site):
    """Each read of the watcher takes 30 ms."""
    needs_strace()
    with contextlib.closing(create(site, "delete", accounts=3000)) as db:
        commit(db)
    serve(site, keeping(site), knarr=folder(site, external=True))
    watcher = under_strace(site, "-Df", "--seccomp-bpf", "-etrace=pread64,memfd_create", "-einject=pread64:delay_enter=30ms",
                           words=["folder", "watch", "source"])
    site.clients.append(watcher)
    await_ok(site)
    site.in_sync()
    program = run_program(site, "delete", pause=0.005)
    copies = content_of(site.path("calls")).count(b"memfd_create(")
    until(lambda: content_of(site.path("calls")).count(b"memfd_create(") >= copies + 4, "several attempts", 40)
    has(check(site), "OK")
    has(site.refused("wait"), "app.db changed whenever it was read")
    has(check(site), "app.db changed whenever it was read")
    commits_in(site, on(site, "primary"))
    program.kill()
    program.wait()
    same(on_backup(site), commits_in(site, source(site)))
    await_ok(site)

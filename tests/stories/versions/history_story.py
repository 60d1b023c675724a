"""The history needs no primary: recoveries beside kept versions, `recover --at` without a server, and an independent reader."""

import glob
import hashlib
import os
import shutil
import subprocess
import sys
import time

from support import AT_WORKERS, ROOT, LeftOut, backup, clocks, content_of, has, manifest, project_path, replace, tree, until
from support.encryption import configure as encrypt
from support.history import BEFORE, LOG, backups_go_on, clients_read, primary_has, two_states
from support.recovery import lose_primary
from support.redirects import extensions, rule
from support.versions import moment
from support.workers import FAR, Worker

READER = project_path("docs/examples/read_backup.py")
AFTER = {b"same": b"same", b"changed": b"second", b"log": LOG + b"tail", b"later": b"later"}


def disk(site, name="b", **more):
    return backup(name, site.path(name), keep_days=30, **more)


def test_a_recovery_brings_no_kept_version_back_and_leaves_the_history_right(site):
    site.configure([disk(site)])
    before, _ = two_states(site)
    has(site.knarr("drill", "--all"), "would bring 4 files")
    for words in ["recover"], ["recover", "--consistent"], ["recover", "--location", site.path("b")]:
        lose_primary(site, catalog=True)
        site.knarr(*words)
        primary_has(site, AFTER)
    backups_go_on(site, AFTER)
    lose_primary(site)
    site.knarr("recover", "--at", before)
    primary_has(site, BEFORE)


def test_an_export_shows_no_kept_version(site):
    site.configure([disk(site)])
    two_states(site)
    site.knarr("openviking", "export")
    primary_has(site, AFTER)
    assert tree(site.path("b/default/resources")) == AFTER


def test_no_kept_version_stands_in_for_a_damaged_copy_or_manifest(site):
    site.configure([disk(site)])
    two_states(site)
    replace(site.path("b/default/resources/changed"), "rotten")
    for line in "missing (1)", "missing or damaged":
        lose_primary(site, catalog=True)
        has(site.knarr("recover", code=1), line)
        primary_has(site, {path: AFTER[path] for path in AFTER if path != b"changed"})
        replace(manifest.segment_files(site.path("b"))[0], "rot")


def test_an_earlier_time_comes_back_without_a_primary_and_the_backups_go_on(site):
    site.configure([disk(site), disk(site, "c")])
    before, after = two_states(site)
    for words in ["--consistent"], ["--from", "c"], []:
        lose_primary(site, catalog=True)
        site.knarr("recover", "--at", before, *words)
        primary_has(site, BEFORE)
    assert os.stat(site.path("data/viking/default/resources/d")).st_mode & 0o777 == 0o750
    backups_go_on(site, BEFORE)
    lose_primary(site, catalog=True)
    site.knarr("recover", "--at", after, "--consistent")
    primary_has(site, AFTER)
    backups_go_on(site, AFTER)


def test_a_primary_with_files_goes_back_only_on_request(site):
    site.configure([disk(site)])
    before, _ = two_states(site)
    has(site.refused("recover", "--at", before), "--overwrite")
    has(site.refused("recover", "--at", "9d", "--overwrite"), "nothing can be recovered")
    primary_has(site, AFTER)
    has(site.knarr("recover", "--at", before, "--overwrite"), "aside (3)")
    primary_has(site, BEFORE)
    backups_go_on(site, BEFORE)


def test_lost_content_an_unseen_version_and_a_late_time_are_named(site):
    site.configure([disk(site)])
    before, _ = two_states(site)
    site.start()
    site.knarr("backup", "pause", "b")
    site.write(ROOT + "changed", "unseen")
    unseen = subprocess.check_output(["date", "+%FT%T.%N%z"], text=True).strip()
    site.write(ROOT + "changed", "last")
    site.knarr("backup", "resume", "b")
    end = moment(site)
    site.stop()
    os.remove(site.path("b/.knarr-prior", hashlib.sha256(b"precious").hexdigest()))
    for when, lines in ((before, ["missing (1)", "d/removed"]), (unseen, ["uncertain (1)", ROOT + "changed"]),
                        (end, ["no backup reaches"])):
        lose_primary(site, catalog=True)
        has(site.knarr("recover", "--at", when, code=1), *lines)


def test_a_missing_file_that_the_server_has_given_up_casts_no_doubt_on_later_times(site):
    """Such a file has no tombstone. So only the next point shows that it is gone, and that point must outlast its hour."""
    def items():
        return manifest.items_of(site.path("b"))

    def has_no_point_of_a_second():
        site.knarr("write", ROOT + "later", "--content", "later", "--wait")
        site.in_sync()
        return not any(item.get("period_ns") == 10 ** 9 and item["since_ns"] < stopped_ns for item in items().values())

    if not clocks.LIBRARIES or AT_WORKERS:
        raise LeftOut("needs libfaketime, and a backup in the server")
    site.configure([disk(site)])
    site.start()
    for name in "stays", "missing":
        site.write(ROOT + name, name)
    site.in_sync()
    assert site.stop() == 0
    os.remove(site.path("b/default/resources/missing"))
    lose_primary(site, catalog=True)
    has(site.knarr("recover", code=1), "missing (1)")
    site.start()
    until(lambda: items()["/default/resources/missing"]["kind"] == manifest.NO_ROW, "the server gives the file up")
    given_up = moment(site)
    site.write(ROOT + "later", "first")
    site.in_sync()
    assert site.stop() == 0
    stopped_ns = time.time_ns()
    clocks.start(site, "+2h")
    until(has_no_point_of_a_second, "the points are thinned out")
    site.knarr("get", "-r", ROOT, site.path("past"), "--at", given_up)
    assert tree(site.path("past")) == {b"stays": b"stays"}


def test_an_expired_tombstone_that_comes_again_casts_no_doubt_on_earlier_times(site):
    """The catalog keeps the removal for a follower. So `z`, which has no term, gets it again when it returns with one."""
    def has_expired():
        site.write(ROOT + "stays", "stays")
        site.in_sync()
        return not any(item["kind"] == manifest.TOMBSTONE and item.get("origin") for item in manifest.items_of(site.path("z")).values())

    site.configure([disk(site), backup("z", site.path("z"))])
    site.start()
    site.knarr("changes")
    site.write(ROOT + "gone", "gone", "--wait")
    site.knarr("rm", ROOT + "gone", "--wait")
    until(has_expired, "z has forgotten the file")
    site.knarr("backup", "remove", "z")
    site.write(ROOT + "stays", "stays")
    before = moment(site)
    site.knarr("backup", "add", "z", site.path("z"))
    site.in_sync()
    site.knarr("get", "-r", ROOT, site.path("past"), "--at", before)
    assert tree(site.path("past")) == {b"stays": b"stays"}


def test_a_revoked_key_does_not_return(site):
    site.configure([disk(site)])
    site.start()
    for name in "kept", "revoked":
        site.knarr("--account", "knarr.gateway", "write", ROOT + name, "--content", "key")
    before = moment(site)
    site.knarr("--account", "knarr.gateway", "rm", ROOT + "revoked")
    site.in_sync()
    site.stop()
    lose_primary(site, catalog=True)
    has(site.knarr("recover", "--at", before), "withheld (1)")
    assert tree(site.path("data/viking/knarr.gateway/resources")) == {b"kept": b"key"}


def test_the_old_key_is_enough_after_an_intruders_rotation(site):
    encrypt(site, disk(site), FAR)
    Worker(site, backup=disk(site, "far"))
    before, _ = two_states(site)
    shutil.copytree(site.path("keys"), site.path("saved"))
    site.knarr("key", "rotate", "--key-only")
    site.start()
    site.in_sync()
    site.knarr("config", "apply", "--wait")
    site.in_sync()
    site.stop()
    lose_primary(site, catalog=True)
    shutil.rmtree(site.path("keys"))
    shutil.copytree(site.path("saved"), site.path("keys"))
    guard = content_of(site.path("far/backend_meta.json"))
    with open(site.path("keys/master.key"), "w") as file:
        file.write("ab" * 32)
    has(site.refused("recover", "--at", before), "another root key")
    assert content_of(site.path("far/backend_meta.json")) == guard
    shutil.copy(site.path("saved/master.key"), site.path("keys"))
    has(site.knarr("recover", "--at", before), "rekeyed (2)")
    backups_go_on(site, BEFORE)


def test_the_old_key_is_enough_for_the_last_change_before_the_rotation(site):
    """No point lies between the two forms of the file, and both have the same date."""
    encrypt(site, FAR)
    Worker(site, backup=disk(site, "far"))
    site.start()
    site.write(ROOT + "last", "mine", "--wait")
    site.in_sync()
    before = moment(site)
    shutil.copytree(site.path("keys"), site.path("saved"))
    site.knarr("key", "rotate")
    site.stop()
    lose_primary(site, catalog=True)
    shutil.rmtree(site.path("keys"))
    os.rename(site.path("saved"), site.path("keys"))
    has(site.knarr("recover", "--at", before), "rekeyed (1)")
    site.start()
    assert site.knarr("read", ROOT + "last") == "mine"


def test_a_version_comes_back_if_other_bytes_had_the_name_of_its_prior(site):
    site.configure([disk(site)])
    site.start()
    site.write(ROOT + "same", "same", "--wait")
    site.stop()
    os.makedirs(site.path("b/.knarr-prior"), exist_ok=True)
    replace(site.path("b/.knarr-prior", hashlib.sha256(b"precious").hexdigest()), "squatter")
    before, _ = two_states(site)
    lose_primary(site, catalog=True)
    site.knarr("recover", "--at", before)
    primary_has(site, BEFORE)


def redirected_versions(site):
    """Write two versions of a redirected file, and rename the file. Return a time of the first version."""
    site.configure([disk(site)], agfs={"redirects": [rule(extensions("zip"), "b")]})
    site.start()
    times = []
    for content in "one", "two":
        site.write(ROOT + "a.zip", content)
        times.append(moment(site))
        until(lambda: not os.path.exists(site.path("data/viking/default/resources/a.zip")), "the release")
    site.knarr("mv", ROOT + "a.zip", ROOT + "b.zip")
    site.in_sync()
    site.stop()
    return times[0]


def test_an_earlier_version_of_a_redirected_file_comes_back(site):
    first = redirected_versions(site)
    lose_primary(site)
    site.knarr("recover", "--at", first)
    site.start()
    site.in_sync()
    clients_read(site, {b"a.zip": b"one"})
    site.refused("read", ROOT + "b.zip")


def test_a_script_reads_versions_and_redirected_files_without_knarr(site):
    def read(name, *number, code=0):
        done = subprocess.run([sys.executable, "-I", READER, site.path("b"), "/default/resources/" + name, *number],
                              capture_output=True)
        assert done.returncode == code, done.stderr
        return done.stdout

    site.configure([disk(site)])
    two_states(site)
    redirected_versions(site)
    site.start()
    site.knarr("rm", ROOT + "log")
    site.in_sync()
    site.stop()
    os.remove(site.path("b/default/resources/b.zip"))  # only a disk with hard links has this name
    assert not glob.glob(site.path("b/.knarr-prior", hashlib.sha256(LOG).hexdigest() + "*"))
    assert len(read("changed").splitlines()) == 2
    assert [read("changed", "0"), read("changed", "1"), read("d/removed", "-1")] == [b"first", b"second", b"precious"]
    assert [read("log", "0"), read("log", "-1")] == [LOG, LOG + b"tail"]
    assert [read("a.zip", "0"), read("b.zip", "-1")] == [b"one", b"two"]
    replace(site.path("b/default/resources/same"), "rot!")
    assert read("same", "0", code=1) == b""

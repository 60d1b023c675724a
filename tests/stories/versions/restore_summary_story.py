"""`restore` does all that it can, and ends by saying briefly what it has done, and what to try next."""

import json
import os
import re
import resource
import shlex
import shutil
import signal
import stat
import subprocess

import pytest

from support import AT_WORKERS, LeftOut, clocks, content_of, files_in, has, needs_no_worker, needs_root, same, tree, until
from support.folders import MANY, await_finding, await_ok, folder, keeping, remove, rename, start_watcher, stopped, watching, whole_list
from support.redirects import extensions, rule
from support.trees import URI, make, on, serve
from support.versions import moment, now

ANN, BOB = 12345, 12346
DAMAGED = {name: b"EVIL" for name in MANY}


def source(site, *names):
    return site.path("source", *names)


def contents(site):
    return {name: content_of(source(site, name)) for name in files_in(source(site))}


def printed_command(output):
    return shlex.split(re.search(r"knarr (restore .*)", output)[1])


def counts(said):
    """Root is also warned if the backup is at a worker, which unvouched_story.py covers."""
    found = re.findall(r"^([A-Z].*): (\d+) files?$", said, re.M)
    return {heading: int(count) for heading, count in found if not (AT_WORKERS and heading.startswith("Perhaps forged"))}


def watching_since_an_hour(site, files):
    if AT_WORKERS or not clocks.LIBRARIES:
        raise LeftOut("needs libfaketime, and a backup in the server")
    make(site, files)
    site.configure([keeping(site)], knarr=folder(site))
    clocks.start(site, "-60m")
    site.in_sync()
    await_ok(site)


def at(site, minutes_ago):
    site.in_sync()
    clocks.set_clock(site, "-%dm" % minutes_ago if minutes_ago else "+0")


def attack(site):
    """Return the words that undo it."""
    before = moment(site)
    make(site, DAMAGED)
    site.in_sync()
    return ["restore", source(site), "--at", before, "--overwrite"]


# ---- the summary -------------------------------------------------------------------------------

def test_an_undo_shows_a_few_names_of_each_kind_and_lists_them_all(site):
    watching(site, {**MANY, "was a file": b"f"})
    words = attack(site)
    locked = {"d0/f%d.locked" % number: b"pay" for number in range(0, 40, 4)}
    make(site, {**locked, "notes/\x1b[2J\nread me": b"pay"})
    remove(site, "was a file", *(name[:-len(".locked")] for name in locked))
    os.mkdir(source(site, "was a file"))
    site.in_sync()
    same(json.loads(site.knarr(*words, "--dry-run", "--json", code=1))["newer"], 11)
    assert not os.path.exists(source(site, ".knarr"))
    said = site.knarr(*words, code=1)
    same(counts(said), {"Brought back": 10, "Replaced, with the newer content kept as a version": 30, "Hidden by a directory": 1,
                        "New since that time, and not deleted": 11})
    assert len(said.splitlines()) < (40 if AT_WORKERS else 30) and re.search(r"restored 40 files as of [-\d]+ [:\d]+;", said), said
    listed = whole_list(said)
    same(sum("may be forged" not in line for line in listed.splitlines()), 52)
    has(listed, "\\x1b[2J\\x0aread me is new", *(source(site, name) for name in [*MANY, *locked]))
    assert contents(site).items() > {**MANY, **locked}.items()


def test_new_files_count_even_if_the_watcher_has_not_sent_them(site):
    make(site, {"d/a": b"a"})
    serve(site, keeping(site), knarr=folder(site, external=True, exclude=["*.tmp"]))
    watcher = start_watcher(site)
    until(lambda: site.run("wait").returncode == 0, "the first copy")
    before = moment(site)
    watcher.terminate()
    watcher.wait()
    rename(site, "d/a", "d/a.locked")
    make(site, {"d/excluded.tmp": b"x", "read me": b"pay"})
    same(counts(site.knarr("restore", source(site), "--at", before)), {"Brought back": 1, "New since that time, and not deleted": 2})


def test_a_list_that_cannot_be_written_is_printed(site):
    watching(site, MANY)
    words = attack(site)
    os.mkdir(site.path("outside"))
    os.symlink(site.path("outside"), source(site, ".knarr"))
    said = site.knarr(*words)
    has(said, *("replaced %s;" % source(site, name) for name in MANY))
    same((os.listdir(site.path("outside")), whole_list(said)), ([], ""))


def test_a_list_that_fills_the_disk_is_printed_from_its_beginning(site):
    def little_room():
        signal.signal(signal.SIGXFSZ, signal.SIG_IGN)
        resource.setrlimit(resource.RLIMIT_FSIZE, (1000, 1000))

    watching(site, MANY)
    said = site.run(*attack(site), preexec_fn=little_room, check=True).stdout.decode()
    has(said, *("replaced %s;" % source(site, name) for name in MANY))
    assert not os.path.exists(source(site, ".knarr"))


@pytest.mark.parametrize("inner_owner, list_owner", [(ANN, ANN), (BOB, 0)])
def test_roots_list_tells_the_folders_owner_no_names_of_others(site, inner_owner, list_owner):
    needs_root()
    make(site, {"private/sub/a": b"a", "b": b"b"})
    subprocess.run(["chown", "-R", str(ANN), source(site)], check=True)
    os.chown(source(site, "private"), inner_owner, -1)
    watching(site, {})
    before = moment(site)
    remove(site, "private/sub/a", "b")
    found = os.stat(re.search("list is in (.*)", site.knarr("restore", source(site), "--at", before))[1])
    same((found.st_uid, stat.S_IMODE(found.st_mode)), (list_owner, 0o600))


@pytest.mark.slow
def test_the_folder_of_another_user_gets_the_advice_to_use_sudo(site):
    needs_root()
    make(site, {"a": b"a", "b": b"b"})
    site.run_as_nobody()
    watching(site, {})
    remove(site, "a")
    site.in_sync()
    has(site.run("restore", source(site), **site.as_user).stdout.decode(), "sudo knarr restore " + source(site, "a"))
    said = site.run("restore", source(site, "a"), **site.as_user).stderr.decode()
    assert "sudo knarr restore" in said and "chown" not in said, said
    site.knarr(*printed_command(said))
    same(content_of(source(site, "a")), b"a")


# ---- a backup that is away ---------------------------------------------------------------------

@pytest.mark.parametrize("has_time", [pytest.param(False, marks=pytest.mark.slow), True])
def test_files_whose_backup_is_away_do_not_end_the_restore(site, has_time):
    needs_no_worker("moves the backup's directory")
    films = {"a%d.mp4" % number: os.urandom(200_000) for number in range(7)}
    make(site, {**films, **MANY})
    serve(site, keeping(site), keeping(site, "big"), knarr=folder(site), agfs={"redirects": [rule(extensions(r"\.mp4$"), "big")]})
    words = ["restore", source(site), *["--at", moment(site)] * has_time]
    until(lambda: not films.keys() & set(files_in(on(site, "primary"))), "the films leave the primary")
    with stopped(site):
        shutil.rmtree(source(site))
        os.rename(site.path("big"), site.path("in the bag"))
    done = site.run(*words)
    same((done.returncode, contents(site)), (1, MANY), done.stderr)
    has(done.stderr.decode() + whole_list(done.stdout.decode()), *(source(site, name) + " is not restored" for name in films))
    assert b"resources/" not in done.stderr, done.stderr
    with stopped(site):
        os.rename(site.path("in the bag"), site.path("big"))
    site.knarr(*words)
    same(contents(site), {**films, **MANY})


# ---- a folder that has vanished ----------------------------------------------------------------

@pytest.mark.parametrize("is_heard", [True, False])
def test_a_folder_that_vanishes_unseen_gets_exactly_the_files_of_the_server(site, is_heard):
    watching(site, {**MANY, "unwanted/a": b"a"})
    if not is_heard:
        site.knarr("backup", "pause", "b1")
    remove(site, "unwanted")
    until(lambda: site.run("stat", URI + "/unwanted").returncode == 1, "the removal arrives")
    if is_heard:
        site.in_sync()
    with stopped(site):
        os.rename(source(site), site.path("lost"))
    site.knarr("restore", source(site))
    same(tree(source(site)), tree(site.path("lost")))


@pytest.mark.parametrize("copied, restarts", [((), False), (("d0", "d1/f1"), False), (("d0", "d1/f1"), True)])
def test_a_folder_that_vanishes_gets_the_removals_of_that_accident_back_but_no_older_ones(site, copied, restarts):
    watching_since_an_hour(site, {**MANY, "unwanted/a": b"a"})
    before = {name: content for name, content in tree(source(site)).items() if not name.startswith(b"unwanted")}
    remove(site, "unwanted")
    at(site, 0)
    remove(site, *copied)
    site.in_sync()
    os.rename(source(site), site.path("trash"))
    shutil.rmtree(site.path("trash"))
    await_finding(site, "If the directory is lost")
    if restarts:
        site.stop()
        site.start()
    site.knarr("restore", source(site))
    same(tree(source(site)), before)


# ---- a time that changes nothing ---------------------------------------------------------------

@pytest.mark.parametrize("lags", [False, True])
def test_a_time_after_the_mistake_leads_to_the_version_before(site, lags):
    watching(site, {"todo": b"first"})
    assert "knarr restore" not in site.knarr("restore", source(site, "todo"), "--at", moment(site), "--overwrite")
    make(site, {"todo": b"good"})
    site.in_sync()
    if lags:
        site.knarr("backup", "pause", "b1")
    make(site, {"todo": b"oops"})
    until(lambda: site.knarr("cat", URI + "/todo") == "oops", "the mistake arrives")
    said = site.knarr("restore", source(site, "todo"), "--at", now() if lags else moment(site), "--overwrite")
    site.knarr(*printed_command(said))
    same(content_of(source(site, "todo")), b"good")


def test_for_a_directory_that_is_the_state_before_its_last_changes(site):
    serve(site, keeping(site))
    for name, content in ("a", "first"), ("a", "good"), ("b", "good"), ("c", "good"), ("a", "oops"), ("b", "oops"):
        site.write("d/" + name, content, "--wait")
    site.knarr("rm", "d/c", "--wait")
    late = moment(site)
    assert "--overwrite" not in printed_command(site.knarr("restore", "d/c", "--at", late, code=1))
    site.knarr(*printed_command(site.knarr("restore", "d", "--at", late)))
    same([site.knarr("cat", "d/" + name) for name in "abc"], ["good"] * 3)

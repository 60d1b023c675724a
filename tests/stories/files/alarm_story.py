"""The alarm of a watched folder: it matches the accident, and ends after the command that it prints.

The server's clock starts in the morning, and each story moves it towards the present.
"""

import os
import re
import shlex
import shutil
import signal
import sqlite3
import time

import pytest

from support import AT_WORKERS, MIB, LeftOut, backup, clocks, content_of, has, until
from support.buckets import primary_in_bucket
from support.cluster import in_cluster, with_worker
from support.encryption import configure as encrypt
from support.folders import await_finding, await_ok, check, folder, keeping, remove, rename, start_watcher, stopped, watching, whole_list
from support.health import ends_ok, expect, problems
from support.redirects import extensions, rule
from support.trees import URI, make, serve

NOTES = {"notes/%d" % number: b"note %d" % number for number in range(8)}
OLD = {"old/%d.jpg" % number: b"old photo %d" % number for number in range(40)}
NEW = {"new/%d.jpg" % number: b"new photo %d" % number for number in range(30)}


def at(site, minutes_ago):
    site.in_sync()
    clocks.set_clock(site, "-%dm" % minutes_ago if minutes_ago else "+0")


def morning(site):
    if AT_WORKERS or not clocks.LIBRARIES:
        raise LeftOut("needs libfaketime, and a backup in the server")
    make(site, {**NOTES, **OLD})
    site.configure([keeping(site)], knarr=folder(site))
    clocks.start(site, "-600m")
    site.in_sync()
    await_ok(site)


def edit(site, *names):
    make(site, {name: os.urandom(8) for name in names})
    site.in_sync()


def working_day(site):
    """Edits, an editor that saves by renaming, a temporary file, and an import. Returns the folder's files."""
    morning(site)
    at(site, 500)
    edit(site, "notes/0", "notes/1", "notes/2", "notes/3", "notes/4")
    at(site, 400)
    edit(site, "notes/5.tmp", "lock")
    rename(site, "notes/5.tmp", "notes/5")
    remove(site, "lock")
    at(site, 300)
    make(site, NEW)
    at(site, 100)
    edit(site, "notes/0")
    at(site, 0)
    return files(site)


def files(site):
    top = site.path("source")
    return {os.path.relpath(os.path.join(parent, name), top): content_of(os.path.join(parent, name))
            for parent, _, names in os.walk(top) if ".knarr" not in parent for name in names}


def accept_as_advised(site, undo_words):
    """Repeat an undo that has left the alarm, and follow its advice."""
    site.knarr(*shlex.split(re.search(r"knarr (folder accept .*)", site.knarr(*undo_words))[1]), "--yes")
    stays_ok(site)


def write_with_time(site, contents, mtime):
    for name, content in contents.items():
        make(site, {"next": content}, top="camera")
        os.utime(site.path("camera/next"), (mtime, mtime))
        os.renames(site.path("camera/next"), site.path("source", name))
    site.in_sync()


def encrypt_in_place(site, names):
    make(site, {name: b"pay for " + name.encode() for name in names})
    site.in_sync()


def encrypt_beside(site, names):
    for name in names:
        make(site, {name + ".locked": b"pay for " + name.encode()})
        remove(site, name)
    site.in_sync()


def rename_and_encrypt(site, names):
    for name in names:
        rename(site, name, name + ".locked")
    site.in_sync()
    encrypt_in_place(site, [name + ".locked" for name in names])


def encrypt_and_rename(site, names):
    encrypt_in_place(site, names)
    for name in names:
        rename(site, name, name + ".locked")
    site.in_sync()


def remove_and_create(site, names):
    remove(site, *names)
    site.in_sync()
    encrypt_in_place(site, names)


def truncate(site, names):
    make(site, dict.fromkeys(names, b""))
    site.in_sync()


def printed(site):
    """Wait for the alarm, and return the words of its first command."""
    site.in_sync()
    await_finding(site, "were removed or replaced")
    return shlex.split(re.search(r"knarr (restore .*?) ; ", check(site))[1])


def undo(site, expected, overwrites):
    words = printed(site)
    assert ("--overwrite" in words) == overwrites, words
    said = site.run(*words)
    assert said.returncode == 0 or b"has changed, and stays" in said.stdout, said
    assert {name: content for name, content in files(site).items() if name in expected} == expected
    stays_ok(site)


def stays_ok(site):
    site.in_sync()
    await_ok(site)
    site.in_sync()
    has(site.knarr("status", "--check"), "OK")


def restart(site, how=signal.SIGTERM):
    site.stop(how)
    site.start()


def test_the_undo_of_a_removal_keeps_the_work_before_and_after_it(site):
    before = working_day(site)
    edit(site, "notes/6")
    before.update(files(site))
    remove(site, "new", "old")
    words = printed(site)
    clocks.set_clock(site, "+5m")
    edit(site, "notes/6", "notes/7", *("notes/%d" % number for number in range(4)))
    assert printed(site) == words
    undo(site, {**before, **files(site)}, overwrites=False)


def test_the_undo_of_a_removal_keeps_what_was_saved_a_moment_before(site):
    morning(site)
    clocks.set_clock(site, "-20")
    edit(site, "old/0.jpg", "old/figure")
    before = files(site)
    at(site, 0)
    remove(site, "old")
    undo(site, before, overwrites=False)


@pytest.mark.slow
def test_an_undo_from_before_an_earlier_removal_names_the_work_in_between(site):
    junk = {"junk/%d" % number: b"junk %d" % number for number in range(22)}
    make(site, {**junk, **{"other/%d" % number: b"%d" % number for number in range(60)}})
    morning(site)
    at(site, 40)
    remove(site, "junk")
    at(site, 30)
    edit(site, "lock")
    remove(site, "lock")
    at(site, 20)
    edit(site, "old/0.jpg", "old/figure")
    before = files(site)
    at(site, 0)
    remove(site, "old")
    for command in re.findall(r"knarr (restore .*)", site.knarr(*printed(site))):
        site.knarr(*shlex.split(command))
    assert files(site) == {**before, **junk}
    stays_ok(site)


@pytest.mark.slow
def test_the_undo_of_an_attack_does_not_offer_what_the_attack_has_written(site):
    morning(site)
    at(site, 0)
    encrypt_in_place(site, list(OLD)[1:])
    for name in OLD:
        rename(site, name, name + ".locked")
    site.in_sync()
    output = site.knarr(*printed(site))
    has(output, "knarr versions FILE")
    assert "knarr restore" not in output


@pytest.mark.parametrize("attack, overwrites", [
    (encrypt_in_place, True),
    *(pytest.param(*row, marks=pytest.mark.slow) for row in
      [(encrypt_beside, False), (rename_and_encrypt, False), (encrypt_and_rename, True), (remove_and_create, True), (truncate, True)])])
def test_the_undo_of_an_attack_that_begins_with_todays_files_keeps_the_days_work(site, attack, overwrites):
    before = working_day(site)
    attack(site, NEW)
    attack(site, OLD)
    undo(site, before, overwrites)


@pytest.mark.parametrize("are_old, by_hand", [(True, False), pytest.param(False, False, marks=pytest.mark.slow),
                                              pytest.param(True, True, marks=pytest.mark.slow)])
def test_a_late_undo_of_duplicate_files_is_no_second_attack(site, are_old, by_hand):
    copies = {"album/" + name: content for name, content in OLD.items()}
    if are_old:
        make(site, copies)
    morning(site)
    at(site, 300)
    make(site, copies)
    at(site, 0)
    before = files(site)
    encrypt_in_place(site, [*OLD, *copies])
    printed(site)
    clocks.set_clock(site, "+5m")
    if by_hand:
        make(site, before)
        stays_ok(site)
    else:
        undo(site, before, overwrites=True)


@pytest.mark.slow
def test_the_alarm_stays_while_todays_files_are_overwritten(site):
    before = working_day(site)
    encrypt_in_place(site, OLD)
    encrypt_in_place(site, NEW)
    words = printed(site)
    has(check(site), "in 'old', 'notes' and elsewhere")
    site.knarr(words[0], site.path("source/old"), *words[2:])
    site.in_sync()
    restart(site)
    make(site, {"import/" + name: b"an old scan of " + name.encode() for name in NEW}, "outside")
    for name in NEW:
        os.utime(site.path("outside/import", name), (1, 1))
    os.rename(site.path("outside/import"), site.path("source/import"))
    assert printed(site) == words
    undo(site, before, overwrites=True)


@pytest.mark.slow
@pytest.mark.parametrize("attack", [encrypt_in_place, rename_and_encrypt, encrypt_and_rename])
def test_an_attack_on_only_todays_files_is_a_loss_but_their_removal_is_not(site, attack):
    before = working_day(site)
    attack(site, NEW)
    undo(site, before, overwrites=True)
    clocks.set_clock(site, "+5m")
    remove(site, "new")
    stays_ok(site)


@pytest.mark.slow
def test_an_import_just_before_the_attack_comes_back(site):
    morning(site)
    at(site, 0)
    edit(site, "notes/0")
    make(site, NEW)
    site.in_sync()
    before = files(site)
    encrypt_in_place(site, {**OLD, **NEW})
    undo(site, before, overwrites=True)


@pytest.mark.slow
def test_a_file_that_is_saved_all_the_time_does_not_make_the_day_one_burst(site):
    morning(site)
    for step in range(12, 0, -1):
        clocks.set_clock(site, "-%d" % (40 * step))
        edit(site, "notes/0", "day/%d" % step)
    before = {name: content for name, content in files(site).items() if name not in ("notes/0", "day/1", "day/2")}
    at(site, 0)
    encrypt_in_place(site, before)
    edit(site, "notes/0")
    undo(site, before, overwrites=True)


@pytest.mark.slow
@pytest.mark.parametrize("attack, overwrites", [(encrypt_in_place, True), (encrypt_beside, False)])
def test_a_slow_attack_is_undone_from_before_the_days_first_loss(site, attack, overwrites):
    morning(site)
    for step in range(8):
        at(site, 400 - 10 * step)
        attack(site, list(OLD)[5 * step:5 * step + 5])
    at(site, 0)
    undo(site, {**NOTES, **OLD}, overwrites)


@pytest.mark.slow
def test_the_undo_of_a_slow_attack_names_the_younger_files_and_fails(site):
    working_day(site)
    victims = [*OLD, *NEW]
    for step in range(7):
        at(site, 80 - 10 * step)
        encrypt_in_place(site, victims[step::7])
    at(site, 0)
    done = site.run(*printed(site))
    assert done.returncode == 1 and all(name + " came after that time" in whole_list(done.stdout.decode()) for name in NEW), done
    has(done.stderr.decode(), "may still be damaged", "knarr versions -r")


@pytest.mark.slow
def test_the_undo_of_a_slow_attack_on_young_files_brings_no_damage_back(site):
    """The alarm knows only the young files of the attack's largest step, which lies in the middle."""
    young = {"young/%d" % number: b"%d" % number for number in range(130)}
    morning(site)
    at(site, 500)
    edit(site, "notes/0")
    at(site, 300)
    make(site, young)
    before = files(site)
    steps = [[*OLD, *young][step::18] for step in range(18)]
    steps[8] += steps.pop()[:6]
    for step, victims in enumerate(steps):
        at(site, 180 - 10 * step)
        encrypt_in_place(site, victims)
    at(site, 0)
    for _ in range(3):
        done = site.run(*printed(site))
        assert b"they may still be damaged" in done.stderr and b"folder accept" not in done.stdout, done
        assert files(site).items() >= OLD.items()
    site.knarr("restore", site.path("source"), "--at", "190min", "--overwrite")
    assert files(site) == before
    stays_ok(site)


@pytest.mark.slow
def test_an_alarm_that_waits_for_a_few_young_files_says_how_they_come_back(site):
    young = dict(list(NEW.items())[:8])
    morning(site)
    at(site, 500)
    edit(site, "notes/0")
    at(site, 300)
    make(site, young)
    for step in range(4):
        at(site, 80 - 10 * step)
        encrypt_in_place(site, [*list(OLD)[step::4], *(young if step == 2 else ())])
    at(site, 0)
    site.knarr(*printed(site))
    done = site.run(*printed(site))
    assert b"and only them" in done.stderr and b"folder accept" not in done.stdout, done
    site.knarr("restore", site.path("source/new"), "--at", "90min", "--overwrite")
    assert files(site) == {**NOTES, **OLD, **young}
    stays_ok(site)


@pytest.mark.slow
def test_the_advice_about_rewritten_ransom_notes_leads_to_ok(site):
    """Such a note looks like a file that the user has added, and the attacker has overwritten."""
    notes = ["old/read me %d" % number for number in range(20)]
    morning(site)
    at(site, 50)
    encrypt_in_place(site, OLD)
    edit(site, *notes)
    at(site, 40)
    edit(site, *notes)
    at(site, 0)
    words = printed(site)
    done = site.run(*words)
    has(done.stderr.decode(), "Delete those that are an attacker's, such as ransom notes")
    remove(site, *notes)
    site.in_sync()
    accept_as_advised(site, words)
    assert files(site) == {**NOTES, **OLD}


@pytest.mark.slow
def test_young_files_that_come_back_after_a_slow_attack_raise_no_new_alarm(site):
    """The attack's largest step hits no young file, so the alarm ends before they are back."""
    morning(site)
    at(site, 500)
    edit(site, "notes/0")
    at(site, 300)
    make(site, NEW)
    before = files(site)
    steps = [list(NEW)[step::5] for step in range(5)] + [list(OLD)[step::4] for step in range(4)]
    for step, victims in enumerate(steps):
        at(site, 100 - 10 * step)
        encrypt_in_place(site, victims)
    at(site, 0)
    assert b"they may still be damaged" in site.run(*printed(site)).stderr
    await_ok(site)
    for directory in "source/notes", "source":  # the edit that comes back first is a loss of its own
        site.knarr("restore", site.path(directory), "--at", "110min", "--overwrite")
        site.in_sync()
    assert files(site) == before
    stays_ok(site)


@pytest.mark.slow
def test_the_undo_of_a_second_attack_does_not_bring_the_first_back(site):
    morning(site)
    at(site, 50)
    encrypt_in_place(site, OLD)
    at(site, 40)
    make(site, NEW)
    at(site, 30)
    encrypt_in_place(site, NEW)
    at(site, 0)
    for _ in range(2):
        done = site.run(*printed(site))
        assert b"and only them" in done.stderr and files(site).items() >= OLD.items(), done
    site.knarr("restore", site.path("source/new"), "--at", "35min", "--overwrite")
    assert files(site) == {**NOTES, **OLD, **NEW}
    stays_ok(site)


@pytest.mark.slow
@pytest.mark.parametrize("how", [signal.SIGTERM, signal.SIGKILL])
def test_an_attack_goes_on_across_a_restart_and_while_nobody_watches(site, how):
    before = working_day(site)
    encrypt_in_place(site, list(NEW)[:6] + list(OLD)[:6])
    site.stop(how)
    make(site, {name: b"pay for " + name.encode() for name in {**NEW, **OLD}})
    site.start()
    words = printed(site)
    restart(site, how)
    assert printed(site) == words
    undo(site, before, overwrites=True)


@pytest.mark.slow
def test_an_attack_that_pauses_before_the_alarm_is_undone_from_its_start(site):
    photos = {"%d.jpg" % number: b"%d" % number for number in range(150)}
    make(site, photos)
    morning(site)
    at(site, 10)
    encrypt_in_place(site, list(photos)[:25])
    stays_ok(site)
    at(site, 0)
    encrypt_in_place(site, list(photos)[25:])
    undo(site, photos, overwrites=True)


@pytest.mark.slow
def test_a_second_accident_during_the_alarm_gets_its_own_undo(site):
    morning(site)
    at(site, 500)
    remove(site, "old")
    printed(site)
    at(site, 300)
    make(site, NEW)
    at(site, 0)
    encrypt_in_place(site, NEW)
    first = printed(site)
    site.run(*first)
    until(lambda: printed(site) != first, "the command for the first accident")
    undo(site, {**NOTES, **OLD, **NEW}, overwrites=False)


@pytest.mark.slow
def test_an_alarm_of_version_1_0_keeps_its_time_and_ends(site):
    watching(site, OLD)
    encrypt_in_place(site, OLD)
    words = printed(site)
    site.stop()
    with sqlite3.connect(site.path("data/.knarr/catalog.db")) as catalog:
        assert catalog.execute("DELETE FROM number WHERE name GLOB 'folder:day-*' OR name GLOB 'folder:dated:*' OR "
                               "name GLOB 'folder:latest-*' OR name GLOB 'folder:worst-*'").rowcount > 0
    catalog.close()
    site.start()
    assert printed(site) == words
    undo(site, OLD, overwrites=True)


def with_folder(rig, name, conf):
    conf["storage"]["agfs"]["knarr"].update(folder(rig.site, external=True), checkpoint_interval_ms=100)


@pytest.mark.slow
@in_cluster(with_worker, with_folder)
def test_the_alarm_outlives_a_failover_and_ends_after_the_undo(rig):
    site = rig.site
    make(site, OLD)
    rig.start_worker(keep_days=30)
    rig.await_complete()
    with rig.net.inside("out"):
        site.start_client("folder", "watch", "source")
    until(lambda: not problems(rig), "the folder is watched")
    rig.knarr("wait")
    remove(site, *list(OLD)[:20])
    make(site, {name: b"pay for " + name.encode() for name in list(OLD)[20:]})
    remedy = expect(rig, "folder_lost_files", URI, "40 files")
    has(remedy, "on the folder's machine")
    rig.knarr("wait")
    leader = rig.leader()
    rig.stop(leader, how=signal.SIGKILL)
    until(lambda: rig.leader() not in (None, leader), "the failover")
    rig.start_node(leader)
    until(lambda: rig.run("write", "probe", "--content", "x", "--wait").returncode == 0, "the worker is back")
    until(lambda: problems(rig) == ["folder_lost_files"], "only the alarm is left")
    assert expect(rig, "folder_lost_files", URI) == remedy
    rig.knarr(*shlex.split(re.search(r"knarr (restore .*?) ; ", remedy)[1]))
    assert files(site) == OLD
    ends_ok(rig)


# ---- attacks that rename


def rename_slowly(site, names, seconds_ago):
    """Rename eight files every 30 seconds. Returns the time at the end."""
    for first in range(0, len(names), 8):
        seconds_ago -= 30
        clocks.set_clock(site, "-%d" % seconds_ago)
        for name in names[first:first + 8]:
            rename(site, name, name + ".locked")
        site.in_sync()
    return seconds_ago


def encrypt_by_rename(site, names):
    make(site, {name + "~": b"pay for " + name.encode() for name in names})
    site.in_sync()
    for name in names:
        rename(site, name + "~", name)
    site.in_sync()


@pytest.mark.parametrize("encrypt_files, has_crash", [(encrypt_in_place, False), pytest.param(encrypt_in_place, True, marks=pytest.mark.slow),
                                                      pytest.param(encrypt_by_rename, False, marks=pytest.mark.slow)])
def test_the_undo_goes_back_before_a_long_run_of_renames(site, encrypt_files, has_crash):
    morning(site)
    rename_slowly(site, list(OLD), 1000)
    if has_crash:
        restart(site, signal.SIGKILL)
        site.in_sync()
    encrypt_files(site, [name + ".locked" for name in reversed(OLD)])
    undo(site, {**NOTES, **OLD}, overwrites=False)


@pytest.mark.slow
def test_an_attack_that_renames_and_encrypts_in_turns_is_one_burst(site):
    before = working_day(site)
    seconds_ago = 5000
    for victims in list(NEW), list(OLD)[:24], list(OLD)[24:]:
        seconds_ago = rename_slowly(site, victims, seconds_ago)
        encrypt_in_place(site, [name + ".locked" for name in victims])
    undo(site, before, overwrites=False)


@pytest.mark.slow
def test_the_undo_of_renames_keeps_what_was_saved_a_moment_before(site):
    morning(site)
    clocks.set_clock(site, "-20")
    edit(site, "old/0.jpg")
    before = files(site)
    at(site, 0)
    rename_and_encrypt(site, OLD)
    undo(site, before, overwrites=False)


@pytest.mark.slow
def test_renames_before_a_pause_are_the_users_work(site):
    morning(site)
    rename_slowly(site, list(OLD), 1000)
    before = files(site)
    at(site, 0)
    encrypt_in_place(site, before)
    undo(site, before, overwrites=True)


@pytest.mark.slow
def test_an_editor_that_saves_by_renaming_does_not_make_the_day_one_run_of_renames(site):
    morning(site)
    for step in range(12, 0, -1):
        clocks.set_clock(site, "-%d" % (25 * step))
        edit(site, "draft~", "day/%d" % step)
        rename(site, "draft~", "draft")
        site.in_sync()
    before = {name: content for name, content in files(site).items() if name not in ("draft", "day/1", "day/2", "day/3")}
    at(site, 0)
    encrypt_in_place(site, ["draft", *before])
    undo(site, before, overwrites=True)


# ---- an alarm that nobody answers

JUNK = {"junk/%d" % number: b"junk %d" % number for number in range(60)}


def undos(site):
    site.in_sync()
    await_finding(site, "were removed or replaced")
    return [shlex.split(line) for line in re.findall(r"knarr (restore .*?) ; ", check(site))]


def clear_out_and_work(site):
    """Returns the undo of the clearing out, and the files after the later work."""
    make(site, JUNK)
    morning(site)
    at(site, 500)
    remove(site, "junk")
    old = printed(site)
    for step, name in enumerate(["notes/0", "old/0.jpg", "notes/1", "notes/2", "notes/3", "thesis"]):
        at(site, 400 - 10 * step)
        edit(site, name)
    assert undos(site) == [old]
    at(site, 100)
    return old, files(site)


def has_files(site, expected):
    return files(site).items() >= expected.items()


@pytest.mark.parametrize("attack, overwrites", [
    (encrypt_in_place, True),
    *(pytest.param(*row, marks=pytest.mark.slow) for row in
      [(encrypt_beside, False), (rename_and_encrypt, False), (encrypt_and_rename, True), (remove_and_create, True)])])
def test_an_attack_gets_its_own_time_during_an_unanswered_alarm(site, attack, overwrites):
    old, before = clear_out_and_work(site)
    attack(site, before)
    first, second = undos(site)
    assert second == old and "--overwrite" not in old and ("--overwrite" in first) == overwrites, first
    refusal = site.refused("backup", "prune", "b1", "--versions-before", "300min", "--yes")
    has(refusal, "holds these versions")
    site.knarr(*first)
    assert has_files(site, before) and not os.path.exists(site.path("source/junk"))
    assert undos(site) == [old]
    undo(site, {**before, **JUNK}, overwrites=False)


@pytest.mark.slow
@pytest.mark.parametrize("attack", [encrypt_in_place, encrypt_and_rename])
def test_the_undo_of_the_attack_stays_if_the_removed_files_come_back_first(site, attack):
    old, before = clear_out_and_work(site)
    restart(site)
    site.in_sync()
    attack(site, OLD)
    restart(site, signal.SIGKILL)
    first, _ = undos(site)
    site.knarr(old[0], site.path("source/junk"), *old[2:])
    assert undos(site) == [first]
    undo(site, {**before, **JUNK}, overwrites=True)


@pytest.mark.slow
def test_an_attack_that_renames_and_keeps_the_times_is_no_undo_of_the_old_alarm(site):
    old, _ = clear_out_and_work(site)
    edit(site, "thesis")
    before = files(site)
    at(site, 0)
    for name in before:
        rename(site, name, name + ".locked")
    site.in_sync()
    write_with_time(site, {name + ".locked": b"pay for " + name.encode() for name in before}, 1e9)
    site.knarr(*printed(site))
    assert has_files(site, before) and undos(site) == [old]


@pytest.mark.slow
def test_a_folder_that_vanishes_during_an_unanswered_alarm_gets_its_latest_files_first(site):
    old, before = clear_out_and_work(site)
    site.in_sync()
    os.rename(site.path("source"), site.path("elsewhere"))
    shutil.rmtree(site.path("elsewhere"))
    await_finding(site, "that it has lost since")
    site.knarr(*shlex.split(re.search(r"knarr (restore .*?) ; ", check(site))[1]))
    assert files(site) == before
    until(lambda: problems(site) == ["folder_lost_files"], "only the old alarm is left")
    assert undos(site) == [old]


@pytest.mark.slow
def test_after_an_attack_no_later_burst_gets_a_time(site):
    _, before = clear_out_and_work(site)
    encrypt_in_place(site, list(OLD)[:20])
    commands = undos(site)
    at(site, 0)
    edit(site, *before)
    assert undos(site) == commands
    site.knarr(*commands[0])
    assert has_files(site, before)


@pytest.mark.slow
def test_a_small_attack_during_an_unanswered_alarm_is_undone_too(site):
    others = {"other/%d" % number: b"other %d" % number for number in range(60)}
    make(site, others)
    old, before = clear_out_and_work(site)
    encrypt_in_place(site, list(others)[:21])
    site.knarr(*printed(site))
    assert files(site) == before and undos(site) == [old]


@pytest.mark.slow
@pytest.mark.parametrize("attack", [encrypt_in_place, encrypt_beside])
def test_many_edits_that_are_no_large_loss_do_not_date_a_later_attack(site, attack):
    others = {"other/%d" % number: b"other %d" % number for number in range(60)}
    make(site, others)
    old, _ = clear_out_and_work(site)
    edit(site, *list(others)[:21])
    before = files(site)
    at(site, 0)
    attack(site, before)
    site.knarr(*printed(site))
    assert has_files(site, before) and undos(site) == [old]
    site.run(*old)
    assert undos(site) == [] and has_files(site, {**before, **JUNK})
    site.knarr(*shlex.split(re.search(r"knarr (folder accept \S+)", check(site))[1]), "--yes")
    stays_ok(site)


@pytest.mark.slow
@pytest.mark.parametrize("are_young, is_hit_again", [(False, False), (False, True), (True, False), (True, True)])
def test_a_small_attack_keeps_the_alarm_after_the_undo_of_a_large_one(site, are_young, is_hit_again):
    small = {"small/%d" % number: b"small %d" % number for number in range(21)}
    make(site, {"other/%d" % number: b"other %d" % number for number in range(60)})
    make(site, {} if are_young else small)
    old, _ = clear_out_and_work(site)
    make(site, small if are_young else {})
    at(site, 80)
    encrypt_in_place(site, small)
    at(site, 50)
    edit(site, "thesis")
    before = {**files(site), **small}
    at(site, 0)
    edit(site, *(name for name in before if is_hit_again or name not in small))
    restart(site)
    site.knarr(*printed(site))
    assert undos(site) == [old]
    site.run(*old)
    restart(site)
    assert undos(site) == []
    has(site.knarr(*shlex.split(re.search(r"knarr (versions .*?) ; ", check(site))[1])), "small/20")
    site.knarr("restore", site.path("source/small"), *re.search(r"own paths, with (.*? --overwrite)", check(site))[1].split())
    assert files(site) == {**before, **JUNK}
    stays_ok(site)


@pytest.mark.slow
def test_an_attack_gets_its_own_time_after_two_clearings_out(site):
    old, _ = clear_out_and_work(site)
    remove(site, "old")
    at(site, 50)
    make(site, NEW)
    at(site, 0)
    before = files(site)
    encrypt_in_place(site, before)
    first, second = undos(site)
    site.knarr(*first)
    assert second == old and files(site) == before
    site.knarr("folder", "accept", "source", "--yes")
    stays_ok(site)


@pytest.mark.parametrize("is_attacked_again", [False, True])
def test_an_acceptance_covers_an_undo_that_the_watcher_has_not_sent_but_no_new_attack(site, is_attacked_again):
    make(site, OLD)
    serve(site, keeping(site), knarr=folder(site, external=True))
    watcher = start_watcher(site)
    until(lambda: site.run("wait").returncode == 0, "the first copy")
    await_ok(site)
    make(site, NEW)
    site.in_sync()
    encrypt_in_place(site, [*OLD, *NEW])
    words = printed(site)
    watcher.terminate()
    watcher.wait()
    site.knarr(*words)
    site.knarr("folder", "accept", "source", "--yes")
    if is_attacked_again:
        make(site, {name: os.urandom(8) for name in OLD})
    site.stop()
    site.start()
    start_watcher(site)
    until(lambda: site.run("wait").returncode == 0, "the watcher has sent the files")
    assert ("folder_lost_files" in problems(site)) == is_attacked_again


# ---- moves between two folders

PICTURES = {"2025/%d.jpg" % number: b"picture %d" % number for number in range(10)}


def two_folders(site):
    if AT_WORKERS or not clocks.LIBRARIES:
        raise LeftOut("needs libfaketime, and a backup in the server")
    make(site, {**NOTES, **OLD})
    make(site, PICTURES, "album")
    folders = folder(site)["folders"] + [{"path": site.path("album"), "uri": URI + "-album"}]
    site.configure([keeping(site)], knarr={"folders": folders})
    clocks.start(site, "-2000m")
    stays_ok(site)


def move_at_once(site):
    os.rename(site.path("source/old"), site.path("album/old"))


def copy_first(site):
    make(site, OLD, "album")
    site.in_sync()
    restart(site, signal.SIGKILL)
    at(site, 1900)
    stays_ok(site)
    remove(site, "old")


def copy_last(site):
    remove(site, "old")
    printed(site)
    restart(site, signal.SIGKILL)
    at(site, 1900)
    make(site, OLD, "album")


@pytest.mark.parametrize("move", [move_at_once, copy_first, pytest.param(copy_last, marks=pytest.mark.slow)])
def test_a_move_to_another_folder_is_no_loss_until_that_folder_loses_the_files(site, move):
    two_folders(site)
    move(site)
    stays_ok(site)
    restart(site)
    stays_ok(site)
    at(site, 1800)
    shutil.rmtree(site.path("album/old"))
    words = printed(site)
    assert words[1] == site.path("album") and problems(site) == ["folder_lost_files"], words
    site.knarr(*words)
    assert content_of(site.path("album/old/0.jpg")) == OLD["old/0.jpg"]
    stays_ok(site)


@pytest.mark.slow
@pytest.mark.parametrize("minutes_ago, accident", [(1900, encrypt_in_place), (0, lambda site, names: remove(site, *names))])
def test_a_copy_in_another_folder_excuses_no_overwrite_and_no_removal_on_another_day(site, minutes_ago, accident):
    two_folders(site)
    make(site, OLD, "album")
    at(site, minutes_ago)
    accident(site, OLD)
    undo(site, OLD, overwrites=accident is encrypt_in_place)


@pytest.mark.slow
def test_with_two_folders_the_alarm_is_there_after_a_wait(site):
    many = {"many/%d" % number: b"%d" % number for number in range(1000)}
    make(site, many)
    two_folders(site)
    remove(site, *many)
    site.in_sync()
    has(check(site), "1000 files were removed")


@pytest.mark.slow
def test_the_undo_of_one_folder_does_not_end_the_alarm_of_another_with_the_same_files(site):
    make(site, OLD, "album")
    two_folders(site)
    at(site, 0)
    remove(site, "old")
    shutil.rmtree(site.path("album/old"))
    until(lambda: len(undos(site)) == 2, "both alarms")
    first, second = undos(site)
    site.knarr(*first)
    restart(site)
    make(site, {"2025/0.jpg": b"edited"}, "album")
    assert undos(site) == [second]


# ---- files that grow


def grow_and_lose(site, size=10):
    """Five logs grow in three ways, before and after a crash and a stop. Then they are removed."""
    logs = {"%d.log" % number: os.urandom(size) for number in range(5)}

    def grow(save):
        for name in logs:
            logs[name] += os.urandom(10)
            save(name)
        site.in_sync()
        has(site.knarr("status", "--check"), "OK")

    def append(name):
        with open(site.path("source", name), "ab") as file:
            file.write(logs[name][-10:])

    def save_by_rename(name):
        make(site, {"next": logs[name]})
        site.in_sync()
        rename(site, "next", name)
        site.in_sync()

    def leave_a_hole(name):
        os.truncate(site.path("source", name), size + MIB)
        logs[name] = content_of(site.path("source", name))

    make(site, logs)
    site.start()
    stays_ok(site)
    grow(append)
    restart(site, signal.SIGKILL)
    stays_ok(site)
    grow(save_by_rename)
    grow(leave_a_hole)
    restart(site)
    stays_ok(site)
    remove(site, *logs)
    undo(site, logs, overwrites=False)


def test_growing_logs_are_no_loss_until_they_are_removed(site):
    site.configure([keeping(site)], knarr=folder(site))
    grow_and_lose(site)


@pytest.mark.slow
@pytest.mark.parametrize("size", [0, 2 * MIB])
def test_growing_logs_with_encryption(site, size):
    encrypt(site, keeping(site), knarr=folder(site))
    grow_and_lose(site, size)


@pytest.mark.slow
@pytest.mark.parametrize("size", [10, 2 * MIB])
def test_growing_logs_with_a_redirect(site, size):
    site.configure([keeping(site), keeping(site, "b2")], knarr=folder(site), agfs={"redirects": [rule(extensions("log"), "b2")]})
    grow_and_lose(site, size)


@pytest.mark.slow
def test_growing_logs_with_a_primary_in_a_bucket(site):
    with primary_in_bucket(site):
        site.configure([keeping(site)], knarr=folder(site))
        grow_and_lose(site, 100000)


@pytest.mark.slow
def test_the_removal_of_a_grown_logs_copy_is_no_loss(site):
    logs = {"%d.log" % number: b"%d" % number for number in range(5)}
    watching(site, logs)
    for suffix in ".copy", "":
        make(site, {name + suffix: content + b" and more" for name, content in logs.items()})
        site.in_sync()
    remove(site, *(name + ".copy" for name in logs))
    stays_ok(site)


@pytest.mark.slow
def test_an_undo_that_may_lack_files_does_not_advise_to_end_the_alarm(site):
    morning(site)
    at(site, 300)
    site.knarr("backup", "pause", "b1")
    make(site, NEW)
    until(lambda: all(site.run("stat", URI + "/" + name).returncode == 0 for name in NEW), "the primary has the new files")
    clocks.set_clock(site, "+0")
    make(site, {name: b"pay for " + name.encode() for name in {**NEW, **OLD}})
    await_finding(site, "%d files were removed or replaced" % (len(NEW) + len(OLD)))
    site.knarr("backup", "resume", "b1")
    words = printed(site)
    for _ in range(2):
        done = site.run(*words)
        site.in_sync()
    assert done.returncode == 1 and b"folder accept" not in done.stdout


@pytest.mark.slow
def test_logs_that_grow_before_the_watcher_sees_them_back_get_a_way_out(site):
    logs = {"%d.log" % number: b"%d" % number for number in range(30)}
    watching(site, logs)
    remove(site, *logs)
    words = printed(site)
    with stopped(site):
        make(site, {name: content + b" and more" for name, content in logs.items()})
    site.in_sync()
    accept_as_advised(site, words)


def test_longer_files_with_another_start_are_lost(site):
    logs = {"%d.log" % number: os.urandom(100000 * number + 10) for number in range(5)}
    watching(site, logs)
    make(site, {name: b"!" + content for name, content in logs.items()})
    undo(site, logs, overwrites=True)


# ---- promotions


@pytest.mark.slow
def test_a_promotion_spares_the_last_versions_from_before_the_loss(site):
    if AT_WORKERS:
        raise LeftOut("a worker's backup cannot be promoted")
    picky = {**keeping(site, "picky"), "excludes": [extensions("jpg")]}
    make(site, {**NOTES, **OLD})
    serve(site, keeping(site), picky, backup("plain", site.path("plain")), knarr=folder(site))
    stays_ok(site)
    encrypt_in_place(site, OLD)
    words = printed(site)
    site.knarr("backup", "add", "late", site.path("late"), "--keep-days", "30")
    site.in_sync()
    has(site.refused("promote", "b1", "--yes"), "'b1' would lose them", "knarr status", "knarr folder accept " + site.path("source"))
    has(site.refused("promote", "plain"), "add --yes")
    site.knarr("promote", "late", "--yes")
    assert printed(site) == words
    undo(site, OLD, overwrites=True)
    has(site.refused("promote", "b1", "--old-name", "other"), "add --yes")


@pytest.mark.slow
def test_a_promotion_goes_on_if_another_backup_has_the_versions_and_warns_after_a_loss(site):
    if AT_WORKERS:
        raise LeftOut("a worker's backup cannot be promoted")
    make(site, OLD)
    serve(site, keeping(site), keeping(site, "b2"), knarr=folder(site))
    stays_ok(site)
    encrypt_in_place(site, OLD)
    printed(site)
    has(site.refused("promote", "b1"), "add --yes")
    site.stop()
    shutil.rmtree(site.path("data"))
    has(site.run("promote", "b1").stdout.decode(), "may be their last good copies", "knarr recover")


@pytest.mark.slow
def test_an_attack_that_keeps_the_times_of_todays_files_is_not_taken_for_an_undo(site):
    """The pictures have their camera's time, and arrive during the day's only edit."""
    morning(site)
    at(site, 500)
    edit(site, "notes/0")
    write_with_time(site, dict(list(NEW.items())[:3]), 1e9)
    at(site, 0)
    before = files(site)
    write_with_time(site, {name: b"pay for " + name.encode() for name in list(NEW)[:3]}, 1e9)
    encrypt_in_place(site, OLD)
    undo(site, before, overwrites=True)


@pytest.mark.slow
def test_a_slow_attack_that_keeps_the_times_is_no_undo_once_the_alarm_rings(site):
    morning(site)
    for step in range(5):
        at(site, 400 - 10 * step)
        write_with_time(site, {name: b"pay for " + name.encode() for name in list(OLD)[8 * step:8 * step + 8]}, 1e9)
        if step == 2:
            printed(site)
    at(site, 0)
    await_finding(site, "40 files were removed or replaced")
    undo(site, {**NOTES, **OLD}, overwrites=True)


@pytest.mark.slow
@pytest.mark.parametrize("how", [signal.SIGTERM, signal.SIGKILL])
def test_a_second_pass_of_an_attack_that_keeps_the_times_is_no_undo(site, how):
    morning(site)
    at(site, 300)
    write_with_time(site, NEW, 1e9)
    at(site, 0)
    before = files(site)
    for text in b"pay for ", b"pay more for ":
        write_with_time(site, {name: text + name.encode() for name in NEW}, 1e9)
        printed(site)
    restart(site, how)
    undo(site, before, overwrites=True)


@pytest.mark.slow
def test_an_alarm_that_counts_the_attacks_own_files_gets_a_way_out(site):
    morning(site)
    at(site, 300)
    make(site, NEW)
    at(site, 0)
    encrypt_in_place(site, NEW)
    for name in NEW:
        os.chmod(site.path("source", name), 0o600)
    site.in_sync()
    edit(site, *NEW)
    words = printed(site)
    site.knarr(*words)
    site.in_sync()
    accept_as_advised(site, words)


@pytest.mark.slow
def test_the_alarm_ends_although_the_cameras_clock_is_ahead(site):
    morning(site)
    at(site, 60)
    write_with_time(site, NEW, time.time() + 7200)
    at(site, 0)
    before = files(site)
    encrypt_in_place(site, {**OLD, **NEW})
    undo(site, before, overwrites=True)


@pytest.mark.slow
def test_an_encrypted_snapshot_survives_a_restart(site):
    make(site, {**NOTES, **OLD})
    encrypt(site, keeping(site), knarr=folder(site))
    site.start()
    site.in_sync()
    await_ok(site)
    before = files(site)
    encrypt_in_place(site, list(OLD)[:15])
    restart(site)
    encrypt_in_place(site, list(OLD)[15:30])
    undo(site, before, overwrites=True)


@pytest.mark.slow
def test_an_undo_that_is_replayed_after_a_crash_is_no_attack(site):
    before = working_day(site)
    encrypt_in_place(site, OLD)
    words = printed(site)
    clocks.set_clock(site, "+5m")
    restart(site)
    site.in_sync()
    site.knarr(*words)
    until(lambda: all(content_of(site.path("data/viking/default/resources/copy", name)) == OLD[name] for name in OLD), "the undo arrives")
    restart(site, signal.SIGKILL)
    stays_ok(site)
    assert files(site) == before


@pytest.mark.slow
def test_an_accepted_loss_stays_accepted_after_a_crash(site):
    """The catalog's commit follows a flush of the primary, which takes a while on a hard disk."""
    watching(site, OLD)
    remove(site, *OLD)
    printed(site)
    site.wrapper = ["strace", "-Df", "-o/dev/null", "-etrace=fsync,syncfs", "-einject=fsync,syncfs:delay_enter=200000"]
    restart(site)  # saves the alarm
    printed(site)
    site.write("other", "not flushed yet")
    site.knarr("folder", "accept", "source", "--yes")
    site.wrapper = []
    restart(site, signal.SIGKILL)
    stays_ok(site)

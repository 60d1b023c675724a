"""The alarm of a watched folder: the commands that it prints bring every content back, and only then does it end.

The server's clock starts in the morning, and each story moves it towards the present.
"""

import contextlib
import os
import re
import shlex
import shutil
import signal
import sqlite3

import pytest

from support import AT_WORKERS, MIB, LeftOut, clocks, content_of, has, until
from support.buckets import primary_in_bucket
from support.cluster import in_cluster, with_worker
from support.encryption import configure as encrypt
from support.folders import await_finding, await_ok, check, folder, keeping, remove, rename, start_watcher, stopped, watching
from support.health import ends_ok, expect, problems, verdict
from support.redirects import extensions, rule
from support.trees import URI, make, serve

NOTES = {"notes/%d" % number: b"note %d" % number for number in range(8)}
OLD = {"old/%d.jpg" % number: b"old photo %d" % number for number in range(40)}
NEW = {"new/%d.jpg" % number: b"new photo %d" % number for number in range(30)}


def at(site, minutes_ago):
    site.in_sync()
    clocks.set_clock(site, "-%dm" % minutes_ago if minutes_ago else "+0")


def morning(site, **more):
    if AT_WORKERS or not clocks.LIBRARIES:
        raise LeftOut("needs libfaketime, and a backup in the server")
    make(site, {**NOTES, **OLD})
    site.configure([keeping(site)], knarr=folder(site, **more))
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


def keep_the_times(site, names):
    write_with_time(site, {name: b"pay for " + name.encode() for name in names}, 1e9)


def undos(site):
    """Return the words of each restore that an alarm prints."""
    site.in_sync()
    return [shlex.split(command)[1:] for item in verdict(site)["items"] if item["code"] == "folder_lost_files"
            for command in item["commands"] if " restore " in command]


def printed(site):
    """Wait for the alarm, and return the words of its first command."""
    site.in_sync()
    await_finding(site, "were removed or replaced")
    return undos(site)[0]


def follow(site, expected, rounds=1):
    """Run all that the status prints, so many times. Then the folder must have these files, and the status be OK."""
    for _ in range(rounds):
        printed(site)
        for words in undos(site):
            site.run(*words)
    assert {name: content for name, content in files(site).items() if name in expected} == expected
    stays_ok(site)


def undo(site, expected, overwrites):
    assert ("--overwrite" in printed(site)) == overwrites, undos(site)
    follow(site, expected)


def accept(site):
    site.knarr(*shlex.split(re.search(r"knarr (folder accept \S+)", check(site))[1]), "--yes")
    stays_ok(site)


def numbered(directory, count):
    return {f"{directory}/{number}": f"{directory} {number}".encode() for number in range(count)}


def stays_ok(site):
    site.in_sync()
    await_ok(site)
    site.in_sync()
    has(site.knarr("status", "--check"), "OK")


def restart(site, how=signal.SIGTERM):
    site.stop(how)
    site.start()


# ---- the undo keeps the user's work


def test_the_undo_of_a_removal_keeps_the_work_before_and_after_it(site):
    before = working_day(site)
    remove(site, "new", "old")
    words = printed(site)
    clocks.set_clock(site, "+5m")
    edit(site, *NOTES)
    assert undos(site) == [words]
    undo(site, {**before, **files(site)}, overwrites=False)


def test_an_edit_just_before_a_removal_stays_and_is_the_users_to_accept(site):
    morning(site)
    clocks.set_clock(site, "-20")
    edit(site, "notes/0", "old/figure")
    before = files(site)
    at(site, 0)
    remove(site, "old")
    site.knarr(*printed(site))
    assert files(site) == before
    assert [words[1] for words in undos(site)] == [site.path("source/notes/0")]
    has(check(site), "1 file is not back yet", "changed them yourself")
    accept(site)


@pytest.mark.parametrize("attack, overwrites", [
    (encrypt_in_place, True), (rename_and_encrypt, False),
    *(pytest.param(*row, marks=pytest.mark.slow) for row in
      [(encrypt_beside, False), (encrypt_and_rename, False), (remove_and_create, True), (truncate, True), (keep_the_times, True)])])
def test_the_undo_of_an_attack_that_begins_with_todays_files_keeps_the_days_work(site, attack, overwrites):
    before = working_day(site)
    attack(site, NEW)
    attack(site, OLD)
    undo(site, before, overwrites)


def test_the_undo_leaves_other_directories_alone_and_what_is_back_stays_back(site):
    make(site, {"volumes/a/" + name: content + b"!" for name, content in OLD.items()})
    make(site, {"volumes/b/database": b"1"})
    morning(site)
    at(site, 0)
    before = files(site)
    encrypt_in_place(site, [*(name for name in before if name.startswith("volumes/a")), "notes/0"])
    edit(site, "volumes/b/database")
    assert [words[1] for words in undos(site)] == [site.path("source/volumes/a/old")]
    site.knarr(*printed(site))
    site.in_sync()
    edit(site, "volumes/a/old/0.jpg")
    work = files(site)
    note, database = undos(site)
    assert database[1] == site.path("source/volumes/b/database")
    site.knarr(*note)
    assert undos(site) == [database] and files(site) == {**work, "notes/0": NOTES["notes/0"]}
    accept(site)


@pytest.mark.slow
def test_an_interrupted_undo_goes_on_without_touching_what_is_back(site):
    morning(site)
    at(site, 0)
    encrypt_in_place(site, OLD)
    words = printed(site)
    site.knarr(words[0], site.path("source/old/0.jpg"), *words[2:])
    site.in_sync()
    edit(site, "old/0.jpg")
    follow(site, {**OLD, "old/0.jpg": files(site)["old/0.jpg"]})


# ---- every content comes back


def test_files_that_an_attack_has_not_renamed_yet_come_back(site):
    morning(site)
    at(site, 0)
    encrypt_and_rename(site, list(OLD)[3:])
    encrypt_in_place(site, list(OLD)[:3])
    undo(site, OLD, overwrites=True)


def test_the_first_victims_come_back_although_ransom_notes_follow_them(site):
    morning(site)
    at(site, 0)
    encrypt_in_place(site, NOTES)
    edit(site, *numbered("read me", 30))
    encrypt_in_place(site, OLD)
    undo(site, {**NOTES, **OLD}, overwrites=True)


def test_no_share_of_lost_files_is_excused(site):
    morning(site)
    at(site, 0)
    remove(site, "old", "notes/0")
    site.knarr(*printed(site))
    restart(site, signal.SIGKILL)
    follow(site, {**NOTES, **OLD})


def test_files_that_no_backup_has_do_not_hide_the_others(site):
    photos = numbered("import", 100)
    morning(site, copy=False)
    at(site, 300)
    site.knarr("backup", "pause", "b1")
    make(site, photos)
    until(lambda: len(os.listdir(site.path("data/viking/default/resources/copy"))) == 3, "the import arrives")
    site.run("wait", "--timeout", "3")
    clocks.set_clock(site, "+0")
    make(site, dict.fromkeys([*photos, *NOTES], b"pay"))
    await_finding(site, "108 files were removed or replaced")
    site.knarr("backup", "resume", "b1")
    (words,) = undos(site)
    assert words[1] == site.path("source/import") and site.run(*words).returncode == 1
    for words in undos(site):
        site.run(*words)
    assert files(site).items() >= NOTES.items()
    site.in_sync()
    has(check(site), "100 files are not back yet", "on no backup")
    accept(site)


@pytest.mark.slow
def test_an_import_between_an_edit_and_the_attack_comes_back(site):
    morning(site)
    at(site, 0)
    edit(site, "old/0.jpg")
    make(site, NEW)
    site.in_sync()
    encrypt_in_place(site, {**OLD, **NEW})
    follow(site, {**OLD, **NEW}, rounds=2)


@pytest.mark.slow
@pytest.mark.parametrize("attack, overwrites", [(encrypt_in_place, True), (encrypt_beside, False), (keep_the_times, True)])
def test_a_slow_attack_is_undone_from_before_the_days_first_loss(site, attack, overwrites):
    morning(site)
    for step in range(8):
        at(site, 400 - 10 * step)
        attack(site, list(OLD)[5 * step:5 * step + 5])
    at(site, 0)
    undo(site, {**NOTES, **OLD}, overwrites)


@pytest.mark.slow
def test_the_younger_victims_of_a_slow_attack_come_back_without_its_earlier_damage(site):
    morning(site)
    for step in range(7):
        at(site, 80 - 10 * step)
        encrypt_in_place(site, list(OLD)[step::7] + (list(NEW)[step - 2::5] if step > 1 else []))
        if step == 1:
            make(site, NEW)
    at(site, 0)
    follow(site, {**OLD, **NEW}, rounds=2)


@pytest.mark.slow
def test_an_attack_that_pauses_before_the_alarm_is_undone_from_its_start(site):
    photos = numbered("photos", 150)
    make(site, photos)
    morning(site)
    at(site, 10)
    encrypt_in_place(site, list(photos)[:25])
    stays_ok(site)
    at(site, 0)
    encrypt_in_place(site, list(photos)[25:])
    undo(site, photos, overwrites=True)


@pytest.mark.slow
@pytest.mark.parametrize("attack", [encrypt_in_place, encrypt_and_rename])
def test_an_attack_on_only_todays_files_is_a_loss_but_their_removal_is_not(site, attack):
    before = working_day(site)
    attack(site, NEW)
    follow(site, before)
    clocks.set_clock(site, "+5m")
    remove(site, "new")
    stays_ok(site)


@pytest.mark.slow
@pytest.mark.parametrize("minutes_later", [0, 5])
@pytest.mark.parametrize("attack", [encrypt_in_place, encrypt_and_rename])
def test_a_second_pass_of_an_attack_gets_no_undo_that_brings_the_first_back(site, attack, minutes_later):
    morning(site)
    at(site, 10)
    attack(site, OLD)
    words = printed(site)
    at(site, 10 - minutes_later)
    edit(site, *(name for name in files(site) if name.startswith("old")))
    assert undos(site) == [words]
    follow(site, OLD)


@pytest.mark.slow
def test_an_attack_right_after_the_undo_raises_the_alarm_again(site):
    morning(site)
    at(site, 0)
    for _ in range(2):
        edit(site, *OLD)
        undo(site, OLD, overwrites=True)


@pytest.mark.parametrize("are_old, by_hand", [(True, False), pytest.param(False, True, marks=pytest.mark.slow)])
def test_an_undo_that_goes_on_with_duplicates_is_no_second_attack(site, are_old, by_hand):
    copies = {"album/" + name: content for name, content in OLD.items()}
    make(site, copies if are_old else {})
    morning(site)
    at(site, 300)
    make(site, copies)
    at(site, 10)
    before = files(site)
    encrypt_in_place(site, [*OLD, *copies])
    words = printed(site)
    assert words[1] == site.path("source")
    at(site, 0)
    make(site, copies)
    stays_ok(site)
    if by_hand:
        make(site, OLD)
    else:
        site.knarr(*words)
    stays_ok(site)
    assert files(site) == before


@pytest.mark.slow
def test_the_removal_of_all_copies_of_a_content_brings_each_back(site):
    make(site, {"album/" + name: content for name, content in OLD.items()})
    morning(site)
    at(site, 0)
    before = files(site)
    remove(site, "album", "old")
    undo(site, before, overwrites=False)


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


def test_a_directory_that_an_attack_has_renamed_gets_its_name_back(site):
    morning(site)
    at(site, 0)
    rename(site, "old", "old.locked")
    site.in_sync()
    encrypt_in_place(site, [name.replace("old/", "old.locked/") for name in OLD])
    follow(site, OLD)


def test_the_undo_of_a_removal_brings_several_files_that_were_saved_a_moment_before(site):
    morning(site)
    clocks.set_clock(site, "-20")
    edit(site, *list(OLD)[:5])
    before = files(site)
    at(site, 0)
    remove(site, "old")
    site.knarr(*printed(site))
    assert files(site) == before
    accept(site)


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

JUNK = numbered("junk", 60)


def clear_out_and_work(site):
    """Returns the undo of the clearing out, and the files after the later work."""
    make(site, JUNK)
    morning(site)
    at(site, 500)
    remove(site, "junk")
    old = printed(site)
    edit(site, "notes/7")
    for step, name in enumerate(["notes/0", "old/0.jpg", "notes/1", "notes/2", "notes/3", "thesis"]):
        at(site, 400 - 10 * step)
        edit(site, name)
    assert undos(site) == [old]
    at(site, 100)
    return old, files(site)


@pytest.mark.parametrize("attack", [encrypt_in_place, *(pytest.param(attack, marks=pytest.mark.slow) for attack in [encrypt_beside, rename_and_encrypt])])
def test_an_attack_gets_its_own_undo_during_an_unanswered_alarm(site, attack):
    old, before = clear_out_and_work(site)
    attack(site, before)
    first, second = undos(site)
    assert second == old and "--overwrite" not in old
    site.knarr(*first)
    assert files(site).items() >= before.items() and not os.path.exists(site.path("source/junk"))
    assert undos(site) == [old]
    follow(site, {**before, **JUNK})


@pytest.mark.slow
def test_the_undo_of_an_earlier_attack_spares_what_the_later_undo_brings_back(site):
    make(site, numbered("other", 30))
    morning(site)
    at(site, 50)
    encrypt_in_place(site, [*list(OLD)[:20], *NOTES])
    printed(site)
    at(site, 40)
    edit(site, *list(OLD)[20:30])
    work = {name: files(site)[name] for name in list(OLD)[20:30]}
    at(site, 0)
    encrypt_in_place(site, [*work, *numbered("other", 30)])
    follow(site, {**NOTES, **OLD, **numbered("other", 30), **work})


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


# ---- the ledger


def ledger_rows(site):
    site.stop()
    with contextlib.closing(sqlite3.connect(site.path("data/.knarr/catalog.db"))) as catalog:
        count = catalog.execute("SELECT count(*) FROM loss").fetchone()[0]
    site.start()
    return count


@pytest.mark.slow
def test_files_that_are_rewritten_all_day_leave_few_losses_and_none_the_next_day(site):
    morning(site)
    for step in range(20):
        at(site, 500 - 5 * step)
        edit(site, "notes/0", "notes/1")
    assert 2 <= ledger_rows(site) <= 6
    clocks.set_clock(site, "+1d")
    stays_ok(site)
    assert ledger_rows(site) == 0


def test_a_folder_without_an_alarm_may_lose_its_files_until_it_gets_one_again(site):
    watching(site, OLD)
    has(site.knarr("folder", "add", "source", "--no-alarm"), "raises no new alarm")
    edit(site, *OLD)
    stays_ok(site)
    site.knarr("folder", "add", "source", "--alarm")
    stays_ok(site)
    before = files(site)
    remove(site, "old")
    words = printed(site)
    site.knarr("folder", "add", "source", "--no-alarm")
    assert undos(site) == [words]
    follow(site, before)
    edit(site, *OLD)
    stays_ok(site)


# ---- restarts and acceptances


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


@pytest.mark.parametrize("version", ["1.0", "1.2"])
def test_an_alarm_of_an_earlier_version_keeps_its_time_and_waits_for_each_content(site, version):
    watching(site, {**NOTES, **OLD})
    encrypt_in_place(site, [*OLD, "notes/0"])
    words = printed(site)
    site.stop()
    with contextlib.closing(sqlite3.connect(site.path("data/.knarr/catalog.db"))) as catalog, catalog:
        name, at_ns = catalog.execute("SELECT * FROM number WHERE name GLOB 'folder:alarm-undo:*'").fetchone()
        numbers = {"before-loss": at_ns} if version == "1.0" else {"dated": 1, "worst-start": at_ns + 1, "worst-end": at_ns + 10 ** 10, "worst-overwritten": 41}
        catalog.execute("DELETE FROM number WHERE name GLOB 'folder:alarm-*' OR name GLOB '*ledger:*'")
        catalog.execute("DELETE FROM loss")
        catalog.executemany("INSERT INTO number VALUES (?, ?)", [(name.replace("alarm-undo", old), value) for old, value in numbers.items()])
    site.start()
    assert printed(site)[2:] == words[2:]
    until(lambda: undos(site) == [words], "the backup has listed the lost files")
    site.knarr(*words)
    follow(site, {**NOTES, **OLD})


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
    until(lambda: remedy in rig.run("status", "--check").stdout.decode(), "the new leader has refilled the ledger")
    rig.knarr(*shlex.split(re.search(r"knarr (restore .*?) ; ", remedy)[1]))
    assert files(site) == OLD
    ends_ok(rig)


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


def copy_before_midnight(site):
    """The other folder takes its daily snapshot between the copy and the removal."""
    at(site, 1000)
    make(site, OLD, "album")
    at(site, 500)
    stays_ok(site)
    remove(site, "old")


def copy_last(site):
    remove(site, "old")
    printed(site)
    restart(site, signal.SIGKILL)
    at(site, 1900)
    make(site, OLD, "album")


@pytest.mark.parametrize("move", [move_at_once, copy_first, *(pytest.param(move, marks=pytest.mark.slow) for move in (copy_before_midnight, copy_last))])
def test_a_move_to_another_folder_is_no_loss_until_that_folder_loses_the_files(site, move):
    two_folders(site)
    move(site)
    stays_ok(site)
    restart(site)
    stays_ok(site)
    at(site, 400 if move is copy_before_midnight else 1800)
    shutil.rmtree(site.path("album/old"))
    words = printed(site)
    assert words[1] == site.path("album/old") and problems(site) == ["folder_lost_files"], words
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
def test_logs_that_grow_before_the_watcher_sees_them_back_can_be_accepted(site):
    logs = {"%d.log" % number: b"%d" % number for number in range(30)}
    watching(site, logs)
    remove(site, *logs)
    printed(site)
    with stopped(site):
        make(site, {name: content + b" and more" for name, content in logs.items()})
    site.in_sync()
    accept(site)


def test_longer_files_with_another_start_are_lost(site):
    logs = {"%d.log" % number: os.urandom(100000 * number + 10) for number in range(5)}
    watching(site, logs)
    make(site, {name: b"!" + content for name, content in logs.items()})
    undo(site, logs, overwrites=True)


# ---- promotions


@pytest.mark.slow
def test_a_promoted_backup_undoes_the_loss_and_the_alarm_holds_its_versions(site):
    if AT_WORKERS:
        raise LeftOut("a worker's backup cannot be promoted")
    make(site, {**NOTES, **OLD})
    serve(site, keeping(site), knarr=folder(site))
    stays_ok(site)
    encrypt_in_place(site, OLD)
    words = printed(site)
    site.knarr("promote", "b1", "--yes")
    assert printed(site) == words
    has(site.refused("backup", "prune", "primary", "--yes"), "alarm")
    undo(site, OLD, overwrites=True)
    has(site.knarr("backup", "prune", "primary", "--yes"), "Removed")

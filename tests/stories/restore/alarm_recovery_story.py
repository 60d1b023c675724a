"""An alarm survives the machine: a recovery raises it again, prints its undo, and the check by content ends it."""

import os
import re
import shlex
import shutil
import signal

import pytest

from support import AT_WORKERS, MIB, LeftOut, backup, clocks, content_of, has, health, replace, until
from support.calls import needs_strace, under_strace
from support.disks import Mounted, use_up
from support.new_machine import burn, configure, copy_key, joined_worker, recover
from support.trees import make
from support.versions import moment, now

URI = "viking://resources/photos"
RECORD = ".knarr-manifest/watched-folders"
PHOTOS = {"%d/%d.jpg" % (number % 2, number): b"photo %d" % number for number in range(30)}
LETTERS = {"letters/%d" % number: b"letter %d" % number for number in range(2)}
ALL = {**PHOTOS, **LETTERS}


def disk(site, name):
    return backup(name, site.path(name), keep_days=30)


def watch(site, *items, files=ALL, settings=None, start=None, **more):
    if AT_WORKERS:
        raise LeftOut("needs the backups in the server")
    make(site, files, "photos")
    configure(site, *items, knarr={"folders": [{"path": site.path("photos"), "uri": URI}], **(settings or {})}, **more)
    (start or site.start)()
    health.ends_ok(site)
    site.in_sync()


def files(site):
    top = site.path("photos")
    return {os.path.relpath(os.path.join(parent, name), top): content_of(os.path.join(parent, name))
            for parent, _, names in os.walk(top) if ".knarr" not in parent for name in names}


def has_alarm(site):
    return "folder_lost_files" in health.problems(site)


def overwrite(site, names=PHOTOS):
    make(site, {name: b"pay for " + name.encode() for name in names}, "photos")


def rename(site):
    """The removals come first, because an undo keeps whatever has reached the server before the first loss."""
    for name in PHOTOS:
        os.remove(site.path("photos", name))
    make(site, {"notes/README": b"pay", **{name + ".locked": b"pay for " + name.encode() for name in PHOTOS}}, "photos")


def attack(site, how=overwrite):
    with site.frozen():  # a watcher that catches up in between would take the last files for the user's work
        how(site)
    site.in_sync()
    health.poll(site, lambda: has_alarm(site), "the alarm")


def reinstall(site, *words, how=signal.SIGTERM, **more):
    key = copy_key(site)
    burn(site, how)
    shutil.rmtree(site.path("photos"))
    return recover(site, "--key", key, *words, **more)


def restores(text):
    return [shlex.split(line) for line in re.findall(r"knarr (restore .*?)(?:\. |, | ; |$)", text, re.M)]


def run_all(site, commands):
    for words in commands:
        site.knarr(*words)


def ends_with(site, wanted):
    assert files(site) == wanted
    site.in_sync()
    health.poll(site, lambda: not health.problems(site), "OK")
    for name, content in wanted.items():
        assert site.run("cat", URI + "/" + name).stdout == content


def await_ledger(site):
    """The remedy stays the same once the watcher has reported, too."""
    health.poll(site, lambda: not re.search("only once a backup has listed|folder_comparing", site.run("status").stdout.decode()), "the ledger")


# ---- the undo after a fire -----------------------------------------------------------------------

@pytest.mark.parametrize("how, encrypts", [(overwrite, False), (rename, True), pytest.param(overwrite, True, marks=pytest.mark.slow)])
def test_the_undo_into_a_new_folder_leaves_nothing_to_accept(site, how, encrypts):
    watch(site, encrypts=encrypts)
    attack(site, how)
    said = reinstall(site)
    has(said, "alarms (1)", URI + " (before the loss: --at ")
    undo, = restores(said)
    site.start()
    await_ledger(site)
    health.expect(site, "folder_unreadable", URI)
    assert {tuple(words) for words in restores(site.run("status", "--check").stdout.decode())} == {tuple(undo)}
    site.knarr(*undo)
    ends_with(site, ALL)
    assert "locked" not in site.knarr("ls", "-r", URI)
    assert restores(reinstall(site)) == [["restore", site.path("photos")]]


def test_hours_after_renames_and_overwrites_each_loss_counts_once_and_the_undo_leaves_nothing(site):
    def encrypt_and_leave_notes(site):
        overwrite(site, [name + ".locked" for name in PHOTOS] + ["note %d" % number for number in range(30)])

    if not clocks.LIBRARIES:
        raise LeftOut("needs libfaketime")
    watch(site, start=lambda: clocks.start(site, "-3h"))
    for name in PHOTOS:
        os.rename(site.path("photos", name), site.path("photos", name + ".locked"))
    site.in_sync()
    attack(site, encrypt_and_leave_notes)
    clocks.set_clock(site, "+0")
    undo, = restores(reinstall(site))
    site.start()
    await_ledger(site)
    has(site.run("status").stdout.decode(), "30 files were removed or replaced")
    site.knarr(*undo)
    ends_with(site, ALL)


def test_notes_that_the_watcher_has_not_heard_of_yet_are_no_later_work(site):
    """The watcher stops while it sends the last file that it knows of, and its next report is due by then."""
    needs_strace()
    if AT_WORKERS:
        raise LeftOut("needs the backups in the server")
    make(site, ALL, "photos")
    configure(site, knarr={"folders": [{"path": site.path("photos"), "uri": URI, "external": True}]})
    site.start()
    watcher = under_strace(site, "-D", "-etrace=pread64", "-P" + site.path("photos/first note"),
                           "-einject=pread64:signal=STOP:delay_exit=1100ms:when=1", words=["folder", "watch", site.path("photos")])
    site.clients.append(watcher)
    health.ends_ok(site)
    site.in_sync()
    overwrite(site, [*PHOTOS, "first note"])
    until(lambda: b"stopped by SIGSTOP" in content_of(site.path("calls")), "the watcher stops")
    overwrite(site, ["note"])
    watcher.send_signal(signal.SIGCONT)
    until(lambda: os.path.exists(site.path("a/default/resources/photos/note")), "the note is sent without a flush")
    site.in_sync()
    health.poll(site, lambda: has_alarm(site), "the alarm")
    watcher.kill()
    undo, = restores(reinstall(site))
    assert "--at" in undo


def test_a_refilled_ledger_hides_no_missed_edit(site):
    watch(site)
    site.knarr("backup", "pause", "a")
    make(site, {"0/0.jpg": b"retouched"}, "photos")
    health.poll(site, lambda: site.run("cat", URI + "/0/0.jpg").stdout == b"retouched", "the edit")
    edited = now()
    rename(site)
    health.poll(site, lambda: has_alarm(site), "the alarm")
    site.knarr("backup", "resume", "a")
    site.in_sync()
    reinstall(site)
    site.start()
    await_ledger(site)
    done = site.run("restore", site.path("photos"), "--at", edited)
    assert done.returncode == 1 and done.stderr.count(b"may have had") == 1
    has(done.stderr.decode(), "0/0.jpg may have had a version")


def test_an_album_that_the_backup_knows_by_its_old_name_is_awaited(site):
    if not clocks.LIBRARIES:
        raise LeftOut("needs libfaketime")
    watch(site, start=lambda: clocks.start(site, "-30m"))
    site.knarr("backup", "pause", "a")
    os.rename(site.path("photos/0"), site.path("photos/Rome"))
    health.poll(site, lambda: site.run("stat", URI + "/Rome/0.jpg").returncode == 0, "the rename")
    clocks.set_clock(site, "+0")
    for name in set(files(site)) - set(LETTERS):
        make(site, {name + ".locked": b"pay for " + name.encode()}, "photos")
        os.remove(site.path("photos", name))
    health.poll(site, lambda: has_alarm(site), "the alarm")
    site.knarr("backup", "resume", "a")
    site.in_sync()
    undo, = restores(reinstall(site))
    site.start()
    site.run(*undo)
    health.poll(site, lambda: "photos/0 --at" in site.run("status", "--check").stdout.decode(), "the album's command")
    health.poll(site, lambda: {words[1] for words in restores(site.run("status", "--check").stdout.decode())} == {site.path("photos/0")},
                "no command for the attacker's files")
    site.knarr(*restores(site.run("status", "--check").stdout.decode())[0])
    ends_with(site, ALL)
    assert "locked" not in site.knarr("ls", "-r", URI)


def test_later_work_comes_back_before_the_undo_which_leaves_other_directories_alone(site):
    watch(site, files={**{"volume/" + name: content for name, content in PHOTOS.items()}, **LETTERS})
    wanted = files(site)
    attack(site, lambda site: overwrite(site, ["volume/" + name for name in PHOTOS]))
    make(site, {"letters/new": b"later work"}, "photos")
    site.in_sync()
    newest, undo = restores(reinstall(site))
    assert (newest, undo[1]) == (["restore", site.path("photos")], site.path("photos/volume"))
    site.start()
    await_ledger(site)
    assert restores(health.expect(site, "folder_lost_files", URI))[0] == newest
    run_all(site, [newest, undo])
    ends_with(site, {**wanted, "letters/new": b"later work"})


def test_an_edit_after_the_loss_outlives_the_undo_of_its_directory(site):
    if not clocks.LIBRARIES:
        raise LeftOut("needs libfaketime")
    watch(site, start=lambda: clocks.start(site, "-60m"))
    attack(site)
    clocks.set_clock(site, "+0")
    later = {"letters/0": b"edited later", "0/new": b"new"}
    make(site, later, "photos")
    site.in_sync()
    commands = restores(reinstall(site))
    site.start()
    run_all(site, commands)
    ends_with(site, {**ALL, **later})


def test_an_intended_loss_keeps_its_newest_files_while_the_folder_is_empty(site):
    watch(site)
    attack(site, rename)
    wanted = files(site)
    reinstall(site)
    os.mkdir(site.path("photos"))
    site.start()
    health.poll(site, lambda: "folder_differs" in health.problems(site), "the watcher has compared")
    site.run("wait")
    site.knarr("restore", site.path("photos"))
    site.knarr("folder", "accept", site.path("photos"), "--yes")
    ends_with(site, wanted)


@pytest.mark.parametrize("settings", [{}, {"envelope": "v1"}], ids=["keyed", "one_way"])
def test_the_alarm_waits_for_the_last_content_of_an_encrypted_backup(site, settings):
    large = {"large": os.urandom(MIB + 1)}
    watch(site, files={**ALL, **large}, encrypts=True, settings=settings)
    attack(site, lambda site: overwrite(site, [*PHOTOS, "large"]))
    key = copy_key(site)
    burn(site)
    recover(site, "--key", key)
    site.start()
    await_ledger(site)
    make(site, PHOTOS, "photos")
    site.in_sync()
    (words,) = restores(health.expect(site, "folder_lost_files", URI, "some are still lost"))
    assert words[1] == site.path("photos/large")
    site.knarr(*words)
    ends_with(site, {**ALL, **large})


def test_the_alarm_outlasts_the_absence_of_its_backup(site):
    watch(site)
    attack(site)
    key = copy_key(site)
    burn(site)
    recover(site, "--key", key)
    os.rename(site.path("a"), site.path("drawer"))
    site.start()
    make(site, PHOTOS, "photos")
    until(lambda: site.run("cat", URI + "/0/0.jpg").stdout == b"photo 0", "the copy has the good files")
    has(health.expect(site, "folder_lost_files", URI), "only once a backup has listed")
    os.rename(site.path("drawer"), site.path("a"))
    ends_with(site, ALL)


def test_without_the_old_settings_the_alarm_waits_for_its_folder(site):
    watch(site)
    attack(site)
    burn(site)
    shutil.rmtree(site.path("photos"))
    said = recover(site, "--dir", "files", "--port", "0")
    has(said, "knarr folder add DIR " + URI)
    site.start()
    has(health.expect(site, "folder_lost_files", URI), "knarr folder add DIRECTORY " + URI)
    has(site.refused("backup", "prune", "a", "--versions-before", "0s", "--yes"), "alarm")
    os.mkdir(site.path("photos"))
    site.knarr("folder", "add", site.path("photos"), URI)
    site.knarr("restore", site.path("photos"), *restores(said)[0][2:])
    ends_with(site, ALL)


# ---- other recoveries ----------------------------------------------------------------------------

def test_a_lost_catalog_keeps_the_alarm(site):
    watch(site)
    attack(site)
    assert site.stop() == 0
    shutil.rmtree(site.path("machine/data/.knarr"))
    undo = restores(site.knarr("recover"))
    site.start()
    assert has_alarm(site)
    run_all(site, undo)
    ends_with(site, ALL)


@pytest.mark.parametrize("names", ["a", "ab"])
def test_a_promotion_keeps_the_alarm_and_its_undo_works(site, names):
    watch(site, *(disk(site, name) for name in names))
    attack(site)
    assert site.stop() == 0
    shutil.rmtree(site.path("machine/data"))
    said = site.knarr("promote", "a", "--yes")
    has(said, "alarms (1)")
    undo = restores(said)
    site.start()
    assert has_alarm(site)
    run_all(site, undo)
    assert files(site) == ALL
    health.poll(site, lambda: not has_alarm(site), "the end of the alarm")
    site.knarr("backup", "add", "next", site.path("next"), "--yes")
    ends_with(site, ALL)


@pytest.mark.parametrize("is_before", [True, False])
def test_a_recovery_to_an_earlier_time_raises_the_alarm_only_if_it_shows_the_loss(site, is_before):
    watch(site)
    before = moment(site)
    attack(site)
    after = moment(site)
    site.write("later", "later", "--wait")
    assert site.stop() == 0
    said = site.knarr("recover", "--at", before if is_before else after, "--overwrite")
    site.start()
    assert has_alarm(site) == ("alarms (1)" in said) == (not is_before)
    run_all(site, restores(said))
    ends_with(site, ALL)


def test_recover_to_names_the_time_that_gives_the_good_files(site):
    watch(site, encrypts=True)
    attack(site)
    key = copy_key(site)
    burn(site)
    time = re.search(r"before the loss: (--at .*)\)", recover(site, "--key", key, "--to", site.path("bad")))[1]
    assert "alarms" not in recover(site, "--key", key, "--to", site.path("good"), *shlex.split(time))
    assert content_of(site.path("good/default/resources/photos/0/0.jpg")) == b"photo 0"


# ---- which backup decides ------------------------------------------------------------------------

@pytest.mark.parametrize("is_answered", [True, False])
def test_the_newest_backup_decides_even_if_a_stale_one_is_named(site, is_answered):
    watch(site, disk(site, "a"), disk(site, "b"))
    if is_answered:
        attack(site)
    site.knarr("backup", "pause", "a")
    if is_answered:
        site.knarr("folder", "accept", site.path("photos"), "--yes")
    else:
        overwrite(site)
        health.poll(site, lambda: has_alarm(site), "the alarm")
    site.knarr("wait", "--on", "b")
    assert ("alarms (1)" in reinstall(site)) != is_answered
    site.start()
    assert has_alarm(site) != is_answered


def test_an_encrypting_server_believes_no_alarm_that_it_has_not_signed(site):
    watch(site)
    attack(site)
    assert site.stop() == 0
    unsigned = content_of(site.path("a", RECORD))
    for name in "machine", "a", "photos":
        shutil.rmtree(site.path(name))
    watch(site, encrypts=True)
    assert site.stop() == 0
    with open(site.path("a", RECORD), "wb") as file:
        file.write(unsigned)
    shutil.rmtree(site.path("machine/data"))
    said = site.knarr("recover", code=1)
    has(said, "forged (1)", "the alarms of 'a'")
    assert restores(said) == [["restore", site.path("photos")]]


def test_a_damaged_record_is_named(site):
    watch(site)
    assert site.stop() == 0
    replace(site.path("a", RECORD), "damage")
    has(site.knarr("recover"), "cannot tell whether a watched folder had an alarm")


# ---- storing the alarm ---------------------------------------------------------------------------

def test_a_backup_with_the_files_of_an_attack_has_its_alarm(site):
    watch(site)
    overwrite(site)
    until(lambda: all(content_of(site.path("a/default/resources/photos", name)).startswith(b"pay") for name in PHOTOS), "the attack")
    undo = restores(reinstall(site, how=signal.SIGKILL))
    site.start()
    run_all(site, undo)
    ends_with(site, ALL)


def test_a_full_backup_stores_the_alarm(site):
    with Mounted(site, "usb", 16 * MIB):
        watch(site, backup("a", site.path("usb/a"), keep_days=30))
        assert site.stop() == 0  # which frees the intake log
        use_up(site.path("usb/filler"), "blocks")
        site.start()
        health.poll(site, lambda: "watching" in site.knarr("folder", "list"), "the watcher")
        overwrite(site)
        until(lambda: b"FOLDER_ALARM" in content_of(site.path("usb/a", RECORD)), "the alarm is stored")
        site.stop(signal.SIGKILL)
        shutil.rmtree(site.path("usb/filler"))
        has(site.run("recover", "--to", site.path("out")).stdout.decode(), "alarms (1)")


def test_a_workers_backup_keeps_the_alarm(site):
    if AT_WORKERS:
        raise LeftOut("has a worker of its own")
    make(site, ALL, "photos")
    with joined_worker(site):
        site.knarr("folder", "add", site.path("photos"))
        site.in_sync()
        health.ends_ok(site)
        attack(site)
    undo = restores(reinstall(site, source="eu"))
    site.start()
    run_all(site, undo)
    ends_with(site, ALL)


def test_a_new_catalog_without_the_settings_leaves_the_alarm_in_the_backup(site):
    make(site, ALL, "photos")
    site.configure([disk(site, "a")], knarr={"folders": [{"path": site.path("photos"), "uri": URI}]})
    site.start()
    health.ends_ok(site)
    attack(site)
    site.stop()
    site.configure([disk(site, "a")])
    site.import_without_backups()
    site.start()
    site.in_sync()
    health.expect(site, "folder_lost_files", URI)
    site.stop()
    assert b"FOLDER_ALARM" in content_of(site.path("a", RECORD))

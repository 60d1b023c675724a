"""After a recovery, a backup has files that the primary lacks. Those that the recovery explains raise no alarm and stay
for a while. All others stay where they are, and count as lost."""

import datetime
import glob
import os
import shutil
import signal

import pytest

from support import ROOT, backup, content_of, flaky, has, needs_no_worker, replace, tree, until
from support.encryption import configure as encrypt
from support.recovery import lose_primary
from support.redirects import await_released, extensions
from support.versions import moment

LARGE = 8 << 20


def disk(site, name, days=0, **more):
    return backup(name, site.path(name), keep_days=days, **more)


def names_on(site, name):
    """Return the files and directories of a backup."""
    return sorted(path.decode() for path in tree(site.path(name, "default/resources")))


def contents_below(site, *parts):
    return sorted(content_of(os.path.join(at, name)).decode() for at, _, names in os.walk(site.path(*parts)) for name in names)


def write_all(site, *names):
    for name in names:
        site.write(ROOT + name, name)


def take_away(site, name):
    site.in_sync()
    site.knarr("backup", "pause", name)
    os.rename(site.path(name), site.path(name + ".away"))


def bring_back(site, name):
    os.rename(site.path(name + ".away"), site.path(name))
    site.knarr("backup", "resume", name)


def restore(site, *words, catalog=True, code=0):
    """Lose the primary, restore it, and start the server."""
    assert site.stop() == 0
    lose_primary(site, catalog=catalog)
    said = site.knarr("recover", *words, code=code)
    site.start()
    return said


def await_healthy(site):
    site.in_sync()
    site.knarr("verify")
    site.knarr("status", "--check")
    assert "kind=lost" not in site.logged()


def has_lost(site, name, count):
    until(lambda: site.status(name)["missing"] == count, "the files count as lost")
    site.run("verify")
    site.run("backup", "prune", name, "--yes")
    site.knarr("status", "--check", code=1)


def stays_untouched(site, name):
    """Bring the disk back, and see that the server asks for a second restore."""
    before = tree(site.path(name + ".away"))
    bring_back(site, name)
    until(lambda: b"reported as missing" in site.run("status", "--check").stdout, "the status names the missing files")
    site.knarr("status", "--check", code=1)
    assert tree(site.path(name)) == before


def restore_again(site):
    assert site.stop() == 0
    said = site.knarr("recover")
    assert "unproved" not in said, said
    site.start()
    await_healthy(site)


# ---- explained files ---------------------------------------------------------------------------

def remove_while_away(site):
    """The disk 'off' misses removals and renames. 'a' has a term of zero, and so forgets the tombstones."""
    site.start()
    write_all(site, "stays", "gone", "old", "d/e/inside", "tree/leaf")
    take_away(site, "off")
    site.knarr("rm", ROOT + "gone")
    site.knarr("rm", "-r", ROOT + "d")
    site.knarr("mv", ROOT + "old", ROOT + "new")
    site.knarr("mv", ROOT + "tree", ROOT + "wood")
    site.knarr("wait", "--on", "a")


def returns(site, days, catalog=True, restores=1):
    encrypt(site, disk(site, "a"), disk(site, "off", days), on=days > 0)
    remove_while_away(site)
    for _ in range(restores):
        restore(site, catalog=catalog, code=1)
        site.knarr("wait", "--on", "a")
    bring_back(site, "off")
    site.in_sync()
    assert names_on(site, "off") == ["new", "stays", "wood", "wood/leaf"]
    await_healthy(site)
    assert contents_below(site, "off/.knarr-aside") == ([] if days else ["d/e/inside", "gone", "old", "tree/leaf"])
    if days:
        has(site.knarr("versions", ROOT + "gone"), "off")
    assert "unlisted" not in restore(site)
    await_healthy(site)
    site.knarr("backup", "prune", "off", "--yes")
    until(lambda: not contents_below(site, "off/.knarr-aside"), "the prune removes the files")


def test_a_returning_disk_keeps_removed_files_as_versions_also_after_two_restores(site):
    returns(site, 30, restores=2)


def test_with_a_term_of_zero_a_returning_disk_sets_removed_files_aside(site):
    returns(site, 0)


def test_the_tombstones_of_a_surviving_catalog_do_the_same(site):
    returns(site, 0, catalog=False)


def die_during_transfers(site, *changes):
    """The primary dies while 'a' knows of these changes, but has none of their content."""
    site.knarr("backup", "limit", "a", "10K")
    for words in changes:
        site.knarr(*words, stdin=os.urandom(LARGE))
    until(lambda: "pending (%d)" % len(changes) in site.run("drill").stdout.decode(), "the rows are announced")
    site.stop(signal.SIGKILL)
    lose_primary(site, catalog=True)
    said = site.knarr("recover", code=1)
    site.start()
    return said


def test_files_that_were_under_way_when_the_primary_died_change_nothing_about_that(site):
    site.configure([disk(site, "a"), disk(site, "off", 30)])
    remove_while_away(site)
    has(die_during_transfers(site, ("put", "-", ROOT + "large"), ("put", "-", ROOT + "stays")), "missing (1)", "older (1)")
    bring_back(site, "off")
    await_healthy(site)
    assert names_on(site, "off") == ["new", "stays", "wood", "wood/leaf"]


def test_a_file_that_all_backups_exclude_changes_nothing_for_a_returning_disk(site):
    """The recovery reports the log as missing, but nobody has to look for it on 'off'."""
    logs = [extensions("log")]
    site.configure([disk(site, "a", excludes=logs), disk(site, "off", excludes=logs)])
    site.start()
    write_all(site, "stays", "gone", "x.log")
    take_away(site, "off")
    site.knarr("rm", ROOT + "gone")
    site.knarr("wait", "--on", "a")
    has(restore(site, code=1), "missing (1)")
    bring_back(site, "off")
    await_healthy(site)
    assert names_on(site, "off") == ["stays"]


def test_a_file_that_only_an_absent_disk_has_changes_nothing_for_the_disk_at_home(site):
    """Only 'off' can have the missing file, so it casts no doubt on the files of 'a'."""
    site.configure([disk(site, "a", 30, excludes=[extensions("zip")]), disk(site, "off")])
    site.start()
    write_all(site, "stays", "only.zip")
    early = moment(site)
    take_away(site, "off")
    write_all(site, "note")
    site.knarr("wait", "--on", "a")
    has(restore(site, "--at", early, code=1), "missing (1)")
    stays_untouched(site, "off")
    site.knarr("wait", "--on", "a")
    assert (names_on(site, "a"), names_on(site, "off")) == (["stays"], ["only.zip", "stays"])


def missing_comes_back(site, is_redirected=False):
    """Until it reads 'off', the recovery knows only the keyed hash of the missing file."""
    redirects = [{**extensions("zip"), "target": ["off"]}] if is_redirected else []
    encrypt(site, disk(site, "a", excludes=[extensions("zip")]), disk(site, "off"), agfs={"redirects": redirects})
    site.start()
    write_all(site, "stays", "gone", "only.zip", "old.zip")
    if is_redirected:
        await_released(site, "only.zip", "old.zip")
    take_away(site, "off")
    site.knarr("rm", ROOT + "gone")
    site.knarr("mv", ROOT + "old.zip", ROOT + "new.zip")
    site.knarr("wait", "--on", "a")
    has(restore(site, code=1), "missing (2)")
    site.knarr("wait", "--on", "a")
    stays_untouched(site, "off")
    restore_again(site)
    assert [site.knarr("read", ROOT + name) for name in ("only.zip", "new.zip")] == ["only.zip", "old.zip"]
    site.refused("read", ROOT + "gone")


def test_with_encryption_a_second_restore_brings_the_missing_file_from_the_returning_disk(site):
    missing_comes_back(site)


def test_the_second_restore_brings_a_redirected_file_too(site):
    missing_comes_back(site, is_redirected=True)


def test_accept_gives_up_the_missing_file_of_a_returning_disk(site):
    site.configure([disk(site, "a", excludes=[extensions("zip")]), disk(site, "off")])
    site.start()
    write_all(site, "stays", "only.zip")
    take_away(site, "off")
    has(restore(site, code=1), "missing (1)")
    stays_untouched(site, "off")
    site.knarr("backup", "accept", "off")
    until(lambda: site.status("off")["unknown"] == 1, "the file is held")
    site.knarr("backup", "prune", "off", "--yes")
    until(lambda: names_on(site, "off") == ["stays"], "the prune removes the file")
    site.in_sync()
    site.knarr("status", "--check")


def test_a_redirected_file_needs_no_second_restore_if_the_catalog_has_survived(site):
    """The catalog survives, and so still knows where the redirected file is."""
    site.configure([disk(site, "a"), disk(site, "off")], agfs={"redirects": [{**extensions("zip"), "target": ["off"]}]})
    site.start()
    write_all(site, "gone", "only.zip")
    await_released(site, "only.zip")
    take_away(site, "off")
    site.knarr("rm", ROOT + "gone")
    has(restore(site, catalog=False, code=1), "missing (1)")
    bring_back(site, "off")
    await_healthy(site)
    assert site.knarr("read", ROOT + "only.zip") == "only.zip"


def test_a_new_key_leaves_no_forged_row_of_a_missing_file(site):
    """No row of the missing file or of the removed one may keep a MAC of the old key."""
    needs_no_worker("the story changes the keys")
    logs = [extensions("log")]
    encrypt(site, disk(site, "a", excludes=logs), disk(site, "off", excludes=logs))
    site.start()
    write_all(site, "stays", "gone", "x.log")
    take_away(site, "off")
    site.knarr("rm", ROOT + "gone")
    has(restore(site, catalog=False, code=1), "missing (1)")
    bring_back(site, "off")
    await_healthy(site)
    site.knarr("backup", "prune", "off", "--yes")
    site.knarr("key", "rotate")
    site.in_sync()
    site.knarr("key", "audit")
    assert site.stop() == 0
    os.remove(glob.glob(site.path("**", "*.retired"), recursive=True)[0])
    site.start()
    site.knarr("drill")


def test_a_returning_target_sets_removed_content_aside(site):
    site.configure([disk(site, "a"), disk(site, "off")], agfs={"redirects": [{**extensions("zip"), "target": ["a", "off"]}]})
    site.start()
    write_all(site, "gone.zip", "old.zip")
    await_released(site, "gone.zip", "old.zip")
    take_away(site, "off")
    site.knarr("rm", ROOT + "gone.zip")
    site.knarr("mv", ROOT + "old.zip", ROOT + "new.zip")
    site.knarr("wait", "--on", "a")
    restore(site, code=1)
    bring_back(site, "off")
    await_healthy(site)
    assert (names_on(site, "off"), site.knarr("read", ROOT + "new.zip")) == (["new.zip"], "old.zip")
    assert "gone.zip" in contents_below(site, "off/.knarr-aside")


def test_after_a_recovery_two_disks_go_on_taking_turns(site):
    def swap():
        site.knarr("backup", "pause", "b")
        for old, new in ("b", "hand"), ("drawer", "b"), ("hand", "drawer"):
            os.rename(site.path(old), site.path(new))
        site.knarr("backup", "resume", "b")

    needs_no_worker("the story accepts a backup")
    site.configure([disk(site, "b", 30)])
    os.mkdir(site.path("drawer"))
    site.start()
    write_all(site, "stays", "gone")
    site.in_sync()
    swap()
    site.knarr("backup", "accept", "b")
    site.in_sync()
    site.knarr("rm", ROOT + "gone", "--wait")
    restore(site)
    for name in "one", "two", "three":
        site.write(ROOT + name, name, "--wait")
        site.knarr("rm", ROOT + name, "--wait")
        swap()
        await_healthy(site)
        assert names_on(site, "b") == ["stays"]


def test_a_backup_that_is_added_again_after_a_recovery_has_lost_nothing(site):
    site.configure([disk(site, "a"), disk(site, "b")])
    site.start()
    write_all(site, "stays", "before", "after")
    site.in_sync()
    site.configure([disk(site, "a")])
    site.knarr("config", "reload")
    site.knarr("rm", ROOT + "before", "--wait")
    restore(site)
    site.knarr("rm", ROOT + "after", "--wait")
    site.configure([disk(site, "a"), disk(site, "b")])
    site.knarr("config", "reload")
    await_healthy(site)
    assert names_on(site, "b") == ["stays"]


def test_a_backup_that_is_added_again_has_no_file_that_the_primary_never_had(site):
    """An accepted disk is a stranger only until its first comparison."""
    def configure(*names):
        site.configure([disk(site, name) for name in names])
        site.knarr("config", "reload")

    site.configure([disk(site, "a"), disk(site, "b")])
    site.start()
    write_all(site, "stays")
    site.in_sync()
    site.knarr("backup", "accept", "b")
    write_all(site, "removed")
    site.in_sync()
    configure("a")
    site.knarr("rm", ROOT + "removed", "--wait")
    for _ in range(2):
        assert site.stop() == 0
        site.start()
    configure("a", "b")
    await_healthy(site)
    assert names_on(site, "b") == ["stays"]


@pytest.mark.parametrize("crashes", [False, True])
def test_at_names_a_file_that_came_and_went_while_the_backup_was_removed(site, crashes):
    """The only backup with a history was not configured while the file existed. After the crash, the catalog does not know that the
    backup has ever reached a recovery point."""
    def configure(*backups):
        site.configure([disk(site, "a"), *backups])
        site.knarr("config", "reload")

    site.configure([disk(site, "a"), disk(site, "b", 30)], knarr={"checkpoint_interval_ms": 3600000})
    site.start()
    write_all(site, "stays")
    site.in_sync()
    if crashes:
        site.stop(signal.SIGKILL)
        site.configure([disk(site, "a")])
        site.start()
    else:
        configure()
    write_all(site, "brief")
    then = moment(site)
    site.knarr("rm", ROOT + "brief", "--wait")
    for _ in range(2):
        assert site.stop() == 0
        site.start()
    until(lambda: not glob.glob(site.path("a/.knarr-prior/*")), "the backup without a history has freed the file")
    configure(disk(site, "b", 30))
    site.in_sync()
    done = site.run("get", "-r", ROOT, site.path("download"), "--at", then)
    assert done.returncode == 1
    has(done.stderr.decode(), "brief")


def test_a_longer_term_does_not_miss_the_versions_that_a_term_of_zero_has_freed(site):
    """The server is killed, so the manifest of 'b' still lists the version that it has freed."""
    site.configure([disk(site, "b")])
    site.start()
    write_all(site, "file")
    site.in_sync()
    site.write(ROOT + "file", "second")
    site.in_sync()
    until(lambda: not os.listdir(site.path("b/.knarr-prior")), "the version is freed")
    site.stop(signal.SIGKILL)
    site.configure([disk(site, "b", 30)])
    site.start()
    await_healthy(site)


def test_files_after_the_chosen_time_stay_as_versions_or_are_set_aside(site):
    """The operator tries one time, and then an earlier one. A file that no backup gets changes nothing."""
    logs = [extensions("log")]
    site.configure([disk(site, "a", 30, excludes=logs), disk(site, "zero", excludes=logs)])
    site.start()
    write_all(site, "file")
    early = moment(site)
    write_all(site, "doubtful", "x.log")
    late = moment(site)
    write_all(site, "note")
    site.write(ROOT + "file", "ransom")
    site.in_sync()
    has(restore(site, "--at", late, code=1), "missing (1)")
    await_healthy(site)
    restore(site, "--at", early)
    await_healthy(site)
    assert (names_on(site, "a"), contents_below(site, "a/.knarr-aside")) == (["file"], [])
    assert {"doubtful", "note", "ransom"} <= set(contents_below(site, "a/.knarr-prior"))
    assert contents_below(site, "zero/.knarr-aside") == ["doubtful", "note"]
    assert contents_below(site, "zero/default") == ["file", "ransom"]


def test_at_refuses_if_the_backups_at_hand_have_a_term_of_zero(site):
    """Only 'a' keeps versions, so --at needs that backup."""
    site.configure([disk(site, "a", 30), disk(site, "zero")])
    site.start()
    write_all(site, "same", "changed")
    early = moment(site)
    site.write(ROOT + "changed", "second")
    write_all(site, "later")
    take_away(site, "a")
    assert site.stop() == 0
    lose_primary(site, catalog=True)
    has(site.refused("recover", "--at", early), "no backup that was seen keeps versions", "keep_days")
    os.rename(site.path("a.away"), site.path("a"))
    has(site.refused("recover", "--from", "zero", "--at", early), "keeps no versions")
    assert contents_below(site, "data/viking/default") == []
    has(site.knarr("recover", "--at", early), "recovered 2 files")


def test_files_after_the_recovery_point_are_set_aside(site):
    """The backup refuses one file, so the later writes are in no recovery point."""
    site.configure([flaky("b", site.path("b"), site.steer("control", ""))])
    site.start()
    write_all(site, "first")
    site.in_sync()
    site.steer("control", "put fail refused permission_denied path=stuck")
    write_all(site, "stuck")
    site.write(ROOT + "d/later", "later", "--wait")
    for _ in range(2):
        restore(site, "--consistent")
        await_healthy(site)
        assert (names_on(site, "b"), contents_below(site, "b/.knarr-aside")) == (["first"], ["later"])


def test_a_newer_file_that_was_set_aside_is_not_lost_with_the_catalog(site):
    needs_no_worker("the story accepts a backup")
    site.configure([disk(site, "a"), disk(site, "off")])
    site.start()
    site.write(ROOT + "file", "first", "--wait")
    replace(site.path("off/default/resources/file"), "edited")
    os.utime(site.path("off/default/resources/file"), (2 ** 31, 2 ** 31))
    site.knarr("backup", "accept", "off")
    take_away(site, "off")
    restore(site, code=1)
    bring_back(site, "off")
    await_healthy(site)
    assert site.status("off")["set_aside"] == 1
    site.knarr("backup", "prune", "off", "--yes")
    until(lambda: names_on(site, "off") == ["file"], "the prune removes the file")


def test_knarr_key_encrypt_finishes_after_a_recovery(site):
    needs_no_worker("the story restarts the server")
    encrypt(site, disk(site, "a"), disk(site, "off", 30), on=False)
    site.knarr("key", "init")
    remove_while_away(site)
    restore(site, code=1)
    bring_back(site, "off")
    await_healthy(site)
    has(site.knarr("key", "encrypt"), "Done.")


def download(site, *words):
    site.knarr("get", "-r", ROOT, site.path("download"), *words)
    found = tree(site.path("download"))
    shutil.rmtree(site.path("download"))
    return found


def past_stays_certain(site, new_key=None):
    """'a' is complete at each time, so no answer needs a doubt. 'off' misses some changes, and the recovery."""
    def note_state():
        site.knarr("wait", "--on", "a")
        states[datetime.datetime.now().astimezone().isoformat()] = download(site)

    needs_no_worker("the story changes the keys")
    states = {}
    encrypt(site, disk(site, "a", 30), disk(site, "off", 30), on=new_key is not turn_encryption_on)
    site.start()
    write_all(site, "same", "early", "late", "gone", "d/moved")
    note_state()
    take_away(site, "off")
    site.write(ROOT + "early", "second")
    site.knarr("rm", ROOT + "gone")
    note_state()
    assert site.stop() == 0
    if new_key:
        new_key(site)
    site.start()
    note_state()
    assert site.stop() == 0
    shutil.rmtree(site.path("data/.knarr"))
    site.knarr("recover", code=1)
    site.start()
    note_state()
    bring_back(site, "off")
    site.in_sync()
    note_state()
    site.write(ROOT + "late", "second")
    site.knarr("mv", ROOT + "d", ROOT + "e")
    write_all(site, "gone", "new")
    note_state()
    for time, files in states.items():
        assert download(site, "--at", time) == files, time


def test_after_a_lost_catalog_at_doubts_no_right_answer(site):
    past_stays_certain(site)


def test_after_a_new_key_at_doubts_no_right_answer(site):
    past_stays_certain(site, rotate_key)


def test_after_encryption_was_turned_on_at_doubts_no_right_answer(site):
    past_stays_certain(site, turn_encryption_on)


def test_after_a_rollback_at_doubts_no_right_answer(site):
    """A time after the rollback is certain, although a later write takes the name of a file that was left out."""
    site.configure([disk(site, "a", 30)])
    site.start()
    write_all(site, "first")
    early = moment(site)
    write_all(site, "note")
    site.in_sync()
    restore(site, "--at", early)
    between = moment(site)
    write_all(site, "other", "note")
    site.in_sync()
    assert download(site, "--at", between) == {b"first": b"first"}


def test_a_rollback_hides_no_version_from_a_later_at(site):
    """The rows that the first recovery has brought back are only seconds older than the ones that it left out."""
    site.configure([disk(site, "a", 30)])
    site.start()
    write_all(site, "file")
    early = moment(site)
    site.write(ROOT + "file", "second")
    late = moment(site)
    restore(site, "--at", early)
    site.in_sync()
    assert site.run("cat", ROOT + "file", "--at", late).stdout == b"second"


def rotate_key(site):
    site.knarr("key", "rotate", "--key-only")


def turn_encryption_on(site):
    site.knarr("config", "set", "encryption.enabled", "true", "knarr.legacy_plaintext", "allow")


# ---- other files -------------------------------------------------------------------------------

def return_ahead(site, end_of_run=""):
    """The marker of 'off' is too old to show that the disk is ahead, as when the disk was pulled."""
    site.configure([disk(site, "a"), disk(site, "off", 30)])
    site.start()
    write_all(site, "gone")
    site.in_sync()
    site.knarr("backup", "pause", "a")
    marker = content_of(site.path("off/.knarr-place")).decode()
    write_all(site, "only")
    site.knarr("wait", "--on", "off")
    site.knarr("backup", "pause", "off")
    replace(site.path("off/.knarr-place"), marker.rstrip() + end_of_run + "\n")
    os.rename(site.path("off"), site.path("off.away"))
    restore(site, code=1)
    site.knarr("rm", ROOT + "gone")
    site.knarr("wait", "--on", "a")
    restore(site, code=1)
    bring_back(site, "off")


def test_no_later_recovery_explains_a_write_that_the_first_one_did_not_see(site):
    """With an end in the marker's last run, only the marker counts, as it does at a worker of version 1.0."""
    return_ahead(site, end_of_run=" 1")
    has_lost(site, "off", 1)
    assert names_on(site, "off") == ["only"]
    has(restore(site), "unlisted (1)")
    has_lost(site, "off", 1)
    assert names_on(site, "off") == ["only"]


def test_a_disk_is_still_ahead_after_two_recoveries(site):
    return_ahead(site)
    until(lambda: "knarr recover --from off" in site.status("off")["reason"], "its manifest shows that it is ahead")
    assert names_on(site, "off") == ["gone", "only"]
    assert site.stop() == 0
    site.knarr("recover", "--from", "off")
    site.start()
    site.in_sync()
    site.knarr("cat", "only")


def test_no_later_recovery_explains_a_file_that_was_reported_as_missing(site):
    """The only backup with the file is not even configured, so the recovery gives the file up."""
    home = disk(site, "a", excludes=[extensions("zip")])
    site.configure([home, disk(site, "b", 30)])
    site.start()
    write_all(site, "stays", "only.zip")
    site.in_sync()
    site.configure([home])
    has(restore(site, code=1), "missing (1)")
    site.in_sync()
    restore(site)
    site.configure([home, disk(site, "b", 30)])
    site.knarr("config", "reload")
    has_lost(site, "b", 1)
    assert names_on(site, "b") == ["only.zip", "stays"]


def test_a_recovery_does_not_explain_the_former_name_of_a_missing_file(site):
    site.configure([disk(site, "a", excludes=[extensions("zip")]), disk(site, "off", 30)])
    site.start()
    site.knarr("put", "-", ROOT + "only.zip", stdin=os.urandom(LARGE))
    take_away(site, "off")
    has(die_during_transfers(site, ("mv", ROOT + "only.zip", ROOT + "only.bin")), "missing (1)")
    stays_untouched(site, "off")
    restore_again(site)
    assert len(site.run("read", ROOT + "only.bin").stdout) == LARGE


def test_a_recovery_explains_no_file_of_an_accepted_disk(site):
    """The seqs on the disk of another workspace say nothing about this one."""
    needs_no_worker("the story accepts a backup")
    site.configure([disk(site, "b", 30)])
    site.start()
    write_all(site, "foreign")
    site.in_sync()
    assert site.stop() == 0
    shutil.rmtree(site.path("data"))
    site.configure([disk(site, "a")])
    site.start()
    write_all(site, "one", "two", "three")
    site.in_sync()
    restore(site)
    site.configure([disk(site, "a"), disk(site, "b", 30)])
    site.knarr("backup", "accept", "b")
    site.in_sync()
    assert (site.status("b")["unknown"], names_on(site, "b")) == (1, ["foreign", "one", "three", "two"])

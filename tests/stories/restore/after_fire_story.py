"""The disk that survives a fire is the one that was away, and the new machine has other disks and users."""

import contextlib
import os
import re
import shutil
import signal
import subprocess

import pytest

from support import backup, content_of, has, needs_private_mounts, needs_root, replace, until
from support.health import expect, follow
from support.new_machine import RESOURCES, burn, configure, copy_key, everything, joined_worker, kit_of, recover, settings_in, store_kit

NOBODY = 65534
LETTERS = "viking://resources/letters"


def two_backups(site, **more):
    configure(site, backup("a", site.path("a")), backup("far", site.path("far")), **more)
    site.start()
    site.write("x", "x", "--wait")
    site.in_sync()
    return copy_key(site)


def await_kit(site, place):
    until(lambda: settings_in(site, place) == content_of(site.conf), "the kit has the present settings")
    return content_of(site.conf).strip()


def add_folder_without_a(site, other="far"):
    site.knarr("backup", "pause", "a")
    os.mkdir(site.path("letters"))
    replace(site.path("letters/1"), "one")
    site.knarr("folder", "add", site.path("letters"))
    until(lambda: os.path.exists(site.path(other, RESOURCES, "letters/1")), "the folder has arrived")
    site.knarr("wait", "--on", other)
    return await_kit(site, other)


def watches_folder(site):
    site.start()
    assert [site.knarr("cat", name) for name in ("x", "letters/1")] == ["x", "one"]
    replace(site.path("letters/2"), "two")
    until(lambda: site.run("cat", "letters/2").stdout == b"two", "the folder is watched")


# ---- only the files ------------------------------------------------------------------------------

@pytest.mark.slow
@pytest.mark.parametrize("encrypts", [True, False])
def test_to_fails_if_another_backup_has_later_changes(site, encrypts):
    key = two_backups(site, encrypts=encrypts)
    site.knarr("backup", "pause", "a")
    site.write("late", "late")
    site.knarr("wait", "--on", "far")
    burn(site)
    os.rename(site.path("a"), site.path("moved"))
    before = everything(site.path("far"))
    for words in ("--to", "old"), ("late", "--to", "none"):
        has(recover(site, "--key", key, *words, source="moved", code=1), "'far' has later changes", "--location %s " % site.path("far"))
    assert content_of(site.path("old", RESOURCES, "x")) == b"x"
    assert "later changes" not in recover(site, "--key", key, "x", "--to", "part", source="moved")
    has(recover(site, "--key", key, "--to", "new", source="far"), "'a' was not read, and may have later changes")
    assert content_of(site.path("new", RESOURCES, "late")) == b"late"
    assert everything(site.path("far")) == before and not os.path.exists(site.path("machine")) and not os.path.exists(site.path("a"))


@pytest.mark.slow
@pytest.mark.parametrize("change", [None, ("mv", "x", "y"), ("key", "rotate")])
def test_to_notices_a_rename_or_a_new_key_but_no_mere_restart(site, change):
    key = two_backups(site, encrypts=True)
    site.knarr("backup", "pause", "a")
    site.stop()
    site.start()
    site.knarr("wait", "--on", "far")
    if change:
        site.run(*change)
    site.knarr("wait", "--on", "far")
    burn(site)
    assert ("later changes" in recover(site, "--key", key, "--to", "out", code=int(bool(change)))) == bool(change)


@pytest.mark.slow
@pytest.mark.parametrize("encrypts", [True, False])
def test_to_finds_no_later_changes_after_a_crash_or_a_recovery(site, encrypts):
    key = two_backups(site, encrypts=encrypts)
    for turn in "12":
        for name in "pqrp":
            site.write("d/" + name, turn, "--wait")
        site.knarr("mv", "d", turn)
        site.in_sync()
        burn(site, signal.SIGKILL)
        for source in "a", "far":
            assert "later changes" not in recover(site, "--key", key, "--to", source + turn, source=source)
        recover(site, "--key", key)
        site.start()
        site.knarr("backup", "resume", "far")


@pytest.mark.slow
def test_a_recovery_without_the_key_says_that_it_knows_no_other_backup(site):
    two_backups(site)
    add_folder_without_a(site)
    burn(site)
    for words in ("--to", "out"), ("--dir", "files"):
        has(recover(site, *words), "cannot ask other backups", "its --location")
    recover(site, "--to", "rest", source="far")
    assert content_of(site.path("rest", RESOURCES, "letters/1")) == b"one"


@pytest.mark.slow
@pytest.mark.parametrize("source, is_folder_lost", [("far", True), ("far", False), ("survivor", True)])
def test_a_recovery_without_the_settings_says_that_no_folder_is_watched(site, source, is_folder_lost):
    two_backups(site)
    add_folder_without_a(site)
    site.stop()
    os.rename(site.path("machine/data/viking"), site.path("survivor"))
    shutil.rmtree(site.path("machine"))
    if is_folder_lost:
        os.remove(site.path("letters/1"))
    said = recover(site, "--dir", "files", "--port", "0", source=source)
    has(said, "No folder is watched")
    site.start()
    if source != "survivor":  # only the catalog and the backups know which directories were copies
        expect(site, "folder_unwatched", LETTERS)
    has(site.knarr(*re.search(r"knarr (ls .*)", said)[1].split()), "letters")
    add, restore = (command.split() + [site.path("letters")] for command in re.findall(r"knarr (.*) DIR\n", said))
    site.knarr(*add)
    site.run("wait")
    site.knarr(*restore)
    assert content_of(site.path("letters/1")) == b"one"
    replace(site.path("letters/2"), "two")
    until(lambda: site.run("cat", "letters/2").stdout == b"two", "the folder is watched")
    assert "folder_unwatched" not in site.knarr("status")


@pytest.mark.slow
@pytest.mark.parametrize("command", [("recover",), ("promote", "--yes")], ids=["recover", "promote"])
def test_a_copy_without_a_watcher_is_a_problem_until_its_folder_is_removed(site, command):
    def lose_machine_and_settings(words):
        site.in_sync()
        burn(site)
        shutil.rmtree(site.path("files"), ignore_errors=True)
        site.knarr(*words, "--location", "far", "--dir", "files", "--port", "0")
        site.start()

    two_backups(site)
    add_folder_without_a(site)
    site.knarr("backup", "remove", "a", "--force")
    lose_machine_and_settings(("recover",))
    expect(site, "folder_unwatched", LETTERS)
    lose_machine_and_settings(command)
    follow(site, expect(site, "folder_unwatched", LETTERS), "knarr folder remove " + LETTERS)
    site.stop(signal.SIGKILL)
    site.start()
    assert ("folder_unwatched" in site.knarr("status"), site.knarr("cat", "letters/1")) == (False, "one")
    has(site.refused("folder", "remove", LETTERS), "is not a watched folder")


@pytest.mark.slow
def test_a_folder_of_the_recovered_settings_needs_only_one_removal(site):
    key = two_backups(site)
    add_folder_without_a(site)
    burn(site)
    recover(site, "--key", key, source="far")
    site.knarr("folder", "remove", site.path("letters"))
    site.start()
    assert ("folder_unwatched" in site.knarr("status"), site.knarr("cat", "letters/1")) == (False, "one")


# ---- the settings --------------------------------------------------------------------------------

@pytest.mark.parametrize("encrypts", [True, pytest.param(False, marks=pytest.mark.slow)])
def test_the_settings_follow_the_changes_and_no_clock(site, encrypts):
    key = two_backups(site, encrypts=encrypts)
    text = add_folder_without_a(site)
    site.stop()
    store_kit(site, "far", {**kit_of(site, "far"), "read_ns": 10**18})
    shutil.rmtree(site.path("machine"))
    has(recover(site, "--key", key), "'far' is newer", "primary     " + site.path("machine/data/viking"))
    assert (content_of(site.conf).strip(), os.path.exists(site.conf + ".recovery")) == (text, False)
    watches_folder(site)


@pytest.mark.slow
@pytest.mark.parametrize("source", ["a", "far"])
def test_settings_that_have_changed_without_a_file_come_back(site, source):
    key = two_backups(site)
    site.knarr("backup", "pause", "a")
    site.knarr("config", "set", "backup.far.away_days", "3")
    text = await_kit(site, "far")
    burn(site)
    recover(site, "--key", key, source=source)
    assert content_of(site.conf).strip() == text


@pytest.mark.slow
@pytest.mark.parametrize("other", ["far", "eu"])
@pytest.mark.parametrize("command", [("recover",), ("promote", "--yes")])
def test_a_disk_or_a_worker_gives_its_settings_to_both_commands(site, command, other):
    with joined_worker(site, backup("a", site.path("a"))) if other == "eu" else contextlib.nullcontext(two_backups(site)):
        add_folder_without_a(site, other)
        key = copy_key(site)
        burn(site)
        site.knarr(*command, "--location", site.path("a"), "--key", key)
        watches_folder(site)


@pytest.mark.slow
def test_a_backup_that_is_connected_later_brings_its_settings_and_revokes_a_key(site):
    os.makedirs(site.path("machine/clients"))
    for name in "server", "thief":
        site.knarr("access", "keygen", site.path("machine/clients", name))
    key = two_backups(site, knarr={"worker_curve_dir": site.path("machine/clients")})
    site.knarr("backup", "pause", "a")
    os.remove(site.path("machine/clients/thief"))
    add_folder_without_a(site)
    burn(site)
    os.rename(site.path("far"), site.path("away"))
    has(recover(site, "--key", key, "--dir", "files", code=1), "may have later changes", "connect it and repeat")
    assert os.path.exists(site.path("machine/clients/thief"))
    os.rename(site.path("away"), site.path("far"))
    has(recover(site, "--key", key), "workspace   " + site.path("files"))
    assert [os.path.exists(site.path("machine/clients", name)) for name in ("thief", "server_secret")] == [False, True]
    watches_folder(site)


@pytest.mark.slow
@pytest.mark.parametrize("is_edited", [True, False])
def test_an_ov_conf_that_was_edited_or_has_served_stays(site, is_edited):
    key = two_backups(site)
    add_folder_without_a(site)
    burn(site)
    os.rename(site.path("far"), site.path("away"))
    recover(site, "--key", key, code=1)
    if is_edited:
        site.knarr("config", "set", "backup.a.away_days", "3")
    else:
        site.start()
        site.stop()
    text = content_of(site.conf)
    os.rename(site.path("away"), site.path("far"))
    has(recover(site, "--key", key, "--dir", "files", code=1), "Leave out --dir")
    assert os.path.exists(site.conf + ".recovery") == is_edited, "a later recovery could not tell that the server has run"
    if is_edited:
        has(recover(site, "--key", key), "'far' has newer settings")
    assert content_of(site.conf) == text


@pytest.mark.slow
def test_a_disk_that_was_given_up_still_leads_to_the_newest_settings(site):
    key = two_backups(site)
    add_folder_without_a(site)
    site.knarr("backup", "remove", "a", "--force")
    await_kit(site, "far")
    burn(site)
    recover(site, "--key", key)
    watches_folder(site)


@pytest.mark.slow
def test_settings_under_a_newer_key_fail_the_command_until_it_gets_that_key(site):
    old = shutil.copy(two_backups(site, encrypts=True), site.path("old.key"))
    site.knarr("backup", "pause", "a")
    site.stop()
    site.knarr("key", "rotate", "--key-only")
    site.start()
    add_folder_without_a(site)
    key = copy_key(site)
    burn(site)
    has(site.refused("promote", "--location", site.path("a"), "--key", old, "--yes"), "need a newer root key")
    has(recover(site, "--key", old, code=1), "need a newer root key", "--location " + site.path("far"))
    recover(site, "--key", key, source="far")
    watches_folder(site)


@pytest.mark.slow
def test_another_backup_cannot_turn_the_encryption_off_with_an_old_kit(site):
    key = two_backups(site, encrypts=True)
    add_folder_without_a(site)
    site.stop()
    store_kit(site, "far", {**kit_of(site, "far"), "encrypts": False})
    shutil.rmtree(site.path("machine"))
    has(recover(site, "--key", key, code=1), "they allow unencrypted files", "encryption  on")


# ---- the primary ---------------------------------------------------------------------------------

def burn_with_big_disk(site):
    os.makedirs(site.path("big/knarr"))
    key = two_backups(site, knarr={"primary_dir": site.path("big/knarr")})
    burn(site)
    shutil.rmtree(site.path("big"))
    return key


def test_the_primary_returns_to_its_own_disk_or_the_output_says_where_it_goes(site):
    key = burn_with_big_disk(site)
    has(recover(site, "--key", key), "files in %s. They now go to %s." % (site.path("big/knarr"), site.path("machine/data/viking")))
    shutil.rmtree(site.path("machine"))
    os.mkdir(site.path("big"))
    recover(site, "--key", key)
    assert content_of(site.path("big/knarr", RESOURCES, "x")) == b"x"


@pytest.mark.slow
def test_files_that_did_not_fit_go_to_the_directory_of_the_next_attempt(site):
    needs_private_mounts()
    key = two_backups(site)
    replace(site.path("film"), os.urandom(3 << 20).hex())
    site.knarr("put", site.path("film"), "film", "--wait")
    burn(site)
    os.makedirs(site.path("machine/data"))
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=4m", "none", site.path("machine/data")], check=True)
    try:
        has(recover(site, "--key", key, code=1), "add --dir DIR")
        recover(site, "--key", key, "--dir", "big")
    finally:
        subprocess.run(["umount", "--lazy", site.path("machine/data")], check=True)
    site.start()
    assert site.run("cat", "film").stdout == content_of(site.path("film"))


@pytest.mark.slow
@pytest.mark.parametrize("draft", ["empty", "complete", "foreign"])
def test_the_key_returns_to_its_place_after_an_interrupted_attempt(site, draft):
    """A kill has left the draft of the key file. A file of that name with other content is not ours to replace."""
    key = two_backups(site)
    burn(site)
    place = site.path("machine/keys/master.key")
    content = {"empty": b"", "complete": content_of(key).strip(), "foreign": b"ab" * 32}[draft]
    os.makedirs(os.path.dirname(place))
    with open(os.open(place + ".new", os.O_WRONLY | os.O_CREAT, 0o600), "wb") as file:
        file.write(content)
    recover(site, "--key", key)
    left = {name: content_of(site.path("machine/keys", name)).strip() for name in os.listdir(site.path("machine/keys"))}
    assert left == ({"master.key.new": content} if draft == "foreign" else {"master.key": content_of(key).strip()})


@pytest.mark.slow
def test_the_doctor_and_a_start_name_the_way_back_from_a_dead_disk(site):
    two_backups(site)
    site.stop()
    site.server_environment = {"KNARR_FAULT": "call=read path=viking/.knarr-place do=EIO"}
    has(site.run("doctor", env={**site.environment(), **site.server_environment}).stdout.decode(), "knarr recover")
    site.spawn()
    until(lambda: "knarr recover" in site.logged(), "the start has given its advice")


@pytest.mark.slow
def test_a_surviving_primary_stays_when_newer_settings_replace_those_of_an_attempt(site):
    key = two_backups(site)
    add_folder_without_a(site)
    site.stop()
    os.rename(site.path("machine/data/viking"), site.path("survivor"))
    shutil.rmtree(site.path("machine"))
    os.rename(site.path("far"), site.path("away"))
    recover(site, "--dir", "files", "--port", "0", source="survivor")
    recover(site, "--key", key, code=1)
    os.rename(site.path("away"), site.path("far"))
    has(recover(site, "--key", key), "primary     " + site.path("survivor"))
    watches_folder(site)


# ---- the owner -----------------------------------------------------------------------------------

def run_first_remedy(said):
    subprocess.run(re.search(r"sudo ([^,\n]*)", said)[1], shell=True, check=True)


def give_disks_to(site, owner):
    subprocess.run(["chown", "-R", "%d:%d" % (owner, owner), site.path("a"), site.path("far")], check=True)


def writes_to_both(site):
    site.start()
    site.knarr("backup", "resume", "far")
    site.write("x", " and y", "--append", "--wait")
    assert [content_of(site.path(name, RESOURCES, "x")) for name in ("a", "far")] == [b"x and y"] * 2


@pytest.mark.slow
@pytest.mark.parametrize("source, owner, mode", [("a", 12345, 0o700), ("link", 949, 0o700), ("a", 0, 0o755)])
def test_one_remedy_gives_a_user_a_whole_disk(site, source, owner, mode):
    needs_root()
    key = two_backups(site)
    burn(site)
    os.symlink("a", site.path("link"))
    site.run_as_nobody()
    give_disks_to(site, owner)
    for name in "a", "far":
        os.chmod(site.path(name), mode)
    for _ in "a", "far":
        run_first_remedy(recover(site, "--key", key, source=source, code=1, **site.as_user))
    recover(site, "--key", key, source=source, **site.as_user)
    writes_to_both(site)


@pytest.mark.slow
def test_root_gives_all_backups_to_the_servers_user_but_no_directory_that_only_the_kit_names(site):
    needs_root()
    key = burn_with_big_disk(site)
    os.chmod(site.directory, 0o755)
    give_disks_to(site, 12345)
    os.mkdir(site.path("big"))
    os.makedirs(site.path("machine/data"))
    os.chown(site.path("machine/data"), NOBODY, NOBODY)
    said = recover(site, "--key", key, code=1)
    assert os.listdir(site.path("big")) == []
    run_first_remedy(said)
    recover(site, "--key", key)
    assert [os.stat(site.path(name, RESOURCES, "x")).st_uid for name in ("a", "far", "big/knarr")] == [NOBODY] * 3

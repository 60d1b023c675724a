"""Every recovery ends with the commands for the watched folders, and the status is true until all is back."""

import base64
import json
import os
import re
import shlex
import shutil
import subprocess

import pytest

from support import MIB, LeftOut, backup, content_of, flaky, has, health, replace, tree, until
from support.disks import Mounted
from support.new_machine import burn, configure, copy_key, kit_of, recover, store_kit
from support.trees import make
from support.versions import moment

FOLDERS = {"photos": {"1.jpg": b"one", "2026/2.jpg": b"two", "2026/3.jpg": b"three"}, "Ann's letters": {"only": b"letter"}}


def uri_of(name):
    return "viking://resources/" + name.split()[-1]


def watch(site, *items, **more):
    for name, files in FOLDERS.items():
        make(site, files, name)
    configure(site, *items, knarr={"folders": [{"path": site.path(name), "uri": uri_of(name), **more} for name in FOLDERS]})
    site.start()
    for name in FOLDERS if more.get("external") else ():
        site.start_client("folder", "watch", name)
    health.ends_ok(site)
    site.in_sync()
    return {name: tree(site.path(name)) for name in FOLDERS}


def lose_folders(site):
    """One is missing, and the other has a single file left."""
    shutil.rmtree(site.path("Ann's letters"))
    shutil.rmtree(site.path("photos/2026"))


def last_command(site, said):
    """Return the words after `knarr` of the one command for all folders."""
    assert said.count("watched folders lack") == 1, said
    words, = [shlex.split(line) for line in re.findall(r"^    (?:sudo )?knarr (.*)", said.split("watched folders lack")[1], re.M)]
    assert words[words.index("restore") + 1:] == [site.path(name) for name in FOLDERS], said
    return words


def stays_unhealthy(site):
    def has_compared():
        items = health.verdict(site)["items"]
        return all(item["code"] not in ("first_copy_pending", "backup_filling") for item in items) and items

    found = health.poll(site, has_compared, "the backup is compared")
    assert {item["subject"] for item in found if item["is_problem"]} >= set(map(uri_of, FOLDERS)), found


def follow(site, said, originals):
    words = last_command(site, said)
    site.start()
    stays_unhealthy(site)
    for line in re.findall(r"To start the watcher of .*: knarr (.*)", site.knarr(*words)):
        assert "watch" in shlex.split(line)  # only the user can run a watcher that was hers
        site.start_client(*shlex.split(line))
    health.poll(site, lambda: not health.problems(site), "OK")
    for name in FOLDERS:
        assert {path: content for path, content in tree(site.path(name)).items() if not path.startswith(b".knarr")} == originals[name]
    replace(site.path("photos/new"), "new")
    until(lambda: site.run("cat", "photos/new").stdout == b"new", "the folder is watched")


def attack(site):
    before = moment(site)
    replace(site.path("photos/2026/2.jpg"), "pay")
    replace(site.path("Ann's letters/ransom note"), "pay")
    site.in_sync()
    return before


# ---- the commands --------------------------------------------------------------------------------

@pytest.mark.parametrize("words", [("recover",), pytest.param(("recover", "--from", "a", "--fence"), marks=pytest.mark.slow),
                                   pytest.param(("promote", "a", "--yes"), marks=pytest.mark.slow)], ids=" ".join)
def test_a_recovery_with_the_old_settings_names_the_folders(site, words):
    originals = watch(site, backup("a", site.path("a"), keep_days=7), *[backup("b", site.path("b"), keep_days=7)] * ("promote" in words))
    assert site.stop() == 0
    shutil.rmtree(site.path("machine/data/viking"))
    lose_folders(site)
    follow(site, site.knarr(*words), originals)


def test_a_recovery_without_one_backup_names_the_folders_even_if_it_is_repeated(site):
    watch(site, backup("a", site.path("a"), keep_days=7), backup("burnt", site.path("burnt")))
    key = copy_key(site)
    burn(site)
    shutil.rmtree(site.path("burnt"))
    for _ in "first", "repeated":
        last_command(site, recover(site, "--key", key, code=1))
    done = site.run("recover", "--json")
    assert (done.returncode, json.loads(done.stdout)["ok"]) == (1, False)
    last_command(site, done.stderr.decode())


@pytest.mark.parametrize("is_external, goes_back", [(False, True), (True, False), pytest.param(False, False, marks=pytest.mark.slow),
                                                    pytest.param(True, True, marks=pytest.mark.slow)])
def test_the_printed_commands_bring_the_folders_back_after_a_fire(site, is_external, goes_back):
    originals = watch(site, external=is_external)
    words = ("--at", attack(site), "--dir", "files", "--port", "0") if goes_back else ()
    key = copy_key(site)
    for watcher in site.clients:
        watcher.kill()
    burn(site)
    lose_folders(site)
    follow(site, recover(site, "--key", key, *words), originals)


@pytest.mark.slow
def test_after_at_the_printed_options_set_a_surviving_folder_back(site):
    watch(site)
    before = attack(site)
    assert site.stop() == 0
    said = site.knarr("recover", "--at", before, "--overwrite")
    site.start()
    health.expect(site, "folder_differs", uri_of("photos"))
    site.knarr(*last_command(site, said), *shlex.split(re.search(r"add (--at .* --overwrite)", said)[1]))
    assert content_of(site.path("photos/2026/2.jpg")) == b"two"
    health.poll(site, lambda: not health.problems(site), "OK")


def test_nothing_reads_a_folder_that_an_intruder_has_put_into_the_kit(site):
    watch(site, exclude=["*.tmp"])
    before, key = moment(site), copy_key(site)
    site.write("later", "later", "--wait")
    assert site.stop() == 0
    make(site, {"secret": b"secret"}, "private")
    kit = kit_of(site, "a")
    conf = json.loads(base64.b64decode(kit["settings"]).split(b"\n", 1)[1])
    conf["storage"]["agfs"]["knarr"]["folders"][1:] = [
        {"path": site.path("private"), "uri": "viking://resources/loot"}, {"path": "$HOME/private", "uri": "viking://resources/home"},
        {"path": "/invalid\x1b[2J", "uri": "s3://loot"}, 7]
    store_kit(site, "a", {**kit, "settings": base64.b64encode(json.dumps(conf).encode()).decode()})
    shutil.rmtree(site.path("machine"))
    said = recover(site, "--key", key, "--at", before, "--dir", "files", "--port", "0")
    has(said, "photos, with excludes", "lack the folder $HOME/private", "lack the folder /invalid?[2J", "any that you do not recognise")
    assert json.loads(content_of(site.conf))["storage"]["agfs"]["knarr"]["folders"] == [
        {"path": site.path("photos"), "uri": uri_of("photos"), "exclude": ["*.tmp"], "external": True},
        {"path": site.path("private"), "uri": "viking://resources/loot", "external": True}]
    site.start()
    has(site.knarr("restore", "viking://resources/photos"), "knarr config unset 'knarr.folders[0].external'")
    site.knarr("folder", "remove", site.path("private"))
    has(site.knarr("restore", site.path("photos")), "is watched again")
    assert json.loads(content_of(site.conf))["storage"]["agfs"]["knarr"]["folders"] == [
        {"path": site.path("photos"), "uri": uri_of("photos"), "exclude": ["*.tmp"]}]
    health.expect(site, "folder_unwatched", uri_of("letters"))  # the intruder has taken it out
    site.knarr("folder", "remove", uri_of("letters"))
    health.ends_ok(site)
    site.refused("stat", "loot/secret")


def test_a_workspace_that_has_survived_its_machine_lets_the_new_one_restore(site):
    old_machine = ["unshare", "--uts", "sh", "-c", 'hostname old && exec "$@"', "sh", os.path.join(site.programs, "knarr")]
    if subprocess.run([*old_machine, "--version"], capture_output=True).returncode:
        raise LeftOut("needs a namespace for the host name")
    make(site, {"a": b"a"}, "photos")
    configure(site, knarr={"folders": [{"path": site.path("photos"), "uri": uri_of("photos"), "external": True}]})
    site.start()
    site.clients.append(subprocess.Popen([*old_machine, "folder", "watch", site.path("photos")], env=site.environment(), stderr=site.log))
    health.ends_ok(site)
    site.in_sync()
    site.clients[0].kill()
    assert site.stop() == 0
    shutil.rmtree(site.path("photos"))
    site.knarr("recover")
    site.start()
    site.knarr("restore", site.path("photos"))
    assert content_of(site.path("photos/a")) == b"a"


def test_a_folder_whose_parent_is_missing_gets_no_files_before_its_disk(site):
    make(site, {"a": b"a"}, "disk/photos")
    configure(site, knarr={"folders": [{"path": site.path("disk/photos"), "uri": uri_of("photos")}]})
    site.start()
    site.in_sync()
    key = copy_key(site)
    burn(site)
    shutil.rmtree(site.path("disk"))
    has(recover(site, "--key", key), "first mount or create %s)" % site.path("disk"))
    site.start()
    site.refused("restore", site.path("disk/photos"))
    os.mkdir(site.path("disk"))
    site.knarr("restore", site.path("disk/photos"))
    assert content_of(site.path("disk/photos/a")) == b"a"


@pytest.mark.parametrize("names", [["photos"], list(FOLDERS)], ids=["one", "several"])
def test_the_printed_restore_offers_no_deleted_files_and_a_folder_may_lack_nothing(site, names):
    watch(site)
    os.remove(site.path("photos/1.jpg"))
    site.in_sync()
    key = copy_key(site)
    burn(site)
    shutil.rmtree(site.path("photos"))
    recover(site, "--key", key)
    site.start()
    for outcome in "restored 2 files", "photos lacks no file":
        said = site.knarr("restore", *map(site.path, names))
        assert outcome in said and "deleted" not in said, said
    site.knarr("restore", site.path("Ann's letters"))
    health.ends_ok(site)
    make(site, {"second": b"second"}, "Ann's letters")
    os.remove(site.path("Ann's letters/only"))
    site.in_sync()
    has(site.knarr("restore", site.path("Ann's letters"), code=1), "namely only")


@pytest.mark.parametrize("top", ["usb", "usb/photos"])
def test_the_printed_restore_writes_nothing_into_the_mount_point_of_a_missing_disk(site, top):
    with Mounted(site, "usb", MIB):
        make(site, {"a": b"a"}, top)
        make(site, {"b": b"b"}, "letters")
        configure(site, knarr={"folders": [{"path": site.path(name), "uri": uri_of(name)} for name in (top, "letters")]})
        site.start()
        site.in_sync()
        health.ends_ok(site)
        key = copy_key(site)
        burn(site)
    shutil.rmtree(site.path("letters"))
    words = shlex.split(re.search(r"knarr (restore .*)", recover(site, "--key", key))[1])
    site.start()
    for more in (), ("--yes",):
        has(site.refused(*words, *more), "no disk is mounted at %s." % site.path("usb"))
    assert (os.listdir(site.path("usb")), content_of(site.path("letters/b"))) == ([], b"b")
    os.rmdir(site.path("usb"))
    with Mounted(site, "usb", MIB):
        site.knarr(*words)
        assert content_of(site.path(top, "a")) == b"a"
        health.ends_ok(site)


def test_without_a_recovery_a_folder_comes_back_even_if_its_disk_has_died(site):
    with Mounted(site, "usb", MIB):
        make(site, {"a": b"a"}, "usb")
        configure(site, knarr={"folders": [{"path": site.path("usb"), "uri": uri_of("usb")}]})
        site.start()
        site.in_sync()
        health.ends_ok(site)
        site.stop()
    site.start()
    done = site.run("restore", site.path("usb"))
    assert (done.returncode, content_of(site.path("usb/a"))) == (0, b"a")
    has(done.stderr.decode(), "no disk is mounted at")


def test_the_folder_of_another_machine_is_named_and_skipped(site):
    laptop = ["unshare", "--uts", "sh", "-c", 'hostname laptop && exec "$@"', "sh", os.path.join(site.programs, "knarr")]
    if subprocess.run([*laptop, "--version"], capture_output=True).returncode:
        raise LeftOut("needs a namespace for the host name")
    for name in "far", "near":
        make(site, {"a": b"a"}, name)
    configure(site, knarr={"folders": [{"path": site.path(name), "uri": uri_of(name), "external": name == "far"} for name in ("far", "near")]})
    site.start()
    site.clients.append(subprocess.Popen([*laptop, "folder", "watch", site.path("far")], env=site.environment(), stderr=site.log))
    health.ends_ok(site)
    site.in_sync()
    site.clients[0].kill()
    key = copy_key(site)
    burn(site)
    for name in "far", "near":
        shutil.rmtree(site.path(name))
    has(recover(site, "--key", key), "lack:\n    knarr restore %s\n%s is on another machine" % (site.path("near"), site.path("far")))
    site.start()
    done = site.run("restore", site.path("far"), site.path("near"))
    assert (done.returncode, done.stdout.decode()) == (0, site.path("near") + ": restored 1 file from the primary\n")
    has(done.stderr.decode(), "%s is on another machine" % site.path("far"))
    assert (os.path.exists(site.path("far")), content_of(site.path("near/a"))) == (False, b"a")
    subprocess.run([*laptop, "restore", site.path("far")], env=site.environment(), check=True, capture_output=True)
    assert content_of(site.path("far/a")) == b"a"


# ---- the comparison ------------------------------------------------------------------------------

def test_the_status_says_that_it_compares_a_backup_and_not_that_the_backup_lacks_files(site):
    configure(site, flaky("a", site.path("a"), site.steer("control", "")), backup("b", site.path("b")))
    site.start()
    for name in "x", "y":
        site.write(name, name)
    site.in_sync()
    assert site.stop() == 0
    shutil.rmtree(site.path("machine/data"))
    site.knarr("recover", "--from", "a", "--fence")
    site.steer("control", "all slow 600000 path=resources/x")
    for go_on in site.start, site.kill_and_restart:
        go_on()
        remedy = health.expect(site, "first_copy_pending", "a", "still comparing backup 'a' with the primary")
        health.expect(site, "pause_unsafe", "b", "is paused, and has not been compared")
        assert "lacks" not in site.knarr("status")
    site.steer("control", "")
    health.follow(site, remedy, "knarr wait --on a")
    site.knarr("backup", "resume", "b")
    health.ends_ok(site)
    # A new disk really lacks the files.
    site.knarr("backup", "remove", "b", "--force")
    assert site.stop() == 0
    shutil.rmtree(site.path("a"))
    os.mkdir(site.path("a"))
    site.knarr("backup", "accept", "a", "--yes")
    site.steer("control", "put slow 600000 path=resources/")
    site.start()
    health.expect(site, "first_copy_pending", "a", "lacks 2 files")
    site.steer("control", "")

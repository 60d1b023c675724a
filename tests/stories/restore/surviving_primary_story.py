"""The primary has moved to a disk of its own, which survives the machine with ov.conf, the catalog and the key."""

import glob
import os
import shlex
import shutil
import signal

import pytest

from services import free_ports
from support import backup, content_of, has, replace, until
from support.new_machine import RESOURCES, burn, configure, copy_key, everything, recover

ZIP_TO_A = {"redirects": [{"type": "FileExtensionPolicy", "extensions": ["zip"], "target": ["a"]}]}
FILES = {"same": "same", "changed": "second", "dir/late": "late"}
in_both_forms = pytest.mark.parametrize("encrypts", [False, True], ids=["plain", "encrypted"])


def lose_machine(site, encrypts=False):
    """The backup "a" lags, and so does the manifest that the primary "new" had as a backup. Returns the key's options."""
    configure(site, backup("a", site.path("a")), backup("new", site.path("new")), encrypts=encrypts, agfs=ZIP_TO_A)
    site.start()
    for name, content in {"same": "same", "changed": "the first", "removed": "x", "dir": "a file", "y.zip": "zip"}.items():
        site.write(name, content)
    site.in_sync()
    site.knarr("promote", "new", "--yes")
    site.knarr("backup", "remove", "former-primary", "--force")
    site.knarr("rm", "removed")
    site.in_sync()
    until(lambda: not os.path.exists(site.path("new", RESOURCES, "y.zip")), "only the backup has the redirected file")
    site.stop()
    os.rename(site.path("a"), site.path("away"))
    site.start()
    site.write("changed", "second")
    site.knarr("rm", "dir")
    site.write("dir/late", "late")
    site.knarr("mkdir", "empty")
    key = copy_key(site)
    burn(site, signal.SIGKILL)
    os.rename(site.path("away"), site.path("a"))
    return "--key", key


def adopt(site, *words, source="new"):
    return recover(site, *words, "--port", str(free_ports(1)[0]), source=source)


def serves(site, files):
    assert {name: site.knarr("cat", name) for name in files} == files
    site.knarr("stat", "empty")
    assert site.run("stat", "removed").returncode != 0


def asides(site):
    return {os.path.basename(path): content_of(path) for path in glob.glob(site.path("new/.knarr-aside/*", RESOURCES, "*"))}


@pytest.mark.parametrize("encrypts", [pytest.param(False, marks=pytest.mark.slow), True], ids=["plain", "encrypted"])
def test_the_primary_alone_gives_its_files_and_a_server(site, encrypts):
    key = lose_machine(site, encrypts)
    before = everything(site.path("new"))
    if encrypts:
        replace(site.path("other.key"), "ab" * 32)
        has(recover(site, source="new", code=1), "the primary is encrypted")
        has(recover(site, "--key", site.path("other.key"), source="new", code=1), "not the root key of the primary")
    has(recover(site, *key, "--consistent", source="new", code=1), "Leave out --consistent")
    has(recover(site, *key, "--to", "out", source="new"), "has 3 files", "unverified")
    assert {name: content_of(site.path("out", RESOURCES, name)).decode() for name in FILES} == FILES
    assert set(os.listdir(site.path("out", RESOURCES))) == {"empty", "same", "changed", "dir"}
    advice = site.refused("promote", "--location", site.path("new"), *key, "--port", str(free_ports(1)[0]), "--yes")
    assert everything(site.path("new")) == before and not os.path.exists(site.conf)
    has(site.knarr(*shlex.split(advice.split("lost: knarr ")[1])), "the primary has 3 files", "unverified")
    has(recover(site, *key, source="new"), "stays as it is")
    site.start()
    serves(site, FILES)
    has(recover(site, *key, source="new", code=1), "a server still writes")


@pytest.mark.slow
@in_both_forms
@pytest.mark.parametrize("has_served", [False, True], ids=["at once", "later"])
def test_a_backup_adds_settings_and_redirected_files_and_both_contents_stay(site, encrypts, has_served):
    key, files = lose_machine(site, encrypts), {**FILES, "y.zip": "zip"}
    damaged = site.path("new", RESOURCES, "same")
    found = os.stat(damaged)
    with open(damaged, "r+b") as file:
        file.seek(-3, os.SEEK_END)
        file.write(b"rot")
    os.utime(damaged, ns=(found.st_atime_ns, found.st_mtime_ns))
    adopt(site, *key)
    if has_served:
        site.start()
        site.knarr("backup", "add", "fresh", site.path("fresh"))
        files["since"] = "since"
        site.write("since", "since", "--wait")
        site.stop()
    has(recover(site, *key), "the primary has %d files" % len(files), "superseded (2)", "aside (1)")
    has(recover(site, *key), "the primary has %d files" % len(files))
    kept = asides(site)
    assert kept["same"].endswith(b"rot") and (b"the first" in kept["changed"]) != encrypts
    has(content_of(site.conf).decode(), "// my own comment", "FileExtensionPolicy")
    site.start()
    if has_served:
        site.knarr("backup", "resume", "fresh")
    site.in_sync()
    serves(site, files)
    assert asides(site) == kept
    site.knarr("drill", "--all")


@pytest.mark.slow
def test_an_old_backup_that_is_simply_added_waits_for_a_recovery(site):
    lose_machine(site)
    adopt(site)
    site.start()
    has(site.refused("backup", "add", "a", site.path("a")), "run knarr recover")
    site.stop()
    site.knarr("recover")
    site.start()
    site.in_sync()
    serves(site, {**FILES, "y.zip": "zip"})
    assert asides(site) == {"changed": b"the first", "dir": b"a file"}


@pytest.mark.slow
@pytest.mark.parametrize("when", ["before the loss", "after the loss", "before an interrupted recovery"])
def test_a_removed_file_that_comes_back_is_named(site, when):
    key = lose_machine(site)
    if when == "before the loss":
        os.remove(site.path("new", RESOURCES, "same"))
    adopt(site)
    if when == "after the loss":
        site.start()
        site.knarr("rm", "same")
        site.stop()
    log = site.path("knarr/.knarr/recovery.log")
    if when == "before an interrupted recovery":
        replace(log, "added\tviking://resources/same\n")
    has(recover(site, *key), "added (1)", "again\n    viking://resources/same\n", "redirected (1)", "them\n    viking://resources/y.zip\n")
    assert content_of(log).count(b"/same\n") == 1
    assert "added (" not in recover(site, *key)
    site.start()
    serves(site, FILES)


@pytest.mark.slow
def test_a_plain_primary_and_its_backup_need_no_key(site):
    lose_machine(site)
    adopt(site)
    recover(site)
    site.start()
    serves(site, {**FILES, "y.zip": "zip"})


@pytest.mark.slow
@pytest.mark.parametrize("has_catalog", [False, True])
def test_a_primary_in_its_old_workspace(site, has_catalog):
    configure(site, agfs=ZIP_TO_A)
    site.start()
    site.write("x", "x", "--wait")
    site.write("y.zip", "zip", "--wait")
    key = "--key", copy_key(site)
    site.stop()
    os.rename(site.path("machine/data"), site.path("disk"))
    shutil.rmtree(site.path("machine"))
    if not has_catalog:
        shutil.rmtree(site.path("disk/.knarr"))
    assert ("workspace   " + site.path("disk") in adopt(site, *key, source="disk/viking")) == has_catalog
    site.start()
    assert site.knarr("cat", "x") == "x"
    site.stop()
    recover(site, *key)
    site.start()
    assert site.knarr("cat", "y.zip") == "zip"


@pytest.mark.slow
def test_a_primary_without_its_guard_is_not_taken_for_plain(site):
    key = lose_machine(site, True)
    os.remove(site.path("new/backend_meta.json"))
    has(recover(site, "--to", "out", source="new", code=1), "the primary is encrypted")
    adopt(site, *key)
    site.start()
    serves(site, FILES)


@pytest.mark.slow
def test_a_kit_from_before_the_move_does_not_undo_it(site):
    configure(site, backup("a", site.path("a")), backup("new", site.path("new")))
    site.start()
    site.write("x", "x")
    site.in_sync()
    site.stop()
    shutil.copytree(site.path("a"), site.path("stale"))
    site.start()
    site.in_sync()
    site.knarr("promote", "new", "--yes")
    site.write("y", "y")
    key = "--key", copy_key(site)
    burn(site)
    adopt(site, *key)
    has(recover(site, *key, source="stale"), "primary     " + site.path("new"))
    site.start()
    site.in_sync()
    assert content_of(site.path("stale", RESOURCES, "y")) == b"y"


@pytest.mark.slow
def test_a_fresher_backup_that_returns_last_still_gives_its_redirected_files(site):
    configure(site, backup("a", site.path("a")), backup("b", site.path("b")), agfs=ZIP_TO_A)
    site.start()
    site.write("x", "x")
    site.in_sync()
    site.knarr("backup", "pause", "b")
    site.write("y.zip", "zip")
    until(lambda: not os.path.exists(site.path("machine/data/viking", RESOURCES, "y.zip")), "only a backup has the file")
    key = "--key", copy_key(site)
    site.stop()
    os.rename(site.path("machine/data/viking"), site.path("new"))
    os.rename(site.path("a"), site.path("away"))
    shutil.rmtree(site.path("machine"))
    adopt(site, *key)
    has(site.run("recover", "--location", site.path("b"), *key).stdout.decode(), "'a' was not seen")
    os.rename(site.path("away"), site.path("a"))
    site.start()
    site.run("backup", "resume", "a")
    until(lambda: b"may have the files" in site.run("status").stdout, "the status asks for a recovery")
    site.stop()
    site.knarr("recover")
    site.start()
    site.in_sync()
    assert site.knarr("cat", "y.zip") == "zip"


@pytest.mark.slow
def test_a_damaged_file_is_named_and_a_half_encrypted_primary_opens(site):
    key = lose_machine(site, True)
    with open(site.path("new", RESOURCES, "same"), "r+b") as file:
        file.seek(-3, os.SEEK_END)
        file.write(b"rot")
    has(recover(site, *key, "--to", "out", source="new", code=1), "missing (1)", "has 2 files")
    os.remove(site.path("new/backend_meta.json"))
    replace(site.path("new", RESOURCES, "same"), "same")
    has(recover(site, *key, "--to", "out", source="new"), "has 3 files")
    adopt(site, *key)
    site.start()
    serves(site, FILES)


@pytest.mark.slow
def test_a_disk_that_missed_the_move_leads_to_the_primary(site):
    configure(site, *(backup(name, site.path(name)) for name in ("a", "new", "burnt")))
    site.start()
    site.write("x", "old")
    site.in_sync()
    site.knarr("backup", "pause", "a")
    site.knarr("promote", "new", "--yes")
    site.write("x", "late")
    key = "--key", copy_key(site)
    burn(site)
    shutil.rmtree(site.path("burnt"))
    has(recover(site, *key, code=1), "is a primary", "repeat the command with that --location")
    adopt(site, *key)
    site.start()
    site.stop()
    has(recover(site, *key, code=1), "Start the server", "knarr backup resume burnt")
    site.start()
    assert site.knarr("cat", "x") == "late"

"""No placeholder is ever taken for content: not by the key commands, a scan, a replay or a copy by hand."""

import glob
import hashlib
import os
import shutil
import signal
import subprocess

import pytest

from support import content_of, has, same
from support.damage import rot
from support.encryption import configure as encrypt
from support.folders import await_ok, folder, keeping, mirrored, rename, stopped, watching
from support.placeholders import PHOTOS, PLACEHOLDER_BYTES, photo, placeholders
from support.trees import URI, make, on

LARGE = ["2023/a.jpg", "2023/b.jpg", "film.mp4"]


def begin(site, encrypts, **more):
    make(site, PHOTOS)
    encrypt(site, keeping(site), on=encrypts, knarr=folder(site, copy=False, **more))
    site.start()
    site.in_sync()


def is_intact(site, files=PHOTOS):
    site.in_sync()
    same(placeholders(site), sorted(name for name in files if len(files[name]) > 65536))
    has(site.knarr("verify", "--content"), "no findings")
    for name, content in files.items():
        assert site.run("read", URI + "/" + name).stdout == content, name
    await_ok(site)


def test_the_key_commands_convert_the_placeholders_and_the_copies(site):
    begin(site, False)
    site.knarr("key", "encrypt")
    is_intact(site)
    assert hashlib.sha256(PHOTOS["film.mp4"]).digest() not in content_of(on(site, "primary", "film.mp4"))
    assert PHOTOS["film.mp4"][:64] not in content_of(on(site, "b1", "film.mp4"))
    site.knarr("key", "rotate")
    with stopped(site):
        for key in glob.glob(site.path("keys/*.retired")):
            os.unlink(key)
        site.import_without_backups()  # the placeholders must tell their hashes
    is_intact(site)


@pytest.mark.slow
@pytest.mark.parametrize("command", ("encrypt", "rotate"))
def test_the_key_commands_lose_nothing_while_the_folder_is_away(site, command):
    begin(site, command == "rotate")
    os.rename(site.path("source"), site.path("away"))
    site.knarr("key", command)
    with stopped(site):
        for key in glob.glob(site.path("keys/*.retired")):
            os.unlink(key)
    for name in LARGE:
        assert site.run("read", URI + "/" + name).stdout == PHOTOS[name], name
    os.rename(site.path("away"), site.path("source"))
    site.knarr("config", "apply")
    is_intact(site)


@pytest.mark.parametrize("command", ("rotate", pytest.param("encrypt", marks=pytest.mark.slow)))
def test_the_key_commands_lose_no_renamed_file(site, command):
    begin(site, command == "rotate")
    site.knarr("folder", "remove", "source")
    site.knarr("backup", "pause", "b1")
    for old, new in ("2023/a.jpg", "swap"), ("film.mp4", "2023/a.jpg"), ("swap", "film.mp4"), ("2023", "old"):
        site.knarr("mv", URI + "/" + old, URI + "/" + new)
    done = site.run("key", command)
    has(done.stdout.decode(), "b1: not finished")
    site.knarr("backup", "resume", "b1")
    is_intact(site, {"old/a.jpg": PHOTOS["film.mp4"], "old/b.jpg": PHOTOS["2023/b.jpg"], "film.mp4": PHOTOS["2023/a.jpg"]})


@pytest.mark.parametrize("encrypts", (False, True))
def test_a_lost_or_damaged_placeholder_is_written_again(site, encrypts):
    begin(site, encrypts)
    with stopped(site):
        os.remove(on(site, "primary", "2023/a.jpg"))
        rot(on(site, "primary", "2023/b.jpg"), 140)
        rot(on(site, "primary", "film.mp4"), 3)  # it no longer says what it is
    for name in LARGE:
        assert site.run("read", URI + "/" + name).stdout == PHOTOS[name], name
    site.knarr("verify", "--repair", "--content")
    is_intact(site)


@pytest.mark.parametrize("encrypts", (False, True))
def test_a_crash_keeps_the_placeholders(site, encrypts):
    begin(site, encrypts)
    make(site, {"2023/a.jpg": photo(5)})
    site.in_sync()
    rename(site, "2023/b.jpg", "2023/c.jpg")
    site.in_sync()
    rename(site, "2023", "old")
    site.in_sync()
    site.stop(signal.SIGKILL)
    site.start()
    is_intact(site, {"old/a.jpg": photo(5), "old/c.jpg": PHOTOS["2023/b.jpg"], "film.mp4": PHOTOS["film.mp4"]})
    assert "aside" not in site.logged()


@pytest.mark.slow
@pytest.mark.parametrize("options", ("-a", "-r"))
def test_a_workspace_that_is_copied_by_hand_keeps_its_placeholders(site, options):
    begin(site, False)
    with stopped(site):
        os.rename(site.path("data"), site.path("before"))
        subprocess.run(["cp", options, site.path("before"), site.path("data")], check=True)
    site.run("verify", "--repair")
    is_intact(site)
    mirrored(site)


def test_a_placeholder_does_not_pass_for_a_real_copy(site):
    """Somebody has put a file of another workspace into the primary."""
    begin(site, False)
    shutil.copy2(on(site, "primary", "film.mp4"), site.path("placeholder"))
    same(site.stop(), 0)
    shutil.rmtree(site.path("data"))
    shutil.rmtree(site.path("b1"))
    watching(site, PHOTOS)
    with stopped(site):
        shutil.copy2(site.path("placeholder"), on(site, "primary", "film.mp4"))
        site.configure([keeping(site)], knarr=folder(site, external=True))  # a watcher would repair the file first
    has(site.knarr("verify", code=1), "film.mp4", "damaged")
    assert site.run("read", URI + "/film.mp4").stdout == PHOTOS["film.mp4"]
    site.knarr("verify", "--repair")
    same(placeholders(site), [])
    mirrored(site)


def test_a_placeholder_is_no_file_on_a_backup_and_no_content_for_a_client(site):
    begin(site, False)
    placeholder = content_of(on(site, "primary", "film.mp4"))
    same(len(placeholder), PLACEHOLDER_BYTES)
    with stopped(site):
        shutil.copy2(on(site, "primary", "film.mp4"), on(site, "b1", "film.mp4"))
    has(site.knarr("verify", code=1), "film.mp4")
    site.knarr("verify", "--repair")
    mirrored(site)
    done = site.run("write", "viking://resources/other", "-", stdin=placeholder)
    same(done.returncode, 1)
    has(done.stderr.decode(), "is a placeholder")


def test_a_placeholder_without_a_row_can_be_adopted(site):
    begin(site, False)
    with stopped(site):
        shutil.copy2(on(site, "primary", "film.mp4"), site.path("data/viking/default/resources/stray"))
    has(site.knarr("verify", code=1), "stray")
    site.run("verify", "--adopt")
    has(site.knarr("stat", "viking://resources/stray"), "5000000")
    site.in_sync()  # the backup finds the content by its hash
    assert content_of(site.path("b1/default/resources/stray")) == PHOTOS["film.mp4"]


def test_openviking_gets_no_workspace_with_placeholders(site):
    begin(site, False)
    same(site.stop(), 0)
    has(site.refused("openviking", "export"), "film.mp4 is only a placeholder", "--copy")

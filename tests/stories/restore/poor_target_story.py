"""A recovery goes on although its disk is small, has no owners, or cannot store some files."""

import json
import os
import re
import shutil
import signal
import subprocess

import pytest

from support import DISK, MIB, content_of, files_in, has, needs_root, replace, until
from support.disks import Hanging, Mounted
from support.health import expect, follow
from support.new_machine import RESOURCES, burn, configure, copy_key, recover

KEPT = ["Dir/x", "IMG.JPG", "a", "z"]
REFUSED = ["dir/x", "dir/y", "img.jpg", "what?:"]


def fill(site):
    site.start()
    for name in KEPT + REFUSED:
        os.makedirs(os.path.dirname(site.path("source", name)), exist_ok=True)
        replace(site.path("source", name), name)
    site.knarr("put", "-r", site.path("source"), "d")
    site.in_sync()


def recover_some(site, *words):
    result = json.loads(site.knarr("recover", "--json", *words, code=1))
    assert list(result["notes"]) == ["missing"], result
    has(result["notes"]["missing"]["meaning"], "cannot be stored here")
    return result["found"]["files"], sorted(line.split()[0] for line in result["notes"]["missing"]["first"])


def crash_with_log(site, *names):
    """Kill the server while these files are in the backup's intake log."""
    def is_logged():
        for name in names:
            site.write(name, name, "--wait")
        return os.path.exists(site.path("b1/.knarr-intake"))

    site.configure()
    site.start()
    site.write("old", "old")
    site.in_sync()
    until(is_logged, "the backup has a log")
    site.stop(signal.SIGKILL)


def test_to_names_the_same_files_as_missing_in_every_run_on_exfat(site):
    needs_root()
    site.configure()
    fill(site)
    site.stop()
    site.disk("exfat", site.path("stick"))
    count, missing = recover_some(site, "--to", "stick/out")
    assert (count, len(missing)) == (len(KEPT), len(REFUSED) + 1)
    assert recover_some(site, "--to", "stick/out") == (count, missing)
    top = site.path("stick/out", RESOURCES, "d")
    assert [content_of(os.path.join(top, name)).decode() for name in sorted(files_in(top))] == KEPT
    site.knarr("recover", "d/img.jpg", "--to", "stick/rest")
    assert content_of(site.path("stick/rest", RESOURCES, "d/img.jpg")) == b"img.jpg"


def test_to_goes_on_if_names_in_the_intake_log_collide(site):
    needs_root()
    crash_with_log(site, "A", "a", "z")
    site.disk("exfat", site.path("stick"))
    assert recover_some(site, "--to", "stick/out")[0] == 3
    assert content_of(site.path("stick/out", RESOURCES, "z")) == b"z"


@pytest.mark.parametrize("lost, end, encrypts", [("data", signal.SIGTERM, False), ("data/viking", signal.SIGKILL, True)])
def test_the_server_starts_without_the_refused_files_and_a_better_disk_gets_them(site, lost, end, encrypts):
    needs_root()
    site.configure()
    site.write_conf(json.dumps({**json.loads(content_of(site.conf)), "encryption": {"enabled": encrypts}}))
    os.mkdir(site.path("source"))
    os.symlink("a", site.path("source/link"))
    fill(site)
    site.stop(end)
    shutil.rmtree(site.path(lost))
    site.disk("exfat", site.path("data/viking"))
    count, missing = recover_some(site)
    assert count == len(KEPT) and "viking://resources/d/link" in missing
    assert recover_some(site) == (count, missing)
    for _ in range(2):
        site.start()
        assert [site.knarr("cat", "d/" + name) for name in KEPT] == KEPT
        site.write("new", "new", "--wait")
        has(site.knarr("verify", "--repair", code=1), "5 files that the primary has lost")
        site.knarr("status", "--check", code=1)
        site.write("new", "newer", "--wait")
        site.stop(end)
        assert recover_some(site, "--unlisted")[1] == missing
    subprocess.run([DISK, "off", site.disks.pop()], check=True)
    site.knarr("recover")
    site.start()
    assert [site.knarr("cat", "d/" + name) for name in KEPT + REFUSED + ["link"]] == KEPT + REFUSED + ["a"]


@pytest.mark.parametrize("lost, encrypts, moves", [("data", True, False), ("data/viking", False, False), ("data", False, True)])
def test_the_advice_of_the_status_leads_to_the_refused_files(site, lost, encrypts, moves):
    def commands():
        items = json.loads(site.run("status", "--check", "--json").stdout)["items"]
        return [command.split()[1:] for item in items if item["code"] == "files_lost" and " 5 files" in item["text"]
                for command in item["commands"] if command.startswith("knarr ")]

    needs_root()
    site.configure()
    site.write_conf(json.dumps({**json.loads(content_of(site.conf)), "encryption": {"enabled": encrypts}}))
    os.mkdir(site.path("source"))
    os.symlink("a", site.path("source/link"))
    fill(site)
    site.stop()
    shutil.rmtree(site.path(lost))
    site.disk("exfat", site.path("data/viking"))
    recover_some(site)
    site.start()
    rescue, recover_again, give_up = until(commands, "the status has the lost files")
    top = site.path(re.search(r"5 of 5 files into (\S+)\. ", site.knarr(*rescue)).group(1), RESOURCES, "d")
    assert [content_of(os.path.join(top, name)).decode() for name in REFUSED] == REFUSED
    assert os.readlink(os.path.join(top, "link")) == "a"
    if moves:
        site.knarr("backup", "add", "better", site.path("better"))
        site.knarr("wait", "--on", "better")
        site.knarr("promote", "better", "--yes")
        site.stop()
        site.knarr(*recover_again)
        site.start()
        assert [site.knarr("cat", "d/" + name) for name in KEPT + REFUSED] == KEPT + REFUSED
        follow(site, expect(site, "copies_failing", "former-primary"), "knarr backup remove former-primary")
        until(lambda: site.run("status", "--check").returncode == 0, "the status is OK")
    else:
        site.knarr(*give_up)
        until(lambda: site.knarr("backup", "prune", "b1", "--yes") and site.run("status", "--check").returncode == 0, "the status is OK")


def test_a_refused_file_that_only_the_journal_has_is_not_lost(site):
    needs_root()
    site.configure()
    site.start()
    site.write("old", "old")
    site.in_sync()
    site.knarr("backup", "pause", "b1")
    site.write("what:now/a", "the only copy")
    site.stop(signal.SIGKILL)
    shutil.rmtree(site.path("data/viking"))
    site.disk("exfat", site.path("data/viking"))
    kept = re.search(r"content is in /default/resources/(refused-\d+)", site.knarr("recover", code=1)).group(1)
    site.knarr("recover", code=1)
    site.start()
    assert site.knarr("cat", kept) == "the only copy"


def test_a_new_machine_may_have_a_disk_that_refuses_chown(site):
    needs_root()
    configure(site, encrypts=True)
    fill(site)
    key = copy_key(site)
    burn(site)
    with Hanging(site, "--chown-deny", "--chgrp-deny"):
        recover(site, "--key", key, "--to", "disk/out")
        assert content_of(site.path("disk/out", RESOURCES, "d/a")) == b"a"
        site.conf = site.path("disk/etc/ov.conf")
        recover(site, "--key", key, "--dir", site.path("disk/new/data"))
        site.start()
        assert site.knarr("cat", "d/a") == "a"
        site.stop()


@pytest.mark.parametrize("encrypts", [False, True])
def test_a_sparse_file_comes_back_from_a_copy_without_holes(site, encrypts):
    image = os.urandom(MIB) + bytes(31 * MIB)
    configure(site, encrypts=encrypts)
    site.start()
    site.knarr("put", "-", "image", stdin=image)
    site.in_sync()
    key = copy_key(site)
    burn(site)
    subprocess.run(["cp", "-a", "--sparse=never", site.path("a"), site.path("dense")], check=True)
    with Mounted(site, "small", 24 * MIB):
        has(recover(site, "--key", key, "--to", "small/out", source="dense"), "unless some files are sparse")
        assert content_of(site.path("small/out", RESOURCES, "image")) == image


@pytest.mark.parametrize("names, code", [(["junk", "reserve", "%016x.wal" % 99], 0),
                                         (["%016x.wal" % 1], 0),
                                         (["%016x.wal" % n for n in range(50, 99)], 1)])
def test_huge_files_in_the_intake_log_do_not_fill_the_disk(site, names, code):
    crash_with_log(site, "a")
    for name in names:
        with open(site.path("b1/.knarr-intake", name), "ab") as file:
            file.truncate(200 << 30)
    with Mounted(site, "small", 48 * MIB):
        site.knarr("recover", "--to", "small/out", code=code)
        for name in ["old"] if code else ["old", "a"]:
            assert content_of(site.path("small/out", RESOURCES, name)) == name.encode()


def test_a_disk_that_compresses_is_not_refused(site):
    needs_root()
    text = b"a line of a log\n" * (6 * MIB)
    configure(site, encrypts=False)
    site.start()
    site.knarr("put", "-", "log", stdin=text)
    site.in_sync()
    burn(site)
    site.disk("btrfs", site.path("small"))
    subprocess.run(["mount", "-o", "remount,compress=zstd", site.path("small")], check=True)
    subprocess.run(["fallocate", "-l", str(shutil.disk_usage(site.path("small")).free - 80 * MIB), site.path("small/filler")], check=True)
    has(recover(site, "--to", "small/out"), "or get compressed")
    assert content_of(site.path("small/out", RESOURCES, "log")) == text

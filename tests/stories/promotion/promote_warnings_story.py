"""A promotion tells beforehand about full disks, and about the files that will be missing."""

import json
import os
import shutil
import signal

import pytest

from support import MIB, TIMEOUT_SECONDS, backup, content_of, has, until
from support.disks import Mounted
from support.promotion import begin, fill, is_healthy, serves_files, two_backups


def begin_on_disk(site):
    site.configure([backup("new", site.path("disk/new"), keep_days=7)])
    site.start()
    fill(site)


def test_a_full_disk_is_refused_and_the_server_goes_on(site):
    with Mounted(site, "disk", 16 * MIB) as disk:
        begin_on_disk(site)
        disk.fill()
        has(site.knarr("promote", "new", code=1), "new is full")
        has(site.refused("promote", "new", "--yes"), "the disk of 'new' is full")
        serves_files(site)
        disk.empty()
        site.knarr("promote", "new", "--yes")
        is_healthy(site)


def test_the_server_goes_on_if_the_disk_fills_up_after_the_checks(site):
    with Mounted(site, "disk", 16 * MIB) as disk:
        begin_on_disk(site)
        site.stop()
        site.server_environment = {"KNARR_FAULT": "call=point:promotion_caught_up do=freeze"}
        server = site.start()
        command = site.start_client("promote", "new", "--yes")
        until(lambda: os.waitid(os.P_PID, server.pid, os.WSTOPPED | os.WNOHANG), "the backup has caught up")
        disk.fill()
        server.send_signal(signal.SIGCONT)
        has(command.communicate(timeout=TIMEOUT_SECONDS)[1].decode(), "nothing was changed")
        has(site.logged(), "No space")
        serves_files(site)


@pytest.mark.parametrize("makes_room", [False, True])
def test_both_ways_past_a_full_disk_work_after_a_loss(site, makes_room):
    with Mounted(site, "disk", 16 * MIB) as disk:
        begin_on_disk(site)
        site.stop()
        shutil.rmtree(site.path("data/viking"))
        disk.fill()
        has(site.refused("promote", "new", "--yes"), "the disk of 'new' is full", "knarr recover")
        assert not os.path.exists(site.path("data/.knarr/recovering"))
        if makes_room:
            os.truncate(site.path("disk/.filler"), os.path.getsize(site.path("disk/.filler")) - 16384)
        site.knarr(*(["promote", "new", "--yes"] if makes_room else ["recover"]))
        site.start()
        serves_files(site)


def test_a_workspace_that_stays_on_a_full_disk_is_named(site):
    with Mounted(site, "data", 32 * MIB) as disk:
        begin(site)
        assert "is full" not in site.knarr("promote", "new", code=1)
        disk.fill()
        os.truncate(site.path("data/.filler"), os.path.getsize(site.path("data/.filler")) - MIB // 2)
        for part in site.knarr("promote", "new", "--yes").split("The primary is now"):
            has(part, "stays on a disk that is full")
        disk.empty()
        site.write("later", "later")


@pytest.mark.parametrize("end, encrypts", [(signal.SIGTERM, False), (signal.SIGKILL, True)])
def test_the_preview_names_the_files_that_the_promotion_then_lacks(site, end, encrypts):
    def named(output):
        return sorted(line.strip() for line in output.splitlines() if line.startswith("    viking://"))

    site.configure(two_backups(site))
    site.write_conf(json.dumps({**json.loads(content_of(site.conf)), "encryption": {"enabled": encrypts}}))
    site.start()
    fill(site)
    site.knarr("backup", "pause", "new")
    site.knarr("put", "-", "on-usb", "--acks", "1", stdin=os.urandom(2 * MIB))
    site.knarr("backup", "pause", "usb")
    site.knarr("mv", "dir", "renamed")
    for name in "a", "fresh":
        site.knarr("put", "-", name, stdin=os.urandom(2 * MIB))
    site.stop(end)
    os.rename(site.path("data/viking"), site.path("away"))
    marker, lacking = content_of(site.path("new/.knarr-place")), ["viking://resources/a", "viking://resources/fresh"]
    preview = site.knarr("promote", "new", code=1)
    has(preview, "will be missing or old", "missing (1)", "older (1)")
    assert named(preview) == lacking
    has(site.knarr("promote", "new", "--without", "usb", code=1), "on-usb")
    assert content_of(site.path("new/.knarr-place")) == marker
    assert set(lacking) <= set(named(site.knarr("promote", "new", "--yes", code=1)))


def test_a_promotion_with_a_loss_does_not_take_the_name_for_a_typo(site):
    site.configure([backup("usb1", site.path("usb1")), backup("usb2", site.path("usb2"))])
    site.start()
    site.knarr("put", "-", "a", "--wait", stdin=b"old")
    for name in "usb1", "usb2":
        site.knarr("backup", "pause", name)
    site.knarr("put", "-", "a", stdin=os.urandom(2 * MIB))
    site.stop()
    os.rename(site.path("data/viking"), site.path("away"))
    assert "did you mean" not in site.refused("promote", "usb1", "--yes")
    assert b"primary_dir" in content_of(site.conf)


def test_a_primary_that_returns_after_a_preview_goes_on(site):
    begin(site)
    site.write("last", "last")
    site.stop(signal.SIGKILL)
    os.rename(site.path("data/viking"), site.path("away"))
    assert "will be missing" not in site.knarr("promote", "new", code=1)
    os.rename(site.path("away"), site.path("data/viking"))
    site.start()
    assert site.knarr("cat", "last") == "last"
    is_healthy(site)

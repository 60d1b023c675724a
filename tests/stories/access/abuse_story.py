"""A key has filled the disk. The operator revokes it, and frees the space of its unfinished uploads."""

import itertools
import json
import os
import shutil
import signal

import pytest

from support import MIB, gateway, has, needs_root, until
from support.disks import Mounted, use_up
from support.gateway import ask
from support.health import codes, expect, follow, problems
from support.s3_api import Client, after, configure

REMOVE = "knarr rm -r s3://.uploads --account default"
KEY_LIST = ("--account", "knarr.gateway", "viking://resources/keys")


class Thief:
    """Has one key for S3, and one for HTTP."""

    def __init__(self, site, disk, file_system="ext4", knarr=None, **more):
        needs_root()
        self.site, self.numbers = site, itertools.count(1)
        if file_system:
            site.disk(file_system, site.path(disk))
        os.makedirs(site.path(disk, "lost+found"), exist_ok=True)  # for other programs' files
        if file_system == "xfs":  # which cannot be small
            with open(site.path(disk, "lost+found/large"), "wb") as file:
                os.posix_fallocate(file.fileno(), 0, shutil.disk_usage(site.path(disk)).free - 50 * MIB)
        configure(site, knarr={"http": True, "checkpoint_interval_ms": 100, **(knarr or {})},
                  server={"port": 0, "root_api_key": "5f0c9a1e7b3d48266c1fe0a4"}, **more)
        self.connect_after(site.start)
        self.owner.do("PUT", "/photos")
        self.owner.do("PUT", "/photos/a", b"private")
        site.write("a", "private")
        self.http_key = site.knarr("access", "add", "ann").strip()
        secret = json.loads(site.knarr("access", "add", "camera", "--bucket", "photos", "--json"))["secret"]
        self.s3_key = {"access_key": "camera", "secret_key": secret}
        self.upload = self.s3().begin_upload("/photos/junk")

    def connect_after(self, act):
        count = len(gateway.addresses(self.site))
        self.owner = after(self.site, act)
        self.site.url = until(lambda: gateway.addresses(self.site)[count:], "the gateway is ready")[-1]

    def s3(self):
        return Client(self.owner.url, self.s3_key)

    def sends(self, size):
        query = {"uploadId": self.upload, "partNumber": next(self.numbers)}
        try:
            return self.s3().ask("PUT", "/photos/junk", b"x" * size, query=query).status == 200
        except ConnectionError:
            return False

    def fill(self, *sizes):
        for size in sizes:
            while self.sends(size):
                pass

    def statuses(self):
        s3 = self.s3()
        return [s3.ask("GET", "/photos/a").status, self.s3().send("GET", s3.link("GET", "/photos/a")).status,
                ask(self.site, "GET", "/webdav/resources/a", headers={"X-API-Key": self.http_key}).status]


def ends_the_abuse(site, thief, disk):
    thief.fill(5 * MIB, MIB // 2, 70000, 4096)
    assert thief.statuses() == [200] * 3
    for words in ["camera"], ["--user", "bob"], ["ann"]:
        use_up(site.path(disk, "lost+found"), "blocks")
        site.knarr("access", "revoke", *words)
    assert thief.statuses() == [403, 403, 401]
    site.stop(signal.SIGKILL)
    thief.connect_after(site.start)
    assert thief.statuses() == [403, 403, 401]
    use_up(site.path(disk, "lost+found"), "blocks")
    has(site.knarr("status"), "unfinished S3 uploads", REMOVE)  # as a note, if XFS has found a few more blocks
    site.knarr(*REMOVE.split()[1:])
    until(lambda: shutil.disk_usage(site.path(disk)).free > 16 * MIB and not problems(site), "the disk has room")
    Client(thief.owner.url).do("PUT", "/photos/b", b"x" * (8 * MIB))
    site.in_sync()
    site.knarr("verify")


@pytest.mark.parametrize("disk, file_system", [("data", "ext4"), ("data/viking", "ext4"), ("data/viking", "xfs")])
def test_keys_are_revoked_and_uploads_removed_on_a_full_disk(site, disk, file_system):
    ends_the_abuse(site, Thief(site, disk, file_system, sync_type="sync", write_ack_count=1), disk)


def test_that_also_works_in_the_first_run_with_encryption(site):
    """That run must not reuse the plain segments of its journal."""
    thief = Thief(site, "data", knarr={"journal_segment_bytes": 4 * MIB})
    site.knarr("key", "encrypt")
    thief.connect_after(lambda: site.knarr("config", "reload"))
    ends_the_abuse(site, thief, "data")


@pytest.mark.parametrize("disk", ["data/.knarr", "data/viking"])
def test_one_of_many_keys_is_revoked_just_before_a_crash(site, disk):
    thief = Thief(site, disk, knarr={"checkpoint_interval_ms": 3600000})
    keys = json.loads(site.knarr("cat", *KEY_LIST))
    site.knarr("write", *KEY_LIST, "-", stdin=json.dumps({**keys, **{"k%d" % n: keys["camera"] for n in range(1000)}}).encode())
    use_up(site.path(disk, "lost+found"), "blocks")
    site.knarr("access", "revoke", "camera")
    site.stop(signal.SIGKILL)
    thief.connect_after(site.start)
    assert thief.statuses() == [403, 403, 200]


def test_a_key_is_revoked_without_a_free_inode(site):
    with Mounted(site, "data", 64 * MIB) as disk:
        disk.remount("nr_inodes=200")
        thief = Thief(site, "data", None)
        use_up(site.path("data/lost+found"), "inodes")
        site.knarr("access", "revoke", "camera")
        assert thief.statuses() == [403, 403, 200]


def test_uploads_that_leave_a_little_space_are_a_note(site):
    thief = Thief(site, "data/viking")
    assert thief.sends(12 * MIB) and codes(site) == []
    assert all(thief.sends(12 * MIB) for _ in range(3))
    remedy = expect(site, "uploads_unfinished", "primary", "take 48")
    has(remedy, "give up")
    follow(site, remedy, REMOVE)
    assert codes(site) == []


def test_the_bytes_of_a_part_that_did_not_fit_count_too(site):
    assert not Thief(site, "data/viking").sends(70 * MIB)
    follow(site, expect(site, "primary_full", "primary", "unfinished S3 uploads", "MiB"), REMOVE)
    until(lambda: not problems(site), "the disk has room")

"""Disks that are full or read-only for a while: each error is clear, no change is lost, and the server recovers."""

import contextlib
import io
import os
import re
import resource
import shutil
import signal
import subprocess
import sys

import pytest

import knarr
from support import MIB, ROOT, TIMEOUT_SECONDS, backup, has, needs_no_worker, needs_root, replace, tree, until
from support.attributes import CONFIGURED
from support.disks import Mounted, use_up
from support.encryption import configure as encrypt
from support.metadata import Client

sys.dont_write_bytecode = True

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="only root can mount a small disk")


def test_the_journal_takes_only_a_small_part_of_a_small_disk(site):
    def largest_segment():
        return max(entry.stat().st_size for entry in os.scandir(site.path("data/.knarr/journal")))

    with Mounted(site, "data", 120 * MIB) as disk:
        site.configure(knarr={"journal_segment_bytes": 64 * MIB})
        site.start()
        site.write(ROOT + "a", "a")
        assert largest_segment() == 4 * MIB
        disk.remount("size=1500m")
        site.knarr("config", "reload")
        site.write(ROOT + "b", "b")
        assert largest_segment() == 32 * MIB
        assert site.stop() == 0


@pytest.mark.parametrize("primary", ["plain", "encrypted", "memory"])
def test_a_size_that_the_primary_could_never_hold_is_refused_at_once(site, primary):
    def write_at(offset, size):
        return Client(site, is_watcher=False).ask("WRITE", ROOT + "a", 3, offset, size, 0, CONFIGURED, 0, 0, body=b"x")[0][3]

    with Mounted(site, "data", 32 * MIB):
        if primary == "encrypted":
            encrypt(site)
        else:
            site.configure(agfs={"backend": "memory"} if primary == "memory" else None)
        site.wrapper = ["prlimit", "--data=%d" % (2048 * MIB), "--cpu=60"]
        site.start()
        site.write(ROOT + "a", "a")
        for size in [1 << 50, 1 << 62] + [33 * MIB] * (primary != "memory"):
            has(site.refused("truncate", ROOT + "a", str(size)), "can never fit")
            assert [write_at(size, 1), write_at(size, 2 ** 64 - 1)] == ["too_large"] * 2
        assert site.knarr("cat", ROOT + "a") == "a"
        assert "primary_" not in site.run("status", "--check").stdout.decode()
        for size in [30 * MIB, 40 * MIB] if primary == "plain" else [2 * MIB]:  # a sparse file may outgrow its disk
            site.knarr("truncate", ROOT + "a", str(size), "--wait")
        assert write_at(1, 1) == "none"


def replica(site, name):
    return {path: content for path, content in tree(site.path(name, "default/resources")).items()}


def test_a_backup_on_a_full_disk_falls_behind_and_catches_up_when_there_is_space(site):
    with Mounted(site, "b1", MIB) as disk:
        site.configure([backup("b1", site.path("b1")), backup("b2", site.path("b2"))])
        site.start()
        site.write("viking://resources/before", "before", "--wait")
        disk.fill()
        for i in range(20):
            site.write("viking://resources/f%d" % i, "x" * 8000)
        site.knarr("wait", "--on", "b2")
        status = until(lambda: site.status("b1")["reason"] and site.status("b1"), "a reason")
        has(status["reason"], "No space left")
        assert status["refused"] == 0
        disk.empty()
        site.in_sync()
        assert replica(site, "b1") == replica(site, "b2")
        assert site.stop() == 0


def test_the_intake_log_gives_its_space_to_a_file_that_needs_it(site):
    """A waited write starts the intake log, which takes most of this disk."""
    with Mounted(site, "b1", 16 * MIB):
        site.configure([backup("b1", site.path("b1"))])
        site.start()
        site.in_sync()  # a backup that is still filling starts no log
        site.write(ROOT + "small", "small", "--wait")
        assert os.path.isdir(site.path("b1/.knarr-intake"))
        site.knarr("put", "-", ROOT + "large", stdin=os.urandom(10 * MIB))
        site.in_sync()
        site.write(ROOT + "after", "after", "--wait")
        assert replica(site, "b1") == replica(site, "data/viking")
        assert site.stop() == 0


def restored_files(site):
    """Lose the primary, and return the files of a recovery."""
    site.stop(signal.SIGKILL)
    shutil.rmtree(site.path("data"))
    site.knarr("recover")
    return replica(site, "data/viking")


def test_a_backup_without_space_for_its_manifest_replaces_no_copy(site):
    """One free page is enough to replace each small file in turn, but not for the segment that announces them all."""
    def import_all(content):
        for i in range(150):
            replace(site.path("tree", str(i)), "%s %d" % (content, i))
        site.knarr("put", "-r", "tree", "tree")

    with Mounted(site, "b1", 16 * MIB) as disk:
        site.configure()
        site.start()
        os.mkdir(site.path("tree"))
        import_all("old")
        site.in_sync()
        before = replica(site, "b1")
        site.knarr("backup", "pause", "b1")
        import_all("newer")
        replace(site.path("b1/.room"), "x" * 12000)
        disk.fill()
        os.remove(site.path("b1/.room"))
        site.knarr("backup", "resume", "b1")
        until(lambda: "space" in site.status()["reason"], "the backup reports its full disk")
        site.refused("wait", "--timeout", "1")
        assert restored_files(site) == before


def test_a_file_that_is_renamed_while_its_backup_is_full_comes_back_in_a_recovery(site):
    """The old names go, because that may free space, but no segment fits to say where their content is kept."""
    with Mounted(site, "b1", 16 * MIB) as disk:
        site.configure()
        site.start()
        os.mkdir(site.path("tree"))
        for i in range(150):
            replace(site.path("tree", str(i)), "old %d" % i)
        site.knarr("put", "-r", "tree", "tree")
        site.in_sync()
        before = replica(site, "b1")
        site.knarr("backup", "pause", "b1")
        for i in range(150):
            replace(site.path("tree", str(i)), "newer %d" % i)
        site.knarr("put", "-r", "tree", "tree")
        for i in range(3):
            site.knarr("mv", "tree/%d" % i, "tree/renamed-%d" % i)
        disk.fill()
        site.knarr("backup", "resume", "b1")
        until(lambda: not os.path.exists(site.path("b1/default/resources/tree/0")), "an old name is gone")
        assert restored_files(site) == before


def removal_from_a_full_backup(site, keep_days):
    """With versions, the removal frees nothing. Without, it makes the space for its own segment."""
    with Mounted(site, "b1", 16 * MIB) as disk:
        site.configure([backup("b1", site.path("b1"), keep_days=keep_days)])
        site.start()
        site.write("stays", "x")
        site.write("goes", "x" * 100000)
        site.in_sync()
        assert site.stop() == 0  # which ends the intake log
        site.start()
        site.in_sync()
        disk.fill()
        is_acknowledged = site.run("rm", "goes", "--wait", "--timeout", "3" if keep_days else "240").returncode == 0
        assert is_acknowledged == (not keep_days)
        if not is_acknowledged:
            disk.empty()
            site.in_sync()
        assert restored_files(site) == {b"stays": b"x"}


def test_a_removal_makes_space_on_a_full_backup_and_then_holds_in_a_recovery(site):
    removal_from_a_full_backup(site, 0)


def test_a_full_backup_acknowledges_no_removal_that_its_manifest_lacks(site):
    removal_from_a_full_backup(site, 30)


def test_the_server_starts_with_a_full_backup(site):
    with Mounted(site, "b1", MIB) as disk:
        disk.fill()
        site.configure([backup("b1", site.path("b1"))])
        site.start()
        site.write("viking://resources/a", "x" * 8000)
        disk.empty()
        site.in_sync()
        assert len(replica(site, "b1")) == 1
        assert site.stop() == 0
        site.start()


def test_a_backup_that_becomes_read_only_catches_up_when_it_is_writable(site):
    needs_no_worker("the open index prevents a remount")
    with Mounted(site, "b1", MIB) as disk:
        site.configure([backup("b1", site.path("b1"))])
        site.start()
        site.write("viking://resources/before", "before", "--wait")
        disk.remount("ro")
        site.write("viking://resources/a", "written")
        until(lambda: "Read-only" in site.status("b1")["reason"], "the status has the reason")
        disk.remount("rw")
        site.knarr("backup", "retry")
        site.in_sync()
        assert replica(site, "b1") == {b"before": b"before", b"a": b"written"}


def test_a_full_workspace_refuses_writes_and_loses_none_that_was_answered(site):
    """Writes work again when space is free. Acknowledged writes survive a crash."""
    with Mounted(site, "data", 16 * MIB) as disk:
        site.configure([backup("b1", site.path("b1"))])
        site.start()
        site.write("viking://resources/before", "before", "--wait")
        disk.fill()
        answered, refused = [], 0
        for i in range(400):
            done = site.run("write", "viking://resources/f%d" % i, "--content", "x" * 60000)
            if done.returncode == 0:
                answered.append(i)
                continue
            assert b"space" in done.stderr, done.stderr
            refused += 1
            if refused == 3:
                break
        assert refused > 0, "nothing was refused"
        assert site.knarr("read", "viking://resources/before") == "before"
        disk.empty()
        site.write("viking://resources/after", "after")
        site.stop(signal.SIGKILL)
        site.start()
        for i in answered:
            assert len(site.knarr("read", "viking://resources/f%d" % i)) == 60000, i
        assert site.knarr("read", "viking://resources/after") == "after"
        site.in_sync()
        assert replica(site, "b1") == tree(site.path("data/viking/default/resources"))


@contextlib.contextmanager
def small_ext4(site, *options):
    needs_root()
    image, path = site.path("image"), site.path("data")
    os.mkdir(path)
    subprocess.run(["mkfs.ext4", "-q", "-b", "4096", "-N", "2000", *options, image, "32M"], check=True, capture_output=True)
    subprocess.run(["mount", "-o", "loop", image, path], check=True)
    try:
        site.run_as_nobody()
        os.chown(path, 65534, 65534)
        yield site.path("data/other")
    finally:
        for server in site.servers:
            server.kill()
            server.wait()
        subprocess.run(["umount", path], check=True)


def serves_without_space(site, name):
    """Assert that writes fail, but that reads, removals and a reload work. The reload waits for a checkpoint."""
    has(site.refused("write", ROOT + "new", "--content", "x" * 60000), "space")
    has(site.refused("put", site.path("large"), ROOT + "new"), "space")
    assert site.knarr("read", ROOT + name + "/a") == "kept"
    site.knarr("rm", ROOT + name + "/a", "--wait")
    site.knarr("rm", "-r", ROOT + name, "--wait")
    site.knarr("config", "reload")


def filled_by_another_program(site, what, *options, survives_crash=True):
    with small_ext4(site, *options) as other:
        site.configure(knarr={"checkpoint_interval_ms": 3600000})
        site.start()
        with open(site.path("large"), "wb") as file:
            file.write(os.urandom(MIB))
        for name in "running", "stopped", "killed":
            site.write(ROOT + name + "/a", "kept")
            site.write(ROOT + name + "/b/c", "kept", "--wait")
        use_up(other, what)
        serves_without_space(site, "running")
        use_up(other, what)
        assert site.stop() == 0
        use_up(other, what)
        site.start()
        serves_without_space(site, "stopped")
        shutil.rmtree(other)
        site.write(ROOT + "last", "x" * 60000)
        if survives_crash:
            site.stop(signal.SIGKILL)
            use_up(other, what)
            site.start()
            use_up(other, what)
            serves_without_space(site, "killed")
        assert len(site.knarr("read", ROOT + "last")) == 60000
        site.in_sync()
        assert replica(site, "b1") == tree(site.path("data/viking/default/resources"))


def test_a_disk_that_another_program_has_filled_serves_reads_and_removals_also_after_a_start(site):
    filled_by_another_program(site, "blocks", "-m0")


def test_a_disk_with_only_roots_reserved_blocks_serves_reads_and_removals(site):
    filled_by_another_program(site, "blocks", "-m20", survives_crash=False)


def test_a_disk_without_free_inodes_serves_reads_and_removals(site):
    filled_by_another_program(site, "inodes")


def test_a_disk_that_clients_have_filled_still_serves_reads_and_removals(site):
    with small_ext4(site):
        site.configure()
        site.start()
        with knarr.Client(site.endpoint(), timeout=TIMEOUT_SECONDS) as client:
            for size in 4 * MIB, 30000:
                try:
                    for i in range(1000):
                        client.put(io.BytesIO(b"x" * size), "%s%d/%d" % (ROOT, size, i))
                except OSError as error:
                    has(str(error), "space")
        assert site.stop() == 0
        site.start()
        writes = (site.run("write", ROOT + "new%d" % i, "--content", "x" * 60000) for i in range(200))
        has(next(done for done in writes if done.returncode != 0).stderr.decode(), "space")  # a stop may free some space
        site.knarr("rm", "-r", ROOT + str(4 * MIB))
        until(lambda: site.run("write", ROOT + "new", "--content", "x").returncode == 0, "there is space")
        assert len(site.knarr("read", ROOT + "30000/0")) == 30000


def test_a_disk_that_was_full_before_the_first_change_serves_removals(site):
    with small_ext4(site) as other:
        site.configure(items=[])
        site.as_user = {}
        os.makedirs(site.path("data/viking/default/resources"))
        for name in "abc":
            replace(site.path("data/viking/default/resources", name), "")
        site.start()
        use_up(other, "blocks")
        for name in "abc":
            site.knarr("rm", ROOT + name)
            site.knarr("config", "reload")


def test_a_large_file_that_does_not_fit_leaves_the_old_one_and_no_stage(site):
    with Mounted(site, "data", 24 * MIB) as disk:
        site.configure([backup("b1", site.path("b1"))])
        site.start()
        site.write("viking://resources/big", "small before", "--wait")
        with open(site.path("source"), "wb") as file:
            file.write(os.urandom(30 * MIB))
        has(site.refused("put", site.path("source"), "viking://resources/big"), "space")
        assert site.knarr("read", "viking://resources/big") == "small before"
        site.write("viking://resources/big", "small after", "--wait")
        stage = os.path.join(disk.path, "viking/.knarr-stage")
        until(lambda: not os.path.isdir(stage) or not os.listdir(stage), "the stage is removed")


def test_a_start_with_too_few_file_descriptors_names_a_limit_that_is_enough(site):
    site.configure([backup("b%d" % i, site.path("b%d" % i)) for i in range(1, 9)])
    os.makedirs(site.path("bin"))

    def limited_to(descriptors):
        with open(site.path("bin/knarrd"), "w") as file:
            file.write("#!/bin/sh\nulimit -n %d\nexec %s/knarrd \"$@\"\n"
                       % (descriptors, site.programs))
        os.chmod(site.path("bin/knarrd"), 0o755)
        return site.path("bin/knarrd")

    refused = subprocess.run([limited_to(160), "--config", site.path("ov.conf")],
                             capture_output=True, timeout=TIMEOUT_SECONDS)
    assert refused.returncode == 1
    needed = int(re.search(rb"need (\d+) file descriptors, and the limit is 160",
                           refused.stderr).group(1))
    site.start(limited_to(needed))
    os.makedirs(site.path("source"))
    for i in range(200):
        os.makedirs(site.path("source/d%d" % i))
        with open(site.path("source/d%d/f" % i), "w") as file:
            file.write("content %d" % i)
    site.knarr("put", "-r", site.path("source"), "viking://resources/many")
    site.in_sync()
    for i in range(1, 9):
        assert tree(site.path("b%d/default/resources/many" % i)) == tree(site.path("source"))


def test_the_connections_to_a_bucket_count_as_file_descriptors(site):
    """200 connections, and three descriptors for a connection."""
    site.configure([{"name": "store", "backend": "s3", "s3": {
        "endpoint": "http://127.0.0.1:1", "bucket": "bucket", "region": "here", "access_key": "key",
        "secret_key": "secret", "connections": 200}}])
    refused = site.run(name="knarrd", preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_NOFILE, (100, 100)))
    has(refused.stderr.decode(), "need %d file descriptors" % (128 + 200 * 3))


def test_every_limit_of_descriptors_is_enough_or_refused(site):
    """The server serves, or refuses to start with a message. It never aborts."""
    limits = [*range(8, 132), *range(132, 257, 8)]
    site.configure()
    served = refused = 0
    for limit in limits:
        server = subprocess.Popen(
            [os.path.join(site.programs, "knarrd"), "--config", site.conf],
            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True,
            preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_NOFILE, (limit, limit)))
        site.clients.append(server)
        if "ready" in server.stdout.readline():
            site.write("viking://resources/a", "limit %d" % limit)
            assert site.knarr("read", "viking://resources/a") == "limit %d" % limit
            server.terminate()
            served += 1
        _, output = server.communicate(timeout=TIMEOUT_SECONDS)
        if server.returncode != 0:
            refused += 1
            assert (server.returncode, bool(output)) == (1, True), "limit %d: %s" % (limit, output)
    assert (served + refused, served > 0, refused > 0) == (len(limits), True, True)


def test_a_file_that_the_primarys_disk_cannot_read_is_read_from_a_backup(site):
    """The backup is not configured to serve reads."""
    sizes = {"lost": 9, "lost.large": 3 * MIB}
    site.configure()
    site.start()
    for name, size in sizes.items():
        site.knarr("put", "-", "viking://resources/" + name, "--wait", stdin=b"x" * size)
    assert site.stop() == 0
    site.server_environment = {"KNARR_FAULT": "call=read path=viking/default/resources/lost do=EIO"}
    site.start()
    for name, size in sizes.items():
        site.knarr("get", "viking://resources/" + name, site.path("got"))
        assert os.path.getsize(site.path("got")) == size
    has(site.logged(), "repairing", "/default/resources/lost")


def test_an_outdated_copy_on_a_new_backup_does_not_stand_in_for_an_unreadable_file(site):
    """The directories had copies before they became backups, and one copy is outdated."""
    lost, stored = "default/resources/lost", site.path("data/viking/default/resources/lost")
    site.configure([])
    site.start()
    site.write("viking://resources/lost", "new")
    assert site.stop() == 0
    for name, content in (("b1", "old"), ("b2", "new")):
        os.makedirs(os.path.dirname(site.path(name, lost)))
        with open(site.path(name, lost), "w") as file:
            file.write(content)
    found = os.stat(stored)
    os.utime(site.path("b2", lost), ns=(found.st_atime_ns, found.st_mtime_ns))
    site.server_environment = {"KNARR_FAULT": "call=read path=viking/default/resources/lost do=EIO"}
    site.configure([backup("b1", site.path("b1"))])
    site.start()
    has(site.refused("read", "viking://resources/lost"), "Input/output error")
    assert site.stop() == 0
    with open(stored) as file:
        assert file.read() == "new"
    site.configure([backup(name, site.path(name)) for name in ("b1", "b2")])
    site.start()
    assert site.knarr("read", "viking://resources/lost") == "new"

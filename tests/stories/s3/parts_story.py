"""An S3 upload in parts is written once, and every other order of events still gives the right object."""

import glob
import hashlib
import io
import os
import random
import signal
import subprocess

import msgpack
import zmq

import knarr
from support import (DISK, MIB, TIMEOUT_SECONDS, backup, content_if_there, content_of, has, needs_private_mounts, needs_root, until,
                     without_checksums)
from support.s3_api import after, serve
from support.uploads import PART, Upload, begin, counter, without_a_disk, written
from support.zmtp import next_answer

ENCRYPTED = {"encryption": {"enabled": True, "provider": "local", "local": {"key_file": "keys/master.key"}}}
LOOKALIKE = b"OVE1 is how this text begins".ljust(PART)


def any_order(site):
    s3 = begin(site).s3
    for key, order, last_bytes in (("up", [1, 2, 3, 4], MIB), ("down", [4, 3, 2, 1], PART), ("mixed", [2, 1, 4, 3], 17)):
        upload, before = Upload(site, s3, key), written(site)
        for number in order:
            upload.send(number, os.urandom(last_bytes if number == 4 else PART))
        inode = os.stat(upload.slot_file()).st_ino
        size = len(upload.complete())
        assert os.stat(upload.file()).st_ino == inode, key
        assert written(site) - before < size + MIB, (key, written(site) - before)


def test_equal_parts_in_any_order_are_written_once(site):
    any_order(site)


def test_the_assembly_reads_each_part_once(site):
    upload = begin(site)
    before = counter(site, "rchar")
    for number in 1, 2, 3:
        upload.send(number)
    assert upload.ask_to_complete().status == 200
    assert counter(site, "rchar") - before < 4 * PART


def test_btrfs_has_slots_too(site):
    on_own_disk(site, "btrfs")
    any_order(site)


def complete_reads_little(site, top):
    """The assembly may be 64 MiB behind."""
    if top is ENCRYPTED:
        needs_root()  # a server with keys hides its counters in /proc from its own user
    upload = begin(site, top)
    for number in [*range(2, 19), 1]:
        upload.send(number, bytes([number]) * PART)
    before = counter(site, "rchar")
    assert upload.ask_to_complete().status == 200
    assert counter(site, "rchar") - before < 70 * MIB, "Complete has read the parts"
    site.knarr("verify", "--content")


def test_complete_finds_the_object_assembled(site):
    complete_reads_little(site, None)


def test_complete_finds_an_encrypted_object_assembled(site):
    complete_reads_little(site, ENCRYPTED)


def test_the_answer_to_a_part_does_not_wait_for_an_assembly_that_is_near(site):
    """Part 1 begins the assembly again. The server may be faster than our look at its counter, so one success is enough."""
    def is_answered_early():
        before = counter(site, "rchar")
        upload.send(1, bytes(PART))
        return counter(site, "rchar") - before < 60 * MIB

    upload = begin(site)
    for number in range(2, 13):
        upload.send(number, bytes([number]) * PART)
    assert any(is_answered_early() for _ in range(10))
    upload.complete()


def hashing_threads(site):
    names = glob.glob("/proc/%d/task/*/comm" % site.servers[-1].pid)
    return [content_if_there(name) for name in names].count(b"hash-pool\n")


def test_the_journal_leaves_the_hash_of_large_content_to_other_threads(site):
    """Otherwise a small write would wait for each piece of a large one."""
    s3 = begin(site).s3
    s3.do("PUT", "/photos/small", b"small")
    assert hashing_threads(site) == 0
    s3.do("PUT", "/photos/large", os.urandom(PART))
    assert hashing_threads(site) > 0
    site.stop()
    after(site, site.start)
    site.knarr("cp", "s3://photos/large", "s3://photos/copy")
    assert hashing_threads(site) > 0
    site.knarr("verify", "--content")


def test_after_a_crash_the_stored_parts_stay_in_place(site):
    upload = begin(site)
    upload.send(1)
    upload.send(3, os.urandom(MIB))
    connection, _ = upload.send_half(2)
    site.stop(signal.SIGKILL)
    connection.close()
    upload.s3 = after(site, site.start)
    upload.send(2, bytes(PART))  # zeros over the bytes of the first attempt
    upload.complete()
    assert written(site) < PART + 3 * MIB, written(site)


def on_own_disk(site, file_system):
    needs_private_mounts()
    site.disk(file_system, site.path("data"))


def power_cuts(site, file_system):
    def cut():
        subprocess.run([DISK, "cut", site.path("data")], check=True)
        site.stop(signal.SIGKILL)
        until(lambda: subprocess.run([DISK, "again", site.path("data")], capture_output=True).returncode == 0, "the disk is back")
        upload.s3 = after(site, site.start)

    on_own_disk(site, file_system)
    upload = begin(site)
    for number in 2, 1:
        upload.send(number)
        cut()
    upload.send(3, b"a small end, which the assembly writes")
    assert upload.ask_to_complete().status == 200
    cut()
    upload.complete()


def test_power_cuts_lose_no_part_and_no_object_on_ext4(site):
    power_cuts(site, "ext4")


def test_power_cuts_lose_no_part_and_no_object_on_xfs(site):
    power_cuts(site, "xfs")


def test_an_object_needs_its_size_only_once(site):
    """The object takes two thirds of the disk."""
    on_own_disk(site, "ext4")
    upload = begin(site)
    for number in range(1, 9):
        upload.send(number)
    upload.complete()


def test_a_wrong_assemble_is_refused_and_harms_no_upload(site):
    upload = begin(site)
    upload.send(1)
    parts = "s3://.uploads/photos_" + upload.id
    with zmq.Context() as context, context.socket(zmq.DEALER) as client:
        client.connect(site.endpoint())
        client.send(msgpack.packb(["GREET", 1, "test", "", ""]))
        client.recv_multipart()
        for source, how, listed, cause in ((parts, 1, [(1, 0)], "invalid_argument"), (parts, 0, [], "invalid_argument"),
                                           (parts, 0, [(2, 0), (1, 0)], "invalid_argument"), ("", 0, [(1, 0)], "invalid_argument"),
                                           (parts, 0, [(0, 0), (1, 0)], "invalid_argument"), (parts, 0, [(10001, 0)], "invalid_argument"),
                                           (parts, 0, [("x",)], "invalid_argument"), (parts + "/../..", 0, [(0, 0)], "permission_denied"),
                                           (parts, 0, [(1, 5)], "invalid_operation"), (parts, 0, [(2, 0)], "invalid_operation"),
                                           (parts, 0, [(0, 0)], "invalid_operation")):
            client.send_multipart([msgpack.packb(["ASSEMBLE", 2, "viking://resources/file", source, how, 0, 0, 0, 0, 0, b""]),
                                   b"".join(msgpack.packb(["PART", *part]) for part in listed)])
            assert msgpack.unpackb(next_answer(client)[0])[2:4] == [2, cause], (source, how, listed)
    upload.complete()


def test_unequal_repeated_and_omitted_parts_give_the_right_object(site):
    s3 = begin(site).s3
    larger = PART + 12345
    for key, sizes, listed in (("unequal", [(1, PART), (2, larger), (3, PART), (4, 9)], None),
                               ("larger-last", [(1, PART), (2, larger)], None),
                               ("last-first", [(3, 2 * MIB), (2, PART), (1, PART)], None),
                               ("repeated", [(1, PART), (2, PART), (1, PART)], None),
                               ("gaps", [(2, PART), (9999, MIB)], None),
                               ("omitted-end", [(1, PART), (2, PART), (3, PART)], [1, 2]),
                               ("omitted-middle", [(1, PART), (2, PART), (3, MIB)], [1, 3]),
                               ("empty", [(1, 0)], None)):
        upload = Upload(site, s3, key)
        for number, size in sizes:
            upload.send(number, os.urandom(size))
        upload.complete(listed)


def test_a_late_part_never_changes_the_object(site):
    """A part on its way never changes the finished object, not even if its slot has the right bytes so far."""
    s3 = begin(site).s3
    stored = os.urandom(2 * MIB) + bytes(3 * MIB)
    for key, number, content in ("beyond", 3, None), ("inside", 2, None), ("equal", 2, stored[:-MIB] + os.urandom(MIB)):
        upload = Upload(site, s3, key)
        upload.send(1)
        connection, rest = upload.send_half(number, content)
        upload.send(2, stored)
        whole = upload.complete()
        connection.send(rest)
        assert connection.getresponse().status != 200
        assert content_of(upload.file()) == whole
        assert glob.glob(upload.directory + "*") == []


def test_unequal_parts_do_not_fill_the_disk(site):
    """The copies of unequal parts give way to further parts."""
    on_own_disk(site, "ext4")
    upload = begin(site)
    for number in range(1, 7):
        upload.send(number, os.urandom(PART + (number > 1)))
    upload.ask_to_complete().fails(507, "InsufficientStorage")
    site.write("small", "the disk has space")


def test_a_replay_removes_no_later_part(site):
    """A start repeats the removal of all uploads."""
    s3 = begin(site, knarr={"checkpoint_interval_ms": 600000}).s3
    site.knarr("rm", "-r", "s3://.uploads")
    upload = Upload(site, s3)
    upload.send(1)
    site.stop(signal.SIGKILL)
    upload.s3 = after(site, site.start)
    upload.complete()


def test_an_upload_goes_on_after_a_refused_complete(site):
    """A condition fails after the assembly. The upload goes on."""
    upload = begin(site)
    upload.s3.do("PUT", upload.path, b"old")
    upload.send(1)
    upload.ask_to_complete(headers={"If-None-Match": "*"}).fails(412, "PreconditionFailed")
    upload.send(2)
    inode = os.stat(upload.slot_file()).st_ino
    upload.complete()
    assert os.stat(upload.file()).st_ino == inode


def test_a_damaged_part_is_named_and_can_be_sent_again(site):
    upload = begin(site)
    for loses_checksums in False, True:
        if loses_checksums:
            upload = Upload(site, upload.s3, "unchecked")
        upload.send(2)
        with open(upload.slot_file(), "r+b") as file:
            file.seek(PART + 4321)
            file.write(b"damage")
        if loses_checksums:
            without_checksums(os.path.join(upload.directory, "00002"))
        upload.send(1)
        has(upload.ask_to_complete().fails(400, "InvalidPart"), "Part 2 is damaged")
        upload.send(2)
        upload.complete()


def begin_while_decrypting(site):
    serve(site, None, ENCRYPTED, items=[])
    assert site.stop() == 0
    return begin(site, {"encryption": {**ENCRYPTED["encryption"], "enabled": False}}, knarr={"legacy_plaintext": "allow"})


def test_a_part_that_has_lost_its_checksums_is_refused_during_a_decryption(site):
    upload = begin_while_decrypting(site)
    upload.send(2)
    with open(upload.slot_file(), "r+b") as file:
        file.seek(PART + 4321)
        file.write(b"damage")
    without_checksums(os.path.join(upload.directory, "00002"))
    upload.send(1)
    has(upload.ask_to_complete().fails(400, "InvalidPart"), "Part 2 is damaged")
    upload.send(2)
    upload.complete()


def hash_of_new_part(site):
    site.knarr("mkdir", "s3://.uploads/other")
    with knarr.Client(site.endpoint(), timeout=TIMEOUT_SECONDS) as client:
        return client.put(io.BytesIO(b"x" * PART), "s3://.uploads/other/00001").hash


def parts_need_no_hash(site, top):
    """The parts hold up no backup, and get no hash after a crash either. Damage is still found."""
    upload = begin(site, top, items=[backup("copy", "copy")])
    upload.send(1)
    upload.send(3)
    assert hash_of_new_part(site) == ""
    site.stop(signal.SIGKILL)
    upload.s3 = after(site, site.start)
    site.write("later", "a row behind those of the parts")
    site.knarr("wait")
    site.knarr("verify", "--content")
    assert "hashed" not in site.logged()
    path = os.path.join(upload.directory, "00003") if top else upload.slot_file()
    before = os.stat(path)
    with open(path, "r+b") as file:
        file.seek(-4321, os.SEEK_END)
        file.write(b"damage")
    os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))
    assert b"00003" in site.run("verify", "--content").stdout
    upload.send(2)
    has(upload.ask_to_complete().fails(400, "InvalidPart"), "Part 3 is damaged")
    upload.send(3)
    upload.complete()


def test_only_the_object_is_hashed(site):
    parts_need_no_hash(site, None)


def test_only_the_encrypted_object_is_hashed(site):
    parts_need_no_hash(site, ENCRYPTED)


def test_a_part_that_gets_no_checksums_gets_a_hash(site):
    """ramfs has no extended attributes."""
    needs_private_mounts()
    os.makedirs(site.path("files"))
    subprocess.run(["mount", "-t", "ramfs", "none", site.path("files")], check=True)
    try:
        serve(site, items=[], knarr={"primary_dir": site.path("files")})
        assert hash_of_new_part(site) == hashlib.sha256(b"x" * PART).hexdigest()
    finally:
        subprocess.run(["umount", "--lazy", site.path("files")], check=True)


def test_a_part_that_only_seems_encrypted_survives_the_encryption(site):
    upload = begin(site)
    upload.send(1, LOOKALIKE)
    upload.send(2)
    upload.s3 = after(site, lambda: site.knarr("key", "encrypt"))
    upload.complete()


def test_a_part_that_only_seems_encrypted_is_accepted_during_a_decryption(site):
    upload = begin_while_decrypting(site)
    upload.send(1, LOOKALIKE)
    upload.send(2)
    upload.complete()


def test_a_part_is_an_ordinary_file_but_stays_in_its_directory(site):
    upload = begin(site)
    upload.send(2)
    uri = "s3://.uploads/photos_%s/00002" % upload.id
    site.knarr("verify", "--content")
    site.knarr("cp", uri, "copy")
    site.knarr("put", "-", uri, stdin=b"small")
    site.knarr("put", "data/viking/default/resources/copy", uri[:-1] + "3")
    site.knarr("write", uri[:-1] + "3", "--mode", "append", "--content", "more")
    assert site.run("cat", uri[:-1] + "3").stdout == upload.contents[2] + b"more"
    has(site.refused("mv", uri, "moved"), "cannot be moved")
    upload.s3.do("DELETE", upload.path, query={"uploadId": upload.id})
    assert not os.path.exists(upload.directory)
    assert content_of(site.path("data/viking/default/resources/copy")) == upload.contents[2]


def test_zeros_in_parts_become_holes(site):
    upload = begin(site)
    upload.send(1, b"start" + bytes(PART - 5))
    upload.send(2, bytes(PART))
    upload.complete()
    assert os.stat(upload.file()).st_blocks * 512 < MIB


def test_random_parts_and_crashes_give_the_right_object(site):
    """Parts of a few sizes, again and again, and restarts."""
    chance = random.Random(int(os.environ.get("KNARR_SEED", 1)))
    s3 = begin(site).s3
    for key in range(3):
        upload = Upload(site, s3, str(key))
        for _ in range(chance.randrange(2, 7)):
            content = chance.choice([bytes, chance.randbytes])(chance.choice([PART, PART, PART, PART + 1]))
            upload.send(chance.randrange(1, 4), content)
            if chance.random() < 0.15:
                site.stop(signal.SIGKILL)
                s3 = upload.s3 = after(site, site.start)
        upload.complete()


def test_a_primary_in_memory_assembles_parts_too(site):
    without_a_disk(site, agfs={"backend": "memory"})

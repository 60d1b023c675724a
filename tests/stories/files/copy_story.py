"""The server copies large files by itself. On XFS and btrfs, the primary shares blocks, but never with a backup."""

import fcntl
import glob
import os
import signal
import socket
import struct
import subprocess

import msgpack
import zmq

from support import MIB, backup, content_of, has, needs_root, until
from support.s3_api import md5, serve
from support.zmtp import next_answer
from support.trees import make

LARGE = 8 * MIB
FIEMAP, FIEMAP_SYNC, EXTENT_SHARED, EXTENTS_MAX = 0xC020660B, 1, 0x2000, 256


def shared_bytes(path):
    request = bytearray(struct.pack("QQIIII", 0, 1 << 62, FIEMAP_SYNC, 0, EXTENTS_MAX, 0) + bytes(56 * EXTENTS_MAX))
    with open(path, "rb") as file:
        fcntl.ioctl(file, FIEMAP, request)
    extents = [struct.unpack_from("QQQ16xI", request, 32 + 56 * i) for i in range(struct.unpack_from("I", request, 20)[0])]
    return sum(length for _, _, length, flags in extents if flags & EXTENT_SHARED)


def on_one_disk(site, file_system="xfs"):
    """The workspace, the backup and the user's files are on one disk."""
    needs_root()
    site.disk(file_system, site.path("disk"))
    for name in "data", "b1", "home":
        os.mkdir(site.path("disk", name))
        os.symlink(site.path("disk", name), site.path(name))
    site.configure([backup("b1", site.path("disk/b1"))])
    return make_file(site, "home/film")


def make_file(site, name):
    content = os.urandom(LARGE)
    with open(site.path(name), "wb") as file:
        file.write(content)
    return content


def primary(site, name):
    return site.path("data/viking/default/resources", name)


def check_shared(site, name, content):
    site.in_sync()
    copy = site.path("b1/default/resources", name)
    assert content_of(primary(site, name)) == content and content_of(copy) == content
    assert (shared_bytes(primary(site, name)), shared_bytes(copy)) == (len(content), 0), name


def shares_blocks(site, file_system="xfs"):
    content = on_one_disk(site, file_system)
    site.start()
    site.knarr("put", "-r", "disk/home", "imported")
    site.knarr("put", "home/film", "put")
    site.knarr("put", "-", "piped", stdin=content[1:])
    site.knarr("cp", "piped", "copied")
    for name, expected in ("imported/film", content), ("put", content):
        check_shared(site, name, expected)
    assert shared_bytes(primary(site, "copied")) > LARGE - MIB
    site.knarr("put", "b1/default/resources/put", "back")
    assert [shared_bytes(path) for path in (primary(site, "back"), site.path("b1/default/resources/put"))] == [0, 0]
    with open(site.path("home/film"), "r+b") as file:
        file.write(b"the user's file is still another file")
    assert content_of(primary(site, "put")) == content
    site.knarr("verify", "--content")


def test_import_put_and_cp_share_blocks_on_xfs_and_a_backup_has_its_own(site):
    shares_blocks(site)


def test_import_put_and_cp_share_blocks_on_btrfs(site):
    shares_blocks(site, "btrfs")


def test_a_watched_folder_shares_blocks(site):
    content = on_one_disk(site)
    site.start()
    site.knarr("folder", "add", site.path("disk/home"), "watched")
    until(lambda: os.path.exists(primary(site, "watched/film")), "the watcher has sent the file")
    check_shared(site, "watched/film", content)


def test_documents_share_their_blocks_although_they_travel_in_batches(site):
    on_one_disk(site)
    documents = {"%d.pdf" % number: os.urandom(128 << 10) for number in range(50)}
    make(site, documents, "disk/home")
    site.start()
    site.knarr("put", "-r", "disk/home", "imported")
    for name, content in documents.items():
        check_shared(site, "imported/" + name, content)


def test_a_wrong_file_as_the_hint_changes_no_byte(site):
    """A client hands over another file than it sends."""
    content = on_one_disk(site)
    site.start()
    sent = content[:200000] + b"other bytes" + content[200011:MIB - 1]
    with open(site.path("home/film"), "rb") as file, socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as side:
        side.connect(site.endpoint()[len("ipc://"):] + ".files")
        side.send(b"no descriptor")
        socket.send_fds(side, [struct.pack("Q", 7)], [file.fileno()] * 3)
    with zmq.Context() as context, context.socket(zmq.DEALER) as client:
        client.connect(site.endpoint())
        client.send(msgpack.packb(["GREET", 1, "test", "", ""]))
        client.recv_multipart()
        client.send_multipart([msgpack.packb(["WRITE", 2, "viking://resources/file", 0, 0, len(sent), 0, 0, 0, 0, 0, 0, b"", 7]), sent])
        answer = msgpack.unpackb(next_answer(client)[0])
    assert answer[:3] == ["ANSWER", 2, 0], answer
    assert content_of(primary(site, "file")) == sent
    assert MIB // 2 < shared_bytes(primary(site, "file")) < len(sent)
    descriptors = "/proc/%d/fd" % site.servers[-1].pid
    assert [fd for fd in os.listdir(descriptors) if os.path.realpath(os.path.join(descriptors, fd)).endswith("home/film")] == []


def test_cp_and_copyobject_move_no_content_through_the_client(site):
    s3 = serve(site)
    content = os.urandom(LARGE)
    s3.do("PUT", "/photos")
    s3.do("PUT", "/photos/film", content, {"x-amz-meta-title": "film"})
    trace = site.path("trace")
    subprocess.run(["strace", "-f", "-o", trace, "-e", "trace=recvfrom", "knarr", "cp", "s3://photos/film", "s3://photos/second"],
                   env=site.environment(), check=True, stdout=subprocess.DEVNULL)
    assert sum(int(line.split()[-1]) for line in content_of(trace).splitlines() if line.split()[-1].isdigit()) < MIB
    s3.do("PUT", "/photos/third", headers={"x-amz-copy-source": "photos/second"})
    for key in "second", "third":
        reply = s3.do("GET", "/photos/" + key)
        assert (reply.body == content, reply.headers["ETag"], reply.headers["x-amz-meta-title"]) == (True, md5(content), "film")
    site.in_sync()
    site.knarr("verify", "--content")


def test_the_copy_of_a_damaged_file_comes_from_a_backup(site):
    site.configure()
    site.start()
    content = make_file(site, "film")
    site.knarr("put", "film", "film", "--wait")
    before = os.stat(primary(site, "film"))
    with open(primary(site, "film"), "r+b") as file:
        file.write(b"damage")
    os.utime(primary(site, "film"), ns=(before.st_atime_ns, before.st_mtime_ns))
    site.knarr("cp", "film", "copy")
    assert content_of(primary(site, "copy")) == content
    has(site.logged(), "file_damaged")


def test_an_interrupted_cp_replaces_no_later_write(site):
    """The server stands still while the client ends."""
    site.configure([], knarr={"checkpoint_interval_ms": 100})
    site.start()
    with open(site.path("film"), "wb") as file:
        file.truncate(300 * MIB)
    site.knarr("put", "film", "film")
    stages = site.path("data/viking/.knarr-stage")
    client = site.start_client("cp", "film", "copy")
    until(lambda: glob.glob(stages + "/.knarr~*"), "the copy has begun")
    site.servers[-1].send_signal(signal.SIGSTOP)
    client.kill()
    client.wait()
    site.servers[-1].send_signal(signal.SIGCONT)
    site.write("copy", "newer")
    until(lambda: not glob.glob(stages + "/.knarr~*") and not os.listdir(stages), "the copy has ended")
    assert site.knarr("cat", "copy") == "newer"

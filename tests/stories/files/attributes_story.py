"""The attributes of a file reach every copy and come back from there; a change may expect a version.

With --slow, the stories that need other file systems or a real S3 service run instead.
"""

import concurrent.futures
import glob
import json
import os
import signal

import msgpack
import pytest
import zmq

from proxy import Proxy
from services import Ceph, Swift
from support import ROOT, TIMEOUT_SECONDS, backup, content_of, flaky, has, needs_root, until
from support.attributes import CONFIGURED, attributes_for, write
from support.buckets import store
from support.damage import ask, repair, rot
from support.encryption import SECRET, configure as encrypt, finds_nothing
from support.packed import fits_inode, stored_attributes
from support.recovery import lose_primary
from support.redirects import ZIP, has_only
from support.versions import moment
from support.workers import FAR, Worker
from support.zmtp import next_answer

PRIMARY = "data/viking"
LARGE = bytes(range(256)) * 1000
FILES = {"empty": b"", "small": b"small", "d/large": LARGE}
APPEND, ONLY_ATTRIBUTES = 1, 5
RETRY = 1


def replace(site, name, attributes, **more):
    return write(site, name, b"", attributes, how=ONLY_ATTRIBUTES, **more)


def fill(site, **more):
    for name, content in FILES.items():
        assert write(site, name, content, attributes_for(name), **more) == "none"


def final_answer(site, request):
    """Return the answer's frames, or None if the answer is RETRY, as from a backup that is not open yet."""
    with zmq.Context() as context, context.socket(zmq.DEALER) as socket:
        socket.linger, socket.rcvtimeo = 0, 1000 * TIMEOUT_SECONDS
        socket.connect(site.endpoint())
        socket.send(msgpack.packb(["GREET", 1, "story", "", ""]))
        socket.recv()
        socket.send(msgpack.packb([request[0], 1, *request[1:]]))
        frames = next_answer(socket)
    answer = msgpack.unpackb(frames[0])
    return None if (answer[0], answer[2]) == ("ANSWER", RETRY) else frames


def page(site, *request):
    """The ENTRYs as (name, version, attributes)."""
    frames = until(lambda: final_answer(site, request), request)
    assert msgpack.unpackb(frames[0])[0] == "PAGE", frames[0]
    entries = msgpack.Unpacker()
    entries.feed(b"".join(frames[1:]))
    return [(entry[6], entry[7], b"".join(entry[8:9]).decode()) for entry in entries]


def version(site, name):
    return page(site, "STAT", ROOT + name, 1)[0][1]


def attributes(site, name, copy=None):
    if copy:
        return page(site, "LIST_COPY", "/default/resources/" + name, copy, "", 0, 1)[0][2]
    return page(site, "STAT", ROOT + name, 1)[0][2]


def all_have(site, *copies, expected=None):
    site.in_sync()
    expected = expected or {name: attributes_for(name) for name in FILES}
    for copy in (None, *copies):
        assert {name: attributes(site, name, copy) for name in expected} == expected, copy


def at(site, where, name):
    return site.path(where, "default/resources", name)


def restart(site, *copies):
    """Restart the server, and wait until these backups are open. Then no journal record or stage refers to a file."""
    site.in_sync()
    assert site.stop() == 0
    site.start()
    site.in_sync()
    for copy in copies:
        page(site, "LIST_COPY", "/default", copy, "", 0, 1)


def change_in_every_way(site, *copies):
    fill(site)
    all_have(site, *copies)
    for name in FILES:
        site.knarr("mv", ROOT + name, ROOT + name + "2")
        site.knarr("chmod", "444", ROOT + name + "2")
        site.knarr("cp", ROOT + name + "2", ROOT + name)
        assert replace(site, name + "2", "etag: later\n") == "none"
    all_have(site, *copies, expected={**{name: attributes_for(name) for name in FILES},
                                      **{name + "2": "etag: later\n" for name in FILES}})
    assert site.run("read", ROOT + "d/large2").stdout == LARGE
    site.write(ROOT + "small", "+", "--append")
    site.knarr("truncate", ROOT + "d/large", "100000")
    site.write(ROOT + "empty", "")
    assert replace(site, "d/large2", "") == "none"
    all_have(site, *copies, expected=dict.fromkeys([*FILES, "d/large2"], ""))


def test_attributes_stay_with_the_content_on_every_backup_and_end_with_the_content(site):
    if os.geteuid() == 0:
        site.run_as_nobody()  # root may set the attributes of a read-only file
    site.configure([backup("b1", site.path("b1")), {"name": "cache", "backend": "memory"}, FAR])
    site.start()
    Worker(site)
    change_in_every_way(site, "b1", "cache", "far")


def test_clients_see_attributes_and_attributes_of_another_form_are_refused(site):
    site.configure()
    site.start()
    fill(site)
    write(site, ".hidden", b"")
    has(site.knarr("stat", ROOT + "small"), "attribute etag: small\n")
    assert json.loads(site.knarr("stat", ROOT + "small", "--json"))["attributes"] == {"etag": "small", "x-amz-meta-word": SECRET}
    for after, limit, names in (("", 0, [".hidden", "d", "empty", "small"]), ("da", 1, ["empty"]), ("z", 0, [])):
        assert [entry[0] for entry in page(site, "LIST", ROOT, after, limit, 0, 0, 1)] == names
    assert page(site, "LIST", ROOT, "empty", 0, 0, 0, 1) == [("small", version(site, "small"), attributes_for("small"))]
    for text in ("Etag: 1\n", "etag: 1", "etag:1\n", ": 1\n", "a: \r\n", "a: \0\n", "a: %s\n" % ("x" * 3069)):
        assert write(site, "bad", b"", text) == "invalid_argument", text
    assert write(site, "small", b"x", "a: b\n", how=APPEND) == "invalid_argument"
    assert (replace(site, "absent", ""), replace(site, "d", "")) == ("not_found", "is_a_directory")
    assert write(site, "longest", b"", "a: %s\n" % ("x" * 3068)) == "none"


def test_of_several_changes_that_expect_one_version_only_one_succeeds(site):
    site.configure()
    site.start()
    for name, content in FILES.items():
        assert write(site, name, content, version=1) == "not_found"
        write(site, name, content)
        first = version(site, name)
        with concurrent.futures.ThreadPoolExecutor(4) as clients:
            causes = list(clients.map(lambda i: write(site, name, content, attributes_for(i), version=first), range(4)))
        assert sorted(causes) == ["conflict"] * 3 + ["none"]
        assert attributes(site, name) == attributes_for(causes.index("none"))
        second = version(site, name)
        assert [replace(site, name, "a: b\n", version=tried) for tried in (first, second, second)] == \
            ["conflict", "none", "conflict"]
        third = version(site, name)
        assert ask(site, "READ", ROOT + name, 0, 1, third, 0, 0, 0)[0][0] == "CONTENT"
        assert [ask(site, "DELETE", ROOT + name, 0, CONFIGURED, 0, 0, tried)[0][3] for tried in (second, third, third)] == \
            ["conflict", "none", "not_found"]


def test_new_attributes_need_no_copy_of_the_content_unless_a_backup_is_behind(site):
    """A backup that is behind has the old size, and even the old time, but not the content."""
    site.configure([backup("b1", site.path("b1")), flaky("b2", site.path("b2"), site.steer("control", ""))])
    site.start()
    fill(site)
    restart(site, "b1", "b2")
    before = [os.stat(at(site, where, "d/large")) for where in (PRIMARY, "b1", "b2")]
    assert replace(site, "d/large", "etag: later\n") == "none"
    after = [os.stat(at(site, where, "d/large")) for where in (PRIMARY, "b1", "b2")]
    assert [found.st_ino for found in after] == [found.st_ino for found in before]
    assert {found.st_mtime_ns for found in after} == {after[0].st_mtime_ns}
    assert after[0].st_mtime_ns != before[0].st_mtime_ns
    site.knarr("backup", "pause", "b2")
    assert ask(site, "WRITE", ROOT + "d/large", 0, 0, len(LARGE), 0, 0, 0, 0, after[0].st_mtime_ns, body=LARGE[::-1])[0][3] == "none"
    assert replace(site, "d/large", "etag: last\n", wait=0) == "none"
    site.knarr("backup", "resume", "b2")
    all_have(site, "b1", "b2", expected={"d/large": "etag: last\n"})
    assert content_of(at(site, "b2", "d/large")) == LARGE[::-1]


def test_the_journal_has_the_attributes_and_late_backups_get_them(site):
    """As after a power cut, the primary has lost all that was not flushed."""
    site.configure([flaky("b1", site.path("b1"), site.steer("control", ""))], knarr={"checkpoint_interval_ms": 3600000})
    site.start()
    write(site, "old", LARGE, "etag: old\n")
    write(site, "from", b"moved", attributes_for("to"))
    restart(site)
    site.steer("control", "put fail retry io")
    fill(site, wait=0)
    replace(site, "old", attributes_for("old"), wait=0)
    site.knarr("mv", ROOT + "from", ROOT + "to")
    site.stop(signal.SIGKILL)
    for name in (*FILES, "old", "to"):
        os.removexattr(at(site, PRIMARY, name), "user.knarr")
    site.configure([flaky("b1", site.path("b1"), site.steer("control", "")), backup("new", site.path("new"))])
    site.start()
    all_have(site, "b1", "new", expected={name: attributes_for(name) for name in (*FILES, "old", "to")})


def test_every_recovery_and_a_repair_bring_the_attributes_back(site):
    site.configure([backup("b", site.path("b"), keep_days=7)])
    site.start()
    fill(site)
    before = moment(site)
    replace(site, "d/large", "etag: later\n")
    site.knarr("rm", "-r", ROOT + "d", "--wait")
    site.knarr("restore", "--all", "--from", "b", "--at", before)
    all_have(site, "b")
    restart(site, "b")
    os.remove(at(site, PRIMARY, "empty"))
    site.knarr("verify", "--repair")
    all_have(site, "b")
    restart(site, "b")
    os.remove(at(site, PRIMARY, "small"))
    rot(at(site, PRIMARY, "d/large"))
    has(site.knarr("verify", "--repair"), "2 repaired")
    all_have(site, "b")
    assert site.stop() == 0
    lose_primary(site, catalog=True)
    site.knarr("recover", "--from", "b")
    site.start()
    all_have(site, "b")


def test_verify_finds_lost_and_wrong_attributes_in_every_place_and_repairs_them(site):
    site.configure([backup(name, site.path(name)) for name in ("b1", "b2")],
                   agfs={"redirects": [{**ZIP, "target": ["b1"]}]})
    site.start()
    expected = {name: attributes_for(name) for name in (*FILES, "both", "a.zip")}
    for name in expected:
        write(site, name, FILES.get(name, b"x"), attributes_for(name))
    has_only(site, "primary", *FILES, "both")
    restart(site, "b1", "b2")
    for where, name in (("b1", "empty"), (PRIMARY, "d/large"), ("b1", "d/large"), ("b1", "a.zip"),
                        ("b1", "both"), ("b2", "both")):
        os.removexattr(at(site, where, name), "user.knarr")
    os.setxattr(at(site, "b2", "small"), "user.knarr", b"etag: other\n")
    rot(at(site, PRIMARY, "both"))
    site.knarr("verify")
    has(site.knarr("verify", "--content", code=1), "damaged    b2  viking://resources/small")
    assert repair(site) == {("empty", "b1"): "damaged",
                            ("small", "b2"): "damaged",
                            ("d/large", "primary"): "damaged",
                            ("d/large", "b1"): "damaged",
                            ("both", "primary"): "damaged",
                            ("both", "b1"): "damaged",
                            ("both", "b2"): "damaged",
                            ("a.zip", "b1"): "damaged"}
    has_only(site, "primary", *FILES, "both")
    all_have(site, "b1", expected=expected)
    all_have(site, "b2")
    site.knarr("verify", "--content")


def test_a_replay_under_a_new_rule_redirects_a_file_whose_attributes_were_replaced(site):
    """The second record gives the file a new time, by which the journal must recognize it."""
    site.configure([backup("b", site.path("b"))], knarr={"checkpoint_interval_ms": 600000})
    site.start()
    site.in_sync()
    site.stop()  # a new backup causes a checkpoint, which must not come between the records
    site.start()
    site.in_sync()
    write(site, "a.zip", LARGE, "etag: first\n")
    assert replace(site, "a.zip", attributes_for("a")) == "none"
    site.stop(signal.SIGKILL)
    site.configure([backup("b", site.path("b"))], agfs={"redirects": [{**ZIP, "target": ["b"]}]})
    site.start()
    has_only(site, "primary")
    all_have(site, "b", expected={"a.zip": attributes_for("a")})


def test_a_redirected_file_keeps_its_attributes(site):
    def configure(*rules):
        site.configure([flaky("b", site.path("b"), site.steer("control", ""))], agfs={"redirects": list(rules)})

    configure({**ZIP, "target": ["b"]})
    site.start()
    write(site, "a.zip", LARGE, attributes_for("a"))
    write(site, "b.zip", LARGE, "etag: first\n")
    has_only(site, "primary")
    assert replace(site, "b.zip", attributes_for("c")) == "none"
    has_only(site, "primary")
    site.knarr("mv", ROOT + "b.zip", ROOT + "c.zip")
    expected = {"a.zip": attributes_for("a"), "c.zip": attributes_for("c")}
    for how in (signal.SIGKILL, signal.SIGTERM):
        site.stop(how)
        site.start()
        all_have(site, "b", expected=expected)
    assert site.stop() == 0
    lose_primary(site, catalog=True)
    site.knarr("recover", "--from", "b")
    site.start()
    all_have(site, "b", expected=expected)
    configure()
    site.knarr("config", "reload")
    site.knarr("config", "apply", "--wait")
    has_only(site, "primary", *expected)
    all_have(site, "b", expected=expected)


def test_attributes_are_encrypted_with_the_content_also_after_a_change_of_the_key(site):
    def finds_no_attribute():
        finds_nothing(site, "data", "sealed")
        for where in (PRIMARY, "sealed"):
            assert {os.getxattr(at(site, where, name), "user.knarr")[:4] for name in FILES} == {b"OVE1"}

    expected = {name: attributes_for(name) for name in (*FILES, "a.zip")}
    encrypt(site, agfs={"redirects": [{**ZIP, "target": ["plain"]}]})
    site.start()
    fill(site)
    write(site, "a.zip", b"zip", attributes_for("a.zip"))
    replace(site, "d/large", attributes_for("d/large"))
    has_only(site, "primary", *FILES)
    all_have(site, "plain", expected=expected)
    finds_no_attribute()
    assert stored_attributes(at(site, "plain", "small")).decode() == attributes_for("small")
    assert site.stop() == 0
    assert site.run("key", "rotate", "--key-only").returncode == 0
    site.start()
    site.knarr("config", "apply", "--wait")
    site.in_sync()
    assert site.stop() == 0
    os.unlink(site.path("keys/master.key.retired"))
    site.start()
    all_have(site, "plain", expected=expected)
    all_have(site, "sealed")
    finds_no_attribute()


@pytest.mark.slow
def test_a_backup_without_extended_attributes_keeps_attributes_and_a_recovery_brings_them_back(site):
    needs_root()
    site.disk("exfat", site.path("disk"))
    site.configure([backup("usb", site.path("disk/usb"), keep_days=7)],
                   agfs={"redirects": [{**ZIP, "target": ["usb"]}]})
    site.start()
    change_in_every_way(site, "usb")
    fill(site)
    before = moment(site)
    site.knarr("rm", "-r", ROOT + "d", "--wait")
    site.knarr("restore", "--all", "--from", "usb", "--at", before)
    write(site, "a.zip", LARGE, attributes_for("a.zip"))
    write(site, "n" * 255, b"long", attributes_for("n" * 255))
    until(lambda: not os.path.exists(at(site, PRIMARY, "a.zip")), "the content leaves the primary")
    expected = {name: attributes_for(name) for name in (*FILES, "a.zip", "n" * 255)}
    all_have(site, "usb", expected=expected)
    restart(site, "usb")
    for path in glob.glob(at(site, "disk/usb", "d/.knarr-attributes-*")):  # as if another program had copied the files
        os.remove(path)
    assert repair(site) == {("d/large", "usb"): "damaged"}
    has(site.knarr("verify", "--content"), "no findings")
    assert site.stop() == 0
    assert "attributes" not in site.run("doctor").stdout.decode().replace(site.path(), "")
    lose_primary(site, catalog=True)
    site.knarr("recover", "--from", "usb")
    site.start()
    all_have(site, "usb", expected=expected)


@pytest.mark.slow
def test_a_primary_without_extended_attributes_refuses_attributes(site):
    needs_root()
    site.disk("exfat", site.path("data"))
    site.configure([], knarr={"endpoint": "ipc://" + site.path("socket")})
    site.endpoint = lambda: "ipc://" + site.path("socket")
    site.start()
    assert (write(site, "a", b"a", "etag: a\n"), write(site, "a", b"a")) == ("unsupported", "none")
    has(site.run("doctor").stdout.decode(), "writes through the S3 API are refused")


def bucket_backup(site, kind):
    with kind() as service:
        site.configure([store(service, s3={"part_bytes": 5 << 20})])
        site.start()
        change_in_every_way(site, "store")
        write(site, "page", b"<p>", "content-type: text/html\ncache-control: no-cache\nx-amz-meta-a: b\n")
        found = service.ask("HEAD", "/%s/openviking/default/resources/page" % service.bucket)[1]
        found = {name.lower(): value for name, value in found.items()}
        assert [found[name] for name in ("content-type", "cache-control", "x-amz-meta-a")] == ["text/html", "no-cache", "b"]


@pytest.mark.slow
def test_ceph_serves_attributes_as_headers(site):
    bucket_backup(site, Ceph)


@pytest.mark.slow
def test_swift_serves_attributes_as_headers(site):
    bucket_backup(site, Swift)


@pytest.mark.slow
def test_an_encrypted_primary_in_a_bucket_keeps_attributes(site):
    with Ceph() as service:
        site.primary = {"backend": "s3", "s3": store(service)["s3"]}
        encrypt(site)
        site.start()
        change_in_every_way(site, "sealed", "plain")
        assert page(site, "LIST", ROOT, "small", 0, 0, 0, 1) == [("small2", version(site, "small2"), "etag: later\n")]


@pytest.mark.slow
def test_a_bucket_with_a_small_metadata_limit_gets_the_content_and_the_etag(site):
    """Amazon takes 2 KiB of metadata."""
    with Ceph() as service, Proxy(service) as proxy:
        refusals = [lambda ask: (400, [], b"<?xml version='1.0'?><Error><Code>MetadataTooLarge</Code></Error>")]
        proxy.choose_fault = lambda method, path: refusals.pop() if method == "PUT" and path.endswith("/a") and refusals else None
        site.configure([store(proxy)])
        site.start()
        assert write(site, "a", b"a", "etag: a\nx-amz-meta-long: %s\n" % ("x" * 1600)) == "none"
        assert attributes(site, "a", "store") == "etag: a\n"
        has(site.logged(), "attributes_too_large")


def test_a_small_file_has_its_attributes_and_its_checksum_in_one_short_value(site):
    """One file for each later change, because a change may end the packing."""
    text = "content-type: image/jpeg\netag: %s\nx-amz-checksum-crc32: 6Le+Qw==\n" % (32 * "a")
    contents = {"empty": b"", "same": b"same", "described": b"described", "moved": b"moved", "block": LARGE[:65536]}
    site.configure()
    site.start()
    for name, content in contents.items():
        assert write(site, name, content, text) == "none"
    all_have(site, "b1", expected=dict.fromkeys(contents, text))
    for path in (at(site, where, name) for where in (PRIMARY, "b1") for name in contents):
        assert (fits_inode(path), stored_attributes(path).decode()) == (True, text), path
    assert replace(site, "described", "a: b\n") == "none"
    site.knarr("mv", ROOT + "moved", ROOT + "renamed")
    all_have(site, "b1", expected={"described": "a: b\n", "renamed": text})
    site.stop()
    site.configure([])
    site.start()
    for name in "same", "described", "renamed", "block":
        rot(at(site, PRIMARY, name))
        has(site.refused("read", ROOT + name), "damaged")

#!/usr/bin/python3
"""The attributes of a file reach every copy and come back from there; a change may expect a version.

With --slow, the stories that need other file systems or a real S3 service are told instead.
"""

import concurrent.futures
import glob
import json
import os
import signal
import sys

import msgpack
import zmq

import paths  # noqa: F401
from encryption_story import SECRET, finds_nothing
from encryption_story import configure as encrypt
from proxy import Proxy
from redirect_story import ZIP, has_only
from remote_story import FAR, Worker
from repair_story import ask, repair, rot
from restore_story import lose
from s3_story import store
from services import Ceph, Swift
from support import TIMEOUT_SECONDS, backup, content_of, flaky, has, main, needs_root, same, until
from versions_story import moment

ROOT = "viking://resources/"
PRIMARY = "data/viking"
CONFIGURED = 2 ** 64 - 1
LARGE = bytes(range(256)) * 1000
FILES = {"empty": b"", "small": b"small", "d/large": LARGE}
APPEND, ONLY_ATTRIBUTES = 1, 5
RETRY = 1


def of(name):
    return "etag: %s\nx-amz-meta-word: %s\n" % (name, SECRET)


def write(place, name, content, attributes="", version=0, how=0, wait=1):
    """The cause of the answer."""
    return ask(place, "WRITE", ROOT + name, how, 0, len(content), 0, CONFIGURED, wait, 0, 0, version,
               attributes.encode(), body=content)[0][3]


def replace(place, name, attributes, **more):
    return write(place, name, b"", attributes, how=ONLY_ATTRIBUTES, **more)


def fill(place, **more):
    for name, content in FILES.items():
        same(write(place, name, content, of(name), **more), "none")


def final_answer(place, request):
    """The frames; None if the answer is to retry, as from a backup that is not open yet."""
    with zmq.Context() as context, context.socket(zmq.DEALER) as socket:
        socket.linger, socket.rcvtimeo = 0, 1000 * TIMEOUT_SECONDS
        socket.connect(place.endpoint())
        socket.send(msgpack.packb(["GREET", 1, "story", "", ""]))
        socket.recv()
        socket.send(msgpack.packb([request[0], 1, *request[1:]]))
        frames = socket.recv_multipart()
    answer = msgpack.unpackb(frames[0])
    return None if (answer[0], answer[2]) == ("ANSWER", RETRY) else frames


def page(place, *request):
    """The ENTRYs as (name, version, attributes)."""
    frames = until(lambda: final_answer(place, request), request)
    same(msgpack.unpackb(frames[0])[0], "PAGE", frames[0])
    entries = msgpack.Unpacker()
    entries.feed(b"".join(frames[1:]))
    return [(entry[6], entry[7], b"".join(entry[8:9]).decode()) for entry in entries]


def version(place, name):
    return page(place, "STAT", ROOT + name, 1)[0][1]


def attributes(place, name, copy=None):
    if copy:
        return page(place, "LIST_COPY", "/default/resources/" + name, copy, "", 0, 1)[0][2]
    return page(place, "STAT", ROOT + name, 1)[0][2]


def all_have(place, *copies, expected=None):
    place.in_sync()
    expected = expected or {name: of(name) for name in FILES}
    for copy in (None, *copies):
        same({name: attributes(place, name, copy) for name in expected}, expected, copy)


def at(place, where, name):
    return place.path(where, "default/resources", name)


def restart(place, *copies):
    """Afterwards no journal record and no stage refers to a file, and these backups are open."""
    place.in_sync()
    same(place.stop(), 0)
    place.start()
    place.in_sync()
    for copy in copies:
        page(place, "LIST_COPY", "/default", copy, "", 0, 1)


def life(place, *copies):
    fill(place)
    all_have(place, *copies)
    for name in FILES:
        place.knarr("mv", ROOT + name, ROOT + name + "2")
        place.knarr("chmod", "444", ROOT + name + "2")
        place.knarr("cp", ROOT + name + "2", ROOT + name)
        same(replace(place, name + "2", "etag: later\n"), "none")
    all_have(place, *copies, expected={**{name: of(name) for name in FILES},
                                       **{name + "2": "etag: later\n" for name in FILES}})
    same(place.run("read", ROOT + "d/large2").stdout == LARGE, True)
    place.write(ROOT + "small", "+", "--append")
    place.knarr("truncate", ROOT + "d/large", "100000")
    place.write(ROOT + "empty", "")
    same(replace(place, "d/large2", ""), "none")
    all_have(place, *copies, expected=dict.fromkeys([*FILES, "d/large2"], ""))


def everywhere(place):
    if os.geteuid() == 0:
        place.nobody()  # root may set the attributes of a read-only file
    place.configure([backup("b1", place.path("b1")), {"name": "cache", "backend": "memory"}, FAR])
    place.start()
    Worker(place)
    life(place, "b1", "cache", "far")


def shown(place):
    place.configure()
    place.start()
    fill(place)
    write(place, ".hidden", b"")
    has(place.knarr("stat", ROOT + "small"), "attribute etag: small\n")
    same(json.loads(place.knarr("stat", ROOT + "small", "--json"))["attributes"],
         {"etag": "small", "x-amz-meta-word": SECRET})
    for after, limit, names in (("", 0, [".hidden", "d", "empty", "small"]), ("da", 1, ["empty"]), ("z", 0, [])):
        same([entry[0] for entry in page(place, "LIST", ROOT, after, limit, 0, 0, 1)], names)
    same(page(place, "LIST", ROOT, "empty", 0, 0, 0, 1), [("small", version(place, "small"), of("small"))])
    for text in ("Etag: 1\n", "etag: 1", "etag:1\n", ": 1\n", "a: \r\n", "a: \0\n", "a: %s\n" % ("x" * 3069)):
        same(write(place, "bad", b"", text), "invalid_argument", text)
    same(write(place, "small", b"x", "a: b\n", how=APPEND), "invalid_argument")
    same((replace(place, "absent", ""), replace(place, "d", "")), ("not_found", "is_a_directory"))
    same(write(place, "longest", b"", "a: %s\n" % ("x" * 3068)), "none")


def conditions(place):
    place.configure()
    place.start()
    for name, content in FILES.items():
        same(write(place, name, content, version=1), "not_found")
        write(place, name, content)
        first = version(place, name)
        with concurrent.futures.ThreadPoolExecutor(4) as clients:
            causes = list(clients.map(lambda i: write(place, name, content, of(i), version=first), range(4)))
        same(sorted(causes), ["conflict"] * 3 + ["none"])
        same(attributes(place, name), of(causes.index("none")))
        second = version(place, name)
        same([replace(place, name, "a: b\n", version=tried) for tried in (first, second, second)],
             ["conflict", "none", "conflict"])
        third = version(place, name)
        same(ask(place, "READ", ROOT + name, 0, 1, third, 0, 0, 0)[0][0], "CONTENT")
        same([ask(place, "DELETE", ROOT + name, 0, CONFIGURED, 0, 0, tried)[0][3] for tried in (second, third, third)],
             ["conflict", "none", "not_found"])


def not_copied(place):
    """A backup that is behind has the old size, and even the old time, but not the content."""
    place.configure([backup("b1", place.path("b1")), flaky("b2", place.path("b2"), place.say("control", ""))])
    place.start()
    fill(place)
    restart(place, "b1", "b2")
    before = [os.stat(at(place, where, "d/large")) for where in (PRIMARY, "b1", "b2")]
    same(replace(place, "d/large", "etag: later\n"), "none")
    after = [os.stat(at(place, where, "d/large")) for where in (PRIMARY, "b1", "b2")]
    same([found.st_ino for found in after], [found.st_ino for found in before])
    same({found.st_mtime_ns for found in after}, {after[0].st_mtime_ns})
    same(after[0].st_mtime_ns == before[0].st_mtime_ns, False)
    place.knarr("sync", "pause", "b2")
    same(ask(place, "WRITE", ROOT + "d/large", 0, 0, len(LARGE), 0, 0, 0, 0, after[0].st_mtime_ns, body=LARGE[::-1])[0][3], "none")
    same(replace(place, "d/large", "etag: last\n", wait=0), "none")
    place.knarr("sync", "resume", "b2")
    all_have(place, "b1", "b2", expected={"d/large": "etag: last\n"})
    same(content_of(at(place, "b2", "d/large")) == LARGE[::-1], True)


def journal(place):
    """As after a power cut, the primary has lost all that was not flushed."""
    place.configure([flaky("b1", place.path("b1"), place.say("control", ""))], knarr={"checkpoint_interval_ms": 3600000})
    place.start()
    write(place, "old", LARGE, "etag: old\n")
    write(place, "from", b"moved", of("to"))
    restart(place)
    place.say("control", "put fail retry io")
    fill(place, wait=0)
    replace(place, "old", of("old"), wait=0)
    place.knarr("mv", ROOT + "from", ROOT + "to")
    place.stop(signal.SIGKILL)
    for name in (*FILES, "old", "to"):
        os.removexattr(at(place, PRIMARY, name), "user.knarr")
    place.configure([flaky("b1", place.path("b1"), place.say("control", "")), backup("new", place.path("new"))])
    place.start()
    all_have(place, "b1", "new", expected={name: of(name) for name in (*FILES, "old", "to")})


def restored(place):
    place.configure([backup("b", place.path("b"), keep_days=7)])
    place.start()
    fill(place)
    before = moment(place)
    replace(place, "d/large", "etag: later\n")
    place.knarr("rm", "-r", ROOT + "d", "--wait")
    place.knarr("restore", "b", "--at", before)
    all_have(place, "b")
    restart(place, "b")
    os.remove(at(place, PRIMARY, "empty"))
    place.knarr("restore", "b", "--missing")
    all_have(place, "b")
    restart(place, "b")
    os.remove(at(place, PRIMARY, "small"))
    rot(at(place, PRIMARY, "d/large"))
    has(place.knarr("verify", "--repair"), "2 repaired")
    all_have(place, "b")
    same(place.stop(), 0)
    lose(place, catalog=True)
    place.knarr("restore", "b")
    place.start()
    all_have(place, "b")


def repaired(place):
    place.configure([backup(name, place.path(name)) for name in ("b1", "b2")],
                    agfs={"redirects": [{**ZIP, "target": ["b1"]}]})
    place.start()
    expected = {name: of(name) for name in (*FILES, "both", "a.zip")}
    for name in expected:
        write(place, name, FILES.get(name, b"x"), of(name))
    has_only(place, "primary", *FILES, "both")
    restart(place, "b1", "b2")
    for where, name in (("b1", "empty"), (PRIMARY, "d/large"), ("b1", "d/large"), ("b1", "a.zip"),
                        ("b1", "both"), ("b2", "both")):
        os.removexattr(at(place, where, name), "user.knarr")
    os.setxattr(at(place, "b2", "small"), "user.knarr", b"etag: other\n")
    rot(at(place, PRIMARY, "both"))
    place.knarr("verify")
    has(place.knarr("verify", "--content", code=1), "damaged    b2  viking://resources/small")
    same(repair(place), {("empty", "b1"): "damaged",
                         ("small", "b2"): "damaged",
                         ("d/large", "primary"): "damaged",
                         ("d/large", "b1"): "damaged",
                         ("both", "primary"): "damaged",
                         ("both", "b1"): "damaged",
                         ("both", "b2"): "damaged",
                         ("a.zip", "b1"): "damaged"})
    has_only(place, "primary", *FILES, "both")
    all_have(place, "b1", expected=expected)
    all_have(place, "b2")
    place.knarr("verify", "--content")


def redirected(place):
    def configure(*rules):
        place.configure([flaky("b", place.path("b"), place.say("control", ""))], agfs={"redirects": list(rules)})

    configure({**ZIP, "target": ["b"]})
    place.start()
    write(place, "a.zip", LARGE, of("a"))
    write(place, "b.zip", LARGE, "etag: first\n")
    has_only(place, "primary")
    same(replace(place, "b.zip", of("c")), "none")
    has_only(place, "primary")
    place.knarr("mv", ROOT + "b.zip", ROOT + "c.zip")
    expected = {"a.zip": of("a"), "c.zip": of("c")}
    for how in (signal.SIGKILL, signal.SIGTERM):
        place.stop(how)
        place.start()
        all_have(place, "b", expected=expected)
    same(place.stop(), 0)
    lose(place, catalog=True)
    place.knarr("restore", "b")
    place.start()
    all_have(place, "b", expected=expected)
    configure()
    place.knarr("reload")
    place.knarr("plan", "--apply", "--wait")
    has_only(place, "primary", *expected)
    all_have(place, "b", expected=expected)


def encrypted(place):
    def finds_no_attribute():
        finds_nothing(place, "data", "sealed")
        for where in (PRIMARY, "sealed"):
            same({os.getxattr(at(place, where, name), "user.knarr")[:4] for name in FILES}, {b"OVE1"})

    expected = {name: of(name) for name in (*FILES, "a.zip")}
    encrypt(place, agfs={"redirects": [{**ZIP, "target": ["plain"]}]})
    place.start()
    fill(place)
    write(place, "a.zip", b"zip", of("a.zip"))
    replace(place, "d/large", of("d/large"))
    has_only(place, "primary", *FILES)
    all_have(place, "plain", expected=expected)
    finds_no_attribute()
    same(os.getxattr(at(place, "plain", "small"), "user.knarr").decode(), of("small"))
    same(place.stop(), 0)
    same(place.run("key", "rotate", name="knarrd").returncode, 0)
    place.start()
    place.knarr("plan", "--apply", "--wait")
    place.in_sync()
    same(place.stop(), 0)
    os.unlink(place.path("keys/master.key.retired"))
    place.start()
    all_have(place, "plain", expected=expected)
    all_have(place, "sealed")
    finds_no_attribute()


def exfat_backup(place):
    needs_root()
    place.disk("exfat", place.path("disk"))
    place.configure([backup("usb", place.path("disk/usb"), keep_days=7)],
                    agfs={"redirects": [{**ZIP, "target": ["usb"]}]})
    place.start()
    life(place, "usb")
    fill(place)
    before = moment(place)
    place.knarr("rm", "-r", ROOT + "d", "--wait")
    place.knarr("restore", "usb", "--at", before)
    write(place, "a.zip", LARGE, of("a.zip"))
    write(place, "n" * 255, b"long", of("n" * 255))
    until(lambda: not os.path.exists(at(place, PRIMARY, "a.zip")), "the content leaves the primary")
    expected = {name: of(name) for name in (*FILES, "a.zip", "n" * 255)}
    all_have(place, "usb", expected=expected)
    restart(place, "usb")
    for path in glob.glob(at(place, "disk/usb", "d/.knarr-attributes-*")):  # as if another program had copied the files
        os.remove(path)
    same(repair(place), {("d/large", "usb"): "damaged"})
    has(place.knarr("verify", "--content"), "no findings")
    same(place.stop(), 0)
    same("attributes" in place.run("doctor").stdout.decode().replace(place.path(), ""), False)
    lose(place, catalog=True)
    place.knarr("restore", "usb")
    place.start()
    all_have(place, "usb", expected=expected)


def exfat_primary(place):
    needs_root()
    place.disk("exfat", place.path("data"))
    place.configure([], knarr={"endpoint": "ipc://" + place.path("socket")})
    place.endpoint = lambda: "ipc://" + place.path("socket")
    place.start()
    same((write(place, "a", b"a", "etag: a\n"), write(place, "a", b"a")), ("unsupported", "none"))
    has(place.run("doctor").stdout.decode(), "writes through the S3 API are refused")


def bucket_backup(kind):
    def story(place):
        with kind() as service:
            place.configure([store(service, s3={"part_bytes": 5 << 20})])
            place.start()
            life(place, "store")
            write(place, "page", b"<p>", "content-type: text/html\ncache-control: no-cache\nx-amz-meta-a: b\n")
            found = service.ask("HEAD", "/%s/openviking/default/resources/page" % service.bucket)[1]
            found = {name.lower(): value for name, value in found.items()}
            same([found[name] for name in ("content-type", "cache-control", "x-amz-meta-a")], ["text/html", "no-cache", "b"])
    return story


def bucket_primary(place):
    with Ceph() as service:
        place.primary = {"backend": "s3", "s3": store(service)["s3"]}
        encrypt(place)
        place.start()
        life(place, "sealed", "plain")
        same(page(place, "LIST", ROOT, "small", 0, 0, 0, 1), [("small2", version(place, "small2"), "etag: later\n")])


def small_metadata(place):
    """Amazon takes 2 KiB of metadata."""
    with Ceph() as service, Proxy(service) as proxy:
        refusals = [lambda ask: (400, [], b"<?xml version='1.0'?><Error><Code>MetadataTooLarge</Code></Error>")]
        proxy.judge = lambda method, path: refusals.pop() if method == "PUT" and path.endswith("/a") and refusals else None
        place.configure([store(proxy)])
        place.start()
        same(write(place, "a", b"a", "etag: a\nx-amz-meta-long: %s\n" % ("x" * 1600)), "none")
        same(attributes(place, "a", "store"), "etag: a\n")
        has(place.said(), "attributes_too_large")


stories = [
    ("attributes stay with the content on every backup, and end with the content", everywhere),
    ("clients see attributes, and attributes of another form are refused", shown),
    ("of several changes that expect one version, only one succeeds", conditions),
    ("new attributes need no copy of the content, unless a backup is behind", not_copied),
    ("the journal has the attributes, and late backups get them", journal),
    ("every restore and a repair bring the attributes back", restored),
    ("verify finds lost and wrong attributes in every place, and a repair mends them", repaired),
    ("a redirected file keeps its attributes", redirected),
    ("attributes are encrypted with the content, also after a change of the key", encrypted),
]
slow_stories = [
    ("a backup without extended attributes keeps attributes, and a restore brings them back", exfat_backup),
    ("a primary without extended attributes refuses attributes", exfat_primary),
    ("Ceph serves attributes as headers", bucket_backup(Ceph)),
    ("Swift serves attributes as headers", bucket_backup(Swift)),
    ("an encrypted primary in a bucket keeps attributes", bucket_primary),
    ("a bucket without room for all attributes gets the content and the ETag", small_metadata),
]

if __name__ == "__main__":
    if "--slow" in sys.argv:
        sys.argv.remove("--slow")
        main(slow_stories)
    main(stories)

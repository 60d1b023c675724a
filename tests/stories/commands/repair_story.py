#!/usr/bin/python3
"""`knarr verify --repair` mends wrong copies from a right one, and reads avoid a damaged copy."""

import json
import os

import msgpack
import zmq

import paths  # noqa: F401
import encryption_story
from read_story import reading
from support import TIMEOUT_SECONDS, backup, content_if_there, content_of, has, main, same, tree, until, without_checksums

ROOT = "viking://resources/"
PRIMARY = "data/viking"
LARGE = bytes(range(256)) * 10000  # three pieces


def at(place, where, name=""):
    return place.path(where, "default/resources", name)


def begin(place, **more):
    place.configure([backup("b1", place.path("b1")), backup("b2", place.path("b2"))], **more)
    place.start()


def put(place, name, content):
    place.knarr("put", "-", ROOT + name, "--wait", stdin=content)


def settle(place):
    """After a restart, no log of a backup can write a file again."""
    place.in_sync()
    same(place.stop(), 0)
    place.start()
    place.in_sync()


def rot(path, offset=0):
    """One other byte; size and time stay."""
    before = os.stat(path)
    with open(path, "r+b") as file:
        file.seek(offset, os.SEEK_END if offset < 0 else os.SEEK_SET)
        byte = file.read(1)[0]
        file.seek(-1, os.SEEK_CUR)
        file.write(bytes([byte ^ 1]))
    os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))


def edit(path, content):
    """As another program would, an hour later."""
    later = os.stat(path).st_mtime_ns + 3600 * 10 ** 9
    with open(path, "wb") as file:
        file.write(content)
    os.utime(path, ns=(later, later))


def faults(listed):
    return {(one["uri"].removeprefix(ROOT), one["place"]): one["kind"] for one in listed}


def verify(place, *options):
    """{(name, place): kind}.  The exit status must agree."""
    done = place.run("verify", "--json", *options)
    found = faults(json.loads(done.stdout)["found"])
    same(done.returncode, int(bool(found)), done.stdout)
    return found


def repair(place, left=None):
    """{(name, place): kind} of the mended files."""
    told = json.loads(place.knarr("verify", "--repair", "--json", code=int(bool(left))))
    same(faults(told["left"]), left or {})
    return dict(faults(told["found"]).items() - faults(told["left"]).items())


def await_keepers(place, name, keepers=("b1", "b2")):
    def are_listed():
        listed = json.loads(content_if_there(at(place, PRIMARY, os.path.join(os.path.dirname(name), ".redirect.json"))) or "{}")
        return listed.get("entries", {}).get(os.path.basename(name), {}).get("targets") == list(keepers)

    until(lambda: not os.path.exists(at(place, PRIMARY, name)) and are_listed(), "the backups keep the content")


def ask(place, tag, *fields, body=None):
    """The answer to one request, and its body."""
    with zmq.Context() as context, context.socket(zmq.DEALER) as socket:
        socket.linger, socket.rcvtimeo = 0, 1000 * TIMEOUT_SECONDS
        socket.connect(place.endpoint())
        socket.send(msgpack.packb(["GREET", 1, "story", "", ""]))
        socket.recv()
        socket.send_multipart([msgpack.packb([tag, 1, *fields])] + ([body] if body else []))
        frames = socket.recv_multipart()
        return msgpack.unpackb(frames[0]), frames[1:]


def backups_mended(place):
    begin(place)
    for name, content in (("small", b"good"), ("large", LARGE), ("d/gone", b"x"), ("edited", b"ours")):
        put(place, name, content)
    settle(place)
    rot(at(place, "b1", "small"))
    rot(at(place, "b2", "large"), -1)
    os.remove(at(place, "b1", "d/gone"))
    os.rmdir(at(place, "b1", "d"))
    edit(at(place, "b2", "edited"), b"theirs")
    with open(at(place, "b1", "extra"), "w") as file:
        file.write("unknown")
    same(repair(place, left={("extra", "b1"): "held"}),
         {("small", "b1"): "damaged", ("large", "b2"): "damaged", ("d", "b1"): "missing", ("d/gone", "b1"): "missing",
          ("edited", "b2"): "different"})
    wanted = tree(at(place, PRIMARY))
    same(tree(at(place, "b1")) == {**wanted, b"extra": b"unknown"}, True)
    same([content for name, content in tree(at(place, "b2")).items() if wanted.get(name) != content], [b"theirs"])
    same((place.status("b1")["held"], place.status("b2")["set_aside"]), (1, 2))


def primary_mended(place):
    """A rename reads the damaged bytes, and must not record their hash."""
    begin(place)
    for name, content in (("small", b"good"), ("large", LARGE), ("lost", b"x"), ("old", LARGE[:70000]), ("mode", b"m")):
        put(place, name, content)
    place.knarr("chmod", "600", ROOT + "mode")
    settle(place)
    times = os.stat(at(place, PRIMARY, "large")).st_mtime_ns
    for where, name in ((PRIMARY, "small"), ("b1", "small"), (PRIMARY, "large"), (PRIMARY, "old"), (PRIMARY, "mode")):
        rot(at(place, where, name))
    os.remove(at(place, PRIMARY, "lost"))
    place.knarr("mv", ROOT + "old", ROOT + "new", "--wait")
    found = repair(place)
    same((found["small", "primary"], found["small", "b1"]), ("damaged",) * 2)
    same(found["lost", "primary"], "missing")
    same(found["new", "primary"], "damaged")
    place.in_sync()
    place.knarr("verify", "--content")
    same([content_of(at(place, PRIMARY, name)) for name in ("small", "large", "lost", "mode")] == [b"good", LARGE, b"x", b"m"],
         True)
    same(os.stat(at(place, PRIMARY, "large")).st_mtime_ns, times)
    same(os.stat(at(place, PRIMARY, "mode")).st_mode & 0o777, 0o600)


def nothing_changed(place):
    begin(place)
    for name in ("all", "edited", "blocked", "tagged"):
        put(place, name, b"good")
    settle(place)
    for where in (PRIMARY, "b1", "b2"):
        rot(at(place, where, "all"))
    edit(at(place, PRIMARY, "edited"), b"mine")
    mtime_ns = os.stat(at(place, PRIMARY, "tagged")).st_mtime_ns
    edit(at(place, PRIMARY, "tagged"), b"good, with tags")
    os.utime(at(place, PRIMARY, "tagged"), ns=(mtime_ns, mtime_ns))
    os.remove(at(place, "b1", "blocked"))
    os.makedirs(at(place, "b1", "blocked/photos"))
    before = [tree(at(place, where)) for where in (PRIMARY, "b1", "b2")]
    left = {("all", "primary"): "damaged", ("all", "b1"): "damaged", ("all", "b2"): "damaged",
            ("edited", "primary"): "changed", ("tagged", "primary"): "changed", ("blocked", "b1"): "blocked"}
    same(repair(place, left), {})
    same([tree(at(place, where)) for where in (PRIMARY, "b1", "b2")], before)
    same(place.stop(), 0)
    has(place.refused("verify", "--repair"), "is the server running?")


def encrypted(place):
    encryption_story.begin(place)
    for name in ("a", "b", "c"):
        put(place, name, b"good")
    settle(place)
    for where, name in ((PRIMARY, "a"), ("sealed", "b"), ("plain", "c")):
        rot(at(place, where, name), -1)
    same(repair(place), {("a", "primary"): "damaged", ("b", "sealed"): "damaged",
                         ("c", "plain"): "damaged"})
    place.in_sync()
    place.knarr("verify", "--content")


def redirected(place):
    begin(place, agfs={"redirects": [{"type": "FileExtensionPolicy", "extensions": ["\\.big$"], "target": ["b1", "b2"]}]})
    put(place, "a.big", b"good")
    await_keepers(place, "a.big")
    same(repair(place), {})
    rot(at(place, "b1", "a.big"))
    same(place.knarr("read", ROOT + "a.big"), "good")
    same(repair(place), {("a.big", "b1"): "damaged"})
    same(content_of(at(place, "b1", "a.big")), b"good")
    same(place.knarr("read", ROOT + "a.big"), "good")


def not_served(place):
    place.configure([reading(backup("b1", place.path("b1")))], knarr={"read_patience_ms": 1000 * TIMEOUT_SECONDS})
    place.start()
    put(place, "small", b"pay 100")
    put(place, "large", LARGE)
    settle(place)
    until(lambda: place.knarr("read", ROOT + "small") and place.status()["reads"]["hits"], "the backup answers")
    rot(without_checksums(at(place, "b1", "small")))
    rot(without_checksums(at(place, "b1", "large")))
    same(place.knarr("read", ROOT + "small"), "pay 100")
    same(place.run("read", ROOT + "large").stdout == LARGE, True)


def beside_clients(place):
    place.configure()
    place.start()
    clients = place.workload()
    until(lambda: place.status()["applied"] > 50, "the clients write")
    for _ in range(3):
        told = json.loads(place.run("verify", "--repair", "--json").stdout)
        same(told["found"], [])
    place.judge(clients)


def downloads_checked(place):
    begin(place)
    files = {"d/small": b"good", "d/large": LARGE}
    for name, content in {**files, "edited": b"ours", "lost": b"lost"}.items():
        put(place, name, content)
    settle(place)
    for where, name in [(where, name) for where in (PRIMARY, "b1") for name in [*files, "lost"]] + [("b2", "lost")]:
        rot(without_checksums(at(place, where, name)))
    edit(at(place, PRIMARY, "edited"), b"mine")
    done = place.run("cat", ROOT + "edited")
    same((done.returncode, done.stdout), (0, b"ours"))
    has(place.said(), "warn  edited")
    for words in ("cat", ROOT + "lost"), ("cp", ROOT + "lost", ROOT + "copy"):
        has(place.refused(*words), "is damaged")
    same(os.path.exists(at(place, PRIMARY, "copy")), False)
    place.knarr("get", "-r", ROOT + "d", "d")
    same({name: content_of(place.path(name)) for name in files} == files, True)


def redirected_download(place):
    place.configure([backup("b1", place.path("b1")), backup("b2", place.path("b2"))],
                    agfs={"redirects": [{"type": "FileExtensionPolicy", "extensions": ["(pdf)"], "target": ["b1", "b2"]}]})
    place.start()
    put(place, "a.pdf", LARGE)
    until(lambda: not os.path.exists(at(place, PRIMARY, "a.pdf")), "the file leaves the primary")
    for damaged in "b1", "b2":
        rot(without_checksums(at(place, damaged, "a.pdf")))
        place.knarr("get", ROOT + "a.pdf", "a.pdf")
        same(content_of(place.path("a.pdf")) == LARGE, True)
        rot(at(place, damaged, "a.pdf"))


stories = [
    ("damaged and missing copies are repaired, and unknown files stay", backups_mended),
    ("the primary is mended from the backup with the recorded hash", primary_mended),
    ("without a copy that is known to be right, nothing changes", nothing_changed),
    ("encrypted files are mended", encrypted),
    ("redirected files are mended", redirected),
    ("a damaged copy without checksums on a backup is not served", not_served),
    ("without checksums, a download takes a right copy instead of a damaged primary, or fails", downloads_checked),
    ("without checksums, a download of a large redirected file takes the right copy", redirected_download),
    ("a repair beside writing clients finds no fault and breaks no promise", beside_clients),
]

if __name__ == "__main__":
    main(stories)

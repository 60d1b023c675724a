#!/usr/bin/python3
"""`knarr verify --repair` repairs wrong copies from a right copy, and reads avoid a damaged copy."""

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
QUICK_MAPS = {"checkpoint_interval_ms": 100}  # a checkpoint writes the .redirect.json that await_holders() reads


def at(site, where, name=""):
    return site.path(where, "default/resources", name)


def begin(site, **more):
    site.configure([backup("b1", site.path("b1")), backup("b2", site.path("b2"))], **more)
    site.start()


def put(site, name, content):
    site.knarr("put", "-", ROOT + name, "--wait", stdin=content)


def sync_and_restart(site):
    """Wait for the backups, and restart the server. Then no intake log can write a file again."""
    site.in_sync()
    same(site.stop(), 0)
    site.start()
    site.in_sync()


def rot(path, offset=0):
    """Flip a bit of the file. Size and time stay."""
    before = os.stat(path)
    with open(path, "r+b") as file:
        file.seek(offset, os.SEEK_END if offset < 0 else os.SEEK_SET)
        byte = file.read(1)[0]
        file.seek(-1, os.SEEK_CUR)
        file.write(bytes([byte ^ 1]))
    os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))


def edit(path, content):
    """Overwrite the file as another program would, an hour later."""
    later = os.stat(path).st_mtime_ns + 3600 * 10 ** 9
    with open(path, "wb") as file:
        file.write(content)
    os.utime(path, ns=(later, later))


def faults(listed):
    return {(one["uri"].removeprefix(ROOT), one["storage"]): one["kind"] for one in listed}


def verify(site, *options):
    """Run `verify`, and return {(name, place): kind}.  The exit status must agree."""
    done = site.run("verify", "--json", *options)
    found = faults(json.loads(done.stdout)["found"])
    same(done.returncode, int(bool(found)), done.stdout)
    return found


def repair(site, left=None):
    """Run `verify --repair`, and return {(name, place): kind} of the repaired files."""
    result = json.loads(site.knarr("verify", "--repair", "--json", code=int(bool(left))))
    same(faults(result["left"]), left or {})
    return dict(faults(result["found"]).items() - faults(result["left"]).items())


def await_holders(site, name, holders=("b1", "b2")):
    def are_listed():
        listed = json.loads(content_if_there(at(site, PRIMARY, os.path.join(os.path.dirname(name), ".redirect.json"))) or "{}")
        return listed.get("entries", {}).get(os.path.basename(name), {}).get("targets") == list(holders)

    until(lambda: not os.path.exists(at(site, PRIMARY, name)) and are_listed(), "the backups keep the content")


def ask(site, tag, *fields, body=None):
    """Send one raw request, and return the answer and its body."""
    with zmq.Context() as context, context.socket(zmq.DEALER) as socket:
        socket.linger, socket.rcvtimeo = 0, 1000 * TIMEOUT_SECONDS
        socket.connect(site.endpoint())
        socket.send(msgpack.packb(["GREET", 1, "story", "", ""]))
        socket.recv()
        socket.send_multipart([msgpack.packb([tag, 1, *fields])] + ([body] if body else []))
        frames = socket.recv_multipart()
        return msgpack.unpackb(frames[0]), frames[1:]


def backups_repaired(site):
    begin(site)
    for name, content in (("small", b"good"), ("large", LARGE), ("d/gone", b"x"), ("edited", b"ours")):
        put(site, name, content)
    sync_and_restart(site)
    rot(at(site, "b1", "small"))
    rot(at(site, "b2", "large"), -1)
    os.remove(at(site, "b1", "d/gone"))
    os.rmdir(at(site, "b1", "d"))
    edit(at(site, "b2", "edited"), b"theirs")
    with open(at(site, "b1", "extra"), "w") as file:
        file.write("unknown")
    same(repair(site, left={("extra", "b1"): "unknown"}),
         {("small", "b1"): "damaged", ("large", "b2"): "damaged", ("d", "b1"): "missing", ("d/gone", "b1"): "missing",
          ("edited", "b2"): "different"})
    wanted = tree(at(site, PRIMARY))
    same(tree(at(site, "b1")) == {**wanted, b"extra": b"unknown"}, True)
    same([content for name, content in tree(at(site, "b2")).items() if wanted.get(name) != content], [b"theirs"])
    same((site.status("b1")["unknown"], site.status("b2")["set_aside"]), (1, 2))


def primary_repaired(site):
    """A rename reads the damaged bytes, and must not record their hash."""
    begin(site)
    for name, content in (("small", b"good"), ("large", LARGE), ("lost", b"x"), ("old", LARGE[:70000]), ("mode", b"m")):
        put(site, name, content)
    site.knarr("chmod", "600", ROOT + "mode")
    sync_and_restart(site)
    times = os.stat(at(site, PRIMARY, "large")).st_mtime_ns
    for where, name in ((PRIMARY, "small"), ("b1", "small"), (PRIMARY, "large"), (PRIMARY, "old"), (PRIMARY, "mode")):
        rot(at(site, where, name))
    os.remove(at(site, PRIMARY, "lost"))
    site.knarr("mv", ROOT + "old", ROOT + "new", "--wait")
    found = repair(site)
    same((found["small", "primary"], found["small", "b1"]), ("damaged",) * 2)
    same(found["lost", "primary"], "missing")
    same(found["new", "primary"], "damaged")
    site.in_sync()
    site.knarr("verify", "--content")
    same([content_of(at(site, PRIMARY, name)) for name in ("small", "large", "lost", "mode")] == [b"good", LARGE, b"x", b"m"],
         True)
    same(os.stat(at(site, PRIMARY, "large")).st_mtime_ns, times)
    same(os.stat(at(site, PRIMARY, "mode")).st_mode & 0o777, 0o600)


def nothing_changed(site):
    begin(site)
    for name in ("all", "edited", "blocked", "tagged"):
        put(site, name, b"good")
    sync_and_restart(site)
    for where in (PRIMARY, "b1", "b2"):
        rot(at(site, where, "all"))
    edit(at(site, PRIMARY, "edited"), b"mine")
    mtime_ns = os.stat(at(site, PRIMARY, "tagged")).st_mtime_ns
    edit(at(site, PRIMARY, "tagged"), b"good, with tags")
    os.utime(at(site, PRIMARY, "tagged"), ns=(mtime_ns, mtime_ns))
    os.remove(at(site, "b1", "blocked"))
    os.makedirs(at(site, "b1", "blocked/photos"))
    before = [tree(at(site, where)) for where in (PRIMARY, "b1", "b2")]
    left = {("all", "primary"): "damaged", ("all", "b1"): "damaged", ("all", "b2"): "damaged",
            ("edited", "primary"): "changed", ("tagged", "primary"): "changed", ("blocked", "b1"): "blocked"}
    same(repair(site, left), {})
    same([tree(at(site, where)) for where in (PRIMARY, "b1", "b2")], before)
    same(site.stop(), 0)
    has(site.refused("verify", "--repair"), "is the server running?")


def encrypted(site):
    encryption_story.begin(site)
    for name in ("a", "b", "c"):
        put(site, name, b"good")
    sync_and_restart(site)
    for where, name in ((PRIMARY, "a"), ("sealed", "b"), ("plain", "c")):
        rot(at(site, where, name), -1)
    same(repair(site), {("a", "primary"): "damaged", ("b", "sealed"): "damaged",
                        ("c", "plain"): "damaged"})
    site.in_sync()
    site.knarr("verify", "--content")


def redirected(site):
    begin(site, agfs={"redirects": [{"type": "FileExtensionPolicy", "extensions": ["\\.big$"], "target": ["b1", "b2"]}]},
          knarr=QUICK_MAPS)
    put(site, "a.big", b"good")
    await_holders(site, "a.big")
    same(repair(site), {})
    rot(at(site, "b1", "a.big"))
    same(site.knarr("read", ROOT + "a.big"), "good")
    same(repair(site), {("a.big", "b1"): "damaged"})
    same(content_of(at(site, "b1", "a.big")), b"good")
    same(site.knarr("read", ROOT + "a.big"), "good")


def not_served(site):
    site.configure([reading(backup("b1", site.path("b1")))], knarr={"read_patience_ms": 1000 * TIMEOUT_SECONDS})
    site.start()
    put(site, "small", b"pay 100")
    put(site, "large", LARGE)
    sync_and_restart(site)
    until(lambda: site.knarr("read", ROOT + "small") and site.status()["reads"]["hits"], "the backup answers")
    rot(without_checksums(at(site, "b1", "small")))
    rot(without_checksums(at(site, "b1", "large")))
    same(site.knarr("read", ROOT + "small"), "pay 100")
    same(site.run("read", ROOT + "large").stdout == LARGE, True)


def beside_clients(site):
    site.configure()
    site.start()
    clients = site.workload()
    until(lambda: site.status()["applied"] > 50, "the clients write")
    for _ in range(3):
        result = json.loads(site.run("verify", "--repair", "--json").stdout)
        same(result["found"], [])
    site.check_history(clients)


def downloads_checked(site):
    begin(site)
    files = {"d/small": b"good", "d/large": LARGE}
    for name, content in {**files, "edited": b"ours", "lost": b"lost"}.items():
        put(site, name, content)
    sync_and_restart(site)
    for where, name in [(where, name) for where in (PRIMARY, "b1") for name in [*files, "lost"]] + [("b2", "lost")]:
        rot(without_checksums(at(site, where, name)))
    edit(at(site, PRIMARY, "edited"), b"mine")
    done = site.run("cat", ROOT + "edited")
    same((done.returncode, done.stdout), (0, b"ours"))
    has(site.logged(), "warn  edited")
    for words in ("cat", ROOT + "lost"), ("cp", ROOT + "lost", ROOT + "copy"):
        has(site.refused(*words), "is damaged")
    same(os.path.exists(at(site, PRIMARY, "copy")), False)
    site.knarr("get", "-r", ROOT + "d", "d")
    same({name: content_of(site.path(name)) for name in files} == files, True)


def redirected_download(site):
    site.configure([backup("b1", site.path("b1")), backup("b2", site.path("b2"))],
                   agfs={"redirects": [{"type": "FileExtensionPolicy", "extensions": ["(pdf)"], "target": ["b1", "b2"]}]})
    site.start()
    put(site, "a.pdf", LARGE)
    until(lambda: not os.path.exists(at(site, PRIMARY, "a.pdf")), "the file leaves the primary")
    for damaged in "b1", "b2":
        rot(without_checksums(at(site, damaged, "a.pdf")))
        site.knarr("get", ROOT + "a.pdf", "a.pdf")
        same(content_of(site.path("a.pdf")) == LARGE, True)
        rot(at(site, damaged, "a.pdf"))


def leftovers(site):
    """A recall, a repair and a backup never repeat the name of a temporary file."""
    def leave(name):
        for place in PRIMARY, "b1":
            open(at(site, place, name), "w").close()

    begin(site)
    put(site, "a", b"x")
    leave(".knarr~8000000100000001")
    sync_and_restart(site)
    leave(".knarr~2a")  # as of a write in progress
    same(verify(site), {})
    for place in PRIMARY, "b1":
        same(sorted(os.listdir(at(site, place, ""))), [".knarr~2a", "a"])


stories = [
    ("a scan removes the temporary files from before the start", leftovers),
    ("damaged and missing copies are repaired, and unknown files stay", backups_repaired),
    ("the primary is repaired from the backup with the recorded hash", primary_repaired),
    ("without a copy that is known to be right, nothing changes", nothing_changed),
    ("encrypted files are repaired", encrypted),
    ("redirected files are repaired", redirected),
    ("a damaged copy without checksums on a backup is not served", not_served),
    ("without checksums, a download takes a right copy instead of a damaged primary, or fails", downloads_checked),
    ("without checksums, a download of a large redirected file takes the right copy", redirected_download),
    ("a repair beside writing clients finds no fault and breaks no promise", beside_clients),
]

if __name__ == "__main__":
    main(stories)

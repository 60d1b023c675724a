"""damage - damage stored copies, find the damage, and repair it."""

import json
import os

import msgpack
import zmq

import knarr
from support import ROOT, TIMEOUT_SECONDS, backup, content_if_there, gateway, s3_api, same, until
from support.zmtp import next_answer

PRIMARY = "data/viking"
LARGE = bytes(range(256)) * 10000  # three pieces
QUICK_MAPS = {"checkpoint_interval_ms": 100}  # a checkpoint writes the .redirect.json that await_holders() reads


class Clients:
    """Each method returns a file, or the bytes from `part.start` to `part.stop`."""

    NAMES = ("command", "python", "http", "webdav", "s3")

    def __init__(self, site, backups, knarr=None, **more):
        self.site = site
        self.store = s3_api.serve(site, top={"server": {"port": 0}}, items=backups, **more,
                                  knarr={"http": True, "read_patience_ms": 1000 * TIMEOUT_SECONDS, **(knarr or {})})
        gateway.await_gateway(site)
        self.store.do("PUT", "/photos")

    @staticmethod
    def range_of(part):
        return {"Range": "bytes=%d-%d" % (part.start, part.stop - 1)} if part else {}

    def command(self, name, part=None):
        done = self.site.run("read", ROOT + name, *(
            ("--offset", str(part.start), "--limit", str(part.stop - part.start)) if part else ()))
        same((done.returncode, done.stderr), (0, b""))
        return done.stdout

    def python(self, name, part=None):
        with knarr.Client(self.site.endpoint(), timeout=TIMEOUT_SECONDS) as client, client.open(ROOT + name) as file:
            file.seek(part.start if part else 0)
            return file.read(part.stop - part.start if part else -1)

    def http(self, name, part=None):
        return gateway.download(self.site, ROOT + name, **self.range_of(part)).body

    def webdav(self, name, part=None):
        return gateway.dav(self.site, "GET", name, **self.range_of(part)).body

    def s3(self, name, part=None):
        return self.store.ask("GET", "/photos/" + name, headers=self.range_of(part)).body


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
        frames = next_answer(socket)
        return msgpack.unpackb(frames[0]), frames[1:]

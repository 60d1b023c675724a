"""Random requests, and a reference model that says what each must answer.

Each lane has its own directory, so the model stays exact while the server works concurrently. Backups fail, the server
is killed, and rules redirect and exclude files. At the end, each place must have exactly the files that the rules name.

KNARR_MODEL_OPERATIONS is the number of requests (100,000). KNARR_SEED is the random seed.
"""

import os
import random
import signal

import msgpack

from knarr.connection import Connection, Error
from support import MIB, ROOT, SEED, backup, flaky, tree, until
from support.model import Tree

OPERATIONS = int(os.environ.get("KNARR_MODEL_OPERATIONS", 100000))
LANES = 32
NAMES = ["a.zip", "b.txt", "c.tmp", "d", "E.ZIP"]
HOW = {"replace": 0, "append": 1, "create": 2, "at": 3}


def chance_of(*parts):
    return random.Random("%s" % ((SEED,) + parts,))


# ---- the rules -----------------------------------------------------------------------


def configure(site):
    """Redirect archives to "one" and "two", and large files to "two". "rest" serves reads, and excludes c.tmp."""
    site.configure(
        [flaky("one", site.path("one"), site.steer("one.control", "")),
         flaky("two", site.path("two"), site.steer("two.control", "")),
         backup("rest", site.path("rest"),
                excludes=[{"type": "FileExtensionPolicy", "extensions": ["tmp"]}],
                operations=[{"operation": "read", "priority": 1}, {"operation": "write", "priority": 1}])],
        agfs={"redirects": [
            {"type": "FileExtensionPolicy", "extensions": ["zip"], "target": ["one", "two"]},
            {"type": "FileOverSizePolicy", "max_size_mb": 1, "target": ["two"]}]},
        knarr={"checkpoint_interval_ms": 300, "breaker_max_ms": 50})


def places_of(path, content):
    if path.lower().endswith(".zip"):
        return ("one", "two")
    if len(content) > MIB:
        return ("two",)
    return ("primary", "one", "two") + (() if path.endswith(".tmp") else ("rest",))


# ---- lanes -------------------------------------------------------------------------------------


class Lane:
    """One request after the other, in a directory of its own."""

    def __init__(self, number):
        self.name = "lane%d" % number
        self.chance = chance_of(self.name)
        self.tree = self.next = Tree()
        self.request = None  # in flight: (tag, fields, body, check)
        self.done = 0

    def uri(self, path):
        return ROOT + self.name + ("/" + path if path else "")

    def path(self):
        """Return a random path, often an existing path."""
        known = [path for path in self.tree.entries if path]
        if known and self.chance.random() < 0.6:
            return self.chance.choice(known)
        return "/".join(self.chance.choices(NAMES, k=self.chance.choice((1, 1, 2, 2, 3))))

    def bytes(self):
        size = self.chance.choice((0, 1, 100, 3000))
        if self.chance.random() < 0.004:
            size = self.chance.randrange(MIB - 2, 5 * MIB // 2)
        return self.chance.randbytes(min(size, 64)) * (size // 64 + 1) if size > 64 else \
            self.chance.randbytes(size)

    # ---- requests ------------------------------------------------------------------

    def choose(self):
        kinds = (self.write, self.write, self.write, self.truncate, self.delete, self.delete_empty,
                 self.make, self.move, self.move, self.mode, self.read, self.read, self.stat, self.list)
        self.next = self.tree.copy()
        self.request = self.chance.choice(kinds)(self.path())

    def change(self, tag, cause, *fields, body=b""):
        """Return a request that changes the tree. `cause` is the model's answer."""
        def check(answer, answered, _):
            assert (answer, answered[2]) == ("ANSWER", cause or "none"), answered[3]
        return tag, (*fields, 2**64 - 1, 0, 0), body, check

    def write(self, path):
        how, offset, data = self.chance.choice(list(HOW)), self.chance.choice((0, 5, 4000)), self.bytes()
        cause = self.next.write(path, how, offset, data)
        return self.change("WRITE", cause, self.uri(path), HOW[how], offset if how == "at" else 0,
                           len(data), 0, body=data)

    def truncate(self, path):
        size = self.chance.choice((0, 7, 5000))
        return self.change("TRUNCATE", self.next.truncate(path, size), self.uri(path), size)

    def delete(self, path):
        recursive = self.chance.random() < 0.5
        return self.change("DELETE", self.next.delete(path, recursive), self.uri(path), int(recursive))

    def delete_empty(self, path):
        return self.change("DELETE_EMPTY", self.next.delete_empty(path), self.uri(path))

    def make(self, path):
        return self.change("MAKE", self.next.make(path), self.uri(path), 0)

    def move(self, path):
        to = self.path()
        return self.change("MOVE", self.next.move(path, to), self.uri(path), self.uri(to))

    def mode(self, path):
        mode = self.chance.choice((0o700, 0o755, 0o750) if self.tree.is_directory(path) else
                                  (0o600, 0o640, 0o644))
        return self.change("MODE", self.next.set_mode(path, mode), self.uri(path), mode)

    def read(self, path):
        offset, length = self.chance.choice((0, 0, 3, 9000)), self.chance.choice((10, 1 << 17))
        cause, content = self.tree.read(path, offset, length)

        def check(answer, answered, body):
            if cause:
                assert (answer, answered[2]) == ("ANSWER", cause)
            else:
                assert (answer, body) == ("CONTENT", content)
                assert answered[2] == len(self.tree.content(path)), "size"
        return "READ", (self.uri(path), offset, length, 0, 0, 0, 0), b"", check

    def stat(self, path):
        def check(answer, answered, body):
            if self.tree.is_there(path):
                assert self.parse_entries(body) == {path: self.tree.stat(path)}
            else:
                assert (answer, answered[2]) == ("ANSWER", "not_found")
        return "STAT", (self.uri(path),), b"", check

    def list(self, path):
        path = "" if self.chance.random() < 0.7 else path
        cause, found = self.tree.list(path)

        def check(answer, answered, body):
            if cause:
                assert (answer, answered[2]) == ("ANSWER", cause)
            elif answered[2]:  # a busy server ends a page early
                assert self.parse_entries(body).items() <= found.items(), "%s is no part of %s" % (self.parse_entries(body), found)
            else:
                assert self.parse_entries(body) == found
        return "LIST", (self.uri(path), "", 10000, 0, 1), b"", check

    def parse_entries(self, body):
        found, unpacker = {}, msgpack.Unpacker()
        unpacker.feed(body)
        for _, uri, is_directory, mode, size, _ in unpacker:
            found[uri[len(ROOT) + len(self.name) + 1:]] = (mode, size, bool(is_directory))
        return found


# ---- the server, and what happens to it -----------------------------------------------------


class Clients:
    """One connection for all lanes, each with one request under way."""

    def __init__(self, site, lanes):
        self.site = site
        self.lanes = lanes
        self.again = 0  # requests that had to be repeated
        self.connect()

    def connect(self):
        self.knarr = Connection(self.site.endpoint(), timeout=240)
        self.asked = {}

    def ask(self, lane):
        tag, fields, body, _ = lane.request
        chunk = self.knarr.chunk
        id = self.knarr.request(tag, *fields, body=body[:chunk])
        for offset in range(chunk, len(body), chunk):
            piece = body[offset:offset + chunk]
            self.knarr.send("DATA", id, offset, int(offset + len(piece) == len(body)), body=piece)
        self.asked[id] = lane

    def receive(self):
        """Check the next answer. Return its lane, or None if the request was sent again."""
        while True:
            until(lambda: self.knarr.socket.poll(1000) or self.site.servers[-1].poll() is not None,
                  "the server answers", 240)
            assert self.site.servers[-1].poll() is None, "the server has ended"
            header, *body = self.knarr.socket.recv_multipart()
            tag, *fields = msgpack.unpackb(header)
            if tag != "GO" and fields[0] in self.asked:
                break
        lane = self.asked.pop(fields[0])
        if tag == "ANSWER" and fields[1] == 1:  # a file is on a backup that fails
            assert not fields[4], "a change that is there is to be repeated: %s" % fields
            for name in ("one", "two"):
                self.site.steer(name + ".control", "")
            self.again += 1
            self.ask(lane)
            return None
        try:
            lane.request[3](tag, fields, body[0] if body else b"")
        except AssertionError as failure:
            raise AssertionError("%s, request %d: %s %s: %s" % (
                lane.name, lane.done, lane.request[0], lane.request[1], failure)) from None
        lane.tree = lane.next
        lane.done += 1
        return lane


def begin_fault(site, chance):
    fault = chance.choice(("", "all down", "change fail retry io", "flush lose retry io", "all slow 3"))
    for name in ("one", "two"):
        site.steer(name + ".control", "")
    site.steer(chance.choice(("one", "two")) + ".control", fault)


def piece_of(knarr, uri, offset):
    """Return b"" if the backup with the file was too slow. The server then tells us to ask again."""
    knarr.request("READ", uri, offset, knarr.chunk, 0, 0, 0, 0)
    try:
        return knarr.receive("CONTENT")[2]
    except Error as failure:
        assert failure.retry and failure.cause == "timeout", failure
        return b""


def found_in(clients, lane):
    """Download the lane's tree from the server."""
    knarr, entries, body, after, has_more = clients.knarr, {}, b"", "", True
    while has_more:
        knarr.request("LIST", lane.uri(""), after, 10000, 0, 1)
        try:
            _, (_, _, has_more, after), page = knarr.receive("PAGE")
        except Error as failure:
            assert failure.cause == "not_found", failure
            return {}
        body += page
    for path, (mode, size, is_directory) in lane.parse_entries(body).items():
        content = None if is_directory else b""
        while content is not None and len(content) < size:
            content += until(lambda: piece_of(knarr, lane.uri(path), len(content)), "a piece of " + path)
        entries[path] = (mode, content)
    return entries


def brief(contents, path):
    """Describe a content in a few words."""
    content = contents.get(path, 0)
    return "nothing" if content == 0 else "a directory" if content is None else \
        "%d bytes %r" % (len(content), content[:8])


def differences(found, wanted):
    """{path: (found, wanted)}"""
    modes = [{path: mode for path, (mode, _) in entries.items()} for entries in (found, wanted)]
    contents = [{path: content for path, (_, content) in entries.items()} for entries in (found, wanted)]
    return {path: [(mode.get(path), brief(content, path)) for mode, content in zip(modes, contents)]
            for path in found.keys() | wanted.keys() if found.get(path) != wanted.get(path)}


def without_top(tree):
    return {path: entry for path, entry in tree.entries.items() if path}


def kill(site, clients):
    """Kill and restart the server. Each request in flight must be applied completely, or not at all."""
    site.stop(signal.SIGKILL)
    for name in ("one", "two"):
        site.steer(name + ".control", "")
    site.start()
    clients.connect()
    for lane in clients.lanes:
        found = found_in(clients, lane)
        before, after = without_top(lane.tree), without_top(lane.next)
        assert found in (before, after), "%s after a kill in %s %s: not as before: %s, nor as after: %s" % (
            lane.name, *lane.request[:2], differences(found, before), differences(found, after))
        if found != before:
            lane.tree = lane.next


# ---- the story ----------------------------------------------------------------------------------


def places_are_right(site, lanes):
    for name in ("one", "two"):
        site.steer(name + ".control", "")
    site.in_sync()
    wanted = {where: {} for where in ("primary", "one", "two", "rest")}
    directories = set()
    for lane in lanes:
        for path, (_, content) in lane.tree.entries.items():
            full = (lane.name + ("/" + path if path else "")).encode()
            if content is None:
                directories.add(full)
            for where in places_of(path, content) if content is not None else ():
                wanted[where][full] = content
    for where, files in wanted.items():
        root = site.path("data/viking" if where == "primary" else where, "default/resources")

        def wrong():
            """Return {path: (found, expected)}. A place may lack a directory that never had a file there."""
            found = tree(root)
            return {path: (brief(found, path), brief(files, path)) for path in found.keys() | files.keys()
                    if found.get(path, 0) != files.get(path, 0) and
                    not (found.get(path, 0) is None and path in directories)}

        try:
            until(lambda: not wrong(), "%s has what policies say" % where)
        except AssertionError as failure:
            raise AssertionError("%s, except at %s" % (failure, sorted(wrong().items())[:9])) from None


def test_every_answer_and_every_place_is_as_the_model_says(site):
    print("seed %d" % SEED, flush=True)
    configure(site)
    site.start()
    lanes = [Lane(number) for number in range(LANES)]
    clients, chance = Clients(site, lanes), chance_of("trouble")
    kills = done = 0
    while done < OPERATIONS:
        next_kill = done + chance.randrange(OPERATIONS // 20)
        for lane in lanes:
            lane.choose()
            clients.ask(lane)
        while done < next_kill:
            lane = clients.receive()
            if not lane:
                continue
            done += 1
            if done % 500 == 0:
                begin_fault(site, chance)
            lane.choose()
            clients.ask(lane)
        kill(site, clients)
        kills += 1
    places_are_right(site, lanes)
    print("%d operations, %d kills, %d repeated" % (done, kills, clients.again), flush=True)

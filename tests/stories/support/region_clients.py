"""region_clients - concurrent S3 clients at a server and its regions, which record a history for region_checker.py.

    with Clients(home, [eu, us], seed) as clients:
        eu.link.stall()
        clients.go_on(seconds=3)        until each place has been asked for so long
        eu.mend()
    # by now all places agree, and the history is checked
"""

import collections
import contextlib
import http.client
import random
import threading
import time

from support import MIB, s3_api, until
from support.region_checker import HOME, Read, Register, Version, faults

WRITERS, READERS_PER_PLACE = 4, 2
PAUSE_S = 0.02  # leaves the processors to knarr
SIZES = 20, 20, 20, 20, 3000, 70000, 400000
FIXED = {"fixed/small": 100, "fixed/large": 3 * MIB}  # objects that never change
RECENT = 2 * WRITERS  # so many of the newest objects are read


class Clients:
    def __init__(self, home, regions, seed, is_cluster=False):
        self.home, self.regions, self.seed, self.is_cluster = home, regions, seed, is_cluster
        self.urls = {HOME: home.s3.url, **{region.name: region.url for region in regions}}
        self.objects, self.reads, self.surprises, self.notes = [], [], [], []
        self.policy = Register("the policy", is_right=True)
        self.rights = [(self.policy, None)]  # each with its key
        self.counts = collections.Counter()  # of answers, by place and kind
        self.asked = {}  # by place: when the last request began that has ended
        self.current = [None] * WRITERS  # the object of each writer
        self.locks = [threading.Lock() for _ in range(WRITERS)]
        self.wide_listers = set()  # threads
        self.may_write = self.lists_widely = self.is_on = True
        self.threads = [threading.Thread(target=self.repeat, args=arguments, daemon=True) for arguments in (
            *((self.write, number, number) for number in range(WRITERS)),
            *((self.read, place, (place, number)) for place in self.urls for number in range(READERS_PER_PLACE)))]

    def __enter__(self):
        for name, size in FIXED.items():
            content = random.Random(name).randbytes(size)
            self.home.s3.do("PUT", "/photos/" + name, content)
            self.objects.append(Register(name, versions=[Version(s3_api.md5(content), 0, 0)]))
        self.set_policy(True)
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, failure, *_):
        try:
            if not failure:
                self.await_agreement()
        finally:
            self.is_on = False
            for region in self.regions:
                region.cut()
                region.link.flows.set()
                region.far.flows.set()
            for thread in self.threads:
                thread.join()
            self.check()

    def note(self, text):
        self.notes.append("%.3f %s" % (time.monotonic(), text))

    def check(self):
        registers = self.objects + [register for register, _ in self.rights]
        found = self.surprises + faults(registers, self.reads, self.is_cluster)
        with open(self.home.site.path("history"), "w") as file:
            print(*self.notes, *found, *("%s %d %s" % (register.name, number, version) for register in registers
                                         for number, version in enumerate(register.versions)), sep="\n", file=file)
        print("seed %s: %s" % (self.seed, dict(sorted(self.counts.items()))))
        assert not found, "%d faults:\n%s\n\n%s" % (len(found), "\n".join(found[:12]), "\n".join(self.notes[-40:]))

    # ---- the clients -------------------------------------------------------------------

    def repeat(self, act, argument, name):
        chance, connections = random.Random("%s/%s" % (self.seed, name)), {}
        try:
            while self.is_on:
                act(argument, chance, connections)
                time.sleep(PAUSE_S)
        except Exception as error:
            self.surprises.append("a client has failed: %r" % error)
            raise

    def ask(self, connections, place, key, method, path, *more, statuses):
        """Return the reply; or None, if the place is not available. Without a key, the request is not signed."""
        client = connections.pop(place, None) or s3_api.Client(self.urls[place])
        client.key = key
        try:
            reply = client.ask(method, path, *more) if key else client.send(method, path)
        except (OSError, http.client.HTTPException):
            client.connection.close()
            return None
        connections[place] = client
        if reply.status not in (*statuses, 503):
            self.surprises.append("%s %s at %s, at %.3f: %d %s" % (method, path, place, time.monotonic(), reply.status, reply.body[:300]))
        return reply if reply.status in statuses else None

    def write(self, number, chance, connections):
        """Change an object, at any place. After a change without an answer, take a new one, because it may still happen."""
        with self.locks[number]:
            if not self.may_write:
                return
            if not self.current[number]:
                self.current[number] = Register("dir%d/%s%x" % (number, chance.choice(["", "sub/", "% /"]), chance.getrandbits(32)))
                self.objects.append(self.current[number])
            register, place = self.current[number], HOME if number == 0 else chance.choice(list(self.urls))
            content = chance.randbytes(chance.choice(SIZES)) if chance.random() < 0.75 else None
            version = Version(content and s3_api.md5(content), time.monotonic(), place=place, waited_for_all=chance.random() < 0.15)
            headers = {"x-knarr-acks": "all", "x-knarr-timeout-ms": "1500"} if version.waited_for_all else {}
            register.versions.append(version)
            reply = self.ask(connections, place, self.home.app_key, "PUT" if content else "DELETE", "/photos/" + register.name,
                             content or b"", headers, statuses=(200, 204))
            if reply:
                version.seq, version.ended = reply.headers["x-knarr-seq"], time.monotonic()
                version.waited_for_all &= bool(version.seq)  # the removal of nothing waits for nothing
                self.counts[place, "write"] += 1
                if chance.random() < 0.5:
                    self.record(self.read_object, place, chance, connections, register)
            else:
                self.current[number] = None
        time.sleep(chance.choice([0, 0, 0.1, 0.5]) if reply else 0.5)  # some versions must last until they are read locally

    def read(self, place, chance, connections):
        self.record(chance.choice([self.read_object] * 4 + [self.list_objects, self.use_right]), place, chance, connections)

    def record(self, act, place, *arguments):
        began = time.monotonic()
        reply, how, values, asked_for = act(place, *arguments)
        ended = time.monotonic()
        if reply:
            stale_ms = reply.headers["x-knarr-stale-ms"]
            self.reads += [Read(register, value, place, how, began, ended, stale_ms and int(stale_ms) / 1000, asked_for)
                           for register, value in values]
        self.counts[place, "failed" if not reply else "stale" if stale_ms else
                    "local" if reply.headers["x-knarr-source"] == place else "other"] += 1
        self.asked[place] = began

    def value_of(self, reply, method):
        """Return the ETag, if the content has it."""
        if reply.status == 200:
            return reply.headers["ETag"] if method == "HEAD" or reply.headers["ETag"] == s3_api.md5(reply.body) else "wrong bytes"

    def read_object(self, place, chance, connections, register=None):
        register = register or chance.choice([*self.objects[:len(FIXED)], *self.objects[-RECENT:], *2 * list(filter(None, self.current))])
        number, version = [pair for pair in enumerate(register.versions) if pair[1].ended is not None][-1]
        headers = chance.choice([{}] * 10 + [{"x-knarr-consistency": "primary"}, {"x-knarr-min-seq": version.seq} if version.seq else {}])
        key = s3_api.ALL if chance.random() < 0.05 else self.home.app_key  # no region knows the first one
        method = chance.choice(["GET", "HEAD"])
        reply = self.ask(connections, place, key, method, "/photos/" + register.name, b"", headers, statuses=(200, 404))
        return reply, method, reply and [(register, self.value_of(reply, method))], number if headers else 0

    def list_objects(self, place, chance, connections):
        prefixes = ["", "fixed/", *("dir%d/" % number for number in range(WRITERS)), self.objects[-1].name[:-4]]
        self.wide_listers.add(threading.get_ident())
        prefix = chance.choice(prefixes if self.lists_widely else ["dir0/", "dir1/"])
        query = {"list-type": 2, "prefix": prefix, **chance.choice([{}, {"delimiter": "/"}])}
        reply = self.ask(connections, place, self.home.app_key, "GET", "/photos", b"", {}, query, statuses=(200,))
        self.wide_listers.discard(threading.get_ident())
        listed = reply and dict(zip(reply.texts("Contents/Key"), reply.texts("Contents/ETag"), strict=True))
        return reply, "LIST", reply and [
            (register, listed.get(register.name)) for register in self.objects
            if register.name.startswith(prefix) and not ("delimiter" in query and "/" in register.name[len(prefix):])], 0

    def use_right(self, place, chance, connections):
        register, key = chance.choice([self.rights[0], self.rights[-1]])
        reply = self.ask(connections, place, key, "GET", "/photos/fixed/small", statuses=(200, 403))
        return reply, "GET", reply and [(register, reply.status == 200 or None)], 0

    # ---- the operator ------------------------------------------------------------------

    @staticmethod
    @contextlib.contextmanager
    def changing(register, value):
        register.versions.append(Version(value, time.monotonic()))
        yield
        register.versions[-1].ended = time.monotonic()

    def at_home(self, *request, statuses):
        """Repeat a request until the server answers it."""
        return until(lambda: self.ask({}, HOME, s3_api.ALL, *request, statuses=statuses), "the server answers")

    def set_policy(self, is_open):
        with self.changing(self.policy, is_open or None):
            self.at_home("PUT" if is_open else "DELETE", "/photos", s3_api.policy() if is_open else b"", {}, {"policy": ""},
                         statuses=(200, 204))

    def add_key(self):
        register = Register("key%d" % len(self.rights), is_right=True)
        with self.changing(register, True):
            key = self.home.key(register.name)
        self.rights.append((register, key))

    def revoke_key(self):
        """The command may wait for the regions, and then fail. The key has ended when the server refuses it."""
        register, key = self.rights[-1]
        command = threading.Thread(target=self.home.run, args=("access", "revoke", register.name))
        with self.changing(register, None):
            command.start()
            until(lambda: (reply := self.ask({}, HOME, key, "HEAD", "/photos", statuses=(200, 403))) and reply.status == 403,
                  "the key has ended")
        command.join()

    @contextlib.contextmanager
    def without_writers(self):
        self.may_write = False
        for lock in self.locks:
            with lock:
                pass
        yield
        self.may_write = True

    @contextlib.contextmanager
    def with_narrow_listings(self):
        """A listing that is passed on may put a hold on the whole bucket, and the region then has no chance to err."""
        self.lists_widely = False
        for thread in list(self.wide_listers):
            self.wait(lambda thread=thread: thread not in self.wide_listers, "a listing has ended")
        for region in self.regions:
            self.wait(lambda region=region: self.read_locally(region, "/photos/fixed/small"), "the bucket has no hold")
        yield
        self.lists_widely = True

    def accept_loss(self, began):
        """The server may have gone back since that time, so what it has now is each object's next version. Needs without_writers()."""
        for register in self.objects[len(FIXED):]:
            reply = self.at_home("HEAD", "/photos/" + register.name, statuses=(200, 404))
            register.versions.append(Version(self.value_of(reply, "HEAD"), began, time.monotonic()))
        self.current = [None] * WRITERS

    # ---- waits -------------------------------------------------------------------------

    def wait(self, condition, what):
        until(lambda: self.surprises or condition(), what)
        assert not self.surprises

    def go_on(self, seconds):
        goal = time.monotonic() + seconds
        self.wait(lambda: all(self.asked.get(place, 0) > goal for place in self.urls), "each place is asked")

    def await_answers(self, kind, count, regions=None):
        goals = {(region.name, kind): self.counts[region.name, kind] + count for region in regions or self.regions}
        self.wait(lambda: all(self.counts[name] >= goal for name, goal in goals.items()), "%d %s answers" % (count, kind))

    def read_locally(self, region, path):
        """Return the content, if it comes from a connected region's own copy. A listing does not tell its source."""
        reply = self.ask({}, region.name, self.home.app_key, "GET", path, statuses=(200, 404))
        if reply and not reply.headers["x-knarr-stale-ms"] and (path == "/photos" or reply.headers["x-knarr-source"] == region.name):
            return reply.body

    def await_agreement(self):
        """Without writers, each region must end up with the server's objects, and serve them by itself."""
        def agree():
            listing = self.at_home("GET", "/photos", statuses=(200,))
            contents = {"/photos/" + key: self.at_home("GET", "/photos/" + key, statuses=(200, 404)).body
                        for key in listing.texts("Contents/Key")}
            self.different = [(region.name, path) for region in self.regions
                              for path, body in {"/photos": listing.body, **contents}.items() if self.read_locally(region, path) != body]
            return not self.different

        with self.without_writers():
            self.is_on = False
            try:
                self.wait(agree, "all places agree")
            finally:
                self.note("different at the end: %s" % self.different)

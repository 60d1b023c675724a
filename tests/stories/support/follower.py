"""follower - a client of the change feed, which keeps a list of the server's files, and things that happen to it."""

import hashlib
import io
import os
import shutil
import signal
import subprocess

import knarr
from support import TIMEOUT_SECONDS, same


class Follower:
    """`client` is a function that returns a knarr.Client, because the server may move."""

    def __init__(self, client, top=""):
        self.client, self.top = client, top
        self.cursor, self.files, self.expiries = None, {}, 0

    def catch_up(self):
        """Apply the changes up to now, and return them as (kind, name). After an expired cursor, begin again."""
        with self.client() as store:
            try:
                return self.apply(store.changes(self.top, self.cursor))
            except knarr.CursorExpired:
                self.cursor, self.files, self.expiries = None, {}, self.expiries + 1
                return self.apply(store.changes(self.top))

    def apply(self, changes):
        seen = []
        for change in changes:
            seen.append((change.kind, change.name))
            self.files.pop(change.name, None)
            if change.kind != "removed":
                self.files[change.name] = (change.uri, change.size, change.mtime_ns, change.hash)
            self.cursor = changes.cursor
        self.cursor = changes.cursor
        return seen

    def served(self):
        """List and read the server's files."""
        def describe(entry):
            if entry.is_directory:
                return entry.uri, 0, 0, ""
            with store.open(entry.uri) as file:
                return entry.uri, entry.size, entry.mtime_ns, hashlib.sha256(file.read()).hexdigest()

        with self.client() as store:
            return sorted(map(describe, store.ls(self.top, recursive=True)))

    def check(self, expiries=0):
        """Catch up, and assert that the list is the server's, and how often the cursor has expired so far."""
        __tracebackhide__ = True
        seen = self.catch_up()
        same(sorted(self.files.values()), self.served())
        same(self.expiries, expiries, "the number of expired cursors")
        return seen


def client_of(site):
    return knarr.Client(site.endpoint(), timeout=TIMEOUT_SECONDS)


def put(site, *names, content=None):
    with client_of(site) as store:
        for name in names:
            store.put(io.BytesIO(content or os.urandom(9)), name)


def work(site):
    """Make one change of each kind, with new names."""
    top = os.urandom(4).hex()
    put(site, "a", top + "/one", top + "/sub/two", top + "/gone/three")
    with client_of(site) as store:
        store.mv(top + "/sub", top + "/moved")
        store.mv(top + "/one", top + "/first")
        store.rm(top + "/gone", recursive=True)
        store.mkdir(top + "/empty")
        with store.open(top + "/first", "ab") as file:
            file.write(b"more")


def checkpoint(site):
    """Return after a checkpoint, at which the catalog drops the tombstones that nobody needs."""
    same(site.stop(), 0)
    site.start()


def take_snapshot(site):
    """Copy the workspace of the running server. Return a function that sets the server back to that copy."""
    def set_back():
        site.stop(signal.SIGKILL)
        shutil.rmtree(site.path("data"))
        os.rename(site.path("snapshot"), site.path("data"))
        site.start()

    with site.frozen():
        subprocess.run(["cp", "-a", site.path("data"), site.path("snapshot")], check=True)
    return set_back

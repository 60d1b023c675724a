"""follower - a client of the change feed, which keeps a list of the server's files."""

import hashlib

import knarr
from support import same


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

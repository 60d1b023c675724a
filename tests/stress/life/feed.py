"""feed - a client that follows the changes through a life.

For each step she draws whether she stays away, catches up afterwards, or also keeps asking while the step runs. Whenever she has
caught up, her list must be the server's, and her cursor may have expired only for a reason that the documentation names.
"""

import contextlib
import random
import threading

from installation import poll
from model import ROOT
from support.follower import Follower

import knarr
from knarr.client import change_of
from knarr.connection import Connection, unpack

LOSSES = {"recover", "recover_consistent", "recover_torn", "take_over", "lose_catalog", "lose_in_outage", "promote_after_loss"}
DAY_MINUTES = 24 * 60
PAUSE_SECONDS = 0.05


class Feed:
    def __init__(self, life):
        self.life = life
        self.follower = Follower(life.real.client)
        self.follower.catch_up()
        self.note_caught_up()

    def count_losses(self):
        return sum(name in LOSSES for name, *_ in self.life.done) + sum(words.startswith("recover") for words in self.life.advice)

    def note_caught_up(self):
        self.losses, self.minutes_ahead, self.follower.expiries = self.count_losses(), self.life.real.minutes_ahead, 0

    @contextlib.contextmanager
    def step(self, line):
        way = random.Random("%d %s" % (len(self.life.done), line)).choice(["away", "afterwards", "meanwhile"])
        with self.asking() if way == "meanwhile" else contextlib.nullcontext():
            yield
        if way != "away":
            self.check()

    @contextlib.contextmanager
    def asking(self):
        def ask():
            while not has_ended.wait(PAUSE_SECONDS):
                with contextlib.suppress(OSError):
                    self.follower.catch_up()

        has_ended, thread = threading.Event(), threading.Thread(target=ask)
        self.follower.client = lambda: knarr.Client(self.life.real.site.endpoint(), timeout=1)
        thread.start()
        try:
            yield
        finally:
            has_ended.set()
            thread.join()
            self.follower.client = self.life.real.client

    def listed(self):
        """Takes the hashes from a detailed listing, because a read would repair damage, and may need an absent backup."""
        changes, has_more, after = [], True, ""
        with contextlib.closing(Connection(self.life.real.site.endpoint())) as connection:
            while has_more:
                (_, _, has_more, after), body = connection.call("PAGE", "LIST", ROOT, after, 1000, 1000, 1, 1)
                changes += [change_of(*entry) for entry in unpack(body)]
        return {change.name: (change.uri, change.size, change.mtime_ns, change.hash) if change.kind == "file" else (change.uri, 0, 0, "")
                for change in changes}

    def check(self):
        def differences_at_rest():
            """The watcher may still be at work, and a file has no hash in a listing while its row is uncertain."""
            follower.catch_up()
            listed = self.listed()
            if follower.catch_up() or any(mtime_ns and not digest for _, _, mtime_ns, digest in listed.values()):
                return None
            return [sorted(listed.items() ^ follower.files.items())]

        life, follower = self.life, self.follower
        differences, = poll(differences_at_rest, "the follower catches up")
        life.transcript.append("    the follower has %d paths%s" % (len(follower.files), ", and has begun again" * bool(follower.expiries)))
        if differences:
            life.fail("the follower differs", differences)
        was_away_for_a_day = life.real.minutes_ahead - self.minutes_ahead >= DAY_MINUTES
        if follower.expiries > self.count_losses() - self.losses + was_away_for_a_day:
            life.fail("a cursor expires without a reason", "%d times" % follower.expiries)
        self.note_caught_up()

"""race - several clients overwrite and read the same few files at once, until a fault strikes.

The seq in each answer gives the true order of the writes. A write without an answer may or may not have happened. No two writes
have the same size, so the size of a file tells which write has won, even while its content is on an absent backup.
"""

import concurrent.futures
import dataclasses
import itertools
import random
import threading

from model import Files
from support import TIMEOUT_SECONDS

import knarr

TOP = "hot"
PATHS = [TOP + "/1.txt", TOP + "/2.txt", TOP + "/3.zip"]
CLIENTS = 4
WRITES = 10  # of each client
STAGED_BYTES = 70000  # too large for the journal
ACK_SECONDS = 0.3


@dataclasses.dataclass(eq=False)
class Write:
    path: str
    content: bytes
    seq: int = 0  # 0: no answer
    is_acknowledged: bool = False  # by a backup

    def send(self, client, mode="wb", asks_for_ack=False):
        """Raises knarr.Error if the primary refuses. A missing acknowledgement is no refusal."""
        try:
            with client.open(self.path, mode, **({"acks": 1, "timeout": ACK_SECONDS} if asks_for_ack else {})) as file:
                file.write(self.content)
            self.seq, self.is_acknowledged = file.receipt.seq, asks_for_ack
        except knarr.Error as error:
            if not error.seq:
                raise
            self.seq = error.seq


class Client(knarr.Client):
    """An ordinary client would wait for the next server, and then overwrite the evidence."""

    def __init__(self, race):
        super().__init__(race.life.real.site.endpoint(), timeout=TIMEOUT_SECONDS)
        self.race = race

    def _take(self):
        with self.race.gate:
            if self.race.is_over:
                raise ConnectionError("the race is over")
            return super()._take()


class Race:
    def __init__(self, life, fault=None):
        """Runs the race. `fault` is a function that ends the server, and strikes in the middle."""
        self.life = life
        self.writes = []  # without the refused ones
        self.refusals = []
        self.gate, self.is_over = threading.Lock(), False
        self.attempts = threading.Semaphore(0)
        self.sizes = itertools.count(len(life.done) * CLIENTS * WRITES)
        with concurrent.futures.ThreadPoolExecutor(CLIENTS) as pool:
            clients = [pool.submit(self.compete, number) for number in range(CLIENTS)]
            if fault:
                self.strike(fault)
        for client in clients:
            client.result()
        self.writes.sort(key=lambda write: (write.seq == 0, write.seq))
        life.transcript += ["    %s: %d bytes, seq %d%s" % (write.path, len(write.content), write.seq,
                                                            ", acknowledged" * write.is_acknowledged) for write in self.writes]

    def strike(self, fault):
        for _ in range(random.Random(len(self.life.done)).randrange(CLIENTS, CLIENTS * WRITES * 3 // 4)):
            self.attempts.acquire()
        with self.gate:
            self.is_over = True
            fault()

    def compete(self, number):
        """The first client waits for a backup after each write."""
        chance = random.Random(len(self.life.done) * CLIENTS + number)
        try:
            with Client(self) as client:
                for _ in range(WRITES):
                    size = next(self.sizes) + chance.choice([0, 0, STAGED_BYTES])
                    self.write(client, Write(chance.choice(PATHS), chance.randbytes(size)), asks_for_ack=number == 0)
                    self.attempts.release()
                    self.read(client, chance.choice(PATHS))
        except ConnectionError:
            if not self.is_over:
                raise
        finally:
            self.attempts.release(CLIENTS * WRITES)  # the fault must not wait for a client that has failed

    def write(self, client, write, asks_for_ack):
        self.writes.append(write)
        try:
            write.send(client, asks_for_ack=asks_for_ack)
        except knarr.Error as error:
            self.writes.remove(write)
            self.refusals.append(str(error))

    def newest_seq(self, path):
        return max((write.seq for write in list(self.writes) if write.path == path), default=0)

    def candidates(self, path, seq):
        """Returns what the file may contain once the write with this seq has been answered. None stands for no file."""
        newer = [write.content for write in list(self.writes) if write.path == path and not 0 < write.seq < seq]
        return newer if seq else [*newer, self.life.model.files.get(path)]

    def read(self, client, path):
        seq = self.newest_seq(path)
        try:
            with client.open(path) as file:
                content = file.read()
        except FileNotFoundError:
            content = None
        except knarr.Error as error:
            if error.cause != "conflict":  # the file has changed between two requests of this read
                self.refusals.append(str(error))
            return
        if content not in self.candidates(path, seq):
            self.life.fail("read is stale", "%s has %d bytes after seq %d" % (path, len(content or b""), seq))

    def note_states(self, keeps_acknowledged=False):
        """Takes the model through the writes. With `keeps_acknowledged`, no loss may undo an acknowledged write."""
        life = self.life
        for write in self.writes:
            life.model.files[write.path] = write.content
            life.recent.append(Files(life.model.files))
            if keeps_acknowledged and write.is_acknowledged:
                life.note_acknowledged(write.path)

    def find_winners(self):
        """The primary has survived, so each file must be from its newest answered write, or from one without an answer."""
        sizes = self.life.real.sizes()
        winners = {path: [content for content in self.candidates(path, self.newest_seq(path))
                          if sizes.get(path) == (None if content is None else len(content))] for path in PATHS}
        self.note_states()
        for path, contents in winners.items():
            if not contents:
                self.life.fail("write is lost", "%s has %s bytes" % (path, sizes.get(path)))
            self.life.model.files.remove_tree(path)
            if contents[0] is not None:
                self.life.model.files[path] = contents[0]

    def check_recovery_point(self, found):
        """A state that the primary once had includes every write before its newest one. Only a redirected file may be
        missing, if the recovery says so: the newest recovery point may be on a backup that is no target."""
        restored = {write.path: write for write in self.writes if found.get(write.path) == write.content}
        end = max((write.seq for write in restored.values()), default=0)
        for write in self.writes:
            if write.path in self.life.missing and self.life.model.is_redirected(write.path):
                continue
            if 0 < write.seq < end and (write.path not in restored or 0 < restored[write.path].seq < write.seq):
                self.life.fail("state never existed", "it has seq %d, but %s lacks seq %d" % (end, write.path, write.seq))

"""regions - distant networks on one machine, and the links between them.

    with Regions("home", "far", "farther", programs="build/dev/bin") as net:
        net.link("home", "far", delay_ms=50, loss=0.01)     each way; one_way=True: only what home sends
        net.cut("home", "far")                              packets vanish; likewise one_way=True
        net.heal("home", "far")
        net.run("far", [program, ...])                      a Popen that lives there
        with net.inside("far"):                             whatever this thread opens or starts now is there
            server = socket.create_server((net.address("far"), 0))

A region is a network namespace, so this needs root.  Each pair of regions has a link, at first without faults.
A link's conditions may change at any time, also during a connection:

    delay_ms     from one end to the other: a round trip takes twice as long
    jitter_ms    up to so much more or less than that; packets keep their order
    loss         the share of packets that is lost, from 0 to 1
    reorder      the share that takes up to 10 ms longer, so that later ones overtake
    duplicate    the share that arrives twice
    rate_mbit    Mbit/s; 0: no limit
    queue_ms     a packet that would wait longer for that rate is lost.  At first 100

`seed` is the random seed.  All processes in a region end with the `with`, and also when the test is killed.
The packets are carried by a program, links/main.c.
"""

import contextlib
import ctypes
import os
import subprocess
import threading

# In the order in which links/main.c reads them.
CLEAN = {"cut": 0, "delay_ms": 0, "jitter_ms": 0, "loss": 0, "reorder": 0, "duplicate": 0, "rate_mbit": 0, "queue_ms": 100}
ADDRESSES = {4: "192.0.2.%d", 6: "2001:db8::%x"}  # as in links/region.c
CLONE_NEWNET = 0x40000000

libc = ctypes.CDLL(None, use_errno=True)


def enter(namespace):
    """Move this thread into a network namespace. New threads and processes inherit the namespace."""
    if libc.setns(namespace, CLONE_NEWNET) != 0:
        raise OSError(ctypes.get_errno(), "cannot enter a region: " + os.strerror(ctypes.get_errno()))


class Regions:
    def __init__(self, *names, programs, seed=1):
        """`programs` is the directory of a build that has the program `links`."""
        self.numbers = {name: number for number, name in enumerate(names, 1)}
        self.seed = seed
        self.programs = programs
        self.states = {(a, b): dict(CLEAN) for a in names for b in names if a != b}
        self.processes = []
        self.lock = threading.Lock()

    def __enter__(self):
        self.links = subprocess.Popen(
            [os.path.join(self.programs, "links"), str(len(self.numbers)), str(self.seed)], text=True,
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        self.links.wait()  # it goes on without a parent
        process, *namespaces = self.answer()
        self.namespaces = {name: os.open("/proc/%s/fd/%s" % (process, namespace), os.O_RDONLY)
                       for name, namespace in zip(self.numbers, namespaces)}
        return self

    def __exit__(self, *_):
        for process in self.processes:
            process.kill()
            process.wait()
        self.links.stdin.close()
        self.links.stdout.read()  # waits until `links` has ended all processes in the regions
        self.links.stdout.close()
        for namespace in self.namespaces.values():
            os.close(namespace)

    def answer(self):
        line = self.links.stdout.readline()
        if not line.startswith("ok"):
            raise RuntimeError("regions: " + (line.strip() or "their program has ended"))
        return line.split()[1:]

    # ---- the links -----------------------------------------------------------------------

    def link(self, source, target, one_way=False, **conditions):
        """Change the link's conditions. Packets in flight keep the old conditions."""
        unknown = conditions.keys() - CLEAN.keys()
        if unknown:
            raise TypeError("a link has no " + ", ".join(unknown))
        with self.lock:
            for ends in [(source, target)] if one_way else [(source, target), (target, source)]:
                self.states[ends].update(conditions)
                words = [self.numbers[end] for end in ends] + list(self.states[ends].values())
                self.links.stdin.write(" ".join(map(str, words)) + "\n")
                self.links.stdin.flush()
                self.answer()

    def cut(self, source, target, one_way=False):
        self.link(source, target, one_way, cut=1)

    def heal(self, source, target, one_way=False):
        self.link(source, target, one_way, cut=0)

    # ---- in a region ---------------------------------------------------------------------

    def address(self, name, version=4):
        return ADDRESSES[version] % self.numbers[name]

    def sent_bytes(self, name):
        """Return the bytes that have left the region, including headers, repetitions and lost packets."""
        with self.inside(name), open("/proc/thread-self/net/dev") as devices:
            return next(int(line.split()[9]) for line in devices if line.split()[0] == "wan:")

    @contextlib.contextmanager
    def inside(self, name):
        outside = os.open("/proc/thread-self/ns/net", os.O_RDONLY)
        try:
            enter(self.namespaces[name])
            try:
                yield
            finally:
                enter(outside)
        finally:
            os.close(outside)

    def run(self, name, words, **more):
        with self.inside(name):
            process = subprocess.Popen(words, **more)
        self.processes.append(process)
        return process

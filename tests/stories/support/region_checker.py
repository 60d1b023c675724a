"""region_checker - judges what the clients of a server and its regions have seen.

A *register* is an object, or the right to read one. It has a single writer, so its versions are in order, and only the last
one may lack an answer. Each rule gives a read a *floor*: the oldest version that it may show.

    R1  whatever anybody knew two seconds before the read began; at the server, whatever anybody knew
    R2  whatever its region has written or shown; what a write with x-knarr-acks: all has stored; what the read has asked for
    R3  a missing object is the server's word, so it has the server's floor
    R4  with x-knarr-stale-ms, that time takes the place of the two seconds
    R5  like R1, for a right

A version counts as known from the end of the request that has told of it, and a read counts from before it was sent.
So a slow machine only makes the rules milder.
"""

import bisect
import collections
import dataclasses

HOME = "home"
FRESH_S, SILENCE_S, DAY_S = 2, 10, 86400
ROUNDING_S = 0.005  # knarr counts whole milliseconds


@dataclasses.dataclass
class Version:
    value: object  # None: absent, or closed
    began: float
    ended: float | None = None  # None: no answer, so it may still happen
    place: str = HOME
    waited_for_all: bool = False
    seq: str | None = None


@dataclasses.dataclass
class Register:
    name: str
    is_right: bool = False
    versions: list = dataclasses.field(default_factory=lambda: [Version(None, 0, 0)])


@dataclasses.dataclass
class Read:
    register: Register
    value: object
    place: str
    how: str  # GET, HEAD or LIST
    began: float
    ended: float
    stale_s: float | None = None
    asked_for: int = 0  # a version, by x-knarr-min-seq or x-knarr-consistency


class Knowledge:
    """The newest version that was known, over time."""

    def __init__(self):
        self.times, self.numbers = [float("-inf")], [0]

    def add(self, time, number):
        if number > self.numbers[-1]:
            self.times.append(time)
            self.numbers.append(number)

    def at(self, time):
        return self.numbers[bisect.bisect_left(self.times, time) - 1]


def floors(read, known):
    """Return {rule: version}."""
    anywhere, is_right = known["anywhere"], read.register.is_right
    if read.stale_s is None:
        rule, lag_s = "R5" if is_right else "R1", FRESH_S if is_right or read.place != HOME else 0
    else:
        rule, lag_s = "R4", read.stale_s
    found = {rule: anywhere.at(read.began - lag_s - ROUNDING_S)}
    if read.value is None and read.how != "LIST" and not is_right:
        found["R3"] = anywhere.at(read.began)
    if not is_right:
        found["R2, in its region"] = known[read.place].at(read.began)
        found["R2, after a write for all"] = known["everywhere"].at(read.began)
        found["R2, as asked"] = read.asked_for
    return found


def judge(read, known):
    """Return the oldest version that explains the read, and what is wrong with it, if anything."""
    fitting = [number for number, version in enumerate(read.register.versions)
               if version.value == read.value and version.began < read.ended]
    if not fitting:
        return 0, "nobody has written this"
    if read.stale_s is not None and not SILENCE_S <= read.stale_s < DAY_S:
        return 0, "R4: this is no outage"
    rules = floors(read, known)
    broken = ["%s: at least version %d" % pair for pair in rules.items() if pair[1] > fitting[-1]]
    if broken:
        return 0, "version %d breaks %s" % (fitting[-1], "; ".join(broken))
    return next(number for number in fitting if number >= max(rules.values())), None


def faults(registers, reads, is_cluster=False):
    """Return a sentence for each read that breaks a rule. A failover may undo a write without an answer, even if somebody saw it."""
    events = [(version.ended, register, number) for register in registers
              for number, version in enumerate(register.versions) if version.ended is not None]
    events += [(read.ended, read.register, read) for read in reads]
    knowledge = collections.defaultdict(lambda: collections.defaultdict(Knowledge))
    found = []
    for time, register, event in sorted(events, key=lambda event: event[0]):
        known = knowledge[register.name]
        if isinstance(event, Read):
            number, fault = judge(event, known)
            if is_cluster and register.versions[number].ended is None:
                number -= 1
            scopes = [event.place]
            if fault:
                found.append("%s of %s at %s, %.3f to %.3f, stale %s: %s" % (
                    event.how, register.name, event.place, event.began, event.ended, event.stale_s, fault))
        else:
            number, version = event, register.versions[event]
            scopes = [version.place] + ["everywhere"] * version.waited_for_all
        for scope in "anywhere", *scopes:
            known[scope].add(time, number)
    return found

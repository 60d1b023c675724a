"""Times the rows. A plain knarr is compared with the peer, and an encrypted one with the plain one."""

import os
import re
import resource
import shutil
import statistics
import sys
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

from suite.pairs import figure
from suite.server import KIB, MIB
from suite.wide.rows import FEATURES, Feature, Work
from suite.wide.sides import Input, Knarr, Peers, Side

HEAD = ("| workload | beside | CPU ÷ | wall ÷ | CPU s | beside | wall s | beside |\n"
        "|---|---|--:|--:|--:|--:|--:|--:|")
ROUNDS = 3
SMALL_COUNT, SMALL_BYTES, LARGE_BYTES = 1000, 3 * KIB, 64 * MIB


class Cost(NamedTuple):
    cpu: float
    wall: float


@dataclass
class Line:
    name: str
    beside: str
    ours: Cost
    base: Cost

    @property
    def ratio(self) -> float:
        return self.ours.cpu / self.base.cpu

    def __str__(self) -> str:
        figures = self.ours.wall / self.base.wall, self.ours.cpu, self.base.cpu, self.ours.wall, self.base.wall
        return f"| {self.name} | {self.beside} | **{figure(self.ratio)}** | {' | '.join(map(figure, figures))} |"


def process_seconds(pid: int) -> float:
    """Return the CPU time of a process, with the threads and children that have ended."""
    try:
        ticks = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[13:15]
        clock = ~pid << 3 | 2  # as from clock_getcpuclockid()
        return time.clock_gettime(clock) + sum(map(int, ticks)) / os.sysconf("SC_CLK_TCK")
    except OSError:  # it has just ended
        return 0


def cpu_seconds(side: Side, counts_client: bool) -> float:
    commands = resource.getrusage(resource.RUSAGE_CHILDREN)
    client = time.process_time() + commands.ru_utime + commands.ru_stime
    return sum(map(process_seconds, side.processes())) + client * counts_client


def cost_of(side: Side, work: Work, counts_client: bool) -> Cost:
    cpu, began = cpu_seconds(side, counts_client), time.monotonic()
    work()
    wall = time.monotonic() - began
    return Cost(cpu_seconds(side, counts_client) - cpu, wall)


def compare(bench: Any, feature: Feature, peers: Peers, plain: Knarr, encrypted: Knarr) -> list[Cost]:
    """Return the median costs of the three sides, each of which goes first in turn."""
    sides: list[tuple[Side, Callable[[], Work]]] = [
        (peers, partial(feature.baseline.prepare, peers)),
        (plain, partial(feature.prepare, plain)),
        (encrypted, partial(feature.prepare, encrypted))]
    costs: list[list[Cost]] = [[] for _ in sides]
    for first in range(bench.rounds(ROUNDS)):
        for turn in range(first, first + len(sides)):
            side, prepare = sides[turn % len(sides)]
            work = prepare()
            bench.image.quiesce()
            costs[turn % len(sides)].append(cost_of(side, work, feature.counts_client))
    return [Cost(*map(statistics.median, zip(*rounds, strict=True))) for rounds in costs]


def measure_input(bench: Any, kind: str, count: int, size: int) -> Iterator[Line]:
    features = [feature for feature in FEATURES if kind in feature.inputs and re.search(bench.rows, f"{feature.name}, {kind}")]
    if not features:
        return
    place = Path(bench.image.directory(bench.unique(kind)))
    data = Input(place / "input", count, size)
    with (Peers(place / "peers", data) as peers,
          Knarr(place / "plain", data, bench.programs, encrypts=False) as plain,
          Knarr(place / "encrypted", data, bench.programs, encrypts=True) as encrypted):
        plain.start_with_disk()
        encrypted.start_with_disk()
        for feature in features:
            name = f"{feature.name}, {kind}"
            print(name, file=sys.stderr)
            costs = compare(bench, feature, peers, plain, encrypted)
            yield Line(name, feature.baseline.name, costs[1], costs[0])
            yield Line(name + ", encrypted", "plain", costs[2], costs[1])
    shutil.rmtree(place)


def measure(bench: Any) -> list[Line]:
    lines = [*measure_input(bench, "small", bench.many(SMALL_COUNT), SMALL_BYTES),
             *measure_input(bench, "large", 1, bench.many(LARGE_BYTES))]
    if not lines:
        raise ValueError(f"no row matches {bench.rows}")
    return sorted(lines, key=lambda line: -line.ratio)

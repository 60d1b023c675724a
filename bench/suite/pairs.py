"""Two sides take turns in one run, because only their ratio means anything on a noisy machine."""

import dataclasses
import statistics
import time

HEAD = '| workload ÷ baseline | median | p10–p90 | knarr | baseline |\n|---|---|---|---|---|'


def seconds_of(act, *arguments):
    began = time.monotonic()
    act(*arguments)
    return time.monotonic() - began


def interleave(pairs, quiesce, ours, base):
    """Return [(ours, base)]. Each side goes first in every other pair, and a pair before them is thrown away."""
    results = []
    for i in range(pairs + 1):
        sides = [ours, base] if i % 2 == 0 else [base, ours]
        got = {}
        for side in sides:
            quiesce()
            got[side] = side(i)
        if i > 0:
            results.append((got[ours], got[base]))
    return results


def quantile(values, part):
    ordered = sorted(values)
    return ordered[round(part * (len(ordered) - 1))]


def figure(value):
    if value is None:
        return ''
    return f'{value:,.0f}' if abs(value) >= 100 else f'{value:.3g}'


@dataclasses.dataclass
class Row:
    """One line of a table: ratios, or values with a unit. `ours` and `base` are the medians of the two sides."""
    what: str
    values: list
    ours: float = None
    base: float = None
    unit: str = '×'

    def __str__(self):
        spread = '–'.join(figure(quantile(self.values, part)) for part in (0.1, 0.9))
        return (f'| {self.what} | **{figure(statistics.median(self.values))}**{self.unit} | {spread} '
                f'| {figure(self.ours)} | {figure(self.base)} |')


def row(what, results, of, to=None):
    """Return the ratios of the pairs. `of` picks the number from our result, and `to` (or `of`) from the baseline's."""
    ours, base = [of(a) for a, _ in results], [(to or of)(b) for _, b in results]
    return Row(what, [a / b for a, b in zip(ours, base)], statistics.median(ours), statistics.median(base))


def number(name):
    return lambda result: result[name]

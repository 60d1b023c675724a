"""Lets the systems take turns, and prints the rows."""

import http.client
import json
import os
import statistics
import subprocess

from machine import OPTIONS, Failed, is_late, sync, write
from systems import SYSTEMS

RIVALS = 'minio', 'garage'  # the peers that sync before they answer: see the row of the syncs
RESULTS = {}  # title: {system: [a value for each round]}
LOST = []


def number(value):
    return f'{value:,.0f}' if value >= 100 else f'{value:.1f}' if value >= 10 else f'{value:.2f}'


def show(title, values):
    """A cell: the median, and knarr's lead over it.  Rates and shares are better when higher, and all else when lower."""
    RESULTS[title] = values
    middle = {name: statistics.median(rounds) for name, rounds in values.items()}
    cells = []
    for system in SYSTEMS:
        ours, theirs = middle.get('knarr'), middle.get(system.name)
        cell = '-' if theirs is None else number(theirs)
        if ours and theirs and system.name != 'knarr':
            lead = ours / theirs if title.endswith(('/s', 'share of new')) else theirs / ours
            cell += f' ({number(lead)})'
            if lead < 1 and system.name in RIVALS:
                LOST.append(f'{title}: {number(lead)} of {system.name}')
        cells.append(cell)
    line(title, cells)
    if OPTIONS.json:
        write(os.path.abspath(OPTIONS.json), json.dumps(RESULTS, indent=1))


def line(title, cells):
    print(f'{title:44}' + ''.join(f'{cell:>{16 if i else 9}}' for i, cell in enumerate(cells)), flush=True)


def warn(system, text):
    print(f'    {system.name}: {text}', flush=True)


def turns(title, systems, measure, rounds=None):
    """`measure` returns {what: value}.  A system that fails leaves the row."""
    rows, systems = {}, list(systems)
    rounds = min(rounds or OPTIONS.rounds, OPTIONS.rounds)
    for turn in range(rounds):
        shift = turn * len(systems) // rounds
        for system in systems[shift:] + systems[:shift]:
            if is_late():
                warn(system, 'left out: the run is at its --limit')
                systems.remove(system)
                continue
            sync()
            try:
                for what, value in measure(system, turn).items():
                    rows.setdefault(what, {}).setdefault(system.name, []).append(value)
            except (Failed, OSError, http.client.HTTPException, subprocess.TimeoutExpired) as error:
                warn(system, f'{title} failed: {str(error)[:300]}')
                systems.remove(system)
    for what, values in rows.items():
        show(f'{title}: {what}', values)


def show_lost():
    if any(system.name in RIVALS for system in SYSTEMS):
        print('\nLost to a peer that syncs before it answers:', *(LOST or ['no row']), sep='\n    ')

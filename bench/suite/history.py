"""B5: the price of versions against another build of knarr, and the time to look at the past."""

import functools
import os
import statistics
import time

from suite.backups import seconds_of
from suite.catalog import ROOT
from suite.pairs import Row, interleave, number, row
from suite.server import Server

BATCH = 5000  # files of 1 KiB, in directories of 100


def keeping(programs, place):
    item = {'name': 'b', 'backend': 'local', 'local': {'local_dir': os.path.join(place, 'backup')}, 'keep_days': 30}
    return Server(programs, place, backups=0, items=[item])


def write_batch(server, source, name):
    """Write a batch of files that no earlier file equals. Return the files per second until the backup has all."""
    for n in range(BATCH):
        if n % 100 == 0:
            os.makedirs(f'{source}/{n // 100}', exist_ok=True)
        file = os.open(f'{source}/{n // 100}/{n}', os.O_WRONLY | os.O_CREAT, 0o644)
        os.write(file, os.urandom(1024))
        os.close(file)
    return BATCH / (seconds_of(server.knarr, 'put', '-r', source, ROOT + name) + seconds_of(server.drain))


def write_twice(bench, server, source, _):
    name = bench.unique('batch')
    return {act: write_batch(server, source, name) for act in ('new files', 'overwrites')}


def compare(bench, servers, source, state):
    results = interleave(bench.rounds(5), bench.image.quiesce,
                         *(functools.partial(write_twice, bench, server, source) for server in servers))
    for act in 'new files', 'overwrites':
        yield row('B5', f'{act}, keep_days, {state}, drained/s ÷ the other build', results, number(act), 0.95)


def b5(bench):
    """Only our side gets the long history."""
    source = bench.image.directory('source')
    ours, base = (keeping(programs, bench.image.directory(bench.unique('b5'))) for programs in (bench.programs, bench.before))
    batches = bench.many(1_000_000 // BATCH)
    state = f'{batches * BATCH:,} files and as many versions'
    with ours, base:
        yield from compare(bench, (ours, base), source, 'a new backup')
        for _ in range(2):
            time.sleep(1)
            between = time.strftime('%Y-%m-%dT%H:%M:%SZ', time.gmtime())
            for batch in range(batches):
                write_batch(ours, source, f'many/{batch}')
        yield from compare(bench, (ours, base), source, state)
        for what, command in (('`versions`', ('versions', 'many/0/0/0')), ('`ls --at` of 100 files', ('ls', 'many/0/0', '--at', between)),
                              ('`ls --at` of the top directory', ('ls', 'many', '--at', between))):
            times = [seconds_of(ours.knarr, *command) for _ in range(bench.pairs)]
            yield Row('B5', f'{what}, {state}', times, 1, at_most=True, unit=' s', ours=statistics.median(times))

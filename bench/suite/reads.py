"""R1: a read through the server, against the file opened directly plus a bare round trip.
R2: a read that a backup in memory answers, against the same from the primary.  The primary is local,
so the backup only adds costs: the question to the journal, the way to other threads, and a hash.
R3: the requests of `ls -l` in a large directory, with its files on the primary, and elsewhere."""

import json
import os
import time

from suite.pairs import Row, interleave, number, quantile, row
from suite.server import Server

FILES = {1024: 1000, 1 << 20: 64}


def r1(bench):
    place = bench.image.directory(bench.unique('reads'))
    with Server(bench.programs, place) as server:
        for size, files in FILES.items():
            server.load('fill', f'of{size}', size=size, count=files, threads=4, drains='yes')
            for threads in 1, 32:
                yield measured(bench, server, size, files, threads)


def measured(bench, server, size, files, threads):
    directory = server.find(f'of{size}')
    options = {'size': size, 'threads': threads, 'seconds': bench.seconds}
    ratios, ours, bases = [], [], []
    for i in range(bench.pairs + 1):
        read = 1 / server.load('read', f'of{size}', files=files, **options)['rate']
        direct = 1 / bench.programs.baseline('reads', place=directory, files=files,
                                             **options)['rate']
        trip = 1 / bench.programs.baseline('roundtrip', endpoint=f'ipc://{bench.image.path}/trip',
                                           **options)['rate']
        if i > 0:
            ratios.append(read / (direct + trip))
            ours.append(read * 1e6)
            bases.append((direct + trip) * 1e6)
    name = '1 KiB' if size == 1024 else '1 MiB'
    return Row('R1', f'read {name}, {threads} client{"s" if threads > 1 else ""}, time ÷ '
               '(open + pread + close, plus a bare round trip)', ratios, 1.3, at_most=True,
               ours=quantile(ours, 0.5), base=quantile(bases, 0.5))


def r2(bench):
    place = bench.image.directory(bench.unique('hits'))
    with Server(bench.programs, place, backups=0, cache=True) as server:
        for size, files in FILES.items():
            server.load('fill', f'of{size}', size=size, count=files, threads=4, drains='yes')
            for threads in 1, 32:
                yield compared(bench, server, size, files, threads)


def compared(bench, server, size, files, threads):
    def side(primary):
        return lambda _: server.load('read', f'of{size}', size=size, files=files, threads=threads,
                                     seconds=bench.seconds, primary=primary)

    before = hits(server)
    results = interleave(bench.pairs, lambda: None, side('no'), side('yes'))
    if hits(server) - before < sum(ours['count'] for ours, _ in results):
        raise RuntimeError('others than the cache have answered')
    name = '1 KiB' if size == 1024 else '1 MiB'
    return row('R2', f'read {name}, {threads} client{"s" if threads > 1 else ""}, rate from a '
               'memory backup ÷ from the primary', results, number('rate'),
               0.5 if size == 1024 else 0.8)


def r3(bench):
    files = bench.many(100_000)
    for redirects, where in (None, ''), ([{'type': 'FileOverSizePolicy', 'max_size_mb': 0,
                                           'target': ['backup-0']}], ', all redirected'):
        place = bench.image.directory(bench.unique('listing'))
        with Server(bench.programs, place, redirects=redirects) as server:
            server.load('fill', 'many', threads=32, size=16, count=files, drains='yes')
            if redirects:
                wait_until_released(server.find('many'))
            copy = os.path.join(server.backups[0], 'default/resources/many')
            yield from listings(bench, server, copy, files, where)


def wait_until_released(directory):
    end = time.monotonic() + 900
    while any(entry.name[0] != '.' for entry in os.scandir(directory)):
        if time.monotonic() > end:
            raise RuntimeError('the files do not leave the primary')
        time.sleep(0.2)


def listings(bench, server, copy, files, where):
    """Time of ours ÷ of the same question to the file system; of one file, plus a round trip."""
    seconds = max(bench.seconds, 0.5)
    results = interleave(bench.pairs, lambda: None,
                         lambda _: server.load('list', 'many', files=files, seconds=seconds),
                         lambda _: bench.programs.baseline('list', place=copy, files=files,
                                                           seconds=seconds))
    yield row('R3', f'list {files:,} files{where}, time ÷ readdir + stat', results, taken, 3,
              at_most=True)

    def direct(_):
        stats = bench.programs.baseline('stat', place=copy, files=files, seconds=seconds)
        trips = bench.programs.baseline('roundtrip', endpoint=f'ipc://{bench.image.path}/trip',
                                        size=64, seconds=seconds)
        return {'rate': 1 / (1 / stats['rate'] + 1 / trips['rate'])}
    results = interleave(bench.pairs, lambda: None,
                         lambda _: server.load('stat', 'many', files=files, seconds=seconds), direct)
    yield row('R3', f'stat one of {files:,} files{where}, time ÷ (stat, plus a bare round trip)',
              results, taken, 1.3, at_most=True)


def taken(result):
    """Return the microseconds for each step."""
    return 1e6 / result['rate']


def hits(server):
    return json.loads(server.knarr('status', '--json'))['read_route_metrics']['cache_hits']

"""K1: the cost of the catalog, against another build of knarr.  V1: the time of a scan."""

import contextlib
import os
import re
import statistics
import time

from suite.pairs import Row, interleave, number, row
from suite.server import MOST_SECONDS, Server
from suite.writes import served

MIB = 1 << 20
DIRECTORY_FILES = 1000
ROOT = 'viking://resources/'


def k1(bench):
    for encrypted in False, True:
        for threads in 1, 32:
            yield writes(bench, encrypted, threads)
    yield from large_workspace(bench, bench.many(1_000_000))


def v1(bench):
    files = bench.many(1_000_000)
    server = Server(bench.programs, bench.image.directory(bench.unique('v1')))
    times = []
    with serving(bench, server, create_tree(bench, files)):
        server.knarr('wait')
        server.forget_peak()
        for _ in range(bench.rounds(3)):
            started = time.monotonic()
            server.knarr('verify')
            times.append(time.monotonic() - started)
        peak = server.memory('VmHWM') / MIB
    yield Row('V1', f'{files:,} files, `knarr verify` of the primary and an equal backup', times, 40,
              at_most=True, unit=' s', ours=statistics.median(times))
    yield Row('V1', f'{files:,} files, peak memory of the server during the scans', [peak], None,
              at_most=True, unit=' MiB', ours=peak)


def servers(bench, **options):
    return [Server(programs, bench.image.directory(bench.unique('k1')), **options)
            for programs in (bench.programs, bench.before)]


def writes(bench, encrypted, threads):
    ours, base = servers(bench, encrypted=encrypted)
    with ours, base:
        results = interleave(bench.pairs, bench.image.quiesce, served(bench, ours, threads),
                             served(bench, base, threads))
    return row('K1', f'write 1 KiB, {"encrypted" if encrypted else "plain"}, {threads} '
               f'client{"s" * (threads > 1)}, N = 1, rate ÷ the other build', results,
               number('rate'), 0.9)


def large_workspace(bench, files):
    def absolute(what, results, name, target, unit):
        values = [result[name] for result, _ in results]
        others = [result[name] for _, result in results if name in result]
        return Row('K1', f'{files:,} files, {what}', values, target, at_most=True, unit=unit,
                   ours=statistics.median(values),
                   base=statistics.median(others) if others else None)

    tree = create_tree(bench, files)
    ours, base = servers(bench, backups=0)
    first = [(first_start(bench, ours, tree, hashes=True), first_start(bench, base, tree))]
    yield absolute('first start', first, 'start', None, ' s')
    yield absolute('first start until all files have hashes', first, 'hashed', None, ' s')
    yield absolute('peak memory of the first start', first, 'peak', 64, ' MiB')
    later = interleave(bench.rounds(3), bench.image.quiesce,
                       lambda _: start_and_move(bench, ours, tree),
                       lambda _: start_and_move(bench, base, tree))
    yield absolute('later start', later, 'start', 1, ' s')
    yield absolute('`knarr mv` of all', later, 'move', None, ' s')
    yield absolute('peak memory of the server during the move', later, 'peak', 64, ' MiB')


def create_tree(bench, files):
    tree = bench.image.directory(bench.unique('tree'))
    for i in range(files):
        directory = f'{tree}/{i // DIRECTORY_FILES}'
        if i % DIRECTORY_FILES == 0:
            os.mkdir(directory)
        with open(f'{directory}/{i}', 'wb', buffering=0) as out:
            out.write(b'%015d\n' % i * 64)
    return tree


@contextlib.contextmanager
def serving(bench, server, tree):
    """Lends the tree to the server, and gives the time of the start after the first answer."""
    inside = os.path.join(server.workspace, 'viking/default/resources/tree')
    os.makedirs(os.path.dirname(inside), exist_ok=True)
    os.rename(tree, inside)
    bench.image.quiesce()
    started = time.monotonic()
    with server:
        server.knarr('stat', ROOT + 'tree/0/0')
        yield started
    os.rename(inside, tree)


def first_start(bench, server, tree, hashes=False):
    with serving(bench, server, tree) as started:
        result = {'start': time.monotonic() - started}
        if hashes:
            wait_for_hashes(server)
            result['hashed'] = time.monotonic() - started
        return {**result, 'peak': server.memory('VmHWM') / MIB}


def wait_for_hashes(server):
    deadline = time.monotonic() + MOST_SECONDS
    while not re.search(r'\binfo +hashed\b', open(server.log).read()):
        if server.process.poll() is not None or time.monotonic() > deadline:
            raise RuntimeError('the log has no event `hashed`')
        time.sleep(0.05)


def start_and_move(bench, server, tree):
    with serving(bench, server, tree) as started:
        ready = time.monotonic()
        server.forget_peak()
        server.knarr('mv', ROOT + 'tree', ROOT + 'moved')
        moved = time.monotonic()
        server.knarr('mv', ROOT + 'moved', ROOT + 'tree')
        return {'start': ready - started, 'move': moved - ready,
                'peak': server.memory('VmHWM') / MIB}

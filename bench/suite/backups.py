"""B1 to B4: the backup actor, against another build of knarr."""

import functools
import json
import os
import shutil
import statistics
import time

from suite.catalog import MIB, ROOT, servers
from suite.pairs import Row, interleave, number, row
from suite.regions import DELAY_MS, LARGE, LINK_MBIT, Far, Regions, files
from suite.server import Server
from suite.writes import served

WAITS = 11


def seconds_of(act, *arguments):
    began = time.monotonic()
    act(*arguments)
    return time.monotonic() - began


def absolute(bench, what, results, name, target, unit, at_most=True):
    ours, base = ([result[name] for result in side] for side in zip(*results))
    return Row(bench, what, ours, target, at_most=at_most, unit=unit, ours=statistics.median(ours),
               base=statistics.median(base))


def awaited_write(server):
    """The median seconds of a small `write --wait`, as long as the only backup has other work."""
    times = []
    while len(times) < WAITS and json.loads(server.knarr('status', '--json'))['backups'][0]['state'] != 'idle':
        times.append(seconds_of(server.knarr, 'write', ROOT + f'small-{len(times)}', '--content', 'x', '--wait'))
        time.sleep(0.2)
    return statistics.median(times)


def b1(bench):
    for what, threads, options in (('1 client, N = 1', 1, {}), ('32 clients, N = 1', 32, {}),
                                   ('32 clients, N = 2', 32, {'backups': 2}),
                                   ('1 client, sync', 1, {'sync': {'sync_type': 'sync'}})):
        ours, base = servers(bench, **options)
        with ours, base:
            results = interleave(bench.pairs, bench.image.quiesce, served(bench, ours, threads),
                                 served(bench, base, threads))
        yield row('B1', f'write 1 KiB, {what}, drained/s ÷ the other build', results, number('drained_rate'), 0.9)


def b2(bench):
    """A side takes minutes, so each side runs once."""
    few, some, many = (bench.many(count) for count in (10_000, 100_000, 1_000_000))
    results = [[large_workspace(bench, index, few, some, many) for index in (0, 1)]]
    yield absolute('B2', f'`knarr mv` of {some:,} files', results, 'move', 5, ' s')
    yield absolute('B2', f'`knarr mv` of {some:,} files, until the backup is complete',
                   results, 'moved', None, ' s')
    yield absolute('B2', f'peak memory with {many:,} pending paths', results, 'peak', 64, ' MiB')
    yield absolute('B2', f'drain of {few:,} paths, each', results, 'few', None, ' µs')
    yield absolute('B2', f'drain of {many:,} paths, each', results, 'many', None, ' µs')
    yield absolute('B2', 'the second ÷ the first', results, 'growth', 1, '×')
    yield absolute('B2', 'small `write --wait` beside the fill of a new backup', results, 'wait', 0.1, ' s')


def backlog(image, server, name, count):
    """Microseconds for each path."""
    server.knarr('backup', 'pause', 'backup-0')
    server.load('fill', name, threads=32, count=count)
    image.quiesce()
    return (seconds_of(server.knarr, 'backup', 'resume', 'backup-0') + seconds_of(server.drain)) * 1e6 / count


def large_workspace(bench, index, few, some, many):
    with bench.image_of(f'backlog-{index}', gigabytes=20, inodes=4_000_000) as image:
        server = Server((bench.programs, bench.before)[index], image.directory('knarr'))
        with server:
            result = {'few': statistics.median(backlog(image, server, f'few-{i}', few) for i in range(3))}
            backlog(image, server, 'some', some)
            result['move'] = seconds_of(server.knarr, 'mv', ROOT + 'some', ROOT + 'moved')
            result['moved'] = result['move'] + seconds_of(server.drain)
        with server:
            result['many'] = backlog(image, server, 'many', many)
            result['peak'] = server.memory('VmHWM') / MIB
        new = {'name': 'new', 'backend': 'local', 'local': {'local_dir': image.directory('new')}}
        with Server(server.programs, server.place, backups=0, items=[new]) as server:
            time.sleep(bench.scale)
            return {**result, 'growth': result['many'] / result['few'], 'wait': awaited_write(server)}


def b3(bench):
    source = files(bench.image.directory(bench.unique('b3')), 'large', 1, LARGE)
    with Regions('home', 'far', programs=os.path.join(bench.faulty.build, 'bin')) as net:
        net.link('home', 'far', delay_ms=DELAY_MS, rate_mbit=LINK_MBIT)
        results = interleave(bench.rounds(3), bench.image.quiesce, *(
            functools.partial(over_link, bench, programs, net, source) for programs in (bench.programs, bench.before)))
    link = f'{2 * DELAY_MS} ms there and back, {LINK_MBIT} Mbit/s, '
    yield absolute('B3', link + f'small `write --wait` beside a backlog of {LARGE // MIB} MiB', results, 'wait', 0.3, ' s')
    yield absolute('B3', link + "that backlog's bytes/s ÷ the link", results, 'share', 0.85, '×', at_most=False)


def over_link(bench, programs, net, source, _):
    with Far(programs, net, bench.image.directory(bench.unique('far'))) as far:
        worker = far.worker()
        far.server.load('fill', 'first', count=1, drains='yes')
        far.server.knarr('put', '-r', source, ROOT + 'tree')
        began = time.monotonic()
        time.sleep(3)  # TCP reaches its rate
        wait = awaited_write(far.server)
        far.server.drain()
        seconds = time.monotonic() - began
        worker.terminate()
        worker.wait()
    shutil.rmtree(far.place)
    return {'wait': wait, 'share': LARGE * 8 / seconds / (LINK_MBIT * 1e6)}



def b4(bench):
    """The price of priors. The files differ, so that no two files share a prior."""
    count = bench.many(5000)
    sources = [files(bench.image.directory(bench.unique('b4')), 'small', count, size) for size in (1024, 2048)]
    for mode in 'async', 'sync':
        ours, base = servers(bench, sync={'sync_type': mode})
        with ours, base:
            results = interleave(bench.rounds(5), bench.image.quiesce,
                                 *(functools.partial(changed, server, sources, count) for server in (ours, base)))
        for act in 'overwrite', 'mv', 'rm -r':
            yield row('B4', f'{act} of {count:,} files, {mode}, drained/s ÷ the other build', results, number(act), None)


def changed(server, sources, count, _):
    def rate_of(*command):
        return count / (seconds_of(server.knarr, *command) + seconds_of(server.drain))

    rate_of('put', '-r', sources[0], ROOT + 'old')
    return {'overwrite': rate_of('put', '-r', sources[1], ROOT + 'old'), 'mv': rate_of('mv', ROOT + 'old', ROOT + 'new'),
            'rm -r': rate_of('rm', '-r', ROOT + 'new')}

"""Small files beside another build of knarr, to judge a change. Each time ends when the backup has all files."""

import functools

from suite.pairs import interleave, number, row, seconds_of
from suite.server import ROOT, Server, files


def measure(bench):
    count = bench.many(5000)
    sources = [files(bench.image.directory(bench.unique('source')), 'small', count, size) for size in (1024, 2048)]
    for mode in 'async', 'sync':
        ours, base = (Server(programs, bench.image.directory(bench.unique(mode)), sync={'sync_type': mode})
                      for programs in (bench.programs, bench.before))
        with ours, base:
            for clients in 1, 32:
                results = interleave(bench.pairs, bench.image.quiesce,
                                     *(functools.partial(write, bench, server, clients) for server in (ours, base)))
                yield row(f'new files by {clients} client{"s" * (clients > 1)}, {mode}, files/s ÷ the other build', results,
                          number('drained_rate'))
            results = interleave(bench.rounds(5), bench.image.quiesce,
                                 *(functools.partial(change, server, sources, count) for server in (ours, base)))
        for act in 'overwrite', 'mv', 'rm -r':
            yield row(f'{act} of {count:,} files, {mode}, files/s ÷ the other build', results, number(act))


def write(bench, server, clients, turn):
    return server.load('write', 'new', threads=clients, tag=f'{clients}-{turn}', seconds=bench.seconds, drains='yes')


def change(server, sources, count, _):
    def rate_of(*command):
        return count / (seconds_of(server.knarr, *command) + seconds_of(server.drain))

    rate_of('put', '-r', sources[0], ROOT + 'old')
    return {'overwrite': rate_of('put', '-r', sources[1], ROOT + 'old'), 'mv': rate_of('mv', ROOT + 'old', ROOT + 'moved'),
            'rm -r': rate_of('rm', '-r', ROOT + 'moved')}

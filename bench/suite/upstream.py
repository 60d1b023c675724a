"""W8: against an emulation of OpenViking's I/O pattern, which never syncs."""

from suite.pairs import interleave, number, row
from suite.server import Server

rate = number('rate')
TARGETS = {10: 0.5, 1_000: 4, 10_000: 40, 100_000: 600}


def w8(bench):
    for files, target in TARGETS.items():
        yield against(bench, files, target)


def against(bench, files, target):
    place = bench.image.directory(bench.unique('knarr'))
    up = bench.image.directory(bench.unique('up'))
    with Server(bench.programs, place) as server:
        server.load('fill', 'new', threads=32, count=files, drains='yes')
        results = interleave(
            bench.pairs, bench.image.quiesce,
            lambda i: server.load('write', 'new', tag=i, seconds=bench.seconds, drains='yes'),
            lambda i: bench.programs.baseline('upstream', place=up, files=files, tag=i,
                                              seconds=bench.seconds))
    return row('W8', f'directory of {files:,}, ours durable ÷ an emulation of OpenViking’s I/O '
               'without fsync', results, rate, target)

"""P1: the cost of rules for a write that matches no rule."""

from suite.pairs import interleave, number, row
from suite.server import Server

RULES = [{'type': 'FileExtensionPolicy', 'extensions': [f'(pdf|ppt|zip){i}'],
          'target': ['backup-0']} for i in range(20)]


def p1(bench):
    ruled_place = bench.image.directory(bench.unique('ruled'))
    free_place = bench.image.directory(bench.unique('free'))
    with Server(bench.programs, ruled_place, redirects=RULES) as ruled, \
            Server(bench.programs, free_place) as free:
        for threads in 1, 32:
            def write(server):
                return lambda i: server.load('write', 'new', threads=threads, seconds=bench.seconds,
                                             tag=f'{threads}-{i}', drains='yes')
            results = interleave(bench.pairs, bench.image.quiesce, write(ruled), write(free))
            yield row('P1', f'{threads} client{"s" * (threads > 1)}, rate with 20 rules ÷ none',
                      results, number('rate'), 0.95)

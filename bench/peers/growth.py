"""Finds work that grows faster than the number of files."""

import os
import resource
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from machine import checked, run, scaled, without_flushes
from s3 import S3, element
from systems import SYSTEMS
from table import line, number


def command(system, *words):  # verify works in the command's own process
    system.ended_cpu -= sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])
    run('knarr', *words, timeout=300,
        env={**os.environ, 'OPENVIKING_CONFIG_FILE': system.home + '/ov.conf'})
    system.ended_cpu += sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])


def list_pages(system, prefix, most=10 ** 6, **more):
    query = {'list-type': 2, 'prefix': prefix, **more}
    while query.get('continuation-token', True) and (most := most - 1) >= 0:
        query['continuation-token'] = element('NextContinuationToken',
                                              S3(system.port).ask('GET', '/copied', query))


def at_once(pages, *prefixes):
    with ThreadPoolExecutor(2) as pool:
        list(pool.map(pages, prefixes))


def costs_of(system, count):
    """CPU ms for each step."""
    knarr, pages, costs = partial(command, system), partial(list_pages, system), {}
    drain = partial(knarr, 'wait', '--timeout', '280')

    def cost(title, *steps):
        cpu = system.cpu()
        for step in steps:
            step()
        costs[title] = 1e3 * (system.cpu() - cpu)
        print(f'    {count}: {title}: {number(costs[title])}', flush=True)

    knarr('backup', 'pause', 'copy')
    cost('PUT, backup paused', lambda: checked(system.put(prefix='x', count=count, clients=32, seconds=200)))
    cost('status, all pending', lambda: knarr('status'))
    cost('resume and drain', lambda: knarr('backup', 'resume', 'copy'), drain)
    cost('S3 LIST, one key', lambda: pages('x/', 1, **{'max-keys': 1}))
    cost('S3 LIST, a prefix without keys', lambda: pages('x/k0000zz'))
    cost('S3 LIST, all pages', lambda: pages('x/'))
    cost('knarr ls', lambda: knarr('ls', 's3://copied/x'))
    cost('verify', lambda: knarr('verify'))
    cost('mv of the directory', lambda: knarr('mv', 's3://copied/x', 's3://copied/y'), drain)
    cost('PUT of N/5, a directory each', lambda: checked(
        system.put(prefix='w', count=count // 5, clients=32, nested=2, seconds=200)), drain)
    cost('S3 LIST of these', lambda: pages('w/'))
    cost('S3 LIST of these, with delimiter', lambda: pages('w/', delimiter='/'))
    cost('both S3 LISTs at once', lambda: at_once(pages, 'y/', 'w/'))
    cost('rm -r', lambda: knarr('rm', '-r', 's3://copied/y'), drain)
    knarr('rm', '-r', 's3://copied/w')
    drain()
    return costs


def growth():
    """only on request, only knarr: how the CPU time grows with 4 times as many files"""
    sizes = [scaled(count) for count in (5000, 20000, 80000)]
    with without_flushes():
        runs = [costs_of(SYSTEMS[0], count) for count in sizes]
    line('CPU ms (growth; 4 is linear)', [f'{count:,}' for count in sizes])
    for title in runs[0]:
        times = [costs[title] for costs in runs]
        line(title, [number(times[0]), *(f'{number(b)} ({b / a:.1f})' for a, b in zip(times, times[1:]))])

"""Three nodes and three members of etcd, with their default settings. The pages on clusters and on scale quote these rows."""

import contextlib
import json
import os
import subprocess
import sys
import threading
import time

from suite.pairs import Row, seconds_of
from suite.server import ROOT, Server

sys.path.insert(0, os.path.join(os.path.dirname(__file__), '../../packaging/examples/cluster'))
from one_machine import NAMES, Cluster  # noqa: E402


class Nodes(Cluster):
    """`client` has the methods of a Server that need only an endpoint."""

    def __init__(self, bench):
        super().__init__(bench.image.directory(bench.unique('cluster')), os.path.join(bench.programs.build, 'bin'))
        self.client = Server(bench.programs, self.directory, backups=0, endpoint=','.join(
            'ipc://' + self.path(name, 'data/.knarr/knarr.sock') for name in NAMES))

    def __enter__(self):
        self.start()
        self.whole()
        return self

    def __exit__(self, *_):
        self.close()

    def command(self, *words):
        return subprocess.run([os.path.join(self.programs, 'knarr'), '--config', self.path('a/ov.conf'), *words],
                              capture_output=True, text=True)

    def write(self):
        while self.command('write', ROOT + 'probe', '--content', 'x').returncode != 0:
            time.sleep(0.02)

    def whole(self):
        """Returns the leader."""
        self.write()
        while True:
            nodes = json.loads(self.command('cluster', 'status', '--json').stdout or '{"nodes": []}')['nodes']
            leaders = [node['name'] for node in nodes if node['role'] == 'leader']
            if leaders and all(node['complete'] for node in nodes):
                return leaders[0]
            time.sleep(0.05)


def lose_leader(bench, nodes, with_etcd):
    """The seconds until the next write, and until the old leader is complete again."""
    old = nodes.whole()
    nodes.client.load('fill', bench.unique('before'), threads=32, count=100)
    nodes.stop(old)
    if with_etcd:
        nodes.stop(old, 'etcd')
    pause = seconds_of(nodes.write)
    nodes.client.load('fill', 'missed', threads=32, count=1000)
    if with_etcd:
        nodes.start_etcd(old)
    nodes.start_node(old)
    return pause, seconds_of(nodes.whole)


def switch(nodes):
    """The longest write."""
    command = threading.Thread(target=nodes.command, args=('cluster', 'switch', NAMES[NAMES.index(nodes.whole()) - 1]))
    command.start()
    times = [seconds_of(nodes.write)]
    while command.is_alive():
        times.append(seconds_of(nodes.write))
    return max(times)


def measure_failover(bench):
    def seconds(what, values):
        return Row(f'{files:,} files, {what}', values, unit=' s')

    with Nodes(bench) as nodes:
        for files in 1000, bench.many(1_000_000):
            for part in range(10):  # each call has a time limit
                nodes.client.load('fill', f'{files}/{part}', threads=100, count=files // 10, size=0)
            bench.image.quiesce()
            for what, with_etcd in ('the leader', False), ('the leader and its member of etcd', True):
                pauses, returns = zip(*(lose_leader(bench, nodes, with_etcd) for _ in range(bench.rounds(7))))
                yield seconds(f'from the death of {what} to the next write', pauses)
                yield seconds('the longest of these', [max(pauses)])
            yield seconds('a node returns after 1,000 changes, until it is complete', returns)
            yield seconds('the longest write during `cluster switch`', [switch(nodes) for _ in range(bench.rounds(7))])


class Neighbour(Nodes):
    """A further cluster on the etcd of `first`."""

    def __init__(self, bench, first, index):
        super().__init__(bench)
        self.first, self.first_port = first, first.first_port + 40 * index

    def conf_of(self, name):
        conf = super().conf_of(name)
        conf['storage']['agfs']['knarr']['cluster'].update(
            name=str(self.first_port), etcd=['http://' + self.first.address(member, 'etcd') for member in NAMES])
        return conf

    def start_etcd(self, name):
        pass


def etcd_load(nodes, seconds):
    """The percent of a core and the requests in a second, of all members together."""
    def processor_seconds(name):
        with open(f'/proc/{nodes.processes["etcd", name].pid}/stat') as stat:
            return sum(map(int, stat.read().split()[13:15])) / os.sysconf('SC_CLK_TCK')

    requests = sum(map(nodes.etcd_requests, NAMES))
    used, started = sum(map(processor_seconds, NAMES)), time.monotonic()
    time.sleep(seconds)
    used, took = sum(map(processor_seconds, NAMES)) - used, time.monotonic() - started
    return 100 * used / took, (sum(map(nodes.etcd_requests, NAMES)) - requests) / took


def measure_etcd(bench):
    def rows(what):
        time.sleep(3)  # the leases of stopped nodes end, and new nodes begin to watch
        percents, requests = zip(*(etcd_load(nodes, 10) for _ in range(bench.rounds(3))))
        for name, values, unit in ('processor time', percents, ' % of a core'), ('requests', requests, '/s'):
            yield Row(f'{name} of etcd, {what}', values, unit=unit)

    with Nodes(bench) as nodes:
        yield from rows('1 idle cluster')
        with contextlib.ExitStack() as stack:
            for index in range(1, 10):
                stack.enter_context(Neighbour(bench, nodes, index))
            yield from rows('10 idle clusters')
        for name in NAMES:
            nodes.stop(name)
        yield from rows('no cluster')

"""N1 to N4: three nodes and three members of etcd, with their default settings."""

import contextlib
import json
import os
import shutil
import statistics
import subprocess
import sys
import threading
import time

from suite.backups import seconds_of
from suite.catalog import ROOT
from suite.pairs import Row, interleave, number, row
from suite.server import Server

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


@contextlib.contextmanager
def with_two_workers(bench):
    """Over tcp with CURVE, like the nodes."""
    place, programs = bench.image.directory(bench.unique('workers')), os.path.join(bench.programs.build, 'bin')
    endpoint, keys = 'tcp://127.0.0.1:19399', os.path.join(place, 'keys')
    os.mkdir(keys)
    for name in 'server', 'b', 'c':
        subprocess.run([f'{programs}/knarr', 'access', 'keygen', f'{keys}/{name}'], check=True, capture_output=True)
    with contextlib.ExitStack() as stack:
        for name in 'bc':
            with open(f'{place}/{name}.conf', 'w') as out:
                json.dump({'server': endpoint, 'key': f'{keys}/{name}', 'server_key': f'{keys}/server', 'log_level': 'error',
                           'backup': {'name': name, 'keep_days': 0, 'backend': 'local', 'local': {'local_dir': f'{place}/{name}'}}}, out)
            worker = subprocess.Popen([f'{programs}/knarr-worker', '--config', out.name], stdout=subprocess.DEVNULL)
            stack.callback(stack.enter_context(worker).kill)
        yield stack.enter_context(Server(
            bench.programs, place, backups=0, sync={'sync_type': 'sync'},
            knarr={'worker_endpoint': endpoint, 'worker_curve_dir': keys},
            items=[{'name': name, 'backend': 'remote'} for name in 'bc']))


def n1(bench):
    def writes(server, threads):
        return lambda _: server.load('write', bench.unique('n1'), threads=threads, seconds=bench.seconds)

    with Nodes(bench) as nodes, with_two_workers(bench) as base:
        for threads in 1, 32:
            results = interleave(bench.pairs, bench.image.quiesce, writes(nodes.client, threads), writes(base, threads))
            yield row('N1', f'write 1 KiB, {threads} client{"s" * (threads > 1)}, cluster ÷ a server that waits for two workers',
                      results, number('rate'), 0.9)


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


def n2(bench):
    def seconds(what, values, target):
        return Row('N2', f'{files:,} files, {what}', values, target, at_most=True, unit=' s', ours=statistics.median(values))

    with Nodes(bench) as nodes:
        for files in 1000, bench.many(1_000_000):
            for part in range(10):  # each call has a time limit
                nodes.client.load('fill', f'{files}/{part}', threads=100, count=files // 10, size=0)
            bench.image.quiesce()
            for what, with_etcd in ('the leader', False), ('the leader and its member of etcd', True):
                pauses, returns = zip(*(lose_leader(bench, nodes, with_etcd) for _ in range(bench.rounds(7))))
                yield seconds(f'from the death of {what} to the next write', pauses, 4)
                yield seconds('the longest of these', [max(pauses)], 5)
            yield seconds('a node returns after 1,000 changes, until it is complete', returns, 10)
            yield seconds('the longest write during `cluster switch`', [switch(nodes) for _ in range(bench.rounds(7))], 1)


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


def n3(bench):
    def measure(what):
        time.sleep(3)  # the leases of stopped nodes end, and new nodes begin to watch
        percents, requests = zip(*(etcd_load(nodes, 10) for _ in range(bench.rounds(3))))
        for name, values, unit in ('processor time', percents, ' % of a core'), ('requests', requests, '/s'):
            yield Row('N3', f'{name} of etcd, {what}', values, None, unit=unit, ours=statistics.median(values))

    with Nodes(bench) as nodes:
        yield from measure('1 idle cluster')
        with contextlib.ExitStack() as stack:
            for index in range(1, 10):
                stack.enter_context(Neighbour(bench, nodes, index))
            yield from measure('10 idle clusters')
        for name in NAMES:
            nodes.stop(name)
        yield from measure('no cluster')


def pause_beside_upload(bench, nodes, source, share):
    """The longest write, if the leader dies when the standbys have this share of an upload. None: no death."""
    def has_arrived():
        sizes = []
        for name in set(NAMES) - {old}:
            with contextlib.suppress(FileNotFoundError):
                sizes += [entry.stat().st_size for entry in os.scandir(nodes.path(name, 'data/viking/.knarr-partial'))]
        return max(sizes, default=0) >= share * os.path.getsize(source)

    def write():
        while upload.is_alive():
            times.append(seconds_of(nodes.write))
            time.sleep(0.02)

    old, name, times = nodes.whole(), ROOT + bench.unique('large'), []
    upload, writer = threading.Thread(target=nodes.command, args=('put', source, name)), threading.Thread(target=write)
    upload.start()
    writer.start()
    while share is not None and upload.is_alive() and not has_arrived():
        time.sleep(0.005)
    if share is not None:
        nodes.stop(old)
    writer.join()
    if share is not None:
        nodes.start_node(old)
    nodes.whole()
    assert nodes.command('stat', name).returncode == 0, 'the command repeats the upload at the next leader'
    nodes.command('rm', name)
    for node in NAMES:
        shutil.rmtree(nodes.path(node, 'data/viking/.knarr-partial'), ignore_errors=True)
    return max(times)


def n4(bench):
    with Nodes(bench) as nodes:
        source = nodes.path('source')
        with open(source, 'wb') as out:
            for _ in range(bench.many(1024)):
                out.write(os.urandom(1 << 20))
        for what, share in ('', None), (', if the leader dies half way', 0.5), (', if the leader dies at the end', 1):
            pauses = [pause_beside_upload(bench, nodes, source, share) for _ in range(bench.rounds(3))]
            yield Row('N4', f'the longest write beside an upload of {bench.many(1024)} MiB{what}', pauses, 5, at_most=True,
                      unit=' s', ours=statistics.median(pauses))

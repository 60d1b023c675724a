"""F1: a backup in another region, against rsync and rclone, over the same link."""

import json
import os
import subprocess
import sys
import time

from suite.pairs import interleave, number, row
from suite.server import Server

sys.path.insert(0, os.path.join(os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__)))),
                                'tests', 'services'))
from regions import Regions  # noqa: E402

KIB, MIB = 1 << 10, 1 << 20
PORT = 1935
DELAY_MS, LINK_MBIT = 50, 200  # there, or back
TREE, LARGE = 10000, 512 * MIB
FAR = {'name': 'far', 'backend': 'remote'}


def f1(bench):
    with Regions('home', 'far', programs=os.path.join(bench.faulty.build, 'bin')) as net:
        net.link('home', 'far', delay_ms=DELAY_MS)
        yield from tree(bench, net)
        net.link('home', 'far', rate_mbit=LINK_MBIT)
        with bench.image_of('large') as image:  # the rounds keep 25 copies of the file
            yield from large(bench, image, net)
    yield from beside(bench)


def command(programs, place, *words):
    """Run knarr with the configuration in that directory."""
    subprocess.run([os.path.join(programs.build, 'bin', 'knarr'), *words], check=True, stdout=subprocess.DEVNULL,
                   env={**os.environ, 'OPENVIKING_CONFIG_FILE': os.path.join(place, 'ov.conf')})


class Far:
    """A server at home, whose only backup is far away, and is absent until worker()."""

    def __init__(self, programs, net, place):
        self.net, self.place, self.programs = net, place, programs
        self.server = Server(programs, place, backups=0, items=[FAR], knarr={
            'worker_endpoint': f'tcp://{net.address("home")}:{PORT}', 'worker_curve_dir': os.path.join(place, 'keys')})

    def __enter__(self):
        os.makedirs(self.path('keys'))
        for name in ('keys/server', 'key'):
            self.knarr('access', 'keygen', self.path(name))
        with self.net.inside('home'):
            self.server.__enter__()
        self.knarr('backup', 'allow', 'far', self.path('key'))
        return self

    def path(self, name):
        return os.path.join(self.place, name)

    def knarr(self, *words):
        command(self.programs, self.place, *words)

    def worker(self):
        with open(self.path('worker.conf'), 'w') as file:
            json.dump({'server': f'tcp://{self.net.address("home")}:{PORT}', 'key': self.path('key'),
                       'server_key': self.path('keys/server'),
                       'backup': {'name': 'far', 'keep_days': 0, 'backend': 'local', 'local': {'local_dir': self.path('far')}}}, file)
        return self.net.run('far', [os.path.join(self.programs.build, 'bin', 'knarr-worker'), '--config',
                                    self.path('worker.conf')], stdout=subprocess.DEVNULL)

    def __exit__(self, *_):
        self.server.__exit__()


def files(place, name, count, size):
    directory = os.path.join(place, name)
    os.makedirs(directory, exist_ok=True)
    for i in range(count):
        with open(os.path.join(directory, str(i)), 'wb') as file:
            for _ in range(0, size, MIB):
                file.write(os.urandom(min(size, MIB)))
    return directory


def moved(count, size, seconds):
    return {'rate': count / seconds, 'bytes_rate': count * size / seconds}


def by_backlog(bench, image, net, source, count, size, again=False):
    """Time a backlog, from the start of the worker until the worker has all files.
    `again`: also time further files to the connected worker, from the end of the upload."""
    def run(_):
        with Far(bench.programs, net, image.directory(bench.unique('far'))) as far:
            worker = far.worker()  # it was there before
            far.server.load('fill', 'first', count=1, drains='yes')
            worker.terminate()
            worker.wait()
            far.server.knarr('put', '-r', source, 'viking://resources/tree')
            began = time.monotonic()
            worker = far.worker()
            far.server.drain()
            result = moved(count, size, time.monotonic() - began)
            if again:
                other = files(far.place, 'other', count, size)  # the worker would reuse equal content
                far.server.knarr('put', '-r', other, 'viking://resources/again')
                began = time.monotonic()
                far.server.drain()
                result['link_rate'] = moved(count, size, time.monotonic() - began)['bytes_rate']
            worker.terminate()
            worker.wait()
            return result
    return run


def by_rsync(bench, image, net, source, count, size):
    """Copy to an rsync daemon, which is fastest because it does not encrypt."""
    def run(_):
        place = image.directory(bench.unique('rsync'))
        conf = os.path.join(place, 'conf')
        with open(conf, 'w') as file:
            file.write(f'use chroot = no\nuid = 0\ngid = 0\n[there]\npath = {place}\nread only = no\n')
        daemon = net.run('far', ['rsync', '--daemon', '--no-detach', '--port', str(PORT), '--config', conf])
        time.sleep(0.5)
        began = time.monotonic()
        net.run('home', ['rsync', '-a', source, f'rsync://{net.address("far")}:{PORT}/there/']).wait()
        seconds = time.monotonic() - began
        daemon.terminate()
        daemon.wait()
        assert len(os.listdir(os.path.join(place, os.path.basename(source)))) == count
        return moved(count, size, seconds)
    return run


def by_rclone(bench, net, source, count, size):
    def run(_):
        place = bench.image.directory(bench.unique('rclone'))
        server = net.run('far', ['rclone', 'serve', 'webdav', '--addr', f'{net.address("far")}:{PORT}', place],
                         stderr=subprocess.DEVNULL)
        time.sleep(0.5)
        began = time.monotonic()
        net.run('home', ['rclone', '--webdav-url', f'http://{net.address("far")}:{PORT}', '--transfers', '32',
                         '--checkers', '32', '--log-level', 'ERROR', 'copy', source, ':webdav:']).wait()
        seconds = time.monotonic() - began
        server.terminate()
        server.wait()
        assert len(os.listdir(place)) == count
        return moved(count, size, seconds)
    return run


def tree(bench, net):
    """rclone copies a fifth of them: 46 in a second, whether of 2,000 or of 10,000."""
    place = bench.image.directory(bench.unique('f1'))
    count = bench.many(TREE)
    few = max(1, count // 5)
    source = files(place, 'tree', count, 4 * KIB)
    title = f'{count:,} files of 4 KiB, {2 * DELAY_MS} ms there and back, rate ÷ '
    for name, base in (('rsync', by_rsync(bench, bench.image, net, source, count, 4 * KIB)),
                       ('rclone copy --transfers 32',
                        by_rclone(bench, net, files(place, 'few', few, 4 * KIB), few, 4 * KIB))):
        yield row('F1', title + name, interleave(
            bench.rounds(3), bench.image.quiesce, by_backlog(bench, bench.image, net, source, count, 4 * KIB), base),
            number('rate'), 5.0)


def large(bench, image, net):
    """How much of the link one file uses; and with the time that it takes to connect, against rsync, which leaves it
    to the kernel when it is on the disk."""
    source = files(image.path, 'large', 1, LARGE)
    link = LINK_MBIT * 1e6 / 8
    results = interleave(bench.rounds(3), image.quiesce, by_backlog(bench, image, net, source, 1, LARGE, again=True),
                         by_rsync(bench, image, net, source, 1, LARGE))
    title = f'one file of {LARGE // MIB} MiB, {2 * DELAY_MS} ms there and back'
    yield row('F1', f'{title}, with a connected worker, bytes/s ÷ {LINK_MBIT} Mbit/s', results, number('link_rate'), 0.9,
              to=lambda _: link)
    yield row('F1', f"{title}, from the worker's start, bytes/s ÷ rsync", results, number('bytes_rate'), 1.0)


def worker_beside(bench, place, name, backup):
    """On this machine, over its loopback."""
    with open(os.path.join(place, name), 'w') as file:
        json.dump({'server': f'tcp://127.0.0.1:{PORT}', 'key': os.path.join(place, 'key'),
                   'server_key': os.path.join(place, 'keys/server'), 'backup': {'name': 'far', 'keep_days': 0, **backup}}, file)
    return subprocess.Popen([os.path.join(bench.programs.build, 'bin', 'knarr-worker'), '--config', file.name],
                            stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)


def written(bench, place, server, count, size):
    """Time the writes until the backup has them, and the server's CPU for each write."""
    server.load('fill', 'first', count=1, drains='yes')
    before, began = server.cpu_seconds(), time.monotonic()
    server.load('fill', 'all', threads=16, count=count, size=size)
    server.drain()
    seconds = time.monotonic() - began
    return {'rate': count / seconds, 'cpu_us': (server.cpu_seconds() - before) * 1e6 / count}


def by_worker(bench, count, size, backup):
    def run(_):
        place = bench.image.directory(bench.unique('beside'))
        os.makedirs(os.path.join(place, 'keys'))
        for name in ('keys/server', 'key'):
            command(bench.programs, place, 'access', 'keygen', os.path.join(place, name))
        with Server(bench.programs, place, backups=0, items=[FAR], knarr={
                'worker_endpoint': f'tcp://127.0.0.1:{PORT}', 'worker_curve_dir': os.path.join(place, 'keys')}) as server:
            command(bench.programs, place, 'backup', 'allow', 'far', os.path.join(place, 'key'))
            worker = worker_beside(bench, place, 'worker', backup(place))
            try:
                return written(bench, place, server, count, size)
            finally:
                worker.terminate()
                worker.wait()
    return run


def beside(bench):
    """Measure the cost of a worker process without a network delay."""
    count = bench.many(TREE)

    def directory(place):
        return {'backend': 'local', 'local': {'local_dir': os.path.join(place, 'far')}}

    def inside(_):
        with Server(bench.programs, bench.image.directory(bench.unique('inside'))) as server:
            return written(bench, server.place, server, count, 4 * KIB)

    results = interleave(bench.rounds(5), bench.image.quiesce, by_worker(bench, count, 4 * KIB, directory), inside)
    title = f'{count:,} writes of 4 KiB and their copies, a worker on this machine ÷ a backup in the server, '
    yield row('F1', title + 'rate', results, number('rate'), 0.7)
    yield row('F1', title + "the server's CPU of each", results, number('cpu_us'), 1.0, at_most=True)

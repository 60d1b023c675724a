"""A worker in another region, beside rsync and rclone over the same link."""

import json
import os
import subprocess
import sys
import time

from suite.pairs import interleave, number, row
from suite.server import KIB, MIB, Server, files

sys.path.insert(0, os.path.join(os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__)))),
                                'tests', 'services'))
from regions import Regions  # noqa: E402

PORT = 1935
DELAY_MS, LINK_MBIT = 50, 200  # there, or back
TREE, LARGE = 10000, 512 * MIB
FAR = {'name': 'far', 'backend': 'remote'}


def measure(bench):
    with Regions('home', 'far', programs=bench.test_programs) as net:
        net.link('home', 'far', delay_ms=DELAY_MS)
        yield from tree(bench, net)
        net.link('home', 'far', rate_mbit=LINK_MBIT)
        with bench.image_of('large') as image:  # the rounds keep 25 copies of the file
            yield from large(bench, image, net)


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
    place = bench.image.directory(bench.unique('tree'))
    count = bench.many(TREE)
    few = max(1, count // 5)
    source = files(place, 'tree', count, 4 * KIB)
    title = f'{count:,} files of 4 KiB, {2 * DELAY_MS} ms there and back, rate ÷ '
    for name, base in (('rsync', by_rsync(bench, bench.image, net, source, count, 4 * KIB)),
                       ('rclone copy --transfers 32',
                        by_rclone(bench, net, files(place, 'few', few, 4 * KIB), few, 4 * KIB))):
        yield row(title + name, interleave(
            bench.rounds(3), bench.image.quiesce, by_backlog(bench, bench.image, net, source, count, 4 * KIB), base),
            number('rate'))


def large(bench, image, net):
    """How much of the link one file uses; and with the time that it takes to connect, against rsync, which leaves it
    to the kernel when it is on the disk."""
    source = files(image.path, 'large', 1, LARGE)
    link = LINK_MBIT * 1e6 / 8
    results = interleave(bench.rounds(3), image.quiesce, by_backlog(bench, image, net, source, 1, LARGE, again=True),
                         by_rsync(bench, image, net, source, 1, LARGE))
    title = f'one file of {LARGE // MIB} MiB, {2 * DELAY_MS} ms there and back'
    yield row(f'{title}, with a connected worker, bytes/s ÷ {LINK_MBIT} Mbit/s', results, number('link_rate'),
              to=lambda _: link)
    yield row(f"{title}, from the worker's start, bytes/s ÷ rsync", results, number('bytes_rate'))

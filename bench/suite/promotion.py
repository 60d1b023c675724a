"""The two pauses of a promotion, with a disk and with a bucket.

A move without knarr's promotion is `rclone sync` beside the server, a stop, and `rclone sync` again. So the planned pause
stands beside that second run. It finds no change here, which is its best case. A promotion after a loss stands beside
`knarr recover`. A promotion uses its backup up, so each round fills a new one, and no round is discarded.
"""

import concurrent.futures
import contextlib
import json
import os
import shutil
import subprocess
import time

from suite.bucket import Ceph, rclone
from suite.pairs import row
from suite.server import MOST_SECONDS, ROOT, Server

FILES, DIRECTORY_FILES = 100_000, 1000


class Disk:
    title = 'a disk'

    def __init__(self, bench):
        self.bench = bench

    def item(self, name):
        return {'backend': 'local', 'local': {'local_dir': self.bench.image.directory(name)}}

    def sync(self, tree):
        subprocess.run(['rclone', 'sync', '--log-level', 'ERROR', tree, self.bench.image.directory('by-rclone')], check=True)


class Bucket:
    title = 'a bucket'

    def __init__(self, store):
        self.store = store

    def item(self, name):
        return {'backend': 's3', 's3': {'bucket': self.store.bucket, 'endpoint': self.store.url, 'prefix': name,
                                        'access_key': self.store.key, 'secret_key': self.store.secret}}

    def sync(self, tree):
        """Without --checksum, rclone would send a request for each object's time."""
        words, environment = rclone(self.store, 'sync', '--checksum', '--fast-list', '--transfers', '32', tree,
                                    f'store:{self.store.bucket}/by-rclone')
        subprocess.run(words, env=environment, check=True)


def measure_disk(bench):
    yield from pauses(bench, Disk(bench))


def measure_bucket(bench):
    with Ceph() as store:
        yield from pauses(bench, Bucket(store))


def seconds_of(bench, act):
    bench.image.quiesce()
    began = time.monotonic()
    act()
    return time.monotonic() - began


def command(server, *words):
    """Run a command that needs ov.conf. The next start takes the settings that it leaves."""
    file = os.path.join(server.place, 'ov.conf')
    subprocess.run([os.path.join(server.programs.build, 'bin', 'knarr'), '--config', file, *words], check=True,
                   stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, timeout=MOST_SECONDS)
    with open(file) as text:
        server.configuration = json.load(text)


def filled_server(bench, target, tree):
    """Return a stopped server whose backup `new` has a copy of the tree."""
    name = bench.unique('promotion')
    server = Server(bench.programs, bench.image.directory(name), backups=0, items=[{'name': 'new', 'keep_days': 0, **target.item(name + '-new')}])
    with server:
        server.knarr('put', '-r', tree, ROOT + 'tree')
        server.drain()
    return server


def longest_write(server, other):
    """Write until the other work is done. A client that cannot connect tries again."""
    longest, answered = 0, time.monotonic()
    while not other.done():
        with contextlib.suppress(subprocess.CalledProcessError):
            server.knarr('write', ROOT + 'probe', '--content', 'x')
            longest, answered = max(longest, time.monotonic() - answered), time.monotonic()
    other.result()
    return max(longest, time.monotonic() - answered)


def planned_pause(bench, server):
    with server, concurrent.futures.ThreadPoolExecutor() as pool:
        server.drain()
        bench.image.quiesce()
        return longest_write(server, pool.submit(command, server, 'promote', 'new', '--yes'))


def after_a_loss(bench, server, *words):
    """Lose the workspace, and return the time from the command to the first file that a client has read."""
    with contextlib.ExitStack() as running:
        def come_back():
            command(server, *words)
            running.enter_context(server).knarr('read', ROOT + 'tree/0/0')

        shutil.rmtree(server.workspace)
        seconds = seconds_of(bench, come_back)
        server.drain()
    return seconds


def create_tree(bench, files):
    tree = bench.image.directory(bench.unique('tree'))
    for i in range(files):
        directory = f'{tree}/{i // DIRECTORY_FILES}'
        if i % DIRECTORY_FILES == 0:
            os.mkdir(directory)
        with open(f'{directory}/{i}', 'wb', buffering=0) as out:
            out.write(b'%015d\n' % i * 64)
    return tree


def pauses(bench, target):
    files = bench.many(FILES)
    tree = create_tree(bench, files)
    planned, losses = [], []
    target.sync(tree)
    for _ in range(bench.rounds(3)):
        server = filled_server(bench, target, tree)
        planned.append((planned_pause(bench, server), seconds_of(bench, lambda: target.sync(tree))))
        server = filled_server(bench, target, tree)
        recovery = after_a_loss(bench, server, 'recover')
        losses.append((after_a_loss(bench, server, 'promote', 'new', '--yes'), recovery))
    title = f'{files:,} files on {target.title}, seconds'
    yield row(f'{title} of the longest write during `knarr promote` ÷ the second `rclone sync`', planned, float)
    yield row(f'{title} from `knarr promote` after a loss to the first read ÷ the same with `knarr recover`', losses, float)

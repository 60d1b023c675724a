"""S1 to S3: an object store, against common S3 clients; all with the same server."""

import json
import os
import resource
import socket
import subprocess
import sys
import time

from suite.pairs import Row, interleave, number, row
from suite.server import Server

sys.path.insert(0, os.path.join(os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__)))),
                                'tests', 'services'))
from proxy import Proxy  # noqa: E402
from services import Ceph  # noqa: E402

KIB, MIB = 1 << 10, 1 << 20
COUNTS = {1: 600, 16: 1500, 64: 1500}  # by how many are under way
LARGE, TREE = 256 * MIB, 10000
SLOW_SECONDS = 0.1  # for each request of a slow service


def s1(bench):
    place = bench.image.directory(bench.unique('s1'))
    with Ceph() as store:
        for at_once, count in COUNTS.items():
            yield from small(bench, store, place, at_once, count)
    with Ceph() as store:  # the first store is full of replaced objects
        yield backlog(bench, store, place)


def s2(bench):
    place = bench.image.directory(bench.unique('s2'))
    with Ceph() as store:
        yield from large(bench, store, place)


def s3(bench):
    place = bench.image.directory(bench.unique('s3'))
    with Ceph() as store:
        for at_once in 1, 16, 64:
            yield primary(bench, store, place, at_once)
        yield far_away(bench, store, place)
    yield start_beside_dead_bucket(bench, place)


def cpu_seconds():
    """Return the CPU time of all children that have ended."""
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    return used.ru_utime + used.ru_stime


def timed(words, environment=None, count=1, size=0):
    before, began = cpu_seconds(), time.monotonic()
    subprocess.run(words, env=environment, check=True, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL,
                   stderr=subprocess.PIPE)
    seconds = time.monotonic() - began
    return {'rate': count / seconds, 'bytes_rate': size / seconds, 'cpu_us': (cpu_seconds() - before) * 1e6 / count}


def rclone(store, *words):
    names = {'TYPE': 's3', 'PROVIDER': 'Ceph', 'ENDPOINT': store.url, 'ACCESS_KEY_ID': store.key,
             'SECRET_ACCESS_KEY': store.secret}
    environment = {**os.environ, **{'RCLONE_CONFIG_STORE_' + name: value for name, value in names.items()}}
    environment.pop('AWS_CA_BUNDLE', None)  # rclone 1.60 fails with this variable
    return ['rclone', '--s3-no-check-bucket', '--log-level', 'ERROR', *words], environment


def s3cmd(store, *words):
    host = store.url.split('//')[1]
    return ['s3cmd', '--config', '/dev/null', '--access_key', store.key, '--secret_key', store.secret, '--host', host,
            '--host-bucket', host, '--no-ssl', '--no-progress', '--quiet', '--recursive', '--force', *words]


def files(place, name, count, size):
    directory = os.path.join(place, name)
    os.makedirs(directory, exist_ok=True)
    for i in range(count):
        with open(os.path.join(directory, str(i)), 'wb') as file:
            file.write(os.urandom(size) if size <= MIB else os.urandom(MIB) * (size // MIB))
    return directory


def curl(store, place, at_once, transfers, check='fail'):
    """Return a command for many transfers in one process: the rate of libcurl alone.  Without the check, any answer will do."""
    config = os.path.join(place, 'curl')
    with open(config, 'w') as file:
        file.write('next\n'.join(
            f'silent\n{check}\naws-sigv4 = "aws:amz:us-east-1:s3"\nuser = "{store.key}:{store.secret}"\n'
            f'header = "x-amz-content-sha256: UNSIGNED-PAYLOAD"\n{transfer}\n' for transfer in transfers))
    return ['curl', '--parallel', '--parallel-immediate', '--parallel-max', str(at_once), '--config', config]


def ours(bench, what, **options):
    program = os.path.join(bench.programs.build, 'bench', 'objects')
    return [program, what, *(word for name, value in options.items() for word in ('--' + name, str(value)))]


def small(bench, store, place, at_once, count):
    source = files(place, f'small{count}', count, KIB)
    got = files(place, f'got{at_once}', 0, 0)  # rclone and s3cmd must write somewhere
    keys = f'curl{at_once}'

    def put_by_curl(_):
        return timed(curl(store, place, at_once, [
            f'upload-file = "{source}/{i}"\nurl = "{store.url}/knarr/{keys}/{i}"' for i in range(count)]), count=count)

    def get_by_curl(_):
        return timed(curl(store, place, at_once, [
            f'output = "/dev/null"\nurl = "{store.url}/knarr/{keys}/{i}"' for i in range(count)]), count=count)

    def put_by_rclone(_):
        words, environment = rclone(store, 'copy', '--ignore-times', '--transfers', str(at_once), source,
                                    f'store:knarr/rclone{at_once}')
        return timed(words, environment, count)

    def get_by_rclone(_):
        words, environment = rclone(store, 'copy', '--ignore-times', '--transfers', str(at_once),
                                    f'store:knarr/rclone{at_once}', got)
        return timed(words, environment, count)

    def put_by_s3cmd(_):
        return timed(s3cmd(store, 'put', source + '/', 's3://knarr/s3cmd/'), count=count)

    def get_by_s3cmd(_):
        return timed(s3cmd(store, 'get', 's3://knarr/s3cmd/', got + '/'), count=count)

    def put(_):
        return timed(ours(bench, 'put', place=f'ours{at_once}', count=count, copies=at_once, size=KIB),
                     store.environment(), count)

    def get(_):
        return timed(ours(bench, 'get', place=f'ours{at_once}', count=count, copies=at_once, size=KIB),
                     store.environment(), count)

    pairs = bench.rounds(5)
    title = f'1 KiB objects, {at_once} at once, '
    by_curl = interleave(pairs, bench.image.quiesce, put, put_by_curl)
    yield row('S1', f'put {title}rate ÷ curl', by_curl, number('rate'), 1.0)
    yield row('S1', f'put {title}CPU of each ÷ curl', by_curl, number('cpu_us'), 1.0, at_most=True)
    yield row('S1', f'put {title}rate ÷ rclone', interleave(pairs, bench.image.quiesce, put, put_by_rclone),
              number('rate'), 1.0)
    by_curl = interleave(pairs, bench.image.quiesce, get, get_by_curl)
    yield row('S1', f'get {title}rate ÷ curl', by_curl, number('rate'), 1.0)
    yield row('S1', f'get {title}CPU of each ÷ curl', by_curl, number('cpu_us'), 1.0, at_most=True)
    yield row('S1', f'get {title}rate ÷ rclone', interleave(pairs, bench.image.quiesce, get, get_by_rclone),
              number('rate'), 1.0)
    if at_once == 1:  # s3cmd cannot do more
        yield row('S1', f'put {title}rate ÷ s3cmd', interleave(pairs, bench.image.quiesce, put, put_by_s3cmd),
                  number('rate'), 1.0)
        yield row('S1', f'get {title}rate ÷ s3cmd', interleave(pairs, bench.image.quiesce, get, get_by_s3cmd),
                  number('rate'), 1.0)


def large(bench, store, place):
    source = files(place, 'large', 4, LARGE // 4)

    def put_by_curl(_):
        return timed(curl(store, place, 4, [
            f'upload-file = "{source}/{i}"\nurl = "{store.url}/knarr/large/{i}"' for i in range(4)]), size=LARGE)

    def get_by_curl(_):
        return timed(curl(store, place, 4, [
            f'output = "/dev/null"\nurl = "{store.url}/knarr/large/{i}"' for i in range(4)]), size=LARGE)

    def reported(what, **options):
        done = subprocess.run(ours(bench, what, place='large', count=1, size=LARGE, **options),
                              env=store.environment(), check=True, stdout=subprocess.PIPE)
        return json.loads(done.stdout)  # without the time for generating the content

    def put(_):
        return reported('put', copies=1)

    def get(_):
        return reported('get', copies=4, piece=MIB)  # as the server does for a client

    def quiesce():
        """Collect replaced objects, which would stay for hours and fill the store."""
        store.run('radosgw-admin', '-n', 'client.rgw', 'gc', 'process', '--include-all')
    results = interleave(bench.pairs, quiesce, put, put_by_curl)
    yield row('S2', 'put one object of 256 MiB, bytes/s ÷ four curls with a quarter each', results,
              number('bytes_rate'), 0.9)
    yield row('S2', 'put one object of 256 MiB, CPU time ÷ curl, which hashes nothing', results,
              number('cpu_us'), 2.0, at_most=True)
    yield row('S2', 'get 256 MiB in pieces of 1 MiB, bytes/s ÷ four curls with a quarter each',
              interleave(bench.pairs, lambda: None, get, get_by_curl), number('bytes_rate'), 0.9)


def backlog(bench, store, place):
    """Time the backlog after an outage of the store, against a copy of the same tree."""
    count = bench.many(TREE)
    source = files(place, 'tree', count, KIB)

    def copy(i):
        words, environment = rclone(store, 'copy', '--transfers', '32', source, f'store:knarr/tree{i}')
        return timed(words, environment, count)

    def drain(i):
        where = bench.image.directory(bench.unique('backlog'))
        settings = {'name': 'store', 'backend': 's3', 's3': {
            'bucket': store.bucket, 'endpoint': store.url, 'access_key': store.key, 'secret_key': store.secret,
            'prefix': f'backlog{i}'}}
        store.kill('client.rgw')
        with Server(bench.programs, where, backups=0, items=[settings], knarr={'breaker_max_ms': 200}) as server:
            server.knarr('put', '-r', source, 'viking://resources/tree')
            store.start_gateway()
            began = time.monotonic()
            server.drain()
            return {'rate': count / (time.monotonic() - began)}
    return row('S1', f'a backlog of {count:,} files of 1 KiB, rate ÷ rclone copy --transfers 32',
               interleave(bench.rounds(3), bench.image.quiesce, drain, copy), number('rate'), 1.0)


def in_bucket(bench, store, place, prefix):
    return Server(bench.programs, os.path.join(place, prefix), backups=0, primary={'backend': 's3', 's3': {
        'bucket': store.bucket, 'endpoint': store.url, 'access_key': store.key, 'secret_key': store.secret,
        'prefix': prefix}})


def far_away(bench, store, place):
    """Measure whether clients of a slow store wait for each other."""
    def slowly(ask):
        time.sleep(SLOW_SECONDS)
        return ask()

    with Proxy(store) as slow, in_bucket(bench, slow, place, 'far') as server:
        def write(threads):
            return lambda i: server.load('write', 'new', threads=threads, size=KIB, tag=f'{threads}-{i}',
                                         seconds=3 * bench.seconds)
        write(1)('first')  # the directory is known then
        slow.choose_fault = lambda method, path: slowly
        results = interleave(bench.rounds(3), bench.image.quiesce, write(16), write(1))
        slow.choose_fault = lambda method, path: None
        return row('S3', 'the primary in a bucket that takes 100 ms for each request, 16 clients ÷ 1 client',
                   results, number('rate'), 14)


def start_beside_dead_bucket(bench, place):
    """The service of a backup accepts connections, and never answers."""
    with socket.create_server(('127.0.0.1', 0)) as silent:
        dead = {'name': 'dead', 'backend': 's3', 's3': {
            'bucket': 'knarr', 'endpoint': 'http://127.0.0.1:%d' % silent.getsockname()[1],
            'access_key': 'key', 'secret_key': 'secret'}}
        seconds = []
        for i in range(bench.rounds(3) + 1):
            bench.image.quiesce()
            with Server(bench.programs, os.path.join(place, 'dead'), backups=0, items=[dead]) as server:
                seconds.append(server.start_seconds)
                server.load('write', 'new', size=KIB, tag=i, count=100)  # a backlog for the next start
    return Row('S3', 'a start, while the bucket of a backup does not answer', seconds[1:], 0.5, at_most=True,
               unit=' s')


def primary(bench, store, place, at_once):
    """Files of 1 KiB to a server that keeps them there, against what OpenViking asks of the store for each: for the file
    HEAD, LIST, HEAD and PUT, and GET and PUT of the next number and twice of the directory's log."""
    count = 100 if at_once == 1 else 500
    source = files(place, f'written{count}', count, KIB)
    bucket = f'{store.url}/{store.bucket}/'

    def ask(i):
        transfers = []
        for n in range(count):
            key = f'asked{at_once}-{i}/{n}'
            head, put = f'head\noutput = "/dev/null"\nurl = "{bucket}{key}"', f'upload-file = "{source}/{n}"\nurl = "{bucket}'
            transfers += [head, f'output = "/dev/null"\nurl = "{bucket[:-1]}?list-type=2&max-keys=1&prefix={key}%2F"',
                          head, put + key + '"']
            for book in 'next', 'log', 'log':
                transfers += [f'output = "/dev/null"\nurl = "{bucket}{book}"', put + book + '"']
        return timed(curl(store, place, at_once, transfers, check=''), count=count)

    with in_bucket(bench, store, place, f'primary{at_once}') as server:
        def write(i):
            return server.load('write', 'new', threads=at_once, size=KIB, tag=i, seconds=2 * bench.seconds)
        return row('S3', f'the primary in a bucket, {at_once} at once, writes of 1 KiB ÷ all that OpenViking asks for one, '
                   'by curl', interleave(bench.rounds(5), bench.image.quiesce, write, ask), number('rate'), 1.0)

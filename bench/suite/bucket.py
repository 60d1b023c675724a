"""knarr's client for object stores, beside curl, rclone and s3cmd with the same Ceph."""

import json
import os
import resource
import subprocess
import sys
import time

from suite.pairs import interleave, number, row
from suite.server import KIB, MIB, Server, files

sys.path.insert(0, os.path.join(os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__)))),
                                'tests', 'services'))
from services import Ceph  # noqa: E402

COUNTS = {1: 600, 16: 1500, 64: 1500}  # by how many are under way
LARGE, TREE = 256 * MIB, 10000


def measure(bench):
    place = bench.image.directory(bench.unique('bucket'))
    with Ceph() as store:
        for at_once, count in COUNTS.items():
            yield from small(bench, store, place, at_once, count)
    with Ceph() as store:  # the first store is full of replaced objects
        yield backlog(bench, store, place)
    with Ceph() as store:
        yield from large(bench, store, place)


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


def curl(store, place, at_once, transfers):
    """Return a command for many transfers in one process: the rate of libcurl alone."""
    config = os.path.join(place, 'curl')
    with open(config, 'w') as file:
        file.write('next\n'.join(
            f'silent\nfail\naws-sigv4 = "aws:amz:us-east-1:s3"\nuser = "{store.key}:{store.secret}"\n'
            f'header = "x-amz-content-sha256: UNSIGNED-PAYLOAD"\n{transfer}\n' for transfer in transfers))
    return ['curl', '--parallel', '--parallel-immediate', '--parallel-max', str(at_once), '--config', config]


def ours(bench, what, **options):
    program = os.path.join(bench.programs.build, 'bench', 'bucket')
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
    yield row(f'put {title}rate ÷ curl', by_curl, number('rate'))
    yield row(f'put {title}CPU of each ÷ curl', by_curl, number('cpu_us'))
    yield row(f'put {title}rate ÷ rclone', interleave(pairs, bench.image.quiesce, put, put_by_rclone),
              number('rate'))
    by_curl = interleave(pairs, bench.image.quiesce, get, get_by_curl)
    yield row(f'get {title}rate ÷ curl', by_curl, number('rate'))
    yield row(f'get {title}CPU of each ÷ curl', by_curl, number('cpu_us'))
    yield row(f'get {title}rate ÷ rclone', interleave(pairs, bench.image.quiesce, get, get_by_rclone),
              number('rate'))
    if at_once == 1:  # s3cmd cannot do more
        yield row(f'put {title}rate ÷ s3cmd', interleave(pairs, bench.image.quiesce, put, put_by_s3cmd),
                  number('rate'))
        yield row(f'get {title}rate ÷ s3cmd', interleave(pairs, bench.image.quiesce, get, get_by_s3cmd),
                  number('rate'))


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
    yield row('put one object of 256 MiB, bytes/s ÷ four curls with a quarter each', results,
              number('bytes_rate'))
    yield row('put one object of 256 MiB, CPU time ÷ curl, which hashes nothing', results,
              number('cpu_us'))
    yield row('get 256 MiB in pieces of 1 MiB, bytes/s ÷ four curls with a quarter each',
              interleave(bench.pairs, lambda: None, get, get_by_curl), number('bytes_rate'))


def backlog(bench, store, place):
    """Time the backlog after an outage of the store, against a copy of the same tree."""
    count = bench.many(TREE)
    source = files(place, 'tree', count, KIB)

    def copy(i):
        words, environment = rclone(store, 'copy', '--transfers', '32', source, f'store:knarr/tree{i}')
        return timed(words, environment, count)

    def drain(i):
        where = bench.image.directory(bench.unique('backlog'))
        settings = {'name': 'store', 'backend': 's3', 'keep_days': 0, 's3': {
            'bucket': store.bucket, 'endpoint': store.url, 'access_key': store.key, 'secret_key': store.secret,
            'prefix': f'backlog{i}'}}
        store.kill('client.rgw')
        with Server(bench.programs, where, backups=0, items=[settings], knarr={'breaker_max_ms': 200}) as server:
            server.knarr('put', '-r', source, 'viking://resources/tree')
            store.start_gateway()
            began = time.monotonic()
            server.drain()
            return {'rate': count / (time.monotonic() - began)}
    return row(f'a backlog of {count:,} files of 1 KiB, rate ÷ rclone copy --transfers 32',
               interleave(bench.rounds(3), bench.image.quiesce, drain, copy), number('rate'))

"""The S3 API. Small writes against Ceph's gateway, small reads against nginx, and a large
object against a copy with a hash. Every request has a signature."""

import hashlib
import json
import os
import re
import shlex
import sys
import time

from suite.bucket import Ceph
from suite.image import call
from suite.pairs import interleave, number, row
from suite.server import MIB, Server
from suite.webdav import Nginx, children, wrk
from services import Service  # suite.bucket has added its directory

BODY = b'0123456789abcde\n' * 64  # as in http.lua
THREADS = 2  # of wrk
MOST_PUTS = 30_000  # of one thread in a second
MANY_OBJECTS = 2000
# A client with a large buffer. curl would limit the rate.
DOWNLOAD = '''
import http.client, json, sys
port, path, headers = json.loads(sys.argv[1])
connection = http.client.HTTPConnection('127.0.0.1', port)
connection.request('GET', path, headers=headers)
answer, piece = connection.getresponse(), memoryview(bytearray(1 << 20))
while length := answer.readinto(piece):
    sys.stdout.buffer.write(piece[:length])
'''


class S3Api(Server, Service):
    """A server with the S3 API on a free port, and one bucket."""

    key, secret = 'bench', 'the-secret-of-the-bench'

    def __init__(self, programs, place, **options):
        super().__init__(programs, place, **options)
        self.configuration['s3_api'] = {'listen': '127.0.0.1:0', 'keys': [
            {'access_key': self.key, 'secret_key': self.secret, 'buckets': ['*']}]}

    def __enter__(self):
        super().__enter__()
        until = time.monotonic() + 60
        while not (found := re.search(r's3_ready url=\S+:(\d+)', open(self.log).read())):
            if time.monotonic() > until:
                self.__exit__()
                raise RuntimeError('there is no S3 API: ' + open(self.log).read()[-2000:])
            time.sleep(0.005)
        self.port = int(found[1])
        self.gateway = children(self.process.pid)[0]
        self.ask('PUT', '/' + self.bucket)
        return self


def head(store, method, path, body=b''):
    """One line for http.lua."""
    headers = store.signed(method, path, digest=hashlib.sha256(body).hexdigest())
    if body:
        headers['content-length'] = len(body)
    lines = [f'{method} {path} HTTP/1.1', *(f'{name}: {value}' for name, value in headers.items())]
    return '\t'.join(lines) + '\t\t\n'


def requests(bench, heads):
    """The files for http.lua; `heads` gives the lines for a thread."""
    name = os.path.join(bench.image.directory('requests'), 'heads')
    for thread in range(THREADS):
        with open(f'{name}.{thread}', 'w') as out:
            out.writelines(heads(thread))
    return name


def measure(bench):
    with S3Api(bench.programs, bench.image.directory(bench.unique('s3-reads'))) as server:
        yield from small_reads(bench, server)
    with Ceph() as ceph:
        for backups, title in (0, 'one copy each'), (1, 'with a backup'):
            place = bench.image.directory(bench.unique('s3-writes'))
            with S3Api(bench.programs, place, backups=backups) as server:
                yield small_writes(bench, server, ceph, title)
    place = bench.image.directory(bench.unique('s3-large'))
    with S3Api(bench.programs, place, backups=0) as server:
        yield from large(bench, server, place)


def small_reads(bench, server):
    """nginx gets the same requests, and does not check the signature. The gateway's cache holds
    one object, but not many objects that are read in turn."""
    paths = [f'/{server.bucket}/small-{n}' for n in range(MANY_OBJECTS)]
    for path in paths:
        server.ask('PUT', path, body=BODY)
    server.drain()
    bench.image.quiesce()
    root = os.path.join(server.workspace, 'viking/default/buckets')
    with Nginx(bench.image.directory(bench.unique('nginx')), root) as nginx:
        def get(url, pids, clients, count):
            return lambda _: wrk(
                url, 'signed-get',
                requests(bench, lambda _: (head(server, 'GET', path) for path in paths[:count])),
                clients=clients, seconds=bench.seconds, pids=pids)

        for clients, count, title in ((16, 1, '16 clients'), (1, 1, '1 client'),
                                     (16, len(paths), f'16 clients, {len(paths):,} objects')):
            results = interleave(bench.pairs, lambda: None,
                                 get(server.url, [server.gateway], clients, count),
                                 get(nginx.url, nginx.workers, clients, count))
            yield row(f'GetObject of 1 KiB, {title}, rate ÷ nginx', results, number('rate'))


def small_writes(bench, server, ceph, title):
    """New keys. knarr writes durably to a disk; Ceph keeps one copy in memory."""
    count, prefix = MOST_PUTS * max(1, round(bench.seconds)), bench.unique('new')

    def put(store):
        def side(i):
            heads = requests(bench, lambda thread: (
                head(store, 'PUT', f'/{store.bucket}/{prefix}/{i}-{thread}-{n}', BODY)
                for n in range(count)))
            server.drain()
            bench.image.quiesce()
            return wrk(store.url, 'signed-put', heads, clients=16, seconds=bench.seconds)
        return side

    return row(f"PutObject of 1 KiB, 16 clients, {title}, rate ÷ Ceph's gateway",
               interleave(bench.pairs, lambda: None, put(server), put(ceph)), number('rate'))


def large(bench, server, place):
    """The hash is MD5, as in the ETag. An upload is durable, so its baseline ends with an
    fsync."""
    mebibytes = bench.many(1024)
    source, copy = os.path.join(place, 'source'), os.path.join(place, 'copy')
    call('dd', 'if=/dev/urandom', 'of=' + source, 'bs=1M', f'count={mebibytes}', 'status=none')
    md5 = call('md5sum', source, capture_output=True).stdout.split()[0]
    path = f'/{server.bucket}/large'

    def curl(method, *words):
        headers = [f'-H{name}: {value}' for name, value in server.signed(method, path).items()]
        return shlex.join(['curl', '-sSf', *headers, *words, server.url + path])

    def timed(command):
        began = time.monotonic()
        text = call('sh', '-c', command, capture_output=True).stdout
        seconds = time.monotonic() - began
        if md5 not in text:
            raise RuntimeError(f'{command}: the MD5 is wrong: {text}')
        return {'bytes_rate': mebibytes * MIB / seconds}

    def quiesce():
        call('rm', '-f', copy)
        bench.image.quiesce()

    def quiesce_without_object():
        server.ask('DELETE', path)
        quiesce()

    def compare(what, before, ours, theirs):
        results = interleave(bench.rounds(5), before, lambda _: timed(ours), lambda _: timed(theirs))
        return row(what, results, number('bytes_rate'))

    put, get, size = curl('PUT', '-i', '-T', source), curl('GET'), f'{mebibytes:,} MiB'
    md5sum, sync = shlex.join(['md5sum', copy]), shlex.join(['sync', copy])
    copied = f'{shlex.join(["cp", source, copy])} && {md5sum}'
    yield compare(f'PutObject of {size}, bytes/s ÷ cp, md5sum, fsync', quiesce_without_object, put,
                  f'{copied} && {sync}')
    timed(put)
    kept = f'> {shlex.quote(copy)} && {md5sum}'
    download = shlex.join([sys.executable, '-c', DOWNLOAD,
                           json.dumps([server.port, path, server.signed('GET', path)])])
    yield compare(f'GetObject of {size} into a file, md5sum, bytes/s ÷ cp, md5sum', quiesce,
                  f'{download} {kept}', copied)
    yield compare(f'GetObject of {size} by curl into a file, md5sum, bytes/s ÷ cp, md5sum', quiesce,
                  f'{get} {kept}', copied)
    root = os.path.join(server.workspace, 'viking/default/buckets')
    with Nginx(bench.image.directory(bench.unique('nginx')), root) as nginx:
        yield compare(f'GetObject of {size} by curl into a file, md5sum, bytes/s ÷ nginx', quiesce,
                      f'{get} {kept}', f'curl -sSf {nginx.url}{path} {kept}')

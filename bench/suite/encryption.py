"""E1: what encryption at rest costs.  E2: which threads pay for a large file."""

import os
import subprocess

from suite.pairs import Row, interleave, number, row
from suite.server import Server

KIB, MIB, GIB = 1 << 10, 1 << 20, 1 << 30
SEGMENT = 64 * KIB
BACKUPS, BODIES, RUNS = 8, 100, 3


def e1(bench):
    yield cipher_rate(bench)
    yield from writes(bench)
    yield encryptions(bench)
    yield parts(bench)


def openssl_speed(_):
    """Bytes a second, of the last line: AES-256-GCM 4345678.90k"""
    done = subprocess.run(['openssl', 'speed', '-elapsed', '-seconds', '1', '-bytes', str(SEGMENT),
                           '-evp', 'aes-256-gcm'], check=True, capture_output=True, text=True)
    return {'bytes_rate': float(done.stdout.split()[-1].rstrip('k')) * 1000}


def cipher_rate(bench):
    results = interleave(
        bench.pairs, bench.image.quiesce,
        lambda _: bench.programs.run('encrypt', size=MIB, seconds=1), openssl_speed)
    return row('E1', 'encrypt 1 MiB in segments of 64 KiB, bytes/s ÷ openssl speed', results,
               number('bytes_rate'), 0.9)


def writes(bench):
    places = [bench.image.directory(bench.unique('e1')) for _ in range(2)]
    with Server(bench.programs, places[0], encrypted=True) as encrypted, \
            Server(bench.programs, places[1]) as plain:
        for threads in 1, 8:
            def write(server):
                return lambda i: server.load('write', 'new', threads=threads, size=MIB,
                                             seconds=bench.seconds, tag=f'{threads}-{i}',
                                             drains='yes')
            results = interleave(bench.pairs, bench.image.quiesce, write(encrypted), write(plain))
            yield row('E1', f'write 1 MiB, {threads} client{"s" * (threads > 1)}, rate encrypted ÷ '
                      'plain', results, number('rate'), 0.8)


def encryptions(bench):
    """Count the encrypted bytes for each written byte."""
    none = [bytes_encrypted(bench, 0) / (BODIES * MIB) for _ in range(RUNS)]
    many = [bytes_encrypted(bench, BACKUPS) / (BODIES * MIB) for _ in range(RUNS)]
    return Row('E1', f'times that a body of 1 MiB is encrypted, N = {BACKUPS}', many, 1.01,
               at_most=True, ours=max(many), base=max(none))


def bytes_encrypted(bench, backups):
    place = bench.image.directory(bench.unique('encrypted'))
    count_file = os.path.join(place, 'encrypted')
    counting = {'LD_PRELOAD': os.path.join(bench.programs.build, 'bench', 'libencrypted_bytes.so'),
                'KNARR_ENCRYPTED_BYTES': count_file}
    with Server(bench.programs, place, backups=backups, encrypted=True,
                environment=counting) as server:
        server.load('write', 'new', count=BODIES, size=MIB, drains='yes' if backups else 'no')
    with open(count_file) as counted:
        return int(counted.read())


def parts(bench):
    place = bench.image.directory(bench.unique('parts'))
    sizes = {'small': 16 * MIB, 'large': GIB}
    with Server(bench.programs, place, backups=0, encrypted=True) as server:
        for name, size in sizes.items():
            file = os.path.join(place, name)
            with open(file, 'wb') as out:
                out.truncate(size)
            server.knarr('put', file, f'viking://resources/{name}')
            os.unlink(file)

        def read(name):
            return lambda _: server.load('part', name, size=SEGMENT, files=sizes[name],
                                         seconds=bench.seconds)
        results = interleave(bench.pairs, bench.image.quiesce, read('large'), read('small'))
    return row('E1', 'read 64 KiB anywhere in 1 GiB, encrypted, time ÷ in 16 MiB', results,
               number('p50_us'), 1.1, at_most=True)


def e2(bench):
    source = os.path.join(bench.image.directory(bench.unique('e2')), 'source')
    with open(source, 'wb') as out:
        out.write(os.urandom(MIB) * 256)

    def put(server, i):
        with open(source, 'r+b') as out:  # a backup does not pull content that it has already
            out.write(os.urandom(16))
        server.knarr('put', source, f'viking://resources/{i}')
        server.drain()

    def get(server, i):
        server.knarr('get', f'viking://resources/{i}', source + '.copy')
        os.unlink(source + '.copy')

    places = [bench.image.directory(bench.unique('e2')) for _ in range(2)]
    with Server(bench.programs, places[0], backups=3, encrypted=True) as encrypted, \
            Server(bench.programs, places[1], backups=3) as plain:
        puts, gets = [interleave(bench.rounds(5), bench.image.quiesce, thread_times(encrypted, work),
                                 thread_times(plain, work)) for work in (put, get)]
    yield from thread_rows('put 256 MiB, N = 3', puts, {'reader': 1.5, 'journal': None, 'backup': None})
    yield from thread_rows('get 256 MiB', gets, {'reader': None})


def thread_times(server, work):
    def side(i):
        before = server.thread_cpu_ms()
        work(server, i)
        return server.thread_cpu_ms() - before
    return side


def thread_rows(title, results, targets):
    def total(times):
        return sum(times.values())

    for name, target in targets.items():
        yield row('E2', f'{title}, CPU ms of `{name}`, encrypted ÷ plain', results, number(name), target,
                  at_most=True)
    yield row('E2', f'{title}, CPU ms of all threads, encrypted ÷ plain', results, total, None, at_most=True)
    yield row('E2', f'{title}, encrypted, CPU ms of `encryption-pool` ÷ all threads',
              [(ours, ours) for ours, _ in results], number('encryption-pool'), None, to=total)

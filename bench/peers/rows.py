"""The workloads.  The functions in WORKLOADS, at the end, each measure some rows of the table."""

import base64
import collections
import hashlib
import os
import re
import shutil
import statistics
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from machine import (DISK, KIB, MIB, WORK, Failed, checked, clock, drop_caches, is_late, load, read, run, scaled, sync,
                     without_flushes)
from s3 import S3, element
from systems import but, servers
from table import warn, turns


def puts(title, systems, size, clients, count, rounds=None, seconds=1):
    def measure(system, turn):
        keys = dict(prefix=f'put-{size}-{clients}-{turn}', size=size)
        cpu = system.cpu()
        put = checked(system.put(count=scaled(count), clients=clients, seconds=seconds, **keys))
        copy = checked(system.wait(count=put['n'], seconds=20, **keys))
        whole, cpu = put['seconds'] + copy['seconds'] + sync(), system.cpu() - cpu
        unit, each = ('files/s', 1) if size < MIB else ('MiB/s', size / MIB)
        times = {'p50 ms': put['p50'], 'p99 ms': put['p99']} if size == KIB else {}
        return {f'answered {unit}': put['n'] * each / put['seconds'], **times,
                f'copied {unit}': put['n'] * each / whole, 'CPU ms each': 1e3 * cpu / put['n']}
    turns(title, systems, measure, rounds)


def small_puts():
    """1 KiB PUT: answered, and until the replica has all and the disk is synced"""
    puts('PUT 1 KiB x1', but('syncthing', 'lsyncd'), KIB, 1, 5000)
    puts('PUT 1 KiB x16', but('syncthing', 'lsyncd'), KIB, 16, 20000)


def overwrites():
    """1 KiB PUT to new keys, and then to the same keys again; knarr in async and in sync mode"""
    def copied(system, **options):
        """Return the PUTs, and their rate up to a synced replica."""
        put = checked(system.put(clients=clients, **options))
        return put, put['n'] / (put['seconds'] + system.catch_up() + sync())

    def measure(system, turn):
        prefix = f'overwrite-{clients}-{turn}'
        new, new_rate = copied(system, prefix=prefix, count=scaled(20000), seconds=1)
        again, rate = copied(system, prefix=prefix, count=new['n'], seconds=20)
        answered = {'answered files/s': again['n'] / again['seconds']}
        if not system.name.startswith('knarr'):  # no peer tells when its replica has an overwrite
            return answered
        return {**answered, 'copied files/s': rate, 'copied, share of new': rate / new_rate}
    for clients in 1, 16:
        turns(f'overwrite x{clients}', servers(sync_mode=True), measure)


def copy_delay():
    """time from the answer to the visible copy, with pauses between the writes"""
    def measure(system, turn):
        result = checked(system.put(prefix=f'lag-{turn}', count=scaled(200), seconds=.8, lag=1))
        return {'p50 ms': result['p50'], 'worst ms': result['p99']}
    turns('answer to copy', but('raw'), measure)


def larger_puts():
    """64 KiB, 1 MiB and 4 MiB PUT, 4 clients"""
    for title, size, count in ('64 KiB', 64 * KIB, 1500), ('1 MiB', MIB, 128), ('4 MiB', 4 * MIB, 32):
        puts(f'PUT {title} x4', but('syncthing', 'lsyncd', 'knarr-w'), size, 4, count, rounds=2)


def upload_in_parts(system, bodies, parts, prefix='big'):
    """Returns the time at which all parts were sent."""
    s3, path, tags = S3(system.port), f'/copied/{prefix}/k00000000', {}
    upload = {'uploadId': element('UploadId', s3.ask('POST', path, {'uploads': ''}))}

    def send(lane):
        line, body = S3(system.port), bodies[lane]
        for n in range(lane + 1, parts + 1, 4):
            for at in range(0, len(body), 64 * KIB):
                body[at] = n % 256
            answer = line.open('PUT', path, {'partNumber': n, **upload}, body)
            tags[n] = answer.getheader('ETag')
            answer.read()
    with ThreadPoolExecutor(4) as pool:
        list(pool.map(send, range(4)))
    sent = clock()
    s3.ask('POST', path, upload, ('<CompleteMultipartUpload>' + ''.join(
        f'<Part><PartNumber>{n}</PartNumber><ETag>{tags[n]}</ETag></Part>' for n in sorted(tags))
        + '</CompleteMultipartUpload>').encode())
    return sent


def one_gigabyte():
    """1 GiB in parts of 16 MiB, 4 at once; down in one GET"""
    part, parts = 16 * MIB, scaled(64)
    bodies = [bytearray(os.urandom(part)) for _ in range(4)]
    mib = parts * part / MIB

    def measure(system, turn):
        cpu, start = system.cpu(), clock()
        if not system.is_s3:
            seconds = checked(system.put(prefix='big', size=part, count=parts, clients=parts))['seconds']
            return {'copied MiB/s': mib / seconds, 'up CPU s': system.cpu() - cpu}
        sent = upload_in_parts(system, bodies, parts)
        answered = clock()
        copy = checked(system.wait(prefix='big', size=parts * part, seconds=40))
        whole, up_cpu = answered - start + copy['seconds'] + sync(), system.cpu() - cpu
        cpu = system.cpu()
        down = checked(load('get', port=system.port, bucket='copied', prefix='big', size=parts * part))
        return {'answered MiB/s': mib / (answered - start), 'Complete ms': 1e3 * (answered - sent),
                'copied MiB/s': mib / whole, 'up CPU s': up_cpu,
                'down MiB/s': mib / down['seconds'], 'down CPU s': system.cpu() - cpu}
    turns(f'PUT {mib:.0f} MiB', but('syncthing', 'lsyncd', 'knarr-w'), measure, 1)


def beside_an_upload():
    """1 KiB PUT of one client, alone and while another uploads 512 MiB in parts"""
    part, parts = 16 * MIB, scaled(32)
    bodies = [bytearray(os.urandom(part)) for _ in range(4)]

    def measure(system, turn):
        def median_ms(prefix):
            return checked(system.put(prefix=prefix, count=5000, seconds=.2))['p50']
        alone, beside = statistics.median(median_ms(f'lone-{turn}-{i}') for i in range(5)), []
        with ThreadPoolExecutor(1) as pool:
            upload = pool.submit(upload_in_parts, system, bodies, parts, f'busy-{turn}')
            while not upload.done():
                beside.append(median_ms(f'crowded-{turn}-{len(beside)}'))
            upload.result()
        checked(system.wait(prefix=f'busy-{turn}', size=parts * part, seconds=40))
        beside = statistics.median(beside[:-1] or beside)  # the last sample has outlived the upload
        return {'alone ms': alone, 'beside ms': beside, 'times as long': beside / alone}
    turns('PUT and an upload', servers('knarr-w'), measure, 1)


def edit():
    """4 KiB change in a file of 200 MiB: the bytes to and from a worker, and those of rsync (needs rsync)"""
    def wire_bytes(system):
        sockets = run('ss', '-tniH', 'sport', f':{system.port + 2}')
        return sum(map(int, re.findall(r'bytes_(?:acked|received):(\d+)', sockets)))

    def replicate(system):
        run('knarr', '--config', system.home + '/ov.conf', 'put', source, 'viking://resources/edited')
        system.catch_up()
        stats = run('rsync', '--no-whole-file', '--ignore-times', '--stats', '--no-human-readable', source, copy)
        return sum(map(int, re.findall(r'Total bytes (?:sent|received): (\d+)', stats)))

    def measure(system, turn):
        with open(source, 'wb') as out:
            for _ in range(mib):
                out.write(os.urandom(MIB))
        replicate(system)
        with open(source, 'r+b') as out:
            out.seek(mib * MIB // 3)
            out.write(os.urandom(4 * KIB))
        before = wire_bytes(system)
        theirs = replicate(system)
        ours = wire_bytes(system) - before
        os.remove(source)
        os.remove(copy)
        return {'KiB on the wire': ours / KIB, "rsync's KiB": theirs / KIB, 'times as much': ours / theirs}
    mib, source, copy = scaled(200), DISK + '/edited', DISK + '/edited-by-rsync'
    if shutil.which('rsync'):
        turns(f'edit in {mib} MiB', [system for system in servers() if system.name == 'knarr-w'], measure, 1)
    else:
        print('edit: left out, needs rsync')


def fill_one(system, shape, count):
    result = system.fills[shape] = system.fill(shape, count, int(shape == 'nested'))
    result.setdefault('prefix', shape)
    if result['n'] < count:
        warn(system, f'only {result["n"]} of {count} {shape} keys, {result["errors"]} errors')
    if system.filled == 'copied' and result['prefix'] == shape:
        system.wait(prefix=shape, first=max(0, result['n'] - 100), count=min(100, result['n']),
                    nested=int(shape == 'nested'), seconds=20)


def fill(shape):
    """Returns the systems that have keys of this shape."""
    with without_flushes():
        for system in servers('knarr-w'):
            if shape not in system.fills and not is_late():
                fill_one(system, shape, scaled(50000))
    return [system for system in servers() if shape in system.fills]


def small_gets():
    """GET of 1 KiB; wide: 20,000 objects in the page cache, after a remount; named: with their names in the cache, too;
                 warm: 2,000 that were just read; cold: after a drop of all caches"""
    def get(system, ring, **options):
        ring = min(ring, system.fills['flat']['n'])
        return checked(load('get', port=system.port, bucket=system.filled, prefix='flat',
                            **{'ring': ring, 'count': ring, **options}))

    def measure(system, ring, **options):
        cpu = system.cpu()
        result = get(system, ring, clients=clients, seconds=1, **options)
        return {'files/s': result['n'] / result['seconds'], 'p99 ms': result['p99'],
                'CPU ms each': 1e3 * (system.cpu() - cpu) / result['n']}

    def wide(system, turn):  # each turn goes on where the last one has ended
        result = measure(system, 20000, first=asked[system])
        asked[system] += round(result['files/s'])
        return result

    def named(system, turn):  # the remount after the fill has made the kernel forget the names
        if system not in walked:
            run('du', '-s', system.home)
            walked.add(system)
        return wide(system, turn)

    def warm(system, turn):  # more objects than knarr's gateway keeps in its own memory
        get(system, 2000, clients=16, seconds=20)
        return measure(system, 2000, count=100000)

    def cold(system, turn):
        drop_caches(system.tree())
        return measure(system, 20000)
    systems, asked, walked = fill('flat'), collections.Counter(), set()
    for state in wide, named, warm, cold:
        for clients in 1, 16:
            turns(f'GET 1 KiB {state.__name__} x{clients}', systems, state)


def list_all(shape, system, turn):
    s3, filled = S3(system.port), system.fills[shape]
    query = {'list-type': 2, 'prefix': filled['prefix'] + '/'}
    cpu, start, count, first = system.cpu(), clock(), 0, None
    while query.get('continuation-token', True) and clock() - start < 20:
        page = s3.ask('GET', '/' + system.filled, query)
        first, count = first or clock() - start, count + page.count('<Key>')
        query['continuation-token'] = element('NextContinuationToken', page)
    seconds, cpu = clock() - start, system.cpu() - cpu
    if count != filled['n']:
        raise Failed(f'{count} of {filled["n"]} keys in {seconds:.0f} s')
    return {'first page ms': 1e3 * first, 'all pages keys/s': count / seconds,
            'CPU us a key': 1e6 * cpu / count}


def list_by_prefix(system, turn):
    s3, start = S3(system.port), clock()
    for i in range(5):
        s3.ask('GET', '/' + system.filled, {'list-type': 2, 'prefix': f'flat/k{turn}{i}0'})
    return {'ms': 1e3 * (clock() - start) / 5}


def delete(system, turn):
    keys = dict(prefix=f'delete-{turn}')
    with without_flushes():
        count = checked(system.put(count=scaled(1000), clients=16, seconds=5, **keys))['n']
        checked(system.wait(count=count, seconds=20, **keys))
    sync()
    one = checked(load('delete', port=system.port, bucket='copied', count=count // 2, clients=16,
                       seconds=3, **keys))
    body = ('<Delete>' + ''.join(
        f'<Object><Key>{keys["prefix"]}/k{i * 2654435761 % 2 ** 32:08x}</Key></Object>'
        for i in range(count // 2, count)) + '</Delete>').encode()
    time.sleep(.5)
    start = clock()
    S3(system.port).ask('POST', '/copied', {'delete': ''}, body,
                        {'content-md5': base64.b64encode(hashlib.md5(body).digest()).decode()})
    rate = (count - count // 2) / (clock() - start)
    time.sleep(.5)
    return {'x16 files/s': one['n'] / one['seconds'], 'DeleteObjects files/s': rate}


def list_and_delete():
    """LIST of 50,000 keys, flat and nested; DELETE"""
    for shape in 'flat', 'nested':
        systems = fill(shape)
        turns(f'LIST {shape}', systems, partial(list_all, shape), 2)
    turns('LIST a dozen keys by prefix', systems, list_by_prefix)
    turns('DELETE', systems, delete, 1)


def catch_up():
    """the replica misses 10,000 files; time from its return until it has all"""
    def measure(system, turn):
        keys = dict(bucket='outage', prefix='h')
        if system.is_s3:
            system.make_bucket('outage')
            checked(system.put(first=10 ** 6, lag=1, **keys))
        system.replica_down()
        try:
            with without_flushes():
                count = checked(system.put(count=scaled(10000), clients=16, seconds=12, **keys))['n']
        finally:
            sync()
            cpu, start = system.cpu(), clock()
            system.replica_up()
        seconds = clock() - start
        copy = system.wait(count=count, seconds=max(1, 20 - seconds), **keys)
        seconds += copy['seconds'] + sync()
        cpu = system.cpu() - cpu
        if copy['n'] < scaled(10000):
            warn(system, f'{count} files were written in time; {copy["n"]} arrived in {seconds:.0f} s')
        if copy['errors']:
            system.stop()  # its backlog would disturb the others
        return {'files/s': copy['n'] / seconds, 'CPU ms each': 1e3 * cpu / max(1, copy['n'])}
    turns('catch-up', but('raw'), measure, 1)


def busy_neighbour():
    """one PUT of 256 KiB after another program has written 256 MiB to the same disk without a sync"""
    def written():
        device = os.stat(DISK).st_dev
        return int(read(f'/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat').split()[6]) / 2048

    def measure(system, turn):
        alone = checked(system.put(prefix=f'alone-{turn}', size=256 * KIB))
        time.sleep(.2)
        with open(DISK + '/neighbour', 'wb') as out:
            for _ in range(scaled(256)):
                out.write(bytes(MIB))
        before = written()
        beside = checked(system.put(prefix=f'beside-{turn}', size=256 * KIB))
        flushed = written() - before
        os.remove(DISK + '/neighbour')
        return {'alone ms': alone['p50'], 'beside ms': beside['p50'], 'MiB flushed': flushed}
    turns('PUT and a neighbour', servers('knarr-w'), measure, 2)


def syncs():
    """calls that sync, for each of 20 PUTs of one client, in all processes (needs strace)"""
    def measure(system, turn):
        trace, pids = f'{WORK}/{system.name}.trace', [f'-p{pid}' for pid in system.tree()]
        with subprocess.Popen(['strace', '-fqq', '-o', trace, '-e',
                               'trace=fsync,fdatasync,syncfs,msync,openat', *pids]) as tracer:
            time.sleep(.5)
            try:
                count = checked(system.put(prefix='traced', count=20, lag=1, seconds=2))['n']
            finally:
                tracer.terminate()
        return {'each PUT': len(re.findall(r'\b(?:fsync|fdatasync|syncfs|msync)\(|O_D?SYNC', read(trace))) / count}
    if shutil.which('strace'):
        turns('syncs', servers(), measure, 1)
    else:
        print('syncs: left out, needs strace')


WORKLOADS = (small_puts, overwrites, copy_delay, larger_puts, one_gigabyte, beside_an_upload, edit, small_gets,
             list_and_delete, busy_neighbour, syncs, catch_up)

"""G1: files by HTTP, against nginx on the same files.
G2: writes by HTTP, against as many clients of libknarr.
G3: what slow and idle clients cost the gateway."""

import os
import re
import resource
import socket
import subprocess
import time
import urllib.parse

from suite.pairs import Row, interleave, number, row
from suite.image import call
from suite.server import MOST_SECONDS, Server

LOAD = os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), 'http.lua')
MIB = 1 << 20
IDLE = 10_000
SLOW_MIB = 64  # in a second
NGINX = '''
user root; worker_processes 2; daemon off; pid {place}/pid; error_log {place}/error;
events {{ worker_connections 1024; }}
http {{
    access_log off; sendfile on; tcp_nopush on; keepalive_requests 1000000000;
    client_body_temp_path {place}/body; proxy_temp_path {place}/proxy;
    fastcgi_temp_path {place}/fastcgi; uwsgi_temp_path {place}/uwsgi; scgi_temp_path {place}/scgi;
    server {{ listen 127.0.0.1:{port}; root {root}; }}
}}
'''


def children(pid):
    with open(f'/proc/{pid}/task/{pid}/children') as file:
        return [int(child) for child in file.read().split()]


def cpu_ns(*pids):
    """Return the CPU time of all living threads of these processes."""
    total = 0
    for pid in pids:
        for task in os.listdir(f'/proc/{pid}/task'):
            with open(f'/proc/{pid}/task/{task}/schedstat') as file:
                total += int(file.read().split()[0])
    return total


def children_ns():
    """The CPU of programs that have run."""
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    return (used.ru_utime + used.ru_stime) * 1e9


def wrk(url, *words, clients=32, seconds=1.0, pids=()):
    """Rate, and the CPU of those processes for each request; `all_us` is with that of wrk."""
    before, loads = cpu_ns(*pids), children_ns()
    done = subprocess.run(
        ['wrk', '-t', str(min(clients, 2)), '-c', str(clients), '-d', f'{max(1, round(seconds))}s',
         '--timeout', '60s', '-s', LOAD, url, '--', *words],
        check=True, text=True, stdout=subprocess.PIPE, timeout=MOST_SECONDS)
    requests, size, took_us, errors = map(int, done.stdout.split('\n')[-2].split())
    if errors or not requests:
        raise RuntimeError(f'{url}: {errors} errors: {done.stdout}')
    used = cpu_ns(*pids) - before
    return {'rate': requests * 1e6 / took_us, 'bytes': size / took_us,
            'cpu_us': used / 1e3 / requests, 'cpu_ns_byte': used / size,
            'all_us': (used + children_ns() - loads) / 1e3 / requests}


class Gateway(Server):
    """A server with HTTP on a free port."""

    def __init__(self, programs, place, **options):
        super().__init__(programs, place, knarr={'http': True}, **options)
        self.configuration['server'] = {'port': 0}

    def __enter__(self):
        super().__enter__()
        until = time.monotonic() + 60
        while not (found := re.search(r'http_ready url=(http://\S+)', open(self.log).read())):
            if time.monotonic() > until:
                raise RuntimeError('there is no gateway: ' + open(self.log).read()[-2000:])
            time.sleep(0.005)
        self.url = found[1]
        self.gateway = children(self.process.pid)[0]
        return self

    def gateway_memory(self, name='VmRSS'):
        with open(f'/proc/{self.gateway}/status') as file:
            return next(int(line.split()[1]) * 1024 for line in file
                        if line.startswith(name + ':'))

    def forget_gateway_peak(self):
        with open(f'/proc/{self.gateway}/clear_refs', 'w') as out:
            out.write('5')


class Nginx:
    def __init__(self, place, root):
        self.place = place
        with socket.socket() as probe:
            probe.bind(('127.0.0.1', 0))
            port = probe.getsockname()[1]
        self.url = f'http://127.0.0.1:{port}'
        with open(os.path.join(place, 'conf'), 'w') as out:
            out.write(NGINX.format(place=place, port=port, root=root))

    def __enter__(self):
        self.process = subprocess.Popen(['nginx', '-e', self.place + '/error',
                                         '-c', self.place + '/conf'])
        until = time.monotonic() + 60
        while len(children(self.process.pid)) < 2:
            if self.process.poll() is not None or time.monotonic() > until:
                raise RuntimeError('nginx does not start')
            time.sleep(0.005)
        self.workers = children(self.process.pid)
        return self

    def __exit__(self, *_):
        self.process.terminate()
        self.process.wait()


def named(what, clients):
    return f'{what}, {clients} client{"s" if clients > 1 else ""}'


def g1(bench):
    place = bench.image.directory(bench.unique('http'))
    with Gateway(bench.programs, place) as server:
        server.load('fill', 'small', size=1024, count=1)
        server.load('fill', 'large', size=100 * MIB, count=1, drains='yes')
        with Nginx(bench.image.directory(bench.unique('nginx')), server.find('')) as nginx:
            yield from got(bench, server, nginx, 'small', 'GET of 1 KiB', 32)
            yield from got(bench, server, nginx, 'small', 'GET of 1 KiB', 1)
            yield from got(bench, server, nginx, 'large', 'GET of 100 MiB', 4)


def got(bench, server, nginx, name, what, clients):
    rate, cpu = ('bytes', 'cpu_ns_byte') if name == 'large' else ('rate', 'cpu_us')
    options = {'clients': clients, 'seconds': bench.seconds}
    results = interleave(
        bench.pairs, lambda: None,
        lambda _: wrk(f'{server.url}/webdav/resources/{name}/0', 'get', pids=[server.gateway],
                      **options),
        lambda _: wrk(f'{nginx.url}/{name}/0', 'get', pids=nginx.workers, **options))
    yield row('G1', f'{named(what, clients)}, rate ÷ nginx', results, number(rate), 0.8)
    yield row('G1', f'{named(what, clients)}, CPU of the gateway ÷ nginx', results, number(cpu),
              1.25, at_most=True)


def g2(bench):
    place = bench.image.directory(bench.unique('put'))
    with Gateway(bench.programs, place) as server:
        server.load('write', 'new', seconds=0.5, drains='yes')
        for clients in 32, 1:
            yield from written(bench, server, 'PUT', clients, 'put', '/webdav/resources/new/put-')
            yield from written(bench, server, 'POST content/write', clients, 'write',
                               'viking://resources/new/write-')


def written(bench, server, what, clients, method, prefix):
    pids = server.gateway, server.process.pid

    def libknarr(i):
        before = cpu_ns(*pids) + children_ns()
        done = server.load('write', 'new', threads=clients, tag=f'{method}{clients}-{i}',
                           seconds=bench.seconds)
        return {**done, 'all_us': (cpu_ns(*pids) + children_ns() - before) / 1e3 / done['count']}

    results = interleave(
        bench.pairs, bench.image.quiesce,
        lambda i: wrk(server.url, method, f'{prefix}{clients}-{i}-', clients=clients,
                      seconds=bench.seconds, pids=pids), libknarr)
    yield row('G2', f'{named(what + " of 1 KiB", clients)}, rate ÷ libknarr', results,
              number('rate'), 0.8)
    yield row('G2', f'{named(what + " of 1 KiB", clients)}, CPU of all processes ÷ libknarr',
              results, number('all_us'), 1.25, at_most=True)


def g3(bench):
    for encrypted in False, True:
        place = bench.image.directory(bench.unique('slow'))
        with Gateway(bench.programs, place, encrypted=encrypted) as server:
            yield from slow(server, place, ', encrypted' if encrypted else '')
    yield from idle(bench)


def slow(server, place, kind):
    """1 GiB each way, by a slow client."""
    source = os.path.join(place, 'source')
    call('dd', 'if=/dev/urandom', 'of=' + source, 'bs=1M', 'count=1024', 'status=none')
    url = server.url + '/webdav/resources/'
    curl = ['curl', '-sSf', '--limit-rate', f'{SLOW_MIB}M', '-o', '/dev/null']
    call('curl', '-sSf', '-T', LOAD, url + 'first')
    for name, words in (('upload', ['-T', source, url + 'large']), ('download', [url + 'large'])):
        server.forget_gateway_peak()
        before = server.gateway_memory()
        call(*curl, *words)
        yield Row('G3', f'{name} of 1 GiB at {SLOW_MIB} MiB/s{kind}: memory of the gateway, MiB',
                  [(server.gateway_memory('VmHWM') - before) / MIB], 16, at_most=True, unit=' MiB')


def idle(bench):
    """Connections that have asked once, and stay."""
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    place = bench.image.directory(bench.unique('idle'))
    with Gateway(bench.programs, place) as server:
        server.load('fill', 'small', size=1024, count=1)
        address = urllib.parse.urlsplit(server.url)

        def ask(_):
            return wrk(f'{server.url}/webdav/resources/small/0', 'get', seconds=bench.seconds,
                       pids=[server.gateway])

        ask(0)
        before, alone = server.gateway_memory(), [ask(i) for i in range(bench.pairs)]
        peers = []
        for _ in range(IDLE):
            peers.append(socket.create_connection((address.hostname, address.port)))
            peers[-1].sendall(b'GET /health HTTP/1.1\r\nHost: localhost\r\n\r\n')
            if not peers[-1].recv(4096).startswith(b'HTTP/1.1 200'):
                raise RuntimeError('a connection gets no answer')
        grown = server.gateway_memory() - before
        cpu, start = cpu_ns(server.gateway), time.monotonic()
        time.sleep(5)
        busy = (cpu_ns(server.gateway) - cpu) / 1e7 / (time.monotonic() - start)
        results = list(zip([ask(i) for i in range(bench.pairs)], alone))
        for peer in peers:
            peer.close()
    yield Row('G3', f'{IDLE:,} idle connections: memory for each, KiB', [grown / IDLE / 1024], 40,
              at_most=True, unit=' KiB')
    yield Row('G3', f'{IDLE:,} idle connections: CPU of the gateway, % of a core', [busy], 1,
              at_most=True, unit=' %')
    yield row('G3', f'{IDLE:,} idle connections: CPU for a GET of 1 KiB ÷ no idle connections', results,
              number('cpu_us'), 1.1, at_most=True)

"""Downloads over WebDAV, beside nginx on the same files."""

import os
import re
import socket
import subprocess
import time

from suite.pairs import interleave, number, row
from suite.server import MIB, MOST_SECONDS, Server

LOAD = os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), 'http.lua')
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


def wrk(url, *words, clients=32, seconds=1.0, pids=()):
    """Return the rate, and the CPU time of those processes for each request."""
    before = cpu_ns(*pids)
    done = subprocess.run(
        ['wrk', '-t', str(min(clients, 2)), '-c', str(clients), '-d', f'{max(1, round(seconds))}s',
         '--timeout', '60s', '-s', LOAD, url, '--', *words],
        check=True, text=True, stdout=subprocess.PIPE, timeout=MOST_SECONDS)
    requests, size, took_us, errors = map(int, done.stdout.split('\n')[-2].split())
    if errors or not requests:
        raise RuntimeError(f'{url}: {errors} errors: {done.stdout}')
    used = cpu_ns(*pids) - before
    return {'rate': requests * 1e6 / took_us, 'bytes': size / took_us,
            'cpu_us': used / 1e3 / requests, 'cpu_ns_byte': used / size}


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


def measure(bench):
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
    yield row(f'{named(what, clients)}, rate ÷ nginx', results, number(rate))
    yield row(f'{named(what, clients)}, CPU of the gateway ÷ nginx', results, number(cpu))

"""How each system starts, where its replica is, and how the replica fails and returns."""

import json
import os
import re
import signal
import subprocess
import time

from machine import ACCESS, DISK, KIB, OPTIONS, SECRET, WORK, clock, listens, load, read, run, until, write
from s3 import S3, element

SYSTEMS = []  # that have started


class System:
    """`copied` is the bucket with a replica.  `filled` holds the objects for GET and LIST."""
    needs, is_s3, filled, suffix, note = (), True, 'copied', '', ''

    def __init__(self, name, port):
        self.name, self.port, self.home = name, port, f'{DISK}/{name}'
        self.processes, self.commands, self.ended_cpu, self.fills = {}, {}, 0, {}
        os.makedirs(self.home)

    def spawn(self, role, *command, **environment):
        if command:
            self.commands[role] = [str(word) for word in command], environment
        command, environment = self.commands[role]
        with open(f'{WORK}/{self.name}-{role}.log', 'a') as log:
            self.processes[role] = subprocess.Popen(
                command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, cwd=self.home,
                env={'PATH': os.environ['PATH'], 'HOME': self.home, **environment},
                start_new_session=True)

    def kill(self, role):
        before, process = self.cpu(), self.processes.pop(role)
        os.killpg(process.pid, signal.SIGKILL)
        process.wait()
        self.ended_cpu += before - self.cpu()

    def stop(self):
        for role in list(self.processes):
            self.kill(role)

    def tree(self):
        table = {}
        for pid in filter(str.isdigit, os.listdir('/proc')):
            try:
                table[int(pid)] = read(f'/proc/{pid}/stat').rsplit(')', 1)[1].split()
            except OSError:
                pass
        pids = [process.pid for process in self.processes.values()]
        for pid in pids:
            pids += [child for child, fields in table.items() if int(fields[1]) == pid]
        return {pid: table[pid] for pid in pids if pid in table}

    def cpu(self):
        total = self.ended_cpu
        for pid, fields in self.tree().items():
            try:  # the process's CPU clock, and the ticks of its ended children
                total += time.clock_gettime(~pid << 3 | 2) + (int(fields[13]) + int(fields[14])) / 100
            except OSError:
                pass
        return total

    def memory(self, field='VmRSS'):
        found = (re.search(field + r':\s*(\d+)', read(f'/proc/{pid}/status')) for pid in self.tree())
        return sum(int(match[1]) for match in found if match) / KIB

    def replica(self, bucket='copied'):
        return dict(copy=self.copy_of(bucket), suffix=self.suffix)

    def put(self, bucket='copied', **options):
        return load('put', port=self.port, bucket=bucket, **self.replica(bucket), **options)

    def wait(self, bucket='copied', **options):
        return load('wait', bucket=bucket, **self.replica(bucket), **options)

    def catch_up(self):
        """Wait until the replica has all changes, and return the seconds. A peer cannot tell, so it gets a second."""
        time.sleep(1)
        return 1

    def fill(self, prefix, count, nested):
        return self.put(self.filled, prefix=prefix, count=count, nested=nested, clients=32,
                        seconds=OPTIONS.fill_limit)

    def make_bucket(self, bucket='copied'):
        until(lambda: S3(self.port).ask('PUT', '/' + bucket) is not None)

    def replica_down(self):
        self.kill('replica')

    def replica_up(self):
        self.spawn('replica')


class Raw(System):
    is_s3, note = False, 'no server: each file twice, one syncfs for as many files as clients'

    def start(self):
        pass

    def put(self, **options):
        result = load('raw', dir=self.home, copy=self.home + '/copy', **options)
        self.ended_cpu += result['cpu']
        return result

    def wait(self, count, **_):
        return dict(n=count, errors=0, seconds=0)


class Knarr(System):
    needs, note, mode = ('knarrd', 'knarr'), 'async, one local backup', {'sync_type': 'async'}

    def configure(self, item, **settings):
        write(self.home + '/ov.conf', json.dumps({
            'server': {'port': self.port + 1},
            's3_api': {'listen': f'127.0.0.1:{self.port}', 'keys': [
                {'access_key': ACCESS, 'secret_key': SECRET, 'buckets': ['*']}]},
            'storage': {'workspace': self.home + '/data', 'agfs': {
                'backend': 'local', 'knarr': settings,
                'backups': {**self.mode, 'items': [item]}}}}))

    def backup(self):
        return {'name': 'copy', 'backend': 'local', 'keep_days': 0, 'local': {'local_dir': self.home + '/copy'}}

    def start(self):
        self.configure(self.backup())
        self.spawn('server', 'knarrd', '--config', self.home + '/ov.conf')
        self.make_bucket()

    def copy_of(self, bucket):
        return f'{self.home}/copy/default/buckets/{bucket}'

    def catch_up(self):
        start = clock()
        run('knarr', '--config', self.home + '/ov.conf', 'wait')
        return clock() - start

    def replica_down(self):  # the disk refuses every write, until knarr's own probe finds it healthy
        os.makedirs(self.copy_of('outage') + '/h', exist_ok=True)
        self.frozen = [self.home + '/copy', self.copy_of('outage') + '/h']
        run('chattr', '+i', *self.frozen)

    def replica_up(self):
        run('chattr', '-i', *self.frozen)


class KnarrSync(Knarr):
    note, mode = 'sync, one local backup; only for overwrites', {'sync_type': 'sync', 'write_ack_count': 1}


class KnarrWorker(Knarr):
    needs, note = ('knarrd', 'knarr', 'knarr-worker'), 'async, one knarr-worker over encrypted TCP'
    replica_down, replica_up = System.replica_down, System.replica_up

    def start(self):
        home, endpoint = self.home, f'tcp://127.0.0.1:{self.port + 2}'
        self.configure({'name': 'copy', 'backend': 'remote'}, worker_endpoint=endpoint,
                       worker_curve_dir=home + '/workers')
        run('knarr', 'access', 'keygen', home + '/key')
        run('knarr', 'backup', 'allow', 'copy', home + '/key',
            env={**os.environ, 'OPENVIKING_CONFIG_FILE': home + '/ov.conf'})
        write(home + '/worker.conf', json.dumps({'server': endpoint, 'key': home + '/key',
              'server_key': home + '/workers/server', 'backup': self.backup()}))
        self.spawn('server', 'knarrd', '--config', home + '/ov.conf')
        self.make_bucket()
        self.spawn('replica', 'knarr-worker', '--config', home + '/worker.conf')


class Minio(System):
    needs, filled, suffix = ('minio', 'mc'), 'filled', '/xl.meta'
    note = 'two servers of one drive, bucket replication (needs versioning), slowest scanner'

    def mc(self, *words):
        return run('mc', '--config-dir', self.home + '/mc', *words, env={**os.environ, **{
            'MC_HOST_' + alias: f'http://{ACCESS}:{SECRET}@127.0.0.1:{self.port + i}'
            for i, alias in enumerate('ab')}})

    def start(self):
        for i, role in enumerate(['server', 'replica']):
            self.spawn(role, 'minio', 'server', '--quiet', '--address', f'127.0.0.1:{self.port + i}',
                       f'{self.home}/{role}', MINIO_ROOT_USER=ACCESS, MINIO_ROOT_PASSWORD=SECRET,
                       MINIO_UPDATE='off', MINIO_BROWSER='off', MINIO_CALLHOME_ENABLE='off',
                       MINIO_SCANNER_SPEED='slowest')
        self.make_bucket()
        until(lambda: S3(self.port).ask('PUT', '/filled') is not None)

    def make_bucket(self, bucket='copied'):
        for port in self.port, self.port + 1:
            until(lambda: S3(port).ask('PUT', '/' + bucket) is not None)
            S3(port).ask('PUT', '/' + bucket, {'versioning': ''}, b'<VersioningConfiguration>'
                         b'<Status>Enabled</Status></VersioningConfiguration>')
        self.mc('replicate', 'add', 'a/' + bucket, '--remote-bucket',
                f'http://{ACCESS}:{SECRET}@127.0.0.1:{self.port + 1}/{bucket}')

    def copy_of(self, bucket):
        return f'{self.home}/replica/{bucket}'

    def fill(self, prefix, count, nested):
        """Real PUTs would take minutes.  An object's file does not contain its key: copy one."""
        S3(self.port).ask('PUT', '/filled/model', body=os.urandom(KIB))
        place = self.home + '/server/filled'
        return load('clone', dir=place, suffix=self.suffix, prefix=prefix, count=count,
                    nested=nested, clients=2, **{'from': place + '/model/xl.meta'})

    def replica_up(self):
        """By itself, MinIO tries again after minutes.  An operator would ask for a resync."""
        self.spawn('replica')
        until(lambda: S3(self.port + 1).ask('HEAD', '/outage') is not None)
        arn = element('Bucket', S3(self.port).ask('GET', '/outage', {'replication': ''}))
        time.sleep(6)  # the source looks at its target every 5 s; before that, a resync fails
        self.mc('replicate', 'resync', 'start', 'a/outage', '--remote-bucket', arn)


class Seaweed(System):
    needs, filled = ('weed',), 'filled'
    note = 'weed server and filer.backup into a directory; fs.configure -fsync (4.18 ignores it: see the syncs)'

    def start(self):
        home, port = self.home, self.port
        write(home + '/s3.json', json.dumps({'identities': [{
            'name': 'bench', 'credentials': [{'accessKey': ACCESS, 'secretKey': SECRET}],
            'actions': ['Admin', 'Read', 'Write', 'List']}]}))
        write(home + '/replication.toml', f'[sink.local]\nenabled = true\ndirectory = "{home}/copy"\n')
        os.makedirs(home + '/data')
        ports = [f'-{name}.port{kind}={port + i + more}' for kind, more in (('', 0), ('.grpc', 10000))
                 for i, name in enumerate(['s3', 'master', 'volume', 'filer'])]
        self.spawn('server', 'weed', '-logtostderr', 'server', '-ip=127.0.0.1', f'-dir={home}/data',
                   '-filer', '-s3', f'-s3.config={home}/s3.json', '-s3.port.iceberg=0',
                   '-master.telemetry=false', '-master.volumeSizeLimitMB=2000', '-volume.max=100',
                   f'-filer.localSocket={home}/f.sock', f'-s3.localSocket={home}/s.sock', *ports)
        self.make_bucket()
        self.make_bucket('filled')
        run('weed', 'shell', f'-master=127.0.0.1:{port + 1}', cwd=home,
            input='fs.configure -locationPrefix=/buckets/ -fsync -apply\n')
        self.spawn('replica', 'weed', '-logtostderr', 'filer.backup', f'-filer=127.0.0.1:{port + 3}',
                   '-filerPath=/buckets', '-filerExcludePaths=/buckets/filled', '-doDeleteFiles')

    def copy_of(self, bucket):
        return f'{self.home}/copy/{bucket}'

    def replica_down(self):
        """A new process would repeat old changes.  So only the backup's process stands still."""
        self.processes['replica'].send_signal(signal.SIGSTOP)

    def replica_up(self):
        self.processes['replica'].send_signal(signal.SIGCONT)


class Garage(System):
    needs = ('garage',)
    note = 'two nodes, two copies, answer after one; metadata_fsync and data_fsync on; LMDB'

    def garage(self, role, *words):
        return run('garage', '-c', f'{self.home}/{role}.toml', *words)

    def start(self):
        roles = ['server', 'replica']
        for i, role in enumerate(roles):
            write(f'{self.home}/{role}.toml', f'''
                metadata_dir = "{self.home}/{role}/meta"
                data_dir = "{self.home}/{role}/data"
                db_engine = "lmdb"
                replication_factor = 2
                consistency_mode = "dangerous"
                metadata_fsync = true
                data_fsync = true
                rpc_bind_addr = "127.0.0.1:{self.port + 2 + i}"
                rpc_public_addr = "127.0.0.1:{self.port + 2 + i}"
                rpc_secret = "{SECRET}"
                [s3_api]
                s3_region = "us-east-1"
                api_bind_addr = "127.0.0.1:{self.port + i}"\n''')
            self.spawn(role, 'garage', '-c', f'{self.home}/{role}.toml', 'server', RUST_LOG='warn')
        until(lambda: listens(self.port + 2) and listens(self.port + 3))
        self.nodes = [self.garage(role, 'node', 'id', '-q').strip() for role in roles]
        self.garage('server', 'node', 'connect', self.nodes[1])
        for node, role in zip(self.nodes, roles):
            until(lambda: self.garage('server', 'layout', 'assign', '-z', role, '-c', '20G',
                                      node[:16]) is not None)
        self.garage('server', 'layout', 'apply', '--version', 1)
        self.garage('server', 'key', 'import', '--yes', '-n', 'bench', ACCESS, SECRET)
        self.garage('server', 'key', 'allow', '--create-bucket', 'bench')
        self.make_bucket()

    def replica(self, bucket='copied'):  # with a read quorum of one, a node answers for itself
        return dict(copy_port=self.port + 1)

    def fill(self, prefix, count, nested):
        """Garage has no directories: one set of keys serves as flat and as nested."""
        return self.fills.get('flat') or super().fill(prefix, count, nested)

    def replica_up(self):
        """By itself, Garage compares its tables after 20 s to 10 min.  An operator would repair."""
        self.spawn('replica')
        until(lambda: self.garage('replica', 'node', 'connect', self.nodes[0]) is not None)
        self.garage('server', 'node', 'connect', self.nodes[1])
        self.garage('server', 'repair', '--all-nodes', '--yes', 'tables')


class Watcher(System):
    """No server: the client writes durable files into a directory that the program watches."""
    is_s3 = False

    def copy_of(self, bucket):
        return f'{self.home}/copy/{bucket}'

    def put(self, bucket='copied', **options):
        result = load('file', dir=f'{self.home}/source/{bucket}', **self.replica(bucket), **options)
        self.ended_cpu += result['cpu']
        return result


class Lsyncd(Watcher):
    needs, note = ('lsyncd', 'rsync'), 'delay 0, rsync --fsync; the client syncs each file itself'

    def start(self):
        for name in 'source', 'copy':
            os.makedirs(f'{self.home}/{name}')
        write(self.home + '/conf', f'''settings {{ nodaemon = true, insist = true }}
            sync {{ default.rsync, source = "{self.home}/source", target = "{self.home}/copy",
                    delay = 0, exclude = {{ "*.tmp" }}, rsync = {{ _extra = {{ "--fsync" }} }} }}\n''')
        self.spawn('replica', 'lsyncd', '-log', 'scarce', self.home + '/conf')


class Syncthing(Watcher):
    needs, note = ('syncthing',), 'watcher delay 0.1 s (default 10 s); the client syncs each file itself'

    def start(self):
        roles, ids = {'server': 'source', 'replica': 'copy'}, []
        for role in roles:
            run('syncthing', 'generate', '--home', f'{self.home}/{role}', '--no-port-probing')
            ids.append(re.search('<device id="([A-Z0-9-]+)"', read(f'{self.home}/{role}/config.xml'))[1])
        for i, (role, folder) in enumerate(roles.items()):
            path = f'{self.home}/{role}/config.xml'
            version = re.search(r'version="(\d+)"', read(path))[1]
            os.makedirs(f'{self.home}/{folder}/.stfolder')
            write(f'{self.home}/{folder}/.stignore', '*.tmp\n')
            off = ''.join(f'<{name}>false</{name}>' for name in (
                'globalAnnounceEnabled localAnnounceEnabled relaysEnabled natEnabled startBrowser '
                'crashReportingEnabled setLowPriority').split())
            write(path, f'''<configuration version="{version}">
                <folder id="f" path="{self.home}/{folder}" type="{['sendonly', 'receiveonly'][i]}"
                  fsWatcherEnabled="true" fsWatcherDelayS="0.1" rescanIntervalS="3600">
                  <device id="{ids[0]}"/><device id="{ids[1]}"/><pullerDelayS>0</pullerDelayS></folder>
                <device id="{ids[0]}"><address>tcp://127.0.0.1:{self.port}</address></device>
                <device id="{ids[1]}"><address>tcp://127.0.0.1:{self.port + 1}</address></device>
                <gui enabled="false"/>
                <options><listenAddress>tcp://127.0.0.1:{self.port + i}</listenAddress>{off}
                  <urAccepted>-1</urAccepted><autoUpgradeIntervalH>0</autoUpgradeIntervalH>
                  <reconnectionIntervalS>5</reconnectionIntervalS></options></configuration>''')
            self.spawn(role, 'syncthing', 'serve', '--home', f'{self.home}/{role}', '--no-browser',
                       '--no-upgrade', '--no-restart', '--no-port-probing', '--log-level=WARN')
            until(lambda: listens(self.port + i))


KINDS = {'knarr': Knarr, 'knarr-w': KnarrWorker, 'knarr-s': KnarrSync, 'minio': Minio, 'seaweed': Seaweed,
         'garage': Garage, 'syncthing': Syncthing, 'lsyncd': Lsyncd, 'raw': Raw}


def servers(*excepted, sync_mode=False):
    return [system for system in but(*excepted, sync_mode=sync_mode) if system.is_s3]


def but(*names, sync_mode=False):
    return [system for system in SYSTEMS if system.name not in names and (sync_mode or system.name != 'knarr-s')]

"""installation - the real side of a life: a server, a worker, the backups' disks, and a transcript.

At first, each backup is the directory with the backup's name. The backup WORKER is at a worker, which outlives the server.
The backup NO_VERSIONS has no keep_days, and the backups in BUCKETS have no directory. A promotion gives a backup's place to
"primary", so later the primary can be a bucket, and a backup can lie in the workspace.
"""

import contextlib
import hashlib
import json
import os
import re
import shutil
import signal
import stat
import subprocess
import time

from support import s3_api
import upload
from bucket import BUCKETS, KEEP_DAYS, Bucket
from disks import Directory, Disk
from model import ROOT, Files
from support import TIMEOUT_SECONDS, Site, backup, clocks, content_of, replace, same, suspended, tree, until

import knarr

WORKER, NO_VERSIONS = "w", "z"
S3_API = {"listen": "127.0.0.1:0", "keys": [s3_api.ALL], "buckets": {upload.BUCKET: ROOT}}
CACHE = {"name": "cache", "backend": "memfs", "operations": [{"operation": "read", "priority": 10}]}
POLL_SECONDS_MAX = 2
ENTRY_HASH = 9  # the position of that field
STORED_ROOT = "default/resources/"


def poll(condition, what):
    """As until(), but with growing pauses, because each try starts a program."""
    def attempt():
        found = condition()
        if not found:
            time.sleep(min(0.1 + (time.monotonic() - began) / 2, POLL_SECONDS_MAX))
        return found

    began = time.monotonic()
    return until(attempt, what)


def files_below(directory):
    return Files({os.fsdecode(path): content for path, content in tree(directory).items() if content is not None})


def modes_below(directory):
    return Files({path: os.stat(os.path.join(directory, path)).st_mode for path in map(os.fsdecode, tree(directory))})


def hash_of(content):
    return hashlib.sha256(content).digest()


def stored_hash(client, path):
    """The library's own entries lack the hash."""
    (entry,) = knarr.client.unpack(client._page("STAT", knarr.client.uri_of(path), 1)[1])
    return entry[ENTRY_HASH] if len(entry) > ENTRY_HASH else None


class Installation:
    def __init__(self, site, transcript, service=None):
        self.site = site
        self.service = service  # for buckets
        self.workspace = None  # a disk
        self.buckets = {}  # by the backup's name, and "primary"
        self.disks = {}  # by the backup's name, and "primary"
        self.given_up = []  # the places of lost primaries
        self.has_images = False
        self.transcript = transcript  # a list of lines
        self.worker = None
        self.log_start = 0  # where the log of the running server begins
        self.has_replaced_worker = False  # the worker's backup has become a disk of the server
        self.detached = set()  # backups whose disk is unmounted, or whose worker or bucket is down
        self.without_copy = {}  # by its hash, each content of which the primary may have only a placeholder
        self.minutes_ahead = 0  # the clock of all programs

    def close(self):
        for place in [*self.buckets.values(), *self.disks.values(), *self.given_up, self.workspace]:
            place.close()

    # ---- the configuration -----------------------------------------------------------------

    def disk_item(self, name, directory=None):
        return backup(name, directory or self.disks[name].path, keep_days=0 if name == NO_VERSIONS else KEEP_DAYS)

    def item(self, name):
        if name in self.buckets:
            return self.buckets[name].item(name)
        return {"name": name, "backend": "remote"} if self.is_remote(name) else self.disk_item(name)

    def is_remote(self, name):
        return name == WORKER and not self.has_replaced_worker

    def is_local(self, name):
        return not self.is_remote(name) and name not in self.buckets

    def conf(self):
        return json.loads(content_of(self.site.conf))

    def new_disk(self, directory):
        return (Disk if self.has_images else Directory)(self.site.path(directory))

    def add_place(self, name):
        if name in BUCKETS:
            self.buckets[name] = Bucket(self.service, name)
        else:
            self.disks[name] = self.new_disk(name + (str(len(self.given_up)) if self.given_up else ""))

    def has_image(self, name):
        """Does the place have a file system of its own?"""
        return isinstance(self.disks.get(name), Disk)

    def swap_roles(self, name):
        for places in self.disks, self.buckets:
            places.update({new: places.pop(old) for old, new in ((name, "primary"), ("primary", name)) if old in places})

    def give_up(self, name):
        self.given_up.append((self.buckets if name in self.buckets else self.disks).pop(name))

    def create(self, names, is_encrypted, has_images, has_s3_api):
        site = self.site
        self.has_images = has_images
        self.workspace = self.new_disk("data")
        self.disks["primary"] = Directory(site.path("data/viking"))
        for name in names:
            self.add_place(name)
        endpoint = "ipc://" + site.path("workers.sock")
        os.mkdir(site.path("keys"))
        site.configure([self.item(name) for name in names], knarr={"quarantine_ms": 500, "worker_endpoint": endpoint})
        encryption = {"enabled": is_encrypted, "local": {"key_file": site.path("keys/root")}}
        site.write_conf(json.dumps({**self.conf(), "encryption": encryption, **({"s3_api": S3_API} if has_s3_api else {})}, indent=1))
        replace(site.path("worker.conf"), json.dumps({"server": endpoint, "backup": self.disk_item(WORKER, site.path(WORKER))}))
        self.start()
        if WORKER in names:
            self.start_worker()

    # ---- processes -------------------------------------------------------------------------

    def start(self):
        self.log_start = len(self.site.logged())
        self.site.start()

    def stop(self):
        same(self.site.stop(), 0, "the server's exit status")

    def kill(self):
        same(self.site.stop(signal.SIGKILL), -signal.SIGKILL, "the server's exit status")

    def start_worker(self):
        site = self.site
        self.worker = subprocess.Popen(
            [os.path.join(site.programs, "knarr-worker"), "--config", site.path("worker.conf")],
            stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=site.log, env=site.environment())
        site.clients.append(self.worker)

    def kill_worker(self):
        self.worker.kill()
        same(self.worker.wait(), -signal.SIGKILL, "the worker's exit status")
        self.worker = None

    def cut_power(self):
        """Ends the server and the worker. The disks come back with what was durable, and so does the worker."""
        had_worker = bool(self.worker)
        images = [self.workspace, *(disk for name, disk in self.disks.items() if self.has_image(name))]
        with self.frozen():
            for disk in images:
                disk.cut()
            self.kill()
            if had_worker:
                self.kill_worker()
        for disk in images:
            disk.image.remount()
        if had_worker:
            self.start_worker()

    def crash(self):
        """Ends the server in the worst way that the disks allow."""
        (self.cut_power if self.has_images else self.kill)()

    def log_since_start(self):
        return self.site.logged()[self.log_start:]

    def note_restart(self):
        """The server has restarted itself for a promotion, or has given that up."""
        self.log_start += max(self.log_since_start().rfind("promoted "), 0)

    def has_worker_joined(self):
        """Has the running worker reached the running server? For a moment after a restart, the status cannot tell."""
        return any(" worker_joined " in line and ':%d"' % self.worker.pid in line
                   for line in self.log_since_start().splitlines())

    def processes(self):
        return self.site.servers + ([self.worker] if self.worker else [])

    def assert_running(self):
        for process in self.processes():
            same(process.poll(), None, "the exit status of " + process.args[0])

    def frozen(self):
        return suspended(self.processes())

    # ---- the clock -------------------------------------------------------------------------

    def now_ns(self):
        return time.time_ns() + int(self.minutes_ahead * 60) * 10**9

    def now(self):
        """Returns the time for --at."""
        seconds, nanoseconds = divmod(self.now_ns(), 10**9)
        return time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(seconds)) + ".%09dZ" % nanoseconds

    def pass_time(self, minutes):
        self.minutes_ahead += minutes
        clocks.set_clock(self.site, "+%d" % (self.minutes_ahead * 60))

    def pass_night(self):
        """The machines are off for 24 hours. From then on, all programs run on a false clock."""
        had_worker = bool(self.worker)
        self.stop()
        if had_worker:
            self.kill_worker()
        self.site.shared_environment = clocks.fake_clock_environment(self.site)
        self.pass_time(24 * 60)
        self.start()
        if had_worker:
            self.start_worker()

    # ---- clients ---------------------------------------------------------------------------

    def note(self, title, lines):
        entry = "\n        ".join(["    " + title, *lines]).replace(" --config " + self.site.conf, "")
        if entry not in self.transcript[-1:]:
            self.transcript.append(entry)

    def run(self, *words, name="knarr", env=None, kill_at="never"):
        """Runs a command that may fail. Returns the exit status, and the text of both outputs.
        If it gets as far as the step `kill_at` of base/fault/fault.h, it is killed there, and then repeated."""
        env = env or self.site.environment()
        fault = {} if kill_at == "never" else {"KNARR_FAULT": "when=%s do=kill" % kill_at}
        done = self.site.run(*words, name=name, env={**env, **fault})
        text = (done.stdout + done.stderr).decode(errors="replace")
        self.note("%s %s: %d" % (name, " ".join(words), done.returncode), text.splitlines())
        if fault and done.returncode in (-signal.SIGKILL, 128 + signal.SIGKILL):  # the command, or its child
            return self.run(*words, name=name, env=env)
        assert done.returncode in (0, 1), self.transcript[-1]
        return done.returncode, text

    def succeeds(self, *words):
        return self.run(*words)[0] == 0

    def knarr(self, *words):
        assert self.succeeds(*words), self.transcript[-1]

    def states(self):
        return {entry["name"]: entry["state"] for entry in json.loads(self.site.knarr("status", "--json"))["backups"]}

    def client(self):
        return knarr.Client(self.site.endpoint(), timeout=TIMEOUT_SECONDS)

    @contextlib.contextmanager
    def s3(self):
        urls = until(lambda: re.findall(r"s3_ready url=(\S+)", self.log_since_start()), "the S3 API is ready")
        client = s3_api.Client(urls[-1])
        with contextlib.closing(client.connection):
            yield client

    def is_directory(self, path):
        with self.client() as client, contextlib.suppress(FileNotFoundError):
            return client.stat(path).is_directory
        return False

    def read(self, client, uri):
        """Only a backup can give a client a file without a second copy. While the backups lag, its hash must do."""
        def attempt():
            is_lagging = set(self.states().values()) != {"idle"}
            with contextlib.suppress(knarr.Error), client.open(uri) as file:
                return file.read()
            return is_lagging and self.without_copy.get(stored_hash(client, uri))

        try:
            with client.open(uri) as file:
                return file.read()
        except knarr.Error:
            if not self.without_copy or stored_hash(client, uri) not in self.without_copy:
                raise
        return poll(attempt, "%s can be read from a backup" % uri)

    def files(self):
        """Reads all files through the server. An unreadable file has the error as its content."""
        found = Files()
        with self.client() as client:
            for uri in [entry.uri for entry in client.ls(recursive=True) if not entry.is_directory]:
                path = uri.removeprefix(ROOT + "/")
                try:
                    found[path] = self.read(client, uri)
                except knarr.Error as error:
                    found[path] = error
                    self.transcript.append("    read %s: %s" % (path, error))
        return found

    def sizes(self):
        with self.client() as client:
            return {entry.uri.removeprefix(ROOT + "/"): entry.size for entry in client.ls(recursive=True)}

    def modes(self):
        with self.client() as client:
            return Files({entry.uri.removeprefix(ROOT + "/"): entry.mode | (stat.S_IFDIR if entry.is_directory else stat.S_IFREG)
                          for entry in client.ls(recursive=True)})

    # ---- disks -----------------------------------------------------------------------------

    def disk(self, name):
        """Returns the directory of "primary" or of a backup, also while the backup is detached."""
        return self.disks[name].location

    def stored_path(self, name, path=""):
        return os.path.join(self.disk(name), STORED_ROOT, path)

    def copies(self, name):
        return self.buckets[name].files_below(STORED_ROOT) if name in self.buckets else files_below(self.stored_path(name))

    def remove_copy(self, name, path):
        if name in self.buckets:
            self.buckets[name].remove(STORED_ROOT + path)
        else:
            os.unlink(self.stored_path(name, path))

    def erase(self, part):
        """Loses the primary's "files", its "catalog", or "all". An empty disk takes the place of a lost one."""
        residents = {name for name, disk in self.disks.items() if disk.path == self.site.path("data/viking")}
        if part == "all" and residents <= {"primary"}:
            self.erase_disk(self.workspace)
        elif part != "files":
            shutil.rmtree(self.site.path("data/.knarr"))
        if part == "catalog" or (part == "all" and "primary" in residents):
            return
        if "primary" in self.buckets:
            self.buckets["primary"].clear()
        else:
            self.erase_disk(self.disks["primary"])

    def erase_disk(self, disk):
        if isinstance(disk, Disk):
            disk.replace()
        else:
            shutil.rmtree(disk.path)

    def detach(self, name):
        self.detached.add(name)
        if self.is_remote(name):
            self.kill_worker()
        elif name in self.buckets:
            self.buckets[name].set_reachable(False)
        else:
            self.disks[name].unplug()

    def pull(self, name):
        """A worker keeps running without its disk."""
        self.detached.add(name)
        self.disks[name].pull()

    def attach(self, name):
        if name in self.buckets:
            self.buckets[name].set_reachable(True)
        elif self.disks[name].is_plugged():
            self.start_worker()
        else:
            self.disks[name].plug()
        self.detached.remove(name)

    @contextlib.contextmanager
    def clone(self):
        """Yields another installation with copies of the backups, the keys and the settings, but without a primary."""
        directory = self.site.path("clone")
        os.mkdir(directory)
        conf = self.conf()
        conf.pop("s3_api", None)
        agfs = conf["storage"]["agfs"]
        agfs["backend"] = "local"
        agfs.pop("s3", None)
        agfs["knarr"].pop("primary_dir", None)
        shutil.copytree(self.site.path("keys"), os.path.join(directory, "keys"))
        with contextlib.ExitStack() as buckets, contextlib.closing(Site(self.site.programs, directory)) as site:
            site.shared_environment = self.site.shared_environment
            with self.frozen():
                for item in agfs["backups"]["items"]:
                    name = item["name"]
                    if name in self.buckets:
                        item.update(buckets.enter_context(self.buckets[name].clone()).item(name))
                    elif item != CACHE:
                        item.update(self.disk_item(name, self.site.path(name)))
                        self.disks[name].copy_to(os.path.join(directory, name))
            site.write_conf(json.dumps(conf).replace(self.site.directory, directory))
            self.transcript.append("    with copies of the backups:")
            yield Installation(site, self.transcript)
        shutil.rmtree(directory)

"""cluster - the cluster of packaging/examples/cluster/one_machine.py, with each node and its etcd in a network namespace.

    @in_cluster()
    def story(rig):
        rig.stop(rig.await_complete())  the leader, as soon as all nodes are complete
        rig.write("a.txt", b"x")        at the next leader
"""

import contextlib
import io
import json
import os
import random
import shutil
import signal
import subprocess
import threading
import time
import urllib.request

import knarr
from one_machine import NAMES, Cluster
from proxy import Proxy
from regions import Regions
from services import Ceph
from support import LeftOut, backup, content_of, needs_private_mounts, replace, scene, tree, until
from support.buckets import store
from support.image import cut


class Rig(Cluster):
    """The region "out" is for clients and workers. Each of the `amendments` changes the configuration of a node."""

    def __init__(self, site, net, amendments):
        super().__init__(site.directory, site.programs)
        self.site, self.net, self.amendments = site, net, amendments
        self.mounted = set()
        self.as_user = {}  # of the nodes
        self.etcd_region = None  # of all members; None: each runs beside its node

    def host(self, name):
        return self.net.address(name)

    def address(self, name, purpose):
        region = self.etcd_region if purpose in ("etcd", "peer") else None
        return "%s:%d" % (self.host(region or name), self.port(name, purpose))

    def conf_of(self, name):
        conf = super().conf_of(name)
        conf["storage"]["agfs"]["knarr"].update(http=False, journal_segment_bytes=1 << 20)
        for amend in self.amendments:
            amend(self, name, conf)
        return conf

    def spawn(self, name, words, **more):
        more.setdefault("env", dict(os.environ, HOME=self.directory))
        region = self.etcd_region if words[0] == "etcd" else None
        with self.net.inside(region or name):
            super().spawn(name, words, **more, **(self.as_user if "--node" in words else {}))

    def signal(self, name, number, program="knarrd"):
        os.killpg(self.processes[program, name].pid, number)

    def is_etcd_ready(self, name):
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        try:
            with self.net.inside("out"), opener.open("http://%s/health" % self.address(name, "etcd"), timeout=10) as answer:
                return json.load(answer)["health"] == "true"
        except OSError:
            return False

    def others(self, name):
        return [other for other in NAMES if other != name]

    def running(self):
        return [name for name in NAMES if ("knarrd", name) in self.processes]

    def revive(self):
        """Restart each node that has ended by itself, as systemd does."""
        for name in self.running():
            if self.processes["knarrd", name].poll() is not None:
                self.start_node(name)

    def start_alone(self, name):
        """Start a single server on the node's workspace. Return its site."""
        conf = self.conf_of(name)
        del conf["storage"]["agfs"]["knarr"]["cluster"]
        self.site.conf = self.path("single.conf")
        self.site.write_conf(json.dumps(conf))
        with self.net.inside(name):
            self.site.start()
        return self.site

    def log(self, name):
        return content_of(self.path(name, "knarrd.log")).decode(errors="replace")

    # ---- disks ----------------------------------------------------------------------------

    def mount(self, name, size="256M"):
        image = self.path(name, "disk.img")
        os.makedirs(self.path(name, "data"), exist_ok=True)
        if not os.path.exists(image):
            subprocess.run(["mkfs.ext4", "-q", "-m0", image, size], check=True, capture_output=True)
        subprocess.run(["mount", "-o", "loop", image, self.path(name, "data")], check=True)
        self.mounted.add(name)

    def unmount(self, name):
        until(lambda: subprocess.run(["umount", self.path(name, "data")], capture_output=True).returncode == 0, "the disk is free")
        self.mounted.remove(name)

    def replace_disk(self, name):
        """Give a stopped node an empty workspace."""
        shutil.rmtree(self.path(name, "data"))
        self.knarr("backup", "accept", "primary", at=name)

    def fail_disk(self, name):
        """Every call fails from now on, and the disk loses all that is not durable."""
        cut(self.path(name, "data"))

    def cut_power(self, *names):
        for name in names:
            self.fail_disk(name)
        for name in names:
            self.stop(name)
            self.unmount(name)
            self.mount(name)

    def close(self):
        super().close()
        for name in list(self.mounted):
            self.unmount(name)

    # ---- clients --------------------------------------------------------------------------

    def run(self, *words, at="a", **more):
        """`knarr` outside of the nodes, with the configuration of a node."""
        self.site.conf = self.path(at, "ov.conf")
        with self.net.inside("out"):
            return self.site.run(*words, **more)

    def knarr(self, *words, code=0, **more):
        done = self.run(*words, **more)
        text = (done.stdout + done.stderr).decode(errors="replace")
        assert done.returncode == code, "%s: exit status %d\n%s" % (" ".join(words), done.returncode, text)
        return text

    def state(self):
        return json.loads(self.run("cluster", "status", "--json").stdout or '{"nodes": []}')

    def client(self, name, timeout=10):
        return knarr.Client("ipc://" + self.path(name, "data/.knarr/knarr.sock"), timeout=timeout)

    def leader(self):
        return next((node["name"] for node in self.state()["nodes"] if node["role"] == "leader"), None)

    def is_complete(self, name):
        return not any(node["name"] == name and not node["complete"] for node in self.state()["nodes"])

    def write(self, path, content):
        """Repeat a write until a leader acknowledges. Return that leader."""
        def attempt():
            time.sleep(0.05)
            leader = self.leader()
            with contextlib.suppress(OSError):
                if leader in self.running():
                    self.client(leader, 1).put(io.BytesIO(content), path)
                    leaders.append(leader)
            return leaders

        leaders = []
        until(attempt, "a leader takes a write")
        return leaders[0]

    def await_complete(self):
        """Wait until all running nodes are complete. Return the leader."""
        def are_complete():
            self.write("probe", b"")
            return [node["name"] for node in self.state()["nodes"] if node["complete"]] == self.running()

        until(are_complete, "all nodes are complete")
        return until(self.leader, "etcd names the leader")

    def file(self, name, path):
        return self.path(name, "data/viking/default/resources", path)

    def read(self, name, path):
        """Read a file from this node only."""
        with self.client(name).open(path) as file:
            return file.read()

    def large_files(self, name):
        """Return the node's files that with_bucket() would redirect."""
        found = subprocess.run(["find", self.path(name, "data/viking/default"), "-size", "+1024k", "-type", "f"], capture_output=True)
        return found.stdout.decode().split()

    def await_rest(self, leader="a"):
        """Wait until the backups have all changes, and no node keeps redirected content."""
        self.knarr("wait", "--timeout", "120", at=leader)
        if "redirects" in self.conf_of(leader)["storage"]["agfs"]:
            until(lambda: not any(self.large_files(name) for name in self.running()), "no node keeps redirected content")
            self.knarr("wait", at=leader)

    def partials(self, name):
        """Return the sizes of the node's unfinished and staged files, by inode."""
        with contextlib.suppress(FileNotFoundError):
            return {entry.inode(): entry.stat().st_size for entry in os.scandir(self.path(name, "data/viking/.knarr-partial"))}
        return {}

    def start_worker(self, **settings):
        """Start the worker for the configuration of with_worker()."""
        os.makedirs(self.path("out"), exist_ok=True)
        replace(self.path("out/worker.conf"), json.dumps({
            "server": ",".join("ipc://" + self.path(name, "workers.sock") for name in NAMES),
            "backup": backup("far", self.path("far"), **{"keep_days": None, **settings})}))
        self.spawn("out", [os.path.join(self.programs, "knarr-worker"), "--config", self.path("out/worker.conf")])

    def files(self, name):
        """Return the node's files. With encryption, return only the sizes, because each node encrypts by itself."""
        found = tree(self.path("far") if name == "far" else self.path(name, "data/viking"))
        return {path: data and len(data) for path, data in found.items()} if with_encryption in self.amendments else found


def with_worker(rig, name, conf):
    agfs = conf["storage"]["agfs"]
    agfs["backups"] = {"items": [{"name": "far", "backend": "remote"}]}
    agfs["knarr"]["worker_endpoint"] = "ipc://" + rig.path(name, "workers.sock")


def with_encryption(rig, name, conf):
    if not os.path.exists(rig.path("master.key")):
        replace(rig.path("master.key"), os.urandom(32).hex())
        os.chmod(rig.path("master.key"), 0o600)
    conf["encryption"] = {"enabled": True, "local": {"key_file": rig.path("master.key")}}


@contextlib.contextmanager
def new_rig(site, amendments=()):
    """A cluster that has not started yet. At the end, the logs of its nodes are merged into the site's log."""
    needs_private_mounts()
    if not shutil.which("etcd"):
        raise LeftOut("etcd is not installed")
    with Regions(*NAMES, "out", programs=site.programs) as net, contextlib.closing(Rig(site, net, amendments)) as rig:
        try:
            yield rig
        finally:
            lines = sorted(line.replace(" ", " %s " % name, 1) for name in NAMES if os.path.exists(rig.path(name, "knarrd.log"))
                           for line in rig.log(name).splitlines(True) if " is ready at " not in line)
            site.log.write("".join(lines).encode())
            site.log.flush()


@scene
def in_cluster(site, *amendments, disks=False, starts=True):
    """The story gets a Rig with three nodes."""
    with new_rig(site, amendments) as rig:
        for name in NAMES if disks else ():
            rig.mount(name)
        if starts:
            rig.start()
        yield rig,


@scene
def with_bucket(site, *amendments, redirects=False, disks=None, **settings):
    """The story gets a Rig, Ceph, and a proxy for each node, through which that node reaches the backup "store"."""
    def amend(_, name, conf):
        agfs = conf["storage"]["agfs"]
        agfs["backups"] = {"items": agfs.get("backups", {}).get("items", []) + [store(proxies[name])]}
        agfs["knarr"].update(settings)
        if redirects:
            agfs["redirects"] = [{"type": "FileOverSizePolicy", "max_size_mb": 1, "target": ["store"]}]

    with new_rig(site) as rig, Ceph() as service, contextlib.ExitStack() as stack:
        proxies = {}
        for name in NAMES:
            with rig.net.inside(name):
                proxies[name] = Proxy(service)
            stack.enter_context(proxies[name])
            if disks:
                rig.mount(name, disks)
        rig.amendments = [*amendments, amend]
        rig.start()
        yield rig, service, proxies


class Load:
    """Each client changes a tree of its own. After a change without an answer, two states of that tree are right.
    The client then leaves the tree, because the change may still happen.

    A `follower` of "load" asks any node for the changes meanwhile. It must end with the leader's files, and keep its cursor."""

    def __init__(self, rig, seed, clients=4, pause=0.01, more_sizes=(), follower=None):
        self.rig, self.seed, self.pause, self.follower = rig, seed, pause, follower
        self.sizes = [0, 10, 10, 10, 3000, 3000, 70000, 300000, *more_sizes]
        self.trees, self.acknowledged, self.errors = {}, [], []
        self.is_on = True
        self.threads = [threading.Thread(target=self.work, args=(number,), daemon=True) for number in range(clients)]
        self.threads += [threading.Thread(target=self.follow, daemon=True)] if follower else []
        for thread in self.threads:
            thread.start()

    def draw(self, chance, top, old):
        """A change, and the files after the change."""
        def fresh():
            return "%s/d%d/f%d" % (top, chance.randrange(4), chance.randrange(6))

        def write(client, mode):
            with client.open(path, mode) as file:
                file.write(content)

        kind = chance.choice(["put"] * 6 + ["append", "append", "rm", "mv", "mv", "mv tree", "mv tree", "rm tree"]) if old else "put"
        content = chance.randbytes(chance.choice(self.sizes))
        path = fresh() if kind == "put" else chance.choice(sorted(old))
        if kind == "put":
            return lambda client: write(client, "wb"), {**old, path: content}
        if kind == "append":
            return lambda client: write(client, "ab"), {**old, path: old[path] + content}
        source, target = (os.path.dirname(path), "%s/m%x" % (top, chance.getrandbits(48))) if "tree" in kind else (path, fresh())
        moved = {name: data for name, data in old.items() if (name + "/").startswith(source + "/")}
        rest = {name: data for name, data in old.items() if name not in moved}
        if kind.startswith("rm") or source == target:
            return lambda client: client.rm(source, recursive=True), rest
        return lambda client: client.mv(source, target), {**rest, **{target + name[len(source):]: data for name, data in moved.items()}}

    def work(self, number):
        chance = random.Random("%s/%d" % (self.seed, number))
        client = top = None
        while self.is_on:
            time.sleep(self.pause)
            top = top or "load/%x" % chance.getrandbits(48)
            states = self.trees.setdefault(top, [{}])
            change, after = self.draw(chance, top, states[0])
            try:
                if not client:
                    client = self.rig.client(chance.choice(NAMES), 0.5 if number else 10)
                    client.stat("viking://")
                states.append(after)
                change(client)
                del states[0]
                self.acknowledged.append(time.monotonic())
            except OSError as error:
                if isinstance(error, (FileNotFoundError, FileExistsError, IsADirectoryError)):
                    self.errors.append(error)
                client, top = None, top if len(states) == 1 else None
                time.sleep(0.05)

    def follow(self):
        chance = random.Random("%s/follower" % self.seed)
        self.follower.client = lambda: self.rig.client(chance.choice(NAMES), 0.5)
        while self.is_on:
            time.sleep(self.pause)
            with contextlib.suppress(OSError):
                self.follower.catch_up()

    def await_changes(self, count=20):
        goal = len(self.acknowledged) + count
        until(lambda: len(self.acknowledged) >= goal, "clients get answers")

    def longest_pause(self):
        return max(later - earlier for earlier, later in zip(self.acknowledged, self.acknowledged[1:]))

    def stop(self):
        self.is_on = False
        for thread in self.threads:
            thread.join()

    def check(self):
        """End the clients. Assert that the leader serves every acknowledged change, and all nodes have the same files."""
        self.stop()
        assert not self.errors, "a change was lost: %r" % self.errors
        leader = self.rig.await_complete()
        shutil.rmtree(self.rig.path("served"), ignore_errors=True)
        self.rig.knarr("get", "-r", "load", "served", at=leader)
        served = {"load/" + path.decode(): data for path, data in tree(self.rig.path("served")).items() if data is not None}
        for top, states in self.trees.items():
            found = {path: data for path, data in served.items() if path.startswith(top + "/")}
            assert found in states, "a change was lost or torn: %s" % [
                sorted({path for path, _ in found.items() ^ state.items()}) for state in states]
        self.rig.await_rest(leader)
        if self.follower:
            self.follower.client = lambda: self.rig.client(leader)
            self.follower.check()
        for name in self.rig.running() + ["far"] * (with_worker in self.rig.amendments):
            different = {path for path, _ in self.rig.files(name).items() ^ self.rig.files(leader).items()}
            assert not different, "%s and the leader %s differ: %s" % (name, leader, sorted(different)[:9])
        return leader


def take_snapshots(rig, names):
    """Return a function that sets the nodes back. The snapshots have the tokens of members."""
    def set_back():
        for name in names:
            shutil.rmtree(rig.path(name, "data"))
            os.rename(rig.path(name, "snapshot"), rig.path(name, "data"))

    for name in names:
        rig.signal(name, signal.SIGSTOP)
    for name in names:
        subprocess.run(["cp", "-a", rig.path(name, "data"), rig.path(name, "snapshot")], check=True)
    for name in names:
        rig.signal(name, signal.SIGCONT)
    return set_back


def restart_etcd(rig, between):
    for name in NAMES:
        rig.stop(name, "etcd")
    for name in NAMES:
        between(rig.path(name, "etcd"))
        rig.start_etcd(name)


def lose_etcd(rig):
    """etcd loses its data, and the operator lets a node lead again."""
    restart_etcd(rig, shutil.rmtree)
    until(lambda: [node["role"] for node in rig.state()["nodes"]] == ["standby"] * 3, "all nodes are known")
    rig.knarr("cluster", "switch")
    rig.await_complete()


@contextlib.contextmanager
def kill(rig, name):
    rig.stop(name)
    yield
    rig.start_node(name)


@contextlib.contextmanager
def freeze(rig, name):
    rig.signal(name, signal.SIGSTOP)
    yield
    rig.signal(name, signal.SIGCONT)


@contextlib.contextmanager
def cut_links(rig, links):
    for link in links:
        rig.net.cut(*link, one_way=True)
    yield
    for link in links:
        rig.net.heal(*link)


def partition(rig, name):
    return cut_links(rig, [(one, other) for one in NAMES for other in NAMES if (one == name) != (other == name)])

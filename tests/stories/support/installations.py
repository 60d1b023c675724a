"""installations - each kind of installation that a release records, with the services that it needs.

    with INSTALLATIONS["worker"](site) as it:
        it.configure()      for a new record; after releases.unpack(), call it.load() instead
        it.start()

Within the block, the commands of the site reach the server, or the leader of the cluster.
"""

import base64
import contextlib
import ctypes
import json
import os
import shutil
import signal
import socket
import subprocess
import urllib.parse
import urllib.request

from one_machine import NAMES
from services import Ceph

from support import (
    TIMEOUT_SECONDS,
    backup,
    content_of,
    needs_private_mounts,
    replace,
    same,
    until,
)
from support.buckets import store
from support.cluster import new_rig, with_worker
from support.releases import RECORDED_IN
from support.workers import FAR, Worker

CLONE_NEWUTS = 0x04000000
KEEP_DAYS = 3650
SETTINGS = {"journal_segment_bytes": 1 << 20, "checkpoint_interval_ms": 3600000}  # so late changes stay in the journal


@contextlib.contextmanager
def anonymous(site):
    """Give the site another directory and host name, because knarr stores both in its markers."""
    needs_private_mounts()
    same(ctypes.CDLL(None).unshare(CLONE_NEWUTS), 0, "a namespace for the host name")
    host, directory, conf = socket.gethostname(), site.directory, site.conf
    subprocess.run(["mount", "--bind", directory, RECORDED_IN], check=True)
    socket.sethostname("recorded")
    site.directory, site.conf = RECORDED_IN, RECORDED_IN + "/ov.conf"
    try:
        yield
    finally:
        site.directory, site.conf = directory, conf
        socket.sethostname(host)
        subprocess.run(["umount", "--lazy", RECORDED_IN], check=True)


class Plain(contextlib.ExitStack):
    """A server with the disks "a" and "b". The other kinds override what differs."""

    is_encrypted = False
    backup = "b"  # the one that lags
    workspace = "data"
    places = ("a",)  # the directories whose copies must stay as they are
    parts = ("ov.conf", "keys", "data", "a", "b")  # of the archive

    def __init__(self, site):
        super().__init__()
        self.site = site

    def agfs(self):
        items = [backup("a", "./a", keep_days=KEEP_DAYS), backup("b", "./b", encryption={"enabled": False})]
        return {"redirects": [{"type": "FileExtensionPolicy", "extensions": ["pdf"], "target": ["a", "b"]}],
                "backups": {"items": items}}

    def configure(self):
        os.mkdir(self.site.path("keys"))
        self.site.write_conf(json.dumps({
            "server": {"port": 0, "root_api_key": "only for this test"},
            "storage": {"workspace": "./data", "agfs": {"knarr": SETTINGS, **self.agfs()}},
            "encryption": {"enabled": self.is_encrypted, "local": {"key_file": "keys/master"}}}, indent=1))

    def load(self):
        """Give the services what crash() has saved of them."""

    def start(self):
        self.site.start()

    def cut_off(self):
        """Let the backup miss all further changes."""
        self.site.knarr("backup", "pause", self.backup)

    def reconnect(self):
        same(self.site.status(self.backup)["state"], "paused")
        self.site.knarr("backup", "resume", self.backup)

    def crash(self):
        self.site.stop(signal.SIGKILL)

    def copies(self, paths):
        """Return something that changes when one of these files is copied again."""
        return {(place, path): os.stat(self.site.path(place, "default/resources", path)).st_ino
                for place in self.places for path in paths}

    def logged(self):
        return self.site.logged()

    def recover(self):
        """Lose all but the backups and the settings, recover, and start."""
        shutil.rmtree(self.site.path("data"))
        self.site.knarr("recover")
        self.site.start()


class Encrypted(Plain):
    is_encrypted = True


class Folder(Plain):
    """A server that watches source/. The watcher keeps its hashes in .cache/."""

    backup = "a"
    places = ("a", "data/viking")
    parts = ("ov.conf", "keys", "data", "a", "source", ".cache")

    def agfs(self):
        return {"backups": {"items": [backup("a", "./a", keep_days=KEEP_DAYS)]}}

    def recover(self):
        shutil.rmtree(self.site.path("source"))
        super().recover()
        self.site.knarr("restore", self.site.path("source"))


class AtWorker(Encrypted):
    backup = "far"
    places = ("far",)
    parts = ("ov.conf", "keys", "data", "far.conf", "far")

    def agfs(self):
        return {"backups": {"items": [FAR]}}

    def configure(self):
        super().configure()
        self.worker = Worker(self.site, backup=backup("far", self.site.path("far"), keep_days=KEEP_DAYS))

    def cut_off(self):
        self.worker.stop(signal.SIGKILL)

    def reconnect(self):
        self.worker = Worker(self.site, **json.loads(content_of(self.site.path("far.conf"))))

    def recover(self):
        self.reconnect()
        super().recover()


class InBucket(Encrypted):
    """The archive has each object with its metadata in objects.json."""

    backup = "store"
    parts = ("ov.conf", "keys", "data", "objects.json")

    def __enter__(self):
        self.service = self.enter_context(Ceph())
        return self

    def agfs(self):
        return {"backups": {"items": [store(self.service, keep_days=KEEP_DAYS)]}}

    def ask(self, method, key, body=b"", **headers):
        status, headers, body = self.service.ask(
            method, f"/{self.service.bucket}/{urllib.parse.quote(key)}", body=body, **headers)
        assert status < 300, (key, status, body)
        return {name.lower(): value for name, value in headers.items()}, body

    def crash(self):
        super().crash()
        objects = {}
        for key in self.service.objects(""):
            headers, body = self.ask("GET", key)
            metadata = {name: headers[name] for name in headers if name.startswith(("x-amz-meta-", "content-type"))}
            objects[key] = {"etag": headers["etag"], "metadata": metadata, "body": base64.b64encode(body).decode()}
        replace(self.site.path("objects.json"), json.dumps({"endpoint": self.service.url, "objects": objects}, indent=1))

    def load(self):
        saved = json.loads(content_of(self.site.path("objects.json")))
        for key, one in saved["objects"].items():
            headers, _ = self.ask("PUT", key, base64.b64decode(one["body"]), **one["metadata"])
            same(headers["etag"], one["etag"], key)
        self.site.write_conf(content_of(self.site.conf).decode().replace(saved["endpoint"], self.service.url))

    def copies(self, paths):
        times = {key: time for key, _, _, time in self.service.listed("openviking/default/resources/")}
        return {path: times[path] for path in paths}


class PrimaryInBucket(InBucket):
    """The primary and the backup have a prefix each."""

    is_encrypted = False

    def agfs(self):
        return {**super().agfs(), "backend": "s3", "s3": store(self.service, prefix="primary")["s3"]}

    def recover(self):
        for key in self.service.objects("primary/"):
            self.ask("DELETE", "primary/" + key)
        super().recover()


class InCluster(Plain):
    """Three nodes and a worker. The archive has the keys of etcd in etcd.json, except those that end with a lease."""

    backup = "far"
    places = ("far", *(f"{name}/data/viking" for name in NAMES))
    parts = ("cluster.key", "etcd.json", "out/worker.conf", "far",
             *(f"{name}/{part}" for name in NAMES for part in ("ov.conf", "data")))

    def __enter__(self):
        def amend(rig, name, conf):
            conf["storage"]["agfs"]["knarr"].update(SETTINGS)

        self.rig = self.enter_context(new_rig(self.site, [with_worker, amend]))
        self.enter_context(self.rig.net.inside("out"))
        self.site.conf = self.site.path("a/ov.conf")
        return self

    def etcd(self, call, request):
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        url = f"http://{self.rig.address('a', 'etcd')}/v3/kv/{call}"
        with opener.open(url, json.dumps(request).encode(), TIMEOUT_SECONDS) as answer:
            return json.load(answer)

    def start_etcd(self):
        for name in NAMES:
            self.rig.start_etcd(name)
        until(lambda: self.rig.is_etcd_ready("a"), "etcd is ready")

    def configure(self):
        self.rig.configure()
        self.start_etcd()
        self.rig.start_worker(keep_days=KEEP_DAYS)

    def load(self):
        self.start_etcd()
        for pair in json.loads(content_of(self.site.path("etcd.json"))).items():
            key, value = (base64.b64encode(text.encode()).decode() for text in pair)
            self.etcd("put", {"key": key, "value": value})

    def await_complete(self):
        until(lambda: [node["complete"] for node in self.rig.state()["nodes"]] == [True] * len(NAMES) and self.rig.leader(),
              "all nodes are complete")

    def start(self):
        for name in NAMES:
            self.rig.start_node(name)
        self.await_complete()

    def cut_off(self):
        """One standby misses the changes, too."""
        self.leader = self.rig.leader()
        self.workspace = f"{self.leader}/data"
        self.rig.stop("out", "knarr-worker")
        self.rig.stop(self.rig.others(self.leader)[-1])

    def reconnect(self):
        worker = os.path.join(self.site.programs, "knarr-worker")
        self.rig.spawn("out", [worker, "--config", self.site.path("out/worker.conf")])

    def crash(self):
        for name in self.rig.running():
            self.rig.stop(name)
        pairs = self.etcd("range", {"key": "AA==", "range_end": "AA=="})["kvs"]  # all keys
        replace(self.site.path("etcd.json"), json.dumps({
            base64.b64decode(pair["key"]).decode(): base64.b64decode(pair["value"]).decode()
            for pair in pairs if "lease" not in pair}, indent=1))

    def logged(self):
        return "".join(map(self.rig.log, NAMES))

    def recover(self):
        """As docs/users/cluster.md says for the loss of all disks."""
        for name in NAMES:
            shutil.rmtree(self.site.path(name, "data"))
        self.reconnect()
        self.site.knarr("recover")
        self.rig.start_node("a")
        until(lambda: self.site.run("cluster", "switch", "a", "--accept-loss").returncode == 0, "the recovered node leads")
        for name in self.rig.others("a"):
            self.site.knarr("backup", "accept", "primary", "--config", self.site.path(name, "ov.conf"))
            self.rig.start_node(name)
        self.await_complete()


INSTALLATIONS = {"plain": Plain, "encrypted": Encrypted, "folder": Folder, "worker": AtWorker, "bucket": InBucket,
                 "bucket_primary": PrimaryInBucket, "cluster": InCluster}

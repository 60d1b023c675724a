"""`knarr cluster init`, `invite` and `join` for an ordinary user. tests/stories/install/cluster_service_story.py has the service, and TLS."""

import glob
import json
import os
import re
import shlex
import shutil
import signal
import string
import subprocess

from support import backup, content_of, has, replace, tree, until
from support.addresses import NOBODY, own_hosts
from support.cluster import NAMES, in_cluster

Z85 = string.digits + string.ascii_letters + ".-:+=^!/*?&<>()[]{}@%$#"
USERS = {"a": 65531, "b": 65532, "c": 65533}  # so no machine sees the files of another machine


class Operator:
    """The user's home on the machine NAME is rig.path(NAME). No host name fits a node."""

    def __init__(self, rig):
        self.rig = rig
        os.chmod(rig.path(), 0o755)
        os.mkdir(rig.path("bin"))
        for program in "knarr", "knarrd", "knarr-gateway":  # the user may have no right to enter the build
            shutil.copy(os.path.join(rig.programs, program), rig.path("bin"))
        for name in NAMES:
            self.provide_home(name)
            rig.start_etcd(name)
        until(lambda: all(map(rig.is_etcd_ready, NAMES)), "etcd has a leader")
        self.etcd = ",".join("http://" + rig.address(name, "etcd") for name in NAMES)

    def provide_home(self, name):
        os.makedirs(self.rig.path(name), 0o700)
        self.give(name, "")

    def give(self, name, path):
        os.chown(self.rig.path(name, path), USERS[name], USERS[name])

    def options(self, name):
        return {"env": {"HOME": self.rig.path(name), "OPENVIKING_CONFIG_FILE": self.rig.path(name, "ov.conf")},
                "cwd": self.rig.path(name), "user": USERS[name], "group": USERS[name], "extra_groups": []}

    def knarr(self, name, *words, code=0, stdin=""):
        with self.rig.net.inside(name):
            done = subprocess.run([self.rig.path("bin/knarr"), *words], input=stdin, capture_output=True, text=True, timeout=120,
                                  **self.options(name))
        assert done.returncode == code, "%s: %s%s" % (" ".join(words), done.stdout, done.stderr)
        return done.stdout if code == 0 else done.stderr

    def start(self, name):
        self.rig.spawn(name, [self.rig.path("bin/knarrd")], **self.options(name))

    def init(self, *more, at="a", etcd=None, **expected):
        nodes = ["%s=%s" % (name, self.rig.address(name, "node")) for name in NAMES]
        return self.knarr(at, "cluster", "init", *nodes, "--etcd", etcd or self.etcd, "--node", at, *more, **expected)

    def join(self, name, line, **expected):
        return self.knarr(name, "cluster", "join", line, "--dir", self.rig.path(name, "data"), **expected)

    def join_all(self, printed):
        for name, line in zip("bc", lines_in(printed), strict=True):
            self.join(name, line)
            self.start(name)
        return self.rig.await_complete()

    def files(self, name):
        return {path: data for path, data in tree(self.rig.path(name)).items() if not path.startswith((b"etcd", b"knarrd.log"))}


def lines_in(printed):
    return [shlex.split(command)[3] for command in printed.splitlines()]


def new_cluster(rig):
    ann = Operator(rig)
    printed = ann.init("--dir", "data")
    ann.start("a")
    until(lambda: rig.leader() == "a", "the first node leads")
    return ann, printed


@in_cluster(starts=False)
def test_a_running_server_becomes_the_first_leader(rig):
    """A running server becomes the first leader, and the other nodes get its settings and keys."""
    ann = Operator(rig)
    ann.knarr("a", "init", "--dir", "data")
    ann.knarr("a", "backup", "add", "far", "--worker")
    ann.knarr("a", "config", "set", "server.root_api_key", "secret" * 6, "server.host", rig.host("a"))
    replace(rig.path("a/ov.conf"), "// a comment\n" + content_of(rig.path("a/ov.conf")).decode())
    ann.give("a", "ov.conf")
    ann.knarr("a", "config", "set", "encryption.enabled", "true", "storage.agfs.knarr.primary_dir", rig.path("a/files"))
    ann.start("a")
    until(lambda: "is ready" in rig.log("a"), "the single server")
    ann.knarr("a", "write", "old", "--content", "from the single server")
    rig.stop("a", how=signal.SIGTERM)
    ann.knarr("a", "key", "rotate", "--key-only")
    ann.start("a")
    until(lambda: rig.log("a").count("is ready") == 2, "the single server")

    assert ann.join_all(ann.init()) == "a"
    for file in "cluster.key", "master.key", "master.key.retired", "workers/server_secret":
        copies = [path for name in NAMES for path in glob.glob(rig.path(name, file)) + glob.glob(rig.path(name, ".openviking", file))]
        assert [(content_of(path), os.stat(path).st_mode & 0o777) for path in copies] == [(content_of(copies[0]), 0o600)] * 3, file
    has(content_of(rig.path("b/ov.conf")).decode(), "// a comment", '"far"', '"host": "%s"' % rig.host("b"))
    assert [os.path.exists(rig.path(top, "default/resources/old")) for top in ("a/files", "b/data/viking")] == [True, True]
    rig.stop("a")
    rig.write("new", b"")
    assert ann.knarr("c", "cat", "old") == "from the single server"


@in_cluster(starts=False)
def test_a_worker_follows_a_cluster_that_is_younger_than_the_worker_also_after_a_restart(rig):
    """The worker has joined a single server. It restarts while that machine is dead, and cannot write its configuration."""
    def start_worker():
        rig.spawn("out", [rig.path("bin/knarr-worker"), "--config", rig.path("out/worker.conf")], **as_nobody)

    def reaches_worker(path):
        rig.write(path, b"x")
        until(lambda: os.path.exists(rig.path("out/far/default/resources", path)), "the worker has " + path)

    as_nobody = {"user": 65534, "group": 65534, "extra_groups": []}
    ann = Operator(rig)
    shutil.copy(os.path.join(rig.programs, "knarr-worker"), rig.path("bin"))
    ann.knarr("a", "init", "--dir", "data")
    ann.start("a")
    until(lambda: "is ready" in rig.log("a"), "the single server")
    line = ann.knarr("a", "backup", "add", "far", "--worker", "--host", rig.host("a")).strip()
    assert rig.run("join", line, "--config", rig.path("out/worker.conf"), "--dir", rig.path("out/far"), name="knarr-worker").returncode == 0
    for path in "far", "far.key", "far.key_secret", "far.server":
        os.chown(rig.path("out", path), 65534, 65534)
    start_worker()
    ann.knarr("a", "write", "first", "--content", "1", "--wait")

    assert ann.join_all(ann.init()) == "a"
    reaches_worker("second")
    rig.stop("a")
    reaches_worker("third")
    rig.stop("out", "knarr-worker")
    start_worker()
    reaches_worker("fourth")


@in_cluster(starts=False)
def test_new_machines_form_a_cluster_and_a_further_machine_replaces_the_first(rig):
    ann, printed = new_cluster(rig)
    ann.join_all(printed)
    has(ann.knarr("a", "cluster", "invite", "c", code=1), "stop that node first")
    has(ann.knarr("a", "cluster", "invite", "d", code=1), "not among the nodes")
    ann.knarr("b", "write", "file", "--content", "kept")
    ann.knarr("a", "cluster", "switch", "b")
    rig.stop("a")
    rig.stop("a", "etcd")
    shutil.rmtree(rig.path("a"))
    ann.provide_home("a")
    has(ann.knarr("c", "cluster", "invite", "a", code=1), "on the leader, 'b'")
    ann.knarr("b", "config", "set", "knarr.scan_interval_s", "12345")
    line, = lines_in(ann.knarr("b", "cluster", "invite", "a"))
    ann.knarr("a", "cluster", "join", "-", "--dir", "data", stdin=line + "\n")
    has(content_of(rig.path("a/ov.conf")).decode(), "12345")
    ann.start("a")
    rig.await_complete()
    assert content_of(rig.file("a", "file")) == b"kept"


@in_cluster(starts=False)
def test_init_names_the_way_for_a_server_that_was_a_node_before(rig):
    ann, printed = new_cluster(rig)
    ann.join_all(printed)
    ann.knarr("a", "write", "file", "--content", "kept")
    for name in NAMES:
        rig.stop(name, how=signal.SIGTERM)
    ann.knarr("a", "config", "unset", "knarr.cluster")
    ann.start("a")
    until(lambda: rig.run("cat", "file").stdout == b"kept", "the single server")
    has(ann.init(code=1), "choose another --name")
    remedy = re.search("knarr (cluster switch .*)", ann.init("--name", "second", code=1))
    ann.knarr("a", *remedy[1].split())
    assert ann.knarr("a", "cat", "file") == "kept"


@in_cluster(starts=False)
def test_a_refused_init_changes_nothing(rig):
    ann = Operator(rig)
    ann.knarr("a", "init", "--dir", "data", "--disk", "usb", "--yes")
    before = ann.files("a")
    has(ann.init(code=1), "knarr backup remove disk", "nothing was changed")
    assert ann.files("a") == before
    ann.knarr("a", "backup", "remove", "disk")
    before = ann.files("a")
    has(ann.init(etcd=ann.etcd + ",http://127.0.0.1:1", code=1), "http://127.0.0.1:1", "every etcd member must answer")
    has(ann.init(etcd="a:2379", code=1), "not a URL")
    has(ann.init("--dir", "other", code=1), "keeps its directory")
    has(ann.init("--etcd-ca", "ov.conf", code=2), "https://")
    has(ann.knarr("a", "cluster", "init", "x", "y", "--etcd", ann.etcd, code=1), "--node")
    assert ann.files("a") == before

    ann.init()
    has(ann.init(code=1), "knarr cluster invite")
    ann.start("a")
    until(lambda: rig.leader() == "a", "the first node leads")
    has(ann.init(at="b", code=1), "etcd has a cluster 'knarr' already")
    assert ann.files("b") == {}


@in_cluster(starts=False)
def test_init_puts_ov_conf_back_if_the_server_cannot_restart(rig):
    ann = Operator(rig)
    ann.knarr("a", "init", "--dir", "data")
    ann.start("a")
    until(lambda: "is ready" in rig.log("a"), "the single server")
    conf = json.loads(content_of(rig.path("a/ov.conf")))
    conf["storage"]["agfs"]["backups"] = {"items": [{"name": "cache", "backend": "memory"}]}
    with open(rig.path("a/ov.conf"), "w") as file:
        json.dump(conf, file)
    has(ann.init(code=1), "another change", "was not changed")
    assert json.loads(content_of(rig.path("a/ov.conf"))) == conf
    ann.knarr("a", "config", "reload")
    assert ann.join_all(ann.init()) == "a"


@in_cluster(starts=False)
def test_a_refused_join_changes_nothing(rig):
    ann, printed = new_cluster(rig)
    line, other = lines_in(printed)
    has(ann.join("b", line[:-1], code=2), "damaged")
    worker = rig.run("join", line, "--config", rig.path("worker.conf"), "--dir", rig.path("far"), name="knarr-worker")
    has(worker.stderr.decode(), "use 'knarr cluster join'")
    for path, reason in ("data/photo", "has other files"), ("data/.knarr/lock", "state of a server"), ("ov.conf", "other settings"):
        os.makedirs(os.path.dirname(rig.path("b", path)), exist_ok=True)
        os.makedirs(rig.path("b/data"), exist_ok=True)
        ann.give("b", "data")
        replace(rig.path("b", path), "{}")
        before = ann.files("b")
        has(ann.join("b", line, code=1), reason)
        assert ann.files("b") == before
        os.remove(rig.path("b", path))
        shutil.rmtree(rig.path("b/data"))
    ann.join("b", line)
    has(ann.join("b", line, code=1), "is a node already")

    replace(rig.path("c/cluster.key"), "the key of another cluster" * 2)
    before = ann.files("c")
    has(ann.join("c", other, code=1), "has another key", "knarr cluster invite c")
    assert ann.files("c") == before


@in_cluster(starts=False)
def test_a_used_replaced_or_expired_line_is_worthless(rig):
    ann, printed = new_cluster(rig)
    used, replaced = lines_in(printed)
    ann.join("b", used)
    expired, = lines_in(ann.knarr("a", "cluster", "invite", "c"))
    has(ann.join("c", replaced, code=1), "does not accept the line")
    file, = glob.glob(rig.path("a/data/.knarr-invitations/.*"))
    replace(file, re.sub(r'expires = "\d+"', 'expires = "1"', content_of(file).decode()))
    for line in used, expired:
        has(ann.join("c", line, code=1), "does not accept the line")
    assert ann.files("c") == {}


@in_cluster(starts=False)
def test_a_line_opens_no_backup(rig):
    """Without worker_curve_dir, the hub asks no worker for a key."""
    def z85(data):
        numbers = [int.from_bytes(data[at:at + 4], "big") for at in range(0, len(data), 4)]
        return "".join(Z85[number // 85 ** power % 85] for number in numbers for power in range(4, -1, -1))

    ann = Operator(rig)
    ann.knarr("a", "init", "--dir", "data")
    ann.knarr("a", "config", "set", "knarr.worker_endpoint", "ipc://" + rig.path("a/workers.sock"),
              "storage.agfs.backups.items[]", json.dumps({"name": "far", "backend": "remote"}))
    line = lines_in(ann.init())[0]
    ann.start("a")
    keys = bytes.fromhex(line.split("/")[1])
    public = re.search("public-key = .*", content_of(rig.path("a/data/.knarr-invitations/.invitation..b")).decode())[0]
    replace(rig.path("server"), 'curve\n    public-key = "%s"\n' % z85(keys[:32]))
    replace(rig.path("key"), "curve\n    %s\n" % public)
    replace(rig.path("key_secret"), 'curve\n    %s\n    secret-key = "%s"\n' % (public, z85(keys[32:])))
    os.chmod(rig.path("key_secret"), 0o600)
    os.mkdir(rig.path("out"))
    replace(rig.path("worker.conf"), json.dumps({"server": "tcp://" + rig.address("a", "node"), "key": rig.path("key"),
                                                 "server_key": rig.path("server"), "backup": backup("far", rig.path("far"), keep_days=None)}))
    rig.spawn("out", [os.path.join(rig.programs, "knarr-worker"), "--config", rig.path("worker.conf")])
    until(lambda: "invitation_misused" in rig.log("a"), "the leader refuses the worker")
    assert "worker_joined" not in rig.log("a")


@in_cluster(starts=False)
def test_nodes_join_over_ipv6_if_the_ipv4_addresses_of_their_names_are_silent(rig):
    ann = Operator(rig)
    with own_hosts(rig.site) as set_names:
        set_names({name + ".example": [NOBODY[4], rig.net.address(name, 6)] for name in NAMES})
        rig.host = lambda name: name + ".example"
        has(ann.knarr("a", "cluster", "init", "[::1]", "[::2]", "--etcd", ann.etcd, code=1), "needs a name and brackets")
        ann.knarr("a", "init", "--dir", "data")
        ann.knarr("a", "config", "set", "server.root_api_key", "secret" * 6, "server.host", rig.net.address("a", 6))
        printed = ann.init()
        ann.start("a")
        until(lambda: rig.leader() == "a", "the first node leads")
        ann.join_all(printed)
        has(content_of(rig.path("b/ov.conf")).decode(), '"%s"' % rig.net.address("b", 6))

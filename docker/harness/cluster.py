"""cluster - the compose files in packaging/examples/cluster, with the commands in their first lines."""

import os
import random
import socket
import subprocess

from engine import ROOT, STAGES, must, run
from single import URI, status_of
from world import compose_tool, until

PROJECT = "knarr-rig-cluster"
LARGE = random.Random(1).randbytes(3 << 20)


class Cluster:
    def __init__(self, *files):
        with socket.create_server(("127.0.0.1", 0)) as one, socket.create_server(("127.0.0.1", 0)) as other:
            self.port, self.s3_port = one.getsockname()[1], other.getsockname()[1]
        self.tool = [*compose_tool(), "-p", PROJECT]
        self.environment = {
            **os.environ, "COMPOSE_FILE": ":".join(os.path.join(ROOT, "packaging/examples/cluster", file) for file in files),
            "KNARR_IMAGE": STAGES["knarr"], "KNARR_CLUSTER_TOOLS_IMAGE": STAGES["cluster-tools"],
            "KNARR_CLUSTER_STORE_IMAGE": STAGES["cluster-store"], "KNARR_PORT": str(self.port),
            "KNARR_S3_PORT": str(self.s3_port), "KNARR_ROOT_KEY": "for a test"}

    def __enter__(self):
        return self

    def __exit__(self, failure, *_):
        if failure:
            print(self.compose("logs", "--tail", "15", call=run).stdout)
        self.compose("down", "--volumes", "--timeout", "1")

    def compose(self, *words, call=must):
        return call(*self.tool, *words, env=self.environment)

    def knarr(self, *words, at="b", given=b""):
        """Run knarr on a node, with this input. Return the output as bytes."""
        done = subprocess.run([*self.tool, "exec", "-T", at, "knarr", *words], input=given, capture_output=True,
                              env=self.environment)
        assert done.returncode == 0, "knarr %s: %s" % (" ".join(words), done.stderr.decode())
        return done.stdout

    def await_whole(self):
        until(lambda: self.compose("exec", "-T", "b", "knarr", "cluster", "status", call=run).stdout.count("standby  complete") == 2,
              "all nodes are complete")

    def up(self):
        self.compose("up", "-d", "--no-build")
        self.await_whole()

    def large_files(self):
        """Return the files over 1 MiB in the trees of all nodes. A node's image has no find."""
        volumes = [word for node in "abc" for word in ("-v", "%s_node-%s:/nodes/%s:ro" % (PROJECT, node, node))]
        return must("docker", "run", "--rm", "--network", "none", *volumes, STAGES["cluster-tools"], "find",
                    *("/nodes/%s/viking" % node for node in "abc"), "-ignore_readdir_race", "-type", "f", "-size", "+1024k").split()


def cluster(world, pace):
    with Cluster("compose.yaml") as nodes:
        nodes.up()
        assert b"a     leader" in nodes.knarr("cluster", "status")
        key = nodes.compose("exec", "-T", "b", "knarr", "access", "add", "ann").strip()
        nodes.knarr("write", URI, "--content", "one")
        nodes.knarr("put", "-", "large", given=LARGE)
        nodes.compose("kill", "a")
        status_of(nodes.port, key)  # may fail, until HAProxy gives up the silent machine
        assert status_of(nodes.port, key) == 200, "HAProxy holds the request for the next leader"
        until(lambda: status_of(nodes.s3_port, key) == 403, "S3 answers, and needs a signature")
        nodes.knarr("write", URI, "--append", "--content", " two")
        nodes.compose("start", "a")
        nodes.await_whole()
        nodes.knarr("cluster", "switch", "a")
        assert nodes.knarr("read", URI, at="a") == b"one two"
        assert len(nodes.large_files()) == 3, "without a store, each node keeps the large file"
    return "another node led, and the killed node caught up"


def cluster_with_store(world, pace):
    with Cluster("compose.yaml", "store.yaml") as nodes:
        nodes.up()
        assert b"a     leader" in nodes.knarr("cluster", "status")
        nodes.knarr("put", "-", "large", "--wait", given=LARGE)
        until(lambda: not nodes.large_files(), "no node keeps the content")
        nodes.compose("kill", "a")
        assert nodes.knarr("cat", "large") == LARGE, "the next leader reads from the store"
        for starts in 2, 3:  # the third start has the process ids of the second
            nodes.compose("kill", "store")
            nodes.compose("start", "store")
            until(lambda: nodes.compose("logs", "store").count("is ready") == starts, "the store is back")
            assert nodes.knarr("cat", "large") == LARGE, "the store survives a kill"
        nodes.compose("down")
        nodes.environment["KNARR_ROOT_KEY"] = "from another shell"
        nodes.up()
        assert nodes.knarr("cat", "large") == LARGE, "new containers with a new key find the content"
    return "no node kept the large file, which survived the leader, kills of the store, and new containers"

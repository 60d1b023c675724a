"""cluster - docker/cluster/compose.yaml, with the commands in its first lines."""

import os
import shutil
import socket

from engine import ROOT, STAGES, must, run
from single import URI, status_of
from world import until

KEY = "for a test"


def cluster(world, pace):
    with socket.create_server(("127.0.0.1", 0)) as one, socket.create_server(("127.0.0.1", 0)) as other:
        port, s3_port = one.getsockname()[1], other.getsockname()[1]
    tool = ["docker-compose"] if shutil.which("docker-compose") else ["docker", "compose"]
    environment = {**os.environ, "KNARR_IMAGE": STAGES["knarr"], "KNARR_CLUSTER_TOOLS_IMAGE": STAGES["cluster-tools"],
                   "KNARR_PORT": str(port), "KNARR_S3_PORT": str(s3_port), "KNARR_ROOT_KEY": KEY}

    def compose(*words, call=must):
        return call(*tool, "-p", "knarr-rig-cluster", "-f", os.path.join(ROOT, "docker/cluster/compose.yaml"), *words,
                    env=environment)

    def table():
        return compose("exec", "-T", "b", "knarr", "cluster", call=run).stdout

    def await_whole():
        until(lambda: table().count("standby  complete") == 2, "all nodes are complete")

    try:
        compose("up", "-d", "--no-build")
        await_whole()
        assert "a     leader" in table()
        key = compose("exec", "-T", "b", "knarr-gateway", "key", "ann").strip()
        compose("exec", "-T", "b", "knarr", "write", URI, "--content", "one")
        compose("kill", "a")
        status_of(port, key)  # may fail, until HAProxy gives up the silent machine
        assert status_of(port, key) == 200, "HAProxy holds the request for the next leader"
        until(lambda: status_of(s3_port, key) == 403, "S3 answers, and needs a signature")
        compose("exec", "-T", "b", "knarr", "write", URI, "--append", "--content", " two")
        compose("start", "a")
        await_whole()
        compose("exec", "-T", "b", "knarr", "cluster", "switch", "a")
        assert compose("exec", "-T", "a", "knarr", "read", URI) == "one two"
    except Exception:
        print(compose("logs", "--tail", "15"))
        raise
    finally:
        compose("down", "--volumes", "--timeout", "1")
    return "another node led, and the killed node caught up"

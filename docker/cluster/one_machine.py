#!/usr/bin/python3
"""A cluster on one machine, without containers: three nodes, and three members of etcd.

    docker/cluster/one_machine.py DIRECTORY [--programs build/release/bin] [--port 19400]

Ctrl-C ends all processes. The files stay in DIRECTORY, and a second start goes on with these files.
The tests of the cluster import this file.
"""

import argparse
import ctypes
import json
import os
import secrets
import signal
import subprocess
import sys
import time

NAMES = "abc"
PORTS = {"etcd": 0, "peer": 1, "node": 2, "http": 4, "s3": 5, "workers": 6}  # ten for each node
PR_SET_PDEATHSIG = 1
libc = ctypes.CDLL(None)


class Cluster:
    """Node NAME has DIRECTORY/NAME/ov.conf, its workspace in data/, and its logs beside these."""

    def __init__(self, directory, programs, port=19400):
        self.directory, self.programs, self.first_port = os.path.abspath(directory), os.path.abspath(programs), port
        self.processes = {}  # by (program, name)

    def path(self, *parts):
        return os.path.join(self.directory, *parts)

    def host(self, name):
        return "127.0.0.1"

    def port(self, name, purpose):
        return self.first_port + 10 * NAMES.index(name) + PORTS[purpose]

    def address(self, name, purpose):
        return "%s:%d" % (self.host(name), self.port(name, purpose))

    def conf_of(self, name):
        cluster = {"name": "files", "key_file": self.path("cluster.key"),
                   "etcd": ["http://" + self.address(node, "etcd") for node in NAMES],
                   "nodes": ["%s=%s" % (node, self.address(node, "node")) for node in NAMES]}
        return {"server": {"port": self.port(name, "http")},
                "storage": {"workspace": self.path(name, "data"), "agfs": {"knarr": {"cluster": cluster}}}}

    def configure(self):
        for name in NAMES:
            os.makedirs(self.path(name), exist_ok=True)
            with open(self.path(name, "ov.conf"), "w") as file:
                json.dump(self.conf_of(name), file, indent=1)
        if not os.path.exists(self.path("cluster.key")):
            with open(os.open(self.path("cluster.key"), os.O_WRONLY | os.O_CREAT, 0o600), "w") as file:
                print(secrets.token_hex(32), file=file)

    def spawn(self, name, words, **more):
        program = os.path.basename(words[0])
        with open(self.path(name, program + ".log"), "a") as log:
            self.processes[program, name] = subprocess.Popen(
                words, stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True,
                preexec_fn=lambda: libc.prctl(PR_SET_PDEATHSIG, signal.SIGKILL), **more)

    def start_etcd(self, name):
        client, peer = ("http://" + self.address(name, purpose) for purpose in ("etcd", "peer"))
        self.spawn(name, ["etcd", "--name", name, "--data-dir", self.path(name, "etcd"),
                          "--listen-client-urls", client, "--advertise-client-urls", client,
                          "--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer, "--initial-cluster",
                          ",".join("%s=http://%s" % (node, self.address(node, "peer")) for node in NAMES)])

    def start_node(self, name):
        self.spawn(name, [os.path.join(self.programs, "knarrd"), "--config", self.path(name, "ov.conf"), "--node", name])

    def start(self):
        self.configure()
        for name in NAMES:
            self.start_etcd(name)
            self.start_node(name)

    def stop(self, name, program="knarrd", how=signal.SIGKILL):
        process = self.processes.pop((program, name))
        process.send_signal(how)
        return process.wait()

    def close(self):
        for program, name in list(self.processes):
            self.stop(name, program)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("directory")
    parser.add_argument("--programs", default=os.path.join(os.path.dirname(__file__), "../../build/release/bin"))
    parser.add_argument("--port", type=int, default=19400, help="the first of 30 ports")
    options = parser.parse_args()
    cluster = Cluster(options.directory, options.programs, options.port)
    try:
        cluster.start()
        print("export OPENVIKING_CONFIG_FILE=%s   # then try: knarr cluster" % cluster.path("a", "ov.conf"), flush=True)
        while True:
            time.sleep(3600)
    except FileNotFoundError as error:
        sys.exit("%s is missing. Run ./quickstart, and install the package etcd-server." % error.filename)
    except KeyboardInterrupt:
        pass
    finally:
        cluster.close()


if __name__ == "__main__":
    main()

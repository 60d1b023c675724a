#!/usr/bin/python3
"""The cluster of compose.yaml without containers: three nodes, three members of etcd, and HAProxy.

    packaging/examples/cluster/one_machine.py DIRECTORY [--programs build/release/bin] [--port 19400]

Ctrl-C ends all processes. The files stay in DIRECTORY, and a second start goes on with these files.
The tests of the cluster import this file.
"""

import argparse
import ctypes
import json
import os
import secrets
import shutil
import signal
import subprocess
import sys
import time
import urllib.request

NAMES = "abc"
PORTS = {"etcd": 0, "peer": 1, "node": 2, "http": 4, "s3": 5, "workers": 6}  # ten for each node
BALANCER = 3  # its ports follow those of the nodes
RESTART_SECONDS = 15
HERE = os.path.dirname(os.path.abspath(__file__))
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
        self.secret("cluster.key")

    def secret(self, name):
        """Return a secret. The first call creates its file."""
        if not os.path.exists(self.path(name)):
            with open(os.open(self.path(name), os.O_WRONLY | os.O_CREAT, 0o600), "w") as file:
                print(secrets.token_hex(32), file=file)
        with open(self.path(name)) as file:
            return file.read().strip()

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

    def etcd_requests(self, name):
        """Return how many requests of clients this member has got."""
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with opener.open("http://%s/metrics" % self.address(name, "etcd"), timeout=10) as metrics:
            return sum(float(line.split()[-1]) for line in metrics if line.startswith(b"grpc_server_msg_received_total"))

    def start_node(self, name):
        self.spawn(name, [os.path.join(self.programs, "knarrd"), "--config", self.path(name, "ov.conf"), "--node", name])

    def balancer_port(self, purpose):
        return self.first_port + 10 * BALANCER + PORTS[purpose]

    def start_balancer(self):
        """Start HAProxy with haproxy.cfg and the addresses of this cluster. The nodes need with_gateways()."""
        with open(os.path.join(HERE, "haproxy.cfg")) as file:
            text = file.read()
        for purpose, port in ("http", 1933), ("s3", 9000):
            text = text.replace("bind :%d" % port, "bind 127.0.0.1:%d" % self.balancer_port(purpose))
            for name in NAMES:
                text = text.replace("%s:%d" % (name, port), self.address(name, purpose))
        os.makedirs(self.path("out"), exist_ok=True)
        with open(self.path("out/haproxy.cfg"), "w") as file:
            file.write(text)
        self.spawn("out", [shutil.which("haproxy") or "/usr/sbin/haproxy", "-f", self.path("out/haproxy.cfg")])

    def start(self):
        self.configure()
        for name in NAMES:
            self.start_etcd(name)
            self.start_node(name)

    def stop(self, name, program="knarrd", how=signal.SIGKILL):
        process = self.processes.pop((program, name))
        if how == signal.SIGKILL and process.returncode is None:
            os.killpg(process.pid, how)  # with the gateways
        process.send_signal(how)
        return process.wait()

    def close(self):
        for program, name in list(self.processes):
            self.stop(name, program)


def with_gateways(cluster, name, conf):
    secret = cluster.secret("client.key")
    conf["storage"]["agfs"]["knarr"]["http"] = True
    conf["server"].update(host=cluster.host(name), root_api_key=secret)
    conf["s3_api"] = {"listen": cluster.address(name, "s3"),
                      "keys": [{"access_key": "knarr", "secret_key": secret, "buckets": ["*"]}]}
    return conf


class Trial(Cluster):
    """A cluster for a person at a terminal."""

    def conf_of(self, name):
        return with_gateways(self, name, super().conf_of(name))

    def start_node(self, name):
        super().start_node(name)
        print("Node %s runs. To kill the node: kill -9 %d" % (name, self.processes["knarrd", name].pid), flush=True)

    def introduce(self):
        print(f"""
In another terminal:

    export PATH={self.programs}:$PATH OPENVIKING_CONFIG_FILE={self.path("a/ov.conf")}
    export AWS_ACCESS_KEY_ID=knarr AWS_SECRET_ACCESS_KEY=$(cat {self.path("client.key")})
    knarr write hello.txt --content hello
    aws --endpoint-url http://127.0.0.1:{self.balancer_port("s3")} s3 ls
    knarr cluster status

The page is at http://127.0.0.1:{self.balancer_port("http")}/; `knarr access add ann --admin` prints a key.
Now kill the leader, and repeat the commands. A killed node starts again after {RESTART_SECONDS} s.""", flush=True)

    def watch(self):
        while True:
            time.sleep(0.2)
            for (program, name), process in list(self.processes.items()):
                if process.poll() is None:
                    continue
                print("%s has ended; see %s" % (program, self.path(name, program + ".log")), flush=True)
                del self.processes[program, name]
                if program == "knarrd":
                    time.sleep(RESTART_SECONDS)
                    self.start_node(name)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("directory")
    parser.add_argument("--programs", default=os.path.join(HERE, "../../../build/release/bin"))
    parser.add_argument("--port", type=int, default=19400, help="the first of 40 ports")
    options = parser.parse_args()
    os.umask(0o077)  # each ov.conf has the key of the clients
    cluster = Trial(options.directory, options.programs, options.port)
    try:
        cluster.start()
        cluster.start_balancer()
        cluster.introduce()
        cluster.watch()
    except FileNotFoundError as error:
        sys.exit("%s is missing. Run ./quickstart, and install the packages etcd-server and haproxy." % error.filename)
    except KeyboardInterrupt:
        pass
    finally:
        cluster.close()


if __name__ == "__main__":
    main()

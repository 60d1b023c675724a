#!/usr/bin/python3
"""The example in docker/kubernetes: what its manifests would run in a cluster, run here.

A volume is a directory here, and where a manifest or a configuration names a path on it, that directory is meant. Commands
are the manifests' own, and keys are made as the README says.
"""

import os
import re
import subprocess

import yaml

import paths  # noqa: F401
from cluster_support import NAMES, in_cluster
from services import free_ports
from support import content_of, has, main, same, until

EXAMPLE = os.path.join(os.path.dirname(os.path.abspath(__file__)), "../../../docker/kubernetes")
IMAGE_COMMAND = ["knarrd"]
SECRETS = """
kubectl() # create secret generic NAME [--from-file PATH]...
{
    into=secrets/$4
    mkdir -p "$into"
    shift 4
    while [ $# -gt 0 ]; do
        if [ -d "$2" ]; then cp "$2"/* "$into"; else cp "$2" "$into"; fi
        shift 2
    done
}
"""


def make_secrets(site, number=1):
    """Run the commands of the README's paragraph on keys."""
    with open(os.path.join(EXAMPLE, "README.md")) as file:
        paragraph = file.read().split("**Keys**")[number].split("**Run**")[0]
    commands = [line for line in paragraph.splitlines() if line.startswith("    ")]
    has(paragraph, "knarr keygen" if number == 1 else "openssl rand", "kubectl create secret")
    subprocess.run(["sh", "-euc", SECRETS + "\n".join(commands)], cwd=site.directory, env=site.environment(),
                   stdout=subprocess.DEVNULL, check=True)


class Pod:
    """A pod of a manifest's StatefulSet. `stand_ins` maps the manifest's addresses to local addresses."""

    def __init__(self, site, manifest, stand_ins, number=0):
        self.site, self.stand_ins = site, stand_ins
        self.path = site.path("%s-%d" % (manifest, number))
        with open(os.path.join(EXAMPLE, manifest + ".yaml")) as file:
            objects = {one["kind"]: one for one in yaml.safe_load_all(file)}
        self.conf = objects["ConfigMap"]
        self.name = "%s-%d" % (objects["StatefulSet"]["metadata"]["name"], number)
        claims = objects["StatefulSet"]["spec"].get("volumeClaimTemplates", [])
        self.spec = objects["StatefulSet"]["spec"]["template"]["spec"]
        self.volumes = {one["name"]: one for one in self.spec["volumes"] + [claim["metadata"] for claim in claims]}
        for container in self.spec["initContainers"]:
            subprocess.run(self.command(container), check=True)
        self.container, = self.spec["containers"]

    def directory(self, name):
        """Return the directory of a volume. The first call creates the directory."""
        volume, path = self.volumes[name], os.path.join(self.path, name)
        if "secret" in volume:
            return self.site.path("secrets", volume["secret"]["secretName"])
        os.makedirs(path, exist_ok=True)
        if "configMap" in volume:
            same(volume["configMap"]["name"], self.conf["metadata"]["name"])
        return path

    def localised(self, container, text):
        known = {**self.stand_ins,
                 **{mount["mountPath"]: self.directory(mount["name"]) for mount in container["volumeMounts"]}}
        longest_first = sorted(map(re.escape, known), key=len, reverse=True)
        return re.sub("|".join(longest_first), lambda found: known[found.group()], text)

    def command(self, container):
        return [self.localised(container, word) for word in container.get("command", IMAGE_COMMAND)]

    def environment(self):
        secrets = {one["name"]: content_of(self.site.path("secrets", "%(name)s/%(key)s" % one["valueFrom"]["secretKeyRef"]))
                   for one in self.container.get("env", [])}
        return {**self.site.environment(), **secrets, "OPENVIKING_CONFIG_FILE": os.path.join(self.path, "conf", "ov.conf")}

    def start(self, *wrapper):
        for name, text in self.conf["data"].items():
            with open(os.path.join(self.directory("conf"), name), "w") as file:
                file.write(self.localised(self.container, text))
        self.site.servers.insert(0, subprocess.Popen(
            [*wrapper, *self.command(self.container)], cwd=self.site.directory, env=self.environment(),
            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=self.site.log))

    def run(self, *words):
        return subprocess.run(words, env=self.environment(), cwd=self.site.directory, stdin=subprocess.DEVNULL,
                              capture_output=True, text=True)


def example(site):
    clients, workers = free_ports(2)
    stand_ins = {"*:1934": "*:%d" % clients, "*:1935": "*:%d" % workers,
                 "STORAGE.EXAMPLE.COM:1935": "127.0.0.1:%d" % workers}
    make_secrets(site)
    server, worker = [Pod(site, manifest, stand_ins) for manifest in ("server", "worker-volume")]
    server.start()
    until(lambda: server.run(*server.container["readinessProbe"]["exec"]["command"]).returncode == 0, "the server is ready")
    worker.start()
    done = server.run("knarr", "write", "viking://resources/a", "--content", "hello", "--acks", "1")
    same(done.returncode, 0, done.stderr)
    same(content_of(os.path.join(worker.directory("data"), "region-b/default/resources/a")), b"hello")


@in_cluster(starts=False)
def cluster(rig):
    def ready(**other):
        probe = {**pods["a"].container["readinessProbe"]["httpGet"], **other}
        return [name for name, pod in pods.items() if pod.run(
            "curl", "-f", "--noproxy", "*", "http://{}:{port}{path}".format(rig.host(name), **probe)).returncode == 0]

    stand_ins = {}
    for number, name in enumerate(NAMES):
        stand_ins.update({"ETCD-%d:2379" % number: rig.address(name, "etcd"), "knarr-%d.knarr-nodes" % number: rig.host(name)})
    make_secrets(rig.site, 2)
    pods = {name: Pod(rig.site, "cluster", stand_ins, number) for number, name in enumerate(NAMES)}
    for name, pod in pods.items():
        os.mkdir(rig.path(name))
        rig.start_etcd(name)
        with rig.net.inside(name):
            pod.start("setsid", "unshare", "--uts", "sh", "-ec", 'hostname $0; exec "$@"', pod.name)
        rig.processes["knarrd", name] = rig.site.servers.pop(0)
    with rig.net.inside("out"):
        until(lambda: pods["b"].run("knarr", "cluster").stdout.count("standby  complete") == 2, "all nodes are complete")
        same(pods["b"].run("knarr", "write", "a", "--content", "hello").returncode, 0)
        until(lambda: ready() == ready(port=9000) == ["a"], "only the leader is ready")
        rig.stop("a")
        until(lambda: ready() in (["b"], ["c"]), "the next leader is ready")
        same(pods["b"].run("knarr", "cat", "a").stdout, "hello")


main([("the example for Kubernetes runs as its manifests say", example),
      ("the pods of the cluster find each other, and only the leader is ready", cluster)])

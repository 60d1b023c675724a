"""world - the three regions of compose.yaml, and what may happen to them."""

import json
import os
import re
import shutil
import subprocess
import time

from engine import ROOT, STAGES, must, run

PROJECT = "knarr-rig"
TIMEOUT_SECONDS = 120


def normal_links():
    """Return the normal conditions of each link: {(1, 3): {"cut": 0, "delay_ms": 40, ...}}."""
    names = ("cut", "delay_ms", "jitter_ms", "loss", "rate_mbit")
    with open(os.path.join(ROOT, "docker/conf/links")) as file:
        rows = [line.split() for line in file]
    return {(int(one), int(other)): dict(zip(names, values)) for one, other, *values in rows}


def until(condition, what, seconds=TIMEOUT_SECONDS):
    end = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > end:
            raise AssertionError("not within %d s: %s" % (seconds, what))
        time.sleep(0.2)


def compose_tool():
    return ["docker-compose"] if shutil.which("docker-compose") else ["docker", "compose"]


def has_containers():
    return bool(run("docker", "ps", "-aq", "--filter", "label=com.docker.compose.project=" + PROJECT).stdout)


class World:
    def __init__(self, stays=False):
        self.image = STAGES["knarr"]
        self.stays = stays
        self.environment = {"KNARR_IMAGE": self.image, "KNARR_TOOLS_IMAGE": STAGES["tools"]}
        self.runs = 0
        self.clients = None

    def compose(self, *words):
        return must(*compose_tool(), "-p", PROJECT, "-f", os.path.join(ROOT, "docker/compose.yaml"), *words,
                    env={**os.environ, **self.environment})

    def docker(self, verb, part, *words):
        """Run a docker command on a part, which is a service in compose.yaml."""
        return must("docker", verb, *words, "%s-%s" % (PROJECT, part))

    def inside(self, part, *words):
        return must("docker", "exec", "%s-%s" % (PROJECT, part), *words)

    def __enter__(self):
        if has_containers():
            self.down()
        try:
            self.compose("up", "-d", "--no-build")
            self.ready()
        except BaseException:
            print(*self.log_tails(), sep="\n")
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        if self.clients:
            self.clients.kill()
            self.clients.wait()
        if not self.stays:
            self.down()

    def down(self):
        self.compose("down", "--volumes", "--timeout", "1")

    # ---- faults ------------------------------------------------------------------------------

    def set_link(self, one, other, **conditions):
        """Set the link between two regions, in both directions. Other conditions return to normal."""
        ends = tuple("abc".index(region) + 1 for region in (one, other))
        values = {**normal_links()[ends], **conditions}
        self.inside("wan", "sh", "-c", "echo %s >/run/links" % " ".join(map(str, [*ends, *values.values()])))

    def kill(self, part):
        self.docker("kill", part)
        if part == "server":
            self.mark("kill")

    def mark(self, what):
        """Record the server's end in the history. No unanswered request can take effect afterwards."""
        self.inside("client", "python3", "-c",
                    "import time; print('m', time.monotonic_ns(), '%s', file=open('/history/all', 'a'))" % what)

    def replace(self, *parts, **environment):
        """Recreate these containers with other variables, one after the other."""
        self.environment.update(environment)
        for part in parts:
            self.compose("up", "-d", "--no-build", "--no-deps", "--force-recreate", "--timeout", "20", part)

    # ---- clients ------------------------------------------------------------------------------------------

    def load(self, *more):
        """Start clients, which run until verify()."""
        self.runs += 1
        self.clients = subprocess.Popen(
            ["docker", "exec", PROJECT + "-client", "load", str(self.runs), "--threads", "4", "--pause", "80",
             "--tops", "2", "--large", "10", "--largest", "3", "--reads", "10", *more],
            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)

    def knarr(self, *words):
        return self.inside("client", "knarr", "--endpoint", "tcp://127.0.0.1:1934", "--server-key",
                           "/etc/knarr/clients/server", "--client-key", "/etc/knarr/client", *words)

    def ready(self):
        until(lambda: run("docker", "exec", PROJECT + "-server", "knarr", "health").returncode == 0, "the server is ready")

    def status(self, region):
        return next(backup for backup in json.loads(self.knarr("status", "--json"))["backups"]
                    if backup["name"] == region)

    def verify(self, *options):
        """End the clients, wait until each region has all, and compare.  Returns the checker's summary."""
        assert self.clients.poll() is None, "the clients ended by themselves: " + self.clients.stdout.read()
        self.inside("client", "load", "stop")
        self.clients.communicate()
        self.clients = None
        self.knarr("wait", "--timeout", str(TIMEOUT_SECONDS))
        checked = run("docker", "exec", PROJECT + "-checker", "check-regions", str(self.runs), *options)
        assert checked.returncode == 0, checked.stdout
        return checked.stdout.strip().splitlines()[-1]

    def log_tails(self):
        """Yield the end of each part's log."""
        for part in ("server", "worker-b", "store-c", "wan"):
            log = run("docker", "logs", "--tail", "15", "%s-%s" % (PROJECT, part)).stdout
            yield "%s:\n%s" % (part, re.sub("(?m)^", "    ", log.rstrip()))

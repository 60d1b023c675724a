"""reads - an application in each region reads locally, also while the server's region is cut off.

The scenario sets knarr up as docs/users/regions.md does, so it has a server of its own, beside that of compose.yaml.  B and
C run packaging/examples/region.  The server and B speak TLS, and C does not.
"""

import contextlib
import json
import os
import pathlib
import re
import tempfile

from engine import ROOT, must, run
from world import PROJECT, compose_tool, until

SERVER = PROJECT + "-home"
PORT = 9100  # region C's store has 9000
URLS = {"a": "https://127.0.0.1:%d" % PORT, "b": "https://127.0.0.1:%d" % PORT, "c": "http://127.0.0.1:%d" % PORT}
SOURCES = {"a": "primary", "b": "b", "c": "c"}


def network_of(region):
    return "container:%s-region-%s" % (PROJECT, region)


def knarr(*words):
    return must("docker", "exec", SERVER, "knarr", *words)


def certify(directory):
    os.mkdir(directory)
    os.chmod(directory, 0o755)
    must("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-subj", "/CN=knarr",
         "-addext", "subjectAltName=DNS:storage", "-keyout", "key", "-out", "crt", cwd=directory)
    for name in "key", "crt":
        os.chmod(os.path.join(directory, name), 0o644)


@contextlib.contextmanager
def server(world, directory):
    """Start a server with the bucket "photos", and yield the name and the secret of an application's key."""
    container = ("--network", network_of("a"), "--read-only", "--cap-drop", "ALL", "-v", SERVER + ":/var/lib/knarr",
                 "-v", directory + "/tls:/tls:ro", "-e", "OPENVIKING_CONFIG_FILE=/var/lib/knarr/etc/ov.conf", world.image)
    try:
        must("docker", "run", "--rm", *container, "knarr", "init", "--dir", "/var/lib/knarr/data", "--port", "1943")
        must("docker", "run", "-d", "--name", SERVER, *container)
        until(lambda: run("docker", "exec", SERVER, "knarr", "mkdir", "s3://photos").returncode == 0, "the server is ready")
        secret = re.search("AWS_SECRET_ACCESS_KEY=(.*)", knarr("access", "add", "app", "--bucket", "photos"))[1]
        knarr("config", "set", "s3_api.listen", "*:%d" % PORT, "s3_api.public_url", "https://storage:%d" % PORT,
              "s3_api.tls_certificate_file", "/tls/crt", "s3_api.tls_key_file", "/tls/key")
        yield "app", secret
    finally:
        run("docker", "rm", "-f", SERVER)
        run("docker", "volume", "rm", SERVER)


@contextlib.contextmanager
def region(world, directory, name, *options):
    """Join and start the example in that region's network, and yield its compose command."""
    example = pathlib.Path(ROOT, "packaging/examples/region/compose.yaml").read_text()
    file = pathlib.Path(directory, name + ".yaml")
    file.write_text(re.sub(r" *build: .*\n", "", re.sub("ports: .*", "network_mode: " + network_of(name), example)))

    def compose(*words, typed=""):
        return must("sh", "-c", 'echo "$0" | "$@"', typed, *compose_tool(), "-p", "%s-reads-%s" % (PROJECT, name), "-f", str(file),
                    *words, env={**os.environ, **world.environment})

    added = knarr("backup", "add", name, "--worker", "--serve", "photos", "--host", "storage", "--port", "1945")
    try:
        compose("run", "--rm", "-T", "region", "knarr-worker", "join", "-", "--config", "/var/lib/knarr/region.conf",
                "--listen", "*:%d" % PORT, "--server-ca", "/tls/crt", *options, typed=re.search(r"knarr1:\S+", added)[0])
        compose("up", "-d")
        yield compose
    except Exception:
        print(compose("logs", "--tail", "15"))
        raise
    finally:
        compose("down", "--volumes", "--timeout", "1")


class Applications:
    def __init__(self, key):
        self.key = key

    def ask(self, region, *words):
        """Return what docker/parts/application has got; or its complaint, as text."""
        done = run("docker", "exec", "%s-region-%s" % (PROJECT, region), "application", URLS[region], *self.key, *words)
        return json.loads(done.stdout) if done.returncode == 0 else done.stdout

    def write(self, region, *words, status=200):
        found = self.ask(region, *words)
        assert found == status, "a write in %s: %s" % (region, found)

    def await_local_reads(self, region, objects, is_stale=False):
        expected = {"objects": objects, "sources": [SOURCES[region]], "is_stale": is_stale}
        until(lambda: self.ask(region) == expected, "%s reads %s" % (region, expected))

    def read_into_outage(self, region, objects):
        """No read fails while the region finds out that the server is gone."""
        def is_stale():
            found = self.ask(region)
            assert isinstance(found, dict) and found["objects"] == objects, "a read in %s: %s" % (region, found)
            return found["is_stale"]

        until(is_stale, "%s marks its answers" % region)


def applications_read_locally(world, pace):
    with tempfile.TemporaryDirectory(prefix="knarr-rig-") as directory, contextlib.ExitStack() as stack:
        certify(directory + "/tls")
        applications = Applications(stack.enter_context(server(world, directory)))
        compose_b = stack.enter_context(region(world, directory, "b", "--tls-cert", "/tls/crt", "--tls-key", "/tls/key"))
        stack.enter_context(region(world, directory, "c"))
        objects = {name: "from " + name for name in "abc"}
        for name in "abc":
            until(lambda name=name: isinstance(applications.ask(name), dict), "%s listens" % name)
            applications.write(name, name, objects[name])
        knarr("wait", "--timeout", "120")
        for name in "abc":
            applications.await_local_reads(name, objects)

        for name in "bc":
            world.set_link("a", name, cut=1)
        applications.write("a", "a", "changed")
        applications.write("a", "b", status=204)
        for name in "bc":
            applications.read_into_outage(name, objects)
            applications.write(name, "lost", "refused", status=503)
        compose_b("restart")
        applications.await_local_reads("b", objects, is_stale=True)

        for name in "bc":
            world.set_link("a", name)
        until(lambda: applications.ask("c", "later", "from c") == 200, "C writes again")
        for name in "abc":
            applications.await_local_reads(name, {"a": "changed", "c": "from c", "later": "from c"})
    return "B and C have read on during the outage, and all three agree"

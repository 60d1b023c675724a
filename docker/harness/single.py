"""single - the image as a newcomer starts it: with one command, and with the compose files in packaging/examples.

    python3 docker/harness/single.py IMAGE        only starts this image with one command, and checks it
"""

import http.client
import os
import pathlib
import socket
import sys
import tempfile

from engine import ROOT, must, run
from world import compose_tool, until

NAME = "knarr-rig-single"
URI = "viking://resources/a.txt"


def ready(container):
    until(lambda: run("docker", "exec", container, "knarr", "health").returncode == 0, "the server is ready")


def follows_time_zone():
    def listing(zone):
        return must("docker", "exec", "-e", "TZ=" + zone, NAME, "knarr", "ls", "-l", URI)

    # The second form needs no file.
    assert listing("Asia/Tokyo") == listing("JST-9") != listing("UTC"), "the image ignores TZ"


def has_licenses():
    with tempfile.TemporaryDirectory(prefix="knarr-rig-") as directory:
        must("docker", "cp", NAME + ":/usr/share/doc/knarr/.", directory)
        licenses = pathlib.Path(directory, "licenses")
        packages = [line.split()[0].split(":")[0] for line in (licenses / "DEBIAN-PACKAGES").read_text().splitlines()]
        assert {"libc6", "libgmp10", "uthash-dev"} <= set(packages), packages  # direct, indirect, and compiled in
        for name in *packages, "common-licenses/LGPL-2.1", "../LICENSE":
            assert (licenses / name).read_bytes(), name


def one_command(image):
    start = ("docker", "run", "-d", "--network", "none", "-v", NAME + ":/var/lib/knarr", "--name", NAME, image)
    try:
        must(*start)
        ready(NAME)
        must("docker", "exec", NAME, "knarr", "write", URI, "--content", "hello")
        must("docker", "rm", "-f", NAME)
        must(*start)
        ready(NAME)
        assert must("docker", "exec", NAME, "knarr", "read", URI) == "hello"
        follows_time_zone()
        has_licenses()
    finally:
        run("docker", "rm", "-f", NAME)
        run("docker", "volume", "rm", NAME)
    keyless = run("docker", "run", "--rm", "--network", "none", image, "knarrd", "doctor", "--config",
                  "/etc/openviking/http.conf")
    assert keyless.returncode != 0 and "the key is empty" in keyless.stdout, keyless.stdout


def status_of(port, key):
    """Return the HTTP status of a request for the file, or None without an answer."""
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=10)
    try:
        connection.request("GET", "/api/v1/fs/stat?uri=" + URI, headers={"X-API-Key": key})
        return connection.getresponse().status
    except (OSError, http.client.HTTPException):
        return None
    finally:
        connection.close()


class Project:
    """A compose file of at most `lines` lines, with a free port."""

    def __init__(self, directory, lines, image):
        self.file = os.path.join(ROOT, "packaging/examples", directory, "compose.yaml")
        with open(self.file) as file:
            assert len(file.readlines()) <= lines
        with socket.create_server(("127.0.0.1", 0)) as free:
            self.port = free.getsockname()[1]
        self.environment = {**os.environ, "KNARR_IMAGE": image, "KNARR_PORT": str(self.port), "KNARR_ROOT_KEY": "for a test",
                            "S3_SECRET_KEY": "another key for a test"}

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.compose("down", "--volumes", "--timeout", "1")

    def compose(self, *words):
        return must(*compose_tool(), "-p", NAME, "-f", self.file, *words, env=self.environment)

    def container(self, service):
        return self.compose("ps", "-q", service).split()[-1]

    def up(self):
        self.compose("up", "-d", "--no-build")
        self.server = self.container("knarr")
        ready(self.server)

    def knarr(self, *words):
        return must("docker", "exec", self.server, "knarr", *words)


def serves_http(project):
    project.knarr("write", URI, "--content", "hello")
    key = project.knarr("access", "add", "ann").strip()
    until(lambda: status_of(project.port, key) == 200, "HTTP finds the file")
    until(lambda: status_of(project.port, "wrong") == 401, "HTTP refuses a wrong key")


def single(world, pace):
    one_command(world.image)
    with Project("single", 15, world.image) as project:
        project.up()
        serves_http(project)
    return "the files stay in the volume, and HTTP needs the key"


def with_backups(world, pace):
    with Project("backups", 25, world.image) as project:
        project.up()
        serves_http(project)
        project.knarr("put", "/usr/bin/knarrd", "program", "--wait", "--timeout", "120")
        assert "gateway_unconfined" not in project.compose("logs")
        project.compose("down")
        project.up()
        project.knarr("write", URI, "--content", "again", "--wait", "--timeout", "120")
        verdict = project.knarr("verify", "--content")
        assert verdict.count("3 files, no findings") == 3, verdict  # the third file has the key of ann
        project.compose("down")
        must("docker", "volume", "rm", NAME + "_data")
        project.compose("up", "-d", "--no-build", "worker", "bucket")
        ready(project.container("bucket"))
        project.compose("run", "--rm", "-T", "knarr", "knarr", "recover")
        project.up()
        assert project.knarr("read", URI) == "again"
    return "the gateways are confined, and both backups outlive a restart and the server's volume"


if __name__ == "__main__":
    one_command(sys.argv[1])

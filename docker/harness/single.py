"""single - the image as a newcomer starts it: with one command, and with docker/single/compose.yaml."""

import http.client
import os
import shutil
import socket

from engine import ROOT, must, run
from world import until

NAME = "knarr-rig-single"
COMPOSE_FILE = os.path.join(ROOT, "docker/single/compose.yaml")
URI = "viking://resources/a.txt"


def ready(container):
    until(lambda: run("docker", "exec", container, "knarr", "health").returncode == 0, "the server is ready")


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
    finally:
        run("docker", "rm", "-f", NAME)
        run("docker", "volume", "rm", NAME)
    keyless = run("docker", "run", "--rm", "--network", "none", image, "knarrd", "doctor", "--config",
                  "/etc/openviking/http.conf")
    assert keyless.returncode != 0 and "the key is empty" in keyless.stdout, keyless.stdout


def status_of(port, key):
    """Of a request for the file; None without an answer."""
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=10)
    try:
        connection.request("GET", "/api/v1/fs/stat?uri=" + URI, headers={"X-API-Key": key})
        return connection.getresponse().status
    except (OSError, http.client.HTTPException):
        return None
    finally:
        connection.close()


def composed(image):
    with open(COMPOSE_FILE) as file:
        assert len(file.readlines()) <= 15
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    tool = ["docker-compose"] if shutil.which("docker-compose") else ["docker", "compose"]
    environment = {**os.environ, "KNARR_IMAGE": image, "KNARR_PORT": str(port), "KNARR_ROOT_KEY": "for a test"}

    def compose(*words):
        return must(*tool, "-p", NAME, "-f", COMPOSE_FILE, *words, env=environment)

    try:
        compose("up", "-d", "--no-build")
        container = compose("ps", "-q").split()[-1]
        ready(container)
        must("docker", "exec", container, "knarr", "write", URI, "--content", "hello")
        key = must("docker", "exec", container, "knarr-gateway", "key", "ann").strip()
        until(lambda: status_of(port, key) == 200, "HTTP finds the file")
        until(lambda: status_of(port, "wrong") == 401, "HTTP refuses a wrong key")
    finally:
        compose("down", "--volumes", "--timeout", "1")


def single(world, pace):
    one_command(world.image)
    composed(world.image)
    return "the files stay in the volume, and HTTP needs the key"

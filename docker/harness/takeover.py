"""takeover - region A is lost, and region B takes over with its worker's directory and a copy of the root key."""

import contextlib
import time

from engine import must, run
from world import PROJECT, until

SERVER = PROJECT + "-server-b"
CONFIG = "--config", "/var/lib/knarr/etc/ov.conf"
URI = "viking://resources/who-serves"


@contextlib.contextmanager
def machine_in_b(world):
    """Give the words that start a container in region B. It has a new volume, and the worker's at /srv."""
    try:
        yield ("--network", "container:%s-region-b" % PROJECT, "--read-only", "--cap-drop", "ALL", "--no-healthcheck",
               "--tmpfs", "/var/tmp", "-v", SERVER + ":/var/lib/knarr", "-v", PROJECT + "_region-b:/srv", world.image)
    finally:
        run("docker", "rm", "-f", SERVER)
        run("docker", "volume", "rm", SERVER)


def knarr_in_b(*words):
    return must("docker", "exec", SERVER, "knarr", *CONFIG, *words)


def refuses_changes(world):
    try:
        world.knarr("write", URI, "--content", "a again")
    except RuntimeError as refusal:
        return "this server takes no changes" in str(refusal)
    return False


def site_is_lost(world, pace):
    """This scenario must be the last, because region A stays fenced."""
    world.load()
    time.sleep(2 * pace)
    world.verify("all-answered")
    world.inside("region-b", "sh", "-c", "echo %s >/b/copy.key" % world.inside("client", "cat", "/etc/knarr/master.key").strip())
    for region in "bc":
        world.set_link("a", region, cut=1)
    world.kill("server")

    with machine_in_b(world) as machine:
        promoted = run("docker", "run", "--rm", *machine, "knarr", "promote", *CONFIG, "--location", "/srv/region-b",
                       "--key", "/srv/copy.key", "--dir", "/var/lib/knarr/data", "--yes")
        if "no extended attributes" in promoted.stdout:
            return "left out, because region B's tmpfs needs Linux 6.6 to be a primary"
        assert promoted.returncode == 0, promoted.stdout
        must("docker", "run", "-d", "--name", SERVER, *machine, "knarrd", *CONFIG)
        until(lambda: run("docker", "exec", SERVER, "knarr", *CONFIG, "health").returncode == 0, "region B serves")
        knarr_in_b("wait", "--timeout", "120")
        knarr_in_b("verify", "--content")
        summary = world.inside("checker", "check-regions", str(world.runs)).strip().splitlines()[-1]
        knarr_in_b("write", URI, "--content", "b", "--wait", "--timeout", "120")

        for region in "bc":
            world.set_link("a", region)
        world.docker("start", "server")
        until(lambda: refuses_changes(world), "the old server meets the worker or the bucket")
        assert knarr_in_b("read", URI) == "b"
        knarr_in_b("verify", "--content")
    return summary

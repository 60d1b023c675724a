"""scenarios - the faults of the rig.  Each scenario begins in a world where all is well, and all but the last end in one.

After each, every acknowledged write is on every backup that policy names, by content: world.verify().
"""

import time

from cluster import cluster, cluster_with_store
from engine import must
from reads import applications_read_locally
from single import single, with_backups
from takeover import site_is_lost
from world import until

PARTS = ("worker-b", "store-c", "server")
KNARR = ("server", "worker-b")
IMAGE_MAX_MB = 45  # docs/users/install.md has it, too


def small_and_healthy(world, pace):
    """docs/users/install.md promises both."""
    size = int(must("docker", "image", "inspect", "-f", "{{.Size}}", world.image))
    assert size <= IMAGE_MAX_MB * 1000000, "the image has %d bytes" % size
    until(lambda: world.docker("inspect", "server", "-f", "{{.State.Health.Status}}").strip() == "healthy",
          "the health check passes")
    return "%.1f MB, healthy" % (size / 1e6)


def steady(world, pace):
    world.load()
    time.sleep(5 * pace)
    return world.verify("all-answered")


def partitioned(world, pace):
    world.load()
    for region in "bc":
        world.set_link("a", region, cut=1)
    until(lambda: world.status("region-b")["state"] == world.status("region-c")["state"] == "down", "both are down")
    time.sleep(pace)
    for region in "bc":
        world.set_link("a", region)
    return world.verify("all-answered")


def killed(world, pace):
    world.load()
    for _ in range(pace):
        for part in PARTS:
            time.sleep(1)
            world.kill(part)
            world.docker("start", part)
    world.ready()
    return world.verify()


def paused(world, pace):
    """The worker's pause outlasts its session. The server's pause stays below the clients' timeout."""
    world.load()
    for part in PARTS:
        world.docker("pause", part)
        time.sleep(1 if part == "server" else 5 + pace)
        world.docker("unpause", part)
    return world.verify("all-answered")


def slow(world, pace):
    world.load()
    world.set_link("a", "b", rate_mbit=4, delay_ms=100)
    world.set_link("a", "c", loss=0.02)
    time.sleep(5 * pace)
    until(lambda: world.status("region-b")["pending"] > 0, "region B falls behind")
    for region in "bc":
        world.set_link("a", region)
    return world.verify("all-answered")


def restarted(world, pace):
    world.load()
    for _ in range(pace):
        for part in KNARR:
            time.sleep(1)
            world.docker("restart", part, "--time", "20")
            world.ready()
    return world.verify("all-answered")


def full(world, pace):
    world.load()
    world.inside("region-b", "sh", "-c", "cat /dev/zero >/b/filler 2>/dev/null || true")
    until(lambda: "No space left" in world.status("region-b")["reason"], "region B says that it is full")
    time.sleep(pace)
    world.inside("region-b", "rm", "/b/filler")
    return world.verify("all-answered")


def clock_jumps(world, pace):
    world.replace(*KNARR, KNARR_PRELOAD="/clock/libfaketimeMT.so.1")
    world.ready()
    world.load()
    for _ in range(pace):
        for jump in ("+1h", "-1h", "+10y", "-10y", "+0"):
            world.inside("client", "sh", "-c", "echo %s >/clock/new && mv /clock/new /clock/now" % jump)
            time.sleep(1)
    summary = world.verify("all-answered")
    world.replace(*KNARR, KNARR_PRELOAD="")
    world.ready()
    return summary


SCENARIOS = [
    ("the image is small, and passes its health check", small_and_healthy),
    ("the image runs with one command, and with the short compose file", single),
    ("a compose file of 25 lines has a server, a worker and a bucket", with_backups),
    ("the cluster's compose file survives the leader", cluster),
    ("the cluster's store takes the large files", cluster_with_store),
    ("a steady load", steady),
    ("both regions are cut off, and come back", partitioned),
    ("applications read in their own region, also without the server", applications_read_locally),
    ("kill -9 of each part", killed),
    ("each part is paused", paused),
    ("slow and lossy links", slow),
    ("a rolling restart fails no client", restarted),
    ("the disk is full in region B", full),
    ("the clock jumps", clock_jumps),
    ("the server's site is lost, and region B takes over", site_is_lost),
]

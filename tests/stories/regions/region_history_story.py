"""Concurrent clients in three regions get only answers that support/region_checker.py allows, whatever fails meanwhile."""

import contextlib
import glob
import os
import random
import signal
import socket
import time

import pytest

from one_machine import with_gateways
from support import LeftOut, backup, clocks, s3_api, until
from support.cluster import freeze, in_cluster, kill, partition
from support.expect import SEED
from support.recovery import lose_primary
from support.region import Home, Line, Region, damage
from support.region_checker import FRESH_S, Read, Register, Version, faults
from support.region_clients import Clients

REGIONS = "eu", "us"


# ---- faults: each returns when it is over --------------------------------------------------------

def slow_link(clients, region, chance):
    """The rows are late but still count, so the answers that were passed on are ahead of them."""
    with clients.with_narrow_listings():
        region.link.delay_s, region.far.delay_s = chance.uniform(0.1, 0.4), chance.choice([0, 0.02])
        clients.await_answers("write", 15, [region])
    clients.go_on(2)
    region.mend()


def silent_link(clients, region, chance):
    """Meanwhile the operator closes the bucket, and revokes a key."""
    clients.set_policy(True)
    clients.add_key()
    clients.go_on(1)
    with clients.with_narrow_listings():
        region.link.stall()
        clients.set_policy(False)
        clients.revoke_key()
        clients.go_on(FRESH_S + 1)
    region.mend()


def revocation(clients, region, chance):
    clients.add_key()
    clients.go_on(1)
    clients.revoke_key()
    clients.go_on(FRESH_S + 1)


def one_line_is_cut(clients, region, chance):
    chance.choice([region.link, region.far]).cut()
    clients.go_on(chance.uniform(0, 4))
    region.mend()


def lost_answers(clients, region, chance):
    region.far.loses_answers = True
    clients.go_on(1)
    region.mend()


def outage(clients, region, chance):
    """It begins with holds on some objects, which must outlive a kill."""
    region.link.delay_s = 0.3
    clients.go_on(1)
    for line in region.far, region.link:
        chance.choice([line.cut, line.stall])()
    clients.await_answers("stale", 10, [region])
    region.stop(signal.SIGKILL)
    region.start()
    clients.await_answers("stale", 10, [region])
    region.mend()


def damaged_copies(clients, region, chance):
    for path in glob.glob(os.path.join(region.place, "default/buckets/photos/**"), recursive=True):
        with contextlib.suppress(FileNotFoundError, IsADirectoryError, ValueError):
            damage(path, chance.randrange(os.path.getsize(path)))
    clients.go_on(2)


def worker_restart(clients, region, chance):
    region.stop(chance.choice([signal.SIGTERM, signal.SIGKILL]))
    clients.go_on(chance.uniform(0, 1))
    region.start()


def frozen_worker(clients, region, chance):
    """Its gateway goes on, with what the board says."""
    region.process.send_signal(signal.SIGSTOP)
    goal = time.monotonic() + FRESH_S + 1
    clients.wait(lambda: clients.asked["home"] > goal, "the server is asked")
    region.process.send_signal(signal.SIGCONT)


def server_restart(clients, region, chance):
    site = clients.home.site
    site.stop(chance.choice([signal.SIGTERM, signal.SIGKILL]))
    s3_api.after(site, site.start)


def paused_backup(clients, region, chance):
    clients.home.run("backup", "pause", region.name)
    clients.go_on(FRESH_S + 1)
    clients.home.run("backup", "resume", region.name)


AT_A_REGION = [slow_link, silent_link, revocation, one_line_is_cut, lost_answers, outage, damaged_copies, worker_restart, frozen_worker]


def suffer(clients, *faults):
    """After each fault, both regions must take writes and answer by themselves again."""
    chance = random.Random("%s/%d" % (clients.seed, len(clients.notes)))
    for fault in faults:
        region = chance.choice(clients.regions)
        clients.await_answers("local", 5)
        clients.await_answers("write", 1)
        clients.note("%s at %s" % (fault.__name__, region.name))
        fault(clients, region, chance)
        clients.note("over")


def three_regions(site, seed=SEED, **more):
    home = Home(site, REGIONS, **more)
    return Clients(home, [home.region(name) for name in REGIONS], seed)


# ---- histories -----------------------------------------------------------------------------------

def test_a_short_history(site):
    with three_regions(site, seed=1) as clients:
        suffer(clients, slow_link, silent_link, damaged_copies, outage, server_restart)


@pytest.mark.slow
def test_a_long_history(site):
    many = 3 * [*AT_A_REGION, server_restart, paused_backup]
    random.Random(SEED).shuffle(many)
    with three_regions(site) as clients:
        suffer(clients, *many)


def recovery(site):
    lose_primary(site)
    return site.run("recover")


def recovery_without_catalog(site):
    lose_primary(site, catalog=True)
    return site.run("recover")


def promotion(site):
    lose_primary(site)
    return site.run("promote", "usb", "--yes")


@pytest.mark.slow
@pytest.mark.parametrize("way_back", [recovery, recovery_without_catalog, promotion])
def test_a_history_with_a_lost_primary(site, way_back):
    """All backups are paused before the loss, so the regions have rows of objects that the server loses."""
    def loss(clients, region, chance):
        site.in_sync()
        for name in *REGIONS, "usb":
            site.knarr("backup", "pause", name)
        clients.go_on(2)
        with clients.without_writers():
            began = time.monotonic()
            site.stop(signal.SIGKILL)
            done = way_back(site)
            assert done.returncode == 0 or b"the server can start" in done.stderr, done
            s3_api.after(site, site.start)
            clients.accept_loss(began)
        for name in REGIONS:
            site.knarr("backup", "resume", name)

    with three_regions(site, others=[backup("usb", site.path("usb"))]) as clients:
        suffer(clients, slow_link, loss, slow_link, silent_link)


@pytest.mark.parametrize("hours, status", [(23, 200), (24, 503), pytest.param(-1, 503, marks=pytest.mark.slow)])
def test_an_outage_ends_after_a_day_or_if_the_clock_went_back(site, hours, status):
    """The last answer comes at a false time, because a gateway does not inherit the variables of libfaketime."""
    if not clocks.LIBRARIES:
        raise LeftOut("needs libfaketime")
    home = Home(site)
    eu = Region(home, "eu", clocks.fake_clock_environment(site, "%+dh" % -hours))
    seq = int(home.s3.do("PUT", "/photos/a", b"text", {"x-knarr-acks": "all"}).headers["x-knarr-seq"])
    until(lambda: site.status("eu")["region"]["seq"] >= seq, "the region has an answer")
    assert eu.stop() == 0
    eu.cut()
    eu.environment = dict(os.environ)
    eu.start()
    reply = eu.client().ask("GET", "/photos/a")
    assert reply.status == status
    assert status == 503 or (reply.body, int(reply.headers["x-knarr-stale-ms"]) // 3600000) == (b"text", hours)


# ---- a cluster -----------------------------------------------------------------------------------

def with_regions(rig, name, conf):
    with_gateways(rig, name, conf)
    conf["s3_api"]["keys"] = [s3_api.ALL]
    agfs = conf["storage"]["agfs"]
    agfs["backups"] = {"items": [{"name": region, "backend": "remote", "serve": ["photos"]} for region in REGIONS]}
    agfs["knarr"].update(http=False, worker_endpoint="ipc://" + rig.path(name, "workers.sock"))


class ClusterHome(Home):
    """The lines lead to the node `leader`, as through a load balancer."""

    def __init__(self, rig):
        self.rig, self.site, self.leader = rig, rig.site, rig.await_complete()
        self.line = Line(self.site, self.s3_port)
        self.s3 = s3_api.Client("http://127.0.0.1:%d" % self.line.port)
        until(lambda: "s3_ready" in rig.log(self.leader), "the S3 gateway is ready")
        self.s3.do("PUT", "/photos")
        self.app_key = self.key("app")

    def run(self, *words):
        return self.rig.run(*words, at=self.leader)

    def s3_port(self):
        with self.rig.net.inside("out"):
            return socket.create_connection((self.rig.host(self.leader), self.rig.port(self.leader, "s3")))

    def worker_port(self):
        connection = socket.socket(socket.AF_UNIX)
        connection.connect(self.rig.path(self.leader, "workers.sock"))
        return connection


def failover(how):
    """A former leader answers with old data, so the balancer ends its S3 connections. The workers must leave it by themselves."""
    def fault(clients, region, chance):
        home, rig = clients.home, clients.home.rig
        old = rig.await_complete()
        with how(rig, old):
            leader = until(lambda: (new := rig.leader()) != old and new, "another node leads")
            lines = [home.line, *(one.far for one in clients.regions)]
            for line in lines:
                line.cut()
            home.leader = leader
            for line in lines:
                line.mend()
            clients.set_policy(chance.random() < 0.5)
            clients.go_on(FRESH_S + 1)

    fault.__name__ = "failover by " + how.__name__
    return fault


@pytest.mark.slow
@in_cluster(with_regions)
def test_a_history_with_failovers(rig):
    home = ClusterHome(rig)
    with Clients(home, [home.region(name) for name in REGIONS], SEED, is_cluster=True) as clients:
        suffer(clients, failover(kill), slow_link, failover(partition), silent_link, failover(freeze), outage, failover(kill))


# ---- the checker ---------------------------------------------------------------------------------

@pytest.mark.parametrize("fault, version, read", [
    (None, {}, {"began": 12.9}),
    ("R1", {}, {"began": 13.1}),
    ("R1", {}, {"place": "home"}),
    (None, {"ended": None}, {"began": 99}),
    ("R2, in its region", {"place": "eu"}, {}),
    (None, {"place": "eu"}, {"began": 10.9}),
    ("R2, after a write for all", {"waited_for_all": True}, {}),
    ("R2, as asked", {}, {"asked_for": 2}),
    ("R2, in its region", {"ended": None}, {"after": "new"}),
    ("R3", {"began": 0.5, "ended": 11}, {"value": None}),
    (None, {}, {"began": 30, "stale_s": 19.1}),
    ("R4", {}, {"began": 30, "stale_s": 18.9}),
    ("R4", {}, {"stale_s": 5}),
    ("nobody", {}, {"value": "wrong bytes"}),
    ("nobody", {"began": 200, "ended": 201}, {"value": "new"})])
def test_the_checker_knows_each_rule(fault, version, read):
    register = Register("a")
    register.versions += [Version("old", 0.1, 0.2), Version(**{"value": "new", "began": 10, "ended": 11, **version})]
    read = {"value": "old", "place": "eu", "how": "GET", "began": 11.5, "ended": 100, **read}
    earlier = [Read(register, read.pop("after"), "eu", "LIST", 10, 11)] if "after" in read else []
    found = faults([register], [*earlier, Read(register, **read)])
    assert len(found) == 1 and fault in found[0] if fault else found == []

"""Random faults under load lose no acknowledged change, tear no move, and hide nothing from a follower of the changes.

KNARR_FAULTS is the number of faults, and KNARR_SEED chooses them. In the first two stories, the backup is at a worker.
In the other two, the backup is a bucket of Ceph, large files are redirected, and the leader's requests come late.
"""

import collections
import contextlib
import os
import random
import signal
import time

import pytest

from support import has
from support.cluster import NAMES, Load, cut_links, freeze, in_cluster, kill, partition, with_bucket, with_encryption, with_worker
from support.follower import Follower

FAULTS = int(os.environ.get("KNARR_FAULTS", 4))
SEED = int(os.environ.get("KNARR_SEED", 1))


@contextlib.contextmanager
def power_cut(rig, name):
    rig.cut_power(name)
    rig.stop(name, "etcd")
    yield
    rig.start_etcd(name)
    rig.start_node(name)


def mute(rig, name):
    return cut_links(rig, [(name, other) for other in NAMES if other != name])


def deaf(rig, name):
    return cut_links(rig, [(other, name) for other in NAMES if other != name])


def one_link(rig, name):
    return cut_links(rig, [(name, NAMES[NAMES.index(name) - 1])])


def inject_faults(rig, load, chance, leader):
    """Inject one fault, or two faults in a row. Return their descriptions."""
    victims = [leader, chance.choice(rig.others(leader))]
    victims = chance.choice([victims[:1], victims[:1], victims[1:], victims, victims[::-1]])
    faults = [(chance.choice([kill, kill, power_cut, power_cut, freeze, mute, deaf, partition, one_link]), name) for name in victims]
    with contextlib.ExitStack() as stack:
        for fault, name in faults:
            stack.enter_context(fault(rig, name))
            time.sleep(chance.choice([0.2, chance.uniform(1.5, 3), chance.uniform(2, 5)]))
        if len(faults) == 1 and faults[0][0] is not one_link:
            load.await_changes()
    return ["%s %s" % (fault.__name__, "leader" if name == leader else "standby") for fault, name in faults]


def survive_faults(rig, chance):
    count = changes = 0
    follower = Follower(None, "load")
    rig.start_worker()
    leader = rig.await_complete()
    rig.knarr("wait")
    rig.knarr("backup", "resume", "far")  # waits for a checkpoint
    for name in rig.others(leader):  # and the standbys save the backup's state
        rig.stop(name, how=signal.SIGTERM)
        rig.start_node(name)
        rig.await_complete()
    while count < FAULTS:
        rig.net.link(*chance.sample(NAMES, 2), delay_ms=chance.choice([0, 0, 10]))  # so the standbys differ
        load = Load(rig, chance.random(), follower=follower)
        load.await_changes(60)
        injected = inject_faults(rig, load, chance, leader)
        print("   ", ", then ".join(injected), end=": ", flush=True)
        load.await_changes()
        rig.await_complete()
        leader = load.check()
        print("a pause of %.1f s" % load.longest_pause(), flush=True)
        rig.knarr("verify", "--content", at=leader)
        rig.knarr("rm", "-r", "load", at=leader)
        count += len(injected)
        changes += len(load.acknowledged)
    has(rig.knarr("drill", "--all"), "a recovery point")
    assert sum(rig.log(name).count("backup_filled backup=far") for name in NAMES) == 1, "comparisons of the backup"
    print("    %d faults, %d acknowledged changes" % (count, changes))


@in_cluster(with_worker, disks=True)
def test_faults_under_load_lose_no_plain_file(rig):
    survive_faults(rig, random.Random(SEED))


@in_cluster(with_worker, with_encryption, disks=True)
def test_faults_under_load_lose_no_encrypted_file(rig):
    survive_faults(rig, random.Random("encrypted %d" % SEED))


def hold_requests(proxy, held):
    """Keep the next PUTs and DELETEs in the network, and close their connections."""
    def hold(ask):
        held.append(ask)
        raise ConnectionError

    def choose_fault(method, _):
        if method in ("PUT", "DELETE") and counts[method] < 4:
            counts[method] += 1
            return hold

    counts = collections.Counter()
    proxy.choose_fault = choose_fault
    return counts


def survive_faults_and_late_requests(rig, proxies, chance):
    """The late requests may harm the bucket's other copies, so these are repaired. Redirected files have no other copy."""
    count = changes = 0
    late, follower = collections.Counter(), Follower(None, "load")
    leader = rig.await_complete()
    rig.knarr("wait")
    while count < FAULTS:
        rig.net.link(*chance.sample(NAMES, 2), delay_ms=chance.choice([0, 0, 10]))
        load, held = Load(rig, chance.random(), pause=0.03, more_sizes=[1100000, 2500000], follower=follower), []
        load.await_changes(60)
        counts = hold_requests(proxies[leader], held)
        time.sleep(chance.uniform(0, 0.5))
        injected = inject_faults(rig, load, chance, leader)
        proxies[leader].choose_fault = lambda *_: None
        print("   ", ", then ".join(injected), end=": ", flush=True)
        load.await_changes()
        rig.await_complete()
        load.stop()
        rig.await_rest()
        for ask in held:
            ask()
        rig.run("verify", "--content", "--repair")
        leader = load.check()
        print("a pause of %.1f s" % load.longest_pause(), flush=True)
        rig.knarr("rm", "-r", "load", at=leader)
        late += counts
        count += len(injected)
        changes += len(load.acknowledged)
    print("    %d faults, %d acknowledged changes, late requests: %s" % (count, changes, dict(late)))


@pytest.mark.slow
@with_bucket(redirects=True, disks="512M")
def test_faults_and_late_requests_lose_no_plain_redirected_file(rig, service, proxies):
    survive_faults_and_late_requests(rig, proxies, random.Random(SEED))


@pytest.mark.slow
@with_bucket(with_encryption, redirects=True, disks="512M")
def test_faults_and_late_requests_lose_no_encrypted_redirected_file(rig, service, proxies):
    survive_faults_and_late_requests(rig, proxies, random.Random("encrypted %d" % SEED))

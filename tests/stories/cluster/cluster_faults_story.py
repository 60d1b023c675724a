#!/usr/bin/python3
"""Random faults under load lose no acknowledged change, and tear no move.

KNARR_FAULTS is the number of faults, and KNARR_SEED chooses the faults. An even seed turns encryption on.
"""

import contextlib
import os
import random
import signal
import time

import paths  # noqa: F401
from cluster_support import NAMES, Load, in_cluster, with_encryption, with_worker
from support import has, main, same

FAULTS = int(os.environ.get("KNARR_FAULTS", 4))
SEED = int(os.environ.get("KNARR_SEED", 1))


@contextlib.contextmanager
def kill(rig, name):
    rig.stop(name)
    yield
    rig.start_node(name)


@contextlib.contextmanager
def power_cut(rig, name):
    rig.cut_power(name)
    rig.stop(name, "etcd")
    yield
    rig.start_etcd(name)
    rig.start_node(name)


@contextlib.contextmanager
def freeze(rig, name):
    rig.signal(name, signal.SIGSTOP)
    yield
    rig.signal(name, signal.SIGCONT)


@contextlib.contextmanager
def cut(rig, links):
    for link in links:
        rig.net.cut(*link, one_way=True)
    yield
    for link in links:
        rig.net.heal(*link)


def mute(rig, name):
    return cut(rig, [(name, other) for other in NAMES if other != name])


def deaf(rig, name):
    return cut(rig, [(other, name) for other in NAMES if other != name])


def partition(rig, name):
    return cut(rig, [(one, other) for one in NAMES for other in NAMES if (one == name) != (other == name)])


def one_link(rig, name):
    return cut(rig, [(name, NAMES[NAMES.index(name) - 1])])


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


@in_cluster(with_worker, *[with_encryption] * (SEED % 2 == 0), disks=True)
def faults(rig):
    chance = random.Random(SEED)
    count = changes = 0
    rig.start_worker()
    leader = rig.await_complete()
    rig.knarr("sync", "wait")
    rig.knarr("sync", "resume", "far")  # waits for a checkpoint
    while count < FAULTS:
        rig.net.link(*chance.sample(NAMES, 2), delay_ms=chance.choice([0, 0, 10]))  # so the standbys differ
        load = Load(rig, chance.random())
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
    has(rig.knarr("drill", "--all"), "a whole point")
    same(sum(rig.log(name).count("backup_filled backup=far") for name in NAMES), 1, "comparisons of the backup")
    print("    %d faults, %d acknowledged changes" % (count, changes))


if __name__ == "__main__":
    main([("faults under load lose nothing", faults)])

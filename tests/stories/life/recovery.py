"""recovery - undo all faults, as an operator would. Then `status --check` must end with 0.

The operator runs a remedy only if the status names the command, and an earlier fault justifies the command
(Life.remedies). So a false alarm fails the test, and so does a problem without a working remedy.
"""

import collections

import checks
import folder
from installation import WORKER, poll
from life import Abandoned
from model import Files

RESTARTS_MAX = REPAIRS_MAX = 3


def restart(life):
    life.real.stop()
    life.real.start()


def restore_unlisted(life):
    """This remedy may also bring back files that clients have removed."""
    life.real.stop()
    life.real.run("restore", "--unlisted")
    life.real.start()
    life.model.files = Files({**life.real.files(), **life.model.files})
    folder.settle(life, may_be_held=True)


def run_remedy(life, remedy):
    if remedy == "start":
        restart(life)
    elif remedy == "restore --unlisted":
        restore_unlisted(life)
    elif remedy.startswith("prune"):
        life.real.run(*remedy.split(), "--yes")
    else:
        life.real.run(*remedy.split())


def follow_advice(life, advice, tries):
    """Runs one justified remedy. The remedies take turns, and `accept` comes last, because that command gives files up."""
    advised = [remedy for remedy in sorted(life.remedies) if remedy in advice]
    if advised:
        remedy = min(advised, key=lambda remedy: (tries[remedy], remedy.startswith("accept")))
        tries[remedy] += 1
        if tries["start"] > RESTARTS_MAX:
            life.fail("restarts do not help", advice)
            raise Abandoned
        run_remedy(life, remedy)


def clear_costly_alarm(life, advice, tries):
    """No fault justifies these remedies. The life continues only if known.py lists the failure."""
    for name in sorted(life.model.backups):
        if "prune %s --versions-before" % name in advice and not life.has_done("fill", name):  # until its next try
            life.fail("remedy costs versions", advice, backup=name)
        elif "these versions: knarr prune " + name in advice and tries["verify --repair"] >= REPAIRS_MAX:
            life.fail("version is not repaired", advice, backup=name)
            life.real.knarr("prune", name, "--yes")
            life.forget_past_of(name)
        elif "--unlisted" in advice and "accept " + name in advice and not life.remedies & {"restore", "accept " + name}:
            life.fail("files are reported as lost", advice, backup=name)
            life.real.knarr("accept", name)
            life.remedies.add("prune " + name)
        elif "never had (knarr prune %s)" % name in advice and not life.remedies:
            life.fail("own copy is held", advice, backup=name)
            life.real.knarr("prune", name, "--yes")


def await_ok(life):
    tries = collections.Counter()

    def is_ok():
        if life.real.worker and WORKER in life.model.backups and not life.real.has_worker_joined():
            return False
        states = set(life.real.states().values())
        if checks.BUSY_STATES.isdisjoint(states):
            code, advice = life.real.run("status", "--check")
            if code == 0 and states == {"idle"}:
                return True
            if code != 0 and "down" not in states:  # a backup comes back by itself
                clear_costly_alarm(life, advice, tries)
                follow_advice(life, advice, tries)
                if "no backup keeps versions" in advice:
                    folder.remove_unprotected(life)
        return False

    poll(is_ok, "status --check ends with 0 after all faults are undone")


def attach(life, name):
    checks.mount_points_are_unused(life)
    life.real.attach(name)


def resume(life, name):
    life.real.knarr("sync", "resume", name)
    life.paused.remove(name)


def free(life, name):
    life.real.disks[name].free()
    life.full.remove(name)


def end_outages(life):
    for name in sorted(life.full):
        free(life, name)
    for name in sorted(life.real.detached):
        attach(life, name)
    for name in sorted(life.paused & life.model.backups):
        resume(life, name)


def recover(life):
    """Afterwards all backups are complete, and clients see the model's files."""
    if life.has_outage():
        checks.ok_means_protected(life)
    end_outages(life)
    await_ok(life)
    if life.has_damage:
        life.real.run("verify", "--content")
        await_ok(life)
    life.real.site.in_sync()
    checks.clients_see_the_model(life)
    life.has_damage = life.is_rearranged = False
    life.recent = [Files(life.model.files)]


def recover_and_apply_plan(life):
    """Afterwards each file also has the places and the key that the settings name."""
    recover(life)
    if life.needs_plan:
        life.real.knarr("plan", "--apply", "--wait")
        life.needs_plan = False
        recover(life)

"""healing - undo all faults, as an operator would. Then `status --check` must end with 0.

Only damage justifies a remedy, and so does a recovery that has reported lost files. The operator runs it only if the status names it.
Every other fault must heal by itself. So a false alarm fails the test, and so does a problem without a working remedy.
"""

import itertools
import re

import checks
import folder
from installation import WORKER, poll
from model import Files

REMEDIES_MAX = 6


def restart(life):
    life.real.stop()
    life.real.start()


def follow_advice(life, advice, turn):
    """The justified remedies take turns. Without one, some problems pass by themselves, but a finding never does."""
    advised = [remedy for remedy in sorted(life.remedies) if "knarr " + " ".join(remedy) in advice]
    if advised:
        number = next(turn)
        if number == REMEDIES_MAX:
            life.fail("remedies do not help", advice)
        remedy = advised[number % len(advised)]
        life.real.run(*remedy, *["--yes"] * ("prune" in remedy))
        if "accept" in remedy:  # this deletes nothing: the lost files become unknown ones
            life.remedies.add(("backup", "prune", remedy[-1]))
    elif re.search("that the primary (has lost|never had)", advice):
        life.fail("false alarm", advice)


def await_ok(life):
    turn = itertools.count()

    def is_ok():
        if life.real.worker and WORKER in life.model.backups and not life.real.has_worker_joined():
            return False
        states = set(life.real.states().values())
        if checks.BUSY_STATES.isdisjoint(states):
            code, advice = life.real.run("status", "--check")
            if code == 0 and states == {"idle"}:
                return True
            if code != 0 and "down" not in states:  # a backup comes back by itself
                follow_advice(life, advice, turn)
                if "no backup keeps versions" in advice:
                    folder.remove_unprotected(life)
        return False

    poll(is_ok, "status --check ends with 0 after all faults are undone")


def attach(life, name):
    checks.mount_points_are_unused(life)
    life.real.attach(name)


def resume(life, name):
    life.real.knarr("backup", "resume", name)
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


def heal(life):
    """Afterwards all backups are complete, and clients see the model's files."""
    if life.has_outage():
        checks.ok_means_protected(life)
    end_outages(life)
    await_ok(life)
    if life.has_damage:
        life.real.run("verify", "--content")
        await_ok(life)
    if life.missing:  # the next checkpoint ends their hidden rows
        restart(life)
        await_ok(life)
        life.missing = {}
    life.real.site.in_sync()
    checks.clients_see_the_model(life)
    life.has_damage = life.is_reconfigured = False
    life.uncompared -= life.model.backups
    life.remedies = {words for words in life.remedies if "backup" in words and words[-1] not in life.model.backups}  # for its return
    life.earlier.update(*(files.items() for files in life.recent))
    life.recent = [Files(life.model.files)]


def heal_and_apply_config(life):
    """Afterwards each file also has the places and the key that the settings name."""
    heal(life)
    if life.needs_plan:
        life.real.knarr("config", "apply", "--wait")
        life.needs_plan = False
        heal(life)

"""healing - undo all faults, as an operator would. Then `status --check` must end with 0.

The obedient user (user.py) follows the status. A problem that no fault justifies must pass by itself. So a false alarm fails the
test, and so does a problem without a working remedy.
"""

import checks
import folder
import user
from installation import WORKER, poll
from model import Files


def restart(life):
    life.real.stop()
    life.real.start()


def await_ok(life):
    """If a disk is still full after all advice, the user gets a larger one."""
    visit = user.Visit(life)

    def is_ok():
        if life.real.worker and WORKER in life.model.backups and not life.real.has_worker_joined():
            return False
        states = set(life.real.states().values())
        if not checks.BUSY_STATES.isdisjoint(states):
            return False
        problems = user.problems(life)
        if any(problem["code"] == "folder_without_versions" for problem in problems):
            folder.remove_unprotected(life)
        folder.confirm_removals(life, problems)
        if life.full and visit.has_tried_all(problems):
            end_outages(life)
        elif advice := visit.choose(problems):
            user.follow(life, *advice.words)
        return not problems and states == {"idle"}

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


def reconnect(life):
    for name in sorted(life.real.detached):
        attach(life, name)
    for name in sorted(life.paused & life.model.backups):
        resume(life, name)


def end_outages(life):
    for name in sorted(life.full):
        free(life, name)
    reconnect(life)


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
    checks.adopt_late_recoveries(life)
    checks.clients_see_the_model(life)
    life.has_damage = life.is_reconfigured = False
    life.uncompared -= life.model.backups
    life.expected = {(code, name) for code, name in life.expected if name and name not in life.model.backups}  # for its return
    life.earlier.update(*(files.items() for files in life.recent))
    life.recent = [Files(life.model.files)]


def heal_and_apply_config(life):
    """Afterwards each file also has the places and the key that the settings name."""
    heal(life)
    if life.needs_plan:
        life.real.knarr("config", "apply", "--wait")
        life.needs_plan = False
        heal(life)

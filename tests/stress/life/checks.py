"""checks - compare the installation with the model.

A check uses exit statuses and files, never the time that something takes.
"""

import os
import re

import folder
import owners
from installation import poll

BUSY_STATES = {"filling", "syncing", "behind"}
FAILING_NOTES = {"backups", "forged", "key", "key_copy", "no_kit", "missing", "older", "uncertain"}  # of a recovery


def compare(life, kind, expected, found, optional=()):
    for path, difference in expected.differences(found).items():
        if path not in optional:
            life.fail(kind, "%s is %s" % (path, difference))


def clients_see_the_model(life):
    compare(life, "present differs", life.model.files, life.real.files())


def adopt_late_recoveries(life):
    """A recovery that the status has advised may bring back files that an earlier one had lost. It may change nothing else."""
    if life.late_recoveries:
        life.model.files.update((path, content) for path, content in life.real.files().items()
                                if path not in life.model.files and (path, content) in life.lost)
    life.late_recoveries = []


def is_recent_state(life, path, found):
    return any(files.get(path) == found.get(path) for files in life.recent)


def lagging_in_a_pause(life, found):
    """If all backups are paused, a path may have a recent state. Within the allowed lag, that is OK."""
    if not life.model.backups <= life.paused:
        return set()
    return {path for path in life.model.files.differences(found) if is_recent_state(life, path, found)}


def names_a_paused_new_place(life, text):
    """A pause may come before a new place has a manifest. A recovery must then name that backup, and end with 1."""
    new = [name for name in life.paused if life.has_done("replace_disk", name) or life.has_done("promote_after_loss", name)]
    return life.is_reconfigured and any("the manifest of '%s' is missing" % name in text for name in new)


def is_pending_in_a_pause(life, path):
    return life.model.backups <= life.paused and any(files.get(path) != life.model.files.get(path) for files in life.recent)


def misses_only_rows_without_content(life, text):
    """A pause may come between a row and its content, and a file that an earlier recovery has missed keeps its row until all backups
    are compared. A recovery must then name that file, and end with 1."""
    missing = re.findall(r"^    viking://resources/(\S+)$", text.partition("none of the backups that were read has an intact copy")[2], re.M)
    faults = FAILING_NOTES.intersection(re.findall(r"^(\w+) \([\d,]+\): ", text, re.M))
    return missing and faults == {"missing"} and all(path in life.missing or is_pending_in_a_pause(life, path) for path in missing)


def backups_restore_the_model(life):
    optional = life.model.excluded_everywhere()
    with life.real.clone() as clone:
        code, text = clone.run("recover")
        clone.start()
        found, modes = clone.files(), clone.modes()
        metadata = folder.restore_after_fire(life, clone) if folder.is_watched(life) and not life.has_outage() else {}
    # The recovery point follows a removal after a moment. Until then, a recovery brings the file back, and names the file.
    returned = text.partition("removed after the last recovery point")[2].split()
    extra = {path for path in found if path not in life.model.files and "viking://resources/" + path in returned}
    compare(life, "recovery differs", life.model.files, found, {*optional, *extra, *lagging_in_a_pause(life, found)})
    if not life.has_outage():
        expected = life.real.modes()
        compare(life, "restored mode differs", expected, modes, {*optional, *modes.keys() - expected})
        for path, difference in owners.differences(folder.metadata(life.real), metadata).items():
            if path not in optional:
                life.fail("restored metadata differs", "%s is %s" % (path, difference))
    if code != 0 and not optional and not names_a_paused_new_place(life, text) and not misses_only_rows_without_content(life, text):
        life.fail("complete recovery fails", text)


def mount_points_are_unused(life):
    for name, disk in life.real.disks.items():
        if disk.is_mount_point_used():
            life.fail("mount point is used", "knarr has written %s to the mount point of %s" % (os.listdir(disk.path), name))


def ok_means_protected(life):
    """If `status --check` ends with 0 at rest, a backup has every file that is not excluded everywhere."""
    def states_at_rest():
        states = life.real.states()
        return BUSY_STATES.isdisjoint(states.values()) and states

    states = poll(states_at_rest, "the backups come to rest")
    mount_points_are_unused(life)
    if life.has_damage or "stalled" in states.values():  # a path between two tries is within the allowed lag
        return
    if life.real.succeeds("status", "--check") and life.real.states() == states:
        backups_restore_the_model(life)


def copies_follow_the_rules(life):
    """Each backup has its files at their paths, and encrypted if the settings say so."""
    model = life.model
    for name in sorted(model.backups):
        copies = life.real.copies(name)
        for path, content in model.files.items():
            is_plain = copies.get(path) == content
            if model.is_encrypted and is_plain and content:
                life.fail("copy is not encrypted", "%s on %s" % (path, name))
            has_copy = path in copies if model.is_encrypted else is_plain
            is_at_path = not (name in life.real.buckets and model.is_redirected(path))
            if name in model.holders(path) and is_at_path and not has_copy:
                life.fail("copy differs", "%s on %s" % (path, name))


def verify_finds_nothing(life):
    code, text = life.real.run("verify", "--content")
    if code != 0 and life.has_done("pull") and "was replaced" in text:  # only the scan has noticed the disk's return
        poll(lambda: set(life.real.states().values()) == {"idle"}, "the disk is open again")
        code, text = life.real.run("verify", "--content")
    if code != 0:
        life.fail("verify fails", text)


def undone_removals(life, survivors, found, text):
    """Until a checkpoint, the primary's disk lags too, and only the journal can repeat a removal that a power cut has undone.
    Without the journal, such a file looks like a write that no backup has. A recovery must keep it, and report it."""
    if not re.search(r"^unknown \(", text, re.M):
        return set()
    return {path for path in survivors if path not in life.model.files and (path, found.get(path)) in life.earlier}


def loss_is_within_the_lag(life, found, undone):
    """After a recovery, each path has a state from the time since all backups were last complete, or its removal is undone."""
    for path, difference in life.model.files.differences(found).items():
        if path not in undone and not is_recent_state(life, path, found):
            life.fail("loss exceeds the lag", "%s is %s" % (path, difference))

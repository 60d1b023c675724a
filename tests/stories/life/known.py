"""known - the failures that knarr still has. Every other failure fails the test.

A row names a defect, the kind of failure, and the narrowest condition that explains the failure. Delete the row together
with the defect.
"""


def has_uninformed_backup(life, failure):
    """Some backup had not caught up at that time, or has started later."""
    return not life.model.backups <= failure.mark.witnesses


def is_kept_from_a_backup(life, failure):
    then = failure.mark.model
    return failure.path in then.files and then.holders(failure.path) != then.backups


def had_damaged_copy(life, failure):
    return life.has_done("damage", failure.backup)


def was_added_again(life, failure):
    return life.has_done("remove_backup", failure.backup)


def has_excludes(life, _):
    """A redirect excludes its files from the backups that are no targets."""
    model = life.model
    return any(rule != "none" for rule in model.excludes.values()) or bool(model.targets and model.backups - model.targets)


def had_outage_and_new_rule(life, failure):
    return life.has_done("detach", failure.backup) and life.has_done("exclude", failure.backup)


def had_crash(life, _):
    return life.has_done("kill_server")


KNOWN = [
    ("a crash during the checkpoint that saves the id of a new backup forgets the id", "mount point is used", had_crash),
    ("a damaged copy becomes a kept version, which no repair reaches", "remedy costs versions", had_damaged_copy),
    ("a returning backup has files that clients have removed", "files are reported as lost", was_added_again),
    ("after an outage and a new exclude, a renamed file's old copy may count as unknown", "own copy is held", had_outage_and_new_rule),
    ("--at asks one backup, which may have missed that time", "past differs", has_uninformed_backup),
    ("--at asks one backup, and a rule has kept the file from that backup", "past differs", is_kept_from_a_backup),
    ("--at asks one backup, and fails if that backup has excludes", "past is refused", has_excludes),
]


def find(life, failure):
    """Returns the defect that explains the failure, or None."""
    return next((defect for defect, kind, applies in KNOWN if kind == failure.kind and applies(life, failure)), None)

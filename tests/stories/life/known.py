"""known - the failures that knarr still has. Every other failure fails the test.

A row names a defect, the kind of failure, and the narrowest condition that explains the failure. Delete the row together
with the defect.
"""

import re


def had_outage_and_new_rule(life, failure):
    return life.has_done("detach", failure.backup) and life.has_done("exclude", failure.backup)


def lost_catalog_after_new_key(life, failure):
    has_lost_catalog = any(step[-1] in ("lose_catalog", "catalog") for step in life.done[failure.mark.steps:])
    return (life.has_done("new_key") or life.has_done("encrypt")) and has_lost_catalog and "may have had a version" in failure.text


def has_new_catalog(life):
    return any(map(life.has_done, ("lose_catalog", "lose_in_outage", "restore", "restore_whole", "promote")))


def returned_to_new_catalog(life, failure):
    return life.has_done("add_backup", failure.backup) and has_new_catalog(life)


def lost_only_newer_versions(life, failure):
    lost = re.findall(r'finding place=%s kind=lost path="(.*)"' % failure.backup, life.real.log_since_start())
    return has_new_catalog(life) and lost and all(".aside-" in path for path in lost)


KNOWN = [
    ("after an outage and a new exclude, a renamed file's old copy may count as unknown", "own copy is held", had_outage_and_new_rule),
    ("after a new key and a lost catalog, --at doubts files that have not changed", "past is refused", lost_catalog_after_new_key),
    ("a removed backup returns to a new catalog, which knows no earlier removals", "files are reported as lost", returned_to_new_catalog),
    ("a new catalog counts a newer version that was set aside as lost", "files are reported as lost", lost_only_newer_versions),
]


def find(life, failure):
    """Returns the defect that explains the failure, or None."""
    return next((defect for defect, kind, applies in KNOWN if kind == failure.kind and applies(life, failure)), None)

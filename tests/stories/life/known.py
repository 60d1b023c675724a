"""known - the failures that knarr still has. Every other failure fails the test.

A row names a defect, the kind of failure, and the narrowest condition that explains the failure. Delete the row together
with the defect.
"""


def had_outage_and_new_rule(life, failure):
    return life.has_done("detach", failure.backup) and life.has_done("exclude", failure.backup)


def lost_catalog_after_new_key(life, failure):
    has_lost_catalog = any(step[-1] in ("lose_catalog", "catalog") for step in life.done[failure.mark.steps:])
    return (life.has_done("new_key") or life.has_done("encrypt")) and has_lost_catalog and "may have had a version" in failure.text


KNOWN = [
    ("after an outage and a new exclude, a renamed file's old copy may count as unknown", "own copy is held", had_outage_and_new_rule),
    ("after a new key and a lost catalog, --at doubts files that have not changed", "past is refused", lost_catalog_after_new_key),
]


def find(life, failure):
    """Returns the defect that explains the failure, or None."""
    return next((defect for defect, kind, applies in KNOWN if kind == failure.kind and applies(life, failure)), None)

"""known - the failures that knarr still has. Every other failure fails the test.

A row names a defect, the kind of failure, and the narrowest condition that explains the failure. Delete the row together
with the defect.
"""


def had_outage_and_new_rule(life, failure):
    return life.has_done("detach", failure.backup) and life.has_done("exclude", failure.backup)


KNOWN = [
    ("after an outage and a new exclude, a renamed file's old copy may count as unknown", "own copy is held", had_outage_and_new_rule),
]


def find(life, failure):
    """Returns the defect that explains the failure, or None."""
    return next((defect for defect, kind, applies in KNOWN if kind == failure.kind and applies(life, failure)), None)

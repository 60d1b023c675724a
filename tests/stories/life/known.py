"""known - the failures that knarr still has. Every other failure fails the test.

A row names a defect, the kind of failure, and the narrowest condition that explains the failure. Delete the row together
with the defect.
"""


KNOWN = [
]


def find(life, failure):
    """Returns the defect that explains the failure, or None."""
    return next((defect for defect, kind, applies in KNOWN if kind == failure.kind and applies(life, failure)), None)

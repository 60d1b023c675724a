"""placeholders - a watched folder without a second copy."""

import os
import random

from support import content_of, tree
from support.trees import on

PLACEHOLDER_BYTES = 311


def photo(seed, size=200_000):
    return random.Random(seed).randbytes(size)


PHOTOS = {"2023/a.jpg": photo(1), "2023/b.jpg": photo(2), "film.mp4": photo(3, 5_000_000), "note": b"small"}


def placeholders(site):
    """Return the sorted names of the folder's files of which the primary has only a placeholder."""
    return sorted(name.decode() for name, content in tree(on(site, "primary")).items()
                  if isinstance(content, bytes) and content.startswith(b"This is a placeholder"))

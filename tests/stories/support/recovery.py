"""recovery - a server with two backups, and the loss of its primary."""

import os
import shutil

from support import backup


def two(site):
    site.configure([backup("b", site.path("b")), backup("c", site.path("c"))])


def lose_primary(site, *, catalog=False):
    """Replace the primary with an empty directory. With `catalog`, also remove .knarr."""
    shutil.rmtree(site.path("data/viking"))
    os.mkdir(site.path("data/viking"))
    if catalog:
        shutil.rmtree(site.path("data/.knarr"))

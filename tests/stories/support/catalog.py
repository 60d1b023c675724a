"""catalog - files for the stories about the catalog, and the files that knarr has set aside."""

import json
import os
import random

from support import MIB, content_if_there
from support.damage import PRIMARY

LARGE = random.Random(1).randbytes(2 * MIB + 5)


def pdf_to(*targets):
    return {"redirects": [{"type": "FileExtensionPolicy", "extensions": ["pdf"], "target": list(targets)}]}


def create(path, content):
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path, "wb") as file:
        file.write(content)


def set_aside(site, name):
    """The content of the files that `prune` lists as set aside."""
    root = site.path(PRIMARY if name == "primary" else name)
    return sorted(content_if_there(root + one["path"]) or b"" for one in json.loads(site.knarr("backup", "prune", name, "--json"))
                  if one["state"] == "aside")

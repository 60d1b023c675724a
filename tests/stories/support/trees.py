"""trees - directory trees to copy in and out."""

import os
import stat

from support import tree

URI = "viking://resources/copy"


def make(site, files, top="source"):
    for name, content in files.items():
        os.makedirs(os.path.dirname(site.path(top, name)), exist_ok=True)
        with open(site.path(top, name), "wb") as file:
            file.write(content)


def on(site, where, *names):
    return site.path({"primary": "data/viking"}.get(where, where), "default/resources/copy", *names)


def attributes(directory, of_directories=True):
    found = {}
    for name in [b".", *tree(directory)]:
        about = os.stat(os.path.join(os.fsencode(directory), name))
        has_time = of_directories or not stat.S_ISDIR(about.st_mode)
        is_lent = about.st_mode & stat.S_ISUID  # backends/local/local_rights.c
        found[name] = (oct(about.st_mode & (0o577 if is_lent else 0o777)), about.st_mtime_ns if has_time else None)
    return found


def serve(site, *items, **more):
    site.configure(list(items) or None, **more)
    site.start()

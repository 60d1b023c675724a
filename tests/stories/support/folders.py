"""folders - a watched folder, and ways to change it and to wait for its copy."""

import contextlib
import os
import re
import shutil

from support import backup, content_of, same, tree, until
from support.trees import URI, make, on, serve

MANY = {"d%d/f%d" % (number % 4, number): b"%d" % number for number in range(40)}


def check(site):
    return site.run("status", "--check").stdout.decode()


def await_finding(site, *parts):
    until(lambda: all(part in check(site) for part in parts), "a finding with %s" % (parts,))
    site.knarr("status", "--check", code=1)


def await_ok(site):
    until(lambda: check(site).startswith("OK"), "everything is healthy")


def mirrored(site):
    def is_equal():
        try:
            return tree(on(site, "b1")) == tree(site.path("source"))
        except OSError:
            return False
    until(is_equal, "the backup equals the folder")


def keeping(site, name="b1"):
    return backup(name, site.path(name), keep_days=30)


def folder(site, **more):
    return {"folders": [{"path": site.path("source"), "uri": URI, **more}]}


def watching(site, files, **more):
    make(site, files)
    serve(site, keeping(site), knarr=folder(site, **more))
    site.in_sync()
    await_ok(site)


def start_watcher(site):
    return site.start_client("folder", "watch", "source")


def rename(site, old, new):
    os.rename(site.path("source", old), site.path("source", new))


@contextlib.contextmanager
def stopped(site):
    """Nobody watches the changes in this block."""
    same(site.stop(), 0)
    yield
    site.start()


def remove(site, *names):
    for name in names:
        (shutil.rmtree if os.path.isdir(site.path("source", name)) else os.remove)(site.path("source", name))


def set_aside(site, top="source"):
    """Return {path: content} of the files below .knarr/replaced/TIME."""
    found = tree(site.path(top, ".knarr/replaced"))
    return {name.split(b"/", 1)[1].decode(): content for name, content in found.items() if content is not None}


def whole_list(said):
    """Return the list that the output of a restore points to, or ""."""
    found = re.search(r"(?:whole list is|so far are listed) in (.*)", said)
    return content_of(found[1]).decode() if found else ""


def entries(top):
    """Return {path: (mode, content or target)} of all that is below the top, with knarr's temporary files, but without .knarr."""
    found = {}
    for here, directories, files in os.walk(top):
        directories[:] = [name for name in directories if name != ".knarr"]
        for path in (os.path.join(here, name) for name in directories + files):
            read = os.readlink if os.path.islink(path) else content_of if os.path.isfile(path) else len
            found[os.path.relpath(path, top)] = (oct(os.lstat(path).st_mode), None if read is len else read(path))
    return found

"""restores - runs `knarr restore`, and the commands that it prints."""

import re
import shlex
import time

from support import same
from support.versions import moment


def source(site, *names):
    return site.path("source", *names)


def restore(site, *words, code=0, **more):
    """Return all that the command has printed."""
    done = site.run("restore", *words, **more)
    said = (done.stdout + done.stderr).decode()
    same(done.returncode, code, said)
    return said


def printed(said):
    """Return the words after "knarr restore" of the last such command."""
    return shlex.split(re.findall(r"knarr restore (.*)", said)[-1])


def point(site):
    """Return a time at which the backups have a recovery point with all earlier changes. They keep one for each second."""
    site.run("ls", "--at", moment(site), "--consistent")  # waits for the point
    time.sleep(1.05 - time.time() % 1)
    return moment(site)

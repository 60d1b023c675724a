"""cursors - a backup that a story can pause or make fail, and files for it."""

import subprocess

from support import ROOT, flaky, until

INSIDE = "/default/resources/"
LARGE = 200000  # bytes: the content does not come with its row


def put(site, name, content, *more):
    site.knarr("put", "-", ROOT + name, *more, stdin=content)
    return content


def on(site, directory, name):
    return site.path(directory + INSIDE + name)


def is_open(directory):
    """Return true if any process has the directory, or a file below it, open."""
    return bool(subprocess.run("find /proc/[0-9]*/fd -lname '%s' -o -lname '%s/*'" % (directory, directory), shell=True,
                               capture_output=True).stdout)


def pause(site):
    site.knarr("backup", "pause", "b1")
    until(lambda: not is_open(site.path("b1")), "the place is closed")


def steered(site):
    return flaky("b1", site.path("b1"), site.steer("control", ""))

"""places - a primary or a backup whose directory is missing, replaced or set back."""

import json
import os
import shutil

from support import ROOT, TIMEOUT_SECONDS, has, same, until


def start_is_refused(site, *parts):
    """Assert that the start is refused with exit status 1 and these words."""
    server = site.spawn()
    same(server.wait(TIMEOUT_SECONDS), 1, site.log_tail())
    has(site.log_tail(), *parts)


def await_down(site, name, *parts):
    """Wait until the backup is down with this reason."""
    def has_reason():
        status = site.status(name)
        return status["state"] == "down" and all(part in status["reason"] for part in parts)

    until(has_reason, "%s is down: %s" % (name, parts))


def put_back(site, copy, path):
    shutil.rmtree(site.path(path))
    os.rename(site.path(copy), site.path(path))


def held(site, name):
    return [file["uri"] for file in json.loads(site.knarr("backup", "prune", name, "--json"))]


def newer_is_set_aside(site, *names):
    """The workspace is set back to a snapshot, and the operator accepts the backups of its configuration."""
    site.start()
    site.write(ROOT + "a", "one", "--wait")
    same(site.stop(), 0)
    shutil.copytree(site.path("data"), site.path("snapshot"), ignore=shutil.ignore_patterns("*.sock"))
    site.start()
    site.write(ROOT + "a", "two", "--wait")
    same(site.stop(), 0)
    shutil.rmtree(site.path("data"))
    os.rename(site.path("snapshot"), site.path("data"))
    site.start()
    for name in names:
        await_down(site, name, "it was set back")
    for name in names:
        site.knarr("backup", "accept", name)
    for name in names:
        until(lambda: site.status(name)["set_aside"] > 0, "%s holds the newer version" % name)
    site.in_sync()
    same(site.knarr("read", ROOT + "a"), "one")
    for name in names:
        [uri] = held(site, name)
        has(uri, ROOT + "a.aside-")
    same(site.stop(), 0)
    has(site.knarr("recover", "--from", name, "--unlisted"), "recovered 1 file")
    site.start()
    same(site.knarr("read", uri), "two")
    site.in_sync()
    site.knarr("verify", "--content")

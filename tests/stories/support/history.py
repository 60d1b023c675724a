"""history - two states of a tree, and checks that the earlier one comes back."""

import os
import time

from support import ROOT, same, tree
from support.recovery import lose_primary
from support.versions import moment

LOG = os.urandom(3 << 20)
BEFORE = {b"same": b"same", b"changed": b"first", b"log": LOG, b"d": None, b"d/removed": b"precious", b"d/empty": None}


def primary_has(site, expected):
    found = tree(site.path("data/viking/default/resources"))
    assert found == expected, {path: content and content[-10:] for path, content in found.items()}


def clients_read(site, expected):
    for path, content in expected.items():
        assert content is None or site.run("read", ROOT + path.decode()).stdout == content, path


def two_states(site):
    """Write BEFORE and then AFTER, and stop the server. Return a time of each state."""
    site.start()
    for path, content in BEFORE.items():
        site.knarr(*(["mkdir"] if content is None else ["put", "-"]), ROOT + path.decode(), stdin=content)
    site.knarr("chmod", "750", ROOT + "d")
    before = moment(site)
    time.sleep(1)  # a backup keeps the point at the end of each second
    site.write(ROOT + "changed", "second")
    site.write(ROOT + "log", "tail", "--append")
    site.knarr("rm", "-r", ROOT + "d")
    site.write(ROOT + "later", "later")
    after = moment(site)
    time.sleep(1)
    same(site.stop(), 0)
    return before, after


def backups_go_on(site, expected):
    """Assert that the backups follow the restored primary, and that a further recovery gives its files."""
    site.start()
    site.write(ROOT + "same", "goes on")
    site.in_sync()
    same(site.stop(), 0)
    lose_primary(site, catalog=True)
    site.knarr("recover")
    site.start()
    clients_read(site, {**expected, b"same": b"goes on"})
    same(set(tree(site.path("data/viking/default/resources"))), set(expected))
    site.in_sync()
    same(site.stop(), 0)

"""On another machine, the server's user has another number, and the old one may belong to somebody else. One command mends a whole disk."""

import os
import re
import subprocess

import pytest

from support import backup, health, needs_root, until

SERVICE, OTHER_SERVICE, UNKNOWN, NOBODY = 2, 1, 65000, 65534
TREES = {"backup": "mnt/b1", "worker": "mnt/b1", "versions": "mnt/b1/.knarr-prior", "contents": "mnt/b1/*/ mnt/b1/.knarr-*",
         "primary": "mnt/big", "workspace": "data"}
QUICK = [("backup", SERVICE, OTHER_SERVICE, "go="), ("worker", SERVICE, OTHER_SERVICE, "go+rX"), ("primary", NOBODY, 0, "go+rX")]
ALL = [(tree, *rest) for tree in TREES for rest in ((SERVICE, OTHER_SERVICE, "go="), (SERVICE, OTHER_SERVICE, "go+rX"), (NOBODY, 0, "go+rX"),
                                                    (NOBODY, UNKNOWN, "go="))]


def set_up(site, user, has_worker):
    os.chown(site.directory, user, user)
    site.as_user = {"user": user, "group": user, "extra_groups": []}
    for name in "mnt/b1", "mnt/big":
        os.makedirs(site.path(name), 0o700)
        os.chown(site.path(name), user, user)
    items = [backup("b1", site.path("mnt/b1"), keep_days=30)]
    site.configure(site.workers.take(items) if has_worker else items, knarr={"primary_dir": site.path("mnt/big")})
    site.start()


def write_everywhere(site, text):
    return all([site.run("write", name, "--content", text).returncode == 0 for name in ("d/a", "e/a")])


def start_or_explain(site):
    """Return the refusal of the start, or None."""
    try:
        site.start()
    except AssertionError:
        site.stop()
        return site.logged().splitlines()[-1]


def remedy_in_status(site):
    write_everywhere(site, "third")
    return next((item["remedy"] for item in health.verdict(site)["items"] if "chown" in item["remedy"]), None)


@pytest.mark.parametrize("tree, user, owner, mode", [case if case in QUICK else pytest.param(*case, marks=pytest.mark.slow) for case in ALL])
def test_the_first_remedy_mends_a_whole_tree(site, tree, user, owner, mode):
    needs_root()
    set_up(site, user, tree == "worker")
    for text in "first", "second":
        assert write_everywhere(site, text)
        site.in_sync()
    assert site.stop() == 0
    subprocess.run("chown -R {0}:{0} {1} && chmod -R {2},go-w {1}".format(owner, TREES[tree], mode), shell=True, cwd=site.directory, check=True)
    remedy = start_or_explain(site) or until(lambda: remedy_in_status(site), "a remedy")
    assert ("on the worker's machine" in remedy) == (bool(site.workers.wanted) and "b1" in TREES[tree]), remedy
    subprocess.run(re.search(r"sudo (chown .*)", remedy)[1], shell=True, check=True)
    if not site.servers:
        site.start()
    site.knarr("backup", "retry")
    until(lambda: write_everywhere(site, "last"), "the primary takes writes")
    site.in_sync()
    health.ends_ok(site)
    assert subprocess.run(["find", "mnt/b1", "mnt/big", "data", "-uid", str(owner)], cwd=site.directory, capture_output=True).stdout == b""

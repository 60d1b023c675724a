"""keep_days and keep_months: their defaults, the commands that set them, and what the server shows of a worker's."""

import json
import re
import shlex
import subprocess

import pytest
from services import free_ports
from support import ROOT, backup, content_of, has, needs_no_worker, until
from support.workers import FAR, Worker


def listed(site, name):
    row, = (row for row in json.loads(site.knarr("backup", "list", "--json")) if row["name"] == name)
    return row["keep_days"], row["keep_months"]


def got(site, name):
    return tuple(int(site.knarr("config", "get", "backup.%s.%s" % (name, key))) for key in ("keep_days", "keep_months"))


def in_force(site, name):
    status = site.status(name)
    return status["keep_days"], status["keep_months"]


def test_a_backup_that_was_written_by_hand_keeps_deleted_files(site):
    site.configure([backup("disk", site.path("disk"), keep_days=None), {"name": "cache", "backend": "memory"}])
    site.start()
    site.write(ROOT + "papers/a", "precious", "--wait")
    site.in_sync()
    site.knarr("rm", "-r", "papers", "--wait")
    site.in_sync()
    site.knarr("restore", "papers")
    assert site.knarr("read", "papers/a") == "precious"
    assert got(site, "disk") == listed(site, "disk") == in_force(site, "disk") == (30, 12)
    assert got(site, "cache") == (0, 0)


def test_backup_add_takes_both_settings_and_a_reload_raises_the_months(site):
    needs_no_worker("these settings are the server's")
    site.configure([])
    site.start()
    for name, options, words, wanted in (
            ("usual", (), "for 30 days, or 12 months if they existed at the end of a month.", (30, 12)),
            ("short", ("--keep-days", "7"), "for 7 days.", (7, 0)),
            ("both", ("--keep-days", "1", "--keep-months", "1"), "for 1 day, or 1 month if", (1, 1)),
            ("long", ("--keep-days", "400"), "for 400 days.", (400, 12))):
        has(site.knarr("backup", "add", name, site.path(name), *options), words)
        assert got(site, name) == listed(site, name) == wanted
    site.knarr("config", "set", "backup.usual.keep_months", "24")
    until(lambda: in_force(site, "usual") == (30, 24), "the backup has opened with its new setting")

    before = content_of(site.conf)
    for options, words in ((("--keep-months", "1201"), "from 0 to 1200"), (("--keep-months", "1y"), "not a number"),
                           (("--keep-days", "-1"), "not a number"), (("--keep-days", "0", "--keep-months", "3"), "no months")):
        has(site.refused("backup", "add", "wrong", site.path("wrong"), *options, code=2), words)
    assert content_of(site.conf) == before


def test_a_worker_chooses_its_retention_when_it_joins_and_the_server_shows_it(site):
    needs_no_worker("the story joins its own")
    site.configure([])
    site.start()
    add = "backup", "add", "far", "--worker", "--host", "127.0.0.1", "--port", str(free_ports(1)[0])
    has(site.refused(*add, "--keep-days", "90", code=2), "--keep-days", "knarr-worker join LINE")
    join = "join", site.knarr(*add).strip(), "--config", "far.conf", "--dir", "far"
    assert listed(site, "far") == (None, None)
    has(site.refused("config", "get", "backup.far.keep_days"), "the worker must have connected")

    for wrong in ("--keep-days", "a year"), ("--keep-months", "1201"), ("--keep-days", "0", "--keep-months", "1"):
        site.knarr(*join, *wrong, name="knarr-worker", code=2)  # must not use up the line
    start = site.knarr(*join, "--keep-days", "90", "--keep-months", "36", name="knarr-worker").splitlines()[-1]
    site.knarr("--config", "far.conf", "--keep-days", "1", name="knarr-worker", code=2)
    site.servers.insert(0, subprocess.Popen(shlex.split(start), env=site.environment(), stdin=subprocess.DEVNULL,
                                            stdout=subprocess.PIPE, stderr=site.log))
    until(lambda: listed(site, "far") == (90, 36), "the worker has reported")
    assert got(site, "far") == in_force(site, "far") == (90, 36)
    assert re.search(r"far +remote +90 +36 ", site.knarr("backup", "list"))
    has(site.refused("config", "set", "backup.far.keep_months", "1"), "worker's configuration")
    site.stop()
    assert listed(site, "far") == (None, None)


def test_the_server_shows_that_a_worker_keeps_nothing(site):
    site.configure([FAR])
    site.start()
    assert listed(site, "far") == (None, None)
    Worker(site, backup=backup("far", site.path("far"), keep_days=0, keep_months=12))
    until(lambda: listed(site, "far") == (0, 0), "the worker has reported")


@pytest.mark.parametrize("settings, wanted", [({"keep_days": None}, (30, 12)), ({"keep_days": 7, "keep_months": 3}, (7, 3))])
def test_the_former_primary_gets_the_retention_of_the_promoted_backup(site, settings, wanted):
    needs_no_worker("a worker's backup is promoted on its own machine")
    site.configure([backup("new", site.path("new"), **settings)])
    site.start()
    site.in_sync()
    site.knarr("promote", "new", "--yes")
    assert got(site, "former-primary") == wanted

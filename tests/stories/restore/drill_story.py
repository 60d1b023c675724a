"""A drill with a name tests that backup alone."""

import json
import os
import subprocess
import time

import pytest

from proxy import Proxy
from support import ROOT, backup, has, until
from support.buckets import bucket, error, store
from support.encryption import configure as encrypt
from support.recovery import two
from support.redirects import ZIP, await_released, extensions, redirecting
from support.workers import FAR, Worker


def drill(site, name, code=0):
    """Return the files under each kind of note, apart from the advice about the root key."""
    notes = json.loads(site.knarr("drill", name, "--all", "--json", code=code))["notes"]
    return {kind: sorted(uri.removeprefix(ROOT) for uri in note["first"]) for kind, note in notes.items() if kind != "recovery"}


def fill_and_stop(site, *names):
    for name in names:
        site.write(name, "the content of " + name)
    site.in_sync()
    assert site.stop() == 0


def test_another_backup_does_not_stand_in_for_the_named_one(site):
    two(site)
    site.start()
    fill_and_stop(site, "kept", "lost")
    os.remove(site.path("c/default/resources/lost"))
    site.knarr("drill")
    assert drill(site, "c", code=1)["missing"] == ["lost"]
    has(site.knarr("recover", "--from", "c", "--to", site.path("out"), code=1), "missing (1)")

    os.rename(site.path("c"), site.path("unplugged"))
    assert drill(site, "b") == {}, "nor does a fault of another backup count"


def test_only_the_lag_of_the_named_backup_counts(site):
    two(site)
    site.start()
    site.write("early", "x", "--wait")
    site.knarr("backup", "pause", "c")
    site.write("late", "x", "--acks", "1")
    has(site.refused("drill", "c"), "'c' is paused, and lacks the last changes of 1 path")
    done = site.run("drill", "b")
    assert (done.returncode, done.stderr) == (0, b"")


@pytest.mark.parametrize("encrypts", [False, True])
def test_a_file_that_belongs_only_on_other_backups_is_listed_but_is_no_fault(site, encrypts):
    def configure(*excluded):
        encrypt(site, backup("b", site.path("b"), excludes=[extensions(*excluded)]),
                backup("c", site.path("c"), excludes=[extensions("tmp")]), on=encrypts)

    configure("zip", "tmp")
    site.start()
    fill_and_stop(site, "a.txt", "a.zip")
    assert drill(site, "b") == {"excluded": ["a.zip"]}
    site.start()
    fill_and_stop(site, "nowhere.tmp")
    assert drill(site, "b", code=1) == {"excluded": ["a.zip"], "missing": ["nowhere.tmp"]}
    configure("tmp")
    assert drill(site, "b", code=1)["missing"] == ["a.zip", "nowhere.tmp"]


def test_each_target_of_a_redirect_must_have_the_content_itself(site):
    redirecting(site, ZIP)
    site.write("a.zip", "redirected", "--wait")
    await_released(site, "a.zip")
    assert site.stop() == 0
    assert drill(site, "rest") == {"excluded": ["a.zip"]}
    subprocess.run("grep -rlZ ^redirected$ two | xargs -0 rm", shell=True, check=True, cwd=site.directory)
    assert drill(site, "one") == {}
    assert drill(site, "two", code=1)["missing"] == ["a.zip"]


@pytest.mark.slow
def test_a_worker_and_a_bucket_are_tested_alone_beside_a_server(site, service):
    site.configure([backup("home", site.path("home")), FAR, store(service)])
    site.start()
    Worker(site)
    site.write("a", "x", "--wait")
    for name in "far", "store":
        until(lambda: json.loads(site.run("drill", name, "--json").stdout or "{}").get("backups") == [name], "it supplies the file")
    os.remove(site.path("far/default/resources/a"))
    assert drill(site, "store") == {}
    assert drill(site, "far", code=1)["missing"] == ["a"]


@pytest.mark.slow
def test_a_drill_of_a_failing_bucket_ends(site):
    """The probes of the backup follow each other faster than the drill's request can fail."""
    def fail_slowly(ask):
        time.sleep(0.5)
        return error(403, "AccessDenied")

    with bucket(site) as service, Proxy(service) as proxy:
        site.configure([store(proxy)], sync_type="async")
        site.start()
        site.write("a", "x", "--wait")
        proxy.choose_fault = lambda method, path: fail_slowly
        site.write("b", "x")
        until(lambda: "backup_down" in site.logged(), "the bucket is down")
        has(site.refused("drill", "store"), "was not seen", "AccessDenied")

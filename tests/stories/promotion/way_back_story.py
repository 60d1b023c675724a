"""A former primary becomes a backup. It has no manifest, or one that its time as the primary has outdated."""

import contextlib
import os
import shutil
import signal

from support import backup, content_of, encryption, has, until
from support.former_primary import (AS_PRIMARY, AT_LAST, has_honest_history, is_clean, outdate_manifest, overtake,
                                    promote_and_stop, put, serves)
from support.promotion import stored
from support.redirects import extensions, rule
from support.versions import moment


@contextlib.contextmanager
def away(site, place):
    os.rename(site.path(place), site.path("drawer"))
    yield
    os.rename(site.path("drawer"), site.path(place))


def keeping(site):
    return backup("new", site.path("new"), keep_days=7)


def way_back(site):
    before, during = outdate_manifest(site)
    quiet = [name for name in AT_LAST if AT_LAST[name] == AS_PRIMARY[name]]
    inodes = [os.stat(stored(site, "new", name)).st_ino for name in quiet]
    with away(site, "new"):
        site.start()
        overtake(site)
    is_clean(site)
    assert [os.stat(stored(site, "new", name)).st_ino for name in quiet] == inodes, "no file was copied"
    has_honest_history(site, before, during)
    until(lambda: b"demoted" not in content_of(site.path("new/.knarr-place")), "the comparison has ended")
    assert site.stop() == 0
    shutil.rmtree(site.path("data"))
    site.knarr("recover")
    site.start()
    serves(site, AT_LAST)


def test_an_outdated_manifest_causes_no_alarm_and_its_history_returns_with_a_gap(site):
    site.configure([keeping(site)])
    way_back(site)


def test_an_outdated_manifest_with_encryption_causes_no_alarm(site):
    encryption.configure(site, keeping(site))
    way_back(site)


def test_clients_may_overtake_the_first_comparison_of_a_former_primary(site):
    site.configure([backup("new", site.path("new"))])
    site.start()
    put(site, AS_PRIMARY)
    promote_and_stop(site, "new")
    with away(site, "data/viking"):
        site.start()
        overtake(site)
    is_clean(site)


def test_a_file_that_has_got_a_new_key_on_the_primary_stays_a_version(site):
    """A new key changes the stored bytes, but neither size nor time."""
    encryption.begin(site, keeping(site))
    site.write("a", "first")
    before = moment(site)
    site.knarr("promote", "new", "--yes")
    site.knarr("key", "rotate")
    site.knarr("config", "apply", "--wait")
    promote_and_stop(site, "former-primary")
    with away(site, "new"):
        site.start()
        site.write("a", "second")
    is_clean(site)
    assert site.knarr("cat", "a", "--at", before) == "first"


def test_a_recovery_does_not_believe_an_outdated_manifest(site):
    site.configure([keeping(site)])
    _, during = outdate_manifest(site)
    shutil.rmtree(site.path("data"))
    has(site.refused("promote", "former-primary", "--yes"), "has just been the primary", "knarr recover --unlisted")
    has(site.refused("recover"), "has just been the primary", "knarr recover --unlisted")
    assert site.run("recover", "--at", during, "--to", site.path("out")).returncode == 1
    site.run("recover", "--unlisted")
    site.start()
    serves(site, AS_PRIMARY)
    is_clean(site)


def test_without_the_tombstones_the_history_does_not_claim_the_time_as_the_primary(site):
    """The catalog is lost while 'new' is the primary, so nothing tells of a file that came and went."""
    site.configure([keeping(site)])
    site.start()
    site.write("a", "x", "--wait")
    site.knarr("promote", "new", "--yes")
    site.write("brief", "x")
    during = moment(site)
    site.knarr("rm", "brief")
    site.in_sync()
    assert site.stop() == 0
    site.rebuild_catalog()
    site.start()
    site.knarr("promote", "former-primary", "--yes")
    is_clean(site)
    site.refused("restore", "--all", "--at", during, "--from", "former-primary", "--dry-run")


def test_a_compared_former_primary_keeps_its_history_through_a_lost_catalog(site):
    """The story puts the line `demoted` back, as if a crash had come just before the marker's renewal."""
    marker = site.path("data/viking/.knarr-place")
    site.configure([keeping(site)])
    site.start()
    site.write("a", "first", "--wait")
    promote_and_stop(site, "new")
    line, = [line for line in content_of(marker).splitlines(True) if line.startswith(b"demoted")]
    site.start()
    site.write("a", "second")
    before = moment(site)
    site.write("a", "third", "--wait")
    until(lambda: b"demoted" not in content_of(marker), "the comparison has ended")
    assert site.stop() == 0
    with open(marker, "ab") as file:
        file.write(line)
    site.rebuild_catalog()
    site.start()
    is_clean(site)
    assert site.knarr("cat", "a", "--at", before) == "second"


def test_the_first_recovery_point_of_an_accepted_former_primary_counts_at_once(site):
    site.configure([keeping(site)])
    site.start()
    site.write("a", "first", "--wait")
    promote_and_stop(site, "new")
    with away(site, "data/viking"):
        site.start()
        assert site.stop() == 0
    site.knarr("backup", "accept", "former-primary")
    site.start()
    site.knarr("wait")
    site.stop(signal.SIGKILL)
    shutil.rmtree(site.path("new"))
    shutil.rmtree(site.path("data/.knarr"))
    has(site.knarr("recover", "--consistent"), "a recovery point")
    site.start()
    assert site.knarr("cat", "a") == "first"


def test_a_redirected_file_that_was_not_released_yet_leaves_the_former_primary(site):
    """The story puts the file back, as if the promotion had come just before its release."""
    site.configure([backup("new", site.path("new")), backup("cold", site.path("cold"))],
                   agfs={"redirects": [rule(extensions("zip"), "cold")]})
    site.start()
    site.write("a.zip", "one")
    until(lambda: not os.path.exists(stored(site, "data/viking", "a.zip")), "the file has left the primary")
    promote_and_stop(site, "new")
    shutil.copy2(stored(site, "cold", "a.zip"), stored(site, "data/viking", "a.zip"))
    site.start()
    is_clean(site)
    assert not os.path.exists(stored(site, "data/viking", "a.zip"))
    assert site.knarr("cat", "a.zip") == "one"


def test_an_old_map_of_redirected_files_does_not_keep_its_directory_alive(site):
    site.configure([backup("new", site.path("new")), backup("cold", site.path("cold"))],
                   knarr={"checkpoint_interval_ms": 100}, agfs={"redirects": [rule(extensions("zip"), "cold")]})
    site.start()
    site.write("d/a.zip", "one")
    until(lambda: os.path.exists(stored(site, "data/viking", "d/.redirect.json")), "the directory has a map")
    site.knarr("promote", "new", "--yes")
    site.knarr("rm", "-r", "d")
    site.write("d", "a file")
    is_clean(site)

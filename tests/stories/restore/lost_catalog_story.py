"""The primary still has its files, but their catalog is lost or outdated. There is one way back: `knarr recover`."""

import glob
import os
import shutil
import signal

from support import ROOT, backup, content_of, has, replace, tree, until
from support.encryption import configure as encrypt
from support.places import put_back, start_is_refused
from support.redirects import await_released, clients_see, extensions, rule
from support.workers import FAR, Worker

PRIMARY = "data/viking/default/resources"


def begin(site, *names, is_encrypted=False, **contents):
    encrypt(site, *(backup(name, site.path(name)) for name in names), on=is_encrypted)
    site.start()
    for name, content in contents.items():
        site.write(ROOT + name, content)
    site.in_sync()


def lose_catalog(site):
    assert site.stop() == 0
    shutil.rmtree(site.path("data/.knarr"))


def ends_ok(site, **contents):
    site.start()
    site.in_sync()
    clients_see(site, **contents)
    site.knarr("verify", "--content")
    until(lambda: site.run("status", "--check").returncode == 0, "the status is OK")


def spoil(path):
    """Replace a file by junk that has its size and its time, and no checksums."""
    before = os.stat(path)
    replace(path, "#" * before.st_size)
    os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))


def test_a_start_without_a_catalog_refuses_so_no_junk_reaches_a_backup(site):
    begin(site, "b", a="good")
    lose_catalog(site)
    spoil(site.path(PRIMARY, "a"))
    for _ in range(2):
        start_is_refused(site, "catalog", "is lost", "knarr recover")
        has(site.refused("backup", "accept", "primary"), "knarr recover")
    has(site.knarr("doctor", code=1), "knarr recover")
    assert tree(site.path("b/default/resources")) == {b"a": b"good"}
    site.knarr("recover")
    ends_ok(site, a="good")
    assert glob.glob(site.path("b/.knarr-aside/*")) == []


def test_the_recovery_replaces_a_newer_file_that_cannot_be_decrypted(site):
    """Its time is new, as that of a later write would be."""
    begin(site, "b", is_encrypted=True, a="good")
    lose_catalog(site)
    replace(site.path(PRIMARY, "a"), "#" * 200)
    os.utime(site.path(PRIMARY, "a"), (2e9, 2e9))
    site.knarr("recover")
    ends_ok(site, a="good")


def write_only_to_the_primary(site):
    """The renamed file has an earlier time than the file that it replaces. Return the files."""
    site.knarr("backup", "pause", "b")
    site.write(ROOT + "a", "second")
    site.write(ROOT + "new", "new")
    site.knarr("mv", ROOT + "earlier", ROOT + "c")
    site.write(ROOT + "earlier", "again")
    return {"a": "second", "c": "backdated", "earlier": "again", "new": "new"}


def unreplicated(site, is_encrypted=False):
    begin(site, "b", is_encrypted=is_encrypted, earlier="backdated", a="first", c="first")
    contents = write_only_to_the_primary(site)
    lose_catalog(site)
    for _ in range(2):
        has(site.knarr("recover"), "unknown (4)")
    ends_ok(site, **contents)


def test_the_recovery_keeps_writes_that_no_backup_has_also_if_it_is_repeated(site):
    unreplicated(site)


def test_the_recovery_keeps_encrypted_writes_that_no_backup_has(site):
    unreplicated(site, is_encrypted=True)


def test_an_outdated_catalog_takes_the_same_way_back(site):
    begin(site, "b", earlier="backdated", a="first", c="first", gone="gone")
    assert site.stop() == 0
    shutil.copytree(site.path("data/.knarr"), site.path("older"), ignore=shutil.ignore_patterns("*.sock"))
    site.start()
    site.knarr("rm", ROOT + "gone")
    site.in_sync()
    contents = write_only_to_the_primary(site)
    assert site.stop() == 0
    put_back(site, "older", "data/.knarr")
    start_is_refused(site, "is older than the files", "knarr recover")
    site.knarr("recover")
    ends_ok(site, **contents)


def test_the_recovery_finds_a_file_that_is_redirected_to_a_worker(site):
    """Only catalog.db is gone, and the worker is not there at the start."""
    site.configure([FAR], agfs={"redirects": [rule(extensions("zip"), "far")]})
    site.start()
    worker = Worker(site)
    site.write(ROOT + "a.zip", "only", "--wait")
    await_released(site, "a.zip")
    worker.stop()
    assert site.stop() == 0
    for path in glob.glob(site.path("data/.knarr/catalog.db*")):
        os.remove(path)
    start_is_refused(site, "knarr recover")
    worker.start()
    site.knarr("recover")
    assert site.on_primary() == []
    ends_ok(site, **{"a.zip": "only"})


def test_a_redirected_file_gets_its_former_name_back_if_no_backup_has_got_the_rename(site):
    """The journal has survived, but only the catalog knew which content the renamed file has."""
    site.configure(agfs={"redirects": [rule(extensions("zip"), "b1")]}, knarr={"checkpoint_interval_ms": 3600000})
    site.start()
    site.write(ROOT + "a.zip", "only", "--wait")
    await_released(site, "a.zip")
    site.knarr("backup", "pause", "b1")
    site.knarr("mv", ROOT + "a.zip", ROOT + "b.zip")
    site.stop(signal.SIGKILL)
    for path in glob.glob(site.path("data/.knarr/catalog.db*")):
        os.remove(path)
    site.knarr("recover")
    ends_ok(site, **{"a.zip": "only"})


def test_a_backup_without_history_gets_the_writes_that_it_has_missed(site):
    """The backup is new only to the catalog, so it must not take all files for older ones."""
    site.configure([backup("b", site.path("b"), history=False)])
    site.start()
    for name, content in ("earlier", "backdated"), ("a", "first"), ("c", "first"):
        site.write(ROOT + name, content, "--wait")
    contents = write_only_to_the_primary(site)
    assert site.stop() == 0
    site.rebuild_catalog()
    ends_ok(site, **contents)
    for name, content in contents.items():
        assert content_of(site.path("b/default/resources", name)).decode() == content


def test_an_absent_backup_counts_until_the_operator_gives_it_up(site):
    """An empty mount point may stand for a good backup. Only the operator knows that it does not."""
    begin(site, "b", a="good")
    lose_catalog(site)
    os.rename(site.path("b"), site.path("away"))
    os.mkdir(site.path("b"))
    start_is_refused(site, "knarr recover")
    has(site.refused("recover"), "Is its disk mounted?", "knarr backup remove b --force")
    assert os.listdir(site.path("b")) == []
    site.knarr("backup", "remove", "b", "--force")
    site.start()
    clients_see(site, a="good")


def test_the_recovery_keeps_all_files_if_the_only_backup_is_new(site):
    """The backup died with the catalog, so its new disk has no manifest yet."""
    begin(site, "b", a="good")
    lose_catalog(site)
    shutil.rmtree(site.path("b"))
    site.knarr("backup", "accept", "b")
    has(site.run("recover").stdout.decode(), "unknown (1)")
    ends_ok(site, a="good")


def test_without_a_backup_that_keeps_a_manifest_the_start_imports_the_files(site):
    site.configure([{"name": "cache", "backend": "memory"}])
    site.start()
    site.write(ROOT + "a", "first")
    assert site.stop() == 0
    shutil.copytree(site.path("data/.knarr"), site.path("older"), ignore=shutil.ignore_patterns("*.sock"))
    shutil.rmtree(site.path("data/.knarr"))
    site.start()
    has(site.logged(), "catalog_lost")
    site.write(ROOT + "a", "second")
    assert site.stop() == 0
    put_back(site, "older", "data/.knarr")
    site.start()
    clients_see(site, a="second")
    assert os.path.exists(site.path("data/.knarr.old-1"))


def test_an_interrupted_first_start_is_no_lost_catalog(site):
    """The primary has its marker, and the catalog knows next to nothing yet."""
    site.configure()
    site.server_environment = {"KNARR_FAULT": "call=rename path=viking/.knarr-place when=1 do=kill-after"}
    assert site.spawn().wait() == -signal.SIGKILL
    site.server_environment = {}
    site.start()
    site.write(ROOT + "a", "good", "--wait")
    assert content_of(site.path("b1/default/resources/a")) == b"good"

#!/usr/bin/python3
"""A promotion after a loss: a backup becomes the primary in place, and its manifest vouches for its files."""

import contextlib
import fcntl
import os
import shutil
import signal

import paths  # noqa: F401
import encryption_story
from promote_story import FILES, backups, begin, fill, inodes, is_healthy, serves_files, stored, two_backups
from support import Site, backup, content_of, has, main, same, tree, until


def lose(site, what="data"):
    site.stop(signal.SIGKILL)
    shutil.rmtree(site.path(what))


def finish_manifests(site):
    """A clean stop brings the manifests up to date."""
    same(site.stop(), 0)
    site.start()


def takes_over(site):
    finish_manifests(site)
    before = inodes(site, "new", "usb")
    lose(site)
    for name in FILES:
        os.utime(stored(site, "new", name), ns=(1, os.stat(stored(site, "new", name)).st_mtime_ns))
    has(site.knarr("promote", "new", "--yes"), "the primary has 4 files", "Start the server")
    same([os.stat(stored(site, "new", name)).st_atime_ns for name in FILES], [1] * len(FILES), "no file was read")
    site.start()
    same(site.logged().count(" scanned "), 1, "only the first start scans the primary")
    same(backups(site), ["usb"])
    serves_files(site)
    has(site.knarr("ls", "viking://resources"), "hollow")
    site.write("later", "x", "--wait")
    is_healthy(site)
    same(inodes(site, "new", "usb"), before)
    site.knarr("drill")


def plain(site):
    begin(site)
    takes_over(site)


def encrypted(site):
    encryption_story.begin(site, *two_backups(site))
    fill(site)
    takes_over(site)


def lagging(site):
    """A log file was rotated, so the content of its new name lies at its old name."""
    begin(site)
    site.write("gone", "x", "--wait")
    site.knarr("backup", "pause", "new")
    site.knarr("rm", "gone")
    site.write("only-on-usb", "late")
    until(lambda: site.status("usb")["pending"] == 0, "usb has the file")
    site.knarr("backup", "pause", "usb")
    same(site.stop(), 0)
    shutil.rmtree(site.path("data/viking"))
    site.knarr("promote", "new", "--yes")
    site.start()
    same(site.knarr("cat", "only-on-usb"), "late")
    site.refused("cat", "gone")
    serves_files(site)


def renamed(site):
    site.configure([backup("new", site.path("new"))])
    site.start()
    old = os.urandom(200000)
    site.knarr("put", "-", "log", "--wait", stdin=old)
    site.in_sync()
    site.knarr("backup", "pause", "new")
    site.knarr("mv", "log", "log.1")
    site.write("log", "fresh")
    lose(site, "data/viking")
    has(site.knarr("promote", "new", "--yes"), "Your files now have no backup", "knarr backup add")
    site.start()
    same((site.knarr("cat", "log"), site.run("cat", "log.1").stdout == old), ("fresh", True))


def planted(site):
    begin(site)
    finish_manifests(site)
    lose(site)
    with open(stored(site, "new", "planted"), "w") as file, open(stored(site, "new", "a"), "w") as other:
        file.write("junk")
        other.write("other")
    os.unlink(stored(site, "new", "dir/b"))
    has(site.knarr("promote", "new", "--yes"), "aside (2)")
    site.start()
    site.refused("cat", "planted")
    serves_files(site)
    has(site.knarr("backup", "prune", "primary"), "planted")
    is_healthy(site)


def no_good_copy(site):
    site.configure([backup("new", site.path("new"))])
    site.start()
    fill(site)
    finish_manifests(site)
    lose(site)
    with open(stored(site, "new", "a"), "w") as file:
        file.write("other")
    has(site.knarr("promote", "new", "--yes", code=1), "missing (1)", "The primary is now at")
    site.start()
    site.refused("cat", "a")
    same(site.knarr("cat", "dir/b"), "second")


def unseen(site):
    begin(site)
    lose(site)
    os.rename(site.path("usb"), site.path("drawer"))
    before = content_of(site.conf), content_of(site.path("new/.knarr-place"))
    has(site.refused("promote", "new", "--yes"), "'usb' was not seen", "connect its disk", "--without usb")
    same((content_of(site.conf), content_of(site.path("new/.knarr-place"))), before)
    site.knarr("promote", "new", "--yes", "--without", "usb")
    os.rename(site.path("drawer"), site.path("usb"))
    site.start()
    is_healthy(site)


def sync_mode(site):
    site.configure([backup("new", site.path("new"))], sync_type="sync")
    site.start()
    fill(site)
    lose(site)
    has(site.refused("promote", "new", "--yes"), "knarr config set storage.agfs.backups.sync_type async")
    site.knarr("config", "set", "storage.agfs.backups.sync_type", "async")
    site.knarr("promote", "new", "--yes", "--dir", site.path("elsewhere"))
    site.start()
    serves_files(site)
    assert os.path.exists(site.path("elsewhere/.knarr/catalog.db")) and not os.path.exists(site.path("data"))


def no_manifest(site):
    begin(site)
    lose(site)
    shutil.rmtree(site.path("new/.knarr-manifest"))
    before = tree(site.path("new"))
    has(site.refused("promote", "new", "--yes"), "list of its files", "knarr recover")
    same(tree(site.path("new")), before)


def old_server(old):
    old.configure([backup("new", old.path("new"))])
    old.start()
    fill(old)
    os.mkdir(old.path("region"))
    with contextlib.closing(Site(old.programs, old.path("region"))) as site:
        site.configure([backup("new", old.path("new"))])
        has(site.refused("promote", "new", "--yes"), "still writes")
        old.stop(signal.SIGKILL)
        site.knarr("promote", "new", "--yes")
        site.start()
        site.write("a", "from the new server")
    old.start()
    until(lambda: "server_replaced" in old.logged(), "the old server meets the new primary")
    has(old.refused("write", "a", "--content", "stale"), "this server takes no changes")
    has(old.refused("backup", "accept", "new"), "is now the primary of another server")
    same(old.stop(), 0)
    old.refused("recover", "--from", "new")
    same(content_of(stored(old, "new", "a")), b"from the new server")


def locked_workspace(site):
    """We hold the lock as a server would that waits for its primary, or that systemd has just started again."""
    begin(site)
    lose(site, "data/viking")
    with open(site.path("data/.knarr/lock")) as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        has(site.refused("promote", "new", "--yes"), "does not answer", "stop the server")
        command = site.start_client("promote", "new", "--yes")
        until(lambda: len(os.listdir("/proc/%d/task" % command.pid)) > 1, "the command tries to connect")
    has(command.communicate()[0].decode(), "The primary is now at")


def killed(site):
    begin(site)
    lose(site)
    for step in "promotion_recorded", "promotion_fenced", "recovery_committed":
        done = site.run("promote", "new", "--yes", env={**site.environment(), "KNARR_FAULT": "call=point:%s do=kill" % step})
        same(done.returncode, 1, step)
        has(site.run(name="knarrd").stderr.decode(), "a promotion was interrupted", "knarr promote new --yes")
    site.knarr("promote", "new", "--yes")
    site.start()
    serves_files(site)
    is_healthy(site)


if __name__ == "__main__":
    main([("a backup takes over, and no file is read or moved", plain),
          ("the same with encryption", encrypted),
          ("missing changes come from another backup", lagging),
          ("a renamed file is found although its old name has new content", renamed),
          ("a file without a row is set aside, and wrong files are replaced", planted),
          ("a file without a good copy is reported, and not served", no_good_copy),
          ("an unseen backup needs --without", unseen),
          ("sync mode needs a remaining backup, and --dir names a new workspace", sync_mode),
          ("a backup without a manifest is refused", no_manifest),
          ("the old server takes no write once it meets the new primary", old_server),
          ("a server that does not answer must stop, and a failing start is no obstacle", locked_workspace),
          ("the same command goes on after a kill", killed)])

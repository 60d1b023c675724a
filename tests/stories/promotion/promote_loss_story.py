#!/usr/bin/python3
"""A promotion after a loss: a backup becomes the primary in place, and its manifest vouches for its files."""

import contextlib
import fcntl
import os
import shutil
import signal
import subprocess

import paths  # noqa: F401
import encryption_story
from promote_story import FILES, backups, begin, fill, inodes, is_healthy, serves_files, stored, two_backups
from support import Site, backup, content_of, has, main, needs_private_mounts, replace, same, tree, until


def lose(site, what="data"):
    site.stop(signal.SIGKILL)
    shutil.rmtree(site.path(what))


def finish_manifests(site):
    """A clean stop brings the manifests up to date."""
    same(site.stop(), 0)
    site.start()


def kill_at(site, step, *words):
    done = site.run("promote", *words, "--yes", env={**site.environment(), "KNARR_FAULT": "call=point:%s do=kill" % step})
    assert done.returncode in (1, -signal.SIGKILL), done


def refuses(site, words, *parts):
    """The command refuses, and changes neither the settings nor the backup."""
    def state():
        return content_of(site.conf), tree(site.path(words[0]))

    before = state()
    has(site.refused("promote", *words, "--yes"), *parts)
    same(state(), before)


@contextlib.contextmanager
def stranger(site):
    """Another server, which is stopped. Its backup is called "new", too."""
    os.mkdir(site.path("stranger"))
    with contextlib.closing(Site(site.programs, site.path("stranger"))) as other:
        other.configure([backup("new", other.path("new"))])
        other.start()
        other.write("theirs", "their data", "--wait")
        same(other.stop(), 0)
        yield other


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


def no_good_copy(site, is_killed=False):
    site.configure([backup("new", site.path("new"))])
    site.start()
    fill(site)
    finish_manifests(site)
    lose(site)
    with open(stored(site, "new", "a"), "w") as file:
        file.write("other")
    if is_killed:
        kill_at(site, "promotion_recovered", "new")
    has(site.knarr("promote", "new", "--yes", code=1), "Some files may be missing", "The primary is now at")
    has(content_of(site.path("data/.knarr/recovery.log")).decode(), "missing\tviking://resources/a\n")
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
    site.configure(two_backups(site), sync_type="sync")
    site.start()
    fill(site)
    lose(site)
    has(site.refused("promote", "new", "--yes", "--without", "usb"), "knarr config set storage.agfs.backups.sync_type async")
    site.knarr("config", "set", "storage.agfs.backups.sync_type", "async")
    has(site.knarr("promote", "new", "--yes", "--without", "usb", "--dir", site.path("elsewhere")),
        "The old primary at " + site.path("data/viking"))
    site.start()
    serves_files(site)
    assert os.path.exists(site.path("elsewhere/.knarr/catalog.db")) and not os.path.exists(site.path("data"))


def wrong_directory(site):
    begin(site)
    lose(site, "data/viking")
    refuses(site, ["new", "--dir", site.path("elsewhere")], "may have writes that no backup has", "Leave out --dir")
    shutil.rmtree(site.path("data"))
    with stranger(site) as other:
        refuses(site, ["new", "--dir", other.path("data")], "has a catalog already")
        other.start()


def wrong_disk(site):
    begin(site)
    lose(site, "data/viking")
    shutil.rmtree(site.path("new"))
    with stranger(site) as other:
        os.rename(other.path("new"), site.path("new"))
    refuses(site, ["new"], "Is the right disk mounted?")
    shutil.rmtree(site.path("data"))
    refuses(site, ["new"], "different servers wrote to 'new'", "and to 'usb'")


def stale_disk(site):
    """A disk has been in a drawer since before an earlier promotion."""
    site.configure([backup(name, site.path(name)) for name in ("new", "usb", "nas")])
    site.start()
    fill(site)
    for name in "new", "nas":
        site.knarr("backup", "pause", name)
    site.write("late", "only on usb")
    until(lambda: site.status("usb")["pending"] == 0, "usb has the file")
    same(site.stop(), 0)
    shutil.rmtree(site.path("data"))
    os.rename(site.path("usb"), site.path("drawer"))
    site.knarr("promote", "new", "--yes", "--without", "usb")
    site.start()
    site.write("a", "months of work")
    until(lambda: site.status("nas")["pending"] == 0, "nas has the file")
    lose(site)
    shutil.rmtree(site.path("new"))
    os.rename(site.path("drawer"), site.path("usb"))
    refuses(site, ["usb"], "and to 'nas'", "which may be newer")
    has(site.knarr("promote", "nas", "--yes", code=1), "'usb' has changes of another server")
    site.start()
    same(site.knarr("cat", "a"), "months of work")


def second_takeover(old):
    begin(old)
    lose(old)
    os.mkdir(old.path("region"))
    with contextlib.closing(Site(old.programs, old.path("region"))) as site:
        site.configure(two_backups(old))
        site.knarr("promote", "new", "--yes", "--without", "usb")
        refuses(old, ["usb"], "'new' has already become the primary", site.path("data"), "Use that server")


def shared_disk(site):
    begin(site)
    finish_manifests(site)
    lose(site)
    for name in "taxes.pdf", "Photos/wedding.jpg":
        os.makedirs(os.path.dirname(site.path("new", name)), exist_ok=True)
        replace(site.path("new", name), "the only copy")
        refuses(site, ["new"], name, "Move them away first")
        os.unlink(site.path("new", name))
    site.knarr("promote", "new", "--yes")


def small_disk(site):
    needs_private_mounts()
    os.mkdir(site.path("new"))
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=12m", "none", site.path("new")], check=True)
    try:
        begin(site)
        site.knarr("put", "-", "big", stdin=os.urandom(14 << 20))
        until(lambda: site.status("usb")["pending"] == 0, "usb has the file")
        finish_manifests(site)
        lose(site)
        has(site.refused("promote", "new", "--yes"), "has room for", "knarr recover")
        assert b"promoted" not in content_of(site.path("new/.knarr-place"))
    finally:
        subprocess.run(["umount", "-l", site.path("new")], check=True)


def another_way(*words):
    def story(site):
        begin(site)
        lose(site, "data/viking")
        kill_at(site, "promotion_fenced", "new")
        os.rename(site.path("new"), site.path("loose"))
        has(site.refused("promote", "new", "--yes"), "is not finished", "promote another one", "knarr recover")
        os.rename(site.path("loose"), site.path("new"))
        site.knarr(*words)
        site.start()
        serves_files(site)
        site.write("later", "x", "--wait")
        is_healthy(site)
    return story


def no_other_way(site):
    begin(site)
    lose(site)
    kill_at(site, "promotion_recovered", "new")
    for words in ["recover"], ["promote", "usb", "--yes"], ["backup", "accept", "primary"]:
        has(site.refused(*words), "To finish it: knarr promote new --yes")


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


def fenced_early(old):
    """The fence comes before the recovery, which may take long, and may be interrupted."""
    old.configure([backup("new", old.path("new"))])
    old.start()
    fill(old)
    old.stop(signal.SIGKILL)
    os.mkdir(old.path("region"))
    with contextlib.closing(Site(old.programs, old.path("region"))) as site:
        site.configure([backup("new", old.path("new"))])
        kill_at(site, "promotion_fenced", "new")
    old.start()
    until(lambda: "server_replaced" in old.logged(), "the old server meets the fence", 20)


def removed_directory(site):
    """The row of a missing file outlives the removal of its directory, and must not bring the directory back."""
    begin(site)
    site.knarr("mkdir", "gone", "--wait")
    for name in "new", "usb":
        site.knarr("backup", "pause", name)
    site.knarr("put", "-", "gone/missing", stdin=bytes(range(256)) * 8192)
    same(site.stop(), 0)
    shutil.rmtree(site.path("data/viking"))
    os.rename(site.path("usb"), site.path("drawer"))
    site.knarr("promote", "new", "--yes", "--without", "usb", code=1)
    site.start()
    site.knarr("rm", "-r", "gone")
    same(site.stop(), 0)

    shutil.rmtree(site.path("new"))
    os.rename(site.path("drawer"), site.path("usb"))
    site.run("promote", "usb", "--yes")
    site.start()
    serves_files(site)
    site.refused("stat", "gone")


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
        kill_at(site, step, "new")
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
          ("a repeated command still reports that file", lambda site: no_good_copy(site, is_killed=True)),
          ("an unseen backup needs --without", unseen),
          ("sync mode needs a remaining backup, and --dir names a new workspace", sync_mode),
          ("--dir neither drops a journal nor takes another server's catalog", wrong_directory),
          ("the disk of another server is refused", wrong_disk),
          ("a stale disk is refused if another backup has a later history", stale_disk),
          ("a backup that is a primary by now stops a second takeover", second_takeover),
          ("the owner's other files on the disk are not moved", shared_disk),
          ("a disk that is too small is refused before the fence", small_disk),
          ("a recovery may replace an unfinished promotion", another_way("recover")),
          ("so may the promotion of another backup", another_way("promote", "usb", "--yes")),
          ("but not once the backup has its new role", no_other_way),
          ("a backup without a manifest is refused", no_manifest),
          ("the old server takes no write once it meets the new primary", old_server),
          ("the old server is fenced before the recovery begins", fenced_early),
          ("a removed directory does not return for the sake of a missing file", removed_directory),
          ("a server that does not answer must stop, and a failing start is no obstacle", locked_workspace),
          ("the same command goes on after a kill", killed)])

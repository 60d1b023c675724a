#!/usr/bin/python3
"""Remedies run as printed: a shell gets each command of a real problem, and nothing else.

The shell does not have $OPENVIKING_CONFIG_FILE, and the name of ov.conf needs quotes.
"""

import os
import re
import shlex
import shutil
import subprocess

import paths  # noqa: F401
from folders_story import URI, folder, keeping, make
from health_support import ends_ok, expect
from support import TIMEOUT_SECONDS, backup, content_of, has, main, needs_root, same

COMMAND = re.compile(r"(?:^ +|: |[Rr]un |[Tt]hen )((?:sudo )?knarrd?(?: .*)?)$", re.M)  # ends with its line
SUDO = 'sudo() { env -u OPENVIKING_CONFIG_FILE SUDO_UID=1000 "$@"; }; '


def begin(site, *items, **more):
    site.conf = site.path("ann's settings.conf")
    site.configure(list(items) or None, **more)
    site.start()


def shell(site, line, code=0):
    environment = {name: value for name, value in site.environment().items() if name != "OPENVIKING_CONFIG_FILE"}
    ended = subprocess.run(["bash", "-c", SUDO + line], env=environment, cwd="/", stdin=subprocess.DEVNULL, text=True,
                           stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=TIMEOUT_SECONDS)
    assert code is None or ended.returncode == code, "%s\n%s" % (line, ended.stdout)
    return ended.stdout


def remedy(site, code, subject, status=None):
    """Wait for the problem, and return the commands of its remedy in the status."""
    expect(site, code, subject)
    text = shell(site, status or "knarr status --config " + shlex.quote(site.conf), code=None)
    return COMMAND.findall(re.search(r"\[%s\]\n((?:    .*\n)+)" % code, text)[1])


def pause(site):
    site.knarr("backup", "pause", "b1")
    site.write("viking://resources/a", "x")


def named_server(site):
    begin(site)
    for status in None, "knarr --endpoint %s status" % site.endpoint():
        pause(site)
        (resume,) = remedy(site, "pause_unsafe", "b1", status)
        shell(site, resume)
        ends_ok(site)


def with_sudo(site):
    """sudo drops the variable that has named ov.conf."""
    needs_root()
    begin(site)
    pause(site)
    (resume,) = remedy(site, "pause_unsafe", "b1", "sudo OPENVIKING_CONFIG_FILE=%s knarr status" % shlex.quote(site.conf))
    has(resume, "sudo knarr backup resume b1 --config")
    shell(site, resume)
    ends_ok(site)


def foreign_file(site):
    begin(site)
    site.write("viking://resources/a", "x", "--wait")
    site.steer("b1/default/resources/foreign", "x")
    site.knarr("verify", code=1)
    listing, removal = remedy(site, "files_unknown", "b1")
    has(shell(site, listing), "foreign", removal)
    shell(site, removal)
    ends_ok(site)


def lost_files(site):
    """One name looks like advice. Only the backup's copy of `fine` is lost, so `fine` must stay."""
    name = "note: knarr rm x"
    begin(site)
    for one in name, "missing", "fine":
        site.write("viking://resources/" + one, "x", "--wait")
        os.remove(site.path("b1/default/resources/" + one))
    rotten = site.path("data/viking/default/resources/" + name)
    before = os.stat(rotten)
    with open(rotten, "r+") as file:
        file.write("y")
    os.utime(rotten, ns=(before.st_atime_ns, before.st_mtime_ns))
    os.remove(site.path("data/viking/default/resources/missing"))
    knarr = "knarr --config %s " % shlex.quote(site.conf)
    for failing in "read " + shlex.quote(name + "/b"), "stat " + shlex.quote("no " + name):
        same(COMMAND.findall(shell(site, knarr + failing, code=1)), [])
    removals = re.findall(r"^ +(knarr rm .*)", shell(site, knarr + "verify --content --repair", code=1), re.M)
    for removal in removals:
        shell(site, removal)
    same(site.knarr("ls", "viking://resources").split(), ["fine"])
    site.knarr("wait")
    site.knarr("verify")


def backup_ahead(site):
    begin(site)
    site.write("viking://resources/a", "old", "--wait")
    same(site.stop(), 0)
    shutil.copytree(site.path("data"), site.path("snapshot"), ignore=shutil.ignore_patterns("*.sock"))
    site.start()
    site.write("viking://resources/a", "newer", "--wait")
    same(site.stop(), 0)
    shutil.rmtree(site.path("data"))
    os.rename(site.path("snapshot"), site.path("data"))
    site.start()
    assert "by itself" not in expect(site, "backup_down", "b1", "set back")
    recover, start, _ = remedy(site, "backup_down", "b1")
    same(site.stop(), 0)
    shell(site, recover)
    same(shlex.split(start), ["knarrd", "--config", site.conf])
    site.start()
    ends_ok(site, "files_set_aside")
    same(site.knarr("read", "a"), "newer")


def refused_start(site):
    begin(site)
    site.write("viking://resources/a", "x", "--wait")
    same(site.stop(), 0)
    shutil.rmtree(site.path("data/viking"))
    start, doctor = COMMAND.findall(shell(site, "knarr status --config " + shlex.quote(site.conf), code=None))[:2]
    recover, promote = COMMAND.findall(shell(site, start, code=1))
    has(shell(site, promote.replace("NAME", "b1"), code=None), "becomes the primary")
    has(shell(site, doctor, code=1), recover + "\n")
    shell(site, recover)
    site.start()
    same(site.knarr("read", "a"), "x")


def renamed_folder(site):
    make(site, {"a": b"x", "a.tmp": b"t"})
    begin(site, keeping(site), knarr=folder(site, exclude=["*.tmp"]))
    site.knarr("wait")
    for old, new in ("source", "Ann's $HOME, etc."), ("Ann's $HOME, etc.", "photos"):
        os.rename(site.path(old), site.path(new))
        (follow,) = remedy(site, "folder_unreadable", URI)
        shell(site, follow)
        site.steer(new + "/a", new)
        site.knarr("wait")
        ends_ok(site)
        same(site.knarr("read", URI + "/a"), new + "\n")
    assert "a.tmp" not in site.knarr("ls", URI)


def namesake_of_a_folder(site):
    make(site, {"a": b"x"})
    begin(site, keeping(site), knarr=folder(site))
    site.knarr("wait")
    os.rename(site.path("source"), site.path("unmounted"))
    namesake = site.path("other", URI.rsplit("/", 1)[1])
    os.makedirs(namesake)
    settings = content_of(site.conf)
    has(site.refused("folder", "add", namesake), "is the copy of " + site.path("source"))
    same(content_of(site.conf), settings)


def lost_folder(site):
    make(site, {"d/a": b"x"})
    begin(site, keeping(site), knarr=folder(site))
    site.knarr("wait")
    same(site.stop(), 0)
    shutil.rmtree(site.path("source"))
    site.start()
    shell(site, remedy(site, "folder_unreadable", URI)[0])
    ends_ok(site)
    same(content_of(site.path("source/d/a")), b"x")


def own_backup(site):
    """After a new installation, the owner first tries to add the old backup again."""
    begin(site, backup("usb", site.path("my disk")))
    site.write("viking://resources/a", "x", "--wait")
    same(site.stop(), 0)
    shutil.rmtree(site.path("data"))
    site.configure([])
    site.start()
    said = shell(site, "knarr backup add usb %s --config %s" % (shlex.quote(site.path("my disk")), shlex.quote(site.conf)), code=1)
    same(shlex.split(COMMAND.search(said)[1])[:4], ["knarr", "recover", "--location", site.path("my disk")])


main([
    ("a remedy repeats --config and --endpoint", named_server),
    ("a remedy has sudo if its reader came with sudo", with_sudo),
    ("a remedy that removes files lists them first, and then has --yes", foreign_file),
    ("a repair names the files that it cannot bring back, and no name becomes a command", lost_files),
    ("a backup that is ahead has a remedy of its own", backup_ahead),
    ("the status leads from a refused start to the recovery", refused_start),
    ("a renamed folder goes on with its copy and its excludes", renamed_folder),
    ("another directory with the same name does not take over a missing folder", namesake_of_a_folder),
    ("a lost folder comes back", lost_folder),
    ("backup add names the recovery from a lost server's backup", own_backup),
])

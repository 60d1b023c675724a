"""Root recovers or promotes, and other users have prepared the way. Nothing changes that is not knarr's."""

import os
import shutil
import signal
import stat
import subprocess

import pytest

from support import TIMEOUT_SECONDS, content_of, has, needs_root, replace
from support.disks import Hanging
from support.new_machine import RESOURCES, configure, copy_key, everything

ANN, NOBODY = 12345, 65534
WORKSPACE = ".knarr-unfinished"


def stopped_server(site, **more):
    needs_root()
    configure(site, **more)
    site.start()
    site.write("x", "x", "--wait")
    site.in_sync()
    assert site.stop() == 0
    os.chmod(site.directory, 0o755)


def directory(site, name, owner=0, mode=0o755):
    os.mkdir(site.path(name))
    os.chown(site.path(name), owner, owner)
    os.chmod(site.path(name), mode)
    return site.path(name)


def anns_link(site, name, target):
    os.symlink(site.path(target), site.path(name))
    os.lchown(site.path(name), ANN, ANN)


def owners(top):
    return {os.lstat(os.path.join(here, name)).st_uid for here, *names in os.walk(top) for name in [".", *names[1]]}


def can_read(user, path):
    return subprocess.run(["cat", path], user=user, group=user, extra_groups=[], capture_output=True).returncode == 0


# ---- recover --to ------------------------------------------------------------------------------

def test_to_follows_a_users_link_only_to_her_own_directory(site):
    stopped_server(site)
    directory(site, "ann", ANN)
    anns_link(site, "ann/trap", directory(site, "roots"))
    for path in "ann/trap", "ann/trap/new/deeper", "ann/../ann/trap/":
        has(site.refused("recover", "--to", path), "symbolic link")
    assert (os.listdir(site.path("roots")), stat.S_IMODE(os.stat(site.path("roots")).st_mode)) == ([], 0o755)
    anns_link(site, "ann/disk", directory(site, "anns", ANN))
    site.knarr("recover", "--to", "ann/disk/rescued")
    assert content_of(site.path("anns/rescued", RESOURCES, "x")) == b"x"


def test_a_users_link_does_not_pass_the_servers_backup_off_as_her_disk(site):
    stopped_server(site)
    directory(site, "ann", ANN)
    anns_link(site, "ann/disk", "a")
    has(site.refused("recover", "--location", "ann/disk", "--to", "ann/out"), "symbolic link")


def test_to_uses_no_workspace_that_a_user_has_prepared(site):
    """She can make one herself, make a link, or rename a directory that root has left with her."""
    stopped_server(site)
    before = everything(site.path("machine/data/viking"))
    for name in "own", "link", "renamed", "renamed_with_link":
        directory(site, name, ANN)
    directory(site, "own/" + WORKSPACE, ANN)
    anns_link(site, "own/" + WORKSPACE + "/viking", "machine/data/viking")
    anns_link(site, "link/" + WORKSPACE, "machine/data")
    os.makedirs(site.path("renamed", WORKSPACE, "roots"))
    os.makedirs(site.path("renamed_with_link", WORKSPACE, "delivered"))
    os.symlink(site.path("machine/data/viking"), site.path("renamed_with_link", WORKSPACE, "viking"))
    for name in "own", "link", "renamed", "renamed_with_link":
        has(site.refused("recover", "--to", name), "not from an earlier run", "name a new directory")
    assert everything(site.path("machine/data/viking")) == before
    assert os.listdir(site.path("renamed", WORKSPACE)) == ["roots"]


@pytest.mark.slow
@pytest.mark.parametrize("swapped", ["ann/out", "ann/out/" + WORKSPACE])
def test_to_ignores_a_link_that_appears_while_it_runs(site, swapped):
    """We stop the command as soon as it has a workspace. Ann then moves that away, and leaves a link."""
    stopped_server(site)
    directory(site, "ann", ANN)
    directory(site, "ann/out", ANN)
    os.makedirs(site.path("roots", WORKSPACE))
    before = everything(site.path("roots"))
    command = site.start_client("recover", "--to", "ann/out")
    while command.poll() is None and not os.path.exists(site.path("ann/out", WORKSPACE, "delivered")):
        pass
    command.send_signal(signal.SIGSTOP)
    if os.path.exists(site.path(swapped)):  # else the command was quicker
        os.rename(site.path(swapped), site.path(swapped + ".moved"))
        anns_link(site, swapped, "roots")
    command.send_signal(signal.SIGCONT)
    command.wait(TIMEOUT_SECONDS)
    assert everything(site.path("roots")) == before
    assert content_of(site.path("ann/out.moved" if swapped == "ann/out" else "ann/out", RESOURCES, "x")) == b"x"


def test_to_closes_its_directory_to_all_but_the_owner_and_goes_on_there(site):
    stopped_server(site, encrypts=True)
    out = directory(site, "out", ANN)
    os.rename(site.path("a", RESOURCES, "x"), site.path("hidden"))
    has(site.refused("recover", "--to", out), "repeat the command")
    assert stat.S_IMODE(os.stat(out).st_mode) == 0o700
    os.chmod(out, 0o755)
    os.rename(site.path("hidden"), site.path("a", RESOURCES, "x"))
    site.knarr("recover", "--to", out)
    assert [can_read(user, os.path.join(out, RESOURCES, "x")) for user in (ANN, NOBODY)] == [True, False]


@pytest.mark.parametrize("path", [(), ("viking://resources/x",)])
def test_to_closes_the_accounts_if_the_directory_is_not_the_users_to_close(site, path):
    stopped_server(site, encrypts=True)
    subprocess.run(["chown", "-R", str(ANN), site.directory], check=True)
    out = directory(site, "disk", mode=0o777)
    done = site.run("recover", *path, "--to", out, user=ANN, group=ANN, extra_groups=[])
    assert (done.returncode, b"warning" in done.stderr) == (0, False), done.stderr
    assert [can_read(user, os.path.join(out, RESOURCES, "x")) for user in (ANN, NOBODY)] == [True, False]


def test_to_leaves_the_mode_of_a_directory_that_it_refuses(site):
    stopped_server(site)
    replace(os.path.join(directory(site, "used"), "file"), "mine")
    has(site.refused("recover", "--to", "used"), "has files")
    assert (os.listdir(site.path("used")), stat.S_IMODE(os.stat(site.path("used")).st_mode)) == (["file"], 0o755)


@pytest.mark.slow
def test_to_works_on_a_disk_that_gives_all_files_to_one_user(site):
    stopped_server(site)
    with Hanging(site, "--force-user=%d" % ANN, "--perms=a+rwX"):
        done = site.run("recover", "--to", "disk/out")
        assert done.returncode == 0, done.stderr
        has(done.stderr.decode(), "other users can read")
        assert (os.listdir(site.path("disk/out")), content_of(site.path("disk/out", RESOURCES, "x"))) == (["default"], b"x")


# ---- a new machine -----------------------------------------------------------------------------

def lost_machine(site):
    """Ann has brought the backup's disk, and the new server will run as nobody."""
    stopped_server(site)
    key = copy_key(site)
    shutil.rmtree(site.path("machine"))
    subprocess.run(["chown", "-R", "%d:%d" % (ANN, ANN), site.path("a")], check=True)
    return "--location", site.path("a"), "--key", key, "--dir", directory(site, "files", NOBODY)


@pytest.mark.parametrize("command", ["recover", "promote"])
def test_only_knarrs_part_of_a_shared_disk_gets_the_servers_user(site, command):
    words = lost_machine(site)
    hers = ["a/taxes", "a/taxes/user", "a/lost+found"]
    for name in hers:
        replace(os.path.join(directory(site, name, ANN), "file"), "hers")
        os.chown(site.path(name, "file"), ANN, ANN)
    anns_link(site, "a/default/link", "a/taxes")
    os.chmod(site.path("a", RESOURCES, "x"), 0o4755)
    if command == "recover":
        site.knarr("recover", *words)
    else:
        has(site.refused("promote", *words, "--yes"), "taxes", "Move them away")
    assert [owners(site.path(name)) for name in hers] == [{ANN}] * 3
    assert owners(site.path("a", RESOURCES)) == owners(site.path("a/.knarr-manifest")) == {NOBODY}
    assert not os.stat(site.path("a", RESOURCES, "x")).st_mode & stat.S_ISUID


def test_a_new_server_is_not_set_up_behind_a_users_link(site):
    words = lost_machine(site)[:-1]
    directory(site, "ann", ANN)
    anns_link(site, "ann/trap", directory(site, "roots"))
    before = everything(site.path("a"))
    for more in ("ann/trap/data",), ("files", "--config", "ann/trap/etc/ov.conf"):
        has(site.refused("recover", *words, *more), "symbolic link")
        has(site.refused("promote", *words, *more, "--yes"), "symbolic link")
    assert (os.listdir(site.path("roots")), everything(site.path("a"))) == ([], before)


def test_a_promotion_gives_no_other_directory_of_root_to_the_servers_user(site):
    stopped_server(site)
    subprocess.run(["chown", "-R", str(NOBODY), site.path("machine"), site.path("a")], check=True)
    shutil.rmtree(site.path("machine/data"))
    replace(os.path.join(directory(site, "used"), "file"), "root's")
    directory(site, "ann", ANN)
    anns_link(site, "ann/trap", directory(site, "roots"))
    has(site.refused("promote", "a", "--dir", "used", "--yes"), "Permission denied")
    has(site.refused("promote", "a", "--dir", "ann/trap/new", "--yes"), "symbolic link")
    assert (owners(site.path("used")), os.listdir(site.path("roots"))) == ({0}, [])
    site.knarr("promote", "a", "--dir", directory(site, "new_disk"), "--yes")
    assert owners(site.path("new_disk")) == {NOBODY}

"""A server whose settings and keys are mounted as Docker and Kubernetes mount them."""

import contextlib
import os
import shutil
import signal
import subprocess

import pytest

from support import content_of, has, needs_private_mounts, needs_root, replace, tree
from support.promotion import begin, is_healthy, serves_files

NOBODY = 65534


@contextlib.contextmanager
def mounted(source, target, options="rw"):
    needs_private_mounts()
    subprocess.run(["mount", "--bind", "-o", options, source, target], check=True)
    try:
        yield
    finally:
        subprocess.run(["umount", target], check=True)


def fill_volume(directory, files, mode=0o644, group=0):
    """Write files as Kubernetes does for a secret or a ConfigMap: each name is a link through the link ..data."""
    version = "..version-%s" % os.urandom(4).hex()
    os.makedirs(os.path.join(directory, version))
    os.symlink(version, os.path.join(directory, "..next"))
    for name, content in files.items():
        path = os.path.join(directory, version, name)
        replace(path, content)
        os.chown(path, 0, group)
        os.chmod(path, mode)
        with contextlib.suppress(FileExistsError):
            os.symlink("..data/" + name, os.path.join(directory, name))
    os.rename(os.path.join(directory, "..next"), os.path.join(directory, "..data"))


# ---- ov.conf -------------------------------------------------------------------------------------


def single_file(site):
    return mounted(site.conf, site.conf)


@contextlib.contextmanager
def link_to_single_file(site):
    os.rename(site.conf, site.path("real.conf"))
    os.symlink("real.conf", site.conf)
    with mounted(site.path("real.conf"), site.path("real.conf"), "ro"):
        yield


@contextlib.contextmanager
def config_map(site):
    fill_volume(site.path("map"), {"ov.conf": content_of(site.conf).decode()})
    os.remove(site.conf)
    os.symlink("map/ov.conf", site.conf)
    with mounted(site.path("map"), site.path("map"), "ro"):
        yield


def is_refused(site, *words):
    has(site.refused(*words), "this command must change " + site.conf, "Mount a writable directory")


@pytest.mark.parametrize("mount", [single_file, pytest.param(link_to_single_file, marks=pytest.mark.slow),
                                   pytest.param(config_map, marks=pytest.mark.slow)])
def test_a_promotion_after_a_loss_changes_nothing_unless_it_can_replace_the_settings(site, mount):
    begin(site)
    site.stop(signal.SIGKILL)
    shutil.rmtree(site.path("data"))
    before = tree(site.path("new")), content_of(site.path("new/.knarr-place"))
    with mount(site):
        is_refused(site, "promote", "new")
        is_refused(site, "promote", "new", "--yes")
        is_refused(site, "promote", "--location", site.path("new"), "--yes")
    assert (tree(site.path("new")), content_of(site.path("new/.knarr-place"))) == before
    assert not os.path.exists(site.path("data"))
    site.knarr("promote", "new", "--yes")
    site.start()
    serves_files(site)


def test_a_recovery_needs_no_change_of_the_settings(site):
    begin(site)
    assert site.stop() == 0
    shutil.rmtree(site.path("data"))
    with single_file(site):
        site.knarr("recover", "--location", site.path("new"))
        site.start()
        serves_files(site)


def test_commands_that_cannot_replace_the_settings_leave_a_running_server_alone(site):
    begin(site)
    with single_file(site):
        before = sorted(os.listdir(site.directory))
        is_refused(site, "promote", "new", "--yes")
        is_refused(site, "key", "encrypt")
        is_refused(site, "backup", "add", "third", site.path("third"))
        is_refused(site, "backup", "remove", "usb")
        is_refused(site, "openviking", "attach", site.conf)
        assert sorted(os.listdir(site.directory)) == before
    assert site.logged().count(" replayed ") == 1, "the server has not restarted"
    is_healthy(site)


def test_no_cluster_is_begun_with_settings_that_cannot_be_replaced(site):
    site.configure([])
    with single_file(site):
        is_refused(site, "cluster", "init", "a=127.0.0.1", "b=127.0.0.2", "c=127.0.0.3", "--node", "a", "--etcd", "http://127.0.0.1:1")


def test_a_promotion_changes_nothing_if_it_could_not_keep_the_owner_of_the_settings(site):
    """Root has copied ov.conf to a volume, and the pod's group may write both."""
    needs_root()
    site.run_as_nobody()
    begin(site)
    site.stop(signal.SIGKILL)
    shutil.rmtree(site.path("data"))
    os.chown(site.conf, 0, NOBODY)
    os.chmod(site.conf, 0o660)
    has(site.run("promote", "new", "--yes", **site.as_user).stderr.decode(), "cannot replace %s without sudo" % site.conf)
    assert not os.path.exists(site.path("data"))

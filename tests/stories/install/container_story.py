"""A server whose settings and keys are mounted as Docker and Kubernetes mount them."""

import contextlib
import os
import shutil
import signal
import subprocess

import pytest

from services import free_ports
from support import content_of, encryption, has, needs_private_mounts, needs_root, replace, tree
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


# ---- keys ----------------------------------------------------------------------------------------

FS_GROUP = 2000


def run_in_pod(site):
    """The server is not root, and has the pod's fsGroup as a further group."""
    needs_root()
    site.run_as_nobody()
    site.as_user["extra_groups"] = [FS_GROUP]


def in_pod(site, *words, code=0):
    environment = {name: value for name, value in site.environment().items() if name != "INVOCATION_ID"}  # no systemd
    done = site.run(*words, env=environment, **site.as_user)
    assert done.returncode == code, done
    return (done.stdout + done.stderr).decode()


@contextlib.contextmanager
def secret(site, files, mode=0o440):
    """Mount the files at keys/. The block gets a function that changes them."""
    def update(files, mode=0o440):
        fill_volume(site.path("secret"), files, mode, FS_GROUP)

    update(files, mode)
    os.makedirs(site.path("keys"), exist_ok=True)
    with mounted(site.path("secret"), site.path("keys"), "ro"):
        yield update


def new_key():
    return os.urandom(32).hex() + "\n"


def test_a_root_key_may_come_from_a_secret_unless_everybody_can_read_it(site):
    run_in_pod(site)
    encryption.configure(site)
    files = {"master.key": new_key()}
    with secret(site, files, 0o644) as update:
        for mode, problem in (0o644, "others could read the key file"), (0o400, "Permission denied"):
            update(files, mode)
            said = in_pod(site, "doctor", code=1)
            has(said, problem, "set defaultMode to 0440, and give the pod an fsGroup")
            assert "chmod" not in said and "sudo" not in said
        update(files)
        site.start()
        in_pod(site, "write", "a", "--content", encryption.SECRET, "--wait")
        assert site.knarr("cat", "a") == encryption.SECRET, "root is not in the pod's group"
        in_pod(site, "doctor")
        in_pod(site, "drill")


def test_a_service_that_only_sees_its_key_as_read_only_still_advises_chmod(site):
    encryption.configure(site)
    site.knarr("key", "init")
    os.chmod(site.path("keys/master.key"), 0o644)
    site.server_environment = {"INVOCATION_ID": "of-systemd"}
    with mounted(site.path("keys"), site.path("keys"), "ro"):
        assert site.spawn().wait() != 0
    has(site.logged(), "run: chmod 600")


@pytest.mark.slow
def test_a_root_key_in_a_secret_is_rotated_there_and_serves_a_recovery(site):
    run_in_pod(site)
    encryption.configure(site)
    old, new = new_key(), new_key()
    with secret(site, {"master.key": old}) as update:
        site.start()
        site.write("a", encryption.SECRET, "--wait")
        has(in_pod(site, "key", "rotate", code=1), "add the old key as a line to " + site.path("keys/master.key.retired"), "run knarr key encrypt")
        update({"master.key": new, "master.key.retired": old})
        has(in_pod(site, "key", "encrypt"), "Done.")
        site.in_sync()
        assert site.stop() == 0

        shutil.rmtree(site.path("data"))
        recover = "recover", "--location", site.path("sealed"), "--key", site.path("keys/master.key")
        update({"master.key": new})
        has(in_pod(site, *recover, code=1), "retired keys", "Copy that key to a writable directory")
        assert not os.path.exists(site.path("data"))
        update({"master.key": new, "master.key.retired": old})
        site.knarr(*recover)
        subprocess.run(["chown", "-R", str(NOBODY), "data", "sealed", "plain"], cwd=site.directory, check=True)
        site.start()
        assert site.knarr("cat", "a") == encryption.SECRET


def test_a_root_key_that_is_mounted_as_a_single_file_is_not_half_rotated(site):
    encryption.configure(site)
    site.knarr("key", "init")
    with mounted(site.path("keys/master.key"), site.path("keys/master.key")):
        has(site.refused("key", "rotate"), "it is mounted as a single file")
    assert os.listdir(site.path("keys")) == ["master.key"]


@pytest.mark.parametrize("owner, group, mode, advice", [
    (NOBODY, FS_GROUP, 0o660, None),  # what an fsGroup makes of the server's own key
    (NOBODY, FS_GROUP + 1, 0o640, "chmod 600 KEY"),
    (0, FS_GROUP, 0o644, "sudo chmod 640 KEY"),
    (0, 0, 0o644, "sudo chown nobody KEY && sudo chmod 600 KEY"),
])
def test_only_a_group_of_the_server_may_read_its_key(site, owner, group, mode, advice):
    run_in_pod(site)
    encryption.configure(site)
    in_pod(site, "key", "init")
    key = site.path("keys/master.key")
    os.chown(key, owner, group)
    os.chmod(key, mode)
    if advice:
        has(in_pod(site, "doctor", code=1), "run: " + advice.replace("KEY", key))
        subprocess.run(advice.replace("KEY", key).replace("sudo ", ""), shell=True, check=True)
    site.start()


def test_the_keys_for_remote_clients_may_come_from_a_secret(site):
    run_in_pod(site)
    port, = free_ports(1)
    site.configure(knarr={"endpoint": "tcp://127.0.0.1:%d" % port, "curve_dir": site.path("keys")})
    for name in "server", "laptop":
        site.knarr("access", "keygen", site.path(name))
    with secret(site, {name: content_of(site.path(name)).decode() for name in ("server", "server_secret", "laptop")}):
        site.start()
        site.knarr("--endpoint", "tcp://127.0.0.1:%d" % port, "--server-key", "server", "--client-key", "laptop", "ls")

"""docs/users/application.md, as an ordinary user follows it: with Docker, Compose, and boto3 from PyPI.

The image has the programs of this build, in the last stage of docker/Dockerfile. docker/rig tests the stages that compile them.
"""

import contextlib
import os
import re
import shutil
import subprocess
import sys
import sysconfig

import pytest

from services import free_ports
from support import LeftOut, document, needs_private_mounts, needs_root, project_path, registries, replace, until
from support.transcript import Shell, steps_of

sys.path.append(project_path("docker/harness"))
import engine  # noqa: E402

PAGE = document("docs/users/application.md").split("\n## With the Debian package")[0]  # package_story.py has the rest
NAME = "knarr-story-application"  # of the image and of the Compose project
PYTHON_SOURCES = "pyproject.toml", "setup.cfg", "client/python", "docs/reference/python.md"
NOBODY = 65534


@contextlib.contextmanager
def shared_mount(directory):
    """A volume with rslave must lie in a shared mount, as all mounts are under systemd."""
    os.makedirs(directory)
    subprocess.run(["mount", "-t", "tmpfs", "-o", "mode=755", "--make-shared", "none", directory], check=True)
    try:
        yield
    finally:
        subprocess.run(["umount", "--lazy", directory], check=True)


@contextlib.contextmanager
def docker_with_image(site):
    needs_root()
    if not shutil.which("dpkg-query"):
        raise LeftOut("the image is made of Debian's packages")
    is_private = shutil.which("docker") and not engine.answers()
    if is_private:  # a running engine would not see private mounts
        needs_private_mounts()
    stage = re.search(r"(?s)FROM scratch AS program\n.*?\n\n", document("docker/Dockerfile"))[0]
    with shared_mount(site.path("ann/mnt")), contextlib.ExitStack() as stack:
        try:
            stack.enter_context(engine.engine())
        except engine.Unable as reason:
            raise LeftOut(str(reason)) from None
        if is_private:
            os.chmod(os.path.dirname(docker_socket()), 0o711)
        # The image gets Debian's libraries, even if this machine prefers those of a newer compiler.
        engine.must("env", "LD_LIBRARY_PATH=/lib/" + sysconfig.get_config_var("MULTIARCH"),
                    project_path("docker/collect"), site.programs, site.path("image"))
        shutil.make_archive(site.path("context/image"), "tar", site.path("image"))  # a context's files would lose their owners
        replace(site.path("context/Dockerfile"), stage.replace("COPY --from=build /image", "ADD image.tar"))
        engine.must("docker", "build", "-t", NAME, site.path("context"), env={"DOCKER_BUILDKIT": "0", **os.environ})
        stack.callback(engine.run, "docker", "image", "rm", NAME)
        yield


def docker_socket():
    return os.environ.get("DOCKER_HOST", "/var/run/docker.sock").removeprefix("unix://")


def shell_of_ann(site):
    """She is in Docker's group, and has a copy of the sources, because pip builds there."""
    for directory in "ann/application", "ann/knarr", "ann/mnt/usb":
        os.makedirs(site.path(directory))
    subprocess.run(["cp", "-r", "--parents", *PYTHON_SOURCES, site.path("ann/knarr")], cwd=project_path(), check=True)
    user = {}
    if os.geteuid() == 0:
        subprocess.run(["chown", "-R", "%d:%d" % (NOBODY, NOBODY), site.path("ann")], check=True)
        user = {"user": NOBODY, "group": NOBODY, "extra_groups": [os.stat(docker_socket()).st_gid]}
    stand_ins = {"image: knarr": "image: " + NAME, "/mnt": site.path("ann/mnt"), "sudo install": "install",
                 "127.0.0.1:9000": "127.0.0.1:%d" % free_ports(1)[0]}
    if engine.run("docker", "compose", "version").returncode != 0:
        stand_ins["docker compose"] = "docker-compose"
    environment = {**os.environ, "HOME": site.path("ann"), "PATH": "/usr/bin:/bin:/usr/local/bin", "COMPOSE_PROJECT_NAME": NAME}
    return Shell(["bash"], stand_ins, cwd=site.path("ann/application"), env=environment, umask=0o022, **user)


@pytest.fixture
def shell(site):
    if not registries.boto3(site.directory):
        raise LeftOut("needs PyPI")
    with docker_with_image(site), shell_of_ann(site) as shell:
        try:
            yield shell
        finally:
            print(shell.run("docker compose logs --tail 30; cat changes.log; docker compose down")[1])


def test_the_page_leads_from_a_compose_file_to_a_follower_and_through_a_recovery(shell):
    def await_log(*lines):
        until(lambda: shell.run("cat changes.log")[1].splitlines()[-len(lines):] == list(lines), "the follower prints %s" % (lines,))

    def follow():
        shell.run(".venv/bin/python follow.py >changes.log &")

    def upload():
        until(lambda: shell.run(".venv/bin/python upload.py") == (0, "b'hello\\n'\n"), "the application's key works")

    shell.compare(PAGE)
    upload()
    follow()
    await_log("file 2026/welcome.txt", "file 2026/hello.txt")  # it has begun again

    shell.run("kill %%; wait; docker compose exec -T knarr knarr rm s3://photos/2026/welcome.txt; docker compose restart")
    follow()
    await_log("removed 2026/welcome.txt")

    health = "docker inspect --format '{{.State.Health.Status}}' $(docker compose ps -q)"
    until(lambda: shell.run(health)[1] == "healthy\n", "Docker calls the server healthy")
    assert shell.run("stat -c %a .env app.env run")[1].split() == ["600", "600", "700"]
    shell.run("docker compose stop; mv /mnt/usb/knarr /mnt/usb/unplugged; docker compose start")
    until(lambda: "UNHEALTHY" in shell.run("docker compose exec -T knarr knarr status --check --max-lag 1h")[1], "the check fails")


# ---- a disk that comes late, as install.md describes it ------------------------------------------


class Disk:
    """The disk for /mnt/usb, with a directory that belongs to the container's user."""

    def __init__(self, site, directory, owner):
        self.files, self.place = site.path("stick"), site.path("ann/mnt/usb")
        self.backup = os.path.join(self.files, directory)
        os.makedirs(self.backup)
        os.chmod(self.files, 0o755)
        os.chown(self.backup, owner, owner)
        os.chown(self.place, 0, 0)

    def mount(self):
        subprocess.run(["mount", "--bind", self.files, self.place], check=True)

    def unmount(self):
        subprocess.run(["umount", self.place], check=True)


@pytest.fixture
def ann(site):
    with docker_with_image(site), shell_of_ann(site) as shell:
        try:
            yield shell
        finally:
            print(shell.run("docker compose logs --tail 30; docker compose down --volumes")[1])


def must(shell, command):
    status, output = shell.run(command)
    assert status == 0, output


def write(shell, name):
    until(lambda: shell.run("docker compose exec -T knarr knarr write %s --content x" % name)[0] == 0, "the server takes " + name)


def await_copy(disk, name):
    until(lambda: os.path.exists(os.path.join(disk.backup, "default/resources", name)), "the disk has " + name)


def catches_up(shell, disk, name):
    write(shell, name)
    until(lambda: "Is the disk mounted?" in shell.run("docker compose exec -T knarr knarr status")[1], "the disk is missed")
    assert os.listdir(disk.place) == []
    disk.mount()
    await_copy(disk, name)


def boots_without(shell, disk):
    write(shell, "first")
    await_copy(disk, "first")
    must(shell, "docker compose stop")
    disk.unmount()
    must(shell, "docker compose start")
    catches_up(shell, disk, "late")


def test_the_page_finds_a_late_disk_and_lets_go_of_it_with_the_directory_above(site, ann):
    disk = Disk(site, "knarr", NOBODY)
    disk.mount()
    for step in steps_of(PAGE.partition("## A key")[0]):
        ann.take(step)
    boots_without(ann, disk)

    must(ann, "sed -i 's|/mnt/usb:/mnt/usb:rslave|/mnt:/mnt:rslave|' compose.yaml && docker compose up -d")
    write(ann, "before")
    await_copy(disk, "before")
    must(ann, "docker compose exec -T knarr knarr backup pause disk")
    disk.unmount()
    must(ann, "docker compose exec -T knarr knarr backup resume disk")
    catches_up(ann, disk, "swapped")


def test_the_example_with_a_worker_finds_a_late_disk(site, ann):
    settings = re.findall(r"`(KNARR_DISK\w*=[^`]+)`", document("docs/users/install.md"))
    shutil.copy(project_path("packaging/examples/backups/compose.yaml"), site.path("ann/application"))
    disk = Disk(site, "backup", 1934)
    disk.mount()
    must(ann, "export KNARR_IMAGE=%s KNARR_PORT=%d KNARR_ROOT_KEY=secret S3_SECRET_KEY=another-secret %s" % (
        NAME, free_ports(1)[0], " ".join(settings)))
    must(ann, "docker compose up -d --no-build")
    boots_without(ann, disk)

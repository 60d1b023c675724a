"""engine - Docker, and images in it.

A running engine is used.  Otherwise the `with` runs a private engine in a temporary directory, without
changes to this machine's firewall.  Where no registry can be reached, the
base image is made by debootstrap.
"""

import contextlib
import os
import shutil
import subprocess
import tempfile
import time

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
BASE = "debian:bookworm-slim"
OWN_BASE = "knarr-rig/debian"
STAGES = {"packages": "knarr-rig/packages", "build": "knarr-rig/build", "build-tools": "knarr-rig/build-tools",
          "tools": "knarr-rig/tools", "knarr": "knarr-rig/knarr", "cluster-tools": "knarr-rig/cluster-tools",
          "cluster-store": "knarr-rig/cluster-store"}
START_SECONDS = 60
PULL_SECONDS = 60


class Unable(Exception):
    """This machine cannot run the rig. The message has the reason."""


def run(*words, **more):
    return subprocess.run(words, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                          **more)


def must(*words, **more):
    done = run(*words, **more)
    if done.returncode != 0:
        raise RuntimeError("%s:\n%s" % (" ".join(words), done.stdout[-4000:]))
    return done.stdout


def answers():
    return run("docker", "version").returncode == 0


@contextlib.contextmanager
def engine(is_to_stay=False):
    if not shutil.which("docker"):
        raise Unable("there is no docker; Debian has it as docker.io and docker-compose")
    if answers():
        yield
        return
    if is_to_stay:
        raise Unable("no Docker engine answers, and one that is started here ends with this program")
    if os.geteuid() != 0 or not shutil.which("dockerd"):
        raise Unable("no Docker engine answers, and only root can start one, with dockerd installed:\n" +
                     run("docker", "version").stdout)
    directory = tempfile.mkdtemp(prefix="knarr-rig-")
    with open(os.path.join(directory, "log"), "w+") as log:
        os.environ["DOCKER_HOST"] = "unix://%s/socket" % directory
        daemon = subprocess.Popen(
            ["setpriv", "--pdeathsig", "TERM", "dockerd", "--data-root", directory + "/data", "--exec-root", directory + "/exec", "--pidfile",
             directory + "/pid", "--host", os.environ["DOCKER_HOST"], "--bridge=none", "--iptables=false",
             "--ip6tables=false", "--ip-forward=false", "--ip-masq=false"], stdin=subprocess.DEVNULL, stdout=log, stderr=log,
            start_new_session=True)
        try:
            end = time.monotonic() + START_SECONDS
            while not answers():
                if daemon.poll() is not None or time.monotonic() > end:
                    log.seek(0)
                    raise Unable("no Docker engine can be started here:\n" + log.read()[-2000:])
                time.sleep(0.1)
            yield
        finally:
            daemon.terminate()
            daemon.wait()
            run("umount", directory + "/exec/netns/default")  # which it leaves behind
            del os.environ["DOCKER_HOST"]
            shutil.rmtree(directory)


# ---- images -----------------------------------------------------------------------------------------------

def has_image(name):
    return run("docker", "image", "inspect", name).returncode == 0


def pull():
    """Pull the base image under the rig's own name, so that the cleanup removes the image. Return true on success."""
    try:
        return run("docker", "pull", BASE, timeout=PULL_SECONDS).returncode == 0 and \
            run("docker", "tag", BASE, OWN_BASE).returncode == 0 and \
            run("docker", "image", "rm", BASE).returncode == 0
    except subprocess.TimeoutExpired:
        return False


def base():
    """Return the name of the base image. Pull or build the image if necessary."""
    for name in (BASE, OWN_BASE):
        if has_image(name):
            return name
    if pull():
        return OWN_BASE
    if os.geteuid() != 0 or not shutil.which("debootstrap"):
        raise Unable("no registry has %s for us, and only root can make one, with debootstrap installed" % BASE)
    bootstrap()
    return OWN_BASE


def bootstrap():
    """Build the base image with debootstrap, on a tmpfs: dpkg syncs each file."""
    mirror = run("apt-get", "indextargets", "--format", "$(REPO_URI)", "Created-By: Packages", "Codename: bookworm",
                 "Origin: Debian").stdout.split("\n")[0]
    with tempfile.TemporaryDirectory(prefix="knarr-rig-") as directory:
        must("unshare", "--mount", "sh", "-euc", """
mount -t tmpfs none "$1"
debootstrap --variant=minbase bookworm "$1/root" $2
. "$4/cmake/packages.sh"
packages_prepare_root "$1/root"
rm -rf "$1"/root/var/cache/apt/archives/*.deb
echo force-unsafe-io >"$1/root/etc/dpkg/dpkg.cfg.d/unsafe-io"
tar -C "$1/root" -c . | docker import - "$3"
""", "sh", directory, mirror, OWN_BASE, ROOT)


def build_stage(stage, image):
    proxies = [word for name in ("http_proxy", "https_proxy") if name in os.environ for word in ("--build-arg", name)]
    file = "packaging/examples/cluster/Dockerfile" if stage.startswith("cluster-") else "docker/Dockerfile"
    must("docker", "build", "--network", "host", "--build-arg", "BASE=" + base(), *proxies, "--target", stage, "-t", image,
         "-f", os.path.join(ROOT, file), ROOT, env={"DOCKER_BUILDKIT": "0", **os.environ})


def build():
    """Build all stages. Each stage gets a name, so that the cleanup can remove its image."""
    for stage, image in STAGES.items():
        print("   ", stage, flush=True)
        build_stage(stage, image)


def remove_images():
    run("docker", "image", "rm", *STAGES.values(), OWN_BASE)

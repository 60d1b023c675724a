"""machine - a bare Debian with systemd as process 1 of its own namespaces; it starts within a second.

    with Machine(directory, package) as machine:
        machine.output_of("systemctl", "is-active", "knarr")

The files are an overlay in memory over a bare root, which is made once and kept in `directory`.  Packages come from where
this machine has its own.  All that runs inside ends with this program, however that ends.
"""

import contextlib
import ctypes
import itertools
import os
import shutil
import subprocess
import tempfile

from support import LeftOut, project_path
from support.processes import children

TIMEOUT_SECONDS = 240

# Arguments: the bare root, the package, a cgroup's name, BOOT, more packages, the command that enters the network.
# Mounts and what they hold end with the namespace.
PREPARE = """
mount -t tmpfs none /mnt
mkdir /mnt/upper /mnt/work /mnt/root /mnt/cgroups
mount -t overlay -o "lowerdir=$1,upperdir=/mnt/upper,workdir=/mnt/work" none /mnt/root
case $2 in
    *.deb) cp "$2" /mnt/root/knarr.deb && package=/knarr.deb ;;
    *) cp "$2" /mnt/root/ && package= ;; # the static archive
esac
cp /etc/resolv.conf /mnt/root/etc/
echo "127.0.0.1 localhost" >>/mnt/root/etc/hosts
ln -s /dev/null /mnt/root/etc/systemd/system/systemd-modules-load.service # fails in a namespace on Debian 13
mount -t proc none /mnt/root/proc
chroot /mnt/root apt-get -q -y --no-install-recommends install $package $5
umount /mnt/root/proc
mount -t cgroup2 none /mnt/cgroups
mkdir "/mnt/cgroups/$3"
echo $$ >"/mnt/cgroups/$3/cgroup.procs"
exec setpriv --pdeathsig KILL $6 unshare --pid --fork --kill-child --mount --uts --ipc --cgroup sh -euc "$4"
"""

BOOT = """
cd /mnt/root
mount -t proc none proc
mount -t sysfs -o ro none sys
mount -t cgroup2 none sys/fs/cgroup
mount -t tmpfs -o mode=755 none run
mount -t tmpfs -o mode=755 none dev
for device in null zero full random urandom tty; do
    : >dev/$device
    mount --bind /dev/$device dev/$device
done
mkdir dev/pts dev/shm
mount -t devpts -o newinstance,ptmxmode=666 none dev/pts
ln -s pts/ptmx dev/ptmx
mkdir old
pivot_root . old
umount -l /old
rmdir /old
mount --make-rshared / # as on a real machine: services see what is mounted later
exec env -i container=knarr-test /sbin/init </dev/null
"""


# Arguments: the bare root, the sources, the script for the inside.  Mounts and processes end with the namespaces.
ENTER = """
mount -t tmpfs none /mnt
mkdir /mnt/upper /mnt/work /mnt/root
mount -t overlay -o "lowerdir=$1,upperdir=/mnt/upper,workdir=/mnt/work" none /mnt/root
mkdir /mnt/root/knarr
tar -C "$2" --exclude=./build --exclude=./.git -c . | tar -C /mnt/root/knarr -x
cp /etc/resolv.conf /etc/hosts /mnt/root/etc/
. "$2/cmake/packages.sh"
packages_prepare_root /mnt/root
mount -t proc none /mnt/root/proc
mount --rbind /dev /mnt/root/dev
exec chroot /mnt/root env -i PATH=/usr/sbin:/usr/bin ${http_proxy:+"http_proxy=$http_proxy"} \\
    ${https_proxy:+"https_proxy=$https_proxy"} sh -euc "$3"
"""

ORDINARY_USER = """
apt-get -qq update
DEBIAN_FRONTEND=noninteractive apt-get -qq -y --no-install-recommends install sudo >/dev/null
printf 'Defaults env_keep += http_proxy\\nann ALL=NOPASSWD: ALL\\n' >/etc/sudoers.d/ann
useradd --create-home ann
chown -R ann /knarr
"""

NUMBERS = itertools.count()  # of this program's machines


def bare_root(directory, release="bookworm"):
    """Return the directory of a bare Debian. The first call creates the directory atomically."""
    root = os.path.join(directory, "root")
    if os.path.isdir(root):
        return root
    mirror = subprocess.run(
        ["apt-get", "indextargets", "--format", "$(REPO_URI)", "Created-By: Packages", "Label: Debian"],
        capture_output=True, text=True).stdout.split("\n")[0]
    shutil.rmtree(root + ".new", ignore_errors=True)
    os.makedirs(root + ".new")
    done = subprocess.run(["debootstrap", "--variant=minbase", "--include=systemd-sysv", release, root + ".new",
                           *([mirror] if mirror else [])], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    if done.returncode != 0:
        raise LeftOut("debootstrap cannot make a root of %s:\n%s" % (release, done.stdout[-2000:]))
    os.rename(root + ".new", root)
    return root


def with_sources(root, script, **streams):
    """Run a script as root in a bare root without systemd. The sources are in /knarr, and belong to ann, who may use sudo."""
    return subprocess.run(["unshare", "--mount", "--pid", "--fork", "--kill-child", "sh", "-euc", ENTER, "sh", root, project_path(),
                           ORDINARY_USER + script], stdin=subprocess.DEVNULL, **streams)


def check_host():
    if os.geteuid() != 0:
        raise LeftOut("only root can start a machine in namespaces")
    if not shutil.which("debootstrap"):
        raise LeftOut("debootstrap is not installed")
    tried = subprocess.run(["unshare", "--pid", "--fork", "--mount", "--uts", "--ipc", "--net", "--cgroup", "sh", "-euc",
                            "mount -t tmpfs none /mnt; mkdir /mnt/a; mount -t cgroup2 none /mnt/a; "
                            "group=$(mktemp -d /mnt/a/knarr-test-XXXXXX); rmdir $group"], capture_output=True, text=True)
    if tried.returncode != 0:
        raise LeftOut("no namespaces with mounts and cgroups here: " + tried.stderr.strip())


def name_of(process):
    try:
        with open("/proc/%s/comm" % process) as file:
            return file.read().strip()
    except (FileNotFoundError, ProcessLookupError):
        return ""  # it has ended


class Machine:
    def __init__(self, directory, package, tools="", release="bookworm", neighbour=None, namespace=None):
        """With a `neighbour`, both machines have one loopback. `namespace` is the file of another network."""
        check_host()
        number = next(NUMBERS)
        namespace = "/proc/%s/ns/net" % neighbour.init() if neighbour else namespace
        network = "nsenter --net=" + namespace if namespace else "unshare --net"
        self.cgroup = "knarr-test-%d-%d" % (os.getpid(), number)
        self.log = open(os.path.join(directory, "log-%d" % number), "w+")
        self.outer = subprocess.Popen(
            ["unshare", "--mount", "sh", "-euc", PREPARE, "sh", bare_root(directory, release), package, self.cgroup, BOOT, tools,
             network],
            stdin=subprocess.DEVNULL, stdout=self.log, stderr=self.log, env={**os.environ, "DEBIAN_FRONTEND": "noninteractive"})

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.cut_power()

    def cut_power(self):
        self.outer.kill()
        self.outer.wait()
        self.log.close()
        subprocess.run(["unshare", "--mount", "sh", "-c", """
            mount -t cgroup2 none /mnt
            until find "/mnt/$1" -depth -type d -exec rmdir {} + 2>/dev/null; do [ -d "/mnt/$1" ] || break; done""", "sh",
                        self.cgroup], timeout=TIMEOUT_SECONDS)

    def init(self):
        """Return the host's pid of the machine's systemd, or None before systemd runs."""
        if self.outer.poll() is not None:
            self.log.seek(0)
            raise AssertionError("the machine did not start:\n" + self.log.read()[-4000:])
        return next((str(child) for child in children(self.outer.pid) if name_of(child) == "systemd"), None)

    def inside(self, *words, user="root"):
        """The command line that runs these words on the machine."""
        root = "/proc/%s/root" % self.init()
        command = words if user == "root" else ("runuser", "-u", user, "--", *words)
        return ["nsenter", "--target", self.init(), "--all", "--root=" + root, "--wd=" + root, "env", "-i",
                "PATH=/usr/local/bin:/usr/sbin:/usr/bin", *command]

    def run(self, *words, user="root", **more):
        return subprocess.run(self.inside(*words, user=user), stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, text=True, timeout=TIMEOUT_SECONDS, **more)

    def has_booted(self):
        return self.init() and self.run("systemctl", "is-system-running").stdout == "running\n"

    def share_network(self):
        """From now on, the servers of this program listen on the machine's loopback."""
        with open("/proc/%s/ns/net" % self.init()) as namespace:
            assert ctypes.CDLL(None).setns(namespace.fileno(), 0) == 0

    def output_of(self, *words, code=0, user="root"):
        """Run a command, assert its exit status, and return its output."""
        done = self.run(*words, user=user)
        assert done.returncode == code, "%s: exit status %d, expected %d\n%s" % (
            " ".join(words), done.returncode, code, done.stdout)
        return done.stdout

    def shell(self, script, **more):
        return self.output_of("sh", "-euc", script, **more)


def package_of(build, directory):
    done = subprocess.run(["cpack", "-G", "DEB", "-B", directory], cwd=build, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
    return next(os.path.join(directory, name) for name in os.listdir(directory) if name.endswith(".deb"))


@contextlib.contextmanager
def machine_of(build, *more, check_package=lambda package: None):
    """Start a machine with the package of this build."""
    cache = os.path.join(build, "machine")
    os.makedirs(cache, exist_ok=True)
    with tempfile.TemporaryDirectory(prefix="knarr-package-") as directory:
        package = package_of(build, directory)
        check_package(package)
        with Machine(cache, package, *more) as machine:
            yield machine


def run_in_order(machine, steps, *arguments):
    """Run steps that build on each other. A failure prints the machine's log."""
    for sentence, step in steps:
        try:
            step(*arguments)
        except Exception:
            print("FAILED", sentence)
            print(machine.run("journalctl", "-n", "80", "--no-pager").stdout)
            raise
        print("ok", sentence, flush=True)

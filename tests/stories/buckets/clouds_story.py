"""docs/users/clouds.md: a backup behind `rclone serve s3`, on a real OpenSSH server that allows only SFTP.

The commands and the unit come from the document. The test takes the part of systemd.
"""

import contextlib
import functools
import getpass
import http.client
import os
import re
import shutil
import signal
import socket
import subprocess
import tempfile

from services import free_ports
from support import LeftOut, content_of, document, has, registries, replace, tree, until
from support.processes import children
from support.transcript import Shell

DOCUMENT = document("docs/users/clouds.md")
UNIT = dict(re.findall(r"^(EnvironmentFile|ExecStart)=(.*)$", DOCUMENT, re.M))
SYSTEM = """
sudo() { [ "$1" != -u ] || shift 2; "$@"; }
useradd() { mkdir "$4"; }
systemctl() { (set -a; . %(EnvironmentFile)s; exec %(ExecStart)s) >>rclone.log 2>&1 & }
""" % UNIT
SSHD = "/usr/sbin/sshd"
LARGE = 20 << 20  # three parts
SPECIAL_NAMES = "a b", "é+%20&<x>.txt", "100%", "q?#=;", "'$(x)\"", " edge ", "dot.", "日本語", "n" * 200
DOWNLOADS = tempfile.TemporaryDirectory(prefix="knarr-story-")
find_rclone = functools.cache(lambda: registries.rclone(DOWNLOADS.name))


def listens(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


class Cloud(contextlib.ExitStack):
    def __init__(self, site):
        super().__init__()
        if not os.path.exists(SSHD) or not find_rclone():
            raise LeftOut("needs openssh-server, and rclone 1.65 or later from conda-forge or $KNARR_RCLONE")
        self.site = site
        self.ssh_port, self.s3_port = free_ports(2)
        self.root = site.path("far/backups/knarr")
        for directory in "bin", "far":
            os.mkdir(site.path(directory))
        os.symlink(os.path.abspath(find_rclone()), site.path("bin/rclone"))
        stand_ins = {"/var/lib/rclone": site.path("rclone"), "/usr/bin/rclone": site.path("bin/rclone"),
                     "sftp.example.com": "localhost", "-p 22": "-p %d" % self.ssh_port, "port=22": "port=%d" % self.ssh_port,
                     "user=ann": "user=" + getpass.getuser(), ":8333": ":%d" % self.s3_port}
        environment = {**site.environment(), "RCLONE_CONFIG": site.path("rclone/rclone.conf")}
        self.shell = self.enter_context(Shell(["bash"], stand_ins, cwd=site.directory, env=environment))
        self.shell.run(SYSTEM + "PATH=$PWD/bin:$PATH; ssh-keygen -q -t ed25519 -N '' -f host_key")

    def start_sshd(self):
        path = self.site.path
        if os.geteuid() == 0:
            os.makedirs("/run/sshd", exist_ok=True)
        settings = {"ListenAddress": "127.0.0.1:%d" % self.ssh_port, "HostKey": path("host_key"), "PidFile": "none",
                    "AuthorizedKeysFile": path("rclone/key.pub"), "AuthenticationMethods": "publickey", "StrictModes": "no",
                    "Subsystem": "sftp internal-sftp", "ForceCommand": "internal-sftp -d " + path("far")}
        replace(path("sshd.conf"), "".join("%s %s\n" % pair for pair in settings.items()))
        self.sshd = self.enter_context(subprocess.Popen([SSHD, "-D", "-f", path("sshd.conf"), "-E", path("sshd.log")]))
        self.callback(self.sshd.kill)
        until(lambda: listens(self.ssh_port), "sshd listens")

    def kill_sshd(self):
        kill_tree(self.sshd.pid)
        self.sshd.wait()

    def start_rclone(self):
        self.shell.run("systemctl start rclone-s3")
        until(lambda: listens(self.s3_port), "rclone listens")

    def kill_rclone(self):
        self.shell.run("kill -9 $!; wait")

    def follow_document(self, encrypts=False):
        before, after = DOCUMENT.split("## Add the backup")
        if encrypts:
            after = re.sub(r"The bucket gets plain files.*\n", "", after)
        self.start_sshd()
        self.shell.compare(before)
        until(lambda: listens(self.s3_port), "rclone listens")
        self.shell.compare(after)

    def files(self):
        """Return the files on the SFTP server. Like OpenViking, knarr writes a few characters of a key as !XX."""
        return {re.sub(rb"!(..)", lambda found: bytes([int(found[1], 16)]), name): content
                for name, content in files_of(self.root + "/default/resources").items()}


def kill_tree(pid):
    orphans = children(pid)
    with contextlib.suppress(ProcessLookupError):
        os.kill(pid, signal.SIGKILL)
    for orphan in orphans:
        kill_tree(orphan)


def files_of(directory):
    return {name: hash(content) for name, content in tree(directory).items() if content is not None}


@contextlib.contextmanager
def served(site, *settings):
    with Cloud(site) as cloud:
        site.configure([])
        os.chmod(site.conf, 0o600)
        if settings:
            site.knarr("config", "set", *settings)
        site.start()
        cloud.follow_document(encrypts="encryption.enabled" in settings)
        yield cloud


def change(site, *commands):
    """Run the commands one by one, so that the backup gets each change."""
    for command in commands:
        site.knarr(*command.split(), "--wait", "--timeout", "30")


def fill(site):
    os.makedirs(site.path("in/odd"))
    os.makedirs(site.path("in/many"))
    sizes = {"empty": 0, "small": 100, "medium": 600000, "large": LARGE, **{"odd/" + name: 10 for name in SPECIAL_NAMES},
             **{"many/%d" % number: number for number in range(50)}}
    for name, size in sizes.items():
        with open(site.path("in", name), "wb") as file:
            file.write(os.urandom(size))
    site.knarr("put", "-r", "in", "a")
    site.in_sync()


def seen_by_client(site):
    shutil.rmtree(site.path("out"), ignore_errors=True)
    site.knarr("get", "-r", "viking://resources", "out")
    return files_of(site.path("out"))


def verify(site):
    verdict = site.knarr("verify", "--content")
    assert verdict.count("files, no findings") == 2, verdict


def lose_and_restore(site, cloud):
    before = seen_by_client(site)
    site.stop(signal.SIGKILL)
    cloud.kill_rclone()
    shutil.rmtree(site.path("data"))
    cloud.start_rclone()
    site.knarr("recover")
    site.start()
    assert seen_by_client(site) == before


def change_and_restore(site, cloud):
    fill(site)
    change(site, "mv a/large a/moved", "mv a b", "chmod 600 b/small", "chmod 600 b/moved", "rm -r b/many",
           "write b/many --content file", "rm b/medium", "write b/medium/x --content directory")
    assert "apply_failed" not in site.logged()
    cloud.kill_rclone()
    cloud.start_rclone()
    change(site, "mv b/empty b/renamed", "write b/many --content FILE")
    verify(site)
    cloud.kill_rclone()
    for command in "rm -r b/medium", "write b/medium --content again", "rm b/many", "write b/many/x --content y", "mv b c":
        site.knarr(*command.split())
    cloud.start_rclone()
    site.in_sync()
    verify(site)
    lose_and_restore(site, cloud)
    assert content_of(site.path("out/c/moved")) == content_of(site.path("in/large"))
    assert os.stat(site.path("data/viking/default/resources/c/moved")).st_mode & 0o777 == 0o600
    change(site, "write c/small --content later")


def test_plain_files_outlive_a_kill_of_rclone_and_the_loss_of_the_workspace(site):
    with served(site) as cloud:
        anonymous = http.client.HTTPConnection("127.0.0.1", cloud.s3_port, timeout=10)
        anonymous.request("GET", "/knarr/.knarr-place")
        assert anonymous.getresponse().status in (400, 403)
        change_and_restore(site, cloud)
        assert cloud.files() == seen_by_client(site)


def test_encrypted_files_outlive_a_kill_of_rclone_and_the_loss_of_the_workspace(site):
    with served(site, "encryption.enabled", "true", "encryption.local.key_file", site.path("master.key")) as cloud:
        change_and_restore(site, cloud)
        assert cloud.files().keys() == seen_by_client(site).keys()
        assert content_of(site.path("in/large"))[:32] not in content_of(cloud.root + "/default/resources/c/moved")


def test_the_backup_catches_up_after_an_outage_of_the_sftp_server(site):
    with served(site) as cloud:
        change(site, *("write d/%s --content old" % name for name in "abc"))
        cloud.kill_sshd()
        for command in "write d/a --content new", "rm d/b", "mv d/c e":
            site.knarr(*command.split())
        site.knarr("wait", "--timeout", "10", code=1)
        cloud.start_sshd()
        site.in_sync()
        assert cloud.files() == seen_by_client(site)
        lose_and_restore(site, cloud)


def test_a_directory_has_more_files_than_a_page_of_a_listing(site):
    with served(site) as cloud:
        cloud.shell.run("mkdir -p in/0 in/z; for name in 0/x z/x $(seq 1010); do echo $name >in/$name; done")
        site.knarr("put", "-r", "in", "a")
        site.in_sync(240)
        verify(site)
        lose_and_restore(site, cloud)


def tear(site, cloud, name, content=""):
    """Damage a file as a kill of rclone can: rclone overwrites in place."""
    site.stop()
    cloud.kill_rclone()
    replace(os.path.join(cloud.root, name), content)
    cloud.start_rclone()


def test_torn_files_are_repaired(site):
    with served(site) as cloud:
        change(site, "write a --content old")
        for damage in "", "\0\0\0":
            tear(site, cloud, "default/resources/a", damage)
            site.start()
            site.knarr("verify", "--content", "--repair")
            assert cloud.files()[b"a"] == hash(b"old")
        tear(site, cloud, ".knarr-place")
        site.start()
        until(lambda: b"backup 'far' is not found" in site.run("status").stdout, "the marker is missed")
        site.knarr("backup", "accept", "far")
        change(site, "write a --content new")
        tear(site, cloud, ".knarr-place")
        shutil.rmtree(site.path("data"))
        has(site.refused("recover"), "is not a knarr backup")
        site.knarr("recover", "--from", "far", "--unlisted")
        assert content_of(site.path("data/viking/default/resources/a")) == b"new"

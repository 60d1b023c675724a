"""A household's whole life with knarr: on bare Debian 13 machines with systemd, as an ordinary user.

Each typed command must stand in README.md or in the recipes. The first two commands build the package. --own-package takes the
package of BUILD instead, on Debian 12.
"""

import contextlib
import os
import re
import shlex
import subprocess
import tempfile

from support import document, has, until
from support.documents import services_for
from support.machine import Machine, bare_root, check_host, package_of, with_sources
from support.transcript import Shell, steps_of

BUILD_LINES = "./quickstart", "ninja -C build/release package"
TOOLS = "sudo ca-certificates python3-zmq python3-msgpack"  # a machine has no network for what the package recommends
DOCUMENTED = {*(step.command for step in steps_of(document("docs/users/recipes.md")) if step.kind == "shown"),
              *re.findall(r"^    (\S.*?)(?:   .*)?$", document("README.md"), re.M)}

# The machine as Debian installs it. `gap` makes the numbers of system users differ between the machines.
FRESH = """
dpkg --purge knarr; userdel knarr; rm -rf /var/lib/knarr /etc/knarr /etc/openviking
for name in %(gap)s; do useradd --system $name; done
useradd ann; install -d -m 700 -o ann /home/ann
echo 'ann ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/ann
echo "127.0.0.1 localhost storage.example.com $(hostname)" >/etc/hosts
runuser -u ann -- sh -c 'cd; mkdir -p build/release; cp /knarr.deb build/release/knarr_1.deb'
for disk in usb second stick; do mkdir /mnt/$disk; mount -t tmpfs none /mnt/$disk; done
"""
# Names, modes, link targets and hashes.
CONTENTS = """(cd %s && { find . -mindepth 1 -printf '%%p %%y %%m %%l\\n'; find . -type f -exec sha256sum {} +; } | sort)"""


class Person:
    """ann at one machine."""

    def __init__(self, stack, machine, stand_ins):
        self.stack, self.machine, self.stand_ins = stack, machine, stand_ins
        self.log_in()

    def log_in(self):
        self.shell = self.stack.enter_context(Shell(self.machine.inside("bash", user="ann"), self.stand_ins))
        self.does("cd; umask 022; export LC_ALL=C.UTF-8 USER=ann")

    def does(self, command, status=0):
        """Run a command that is no part of knarr's documents, such as an accident."""
        found, output = self.shell.run(command)
        assert found == status, command + "\n" + output
        return output

    def types(self, command, status=0):
        assert command in DOCUMENTED, "no document has: " + command
        print("$", command, flush=True)
        return self.does(command, status)

    def installs(self):
        self.types("sudo apt install ./build/release/knarr_*.deb")
        self.types("sudo usermod -aG knarr $USER")
        self.log_in()

    def is_protected(self, backups):
        self.types("knarr wait")
        with contextlib.suppress(AssertionError):  # the next line shows the problem
            until(lambda: self.shell.run("knarr status --check")[0] == 0, "the check passes")
        has(self.types("knarr status --check"), "OK: %d backup" % backups)

    def marks_time(self):
        self.does("sleep 1; before=$(date -Ins | tr , .); sleep 1")


def carry(source, target, *paths):
    """Move files to another machine, with the numbers of their owners."""
    words = ("tar", "--numeric-owner", "--xattrs", "--xattrs-include=user.*", "--warning=none", "-C", "/")
    archive = subprocess.run(source.inside(*words, "-c", *paths), stdout=subprocess.PIPE, check=True).stdout
    subprocess.run(target.inside(*words, "-x"), input=archive, check=True)


def protect(ann, friend):
    ann.installs()
    ann.does("mkdir Pictures; cp -r /usr/share/doc /usr/sbin Pictures; for n in 1 2 3; do seq $n 20000 >Pictures/$n.jpg; done")
    ann.types("sudo knarr backup add usb /mnt/usb/knarr")
    ann.types("sudo knarr folder add ~/Pictures")
    has(ann.types("knarr wait && knarr status"), "[key_not_copied]")
    ann.types("sudo cp /etc/knarr/root/master.key /mnt/stick/knarr.key")
    has(ann.types("sudo knarr drill --key /mnt/stick/knarr.key"), "your copy of the root key is right")
    ann.does("echo SECRET-KEY >secret")
    ann.types("sudo knarr backup add second /mnt/second/knarr")
    ann.types("sudo knarr backup add cloud s3://my-bucket/knarr --s3-endpoint https://s3.example.com --access-key KEY-ID <secret")
    ann.types("sudo knarr backup add eu --worker --host storage.example.com >invitation")
    carry(ann.machine, friend.machine, "home/ann/invitation")
    friend.types('sudo knarr-worker join "$(cat invitation)" --dir /srv/eu')
    ann.is_protected(4)
    has(ann.types("sudo knarr key encrypt"), "Done.")
    ann.is_protected(4)
    for person, directory in (ann, "/mnt/usb/knarr"), (ann, "/var/lib/knarr/viking"), (friend, "/srv/eu"):
        assert person.does("sudo head -c 4 %s/default/resources/Pictures/1.jpg" % directory) == "OVE1\n"


def suffer(ann, original):
    ann.does("rm Pictures/1.jpg")
    until(lambda: ann.shell.run("knarr wait && ! knarr stat Pictures/1.jpg")[0] == 0, "the removal has followed")
    has(ann.types("knarr ls --deleted -r ~/Pictures"), "1.jpg")
    ann.types("knarr restore ~/Pictures/1.jpg")
    ann.is_protected(4)
    assert ann.does(CONTENTS % "Pictures") == original

    ann.marks_time()
    ann.does("find Pictures -type f -exec sh -c 'for file; do echo pay >$file; done' sh {} +")
    ann.types("knarr wait")
    has(ann.types("knarr status --check", status=1), "removed or replaced")
    # 1.jpg has changed so often today that a backup may thin its last version out, so the restore sets that content aside.
    has(ann.types('knarr restore ~/Pictures --at "$before" --overwrite'), ".knarr/replaced/")
    assert ann.does("cat Pictures/.knarr/replaced/*/1.jpg && rm -r Pictures/.knarr") == "pay\n"
    ann.types("knarr wait")
    ann.is_protected(4)
    assert ann.does(CONTENTS % "Pictures") == original


def recover(ann, original):
    """The disk `second` has burnt with the machine. Besides the recipe, ann types only what the command prints."""
    ann.installs()
    output = ann.types("sudo knarr recover --location /mnt/usb/knarr --key /mnt/stick/knarr.key", status=1)
    print(output, flush=True)
    has(output, "encryption  on", "backup 'second' was not seen", "If you accept the result", "Start the server: sudo systemctl start knarr")
    ann.does("sudo systemctl start knarr")
    assert "backup 'eu' was not seen" not in output and "backup 'cloud' was not seen" not in output
    assert len(re.findall("knarr (?:restore|folder) ", output)) == 1, output
    for command in re.findall(r"^    ((?:sudo )?knarr .*)", output, re.M):
        print("$", command, flush=True)
        ann.does("sudo knarr backup remove second" if command.endswith(" second") else command)
    ann.is_protected(3)
    assert ann.does(CONTENTS % "Pictures") == original
    ann.does("echo new >Pictures/4.jpg")
    until(lambda: ann.shell.run("knarr wait && knarr stat Pictures/4.jpg")[0] == 0, "the watcher works")
    has(ann.types("knarr verify --content"), "eu: ", "cloud: ")
    assert "recovery (" not in ann.types("knarr drill")
    ann.does("rm Pictures/4.jpg")
    until(lambda: ann.shell.run("knarr wait && ! knarr stat Pictures/4.jpg")[0] == 0, "the removal has followed")
    until(lambda: "a recovery point" in ann.types("knarr drill"), "a recovery point has followed")
    ann.types("sudo knarr recover --location /mnt/usb/knarr --key /mnt/stick/knarr.key --to restored")
    assert ann.does("sudo find restored -name '*.jpg' | wc -l; sudo cmp restored/default/resources/Pictures/1.jpg Pictures/1.jpg") == "3\n"


def live(cache, release, package):
    with contextlib.ExitStack() as stack:
        machines = []
        for gap in "", "", "one two":
            machine = stack.enter_context(Machine(cache, package, TOOLS, release, machines[0] if machines else None))
            until(machine.has_booted, "the boot")
            machine.shell(FRESH % {"gap": gap})
            machines.append(machine)
        home, far, new = machines
        home.share_network()
        stand_ins = stack.enter_context(services_for("s3.example.com"))
        friend = Person(stack, far, stand_ins)
        friend.installs()
        friend.does("sudo systemctl disable --now knarr")  # the machines of a test share their ports
        try:
            with contextlib.ExitStack() as at_home:
                ann = Person(at_home, home, stand_ins)
                protect(ann, friend)
                original = ann.does(CONTENTS % "Pictures")
                suffer(ann, original)
            home.shell("systemctl kill -s STOP knarr")
            carry(home, new, "mnt/usb/knarr", "mnt/stick/knarr.key")
            home.cut_power()
            home = new
            recover(Person(stack, new, stand_ins), original)
        except AssertionError:
            print(home.output_of("journalctl", "-u", "knarr*", "-o", "cat", "-n", "30"), flush=True)
            raise
    print("ok a household protects %d files, and gets them back after an accident, an attack and a fire" % original.count(" f "))


def build_package(root, directory):
    assert DOCUMENTED.issuperset(BUILD_LINES)
    path = os.path.join(directory, "knarr.deb")
    script = "cd /knarr; runuser -u ann -- sh -c %s >&2; cat build/release/knarr_*.deb" % shlex.quote(" && ".join(BUILD_LINES))
    with open(path, "wb") as package:
        done = with_sources(root, script, stdout=package, stderr=subprocess.PIPE, text=True)
    assert done.returncode == 0, done.stderr[-4000:]
    return path


def test_a_household_gets_its_files_back_after_an_accident_an_attack_and_a_fire(build, pytestconfig):
    has_package = pytestconfig.getoption("own_package")
    release, cache = ("bookworm", build + "/machine") if has_package else ("trixie", build + "/bare-trixie")
    check_host()
    with tempfile.TemporaryDirectory(prefix="knarr-household-") as directory:
        root = bare_root(cache, release)
        live(cache, release, package_of(build, directory) if has_package else build_package(root, directory))

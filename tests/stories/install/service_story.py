"""The package on a bare Debian: an ordinary user follows the advice that knarr prints.

One machine for all steps, in this order: each begins where the one before it ended.
"""

import re
import subprocess

from support import has, until
from support.machine import machine_of, run_in_order
from support.service import (MEMBER, NON_MEMBER, WAIT, configure, has_a_worker, invites_a_worker, local, names_the_owner, process,
                             serves_at_once, write)


def http(machine, user):
    """The status that HTTP answers to that user."""
    return machine.output_of("bash", "-c", 'exec 3<>/dev/tcp/127.0.0.1/1933; printf "GET /api/v1/fs/ls?uri=viking:// HTTP/1.0\\r\\n\\r\\n" '
                             '>&3; head -c 12 <&3', user=user)[-3:]


def names_the_group(machine):
    until(lambda: http(machine, MEMBER) == "200", "HTTP for a member who has joined after the start")
    assert http(machine, NON_MEMBER) == "403"
    output = machine.output_of("knarr", "ls", "viking://", code=2, user=NON_MEMBER)
    command = re.search("run: sudo (usermod -aG knarr bob)\\s+and log in again", output)
    assert command, output
    output = machine.output_of("knarr", "--endpoint", "ipc:///var/lib/knarr/.knarr/knarr.sock", "ls", code=1, user=NON_MEMBER)
    has(output, command.group(1))
    machine.shell(command.group(1))
    machine.output_of("knarr", "ls", "viking://", user=NON_MEMBER)
    until(lambda: http(machine, NON_MEMBER) == "200", "HTTP for the new member")
    assert machine.run("cat", "/var/lib/knarr/.knarr/catalog.db", user=NON_MEMBER).returncode == 1


def disk_comes_later(machine):
    """Mounted while the server runs, below a home."""
    machine.shell("mkdir -p /home/ann/usb; mount -t tmpfs none /home/ann/usb; chown knarr: /home/ann/usb; chmod o+x /home/ann")
    configure(machine, local("usb", "/home/ann/usb"))
    machine.output_of("systemctl", "reload", "knarr")
    write(machine, "fourth", *WAIT)
    assert machine.output_of("cat", "/home/ann/usb/default/resources/fourth") == "fourth"


def watches_a_folder(machine):
    """A private folder, with the lines of docs/users/files.md."""
    machine.shell("install -d -m 700 -o ann /home/ann/docs; echo one >/home/ann/docs/a")
    configure(machine, folders=[{"path": "/home/ann/docs", "uri": "viking://resources/docs"}])
    machine.output_of("systemctl", "reload", "knarr")
    until(lambda: "Permission denied" in machine.output_of("knarr", "status"), "a finding")
    extra = "/etc/systemd/system/knarr.service.d"
    machine.shell(f"mkdir -p {extra}; printf '%s\\n' '[Service]' CapabilityBoundingSet=CAP_DAC_READ_SEARCH "
                  f"AmbientCapabilities=CAP_DAC_READ_SEARCH >{extra}/read.conf; systemctl daemon-reload; systemctl restart knarr")
    until(lambda: machine.run("knarr", "read", "docs/a").stdout == "one\n", "the first copy")
    machine.shell("echo two >/home/ann/docs/a")
    until(lambda: machine.run("knarr", "read", "docs/a").stdout == "two\n", "the change")
    machine.shell(f"rm {extra}/read.conf; systemctl daemon-reload")


def changes_excludes(machine):
    """The watcher is a unit, which ends if the server drops an exclude, and then reads ov.conf again."""
    def copy_with(*excludes):
        machine.output_of("knarr", "folder", "add", "/home/ann/mail", *excludes)
        machine.output_of("knarr", "wait", "--timeout", "60")
        return [name for name in ("a", "b") if machine.run("knarr", "stat", "mail/" + name).returncode == 0]

    configure(machine, local("near", "/var/lib/knarr/near"))
    machine.shell("systemctl restart knarr; install -d -m 700 -o ann /home/ann/mail; cd /home/ann/mail; echo a >a; echo b >b")
    assert copy_with("--exclude", "a") == ["b"]
    assert copy_with("--exclude", "b", "--yes") == ["a"]
    machine.output_of("knarr", "folder", "remove", "/home/ann/mail")


def serves_by_tcp(machine):
    configure(machine, endpoint="tcp://127.0.0.1:1934")
    has(machine.output_of("systemctl", "reload", "knarr", code=1), "")
    machine.output_of("systemctl", "restart", "knarr")
    has(machine.output_of("knarr", "health", user=MEMBER), "tcp://127.0.0.1:1934")
    write(machine, "fifth")


def guides_example_works(machine):
    """Its paths are relative, and a client is called from anywhere."""
    machine.output_of("cp", "/usr/share/doc/knarr/minimal.conf", "/etc/openviking/ov.conf")
    machine.output_of("systemctl", "restart", "knarr")
    write(machine, "guide", *WAIT)
    assert machine.output_of("cat", "/var/lib/knarr/data/backup/default/resources/guide") == "guide"


def upgrade_restarts(machine):
    """The new package has another default configuration, and nobody is there to answer a question."""
    machine.output_of("sh", "-euc", """dpkg-deb -R /knarr.deb /next
        find /next -name ov.conf -exec sed -i '1i // changed' {} +; dpkg-deb -Znone -b /next /next.deb""")
    before = [process(machine, unit) for unit in ("knarr", "knarr-worker@far")]
    machine.output_of("sh", "-c", "dpkg --install /next.deb </dev/null")
    after = [process(machine, unit) for unit in ("knarr", "knarr-worker@far")]
    assert "0" not in after and not set(before) & set(after), (before, after)
    has(machine.output_of("cat", "/etc/openviking/ov.conf"), "for a test")
    write(machine, "seventh", *WAIT)


def removal_keeps_data(machine):
    machine.output_of("dpkg", "--remove", "knarr")
    assert machine.output_of("systemctl", "list-units", "--no-legend", "knarr*") == ""
    for place in ("/var/lib/knarr/viking", "/srv/far"):
        assert machine.output_of("cat", place + "/default/resources/seventh") == "seventh"
    machine.output_of("dpkg", "--install", "/knarr.deb")
    has(machine.output_of("cat", "/etc/openviking/ov.conf"), "for a test")
    write(machine, "eighth", *WAIT)


def purge_keeps_data(machine):
    machine.output_of("dpkg", "--purge", "knarr")
    assert machine.output_of("systemctl", "list-units", "--no-legend", "knarr*") == ""
    machine.output_of("test", "!", "-e", "/etc/openviking/ov.conf")
    for place in ("/var/lib/knarr/viking", "/srv/far"):
        assert machine.output_of("cat", place + "/default/resources/eighth") == "eighth"
    assert machine.output_of("find", "/etc/systemd", "-name", "knarr*") == ""


def masked_server_stays_off(machine):
    machine.shell("systemctl mask knarr; dpkg --install /knarr.deb")
    machine.output_of("systemctl", "is-active", "knarr", code=3)


STEPS = [
    ("an installed service runs after the boot, and members of the group use it", serves_at_once),
    ("a user outside the group gets the command to join the group", names_the_group),
    ("a backup without write permission names the command that fixes the owner", names_the_owner),
    ("a disk that is mounted later is a backup", disk_comes_later),
    ("the service watches a folder", watches_a_folder),
    ("the unit of a folder follows a change of its excludes", changes_excludes),
    ("the service listens on tcp", serves_by_tcp),
    ("a join starts the service of an invited worker", invites_a_worker),
    ("the guide's minimal configuration works as it is", guides_example_works),
    ("a worker is a service, too", has_a_worker),
    ("an upgrade restarts the server and its workers, and keeps the configuration", upgrade_restarts),
    ("a removal stops all services and keeps the data for a new installation", removal_keeps_data),
    ("a purge removes the configuration and keeps data", purge_keeps_data),
    ("the package installs on a machine that has masked the server", masked_server_stays_off),
]


def passes_lintian(package):
    of_builder = "bogus-mail-host,bogus-mail-host-in-debian-changelog,root-in-contact"
    done = subprocess.run(["lintian", "--fail-on", "error", "--suppress-tags", of_builder, package], capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
    print("ok lintian finds no error", flush=True)


def test_an_ordinary_user_follows_the_advice_of_the_service(build):
    with machine_of(build, check_package=passes_lintian) as machine:
        until(machine.has_booted, "the boot")
        for user in (MEMBER, NON_MEMBER):
            machine.output_of("useradd", "--create-home", user)
        machine.output_of("usermod", "-aG", "knarr", MEMBER)
        run_in_order(machine, STEPS, machine)

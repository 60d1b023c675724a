"""The recipes, the first day and every command: with the package under systemd, as a member of the group.

Each story begins with a new installation.  --record writes the output into the documents.
"""

import contextlib
import os
import re

import pytest

from support import document, has, project_path, replace, until
from support.documents import beginning, recipes, services_for, title_of
from support.machine import machine_of
from support.transcript import Shell, steps_of

USERS = """
useradd ann; useradd --create-home bob
echo 'ann ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/ann
echo "127.0.0.1 localhost storage.example.com files.example.com $(hostname)" >/etc/hosts
mkdir /disks; mount -t tmpfs none /disks
"""

INSTALL = """
dpkg --purge knarr
umount -lq /mnt/* /disks/* || true
rm -rf /var/lib/knarr /etc/knarr /etc/openviking /mnt/* /srv/* /disks/* /home/ann /home/carl /var/lib/docker /etc/.knarr
for user in carl avahi; do userdel $user 2>/dev/null || true; done
install -d -m 700 -o ann /home/ann
journalctl --rotate --vacuum-time=1us
dpkg --install /knarr.deb
usermod -aG knarr ann
"""

LOGIN = """cd; umask 022; export LC_ALL=C.UTF-8
plug() {
    [ -d /disks/$1$2 ] || { sudo mkdir /disks/$1$2 && sudo mount -t tmpfs -o mode=755 none /disks/$1$2; }
    sudo mkdir -p /mnt/$1 && sudo mount --bind /disks/$1$2 /mnt/$1
}
unplug() { sudo umount -l /mnt/$1; }
burn() { # leaves a new installation, the disks, and the workers
    sudo systemctl kill -s KILL knarr; sudo systemctl stop knarr
    sudo rm -rf /var/lib/knarr /etc/knarr/root/master.key /etc/knarr/workers
    sudo install -m 644 /usr/share/knarr/ov.conf /etc/openviking/ && sudo systemctl start knarr
}
list_system() { sudo sh -c 'find /home/carl /var/lib/docker/volumes/app /etc/app -printf "%p %U %G %m\\n" | sort; cat /etc/motd'; }
populate_system() {
    sudo sh -ec 'useradd --uid 1500 carl; echo old >/etc/motd
        install -d -m 700 -o carl -g carl /home/carl /home/carl/mail; install -m 600 -o carl /etc/motd /home/carl/mail/1
        install -d /etc/app; install -m 640 -g carl /etc/motd /etc/app/secret
        install -d -m 710 /var/lib/docker; cd /var/lib/docker; install -d -m 700 -o 70 volumes/app volumes/db
        install -m 600 -o 70 /etc/motd volumes/app/upload'
    list_system >system
}
burn_system() { # the new machine lacks all that, and has other numbers, also for knarr
    sudo sh -ec 'systemctl stop knarr "knarr-folder@*"; find /etc/systemd/system -name "knarr-folder@*" -prune -exec rm -r {} +
        systemctl daemon-reload; rm -rf /home/carl /var/lib/docker /etc/app /root/.cache; echo new >/etc/motd
        userdel carl; useradd --system --uid 70 avahi; usermod --uid $(($(id -u knarr) - 100)) knarr; chown -R knarr /etc/knarr/*'
    burn
}"""

# Every command of the manual's synopsis, in an order that works.  A command with "sudo" must ask for sudo.
COMMANDS = """
write a --content abc --wait; read a; cat a; truncate a 2; put photos/1.jpg b; get b fetched; put -r photos more; ls; tree
stat a; du; mkdir d; cp a c; mv c d/c; chmod 600 d/c; rm d/c; glob '*'; grep a; wait; versions a; changes; config explain a
status; backup retry; backup pause disk; backup resume disk; backup limit disk off
system backend sync-status a; system backend sync-retry a; health; config reload; doctor; verify; verify --adopt; backup prune disk; backup rescue disk
verify --repair; restore a --at 0s; drill; backup accept disk; config apply; sudo config plan /etc/openviking/ov.conf; access keygen laptop
mkdir s3://pictures; cp a s3://pictures/a
sudo access add app --bucket pictures; sudo access add tool --bucket pictures; access list; access revoke tool; sudo share s3://pictures/a
sudo config set knarr.notify_url https://ntfy.sh/YOUR-TOPIC; sudo doctor --notify; sudo config hide-secrets; sudo config unset knarr.notify_url
sudo backup add second /mnt/second; wait; sudo promote second --yes; sudo promote former-primary --yes --old-name second
sudo backup remove second; sudo backup prune primary --yes
sudo backup add cloud s3://my-bucket/knarr --s3-endpoint https://s3.example.com --access-key KEY-ID <<<SECRET-KEY
sudo backup remove cloud; sudo backup add eu --worker; sudo backup invite eu; sudo backup allow eu laptop; sudo backup list --workers
sudo backup revoke eu; sudo backup remove eu; backup list; config get server.port; sudo folder add photos watched; folder list; wait
folder accept watched; sudo folder remove photos; wait
"""
WITHOUT_SERVER = """
sudo openviking export; sudo doctor; sudo drill; sudo recover; sudo backup accept disk
sudo config set backup.disk.name usb; sudo backup rename disk usb
"""
WITH_KEY = "sudo key encrypt; sudo key rotate; write e --content secret --wait; cat e; key audit; drill"
REFUSED = {"init --dir own": "the service has the configuration", "cluster status": "cluster", "key init": "with sudo",
           "folder watch photos": "is not a watched folder", "cluster init a b --etcd http://127.0.0.1:2379": "with sudo",
           "cluster invite b": "is for a single server", "cluster switch b": "is for a single server",
           "openviking attach none.conf": "none.conf", "openviking detach none.conf": "none.conf"}
MISUSED = {"cluster join LINE": "the line is damaged"}


@pytest.fixture(scope="module")
def machine(build):
    with machine_of(build, "sudo ca-certificates curl openssl rclone rsync nginx-light python3-venv python3-boto3 python3-zmq python3-msgpack") as machine:
        until(machine.has_booted, "the boot")
        machine.shell(USERS)
        machine.share_network()
        yield machine


@contextlib.contextmanager
def new_installation(machine, text):
    """Install the package anew, start the services that the text names, and yield a shell of ann."""
    machine.shell(INSTALL)
    with services_for(text) as stand_ins, Shell(machine.inside("bash", user="ann"), stand_ins) as shell:
        run_ok(shell, LOGIN)
        try:
            yield shell
        finally:  # pytest shows this only after a failure
            print(machine.output_of("journalctl", "-u", "knarr*", "-o", "cat", "-n", "10"))


@pytest.fixture
def shell(machine, request):
    with new_installation(machine, getattr(request, "param", "")) as shell:
        yield shell


def lines_of(commands):
    return re.split(r"; |\n", commands.strip())


def run_ok(shell, command):
    status, output = shell.run(command)
    assert status == 0, command + "\n" + output
    return output


def run_all(shell, commands):
    for line in lines_of(commands):
        command = "knarr " + line.removeprefix("sudo ")
        if line.startswith("sudo "):
            refusal = shell.run(command)[1]
            assert re.search("with sudo|run: sudo knarr", refusal), command + "\n" + refusal
            command = "sudo " + command
        assert "with sudo" not in run_ok(shell, command), command


@pytest.mark.parametrize("shell", [COMMANDS], ids=["bucket"], indirect=True)
def test_every_command_works_for_a_member_or_asks_for_sudo(shell):
    shell.compare(beginning)
    tried = [line.removeprefix("sudo ") + " " for line in (*lines_of(COMMANDS + WITHOUT_SERVER + WITH_KEY), *REFUSED, *MISUSED)]
    names = re.findall(r"^\.Cm (.*)", run_ok(shell, "zcat -f /usr/share/man/man1/knarr.1*").split("\n.Sh ")[2], re.M)
    assert len(names) > 50, names
    assert [name for name in names if not any(line.startswith(name.strip() + " ") for line in tried)] == []
    for status, reasons in (1, REFUSED), (2, MISUSED):
        for command, reason in reasons.items():
            has(shell.run("knarr " + command)[1], reason, "[exit status %d]" % status)
    run_all(shell, COMMANDS)
    run_ok(shell, "sudo systemctl stop knarr")
    run_all(shell, WITHOUT_SERVER)
    assert run_ok(shell, "sudo find /var/lib/knarr /mnt/usb/knarr -user root") == ""
    run_ok(shell, "sudo systemctl start knarr")
    run_all(shell, WITH_KEY)
    run_ok(shell, "sudo cp /etc/knarr/root/master.key /mnt/stick/knarr.key && sudo knarr drill --key /mnt/stick/knarr.key && knarr doctor")


def test_init_does_not_hide_the_services_configuration(machine, shell):
    for user in "ann", "bob", "root":
        has(machine.shell("cd; knarr init --dir own", user=user, code=1), "the service has the configuration", "usermod")
    assert machine.output_of("find", "/home", "/root", "-name", "ov.conf") == ""


def test_the_unit_lets_the_gateways_confine_themselves(machine, shell):
    run_ok(shell, "sudo knarr access add app --bucket pictures")
    for port in 1933, 9000:
        until(lambda port=port: shell.run("curl -s http://127.0.0.1:%d/" % port)[0] == 0, "a gateway answers")
    filters = [machine.shell("for p in $(pidof %s); do grep Seccomp_filters /proc/$p/status | cut -f2; done" % name).split()
               for name in ("knarrd", "knarr-gateway")]
    assert filters[1] == 2 * [str(int(filters[0][0]) + 1)]
    journal = machine.shell("journalctl --sync; journalctl -u knarr")
    assert "http_ready" in journal and "gateway_unconfined" not in journal, journal


def test_the_journals_lines_have_their_priority(machine, shell):
    def logs(unit, priority, text):
        until(lambda: text in machine.output_of("journalctl", "-u", unit, "-p", priority + ".." + priority), text)

    shell.compare(beginning)
    logs("knarr", "info", "http_ready")
    run_ok(shell, "unplug usb; knarr write a --content a")
    logs("knarr", "warning", "backup_down")
    run_ok(shell, """sudo knarr config set knarr.folders '[{"path": "/home/ann/photos", "uri": "viking://resources/w"}]'""")
    logs("knarr", "warning", "/home/ann/photos cannot be read")
    run_ok(shell, 'sudo knarr-worker join "$(sudo knarr backup add eu --worker --host localhost)" --dir /srv/eu')
    run_ok(shell, "knarr wait --on eu; sudo systemctl kill -s STOP knarr")
    logs("knarr-worker@eu", "warning", "server_lost")
    run_ok(shell, "sudo systemctl stop knarr; sudo rm -r /var/lib/knarr/viking; ! sudo systemctl start knarr")
    logs("knarr", "err", "knarrd: ")


def test_one_command_protects_a_folder_in_a_private_home(machine, shell):
    """The home has mode 0700, and the folder's name needs escapes in the name of a unit."""
    def on_backup():
        return run_ok(shell, "knarr wait && sudo ls /mnt/usb/knarr/default/resources/mine").split()

    shell.compare(beginning)
    run_ok(shell, "mkdir -m 700 'My holiday-2' && cd My* && (umask 077; echo a >a; echo b >b)")
    has(run_ok(shell, "sudo knarr folder add ~/My* mine"), "second copy: 2 files")
    until(lambda: "watching" in run_ok(shell, "knarr folder list"), "the unit watches")
    assert on_backup() == ["a", "b"]
    assert machine.shell("for id in Uid Gid; do sed -n s/^$id://p /proc/$(pidof knarr)/status | cut -f2; done").split() == \
        machine.shell("id -u ann; id -g knarr").split()
    has(machine.shell("grep ^Groups /proc/$(pidof knarr)/status").split(), machine.shell("id -g ann").strip())
    run_ok(shell, "! cat /proc/$(pidof knarr)/environ")
    run_ok(shell, "echo c >c; rm a; sudo systemctl restart knarr")
    until(lambda: "watching" in run_ok(shell, "knarr folder list"), "the unit watches again")
    assert on_backup() == ["b", "c"]
    run_ok(shell, "knarr status --check && sudo knarr folder remove mine")
    assert machine.shell("find /etc/systemd/system -name 'knarr-folder@*'; pidof knarr || true") == ""


def test_a_private_folder_five_times_the_free_space_is_protected_and_comes_back(machine, shell):
    """The server may not read the folder, so every large file must come from the watcher's unit."""
    files = int(os.environ.get("KNARR_TEST_FILES", 2000))  # a fifth of them are photos
    free_kib = 100_000 + 6 * files
    try:
        machine.shell("systemctl stop knarr; cp -a /var/lib/knarr /disks/state;"
                      "mount -t tmpfs -o size=$(($(du -sk /disks/state | cut -f1) + %d))k none /var/lib/knarr;"
                      "cp -a /disks/state/. /var/lib/knarr; rm -r /disks/state; systemctl start knarr" % free_kib)
        shell.compare(beginning)
        run_ok(shell, "mkdir -m 700 Pictures; cd Pictures; seq %d | split -a 4 -l 1 - note" % (files * 4 // 5))
        run_ok(shell, "head -c %dk /dev/urandom >all; split -a 4 -n %d all photo; rm all; cd" % (5 * free_kib, files // 5))
        has(run_ok(shell, "sudo knarr folder add Pictures"), "no second copy")
        until(lambda: shell.run("knarr wait --timeout 20")[0] == 0, "the first copy", seconds=900)
        run_ok(shell, "sudo diff -r Pictures /mnt/usb/knarr/default/resources/Pictures && knarr status --check")
        run_ok(shell, "mv Pictures lost; sudo knarr restore ~/Pictures && diff -r -x .knarr lost Pictures")
    finally:
        machine.shell("systemctl stop knarr 'knarr-folder@*'; umount -l /var/lib/knarr;"
                      "find /etc/systemd/system -name 'knarr-folder@*' -prune -exec rm -r {} +; systemctl daemon-reload")


def test_the_watcher_of_roots_folder_may_only_read(machine, shell):
    """The folder contains a private directory of another user."""
    shell.compare(beginning)
    machine.shell("mkdir -p /srv/all/ann; echo a >/srv/all/ann/a; chown -R ann /srv/all/ann; chmod -R go= /srv/all")
    run_ok(shell, "sudo knarr folder add /srv/all all")
    until(lambda: "watching" in run_ok(shell, "knarr folder list"), "the unit watches")
    has(machine.shell("cat /proc/$(pidof knarr)/status"), "Uid:\t0\t", "CapEff:\t%016x" % 12, "CapBnd:\t%016x" % 12)
    filters = [machine.shell("systemctl show --value -p SystemCallFilter " + unit).split()
               for unit in ("knarr-folder@srv-all", "knarr-worker@a")]
    assert set(filters[0]) <= set(filters[1]) - {"chmod", "fsetxattr"} and "read" in filters[0]
    machine.shell("touch -a -d @1000000000 /srv/all/ann/a && echo b >>/srv/all/ann/a")
    until(lambda: run_ok(shell, "sudo knarr cat all/ann/a").split() == ["a", "b"], "the change arrives")
    assert machine.shell("stat -c %X /srv/all/ann/a").strip() == "1000000000"
    run_ok(shell, "knarr wait && knarr status --check")


def test_the_recipe_for_etc_keeps_members_keys_and_thieves_out(machine, shell):
    def readers_of(path):
        """Return the ways in which somebody gets the copy of /etc/shadow. Each command has a new login."""
        webdav = "curl -s http://127.0.0.1:1933/webdav/" + path
        ways = {"socket": ("ann", "knarr cat viking://" + path), "primary": ("ann", "cat /var/lib/knarr/viking/default/" + path),
                "stranger": ("bob", "knarr cat viking://%s; %s" % (path, webdav)), "no key": ("ann", webdav),
                "key": ("ann", webdav + ' -u "ann:$(cat ~ann/ann.key)"'), "thief": ("root", "cat /mnt/usb/knarr/default/" + path)}
        return {way for way, (user, command) in ways.items()
                if "daemon:*:" in machine.run("sh", "-c", command, user=user, errors="replace").stdout}

    shell.compare(beginning)
    run_ok(shell, "sudo knarr folder add /etc && knarr wait")
    assert readers_of("resources/etc/shadow") == {"thief"}
    run_ok(shell, "sudo knarr access add ann >ann.key")
    until(lambda: "UNAUTHENTICATED" in machine.shell("curl -s http://127.0.0.1:1933/api/v1/system/status"), "HTTP asks for a key")
    assert readers_of("resources/etc/shadow") == {"thief"}
    run_ok(shell, "sudo knarr folder remove /etc && sudo knarr rm -r etc")

    shell.compare(next(recipe for recipe in recipes if recipe.startswith("Protect /etc")).split("A deleted directory")[0])
    until(lambda: readers_of("resources/etc/shadow") == set(), "the backup is encrypted")
    has(run_ok(shell, "sudo knarr cat /etc/shadow"), "daemon:*:")
    for secret in "/etc/knarr/root/master.key", "/etc/openviking/ov.conf", "/etc/openviking/ov.conf.secrets":
        has(shell.run("sudo knarr cat " + secret)[1], "NOT_FOUND")


def test_two_users_each_protect_a_folder_and_read_only_their_own(machine, shell):
    def reads(user, command):
        return machine.run("sh", "-c", command, user=user).stdout

    shell.compare(beginning)
    machine.shell("usermod -aG knarr bob")
    for user in "ann", "bob":
        reads(user, f"mkdir ~{user}/of-{user} && echo diary of {user} >~{user}/of-{user}/secret")
        run_ok(shell, f"sudo knarr folder add ~{user}/of-{user}")
    run_ok(shell, "knarr wait && knarr status --check")
    for user in "ann", "bob":
        for way in "knarr cat of-{0}/secret", "curl -s http://127.0.0.1:1933/webdav/resources/of-{0}/secret":
            assert "".join(reads(user, way.format(owner)) for owner in ("ann", "bob")).count("diary of") == 1
            has(reads(user, way.format(user)), "diary of " + user)
        assert reads(user, "grep -rsl -e 'diary of' -e of-ann/secret /var/lib/knarr /mnt/usb") == ""


def test_a_refusal_names_a_containers_user_by_its_number(shell):
    run_ok(shell, "populate_system")
    has(shell.run("sudo knarr folder add /var/lib/docker/volumes/app")[1], "user 70 cannot read")


def test_wait_finds_the_watcher_that_folder_add_has_started_again(machine, shell):
    """The watcher is slow to start, as on a busy machine."""
    shell.compare(beginning)
    run_ok(shell, "sudo knarr folder add ~/photos mine && knarr wait && sudo systemctl stop 'knarr-folder@*'")
    until(lambda: "stopped" in run_ok(shell, "knarr folder list"), "the server misses the watcher")
    machine.shell("cd /etc/systemd/system/knarr-folder@home-ann-photos.service.d; "
                  "printf '[Service]\\nExecStart=\\nExecStart=sh -c \"sleep 2; exec knarr folder watch %%f\"\\n' >slow.conf")
    run_ok(shell, "sudo knarr folder add ~/photos && knarr wait")


def test_a_paused_disk_can_be_ejected(shell):
    shell.compare(beginning)
    run_ok(shell, "knarr backup pause disk && sudo umount /mnt/usb && plug usb && knarr backup resume disk")
    run_ok(shell, "knarr write a --content a && knarr wait")


def test_the_page_for_applications_works_with_the_package(shell):
    """The machine cannot reach PyPI, so pip finds Debian's boto3."""
    for_docker, for_package = document("docs/users/application.md").split("\n## With the Debian package")
    shell.compare(beginning)
    for step in steps_of(for_docker):
        if re.match(r"cat >\w+\.py ", step.command):
            shell.take(step)
    shell.compare(for_package)
    assert run_ok(shell, ".venv/bin/python -c 'import knarr; print(next(knarr.Client().changes(\"s3://photos\")).name)'") == "2026/hello.txt\n"


def test_the_page_for_regions_works_with_the_package(machine, shell):
    """The machine is both the server and the region."""
    shell.compare(beginning + document("docs/users/regions.md"))
    has(run_ok(shell, "sudo knarr-worker status"), "http://*:9000, for the server at https://storage.example.com:9443")
    run_ok(shell, "sudo systemctl stop knarr")
    until(lambda: "x-knarr-stale-ms" in run_ok(shell, 'curl -sf -D - -o again.jpg "$link" && cmp again.jpg photos/1.jpg'), "the outage")
    server, region = (set(re.findall(r"gateway_unconfined missing=(\w+)", machine.output_of("journalctl", "-u", unit)))
                      for unit in ("knarr", "knarr-worker@eu"))
    assert region == server, "the unit keeps the region's gateway from confining itself"


def test_a_join_checks_a_region_with_the_rights_of_its_service(shell):
    shell.compare(beginning + document("docs/users/regions.md").split("\n## Add a region")[0])
    run_ok(shell, "sudo knarr backup add eu --worker --serve photos --host storage.example.com >invitation")
    run_ok(shell, "sudo install -m 600 s3.key /etc/knarr/own.key")
    join = "sudo knarr-worker join - <invitation --tls-cert /etc/knarr/s3.crt --tls-key /etc/knarr/own.key --listen "
    has(shell.run(join + "'*:443'")[1], "port 443", "runs as the user knarr")
    has(shell.run(join + "'*:9000'")[1], "cannot read /etc/knarr/own.key", "runs as the user knarr")
    run_ok(shell, "sudo chown knarr /etc/knarr/own.key && " + join + "'*:9000'")
    until(lambda: shell.run("curl -sf https://storage.example.com:9000/minio/health/ready")[0] == 0, "the region answers")


def serves_photos(shell):
    run_ok(shell, "knarr cat photos/1.jpg | cmp - photos/1.jpg && knarr write later --content x")
    assert run_ok(shell, "sudo find /var/lib/knarr /mnt/*/knarr -user root") == ""


def await_restart_loop(machine):
    until(lambda: int(machine.output_of("systemctl", "show", "knarr", "-P", "NRestarts")) > 1, "the service fails again and again")


def test_a_promotion_beside_the_running_service(machine, shell):
    """The service may not write ov.conf, and the new disk belongs to root."""
    shell.compare(beginning)
    pid = machine.output_of("systemctl", "show", "knarr", "-P", "MainPID")
    run_ok(shell, "plug new; sudo mkdir /mnt/new/knarr; sudo knarr backup add new /mnt/new/knarr && sudo knarr promote new --yes")
    serves_photos(shell)
    assert machine.output_of("systemctl", "show", "knarr", "-P", "MainPID") == pid
    run_ok(shell, "sudo systemctl restart knarr; knarr wait && knarr verify --content")


def test_a_promotion_while_the_service_fails_to_start(machine, shell):
    shell.compare(beginning)
    run_ok(shell, "sudo systemctl kill -s KILL knarr; sudo rm -r /var/lib/knarr/viking")
    await_restart_loop(machine)
    has(shell.run("knarr promote disk --yes")[1], "with sudo")
    has(run_ok(shell, "sudo knarr promote disk --yes"), "The service is running")
    serves_photos(shell)


def test_a_promotion_asks_to_stop_a_service_that_waits_for_its_primary(machine, shell):
    shell.compare(beginning)
    run_ok(shell, "sudo systemctl stop knarr")
    run_ok(shell, """sudo knarr config set storage.agfs.s3 '{"endpoint": "http://127.0.0.1:9", "bucket": "gone", "access_key": "a", """
                  """"secret_key": "b"}' && sudo knarr config set storage.agfs.backend s3 && sudo systemctl start --no-block knarr""")
    until(lambda: "primary_away" in machine.output_of("journalctl", "-u", "knarr"), "the server waits")
    has(shell.run("sudo knarr promote disk --yes")[1], "stop the server: sudo systemctl stop knarr")
    run_ok(shell, "sudo systemctl stop knarr && sudo knarr promote disk --yes")
    serves_photos(shell)


def test_a_promotion_in_the_directory_of_a_running_worker(machine, shell):
    """The worker runs, and its directory lies in the workspace of the package's empty server."""
    command = "knarr promote --location /var/lib/knarr/eu --key /mnt/stick/knarr.key --yes"
    shell.compare(beginning)
    run_ok(shell, "sudo knarr config set storage.agfs.backups.sync_type sync")
    run_ok(shell, 'sudo knarr-worker join "$(sudo knarr backup add eu --worker --host localhost)" --dir /var/lib/knarr/eu')
    until(lambda: "kit" not in shell.run("knarr wait; sudo knarr drill --key /mnt/stick/knarr.key")[1], "the worker has the kit")
    run_ok(shell, "sudo systemctl stop knarr; unplug usb; sudo rm -r /var/lib/knarr/{.knarr,viking} /etc/knarr/{root/master.key,workers}")
    run_ok(shell, "sudo install -m 644 /usr/share/knarr/ov.conf /etc/openviking/ && sudo systemctl start knarr")
    has(shell.run(command)[1], "sudo")
    has(shell.run("sudo " + command)[1], "--without disk")
    run_ok(shell, "sudo cmp /usr/share/knarr/ov.conf /etc/openviking/ov.conf && knarr health")
    advice = "sudo knarr config set storage.agfs.backups.sync_type async"
    has(shell.run("sudo %s --without disk" % command)[1], advice)
    has(run_ok(shell, "%s && sudo %s --without disk" % (advice, command)), "The service is running")
    run_ok(shell, "sudo knarr backup remove disk --force; knarr cat photos/1.jpg | cmp - photos/1.jpg && knarr write later --content x")
    run_ok(shell, "sudo systemctl is-active knarr-worker@eu")


@pytest.fixture
def check_transcript(machine, pytestconfig):
    """Compare a part of a document with the real output, or write that output into the document."""
    def check(name, text, before=""):
        with new_installation(machine, text) as shell:
            shell.compare(before)
            if pytestconfig.getoption("record"):
                replace(project_path(name), document(name).replace(text, shell.record(text)))
            else:
                shell.compare(text)
    return check


def test_a_first_day(check_transcript):
    check_transcript("docs/users/first-day.md", document("docs/users/first-day.md"))


@pytest.mark.parametrize("recipe", recipes, ids=title_of)
def test_recipe(check_transcript, recipe):
    check_transcript("docs/users/recipes.md", recipe, beginning)

"""A power cut behind an SMB share, whose client passes on no syncfs.

Samba, Linux's client and knarr run in User-Mode Linux, and talk over its own loopback device. Killing that kernel loses whatever Samba
has not synced.
"""

import contextlib
import os
import shutil
import signal
import subprocess

import pytest

from support import LeftOut, content_of, replace, tree, until

SAMBA = """[global]
interfaces = lo
bind interfaces only = yes
map to guest = Bad User
guest account = root
load printers = no
disable spoolss = yes
%s
[share]
path = /run/behind
guest ok = yes
read only = no
""" % "\n".join(f"{name} = /run/samba" for name in (
    "private dir", "lock directory", "state directory", "cache directory", "pid directory", "ncalrpc dir"))

# The long commit interval keeps ext4 from saving us by itself.
GUEST = """#!/bin/bash
set -ex
trap 'echo ENDED; sleep 1000' EXIT
export PATH=%(programs)s:/usr/sbin:/usr/bin:/sbin:/bin HOME=/run
mount -t proc proc /proc
mount -t tmpfs tmpfs /run
mkdir -p /run/{behind,share,samba,lib,log}
mount -o commit=3600 /dev/ubda /run/behind
ln -s /usr/lib/uml/modules /run/lib/modules
modprobe -d /run -a cifs nls_utf8 hmac cmac ccm gcm ctr ecb sha512_generic
ip link set lo up
smbd -F --no-process-group -s %(directory)s/smb.conf -l /run/log &
until mount -t cifs //127.0.0.1/share /run/share -o guest,vers=3.0; do sleep 0.2; done
echo '%(conf)s' >/run/ov.conf
export OPENVIKING_CONFIG_FILE=/run/ov.conf
start() { knarrd & server=$!; until knarr ls viking:// >/dev/null 2>&1; do kill -0 $server; sleep 0.2; done; }
settle() { %(settle)s; }
start
seq 50000 >/run/large
knarr put /run/large old/large
knarr write old/removed --content text
settle
knarr rm old/removed
knarr mv old new
settle
echo SUCCEEDED
"""
BACKUP = '"agfs": {"backups": {"items": [{"name": "nas", "backend": "local", "local": {"local_dir": "/run/share/viking"}, "keep_days": 0}]}}'
ROLES = {
    "backup": {"conf": '{"storage": {"workspace": "/run/data", %s}}' % BACKUP, "settle": "knarr wait"},
    "primary": {"conf": '{"storage": {"workspace": "/run/data", "agfs": {"knarr": {"primary_dir": "/run/share/viking"}}}}',
                "settle": "kill $server; wait $server; [ -e /run/again ] || start; touch /run/again"},  # a stop makes a checkpoint
}


@pytest.mark.parametrize("role", ROLES)
def test_a_share_keeps_files_removals_and_renames_through_a_power_cut(site, role):
    if not all(map(shutil.which, ("linux.uml", "smbd", "mount.cifs", "modprobe", "debugfs"))):
        raise LeftOut("needs user-mode-linux, samba, cifs-utils, kmod and e2fsprogs")
    image, console = site.path("behind.img"), site.path("console")
    subprocess.run(["mkfs.ext4", "-q", image, "64M"], check=True, capture_output=True)
    replace(site.path("smb.conf"), SAMBA)
    replace(site.path("init"), GUEST % {"programs": site.programs, "directory": site.directory, **ROLES[role]})
    os.chmod(site.path("init"), 0o755)
    with open(console, "wb") as output:
        guest = subprocess.Popen(
            ["linux.uml", "mem=512M", "root=/dev/root", "rootfstype=hostfs", "rootflags=/", "ro", "init=" + site.path("init"),
             "ubd0=" + image, "quiet", "con=null", "con0=null,fd:1", "uml_dir=" + site.directory],
            stdin=subprocess.DEVNULL, stdout=output, stderr=output, env={**os.environ, "TMPDIR": "/dev/shm"}, start_new_session=True)
    try:
        until(lambda: guest.poll() is not None or b"\nENDED" in content_of(console), "the guest has done its work")
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(guest.pid, signal.SIGKILL)
        guest.wait()
    assert b"\nSUCCEEDED" in content_of(console), content_of(console).decode(errors="replace")[-3000:]
    assert subprocess.run(["e2fsck", "-fy", image], capture_output=True, check=False).returncode in (0, 1)
    subprocess.run(["debugfs", "-R", "rdump /viking " + site.directory, image], check=True, capture_output=True)
    found = tree(site.path("viking/default/resources"))
    assert sorted(found) == [b"new", b"new/large"]
    assert found[b"new/large"] == b"".join(b"%d\n" % number for number in range(1, 50001))

#!/usr/bin/python3
"""./quickstart works in a bare root of a Debian release, for an ordinary user with sudo.

    quickstart_story.py BUILD RELEASE

The bare root is made once and kept in BUILD; all changes go to an overlay in memory.  Exit status 77: this machine cannot
make such a root.
"""

import os
import subprocess
import sys

sys.dont_write_bytecode = True
from machine import Unable, bare_root, check_host

SOURCES = os.path.normpath(os.path.join(os.path.dirname(os.path.abspath(__file__)), "../.."))

# Arguments: the bare root, the sources, the script for the inside.  Mounts and processes end with the namespaces.
ENTER = """
mount -t tmpfs none /mnt
mkdir /mnt/upper /mnt/work /mnt/root
mount -t overlay -o "lowerdir=$1,upperdir=/mnt/upper,workdir=/mnt/work" none /mnt/root
mkdir /mnt/root/knarr
tar -C "$2" --exclude=./build --exclude=./.git -c . | tar -C /mnt/root/knarr -x
cp /etc/resolv.conf /etc/hosts /mnt/root/etc/
mount -t proc none /mnt/root/proc
mount --rbind /dev /mnt/root/dev
exec chroot /mnt/root env -i PATH=/usr/sbin:/usr/bin ${http_proxy:+"http_proxy=$http_proxy"} sh -euc "$3"
"""

INSIDE = """
apt-get -qq update
DEBIAN_FRONTEND=noninteractive apt-get -qq -y --no-install-recommends install sudo >/dev/null
printf 'Defaults env_keep += http_proxy\\nann ALL=NOPASSWD: ALL\\n' >/etc/sudoers.d/ann
useradd --create-home ann
chown -R ann /knarr
runuser -u ann -- /knarr/quickstart

# ./check installs packages with services in the same way.
. /knarr/cmake/packages.sh
packages_install memcached
echo "memcached is $(systemctl is-enabled memcached 2>/dev/null)"
"""


def main():
    build, release = sys.argv[1:]
    try:
        check_host()
        root = bare_root(os.path.join(build, "bare-" + release), release)
    except Unable as why:
        print("left out:", why)
        sys.exit(77)
    done = subprocess.run(["unshare", "--mount", "--pid", "--fork", "--kill-child", "sh", "-euc", ENTER, "sh", root, SOURCES,
                           INSIDE], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    expected = ("will be installed", "is ready", "$ curl", "What next", "memcached is disabled")
    lacking = [part for part in expected if part not in done.stdout]
    if done.returncode != 0 or lacking:
        sys.exit("%s\nexit status %d; not in the output: %s" % (done.stdout[-8000:], done.returncode, lacking))
    print("ok ./quickstart on Debian %s, with %d warnings" % (release, done.stdout.count("warning:")))


main()

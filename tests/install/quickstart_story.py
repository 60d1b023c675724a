#!/usr/bin/python3
"""./quickstart works in a bare root of a Debian release, for an ordinary user with sudo.

    quickstart_story.py BUILD RELEASE

The release jammy is Ubuntu 22.04, with CMake 3.22 and the oldest libraries.  That root has no curl, and loses apt, dpkg, sudo
and ninja before ./quickstart begins.

The bare root is made once and kept in BUILD; all changes go to an overlay in memory.  Exit status 77: this machine cannot
make such a root.
"""

import os
import subprocess
import sys

sys.dont_write_bytecode = True
from machine import Unable, bare_root, check_host, with_sources

INSIDE = """
runuser -u ann -- /knarr/quickstart

# ./check installs packages with services in the same way.
. /knarr/cmake/packages.sh
packages_install memcached
echo "memcached is $(systemctl is-enabled memcached 2>/dev/null)"
"""

WITHOUT_APT = """
. /knarr/cmake/packages.sh
packages_install $packages_build make
cmake --version
cd /usr/bin
rm apt* dpkg* sudo ninja
runuser -u ann -- /knarr/quickstart
"""


def ubuntu_root(build):
    """Debian 13 has the keys of Ubuntu."""
    keyring = os.path.abspath(os.path.join(build, "ubuntu-keyring.gpg"))
    with open(keyring, "w") as file:
        with_sources(bare_root(os.path.join(build, "bare-trixie"), "trixie"),
                     "apt-get -qq install ubuntu-keyring >&2; cat /usr/share/keyrings/ubuntu-archive-keyring.gpg", stdout=file, check=True)
    return bare_root(os.path.join(build, "bare-jammy"), "jammy", "http://archive.ubuntu.com/ubuntu",
                     ["--components=main,universe", "--keyring=" + keyring])


def main():
    build, release = sys.argv[1:]
    try:
        check_host()
        if release == "jammy":
            root, script = ubuntu_root(build), WITHOUT_APT
            expected = ("cmake version 3.22", "no apt", "is ready", "The page of this server", "What next")
        else:
            root, script = bare_root(os.path.join(build, "bare-" + release), release), INSIDE
            expected = ("will be installed", "is ready", "$ curl", "What next", "memcached is disabled")
    except Unable as why:
        print("left out:", why)
        sys.exit(77)
    done = with_sources(root, script, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    lacking = [part for part in expected if part not in done.stdout]
    if done.returncode != 0 or lacking:
        sys.exit("%s\nexit status %d; not in the output: %s" % (done.stdout[-8000:], done.returncode, lacking))
    print("ok ./quickstart on %s, with %d warnings" % (release, done.stdout.count("warning:")))


main()

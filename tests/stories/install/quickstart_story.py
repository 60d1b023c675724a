"""./quickstart works in a bare root of a Debian release, for an ordinary user with sudo.

The bare root is made once and kept in BUILD; all changes go to an overlay in memory.
"""

import os
import subprocess

import pytest

from support import has
from support.machine import bare_root, check_host, with_sources

INSIDE = """
runuser -u ann -- /knarr/quickstart

# The README's next command works without CMake on the PATH, even after ./check has remade the environment.
cd /knarr
rm build/venv/bin/*
runuser -u ann -- ninja -C build/release package
echo "The package needs $(dpkg-deb --field build/release/knarr_*.deb Depends)"

# ./check installs packages with services in the same way.
. /knarr/cmake/packages.sh
packages_install memcached
echo "memcached is $(systemctl is-enabled memcached 2>/dev/null)"
"""

WITHOUT_APT = """
. /knarr/cmake/packages.sh
packages_install $packages_build clang-22 cmake make python3-venv
cmake --version
cd /usr/bin
rm apt* dpkg* sudo ninja
runuser -u ann -- /knarr/quickstart
"""


def run_quickstart(root, script):
    done = with_sources(root, script, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    assert done.returncode == 0, done.stdout[-8000:]
    return done.stdout


@pytest.mark.parametrize("release", ["bookworm", "trixie"])
def test_quickstart_installs_what_debian_lacks(build, release):
    check_host()
    has(run_quickstart(bare_root(os.path.join(build, "bare-" + release), release), INSIDE),
        "will be installed", "clang-22", "pip installs CMake", "is ready", "$ curl", "sudo knarr folder add",
        "libczmq4 (>=", "memcached is disabled")


def test_quickstart_works_without_apt(build):
    """Debian 12's own CMake is too old. Its root has no curl here, and loses apt, dpkg, sudo and ninja."""
    check_host()
    has(run_quickstart(bare_root(os.path.join(build, "bare-bookworm")), WITHOUT_APT),
        "cmake version 3.25", "no apt", "pip installs CMake", "is ready", "The page of this server", "What next")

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
from machine import Unable, bare_root, check_host, with_sources

INSIDE = """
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
    done = with_sources(root, INSIDE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    expected = ("will be installed", "is ready", "$ curl", "What next", "memcached is disabled")
    lacking = [part for part in expected if part not in done.stdout]
    if done.returncode != 0 or lacking:
        sys.exit("%s\nexit status %d; not in the output: %s" % (done.stdout[-8000:], done.returncode, lacking))
    print("ok ./quickstart on Debian %s, with %d warnings" % (release, done.stdout.count("warning:")))


main()

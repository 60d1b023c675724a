"""calls - the system calls of a command, as strace shows, delays and fails them."""

import os
import re
import shutil
import subprocess

from support import LeftOut, content_of, same


def needs_strace():
    if not shutil.which("strace"):
        raise LeftOut("needs strace")


def under_strace(site, *options, words):
    """Start knarr. The trace goes to the file "calls"."""
    needs_strace()
    return subprocess.Popen(["strace", "-o", site.path("calls"), *options, os.path.join(site.programs, "knarr"), *words],
                            cwd=site.directory, env=site.environment(), stdout=subprocess.PIPE, stderr=subprocess.STDOUT)


def calls_of(site, names, *words, options=()):
    """Run knarr to its good end. Return those of its calls that have one of the names, in their order."""
    command = under_strace(site, "-f", "--seccomp-bpf", "-etrace=" + names, *options, words=words)
    said = command.communicate()[0]
    same(command.returncode, 0, said)
    return re.findall(r"^\d+ +(\w+)\(", content_of(site.path("calls")).decode(errors="replace"), re.MULTILINE)


def slow_down(site, names="fdatasync", milliseconds=20):
    """Let these calls of the next server take as long as on a slow disk. server_calls() counts them."""
    needs_strace()
    site.wrapper = ["strace", "-Df", "--seccomp-bpf", "-yo", site.path("server-calls"), "-etrace=" + names,
                    "-einject=%s:delay_enter=%dms" % (names, milliseconds)]


def server_calls(site, below):
    """Count the calls so far on the files at or below a path."""
    return content_of(site.path("server-calls")).count(b"<" + os.fsencode(os.path.realpath(site.path(below))))

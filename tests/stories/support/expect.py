"""expect - what a story expects of the machine, and how it waits for a result."""

import ctypes
import functools
import os
import subprocess
import time
import unittest

# How long one step may take.
TIMEOUT_SECONDS = int(os.environ.get("KNARR_STORY_TIMEOUT", 240))
SEED = int(os.environ.get("KNARR_SEED", 1))  # ./check --long sets a fresh seed
SAMPLE_STEP = int(os.environ.get("KNARR_TEST_SAMPLE", 1))  # a sweep tries one of so many cases: cmake/stories.cmake
AT_WORKERS = bool(os.environ.get("KNARR_STORY_WORKERS"))
AT_A_REGION = bool(os.environ.get("KNARR_STORY_REGION"))
CLONE_NEWNS = 0x20000


class LeftOut(unittest.SkipTest):
    """This machine or this user cannot run the story. pytest reports it as skipped."""


def needs_root():
    if os.geteuid() != 0:
        raise LeftOut("needs root")


@functools.cache  # only once: running threads, such as those of ZeroMQ, would stay in the old namespace
def needs_private_mounts():
    """Enter a new mount namespace. Otherwise another test's new namespace may copy a mount, and the file system then
    outlives `umount`: after a power cut, the next `mount` returns the dead file system."""
    needs_root()
    if ctypes.CDLL(None).unshare(CLONE_NEWNS) != 0:
        raise LeftOut("needs a mount namespace")
    subprocess.run(["mount", "--make-rprivate", "/"], check=True)


def needs_no_worker(reason):
    if AT_WORKERS:
        raise LeftOut("not at a worker: " + reason)


def until(condition, what, seconds=TIMEOUT_SECONDS):
    """Poll the condition, and return its first true result. `what` describes the condition in a failure.
    A condition that starts a program gets longer pauses, which leave the processor to other tests."""
    __tracebackhide__ = True
    end = time.monotonic() + seconds
    while True:
        began = time.monotonic()
        found = condition()
        if found:
            return found
        if time.monotonic() > end:
            raise AssertionError("not within %d s: %s" % (seconds, what))
        time.sleep(min(max(0.02, 6 * (time.monotonic() - began)), 0.2))


def seconds_of(act):
    began = time.monotonic()
    act()
    return time.monotonic() - began


def same(found, expected, what=""):
    """An assertion that shows both values also where pytest does not run it. In a story, write `assert`."""
    __tracebackhide__ = True
    assert found == expected, "%s: %r, expected %r" % (what, found, expected)


def has(text, *parts):
    __tracebackhide__ = True
    for part in parts:
        assert part in text, "%r is not in:\n%s" % (part, text)

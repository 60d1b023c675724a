"""Eve swaps entries of a shared directory while root restores it, and gains nothing. strace stops the restore for her."""

import itertools
import os
import re
import signal

import pytest

from support import content_of, needs_root, same, until
from support.calls import under_strace
from support.folders import folder, keeping, remove, start_watcher
from support.owners import can, give
from support.trees import make, serve
from support.versions import moment

BOB, EVE = 5001, 5002


def source(site, *names):
    return site.path("source", *names)


def watch_a_share(site, files, owners):
    """Copy the folder, stop its watcher, and return that time."""
    needs_root()
    make(site, files)
    for name, (owner, mode) in owners.items():
        give(source(site, name), owner, mode=mode)
    os.chmod(source(site), 0o777)
    serve(site, keeping(site), knarr=folder(site, external=True))
    watcher = start_watcher(site)
    until(lambda: site.run("wait").returncode == 0, "the first copy")
    before = moment(site)
    watcher.terminate()
    watcher.wait()
    return before


def exchange(site, one, other):
    for old, new in (one, "between"), (other, one), ("between", other):
        os.rename(source(site, old), source(site, new))


def restore_with(site, words, options, *steps):
    """Run a restore, and take one step each time that the options of strace stop it. Returns False if it has left steps out."""
    def trace():
        return content_of(site.path("calls")).decode(errors="replace")

    make(site, {"calls": b""}, ".")
    command = under_strace(site, "-f", *options, words=["restore", *words])
    taken = 0
    while True:
        until(lambda: command.poll() is not None or len(re.findall("--- SIGSTOP .*\n(?:.*\n)*?.*stopped by", trace())) > taken, "a stop")
        if command.poll() is not None:
            command.communicate()
            return taken >= len(steps)
        if taken < len(steps):
            steps[taken]()
        taken += 1
        os.kill(int(trace().split()[0]), signal.SIGCONT)


def test_root_gives_away_no_directory_that_has_replaced_a_new_one(site):
    watch_a_share(site, {"bobs/secret": b"secret", "eves/own": b"own"}, {"bobs": (BOB, 0o700), "eves": (EVE, 0o755)})
    remove(site, "eves")
    assert restore_with(site, [source(site, "eves")], ["-etrace=mkdirat", "-einject=mkdirat:signal=STOP:when=2"],  # after .knarr
                        lambda: exchange(site, "eves", "bobs"))
    same((content_of(source(site, "eves/secret")), can(EVE, "cat", source(site, "eves/secret"))), (b"secret", False))


def test_a_directory_with_the_inode_of_a_checked_one_is_checked_again(site):
    """A new owner stands in for Eve's new directory, because not every disk gives her the number of the removed one."""
    watch_a_share(site, {"bobs/notes": b"secret"}, {"bobs": (BOB, 0o700)})
    remove(site, "bobs")
    assert restore_with(site, [source(site, "bobs")], ["-etrace=pwrite64", "-einject=pwrite64:signal=STOP:when=1"],
                        lambda: give(source(site, "bobs"), EVE))
    same((content_of(source(site, "bobs/notes")), can(EVE, "cat", source(site, "bobs/notes"))), (b"secret", False))


@pytest.mark.parametrize("earlier", [b"", b"public"])
def test_an_undo_hands_over_no_file_that_is_away_while_it_is_examined(site, earlier):
    """Bob's file has the name of Eve's, but for any one call with that name, her own file is back."""
    before = watch_a_share(site, {"eves": earlier}, {"eves": (EVE, 0o600)})
    words = [source(site), "--at", before, "--overwrite"]
    for call in itertools.count(1):
        remove(site, *os.listdir(source(site)))
        make(site, {"eves": b"secret", "spare": earlier})
        give(source(site, "eves"), BOB, mode=0o600)
        options = ["-Peves", "-etrace=/^openat", "-einject=/^openat:signal=STOP:when=%d..%d" % (call, call + 1)]
        with open(source(site, "eves")) as bobs:
            has_swapped = restore_with(site, words, options, *[lambda: exchange(site, "eves", "spare")] * 2)
            same(os.fstat(bobs.fileno()).st_uid, BOB, call)
        if not has_swapped:
            break
    assert call > 3


def test_a_replaced_file_is_not_set_aside_for_whoever_has_made_the_place(site):
    before = watch_a_share(site, {"private/key": b"old"}, {"private": (0, 0o700)})
    words = [source(site, "private/key"), "--at", before, "--overwrite"]
    make(site, {"private/key": b"secret"})
    for name in ".knarr", ".knarr/replaced":
        os.mkdir(source(site, name))
        give(source(site, name), EVE)
    aside = re.search("is now in (.*)", site.knarr("restore", *words))[1]
    same((content_of(aside), can(EVE, "cat", aside)), (b"secret", False))

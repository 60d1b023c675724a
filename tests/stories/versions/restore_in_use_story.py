"""`restore` leaves a file that a program is writing, and names the places that keep a file's old content."""

import os
import subprocess

import pytest

from support import content_of, has, needs_private_mounts, needs_root, same, tree
from support.folders import set_aside, watching
from support.owners import give
from support.restores import point, printed, restore, source
from support.trees import make


def spoil(site, names):
    """Return the words that undo it."""
    before = point(site)
    make(site, dict.fromkeys(names, b"bad"))
    site.in_sync()
    return [source(site), "--at", before, "--overwrite"]


@pytest.mark.parametrize("name, more", [("image", []), ("later", ["--delete"])])
def test_a_file_that_a_program_has_open_stays(site, name, more):
    watching(site, {"image": b"good", "other": b"good"})
    words = spoil(site, [name, "other"])
    with open(source(site, name), "ab") as file:
        said = restore(site, *words, *more, code=1)
        file.write(b" and work")
    has(said, source(site, name) + " is in use", "stop the program")
    same([content_of(source(site, each)) for each in (name, "other")], [b"bad and work", b"good"])
    restore(site, *printed(said))
    same(tree(source(site)), {b"image": b"good", b"other": b"good"})


def test_an_open_file_that_has_not_changed_is_no_obstacle(site):
    watching(site, {"log": b"good", "other": b"good"})
    words = spoil(site, ["other"])
    with open(source(site, "log"), "ab"), open(source(site, "other"), "rb"):
        restore(site, *words, "--consistent")
    same(content_of(source(site, "other")), b"good")


@pytest.mark.parametrize("name", ["z", "later"])
def test_a_consistent_restore_changes_nothing_while_a_file_is_open(site, name):
    watching(site, {"a": b"good", "z": b"good"})
    words = spoil(site, ["a", name])
    before = tree(source(site))
    with open(source(site, name), "ab"):
        said = restore(site, *words, "--consistent", code=1)
    same(tree(source(site)), before)
    restore(site, *printed(said))
    same(tree(source(site)), {b"a": b"good", b"z": b"good"})


def test_a_consistent_restore_changes_nothing_if_a_backup_lacks_a_file(site):
    watching(site, {"a": b"good a", "z": b"good z"})
    words = spoil(site, ["a", "z"])
    for here, _, names in os.walk(site.path("b1")):
        for path in (os.path.join(here, name) for name in names):
            if content_of(path) == b"good z":
                os.remove(path)
    has(restore(site, *words, "--consistent", code=1), "z is not restored", "nothing is changed")
    same((tree(source(site)), set_aside(site)), ({b"a": b"bad", b"z": b"bad"}, {}))


def test_a_consistent_restore_changes_nothing_if_a_directory_is_closed(site):
    needs_root()
    make(site, {"a": b"good", "z/b": b"good"})
    give(source(site), 65534)
    give(source(site, "a"), 65534)
    site.run_as_nobody()
    watching(site, {})
    has(restore(site, *spoil(site, ["a", "z/b"]), "--consistent", code=1, **site.as_user), "nothing is changed")
    same(content_of(source(site, "a")), b"bad")


def test_a_second_name_outside_the_restore_is_reported(site):
    watching(site, {"linked": b"good"})
    os.link(source(site, "linked"), site.path("outside"))
    words = spoil(site, ["linked"])
    for more in ["--dry-run"], []:
        has(restore(site, *words, *more, code=1), source(site, "linked") + " is replaced, but it had a second name")
    same([content_of(source(site, "linked")), content_of(site.path("outside"))], [b"good", b"bad"])


def test_a_mount_of_the_file_is_reported(site):
    needs_private_mounts()
    watching(site, {"config": b"good"})
    make(site, {"config": b""}, "container")
    done = subprocess.run(["unshare", "--mount", "sh", "-c", 'mount --bind source/config container/config && exec "$@"', "sh",
                           os.path.join(site.programs, "knarr"), "restore", *spoil(site, ["config"])],
                          cwd=site.directory, env=site.environment(), capture_output=True, text=True)
    same((done.returncode, content_of(source(site, "config"))), (1, b"good"), done)
    has(done.stderr, "its mount at " + site.path("container/config"))

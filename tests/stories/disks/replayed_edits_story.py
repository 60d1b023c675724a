"""A replay keeps what another program has written on the primary, and takes no torn write for such an edit."""

import os
import shutil
import signal

import pytest

from support import ROOT, backup, content_of, encryption, has, tree
from support.catalog import LARGE, create, set_aside
from support.damage import PRIMARY, at, put, repair

BOTH_FORMS = pytest.mark.parametrize("is_encrypted", [False, True])


def begin(site, is_encrypted=False, old=()):
    """Start a server whose checkpoint has the `old` files. No further checkpoint comes by itself."""
    configure = (lambda **more: encryption.configure(site, backup("b1", site.path("b1")), **more)) if is_encrypted else site.configure
    configure(knarr={"checkpoint_interval_ms": 600000, "journal_segment_bytes": 4 << 20})
    site.start()
    for name, content in dict(old).items():
        put(site, name, content)
    assert site.stop() == 0
    site.start()
    site.in_sync()


def crash(site):
    site.in_sync()
    site.stop(signal.SIGKILL)


def append(site, name, text):
    site.knarr("write", ROOT + name, "--append", "--content", text)


def read(site, name):
    return site.run("cat", ROOT + name).stdout


def add_line(site, name):
    """Do what `echo mine >>` does, and return the file's new bytes."""
    with open(at(site, PRIMARY, name), "ab") as file:
        file.write(b"mine\n")
    return content_of(at(site, PRIMARY, name))


def save(site, name, content, mtime=None):
    """Replace the file as an editor does."""
    create(site.path("draft"), content)
    if mtime:
        os.utime(site.path("draft"), (mtime, mtime))
    os.renames(site.path("draft"), at(site, PRIMARY, name))
    return content


@BOTH_FORMS
def test_an_edit_after_a_crash_is_set_aside(site, is_encrypted):
    begin(site, is_encrypted, old={"removed": b"old", "tree/a": b"old", "untouched": b"old"})
    files = {"echoed": b"ours", "saved": b"ours", "older": b"ours", "large": LARGE, "moved": b"ours", "parent/a": b"ours"}
    for name, content in files.items():
        put(site, name.replace("moved", "source"), content)
    site.knarr("mv", ROOT + "source", ROOT + "moved")
    site.knarr("rm", ROOT + "removed")
    site.knarr("rm", "-r", ROOT + "tree")
    crash(site)
    shutil.rmtree(at(site, PRIMARY, "parent"))
    edits = [add_line(site, "echoed"), save(site, "older", b"from last year", mtime=1e9)]
    edits += [save(site, name, b"my " + name.encode()) for name in ("large", "moved", "source", "removed", "tree/b", "parent")]
    edits.append(save(site, "saved", b"mine"))
    save(site, "untouched", b"stays")
    site.start()
    assert set_aside(site, "primary") == sorted(edits)
    has(site.logged(), "version_set_aside")
    has(site.run("status").stdout.decode(), "set aside")
    assert content_of(at(site, PRIMARY, "untouched")) == b"stays"
    assert all(read(site, name) == content for name, content in files.items())


@pytest.mark.parametrize("where", ["end", "head"])
def test_an_edit_of_a_file_with_repeated_appends_is_set_aside(site, where):
    begin(site, old={"log": LARGE})
    append(site, "log", "one")
    append(site, "log", "two")
    crash(site)
    edited = add_line(site, "log") if where == "end" else save(site, "log", b"mine" + LARGE[4:] + b"onetwo")
    site.start()
    assert set_aside(site, "primary") == [edited]
    assert read(site, "log") == LARGE + b"onetwo"
    repair(site)
    assert content_of(at(site, PRIMARY, "log")) == LARGE + b"onetwo"


def test_an_edit_is_found_in_a_directory_whose_rename_is_repeated(site):
    begin(site, old={"d/a": b"old", "d/b": b"old"})
    site.knarr("mv", ROOT + "d", ROOT + "e")
    put(site, "e/a", b"ours")
    put(site, "e/b", b"ours")
    crash(site)
    os.rename(at(site, PRIMARY, "e"), at(site, PRIMARY, "d"))
    edited = add_line(site, "d/a")
    site.start()
    assert set_aside(site, "primary") == [edited]
    assert tree(at(site, PRIMARY)) == {b"e": None, b"e/a": b"ours", b"e/b": b"ours"}


@BOTH_FORMS
def test_what_a_power_cut_leaves_is_not_set_aside(site, is_encrypted):
    """Each torn file has the time at which the kernel wrote it, not that of its record."""
    begin(site, is_encrypted, old={"undone": b"old", "tree/a": b"old", "log": LARGE})
    shutil.copytree(at(site, PRIMARY), site.path("checkpoint"))
    files = dict.fromkeys(("undone", "empty", "cut", "holes", "renamed"), b"ours" * 500)
    for name, content in files.items():
        put(site, name.replace("renamed", "source"), content)
    put(site, "touched", LARGE)
    site.knarr("mv", ROOT + "source", ROOT + "renamed")
    site.knarr("rm", "-r", ROOT + "tree")
    append(site, "log", "one")
    append(site, "log", "two")
    crash(site)
    shutil.copy2(site.path("checkpoint/undone"), at(site, PRIMARY, "undone"))
    shutil.copytree(site.path("checkpoint/tree"), at(site, PRIMARY, "tree"))
    tears = {"empty": lambda whole: b"", "cut": lambda whole: whole[:700], "renamed": lambda whole: whole[:700],
             "holes": lambda whole: bytes(512) + whole[512:], "touched": lambda whole: whole}
    if not is_encrypted:  # which never appends in place
        tears["log"] = lambda whole: whole[:-6] + b"\0\0\0tw"
    for name, tear in tears.items():
        save(site, name, tear(content_of(at(site, PRIMARY, name))))
    site.start()
    assert set_aside(site, "primary") == []
    assert all(read(site, name) == content for name, content in {**files, "log": LARGE + b"onetwo"}.items())

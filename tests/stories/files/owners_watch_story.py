"""A watcher stores the owners, ACLs and user.* attributes of its folder, and `knarr stat` shows them."""

import json
import os
import shutil
import struct

import pytest

from support import LeftOut, has, metadata, needs_private_mounts, needs_root, until
from support.attributes import CONFIGURED
from support.folders import MANY, await_finding, folder, keeping, remove, rename, start_watcher, stopped, watching
from support.health import ends_ok, expect
from support.image import run
from support.metadata import UNKNOWN
from support.trees import URI, make, on, serve
from support.versions import moment

LARGE = os.urandom(1 << 20) + b"more"
OTHER = "knarr.owner: 54321\nknarr.group: 54322\n"
SHARED = "knarr.acl: u::rw-,u:54321:rw-,g::---,m::rw-,o::---\n"


def rows(site):
    """Return {name: (mode, attributes)} of the folder's copy. The top has the name ""."""
    _, *entries = metadata.Client(site, is_watcher=False).ask("LIST", "viking://resources", "", 1000, 10000, 1, 1)
    return {entry[6][len("copy/"):]: (entry[3], (entry + [b""] * 2)[8].decode()) for entry in entries if entry[6].startswith("copy")}


def lines(site, name):
    return rows(site).get(name, (0, None))[1]


def give_away(site, *names):
    needs_root()
    for name in names:
        os.chown(site.path("source", name), 54321, 54322, follow_symlinks=False)


def set_xattr(site, name, key, value):
    try:
        os.setxattr(site.path("source", name), key, value)
    except OSError as error:
        raise LeftOut("needs a disk that stores %s: %s" % (key, error))


def share(site, name, rights=6, kind="access"):
    """Let the owner and the user 54321 in, and nobody else."""
    entries = (1, rights, -1), (2, rights, 54321), (4, 0, -1), (16, rights, -1), (32, 0, -1)
    set_xattr(site, name, "system.posix_acl_" + kind, struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *each) for each in entries))


def changes(site):
    """Return the number of changes that the backup has got."""
    site.knarr("wait")
    status = site.status()
    return status["applied"] + status["superseded"]


def inodes(site, *names):
    return [os.stat(on(site, place, name)).st_ino for place in ("primary", "b1") for name in names]


def test_the_first_copy_stores_what_is_unusual(site):
    make(site, {"mine": b"m", "theirs": b"t", "large": LARGE, "dir/shared": b"s", "drop/tagged": b"t", "closed": b"c", "sink": b"s"})
    os.symlink("mine", site.path("source/link"))
    give_away(site, "theirs", "large", "link", "dir")
    share(site, "dir/shared")
    set_xattr(site, "drop/tagged", "user.tags", b"red")
    os.chmod(site.path("source/drop"), 0o1777)
    os.chmod(site.path("source/closed"), 0)
    os.chmod(site.path("source/sink"), 0o220)
    watching(site, {})
    site.knarr("wait")
    assert rows(site) == {
        "": (0o755, "knarr.usual-owner: 0(root)\nknarr.usual-group: 0(root)\n"),
        "mine": (0o644, ""),
        "theirs": (0o644, OTHER),
        "large": (0o644, OTHER),
        "link": (0o644, "symlink: true\n" + OTHER),
        "dir": (0o755, OTHER),
        "dir/shared": (0o600, SHARED),
        "drop": (0o755, "knarr.mode: 1777\n"),
        "drop/tagged": (0o644, "knarr.xattr: user.tags=cmVk\n"),
        "sink": (0o620, "knarr.mode: 0220\n"),
        "closed": (0o400, "knarr.mode: 0000\n")}
    before = changes(site)
    assert changes(site) == before


def test_a_change_of_metadata_sends_no_content_and_an_append_keeps_it(site):
    make(site, {"small": b"s", "log": b"l" * 100000, "large": LARGE, "dir/inner": b"i"})
    os.symlink("small", site.path("source/link"))
    watching(site, {})
    site.knarr("wait")
    before = inodes(site, "small", "large", "link")
    names = "small", "log", "large", "link", "dir", ""
    give_away(site, *names)
    until(lambda: all(lines(site, name).endswith(OTHER) for name in names), "the events bring the owners")
    has(lines(site, ""), "knarr.usual-owner: 0(root)")
    site.knarr("wait")
    assert inodes(site, "small", "large", "link")[:3] == before[:3]
    for name in "log", "large":
        with open(site.path("source", name), "ab") as file:
            file.write(b"more")
    with stopped(site):
        os.chown(site.path("source/small"), 0, 0)
        os.chmod(site.path("source"), 0o700)
    site.knarr("wait")
    assert [lines(site, name) for name in ("small", "log", "large")] == ["", OTHER, OTHER]
    assert rows(site)[""][0] == 0o700
    ends_ok(site)


def set_row(site, name, text, mode=0o644):
    """Leave a row as an earlier watcher would have."""
    metadata.Client(site).change("MODE", (URI + "/" + name).rstrip("/"), mode, CONFIGURED, 0, 0, 0, text.encode())


def stat(site, name, *more):
    return json.loads(site.knarr("stat", "--json", URI + "/" + name, *more))


def compare_once(site):
    """Run the watcher of an external folder until it has sent what it can."""
    watcher = start_watcher(site)
    until(lambda: "usual" in (lines(site, "") or ""), "the top has its lines")
    until(lambda: json.loads(site.knarr("folder", "list", "--json"))[0]["state"] in ("watching", "waiting", "failing"), "it has compared")
    site.run("wait")
    watcher.terminate()
    watcher.wait()


def external(site, files):
    make(site, files)
    serve(site, keeping(site), knarr=folder(site, external=True))
    compare_once(site)


def test_a_persons_own_folder_gets_only_the_tops_lines(site):
    watching(site, MANY)
    before = changes(site)
    assert [name for name, (_, text) in rows(site).items() if text] == [""]
    os.chmod(site.path("source/d0/f0"), 0o600)
    assert changes(site) == before + 1


def test_chown_of_all_files_raises_no_alarm(site):
    watching(site, {"d%d/f%d" % (number % 4, number): b"%d" % number for number in range(600)})
    give_away(site, *rows(site))
    site.knarr("wait")
    assert all(text.endswith(OTHER) for _, text in rows(site).values())
    ends_ok(site)


def test_after_an_upgrade_what_cannot_be_compared_is_unknown_and_the_rest_is_known(site):
    external(site, {**MANY, "mine": b"m", "theirs": b"t"})
    set_row(site, "", "", 0o755)
    give_away(site, "theirs")
    remove(site, "d0", "d1")
    before = inodes(site, "theirs")
    compare_once(site)
    assert [lines(site, name) for name in ("mine", "theirs", "d0", "d0/f0", "d2/f2")] == ["", OTHER, UNKNOWN, UNKNOWN, ""]
    assert inodes(site, "theirs")[0] == before[0]
    assert [stat(site, name)["metadata"]["owner"] for name in ("mine", "d0/f0")] == [{"id": 0, "name": "root"}, None]


def test_an_unreadable_directory_does_not_keep_the_top_from_its_lines(site):
    needs_root()
    make(site, {"open": b"o", "private/inner": b"i"})
    site.run_as_nobody()
    run("chown", "-R", "65534:65534", site.path("source"))
    serve(site, keeping(site), knarr=folder(site))
    site.knarr("wait")
    give_away(site, "private")
    os.chmod(site.path("source/private"), 0o700)
    site.run("wait")
    set_row(site, "", "", 0o755)
    with stopped(site):
        pass
    until(lambda: "usual" in lines(site, ""), "the top has its lines again")
    assert [lines(site, name) for name in ("open", "private", "private/inner")] == ["", OTHER, UNKNOWN]


def test_nothing_is_rewritten_if_the_usual_owner_has_a_new_number(site):
    external(site, {"a": b"a", "dir/b": b"b"})
    needs_root()
    usual = "knarr.usual-owner: 4242(nobody)\nknarr.usual-group: 0(root)\n"
    set_row(site, "", usual, 0o755)
    run("chown", "-R", "nobody", site.path("source"))
    before = rows(site)
    compare_once(site)
    assert rows(site) == before


@pytest.mark.parametrize("lost", ["", "d0"])
def test_a_directory_in_place_of_a_lost_one_is_recorded_only_after_the_hold(site, lost):
    make(site, {"d0/deep/f%d" % number: b"%d" % number for number in range(20)})
    give_away(site, "d0")
    os.chmod(site.path("source", lost), 0o750)
    watching(site, {})
    site.knarr("wait")
    before = rows(site)[lost]
    with stopped(site):
        os.rename(site.path("source", lost).rstrip("/"), site.path("gone"))
        os.mkdir(site.path("source", lost))
    await_finding(site, "folder accept")
    os.chmod(site.path("source", lost), 0o775)
    site.run("wait")
    assert rows(site)[lost] == before
    site.knarr("folder", "accept", URI, "--yes")
    until(lambda: rows(site)[lost][0] == 0o775, "the directory follows")


def test_a_bare_mount_point_is_not_recorded(site):
    needs_private_mounts()
    point = site.path("source/disk")
    os.makedirs(point)
    run("mount", "-t", "tmpfs", "-o", "uid=54321,gid=54322,mode=700", "none", point)
    try:
        watching(site, {"disk/file": b"f"})
        os.chmod(point, 0o750)
        until(lambda: rows(site)["disk"] == (0o750, OTHER), "the event of the mount is followed")
    finally:
        run("umount", "--lazy", point)
    await_finding(site, "folder accept")
    site.run("wait")
    assert rows(site)["disk"] == (0o750, OTHER)


def test_what_does_not_fit_causes_a_note_while_it_is_there(site):
    make(site, {"dir/fork": b"f", "large": LARGE})
    for name in "dir/fork", "large":
        set_xattr(site, name, "user.fork", b"x" * 3000)
    watching(site, {})
    expect(site, "folder_metadata_omitted", URI, "2 paths")
    ends_ok(site, "folder_metadata_omitted")
    with stopped(site):
        os.removexattr(site.path("source/large"), "user.fork")
    rename(site, "dir", "new")
    site.knarr("wait")
    expect(site, "folder_metadata_omitted", URI, "1 path", site.path("source/new/fork"))
    has(site.knarr("stat", URI + "/new/fork"), "omitted")
    remove(site, "new")
    ends_ok(site)


def test_put_stores_a_mode_that_gives_nobody_more(site):
    make(site, {"shared": b"s", "drop/file": b"f", "team/file": b"t"})
    share(site, "shared")
    share(site, "team", rights=7)
    os.chmod(site.path("source/drop"), 0o1777)
    os.chmod(site.path("source"), 0o1777)
    serve(site, keeping(site))
    site.knarr("put", "-r", "source", URI)
    site.knarr("put", "source/shared", URI + "/single")
    found = rows(site)
    assert [found[name] for name in ("", "shared", "single", "drop", "team")] == [(mode, "") for mode in (0o755, 0o600, 0o600, 0o755, 0o700)]
    os.chmod(site.path("source/shared"), 0o640)
    before = changes(site)
    has(site.knarr("put", "-r", "source", URI), "0 sent")
    assert changes(site) == before


def test_stat_shows_the_metadata_also_of_the_past_and_no_command_shows_the_lines(site):
    watching(site, {"file": b"f", "drop/a": b"a"})
    site.knarr("wait")
    earlier = moment(site)
    give_away(site, "file")
    share(site, "file")
    set_xattr(site, "file", "user.tags", b"red")
    set_xattr(site, "file", "user.raw", b"\0\1")
    share(site, "drop", rights=7, kind="default")
    os.chmod(site.path("source/drop"), 0o3777)
    site.knarr("wait")
    has(site.knarr("stat", "source/file"), "mode      0660", "owner     54321\n", "group     54322\n", "acl       u::rw-,u:54321:rw-",
        'xattr     user.tags="red"', "xattr     user.raw=0sAAE=")
    has(site.knarr("stat", URI + "/drop"), "3777 drwxrwsrwt", "owner     0 (root)", "default   u::rwx,u:54321:rwx")
    has(site.knarr("stat", URI + "/file", "--at", earlier), "mode      0644", "owner     0 (root)")
    found = stat(site, "file")
    assert (found["mode"], found["metadata"]["mode"], found["metadata"]["owner"], found["metadata"]["xattrs"]["user.tags"]) == (
        0o600, 0o660, {"id": 54321}, "cmVk")
    assert "owner" not in site.knarr("stat", "viking://resources")
    for words in ("stat", URI + "/file"), ("ls", URI), ("ls", URI, "--at", moment(site)), ("tree", URI), ("versions", URI + "/file"):
        assert "knarr." not in site.knarr(*words) + site.knarr(*words, "--json")


def test_folder_add_warns_only_of_what_it_finds(site):
    make(site, {"plain": b"p"}, "first")
    make(site, {"program": b"p", "one": b"1"})
    os.chmod(site.path("source/program"), 0o4755)
    os.link(site.path("source/one"), site.path("source/two"))
    serve(site, keeping(site))
    assert "restore" not in site.knarr("folder", "add", "first")
    said = site.knarr("folder", "add", "source")
    has(said, "Hard links come back from a restore as separate files. That affects 2 files", "set-user-id", site.path("source/program"))
    assert "capabilities" not in said


@pytest.mark.slow
def test_exfat_that_is_mounted_for_another_user_changes_no_row(site):
    needs_private_mounts()
    if not shutil.which("mount.exfat-fuse"):
        raise LeftOut("needs exfat-fuse")
    site.disk("exfat", site.path("source"))
    watching(site, {"a": b"a", "dir/b": b"b"})
    site.knarr("wait")
    before = rows(site)
    with stopped(site):
        run("umount", site.path("source"))
        run("mount", "-t", "exfat-fuse", "-o", "loop,uid=54321,gid=54322", site.path("source.image"), site.path("source"))
    site.knarr("wait")
    assert os.stat(site.path("source/a")).st_uid == 54321 and rows(site) == before

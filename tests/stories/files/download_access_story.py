"""`get` and `recover --to` give nobody more access than the stored files did. Eve tries to gain some."""

import os
import shutil
import stat
import struct
import subprocess

import pytest

from support import MIB, LeftOut, content_of, has, metadata, needs_no_worker, needs_root, same, until
from support.folders import folder, keeping
from support.trees import URI, make, serve
from support.versions import moment

BOB, EVE, TEAM = 12345, 12346, 12347
ACCESS, DEFAULT = "system.posix_acl_access", "system.posix_acl_default"


def set_acl(path, which, user, rights, group=0, mask=7):
    entries = [(1, 7 if os.path.isdir(path) else 6, -1), (2, rights, user), (4, group, -1), (16, mask, -1), (32, 0, -1)]
    try:
        os.setxattr(path, which, struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *entry) for entry in entries))
    except OSError as error:
        raise LeftOut("needs ACLs") from error


def reads(user, path, group=None):
    assert os.path.exists(path)
    return subprocess.run(["cat", path], user=user, group=group or user, extra_groups=[], capture_output=True).returncode == 0


def mode_of(path):
    return oct(stat.S_IMODE(os.stat(path).st_mode))


def place(site, name, mode, owner=0, group=None, content=None):
    """Make a directory, or with content a file."""
    if content is None:
        os.mkdir(site.path(name))
    else:
        make(site, {name: content}, ".")
    os.chown(site.path(name), owner, owner if group is None else group)
    os.chmod(site.path(name), mode)
    return site.path(name)


def begin(site, **more):
    needs_root()
    needs_no_worker("recover --to reads the backup itself")
    os.chmod(site.directory, 0o755)
    serve(site, keeping(site), **more)


def store(site, modes):
    """A name with a slash at its end is a directory."""
    begin(site)
    place(site, "source", 0o755)
    for name, mode in modes.items():
        place(site, "source/" + name, mode, content=None if name.endswith("/") else os.urandom(MIB) if "large" in name else b"secret")
    site.knarr("put", "-r", "source", URI, "--wait")


def test_an_inherited_acl_opens_no_file_that_others_could_not_read(site):
    store(site, {"small": 0o640, "large": 0o640, "public": 0o644, "d/": 0o750, "d/inner": 0o644})
    for top, words in {"now": ["-r", URI], "past": ["-r", URI, "--at", moment(site)], "single": [URI + "/small"]}.items():
        set_acl(place(site, top, 0o755), DEFAULT, EVE, 7)
        site.knarr("get", *words, top)
        for name in ["small"] if top == "single" else ["small", "large", "d/inner"]:
            assert not reads(EVE, site.path(top, name)), (top, name)
    assert ACCESS in os.listxattr(site.path("now/public")) and DEFAULT in os.listxattr(site.path("now/d"))
    same((mode_of(site.path("now/small")), mode_of(site.path("now/d"))), ("0o640", "0o750"))


def test_an_acl_that_was_there_gives_nobody_more(site):
    store(site, {"same": 0o640, "replaced": 0o660})
    site.knarr("get", "-r", URI, "got")
    set_acl(site.path("got/same"), ACCESS, EVE, 6, mask=0)
    set_acl(place(site, "got/replaced", 0o600, group=TEAM, content=b"damaged"), ACCESS, BOB, 6, mask=6)
    site.knarr("get", "-r", URI, "got")
    same(content_of(site.path("got/replaced")), b"secret")
    assert not reads(EVE, site.path("got/same")) and not reads(EVE, site.path("got/replaced"), group=TEAM)


def test_a_directory_that_everybody_may_write_becomes_sticky(site):
    store(site, {"drop/": 0o777, "drop/a": 0o644})
    site.knarr("get", "-r", URI, "got")
    site.knarr("recover", "--to", "out")
    same({mode_of(site.path(top, "drop")) for top in ("got", "out/default/resources/copy")}, {"0o1777"})


@pytest.mark.parametrize("shared_mode", [0o777, 0o1777, 0o2775], ids=oct)
def test_root_gives_no_private_file_to_whoever_has_taken_its_name(site, shared_mode):
    store(site, {"small": 0o600, "large": 0o600, "bob/": 0o700, "bob/a": 0o644, "bob/d/": 0o755, "bob/d/b": 0o644})
    place(site, "shared", shared_mode, group=TEAM)
    place(site, "shared/bob", 0o755, EVE)
    for name in "small", "large", "bob/a":
        place(site, "shared/" + name, 0o644, EVE, content=b"bait")
    for _ in range(2):
        done = site.run("get", "-r", URI, "shared", check=True)
        has(done.stderr.decode(), "may have no right to them")
        same([name for name in ("small", "large", "bob/a", "bob/d/b") if reads(EVE, site.path("shared", name))], [])
    place(site, "shared/named", 0o755, EVE)
    site.knarr("get", "-r", URI + "/bob", "shared/named")
    site.knarr("get", URI + "/small", place(site, "shared/single", 0o644, EVE, content=b"bait"))
    assert not reads(EVE, site.path("shared/named/a")) and not reads(EVE, site.path("shared/single"))


def test_a_private_file_keeps_an_owner_who_has_a_right_to_it(site):
    store(site, {"bob/": 0o700, "bob/key": 0o600, "team/": 0o770, "team/plan": 0o660})
    place(site, "home", 0o755)
    place(site, "home/bob", 0o700, BOB)
    place(site, "home/team", 0o2770, group=TEAM)
    files = [place(site, "home/bob/key", 0o600, BOB, content=b"damaged"), place(site, "home/team/plan", 0o660, BOB, TEAM, b"damaged")]
    same(site.run("get", "-r", URI, "home", check=True).stderr, b"")
    same([(os.stat(path).st_uid, content_of(path)) for path in files], [(BOB, b"secret")] * 2)


def watched(site):
    """Store what a watcher of a share would send."""
    begin(site, knarr=metadata.folder())
    watcher = metadata.Client(site)
    watcher.make("")
    watcher.write("salaries", b"secret", "knarr.group: %d\n" % TEAM, 0o664)
    watcher.write("usual", b"secret", mode=0o640)
    watcher.write("bobs", b"secret", "knarr.owner: %d\n" % BOB, 0o600)
    watcher.write("with acl", b"secret", "knarr.acl: u::rw-,u:%d:rw-,g::---,m::rw-,o::---\n" % BOB, 0o600)
    for name, lines, mode in [("team", "knarr.group: %d\n" % TEAM, 0o770), ("tmp", "knarr.mode: 1777\n", 0o755),
                              ("eve", "knarr.owner: %d\n" % EVE, 0o755)]:
        watcher.make(name)
        watcher.mode(name, lines, mode)
    watcher.write("team/plan", b"secret")
    watcher.write("eve/roots", b"secret", mode=0o600)
    return metadata.uri("")


def test_the_rights_of_an_unusual_group_go_to_no_other(site):
    uri = watched(site)
    site.knarr("get", "-r", uri, "got")
    site.knarr("get", "-r", uri + "/team", "team")
    site.run("get", uri + "/salaries", "single", umask=0, check=True)
    same([mode_of(site.path(name)) for name in ("got/salaries", "got/usual", "got/team", "team", "single")],
         ["0o644", "0o640", "0o700", "0o700", "0o644"])
    shutil.rmtree(site.path("got/team"))
    place(site, "got/team", 0o770, group=EVE)
    site.knarr("get", "-r", uri, "got")
    assert not reads(EVE, site.path("got/team/plan"))
    site.knarr("get", "-r", uri + "/team", place(site, "chosen", 0o770, EVE))
    assert reads(EVE, site.path("chosen/plan"))
    place(site, "share", 0o2755, group=TEAM)
    site.knarr("get", "-r", uri, "share")
    same([mode_of(site.path("share", name)) for name in ("salaries", "team")], ["0o664", "0o2770"])


def test_the_rights_of_an_unknown_group_go_to_no_other(site):
    """A backup does not learn the group of a file that it excludes."""
    excluding = {**keeping(site), "excludes": [{"type": "FileExtensionPolicy", "extensions": ["tmp"]}]}
    needs_root()
    place(site, "source", 0o755)
    place(site, "source/salaries.tmp", 0o660, group=TEAM, content=b"secret")
    serve(site, excluding, knarr=folder(site))
    site.knarr("get", "-r", URI, "got", "--at", moment(site))
    same(mode_of(site.path("got/salaries.tmp")), "0o600")


def test_recover_to_widens_nothing_in_a_directory_with_a_default_acl(site):
    watched(site)
    until(lambda: site.status()["pending"] == 0, "the backup has all")
    set_acl(place(site, "out", 0o770), DEFAULT, EVE, 7)
    site.run("recover", "--to", "out")
    top = site.path("out/default/resources", metadata.TOP)
    same([mode_of(os.path.join(top, name)) for name in ("salaries", "usual", "team")], ["0o644", "0o640", "0o700"])
    assert ACCESS not in os.listxattr(os.path.join(top, "usual"))


def test_the_stored_owner_decides_who_may_keep_a_private_file(site):
    uri = watched(site)
    place(site, "shared", 0o777)
    site.knarr("get", uri + "/bobs", place(site, "shared/bobs", 0o600, BOB, content=b"damaged"))
    place(site, "got", 0o755)
    place(site, "got/eve", 0o755, EVE)
    for name in "bobs", "eve/roots":
        place(site, "got/" + name, 0o600, EVE, content=b"bait")
    site.knarr("get", "-r", uri, "got")
    same([os.stat(site.path(name)).st_uid for name in ("shared/bobs", "got/bobs", "got/eve/roots")], [BOB, 0, 0])


def test_the_originals_do_not_get_the_narrowed_mode_of_their_rows(site):
    uri = watched(site)
    site.knarr("get", "-r", uri, "got")
    set_acl(site.path("got/with acl"), ACCESS, BOB, 6, mask=6)
    os.chmod(site.path("got/tmp"), 0o1777)
    site.knarr("get", "-r", uri, "got")
    assert reads(BOB, site.path("got/with acl")) and mode_of(site.path("got/tmp")) == "0o1777"

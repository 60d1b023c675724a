"""A user finds a deleted file or a change, and gets it back with the path and the time that she sees."""

import json
import os
import re
import shutil

from support import ROOT, backup, content_of, has, replace, tree
from support.folders import watching
from support.trees import URI
from support.versions import changes, deleted, history, keeping, moment

TIME = r"\d{4}-\d\d-\d\d[ T][\d:.]+(?:Z|[-+]\d{4})?"


def said(site, *words, code=0, **more):
    """Return both outputs. `more` may set the working directory or the environment."""
    done = site.run(*words, **more)
    assert done.returncode == code, done.stderr.decode()
    return done.stdout.decode(), done.stderr.decode()


def test_ls_deleted_finds_files_and_directories_also_if_the_backups_lag(site):
    site.configure([keeping(site), backup("c", site.path("c"), keep_days=7)])
    site.start()
    for name in "stays", "back", "late", "gone", ".hidden", "sub/stays", "sub/gone", "old/a", "old/deep/b":
        site.write("d/" + name, name, "--wait")
    site.knarr("mkdir", "s3://photos")
    site.write("s3://photos/stays", "x", "--wait")
    site.knarr("rm", "d/back", "d/gone", "d/.hidden", "d/sub/gone", "d/old/a", "d/old/deep/b", "--wait")
    site.knarr("rm", "-r", "d/old", "--wait")
    site.knarr("backup", "pause", "c")
    site.write("d/back", "again")
    assert site.knarr("ls", "--deleted", "d").split() == ["gone", "old/"]
    assert site.knarr("ls", "--deleted", "-ra", "d").split() == [".hidden", "gone", "old/", "old/a", "old/deep/", "old/deep/b", "sub/gone"]
    assert site.knarr("ls", "--deleted", "d/old", "d/gone", "d/stays").split() == \
        [ROOT + "d/old:", "a", "deep/", ROOT + "d/gone:", "gone", ROOT + "d/stays:"]
    assert site.knarr("ls", "--deleted", "-r").split() == \
        [ROOT + "d/" + name for name in ("gone", "old/", "old/a", "old/deep/", "old/deep/b", "sub/gone")]
    has(site.refused("ls", "--deleted", "d/never"), "NOT_FOUND")
    has(site.refused("ls", "--deleted", "--at", "1h", code=2), "--at")

    site.knarr("get", "-r", "d/old", "out", "--at", re.search(TIME, site.knarr("ls", "--deleted", "-l", "d").splitlines()[1])[0])
    assert tree(site.path("out")) == {b"a": b"old/a", b"deep": None, b"deep/b": b"old/deep/b"}

    site.knarr("backup", "pause", "b")
    site.knarr("rm", "d/late")
    found, doubt = said(site, "ls", "--deleted", "d", code=1)
    assert found.split() == ["gone", "late", "old/"]
    has(doubt, "no backup reaches")


def test_versions_r_since_tells_what_was_added_changed_and_removed(site):
    site.configure([keeping(site)])
    site.start()
    for name in "same", "changed", "sub/removed":
        site.write("d/" + name, "1", "--wait")
    before = moment(site)
    site.write("d/changed", "22", "--wait")
    site.write("d/new/added", "333", "--wait")
    site.knarr("rm", "-r", "d/sub", "--wait")
    assert changes(site, "d", "--since", before) == [("d/changed", "changed"), ("d/new/added", "added"), ("d/sub/removed", "removed")]
    assert [line.split()[1:4] for line in site.knarr("versions", "-r", "d", "--since", before).splitlines()] == \
        [["changed", "2", ROOT + "d/changed"], ["added", "3", ROOT + "d/new/added"], ["removed", ROOT + "d/sub/removed", "(b)"]]
    for since in "yesterday", "2h", "1w":
        assert len(changes(site, "d", "--since", since)) == 6
    has(said(site, "versions", "-r", "d", "--since", "2h")[1], "the history begins after that time")
    assert said(site, "versions", "-r", "d", "--since", before)[1] == ""
    assert history(site, "d/changed", "--since", before) == [b"22"]
    assert changes(site, "d/changed", "--since", before) == [("d/changed", "changed")]
    assert site.knarr("versions", "d/same", "--since", before) == ""
    has(site.refused("versions", "d", "--since", before), "add -r")
    has(site.refused("versions", "-r", "never"), "no version")
    has(site.refused("versions", "-r", "d", "--since", "soon", code=2), "is not a time")


def test_a_list_of_many_changes_has_each_change_once(site):
    """The long name fills a page with few rows. Each backup ends its pages at other rows."""
    top = "/".join(["x" * 200] * 12)
    site.configure([keeping(site), backup("c", site.path("c"), keep_days=7, excludes=[{"type": "FileExtensionPolicy", "extensions": ["7$"]}])])
    site.start()
    os.mkdir(site.path("in"))
    names = ["%02d" % number for number in range(60)]
    for name in names:
        replace(site.path("in", name), "")
    site.knarr("put", "-r", site.path("in"), top, "--wait")
    for size in range(40):
        site.write(top + "/30", "a" * size, "--wait")
    assert [(path[-2:], change) for path, change in changes(site, ".")] == \
        [(name, change) for name in names for change in ["changed"] * 40 * (name == "30") + ["added"]]


def test_the_commands_that_read_take_the_local_path_of_a_watched_folder(site):
    watching(site, {"a.jpg": b"one", "C#/b%41?.txt": b"signs", "sub/c": b"c", "twin": b"local"})
    top = site.path("source")
    os.symlink(top, site.path("link"))
    os.symlink("source/sub/c", site.path("file"))
    os.symlink("a.jpg", top + "/inner")
    site.write("twin", "short path")
    before = moment(site)
    os.mkdir(top + "/here")
    shutil.rmtree(top + "/sub")
    site.in_sync()

    for cwd, word in ((top, top + "/sub/c"), (top, "./sub/c"), (top, "sub/c"), (top + "/here", "../sub/c"), ("/", site.path("link/sub/c")),
                      (site.path(), "file"), (site.path("link"), "./sub//c")):
        assert said(site, "cat", word, "--at", before, cwd=cwd)[0] == "c", word
        has(said(site, "versions", word, cwd=cwd)[0], "removed")
    assert site.knarr("cat", top + "/C#/b%41?.txt") == "signs"
    assert json.loads(site.knarr("stat", site.path("link/inner"), "--json"))["uri"] == URI + "/inner"
    assert said(site, "ls", "--deleted", "-r", ".", cwd=top)[0].split() == ["sub/", "sub/c"]
    assert site.knarr("ls", "--deleted", site.path("link/sub/"), "--endpoint", site.endpoint()) == "c\n"
    has(site.knarr("restore", top + "/sub", "--at", before, "--dry-run"), "would restore " + top + "/sub/")
    site.knarr("get", "-r", top + "/sub/", top + "/sub", "--at", before)
    assert content_of(top + "/sub/c") == b"c"

    content, notice = said(site, "cat", "twin", cwd=top)
    assert content == "short path"
    has(notice, ROOT + "twin", "./twin")
    assert site.knarr("cat", "./twin", "/resources/twin") == "short path" * 2
    for word in site.path("b1"), top + "2/a.jpg", "../a.jpg":
        has(site.refused("versions", word), "is not in a watched folder")


def test_each_time_that_knarr_shows_gives_that_version(site):
    """The file's own times lie in the hour that Berlin has twice, long before its versions."""
    berlin = {"env": {**site.environment(), "TZ": "CET-1CEST,M3.5.0,M10.5.0/3"}}
    site.configure([keeping(site)])
    site.start()
    os.mkdir(site.path("in"))
    shown = []

    def look(content, *commands):
        shown.extend((re.search(TIME, said(site, *words, **berlin)[0])[0], content) for words in commands)

    for content, mtime in ("summer", 1761438600.25), ("the same second", 1761438600.5), ("winter", 1761442200.5):
        replace(site.path("in/a"), content)
        os.utime(site.path("in/a"), (mtime, mtime))
        site.knarr("put", "-r", "in", "d", "--wait")
        look(content, ("ls", "-l", "d"), ("stat", "d/a"), ("ls", "--json", "d"), ("versions", "d/a"))
    for content in "123":
        site.write("d/a", content, "--wait")
        look(content, ("ls", "-l", "d"), ("stat", "d/a"), ("ls", "--json", "d"))
        look(content, ("versions", "d/a"), ("versions", "-r", "d"), ("ls", "-l", "d", "--at", "0s"))
        shown.append((str(json.loads(site.knarr("stat", "d/a", "--json"))["mtime_ns"]), content))
    shown.append(("today", "3"))
    for time, content in shown:
        assert said(site, "cat", "d/a", "--at", time, **berlin)[0] == content, time
    site.knarr("rm", "d/a", "--wait")
    assert site.knarr("cat", "d/a", "--at", deleted(site, "d")["d/a"]) == "3"
    has(site.refused("cat", "d/a", "--at", site.knarr("versions", "d/a").split()[0]), "no backup has")

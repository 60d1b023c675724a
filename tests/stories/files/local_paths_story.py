"""A user names the files of a watched folder by their local paths, and knarr answers in the same way."""

import re

from support import ROOT, has, tree
from support.folders import watching
from support.trees import URI

FILES = {"1.jpg": b"photo", "C#/b?.txt": b"signs"}
REFUSAL = "Make the change in that folder"


def run(site, *words, code=0, cwd="source"):
    """Return both outputs of a command, by default from inside the folder."""
    done = site.run(*words, cwd=site.path(cwd))
    assert done.returncode == code, done
    return (done.stdout + done.stderr).decode()


def test_the_commands_that_ask_about_a_file_take_its_local_path(site):
    watching(site, FILES)
    photo, directory = site.path("source/1.jpg"), site.path("source/C#")
    for word in photo, "1.jpg", "./1.jpg", "../source/1.jpg":
        has(run(site, "status", word), "\n%s  put" % photo, "b1: in sync")
        has(run(site, "config", "explain", word), URI + "/1.jpg")
        has(run(site, "grep", "pho", "-u", word), URI + "/1.jpg")
        assert run(site, "wait", word) == ""
    has(run(site, "status", photo, "--endpoint", site.endpoint()), "\n%s  put" % photo)
    assert run(site, "status", photo, "--json").count(photo) == 0
    has(run(site, "glob", "*", "-u", directory), "b?.txt")
    has(run(site, "share", directory, code=1), directory + " is a directory")
    has(run(site, "backup", "prune", "b1", directory, "--versions-before", "0s"), "b1")
    run(site, "verify", directory)
    run(site, "backup", "retry", directory)
    run(site, "cp", "-r", directory, "1.jpg", "elsewhere/", "--wait")
    assert site.knarr("cat", "elsewhere/C#/b?.txt", "elsewhere/1.jpg") == "signsphoto"
    has(run(site, "status", "./absent"), "no file or directory %s on the server" % site.path("source/absent"))
    for words in ("status",), ("wait",), ("verify",), ("share",), ("rm",), ("glob", "*", "-u"):
        has(run(site, *words, site.path("b1"), code=1), "is not in a watched folder")


def test_a_wait_for_a_new_file_returns_when_the_backup_has_it(site):
    watching(site, FILES)
    with open(site.path("source/2.jpg"), "wb", buffering=0) as still_open:
        still_open.write(b"new")
        run(site, "wait", "2.jpg")
        assert b"new" in tree(site.path("b1")).values()


def test_the_commands_that_write_refuse_a_local_path_and_change_nothing(site):
    watching(site, FILES)
    site.write("1.jpg", "another file")
    photo, before = site.path("source/1.jpg"), tree(site.path("source"))
    for word in photo, "./1.jpg":
        for words in ("rm", word), ("chmod", "600", word), ("truncate", word, "0"), ("mv", word, "moved"):
            has(run(site, *words, code=1), site.path("source"), REFUSAL)
    for words in ("put", "1.jpg", photo), ("write", photo, "--content", "x"), ("mkdir", "../source/d"), ("cp", ROOT + "1.jpg", photo):
        has(run(site, *words, code=1), site.path("source"), REFUSAL)
    assert tree(site.path("source")) == before
    assert site.knarr("cat", "1.jpg", photo) == "another filephoto"


def test_a_write_keeps_its_short_path_inside_a_watched_folder(site):
    watching(site, FILES)
    has(run(site, "rm", "1.jpg"), "means %s1.jpg" % ROOT)
    has(run(site, "put", "1.jpg", "."), "means " + ROOT)
    run(site, "put", "-r", "C#", "C#")
    run(site, "mkdir", "./d")
    run(site, "mv", "1.jpg", "./d/")
    assert site.knarr("cat", ROOT + "d/1.jpg", "C#/b?.txt") == "photosigns"


def test_a_recovery_into_a_directory_takes_a_relative_path(site):
    watching(site, FILES)
    assert re.search(r"as of [-\d]+ [:\d]+[,\n]", run(site, "recover", "./1.jpg", "--to", site.path("out")))
    assert list(filter(None, tree(site.path("out")).values())) == [b"photo"]


def test_the_status_has_no_column_for_failures_while_there_are_none(site):
    watching(site, FILES)
    head, row = run(site, "status").splitlines()[:2]
    assert re.split(" {2,}", head) == ["STATE", "PENDING", "BYTES", "LAG", "RECOVERY POINT", "BACKUP"]
    assert head.index("BACKUP") == row.index("b1 (")

"""Another program touches the primary's disk. Clients see the catalog, and the other program's bytes stay."""

import json
import os
import shutil
import signal
import sys

from support import ROOT, TIMEOUT_SECONDS, backup, content_if_there, content_of, has, tree, until
from support.catalog import LARGE, create, pdf_to, set_aside
from support.damage import PRIMARY, at, edit, put
from support.s3_uris import cause_of, client

sys.dont_write_bytecode = True


def begin(site, files, **more):
    site.configure(**more)
    site.start()
    for name, content in files.items():
        put(site, name, content)
    site.in_sync()


def read(site, name):
    return site.run("cat", ROOT + name).stdout


def views(site):
    return [site.knarr(*words, "--json") for words in (
        ("stat", ROOT + "d/a"), ("ls", ROOT + "d"), ("tree", ROOT), ("du", ROOT), ("glob", "**"))]


def test_listings_show_the_rows_whatever_the_disk_has(site):
    begin(site, {"d/a": b"a", "d/e/b": b"b", "d/c.pdf": b"c"}, agfs=pdf_to("b1"))
    before = views(site)
    until(lambda: not os.path.exists(at(site, PRIMARY, "d/c.pdf")), "the content leaves")
    shutil.rmtree(at(site, PRIMARY, "d/e"))
    edit(at(site, PRIMARY, "d/a"), b"longer")
    create(at(site, PRIMARY, "d/new"), b"new")
    assert views(site) == before
    has(before[1], "c.pdf")
    has(site.refused("cat", ROOT + "d/new"), "NOT_FOUND")


def test_a_file_that_has_vanished_is_served_from_a_backup_and_comes_back(site):
    files = {"d/small": b"small", "d/large": LARGE, "d/empty": b""}
    begin(site, files)
    shutil.rmtree(at(site, PRIMARY, "d"))
    for name, content in files.items():
        done = site.run("cat", ROOT + name)
        assert (done.returncode, done.stdout == content) == (0, True), name
        until(lambda: content_if_there(at(site, PRIMARY, name)) == content, "the primary has the file again")


def test_a_file_that_has_vanished_can_be_changed_moved_and_removed(site):
    for content in b"small", LARGE:
        names = ("appended", "moved", "removed", "d/below")
        begin(site, dict.fromkeys(names, content))
        for name in names:
            os.remove(at(site, PRIMARY, name))
        os.rmdir(at(site, PRIMARY, "d"))
        site.write(ROOT + "appended", "+", "--append")
        site.knarr("mv", ROOT + "moved", ROOT + "new")
        site.knarr("rm", ROOT + "removed")
        site.knarr("mv", ROOT + "d", ROOT + "e")
        assert read(site, "e/below") == content
        site.in_sync()
        assert tree(at(site, "b1")) == {b"appended": content + b"+", b"new": content, b"e": None, b"e/below": content}
        until(lambda: os.path.exists(at(site, PRIMARY, "e/below")), "the repair has ended")
        shutil.rmtree(at(site, PRIMARY, "e"))
        site.knarr("rm", "-r", ROOT + "e")
        assert site.stop() == 0


def test_a_read_finds_a_copy_that_the_backup_renames_meanwhile(site):
    """The story renames the copy for the paused backup, just as the read turns to the old name."""
    site.wrapper = ["strace", "-Dfo", site.path("calls"), "-P", "default/resources/d/below", "-etrace=/^openat",
                    "-einject=/^openat:delay_enter=500ms"]
    begin(site, {"d/below": b"content"})
    site.knarr("backup", "pause", "b1")
    shutil.rmtree(at(site, PRIMARY, "d"))
    site.knarr("mv", ROOT + "d", ROOT + "e")
    seen = len(content_of(site.path("calls")))
    reader = site.start_client("cat", ROOT + "e/below")
    until(lambda: b"below" in content_of(site.path("calls"))[seen:], "the read tries the old name")
    os.renames(at(site, "b1", "d/below"), at(site, "b1", "e/below"))
    assert reader.wait(TIMEOUT_SECONDS) == 0


def test_an_edit_stays_on_the_disk_and_clients_get_the_recorded_version(site):
    begin(site, {"a": b"ours", "touched": b"same"})
    edit(at(site, PRIMARY, "a"), b"another text")
    os.utime(at(site, PRIMARY, "touched"), (1, 1))
    os.remove(at(site, "b1", "touched"))
    assert (read(site, "a"), read(site, "touched")) == (b"ours", b"same")
    site.knarr("cp", ROOT + "a", ROOT + "copy")
    assert read(site, "copy") == b"ours"
    for words in ("write", ROOT + "a", "--content", "+", "--append"), ("mv", ROOT + "a", ROOT + "b"):
        has(site.refused(*words), "Another program")
    assert content_of(at(site, PRIMARY, "a")) == b"another text"
    site.knarr("put", at(site, PRIMARY, "a"), ROOT + "a", "--wait")
    assert content_of(at(site, "b1", "a")) == b"another text"


def test_no_change_removes_an_unknown_file_or_directory_in_its_way(site):
    begin(site, {"a": b"a", "d/b": b"b", "replaced": b"c"})
    site.knarr("mkdir", ROOT + "empty")
    os.remove(at(site, PRIMARY, "replaced"))
    for name in "file", "photos/1", "empty/1", "replaced/1":
        create(at(site, PRIMARY, name), b"theirs")
    before = tree(at(site, PRIMARY))
    for words in (("write", "photos", "--content=x"), ("write", "file/x/y", "--content=x"), ("write", "replaced", "--content=x"),
                  ("write", "file", "--content=x", "--append"), ("mkdir", "file"), ("mv", "a", ROOT + "photos"),
                  ("mv", "d", ROOT + "photos"), ("mv", "d", ROOT + "file"), ("rm", "replaced"),
                  ("mv", "a", ROOT + "file"), ("rm", "empty", "-r")):
        has(site.refused(words[0], ROOT + words[1], *words[2:]), "in the way")
    assert cause_of(client(site).rmdir, ROOT + "empty") == "directory_not_empty"
    assert read(site, "replaced") == b"c"
    assert tree(at(site, PRIMARY)) == before


def test_a_file_at_the_path_of_a_redirected_file_is_set_aside(site):
    names = ("moved.pdf", "recalled.pdf", "left.pdf")
    begin(site, dict.fromkeys(names, b"ours"), agfs=pdf_to("b1"))
    for name in names:
        until(lambda: not os.path.exists(at(site, PRIMARY, name)), "the content leaves")
    assert site.stop() == 0
    site.start()
    site.knarr("config", "apply", "--wait")  # ends after the start has checked these paths
    for name in names:
        create(at(site, PRIMARY, name), name.encode())
    has(site.refused("mv", ROOT + "moved.pdf", ROOT + "new.pdf"), "in the way")
    site.knarr("mv", ROOT + "recalled.pdf", ROOT + "recalled.txt")
    assert site.stop() == 0
    site.start()
    until(lambda: sorted(set_aside(site, "primary")) == sorted(name.encode() for name in names), "all are set aside")
    assert {read(site, name) for name in ("moved.pdf", "recalled.txt", "left.pdf")} == {b"ours"}


def test_an_edited_file_does_not_move_to_a_name_without_backups(site):
    begin(site, {"a": LARGE}, items=[backup("b1", site.path("b1"), excludes=[
        {"type": "FileExtensionPolicy", "extensions": ["tmp"]}])])
    edit(at(site, PRIMARY, "a"), LARGE[::-1])
    has(site.refused("mv", ROOT + "a", ROOT + "a.tmp"), "Another program")


def test_a_vanished_file_is_still_served_after_a_kill(site):
    begin(site, {"a": b"a"})
    assert site.stop() == 0
    site.start()
    os.remove(at(site, PRIMARY, "a"))
    site.stop(signal.SIGKILL)
    site.start()
    assert read(site, "a") == b"a"


def test_a_tree_that_cannot_be_listed_is_not_removed(site):
    """A listing that breaks off may hide a file that no backup has."""
    begin(site, {"d/a": b"a"})
    assert site.stop() == 0
    create(at(site, PRIMARY, "d/unknown"), b"only copy")
    site.server_environment = {"KNARR_FAULT": "call=list path=viking/default/resources/d when=1 do=EIO"}
    site.start()
    has(site.refused("rm", "-r", ROOT + "d"), "Input/output error")
    assert (content_of(at(site, PRIMARY, "d/unknown")), read(site, "d/a")) == (b"only copy", b"a")


def test_after_a_restart_a_primary_in_memory_shows_only_the_files_of_its_backups(site):
    for items, left in ([], b""), ([backup("b1", site.path("b1"))], b"a"):
        begin(site, {"a": b"a"}, items=items, agfs={"backend": "memory"})
        assert site.stop() == 0
        site.start()
        assert (site.knarr("ls", ROOT).strip().encode(), read(site, "a")) == (left, left)
        assert site.stop() == 0


def test_a_download_notices_a_new_version_with_the_same_size_and_time(site):
    def upload(byte):
        create(site.path("source/a"), byte * (16 << 20))
        os.utime(site.path("source/a"), (1, 1))
        site.knarr("put", "-r", site.path("source"), ROOT + "new")
        site.knarr("mv", ROOT + "new/a", ROOT + "a")
        return json.loads(site.knarr("stat", ROOT + "a", "--json"))

    begin(site, {})
    first = upload(b"a")
    with client(site).open(ROOT + "a") as file:
        file.read(1)
        assert upload(b"b") == first
        assert cause_of(file.read) == "conflict"

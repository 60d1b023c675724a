#!/usr/bin/python3
"""Another program touches the primary's disk. Clients see the catalog, and the other program's bytes stay."""

import json
import os
import shutil
import signal
import sys

sys.dont_write_bytecode = True

import paths  # noqa: F401
from buckets_story import cause_of, client
from catalog_story import LARGE, create, pdf_to, set_aside
from repair_story import PRIMARY, ROOT, at, edit, put
from support import backup, content_if_there, content_of, has, main, same, tree, until


def begin(place, files, **more):
    place.configure(**more)
    place.start()
    for name, content in files.items():
        put(place, name, content)
    place.in_sync()


def read(place, name):
    return place.run("cat", ROOT + name).stdout


def views(place):
    return [place.knarr(*words, "--json") for words in (
        ("stat", ROOT + "d/a"), ("ls", ROOT + "d"), ("tree", ROOT), ("du", ROOT), ("glob", "**"))]


def listings(place):
    begin(place, {"d/a": b"a", "d/e/b": b"b", "d/c.pdf": b"c"}, agfs=pdf_to("b1"))
    before = views(place)
    until(lambda: not os.path.exists(at(place, PRIMARY, "d/c.pdf")), "the content leaves")
    shutil.rmtree(at(place, PRIMARY, "d/e"))
    edit(at(place, PRIMARY, "d/a"), b"longer")
    create(at(place, PRIMARY, "d/new"), b"new")
    same(views(place), before)
    has(before[1], "c.pdf")
    has(place.refused("cat", ROOT + "d/new"), "NOT_FOUND")


def vanished(place):
    files = {"d/small": b"small", "d/large": LARGE, "d/empty": b""}
    begin(place, files)
    shutil.rmtree(at(place, PRIMARY, "d"))
    for name, content in files.items():
        done = place.run("cat", ROOT + name)
        same((done.returncode, done.stdout == content), (0, True), name)
        until(lambda: content_if_there(at(place, PRIMARY, name)) == content, "the primary has the file again")


def changes_of_vanished(place):
    for content in b"small", LARGE:
        names = ("appended", "moved", "removed", "d/below")
        begin(place, dict.fromkeys(names, content))
        for name in names:
            os.remove(at(place, PRIMARY, name))
        os.rmdir(at(place, PRIMARY, "d"))
        place.write(ROOT + "appended", "+", "--append")
        place.knarr("mv", ROOT + "moved", ROOT + "new")
        place.knarr("rm", ROOT + "removed")
        place.knarr("mv", ROOT + "d", ROOT + "e")
        same(read(place, "e/below") == content, True)
        place.in_sync()
        same(tree(at(place, "b1")) == {b"appended": content + b"+", b"new": content, b"e": None, b"e/below": content}, True)
        place.knarr("rm", "-r", ROOT + "e")
        same(place.stop(), 0)


def edited(place):
    begin(place, {"a": b"ours", "touched": b"same"})
    edit(at(place, PRIMARY, "a"), b"another text")
    os.utime(at(place, PRIMARY, "touched"), (1, 1))
    os.remove(at(place, "b1", "touched"))
    same((read(place, "a"), read(place, "touched")), (b"ours", b"same"))
    place.knarr("cp", ROOT + "a", ROOT + "copy")
    same(read(place, "copy"), b"ours")
    for words in ("write", ROOT + "a", "--content", "+", "--append"), ("mv", ROOT + "a", ROOT + "b"):
        has(place.refused(*words), "Another program")
    same(content_of(at(place, PRIMARY, "a")), b"another text")
    place.knarr("put", at(place, PRIMARY, "a"), ROOT + "a", "--wait")
    same(content_of(at(place, "b1", "a")), b"another text")


def in_the_way(place):
    begin(place, {"a": b"a", "d/b": b"b", "replaced": b"c"})
    place.knarr("mkdir", ROOT + "empty")
    os.remove(at(place, PRIMARY, "replaced"))
    for name in "file", "photos/1", "empty/1", "replaced/1":
        create(at(place, PRIMARY, name), b"theirs")
    before = tree(at(place, PRIMARY))
    for words in (("write", "photos", "--content=x"), ("write", "file/x/y", "--content=x"), ("write", "replaced", "--content=x"),
                  ("write", "file", "--content=x", "--append"), ("mkdir", "file"), ("mv", "a", ROOT + "photos"),
                  ("mv", "d", ROOT + "photos"), ("mv", "d", ROOT + "file"), ("rm", "replaced"),
                  ("mv", "a", ROOT + "file"), ("rm", "empty", "-r")):
        has(place.refused(words[0], ROOT + words[1], *words[2:]), "in the way")
    same(cause_of(client(place).rmdir, ROOT + "empty"), "directory_not_empty")
    same(read(place, "replaced"), b"c")
    same(tree(at(place, PRIMARY)), before)


def at_a_released_path(place):
    names = ("moved.pdf", "recalled.pdf", "left.pdf")
    begin(place, dict.fromkeys(names, b"ours"), agfs=pdf_to("b1"))
    for name in names:
        until(lambda: not os.path.exists(at(place, PRIMARY, name)), "the content leaves")
    same(place.stop(), 0)
    place.start()
    place.knarr("plan", "--apply", "--wait")  # ends after the start's own look at these paths
    for name in names:
        create(at(place, PRIMARY, name), name.encode())
    has(place.refused("mv", ROOT + "moved.pdf", ROOT + "new.pdf"), "in the way")
    place.knarr("mv", ROOT + "recalled.pdf", ROOT + "recalled.txt")
    same(place.stop(), 0)
    place.start()
    until(lambda: sorted(set_aside(place, "primary")) == sorted(name.encode() for name in names), "all are set aside")
    same({read(place, name) for name in ("moved.pdf", "recalled.txt", "left.pdf")}, {b"ours"})


def edit_to_excluded_name(place):
    begin(place, {"a": LARGE}, items=[backup("b1", place.path("b1"), excludes=[
        {"type": "FileExtensionPolicy", "extensions": ["tmp"]}])])
    edit(at(place, PRIMARY, "a"), LARGE[::-1])
    has(place.refused("mv", ROOT + "a", ROOT + "a.tmp"), "Another program")


def vanished_before_a_kill(place):
    begin(place, {"a": b"a"}, knarr={"durability": "process"})
    same(place.stop(), 0)
    place.start()
    os.remove(at(place, PRIMARY, "a"))
    place.stop(signal.SIGKILL)
    place.start()
    same(read(place, "a"), b"a")


def in_memory(place):
    for items, left in ([], b""), ([backup("b1", place.path("b1"))], b"a"):
        begin(place, {"a": b"a"}, items=items, agfs={"backend": "memory"})
        same(place.stop(), 0)
        place.start()
        same((place.knarr("ls", ROOT).strip().encode(), read(place, "a")), (left, left))
        same(place.stop(), 0)


def same_size_and_time(place):
    def upload(byte):
        create(place.path("source/a"), byte * (16 << 20))
        os.utime(place.path("source/a"), (1, 1))
        place.knarr("import", place.path("source"), ROOT + "new")
        place.knarr("mv", ROOT + "new/a", ROOT + "a")
        return json.loads(place.knarr("stat", ROOT + "a", "--json"))

    begin(place, {})
    first = upload(b"a")
    with client(place).open(ROOT + "a") as file:
        file.read(1)
        same(upload(b"b"), first)
        same(cause_of(file.read), "conflict")


stories = [
    ("listings show the rows, whatever the disk has", listings),
    ("a file that has vanished is served from a backup, and comes back", vanished),
    ("a file that has vanished can be changed, moved and removed", changes_of_vanished),
    ("an edit stays on the disk, and clients get the recorded version", edited),
    ("no change removes an unknown file or directory in its way", in_the_way),
    ("a file at the path of a redirected file is set aside", at_a_released_path),
    ("an edited file does not move to a name without backups", edit_to_excluded_name),
    ("a vanished file is still served after a kill, with durability process", vanished_before_a_kill),
    ("after a restart, a primary in memory shows only the files of its backups", in_memory),
    ("a download notices a new version with the same size and time", same_size_and_time),
]

if __name__ == "__main__":
    main(stories)

#!/usr/bin/python3
"""The manners of the command line: short paths, several sources, help, suggestions, colours, completion."""

import datetime
import json
import os
import re

import paths  # noqa: F401
from support import backup, content_of, has, main, same, tree, until
from terminal import Terminal

R = "viking://resources/"


def prepare(place, files=None):
    """A running server, and local files."""
    place.configure()
    place.start()
    for name, content in (files or {}).items():
        os.makedirs(os.path.dirname(place.path(name)), exist_ok=True)
        with open(place.path(name), "wb") as file:
            file.write(content)


def stored(place):
    found = tree(place.path("data/viking/default/resources"))
    return {os.fsdecode(path): content for path, content in found.items() if content is not None}


def one_error(place, *words, code=1):
    said = place.refused(*words, code=code)
    same(len([line for line in said.splitlines() if line.startswith("knarr")]), 1, said)
    return said


def short_paths(place):
    prepare(place, {"a.jpg": b"picture"})
    place.knarr("put", "a.jpg", "photos/")
    place.knarr("put", "a.jpg", ".")
    place.write("./2019/b", "text")
    same(stored(place), {"photos/a.jpg": b"picture", "a.jpg": b"picture", "2019/b": b"text"})
    same(place.knarr("ls", "photos"), "a.jpg\n")
    same(place.knarr("ls", "/resources/photos"), "a.jpg\n")
    same(place.knarr("glob", "*", "-u", "photos"), R + "photos/a.jpg\n")
    for words in ("600", "a.jpg"), ("a.jpg", "640"), (R + "a.jpg", "604"):
        place.knarr("chmod", *words)
        has(place.knarr("stat", "a.jpg"), "0" + min(words))
    place.knarr("sync", "wait", "2019/b")
    place.knarr("sync", "wait")
    os.remove(place.path("data/viking/default/resources/photos/a.jpg"))
    place.knarr("restore", "b1", "--config", place.conf, "--missing", "photos")
    same(place.knarr("cat", "photos/a.jpg"), "picture")
    for dangerous in "", ".", "..", "photos/..":
        place.refused("rm", "-r", dangerous)
    place.refused("ls", "")  # an unset variable does not mean all files
    same(len(stored(place)), 3)
    has(place.refused("ls", "resources/photos"), "did you mean 'viking://resources/photos'?")


def several_sources(place):
    prepare(place, {"a": b"A", "b": b"B", "d/c": b"C", "d/a": b"other", "out/old": b""})
    place.knarr("put", "-r", "a", "b", "d/", "in/", "--wait")
    same(stored(place), {"in/a": b"A", "in/b": b"B", "in/d/c": b"C", "in/d/a": b"other"})
    same(place.knarr("cat", "in/a", "in/b"), "AB")
    place.knarr("get", "-r", "in/a", "in/d", "out")
    same(tree(place.path("out")), {b"old": b"", b"a": b"A", b"d": None, b"d/c": b"C", b"d/a": b"other"})
    place.knarr("mkdir", "x", "y")
    same(place.knarr("ls", "x", "in/d"), R + "x:\n" + R + "in/d:\na\nc\n")
    has(one_error(place, "mv", "in/a", "in/d/a", "x", code=2), "the same name")
    place.knarr("mv", "in/a", "in/b", "x")
    place.knarr("mv", "in/d/c", "y/")
    place.knarr("chmod", "600", "x/a", "x/b")
    same([json.loads(line)["mode"] for line in place.knarr("stat", "--json", "x/a", "x/b").splitlines()], [0o600] * 2)
    same(stored(place), {"x/a": b"A", "x/b": b"B", "y/c": b"C", "in/d/a": b"other"})
    has(one_error(place, "rm", "x/a", "in", "y/c"), R + "in")  # the next source follows
    same(stored(place), {"x/b": b"B", "in/d/a": b"other"})


def one_mistake(place):
    prepare(place, {"d/a": b"", "d/b": b"", "d/e/c": b""})
    place.write("file", "x")
    for target in "viking://photos", "viking://agent/photos", "file", "file/below":
        one_error(place, "put", "-r", "d", target)
        one_error(place, "put", "d/a", "d/b", target + "/")
    has(one_error(place, "put", "d/a", "d/b", "d/e/c"), "end the target with a slash")
    has(one_error(place, "get", "file", "other", "d/a"), "not a directory")
    has(one_error(place, "rm", "a", "b", "--timeout", "soon", code=2), "'soon'")
    has(one_error(place, "--config", "nowhere", "rm", "a", "b", code=2), "nowhere")
    has(one_error(place, "--endpoint", "nonsense", "rm", "a", "b"), "nonsense")
    has(one_error(place, "mv", "a", code=2), "missing argument NEW-URI")
    has(one_error(place, "tree", "a", "b", code=2), "unexpected argument 'b'")
    same(stored(place), {"file": b"x"})


def copies(place):
    large = os.urandom(1 << 20) * 3 + b"end"
    prepare(place, {"d/large": large, "d/e/empty": b"", "d/e/.small": b"s"})
    os.chmod(place.path("d/large"), 0o600)
    place.knarr("put", "-r", "d", "d")
    place.knarr("mkdir", "d/hollow", "into")
    place.knarr("cp", "-r", "d", "copy", "--wait")
    same(tree(place.path("b1/default/resources/copy")), tree(place.path("data/viking/default/resources/d")))
    assert content_of(place.path("b1/default/resources/copy/large")) == large
    has(place.knarr("stat", "copy/large"), "0600")
    place.knarr("cp", "d/e/.small", "into")
    place.knarr("cp", "d/e/.small", "renamed")
    place.knarr("cp", "-r", "d/e", "renamed", "new/")
    same(place.knarr("ls", "-ar", "new").split().count("e/.small"), 1)
    same([stored(place)[name] for name in ("into/.small", "renamed", "new/renamed")], [b"s"] * 3)
    before = stored(place).keys()
    has(one_error(place, "cp", "d", "other"), "-r")
    has(one_error(place, "cp", "-r", "d", "/resources/d/e/inside"), "itself")
    has(one_error(place, "cp", "renamed", "."), "itself")
    has(one_error(place, "cp", "-r", "d", "renamed"), "is a file")
    has(one_error(place, "cp", "nowhere", "renamed"), "NOT_FOUND")
    same(stored(place).keys(), before)


def copy_to_parent(place):
    prepare(place, {"d/s/x": b"outer", "d/s/s/x": b"inner"})
    place.knarr("put", "-r", "d", "d")
    has(place.refused("cp", "-r", "d/s", "d"), "d/s/x belongs to the source")
    same([stored(place)[name] for name in ("d/x", "d/s/x", "d/s/s/x")], [b"outer", b"outer", b"inner"])


def sizes(place):
    prepare(place, {"d/a": b"x" * 1536, "d/e/.b": b"y" * 512, "d/e/f/c": b""})
    place.knarr("put", "-r", "d", "d")
    same(place.knarr("du", "d").split(), ["2048", "3", "files", R + "d"])
    same(place.knarr("du", "-sh", "d/a").split(), ["1.5", "KiB", "1", "file", R + "d/a"])
    same([json.loads(line) for line in place.knarr("du", "-d", "1", "--json", "d").splitlines()],
         [{"uri": R + "d/e", "bytes": 512, "files": 2}, {"uri": R + "d", "bytes": 2048, "files": 3}])
    has(one_error(place, "du", "nowhere"), "NOT_FOUND")
    has(place.knarr("ls", "-lh", "d"), " 1.5 KiB ")
    has(place.knarr("ls", "-l", "d"), " 1536 ")


def command_names(place):
    """All commands, from the help text."""
    names = re.findall(r"^  ((?:[a-z][-a-z]*)(?: [a-z][-a-z0-9]*| --apply)*)(?: .*)?\n      [A-Z]", place.knarr("--help"), re.M)
    assert {"cp", "key audit", "system backend sync-status"} <= set(names), names
    return names


def helps(place):
    """No configuration exists, so a command that runs would fail."""
    names = command_names(place)
    for name in names:
        has(place.knarr(*name.split(), "--help"), "Usage: knarr " + name, "--config")
    for group in {name.rsplit(" ", 1)[0] for name in names if " " in name} - set(names):
        text = place.knarr(*group.split(), "--help")
        has(text, *["  " + name for name in names if name.startswith(group + " ")])
        same(place.knarr("help", *group.split()), text)
    text = place.knarr("verify", "-h")
    has(text, "compare every byte")
    assert "--unlisted" not in text, text


def suggestions(place):
    prepare(place)
    for words, meant in [(("snyc",), "sync"), (("sync", "stauts"), "sync status"), (("pause",), "sync pause"),
                         (("key", "rotat"), "key rotate"), (("ls", "--recursiv"), "--recursive"),
                         (("--confg=x", "ls"), "--config"), (("verify", "--contnt"), "--content")]:
        has(one_error(place, *words, code=2), "did you mean '%s'?" % meant)
    has(place.run("docter", name="knarrd").stderr.decode(), "did you mean 'doctor'?")
    has(place.run("doctor", "--jsno", name="knarrd").stderr.decode(), "did you mean '--json'?")
    for words in ("prune", "b2"), ("accept", "b2"), ("sync", "wait", "--on", "b2"):
        has(place.refused(*words), "did you mean 'b1'?")
    assert "did you mean" not in place.refused("xylophone", code=2)


def colours(place):
    prepare(place)
    until(lambda: place.status()["state"] == "idle", "the backup is idle")
    place.write("a", "x", "--wait")
    green = "\033[32m%s\033[0m"
    status = ["knarr", "sync", "status", "a"]
    has(Terminal(place, status).end()[1], "b1: " + green % "in sync")
    until(lambda: green % "idle" + " " * 14 + "0" in Terminal(place, status).end()[1], "green, and in its column")
    has(Terminal(place, ["knarr", "--config", "nowhere", "doctor"]).end()[1], "\033[31mFAIL\033[0m  1 problem")
    for plain in (Terminal(place, status, NO_COLOR="1").end()[1], Terminal(place, status, TERM="dumb").end()[1],
                  Terminal(place, status + ["--json"]).end()[1], place.knarr(*status[1:])):
        assert "b1" in plain and "\033" not in plain, plain


def candidates(place):
    """completion_story.py has the real shells."""
    def offered(*arguments):
        return [line.split("\t")[0] for line in place.knarr("complete", *arguments).splitlines()]

    place.configure()
    first = offered("knarr ")
    same(sorted(first), sorted({name.split()[0] for name in command_names(place)}))
    for line, expected in [("knarr key ", ["init", "rotate", "audit"]), ("TZ=UTC knarr help sync st", ["status"]),
                           ("knarr plan --a", ["--apply"]), ("knarr verify --cont", ["--content"]),
                           ("knarr accept ", ["primary", "b1"]), ("knarr sync wait --on ", ["b1"]),
                           ("knarr --config nowhere prune ", []), ("knarr --account ", []), ("knarr fly ", []), ("", [])]:
        same(offered(line), expected, line)
    for line in "knarr put ", "knarr get a ", "knarr ls --config ", "knarr plan ":
        same(place.knarr("complete", line, code=1), "", line)
    place.start()
    for path in "d/a $b", "d/.hidden", "d/e/f", "d/line\nbreak":
        place.write(path, "x")
    for arguments, expected in [(["knarr ls -l d/"], ["d/a $b", "d/e/"]), (["knarr rm x d/."], ["d/.hidden"]),
                                (["knarr restore b1 --missing "], ["d/"]), (["knarr put a d/e"], ["d/e/"]),
                                (["knarr ls viking://resources/d/a", "//resources/d/a"], [r"//resources/d/a\ \$b"]),
                                (["knarr ls 'd/a ", "d/a "], ["d/a $b"]), (['knarr ls "d/', "d/"], ["d/e/"]),
                                (["knarr --config no --endpoint=%s prune " % place.endpoint()], ["b1"])]:
        until(lambda: sorted(offered(*arguments)) == expected, arguments)  # completion waits only for a second


def signs_in_names(place):
    place.configure([backup("b1", place.path("b1"), keep_days=1)])
    place.start()
    names = ["C#.md", "a%20b", "why?"]
    for name in names:
        place.write("d#/" + name, name, "--wait")
    place.knarr("cp", "-r", "d#", "e")
    place.knarr("cp", "d#/C#.md", "d#/why?", "f/")
    place.knarr("mv", "f/why?", "f/how?")
    place.knarr("put", "-", "f/F#", stdin=b"x")
    for directory, expected in ("d#", names), ("e", names), ("f", ["C#.md", "F#", "how?"]):
        same(place.knarr("ls", directory).splitlines(), expected)
    place.knarr("get", "-r", "d#", "local")
    has(place.knarr("import", "local", "d#"), "0 sent, 3 were there")
    for name in names:
        os.utime(place.path("local", name), (1e9, 1e9))
    place.knarr("import", "local", "g#", "--wait")
    before = datetime.datetime.now().isoformat()
    place.knarr("rm", "-r", "g#", "--wait")
    for uri, said in ("g%23/C%23.md", "restored 1 file "), ("g#", "restored 2 files "):
        has(place.knarr("restore", "b1", uri, "--at", before), said)


def options_of_the_client(place):
    place.configure()
    for command, option in ("restore", "--at"), ("restore", "--overwrite"), ("restore", "--dry-run"):
        has(place.knarr(command, "--help"), "\n  %s " % option)
        has(place.knarr("complete", "knarr %s %s" % (command, option)), option + "\t")
    same(place.knarr("complete", "knarr restore b1 --at 2h --overwrite --dry"), place.knarr("complete", "knarr restore --dry"))


stories = [
    ("names with # and ? work as typed in short paths, and in cp", signs_in_names),
    ("help and completion describe the options that knarrd does not know", options_of_the_client),
    ("a short path is below viking://resources", short_paths),
    ("commands take several sources", several_sources),
    ("one mistake gives one error", one_mistake),
    ("cp copies files and directories", copies),
    ("cp into a parent does not overwrite the source", copy_to_parent),
    ("du and ls -lh print sizes", sizes),
    ("every command and every group has --help", helps),
    ("a misspelt word gets a suggestion", suggestions),
    ("states have colours on a terminal only", colours),
    ("completion knows commands, options, backups and paths", candidates),
]

if __name__ == "__main__":
    main(stories)

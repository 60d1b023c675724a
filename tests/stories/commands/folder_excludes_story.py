#!/usr/bin/python3
"""Lists of excludes, and what happens to the copy of a watched folder when its excludes change."""

import os

import paths  # noqa: F401
from folders_story import MANY, await_finding, await_ok, check, folder, keeping, remove, rename, start_watcher, stopped, watching
from import_story import URI, make, on, serve
from support import TIMEOUT_SECONDS, has, main, same, tree

MINE = {"mine/%d" % number: b"mine %d" % number for number in range(5)}


def copied(site):
    """Wait for the watcher, and return the names of the files on the backup."""
    site.in_sync()
    has(site.knarr("status", "--check"), "OK")
    return sorted(name.decode() for name, content in tree(on(site, "b1")).items() if isinstance(content, bytes))


def edit_by_hand(site, *excludes):
    site.configure([keeping(site)], knarr=folder(site, exclude=list(excludes)))
    site.knarr("config", "reload")


def from_a_file(site):
    lines = ["\ufeff*.tmp", "# a", "; b", "", "  ", "- #c", "$RECYCLE.BIN", "/Cache Storage/"] + [".app%d/cache" % n for n in range(300)]
    make(site, {"list": "\r\n".join(lines).encode()}, ".")
    kept = ["# a", "; b", "d/Cache Storage/x"]
    make(site, {name: b"x" for name in kept + ["a.tmp", "#c", "$RECYCLE.BIN/x", "Cache Storage/x", ".app299/cache/x", "more"]})
    serve(site, keeping(site))
    has(site.knarr("put", "-r", "source", URI, "--exclude-from", "list", "--exclude", "more"), "3 files: 3 sent")
    has(site.knarr("get", "-r", URI, "back", "--exclude-from", "-", stdin=b"d/\n"), "2 files: 2 fetched")
    has(site.knarr("folder", "add", "source", URI, "--exclude", "more", "--exclude-from", "list"),
        "does not keep owners, extended attributes or hard links")
    os.remove(site.path("list"))
    with stopped(site):
        make(site, {"b.tmp": b"x"})
    same(copied(site), kept)
    has(site.refused("put", "-r", "source", "other", "--exclude-from", "list", code=2), "list cannot be read")
    has(site.refused("put", "-r", "source", "other", "--exclude-from", ".", code=2), "cannot be read")
    for line, reason in (b"+ keep", "take an exclude back"), (b"!keep", "take an exclude back"), (b"a\0", "NUL"), \
            (b"\xe4", "not UTF-8"), (b"- ", "is missing"), (b"x" * 5000, "too long"):
        make(site, {"list": b"# \xe4\r\nfine\n" + line}, ".")
        for command in ("put", "-r", "source", "other"), ("folder", "add", "source"):
            has(site.refused(*command, "--exclude-from", "list", code=2), "list, line 3", reason)


def by_a_command(site):
    watching(site, {**MANY, **MINE, "a.tmp": b"t"}, exclude=["*.tmp"])
    listed = site.run("folder", "add", "source", "--exclude", "d?/")
    same(listed.returncode, 1)
    same(sorted(listed.stdout.decode().splitlines()[1:]), sorted("    " + name for name in MANY))
    has(listed.stderr.decode(), "40 files", "--yes")
    has(site.refused("folder", "add", "source", "elsewhere", "--exclude", "d?/", "--yes"), "is watched already, as " + URI)
    same(copied(site), sorted({**MANY, **MINE}))
    has(site.knarr("folder", "add", "source", "--exclude", "d?/", "--yes"), "d3/f39", "No longer excluded: *.tmp")
    same(copied(site), ["a.tmp", *MINE])
    has(site.refused("config", "set", "knarr.folders[0].exclude", '["d?/", "*.tmp"]'), "1 file", "--yes")
    site.knarr("config", "set", "knarr.folders[0].exclude", '["d?/", "*.tmp"]', "--yes")
    same(copied(site), [*MINE])
    site.knarr("folder", "add", "source", "--exclude-from", "/dev/null")
    same(copied(site), sorted({**MANY, **MINE, "a.tmp": b""}))
    site.knarr("folder", "remove", "source")
    has(site.refused("folder", "add", "source", URI, "--exclude", "d?/"), "40 files", "--yes")
    site.knarr("folder", "add", "source", URI, "--exclude", "d?/", "--yes")
    same(copied(site), ["a.tmp", *MINE])


def by_hand(site):
    watching(site, {**MANY, **MINE})
    edit_by_hand(site, "d?/")
    has(site.refused("wait"), "4 excluded paths are still in the copy")
    has(site.knarr("folder", "list"), "waiting")
    edit_by_hand(site)
    same(copied(site), sorted({**MANY, **MINE}))
    with stopped(site):
        site.configure([keeping(site)], knarr=folder(site, exclude=["d?/"]))
    make(site, {"new": b"n"})
    has(site.refused("wait"), "4 excluded paths are still in the copy")
    has(check(site), "undo the change of the excludes", "knarr folder accept " + URI)
    has(site.run("folder", "accept", "source").stdout.decode(), "excluded", "d0", "d3")
    assert all(os.path.exists(on(site, "primary", name)) for name in [*MANY, "new"])
    site.knarr("folder", "accept", "source", "--yes")
    same(copied(site), [*MINE, "new"])
    edit_by_hand(site)
    same(copied(site), sorted({**MANY, **MINE, "new": b""}))
    edit_by_hand(site, "d?/")  # the earlier consent is used up
    has(site.refused("wait"), "4 excluded paths are still in the copy")
    site.knarr("folder", "add", "source", "--exclude", "d?/", "--yes")
    same(copied(site), [*MINE, "new"])


def new_count(site):
    watching(site, {**MANY, **MINE})
    site.knarr("folder", "add", "source", "--exclude", "d?/", "--yes")
    same(copied(site), [*MINE])
    remove(site, "mine")
    await_finding(site, "5 files were removed or replaced in 'mine'")


def renames(site):
    watching(site, {"src/a.o": b"a", "src/b.c": b"b", "x/c.log": b"c", "y/d.log": b"d"}, exclude=["/build/*.o"])
    rename(site, "src", "build")
    same(copied(site), ["build/b.c", "x/c.log", "y/d.log"])
    edit_by_hand(site, "/build/*.o", "/?/*.log")
    has(site.refused("wait"), "2 excluded paths are still in the copy")
    rename(site, "x", "logs")
    remove(site, "y")
    same(copied(site), ["build/b.c", "logs/c.log"])


def external(site):
    make(site, {"a": b"a", "b.tmp": b"b"})
    serve(site, keeping(site))
    site.knarr("folder", "add", "source", URI, "--external")
    watcher = start_watcher(site)
    await_ok(site)
    site.knarr("folder", "add", "source", "--exclude", "*.tmp", "--yes")
    same(copied(site), ["a"])
    has(site.knarr("folder", "add", "source", "--exclude", "*.bak"), "Start it again: knarr folder watch")
    same(watcher.wait(TIMEOUT_SECONDS), 1)
    start_watcher(site)
    same(copied(site), ["a", "b.tmp"])


stories = [
    ("--exclude-from reads rsync's format once, and names a wrong line", from_a_file),
    ("new excludes list the files that would leave, and need --yes", by_a_command),
    ("after an edit by hand, excluded files are held until accept", by_hand),
    ("the alarm counts only the files that a new exclude has left", new_count),
    ("a rename under a pattern holds nothing, and held files follow their directory", renames),
    ("an external watcher follows more excludes, and ends at fewer", external),
]

if __name__ == "__main__":
    main(stories)

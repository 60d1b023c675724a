"""Lists of excludes, and what happens to the copy of a watched folder when its excludes change."""

import os
import random
import subprocess

from support import TIMEOUT_SECONDS, has, tree
from support.folders import (MANY, await_finding, await_ok, check, folder, keeping, remove, rename, start_watcher, stopped,
                             watching)
from support.trees import URI, make, on, serve

MINE = {"mine/%d" % number: b"mine %d" % number for number in range(5)}


def copied(site):
    """Wait for the watcher, and return the names of the files on the backup."""
    site.in_sync()
    has(site.knarr("status", "--check"), "OK")
    return sorted(name.decode() for name, content in tree(on(site, "b1")).items() if isinstance(content, bytes))


def edit_by_hand(site, *excludes):
    site.configure([keeping(site)], knarr=folder(site, exclude=list(excludes)))
    site.knarr("config", "reload")


def test_exclude_from_reads_rsyncs_format_once_and_names_a_wrong_line(site):
    lines = ["\ufeff*.tmp", "# a", "; b", "", "  ", "- #c", "$RECYCLE.BIN", "/Cache Storage/"] + [".app%d/cache" % n for n in range(300)]
    make(site, {"list": "\r\n".join(lines).encode()}, ".")
    kept = ["# a", "; b", "d/Cache Storage/x"]
    make(site, {name: b"x" for name in kept + ["a.tmp", "#c", "$RECYCLE.BIN/x", "Cache Storage/x", ".app299/cache/x", "more"]})
    serve(site, keeping(site))
    has(site.knarr("put", "-r", "source", URI, "--exclude-from", "list", "--exclude", "more"), "3 files: 3 sent")
    has(site.knarr("get", "-r", URI, "back", "--exclude-from", "-", stdin=b"d/\n"), "2 files: 2 fetched")
    has(site.knarr("folder", "add", "source", URI, "--exclude", "more", "--exclude-from", "list"),
        "Added the folder")
    os.remove(site.path("list"))
    with stopped(site):
        make(site, {"b.tmp": b"x"})
    assert copied(site) == kept
    has(site.refused("put", "-r", "source", "other", "--exclude-from", "list", code=2), "list cannot be read")
    has(site.refused("put", "-r", "source", "other", "--exclude-from", ".", code=2), "cannot be read")
    for line, reason in (b"+ keep", "take an exclude back"), (b"!keep", "take an exclude back"), (b"a\0", "NUL"), \
            (b"\xe4", "not UTF-8"), (b"- ", "is missing"), (b"x" * 5000, "too long"):
        make(site, {"list": b"# \xe4\r\nfine\n" + line}, ".")
        for command in ("put", "-r", "source", "other"), ("folder", "add", "source"):
            has(site.refused(*command, "--exclude-from", "list", code=2), "list, line 3", reason)


def test_new_excludes_list_the_files_that_would_leave_and_need_yes(site):
    watching(site, {**MANY, **MINE, "a.tmp": b"t"}, exclude=["*.tmp"])
    listed = site.run("folder", "add", "source", "--exclude", "d?/")
    assert listed.returncode == 1
    assert sorted(listed.stdout.decode().splitlines()[1:]) == sorted("    " + name for name in MANY)
    has(listed.stderr.decode(), "40 files", "--yes")
    has(site.refused("folder", "add", "source", "elsewhere", "--exclude", "d?/", "--yes"), "is watched already, as " + URI)
    assert copied(site) == sorted({**MANY, **MINE})
    has(site.knarr("folder", "add", "source", "--exclude", "d?/", "--yes"), "d3/f39", "No longer excluded: *.tmp")
    assert copied(site) == ["a.tmp", *MINE]
    has(site.refused("config", "set", "knarr.folders[0].exclude", '["d?/", "*.tmp"]'), "1 file", "--yes")
    site.knarr("config", "set", "knarr.folders[0].exclude", '["d?/", "*.tmp"]', "--yes")
    assert copied(site) == [*MINE]
    site.knarr("folder", "add", "source", "--exclude-from", "/dev/null")
    assert copied(site) == sorted({**MANY, **MINE, "a.tmp": b""})
    site.knarr("folder", "remove", "source")
    has(site.refused("folder", "add", "source", URI, "--exclude", "d?/"), "40 files", "--yes")
    site.knarr("folder", "add", "source", URI, "--exclude", "d?/", "--yes")
    assert copied(site) == ["a.tmp", *MINE]


def test_after_an_edit_by_hand_excluded_files_are_held_until_accept(site):
    watching(site, {**MANY, **MINE})
    edit_by_hand(site, "d?/")
    has(site.refused("wait"), "4 excluded paths are still in the copy")
    has(site.knarr("folder", "list"), "waiting")
    edit_by_hand(site)
    assert copied(site) == sorted({**MANY, **MINE})
    with stopped(site):
        site.configure([keeping(site)], knarr=folder(site, exclude=["d?/"]))
    make(site, {"new": b"n"})
    has(site.refused("wait"), "4 excluded paths are still in the copy")
    has(check(site), "undo the change of the excludes", "knarr folder accept " + site.path("source"))
    has(site.run("folder", "accept", "source").stdout.decode(), "excluded", "d0", "d3")
    assert all(os.path.exists(on(site, "primary", name)) for name in [*MANY, "new"])
    site.knarr("folder", "accept", "source", "--yes")
    assert copied(site) == [*MINE, "new"]
    edit_by_hand(site)
    assert copied(site) == sorted({**MANY, **MINE, "new": b""})
    edit_by_hand(site, "d?/")  # the earlier consent is used up
    has(site.refused("wait"), "4 excluded paths are still in the copy")
    site.knarr("folder", "add", "source", "--exclude", "d?/", "--yes")
    assert copied(site) == [*MINE, "new"]


def test_the_alarm_counts_only_the_files_that_a_new_exclude_has_left(site):
    watching(site, {**MANY, **MINE})
    site.knarr("folder", "add", "source", "--exclude", "d?/", "--yes")
    assert copied(site) == [*MINE]
    remove(site, "mine")
    await_finding(site, "5 files were removed or replaced in 'mine'")


def test_a_rename_under_a_pattern_holds_nothing_and_held_files_follow_their_directory(site):
    watching(site, {"src/a.o": b"a", "src/b.c": b"b", "x/c.log": b"c", "y/d.log": b"d"}, exclude=["/build/*.o"])
    rename(site, "src", "build")
    assert copied(site) == ["build/b.c", "x/c.log", "y/d.log"]
    edit_by_hand(site, "/build/*.o", "/?/*.log")
    has(site.refused("wait"), "2 excluded paths are still in the copy")
    rename(site, "x", "logs")
    remove(site, "y")
    assert copied(site) == ["build/b.c", "logs/c.log"]


def test_an_external_watcher_follows_more_excludes_and_ends_at_fewer(site):
    make(site, {"a": b"a", "b.tmp": b"b"})
    serve(site, keeping(site))
    site.knarr("folder", "add", "source", URI, "--external")
    watcher = start_watcher(site)
    await_ok(site)
    site.knarr("folder", "add", "source", "--exclude", "*.tmp", "--yes")
    assert copied(site) == ["a"]
    has(site.knarr("folder", "add", "source", "--exclude", "*.bak"), "Start it again: knarr folder watch")
    assert watcher.wait(TIMEOUT_SECONDS) == 1
    start_watcher(site)
    assert copied(site) == ["a", "b.tmp"]


def planned(site, top, *options):
    """Return the files that `put -r` would send, and its notices."""
    done = site.run("put", "-r", top, URI, "--dry-run", *options)
    assert done.returncode == 0, done.stderr
    return sorted(done.stdout.decode().splitlines()[:-1]), done.stderr.decode()


def compare_with_rsync(site, names, patterns):
    """Check that each pattern leaves the same files out as in rsync. Returns how many patterns leave some out, but not all."""
    make(site, {name: b"" for name in names})
    serve(site)
    telling = 0
    for pattern in patterns:
        listed = subprocess.check_output(["rsync", "-rn8", "--out-format=%n", "--exclude", pattern, "source/", "nowhere/"], cwd=site.path("."))
        kept = sorted(set(listed.decode().splitlines()) & set(names))
        assert planned(site, "source", "--exclude", pattern)[0] == kept, pattern
        telling += 0 < len(kept) < len(names)
    return telling


def test_wildcards_match_as_in_rsync(site):
    names = ["ann/Downloads/a.iso", "ann/work/site/Downloads/b.pdf", "ann/.cache/x/y", "ann/cache", "Downloads/c", "a.iso",
             "x[1", "x1", "x-", "x]", "x*", "xä", "src/a/b/c.o", "src/c.o", "src/a/cache/d"]
    patterns = ["/*/Downloads/**", "*/Downloads/**", "**/Downloads", "/**/Downloads/", "**/Downloads/*.pdf", "Downloads/***",
                "/Downloads/***", "cache/***", "cache/", "**/cache/", "src/**/*.o", "src/**.o", "src/*/**/c.o", "/src/*/*.o", "**.iso",
                "ann/**/D*.pdf", "ann?cache", "ann[!a]cache", "ann/**/x?y", "a**b", "/*", "/**/", "*/", "**/*/*/*/*", "x?", "x??", "x[0-9]",
                "x[!0-9]", "x[^]]", "x[]-]", "x[[:digit:][:punct:]]", "x[[:wrong:]]", "x[9-1]", "x[1", r"x\[*", r"x\*", r"x[\]]", "x*\\"]
    assert compare_with_rsync(site, names, patterns) > 25


def test_random_patterns_match_as_in_rsync(site):
    chance = random.Random(134)
    names = ["/".join([*chance.choices(["a", "b", "ab"], k=chance.randrange(5)), chance.choice(["aa", "ba", "c"])]) for _ in range(40)]
    parts = ["a", "a", "b", "b", "/", "/", "/", "*", "*", "**", "**", "***", "?", "[ab]", "[!a]"]
    patterns = {"".join(chance.choices(parts, k=chance.randrange(2, 8))) for _ in range(120)}
    assert compare_with_rsync(site, sorted(set(names)), sorted(pattern for pattern in patterns if "//" not in pattern)) > 40


def test_a_pattern_with_many_stars_is_quick(site):
    name = "/".join(["a" * 100] * 8)
    make(site, {name: b""})
    serve(site)
    for stars in "*", "**":
        assert planned(site, "source", "--exclude", (stars + "a") * 60 + "b")[0] == [name]


def test_a_path_as_an_exclude_becomes_a_pattern(site):
    top = site.path("docs [old]")
    make(site, {"a": b"a", "private/diary": b"d", "d/private/kept": b"k"}, "docs [old]")
    os.symlink(top, site.path("link"))
    serve(site, keeping(site))
    home = "~/docs [old]"
    for directory, pattern in ((top, top + "/private"), (top + "/", top + "//private/"), (top, "./private"), (top, home + "/private"),
                               ("docs [old]", "docs [old]/private"), ("docs [old]", "./docs [old]/private/"),
                               (top, site.path(r"docs \[old\]/private")), ("link", top + "/private"), (top, site.path("link/private"))):
        make(site, {"list": pattern.encode()}, ".")
        for options in ["--exclude=" + pattern], ["--exclude-from", "list"]:
            files, notices = planned(site, directory, *options)
            assert files == ["a", "d/private/kept"], pattern
            has(notices, "becomes /private")
            assert "no file" not in notices
    for whole in top, top + "/", "./", home:
        for command in ("put", "-r", top, URI), ("folder", "add", top):
            has(site.refused(*command, "--exclude", whole, code=2), "names the whole directory")
    has(site.run("folder", "add", "link", URI, "--exclude", site.path("link/private/")).stderr.decode(), "becomes /private/")
    assert copied(site) == ["a", "d/private/kept"]
    has(site.refused("folder", "add", top, "--exclude", "./private", "--exclude", top + "/d/private"), "1 file", "--yes")
    site.knarr("folder", "add", top, "--exclude", "./private", "--exclude", top + "/d/private", "--yes")
    assert copied(site) == ["a"]


def test_a_pattern_that_matches_as_it_is_keeps_its_meaning(site):
    make(site, {name: b"x" for name in ("a", "b", "c", "source/a", "source/b2", "source/c")})
    serve(site, keeping(site))
    assert planned(site, "source", "--exclude", "source/") == (["a", "b", "c"], "")
    assert planned(site, "source", "--exclude", "source/b2") == (["a", "b", "c", "source/a", "source/c"], "")
    assert planned(site, "source", "--exclude", "source/b")[0] == ["a", "c", "source/a", "source/b2", "source/c"]
    files, notices = planned(site, "source", "--exclude", "source/a")
    assert files == ["b", "c", "source/b2", "source/c"]
    has(notices, "also counts as /a")


def test_excludes_that_match_nothing_are_mentioned_and_includes_are_refused(site):
    make(site, {"a.x": b"a", "d/b.tmp": b"b", "!c": b"c", "#d#": b"d"})
    make(site, {"list": b"*.tmp\n/elsewhere/private\n"}, ".")
    serve(site, keeping(site))
    for command in ("put", "-r", "source", URI), ("folder", "add", "source", URI):
        for pattern, reason in ("!c", "take an exclude back"), ("+ c", "take an exclude back"), ("", "is missing"):
            has(site.refused(*command, "--exclude", pattern, code=2), reason)
        done = site.run(*command, "--exclude", "*.{x,y}", "--exclude", r"\!c", "--exclude", "#*#", "--exclude-from", "list")
        assert done.returncode == 0
        has(done.stderr.decode(), "these excludes match no file", ": /elsewhere/private '*.{x,y}'\n")
    assert copied(site) == ["a.x"]

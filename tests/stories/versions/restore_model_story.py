"""Whatever the trees, their history, the options and the moment of a kill, a repeated restore ends as a small model says.

Each case is a directory of one watched folder, so all cases share their waits. KNARR_SEED chooses others.
"""

import os
import random
import shutil

import pytest

from support import content_of, same, until
from support.calls import under_strace
from support.folders import folder, keeping, start_watcher
from support.restores import point, source
from support.trees import make, serve

NAMES = ["a", "b", "db", "db-wal", "db-shm"]
HEADER = b"SQLite format 3\0"
CALLS = ["mkdirat", "linkat", "renameat2", "unlinkat", "fsync", "pwrite64"]
OPTIONS = [[], ["--overwrite"], ["--overwrite", "--delete"], ["--overwrite", "--consistent"]]
KINDS = ["write", "write", "append", "directory", "remove"]
DIRECTORY = None


def above(path):
    return [path.rsplit("/", count)[0] for count in range(1, path.count("/") + 1)]


def database_of(path):
    base = path.removesuffix("-wal").removesuffix("-shm")
    return [base, base + "-wal", base + "-shm"] if os.path.basename(base) == "db" else [path]


def model(then, now, options):
    """Return the tree after the restore, and whether it is as the options ask. A tree is {path: content or DIRECTORY}."""
    overwrites, deletes = "--overwrite" in options, len(options) > 1
    if deletes:
        return then, True
    result, is_blocked, has_changed = dict(now), False, False
    for path in sorted(then):
        parts = database_of(path)
        if parts[0] not in then and parts[0] not in now:
            parts = [path]
        differs = any(part in now and now[part] != then.get(part, "absent") for part in parts)
        if any(result.get(parent) is not DIRECTORY for parent in above(path)) or (now.get(path, "") is DIRECTORY and differs):
            is_blocked = True
        elif differs and not overwrites:
            has_changed = True
        else:
            result = {name: content for name, content in result.items() if name not in parts}
            result.update({part: then[part] for part in parts if part in then})
    has_written = any(content is not DIRECTORY and path not in now for path, content in result.items())
    return result, not is_blocked and (not has_changed or has_written)


def edit(tree, draw, kinds):
    """Return the tree after a few changes, of which some reuse a content."""
    tree = dict(tree)
    for _ in range(draw.randrange(2, 12)):
        parent = draw.choice([""] + [path + "/" for path, content in sorted(tree.items()) if content is DIRECTORY and path.count("/") < 2])
        name, kind = draw.choice(NAMES), draw.choice(kinds)
        path, old = parent + name, tree.get(parent + name)
        tree = {each: content for each, content in tree.items() if each != path and path not in above(each)}
        if kind == "directory" and not name.startswith("db"):
            tree[path] = DIRECTORY
        elif kind != "remove":
            tree[path] = (old if kind == "append" and old else HEADER) + draw.choice([b"", b"x", draw.randbytes(9)])
    return tree


def read(top):
    found = {}
    for here, directories, files in os.walk(top):
        directories[:] = [name for name in directories if name != ".knarr"]
        for path in (os.path.join(here, name) for name in directories + files if not name.startswith(".knarr")):
            found[os.path.relpath(path, top)] = DIRECTORY if os.path.isdir(path) else content_of(path)
    return found


def write(top, tree):
    """Change only what differs."""
    os.makedirs(top, exist_ok=True)
    old = read(top)
    for path in sorted(old, reverse=True):
        if path not in tree or (old[path] is DIRECTORY) != (tree[path] is DIRECTORY):
            (shutil.rmtree if old[path] is DIRECTORY else os.remove)(os.path.join(top, path))
    for path, content in sorted(tree.items()):
        if content is DIRECTORY:
            os.makedirs(os.path.join(top, path), exist_ok=True)
        elif old.get(path) != content:
            with open(os.path.join(top, path), "wb") as file:
                file.write(content)


def contents_below(*tops):
    return {content_of(os.path.join(here, name)) for top in tops for here, _, names in os.walk(top) for name in names}


def check_case(site, top, draw, history):
    time, then = draw.choice(history)
    now, options = read(top), draw.choice(OPTIONS)
    words = ["restore", top, "--at", time, *options]
    call = draw.choice(CALLS)
    killed = under_strace(site, "-etrace=" + call, "-einject=%s:signal=KILL:when=%d" % (call, draw.randrange(1, 8)), words=words)
    said = killed.communicate()[0]
    between = read(top)
    done = site.run(*words) if killed.returncode < 0 else killed
    expected, _ = model(then, now, options)
    why = (words, then, now, said, done.stdout, done.stderr)
    same(read(top), expected, why)
    same(done.returncode, int(not model(then, between if killed.returncode < 0 else now, options)[1]), why)
    return set(now.values()) - {DIRECTORY}


@pytest.mark.parametrize("seed, cases", [(1, 40), *(pytest.param(seed, 150, marks=pytest.mark.slow) for seed in (2, 3))])
def test_a_killed_and_repeated_restore_ends_like_the_model(site, seed, cases):
    seed += int(os.environ.get("KNARR_SEED", 0))
    draw = random.Random(seed)
    tops = [source(site, "%d" % number) for number in range(cases)]
    trees, histories = [{} for _ in tops], [[] for _ in tops]
    make(site, {"seed": b"%d" % seed})
    serve(site, keeping(site), knarr=folder(site, external=True))
    watcher = start_watcher(site)
    until(lambda: site.run("wait").returncode == 0, "the first copy")
    for is_watched in True, True, True, False:  # no backup has the last writes
        if not is_watched:
            watcher.terminate()
            watcher.wait()
        for number, top in enumerate(tops):
            if is_watched or draw.random() < 0.5:
                trees[number] = edit(trees[number], draw, KINDS if is_watched else KINDS[:3])
            write(top, trees[number])
        if is_watched:
            time = point(site)
            for history, tree in zip(histories, trees, strict=True):
                history.append((time, tree))
    replaced = set().union(*(check_case(site, top, draw, history) for top, history in zip(tops, histories, strict=True)))
    same(replaced - contents_below(source(site), site.path("b1")), set(), "contents are destroyed")

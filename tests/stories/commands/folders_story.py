#!/usr/bin/python3
"""import --watch, and the folders of ov.conf: other programs write to a directory, and the backups follow."""

import contextlib
import os
import random
import shutil
import signal
import subprocess
import time

import paths  # noqa: F401
from import_story import MIB, URI, make, on, serve
from support import LeftOut, backup, content_if_there, content_of, has, main, needs_root, same, tree, until

MANY = {"d%d/f%d" % (number % 4, number): b"%d" % number for number in range(40)}


def check(place):
    return place.run("sync", "status", "--check").stdout.decode()


def finding(place, *parts):
    until(lambda: all(part in check(place) for part in parts), "a finding with %s" % (parts,))
    place.knarr("sync", "status", "--check", code=1)


def well(place):
    until(lambda: check(place).startswith("OK"), "all is well")


def arrives(place, name, content):
    until(lambda: os.path.isfile(on(place, "b1", name)) and content_if_there(on(place, "b1", name)) == content,
          name + " is on the backup")


def mirrored(place):
    def is_equal():
        try:
            return tree(on(place, "b1")) == tree(place.path("source"))
        except OSError:
            return False
    until(is_equal, "the backup equals the folder")


def watch(place, *more):
    return place.begin("import", "source", URI, "--watch", *more)


def watching(place, files, *more):
    make(place, files)
    serve(place)
    watcher = watch(place, *more)
    mirrored(place)
    well(place)
    return watcher


def folder(place, **more):
    return {"folders": [{"path": place.path("source"), "uri": URI, **more}]}


def rename(place, old, new):
    os.rename(place.path("source", old), place.path("source", new))


def children(place):
    pid = place.servers[-1].pid
    return subprocess.run(["pgrep", "-P", str(pid)], capture_output=True, text=True).stdout.split()


def changes(place):
    watcher = watching(place, {"a": b"a", "d/e/large": os.urandom(2 * MIB), "gone": b"g", "text": b"1"}, "--exclude", "*.tmp", "--no-delete")
    inode = os.stat(on(place, "primary", "d/e/large")).st_ino
    make(place, {"a": b"b", "C#?%41": b"c", "text.tmp": b"2", **{"n/%d/x/y/z" % n: b"z" for n in range(10)}})
    rename(place, "text.tmp", "text")
    rename(place, "d", "between")
    rename(place, "between", "moved")
    make(place, {"moved/e/new": b"n"})
    os.link(place.path("source/a"), place.path("source/hard"))
    mirrored(place)
    rename(place, "moved/e/large", "large")
    rename(place, "text", "text~")
    make(place, {"text": b"3"})
    mirrored(place)
    same(os.stat(on(place, "primary", "large")).st_ino, inode, "a rename uploads nothing")
    os.remove(place.path("source/gone"))
    os.mkfifo(place.path("source/pipe"))
    os.symlink("/etc", place.path("source/link"))
    rename(place, "moved", "moved.tmp")
    make(place, {"moved.tmp/secret": b"s", "last": b"l"})
    arrives(place, "link", b"/etc")
    arrives(place, "last", b"l")
    assert os.path.exists(on(place, "b1", "gone")) and not os.path.exists(on(place, "b1", "moved.tmp"))
    watcher.terminate()
    same(watcher.wait(), 0)
    well(place)
    has(place.knarr("import", "source", URI, "--dry-run", code=1), ", 1 skipped")
    has(place.refused("import", "source", URI, "--no-delete", code=2), "--no-delete needs --watch")
    has(place.refused("sync", "confirm", URI), "no watched folder")


def large_file(place):
    watching(place, {"d/a": b"a"})
    with open(place.path("source/d/huge"), "wb") as file:
        file.truncate(1 << 34)
    for name, content in (("d/small", b"s"), ("d/medium", os.urandom(2 * MIB))):
        make(place, {name: content})
        arrives(place, name, content)
    rename(place, "d", "e")
    arrives(place, "e/small", b"s")
    assert not os.path.exists(on(place, "primary", "e/huge"))


def paused_backup(place):
    make(place, {"a": b"a"})
    serve(place, backup("b1", place.path("b1")), backup("b2", place.path("b2")), sync_type="sync")
    place.knarr("sync", "pause", "b2")
    watch(place)
    mirrored(place)
    until(lambda: "folder" not in check(place), "the folder is well")


def refused_names(place):
    names = ("a/.redirect.json", "a/\udcff", "a/.knarr-x")
    make(place, dict.fromkeys((*names, "a/fine"), b"x"))
    serve(place)
    watch(place)
    finding(place, "not sent")
    arrives(place, "a/fine", b"x")
    for name in names:
        os.remove(place.path("source", name))
    well(place)


def own_places(place):
    make(place, {"a": b"a"})
    os.mkdir(place.path("later"))
    settings = {"folders": [{"path": place.directory, "uri": URI, "exclude": ["/log"]}]}
    serve(place, knarr=settings)
    arrives(place, "source/a", b"a")
    well(place)
    before = children(place)
    place.configure([backup("b1", place.path("b1")), backup("b2", place.path("later"))], knarr=settings)
    place.knarr("reload")
    for content in (b"b", b"c"):
        make(place, {"a": content})
        arrives(place, "source/a", content)
        place.in_sync()
    same(children(place), before)
    for name in ("b1", "data/viking", "later/default"):
        assert not os.path.exists(on(place, "primary", name)), name


def configured(place):
    make(place, {"a": b"a"})
    serve(place)
    place.configure(knarr={"folders": [{"uri": URI}, {"path": "x", "uri": URI + "/x"}, {"path": "y", "uri": "y"}, 7]})
    has(place.refused("reload", code=2), "folders[0].path", "overlaps with folders[0]", "folders[2].uri", "folders[3]")
    place.configure(knarr=folder(place))
    has(place.knarr("reload"), "storage.agfs.knarr.folders")
    mirrored(place)
    place.stop(signal.SIGKILL)
    make(place, {"b": b"b"})
    place.start()
    mirrored(place)
    place.configure()
    place.knarr("reload")
    until(lambda: not children(place), "the watcher ends")
    well(place)


def empty_at_start(place):
    make(place, MANY)
    serve(place)
    place.knarr("import", "source", URI, "--wait")
    os.rename(place.path("source"), place.path("away"))
    os.mkdir(place.path("source"))
    for more, words in ((("--no-delete",), "is empty"), ((), "lacks files that the server has")):
        watcher = watch(place, *more)
        finding(place, words, "knarr sync confirm " + URI)
        watcher.terminate()
        watcher.wait()
    place.stop()
    place.start()
    finding(place, "the watcher has ended")
    has(place.knarr("sync", "confirm", URI), "forgotten")
    well(place)
    same(tree(on(place, "b1")), tree(place.path("away")))


def first_comparison(place):
    make(place, MANY)
    serve(place)
    place.write(URI + "/earlier", "the only copy")
    place.configure(knarr=folder(place))
    place.knarr("reload")
    finding(place, "lacks files that the server has, such as earlier")
    same(place.knarr("read", URI + "/earlier"), "the only copy")
    place.knarr("sync", "confirm", URI)
    mirrored(place)
    well(place)

    place.stop()
    os.remove(place.path("source/d0/f0"))
    place.start()
    mirrored(place)
    place.in_sync()

    place.stop()
    shutil.rmtree(place.path("data"))
    os.remove(place.path("source/d1/f1"))
    place.knarr("restore")
    place.start()
    finding(place, "lacks files that the server has, such as d1/f1")


def removals(place):
    watching(place, {**MANY, "file": b"f", "directory/x": b"x", "tree/a/b": b"b"})
    for name in ("d0/f0", "file"):
        os.remove(place.path("source", name))
    for name in ("directory", "tree"):
        shutil.rmtree(place.path("source", name))
    make(place, {"file/x": b"x", "directory": b"d"})
    mirrored(place)
    well(place)


def slow_removal(place):
    make(place, MANY)
    serve(place, knarr=folder(place))
    mirrored(place)
    well(place)
    for name in list(MANY)[:16]:
        os.remove(place.path("source", name))
        time.sleep(0.6)
    finding(place, "has lost many files")
    make(place, {"new/%d" % number: b"n" for number in range(100)})  # the loss is small now, but stays held
    place.stop()
    place.start()
    arrives(place, "new/99", b"n")
    time.sleep(9)
    finding(place, "has lost many files")
    same({name: content_of(on(place, "b1", name)) for name in MANY}, MANY)
    place.knarr("sync", "confirm", URI)
    mirrored(place)
    well(place)


def piece_by_piece(place):
    watching(place, MANY)
    shutil.rmtree(place.path("source/d0"))
    mirrored(place)
    os.remove(place.path("source/d1/f1"))
    finding(place, "such as d1/f1")
    make(place, {"d1/f1": b"back"})
    well(place)


def without_delete(place):
    make(place, MANY)
    serve(place, knarr=folder(place, delete=False))
    mirrored(place)
    well(place)
    for name in ("d0", "d1"):
        shutil.rmtree(place.path("source", name))
    finding(place, "has lost many files")
    place.knarr("sync", "confirm", URI)
    well(place)
    same({name: content_of(on(place, "primary", name)) for name in MANY}, MANY)


def emptied(place):
    make(place, MANY, "other")
    watching(place, {"a": b"a"})
    place.knarr("import", "other", URI)
    os.remove(place.path("source/a"))
    finding(place, "such as a")


def mounts(place):
    needs_root()
    serve(place, knarr=folder(place))
    finding(place, "source cannot be read")
    make(place, {**MANY, "disk/stray": b"s"})
    make(place, {"stray": b"s", "only": b"o"}, "disk")
    mirrored(place)
    for is_last in (False, True):
        if subprocess.run(["mount", "--bind", place.path("disk"), place.path("source/disk")]).returncode:
            raise LeftOut("needs mount")
        try:
            arrives(place, "disk/only", b"o")
            well(place)
        finally:
            subprocess.run(["umount", "-l", place.path("source/disk")], check=True)
        finding(place, "has lost a mounted disk")
        time.sleep(9 * is_last)
    same(content_of(on(place, "primary", "disk/only")), b"o")


def lost_events(place):
    watcher = watching(place, {"a": b"a", "b": b"b", "d/c": b"c"})
    watcher.send_signal(signal.SIGSTOP)
    for number in range(int(content_of("/proc/sys/fs/inotify/max_queued_events")) + 1):
        os.utime(place.path("source", "ab"[number % 2]))
    make(place, {"d/c": b"x", "new/n": b"n"})
    watcher.send_signal(signal.SIGCONT)
    mirrored(place)
    place.stop(signal.SIGKILL)
    make(place, {"new/n": b"m", "large": os.urandom(2 * MIB)})
    time.sleep(7)
    place.start()
    mirrored(place)
    with open(place.path("source/log"), "wb", buffering=0) as log:
        for count in (1, 2):
            log.write(b"line")
            arrives(place, "log", b"line" * count)
    well(place)
    watcher.kill()
    finding(place, "the watcher has ended or hangs")


def unreadable(place):
    needs_root()
    make(place, MANY)
    place.nobody()
    serve(place, knarr=folder(place))
    mirrored(place)
    os.kill(int(children(place)[0]), signal.SIGKILL)
    os.chmod(place.path("source/d0"), 0o700)
    os.chmod(place.path("source/d1/f1"), 0o600)
    finding(place, "2 paths are not sent", "Permission denied")
    same(content_of(on(place, "primary", "d0/f0")), b"0")
    make(place, {"d0/new": b"n"})
    os.chmod(place.path("source/d0"), 0o755)
    os.chmod(place.path("source/d1/f1"), 0o644)
    mirrored(place)
    well(place)


def random_work(place):
    watching(place, {"stays/%d" % number: b"s" for number in range(400)})
    dice = random.Random(1)

    def name():
        return place.path("source", *dice.choices("abcd", k=dice.randint(1, 3)))

    def write():
        make(place, {name(): dice.randbytes(dice.choice((1, 9, 9, 100_000, MIB + 1)))})

    for _ in range(4):
        for _ in range(600):
            with contextlib.suppress(OSError):
                dice.choice([write, lambda: os.rename(name(), name())] * 3 +
                            [lambda: os.remove(name()), lambda: shutil.rmtree(name())])()
                time.sleep(dice.choice((0, 0, 0.04)))
        mirrored(place)
        well(place)


def few_watches(place):
    place.before = ["unshare", "-Ur", "sh", "-c", 'echo 1 > /proc/sys/user/max_inotify_watches && exec "$@"', "sh"]
    if subprocess.run([*place.before, "true"]).returncode:
        raise LeftOut("needs a user namespace")
    make(place, MANY)
    serve(place, knarr=folder(place))
    finding(place, "max_user_watches")
    mirrored(place)
    make(place, {"d0/new": b"n"})
    until(lambda: os.path.exists(on(place, "b1", "d0/new")), "the next comparison", 120)


def swapped_top(place):
    needs_root()
    make(place, {"home/docs/a": b"a", "private/docs/secret": b"s"}, ".")
    os.symlink("home/docs", place.path("source"))
    serve(place, knarr=folder(place))
    arrives(place, "a", b"a")
    for name, target in ("home/docs", "private/docs"), ("home", "private"):
        os.symlink(place.path(target), place.path("link"))
        os.lchown(place.path("link"), 65534, 65534)
        os.rename(place.path(name), place.path("real"))
        os.rename(place.path("link"), place.path(name))
        finding(place, "symbolic link of another user")
        os.remove(place.path(name))
        os.rename(place.path("real"), place.path(name))
        well(place)
    same(tree(on(place, "primary")), {b"a": b"a"})


stories = [
    ("new, changed and renamed files arrive", changes),
    ("a large file delays no other file, and no rename", large_file),
    ("in sync mode, a paused backup does not stop the watcher", paused_backup),
    ("a name that the server refuses is a finding until the file goes", refused_names),
    ("knarr's own places in the folder are left out, also a new place", own_places),
    ("the folders of ov.conf follow reloads and restarts", configured),
    ("an empty source removes nothing, and the finding outlives the watcher", empty_at_start),
    ("the watcher follows no other user's link in the folder's own path", swapped_top),
    ("removals follow by default, but not in a new folder or after a restore", first_comparison),
]

slow_stories = [
    ("removals and changes of kind follow", removals),
    ("a slow removal of much is held, across a restart, until it is confirmed", slow_removal),
    ("small removals add up, and the finding ends when the files return", piece_by_piece),
    ("with delete off, a loss is a finding, and a confirmation removes nothing", without_delete),
    ("a folder that becomes empty is a finding, also beside many other files", emptied),
    ("a folder and a mount may come later, and an unmount removes nothing", mounts),
    ("an overflow, a killed server and an open file lose nothing; a killed watcher is a finding", lost_events),
    ("a killed watcher starts again, and unreadable paths are a finding", unreadable),
    ("after random writes, renames and removals, the backup equals the folder", random_work),
    ("too few inotify watches are a finding, and comparisons take over", few_watches),
]

if __name__ == "__main__":
    main(stories)

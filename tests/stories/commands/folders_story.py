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


def check(site):
    return site.run("sync", "status", "--check").stdout.decode()


def await_finding(site, *parts):
    until(lambda: all(part in check(site) for part in parts), "a finding with %s" % (parts,))
    site.knarr("sync", "status", "--check", code=1)


def await_ok(site):
    until(lambda: check(site).startswith("OK"), "all is well")


def arrives(site, name, content):
    until(lambda: os.path.isfile(on(site, "b1", name)) and content_if_there(on(site, "b1", name)) == content,
          name + " is on the backup")


def mirrored(site):
    def is_equal():
        try:
            return tree(on(site, "b1")) == tree(site.path("source"))
        except OSError:
            return False
    until(is_equal, "the backup equals the folder")


def watch(site, *more):
    return site.start_client("import", "source", URI, "--watch", *more)


def watching(site, files, *more):
    make(site, files)
    serve(site)
    watcher = watch(site, *more)
    mirrored(site)
    await_ok(site)
    return watcher


def folder(site, **more):
    return {"folders": [{"path": site.path("source"), "uri": URI, **more}]}


def rename(site, old, new):
    os.rename(site.path("source", old), site.path("source", new))


def children(site):
    pid = site.servers[-1].pid
    return subprocess.run(["pgrep", "-P", str(pid)], capture_output=True, text=True).stdout.split()


def changes(site):
    watcher = watching(site, {"a": b"a", "d/e/large": os.urandom(2 * MIB), "gone": b"g", "text": b"1"}, "--exclude", "*.tmp", "--no-delete")
    inode = os.stat(on(site, "primary", "d/e/large")).st_ino
    make(site, {"a": b"b", "C#?%41": b"c", "text.tmp": b"2", **{"n/%d/x/y/z" % n: b"z" for n in range(10)}})
    rename(site, "text.tmp", "text")
    rename(site, "d", "between")
    rename(site, "between", "moved")
    make(site, {"moved/e/new": b"n"})
    os.link(site.path("source/a"), site.path("source/hard"))
    mirrored(site)
    rename(site, "moved/e/large", "large")
    rename(site, "text", "text~")
    make(site, {"text": b"3"})
    mirrored(site)
    same(os.stat(on(site, "primary", "large")).st_ino, inode, "a rename uploads nothing")
    os.remove(site.path("source/gone"))
    os.mkfifo(site.path("source/pipe"))
    os.symlink("/etc", site.path("source/link"))
    rename(site, "moved", "moved.tmp")
    make(site, {"moved.tmp/secret": b"s", "last": b"l"})
    arrives(site, "link", b"/etc")
    arrives(site, "last", b"l")
    assert os.path.exists(on(site, "b1", "gone")) and not os.path.exists(on(site, "b1", "moved.tmp"))
    watcher.terminate()
    same(watcher.wait(), 0)
    await_ok(site)
    has(site.knarr("import", "source", URI, "--dry-run", code=1), ", 1 skipped")
    has(site.refused("import", "source", URI, "--no-delete", code=2), "--no-delete needs --watch")
    has(site.refused("sync", "confirm", URI), "no watched folder")


def large_file(site):
    watching(site, {"d/a": b"a"})
    with open(site.path("source/d/huge"), "wb") as file:
        file.truncate(1 << 34)
    for name, content in (("d/small", b"s"), ("d/medium", os.urandom(2 * MIB))):
        make(site, {name: content})
        arrives(site, name, content)
    rename(site, "d", "e")
    arrives(site, "e/small", b"s")
    assert not os.path.exists(on(site, "primary", "e/huge"))


def paused_backup(site):
    make(site, {"a": b"a"})
    serve(site, backup("b1", site.path("b1")), backup("b2", site.path("b2")), sync_type="sync")
    site.knarr("sync", "pause", "b2")
    watch(site)
    mirrored(site)
    until(lambda: "folder" not in check(site), "the folder is well")


def refused_names(site):
    names = ("a/.redirect.json", "a/\udcff", "a/.knarr-x")
    make(site, dict.fromkeys((*names, "a/fine"), b"x"))
    serve(site)
    watch(site)
    await_finding(site, "not sent")
    arrives(site, "a/fine", b"x")
    for name in names:
        os.remove(site.path("source", name))
    await_ok(site)


def own_places(site):
    make(site, {"a": b"a"})
    os.mkdir(site.path("later"))
    settings = {"folders": [{"path": site.directory, "uri": URI, "exclude": ["/log"]}]}
    serve(site, knarr=settings)
    arrives(site, "source/a", b"a")
    await_ok(site)
    before = children(site)
    site.configure([backup("b1", site.path("b1")), backup("b2", site.path("later"))], knarr=settings)
    site.knarr("reload")
    for content in (b"b", b"c"):
        make(site, {"a": content})
        arrives(site, "source/a", content)
        site.in_sync()
    same(children(site), before)
    for name in ("b1", "data/viking", "later/default"):
        assert not os.path.exists(on(site, "primary", name)), name


def configured(site):
    make(site, {"a": b"a"})
    serve(site)
    site.configure(knarr={"folders": [{"uri": URI}, {"path": "x", "uri": URI + "/x"}, {"path": "y", "uri": "y"}, 7]})
    has(site.refused("reload", code=2), "folders[0].path", "overlaps with folders[0]", "folders[2].uri", "folders[3]")
    site.configure(knarr=folder(site))
    has(site.knarr("reload"), "storage.agfs.knarr.folders")
    mirrored(site)
    site.stop(signal.SIGKILL)
    make(site, {"b": b"b"})
    site.start()
    mirrored(site)
    site.configure()
    site.knarr("reload")
    until(lambda: not children(site), "the watcher ends")
    await_ok(site)


def empty_at_start(site):
    make(site, MANY)
    serve(site)
    site.knarr("import", "source", URI, "--wait")
    os.rename(site.path("source"), site.path("away"))
    os.mkdir(site.path("source"))
    for more, words in ((("--no-delete",), "is empty"), ((), "lacks files that the server has")):
        watcher = watch(site, *more)
        await_finding(site, words, "knarr sync confirm " + URI)
        watcher.terminate()
        watcher.wait()
    site.stop()
    site.start()
    await_finding(site, "the watcher has ended")
    has(site.knarr("sync", "confirm", URI), "forgotten")
    await_ok(site)
    same(tree(on(site, "b1")), tree(site.path("away")))


def first_comparison(site):
    make(site, MANY)
    serve(site)
    site.write(URI + "/earlier", "the only copy")
    site.configure(knarr=folder(site))
    site.knarr("reload")
    await_finding(site, "lacks files that the server has, such as earlier")
    same(site.knarr("read", URI + "/earlier"), "the only copy")
    site.knarr("sync", "confirm", URI)
    mirrored(site)
    await_ok(site)

    site.stop()
    os.remove(site.path("source/d0/f0"))
    site.start()
    mirrored(site)
    site.in_sync()

    site.stop()
    shutil.rmtree(site.path("data"))
    os.remove(site.path("source/d1/f1"))
    site.knarr("restore")
    site.start()
    await_finding(site, "lacks files that the server has, such as d1/f1")


def removals(site):
    watching(site, {**MANY, "file": b"f", "directory/x": b"x", "tree/a/b": b"b"})
    for name in ("d0/f0", "file"):
        os.remove(site.path("source", name))
    for name in ("directory", "tree"):
        shutil.rmtree(site.path("source", name))
    make(site, {"file/x": b"x", "directory": b"d"})
    mirrored(site)
    await_ok(site)


def slow_removal(site):
    make(site, MANY)
    serve(site, knarr=folder(site))
    mirrored(site)
    await_ok(site)
    for name in list(MANY)[:16]:
        os.remove(site.path("source", name))
        time.sleep(0.6)
    await_finding(site, "has lost many files")
    make(site, {"new/%d" % number: b"n" for number in range(100)})  # the loss is small now, but stays held
    site.stop()
    site.start()
    arrives(site, "new/99", b"n")
    time.sleep(9)
    await_finding(site, "has lost many files")
    same({name: content_of(on(site, "b1", name)) for name in MANY}, MANY)
    site.knarr("sync", "confirm", URI)
    mirrored(site)
    await_ok(site)


def piece_by_piece(site):
    watching(site, MANY)
    shutil.rmtree(site.path("source/d0"))
    mirrored(site)
    os.remove(site.path("source/d1/f1"))
    await_finding(site, "such as d1/f1")
    make(site, {"d1/f1": b"back"})
    await_ok(site)


def without_delete(site):
    make(site, MANY)
    serve(site, knarr=folder(site, delete=False))
    mirrored(site)
    await_ok(site)
    for name in ("d0", "d1"):
        shutil.rmtree(site.path("source", name))
    await_finding(site, "has lost many files")
    site.knarr("sync", "confirm", URI)
    await_ok(site)
    same({name: content_of(on(site, "primary", name)) for name in MANY}, MANY)


def emptied(site):
    make(site, MANY, "other")
    watching(site, {"a": b"a"})
    site.knarr("import", "other", URI)
    os.remove(site.path("source/a"))
    await_finding(site, "such as a")


def mounts(site):
    needs_root()
    serve(site, knarr=folder(site))
    await_finding(site, "source cannot be read")
    make(site, {**MANY, "disk/stray": b"s"})
    make(site, {"stray": b"s", "only": b"o"}, "disk")
    mirrored(site)
    for is_last in (False, True):
        if subprocess.run(["mount", "--bind", site.path("disk"), site.path("source/disk")]).returncode:
            raise LeftOut("needs mount")
        try:
            arrives(site, "disk/only", b"o")
            await_ok(site)
        finally:
            subprocess.run(["umount", "-l", site.path("source/disk")], check=True)
        await_finding(site, "has lost a mounted disk")
        time.sleep(9 * is_last)
    same(content_of(on(site, "primary", "disk/only")), b"o")


def lost_events(site):
    watcher = watching(site, {"a": b"a", "b": b"b", "d/c": b"c"})
    watcher.send_signal(signal.SIGSTOP)
    for number in range(int(content_of("/proc/sys/fs/inotify/max_queued_events")) + 1):
        os.utime(site.path("source", "ab"[number % 2]))
    make(site, {"d/c": b"x", "new/n": b"n"})
    watcher.send_signal(signal.SIGCONT)
    mirrored(site)
    site.stop(signal.SIGKILL)
    make(site, {"new/n": b"m", "large": os.urandom(2 * MIB)})
    time.sleep(7)
    site.start()
    mirrored(site)
    with open(site.path("source/log"), "wb", buffering=0) as log:
        for count in (1, 2):
            log.write(b"line")
            arrives(site, "log", b"line" * count)
    await_ok(site)
    watcher.kill()
    await_finding(site, "the watcher has ended or hangs")


def unreadable(site):
    needs_root()
    make(site, MANY)
    site.run_as_nobody()
    serve(site, knarr=folder(site))
    mirrored(site)
    os.kill(int(children(site)[0]), signal.SIGKILL)
    os.chmod(site.path("source/d0"), 0o700)
    os.chmod(site.path("source/d1/f1"), 0o600)
    await_finding(site, "2 paths are not sent", "Permission denied")
    same(content_of(on(site, "primary", "d0/f0")), b"0")
    make(site, {"d0/new": b"n"})
    os.chmod(site.path("source/d0"), 0o755)
    os.chmod(site.path("source/d1/f1"), 0o644)
    mirrored(site)
    await_ok(site)


def random_work(site):
    watching(site, {"stays/%d" % number: b"s" for number in range(400)})
    dice = random.Random(1)

    def name():
        return site.path("source", *dice.choices("abcd", k=dice.randint(1, 3)))

    def write():
        make(site, {name(): dice.randbytes(dice.choice((1, 9, 9, 100_000, MIB + 1)))})

    for _ in range(4):
        for _ in range(600):
            with contextlib.suppress(OSError):
                dice.choice([write, lambda: os.rename(name(), name())] * 3 +
                            [lambda: os.remove(name()), lambda: shutil.rmtree(name())])()
                time.sleep(dice.choice((0, 0, 0.04)))
        mirrored(site)
        await_ok(site)


def few_watches(site):
    site.wrapper = ["unshare", "-Ur", "sh", "-c", 'echo 1 > /proc/sys/user/max_inotify_watches && exec "$@"', "sh"]
    if subprocess.run([*site.wrapper, "true"]).returncode:
        raise LeftOut("needs a user namespace")
    make(site, MANY)
    serve(site, knarr=folder(site))
    await_finding(site, "max_user_watches")
    mirrored(site)
    make(site, {"d0/new": b"n"})
    until(lambda: os.path.exists(on(site, "b1", "d0/new")), "the next comparison", 120)


def swapped_top(site):
    needs_root()
    make(site, {"home/docs/a": b"a", "private/docs/secret": b"s"}, ".")
    os.symlink("home/docs", site.path("source"))
    serve(site, knarr=folder(site))
    arrives(site, "a", b"a")
    for name, target in ("home/docs", "private/docs"), ("home", "private"):
        os.symlink(site.path(target), site.path("link"))
        os.lchown(site.path("link"), 65534, 65534)
        os.rename(site.path(name), site.path("real"))
        os.rename(site.path("link"), site.path(name))
        await_finding(site, "symbolic link of another user")
        os.remove(site.path(name))
        os.rename(site.path("real"), site.path(name))
        await_ok(site)
    same(tree(on(site, "primary")), {b"a": b"a"})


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
    ("a slow removal of many files is held, across a restart, until it is confirmed", slow_removal),
    ("small removals add up, and the finding ends when the files return", piece_by_piece),
    ("with delete off, a loss is a finding, and a confirmation removes nothing", without_delete),
    ("a folder that becomes empty is a finding, also beside many other files", emptied),
    ("a folder and a mount may come later, and an unmount removes nothing", mounts),
    ("an overflow, a killed server and an open file lose nothing; a killed watcher is a finding", lost_events),
    ("a killed watcher starts again, and unreadable paths are a finding", unreadable),
    ("after random writes, renames and removals, the backup equals the folder", random_work),
    ("too few inotify watches are a finding, and the watcher polls instead", few_watches),
]

if __name__ == "__main__":
    main(stories)

"""The server finds content by its hash, under any name and any root key, but only for a path that has had it."""

import hashlib
import json
import os
import shutil
import signal
import time

import msgpack
import pytest

from support import ROOT, backup, content_of, has, same, tree, until
from support.damage import ask
from support.encryption import configure
from support.folders import await_finding, folder, keeping, remove, rename, stopped
from support.manifest import ITEM
from support.metadata import Client
from support.placeholders import photo
from support.trees import URI, make
from support.versions import deleted, now, versions
from support.workers import FAR, Worker

PHOTOS = {"2023/a.jpg": photo(1), "2023/b.jpg": photo(2, 2_500_000), "2023/deep/c.txt": b"small", "other/d.jpg": photo(3)}
IN_ROME = {name.removeprefix("2023/"): content for name, content in PHOTOS.items() if name.startswith("2023/")}
TOP = "/default/resources/" + URI.removeprefix(ROOT)
AT_TIME, ALL = 0, 2
ROW, HAS_GAP, HAS_HASH, IS_AWAITED = 8, 10, 12, 15  # in a PAST_ENTRY


def begin(site, encrypts=False, files=PHOTOS, **more):
    make(site, files)
    configure(site, keeping(site), on=encrypts, knarr=folder(site, **more))
    site.start()
    site.in_sync()


def files(top):
    return {name.decode(): content for name, content in tree(top).items() if content is not None}


def await_seen(site):
    """Wait until the primary has the folder's files, whether or not a backup is connected."""
    def is_seen():
        listed = json.loads(site.run("ls", "-r", "--json", URI).stdout or "[]")
        return {entry["uri"][len(URI) + 1:]: entry["size"] for entry in listed if not entry["isDir"]} == wanted

    wanted = {name: len(content) for name, content in files(site.path("source")).items() if not name.startswith(".knarr")}
    until(is_seen, "the primary has the folder's files")


def past(site, path, at_ns=None, rows=AT_TIME, scope=0, hash=b"", backup="", is_consistent=0):
    """Return the PAST_ENTRYs of all pages."""
    found, after = [], ""
    while True:
        page, *entries = Client(site, is_watcher=False).ask(
            "LIST_PAST", path, backup, after, scope, rows, at_ns or time.time_ns(), is_consistent, hash)
        found += [entry for entry in entries if entry[0] == "PAST_ENTRY"]
        if not page[3]:
            return found
        after = page[4]


def read_past(site, path, row, /, **forged):
    """Return the bytes, or else the outcome, the cause and the reason."""
    fields = msgpack.unpackb(row)
    for name, value in forged.items():
        fields[ITEM.index(name)] = value
    answer, body = ask(site, "READ_PAST", path, "", msgpack.packb(fields), 0, 1 << 20)
    return b"".join(body) if answer[0] == "CONTENT" else answer[2:5]


# ---- placeholders --------------------------------------------------------------------------------


@pytest.mark.parametrize("command", (None, "rotate", "encrypt"))
def test_a_placeholder_is_read_from_a_copy_under_another_name(site, command):
    begin(site, command == "rotate", copy=False)
    site.knarr("backup", "pause", "b1")
    with stopped(site):  # so the server sees no rename
        rename(site, "2023/a.jpg", "swap")
        rename(site, "2023/b.jpg", "2023/a.jpg")
        rename(site, "swap", "2023/b.jpg")
        rename(site, "other/d.jpg", "d.jpg")
    await_seen(site)
    expected = files(site.path("source"))
    if command:
        site.run("key", command)
    with stopped(site):
        shutil.rmtree(site.path("source"))
    for name, content in expected.items():
        assert site.run("cat", URI + "/" + name).stdout == content, name
    site.knarr("backup", "resume", "b1")
    until(lambda: site.status()["state"] == "idle", "the backup has caught up")
    site.knarr("restore", site.path("source"))
    assert {name: content for name, content in files(site.path("source")).items() if name in expected} == expected


# ---- versions that no backup has seen under their name -------------------------------------------


def rename_unseen(site):
    """Rename 2023 to Rome while the backup is away. Return a time after that, as text and as a number."""
    site.knarr("backup", "pause", "b1")
    rename(site, "2023", "Rome")
    await_seen(site)
    time.sleep(0.05)
    times = now(), time.time_ns()
    time.sleep(0.05)
    return times


def overwrite(site, names):
    make(site, {name: b"scrambled " + name.encode() for name in names})
    await_seen(site)


def resume(site):
    site.knarr("backup", "resume", "b1")
    site.in_sync()


@pytest.mark.parametrize("accident", ("overwrite", "remove"))
@pytest.mark.parametrize("keys, has_copy", ((0, True), (0, False), (1, False), (2, True)))
def test_a_directory_that_was_renamed_unseen_comes_back_under_its_new_name(site, keys, has_copy, accident):
    begin(site, keys > 0, copy=has_copy)
    at, at_ns = rename_unseen(site)
    if accident == "overwrite":
        overwrite(site, ["Rome/" + name for name in IN_ROME])
    else:
        remove(site, "Rome")
        await_seen(site)
    if keys > 1:
        site.run("key", "rotate")
    resume(site)

    for name, content in IN_ROME.items():
        done = site.run("cat", URI + "/Rome/" + name, "--at", at)
        assert (done.returncode, done.stdout, done.stderr) == (0, content, b""), (name, done.stderr)
        same([(v["size"], v["backup"]) for v in versions(site, URI + "/Rome/" + name)][1:], [(len(content), "b1, primary" if has_copy else "b1")])
        for guess, is_right in (content, 1), (b"other", 0):
            [entry] = past(site, TOP + "/Rome/" + name, at_ns, hash=hashlib.sha256(guess).digest())
            same((entry[HAS_HASH], entry[HAS_GAP]), (is_right, 0), name)
    site.knarr("get", "-r", URI + "/Rome", site.path("out"), "--at", at)
    assert files(site.path("out")) == IN_ROME
    for only in {"backup": "b1"}, {"is_consistent": 1}:
        assert not any(entry[HAS_HASH] for entry in past(site, TOP + "/Rome/a.jpg", at_ns, hash=hashlib.sha256(photo(1)).digest(), **only))
    site.knarr("restore", site.path("source/Rome"), "--at", at, "--overwrite")
    assert files(site.path("source/Rome")) == IN_ROME


def test_a_listing_names_a_backup_that_fails_while_it_is_asked_for_content(site):
    make(site, PHOTOS)
    configure(site, {**FAR, "name": "b1"}, on=False, knarr=folder(site, copy=False))
    site.start()
    worker = Worker(site, backup=keeping(site))
    site.in_sync()
    at, _ = rename_unseen(site)
    overwrite(site, ["Rome/a.jpg"])
    resume(site)
    assert site.run("ls", URI + "/Rome", "--at", at).stderr == b""
    worker.stop()
    worker.environment["KNARR_FAULT"] = "call=point:copies_asked do=kill"
    worker.start()
    site.write(ROOT + "later", "the worker is back", "--wait")
    site.in_sync()
    has(site.run("ls", URI + "/Rome", "--at", at).stderr.decode(), "backup 'b1' was not seen")
    assert worker.stop() == -signal.SIGKILL


def test_a_lost_row_lasts_until_the_next_change(site):
    begin(site)
    rename_unseen(site)
    overwrite(site, ["Rome/a.jpg"])
    remove(site, "Rome/deep")
    await_seen(site)
    resume(site)
    for name in "a.jpg", "deep/c.txt":
        next_ns = versions(site, URI + "/Rome/" + name)[0]["since_ns"]
        for at_ns, has_hash in (next_ns - 1, 1), (next_ns, 0):
            found = past(site, TOP + "/Rome/" + name, at_ns, hash=hashlib.sha256(IN_ROME[name]).digest())
            same(sum(entry[HAS_HASH] for entry in found), has_hash, name)


def test_files_that_were_renamed_and_removed_unseen_are_listed_as_deleted(site):
    begin(site)
    rename_unseen(site)
    remove(site, "Rome")
    await_seen(site)
    resume(site)
    read = {path.partition("/Rome/")[2]: site.run("cat", path, "--at", at).stdout for path, at in deleted(site, URI + "/Rome").items()}
    assert {name: read.get(name) for name in IN_ROME} == IN_ROME
    site.knarr("restore", site.path("source/Rome"))
    assert files(site.path("source/Rome")) == IN_ROME


@pytest.mark.parametrize("encrypts", (False, True))
def test_a_copy_with_another_time_is_found_at_any_size(site, encrypts):
    begin(site, encrypts)
    for twin, original in ("twin.txt", "2023/deep/c.txt"), ("twin.jpg", "2023/a.jpg"), ("later.txt", "new.txt"):
        make(site, {"new.txt": b"came after the first search, with " + twin.encode()})
        await_seen(site)
        site.in_sync()
        site.knarr("backup", "pause", "b1")
        shutil.copy(site.path("source", original), site.path("source", twin))
        await_seen(site)
        at = now()
        overwrite(site, [twin])
        resume(site)
        assert site.run("cat", URI + "/" + twin, "--at", at).stdout == content_of(site.path("source", original)), twin


def test_a_lost_row_without_content_leaves_the_older_version_with_a_gap(site):
    begin(site, copy=False)
    site.knarr("backup", "pause", "b1")
    with open(site.path("source/2023/a.jpg"), "ab") as file:
        file.write(b"an addition that no backup gets")
    await_seen(site)
    at = now()
    overwrite(site, ["2023/a.jpg"])
    resume(site)
    same([v["backup"] for v in versions(site, URI + "/2023/a.jpg")], ["b1", "", "b1"])
    done = site.run("cat", URI + "/2023/a.jpg", "--at", at)
    assert done.stdout == PHOTOS["2023/a.jpg"]
    has(done.stderr.decode(), "may have had a version")


def test_a_listing_tells_which_paths_an_alarm_waits_for(site):
    def awaited(**more):
        return sorted({entry[1] for entry in past(site, TOP, at_ns, scope=2, **more) if any(entry[IS_AWAITED:][:1])})

    victims = {"hit/%02d" % n: photo(n, 1000) for n in range(30)}
    begin(site, files={**victims, "spared": b"stays"})
    at_ns = time.time_ns()
    same(awaited(), [])
    time.sleep(1)  # a backup keeps the point at the end of each second
    overwrite(site, victims)
    site.in_sync()
    await_finding(site, "were removed or replaced")
    for more in {}, {"rows": ALL}, {"backup": "b1"}, {"is_consistent": 1}:
        same(awaited(**more), [TOP + "/" + name for name in victims], more)
    make(site, {"hit/00": victims.pop("hit/00")})
    await_seen(site)
    same(awaited(), [TOP + "/" + name for name in victims])


def test_lost_rows_fill_several_pages(site):
    many = {"2023/%s/%04d" % ("ab"[n % 2] * 200, n): b"%d" % n for n in range(1300)}
    begin(site, files={**many, "2023/top": b"top", "other/d": b"d"})
    _, at_ns = rename_unseen(site)
    remove(site, "Rome")
    await_seen(site)
    resume(site)
    expected = sorted(TOP + name.replace("2023", "/Rome", 1) for name in [*many, "2023/top"])
    for rows in AT_TIME, ALL:
        same([entry[1] for entry in past(site, TOP + "/Rome", at_ns, rows, scope=2) if entry[2] == 0], expected)
    same([entry[1] for entry in past(site, TOP + "/Rome", at_ns, scope=1) if entry[2] == 0], [TOP + "/Rome/top"])


@pytest.mark.parametrize("is_sealed_first", (False, True))
def test_a_version_is_read_from_another_backup_that_has_it_under_another_name_and_key(site, is_sealed_first):
    plain = {"encryption": {"enabled": False}}
    configure(site, backup("knows", site.path("knows"), keep_days=30, **({} if is_sealed_first else plain)),
              backup("away", site.path("away"), keep_days=30))
    site.start()
    site.knarr("put", "-", "old", stdin=photo(1))
    site.in_sync()
    site.knarr("backup", "pause", "away")
    site.knarr("mv", "old", "new")
    site.run("key", "rotate")
    site.knarr("wait", "--on", "knows")
    at_ns = time.time_ns()
    site.knarr("rm", "new")
    site.knarr("wait", "--on", "knows")
    shutil.rmtree(site.path("knows/.knarr-prior"))
    [entry] = past(site, "/default/resources/new", at_ns, hash=hashlib.sha256(photo(1)).digest())
    assert entry[HAS_HASH] and read_past(site, entry[1], entry[ROW]) == photo(1)


def test_a_version_has_its_hash_under_every_root_key(site):
    configure(site, keeping(site), on=False)
    site.start()
    times = []
    for number, command in enumerate(("encrypt", "rotate", "rotate")):
        site.write("file", "version %d" % number, "--wait")
        times.append(time.time_ns())
        site.write("file", "between", "--wait")
        site.run("key", command)
    for number, at_ns in enumerate(times):
        for guess in range(3):
            [entry] = past(site, "/default/resources/file", at_ns, hash=hashlib.sha256(b"version %d" % guess).digest())
            same(entry[HAS_HASH], int(guess == number), (number, guess))


# ---- forged rows ---------------------------------------------------------------------------------


@pytest.mark.parametrize("encrypts", (False, True))
@pytest.mark.parametrize("is_lost_row", (False, True))
def test_a_forged_row_gives_nothing_and_reveals_nothing(site, encrypts, is_lost_row):
    secret = photo(7)
    begin(site, encrypts)
    site.knarr("put", "-", "secret", "--wait", stdin=secret)
    [theirs] = past(site, "/default/resources/secret")
    theirs = dict(zip(ITEM, msgpack.unpackb(theirs[ROW]), strict=False))
    mine, at_ns = TOP + "/2023/a.jpg", time.time_ns()
    if is_lost_row:
        mine, at_ns = TOP + "/Rome/a.jpg", rename_unseen(site)[1]
        overwrite(site, ["Rome/a.jpg"])
        resume(site)
    [entry] = past(site, mine, at_ns)
    assert read_past(site, mine, entry[ROW]) == photo(1)

    for borrowed in [], ["mtime_ns"], ["mtime_ns", "seq", "changed_ns", "position"]:
        for path in mine, TOP + "/never":
            fields = {"path": path, **{name: theirs[name] for name in borrowed}}
            answers = [read_past(site, path, entry[ROW], hash=hash, **fields)
                       for hash in (theirs["hash"], hashlib.sha256(secret).digest(), os.urandom(32))]
            assert secret not in answers and answers[0] == answers[1] == answers[2], (borrowed, path)

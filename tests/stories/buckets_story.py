#!/usr/bin/python3
"""Buckets are directories like others: an s3:// URI is a name wherever a URI is one."""

import io
import os
import shutil
import signal
import sys
from concurrent.futures import ThreadPoolExecutor

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "../../client/python"))

import knarr
from support import PATIENCE_SECONDS, flaky, has, main, same, tree, until

ZIP = {"redirects": [{"type": "FileExtensionPolicy", "extensions": ["zip"], "target": ["b1"]}]}
PRIMARY, BACKUP = "data/viking/default/buckets", "b1/default/buckets"


def started(place, **more):
    place.configure(**more)
    place.start()
    return client(place)


def client(place):
    return knarr.Client(place.endpoint(), timeout=PATIENCE_SECONDS)


def put(store, uri, content=b"x", **wish):
    return store.put(io.BytesIO(content), uri, **wish)


def cause_of(function, *arguments):
    try:
        function(*arguments)
    except knarr.Error as error:
        return error.cause
    return None


# ---- the removal of an empty directory ---------------------------------------------------------

def only_empty(place):
    store = started(place)
    seq = put(store, "s3://pics/d/a").seq
    same([cause_of(store.rmdir, uri) for uri in ("s3://pics/d", "s3://pics", "s3://pics/d/a", "s3://pics/none", "s3://")],
         ["directory_not_empty", "directory_not_empty", "not_a_directory", None, "permission_denied"])
    same(store.rm("s3://pics/d/a").seq, seq + 1, "a refusal is no change")
    store.rmdir("s3://pics/d", wait=True)
    same((store.ls("s3://pics"), tree(place.path(BACKUP))), ([], {b"pics": None}))
    store.rmdir("s3://pics", wait=True)
    same((store.ls("s3://"), tree(place.path(BACKUP))), ([], {}))


def beside_writes(place):
    store = started(place)
    with ThreadPoolExecutor(2) as pool:
        for i in range(40):
            store.mkdir("s3://pics/%d" % i)
            for done in (pool.submit(cause_of, store.rmdir, "s3://pics/%d" % i), pool.submit(put, store, "s3://pics/%d/a" % i)):
                done.result()
    place.in_sync()
    for top in (PRIMARY, BACKUP):
        same(sum(content == b"x" for content in tree(place.path(top)).values()), 40, top)


def with_redirected_files(place):
    store = started(place, agfs=ZIP)
    put(store, "s3://pics/d/a.zip", wait=True)
    until(lambda: not os.path.exists(place.path(PRIMARY, "pics/d/a.zip")), "the content has left the primary")
    same(place.stop(), 0)
    place.start()
    store = client(place)
    same(os.listdir(place.path(PRIMARY, "pics/d")), [".redirect.json"])
    same(cause_of(store.rmdir, "s3://pics/d"), "directory_not_empty")
    store.rm("s3://pics/d/a.zip")
    store.rmdir("s3://pics/d")
    same(place.stop(), 0)
    same(os.listdir(place.path(PRIMARY, "pics")), [])


def after_an_outage(place):
    """The backup fails, and the server is killed, before the backup hears of the removals."""
    store = started(place, items=[flaky("b1", place.path("b1"), place.say("control", ""))])
    for name in ("gone/a", "gone/b", "lost/a"):
        put(store, "s3://pics/" + name, wait=True)
    place.say("control", "all down")
    os.remove(place.path(PRIMARY, "pics/lost/a"))
    store.rm("s3://pics/gone/a")
    store.rm("s3://pics/gone/b")
    store.rmdir("s3://pics/gone")
    store.rmdir("s3://pics/lost")
    place.stop(signal.SIGKILL)
    place.say("control", "")
    place.start()
    place.in_sync()
    same(tree(place.path(BACKUP, "pics")), {b"lost": None, b"lost/a": b"x"})


def last_copies_stay(place):
    store = started(place)
    put(store, "s3://pics/d/vanished", wait=True)
    os.remove(place.path(PRIMARY, "pics/d/vanished"))
    shutil.copy(place.path(BACKUP, "pics/d/vanished"), place.path(BACKUP, "pics/d/unknown"))
    store.rmdir("s3://pics/d", wait=True)
    same(sorted(os.listdir(place.path(BACKUP, "pics/d"))), ["unknown", "vanished"])
    has(place.knarr("restore", "b1", "--missing"), "restored 1 file,")
    same(place.knarr("cat", "s3://pics/d/vanished"), "x")


stories = [
    ("only an empty directory is removed", only_empty),
    ("the removal of an empty directory loses no concurrent write", beside_writes),
    ("a redirected file fills a directory, and its old map does not", with_redirected_files),
    ("a backup removes only empty directories after an outage and a crash", after_an_outage),
    ("a backup keeps its files in a directory that is empty on the primary", last_copies_stay),
]

if __name__ == "__main__":
    main(stories)

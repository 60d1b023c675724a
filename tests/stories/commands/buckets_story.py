#!/usr/bin/python3
"""Buckets are directories like others: an s3:// URI is a name wherever a URI is one."""

import datetime
import io
import json
import os
import re
import shutil
import signal
import socket
import sys
import time
import zipfile
from concurrent.futures import ThreadPoolExecutor

sys.dont_write_bytecode = True

import paths  # noqa: F401
import knarr
from http_support import ask, serve
from knarr.filesystem import KnarrFileSystem
from support import TIMEOUT_SECONDS, backup, content_of, flaky, has, main, same, tree, until

ZIP = {"redirects": [{"type": "FileExtensionPolicy", "extensions": ["zip"], "target": ["b1"]}]}
PRIMARY, BACKUP = "data/viking/default/buckets", "b1/default/buckets"


def started(place, **more):
    place.configure(**more)
    place.start()
    return client(place)


def client(place):
    return knarr.Client(place.endpoint(), timeout=TIMEOUT_SECONDS)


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
    same(cause_of(store.rmdir, "s3://pics/lost"), "directory_not_empty")
    place.stop(signal.SIGKILL)
    place.say("control", "")
    place.start()
    place.in_sync()
    same(tree(place.path(BACKUP, "pics")), {b"lost": None, b"lost/a": b"x"})


def once_a_file(place):
    store = started(place)
    put(store, "s3://pics/f", wait=True)
    place.knarr("sync", "pause", "b1")
    store.rm("s3://pics/f")
    place.knarr("mkdir", "s3://pics/f")
    store.rmdir("s3://pics/f")
    place.knarr("sync", "resume", "b1")
    place.in_sync()
    same(files(place, BACKUP), {})


def with_a_moved_parent(place):
    store = started(place)
    put(store, "s3://pics/d/vanished", wait=True)
    os.remove(place.path(PRIMARY, "pics/d/vanished"))
    place.knarr("sync", "pause", "b1")
    store.mv("s3://pics", "s3://moved")
    place.knarr("sync", "resume", "b1")
    place.in_sync()
    same(files(place, BACKUP), {b"moved/d/vanished": b"x"})


def with_an_unread_map(place):
    """Only .redirect.json knows the file while the catalog is lost and the backup is down."""
    store = started(place, items=[flaky("b1", place.path("b1"), place.say("control", ""))], agfs=ZIP)
    put(store, "s3://pics/d/a.zip", wait=True)
    until(lambda: not os.path.exists(place.path(PRIMARY, "pics/d/a.zip")), "the content has left the primary")
    same(place.stop(), 0)
    shutil.rmtree(place.path("data/.knarr"))
    place.say("control", "all down")
    place.start()
    same((client(place).ls("s3://pics/d"), cause_of(client(place).rmdir, "s3://pics/d")), ([], "directory_not_empty"))


def last_copies_stay(place):
    store = started(place)
    put(store, "s3://pics/d/vanished", wait=True)
    os.remove(place.path(PRIMARY, "pics/d/vanished"))
    shutil.copy(place.path(BACKUP, "pics/d/vanished"), place.path(BACKUP, "pics/d/unknown"))
    same(cause_of(store.rmdir, "s3://pics/d"), "directory_not_empty")
    same(sorted(os.listdir(place.path(BACKUP, "pics/d"))), ["unknown", "vanished"])
    has(place.knarr("restore", "b1", "--missing"), "1 repaired")
    same(place.knarr("cat", "s3://pics/d/vanished"), "x")
    store.rm("s3://pics/d/vanished")
    store.rmdir("s3://pics/d", wait=True)
    same(os.listdir(place.path(BACKUP, "pics/d")), ["unknown"])


# ---- unfinished uploads ------------------------------------------------------------------------

def uploads_stay(place):
    store = started(place, agfs=ZIP, sync_type="sync", write_ack_count=1)
    put(store, "s3://pics/a")
    for name, content in (("u/1.zip", b"x"), ("u/2", os.urandom(200000)), ("u/3", b"x"), ("v/1", b"x")):
        put(store, "s3://.uploads/" + name, content, acks=0)
    store.rm("s3://.uploads/u/3")
    store.rm("s3://.uploads/v", recursive=True)
    has(place.knarr("explain", "s3://.uploads/u/1.zip"), "excluded by built-in rule: unfinished S3 uploads")
    same(place.knarr("ls", "-r", "s3://"), "pics/\npics/a\n")
    has(place.knarr("ls", "-a", "s3://"), ".uploads/")
    has(place.refused("mv", "s3://.uploads/u", "s3://other"), "cannot be moved")
    for words in (("sync", "wait"), ("verify",), ("verify", "--repair"), ("plan", "--apply", "--wait"), ("doctor",),
                  ("sync", "status", "--check"), ("restore", "b1", "--missing")):
        place.knarr(*words)
    same(place.stop(), 0)
    shutil.rmtree(place.path("data/.knarr"))  # the next start compares the backup
    place.start()
    place.in_sync()
    place.knarr("verify")
    same(sorted(os.listdir(place.path(PRIMARY, ".uploads/u"))), ["1.zip", "2"])
    same(tree(place.path(BACKUP, ".uploads")), {b"u": None})
    place.knarr("mv", "s3://.uploads/u/2", "s3://pics/whole", "--wait")
    same(len(content_of(place.path(BACKUP, "pics/whole"))), 200000)


# ---- s3:// as a name -----------------------------------------------------------------------------

# Names on the disk, by URI.
ODD = {"a/b": "a/b", "%=a": "%=a", "d/%": "d/%", "%%2E.": "%%2E.", "%x": "%%25x", ".sync_log.json": "%%2Esync_log.json",
       "%7Bcalendar:day}": "{calendar:day}", "a%20b#?": "a%20b#?"}


def with_s3(place, **s3_api):
    conf = json.loads(content_of(place.conf))
    keys = [{"access_key": "writer", "secret_key": "hush", "buckets": ["*"]}]
    place.write_conf(json.dumps({**conf, "s3_api": {"listen": "127.0.0.1:0", "keys": keys, **s3_api}}))


def put_odd(store):
    for name in ODD:
        put(store, "s3://pics/" + name, name.encode())
    return {os.fsencode(path): name.encode() for name, path in ODD.items()}


def files(place, *parts):
    return {path: content for path, content in tree(place.path(*parts)).items() if content is not None}


def commands(place):
    expected = put_odd(started(place))
    place.write("note", "text")
    place.knarr("sync", "wait", "s3://pics/a")
    same((files(place, PRIMARY, "pics"), place.knarr("ls"), place.knarr("ls", "s3://")), (expected, "resources/\n", "pics/\n"))
    same(place.knarr("grep", "a/b") + place.knarr("glob", "**/b"), "")
    has(place.knarr("grep", "a/b", "-u", "s3://") + place.knarr("glob", "**/%", "-u", "s3://"), "s3://pics/a/b", "s3://pics/d/%")
    has(place.knarr("du", "s3://") + place.knarr("tree", "s3://pics"), "8 files", "%=a")
    same(place.entries("s3://pics/a/b")[0]["uri"], "s3://pics/a/b")
    place.knarr("sync", "retry", "s3://pics")
    place.knarr("mkdir", "s3://copy")
    place.knarr("cp", "-r", "s3://pics", "s3://copy")
    place.knarr("get", "-r", "s3://pics", "got")
    place.knarr("import", "got", "s3://again")
    has(place.knarr("import", "got", "s3://again"), "0 sent")
    place.in_sync()
    same([files(place, BACKUP, name) for name in ("pics", "copy", "again")], [expected] * 3)
    place.knarr("cp", "s3://pics/%7Bcalendar:day}", "viking://resources/")
    same(sorted(place.on_primary()), ["note", "{calendar:day}"])
    place.knarr("mkdir", "-p", "s3://new/deep")
    place.write("folder/%x", "moved")
    place.knarr("mv", "folder", "s3://new/folder")
    same(place.knarr("ls", "s3://new/folder") + place.knarr("cat", "s3://new/folder/%!%x"), "%!%x\nmoved")
    place.knarr("mv", "s3://new/folder", "back")
    same(place.knarr("cat", "back/%x"), "moved")
    place.knarr("rm", "-r", "s3://new", "s3://copy", "s3://again")
    for word, whole in (("s3:", "s3://"), ("s3://", "s3://pics/"), ("s3://pics/a/", "s3://pics/a/b")):
        until(lambda: place.knarr("complete", "knarr ls " + word) == whole + "\n", whole)  # completion waits only a second
    system = KnarrFileSystem(place.endpoint(), timeout=TIMEOUT_SECONDS, skip_instance_cache=True)
    same((system.ls("s3://", detail=False), system.glob("s3://pics/a/*"), system.cat("s3://pics/a/b")),
         (["s3://pics"], ["s3://pics/a/b"], b"a/b"))


def restores(place):
    expected = put_odd(started(place, items=[backup("b1", place.path("b1"), keep_days=1)]))
    place.in_sync()
    time.sleep(0.05)  # longer than a tick of the kernel's clock
    before = datetime.datetime.now(datetime.timezone.utc).isoformat()
    time.sleep(0.05)
    place.knarr("rm", "-r", "s3://pics", "--wait")
    place.knarr("restore", "b1", "s3://pics", "--at", before)
    place.in_sync()
    same(files(place, PRIMARY, "pics"), expected, "--at")
    shutil.rmtree(place.path(PRIMARY))
    place.knarr("restore", "b1", "--missing")
    place.in_sync()
    same(files(place, PRIMARY, "pics"), expected, "--missing")
    os.remove(place.path(PRIMARY, "pics/%=a"))
    os.remove(place.path(BACKUP, "pics/%%25x"))
    place.knarr("verify", code=1)
    place.knarr("verify", "--repair")
    same([files(place, top, "pics") for top in (PRIMARY, BACKUP)], [expected] * 2, "--repair")
    same(place.stop(), 0)
    shutil.rmtree(place.path("data"))
    place.knarr("restore", "b1")
    same(files(place, PRIMARY, "pics"), expected, "the whole primary")


def exported(place):
    store = started(place)
    put(store, "s3://pics/_system/partitions/a")
    place.in_sync()
    same(place.stop(), 0)
    with_s3(place)
    has(place.knarr("export"), "Remove s3_api")
    place.start()
    place.in_sync()
    same(place.said().count("adopted directories"), 2)
    same(place.knarr("read", "s3://pics/_system/partitions/a"), "x")


def over_http(place):
    serve(place, server={"root_api_key": "a root key"})
    put(client(place), "s3://.uploads/1")
    place.write("s3://pics/a", "text")
    user, admin = ({"X-API-Key": place.knarr("key", "ann", *more, name="knarr-gateway").strip()} for more in ((), ("--admin",)))

    def get(path, uri):
        return ask(place, "GET", "/api/v1/" + path, query={"uri": uri}, headers=user)

    ask(place, "POST", "/api/v1/fs/cp", {"from_uri": "s3://pics", "to_uri": "s3://copy", "recursive": True}, headers=user).result()
    same(get("content/read", "s3://copy/a").result(), "text")
    same([entry["uri"] for entry in get("fs/ls", "s3://").result()], ["s3://copy", "s3://pics"])
    get("content/read", "s3://.uploads/1").error(403, "PERMISSION_DENIED")
    same(get("observer/buckets", "").result()["buckets"][1], {"name": "pics", "uri": "s3://pics"})
    ask(place, "POST", "/api/v1/pack/export", {"uri": "s3://pics"}, headers=user).error(400, "INVALID_ARGUMENT")
    package = zipfile.ZipFile(io.BytesIO(ask(place, "POST", "/api/v1/pack/backup", {}, headers=admin).body))
    same([name for name in package.namelist() if "pics" in name], [])


# ---- share and doctor ----------------------------------------------------------------------------

def links(place):
    started(place)
    for uri in ("s3://pics/%=a b", "public/a", "private/a"):
        place.write(uri, "x")
    with_s3(place, public_url="https://S3.example.com:443/", buckets={"docs": "viking://resources/public"}, keys=[
        {"access_key": "writer", "secret_key": "hush", "buckets": ["*"]},
        {"access_key": "foreign", "secret_key": "hush", "buckets": ["*"], "read_only": True, "account": "other"},
        {"access_key": "reader", "secret_key": "hush", "buckets": ["docs"], "read_only": True}])
    has(place.knarr("share", "s3://pics/%=a b"), "https://s3.example.com/pics/a%20b?", "=writer%2F", "Expires=86400&")
    for uri in ("public/a", "s3://docs/a"):
        has(place.knarr("share", uri, "--for", "7d"), "https://s3.example.com/docs/a?", "=reader%2F", "Expires=604800&")
    has(place.knarr("share", "public/a", "--access-key", "writer"), "=writer%2F")
    same(place.knarr("cat", "s3://docs/a"), "x")
    has(place.refused("share", "public/a", "--for", "8d", code=2), "at most 7d")
    has(place.refused("share", "private/a"), "knarr config set s3_api.buckets.", "'viking://resources/private'")
    has(place.refused("share", "s3://pics/none"), "not found")
    has(place.refused("share", "s3://pics"), "is a directory")
    has(place.refused("share", "s3://pics/%=a b", "--access-key", "reader"), "no key reader")


def downloads(place):
    place.configure()
    with_s3(place, buckets={"docs": "viking://resources/public"})
    place.start()
    url = until(lambda: re.findall(r"s3_ready url=(http://\S+)", place.said()), "the S3 API is ready")[0]
    with_s3(place, buckets={"docs": "viking://resources/public"}, listen=url[len("http://"):])
    for uri in ("s3://pics/\u00e4 b+c#?&=.txt", "s3://pics/%x", "s3://pics/d/%", "s3://pics/.sync_log.json", "public/d/C#.md"):
        place.write(uri, uri)
        link = place.knarr("share", uri).strip()[len(url):]
        place.url = url
        same(ask(place, "GET", link).body, uri.encode())
    same(ask(place, "GET", link.replace("Expires=86400", "Expires=86401")).status, 403)
    has(place.knarr("doctor"), "accepts connections")


def doctor(place):
    def findings():
        return {check["label"]: check["status"] for check in json.loads(place.run("doctor", "--json").stdout)["checks"]
                if check["label"].startswith("S3")}

    place.configure()
    with_s3(place)
    same(findings(), {"S3 API": "PASS", "S3 keys": "PASS"})
    with_s3(place, listen="0.0.0.0:0", keys=[{"access_key": "k", "secret_key": "${NOT_SET}", "buckets": ["*"]}])
    same(findings(), {"S3 API": "PASS", "S3 keys": "FAIL", "S3 TLS": "WARN"})
    with socket.create_server(("127.0.0.1", 0)) as other:
        with_s3(place, listen="127.0.0.1:%d" % other.getsockname()[1], tls_certificate_file="ov.conf", tls_key_file="none")
        same(findings(), {"S3 API": "FAIL", "S3 keys": "PASS", "S3 TLS": "FAIL"})


stories = [
    ("only an empty directory is removed", only_empty),
    ("the removal of an empty directory loses no concurrent write", beside_writes),
    ("a redirected file fills a directory, and its old map does not", with_redirected_files),
    ("a backup removes only empty directories after an outage and a crash", after_an_outage),
    ("a removed file leaves a backup, also if an empty directory had its name meanwhile", once_a_file),
    ("a map with unknown files fills a directory", with_an_unread_map),
    ("a backup keeps its files in a directory that is empty on the primary", last_copies_stay),
    ("a backup keeps these files when the parent moves", with_a_moved_parent),
    ("unfinished uploads stay on the primary, and no check complains", uploads_stay),
    ("commands take s3:// URIs with odd keys", commands),
    ("every kind of restore covers buckets", restores),
    ("buckets stay through an export and a takeover", exported),
    ("the HTTP API has the buckets, but packages do not", over_http),
    ("share prints a link, or says what is missing", links),
    ("the S3 API accepts the links", downloads),
    ("doctor checks the S3 API", doctor),
]

if __name__ == "__main__":
    main(stories)

"""Buckets are ordinary directories: an s3:// URI works wherever a URI is expected."""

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

from knarr.filesystem import KnarrFileSystem
from support import TIMEOUT_SECONDS, backup, content_of, flaky, has, tree, until
from support.gateway import ask, serve, user_key
from support.marks import with_each_primary
from support.s3_uris import cause_of, client, with_s3
from support.versions import moment

sys.dont_write_bytecode = True

ZIP = {"redirects": [{"type": "FileExtensionPolicy", "extensions": ["zip"], "target": ["b1"]}]}
PRIMARY, BACKUP = "data/viking/default/buckets", "b1/default/buckets"


def started(site, **more):
    site.configure(**more)
    site.start()
    return client(site)


def put(store, uri, content=b"x", **options):
    return store.put(io.BytesIO(content), uri, **options)


# ---- the removal of an empty directory ---------------------------------------------------------

@with_each_primary
def test_only_an_empty_directory_is_removed(site):
    store = started(site)
    seq = put(store, "s3://pics/d/a").seq
    assert [cause_of(store.rmdir, uri) for uri in ("s3://pics/d", "s3://pics", "s3://pics/d/a", "s3://pics/none", "s3://")] == \
        ["directory_not_empty", "directory_not_empty", "not_a_directory", None, "permission_denied"]
    assert store.rm("s3://pics/d/a").seq == seq + 1, "a refusal is no change"
    store.rmdir("s3://pics/d", wait=True)
    assert (store.ls("s3://pics"), tree(site.path(BACKUP))) == ([], {b"pics": None})
    store.rmdir("s3://pics", wait=True)
    assert (store.ls("s3://"), tree(site.path(BACKUP))) == ([], {})


def test_the_removal_of_an_empty_directory_loses_no_concurrent_write(site):
    store = started(site)
    with ThreadPoolExecutor(2) as pool:
        for i in range(40):
            store.mkdir("s3://pics/%d" % i)
            for done in (pool.submit(cause_of, store.rmdir, "s3://pics/%d" % i), pool.submit(put, store, "s3://pics/%d/a" % i)):
                done.result()
    site.in_sync()
    for top in (PRIMARY, BACKUP):
        assert sum(content == b"x" for content in tree(site.path(top)).values()) == 40, top


def test_a_directory_with_a_redirected_file_is_not_empty_but_a_stale_map_does_not_count(site):
    store = started(site, agfs=ZIP)
    put(store, "s3://pics/d/a.zip", wait=True)
    until(lambda: not os.path.exists(site.path(PRIMARY, "pics/d/a.zip")), "the content has left the primary")
    assert site.stop() == 0
    site.start()
    store = client(site)
    assert os.listdir(site.path(PRIMARY, "pics/d")) == [".redirect.json"]
    assert cause_of(store.rmdir, "s3://pics/d") == "directory_not_empty"
    store.rm("s3://pics/d/a.zip")
    store.rmdir("s3://pics/d")
    assert site.stop() == 0
    assert os.listdir(site.path(PRIMARY, "pics")) == []


def test_a_backup_removes_only_empty_directories_after_an_outage_and_a_crash(site):
    """The backup fails, and the server is killed, before the backup gets the removals."""
    store = started(site, items=[flaky("b1", site.path("b1"), site.steer("control", ""))])
    for name in ("gone/a", "gone/b", "lost/a"):
        put(store, "s3://pics/" + name, wait=True)
    site.steer("control", "all down")
    os.remove(site.path(PRIMARY, "pics/lost/a"))
    store.rm("s3://pics/gone/a")
    store.rm("s3://pics/gone/b")
    store.rmdir("s3://pics/gone")
    assert cause_of(store.rmdir, "s3://pics/lost") == "directory_not_empty"
    site.stop(signal.SIGKILL)
    site.steer("control", "")
    site.start()
    site.in_sync()
    assert tree(site.path(BACKUP, "pics")) == {b"lost": None, b"lost/a": b"x"}


def test_a_removed_file_leaves_a_backup_also_if_an_empty_directory_had_its_name_meanwhile(site):
    store = started(site)
    put(store, "s3://pics/f", wait=True)
    site.knarr("backup", "pause", "b1")
    store.rm("s3://pics/f")
    site.knarr("mkdir", "s3://pics/f")
    store.rmdir("s3://pics/f")
    site.knarr("backup", "resume", "b1")
    site.in_sync()
    assert files(site, BACKUP) == {}


def test_a_backup_keeps_a_vanished_file_when_its_parent_moves(site):
    store = started(site)
    put(store, "s3://pics/d/vanished", wait=True)
    os.remove(site.path(PRIMARY, "pics/d/vanished"))
    site.knarr("backup", "pause", "b1")
    store.mv("s3://pics", "s3://moved")
    site.knarr("backup", "resume", "b1")
    site.in_sync()
    assert files(site, BACKUP) == {b"moved/d/vanished": b"x"}


def test_a_directory_whose_map_names_unknown_files_is_not_empty(site):
    """Only OpenViking's .redirect.json knows the file, because its target is down during the import."""
    os.makedirs(site.path(PRIMARY, "pics/d"))
    site.steer(site.path(PRIMARY, "pics/d/.redirect.json"), '{"version":1,"entries":{"a.zip":{"targets":["b1"]}}}')
    started(site, items=[flaky("b1", site.path("b1"), site.steer("control", "all down"))], agfs=ZIP)
    assert (client(site).ls("s3://pics/d"), cause_of(client(site).rmdir, "s3://pics/d")) == ([], "directory_not_empty")


def test_a_backup_keeps_its_files_in_a_directory_that_is_empty_on_the_primary(site):
    store = started(site)
    put(store, "s3://pics/d/vanished", wait=True)
    os.remove(site.path(PRIMARY, "pics/d/vanished"))
    shutil.copy(site.path(BACKUP, "pics/d/vanished"), site.path(BACKUP, "pics/d/unknown"))
    assert cause_of(store.rmdir, "s3://pics/d") == "directory_not_empty"
    assert sorted(os.listdir(site.path(BACKUP, "pics/d"))) == ["unknown", "vanished"]
    has(site.knarr("verify", "--repair", code=1), "1 repaired, 1 left")  # the unknown file stays
    assert site.knarr("cat", "s3://pics/d/vanished") == "x"
    store.rm("s3://pics/d/vanished")
    store.rmdir("s3://pics/d", wait=True)
    assert os.listdir(site.path(BACKUP, "pics/d")) == ["unknown"]


# ---- unfinished uploads ------------------------------------------------------------------------

def test_unfinished_uploads_stay_on_the_primary_and_no_check_complains(site):
    store = started(site, agfs=ZIP, sync_type="sync", write_ack_count=1)
    put(store, "s3://pics/a")
    for name, content in (("u/1.zip", b"x"), ("u/2", os.urandom(200000)), ("u/3", b"x"), ("v/1", b"x")):
        put(store, "s3://.uploads/" + name, content, acks=0)
    store.rm("s3://.uploads/u/3")
    store.rm("s3://.uploads/v", recursive=True)
    has(site.knarr("config", "explain", "s3://.uploads/u/1.zip"), "excluded by built-in rule: unfinished S3 uploads")
    assert site.knarr("ls", "-r", "s3://") == "pics/\npics/a\n"
    has(site.knarr("ls", "-a", "s3://"), ".uploads/")
    has(site.refused("mv", "s3://.uploads/u", "s3://other"), "cannot be moved")
    for words in (("wait",), ("verify",), ("verify", "--repair"), ("config", "apply", "--wait"), ("doctor",),
                  ("status", "--check")):
        site.knarr(*words)
    assert site.stop() == 0
    site.rebuild_catalog()  # the next start compares the backup
    site.start()
    site.in_sync()
    site.knarr("verify")
    assert sorted(os.listdir(site.path(PRIMARY, ".uploads/u"))) == ["1.zip", "2"]
    assert tree(site.path(BACKUP, ".uploads")) == {b"u": None}
    site.knarr("mv", "s3://.uploads/u/2", "s3://pics/whole", "--wait")
    assert len(content_of(site.path(BACKUP, "pics/whole"))) == 200000


def test_an_earlier_time_has_no_unfinished_uploads(site):
    site.configure([backup("b1", site.path("b1"), keep_days=9)])
    site.start()
    site.write("s3://pics/a", "first")
    site.write("s3://.uploads/u/1", "part")
    then = moment(site)
    site.knarr("rm", "-r", "s3://.uploads/u")
    site.knarr("rm", "s3://pics/a", "--wait")
    site.knarr("restore", "s3://", "--at", then)
    assert (site.knarr("read", "s3://pics/a"), os.listdir(site.path(PRIMARY, ".uploads"))) == ("first", [])


# ---- s3:// as a name -----------------------------------------------------------------------------

# Names on the disk, by URI.
SPECIAL_NAMES = {"a/b": "a/b", "%=a": "%=a", "d/%": "d/%", "%%2E.": "%%2E.", "%x": "%%25x", ".sync_log.json": "%%2Esync_log.json",
                 "%7Bcalendar:day}": "{calendar:day}", "a%20b#?": "a%20b#?"}


def put_special_names(store):
    for name in SPECIAL_NAMES:
        put(store, "s3://pics/" + name, name.encode())
    return {os.fsencode(path): name.encode() for name, path in SPECIAL_NAMES.items()}


def files(site, *parts):
    return {path: content for path, content in tree(site.path(*parts)).items() if content is not None}


def test_commands_take_s3_uris_with_special_keys(site):
    expected = put_special_names(started(site))
    site.write("note", "text")
    site.knarr("wait", "s3://pics/a")
    assert (files(site, PRIMARY, "pics"), site.knarr("ls"), site.knarr("ls", "s3://")) == (expected, "resources/\n", "pics/\n")
    assert site.knarr("grep", "a/b") + site.knarr("glob", "**/b") == ""
    has(site.knarr("grep", "a/b", "-u", "s3://") + site.knarr("glob", "**/%", "-u", "s3://"), "s3://pics/a/b", "s3://pics/d/%")
    has(site.knarr("du", "s3://") + site.knarr("tree", "s3://pics"), "8 files", "%=a")
    assert site.entries("s3://pics/a/b")[0]["uri"] == "s3://pics/a/b"
    site.knarr("backup", "retry", "s3://pics")
    site.knarr("mkdir", "s3://copy")
    site.knarr("cp", "-r", "s3://pics", "s3://copy")
    site.knarr("get", "-r", "s3://pics", "got")
    site.knarr("put", "-r", "got", "s3://again")
    has(site.knarr("put", "-r", "got", "s3://again"), "0 sent")
    site.in_sync()
    assert [files(site, BACKUP, name) for name in ("pics", "copy", "again")] == [expected] * 3
    site.knarr("cp", "s3://pics/%7Bcalendar:day}", "viking://resources/")
    assert sorted(site.on_primary()) == ["note", "{calendar:day}"]
    site.knarr("mkdir", "-p", "s3://new/deep")
    site.write("folder/%x", "moved")
    site.knarr("mv", "folder", "s3://new/folder")
    assert site.knarr("ls", "s3://new/folder") + site.knarr("cat", "s3://new/folder/%!%x") == "%!%x\nmoved"
    site.knarr("mv", "s3://new/folder", "back")
    assert site.knarr("cat", "back/%x") == "moved"
    site.knarr("rm", "-r", "s3://new", "s3://copy", "s3://again")
    for word, whole in (("s3:", "s3://"), ("s3://", "s3://pics/"), ("s3://pics/a/", "s3://pics/a/b")):
        until(lambda: site.knarr("complete", "knarr ls " + word) == whole + "\n", whole)  # completion waits only a second
    system = KnarrFileSystem(site.endpoint(), timeout=TIMEOUT_SECONDS, skip_instance_cache=True)
    assert (system.ls("s3://", detail=False), system.glob("s3://pics/a/*"), system.cat("s3://pics/a/b")) == \
        (["s3://pics"], ["s3://pics/a/b"], b"a/b")


def test_every_kind_of_restore_covers_buckets(site):
    expected = put_special_names(started(site, items=[backup("b1", site.path("b1"), keep_days=1)]))
    site.in_sync()
    time.sleep(0.05)  # longer than a tick of the kernel's clock
    before = datetime.datetime.now(datetime.timezone.utc).isoformat()
    time.sleep(0.05)
    site.knarr("rm", "-r", "s3://pics", "--wait")
    site.knarr("restore", "--from", "b1", "s3://pics", "--at", before)
    site.in_sync()
    assert files(site, PRIMARY, "pics") == expected, "--at"
    shutil.rmtree(site.path(PRIMARY))
    site.knarr("verify", "--repair")
    site.in_sync()
    assert files(site, PRIMARY, "pics") == expected, "--missing"
    os.remove(site.path(PRIMARY, "pics/%=a"))
    os.remove(site.path(BACKUP, "pics/%%25x"))
    site.knarr("verify", code=1)
    site.knarr("verify", "--repair")
    assert [files(site, top, "pics") for top in (PRIMARY, BACKUP)] == [expected] * 2, "--repair"
    assert site.stop() == 0
    shutil.rmtree(site.path("data"))
    site.knarr("recover", "--from", "b1")
    assert files(site, PRIMARY, "pics") == expected, "the whole primary"


def test_buckets_survive_an_export_and_an_import(site):
    store = started(site)
    put(store, "s3://pics/_system/partitions/a")
    site.in_sync()
    assert site.stop() == 0
    with_s3(site)
    has(site.knarr("openviking", "export"), "Remove s3_api")
    site.start()
    site.in_sync()
    assert site.logged().count("adopted directories") == 2
    assert site.knarr("read", "s3://pics/_system/partitions/a") == "x"


def test_the_http_api_has_the_buckets_but_packages_do_not(site):
    serve(site, server={"root_api_key": "a root key"})
    put(client(site), "s3://.uploads/1")
    site.write("s3://pics/a", "text")
    user, admin = ({"X-API-Key": user_key(site, "ann", *more)} for more in ((), ("--admin",)))

    def get(path, uri):
        return ask(site, "GET", "/api/v1/" + path, query={"uri": uri}, headers=user)

    ask(site, "POST", "/api/v1/fs/cp", {"from_uri": "s3://pics", "to_uri": "s3://copy", "recursive": True}, headers=user).result()
    assert get("content/read", "s3://copy/a").result() == "text"
    assert [entry["uri"] for entry in get("fs/ls", "s3://").result()] == ["s3://copy", "s3://pics"]
    get("content/read", "s3://.uploads/1").error(403, "PERMISSION_DENIED")
    assert get("observer/buckets", "").result()["buckets"][1] == {"name": "pics", "uri": "s3://pics"}
    ask(site, "POST", "/api/v1/pack/export", {"uri": "s3://pics"}, headers=user).error(400, "INVALID_ARGUMENT")
    package = zipfile.ZipFile(io.BytesIO(ask(site, "POST", "/api/v1/pack/backup", {}, headers=admin).body))
    assert [name for name in package.namelist() if "pics" in name] == []


# ---- share and doctor ----------------------------------------------------------------------------

def test_share_prints_a_link_or_says_what_is_missing(site):
    started(site)
    for uri in ("s3://pics/%=a b", "public/a", "private/a"):
        site.write(uri, "x")
    with_s3(site, public_url="https://S3.example.com:443/", buckets={"docs": "viking://resources/public"}, keys=[
        {"access_key": "writer", "secret_key": "hush", "buckets": ["*"]},
        {"access_key": "foreign", "secret_key": "hush", "buckets": ["*"], "read_only": True, "account": "other"},
        {"access_key": "reader", "secret_key": "hush", "buckets": ["docs"], "read_only": True}])
    has(site.knarr("share", "s3://pics/%=a b"), "https://s3.example.com/pics/a%20b?", "=writer%2F", "Expires=86400&")
    for uri in ("public/a", "s3://docs/a"):
        has(site.knarr("share", uri, "--for", "7d"), "https://s3.example.com/docs/a?", "=reader%2F", "Expires=604800&")
    has(site.knarr("share", "public/a", "--access-key", "writer"), "=writer%2F")
    assert site.knarr("cat", "s3://docs/a") == "x"
    has(site.refused("share", "public/a", "--for", "8d", code=2), "at most 7d")
    has(site.refused("share", "private/a"), "knarr config set s3_api.buckets.", "shared-2 viking://resources/private\n")
    has(site.refused("share", "s3://pics/none"), "not found")
    has(site.refused("share", "s3://pics"), "is a directory")
    has(site.refused("share", "s3://pics/%=a b", "--access-key", "reader"), "no key reader")


def test_the_s3_api_accepts_the_links(site):
    site.configure()
    with_s3(site, buckets={"docs": "viking://resources/public"})
    site.start()
    url = until(lambda: re.findall(r"s3_ready url=(http://\S+)", site.logged()), "the S3 API is ready")[0]
    with_s3(site, buckets={"docs": "viking://resources/public"}, listen=url[len("http://"):])
    for uri in ("s3://pics/\u00e4 b+c#?&=.txt", "s3://pics/%x", "s3://pics/d/%", "s3://pics/.sync_log.json", "public/d/C#.md"):
        site.write(uri, uri)
        link = site.knarr("share", uri).strip()[len(url):]
        site.url = url
        assert ask(site, "GET", link).body == uri.encode()
    assert ask(site, "GET", link.replace("Expires=86400", "Expires=86401")).status == 403
    site.in_sync()
    has(site.knarr("doctor"), "accepts connections")


def test_doctor_checks_the_s3_api(site):
    def findings():
        return {check["label"]: check["status"] for check in json.loads(site.run("doctor", "--json").stdout)["checks"]
                if check["label"].startswith("S3")}

    site.configure()
    with_s3(site)
    assert findings() == {"S3 API": "PASS", "S3 keys": "PASS"}
    with_s3(site, listen="0.0.0.0:0", keys=[{"access_key": "k", "secret_key": "${NOT_SET}", "buckets": ["*"]}])
    assert findings() == {"S3 API": "PASS", "S3 keys": "FAIL", "S3 TLS": "WARN"}
    with socket.create_server(("127.0.0.1", 0)) as other:
        with_s3(site, listen="127.0.0.1:%d" % other.getsockname()[1], tls_certificate_file="ov.conf", tls_key_file="none")
        assert findings() == {"S3 API": "FAIL", "S3 keys": "PASS", "S3 TLS": "FAIL"}

#!/usr/bin/python3
"""The commands that edit ov.conf.  The bucket is in init_s3_story.py."""

import http.client
import json
import os
import shlex
import shutil
import socket
import subprocess
import tempfile
import urllib.request

import paths  # noqa: F401
from support import backup, content_of, has, main, needs_root, same, until

from services import free_ports

PACKAGED = os.path.join(os.path.dirname(os.path.abspath(__file__)), "../../../packaging/ov.conf")
SAME_DISK = "is on the primary's disk"


def packaged(place):
    place.write_conf(content_of(PACKAGED).decode().replace("/var/lib/knarr", "${HOME}/data").replace('"knarr": {', '"knarr": { "http": false,'))
    return content_of(place.conf)


def warnings(place, *words):
    return place.refused(*words, code=0)


def unchanged(place, *words, code=1):
    before = content_of(place.conf)
    said = place.refused(*words, code=code)
    same(content_of(place.conf), before, said)
    return said


def disk(place):
    before = packaged(place)
    os.rename(place.conf, place.path("real.conf"))
    os.symlink(place.path("real.conf"), place.conf)
    os.chmod(place.conf, 0o640)
    has(warnings(place, "backup", "add", "disk", "early", "early"), "no server is running")
    place.start()
    place.write("a", "a")
    has(place.knarr("backup", "add", "disk", "usb", '$HOME "x"'), "30 days")
    place.knarr("sync", "wait")
    for name, directory in ("early", "early"), ("usb", '$HOME "x"'):
        place.knarr("backup", "remove", name)
        same(content_of(place.path(directory, "default/resources/a")), b"a")
    has(place.knarr("status"), "there is no backup")
    same((content_of(place.conf), os.path.islink(place.conf), os.stat(place.conf).st_mode & 0o777), (before, True, 0o640))
    place.knarr("backup", "add", "disk", "early", "early")
    has(place.refused("backup", "add", "disk", "usb", "another"), "cannot use the backup yet", "knarr accept usb")


def wrong_places(place):
    place.configure()
    place.start()
    place.write("a", "a", "--wait")
    os.mkdir(place.path("photos"))
    open(place.path("photos/a.jpg"), "w").close()
    for name, directory, reason in (("b1", "new", "exists"), ("x", "photos", "has files"), ("x", "data/viking/x", "inside"),
                                    ("x", "b1", "b1"), ("primary", "new", "reserved"), ("x", "photos/a.jpg", "a.jpg")):
        has(unchanged(place, "backup", "add", "disk", name, directory), reason)
    for more in (), ("--lost",):
        has(unchanged(place, "backup", "remove", "b2", *more), "no backup 'b2'")
    same(place.stop(), 0)
    shutil.copytree(place.path("data/viking"), place.path("twin"))
    has(unchanged(place, "backup", "add", "disk", "x", "twin"), "is the primary")
    shutil.rmtree(place.path("data"))
    place.configure([])
    place.start()
    has(unchanged(place, "backup", "add", "disk", "b1", "b1"), "another server")


def same_disk(place):
    place.configure([])
    place.start()
    with tempfile.TemporaryDirectory(dir="/var/tmp" if place.directory.startswith("/dev/shm") else "/dev/shm") as other:
        for name, directory in ("far", other), ("near", "near"):
            for words in ("backup", "add", "disk", name, directory), ("reload",):
                same(warnings(place, *words).count(SAME_DISK), int(name == "near"), words[0])
            place.in_sync()
            same(place.knarr("status").count(SAME_DISK), int(name == "near"))
        same(place.stop(), 0)


def with_sudo(place):
    needs_root()
    packaged(place)
    place.nobody()
    os.chown(place.conf, 0, 65534)
    os.chmod(place.conf, 0o640)
    os.mkdir(place.path("mnt"))
    place.start()
    words = "backup", "add", "disk", "usb", "mnt/usb/knarr"
    has(place.run(*words, **place.as_user).stderr.decode(), "with sudo")
    same(place.run(*words, umask=0o077).returncode, 0)
    place.write("a", "a", "--acks", "1")
    same((os.stat(place.conf)[4:6], os.stat(place.path("mnt/usb/knarr")).st_uid), ((0, 65534), 65534))


def at_once(place):
    place.configure([])
    place.start()
    commands = [place.begin("config", "set", "storage.agfs.backups.items[]", json.dumps(backup(name, place.path(name)))) for name in "abcdef"]
    refused = place.begin("config", "set", "knarr.durability", "process")
    same([command.wait() for command in (*commands, refused)], [0] * 6 + [1])
    same(sorted(item["name"] for item in json.loads(content_of(place.conf))["storage"]["agfs"]["backups"]["items"]), list("abcdef"))
    has(place.knarr("reload"), "nothing is different")


def settings(place):
    place.configure([backup("a", place.path("a")), backup("a.b", place.path("b"))])
    place.start()
    before = content_of(place.conf)
    place.knarr("config", "set", "backup.a.b.keep_days", "7", "server.root_api_key", "-", stdin=b'$HOME"\n')
    until(lambda: place.status("a.b")["keep_days"] == 7, "the backup has opened with its new setting")
    same(json.loads(content_of(place.conf))["server"], {"root_api_key": '$HOME"'})
    assert b"$" not in content_of(place.conf)
    place.knarr("config", "unset", "storage.agfs.backups.items['a.b'].keep_days", "server.root_api_key")
    same(content_of(place.conf), before)
    for key, value, reason in (("knarr.log_levl", "info", "log_level"), ("backup.c.keep_days", "1", "no 'c'"), ("server.port", "x", "port"),
                               ("knarr.endpoint", "ipc://" + place.path("s"), "needs a restart"), ("a..b", "1", "not a setting"),
                               ("server.root_api_key", "-", "standard input"), ("server.prot", "1", "port"), ("log_level", "info", "log_level")):
        has(unchanged(place, "config", "set", key, value), reason)
    has(place.knarr("complete", "knarr backup add "), "disk", "s3", "region")
    same(place.knarr("complete", "knarr backup remove a."), "a.b\n")


def advice(place):
    place.configure()
    place.start()
    has(warnings(place, "config", "set", "backup.b1.excludes[]", '{"type": "FilePathPolicy", "paths": ["s3://a-b"]}'), "plan --apply")
    place.configure()
    has(warnings(place, "reload"), "plan --apply")
    os.chmod(place.conf, 0o644)
    said = warnings(place, "config", "set", "knarr.notify_url", "http://127.0.0.1:1/token")
    same(("every user" in said, "plan --apply" in said, "/token" in said + place.said()), (True, False, False), said)
    place.knarr("sync", "pause", "b1")
    place.knarr("backup", "remove", "b1")
    has(place.refused("backup", "add", "disk", "b1", "b1"), "knarr sync resume b1")
    shutil.copy(place.conf, place.path("copy.conf"))
    for conf in "copy.conf", "ov.conf":
        same("saw no change" in warnings(place, "--config", conf, "backup", "add", "disk", "b2", "b2"), conf == "copy.conf")


def region(place):
    packaged(place)
    place.start()
    with socket.create_server(("", 0)) as taken:
        words = "backup", "add", "region", "eu", "--port", str(taken.getsockname()[1])
        has(unchanged(place, *words), "is as before")
    has(unchanged(place, *words, "--host", "a b", code=2), "address")
    line = place.knarr(*words, "--host", "localhost").strip()
    has(place.knarr("backup", "add", "region", "us", "--host", "localhost"), "knarr1:us@localhost:" + words[-1])
    assert line.startswith("knarr1:eu@") and "\n" not in line, line


def redirected(place, *targets):
    place.configure([backup(name, place.path(name)) for name in ("one", "two", "rest")],
                    agfs={"redirects": [{"type": "FileExtensionPolicy", "extensions": ["zip"], "target": targets}]})
    place.start()
    place.write("a.zip", "zip", "--wait")
    place.knarr("plan", "--apply", "--wait")
    until(lambda: not os.path.exists(place.path("data/viking/default/resources/a.zip")), "the file has left the primary")
    place.knarr(*shlex.split(unchanged(place, "backup", "remove", "one").split(": knarr ")[-1]))


def only_keeper(place):
    redirected(place, "one")
    has(unchanged(place, "backup", "remove", "one"), "1 redirected file", "a.zip", "--lost")
    same(place.stop(), 0)
    for words in ("backup", "remove", "one"), ("config", "unset", "backup.one"):
        has(unchanged(place, *words), "1 redirected file")
    place.knarr("backup", "remove", "two")
    place.start()
    place.knarr("plan", "--apply", "--wait")
    place.knarr("backup", "remove", "one")
    same(place.knarr("read", "a.zip"), "zip")


def two_keepers(place):
    redirected(place, "one", "two")
    has(unchanged(place, "config", "unset", "backup.one", "backup.two"), "1 redirected file")
    place.knarr("backup", "remove", "one")
    has(unchanged(place, "backup", "remove", "two"), "1 redirected file")
    same(place.knarr("read", "a.zip"), "zip")


def other_keeper_is_gone(place):
    redirected(place, "one", "two")
    place.knarr("sync", "pause", "two")
    has(unchanged(place, "backup", "remove", "one"), "1 redirected file", "down or paused")
    os.rename(place.path("two"), place.path("gone"))
    place.knarr("sync", "resume", "two")
    until(lambda: place.status("two")["state"] == "down", "the disk is missed")
    has(unchanged(place, "backup", "remove", "one"), "1 redirected file", "down or paused")
    place.knarr("backup", "remove", "two")
    has(unchanged(place, "config", "set", "backup.one", '{"name": "one", "backend": "memory"}'), "1 redirected file")
    same(place.knarr("read", "a.zip"), "zip")


def lost_keeper(place):
    redirected(place, "one")
    place.configure([backup("rest", place.path("rest"))])
    has(place.refused("reload"), "knarr backup remove one --lost")
    same(place.knarr("read", "a.zip"), "zip")
    place.knarr("backup", "remove", "one", "--lost")
    has(place.refused("read", "a.zip"), "kept by one")
    has(place.knarr("status", "--check", code=1), "one is not in use, and has the only copy", "a.zip")
    place.knarr("backup", "add", "disk", "one", "one")
    until(lambda: place.run("read", "a.zip").stdout == b"zip", "the file is back")
    until(lambda: place.run("status", "--check").returncode == 0, "all is well")


def start_without_keeper(place):
    redirected(place, "one")
    same(place.stop(), 0)
    place.configure([backup("rest", place.path("rest"))])
    place.start()
    has(place.knarr("status", "--check", code=1), "one is not in use, and has the only copy", "a.zip")
    has(place.knarr("drill", code=1), "a.zip")
    place.knarr("rm", "a.zip")
    until(lambda: place.run("status", "--check").returncode == 0, "all is well")


def worker_keeper(place):
    place.configure([], knarr={"worker_endpoint": "tcp://127.0.0.1:%d" % free_ports(1)[0], "worker_curve_dir": place.path("keys")})
    line = place.knarr("backup", "add", "region", "eu").strip()
    place.start()
    place.knarr("join", line, "--dir", "eu", "--config", place.path("eu.conf"), name="knarr-worker")
    with subprocess.Popen([os.path.join(place.programs, "knarr-worker"), "--config", place.path("eu.conf")],
                          stdout=place.log, stderr=place.log) as worker:
        try:
            place.knarr("config", "set", "storage.agfs.redirects[]", '{"type": "FileExtensionPolicy", "extensions": ["zip"], "target": ["eu"]}')
            place.write("a.zip", "zip", "--wait")
            until(lambda: not os.path.exists(place.path("data/viking/default/resources/a.zip")), "the file has left the primary")
            place.knarr("config", "unset", "storage.agfs.redirects")
            place.knarr("backup", "add", "region", "us")
            has(unchanged(place, "backup", "remove", "eu"), "1 redirected file")
        finally:
            worker.terminate()


def first_keys(place):
    def status(**headers):
        connection = http.client.HTTPConnection("127.0.0.1", port)
        connection.request("GET", "/webdav/resources/a.txt", headers=headers)
        return connection.getresponse().status

    port, = free_ports(1)
    place.knarr("init", "--dir", "data", "--port", str(port))
    unchanged(place, "access", "add", "ann")
    place.start()
    place.write("a.txt", "a")
    unchanged(place, "share", "missing.txt")
    link = place.knarr("share", "a.txt").strip()
    same(status(), 200)
    done = place.run("access", "add", "ann")
    has(done.stderr.decode(), "ask everybody for a key")
    same((status(), status(Authorization="Bearer " + done.stdout.decode().strip())), (401, 200))
    same(urllib.request.urlopen(link).read(), b"a")
    place.knarr("config", "unset", "s3_api")
    has(place.knarr("access", "add", "app", "--bucket", "*"), "AWS_SECRET_ACCESS_KEY=")
    place.knarr(*shlex.split(unchanged(place, "share", "a.txt").split(": knarr ")[-1]))
    same(urllib.request.urlopen(place.knarr("share", "a.txt", "--access-key", "app").strip()).read(), b"a")


stories = [
    ("a disk comes and goes, and the file is as before", disk),
    ("a wrong name or directory changes nothing", wrong_places),
    ("add, reload and status warn of the primary's disk", same_disk),
    ("sudo makes the directory for the server's user", with_sudo),
    ("commands at the same time lose no change", at_once),
    ("settings are set and unset, or refused", settings),
    ("new rules, a readable secret, an old pause and an unused file are pointed out", advice),
    ("a region gets a port, keys and an invitation", region),
    ("the only keeper of a file stays until the file has moved", only_keeper),
    ("of two keepers, only one may go", two_keepers),
    ("a keeper that is down, paused or in memory is no second copy", other_keeper_is_gone),
    ("a lost keeper is given up on purpose, and may return", lost_keeper),
    ("after a start without the keeper, the status is not well", start_without_keeper),
    ("a region that alone keeps a file stays, too", worker_keeper),
    ("the first link and the first keys need no editor", first_keys),
]

if __name__ == "__main__":
    main(stories)

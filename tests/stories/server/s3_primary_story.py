#!/usr/bin/python3
"""A primary in a bucket: clients do not wait for each other, and what redirects and new policies do to files holds there, too."""

import concurrent.futures
import json
import os
import re
import shutil
import signal
import socket
import threading
import time

import paths  # noqa: F401
import migrate_story as migrate
import buckets_story as buckets
import redirect_map_story as maps
import redirect_story as redirect
from import_story import attributes, make
from proxy import Proxy
from read_story import reading
from s3_api_story import listings_are_current
from s3_story import ROOT, objects, store
from services import Ceph
from support import Place, backup, files_in, has, is_internal, main, same, seconds_of, until

AT_ONCE = 6
BACKLOG = 400
TIMEOUT_SECONDS = 20
SILENT_SECONDS = 15  # of a lease, until another machine may take the primary
DENIED = lambda ask: (403, [], b"<?xml version='1.0'?><Error><Code>AccessDenied</Code></Error>")


def files_of(service):
    """The names of all files in the bucket, but for what is internal."""
    names = [key for key in objects(service) if key and key[-1] != "/"]
    return [name for name in names if not is_internal(os.fsencode(os.path.basename(name)))]


def side_by_side(place):
    """No request of its kind is answered before as many are there: who asks for one after the other waits in vain."""
    with Ceph() as service, Proxy(service) as proxy:
        place.configure([], agfs={"backend": "s3", "s3": store(proxy)["s3"]})
        place.start()
        for i in range(AT_ONCE):
            place.write(ROOT + str(i), "before")
        with concurrent.futures.ThreadPoolExecutor(AT_ONCE) as clients:
            for awaited, words in (("HEAD", ("stat",)), ("GET", ("read",)), ("HEAD", ("write", "--content", "x")),
                                   ("PUT", ("write", "--content", "y")), ("GET", ("write", "--mode", "append", "--content", "z"))):
                together = threading.Barrier(AT_ONCE)

                def judge(method, path):
                    if method == awaited and "/resources/" in path and "list-type" not in path:
                        together.wait(TIMEOUT_SECONDS)
                proxy.judge = judge
                for done in [clients.submit(place.knarr, words[0], ROOT + str(i), *words[1:]) for i in range(AT_ONCE)]:
                    done.result()
                proxy.judge = lambda method, path: None
        same(place.knarr("read", ROOT + "0"), "yz")


def one_request(place):
    """After a restart, only the catalog knows the directory."""
    with Ceph() as service, Proxy(service) as proxy:
        place.configure([], agfs={"backend": "s3", "s3": store(proxy)["s3"]})
        place.start()
        place.write(ROOT + "deep/below/first", "x")
        place.stop()
        place.start()
        for name in ("second", "third"):
            proxy.count()
            place.write(ROOT + "deep/below/" + name, "x")
            asked = [(line.split()[0], line.rsplit("/", 1)[1], times) for line, times in proxy.count().items()
                     if ".knarr" not in line and "uploads" not in line]
            same(asked, [("PUT", name, 1)])


def imported_twice(place):
    """The list of a bucket has neither the times nor the modes."""
    with Ceph() as service:
        place.configure([], agfs={"backend": "s3", "s3": store(service)["s3"]})
        place.start()
        make(place, {"keys/k": b"k", "large": os.urandom(100_000)})
        os.chmod(place.path("source/keys"), 0o700)
        os.chmod(place.path("source/keys/k"), 0o600)
        place.knarr("import", "source", ROOT + "copy")
        has(place.knarr("import", "source", ROOT + "copy"), "0 sent")
        place.knarr("get", "-r", ROOT + "copy", "got")
        same(attributes(place.path("got"), False), attributes(place.path("source"), False))


def listed_from_rows(place):
    with Ceph() as service, Proxy(service) as proxy:
        place.configure([], agfs={"backend": "s3", "s3": store(proxy)["s3"]})
        place.start()
        place.write(ROOT + "d/a", "x")
        asked = []
        proxy.judge = lambda method, path: asked.append(path)
        for words in ("stat", "d/a"), ("ls", "d"), ("tree", "d"), ("du", "d"), ("glob", "**"):
            place.knarr(*words)
        same([path for path in asked if "default" in path], [])


def beside_a_closed_one(place):
    """The service lists a directory for nobody: the rows still name its files."""
    old, new = backup("old", place.path("old")), reading(backup("new", place.path("new")))
    copied = lambda: set(files_in(place.path("new/default/resources")))
    with Ceph() as service, Proxy(service) as proxy:
        primary = {"backend": "s3", "s3": store(proxy)["s3"]}
        place.configure([old], agfs=primary)
        place.start()
        for name in ("a", "shut/b", "z/c"):
            place.write(ROOT + name, "x")
        place.in_sync(30)
        proxy.judge = lambda method, path: DENIED if "list-type" in path and "shut" in path else None
        place.configure([old, new], agfs=primary)
        place.knarr("reload")
        until(lambda: {"a", "z/c"} <= copied(), "all else is copied", 30)
        place.knarr("plan", "--apply", "--wait")
        proxy.judge = lambda method, path: None
        place.in_sync(60)
        same(copied(), {"a", "shut/b", "z/c"})


def beside_a_backlog(place):
    """An empty backup is filled; who reads meanwhile has his answer before most of that has come."""
    with Ceph() as service, Proxy(service) as proxy:
        primary = {"backend": "s3", "s3": store(proxy)["s3"]}
        place.configure([], agfs=primary)
        place.start()
        with concurrent.futures.ThreadPoolExecutor(AT_ONCE) as clients:
            list(clients.map(lambda i: place.write(ROOT + "many/%d" % i, "x"), range(BACKLOG)))
        place.write(ROOT + "a", "x")
        place.stop()
        fetched = []

        def judge(method, path):
            if method == "GET" and "/resources/many/" in path:
                fetched.append(path)
                time.sleep(0.2)
        proxy.judge = judge
        place.configure([{"name": "b1", "backend": "memory"}], agfs=primary)
        place.start()
        until(lambda: len(fetched) > 1, "it is being filled", TIMEOUT_SECONDS)
        same(place.knarr("read", ROOT + "a"), "x")
        same(len(fetched) < BACKLOG / 2, True)
        place.in_sync()


def forecast(place):
    """Before the first file, too."""
    with Ceph() as service:
        primary = {"backend": "s3", "s3": store(service)["s3"]}
        place.configure([backup("one", place.path("one"))], agfs=primary)
        new = place.path("new.conf")
        shutil.copy(place.conf, new)
        place.configure([], agfs=primary)
        same(json.loads(place.knarr("plan", new, "--json"))["files"], 0)
        place.start()
        place.write(ROOT + "a", "xxx")
        found = json.loads(place.knarr("plan", new, "--json"))
        same((found["files"], found["backups"][0]["copy"]), (1, {"files": 1, "bytes": 3}))


def only_in_a_bucket(place):
    """A file that left for a bucket is found there by a start that knows no more than the map."""
    with Ceph() as service:
        place.configure([store(service, "one")], agfs={"redirects": [redirect.rule(redirect.extensions("zip"), "one")]})
        place.start()
        place.write(ROOT + "a.zip", "xxx")
        place.write(ROOT + "b.txt", "xxx")
        redirect.has_only(place, "primary", "b.txt")
        same(place.stop(), 0)
        shutil.rmtree(place.path("data/.knarr"))
        place.start()
        until(lambda: place.run("read", ROOT + "a.zip").stdout == b"xxx", "it is read again")


def other_on_a_backup(place):
    """What a backup has is of the right size, and older: only its time tells, which a listing of the bucket does not."""
    migrate.begin(place)
    with open(place.path("one/default/resources/c.txt"), "w") as file:
        file.write("other")
    same(migrate.apply(place, "--wait"), {"status": "done", "moved": 1})
    same(open(place.path("one/default/resources/c.txt")).read(), "xxxxx")


def leases(service):
    return [key for key in service.objects("") if key.endswith(".knarr-lease")]


def another(place, service):
    """A server with a workspace of its own for the same primary."""
    other = Place(place.programs, os.path.join(place.directory, "other"))
    other.configure([], agfs={"backend": "s3", "s3": store(service)["s3"]})
    return other


def one_server(place):
    """Only one server uses a primary.  Another machine needs the operator, and the same workspace does not."""
    with Ceph() as service:
        place.configure([], agfs={"backend": "s3", "s3": store(service)["s3"]})
        place.start()
        place.write(ROOT + "a", "x")
        os.mkdir(place.path("other"))
        other = another(place, service)
        try:
            refused = other.spawn()
            same(refused.wait(TIMEOUT_SECONDS), 1)
            has(other.said(), "another server (%s:%s) uses" % (socket.gethostname(), place.path("data")))
            has(other.refused("accept", "primary"), "another server")
            same(place.knarr("read", ROOT + "a"), "x")
            place.stop(signal.SIGKILL)
            same(seconds_of(place.start) < SILENT_SECONDS, True)
            place.stop(signal.SIGKILL)
            same(other.spawn().wait(TIMEOUT_SECONDS), 1)
            has(other.said(), "knarr accept primary")
            same(SILENT_SECONDS <= seconds_of(lambda: other.knarr("accept", "primary")), True)
            other.start()
            other.stop(signal.SIGKILL)
            other.before = ["unshare", "--uts", "sh", "-c", 'hostname elsewhere && exec "$@"', "sh"]
            other.start()
            has(other.said(), "it has 15 s to answer")
            same(other.knarr("read", ROOT + "a"), "x")
            same(other.stop(), 0)
            same(leases(service), [])
            same(place.spawn().wait(TIMEOUT_SECONDS), 1)
            has(place.said(), "another server (elsewhere:%s) uses" % other.path("data"))
        finally:
            other.close()


def frozen(place, successor_stays=True):
    """The server freezes before the retry of a removal. After that, the lease cannot be read for a while."""
    def freeze(method, path):
        if method == "DELETE" and path.endswith("/resources/a"):
            first.send_signal(signal.SIGSTOP)
            return "refuse"

    with Ceph() as service, Proxy(service) as proxy:
        place.configure([], agfs={"backend": "s3", "s3": store(proxy)["s3"]})
        first = place.start()
        place.write(ROOT + "a", "old")
        os.mkdir(place.path("other"))
        other = another(place, service)
        try:
            proxy.judge = freeze
            place.begin("rm", ROOT + "a")
            until(lambda: proxy.failed, "the server is frozen")
            other.knarr("accept", "primary")
            other.start()
            other.write(ROOT + "a", "newer")
            if not successor_stays:
                same(other.stop(), 0)
            proxy.judge = lambda method, path: ".knarr-lease" in path and "cut"
            proxy.count()
            first.send_signal(signal.SIGCONT)
            place.refused("write", ROOT + "b", "--content", "x")
            proxy.judge = lambda method, path: None
            same(first.wait(TIMEOUT_SECONDS), 1)
            same([request for request in proxy.count() if not re.search(r"^GET .*knarr-(lease|place)", request)], [])
            has(place.said(), "another server (%s:%s) uses" % (socket.gethostname(), other.path("data")))
            same((objects(service)["a"], len(leases(service))), (5, successor_stays))
        finally:
            first.send_signal(signal.SIGCONT)
            other.close()


def not_renewed(place):
    with Ceph() as service, Proxy(service) as proxy:
        place.configure([], agfs={"backend": "s3", "s3": store(proxy)["s3"]})
        place.start()
        proxy.judge = lambda method, path: ".knarr-lease" in path and DENIED
        time.sleep(SILENT_SECONDS)
        proxy.count()
        has(place.refused("write", ROOT + "a", "--content", "x"), "the lease of the primary is not renewed")
        same([request for request in proxy.count() if ".knarr-lease" not in request], [])
        place.knarr("sync", "status")
        proxy.judge = lambda method, path: None
        until(lambda: place.run("write", ROOT + "a", "--content", "x").returncode == 0, "the server goes on")


def in_a_bucket(story):
    def tell(place):
        with Ceph() as service:
            place.primary = {"backend": "s3", "s3": store(service)["s3"]}
            place.on_primary = lambda: files_of(service)
            story(place)
    return tell


HERE = (redirect.on_its_targets, redirect.it_stays_until_one_takes_it, redirect.across_a_limit, redirect.with_its_directory,
        redirect.nothing_is_kept_for_nothing, redirect.on_a_way_that_is_cut, maps.without_the_catalog,
        migrate.there_and_back, migrate.damaged_long_ago, other_on_a_backup)

stories = [*redirect.stories, *maps.stories, *migrate.stories, ("what a backup has otherwise is replaced", other_on_a_backup)]

if __name__ == "__main__":
    main([("clients do not wait for each other", side_by_side),
          ("a new small file is one request", one_request),
          ("a second import sends nothing, and times and modes come back", imported_twice),
          ("a listing sends no request to the bucket", listed_from_rows),
          ("a directory that the service does not list holds up nothing else", beside_a_closed_one),
          ("clients read while a backup is filled", beside_a_backlog),
          ("one server uses a primary, and another machine gets the lease only from the operator", one_server),
          ("a server that was replaced while it was frozen has no lease, and ends", frozen),
          ("the same if the successor has given up its lease", lambda place: frozen(place, False)),
          ("a server sends no request while its lease is not renewed", not_renewed),
          ("only an empty directory is removed", in_a_bucket(buckets.only_empty)),
          ("a listing shows every change that was answered", in_a_bucket(listings_are_current)),
          ("a forecast counts the files of a bucket", forecast),
          ("what is only in a bucket outlives the loss of all that was known of it", only_in_a_bucket)] +
         [(sentence, in_a_bucket(story)) for sentence, story in stories if story in HERE])

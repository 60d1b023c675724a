#!/usr/bin/python3
"""Modification times before 1970 and in the far future."""

import contextlib
import email.utils
import json
import os

import paths  # noqa: F401
import knarr
import ovpack_story
from http_support import ask, dav, serve
from remote_story import FAR, Worker
from restore_story import lose
from s3_endpoint import Endpoint
from s3_story import store
from support import TIMEOUT_SECONDS, LeftOut, Place, backup, has, main, same
from versions_story import keeping, moment

S = 10 ** 9
TIMES = {"1965": -141048000 * S + S // 4, "1969": -1, "2001": S * S, "2300": 10420000000 * S + 1}
ROOT = "viking://resources/d"
BELOW = "/default/resources/d"
PRIMARY = "data/viking" + BELOW


def times_in(place, directory):
    return {name: os.stat(place.path(directory, name)).st_mtime_ns for name in TIMES}


def create(place, directory):
    os.makedirs(place.path(directory))
    for name, mtime_ns in TIMES.items():
        with open(place.path(directory, name), "w") as file:
            file.write(name)
        os.utime(file.name, ns=(mtime_ns, mtime_ns))
    if times_in(place, directory) != TIMES:
        raise LeftOut("the file system cannot store these times")


def put(place):
    create(place, "source")
    place.knarr("put", "-r", place.path("source"), ROOT, "--wait")


def verify_and_restore(place, name):
    has(place.knarr("verify"), "no findings")
    same(place.stop(), 0)
    lose(place, catalog=True)
    place.knarr("restore", name)
    same(times_in(place, PRIMARY), TIMES)


def copies(place):
    place.configure([backup("b1", place.path("b1")), FAR])
    place.start()
    Worker(place)
    put(place)
    place.knarr("get", "-r", ROOT, place.path("back"))
    for directory in PRIMARY, "b1" + BELOW, "far" + BELOW, "back":
        same(times_in(place, directory), TIMES, directory)
    has(place.knarr("verify"), "no findings")


def existing(place):
    create(place, PRIMARY)
    place.configure()
    place.start()
    place.knarr("plan", "--apply", "--wait")
    verify_and_restore(place, "b1")


def versions(place):
    place.configure([keeping(place)])
    place.start()
    put(place)
    before = moment(place)
    place.knarr("rm", "-r", ROOT, "--wait")
    place.knarr("restore", "b", "--at", before)
    same(times_in(place, PRIMARY), TIMES)


def shown(place):
    serve(place)
    put(place)
    client = knarr.Client(place.endpoint(), timeout=TIMEOUT_SECONDS)
    for name, mtime_ns in TIMES.items():
        same(json.loads(place.knarr("stat", ROOT + "/" + name, "--json"))["mtime_ns"], mtime_ns)
        same(client.stat(ROOT + "/" + name).mtime_ns, mtime_ns)
        same(dav(place, "GET", "d/" + name).headers["Last-Modified"], email.utils.formatdate(mtime_ns // S, usegmt=True))
    has(place.knarr("stat", ROOT + "/1965"), "1965-07-1")
    listed = ask(place, "GET", "/api/v1/fs/ls", query={"uri": ROOT, "sort_by": "mtime"}).result()
    same([entry["modTime"][:4] for entry in listed], list(TIMES))
    dav(place, "PUT", "new", b"x", X_OC_Mtime="-5")
    same(client.stat("viking://resources/new").mtime_ns // S, -5)
    ovpack_story.put(place, ovpack_story.get(place, ROOT), ROOT + "/in").result()
    same(times_in(place, PRIMARY + "/in/d"), {**TIMES, "2300": 2 ** 63 - 1})  # the limit of a manifest


def s3_api(place):
    create(place, "data/viking/default/buckets/scans")
    has(str(Endpoint(place).ask("GET", "/scans")), "1965-07-13T12:00:00", "1969-12-31T23:59:59")


def bucket(place):
    os.mkdir(place.path("service"))
    with contextlib.closing(Place(place.programs, place.path("service"))) as other:
        service = Endpoint(other)
        service.ask("PUT", "/" + service.bucket)
        place.configure([store(service)])
        place.start()
        put(place)
        headers = service.ask("HEAD", "/%s/openviking%s/1965" % (service.bucket, BELOW))[1]
        same({name.lower(): value for name, value in headers.items()}["x-amz-meta-mtime"], "-141047999.750000000")
        verify_and_restore(place, "store")


if __name__ == "__main__":
    main([
        ("put, get, a local backup and a worker keep the times", copies),
        ("the times of existing files reach a backup and come back", existing),
        ("kept versions have the times", versions),
        ("commands, Python, HTTP, WebDAV and packages have the right dates", shown),
        ("the S3 API lists the right dates", s3_api),
        ("a bucket keeps the times in the format of rclone", bucket),
    ])

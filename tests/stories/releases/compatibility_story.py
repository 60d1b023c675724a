#!/usr/bin/python3
"""This build against the state and the messages of each release: the promise of CHANGELOG.md.

    compatibility_story.py PROGRAMS --record VERSION     adds the directory of a new release

A record never changes. Its archives have the directories of a server after kill -9, with keys that protect nothing.
before-1.0 has only state. That state tests the code for earlier builds: rows without MACs, and .knarr-versions.
"""

import glob
import json
import os
import re
import shutil
import signal
import subprocess
import sys

import paths  # noqa: F401
from http_support import ask, await_gateway
from support import backup, content_of, has, main, replace, same

HERE = os.path.dirname(os.path.abspath(__file__))
TOP = "viking://resources/"
FILES = {"kept.txt": "second", "moved/größe.txt": "renamed", "far.pdf": "redirected"}
LATE = {"late.txt": "not on the paused backup"}
OUTSIDE = ("client", "worker", "stored")  # the messages that leave the process


def source(name):
    return content_of(os.path.join(HERE, "../../..", name)).decode()


def messages():
    """Each tag with its fields; a '?' marks an optional field."""
    found = {"LINK_PROTOCOL": re.findall(r"LINK_PROTOCOL = (\d+)", source("transport/link.h"))}
    for part in OUTSIDE:
        for tag, body in re.findall(r"(?ms)^MESSAGE\((\w+),(.*?)^END", source("transport/messages/%s.def" % part)):
            found[tag] = ["%s:%s%s" % (name, kind, "?" * (word == "OPTIONAL"))
                          for word, kind, name in re.findall(r"(FIELD|OPTIONAL)\((\w+), *(\w+)", body)]
    return found


def same_messages(release):
    now = messages()
    for tag, *fields in map(str.split, content_of(release + "/messages").decode().splitlines()):
        same(now[tag][:len(fields)], fields, tag)
        same([field for field in now[tag][len(fields):] if not field.endswith("?")], [], "new fields of " + tag)


def tar(site, *words):
    subprocess.run(["tar", "--xattrs", "--xattrs-include=user.*", "--warning=none", "-C", site.directory, *words], check=True)


def record(site, release, kind):
    agfs = {"knarr": {"journal_segment_bytes": 1 << 20},
            "redirects": [{"type": "FileExtensionPolicy", "extensions": ["pdf"], "target": ["a", "b"]}],
            "backups": {"items": [backup("a", "./a", keep_days=3650), backup("b", "./b", encryption={"enabled": False})]}}
    site.write_conf(json.dumps({"server": {"port": 0, "root_api_key": "only for this test"}, "storage": {"workspace": "./data", "agfs": agfs},
                                "encryption": {"enabled": kind == "encrypted", "local": {"key_file": "keys/master"}}}, indent=1))
    os.mkdir(site.path("keys"))
    site.start()
    for name, content in ("kept.txt", "first"), ("gone", "x"), *FILES.items():
        site.knarr("write", TOP + name.replace("moved", "old"), "--content", content, "--wait")
    site.knarr("mv", TOP + "old", TOP + "moved")
    replace(site.path("keys/ann"), site.knarr("access", "add", "ann").strip())
    site.in_sync()
    site.knarr("sync", "pause", "b")
    site.knarr("rm", TOP + "gone")
    for name, content in LATE.items():
        site.knarr("write", TOP + name, "--content", content, "--acks", "1")
    site.stop(signal.SIGKILL)
    tar(site, "--owner=0", "--group=0", "-cJf", "%s/%s.tar.xz" % (release, kind), "ov.conf", "keys", "data", "a", "b")


def legacy_versions(site):
    return {path: content_of(path) for path in glob.glob(site.path("a/.knarr-versions/**/*.file"), recursive=True)}


def start_on(site, archive, lost):
    tar(site, "-xf", archive)
    legacy = legacy_versions(site)
    if lost:
        shutil.rmtree(site.path(lost))
        if site.run("restore").returncode != 0:  # encrypted, and from before the MACs
            has(site.refused("restore"), "from an earlier build", "--unverified")
            site.knarr("restore", "--unverified")
    site.start()
    if not lost:
        has(site.knarr("sync", "status"), "paused")
    site.knarr("sync", "resume", "b")
    key = {"X-API-Key": content_of(site.path("keys/ann")).decode()}
    for name, content in {**FILES, **LATE}.items():
        same(ask(await_gateway(site), "GET", "/api/v1/content/read", query={"uri": TOP + name}, headers=key).result(), content)
    site.knarr("read", TOP + "gone", code=1)
    site.in_sync()
    site.knarr("verify", "--content")
    has(site.knarr("drill"), "a whole point")
    if legacy:  # from before the history was part of the manifest
        same(legacy_versions(site), legacy)
        has(site.knarr("status"), ".knarr-versions holds versions of an earlier build")
    else:
        has(site.knarr("versions", TOP + "kept.txt"), " 5  a")
    site.knarr("write", TOP + "kept.txt", "--content", "the third", "--wait")
    has(site.knarr("versions", TOP + "kept.txt"), " 6  a")
    same(content_of(site.path("b/default/resources/late.txt")).decode(), LATE["late.txt"])


def state_checks(release):
    version = os.path.basename(release)
    for archive in sorted(glob.glob(release + "/*.tar.xz")):
        for lost, outcome in ("", "starts"), ("data", "is restored"):
            yield ("%s state of %s %s" % (os.path.basename(archive).split(".")[0], version, outcome),
                   lambda site, archive=archive, lost=lost: start_on(site, archive, lost))


def checks():
    yield from state_checks(HERE + "/before-1.0")
    for release in sorted(glob.glob(HERE + "/[0-9]*")):
        yield "the messages of %s are unchanged" % os.path.basename(release), lambda _, release=release: same_messages(release)
        yield from state_checks(release)


def recordings(release):
    os.mkdir(release)
    replace(release + "/messages", "".join(" ".join([tag, *fields]) + "\n" for tag, fields in messages().items()))
    return [("recorded: " + kind, lambda site, kind=kind: record(site, release, kind)) for kind in ("plain", "encrypted")]


if sys.argv[2:3] == ["--record"]:
    stories = recordings(os.path.join(HERE, sys.argv.pop()))
    sys.argv.pop()
else:
    stories = list(checks())
main(stories)

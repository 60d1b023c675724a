#!/usr/bin/python3
"""HTTP: the file routes answer like OpenViking 0.5.2, and the other routes name the way to OpenViking."""

import json
import os
import subprocess

import paths  # noqa: F401
from http_support import ask, on_primary, read, serve, write
from support import content_of, has, main, same, tree

R = "viking://resources/"


def get(place, route, **query):
    return ask(place, "GET", "/api/v1/" + route, query=query)


def post(place, route, **body):
    return ask(place, "POST", "/api/v1/" + route, body)


def merges(place):
    def transfer(route, source, target):
        return post(place, "fs/" + route, from_uri=R + source, to_uri=R + target, recursive=True)

    def files():
        return {name.decode(): content.decode() for name, content in on_primary(place).items() if content}

    serve(place)
    for name in "a", "b", "d/1", "d/t/#%20%3F", "e/1", "e/t/2", "f/t", "deep/" + "x/" * 200 + "x":
        write(place, R + name, name[0])
    transfer("cp", "deep", "deep2").result()
    before = files()
    for route in "cp", "mv":
        for pair in ("a", "e"), ("d", "a"), ("d/t", "d"), ("d", "d/t"), ("a", "a"), ("f", "e"), ("deep", "deep2"):
            transfer(route, *pair).error(400, "INVALID_ARGUMENT")
    same(files(), before)
    place.knarr("rm", "-r", "deep", "deep2", "f")
    transfer("cp", "a", "b").result()
    same(transfer("cp", "d", "e").result()["files_created"], 2)
    same(read(place, R + "e/1"), "d")
    write(place, R + "d/t/new/3", "d")
    transfer("mv", "d", "e").result()
    transfer("mv", "a", "a%3F").result()
    same(files(), {"a?": "a", "b": "a", "e/1": "d", "e/t/#%20?": "d", "e/t/2": "e", "e/t/new/3": "d"})
    get(place, "fs/stat", uri=R + "d").error(404, "NOT_FOUND")


def globs(place):
    def glob(pattern, **more):
        return post(place, "search/glob", uri=R, pattern=pattern, **more).result()["matches"]

    serve(place)
    write(place, R + "t/1", "x")
    for pattern, name in ("*", "t/"), ("t/", "t/"), ("./t/./1", "t/1"), ("/t//1/", "t/1"):
        same(glob(pattern), [R + name], pattern)
    same([len(glob("**/*", node_limit=limit)) for limit in (0, 1)], [2, 1])
    same((glob("t", extra_fields=[])[0]["uri"], glob("t", include_tags=True)[0]["tags"]), (R + "t", []))


def lines(place):
    serve(place)
    for name in "ab":
        write(place, R + name, "x\n2\nx\n" + name)
    for offset, limit, text in (-1, -1, "a"), (-3, 1, "2\n"), (-9, -1, "x\n2\nx\na"), (1, -2, "2\nx\n"), (3, 2**63 - 1, "a"):
        same(get(place, "content/read", uri=R + "a", offset=offset, limit=limit).result(), text)
    found = post(place, "search/grep", uri=R, pattern="x", before_context=1, after_context=2).result()["matches"]
    same([[(line["line"], line["content"]) for line in match[side + "_context"]] for match in found[1:] for side in ("before", "after")],
         [[(2, "2")], [(4, "a")], [], [(2, "2"), (3, "x")], [(2, "2")], [(4, "b")]])
    write(place, R + "a", "x\n" * 10000)
    has(post(place, "search/grep", uri=R, pattern="x", after_context=2**62).json()["error"]["message"], "too many lines")


def tags(place):
    serve(place)
    write(place, R + "other", "x", tags=["a=bb"])
    for more, expected in (({"tags": ["A=b", "no tag", "x=\nsymlink: 1"]}, ["a=b"]), ({}, ["a=b"]), ({"mode": "append"}, ["a=b"]),
                           ({"tag_mode": "clear"}, []), ({"tags": ["a=old", "c=d"]}, ["a=old", "c=d"]),
                           ({"tags": ["a=b"], "tag_mode": "append"}, ["a=b", "c=d"])):
        write(place, R + "a", "x", **more)
        same(sorted(get(place, "fs/attrs", uri=R + "a").result()["attrs"]["tags"]), expected, more)
    same(get(place, "fs/ls", uri=R, tags="a=b", simple="true").result(), [R + "a"])
    for route, pattern in ("glob", "*"), ("grep", "x"):
        for wanted, uris in (["a=b", "c=d"], [R + "a"]), (["a=b", "z=z"], []):
            same([match["uri"] for match in post(place, "search/" + route, uri=R, pattern=pattern, tags=wanted).result()["matches"]], uris)


def statuses(place):
    serve(place)
    task = post(place, "content/write", uri=R + "d/a", content="x").result()["task_id"]
    same(get(place, "tasks/" + task).result()["status"], "completed")
    for answer in (get(place, "fs/ls", uri=R + "d/a"), ask(place, "DELETE", "/api/v1/fs", query={"uri": R + "d"}),
                   post(place, "fs/cp", from_uri=R + "d", to_uri=R + "e")):
        answer.error(400, "INVALID_ARGUMENT")
    for uri in "viking://agent/skills", "viking://~/memories":
        same((get(place, "fs/ls", uri=uri).result(), get(place, "fs/stat", uri=uri).result()["isDir"]), ([], True))
        get(place, "fs/ls", uri=uri + "/x").error(404, "NOT_FOUND")
    same((get(place, "debug/health").result()["healthy"], get(place, "stats/memories").result()["total_memories"]), (True, 0))
    for route in "search/find", "admin/accounts", "agent-evolution/experiences/outcomes", "openviking-assets/resolve":
        has(post(place, route).error(501, "UNIMPLEMENTED")["message"], "knarr init --openviking OV.CONF")


def other_directory(place):
    place.configure()
    conf = json.loads(content_of(place.conf))
    os.mkdir(place.path("else"))
    for workspace, is_told in ("./data", True), (place.path("data"), False):
        conf["storage"]["workspace"] = workspace
        place.write_conf(json.dumps(conf))
        done = subprocess.run([os.path.join(place.programs, "knarr"), "--config", place.conf, "ls"],
                              cwd=place.path("else"), capture_output=True, text=True)
        same((done.returncode, "is relative" in done.stderr), (1, is_told), done.stderr)


def roots(place):
    def over_http(source, target):
        post(place, "fs/cp", from_uri=source, to_uri=target, recursive=True).result()

    def as_merge(source, target):
        place.knarr("mkdir", target)
        over_http(source, target)

    serve(place)
    place.write(R + "a", "a")
    place.write("s3://photos/b", "b")
    before = tree(place.path("data/viking"))
    for source, target, copied in ("viking://", "s3://copy", "/resources/a"), ("s3://", R + "copy", "/photos/b"):
        for copy in over_http, as_merge:
            copy(source, target)
            same(place.knarr("cat", target + copied), copied[-1])
            place.knarr("rm", "-r", target)
            same(tree(place.path("data/viking")), before)
        same(post(place, "fs/mv", from_uri=source, to_uri=target).status // 100, 4)
    has(place.refused("cp", "-r", "viking://", "s3://photos"), "into itself")
    place.knarr("cp", "-r", "s3://", R + "copy")
    same(place.knarr("cat", R + "copy/photos/b"), "b")
    place.knarr("rm", "-r", R + "copy")
    same(ask(place, "COPY", "/webdav/", headers={"Destination": "/webdav/resources/copy"}).status // 100, 4)
    same(tree(place.path("data/viking")), before)


stories = [
    ("cp and mv replace a file, merge directories, and lose no other file", merges),
    ("glob takes every spelling of a pattern, and marks directories", globs),
    ("read counts lines from the end, and grep gives a limited context", lines),
    ("a file keeps its tags, and tags select files", tags),
    ("statuses, tasks and first directories are OpenViking's, and other routes get 501", statuses),
    ("a client in another directory learns that the workspace is relative", other_directory),
    ("a copy of viking:// or s3:// writes only below its target", roots),
]

if __name__ == "__main__":
    main(stories)

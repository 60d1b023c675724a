"""Each command and request that takes many files shares its waits for the disk, and keeps their order."""

import hashlib
import json
import os
import signal
import subprocess
import sys

import pytest

from knarr.filesystem import KnarrFileSystem
from support import MIB, TIMEOUT_SECONDS, backup, content_of, has, ovpack, project_path, s3_api, same, tree, until
from support.calls import calls_of, server_calls, slow_down, under_strace
from support.gateway import ask, await_gateway, dav, destination, on_primary
from support.processes import children, send
from support.trees import make, serve

R = "viking://resources"
COUNT = 90
COMMIT_MS = 50  # long enough for the next changes to arrive, even on a busy machine
SYNCS = "fsync,fdatasync,syncfs,sync"
FLAT = {"%02d" % number: b"note %d" % number for number in range(COUNT)}
NESTED = {"%d/%s" % (number // 3, name): content for number, (name, content) in enumerate(FLAT.items())}
DOCUMENTS = {name: content * 12_000 for name, content in FLAT.items()}  # too large for the journal


def files_in(directory):
    return {name.decode(): content for name, content in tree(directory).items() if content is not None}


def stored(site, path):
    return files_in(site.path("data/viking/default/resources", path))


def each(directory, files=FLAT):
    return [directory + "/" + name for name in files]


def post(site, route, **body):
    return ask(site, "POST", "/api/v1/" + route, body).result()


def batch_write(site, directory, condition=lambda content: {}):
    operations = [{"uri": "%s/%s/%s" % (R, directory, name), "content": content.decode(), **condition(content)}
                  for name, content in FLAT.items()]
    post(site, "content/batch-write", root_uri=R, operations=operations, wait=False)


def delete_objects(s3, bucket, keys):
    body = ("<Delete>%s</Delete>" % "".join("<Object><Key>%s</Key></Object>" % key for key in keys)).encode()
    reply = s3.do("POST", "/" + bucket, body, s3_api.md5_header(body), {"delete": ""})
    assert reply.texts("Deleted/Key") == list(keys)


@pytest.mark.slow
def test_every_way_to_handle_many_files_shares_its_flushes(site):
    for top, files in ("flat", FLAT), ("nested", NESTED), ("documents", DOCUMENTS):
        make(site, files, top)
    slow_down(site, milliseconds=COMMIT_MS)
    s3 = s3_api.with_bucket(site, top={"server": {"port": 0}}, knarr={"http": True},
                            items=[backup("b1", site.path("b1"), keep_days=7)])
    await_gateway(site)
    fs = KnarrFileSystem(site.endpoint(), timeout=TIMEOUT_SECONDS)
    for top in "flat", "nested", "documents":
        site.knarr("put", "-r", top, top)
    site.knarr("put", "-r", "nested", "s3://photos")
    site.knarr("mkdir", "merged", "gathered")
    site.knarr("put", "-r", "flat", "deleted", "--wait")
    site.knarr("rm", "-r", "deleted", "--wait")
    deletion = ask(site, "GET", "/api/v1/fs/deletion", query={"uri": R + "/deleted"}).result()
    package, whole = ovpack.package(files=NESTED), ovpack.backup({"resources/restored/" + name: NESTED[name] for name in NESTED})
    parents_first = [name for number in range(COUNT // 2) for name in ("made/%d" % number, "made/%d/below" % number)]

    ways = [  # each with the directory that it changes, and the files that must then be there
        ("put", lambda: site.knarr("put", *each("flat"), "put/"), "put", FLAT),
        ("chmod", lambda: site.knarr("chmod", "600", *each("put")), "put", FLAT),
        ("mv", lambda: site.knarr("mv", *each("put"), "mv/"), "mv", FLAT),
        ("cp", lambda: site.knarr("cp", *each("mv"), "cp/"), "cp", FLAT),
        ("rm", lambda: site.knarr("rm", *each("cp")), "cp", {}),
        ("mkdir", lambda: site.knarr("mkdir", *parents_first), "made", {}),
        ("cp -r", lambda: site.knarr("cp", "-r", "nested", "tree"), "tree", NESTED),
        ("cp -r of documents", lambda: site.knarr("cp", "-r", "documents", "copies"), "copies", DOCUMENTS),
        ("COPY", lambda: dav(site, "COPY", "nested/", **destination(site, "dav/")), "dav", NESTED),
        ("HTTP cp", lambda: post(site, "fs/cp", from_uri=R + "/nested", to_uri=R + "/http", recursive=True), "http", NESTED),
        ("HTTP cp, merging", lambda: post(site, "fs/cp", from_uri=R + "/flat", to_uri=R + "/merged", recursive=True), "merged", FLAT),
        ("HTTP mv, merging", lambda: post(site, "fs/mv", from_uri=R + "/merged", to_uri=R + "/gathered"), "gathered", FLAT),
        ("import", lambda: ovpack.put(site, package, R).result(), "proj", NESTED),
        ("restore of a package", lambda: ovpack.put(site, whole, on_conflict="overwrite").result(), "restored", NESTED),
        ("batch-write", lambda: batch_write(site, "batch"), "batch", FLAT),
        ("batch-write with conditions",
         lambda: batch_write(site, "batch", lambda content: {"expected_sha256": hashlib.sha256(content).hexdigest()}), "batch", FLAT),
        ("the page's restore", lambda: post(site, "fs/restore", uri=R + "/deleted", since_ns=deletion["since_ns"]), "deleted", FLAT),
        ("DeleteObjects", lambda: delete_objects(s3, "photos", NESTED), None, None),
        ("fsspec's put", lambda: fs.put(site.path("nested"), "resources/python", recursive=True), "python", NESTED),
        ("fsspec's copy", lambda: fs.copy("resources/python", "resources/again", recursive=True), "again", NESTED),
        ("fsspec's pipe", lambda: fs.pipe({"resources/piped/" + name: FLAT[name] for name in FLAT}), "piped", FLAT),
        ("fsspec's mv", lambda: fs.mv("resources/piped/*", "resources/moved/"), "moved", FLAT),
        ("fsspec's rm", lambda: fs.rm("resources/moved/*"), "moved", {}),
    ]
    counts = {}
    for name, act, directory, files in ways:
        before = server_calls(site, "data/.knarr/journal")
        act()
        counts[name] = server_calls(site, "data/.knarr/journal") - before
        if directory:
            same(stored(site, directory), files, name)
    assert site.knarr("ls", "s3://photos") == ""

    os.mkdir(site.path("got"))
    for name in "get", "get, replacing":
        counts[name] = len(calls_of(site, SYNCS, "get", *each("flat"), "got"))
        same(files_in(site.path("got")), FLAT, name)
    script = "import sys, knarr.filesystem as f; f.KnarrFileSystem(sys.argv[1]).get('resources/nested', sys.argv[2], recursive=True)"
    subprocess.run(["strace", "-o", site.path("calls"), "--seccomp-bpf", "-f", "-etrace=" + SYNCS, sys.executable, "-Bc", script,
                    site.endpoint(), site.path("fetched")], check=True, env={**os.environ, "PYTHONPATH": project_path("client/python")})
    counts["fsspec's get"] = content_of(site.path("calls")).count(b"sync")
    same(files_in(site.path("fetched")), NESTED, "fsspec's get")

    assert counts.pop("cp -r of documents") < COUNT  # their stages end one after the other
    assert {name: count for name, count in counts.items() if not 0 < count <= COUNT // 4} == {}


def receipts(output):
    return [(receipt["uri"].removeprefix(R + "/"), receipt["outcome"]) for receipt in map(json.loads, output.splitlines())]


def test_several_names_keep_their_order(site):
    serve(site)
    done = site.run("mkdir", "--json", "-m", "700", "a", "a/b", "a", "c/d", "c")
    assert (done.returncode, receipts(done.stdout)) == (
        1, [("a", "done"), ("a/b", "done"), ("a", "refused"), ("c/d", "done"), ("c", "refused")])

    site.write("a/b/file", "text")
    site.write("a/other", "more")
    done = site.run("mv", "--json", "a/b/file", "a", "a/other", "t/")
    assert (done.returncode, receipts(done.stdout)) == (1, [("t/file", "done"), ("t/a", "done"), ("t/other", "refused")])
    assert stored(site, "t") == {"file": b"text", "a/other": b"more"}

    os.makedirs(site.path("private/below"), mode=0o700)
    make(site, {"below/small": b"small", "below/staged": bytes(100_000)}, "private")
    site.knarr("put", "-r", "private", "private")
    site.knarr("cp", "-r", "private", "t/private/below/small", "t/")  # the second source is made by the first
    assert stored(site, "t/private") == stored(site, "private")
    assert stored(site, "t")["small"] == b"small"
    assert os.stat(site.path("data/viking/default/resources/t/private/below")).st_mode & 0o777 == 0o700


def test_a_failed_source_is_reported_in_its_place_and_the_others_follow(site):
    serve(site)
    files = {"a": b"a", "large": os.urandom(2 * MIB), "blocked": b"b", "z": b"z"}
    make(site, files)
    site.knarr("mkdir", "put/blocked", "cp/blocked")
    done = site.run("put", "--json", *each("source", ["a", "blocked", "missing", "large", "z"]), "put")
    expected = [("a", "done"), ("blocked", "refused"), ("large", "done"), ("z", "done")]
    assert (done.returncode, receipts(done.stdout)) == (1, [("put/" + name, outcome) for name, outcome in expected])
    assert done.stderr.index(b"blocked") < done.stderr.index(b"missing")

    site.knarr("put", "-r", "source", "all")
    os.makedirs(site.path("got/blocked"))
    for command, target, named in ("cp", "cp", "cp/"), ("get", "got", "all/"):
        done = site.run(command, "--json", *each("all", ["a", "blocked", "missing", "large", "z"]), target)
        assert (done.returncode, receipts(done.stdout)) == (1, [(named + name, outcome) for name, outcome in expected])
        assert done.stderr.index(b"blocked") < done.stderr.index(b"missing")
    del files["blocked"]
    assert stored(site, "put") == stored(site, "cp") == files_in(site.path("got")) == files


@pytest.mark.slow
def test_a_server_that_is_lost_during_many_downloads_is_reported_once(site):
    make(site, FLAT, "flat")
    os.mkdir(site.path("got"))
    serve(site)
    site.knarr("put", "-r", "flat", "flat")
    command = under_strace(site, "-etrace=utimensat", "-einject=utimensat:signal=SIGSTOP:when=1", words=("get", *each("flat"), "got"))
    until(lambda: os.path.exists(site.path("calls")) and b"stopped by" in content_of(site.path("calls")), "the first download")
    site.servers[-1].kill()
    site.servers[-1].wait()
    send(signal.SIGCONT, children(command.pid))
    said = command.communicate(timeout=TIMEOUT_SECONDS)[0]
    assert (command.returncode, said.count(b"knarr: ")) == (1, 1), said


def test_a_key_that_is_named_twice_and_a_failed_condition_keep_their_places(site):
    s3 = s3_api.with_bucket(site)
    for key in "a", "a/b", "kept", "d/e/f":
        s3.do("PUT", "/photos/" + key, b"text")
    keys = ["<Key>a</Key>", "<Key>kept</Key><ETag>other</ETag>", "<Key>a/b</Key>", "<Key>a</Key>", "<Key>d/e/f</Key>", "<Key>no</Key>"]
    body = ("<Delete>%s</Delete>" % "".join("<Object>%s</Object>" % key for key in keys)).encode()
    reply = s3.ask("POST", "/photos", body, s3_api.md5_header(body), {"delete": ""})
    assert reply.texts("Deleted/Key") == ["a", "a/b", "a", "d/e/f", "no"]
    assert (reply.texts("Error/Key"), reply.texts("Error/Code")) == (["kept"], ["PreconditionFailed"])
    assert site.knarr("ls", "s3://photos").split() == ["kept"]


def test_fsspec_keeps_the_order_and_the_errors_of_many_files(site):
    serve(site)
    fs = KnarrFileSystem(site.endpoint(), timeout=TIMEOUT_SECONDS)
    files = {"a": b"a", "empty": b"", "large": os.urandom(2 * MIB), "staged": os.urandom(100_000)}
    fs.pipe({"resources/d/" + name: content for name, content in files.items()})
    assert fs.cat("resources/d/*") == {"resources/d/" + name: content for name, content in files.items()}
    assert fs.cat(["resources/d/a", "resources/d/no"], on_error="omit") == {"resources/d/a": b"a"}
    with pytest.raises(FileNotFoundError):
        fs.cat(["resources/d/a", "resources/d/no"])

    fs.copy(["resources/d/a", "resources/e/b", "resources/d/staged", "resources/d/a"], each("resources/e", "bcxx"))
    assert stored(site, "e") == {"b": b"a", "c": b"a", "x": b"a"}
    fs.copy(["resources/no", "resources/d/large"], each("resources/f", "ab"), on_error="ignore")
    assert stored(site, "f") == {"b": files["large"]}

    os.makedirs(site.path("got/staged"))
    with pytest.raises(IsADirectoryError):
        fs.get(each("resources/d", files), each(site.path("got"), files))
    assert files_in(site.path("got")) == {name: files[name] for name in ("a", "empty", "large")}
    with pytest.raises(IsADirectoryError) as caught:
        fs.put(each(site.path("got"), ["a", "empty"]), ["resources/g", "resources/d"])
    has(str(caught.value), "resources/d")
    assert on_primary(site)[b"g"] == b"a"

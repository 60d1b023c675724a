#!/usr/bin/python3
"""A target stores redirected content once, and its manifest leads to that content. A second server is the bucket."""

import glob
import json
import os
import shutil
import signal

import paths  # noqa: F401
from costs import DENIED, Meter
from encryption_story import configure
from redirect_story import ROOT, await_released, clients_see, extensions, files, has_only, rule
from remote_story import FAR, Worker
from repair_story import rot
from s3_endpoint import Endpoint
from s3_story import objects, store
from support import Site, backup, files_in, has, main, needs_root, replace, same, until
from versions_story import moment

KEPT = "openviking/.knarr-kept/"
LARGE = "0123456789abcdef" * (1 << 17)


def begin(site, *items, targets=("store",), is_encrypted=False):
    configure(site, *items, agfs={"redirects": [rule(extensions("zip"), *targets)]}, on=is_encrypted)
    site.start()


def write(site, contents):
    for name, content in contents.items():
        site.knarr("write", ROOT + name, "-", "--wait", stdin=content.encode())
    await_released(site, *files(site))


def kept(bucket):
    return sorted(name for name in objects(bucket.target, KEPT) if name)


def await_healthy(site):
    until(lambda: site.run("status", "--check").returncode == 0, "everything is healthy")
    site.knarr("verify", "--content")
    site.knarr("drill", "--all")


def stored_once(site, bucket, is_encrypted):
    begin(site, store(bucket), is_encrypted=is_encrypted)
    write(site, {"d/first näme.zip": LARGE, "b.zip": LARGE[1:]})
    before = kept(bucket)
    assert before[0].endswith("-first_näme.zip"), before
    bill = bucket.bill(lambda: (site.knarr("mv", ROOT + "d/first näme.zip", ROOT + "d/a.zip"), site.knarr("chmod", "600", ROOT + "d/a.zip"),
                                site.knarr("mv", ROOT + "d", ROOT + "e"), site.in_sync()), 0)
    same([request for request in bill.of("PUT", "COPY", "GET") if request.path.endswith("zip")], [])
    same(kept(bucket), before)
    write(site, {"b.zip": LARGE[2:]})
    until(lambda: sum(objects(bucket.target, "").values()) <= 1.05 * 2 * len(LARGE), "the bucket has each file once")
    await_healthy(site)
    site.knarr("backup", "pause", "store")
    clients_see(site, **{"e/a.zip": LARGE, "b.zip": LARGE[2:]})


def without_the_workspace(site, bucket, is_encrypted):
    contents = {"d/a.zip": LARGE, "b.zip": "small"}
    begin(site, store(bucket), backup("rest", site.path("rest")), is_encrypted=is_encrypted)
    write(site, contents)
    before = kept(bucket)
    for lost, options in ("data/.knarr", ()), ("data", ()), ("data/viking", ()), ("data", ("--consistent",)):
        same(site.stop(), 0)
        shutil.rmtree(site.path(lost))
        site.knarr("recover", *options)
        same(site.on_primary(), [])
        site.start()
        site.in_sync()
        clients_see(site, **contents)
        await_healthy(site)
        same(kept(bucket), before, lost)


def counted(site, bucket, is_encrypted):
    """A disk has each content under two names, and a bucket only under its id."""
    begin(site, store(bucket), backup("disk", site.path("disk")), targets=("store", "disk"), is_encrypted=is_encrypted)
    write(site, {"a.zip": "one", "b.zip": "two", "d/c.zip": "three", "gone.zip": "four"})
    site.write(ROOT + "a.zip", "again")
    site.knarr("rm", ROOT + "gone.zip")
    site.write(ROOT + "plain", "x")
    has_only(site, "primary", "plain")
    site.in_sync()
    for depth in (), ("--content",):
        has(site.knarr("verify", *depth), "disk: 4 files, no findings", "store: 4 files, no findings")


def without_the_manifest(site, bucket, is_encrypted):
    begin(site, store(bucket), backup("rest", site.path("rest")), is_encrypted=is_encrypted)
    write(site, {"a.zip": "only"})
    for is_restored in False, True:
        same(site.stop(), 0)
        for name in objects(bucket.target, "openviking/.knarr-manifest/"):
            bucket.target.ask("DELETE", "/%s/openviking/.knarr-manifest/%s" % (bucket.bucket, name))
        if is_restored:
            shutil.rmtree(site.path("data"))
            site.run("recover")
        site.start()
        await_released(site, "a.zip")
        clients_see(site, **{"a.zip": "only"})
        await_healthy(site)


def away_during_a_restore(site, bucket, _):
    begin(site, store(bucket), backup("rest", site.path("rest")))
    write(site, {"a.zip": "only"})
    same(site.stop(), 0)
    shutil.rmtree(site.path("data"))
    working, bucket.choose_fault = bucket.choose_fault, lambda *_: lambda ask: (403, [], b"")
    has(site.knarr("recover", code=1), "a.zip")
    bucket.choose_fault = working
    site.start()
    until(lambda: "run knarr recover" in site.status("store")["reason"], "the status asks for another recovery")
    same(site.stop(), 0)
    site.knarr("recover")
    site.start()
    clients_see(site, **{"a.zip": "only"})


def repaired(site, bucket, is_encrypted):
    begin(site, store(bucket), backup("disk", site.path("disk")), targets=("store", "disk"), is_encrypted=is_encrypted)
    write(site, {"a.zip": "right"})
    for method, body in ("PUT", b"wrong"), ("DELETE", b""):
        before = kept(bucket)
        bucket.target.ask(method, "/%s/%s%s" % (bucket.bucket, KEPT, before[0]), body=body)
        has(site.knarr("verify", "--content", code=1), ROOT + "a.zip")
        site.knarr("verify", "--repair")
        assert len(kept(bucket)) == 1 and kept(bucket) != before
        await_healthy(site)


def new_key(site, bucket, _):
    begin(site, store(bucket), is_encrypted=True)
    write(site, {"a.zip": LARGE})
    before = kept(bucket)
    same(site.stop(), 0)
    site.knarr("key", "rotate", "--key-only")
    site.start()
    site.knarr("config", "apply", "--wait")
    audit = site.knarr("key", "audit")
    assert "(retired)" not in audit, audit
    same([name[:16] for name in kept(bucket)], [before[0][:16]], "the content id")
    clients_see(site, **{"a.zip": LARGE})


def redirect_as_openviking(site, bucket, *names):
    for name in names:
        bucket.target.ask("PUT", "/%s/openviking/default/resources/%s" % (bucket.bucket, name), body=name.encode())
    os.makedirs(site.path("data/viking/default/resources"))
    replace(site.path("data/viking/default/resources/.redirect.json"),
            json.dumps({"version": 1, "entries": {name: {"targets": ["store"]} for name in names}}))


def from_openviking(site, bucket, _):
    redirect_as_openviking(site, bucket, "a.zip", "b.zip", "c.zip")
    working = bucket.choose_fault
    bucket.choose_fault = lambda method, path: (lambda ask: (503, [], b"")) if method == "PUT" else working(method, path)
    begin(site, store(bucket))
    has(site.run("mv", ROOT + "a.zip", ROOT + "t.zip").stderr.decode(), "no backup has confirmed")
    bucket.choose_fault = working
    site.in_sync()
    await_healthy(site)
    same(kept(bucket), [])
    site.knarr("backup", "pause", "store")
    for old, new in ("a.zip", "t.zip"), ("b.zip", "a.zip"), ("t.zip", "b.zip"):
        site.knarr("mv", ROOT + old, ROOT + new)
    site.knarr("backup", "resume", "store")
    site.in_sync()
    until(lambda: len(kept(bucket)) == 2, "the changed files have moved")
    same([name for name in objects(bucket.target) if name], ["c.zip"])
    clients_see(site, **{"a.zip": "b.zip", "b.zip": "a.zip", "c.zip": "c.zip"})
    await_healthy(site)


def from_openviking_without_copy(site, bucket, _):
    """The hash of a renamed object has changed with the key, so only its content id leads to the object."""
    redirect_as_openviking(site, bucket, "a.zip")
    working = bucket.choose_fault
    bucket.choose_fault = lambda method, path: lambda ask: DENIED if "x-amz-copy-source" in ask.headers else working(method, path)(ask)
    begin(site, store(bucket))
    site.in_sync()
    site.knarr("backup", "pause", "store")
    site.knarr("mv", ROOT + "a.zip", ROOT + "b.zip")
    site.write(ROOT + "a.zip", "new")
    same(site.stop(), 0)
    configure(site, store(bucket), agfs={"redirects": [rule(extensions("zip"), "store")]}, knarr={"legacy_plaintext": "allow"})
    site.start()
    site.knarr("backup", "resume", "store")
    site.in_sync()
    clients_see(site, **{"a.zip": "new", "b.zip": "a.zip"})


def versions(site, bucket, is_encrypted):
    begin(site, store(bucket, keep_days=30), is_encrypted=is_encrypted)
    write(site, {"a.zip": "first", "b.zip": "renamed"})
    before = moment(site)
    write(site, {"a.zip": "second"})
    site.knarr("mv", ROOT + "b.zip", ROOT + "c.zip", "--wait")
    site.knarr("verify", "--content")
    same((len(kept(bucket)), objects(bucket.target, "openviking/.knarr-prior/")), (3, {}))
    same([site.knarr("read", ROOT + name, "--at", before) for name in ("a.zip", "b.zip")], ["first", "renamed"])


def refused_upload(site, bucket, _):
    begin(site, store(bucket))
    working, names = bucket.choose_fault, []

    def refuse(method, path):
        if method != "PUT" or not path.endswith("zip"):
            return working(method, path)
        names.append(path)
        return lambda ask: DENIED

    bucket.choose_fault = refuse
    site.write(ROOT + "a.zip", "only")
    until(lambda: site.run("backup", "retry") and len(names) > 3, "further attempts")
    same((site.on_primary(), len(set(names))), (["a.zip"], 1))
    bucket.choose_fault = working
    site.knarr("backup", "retry")
    has_only(site, "primary")
    clients_see(site, **{"a.zip": "only"})


def lagging_targets(site):
    """No checkpoint has written a map. The worker has missed a rename and an overwrite."""
    begin(site, FAR, backup("disk", site.path("disk")), targets=("far", "disk"))
    worker = Worker(site)
    write(site, {"a.zip": "renamed", "b.zip": "old"})
    worker.stop()
    site.knarr("mv", ROOT + "a.zip", ROOT + "c.zip")
    site.write(ROOT + "b.zip", "new")
    site.knarr("wait", "--on", "disk")
    until(lambda: not site.on_primary(), "the primary has given up its copies")
    site.stop(signal.SIGKILL)
    worker.start()
    site.rebuild_catalog()
    site.start()
    site.in_sync()
    clients_see(site, **{"b.zip": "new", "c.zip": "renamed"})
    await_healthy(site)


def damaged_part(site):
    """The file is too large for a verification before each read, so only block checksums protect a part."""
    begin(site, FAR, targets=("far",))
    Worker(site)
    write(site, {"a.zip": LARGE * 9})
    rot(*glob.glob(site.path("far/.knarr-kept/*")), 5 << 20)
    has(site.refused("read", ROOT + "a.zip", "--offset", str((5 << 20) - 10), "--limit", "20"), "is damaged")


def block_hashes(site, bucket, _):
    begin(site, store(bucket))
    write(site, {"a.zip": LARGE * 20})
    until(lambda: any(name.endswith("-blocks") for name in objects(bucket.target, "openviking/.knarr-uploads/")), "the hashes are stored")


def without_hard_links(site):
    needs_root()
    site.disk("exfat", site.path("stick"))
    begin(site, backup("store", site.path("stick/b")))
    write(site, {"a.zip": "only"})
    before = glob.glob(site.path("stick/b/.knarr-kept/0*"))
    site.knarr("mv", ROOT + "a.zip", ROOT + "b.zip", "--wait")
    same((files_in(site.path("stick/b/default")), glob.glob(site.path("stick/b/.knarr-kept/0*"))), ([], before))
    clients_see(site, **{"b.zip": "only"})
    await_healthy(site)


def in_bucket(story, is_encrypted=False):
    def run_story(site):
        os.mkdir(site.path("bucket"))
        other = Site(site.programs, site.path("bucket"))
        try:
            with Meter(Endpoint(other)) as meter:
                same(meter.target.ask("PUT", "/" + meter.bucket)[0], 200)
                story(site, meter, is_encrypted)
        finally:
            other.close()
    return run_story


def in_both_forms(sentence, story):
    return [(sentence + ": plain", in_bucket(story)), (sentence + ": encrypted", in_bucket(story, True))]


stories = [
    *in_both_forms("a bucket has each file once, and a rename moves no content", stored_once),
    *in_both_forms("verify counts the redirected files of a target", counted),
    *in_both_forms("a lost catalog and a recovery leave the content in its place", without_the_workspace),
    *in_both_forms("a target that has lost its manifest loses no content", without_the_manifest),
    *in_both_forms("a repair takes the content from the other target, under a new name", repaired),
    *in_both_forms("a version stays in place, without a copy", versions),
    ("a refused upload keeps its name, and the file stays on the primary", in_bucket(refused_upload)),
    ("a target that was away during a recovery brings its files back", in_bucket(away_during_a_restore)),
    ("a new key changes no content id", in_bucket(new_key)),
    ("objects from OpenViking move at their next change", in_bucket(from_openviking)),
    ("a renamed object from OpenViking survives a new key without COPY", in_bucket(from_openviking_without_copy)),
    ("after the loss of the catalog, the newest row of any target counts", lagging_targets),
    ("damage in a part of a large redirected file reaches no client", damaged_part),
    ("a bucket has the block hashes of a large redirected file", in_bucket(block_hashes)),
    ("a disk without hard links has each file once", without_hard_links),
]

if __name__ == "__main__":
    main(stories)

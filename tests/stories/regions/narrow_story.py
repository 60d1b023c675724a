"""A backup with "only_served" gets its buckets and learns nothing else, and nothing else depends on it."""

import hashlib
import json
import os

import pytest

from support import MIB, ROOT, content_of, files_in, has, same, until
from support.health import problems
from support.narrow import PHOTOS, ScriptedWorker, narrow_home, pack, unpack
from support.region import Region
from support.versions import moment

FINDING_UNKNOWN = 10


def held(region, bucket="photos"):
    return sorted(files_in(os.path.join(region.place, "default/buckets", bucket)))


# ---- what reaches the worker ---------------------------------------------------------------------

@pytest.mark.parametrize("encrypts", [False, True])
def test_no_other_name_crosses_the_line(site, encrypts):
    home = narrow_home(site, encrypts=encrypts)
    os.mkdir(site.path("watched"))
    with open(site.path("watched/secret-note"), "w") as file:
        file.write("secret")
    site.write(ROOT + "secret-old", "secret")
    site.write(ROOT + "secret-gone", "secret")
    site.knarr("rm", ROOT + "secret-gone")
    site.knarr("write", ROOT + "a", "--content", "secret", "--account", "secret-account")
    home.key("secret-key", bucket="secret-bucket")
    eu, line = Region(home, "eu"), []
    eu.stop()
    eu.link.before_piece = lambda data, _: line.append(data)
    site.knarr("backup", "pause", "eu")
    site.knarr("folder", "add", site.path("watched"), ROOT + "secret-folder", "--yes")
    site.knarr("backup", "resume", "eu")
    eu.start()
    home.s3.do("PUT", "/secret-bucket")
    home.s3.do("PUT", "/secret-bucket/a", b"secret")
    home.s3.do("PUT", "/photos/cat", b"a public cat")
    site.knarr("put", "-", ROOT + "secret-dir/dog", stdin=b"d" * 2 * MIB)
    site.write(PHOTOS + "leaves", "once public")
    before = moment(site)
    site.knarr("mv", ROOT + "secret-dir", PHOTOS + "dir", "--wait")
    site.knarr("mv", PHOTOS + "leaves", ROOT + "secret-new", "--wait")
    site.knarr("rm", "s3://secret-bucket/a")
    site.in_sync()
    has(site.knarr("ls", "-r", "viking://", "--at", before), "secret-old")
    has(site.knarr("ls", "-r", PHOTOS, "--at", before), "leaves")
    same(site.knarr("cat", ROOT + "secret-old", "--at", before), "secret")
    site.knarr("versions", ROOT + "secret-old")
    site.knarr("backup", "retry", ROOT + "secret-old")
    site.refused("ls", ROOT + "secret-folder", "--from", "eu", "--at", before)
    site.refused("cat", ROOT + "secret-old", "--from", "eu", "--at", before)
    site.knarr("verify")
    assert "'eu'" not in site.knarr("drill", "--all")
    eu.settle()
    same(held(eu), ["cat", "dir/dog"])
    same(eu.locally(lambda: eu.client().do("GET", "/photos/cat")).body, b"a public cat")
    assert b"a public cat" in b"".join(line) and b"secret-" not in b"".join(line)
    assert not [name for name in os.listdir(eu.place) if "kit" in name or "folder" in name]
    same(problems(site), [])


def test_a_worker_learns_nothing_by_asking(site):
    """Each answer about a hidden file equals the one about a file that does not exist."""
    home = narrow_home(site, encrypts=True)
    home.s3.do("PUT", "/photos/cat", b"cat")
    site.write(ROOT + "there/file", "secret")
    site.write(ROOT + "unguessed", "secret")
    worker = ScriptedWorker(home)
    tickets = iter(range(1, 1000))

    def item(path, content=b"secret"):
        return pack("ITEM", path=path, size=len(content), hash=hashlib.sha256(content).digest())

    def piece(tag, **values):
        ticket = next(tickets)
        worker.send(tag, ticket=ticket, **values)
        found = worker.expect("PIECE", lambda message: message["ticket"] == ticket)
        return {**found, "ticket": 0}

    def answers(path):
        pulls = [{"kind": kind} for kind in range(4)] + [
            {"is_old": 1}, {"stage": "/default/resources/there/file"}, {"blocks": b"\1", "hashes": 1}, {"blocks": b"\1"},
            {"offset": 1}, {"encrypted": 1}, {"resumable": 1}]
        found = [piece("PULL", item=item(path), credit=MIB, **pull) for pull in pulls]
        found += [piece("VERIFY_COPY", path=path, item=item(path)), piece("VERIFY_COPY", path=path, header=b"OVE1")]
        assert all(answer["outcome"] != 0 and not answer["body"] for answer in found), found
        worker.send("RESEND", path=path)
        offer = worker.expect("OFFER", lambda message: unpack(message["item"])["path"] == path)
        return repr([*found, {**offer, "item": {**unpack(offer["item"]), "mac": 0}}]).replace(path, "PATH")

    same(answers("/default/resources/there/file"), answers("/default/resources/other/file"))
    same(answers("/default/resources/there"), answers("/default/resources/other"))
    same(piece("PULL", item=item("/default/buckets/photos/cat", b"cat"), credit=MIB)["body"], b"cat")
    assert not piece("PULL", item=item("/default/buckets/photos/guess"), credit=MIB, is_old=1)["body"]
    assert not piece("PULL", item=item("/default/buckets/photos/../../resources/unguessed"), credit=MIB)["body"]

    worker.send("PROGRESS", state=2, cursor=worker.expect("OFFERED", lambda message: message["is_last"])["position"])
    directories = ["/default/resources/there", "/default/resources/other"]
    seen = [pack("SEEN", path=path, kind=FINDING_UNKNOWN, is_directory=1) for path in directories]
    worker.send("SCANNED", b"".join(seen), ticket=worker.expect("SCAN")["ticket"], is_over=1)
    for path in directories:
        same(unpack(worker.expect("TASK", lambda message, path=path: unpack(message["item"])["path"] == path)["item"])["seq"], 0)
    assert b"secret" not in worker.raw
    offered = {unpack(message["item"])["path"] for message in worker.heard if message["tag"] == "OFFER" and not message["resent"]}
    same(offered, {"/default", "/default/buckets", "/default/buckets/photos", "/default/buckets/photos/cat", "/knarr.gateway"})
    assert "KIT" not in [message["tag"] for message in worker.heard]


def test_a_verify_of_another_path_does_not_name_it(site):
    home = narrow_home(site)
    site.write(ROOT + "secret", "a", "--wait")
    worker = ScriptedWorker(home)
    worker.send("PROGRESS", state=2, cursor=worker.expect("OFFERED")["position"])
    command = site.start_client("verify", ROOT + "secret")
    until(lambda: worker.listen() or command.poll() is not None, "the command ends")
    worker.listen()
    assert command.returncode == 0 and b"secret" not in worker.raw


# ---- what does not depend on it ------------------------------------------------------------------

def test_other_paths_do_not_wait_for_it(site):
    home = narrow_home(site, sync_type="sync")
    eu = home.region()
    site.write(PHOTOS + "dir/a", "a")
    site.write(ROOT + "in/b", "b")
    has(site.knarr("mv", ROOT + "in", PHOTOS + "in", "--wait", "--json"), '"eu"')
    same(held(eu), ["dir/a", "in/b"])
    site.in_sync()
    eu.stop()
    seq = json.loads(site.write(ROOT + "d/a", "a", "--wait", "--json"))["seq"]
    for words in (["mkdir", ROOT + "e"], ["mv", ROOT + "e", ROOT + "f"], ["rm", "-r", ROOT + "f"]):
        site.knarr(*words, "--wait")
    until(lambda: site.status("eu")["state"] == "down", "the server misses the worker")
    for words in ([ROOT + "d"], [ROOT + "d/a"], [str(seq)], []):
        site.knarr("wait", *words)
    site.knarr("mv", PHOTOS + "dir", ROOT + "out", "--wait")
    site.refused("mv", ROOT + "d", PHOTOS + "d", "--wait", "--timeout", "0.2")
    site.refused("wait", PHOTOS + "d", "--timeout", "0.2")
    eu.start()
    site.in_sync()
    same(held(eu), ["d/a", "in/b"])


def test_it_is_no_copy_of_other_paths(site):
    home = narrow_home(site, disk=False)
    home.region()
    site.write(ROOT + "a", "a")
    site.in_sync()
    site.refused("mkdir", ROOT + "d", "--acks", "1")
    site.refused("write", ROOT + "b", "--content", "b", "--acks", "1")
    same(problems(site), ["no_backup"])
    has(site.knarr("config", "explain", ROOT + "a"), "only_served")
    assert "only_served" not in site.knarr("config", "explain", PHOTOS + "a")
    has(site.refused("promote", "eu", "--yes"), "only the buckets that it serves")
    home.settings["agfs"] = {"redirects": [{"type": "FileExtensionPolicy", "extensions": ["zip"], "target": ["eu"]}]}
    home.configure()
    has(site.refused("config", "reload", code=2), "cannot keep the only copy")


# ---- other settings ------------------------------------------------------------------------------

@pytest.mark.parametrize("restarts", [False, True])
def test_a_bucket_comes_and_goes(site, restarts):
    home = narrow_home(site)
    eu = home.region()

    def serve(*buckets):
        home.items[0]["serve"] = buckets
        home.configure()
        if restarts:
            site.stop()
            site.start()
        else:
            site.knarr("config", "reload")
        site.in_sync()

    site.write(PHOTOS + "a", "a")
    site.write("s3://more/b", "b")
    before = moment(site)
    serve("photos", "more")
    same(held(eu, "more"), ["b"])
    serve("photos")
    until(lambda: not os.path.exists(os.path.join(eu.place, "default/buckets/more/b")), "the copy becomes a version")
    site.write("s3://more/b", "hidden")
    site.write("s3://more/c", "hidden")
    between = moment(site)
    site.knarr("verify")
    same(problems(site), [])
    serve("more", "photos")
    same(content_of(os.path.join(eu.place, "default/buckets/more/b")), b"hidden")
    same([site.knarr("cat", "s3://more/b", "--at", time) for time in (before, between)], ["b", "hidden"])
    site.refused("restore", "s3://more/", "--at", between, "--from", "eu", "--overwrite", "--delete")
    same(site.knarr("cat", "s3://more/c"), "hidden")
    same(held(eu), ["a"])


@pytest.mark.parametrize("was_narrow", [False, True])
def test_only_served_cannot_change_for_a_filled_backup(site, was_narrow):
    home = narrow_home(site)
    home.items[0]["only_served"] = was_narrow
    home.configure()
    site.knarr("config", "reload")
    eu = home.region()
    site.in_sync()
    home.items[0]["only_served"] = not was_narrow
    home.configure()
    has(site.refused("config", "reload"), '"only_served" cannot change')
    site.stop()
    site.start()
    until(lambda: "cannot change later" in site.status("eu")["reason"], "the place is refused")
    site.run("backup", "accept", "eu", "--yes")
    same(b"only-served" in content_of(os.path.join(eu.place, ".knarr-place")), was_narrow)

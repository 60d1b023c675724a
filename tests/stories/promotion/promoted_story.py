#!/usr/bin/python3
"""A primary that used to be a backup: its files are unverified at first, and its history is left over."""

import glob
import json
import os
import random
import shutil
import signal
import sys
import threading

sys.dont_write_bytecode = True

import paths  # noqa: F401
import encryption_story
import http_support
import s3_api_support
from damage_story import Clients
from disk_story import use_up
from findings_story import bucket
from health_support import codes, doctor, ends_ok, expect, follow, poll
from proxy import Proxy
from repair_story import ROOT, at, put
from s3_story import store
from support import TIMEOUT_SECONDS, backup, content_of, has, main, needs_root, same, tree, until

SMALL, LARGE = 1000, (2 << 20) + 5
NO_SCANS = {"scan_interval_s": 0}
SIGN = "data/.knarr/unverified"


def disks(site, **more):
    return [backup("b1", site.path("b1"), **more), backup("b2", site.path("b2"))]


def content(name, size):
    return random.Random(name).randbytes(size)


def fill(site, sizes, uri=ROOT):
    """Store each file, and a twin that has other bytes, but the same size and time."""
    source = site.path("source")
    for name, size in sizes.items():
        for one in name, name + ".twin":
            os.makedirs(os.path.dirname(os.path.join(source, one)), exist_ok=True)
            with open(os.path.join(source, one), "wb") as file:
                file.write(content(one, size))
            os.utime(file.name, (10 ** 9, 10 ** 9))
    site.knarr("put", "-r", source + "/.", uri)
    shutil.rmtree(source)
    site.in_sync()


def forge(path):
    """Replace a file by its twin. The block checksums fit, and so does the encryption."""
    shutil.copy2(path + ".twin", path + ".new")
    os.rename(path + ".new", path)


def lose_primary(site, name="b1"):
    same(site.stop(), 0)
    shutil.rmtree(site.path("data/viking"))
    site.knarr("promote", name, "--yes")


def is_verified(site):
    return "primary_verified" in site.logged()


def stay_unverified(site):
    """Promote b1 with a file that no backup can repair. The scan then ends, but the primary stays unverified, so a story can
    forge more files without racing the scan."""
    fill(site, {"hopeless": SMALL})
    lose_primary(site)
    for where in "b1", "b2":
        forge(at(site, where, "hopeless"))


def await_scan(site):
    until(lambda: "scan_done place=primary" in site.logged(), "the scan ends")


# ---- unverified files ------------------------------------------------------------------------

def scanned(site, configure=lambda site, *items, **more: site.configure(list(items), **more)):
    configure(site, *disks(site), knarr=NO_SCANS)
    site.start()
    fill(site, {"small": SMALL, "d/large": LARGE})
    right = tree(at(site, "b2"))
    lose_primary(site)
    for name in "small", "d/large":
        forge(at(site, "b1", name))
    has(site.refused("backup", "remove", "b2"), "may have the only good copy", "knarr backup remove b2 --force")
    site.start()
    until(lambda: is_verified(site), "the scan finds the files, and they are repaired")
    ends_ok(site, "files_set_aside")
    has(site.knarr("verify", "--content"), "primary: 4 files, no findings")
    same(tree(at(site, "b2")) == right, True, "the other backup keeps its copies")
    same(os.path.exists(site.path(SIGN)), False)
    same(site.stop(), 0)
    site.knarr("backup", "remove", "b2")


def reads(site):
    clients = Clients(site, disks(site), NO_SCANS)
    cases = [(client, "%s-%d-%d" % (client, size, bool(part)), size, part)
             for client in Clients.NAMES for size in (SMALL, LARGE) for part in (None, slice(500, 520))]
    fill(site, {name: size for client, name, size, _ in cases if client != "s3"})
    fill(site, {name: size for client, name, size, _ in cases if client == "s3"}, "s3://photos/")
    stay_unverified(site)
    clients.store = s3_api_support.after(site, site.start)
    until(lambda: site.logged().count("http_ready") == 2, "the gateway is ready")
    http_support.await_gateway(site)
    await_scan(site)
    for client, name, size, part in cases:
        forge(site.path("b1/default", "buckets/photos" if client == "s3" else "resources", name))
        same(getattr(clients, client)(name, part) == content(name, size)[part or slice(None)], True, name)


def changes(site):
    site.configure(disks(site), knarr=NO_SCANS)
    site.start()
    cases = {
        "append": (lambda uri: site.write(uri, "end", "--append"), "", lambda old: old + b"end"),
        "truncate": (lambda uri: site.knarr("truncate", uri, "500"), "", lambda old: old[:500]),
        "chmod": (lambda uri: site.knarr("chmod", "600", uri), "", lambda old: old),
        "mv": (lambda uri: site.knarr("mv", uri, uri + "-new"), "-new", lambda old: old),
        "cp": (lambda uri: site.knarr("cp", uri, uri + "-new"), "-new", lambda old: old),
    }
    sizes = {"%s-%d" % (verb, size): size for verb in cases for size in (SMALL, LARGE)}
    fill(site, sizes | {"grep/file": SMALL})
    stay_unverified(site)
    site.start()
    await_scan(site)
    for name, size in sizes.items():
        change, suffix, result = cases[name.split("-")[0]]
        forge(at(site, "b1", name))
        change(ROOT + name)
        same(content_of(at(site, "b1", name + suffix)) == result(content(name, size)), True, name)
    forge(at(site, "b1", "grep/file"))
    site.run("grep", "x", "-u", ROOT + "grep")
    until(lambda: content_of(at(site, "b1", "grep/file")) == content("grep/file", SMALL), "grep notices the file")


def unrepaired(site):
    site.configure(disks(site), knarr=NO_SCANS)
    site.start()
    fill(site, {"file": LARGE})
    stay_unverified(site)
    site.start()
    expect(site, "files_damaged", "primary")
    has(site.refused("backup", "remove", "b2"), "First run: knarr verify --repair")
    has(site.refused("read", ROOT + "hopeless"), "is damaged")
    same(site.stop(), 0)
    has(site.refused("openviking", "export"), "OpenViking looks for its files in " + site.path("data/viking"))
    os.symlink(site.path("b1"), site.path("data/viking"))
    has(site.refused("openviking", "export"), "has not been verified")
    site.start()
    forge(at(site, "b1", "file"))
    site.knarr("backup", "add", "b3", site.path("b3"))
    until(lambda: os.path.exists(at(site, "b3", "file")), "a new backup gets the file")
    same(content_of(at(site, "b3", "file")) == content("file", LARGE), True)
    site.knarr("backup", "remove", "b3", "--force")
    site.knarr("rm", ROOT + "hopeless")
    until(lambda: is_verified(site), "no wrong file is left")
    site.knarr("backup", "remove", "b2")


def in_a_bucket(site):
    """The proxy holds back the scan's request for the wrong file, while the file's directory moves behind the scan."""
    key, is_asked, may_answer = "/openviking/default/resources/z/file", threading.Event(), threading.Event()

    def hold(method, path):
        if method == "GET" and path.endswith(key):
            is_asked.set()
            may_answer.wait(4 * TIMEOUT_SECONDS)

    with bucket(site) as service, Proxy(service) as proxy:
        site.configure([store(proxy), backup("b2", site.path("b2"))], knarr=NO_SCANS)
        site.start()
        fill(site, {"m": SMALL, "z/file": SMALL})
        lose_primary(site, "store")
        headers = service.ask("HEAD", "/" + service.bucket + key)[1]
        service.ask("PUT", "/" + service.bucket + key, body=content("wrong", SMALL),
                    **{name: value for name, value in headers.items() if name.lower().startswith("x-amz-meta-")})
        proxy.choose_fault = hold
        for how in signal.SIGKILL, None:
            is_asked.clear()
            site.start()
            until(is_asked.is_set, "the scan reads the content, also after a restart")
            if how:
                site.stop(how)
        has(expect(site, "primary_unverified", "primary"), "knarr verify --repair")
        site.knarr("status", "--check")
        has(site.refused("backup", "remove", "b2"), "--force")
        site.knarr("mv", ROOT + "z", ROOT + "a")
        may_answer.set()
        until(lambda: is_verified(site), "the scan ends")
        same(service.ask("GET", "/" + service.bucket + key.replace("/z/", "/a/"))[2] == content("z/file", SMALL), True)
        ends_ok(site, "files_set_aside")
        has(site.knarr("backup", "prune", "primary", "--yes"), "of history")
        same([name for name in service.objects("openviking/") if name.startswith((".knarr-manifest", ".knarr-kit"))], [])


def verified_by_hand(site):
    """The first listing fails, so the scheduled scan pauses for a minute."""
    with bucket(site) as service, Proxy(service) as proxy:
        site.configure([store(proxy), backup("b2", site.path("b2"))])
        site.start()
        fill(site, {"file": SMALL})
        lose_primary(site, "store")
        proxy.choose_fault = lambda method, path: "refuse" if method == "GET" and path.endswith("/file") else None
        site.start()
        until(lambda: "scan_interrupted" in site.logged(), "the scan fails")
        proxy.choose_fault = lambda method, path: None
        site.knarr("verify")
        follow(site, expect(site, "primary_unverified", "primary"), "knarr verify --repair")
        ends_ok(site)


# ---- the former history ----------------------------------------------------------------------

def history_of(site):
    return sorted(os.path.basename(path) for name in ("manifest", "prior", "kit-*", "intake")
                  for path in glob.glob(site.path("b1/.knarr-" + name)))


def promote_with_history(site):
    for text in "first", "second", "third":
        put(site, "a", text.encode())
        site.in_sync()
    site.knarr("promote", "b1", "--yes")
    site.in_sync()
    has(history_of(site), ".knarr-manifest", ".knarr-prior")


def pruned(site):
    site.configure(disks(site, keep_days=30))
    site.start()
    has(site.knarr("backup", "prune", "primary"), "nothing to prune")
    promote_with_history(site)
    os.link(at(site, "b1", "a"), site.path("b1/.knarr-prior", "f" * 64))
    site.knarr("verify", "--content")
    poll(site, lambda: codes(site) == [], "no problem and no note")
    same([check for check in doctor(site) if check["status"] == "FAIL" and check["label"] != "Disk"], [])
    listed = site.knarr("backup", "prune", "primary")
    has(listed, "of history", "knarr backup prune primary --yes")
    assert ".knarr-prior" not in listed, listed
    same([one["state"] for one in json.loads(site.knarr("backup", "prune", "primary", "--json"))], ["history"])
    has(site.refused("backup", "prune", "primary", "--versions-before", "0s", "--yes"), "keeps no versions")
    has(history_of(site), ".knarr-prior")
    has(site.knarr("backup", "prune", "primary", "--yes"), "Removed")
    same(history_of(site), [])
    same(site.knarr("read", ROOT + "a"), "third")
    has(site.knarr("backup", "prune", "primary"), "nothing to prune")
    site.knarr("verify", "--content")


def right_to_prune(site):
    needs_root()
    site.configure(disks(site, keep_days=30))
    site.start()
    promote_with_history(site)
    for name in "data", "data/.knarr", "data/.knarr/knarr.sock":
        os.chmod(site.path(name), 0o777)
    done = site.run("--endpoint", site.endpoint(), "backup", "prune", "primary", "--yes", user=4711)
    has(done.stderr.decode(), "only root and the server's user")
    has(history_of(site), ".knarr-prior")


def audited(site):
    encryption_story.begin(site, *disks(site, keep_days=30))
    promote_with_history(site)
    has(site.knarr("key", "audit"), "primary                       3 files")
    has(site.run("key", "rotate").stderr.decode(), "knarr backup prune primary --yes")
    found = site.knarr("key", "audit", code=1)
    has(found, "primary                       2 files", "(retired)", "knarr backup prune primary --yes")
    site.knarr("key", "encrypt", code=1)
    site.knarr("status", "--check")
    site.knarr("backup", "prune", "primary", "--yes")
    site.knarr("key", "audit")


def encrypted_later(site):
    encryption_story.configure(site, *disks(site, keep_days=30), on=False)
    site.start()
    put(site, "a", content("a", LARGE))
    promote_with_history(site)
    done = site.run("key", "encrypt")
    same(done.returncode, 1)
    has(done.stderr.decode(), "knarr backup prune primary --yes")
    site.knarr("backup", "prune", "primary", "--yes")
    has(site.knarr("key", "encrypt"), "Done.")
    encryption_story.finds_nothing(site, "b1", what="second")


# ---- the way to a promotion, and the primary's directory ---------------------------------------

def last_words(site):
    site.configure(disks(site), knarr={"checkpoint_interval_ms": 50})
    site.start()
    put(site, "a", b"a")
    same(site.stop(), 0)
    site.server_environment = {"KNARR_FAULT": "call=datasync path=.knarr/journal when=6+ do=EIO"}
    server = site.start()
    until(lambda: site.run("write", ROOT + "b", "--content", "b", "--timeout", "1") and server.poll() is not None, "the server ends")
    site.stop()
    has(site.log_tail()[-400:], "knarr recover", "knarr promote NAME")
    site.server_environment = {}
    for lost in "data/viking", "data":
        shutil.rmtree(site.path(lost))
        has(site.run(name="knarrd").stderr.decode(), "knarr recover", "knarr promote NAME")


def new_disk(site):
    """The new disk belongs to root, so the server's user cannot create the primary's directory there."""
    needs_root()
    site.run_as_nobody()
    site.configure(disks(site), knarr={"primary_dir": site.path("disk/files")})
    site.start()
    put(site, "a", b"a")
    site.in_sync()
    same(site.stop(), 0)
    shutil.rmtree(site.path("disk"))
    os.mkdir(site.path("disk"))
    site.knarr("recover")
    site.start()
    same(content_of(at(site, "disk/files", "a")), b"a")


def full_disk(site):
    needs_root()
    site.disk("ext4", site.path("disk"))
    site.configure(disks(site), knarr={"primary_dir": site.path("disk/files"), "checkpoint_interval_ms": 50})
    site.start()
    put(site, "a", b"a")
    site.in_sync()
    use_up(site.path("disk/filler"), "blocks")
    has(site.refused("write", ROOT + "b", "--content", "b" * 9000), "space")
    expect(site, "primary_full", "primary")
    same(site.stop(), 0)
    site.start()
    site.knarr("rm", ROOT + "a")
    shutil.rmtree(site.path("disk/filler"))
    put(site, "b", b"b")
    ends_ok(site)


stories = [
    ("a scan follows the promotion at once, and repairs the wrong files", scanned),
    ("the scan also finds another file that is validly encrypted", lambda site: scanned(site, encryption_story.configure)),
    ("no client reads a wrong file whose checksums fit", reads),
    ("no change builds on a wrong file", changes),
    ("a backup stays, and gets no wrong file, until all damage is repaired", unrepaired),
    ("the history is no finding, and a prune removes it", pruned),
    ("only the server's owner prunes the history", right_to_prune),
    ("the audit counts the keys of the history", audited),
    ("the encryption is not done while the history is plain", encrypted_later),
    ("a dying server and a refused start name both ways back", last_words),
    ("root's recovery creates the primary's directory on a new disk", new_disk),
    ("in a bucket, the scan reads content, outlives a crash, and follows a rename", in_a_bucket),
    ("a verification by hand counts as that scan", verified_by_hand),
    ("a full primary beside an empty workspace only refuses writes", full_disk),
]

if __name__ == "__main__":
    main(stories)

"""A primary that used to be a backup: its files are unverified at first, and its history is left over."""

import glob
import json
import os
import random
import shutil
import signal
import subprocess
import sys
import threading

import pytest

from proxy import Proxy
from support import ROOT, TIMEOUT_SECONDS, backup, content_of, encryption, gateway, has, needs_private_mounts, needs_root, s3_api, tree, until
from support.buckets import bucket, store
from support.damage import Clients, at, put
from support.disks import Hanging, use_up
from support.health import codes, doctor, ends_ok, expect, follow, poll

sys.dont_write_bytecode = True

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
    assert site.stop() == 0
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
    assert tree(at(site, "b2")) == right, "the other backup keeps its copies"
    assert not os.path.exists(site.path(SIGN))
    assert site.stop() == 0
    site.knarr("backup", "remove", "b2")


def test_a_scan_follows_the_promotion_at_once_and_repairs_the_wrong_files(site):
    scanned(site)


def test_the_scan_also_finds_another_file_that_is_validly_encrypted(site):
    scanned(site, encryption.configure)


def test_no_client_reads_a_wrong_file_whose_checksums_fit(site):
    clients = Clients(site, disks(site), NO_SCANS)
    cases = [(client, "%s-%d-%d" % (client, size, bool(part)), size, part)
             for client in Clients.NAMES for size in (SMALL, LARGE) for part in (None, slice(500, 520))]
    fill(site, {name: size for client, name, size, _ in cases if client != "s3"})
    fill(site, {name: size for client, name, size, _ in cases if client == "s3"}, "s3://photos/")
    stay_unverified(site)
    clients.store = s3_api.after(site, site.start)
    until(lambda: site.logged().count("http_ready") == 2, "the gateway is ready")
    gateway.await_gateway(site)
    await_scan(site)
    for client, name, size, part in cases:
        forge(site.path("b1/default", "buckets/photos" if client == "s3" else "resources", name))
        assert getattr(clients, client)(name, part) == content(name, size)[part or slice(None)], name


def test_no_change_builds_on_a_wrong_file(site):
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
        assert content_of(at(site, "b1", name + suffix)) == result(content(name, size)), name
    forge(at(site, "b1", "grep/file"))
    site.run("grep", "x", "-u", ROOT + "grep")
    until(lambda: content_of(at(site, "b1", "grep/file")) == content("grep/file", SMALL), "grep notices the file")


def test_a_backup_stays_and_gets_no_wrong_file_until_all_damage_is_repaired(site):
    site.configure(disks(site), knarr=NO_SCANS)
    site.start()
    fill(site, {"file": LARGE})
    stay_unverified(site)
    site.start()
    expect(site, "files_damaged", "primary")
    has(site.refused("backup", "remove", "b2"), "First run: knarr verify --repair")
    has(site.refused("read", ROOT + "hopeless"), "is damaged")
    assert site.stop() == 0
    has(site.refused("openviking", "export"), "OpenViking looks for its files in " + site.path("data/viking"))
    os.symlink(site.path("b1"), site.path("data/viking"))
    has(site.refused("openviking", "export"), "has not been verified")
    site.start()
    forge(at(site, "b1", "file"))
    site.knarr("backup", "add", "b3", site.path("b3"))
    until(lambda: os.path.exists(at(site, "b3", "file")), "a new backup gets the file")
    assert content_of(at(site, "b3", "file")) == content("file", LARGE)
    site.knarr("backup", "remove", "b3", "--force")
    site.knarr("rm", ROOT + "hopeless")
    until(lambda: is_verified(site), "no wrong file is left")
    site.knarr("backup", "remove", "b2")


def test_in_a_bucket_the_scan_reads_content_outlives_a_crash_and_follows_a_rename(site):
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
        has(expect(site, "primary_unverified", "primary"), "knarr verify --repair --on primary")
        site.knarr("status", "--check")
        has(site.refused("backup", "remove", "b2"), "--force")
        site.knarr("mv", ROOT + "z", ROOT + "a")
        may_answer.set()
        until(lambda: is_verified(site), "the scan ends")
        assert service.ask("GET", "/" + service.bucket + key.replace("/z/", "/a/"))[2] == content("z/file", SMALL)
        ends_ok(site, "files_set_aside")
        has(site.knarr("backup", "prune", "primary", "--yes"), "of history stay")
        has(site.knarr("backup", "prune", "primary", "--yes"), "of history from the primary")
        assert [name for name in service.objects("openviking/") if name.startswith((".knarr-manifest", ".knarr-kit"))] == []


def test_a_verification_by_hand_counts_as_that_scan(site):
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
        follow(site, expect(site, "primary_unverified", "primary"), "knarr verify --repair --on primary")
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


def test_the_history_is_no_finding_and_a_prune_removes_it(site):
    site.configure(disks(site, keep_days=30))
    site.start()
    has(site.knarr("backup", "prune", "primary"), "nothing to prune")
    promote_with_history(site)
    os.link(at(site, "b1", "a"), site.path("b1/.knarr-prior", "f" * 64))
    site.knarr("verify", "--content")
    poll(site, lambda: codes(site) == [], "no problem and no note")
    assert [check for check in doctor(site) if check["status"] == "FAIL" and check["label"] != "Disk"] == []
    listed = site.knarr("backup", "prune", "primary")
    has(listed, "of history", "knarr backup prune primary --yes")
    assert ".knarr-prior" not in listed, listed
    assert [one["state"] for one in json.loads(site.knarr("backup", "prune", "primary", "--json"))] == ["history"]
    has(site.refused("backup", "prune", "primary", "--versions-before", "0s", "--yes"), "all at once")
    has(history_of(site), ".knarr-prior")
    has(site.knarr("backup", "prune", "primary", "--yes"), "Removed")
    assert history_of(site) == []
    assert site.knarr("read", ROOT + "a") == "third"
    has(site.knarr("backup", "prune", "primary"), "nothing to prune")
    site.knarr("verify", "--content")


def test_only_the_servers_owner_prunes_the_history(site):
    needs_root()
    site.configure(disks(site, keep_days=30))
    site.start()
    promote_with_history(site)
    for name in "data", "data/.knarr", "data/.knarr/knarr.sock":
        os.chmod(site.path(name), 0o777)
    done = site.run("--endpoint", site.endpoint(), "backup", "prune", "primary", "--yes", user=4711)
    has(done.stderr.decode(), "only root and the server's user")
    has(history_of(site), ".knarr-prior")


def test_the_audit_counts_the_keys_of_the_history(site):
    encryption.begin(site, *disks(site, keep_days=30))
    promote_with_history(site)
    has(site.knarr("key", "audit"), "primary                       3 files")
    has(site.run("key", "rotate").stderr.decode(), "knarr backup prune primary")
    found = site.knarr("key", "audit", code=1)
    has(found, "primary                       2 files", "(retired)", "knarr backup prune primary")
    site.knarr("key", "encrypt", code=1)
    site.knarr("status", "--check")
    site.knarr("backup", "prune", "primary", "--yes")
    site.knarr("key", "audit")


def test_the_encryption_is_not_done_while_the_history_is_plain(site):
    encryption.configure(site, *disks(site, keep_days=30), on=False)
    site.start()
    put(site, "a", content("a", LARGE))
    promote_with_history(site)
    done = site.run("key", "encrypt")
    assert done.returncode == 1
    has(done.stderr.decode(), "knarr backup prune primary")
    site.knarr("backup", "prune", "primary", "--yes")
    has(site.knarr("key", "encrypt"), "Done.")
    encryption.finds_nothing(site, "b1", what="second")


# ---- the way to a promotion, and the primary's directory ---------------------------------------

def test_a_dying_server_and_a_refused_start_name_both_ways_back(site):
    site.configure(disks(site), knarr={"checkpoint_interval_ms": 50})
    site.start()
    put(site, "a", b"a")
    assert site.stop() == 0
    site.server_environment = {"KNARR_FAULT": "call=datasync path=.knarr/journal when=6+ do=EIO"}
    server = site.start()
    until(lambda: site.run("write", ROOT + "b", "--content", "b", "--timeout", "1") and server.poll() is not None, "the server ends")
    site.stop()
    has(site.log_tail()[-400:], "knarr recover", "knarr promote NAME")
    site.server_environment = {}
    for lost in "data/viking", "data":
        shutil.rmtree(site.path(lost))
        has(site.run(name="knarrd").stderr.decode(), "knarr recover", "knarr promote NAME")


def test_roots_recovery_creates_the_primarys_directory_on_a_new_disk(site):
    """The new disk belongs to root, so the server's user cannot create the primary's directory there."""
    needs_root()
    site.run_as_nobody()
    site.configure(disks(site), knarr={"primary_dir": site.path("disk/files")})
    site.start()
    put(site, "a", b"a")
    site.in_sync()
    assert site.stop() == 0
    shutil.rmtree(site.path("disk"))
    os.mkdir(site.path("disk"))
    site.knarr("recover")
    site.start()
    assert content_of(at(site, "disk/files", "a")) == b"a"


def test_a_full_primary_beside_an_empty_workspace_only_refuses_writes(site):
    def stays_full():
        """ext4 may free a block of the last write only after we have filled the disk, and then small writes fit again."""
        use_up(site.path("disk/filler"), "blocks")
        has(site.refused("write", ROOT + "b", "--content", "b" * 9000), "space")
        subprocess.run(["sync", "-f", site.path("disk")], check=True)
        return os.statvfs(site.path("disk")).f_bavail == 0

    needs_root()
    site.disk("ext4", site.path("disk"))
    site.configure(disks(site), knarr={"primary_dir": site.path("disk/files"), "checkpoint_interval_ms": 50})
    site.start()
    put(site, "a", b"a")
    site.in_sync()
    until(stays_full, "the disk is full")
    expect(site, "primary_full", "primary")
    assert site.stop() == 0
    site.start()
    site.knarr("rm", ROOT + "a")
    shutil.rmtree(site.path("disk/filler"))
    put(site, "b", b"b")
    ends_ok(site)


# ---- the former primary ----------------------------------------------------------------------

@pytest.mark.parametrize("is_intact", [True, False])
def test_a_former_primary_that_is_being_read_is_a_problem_only_if_a_file_is_at_risk(site, is_intact):
    """The old primary's disk is so slow that it is still being read when the story ends."""
    needs_private_mounts()
    site.configure(knarr=NO_SCANS)
    site.start()
    fill(site, {"large": 24 << 20})
    assert site.stop() == 0
    with Hanging(site, "--read-rate=2M") as slow:
        os.rename(site.path("data/viking"), site.path("behind/viking"))
        os.symlink(slow.disk + "/viking", site.path("data/viking"))
        if not is_intact:  # and no repair succeeds
            os.remove(at(site, "data/viking", "large.twin"))
            site.server_environment = {"KNARR_FAULT": "call=rename,link path=large.twin do=EIO"}
        site.start()
        site.knarr("promote", "b1", "--yes")
        if is_intact:
            assert codes(site) == ["backup_filling"]
            site.knarr("status", "--check")
            site.knarr("backup", "pause", "former-primary")
        expect(site, "pause_unsafe" if is_intact else "first_copy_pending", "former-primary", "2 files")
        site.stop()

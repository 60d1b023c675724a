"""A target stores redirected content once, and its manifest leads to that content. A second server is the bucket."""

import glob
import shutil
import signal

import pytest

from support import ROOT, backup, files_in, has, needs_root, until
from support.buckets import objects, store
from support.costs import DENIED
from support.damage import rot
from support.encryption import configure
from support.redirect_target import KEPT, begin, in_bucket, kept, redirect_as_openviking, write
from support.redirects import await_released, clients_see, extensions, has_only, rule
from support.versions import moment
from support.workers import FAR, Worker

LARGE = "0123456789abcdef" * (1 << 17)


def in_plain_and_encrypted_bucket(story):
    @pytest.mark.parametrize("is_encrypted", [False, True], ids=["plain", "encrypted"])
    def test(site, is_encrypted):
        in_bucket(is_encrypted)(story)(site)
    return test


def await_healthy(site):
    until(lambda: site.run("status", "--check").returncode == 0, "everything is healthy")
    site.knarr("verify", "--content")
    site.knarr("drill", "--all")


@in_plain_and_encrypted_bucket
def test_a_bucket_has_each_file_once_and_a_rename_moves_no_content(site, bucket, is_encrypted):
    begin(site, store(bucket), is_encrypted=is_encrypted)
    write(site, {"d/first näme.zip": LARGE, "b.zip": LARGE[1:]})
    before = kept(bucket)
    assert before[0].endswith("-first_näme.zip"), before
    bill = bucket.bill(lambda: (site.knarr("mv", ROOT + "d/first näme.zip", ROOT + "d/a.zip"), site.knarr("chmod", "600", ROOT + "d/a.zip"),
                                site.knarr("mv", ROOT + "d", ROOT + "e"), site.in_sync()), 0)
    assert [request for request in bill.of("PUT", "COPY", "GET") if request.path.endswith("zip")] == []
    assert kept(bucket) == before
    write(site, {"b.zip": LARGE[2:]})
    until(lambda: sum(objects(bucket.target, "").values()) <= 1.05 * 2 * len(LARGE), "the bucket has each file once")
    await_healthy(site)
    site.knarr("backup", "pause", "store")
    clients_see(site, **{"e/a.zip": LARGE, "b.zip": LARGE[2:]})


@in_plain_and_encrypted_bucket
def test_a_lost_catalog_and_a_recovery_leave_the_content_in_its_place(site, bucket, is_encrypted):
    contents = {"d/a.zip": LARGE, "b.zip": "small"}
    begin(site, store(bucket), backup("rest", site.path("rest")), is_encrypted=is_encrypted)
    write(site, contents)
    before = kept(bucket)
    for lost, options in ("data/.knarr", ()), ("data", ()), ("data/viking", ()), ("data", ("--consistent",)):
        assert site.stop() == 0
        shutil.rmtree(site.path(lost))
        site.knarr("recover", *options)
        assert site.on_primary() == []
        site.start()
        site.in_sync()
        clients_see(site, **contents)
        await_healthy(site)
        assert kept(bucket) == before, lost


@in_plain_and_encrypted_bucket
def test_verify_counts_the_redirected_files_of_a_target(site, bucket, is_encrypted):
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


@in_plain_and_encrypted_bucket
def test_a_target_that_has_lost_its_manifest_loses_no_content(site, bucket, is_encrypted):
    begin(site, store(bucket), backup("rest", site.path("rest")), is_encrypted=is_encrypted)
    write(site, {"a.zip": "only"})
    for is_restored in False, True:
        assert site.stop() == 0
        for name in objects(bucket.target, "openviking/.knarr-manifest/"):
            bucket.target.ask("DELETE", "/%s/openviking/.knarr-manifest/%s" % (bucket.bucket, name))
        if is_restored:
            shutil.rmtree(site.path("data"))
            site.run("recover")
        site.start()
        await_released(site, "a.zip")
        clients_see(site, **{"a.zip": "only"})
        await_healthy(site)


@in_bucket()
def test_a_target_that_was_away_during_a_recovery_brings_its_files_back(site, bucket, _):
    begin(site, store(bucket), backup("rest", site.path("rest")))
    write(site, {"a.zip": "only"})
    assert site.stop() == 0
    shutil.rmtree(site.path("data"))
    working, bucket.choose_fault = bucket.choose_fault, lambda *_: lambda ask: (403, [], b"")
    has(site.knarr("recover", code=1), "a.zip")
    bucket.choose_fault = working
    site.start()
    until(lambda: "run knarr recover" in site.status("store")["reason"], "the status asks for another recovery")
    assert site.stop() == 0
    site.knarr("recover")
    site.start()
    clients_see(site, **{"a.zip": "only"})


@in_plain_and_encrypted_bucket
def test_a_repair_takes_the_content_from_the_other_target_under_a_new_name(site, bucket, is_encrypted):
    begin(site, store(bucket), backup("disk", site.path("disk")), targets=("store", "disk"), is_encrypted=is_encrypted)
    write(site, {"a.zip": "right"})
    for method, body in ("PUT", b"wrong"), ("DELETE", b""):
        before = kept(bucket)
        bucket.target.ask(method, "/%s/%s%s" % (bucket.bucket, KEPT, before[0]), body=body)
        has(site.knarr("verify", "--content", code=1), ROOT + "a.zip")
        site.knarr("verify", "--repair")
        assert len(kept(bucket)) == 1 and kept(bucket) != before
        await_healthy(site)


@in_bucket()
def test_an_object_shows_the_end_of_a_long_name_in_whole_characters(site, bucket, _):
    name = "é" * 100 + "a.zip"
    begin(site, store(bucket))
    write(site, {name: "x"})
    assert [key.split("-")[-1] for key in kept(bucket)] == ["é" * 47 + "a.zip"]
    clients_see(site, **{name: "x"})


@in_bucket()
def test_a_new_key_changes_no_content_id(site, bucket, _):
    begin(site, store(bucket), is_encrypted=True)
    write(site, {"a.zip": LARGE})
    before = kept(bucket)
    assert site.stop() == 0
    site.knarr("key", "rotate", "--key-only")
    site.start()
    site.knarr("config", "apply", "--wait")
    audit = site.knarr("key", "audit")
    assert "(retired)" not in audit, audit
    assert [name[:16] for name in kept(bucket)] == [before[0][:16]], "the content id"
    clients_see(site, **{"a.zip": LARGE})


@in_bucket()
def test_objects_from_openviking_move_at_their_next_change(site, bucket, _):
    redirect_as_openviking(site, bucket, "a.zip", "b.zip", "c.zip")
    working = bucket.choose_fault
    bucket.choose_fault = lambda method, path: (lambda ask: (503, [], b"")) if method == "PUT" else working(method, path)
    begin(site, store(bucket))
    has(site.run("mv", ROOT + "a.zip", ROOT + "t.zip").stderr.decode(), "no backup has confirmed")
    bucket.choose_fault = working
    site.in_sync()
    await_healthy(site)
    assert kept(bucket) == []
    site.knarr("backup", "pause", "store")
    for old, new in ("a.zip", "t.zip"), ("b.zip", "a.zip"), ("t.zip", "b.zip"):
        site.knarr("mv", ROOT + old, ROOT + new)
    site.knarr("backup", "resume", "store")
    site.in_sync()
    until(lambda: len(kept(bucket)) == 2, "the changed files have moved")
    assert [name for name in objects(bucket.target) if name] == ["c.zip"]
    clients_see(site, **{"a.zip": "b.zip", "b.zip": "a.zip", "c.zip": "c.zip"})
    await_healthy(site)


@in_bucket()
def test_a_renamed_object_from_openviking_survives_a_new_key_without_copy(site, bucket, _):
    """The hash of a renamed object has changed with the key, so only its content id leads to the object."""
    redirect_as_openviking(site, bucket, "a.zip")
    working = bucket.choose_fault
    bucket.choose_fault = lambda method, path: lambda ask: DENIED if "x-amz-copy-source" in ask.headers else working(method, path)(ask)
    begin(site, store(bucket))
    site.in_sync()
    site.knarr("backup", "pause", "store")
    site.knarr("mv", ROOT + "a.zip", ROOT + "b.zip")
    site.write(ROOT + "a.zip", "new")
    assert site.stop() == 0
    configure(site, store(bucket), agfs={"redirects": [rule(extensions("zip"), "store")]}, knarr={"legacy_plaintext": "allow"})
    site.start()
    site.knarr("backup", "resume", "store")
    site.in_sync()
    clients_see(site, **{"a.zip": "new", "b.zip": "a.zip"})


@in_plain_and_encrypted_bucket
def test_a_version_stays_in_place_without_a_copy(site, bucket, is_encrypted):
    begin(site, store(bucket, keep_days=30), is_encrypted=is_encrypted)
    write(site, {"a.zip": "first", "b.zip": "renamed"})
    before = moment(site)
    write(site, {"a.zip": "second"})
    site.knarr("mv", ROOT + "b.zip", ROOT + "c.zip", "--wait")
    site.knarr("verify", "--content")
    assert (len(kept(bucket)), objects(bucket.target, "openviking/.knarr-prior/")) == (3, {})
    assert [site.knarr("read", ROOT + name, "--at", before) for name in ("a.zip", "b.zip")] == ["first", "renamed"]


@in_bucket()
def test_a_refused_upload_keeps_its_name_and_the_file_stays_on_the_primary(site, bucket, _):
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
    assert (site.on_primary(), len(set(names))) == (["a.zip"], 1)
    bucket.choose_fault = working
    site.knarr("backup", "retry")
    has_only(site, "primary")
    clients_see(site, **{"a.zip": "only"})


def test_after_the_loss_of_the_catalog_the_newest_row_of_any_target_counts(site):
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


def test_damage_in_a_part_of_a_large_redirected_file_reaches_no_client(site):
    """The file is too large for a verification before each read, so only block checksums protect a part."""
    begin(site, FAR, targets=("far",))
    Worker(site)
    write(site, {"a.zip": LARGE * 9})
    rot(*glob.glob(site.path("far/.knarr-kept/*")), 5 << 20)
    has(site.refused("read", ROOT + "a.zip", "--offset", str((5 << 20) - 10), "--limit", "20"), "is damaged")


@in_bucket()
def test_a_bucket_has_the_block_hashes_of_a_large_redirected_file(site, bucket, _):
    begin(site, store(bucket))
    write(site, {"a.zip": LARGE * 20})
    until(lambda: any(name.endswith("-blocks") for name in objects(bucket.target, "openviking/.knarr-uploads/")), "the hashes are stored")


def test_a_disk_without_hard_links_has_each_file_once(site):
    needs_root()
    site.disk("exfat", site.path("stick"))
    begin(site, backup("store", site.path("stick/b")))
    write(site, {"a.zip": "only"})
    before = glob.glob(site.path("stick/b/.knarr-kept/0*"))
    site.knarr("mv", ROOT + "a.zip", ROOT + "b.zip", "--wait")
    assert (files_in(site.path("stick/b/default")), glob.glob(site.path("stick/b/.knarr-kept/0*"))) == ([], before)
    clients_see(site, **{"b.zip": "only"})
    await_healthy(site)

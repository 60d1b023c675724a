"""A backup in a bucket needs few requests. bench/peers/cost prints the same counts."""

import contextlib
import os
import signal
import threading
import time

from services import Ceph
from support import MIB, TIMEOUT_SECONDS, Site, has, until
from support.buckets import VERSIONING, content, objects, set_up, store
from support.costs import WRITES, Knarr, Meter, each_second, make_files, metered, set_time
from support.recovery import lose_primary
from support.s3_endpoint import Endpoint


def at_most(bill, limit, what):
    assert len(bill) <= limit, "%s: more than %d requests: %s" % (what, limit, bill)


def lone_changes(knarr, meter, overwrite=4):
    """An overwrite also copies the old object, unless the bucket has versioning."""
    meter.bill(lambda: (knarr.start(), knarr.put_large()))
    meter.bill(lambda: [knarr.site.write("first", text, "--wait") for text in "ab"])  # the first overwrite tests the conditions
    for act, writes in ((knarr.write, 3), (knarr.write, overwrite), (knarr.chmod, 3), (knarr.remove, 2), (knarr.put_large, 3),
                        (knarr.rename, 3)):
        bill = meter.bill(act).about("file", "segment")
        assert bill.about("file"), act.__name__
        at_most(bill.of(*WRITES), writes, act.__name__)
        assert bill.downloaded() == 0, act.__name__


@metered()
def test_a_lone_change_costs_two_segments_and_no_download(knarr, meter):
    lone_changes(knarr, meter)


@metered(sync_type="sync", write_ack_count=1)
def test_a_lone_change_costs_the_same_in_sync_mode(knarr, meter):
    lone_changes(knarr, meter)


@metered(is_encrypted=True)
def test_a_lone_change_costs_the_same_with_encryption(knarr, meter):
    lone_changes(knarr, meter)


@metered()
def test_a_lone_change_costs_the_same_with_versioning(knarr, meter):
    set_up(meter.target, meter.bucket, "versioning", VERSIONING)
    lone_changes(knarr, meter, overwrite=3)


@metered()
def test_steady_writes_share_their_segments_and_end_in_a_recovery_point(knarr, meter):
    """The writes are enough for a sweep of the manifest."""
    meter.bill(lambda: (knarr.start(), knarr.write()))
    at_most(meter.bill(lambda: each_second(knarr.write, 70)).of(*WRITES), 3.2 * 70, "70 writes")
    last = knarr.site.knarr("read", "note")
    knarr.site.stop(signal.SIGKILL)
    knarr.restore("--consistent")
    knarr.start()
    assert knarr.site.knarr("read", "note") == last, "the recovery point"


@metered()
def test_a_file_that_keeps_failing_costs_no_segment(knarr, meter):
    def await_quarantine(files):
        """The start of a quarantine is news."""
        until(lambda: knarr.site.status("store")["quarantined"] == files, "the quarantine")

    knarr.start()
    meter.bill(lambda: (knarr.begin_failure(), await_quarantine(1)))
    at_most(meter.bill(lambda: knarr.await_attempts(20)).about("segment"), 0, "20 attempts")
    knarr.put_large()
    knarr.site.knarr("mkdir", "d")
    meter.bill(lambda: (knarr.site.knarr("mv", "large", "d/denied"), await_quarantine(2)))
    at_most(meter.bill(lambda: knarr.await_attempts(20)).about("segment"), 0, "a rename that keeps failing")


@metered()
def test_a_fill_and_a_recovery_cost_about_a_request_for_each_file(knarr, meter):
    """A fill and a recovery cost about a request for each file, and rest costs only the marker."""
    make_files(knarr.site.path("tree"), 1000)
    knarr.load(knarr.site.path("tree"))
    at_most(meter.bill(knarr.start, 12), 1200, "the first fill")
    rest = meter.bill(lambda: time.sleep(60))
    at_most(rest.about("file", "segment"), 0, "a minute of rest")
    at_most(rest, 2, "a minute of rest")
    at_most(meter.bill(knarr.restart), 50, "a restart")
    knarr.stop()
    at_most(meter.bill(knarr.restore), 1200, "a recovery")
    start = meter.bill(knarr.start)
    at_most(start.about("file"), 50, "the start after a recovery")
    downloads = [request.path for request in start.about("file") if request.downloaded]
    assert [path for path in downloads if "?versioning" not in path] == [], "the start after a recovery"


@metered()
def test_a_renamed_directory_costs_one_copy_for_each_file(knarr, meter):
    """The files share their lookups and deletions, but for a few. A directory's removal may take two attempts."""
    make_files(knarr.site.path("tree"), 100)
    knarr.load(knarr.site.path("tree"))
    meter.bill(knarr.start)
    bill = meter.bill(lambda: knarr.site.knarr("mv", "tree", "moved", "--wait")).about("file")
    assert len(bill.of("COPY")) == 100, str(bill)
    at_most(bill, 100 + 50 + (4 + 4) * 11, "100 files in 11 directories")
    assert bill.downloaded() == 0


@metered()
def test_the_start_after_a_recovery_repairs_a_removed_and_a_replaced_object(knarr, meter):
    """The comparison looks up no object, so only the scan after it can see these changes."""
    top = knarr.item["s3"]["prefix"] + "/default/resources/"
    knarr.start()
    for name in "removed", "replaced":
        knarr.site.write(name, "right", "--wait")
    knarr.stop()
    knarr.restore()
    assert meter.target.ask("DELETE", "/%s/%sremoved" % (meter.bucket, top))[0] == 204
    assert meter.target.ask("PUT", "/%s/%sreplaced" % (meter.bucket, top), body=b"wrong")[0] == 200
    knarr.start()
    until(lambda: "removed" in objects(meter.target, top) and content(meter.target, "replaced", top) == b"right", "the repair")
    assert content(meter.target, "removed", top) == b"right"


def test_the_scan_of_a_primary_looks_up_no_unchanged_object_but_sees_a_new_time(site):
    def lookups(code=0):
        return meter.bill(lambda: site.knarr("verify", code=code), 0).about("file").of("HEAD")

    with Ceph() as service, Meter(service) as meter:
        site.configure([], agfs={"backend": "s3", "s3": store(meter)["s3"]})
        site.start()
        make_files(site.path("tree"), 100)
        site.knarr("put", "-r", site.path("tree"), "tree")
        at_most(lookups(), 20, "a scan of new files")
        site.knarr("mv", "tree", "moved")
        lookups()  # learns the ETags of the copies
        at_most(lookups(), 20, "the second scan after a rename")

        time.sleep(2)  # a listing has whole seconds
        set_time(service, "openviking/default/resources/moved/d0/f0", 1)
        for _ in range(2):
            has(site.knarr("verify", code=1), "moved/d0/f0")


@contextlib.contextmanager
def with_second_server(site):
    """A second server is the bucket, so the story needs no other service."""
    os.mkdir(site.path("bucket"))
    with contextlib.closing(Site(site.programs, site.path("bucket"))) as other, Meter(Endpoint(other)) as meter:
        assert meter.target.ask("PUT", "/" + meter.bucket)[0] == 200
        knarr = Knarr(site, meter)
        knarr.start()
        yield knarr, meter


def test_an_overwrite_costs_four_writes_a_removal_two_and_a_rename_no_download(site):
    with with_second_server(site) as (knarr, meter):
        knarr.write()
        knarr.put_large()
        site.in_sync()
        for act, writes in (knarr.write, 2), (knarr.put_large, 1), (knarr.rename, 1), (knarr.remove, 0):
            bill = meter.bill(lambda act=act: (act(), site.in_sync()), 0.5)
            at_most(bill.about("file").of(*WRITES), writes, act.__name__)
            assert bill.about("file", "segment").downloaded() == 0, act.__name__
            if act != knarr.rename:  # the two rows of a rename may end far apart on a busy machine
                at_most(bill.about("segment"), 2, act.__name__)


def test_a_recovery_reads_only_16_large_files_at_once(site):
    """More would share the memory for reading ahead, and ask for smaller ranges. The bucket holds back all but the first pieces."""
    begun, continued, may_continue = set(), set(), threading.Event()

    def answer(method, path, ask):
        if method == "GET" and "/large" in path:
            (continued if path in begun else begun).add(path)
            if path in continued:
                may_continue.wait(TIMEOUT_SECONDS)
        return ask()

    with with_second_server(site) as (knarr, meter):
        for number in range(17):
            site.knarr("put", "-", "large%d" % number, stdin=bytes([number + 1]) * (8 * MIB + 1))
        site.in_sync()
        knarr.stop()
        lose_primary(site)
        meter.choose_fault = lambda method, path: lambda ask: answer(method, path, ask)
        recovery = site.start_client("recover")
        until(lambda: len(begun) == 17 and len(continued) >= 16, "all files have begun")
        time.sleep(2)  # for a request that must not come
        at_once = len(continued)
        may_continue.set()
        assert at_once == 16
        assert recovery.wait(TIMEOUT_SECONDS) == 0

"""A remedy costs no more than its fault, so the printed checks download no bucket without saying so."""

import os

from proxy import Proxy
from support import LeftOut, clocks, has, same
from support.buckets import content, store
from support.damage import PRIMARY, at, put, sync_and_restart
from support.health import begin, codes, disk, ends_ok, expect, follow

NAMES = ("a.jpg", "b.jpg", "c.jpg")


def fill(site, proxy, *items):
    begin(site, *items)
    for name in NAMES:
        put(site, name, name.encode())
    sync_and_restart(site)
    proxy.count()


def downloads(proxy):
    """Return the names of the files that were downloaded since the last call."""
    return {request.split("/")[-1] for request in proxy.count() if request.startswith("GET") and request.endswith(NAMES)}


def repair_as_advised(site, place):
    site.knarr("verify", code=1)
    follow(site, expect(site, "files_missing", place), "knarr verify --repair --on " + place)
    ends_ok(site)


def test_a_repair_downloads_only_the_files_that_it_needs(site, service):
    with Proxy(service) as proxy:
        fill(site, proxy, disk(site, "usb"), store(proxy))
        os.remove(at(site, "usb", "a.jpg"))
        repair_as_advised(site, "usb")
        service.ask("DELETE", "/%s/openviking/default/resources/b.jpg" % service.bucket)
        repair_as_advised(site, "store")
        same(content(service, "b.jpg"), b"b.jpg")
        has(site.knarr("verify", "--repair"), "store: not scanned: the content of the objects")
        same(downloads(proxy), set())

        for place in PRIMARY, "usb":
            os.remove(at(site, place, "c.jpg"))
        site.knarr("verify", "--repair")
        same(downloads(proxy), {"c.jpg"})
        site.knarr("verify", "--repair", "--content", "--on", "store")
        same(downloads(proxy), set(NAMES))


def test_the_check_of_a_disk_leaves_a_primary_in_a_bucket_alone(site, service):
    with Proxy(service) as proxy:
        site.primary = {"backend": "s3", "s3": store(proxy)["s3"]}
        fill(site, proxy, disk(site, "usb"))
        os.remove(at(site, "usb", "a.jpg"))
        repair_as_advised(site, "usb")
        site.knarr("verify", "--content", "--on", "usb")
        same(downloads(proxy), {"a.jpg"})


def test_the_overdue_scan_of_a_bucket_needs_no_download(site, service):
    """The clock stays within the 15 minutes that a signature allows."""
    if not clocks.LIBRARIES:
        raise LeftOut("needs libfaketime")
    with Proxy(service) as proxy:
        site.configure([store(proxy)], knarr={"scan_interval_s": 200})
        clocks.start(site, "+0")
        put(site, NAMES[0], b"a")
        ends_ok(site)
        site.knarr("backup", "pause", "store")
        clocks.set_clock(site, "+8m")
        remedy = expect(site, "scan_overdue", "store")
        site.knarr("backup", "resume", "store")
        follow(site, remedy, "knarr verify --repair --on store")
        assert site.status("store")["scanned_s"] and "scan_overdue" not in codes(site)
        same(downloads(proxy), set())

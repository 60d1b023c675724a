#!/usr/bin/python3
"""A server changes nothing in a backup's bucket ten seconds after another server has taken it."""

import os
import time

import paths  # noqa: F401
from s3_story import content, objects, store
from services import Ceph
from support import Site, main, same, until

FENCE_SECONDS = 10  # as promised in I13


def marker(service):
    return content(service, ".knarr-place", "openviking/")


def taken_over(site):
    with Ceph() as service:
        site.configure([store(service)])
        site.start()
        site.write("doc", "old", "--wait")
        site.in_sync()
        until(lambda: b"\nseq 1\n" in marker(service), "the marker has the change, so its next check is a minute away")
        os.mkdir(site.path("new"))
        new = Site(site.programs, site.path("new"))
        try:
            new.configure([store(service)])
            new.knarr("recover", "--from", "store", "--fence")
            taken = time.monotonic()
            new.start()
            new.write("doc", "from the new server", "--wait")
            new.in_sync()
        finally:
            new.close()
        before = objects(service, "openviking/")
        time.sleep(max(0, taken + FENCE_SECONDS - time.monotonic()))
        site.refused("write", "other", "--content", "from the old server", "--wait", "--timeout", "2")
        until(lambda: "server_replaced" in site.logged(), "the old server notices its successor")
        same(objects(service, "openviking/"), before)


if __name__ == "__main__":
    main([("an idle server reads the marker before its next change", taken_over)])

"""redirect_target - a bucket as the target of a redirect, with a count of its requests."""

import contextlib
import json
import os

from support import ROOT, Site, replace, same, scene
from support.buckets import objects
from support.costs import Meter
from support.encryption import configure
from support.redirects import await_released, extensions, files, rule
from support.s3_endpoint import Endpoint

KEPT = "openviking/.knarr-kept/"


def begin(site, *items, targets=("store",), is_encrypted=False):
    configure(site, *items, agfs={"redirects": [rule(extensions("zip"), *targets)]}, on=is_encrypted)
    site.start()


def write(site, contents):
    for name, content in contents.items():
        site.knarr("write", ROOT + name, "-", "--wait", stdin=content.encode())
    await_released(site, *files(site))


def kept(bucket):
    return sorted(name for name in objects(bucket.target, KEPT) if name)


def redirect_as_openviking(site, bucket, *names):
    for name in names:
        bucket.target.ask("PUT", "/%s/openviking/default/resources/%s" % (bucket.bucket, name), body=name.encode())
    os.makedirs(site.path("data/viking/default/resources"))
    replace(site.path("data/viking/default/resources/.redirect.json"),
            json.dumps({"version": 1, "entries": {name: {"targets": ["store"]} for name in names}}))


@scene
def in_bucket(site, is_encrypted=False):
    """A second server is the bucket, behind a Meter."""
    os.mkdir(site.path("bucket"))
    with contextlib.closing(Site(site.programs, site.path("bucket"))) as other, Meter(Endpoint(other)) as meter:
        same(meter.target.ask("PUT", "/" + meter.bucket)[0], 200)
        yield site, meter, is_encrypted

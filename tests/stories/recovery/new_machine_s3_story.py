#!/usr/bin/python3
"""`knarr recover --location` with a bucket of a real S3 service."""

import contextlib
import os
import signal
import time

import paths  # noqa: F401
from new_machine_story import RESOURCES, burn, configure, copy_key
from promote_region_story import Region
from promote_story import fill, serves_files
from services import Ceph
from support import content_of, has, main, same, tree, until
from versions_s3_story import VERSIONING, set_up
from versions_story import moment


def cloud(service, prefix, **more):
    return {"name": "cloud", "backend": "s3", "keep_days": 40, "s3": {
        "endpoint": service.url, "bucket": service.bucket, "prefix": prefix, "access_key": service.key,
        "secret_key": service.secret, **more}}


def recover(site, service, place, *words, secret=None, code=0):
    done = site.run("recover", "--location", place, "--access-key", service.key, *words, stdin=(secret or service.secret).encode() + b"\n")
    said = (done.stdout + done.stderr).decode()
    same((done.returncode, service.secret in said), (code, False), said)
    return said


def from_a_bucket(site):
    """The old settings have a variable for the secret, and escape other characters than the default."""
    with Ceph() as service:
        site.server_environment["OLD_SECRET"] = service.secret
        configure(site, cloud(service, "one", secret_key="$OLD_SECRET", normalize_encoding_chars="x"), encrypts=True)
        site.start()
        site.write("box", "content")
        site.in_sync()
        os.environ["OLD_SECRET"] = service.secret
        site.knarr("recover", "--to", "beside")
        del os.environ["OLD_SECRET"]
        same(tree(site.path("beside", RESOURCES)), {b"box": b"content"})
        key, url = copy_key(site), "%s/%s/one" % (service.url, service.bucket)
        burn(site, signal.SIGKILL)
        site.server_environment.clear()
        has(recover(site, service, url, "--key", key, secret="wrong", code=1), "Signature")
        has(recover(site, service, url + "x", "--key", key, code=1), "Is the prefix right?")
        objects = service.objects("one/")
        recover(site, service, "s3://%s/one" % service.bucket, "--s3-endpoint", service.url, "--key", key, "--to", "out")
        same((tree(site.path("out", RESOURCES)), service.objects("one/")), ({b"box": b"content"}, objects))
        has(recover(site, service, url, "--key", key), "versions for 40 days")
        site.start()
        site.write("new", "new", "--wait")
        same(site.knarr("cat", "box"), "content")
        site.knarr("verify", "--content")


def promoted(old):
    """The old server is only suspended, and wakes up after the promotion."""
    with Ceph() as service:
        configure(old, cloud(service, "three"), encrypts=True)
        old.start()
        fill(old)
        with contextlib.closing(Region(old, "none")) as region:
            with old.frozen():
                region.knarr(*region.command, "--location", "%s/%s/three" % (service.url, service.bucket), "--access-key", service.key,
                             "--yes", stdin=service.secret.encode() + b"\n")
                region.start()
                serves_files(region)
                region.write("a", "new")
            old.run("write", "a", "--content", "stale")
            until(lambda: "server_replaced" in old.logged(), "the old server meets the bucket")
            has(old.refused("write", "a", "--content", "stale"), "this server takes no changes")
            same(region.knarr("cat", "a"), "new")


def after_an_intruder(site):
    """The intruder has changed the files and the settings. The bucket's versions have the earlier kit."""
    with Ceph() as service:
        set_up(service, service.bucket, "versioning", VERSIONING)
        configure(site, cloud(service, "two"), encrypts=True)
        site.start()
        site.write("x", "mine")
        site.knarr("wait")
        key = copy_key(site)
        time.sleep(1)  # a bucket dates its versions in seconds
        before = moment(site)
        time.sleep(1)
        site.write("x", "ruined")
        site.knarr("config", "set", "knarr.notify_url", "http://127.0.0.1:9/intruder")
        site.knarr("key", "rotate")
        site.in_sync()
        burn(site)
        url = "%s/%s/two" % (service.url, service.bucket)
        has(recover(site, service, url, "--key", key, code=1), "recover with --at")
        recover(site, service, url, "--key", key, "--at", before, "--trust-kit")
        assert b"intruder" not in content_of(site.conf)
        site.start()
        same(site.knarr("cat", "x"), "mine")
        site.write("y", "y", "--wait")


if __name__ == "__main__":
    main([("a bucket, its credentials and the key are enough", from_a_bucket),
          ("a bucket becomes the primary of a new machine, and stops the old server", promoted),
          ("a versioned bucket gives the settings from before an attack", after_an_intruder)])

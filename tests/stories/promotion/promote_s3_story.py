#!/usr/bin/python3
"""Promotions from and to buckets. All sentences share one Ceph, and each has a bucket of its own."""

import contextlib
import itertools
import json
import os
import shutil
import signal

import paths  # noqa: F401
import attributes_story
import encryption_story
import way_back_story as way_back
from promote_story import FILES, backups, fill, is_healthy, serves_files
from proxy import Proxy
from s3_story import content, store
from services import Ceph
from support import Site, backup, content_of, has, main, same, until
from versions_s3_story import VERSIONING, set_up

DISK, BUCKET = "a disk", "a bucket"
NUMBERS = itertools.count()
EXPIRY = ("<LifecycleConfiguration><Rule><ID>tidy</ID><Filter><Prefix>new/</Prefix></Filter><Status>Enabled</Status>"
          "<Expiration><Days>30</Days></Expiration></Rule></LifecycleConfiguration>")


class Store(Proxy):
    """A new bucket behind a proxy. `requests` lists what has been asked, as "METHOD key"."""

    def __init__(self, service):
        service.bucket = "promotion-%d" % next(NUMBERS)
        same(service.ask("PUT", "/" + service.bucket)[0], 200)
        super().__init__(service)
        self.requests = []
        self.choose_fault = self.note

    def note(self, method, path):
        self.requests.append("%s %s" % (method, path[len(self.bucket) + 2:] if "list-type" not in path else path))

    def changes_of_files(self):
        return [request for request in self.requests
                if request.split()[0] not in ("GET", "HEAD") and "/default/" in request and not request.endswith("/")]

    def has_lease(self, prefix):
        return ".knarr-lease" in self.target.objects(prefix + "/")


def configure(site, bucket, old=DISK, new=BUCKET, is_encrypted=False, **more):
    """The primary is at "old", and its only backup is "new"."""
    item = store(bucket, "new", "new", keep_days=7, **more) if new == BUCKET else backup("new", site.path("new"), keep_days=7)
    agfs = {"backend": "s3", "s3": store(bucket, prefix="old")["s3"]} if old == BUCKET else {}
    if is_encrypted:
        encryption_story.configure(site, item, agfs=agfs)
    else:
        site.configure([item], agfs=agfs)


def identities(site, bucket, kind, place):
    """Return what changes if a file is written again."""
    if kind == BUCKET:
        return [found for found in bucket.target.listed(place + "/default/resources/") if found[0] in FILES]
    return [os.stat(site.path({"old": "data/viking"}.get(place, place), "default/resources", name)).st_ino for name in FILES]


def lose_primary(site, bucket):
    """Lose the machine, after a manifest has all rows. A primary in a bucket is gone, too."""
    until(lambda: site.status("new")["pending"] == 0 and site.run("drill").returncode == 0, "the manifest is complete")
    site.stop(signal.SIGKILL)
    shutil.rmtree(site.path("data"))
    for key in bucket.target.objects("old/"):
        bucket.target.ask("DELETE", "/%s/old/%s" % (bucket.bucket, key))


def planned(old, new, is_encrypted):
    def story(site, bucket):
        configure(site, bucket, old, new, is_encrypted)
        site.start()
        fill(site)
        for name in "typed", "renamed":
            attributes_story.write(site, name, b"x", attributes_story.attributes_for(name))
        site.knarr("mv", "renamed", "dir/renamed", "--wait")
        site.in_sync()
        before = identities(site, bucket, old, "old"), identities(site, bucket, new, "new")
        bucket.requests.clear()
        for name, primary in ("new", "new"), ("former-primary", "old"):
            site.knarr("promote", name, "--yes")
            same(backups(site), ["former-primary"])
            same((bucket.has_lease("old"), bucket.has_lease("new")), (primary == "old" and old == BUCKET, primary == "new" and new == BUCKET))
            serves_files(site)
            way_back.is_clean(site)
        same(bucket.changes_of_files(), [])
        same((identities(site, bucket, old, "old"), identities(site, bucket, new, "new")), before)
        site.write("later", "x", "--wait")
        site.knarr("drill")
    return story


def after_a_loss(old, new, is_encrypted):
    def story(site, bucket):
        configure(site, bucket, old, new, is_encrypted)
        site.start()
        fill(site)
        lose_primary(site, bucket)
        before = identities(site, bucket, new, "new")
        bucket.requests.clear()
        site.knarr("promote", "new", "--yes")
        same([request for request in bucket.requests if "/default/" in request], [], "no request for a file")
        site.start()
        serves_files(site)
        has(site.knarr("ls", "viking://resources"), "hollow")
        site.knarr("backup", "add", "next", site.path("next"))
        is_healthy(site)
        same((bucket.changes_of_files(), identities(site, bucket, new, "new")), ([], before))
        same(bucket.has_lease("new"), new == BUCKET)
        site.write("later", "x")
    return story


@contextlib.contextmanager
def site_below(site, name):
    os.mkdir(site.path(name))
    with contextlib.closing(Site(site.programs, site.path(name))) as other:
        yield other


def does_not_grow(count_requests):
    """Compare 2 directories of 2 files with 60 of them. The margin is for leases and other timers."""
    def story(site, bucket):
        counts = []
        for directories in 2, 60:
            with site_below(site, str(directories)) as other, Store(bucket.target) as fresh:
                configure(other, fresh, BUCKET, BUCKET)
                other.start()
                for number in range(2 * directories):
                    os.makedirs(other.path("tree/%d" % (number // 2)), exist_ok=True)
                    with open(other.path("tree/%d/%d" % (number // 2, number)), "w") as file:
                        file.write(str(number))
                other.knarr("put", "-r", other.path("tree"), "tree")
                other.in_sync()
                counts.append(count_requests(other, fresh))
        assert counts[1] <= counts[0] + 30, counts
    return story


def requests_of_pause(site, bucket):
    """The last trial of a rename precedes the pause. The comparison of the old primary delays no client."""
    site.knarr("promote", "new", "--yes")
    requests = list(bucket.requests)
    pause = requests[max(i for i, request in enumerate(requests) if "probe" in request):]
    fence = pause.index("PUT old/.knarr-place")
    return fence + sum("old/" not in request and "old%2F" not in request for request in pause[fence:])


def requests_of_takeover(site, bucket):
    """A scan of the content follows the start, so the proxy holds its first read of a file."""
    lose_primary(site, bucket)
    bucket.requests.clear()
    site.knarr("promote", "new", "--yes")
    count = sum(".knarr-manifest/" not in request for request in bucket.requests)
    bucket.requests.clear()
    bucket.choose_fault = lambda method, path: "refuse" if "/tree/" in path or "tree%2F" in path else bucket.note(method, path)
    site.start()
    site.write("first", "x")
    return count + len(bucket.requests)


def outdated_manifest(is_versioned, is_encrypted):
    def story(site, bucket):
        if is_versioned:
            set_up(bucket.target, bucket.bucket, "versioning", VERSIONING)
        configure(site, bucket, is_encrypted=is_encrypted)
        before, during = way_back.outdate_manifest(site)
        bucket.choose_fault = lambda method, path: "refuse"
        site.start()
        way_back.overtake(site)
        bucket.requests.clear()
        bucket.choose_fault = bucket.note
        way_back.is_clean(site)
        changes = {(request.split()[0], request.split("/resources/")[1]) for request in bucket.changes_of_files()}
        removed_as_primary = {("DELETE", name) for name in ("brief", "d", "d/removed", "renamed")}  # the tombstones come again
        same(changes - removed_as_primary, {("PUT", "busy"), ("PUT", "late"), ("PUT", "added"), ("DELETE", "doomed")})
        way_back.has_honest_history(site, before, during)
        same(site.stop(), 0)
        shutil.rmtree(site.path("data"))
        site.knarr("recover")
        site.start()
        way_back.serves(site, way_back.AT_LAST)
    return story


def first_time(site, bucket):
    """Only a request shows what an unlisted path has."""
    configure(site, bucket, BUCKET, DISK)
    site.start()
    way_back.put(site, {**way_back.AS_PRIMARY, "was-directory/a": b"a", "was-file": b"b"})
    way_back.promote_and_stop(site, "new")
    bucket.choose_fault = lambda method, path: "refuse"
    site.start()
    way_back.overtake(site)
    site.knarr("rm", "-r", "was-directory", "was-file")
    way_back.put(site, {"was-directory": b"c", "was-file/a": b"d"})
    bucket.choose_fault = bucket.note
    way_back.is_clean(site)
    same(set(bucket.target.objects("old/default/resources/")), {"", *way_back.AT_LAST, "was-directory", "was-file/", "was-file/a"})


def old_server(old, bucket):
    configure(old, bucket)
    old.start()
    fill(old)
    with site_below(old, "region") as site:
        configure(site, bucket)
        site.knarr("promote", "new", "--yes")
        site.start()
        site.write("a", "from the new server")
        same(site.stop(), 0)
    bucket.requests.clear()
    old.refused("write", "a", "--content", "stale", "--wait", "--timeout", "2")
    until(lambda: "server_replaced" in old.logged(), "the old server meets the new primary")
    has(old.refused("write", "b", "--content", "stale"), "this server takes no changes")
    same(old.stop(), 0)
    same([request for request in bucket.requests if request.split()[0] not in ("GET", "HEAD")], [])
    same(content(bucket.target, "a", "new/default/resources/"), b"from the new server")


def refusals(site, bucket):
    def refused(*parts):
        before = content_of(site.conf)
        has(site.refused("promote", "new", "--yes"), *parts)
        same(content_of(site.conf), before)

    configure(site, bucket)
    site.start()
    fill(site)
    set_up(bucket.target, bucket.bucket, "lifecycle", EXPIRY)
    refused("Remove that rule")
    same(site.stop(), 0)
    shutil.rmtree(site.path("data"))
    marker = content(bucket.target, ".knarr-place", "new/")
    refused("Remove that rule")
    for setting, value, words in (("directory_marker_mode", "none", "directory markers"), ("loses_metadata", True, "no metadata"),
                                  ("storage_class", "GLACIER", "storage class GLACIER")):
        configure(site, bucket, s3={setting: value})
        refused(words, "knarr recover")
    same(content(bucket.target, ".knarr-place", "new/"), marker)


def variables(site, bucket):
    configure(site, bucket, BUCKET, BUCKET)
    site.write_conf(content_of(site.conf).decode().replace(json.dumps(bucket.secret), '"${STORY_SECRET}"'))
    os.environ["STORY_SECRET"] = bucket.secret
    site.start()
    fill(site)
    for name in "new", "former-primary":
        site.knarr("promote", name, "--yes")
        text = content_of(site.conf).decode()
        same((text.count("${STORY_SECRET}"), bucket.secret in text), (2, False))
    is_healthy(site)


def in_every_direction(sentence, story):
    """The story `promote` has the way from disk to disk."""
    return [("%s, from %s to %s, %s" % (sentence, old, new, "encrypted" if is_encrypted else "plain"), story(old, new, is_encrypted))
            for old, new in ((DISK, BUCKET), (BUCKET, DISK), (BUCKET, BUCKET)) for is_encrypted in (False, True)]


STORIES = [*in_every_direction("no content moves, there and back", planned),
           *in_every_direction("no file is touched after a loss", after_a_loss),
           ("the pause has no request for each file", does_not_grow(requests_of_pause)),
           ("a takeover has no request for each file or directory", does_not_grow(requests_of_takeover)),
           ("an outdated manifest in a bucket causes no alarm", outdated_manifest(False, False)),
           ("the same with versioning and encryption", outdated_manifest(True, True)),
           ("clients may overtake the first comparison of a bucket", first_time),
           ("the old server never changes the promoted bucket", old_server),
           ("a bucket that cannot be a primary is refused", refusals),
           ("a secret in a variable stays there", variables)]


def with_bucket(service, story):
    def run(site):
        with Store(service) as bucket:
            story(site, bucket)
    return run


if __name__ == "__main__":
    with Ceph() as ceph:
        main([(sentence, with_bucket(ceph, story)) for sentence, story in STORIES])

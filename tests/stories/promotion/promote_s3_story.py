"""Promotions from and to buckets. All stories share one Ceph, and each has a bucket of its own."""

import contextlib
import itertools
import json
import os
import re
import shutil
import signal

import pytest

from proxy import Proxy
from services import Ceph
from support import Site, attributes, backup, content_of, encryption, former_primary, has, new_machine, until
from support.buckets import VERSIONING, content, set_up, store
from support.promotion import FILES, backups, fill, is_healthy, make_past, restores_past, serves_files, shows_past

DISK, BUCKET = "a disk", "a bucket"
NUMBERS = itertools.count()
EXPIRY = ("<LifecycleConfiguration><Rule><ID>tidy</ID><Filter><Prefix>new/</Prefix></Filter><Status>Enabled</Status>"
          "<Expiration><Days>30</Days></Expiration></Rule></LifecycleConfiguration>")


class Store(Proxy):
    """A new bucket behind a proxy. `requests` lists what has been asked, as "METHOD key"."""

    def __init__(self, service):
        service.bucket = "promotion-%d" % next(NUMBERS)
        assert service.ask("PUT", "/" + service.bucket)[0] == 200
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


@pytest.fixture(scope="module")
def ceph():
    with Ceph() as service:
        yield service


@pytest.fixture
def bucket(site, ceph):
    with Store(ceph) as store:
        yield store


def in_every_direction(test):
    """promote_story.py tests the way from disk to disk."""
    directions = pytest.mark.parametrize("old, new", [(DISK, BUCKET), (BUCKET, DISK), (BUCKET, BUCKET)])
    forms = pytest.mark.parametrize("is_encrypted", [False, True], ids=["plain", "encrypted"])
    return directions(forms(test))


def configure(site, bucket, old=DISK, new=BUCKET, is_encrypted=False, **more):
    """The primary is at "old", and its only backup is "new"."""
    item = store(bucket, "new", "new", keep_days=7, **more) if new == BUCKET else backup("new", site.path("new"), keep_days=7)
    agfs = {"backend": "s3", "s3": store(bucket, prefix="old")["s3"]} if old == BUCKET else {}
    if is_encrypted:
        encryption.configure(site, item, agfs=agfs)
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


@in_every_direction
def test_no_content_moves_there_and_back(site, bucket, old, new, is_encrypted):
    configure(site, bucket, old, new, is_encrypted)
    site.start()
    fill(site)
    for name in "typed", "renamed":
        attributes.write(site, name, b"x", attributes.attributes_for(name))
    site.knarr("mv", "renamed", "dir/renamed", "--wait")
    site.in_sync()
    before = identities(site, bucket, old, "old"), identities(site, bucket, new, "new")
    bucket.requests.clear()
    for name, primary in ("new", "new"), ("former-primary", "old"):
        site.knarr("promote", name, "--yes")
        assert backups(site) == ["former-primary"]
        assert (bucket.has_lease("old"), bucket.has_lease("new")) == (primary == "old" and old == BUCKET, primary == "new" and new == BUCKET)
        serves_files(site)
        former_primary.is_clean(site)
    assert bucket.changes_of_files() == []
    assert (identities(site, bucket, old, "old"), identities(site, bucket, new, "new")) == before
    site.write("later", "x", "--wait")
    site.knarr("drill")


@in_every_direction
def test_no_file_is_touched_after_a_loss(site, bucket, old, new, is_encrypted):
    configure(site, bucket, old, new, is_encrypted)
    site.start()
    fill(site)
    lose_primary(site, bucket)
    before = identities(site, bucket, new, "new")
    bucket.requests.clear()
    site.knarr("promote", "new", "--yes")
    assert [request for request in bucket.requests if "/default/" in request] == [], "no request for a file"
    site.start()
    serves_files(site)
    has(site.knarr("ls", "viking://resources"), "hollow")
    site.knarr("backup", "add", "next", site.path("next"))
    is_healthy(site)
    assert (bucket.changes_of_files(), identities(site, bucket, new, "new")) == ([], before)
    assert bucket.has_lease("new") == (new == BUCKET)
    site.write("later", "x")


@pytest.mark.parametrize("is_versioned, is_encrypted, is_planned", [(False, False, True), (False, True, False), (True, False, False), (True, True, True)])
def test_a_promoted_bucket_serves_its_versions(site, bucket, is_versioned, is_encrypted, is_planned):
    if is_versioned:
        set_up(bucket.target, bucket.bucket, "versioning", VERSIONING)
    configure(site, bucket, is_encrypted=is_encrypted)
    site.start()
    before = make_past(site)
    if not is_planned:
        lose_primary(site, bucket)
    site.knarr("promote", "new", "--yes")
    if not is_planned:
        site.start()
    shows_past(site, before)
    restores_past(site, before)
    if not is_planned:
        site.knarr("backup", "prune", "primary", "--yes")  # what the restore has set aside
    has(site.knarr("backup", "prune", "primary", "--yes"), "of history")
    site.refused("cat", "letter", "--at", before, "--from", "primary")


@pytest.mark.parametrize("is_encrypted", [False, True], ids=["plain", "encrypted"])
def test_a_primary_in_a_bucket_survives_its_machine(site, bucket, is_encrypted):
    item = store(bucket, "new", "new")
    new_machine.configure(site, item, encrypts=is_encrypted)
    site.start()
    fill(site)
    site.knarr("promote", "new", "--yes")
    site.write("later?", "x")
    s3 = item["s3"]
    words = ("recover", "--location", "s3://%s/new" % s3["bucket"], "--s3-endpoint", s3["endpoint"], "--region", s3["region"],
             "--access-key", s3["access_key"], "--key", new_machine.copy_key(site))
    new_machine.burn(site)
    bucket.requests.clear()
    site.knarr(*words, "--to", "out", stdin=s3["secret_key"].encode())
    assert content_of(site.path("out/default/resources/later?")) == b"x"
    assert {request.split()[0] for request in bucket.requests} <= {"GET", "HEAD"}
    site.knarr(*words, stdin=s3["secret_key"].encode())
    site.start()
    serves_files(site)
    assert (site.knarr("cat", "later?"), bucket.changes_of_files()) == ("x", [])


@contextlib.contextmanager
def site_below(site, name):
    os.mkdir(site.path(name))
    with contextlib.closing(Site(site.programs, site.path(name))) as other:
        yield other


def does_not_grow(site, bucket, count_requests):
    """Compare 2 directories of 2 files with 60 of them. The margin is for leases and other timers."""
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


def test_the_pause_has_no_request_for_each_file(site, bucket):
    does_not_grow(site, bucket, requests_of_pause)


def test_a_takeover_has_no_request_for_each_file_or_directory(site, bucket):
    does_not_grow(site, bucket, requests_of_takeover)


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


def outdated_manifest(site, bucket, is_versioned, is_encrypted):
    if is_versioned:
        set_up(bucket.target, bucket.bucket, "versioning", VERSIONING)
    configure(site, bucket, is_encrypted=is_encrypted)
    before, during = former_primary.outdate_manifest(site)
    bucket.choose_fault = lambda method, path: "refuse"
    site.start()
    former_primary.overtake(site)
    bucket.requests.clear()
    bucket.choose_fault = bucket.note
    former_primary.is_clean(site)
    changes = {(request.split()[0], request.split("/resources/")[1]) for request in bucket.changes_of_files()}
    removed_as_primary = {("DELETE", name) for name in ("brief", "d", "d/removed", "renamed")}  # the tombstones come again
    assert changes - removed_as_primary == {("PUT", "busy"), ("PUT", "late"), ("PUT", "added"), ("DELETE", "doomed")}
    former_primary.has_honest_history(site, before, during)
    assert site.stop() == 0
    shutil.rmtree(site.path("data"))
    site.knarr("recover")
    site.start()
    former_primary.serves(site, former_primary.AT_LAST)


def test_an_outdated_manifest_in_a_bucket_causes_no_alarm(site, bucket):
    outdated_manifest(site, bucket, False, False)


def test_an_outdated_manifest_in_a_versioned_and_encrypted_bucket_causes_no_alarm(site, bucket):
    outdated_manifest(site, bucket, True, True)


def test_clients_may_overtake_the_first_comparison_of_a_bucket(site, bucket):
    """Only a request shows what an unlisted path has."""
    configure(site, bucket, BUCKET, DISK)
    site.start()
    former_primary.put(site, {**former_primary.AS_PRIMARY, "was-directory/a": b"a", "was-file": b"b"})
    former_primary.promote_and_stop(site, "new")
    bucket.choose_fault = lambda method, path: "refuse"
    site.start()
    former_primary.overtake(site)
    site.knarr("rm", "-r", "was-directory", "was-file")
    former_primary.put(site, {"was-directory": b"c", "was-file/a": b"d"})
    bucket.choose_fault = bucket.note
    former_primary.is_clean(site)
    assert set(bucket.target.objects("old/default/resources/")) == {"", *former_primary.AT_LAST, "was-directory", "was-file/", "was-file/a"}


def test_the_old_server_never_changes_the_promoted_bucket(old, bucket):
    configure(old, bucket)
    old.start()
    fill(old)
    with site_below(old, "region") as site:
        configure(site, bucket)
        site.knarr("promote", "new", "--yes")
        site.start()
        site.write("a", "from the new server")
        assert site.stop() == 0
    bucket.requests.clear()
    old.refused("write", "a", "--content", "stale", "--wait", "--timeout", "2")
    until(lambda: "server_replaced" in old.logged(), "the old server meets the new primary")
    has(old.refused("write", "b", "--content", "stale"), "this server takes no changes")
    assert old.stop() == 0
    assert [request for request in bucket.requests if request.split()[0] not in ("GET", "HEAD")] == []
    assert content(bucket.target, "a", "new/default/resources/") == b"from the new server"


def test_a_bucket_that_cannot_be_a_primary_is_refused(site, bucket):
    def refused(*parts):
        before = content_of(site.conf)
        has(site.refused("promote", "new", "--yes"), *parts)
        assert content_of(site.conf) == before

    configure(site, bucket)
    site.start()
    fill(site)
    set_up(bucket.target, bucket.bucket, "lifecycle", EXPIRY)
    refused("Remove that rule")
    assert site.stop() == 0
    shutil.rmtree(site.path("data"))
    marker = content(bucket.target, ".knarr-place", "new/")
    refused("Remove that rule")
    for setting, value, words in (("directory_marker_mode", "none", "directory markers"), ("loses_metadata", True, "no metadata"),
                                  ("storage_class", "GLACIER", "storage class GLACIER")):
        configure(site, bucket, s3={setting: value})
        refused(words, "knarr recover")
    assert content(bucket.target, ".knarr-place", "new/") == marker


def test_a_secret_in_a_variable_stays_there(site, bucket):
    configure(site, bucket, BUCKET, BUCKET)
    site.write_conf(content_of(site.conf).decode().replace(json.dumps(bucket.secret), '"${STORY_SECRET}"'))
    os.environ["STORY_SECRET"] = bucket.secret
    site.start()
    fill(site)
    for name in "new", "former-primary":
        site.knarr("promote", name, "--yes")
        text = content_of(site.conf).decode()
        assert (text.count("${STORY_SECRET}"), bucket.secret in text) == (2, False)
    is_healthy(site)


def test_a_fresher_bucket_that_the_promotion_did_not_see_is_not_set_back(site, bucket):
    site.configure([backup("usb", site.path("usb")), store(bucket, "cloud", "cloud")])
    site.start()
    site.write("a", "old")
    site.in_sync()
    site.knarr("backup", "pause", "usb")
    site.write("a", "new", "--acks", "1")
    site.stop(signal.SIGKILL)
    shutil.rmtree(site.path("data"))
    bucket.choose_fault = lambda method, path: "cut"
    site.knarr("promote", "usb", "--without", "cloud", "--yes")
    bucket.choose_fault = bucket.note
    site.start()
    until(lambda: "knarr recover --from cloud" in site.knarr("status"), "the advice")
    assert site.stop() == 0
    site.knarr("recover", "--from", "cloud")
    site.start()
    assert site.knarr("cat", "a") == "new"
    is_healthy(site)


def test_the_last_writes_of_a_lost_primary_in_a_bucket_are_rescued(site, bucket):
    configure(site, bucket, old=BUCKET, new=DISK, is_encrypted=True)
    site.start()
    fill(site)
    site.knarr("backup", "pause", "new")
    for name in "a", "last":
        site.write(name, "late")
    site.stop(signal.SIGKILL)  # the bucket has each answered write, so we need no journal
    shutil.rmtree(site.path("data"))
    encryption.configure(site, *site.items)
    site.knarr("recover")
    encryption.configure(site, *site.items, store(bucket, "old", "old"))
    site.knarr("backup", "accept", "old")
    site.start()
    site.in_sync()
    site.knarr("backup", "rescue", "old", "out")
    assert [content_of(file.path) for file in os.scandir(site.path("out/default/resources"))] == [b"late"] * 2
    is_healthy(site)


def test_a_file_that_no_listing_shows_survives_the_promotion(site, bucket):
    def hide(ask):
        status, _, body = ask()
        return status, [], re.sub(rb"<Contents><Key>[^<]*large</Key>.*?</Contents>", b"", body)

    configure(site, bucket)
    site.start()
    fill(site)
    site.stop(signal.SIGKILL)
    shutil.rmtree(site.path("data"))
    bucket.choose_fault = lambda method, path: hide if "list-type" in path else None
    site.knarr("promote", "new", "--yes")
    site.start()
    serves_files(site)


def hide_like_minio(method, path):
    """Leave out all files in "notes", as MinIO does if a file once had that name."""
    def answer(ask):
        if re.search(r"=[^&]*notes%2F[^&]", path):  # one of the many searches by prefix
            return 200, [("Server", "MinIO")], b"<ListBucketResult></ListBucketResult>"
        status, _, body = ask()
        if method == "HEAD":
            return status, [("x-amz-delete-marker", "true")], body
        return status, [("Server", "MinIO")], re.sub(rb"<Contents><Key>[^<]*notes(/|%2F)[^<]+</Key>.*?</Contents>", b"", body)

    return answer if "list-type" in path or (method == "HEAD" and path.endswith("/notes")) else None


def test_a_backup_names_the_files_that_a_surviving_primary_cannot_list(site, bucket):
    item = store(bucket, "new", "new")
    new_machine.configure(site, item, backup("usb", site.path("usb")), encrypts=True)
    site.start()
    site.write("listed", "x")
    site.write("notes/.é", "hidden", "--wait")
    site.knarr("promote", "new", "--yes")
    site.knarr("backup", "remove", "former-primary", "--force")
    site.in_sync()
    s3, key = item["s3"], new_machine.copy_key(site)
    new_machine.burn(site)
    bucket.choose_fault = hide_like_minio
    for more in ("--to", "out"), ():
        done = site.run("recover", "--location", "s3://%s/new" % s3["bucket"], "--s3-endpoint", s3["endpoint"], "--region", s3["region"],
                        "--access-key", s3["access_key"], "--key", key, *more, stdin=s3["secret_key"].encode())
        has((done.stdout + done.stderr).decode(), "partial (1)", "viking://resources/notes")
        assert done.returncode == 1
    site.knarr("recover", "--location", site.path("usb"), "--key", key)
    site.start()
    assert site.knarr("cat", "notes/.é") == "hidden"
    is_healthy(site)


def test_a_recovery_names_the_directory_that_may_hide_a_file_without_a_backup(site, bucket):
    site.configure([backup("usb", site.path("usb"))], agfs={"backend": "s3", "s3": store(bucket, prefix="old")["s3"]})
    site.start()
    site.write("listed", "x", "--wait")
    site.knarr("backup", "pause", "usb")
    site.write("notes/.é", "hidden")
    assert site.stop() == 0
    shutil.rmtree(site.path("data"))
    bucket.choose_fault = hide_like_minio
    has(site.knarr("recover"), "hidden (1)", "viking://resources/notes")


def test_a_file_whose_first_hash_arrives_during_a_read_is_not_damaged(site, bucket):
    reads = []

    def overtake(ask):
        """The first read is for the hash, and the second is the client's."""
        reads.append(ask)
        if reads[0] is ask:
            until(lambda: len(reads) > 1, "the client reads")
        else:
            until(lambda: " hashed " in site.logged(), "the file has its hash")
        return ask()

    site.configure([], agfs={"backend": "s3", "s3": store(bucket, prefix="old")["s3"]})
    site.start()
    with open(site.path("aged"), "w") as file:
        file.write("intact")
    os.utime(file.name, (1e9, 1e9))  # the listing has another time
    site.knarr("put", "aged", "aged")
    assert site.stop() == 0
    shutil.rmtree(site.path("data"))
    site.knarr("recover")
    bucket.choose_fault = lambda method, path: overtake if method == "GET" and path.endswith("/aged") else None
    site.start()
    assert site.knarr("cat", "aged") == "intact"
    assert "repairing" not in site.logged()

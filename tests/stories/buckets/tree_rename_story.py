"""A backup in a bucket follows the rename of a directory with one copy for each file, and shares the other requests."""

import collections
import os
import re

import pytest

from hosted import Hosted, Refusal
from support import same
from support.buckets import store

FILES = "openviking/default/resources/"
CONTENTS = {"d%d/f%03d" % (number // 50, number): os.urandom(100) for number in range(200)}


@pytest.fixture
def s3():
    with Hosted() as service:
        yield service


def fill(site, s3, count=None):
    for name, data in list(CONTENTS.items())[:count]:
        os.makedirs(os.path.dirname(site.path("tree", name)), exist_ok=True)
        with open(site.path("tree", name), "wb") as file:
            file.write(data)
    site.configure([store(s3)])
    site.start()
    site.in_sync()
    site.knarr("put", "-r", "tree", "viking://resources/tree", "--wait")


def present(s3, prefix):
    """Return the current versions of the objects below a prefix, without the directories' markers."""
    return {key.removeprefix(prefix): versions[-1] for key, versions in list(s3.history.items())
            if key.startswith(prefix) and not key.endswith("/") and versions and versions[-1].data is not None}


def labels_in(s3, directory):
    return {name: version.labels | {"x-amz-meta-knarr-seq": "any"} for name, version in present(s3, FILES + directory).items()}


def kind_of(request):
    return "COPY" if "x-amz-copy-source" in request.headers else "LIST" if "list-type" in request.query else request.method


def rename(site, s3):
    """Rename the tree, check the result, and return the requests."""
    s3.requests.clear()
    site.knarr("mv", "tree", "moved")
    site.in_sync()
    moved = present(s3, FILES + "moved/")
    same({name: moved[name].data for name in CONTENTS}, CONTENTS)
    same([key for key, versions in s3.history.items() if key.startswith(FILES + "tree/") and versions and versions[-1].data is not None], [])
    return [request for request in s3.requests if ".knarr-" not in request.key]


def test_a_rename_costs_little_more_than_a_copy_for_each_file(site, s3):
    fill(site, s3)
    labels = labels_in(s3, "tree/")
    requests = rename(site, s3)
    same(labels_in(s3, "moved/"), labels)
    counts = collections.Counter(map(kind_of, requests))
    same(counts["COPY"], len(CONTENTS))
    assert len(requests) <= 1.6 * len(CONTENTS), counts
    assert all("x-amz-copy-source-if-match" in request.headers for request in requests if kind_of(request) == "COPY")


def test_a_shared_deletion_names_the_objects_that_it_expects(site, s3):
    """So a late attempt leaves a newer object alone."""
    fill(site, s3)
    etags = {FILES + "tree/" + name: version.etag.strip('"') for name, version in present(s3, FILES + "tree/").items()}
    seen = []
    s3.refuse = seen.append  # only here do the requests have their bodies
    rename(site, s3)
    bodies = b"".join(request.body for request in seen if "delete" in request.query).decode()
    named = {key: etag for key, etag in re.findall(r'<Key>([^<]*)</Key>(?:<ETag>"(\w+)"</ETag>)?', bodies) if key in etags}
    unnamed = [key for key in named if named[key] != etags[key]]
    assert len(named) > len(CONTENTS) // 2 and len(unnamed) < 10, unnamed  # two keys may share a slot in the table of ETags


def test_a_rename_of_many_files_neither_destroys_nor_copies_a_foreign_object(site, s3):
    fill(site, s3)
    in_the_way = {name: b"in the way of " + name.encode() for name in list(CONTENTS)[9::38]}
    for name, data in in_the_way.items():
        s3.ask("PUT", "/%s/%smoved/%s" % (s3.bucket, FILES, name), body=data)
    for name in list(CONTENTS)[20::30]:
        s3.ask("PUT", "/%s/%stree/%s" % (s3.bucket, FILES, name), body=bytes(100))
    rename(site, s3)
    assert set(in_the_way.values()) <= {version.data for version in present(s3, "openviking/").values()}


@pytest.mark.parametrize("word, status", [("delete", 501), ("delete", 400), ("start-after", 400)])
def test_a_service_that_refuses_shared_requests_gets_single_ones(site, s3, word, status):
    def refuse(request):
        if word in request.query:
            raise Refusal(status, "NotImplemented" if status == 501 else "InvalidRequest")

    fill(site, s3)
    s3.refuse = refuse
    rename(site, s3)


def test_a_versioned_bucket_keeps_the_versions_of_a_renamed_directory(site):
    with Hosted("versioned") as s3:
        fill(site, s3)
        rename(site, s3)
        for name, data in CONTENTS.items():
            same([version.data for version in s3.history[FILES + "tree/" + name]], [data, None])


@pytest.mark.slow
def test_a_name_that_comes_back_outlives_a_shared_deletion_that_arrives_late(site, s3):
    """This service ignores the ETags in such a request, so the backup must watch each of the keys."""
    late = []

    def lose_first(request):
        if "delete" in request.query and not late:
            late.append(request)
            raise Refusal(504, "GatewayTimeout")

    def deliver(request):
        if late[0] and request.method == "PUT" and request.key == key:
            late.append(None)
        elif len(late) > 1 and late[0]:
            s3.on_bucket(late[0])
            late[0] = None

    fill(site, s3, count=50)
    s3.refuse = lose_first
    site.knarr("backup", "pause", "store")
    site.knarr("mv", "tree", "moved")
    site.write("tree/d0/stays", "or the removal of the directory would outlast the watch")
    site.knarr("backup", "resume", "store")
    site.in_sync()
    key = [key for key in re.findall("<Key>(.*?)</Key>", late[0].body.decode()) if "/f0" in key][-1]
    s3.refuse = deliver
    site.write(key.removeprefix(FILES), "newer", "--wait")
    assert late[0] is None and s3.find(key).data == b"newer"

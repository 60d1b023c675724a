"""A region answers the reads that it is sure of, and passes everything else on to the server."""

import hashlib
import itertools
import json
import os
import random
import signal
import subprocess
import sys
import threading

import pytest

from support import MIB, LeftOut, content_of, s3_api, same, until
from support.region import Home, damage
from support.s3_api import ALL
from support.site import REVISION

OWN_HEADERS = {"date", "x-amz-request-id", "x-knarr-source"}


def told(reply):
    return reply.status, reply.body, {name.lower(): value for name, value in reply.headers.items() if name.lower() not in OWN_HEADERS}


def passed_on(region, act):
    """The answer, after checking that it has cost exactly one far request."""
    before = len(region.far.requests)
    reply = act()
    same(len(region.far.requests) - before, 1, region.far.requests[before:])
    return reply


def begin_outage(region):
    region.cut()
    until(lambda: "x-knarr-stale-ms" in region.client().ask("HEAD", "/photos/other").headers, "the outage")


def copy_of(region, key):
    return os.path.join(region.place, "default/buckets/photos", key)


# ---- R1: local answers ---------------------------------------------------------------------------

@pytest.mark.parametrize("encrypts", [False, True])
def test_a_region_gives_the_answers_of_the_server_without_a_far_request(site, encrypts):
    home = Home(site, top=s3_api.ENCRYPTED if encrypts else None, item={"encryption": {"enabled": False}})
    large = random.Random(1).randbytes(3 * MIB)
    objects = {"a": b"shadowed", "a/b": b"below", "a-b": b"", "dir/": b"", "%odd/../x y": b"odd", "large": large}
    for key, content in objects.items():
        home.s3.do("PUT", "/photos/" + key, content, {"x-amz-meta-key": "v", "Content-Type": "text/x", "x-amz-tagging": "t=1"})
    eu = home.region()
    eu.settle()
    here, there = eu.client(), s3_api.Client(home.s3.url, home.app_key)
    reads = [(method, "/photos/" + key, {}, {}) for key in objects for method in ("GET", "HEAD")] + [
        ("GET", "/photos/large", {"Range": "bytes=70000-2200000"}, {}), ("GET", "/photos/large", {"Range": "bytes=-5"}, {}),
        ("GET", "/photos/a/b", {"If-None-Match": s3_api.md5(b"below")}, {}), ("GET", "/photos/a", {}, {"tagging": ""}),
        ("GET", "/photos/large", {"x-amz-object-attributes": "ETag,Checksum,ObjectParts,ObjectSize"}, {"attributes": ""}),
        ("HEAD", "/photos", {}, {}), ("GET", "/photos", {}, {"location": ""}), ("GET", "/photos", {}, {"versions": ""}),
        ("GET", "/photos", {}, {}), ("GET", "/photos", {}, {"list-type": 2, "delimiter": "/"}),
        ("GET", "/photos", {}, {"prefix": "a", "max-keys": 2}), ("GET", "/photos", {}, {"prefix": "none/"})]
    for method, path, headers, query in 2 * reads:  # the second time, the gateway reads the copy itself
        local = eu.locally(lambda: here.ask(method, path, headers=headers, query=query))
        same(told(local), told(there.ask(method, path, headers=headers, query=query)), (method, path, query))
    same(eu.locally(lambda: here.send("GET", here.link("GET", "/photos/a/b"))).body, b"below")
    same(here.pages("photos", max_keys=2), sorted(objects, key=str.encode))


def test_whatever_the_region_refuses_the_server_judges(site):
    home = Home(site)
    home.s3.do("PUT", "/other")
    home.s3.do("PUT", "/other/a", b"other")
    home.s3.do("PUT", "/photos/a", b"photo")
    eu = home.region()
    eu.settle()
    app, wide = eu.client(), eu.client(home.key("wide", bucket="*"))
    passed_on(eu, lambda: app.ask("GET", "/photos/missing")).fails(404, "NoSuchKey")
    passed_on(eu, lambda: app.ask("GET", "/other/a")).fails(403, "AccessDenied")
    passed_on(eu, lambda: app.ask("GET", "/photos/a", headers={"If-Match": '"x"'})).fails(412, "PreconditionFailed")
    passed_on(eu, lambda: app.send("GET", "/photos/a")).fails(403, "AccessDenied")
    passed_on(eu, lambda: eu.client({**home.app_key, "secret_key": "x"}).ask("GET", "/photos/a")).fails(403, "SignatureDoesNotMatch")
    for client in wide, eu.client(ALL):
        same(passed_on(eu, lambda: client.do("GET", "/photos/a")).body, b"photo")
        same(passed_on(eu, lambda: client.do("HEAD", "/other/a")).headers["Content-Length"], "5")
    same(passed_on(eu, lambda: app.do("GET", "/photos/a", headers={"x-knarr-consistency": "primary"})).body, b"photo")
    passed_on(eu, lambda: app.ask("GET", "/photos/a", headers={"x-knarr-min-seq": "999999"}))
    same(eu.locally(lambda: app.do("GET", "/photos/a", headers={"x-knarr-min-seq": "1"})).body, b"photo")


def test_a_small_object_is_served_before_the_backup_has_stored_it(site):
    home, eu = region_with_objects(site)
    conf = json.loads(content_of(site.conf))
    conf["storage"]["agfs"]["knarr"]["backup_flush_delay_ms"] = 10000
    site.write_conf(json.dumps(conf))
    s3 = s3_api.after(site, lambda: site.knarr("config", "reload"))
    keys = map(str, itertools.count())

    def is_served_without_a_copy():
        key = next(keys)
        s3.do("PUT", "/photos/first", b"a lone write would be stored at once", {"x-knarr-acks": "all"})
        s3.do("PUT", "/photos/" + key, b"content")
        same(eu.locally(lambda: eu.client().do("GET", "/photos/" + key, headers={"Range": "bytes=3-"})).body, b"tent")
        return not os.path.exists(copy_of(eu, key))

    until(is_served_without_a_copy, "a local answer before the copy")


def test_without_answers_to_its_questions_a_region_passes_reads_on(site):
    home = Home(site)
    home.s3.do("PUT", "/photos/a", b"old")
    eu = home.region()
    eu.settle()
    eu.link.stall()
    home.s3.do("PUT", "/photos/a", b"new")
    until(lambda: eu.client().do("GET", "/photos/a").body == b"new", "the new content", seconds=8)
    eu.link.mend()
    same(eu.locally(lambda: eu.client().do("GET", "/photos/a")).body, b"new")


def test_a_bucket_in_the_host_name_means_what_it_means_at_the_server(site):
    home = Home(site, s3={"domains": ["s3.example.com"]})
    home.s3.do("PUT", "/photos/a", b"short")
    home.s3.do("PUT", "/photos/photos/a", b"long")
    eu = home.region()
    eu.settle()
    same(eu.locally(lambda: eu.client(host="photos.s3.example.com").do("GET", "/photos/a")).body, b"long")


# ---- passing on ----------------------------------------------------------------------------------

@pytest.mark.parametrize("key", ["known", "unknown"])
def test_a_write_costs_one_far_request_and_arrives_unchanged(site, key):
    home = Home(site)
    eu = home.region()
    app = eu.client(ALL if key == "unknown" else None)
    for size in 0, 1, 30000, 20 * MIB:
        content = random.Random(size).randbytes(size)
        headers = {"x-amz-meta-empty": "", "x-amz-meta-text": "a  b", "Expect": "100-continue"} if size else {}
        same(passed_on(eu, lambda: app.do("PUT", "/photos/a b+%", content, headers)).headers["ETag"], s3_api.md5(content))
        same(app.do("GET", "/photos/a b+%").body, content)
    target, headers = app.prepare("PUT", "/photos/chunked", b"abcd")
    app.connection.request("PUT", target, iter([b"ab", b"cd"]), headers)
    same(s3_api.Reply(app.connection.getresponse()).status, 200)
    app = eu.client(app.key)
    upload = app.begin_upload("/photos/parts")
    parts = [(number, app.do("PUT", "/photos/parts", b"%d" % number * 5 * MIB, query={"partNumber": number, "uploadId": upload})
              .headers["ETag"]) for number in (1, 2)]
    same(passed_on(eu, lambda: app.complete("/photos/parts", upload, parts)).status, 200)
    same(app.do("GET", "/photos/parts").body, b"1" * 5 * MIB + b"2" * 5 * MIB)
    same(home.s3.do("GET", "/photos/chunked").body, b"abcd")


def test_a_refused_upload_gets_the_servers_answer(site):
    eu = Home(site).region()
    for size in 10, 40 * MIB:
        eu.client({"access_key": "x", "secret_key": "y"}).ask("PUT", "/photos/a", bytes(size)).fails(403, "InvalidAccessKeyId")


def test_a_request_is_never_passed_on_twice(site):
    home = Home(site)
    eu = home.region()
    app = eu.client()
    app.do("PUT", "/photos/a", b"text")  # leaves a connection, which libcurl would renew for a second attempt
    eu.far.loses_answers = True
    passed_on(eu, lambda: app.ask("DELETE", "/photos/a")).fails(503, "ServiceUnavailable")


ODD_REQUESTS = [
    ("HEAD", "/photos/other", b"body", {}), ("GET", "/photos/other", b"body", {}), ("DELETE", "/photos/none", b"body", {}),
    ("PATCH", "/photos/other", b"body", {}), ("OPTIONS", "/photos/other", b"", {}), ("GET", "/", b"", {}),
    ("GET", "/photos/other", b"", {"x-knarr-min-seq": "x"}), ("GET", "/photos/other", b"", {"x-knarr-consistency": "x"}),
    ("GET", "/photos/" + 2000 * "x", b"", {}), ("GET", "/no_bucket/a", b"", {}), ("PUT", "/photos/\udcff", b"", {}),
    ("PUT", "//a", b"", {}), ("DELETE", "/../a", b"", {}), ("POST", "/photos", b"no form", {})]


def test_an_odd_request_gets_the_status_that_the_server_gives(site):
    home, eu = region_with_objects(site)
    for request in ODD_REQUESTS:
        same(eu.client().ask(*request).status, s3_api.Client(home.s3.url, home.app_key).ask(*request).status, request)
        eu.client().do("PUT", "/photos/next", b"on the same connection to the server")


def test_a_region_that_is_its_own_server_ends_the_loop(site):
    home = Home(site)
    eu = home.region()
    eu.far.cut()
    eu.far.target_port = eu.port
    eu.far.mend()
    passed_on(eu, lambda: eu.client().ask("PUT", "/photos/a", b"x")).fails(503, "ServiceUnavailable")
    passed_on(eu, lambda: eu.client().ask("GET", "/photos", headers={"x-knarr-consistency": "primary"})).fails(503, "ServiceUnavailable")
    eu.client().ask("GET", "/photos", headers={"x-knarr-region": "1"}).fails(503, "ServiceUnavailable")


# ---- R2: no way back -----------------------------------------------------------------------------

def delete_many(app):
    body = b"<Delete><Object><Key>dir/a</Key></Object></Delete>"
    app.do("POST", "/photos", body, s3_api.md5_header(body), {"delete": ""})


CHANGES = {
    "put": lambda app: app.do("PUT", "/photos/dir/a", b"newer"),
    "delete": lambda app: app.do("DELETE", "/photos/dir/a"),
    "copy": lambda app: app.do("PUT", "/photos/dir/a", headers={"x-amz-copy-source": "/photos/other"}),
    "delete_many": delete_many,
}


def state(client):
    return [told(client.ask("HEAD", "/photos/dir/a")), client.ask("GET", "/photos/dir/a").status,
            client.do("GET", "/photos").body, client.do("GET", "/photos", query={"prefix": "dir/"}).body]


def region_with_objects(site, **more):
    home = Home(site, **more)
    home.s3.do("PUT", "/photos/dir/a", b"old")
    home.s3.do("PUT", "/photos/other", b"other")
    eu = home.region()
    eu.settle()
    same(eu.locally(lambda: eu.client().do("GET", "/photos/dir/a")).body, b"old")
    return home, eu


@pytest.mark.parametrize("change", CHANGES)
def test_a_region_reads_its_own_writes_before_their_rows_arrive(site, change):
    home, eu = region_with_objects(site)
    eu.link.stall()
    CHANGES[change](eu.client())
    same(state(eu.client()), state(home.s3))
    eu.link.mend()
    same(eu.locally(lambda: eu.client().do("GET", "/photos")).body, home.s3.do("GET", "/photos").body)


@pytest.mark.parametrize("path", ["/photos/dir/a", "/photos"])
def test_a_region_never_goes_back_behind_a_read_that_it_has_passed_on(site, path):
    home, eu = region_with_objects(site)
    eu.link.stall()
    home.s3.do("PUT", "/photos/dir/a", b"newer")
    eu.client(ALL).do("GET", path)
    same(state(eu.client()), state(home.s3))


def test_a_late_row_does_not_bring_back_an_object_that_the_server_has_denied(site):
    home, eu = region_with_objects(site)
    is_caught, may_arrive = threading.Event(), threading.Event()

    def delay_the_row(piece, is_outward):
        if not is_outward and is_caught.is_set():
            eu.link.stall()
        elif b"NEW_ROWS" in piece and b"/photos/ghost" in piece:
            is_caught.set()
            may_arrive.wait()

    eu.link.before_piece = delay_the_row
    home.s3.do("PUT", "/photos/ghost", b"brief")
    until(is_caught.is_set, "the row is on its way")
    home.s3.do("DELETE", "/photos/ghost")
    same(eu.client().ask("HEAD", "/photos/ghost").status, 404)
    may_arrive.set()
    before = len(eu.far.requests)
    until(lambda: same(eu.client().pages("photos"), ["dir/a", "other"]) or eu.far.requests[before:], "the listing is passed on")


def test_a_write_that_waits_for_all_backups_is_never_missed(site):
    home, eu = region_with_objects(site)
    app = eu.client()
    for number in range(100):
        home.s3.do("PUT", "/photos/dir/a", b"%d" % number, {"x-knarr-acks": "all"})
        same(app.do("GET", "/photos/dir/a").body, b"%d" % number)
    home.s3.do("DELETE", "/photos/dir/a", headers={"x-knarr-acks": "all"})
    same(app.pages("photos"), ["other"])


def test_a_copy_with_the_size_and_time_of_a_newer_row_is_not_served(site):
    home, eu = region_with_objects(site)
    for content in b"one", b"two":
        with open(site.path("file"), "wb") as file:
            file.write(content)
        os.utime(site.path("file"), (1700000000, 1700000000))
        site.knarr("put", site.path("file"), "s3://photos/same")
        if content == b"one":
            eu.settle()
            eu.locally(lambda: eu.client().do("GET", "/photos/same"))
            site.knarr("backup", "pause", "eu")
    home.s3.do("PUT", "/photos/last", b"")
    until(lambda: "last" in eu.locally(lambda: eu.client().pages("photos")), "the rows")
    same(passed_on(eu, lambda: eu.client().do("GET", "/photos/same")).body, b"two")


# ---- R3: damage ----------------------------------------------------------------------------------

@pytest.mark.parametrize("size, offset", [(100, 50), (9 * MIB, 0), (9 * MIB, 8 * MIB)])
def test_a_damaged_copy_is_passed_on_and_repaired(site, size, offset):
    home = Home(site)
    content = random.Random(size).randbytes(size)
    home.s3.do("PUT", "/photos/a", content)
    eu = home.region()
    eu.settle()
    damage(copy_of(eu, "a"), offset)
    same(hashlib.md5(passed_on(eu, lambda: eu.client().do("GET", "/photos/a")).body).digest(), hashlib.md5(content).digest())
    assert eu.locally(lambda: eu.client().do("GET", "/photos/a")).body == content


def test_a_damaged_store_is_filled_again(site):
    home, eu = region_with_objects(site)
    eu.stop()
    with open(os.path.join(eu.place, ".knarr-index/region/catalog.db"), "wb") as file:
        file.write(b"no database" * 1000)
    eu.start()
    same(eu.client().do("GET", "/photos/dir/a").body, b"old")
    same(eu.locally(lambda: eu.client().do("GET", "/photos/dir/a")).body, b"old")


# ---- R4: an outage -------------------------------------------------------------------------------

def test_reads_go_on_during_an_outage_also_after_a_crash(site):
    home, eu = region_with_objects(site)
    home.s3.do("PUT", "/photos/held/a", b"old")
    eu.settle()
    eu.link.cut()
    eu.client().do("PUT", "/photos/held/a", b"new")
    same(eu.client().do("GET", "/photos/other", headers={"x-knarr-consistency": "primary"}).body, b"other")
    begin_outage(eu)
    for _ in range(2):
        app = eu.client()
        for key, content in ("dir/a", b"old"), ("other", b"other"):
            reply = app.do("GET", "/photos/" + key)
            same(reply.body, content)
            assert int(reply.headers["x-knarr-stale-ms"]) >= 10000
        same(app.pages("photos", prefix="dir/"), ["dir/a"])
        same(app.send("GET", "/minio/health/ready").status, 200)
        for method, path in ("GET", "/photos/missing"), ("GET", "/photos/held/a"), ("GET", "/photos"), ("PUT", "/photos/b"):
            app.ask(method, path).fails(503, "ServiceUnavailable")
        eu.client(ALL).ask("GET", "/photos/other").fails(503, "ServiceUnavailable")
        eu.stop(signal.SIGKILL)
        eu.start()
    eu.mend()
    reply = eu.locally(lambda: until(lambda: (found := eu.client().ask("GET", "/photos/held/a")).status == 200 and found, "the object"))
    same((reply.body, reply.headers["x-knarr-stale-ms"]), (b"new", None))


def test_a_listing_before_an_outage_holds_only_what_has_changed(site):
    home, eu = region_with_objects(site)
    for key in "gone", "busy/a", "busy/b":
        home.s3.do("PUT", "/photos/" + key, b"old")
    eu.settle()
    eu.link.stall()
    home.s3.do("PUT", "/photos/busy/a", b"new")
    home.s3.do("DELETE", "/photos/gone")
    until(lambda: "gone" not in eu.client().pages("photos"), "a listing is passed on")
    begin_outage(eu)
    for _ in range(2):
        app = eu.client()
        for key, content in ("dir/a", b"old"), ("other", b"other"), ("busy/b", b"old"):
            same(app.do("GET", "/photos/" + key).body, content)
        same(app.pages("photos", prefix="dir/"), ["dir/a"])
        for path, query in ("/photos/busy/a", {}), ("/photos/gone", {}), ("/photos", {}), ("/photos", {"prefix": "busy/"}):
            app.ask("GET", path, query=query).fails(503, "ServiceUnavailable")
        eu.stop()
        eu.start()


@pytest.mark.parametrize("how, status", [(signal.SIGTERM, 200), (signal.SIGKILL, 503)])
def test_a_region_that_may_have_lost_rows_waits_for_the_server(site, how, status):
    """The worker cannot tell a kill from a power cut, which takes commits that were not synced."""
    _, eu = region_with_objects(site)
    eu.stop(how)
    eu.cut()
    eu.start()
    same(eu.client().ask("GET", "/photos/other").status, status)
    eu.mend()
    same(eu.locally(lambda: until(lambda: eu.client().ask("GET", "/photos/other").status == 200, "the object")), True)


def test_no_read_fails_when_the_line_falls_silent(site):
    home, eu = region_with_objects(site)
    app = eu.client()
    app.do("PUT", "/photos/b", b"leaves a connection")
    eu.settle()
    eu.link.stall()
    eu.far.stall()
    until(lambda: "x-knarr-stale-ms" in app.do("GET", "/photos/dir/a").headers, "the outage")


# ---- R5: keys and settings -----------------------------------------------------------------------

def test_a_region_follows_keys_and_policies_and_stores_no_other_secret(site):
    home, eu = region_with_objects(site)
    late, wide = home.key("late", "--read-only"), home.key("wide", bucket="*")
    eu.locally(lambda: eu.client(late).do("GET", "/photos/other"))
    home.s3.do("PUT", "/photos", s3_api.policy(), query={"policy": ""})
    same(eu.locally(lambda: eu.client().send("GET", "/photos/other")).body, b"other")
    stored = subprocess.run(["find", eu.place, "-type", "f", "-exec", "cat", "{}", "+"], capture_output=True, check=True).stdout
    assert late["secret_key"].encode() in stored
    assert wide["secret_key"].encode() not in stored and ALL["secret_key"].encode() not in stored
    home.s3.do("DELETE", "/photos", query={"policy": ""}, headers={"x-knarr-acks": "all"})
    eu.client().send("GET", "/photos/other").fails(403, "AccessDenied")
    site.knarr("access", "revoke", "late")
    eu.client(late).ask("GET", "/photos/other").fails(403, "InvalidAccessKeyId")
    home.s3.do("PUT", "/photos", s3_api.policy("photos", Action="s3:ListBucket", Condition={"StringEquals": {"s3:prefix": "ot"}}),
               query={"policy": ""})
    same(eu.locally(lambda: eu.client().send("GET", "/photos?prefix=ot")).texts("Contents/Key"), ["other"])
    eu.client().send("GET", "/photos").fails(403, "AccessDenied")


@pytest.mark.parametrize("right", ["key", "policy"])
def test_a_read_that_waits_for_the_rows_obeys_the_rights_that_come_with_them(site, right):
    home, eu = region_with_objects(site)
    late = home.key("late")
    home.s3.do("PUT", "/photos", s3_api.policy(), query={"policy": ""})

    def read():
        return eu.client(late).ask("HEAD", "/photos/other") if right == "key" else eu.client().send("HEAD", "/photos/other")

    eu.locally(lambda: eu.client(late).do("HEAD", "/photos/other") and read())
    eu.link.stall()
    eu.far.cut()
    home.s3.do("DELETE", "/photos", query={"policy": ""})
    site.run("access", "revoke", "late")
    eu.far.before_refusal = eu.link.mend
    reply, = until(lambda: [read()][:eu.link.flows.is_set()], "a read has tried the server")
    assert reply.status == 503 or reply.headers["x-knarr-stale-ms"], "only an outage may use the old rights"


def test_a_region_follows_the_list_of_its_buckets(site):
    home, eu = region_with_objects(site)
    home.s3.do("PUT", "/more")
    home.s3.do("PUT", "/more/a", b"more")
    more = home.key("more", bucket="more")
    home.items[0]["serve"] = ["more"]
    home.configure()
    site.knarr("config", "reload")
    same(eu.locally(lambda: eu.client(more).do("GET", "/more/a")).body, b"more")
    same(passed_on(eu, lambda: eu.client().do("GET", "/photos/other")).body, b"other")


def test_another_user_cannot_ask_the_region_itself(site):
    if os.geteuid() != 0:
        raise LeftOut("needs root")
    home, eu = region_with_objects(site)
    sockets = {os.readlink("/proc/%d/fd/%s" % (eu.process.pid, fd))[8:-1] for fd in os.listdir("/proc/%d/fd" % eu.process.pid)}
    with open("/proc/net/unix") as table:
        name, = {words[7] for words in map(str.split, table) if words[6] in sockets and len(words) > 7}
    script = ("import os, sys, zmq, msgpack; os.setuid(int(sys.argv[1])); s = zmq.Context().socket(zmq.DEALER); s.connect('ipc://%s');"
              "s.send(msgpack.packb(['GREET', 1, 'x', 'default', 'x', 0, 0, 0, %d])); print(msgpack.unpackb(s.recv())[0])")
    said = [subprocess.run([sys.executable, "-c", script % (name, REVISION), user], capture_output=True, text=True, timeout=60).stdout
            for user in ("0", "65534")]
    same(said, ["WELCOME\n", "ANSWER\n"])

"""Lifecycle rules, on a false clock."""

import os
import signal

import pytest

from support import backup, has, until
from support.calls import server_calls, slow_down
from support.clocks import fake_clock_environment, set_clock
from support.processes import children, send
from support.recovery import stop_and_lose_workspace
from support.s3_api import ALL, ENCRYPTED, LIFECYCLE, Client, after, configure, lifecycle, rule
from support.trees import make

TAGS = b"<Tagging><TagSet><Tag><Key>k</Key><Value>v</Value></Tag></TagSet></Tagging>"
LARGE = bytes(100_000)  # whose tags change without a new file


class Bucket:
    """The bucket "photos" of a server whose clock the story sets. A confined gateway does not see it move."""

    def __init__(self, site, *arguments, **more):
        self.site, self.hours = site, 0
        site.shared_environment = fake_clock_environment(site)
        configure(site, *arguments, **{"items": [backup(name, site.path(name), keep_days=30) for name in ("b1", "b2")], **more})
        self.start()
        self.s3.do("PUT", "/photos")

    def start(self, act=None):
        self.s3 = after(self.site, act or self.site.start)
        self.s3.follow_clock()

    def put(self, *keys, content=b"text"):
        for key in keys:
            self.s3.do("PUT", "/photos/" + key, content)

    def set_rules(self, *rules):
        self.s3.do("PUT", "/photos", lifecycle(*rules), query=LIFECYCLE)

    def jump(self, hours):
        self.site.knarr("status")  # the journal reads the clock
        self.hours += hours
        set_clock(self.site, "%+dh" % self.hours)
        self.s3.follow_clock()
        self.site.knarr("status")

    def wait(self, days):
        for _ in range(days):
            self.jump(24)

    def keys(self):
        return self.s3.pages("photos")

    def comes_to(self, *keys):
        until(lambda: set(self.keys()) <= set(keys), "the objects expire")
        assert self.keys() == sorted(keys)

    def holds_after(self, hours, *keys):
        """The clock jumps by a day or more, and a later bucket shows that a whole round has followed."""
        self.s3.do("PUT", "/witness")
        self.s3.do("PUT", "/witness/a")
        self.s3.do("DELETE", "/witness", query=LIFECYCLE)
        self.jump(hours)
        self.s3.do("PUT", "/witness", lifecycle(rule("", 1)), query=LIFECYCLE)
        until(lambda: not self.s3.pages("witness"), "the witness expires")
        self.comes_to(*keys)


def test_objects_expire_by_their_rule_and_the_backup_keeps_them(site):
    bucket = Bucket(site)
    bucket.put("logs/a", "logs/deep/b", "logs/", "logs/%c", "logs/d", "logs/d/e", "logs", "logs2", "off/a", "tmp/a")
    site.write("s3://photos/logs/new", "text")
    with open(site.path("old"), "w"):
        os.utime(site.path("old"), (1e9, 1e9))
    site.knarr("put", "old", "s3://photos/logs/with an old time")
    everything = bucket.keys()
    site.in_sync()
    bucket.wait(1)
    bucket.set_rules(rule("logs/", 3), rule("off/", 1, status="Disabled"), rule("tmp/", 2))
    bucket.holds_after(24, *(key for key in everything if key != "tmp/a"))
    bucket.holds_after(24, "logs", "logs2", "off/a")
    site.in_sync()
    assert not os.path.exists(site.path("b1/default/buckets/photos/tmp"))
    site.knarr("restore", "s3://photos/tmp/a")
    assert bucket.s3.do("GET", "/photos/tmp/a").body == b"text"
    bucket.holds_after(24, "logs", "logs2", "off/a", "tmp/a")  # a restore starts the age anew
    bucket.holds_after(24, "logs", "logs2", "off/a")


def test_only_a_change_that_stores_the_object_starts_its_age_anew(site):
    bucket = Bucket(site)
    bucket.set_rules(rule("", 2))
    bucket.put("written", "tagged", "public", "shadowed", "moved")
    bucket.put("large tagged", "large copied", content=LARGE)
    bucket.wait(1)
    bucket.jump(23)
    assert site.stop() == 0
    bucket.start()
    bucket.put("written", "shadowed/below")
    for key in "tagged", "large tagged":
        bucket.s3.do("PUT", "/photos/" + key, TAGS, query={"tagging": ""})
    bucket.s3.do("PUT", "/photos/public", headers={"x-amz-acl": "public-read"}, query={"acl": ""})
    bucket.s3.do("PUT", "/photos/large copied", headers={"x-amz-copy-source": "/photos/large%20copied", "x-amz-metadata-directive": "REPLACE"})
    site.knarr("mv", "s3://photos/moved", "s3://photos/new name")
    site.stop(signal.SIGKILL)
    bucket.start()
    site.in_sync()
    bucket.holds_after(24, "large copied", "new name", "shadowed/below", "written")
    bucket.holds_after(24)


@pytest.mark.slow
def test_an_object_expires_although_no_request_wakes_the_gateway(site):
    bucket = Bucket(site)
    bucket.put("a")
    bucket.set_rules(rule("", 2))
    bucket.holds_after(24, "a")
    set_clock(site, "+48h")
    until(lambda: "expired bucket=photos" in site.logged(), "the object expires")


def test_a_jump_counts_for_less_than_two_days_and_the_clock_never_goes_back(site):
    bucket = Bucket(site)
    bucket.set_rules(rule("", 3))
    bucket.put("a")
    bucket.holds_after(365 * 24, "a")
    bucket.jump(-3650 * 24)
    bucket.put("b")
    bucket.holds_after(365 * 24, "a", "b")
    bucket.holds_after(24, "b")
    bucket.holds_after(24)


def test_a_clock_that_returns_from_the_past_ages_nothing(site):
    bucket = Bucket(site)
    bucket.set_rules(rule("", 2))
    bucket.put("a")
    for _ in range(3):
        bucket.jump(-3650 * 24)
        bucket.jump(3650 * 24)
    bucket.holds_after(24, "a")
    bucket.holds_after(24)


def test_an_object_that_is_stored_again_during_a_sweep_stays(site):
    """Its bytes and its time are the same, as after a restore."""
    bucket = Bucket(site)
    os.mkdir(site.path("files"))
    for i in range(1000):
        with open(site.path("files/%03d" % i), "w") as file:
            file.write("text")
    site.knarr("put", "-r", "files", "s3://photos/files")
    bucket.wait(1)
    bucket.set_rules(rule("", 1))
    until(lambda: not os.path.exists(site.path("data/viking/default/buckets/photos/files/000")), "the sweep begins")
    gateways = children(site.servers[-1].pid)
    send(signal.SIGSTOP, gateways)
    try:
        site.knarr("rm", "s3://photos/files/999")
        site.knarr("put", "files/999", "s3://photos/files/999")
    finally:
        send(signal.SIGCONT, gateways)
    until(lambda: "expired bucket=photos" in site.logged(), "the sweep ends")
    assert bucket.keys() == ["files/999"]


@pytest.mark.slow
def test_a_sweep_shares_its_waits_for_the_disk(site):
    slow_down(site, milliseconds=50)
    bucket = Bucket(site)
    make(site, {"%d/a" % i: b"text" for i in range(100)})
    site.knarr("put", "-r", "source", "s3://photos")
    bucket.wait(1)
    before = server_calls(site, "data/.knarr/journal")
    bucket.set_rules(rule("", 1))
    until(lambda: "expired bucket=photos" in site.logged(), "the sweep ends")
    assert server_calls(site, "data/.knarr/journal") - before <= 40
    assert site.knarr("ls", "s3://photos") == ""


def test_rules_end_with_the_directory(site):
    bucket = Bucket(site)
    ways = {"removed": [("rm", "-r", "s3://removed")], "renamed": [("mv", "s3://renamed", "s3://other")],
            "returned": [("mv", "s3://returned", "s3://away"), ("mv", "s3://away", "s3://returned")],
            "restored": [("wait",), ("rm", "-r", "s3://restored"), ("wait",), ("restore", "s3://restored")]}
    for name, commands in ways.items():
        site.write("s3://%s/a" % name, "text")
        bucket.s3.do("PUT", "/" + name, lifecycle(rule("", 1)), query=LIFECYCLE)
        for words in commands:
            site.knarr(*words)
        site.write("s3://%s/b" % name, "text")
        bucket.s3.ask("GET", "/" + name, query=LIFECYCLE).fails(404, "NoSuchLifecycleConfiguration")
    bucket.put("a")
    bucket.set_rules(rule("", 1))
    site.knarr("chmod", "700", "s3://photos")
    bucket.holds_after(24)
    assert all("b" in bucket.s3.pages(name) for name in ways) and bucket.s3.pages("other") == ["a"]
    bucket.put("a")
    bucket.s3.do("DELETE", "/photos", query=LIFECYCLE)
    bucket.holds_after(24, "a")


def test_rules_need_the_right_to_delete_and_a_bucket_of_their_own(site):
    reader = {**ALL, "access_key": "reader", "read_only": True}
    bucket = Bucket(site, {"keys": [ALL, reader], "buckets": {"docs": "viking://resources"}})
    made = dict(line.split("=") for line in site.knarr("access", "add", "adder", "--bucket", "photos", "--add-only").split())
    text = lifecycle(rule("logs/", 7))
    bucket.set_rules(rule("logs/", 7))
    for key in reader, {"access_key": made["AWS_ACCESS_KEY_ID"], "secret_key": made["AWS_SECRET_ACCESS_KEY"]}:
        for method in "PUT", "DELETE":
            Client(bucket.s3.url, key).ask(method, "/photos", text, query=LIFECYCLE).fails(403, "AccessDenied")
    has(bucket.s3.ask("PUT", "/docs", text, query=LIFECYCLE).fails(501, "NotImplemented"), "s3_api.buckets")
    bucket.s3.ask("PUT", "/none", text, query=LIFECYCLE).fails(404, "NoSuchBucket")
    has(bucket.s3.ask("PUT", "/photos", text.replace(b"Days", b"Date"), query=LIFECYCLE).fails(501, "NotImplemented"), "Date")
    assert bucket.s3.do("GET", "/photos", query=LIFECYCLE).body == text
    terraform = "x-amz-transition-default-minimum-object-size"
    for value in "all_storage_classes_128K", "varies_by_storage_class":
        bucket.s3.do("PUT", "/photos", text, {terraform: value}, LIFECYCLE)
        assert bucket.s3.do("GET", "/photos", query=LIFECYCLE).headers[terraform] == value
    assert "owner" not in site.knarr("stat", "s3://photos")


def test_a_rule_replaces_the_seven_days_of_an_upload(site):
    def uploads():
        return bucket.s3.do("GET", "/photos", query={"uploads": ""}).texts("Upload/Key")

    bucket = Bucket(site)
    bucket.set_rules(rule("short/", upload_days=2), rule("long/", upload_days=10))
    bucket.put("short/object")
    for key in "short/a", "young":
        bucket.s3.begin_upload("/photos/" + key)
    for key in "long/a", "usual":  # their IDs say that they began in 1970
        site.write("s3://.uploads/photos_%032x/upload" % len(key), key)
    assert site.stop() == 0
    bucket.start()  # which looks at all uploads
    bucket.holds_after(24, "short/object")
    assert uploads() == ["long/a", "short/a", "young"]
    bucket.holds_after(24, "short/object")
    until(lambda: uploads() == ["long/a", "young"], "the short one ends")
    bucket.wait(7)
    bucket.holds_after(24, "short/object")
    until(lambda: "long/a" not in uploads(), "the long one ends")


def recover(site, bucket):
    stop_and_lose_workspace(site)
    site.knarr("recover", "--from", "b1")
    bucket.start()


def promote(site, bucket):
    bucket.start(lambda: site.knarr("promote", "b1", "--yes"))


@pytest.mark.parametrize("event, top", [(recover, None), pytest.param(recover, ENCRYPTED, marks=pytest.mark.slow), (promote, None)])
def test_the_rules_survive_a_new_primary_and_the_ages_start_anew(site, event, top):
    bucket = Bucket(site, top=top)
    bucket.set_rules(rule("", 2))
    bucket.put("a")
    bucket.wait(1)
    site.in_sync()
    event(site, bucket)
    assert bucket.s3.do("GET", "/photos", query=LIFECYCLE).body == lifecycle(rule("", 2))
    bucket.holds_after(24, "a")
    bucket.holds_after(24)


def test_a_file_that_is_adopted_is_young_although_it_gets_no_new_seq(site):
    bucket = Bucket(site)
    bucket.set_rules(rule("", 2))
    bucket.put("a", "edited")
    bucket.wait(1)
    with open(site.path("data/viking/default/buckets/photos/edited"), "w") as file:
        file.write("by another program")
    site.run("verify")
    site.knarr("verify", "--adopt", "s3://photos/edited")
    bucket.holds_after(24, "edited")
    assert bucket.s3.do("GET", "/photos/edited").body == b"by another program"

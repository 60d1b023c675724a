"""The server's commands set a region up, take its keys back, and report on it."""

import json
import os
import re
import socket

import pytest

from services import free_ports
from support import backup, content_of, has, s3_api, same, until
from support.gateway import ask, await_gateway
from support.health import ends_ok, expect, follow
from support.region import Home, Region

HTTPS = "https://s3.example.com"
SERVE = ("backup", "add", "eu", "--worker", "--serve", "photos")


def serve(site, url=HTTPS, items=(), top=None, **s3):
    port, = free_ports(1)
    return s3_api.with_bucket(site, {**({"public_url": url} if url else {}), **s3}, top, items=list(items), knarr={
        "worker_endpoint": "tcp://127.0.0.1:%d" % port, "worker_curve_dir": with_worker_keys(site)})


def with_worker_keys(site):
    site.knarr("access", "keygen", site.path("workers", "server"))
    return site.path("workers")


def items_of(site):
    return json.loads(content_of(site.conf))["storage"]["agfs"]["backups"]["items"]


def refused_unchanged(site, *words, code=1):
    before = content_of(site.conf)
    said = site.refused(*words, code=code)
    same(content_of(site.conf), before)
    return said


# ---- backup add --serve --------------------------------------------------------------------------

def test_a_new_region_gets_only_its_buckets_and_the_command_names_the_far_keys(site):
    serve(site)
    for name, buckets in ("near", ["photos"]), ("wide", ["*"]), ("mixed", ["photos", "other"]):
        site.knarr("access", "add", name, *[word for bucket in buckets for word in ("--bucket", bucket)])
    done = site.run(*SERVE, "--serve", "vidoes", "--serve", "photos")
    said = done.stderr.decode()
    same((done.returncode, len(done.stdout.splitlines())), (0, 1), said)
    same(items_of(site), [{"name": "eu", "backend": "remote", "only_served": True, "serve": ["photos", "vidoes"]}])
    assert "on to this server: %s, wide, mixed.\n" % s3_api.ALL["access_key"] in said, said
    assert "knarr access add NAME --bucket photos" in said and "knarr-worker join LINE --listen " in said, said
    assert "s3://vidoes" in said and "s3://photos" not in said, said


@pytest.mark.parametrize("risk", ["unencrypted", "without TLS"])
def test_a_region_that_exposes_its_files_needs_a_yes(site, risk):
    encrypts = risk == "unencrypted"
    serve(site, HTTPS if encrypts else "http://s3.example.com", top=s3_api.ENCRYPTED if encrypts else None)
    said = refused_unchanged(site, *SERVE)
    assert "--yes" in said and [found for found in ("unencrypted", "without TLS") if found in said] == [risk], said
    site.knarr(*SERVE, "--yes")
    same(items_of(site)[0].get("encryption"), {"enabled": False} if encrypts else None)


def test_a_worker_that_exists_only_gains_buckets(site):
    plain = {"name": "eu", "backend": "remote", "encryption": {"enabled": False}}
    serve(site, items=[plain], top=s3_api.ENCRYPTED)
    assert '"server_url": "%s"' % HTTPS in site.knarr(*SERVE)
    assert "now serves photos, more." in site.knarr(*SERVE[:-1], "more", "--serve", "photos")
    same(items_of(site), [{**plain, "serve": ["photos", "more"]}])
    assert "only for a new backup" in refused_unchanged(site, *SERVE, "--host", "example.com", code=2)


def test_what_cannot_be_served_is_refused_with_the_way_out(site):
    serve(site, None, [{"name": "sealed", "backend": "remote"}, backup("disk", site.path("disk"))], s3_api.ENCRYPTED,
          buckets={"mapped": "viking://resources"})
    assert "knarr config set s3_api.public_url" in refused_unchanged(site, *SERVE, "--yes")
    site.knarr("config", "set", "s3_api.public_url", HTTPS)
    for name, bucket, reason in [("sealed", "photos", "is encrypted"), ("disk", "photos", "has no worker"),
                                 ("eu", "mapped", "s3_api.buckets maps"), ("eu", "No/Name", "No/Name")]:
        said = refused_unchanged(site, "backup", "add", name, "--worker", "--serve", bucket, "--yes")
        assert reason in said and ("knarr backup add NAME --worker --serve photos" in said) == (name != "eu"), said
    assert "needs --worker" in refused_unchanged(site, "backup", "add", "eu", site.path("eu"), "--serve", "photos", code=2)


def test_a_server_without_the_s3_api_says_how_to_switch_it_on(site):
    site.configure()
    assert "knarr access add NAME --bucket photos" in refused_unchanged(site, *SERVE)


# ---- keys that a region loses --------------------------------------------------------------------

UNCONFIRMED = re.compile(r"the region '(\w+)' has not confirmed .* until \d{4}-")


def unconfirmed(site, *words):
    return UNCONFIRMED.findall(site.refused(*words))


def await_confirmation(site, name="eu"):
    until(lambda: site.status(name)["region"]["seq"] > 0, "the region confirms its keys")


def test_a_revocation_names_the_absent_region_until_that_has_obeyed(site):
    home = Home(site, regions=("eu", "us"))
    eu, us = home.region("eu"), home.region("us")
    first, second = home.key("first"), home.key("second")
    home.key("wide", bucket="*")
    home.key("other", bucket="other")
    eu.locally(lambda: eu.client(first).do("GET", "/photos"))
    site.knarr("access", "revoke", "first")
    same(eu.client(first).ask("GET", "/photos").status, 403)
    eu.link.stall()
    for never_sent in "wide", "other":
        site.knarr("access", "revoke", never_sent)
    same(unconfirmed(site, "access", "revoke", "second"), ["eu"])
    same(us.client(second).ask("GET", "/photos").status, 403)
    same(site.stop(), 0)
    site.start()
    await_confirmation(site, "us")
    same(unconfirmed(site, "access", "revoke", "second"), ["eu"])
    eu.mend()
    await_confirmation(site)
    said = site.refused("access", "revoke", "second")
    assert "has no key 'second'" in said and "region" not in said, said


def test_a_region_that_was_absent_keeps_the_keys_of_its_old_buckets(site):
    home = Home(site)
    eu = home.region()
    home.key("later")
    eu.link.cut()
    site.knarr("config", "unset", "backup.eu.serve")
    same(unconfirmed(site, "access", "revoke", "app"), ["eu"])
    eu.mend()
    until(lambda: "region" not in site.refused("access", "revoke", "app"), "the former region has dropped its keys")
    eu.link.cut()
    site.knarr("access", "revoke", "later")


def test_a_change_of_the_parent_key_waits_for_the_regions_too(site):
    home = Home(site)
    eu = home.region()
    site.knarr("config", "set", "s3_api.keys[0].secret_key", "second-secret-of-the-root")
    assert site.status("eu")["region"]["seq"] > 0
    eu.link.cut()
    site.knarr("config", "set", "s3_api.keys[]", json.dumps({**s3_api.ALL, "access_key": "more"}))
    same(unconfirmed(site, "config", "set", "s3_api.keys[0].secret_key", "third-secret-of-the-root"), ["eu"])
    has(site.knarr("config", "get", "s3_api.keys[0].secret_key"), "third")
    home.configure()
    same(unconfirmed(site, "config", "reload"), ["eu"])


def test_the_removal_of_an_absent_region_says_until_when_it_may_serve(site):
    home = Home(site, regions=("eu", "us", "unused"))
    eu, _ = home.region("eu"), home.region("us")
    eu.link.cut()
    until(lambda: "may go on serving" in site.knarr("status"), "the status says it, too")
    for name in "eu", "us", "unused":
        said = site.knarr("backup", "remove", name, "--force")
        same(bool(re.search(r"may go on serving .* until \d{4}-", said)), name == "eu", said)


# ---- the worker's own key ------------------------------------------------------------------------

class HomeWithKeys(Home):
    def configure(self):
        self.site.knarr("access", "keygen", self.site.path("eu-key"))
        self.settings["knarr"]["worker_curve_dir"] = self.site.path("workers")
        super().configure()
        self.site.knarr("backup", "allow", "eu", self.site.path("eu-key"))


class RegionWithKey(Region):
    def start(self):
        change_conf(self, key=self.site.path("eu-key"), server_key=self.site.path("workers/server"))
        super().start()


def change_conf(region, **settings):
    conf = {**json.loads(content_of(region.conf)), **settings}
    with open(region.conf, "w") as file:
        json.dump({name: value for name, value in conf.items() if value is not None}, file)


def region_with_key(site):
    home = HomeWithKeys(site, regions=("eu", "us"))
    with open(site.path("workers/README"), "w") as file:
        file.write("No key, and no reason for doubt.\n")
    home.s3.do("PUT", "/photos/a", b"photo", {"x-knarr-acks": "0"})
    eu = RegionWithKey(home, "eu")
    eu.locally(lambda: eu.client().do("GET", "/photos/a"))
    return eu


@pytest.mark.parametrize("when", ["connected", "later", "given to another backup"])
def test_a_region_stops_once_the_server_has_refused_its_key(site, when):
    eu = region_with_key(site)
    if when != "connected":
        eu.link.cut()
    site.knarr("backup", "revoke", "eu")
    if when == "given to another backup":
        site.knarr("backup", "allow", "us", site.path("eu-key"))
    eu.link.mend()
    until(lambda: "region_dismissed" in site.logged(), "the region hears the refusal")
    has(site.logged(), "does not know this worker's key" if when == "later" else "not_admitted server=tcp://127.0.0.1:%d reason=its key is not" % eu.link.port)
    eu.cut()
    eu.stop()
    eu.start()
    eu.client().ask("GET", "/photos/a").fails(503, "ServiceUnavailable")
    until(lambda: site.status("eu")["state"] == "down", "the server misses the worker")
    site.knarr("backup", "revoke", "us", code=0 if when == "given to another backup" else 1)
    site.knarr("backup", "allow", "eu", site.path("eu-key"))
    eu.mend()
    until(lambda: site.status("eu")["state"] == "idle", "the worker is back")
    same(eu.locally(lambda: eu.client().do("GET", "/photos/a")).body, b"photo")


def test_a_second_worker_a_restart_and_unreadable_keys_are_no_refusal(site):
    eu = region_with_key(site)
    eu.link.cut()
    twin = RegionWithKey.__new__(RegionWithKey)
    vars(twin).update(vars(eu), conf=site.path("twin.conf"), port=free_ports(1)[0])
    conf = json.loads(content_of(eu.conf))
    with open(twin.conf, "w") as file:
        json.dump({**conf, "server": "tcp://127.0.0.1:%d" % eu.home.worker_port, "backup": backup("eu", site.path("twin"), keep_days=None),
                   "s3_api": {**conf["s3_api"], "listen": "127.0.0.1:%d" % twin.port}}, file)
    twin.start()
    until(lambda: site.logged().count("worker_joined") == 2, "the second worker has the backup")
    eu.link.mend()
    until(lambda: "another worker has this backup" in site.logged(), "the first worker is refused")
    twin.stop()
    same(site.stop(), 0)
    site.start()
    await_confirmation(site)
    os.rename(site.path("workers"), site.path("away"))
    until(lambda: "its key was revoked" in site.logged() and "worker_refused" in site.logged(), "the server has no keys")
    eu.link.cut()
    eu.link.mend()
    until(lambda: "unknown_key" in site.logged(), "the handshake fails, too")
    eu.far.cut()
    until(lambda: "x-knarr-stale-ms" in eu.client().ask("GET", "/photos/a").headers, "the region serves on")
    assert "region_dismissed" not in site.logged()


# ---- the status ----------------------------------------------------------------------------------

def test_the_status_the_list_and_the_metrics_show_the_buckets_and_the_local_share(site):
    home = Home(site, serve=("photos", "videos"), server={"port": 0})
    eu = Region(home, "eu")
    await_confirmation(site)
    for _ in range(3):
        eu.client().do("GET", "/photos")
    eu.client().ask("GET", "/photos/missing")
    until(lambda: site.status("eu")["region"]["passed_reads"] == 1, "the region reports its reads")
    region = site.status("eu")["region"]
    same((region["buckets"], region["local_reads"], region["trouble"]), (["photos", "videos"], 3, ""))
    has(site.knarr("status"), "serves photos, videos; has answered 75 % of 4 reads by itself")
    has(site.knarr("backup", "list"), "serves photos, videos\n")
    same(json.loads(site.knarr("backup", "list", "--json"))[0]["serve"], ["photos", "videos"])
    site.knarr("config", "set", "knarr.http", "true")
    await_gateway(site)
    until(lambda: b'knarr_region_reads_total{backup="eu",result="passed"} 1' in ask(site, "GET", "/metrics").body, "the metrics")
    has(ask(site, "GET", "/metrics").body.decode(), 'knarr_region_reads_total{backup="eu",result="local"} 3',
        'knarr_region_bucket{backup="eu",bucket="videos"} 1')
    same(ask(site, "GET", "/api/v1/observer/backups").result()["backups"][0]["region"],
         {"buckets": ["photos", "videos"], "local_reads": 3, "passed_reads": 1})


def test_a_region_that_cannot_listen_is_a_problem(site):
    eu = Home(site).region()
    eu.stop()
    with socket.create_server(("127.0.0.1", eu.port)):
        eu.start()
        has(expect(site, "region_failing", "eu", "its worker says", str(eu.port)), "on the worker's machine")
    ends_ok(site)


def test_a_worker_without_s3_api_is_a_problem_until_it_only_stores(site):
    eu = Home(site).region()
    eu.stop()
    change_conf(eu, s3_api=None)
    eu.is_listening = lambda: True
    eu.start()
    until(lambda: site.logged().count("worker_joined") == 2 and site.status("eu")["state"] == "idle", "the worker is back")
    follow(site, expect(site, "region_not_set_up", "eu"), "knarr config unset backup.eu.serve")
    ends_ok(site)

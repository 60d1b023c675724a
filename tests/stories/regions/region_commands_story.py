"""The server's commands set a region up, take its keys back, and report on it."""

import json

import pytest

from services import free_ports
from support import backup, content_of, s3_api, same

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
    assert "knarr access add NAME --bucket photos" in said and "knarr-worker join LINE" in said, said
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

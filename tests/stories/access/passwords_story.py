"""An address may contain a password. knarr accepts it, and shows it nowhere."""

import json
import os

import pytest

from support import Site, content_of, gateway, has, tree, until
from support.buckets import store
from support.encryption import finds_nothing
from support.new_machine import RESOURCES
from support.s3_endpoint import Endpoint
from support.vault_server import VaultServer

PASSWORD = "hunter2"


def with_login(url, password=PASSWORD):
    return url.replace("://", "://ann:%s@" % password)


def says(site, *words, code=None, **more):
    done = site.run(*words, **more)
    said = (done.stdout + done.stderr).decode()
    assert PASSWORD not in said + site.logged() and code in (None, done.returncode), said
    return said


@pytest.fixture
def service(site):
    """Another knarr serves the bucket."""
    os.mkdir(site.path("service"))
    other = Site(site.programs, site.path("service"))
    try:
        endpoint = Endpoint(other)
        assert endpoint.ask("PUT", "/" + endpoint.bucket)[0] == 200
        yield endpoint
    finally:
        other.close()


def test_a_bucket_works_as_a_backup_a_source_and_a_primary(site, service):
    gateway.serve(site, items=[store(service, s3={"endpoint": with_login(service.url)})])
    site.write("a", "one", "--wait")
    says(site, "config", "set", "backup.store.s3.endpoint", with_login(service.url, PASSWORD + "/@"), code=0)
    site.in_sync()
    for command in "status", "doctor", "drill", "config plan":
        says(site, *command.split())
    location = "--location", with_login("%s/%s/openviking" % (service.url, service.bucket)), "--access-key", service.key
    says(site, "recover", *location, "--to", "out", stdin=service.secret.encode(), code=0)
    assert tree(site.path("out", RESOURCES)) == {b"a": b"one"}
    has(says(site, "promote", "store", "--yes", code=0), service.url)
    assert site.knarr("cat", "a") == "one"
    for path in "/metrics", "/api/v1/observer/system":
        assert PASSWORD.encode() not in gateway.ask(site, "GET", path).body
    assert site.stop() == 0
    has(says(site, "promote", *location, "--config", "new.conf", stdin=service.secret.encode()), "--location " + service.url)
    finds_nothing(site, "data", "service", what=PASSWORD)
    service.site.stop()
    has(says(site, "doctor", code=1), service.url)


@pytest.mark.parametrize("proxy", ["http://127.0.0.1:1", "http://127.0.0.1:port", "odd://127.0.0.1:1"])
def test_a_proxy_that_fails(site, proxy):
    site.shared_environment.update(http_proxy=with_login(proxy), no_proxy="", NO_PROXY="")
    site.configure([{"name": "far", "backend": "s3", "s3": {
        "endpoint": with_login("http://s3.invalid"), "bucket": "b", "access_key": "a", "secret_key": "s"}}])
    site.spawn("knarrd")
    until(lambda: "http://s3.invalid: " in says(site, "status"), "the status has the reason")


def test_vault(site):
    vault = VaultServer()
    site.configure()
    settings = {"address": with_login(vault.url), "token": vault.token, "kv_version": 2}
    text = json.dumps({**json.loads(content_of(site.conf)), "encryption": {"enabled": True, "provider": "vault", "vault": settings}})
    site.write_conf(text)
    site.start()
    has(says(site, "doctor"), vault.url)
    says(site, "key", "init", code=1)
    site.write_conf(text.replace(PASSWORD, PASSWORD + "b"))
    has(says(site, "config", "reload") + site.logged(), "with another login")
    assert site.stop() == 0
    vault.is_sealed = True
    has(says(site, "doctor", code=1), vault.url)
    vault.stop()
    has(says(site, "doctor", code=1), vault.url)


def test_etcd(site):
    url = with_login("http://127.0.0.1:1")
    for members in [url], [url.removeprefix("http://")]:
        site.configure([], {"cluster": {"etcd": members, "nodes": ["a", "b"], "key_file": "cluster.key"}})
        has(says(site, "cluster", "status"), "127.0.0.1:1")
    site.configure([], {"cluster": url})
    has(says(site, "cluster", "status"), "'http://127.0.0.1:1' is not")

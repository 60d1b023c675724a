"""The recipe "knarr behind a proxy", with the real nginx. page_story.py opens the page through it, and proxy_story.py needs no nginx."""

import contextlib
import glob
import os
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from support import has, same
from support.nginx import behind_nginx, needs_nginx

pytestmark = needs_nginx

MIB = 1 << 20
NAMES = "'a b.txt' 'wörld & <x>' '100% +;=' 'what? #1' '%2F'"


def files_of_nginx(site):
    """The temporary files that nginx has open. It removes their names at once."""
    targets = []
    for link in glob.glob("/proc/[0-9]*/fd/*"):
        with contextlib.suppress(OSError):
            targets.append(os.readlink(link))
    return [target for target in targets if target.startswith(site.path("home/ann/nginx/")) and target.endswith("(deleted)")]


@pytest.mark.parametrize("prefix", ["/knarr", ""], ids=["below_a_path", "without_a_path"])
def test_webdav_links_and_the_api_work(site, prefix):
    with behind_nginx(site, prefix) as proxy:
        same(proxy.ask("GET", "/webdav/resources/phone.jpg", headers={"X-API-Key": ""}).status, 401)
        has(proxy.ask("GET", "/").body, b"<title>")

        proxy.run("mkdir up; for name in %s; do echo $name >\"up/$name\"; done; head -c 40M /dev/urandom >up/large" % NAMES)
        for name, url in ("far", proxy.url), ("near", "http://127.0.0.1:1933"):
            proxy.run("rclone config create -q %s webdav vendor=owncloud url=%s/webdav/resources bearer_token=%s" % (name, url, proxy.key))
        proxy.run("export RCLONE_CA_CERT=files.crt RCLONE_RETRIES=1; rclone copy up far:up && rclone moveto far:up far:moved")
        proxy.run("rclone copy far:moved far && diff -r up far && rclone copy near:moved near && diff -r up near")

        link = proxy.ask("POST", "/api/v1/fs/share", {"uri": "viking://resources/moved/wörld & <x>"}).result()["url"]
        assert link.startswith(proxy.url + "/share?"), link
        same(proxy.run("curl -sf '%s'" % link), "wörld & <x>\n")

        admin = {"X-API-Key": proxy.run("knarr access add boss --admin").strip()}
        proxy.ask("GET", "/api/v1/system/sync/viking://resources/moved", headers=admin).result()


def test_s3_works(site):
    with behind_nginx(site) as proxy:
        for key in "a b+c%2F?#ö", "a//b", "a/./b/../c":
            proxy.s3.do("PUT", "/my-bucket/" + key, b"text", {"x-amz-meta-my_name.x": "1", "Accept-Encoding": "identity"})
            same(proxy.s3.do("GET", "/my-bucket/" + key).headers["x-amz-meta-my_name.x"], "1")
            has(proxy.s3.pages("my-bucket"), key)
        same(proxy.s3.send("PUT", proxy.s3.link("PUT", "/my-bucket/linked"), b"x" * 3 * MIB).status, 200)

        proxy.run("knarr access add later --bucket my-bucket >later.env; set -a; . ./later.env; set +a; head -c 40M /dev/urandom >large")
        aws = "aws --ca-bundle files.crt --region us-east-1 --endpoint-url $AWS_ENDPOINT_URL s3"
        proxy.run("%s cp --quiet large s3://my-bucket/ && %s cp s3://my-bucket/large - | cmp - large" % (aws, aws))
        has(proxy.run("echo $AWS_ENDPOINT_URL"), "https://files.example.com:9443")


def test_large_bodies_stay_off_the_proxys_disk(site):
    with behind_nginx(site) as proxy, contextlib.closing(proxy.connect()) as connection:
        def pieces():
            yield from [b"x" * MIB] * 64
            same(files_of_nginx(site), [])

        path, headers = "/knarr/webdav/resources/large", {"X-API-Key": proxy.key}
        connection.request("PUT", path, pieces(), headers)
        answer = connection.getresponse()
        same((answer.status, answer.read()), (201, b""))
        connection.request("GET", path, headers=headers)
        answer = connection.getresponse()
        for _ in range(64):
            assert answer.read(MIB) == b"x" * MIB
            same(files_of_nginx(site), [])


def test_the_challenge_gets_through_and_long_requests_outlast_the_defaults_of_nginx(site):
    """By default, nginx discards a body for 30 seconds, and waits 60 for an answer."""
    def challenge(body, size):
        with contextlib.closing(proxy.connect()) as connection:
            connection.request("PUT", "/knarr/webdav/resources/a", body, {"Content-Length": size})
            answer = connection.getresponse()
            same((answer.status, answer.headers["WWW-Authenticate"][:5]), (401, "Basic"))

    def drip(seconds):
        for _ in range(seconds):
            yield b"x" * 1000
            time.sleep(1)

    with behind_nginx(site) as proxy, ThreadPoolExecutor() as pool:
        query = {"uri": "viking://resources/photos"}
        cursor = proxy.ask("GET", "/api/v1/fs/changes", query={**query, "cursor": "now"}).result()["cursor"]
        poll = pool.submit(proxy.ask, "GET", "/api/v1/fs/changes", query={**query, "cursor": cursor, "timeout": 100}, timeout=120)
        for size in [100 << 10, MIB, 30 * MIB] * 10:
            challenge(b"x" * size, size)
        challenge(drip(65), 65000)
        assert not poll.done(), poll.result().body
        proxy.run("knarr write photos/new --content new")
        same([change["name"] for change in poll.result().result()["changes"]], ["new"])

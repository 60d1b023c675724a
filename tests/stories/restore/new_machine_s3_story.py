"""`knarr recover --location` with a bucket of a real S3 service."""

import contextlib
import os
import re
import shlex
import shutil
import signal
import time

from proxy import Proxy
from services import Ceph
from support import backup, content_of, has, health, tree, until
from support.buckets import VERSIONING, set_up, store
from support.new_machine import RESOURCES, Region, burn, configure, copy_key
from support.promotion import fill, serves_files
from support.trees import make
from support.versions import moment


def cloud(service, prefix, **more):
    return {"name": "cloud", "backend": "s3", "keep_days": 40, "s3": {
        "endpoint": service.url, "bucket": service.bucket, "prefix": prefix, "access_key": service.key,
        "secret_key": service.secret, **more}}


def recover(site, service, place, *words, secret=None, code=0):
    done = site.run("recover", "--location", place, "--access-key", service.key, *words, stdin=(secret or service.secret).encode() + b"\n")
    said = (done.stdout + done.stderr).decode()
    assert (done.returncode, service.secret in said) == (code, False), said
    return said


def test_a_bucket_its_credentials_and_the_key_are_enough(site):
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
        assert tree(site.path("beside", RESOURCES)) == {b"box": b"content"}
        key, url = copy_key(site), "%s/%s/one" % (service.url, service.bucket)
        burn(site, signal.SIGKILL)
        site.server_environment.clear()
        has(recover(site, service, url, "--key", key, secret="wrong", code=1), "Signature")
        has(recover(site, service, url + "x", "--key", key, code=1), "Is the prefix right?")
        objects = service.objects("one/")
        recover(site, service, "s3://%s/one" % service.bucket, "--s3-endpoint", service.url, "--key", key, "--to", "out")
        assert (tree(site.path("out", RESOURCES)), service.objects("one/")) == ({b"box": b"content"}, objects)
        has(recover(site, service, url, "--key", key), "versions for 40 days")
        site.start()
        site.write("new", "new", "--wait")
        assert site.knarr("cat", "box") == "content"
        site.knarr("verify", "--content")


def test_a_bucket_keeps_the_alarm_of_a_folder(site):
    photos = {"%d.jpg" % number: b"photo %d" % number for number in range(25)}
    make(site, photos, "photos")
    with Ceph() as service:
        configure(site, cloud(service, "alarm"), encrypts=True, knarr={"folders": [{"path": site.path("photos"), "uri": "viking://resources/photos"}]})
        site.start()
        site.in_sync()
        health.ends_ok(site)
        make(site, {name: b"pay for " + name.encode() for name in photos}, "photos")
        site.in_sync()
        key = copy_key(site)
        burn(site, signal.SIGKILL)
        shutil.rmtree(site.path("photos"))
        said = recover(site, service, "%s/%s/alarm" % (service.url, service.bucket), "--key", key)
        site.start()
        assert "folder_lost_files" in health.problems(site)
        for words in re.findall(r"(?m)^ +knarr (restore .*)", said):  # two, if the kill has come before the loss had settled
            site.knarr(*shlex.split(words))
        assert {name: content_of(site.path("photos", name)) for name in photos} == photos
        health.poll(site, lambda: not health.problems(site), "OK")


def test_a_bucket_becomes_the_primary_of_a_new_machine_and_stops_the_old_server(old):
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
            assert region.knarr("cat", "a") == "new"


def test_a_versioned_bucket_gives_the_settings_from_before_an_attack(site):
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
        assert site.knarr("cat", "x") == "mine"
        site.write("y", "y", "--wait")


def test_a_disk_that_was_away_gets_the_settings_from_the_bucket(site):
    with Ceph() as service:
        configure(site, backup("a", site.path("a")), cloud(service, "four"), encrypts=True)
        site.start()
        site.write("x", "old", "--wait")
        site.knarr("backup", "pause", "a")
        site.knarr("config", "set", "backup.a.away_days", "3")
        site.write("x", "new")
        site.knarr("wait", "--on", "cloud")
        until(lambda: b"other settings" not in site.run("drill", "cloud").stdout, "the kit has the change")
        key, text = copy_key(site), content_of(site.conf)
        burn(site)
        site.knarr("recover", "--location", site.path("a"), "--key", key)
        site.start()
        assert (site.knarr("cat", "x"), content_of(site.conf).strip()) == ("new", text.strip())


def test_to_compares_a_disk_with_a_bucket(site):
    with Ceph() as service:
        configure(site, backup("a", site.path("a")), cloud(service, "one"), encrypts=True,
                  agfs={"redirects": [{"type": "FileExtensionPolicy", "extensions": ["zip"], "target": ["cloud"]}]})
        site.start()
        site.write("x", "old")
        site.in_sync()
        site.knarr("backup", "pause", "a")
        for name in "x", "y.zip":
            site.write(name, "new")
        site.knarr("wait", "--on", "cloud")
        key = copy_key(site)
        burn(site)
        said = site.knarr("recover", "--location", site.path("a"), "--key", key, "--to", "old", code=1)
        has(said, "'cloud' has later changes")
        assert "later changes" not in recover(site, service, said.split("--location ")[1].split()[0], "--key", key, "--to", "new")
        assert tree(site.path("new", RESOURCES)) == {b"x": b"new", b"y.zip": b"new"}


def list_like_minio(method, path):
    """With versioning, MinIO still lists a directory after all of its objects have been deleted."""
    def answer(ask):
        status, _, body = ask()
        ghost = b"<CommonPrefixes><Prefix>openviking/default/</Prefix></CommonPrefixes>"
        return status, [], body if b"<CommonPrefixes>" in body else body.replace(b"</ListBucketResult>", ghost + b"</ListBucketResult>")

    return answer if "delimiter=" in path and path.endswith("prefix=openviking%2F") else None


def test_an_emptied_bucket_with_versioning_becomes_the_primary_but_one_with_a_file_does_not(site, service):
    set_up(service, service.bucket, "versioning", VERSIONING)
    with Proxy(service) as proxy:
        site.primary = {"backend": "s3", "s3": store(proxy)["s3"]}
        configure(site, encrypts=True)
        site.start()
        fill(site)
        command = "recover", "--location", site.path("a"), "--key", copy_key(site)
        burn(site)
        proxy.choose_fault = list_like_minio
        for key in service.objects("openviking/").keys() - {RESOURCES + "/dir/b"}:
            service.ask("DELETE", "/%s/openviking/%s" % (service.bucket, key))
        has(site.refused(*command), "has other files")
        service.ask("DELETE", "/%s/openviking/%s/dir/b" % (service.bucket, RESOURCES))
        site.knarr(*command)
        site.start()
        serves_files(site)

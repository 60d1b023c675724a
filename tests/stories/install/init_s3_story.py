"""knarr init with a bucket of a real S3 service."""

import os

from services import Swift
from support import content_of, has
from support.init import INIT, follow_advice
from support.terminal import Terminal


def test_init_checks_the_bucket_first_and_shows_no_secret(site):
    with Swift() as service:
        def refused(name, secret):
            done = site.run(*INIT, "--dir", "other", "--config", "other.conf", "--bucket", name, "--s3-endpoint",
                            service.url, "--access-key", service.key, stdin=secret.encode() + b"\n")
            assert (done.returncode, os.path.exists(site.path("other.conf"))) == (1, False), done.stderr
            assert secret.encode() not in done.stdout + done.stderr
            return done.stderr.decode()

        terminal = Terminal(site, ["knarr", *INIT])
        terminal.answer("Directory", "")
        terminal.answer("second disk", "")
        for address, secret in (service.url, "wrong-secret"), ("", service.secret):
            terminal.answer("S3 bucket", service.bucket + "/first")
            terminal.answer("  Address", address)
            terminal.answer("  Region", "")
            terminal.answer("  Access key", service.key)
            terminal.answer("  Secret key", secret)
        status, output = terminal.end()
        assert (status, service.secret in output, "wrong-secret" in output) == (0, False, False), output
        assert (os.stat(site.conf).st_mode & 0o777, service.secret.encode() in content_of(site.conf)) == (0o600, True)
        has(follow_advice(site, output)[1], "bucket (s3)")
        assert site.stop() == 0
        service.ask("PUT", "/%s/photos/a.jpg" % service.bucket, body=b"mine")
        for prefix in "/first", "/photos", "":
            has(refused(service.bucket + prefix, service.secret), "has files")
        has(refused("no-such-bucket", service.secret), "NoSuchBucket")


def test_backup_add_checks_the_bucket_first_and_shows_no_secret(site):
    with Swift() as service:
        def add(bucket, secret):
            done = site.run("backup", "add", "cloud", "s3://" + bucket, "--s3-endpoint", service.url, "--access-key", service.key,
                            stdin=secret.encode() + b"\n")
            assert secret.encode() not in done.stdout + done.stderr
            return done.returncode, (done.stdout + done.stderr).decode()

        site.configure([])
        site.start()
        before = content_of(site.conf)
        service.ask("PUT", "/%s/photos/a.jpg" % service.bucket, body=b"mine")
        for name, secret, reason in ((service.bucket, "wrong-secret", "Signature"), ("no-such-bucket", service.secret, "NoSuchBucket"),
                                     (service.bucket + "/photos", service.secret, "has files")):
            status, output = add(name, secret)
            assert (status, reason in output, content_of(site.conf)) == (1, True, before), output
        status, output = add(service.bucket + "/new", service.secret)
        assert (status, "for 30 days" in output) == (0, True), output
        has(output, "The bucket gets plain files", "knarr key encrypt")
        site.knarr("write", "a", "--content", "a", "--acks", "1")

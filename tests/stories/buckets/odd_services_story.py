"""The habits of hosted S3 services, played by a proxy in front of Ceph; and backups that were copied between a bucket and a disk."""

import json
import os
import re
import shlex
import signal
import ssl
import subprocess
import threading
import time
import urllib.parse
from http.server import HTTPServer

from proxy import Proxy
from services import Ceph
from support import MIB, ROOT, backup, content_of, has, tree, until
from support.buckets import VERSIONING, content, doctor_check, error, objects, set_up, store
from support.new_machine import RESOURCES, burn, configure, copy_key
from support.versions import moment

CONDITIONS = ("if-match", "if-none-match", "x-amz-copy-source-if-match")
LONG = "x" * 240 + "#" * 6  # 258 bytes in a key


def habit(proxy, answer):
    """Let answer(method, path, ask) take each request. If it returns None, the service answers."""
    proxy.choose_fault = lambda method, path: lambda ask: answer(method, path, ask) or ask()


def without(pattern, ask):
    status, headers, body = ask()
    return status, [header for header in headers if header[0].lower() != "content-length"], re.sub(pattern, b"", body)


def forward_as(service, method, path, change):
    """Send a request without a body to the service, after change(parameters) has edited its query."""
    path, _, query = path.partition("?")
    parameters = dict(urllib.parse.parse_qsl(query, keep_blank_values=True))
    change(parameters)
    query = urllib.parse.urlencode(sorted(parameters.items()), quote_via=urllib.parse.quote)
    status, headers, body = service.ask(method, path, query)
    return status, list(headers.items()), body


def doctor_passes(site):
    checks = json.loads(site.run("doctor", "--json", name="knarrd").stdout)["checks"]
    assert [check for check in checks if check["status"] == "FAIL"] == []


def recover(site, service, *words):
    return site.knarr("recover", *words, stdin=service.secret.encode() + b"\n")


# ---- single requests ---------------------------------------------------------------------


def test_a_backup_goes_on_without_the_conditions_that_a_service_refuses(site, service):
    for status, code in (400, "NotImplemented"), (400, "InvalidArgument"), (501, "NotImplemented"):
        name = "%d%s" % (status, code)
        with Proxy(service) as proxy:
            habit(proxy, lambda method, path, ask: any(header in ask.headers for header in CONDITIONS) and error(status, code))
            site.configure([store(proxy, s3={"part_bytes": 5 * MIB})])
            site.start()
            site.knarr("put", "-", ROOT + "large", "--wait", stdin=b"x" * 6 * MIB)
            for text in "one", "two":
                site.write(ROOT + "small", text, "--wait")
            site.knarr("rm", ROOT + "small")
            proxy.count()
            site.knarr("mv", ROOT + "large", ROOT + name)
            site.in_sync()
            assert [request for request in proxy.count() if "partNumber" in request] == [], "the rename is still a copy"
            assert {key: size for key, size in objects(service).items() if key in ("large", "small", name)} == {name: 6 * MIB}
            site.stop()
            has(doctor_check(site, "Backup store service")["detail"], "no conditional writes")


def test_a_name_that_the_service_refuses_fails_alone(site, service):
    """The second service has an error code that knarr does not know."""
    def refuse(method, path, ask):
        key = urllib.parse.unquote_to_bytes(path.partition("?")[0])
        return max(map(len, key.split(b"/"))) > 255 and error(400, code)

    with Proxy(service) as proxy:
        habit(proxy, refuse)
        site.configure([store(proxy, keep_days=30)], sync_type="async")
        site.start()
        for code in "XMinioInvalidObjectName", "InvalidRequest":
            long = ROOT + code + "/" + urllib.parse.quote(LONG)
            for uri in ROOT + "old", ROOT + "moved":
                site.write(uri, "x", "--wait")
            for uri in long + ".a", long + "/below":
                site.write(uri, "x")
            site.knarr("mv", ROOT + "moved", long + ".b")
            site.knarr("rm", ROOT + "old")
            site.write(ROOT + "later", code)
            until(lambda: site.status("store")["refused"] == 4, "only the bad names are refused", 30)
            until(lambda: "old" not in objects(service), "the removal is applied", 30)
            assert content(service, "moved") == b"x", "the only copy of the renamed file stays"
            has(site.run("status").stdout.decode(), "x" * 40)
            until(lambda: "a recovery point" in site.run("drill").stdout.decode(), "the recovery points go on", 30)
            site.knarr("mv", long + ".a", ROOT + "short")
            site.knarr("rm", "-r", ROOT + code)
            site.in_sync()
            assert content(service, "short") == b"x"
            site.knarr("rm", ROOT + "short")
            site.in_sync()
            site.knarr("verify", "--content")


def test_a_wait_that_fails_for_a_refused_name_still_saves_the_recovery_point(site, service):
    """Otherwise a recovery right afterwards brings back the removed file."""
    with Proxy(service) as proxy:
        habit(proxy, lambda method, path, ask: "refused" in path and error(400, "XMinioInvalidObjectName"))
        site.configure([store(proxy, keep_days=30)], sync_type="async")
        site.start()
        site.write("old", "x", "--wait")
        site.write("refused", "has no copy")
        site.refused("wait")
        site.knarr("rm", "old")
        site.write("later", "x")
        has(site.refused("wait"), "XMinioInvalidObjectName")
        site.stop(signal.SIGKILL)
        os.rename(site.path("data"), site.path("lost"))
        site.knarr("recover", code=1)
        assert os.listdir(site.path("data/viking/default/resources")) == ["later"]


def refused_files(site, service, methods, status, code):
    """A firewall dislikes some names, and does not say what is wrong."""
    def refuse(method, path, ask):
        return ".php" in path.partition("?")[0] and method in methods and error(status, code)

    with Proxy(service) as proxy:
        habit(proxy, refuse)
        site.configure([store(proxy, s3={"part_bytes": 5 * MIB})], sync_type="async")
        site.start()
        for name in "old", "kept":
            site.write(ROOT + name, "x", "--wait")
        for name, size in ("a.php", 2 * MIB), ("b.php", 6 * MIB):
            site.knarr("put", "-", ROOT + name, stdin=b"x" * size)
        site.knarr("rm", ROOT + "old")
        until(lambda: site.status("store")["refused"] == 2, "both files are refused", 30)
        until(lambda: b"would bring 1 file," in site.run("drill").stdout, "a recovery point passes the removal", 30)
        has(site.knarr("drill", code=1), "missing", "a.php", "b.php")
        site.knarr("rm", ROOT + "a.php")
        site.knarr("rm", ROOT + "b.php")
        site.in_sync()


def test_a_name_that_always_gets_403_ends_no_recovery_points(site, service):
    refused_files(site, service, ("HEAD", "GET", "PUT", "POST", "DELETE"), 403, "AccessDenied")


def test_a_name_that_is_refused_only_in_an_upload_ends_no_recovery_points(site, service):
    refused_files(site, service, ("PUT", "POST"), 400, "Unheard")


def test_a_recovery_point_waits_for_a_file_that_is_denied_or_has_outgrown_its_copy(site, service):
    """If no file can be stored, or a file has outgrown the service, the last recovery point has to stay."""
    with Proxy(service) as proxy:
        site.configure([store(proxy)], sync_type="async")
        site.start()
        site.write(ROOT + "grown", "small", "--wait")
        site.in_sync()
        habit(proxy, lambda method, path, ask: int(ask.headers.get("content-length", 0)) > MIB and error(403, "AccessDenied"))
        site.knarr("put", "-", ROOT + "new", stdin=b"x" * 2 * MIB)
        until(lambda: "s3:PutObject" in site.run("status").stdout.decode(), "the status names the right")
        assert site.status("store")["refused"] == 0
        site.knarr("rm", ROOT + "new")
        site.in_sync()
        habit(proxy, lambda method, path, ask: int(ask.headers.get("content-length", 0)) > MIB and error(413, "EntityTooLarge"))
        site.knarr("put", "-", ROOT + "grown", stdin=b"x" * 2 * MIB)
        site.write(ROOT + "later", "x", "--wait")
        site.stop()
        recover(site, service, "--location", "%s/%s/openviking" % (proxy.url, proxy.bucket), "--access-key", proxy.key,
                "--consistent", "--to", "out")
        assert content_of(site.path("out", RESOURCES, "grown")) == b"small"


def test_a_backslash_is_escaped_because_some_services_read_it_as_a_slash(site, service):
    site.configure([store(service)])
    site.start()
    site.write(ROOT + "a/b", "first")
    site.write(ROOT + "a%5Cb", "second", "--wait")
    site.in_sync()
    assert objects(service) == {"": 0, "a/": 0, "a/b": 5, "a!5Cb": 6}


def test_a_refused_head_stops_no_file_and_blames_no_keys(site, service):
    """A proxy breaks the HEAD of pictures, and later a limit refuses their downloads."""
    with Proxy(service) as proxy:
        habit(proxy, lambda method, path, ask: method == "HEAD" and path.endswith(".jpg") and (403, [], b""))
        site.configure([store(proxy, keep_days=30)])
        site.start()
        for text in "", "one", "two":
            site.write(ROOT + "a.jpg", text, "--wait")
        site.knarr("mv", ROOT + "a.jpg", ROOT + "b.jpg")
        site.in_sync()
        site.knarr("verify", "--content")
        habit(proxy, lambda method, path, ask: method in ("HEAD", "GET") and path.endswith(".jpg") and error(403, "AccessDenied"))
        has(site.run("drill").stdout.decode(), "the same keys can read other objects")


def test_a_limit_on_the_size_of_requests_is_named(site, service):
    with Proxy(service) as proxy:
        habit(proxy, lambda method, path, ask: int(ask.headers.get("content-length", 0)) > 6 * MIB and (413, [], b"<html/>"))
        site.configure([store(proxy)], sync_type="async")
        check = doctor_check(site, "Backup store service")
        assert check["status"] == "FAIL"
        has(check["fix"], "part_bytes")
        site.start()
        site.knarr("put", "-", ROOT + "large", stdin=b"x" * 7 * MIB)
        site.write(ROOT + "small", "x", "--wait")
        until(lambda: "answers 413" in site.run("status").stdout.decode(), "the status has the reason")
        assert site.status("store")["refused"] == 1


# ---- listings ----------------------------------------------------------------------------


def test_a_listing_without_a_token_goes_on_after_its_last_key(site, service):
    """Pages have two entries, and never say where the next page begins."""
    def list_briefly(method, path, ask):
        def shorten(parameters):
            parameters["max-keys"] = str(min(2, int(parameters.get("max-keys", 2))))
            for name in ignored:
                parameters.pop(name, None)
        if "list-type=" in path or "versions=" in path:
            return without(rb"<Next(\w+)>.*?</Next\1>", lambda: forward_as(service, method, path, shorten))

    ignored = []
    set_up(service, service.bucket, "versioning", VERSIONING)
    with Proxy(service) as proxy:
        configure(site, store(proxy, keep_days=30))
        site.start()
        names = ["a", "b/1", "b/2", "b/3", "b0", "c/1", "d"]
        for name in names:
            site.write(ROOT + name, "old")
        site.in_sync()
        time.sleep(1)  # a bucket dates its versions in seconds
        before = moment(site)
        time.sleep(1)
        for text in "1", "2", "3":
            site.write(ROOT + "a", text, "--wait")
        habit(proxy, list_briefly)
        has(site.knarr("verify"), "7 files, no findings")
        recover(site, service, "--location", "%s/%s/openviking" % (proxy.url, proxy.bucket), "--access-key", proxy.key,
                "--at", before, "--to", "out")
        assert [content_of(site.path("out", RESOURCES, name)) for name in names] == [b"old"] * len(names)
        ignored += ["start-after", "marker"]
        done = site.run("verify")
        has((done.stdout + done.stderr).decode(), "cuts the listing")
        site.stop()
        has(site.run("doctor", name="knarrd").stdout.decode(), "cuts the listing")


# ---- doctor ------------------------------------------------------------------------------


def test_doctor_asks_no_more_of_a_service_than_a_backup_does(site, service):
    """A backup works at each of these services."""
    changed = {}

    def once_a_second(method, path, ask):
        if method in ("PUT", "DELETE") and "?" not in path:
            if time.monotonic() < changed.get(path, 0) + 1:
                return error(429, "SlowDown")
            changed[path] = time.monotonic()
        return None

    with Proxy(service) as proxy:
        site.configure([store(proxy)])
        for answer in (once_a_second,
                       lambda method, path, ask: "?delete" in path and error(400, "MissingArgument"),
                       lambda method, path, ask: method == "GET" and "uploadId" in path and error(501, "NotImplemented"),
                       lambda method, path, ask: "x-amz-copy-source" in ask.headers and error(501, "NotImplemented")):
            habit(proxy, answer)
            doctor_passes(site)
        has(doctor_check(site, "Backup store service")["detail"], "cost an upload")
        assert objects(service, "openviking/") == {}


# ---- a new machine -----------------------------------------------------------------------


def test_a_bucket_in_the_host_name_needs_no_setting_also_after_a_fire(site):
    """No setting names the style. The drill prints the command for the day after the fire."""
    with Ceph(rgw_dns_name="localhost") as service, Proxy(service) as proxy:
        proxy.url = proxy.url.replace("127.0.0.1", "localhost")
        habit(proxy, lambda method, path, ask: ask.headers["host"].startswith("localhost") and
              error(403, "SecondLevelDomainForbidden"))
        configure(site, backup("a", site.path("a")), encrypts=True)
        site.start()
        site.knarr("backup", "add", "cloud", "s3://" + proxy.bucket + "/one", "--s3-endpoint", proxy.url, "--access-key", proxy.key,
                   stdin=proxy.secret.encode() + b"\n")
        site.write(ROOT + "x", "precious")
        site.in_sync()
        command = re.search(r"knarr recover (--location .* --key -)", site.knarr("drill", "--key", copy_key(site))).group(1)
        burn(site)
        words = [*shlex.split(command)[:-1], site.path("copy.key")]
        has(site.run("recover", *words, stdin=b"wrong\n").stderr.decode(), "SignatureDoesNotMatch")
        own_host = proxy.url.replace("//", "//%s." % proxy.bucket)
        recover(site, service, "--location", "s3://%s/one" % proxy.bucket, "--s3-endpoint", own_host, *words[2:], "--to", "one")
        recover(site, service, *words, "--to", "two")
        assert [content_of(site.path(out, RESOURCES, "x")) for out in ("one", "two")] == [b"precious"] * 2
        recover(site, service, "--location", own_host + "/one", *words[2:])
        site.start()
        assert site.knarr("cat", "x") == "precious"
        site.knarr("backup", "resume", "a")
        site.write(ROOT + "y", "y", "--wait")


def test_a_drill_with_the_key_sends_the_requests_of_a_new_machine(site, service):
    """The server can do without a listing of the top directory, but a new machine looks for the kits there."""
    def deny_top(method, path, ask):
        return urllib.parse.parse_qs(path.partition("?")[2]).get("prefix") == ["openviking/"] and error(403, "AccessDenied")

    with Proxy(service) as proxy:
        configure(site, store(proxy), encrypts=True)
        site.start()
        site.write(ROOT + "x", "precious")
        site.in_sync()
        habit(proxy, deny_top)
        has(site.knarr("drill", "--key", copy_key(site), code=1), "unreachable", "s3:ListBucket")


def test_a_drill_with_the_key_does_not_use_a_ca_file_that_a_new_machine_lacks(site):
    """Only ov.conf names the certificate, and ov.conf lies in the bucket."""
    certificate, key = site.path("cert.pem"), site.path("key.pem")
    subprocess.run(["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "2", "-subj", "/CN=test", "-addext",
                    "subjectAltName=IP:127.0.0.1", "-keyout", key, "-out", certificate], check=True, capture_output=True)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate, key)
    with Ceph() as service:
        proxy = Proxy(service)
        proxy.server.socket = context.wrap_socket(proxy.server.socket, server_side=True)
        proxy.url = proxy.url.replace("http:", "https:")
        with proxy:
            configure(site, store(proxy, s3={"ca_file": certificate}), encrypts=True)
            site.start()
            site.write(ROOT + "x", "precious")
            site.in_sync()
            has(site.knarr("drill", "--key", copy_key(site), code=1), "unreachable", "update-ca-certificates")
            site.stop()
            done = site.run("drill", "--key", site.path("copy.key"), env={**site.environment(), "AWS_CA_BUNDLE": certificate})
            assert done.returncode == 0, done.stdout


NAMES = ["C++/icon@2x.png", "50%/what?#", "a+", "a!2B", "b!2B", "back\\slash", "Icon\r"]


def fill(site, item, encrypts):
    """Store odd names, a link, an empty directory and an old version. Return the time of that version."""
    source = site.path("source")
    for name in NAMES:
        os.makedirs(os.path.dirname(os.path.join(source, name)), exist_ok=True)
        with open(os.path.join(source, name), "w", newline="") as file:
            file.write(name)
    os.mkdir(source + "/empty+")
    os.symlink("a+", source + "/link@")
    configure(site, item, encrypts=encrypts)
    site.start()
    site.knarr("put", "-r", source, ROOT + "f")
    site.write(ROOT + "v+", "old")
    before = moment(site)
    site.write(ROOT + "v+", "new")
    site.in_sync()
    copy_key(site)
    burn(site)
    return before


def check_copy(site, service, before, *place, crashes=False):
    """The files come back from the copy, which then serves the new server without a finding."""
    place = ("--location", *place, "--key", site.path("copy.key"))
    for out, words, version in ("now", (), b"new"), ("then", ("--at", before), b"old"):
        recover(site, service, *place, *words, "--to", out)
        files = site.path(out, RESOURCES)
        assert (tree(files + "/f"), os.readlink(files + "/f/link@"), content_of(files + "/v+")) == \
            (tree(site.path("source")), "a+", version)
    recover(site, service, *place)
    if crashes:  # when the files of C++ have their real names, but the directory does not
        done = site.run(name="knarrd", env={**site.environment(), "KNARR_FAULT": "call=rename path=C++ do=kill"})
        assert done.returncode == -signal.SIGKILL
        recover(site, service, *place, "--to", "halfway")
        assert tree(site.path("halfway", RESOURCES, "f")) == tree(site.path("source"))
    site.start()
    site.knarr("rm", "-r", ROOT + "f/C++")
    site.in_sync()
    has(site.knarr("verify", "--content"), "no findings")
    assert site.knarr("cat", ROOT + "v+", "--at", before) == "old"
    site.knarr("drill", "--all")


def downloaded(site, service, encrypts):
    before = fill(site, store(service, keep_days=30, s3={"normalize_encoding_chars": "?#%+@v"} if encrypts else {}), encrypts)
    for key in objects(service, "openviking/"):
        if not key.endswith("/"):
            os.makedirs(os.path.dirname(site.path("download", key)), exist_ok=True)
            with open(site.path("download", key), "wb") as file:
                file.write(content(service, key, "openviking/"))
    check_copy(site, service, before, site.path("download"), crashes=not encrypts)
    assert sorted(name for name in os.listdir(site.path("download", RESOURCES, "f")) if "!" in name) == ["a!2B", "b!2B"]


def test_a_downloaded_bucket_restores_also_after_a_crash_while_its_files_are_renamed(site, service):
    downloaded(site, service, False)


def test_a_downloaded_bucket_restores_with_encryption_and_its_own_escaping(site, service):
    downloaded(site, service, True)


def uploaded(site, service, encrypts):
    before = fill(site, backup("a", site.path("a"), keep_days=30), encrypts)
    for top, _, names in os.walk(site.path("a")):
        for path in (os.path.join(top, name) for name in names):
            key = urllib.parse.quote(os.path.relpath(path, site.path("a")))
            assert service.ask("PUT", "/%s/up/%s" % (service.bucket, key), body=content_of(path))[0] == 200
    check_copy(site, service, before, "%s/%s/up" % (service.url, service.bucket), "--access-key", service.key)
    assert [key for key in objects(service, "up/default/") if "C" in key] == []


def test_an_uploaded_disk_restores(site, service):
    uploaded(site, service, False)


def test_an_uploaded_disk_restores_with_encryption(site, service):
    uploaded(site, service, True)


def test_an_endpoint_without_tls_that_lacks_its_scheme_is_explained(site):
    with HTTPServer(("127.0.0.1", 0), lambda link, *_: link.recv(4096) and link.sendall(b"HTTP/1.1 400 Bad Request\r\n\r\n")) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        bucket = {"bucket": "copies", "endpoint": "127.0.0.1:%d" % server.server_port, "access_key": "a", "secret_key": "b"}
        site.configure([{"name": "far", "backend": "s3", "s3": bucket}])
        has(site.knarr("doctor", code=1), "does not speak HTTPS", "begin its address with http://")
        server.shutdown()

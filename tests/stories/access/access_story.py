"""knarr access: keys for HTTP and S3, and their end."""

import concurrent.futures
import contextlib
import datetime
import json
import os
import re
import shutil
import socket
import urllib.parse

import pytest

from services import free_ports
from support import TIMEOUT_SECONDS, backup, content_of, document, gateway, has, needs_root, replace, tree, until
from support.addresses import needs_ipv6
from support.gateway import ask
from support.s3_api import ALL, Client, after, configure, md5, md5_header

ROOT = "5f0c9a1e7b3d48266c1fe0a4"
FILE = "/webdav/resources/a"
OWN = ("--account", "knarr.gateway")


def configure_both(site, s3_api=None, root=ROOT, **more):
    configure(site, s3_api, knarr={"http": True}, server={"port": 0, "root_api_key": root}, **more)


def both_after(site, act):
    count = len(gateway.addresses(site))
    s3 = after(site, act)
    site.url = until(lambda: gateway.addresses(site)[count:], "the gateway is ready")[-1]
    return s3


def serve(site, s3_api=None, **more):
    configure_both(site, s3_api, **more)
    s3 = both_after(site, site.start)
    s3.do("PUT", "/photos")
    s3.do("PUT", "/photos/a", b"private")
    site.write("a", "private")
    return s3


def http_key(site, *words):
    return site.knarr("access", "add", *words).strip()


def s3_key(site, s3, name, *words):
    output = dict(line.split("=") for line in site.knarr("access", "add", name, "--bucket", "photos", *words).split())
    return Client(s3.url, {"access_key": output["AWS_ACCESS_KEY_ID"], "secret_key": output["AWS_SECRET_ACCESS_KEY"]})


def status(site, key, path=FILE, method="GET", **more):
    return ask(site, method, path, headers={"X-API-Key": key}, **more).status


def listed(site):
    return {line.split()[0]: line.split()[1:] for line in site.knarr("access", "list").splitlines()[1:]}


def begin_request(url, method, target, headers, body=b""):
    """Sends a request without its last byte. The result sends that byte, and returns the answer."""
    address = urllib.parse.urlsplit(url)
    headers = {"Host": address.netloc, "Content-Length": len(body), "Connection": "close", **headers}
    text = ("%s %s HTTP/1.1\r\n%s\r\n" % (method, target, "".join("%s: %s\r\n" % pair for pair in headers.items()))).encode() + body
    connection = socket.create_connection((address.hostname, address.port), TIMEOUT_SECONDS)
    connection.sendall(text[:-1])

    def finish():
        with connection, contextlib.suppress(ConnectionError):
            connection.sendall(text[-1:])
            return connection.makefile("rb").read()
        return b""
    return finish


def begin_requests(site, key, s3):
    large = bytes(3 << 20)
    return [*(begin_request(site.url, method, path, {"X-API-Key": key}, body) for method, path, body in (
                ("GET", FILE, b""), ("GET", FILE, b"x"), ("PUT", FILE, b"late"), ("GET", "/metrics", b"x"))),
            *(begin_request(s3.url, method, *s3.prepare(method, "/photos/a", body), body) for method, body in (
                ("GET", b""), ("PUT", b"late"), ("PUT", large)))]


def test_an_http_key_has_its_user_and_role_until_it_is_revoked(site):
    serve(site)
    ann, phone, boss = http_key(site, "ann"), http_key(site, "phone", "--user", "ann"), http_key(site, "boss", "--admin")
    site.write("viking://user/ann/n", "of ann")
    assert [status(site, key, "/api/v1/content/read?uri=viking://user/ann/n") for key in (ann, phone, boss)] == [200, 200, 403]
    assert [status(site, key, "/api/v1/pack/backup", "POST") for key in (ann, boss)] == [403, 200]
    assert status(site, ann.rsplit(".", 1)[0] + "." + boss.rsplit(".", 1)[1]) == 401
    assert listed(site)["phone"] == ["http", "user", "default", "never", "active", "ann"]
    has(site.refused("access", "add", "ann"), "exists")
    connection = gateway.connect(site)
    assert status(site, ann, connection=connection) == 200
    site.knarr("access", "revoke", "ann")
    assert [status(site, key, connection=connection) for key in (ann, phone)] == [401, 200]
    assert [status(site, key) for key in (http_key(site, "ann"), ann)] == [200, 401]


def add_s3_key(site):
    """Return the address and the key that the command prints, and its notices."""
    done = site.run("access", "add", "app", "--bucket", "photos")
    variables = dict(line.split("=") for line in done.stdout.decode().splitlines())
    key = {"access_key": variables["AWS_ACCESS_KEY_ID"], "secret_key": variables["AWS_SECRET_ACCESS_KEY"]}
    return variables.get("AWS_ENDPOINT_URL"), key, done.stderr.decode()


@pytest.mark.parametrize("host, has_tls, origin", [
    ("127.0.0.1", False, "http://127.0.0.1"), ("127.0.0.1", True, "https://127.0.0.1"), ("[::1]", False, "http://[::1]"),
    ("*", False, "http://MACHINE"), ("0.0.0.0", False, "http://MACHINE"), ("[::]", True, "https://MACHINE")])
def test_an_s3_key_comes_with_an_address_for_its_clients(site, host, has_tls, origin):
    if ":" in host:
        needs_ipv6()
    if has_tls:
        gateway.certify(site, 2)
    port, = free_ports(1)
    tls = {"tls_certificate_file": site.path("crt"), "tls_key_file": site.path("key")} if has_tls else {}
    configure(site, {"listen": "%s:%d" % (host, port), **tls})
    after(site, site.start)
    url, key, notices = add_s3_key(site)
    assert url == "%s:%d" % (origin.replace("MACHINE", socket.gethostname()), port)
    assert ("set s3_api.public_url" in notices) == ("MACHINE" in origin)
    Client(url.replace("//" + socket.gethostname(), "//127.0.0.1"), key).do("PUT", "/photos")  # the name may not resolve


@pytest.mark.parametrize("s3_api, url, notice", [
    ({"listen": "*:0", "public_url": "https://s3.example.com/"}, "https://s3.example.com", ""),
    ({}, None, "knarr: the key comes without AWS_ENDPOINT_URL, because s3_api.listen has the port 0\n")])
def test_with_the_port_0_an_s3_key_has_only_a_public_url(site, s3_api, url, notice):
    serve(site, s3_api)
    assert add_s3_key(site)[::2] == (url, notice)
    assert re.fullmatch(r"[^=\s]+\n", site.knarr("access", "add", "ann")), "an HTTP key is printed alone"


def test_the_first_s3_key_has_the_address_at_which_it_turns_the_api_on(site):
    site.configure()
    site.start()
    url, key, notices = add_s3_key(site)
    has(notices, "the S3 API is now on at " + url.removeprefix("http://"))
    Client(url, key).do("PUT", "/photos")


def test_a_read_only_http_key_changes_nothing_through_any_route(site):
    """Tries every row of routes.def. A new row must refuse the key, unless you add its handler here."""
    only_reads = re.compile("page|health|ready|metrics|content_(read|download|abstract|overview)|search_(glob|grep)|ovpack_export|"
                            "fs_(ls|tree|stat|attrs|versions?|deleted|deletion|watched|changes)|system_(status|wait)|debug_health|"
                            "constant_result|observer_.*|(webdav|past)_(options|get|propfind)|fs_(past|ticket|download|find|timeline|undo|protection)")
    table = document("gateway/routes/routes.def")
    rows = re.findall(r'(?m)^ROUTE\("(.*?)", "(.*?)", (\w+),', table)
    serve(site)
    key = http_key(site, "prometheus", "--read-only")
    assert listed(site)["prometheus"][:2] == ["http", "read-only"]
    assert [status(site, key, path) for path in (FILE, "/metrics", "/api/v1/fs/ls?uri=s3://photos")] == [200, 200, 200]
    blind = site.knarr("--account", "monitoring", "access", "add", "blind", "--read-only").strip()
    assert [status(site, blind, path) for path in (FILE, "/metrics")] == [404, 200]
    site.in_sync()
    before = tree(site.path("data/viking"))
    uri = "viking://resources/a"
    body = {"uri": uri, "content": "changed", "from_uri": uri, "to_uri": uri + "2", "pattern": "a", "backup": "b1"}
    for method, pattern, handler in rows:
        path = pattern.replace("/webdav/*", FILE).replace("*", "x")
        answer = ask(site, method.replace("*", "POST"), path, None if method == "GET" else body, {"uri": uri},
                     {"X-API-Key": key, "Destination": site.url + FILE + "2"})
        is_allowed = bool(only_reads.fullmatch(handler)) or method == "GET" and handler.startswith("tasks_")
        assert (answer.status == 403) == (not is_allowed), (method, pattern, answer.body)
    assert len(rows) > 80
    assert tree(site.path("data/viking")) == before


def test_revoke_user_also_ends_the_keys_of_openviking(site):
    registered = "ZGVmYXVsdA.YW5u.eA"
    os.makedirs(site.path("data/viking/default/_system"))
    replace(site.path("data/viking/default/_system/users.json"), json.dumps({"users": {"ann": {"key": registered}}}))
    serve(site)
    keys = [registered, http_key(site, "phone", "--user", "ann"), http_key(site, "bob")]
    assert [status(site, key) for key in keys] == [200] * 3
    has(site.refused("access", "revoke", "ann"), "knarr access revoke --user ann")
    site.knarr("access", "revoke", "--user", "ann")
    assert [status(site, key) for key in keys] == [401, 401, 200]
    assert listed(site)["-"][-2:] == ["revoked", "default/ann"]
    assert [status(site, key) for key in (http_key(site, "ann"), keys[0])] == [200, 401]


def test_an_s3_key_has_its_buckets_and_rights_and_its_links_end_with_the_key(site):
    s3 = serve(site, {"public_url": "http://knarr.example"})
    reader, writer = s3_key(site, s3, "reader", "--read-only"), s3_key(site, s3, "writer", "--bucket", "more")
    writer.do("PUT", "/more")
    writer.ask("PUT", "/other").fails(403, "AccessDenied")
    reader.ask("PUT", "/photos/b").fails(403, "AccessDenied")
    assert reader.do("GET", "/").texts("Buckets/Bucket/Name") == ["photos"]
    Client(s3.url, {**reader.key, "access_key": "writer"}).ask("GET", "/").fails(403, "SignatureDoesNotMatch")
    shared = site.knarr("share", "s3://photos/a", "--access-key", "reader").strip().removeprefix("http://knarr.example")
    link = reader.link("GET", "/photos/a")

    def statuses():
        return [reader.ask("GET", "/photos/a").status, s3.send("GET", link).status,
                s3.send("GET", shared, headers={"Host": "knarr.example"}).status]
    assert statuses() == [200] * 3
    site.knarr("access", "revoke", "reader")
    assert statuses() == [403] * 3
    has(site.refused("share", "s3://photos/a", "--access-key", "reader"), "knarr access add")
    s3_key(site, s3, "reader", "--read-only").do("GET", "/photos/a")
    assert statuses() == [403] * 3
    configure_both(site, {"keys": [{**ALL, "read_only": True}]})
    Client(both_after(site, lambda: site.knarr("config", "reload")).url, writer.key).ask("GET", "/").fails(403, "InvalidAccessKeyId")
    assert listed(site)["writer"][-2:] == ["invalid", "photos,more"]
    has(site.run("access", "list").stderr.decode(), "the key 'writer' does not work", "s3_api.keys")
    has(site.knarr("access", "list", "--json"), '"no-parent"')


def test_a_key_ends_at_its_time(site):
    s3 = serve(site)
    lasting = http_key(site, "bob", "--until", "2150-01-02")
    key, client = http_key(site, "ann", "--for", "2s"), s3_key(site, s3, "app", "--for", "2s")
    until(lambda: client.ask("GET", "/photos/a").status == 403, "the key ends")
    assert [status(site, key), status(site, lasting)] == [401, 200]
    assert (listed(site)["ann"][4], listed(site)["bob"][3:5]) == ("ended", ["2150-01-02T00:00", "active"])


@pytest.mark.slow
def test_requests_under_way_end_with_their_key_also_in_a_gateway_that_drains(site):
    s3 = serve(site)
    size = 48 << 20
    s3.do("PUT", "/photos/large", bytes(size))
    key, client = http_key(site, "ann"), s3_key(site, s3, "app")
    innocent = begin_request(site.url, "PUT", FILE + "2", {"X-API-Key": http_key(site, "bob")}, b"of bob")
    unfinished = begin_requests(site, key, client)
    client.connection.request("GET", client.link("GET", "/photos/large"))
    download = client.connection.getresponse()
    assert download.status == 200
    both_after(site, lambda: site.knarr("config", "reload"))  # the requests stay with the old gateways
    for name in "ann", "app":
        site.knarr("access", "revoke", name)
    assert [finish()[9:12] for finish in unfinished + [innocent]] == [b"401"] * 4 + [b"403"] * 3 + [b"201"]
    assert len(download.fp.read(size)) < size
    assert [site.knarr("cat", uri) for uri in ("a", "s3://photos/a")] == ["private"] * 2


def test_a_key_that_a_reload_takes_away_opens_nothing_on_an_older_connection(site):
    replace(site.path("secret"), ALL["secret_key"])
    from_file = {"keys": [{"access_key": "all", "secret_key_file": site.path("secret"), "buckets": ["*"]}]}
    s3, key = serve(site, from_file), http_key(site, "ann")
    unfinished = begin_requests(site, key, s3)
    unfinished += begin_requests(site, key, both_after(site, lambda: site.knarr("config", "reload")))
    replace(site.path("secret"), "another secret")
    configure_both(site, from_file, root="new" + ROOT)
    site.knarr("config", "reload")
    assert {finish()[9:12] for finish in unfinished} - {b"", b"401", b"403"} == set()
    assert [site.knarr("cat", uri) for uri in ("a", "s3://photos/a")] == ["private"] * 2
    assert status(site, http_key(site, "ann2", "--user", "ann")) == 200


def test_an_add_only_key_neither_replaces_nor_removes(site):
    configured = {**ALL, "access_key": "configured", "add_only": True}
    s3 = serve(site, {"keys": [configured, ALL]})
    adder = s3_key(site, s3, "adder", "--add-only")
    foreign = {"uploadId": s3.begin_upload("/photos/foreign")}
    removal = b"<Delete><Object><Key>a</Key></Object></Delete>"
    adder.do("PUT", "/photos/new", b"new")
    adder.do("PUT", "/photos/copy", headers={"x-amz-copy-source": "photos/a"})
    for client in adder, Client(s3.url, configured):
        for request in (("PUT", "/photos/a", b"x"), ("PUT", "/photos/a", bytes(3 << 20)),
                        ("PUT", "/photos/a", b"x", {"If-Match": md5(b"private")}),
                        ("PUT", "/photos/a", b"", {"x-amz-copy-source": "photos/new"}),
                        ("PUT", "/photos/a", b"", {"x-amz-copy-source": "photos/a", "x-amz-metadata-directive": "REPLACE"}),
                        ("PUT", "/photos/a", b"", {"x-amz-acl": "private"}, {"acl": ""}),
                        ("DELETE", "/photos/a"), ("DELETE", "/photos"),
                        ("POST", "/photos", removal, md5_header(removal), {"delete": ""}),
                        ("PUT", "/photos/foreign", b"x", None, {**foreign, "partNumber": 1}),
                        ("DELETE", "/photos/foreign", b"", None, foreign)):
            has(client.ask(*request).fails(403, "AccessDenied"), "may add")
        client.do("PUT", "/photos/a/" + client.key["access_key"])  # the file of "a" gets another name
    for path, expected in ("/photos/parts", 200), ("/photos/a", 403):
        upload = adder.begin_upload(path)
        adder.do("PUT", path, b"x", query={"uploadId": upload, "partNumber": 1})
        assert adder.complete(path, upload, [(1, md5(b"x"))]).status == expected
    assert adder.do("GET", "/photos/a").body == b"private"


def test_an_add_only_key_wins_no_race_against_another_writer(site):
    s3 = serve(site)
    adder = s3_key(site, s3, "adder", "--add-only")
    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        for path in ("/photos/%d" % i for i in range(100)):
            list(pool.map(lambda client, path=path: client.ask("PUT", path, client.key["access_key"].encode()), (adder, s3)))
            assert s3.do("GET", path).body == b"all"
    for body in b"small", bytes(3 << 20):
        path = "/photos/late%d" % len(body)
        finish = begin_request(s3.url, "PUT", *adder.prepare("PUT", path, body), body)
        s3.do("PUT", path, b"first")
        assert finish()[9:12] in (b"403", b"409")  # the gateway or the server finds the object
        assert s3.do("GET", path).body == b"first"


def test_commands_at_the_same_time_lose_no_key(site):
    serve(site)
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        keys = list(pool.map(lambda i: http_key(site, "user%d" % i), range(8)))
    assert [status(site, key) for key in keys] == [200] * 8


def test_keys_and_revocations_survive_a_restart_and_a_restore_with_encryption(site):
    replace(site.path("master.key"), os.urandom(32).hex())
    os.chmod(site.path("master.key"), 0o600)
    s3 = serve(site, top={"encryption": {"enabled": True, "provider": "local", "local": {"key_file": site.path("master.key")}}})
    keys, client = [http_key(site, "ann"), http_key(site, "bob"), http_key(site, "phone", "--user", "bob")], s3_key(site, s3, "app")
    site.knarr("access", "revoke", "--user", "bob")
    for is_lost in False, True:
        site.in_sync()
        site.stop()
        if is_lost:
            shutil.rmtree(site.path("data"))
            site.knarr("recover", "--from", "b1")
        Client(both_after(site, site.start).url, client.key).do("GET", "/photos/a")
        assert [status(site, key) for key in reversed(keys)] == [401, 401, 200]


def test_restore_at_brings_keys_and_bucket_settings_back_only_by_name(site):
    s3 = serve(site, items=[backup("b1", site.path("b1"), keep_days=7)])
    key = http_key(site, "ann")
    policy = {"Statement": [{"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::photos/*"}]}
    s3.do("PUT", "/photos", json.dumps(policy).encode(), query={"policy": ""})
    site.in_sync()
    then = ("--at", datetime.datetime.now(datetime.timezone.utc).isoformat(), "--overwrite")
    site.knarr("access", "revoke", "ann")
    s3.do("DELETE", "/photos", query={"policy": ""})
    site.write("a", "scrambled")
    site.in_sync()

    has(site.knarr("restore", "--all", *then), "restored 1 file ", "keys and bucket settings stay")
    page = ask(site, "POST", "/api/v1/fs/restore", {"uri": "viking://resources/keys", "backup": "b1", "since_ns": "1"},
               headers={"X-API-Key": http_key(site, "eve", "--admin", *OWN)})
    assert (page.status, status(site, key), site.knarr("read", "a")) == (403, 401, "private")
    s3.ask("GET", "/photos", query={"policy": ""}).fails(404, "NoSuchBucketPolicy")

    for name in "keys", "s3://settings/photos":
        site.knarr(*OWN, "restore", name, *then)
    until(lambda: status(site, key) == 200, "the named list is back")
    until(lambda: s3.ask("GET", "/photos", query={"policy": ""}).status == 200, "the named policy is back")


def test_the_list_has_no_secret_and_a_forged_list_gives_no_key(site):
    s3 = serve(site)
    key, client = http_key(site, "ann"), s3_key(site, s3, "app", "--read-only")
    site.in_sync()
    text = content_of(site.path("b1/knarr.gateway/resources/keys")).decode()
    assert not any(secret in text for secret in (ROOT, ALL["secret_key"], client.key["secret_key"], key[-30:]))
    keys = json.loads(text)
    site.write("keys", json.dumps({"ann": {**keys["ann"], "role": "admin"}, "app": {**keys["app"], "role": "read-write"},
                                   "eve": keys["app"], "odd": {**keys["app"], "buckets": [1] * 99, "end": 2 ** 62}, "x": []}), *OWN)
    assert [status(site, http_key(site, "bob")), status(site, key)] == [200, 401]
    for name in "app", "eve", "odd", "x":
        assert Client(s3.url, {**client.key, "access_key": name}).ask("GET", "/photos/a").status == 403
    assert "odd" in listed(site)
    site.write("keys", "{", *OWN)
    until(lambda: status(site, key) == 503, "a damaged list admits no user")
    has(site.refused("access", "list"), "knarr --account knarr.gateway rm keys")
    site.knarr(*OWN, "rm", "keys")
    assert status(site, http_key(site, "ann")) == 200


def test_no_gateway_serves_the_account_of_the_list(site):
    serve(site)
    key = http_key(site, "eve", "--admin", *OWN)
    assert [status(site, key, "/webdav/resources/keys", "PUT"), status(site, key, "/api/v1/pack/backup", "POST")] == [403, 403]
    configure_both(site, {"keys": [{**ALL, "account": OWN[1]}]})
    has(site.refused("access", "list", code=2), "knarr's own")
    site.stop()
    gateway.serve(site)
    assert ask(site, "PUT", "/webdav/resources/keys", headers={"X-OpenViking-Account": OWN[1]}).status == 403


def test_a_member_of_the_group_manages_keys_and_writes_no_file(site):
    needs_root()
    serve(site)
    for path, mode in ("", 0o750), ("data", 0o710), ("data/.knarr", 0o710), ("data/.knarr/knarr.sock", 0o660):
        os.chmod(site.path(path), mode)
    member = {"user": 65534, "group": 0, "extra_groups": []}
    key = site.run("access", "add", "ann", **member).stdout.decode().strip()
    assert status(site, key) == 200
    assert (site.run("access", "revoke", "ann", **member).returncode, status(site, key)) == (0, 401)


def test_a_refused_command_says_what_is_missing(site):
    site.configure(knarr={"http": False})
    has(site.refused("access", "add", "ann"), "knarr config set knarr.http true")
    site.configure(knarr={"http": True})
    site.knarr("config", "set", "server.auth_mode", "trusted")
    has(site.refused("access", "add", "ann"), "knarr config set", "root_api_key")
    serve(site, {"keys": [{**ALL, "buckets": ["photos"]}]})
    has(site.refused("access", "add", "app", "--bucket", "*"), "no key with these rights")
    has(site.refused("access", "revoke", "all"), "Remove the key from")
    for words in ("add a/b", "add a --add-only", "add a --read-only --admin", "add a --bucket photos --admin", "add a --bucket X", "add a --until 2001-01-01",
                  "add a --for 1d --until 2150-01-01", "revoke", "revoke a --user b"):
        site.refused("access", *words.split(), code=2)
    assert list(listed(site)) == ["all"]


def test_doctor_warns_of_weak_secrets(site):
    for secret, warnings in ("hunter2", 2), ("ab" * 20, 2), (ROOT, 0):
        configure_both(site, {"keys": [{**ALL, "secret_key": secret}]}, root=secret)
        output = site.knarr("doctor")
        assert (output.count("is weak"), secret in output) == (warnings, False)

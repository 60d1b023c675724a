#!/usr/bin/python3
"""knarr access: keys for HTTP and S3, and their end."""

import concurrent.futures
import contextlib
import datetime
import json
import os
import shutil
import socket
import urllib.parse

import paths  # noqa: F401
import http_support
from http_support import ask
from s3_api_support import ALL, Client, after, configure, md5, md5_header
from support import TIMEOUT_SECONDS, backup, content_of, has, main, needs_root, replace, same, until

ROOT = "5f0c9a1e7b3d48266c1fe0a4"
FILE = "/webdav/resources/a"
OWN = ("--account", "knarr.gateway")


def settle(place, s3_api=None, root=ROOT, **more):
    configure(place, s3_api, knarr={"http": True}, server={"port": 0, "root_api_key": root}, **more)


def both_after(place, act):
    told = len(http_support.addresses(place))
    s3 = after(place, act)
    place.url = until(lambda: http_support.addresses(place)[told:], "the gateway is ready")[-1]
    return s3


def serve(place, s3_api=None, **more):
    settle(place, s3_api, **more)
    s3 = both_after(place, place.start)
    s3.do("PUT", "/photos")
    s3.do("PUT", "/photos/a", b"private")
    place.write("a", "private")
    return s3


def http_key(place, *words):
    return place.knarr("access", "add", *words).strip()


def derived_key(place, *words):
    return place.knarr("key", *words, name="knarr-gateway").strip()


def s3_key(place, s3, name, *words):
    said = dict(line.split("=") for line in place.knarr("access", "add", name, "--bucket", "photos", *words).split())
    return Client(s3.url, {"access_key": said["AWS_ACCESS_KEY_ID"], "secret_key": said["AWS_SECRET_ACCESS_KEY"]})


def status(place, key, path=FILE, method="GET", **more):
    return ask(place, method, path, headers={"X-API-Key": key}, **more).status


def listed(place):
    return {line.split()[0]: line.split()[1:] for line in place.knarr("access", "list").splitlines()[1:]}


def hold(url, method, target, headers, body=b""):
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


def hold_all(place, key, s3):
    large = bytes(3 << 20)
    return [*(hold(place.url, method, path, {"X-API-Key": key}, body) for method, path, body in (
                ("GET", FILE, b""), ("GET", FILE, b"x"), ("PUT", FILE, b"late"), ("GET", "/metrics", b"x"))),
            *(hold(s3.url, method, *s3.prepare(method, "/photos/a", body), body) for method, body in (
                ("GET", b""), ("PUT", b"late"), ("PUT", large)))]


def keys_for_http(place):
    serve(place)
    ann, phone, boss = http_key(place, "ann"), http_key(place, "phone", "--user", "ann"), http_key(place, "boss", "--admin")
    place.write("viking://user/ann/n", "of ann")
    same([status(place, key, "/api/v1/content/read?uri=viking://user/ann/n") for key in (ann, phone, boss)], [200, 200, 403])
    same([status(place, key, "/api/v1/pack/backup", "POST") for key in (ann, boss)], [403, 200])
    same(status(place, ann.rsplit(".", 1)[0] + "." + boss.rsplit(".", 1)[1]), 401)
    same(listed(place)["phone"], ["http", "user", "default", "never", "active", "ann"])
    has(place.refused("access", "add", "ann"), "exists")
    connection = http_support.connect(place)
    same(status(place, ann, connection=connection), 200)
    place.knarr("access", "revoke", "ann")
    same([status(place, key, connection=connection) for key in (ann, phone)], [401, 200])
    same([status(place, key) for key in (http_key(place, "ann"), ann)], [200, 401])


def all_keys_of_a_user(place):
    registered = "ZGVmYXVsdA.YW5u.eA"
    os.makedirs(place.path("data/viking/default/_system"))
    replace(place.path("data/viking/default/_system/users.json"), json.dumps({"users": {"ann": {"key": registered}}}))
    serve(place)
    keys = [derived_key(place, "ann"), derived_key(place, "ann", "--admin"), registered,
            http_key(place, "phone", "--user", "ann"), derived_key(place, "bob")]
    same([status(place, key) for key in keys], [200] * 5)
    has(place.refused("access", "revoke", "ann"), "knarr access revoke --user ann")
    place.knarr("access", "revoke", "--user", "ann")
    same([status(place, key) for key in keys], [401] * 4 + [200])
    same(listed(place)["-"][-2:], ["revoked", "default/ann"])
    same([status(place, key) for key in (http_key(place, "ann"), keys[0])], [200, 401])


def keys_for_s3(place):
    s3 = serve(place, {"public_url": "http://knarr.example"})
    reader, writer = s3_key(place, s3, "reader", "--read-only"), s3_key(place, s3, "writer", "--bucket", "more")
    writer.do("PUT", "/more")
    writer.ask("PUT", "/other").fails(403, "AccessDenied")
    reader.ask("PUT", "/photos/b").fails(403, "AccessDenied")
    same(reader.do("GET", "/").texts("Buckets/Bucket/Name"), ["photos"])
    Client(s3.url, {**reader.key, "access_key": "writer"}).ask("GET", "/").fails(403, "SignatureDoesNotMatch")
    shared = place.knarr("share", "s3://photos/a", "--access-key", "reader").strip().removeprefix("http://knarr.example")
    link = reader.link("GET", "/photos/a")

    def statuses():
        return [reader.ask("GET", "/photos/a").status, s3.send("GET", link).status,
                s3.send("GET", shared, headers={"Host": "knarr.example"}).status]
    same(statuses(), [200] * 3)
    place.knarr("access", "revoke", "reader")
    same(statuses(), [403] * 3)
    has(place.refused("share", "s3://photos/a", "--access-key", "reader"), "knarr access add")
    s3_key(place, s3, "reader", "--read-only").do("GET", "/photos/a")
    same(statuses(), [403] * 3)
    settle(place, {"keys": [{**ALL, "read_only": True}]})
    Client(both_after(place, lambda: place.knarr("reload")).url, writer.key).ask("GET", "/").fails(403, "InvalidAccessKeyId")
    same(listed(place)["writer"][-2:], ["no-parent", "photos,more"])


def a_key_ends(place):
    s3 = serve(place)
    lasting = http_key(place, "bob", "--until", "2150-01-02")
    key, client = http_key(place, "ann", "--for", "2s"), s3_key(place, s3, "app", "--for", "2s")
    until(lambda: client.ask("GET", "/photos/a").status == 403, "the key ends")
    same([status(place, key), status(place, lasting)], [401, 200])
    same((listed(place)["ann"][4], listed(place)["bob"][3:5]), ("ended", ["2150-01-02T00:00", "active"]))


def requests_under_way(place):
    s3 = serve(place)
    size = 48 << 20
    s3.do("PUT", "/photos/large", bytes(size))
    key, client = http_key(place, "ann"), s3_key(place, s3, "app")
    innocent = hold(place.url, "PUT", FILE + "2", {"X-API-Key": http_key(place, "bob")}, b"of bob")
    held = hold_all(place, key, client)
    client.connection.request("GET", client.link("GET", "/photos/large"))
    download = client.connection.getresponse()
    same(download.status, 200)
    both_after(place, lambda: place.knarr("reload"))  # the requests stay with the old gateways
    for name in "ann", "app":
        place.knarr("access", "revoke", name)
    same([finish()[9:12] for finish in held + [innocent]], [b"401"] * 4 + [b"403"] * 3 + [b"201"])
    assert len(download.fp.read(size)) < size
    same([place.knarr("cat", uri) for uri in ("a", "s3://photos/a")], ["private"] * 2)


def a_reload_takes_keys_away(place):
    replace(place.path("secret"), ALL["secret_key"])
    from_file = {"keys": [{"access_key": "all", "secret_key_file": place.path("secret"), "buckets": ["*"]}]}
    s3, key = serve(place, from_file), derived_key(place, "ann")
    held = hold_all(place, key, s3)
    held += hold_all(place, key, both_after(place, lambda: place.knarr("reload")))
    replace(place.path("secret"), "another secret")
    settle(place, from_file, root="new" + ROOT)
    place.knarr("reload")
    same({finish()[9:12] for finish in held} - {b"", b"401", b"403"}, set())
    same([place.knarr("cat", uri) for uri in ("a", "s3://photos/a")], ["private"] * 2)
    same(status(place, derived_key(place, "ann")), 200)


def add_only(place):
    configured = {**ALL, "access_key": "configured", "add_only": True}
    s3 = serve(place, {"keys": [configured, ALL]})
    adder = s3_key(place, s3, "adder", "--add-only")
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
        same(adder.complete(path, upload, [(1, md5(b"x"))]).status, expected)
    same(adder.do("GET", "/photos/a").body, b"private")


def add_only_in_a_race(place):
    s3 = serve(place)
    adder = s3_key(place, s3, "adder", "--add-only")
    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        for path in ("/photos/%d" % i for i in range(100)):
            list(pool.map(lambda client, path=path: client.ask("PUT", path, client.key["access_key"].encode()), (adder, s3)))
            same(s3.do("GET", path).body, b"all")
    for body in b"small", bytes(3 << 20):
        path = "/photos/late%d" % len(body)
        finish = hold(s3.url, "PUT", *adder.prepare("PUT", path, body), body)
        s3.do("PUT", path, b"first")
        assert finish()[9:12] in (b"403", b"409")  # the gateway or the server finds the object
        same(s3.do("GET", path).body, b"first")


def commands_at_once(place):
    serve(place)
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        keys = list(pool.map(lambda i: http_key(place, "user%d" % i), range(8)))
    same([status(place, key) for key in keys], [200] * 8)


def restart_and_restore(place):
    replace(place.path("master.key"), os.urandom(32).hex())
    os.chmod(place.path("master.key"), 0o600)
    s3 = serve(place, top={"encryption": {"enabled": True, "provider": "local", "local": {"key_file": place.path("master.key")}}})
    keys, client = [http_key(place, "ann"), http_key(place, "bob"), derived_key(place, "bob")], s3_key(place, s3, "app")
    place.knarr("access", "revoke", "--user", "bob")
    for is_lost in False, True:
        place.in_sync()
        place.stop()
        if is_lost:
            shutil.rmtree(place.path("data"))
            place.knarr("restore", "b1")
        Client(both_after(place, place.start).url, client.key).do("GET", "/photos/a")
        same([status(place, key) for key in reversed(keys)], [401, 401, 200])


def restore_of_a_time(place):
    s3 = serve(place, items=[backup("b1", place.path("b1"), keep_days=7)])
    key = http_key(place, "ann")
    policy = {"Statement": [{"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::photos/*"}]}
    s3.do("PUT", "/photos", json.dumps(policy).encode(), query={"policy": ""})
    place.in_sync()
    then = ("--at", datetime.datetime.now(datetime.timezone.utc).isoformat(), "--overwrite")
    place.knarr("access", "revoke", "ann")
    s3.do("DELETE", "/photos", query={"policy": ""})
    place.write("a", "scrambled")
    place.in_sync()

    has(place.knarr("restore", *then), "restored 1 file ", "keys and bucket settings stay")
    page = ask(place, "POST", "/api/v1/fs/restore", {"uri": "viking://resources/keys", "backup": "b1", "since_ns": "1"},
               headers={"X-API-Key": derived_key(place, "eve", "--admin", *OWN)})
    same((page.status, status(place, key), place.knarr("read", "a")), (403, 401, "private"))
    s3.ask("GET", "/photos", query={"policy": ""}).fails(404, "NoSuchBucketPolicy")

    for name in "keys", "s3://settings/photos":
        place.knarr(*OWN, "restore", name, *then)
    until(lambda: status(place, key) == 200, "the named list is back")
    until(lambda: s3.ask("GET", "/photos", query={"policy": ""}).status == 200, "the named policy is back")


def a_forged_list(place):
    s3 = serve(place)
    key, client = http_key(place, "ann"), s3_key(place, s3, "app", "--read-only")
    place.in_sync()
    text = content_of(place.path("b1/knarr.gateway/resources/keys")).decode()
    assert not any(secret in text for secret in (ROOT, ALL["secret_key"], client.key["secret_key"], key[-30:]))
    keys = json.loads(text)
    place.write("keys", json.dumps({"ann": {**keys["ann"], "role": "admin"}, "app": {**keys["app"], "role": "read-write"},
                                    "eve": keys["app"], "odd": {**keys["app"], "buckets": [1] * 99, "end": 2 ** 62}, "x": []}), *OWN)
    same([status(place, http_key(place, "bob")), status(place, key)], [200, 401])
    for name in "app", "eve", "odd", "x":
        same(Client(s3.url, {**client.key, "access_key": name}).ask("GET", "/photos/a").status, 403)
    assert "odd" in listed(place)
    place.write("keys", "{", *OWN)
    until(lambda: status(place, derived_key(place, "bob")) == 503, "a damaged list admits no user")
    has(place.refused("access", "list"), "knarr --account knarr.gateway rm keys")
    place.knarr(*OWN, "rm", "keys")
    same(status(place, http_key(place, "ann")), 200)


def no_gateway_serves_the_list(place):
    serve(place)
    key = derived_key(place, "eve", "--admin", *OWN)
    same([status(place, key, "/webdav/resources/keys", "PUT"), status(place, key, "/api/v1/pack/backup", "POST")], [403, 403])
    settle(place, {"keys": [{**ALL, "account": OWN[1]}]})
    has(place.refused("access", "list", code=2), "knarr's own")
    place.stop()
    http_support.serve(place)
    same(ask(place, "PUT", "/webdav/resources/keys", headers={"X-OpenViking-Account": OWN[1]}).status, 403)


def group_member(place):
    needs_root()
    serve(place)
    for path, mode in ("", 0o750), ("data", 0o710), ("data/.knarr", 0o710), ("data/.knarr/knarr.sock", 0o660):
        os.chmod(place.path(path), mode)
    member = {"user": 65534, "group": 0, "extra_groups": []}
    key = place.run("access", "add", "ann", **member).stdout.decode().strip()
    same(status(place, key), 200)
    same((place.run("access", "revoke", "ann", **member).returncode, status(place, key)), (0, 401))


def mistakes(place):
    place.configure(knarr={"http": False})
    has(place.refused("access", "add", "ann"), "knarr config set knarr.http true")
    place.configure(knarr={"http": True})
    place.knarr("config", "set", "server.auth_mode", "trusted")
    has(place.refused("access", "add", "ann"), "knarr config set", "root_api_key")
    serve(place, {"keys": [{**ALL, "buckets": ["photos"]}]})
    has(place.refused("access", "add", "app", "--bucket", "*"), "no key with these rights")
    has(place.refused("access", "revoke", "all"), "Remove the key from")
    for words in ("add a/b", "add a --read-only", "add a --bucket photos --admin", "add a --bucket X", "add a --until 2001-01-01",
                  "add a --for 1d --until 2150-01-01", "revoke", "revoke a --user b"):
        place.refused("access", *words.split(), code=2)
    same(list(listed(place)), ["all"])


def weak_secrets(place):
    for secret, warnings in ("hunter2", 2), ("ab" * 20, 2), (ROOT, 0):
        settle(place, {"keys": [{**ALL, "secret_key": secret}]}, root=secret)
        said = place.knarr("doctor")
        same((said.count("is weak"), secret in said), (warnings, False))


stories = [
    ("an HTTP key has its user and role, until it is revoked", keys_for_http),
    ("revoke --user also ends the keys of knarr-gateway and of OpenViking", all_keys_of_a_user),
    ("an S3 key has its buckets and rights, and its links end with the key", keys_for_s3),
    ("a key ends at its time", a_key_ends),
    ("requests under way end with their key, also in a gateway that is leaving", requests_under_way),
    ("a key that a reload takes away opens nothing on an older connection", a_reload_takes_keys_away),
    ("an add-only key neither replaces nor removes", add_only),
    ("an add-only key wins no race against another writer", add_only_in_a_race),
    ("commands at the same time lose no key", commands_at_once),
    ("keys and revocations survive a restart and a restore, with encryption", restart_and_restore),
    ("restore --at brings keys and bucket settings back only by name", restore_of_a_time),
    ("the list has no secret, and a forged list gives no key", a_forged_list),
    ("no gateway serves the account of the list", no_gateway_serves_the_list),
    ("a member of the group manages keys, and writes no file", group_member),
    ("a refused command says what is missing", mistakes),
    ("doctor warns of weak secrets", weak_secrets),
]

if __name__ == "__main__":
    main(stories)

"""The S3 API for web applications: readers without a key, CORS, forms, tags and metadata."""

import base64
import hmac
import json
import os
import socket
import time

import pytest

from proxy import Proxy
from services import Ceph
from support import MIB, has, until
from support.buckets import store
from support.gateway import FEW_DESCRIPTORS
from support.recovery import lose_primary
from support.s3_api import ALL, ENCRYPTED, Client, Reply, after, configure, encode, md5, policy, quote, with_bucket

DENIED = 403, "AccessDenied"
PUBLIC = {"x-amz-acl": "public-read"}
POLICY, CORS, ACL, TAGGING = ({name: ""} for name in ("policy", "cors", "acl", "tagging"))
FORM = {"Content-Type": "multipart/form-data; boundary=BOUNDARY"}
APP = {"Origin": "https://app.example"}
RULES = (b"<CORSConfiguration><CORSRule><AllowedOrigin>https://*.example</AllowedOrigin><AllowedMethod>PUT</AllowedMethod>"
         b"<AllowedMethod>POST</AllowedMethod><AllowedHeader>X-Amz-*</AllowedHeader><ExposeHeader>ETag</ExposeHeader>"
         b"<MaxAgeSeconds>60</MaxAgeSeconds></CORSRule>"
         b"<CORSRule><AllowedOrigin>*</AllowedOrigin><AllowedMethod>GET</AllowedMethod></CORSRule></CORSConfiguration>")


def key(name, **more):
    return {**ALL, "access_key": name, **more}


def tag_set(tags):
    return ("<Tagging><TagSet>%s</TagSet></Tagging>" % "".join(
        "<Tag><Key>%s</Key><Value>%s</Value></Tag>" % tag for tag in tags.items())).encode()


def tags_of(s3, path):
    reply = s3.do("GET", path, query=TAGGING)
    return dict(zip(reply.texts("TagSet/Tag/Key"), reply.texts("TagSet/Tag/Value")))


def form(s3, content=b"text", signed=None, conditions=(), seconds=600, **unsigned):
    """The body of a form that may store keys below "up/"."""
    now = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
    scope = now[:8] + "/us-east-1/s3/aws4_request"
    signed = {"X-Amz-Date": now, "X-Amz-Credential": s3.key["access_key"] + "/" + scope, **(signed or {})}
    text = base64.b64encode(json.dumps({
        "expiration": time.strftime("%Y-%m-%dT%H:%M:%S.000Z", time.gmtime(time.time() + seconds)),
        "conditions": [{"bucket": "photos"}, ["starts-with", "$key", "up/"], *conditions,
                       *({name: value} for name, value in signed.items())]}).encode()).decode()
    signature = ("AWS4" + s3.key["secret_key"]).encode()
    for part in *scope.split("/"), text:
        signature = hmac.digest(signature, part.encode(), "sha256")
    fields = {"key": "up/${filename}", **signed, "policy": text, "x-amz-signature": signature.hex(), **unsigned}
    start = '--BOUNDARY\r\nContent-Disposition: form-data; name="%s"%s\r\n\r\n'
    head = "".join(start % (name, "") + value + "\r\n" for name, value in fields.items()) + start % ("file", '; filename="C:\\a b"')
    return head.encode() + content + ("\r\n" + start % ("acl", "") + "public-read\r\n--BOUNDARY--\r\n").encode()


def post(s3, *arguments, **more):
    return s3.send("POST", "/photos", form(s3, *arguments, **more), {**FORM, **APP})


def a_policy_opens_keys(site, top=None):
    s3 = with_bucket(site, top=top)
    large = os.urandom(2 * MIB)
    s3.do("PUT", "/photos/open/a", large)
    s3.do("PUT", "/photos/secret", b"secret")
    refusal = s3.send("GET", "/photos/open/a").fails(*DENIED)
    s3.do("PUT", "/photos", policy("photos/open/*"), query=POLICY)
    assert s3.do("GET", "/photos", query=POLICY).body == policy("photos/open/*")
    reply = s3.send("GET", "/photos/open/a")
    assert md5(reply.body) == md5(large)
    assert s3.send("GET", "/photos/open/a", headers={"Range": "bytes=1-2"}).body == large[1:3]
    s3.send("GET", "/photos/open/../secret").fails(404, "NoSuchKey")
    for target in ("/", "//", "/photos", "/photos?policy", "/photos?versions", "/photos?uploads", "/photos/secret", "/photos/none",
                   "/none/a", "/settings/photos", "/photos/open/a?tagging", "/photos/open/a?acl", "/photos/secret?partNumber=9",
                   "/photos/open/a?response-content-type=text/html"):
        assert s3.send("GET", target, headers={"If-None-Match": "*"}).fails(*DENIED) == refusal, target
    for method, target in ("PUT", "/photos/open/b"), ("DELETE", "/photos/open/a"), ("DELETE", "/photos?policy"), ("POST", "/photos?delete"):
        s3.send(method, target).fails(*DENIED)
    s3.do("PUT", "/photos", policy("photos", Action=["s3:ListBucket"], Principal={"AWS": ["*"]}), query=POLICY)
    assert s3.send("GET", "/photos").texts("Contents/Key") == ["open/a", "secret"]
    s3.send("GET", "/photos/open/a").fails(*DENIED)
    assert s3.do("GET", "/photos", query={"policyStatus": ""}).text("IsPublic") == "true"
    s3.do("DELETE", "/photos", query=POLICY)
    assert s3.do("GET", "/photos", query={"policyStatus": ""}).text("IsPublic") == "false"
    s3.send("GET", "/photos").fails(*DENIED)


def test_a_policy_opens_only_its_keys_and_only_for_reading(site):
    a_policy_opens_keys(site)


def test_a_policy_holds_with_encryption(site):
    a_policy_opens_keys(site, ENCRYPTED)


def listing_policy(condition, **more):
    return policy("photos", **{"Action": "s3:ListBucket", "Condition": condition, **more})


@pytest.mark.parametrize("condition", [{"StringEquals": {"s3:prefix": ["open/", "w*"]}}, {"StringLike": {"s3:prefix": "open/*"}}])
def test_a_policy_opens_the_listing_of_a_prefix_and_no_other_name(site, condition):
    s3 = with_bucket(site)
    opened = ["open/", "open/../a", "open/a", "open/sub/b c"]
    for name in *opened, "a-secret", "open", "open-secret/a", "open0secret", "wide-secret":
        s3.do("PUT", "/photos/" + name)
    s3.do("PUT", "/photos", listing_policy(condition), query=POLICY)
    s3.do = lambda method, path, query: s3.send(method, path + "?" + encode(query))  # from here on, without a key
    for version, marker in (1, "marker"), (2, "start_after"), (2, "continuation_token"):
        assert s3.pages("photos", version, prefix="open/", max_keys=1, **{marker: "a"}) == opened
        assert s3.pages("photos", version, prefix="open/", delimiter="/") == ["open/", "open/../", "open/a", "open/sub/"]
        assert s3.pages("photos", version, prefix="open/", delimiter="e", **{marker: "open/t"}) == []
        assert s3.pages("photos", version, prefix="open/sub/") == ["open/sub/b c"]
        assert s3.pages("photos", version, prefix="open/../") == ["open/../a"]
    for target in ("", "?prefix=", "?prefix=open", "?prefix=w", "?prefix=OPEN/", "?prefix=open%252F", "?list-type=2&start-after=open/",
                   "?marker=open/", "?prefix=&prefix=open/", "?versions&prefix=open/", "?uploads&prefix=open/",
                   "/open/a", "/a-secret?prefix=open/", "/none?prefix=open/"):
        s3.send("GET", "/photos" + target).fails(*DENIED)
    s3.send("GET", "/photos/open/none").fails(404, "NoSuchKey")


def test_the_filter_for_regions_tells_a_stranger_only_of_open_names(site):
    s3 = with_bucket(site)
    statements = [json.loads(text)["Statement"][0] for text in (
        listing_policy({"StringEquals": {"s3:prefix": "open/"}}), policy("photos", Action="s3:GetBucketLocation"))]
    s3.do("PUT", "/photos", json.dumps({"Statement": statements}).encode(), query=POLICY)
    region = {"x-knarr-region": "1"}

    def has_keys(reply):
        return int(reply.headers["x-knarr-changed"], 16) != 0

    s3.do("PUT", "/photos/secret")
    assert has_keys(s3.do("GET", "/photos", headers=region))
    assert not any(has_keys(s3.send("GET", "/photos?" + query, headers=region)) for query in ("prefix=open/", "location"))
    s3.do("PUT", "/photos/open/a")
    assert has_keys(s3.send("GET", "/photos?prefix=open/", headers=region))


def test_rules_that_knarr_cannot_enforce_are_refused_and_a_missing_setting_is_404(site):
    s3 = with_bucket(site)
    for wrong in (b"", b"[]", b'{"Statement": [1]}', policy(Effect="Deny"), policy(Condition={}), policy(NotResource="x"),
                  policy(Principal={"AWS": "ann"}), policy(Action=["s3:GetObject", "s3:PutObject"]), policy(Action="s3:*"),
                  *map(policy, ("other/*", "photos*", "photos", "photos/*/*", "photos/a?", "photos/${aws:username}/*"))):
        s3.ask("PUT", "/photos", wrong, query=POLICY).fails(400, "MalformedPolicy")
    prefix = {"s3:prefix": "a/"}
    for wrong in (listing_policy({"StringEquals": prefix}, Action=["s3:ListBucket", "s3:GetBucketLocation"]),
                  policy(Condition={"StringEquals": prefix}),
                  *map(listing_policy, (None, {}, [], {"StringEquals": {}}, {"StringNotEquals": prefix}, {"StringEqualsIfExists": prefix},
                                        {"StringEquals": prefix, "StringLike": prefix}, {"StringEquals": {"aws:Referer": "a"}},
                                        {"StringEquals": {**prefix, "s3:delimiter": "/"}},
                                        *({"StringLike": {"s3:prefix": value}} for value in ([], 1, ["a", "*/b"], "a?", "${aws:userid}"))))):
        has(s3.ask("PUT", "/photos", wrong, query=POLICY).fails(400, "MalformedPolicy"), "this Condition", "* at the end")
    for wrong in b"<CORSConfiguration/>", RULES[:-30], RULES.replace(b"GET", b"PATCH"), RULES.replace(b"ETag", b"a&#10;b: c"):
        s3.ask("PUT", "/photos", wrong, query=CORS).fails(400, "MalformedXML")
    s3.ask("PUT", "/photos", RULES.decode().encode("utf-16"), query=CORS).fails(400, "InvalidRequest")
    for header in {"x-amz-acl": "public-read-write"}, {"x-amz-acl": "authenticated-read"}, {"x-amz-grant-read": "id=ann"}:
        s3.ask("PUT", "/photos", headers=header, query=ACL).fails(400, "AccessControlListNotSupported")
    lacks = {"policy": "NoSuchBucketPolicy", "cors": "NoSuchCORSConfiguration", "lifecycle": "NoSuchLifecycleConfiguration",
             "tagging": "NoSuchTagSet", "encryption": "ServerSideEncryptionConfigurationNotFoundError",
             "replication": "ReplicationConfigurationNotFoundError", "website": "NoSuchWebsiteConfiguration",
             "object-lock": "ObjectLockConfigurationNotFoundError", "ownershipControls": "OwnershipControlsNotFoundError",
             "publicAccessBlock": "NoSuchPublicAccessBlockConfiguration"}
    for name, code in lacks.items():
        s3.ask("GET", "/photos", query={name: ""}).fails(404, code)
        s3.ask("GET", "/none", query={name: ""}).fails(404, "NoSuchBucket")
        assert s3.ask("PUT", "/photos", b"<a/>", query={name: ""}).status == (400 if name in ("policy", "cors", "lifecycle") else 501)
        assert s3.do("DELETE", "/photos", query={name: ""}).status == 204
    for name in "accelerate", "logging", "notification", "requestPayment":
        s3.do("GET", "/photos", query={name: ""})


def test_mc_watch_learns_that_there_are_no_notifications(site):
    """mc does not sort the values of `events` when it signs them, so its signature is wrong despite a good key."""
    s3 = with_bucket(site)
    for path in "/photos", "/":
        s3.ask("GET", path, query={"events": "s3:ObjectCreated:*"}).fails(501, "NotImplemented")
        s3.send("GET", s3.link("GET", path) + "&events=b&events=a").fails(501, "NotImplemented")
    s3.do("PUT", "/photos/a", b"text")
    assert s3.do("GET", "/photos/a", query={"events": "1"}).body == b"text"


def test_the_acl_public_read_opens_one_object_or_the_listing(site):
    s3 = with_bucket(site)
    s3.do("PUT", "/photos/a", b"text", PUBLIC)
    assert s3.send("GET", "/photos/a").body == b"text"
    s3.do("PUT", "/photos/copy", headers={"x-amz-copy-source": "/photos/a"})
    s3.send("GET", "/photos/copy").fails(*DENIED)
    grants = s3.do("GET", "/photos/a", query=ACL).body
    s3.ask("PUT", "/photos/copy", grants.replace(b"READ", b"WRITE"), query=ACL).fails(400, "AccessControlListNotSupported")
    s3.do("PUT", "/photos/copy", grants, query=ACL)
    assert s3.send("GET", "/photos/copy").body == b"text"
    s3.do("PUT", "/photos/copy", headers={"x-amz-acl": "private"}, query=ACL)
    s3.do("PUT", "/photos/a", b"new")
    s3.ask("PUT", "/photos", headers=PUBLIC).fails(409, "BucketAlreadyOwnedByYou")
    s3.send("GET", "/photos").fails(*DENIED)
    s3.do("PUT", "/photos", headers=PUBLIC, query=ACL)
    assert [s3.send("GET", "/photos/" + name).status for name in ("", "a", "copy")] == [200, 403, 403]


def test_settings_open_no_other_account_later_bucket_or_other_directory(site):
    section = {"keys": [ALL, key("other", account="other")], "buckets": {"docs": "viking://resources/a"}}
    s3 = with_bucket(site, section)
    other = Client(s3.url, key("other"))
    s3.do("PUT", "/photos", policy(), query=POLICY)
    other.do("PUT", "/photos")
    other.do("PUT", "/photos/a", b"secret")
    other.ask("GET", "/photos", query=POLICY).fails(404, "NoSuchBucketPolicy")
    other.ask("PUT", "/photos", policy(), query=POLICY).fails(409, "BucketAlreadyExists")
    other.ask("PUT", "/photos/b", headers=PUBLIC).fails(409, "BucketAlreadyExists")
    other.do("DELETE", "/photos", query=POLICY)
    s3.send("GET", "/photos/a").fails(404, "NoSuchKey")
    for remove in lambda: site.knarr("rm", "-r", "s3://photos"), lambda: s3.do("DELETE", "/photos"):
        s3.do("PUT", "/photos", policy(), query=POLICY)
        remove()
        s3.do("PUT", "/photos")
        s3.send("GET", "/photos/a").fails(*DENIED)
    for name in "a/open/x", "a/secret", "b/open/x":
        site.write("viking://resources/" + name, name)
    s3.do("PUT", "/docs", policy("docs/open/*"), query=POLICY)
    assert s3.send("GET", "/docs/open/x").body == b"a/open/x"
    for trick in "../secret", "%252e%252e/secret", "..%5csecret":
        s3.send("GET", "/docs/open/" + trick).fails(404, "NoSuchKey")
    configure(site, {**section, "buckets": {"docs": "viking://resources/b"}})
    after(site, lambda: site.knarr("config", "reload")).send("GET", "/docs/open/x").fails(*DENIED)


def test_forms_tags_and_settings_respect_the_rights_of_a_key(site):
    limited = [key("reader", read_only=True), key("elsewhere", buckets=["other"]), key("adder", add_only=True)]
    s3 = with_bucket(site, {"keys": [ALL, *limited]})
    assert post(s3).status == 204
    for client in (Client(s3.url, each) for each in limited):
        for path, body, query in ("/photos", policy(), POLICY), ("/photos", RULES, CORS), ("/photos/up/a b", tag_set({}), TAGGING):
            client.ask("PUT", path, body, query=query).fails(*DENIED)
            client.ask("DELETE", path, query=query).fails(*DENIED)
            client.ask("PUT", path, headers=PUBLIC, query=ACL).fails(*DENIED)
        client.ask("PUT", "/new", headers=PUBLIC).fails(*DENIED)
        for content in b"x", bytes(2 * MIB):
            post(client, content).fails(*DENIED)
        assert post(client, key="up/new").status == (204 if client.key.get("add_only") else 403)
    output = dict(line.split("=") for line in site.knarr("access", "add", "web", "--bucket", "photos").split())
    managed = Client(s3.url, key(output["AWS_ACCESS_KEY_ID"], secret_key=output["AWS_SECRET_ACCESS_KEY"]))
    assert post(managed, key="up/managed").status == 204
    site.knarr("access", "revoke", "web")
    assert [post(managed, b"x").status for _ in range(2)] == [403, 403]
    assert s3.do("GET", "/photos/up/a b").body == b"text"
    end = int(time.time()) + 600
    signature = base64.b64encode(hmac.digest(ALL["secret_key"].encode(), b"PUT\n\n\n%d\n/photos" % end, "sha1")).decode()
    old_link = "/photos?AWSAccessKeyId=all&Expires=%d&Signature=%s" % (end, quote(signature))
    assert [s3.send("PUT", old_link + more, policy()).status for more in ("", "&policy", "&cors")] == [200, 403, 403]


def test_cors_rules_answer_preflights_and_requests(site):
    def allowed(reply):
        return {name[15:]: value for name, value in reply.headers.items() if name.startswith("Access-Control-")}

    s3 = with_bucket(site)
    asked = {**APP, "Access-Control-Request-Method": "PUT", "Access-Control-Request-Headers": "x-amz-acl, x-amz-date"}
    s3.send("OPTIONS", "/photos/a", headers=asked).fails(403, "AccessForbidden")
    s3.do("PUT", "/photos", RULES, query=CORS)
    reply = s3.send("OPTIONS", s3.link("PUT", "/photos/a"), headers=asked)
    assert (reply.status, allowed(reply)) == (200, {
        "Allow-Origin": APP["Origin"], "Allow-Credentials": "true", "Allow-Methods": "PUT, POST",
        "Allow-Headers": "x-amz-acl, x-amz-date", "Expose-Headers": "ETag", "Max-Age": "60"})
    for change in ({"Origin": "https://app.example.evil"}, {"Access-Control-Request-Method": "DELETE"},
                   {"Access-Control-Request-Headers": "x-amz-acl,range"}, {"Access-Control-Request-Headers": "x-amz-a," * 70 + "b"}):
        reply = s3.send("OPTIONS", "/photos/a", headers={**asked, **change})
        assert (reply.status, allowed(reply)) == (403, {})
    for reply, status in (s3.send("PUT", s3.link("PUT", "/photos/a"), b"x", APP), 200), (post(s3), 204), (post(s3, key="a"), 403):
        assert (reply.status, allowed(reply)["Allow-Origin"], reply.headers["Vary"]) == (status, APP["Origin"], "Origin")
    reply = s3.send("GET", "/photos/a", headers=APP)
    assert (reply.status, allowed(reply)) == (403, {"Allow-Origin": "*", "Allow-Methods": "GET"})
    s3.do("DELETE", "/photos", query=CORS)
    assert allowed(s3.do("GET", "/photos/a", headers=APP)) == {}


def a_form_stores_its_file(site, top=None):
    s3 = with_bucket(site, top=top)
    around = len(form(s3, b"")) - len(form(s3, b"#").split(b"#")[1])
    for size in 0, (24 << 10) - around - 5, MIB - 13, MIB - 5, MIB, 3 * MIB:  # the delimiter meets the ends of buffers
        content = (b"\0\r\n--BOUNDAR" * size)[:size]
        assert post(s3, content).headers["ETag"] == md5(content)
        assert md5(s3.do("GET", "/photos/up/a b").body) == md5(content)
    assert s3.send("POST", "/photos?x-amz-acl=public-read", form(s3), {**FORM, **PUBLIC}).status == 204
    s3.send("GET", "/photos/up/a%20b").fails(*DENIED)
    reply = post(s3, conditions=[["content-length-range", 4, 4]], signed={
        "acl": "public-read", "Content-Type": "image/png", "x-amz-meta-A": "b", "success_action_status": "201",
        "tagging": tag_set({"k": "v"}).decode()})
    assert (reply.status, reply.text("Location"), reply.headers["x-knarr-copies"]) == (201, s3.url + "/photos/up/a%20b", None)
    headers = s3.send("GET", "/photos/up/a%20b").headers
    assert (headers["Content-Type"], headers["x-amz-meta-a"], tags_of(s3, "/photos/up/a b")) == ("image/png", "b", {"k": "v"})
    reply = post(s3, signed={"success_action_redirect": "http://app/?a"})
    assert (reply.status, reply.headers["Location"]) == (303, "http://app/?a&bucket=photos&key=up%2Fa%20b&etag=" + quote(md5(b"text")))


def test_a_form_stores_its_file_with_the_signed_fields(site):
    a_form_stores_its_file(site)


def test_a_form_works_with_encryption(site):
    a_form_stores_its_file(site, ENCRYPTED)


def test_a_form_that_waits_for_a_backup_returns_its_share_of_the_waits(site):
    """Its wait begins before it has an identity. Links and forms may have only 64 waits at once."""
    s3 = with_bucket(site)
    for _ in range(65):
        assert post(s3, signed={"x-knarr-acks": "1"}).status == 204


def test_wrong_forms_store_nothing(site):
    s3 = with_bucket(site)
    s3.do("PUT", "/other")
    picture = [["starts-with", "$Content-Type", "image/"]]
    for content in b"text", bytes(3 * MIB):
        for change, error in (
                ({"x-amz-signature": "0" * 64}, (403, "SignatureDoesNotMatch")), ({"seconds": -5}, DENIED), ({"seconds": 8 * 86400}, DENIED),
                ({"key": "a"}, DENIED), ({"acl": "public-read"}, DENIED), ({"conditions": picture}, DENIED),
                ({"conditions": picture, "Content-Type": "image/png,text/html"}, DENIED),
                ({"conditions": picture, "Content-Type": "image/png\ns3-acl: public-read"}, (400, "MalformedPOSTRequest")),
                ({"KEY": "a"}, (400, "MalformedPOSTRequest")), ({"x-ignore-a": "a" * 30000}, (400, "MalformedPOSTRequest")),
                ({"conditions": [["ends-with", "$key", "b"]]}, (400, "InvalidPolicyDocument")),
                ({"conditions": [["content-length-range", 0, len(content) - 1]]}, (400, "EntityTooLarge")),
                ({"conditions": [["content-length-range", len(content) + 1, 9 * MIB]]}, (400, "EntityTooSmall")),
                ({"x-amz-checksum-crc32": "AAAAAA=="}, (400, "BadDigest")),
                ({"signed": {"acl": "public-read-write"}}, (400, "AccessControlListNotSupported"))):
            post(s3, content, **change).fails(*error)
        s3.send("POST", "/other", form(s3, content), FORM).fails(*DENIED)
        s3.send("POST", "/photos", form(s3, content + b"#").split(b"#")[0], FORM).fails(400, "MalformedPOSTRequest")
    s3.ask("POST", "/photos").fails(400, "MalformedPOSTRequest")
    assert s3.pages("photos") + s3.pages("other") == []


@pytest.mark.slow
def test_only_a_signed_slow_form_outlives_the_login_timeout(site):
    """Both forms pause until the gateway has disconnected the forged form."""
    s3 = with_bucket(site)
    forger = Client(s3.url, key("all", secret_key="wrong"))
    body = form(s3, bytes(MIB))
    for client, start in (s3, body[:30000]), (forger, form(forger, bytes(MIB))[:30000]):
        client.connection.request("POST", "/photos", start, {**FORM, "Content-Length": len(body)})
    assert forger.connection.sock.recv(1) == b""
    s3.connection.send(body[30000:])
    assert Reply(s3.connection.getresponse()).headers["ETag"] == md5(bytes(MIB))


@pytest.mark.slow
def test_slow_readers_without_a_key_leave_capacity_for_clients_with_keys(site):
    def is_served():
        readers.append(socket.create_connection((s3.connection.host, s3.connection.port)))
        readers[-1].setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        readers[-1].sendall(b"GET /photos/a HTTP/1.1\r\nHost: a\r\n\r\n")
        return readers[-1].recv(12) == b"HTTP/1.1 200"

    site.wrapper = FEW_DESCRIPTORS
    s3, readers = with_bucket(site), []
    s3.do("PUT", "/photos/a", bytes(16 * MIB), PUBLIC)
    assert not all(is_served() for _ in range(200))
    assert s3.send("HEAD", "/photos/a").status == 503
    Client(s3.url).do("PUT", "/photos/b")
    for reader in readers:
        reader.close()
    until(lambda: s3.send("HEAD", "/photos/a").status == 200, "readers are served again")


@pytest.mark.slow
def test_a_flood_of_public_listings_leaves_capacity_for_clients_with_keys(site):
    s3 = with_bucket(site)
    s3.do("PUT", "/photos", headers=PUBLIC, query=ACL)
    for i in range(1000):
        s3.do("PUT", "/photos/%d" % i)
    readers = [socket.create_connection((s3.connection.host, s3.connection.port)) for _ in range(800)]
    for reader in readers:
        reader.sendall(b"GET /photos HTTP/1.1\r\nHost: a\r\n\r\n")
    for _ in range(20):
        s3.do("GET", "/")
    assert readers[0].recv(12) == b"HTTP/1.1 200"
    for reader in readers:
        reader.close()


def test_forged_sizes_of_parts_show_no_memory_of_the_gateway(site):
    """Every client of the server's socket can write attributes, and so can a backup's manifest."""
    s3 = with_bucket(site)
    s3.do("PUT", "/photos", policy(), query=POLICY)
    s3.do("PUT", "/photos/a", b"text")
    for sizes in b"1*1 1*4", b"1*9000 1*1", b"1*-1 1*2", b"1*2 1*-1":
        os.setxattr(site.path("data/viking/default/buckets/photos/a"), "user.knarr", b"parts: %s\n" % sizes)
        s3.send("GET", "/photos/a?partNumber=2").fails(400, "InvalidPart")


def test_a_signed_form_that_breaks_a_condition_bans_no_address(site):
    s3 = with_bucket(site)
    post(s3, key="elsewhere").fails(*DENIED)
    until(lambda: "s3_refused" in site.logged(), "the refusal is in the log")
    has(site.logged(), "key=right")
    post(Client(s3.url, key("all", secret_key="wrong")))
    until(lambda: "key=wrong" in site.logged(), "the guess is in the log")


def test_tags_follow_uploads_in_parts_and_copies(site):
    s3 = with_bucket(site)
    tags, header = {"a b": "ä&=", "none": ""}, {"x-amz-tagging": "none&a+b=%C3%A4%26%3D"}
    upload = s3.begin_upload("/photos/a", {**header, **PUBLIC})
    s3.do("PUT", "/photos/a", b"x", query={"uploadId": upload, "partNumber": 1})
    s3.complete("/photos/a", upload, [(1, md5(b"x"))])
    assert (tags_of(s3, "/photos/a"), s3.do("HEAD", "/photos/a").headers["x-amz-tagging-count"]) == (tags, "2")
    assert s3.send("GET", "/photos/a").body == b"x"
    for target, directive, expected in ("b", None, tags), ("a", "metadata", tags), ("b", "tagging", {"c": "d"}):
        more = {"x-amz-%s-directive" % directive: "REPLACE"} if directive else {}
        s3.do("PUT", "/photos/" + target, headers={"x-amz-copy-source": "/photos/a", "x-amz-tagging": "c=d", **more})
        assert tags_of(s3, "/photos/" + target) == expected
    for wrong in dict.fromkeys(range(11)), {"k" * 129: ""}, {"k": "v" * 257}, {"": "v"}, {"k": "&#10;"}:
        s3.ask("PUT", "/photos/a", tag_set(wrong), query=TAGGING).fails(400, "InvalidTag")
    s3.ask("PUT", "/photos/a", tag_set(dict.fromkeys(range(10), "v" * 256)), query=TAGGING).fails(400, "MetadataTooLarge")
    s3.ask("PUT", "/photos/a", b"<Tagging>", query=TAGGING).fails(400, "MalformedXML")
    s3.ask("PUT", "/photos/none", tag_set({}), query=TAGGING).fails(404, "NoSuchKey")
    assert tags_of(s3, "/photos/a") == tags
    site.write("s3://photos/a", "from another client")
    etag = s3.do("HEAD", "/photos/a").headers["ETag"]
    for method, expected in ("PUT", {"k": "ä" * 256}), ("DELETE", {}):
        s3.do(method, "/photos/a", tag_set(expected), query=TAGGING)
        assert (tags_of(s3, "/photos/a"), s3.do("HEAD", "/photos/a").headers["ETag"]) == (expected, etag)


def all_survives_a_restore(site, top=None, source="b1", **more):
    s3 = with_bucket(site, top=top, **more)
    metadata = {"x-amz-meta-%02d" % number: "v" * 126 for number in range(16)}
    contents = {"/photos/small": b"x", "/photos/large": os.urandom(2 * MIB)}
    s3.do("PUT", "/photos", policy(), query=POLICY)
    s3.do("PUT", "/photos", RULES, query=CORS)
    for path, content in contents.items():
        s3.do("PUT", path, content, {**metadata, "x-amz-tagging": "k=old", "x-knarr-acks": "all"})
        s3.do("PUT", path, tag_set({"k": "v" * 200}), query=TAGGING)
    site.in_sync()
    assert site.stop() == 0
    lose_primary(site, catalog=True)
    site.knarr("recover", "--from", source)
    s3 = after(site, site.start)
    for path, content in contents.items():
        reply = s3.send("GET", path, headers=APP)
        assert (md5(reply.body), reply.headers["Access-Control-Allow-Origin"]) == (md5(content), "*")
        assert ({name: reply.headers[name] for name in metadata}, tags_of(s3, path)) == (metadata, {"k": "v" * 200})
    return s3


def test_settings_tags_and_2_kb_of_metadata_survive_a_recovery(site):
    all_survives_a_restore(site)


def test_settings_tags_and_metadata_survive_an_encrypted_restore(site):
    all_survives_a_restore(site, ENCRYPTED)


@pytest.mark.slow
def test_forms_tags_and_public_objects_work_with_a_primary_in_a_bucket(site):
    with Ceph() as service:
        site.primary = {"backend": "s3", "s3": store(service)["s3"]}
        a_form_stores_its_file(site)


@pytest.mark.slow
def test_a_backup_in_a_bucket_gives_all_metadata_back_and_changes_some_names(site):
    """The service has Amazon's limit for metadata.  The names are the table in docs/reference/s3.md."""
    names = {"a b/ä&=,;:$'(x)*~!.jpg": None, "a+b@c?d#e%f": "a!2Bb!40c!3Fd!23e!25f", "tab\t": "tab!09", "hi!41": "hi!2141",
             "dir/": "dir/!25", "x//y": "x/!25/y", "%a": "!25!2525a", "x/../z": "x/!25!252E./z", ".knarr-a": "!25!252Eknarr-a",
             ".hidden": None, "a": "!25=a", "a/b": None}
    with Ceph() as service, Proxy(service) as proxy:
        refusals = [lambda ask: (400, [], b"<?xml version='1.0'?><Error><Code>MetadataTooLarge</Code></Error>")]
        proxy.choose_fault = lambda method, path: refusals.pop() if method == "PUT" and path.endswith("/small") and refusals else None
        s3 = all_survives_a_restore(site, source="store", items=[store(proxy)])
        has(site.logged(), "attributes_too_large")
        s3.do("PUT", "/names")
        for name in names:
            s3.do("PUT", "/names/" + name, name.encode())
        site.in_sync()
        for name, stored in names.items():
            path = "/%s/openviking/default/buckets/names/%s" % (service.bucket, quote(stored or name, "/"))
            assert service.ask("GET", path)[2] == name.encode(), name

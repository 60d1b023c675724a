"""Who may use HTTP: keys, roles, headers; and which web pages."""

import base64
import concurrent.futures
import io
import json
import os
import signal
import subprocess
import zipfile

from services import free_ports
from support import flaky, has, needs_root, tree, until
from support.gateway import addresses, ask, gateway_of, on_primary, serve, user_key
from support.ovpack import package, upload

ROOT = "a root key"
A = "viking://resources/a"
READ = "/api/v1/content/read"
STATUS = "/api/v1/system/backend/sync-status"


def write(site, content, **headers):
    return ask(site, "POST", "/api/v1/content/write", {"uri": A, "content": content}, headers=headers)


def read(site, **headers):
    return ask(site, "GET", READ, query={"uri": A}, headers=headers)


def test_a_key_names_its_user_and_the_root_key_has_no_files(site):
    """A user's key names the user; the root key has no files."""
    serve(site, server={"root_api_key": ROOT})
    ann, bob, admin = user_key(site, "ann"), user_key(site, "bob", "--account", "other"), user_key(site, "ann", "--admin")
    assert write(site, "ann's", **{"X-API-Key": ann}).status == 200
    assert read(site, Authorization="Bearer " + admin).result() == "ann's"
    assert read(site, **{"X-API-Key": bob, "X-OpenViking-Account": "default"}).status == 404
    basic = base64.b64encode(("ann:" + ann).encode()).decode()
    assert read(site, Authorization="Basic " + basic).result() == "ann's"
    for wrong in (None, ROOT + "x", "x", "a.b.c", ann[:-1] + ("A" if ann[-1] != "A" else "B"), bob.split(".")[0] + ann[ann.index("."):]):
        read(site, **({"X-API-Key": wrong} if wrong else {})).error(401, "UNAUTHENTICATED")
    has(read(site, **{"X-API-Key": ROOT}).error(403, "PERMISSION_DENIED")["message"], "knarr access add USER")
    assert [ask(site, "POST", STATUS, {"uri": "viking://resources"}, headers={"X-API-Key": one}).status
            for one in (ROOT, admin, ann)] == [200, 200, 403]
    assert [ask(site, "POST", "/api/v1/pack/backup", headers={"X-API-Key": one}).status for one in (ROOT, admin, ann)] == [200, 200, 403]
    who = ask(site, "GET", "/health", headers={"X-API-Key": ann}).json()
    assert (who["auth_mode"], who["account_id"], who["user_id"], who["role"]) == ("api_key", "default", "ann", "user")
    assert "role" not in ask(site, "GET", "/health").json()


def test_the_users_that_openviking_has_registered_keep_their_keys(site):
    """The gateway asks the server for OpenViking's users.json at each request."""
    def part(text):
        return base64.urlsafe_b64encode(text.encode()).decode().rstrip("=")

    known = ".".join(map(part, ("team", "carl", "5" * 64)))
    users = site.path("data/viking/team/_system/users.json")
    os.makedirs(os.path.dirname(users))
    with open(users, "w") as file:
        json.dump({"users": {"carl": {"role": "admin", "key": known}}}, file)
    serve(site, server={"root_api_key": ROOT})
    assert write(site, "carl's", **{"X-API-Key": known}).status == 200
    assert ask(site, "GET", "/api/v1/system/sync/" + A, headers={"X-API-Key": known}).result()["path"] == "/team/resources/a"
    read(site, **{"X-API-Key": ".".join(map(part, ("team", "carl", "6" * 64)))}).error(401, "UNAUTHENTICATED")
    with open(users, "w") as file:
        file.write("{}")
    site.knarr("verify", "--adopt")
    read(site, **{"X-API-Key": known}).error(401, "UNAUTHENTICATED")
    assert "users_unread" not in site.logged()


def test_a_list_of_users_that_the_server_does_not_know_counts_for_nothing(site):
    key = "dGVhbQ.Y2FybA.eA"  # team.carl.x
    serve(site, server={"root_api_key": ROOT})
    os.makedirs(site.path("data/viking/team/_system"))
    with open(site.path("data/viking/team/_system/users.json"), "w") as file:
        json.dump({"users": {"carl": {"key": key}}}, file)
    assert write(site, "carl's", **{"X-API-Key": key}).status == 401
    site.knarr("verify", "--adopt")
    assert write(site, "carl's", **{"X-API-Key": key}).status == 200
    assert "users_unread" not in site.logged()


def test_made_up_keys_cannot_fill_the_log(site):
    key = "YmFja2VuZF9tZXRhLmpzb24.Y2FybA.eA"  # backend_meta.json.carl.x: the account has a reserved name
    serve(site, server={"root_api_key": ROOT})
    for _ in range(5):
        assert read(site, **{"X-API-Key": key}).status == 401
    assert site.logged().count("users_unread") == 1


def test_a_trusted_proxy_names_the_user(site):
    """A proxy in front has authenticated the user."""
    serve(site, server={"auth_mode": "trusted", "root_api_key": ROOT})
    who = {"X-API-Key": ROOT, "X-OpenViking-Account": "team", "X-OpenViking-User": "dora"}
    assert write(site, "dora's", **who).status == 200
    assert site.knarr("--account", "team", "read", A) == "dora's"
    read(site, **{**who, "X-API-Key": "x"}).error(401, "UNAUTHENTICATED")
    read(site, **{**who, "X-OpenViking-User": ""}).error(400, "INVALID_ARGUMENT")
    assert ask(site, "POST", STATUS, {"uri": A}, headers={**who, "X-OpenViking-Role": "admin"}).status == 403
    for name in "x-openviking-user", "x-openviking-account":  # the client's header, then the proxy's
        read(site, **{name: "other", **who}).error(400, "INVALID_ARGUMENT")
    site.stop()
    serve(site, server={"auth_mode": "trusted", "root_api_key": ROOT, "trust_role_header": True})
    for role, status in (("user", 403), ("admin", 200), ("root", 400)):
        assert ask(site, "POST", STATUS, {"uri": A}, headers={**who, "X-OpenViking-Role": role}).status == status, role


def test_a_proxy_reaches_no_file_of_a_server_without_keys(site):
    """It connects as the server's own user. An ov.conf of 1.1 may have followed the advice to name the public address."""
    serve(site, server={"public_base_url": "https://files.example.com"})
    assert write(site, "mine").status == 200
    names = "Forwarded Via X-Forwarded-For x-forwarded-host X-Forwarded-Proto X-Real-IP X-Forwarded-Prefix X-Forwarded-Port x-forwarded-user"
    marks = [{name: "198.51.100.7"} for name in names.split()]
    for headers in *marks, {"X-Forwarded-For": ""}, {"Host": "files.example.com"}:
        for answer in read(site, **headers), write(site, "junk", **headers), ask(site, "GET", "/webdav/resources/a", headers=headers):
            answer.error(403, "PERMISSION_DENIED")
            assert b"knarr access add NAME" in answer.body and b"public_base_url" not in answer.body
        assert ask(site, "GET", "/ready", headers=headers).status == 200
        assert "user_id" not in ask(site, "GET", "/health", headers=headers).json()
    key = user_key(site, "ann")
    until(lambda: read(site, **marks[2]).status == 401, "the gateway asks for keys")
    assert read(site, **{"X-API-Key": key, "Host": "files.example.com", **marks[2]}).result() == "mine"


def test_a_trusted_proxy_needs_no_key_under_the_public_name(site):
    serve(site, server={"auth_mode": "trusted", "public_base_url": "https://files.example.com"})
    who = {"X-OpenViking-Account": "team", "X-OpenViking-User": "dora", "X-Forwarded-For": "198.51.100.7"}
    assert write(site, "dora's", **who, Host="files.example.com").status == 200
    read(site, **who, Host="elsewhere.example").error(403, "PERMISSION_DENIED")


def test_foreign_web_pages_are_refused(site):
    """A page that a browser on this machine shows can reach the server, too."""
    serve(site)
    assert write(site, "mine").status == 200
    for path in ("/webdav/resources/a", "/api/v1/content/download?uri=" + A):  # as for <script src>
        found = ask(site, "GET", path).headers
        assert (found["Cross-Origin-Resource-Policy"], found["X-Content-Type-Options"]) == ("same-origin", "nosniff")
    own = site.url.split("//")[1]
    assert read(site, Origin="http://" + own).status == 200
    for headers in ({"Origin": "https://elsewhere.example"}, {"Origin": "null"}, {"Host": "elsewhere.example:1933"}):
        read(site, **headers).error(403, "PERMISSION_DENIED")
    asked = {"Origin": "https://elsewhere.example", "Access-Control-Request-Method": "POST",
             "Access-Control-Request-Headers": "x-api-key"}
    assert ask(site, "OPTIONS", READ, headers=asked).status == 405
    site.stop()
    serve(site, server={"cors_origins": ["*", "null", "https://elsewhere.example"]})
    for origin in "https://evil.example", "null", "*":
        answer = read(site, Origin=origin)
        assert (answer.status, answer.headers["Access-Control-Allow-Origin"]) == (403, None), origin
    answer = read(site, Origin="https://elsewhere.example")
    assert (answer.result(), answer.headers["Access-Control-Allow-Origin"]) == ("mine", "https://elsewhere.example")
    assert answer.headers["Cross-Origin-Resource-Policy"] is None
    answer = ask(site, "OPTIONS", READ, headers=asked)
    assert (answer.status, answer.headers["Access-Control-Allow-Headers"]) == (204, "x-api-key")


def status_for_nobody(site, *header):
    done = subprocess.run(["/usr/bin/python3", "-c", "import sys, urllib.request, urllib.error\n"
                           "request = urllib.request.Request(sys.argv[1], headers=dict(zip(sys.argv[2:], sys.argv[3:])))\n"
                           "try: print(urllib.request.urlopen(request).status)\n"
                           "except urllib.error.HTTPError as error: print(error.code, error.read().decode())",
                           site.url + "/api/v1/fs/ls?uri=viking://resources", *header],
                          capture_output=True, text=True, user=65534, group=65534, extra_groups=[])
    return done.stdout


def test_without_a_key_other_users_of_the_machine_are_refused(site):
    """HTTP admits the same users as the server's own socket."""
    if os.getuid() != 0:
        print("left out: only root can switch users")
        return
    serve(site)
    has(status_for_nobody(site), "403", "usermod -aG")
    has(status_for_nobody(site, "X-Forwarded-For", "198.51.100.7"), "403", "knarr access add")

    site.stop()
    os.chmod(site.directory, 0o755)
    site.as_user = {"umask": 0o007, "group": 65534}  # the group of nobody may connect
    serve(site)
    assert status_for_nobody(site) == "200\n"


def test_http_is_no_way_around_the_keys_of_a_tcp_endpoint(site):
    """A TCP endpoint without CURVE is open to all local users.  With CURVE, or without the socket file, HTTP is closed."""
    needs_root()
    serve(site)
    os.unlink(site.path("data/.knarr/knarr.sock"))
    has(status_for_nobody(site), "403")
    site.stop()
    site.knarr("access", "keygen", site.path("keys/server"))
    for more, expected in (({}, "200\n"), ({"curve_dir": site.path("keys")}, "That socket needs a key")):
        serve(site, knarr={"endpoint": "tcp://127.0.0.1:%d" % free_ports(1)[0], **more})
        has(status_for_nobody(site), expected)
        assert write(site, "mine").status == 200
        site.stop()


def test_without_a_key_a_server_is_for_its_own_machine(site):
    """Only this machine may reach a server without a key."""
    site.configure(server={"host": "0.0.0.0"})
    server = site.spawn()
    assert server.wait() == 2
    has(site.logged(), "server.host", "set server.root_api_key")


def test_a_root_key_from_a_variable_that_is_not_set_opens_nothing(site):
    """The text of the reference would be the key."""
    for count, reference in enumerate(("$KNARR_UNSET", "${KNARR_UNSET}", "$unset", "a-$KNARR_UNSET", "${unset}-a", "${KNARR_UNSET:-}",
                                      "$unset$other", "$K1-$K2")):
        site.configure(server={"port": 0, "root_api_key": reference}, knarr={"http": True})
        site.start()
        until(lambda: site.logged().count("http_off") > count, "HTTP stays off")
        assert gateway_of(site) is None
        has(site.logged(), "names a variable that is not set")
        site.write(A, "other clients are served")
        has(site.refused("access", "add", "ann"), "names a variable that is not set")
        assert site.stop() == 0
    serve(site, server={"root_api_key": "pass$word"})
    assert ask(site, "POST", STATUS, {"uri": A}, headers={"X-API-Key": "pass$word"}).status == 200


def test_a_variable_that_is_not_set_opens_nothing_after_a_crash(site):
    """The next gateway gets the server's settings, and not a file that the server has never checked."""
    serve(site, server={"root_api_key": ROOT})
    site.configure(server={"port": 0, "root_api_key": "$KNARR_UNSET"}, knarr={"http": True})
    os.kill(gateway_of(site), signal.SIGKILL)
    for key, status in (("$KNARR_UNSET", 401), (ROOT, 404)):
        until(lambda: len(addresses(site)) == 2, "the next gateway is ready")
        assert ask(site, "POST", STATUS, {"uri": A}, headers={"X-API-Key": key}).status == status


def test_a_variable_that_is_not_set_is_no_secret_for_a_service(site):
    """No request goes to a bucket or to Vault.  Their port is closed, which would be another failure."""
    url = "http://127.0.0.1:%d" % free_ports(1)[0]
    rows = {"access_key": {"access_key": "$KNARR_UNSET"}, "secret_key": {"secret_key": "a${KNARR_UNSET}"},
            "session_token": {"session_token": "$KNARR_UNSET"}, "x-key": {"headers": {"x-key": "$KNARR_UNSET"}}}
    site.configure(items=[{"name": name, "backend": "s3", "s3": {"bucket": "b%d" % i, "endpoint": url, "access_key": "a", "secret_key": "b", **row}}
                          for i, (name, row) in enumerate(rows.items())])
    site.start()
    site.write(A, "a")
    for name in rows:
        until(lambda: name + " names a variable that is not set" in json.dumps(site.status(name)), name)
    site.stop()
    site.write_conf(json.dumps({"storage": {"workspace": site.path("other")}, "encryption": {
        "enabled": True, "provider": "vault", "vault": {"address": url, "token": "${KNARR_UNSET}"}}}))
    assert site.spawn().wait() == 1
    has(site.logged(), "encryption.vault.token names a variable that is not set")


RAW_PUT = """
import socket, sys
connection = socket.socket()
if sys.argv[2] == "bound":
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, b"lo")
connection.connect(("127.0.0.1", int(sys.argv[1])))
connection.sendall(b"PUT /webdav/resources/%s HTTP/1.1\\r\\nHost: localhost\\r\\nContent-Length: 0\\r\\n\\r\\n" % sys.argv[2].encode())
if sys.argv[2] != "closed":
    print(connection.recv(12).decode())
"""


def test_no_trick_with_a_socket_hides_another_user(site):
    """A socket that is bound to an interface, or closed before the gateway looks, hides no user."""
    def put(how, user):
        return subprocess.run(["/usr/bin/python3", "-c", RAW_PUT, site.url.rsplit(":", 1)[1], how],
                              stdout=subprocess.PIPE, text=True, check=True, user=user, group=user, extra_groups=[]).stdout

    if os.getuid() != 0:
        print("left out: only root can switch users")
        return
    serve(site)
    os.kill(gateway_of(site), signal.SIGSTOP)
    try:
        put("closed", 65534)
    finally:
        os.kill(gateway_of(site), signal.SIGCONT)
    assert (put("bound", 65534), put("bound", 0)) == ("HTTP/1.1 403\n", "HTTP/1.1 201\n")
    assert list(on_primary(site)) == [b"bound"]


USERS, BOB, PRIVATE = "viking://user", "viking://user/bob", "viking://user/bob/notes/private"


def two_users(site):
    serve(site, server={"root_api_key": ROOT})
    for uri, content in ((PRIVATE, "secret of bob"), (USERS + "/bo/mine", "secret of bo"), (A, "a")):
        site.write(uri, content)


def api(site, who, method, route, **parameters):
    where = {"body" if method == "POST" else "query": parameters}
    return ask(site, method, "/api/v1/" + route, headers={"X-API-Key": who}, **where)


def test_the_directory_of_another_user_is_closed_on_every_route(site):
    """The name of the user bo is the beginning of the name bob."""
    two_users(site)
    before = tree(site.path("data/viking/default"))
    for who in (user_key(site, "bo"), user_key(site, "bo", "--admin")):
        def uploaded(*words, **more):
            return upload(site, package(*words, **more), **{"X-API-Key": who})

        rows = [("GET", route, {"uri": uri}) for uri in (BOB, PRIVATE, BOB + "/absent", "/user/bob/notes/private/")
                for route in ("content/read", "content/download", "content/abstract", "content/overview",
                              "fs/ls", "fs/tree", "fs/stat", "fs/attrs")]
        rows += [("POST", route, {"from_uri": source, "to_uri": target}) for route in ("fs/mv", "fs/cp")
                 for source, target in ((PRIVATE, A + "2"), (A, BOB + "/a"))]
        rows += [("DELETE", "fs", {"uri": uri, "recursive": "true"}) for uri in (BOB, USERS, "viking://")]
        rows += [("POST", route, {"uri": BOB, "pattern": "s"}) for route in ("search/glob", "search/grep")]
        rows += [("POST", "pack/export", {"uri": BOB})]
        rows += [("POST", "content/write", {"uri": PRIVATE, "content": ""}), ("POST", "fs/mkdir", {"uri": USERS + "/new"}),
                 ("POST", "fs/mv", {"from_uri": USERS, "to_uri": A + "2"}),
                 ("POST", "content/batch-write", {"root_uri": USERS, "operations": [{"uri": PRIVATE, "content": ""}]}),
                 ("POST", "pack/import", {"parent": USERS, "on_conflict": "overwrite", "temp_file_id": uploaded("bob", BOB, {"x": b""})}),
                 ("POST", "pack/import", {"parent": "viking://", "on_conflict": "overwrite",
                                          "temp_file_id": uploaded("user", USERS, {"bob/x": b""})})]
        for method, route, parameters in rows:
            assert api(site, who, method, route, **parameters).status == 403, (route, parameters)
        rows = [(method, "user/bob/notes/private", "resources/b") for method in
                ("GET", "HEAD", "PUT", "DELETE", "MKCOL", "PROPFIND", "LOCK", "COPY", "MOVE")]
        for method, path, target in rows + [("COPY", "resources/a", "user/bob/a"), ("MOVE", "user/bo", "user/%62ob")]:
            answer = ask(site, method, "/webdav/" + path, headers={"X-API-Key": who, "Destination": "/webdav/" + target})
            assert answer.status == 403, (method, path)
    assert tree(site.path("data/viking/default")) == before


def test_listings_searches_copies_and_exports_leave_out_other_users(site):
    two_users(site)
    bo = user_key(site, "bo")
    for uri in (USERS, "viking://"):
        for method, route, more in (("GET", "fs/ls", {"recursive": "true"}), ("GET", "fs/tree", {}),
                                    ("POST", "search/glob", {"pattern": "**/*"}),
                                    ("POST", "search/grep", {"pattern": "secret"})):
            found = json.dumps(api(site, bo, method, route, uri=uri, **more).result())
            assert ("user/bo/mine" in found, "bob" in found) == (True, False), found
    assert api(site, user_key(site, "bob"), "POST", "search/grep", uri=USERS, pattern="secret", node_limit=1).result()["matches"][0]["uri"] == \
        PRIVATE
    assert api(site, bo, "GET", "fs/stat", uri=USERS).result()["count"] == 1
    assert api(site, bo, "GET", "content/download", uri="viking://~/mine").body == b"secret of bo"
    found = ask(site, "PROPFIND", "/webdav/user/", headers={"X-API-Key": bo}).body
    assert (b"user/bo/" in found, b"bob" in found) == (True, False), found
    api(site, bo, "POST", "fs/cp", from_uri=USERS, to_uri="viking://resources/copy", recursive=True).result()
    assert set(on_primary(site, "copy")) == {b"bo", b"bo/mine"}
    for who, route, body, has_bob in ((bo, "pack/export", {"uri": USERS}, False), (user_key(site, "bo", "--admin"), "pack/backup", {}, True)):
        names = " ".join(zipfile.ZipFile(io.BytesIO(api(site, who, "POST", route, **body).body)).namelist())
        assert ("bo/mine" in names, "bob" in names) == (True, has_bob), names


def test_the_files_of_other_users_have_no_effect_on_a_search(site):
    """The patterns are too costly for a line and for a name of bob.  The server cannot read a directory of bob."""
    site.run_as_nobody() if os.geteuid() == 0 else None
    two_users(site)
    site.write(BOB + "/" + "a" * 200, "a")
    site.write("s3://.uploads/part", "secret")
    searches = [("search/grep", "(?=^secret of bob)(?:|){30}(?!)"), ("search/glob", "**/" + "*a" * 12 + "[bc]")]
    bo, bob = user_key(site, "bo"), user_key(site, "bob")
    for route, pattern in searches:
        has(api(site, bob, "POST", route, uri=USERS, pattern=pattern).error(400, "INVALID_ARGUMENT")["message"], "takes too long")
        for uri in (USERS, "viking://"):
            assert api(site, bo, "POST", route, uri=uri, pattern=pattern).result()["count"] == 0
    assert api(site, bo, "POST", "search/grep", uri="s3://", pattern="secret").result()["count"] == 0
    os.chmod(site.path("data/viking/default/user/bob/notes"), 0)
    for method, route, more in (("GET", "fs/ls", {"recursive": "true"}), ("GET", "fs/tree", {}), ("POST", "pack/export", {}),
                                ("POST", "search/glob", {"pattern": "**"}), ("POST", "search/grep", {"pattern": "a"})):
        assert api(site, bo, method, route, uri=USERS, **more).status == 200, route
    assert api(site, bob, "POST", "search/grep", uri=USERS, pattern="x").status == 403
    os.chmod(site.path("data/viking/default/user/bob/notes"), 0o700)


def test_a_costly_pattern_is_refused(site):
    """Each line is within the limits of PCRE2, and the whole file would take minutes."""
    serve(site, server={"root_api_key": ROOT})
    site.knarr("--account", "other", "write", A, "-", stdin=(b"a" * 65000 + b"\n") * 100)
    site.write(A, "a")
    ann, eve = user_key(site, "ann"), user_key(site, "eve", "--account", "other")
    with concurrent.futures.ThreadPoolExecutor(3) as clients:
        costly = [clients.submit(api, site, eve, "POST", "search/grep", uri=A, pattern=pattern)
                  for pattern in (r"(?=[a-z]*+$)[a-z]\b\B", r"(*NO_JIT)a*+\d", r"(?=a{30000})\b\B")]
        assert api(site, ann, "POST", "search/grep", uri=A, pattern="a").result()["count"] == 1
        for answer in costly:
            has(answer.result().error(400, "INVALID_ARGUMENT")["message"], "takes too long")
    assert api(site, eve, "POST", "search/grep", uri=A, pattern="^a+$").result()["count"] == 100


def test_a_user_cannot_replace_the_scope_of_all_users(site):
    """A directory cannot become viking://user, and so bring files for other users."""
    serve(site, server={"root_api_key": ROOT})
    site.write(A + "/bob/planted", "x")
    for route in ("fs/mv", "fs/cp"):
        assert api(site, user_key(site, "bo"), "POST", route, from_uri=A, to_uri=USERS, recursive=True).status in (400, 409), route


def test_accounts_do_not_see_or_disturb_each_other(site):
    """Another account sees no name of a pending file, and cannot push out a waiting package."""
    def oldest(who):
        return [backup["oldest_uri"] for backup in api(site, who, "GET", "observer/backups").result()["backups"]]

    serve(site, server={"root_api_key": ROOT}, items=[flaky("b1", site.path("b1"), site.steer("control", "change down"))])
    ann, eve = user_key(site, "ann"), user_key(site, "eve", "--account", "other")
    site.write(A, "a")
    until(lambda: any(oldest(ROOT)), "the root key sees the pending file")
    assert oldest(eve) == [""]
    waiting = upload(site, package(files={"a": b""}), **{"X-API-Key": ann})
    for _ in range(40):
        upload(site, b"x", **{"X-API-Key": eve})
    api(site, ann, "POST", "pack/import", temp_file_id=waiting, parent="viking://resources").result()

#!/usr/bin/python3
"""Who may use HTTP: keys, roles, headers; and which web pages."""

import base64
import concurrent.futures
import io
import json
import os
import signal
import subprocess
import sys
import zipfile

import paths  # noqa: F401
from http_support import addresses, ask, gateway_of, on_primary, serve
from ovpack_story import package, upload
from services import free_ports
from support import flaky, has, main, needs_root, same, tree, until

ROOT = "a root key"
A = "viking://resources/a"
READ = "/api/v1/content/read"
STATUS = "/api/v1/system/backend/sync-status"


def key(place, *words):
    return place.knarr("key", *words, name="knarr-gateway").strip()


def write(place, content, **headers):
    return ask(place, "POST", "/api/v1/content/write", {"uri": A, "content": content}, headers=headers)


def read(place, **headers):
    return ask(place, "GET", READ, query={"uri": A}, headers=headers)


def keys(place):
    """A user's key names the user; the root key has no files."""
    serve(place, server={"root_api_key": ROOT})
    ann, bob, admin = key(place, "ann"), key(place, "bob", "--account", "other"), key(place, "ann", "--admin")
    same(write(place, "ann's", **{"X-API-Key": ann}).status, 200)
    same(read(place, Authorization="Bearer " + admin).result(), "ann's")
    same(read(place, **{"X-API-Key": bob, "X-OpenViking-Account": "default"}).status, 404)
    basic = base64.b64encode(("ann:" + ann).encode()).decode()
    same(read(place, Authorization="Basic " + basic).result(), "ann's")
    for wrong in (None, ROOT + "x", "x", "a.b.c", ann[:-1] + ("A" if ann[-1] != "A" else "B"), bob.split(".")[0] + ann[ann.index("."):]):
        read(place, **({"X-API-Key": wrong} if wrong else {})).error(401, "UNAUTHENTICATED")
    has(read(place, **{"X-API-Key": ROOT}).error(403, "PERMISSION_DENIED")["message"], "knarr-gateway key USER")
    same([ask(place, "POST", STATUS, {"uri": "viking://resources"}, headers={"X-API-Key": one}).status
          for one in (ROOT, admin, ann)], [200, 200, 403])
    same([ask(place, "POST", "/api/v1/pack/backup", headers={"X-API-Key": one}).status for one in (ROOT, admin, ann)], [200, 200, 403])
    who = ask(place, "GET", "/health", headers={"X-API-Key": ann}).json()
    same((who["auth_mode"], who["account_id"], who["user_id"], who["role"]), ("api_key", "default", "ann", "user"))
    same("role" in ask(place, "GET", "/health").json(), False)


def openvikings_users(place):
    """Those that it has registered go on with their keys."""
    def part(text):
        return base64.urlsafe_b64encode(text.encode()).decode().rstrip("=")

    known = ".".join(map(part, ("team", "carl", "5" * 64)))
    users = place.path("data/viking/team/_system/users.json")
    os.makedirs(os.path.dirname(users))
    with open(users, "w") as file:
        json.dump({"users": {"carl": {"role": "admin", "key": known}}}, file)
    serve(place, server={"root_api_key": ROOT})
    same(write(place, "carl's", **{"X-API-Key": known}).status, 200)
    same(ask(place, "GET", "/api/v1/system/sync/" + A, headers={"X-API-Key": known}).result()["path"], "/team/resources/a")
    read(place, **{"X-API-Key": ".".join(map(part, ("team", "carl", "6" * 64)))}).error(401, "UNAUTHENTICATED")
    with open(users, "w") as file:
        file.write("{}")
    read(place, **{"X-API-Key": known}).error(401, "UNAUTHENTICATED")


def trusted(place):
    """A proxy in front has asked who it is."""
    serve(place, server={"auth_mode": "trusted", "root_api_key": ROOT})
    who = {"X-API-Key": ROOT, "X-OpenViking-Account": "team", "X-OpenViking-User": "dora"}
    same(write(place, "dora's", **who).status, 200)
    same(place.knarr("--account", "team", "read", A), "dora's")
    read(place, **{**who, "X-API-Key": "x"}).error(401, "UNAUTHENTICATED")
    read(place, **{**who, "X-OpenViking-User": ""}).error(400, "INVALID_ARGUMENT")
    same(ask(place, "POST", STATUS, {"uri": A}, headers={**who, "X-OpenViking-Role": "admin"}).status, 403)
    for name in "x-openviking-user", "x-openviking-account":  # the client's header, then the proxy's
        read(place, **{name: "other", **who}).error(400, "INVALID_ARGUMENT")
    place.stop()
    serve(place, server={"auth_mode": "trusted", "root_api_key": ROOT, "trust_role_header": True})
    for role, status in (("user", 403), ("admin", 200), ("root", 400)):
        same(ask(place, "POST", STATUS, {"uri": A}, headers={**who, "X-OpenViking-Role": role}).status, status, role)


def strangers_pages(place):
    """A page that a browser on this machine shows can reach the server, too."""
    serve(place)
    same(write(place, "mine").status, 200)
    for path in ("/webdav/resources/a", "/api/v1/content/download?uri=" + A):  # as for <script src>
        found = ask(place, "GET", path).headers
        same((found["Cross-Origin-Resource-Policy"], found["X-Content-Type-Options"]), ("same-origin", "nosniff"))
    own = place.url.split("//")[1]
    same(read(place, Origin="http://" + own).status, 200)
    for headers in ({"Origin": "https://elsewhere.example"}, {"Origin": "null"}, {"Host": "elsewhere.example:1933"}):
        read(place, **headers).error(403, "PERMISSION_DENIED")
    asked = {"Origin": "https://elsewhere.example", "Access-Control-Request-Method": "POST",
             "Access-Control-Request-Headers": "x-api-key"}
    same(ask(place, "OPTIONS", READ, headers=asked).status, 405)
    place.stop()
    serve(place, server={"cors_origins": ["*", "null", "https://elsewhere.example"]})
    for origin in "https://evil.example", "null", "*":
        answer = read(place, Origin=origin)
        same((answer.status, answer.headers["Access-Control-Allow-Origin"]), (403, None), origin)
    answer = read(place, Origin="https://elsewhere.example")
    same((answer.result(), answer.headers["Access-Control-Allow-Origin"]), ("mine", "https://elsewhere.example"))
    same(answer.headers["Cross-Origin-Resource-Policy"], None)
    answer = ask(place, "OPTIONS", READ, headers=asked)
    same((answer.status, answer.headers["Access-Control-Allow-Headers"]), (204, "x-api-key"))


def status_for_nobody(place):
    done = subprocess.run(["/usr/bin/python3", "-c", "import sys, urllib.request, urllib.error\n"
                           "try: print(urllib.request.urlopen(sys.argv[1]).status)\n"
                           "except urllib.error.HTTPError as error: print(error.code, error.read().decode())",
                           place.url + "/api/v1/fs/ls?uri=viking://resources"],
                          capture_output=True, text=True, user=65534, group=65534, extra_groups=[])
    return done.stdout


def other_users(place):
    """HTTP is open to those whom the server's own socket is open to."""
    if os.getuid() != 0:
        print("left out: only root can be others")
        return
    serve(place)
    has(status_for_nobody(place), "403", "usermod -aG")
    place.stop()
    os.chmod(place.directory, 0o755)
    place.as_user = {"umask": 0o007, "group": 65534}  # the group of nobody may connect
    serve(place)
    same(status_for_nobody(place), "200\n")


def other_endpoints(place):
    """A TCP endpoint without CURVE is open to all local users.  With CURVE, or without the socket file, HTTP is closed."""
    needs_root()
    serve(place)
    os.unlink(place.path("data/.knarr/knarr.sock"))
    has(status_for_nobody(place), "403")
    place.stop()
    place.knarr("keygen", place.path("keys/server"))
    for more, expected in (({}, "200\n"), ({"curve_dir": place.path("keys")}, "That socket needs a key")):
        serve(place, knarr={"endpoint": "tcp://127.0.0.1:%d" % free_ports(1)[0], **more})
        has(status_for_nobody(place), expected)
        same(write(place, "mine").status, 200)
        place.stop()


def without_a_key(place):
    """Only this machine may reach a server without a key."""
    place.configure(server={"host": "0.0.0.0"})
    server = place.spawn()
    same(server.wait(), 2)
    has(place.said(), "server.host", "set server.root_api_key")


def unset_variable(place):
    """The text of the reference would be the key."""
    for told, reference in enumerate(("$KNARR_UNSET", "${KNARR_UNSET}", "$unset", "a-$KNARR_UNSET", "${unset}-a", "${KNARR_UNSET:-}",
                                      "$unset$other", "$K1-$K2")):
        place.configure(server={"port": 0, "root_api_key": reference}, knarr={"http": True})
        place.start()
        until(lambda: place.said().count("http_off") > told, "HTTP stays off")
        same(gateway_of(place), None)
        has(place.said(), "names a variable that is not set")
        place.write(A, "other clients are served")
        has(place.run("key", "ann", name="knarr-gateway").stderr.decode(), "names a variable that is not set")
        same(place.stop(), 0)
    serve(place, server={"root_api_key": "pass$word"})
    same(ask(place, "POST", STATUS, {"uri": A}, headers={"X-API-Key": "pass$word"}).status, 200)


def unset_after_a_crash(place):
    """The next gateway gets the server's settings, and not a file that the server has never checked."""
    serve(place, server={"root_api_key": ROOT})
    place.configure(server={"port": 0, "root_api_key": "$KNARR_UNSET"}, knarr={"http": True})
    os.kill(gateway_of(place), signal.SIGKILL)
    for key, status in (("$KNARR_UNSET", 401), (ROOT, 404)):
        until(lambda: len(addresses(place)) == 2, "the next gateway is ready")
        same(ask(place, "POST", STATUS, {"uri": A}, headers={"X-API-Key": key}).status, status)


def unset_for_services(place):
    """No request goes to a bucket or to Vault.  Their port is closed, which would be another failure."""
    url = "http://127.0.0.1:%d" % free_ports(1)[0]
    rows = {"access_key": {"access_key": "$KNARR_UNSET"}, "secret_key": {"secret_key": "a${KNARR_UNSET}"},
            "session_token": {"session_token": "$KNARR_UNSET"}, "x-key": {"headers": {"x-key": "$KNARR_UNSET"}}}
    place.configure(items=[{"name": name, "backend": "s3", "s3": {"bucket": "b%d" % i, "endpoint": url, "access_key": "a", "secret_key": "b", **row}}
                           for i, (name, row) in enumerate(rows.items())])
    place.start()
    place.write(A, "a")
    for name in rows:
        until(lambda: name + " names a variable that is not set" in json.dumps(place.status(name)), name)
    place.stop()
    place.write_conf(json.dumps({"storage": {"workspace": place.path("other")}, "encryption": {
        "enabled": True, "provider": "vault", "vault": {"address": url, "token": "${KNARR_UNSET}"}}}))
    same(place.spawn().wait(), 1)
    has(place.said(), "encryption.vault.token names a variable that is not set")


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


def hidden_users(place):
    """A socket that is bound to an interface, or closed before the gateway looks, hides no user."""
    def put(how, user):
        return subprocess.run(["/usr/bin/python3", "-c", RAW_PUT, place.url.rsplit(":", 1)[1], how],
                              stdout=subprocess.PIPE, text=True, check=True, user=user, group=user, extra_groups=[]).stdout

    if os.getuid() != 0:
        print("left out: only root can be others")
        return
    serve(place)
    os.kill(gateway_of(place), signal.SIGSTOP)
    try:
        put("closed", 65534)
    finally:
        os.kill(gateway_of(place), signal.SIGCONT)
    same((put("bound", 65534), put("bound", 0)), ("HTTP/1.1 403\n", "HTTP/1.1 201\n"))
    same(list(on_primary(place)), [b"bound"])


USERS, BOB, DIARY = "viking://user", "viking://user/bob", "viking://user/bob/notes/diary"


def two_users(place):
    serve(place, server={"root_api_key": ROOT})
    for uri, content in ((DIARY, "secret of bob"), (USERS + "/bo/mine", "secret of bo"), (A, "a")):
        place.write(uri, content)


def api(place, who, method, route, **parameters):
    where = {"body" if method == "POST" else "query": parameters}
    return ask(place, method, "/api/v1/" + route, headers={"X-API-Key": who}, **where)


def closed_directories(place):
    """The name of the user bo is the beginning of the name bob."""
    two_users(place)
    before = tree(place.path("data/viking/default"))
    for who in (key(place, "bo"), key(place, "bo", "--admin")):
        def uploaded(*words, **more):
            return upload(place, package(*words, **more), **{"X-API-Key": who})

        rows = [("GET", route, {"uri": uri}) for uri in (BOB, DIARY, BOB + "/absent", "/user/bob/notes/diary/")
                for route in ("content/read", "content/download", "content/abstract", "content/overview",
                              "fs/ls", "fs/tree", "fs/stat", "fs/attrs")]
        rows += [("POST", route, {"from_uri": source, "to_uri": target}) for route in ("fs/mv", "fs/cp")
                 for source, target in ((DIARY, A + "2"), (A, BOB + "/a"))]
        rows += [("DELETE", "fs", {"uri": uri, "recursive": "true"}) for uri in (BOB, USERS, "viking://")]
        rows += [("POST", route, {"uri": BOB, "pattern": "s"}) for route in ("search/glob", "search/grep")]
        rows += [("POST", "pack/export", {"uri": BOB})]
        rows += [("POST", "content/write", {"uri": DIARY, "content": ""}), ("POST", "fs/mkdir", {"uri": USERS + "/new"}),
                 ("POST", "fs/mv", {"from_uri": USERS, "to_uri": A + "2"}),
                 ("POST", "content/batch-write", {"root_uri": USERS, "operations": [{"uri": DIARY, "content": ""}]}),
                 ("POST", "pack/import", {"parent": USERS, "on_conflict": "overwrite", "temp_file_id": uploaded("bob", BOB, {"x": b""})}),
                 ("POST", "pack/import", {"parent": "viking://", "on_conflict": "overwrite",
                                          "temp_file_id": uploaded("user", USERS, {"bob/x": b""})})]
        for method, route, parameters in rows:
            same(api(place, who, method, route, **parameters).status, 403, (route, parameters))
        rows = [(method, "user/bob/notes/diary", "resources/b") for method in
                ("GET", "HEAD", "PUT", "DELETE", "MKCOL", "PROPFIND", "LOCK", "COPY", "MOVE")]
        for method, path, target in rows + [("COPY", "resources/a", "user/bob/a"), ("MOVE", "user/bo", "user/%62ob")]:
            answer = ask(place, method, "/webdav/" + path, headers={"X-API-Key": who, "Destination": "/webdav/" + target})
            same(answer.status, 403, (method, path))
    same(tree(place.path("data/viking/default")), before)


def filtered_listings(place):
    two_users(place)
    bo = key(place, "bo")
    for uri in (USERS, "viking://"):
        for method, route, more in (("GET", "fs/ls", {"recursive": "true"}), ("GET", "fs/tree", {}),
                                    ("POST", "search/glob", {"pattern": "**/*"}),
                                    ("POST", "search/grep", {"pattern": "secret"})):
            found = json.dumps(api(place, bo, method, route, uri=uri, **more).result())
            same(("user/bo/mine" in found, "bob" in found), (True, False), found)
    same(api(place, key(place, "bob"), "POST", "search/grep", uri=USERS, pattern="secret", node_limit=1).result()["matches"][0]["uri"], DIARY)
    same(api(place, bo, "GET", "fs/stat", uri=USERS).result()["count"], 1)
    same(api(place, bo, "GET", "content/download", uri="viking://~/mine").body, b"secret of bo")
    found = ask(place, "PROPFIND", "/webdav/user/", headers={"X-API-Key": bo}).body
    same((b"user/bo/" in found, b"bob" in found), (True, False), found)
    api(place, bo, "POST", "fs/cp", from_uri=USERS, to_uri="viking://resources/copy", recursive=True).result()
    same(set(on_primary(place, "copy")), {b"bo", b"bo/mine"})
    for who, route, body, has_bob in ((bo, "pack/export", {"uri": USERS}, False), (key(place, "bo", "--admin"), "pack/backup", {}, True)):
        names = " ".join(zipfile.ZipFile(io.BytesIO(api(place, who, "POST", route, **body).body)).namelist())
        same(("bo/mine" in names, "bob" in names), (True, has_bob), names)


def closed_files_have_no_effect(place):
    """The patterns are too costly for a line and for a name of bob.  The server cannot read a directory of bob."""
    place.nobody() if os.geteuid() == 0 else None
    two_users(place)
    place.write(BOB + "/" + "a" * 200, "a")
    place.write("s3://.uploads/part", "secret")
    searches = [("search/grep", "(?=^secret of bob)(?:|){30}(?!)"), ("search/glob", "**/" + "*a" * 12 + "[bc]")]
    bo, bob = key(place, "bo"), key(place, "bob")
    for route, pattern in searches:
        has(api(place, bob, "POST", route, uri=USERS, pattern=pattern).error(400, "INVALID_ARGUMENT")["message"], "takes too long")
        for uri in (USERS, "viking://"):
            same(api(place, bo, "POST", route, uri=uri, pattern=pattern).result()["count"], 0)
    same(api(place, bo, "POST", "search/grep", uri="s3://", pattern="secret").result()["count"], 0)
    os.chmod(place.path("data/viking/default/user/bob/notes"), 0)
    for method, route, more in (("GET", "fs/ls", {"recursive": "true"}), ("GET", "fs/tree", {}), ("POST", "pack/export", {}),
                                ("POST", "search/glob", {"pattern": "**"}), ("POST", "search/grep", {"pattern": "a"})):
        same(api(place, bo, method, route, uri=USERS, **more).status, 200, route)
    same(api(place, bob, "POST", "search/grep", uri=USERS, pattern="x").status, 403)
    os.chmod(place.path("data/viking/default/user/bob/notes"), 0o700)


def costly_patterns(place):
    """Each line is within the limits of PCRE2, and the whole file would take minutes."""
    serve(place, server={"root_api_key": ROOT})
    place.knarr("--account", "other", "write", A, "-", stdin=(b"a" * 65000 + b"\n") * 100)
    place.write(A, "a")
    ann, eve = key(place, "ann"), key(place, "eve", "--account", "other")
    with concurrent.futures.ThreadPoolExecutor(3) as clients:
        costly = [clients.submit(api, place, eve, "POST", "search/grep", uri=A, pattern=pattern)
                  for pattern in (r"(?=[a-z]*+$)[a-z]\b\B", r"(*NO_JIT)a*+\d", r"(?=a{30000})\b\B")]
        same(api(place, ann, "POST", "search/grep", uri=A, pattern="a").result()["count"], 1)
        for answer in costly:
            has(answer.result().error(400, "INVALID_ARGUMENT")["message"], "takes too long")
    same(api(place, eve, "POST", "search/grep", uri=A, pattern="^a+$").result()["count"], 100)


def no_users_yet(place):
    """A directory cannot become viking://user, and so bring files for other users."""
    serve(place, server={"root_api_key": ROOT})
    place.write(A + "/bob/planted", "x")
    for route in ("fs/mv", "fs/cp"):
        same(api(place, key(place, "bo"), "POST", route, from_uri=A, to_uri=USERS, recursive=True).status in (400, 409), True, route)


def other_accounts(place):
    """Another account sees no name of a pending file, and cannot push out a waiting package."""
    def oldest(who):
        return [backup["oldest_uri"] for backup in api(place, who, "GET", "observer/backups").result()["backups"]]

    serve(place, server={"root_api_key": ROOT}, items=[flaky("b1", place.path("b1"), place.say("control", "change down"))])
    ann, eve = key(place, "ann"), key(place, "eve", "--account", "other")
    place.write(A, "a")
    until(lambda: any(oldest(ROOT)), "the root key sees the pending file")
    same(oldest(eve), [""])
    waiting = upload(place, package(files={"a": b""}), **{"X-API-Key": ann})
    for _ in range(40):
        upload(place, b"x", **{"X-API-Key": eve})
    api(place, ann, "POST", "pack/import", temp_file_id=waiting, parent="viking://resources").result()


stories = [
    ("a key names its user, and the root key has no files", keys),
    ("the users that OpenViking has registered go on", openvikings_users),
    ("a proxy may tell who it is", trusted),
    ("pages of others are refused", strangers_pages),
    ("without a key other users of the machine are refused", other_users),
    ("HTTP is no way around the keys of a TCP endpoint", other_endpoints),
    ("without a key a server is for its own machine", without_a_key),
    ("a root key from a variable that is not set opens nothing", unset_variable),
    ("a variable that is not set opens nothing after a crash", unset_after_a_crash),
    ("a variable that is not set is no secret for a service", unset_for_services),
    ("no trick with a socket hides another user", hidden_users),
    ("the directory of another user is closed on every route", closed_directories),
    ("listings, searches, copies and exports leave out other users", filtered_listings),
    ("the files of other users have no effect on a search", closed_files_have_no_effect),
    ("a costly pattern is refused", costly_patterns),
    ("a user cannot replace the scope of all users", no_users_yet),
    ("accounts do not see or disturb each other", other_accounts),
]

if __name__ == "__main__":
    main(stories)

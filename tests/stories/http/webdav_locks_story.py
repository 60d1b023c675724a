"""A WebDAV lock keeps other clients away, until it ends."""

import glob
import os
import signal
from xml.etree import ElementTree

from support import until
from support.gateway import addresses, ask, await_gateway, dav, destination, gateway_of, lock_body, on_primary, serve, user_key

DAV = "/webdav/resources/"


def lock(site, path, scope="exclusive", **headers):
    """Take a lock, and return its token in <>."""
    answer = dav(site, "LOCK", path, lock_body(scope), **headers)
    assert answer.status in (200, 201), answer.body
    return answer.headers["Lock-Token"]


def described(answer):
    """The root, depth, owner and token of each lock in an answer."""
    parts = ("lockroot/href", "depth", "owner", "locktoken/href")
    return [tuple(found.findtext(part, namespaces={"": "DAV:"}) for part in parts)
            for found in ElementTree.fromstring(answer.body).iter("{DAV:}activelock")]


def test_only_the_holder_of_a_lock_changes_the_file(site):
    serve(site)
    dav(site, "MKCOL", "d")
    for name in "d/a#?", "d/a#?b", "other":
        dav(site, "PUT", name, b"draft")
    token, before = lock(site, "d/a#?"), on_primary(site)
    for method, path, body, headers in (
            ("LOCK", "d/a#?", lock_body(), {}), ("LOCK", "d/a#?", lock_body("shared"), {}), ("LOCK", "d", lock_body(), {}),
            ("PUT", "d/a#?", b"small", {}), ("PUT", "d/a#?", bytes(100000), {}), ("PUT", "d/a#?", b"", {"If_Match": "*"}),
            ("DELETE", "d/a#?", None, {}), ("DELETE", "d/", None, {}), ("PROPPATCH", "d/a#?", b"", {}),
            ("MOVE", "d/a#?", None, destination(site, "b")), ("MOVE", "d", None, destination(site, "b")),
            *((method, "other", None, destination(site, target)) for method in ("MOVE", "COPY") for target in ("d/a#?", "d"))):
        assert dav(site, method, path, body, **headers).status == 423, (method, path, headers)
    assert dav(site, "PUT", "d/a#?", b"guess", If="(<opaquelocktoken:1>)").status == 412
    assert on_primary(site) == before
    assert described(dav(site, "PROPFIND", "d")) == [(DAV + "d/a%23%3F", "infinity", "editor", token[1:-1])]
    assert [dav(site, "GET", "d/a#?").status, dav(site, "COPY", "d/a#?", **destination(site, "copy")).status,
            dav(site, "PUT", "d/a#?b", b"beside").status, dav(site, "PUT", "d/a#?", b"saved", If=f"({token})").status] == [200, 201, 204, 204]
    assert [dav(site, "UNLOCK", path, Lock_Token=token).status for path in ("other", "d/a#?", "d/a#?")] == [409, 204, 409]
    assert dav(site, "PUT", "d/a#?", b"free").status == 204


def test_a_lock_on_a_directory_covers_its_names_or_all_below(site):
    serve(site)
    dav(site, "MKCOL", "d")
    dav(site, "PUT", "d/a", b"1")
    assert dav(site, "LOCK", "d", lock_body(), Depth="1").status == 400
    for depth, replaced in ("0", 204), ("infinity", 423):
        token = lock(site, "d", Depth=depth)
        assert [dav(site, "PUT", "d/a", body).status for body in (b"2", bytes(100000))] == [replaced] * 2
        assert [dav(site, "PUT", "d/new", b"").status, dav(site, "MKCOL", "d/new").status, dav(site, "DELETE", "d/a").status,
                dav(site, "LOCK", "d/new", lock_body()).status] == [423] * 4
        assert dav(site, "PUT", "d/" + depth, b"", If=f"<{DAV}d/> ({token})").status == 201
        assert dav(site, "UNLOCK", "d", Lock_Token=token).status == 204
    assert described(dav(site, "PROPFIND", "d")) == []
    assert dav(site, "LOCK", "new/a", lock_body()).status == 409
    assert [dav(site, "MKCOL", "new").status, dav(site, "PUT", "new/a", b"").status] == [201, 201], "a refused LOCK leaves no lock"
    assert [ask(site, "LOCK", "/webdav/" + top, lock_body()).status for top in ("", "user")] == [405, 405]


def test_a_lock_stays_with_its_name_and_ends_with_its_file(site):
    serve(site)
    token = lock(site, "a")
    for condition in f"({token})", f"<{site.url}{DAV}a> ({token})":
        dav(site, "PUT", "temporary", b"saved")
        assert dav(site, "MOVE", "temporary", If=condition, **destination(site, "a")).status == 204
        assert dav(site, "PUT", "a", b"").status == 423
    assert dav(site, "MOVE", "a", If=f"({token})", **destination(site, "b")).status == 201
    assert [dav(site, "PUT", name, b"").status for name in "ab"] == [201, 204]
    assert dav(site, "DELETE", "a", If=f"({lock(site, 'a')})").status == 204
    assert dav(site, "PUT", "a", b"").status == 201


def test_the_lock_of_a_crashed_editor_ends_and_its_token_overwrites_nothing(site):
    serve(site)
    for wish in "Infinite", "Second-4100000000, Infinite", "Second--1":
        assert b"<D:timeout>Second-600<" in dav(site, "LOCK", wish, lock_body(), Timeout=wish).body
    renewed, forgotten = lock(site, "renewed", Timeout="Second-3"), lock(site, "a", Timeout="Second-3")
    assert described(dav(site, "LOCK", "renewed", If=f"({renewed})"))[0][3] == renewed[1:-1]
    until(lambda: dav(site, "PUT", "a", b"Bob's").status == 204, "the lock ends")
    assert [dav(site, method, "a", If=f"({forgotten})").status for method in ("PUT", "LOCK")] == [412, 412]
    assert (dav(site, "GET", "a").body, dav(site, "PUT", "renewed", b"").status, dav(site, "LOCK", "a").status) == (b"Bob's", 423, 400)


def test_a_lock_outlives_a_restart(site):
    def files():
        return glob.glob(site.path("data/.knarr/gateway/lock-*"))

    serve(site)
    lock(site, "torn")
    os.truncate(files()[0], 80)
    dav(site, "MKCOL", "d")
    tokens = {name: lock(site, name) for name in ("a", "d", "released", "removed")}
    dav(site, "UNLOCK", "released", Lock_Token=tokens["released"])
    dav(site, "DELETE", "removed", If=f"({tokens['removed']})")
    before = [found for found in described(dav(site, "PROPFIND", "")) if found[0] != DAV + "torn"]
    os.kill(gateway_of(site), signal.SIGKILL)
    until(lambda: len(addresses(site)) > 1, "the next gateway is ready")
    assert (described(dav(await_gateway(site), "PROPFIND", "")), len(files())) == (before, 2)
    assert [dav(site, "PUT", name, b"").status for name in ("a", "d/a", "released", "removed")] == [423, 423, 204, 201]
    assert dav(site, "PUT", "a", b"saved", If=f"({tokens['a']})").status == 204


def test_a_token_serves_only_its_user_and_an_administrator_can_end_a_lock(site):
    serve(site, server={"root_api_key": "root"})
    ann, bob, admin, stranger = (user_key(site, *words) for words in (
        ["ann"], ["bob"], ["boss", "--admin"], ["ann", "--account", "other"]))
    token = lock(site, "a", X_API_Key=ann)
    assert [dav(site, "PUT", "a", b"", If=f"({token})", X_API_Key=key).status for key in (bob, admin, ann)] == [423, 423, 204]
    assert dav(site, "LOCK", "a", If=f"({token})", X_API_Key=bob).status == 412
    assert dav(site, "PUT", "a", b"another account's", X_API_Key=stranger).status == 201
    assert [dav(site, "UNLOCK", "a", Lock_Token=token, X_API_Key=key).status for key in (stranger, bob, admin)] == [409, 403, 204]

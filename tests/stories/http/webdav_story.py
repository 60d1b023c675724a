"""WebDAV: statuses, conditions, and copies that leave no half target."""

import concurrent.futures
import os
import signal
import urllib.parse
import xml.etree.ElementTree

import pytest

from support import ROOT, tree, until
from support.gateway import ask, connect, dav, destination, gateway_of, lock_body, on_primary, serve

DAV = "/webdav/resources/"
NAMES = ("a b.txt", "wörld & <x>", "100%", "plus+plus", "semi;colon=", ".hidden", "empty")


def statuses(site, agfs=None):
    """Clients act on the exact status."""
    serve(site, agfs=agfs)
    assert dav(site, "OPTIONS", "").headers["DAV"] == "1, 2"
    for status, method, path, body, headers in (
            (201, "PUT", "a", b"1", {}), (204, "PUT", "a", b"2", {}), (412, "PUT", "a", b"2", {"If-None-Match": "*"}),
            (412, "PUT", "b", b"2", {"If-Match": "*"}), (409, "PUT", "no/a", b"1", {}),
            (201, "MKCOL", "d", None, {}), (405, "MKCOL", "d", None, {}), (405, "MKCOL", "a", None, {}),
            (409, "MKCOL", "no/d", None, {}), (415, "MKCOL", "e", b"x", {}), (405, "PUT", "d", b"1", {}),
            (405, "GET", "d/", None, {}), (404, "GET", "no", None, {}), (404, "PROPFIND", "no", None, {}),
            (201, "COPY", "a", None, destination(site, "d/a")), (204, "COPY", "a", None, destination(site, "d/a")),
            (412, "COPY", "a", None, destination(site, "d/a", Overwrite="F")), (409, "COPY", "a", None, destination(site, "no/a")),
            (400, "COPY", "d", None, destination(site, "d/e")), (400, "MOVE", "d", None, destination(site, "d")),
            (400, "COPY", "a", None, {}), (400, "COPY", "a", None, {"Destination": "/elsewhere"}),
            (400, "COPY", "a", None, {"Destination": "/webdav/resources/%2e%2e/user"}),
            (404, "MOVE", "no", None, destination(site, "x")), (201, "MOVE", "a", None, destination(site, "x")),
            (204, "MOVE", "d", None, destination(site, "x")), (201, "LOCK", "new", lock_body(), {}),
            (400, "UNLOCK", "new", None, {}), (207, "PROPPATCH", "x", b"", {}), (405, "DELETE", "", None, {}),
            (400, "PROPFIND", "", b'<!DOCTYPE a [<!ENTITY b "c">]><a>&b;</a>', {}),
            (204, "DELETE", "x", None, {}), (404, "DELETE", "x", None, {}),
            (201, "PUT", "y", b"3", {"X-OC-Mtime": "1"}), (204, "PUT", "y", b"4", {"X-OC-Mtime": "2"}),
            (204, "PUT", "y", b"5", {"If-Match": "*"}), (412, "PUT", "y", b"6", {"If-None-Match": "*"}),
            (400, "PUT", "y", b"7", {"Content-Range": "bytes 1-1/2"})):
        answer = ask(site, method, "/webdav/resources/" + path, body, headers=headers)
        assert answer.status == status, "%s %s %s: %s" % (method, path, headers, answer.body)
    assert (dav(site, "GET", "y").body, dav(site, "GET", "new").body) == (b"5", b"")
    assert set(on_primary(site)) == {b"new", b"y"}


def test_each_answer_has_the_status_that_clients_expect(site):
    statuses(site)


def test_the_statuses_are_the_same_if_only_the_server_reads_the_files(site):
    """With redirects the gateway cannot read the primary, and asks the server."""
    statuses(site, {"redirects": [{"type": "FileExtensionPolicy", "extensions": ["pdf"], "target": ["b1"]}]})


def test_a_name_with_an_escape_stays_as_it_is(site):
    """In a path of WebDAV, the escapes of a viking:// URI are ordinary text."""
    serve(site)
    assert ask(site, "PUT", "/webdav/resources/C%2523", b"1").status == 201
    assert on_primary(site) == {b"C%23": b"1"}
    body = dav(site, "PROPFIND", "", Depth="1").body
    assert (b"/resources/C%2523<" in body, b">C%23<" in body) == (True, True), body


def make_many(site, count, name):
    """Files that are there before the server."""
    top = site.path("data/viking/default/resources/many")
    for i in range(count):
        os.makedirs(os.path.join(top, str(i // 100)), exist_ok=True)
        with open(os.path.join(top, str(i // 100), name % i), "w") as file:
            file.write(str(i))


def test_a_long_listing_comes_whole(site):
    """The listing is too long for memory, and goes through a file."""
    make_many(site, 100, "%d " + "ü" * 100)
    top = site.path("data/viking/default/resources/many")
    for i in range(1200):
        open(os.path.join(top, "%d " % i + "ü" * 110), "w").close()
    serve(site)
    body = dav(site, "PROPFIND", "many", Depth="1").body
    assert (len(body) > 1 << 20, body.count(b"<D:response>"), body.endswith(b"</D:multistatus>\n")) == (True, 1202, True)


# ---- copies --------------------------------------------------------------------------------


def intents(site):
    return [name for name in os.listdir(site.path("data/.knarr/gateway")) if name.startswith("staging-")]


def partial(site):
    return [name for name in os.listdir(site.path("data/viking/default/resources")) if b".partial" in os.fsencode(name)]


@pytest.mark.slow
def test_a_copy_that_is_interrupted_leaves_no_half_target(site):
    """The gateway is killed in the middle of a copy: the target is absent, and the next gateway cleans up."""
    def is_interrupted():
        """A fast machine may finish the copy first.  Then the copy must be complete."""
        connection = connect(site)
        connection.request("COPY", "/webdav/resources/many", headers=destination(site, "copy"))
        until(lambda: partial(site) or os.path.exists(copy), "a copy that grows")
        os.kill(gateway_of(site), signal.SIGKILL)
        connection.close()
        until(lambda: not intents(site) and not partial(site), "the next gateway removes it")
        if not os.path.exists(copy):
            return True
        assert on_primary(site, "copy") == on_primary(site, "many")
        site.knarr("rm", "-r", ROOT + "copy")
        return False

    make_many(site, 300, "%d")
    copy = site.path("data/viking/default/resources/copy")
    serve(site)
    until(is_interrupted, "a kill in the middle of a copy")
    assert dav(site, "COPY", "many", **destination(site, "copy")).status == 201
    assert on_primary(site, "copy") == on_primary(site, "many")


def test_the_next_gateway_finishes_the_replacement_of_a_killed_gateway(site):
    """A row for each step at which a gateway may be killed during a replacement."""
    rows = (  # source, replaced and target exist: what is at the target afterwards, and what else is there
        ("partial", "s--", None, ""), ("partial", "sr-", "r", ""), ("partial", "-rt", "t", ""),
        ("partial", "srt", "t", "r"), ("", "sr-", "r", "s"), ("", "-rt", "t", ""), ("", "s-t", "t", "s"))
    serve(site)
    os.kill(gateway_of(site), signal.SIGSTOP)  # this gateway must not find a half-written intent
    for i, (kind, there, expected, others) in enumerate(rows):
        uris = {letter: "%s%d/%s" % (ROOT, i, letter) for letter in "srt"}
        for letter in there.replace("-", ""):
            site.write(uris[letter] + "/file", letter)
        texts = ("default", "default", uris["t"], uris["s"], uris["r"], kind)
        with open(site.path("data/.knarr/gateway/staging-%d" % i), "wb") as intent:
            intent.write("".join(text + "\0" for text in texts).encode())
    os.kill(gateway_of(site), signal.SIGKILL)
    until(lambda: not intents(site), "all intents are gone")
    for i, (kind, there, expected, others) in enumerate(rows):
        found = on_primary(site, str(i))
        assert found.get(b"t/file") == (expected and expected.encode()), rows[i]
        assert [letter for letter in "sr" if letter.encode() in found] == list(others), rows[i]


def test_a_copy_or_a_move_does_not_reach_a_forbidden_target(site):
    """A file goes only where a client could write the file, and nothing replaces a scope."""
    serve(site)
    for uri in (ROOT + "a", ROOT + "d/a", "viking://user/bob/private"):
        site.write(uri, "stays")
    before = tree(site.path("data/viking/default"))
    for method in ("COPY", "MOVE"):
        for source, target, status in (("a", "user/bob", 403), ("a", "user/b.txt", 403), ("a", "user", 405), ("d", "agent/", 405)):
            assert dav(site, method, source, Destination="/webdav/" + target).status == status, (method, source, target)
    for target in ("viking://user/b.txt", "viking://agent/skills"):
        ask(site, "POST", "/api/v1/fs/mv", {"from_uri": ROOT + "a", "to_uri": target}).error(403, "PERMISSION_DENIED")
    assert (tree(site.path("data/viking/default")), intents(site)) == (before, [])


def test_a_change_with_a_condition_spares_a_newer_file(site):
    serve(site)
    dav(site, "PUT", "a", b"1")
    old = dav(site, "HEAD", "a").headers["ETag"]
    assert dav(site, "PUT", "a", b"22", If_Match='"other", ' + old).status == 204
    now = dav(site, "HEAD", "a").headers
    for method in ("PUT", "DELETE", "MOVE"):
        for condition in ({"If-Match": old}, {"If-None-Match": now["ETag"]}, {"If-Unmodified-Since": "Sat, 01 Jan 2000 00:00:00 GMT"},
                          {"If": "(Not <DAV:no-lock> [%s])" % old}, {"If": "</webdav/resources/a> (Not [%s])" % now["ETag"]}):
            assert dav(site, method, "a", **destination(site, "b"), **condition).status == 412, (method, condition)
    for method, name in ("PUT", "b"), ("MKCOL", "b"), ("LOCK", "b"), ("GET", "a"):
        assert dav(site, method, name, If_Match=old).status == 412, method
    assert dav(site, "GET", "a", If="([%s]) (Not <DAV:no-lock> [%s])" % (old, now["ETag"])).status == 200
    assert on_primary(site) == {b"a": b"22"}
    assert dav(site, "PUT", "a", b"333", If_Unmodified_Since=now["Last-Modified"]).status == 204
    assert dav(site, "DELETE", "a", If_Match=dav(site, "HEAD", "a").headers["ETag"]).status == 204


def test_a_condition_is_checked_for_the_right_file_or_refused(site):
    """A list of If may name another file; a header may have two lines; the API has no conditions."""
    serve(site)
    dav(site, "PUT", "a", b"1")
    dav(site, "PUT", "b", b"22")
    a, b = (dav(site, "HEAD", name).headers["ETag"] for name in "ab")
    for lists in ("<%sb> (Not [%s])" % (DAV, b), "<%sb> ([%s])" % (DAV, a), "<%sno> ([%s])" % (DAV, a), "</elsewhere> (Not [%s])" % b):
        for method in ("COPY", "MOVE", "GET", "PROPPATCH"):
            assert dav(site, method, "a", **destination(site, "b"), If=lists).status == 412, (method, lists)
    assert dav(site, "GET", "a", If="<%sb> ([%s]) <%sno> (Not [%s])" % (DAV, a, DAV, a)).status == 200
    assert [dav(site, "PROPPATCH", "a", If_Match=tag).status for tag in (a, b)] == [207, 412]
    for name, status in ("If-None-Match", 412), ("If-Match", 207):
        client = connect(site)
        client.putrequest("PROPPATCH", DAV + "a")
        for tag in b, a:
            client.putheader(name, tag)
        client.endheaders()
        assert client.getresponse().status == status, name
        client.close()
    ask(site, "POST", "/api/v1/content/write", {"uri": ROOT + "a", "content": "3"}, headers={"If-Match": b}).error(400, "INVALID_ARGUMENT")
    ask(site, "DELETE", "/api/v1/fs?uri=" + ROOT + "a", headers={"If-Match": b}).error(400, "INVALID_ARGUMENT")
    assert on_primary(site) == {b"a": b"1", b"b": b"22"}
    assert dav(site, "MOVE", "a", **destination(site, "b"), If="<http://host%sb> ([%s])" % (DAV, b)).status == 204


def test_of_uploads_with_the_same_condition_exactly_one_succeeds(site):
    serve(site)
    condition = {"If-None-Match": "*"}
    with concurrent.futures.ThreadPoolExecutor(8) as clients:
        for _ in range(10):
            statuses = list(clients.map(lambda client: dav(site, "PUT", "a", b"%d" % client, **condition).status, range(8)))
            assert sorted(statuses)[1:] == [412] * 7
            assert on_primary(site) == {b"a": b"%d" % statuses.index(min(statuses))}
            condition = {"If-Match": dav(site, "HEAD", "a").headers["ETag"]}


def test_a_copy_of_depth_0_has_no_members(site):
    serve(site)
    site.write(ROOT + "d/a", "a")
    assert dav(site, "COPY", "d", **destination(site, "e", Depth="0")).status == 201
    assert on_primary(site) == {b"d": None, b"d/a": b"a", b"e": None}


def test_every_name_that_the_disk_takes_can_be_stored_listed_copied_and_moved(site):
    serve(site)
    for name in [text.encode() for text in ("Invoice #12", "why?", "a%20b", "%2F%2e%00", "%3F%25", "..\\a", "C:", "{calendar:today}",
                                            "Icon\r", "a\nb\t\x7f", " . ", "\uffff", "?" * 254)] + [b"caf\xe9"]:
        path = name + b"/" + name
        assert [dav(site, "MKCOL", name).status, dav(site, "PUT", path, b"0").status, dav(site, "PUT", path, b"1").status,
                dav(site, "COPY", path, **destination(site, path + b"c")).status,
                dav(site, "MOVE", path + b"c", **destination(site, path + b"m")).status,
                (lock := dav(site, "LOCK", path + b"l", lock_body())).status,
                dav(site, "UNLOCK", path + b"l", Lock_Token=lock.headers["Lock-Token"]).status,
                dav(site, "COPY", name, **destination(site, name + b"d")).status,
                dav(site, "MOVE", name + b"d", **destination(site, name)).status] == [201, 201, 204, 201, 201, 201, 204, 201, 204], name
        files = {name: None, path: b"1", path + b"m": b"1", path + b"l": b""}
        assert (on_primary(site), dav(site, "GET", path).body) == (files, b"1")
        listed = xml.etree.ElementTree.fromstring(dav(site, "PROPFIND", name).body).iter("{DAV:}href")
        assert {urllib.parse.unquote_to_bytes(href.text[len(DAV):].rstrip("/")) for href in listed} == set(files)
        assert dav(site, "DELETE", name).status == 204


def test_windows_sets_the_time_of_a_file(site):
    def patch(path, date, more=""):
        return dav(site, "PROPPATCH", path, '<propertyupdate xmlns="DAV:" xmlns:Z="urn:schemas-microsoft-com:"><set><prop>'
                   "<Z:Win32CreationTime>Sat, 01 Jan 2000 00:00:00 GMT</Z:Win32CreationTime>"
                   "<Z:Win32LastModifiedTime>%s</Z:Win32LastModifiedTime>%s</prop></set></propertyupdate>" % (date, more))

    serve(site, agfs={"redirects": [{"type": "FileExtensionPolicy", "extensions": ["pdf"], "target": ["b1"]}]})
    date, files = "Fri, 14 Jul 2017 02:40:00 GMT", {"small": b"1", "large": os.urandom(300000), "a.pdf": os.urandom(300000), "d": None}
    for name, content in files.items():
        dav(site, "PUT" if content else "MKCOL", name, content)
        site.knarr("wait")
        assert b"200 OK" in patch(name, date).body, name
        assert b"403 Forbidden" in patch(name, date.replace("2017", "2018"), "<getetag>x</getetag>").body
        patch(name, "no date")
        assert date.encode() in dav(site, "PROPFIND", name).body, name
    assert patch("absent", date).status == 404
    site.stop(signal.SIGKILL)
    site.start()
    site.knarr("wait")
    assert tree(site.path("b1/default/resources")) == {name.encode(): content for name, content in files.items()}
    for top in "data/viking", "b1":
        assert [int(os.stat(site.path(top, "default/resources", name)).st_mtime) for name in ("small", "large")] == [1500000000] * 2
    site.knarr("verify")

"""The past over HTTP: /past/ for WebDAV, fs/past and fs/ticket for the page, and directories as zips."""

import http.client
import io
import os
import stat
import subprocess
import time
import urllib.parse
import zipfile
from pathlib import Path
from xml.etree import ElementTree

import pytest

from support import AT_WORKERS, MIB, ROOT, LeftOut, backup, clocks, has, replace, tree, until
from support.gateway import ask, await_gateway, connect, download, gateway_of, serve, user_key
from support.versions import keeping, moment

DAY = 86400
LARGE = os.urandom(MIB) * 2 + b"end"


def url(when, path=""):
    return urllib.parse.quote("/past/%s/%s" % (when, path))


def get(site, when, path, **headers):
    return ask(site, "GET", url(when, "resources/" + path), headers={name.replace("_", "-"): value for name, value in headers.items()})


def propfind(site, path, **headers):
    return ask(site, "PROPFIND", path, headers={"Depth": "1", **headers})


def members(site, path, **headers):
    """Return the ETag of each member by its name. A directory's name ends with a slash."""
    answer = propfind(site, path, **headers)
    assert answer.status == 207, answer.body
    found = [(urllib.parse.unquote(one.findtext("{DAV:}href")), one.findtext(".//{DAV:}getetag")) for one in ElementTree.fromstring(answer.body)]
    top = found[0][0]
    assert top == headers.get("X-Forwarded-Prefix", "") + urllib.parse.unquote(path).rstrip("/") + "/"
    return {href.removeprefix(top): tag for href, tag in found[1:]}


def past(site, uri, at, headers=None, **query):
    return ask(site, "GET", "/api/v1/fs/past", query={"uri": uri, "at": at, **query}, headers=headers)


def names(answer):
    return [entry["uri"].removeprefix(ROOT) for entry in answer.result()["entries"]]


def ticket(site, uri, headers=None, **more):
    return ask(site, "POST", "/api/v1/fs/ticket", {"uri": uri, **more}, headers=headers)


def versions_by_ticket(site, name):
    """Download each version that a backup has, as the page does."""
    versions = ask(site, "GET", "/api/v1/fs/versions", query={"uri": ROOT + name}).result()["entries"]
    return [ask(site, "GET", "/" + ticket(site, ROOT + name, at=one["since_ns"]).result()["url"]).body
            for one in versions if one["backups"] and not one["removed"]]


def unpacked(answer):
    assert (answer.status, answer.headers["Content-Type"]) == (200, "application/zip"), answer.body
    with zipfile.ZipFile(io.BytesIO(answer.body)) as archive:
        return {name: archive.read(name) for name in archive.namelist()}


def test_webdav_serves_a_time_and_changes_nothing(site):
    serve(site, items=[keeping(site)])
    site.write("d/sub/c", "c")
    for name in "d/a b%23#\r.txt", "d/gone":
        ask(site, "PUT", "/webdav/resources/" + urllib.parse.quote(name), "0123456789")
    before = moment(site)
    site.write("d/later", "later")
    site.knarr("rm", "-r", "d/sub")
    site.knarr("rm", "d/gone", "--wait")
    assert list(members(site, url(before))) == ["resources/"]
    listed = members(site, url(before, "resources/d"))
    assert list(listed) == ["a b%23#\r.txt", "gone", "sub/"]
    assert list(members(site, url("now", "resources/d"))) == ["a b%23#\r.txt", "later"]

    whole = get(site, before, "d/a b%23#\r.txt")
    assert (whole.body, whole.headers["Content-Type"], whole.headers["ETag"]) == (b"0123456789", "application/octet-stream", listed["a b%23#\r.txt"])
    assert whole.headers["Content-Disposition"] == "attachment; filename*=UTF-8''a%20b%2523%23%0D.txt"
    for when, name in (before, "d/gone"), ("now", "d/a b%23#\r.txt"):
        tag = get(site, when, name).headers["ETag"]
        part = get(site, when, name, Range="bytes=4-6", If_Range=tag)
        assert (part.status, part.body, part.headers["Content-Range"]) == (206, b"456", "bytes 4-6/10")
        assert [get(site, when, name, **one).status for one in ({"If_None_Match": tag}, {"If_Match": '"x"'}, {"Range": "bytes=10-"})] == [304, 412, 416]
    assert ask(site, "HEAD", url(before, "resources/d/gone")).headers["Content-Length"] == "10"
    has(get(site, before, "d/later").error(404, "NOT_FOUND")["message"], "did not exist")
    assert [propfind(site, path).status for path in ("/past/desktop.ini", "/past/2199-01-01", "/past/2026-13", "/past//resources")] == [404] * 4
    for method in "PUT", "DELETE", "MKCOL", "COPY", "MOVE", "PROPPATCH", "LOCK", "POST":
        assert ask(site, method, url("now", "resources/d/later")).status == 405
    assert ask(site, "OPTIONS", "/past/").headers["DAV"] == "1"

    details = propfind(site, url("2020-01-01", "resources")).error(404, "NOT_FOUND")["details"]
    assert list(details) == ["after_ns"]
    past(site, ROOT, details["after_ns"]).result()


def test_the_etag_tells_versions_with_the_same_size_and_time_apart(site):
    serve(site, items=[keeping(site)])
    found = []
    for content in "good", "evil":
        replace(site.path("a"), content)
        os.utime(site.path("a"), (1500000000, 1500000000))
        site.knarr("put", site.path("a"), "a", "--wait")
        found.append(get(site, moment(site), "a"))
        site.knarr("rm", "a", "--wait")
    assert [answer.body for answer in found] == [b"good", b"evil"]
    assert found[0].headers["ETag"] != found[1].headers["ETag"]


def test_fs_past_lists_in_pages_and_finds_names(site):
    serve(site, items=[keeping(site)])
    for name in "a/Émilie.png", "a/z", "a b", "a-b/c", "a.png", "b%":
        site.write("d/" + name, "1")
    before = moment(site)
    site.knarr("mv", "d", "e", "--wait")
    for uri, at in (ROOT + "d", before), (ROOT + "e", "now"):
        for recursive, count in ("false", 5), ("true", 8):
            whole, paged, after = names(past(site, uri, at, recursive=recursive)), [], ""
            while after is not None:
                page = past(site, uri, at, recursive=recursive, limit=1, after=after)
                paged, after = paged + names(page), page.result()["next"]
            assert (paged, len(set(whole))) == (whole, count)
    assert names(past(site, ROOT, before, recursive="true", name="emilie")) == ["d/a/Émilie.png"]
    entry = past(site, ROOT + "d", before, name="*.png").result()["entries"][0]
    assert ask(site, "GET", "/api/v1/fs/version", query={"uri": entry["uri"], "since_ns": entry["since_ns"]}).body == b"1"
    for wrong in {"limit": 0}, {"limit": 5001}, {"after": "../x"}, {"after": "%"}:
        past(site, ROOT + "d", before, **wrong).error(400, "INVALID_ARGUMENT")
    has(past(site, ROOT, "soon").error(400, "INVALID_ARGUMENT")["message"], "is not a time")
    has(past(site, ROOT + "d/a b", before).error(400, "INVALID_ARGUMENT")["message"], "not a directory")


def test_an_uncertain_answer_is_refused_and_a_certain_one_is_not(site):
    serve(site, items=[keeping(site)])
    for name in "d/twice", "d/same", "calm/a":
        site.write(name, "first")
    site.in_sync()
    site.knarr("backup", "pause", "b")
    site.write("d/twice", "missed")
    site.write("d/new", "new")
    between = str(time.time_ns())
    site.write("d/twice", "last")
    for answer in propfind(site, url(between, "resources/d")), get(site, between, "d"), past(site, ROOT + "d", between), ticket(site, ROOT + "d", at=between):
        has(answer.error(503, "UNAVAILABLE")["message"], "caught up")
    assert [get(site, between, name).body for name in ("d/same", "d/new")] == [b"first", b"new"]
    assert get(site, between, "d/twice").status == 503
    assert unpacked(get(site, "now", "d")) == {"d/": b"", "d/new": b"new", "d/same": b"first", "d/twice": b"last"}

    site.knarr("backup", "resume", "b")
    site.in_sync()
    for answer in propfind(site, url(between, "resources/d")), get(site, between, "d"), get(site, between, "d/twice"):
        has(answer.error(503, "UNAVAILABLE")["message"], "d/twice may have had a version")
    assert names(past(site, ROOT + "calm", between)) == ["calm/a"]
    assert versions_by_ticket(site, "d/twice") == [b"last", b"first"]

    if not AT_WORKERS:
        site.stop()
        os.rename(site.path("b"), site.path("away"))
        serve(site, items=[keeping(site)])
        for path in "/past/", url(between, "resources/d"):
            has(propfind(site, path).error(503, "UNAVAILABLE")["message"], "backup 'b' was not seen")
        assert list(members(site, url("now", "resources/calm"))) == ["a"]


def test_without_versions_only_the_present_is_there(site):
    serve(site)
    site.write("d/a", "a", "--wait")
    assert unpacked(ask(site, "GET", "/" + ticket(site, ROOT + "d").result()["url"])) == {"d/": b"", "d/a": b"a"}
    has(past(site, ROOT, "1d").error(404, "NOT_FOUND")["message"], "no backup keeps versions")


def test_a_zip_has_times_modes_empty_directories_and_links(site):
    def facts(top):
        paths = [os.path.join(at, name) for at, directories, files in os.walk(os.fsencode(top)) for name in directories + files]
        return {path[len(top):]: (found.st_mode, stat.S_ISREG(found.st_mode) and int(found.st_mtime)) for path in paths for found in [os.lstat(path)]}

    serve(site, items=[keeping(site)])
    source = site.path("album")
    os.makedirs(source + "/empty", 0o700)
    for name, content in {"large": LARGE, "zeros": bytes(100000), "nothing": b"", "ä\\b": b"a"}.items():
        Path(source, name).write_bytes(content)
    os.chmod(source + "/large", 0o750)
    os.utime(source + "/zeros", (1500000001, 1500000001))
    os.utime(source + "/nothing", (1000, 1000))
    os.symlink("large", source + "/link")
    site.knarr("put", "-r", source, "album")
    answers = [get(site, "now", "album")]
    before = moment(site)
    site.knarr("rm", "-r", "album", "--wait")
    answers.append(get(site, before, "album/"))
    for number, answer in enumerate(answers):
        assert unpacked(answer)["album/ä\\b"] == b"a"
        assert len(answer.body) > len(LARGE) + 100000, "nothing is compressed"
        assert answer.headers["Content-Disposition"].endswith("''album.zip")
        Path(site.path("album.zip")).write_bytes(answer.body)
        out = site.path("out%d" % number)
        subprocess.run(["unzip", "-q", site.path("album.zip"), "-d", out], check=True, env={**os.environ, "LC_ALL": "C.UTF-8"})
        assert facts(out + "/album") == facts(source)
        assert (tree(out + "/album") == tree(source), os.readlink(out + "/album/link")) == (True, "large")
    assert ask(site, "PUT", "/webdav/resources/caf%E9", "Latin-1").status == 201
    assert b"Latin-1" in unpacked(get(site, "now", "")).values()


def test_a_file_that_cannot_be_read_breaks_the_zip(site):
    serve(site, items=[keeping(site)])
    site.knarr("put", "-", "d/a", stdin=LARGE)
    site.write("d/b", "precious")
    before = moment(site)
    replace(site.path("b/default/resources/d/b"), "rotten!!")
    assert unpacked(get(site, before, "d"))["d/b"] == b"precious", "the primary still has it"
    replace(site.path("data/viking/default/resources/d/b"), "rotten!!")
    for when in before, "now":
        with pytest.raises(http.client.IncompleteRead) as broken:
            get(site, when, "d")
        assert b"PK\5\6" not in broken.value.partial[-1000:]
        assert get(site, when, "d/b").status >= 400
    has(site.logged(), "http_zip_failed", "resources/d/b")


def test_the_past_has_the_rights_of_the_present(site):
    serve(site, server={"root_api_key": "root"}, items=[keeping(site)])
    ann, bob = ({"X-API-Key": user_key(site, name, "--read-only")} for name in ("ann", "bob"))
    for name in "ann", "bob":
        site.write("viking://user/%s/diary" % name, name)
    site.knarr("mkdir", "s3://photos")
    site.write("s3://photos/a", "in a bucket")
    before = moment(site)
    has(propfind(site, "/past/").headers["WWW-Authenticate"], "Basic")
    for when in before, "now":
        for uri in "viking://user/ann", "viking://user/ann/diary", "viking://user/ann/never":
            path = url(when, uri.removeprefix("viking://"))
            answers = [propfind(site, path, **bob), ask(site, "GET", path, headers=bob), past(site, uri, when, bob), ticket(site, uri, bob, at=when)]
            assert [answer.status for answer in answers] == [403] * 4
        assert list(members(site, url(when, "user"), **bob, **{"X-Forwarded-Prefix": "/knarr"})) == ["bob/"]
        link = "/" + ticket(site, "viking://", ann, at=when).result()["url"]
        assert [content for content in unpacked(ask(site, "GET", link)).values() if content] == [b"ann"]
        assert unpacked(ask(site, "GET", "/" + ticket(site, "s3://photos", ann, at=when).result()["url"]))["photos/a"] == b"in a bucket"


def test_only_an_administrator_learns_the_path_of_a_backup_that_is_away(site):
    serve(site, server={"root_api_key": "root"}, items=[keeping(site)])
    site.write("a", "text", "--wait")
    before = moment(site)
    user, admin = ({"X-API-Key": user_key(site, *words)} for words in (["bob"], ["ann", "--admin"]))
    site.knarr("backup", "pause", "b")
    os.rename(site.path("b"), site.path("away"))
    until(lambda: site.path("b").encode() in past(site, ROOT, before, admin).body, "the administrator gets the cause")
    for answer in past(site, ROOT, before, user), propfind(site, "/past/", **user):
        assert answer.status == 503 and site.directory.encode() not in answer.body, answer.body


def test_a_ticket_opens_only_what_it_names_and_a_bad_link_says_why(site):
    def explained(link):
        answer = ask(site, "GET", link, headers={"Accept": "text/html,*/*"})
        has(answer.headers["Content-Type"], "text/html")
        return answer.status, answer.body.decode()

    serve(site, server={"root_api_key": "root"}, items=[keeping(site)])
    ann = {"X-API-Key": site.knarr("access", "add", "ann").strip()}
    site.write("d/a", "first")
    before = moment(site)
    site.write("d/a", "second", "--wait")
    made = ticket(site, ROOT + "d/a", ann, at=before).result()
    link = "/" + made["url"]
    assert (ask(site, "GET", link).body, made["end_s"] <= time.time() + 60) == (b"first", True)
    assert ticket(site, ROOT + "never", ann).status == 404
    shared = "/" + ask(site, "POST", "/api/v1/fs/share", {"uri": ROOT + "d/a"}, headers=ann).result()["url"]
    for wrong in link + "&at=now", link + "&uri=/resources", link + "&end_s=9999999999", link.replace("/ticket", "/share"), \
            shared.replace("/share", "/ticket"), shared.replace("/share?", "/ticket?at=now&"):
        ask(site, "GET", wrong).error(401, "UNAUTHENTICATED")

    for cut, status in (shared[:-5], 401), (shared[:shared.index("%") + 2], 400):
        assert explained(cut)[0] == status
        has(explained(cut)[1], "a part of it is missing")
    site.knarr("mv", "d/a", "d/b")
    has(explained(shared)[1], "renamed or deleted")
    site.knarr("access", "revoke", "ann")
    assert ask(site, "GET", link).status == 401


def test_a_download_has_the_name_of_its_file(site):
    serve(site)
    for name in "a%23b.txt", "back\\slash.txt", "what?#.txt":
        ask(site, "PUT", "/webdav/resources/" + urllib.parse.quote(name), name)
    for entry in ask(site, "GET", "/api/v1/fs/ls", query={"uri": ROOT, "output": "original"}).result():
        answer = download(site, entry["uri"])
        assert urllib.parse.unquote(answer.headers["Content-Disposition"].split("''")[1]) == answer.body.decode()


@pytest.mark.slow
@pytest.mark.parametrize("zone, suffix", [("UTC", ""), ("NZDT-13", "Z")])
def test_each_kept_day_and_month_has_a_directory(site, zone, suffix):
    """Only the server's clock can be set, so its days end with the real yesterday."""
    if not clocks.LIBRARIES or AT_WORKERS:
        raise LeftOut("needs libfaketime, and a backup in the server")
    noons = [time.time() // DAY * DAY + DAY // 2 - ago * DAY for ago in range(70, 0, -1)]
    days = [time.strftime("%Y-%m-%d", time.gmtime(noon)) for noon in noons]
    month_ends = {day[:7]: day for day in days}
    site.shared_environment = {**site.shared_environment, "TZ": zone}
    site.configure([backup("b", site.path("b"), keep_days=2, keep_months=6)], knarr={"http": True}, server={"port": 0})
    clocks.start(site, "%+d" % (noons[0] - time.time()))
    await_gateway(site)
    for noon, day in zip(noons, days, strict=True):
        clocks.set_clock(site, "%+d" % (noon - time.time()))
        site.write("day", day, "--wait")
        site.in_sync()

    def is_thinned():
        site.write("clock", "tick", "--wait")
        return days[-8] + suffix + "/" not in members(site, "/past/")

    until(is_thinned, "the older days have expired")
    listed = [name.rstrip("/") for name in members(site, "/past")]
    first, second, *_ = month_ends
    assert {days[-2] + suffix, days[-1] + suffix, first, second} <= set(listed)
    for when in listed:
        assert get(site, when, "day").body.decode() == month_ends.get(when, min(when.rstrip("Z"), days[-1])), when
    between = past(site, ROOT, second + "-10").error(404, "NOT_FOUND")["details"]
    assert [get(site, between[side], "day").body.decode() for side in ("before_ns", "after_ns")] == [month_ends[first], month_ends[second]]
    assert month_ends[first].encode() in versions_by_ticket(site, "day")
    line = ask(site, "GET", "/api/v1/fs/timeline", query={"uri": ROOT}).result()
    assert [get(site, at, "day").body.decode() for at in line["months"]][:2] == [month_ends[first], month_ends[second]]
    assert get(site, line["exact_ns"], "day").status == 200
    assert propfind(site, time.strftime("/past/%Y-%m", time.gmtime(noons[0] - 32 * DAY))).status == 404


def peak_bytes(site):
    with open("/proc/%d/status" % gateway_of(site)) as status:
        return next(int(line.split()[1]) for line in status if line.startswith("VmHWM")) * 1024


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["large", "many"])
def test_a_zip_of_any_size_needs_little_memory(site, kind):
    """The download goes into a file whose zeros are holes, so that zipfile can check it."""
    size = int(float(os.environ.get("KNARR_STORY_GIB", 10)) * 1024) * MIB if kind == "large" else 3
    count = 1 if kind == "large" else int(os.environ.get("KNARR_STORY_OBJECTS", 100000))
    serve(site, items=[keeping(site)])
    for number in range(count):
        os.makedirs(site.path("source/%d" % (number // 1000)), exist_ok=True)
        with open(site.path("source/%d/photo-%d.jpg" % (number // 1000, number)), "wb") as file:
            file.truncate(size)
    assert site.run("put", "-r", site.path("source"), "d", timeout=1200).returncode == 0
    site.in_sync(1200)
    before, idle, connection = moment(site), peak_bytes(site), connect(site)
    connection.timeout = 1200
    connection.request("GET", url(before, "resources/d"))
    response = connection.getresponse()
    with open(site.path("d.zip"), "wb") as file:
        while piece := response.read(4096):
            file.write(piece) if piece.count(0) < len(piece) else file.seek(len(piece), os.SEEK_CUR)
        file.truncate()
    print("the gateway's peak: %.1f MiB before the zip, and %.1f MiB after it" % (idle / MIB, peak_bytes(site) / MIB))
    assert peak_bytes(site) - idle < 24 * MIB
    with zipfile.ZipFile(site.path("d.zip")) as archive:
        assert [info.file_size for info in archive.infolist() if not info.is_dir()] == [size] * count
        assert archive.testzip() is None
    subprocess.run(["unzip", "-l", site.path("d.zip")], check=True, stdout=subprocess.DEVNULL)

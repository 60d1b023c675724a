"""The routes behind the page: totals, pause, scan, findings, versions and links."""

import base64
import json
import os
import signal
import urllib.parse

from support import backup, has, same, tree, until
from support.gateway import addresses, ask, await_gateway, serve, user_key
from support.page import R, ROOT, brings_back, encrypted, get, post

ACTIONS = ("system/backend/pause", "system/backend/resume", "system/backend/scan")


def state(site, key=""):
    return get(site, "observer/backups", key).result()


def with_keys(site, **more):
    """The keys of a user, of an administrator, and of an administrator of another account."""
    serve(site, server={"root_api_key": ROOT}, **more)
    return [user_key(site, *words)
            for words in (["ann"], ["boss", "--admin"], ["ann", "--admin", "--account", "other"])]


def test_the_totals_follow_every_change_also_across_a_crash(site):
    def are(*wanted):
        until(lambda: tuple(map(state(site)["admin"].get, ("files", "file_bytes"))) == wanted, str(wanted))

    serve(site)
    for name, content in (("d/a", "1"), ("d/a", "22"), ("d/e/b", "333"), ("c", "4444"), ("f", "55555"), ("g/h", "6")):
        site.write(R + name, content)
    site.knarr("mv", R + "d", R + "moved")
    site.knarr("mv", R + "c", R + "f")
    site.knarr("rm", "-r", R + "g")
    are(3, 9)
    for number, how in enumerate((signal.SIGTERM, signal.SIGKILL), 1):
        site.write(R + str(number), "1")
        site.stop(how)
        count = len(addresses(site))
        site.start()
        until(lambda: len(addresses(site)) > count, "the gateway is ready")
        await_gateway(site)
        are(3 + number, 9 + number)


def test_only_an_administrator_sees_the_watched_folders(site):
    os.mkdir(site.path("photos"))
    ann, boss, _ = with_keys(site, knarr={"folders": [{"path": site.path("photos"), "uri": R + "photos"}]},
                             items=[backup("b1", site.path("b1"), keep_days=7)])
    until(lambda: [(one["path"], one["uri"], one["state"], one["complete_s"] > 0) for one in state(site, boss)["admin"]["folders"]] ==
          [(site.path("photos"), R + "photos", "watching", True)], "the folder is complete")
    assert site.path("photos") not in str(state(site, ann))
    assert [get(site, "fs/watched", ann, uri=uri).result() for uri in ("viking://", R + "photos", R + "a")] == [[R + "photos"]] * 2 + [[]]
    assert get(site, "fs/watched", ann, uri=R + "photos/a").status == 403  # the folder is private


def test_an_administrator_pauses_and_scans_and_users_see_only_their_findings(site):
    ann, boss, other = with_keys(site)
    for route in ACTIONS:
        assert [post(site, route, key, backup="b1").status for key in ("", ann)] == [401, 403]
    same(*[get(site, "observer/findings/" + name).error(401, "UNAUTHENTICATED") for name in ("b1", "none")])
    assert ("admin" in state(site, ann), state(site, boss)["admin"]["addresses"]["b1"]) == (False, site.path("b1"))
    tenant = {"X-API-Key": user_key(site, "eve", "--admin", "--account", "tenant")}
    ask(site, "POST", "/api/v1/system/backend/pause", {"backup": "b1"}, headers=tenant).error(403, "PERMISSION_DENIED")
    post(site, "system/backend/pause", boss, backup="b1").result()
    assert site.status("b1")["state"] == "paused"
    post(site, "system/backend/resume", boss, backup="b1").result()
    for name in ("resources/a", "user/boss/b"):
        site.write("viking://" + name, "a", "--wait")
        os.remove(site.path("b1/default", name))
    post(site, "system/backend/scan", boss, content=True).result()
    until(lambda: not state(site, boss)["admin"]["scan"]["is_busy"], "the scan ends")
    assert [[row["uri"] for row in get(site, "observer/findings/b1", key).result()] for key in (ann, boss, other)] == \
        [[R + "a"], [R + "a", "viking://user/boss/b"], []]
    until(lambda: state(site, ann)["backups"][0]["scanned_s"] > 0, "the time of the scan")
    basic = {"Authorization": "Basic " + base64.b64encode(b"boss:" + boss.encode()).decode()}
    assert [ask(site, "POST", "/api/v1/" + ACTIONS[0], {"backup": "b1"}, headers={**basic, **more}).status
            for more in ({"Origin": "https://evil.example"}, {})] == [401, 200]


def test_without_keys_neither_foreign_pages_nor_links_work(site):
    serve(site)
    for route in (*ACTIONS, "fs/restore", "fs/share"):
        assert ask(site, "POST", "/api/v1/" + route, {"backup": "b1"}, headers={"Origin": "https://evil.example"}).status == 403
        assert get(site, route, backup="b1").status == 405
    has(post(site, "fs/share", uri=R + "a").error(501, "UNIMPLEMENTED")["message"], "knarr access add")
    assert ask(site, "GET", "/share?uri=a&account=a&user=a&key=&end_s=9999999999&signature=").status == 401


def test_a_user_brings_back_only_own_versions_and_loses_no_content(site):
    ann, boss, other = with_keys(site, items=[backup("b1", site.path("b1"), keep_days=7)])
    secret = "viking://user/ann/secret"
    site.write(secret, "a", "--wait")
    site.knarr("rm", "-r", "viking://user/ann", "--wait")
    since_ns = get(site, "fs/versions", ann, uri=secret).result()["entries"][1]["since_ns"]
    for send, route in ((get, "fs/versions"), (get, "fs/version"), (get, "fs/deleted"), (get, "fs/deletion"), (post, "fs/restore"), (post, "fs/share")):
        for uri in (secret, "/user/ann/secret", R + "../user/ann/secret")[:2 if route == "fs/share" else 3]:
            assert [send(site, route, key, uri=uri, since_ns=since_ns).status for key in ("", boss, ROOT)] == [401, 403, 403]
    assert get(site, "fs/versions", other, uri=secret).result()["entries"] == []
    assert [len(get(site, "fs/deleted", key, uri="viking://user").result()["entries"]) for key in (ann, boss, other)] == [1, 0, 0]
    brings_back(site, "b1", ann)


def test_a_deleted_directory_comes_back_as_it_was_just_before_its_deletion(site):
    """A directory is deleted in one change, file by file, or first in part. The command and the page agree."""
    ann, boss, _ = with_keys(site, items=[backup("b1", site.path("b1"), keep_days=7)])

    def restore(uri, key=ann):
        return post(site, "fs/restore", key, uri=uri, since_ns=get(site, "fs/deletion", key, uri=uri).result()["since_ns"]).result()["files"]

    site.write(R + "d/unwanted", "x", "--wait")
    site.knarr("rm", R + "d/unwanted", "--wait")
    for name, content in ("d/a", "old"), ("d/a", "new"), ("d/e/b", "b"), ("d/f", "f"):
        site.write(R + name, content, "--wait")
    for deletion in ["d"], ["d/a", "d/e/b", "d/e", "d/f", "d"], ["d/a", "d"]:
        site.knarr("rm", "-r", *deletion, "--wait")
        (listed,) = json.loads(site.knarr("ls", "--deleted", "--json", R))
        assert site.knarr("ls", "d", "--at", listed["at"]).split() == ["a", "e/", "f"]
        assert restore(R + "d") == 3
        site.in_sync()
        assert tree(site.path("b1/default/resources/d")) == {b"a": b"new", b"e": None, b"e/b": b"b", b"f": b"f"}
    site.write("viking://user/ann/secret", "a", "--wait")
    site.knarr("rm", "-r", "viking://user/ann", "--wait")
    since_ns = get(site, "fs/deletion", ann, uri="viking://user/ann").result()["since_ns"]
    post(site, "fs/restore", boss, uri="viking://user", since_ns=since_ns)
    site.refused("read", "viking://user/ann/secret")


def test_a_write_during_the_deletion_of_a_directory_hides_no_file(site):
    ann, _, _ = with_keys(site, items=[backup("b1", site.path("b1"), keep_days=7)])
    for name in "d/a", "d/b":
        site.write(R + name, name, "--wait")
    site.knarr("rm", "d/a", "--wait")
    site.write(R + "d/log", "log", "--wait")
    site.knarr("rm", "-r", "d", "--wait")
    deletion = get(site, "fs/deletion", ann, uri=R + "d").result()
    assert deletion["left_out"] == 1
    post(site, "fs/restore", ann, uri=R + "d", since_ns=deletion["since_ns"]).result()
    (entry,) = get(site, "fs/deleted", ann, uri=R + "d").result()["entries"]
    post(site, "fs/restore", ann, uri=entry["uri"], since_ns=get(site, "fs/deletion", ann, uri=entry["uri"]).result()["since_ns"]).result()
    assert site.knarr("ls", "d").split() == ["a", "b", "log"]


def test_a_link_opens_one_file_until_its_end_or_the_end_of_its_key(site):
    def link(key, **more):
        return "/" + post(site, "fs/share", key, uri=uri, **more).result()["url"]

    ann, _, _ = with_keys(site)
    phone = site.knarr("access", "add", "phone", "--user", "ann").strip()
    uri = "viking://user/ann/a&b ä+.html"
    site.write(uri, "<b>")
    site.write(R + "other", "other")
    listed, other, short = link(phone, seconds=7 * 86400), link(ann), link(ann, seconds=1)
    answer = ask(site, "GET", listed)
    assert (answer.body, answer.headers["Content-Type"], answer.headers["Cache-Control"]) == (b"<b>", "application/octet-stream", "no-store")
    assert [post(site, "fs/share", ann, uri=uri, seconds=seconds).status for seconds in (0, 7 * 86400 + 1)] == [400, 400]
    for name, value in {"uri": R + "other", "account": "other", "user": "boss", "key": "", "end_s": 2 ** 40, "signature": ""}.items():
        assert ask(site, "GET", listed + "&" + urllib.parse.urlencode({name: value})).status == 401, name
    assert (ask(site, "PUT", listed).status, ask(site, "DELETE", listed.replace("/share", "/api/v1/fs")).status) == (405, 401)
    until(lambda: ask(site, "GET", short).status == 401, "the link ends")
    for words, wanted in ((["revoke", "phone"], 200), (["add", "phone", "--user", "ann"], 200), (["revoke", "--user", "ann"], 401)):
        site.knarr("access", *words)
        assert [ask(site, "GET", one).status for one in (listed, other)] == [401, wanted]
    assert listed.split("signature=")[1] not in site.logged()


def test_encrypted_versions_come_back_too(site):
    encrypted(site)

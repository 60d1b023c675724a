#!/usr/bin/python3
"""The routes behind the page: totals, pause, scan, findings, versions and links."""

import base64
import json
import os
import signal
import urllib.parse

import paths  # noqa: F401
from encryption_story import configure as encrypt
from http_support import addresses, ask, await_gateway, serve, user_key
from support import backup, has, main, same, tree, until

R, ROOT = "viking://resources/", "a root key for this story"
ACTIONS = ("system/backend/pause", "system/backend/resume", "system/backend/scan")


def get(site, route, key="", **query):
    return ask(site, "GET", "/api/v1/" + route, query=query, headers={"X-API-Key": key})


def post(site, route, key="", **body):
    return ask(site, "POST", "/api/v1/" + route, body, headers={"X-API-Key": key})


def state(site, key=""):
    return get(site, "observer/backups", key).result()


def with_keys(site, **more):
    """The keys of a user, of an administrator, and of an administrator of another account."""
    serve(site, server={"root_api_key": ROOT}, **more)
    return [user_key(site, *words)
            for words in (["ann"], ["boss", "--admin"], ["ann", "--admin", "--account", "other"])]


def totals(site):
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


def folders(site):
    os.mkdir(site.path("photos"))
    ann, boss, _ = with_keys(site, knarr={"folders": [{"path": site.path("photos"), "uri": R + "photos"}]},
                             items=[backup("b1", site.path("b1"), keep_days=7)])
    until(lambda: [(one["path"], one["uri"], one["state"], one["complete_s"] > 0) for one in state(site, boss)["admin"]["folders"]] ==
          [(site.path("photos"), R + "photos", "watching", True)], "the folder is complete")
    assert site.path("photos") not in str(state(site, ann))
    same([get(site, "fs/watched", ann, uri=uri).result() for uri in ("viking://", R + "photos/a", R + "a")], [[R + "photos"]] * 2 + [[]])


def operating(site):
    ann, boss, other = with_keys(site)
    for route in ACTIONS:
        same([post(site, route, key, backup="b1").status for key in ("", ann)], [401, 403])
    same(*[get(site, "observer/findings/" + name).error(401, "UNAUTHENTICATED") for name in ("b1", "none")])
    same(("admin" in state(site, ann), state(site, boss)["admin"]["addresses"]["b1"]), (False, site.path("b1")))
    tenant = {"X-API-Key": user_key(site, "eve", "--admin", "--account", "tenant")}
    ask(site, "POST", "/api/v1/system/backend/pause", {"backup": "b1"}, headers=tenant).error(403, "PERMISSION_DENIED")
    post(site, "system/backend/pause", boss, backup="b1").result()
    same(site.status("b1")["state"], "paused")
    post(site, "system/backend/resume", boss, backup="b1").result()
    for name in ("resources/a", "user/boss/b"):
        site.write("viking://" + name, "a", "--wait")
        os.remove(site.path("b1/default", name))
    post(site, "system/backend/scan", boss, content=True).result()
    until(lambda: not state(site, boss)["admin"]["scan"]["is_busy"], "the scan ends")
    same([[row["uri"] for row in get(site, "observer/findings/b1", key).result()] for key in (ann, boss, other)],
         [[R + "a"], [R + "a", "viking://user/boss/b"], []])
    until(lambda: state(site, ann)["backups"][0]["scanned_s"] > 0, "the time of the scan")
    basic = {"Authorization": "Basic " + base64.b64encode(b"boss:" + boss.encode()).decode()}
    same([ask(site, "POST", "/api/v1/" + ACTIONS[0], {"backup": "b1"}, headers={**basic, **more}).status
          for more in ({"Origin": "https://evil.example"}, {})], [401, 200])


def without_keys(site):
    serve(site)
    for route in (*ACTIONS, "fs/restore", "fs/share"):
        same(ask(site, "POST", "/api/v1/" + route, {"backup": "b1"}, headers={"Origin": "https://evil.example"}).status, 403)
        same(get(site, route, backup="b1").status, 405)
    has(post(site, "fs/share", uri=R + "a").error(501, "UNIMPLEMENTED")["message"], "knarr access add")
    same(ask(site, "GET", "/share?uri=a&account=a&user=a&key=&end_s=9999999999&signature=").status, 401)


def brings_back(site, name, key=""):
    """For any kind of backup."""
    uri, large = R + "page/a", "x" * 3000000

    def restore(version):
        return post(site, "fs/restore", key, uri=uri, since_ns=version["since_ns"])

    def deleted(folder):
        return get(site, "fs/deleted", key, uri=folder).result()["entries"]

    for content in (large, "", "third"):
        site.knarr("put", "-", uri, "--wait", stdin=content.encode())
    same(deleted(R + "page"), [])
    site.knarr("rm", "-r", R + "page", "--wait")
    has(deleted(R), {"uri": R + "page", "isDir": True})
    same(deleted(R + "page"), [{"uri": uri, "isDir": False}])
    removal, *stored = get(site, "fs/versions", key, uri=uri).result()["entries"][:4]
    same((removal["removed"], [version["size"] for version in stored]), (True, [5, 0, len(large)]))
    for version, content in zip(stored, ("third", "", large)):
        assert get(site, "fs/version", key, uri=uri, since_ns=version["since_ns"]).body == content.encode()
        restore(version).result()
        site.in_sync()
        same([restore(wrong).status for wrong in (removal, {"since_ns": "0"}, {"since_ns": "1/.."})], [404, 400, 400])
        same(site.knarr("read", uri), content)
    site.knarr("backup", "pause", name)
    site.write(uri, "only on the primary")
    has(restore(stored[0]).error(409, "CONFLICT")["message"], "would be lost")
    same(site.knarr("read", uri), "only on the primary")


def versions(site):
    ann, boss, other = with_keys(site, items=[backup("b1", site.path("b1"), keep_days=7)])
    secret = "viking://user/ann/secret"
    site.write(secret, "a", "--wait")
    site.knarr("rm", "-r", "viking://user/ann", "--wait")
    since_ns = get(site, "fs/versions", ann, uri=secret).result()["entries"][1]["since_ns"]
    for send, route in ((get, "fs/versions"), (get, "fs/version"), (get, "fs/deleted"), (get, "fs/deletion"), (post, "fs/restore"), (post, "fs/share")):
        for uri in (secret, "/user/ann/secret", R + "../user/ann/secret")[:2 if route == "fs/share" else 3]:
            same([send(site, route, key, uri=uri, since_ns=since_ns).status for key in ("", boss, ROOT)], [401, 403, 403])
    same(get(site, "fs/versions", other, uri=secret).result()["entries"], [])
    same([len(get(site, "fs/deleted", key, uri="viking://user").result()["entries"]) for key in (ann, boss, other)], [1, 0, 0])
    brings_back(site, "b1", ann)


def directories(site):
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
        same(site.knarr("ls", "d", "--at", listed["at"]).split(), ["a", "e/", "f"])
        same(restore(R + "d"), 3)
        site.in_sync()
        same(tree(site.path("b1/default/resources/d")), {b"a": b"new", b"e": None, b"e/b": b"b", b"f": b"f"})
    site.write("viking://user/ann/secret", "a", "--wait")
    site.knarr("rm", "-r", "viking://user/ann", "--wait")
    since_ns = get(site, "fs/deletion", ann, uri="viking://user/ann").result()["since_ns"]
    post(site, "fs/restore", boss, uri="viking://user", since_ns=since_ns)
    site.refused("read", "viking://user/ann/secret")


def encrypted(site, *items):
    encrypt(site, *items or [backup("b1", site.path("b1"), keep_days=7)], knarr={"http": True}, server={"port": 0})
    site.start()
    brings_back(await_gateway(site), "b1")


def links(site):
    def link(key, **more):
        return "/" + post(site, "fs/share", key, uri=uri, **more).result()["url"]

    ann, _, _ = with_keys(site)
    phone = site.knarr("access", "add", "phone", "--user", "ann").strip()
    uri = "viking://user/ann/a&b ä+.html"
    site.write(uri, "<b>")
    site.write(R + "other", "other")
    listed, other, short = link(phone, seconds=7 * 86400), link(ann), link(ann, seconds=1)
    answer = ask(site, "GET", listed)
    same((answer.body, answer.headers["Content-Type"], answer.headers["Cache-Control"]), (b"<b>", "application/octet-stream", "no-store"))
    same([post(site, "fs/share", ann, uri=uri, seconds=seconds).status for seconds in (0, 7 * 86400 + 1)], [400, 400])
    for name, value in {"uri": R + "other", "account": "other", "user": "boss", "key": "", "end_s": 2 ** 40, "signature": ""}.items():
        same(ask(site, "GET", listed + "&" + urllib.parse.urlencode({name: value})).status, 401, name)
    same((ask(site, "PUT", listed).status, ask(site, "DELETE", listed.replace("/share", "/api/v1/fs")).status), (405, 401))
    until(lambda: ask(site, "GET", short).status == 401, "the link ends")
    for words, wanted in ((["revoke", "phone"], 200), (["add", "phone", "--user", "ann"], 200), (["revoke", "--user", "ann"], 401)):
        site.knarr("access", *words)
        same([ask(site, "GET", one).status for one in (listed, other)], [401, wanted])
    assert listed.split("signature=")[1] not in site.logged()


stories = [
    ("the totals follow every change, also across a crash", totals),
    ("only an administrator sees the watched folders", folders),
    ("an administrator pauses and scans, and users see only their findings", operating),
    ("without keys, neither foreign pages nor links work", without_keys),
    ("a user brings back only own versions, and loses no content", versions),
    ("a deleted directory comes back as it was just before its deletion", directories),
    ("encrypted versions come back, too", encrypted),
    ("a link opens one file until its end, or the end of its key", links),
]

if __name__ == "__main__":
    main(stories)

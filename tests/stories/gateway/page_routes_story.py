#!/usr/bin/python3
"""The routes behind the page: totals, pause, scan, findings, versions and links."""

import base64
import os
import signal
import urllib.parse

import paths  # noqa: F401
from encryption_story import configure as encrypt
from http_support import addresses, ask, found_at, serve
from support import backup, has, main, same, until

R, ROOT = "viking://resources/", "a root key for this story"
ACTIONS = ("system/backend/pause", "system/backend/resume", "system/backend/scan")


def get(place, route, key="", **query):
    return ask(place, "GET", "/api/v1/" + route, query=query, headers={"X-API-Key": key})


def post(place, route, key="", **body):
    return ask(place, "POST", "/api/v1/" + route, body, headers={"X-API-Key": key})


def state(place, key=""):
    return get(place, "observer/backups", key).result()


def with_keys(place, **more):
    """The keys of a user, of an administrator, and of an administrator of another account."""
    serve(place, server={"root_api_key": ROOT}, **more)
    return [place.knarr("key", *words, name="knarr-gateway").strip()
            for words in (["ann"], ["boss", "--admin"], ["ann", "--admin", "--account", "other"])]


def totals(place):
    def are(*wanted):
        until(lambda: tuple(map(state(place)["admin"].get, ("files", "file_bytes"))) == wanted, str(wanted))

    serve(place)
    for name, content in (("d/a", "1"), ("d/a", "22"), ("d/e/b", "333"), ("c", "4444"), ("f", "55555"), ("g/h", "6")):
        place.write(R + name, content)
    place.knarr("mv", R + "d", R + "moved")
    place.knarr("mv", R + "c", R + "f")
    place.knarr("rm", "-r", R + "g")
    are(3, 9)
    for number, how in enumerate((signal.SIGTERM, signal.SIGKILL), 1):
        place.write(R + str(number), "1")
        place.stop(how)
        told = len(addresses(place))
        place.start()
        until(lambda: len(addresses(place)) > told, "the gateway is ready")
        found_at(place)
        are(3 + number, 9 + number)


def operating(place):
    ann, boss, other = with_keys(place)
    for route in ACTIONS:
        same([post(place, route, key, backup="b1").status for key in ("", ann)], [401, 403])
    same(*[get(place, "observer/findings/" + name).error(401, "UNAUTHENTICATED") for name in ("b1", "none")])
    same(("admin" in state(place, ann), state(place, boss)["admin"]["addresses"]["b1"]), (False, place.path("b1")))
    tenant = {"X-API-Key": place.knarr("key", "eve", "--admin", "--account", "tenant", name="knarr-gateway").strip()}
    ask(place, "POST", "/api/v1/system/backend/pause", {"backup": "b1"}, headers=tenant).error(403, "PERMISSION_DENIED")
    post(place, "system/backend/pause", boss, backup="b1").result()
    same(place.status("b1")["state"], "paused")
    post(place, "system/backend/resume", boss, backup="b1").result()
    for name in ("resources/a", "user/boss/b"):
        place.write("viking://" + name, "a", "--wait")
        os.remove(place.path("b1/default", name))
    post(place, "system/backend/scan", boss, content=True).result()
    until(lambda: not state(place, boss)["admin"]["scan"]["is_busy"], "the scan ends")
    same([[row["uri"] for row in get(place, "observer/findings/b1", key).result()] for key in (ann, boss, other)],
         [[R + "a"], [R + "a", "viking://user/boss/b"], []])
    until(lambda: state(place, ann)["backups"][0]["scanned_s"] > 0, "the time of the scan")
    basic = {"Authorization": "Basic " + base64.b64encode(b"boss:" + boss.encode()).decode()}
    same([ask(place, "POST", "/api/v1/" + ACTIONS[0], {"backup": "b1"}, headers={**basic, **more}).status
          for more in ({"Origin": "https://evil.example"}, {})], [401, 200])


def without_keys(place):
    serve(place)
    for route in (*ACTIONS, "fs/restore", "fs/share"):
        same(ask(place, "POST", "/api/v1/" + route, {"backup": "b1"}, headers={"Origin": "https://evil.example"}).status, 403)
        same(get(place, route, backup="b1").status, 405)
    has(post(place, "fs/share", uri=R + "a").error(501, "UNIMPLEMENTED")["message"], "knarr access add")
    same(ask(place, "GET", "/share?uri=a&account=a&user=a&key=&end_s=9999999999&signature=").status, 401)


def brings_back(place, name, key=""):
    """For any kind of backup."""
    uri, large = R + "page/a", "x" * 3000000

    def restore(version):
        return post(place, "fs/restore", key, uri=uri, backup=name, since_ns=version["since_ns"])

    def deleted(folder):
        return get(place, "fs/deleted", key, uri=folder, backup=name).result()["entries"]

    for content in (large, "", "third"):
        place.knarr("put", "-", uri, "--wait", stdin=content.encode())
    same(deleted(R + "page"), [])
    place.knarr("rm", "-r", R + "page", "--wait")
    has(deleted(R), {"uri": R + "page", "isDir": True})
    same(deleted(R + "page"), [{"uri": uri, "isDir": False}])
    removal, *kept = get(place, "fs/versions", key, uri=uri, backup=name).result()[:4]
    same((removal["removed"], [version["size"] for version in kept]), (True, [5, 0, len(large)]))
    for version, content in zip(kept, ("third", "", large)):
        restore(version).result()
        place.in_sync()
        same([restore(wrong).status for wrong in (removal, {"since_ns": "0"}, {"since_ns": "1/.."})], [404, 400, 400])
        same(place.knarr("read", uri), content)
    place.knarr("sync", "pause", name)
    place.write(uri, "only on the primary")
    has(restore(kept[0]).error(409, "CONFLICT")["message"], "would be lost")
    same(place.knarr("read", uri), "only on the primary")


def versions(place):
    ann, boss, other = with_keys(place, items=[backup("b1", place.path("b1"), keep_days=7)])
    secret = "viking://user/ann/secret"
    place.write(secret, "a", "--wait")
    place.knarr("rm", "-r", "viking://user/ann", "--wait")
    since_ns = get(place, "fs/versions", ann, uri=secret, backup="b1").result()[1]["since_ns"]
    for send, route in ((get, "fs/versions"), (get, "fs/deleted"), (post, "fs/restore"), (post, "fs/share")):
        for uri in (secret, "/user/ann/secret", R + "../user/ann/secret")[:2 if route == "fs/share" else 3]:
            same([send(place, route, key, uri=uri, backup="b1", since_ns=since_ns).status for key in ("", boss, ROOT)], [401, 403, 403])
    same(get(place, "fs/versions", other, uri=secret, backup="b1").result(), [])
    same([len(get(place, "fs/deleted", key, uri="viking://user", backup="b1").result()["entries"]) for key in (ann, boss, other)], [1, 0, 0])
    brings_back(place, "b1", ann)


def encrypted(place, *items):
    encrypt(place, *items or [backup("b1", place.path("b1"), keep_days=7)], knarr={"http": True}, server={"port": 0})
    place.start()
    brings_back(found_at(place), "b1")


def links(place):
    def link(key, **more):
        return "/" + post(place, "fs/share", key, uri=uri, **more).result()["url"]

    ann, _, _ = with_keys(place)
    phone = place.knarr("access", "add", "phone", "--user", "ann").strip()
    uri = "viking://user/ann/a&b ä+.html"
    place.write(uri, "<b>")
    place.write(R + "other", "other")
    listed, derived, short = link(phone, seconds=7 * 86400), link(ann), link(ann, seconds=1)
    answer = ask(place, "GET", listed)
    same((answer.body, answer.headers["Content-Type"], answer.headers["Cache-Control"]), (b"<b>", "application/octet-stream", "no-store"))
    same([post(place, "fs/share", ann, uri=uri, seconds=seconds).status for seconds in (0, 7 * 86400 + 1)], [400, 400])
    for name, value in {"uri": R + "other", "account": "other", "user": "boss", "key": "", "end_s": 2 ** 40, "signature": ""}.items():
        same(ask(place, "GET", listed + "&" + urllib.parse.urlencode({name: value})).status, 401, name)
    same((ask(place, "PUT", listed).status, ask(place, "DELETE", listed.replace("/share", "/api/v1/fs")).status), (405, 401))
    until(lambda: ask(place, "GET", short).status == 401, "the link ends")
    for words, wanted in ((["revoke", "phone"], 200), (["add", "phone", "--user", "ann"], 200), (["revoke", "--user", "ann"], 401)):
        place.knarr("access", *words)
        same([ask(place, "GET", one).status for one in (listed, derived)], [401, wanted])
    assert listed.split("signature=")[1] not in place.said()


stories = [
    ("the totals follow every change, also across a crash", totals),
    ("an administrator pauses and scans, and users see only their findings", operating),
    ("without keys, neither foreign pages nor links work", without_keys),
    ("a user brings back only own versions, and loses no content", versions),
    ("encrypted versions come back, too", encrypted),
    ("a link opens one file until its end, or the end of its key", links),
]

if __name__ == "__main__":
    main(stories)

"""page - the HTTP routes behind the web page."""

from support import backup, has, same
from support.encryption import configure as encrypt
from support.gateway import ask, await_gateway

R, ROOT = "viking://resources/", "a root key for this story"


def get(site, route, key="", **query):
    return ask(site, "GET", "/api/v1/" + route, query=query, headers={"X-API-Key": key})


def post(site, route, key="", **body):
    return ask(site, "POST", "/api/v1/" + route, body, headers={"X-API-Key": key})


def brings_back(site, name, key=""):
    """For any kind of backup."""
    uri, large = R + "page/a", "x" * 3000000

    def restore(version):
        return post(site, "fs/restore", key, uri=uri, since_ns=version["since_ns"])

    def deleted(folder):
        return [{name: entry[name] for name in ("uri", "isDir")} for entry in get(site, "fs/deleted", key, uri=folder).result()["entries"]]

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


def encrypted(site, *items):
    encrypt(site, *items or [backup("b1", site.path("b1"), keep_days=7)], knarr={"http": True}, server={"port": 0})
    site.start()
    brings_back(await_gateway(site), "b1")

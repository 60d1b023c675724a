"""The routes with which the page searches, shows the line of time, and says what a step would do."""

import os
import subprocess
import time

import pytest

from support import backup, has, same, tree, until
from support.encryption import configure as encrypt
from support.gateway import await_gateway, serve, user_key
from support.health import verdict
from support.page import R, ROOT, get, post

ROUTES = ("fs/find", "fs/deleted", "fs/timeline", "fs/undo", "fs/protection")


def with_keys(site, **more):
    """The keys of a user, of a reader, of an administrator, and of an administrator of another account."""
    serve(site, **{"server": {"root_api_key": ROOT}, "items": [backup("usb", site.path("usb"), keep_days=7)], **more})
    return [site.knarr("access", "add", *words.split()).strip() for words in ("ann", "rita --read-only", "boss --admin")] + \
        [user_key(site, "eve", "--admin", "--account", "other")]


def uris(answer):
    return [entry["uri"].removeprefix(R) for entry in answer.result()["entries"]]


def test_a_search_finds_present_and_deleted_names_in_pages(site):
    ann, rita, boss, eve = with_keys(site)
    for name in ("d/Émilie.jpg", "d/e/e\u0301milie 2.png", "d/.emilie", "emilie/x", "gone/plage émilie.png", "other.png"):
        site.write(R + name, "12345", "--wait")
    site.write("viking://user/ann/emilie", "a", "--wait")
    site.knarr("rm", "-r", "gone", "--wait")
    wanted = ["d/.emilie", "d/e/e\u0301milie 2.png", "d/Émilie.jpg", "emilie"]
    same([uris(get(site, "fs/find", key, uri="viking://", name="EMILIE")) for key in (ann, rita, boss, eve)],
         [wanted + ["viking://user/ann/emilie"], wanted, wanted, []])
    found, after = [], ""
    while after is not None:
        page = get(site, "fs/find", rita, uri=R, name="emilie", limit=1, after=after)
        found, after = found + uris(page), page.result()["next"]
    same(found, wanted)
    (entry,) = get(site, "fs/deleted", rita, uri=R, recursive="true", name="*.png").result()["entries"]
    same((entry["uri"], entry["size"]), (R + "gone/plage émilie.png", 5))
    assert get(site, "fs/version", rita, uri=entry["uri"], since_ns=entry["since_ns"]).body == b"12345"
    for route in ROUTES:
        same([get(site, route, key, uri="viking://user/ann", name="e", at="now").status for key in ("", ann, rita, boss, ROOT)],
             [401, 200, 403, 403, 403])
    same([get(site, "fs/protection", key, uri="viking://user").result()["files"] for key in (ann, boss)], [1, 0])
    site.knarr("rm", "viking://user/ann/emilie", "--wait")
    same([len(get(site, "fs/timeline", key, uri="viking://user").result()["events"]) for key in (ann, boss)], [1, 0])
    same([len(uris(get(site, "fs/deleted", key, uri="viking://user", recursive="true"))) for key in (ann, boss)], [1, 0])
    same([get(site, "fs/find", ann, uri=R, **wrong).status for wrong in ({}, {"name": "a", "limit": 0}, {"name": "a" * 1001})], [400] * 3)


@pytest.mark.parametrize("is_encrypted", [False, True])
def test_the_line_of_time_leads_to_the_undo(site, is_encrypted):
    items = [backup("usb", site.path("usb"), keep_days=7)]
    if is_encrypted:
        encrypt(site, *items, knarr={"http": True}, server={"port": 0})
        site.start()
        await_gateway(site)
    else:
        serve(site, items=items)
    for name in ("a", "b", "same", "stays", "sub/c", "sub-d"):
        site.write(R + "d/" + name, "old", "--wait")
    for name, content in (("b", "new"), ("a", "newer"), ("same", "old"), ("note", "pay")):
        site.write(R + "d/" + name, content, "--wait")
    site.knarr("rm", "-r", "d/sub", "--wait")
    line = get(site, "fs/timeline", uri=R + "d").result()
    (event,) = line["events"]
    same((event["removed"], event["replaced"], line["months"], line["exact_ns"], line["is_complete"]), (1, 3, [], line["first_ns"], True))
    undo = get(site, "fs/undo", uri=R + "d", at=event["before_ns"]).result()
    same([(entry["action"], entry["uri"].removeprefix(R + "d/")) for entry in undo["entries"]],
         [("replace", "b"), ("replace", "a"), ("create", "sub/c"), ("later", "note")])
    same([undo[name] for name in ("created", "replaced", "later", "has_more", "command")], [1, 2, 1, False, None])
    same([get(site, "fs/undo", uri=R + name, at=event["before_ns"]).result()["replaced"] for name in ("d/a", "d/stays")], [1, 0])
    same([get(site, "fs/undo", uri=R + name, at=at).status for name, at in (("d", "2020-01-01"), ("none", "now"), ("d", "soon"), ("d", "2199-01-01"))],
         [404, 404, 400, 400])
    same(get(site, "fs/protection", uri="viking://").result(), {"files": 6, "unprotected": 0, "unseen": {}})


def test_a_file_is_protected_only_by_a_backup_that_keeps_its_present_version(site):
    def unprotected(name=""):
        return get(site, "fs/protection", uri=R + name).result()["unprotected"]

    no_logs = [{"type": "FileExtensionPolicy", "extensions": ["log"]}]
    serve(site, items=[backup("mirror", site.path("mirror"), keep_days=0)] +
          [backup(name, site.path(name), keep_days=7, excludes=no_logs) for name in ("usb", "nas")])
    for name in ("a", "b", "c.log"):
        site.write(R + name, "old", "--wait")
    same(unprotected(), 1)
    site.knarr("backup", "pause", "usb")
    site.write(R + "a", "new")
    until(lambda: unprotected("a") == 0, "the second backup has the file")
    site.knarr("backup", "pause", "nas")
    for name in ("b", "thesis"):
        site.write(R + name, "new")
    same([unprotected(name) for name in ("", "a", "b", "thesis")], [3, 0, 1, 1])


@pytest.mark.slow
def test_no_route_counts_nothing_when_it_could_not_look(site):
    ann, _, boss, _ = with_keys(site)
    for name in "ab":
        site.write(R + name, "old", "--wait")
    before = str(time.time_ns())
    site.knarr("rm", "a", "--wait")
    os.rename(site.path("usb"), site.path("away"))
    site.write(R + "c", "new")
    until(lambda: site.status("usb")["state"] == "down", "the backup is down")
    for route in ("fs/deleted", "fs/timeline", "fs/protection"):
        answer = get(site, route, ann, uri=R, recursive="true").result()
        assert list(answer["unseen"]) == ["usb"] and site.path("usb") not in str(answer), answer
    assert get(site, "fs/timeline", ann, uri=R).result()["is_complete"] is False
    assert get(site, "fs/protection", ann, uri=R).result()["unprotected"] == 2
    has(get(site, "fs/undo", boss, uri=R, at=before).error(503, "UNAVAILABLE")["message"], "Backup 'usb' was not seen")
    until(lambda: site.path("usb") in str(items(site, boss)), "the administrator sees the cause")
    has(items(site, ann)[0]["remedy"], "administrator")


@pytest.mark.slow
def test_an_undo_counts_a_directory_of_several_pages(site):
    os.mkdir(site.path("many"))
    for number in range(2100):
        site.steer("many/%d" % number, "x")
    serve(site, items=[backup("usb", site.path("usb"), keep_days=7)])
    site.knarr("put", "-r", site.path("many"), R + "many", "--wait")
    before = str(time.time_ns())
    site.knarr("rm", *("many/%d" % number for number in range(0, 2100, 7)), "--wait")
    undo = get(site, "fs/undo", uri=R + "many", at=before).result()
    same([undo["created"], undo["replaced"], undo["later"], len(undo["entries"]), undo["has_more"]], [300, 0, 0, 200, True])
    same(get(site, "fs/protection", uri=R).result(), {"files": 1800, "unprotected": 0, "unseen": {}})


def items(site, key):
    return get(site, "observer/backups", key).result()["health"]["items"]


@pytest.mark.slow
def test_only_its_administrator_learns_of_a_folder_and_gets_the_commands(site):
    folder = site.path("my letters")
    os.mkdir(folder)
    for number in range(30):
        site.steer("my letters/%d" % number, "letter %d" % number)
    ann, rita, boss, eve = with_keys(site, knarr={"folders": [{"path": folder, "uri": R + "letters"}]})
    site.knarr("wait")
    for number in range(25):
        site.steer("my letters/%d" % number, "pay us %d" % number)
    site.knarr("wait")

    def alarm():
        mine = items(site, boss)
        link = {name: mine[0].pop(name, None) for name in ("uri", "undo_ns")} if mine else {}
        return mine == verdict(site)["items"] and link.get("uri") and link

    link = until(alarm, "the administrator has the list of the status")
    for key in (ann, rita, eve):
        state = get(site, "observer/backups", key).result()
        item = state["health"]["items"][0]
        same((item["code"], item["commands"], "administrator" in item["remedy"]), ("folder_lost_files", [], True))
        assert [word for word in ("letters", "quarter", "DIRECTORY", "TIME") if word in str(state)] == []
    same([list(get(site, "observer/backups", key).result()["caller"].values()) for key in (ann, rita, boss)],
         [[True, False], [False, False], [True, True]])
    same([get(site, "observer/backups", key).result()["admin"]["may_pause"] for key in (boss, eve)], [True, False])
    same([get(site, route, ann, uri=link["uri"], name="1", at="now").status for route in ROUTES], [403] * 5)
    same(uris(get(site, "fs/find", ann, uri=R, name="1")), [])
    assert get(site, "fs/undo", boss, uri=R, at=link["undo_ns"]).result()["command"] is None
    for name, replaced in (("/3", 1), ("", 24)):
        undo = get(site, "fs/undo", boss, uri=link["uri"] + name, at=link["undo_ns"]).result()
        same(undo["replaced"], replaced)
        subprocess.run(undo["command"], shell=True, check=True, env=site.environment(), stdout=site.log)
        site.knarr("wait")
    same(tree(folder), {b"%d" % number: b"letter %d\n" % number for number in range(30)})


def test_an_administrator_sees_the_name_of_a_file_unless_it_may_be_another_accounts(site):
    _, _, boss, eve = with_keys(site)
    site.knarr("backup", "pause", "usb")
    site.write(R + "secret", "a")
    until(lambda: "secret" in str(items(site, boss)), "the only account's administrator has the name")
    assert "secret" not in str(items(site, eve))
    post(site, "fs/mkdir", eve, uri=R + "eve").result()
    until(lambda: "secret" not in str(items(site, boss)), "the name may be the other account's")
    has(str(items(site, ROOT)), "secret")

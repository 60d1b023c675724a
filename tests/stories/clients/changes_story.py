"""The change feed: a follower ends with the server's files, whatever happens, or is told to begin again."""

import contextlib
import json
import os
import select
import signal
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

import knarr
from knarr.connection import Connection, unpack
from support import (ROOT, TIMEOUT_SECONDS, LeftOut, backup, clocks, damage, encryption, flaky, has, marks,
                     needs_no_worker, needs_root, promotion, redirects, rows, s3_api, same, until)
from support.catalog import create
from support.folders import watching
from support.follower import Follower, checkpoint, client_of, put, take_snapshot, work
from support.gateway import FEW_DESCRIPTORS, ask, await_gateway, serve, user_key
from support.recovery import lose_primary

HOUR_MS = 3600_000
NO_BACKUP_KEEPS_TOMBSTONES = {"items": [], "knarr": {"checkpoint_interval_ms": 10}}


def following(site, top=""):
    """Return a follower that has caught up with a few files."""
    put(site, "a", "dir/b", "dir/deep/c", ".hidden")
    follower = Follower(lambda: client_of(site), top)
    follower.check()
    return follower


def begin(site, **more):
    site.configure(**more)
    site.start()
    return following(site)


def lines(site, *words):
    """Run `knarr changes`. Return the changes as (kind, name), and the cursor."""
    *changes, (kind, cursor) = [tuple(line.split(None, 1)) for line in site.knarr("changes", *words).splitlines()]
    same(kind, "cursor")
    return changes, cursor


# ---- what a follower gets ------------------------------------------------------------------------


@marks.with_each_primary
def test_a_follower_gets_the_newest_state_of_each_path(site):
    follower = begin(site)
    same(follower.catch_up(), [])
    put(site, "a", "a", "brief")
    site.knarr("rm", "brief")
    same(follower.check(), [("file", "a"), ("removed", "brief")])
    site.knarr("mv", "dir", "new")
    same(sorted(follower.check()), [("directory", "new"), ("directory", "new/deep"), ("file", "new/b"), ("file", "new/deep/c"),
                                    ("removed", "dir"), ("removed", "dir/b"), ("removed", "dir/deep"), ("removed", "dir/deep/c")])
    site.knarr("rm", "-r", "new")
    put(site, "new", "C#.md", "bad \udcff name")
    work(site)
    follower.check()
    same(sorted(Follower(follower.client).check()), sorted(("directory" if not file[3] else "file", name)
                                                           for name, file in follower.files.items()), "a new follower gets no removals")


def test_a_follower_gets_only_its_directory_which_may_come_later(site):
    begin(site)
    follower = Follower(lambda: client_of(site), "di")
    same(follower.catch_up(), [])
    put(site, "dir/x", "di/y", "d")
    same(follower.check(), [("file", "y")])
    has(site.refused("changes", "d"), "viking://resources/d is a file")
    has(site.refused("changes", "--cursor", follower.cursor + "x"), "this is no cursor")
    has(site.refused("changes", "--cursor", "f" * 999), "this is no cursor")
    has(site.refused("changes", "s3://"), "one bucket at a time")


def test_a_long_list_comes_in_pages_while_files_change(site):
    os.makedirs(site.path("data/viking/default/resources/many"))
    for number in range(2500):
        with open(site.path("data/viking/default/resources/many/%d" % number), "w") as file:
            file.write(str(number))
    site.configure(items=[])
    site.start()
    follower = Follower(lambda: client_of(site), "many")
    with client_of(site) as store:
        changes = store.changes("many")
        first = next(changes)
        assert first.hash, "an imported file comes only with its hash"
        store.rm(first.uri)
        put(site, "many/2499", "many/late")
        follower.files[first.name] = None
        follower.apply(changes)
    same(follower.check(), [])


def test_a_waiting_client_hears_of_a_change_and_a_stop_ends_its_wait(site):
    cursor = begin(site).cursor
    connection = Connection(site.endpoint(), timeout=TIMEOUT_SECONDS)
    connection.request("CHANGES", ROOT + "dir", cursor, HOUR_MS)
    connection.call("ANSWER", "PING")
    put(site, "elsewhere", "dir/new")
    _, (_, _, _, cursor), body = connection.receive("PAGE")
    same([entry[6] for entry in unpack(body)], ["new"])
    same(connection.call("PAGE", "CHANGES", ROOT + "dir", cursor, 10)[0][1:3], [0, 0], "a page after the wait")

    for _ in range(20):  # more than a connection runs at a time
        connection.send("CANCEL", connection.request("CHANGES", ROOT + "dir", cursor, HOUR_MS))
    same(connection.call("PAGE", "LIST", ROOT + "dir/deep", "", 9, 1, 0)[0][1], 1)

    connection.request("CHANGES", ROOT + "dir", cursor, HOUR_MS)
    connection.call("ANSWER", "PING")
    same(site.stop(), 0)
    same(connection.receive("PAGE")[1][1:], [0, 0, cursor])


def test_python_follows_through_a_restart_and_a_crash(site):
    begin(site)
    changes = client_of(site).changes("dir", "now", follow=True)
    with ThreadPoolExecutor() as pool:
        for name, how in ("stopped", signal.SIGTERM), ("killed", signal.SIGKILL):
            arrival = pool.submit(next, (change for change in changes if change.name == name))
            site.stop(how)
            site.start()
            put(site, "dir/" + name)
            same(arrival.result(TIMEOUT_SECONDS).kind, "file")


def test_the_feed_is_right_with_encryption(site):
    encryption.begin(site)
    follower = following(site)
    work(site)
    follower.check()
    site.knarr("key", "rotate")
    work(site)
    follower.check()


def test_a_redirected_file_is_an_ordinary_file(site):
    redirects.redirecting(site, redirects.rule(redirects.extensions(r"\.pdf$"), "one"))
    follower = following(site)
    put(site, "dir/a.pdf", "dir/b.pdf")
    until(lambda: not any(name.endswith(".pdf") for name in site.on_primary()), "the files have left the primary")
    follower.check()
    site.knarr("mv", "dir", "new")
    site.knarr("rm", "new/b.pdf")
    follower.check()


def test_a_follower_hears_of_what_verify_adopts_but_not_of_damage(site):
    follower = begin(site)
    damage.sync_and_restart(site)
    damage.edit(damage.at(site, "data/viking", "a"), b"edited by another program")
    with open(damage.at(site, "data/viking", "dir/foreign"), "w") as file:
        file.write("new")
    os.utime(damage.at(site, "data/viking", ".hidden"), (1e9, 1e9))
    site.knarr("verify", code=1)
    same(follower.catch_up(), [])
    site.knarr("verify", "--adopt")
    assert {("file", "a"), ("file", "dir/foreign"), ("file", ".hidden")} <= set(follower.check())

    damage.rot(damage.at(site, "data/viking", "dir/b"))
    os.remove(damage.at(site, "data/viking", "dir/deep/c"))
    site.knarr("verify", "--content", "--repair")
    follower.check()


def test_a_repair_passes_a_new_time_on_and_no_backup_calls_it_a_missed_change(site):
    follower = begin(site, items=[backup("b1", site.path("b1"), keep_days=7)])
    damage.sync_and_restart(site)
    os.utime(damage.at(site, "data/viking", "a"), (1e9, 1e9))
    site.knarr("verify", "--repair")
    same(follower.check(), [("file", "a")])
    site.in_sync()
    same([version["missed_next"] for version in json.loads(site.knarr("versions", "a", "--json"))], [False, False])


@pytest.mark.parametrize("restarts", [False, True])
def test_a_file_that_could_not_be_read_comes_again_with_its_hash(site, restarts):
    needs_root()
    site.configure(items=[])
    file = damage.at(site, "data/viking", "a")
    create(file, b"")  # an import looks into the other files, and would refuse to start
    subprocess.run(["chown", "-R", "65534:65534", site.path("data")], check=True)
    os.chown(file, 0, 0)
    os.chmod(file, 0o600)
    site.run_as_nobody()
    site.start()
    follower = Follower(lambda: client_of(site))
    follower.catch_up()
    same(follower.files["a"][3], "")
    if restarts:
        same(site.stop(), 0)
    os.chown(file, 65534, 65534)
    if restarts:
        site.start()
    until(lambda: rows.recorded(site.endpoint(), lambda: True)["/default/resources/a"].sha256, "the file has its hash")
    follower.check()


def test_a_catalog_that_cannot_be_read_gives_an_error_and_no_page(site):
    for number in range(600):
        create(damage.at(site, "data/viking", "many/%d" % number), b"")
    site.configure(items=[])
    site.start()
    Follower(lambda: client_of(site)).catch_up()
    same(site.stop(), 0)
    with open(site.path("data/.knarr/catalog.db"), "r+b") as catalog:
        content = catalog.read()
        page_bytes = int.from_bytes(content[16:18], "big")
        for start in range(0, len(content), page_bytes):
            if content[start] == 10 and b"/many/300" in content[start:start + page_bytes]:  # a leaf
                os.pwrite(catalog.fileno(), bytes(page_bytes), start)
    site.start()
    with client_of(site) as store, pytest.raises(knarr.Error) as failure:
        store.changes()
    has(str(failure.value), "catalog.db")
    site.stop(signal.SIGKILL)


def test_a_crash_does_not_take_back_a_lost_file_that_a_repair_has_shown(site):
    """The second repair is slow, so `verify` does not get to its own checkpoint."""
    needs_no_worker("it moves the copies")
    site.configure([flaky("b", site.path("b"), site.steer("control", ""))], knarr={"checkpoint_interval_ms": HOUR_MS})
    site.start()
    put(site, "kept", "lost", "slow")
    site.in_sync()
    same(site.stop(), 0)
    lose_primary(site)
    for name in "lost", "slow":
        os.rename(damage.at(site, "b", name), site.path(name))
    has(site.knarr("recover", code=1), "missing (2)")
    for name in "lost", "slow":
        os.rename(site.path(name), damage.at(site, "b", name))
    site.start()
    until(lambda: site.status("b")["missing"] == 2, "the backup has the lost files")
    site.in_sync()
    follower = Follower(lambda: client_of(site))
    same(follower.check(), [("file", "kept")])
    site.steer("control", "read slow %d path=slow" % HOUR_MS)
    site.start_client("verify", "--repair")
    until(lambda: ("file", "lost") in follower.catch_up(), "the file is back")
    site.stop(signal.SIGKILL)
    site.steer("control", "")
    site.start()
    follower.check()


# ---- how long a cursor lasts ---------------------------------------------------------------------


def test_a_cursor_outlives_a_restart_and_a_crash(site):
    site.configure(items=[], knarr={"checkpoint_interval_ms": HOUR_MS})
    site.start()
    follower = following(site)
    work(site)
    site.stop(signal.SIGKILL)  # the first poll has made sure that the tombstones stay
    site.start()
    checkpoint(site)
    follower.check()
    work(site)
    follower.check()
    site.stop(signal.SIGKILL)
    site.start()
    work(site)
    checkpoint(site)
    follower.check()


def test_a_cursor_outlives_a_planned_promotion_but_none_after_a_loss(site):
    needs_no_worker("it promotes a local backup")
    promotion.begin(site)
    follower = following(site)
    for name in "new", "former-primary":
        work(site)
        site.in_sync()
        site.knarr("promote", name, "--yes")
        follower.check()
    site.in_sync()
    site.knarr("backup", "pause", "usb")
    site.knarr("backup", "pause", "former-primary")
    work(site)
    follower.check()
    site.stop(signal.SIGKILL)
    lose_primary(site, catalog=True)
    site.knarr("promote", "usb", "--yes")
    site.start()
    follower.check(expiries=1)


@pytest.mark.parametrize("loses_catalog", [False, True])
def test_a_cursor_expires_at_a_recovery(site, loses_catalog):
    follower = begin(site)
    site.in_sync()
    site.knarr("backup", "pause", "b1")
    put(site, "lost")
    follower.check()
    same(site.stop(), 0)
    lose_primary(site, catalog=loses_catalog)
    site.run("recover")
    site.start()
    has(site.refused("changes", "--cursor", follower.cursor), "the cursor has expired", "begin again without a cursor")
    follower.check(expiries=1)
    assert "lost" not in follower.files


def test_a_cursor_expires_if_the_disk_is_set_back_behind_it(site):
    """The follower of "dir" has seen none of the lost changes, but has passed the old row of "dir/b"."""
    everything = begin(site, items=[])
    early = Follower(everything.client)
    early.check()
    set_back = take_snapshot(site)
    site.knarr("mv", "dir/b", "b")
    everything.check()
    late = Follower(everything.client, "dir")
    late.check()
    set_back()
    for _ in range(3):  # more changes than were lost
        work(site)
    early.check()
    everything.check(expiries=1)
    late.check(expiries=1)


def test_a_cursor_expires_if_the_disk_is_set_back_behind_an_adoption(site):
    follower = begin(site, items=[])
    set_back = take_snapshot(site)
    damage.edit(damage.at(site, "data/viking", "a"), b"edited by another program")
    site.knarr("verify", "--adopt")
    follower.check()
    set_back()
    follower.check(expiries=1)


def test_removals_stay_for_a_day_while_somebody_follows(site):
    if not clocks.LIBRARIES:
        raise LeftOut("libfaketime is not installed")
    site.configure(**NO_BACKUP_KEEPS_TOMBSTONES)
    clocks.start(site)
    steady, back_soon, back_late = (following(site) for _ in range(3))
    clocks.set_clock(site, "+23h")
    back_soon.check()
    site.knarr("rm", "dir/b")
    for hours in 25, 46:
        clocks.set_clock(site, "+%dh" % hours)
        steady.check()
        work(site)
        checkpoint(site)
    back_soon.check()
    clocks.set_clock(site, "+50h")
    steady.check()
    checkpoint(site)
    has(site.refused("changes", "--cursor", back_late.cursor), "keeps removals for only a day")
    back_late.check(expiries=1)

    site.knarr("rm", "a")
    clocks.set_clock(site, "+99h")  # nobody has asked for two days
    checkpoint(site)
    steady.check(expiries=1)


# ---- buckets -------------------------------------------------------------------------------------


def test_a_follower_of_a_bucket_gets_its_keys_and_no_unfinished_upload(site):
    def check():
        follower.catch_up()
        same(sorted(follower.files), sorted(keys))
        same(sorted(name for _, name in lines(site, "s3://photos")[0]), sorted(keys))

    def change(method, *names):
        for name in names:
            s3.do(method, "/photos/" + name, b"x" if method == "PUT" else b"")
            (keys.add if method == "PUT" else keys.remove)(name)

    s3, keys = s3_api.with_bucket(site), set()
    follower = Follower(lambda: client_of(site), "s3://photos")
    change("PUT", "2026/a b.jpg", "dir/", "x//y", "./%41", ".knarr-place", "a")
    upload = s3.begin_upload("/photos/large")
    s3.do("PUT", "/photos/large", b"part", query={"uploadId": upload, "partNumber": 1})
    same({kind for kind, _ in follower.catch_up()}, {"file"})
    check()
    same(lines(site, "viking://")[0], [])
    same(lines(site, "s3://.uploads")[0], [])

    change("PUT", "a/b")  # the object "a" makes way for a directory
    assert ("removed", "a") not in follower.catch_up()
    check()
    change("DELETE", "a/b")
    check()
    change("DELETE", "2026/a b.jpg", "dir/", "./%41")
    change("PUT", "./%41/now a directory", "2026")
    check()


# ---- the command ---------------------------------------------------------------------------------


def test_the_command_prints_the_changes_and_a_cursor(site):
    begin(site)
    changes, cursor = lines(site, "dir")
    same(changes, [("file", "b"), ("directory", "deep"), ("file", "deep/c")])
    same(lines(site, "dir", "--cursor", "now"), ([], cursor))
    site.knarr("rm", "dir/b")
    put(site, "dir/new\nline", content=b"hello")
    removed, new, last = map(json.loads, site.knarr("changes", "dir", "--cursor", cursor, "--json").splitlines())
    same(removed, {"kind": "removed", "name": "b", "uri": ROOT + "dir/b"})
    same(new, {"kind": "file", "name": "new\nline", "uri": ROOT + "dir/new\nline", "size": 5,
               "mtime_ns": json.loads(site.knarr("stat", "dir/new\nline", "--json"))["mtime_ns"],
               "hash": "2cf24dba5fb0a30e26e83b2ac5b9e29e1b161e5c1fa7425e73043362938b9824"})
    same(lines(site, "dir", "--cursor", last["cursor"])[0], [])
    has(site.run("changes", "tpyo").stderr.decode(), "there is no file or directory")


def test_the_command_awaits_the_server_and_follows_through_restarts_until_its_cursor_expires(site):
    def await_line(pipe, text):
        seen, end = b"", time.monotonic() + TIMEOUT_SECONDS
        while text.encode() not in seen:
            assert select.select([pipe], [], [], max(0, end - time.monotonic()))[0], seen
            seen += (more := os.read(pipe.fileno(), 4096))
            assert more, seen

    begin(site)
    same(site.stop(), 0)
    command = site.start_client("changes", "dir", "--cursor", "now", "--follow")
    await_line(command.stderr, "waiting for the server")
    site.start()
    await_line(command.stdout, "cursor")
    for name, how in ("stopped", signal.SIGTERM), ("killed", signal.SIGKILL):
        site.stop(how)
        site.start()
        put(site, "dir/" + name)
        await_line(command.stdout, "file      %s\ncursor" % name)
    site.in_sync()
    same(site.stop(), 0)
    lose_primary(site)
    site.knarr("recover")
    site.start()
    same(command.wait(TIMEOUT_SECONDS), 1)
    has(command.stderr.read().decode(), "the cursor has expired")


def test_the_command_takes_the_local_path_of_a_watched_folder(site):
    watching(site, {"sub/a": b"one"})
    changes, cursor = lines(site, site.path("source/sub"))
    same(changes, [("file", "a")])
    os.remove(site.path("source/sub/a"))
    until(lambda: lines(site, site.path("source/sub"), "--cursor", cursor)[0] == [("removed", "a")], "the removal comes")


# ---- HTTP ----------------------------------------------------------------------------------------


def poll(site, key=None, uri=ROOT, **query):
    return ask(site, "GET", "/api/v1/fs/changes", query={"uri": uri, **query}, headers={"X-API-Key": key} if key else {})


def names(page):
    return [change["name"] for change in page["changes"]]


def test_a_long_poll_ends_with_a_change_with_its_timeout_or_with_a_restart(site):
    def waiting(cursor):
        answer = pool.submit(poll, site, cursor=cursor, timeout=3600)
        time.sleep(0.3)  # the story also holds if the poll comes later
        assert not answer.done()
        return answer

    serve(site)
    put(site, "a", content=b"hello")
    page = poll(site).result()
    same((names(page), page["changes"][0]["size"], page["changes"][0]["hash"][:8], page["has_more"]), (["a"], 5, "2cf24dba", False))
    same(poll(site, cursor=page["cursor"], timeout=0.05).result(), {**page, "changes": []})
    poll(site, cursor="nonsense").error(400, "INVALID_ARGUMENT")
    poll(site, cursor="1-1-1-1-1-1").error(410, "CURSOR_EXPIRED")

    with ThreadPoolExecutor() as pool:
        answer = waiting(page["cursor"])
        site.knarr("rm", "a")
        page = answer.result().result()
        same(page["changes"], [{"kind": "removed", "name": "a", "uri": ROOT + "a"}])
        answer = waiting(page["cursor"])
        site.knarr("promote", "b1", "--yes")  # the server restarts itself
        page = answer.result().result()
        same(page["changes"], [])
        await_gateway(site)
        answer = waiting(page["cursor"])
        same(site.stop(), 0)
        same(answer.result().result()["changes"], [])


def test_a_key_sees_only_what_it_could_list(site):
    serve(site, {"root_api_key": "a root key"})
    reader = user_key(site, "ann", "--read-only")
    cursor = poll(site, reader, "viking://", cursor="now").result()["cursor"]
    put(site, "viking://user/ann/mine", "viking://user/bob/secret", "viking://user/bob/gone", "s3://.uploads/x/00001")
    site.knarr("rm", "viking://user/bob/gone")
    for query in {}, {"cursor": cursor}:
        same(names(poll(site, reader, "viking://", **query).result()), ["user", "user/ann", "user/ann/mine"])
    poll(site, reader, "viking://user/bob").error(403, "PERMISSION_DENIED")
    poll(site, reader, "s3://.uploads").error(403, "PERMISSION_DENIED")
    same(poll(site).status, 401)


def test_a_revoked_key_hears_of_no_further_change(site):
    def names_heard():
        with contextlib.suppress(OSError):
            return (poll(site, reader, cursor="now", timeout=3600).json()["result"] or {}).get("changes")

    serve(site, {"root_api_key": "a root key"})
    reader = user_key(site, "ann", "--read-only")
    with ThreadPoolExecutor() as pool:
        heard = pool.submit(names_heard)
        time.sleep(0.3)  # the story also holds if the poll comes later
        site.knarr("access", "revoke", "--user", "ann")
        put(site, "secret")
        assert not heard.result()


def test_waiting_readers_keep_nobody_out(site):
    site.wrapper = FEW_DESCRIPTORS  # readers then have 8 threads, of which 4 may wait
    serve(site, {"root_api_key": "a root key"})
    reader, writer = user_key(site, "ann", "--read-only"), user_key(site, "ann")
    cursor = poll(site, reader, cursor="now").result()["cursor"]
    with ThreadPoolExecutor(20) as pool:
        answers = [pool.submit(poll, site, reader, cursor=cursor, timeout=3600) for _ in range(12)]
        until(lambda: sum(answer.done() for answer in answers) >= 8, "the readers beyond their share are refused")
        same(names(poll(site, reader, cursor=cursor).result()), [])
        same(names(poll(site, writer, cursor=cursor, timeout=0.05).result()), [])
        put(site, "a")
        same(sorted(answer.result().status for answer in answers), [200] * 4 + [429] * 8)

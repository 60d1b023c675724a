"""knarr openviking attach, with a stand-in for OpenViking. move_real_story.py has the real server."""

import contextlib
import fcntl
import glob
import json
import os
import re
import shutil
import signal
import socket
import sqlite3
import subprocess
import time

from support import backup, content_of, has, replace, tree, until
from support.attach import FILES, INDEX, KEY, REDIRECTED, Installation, installed, put
from support.envelope import decrypt
from support.s3_endpoint import Endpoint


def test_a_running_encrypted_installation_with_redirects_moves_to_knarr_back(site):
    """A running, encrypted installation with redirects moves to knarr, back, and to knarr again."""
    with installed(site) as installation:
        old, conf = tree(installation.data + "/viking"), content_of(installation.conf)
        installation.start(installation.home + "/openviking-server")
        has(installation.init(), "verified 5 files", "no backup is on another disk", "OpenViking is running")
        assert (content_of(installation.home + "/ready"), content_of(installation.conf + ".before-knarr")) == (b"s3", conf)
        assert installation.settings()["vlm"] == {"api_key": "${HOME}"}
        assert json.loads(content_of(installation.own))["storage"]["agfs"]["knarr"]["openviking_config"] == \
            os.path.realpath(installation.conf)
        assert tree(installation.data + "/viking") == old
        copies = "/_knarr/default/buckets/openviking/"
        assert content_of(site.path("plain") + copies + "_system/accounts.json") == b"{}"
        assert decrypt(KEY, REDIRECTED, content_of(site.path("b") + copies + REDIRECTED)) == b"book"
        assert not os.path.exists(site.path("plain") + copies + REDIRECTED)

        installation.knarr("write", "s3://openviking/acme/new.md", "--content", "new")
        assert "Stopping" not in installation.init()
        has(installation.detach(), "verified 6 files", "OpenViking is running")
        assert installation.settings()["storage"]["agfs"] == json.loads(conf)["storage"]["agfs"]
        assert (content_of(installation.home + "/ready"), installation.settings()["encryption"]["enabled"]) == (b"local", True)
        for name, content in {**FILES, REDIRECTED: b"book", "acme/new.md": b"new"}.items():
            assert decrypt(KEY, name, content_of(installation.data + "/viking/" + name)) == content, name
        assert os.listdir(installation.data + "/viking/default/hollow") == []
        has(installation.detach(code=1), "nothing to undo")
        has(installation.init(), "earlier move", "verified 6 files")


def test_knarrs_programs_do_not_pass_for_an_attached_openviking(site):
    with installed(site) as installation:
        installation.init()
        uri = "viking://resources/check.txt"
        for conf in "ov.conf", "knarr.conf":
            for words in ("write", uri, "--content", "x", "--wait"), ("read", uri), ("ls",), ("health",), ("status",):
                has(installation.run(*words, "--config", conf, program="openviking", code=2), "own client, ov")
        installation.knarr("stat", uri, code=1)
        installation.test_key()
        for words, code in ((), 1), (("doctor",), 0):
            has(installation.run(*words, "--config", "ov.conf", program="openviking-server", code=code), "by its full path")
        assert "by its full path" not in installation.knarr("doctor")


def test_a_move_that_fails_leaves_openviking_as_it_was_and_the_same_command_then_succeeds(site):
    with installed(site) as installation:
        conf = content_of(installation.conf)
        installation.start(installation.home + "/openviking-server")
        os.rename(installation.data + "/_backups", installation.data + "/away")
        has(installation.init(code=1), "book.pdf", "OpenViking is running")
        os.rename(installation.data + "/away", installation.data + "/_backups")
        put(installation.data + "/viking/_system/accounts.json", b"damage")
        has(installation.init(code=1), "accounts.json")
        installation.kill("OpenViking")
        os.symlink(site.path("elsewhere"), installation.data + "/viking/link")
        has(installation.init(code=1), "link is a symbolic link")
        os.remove(installation.data + "/viking/link")
        with open(installation.data + "/.openviking.lock") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            has(installation.init(code=1), "another program uses")
        assert content_of(installation.conf) == conf

        installation.knarr("write", "s3://openviking/half.md", "--content", "removed before the next attempt")
        os.remove(installation.data + "/viking/_system/accounts.json")
        has(installation.init(), "verified 4 files", "Now start OpenViking")
        assert "half.md" not in installation.knarr("ls", "s3://openviking")


def test_a_backup_in_a_bucket_delivers_its_redirected_file(site):
    """A backup in a bucket delivers its redirected file, and gets the new copies beside the old."""
    s3 = Endpoint(site)
    s3.ask("PUT", "/far")
    site.write("s3://far/old/" + REDIRECTED, "book")
    store = {"bucket": "far", "prefix": "old", "endpoint": s3.url, "access_key": s3.key, "secret_key": s3.secret}
    with Installation(site, {"backups": {"items": [{"name": "far", "backend": "s3", "s3": store}]}}) as installation:
        put(installation.data + "/viking/default/resources/.redirect.json", b'{"version": 1, "entries": {"book.pdf": {"targets": ["far"]}}}')
        assert "another disk" not in installation.init()
        for prefix in "old/", "old/_knarr/default/buckets/openviking/":
            has(site.knarr("read", "s3://far/" + prefix + REDIRECTED), "book")


def test_open_databases_return_after_a_lost_disk_and_a_new_workspace_does_not_replace_them(site):
    with installed(site) as installation:
        installation.init()
        database = installation.data + "/_system/queue/queue.db"
        with contextlib.closing(sqlite3.connect(database)) as queue, open(installation.data + INDEX, "ab", 0) as log:
            queue.executescript("PRAGMA journal_mode = WAL; CREATE TABLE jobs AS SELECT 'only in the log'")
            log.write(b"never closed")
            installation.await_snapshot()
        index = content_of(installation.data + INDEX)
        until(lambda: len(os.listdir(site.path("b/_knarr/default/buckets/openviking-state/pieces"))) == 4, "old pieces go")
        installation.lose_disk()
        has(installation.init(code=1), "knarr recover")
        installation.knarr("recover")

        put(installation.data + INDEX, b"of an OpenViking that started too early", 0o644)
        site.conf = installation.own
        site.start()
        until(lambda: "openviking_state_unsaved" in site.logged(), "the new workspace is not saved")
        until(lambda: b"the workspace is new" in site.run("status", "--check").stdout, "that is a finding")
        installation.init()
        until(lambda: site.run("status", "--check").returncode == 0, "the finding ends")
        assert content_of(installation.data + INDEX) == index
        assert list(sqlite3.connect(database).execute("SELECT * FROM jobs")) == [("only in the log",)]
        assert len(glob.glob(installation.data + "/vectordb.old-*")) == 1

        os.rmdir(installation.data + "/.knarr-state")
        for hostile in ({"vectordb": {}, "vectordb/../../../out": {"pieces": []}}, {"../../out": {"pieces": []}, "../..": {}},
                        {"link": {"link": installation.home}, "link/out": {"pieces": []}}):
            installation.knarr("write", "s3://openviking-state/list", "--content", json.dumps(hostile))
            has(installation.init(code=1), "is damaged")
            assert not os.path.exists(installation.home + "/out")


def test_everything_in_the_workspace_returns_except_for_backups_keys_and_knarrs_own_files(site):
    """knarr's workspace, a backup and the root key lie deep in OpenViking's workspace, and a log never holds still."""
    data, key = site.path("home/data"), os.urandom(32).hex().encode() + b"\n"
    items = [backup("b", site.path("b"), keep_days=None), backup("inside", data + "/store/backup", keep_days=None)]
    with Installation(site, {"backups": {"items": items}},
                      encryption={"enabled": True, "local": {"key_file": data + "/keys/root"}}) as installation:
        kept = {INDEX: b"index", "/at-the-top": b"1", "/store/beside": b"2", "/keys/root-of-all": b"3", "/bot/log/no.db": bytes(512)}
        left_out = {"/viking.old/a": b"", "/temp/a": b"", "/log/a": b"", "/store/backup/old": b"", "/keys/root": key,
                    "/keys/root.retired": os.urandom(32).hex().encode() + b"\n", "/bot/copy-of-the-key": key,
                    "/bot/two-keys-without-a-final-newline": key + key.strip()}
        for path, content in {**kept, **left_out}.items():
            put(data + path, content, 0o600)
        os.mkdir(data + "/viking")
        put(site.path("fast/file"), b"elsewhere", 0o700)
        for name, target in ("fast", site.path("fast")), ("to-a-backup", site.path("b")), ("bot/link", "../keys/root"):
            os.symlink(target, data + "/" + name)
        installation.init("--dir", data + "/store/own")
        settings = installation.settings()
        settings["storage"]["of_a_later_version"] = settings["encryption"]["of_a_later_version"] = {}
        replace(installation.conf, json.dumps(settings))

        def saved():
            return json.loads(installation.knarr("read", "s3://openviking-state/list"))

        site.clients.append(subprocess.Popen(["sh", "-c", "while echo >>%s/bot/busy; do :; done" % data], stderr=subprocess.DEVNULL))
        with contextlib.closing(sqlite3.connect(data + "/tasks")) as tasks:
            tasks.executescript("PRAGMA journal_mode = WAL; CREATE TABLE jobs AS SELECT 'only in the log'")
            written = os.stat(data + "/tasks-wal").st_mtime_ns
            until(lambda: saved().get("tasks", {}).get("stamp", [0])[-1] == written or time.sleep(0.5), "the new database is saved")
            assert {"/" + path for path, entry in saved().items() if "pieces" in entry} == {*kept, "/tasks", "/bot/busy", "/fast/file"}
            site.clients[-1].kill()
            installation.knarr("wait")
            installation.lose_disk()
        put(data + "/keys/root", key, 0o600)
        has(installation.knarr("recover", code=1), "'inside' was not seen")
        put(data + "/tasks-wal", b"of another database")
        installation.init()
        assert {path: content_of(data + path) for path in kept} == kept
        assert (os.path.exists(data + "/tasks-wal"), content_of(data + "/keys/root")) == (False, key)
        assert list(sqlite3.connect(data + "/tasks").execute("SELECT * FROM jobs")) == [("only in the log",)]
        assert (os.readlink(data + "/bot/link"), os.access(data + "/fast/file", os.X_OK)) == ("../keys/root", True)
        installation.knarr("write", "s3://openviking/still-served", "--content", "x")


def test_a_root_key_in_the_workspace_is_not_saved_even_if_nothing_is_encrypted(site):
    """Nothing is encrypted, so a saved key would lie in each backup as plain text."""
    data = site.path("home/data")
    with Installation(site, {"backups": {"items": [backup("b", site.path("b"), keep_days=None)]}},
                      encryption={"enabled": False, "local": {"key_file": data + "/root"}}) as installation:
        put(data + "/root", os.urandom(32).hex().encode(), 0o600)
        put(data + INDEX, b"index", 0o600)
        os.mkdir(data + "/viking")
        installation.init()
        until(lambda: "list" in installation.knarr("ls", "s3://openviking-state"), "the workspace is saved")
        assert {path.split("/")[0] for path in json.loads(installation.knarr("read", "s3://openviking-state/list"))} == {"vectordb"}


def lost_machine(site, make):
    with make(site) as installation:
        output = installation.init()
        key = re.search(r"copy of the root key.*\n +(\S+)", output)[1]
        shutil.copy(key, site.path("copy.key"))
        os.chmod(site.path("copy.key"), 0o644)
        installation.await_snapshot()
        kit, = glob.glob(site.path("b/_knarr/.knarr-kit-*"))
        until(lambda: os.stat(kit).st_mtime_ns >= os.stat(installation.conf).st_mtime_ns, "the kit has the new ov.conf")
        kept = {path: content_of(path) for path in (installation.conf, installation.conf + ".before-knarr", installation.data + INDEX)}
        installation.kill()
        for name in os.listdir(installation.home):
            subprocess.run(["rm", "-r", installation.home + "/" + name], check=True)

        has(installation.run("recover", "--location", site.path("b"), "--key", site.path("copy.key"), code=1), site.path("b/_knarr"))
        has(installation.run("recover", "--location", site.path("b/_knarr"), "--key", site.path("copy.key"), "--config", installation.conf),
            "knarr openviking attach %s" % os.path.realpath(installation.conf))
        has(installation.init(), "search index")
        assert {path: content_of(path) for path in kept} == kept
        assert installation.knarr("read", "s3://openviking/_system/accounts.json") == "{}"
        has(installation.detach(), "verified")


def test_a_backup_and_the_key_bring_back_the_settings_the_files_and_the_index(site):
    lost_machine(site, installed)


def test_a_plain_backup_brings_back_the_settings_the_files_and_the_index(site):
    lost_machine(site, unencrypted)


def unencrypted(site):
    installation = Installation(site, {"backups": {"items": [backup("b", site.path("b"), keep_days=None)]}})
    put(installation.data + "/viking/_system/accounts.json", b"{}")
    put(installation.data + INDEX, os.urandom(1000))
    return installation


def test_commands_find_knarrs_configuration_through_ov_conf(site):
    with installed(site) as installation:
        installation.init()
        os.symlink(installation.conf, site.conf)
        has(site.knarr("ls", "s3://"), "openviking")
        has(installation.run("backup", "list", "--config", "ov.conf"), "_knarr")
        conf = content_of(installation.conf)
        site.knarr("config", "set", "backup.b.keep_days", "40")
        assert content_of(installation.conf) == conf
        has(content_of(installation.own).decode(), '"keep_days": 40')
        os.remove(installation.own)
        has(site.refused("status", code=2), "knarr.conf is missing")


def test_a_slow_bucket_gives_the_earlier_index_after_a_lost_disk_and_keeps_no_other_snapshots(site):
    def change_index():
        replace(installation.data + INDEX, os.urandom(1 << 20).hex())
        until(installation.is_saved, "the state is saved")
        return content_of(installation.data + INDEX)

    s3 = Endpoint(site)
    s3.ask("PUT", "/far")
    store = {"bucket": "far", "endpoint": s3.url, "access_key": s3.key, "secret_key": s3.secret}
    copies = site.path("data/viking/default/buckets/far/_knarr")
    with Installation(site, {"backups": {"items": [{"name": "far", "backend": "s3", "s3": store}]}}) as installation:
        put(installation.data + "/viking/default/resources/a.md", b"text")
        put(installation.data + INDEX, b"first")
        installation.init()
        for _ in range(3):
            index = change_index()
            installation.knarr("wait")
        # The end of an hour may keep one snapshot.
        until(lambda: sum(len(content or b"") for content in tree(copies).values()) < 2.5 * len(index), "old snapshots go")

        installation.knarr("backup", "limit", "far", "50K")
        change_index()
        until(lambda: len(installation.knarr("ls", "s3://openviking-state/pieces").split("\n")) < 12, "the old pieces are removed")
        installation.lose_disk()
        installation.knarr("recover")
        installation.init()
        assert content_of(installation.data + INDEX) == index


def test_an_incomplete_snapshot_changes_nothing_and_new_index_goes_on_without_the_snapshot(site):
    with installed(site) as installation:
        installation.init()
        os.rmdir(installation.data + "/.knarr-state")
        installation.knarr("rm", "-r", "s3://openviking-state/pieces")
        put(installation.data + INDEX, b"new")
        index, names = content_of(installation.data + INDEX), os.listdir(installation.data)
        has(installation.init(code=1), "lacks a piece", "--new-index")
        assert os.listdir(installation.data) == names
        has(installation.init("--new-index"), "ov reindex")
        installation.await_snapshot()
        installation.lose_disk()
        installation.knarr("recover")
        installation.init()
        assert content_of(installation.data + INDEX) == index


def test_a_move_avoids_the_port_of_another_move(site):
    """A move avoids the port of another move, and a crash of the snapshots' process is a finding."""
    with installed(site) as installation, socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as other_move:
        with contextlib.suppress(OSError):  # a real move may have the name
            other_move.bind(b"\0knarr-port-1946".ljust(108, b"\0"))
        installation.init()
        assert installation.s3_port != 1946 or not other_move.getsockname()
        put(installation.data + INDEX, b"more")
        installation.await_snapshot()
        installation.test_key()
        installation.knarr("status", "--check")
        os.kill(int(subprocess.check_output(["pgrep", "-oxP", str(installation.started["knarr"]), "knarrd"])), signal.SIGKILL)
        site.conf = installation.own
        until(lambda: site.run("status", "--check").returncode or time.sleep(1), "the check fails")
        has(installation.knarr("status", "--check", code=1), "saves OpenViking's index has stopped")

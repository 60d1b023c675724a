#!/usr/bin/python3
"""One command turns encryption on, and one command changes the key."""

import glob
import io
import itertools
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

import paths  # noqa: F401
import hammer
import knarr
import s3_api_support
from encryption_story import SECRET, finds_nothing
from redirect_once_story import in_bucket
from redirect_story import ROOT, await_released, extensions, rule
from remote_story import FAR, Worker
from s3_story import store
from support import TIMEOUT_SECONDS, backup, content_of, flaky, has, main, needs_root, replace, same, until
from vault_server import VaultServer
from versions_story import moment, swap_disks

DONE = "Done. The server accepts only encrypted files."
CONTENTS = {"a": SECRET, "d/large": SECRET * 3000}


def settings(site):
    conf = json.loads(content_of(site.conf))
    return conf.get("encryption", {}).get("enabled", False), conf["storage"]["agfs"]["knarr"].get("legacy_plaintext")


def fill(site):
    site.start()
    for name, content in CONTENTS.items():
        site.write(ROOT + name, content)
    site.in_sync()


def is_encrypted(site, *backups):
    site.in_sync()
    same({name: site.knarr("read", ROOT + name) for name in CONTENTS}, CONTENTS)
    finds_nothing(site, "data", *backups)
    site.knarr("status", "--check")


def children(server):
    """Return the command lines of the running child processes."""
    listed = subprocess.run(["ps", "-o", "stat=,args=", "--ppid", str(server.pid)], capture_output=True, text=True).stdout
    return [line for line in listed.splitlines() if not line.startswith("Z")]


def running(site):
    site.configure([backup("b1", site.path("b1"), keep_days=30), backup("open", "$HOME/open", encryption={"enabled": False}),
                    {"name": "cache", "backend": "memfs", "operations": [{"operation": "read", "priority": 10}]}])
    site.write_conf("// a comment\n" + content_of(site.conf).decode())
    fill(site)
    same(site.knarr("read", ROOT + "a"), SECRET, "a read that fills the cache")
    site.write(ROOT + "gone", "old", "--wait")
    before = moment(site)
    site.knarr("rm", ROOT + "gone", "--wait")
    has(site.knarr("key", "encrypt"), site.path(".openviking/master.key"), "knarr drill --key COPY", "b1: all files are encrypted",
        "b1: 1 kept version is not encrypted", "open: stays plain", "cache: is in memory", DONE)
    has(content_of(site.conf).decode(), "// a comment", "$HOME/open", '"legacy_plaintext": "refuse"')
    same(site.servers[0].poll(), None)
    is_encrypted(site, "b1")
    same(site.knarr("cat", "gone", "--at", before), "old")
    starts = site.logged().count("journal_read")
    has(site.knarr("key", "encrypt"), DONE)
    same(site.logged().count("journal_read"), starts, "a second run restarts nothing")


def paused(site):
    site.configure()
    fill(site)
    site.knarr("backup", "pause", "b1")
    has(site.knarr("key", "encrypt", code=1), "primary: all files are encrypted", "b1: not finished: the backup is paused")
    same(settings(site), (True, "allow"))
    site.knarr("backup", "resume", "b1")
    has(site.knarr("key", "encrypt"), DONE)
    is_encrypted(site, "b1")


def stopped(site):
    site.configure()
    fill(site)
    same(site.stop(), 0)
    has(site.knarr("key", "encrypt"), DONE)
    same(settings(site), (True, "refuse"))
    site.start()
    is_encrypted(site, "b1")


def no_failing_restart(site):
    site.configure()
    fill(site)
    site.configure(knarr={"envelope": "v1"})
    has(site.refused("key", "encrypt"), "envelope", "First restart the server", "was not changed")
    same(settings(site), (False, None))
    site.configure()
    replace(site.path("data/viking/default/resources/foreign"), "plain")
    has(site.refused("key", "encrypt", "--force"), "some are not", "not finished")
    same(settings(site), (True, "allow"))
    site.knarr("verify", "--adopt")
    has(site.knarr("key", "encrypt"), DONE)


def follow_advice(site, output, **variables):
    """Run each command that ends a line about a place."""
    for command in re.findall(r"(?m)^  .*?: ((?:knarr|knarr-worker|rclone) .*)$", output):
        done = subprocess.run(command, shell=True, capture_output=True, text=True, cwd=site.directory,
                              env={**site.environment(), **variables})
        assert done.returncode == 0 or command.endswith("knarr key encrypt"), (command, done.stdout, done.stderr)


def prune_at_once(site):
    """The last restart has only just admitted the worker again when the operator runs the printed command."""
    site.configure([FAR])
    site.start()
    Worker(site, backup=backup("far", site.path("far"), keep_days=30))
    site.write(ROOT + "a", SECRET, "--wait")
    site.in_sync()
    follow_advice(site, site.knarr("key", "encrypt"))
    finds_nothing(site, "data", "far")


def leftovers(site):
    s3 = s3_api_support.serve(site, items=[backup("b1", site.path("b1"), keep_days=30), FAR, backup("gone", site.path("gone")),
                                           backup("open", site.path("open"), encryption={"enabled": False})],
                              agfs={"redirects": [rule(extensions("zip"), "b1")]})
    Worker(site, backup=backup("far", site.path("far"), keep_days=30))
    for name in "a", "removed", "rotten", "edited", "moved.zip":
        site.write(ROOT + name, SECRET + name, "--wait")
    site.knarr("rm", ROOT + "removed", "--wait")
    s3.do("PUT", "/photos")
    s3.do("PUT", "/photos/a", SECRET.encode() * 300000, query={"uploadId": s3.begin_upload("/photos/a"), "partNumber": 1})
    site.in_sync()
    rotten = site.path("data/viking/default/resources/rotten")
    before = os.stat(rotten)
    with open(rotten, "r+") as file:
        file.write(SECRET + "R")
    os.utime(rotten, ns=(before.st_atime_ns, before.st_mtime_ns))
    site.steer("b1/default/resources/edited", SECRET)
    site.knarr("verify", "--repair")
    site.knarr("backup", "remove", "gone")
    output = site.knarr("key", "encrypt", "--force", code=1)  # the server would refuse b1, and so its prune
    has(output, "primary: 1 plain file is set aside", "b1: 1 plain file is set aside", "unfinished S3 uploads", "erase them yourself: 'gone'")
    follow_advice(site, output)
    has(site.knarr("key", "encrypt"), DONE)
    finds_nothing(site, "data", "b1", "far", "open")
    assert not re.search("kept version|set aside|uploads", site.knarr("key", "encrypt"))
    site.knarr("verify", "--content")


def rotation(site):
    site.configure()
    has(site.knarr("key", "encrypt"), DONE)  # the server has never run
    fill(site)
    assert "kit" not in site.knarr("key", "audit")
    has(site.knarr("key", "rotate"), "The new root key is in", "still opens its recovery kit", DONE)
    has(site.knarr("key", "audit"), "b1: has the recovery kit of an earlier key", "root_api_key")
    same(site.stop(), 0)
    has(site.knarr("key", "rotate"), DONE)  # the same without a server
    site.start()
    assert "retired" not in site.knarr("key", "audit")
    is_encrypted(site, "b1")
    site.knarr("backup", "pause", "b1")
    done = site.run("key", "rotate")
    same((done.returncode, b"still use the old key" in done.stderr), (0, True))
    site.knarr("key", "audit", code=1)


def drill_with_absent_disks(site):
    def drill(code):
        return site.knarr("drill", "--key", shutil.copy(site.path(".openviking/master.key"), site.path("stick")), code=code)

    site.configure([backup(name, site.path(name)) for name in ("b", "usb", "here")])
    site.knarr("key", "encrypt")
    fill(site)
    os.mkdir(site.path("second"))
    swap_disks(site, "first", "second")
    site.knarr("backup", "accept", "b")
    site.in_sync()
    has(drill(0), "your copy of the root key is right")
    site.knarr("backup", "pause", "usb")
    os.rename(site.path("usb"), site.path("drawer"))
    site.knarr("key", "rotate")
    for is_running in True, False:
        output = drill(1)
        has(output, "'b': another disk of this backup is away, and last had an earlier key",
            "'usb': the backup is not here, and last had an earlier key")
        assert "is right" not in output and "'here' " not in output.partition("key_copy")[2], output
        if is_running:
            same(site.stop(), 0)
    os.rename(site.path("drawer"), site.path("usb"))
    site.start()
    site.knarr("backup", "resume", "usb")
    swap_disks(site, "second", "first")
    site.in_sync()
    has(drill(0), "your copy of the root key is right")


def await_pause(server):
    until(lambda: content_of("/proc/%d/stat" % server.pid).split()[2] == b"T", "the server's start is frozen")


def start_with_pauses(site):
    """Start a server that freezes early in each start, until it gets a SIGCONT."""
    site.server_environment = {"KNARR_FAULT": "path=.knarr/journal when=1 do=freeze"}
    await_pause(site.spawn())
    site.servers[-1].send_signal(signal.SIGCONT)


class StalledFile(io.BytesIO):
    """Stalls after its first 3 MiB, until `goes_on` is set."""

    def __init__(self, content):
        super().__init__(content)
        self.goes_on = threading.Event()

    def read(self, size):
        assert self.tell() < 3 << 20 or self.goes_on.wait(TIMEOUT_SECONDS)
        return super().read(size)


def long_pause(site):
    """Each client is in the middle of its work at the stop, or begins during the pause."""
    def stages():
        return len(glob.glob(site.path("data/viking/.knarr-stage/.knarr~*")))

    def append_in_python():
        with python.open("python log", "ab", wait=True) as file:
            file.write(b"once")
        return file.receipt.acked

    hammer.configure(site, items=[dict(flaky("b1", site.path("b1"), site.steer("control", "")), keep_days=30)])
    for folder, name in itertools.product(hammer.FOLDERS, "abcd"):
        replace(site.path(folder, name), name)
    s3 = hammer.serve(site, lambda: start_with_pauses(site))
    server, watchers, large = site.servers[-1], hammer.own_watchers(site), hammer.large(1)
    python, stalled, threads = knarr.Client(site.endpoint()), StalledFile(large), ThreadPoolExecutor()
    python.put(io.BytesIO(large), "large", wait=True)
    s3.do("PUT", "/photos")
    site.steer("control", "change down")
    reader, piped = site.start_client("read", "large"), site.start_client("write", "piped", "-")
    waiting = [site.start_client("write", "log", "--append", "--content", "once", "--wait")]
    in_python = [threads.submit(append_in_python), threads.submit(lambda: python.put(stalled, "python large").size)]
    first_byte = reader.stdout.read(1)
    piped.stdin.write(large[:3 << 20])
    until(lambda: all(site.run("stat", name).returncode == 0 for name in ("log", "python log")), "the appends wait")
    waiting.append(site.start_client("wait", ROOT + "log"))
    until(lambda: stages() == 2, "two uploads have begun")
    with open(site.path("file"), "wb") as file:
        file.write(2 * large)
    putter = site.start_client("put", site.path("file"), "file")
    until(lambda: stages() > 2 or putter.poll() is not None, "the third upload has begun")
    putter.send_signal(signal.SIGSTOP)

    command = site.start_client("key", "encrypt")
    await_pause(server)
    site.steer("control", "")
    putter.send_signal(signal.SIGCONT)
    stalled.goes_on.set()
    waiting += [putter, site.start_client("write", "new", "--content", "new")]
    s3_request = threads.submit(s3_api_support.Client(s3.url).do, "PUT", "/photos/new", b"new")
    for folder, name in itertools.product(hammer.FOLDERS, "abc"):
        os.remove(site.path(folder, name))
    has(site.refused("ls", "--endpoint", "ipc://" + site.path("nobody")), "does not answer")  # the pause outlasts a connection's timeout
    subprocess.run(["kill", "-STOP", *watchers], check=True)  # so the server must remember that they are healthy
    server.send_signal(signal.SIGCONT)
    until(lambda: server.send_signal(signal.SIGCONT) or command.poll() is not None, "the command ends")
    has(command.stdout.read().decode(), DONE)

    problems = hammer.folder_problems(site)
    subprocess.run(["kill", "-CONT", *watchers], check=True)
    same(problems, [])
    for client in waiting:
        same(client.wait(TIMEOUT_SECONDS), 0, client.stderr.read())
    same([call.result() for call in in_python], [1, len(large)])
    same(s3_request.result().status, 200)
    assert first_byte + reader.stdout.read() == large and reader.wait() == 0
    has(piped.communicate()[1].decode(), "during the upload", "is unchanged")
    same([site.knarr("read", name) for name in ("log", "python log")], ["once", "once"])
    assert site.run("read", "file").stdout == 2 * large and site.run("read", "python large").stdout == large
    site.in_sync()
    same([hammer.fetched(site, folder) for folder in hammer.FOLDERS], 2 * [{b"d": b"d"}])
    same(hammer.own_watchers(site), watchers)


# ---- slow --------------------------------------------------------------------------------------


def every_place(site, bucket, _):
    os.mkdir(site.path("folder"))
    replace(site.path("folder/watched"), SECRET)
    site.configure([backup("b1", site.path("b1"), keep_days=30), store(bucket), FAR],
                   agfs={"redirects": [rule(extensions("zip"), "store", "b1")]},
                   knarr={"folders": [{"path": site.path("folder"), "uri": ROOT + "folder"}]})
    Worker(site, backup=backup("far", site.path("far"), keep_days=0))
    fill(site)
    site.write(ROOT + "moved.zip", SECRET, "--wait")
    await_released(site, "moved.zip")
    has(site.knarr("key", "encrypt"), "b1: 1 kept version is not encrypted", "store: all files are encrypted", "far: all files are encrypted", DONE)
    site.knarr("backup", "prune", "b1", "--versions-before", moment(site), "--yes")
    replace(site.path("folder/later"), SECRET)
    is_encrypted(site, "b1", "far")
    same([site.knarr("read", ROOT + name) for name in ("moved.zip", "folder/watched", "folder/later")], 3 * [SECRET])
    assert "none" not in site.knarr("key", "audit")
    site.knarr("drill", "--all")


def clients_go_on(site):
    hammer.configure(site)
    with hammer.Hammer(site):
        site.run("key", "encrypt")  # may give up on a backup that lags behind these clients
        site.run("key", "rotate")
        assert site.logged().count("journal_read") > 1, "the server has not restarted"
    has(site.knarr("key", "encrypt"), DONE)


def interrupted(site):
    site.configure()
    fill(site)
    for starts in 2, 3:
        command = site.start_client("key", "encrypt")
        until(lambda: site.logged().count("journal_read") >= starts, "the server has restarted")
        command.send_signal(signal.SIGINT)
        command.wait()
        until(lambda: site.run("health").returncode == 0, "the server answers")
    site.stop(signal.SIGKILL)
    site.start()
    has(site.knarr("key", "encrypt"), DONE)
    is_encrypted(site, "b1")


def edited_by_hand(site):
    site.configure()
    fill(site)
    site.write_conf(json.dumps({**json.loads(content_of(site.conf)), "encryption": {"enabled": True}}))
    has(site.knarr("key", "encrypt"), DONE)
    is_encrypted(site, "b1")


def two_disks(site):
    site.configure([backup("b", site.path("b"))])
    fill(site)
    os.mkdir(site.path("second"))
    swap_disks(site, "first", "second")
    site.knarr("backup", "accept", "b")
    has(site.knarr("key", "encrypt", code=1), "another disk of this backup is away, and may be unencrypted")
    swap_disks(site, "second", "first")
    has(site.knarr("key", "encrypt"), DONE)
    is_encrypted(site, "b", "second")


def forced(site):
    site.configure()
    fill(site)
    same(site.stop(), 0)
    os.rename(site.path("b1"), site.path("drawer"))
    site.start()
    has(site.knarr("key", "encrypt", code=1), "b1: not finished")
    site.knarr("key", "encrypt", "--force")
    site.knarr("key", "encrypt", code=1)
    same(settings(site), (True, "refuse"))
    os.rename(site.path("drawer"), site.path("b1"))
    until(lambda: "run knarr key encrypt" in site.status()["reason"], "the status names the command")
    has(site.knarr("key", "encrypt"), DONE)
    is_encrypted(site, "b1")


def prune_after_force(site):
    site.configure()
    fill(site)
    replace(site.path("b1/default/resources/unknown"), SECRET)
    has(site.knarr("key", "encrypt", "--force", code=1), "knarr backup prune b1 --yes")
    site.knarr("backup", "pause", "b1")
    site.knarr("key", "encrypt", "--force")
    site.knarr("backup", "resume", "b1")
    until(lambda: "run knarr key encrypt" in site.status()["reason"], "the server refuses the half-converted backup")
    has(site.refused("backup", "prune", "b1", "--yes"), "run knarr key encrypt")
    follow_advice(site, site.knarr("key", "encrypt", "--force", code=1))
    has(site.knarr("key", "encrypt"), DONE)
    finds_nothing(site, "data", "b1")


def other_users(site):
    needs_root()
    site.run_as_nobody()
    site.configure()
    fill(site)
    site.knarr("key", "encrypt")
    for path in ".", ".openviking", "data", "data/.knarr", "data/.knarr/knarr.sock":
        os.chmod(site.path(path), 0o777)
    os.chmod(site.path(".openviking"), 0o700)
    has(site.run("key", "encrypt", user=65533, group=65533).stderr.decode(), "only root and the server's user")
    same(site.stop(), 0)
    has(site.knarr("key", "encrypt"), DONE)
    same(subprocess.run(["find", "data", "b1", ".openviking", "-user", "root"], cwd=site.directory, capture_output=True).stdout, b"")


def helpers_are_replaced(site):
    site.configure(knarr={"openviking_workspace": site.path("openviking")})
    server = site.start()
    same(len(children(server)), 1)
    has(site.knarr("key", "encrypt"), DONE)
    same(len(children(server)), 1)


def with_vault(site):
    vault = VaultServer(2)
    site.configure()
    encryption = {"provider": "vault", "vault": {"address": vault.url, "token": vault.token, "kv_version": 2}}
    site.write_conf(json.dumps({**json.loads(content_of(site.conf)), "encryption": encryption}))
    fill(site)
    has(site.knarr("key", "encrypt"), "The root key is in Vault", DONE)
    has(site.knarr("key", "rotate"), DONE)
    is_encrypted(site, "b1")


stories = [
    ("one command encrypts all files of a running server, and names what stays plain", running),
    ("a paused backup is not locked out, and the same command finishes later", paused),
    ("a stopped server is encrypted, too", stopped),
    ("the server refuses a restart that could fail", no_failing_restart),
    ("one command gives all files a new key", rotation),
    ("a drill names the absent disks that the new key would not open", drill_with_absent_disks),
    ("clients and watched folders go on after a long pause of the server", long_pause),
]
slow_stories = [
    ("a bucket, a worker, a redirect and a watched folder are encrypted", in_bucket(every_place)),
    ("--force closes no backup that a prune has to reach", prune_after_force),
    ("the printed prune works right after the encryption", prune_at_once),
    ("the printed commands remove all plain data that the encryption leaves", leftovers),
    ("busy clients of every kind see no error, and no change is applied twice", clients_go_on),
    ("after an interruption or a crash, the same command goes on", interrupted),
    ("the command also finishes a setting that was edited by hand", edited_by_hand),
    ("the command waits for both of two disks that take turns", two_disks),
    ("--force finishes without a disk, and the command converts that disk later", forced),
    ("only root and the server's user may restart the server, and root leaves no file", other_users),
    ("a restart leaves no second process for OpenViking's state", helpers_are_replaced),
    ("the root key may be in Vault", with_vault),
]

if __name__ == "__main__":
    if "--slow" in sys.argv:
        sys.argv.remove("--slow")
        main(slow_stories)
    main(stories)

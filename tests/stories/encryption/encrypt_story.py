"""One command turns encryption on, and one command changes the key."""

import contextlib
import glob
import io
import itertools
import json
import os
import re
import shutil
import signal
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

import knarr
from support import ROOT, TIMEOUT_SECONDS, Site, backup, content_of, encryption, envelope, flaky, hammer, has, needs_root, replace, s3_api, until
from support.buckets import store
from support.disks import Mounted
from support.encryption import SECRET, finds_nothing, follow_advice
from support.health import expect
from support.marks import with_each_primary
from support.redirect_target import in_bucket
from support.redirects import await_released, extensions, rule
from support.s3_endpoint import Endpoint
from support.vault_server import VaultServer
from support.versions import moment, swap_disks
from support.workers import FAR, Worker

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
    assert {name: site.knarr("read", ROOT + name) for name in CONTENTS} == CONTENTS
    finds_nothing(site, "data", *backups)
    site.knarr("status", "--check")


def child_commands(server):
    """Return the command lines of the running child processes."""
    listed = subprocess.run(["ps", "-o", "stat=,args=", "--ppid", str(server.pid)], capture_output=True, text=True).stdout
    return [line for line in listed.splitlines() if not line.startswith("Z")]


def test_one_command_encrypts_all_files_of_a_running_server_and_names_what_stays_plain(site):
    site.configure([backup("b1", site.path("b1"), keep_days=30), backup("open", "$HOME/open", encryption={"enabled": False}),
                    {"name": "cache", "backend": "memfs", "operations": [{"operation": "read", "priority": 10}]}])
    site.write_conf("// a comment\n" + content_of(site.conf).decode())
    fill(site)
    assert site.knarr("read", ROOT + "a") == SECRET, "a read that fills the cache"
    site.write(ROOT + "gone", "old", "--wait")
    before = moment(site)
    site.knarr("rm", ROOT + "gone", "--wait")
    has(site.knarr("key", "encrypt"), site.path(".openviking/master.key"), "knarr drill --key COPY", "b1: all files are encrypted",
        "b1: 1 kept version is not encrypted", "open: stays plain", "cache: is in memory", DONE)
    has(content_of(site.conf).decode(), "// a comment", "$HOME/open", '"legacy_plaintext": "refuse"')
    assert site.servers[0].poll() is None
    is_encrypted(site, "b1")
    assert site.knarr("cat", "gone", "--at", before) == "old"
    starts = site.logged().count("journal_read")
    has(site.knarr("key", "encrypt"), DONE)
    assert site.logged().count("journal_read") == starts, "a second run restarts nothing"


def test_a_paused_backup_is_not_locked_out_and_the_same_command_finishes_later(site):
    site.configure()
    fill(site)
    site.knarr("backup", "pause", "b1")
    has(site.knarr("key", "encrypt", code=1), "primary: all files are encrypted", "b1: not finished: the backup is paused")
    assert settings(site) == (True, "allow")
    site.knarr("backup", "resume", "b1")
    has(site.knarr("key", "encrypt"), DONE)
    is_encrypted(site, "b1")


def test_a_stopped_server_is_encrypted_too(site):
    site.configure()
    fill(site)
    assert site.stop() == 0
    has(site.knarr("key", "encrypt"), DONE)
    assert settings(site) == (True, "refuse")
    site.start()
    is_encrypted(site, "b1")


def test_the_server_refuses_a_restart_that_could_fail(site):
    site.configure()
    fill(site)
    site.configure(knarr={"envelope": "v1"})
    has(site.refused("key", "encrypt"), "envelope", "First restart the server", "was not changed")
    assert settings(site) == (False, None)
    site.configure()
    replace(site.path("data/viking/default/resources/foreign"), "plain")
    has(site.refused("key", "encrypt", "--force"), "some are not", "not finished")
    assert settings(site) == (True, "allow")
    site.knarr("verify", "--adopt")
    has(site.knarr("key", "encrypt"), DONE)


@pytest.mark.slow
def test_the_printed_prune_works_right_after_the_encryption(site):
    """The last restart has only just admitted the worker again when the operator runs the printed command."""
    site.configure([FAR])
    site.start()
    Worker(site, backup=backup("far", site.path("far"), keep_days=30))
    site.write(ROOT + "a", SECRET, "--wait")
    site.in_sync()
    follow_advice(site, site.knarr("key", "encrypt"))
    finds_nothing(site, "data", "far")


@pytest.mark.slow
def test_the_printed_commands_remove_all_plain_data_that_the_encryption_leaves(site):
    s3 = s3_api.serve(site, items=[backup("b1", site.path("b1"), keep_days=30), FAR, backup("gone", site.path("gone")),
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


def test_a_new_key_says_how_long_versions_need_the_old_one(site):
    site.configure([backup("b1", site.path("b1"), keep_days=None)])
    site.knarr("key", "encrypt")
    fill(site)
    site.knarr("rm", "a", "--wait")
    has(site.knarr("key", "rotate"), "retired key", "b1: such versions stay for 30 days, or 12 months if")


def test_one_command_gives_all_files_a_new_key(site):
    site.configure()
    has(site.knarr("key", "encrypt"), DONE)  # the server has never run
    fill(site)
    assert "kit" not in site.knarr("key", "audit")
    has(site.knarr("key", "rotate"), "The new root key is in", "still opens its recovery kit", DONE)
    has(site.knarr("key", "audit"), "b1: has the recovery kit of an earlier key", "root_api_key")
    assert site.stop() == 0
    has(site.knarr("key", "rotate"), DONE)  # the same without a server
    site.start()
    assert "retired" not in site.knarr("key", "audit")
    is_encrypted(site, "b1")
    site.knarr("backup", "pause", "b1")
    done = site.run("key", "rotate")
    assert (done.returncode, b"still use the old key" in done.stderr) == (0, True)
    site.knarr("key", "audit", code=1)


@pytest.mark.slow
def test_a_drill_names_the_absent_disks_that_the_new_key_would_not_open(site):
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
            assert site.stop() == 0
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


@pytest.mark.slow
def test_clients_and_watched_folders_go_on_after_a_long_pause_of_the_server(site):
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
    s3_request = threads.submit(s3_api.Client(s3.url).do, "PUT", "/photos/new", b"new")
    for folder, name in itertools.product(hammer.FOLDERS, "abc"):
        os.remove(site.path(folder, name))
    has(site.refused("ls", "--endpoint", "ipc://" + site.path("nobody")), "does not answer")  # the pause outlasts a connection's timeout
    subprocess.run(["kill", "-STOP", *watchers], check=True)  # so the server must remember that they are healthy
    server.send_signal(signal.SIGCONT)
    until(lambda: server.send_signal(signal.SIGCONT) or command.poll() is not None, "the command ends")
    has(command.stdout.read().decode(), DONE)

    problems = hammer.folder_problems(site)
    subprocess.run(["kill", "-CONT", *watchers], check=True)
    assert problems == []
    for client in waiting:
        assert client.wait(TIMEOUT_SECONDS) == 0, client.stderr.read()
    assert [call.result() for call in in_python] == [1, len(large)]
    assert s3_request.result().status == 200
    assert first_byte + reader.stdout.read() == large and reader.wait() == 0
    has(piped.communicate()[1].decode(), "during the upload", "is unchanged")
    assert [site.knarr("read", name) for name in ("log", "python log")] == ["once", "once"]
    assert site.run("read", "file").stdout == 2 * large and site.run("read", "python large").stdout == large
    site.in_sync()
    assert [hammer.fetched(site, folder) for folder in hammer.FOLDERS] == 2 * [{b"d": b"d"}]
    assert hammer.own_watchers(site) == watchers


# ---- slow --------------------------------------------------------------------------------------


@pytest.mark.slow
@in_bucket()
def test_a_bucket_a_worker_a_redirect_and_a_watched_folder_are_encrypted(site, bucket, _):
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
    assert [site.knarr("read", ROOT + name) for name in ("moved.zip", "folder/watched", "folder/later")] == 3 * [SECRET]
    assert "none" not in site.knarr("key", "audit")
    site.knarr("drill", "--all")


@pytest.mark.slow
def test_busy_clients_of_every_kind_see_no_error_and_no_change_is_applied_twice(site):
    hammer.configure(site)
    with hammer.Hammer(site):
        site.run("key", "encrypt")  # may give up on a backup that lags behind these clients
        site.run("key", "rotate")
        assert site.logged().count("journal_read") > 1, "the server has not restarted"
    has(site.knarr("key", "encrypt"), DONE)


@pytest.mark.slow
def test_after_an_interruption_or_a_crash_the_same_command_goes_on(site):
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


@pytest.mark.slow
def test_the_command_also_finishes_a_setting_that_was_edited_by_hand(site):
    site.configure()
    fill(site)
    site.write_conf(json.dumps({**json.loads(content_of(site.conf)), "encryption": {"enabled": True}}))
    has(site.knarr("key", "encrypt"), DONE)
    is_encrypted(site, "b1")


@pytest.mark.slow
def test_the_command_waits_for_both_of_two_disks_that_take_turns(site):
    site.configure([backup("b", site.path("b"))])
    fill(site)
    os.mkdir(site.path("second"))
    swap_disks(site, "first", "second")
    site.knarr("backup", "accept", "b")
    has(site.knarr("key", "encrypt", code=1), "another disk of this backup is away, and may be unencrypted")
    swap_disks(site, "second", "first")
    has(site.knarr("key", "encrypt"), DONE)
    is_encrypted(site, "b", "second")


@pytest.mark.slow
def test_force_finishes_without_a_disk_and_the_command_converts_that_disk_later(site):
    site.configure()
    fill(site)
    assert site.stop() == 0
    os.rename(site.path("b1"), site.path("drawer"))
    site.start()
    has(site.knarr("key", "encrypt", code=1), "b1: not finished")
    site.knarr("key", "encrypt", "--force")
    site.knarr("key", "encrypt", code=1)
    assert settings(site) == (True, "refuse")
    os.rename(site.path("drawer"), site.path("b1"))
    assert expect(site, "backup_down", "b1", "are not encrypted") == "run knarr key encrypt"
    has(site.knarr("key", "encrypt"), DONE)
    is_encrypted(site, "b1")


@pytest.mark.slow
def test_force_closes_no_backup_that_a_prune_has_to_reach(site):
    site.configure()
    fill(site)
    replace(site.path("b1/default/resources/unknown"), SECRET)
    has(site.knarr("key", "encrypt", "--force", code=1), "knarr backup prune b1")
    site.knarr("backup", "pause", "b1")
    site.knarr("key", "encrypt", "--force")
    site.knarr("backup", "resume", "b1")
    assert expect(site, "backup_down", "b1", "and some are not") == "run knarr key encrypt"
    has(site.refused("backup", "prune", "b1", "--yes"), "run knarr key encrypt")
    follow_advice(site, site.knarr("key", "encrypt", "--force", code=1))
    has(site.knarr("key", "encrypt"), DONE)
    finds_nothing(site, "data", "b1")


@pytest.mark.slow
def test_only_root_and_the_servers_user_may_restart_the_server_and_root_leaves_no_file(site):
    needs_root()
    site.run_as_nobody()
    site.configure()
    fill(site)
    site.knarr("key", "encrypt")
    for path in ".", ".openviking", "data", "data/.knarr", "data/.knarr/knarr.sock":
        os.chmod(site.path(path), 0o777)
    os.chmod(site.path(".openviking"), 0o700)
    has(site.run("key", "encrypt", user=65533, group=65533).stderr.decode(), "only root and the server's user")
    assert site.stop() == 0
    has(site.knarr("key", "encrypt"), DONE)
    assert subprocess.run(["find", "data", "b1", ".openviking", "-user", "root"], cwd=site.directory, capture_output=True).stdout == b""


@pytest.mark.slow
def test_a_restart_leaves_no_second_process_for_openvikings_state(site):
    site.configure(knarr={"openviking_workspace": site.path("openviking")})
    server = site.start()
    assert len(child_commands(server)) == 1
    has(site.knarr("key", "encrypt"), DONE)
    assert len(child_commands(server)) == 1


@pytest.mark.slow
def test_the_root_key_may_be_in_vault(site):
    vault = VaultServer(2)
    site.configure()
    encryption = {"provider": "vault", "vault": {"address": vault.url, "token": vault.token, "kv_version": 2}}
    site.write_conf(json.dumps({**json.loads(content_of(site.conf)), "encryption": encryption}))
    fill(site)
    has(site.knarr("key", "encrypt"), "The root key is in Vault", DONE)
    has(site.knarr("key", "rotate"), DONE)
    is_encrypted(site, "b1")


# ---- files that cannot be converted ----------------------------------------------------------

# Such a file stalls the backup, and the command waits for a stalled backup only as long as this setting says.
PATIENT = {"breaker_max_ms": 60000}


def test_the_command_repairs_a_damaged_file_and_ends_at_one_without_a_good_copy(site):
    site.configure(knarr=PATIENT)
    fill(site)
    site.knarr("put", "-", "lost", "--wait", stdin=os.urandom(3 << 20))
    assert site.stop() == 0
    for directory, name in ("data/viking", "d/large"), ("data/viking", "lost"), ("b1", "lost"):
        encryption.damage(site.path(directory, "default/resources", name), 1000)
    site.start()
    output = site.refused("key", "encrypt")
    has(output, "1 files stay as they are", "knarr verify --repair", "run again: knarr key encrypt")
    assert "all files are encrypted" not in output
    has(site.refused("verify", "--repair"), "knarr rm viking://resources/lost")
    site.knarr("rm", "lost")
    has(site.knarr("key", "encrypt"), DONE)


def test_the_command_ends_although_the_disk_cannot_read_a_file(site):
    site.configure(knarr=PATIENT)
    site.start()
    site.write("unread", SECRET, "--wait")
    assert site.stop() == 0
    site.server_environment = {"KNARR_FAULT": "call=read path=viking/default/resources/unread do=EIO"}
    site.start()
    has(site.refused("key", "encrypt"), "1 files stay as they are", "knarr verify --repair")
    has(site.knarr("verify", "--repair", code=1), "/unread", "fix the permissions or the disk")
    assert site.stop() == 0
    site.server_environment = {}
    site.start()
    has(site.knarr("key", "encrypt"), DONE)


def test_the_command_names_a_file_that_does_not_fit_twice(site):
    with Mounted(site, "data", 100 << 20) as disk:
        site.configure()
        site.start()
        site.knarr("put", "-", "large", "--wait", stdin=b"x" * (55 << 20))
        has(site.refused("key", "encrypt"), "no space for a new copy of 1 files, such as " + ROOT + "large")
        disk.remount("size=200m")
        has(site.knarr("key", "encrypt"), DONE)


# ---- plain files that begin like encrypted ones ----------------------------------------------

FOREIGN = envelope.encrypt_v1(bytes(32), "/default/a", b"from another workspace")


def store_lookalikes(site, *items, **more):
    """Start a plain server, and store files that only seem encrypted. Our own key even opens two of them."""
    encryption.configure(site, backup("b1", site.path("b1"), keep_days=30), *items, on=False, **more)
    site.knarr("key", "init")
    own = [envelope.encrypt_v1(encryption.key_of(site), "/default/a", os.urandom(size)) for size in (10, 3 << 20)]
    files = {"foreign": FOREIGN, "short": b"OVE1", "text": b"OVE1 is a format. " * 20, "own": own[0], "large": own[1],
             "a.zip": FOREIGN + b"zip"}
    site.start()
    for name, content in files.items():
        site.knarr("put", "-", name, "--wait", stdin=content)
    return files


def serves(site, files, *options):
    assert [name for name, content in files.items() if site.run("cat", name, *options).stdout != content] == []


def recovers(site, files, *command):
    site.in_sync()
    assert site.stop() == 0
    shutil.rmtree(site.path("data/viking"))
    site.knarr(*command)
    site.start()
    serves(site, files)


@pytest.mark.slow
def test_files_and_versions_that_only_seem_encrypted_survive_the_encryption(site):
    files = store_lookalikes(site, backup("open", site.path("open"), encryption={"enabled": False}),
                             agfs={"redirects": [rule(extensions("zip"), "b1")]})
    await_released(site, "a.zip")
    site.knarr("put", "-", "gone", "--wait", stdin=FOREIGN + b"gone")
    before = moment(site)
    site.knarr("rm", "gone", "--wait")
    has(site.knarr("key", "encrypt"), "not encrypted. To give up", "such versions stay for ", DONE)
    serves(site, files)
    serves(site, {**files, "gone": FOREIGN + b"gone"}, "--at", before)
    site.knarr("verify", "--content")
    site.knarr("status", "--check")
    assert site.status("b1")["set_aside"] == 0
    recovers(site, files, "recover")


@pytest.mark.slow
@pytest.mark.parametrize("command", ["recover", "promote b1 --yes", None])
def test_files_that_only_seem_encrypted_survive_a_loss_or_a_change_before_their_conversion(site, command):
    files = store_lookalikes(site, backup("b2", site.path("b2")))
    site.in_sync()
    assert site.stop() == 0
    encryption.configure(site, backup("b1", site.path("b1"), keep_days=30), backup("b2", site.path("b2")),
                         knarr={"legacy_plaintext": "allow"})
    if command:
        shutil.rmtree(site.path("data/viking"))
        site.knarr(*command.split())
    site.start()
    for name in "large", "foreign":
        site.knarr("mv", name, name + ".moved")
        files[name + ".moved"] = files.pop(name)
    site.write("own", "more", "--append")
    files["own"] += b"more"
    site.stop(signal.SIGKILL)
    site.start()
    serves(site, files)
    if command == "promote b1 --yes":
        until(lambda: "primary_verified" in site.logged(), "the primary is verified")
        if "repeat the command" in site.knarr("backup", "prune", "primary", "--yes"):
            site.knarr("backup", "prune", "primary", "--yes")
    has(site.knarr("key", "encrypt"), DONE)
    serves(site, files)
    site.knarr("verify", "--content")


@pytest.mark.slow
def test_a_version_that_only_seems_encrypted_needs_no_key_after_a_crash(site):
    site.configure([backup("b1", site.path("b1"), keep_days=30)])
    site.server_environment = {"KNARR_FAULT": "call=rename path=b1/default/resources/foreign do=kill-after"}
    site.start()
    site.run("put", "-", "foreign", stdin=FOREIGN + bytes(1 << 20))
    until(lambda: "fault: kill" in site.logged(), "the backup has the file, but has not recorded it")
    site.stop(signal.SIGKILL)
    site.server_environment = {}
    os.rename(site.path("b1"), site.path("away"))
    site.start()
    site.knarr("rm", "foreign")
    os.rename(site.path("away"), site.path("b1"))
    site.in_sync()
    has(site.knarr("key", "encrypt"), DONE)
    site.knarr("verify", "--content")


@pytest.mark.slow
@with_each_primary
def test_the_server_starts_if_its_only_file_seems_to_have_another_key(site):
    site.configure([backup("b1", site.path("b1")), FAR])
    site.start()
    Worker(site, backup=backup("far", site.path("far"), keep_days=30))
    site.knarr("put", "-", "foreign", "--wait", stdin=FOREIGN)
    has(site.knarr("key", "encrypt"), DONE)
    serves(site, {"foreign": FOREIGN})
    site.in_sync()
    site.knarr("verify", "--content")


@pytest.mark.slow
def test_an_encrypted_file_that_is_cut_to_the_size_of_its_content_is_not_served_as_plain(site):
    encryption.begin(site, knarr={"legacy_plaintext": "allow"})
    site.write("a", "x" * 500, "--wait")
    path = site.path("data/viking/default/resources/a")
    mtime_ns = os.stat(path).st_mtime_ns
    os.truncate(path, 500)
    os.utime(path, ns=(mtime_ns, mtime_ns))
    serves(site, {"a": b"x" * 500})


@pytest.mark.slow
@with_each_primary
@pytest.mark.parametrize("stays_on", [False, True], ids=["everywhere", "on one backup"])
def test_files_that_only_seem_encrypted_survive_the_decryption(site, stays_on):
    def turn_off(**settings):
        encryption.configure(site, backup("b1", site.path("b1"), keep_days=30, encryption={"enabled": False}), on=stays_on, knarr=settings)

    files = store_lookalikes(site)
    site.knarr("key", "encrypt")
    assert site.stop() == 0
    turn_off(legacy_plaintext="allow")
    site.start()
    site.write("plain", "x", "--wait")
    assert site.stop() == 0
    if not stays_on:  # too early, because some files are really encrypted
        turn_off()
        has(site.run("doctor").stdout.decode(), "knarr config apply --wait")
        turn_off(legacy_plaintext="allow")
    site.start()
    site.knarr("config", "apply", "--wait")
    assert [name for name in files if encryption.stored(site, "b1", name) != files[name]] == []
    assert site.stop() == 0
    turn_off()
    assert b"are encrypted" not in site.run("doctor").stdout
    site.start()
    serves(site, files)
    site.write("later", "x", "--wait")
    site.knarr("verify", "--content")
    site.knarr("status", "--check")
    site.knarr("drill")


@pytest.mark.slow
def test_a_bucket_that_never_had_versioning_gets_no_advice_about_its_versions(site):
    os.mkdir(site.path("service"))
    with contextlib.closing(Site(site.programs, site.path("service"))) as other:
        service = Endpoint(other)
        service.ask("PUT", "/" + service.bucket)
        site.configure([store(service)])
        site.start()
        site.write("a", SECRET, "--wait")
        assert "rclone" not in site.knarr("key", "encrypt")

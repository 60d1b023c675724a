"""The server's machine is lost, `knarr recover --location` fences it from another one, and the old machine returns."""

import contextlib
import os
import shutil
import signal
import subprocess

from services import free_ports
from support import backup, content_of, has, needs_private_mounts, needs_root, replace, tree, until
from support.encryption import SECRET, configure, finds_nothing
from support.new_machine import EU, other_machine, take_over, worker


def is_replaced(old):
    """Assert that the old server refuses changes. The new server marks all its backups, and the refusal may name any of
    them."""
    until(lambda: "server_replaced" in old.logged(), "the old server meets the backup")
    for words in ("write", "late", "--content", "x"), ("rm", "a"), ("mv", "a", "b"), ("mkdir", "d"):
        refusal = old.refused(*words)
        name = "nas" if "'nas'" in refusal else "eu"
        has(refusal, "this server takes no changes", "knarr recover --from " + name, "knarr backup accept " + name)


def test_a_workers_machine_serves_encrypted_and_redirected_files(old):
    """A worker's machine serves encrypted and redirected files, and the old server refuses changes, also after a restart."""
    configure(old, EU, backup("nas", old.path("nas")),
              agfs={"redirects": [{"type": "FileExtensionPolicy", "extensions": ["zip"], "target": ["eu"]}]})
    with other_machine(old) as new:
        with worker(old):
            old.start()
            for name in "a", "b.zip":
                old.write(name, SECRET, "--wait")
            old.in_sync()
            copy = content_of(new.conf)
            has(new.refused("recover", "--location", old.path("eu")), "a server still writes to")
            has(new.refused("recover", "--from", "eu", "--fence"), "a worker keeps 'eu'", "--location")
            assert content_of(new.conf) == copy
            old.stop(signal.SIGKILL)
            take_over(new, old.path("eu"))
            take_over(new, old.path("eu"))
            has(content_of(new.conf).decode(), '// "remote" is far', "$HOME/data", '"keep_days": 3')
            new.start()
            new.knarr("backup", "resume", "nas")
            assert [new.knarr("read", name) for name in ("a", "b.zip")] == [SECRET] * 2
            new.write("a", "new", "--wait")
            old.start()
            is_replaced(old)
            new.write("c", "new", "--wait")
            new.in_sync()
            new.knarr("verify", "--content")
            finds_nothing(old, "new/data", "eu", "nas")
    old.stop(signal.SIGKILL)
    os.rename(old.path("nas"), old.path("away"))
    old.start()
    is_replaced(old)
    assert old.knarr("read", "a") == SECRET
    has(old.knarr("status"), "this server takes no changes")
    old.knarr("status", "--check", code=1)


def test_a_woken_server_refuses_changes_before_the_new_server_starts_until_accept(old):
    old.configure([EU])
    with other_machine(old) as new, worker(old):
        server = old.start()
        old.write("a", "old", "--wait")
        server.send_signal(signal.SIGSTOP)
        take_over(new, old.path("eu"))
        server.send_signal(signal.SIGCONT)
        is_replaced(old)
        old.knarr("backup", "accept", "eu")
        old.write("a", "mine", "--wait")


@contextlib.contextmanager
def lost_with_a_disk(old):
    old.configure([backup("eu", old.path("eu"))])
    old.start()
    old.write("a", "old", "--wait")
    old.in_sync()
    old.knarr("backup", "pause", "eu")
    old.write("unsent", "old")
    assert old.stop() == 0
    with other_machine(old) as new:
        yield new
        new.start()
        new.write("a", "new", "--wait")
    old.start()
    old.knarr("backup", "resume", "eu")


def test_a_recovery_on_the_old_machine_brings_the_changes_of_both_servers(old):
    with lost_with_a_disk(old) as new:
        take_over(new, old.path("eu"))
    is_replaced(old)
    assert old.stop() == 0
    old.knarr("recover", "--from", "eu")
    old.start()
    old.write("later", "old", "--wait")
    old.in_sync()
    assert tree(old.path("eu/default/resources")) == {b"a": b"new", b"unsent": b"old", b"later": b"old"}


def test_a_server_without_the_fenced_backup_takes_changes_again(old):
    with lost_with_a_disk(old) as new:
        has(new.knarr("recover", "--from", "eu", "--fence"), "fences the old server")
    is_replaced(old)
    old.configure()
    old.knarr("config", "reload")
    old.write("a", "mine", "--wait")


def test_a_recovery_without_a_fence_or_the_fence_of_another_workspace_stops_no_change(old):
    with lost_with_a_disk(old) as new:
        new.knarr("recover")
    until(lambda: "knarr backup accept eu" in old.knarr("status"), "the backup is refused")
    old.write("a", "mine")
    marker = old.path("eu/.knarr-place")
    replace(marker, content_of(marker).decode() + "workspace another\npromoted 99\n")
    until(lambda: "belongs to the workspace" in old.knarr("status"), "the backup is foreign")
    old.write("a", "still mine")


def test_a_disk_fences_the_old_server_without_its_ov_conf_too(old):
    with lost_with_a_disk(old) as new:
        os.remove(new.conf)
        new.knarr("recover", "--location", old.path("eu"), "--dir", new.path("data"), "--port", str(free_ports(1)[0]))
    is_replaced(old)


def test_a_read_only_disk_gives_the_files_but_fails_because_it_fences_nothing(old):
    needs_private_mounts()
    with lost_with_a_disk(old) as new:
        subprocess.run(["mount", "--bind", "-o", "ro", old.path("eu"), old.path("eu")], check=True)
        try:
            done = new.run("recover", "--location", old.path("eu"))
        finally:
            subprocess.run(["umount", old.path("eu")], check=True)
        assert done.returncode == 1, done.stderr
        has(done.stderr.decode(), "the old server is not fenced", "repeat the command")
        has(done.stdout.decode(), "Start the server")


def test_a_workers_backup_is_not_mixed_into_the_files_of_another_server(old):
    """The other machine has a server of its own, whose worker happens to have the same name."""
    old.configure([EU])
    with other_machine(old) as new:
        with worker(old):
            old.start()
            old.write("a", "old", "--wait")
            assert old.stop() == 0
        new.start()
        new.write("b", "mine")
        assert new.stop() == 0
        before = content_of(new.conf)
        has(new.refused("recover", "--location", old.path("eu")), "has other files")
        assert content_of(new.conf) == before


def test_root_recovers_for_the_workers_user(old):
    needs_root()
    old.configure([EU])
    with worker(old):
        old.start()
        old.write("a", "old", "--wait")
        assert old.stop() == 0
    shutil.rmtree(old.path("data"))
    subprocess.run(["chown", "-R", "65534:65534", old.path("eu")], check=True)
    old.configure([EU], knarr={"worker_endpoint": "tcp://127.0.0.1:%d" % free_ports(1)[0], "worker_curve_dir": old.path("etc/workers")})
    os.mkdir(old.path("data"))
    os.chown(old.path("data"), 65534, 65534)
    os.chown(old.conf, 0, 65534)
    os.chmod(old.conf, 0o640)
    take_over(old, old.path("eu"))
    assert os.stat(old.conf).st_mode & 0o777 == 0o640
    old.run_as_nobody()
    old.start()
    old.write("a", " and new", "--append", "--wait")
    assert content_of(old.path("eu/default/resources/a")) == b"old and new"

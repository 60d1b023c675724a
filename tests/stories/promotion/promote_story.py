"""A planned promotion: a backup becomes the primary beside a running server, and no file moves."""

import os
import shutil
import signal
import subprocess

import pytest

from support import backup, content_of, encryption, has, needs_private_mounts, replace, tree, until
from support.disks import Hanging
from support.former_primary import promote_and_stop
from support.promotion import FILES, backups, begin, fill, inodes, is_healthy, serves_files, stored, two_backups
from support.redirects import extensions, rule
from support.s3_endpoint import Endpoint


def there_and_back(site):
    before, pid = inodes(site, "data/viking", "new", "usb"), site.servers[-1].pid
    has(site.knarr("promote", "new", "--yes"), "The primary is now at " + site.path("new"))
    assert backups(site) == ["usb", "former-primary"]
    serves_files(site)
    site.write("later", "x", "--wait")
    site.knarr("write", "a", "--content", "+", "--mode", "append")
    site.knarr("put", "-", "a", stdin=FILES["a"])
    site.knarr("rm", "later")
    is_healthy(site)
    assert [inode for name, inode in zip(list(FILES) * 3, before) if name != "a"] == \
        [inode for name, inode in zip(list(FILES) * 3, inodes(site, "data/viking", "new", "usb")) if name != "a"]
    assert site.status("former-primary")["keep_days"] == 7
    assert site.logged().count("backup_filled backup=usb") == 1, "the other backup goes on from its cursor"
    assert site.logged().count(" scanned ") == 1, "only the first start scans the primary"

    site.knarr("promote", "former-primary", "--yes")
    assert "primary_dir" not in content_of(site.conf).decode()
    site.write("back", "y", "--wait")
    serves_files(site)
    is_healthy(site)
    assert tree(site.path("new")).keys() == tree(site.path("data/viking")).keys()
    assert site.servers[-1].poll() is None, "the server with the pid %d" % pid
    site.knarr("drill", "former-primary")


@pytest.mark.slow
def test_a_backup_becomes_the_primary_and_the_way_back_is_the_same_command(site):
    begin(site)
    there_and_back(site)


@pytest.mark.slow
def test_an_encrypted_backup_becomes_the_primary(site):
    encryption.begin(site, *two_backups(site))
    fill(site)
    there_and_back(site)


def test_without_yes_the_command_only_says_what_would_change(site):
    begin(site)
    before = content_of(site.conf)
    done = site.run("promote", "new")
    has(done.stdout.decode(), "'new' at %s becomes the primary" % site.path("new"), "'former-primary'")
    has(done.stderr.decode(), "add --yes")
    assert (done.returncode, content_of(site.conf)) == (1, before)


def test_the_old_ov_conf_does_not_start(site):
    begin(site)
    old = content_of(site.conf).decode()
    site.knarr("promote", "new", "--yes", "--old-name", "attic")
    assert site.stop() == 0
    site.write_conf(old)
    done = site.run(name="knarrd")
    assert done.returncode == 1
    has(done.stderr.decode(), "these are the files of backup 'attic'")


def test_the_workspace_can_follow_the_primary(site):
    """The steps of docs/users/recipes.md."""
    begin(site)
    site.knarr("promote", "new", "--yes")
    site.knarr("backup", "remove", "former-primary")
    assert site.stop() == 0
    shutil.copytree(site.path("data/.knarr"), site.path("workspace/.knarr"), ignore=shutil.ignore_patterns("*.sock*"))
    site.knarr("config", "set", "storage.workspace", site.path("workspace"))
    shutil.rmtree(site.path("data"))
    site.start()
    serves_files(site)
    is_healthy(site)


def rot(path):
    """Change a file, and keep its size and time."""
    found = os.stat(path)
    with open(path, "r+b") as file:
        file.write(b"?")
    os.utime(path, ns=(found.st_atime_ns, found.st_mtime_ns))


def test_a_rotten_copy_is_repaired_first(site):
    begin(site)
    rot(stored(site, "new", "a"))
    site.knarr("promote", "new", "--yes")
    assert content_of(stored(site, "new", "a")) == FILES["a"]


def swap_directories(site):
    """Put the new primary where the checker expects it, without its old versions."""
    os.rename(site.path("data/viking"), site.path("former"))
    os.rename(site.path("new"), site.path("data/viking"))
    for name in ".knarr-prior", ".knarr-manifest":
        shutil.rmtree(site.path("data/viking", name), ignore_errors=True)


@pytest.mark.slow
def test_no_write_of_a_running_client_is_lost(site):
    site.configure(two_backups(site))
    site.start()
    clients = site.workload()
    until(lambda: os.path.exists(site.path("history")) and os.path.getsize(site.path("history")) > 10000, "the clients write")
    site.knarr("promote", "new", "--yes")
    size = os.path.getsize(site.path("history"))
    until(lambda: os.path.getsize(site.path("history")) > size + 10000, "the clients go on")
    site.check_history(clients, lambda: swap_directories(site), backup="former")


def test_redirected_files_stay_readable(site):
    site.configure([*two_backups(site), backup("cold", site.path("cold"))], agfs={"redirects": [rule(extensions("zip"), "cold")]})
    site.start()
    fill(site)
    site.write("released.zip", "one", "--wait")
    has(site.refused("promote", "cold", "--yes"), "a rule redirects files to 'cold'")
    site.knarr("backup", "pause", "cold")
    site.write("unsent.zip", "two")
    has(site.refused("promote", "new", "--yes"), "unsent.zip waits for a target")
    site.knarr("backup", "resume", "cold")
    site.knarr("promote", "new", "--yes")
    assert [site.knarr("cat", name) for name in ("released.zip", "unsent.zip")] == ["one", "two"]
    is_healthy(site)


def test_a_redirected_file_that_is_overwritten_before_the_comparison_leaves_the_former_primary(site):
    """The story puts the file back, as if the promotion had come just before its release. The new version is not released either."""
    site.configure([backup("new", site.path("new")), backup("cold", site.path("cold"))],
                   agfs={"redirects": [rule(extensions("zip"), "cold")]})
    site.start()
    site.write("a.zip", "one")
    until(lambda: not os.path.exists(stored(site, "data/viking", "a.zip")), "the file has left the primary")
    promote_and_stop(site, "new")
    shutil.copy2(stored(site, "cold", "a.zip"), stored(site, "data/viking", "a.zip"))
    os.rename(site.path("data/viking"), site.path("drawer"))
    site.start()
    site.knarr("backup", "pause", "cold")
    site.write("a.zip", "two")
    site.knarr("backup", "pause", "former-primary")
    os.rename(site.path("drawer"), site.path("data/viking"))
    site.knarr("backup", "resume", "former-primary")
    site.knarr("wait", "--on", "former-primary")
    assert not os.path.exists(stored(site, "data/viking", "a.zip"))


def test_a_file_that_only_the_primary_has_prevents_the_promotion(site):
    site.configure([backup("cold", site.path("cold"))])
    site.start()
    site.write("old.zip", "only on the primary", "--wait")
    site.configure([backup("cold", site.path("cold")), backup("new", site.path("new"))],
                   agfs={"redirects": [rule(extensions("zip"), "cold")]})
    site.knarr("config", "reload")
    has(site.refused("promote", "new", "--yes"), "old.zip", "knarr config apply --wait")
    site.knarr("config", "apply", "--wait")
    site.knarr("promote", "new", "--yes")
    assert site.knarr("cat", "old.zip") == "only on the primary"


def test_a_removed_rule_prevents_the_promotion_until_a_config_apply(site):
    """The backup is filled while a rule keeps the file from it."""
    def reload(*items, **more):
        site.configure([backup("cold", site.path("cold")), *items], **more)
        site.knarr("config", "reload")
        site.in_sync()

    site.configure([backup("cold", site.path("cold"))])
    site.start()
    site.write("a.zip", "one")
    reload(*two_backups(site), agfs={"redirects": [rule(extensions("zip"), "cold")]})
    reload(*two_backups(site))
    has(site.refused("promote", "new", "--yes"), "knarr config apply --wait")
    site.knarr("config", "apply", "--wait")
    site.knarr("promote", "new", "--yes")
    assert site.knarr("cat", "a.zip") == "one"
    is_healthy(site)


def test_unfinished_s3_uploads_are_counted_and_end(site):
    service = Endpoint(site)
    assert service.ask("PUT", "/films")[0] == 200
    upload = service.ask("POST", "/films/long", "uploads=")[2].split(b"<UploadId>")[1].split(b"<")[0].decode()
    assert service.ask("PUT", "/films/long", "partNumber=1&uploadId=" + upload, body=b"part")[0] == 200
    has(site.knarr("promote", "b1", "--yes"), "1 unfinished S3 upload will end")
    is_healthy(site)
    assert not os.path.exists(site.path("data/viking/default/buckets/.uploads"))


def test_unfinished_s3_uploads_are_counted_while_the_backup_is_being_filled(site):
    service = Endpoint(site)
    assert service.ask("PUT", "/films")[0] == 200
    assert service.ask("POST", "/films/long", "uploads=")[0] == 200
    site.knarr("put", "-", "large", "--wait", stdin=os.urandom(2 << 20))
    site.knarr("backup", "limit", "b1", "1K")
    site.knarr("backup", "pause", "b1")
    shutil.rmtree(site.path("b1"))
    os.mkdir(site.path("b1"))
    site.knarr("backup", "accept", "b1")
    until(lambda: site.status()["state"] == "filling", "the backup is being filled again")
    has(site.run("promote", "b1").stdout.decode(), "1 unfinished S3 upload will end")
    assert site.status()["state"] == "filling"


def test_each_refusal_changes_nothing_and_names_a_way(site):
    def refused(*parts, name="new", more=()):
        before = content_of(site.conf), content_of(site.path("new/.knarr-place")).split(b"\nseq")[0]
        has(site.refused("promote", name, "--yes", *more), *parts)
        assert (content_of(site.conf), content_of(site.path("new/.knarr-place")).split(b"\nseq")[0]) == before

    def reload(**more):
        site.configure(two_backups(site, **more))
        site.knarr("config", "reload")

    begin(site)
    refused("there is no backup 'old'", name="old")
    refused("there is a backup 'usb' already", more=("--old-name", "usb"))
    has(site.refused("promote", "new", "--consistent", code=2), "is for a lost primary")
    os.mkdir(site.path("new/photos"))
    refused("photos", "Move them away")
    os.rmdir(site.path("new/photos"))
    for place, advice in ("new", "knarr backup prune new"), ("data/viking", "knarr verify --adopt"):
        with open(stored(site, place, "planted"), "w"):
            refused(advice)
        os.unlink(stored(site, place, "planted"))
        site.knarr("verify")
    site.knarr("backup", "pause", "new")
    refused("knarr backup resume new")
    site.knarr("backup", "resume", "new")
    site.configure(two_backups(site), knarr={"max_lag_s": 9})
    refused("ov.conf has another change", "knarr config reload")
    for setting, value in ("away_days", 3), ("history", False), ("excludes", [extensions("tmp")]):
        reload(**{setting: value})
        refused("knarr config unset backup.new." + setting)
    reload()
    assert site.stop() == 0
    refused("are intact", "Start the server")


def start_and_freeze(site):
    """Return the command, stopped between its last check and the server's stop."""
    command = site.start_client("promote", "new", "--yes", KNARR_FAULT="call=point:promotion_verified do=freeze")
    os.waitid(os.P_PID, command.pid, os.WSTOPPED | os.WNOWAIT)
    return command


def test_another_backup_that_hangs_is_left_behind(site):
    needs_private_mounts()
    with Hanging(site) as far:
        site.configure([backup("new", site.path("new")), backup("far", site.path("disk/far"), keep_days=0)])
        server = site.start()
        fill(site)
        command = start_and_freeze(site)
        far.hang()
        site.write("stuck", "x")
        command.send_signal(signal.SIGCONT)
        has(command.communicate()[0].decode(), "The primary is now at")
        assert (command.returncode, server.poll()) == (0, None)
        has(site.logged(), "left_behind backup=far")
        far.answer()
        is_healthy(site)
        assert site.stop() == 0


def test_an_old_primary_that_takes_no_write_is_found_before_any_change(site):
    needs_private_mounts()
    os.mkdir(site.path("old"))
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=8m", "none", site.path("old")], check=True)
    try:
        begin(site, knarr={"primary_dir": site.path("old/files")})
        subprocess.run("cat /dev/zero >old/filler", shell=True, cwd=site.directory, capture_output=True)
        has(site.refused("promote", "new", "--yes"), "the old primary must take one last write", "remove a file")
        os.unlink(site.path("old/filler"))

        command = start_and_freeze(site)  # with its reserve, the disk would take the write
        subprocess.run("rm old/files/.knarr-reserve.*; cat /dev/zero >old/filler", shell=True, cwd=site.directory, capture_output=True)
        command.send_signal(signal.SIGCONT)
        has(command.communicate()[1].decode(), "nothing was changed")
        os.unlink(site.path("old/filler"))
        has(site.logged(), "not_promoted")
        assert backups(site) == ["usb", "new"]
    finally:
        subprocess.run(["umount", "-l", site.path("old")], check=True)


def test_an_old_record_does_not_stand_in_for_the_promotion_of_another_disk(site):
    """Nobody has repeated the command that was killed, because the server has finished alone."""
    begin(site)
    site.knarr("promote", "new", "--yes")
    has(site.refused("promote", "new", "--yes"), "there is no backup 'new', and the primary is at")
    replace(site.path("data/.knarr/promoted"), "knarr promote new --yes\nnew\nformer-primary\n%s\n" % site.path("new"))
    site.knarr("backup", "add", "new", site.path("third"))
    has(site.knarr("promote", "new", "--yes", "--old-name", "second"), "The primary is now at " + site.path("third"))


def test_the_server_goes_on_as_before_if_the_command_dies(site):
    """The command dies after the server has stopped."""
    begin(site)
    site.stop()
    site.server_environment["KNARR_FAULT"] = "call=point:promotion_caught_up do=freeze"
    server = site.start()
    command = site.start_client("promote", "new", "--yes")
    os.waitid(os.P_PID, server.pid, os.WSTOPPED | os.WNOWAIT)
    command.kill()
    server.send_signal(signal.SIGCONT)
    until(lambda: site.logged().count("replayed") == 3, "the server is back")
    has(site.logged(), "the command has not changed ov.conf")
    assert backups(site) == ["usb", "new"]


def killed_at(site, step):
    site.server_environment["KNARR_FAULT"] = "call=point:promotion_%s do=kill" % step
    begin(site)
    has(site.knarr("promote", "new", "--yes"), "The primary is now at")
    site.stop()
    site.server_environment.clear()
    site.start()
    assert backups(site) == ["usb", "former-primary"]
    serves_files(site)
    is_healthy(site)


def test_the_command_finishes_for_a_server_that_dies_after_the_fence(site):
    killed_at(site, "fenced")


def test_the_same_command_finishes_after_both_were_killed(site):
    site.server_environment["KNARR_FAULT"] = "call=point:promotion_recorded do=kill"
    begin(site)
    os.environ["KNARR_FAULT"] = "call=point:promotion_committed do=kill"
    try:
        site.refused("promote", "new", "--yes")
    finally:
        del os.environ["KNARR_FAULT"]
    site.stop()
    site.server_environment.clear()
    has(site.run(name="knarrd").stderr.decode(), "a promotion was interrupted", "knarr promote new --yes")
    has(site.refused("recover"), "knarr promote new --yes")
    has(site.knarr("promote", "new", "--yes"), "The primary is now at")
    site.start()
    serves_files(site)
    is_healthy(site)

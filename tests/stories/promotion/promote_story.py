#!/usr/bin/python3
"""A planned promotion: a backup becomes the primary beside a running server, and no file moves."""

import json
import os
import re
import shutil
import signal
import subprocess
import time

import paths  # noqa: F401
import encryption_story
from hung_story import Hanging
from redirect_story import extensions, rule
from s3_endpoint import Endpoint
from support import backup, content_of, has, main, needs_private_mounts, replace, same, tree, until

FILES = {"a": b"first", "dir/b": b"second", "dir/large": os.urandom(2 << 20), "empty": b""}


def two_backups(site, **more):
    return [backup("usb", site.path("usb")), backup("new", site.path("new"), keep_days=7, **more)]


def fill(site):
    for name, content in FILES.items():
        site.knarr("put", "-", name, stdin=content)
    site.knarr("mkdir", "hollow")
    site.in_sync()


def begin(site, **more):
    site.configure(two_backups(site), **more)
    site.start()
    fill(site)


def stored(site, place, name=""):
    return site.path(place, "default/resources", name)


def inodes(site, *places):
    return [os.stat(stored(site, place, name)).st_ino for place in places for name in FILES]


def backups(site):
    return [item["name"] for item in json.loads(site.knarr("status", "--json"))["backups"]]


def serves_files(site):
    for name, content in FILES.items():
        same(site.run("cat", name).stdout == content, True, name)


def is_healthy(site):
    site.in_sync()
    site.knarr("verify", "--content")
    until(lambda: site.run("status", "--check").returncode == 0, "the check passes")


def there_and_back(site):
    before, pid = inodes(site, "data/viking", "new", "usb"), site.servers[-1].pid
    has(site.knarr("promote", "new", "--yes"), "The primary is now at " + site.path("new"))
    same(backups(site), ["usb", "former-primary"])
    serves_files(site)
    site.write("later", "x", "--wait")
    site.knarr("write", "a", "--content", "+", "--mode", "append")
    site.knarr("put", "-", "a", stdin=FILES["a"])
    site.knarr("rm", "later")
    is_healthy(site)
    same([inode for name, inode in zip(list(FILES) * 3, before) if name != "a"],
         [inode for name, inode in zip(list(FILES) * 3, inodes(site, "data/viking", "new", "usb")) if name != "a"])
    same(site.status("former-primary")["keep_days"], 7)
    same(site.logged().count("backup_filled backup=usb"), 1, "the other backup goes on from its cursor")
    same(site.logged().count(" scanned "), 1, "only the first start scans the primary")

    site.knarr("promote", "former-primary", "--yes")
    assert "primary_dir" not in content_of(site.conf).decode()
    site.write("back", "y", "--wait")
    serves_files(site)
    is_healthy(site)
    same(tree(site.path("new")).keys(), tree(site.path("data/viking")).keys())
    same(site.servers[-1].poll(), None, "the server with the pid %d" % pid)
    site.knarr("drill", "former-primary")


def plain(site):
    begin(site)
    there_and_back(site)


def encrypted(site):
    encryption_story.begin(site, *two_backups(site))
    fill(site)
    there_and_back(site)


def preview(site):
    begin(site)
    before = content_of(site.conf)
    done = site.run("promote", "new")
    has(done.stdout.decode(), "'new' at %s becomes the primary" % site.path("new"), "'former-primary'")
    has(done.stderr.decode(), "add --yes")
    same((done.returncode, content_of(site.conf)), (1, before))


def versions(site):
    """The other backup keeps versions for a year, but is new."""
    site.configure([backup("new", site.path("new"), keep_days=7)])
    site.start()
    site.write("a", "old", "--wait")
    site.in_sync()
    changed = time.strftime("%F %T")
    site.write("a", "new", "--wait")
    has(site.knarr("promote", "new", code=1), "can no longer be restored", "No other backup has versions")
    site.knarr("backup", "add", "usb", site.path("usb"), "--keep-days", "365")
    site.in_sync()
    reach = until(lambda: re.search(r"'usb' can restore files as far back as (.*)\.", site.knarr("promote", "new", code=1)), "usb has a point")
    assert changed <= reach[1] <= time.strftime("%F %T"), (changed, reach[1])
    has(site.knarr("promote", "new", "--yes"), "knarr backup prune primary")
    assert "prune" not in site.knarr("promote", "usb", "--yes", "--old-name", "attic")


def old_settings(site):
    begin(site)
    old = content_of(site.conf).decode()
    site.knarr("promote", "new", "--yes", "--old-name", "attic")
    same(site.stop(), 0)
    site.write_conf(old)
    done = site.run(name="knarrd")
    same(done.returncode, 1)
    has(done.stderr.decode(), "these are the files of backup 'attic'")


def old_disk(site):
    """The steps of docs/users/promotion.md."""
    begin(site)
    site.knarr("promote", "new", "--yes")
    site.knarr("backup", "remove", "former-primary")
    same(site.stop(), 0)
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


def rotten_copy(site):
    begin(site)
    rot(stored(site, "new", "a"))
    site.knarr("promote", "new", "--yes")
    same(content_of(stored(site, "new", "a")), FILES["a"])


def swap_directories(site):
    """Put the new primary where the checker expects it, without its old versions."""
    os.rename(site.path("data/viking"), site.path("former"))
    os.rename(site.path("new"), site.path("data/viking"))
    for name in ".knarr-prior", ".knarr-manifest":
        shutil.rmtree(site.path("data/viking", name), ignore_errors=True)


def beside_clients(site):
    site.configure(two_backups(site))
    site.start()
    clients = site.workload()
    until(lambda: os.path.exists(site.path("history")) and os.path.getsize(site.path("history")) > 10000, "the clients write")
    site.knarr("promote", "new", "--yes")
    size = os.path.getsize(site.path("history"))
    until(lambda: os.path.getsize(site.path("history")) > size + 10000, "the clients go on")
    site.check_history(clients, lambda: swap_directories(site), backup="former")


def redirects(site):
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
    same([site.knarr("cat", name) for name in ("released.zip", "unsent.zip")], ["one", "two"])
    is_healthy(site)


def unapplied_rule(site):
    site.configure([backup("cold", site.path("cold"))])
    site.start()
    site.write("old.zip", "only on the primary", "--wait")
    site.configure([backup("cold", site.path("cold")), backup("new", site.path("new"))],
                   agfs={"redirects": [rule(extensions("zip"), "cold")]})
    site.knarr("config", "reload")
    has(site.refused("promote", "new", "--yes"), "old.zip", "knarr config apply --wait")
    site.knarr("config", "apply", "--wait")
    site.knarr("promote", "new", "--yes")
    same(site.knarr("cat", "old.zip"), "only on the primary")


def removed_rule(site):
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
    same(site.knarr("cat", "a.zip"), "one")
    is_healthy(site)


def uploads(site):
    service = Endpoint(site)
    same(service.ask("PUT", "/films")[0], 200)
    upload = service.ask("POST", "/films/long", "uploads=")[2].split(b"<UploadId>")[1].split(b"<")[0].decode()
    same(service.ask("PUT", "/films/long", "partNumber=1&uploadId=" + upload, body=b"part")[0], 200)
    has(site.knarr("promote", "b1", "--yes"), "1 unfinished S3 upload will end")
    is_healthy(site)
    assert not os.path.exists(site.path("data/viking/default/buckets/.uploads"))


def refusals(site):
    def refused(*parts, name="new", more=()):
        before = content_of(site.conf), content_of(site.path("new/.knarr-place")).split(b"\nseq")[0]
        has(site.refused("promote", name, "--yes", *more), *parts)
        same((content_of(site.conf), content_of(site.path("new/.knarr-place")).split(b"\nseq")[0]), before)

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
    same(site.stop(), 0)
    refused("are intact", "Start the server")


def start_and_freeze(site):
    """Return the command, stopped between its last check and the server's stop."""
    command = site.start_client("promote", "new", "--yes", KNARR_FAULT="call=point:promotion_verified do=freeze")
    os.waitid(os.P_PID, command.pid, os.WSTOPPED | os.WNOWAIT)
    return command


def hanging_neighbour(site):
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
        same((command.returncode, server.poll()), (0, None))
        has(site.logged(), "left_behind backup=far")
        far.answer()
        is_healthy(site)
        same(site.stop(), 0)


def failing_primary(site):
    needs_private_mounts()
    os.mkdir(site.path("old"))
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=8m", "none", site.path("old")], check=True)
    try:
        begin(site, knarr={"primary_dir": site.path("old/files")})
        subprocess.run("cat /dev/zero >old/filler", shell=True, cwd=site.directory, capture_output=True)
        has(site.refused("promote", "new", "--yes"), "the old primary must take one last write", "remove a file")
        os.unlink(site.path("old/filler"))

        command = start_and_freeze(site)
        subprocess.run("cat /dev/zero >old/filler", shell=True, cwd=site.directory, capture_output=True)
        command.send_signal(signal.SIGCONT)
        has(command.communicate()[1].decode(), "nothing was changed")
        os.unlink(site.path("old/filler"))
        has(site.logged(), "not_promoted")
        same(backups(site), ["usb", "new"])
    finally:
        subprocess.run(["umount", "-l", site.path("old")], check=True)


def name_used_again(site):
    """Nobody has repeated the command that was killed, because the server has finished alone."""
    begin(site)
    site.knarr("promote", "new", "--yes")
    has(site.refused("promote", "new", "--yes"), "there is no backup 'new', and the primary is at")
    replace(site.path("data/.knarr/promoted"), "knarr promote new --yes\nnew\nformer-primary\n%s\n" % site.path("new"))
    site.knarr("backup", "add", "new", site.path("third"))
    has(site.knarr("promote", "new", "--yes", "--old-name", "second"), "The primary is now at " + site.path("third"))


def absent_command(site):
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
    same(backups(site), ["usb", "new"])


def killed_at(step):
    def story(site):
        site.server_environment["KNARR_FAULT"] = "call=point:promotion_%s do=kill" % step
        begin(site)
        has(site.knarr("promote", "new", "--yes"), "The primary is now at")
        site.stop()
        site.server_environment.clear()
        site.start()
        same(backups(site), ["usb", "former-primary"])
        serves_files(site)
        is_healthy(site)
    return story


def both_killed(site):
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


if __name__ == "__main__":
    main([("a backup becomes the primary, and the way back is the same command", plain),
          ("the same with encryption", encrypted),
          ("without --yes, the command only says what would change", preview),
          ("the preview says how far back the other backups reach", versions),
          ("the old ov.conf does not start", old_settings),
          ("the workspace can follow the primary", old_disk),
          ("a rotten copy is repaired first", rotten_copy),
          ("no write of a running client is lost", beside_clients),
          ("redirected files stay readable", redirects),
          ("a file that only the primary has prevents the promotion", unapplied_rule),
          ("so does a rule that has been removed, until a config apply", removed_rule),
          ("unfinished S3 uploads are counted, and end", uploads),
          ("each refusal changes nothing, and names a way", refusals),
          ("another backup that hangs is left behind", hanging_neighbour),
          ("an old primary that takes no write is found before any change", failing_primary),
          ("an old record does not stand in for the promotion of another disk", name_used_again),
          ("the server goes on as before if the command dies", absent_command),
          ("the command finishes for a server that dies after the fence", killed_at("fenced")),
          ("the same command finishes after both were killed", both_killed)])

"""The server's site is lost, and `knarr promote --location` takes over on a machine that has only a backup and the key."""

import contextlib
import json
import os
import re
import shlex
import shutil
import signal
import subprocess

from support import backup, content_of, has, needs_root, replace, terminate_or_kill, until
from support.new_machine import Region, burn, configure, copy_key, everything
from support.promotion import FILES, fill, inodes, is_healthy, serves_files, stored

EU, US = {"name": "eu", "backend": "remote"}, {"name": "us", "backend": "remote"}


@contextlib.contextmanager
def worker(old, name="eu"):
    conf = old.path(name + ".conf")
    replace(conf, json.dumps({"server": "ipc://" + old.path("machine/data/.knarr/workers.sock"),
                              "backup": backup(name, old.path(name), keep_days=3)}))
    process = subprocess.Popen([os.path.join(old.programs, "knarr-worker"), "--config", conf], stdout=old.log, stderr=old.log)
    try:
        yield
    finally:
        terminate_or_kill(process)


@contextlib.contextmanager
def after_a_fire(old, *others, **more):
    configure(old, backup("eu", old.path("eu")), *others, **more)
    old.start()
    fill(old)
    with contextlib.closing(Region(old, "eu")) as region:
        burn(old)
        yield region


def follow(site, refusal):
    """Run the command at the end of a refusal."""
    site.knarr(*shlex.split(re.search(r"run: knarr (.*)", refusal)[1]))


def test_a_workers_directory_becomes_the_primary_and_the_worker_stops_the_old_server(old):
    configure(old, backup("usb", old.path("machine/usb")), EU, US, encrypts=True)
    with worker(old):
        with worker(old, "us"):
            old.start()
            old.write("gone", "an earlier version", "--wait")
            old.knarr("rm", "gone")
            fill(old)
        with contextlib.closing(Region(old, "eu")) as region:
            before = inodes(old, "eu")
            old.stop(signal.SIGKILL)
            os.rename(old.path("machine"), old.path("cut-off"))
            has(region.refused(*region.command, "--yes"), "'usb' was not seen", "add --without usb --without us\n")
            region.is_untouched()
            has(region.knarr(*region.command, "--yes", "--without", "usb", "--without", "us"), "the primary has 4 files",
                "knarr backup remove usb --force", "Your files now have no backup", "Start the server")
            for name in "usb", "us":
                region.knarr("backup", "remove", name, "--force")
            region.has_key_copy = False
            region.start()
            assert inodes(old, "eu") == before
            serves_files(region)
            region.knarr("restore", "gone")
            assert region.knarr("cat", "gone") == "an earlier version"
            region.write("a", "from the region")
            assert "key_not_copied" not in region.knarr("status")

            os.rename(old.path("cut-off"), old.path("machine"))
            old.start()
            until(lambda: "server_replaced" in old.logged(), "the old server meets the worker")
            has(old.refused("write", "a", "--content", "stale"), "this server takes no changes")
            assert region.knarr("cat", "a") == "from the region"
            region.knarr("backup", "add", "disk", region.path("disk"))
            is_healthy(region)


def test_the_other_backups_go_on_and_a_watched_folder_destroys_nothing(old):
    os.mkdir(old.path("photos"))
    replace(old.path("photos/1.jpg"), "photo")
    folders = [{"path": old.path("photos"), "uri": "viking://resources/photos"}]
    with after_a_fire(old, backup("nas", old.path("nas")), knarr={"folders": folders}) as region:
        replace(old.path("photos/1.jpg"), "")
        said = region.knarr(*region.command, "eu", "--yes")
        has(said, "knarr restore " + old.path("photos"))
        assert "paused" not in said and "prune" not in said, said
        region.start()
        region.write("later", "x", "--wait")
        assert content_of(stored(old, "nas", "later")) == b"x"
        until(lambda: "folder_differs" in region.knarr("status"), "the empty file does not replace the photo")
        assert region.knarr("cat", "photos/1.jpg") == "photo"


def test_without_yes_nothing_is_written(old):
    with after_a_fire(old, backup("nas", old.path("nas"))) as region:
        before = everything(old.path("eu"))
        done = region.run(*region.command)
        has(done.stdout.decode(), "'eu' at %s becomes the primary" % old.path("eu"))
        has(done.stderr.decode(), "add --yes")
        assert (done.returncode, everything(old.path("eu"))) == (1, before)
        region.is_untouched()


def test_a_refusal_comes_before_ov_conf_is_written(old):
    with after_a_fire(old, backup("cold", old.path("cold")),
                      agfs={"redirects": [{"type": "FileExtensionPolicy", "extensions": ["zip"], "target": ["cold"]}]}) as region:
        has(region.refused(*region.command, "cold", "--yes"), "has the backup 'eu', not 'cold'")
        has(region.refused(*region.command, "--yes", "--without", "warm"), "'warm' is none")
        has(region.refused(*region.command, "--yes", "--location", old.path("cold")), "a rule redirects", "knarr recover --location")
        shutil.rmtree(old.path("eu/.knarr-manifest"))
        has(region.refused(*region.command, "--yes"), "no list of its files", "knarr recover --location")
        has(region.refused("promote", "eu", code=2), "with --location")
        has(region.refused("promote", code=2), "NAME")
        has(region.refused("promote", "eu", "--key", "x", code=2), "needs --location")
        region.refused(*region.command, "--at", "1h", code=2)
        region.is_untouched()


def test_a_refusal_that_asks_for_a_setting_leads_to_the_goal(old):
    with after_a_fire(old, sync_type="sync", write_ack_count=1) as region:
        has(region.knarr(*region.command, code=1), "will ask you to change a setting: write_ack_count")
        region.is_untouched()
        before = everything(old.path("eu"))
        for setting in "write_ack_count", "sync_type":
            refusal = region.refused(*region.command, "--yes")
            has(refusal, setting)
            follow(region, refusal)
        assert everything(old.path("eu")) == before
        region.knarr(*region.command, "--yes")
        region.start()
        serves_files(region)


def test_no_catalog_that_is_in_use_is_replaced(old):
    """Only ov.conf is lost, or another server has the workspace."""
    configure(old, backup("eu", old.path("eu")))
    old.start()
    fill(old)
    with contextlib.closing(Region(old, "eu")) as region:
        has(region.refused(*region.command, "--yes"), "a server still writes to")
        assert old.stop() == 0
        has(region.refused(*region.command[:-2], "--yes"), "are intact", "--dir")
        region.is_untouched()
        region.configure([])
        region.start()
        assert region.stop() == 0
        os.remove(region.conf)
        has(region.refused(*region.command, "--yes"), "belongs to another server")


def test_the_same_command_goes_on_after_a_kill(old):
    with after_a_fire(old, backup("nas", old.path("nas")), encrypts=True) as region:
        for step in ("write path=ov.conf", "point:promotion_set_up", "point:promotion_recorded", "point:promotion_fenced",
                     "point:recovery_committed", "point:promotion_configured", "point:promotion_ended"):
            done = region.run(*region.command, "--yes", env={**region.environment(), "KNARR_FAULT": "call=%s do=kill" % step})
            has(done.stderr.decode(), "fault: kill")
            if step == "point:promotion_fenced":
                has(region.refused(*region.command, "--yes", "--location", old.path("nas")), "knarr promote eu --yes")
        has(region.knarr(*region.command, "--yes"), "The primary is now at", "Start the server")
        region.start()
        serves_files(region)
        is_healthy(region)
        has(region.refused(*region.command, "--yes"), "is the primary already")


def test_root_gives_the_workers_directory_to_the_servers_user(old):
    needs_root()
    configure(old, EU)
    with worker(old):
        old.start()
        fill(old)
        with contextlib.closing(Region(old, "eu")) as region:
            burn(old)
            os.mkdir(region.path("data"))
            os.chown(region.path("data"), 65534, 65534)
            subprocess.run(["chown", "-R", "65533", old.path("eu")], check=True)
            has(region.refused(*region.command), "cannot stop the old server")
            has(region.knarr(*region.command, "--yes"), "belongs to the user nobody now")
            region.run_as_nobody()
            region.start()
            serves_files(region)
            region.write("dir/later", "x")


def test_a_kit_with_the_primarys_directory_serves_a_drill_a_recovery_and_a_promotion(old):
    """After a promotion, the kit names the primary's directory, and the usual one has a backup."""
    configure(old, backup("usb", old.path("usb")), backup("new", old.path("new")))
    old.start()
    fill(old)
    old.knarr("promote", "new", "--yes")
    old.in_sync()
    key = copy_key(old)
    until(lambda: "kit" not in json.loads(old.knarr("drill", "--key", key, "--json"))["notes"], "the kits have the new settings")
    assert old.stop() == 0
    for lost, primary in (["machine/data/.knarr", "new/default"], "new"), (["machine/data/.knarr", "new"], "new"):
        for path in lost:
            shutil.rmtree(old.path(path))
        os.remove(old.conf)
        has(old.knarr("recover", "--location", old.path("usb"), "--key", key), "primary     " + old.path(primary))
        assert content_of(stored(old, primary, "a")) == FILES["a"]
    with contextlib.closing(Region(old, "usb")) as region:
        region.knarr(*region.command, "--yes")
        region.start()
        serves_files(region)

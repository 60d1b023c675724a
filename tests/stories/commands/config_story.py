"""The commands that edit ov.conf.  The bucket is in init_s3_story.py."""

import http.client
import json
import os
import shlex
import shutil
import socket
import subprocess
import tempfile
import urllib.request

from services import free_ports
from support import MIB, backup, content_of, has, needs_root, project_path, replace, until
from support.disks import Mounted
from support.health import expect

PACKAGED = project_path("packaging/ov.conf")
SAME_DISK = "is on the primary's disk"


def packaged(site):
    site.write_conf(content_of(PACKAGED).decode().replace("/var/lib/knarr", "${HOME}/data").replace('"knarr": {', '"knarr": { "http": false,'))
    return content_of(site.conf)


def warnings(site, *words):
    return site.refused(*words, code=0)


def unchanged(site, *words, code=1):
    before = content_of(site.conf)
    output = site.refused(*words, code=code)
    assert content_of(site.conf) == before, output
    return output


def test_adding_and_removing_a_disk_leaves_ov_conf_as_before(site):
    before = packaged(site)
    os.rename(site.conf, site.path("real.conf"))
    os.symlink(site.path("real.conf"), site.conf)
    os.chmod(site.conf, 0o640)
    has(warnings(site, "backup", "add", "early", "early"), "no server is running")
    site.start()
    site.write("a", "a")
    has(site.knarr("backup", "add", "usb", '$HOME "x"'), "30 days")
    site.knarr("wait")
    for name, directory in ("early", "early"), ("usb", '$HOME "x"'):
        site.knarr("backup", "remove", name)
        assert content_of(site.path(directory, "default/resources/a")) == b"a"
    has(site.knarr("status"), "there is no backup")
    assert (content_of(site.conf), os.path.islink(site.conf), os.stat(site.conf).st_mode & 0o777) == (before, True, 0o640)
    site.knarr("backup", "add", "early", "early")
    has(site.refused("backup", "add", "usb", "another"), "cannot use the backup yet", "knarr backup accept usb")


def test_a_wrong_name_or_directory_changes_nothing(site):
    site.configure()
    site.start()
    site.write("a", "a", "--wait")
    os.mkdir(site.path("photos"))
    open(site.path("photos/a.jpg"), "w").close()
    for name, directory, reason in (("b1", "new", "exists"), ("x", "photos", "has files"), ("x", "data/viking/x", "inside"),
                                    ("x", "b1", "b1"), ("primary", "new", "reserved"), ("x", "photos/a.jpg", "a.jpg")):
        has(unchanged(site, "backup", "add", name, directory), reason)
    has(unchanged(site, "backup", "add", "x", "photos"), "If you have copied the primary there")
    for more in (), ("--lost",):
        has(unchanged(site, "backup", "remove", "b2", *more), "no backup 'b2'")
    assert site.stop() == 0
    shutil.copytree(site.path("data/viking"), site.path("twin"))
    has(unchanged(site, "backup", "add", "x", "twin"), "is the primary")
    shutil.rmtree(site.path("data"))
    site.configure([])
    site.start()
    has(unchanged(site, "backup", "add", "b1", "b1"), "another server")


def test_add_reload_and_status_warn_of_the_primarys_disk(site):
    site.configure([])
    site.start()
    with tempfile.TemporaryDirectory(dir="/var/tmp" if site.directory.startswith("/dev/shm") else "/dev/shm") as other:
        for name, directory in ("far", other), ("near", "near"):
            for words in ("backup", "add", name, directory), ("config", "reload",):
                assert warnings(site, *words).count(SAME_DISK) == int(name == "near"), words[0]
            site.in_sync()
            assert site.knarr("status").count(SAME_DISK) == int(name == "near")
        assert site.stop() == 0


def refused_as_risky(site, *words):
    said = unchanged(site, *words)
    has(said.splitlines()[0], "may not be mounted", "--yes")
    return said


def test_a_backup_on_the_primarys_disk_needs_yes_once(site):
    site.confirms_risks = False
    site.configure([])
    site.start()
    for words in ("backup", "add", "usb", "usb/knarr"), ("config", "set", "storage.agfs.backups.items[]", json.dumps(backup("usb", "usb/knarr"))):
        has(refused_as_risky(site, *words), "'usb'", "on the primary's disk")
        assert not os.path.exists(site.path("usb"))
    site.knarr("backup", "add", "usb", "usb/knarr", "--yes")
    site.knarr("config", "set", "backup.usb.keep_days", "90")
    expect(site, "same_disk", "usb")


def test_no_command_leaves_a_folder_and_all_its_copies_on_one_disk(site):
    site.confirms_risks = False
    with Mounted(site, "big", 16 * MIB), Mounted(site, "usb", 16 * MIB):
        os.mkdir(site.path("big/films"))
        replace(site.path("big/films/1"), "x" * 100_000)
        site.configure([])
        site.start()
        site.knarr("backup", "add", "near", "big/knarr")
        has(refused_as_risky(site, "folder", "add", "big/films", "--no-copy"), site.path("big/films"), "all its backups")
        site.knarr("folder", "add", "big/films")
        site.in_sync()
        refused_as_risky(site, "config", "set", "knarr.folders[0].copy", "false")
        has(site.run("folder", "add", "big/films", "--no-copy", "--exclude", "1").stderr.decode(), "all its backups", "leave the copy")
        site.knarr("backup", "add", "usb", "usb/knarr")
        site.knarr("folder", "add", "big/films", "--no-copy")
        site.in_sync()
        assert "folder_same_disk" not in site.knarr("status")
        refused_as_risky(site, "backup", "remove", "usb")
        site.knarr("backup", "remove", "usb", "--yes")
        has(expect(site, "folder_same_disk", "viking://resources/films"), "--copy")
        site.knarr("backup", "remove", "near", "--force")
        refused_as_risky(site, "backup", "add", "near", "big/knarr")
        assert site.stop() == 0


def test_a_folder_without_a_second_copy_does_not_move_to_its_backups_disk(site):
    site.confirms_risks = False
    os.mkdir(site.path("films"))
    with Mounted(site, "usb", 16 * MIB):
        site.configure([backup("usb", site.path("usb/knarr"), keep_days=30)])
        site.knarr("folder", "add", "films", "--no-copy")
        shutil.move(site.path("films"), site.path("usb/films"))
        has(refused_as_risky(site, "folder", "add", "usb/films", site.path("films")), "all its backups")


def test_an_unplugged_backup_is_not_taken_for_one_on_the_folders_disk(site):
    site.confirms_risks = False
    os.mkdir(site.path("films"))
    with Mounted(site, "usb", 16 * MIB):
        site.configure([backup("usb", site.path("usb/knarr"), keep_days=30, away_days=7)])
        site.start()
        site.write("a", "a", "--wait")
        assert site.stop() == 0
    site.start()
    site.knarr("folder", "add", "films", "--no-copy")
    assert "folder_same_disk" not in site.knarr("status")


def test_an_address_for_another_tool_never_becomes_a_directory(site):
    site.configure()
    site.start()
    site.write("d/a", "a", "--wait")
    before = sorted(os.listdir(site.directory))
    for words in ["backup add nas ann@nas:/backup", "backup add nas b2:bucket", r"backup add nas \\nas\backup", "get -r d nas:d",
                  "backup rescue b1 nas:d", "recover --location b1 --to nas:d", "recover --location b1 --dir nas:d",
                  "init --config new.conf --disk nas:d"]:
        has(unchanged(site, *words.split(), code=2), "an address for another tool")
    for key in "backup.b1.local.local_dir", "knarr.primary_dir", "storage.workspace":
        has(unchanged(site, "config", "set", key, "nas:d"), "an address for another tool")
    assert sorted(os.listdir(site.directory)) == before
    site.knarr("backup", "add", "nas", "./nas:d")


def test_sudo_makes_the_directory_for_the_servers_user(site):
    needs_root()
    packaged(site)
    site.run_as_nobody()
    os.chown(site.conf, 0, 65534)
    os.chmod(site.conf, 0o640)
    os.mkdir(site.path("mnt"))
    site.start()
    words = "backup", "add", "usb", "mnt/usb/knarr"
    has(site.run(*words, **site.as_user).stderr.decode(), "with sudo")
    assert site.run(*words, umask=0o077).returncode == 0
    site.write("a", "a", "--acks", "1")
    assert (os.stat(site.conf)[4:6], os.stat(site.path("mnt/usb/knarr")).st_uid) == ((0, 65534), 65534)


def test_commands_at_the_same_time_lose_no_change(site):
    site.configure([])
    site.start()
    commands = [site.start_client("config", "set", "--yes", "storage.agfs.backups.items[]", json.dumps(backup(name, site.path(name))))
                for name in "abcdef"]
    refused = site.start_client("config", "set", "knarr.envelope", "v1")
    assert [command.wait() for command in (*commands, refused)] == [0] * 6 + [1]
    assert sorted(item["name"] for item in json.loads(content_of(site.conf))["storage"]["agfs"]["backups"]["items"]) == list("abcdef")
    has(site.knarr("config", "reload"), "nothing has changed")


def test_settings_are_set_and_unset_or_refused(site):
    site.configure([backup("a", site.path("a")), backup("a.b", site.path("b"), keep_days=None)])
    site.start()
    before = content_of(site.conf)
    site.knarr("config", "set", "backup.a.b.keep_days", "7", "server.root_api_key", "-", stdin=b'$HOME" \n')
    until(lambda: site.status("a.b")["set_keep_days"] == 7, "the backup has opened with its new setting")
    assert json.loads(content_of(site.conf))["server"] == {"root_api_key": '$HOME"'}
    assert b"$" not in content_of(site.conf)
    site.knarr("config", "unset", "storage.agfs.backups.items['a.b'].keep_days", "server.root_api_key")
    assert content_of(site.conf) == before
    for key, value, reason in (("knarr.log_levl", "info", "log_level"), ("backup.c.keep_days", "1", "no 'c'"), ("server.port", "x", "port"),
                               ("knarr.endpoint", "ipc://" + site.path("s"), "needs a restart"), ("a..b", "1", "not a setting"),
                               ("server.root_api_key", "-", "standard input"), ("server.prot", "1", "port"), ("log_level", "info", "log_level")):
        has(unchanged(site, "config", "set", key, value), reason)
    assert site.knarr("complete", "knarr backup remove a.") == "a.b\n"


def test_config_get_prints_a_setting_as_it_is_written_or_its_default(site):
    def get(*words):
        return site.knarr("config", "get", *words).strip()

    site.write_conf("""{"server": {"port": 0, "root_api_key": "$KEY"}, "storage": {"workspace": "data", "agfs": {"backups": {"items": [
        {"name": "a.b", "backend": "local", "keep_days": 7, "local": {"local_dir": "a b", /* a comment */}}]}}}}""")
    assert [get(key) for key in ("backup.a.b.keep_days", "backup.a.b.local.local_dir", "server.root_api_key")] == ["7", "a b", "$KEY"]
    assert [get(key) for key in ("backup.a.b.away_days", "knarr.log_level", "encryption.enabled")] == ["0", "info", "false"]
    assert [json.loads(get(key, "--json")) for key in ("backup.a.b.local", "knarr.log_level")] == [{"local_dir": "a b"}, "info"]
    for key in "knarr.notify_url", "knarr.log_levl", "backup.c.keep_days", "server.port.x", "a..b":
        has(site.refused("config", "get", key), key + " is not set")
    for key, meant in ("knarr.log_levl", "knarr.log_level"), ("backup.a.b.keepdays", "backup.a.b.keep_days"):
        has(site.refused("config", "get", key), "did you mean '%s'?" % meant)
    assert "did you mean" not in site.refused("config", "get", "knarr.notify_url")


def test_new_rules_a_readable_secret_an_old_pause_and_an_unused_file_are_pointed_out(site):
    site.configure()
    site.start()
    has(warnings(site, "config", "set", "backup.b1.excludes[]", '{"type": "FilePathPolicy", "paths": ["s3://a-b"]}'), "config apply")
    site.configure()
    has(warnings(site, "config", "reload"), "config apply")
    os.chmod(site.conf, 0o644)
    output = warnings(site, "config", "set", "knarr.notify_url", "http://127.0.0.1:1/token")
    assert ("every user" in output, "config apply" in output, "/token" in output + site.logged()) == (True, False, False), output
    site.knarr("backup", "pause", "b1")
    site.knarr("backup", "remove", "b1")
    has(site.refused("backup", "add", "b1", "b1"), "knarr backup resume b1")
    shutil.copy(site.conf, site.path("copy.conf"))
    for conf in "copy.conf", "ov.conf":
        assert ("saw no change" in warnings(site, "--config", conf, "backup", "add", "b2", "b2")) == (conf == "copy.conf")


def test_a_worker_gets_a_port_keys_and_an_invitation(site):
    packaged(site)
    site.start()
    with socket.create_server(("", 0)) as taken:
        words = "backup", "add", "eu", "--worker", "--port", str(taken.getsockname()[1])
        has(unchanged(site, *words), "was not changed")
    has(unchanged(site, *words, "--host", "a b", code=2), "address")
    line = site.knarr(*words, "--host", "localhost").strip()
    has(site.knarr("backup", "add", "us", "--worker", "--host", "localhost"), "knarr1:us@localhost:" + words[-1])
    has(unchanged(site, "backup", "add", "asia", "--worker", "--port", "1"), "already listens")
    has(json.loads(site.knarr("backup", "invite", "us", "--json"))["invitation"], "knarr1:us@")
    assert line.startswith("knarr1:eu@") and "\n" not in line, line


def without_zip(site, name):
    """A backup that does not fetch the redirected files when their rule is dropped."""
    return backup(name, site.path(name), excludes=[{"type": "FileExtensionPolicy", "extensions": ["zip"]}])


def redirected(site, *targets, more=()):
    site.configure([backup(name, site.path(name)) if name in targets else without_zip(site, name) for name in ("one", "two", "rest")],
                   agfs={"redirects": [{"type": "FileExtensionPolicy", "extensions": ["zip"], "target": targets}]})
    site.start()
    for name in "a.zip", *more:
        site.write(name, "zip", "--wait")
    site.knarr("config", "apply", "--wait")
    until(lambda: not any(os.path.exists(site.path("data/viking/default/resources", name)) for name in ("a.zip", *more)),
          "the files have left the primary")
    site.knarr(*shlex.split(unchanged(site, "backup", "remove", "one").split(": knarr ")[-1]))


def test_the_only_holder_of_a_file_stays_until_the_file_has_moved(site):
    redirected(site, "one")
    has(unchanged(site, "backup", "remove", "one"), "1 redirected file", "a.zip", "--lost")
    assert site.stop() == 0
    for words in ("backup", "remove", "one"), ("config", "unset", "backup.one"):
        has(unchanged(site, *words), "1 redirected file")
    site.knarr("backup", "remove", "two")
    site.knarr("config", "unset", "backup.rest.excludes")
    site.start()
    site.knarr("config", "apply", "--wait")
    site.knarr("backup", "remove", "one")
    assert site.knarr("read", "a.zip") == "zip"


def test_of_two_holders_only_one_may_be_removed(site):
    redirected(site, "one", "two")
    has(unchanged(site, "config", "unset", "backup.one", "backup.two"), "1 redirected file")
    site.knarr("backup", "remove", "one")
    has(unchanged(site, "backup", "remove", "two"), "1 redirected file")
    assert site.knarr("read", "a.zip") == "zip"


def test_a_holder_that_is_down_paused_or_in_memory_is_no_second_copy(site):
    redirected(site, "one", "two")
    site.knarr("backup", "pause", "two")
    has(unchanged(site, "backup", "remove", "one"), "1 redirected file", "down or paused")
    os.rename(site.path("two"), site.path("gone"))
    site.knarr("backup", "resume", "two")
    until(lambda: site.status("two")["state"] == "down", "the disk is missed")
    has(unchanged(site, "backup", "remove", "one"), "1 redirected file", "down or paused")
    site.knarr("backup", "remove", "two")
    has(unchanged(site, "config", "set", "backup.one", '{"name": "one", "backend": "memory"}'), "1 redirected file")
    assert site.knarr("read", "a.zip") == "zip"


def give_up(site, name):
    done = site.run("backup", "remove", name, "--lost", "--yes")
    assert done.returncode == 0, done.stderr
    return done.stderr.decode()


def test_without_a_server_too_lost_lists_the_files_and_needs_yes(site):
    names = ["%d.zip" % number for number in range(11)]
    redirected(site, "one", more=names)
    assert site.stop() == 0
    listed = "12 redirected files: viking://resources/a.zip, viking://resources/0.zip, ", "6.zip and 4 more"
    has(unchanged(site, "backup", "remove", "one", "--lost"), *listed, "knarr backup remove one --lost --yes")
    has(give_up(site, "one"), *listed)


def test_a_lost_holder_is_given_up_with_lost_and_may_return(site):
    redirected(site, "one")
    site.configure([backup("rest", site.path("rest"))])
    has(site.refused("config", "reload"), "knarr backup remove one --lost --yes")
    has(unchanged(site, "backup", "remove", "one", "--lost"), "a.zip", "--yes")
    assert site.knarr("read", "a.zip") == "zip"
    has(give_up(site, "one"), "warning: removing 'one' loses 1 redirected file: viking://resources/a.zip\n")
    has(site.refused("read", "a.zip"), "redirected to a backup", "'one'")
    has(site.knarr("status", "--check", code=1), "no longer in use ('one') has the only copy", "a.zip")
    site.knarr("backup", "add", "one", "one")
    until(lambda: site.run("read", "a.zip").stdout == b"zip", "the file is back")
    until(lambda: site.run("status", "--check").returncode == 0, "everything is healthy")


def test_after_a_start_without_the_holder_the_status_is_unhealthy(site):
    redirected(site, "one")
    assert site.stop() == 0
    site.configure([backup("rest", site.path("rest"))])
    site.start()
    has(site.knarr("status", "--check", code=1), "no longer in use ('one') has the only copy", "a.zip")
    has(site.knarr("drill", code=1), "a.zip")
    site.knarr("rm", "a.zip")
    until(lambda: site.run("status", "--check").returncode == 0, "everything is healthy")


def test_a_worker_that_is_the_only_holder_of_a_file_cannot_be_removed(site):
    site.configure([], knarr={"worker_endpoint": "tcp://127.0.0.1:%d" % free_ports(1)[0], "worker_curve_dir": site.path("keys")})
    line = site.knarr("backup", "add", "eu", "--worker").strip()
    site.start()
    site.knarr("join", line, "--dir", "eu", "--config", site.path("eu.conf"), name="knarr-worker")
    with subprocess.Popen([os.path.join(site.programs, "knarr-worker"), "--config", site.path("eu.conf")],
                          stdout=site.log, stderr=site.log) as worker:
        try:
            site.knarr("config", "set", "storage.agfs.redirects[]", '{"type": "FileExtensionPolicy", "extensions": ["zip"], "target": ["eu"]}')
            site.write("a.zip", "zip", "--wait")
            until(lambda: not os.path.exists(site.path("data/viking/default/resources/a.zip")), "the file has left the primary")
            site.knarr("config", "unset", "storage.agfs.redirects")
            site.knarr("backup", "add", "us", "--worker")
            has(unchanged(site, "backup", "remove", "eu"), "1 redirected file")
        finally:
            worker.terminate()


def test_the_first_link_and_the_first_keys_need_no_editor(site):
    def status(**headers):
        connection = http.client.HTTPConnection("127.0.0.1", port)
        connection.request("GET", "/webdav/resources/a.txt", headers=headers)
        return connection.getresponse().status

    port, = free_ports(1)
    site.knarr("init", "--dir", "data", "--port", str(port))
    unchanged(site, "access", "add", "ann")
    site.start()
    site.write("a.txt", "a")
    unchanged(site, "share", "missing.txt")
    link = site.knarr("share", "a.txt").strip()
    assert status() == 200
    done = site.run("access", "add", "ann")
    has(done.stderr.decode(), "ask everybody for a key")
    assert (status(), status(Authorization="Bearer " + done.stdout.decode().strip())) == (401, 200)
    assert urllib.request.urlopen(link).read() == b"a"
    site.knarr("config", "unset", "s3_api")
    has(site.knarr("access", "add", "app", "--bucket", "*"), "AWS_SECRET_ACCESS_KEY=")
    site.knarr(*shlex.split(unchanged(site, "share", "a.txt").split(": knarr ")[-1]))
    assert urllib.request.urlopen(site.knarr("share", "a.txt", "--access-key", "app").strip()).read() == b"a"

"""knarr imports a workspace of OpenViking.  real_openviking_story.py has the same with OpenViking itself."""

import glob
import json
import os
import shutil
import signal
import socket
import subprocess

from support import ROOT, TIMEOUT_SECONDS, backup, content_of, flaky, has, tree, until
from support.envelope import encrypt_v1

QUICK = {"checkpoint_interval_ms": 100}
ZIP = {"redirects": [{"type": "FileExtensionPolicy", "extensions": ["zip"], "target": ["b1"]}]}
STATE = {"0.5.0": ("_system/.multiwrite.global.json", "default/resources/.sync_log.json"),
         "0.5.2": ("_system/.multiwrite.json", "_system/_system/partitions", "default/_system/partitions")}


def in_primary(site, *parts):
    return site.path("data/viking", *parts)


def put(path, content):
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path, "wb") as file:
        file.write(content if isinstance(content, bytes) else content.encode())


def openviking_ran(site, version="0.5.0"):
    for name in STATE[version]:
        put(in_primary(site, name + ("" if name.endswith(".json") else "/0/manifest.json")), "{}")


def put_map(site, *names, target="b1"):
    put(in_primary(site, "default/resources/.redirect.json"),
        json.dumps({"version": 1, "entries": {name: {"targets": [target]} for name in names}}))


def restart(site):
    assert site.stop() == 0
    site.start()


# ---- the comparison -----------------------------------------------------------------------------


def an_openviking_workspace(site):
    """Create a workspace of OpenViking whose backup b1 is behind."""
    for name in ("had", "lagging", "unsent"):
        put(in_primary(site, "default/resources", name + ".txt"), name)
    put(site.path("b1/default/resources/had.txt"), "had")
    put(site.path("b1/default/resources/lagging.txt"), "older")
    os.utime(site.path("b1/default/resources/lagging.txt"), (1, 1))
    put(in_primary(site, "backend_meta.json"), "")
    openviking_ran(site)


def test_a_workspace_of_openviking_starts_as_it_is(site):
    an_openviking_workspace(site)
    put(site.path("b1/default/resources/removed.txt"), "b1's")
    site.configure(knarr=QUICK)
    site.start()
    assert site.knarr("read", ROOT + "had.txt") == "had"
    site.in_sync()
    assert tree(site.path("b1/default/resources")) == \
        {b"had.txt": b"had", b"lagging.txt": b"lagging", b"unsent.txt": b"unsent", b"removed.txt": b"b1's"}
    assert site.status()["unknown"] == 1
    restart(site)
    assert site.logged().count("adopted directories") == 1


def test_the_comparison_outlives_a_crash(site):
    an_openviking_workspace(site)
    site.configure([flaky("b1", site.path("b1"), site.steer("control", "change fail retry io"))], knarr=QUICK)
    for _ in range(2):
        site.start()
        site.stop(signal.SIGKILL)
    site.steer("control", "")
    site.start()
    site.knarr("backup", "retry", "--wait")
    assert tree(site.path("b1/default")) == tree(in_primary(site, "default"))


def test_openvikings_changes_between_two_runs_of_knarr_are_imported(site):
    """OpenViking's record of pending changes is removed: knarr's changes would make that record wrong."""
    put(in_primary(site, "default/_system/users.json"), "{}")
    site.configure(knarr=QUICK)
    site.start()
    for version in STATE:
        site.write(ROOT + "a.txt", "knarr", "--wait")
        assert site.stop() == 0
        put(in_primary(site, "default/resources/a.txt"), version)
        openviking_ran(site, version)
        site.start()
        done = site.run("read", ROOT + "a.txt")
        assert (done.stdout, done.stderr) == (version.encode(), b"")
        site.in_sync()
        assert content_of(site.path("b1/default/resources/a.txt")) == version.encode()
        assert [name for name in STATE[version] if os.path.exists(in_primary(site, name))] == []
        assert os.listdir(site.path("b1/default/_system")) == ["users.json"]


def test_pending_changes_reach_the_backup_after_the_loss_of_knarr(site):
    control = site.steer("control", "")
    site.configure([flaky("b1", site.path("b1"), control)], knarr=QUICK)
    site.start()
    site.in_sync()  # without a catalog, only a backup with a marker is used
    assert site.stop() == 0
    site.steer("control", "change fail retry io")
    for how in (signal.SIGTERM, signal.SIGKILL):
        site.start()
        site.write(ROOT + "%d/a.txt" % how, "a")
        site.stop(how)
        site.rebuild_catalog()
    site.steer("control", "")
    site.start()
    site.in_sync()
    assert tree(site.path("b1")) == tree(in_primary(site))


# ---- redirected files ---------------------------------------------------------------------------


def test_redirected_files_are_found_although_openviking_ignored_local_dir(site):
    """OpenViking's backup is in _backups.  knarr only reads there, and does not need the directory afterwards."""
    former = site.path("data/_backups/b1/default/resources")
    large = os.urandom(3 << 20)
    put(former + "/a.zip", large)
    put(former + "/b.zip", "grown")
    put(former + "/c.zip", "older")
    put(in_primary(site, "default/resources/b.zip"), "small")
    put(in_primary(site, "default/resources/c.zip"), "newer")
    for path in former + "/c.zip", in_primary(site, "default/resources/b.zip"):
        os.utime(path, (1, 1))
    put_map(site, "a.zip", "b.zip", "c.zip")
    openviking_ran(site)
    before = tree(site.path("data/_backups"))
    site.configure(agfs=ZIP, knarr=QUICK)
    site.start()
    site.in_sync()
    assert tree(site.path("data/_backups")) == before
    expected = {b"a.zip": large, b"b.zip": b"grown", b"c.zip": b"newer"}
    assert tree(site.path("b1/default/resources")) == expected
    site.knarr("rm", ROOT + "b.zip")
    site.write(ROOT + "d.zip", "knarr's", "--wait")
    until(lambda: "d.zip" not in site.on_primary(), "the file is redirected")
    assert site.stop() == 0
    put(former + "/d.zip", "the second time")
    put_map(site, "d.zip")
    openviking_ran(site)
    site.start()
    shutil.rmtree(site.path("data/_backups"))
    site.knarr("get", "-r", ROOT, "got")
    assert tree(site.path("got")) == {b"a.zip": large, b"c.zip": b"newer", b"d.zip": b"the second time"}


def test_a_clients_file_with_an_old_time_stays(site):
    """A lost file makes every start look again."""
    put(site.path("data/_backups/b1/default/resources/a.zip"), "OpenViking's")
    put(site.path("b1/backend_meta.json"), "")
    put_map(site, "a.zip", "lost.zip")
    site.configure(agfs=ZIP, knarr=QUICK)
    site.start()
    put(site.path("mine/a.zip"), "the client's")
    os.utime(site.path("mine/a.zip"), (1, 1))
    site.knarr("put", "-r", "mine", "viking://resources", "--wait")
    until(lambda: "a.zip" not in site.on_primary(), "the file is redirected")
    restart(site)
    assert site.knarr("read", ROOT + "a.zip") == "the client's"


def test_redirected_files_are_found_although_openviking_ignored_params(site):
    """OpenViking 0.5.0 ignores "params".  The backup is plain, and the primary is encrypted."""
    root = os.urandom(32)
    put(site.path("master.key"), root.hex())
    os.chmod(site.path("master.key"), 0o600)
    put(site.path("data/_backups/b1/default/resources/a.zip"), "the only copy")
    put_map(site, "a.zip")
    path = in_primary(site, "default/resources/.redirect.json")
    put(path, encrypt_v1(root, "/default/resources/.redirect.json", content_of(path)))
    site.configure([{"name": "b1", "backend": "local", "params": {"workspace": site.path("b1")},
                     "encryption": {"enabled": False}}], agfs=ZIP)
    site.write_conf(json.dumps({**json.loads(content_of(site.conf)),
                                "encryption": {"enabled": True, "local": {"key_file": site.path("master.key")}}}))
    site.start()
    assert site.knarr("read", ROOT + "a.zip") == "the only copy"
    site.in_sync()
    assert content_of(site.path("b1/default/resources/a.zip")) == b"the only copy"
    assert b"only copy" not in content_of(in_primary(site, "default/resources/a.zip"))


def test_a_redirect_without_content_is_reported(site):
    """At every start, until the content is back or the operator gives the file up."""
    put(in_primary(site, "default/resources/a.txt"), "a")
    put(site.path("b1/default/resources/here.zip"), "here")
    put_map(site, "here.zip", "late.zip", "never.zip")
    openviking_ran(site)
    site.configure(agfs=ZIP, knarr=QUICK)
    site.start()
    site.write(ROOT + "new.zip", "the map is written again")
    site.in_sync()
    assert content_of(site.path("b1/default/resources/a.txt")) == b"a"
    restart(site)
    assert [site.logged().count('redirect_lost path="/default/resources/' + name) for name in ("here", "late", "never")] == [0, 2, 2]
    has(site.knarr("doctor", name="knarrd", code=1), "redirected files whose content was not found")
    assert site.stop() == 0
    has(site.refused("openviking", "export"), "has not found the content of every redirected file", ".knarr-lost.redirect.json")
    put(site.path("b1/default/resources/late.zip"), "late")
    site.start()
    site.in_sync()
    assert site.knarr("read", ROOT + "late.zip") == "late"
    os.remove(in_primary(site, "default/resources/.knarr-lost.redirect.json"))
    restart(site)
    assert site.logged().count("redirect_lost") == 5
    assert [site.knarr("read", ROOT + name) for name in ("here.zip", "late.zip")] == ["here", "late"]
    site.in_sync()
    site.knarr("doctor", name="knarrd")


def test_a_read_before_the_target_has_confirmed_its_copy_says_to_wait(site):
    """The import of many files takes minutes, and they must not seem lost meanwhile."""
    put(site.path("b1/default/resources/a.zip"), "the only copy")
    put_map(site, "a.zip")
    site.configure([flaky("b1", site.path("b1"), site.steer("control", "change fail retry io"))], agfs=ZIP, knarr=QUICK)
    site.start()
    has(site.refused("read", ROOT + "a.zip"), "UNAVAILABLE", "knarr wait")
    site.steer("control", "")
    site.in_sync()
    assert site.knarr("read", ROOT + "a.zip") == "the only copy"


def test_an_error_in_a_listing_does_not_complete_the_import(site):
    """The rest of the directory may have a map. Taking the error for the end would lose its files."""
    put(site.path("b1/default/resources/far.zip"), "far")
    put(in_primary(site, "backend_meta.json"), "")
    put_map(site, "far.zip")
    openviking_ran(site)
    site.configure(agfs=ZIP, knarr=QUICK)
    site.server_environment = {"KNARR_FAULT": "call=list path=viking/default/resources when=1 do=EIO"}
    assert site.spawn().wait(TIMEOUT_SECONDS) == 1, site.log_tail()
    has(site.log_tail(), "cannot list /default/resources on the primary")
    site.server_environment = {}
    site.start()
    site.in_sync()
    assert site.knarr("read", ROOT + "far.zip") == "far"


def test_a_target_that_is_not_configured_is_reported(site):
    put(site.path("b2/default/resources/a.zip"), "the only copy")
    put_map(site, "a.zip", target="b2")
    site.configure(knarr=QUICK)
    site.start()
    has(site.logged(), 'redirect_lost path="/default/resources/a.zip"', "b2")
    site.configure([backup("b1", site.path("b1")), backup("b2", site.path("b2"))], knarr=QUICK)
    restart(site)
    site.in_sync()
    assert site.knarr("read", ROOT + "a.zip") == "the only copy"
    assert not os.path.exists(in_primary(site, "default/resources/.knarr-lost.redirect.json"))


# ---- unreadable state ---------------------------------------------------------------------------


def plant_hostile(site, where, name):
    """Create directories with a file "a.txt" and an unreadable entry of this name. Return the directories."""
    rows = {"torn": '{"entries":{"a.txt":{"latest_seq":7,"prim', "alien": "PK\3\4", "array": "[]",
            "deep": "[" * 100000, "number": '{"entries":{"a.txt":{"latest_seq":1e99}}}'}
    for directory, text in rows.items():
        put(in_primary(site, where, directory, name), text)
    put(in_primary(site, where, "directory", name, "inside"), "x")
    for directory in ("pipe", "link", "huge", "socket"):
        os.makedirs(in_primary(site, where, directory))
    os.mkfifo(in_primary(site, where, "pipe", name))
    os.symlink("/dev/zero", in_primary(site, where, "link", name))
    with open(in_primary(site, where, "huge", name), "wb") as file:
        file.truncate(1 << 40)
    with socket.socket(socket.AF_UNIX) as bound:
        bound.bind(in_primary(site, where, "socket", name))
    directories = [*rows, "directory", "pipe", "link", "huge", "socket"]
    for directory in directories:
        put(in_primary(site, where, directory, "a.txt"), directory)
    return directories


def test_hostile_logs_stop_nothing(site):
    directories = plant_hostile(site, "default/resources", ".sync_log.json")
    os.makedirs(in_primary(site, "_system/.multiwrite.global.json"))
    site.configure(knarr=QUICK)
    site.start()
    site.in_sync()
    assert tree(site.path("b1")) == tree(in_primary(site))
    assert [os.listdir(in_primary(site, "default/resources", name)) for name in directories] == [["a.txt"]] * len(directories)


def test_hostile_redirect_maps_stop_nothing(site):
    """The maps are ignored, and all files stay."""
    directories = plant_hostile(site, "default/resources", ".redirect.json")
    site.configure(knarr=QUICK, agfs={"redirects": [
        {"type": "FileExtensionPolicy", "extensions": ["zip"], "target": ["b1"]}]})
    site.start()
    assert site.logged().count('reason=""') == 0
    for name in directories:
        assert site.knarr("read", "viking://resources/%s/a.txt" % name) == name
        site.write("viking://resources/%s/b.zip" % name, "b")
    site.in_sync()
    until(lambda: not glob.glob(in_primary(site, "default/resources/*/b.zip")), "the files leave the primary", 60)
    assert site.stop() == 0
    site.start()
    for name in directories:
        assert site.knarr("read", "viking://resources/%s/b.zip" % name) == "b"
    has(site.run("doctor", name="knarrd").stdout.decode(), "files of OpenViking: 9")  # "number" is an empty map


# ---- names ---------------------------------------------------------------------------------------------


def test_no_command_shows_or_changes_openvikings_internal_files(site):
    control = site.steer("control", "")
    site.configure([flaky("b1", site.path("b1"), control)], knarr=QUICK)
    site.start()
    site.write("viking://resources/d/a.txt", "latest_seq")
    site.in_sync()
    site.steer("control", "change fail retry io")
    site.write("viking://resources/d/a.txt", "latest_seq")
    log = in_primary(site, "default/resources/d/.sync_log.json")
    put(log, "latest_seq")
    put(in_primary(site, "_system/.multiwrite.global.json"), "next_seq")
    before = content_of(log)
    for name in (".path.ovlock", ".exact.ovlock.a.txt.0123", ".redirect.json"):
        put(in_primary(site, "default/resources/d", name), "latest_seq")
    names = [".sync_log.json", ".SYNC_LOG.json", ".redirect.json", ".path.ovlock",
             ".exact.ovlock.a.txt.0123", ".knarr-lost.redirect.json"]
    inside = "viking://resources/d/"
    uris = [inside + name for name in names] + [
        inside + "/.sync_log.json", inside + "./.sync_log.json", inside + "../d/.sync_log.json",
        inside + "%2esync_log.json", inside + ".sync_log.json/", "viking://backend_meta.json",
        "viking://_system/.multiwrite.global.json", "viking://../_system/.multiwrite.global.json",
        "viking://resources/../../_system/.multiwrite.global.json",
        "viking:///_system/.multiwrite.global.json"]
    for uri in uris:
        for words in (["read", uri], ["stat", uri], ["rm", uri], ["rm", "-r", uri], ["ls", uri + "/x"],
                      ["write", uri, "--content", "x"], ["truncate", uri, "0"], ["chmod", "600", uri],
                      ["mv", uri, "viking://resources/stolen"], ["mv", inside + "a.txt", uri],
                      ["mkdir", uri], ["put", site.conf, uri], ["get", uri, site.path("stolen")]):
            done = site.run(*words)
            # A name with %2e is an ordinary name, so a command may succeed.
            assert done.returncode != 0 or b"latest_seq" not in done.stdout, (words, done.stdout)
            assert b"next_seq" not in done.stdout + done.stderr, (words, done)
    for words in (["ls", "-a", inside], ["tree", "-a", "viking://"], ["glob", "**", "-u", "viking://"],
                  ["glob", ".*", "-u", inside], ["glob", "**/.sync_log.json", "-u", "viking://"],
                  ["grep", "latest_seq", "-u", "viking://"], ["grep", "next_seq", "-u", "viking://"]):
        output = site.run(*words).stdout.decode()
        for name in ("sync_log", "ovlock", "redirect", "_system", "backend_meta", "knarr-"):
            assert name not in output.replace("%2esync_log", ""), (words, output)
    assert content_of(log) == before


def test_nothing_internal_is_put_or_sent(site):
    site.configure(knarr=QUICK)
    site.start()
    for name in ("a.txt", ".sync_log.json", "d/.redirect.json", "d/b.txt"):
        put(site.path("mine", name), "mine")
    site.run("put", "-r", site.path("mine"), "viking://resources/theirs")
    site.write("viking://resources/theirs/c.txt", "c")
    site.in_sync()
    for root in (in_primary(site, "default"), site.path("b1/default")):
        found = subprocess.run(["find", root, "-name", ".*"], capture_output=True, text=True).stdout
        assert found == ""
    assert "_system" not in os.listdir(site.path("b1"))

"""Remedies run as printed: a shell gets each command of a real problem, and nothing else.

The shell does not have $OPENVIKING_CONFIG_FILE, and the name of ov.conf needs quotes.
"""

import json
import os
import re
import shlex
import shutil
import subprocess

import msgpack
import zmq

from support import TIMEOUT_SECONDS, backup, content_of, has, needs_root
from support.folders import folder, keeping, mirrored, start_watcher
from support.gateway import ask, serve
from support.health import ends_ok, expect
from support.site import has_marks
from support.trees import URI, make, on

COMMAND = re.compile(r"(?:^ +|: |[Rr]un |[Tt]hen )((?:sudo )?knarrd?(?: .*)?)$", re.M)  # ends with its line
SUDO = 'sudo() { env -u OPENVIKING_CONFIG_FILE SUDO_UID=1000 "$@"; }; '


def begin(site, *items, **more):
    site.conf = site.path("ann's settings.conf")
    site.configure(list(items) or None, **more)
    site.start()


def shell(site, line, code=0):
    environment = {name: value for name, value in site.environment().items() if name != "OPENVIKING_CONFIG_FILE"}
    os.makedirs(elsewhere := site.path("elsewhere"), exist_ok=True)
    ended = subprocess.run(["bash", "-c", SUDO + line], env=environment, cwd=elsewhere, stdin=subprocess.DEVNULL, text=True,
                           stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=TIMEOUT_SECONDS)
    assert code is None or ended.returncode == code, "%s\n%s" % (line, ended.stdout)
    return ended.stdout


def remedy(site, code, subject, status=None):
    """Wait for the problem, and return the commands of its remedy in the status."""
    expect(site, code, subject)
    text = shell(site, status or "knarr status --config " + shlex.quote(site.conf), code=None)
    return COMMAND.findall(re.search(r"\[%s\]\n((?:    .*\n)+)" % code, text)[1])


def pause(site):
    site.knarr("backup", "pause", "b1")
    site.write("viking://resources/a", "x")


def test_a_remedy_repeats_config_and_endpoint(site):
    begin(site)
    for status in None, "knarr --endpoint %s status" % site.endpoint():
        pause(site)
        (resume,) = remedy(site, "pause_unsafe", "b1", status)
        shell(site, resume)
        ends_ok(site)


def test_the_json_status_has_commands_that_run(site):
    begin(site)
    pause(site)
    expect(site, "pause_unsafe", "b1")
    status = json.loads(shell(site, "knarr status --check --json --config " + shlex.quote(site.conf), code=1))
    (resume,) = next(item["commands"] for item in status["items"] if item["code"] == "pause_unsafe")
    shell(site, resume)
    ends_ok(site)


def test_an_error_shows_a_name_as_it_is(site):
    begin(site)
    for name in "TODO: find keys.txt", "How to start the server", "a. Then knarr rm b":
        has(site.refused("cat", name), name + " (NOT_FOUND)")
        has(site.refused("put", site.path(name), "x"), site.path(name))


def ask_as_other_client(site, *requests):
    with zmq.Context() as context, context.socket(zmq.DEALER) as dealer:
        dealer.connect(site.endpoint())
        answers = []
        for request in ["GREET", 1, "other", "", ""], *requests:
            dealer.send(msgpack.packb(request))
            assert dealer.poll(TIMEOUT_SECONDS * 1000)
            answers.append(b"".join(dealer.recv_multipart()))
    return answers[1:]


def test_other_clients_get_advice_without_marks(site):
    serve(site)
    site.in_sync()
    site.stop()
    os.rename(site.path("b1"), site.path("unplugged"))
    serve(site)
    site.write("viking://resources/a", "x")
    expect(site, "backup_down", "b1")
    answers = ask_as_other_client(site, ["ASSESS", 1, 0], ["STATUS", 2, "", "", 0])
    answers += [ask(site, "GET", path).body for path in ("/metrics", "/api/v1/observer/backups")]
    for answer in answers:
        assert b"knarr backup accept b1" in answer and not has_marks(answer.replace(b"\0", b"")), answer
    items = json.loads(answers[-1])["result"]["health"]["items"]
    assert next(item["commands"] for item in items if item["code"] == "backup_down")[0].startswith("knarr backup accept b1")


def test_a_remedy_has_sudo_if_its_reader_came_with_sudo(site):
    """sudo drops the variable that has named ov.conf."""
    needs_root()
    begin(site)
    pause(site)
    (resume,) = remedy(site, "pause_unsafe", "b1", "sudo OPENVIKING_CONFIG_FILE=%s knarr status" % shlex.quote(site.conf))
    has(resume, "sudo knarr backup resume b1 --config")
    shell(site, resume)
    ends_ok(site)


def test_a_remedy_that_removes_files_lists_them_first_and_then_has_yes(site):
    begin(site)
    site.write("viking://resources/a", "x", "--wait")
    site.steer("b1/default/resources/foreign", "x")
    site.knarr("verify", code=1)
    listing, = remedy(site, "files_unknown", "b1")
    listed = shell(site, listing)
    rescue, removal, _ = COMMAND.findall(listed)
    has(listed, "foreign", "give them up")
    has(shell(site, rescue), "foreign")
    shell(site, removal)
    ends_ok(site)


def test_the_remedy_clears_a_directory_that_is_in_the_way_of_a_copy(site):
    begin(site)
    site.in_sync()
    os.makedirs(site.path("b1/default/resources/a/empty/too"))
    site.steer("b1/default/resources/a/foreign", "x")
    site.write("a", "a file")
    scan, listing = remedy(site, "copies_failing", "b1")
    has(shell(site, scan, code=1), "a/foreign")
    shell(site, COMMAND.findall(shell(site, listing))[1])
    ends_ok(site)
    assert content_of(site.path("b1/default/resources/a")) == b"a file"


def test_a_repair_names_the_files_that_it_cannot_bring_back_and_no_name_becomes_a_command(site):
    """One name looks like advice. Only the backup's copy of `fine` is lost, so `fine` must stay."""
    name = "note: knarr rm x"
    begin(site)
    for one in name, "missing", "fine":
        site.write("viking://resources/" + one, one, "--wait")  # equal contents would repair each other
        os.remove(site.path("b1/default/resources/" + one))
    rotten = site.path("data/viking/default/resources/" + name)
    before = os.stat(rotten)
    with open(rotten, "r+") as file:
        file.write("y")
    os.utime(rotten, ns=(before.st_atime_ns, before.st_mtime_ns))
    os.remove(site.path("data/viking/default/resources/missing"))
    knarr = "knarr --config %s " % shlex.quote(site.conf)
    for command, missing in ("read ", name + "/b"), ("stat ", "no " + name):
        has(shell(site, knarr + command + shlex.quote(missing), code=1), missing + " (NOT_FOUND)\n")
    removals = re.findall(r"^ +(knarr rm .*)", shell(site, knarr + "verify --content --repair", code=1), re.M)
    for removal in removals:
        shell(site, removal)
    assert site.knarr("ls", "viking://resources").split() == ["fine"]
    site.knarr("wait")
    site.knarr("verify")


def test_a_repair_leaves_the_copy_of_a_watched_file_to_its_watcher(site):
    make(site, {"a": b"good"})
    site.configure([keeping(site)], knarr=folder(site, external=True))
    site.start()
    watcher = start_watcher(site)
    mirrored(site)
    site.in_sync()
    watcher.terminate()
    watcher.wait()
    for place in "primary", "b1":
        os.remove(on(site, place, "a"))
    said = site.refused("verify", "--repair")
    assert "knarr rm" not in said
    has(said, "/a comes back from its watched folder")
    start_watcher(site)
    mirrored(site)


def test_a_backup_that_is_ahead_has_a_remedy_of_its_own(site):
    begin(site)
    site.write("viking://resources/a", "old", "--wait")
    assert site.stop() == 0
    shutil.copytree(site.path("data"), site.path("snapshot"), ignore=shutil.ignore_patterns("*.sock"))
    site.start()
    site.write("viking://resources/a", "newer", "--wait")
    assert site.stop() == 0
    shutil.rmtree(site.path("data"))
    os.rename(site.path("snapshot"), site.path("data"))
    site.start()
    assert "by itself" not in expect(site, "backup_down", "b1", "set back")
    recover, start, _ = remedy(site, "backup_down", "b1")
    assert site.stop() == 0
    shell(site, recover)
    assert shlex.split(start) == ["knarrd", "--config", site.conf]
    site.start()
    ends_ok(site, "files_set_aside")
    assert site.knarr("read", "a") == "newer"


def test_the_status_leads_from_a_refused_start_to_the_recovery(site):
    begin(site)
    site.write("viking://resources/a", "x", "--wait")
    assert site.stop() == 0
    shutil.rmtree(site.path("data/viking"))
    start, doctor = COMMAND.findall(shell(site, "knarr status --config " + shlex.quote(site.conf), code=None))[:2]
    recover, promote = COMMAND.findall(shell(site, start, code=1))
    has(shell(site, promote.replace("NAME", "b1"), code=None), "becomes the primary")
    has(shell(site, doctor, code=1), recover + "\n")
    shell(site, recover)
    site.start()
    assert site.knarr("read", "a") == "x"


def test_a_renamed_folder_goes_on_with_its_copy_and_its_excludes(site):
    make(site, {"a": b"x", "a.tmp": b"t"})
    begin(site, keeping(site), knarr=folder(site, exclude=["*.tmp"]))
    site.knarr("wait")
    for old, new in ("source", "Ann's $HOME, etc."), ("Ann's $HOME, etc.", "photos"):
        os.rename(site.path(old), site.path(new))
        (follow,) = remedy(site, "folder_unreadable", URI)
        shell(site, follow)
        site.steer(new + "/a", new)
        site.knarr("wait")
        ends_ok(site)
        assert site.knarr("read", URI + "/a") == new + "\n"
    assert "a.tmp" not in site.knarr("ls", URI)


def test_another_directory_with_the_same_name_does_not_take_over_a_missing_folder(site):
    make(site, {"a": b"x"})
    begin(site, keeping(site), knarr=folder(site))
    site.knarr("wait")
    os.rename(site.path("source"), site.path("unmounted"))
    namesake = site.path("other", URI.rsplit("/", 1)[1])
    os.makedirs(namesake)
    settings = content_of(site.conf)
    has(site.refused("folder", "add", namesake), "is the copy of " + site.path("source"))
    assert content_of(site.conf) == settings


def test_a_lost_folder_comes_back(site):
    make(site, {"d/a": b"x"})
    begin(site, keeping(site), knarr=folder(site))
    site.knarr("wait")
    assert site.stop() == 0
    shutil.rmtree(site.path("source"))
    site.start()
    shell(site, remedy(site, "folder_unreadable", URI)[0])
    ends_ok(site)
    assert content_of(site.path("source/d/a")) == b"x"


def test_backup_add_names_the_recovery_from_a_lost_servers_backup(site):
    """After a new installation, the owner first tries to add the old backup again."""
    begin(site, backup("usb", site.path("my disk")))
    site.write("viking://resources/a", "x", "--wait")
    assert site.stop() == 0
    shutil.rmtree(site.path("data"))
    site.configure([])
    site.start()
    said = shell(site, "knarr backup add usb %s --yes --config %s" % (shlex.quote(site.path("my disk")), shlex.quote(site.conf)), code=1)
    assert shlex.split(COMMAND.search(said)[1])[:4] == ["knarr", "recover", "--location", site.path("my disk")]

"""An alarm holds its versions against every prune, and a prune shows what it gives up before it does."""

import glob
import os
import re
import shlex
import signal
import time

import pytest

from support import MIB, ROOT, backup, content_of, has, needs_no_worker, until
from support.damage import rot
from support.disks import Mounted
from support.encryption import configure as encrypt
from support.files import without_checksums
from support.folders import await_ok, folder, remove
from support.health import expect, problems, verdict
from support.trees import URI, make
from support.versions import moment
from support.workers import FAR, Worker

PHOTOS = {"%d.jpg" % number: os.urandom(40000) for number in range(30)}
WORKER = pytest.param("worker", marks=pytest.mark.slow)  # an idle worker looks for orders only now and then
HELD = "holds these versions"


def begin(site, how="disk", others=(), place="far", **more):
    """Watch the photos, with the backup "far". Return the first words of its prune."""
    needs_no_worker("the story has its own worker")
    item = backup("far", site.path(place), keep_days=30)
    make(site, PHOTOS)
    settings = {"knarr": {**folder(site), "quarantine_ms": 200, "breaker_max_ms": 200}, **more}
    if how == "encrypted":
        encrypt(site, item, *others, **settings)
    else:
        site.configure([FAR if how == "worker" else item, *others], **settings)
    site.start()
    command = "knarr-worker --config " + Worker(site, backup=item).conf if how == "worker" else "knarr backup prune far"
    site.in_sync()
    await_ok(site)
    return command + " --versions-before "


def run(site, command, code=0):
    """Run a line as it was printed, and return all its output."""
    name, *words = shlex.split(command.removeprefix("sudo "))
    done = site.run(*words, name=name)
    assert done.returncode == code, done
    return (done.stdout + done.stderr).decode()


def attack(site):
    make(site, {name: os.urandom(40001) for name in PHOTOS})
    await_alarm(site)


def await_alarm(site):
    until(lambda: "30 files were removed or replaced" in site.knarr("status"), "the alarm")


def undo(site):
    """Follow the first advice of the status."""
    run(site, verdict(site)["items"][0]["commands"][0])
    assert {name: content_of(site.path("source", name)) for name in PHOTOS} == PHOTOS
    until(lambda: "folder_lost_files" not in problems(site), "the alarm ends")


def prunes_in(text):
    return re.findall(r"(?m)(knarr(?: backup prune|-worker) .*--versions-before .*)$", text)


def make_room_as_advised(site):
    """Take the first command of each preview, until the status is OK."""
    def is_ok():
        advice = prunes_in(site.knarr("status"))
        if advice:
            assert "--yes" not in advice[0]
            run(site, prunes_in(run(site, advice[0]))[0])
        return not problems(site) and site.status("far")["state"] == "idle"

    until(is_ok, "the status is OK", 60)
    site.knarr("verify", "--content")


@pytest.mark.parametrize("how", ["disk", WORKER, "encrypted"])
def test_after_an_attack_that_fills_the_backup_the_advice_leads_to_the_files_and_to_ok(site, how):
    with Mounted(site, "far", 2 * MIB) as disk:
        prune = begin(site, how)
        attack(site)
        until(lambda: "No space" in site.knarr("status"), "the backup is full")
        disk.fill()  # so that not even a segment of the manifest fits
        assert problems(site)[0] == "folder_lost_files"
        for words in ["status"], ["status", URI], ["status", "--json"], ["doctor"], ["wait", "--timeout", "1"]:
            done = site.run(*words)
            assert b"versions-before" not in done.stdout + done.stderr, done
        has(run(site, prune + "0s --yes", code=1), HELD)
        undo(site)
        make_room_as_advised(site)


@pytest.mark.parametrize("full", ["primary", "both", "shared"])
def test_after_an_undo_with_a_full_primary_the_advice_leads_to_ok(site, full):
    """The alarm stays until the watcher can send the files. Meanwhile it holds their only other copies."""
    with Mounted(site, "data", 24 * MIB) as primary, Mounted(site, "far", 2 * MIB if full == "both" else 8 * MIB):
        prune = begin(site, place="data/far" if full == "shared" else "far") + "0s --yes"
        attack(site)
        until(lambda: "No space" in site.knarr("status") if full == "both" else site.status("far")["state"] == "idle", "the backup rests")
        primary.fill()
        command = verdict(site)["items"][0]["commands"][0]
        run(site, command)
        assert {name: content_of(site.path("source", name)) for name in PHOTOS} == PHOTOS
        expect(site, "folder_failing", URI, "no space left")
        has(expect(site, "folder_lost_files", URI), "unless you have already done so", "If the primary's disk is full, enlarge it")
        refusal, repetition = run(site, prune, code=1), run(site, command)
        has(refusal, HELD)
        assert "accept" not in repetition
        assert not re.search("(?i)first undo", refusal + site.knarr("status"))
        primary.empty()
        site.run("wait", "--timeout", "1")  # only spares us the watcher's backoff
        until(lambda: "folder_lost_files" not in problems(site), "the alarm ends")
        make_room_as_advised(site)
        assert site.run("cat", URI + "/0.jpg").stdout == PHOTOS["0.jpg"]


@pytest.mark.slow
def test_files_that_were_restored_before_the_loss_was_accepted_raise_no_second_alarm(site):
    """Primary and backup share a disk that cannot grow, so only a prune makes room, and the alarm forbids that."""
    with Mounted(site, "data", 24 * MIB) as primary:
        prune = begin(site, place="data/far") + "0s --yes"
        attack(site)
        site.in_sync()
        primary.fill()
        run(site, verdict(site)["items"][0]["commands"][0])
        expect(site, "folder_failing", URI, "no space left")
        site.knarr("folder", "accept", "source", "--yes")
        run(site, prune)
        primary.empty()
        site.in_sync()
        assert site.run("cat", URI + "/0.jpg").stdout == PHOTOS["0.jpg"]
        assert "folder_lost_files" not in problems(site)


@pytest.mark.parametrize("how", ["disk", WORKER])
def test_a_full_backup_without_an_alarm_reaches_ok_through_the_preview(site, how):
    with Mounted(site, "far", 2 * MIB):
        begin(site, how)
        site.knarr("put", "-", "film", "--wait", stdin=os.urandom(500000))
        site.knarr("rm", "film", "--wait")
        site.knarr("put", "-", "next", stdin=os.urandom(500000))
        until(lambda: prunes_in(site.knarr("status")), "the advice")
        assert re.search("more space.*give up.*--versions-before", site.knarr("status"))
        has(run(site, prunes_in(site.knarr("status"))[0]),
            "than 7d: up to 0 B; 0 files would", "all versions: up to 488", "1 file would be gone altogether")
        make_room_as_advised(site)


@pytest.mark.parametrize("how", ["disk", WORKER])
def test_an_alarm_holds_all_versions_of_its_folder_and_no_others(site, how):
    prune = begin(site, how)
    for content in "older", "old":
        site.write("notes", content, "--wait")
    before = time.time_ns()
    attack(site)
    site.write("notes", "new")
    site.in_sync()
    site.stop(signal.SIGKILL)
    site.start()
    site.in_sync()
    has(run(site, prune + "%d --yes" % before, code=1), HELD)
    has(run(site, prune + "0s --yes %s/1.jpg" % URI, code=1), HELD)
    has(site.refused("backup", "prune", "far", "--versions-before", "0s"), HELD, URI)
    has(run(site, prune + "0s --yes %snotes" % ROOT), "removed up to 8 ")
    undo(site)


def test_the_hold_ends_when_the_loss_is_accepted(site):
    prune = begin(site)
    remove(site, *PHOTOS)
    await_alarm(site)
    site.in_sync()
    has(run(site, prune + "0s --yes", code=1), HELD)
    site.knarr("folder", "accept", URI, "--yes")
    has(run(site, prune + "0s"), "30 files would be gone altogether")
    has(run(site, prune + "0s --yes"), "removed up to 1.1")


@pytest.mark.slow
def test_the_operator_of_a_worker_can_overrule_the_alarm(site):
    prune = begin(site, "worker")
    attack(site)
    site.in_sync()
    has(run(site, prune + "0s --yes", code=1), "--give-up")
    run(site, prune + "0s --give-up", code=2)
    has(run(site, prune + "0s --yes --give-up"), "removed up to 1200000 ")
    assert not glob.glob(site.path("far/.knarr-prune*"))


def test_an_alarm_keeps_a_lower_keep_days_from_taking_effect(site):
    prune = begin(site)
    before = moment(site)
    site.knarr("config", "set", "backup.far.keep_days", "0")
    until(lambda: prunes_in(site.knarr("status")), "the advice to shorten the term")
    attack(site)
    site.in_sync()
    assert not prunes_in(site.knarr("status"))
    has(run(site, prune + before + " --yes", code=1), HELD)
    assert site.status("far")["keep_days"] == 30
    undo(site)


@pytest.mark.slow
def test_a_full_backup_does_not_thin_out_a_version_from_before_the_loss(site):
    """That version is neither among the first three of its day, nor among the last three."""
    def save(contents):
        for content in contents:
            make(site, {"thesis": content})
            site.in_sync()

    with Mounted(site, "far", 4 * MIB) as disk:
        begin(site)
        save([b"1", b"22", b"333", b"4444", b"the best draft"])
        before = moment(site)
        make(site, {name: os.urandom(len(content)) for name, content in PHOTOS.items()})
        expect(site, "folder_lost_files", URI)
        site.in_sync()
        attacked = time.time()
        until(lambda: time.time() > attacked + 11, "the loss has ended")
        save([b"pay" * number for number in range(1, 6)])
        disk.fill()
        site.knarr("put", "-", "film", stdin=bytes(range(256)) * 1000)
        until(lambda: "No space" in site.knarr("status"), "the backup is full")
        until(lambda: b"pay" not in map(content_or_none, glob.glob(site.path("far/.knarr-prior/*"))), "it has thinned")
        assert site.run("cat", URI + "/thesis", "--at", before).stdout == b"the best draft"


def content_or_none(path):
    try:
        return content_of(path)
    except OSError:
        return None


def test_an_alarm_holds_damaged_versions(site):
    begin(site)
    attack(site)
    site.in_sync()
    damaged = without_checksums(glob.glob(site.path("far/.knarr-prior/*"))[0])
    rot(damaged, -1)
    site.knarr("verify", "--content", code=1)
    assert "prune" not in expect(site, "versions_damaged", "far")
    has(site.refused("backup", "prune", "far", "--yes"), HELD)
    assert os.path.exists(damaged)


def test_an_alarm_holds_the_history_of_a_promoted_primary(site):
    begin(site, others=[backup("other", site.path("other"), keep_days=30)])
    attack(site)
    site.in_sync()
    site.knarr("promote", "far", "--yes")
    has(site.refused("backup", "prune", "primary", "--yes"), HELD)
    assert len(os.listdir(site.path("far/.knarr-prior"))) == len(PHOTOS)


def test_the_preview_counts_only_the_files_that_no_name_keeps(site):
    prune = begin(site)
    for name in "deleted", "renamed", "edited", "back":
        site.write(name, name, "--wait")
    site.knarr("rm", "deleted", "--wait")
    first = moment(site)
    site.knarr("mv", "renamed", "new name", "--wait")
    site.write("edited", "again", "--wait")
    site.knarr("rm", "back", "--wait")
    site.write("back", "again", "--wait")
    site.write("late", "late", "--wait")
    site.knarr("rm", "late", "--wait")
    preview = run(site, prune + first)
    has(preview, first + ": up to 7 B; 1 file would", "2 files would be gone altogether")
    assert prunes_in(preview) == [prune + shlex.quote(first) + " --yes", prune + "0s --yes"]
    assert prunes_in(run(site, prune + "0s late")) == ["knarr backup prune far %slate --versions-before 0s --yes" % ROOT]

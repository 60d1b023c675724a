"""Redirected files, whose content is on backups instead of the primary."""

import json
import os
import pathlib
import shutil
import signal
import time

import pytest

from support import MIB, ROOT, TIMEOUT_SECONDS, backup, content_of, files_in, has, redirect_target, replace, until
from support.health import ends_ok, expect, follow, problems
from support.marks import with_each_primary
from support.redirects import (ZIP, await_both_hold, await_read_order, await_released, clients_see, configure, content_count,
                               extensions, files, has_only, over_size, put, redirecting, rule)


# ---- placement -----------------------------------------------------------------------------


@with_each_primary
def test_a_redirected_file_is_on_its_targets_and_seen_like_any_other(site):
    redirecting(site, ZIP)
    put(site, "a.zip", 3)
    put(site, "d/B.PDF", 4)
    put(site, "a.txt", 5)
    await_released(site, "a.zip", "d/B.PDF")
    has_only(site, "one", "a.txt", "a.zip", "d/B.PDF")
    has_only(site, "two", "a.txt", "a.zip", "d/B.PDF")
    has_only(site, "rest", "a.txt")
    clients_see(site, **{"a.zip": "xxx", "d/B.PDF": "xxxx", "a.txt": "xxxxx"})
    has(site.knarr("glob", "**/*.PDF", "-u", ROOT), "B.PDF")
    has(site.knarr("grep", "xxxx", "-u", ROOT), "B.PDF")


def test_the_first_matching_rule_decides(site):
    redirecting(site, rule(extensions("zip"), "two"), rule(over_size(0), "one"))
    put(site, "a.zip", 3)
    put(site, "b", 3)
    put(site, "empty", 0)
    await_released(site, "a.zip", "b")
    has_only(site, "one", "b", "empty")
    has_only(site, "two", "a.zip", "empty")


def test_only_the_targets_of_a_file_count_for_its_quorum(site):
    """A quorum counts targets; the others do not get the file and are not asked."""
    redirecting(site, ZIP, sync_type="sync", write_ack_count=3, write_ack_timeout_ms=20000)
    answer = json.loads(site.write(ROOT + "a.zip", "x", "--json"))
    assert (answer["required"], answer["acked"]) == (2, 2)
    assert [(c["name"], c["state"]) for c in answer["backups"]] == [("one", "acked"), ("two", "acked"), ("rest", "excluded")]
    has(answer["backups"][2]["reason"], "redirects[0]: FileExtensionPolicy '(pdf|zip)'")


def test_the_rule_and_the_place_of_a_redirected_file_are_explained(site):
    """Before the write, and after the release. A read counts as a redirect hit."""
    redirecting(site, ZIP)
    has(site.knarr("config", "explain", ROOT + "a.zip"), "read      primary",
        "kept      not on the primary, because of redirects[0]: FileExtensionPolicy '(pdf|zip)'",
        "rest  excluded by redirects[0]")
    put(site, "a.zip", 3)
    await_released(site, "a.zip")
    found = json.loads(site.knarr("config", "explain", ROOT + "a.zip", "--json"))
    assert (found["read"], found["exists"], found["size"]) == ("one, two", True, 3)
    assert "redirect" not in json.loads(site.knarr("config", "explain", ROOT + "a.txt", "--json"))
    site.knarr("read", ROOT + "a.zip")
    metrics = json.loads(site.knarr("status", "--json"))["read_route_metrics"]
    assert (metrics["redirect_hits"], metrics["primary_hits"]) == (1, 0)


# ---- dead targets ----------------------------------------------------------------------------


def test_the_next_target_takes_the_file_while_the_first_target_is_down(site):
    redirecting(site, ZIP, one="all down")
    put(site, "a.zip", 3)
    has_only(site, "primary")
    clients_see(site, **{"a.zip": "xxx"})
    site.steer("one.control", "")
    site.in_sync()
    site.steer("two.control", "all down")
    until(lambda: site.run("read", ROOT + "a.zip").stdout == b"xxx", "read from the other")


@with_each_primary
def test_a_file_stays_on_the_primary_until_a_target_has_the_content(site):
    redirecting(site, ZIP, one="all down", two="all down")
    put(site, "a.zip", 3)
    clients_see(site, **{"a.zip": "xxx"})
    has_only(site, "primary", "a.zip")
    site.stop(signal.SIGKILL)
    site.start()
    clients_see(site, **{"a.zip": "xxx"})
    site.steer("two.control", "")
    has_only(site, "primary")
    clients_see(site, **{"a.zip": "xxx"})


def test_a_dead_target_makes_one_file_unreadable_and_no_listing_wrong(site):
    redirecting(site, rule(extensions("zip"), "one"))
    put(site, "a.zip", 3)
    put(site, "a.txt", 3)
    await_released(site, "a.zip")
    site.steer("one.control", "all down")
    assert files(site) == {"a.zip": 3, "a.txt": 3}
    has(site.refused("read", ROOT + "a.zip"), "redirected to a backup", "UNAVAILABLE")
    assert site.knarr("read", ROOT + "a.txt") == "xxx"
    put(site, "b.txt", 3)
    site.refused("get", "-r", ROOT, site.path("got"))
    assert sorted(files_in(site.path("got"))) == ["a.txt", "b.txt"]
    site.knarr("mv", ROOT + "a.zip", ROOT + "b.zip")
    site.steer("one.control", "")
    until(lambda: site.run("read", ROOT + "b.zip").stdout == b"xxx", "the file can be read again")


@pytest.mark.parametrize("failure", ["retry io", "refused permission_denied"])
def test_a_read_reports_unreadable_content_but_not_a_short_outage(site, failure):
    redirecting(site, rule(extensions("zip"), "one"))
    put(site, "a.zip", 3)
    await_released(site, "a.zip")
    site.steer("one.control", "read fail " + failure)
    site.refused("read", ROOT + "a.zip")
    site.steer("one.control", "")
    until(lambda: site.run("read", ROOT + "a.zip").stdout == b"xxx" and not problems(site), "the outage is forgotten")
    site.steer("one.control", "\n".join("read fail %s path=%s" % (failure, path) for path in (".knarr-kept", "a.zip")))
    site.refused("read", ROOT + "a.zip")
    remedy = expect(site, "files_unreadable", "one")
    is_refused = failure.startswith("refused")  # the backup's own check of the file then fails, too
    if is_refused:
        retry = expect(site, "copies_failing", "one")
    site.steer("one.control", "")
    if is_refused:
        follow(site, retry, "knarr backup retry")
        site.in_sync()
    follow(site, remedy, "knarr verify --content --on one")
    ends_ok(site)


def test_a_failed_read_names_a_holder_that_is_no_longer_configured(site):
    redirecting(site, rule(extensions("zip"), "one"))
    put(site, "a.zip", 3)
    await_released(site, "a.zip")
    assert site.stop() == 0
    site.configure([backup("rest", site.path("rest"))])
    site.start()
    assert files(site) == {"a.zip": 3}
    has(site.refused("read", ROOT + "a.zip"), "no longer configured", "('one')")


def lose(site, name):
    """Stop the server, and take away this backup's disk."""
    assert site.stop() == 0
    os.rename(site.path(name), site.path("%s.%d" % (name, len(os.listdir(site.directory)))))


def accept(site, name, *more):
    """Accept a new place for the backup. Return the error text, or "" after a success."""
    done = site.run("backup", "accept", name, *more)
    return done.stderr.decode() if done.returncode else ""


@pytest.mark.slow
def test_accept_needs_yes_to_give_up_the_only_holder_of_a_file(site):
    """No --yes is needed while another target holds the content. A new disk becomes a holder by itself."""
    redirecting(site, ZIP)
    put(site, "a.zip", 3)
    await_released(site, "a.zip")
    for name in ("one", "two", "one", "two"):
        site.in_sync()
        clients_see(site, **{"a.zip": "xxx"})
        lose(site, name)
        assert accept(site, name) == ""
        site.start()
    lose(site, "two")
    assert accept(site, "two") == ""
    os.rename(site.path("one"), site.path("one.lost"))
    has(accept(site, "one"), "of 'one' has the only copy of 1 redirected", "a.zip", "knarr backup accept one --yes")
    done = site.run("backup", "accept", "one", "--yes")
    assert (done.returncode, b"a.zip" in done.stderr) == (0, True), done.stderr
    site.start()
    assert files(site) == {"a.zip": 3}


def test_targets_are_asked_in_the_order_given(site):
    """The second target gets the content first."""
    redirecting(site, rule(extensions("zip"), "two", "one"), two="all down")
    put(site, "a.zip", 3)
    has_only(site, "primary")
    site.steer("two.control", "")
    await_read_order(site, "a.zip", "two, one")


# ---- changes ------------------------------------------------------------------------


@with_each_primary
def test_a_file_is_released_when_it_grows_past_a_limit_and_recalled_when_it_shrinks(site):
    """Growing, shrinking, appending, truncating, writing at an offset, overwriting."""
    redirecting(site, rule(over_size(1), "one", "two"))
    put(site, "f", MIB)
    has_only(site, "primary", "f")
    put(site, "f", 2, "y", "--mode", "append")
    await_released(site, "f")
    has_only(site, "rest")
    assert site.knarr("read", ROOT + "f") == "x" * MIB + "yy"
    put(site, "f", 1, "z", "--mode", "append")
    put(site, "f", 1, "w", "--offset", "1")
    await_released(site, "f")
    assert site.knarr("read", ROOT + "f") == "xw" + "x" * (MIB - 2) + "yyz"
    site.knarr("truncate", ROOT + "f", "3")
    has_only(site, "primary", "f")
    assert site.knarr("read", ROOT + "f") == "xwx"
    has_only(site, "rest", "f")
    site.knarr("truncate", ROOT + "f", str(MIB + 1))
    await_released(site, "f")
    put(site, "f", 2)
    has_only(site, "primary", "f")
    clients_see(site, f="xx")


def test_a_rename_across_a_rule_releases_or_recalls_the_file(site):
    redirecting(site, ZIP)
    put(site, "a.zip", 3)
    await_released(site, "a.zip")
    site.knarr("mv", ROOT + "a.zip", ROOT + "b.pdf")
    await_released(site, "b.pdf")
    has_only(site, "one", "b.pdf")
    site.knarr("chmod", "600", ROOT + "b.pdf", "--wait")
    site.knarr("mv", ROOT + "b.pdf", ROOT + "c.txt")
    has_only(site, "primary", "c.txt")
    clients_see(site, **{"c.txt": "xxx"})
    assert os.stat(site.path("data/viking/default/resources/c.txt")).st_mode & 0o777 == 0o600
    has_only(site, "rest", "c.txt")
    site.knarr("mv", ROOT + "c.txt", ROOT + "d.zip")
    await_released(site, "d.zip")
    has_only(site, "rest")
    put(site, "e.txt", 1)
    site.knarr("mv", ROOT + "d.zip", ROOT + "e.txt")
    clients_see(site, **{"e.txt": "xxx"})


@with_each_primary
def test_a_directory_with_redirected_files_is_renamed_and_removed(site):
    redirecting(site, ZIP)
    for name in ("d/a.zip", "d/e/b.zip", "d/e/b.txt", "x/c.zip"):
        put(site, name, 3)
    await_released(site, "d/a.zip", "d/e/b.zip", "x/c.zip")
    site.knarr("mv", ROOT + "d", ROOT + "x/y")
    clients_see(site, **{"x/y/a.zip": "xxx", "x/y/e/b.zip": "xxx", "x/y/e/b.txt": "xxx", "x/c.zip": "xxx"})
    site.stop(signal.SIGKILL)
    site.start()
    clients_see(site, **{"x/y/a.zip": "xxx", "x/y/e/b.zip": "xxx", "x/y/e/b.txt": "xxx", "x/c.zip": "xxx"})
    site.in_sync()
    has_only(site, "one", "x/c.zip", "x/y/a.zip", "x/y/e/b.txt", "x/y/e/b.zip")
    site.knarr("rm", "-r", ROOT + "x/y")
    clients_see(site, **{"x/c.zip": "xxx"})
    has_only(site, "one", "x/c.zip")
    site.knarr("rm", ROOT + "x/c.zip")
    assert files(site) == {}


@with_each_primary
def test_targets_remove_the_content_of_deleted_and_replaced_files_also_after_a_crash(site):
    redirecting(site, ZIP, knarr={"checkpoint_interval_ms": 50})
    for round in range(3):
        for name in ("a.zip", "b.zip", "d/c.zip"):
            put(site, name, 3 + round)
        await_released(site, "a.zip", "b.zip", "d/c.zip")
        if round == 1:
            site.stop(signal.SIGKILL)
            site.start()
    site.knarr("rm", "-r", ROOT + "d")
    put(site, "more.txt", 1)
    await_both_hold(site, 2)


def test_a_target_removes_unused_content_after_the_last_rule_is_gone(site):
    """The target is down until the rules are gone."""
    redirecting(site, ZIP)
    put(site, "a.zip", 3)
    await_released(site, "a.zip")
    await_both_hold(site, 1)
    site.steer("two.control", "all down")
    site.knarr("rm", "viking://resources/a.zip")
    until(lambda: content_count(site, "one") == 0, "the reachable target removes the content", 30)
    assert site.stop() == 0
    site.steer("two.control", "")
    configure(site)
    site.start()
    await_both_hold(site, 0)


def test_a_target_removes_unused_content_whose_acknowledgement_was_lost(site):
    """The target stores the content, but the answer is lost. Then the file changes."""
    redirecting(site, ZIP)
    for is_killed in (False, True):
        site.steer("two.control", "link lose retry io")
        put(site, "a.zip", 3)
        until(lambda: content_count(site, "two") > 0, "the target holds the content")
        if is_killed:
            site.stop(signal.SIGKILL)
            site.start()
        put(site, "a.zip", 4)
        site.steer("two.control", "")
        await_released(site, "a.zip")
        await_both_hold(site, 1)


@with_each_primary
def test_no_crash_leaves_a_file_in_two_places_or_in_none(site):
    """The server is killed again and again during releases and recalls."""
    redirecting(site, rule(over_size(0), "one", "two"), knarr={"checkpoint_interval_ms": 20})
    content = ""
    for round in range(12):
        put(site, "f", 1, "abcdefghijkl"[round], "--mode", "append")
        content += "abcdefghijkl"[round]
        if round % 3:
            site.knarr("mv", ROOT + "f", ROOT + "g")
            site.knarr("mv", ROOT + "g", ROOT + "f")
        site.stop(signal.SIGKILL)
        site.start()
        clients_see(site, f=content)
    await_released(site, "f")


def test_a_start_clears_the_paths_of_more_released_files_than_one_batch(site):
    names = ["%d.zip" % number for number in range(40)]
    redirecting(site, rule(extensions("zip"), "one"))
    for name in names:
        put(site, name, 3)
    await_released(site, *names)
    assert site.stop() == 0
    for name in names:
        shutil.copy2(site.path("one/default/resources", name), site.path("data/viking/default/resources"))
    site.start()
    has_only(site, "primary")


# ---- the only copy -----------------------------------------------------------------------------


def test_the_content_file_does_not_vouch_for_an_older_file_at_its_path(site):
    """While the manifest knows no file at a path, a read of the path gets the content file. But the verifier must get the file that
    really lies there, or its old bytes become the only copy of the next write."""
    shown = pathlib.Path(site.path("store/default/resources/a.zip"))
    redirect_target.begin(site, backup("store", site.path("store")), is_encrypted=True)
    redirect_target.write(site, {"a.zip": "old"})
    older = shown.read_bytes()
    shown.unlink()
    (shown / "obstacle").mkdir(parents=True)  # so "new" gets a content file, but no link at its path
    site.write(ROOT + "a.zip", "new")
    until(lambda: "is in the way" in site.run("status", ROOT + "a.zip").stdout.decode(), "the link has failed")
    site.knarr("backup", "pause", "store")
    site.write(ROOT + "a.zip", "new")
    shutil.rmtree(shown)
    shown.write_bytes(older)
    shutil.copystat(site.path("data/viking/default/resources/a.zip"), shown)  # with this time, the backup has it verified
    site.knarr("backup", "resume", "store")
    await_released(site, "a.zip")
    clients_see(site, **{"a.zip": "new"})


@pytest.mark.parametrize("old, new", [("d", "e"), ("d/a.zip", "d/b.zip")])
def test_an_imported_file_is_not_renamed_before_its_holder_confirms_it(site, old, new):
    """OpenViking has left the only copy on a target that can be read, but cannot record anything yet."""
    for name, content in (("one/default/resources/d/a.zip", "only"),
                          ("data/viking/default/resources/d/.redirect.json", '{"version":1,"entries":{"a.zip":{"targets":["one"]}}}')):
        os.makedirs(os.path.dirname(site.path(name)))
        replace(site.path(name), content)
    redirecting(site, rule(extensions("zip"), "one"), one="put down")
    early = site.run("mv", ROOT + old, ROOT + new)
    site.steer("one.control", "")
    name, = files(site)
    until(lambda: site.run("read", ROOT + name).stdout == b"only", "the file can be read")
    site.in_sync()
    has(early.stderr.decode(), "no backup has confirmed")
    until(lambda: site.run("mv", ROOT + old, ROOT + new).returncode == 0, "the rename is allowed")
    site.in_sync()
    clients_see(site, **{name.replace(old, new): "only"})


# ---- other policies -----------------------------------------------------------------------------


def test_under_other_policies_a_file_keeps_its_place_until_it_is_written(site):
    redirecting(site, ZIP)
    put(site, "a.zip", 3)
    put(site, "b.zip", 3)
    await_released(site, "a.zip", "b.zip")
    assert site.stop() == 0
    redirecting(site)
    clients_see(site, **{"a.zip": "xxx", "b.zip": "xxx"})
    has_only(site, "primary")
    put(site, "a.zip", 4)
    has_only(site, "primary", "a.zip")
    has_only(site, "rest", "a.zip", "b.zip")
    assert site.stop() == 0
    redirecting(site, rule(extensions("zip"), "two"))
    has_only(site, "primary", "a.zip")
    put(site, "a.zip", 5)
    has_only(site, "primary")
    has_only(site, "rest", "b.zip")
    clients_see(site, **{"a.zip": "xxxxx", "b.zip": "xxx"})


def test_a_rename_under_a_new_rule_does_not_make_a_damaged_copy_the_only_copy(site):
    """The file is older than the rule, so only the rename moves the content off the primary."""
    redirecting(site)
    put(site, "a.zip", 3, "x", "--wait")
    assert site.stop() == 0
    for target in "one", "two":
        copy = site.path(target, "default/resources/a.zip")
        before = os.stat(copy)
        with open(copy, "r+b") as file:
            file.write(b"y")
        os.utime(copy, ns=(before.st_atime_ns, before.st_mtime_ns))
    redirecting(site, ZIP)
    site.knarr("mv", ROOT + "a.zip", ROOT + "b.zip")
    await_released(site, "b.zip")
    clients_see(site, **{"b.zip": "xxx"})


def test_rules_that_change_after_a_crash_lose_no_file(site):
    """Only the journal says where the file went, and no policy does any more."""
    for policies in ([], [rule(extensions("doc"), "two")]):
        redirecting(site, ZIP, knarr={"checkpoint_interval_ms": 600000})
        put(site, "a.zip", 3)
        await_released(site, "a.zip")
        site.stop(signal.SIGKILL)
        for _ in range(2):  # a target frees content that no row needs
            redirecting(site, *policies)
            clients_see(site, **{"a.zip": "xxx"})
            assert site.stop() == 0


@pytest.mark.slow
def test_rules_may_change_during_releases_and_recalls(site):
    """Each reload comes during reads, changes and renames of redirected files."""
    redirecting(site, ZIP)
    put(site, "large.zip", 20 * MIB)
    put(site, "0.zip", MIB)
    await_released(site, "large.zip", "0.zip")
    for number in range(6):
        configure(site, *[[], [rule(extensions("zip"), "two")], [ZIP]][number % 3])
        traffic = [site.start_client("get", ROOT + "large.zip", site.path("got")),
                   site.start_client("write", ROOT + "n%d.zip" % number, "--content", "%d" % number),
                   site.start_client("chmod", "6%d0" % number, ROOT + "large.zip"),
                   site.start_client("mv", ROOT + "%d.%s" % (number, ("zip", "txt")[number % 2]),
                                     ROOT + "%d.%s" % (number + 1, ("txt", "zip")[number % 2]))]
        assert json.loads(site.knarr("config", "reload", "--json"))["status"] == "done"
        for client in traffic:
            assert client.communicate(timeout=TIMEOUT_SECONDS)[1] == b""
        assert content_of(site.path("got")) == b"x" * 20 * MIB
    assert site.knarr("read", ROOT + "6.zip") == "x" * MIB
    for number in range(6):
        assert site.knarr("read", ROOT + "n%d.zip" % number) == "%d" % number
    put(site, "last.zip", 3)
    until(lambda: not os.path.exists(site.path("data/viking/default/resources/last.zip")),
          "the file leaves the primary")


def test_a_redirected_file_can_be_read_during_a_reload(site):
    """The reload restarts both holders, and their places open slowly."""
    redirecting(site, ZIP)
    put(site, "a.zip", 3)
    await_released(site, "a.zip")
    await_both_hold(site, 1)
    time.sleep(3.5)  # outlasts the time for which reads wait for holders after a start
    configure(site, ZIP, one="open slow 1000", two="open slow 1000", control="other")
    clients = [site.start_client("config", "reload")]
    while clients[0].poll() is None:
        clients.append(site.start_client("read", ROOT + "a.zip"))
        time.sleep(0.02)
    assert {client.communicate() for client in clients[1:]} == {(b"xxx", b"")}
    assert clients[0].returncode == 0


@pytest.mark.slow
def test_a_large_file_comes_from_another_target_when_one_has_lost_it(site):
    redirecting(site, rule(over_size(1), "one", "two"))
    with open(site.path("source"), "wb") as file:
        for i in range(40):
            file.write(bytes([i]) * MIB)
    site.knarr("put", site.path("source"), ROOT + "large")
    await_released(site, "large")
    site.in_sync()
    assert len(os.listdir(site.path("one/.knarr-kept"))) == 1
    until(lambda: os.path.isdir(site.path("two/.knarr-kept")), "both targets hold the content")
    shutil.rmtree(site.path("one/.knarr-kept"))
    site.knarr("get", ROOT + "large", site.path("copy"))
    assert content_of(site.path("copy")) == content_of(site.path("source"))

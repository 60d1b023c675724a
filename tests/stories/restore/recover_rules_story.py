"""The sources of a recovery mislead, because a backup lags or something has crashed. Each story is the smallest case of
a rule in actors/recovery/, whose comment names it."""

import os
import re
import shutil
import signal
import subprocess

from support import ROOT, TIMEOUT_SECONDS, backup, content_of, files_in, has, manifest, replace, until
from support.damage import await_holders
from support.former_primary import promote_and_stop
from support.recovery import PRIMARY, begin, contents, drop_items, lose_primary, steered, stop_and_lose_workspace, write_in_vain
from support.redirects import await_released, clients_see, extensions, rule
from support.terminal import Terminal

ZIP_TO_B = {"redirects": [rule(extensions("zip"), "b")]}


def run_until_killed(site, fault, *words):
    done = site.run(*words, env={**site.environment(), "KNARR_FAULT": fault})
    has(done.stderr.decode(), "fault: kill")


# ---- which version comes back --------------------------------------------------------------------


def test_a_deleted_file_does_not_stand_in_for_a_new_one_of_its_name(site):
    site.configure([backup("b", site.path("b")), steered(site, "c")])
    begin(site, file="deleted")
    site.knarr("backup", "pause", "b")
    site.knarr("rm", ROOT + "file")
    site.knarr("wait", "--on", "c")
    until(lambda: site.status("c").get("recovery_point_ms") == 0, "c has a point without the file")
    write_in_vain(site, "c", "file")
    stop_and_lose_workspace(site)
    said = site.knarr("recover", code=1)
    assert contents(site) == {}
    has(said, "missing (1)")


def test_a_file_gives_way_to_a_directory_that_only_its_children_show(site):
    """The file is in the recovery point. The story drops the directory's row, as if it had not arrived yet."""
    site.configure([steered(site, "b")])
    begin(site, a="a file")
    write_in_vain(site, "b", "stuck")
    site.knarr("rm", ROOT + "a")
    site.write(ROOT + "a/b", "newer", "--wait")
    stop_and_lose_workspace(site)
    drop_items(site.path("b"), lambda item: (item["path"], item["kind"]) == ("/default/resources/a", manifest.DIRECTORY))
    said = site.knarr("recover", code=1)
    assert contents(site) == {"a/b": "newer"}
    assert "manifest" not in said


def test_a_repeated_recovery_replaces_the_older_version_that_stood_in(site):
    """'b' knows of the last write, but only 'c' has its content."""
    site.configure([steered(site, "b"), backup("c", site.path("c"))])
    begin(site, file="first")
    write_in_vain(site, "b", "file")
    site.knarr("wait", "--on", "c")
    stop_and_lose_workspace(site)
    os.rename(site.path("c"), site.path("away"))
    has(site.knarr("recover", code=1), "older (1)")
    os.rename(site.path("away"), site.path("c"))
    site.knarr("recover")
    assert contents(site) == {"file": "refused"}


def test_a_file_stays_removed_if_the_manifest_has_lost_the_removal(site):
    def segments_after(*words):
        site.start()
        site.knarr(*words)
        site.in_sync()
        assert site.stop() == 0
        return set(manifest.segment_files(site.path("b")))

    site.configure([backup("b", site.path("b"), keep_days=30)])
    known = segments_after("write", ROOT + "removed", "--content", "precious")
    segments_after("rm", ROOT + "removed")
    for file in segments_after("write", ROOT + "later", "--content", "later") - known:
        if b"/removed" in content_of(file):
            os.remove(file)
    lose_primary(site, catalog=True)
    has(site.knarr("recover", code=1), "missing (1)", ROOT + "removed")
    assert contents(site) == {"later": "later"}


def test_the_list_of_a_snapshot_does_not_come_back_without_its_pieces(site):
    """The backup gets the list of OpenViking's next snapshot, but not the piece that it names."""
    state, stored = "s3://openviking-state/", site.path("data/viking/default/buckets/openviking-state")
    site.configure([steered(site, "b")])
    site.start()
    site.write(state + "old", "a piece")
    site.write(state + "list", "old")
    site.in_sync()
    site.steer("b.control", "put fail refused permission_denied path=state/new")
    site.write(state + "new", "a piece")
    site.write(state + "list", "new", "--wait")
    stop_and_lose_workspace(site)
    site.run("recover")
    assert (content_of(stored + "/list"), sorted(files_in(stored))) == (b"old", ["list", "old"])


# ---- where its content is ------------------------------------------------------------------------


def test_content_is_found_among_the_priors_although_the_manifest_does_not_say_so(site):
    """The story takes the last segments away, as if they had found no room."""
    site.configure([backup("b", site.path("b"), keep_days=30)])
    begin(site, a="content")
    assert site.stop() == 0
    subprocess.run(["cp", "-a", "b/.knarr-manifest", "b/.knarr-place", "."], cwd=site.directory, check=True)
    site.start()
    site.knarr("rm", ROOT + "a")
    site.in_sync()
    stop_and_lose_workspace(site)
    shutil.rmtree(site.path("b/.knarr-manifest"))
    for name in ".knarr-manifest", ".knarr-place":
        os.rename(site.path(name), site.path("b", name))
    site.knarr("recover")
    assert contents(site) == {"a": "content"}


def test_a_downloaded_bucket_gives_its_files_while_only_some_names_are_escaped(site):
    """A server has given one directory its real name, and has crashed."""
    files = {"a+/b+": "real, then escaped", "c+/d+": "escaped twice", "e+": "real"}
    site.configure([backup("b", site.path("b"))])
    begin(site, **files)
    stop_and_lose_workspace(site)
    marker = site.path("b/.knarr-place")
    replace(marker, re.sub(r"(?m)^escaped .*\n", "", content_of(marker).decode()) + "escaped +\n")
    for real, escaped in ("a+/b+", "a+/b!2B"), ("c+/d+", "c+/d!2B"), ("c+", "c!2B"):
        os.rename(site.path("b/default/resources", real), site.path("b/default/resources", escaped))
    site.knarr("recover")
    assert contents(site) == files


def test_both_names_of_a_renamed_redirected_file_get_content_of_their_own(site):
    """'b' misses the rename, and 'c' reaches no recovery point after it. So the old name comes back, too."""
    site.configure([backup("b", site.path("b")), steered(site, "c")], knarr={"checkpoint_interval_ms": 100},
                   agfs={"redirects": [rule(extensions("zip"), "b", "c")]})
    begin(site, **{"old.zip": "content"})
    await_released(site, "old.zip")
    site.knarr("backup", "pause", "b")
    write_in_vain(site, "c", "stuck")
    site.knarr("mv", ROOT + "old.zip", ROOT + "new.zip")
    site.knarr("wait", ROOT + "new.zip", "--on", "c")
    stop_and_lose_workspace(site)
    site.steer("c.control", "")
    site.run("recover")
    site.start()
    for name in "old.zip", "new.zip":
        await_holders(site, name, "bc")
    clients_see(site, **{"old.zip": "content", "new.zip": "content"})


def test_a_drill_reports_no_damage_for_a_file_that_a_client_overwrites_meanwhile(site):
    """The slow backup 'c' holds the drill between the manifest of 'b' and its copy."""
    site.configure([backup("b", site.path("b")), steered(site, "c")])
    begin(site, a="first")
    site.knarr("backup", "pause", "c")
    site.steer("c.control", "read slow 600000")
    drill = Terminal(site, ["knarr", "drill"])
    drill.expect("3 files")  # the progress counts the rows of 'b', with those of two directories
    site.write(ROOT + "a", "other")
    site.knarr("wait", "--on", "b")
    site.steer("c.control", "")
    status, said = drill.end()
    assert (status, "damaged" in said) == (0, False), said


# ---- what stays on the primary and on the other backups --------------------------------------------


def test_a_power_cut_does_not_take_both_names_of_a_file_that_makes_way(site):
    """The command dies instead of its first flush after the link, so the story may undo that link."""
    site.configure([backup("b", site.path("b"))])
    begin(site, a="right")
    assert site.stop() == 0
    replace(site.path(PRIMARY, "a"), "only here")
    run_until_killed(site, "call=syncfs after=point:linked_aside do=kill", "recover")
    shutil.rmtree(site.path("data/viking/.knarr-aside"))
    assert contents(site) == {"a": "only here"}


def test_an_absent_disk_keeps_the_former_name_of_a_missing_file(site):
    """Only 'b' has the content, under the old name. It is not even configured, so the recovery cannot ask for it."""
    home = backup("c", site.path("c"), excludes=[extensions("zip")])
    site.configure([backup("b", site.path("b")), home])
    begin(site, **{"old.zip": "the last copy"})
    site.knarr("backup", "pause", "b")
    site.knarr("mv", ROOT + "old.zip", ROOT + "new.zip")
    site.knarr("wait", "--on", "c")
    stop_and_lose_workspace(site)
    site.configure([home])
    has(site.knarr("recover", code=1), "missing (1)")
    site.configure([backup("b", site.path("b")), home])
    site.start()
    site.run("verify")
    until(lambda: site.status("b")["missing"] + site.status("b")["set_aside"] > 0, "the server has judged the file")
    site.run("backup", "prune", "b", "--yes")
    assert content_of(site.path("b/default/resources/old.zip")) == b"the last copy"


def test_a_backup_adds_its_redirected_file_to_an_adopted_primary(site):
    site.configure([backup("b", site.path("b"))], agfs=ZIP_TO_B)
    begin(site, **{"a": "on the primary", "b.zip": "redirected"})
    await_released(site, "b.zip")
    assert site.stop() == 0
    site.configure([])
    site.rebuild_catalog()
    site.start()
    assert site.stop() == 0
    site.configure([backup("b", site.path("b"))], agfs=ZIP_TO_B)
    site.knarr("recover")
    site.start()
    clients_see(site, **{"a": "on the primary", "b.zip": "redirected"})


# ---- promotions ----------------------------------------------------------------------------------


def test_a_repeated_promotion_finds_the_content_that_it_has_set_aside(site):
    """The old name has become a directory, so its turn ends before that of the new name begins. The first attempt dies
    just before the new name has the content."""
    content = b"old " * 50000  # too large for the journal
    site.configure([backup("b", site.path("b"))])
    site.start()
    site.knarr("put", "-", ROOT + "first", stdin=content)
    site.in_sync()
    site.knarr("backup", "pause", "b")
    site.knarr("mv", ROOT + "first", ROOT + "second")
    site.write(ROOT + "first/inside", "new")
    site.stop(signal.SIGKILL)
    lose_primary(site)
    run_until_killed(site, "call=rename path=resources/second do=kill", "promote", "b", "--yes")
    site.knarr("promote", "b", "--yes")
    assert content_of(site.path("b/default/resources/second")) == content


def test_a_manifest_from_before_its_place_was_the_primary_is_not_believed(site):
    site.configure([backup("b", site.path("b"))])
    begin(site, stays="stays", removed="long gone")
    site.knarr("promote", "b", "--yes")
    site.knarr("rm", ROOT + "removed")
    site.write(ROOT + "new", "new")
    promote_and_stop(site, "former-primary")
    shutil.rmtree(site.path("data"))
    said = site.refused("recover")
    assert contents(site) == {}
    has(said, "has just been the primary", "knarr recover --unlisted")
    site.knarr("recover", "--unlisted")
    assert contents(site) == {"stays": "stays", "new": "new"}


def test_a_former_primary_is_not_promoted_before_its_manifest_lists_its_files(site):
    """The server dies when that manifest has only its first segment, which is empty. 'c' has an older recovery point."""
    site.configure([backup(name, site.path(name)) for name in "bc"])
    begin(site, early="early")
    site.knarr("backup", "pause", "c")
    site.write(ROOT + "late", "late")
    promote_and_stop(site, "b")
    site.server_environment["KNARR_FAULT"] = "call=rename path=viking/.knarr-manifest do=kill-after"
    assert site.spawn().wait(TIMEOUT_SECONDS) == -signal.SIGKILL
    for lost in "b", "data/.knarr":
        shutil.rmtree(site.path(lost))
    done = site.run("promote", "former-primary", "--yes")
    assert contents(site) == {"early": "early", "late": "late"}
    has(done.stderr.decode(), "has just been the primary", "knarr recover --unlisted")

"""Rules by path: a rename into or out of a ruled folder ends with the right copies, and loses no file."""

import glob
import json
import os
import shutil
import signal

from support import ROOT, backup, content_if_there, has, needs_no_worker, until

FILES = {"small": b"small", "deep/large": b"large" * 40000}
PLACES = {"primary": "data/viking", "a": "a", "b": "b"}


def rule(*folders, **more):
    return {"type": "FilePathPolicy", "paths": [folder if "://" in folder else ROOT + folder for folder in folders], **more}


EXCLUDES = rule("once", "above/once", "s3://scratch"), rule("theirs", account="other")
REDIRECTS = rule("at-a", "above/at-a", target=["a"]), rule("at-b", target=["b"]), rule("at-both", target=["a", "b"])
WANTED = {"twice": "primary a b", "once": "primary a", "at-a": "a", "at-b": "b", "at-both": "a b"}


def configure(site, excludes=EXCLUDES, redirects=REDIRECTS, checkpoint_ms=50):
    site.configure([backup("a", site.path("a")), backup("b", site.path("b"), excludes=excludes)],
                   knarr={"checkpoint_interval_ms": checkpoint_ms}, agfs={"redirects": redirects})


def on(site, name, *path):
    return site.path(PLACES[name], "default/resources", *path)


def lies_on(site, folder, wanted):
    until(lambda: all(content_if_there(on(site, name, folder, file)) == content if name in wanted.split()
                      else not os.path.exists(on(site, name, folder, file)) for name in PLACES for file, content in FILES.items()),
          "%s is on '%s'" % (folder, wanted))


def await_placement(site, folder, wanted):
    holders = [] if "primary" in wanted else wanted.split()
    until(lambda: all(len(glob.glob(site.path(name, ".knarr-kept/*"))) == len(FILES) * (name in holders) for name in "ab"),
          "only %s keep %s" % (holders, folder))
    lies_on(site, folder, wanted)
    is_readable(site, folder)


def is_readable(site, folder):
    for file, content in FILES.items():
        assert site.knarr("get", "%s%s/%s" % (ROOT, folder, file), "-").encode() == content


def begin(site, folder, wanted=None, **more):
    configure(site, **more)
    site.start()
    for file, content in FILES.items():
        site.knarr("put", "-", "%s%s/%s" % (ROOT, folder, file), stdin=content)
    await_placement(site, folder, wanted or WANTED[folder])


def move(site, old, new):
    site.knarr("mv", ROOT + old, ROOT + new)


def lose_primary(site):
    assert site.stop() == 0
    shutil.rmtree(site.path("data"))
    site.knarr("recover")


def tour(site, *names):
    way = "twice once at-b at-a at-both at-b twice at-a once twice".split()
    begin(site, way[0])
    for old, new in zip(way, way[1:]):
        for name in names:
            move(site, old + name, new + name)
        is_readable(site, new)
        await_placement(site, new, WANTED[new])
        lies_on(site, old, "")
    site.in_sync()
    site.knarr("verify", "--content")
    site.knarr("status", "--check")


def test_a_directory_moves_from_rule_to_rule(site):
    tour(site, "")


def test_single_files_move_from_rule_to_rule(site):
    tour(site, "/small", "/deep/large")


def test_the_parent_of_a_ruled_folder_is_renamed(site):
    begin(site, "other/at-a", "primary a b")
    move(site, "other", "above")
    await_placement(site, "above/at-a", "a")
    move(site, "above", "other")
    await_placement(site, "other/at-a", "primary a b")


def test_the_copies_follow_through_a_crash_a_pause_and_a_second_rename(site):
    begin(site, "at-a", checkpoint_ms=600000)
    site.knarr("backup", "pause", "b")
    move(site, "at-a", "at-b")
    site.stop(signal.SIGKILL)
    configure(site)
    site.start()
    is_readable(site, "at-b")
    move(site, "at-b", "twice")
    lies_on(site, "twice", "primary a")
    site.knarr("backup", "resume", "b")
    await_placement(site, "twice", "primary a b")


def test_while_the_new_target_lags_a_recovery_finds_the_files_on_the_old_target(site):
    begin(site, "at-a")
    site.knarr("backup", "pause", "b")
    move(site, "at-a", "at-b")
    site.knarr("wait", "--on", "a")
    lose_primary(site)
    site.start()
    lies_on(site, "at-b", "b")
    is_readable(site, "at-b")


def test_the_check_fails_while_the_only_backup_of_a_folder_is_paused(site):
    begin(site, "at-b")
    site.knarr("backup", "pause", "a")
    site.write(ROOT + "twice/x", "x")
    until(lambda: site.run("status", "--check").returncode == 0, "b has all files")
    move(site, "at-b", "once")
    await_placement(site, "once", "primary")  # the check may pass while b keeps the content
    has(site.knarr("status", "--check", code=1), "lacks 2 files that no other backup has", "remedy: knarr backup resume a")
    site.knarr("backup", "resume", "a")
    await_placement(site, "once", WANTED["once"])
    until(lambda: site.run("status", "--check").returncode == 0, "everything is healthy")


def test_a_rename_into_an_exclude_does_not_drop_the_last_good_copy(site):
    begin(site, "twice", "primary a b")
    site.knarr("backup", "pause", "a")
    for file, content in FILES.items():
        os.remove(on(site, "a", "twice", file))
        before = os.stat(on(site, "primary", "twice", file))
        with open(on(site, "primary", "twice", file), "r+b") as rotten:
            rotten.write(content.upper())
        os.utime(rotten.name, ns=(before.st_atime_ns, before.st_mtime_ns))
    move(site, "twice", "once")
    lies_on(site, "once", "primary")
    site.knarr("backup", "resume", "a")
    lies_on(site, "once", "primary a")


def test_after_a_recovery_a_directory_leaves_its_rule_while_the_only_holder_is_away(site):
    needs_no_worker("moves the backup's directory")
    begin(site, "at-a")
    site.in_sync()
    lose_primary(site)
    os.rename(site.path("a"), site.path("away"))
    site.start()
    site.knarr("mv", ROOT + "at-a", ROOT + "at-b")
    os.rename(site.path("away"), site.path("a"))
    lies_on(site, "at-b", "b")
    is_readable(site, "at-b")


def test_explain_and_export_know_rules_by_path(site):
    def receivers(uri, *more):
        return "".join(entry["name"] for entry in json.loads(site.knarr(*more, "config", "explain", uri, "--json"))["backups"] if entry["gets"])

    begin(site, "once")
    has(site.knarr("config", "explain", ROOT + "once/deep"), "a directory", "excluded by excludes[0]: FilePathPolicy")
    has(site.knarr("config", "explain", ROOT + "at-b/x"), "not on the primary, because of redirects[1]: FilePathPolicy")
    assert [receivers(ROOT + name) for name in ("", "once/x", "once-more/x", "Once/x", "x/once/x", "theirs/x", "at-b")] == \
        ["ab", "a", "ab", "ab", "ab", "ab", "b"]
    assert (receivers("s3://scratch/x"), receivers(ROOT + "theirs/x", "--account", "other")) == ("a", "a")
    site.in_sync()
    assert site.stop() == 0
    has(site.knarr("openviking", "export"), "Remove each FilePathPolicy")


def test_after_the_end_of_an_exclude_ok_means_that_the_backup_has_the_older_files(site):
    configure(site, excludes=[], redirects=[])
    site.start()
    for folder, apply in ("reloaded", lambda: site.knarr("config", "reload")), ("restarted", lambda: (site.stop(signal.SIGKILL), site.start())):
        configure(site, excludes=[rule(folder)], redirects=[])
        site.knarr("config", "reload")
        site.write(ROOT + folder + "/file", "x")
        site.in_sync()
        assert content_if_there(on(site, "b", folder, "file")) is None
        configure(site, excludes=[rule("reloaded/file")] if folder == "restarted" else [], redirects=[])
        apply()
        until(lambda: site.run("status", "--check").stdout.startswith(b"OK: 2 backups, 0 pending"), "everything is healthy")
        assert content_if_there(on(site, "b", folder, "file")) == b"x"
    assert content_if_there(on(site, "b", "reloaded/file")) == b"x"  # only config apply takes a copy away


def test_plan_reload_and_config_apply_know_rules_by_path(site):
    begin(site, "twice")
    for rules, wanted in ({"excludes": [rule("twice")]}, "primary a"), ({"redirects": [rule("twice", target=["b"])]}, "b"):
        shutil.copy(site.conf, site.path("old.conf"))
        configure(site, **rules)
        has(site.knarr("--config", "old.conf", "config", "plan", site.conf), "drop 2 files")
        has(site.knarr("config", "reload"), "FilePathPolicy 'viking://resources/twice'")
        site.knarr("config", "apply", "--wait")
        await_placement(site, "twice", wanted)
    has(site.knarr("config", "plan", site.path("old.conf")), "backup 'a'  copy 2 files")  # only the catalog knows these files
    assert site.stop() == 0
    has(site.knarr("config", "plan", site.path("old.conf")), "backup 'a'  copy 2 files")


def test_a_target_must_not_exclude_its_files(site):
    size, extension = {"type": "FileOverSizePolicy", "max_size_mb": 1}, {"type": "FileExtensionPolicy", "extensions": ["zip"]}
    configure(site)
    site.start()
    for other in rule("d"), rule("d/e"), size, extension:
        for exclude, redirect in (rule("d"), other), (other, rule("d")):
            configure(site, [exclude], [{**redirect, "target": ["b"]}])
            done = site.run("config", "reload")
            has((done.stdout + done.stderr).decode(), "would be redirected to 'b', which excludes it")
    configure(site, [rule("d")], [rule("d", target=["a"]), {**size, "target": ["b"]}])
    site.knarr("config", "reload")

"""config apply moves existing files to the places that the new rules name."""

import ctypes
import json
import os
import pathlib
import signal
import sqlite3
from contextlib import closing

import pytest

from support import backup, content_of, encryption, files_in, flaky, has, until
from support.config_apply import FILES, apply, begin, configure
from support.damage import repair, rot, sync_and_restart, verify
from support.marks import with_each_primary
from support.reads import reading
from support.redirects import ZIP, await_both_hold, await_released, content_count, extensions, files, has_only, put, rule
from support.versions import moment

NO_TMP = {"type": "FileExtensionPolicy", "extensions": ["tmp"]}


def reload(site, *redirects, **more):
    configure(site, *redirects, **more)
    assert json.loads(site.knarr("config", "reload", "--json"))["status"] == "done"


def places_have(site, **names):
    """Assert that each place has exactly these files, and that clients can read all files."""
    for where, expected in names.items():
        has_only(site, where, *expected.split())
    assert files(site) == FILES
    for name, size in FILES.items():
        assert site.knarr("read", "viking://resources/" + name) == "x" * size


# ---- stories ---------------------------------------------------------------------------------


@with_each_primary
def test_files_move_to_the_places_that_new_rules_name_and_back(site):
    """A reload moves nothing. `config apply` moves the files to targets, to other targets, and back."""
    everything = " ".join(FILES)
    begin(site)
    reload(site, ZIP, excludes=[NO_TMP])
    places_have(site, primary=everything, one=everything, two=everything, rest=everything)
    assert apply(site, "--wait")["status"] == "done"
    places_have(site, primary="c.txt e.tmp", one=everything, two=everything, rest="c.txt")
    await_both_hold(site, 2)
    reload(site, rule(extensions("zip"), "two"))
    assert apply(site, "--wait")["status"] == "done"
    places_have(site, primary="c.txt e.tmp", one="c.txt e.tmp", two=everything, rest="c.txt e.tmp")
    until(lambda: (content_count(site, "one"), content_count(site, "two")) == (0, 2), "the old target lets go")
    reload(site)
    assert apply(site, "--wait")["status"] == "done"
    places_have(site, primary=everything, one=everything, two=everything, rest=everything)
    await_both_hold(site, 0)
    assert apply(site, "--wait") == {"status": "done", "moved": 0}


def restart(site, *redirects):
    assert site.stop() == 0
    configure(site, *redirects)
    site.start()


def upgrade(site, *redirects):
    """Restart with a catalog as 1.0 leaves it, which does not know the redirects of each backup."""
    assert site.stop() == 0
    with closing(sqlite3.connect(site.path("data/.knarr/catalog.db"))) as catalog, catalog:
        catalog.execute("DELETE FROM number WHERE name LIKE 'place/%/withheld'")
    configure(site, *redirects)
    site.start()


@pytest.mark.parametrize("change", [reload, restart, upgrade])
def test_new_redirects_fill_up_the_backups_without_config_apply(site, change):
    def refilled_by(*redirects):
        site.in_sync()
        before = len(site.logged())
        change(site, *redirects)
        site.in_sync()
        return [name for name in ("one", "two", "rest") if "backup_filled backup=" + name in site.logged()[before:]]

    everything = " ".join(FILES)
    begin(site, rule(extensions("zip"), "one"))
    await_released(site, "a.zip", "d/b.zip")
    assert refilled_by(rule(extensions("zip"), "one")) == []
    with open(site.path("two/default/resources/c.txt")) as copy:
        assert refilled_by(rule(extensions("zip"), "one", "two")) == ["two"]
        assert os.fstat(copy.fileno()).st_nlink == 1, "a file that the backup has is not copied again"
    places_have(site, primary="c.txt e.tmp", one=everything, two=everything, rest="c.txt e.tmp")
    assert refilled_by() == (["one", "two", "rest"] if change is upgrade else ["rest"])
    places_have(site, primary="c.txt e.tmp", one=everything, two=everything, rest=everything)
    for command in ("drill", "two"), ("drill", "rest"), ("verify", "--content"), ("status", "--check"):
        site.knarr(*command)


def test_a_file_survives_the_loss_of_its_former_target_once_the_rule_is_dropped(site):
    begin(site, rule(extensions("zip"), "one"))
    await_released(site, "a.zip", "d/b.zip")
    reload(site)
    site.in_sync()
    site.steer("one.control", "all down")
    site.knarr("backup", "remove", "one", "--lost", "--yes")
    apply(site, "--wait")
    places_have(site, primary=" ".join(FILES))


def test_a_new_order_of_the_rules_fills_up_an_encrypted_backup_once_the_only_holder_is_back(site):
    items = [flaky("one", site.path("one"), site.steer("control", "")), backup("two", site.path("two"))]
    rules = [rule(extensions("zip"), "one"), rule(extensions("zip", "iso"), "two")]
    encryption.begin(site, *items, agfs={"redirects": rules})
    put(site, "a.zip", 3)
    await_released(site, "a.zip")
    site.steer("control", "all down")
    encryption.configure(site, *items, agfs={"redirects": rules[::-1]})
    site.knarr("config", "reload")
    assert site.run("wait", "--on", "two", "--timeout", "5").returncode != 0
    site.steer("control", "")
    has_only(site, "two", "a.zip")
    site.in_sync()
    has(site.knarr("drill", "two"), "verified 1 file")


def test_config_apply_survives_a_kill_and_a_target_that_is_down(site):
    begin(site)
    reload(site, ZIP)
    site.steer("two.control", "all down")
    assert site.knarr("config", "apply").split(";")[0] == "files and copies are moved in the background"
    assert apply(site)["status"] == "moving"
    site.stop(signal.SIGKILL)
    site.start()
    has_only(site, "primary", "c.txt", "e.tmp")
    site.steer("two.control", "")
    until(lambda: b"config_applied moved=" in content_of(site.path("log")), "config apply ends", 60)
    await_both_hold(site, 2)


@with_each_primary
def test_a_target_gets_a_fresh_copy_before_the_primary_releases_the_content(site):
    """The target's copy is damaged, but has the right size and time."""
    begin(site)
    rot(site.path("one/default/resources/a.zip"))
    reload(site, rule(extensions("zip"), "one"))
    assert apply(site, "--wait")["status"] == "done"
    places_have(site, primary="c.txt e.tmp", one=" ".join(FILES), two="c.txt e.tmp", rest="c.txt e.tmp")


def test_a_new_target_gets_a_fresh_copy_before_the_old_target_removes_the_content(site):
    """The backup "two" misses the first `config apply`, and so still has its old copy for the second."""
    begin(site)
    rot(site.path("two/default/resources/a.zip"))
    site.knarr("backup", "pause", "two")
    reload(site, rule(extensions("zip"), "one"))
    apply(site)
    has_only(site, "primary", "c.txt", "e.tmp")
    reload(site, rule(extensions("zip"), "two"))
    site.knarr("backup", "resume", "two")
    assert apply(site, "--wait")["status"] == "done"
    places_have(site, primary="c.txt e.tmp", one="c.txt e.tmp", two=" ".join(FILES), rest="c.txt e.tmp")
    until(lambda: content_count(site, "one") == 0, "the first target has let go")
    assert site.knarr("read", "viking://resources/a.zip") == "xxx"


def test_an_old_copy_is_used_if_the_first_target_is_gone(site):
    """No fresh copy can come from a target that is gone."""
    begin(site)
    site.knarr("backup", "pause", "two")
    reload(site, rule(extensions("zip"), "one"))
    apply(site)
    has_only(site, "primary", "c.txt", "e.tmp")
    assert site.stop() == 0
    site.configure([flaky("two", site.path("two"), site.steer("two.control", ""))],
                   agfs={"redirects": [rule(extensions("zip"), "two")]})
    site.start()
    site.knarr("backup", "resume", "two")
    assert apply(site, "--wait")["status"] == "done"
    places_have(site, primary="c.txt e.tmp", two=" ".join(FILES))


def test_a_new_backup_gets_all_existing_files(site):
    """No command is needed. Empty directories are copied, too."""
    old, new = backup("old", site.path("old")), backup("new", site.path("new"))
    site.configure([old])
    site.start()
    put(site, "a", 3)
    site.knarr("mkdir", "viking://resources/empty/below")
    site.in_sync()
    site.configure([old, new])
    assert json.loads(site.knarr("config", "reload", "--json"))["status"] == "done"
    site.in_sync()
    has(site.knarr("verify"), "new: 1 file, no findings")
    assert apply(site, "--wait") == {"status": "done", "moved": 0}


def drop_root_file_access():
    """Make servers that start from now on obey file modes, also as root."""
    drop_bound, override, read_search = 24, 1, 2
    for capability in (override, read_search):
        ctypes.CDLL(None).prctl(drop_bound, capability, 0, 0, 0)


def test_an_unreadable_directory_does_not_delay_other_files(site):
    """`config apply` names the directory, and the backups keep their copies of its files."""
    drop_root_file_access()
    old, new = backup("old", site.path("old")), reading(backup("new", site.path("new")))
    site.configure([old])
    site.start()
    for name in ("a", "shut/b", "z/c"):
        put(site, name, 3)
    site.in_sync(30)
    shut = site.path("data/viking/default/resources/shut")
    os.chmod(shut, 0)
    site.configure([old, new])
    assert json.loads(site.knarr("config", "reload", "--json"))["status"] == "done"
    until(lambda: {"a", "z/c"} <= set(files_in(site.path("new/default/resources"))), "all else is copied", 30)
    has(site.refused("config", "apply", "--wait"), "no permission to read 1 files", "viking://resources/shut")
    has(site.status("new")["reason"], "shut")
    assert site.status("old")["pending"] == 0
    assert set(files_in(site.path("old/default/resources"))) == {"a", "shut/b", "z/c"}
    os.chmod(shut, 0o755)
    site.in_sync(60)
    assert set(files_in(site.path("new/default/resources"))) == {"a", "shut/b", "z/c"}
    assert apply(site, "--wait") == {"status": "done", "moved": 0}


def test_a_truncated_file_is_repaired_and_a_foreign_directory_is_left_alone(site):
    begin(site)
    truncated, replaced = (site.path("data/viking/default/resources", name) for name in ("c.txt", "e.tmp"))
    before = os.stat(truncated)
    os.truncate(truncated, 1)
    os.utime(truncated, ns=(before.st_atime_ns, before.st_mtime_ns))
    os.remove(replaced)
    os.mkdir(replaced)
    until(lambda: site.run("config", "apply", "--wait").returncode == 0, "config apply succeeds")
    assert content_of(truncated) == b"xxxxx" and os.path.isdir(replaced)


def test_damaged_content_does_not_make_the_command_wait_for_ever(site):
    begin(site, rule(extensions("zip"), "one"))
    await_released(site, "a.zip", "d/b.zip")
    assert site.stop() == 0
    for path in pathlib.Path(site.path("one")).rglob("*"):
        if path.is_file() and path.read_bytes() == b"x" * FILES["a.zip"]:
            encryption.damage(path, 0)
    configure(site)
    site.start()
    has(site.refused("config", "apply", "--wait"), "no backup has an intact copy of 1 files, such as viking://resources/a.zip")


@pytest.mark.parametrize("encrypts", [False, True])
@pytest.mark.parametrize("applies", [False, True])
def test_a_repair_ends_the_damage_of_a_copy_that_a_new_rule_excludes(site, applies, encrypts):
    """The first version is the head of the damaged copy. Only the primary has the right bytes."""
    encryption.configure(site, backup("b1", site.path("b1"), keep_days=30), on=encrypts)
    site.start()
    site.write("a.tmp", "x" * 5000, "--wait")
    first = moment(site)
    site.write("a.tmp", "y" * 100, "--append", "--wait")
    sync_and_restart(site)
    second = moment(site)
    rot(site.path("b1/default/resources/a.tmp"), 200)
    encryption.configure(site, backup("b1", site.path("b1"), keep_days=30, excludes=[NO_TMP]), on=encrypts)
    site.knarr("config", "reload")
    if applies:
        apply(site, "--wait")
    if os.environ.get("KNARR_STORY_WORKERS"):  # a worker gets no excluded content
        site.run("verify", "--repair")
        has(site.knarr("verify", "--content", code=1), "knarr backup prune b1")
        site.knarr("backup", "prune", "b1", "--yes")
        site.knarr("rm", "a.tmp", "--wait")
    else:
        assert len(repair(site)) == 1
        site.knarr("rm", "a.tmp", "--wait")
        assert [site.knarr("cat", "a.tmp", "--at", time) for time in (first, second)] == ["x" * 5000, "x" * 5000 + "y" * 100]
    has_only(site, "b1")
    assert verify(site, "--content") == {}
    assert "damaged" not in site.knarr("drill", "b1")

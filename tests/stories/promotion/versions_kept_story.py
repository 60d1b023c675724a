"""The versions from before a promotion stay readable on the new primary, until they are pruned."""

import glob
import json
import os
import shutil
import signal

import pytest

from support import backup, content_of, encryption, has, same
from support.gateway import await_gateway
from support.page import R, get, post
from support.promotion import holders, make_past, restores_past, shows_past
from support.versions import moment

FORMS = pytest.mark.parametrize("is_encrypted", [False, True], ids=["plain", "encrypted"])


def begin(site, *names, is_encrypted=False, **more):
    encryption.configure(site, *(backup(name, site.path(name), keep_days=30) for name in names or ["new"]), on=is_encrypted, **more)
    site.start()
    return make_past(site)


def take_over(site):
    """Lose the primary together with the workspace."""
    site.stop(signal.SIGKILL)
    shutil.rmtree(site.path("data"))
    site.knarr("promote", "new", "--dir", site.path("spare"), "--yes")
    site.start()


def restart(site):
    assert site.stop() == 0
    site.start()


@FORMS
def test_a_takeover_with_the_only_backup_keeps_the_deleted_files(site, is_encrypted):
    before = begin(site, is_encrypted=is_encrypted)
    take_over(site)
    shows_past(site, before)
    restart(site)
    shows_past(site, before)
    restores_past(site, before)


@FORMS
def test_the_versions_outlast_a_second_promotion(site, is_encrypted):
    before = begin(site, is_encrypted=is_encrypted)
    has(site.knarr("promote", "new", "--yes"), "knarr backup prune primary")
    site.in_sync()
    shows_past(site, before)
    site.write("between", "came and went", "--wait")
    site.knarr("rm", "between", "--wait")
    site.in_sync()
    site.knarr("promote", "former-primary", "--old-name", "attic", "--yes")
    site.in_sync()
    shows_past(site, before, "attic")
    same(holders(site, "between"), ["primary"])
    site.knarr("restore", "between")
    same(site.knarr("cat", "between"), "came and went")
    restores_past(site, before)


def test_the_history_reaches_up_to_a_planned_promotion(site):
    begin(site)
    last = moment(site)
    site.knarr("promote", "new", "--yes")
    site.in_sync()
    same(site.knarr("ls", ".", "--at", last, "--from", "primary").split(), ["edited", "same"])
    site.write("later", "later")
    has(site.refused("ls", ".", "--at", moment(site), "--from", "primary"), "no backup reaches that time", "since its promotion")


@FORMS
def test_a_file_that_has_changed_since_the_promotion_has_no_content_there(site, is_encrypted):
    before = begin(site, is_encrypted=is_encrypted)
    take_over(site)
    same(holders(site, "same"), ["primary"])
    site.write("same", "SAME")
    site.knarr("rm", "edited")
    same(holders(site, "same"), [""])
    refusal = site.refused("cat", "same", "--at", before)
    has(refusal, "no backup has this version")
    assert "damaged" not in refusal
    same(holders(site, "edited"), ["", "primary"])
    site.refused("restore", "edited")
    same(site.knarr("cat", "edited"), "first")


def test_a_backup_knows_better_what_has_happened_since(site):
    before = begin(site, "new", "usb")
    site.knarr("promote", "new", "--yes")
    site.write("same", "SAME")
    site.knarr("rm", "edited")
    after = moment(site)
    site.write("letter", "dear Ann")
    site.in_sync()
    same(site.knarr("ls", ".", "--at", after).split(), ["same"])
    same([site.knarr("cat", "same", "--at", time) for time in (before, after)], ["same", "SAME"])
    same(holders(site, "same"), ["former-primary, usb"] * 2)
    same(holders(site, "letter"), ["former-primary, usb", "usb, primary"])
    site.knarr("restore", "edited")
    same(site.knarr("cat", "edited"), "second")


def test_a_restore_does_not_take_the_present_file_for_its_own_backup(site):
    before = begin(site)
    take_over(site)
    site.knarr("restore", "edited", "--at", before, "--overwrite")
    same(site.knarr("cat", "edited"), "first")
    same([content_of(path) for path in glob.glob(site.path("new/.knarr-aside/*/default/resources/edited"))], [b"second"])


def test_the_page_finds_and_restores_the_versions(site):
    begin(site, knarr={"http": True}, server={"port": 0})
    site.knarr("promote", "new", "--yes")
    site.knarr("backup", "remove", "former-primary", "--force")
    await_gateway(site)
    has([(entry["uri"], entry["isDir"]) for entry in get(site, "fs/deleted", uri=R).result()["entries"]], (R + "letter", False))
    found = get(site, "fs/versions", uri=R + "letter").result()
    version = found["entries"][1]
    same((found["has_versions"], version["backups"]), (True, "primary"))
    same(get(site, "fs/version", uri=R + "letter", since_ns=version["since_ns"]).body, b"dear Bob")
    post(site, "fs/restore", uri=R + "letter", since_ns=version["since_ns"]).result()
    same(site.knarr("cat", "letter"), "dear Bob")
    site.knarr("backup", "prune", "primary", "--yes")
    same(get(site, "fs/versions", uri=R + "letter").result(), {"entries": [], "has_more": False, "unseen": {}, "has_versions": False})


def test_a_prune_takes_other_files_first_and_then_the_versions_with_their_index(site):
    before = begin(site)
    take_over(site)
    site.knarr("restore", "edited", "--at", before, "--overwrite")
    has(site.knarr("backup", "prune", "primary", "--yes"), "1 file was removed", "repeat the command")
    same(site.knarr("cat", "letter", "--at", before), "dear Bob")
    site.knarr("backup", "add", "usb", site.path("usb"), "--yes")
    site.in_sync()
    indexes = len(glob.glob(site.path("spare/.knarr/index/*/catalog.db")))
    has(site.knarr("backup", "prune", "primary", "--yes"), "of history from the primary")
    assert not os.path.exists(site.path("new/.knarr-prior"))
    for _ in range(2):
        done = site.run("ls", "--deleted", "--json", ".")
        same((json.loads(done.stdout), done.stderr), ([], b""))
        same(len(glob.glob(site.path("spare/.knarr/index/*/catalog.db"))), indexes - 1)
        restart(site)

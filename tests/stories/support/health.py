"""health - cause a problem, follow its printed remedy, and end at OK.

    remedy = expect(site, "backup_paused", "b1")    waits for the item; all commands must print the same list
    follow(site, remedy, "knarr backup resume b1")    runs a command, which the remedy must name
    ends_ok(site)

`site` is a Site, or the Rig of a cluster. health_story.py demands an expect() for each row of base/health/codes.def.
"""

import contextlib
import json
import shutil
import sqlite3
import time

from support import ROOT, backup, has, same, until

POLL_SECONDS = 0.2


def verdict(site):
    return json.loads(site.run("status", "--check", "--json").stdout)


def codes(site):
    """The codes of the verdict. All directories of a story are on one disk, may be open to all users, and no story keeps a key
    elsewhere. So these notes are left out."""
    usual = "same_disk", "folder_same_disk", "backup_exposed", "key_not_copied"
    return [item["code"] for item in verdict(site)["items"] if item["code"] not in usual]


def problems(site):
    return [item["code"] for item in verdict(site)["items"] if item["is_problem"]]


def poll(site, condition, what):
    try:
        return until(lambda: condition() or time.sleep(POLL_SECONDS), what)
    except AssertionError as failure:
        raise AssertionError("%s; the check says: %s" % (failure, site.run("status", "--check").stdout.decode())) from None


def expect(site, code, subject="", *words):
    """Wait for the problem or note, with the words in its text or example. Returns its remedy."""
    def find():
        return next((item for item in verdict(site)["items"] if (item["code"], item["subject"]) == (code, subject)
                     and all(word in item["text"] + item["example"] for word in words)), None)

    item = poll(site, find, "%s %s %s" % (code, subject, words))
    if item["is_problem"]:
        has(site.knarr("status", "--check", code=2 if code == "no_answer" else 1), item["remedy"], *words)
    if code not in ("no_answer", "no_leader", "other_version"):
        has(site.knarr("status"), "[%s]" % code, *item["remedy"].split(" ; "), *words)
    if code != "no_answer":
        fails = item["is_problem"] and code != "no_backup"
        has([(check["status"], check["fix"]) for check in doctor(site)], ("FAIL" if fails else "WARN", item["remedy"]))
    return item["remedy"]


def doctor(site):
    return json.loads(site.run("doctor", "--json").stdout)["checks"]


def follow(site, remedy, command, *more):
    has(remedy, command)
    site.knarr(*command.split()[1:], *more)


def restart(site, remedy):
    has(remedy, "restart the server")
    same(site.stop(), 0)
    site.start()


def ends_ok(site, *notes):
    """Wait until the verdict has only these notes."""
    poll(site, lambda: codes(site) == list(notes), "OK with the notes %s" % (notes,))
    has(site.knarr("status", "--check"), "OK: ")


def disk(site, name, without=None, **more):
    if without:
        more["excludes"] = [{"type": "FilePathPolicy", "paths": [ROOT + without]}]
    return backup(name, site.path(name), **more)


def begin(site, *items, **more):
    site.configure(list(items) or None, **more)
    site.start()
    site.in_sync()


def await_saved_end(site, part):
    """Waits until the catalog on the disk has no finding with this part in its path."""
    def is_saved():
        """A copy of the catalog may be torn."""
        for name in "catalog.db", "catalog.db-wal":
            shutil.copy(site.path("data/.knarr", name), site.directory)
        with contextlib.suppress(sqlite3.DatabaseError), contextlib.closing(sqlite3.connect(site.path("catalog.db"))) as catalog:
            return not any(part in str(row) for row in catalog.execute("SELECT path FROM finding"))

    until(is_saved, "the catalog has saved the end of the finding")

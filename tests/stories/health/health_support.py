"""health_support - cause a problem, follow its printed remedy, and end at OK.

    remedy = expect(place, "backup_paused", "b1")    waits for the item; all commands must print the same list
    follow(place, remedy, "knarr sync resume b1")    runs a command, which the remedy must name
    ends_ok(place)

`place` is a Place, or the Rig of a cluster. health_story.py demands an expect() for each row of base/health/codes.def.
"""

import json
import time

from support import has, same, until

POLL_SECONDS = 0.2


def verdict(place):
    return json.loads(place.run("status", "--check", "--json").stdout)


def codes(place):
    """The codes of the verdict. All directories of a story are on one disk, so that note is left out."""
    return [item["code"] for item in verdict(place)["items"] if item["code"] != "same_disk"]


def problems(place):
    return [item["code"] for item in verdict(place)["items"] if item["is_problem"]]


def poll(place, condition, what):
    try:
        return until(lambda: condition() or time.sleep(POLL_SECONDS), what)
    except AssertionError as failure:
        raise AssertionError("%s; the check says: %s" % (failure, place.run("status", "--check").stdout.decode())) from None


def expect(place, code, subject="", *words):
    """Wait for the problem or note, with the words in its text or example. Returns its remedy."""
    def find():
        return next((item for item in verdict(place)["items"] if (item["code"], item["subject"]) == (code, subject)
                     and all(word in item["text"] + item["example"] for word in words)), None)

    item = poll(place, find, "%s %s %s" % (code, subject, words))
    if item["is_problem"]:
        has(place.knarr("status", "--check", code=2 if code == "no_answer" else 1), item["remedy"], *words)
    if code not in ("no_answer", "no_leader"):
        has(place.knarr("status"), "[%s]" % code, item["remedy"], *words)
    if code != "no_answer":
        fails = item["is_problem"] and code != "no_backup"
        has([(check["status"], check["fix"]) for check in doctor(place)], ("FAIL" if fails else "WARN", item["remedy"]))
    return item["remedy"]


def doctor(place):
    return json.loads(place.run("doctor", "--json").stdout)["checks"]


def follow(place, remedy, command, *more):
    has(remedy, command)
    place.knarr(*command.split()[1:], *more)


def restart(place, remedy):
    has(remedy, "restart the server")
    same(place.stop(), 0)
    place.start()


def ends_ok(place, *notes):
    """Wait until the verdict has only these notes."""
    poll(place, lambda: codes(place) == list(notes), "OK with the notes %s" % (notes,))
    has(place.knarr("status", "--check"), "OK: ")

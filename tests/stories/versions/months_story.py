"""Beyond keep_days, a backup keeps the end of each month, and every command that looks back knows that."""

import calendar
import hashlib
import os
import re
import shlex
import time

import pytest

from support import AT_WORKERS, MIB, ROOT, LeftOut, backup, clocks, content_of, has, health, replace, tree, until
from support.disks import Mounted
from support.encryption import configure as encrypt
from support.recovery import lose_primary
from support.redirects import extensions, rule
from support.trees import make
from support.versions import deleted, history, versions

DAY = 86400
JANUARY = {b"note": b"january", b"album": None, b"album/1": b"one", b"album/2": b"two"}
FEBRUARY = {b"note": b"february", b"log": b"a"}


class Calendar:
    """The server's clock, in the spring of 2025."""

    def __init__(self, site, day="01-28"):
        if not clocks.LIBRARIES or AT_WORKERS:
            raise LeftOut("needs libfaketime, and a backup in the server")
        self.site, self.offset = site, self.seconds(day) - int(time.time())
        clocks.start(site, "%+d" % self.offset)

    @staticmethod
    def seconds(day):
        return calendar.timegm(time.strptime("2025-%s 12" % day, "%Y-%m-%d %H"))

    def go_to(self, day):
        """A longer pause would count as less than two days, so let the backup see each day."""
        self.site.in_sync()
        while (left := round((self.seconds(day) - self.offset - time.time()) / DAY)) > 0:
            self.offset += DAY
            clocks.set_clock(self.site, "%+d" % self.offset)
            self.site.write("clock", str(left), "--wait")
            if time.gmtime(time.time() + self.offset + DAY).tm_mday == 1:  # or else the month may end with an earlier point
                self.site.in_sync()
        self.site.in_sync()


def disk(site, name="b", **more):
    return backup(name, site.path(name), **{"keep_days": 2, "keep_months": 3, **more})


def at(day):
    return "2025-%sT18:00:00Z" % day


def write(site, files):
    for name, content in files.items():
        if content is not None:
            site.knarr("put", "-", "home/" + name.decode(), stdin=content)


def await_thinning(site, *gone, name="note"):
    """The file "clock" has a version for each day, which stays as long as that day's point."""
    def is_thinned():
        site.write("clock", "now", "--wait")
        has_days = any("2025-02-11" < version["since"] < "2025-02-28" for version in versions(site, "clock"))
        return not has_days and not set(gone) & {version["size"] for version in versions(site, "home/" + name)}

    until(is_thinned, "the versions in between have expired")


def two_months(site):
    days = Calendar(site)
    write(site, JANUARY)
    days.go_to("02-03")
    write(site, {b"note": b"between" + b"!" * 10})
    days.go_to("02-10")
    site.knarr("rm", "-r", "home/album")
    write(site, FEBRUARY)
    days.go_to("03-02")
    write(site, {b"note": b"march"})
    site.knarr("write", "home/log", "--append", "--content", "b")
    days.go_to("03-07")
    await_thinning(site, 17)
    return days


def state(site, day, name):
    said = site.run("get", "-r", "home", site.path(name), "--at", at(day))
    assert said.returncode == 0, said
    return tree(site.path(name)), said.stderr.decode()


def test_every_command_reaches_the_ends_of_the_months(site):
    site.configure([disk(site)])
    two_months(site)
    has(site.knarr("status"), "kept for 2 days, and each month's end for 3 months")
    assert state(site, "01-31", "exact") == (JANUARY, "")
    assert state(site, "02-28", "february")[0] == FEBRUARY
    found, said = state(site, "02-05", "between")
    assert found == JANUARY
    has(said, "only the ends of the months", "state of 2025-01-31", "next one is from 2025-02-28")
    has(site.refused("ls", "home", "--at", at("01-02")), "its history begins at 2025-01-31")
    assert history(site, "home/note") == [b"march", b"february", b"january"]
    assert site.run("cat", "home/album/1", "--at", deleted(site, "home")["home/album/1"]).stdout == b"one"

    has(site.knarr("restore", "home/album"), "restored 2 files")
    refusal = site.refused("restore", "home", "--at", at("02-05"), "--overwrite")
    assert site.knarr("cat", "home/note") == "march"
    earlier, later = (shlex.split(words) for words in re.findall(r"knarr (restore .*? --overwrite)", refusal))
    for words, wanted in (earlier, "january"), (later, "february"):
        site.in_sync()
        site.knarr(*words)
        assert site.knarr("cat", "home/note") == wanted
    site.in_sync()
    site.knarr("verify", "--content")

    assert site.stop() == 0
    lose_primary(site, catalog=True)
    has(site.refused("recover", "--at", at("01-02"), "--consistent"), "the history begins at 2025-01-31")
    has(site.knarr("recover", "--at", at("02-05")), "as of 2025-01-31", "the next one is from 2025-02-28")
    assert tree(site.path("data/viking/default/resources/home")) == JANUARY


@pytest.mark.slow
def test_a_prune_and_its_preview_know_the_months(site):
    site.configure([disk(site)])
    two_months(site)
    has(site.run("backup", "prune", "b", "--versions-before", at("02-20")).stdout.decode(),
        "2 files would be gone altogether, and so would 1 monthly recovery point\n")
    site.knarr("backup", "prune", "b", "--versions-before", at("02-20"), "--yes")
    has(site.refused("get", "-r", "home", site.path("pruned"), "--at", at("02-05")), "its history begins at 2025-02-28")
    assert state(site, "03-01", "february")[0] == FEBRUARY
    site.knarr("verify", "--content")


@pytest.mark.slow
def test_the_prune_that_applies_fewer_days_leaves_the_months(site):
    site.configure([disk(site, keep_days=60, keep_months=1200)])
    days = Calendar(site)
    write(site, JANUARY)
    days.go_to("02-03")
    write(site, {b"note": b"between" + b"!" * 10})
    write(site, {b"brief": b"brief"})
    days.go_to("02-05")
    write(site, FEBRUARY)
    site.knarr("rm", "home/brief", "home/album/1")
    days.go_to("02-10")
    site.knarr("config", "set", "backup.b.keep_days", "2")
    advice = until(lambda: re.search(r"knarr (backup prune b --versions-before \d+d)", site.knarr("status")), "the advice")
    has(site.run(*advice[1].split()).stdout.decode().splitlines()[1], "1 file would be gone altogether")
    site.knarr(*advice[1].split(), "--yes")
    await_thinning(site, 17)
    assert list(deleted(site, "home")) == ["home/album/1"]
    assert state(site, "02-04", "january")[0] == JANUARY


@pytest.mark.slow
def test_the_preview_counts_the_months_that_a_lower_setting_ends(site):
    site.configure([disk(site)])
    site.shared_environment = clocks.fake_clock_environment(site) if clocks.LIBRARIES else {}
    days = two_months(site)
    days.go_to("04-05")
    site.knarr("config", "set", "backup.b.keep_months", "1")
    advice = until(lambda: re.search(r"knarr (backup prune b --versions-before \d+d)", site.knarr("status")), "the advice")
    has(site.run(*advice[1].split()).stdout.decode().splitlines()[1], "2 files would be gone altogether, and so would 2 monthly")


@pytest.mark.slow
def test_a_clock_that_has_jumped_makes_no_month_pass_for_a_later_state(site):
    site.configure([disk(site)])
    days = Calendar(site)
    write(site, JANUARY)
    days.go_to("02-02")
    for offset in days.offset + 3650 * DAY, days.offset + 3651 * DAY, days.offset:
        clocks.set_clock(site, "%+d" % offset)
        site.write("clock", "jumps", "--wait")
        site.in_sync()
    days.go_to("02-04")
    write(site, {b"note": b"between" + b"!" * 10})
    days.go_to("02-20")
    write(site, FEBRUARY)
    days.go_to("03-05")
    await_thinning(site, 17)
    for words in ("ls", "home"), ("cat", "home/note"):
        has(site.run(*words, "--at", at("02-15")).stderr.decode(), "only the ends of the months", "next one is from 2025-02-28")


@pytest.mark.slow
def test_more_days_hide_no_month(site):
    site.configure([disk(site)])
    two_months(site)
    site.knarr("config", "set", "backup.b.keep_days", "90")
    until(lambda: site.write("clock", "now", "--wait") is not None and "kept for 90 days" in site.knarr("status"), "the new setting")
    assert state(site, "01-31", "exact") == (JANUARY, "")
    assert state(site, "03-01", "between")[0] == FEBRUARY


@pytest.mark.slow
def test_a_database_whose_log_is_not_kept_for_that_time_lies_between_two_months(site):
    site.configure([disk(site)])
    days = Calendar(site)
    for day, files in (("02-03", {b"db": b"SQLite format 3\0january", b"db-wal": b"january"}),
                       ("02-10", {b"db": b"SQLite format 3\0february", b"db-wal": b"too early"}),
                       ("03-02", {b"db-wal": b"late"}),
                       ("03-07", {b"db-wal": b"march"})):
        write(site, files)
        days.go_to(day)
    await_thinning(site, 9, name="db-wal")
    has(site.refused("restore", "home/db", "--at", at("02-05"), "--overwrite"), "nothing was changed", "--at 2025-01-31", "--at 2025-02-28")
    site.knarr("restore", "home/db", "--at", at("02-15"), "--overwrite")
    assert site.knarr("cat", "home/db-wal") == "late"


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["encrypted", "redirected"])
def test_a_month_has_all_kinds_of_files(site, kind):
    if kind == "encrypted":
        encrypt(site, disk(site))
    else:
        site.configure([disk(site)], agfs={"redirects": [rule(extensions("note$", "1$"), "b")]})
    two_months(site)
    assert state(site, "02-05", "january")[0] == JANUARY
    assert state(site, "03-01", "february")[0] == FEBRUARY
    site.knarr("verify", "--content")


@pytest.mark.slow
def test_a_damaged_month_is_found_and_repaired_and_more_days_elsewhere_come_first(site):
    site.configure([disk(site), disk(site, "c", keep_days=90)])
    days = Calendar(site)
    write(site, JANUARY)
    days.go_to("02-03")
    write(site, {b"note": b"between"})
    days.go_to("02-05")
    write(site, FEBRUARY)
    days.go_to("02-10")
    assert state(site, "02-04", "exact") == ({**JANUARY, b"note": b"between"}, "")
    prior = site.path("b/.knarr-prior", hashlib.sha256(b"january").hexdigest())
    replace(prior, "rotten!")
    site.knarr("verify", "--content", code=1)
    site.knarr("verify", "--content", "--repair")
    assert content_of(prior) == b"january"


@pytest.mark.parametrize("second_copy", [True, pytest.param(False, marks=pytest.mark.slow)])
def test_a_silent_loss_in_a_folders_first_days_can_be_undone_after_the_retention(site, second_copy):
    photos = {"photo": os.urandom(2 * MIB), **{"other/%d" % number: b"%d" % number for number in range(9)}}
    make(site, photos, "folder")
    site.configure([disk(site)], knarr={"folders": [{"path": site.path("folder"), "uri": ROOT + "home", "copy": second_copy}]})
    days = Calendar(site, "01-10")
    health.ends_ok(site)
    site.in_sync()
    replace(site.path("folder/photo"), "pay")
    days.go_to("01-16")
    site.knarr("restore", site.path("folder/photo"), "--at", versions(site, "home/photo")[-1]["since"], "--overwrite")
    assert content_of(site.path("folder/photo")) == photos["photo"]


@pytest.mark.slow
def test_a_full_backup_gives_up_its_oldest_month_and_says_how_far_it_reaches(site):
    with Mounted(site, "b", 40 * MIB):
        site.configure([disk(site)])
        days = Calendar(site)
        for day, name in ("02-02", "january"), ("03-02", "february"):
            site.knarr("put", "-", "home/film", stdin=name.encode() * MIB)
            days.go_to(day)
        site.write("home/film", "march")
        days.go_to("03-07")
        site.knarr("put", "-", "home/large", stdin=os.urandom(26 * MIB))
        site.in_sync()
        health.expect(site, "history_shortened", "b", "reaches back only to 2025-02-28")
        assert site.run("cat", "home/film", "--at", at("02-28")).stdout == b"february" * MIB
        site.knarr("verify", "--content")

"""`knarr backup pause`, `resume` and `limit`.  A busy machine only makes a transfer slower, so times are lower bounds."""

import os
import shutil
import signal
import time

from support import ROOT, backup, content_of, encryption, has, seconds_of, tree, until

KIB = 1 << 10


def at(site, where, name=""):
    return site.path(where, "default/resources", name)


def begin(site, **more):
    site.configure([backup("b1", site.path("b1")), backup("b2", site.path("b2"))], **more)
    site.start()


def test_a_pause_survives_kill_9_and_a_reload_and_waiting_clients_get_the_reason(site):
    begin(site)
    site.in_sync()
    assert site.knarr("backup", "pause", "b1") == "b1: paused; no limit\n"
    site.stop(signal.SIGKILL)
    site.start()
    site.write(ROOT + "a", "x", "--acks", "1")
    for words in (("write", ROOT + "b", "--content", "x", "--wait"), ("wait",), ("backup", "retry", "--wait")):
        has(site.refused(*words), "b1: paused", "knarr backup resume b1")
    site.configure([backup("b2", site.path("b2")), backup("b1", site.path("b1"))])
    site.knarr("config", "reload")
    site.knarr("wait", "--on", "b2")
    assert (site.status("b1")["state"], tree(at(site, "b1"))) == ("paused", {})
    site.knarr("backup", "resume", "b1")
    site.in_sync()
    assert (site.status("b1")["state"], tree(at(site, "b1"))) == ("idle", {b"a": b"x", b"b": b"x"})


def test_a_paused_backup_needs_no_disk_and_a_resume_reports_a_missing_disk(site):
    begin(site)
    site.write(ROOT + "a", "x", "--wait")
    site.in_sync()
    site.knarr("backup", "pause", "b1")
    site.stop()
    os.rename(site.path("b1"), site.path("away"))
    site.start()
    assert site.status("b1")["state"] == "paused"
    has(site.knarr("status"), "knarr backup resume b1")
    site.knarr("backup", "resume", "b1")
    until(lambda: site.status("b1")["state"] == "down", "the state is down")
    has(site.status("b1")["reason"], "Is the disk mounted?")
    os.rename(site.path("away"), site.path("b1"))
    until(lambda: site.status("b1")["state"] == "idle", "the disk is found again")


def test_a_rate_holds_for_one_large_file_and_for_many_small_files(site):
    """0.1 s of credit and the last piece are free."""
    begin(site)
    assert site.knarr("backup", "limit", "b1", "1M") == "b1: at most 1 MiB/s\n"
    content = os.urandom(900 * KIB)
    assert seconds_of(lambda: site.knarr("put", "-", ROOT + "large", "--wait", stdin=content)) > 0.6
    assert content_of(at(site, "b1", "large")) == content
    os.mkdir(site.path("many"))
    for number in range(30):
        with open(site.path("many", str(number)), "wb") as file:
            file.write(content[:30 * KIB])
    assert seconds_of(lambda: (site.knarr("put", "-r", "many", ROOT + "many"), site.in_sync())) > 0.6


def test_a_new_disk_is_filled_within_the_limits_of_the_old_one(site):
    begin(site)
    site.knarr("put", "-", ROOT + "large", "--wait", stdin=os.urandom(900 * KIB))
    site.knarr("backup", "limit", "b1", "1M")
    limits = site.knarr("backup", "limit", "b1", "900K", "--between", "08:00-18:00")
    site.knarr("backup", "pause", "b1")
    shutil.rmtree(site.path("b1"))
    os.mkdir(site.path("b1"))
    assert seconds_of(lambda: (site.knarr("backup", "accept", "b1"), site.in_sync())) > 0.6
    assert site.knarr("backup", "limit", "b1") == limits

    site.stop()
    shutil.rmtree(site.path("b1"))
    os.mkdir(site.path("b1"))
    site.knarr("backup", "accept", "b1")
    site.start()
    assert site.knarr("backup", "limit", "b1") == limits


def test_a_pause_and_a_new_rate_act_within_a_file(site):
    """At the first rate, the file would need an hour."""
    encryption.begin(site)
    content = os.urandom(4096 * KIB)
    for name in ("sealed", "plain"):
        site.knarr("backup", "limit", name, "1K")
    site.knarr("put", "-", ROOT + "large", stdin=content)
    has(site.knarr("status"), "the rate is at most 1 KiB/s")
    site.knarr("backup", "pause", "plain")
    site.knarr("backup", "limit", "plain", "off")
    site.knarr("backup", "limit", "sealed", "9M")
    site.knarr("wait", "--on", "sealed")
    assert not os.path.exists(at(site, "plain", "large"))
    assert site.knarr("backup", "resume", "plain") == "plain: resumed; no limit\n"
    site.in_sync()
    site.knarr("verify", "--content")


def test_another_rate_holds_in_some_hours_of_the_servers_day(site):
    def hours(begin, end):
        now = time.gmtime().tm_hour + 5
        return "%d:00-%d:00" % ((now + begin) % 24, (now + end) % 24)

    site.server_environment = {"TZ": "EAST-5"}
    begin(site)
    site.knarr("backup", "limit", "b1", "1K", "--between", hours(3, 22))
    site.knarr("put", "-", ROOT + "free", "--wait", stdin=bytes(4096 * KIB))
    has(site.knarr("backup", "limit", "b1", "1K", "--between", hours(22, 3)), "no limit; from ", "at most 1 KiB/s")
    site.knarr("put", "-", ROOT + "slow", stdin=os.urandom(4096 * KIB))
    has(site.status()["reason"], "at most 1 KiB/s")
    assert site.knarr("backup", "limit", "b1", "--between", "never") == "b1: no limit\n"
    site.in_sync()


def test_wrong_names_rates_and_hours_are_refused(site):
    begin(site)
    has(site.refused("backup", "pause", "b3"), "no backup 'b3'")
    for words in (("fast",), ("0",), ("nan",), ("1X",), ("1M", "--between", "8-18"), ("1M", "--between", "8:00-25:00"),
                  ("1M", "--between", "8:00-8:00"), ("--between", "8:00-9:00")):
        site.refused("backup", "limit", "b1", *words, code=2)
    assert site.knarr("backup", "limit", "b1") == "b1: no limit\n"

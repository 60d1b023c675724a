"""Somebody sets the machine's time zone while the server runs."""

import datetime
import os
import shutil
import subprocess
import urllib.request
import zoneinfo

import pytest

from services import free_ports
from support import ROOT, backup, needs_private_mounts, until

WEST, EAST = "Etc/GMT+12", "Etc/GMT-14"  # 26 hours apart, so never on the same day
DAY = "%Y/%m/%d"
KEY = "0123456789abcdef" * 2


@pytest.fixture
def set_zone(site, monkeypatch):
    """Give this process and its children their own /etc. Yields a function that replaces /etc/localtime."""
    def set_zone(name, make=os.symlink):
        make("/usr/share/zoneinfo/" + name, "/etc/localtime.new")
        os.rename("/etc/localtime.new", "/etc/localtime")

    needs_private_mounts()
    monkeypatch.delenv("TZ", raising=False)
    for name in "upper", "work":
        os.mkdir(site.path(name))
    layers = "lowerdir=/etc,upperdir=%s,workdir=%s" % (site.path("upper"), site.path("work"))
    subprocess.run(["mount", "-t", "overlay", "-o", layers, "none", "/etc"], check=True)
    try:
        set_zone(WEST)
        yield set_zone
    finally:
        subprocess.run(["umount", "--lazy", "/etc"], check=True)


def now(zone):
    return datetime.datetime.now(zoneinfo.ZoneInfo(zone))


def test_the_hours_of_a_limit_follow_without_a_reload(site, set_zone):
    def is_limited():
        site.knarr("put", "-", ROOT + "probe", stdin=os.urandom(1 << 20))
        return "at most 1 KiB/s" in site.status()["reason"]

    site.configure([backup("b1", site.path("b1"))])
    site.start()
    hour = now("UTC").hour
    site.knarr("backup", "limit", "b1", "1K", "--between", "%d:00-%d:00" % ((hour + 22) % 24, (hour + 3) % 24))
    site.knarr("put", "-", ROOT + "free", "--wait", stdin=os.urandom(4 << 20))
    set_zone("UTC")
    until(is_limited, "the hours begin")
    site.knarr("put", "-", ROOT + "slow", stdin=os.urandom(4 << 20))
    site.knarr("wait", "--timeout", "1", code=1)
    set_zone(WEST)
    site.in_sync()


@pytest.mark.parametrize("make", [os.symlink, shutil.copyfile], ids=["link", "copy"])
def test_today_follows_in_the_server_and_in_the_sandbox_of_its_gateway(site, set_zone, make):
    def read_today():
        url = "http://127.0.0.1:%d/api/v1/content/download?uri=viking://resources/%%7Bcalendar:today%%7D" % port
        with urllib.request.urlopen(urllib.request.Request(url, headers=headers)) as answer:
            return answer.read().decode()

    port, = free_ports(1)
    headers = {"X-API-Key": KEY, "X-OpenViking-Account": "default", "X-OpenViking-User": "default"}
    site.configure([], server={"port": port, "root_api_key": KEY, "auth_mode": "trusted"}, knarr={"http": True})
    site.start()
    for zone in EAST, "UTC", WEST:
        for day in 0, 1:  # midnight may come
            name = (now(zone) + datetime.timedelta(day)).strftime(DAY)
            site.knarr("write", name, "--content", name)
    until(lambda: "http_ready" in site.logged(), "the gateway is ready")
    for zone in WEST, EAST, WEST:
        set_zone(zone, make)
        before, named, after = now(zone), site.knarr("cat", ROOT + "{calendar:today}"), now(zone)
        assert named in (before.strftime(DAY), after.strftime(DAY))
        until(lambda: read_today() == now(zone).strftime(DAY), "the gateway knows the day in " + zone)
